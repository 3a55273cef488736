//! Lightning invoices, the instructions that pay them, and proofs of payment.
//!
//! Instead of transactions, signers sign *instructions* (also called *orders*) for the *gate*, the
//! service that fronts the institution's node. Checks common to all networks are in
//! `check/tests.rs`, as is the fixture [`ApprovedWithdrawal`], which runs a signer's checks on an
//! instruction.

use super::{
    GateAction, GateInstruction, Lightning, LightningTxParams, SignedGateInstruction,
    instruction::{id, message},
    invoice, plan,
};
use crate::{
    AddressError, ChainFamily, PlanError, Planner as _, StuckTransfer, WalletContext,
    check::tests::{ApprovedWithdrawal, NOW, refused},
};
use bitcoin::{
    hashes::{Hash as _, sha256},
    secp256k1::{Secp256k1, SecretKey},
};
use ed25519_dalek::{Signer as _, SigningKey};
use lightning_invoice::{Currency, InvoiceBuilder, PaymentSecret};
use std::time::Duration;
use strongroom_domain::{
    Address, Amount, Bytes, ErrorCode, Intent, Network, deposit::BlockRef, transfer::ReturnPurpose,
};

const NETWORK: Network = Network::LIGHTNING_REGTEST;
const PREIMAGE: [u8; 32] = [5; 32];
/// The lifetime of the test invoices, in seconds.
const VALID_S: u64 = 3_600;

/// The gate must start an instruction within 300 s. For a safety margin of another 600 s, it is
/// assumed that the instruction can still take effect.
const ORDER_ENDS_AFTER_S: u64 = 300 + 600;

/// An instruction that pays `pays` on chain from the node's funds. Used by the tests common to all
/// networks.
pub(crate) fn unsigned(context: &WalletContext<'_>, pays: &Intent) -> Bytes {
    // Half the approved max fee, so that a test can record a higher fee in the log.
    let to = pays.destination.clone();
    let max_fee = Amount::new(pays.max_fee.units() / 2);
    let amount = pays.amount_after_fee(max_fee).unwrap();
    order(context, GateAction::Return { to, amount, max_fee }, 300)
}

/// Encodes an instruction that the gate must start within `within_s` seconds of [`NOW`].
fn order(context: &WalletContext<'_>, act: GateAction, within_s: u64) -> Bytes {
    let transfer = context.transfer.unwrap();
    let start_before = NOW.plus_seconds(within_s);
    GateInstruction { transfer, start_before, act }.encode().unwrap().into()
}

/// An invoice issued at [`NOW`] by the node whose private key is the scalar `node`.
fn new_invoice(currency: Currency, millisatoshis: Option<u64>, node: u8) -> String {
    let mut key = [0; 32];
    key[31] = node;
    let secp = Secp256k1::new();
    let key = SecretKey::from_slice(&key).unwrap();
    let invoice = InvoiceBuilder::new(currency)
        .description("coffee".to_owned())
        .payment_hash(sha256::Hash::hash(&PREIMAGE))
        .payment_secret(PaymentSecret([6; 32]))
        .duration_since_epoch(Duration::from_micros(NOW.micros()))
        .expiry_time(Duration::from_secs(VALID_S))
        .min_final_cltv_expiry_delta(80);
    let invoice = match millisatoshis {
        Some(amount) => invoice.amount_milli_satoshis(amount),
        None => invoice,
    };
    let signed = invoice.build_signed(|hash| secp.sign_ecdsa_recoverable(hash, &key));
    signed.unwrap().to_string()
}

/// A withdrawal that has been approved to pay the invoice `text`.
fn approved(text: &str) -> ApprovedWithdrawal {
    let mut withdrawal = ApprovedWithdrawal::on(NETWORK);
    let invoice = invoice::parse(NETWORK, text.to_owned()).unwrap();
    withdrawal.intent.destination = invoice.payee;
    withdrawal.intent.amount = invoice.amount;
    withdrawal.intent.request = Some(invoice.request);
    withdrawal
}

