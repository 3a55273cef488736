//! Follows Safe wallets through their event logs, because anyone can submit a Safe's signed
//! transaction, inside any other transaction.
//!
//! An *execution* is a call of `execTransaction` that didn't revert, and so used the Safe's nonce.

use super::{
    EthereumNode, RECEIPT,
    block::{Receipt, address},
    token::{Log, TokenCall},
};
use crate::{
    AttemptQuery, FoundTransaction, Inclusion, NodeError, TransactionStatus,
    abi::ISafe::{ExecutionFailure, ExecutionSuccess, SafeMultiSigTransaction, nonceCall},
    hash::Hash,
};
use alloy_primitives::{B256, Bytes, Signature, U64, U256, keccak256};
use alloy_sol_types::{SolCall as _, SolEvent as _};
use serde::Deserialize;
use serde_json::json;
use strongroom_chains::{
    Payment,
    ethereum::safe::{FACTORY, PROXY_CODE_HASH, PinnedContract, SINGLETON, SafeTx},
};
use strongroom_domain::{Address, Amount, Network, Txid, wallet::ConflictKey};

const GET_LOGS: &str = "eth_getLogs";
/// How many blocks the first request for a Safe's logs covers. Later ones adapt to the node's limit.
const FIRST_WINDOW: u64 = 64;

/// One execution in a transaction's receipt. Any contract can log one, so the caller must know that
/// `safe` is a Safe.
pub(super) struct Execution {
    pub(super) safe: Address,
    /// The `safeTxHash`.
    pub(super) id: Txid,
    call: SafeMultiSigTransaction,
    has_succeeded: bool,
    /// The indexes of the logs of its own call. A recipient can run further executions inside it.
    pub(super) logs: Vec<usize>,
}

/// Returns the Safe's nonce, which is the first word of the event's additional information.
fn nonce_of(call: &SafeMultiSigTransaction) -> Option<u64> {
    U256::try_from_be_slice(call.additional_info.get(..32)?)?.try_into().ok()
}

impl Execution {
    /// Returns the executions in a receipt's logs, by the contracts that `is_safe` accepts.
    pub(super) fn all(
        network: Network,
        logs: &[Log],
        mut is_safe: impl FnMut(&Address) -> bool,
    ) -> Vec<Self> {
        let (mut open, mut ended) = (Vec::<Self>::new(), Vec::new());
        for (index, log) in logs.iter().enumerate() {
            let mut emitter = || address(network, log.address.as_str()).ok().filter(&mut is_safe);
            let success = log.decode::<ExecutionSuccess>().map(|event| (event.hash, true));
            let end = success.or_else(|| Some((log.decode::<ExecutionFailure>()?.hash, false)));
            if let Some(call) = log.decode()
                && let Some(safe) = emitter()
            {
                open.push(Self {
                    safe,
                    id: Txid::from(String::new()),
                    call,
                    has_succeeded: false,
                    logs: Vec::new(),
                });
            } else if let Some((hash, has_succeeded)) = end
                && let Some(safe) = emitter()
                && let Some(execution) = open.pop_if(|execution| execution.safe == safe)
            {
                ended.push(Self { id: hex::encode(hash).into(), has_succeeded, ..execution });
            } else if let Some(execution) = open.last_mut() {
                execution.logs.push(index);
            }
        }
        ended
    }

    /// Returns the native asset that it paid.
    pub(super) fn payment(&self, network: Network) -> Option<Payment> {
        let to = address(network, &self.call.to.to_string()).ok()?;
        let amount = Amount::new(self.call.value.try_into().ok()?);
        let has_paid =
            self.has_succeeded && self.call.operation == 0 && to != self.safe && !amount.is_zero();
        has_paid.then_some(Payment { asset: network.native_asset(), to, amount })
    }

