//! Reads Starknet nonces and balances, and simulates payments.
//!
//! A Starknet account is a contract, whose deployment uses nonce 0. So its first payment has nonce
//! 1 on chain, but nonce 0 in the event log.

use super::{CONTRACT_NOT_FOUND, StarknetNode, at, felt::Felt};
use crate::{
    FreezeQuery, NodeError, ScanScope, issuer_freeze::ProbeOutcome, port::OnChainBalances,
    progress::PARALLEL_READS,
};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_chains::{
    Estimate, Payment,
    starknet::{Word, contract, felt, keccak, parse, simulation_request},
};
use strongroom_domain::{Address, Amount, Tokens, deposit::BlockRef};

pub(super) const CALL: &str = "starknet_call";

/// The error codes, across node versions, for a missing entry point or a failed call.
pub(super) const CONTRACT_FAILS: [i64; 2] = [21, 40];

#[derive(Deserialize)]
struct Simulated {
    fee_estimation: Fee,
    transaction_trace: Trace,
}

#[derive(Deserialize)]
struct Fee {
    l2_gas_consumed: Felt,
}

#[derive(Deserialize)]
struct Trace {
    execute_invocation: Execution,
}

#[derive(Deserialize)]
struct Execution {
    revert_reason: Option<String>,
}

impl StarknetNode {
    /// Parses an address into a 32-byte word.
    pub(super) fn word(&self, address: &Address) -> Result<Word, NodeError> {
        parse(self.network, address.as_str())
            .map_err(|error| self.rpc.malformed(CALL, &format!("{address}: {error}")))
    }

    /// Returns the on-chain nonce of an account's next transaction, or `None` if the account isn't
    /// deployed.
    pub(super) async fn nonce(
        &self,
        account: &Word,
        block: &Value,
    ) -> Result<Option<u64>, NodeError> {
        const METHOD: &str = "starknet_getNonce";
        let request = json!({ "block_id": block, "contract_address": felt(account) });
        let response: Option<Felt> = self.find(METHOD, request, CONTRACT_NOT_FOUND).await?;
        let Some(response) = response else { return Ok(None) };
        let nonce = response.units().and_then(|units| u64::try_from(units).ok());
        nonce.map(Some).ok_or_else(|| self.rpc.malformed(METHOD, "the nonce exceeds 64 bits"))
    }

    /// Simulates a payment and returns its L2 gas. An undeployed account can't be simulated, so it
    /// gets `gas: 0`, which selects the default limits.
    pub(super) async fn simulate_payment(
        &self,
        from: &Address,
        payment: &Payment,
        tokens: &Tokens,
    ) -> Result<Estimate, NodeError> {
        const METHOD: &str = "starknet_simulateTransactions";
        let Some(nonce) = self.nonce(&self.word(from)?, &json!("latest")).await? else {
            return Ok(Estimate::Succeeds { gas: 0 });
        };
        let Some(transaction) = simulation_request(from, payment, tokens, nonce) else {
            let reason = format!("the policy has no token {}", payment.asset);
            return Ok(Estimate::Fails { reason });
        };
        let request = json!({
            "block_id": "latest",
            "transactions": [transaction],
            "simulation_flags": ["SKIP_VALIDATE", "SKIP_FEE_CHARGE"],
        });
        let tried: Vec<Simulated> = self.rpc.request(METHOD, request).await?;
        let [Simulated { fee_estimation, transaction_trace }] = tried.as_slice() else {
            return Err(self.rpc.malformed(METHOD, "expected the result of one transaction"));
        };
        if let Some(reason) = &transaction_trace.execute_invocation.revert_reason {
            // Keep the end: the first lines concern the account, and the token's reason comes last.
            let skipped = reason.chars().count().saturating_sub(300);
            return Ok(Estimate::Fails { reason: reason.chars().skip(skipped).collect() });
        }
        let gas = fee_estimation.l2_gas_consumed.units().and_then(|gas| u64::try_from(gas).ok());
        let gas = gas.ok_or_else(|| self.rpc.malformed(METHOD, "the gas exceeds 64 bits"))?;
        Ok(Estimate::Succeeds { gas })
    }

    /// See [`ChainNode::is_frozen`](crate::ChainNode::is_frozen).
    pub(super) async fn detect_freeze(&self, query: FreezeQuery<'_>) -> Result<bool, NodeError> {
        // Only deployed accounts can be simulated, so there is no unrelated one to compare with.
        query.is_singled_out(None, |payment| self.probe(payment, query.tokens)).await
    }

    async fn probe(&self, payment: Payment, tokens: &Tokens) -> Result<ProbeOutcome, NodeError> {
        Ok(match self.simulate_payment(&payment.to, &payment, tokens).await? {
            Estimate::Succeeds { gas: 0 } => ProbeOutcome::Inconclusive,
            Estimate::Succeeds { .. } => ProbeOutcome::Accepted,
            Estimate::Fails { .. } => ProbeOutcome::Refused,
        })
    }

    /// Reads all balances in `scope` as of its height. Fails if a reorg replaces that block
    /// meanwhile.
    pub(super) async fn balances(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        let ScanScope { addresses, tokens, height, .. } = scope;
        let chain_changed = || self.rpc.unavailable("its chain changed while balances were read");
        let hash = self.header(&at(height)).await?.ok_or_else(chain_changed)?.at().hash;
        let native = self.network.native_asset();
        let token_assets = tokens.on(self.network).map(|(asset, _)| asset);
        let assets = [native].into_iter().chain(token_assets);
        let assets = assets.filter_map(|asset| Some((asset, contract(asset, tokens)?)));
        let assets: Vec<_> = assets.collect();
        let mut on_chain_balances = OnChainBalances::at(BlockRef { height, hash });
        for (asset, token) in &assets {
            let read = |address| self.balance(address, token, height);
            for (address, balance) in
                self.progress.read_all(addresses, PARALLEL_READS, read).await?
            {
                on_chain_balances.add(address, *asset, balance);
            }
        }
        // Balances are read by height, so a reorg in between would mix two blocks.
        let header = self.header(&at(height)).await?.ok_or_else(chain_changed)?;
        if header.at().hash != on_chain_balances.at.hash {
            return Err(chain_changed());
        }
        Ok(Some(on_chain_balances))
    }

    /// Returns a token balance, saturating at 2^128 - 1. `None` if the contract fails or returns
    /// malformed data.
    pub(super) async fn balance(
        &self,
        owner: &Address,
        token: &Word,
        height: u64,
    ) -> Result<Option<Amount>, NodeError> {
        // Tokens implement one or both of these entry points.
        for function in ["balance_of", "balanceOf"] {
            let call = json!({
                "contract_address": felt(token),
                "entry_point_selector": felt(&keccak(function.as_bytes())),
                "calldata": [felt(&self.word(owner)?)],
            });
            let request = json!({ "request": call, "block_id": at(height) });
            let response: Option<Vec<Felt>> = match self
                .find(CALL, request, CONTRACT_NOT_FOUND)
                .await
            {
                Err(NodeError::Rejected { code, .. }) if CONTRACT_FAILS.contains(&code) => continue,
                response => response?,
            };
            return Ok(match response.as_deref() {
                // The token's contract wasn't deployed yet at this height.
                None => Some(Amount::ZERO),
                Some([low, Felt(high), ..]) if *high == [0; 32] => low.units().map(Amount::new),
                Some([_, _, ..]) => Some(Amount::new(u128::MAX)),
                Some(_) => None,
            });
        }
        Ok(None)
    }
}
