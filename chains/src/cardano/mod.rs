//! The Cardano chain family: payments of ADA and native tokens. This module handles no private keys
//! and does no I/O.
//!
//! Cardano uses UTXOs, each holding ADA and often tokens. All attempts (candidate transactions) of
//! a transfer spend the same UTXOs, so at most one can confirm. A transaction doesn't state its
//! input amounts, so they come from the event log. A wrong amount there can't lose funds, because
//! the chain accepts only transactions that balance exactly.
//!
//! Every output must hold a minimum amount of ADA. The ADA that accompanies a token payment counts
//! toward the transfer's cost.

mod address;
mod byron;
mod message;
mod output;
mod plan;
#[cfg(test)]
pub(crate) mod tests;
mod token;
mod transaction;

pub use address::{Chain, has_script, parse, payment_credential};
pub use plan::{CardanoTxParams, min_lovelace};
pub use token::{Unit, asset_named};
pub use transaction::{Bundle, CardanoOutput, Input, MAX_BYTES, Transaction};

use crate::{
    AddressError, ChainFamily, DecodedTx, DevicePublicKey, KeyAddressError, KeyError, Payment,
    Sender, SignedTx, SigningPayload, TransactionError, WalletContext,
    bitcoin::CHANGE,
    family::{bad, check_count},
};
use std::collections::BTreeMap;
use strongroom_domain::{
    Address, AddressPath, Amount, Asset, AssetAmounts, Branch, Bytes, Network, TokenId, Txid,
    key::Protocol,
    reasons,
    wallet::{ConflictKey, OutPoint, Tier, Utxo},
};

/// The [`ChainFamily`] for Cardano and its testnets.
#[derive(Clone, Copy, Debug)]
pub struct Cardano;

