//! Tests the emergency controls of a security officer (`OLA`): freezing withdrawals, stopping one
//! transfer and halting a key.
//!
//! One officer can apply each of them immediately, but lifting a freeze or releasing a key requires
//! a quorum.

use crate::{ledger::*, names::*};
use strongroom_domain::{
    Command, ErrorCode, Event, FreezeId, KeyId, ProposalId, decide,
    freeze::{self, FreezeEvent, FreezeScope},
    key::Halted,
    proposal::{ReleaseKey, Subject, Unfreeze},
    transfer::Stopped,
};
use uuid::Uuid;

fn freeze_id(n: u8) -> FreezeId {
    FreezeId(Uuid::from_u128(0xf0 + u128::from(n)))
}

/// Builds the command by which the security officer sets freeze `n`.
fn freeze(n: u8, scope: FreezeScope) -> Command {
    let reason = "a report of theft".to_owned();
    Command::Freeze(freeze::Set { freeze: freeze_id(n), scope, user: OLA, reason })
}

/// Builds the command that opens proposal `n`, and returns it with the proposal's ID.
fn new_proposal(ledger: &TestLedger, n: u8, subject: Subject) -> (ProposalId, Command) {
    let proposal = ProposalId(Uuid::from_u128(0xa0 + u128::from(n)));
    let expires_at = ledger.in_an_hour();
    (proposal, Command::Propose { proposal, subject, initiator: INITIATOR, expires_at })
}

fn stop(n: u8) -> Command {
    let stopped = Stopped { user: OLA, reason: "the payee called".to_owned() };
    Command::StopTransfer { transfer: transfer(n), stopped }
}

fn halt(key: KeyId) -> Command {
    let halted = Halted { user: OLA, reason: "a stolen laptop".to_owned() };
    Command::HaltKey { key, halted }
}

#[test]
fn a_freeze_stops_requests_and_attempts_and_signers() {
    let mut ledger = TestLedger::with_officers();
    ledger.approve_transfer(1, LTC_WALLET, 1_000);
    ledger.start_signing(2, LTC_WALLET, 1_000);
    ledger.authorized(2, 1).unwrap();
    ledger.execute(freeze(1, FreezeScope::Everything)).unwrap();
    ledger.refused(ledger.request(3, LTC_WALLET, 1_000), ErrorCode::Frozen);
    ledger.refused(ledger.attempt(1, 1), ErrorCode::Frozen);
    // From the freeze's entry on, signers also refuse attempts that were already authorized.
    assert_eq!(ledger.authorized(2, 1).unwrap_err().code, ErrorCode::Frozen);
}

#[test]
fn a_freeze_covers_what_it_names_and_nothing_else() {
    // Each case: the scope, and whether it freezes LTC and ETH withdrawals.
    for (scope, ltc, eth) in [
        (FreezeScope::Wallet(LTC_WALLET), true, false),
        (FreezeScope::Client(CLIENT), true, true),
        (
            FreezeScope::Destination {
                network: strongroom_domain::Network::ETHEREUM_DEV,
                address: address("0xExchange"),
            },
            false,
            true,
        ),
    ] {
        let mut ledger = TestLedger::with_officers();
        ledger.execute(freeze(1, scope.clone())).unwrap();
        for (n, wallet, frozen) in [(1, LTC_WALLET, ltc), (2, ETH_WALLET, eth)] {
            let outcome = ledger.execute(ledger.request(n, wallet, 1_000));
            assert_eq!(outcome.is_err(), frozen, "{scope}: {outcome:?}");
        }
    }
}

#[test]
fn only_an_officer_freezes_and_only_what_exists() {
    let mut ledger = TestLedger::with_officers();
    for user in [INITIATOR, ANN, ADA] {
        let reason = "reason".to_owned();
        let scope = FreezeScope::Everything;
        let set = freeze::Set { freeze: freeze_id(1), scope, user, reason };
        ledger.refused(Command::Freeze(set), ErrorCode::RoleMissing);
    }
    let unknown_client = FreezeScope::Client(strongroom_domain::ClientId(Uuid::from_u128(0x99)));
    ledger.refused(freeze(1, unknown_client), ErrorCode::AccountState);
    let unknown_wallet = FreezeScope::Wallet(strongroom_domain::WalletId(Uuid::from_u128(0x99)));
    ledger.refused(freeze(1, unknown_wallet), ErrorCode::WalletState);
}

/// There can be a million accounts, and a freeze must take effect immediately. Clearing the
/// accounts proves that `decide` doesn't depend on them.
#[test]
fn freezing_a_client_does_not_scan_the_accounts() {
    let ledger = TestLedger::with_officers();
    let mut state = ledger.state.clone();
    state.accounts.clear();
    decide(&state, freeze(1, FreezeScope::Client(CLIENT)), ledger.now).unwrap();
}

#[test]
fn a_quorum_lifts_a_freeze_and_withdrawals_continue() {
    let mut ledger = TestLedger::with_officers();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.execute(freeze(1, FreezeScope::Wallet(LTC_WALLET))).unwrap();
    let (proposal, command) =
        new_proposal(&ledger, 1, Unfreeze { freezes: [freeze_id(1)].into() }.into());
    ledger.execute(command).unwrap();
    ledger.approve(proposal, &[ANN]);
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::Frozen);
    ledger.approve(proposal, &[BEN]);
    ledger.authorized(1, 1).unwrap();
    let mut events = ledger.history.iter().flat_map(|recorded| &recorded.events);
    let lifted = events.any(|(_, event)| {
        matches!(event, Event::Freeze(FreezeEvent::Lifted(lifted)) if lifted.proposal == proposal)
    });
    assert!(lifted, "the event names the proposal that lifted the freeze");
}

