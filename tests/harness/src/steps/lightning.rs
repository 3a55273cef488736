//! Holds payments in flight on Lightning, closes channels, and rolls nodes back.

use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bitcoin::hashes::{Hash as _, sha256};
use reqwest::Method;
use serde_json::{Value, json};
use strongroom_sandbox::journey::text;
use strongroom_sandbox::regtest::{LightningNetwork, Lnd};
use strongroom_sandbox::timeouts::wait_until;
use uuid::Uuid;

/// Whether a network is running. Three nodes saturate two cores, so concurrent networks would
/// exceed the tests' timeouts.
static IS_RUNNING: AtomicBool = AtomicBool::new(false);

/// The exclusive right to run a network. Dropping it lets the next one start.
pub(super) struct Turn;

impl Turn {
    pub(super) fn take() -> Self {
        while IS_RUNNING.swap(true, Ordering::AcqRel) {
            thread::sleep(Duration::from_millis(100));
        }
        Self
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        IS_RUNNING.store(false, Ordering::Release);
    }
}

/// A hold invoice, whose payment stays in flight until the payee settles or cancels it.
pub struct HeldInvoice {
    /// The BOLT 11 payment request.
    pub invoice: String,
    preimage: [u8; 32],
}

/// Acts as the payee and the router.
pub trait LightningSteps {
    /// An amount that exceeds a node's channel reserve, in satoshis.
    const STAYS: u128 = LightningNetwork::CAPACITY / 20;

    /// Lets the next test's network start. Call it once this one will only be idle.
    fn end_turn(&mut self);

    /// Creates a hold invoice at the payee, whose payment stays in flight until [`Self::settle`] or
    /// [`Self::cancel`].
    fn hold_invoice(&self, satoshis: u128) -> HeldInvoice;

    /// Waits until the payment of a held invoice has arrived at the payee.
    fn await_payment(&self, held: &HeldInvoice);

    /// Accepts the payment of a hold invoice, as the payee.
    fn settle(&self, held: &HeldInvoice);

    /// Rejects the payment of a hold invoice, as the payee.
    fn cancel(&self, held: &HeldInvoice);

    /// Makes the router force-close its channel to our node.
    fn force_close(&self);

    /// Returns the preimage of one of the payee's invoices, in hex. It is the proof of payment.
    fn preimage(&self, invoice: &str) -> String;
}

impl LightningSteps for LightningNetwork {
    fn end_turn(&mut self) {
        self.guard = None;
    }

    fn hold_invoice(&self, satoshis: u128) -> HeldInvoice {
        let preimage = sha256::Hash::hash(Uuid::new_v4().as_bytes()).to_byte_array();
        let hash = payment_hash(&preimage);
        let value = satoshis.to_string();
        let request = json!({ "hash": hash, "value": value, "expiry": "3600" });
        let made = self.payee.must("/v2/invoices/hodl", Some(&request));
        HeldInvoice { invoice: text(&made, "payment_request"), preimage }
    }

    fn await_payment(&self, held: &HeldInvoice) {
        wait_until("a payment", || self.payee.invoiced(&held.invoice)["state"] == "ACCEPTED");
    }

    fn settle(&self, held: &HeldInvoice) {
        let request = json!({ "preimage": STANDARD.encode(held.preimage) });
        self.payee.must("/v2/invoices/settle", Some(&request));
    }

    fn cancel(&self, held: &HeldInvoice) {
        let request = json!({ "payment_hash": payment_hash(&held.preimage) });
        self.payee.must("/v2/invoices/cancel", Some(&request));
    }

    fn force_close(&self) {
        let outpoint = text(&self.ours.channels()[0], "channel_point");
        let path = format!("/v1/channels/{}?force=true", outpoint.replace(':', "/"));
        let request = self.router.request(Method::DELETE, &path).expect("a macaroon");
        // The response is a stream that ends only once the close is confirmed.
        let begins = self.router.runtime.block_on(async { request.send().await?.chunk().await });
        let begins = begins.expect("a response").unwrap_or_default();
        let begins = String::from_utf8_lossy(&begins);
        assert!(begins.contains("close_pending"), "{begins}");
    }

    fn preimage(&self, invoice: &str) -> String {
        let preimage = text(&self.payee.invoiced(invoice), "r_preimage");
        hex::encode(STANDARD.decode(preimage).expect("a preimage"))
    }
}

/// Returns the payment hash in base64, as lnd's REST API takes it.
fn payment_hash(preimage: &[u8]) -> String {
    STANDARD.encode(sha256::Hash::hash(preimage).to_byte_array())
}

/// Operates and inspects one Lightning node.
pub trait LndSteps {
    /// Stops the node gracefully.
    fn stop(&mut self);

    /// Backs up the node's data for [`Self::restore_copy`]. The node must be stopped.
    fn copy_data(&self);

    /// Rolls the node's data back to the backup, which an operator must never do. The node must be
    /// stopped.
    fn restore_copy(&self);

    /// Returns the node's local channel balance, in satoshis.
    fn balance(&self) -> u128;

    /// Returns all payments that the node has started, including incomplete ones.
    fn payments(&self) -> Vec<Value>;

    /// Returns the node's open channels.
    fn channels(&self) -> Vec<Value>;
}

impl LndSteps for Lnd {
    fn stop(&mut self) {
        self.process.take().expect("a running node").stop("TERM");
    }

    fn copy_data(&self) {
        let mut command = Command::new("cp");
        let copied = command.arg("-a").arg(self.data()).arg(backup(self)).status();
        assert!(copied.is_ok_and(|status| status.success()), "no copy of lnd's data");
    }

    fn restore_copy(&self) {
        std::fs::remove_dir_all(self.data()).expect("its data can be removed");
        std::fs::rename(backup(self), self.data()).expect("a copy");
    }

    fn balance(&self) -> u128 {
        let balance = self.must("/v1/balance/channels", None);
        text(&balance["local_balance"], "sat").parse().expect("satoshis")
    }

    fn payments(&self) -> Vec<Value> {
        let mut response = self.must("/v1/payments?include_incomplete=true", None);
        serde_json::from_value(response["payments"].take()).expect("a list")
    }

    fn channels(&self) -> Vec<Value> {
        let mut response = self.must("/v1/channels", None);
        serde_json::from_value(response["channels"].take()).expect("a list")
    }
}

/// Returns the directory of [`LndSteps::copy_data`].
fn backup(node: &Lnd) -> PathBuf {
    node.data().with_file_name("copy")
}
