//! Reads the balances of many addresses as of one block.
//!
//! Where the network has the canonical [Multicall3](https://github.com/mds1/multicall3) contract, one
//! `eth_call` reads one asset at 500 addresses. Everything else takes one request per balance.
//! JSON-RPC batches wouldn't help, because providers bill each of their items.

use super::{EthereumNode, token};
use crate::{
    NodeError, OnChainBalances, ScanScope,
    abi::{IERC20, IMulticall3},
    progress::PARALLEL_READS,
};
use alloy_primitives::{Address as EvmAddress, B256, Bytes, U64, U256, address, b256, keccak256};
use alloy_sol_types::SolCall;
use serde_json::json;
use strongroom_chains::ethereum::MovedToken;
use strongroom_domain::{Address, Amount, Asset, Token, deposit::BlockRef};

const MULTICALL3: EvmAddress = address!("ca11bde05977b3631167028862be2a173976ca11");
/// The hash of Multicall3's runtime code. Other code at its address could report any balance.
const MULTICALL3_CODE_HASH: B256 =
    b256!("d5c15df687b16f2ff992fc8d767b4216323184a2bbc6ee2f9c398c318e770891");
/// The number of balances in one multicall, which leaves each 100,000 gas under geth's default cap.
const BATCH_SIZE: usize = 500;
/// The number of multicalls in flight. Each makes the node read hundreds of accounts.
const PARALLEL_BATCHES: usize = 8;
/// Up to this many addresses, individual requests are faster than first verifying the contract.
const FEW_ADDRESSES: usize = 8;

/// One balance to read.
#[derive(Clone, Copy)]
struct BalanceQuery<'a> {
    owner: &'a Address,
    asset: Asset,
    /// `None` for the native asset.
    token: Option<&'a Token>,
}

impl BalanceQuery<'_> {
    /// Returns the call that reads this balance, if it is of the native asset or an ERC-20 token.
    fn to_call(self) -> Option<IMulticall3::Call> {
        let owner = self.owner.as_str().parse().ok()?;
        let (target, data) = match self.token {
            None => (MULTICALL3, IMulticall3::getEthBalanceCall { owner }.abi_encode()),
            Some(token) if MovedToken::from_id(&token.id, None) == Some(MovedToken::Erc20) => {
                let contract = token.id.contract().as_str().parse().ok()?;
                (contract, IERC20::balanceOfCall { owner }.abi_encode())
            }
            Some(_) => return None,
        };
        Some(IMulticall3::Call { target, data: data.into() })
    }
}