#[test]
fn an_invoice_names_payee_amount_and_expiry() {
    let text = new_invoice(Currency::Regtest, Some(1_500_001), 1);
    for shown in [text.clone(), format!("lightning:{text}"), text.to_uppercase()] {
        let payable = Lightning.payable(NETWORK, &shown).unwrap();
        let (request, amount) = payable.requested_payment.unwrap();
        // Private key 1 yields the generator of secp256k1 (SEC 2, 2.4.1).
        let node = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
        assert_eq!((payable.to.as_str(), amount), (node, Amount::new(1_501)), "rounded up");
        assert_eq!((request.text.as_str(), request.id.len()), (text.as_str(), 64));
        assert_eq!(request.expires_at, NOW.plus_seconds(VALID_S));
    }
}

#[test]
fn a_deposits_invoice_must_name_our_node_the_address_and_the_amount() {
    let invoice = |node| {
        invoice::parse(NETWORK, new_invoice(Currency::Regtest, Some(1_500_000), node)).unwrap()
    };
    let ours = invoice(1).payee;
    // The invoices' description stands for the client's address.
    let [client, another]: [Address; 2] = ["coffee", "tea"].map(|to| to.parse().unwrap());
    assert!(invoice(1).pays(&ours, &client, Amount::new(1_500)));
    assert!(!invoice(2).pays(&ours, &client, Amount::new(1_500)));
    assert!(!invoice(1).pays(&ours, &another, Amount::new(1_500)));
    assert!(!invoice(1).pays(&ours, &client, Amount::new(1_501)));
}

