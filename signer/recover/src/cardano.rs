//! Plans the *sweep* that empties a Cardano wallet during disaster recovery: transactions that each
//! pay some UTXOs, with all their tokens, to one output. The UTXOs and fee parameters come from an
//! untrusted file, the *chain data*.
//!
//! The chain accepts only transactions that balance exactly, so false amounts can't lose funds.
//! False fee parameters could, which [`MAX_FEE`] limits.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{Write, stdout},
};

use serde::{Deserialize, de::IgnoredAny};
use serde_json::json;
use strongroom_chains::{
    cardano::{self, Bundle, CardanoOutput, Input, MAX_BYTES, Transaction, Unit},
    ed25519::key_at,
};
use strongroom_domain::{Address, AddressPath, Amount, Bytes, Network};

use crate::{
    BoxError,
    sheets::Wallet,
    sweep::{Received, UnsignedSweep, native},
};

/// In lovelace. The largest possible transaction costs less than 1 ADA today.
const MAX_FEE: u64 = 5_000_000;
/// The most inputs per transaction. Each may need its own signature.
const MAX_INPUTS: usize = 100;
/// The maximum size of an output's value (the protocol's `maxValueSize`).
const MAX_OUTPUT_BYTES: usize = 5_000;

const OVERFLOW: &str = "the chain data has amounts above 2^64";

/// Responses of the Blockfrost API.
#[derive(Deserialize)]
pub(crate) struct ChainData {
    parameters: Parameters,
    utxos: Vec<ListedUtxo>,
}

#[derive(Deserialize)]
struct Parameters {
    min_fee_a: u64,
    min_fee_b: u64,
    coins_per_utxo_size: Amount,
}

#[derive(Deserialize)]
struct ListedUtxo {
    address: Address,
    tx_hash: Bytes,
    output_index: u32,
    amount: Vec<Quantity>,
    reference_script_hash: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct Quantity {
    unit: String,
    quantity: Amount,
}

/// A UTXO of the wallet.
struct Utxo<'a> {
    /// Its transaction's ID and its index, for messages.
    name: String,
    input: Input,
    path: AddressPath,
    key: [u8; 32],
    lovelace: u64,
    /// The amount of each token, with its ID in hex.
    tokens: Vec<(&'a str, Unit, u64)>,
}

pub(crate) fn plan(
    wallet: &Wallet,
    data: &ChainData,
    to: &Address,
) -> Result<Vec<UnsignedSweep>, BoxError> {
    if cardano::has_script(wallet.network, to) {
        return Err(format!("--to: {to} is a script, which could lock the funds forever").into());
    }
    let to = cardano::parse(wallet.network, to.as_str())?;
    let mut utxos = read_utxos(wallet, data)?;
    let is_too_large =
        |utxo: &&Utxo<'_>| matches!(build(wallet, &data.parameters, &[*utxo], &to), Ok(None));
    if let Some(Utxo { name, .. }) = utxos.iter().find(is_too_large) {
        return Err(format!("{name} has too many tokens: remove it from the chain data").into());
    }
    // Find the fewest transactions that fit. Distribute the sorted UTXOs round-robin, so that each
    // transaction gets some with ADA to spare.
    utxos.sort_by_key(|utxo| utxo.lovelace);
    for count in utxos.len().div_ceil(MAX_INPUTS)..=utxos.len() {
        let build = |first| {
            let hand: Vec<_> = utxos.iter().skip(first).step_by(count).collect();
            build(wallet, &data.parameters, &hand, &to)
        };
        if let Some(transactions) = (0..count).map(build).collect::<Result<_, _>>()? {
            return Ok(transactions);
        }
    }
    Err("a bug: the UTXOs don't fit in a transaction each".into())
}

/// Returns the hash of the key that can spend from an address, whatever its stake part. Anyone can
/// combine the wallet's keys with a stake part of their own.
fn payment_key(network: Network, address: &Address) -> Option<[u8; 28]> {
    cardano::payment_credential(network, address).filter(|_| !cardano::has_script(network, address))
}

/// Returns the UTXOs to spend, and prints those that it skips.
fn read_utxos<'a>(wallet: &Wallet, data: &'a ChainData) -> Result<Vec<Utxo<'a>>, BoxError> {
    let by_key =
        |(path, address): (&AddressPath, _)| Some((payment_key(wallet.network, address)?, *path));
    let paths: BTreeMap<_, _> = wallet.addresses.iter().filter_map(by_key).collect();
    let mut seen = BTreeSet::new();
    let mut utxos = Vec::new();
    for ListedUtxo { address, tx_hash, output_index, amount, reference_script_hash } in &data.utxos
    {
        let transaction = tx_hash.array().ok_or("a `tx_hash` doesn't have 32 bytes")?;
        let input = Input { transaction, index: *output_index };
        let name = format!("{}#{output_index}", hex::encode(transaction));
        if !seen.insert(input) {
            return Err(format!("the chain data lists {name} twice").into());
        }
        let path = payment_key(wallet.network, address).and_then(|hash| paths.get(&hash).copied());
        let path = path.ok_or_else(|| {
            format!("{name} is at {address}, which is not an address of the wallet: check --count")
        })?;
        let key = key_at(wallet.protocol, wallet.public_key.as_slice(), path)?;
        let mut utxo = Utxo { name, input, path, key, lovelace: 0, tokens: Vec::new() };
        for Quantity { unit, quantity } in amount {
            let quantity = u64::try_from(quantity.units()).map_err(|_range| OVERFLOW)?;
            if unit == "lovelace" {
                utxo.lovelace = quantity;
            } else {
                let parsed = Unit::parse(unit).ok_or("a `unit` is not a policy ID and a name")?;
                utxo.tokens.push((unit, parsed, quantity));
            }
        }
        // Spending it costs a fee for each byte of the script, whose size the data doesn't give.
        if reference_script_hash.is_some() {
            let (name, ada) = (utxo.name, native(wallet.network, utxo.lovelace));
            let held = format!("{ada} and {} tokens", utxo.tokens.len());
            writeln!(stdout(), "Skipping {name}, with {held}: it has a reference script.")?;
        } else {
            utxos.push(utxo);
        }
    }
    if utxos.is_empty() {
        return Err("the chain data lists no funds".into());
    }
    Ok(utxos)
}

