//! Tests orders: withdrawals that the institution's accounting system requests with an external ID
//! (`external_id`).
//!
//! The transfer ID is derived from the account, the external ID and the order date, so each order
//! takes effect at most once. With a wildcard allowlist entry, orders can pay any address, within a
//! velocity limit. `stuck.rs` tests that an expired withdrawal can't be used to reuse such a limit.

use crate::{
    commands::*,
    genesis::*,
    ledger::*,
    names::*,
    policy,
    pruning::{pay, wait_until_pruned},
};
use strongroom_domain::{
    Address, AddressPath, Amount, Asset, Command, Date, ErrorCode, Event, Intent, ProposalId,
    TransferId, UserId,
    approval_message::Vote,
    policy::{Destination, LimitPer, Policy, Velocity, VelocityLimit},
    transfer::{InternalRequested, InternalTransfer},
};
use uuid::Uuid;

const DAY_S: u64 = 86_400;
const POLICY_PROPOSAL: ProposalId = ProposalId(Uuid::from_u128(0x9b));

/// Returns `intent` with the external ID `text`, and the transfer ID derived from it for `day`.
fn with_external_id(intent: Intent, text: &str, day: Date) -> Intent {
    let external_id = label(text);
    let transfer = TransferId::for_order(intent.account.unwrap(), &external_id, day);
    Intent { transfer, external_id: Some(external_id), ..intent }
}

/// Builds today's order `withdrawal-1`, in LTC.
fn order(ledger: &TestLedger) -> Intent {
    with_external_id(intent(1, LTC_WALLET, 1_000), "withdrawal-1", Date::from_timestamp(ledger.now))
}

/// Builds today's order `n`, for 1 000 of the client's ether, to an address unique to `n`.
pub(crate) fn to_new_address(ledger: &TestLedger, n: u32) -> Intent {
    let destination = address(&format!("0x{n:040x}"));
    let withdrawal = Intent { destination, ..intent(1, ETH_WALLET, 1_000) };
    with_external_id(withdrawal, &format!("withdrawal-{n}"), Date::from_timestamp(ledger.now))
}

/// Builds the request for `intent`, with [`transfer_proposal`] `n` as its proposal.
fn request(ledger: &TestLedger, n: u8, intent: Intent) -> Command {
    let proposal = transfer_proposal(n);
    Command::RequestTransfer {
        intent,
        proposal,
        initiator: INITIATOR,
        expires_at: ledger.in_an_hour(),
    }
}

/// Requests a transfer, and returns the name of its resulting state.
fn outcome(ledger: &mut TestLedger, n: u8, intent: Intent) -> &'static str {
    let id = intent.transfer;
    ledger.execute(request(ledger, n, intent)).unwrap();
    ledger.state.transfers[&id].name()
}

/// Requests a transfer, and returns its approval message.
fn message_about(ledger: &mut TestLedger, n: u8, intent: Intent) -> String {
    ledger.execute(request(ledger, n, intent)).unwrap();
    ledger.approval_message(transfer_proposal(n), BEN, Vote::Approve)
}

/// Adds a wildcard allowlist entry, labeled `clients`, for the asset's network.
fn allowlist_any_address(policy: &mut Policy, asset: Asset) {
    let network = asset.network();
    let address = address(Address::ANY);
    policy.destinations.push(Destination {
        network,
        address,
        label: label("clients"),
        calls: Vec::new(),
    });
}

/// Adds a velocity limit of 50 000 a day.
fn limit(policy: &mut Policy, id: &str, asset: Asset, per: LimitPer) {
    let max = VelocityLimit::Amount { asset, units: Amount::new(50_000) };
    policy.rules.push(rule(id, Velocity { window_s: DAY_S, per, max }));
}

/// Builds a ledger in which each wallet may pay 50 000 a day to any address, under a policy enacted
/// a day ago.
pub(crate) fn with_wildcard_allowlist() -> TestLedger {
    let mut ledger = TestLedger::funded();
    policy::enact(&mut ledger, POLICY_PROPOSAL, |policy| {
        for (id, asset) in [("a-day-ltc", LTC), ("a-day-eth", ETH)] {
            allowlist_any_address(policy, asset);
            limit(policy, id, asset, LimitPer::Wallet);
        }
    });
    ledger.wait(DAY_S);
    ledger
}