    /// Returns the owners' signatures in the form that the event log accepts. A Safe also accepts a
    /// high *s*, and ignores anything after the signatures that it needs. `None` if one has no such form.
    fn signatures(&self) -> Option<Vec<u8>> {
        let threshold = U256::try_from_be_slice(self.call.additional_info.get(64..96)?)?;
        let each = self.call.signatures.as_chunks::<65>().0.iter().take(threshold.try_into().ok()?);
        let each =
            each.map(|raw| Some(Signature::from_raw_array(raw).ok()?.normalized_s().as_bytes()));
        Some(each.collect::<Option<Vec<_>>>()?.concat())
    }
}

/// A log that `eth_getLogs` returns.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FoundLog {
    #[serde(flatten)]
    log: Log,
    transaction_hash: Hash<Txid>,
}

impl EthereumNode {
    /// See [`ChainNode::missing_safe_contract`](crate::ChainNode::missing_safe_contract).
    pub(super) async fn missing_pinned_contract(
        &self,
    ) -> Result<Option<PinnedContract>, NodeError> {
        for contract in [SINGLETON, FACTORY] {
            if keccak256(self.code(&contract.address.to_string()).await?) != contract.code_hash {
                return Ok(Some(contract));
            }
        }
        Ok(None)
    }

    /// See [`ChainNode::is_safe_deployed`](crate::ChainNode::is_safe_deployed). The address commits to
    /// the owners and the threshold, so they need no check.
    pub(super) async fn is_canonical_safe(&self, safe: &Address) -> Result<bool, NodeError> {
        if keccak256(self.code(safe.as_str()).await?) != PROXY_CODE_HASH {
            return Ok(false);
        }
        let singleton: B256 =
            self.rpc.request("eth_getStorageAt", json!([safe, "0x0", "latest"])).await?;
        Ok(singleton == SINGLETON.address.into_word()
            && self.missing_pinned_contract().await?.is_none())
    }

    /// See [`ChainNode::safe_nonce`](crate::ChainNode::safe_nonce).
    pub(super) async fn next_safe_nonce(&self, safe: &str) -> Result<Option<u64>, NodeError> {
        let call = json!({ "to": safe, "data": Bytes::from(nonceCall {}.abi_encode()) });
        let response: Bytes = self.rpc.request("eth_call", json!([call, "latest"])).await?;
        if response.is_empty() {
            return Ok(None);
        }
        let nonce = nonceCall::abi_decode_returns(&response).ok().and_then(|it| it.try_into().ok());
        nonce
            .map(Some)
            .ok_or_else(|| self.rpc.malformed("eth_call", &format!("{safe} returned no nonce")))
    }

    /// See [`ChainNode::attempt_status`](crate::ChainNode::attempt_status). A token that returns
    /// `false` uses up the nonce without paying, which is the only way for it to fail for good.
    pub(super) async fn safe_status(
        &self,
        unsigned: &SafeTx,
    ) -> Result<TransactionStatus, NodeError> {
        let found = self.execution(&unsigned.safe.to_string(), unsigned.nonce).await?;
        let Some((execution, receipt)) = found.filter(|(it, _)| it.id == unsigned.id()) else {
            return Ok(TransactionStatus::Unknown);
        };
        let (network, id) = (self.chain.network, receipt.outcome.id());
        let malformed = |reason| self.rpc.malformed(RECEIPT, &format!("{id}: {reason}"));
        let to = Some(address(network, &unsigned.to.to_string()).map_err(malformed)?);
        let call = TokenCall { from: execution.safe, to, input: hex::encode(&unsigned.data) };
        let logs = execution.logs.iter().filter_map(|index| receipt.outcome.logs.get(*index));
        let succeeded =
            execution.has_succeeded && call.has_moved(network, logs).map_err(malformed)?;
        let at = receipt.at();
        let confirmations =
            self.tip_above(&at, id).await?.saturating_sub(at.height).saturating_add(1);
        let (cost, executed_in) = (Some(Amount::ZERO), Some(id.clone()));
        Ok(TransactionStatus::InBlock(Inclusion {
            at,
            confirmations,
            succeeded,
            cost,
            executed_in,
        }))
    }

