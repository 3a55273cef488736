//! The gate: a service between the custody server and the institution's Lightning node, lnd. It
//! executes only *orders*, which are instructions signed by the wallet's key, such as to pay an
//! invoice or open a channel. It also issues invoices, and records every change in the node's funds
//! and every failed transfer as a numbered event in its journal. It signs these events, so that the
//! custody server can't misreport them.
//!
//! # Example
//!
//! ```no_run
//! use std::path::Path;
//! use strongroom_lightning_gate::{Gate, config::Config, create_key, pin_lnd_node};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let config = Config::read(Path::new("gate.toml"))?;
//! // Creates the gate's key, and pins the gate to this node. Only needed once.
//! create_key(&config)?;
//! pin_lnd_node(&config).await?;
//! let gate = Gate::open(&config)?;
//! let signed_order = std::fs::read("order")?;
//! tokio::select! {
//! // Without this, the gate starts no orders.
//!     () = gate.clone().watch() => {}
//!     progress = gate.submit(&signed_order) => println!("{:?}", progress?),
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`orders`]: executes orders, driven by their state in lnd, even after a crash.
//! - [`journal`]: the orders, invoices and numbered events that the gate stores.
//! - [`arrivals`]: turns incoming payments into events.
//! - [`lnd`]: the lnd client.
//! - [`server`]: serves the custody server's requests.

#![cfg_attr(not(test), warn(clippy::arithmetic_side_effects, clippy::as_conversions))]

pub mod arrivals;
pub mod config;
pub mod funds;
pub mod journal;
pub mod lnd;
pub mod orders;
pub mod server;

use config::Config;
use ed25519_dalek::{Signer as _, SigningKey};
use journal::{Journal, ManualResolution};
use lnd::{Lnd, LndError};
use rand::{RngCore as _, rngs::OsRng};
use std::{
    collections::BTreeSet,
    error::Error,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicU32},
    time::SystemTime,
};
use strongroom_domain::{
    Address, Bytes, Network, Timestamp, approval_message, gate::SignedGateEvent,
};
use strongroom_secrets::{IfExists, make_private_directory, read_binary_secret, write_durably};
use zeroize::Zeroizing;