/// Builds the transaction that spends `utxos`, or returns `None` if it would be too large.
fn build(
    wallet: &Wallet,
    parameters: &Parameters,
    utxos: &[&Utxo<'_>],
    to: &[u8],
) -> Result<Option<UnsignedSweep>, BoxError> {
    let ada = |lovelace| native(wallet.network, lovelace);
    let mut output = CardanoOutput { to: to.to_vec(), lovelace: 0, tokens: Bundle::new() };
    let mut names = BTreeMap::new();
    for utxo in utxos {
        output.lovelace = output.lovelace.checked_add(utxo.lovelace).ok_or(OVERFLOW)?;
        for (name, unit, quantity) in &utxo.tokens {
            let sum = output.tokens.entry(unit.clone()).or_default();
            *sum = sum.checked_add(*quantity).ok_or(OVERFLOW)?;
            names.insert(unit, *name);
        }
    }
    let inputs: BTreeSet<_> = utxos.iter().map(|utxo| utxo.input).collect();
    let signers: BTreeMap<_, _> = utxos.iter().map(|utxo| (utxo.key, utxo.path)).collect();
    // The real fee and amount are at most as long as these placeholders.
    let draft = Transaction {
        inputs: inputs.into_iter().collect(),
        outputs: vec![output.clone()],
        fee: MAX_FEE,
        ttl: None,
        keys: signers.keys().copied().collect(),
    };
    let size = draft.unsigned()?.len();
    if size > MAX_BYTES || output.size()? > MAX_OUTPUT_BYTES {
        return Ok(None);
    }
    let fee = u64::try_from(size)?.saturating_mul(parameters.min_fee_a);
    let fee = fee.saturating_add(parameters.min_fee_b);
    if fee > MAX_FEE {
        let (fee, limit) = (ada(fee), ada(MAX_FEE));
        return Err(format!("a fee of {fee} is above {limit}: check the parameters").into());
    }
    output.lovelace = output.lovelace.saturating_sub(fee);
    let per_byte = u64::try_from(parameters.coins_per_utxo_size.units())?;
    let minimum = cardano::min_lovelace(&output, per_byte)?;
    if output.lovelace < minimum {
        let needed = ada(minimum.saturating_add(fee));
        let name = |utxo: &&Utxo<'_>| {
            format!("{}#{}", hex::encode(utxo.input.transaction), utxo.input.index)
        };
        let names = utxos.iter().map(name).collect::<Vec<_>>().join(", ");
        let advice = format!("pay {needed} to the wallet, or remove them from the chain data");
        return Err(format!("too little ADA for a transaction of {names}: {advice}").into());
    }
    let mut summary = vec![format!("{} from {} UTXOs", ada(output.lovelace), utxos.len())];
    let tokens = output.tokens.values().zip(names.values());
    let decimals = wallet.network.decimals();
    let mut received = vec![Received { token: None, decimals, units: output.lovelace }];
    for (sum, name) in tokens {
        summary.push(format!("{sum} of the token {name}"));
        received.push(Received { token: Some((*name).to_owned()), decimals: 0, units: *sum });
    }
    let transaction = Transaction { outputs: vec![output], fee, ..draft };
    let id = transaction.id()?;
    Ok(Some(UnsignedSweep {
        summary,
        received,
        fee,
        message: id.to_vec(),
        signers: signers.into_values().collect(),
        assemble: Box::new(move |signatures| {
            Ok(
                json!({ "id": hex::encode(id), "raw": hex::encode(transaction.encode(signatures)?) }),
            )
        }),
    }))
}
