//! Builds the unsigned transaction of an [`Intent`] and a [`Plan`] for a multisig wallet.

use super::{
    super::{
        BuildError, Chain, Destination, Plan,
        build::{input, is_balanced, output, sort_outputs},
        message::to_sign,
        outpoint,
    },
    Descriptor, PartlySigned, Places, ReadError, UnsignedTx,
    unsigned::{MAX_LOGGED_BYTES, Spent},
};
use crate::{Sender, TransactionError, family::bad};
use bitcoin::{Transaction, TxOut, absolute::LockTime, consensus::encode, transaction::Version};
use strongroom_domain::{
    AddressPath, Bytes, Intent,
    wallet::{Coin, OutPoint},
};

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum MultisigBuildError {
    #[error(transparent)]
    Build(#[from] BuildError),
    /// P2WSH signers need the whole transaction to verify the amount.
    #[error("the transaction that created the UTXO {coin} is missing, or another one was given")]
    NoPrevious { coin: OutPoint },
    #[error("the descriptor has no address {path}")]
    NoAddress { path: AddressPath },
    #[error(
        "{coins} UTXOs have {actual} bytes with the transactions that created them; the log has room for \
         {MAX_LOGGED_BYTES} for each transaction: spend fewer UTXOs at a time"
    )]
    TooLarge { coins: usize, actual: usize },
    #[error("the built transaction is invalid: {0}")]
    Malformed(#[from] ReadError),
}

/// Builds the unsigned transaction: version 2, no lock time, replaceable (BIP 125), inputs and
/// outputs in the order of BIP 69. `previous` returns the whole transaction that created a UTXO,
/// which only P2WSH wallets need.
pub fn build(
    chain: &'static Chain,
    descriptor: &Descriptor,
    intent: &Intent,
    plan: &Plan,
    change: AddressPath,
    previous: impl Fn(&OutPoint) -> Option<Bytes>,
) -> Result<UnsignedTx, MultisigBuildError> {
    if intent.network() != chain.network {
        let actual = intent.network();
        let expected = chain.network;
        return Err(BuildError::Network { actual, expected }.into());
    }
    let destination =
        Destination::parse(chain, intent.destination.as_str()).map_err(BuildError::Destination)?;
    let amount = intent.amount_after_fee(plan.fee).map_err(BuildError::from)?;
    let mut outputs = vec![output(amount, destination.script())?];
    if let Some(amount) = plan.change {
        let scripts = descriptor.scripts(change);
        let scripts = scripts.ok_or(MultisigBuildError::NoAddress { path: change })?;
        outputs.push(output(amount, scripts.output)?);
    }
    if !is_balanced(plan, amount) {
        return Err(BuildError::Unbalanced.into());
    }
    build_with(chain, descriptor, &plan.inputs, outputs, change, previous)
}

/// Builds the transaction that spends these UTXOs and has these outputs.
pub(super) fn build_with(
    chain: &'static Chain,
    descriptor: &Descriptor,
    coins: &[Coin],
    mut outputs: Vec<TxOut>,
    change: AddressPath,
    previous: impl Fn(&OutPoint) -> Option<Bytes>,
) -> Result<UnsignedTx, MultisigBuildError> {
    sort_outputs(&mut outputs);
    let mut coins = coins.to_vec();
    coins.sort_by(|a, b| a.outpoint.cmp(&b.outpoint));
    let transaction = Transaction {
        version: Version::TWO,
        lock_time: LockTime::ZERO,
        input: coins.iter().map(|coin| input(&coin.outpoint)).collect::<Result<_, _>>()?,
        output: outputs,
    };
    let spent = coins.iter().map(|coin| {
        let scripts = descriptor.scripts(coin.path);
        let scripts = scripts.ok_or(MultisigBuildError::NoAddress { path: coin.path })?;
        let spent_output = output(coin.amount, scripts.output.clone())?;
        let needed = UnsignedTx::needs_previous(descriptor.shape());
        let previous = if needed { Some(previous_transaction(coin, &previous)?) } else { None };
        Ok(Spent { output: spent_output, path: coin.path, scripts, previous })
    });
    let spent = spent.collect::<Result<_, MultisigBuildError>>()?;
    let own = descriptor.scripts(change);
    let returns = transaction.output.iter().map(|paid| {
        let own = own.as_ref().filter(|own| own.output == paid.script_pubkey)?;
        Some((change, own.clone()))
    });
    let returns = returns.collect();
    let built = UnsignedTx { chain, descriptor: descriptor.clone(), transaction, spent, returns };
    // Reading verifies the amounts of the UTXOs, which building doesn't. So a wrong transaction is
    // refused here, and not by signers when it is in the log.
    let bytes = built.to_bytes();
    let coins = coins.len();
    let size = bytes.as_slice().len();
    if size > MAX_LOGGED_BYTES {
        return Err(MultisigBuildError::TooLarge { coins, actual: size });
    }
    let offered = PartlySigned::read(chain, descriptor, bytes.as_slice())?;
    Ok(offered.unsigned)
}

impl UnsignedTx {
    /// The transaction that cosigners sign for a text (BIP 322). No chain accepts it.
    pub fn of_message(sender: Sender<'_>, text: &str) -> Result<Self, TransactionError> {
        let descriptor = Places::of_key(sender.key).map_err(bad)?.descriptor;
        Self::of_text(Chain::of(sender.network)?, descriptor, sender.from, text).map_err(bad)
    }

    pub(super) fn of_text(
        chain: &'static Chain,
        descriptor: Descriptor,
        path: AddressPath,
        text: &str,
    ) -> Result<Self, MultisigBuildError> {
        let scripts = descriptor.scripts(path).ok_or(MultisigBuildError::NoAddress { path })?;
        let (transaction, output) = to_sign(scripts.output.clone(), text);
        let spent = vec![Spent { output, path, scripts, previous: None }];
        Ok(Self { chain, descriptor, transaction, spent, returns: vec![None] })
    }
}

fn previous_transaction(
    coin: &Coin,
    previous: &impl Fn(&OutPoint) -> Option<Bytes>,
) -> Result<Transaction, MultisigBuildError> {
    let refuse = || MultisigBuildError::NoPrevious { coin: coin.outpoint.clone() };
    let raw = previous(&coin.outpoint).ok_or_else(refuse)?;
    let parsed = encode::deserialize(raw.as_slice());
    let parsed = parsed.or_else(|_| encode::deserialize(&without_extension(raw.as_slice())));
    let mut transaction: Transaction = parsed.map_err(|_| refuse())?;
    let expected = outpoint::to_bitcoin(&coin.outpoint).ok_or_else(refuse)?;
    if transaction.compute_txid() != expected.txid {
        return Err(refuse());
    }
    // The id doesn't commit to witnesses, so they prove nothing and only take space.
    for input in &mut transaction.input {
        input.witness.clear();
    }
    Ok(transaction)
}

/// Litecoin's nodes mark a transaction that takes coins out of the extension block with a special
/// flag (LIP 2), and add an empty field after its outputs. Neither is part of its id, so both are
/// removed. Returns other bytes unchanged.
fn without_extension(raw: &[u8]) -> Vec<u8> {
    // After the version come the marker 0 and the flag, which is 8 here and 1 in other transactions.
    if let Some((version, [0, 8, rest @ ..])) = raw.split_first_chunk::<4>()
        && let Some(([inner @ .., 0], lock_time)) = rest.split_last_chunk::<4>()
    {
        return [version.as_slice(), inner, lock_time].concat();
    }
    raw.to_vec()
}
