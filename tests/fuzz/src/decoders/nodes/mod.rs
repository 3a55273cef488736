//! Fuzz harnesses for the responses of chain nodes, one per chain family. Each makes one call
//! through the real client and its HTTP transport.
//!
//! The input's first line is a [`Scenario`], and the others are the [responses](replay). The call
//! must end, and its result must keep the promises of [`ChainNode`]. An input counts as accepted if
//! the call finds what it looks for.

mod replay;

use std::time::Duration;

use serde::Deserialize;
use strongroom_chains::{Estimate, Payment, SignedTx};
use strongroom_domain::{
    Address, Amount, Asset, Bytes, Network, Priority, Spends, Tokens, TransferId, Txid,
    deposit::{BlockRef, MAX_SOURCE_ADDRESSES},
    wallet::{ConflictKey, OutPoint},
};
use strongroom_rpc::{
    BroadcastOutcome, ChainNode, Credentials, Endpoint, FreezeQuery, NftCandidates, NodeError,
    ScanScope, TransactionStatus, connect,
};

/// The number of characters to which clients truncate a node's messages.
const MAX_MESSAGE_CHARS: usize = 300;

/// A call, and the state of the caller.
#[derive(Deserialize)]
struct Scenario {
    network: Network,
    call: Call,
    /// Our addresses. The first one pays, and the last one is paid.
    ours: Vec<Address>,
    #[serde(default)]
    tokens: Tokens,
}

/// A method of [`ChainNode`], with the arguments that the [`Scenario`] doesn't have.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Call {
    Tip,
    BlockHash(u64),
    Block(u64),
    Mempool,
    MempoolPayments(Txid),
    MissingSetting,
    FinalizedTime,
    TxParams,
    HasCode,
    InspectToken(Asset),
    UnsupportedReason(Asset),
    IsFrozen(Asset),
    Estimate(Asset),
    Simulate(Bytes),
    Submit { raw: Bytes, id: Txid },
    Status(Txid),
    WaitsFor(Txid),
    Failure(Txid),
    TokensSpent { id: Txid, block: BlockRef },
    UtxoSpender(OutPoint),
    ReceiptSpender(Address),
    IsSpent(Spends),
    OnChainBalances(u64),
    LookUp(Vec<OutPoint>),
    RequestPayment(Amount),
    GateEvent(u64),
    FailTransfer(TransferId),
    Liquidity,
}

impl Scenario {
    async fn run(&self, node: &dyn ChainNode) -> Result<bool, NodeError> {
        let Self { call, ours, tokens, .. } = self;
        let (Some(from), Some(to)) = (ours.first(), ours.last()) else { return Ok(false) };
        Ok(match call {
            Call::Tip => node.tip().await.map(|_| true)?,
            Call::BlockHash(height) => node.resolve_block_hash(*height).await?.is_some(),
            Call::Block(height) => self.scan(node, *height).await?,
            Call::Mempool => node.mempool().await?.is_some(),
            Call::MempoolPayments(id) => !node.mempool_payments(id).await?.is_empty(),
            Call::MissingSetting => node.missing_setting().await?.is_some(),
            Call::FinalizedTime => node.finalized_time().await?.is_some(),
            Call::TxParams => node.tx_params(Priority::High).await.map(|_| true)?,
            Call::HasCode => node.has_code(to).await?,
            Call::InspectToken(asset) => match tokens.0.get(asset) {
                Some(token) => node.inspect_token(token).await.map(|_| true)?,
                None => false,
            },
            Call::UnsupportedReason(asset) => match tokens.get(*asset) {
                Some(token) => node.unsupported_reason(token).await?.is_some(),
                None => false,
            },
            Call::IsFrozen(asset) => {
                let query = FreezeQuery { holder: to, omnibus: from, asset: *asset, tokens };
                node.is_frozen(query).await?
            }
            Call::Estimate(asset) => {
                let payment = Payment { asset: *asset, to: to.clone(), amount: Amount::new(1) };
                matches!(node.estimate(from, &payment, tokens).await?, Estimate::Succeeds { .. })
            }
            Call::Simulate(unsigned) => node.simulate(unsigned).await.map(|_| true)?,
            Call::Submit { raw, id } => {
                let signed = SignedTx { raw: raw.clone(), id: id.clone() };
                if let BroadcastOutcome::Rejected(rejection) = node.submit(&signed, 0).await? {
                    assert_truncated(&rejection.message);
                }
                true
            }
            Call::Status(id) => node.status(id, 0).await? != TransactionStatus::Unknown,
            Call::WaitsFor(id) => node.waits_for(id).await?.is_some(),
            Call::Failure(id) => node.failure(id).await?.is_some(),
            Call::TokensSpent { id, block } => {
                node.tokens_spent(from, id, block, tokens).await?.is_some()
            }
            Call::UtxoSpender(utxo) => {
                node.spender(&ConflictKey::Output(utxo.clone()), 0).await?.is_some()
            }
            Call::ReceiptSpender(receipt) => {
                node.spender(&ConflictKey::Receipt(receipt.clone()), 0).await?.is_some()
            }
            Call::IsSpent(spends) => node.is_spent(from, spends, 1_000).await?.is_some(),
            Call::OnChainBalances(height) => {
                let items = &NftCandidates::new();
                let scope = ScanScope { addresses: ours, tokens, items, height: *height };
                node.on_chain_balances(scope).await?.is_some_and(|found| !found.held.is_empty())
            }
            Call::LookUp(outpoints) => node.look_up(outpoints).await?.is_some(),
            Call::RequestPayment(amount) => node.request_payment(to, *amount).await?.is_some(),
            Call::GateEvent(number) => node.gate_event(*number).await?.is_some(),
            Call::FailTransfer(transfer) => {
                node.fail_transfer(*transfer, 0).await.map(|()| true)?
            }
            Call::Liquidity => node.liquidity().await?.is_some(),
        })
    }