/// The gate's state, shared by request handlers and background tasks.
pub struct Gate {
    journal: Journal,
    lnd: Lnd,
    network: Network,
    /// The wallet's omnibus address: its public key in hex.
    wallet: Address,
    /// The same key in bytes. It verifies orders.
    key: [u8; 32],
    /// The gate's own key, which signs its events.
    signing_key: SigningKey,
    /// The node's public key.
    node: Address,
    /// The Bitcoin address at which the institution refills the node.
    funding: Address,
    /// When this process opened the gate.
    opened_at: Timestamp,
    /// Why the gate refuses all requests. `None` while lnd is up and consistent with the journal.
    stop_reason: Mutex<Option<String>>,
    /// The IDs of the orders that a task is working on.
    busy_orders: Mutex<BTreeSet<String>>,
    /// The journal has an event for each payment to `funding` before this Bitcoin block.
    scanned: AtomicU32,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Gate: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Why the gate couldn't serve a request.
#[derive(Debug, thiserror::Error)]
pub enum GateError {
    /// The request is invalid, so retrying it unchanged won't help.
    #[error("{0}")]
    Refused(String),
    /// The gate is unavailable until an operator intervenes or lnd catches up.
    #[error("{0}")]
    Stopped(String),
    /// A request to lnd failed.
    #[error(transparent)]
    Lnd(#[from] LndError),
    /// The journal couldn't be read or written.
    #[error("the gate's journal: {0}")]
    Journal(#[from] rusqlite::Error),
}

impl Gate {
    /// Opens the journal and prepares the lnd client without connecting, because lnd may be down.
    /// Fails unless [`create_key`] and [`pin_lnd_node`] have run before.
    pub fn open(config: &Config) -> Result<Arc<Self>, Box<dyn Error>> {
        let journal = open_journal(config)?;
        let setting = |name| {
            let missing = "run `strongroom-lightning-gate init` first";
            journal.setting(name)?.ok_or_else(|| Box::<dyn Error>::from(missing))
        };
        let node = setting(NODE)?;
        let funding = setting(FUNDING)?;
        let mut key = [0; 32];
        hex::decode_to_slice(config.wallet.as_str(), &mut key)
            .map_err(|error| format!("wallet: expected the omnibus address, in hex: {error}"))?;
        Ok(Arc::new(Self {
            lnd: Lnd::new(&config.lnd)?,
            journal,
            network: config.network,
            wallet: config.wallet.clone(),
            key,
            signing_key: read_key(config)?,
            node,
            funding,
            opened_at: now(),
            stop_reason: Mutex::new(Some(
                "the gate hasn't compared lnd with its journal yet".into(),
            )),
            busy_orders: Mutex::default(),
            scanned: AtomicU32::new(0),
        }))
    }

    /// Signs the event with this number. Returns `None` if it doesn't exist yet.
    pub fn event(&self, number: u64) -> Result<Option<SignedGateEvent>, GateError> {
        let Some(event) = self.journal.event(number)? else { return Ok(None) };
        let text = approval_message::gate_event(self.network, &self.wallet, &event);
        let signature = Bytes(self.signing_key.sign(text.as_bytes()).to_bytes().to_vec());
        let wallet = self.wallet.clone();
        Ok(Some(SignedGateEvent { network: self.network, wallet, event, signature }))
    }
}

const NODE: &str = "node";
const FUNDING: &str = "funding";
const GATE_KEY: &str = "gate_key";

/// The file in the data directory that holds the seed of the gate's Ed25519 key.
const KEY_FILE: &str = "gate.key";

/// Creates the data directory and the gate's key, unless they exist, and returns the key.
pub fn create_key(config: &Config) -> Result<SigningKey, Box<dyn Error>> {
    make_private_directory(&config.data)?;
    let file = config.data.join(KEY_FILE);
    if !file.exists() {
        let mut seed = Zeroizing::new([0; 32]);
        OsRng.fill_bytes(seed.as_mut_slice());
        write_durably(&file, seed.as_slice(), IfExists::Keep)?;
    }
    read_key(config)
}

/// Reads the key with which the gate signs its events and its TLS handshakes. Those never begin
/// alike, so a signature of one kind is never valid for the other.
///
/// The journal accepts only its first key. The log starts a new sequence for each key, so under
/// another one, the journal's old payments could be credited again.
pub fn read_key(config: &Config) -> Result<SigningKey, Box<dyn Error>> {
    let file = config.data.join(KEY_FILE);
    let unusable = || -> Box<dyn Error> {
        let advice = "restore it, or reinitialize the gate (docs/wallets/lightning.md)";
        format!("{} isn't the key of the gate's journal: {advice}", file.display()).into()
    };
    let secret = read_binary_secret(&file)?;
    let Ok(seed) = secret.expose().try_into() else { return Err(unusable()) };
    let key = SigningKey::from_bytes(seed);
    let public: Address = hex::encode(key.verifying_key().to_bytes()).parse()?;
    let journal = open_journal(config)?;
    match journal.setting(GATE_KEY)? {
        None => journal.set(GATE_KEY, &public)?,
        Some(pinned) if pinned == public => {}
        Some(_) => return Err(unusable()),
    }
    Ok(key)
}

fn open_journal(config: &Config) -> Result<Journal, Box<dyn Error>> {
    let path = config.data.join("journal.db");
    let opened = Journal::open(&path);
    opened.map_err(|error| format!("{}: {error}", path.display()).into())
}

/// Records the outcome of a payment whose result lnd has lost. `payment` is its hash, and `result`
/// is its preimage or `unpaid`.
pub fn settle(config: &Config, payment: &str, result: &str) -> Result<(), Box<dyn Error>> {
    let resolution = if result == "unpaid" {
        ManualResolution::NotPaid
    } else if orders::is_preimage(result, payment) {
        ManualResolution::Paid { preimage: result.to_owned() }
    } else {
        return Err(format!("{result} is neither `unpaid` nor the preimage of {payment}").into());
    };
    if !open_journal(config)?.settle(payment, &resolution)? {
        return Err(format!("payment {payment} isn't in progress").into());
    }
    Ok(())
}

/// Returns the node's public key and its refill address. The first call fetches them from lnd and
/// stores them; later calls fail if lnd is a different node.
pub async fn pin_lnd_node(config: &Config) -> Result<(Address, Address), Box<dyn Error>> {
    let journal = open_journal(config)?;
    let lnd = Lnd::new(&config.lnd)?;
    let node = lnd.info().await?.identity_pubkey;
    match journal.setting(NODE)? {
        None => journal.set(NODE, &node)?,
        Some(recorded) if recorded == node => {}
        Some(recorded) => {
            return Err(format!("this is the gate of node {recorded}, not {node}").into());
        }
    }
    let funding = if let Some(address) = journal.setting(FUNDING)? {
        address
    } else {
        // After a crash before this is stored, lnd generates another address. The first was never
        // handed out.
        let address = lnd.new_address().await?;
        journal.set(FUNDING, &address)?;
        address
    };
    Ok((node, funding))
}

/// Locks a mutex, ignoring poisoning. That is safe because each update of these values is a single
/// step.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the current time on the gate's own clock.
fn now() -> Timestamp {
    SystemTime::now().into()
}
