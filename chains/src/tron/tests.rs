//! Tron transactions: compatibility with TronWeb, expiry, and Tron-specific attacks such as a
//! permission update.
//!
//! Checks common to all networks are in `check/tests.rs`, as is the fixture [`ApprovedWithdrawal`],
//! which runs a signer's checks on a transaction. The sources of the vectors are listed in
//! `tests/vectors/SOURCES.md`.

use super::{
    Tron, TronTxParams, address, expires_ms, token,
    transaction::{self, Call, Transaction, transfer_tag},
};
use crate::{
    ChainFamily, PlanError, Planner as _, Sender, WalletContext,
    check::tests::{ApprovedWithdrawal, NOW, refused, sign},
    proof_of_possession,
};
use proptest::{collection::vec, prelude::*, sample::Index};
use serde::Deserialize;
use strongroom_domain::{
    AddressPath, Amount, Bytes, ErrorCode, Intent, Network, Position, Timestamp,
};

/// A client's deposit address.
const CLIENT: AddressPath = AddressPath::deposit(1);
/// The fee limit of token payments, in sun.
const FEE_LIMIT: u64 = 1_000_000;

/// Encodes a payment that expires an hour after [`NOW`].
pub(crate) fn unsigned(context: &WalletContext<'_>, pays: &Intent) -> Bytes {
    until(context, pays, NOW.plus_seconds(3_600))
}

/// Encodes a payment that expires at `expires`.
pub(crate) fn until(context: &WalletContext<'_>, pays: &Intent, expires: Timestamp) -> Bytes {
    let network = context.active_wallet.network;
    let token = context.tokens.get(pays.asset);
    let contract = token.map(|token| token::contract(network, token).unwrap());
    let transaction = Transaction {
        block: ([0xb4, 0], [7; 8]),
        expires_ms: expires.micros() / 1_000,
        transfer_tag: transfer_tag(context.position.unwrap()),
        from: super::account(context.sender()).unwrap(),
        to: address::parse(network, pays.destination.as_str()).unwrap(),
        amount: Amount::ZERO,
        token: contract.map(|contract| Call { contract, fee_limit: FEE_LIMIT }),
    };
    let amount = pays.amount_after_fee(transaction.cost()).unwrap();
    Transaction { amount, ..transaction }.encode().unwrap().into()
}

/// The contents of `tron.json`.
#[derive(Deserialize)]
struct Vectors {
    position: Position,
    block: String,
    expires_ms: u64,
    own: String,
    payee: String,
    usdt: String,
    /// Two valid payments, of TRX and of USDT.
    ours: Vec<Vector>,
    /// Transactions that signers must refuse.
    others: Vec<Vector>,
}

#[derive(Deserialize)]
struct Vector {
    name: String,
    unsigned: Bytes,
    id: String,
    signature: String,
}

fn vectors() -> Vectors {
    serde_json::from_str(include_str!("../../tests/vectors/tron.json")).unwrap()
}

#[test]
fn transactions_match_those_of_tronweb() {
    let Vectors { position, block, expires_ms: expires, own, payee, usdt, ours, .. } = vectors();
    let [own, payee, usdt] =
        [own, payee, usdt].map(|text| address::parse(Network::TRON, &text).unwrap());
    let bytes: [u8; 32] = hex::decode(block).unwrap().try_into().unwrap();
    let native = Transaction {
        // The reference block (TAPOS): bytes 6 and 7 of the block ID, and the 8 bytes after them.
        block: ([bytes[6], bytes[7]], bytes[8..16].try_into().unwrap()),
        expires_ms: expires,
        transfer_tag: transfer_tag(position),
        from: own,
        to: payee,
        amount: Amount::new(60_000),
        token: None,
    };
    let call = Call { contract: usdt, fee_limit: 30_000_000 };
    let token =
        Transaction { amount: Amount::new(250_000_000), token: Some(call), ..native.clone() };
    let withdrawal = ApprovedWithdrawal::on(Network::TRON);
    let sender =
        Sender { network: Network::TRON, key: &withdrawal.key, from: AddressPath::OMNIBUS };
    assert_eq!(super::account(sender), Ok(own));
    for (vector, transaction) in ours.iter().zip([native, token]) {
        let Vector { name, unsigned, id, signature } = vector;
        assert_eq!(transaction.encode().unwrap(), unsigned.0, "{name}");
        assert_eq!(Transaction::parse(unsigned.as_slice()), Ok(transaction), "{name}");
        let signed = sign(hex::decode(id).unwrap().try_into().unwrap());
        let assembled = Tron.assemble(sender, unsigned, &[signed]).unwrap();
        assert_eq!(assembled.id.as_str(), *id, "{name}");
        assert!(hex::encode(assembled.raw.as_slice()).ends_with(signature), "{name}");
        assert_eq!(Tron.check_signed(sender, unsigned, &assembled.raw), Ok(assembled.clone()));
        assert_eq!(Tron.signatures(&assembled.raw), Some(vec![signed]));
        assert_eq!(expires_ms(assembled.raw.as_slice()), Some(expires));
        for wrong in [&[[7; 64]][..], &[]] {
            assert!(Tron.assemble(sender, unsigned, wrong).is_err());
        }
    }
}