#[test]
fn errors_for_invalid_invoices_explain_what_is_expected() {
    let right = new_invoice(Currency::Regtest, Some(60_000_000), 1);
    let changed = if right.ends_with('q') { "p" } else { "q" };
    let changed = format!("{}{changed}", &right[..right.len() - 1]);
    for (text, expected) in [
        (changed, "the checksum is wrong"),
        (new_invoice(Currency::Regtest, None, 1), "names no amount"),
        (new_invoice(Currency::Bitcoin, Some(60_000_000), 1), "look like lnbcrt"),
        (
            "02".to_owned() + "79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798",
            "ask the payee",
        ),
        ("hello".to_owned(), "not an address"),
    ] {
        let error = Lightning.payable(NETWORK, &text).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
    let other = Lightning.payable(Network::LIGHTNING, &right).unwrap_err();
    assert!(matches!(other, AddressError::WrongNetwork { .. }), "{other}");
}

#[test]
fn an_order_pays_the_approved_invoice_and_no_other() {
    let text = new_invoice(Currency::Regtest, Some(60_000_000), 1);
    let mut withdrawal = approved(&text);
    let max_fee = withdrawal.intent.max_fee;
    let pay = |withdrawal: &ApprovedWithdrawal, invoice: &str, within_s| {
        order(
            &withdrawal.wallet_context(),
            GateAction::Pay { invoice: invoice.to_owned(), max_fee },
            within_s,
        )
    };
    let honest = pay(&withdrawal, &text, 300);
    assert_eq!(withdrawal.verify_attempt(honest).unwrap().sign.len(), 1);
    let late = pay(&withdrawal, &text, VALID_S + 1);
    refused(withdrawal.verify_attempt(late), ErrorCode::SignerIntentMismatch);
    // The same payment hash, but a different payee, amount or network.
    for other in [
        new_invoice(Currency::Regtest, Some(60_000_000), 2),
        new_invoice(Currency::Regtest, Some(61_000_000), 1),
        new_invoice(Currency::Bitcoin, Some(60_000_000), 1),
    ] {
        let order = pay(&withdrawal, &other, 300);
        refused(withdrawal.verify_attempt(order), ErrorCode::SignerIntentMismatch);
    }
    // An approval to pay an invoice doesn't authorize opening a channel to its payee.
    let peer = withdrawal.intent.destination.clone();
    let amount = withdrawal.intent.amount;
    let opens =
        order(&withdrawal.wallet_context(), GateAction::Open { peer, amount, max_fee }, 300);
    refused(withdrawal.verify_attempt(opens), ErrorCode::SignerIntentMismatch);
    let mut without_invoice = ApprovedWithdrawal::on(NETWORK);
    let order = pay(&without_invoice, &text, 300);
    refused(without_invoice.verify_attempt(order), ErrorCode::SignerIntentMismatch);
}

#[test]
fn only_the_preimage_proves_a_payment() {
    let invoice = new_invoice(Currency::Regtest, Some(60_000_000), 1);
    let withdrawal = approved(&invoice);
    let paid = order(
        &withdrawal.wallet_context(),
        GateAction::Pay { invoice, max_fee: Amount::new(9) },
        300,
    );
    // Each payment is modeled as a block whose hash is the preimage.
    let proven =
        |hash: String| Lightning.check_proof(&paid, &BlockRef { height: 7, hash: hash.into() });
    assert_eq!(proven(hex::encode(PREIMAGE)), Ok(()));
    for wrong in [hex::encode([7; 32]), String::new(), "x".repeat(64)] {
        assert!(proven(wrong).is_err());
    }
}

#[test]
fn the_gate_reads_only_orders_that_the_wallet_signed() {
    let key = SigningKey::from_bytes(&[3; 32]);
    let withdrawal = ApprovedWithdrawal::on(NETWORK);
    let order = unsigned(&withdrawal.wallet_context(), &withdrawal.intent);
    let signature = key.sign(&message(order.as_slice())).to_bytes();
    let raw = [signature.as_slice(), order.as_slice()].concat();
    let read = |raw: &[u8]| SignedGateInstruction::read(&key.verifying_key().to_bytes(), raw);
    assert_eq!(read(&raw).unwrap().id, id(order.as_slice()));
    for at in 0..raw.len() {
        let mut changed = raw.clone();
        changed[at] ^= 1;
        assert!(read(&changed).is_err(), "byte {at}");
    }
    let other = SigningKey::from_bytes(&[4; 32]).verifying_key();
    assert!(SignedGateInstruction::read(&other.to_bytes(), &raw).is_err());
    assert!(read(&[]).is_err());
}

/// Once the invoice has expired, the planner reports the transfer as expired instead of retrying.
#[test]
fn another_order_follows_only_while_the_invoice_is_valid() {
    let mut withdrawal = approved(&new_invoice(Currency::Regtest, Some(60_000_000), 1));
    let at = |seconds| LightningTxParams { now: NOW.plus_seconds(seconds) };
    let first = plan::order(&withdrawal.intent, withdrawal.intent.max_fee, &at(0)).unwrap();
    withdrawal.verify_attempt(first.unsigned.clone()).unwrap();
    let next = |returns, seconds| {
        let stuck = StuckTransfer {
            attempts: withdrawal.attempts(),
            returns,
            max_fee: withdrawal.intent.max_fee,
        };
        Lightning.replace(&withdrawal.wallet_context(), &stuck, &crate::TxParams::new(&at(seconds)))
    };
    let second = next(None, 301).unwrap();
    assert_ne!(second.unsigned, first.unsigned);
    let last =
        GateInstruction::parse(next(None, VALID_S - 1).unwrap().unsigned.as_slice()).unwrap();
    assert_eq!(last.start_before, NOW.plus_seconds(VALID_S), "it doesn't outlive its invoice");
    assert_eq!(next(None, VALID_S), Err(PlanError::Expired));
    let canceled = |seconds| next(Some(ReturnPurpose::Cancellation), seconds);
    assert!(
        matches!(canceled(ORDER_ENDS_AFTER_S - 1), Err(PlanError::NotYet(_))),
        "the node may have begun it"
    );
    assert_eq!(canceled(ORDER_ENDS_AFTER_S), Err(PlanError::Expired));
}

#[test]
fn channels_are_opened_with_nodes_and_closed_by_their_outputs() {
    let mut withdrawal = ApprovedWithdrawal::on(NETWORK);
    let node: Address =
        "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798".parse().unwrap();
    let channel = format!("{}:1", "ab".repeat(32));
    for (to, amount) in [(node, 60_000), (channel.parse().unwrap(), 0)] {
        (withdrawal.intent.destination, withdrawal.intent.amount) =
            (to.clone(), Amount::new(amount));
        let planned = plan::order(
            &withdrawal.intent,
            withdrawal.intent.max_fee,
            &LightningTxParams { now: NOW },
        );
        let unsigned = planned.unwrap().unsigned;
        let decoded = Lightning.decode(&withdrawal.wallet_context(), &unsigned).unwrap();
        assert_eq!(
            (&decoded.payments[0].to, decoded.payments[0].amount),
            (&to, Amount::new(amount))
        );
        withdrawal.verify_attempt(unsigned).unwrap();
    }
}
