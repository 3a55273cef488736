//! Builds the unsigned transactions of a multisig wallet: payments (from an [`Intent`] and a
//! [`CoinSelection`]), RBF fee bumps, cancellations, and BIP 322 messages.
//!
//! A fee bump or cancellation reuses the original's inputs, along with the previous transactions
//! that prove their amounts.

use super::{
    super::{
        BuildError, Chain, CoinSelection, FeeBump, FeeBumpError, Ownership, SatPerKvb, WeightUnits,
        build::{output, payment_outputs, transaction},
        fee::{rate, weight_with},
        message::to_sign,
        outpoint,
        replace::{Replaced, remainder, sats},
    },
    CosignerSet, Descriptor, PartlySigned, UnsignedTx,
    unsigned::{MAX_LOGGED_BYTES, Spent},
};
use crate::{Sender, TransactionError, family::bad};
use bitcoin::{Transaction, TxOut, consensus::encode};
use strongroom_domain::{
    AddressPath, Amount, Branch, Bytes, Intent,
    wallet::{OutPoint, Utxo},
};

/// Builds an unsigned payment: version 2, no lock time, signaling RBF (BIP 125), with inputs and
/// outputs in BIP 69 order.
///
/// `previous` returns the raw transaction that created a UTXO. Only P2WSH wallets need it.
pub fn build(
    chain: &'static Chain,
    descriptor: &Descriptor,
    intent: &Intent,
    plan: &CoinSelection,
    change: AddressPath,
    previous: impl Fn(&OutPoint) -> Option<Bytes>,
) -> Result<UnsignedTx, BuildError> {
    let outputs =
        payment_outputs(chain, intent, plan, || Ok(descriptor.scripts_at(change)?.output))?;
    build_with(chain, descriptor, &plan.inputs, outputs, change, previous)
}

/// Builds and validates the transaction that spends `utxos` to `outputs`.
pub(super) fn build_with(
    chain: &'static Chain,
    descriptor: &Descriptor,
    utxos: &[Utxo],
    outputs: Vec<TxOut>,
    change: AddressPath,
    previous: impl Fn(&OutPoint) -> Option<Bytes>,
) -> Result<UnsignedTx, BuildError> {
    let (transaction, utxos) = transaction(utxos, outputs)?;
    let spent = utxos.iter().map(|utxo| {
        let scripts = descriptor.scripts_at(utxo.path)?;
        let spent_output = output(utxo.amount, scripts.output.clone())?;
        let needed = UnsignedTx::needs_previous(descriptor.script_type());
        let previous = if needed { Some(previous_transaction(utxo, &previous)?) } else { None };
        Ok(Spent { output: spent_output, path: utxo.path, scripts, previous })
    });
    let spent = spent.collect::<Result<_, BuildError>>()?;
    let own = descriptor.scripts(change);
    // For each output, its path and scripts if it is the wallet's change.
    let own_outputs = transaction.output.iter().map(|paid| {
        let own = own.as_ref().filter(|own| own.output == paid.script_pubkey)?;
        Some((change, own.clone()))
    });
    let own_outputs = own_outputs.collect();
    let built =
        UnsignedTx { chain, descriptor: descriptor.clone(), transaction, spent, own_outputs };
    // Parsing verifies the UTXO amounts, which building doesn't. The round trip rejects a bad
    // transaction here, rather than at the signers after it is in the event log.
    let bytes = built.to_bytes();
    let actual = bytes.as_slice().len();
    if actual > MAX_LOGGED_BYTES {
        return Err(BuildError::TooLarge { utxos: utxos.len(), actual });
    }
    Ok(PartlySigned::read(chain, descriptor, bytes.as_slice())?.unsigned)
}

impl UnsignedTx {
    /// Returns the virtual transaction that cosigners sign for a message (BIP 322). It is invalid
    /// on every chain.
    pub fn for_message(sender: Sender<'_>, text: &str) -> Result<Self, TransactionError> {
        let descriptor = CosignerSet::from_key(sender.key).map_err(bad)?.descriptor;
        Self::for_text(Chain::for_network(sender.network)?, descriptor, sender.from, text)
            .map_err(bad)
    }

    pub(super) fn for_text(
        chain: &'static Chain,
        descriptor: Descriptor,
        path: AddressPath,
        text: &str,
    ) -> Result<Self, BuildError> {
        let scripts = descriptor.scripts_at(path)?;
        let (transaction, output) = to_sign(scripts.output.clone(), text);
        let spent = vec![Spent { output, path, scripts, previous: None }];
        Ok(Self { chain, descriptor, transaction, spent, own_outputs: vec![None] })
    }
}