/// Extends [`with_wildcard_allowlist`] by paying order 1.
pub(crate) fn paid_to_new_address() -> TestLedger {
    let mut ledger = with_wildcard_allowlist();
    let withdrawal = to_new_address(&ledger, 1);
    pay(&mut ledger, withdrawal);
    ledger
}

/// The expected transfer ID was computed independently of this code. The derivation must never
/// change, or an order could be paid twice.
#[test]
fn the_approval_message_shows_the_external_id_and_the_derived_id() {
    let mut ledger = TestLedger::funded();
    let withdrawal = order(&ledger);
    let text = message_about(&mut ledger, 1, withdrawal);
    assert!(text.contains("\nExternal ID:  \"withdrawal-1\"\n"), "{text}");
    let lines = "\nOrder date:   2026-11-22\nTransfer:     01a2008d-7400-8a1e-902b-70dd02a5eab2\n";
    assert!(text.contains(lines), "{text}");
}

#[test]
fn an_external_id_is_used_once() {
    let mut ledger = TestLedger::funded();
    let withdrawal = order(&ledger);
    assert_eq!(outcome(&mut ledger, 1, withdrawal.clone()), "awaiting_approval");
    let other_amount = Intent { amount: Amount::new(2_000), ..withdrawal.clone() };
    ledger.refused(request(&ledger, 2, other_amount), ErrorCode::ExternalIdConflict);
    ledger
        .execute(Command::CancelProposal { proposal: transfer_proposal(1), user: INITIATOR })
        .unwrap();
    ledger.refused(request(&ledger, 2, withdrawal), ErrorCode::ExternalIdConflict);
}

/// A policy refusal is recorded as a transfer, which takes the ID.
#[test]
fn a_request_that_the_policy_refuses_uses_up_its_external_id() {
    let mut ledger = TestLedger::funded();
    let withdrawal = order(&ledger);
    let not_allowlisted = Intent { destination: address("rltc1qstranger"), ..withdrawal.clone() };
    assert_eq!(outcome(&mut ledger, 1, not_allowlisted), "refused");
    ledger.refused(request(&ledger, 2, withdrawal), ErrorCode::ExternalIdConflict);
}

/// A refused command writes no entry. Only blocking the order uses up its external ID.
#[test]
fn a_request_that_is_not_recorded_keeps_its_external_id() {
    let mut ledger = TestLedger::funded();
    let withdrawal = order(&ledger);
    let uncovered = Intent { amount: Amount::new(1_800_000), ..withdrawal.clone() };
    ledger.refused(request(&ledger, 1, uncovered), ErrorCode::AccountOverdraw);
    assert_eq!(outcome(&mut ledger, 1, withdrawal), "awaiting_approval");
}

#[test]
fn a_pruned_order_cannot_be_requested_again() {
    let mut ledger = TestLedger::funded();
    let withdrawal = order(&ledger);
    ledger.execute(request(&ledger, 1, withdrawal.clone())).unwrap();
    ledger
        .execute(Command::CancelProposal { proposal: transfer_proposal(1), user: INITIATOR })
        .unwrap();
    wait_until_pruned(&mut ledger);
    assert!(ledger.state.transfers.is_empty());
    ledger.refused(request(&ledger, 2, withdrawal), ErrorCode::IdDate);
    let of_today = order(&ledger);
    assert_eq!(outcome(&mut ledger, 2, of_today), "awaiting_approval");
}

#[test]
fn an_order_cannot_have_another_id() {
    let mut ledger = TestLedger::funded();
    let withdrawal = order(&ledger);
    let a_millisecond_later =
        TransferId(Uuid::from_u128(withdrawal.transfer.0.as_u128() + (1 << 80)));
    for transfer in [transfer(1), a_millisecond_later] {
        ledger.refused(
            request(&ledger, 1, Intent { transfer, ..withdrawal.clone() }),
            ErrorCode::ExternalIdInvalid,
        );
    }
}

#[test]
fn no_other_withdrawal_can_have_the_id_of_an_order() {
    let mut ledger = TestLedger::funded();
    let withdrawal = order(&ledger);
    let other_account = intent(1, ETH_WALLET, 1_000);
    for other in [
        Intent { external_id: None, ..withdrawal.clone() },
        Intent { external_id: Some(label("withdrawal-2")), ..withdrawal.clone() },
        Intent {
            transfer: withdrawal.transfer,
            external_id: withdrawal.external_id.clone(),
            ..other_account
        },
    ] {
        ledger.refused(request(&ledger, 1, other), ErrorCode::ExternalIdInvalid);
    }
}