impl ChainFamily for Cardano {
    fn namespace(&self) -> &'static str {
        "cardano"
    }

    fn allows_cancellation(&self, context: &WalletContext<'_>, utxos: &[&Utxo]) -> bool {
        plan::can_return(context, utxos)
    }

    fn is_burn_address(&self, network: Network, address: &Address) -> bool {
        address::is_burn_address(network, address)
    }

    fn parse_address(&self, network: Network, text: &str) -> Result<Address, AddressError> {
        let chain =
            Chain::for_network(network).map_err(|_| AddressError::NotAnAddress { network })?;
        address::encode(chain, &address::parse(network, text)?)
    }

    fn parse_token(&self, network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
        token::parse_token(network, id)
    }

    fn address_of(&self, network: Network, key: &[u8]) -> Result<Address, KeyError> {
        address::from_key(network, key)
    }

    fn address_at(
        &self,
        network: Network,
        protocol: Protocol,
        key: &[u8],
        path: AddressPath,
    ) -> Result<Address, KeyAddressError> {
        address::at(network, protocol, key, path)
    }

    fn coin_type(&self, _: Network) -> u32 {
        1_815
    }

    fn min_payment(&self, asset: Asset, to: &Address) -> Result<Amount, AddressError> {
        let network = asset.network();
        if !asset.is_native() {
            return Ok(Amount::ZERO);
        }
        let to = address::parse(network, to.as_str())?;
        let min = plan::min_payment(&to).map_err(|_| AddressError::NotAnAddress { network })?;
        Ok(Amount::new(min.into()))
    }

    fn min_payment_anywhere(&self, asset: Asset) -> Option<Amount> {
        // A base address has a header and two hashes (CIP-19). Only legacy Byron ones are longer.
        let min = plan::min_payment(&[0; 57]).ok().filter(|_| asset.is_native())?;
        Some(Amount::new(min.into()))
    }

    fn decode(
        &self,
        context: &WalletContext<'_>,
        unsigned: &Bytes,
    ) -> Result<DecodedTx, TransactionError> {
        let chain = Chain::for_network(context.active_wallet.network)?;
        let transaction = Transaction::parse(unsigned.as_slice())?;
        let reserved = reserved(context)?;
        let spent = transaction.inputs.iter().map(|input| {
            let outpoint = input.outpoint();
            let unknown = || reasons::transaction_input_not_reserved(&outpoint);
            reserved.get(input).copied().ok_or_else(unknown)
        });
        let spent: Vec<&Utxo> = spent.collect::<Result<_, _>>()?;
        let OutputSummary { payments, change_amounts, lovelace_with_tokens, total } =
            OutputSummary::from_transaction(context, chain, &transaction)?;
        let spent_amounts =
            spent.iter().flat_map(|utxo| utxo.sums(context.active_wallet.network.native_asset()));
        if sum_by_asset(spent_amounts)? != total {
            return Err(reasons::transaction_inputs_mismatch().into());
        }
        let cost = Amount::new(transaction.fee.into()).checked_add(lovelace_with_tokens);
        let time_of = |slot| chain.time_of(slot).ok_or_else(|| bad("it expired years ago"));
        let expires = transaction.ttl.map(time_of).transpose()?;
        if expires.is_none() && context.active_wallet.tier != Tier::Cold {
            return Err(reasons::transaction_expiry_required().into());
        }
        let takes =
            spent.iter().map(|utxo| (ConflictKey::Output(utxo.outpoint.clone()), utxo.amount));
        Ok(DecodedTx {
            payments,
            change_amounts,
            cost: cost.ok_or_else(|| bad("its cost is above 2^128 lovelace"))?,
            takes: takes.collect(),
            expires,
            sign: sign(context, &spent, &transaction)?,
            id: Some(hex::encode(transaction.id()?).into()),
            ..DecodedTx::default()
        })
    }

    fn assemble(
        &self,
        _: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError> {
        let transaction = Transaction::parse(unsigned.as_slice())?;
        check_count(signatures, transaction.keys.len())?;
        let id = transaction.id()?;
        let is_valid = |(key, signature): (&[u8; 32], &[u8; 64])| {
            DevicePublicKey::Ed25519(*key).verifies(&id, signature)
        };
        if !transaction.keys.iter().zip(signatures).all(is_valid) {
            return Err(bad("a signature does not verify under the key of the address that pays"));
        }
        Ok(SignedTx { id: hex::encode(id).into(), raw: transaction.encode(signatures)?.into() })
    }

    fn signatures(&self, raw: &Bytes) -> Option<Vec<[u8; 64]>> {
        Transaction::parse_signed(raw.as_slice()).ok().map(|(_, signatures)| signatures)
    }

    fn change_path(&self) -> Option<AddressPath> {
        Some(CHANGE)
    }

    fn change(
        &self,
        context: &WalletContext<'_>,
        raw: &Bytes,
    ) -> Result<Vec<Utxo>, TransactionError> {
        let network = context.active_wallet.network;
        let (transaction, _) = Transaction::parse_signed(raw.as_slice())?;
        let chain = Chain::for_network(network)?;
        let txid: Txid = hex::encode(transaction.id()?).into();
        // Every address that `decode` accepts as change counts, or its funds would go untracked.
        let outputs = (0..).zip(&transaction.outputs).filter_map(|(vout, output)| {
            let to = output::payee(chain, output).ok()?;
            let path = context.active_wallet.addresses.get(&to)?.path;
            (path.branch == Branch::Change).then_some((vout, output, path))
        });
        let utxo = |(vout, output, path): (u32, &CardanoOutput, AddressPath)| {
            let outpoint = OutPoint { txid: txid.clone(), vout };
            let amount = Amount::new(output.lovelace.into());
            let tokens = output::tokens(context, output)?;
            Ok(Utxo { outpoint, amount, tokens, path })
        };
        outputs.map(utxo).collect()
    }
}

