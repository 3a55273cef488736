//! Finds Cardano deposits in blocks, and lists UTXOs for reconciliation.
//!
//! An output can hold ADA and several native tokens, and must be spent as a whole. It is therefore
//! credited either entirely or not at all: an output is ignored if it holds a token that the policy
//! doesn't list, or a reference script.

use super::{BlockResponse, CardanoNode, TransactionResponse, absent};
use crate::{
    NodeError, ScanScope,
    hash::Hash,
    port::{IncomingPayment, IsOurs, OnChainBalance, OnChainBalances, ScannedBlock},
    progress::PARALLEL_READS,
};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use strongroom_chains::cardano::asset_named;
use strongroom_domain::{
    Address, Amount, AssetAmounts, BlockHash, Network, Spends, Tokens, Txid,
    deposit::{BlockRef, DepositOrigin, DepositSeen, MAX_SOURCE_ADDRESSES},
    wallet::OutPoint,
};

/// An address that appears in a block, and the transactions in which it appears.
#[derive(Deserialize)]
struct InvolvedAddress {
    address: String,
    transactions: Vec<TransactionId>,
}

#[derive(Deserialize)]
struct TransactionId {
    tx_hash: Hash<Txid>,
}

/// The response to `txs/{id}/utxos`.
#[derive(Deserialize)]
struct Contents {
    inputs: Option<Vec<Input>>,
    outputs: Vec<TransactionOutput>,
}

#[derive(Deserialize)]
struct Input {
    address: String,
    /// Whether the input is collateral. If a script fails, only collateral is spent; otherwise only
    /// the other inputs are.
    collateral: bool,
    /// Whether it is a reference input, which is read but not spent.
    #[serde(default)]
    reference: bool,
}

impl Contents {
    /// Returns the addresses of all inputs. `None` if any is unknown, or if there are more than
    /// [`MAX_SOURCE_ADDRESSES`].
    fn source_addresses(&self) -> Option<BTreeSet<Address>> {
        let source_addresses = self.inputs.as_ref()?.iter().map(|input| input.address.parse().ok());
        let source_addresses: Option<BTreeSet<_>> = source_addresses.collect();
        source_addresses.filter(|source_addresses| source_addresses.len() <= MAX_SOURCE_ADDRESSES)
    }
}

#[derive(Deserialize)]
pub(super) struct OutputResponse {
    address: String,
    amount: Vec<Quantity>,
    #[serde(rename = "output_index")]
    index: u32,
    reference_script_hash: Option<String>,
}

/// An output that a transaction declares, whether or not it was created.
#[derive(Deserialize)]
struct TransactionOutput {
    /// Whether the output is the collateral return. If a script fails, only this output is created;
    /// otherwise only the others are.
    collateral: bool,
    consumed_by_tx: Option<Hash<Txid>>,
    #[serde(flatten)]
    output: OutputResponse,
}

/// An unspent output of an address.
#[derive(Deserialize)]
struct Unspent {
    tx_hash: Hash<Txid>,
    block: Hash<BlockHash>,
    #[serde(flatten)]
    output: OutputResponse,
}

#[derive(Deserialize)]
struct Quantity {
    /// `lovelace`, or a token's policy ID followed by its asset name.
    unit: String,
    quantity: Amount,
}

impl OutputResponse {
    /// Returns the output's amount of each asset, if the output is creditable.
    ///
    /// The error is the ID of a token that the policy doesn't list, or `None` if the output has a
    /// reference script, which would raise the fee for spending it.
    fn sums(&self, network: Network, tokens: &Tokens) -> Result<AssetAmounts, Option<Address>> {
        if self.reference_script_hash.is_some() {
            return Err(None);
        }
        let each = self.amount.iter().map(|Quantity { unit, quantity }| {
            let asset = match unit.as_str() {
                "lovelace" => Some(network.native_asset()),
                unit => asset_named(tokens, network, unit),
            };
            asset.map(|asset| (asset, *quantity)).ok_or_else(|| unit.parse().ok())
        });
        each.collect()
    }
}