#[test]
fn another_day_or_account_of_the_client_cannot_have_the_same_external_id() {
    let mut ledger = TestLedger::funded();
    let now = ledger.now;
    let ordered_in = |days: u64, wallet| {
        let day = Date::from_timestamp(now.plus_seconds(days * DAY_S));
        with_external_id(intent(1, wallet, 1_000), "withdrawal-1", day)
    };
    // The order date may be at most one day ahead.
    ledger.refused(request(&ledger, 1, ordered_in(2, LTC_WALLET)), ErrorCode::IdDate);
    assert_eq!(outcome(&mut ledger, 1, ordered_in(0, LTC_WALLET)), "awaiting_approval");
    for (days, wallet) in [(0, ETH_WALLET), (1, LTC_WALLET)] {
        let repeated = request(&ledger, 2, ordered_in(days, wallet));
        ledger.refused(repeated, ErrorCode::ExternalIdConflict);
    }
}

#[test]
fn an_internal_transfer_cannot_have_an_external_id() {
    let mut ledger = TestLedger::funded();
    let intent = order(&ledger);
    let to = LTC_WALLET;
    let internal = InternalTransfer {
        from: AddressPath::OMNIBUS,
        to,
        rotation: None,
        utxos: Vec::new(),
        allows: None,
        submits: None,
    };
    let requested = InternalRequested { intent: intent.clone(), internal };
    let mut with_id = requested.clone();
    with_id.intent.external_id = None;
    for requested in [requested, with_id] {
        ledger.refused(Command::RequestInternalTransfer(requested), ErrorCode::ExternalIdInvalid);
    }
    let proposal = transfer_proposal(1);
    let expires_at = ledger.in_an_hour();
    ledger.refused(
        Command::RequestRefill { intent, to, proposal, expires_at, initiator: UserId::SERVER },
        ErrorCode::ExternalIdInvalid,
    );
}

#[test]
fn any_address_can_be_paid_up_to_the_wallets_limit() {
    for (wallet, prefix) in [(LTC_WALLET, "rltc1qnew"), (ETH_WALLET, "0xNew")] {
        let mut ledger = with_wildcard_allowlist();
        let withdrawal = |n: u8, amount| {
            let destination = address(&format!("{prefix}{n}"));
            Intent { destination, ..intent(n, wallet, amount) }
        };
        ledger.execute(request(&ledger, 1, withdrawal(1, 30_000))).unwrap();
        ledger.approve(transfer_proposal(1), &[ANN, BEN]);
        ledger.execute(ledger.attempt(1, 1)).unwrap();
        assert_eq!(ledger.authorized(1, 1), Ok(()));
        assert_eq!(outcome(&mut ledger, 2, withdrawal(2, 20_001)), "refused");
        assert_eq!(outcome(&mut ledger, 3, withdrawal(3, 20_000)), "awaiting_approval");
    }
}

/// A small payment must not make a large one look usual, and usual ones must not be flagged.
#[test]
fn a_repeat_payment_to_an_unlisted_address_is_unusual_only_if_it_is_larger() {
    let mut ledger = with_wildcard_allowlist();
    let withdrawal =
        |n, amount| Intent { destination: address("0xNew"), ..intent(n, ETH_WALLET, amount) };
    ledger.run(request(&ledger, 1, withdrawal(1, 1_234)));
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.run(ledger.attempt(1, 1));
    ledger.run(signed(1, 1));
    ledger.run(confirm(1, 1, 1_234, None));
    for (n, amount, is_unusual) in [(2, 1_234, false), (3, 1_300, false), (4, 1_301, true)] {
        ledger.run(request(&ledger, n, withdrawal(n, amount)));
        let message = ledger.approval_message(transfer_proposal(n), ANN, Vote::Approve);
        assert_eq!(message.contains("UNUSUAL:"), is_unusual, "{message}");
    }
}