/// Returns the UTXOs reserved for the context's transfer, or for any transfer if it names none.
fn reserved<'a>(
    context: &WalletContext<'a>,
) -> Result<BTreeMap<Input, &'a Utxo>, TransactionError> {
    let transfers = context.active_wallet.funds.utxos().map_err(bad)?.reserved.iter();
    let matching =
        transfers.filter(|(id, _)| context.transfer.is_none_or(|transfer| transfer == **id));
    let utxos = matching.flat_map(|(_, utxos)| utxos.values());
    Ok(utxos.filter_map(|utxo| Some((Input::from_outpoint(&utxo.outpoint)?, utxo))).collect())
}

/// Returns one signing payload per required key. Fails unless the transaction's witness keys are
/// exactly the payment keys of the spent outputs.
fn sign(
    context: &WalletContext<'_>,
    spent: &[&Utxo],
    transaction: &Transaction,
) -> Result<Vec<SigningPayload>, TransactionError> {
    let protocol = context.key.plan.protocol;
    let key = context.key.public_key.as_slice();
    let keys_and_paths = spent.iter().map(|utxo| address::spending_key(protocol, key, utxo.path));
    let paths_by_key: BTreeMap<_, _> = keys_and_paths.collect::<Result<_, _>>().map_err(bad)?;
    if !paths_by_key.keys().eq(&transaction.keys) {
        return Err(bad("its witness keys are not the keys of the addresses that it spends from"));
    }
    let id = transaction.id()?;
    let sign = |path| SigningPayload { path, message: id.to_vec() };
    Ok(paths_by_key.into_values().map(sign).collect())
}

/// A summary of a transaction's outputs.
struct OutputSummary {
    /// The payments, excluding change and `lovelace_with_tokens`.
    payments: Vec<Payment>,
    /// The ADA in each change output.
    change_amounts: Vec<Amount>,
    /// The ADA that accompanies a token payment.
    lovelace_with_tokens: Amount,
    /// The sum of all outputs and the fee, by asset.
    total: AssetAmounts,
}

impl OutputSummary {
    fn from_transaction(
        context: &WalletContext<'_>,
        chain: &Chain,
        transaction: &Transaction,
    ) -> Result<Self, TransactionError> {
        let native = chain.network.native_asset();
        let pays_token = context.intent.is_some_and(|intent| !intent.asset.is_native());
        let mut payments = Vec::new();
        let mut lovelace_with_tokens = Amount::ZERO;
        let mut change_amounts = Vec::new();
        let mut total = vec![(native, Amount::new(transaction.fee.into()))];
        for output in &transaction.outputs {
            let to = output::payee(chain, output)?;
            let tokens = output::tokens(context, output)?;
            let lovelace = Amount::new(output.lovelace.into());
            total.push((native, lovelace));
            total.extend(tokens.clone());
            if context.path_of(&to).is_some_and(|path| path.branch == Branch::Change) {
                change_amounts.push(lovelace);
                continue;
            }
            if pays_token && !tokens.is_empty() {
                let sum = lovelace_with_tokens.checked_add(lovelace);
                lovelace_with_tokens =
                    sum.ok_or_else(|| bad("its cost is above 2^128 lovelace"))?;
            } else {
                payments.push(Payment { asset: native, to: to.clone(), amount: lovelace });
            }
            let payment = |(asset, amount)| Payment { asset, to: to.clone(), amount };
            payments.extend(tokens.into_iter().map(payment));
        }
        Ok(Self { payments, change_amounts, lovelace_with_tokens, total: sum_by_asset(total)? })
    }
}

/// Adds up amounts by asset.
fn sum_by_asset(
    amounts: impl IntoIterator<Item = (Asset, Amount)>,
) -> Result<AssetAmounts, TransactionError> {
    let mut sums = AssetAmounts::new();
    for (asset, amount) in amounts {
        let sum = sums.entry(asset).or_default();
        *sum = sum.checked_add(amount).ok_or_else(|| bad("a sum is above 2^128"))?;
    }
    Ok(sums)
}