/// The rejected vectors include a permission update.
#[test]
fn only_plain_payments_are_accepted() {
    let Vectors { others, usdt, .. } = vectors();
    assert_eq!(others.len(), 7);
    let mut withdrawal = ApprovedWithdrawal::on(Network::TRON);
    withdrawal.admit("usdt", &format!("trc20:{usdt}"));
    for Vector { name, unsigned, .. } in others {
        let refusal = withdrawal.verify_attempt(unsigned).unwrap_err();
        assert!(
            refusal.reason.diagnostic().unwrap().contains("expected a payment"),
            "{name}: {refusal}"
        );
    }
}

#[test]
fn a_token_is_paid_by_its_contract_in_the_policy() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::TRON);
    let Vectors { usdt, payee, .. } = vectors();
    let asset = withdrawal.admit("usdt", &format!("trc20:{usdt}"));
    let other = withdrawal.admit("usdd", &format!("trc20:{payee}"));
    withdrawal.intent.asset = asset;
    let honest = unsigned(&withdrawal.wallet_context(), &withdrawal.intent);
    assert_eq!(withdrawal.verify_attempt(honest.clone()).unwrap().sign.len(), 1);
    let wrong = unsigned(
        &withdrawal.wallet_context(),
        &Intent { asset: other, ..withdrawal.intent.clone() },
    );
    refused(withdrawal.verify_attempt(wrong), ErrorCode::SignerIntentMismatch);
    // A sweep must be sent by the deposit address, and a withdrawal by the omnibus address.
    let sweep = unsigned(
        &WalletContext { from: CLIENT, ..withdrawal.wallet_context() },
        &withdrawal.intent,
    );
    let checked = withdrawal.verify_internal_transfer(CLIENT, sweep.clone()).unwrap();
    assert_eq!(checked.sign[0].path, Some(CLIENT.into()));
    refused(withdrawal.verify_internal_transfer(CLIENT, honest), ErrorCode::SignerIntentMismatch);
    refused(withdrawal.verify_attempt(sweep), ErrorCode::SignerIntentMismatch);
}

/// Tron has no nonces, and two clients may withdraw the same amount to the same address in the same
/// second. Each transaction therefore carries a tag of its transfer.
#[test]
fn no_two_transfers_have_the_same_transaction() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::TRON);
    let other_transaction = unsigned(
        &WalletContext { position: Position::new(8), ..withdrawal.wallet_context() },
        &withdrawal.intent,
    );
    assert_ne!(other_transaction, unsigned(&withdrawal.wallet_context(), &withdrawal.intent));
    refused(withdrawal.verify_attempt(other_transaction), ErrorCode::SignerIntentMismatch);
}

/// Without nonces, two attempts could both confirm unless the first has provably expired.
#[test]
fn a_retry_requires_a_finalized_block_after_the_last_expiry() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::TRON);
    let first = unsigned(&withdrawal.wallet_context(), &withdrawal.intent);
    withdrawal.verify_attempt(first).unwrap();
    let expiry_ms = NOW.plus_seconds(3_600).micros() / 1_000;
    let next = |time_ms, returns| {
        let tx_params = TronTxParams { block: "07".repeat(32).into(), time_ms, energy_price: 100 };
        let attempts = withdrawal.attempts();
        let stuck = crate::StuckTransfer { attempts, returns, max_fee: withdrawal.intent.max_fee };
        Tron.replace(&withdrawal.wallet_context(), &stuck, &crate::TxParams::new(&tx_params))
    };
    let cancels = Some(strongroom_domain::transfer::ReturnPurpose::Cancellation);
    for returns in [None, cancels] {
        assert!(matches!(next(expiry_ms, returns), Err(PlanError::NotYet(_))));
    }
    assert_eq!(next(expiry_ms + 1, cancels), Err(PlanError::Expired));
    let planned = next(expiry_ms + 1, None).unwrap();
    let decoded = Tron.decode(&withdrawal.wallet_context(), &planned.unsigned).unwrap();
    assert_eq!((decoded.cost, decoded.payments[0].amount), (planned.fee, withdrawal.intent.amount));
}

/// Tron transactions and proofs of possession are both signed as a SHA-256 hash, so a proof's
/// preimage must never parse as a transaction.
#[test]
fn a_proof_of_possession_does_not_parse_as_a_transaction() {
    let proof = [proof_of_possession::DOMAIN, b"a statement"].concat();
    assert!(Transaction::parse(&proof).is_err());
    assert_eq!(super::transaction::id(&proof), proof_of_possession::digest("a statement"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn decoders_refuse_invalid_bytes_without_a_panic(
        noise in vec(any::<u8>(), 0..300),
        changes in vec((any::<Index>(), any::<u8>()), 0..6),
        text in ".{0,60}",
    ) {
        let withdrawal = ApprovedWithdrawal::on(Network::TRON);
        let mut honest = unsigned(&withdrawal.wallet_context(), &withdrawal.intent).0;
        for (at, byte) in changes {
            let at = at.index(honest.len());
            honest[at] = byte;
        }
        for bytes in [noise, honest] {
            let _ = (transaction::split(&bytes), expires_ms(&bytes));
            let _ = Tron.decode(&withdrawal.wallet_context(), &Bytes(bytes));
        }
        let _ = Tron.parse_address(Network::TRON, &text);
    }
}
