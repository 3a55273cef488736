//! RPC clients for blockchain nodes, behind one interface for all chain families.
//!
//! The custody server uses them to scan for deposits, estimate fees, broadcast and track
//! transactions, and reconcile balances. Observers, which independently check the server's event
//! log against their own nodes, use them too. Signers don't.
//!
//! Each client verifies that its node is on the configured network before using any response, and
//! again after every outage. Every call has a timeout and a response size limit.
//!
//! # Example
//!
//! ```no_run
//! use strongroom_domain::Network;
//! use strongroom_rpc::{Credentials, Endpoint, connect};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let login = Credentials::CookieFile("/var/lib/bitcoind/regtest/.cookie".into());
//! let endpoint = Endpoint::new("http://127.0.0.1:18443", login)?;
//! let node = connect(Network::BITCOIN_REGTEST, endpoint)?;
//! let tip = node.tip().await?;
//! println!("The newest block is {} at height {}", tip.hash, tip.height);
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`ChainNode`]: the interface that every client implements.
//! - [`connect`]: creates the client for a network.
//! - [`Endpoint`]: a node's URL and credentials.
//! - [`NodeError`]: why a call failed.
//! - [`NodePool`]: failover between the nodes of a network.
//! - [`BlockReader`] and [`WalletScan`]: deposit detection and reconciliation, shared by the
//!   server and observers.
//! - [`CLIENTS`]: the client of each chain family, such as [`bitcoin_core`] or [`ethereum`].

mod abi;
mod address_index;
mod bisect;
pub mod bitcoin_core;
mod block_reader;
pub mod cardano;
mod collector;
mod compare;
mod config;
mod empty_account;
mod endpoint;
mod error;
pub mod ethereum;
mod expiry;
mod funding;
mod hash;
mod inspection;
mod issuer_freeze;
pub mod lightning;
mod losing_attempts;
mod moved;
mod pool;
mod port;
mod probe;
mod progress;
mod revert;
pub mod solana;
pub mod starknet;
#[cfg(test)]
mod tests;
mod transport;
pub mod tron;
mod unlogged;
mod verdict;

pub use address_index::AddressIndex;
/// Implementations of [`ChainNode`] need this attribute.
pub use async_trait::async_trait;
pub use bitcoin_core::BitcoinNode;
pub use block_reader::{BlockFilter, BlockReader, MAX_SCAN_LAG};
pub use cardano::CardanoNode;
pub use compare::{
    AddressSelection, COPY_BATCH, FundsLocation, LaterInflows, PastBalance, SLICES, ScanBreadth,
    ScanResult, SliceRotation, Surplus, WalletScan, is_worth_sweeping, past_balance,
};
pub use config::{EnergyHookConfig, NodeAccess, NodeConfig, NodeConfigError, NodeConfigErrorKind};
pub use endpoint::{Credentials, Endpoint, EndpointError};
pub use error::{ConnectError, NodeError};
pub use ethereum::EthereumNode;
pub use inspection::TokenInspection;
pub use issuer_freeze::FreezeQuery;
pub use lightning::LightningNode;
pub use losing_attempts::{LosingAttempts, LosingOutcome};
pub use pool::NodePool;
pub use port::{
    BroadcastOutcome, BroadcastRejection, ChainNode, ExecutionFailure, GateCredentials, Inclusion,
    IncomingPayment, IsOurs, Liquidity, NftCandidates, OnChainBalance, OnChainBalances,
    PendingReason, RejectionReason, ScanScope, ScannedBlock, TraceGap, TransactionStatus,
};
pub use probe::{MissingCall, missing_calls};
pub use solana::SolanaNode;
pub use starknet::StarknetNode;
pub use transport::with_priority;
pub use tron::TronNode;
pub use unlogged::{AttemptQuery, FoundTransaction};

use std::sync::Arc;
use strongroom_domain::{Amount, Network, State};

/// The largest amount of an ERC-1155 item that one deposit can credit. Some collections allow
/// unlimited minting, so anyone could otherwise use up the ledger's capacity for the collection.
pub const MAX_ITEM_UNITS: Amount = Amount::new(1 << 96);

/// Read access to the state built from the event log: the custody server's own, or an observer's
/// verified copy.
pub trait ReadState: Sync {
    /// Calls `read` with the state as of the newest entry. This blocks appends, so `read` must be
    /// quick.
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T;
}

/// A constructor for one chain family's client. It doesn't connect.
pub type Connect = fn(Network, Endpoint) -> Result<Arc<dyn ChainNode>, ConnectError>;

/// The client constructor of each chain family, keyed by CAIP-2 namespace.
pub static CLIENTS: &[(&str, Connect)] = &[
    ("bip122", |network, endpoint| {
        Ok(Arc::new(BitcoinNode::new(
            endpoint,
            strongroom_chains::bitcoin::Chain::for_network(network)?,
        )?))
    }),
    ("eip155", |network, endpoint| {
        Ok(Arc::new(EthereumNode::new(
            endpoint,
            strongroom_chains::ethereum::Chain::for_network(network)?,
        )?))
    }),
    ("solana", |network, endpoint| Ok(Arc::new(SolanaNode::new(endpoint, network)?))),
    ("tron", |network, endpoint| Ok(Arc::new(TronNode::new(endpoint, network)?))),
    ("cardano", |network, endpoint| Ok(Arc::new(CardanoNode::new(endpoint, network)?))),
    ("starknet", |network, endpoint| Ok(Arc::new(StarknetNode::new(endpoint, network)?))),
    ("bolt", |network, endpoint| Ok(Arc::new(LightningNode::new(endpoint, network)?))),
];

/// Creates the client for a network without connecting, so that the server can start while the node
/// is down.
///
/// # Errors
///
/// [`ConnectError::NoClient`] if [`CLIENTS`] has no entry for the network's chain family.
pub fn connect(network: Network, endpoint: Endpoint) -> Result<Arc<dyn ChainNode>, ConnectError> {
    let client = CLIENTS.iter().find(|(namespace, _)| *namespace == network.namespace());
    let (_, connect) = client.ok_or(ConnectError::NoClient { network })?;
    connect(network, endpoint)
}