/// A limit per destination or per client is not enough: an attacker can create any number of
/// either.
#[test]
fn a_wildcard_allowlist_requires_a_velocity_limit_per_wallet() {
    let mut ledger = TestLedger::funded();
    for limited_per in [None, Some(LimitPer::Destination), Some(LimitPer::Client)] {
        let proposal = policy::propose(&ledger, POLICY_PROPOSAL, |policy| {
            allowlist_any_address(policy, LTC);
            if let Some(per) = limited_per {
                limit(policy, "a-day", LTC, per);
            }
        });
        ledger.refused(proposal, ErrorCode::PolicyInvalid);
    }
}

#[test]
fn the_approval_message_shows_whether_an_unlisted_address_was_ever_paid() {
    let mut ledger = paid_to_new_address();
    let first_withdrawal = to_new_address(&ledger, 2);
    let destination = to_new_address(&ledger, 1).destination;
    let second_payment =
        Intent { destination, amount: Amount::new(2_000), ..to_new_address(&ledger, 3) };
    for (n, withdrawal, line) in [
        (2, first_withdrawal, "\nUNUSUAL:      nothing was ever paid to this destination\n"),
        (3, second_payment, "\nUNUSUAL:      more than was ever paid to this destination"),
    ] {
        let text = message_about(&mut ledger, n, withdrawal);
        assert!(text.contains("\nKnown as:     clients\n") && text.contains(line), "{text}");
    }
}

/// Builds the command by which `user` cancels transfer 1.
fn cancel_by(user: UserId) -> Command {
    Command::CancelTransfer { transfer: transfer(1), user }
}

/// An approved withdrawal can be left waiting, for example because its max fee is too low.
#[test]
fn only_its_initiator_can_cancel_an_approved_withdrawal() {
    let mut ledger = TestLedger::funded();
    ledger.approve_transfer(1, LTC_WALLET, 1_000);
    ledger.refused(cancel_by(ANN), ErrorCode::NotTheInitiator);
    let events = ledger.execute(cancel_by(INITIATOR)).unwrap();
    let kinds: Vec<_> = events.iter().map(Event::kind).collect();
    assert_eq!(kinds, ["transfer.canceled", "account.hold_voided", "proposal.voided"]);
}

/// Once an attempt is authorized, a signature may exist that the log doesn't have.
#[test]
fn a_withdrawal_with_an_attempt_cannot_be_canceled() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.refused(cancel_by(INITIATOR), ErrorCode::TransferState);
}

/// Builds a ledger in which transfer 1 is requested with `auto_sign: false`.
fn deferred() -> TestLedger {
    let mut ledger = TestLedger::funded();
    ledger.run(Command::RequestDeferredTransfer {
        intent: intent(1, ETH_WALLET, 1_000),
        proposal: transfer_proposal(1),
        initiator: INITIATOR,
        expires_at: ledger.in_an_hour(),
    });
    ledger
}

fn request_signing(user: UserId) -> Command {
    Command::RequestSigning { transfer: transfer(1), user }
}

/// Builds a ledger in which a deferred transfer got its first attempt.
pub(crate) fn signed_on_request() -> TestLedger {
    let mut ledger = deferred();
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.refused(ledger.attempt(1, 1), ErrorCode::TransferState);
    ledger.refused(request_signing(AUDITOR), ErrorCode::RoleMissing);
    ledger.run(request_signing(INITIATOR));
    ledger.run(ledger.attempt(1, 1));
    ledger
}

#[test]
fn a_deferred_transfer_gets_no_attempt_until_signing_is_requested() {
    assert_eq!(signed_on_request().execute(request_signing(INITIATOR)), Ok(vec![]));
}

#[test]
fn requesting_signing_does_not_replace_the_quorum() {
    let mut ledger = deferred();
    ledger.run(request_signing(INITIATOR));
    assert_eq!(ledger.execute(request_signing(INITIATOR)), Ok(vec![]));
    ledger.refused(ledger.attempt(1, 1), ErrorCode::TransferState);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.run(ledger.attempt(1, 1));
}

#[test]
fn a_deferred_transfer_expires_with_its_approval() {
    let mut ledger = deferred();
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.wait(3 * DAY_S);
    ledger.run(Command::ExpireProposal { proposal: transfer_proposal(1) });
    assert_eq!(ledger.state.transfers[&transfer(1)].name(), "expired");
    ledger.refused(request_signing(INITIATOR), ErrorCode::TransferState);
}