    /// Implements [`ChainNode::find_attempt`](crate::ChainNode::find_attempt) for a Safe.
    pub(super) async fn find_execution(
        &self,
        query: &AttemptQuery,
    ) -> Result<Option<FoundTransaction>, NodeError> {
        let (ConflictKey::Nonce(nonce), Some(safe)) = (&query.conflict_key, &query.from) else {
            return Ok(None);
        };
        let found = self.execution(safe.as_str(), *nonce).await?;
        Ok(found.filter(|(it, _)| Some(&it.id) == query.id.as_ref()).and_then(|(execution, _)| {
            let unsigned = SafeTx {
                chain_id: self.chain.id,
                safe: safe.as_str().parse().ok()?,
                nonce: *nonce,
                to: execution.call.to,
                value: execution.call.value.try_into().ok()?,
                data: execution.call.data.to_vec(),
            };
            Some(FoundTransaction::Raw(unsigned.call(&execution.signatures().unwrap_or_default())))
        }))
    }

    /// Returns the execution that used a Safe's `nonce`, with its receipt. Takes one request while
    /// the nonce is unused.
    async fn execution(
        &self,
        safe: &str,
        nonce: u64,
    ) -> Result<Option<(Execution, Receipt)>, NodeError> {
        if self.next_safe_nonce(safe).await?.is_none_or(|next| next <= nonce) {
            return Ok(None);
        }
        let missing =
            || self.rpc.unavailable(format!("it has no log of nonce {nonce} of the Safe {safe}"));
        let id = self.search_logs(safe, nonce).await?.ok_or_else(missing)?;
        let receipt: Option<Receipt> =
            self.rpc.request(RECEIPT, json!([format!("0x{id}")])).await?;
        let receipt =
            receipt.filter(|it| it.succeeded(&id).is_ok_and(|ok| ok)).ok_or_else(missing)?;
        let is_safe = |emitter: &Address| emitter.as_str().eq_ignore_ascii_case(safe);
        let mut executions =
            Execution::all(self.chain.network, &receipt.outcome.logs, is_safe).into_iter();
        let execution =
            executions.find(|it| nonce_of(&it.call) == Some(nonce)).ok_or_else(missing)?;
        Ok(Some((execution, receipt)))
    }

    /// Searches back from the tip for the transaction that used a Safe's `nonce`. Unlike a bisection
    /// of the nonce, this needs no past state.
    async fn search_logs(&self, safe: &str, nonce: u64) -> Result<Option<Txid>, NodeError> {
        let (mut last, mut window, mut max_window) =
            (self.tip().await?.height, FIRST_WINDOW, u64::MAX);
        loop {
            let first = last.saturating_sub(window.saturating_sub(1));
            let filter = json!({
                "address": safe,
                "topics": [SafeMultiSigTransaction::SIGNATURE_HASH],
                "fromBlock": U64::from(first),
                "toBlock": U64::from(last),
            });
            let logs: Vec<FoundLog> = match self.rpc.request(GET_LOGS, json!([filter])).await {
                // Providers limit the range, and share no error code for that.
                Err(NodeError::Rejected { .. }) if window > 1 => {
                    window /= 2;
                    max_window = window;
                    continue;
                }
                logs => logs?,
            };
            let used = logs.into_iter().filter_map(|it| Some((nonce_of(&it.log.decode()?)?, it)));
            if let Some((found, log)) =
                used.filter(|(it, _)| *it <= nonce).max_by_key(|(it, _)| *it)
            {
                return Ok((found == nonce).then_some(log.transaction_hash.0));
            }
            let Some(next) = first.checked_sub(1) else { return Ok(None) };
            (last, window) = (next, window.saturating_mul(2).min(max_window));
        }
    }
}