/// Builds a ledger with three freezes, and an open proposal to lift the first two.
fn proposed_to_lift_two() -> (TestLedger, ProposalId) {
    let mut ledger = TestLedger::with_officers();
    ledger.execute(freeze(1, FreezeScope::Client(CLIENT))).unwrap();
    ledger.execute(freeze(2, FreezeScope::Wallet(LTC_WALLET))).unwrap();
    ledger.execute(freeze(3, FreezeScope::Wallet(ETH_WALLET))).unwrap();
    let (proposal, command) =
        new_proposal(&ledger, 1, Unfreeze { freezes: [1, 2].map(freeze_id).into() }.into());
    ledger.execute(command).unwrap();
    (ledger, proposal)
}

/// Returns the IDs of the active freezes.
fn in_force(ledger: &TestLedger) -> Vec<FreezeId> {
    ledger.state.freezes.active().map(|(id, _)| id).collect()
}

#[test]
fn one_proposal_lifts_exactly_the_freezes_that_approvers_read() {
    let (mut ledger, proposal) = proposed_to_lift_two();
    let text =
        ledger.approval_message(proposal, ANN, strongroom_domain::approval_message::Vote::Approve);
    for shown in [freeze_id(1).0, CLIENT.0, freeze_id(2).0, LTC_WALLET.0] {
        assert!(text.contains(&shown.to_string()), "{shown} is missing from:\n{text}");
    }
    ledger.approve(proposal, &[ANN, BEN]);
    assert_eq!(in_force(&ledger), [freeze_id(3)]);
}

#[test]
fn a_freeze_that_was_lifted_meanwhile_does_not_block_the_others() {
    let (mut ledger, both) = proposed_to_lift_two();
    let (first, command) =
        new_proposal(&ledger, 2, Unfreeze { freezes: [freeze_id(1)].into() }.into());
    ledger.execute(command).unwrap();
    ledger.approve(first, &[ANN, BEN]);
    ledger.approve(both, &[ANN, BEN]);
    assert_eq!(in_force(&ledger), [freeze_id(3)]);
}

#[test]
fn a_proposal_lifts_a_bounded_number_of_freezes() {
    let mut ledger = TestLedger::with_officers();
    for count in [0, Unfreeze::MAX_FREEZES + 1] {
        let freezes = (0..).map(|n| FreezeId(Uuid::from_u128(n))).take(count).collect();
        let (_, command) = new_proposal(&ledger, 1, Unfreeze { freezes }.into());
        ledger.refused(command, ErrorCode::CountLimit);
    }
}

#[test]
fn only_an_existing_freeze_can_be_lifted() {
    let mut ledger = TestLedger::with_officers();
    let (_, command) = new_proposal(&ledger, 1, Unfreeze { freezes: [freeze_id(1)].into() }.into());
    ledger.refused(command, ErrorCode::FreezeState);
}

/// Once an attempt is authorized, a signature may exist, so stopping the transfer could no longer
/// prevent payment.
#[test]
fn a_transfer_can_only_be_stopped_before_its_first_attempt() {
    let mut ledger = TestLedger::with_officers();
    let request = ledger.request(1, LTC_WALLET, 1_000);
    ledger.execute(request).unwrap();
    ledger.approve_transfer(2, LTC_WALLET, 1_000);
    ledger.start_signing(3, LTC_WALLET, 1_000);
    for n in [1, 2] {
        ledger.execute(stop(n)).unwrap();
        assert_eq!(ledger.state.transfers[&transfer(n)].name(), "stopped");
        assert_eq!(ledger.state.proposals[&transfer_proposal(n)].name(), "voided");
    }
    ledger.refused(stop(3), ErrorCode::TransferState);
    ledger.refused(stop(1), ErrorCode::TransferState);
    let held = ledger.state.accounts[&LTC_ACCOUNT].active().unwrap().holds.len();
    assert_eq!(held, 1, "stopping a transfer releases its hold");
}

#[test]
fn only_an_officer_stops_a_transfer() {
    let mut ledger = TestLedger::with_officers();
    ledger.approve_transfer(1, LTC_WALLET, 1_000);
    let stopped = Stopped { user: INITIATOR, reason: "mine".to_owned() };
    let command = Command::StopTransfer { transfer: transfer(1), stopped };
    ledger.refused(command, ErrorCode::RoleMissing);
}

#[test]
fn an_officer_halts_a_key_and_a_quorum_releases_it() {
    let mut ledger = TestLedger::with_officers();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.execute(halt(FROST_KEY)).unwrap();
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::SignerKey);
    let (proposal, command) = new_proposal(&ledger, 1, ReleaseKey { key: FROST_KEY }.into());
    ledger.execute(command).unwrap();
    ledger.approve(proposal, &[ANN, BEN]);
    ledger.authorized(1, 1).unwrap();
    ledger.refused(
        Command::HaltKey {
            key: FROST_KEY,
            halted: Halted { user: ANN, reason: "no officer".to_owned() },
        },
        ErrorCode::RoleMissing,
    );
}