/// Returns the queries for each fungible asset. A multicall never mixes assets, because it doesn't
/// use `STATICCALL`: one token's contract could move another asset before its balance is read.
fn fungible_queries(scope: ScanScope<'_>, native: Asset) -> Vec<Vec<BalanceQuery<'_>>> {
    let tokens = scope.tokens.on(native.network()).filter(|(_, token)| !token.id.is_collection());
    let assets = std::iter::once((native, None)).chain(tokens.map(|(id, token)| (id, Some(token))));
    let queries = |(asset, token)| {
        scope.addresses.iter().map(|owner| BalanceQuery { owner, asset, token }).collect()
    };
    assets.map(queries).collect()
}

fn nft_queries(scope: ScanScope<'_>) -> Vec<BalanceQuery<'_>> {
    let mut queries = Vec::new();
    for owner in scope.addresses {
        for &asset in scope.items.get(owner).into_iter().flatten() {
            let token = scope.tokens.get(asset);
            queries.extend(token.is_some().then_some(BalanceQuery { owner, asset, token }));
        }
    }
    queries
}

/// Decodes a balance, saturating at 2^128 - 1. Like Solidity, it ignores trailing data.
fn decode_balance(data: &[u8]) -> Option<Amount> {
    let word: [u8; 32] = *data.first_chunk()?;
    Some(Amount::new(U256::from_be_bytes(word).saturating_to()))
}

/// Maps a rejection or a malformed response to `None`, so that the caller falls back to individual
/// requests.
fn unless_rejected<T>(response: Result<T, NodeError>) -> Result<Option<T>, NodeError> {
    match response {
        Err(error @ (NodeError::Rejected { .. } | NodeError::Malformed { .. })) => {
            tracing::debug!(%error, "reading balances without Multicall3");
            Ok(None)
        }
        response => response.map(Some),
    }
}

impl EthereumNode {
    /// Reads all balances in `scope` as of its height. Fails if a reorg replaces that block
    /// meanwhile.
    pub(super) async fn balances(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        let height = scope.height;
        let chain_changed = || self.rpc.unavailable("its chain changed while balances were read");
        let hash = self.block_hash(height).await?.ok_or_else(chain_changed)?;
        let mut balances = OnChainBalances::at(BlockRef { height, hash });
        let by_asset = fungible_queries(scope, self.chain.network.native_asset());
        let mut remaining =
            if scope.addresses.len() > FEW_ADDRESSES && self.has_multicall(height).await? {
                self.read_batches(&by_asset, &mut balances).await?
            } else {
                by_asset.concat()
            };
        remaining.extend(nft_queries(scope));
        let read = |query| self.read_balance(query, height);
        for (query, amount) in self.progress.read_all(&remaining, PARALLEL_READS, read).await? {
            balances.add(query.owner, query.asset, amount);
        }
        // Balances are read by height, so a reorg in between would mix two blocks.
        if self.block_hash(height).await?.ok_or_else(chain_changed)? != balances.at.hash {
            return Err(chain_changed());
        }
        Ok(Some(balances))
    }

    async fn has_multicall(&self, height: u64) -> Result<bool, NodeError> {
        let request = json!([MULTICALL3, U64::from(height)]);
        let code: Option<Bytes> = unless_rejected(self.rpc.request("eth_getCode", request).await)?;
        Ok(code.is_some_and(|code| keccak256(code) == MULTICALL3_CODE_HASH))
    }

    /// Adds what multicalls can read to `balances`, and returns the queries that failed. Those must be
    /// repeated individually, because an earlier call in their batch may have used up the gas.
    async fn read_batches<'a>(
        &self,
        by_asset: &[Vec<BalanceQuery<'a>>],
        balances: &mut OnChainBalances,
    ) -> Result<Vec<BalanceQuery<'a>>, NodeError> {
        let height = balances.at.height;
        let batches: Vec<_> = by_asset.iter().flat_map(|all| all.chunks(BATCH_SIZE)).collect();
        let read = |&batch| self.multicall(batch, height);
        let mut failed = Vec::new();
        for (batch, outcomes) in self.progress.read_all(&batches, PARALLEL_BATCHES, read).await? {
            let Some(outcomes) = outcomes else {
                failed.extend_from_slice(batch);
                continue;
            };
            for (query, outcome) in batch.iter().zip(outcomes) {
                if outcome.success {
                    balances.add(query.owner, query.asset, decode_balance(&outcome.data));
                } else {
                    failed.push(*query);
                }
            }
        }
        Ok(failed)
    }

    /// Returns one outcome per query, or `None` if the multicall failed as a whole.
    async fn multicall(
        &self,
        batch: &[BalanceQuery<'_>],
        height: u64,
    ) -> Result<Option<Vec<IMulticall3::Outcome>>, NodeError> {
        let calls: Option<Vec<_>> = batch.iter().map(|query| query.to_call()).collect();
        let Some(calls) = calls else { return Ok(None) };
        let data = IMulticall3::tryAggregateCall { require_success: false, calls }.abi_encode();
        let request = json!([{ "to": MULTICALL3, "data": Bytes::from(data) }, U64::from(height)]);
        let data: Option<Bytes> = unless_rejected(self.rpc.request("eth_call", request).await)?;
        let outcomes = data.and_then(|data| {
            IMulticall3::tryAggregateCall::abi_decode_returns_validate(&data).ok()
        });
        Ok(outcomes.filter(|outcomes| outcomes.len() == batch.len()))
    }

    async fn read_balance(
        &self,
        query: &BalanceQuery<'_>,
        height: u64,
    ) -> Result<Option<Amount>, NodeError> {
        match query.token {
            None => Ok(Some(Amount::new(self.balance(query.owner, height).await?))),
            Some(token) => {
                token::balance(self, token, query.asset.item(), query.owner, height).await
            }
        }
    }
}