/// Looks up the transaction that created `utxo`, verifies its txid, and strips its witnesses.
fn previous_transaction(
    utxo: &Utxo,
    previous: &impl Fn(&OutPoint) -> Option<Bytes>,
) -> Result<Transaction, BuildError> {
    let refuse = || BuildError::NoPrevious { utxo: utxo.outpoint.clone() };
    let raw = previous(&utxo.outpoint).ok_or_else(refuse)?;
    let parsed = encode::deserialize(raw.as_slice());
    let parsed = parsed.or_else(|_| encode::deserialize(&strip_mweb_fields(raw.as_slice())));
    let mut transaction: Transaction = parsed.map_err(|_| refuse())?;
    let expected = outpoint::to_bitcoin(&utxo.outpoint).ok_or_else(refuse)?;
    if transaction.compute_txid() != expected.txid {
        return Err(refuse());
    }
    // The txid doesn't commit to witnesses, so they prove nothing and only take up space.
    for input in &mut transaction.input {
        input.witness.clear();
    }
    Ok(transaction)
}

/// Strips the MWEB flag (LIP 2) and the empty field after the outputs, which Litecoin nodes add to
/// a transaction that pays out of the extension block. Neither is part of the txid. Other
/// transactions are returned unchanged.
fn strip_mweb_fields(raw: &[u8]) -> Vec<u8> {
    // The version is followed by the marker 0 and the flag, which is 8 for MWEB and 1 for segwit.
    if let Some((version, [0, 8, rest @ ..])) = raw.split_first_chunk::<4>()
        && let Some(([inner @ .., 0], lock_time)) = rest.split_last_chunk::<4>()
    {
        return [version.as_slice(), inner, lock_time].concat();
    }
    raw.to_vec()
}

impl UnsignedTx {
    /// Returns the maximum weight after signing. `None` on overflow.
    pub fn weight(&self) -> Option<WeightUnits> {
        let outputs = self.transaction.output.iter();
        let scripts: Vec<usize> = outputs.map(|paid| paid.script_pubkey.len()).collect();
        weight_with(self.descriptor.input_weight(), self.transaction.input.len(), &scripts)
    }

    /// Returns the fee rate at the maximum weight, rounded down.
    pub fn rate(&self) -> Option<SatPerKvb> {
        rate(self.weight()?, self.fee().ok()?)
    }

    fn utxos(&self) -> Vec<Utxo> {
        let each = self.spends().zip(&self.spent).map(|(outpoint, spent)| {
            let amount = Amount::new(spent.output.value.to_sat().into());
            Utxo::new(outpoint, amount, spent.path)
        });
        each.collect()
    }

    fn previous(&self, utxo: &OutPoint) -> Option<Bytes> {
        let input = self.spends().position(|spent| spent == *utxo)?;
        let previous = self.spent.get(input)?.previous.as_ref()?;
        Some(encode::serialize(previous).into())
    }

    /// Builds a transaction with the same inputs and different outputs.
    fn with_outputs(&self, outputs: Vec<TxOut>, change: AddressPath) -> Result<Self, BuildError> {
        let previous = |utxo: &OutPoint| self.previous(utxo);
        build_with(self.chain, &self.descriptor, &self.utxos(), outputs, change, previous)
    }
}

/// Builds an RBF fee bump (BIP 125): the same payment with a higher fee, which comes out of the
/// change or, with `subtract_fee`, the payment.
pub fn replace(
    earlier: &UnsignedTx,
    owns: Ownership<'_>,
    change: AddressPath,
    subtract_fee: bool,
    bump: FeeBump,
) -> Result<UnsignedTx, FeeBumpError> {
    earlier.check_paths(owns)?;
    let change_index = earlier.own_outputs.iter().position(|own| {
        own.as_ref().is_some_and(|(path, _)| *path == change && path.branch == Branch::Change)
    });
    let replaced = Replaced {
        chain: earlier.chain,
        fee: sats(earlier.fee()?)?,
        change: change_index,
        subtract_fee,
        inputs: earlier.spent.len(),
        input_weight: earlier.descriptor.input_weight(),
    };
    let outputs = replaced.with_higher_fee(earlier.transaction.output.clone(), bump)?;
    Ok(earlier.with_outputs(outputs, change)?)
}

/// Builds a cancellation, which double-spends the inputs of `earlier` to `change`. Only one of the
/// two can confirm.
pub fn cancel(
    earlier: &UnsignedTx,
    change: AddressPath,
    bump: FeeBump,
) -> Result<UnsignedTx, FeeBumpError> {
    let script = earlier.descriptor.scripts_at(change)?.output;
    let chain = earlier.chain;
    let utxos = earlier.utxos();
    let weight = weight_with(earlier.descriptor.input_weight(), utxos.len(), &[script.len()]);
    let fee = bump.fee(chain, weight.ok_or(FeeBumpError::OutOfRange)?)?;
    Ok(earlier.with_outputs(vec![remainder(chain, &utxos, script, fee)?], change)?)
}