impl CardanoNode {
    /// Fetches the block at `height` and extracts its payments to our addresses.
    pub(super) async fn incoming_payments(
        &self,
        height: u64,
        tokens: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        let response: Option<BlockResponse> = self.find(&format!("blocks/{height}")).await?;
        let Some(BlockResponse { hash: Hash(hash), previous_block, .. }) = response else {
            return Ok(None);
        };
        // A 404 means that this call reached a lagging node, or that the block was reorged out.
        let involved = absent(self.list(&format!("blocks/{hash}/addresses")).await)?;
        let Some(involved): Option<Vec<InvolvedAddress>> = involved else { return Ok(None) };
        // Each transaction costs two calls, so fetch only those that involve our addresses.
        let mut ours = BTreeSet::new();
        let mut transactions = BTreeSet::new();
        for InvolvedAddress { address, transactions: ids } in involved {
            let address = address.parse::<Address>().ok();
            let Some(address) = address.filter(|address| is_ours(address)) else { continue };
            ours.insert(address);
            transactions.extend(ids.into_iter().map(|id| id.tx_hash.0));
        }
        let mut arrivals = Vec::new();
        let mut ignored = BTreeSet::new();
        for id in transactions {
            let contents = self.contents(&id).await?;
            let source_addresses = contents.source_addresses();
            for TransactionOutput { output, .. } in contents.outputs {
                let to = output.address.parse::<Address>().ok().filter(|to| ours.contains(to));
                let Some(to) = to else { continue };
                match output.sums(self.network, tokens) {
                    Ok(sums) => {
                        arrivals.extend(payments_in(
                            &id,
                            &output,
                            &to,
                            source_addresses.as_ref(),
                            sums,
                        ));
                    }
                    Err(unknown) => {
                        let index = output.index;
                        tracing::error!(
                            transaction = id.as_str(),
                            index,
                            "output with an unlisted token or a reference script is not credited"
                        );
                        ignored.extend(unknown);
                    }
                }
            }
        }
        let at = BlockRef { height, hash };
        let previous = previous_block.map(|hash| hash.0);
        Ok(Some(ScannedBlock { at, previous, arrivals, ignored, trace_gap: None }))
    }

    /// Returns the inputs that a transaction actually spent and the outputs that it actually
    /// created, depending on whether its scripts succeeded.
    async fn contents(&self, id: &Txid) -> Result<Contents, NodeError> {
        let missing = || self.rpc.unavailable(format!("it lacks the transaction {id}"));
        let transaction: Option<TransactionResponse> = self.find(&format!("txs/{id}")).await?;
        let is_valid = transaction.ok_or_else(missing)?.valid_contract;
        let contents: Option<Contents> = self.find(&format!("txs/{id}/utxos")).await?;
        let Contents { mut inputs, mut outputs } = contents.ok_or_else(missing)?;
        if let Some(inputs) = &mut inputs {
            inputs.retain(|input| !input.reference && input.collateral != is_valid);
        }
        outputs.retain(|output| output.collateral != is_valid);
        Ok(Contents { inputs, outputs })
    }

    /// Describes a transaction at or below `height` that spent one of these UTXOs, if there is one.
    pub(super) async fn find_spender(
        &self,
        spends: &Spends,
        height: u64,
    ) -> Result<Option<String>, NodeError> {
        let Spends::Utxos(utxos) = spends else { return Ok(None) };
        for utxo in utxos {
            let outputs = self.contents(&utxo.txid).await?.outputs;
            let spent = outputs.into_iter().find(|spent| spent.output.index == utxo.vout);
            let Some(Hash(spender_id)) = spent.and_then(|output| output.consumed_by_tx) else {
                continue;
            };
            let spender: Option<TransactionResponse> =
                self.find(&format!("txs/{spender_id}")).await?;
            if spender.is_some_and(|spender| spender.block_height <= height) {
                return Ok(Some(format!("{spender_id} has spent the UTXO {utxo}")));
            }
        }
        Ok(None)
    }