    /// Reads a block, and returns whether it pays us.
    async fn scan(&self, node: &dyn ChainNode, height: u64) -> Result<bool, NodeError> {
        let mut is_ours = |address: &Address| self.ours.contains(address);
        let Some(block) = node.block(height, &self.tokens, &mut is_ours).await? else {
            return Ok(false);
        };
        assert_eq!(block.at.height, height);
        for payment in &block.arrivals {
            assert!(self.ours.contains(&payment.to));
            let is_native = payment.asset == self.network.native_asset();
            assert!(is_native || self.tokens.get(payment.asset).is_some());
            assert!(payment.source_addresses.iter().flatten().count() <= MAX_SOURCE_ADDRESSES);
        }
        Ok(!block.arrivals.is_empty() && block.trace_gap.is_none())
    }
}

fn assert_truncated(message: &str) {
    assert!(message.chars().count() <= MAX_MESSAGE_CHARS, "{message}");
}

/// Runs an input whose network has this CAIP-2 namespace.
fn run(namespace: &str, bytes: &[u8]) -> bool {
    let mut lines = bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    let Some(Ok(scenario)) = lines.next().map(serde_json::from_slice::<Scenario>) else {
        return false;
    };
    let responses: Vec<_> = lines.map(<[u8]>::to_vec).collect();
    if scenario.network.namespace() != namespace || responses.is_empty() {
        return false;
    }
    let result = replay::with_node(responses, async |url| {
        let endpoint = Endpoint::new(url, Credentials::None).unwrap();
        let node = connect(scenario.network, endpoint.with_time_limit(Duration::from_hours(1)));
        scenario.run(node.unwrap().as_ref()).await
    });
    result.unwrap_or_else(|error| {
        let (NodeError::Unavailable { reason: message, .. }
        | NodeError::Rejected { message, .. }
        | NodeError::Malformed { reason: message, .. }
        | NodeError::WrongChain { actual: message, .. }) = error;
        assert_truncated(&message);
        false
    })
}

pub(super) fn bitcoin(bytes: &[u8]) -> bool {
    run("bip122", bytes)
}

pub(super) fn evm(bytes: &[u8]) -> bool {
    run("eip155", bytes)
}

pub(super) fn solana(bytes: &[u8]) -> bool {
    run("solana", bytes)
}

pub(super) fn tron(bytes: &[u8]) -> bool {
    run("tron", bytes)
}

pub(super) fn cardano(bytes: &[u8]) -> bool {
    run("cardano", bytes)
}

pub(super) fn starknet(bytes: &[u8]) -> bool {
    run("starknet", bytes)
}

pub(super) fn lightning(bytes: &[u8]) -> bool {
    run("bolt", bytes)
}