    /// Returns the current UTXOs of these addresses. The API has no historical state.
    pub(super) async fn utxos(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        let ScanScope { addresses, tokens, .. } = scope;
        let read = |address| self.unspent_at(address);
        let by_address = self.progress.read_all(addresses, PARALLEL_READS, read).await?;
        let blocks: BTreeSet<_> = by_address
            .iter()
            .flat_map(|(_, utxos)| utxos)
            .map(|utxo| utxo.block.0.clone())
            .collect();
        let blocks: Vec<_> = blocks.into_iter().collect();
        let read = |block| self.height_of(block);
        let heights = self.progress.read_all(&blocks, PARALLEL_READS, read).await?;
        let heights: BTreeMap<_, _> = heights.into_iter().collect();
        let (at, _) = self.last_block().await?;
        let mut held = Vec::new();
        for (address, utxos) in by_address {
            for Unspent { tx_hash: Hash(txid), block: Hash(block), output } in utxos {
                let Ok(sums) = output.sums(self.network, tokens) else { continue };
                // A reorg can remove the block after its UTXOs were listed.
                let height = heights.get(&block).copied().flatten().ok_or_else(|| {
                    self.rpc.unavailable(format!("it lacks the block of the UTXOs of {txid}"))
                })?;
                let confirmations = at.height.saturating_add(1).saturating_sub(height);
                let outpoint = OutPoint { txid, vout: output.index };
                held.extend(sums.into_iter().map(|(asset, amount)| {
                    let address = address.clone();
                    let outpoint = Some(outpoint.clone());
                    OnChainBalance { address, asset, amount, outpoint, confirmations }
                }));
            }
        }
        Ok(Some(OnChainBalances { held, ..OnChainBalances::at(at) }))
    }

    async fn unspent_at(&self, address: &Address) -> Result<Vec<Unspent>, NodeError> {
        // The API returns 404 for an address that was never paid.
        Ok(absent(self.list(&format!("addresses/{address}/utxos")).await)?.unwrap_or_default())
    }

    /// Returns a block's height, or `None` if the node doesn't have the block.
    async fn height_of(&self, block: &BlockHash) -> Result<Option<u64>, NodeError> {
        let response: Option<BlockResponse> = self.find(&format!("blocks/{block}")).await?;
        // Only the genesis block has no height.
        Ok(response.map(|response| response.height.unwrap_or(0)))
    }
}

/// Returns one payment for each asset in an output. Tokens must come before ADA: see
/// [`DepositSeen::token_locator`].
fn payments_in<'a>(
    transaction: &Txid,
    output: &OutputResponse,
    to: &'a Address,
    source_addresses: Option<&'a BTreeSet<Address>>,
    sums: AssetAmounts,
) -> impl Iterator<Item = IncomingPayment> + use<'a> {
    let outpoint = format!("{transaction}:{}", output.index);
    // The native asset sorts first, so reversing puts it last.
    sums.into_iter().rev().map(move |(asset, amount)| {
        let locator = if asset.is_native() {
            outpoint.clone()
        } else {
            DepositSeen::token_locator(&outpoint, asset)
        };
        let to = to.clone();
        let origin = DepositOrigin::Payment;
        let source_addresses = source_addresses.cloned();
        IncomingPayment { to, asset, amount, origin, locator, source_addresses }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use strongroom_domain::{Asset, Token};

    const NETWORK: Network = Network::CARDANO;

    fn output(unit: &str, script: Option<&str>) -> OutputResponse {
        serde_json::from_value(json!({
            "address": "addr1own", "output_index": 3,
            "amount": [
                { "unit": "lovelace", "quantity": "1200000" }, { "unit": unit, "quantity": "250" },
            ],
            "reference_script_hash": script,
        }))
        .unwrap()
    }

    /// An output with an unknown token is not a deposit.
    #[test]
    fn an_output_with_ada_and_a_token_is_two_deposits() {
        let usdx: Asset = "cardano/usdx".parse().unwrap();
        let unit = format!("{}55534458", "ab".repeat(28));
        let id = format!("native:{unit}").parse().unwrap();
        let token = Token { id, decimals: 6, min_sweep: Amount::new(1), closed: false };
        let tokens = Tokens([(usdx, token)].into());
        let paid = output(&unit, None);
        let sums = paid.sums(NETWORK, &tokens).unwrap();
        let to = "addr1own".parse().unwrap();
        let arrivals = payments_in(&"id".into(), &paid, &to, None, sums);
        let arrivals: Vec<_> = arrivals
            .map(|arrival| (arrival.asset, arrival.amount.units(), arrival.locator))
            .collect();
        let native = (NETWORK.native_asset(), 1_200_000, "id:3".to_owned());
        assert_eq!(arrivals, [(usdx, 250, "id:3#usdx".to_owned()), native]);
        let other = "cd".repeat(28);
        let refused = output(&other, None).sums(NETWORK, &tokens);
        assert_eq!(refused, Err(Some(other.parse().unwrap())));
        assert_eq!(output(&unit, Some("ef")).sums(NETWORK, &tokens), Err(None));
    }
}
