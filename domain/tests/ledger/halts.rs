//! Tests how the log records and lifts emergency halts.
//!
//! A *halt* is a security officer's signed instruction to use no key until a quorum lifts it. It
//! goes straight to the signers, so it works even if the server is compromised. The log records it
//! as a freeze of everything. A halt is *unrecorded* if signers have it but the log doesn't, as
//! when its officer was removed first.
//!
//! The end-to-end tests cover what signers do with the halts that they receive directly.

use crate::{institution::*, ledger::*, names::*};
use strongroom_domain::{
    Command, ErrorCode, FreezeId, LogId, ProposalId, approval_message,
    approval_message::Vote,
    freeze::{self, FreezeScope, Halt, HaltKeys, MAX_HALTS_PER_OFFICER, SignedHalt},
    governance::UserChange,
    proposal::{LiftUnrecordedHalts, Subject, Unfreeze},
};
use uuid::Uuid;

fn propose(ledger: &TestLedger, n: u8, subject: impl Into<Subject>) -> (ProposalId, Command) {
    let proposal = ProposalId(Uuid::from_u128(0xb00 + u128::from(n)));
    let (subject, expires_at) = (subject.into(), ledger.in_an_hour());
    (proposal, Command::Propose { proposal, subject, initiator: INITIATOR, expires_at })
}

/// Opens proposal `n`, and has Ann and Ben approve it.
fn carry_out(ledger: &mut TestLedger, n: u8, subject: impl Into<Subject>) {
    let (proposal, command) = propose(ledger, n, subject);
    ledger.run(command);
    ledger.approve(proposal, &[ANN, BEN]);
}

#[test]
fn a_halt_stops_an_approved_withdrawal_until_a_quorum_lifts_it_and_cannot_be_replayed() {
    let mut ledger = TestLedger::with_officers();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    let halt = ledger.signed_halt(OLA, "the server lies");
    let other = ledger.signed_halt(OLA, "it still lies");
    for signed in [&halt, &other] {
        ledger.run(Command::RecordHalt(signed.clone()));
    }
    assert_eq!(ledger.execute(Command::RecordHalt(halt.clone())), Ok(Vec::new()));
    ledger.refused(ledger.request(2, LTC_WALLET, 1_000), ErrorCode::Frozen);
    carry_out(&mut ledger, 1, Unfreeze { freezes: [halt.halt.id(LOG)].into() });
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::Frozen);
    carry_out(&mut ledger, 2, Unfreeze { freezes: [other.halt.id(LOG)].into() });
    ledger.authorized(1, 1).unwrap();
    ledger.refused(Command::RecordHalt(halt), ErrorCode::FreezeState);
}

#[test]
fn a_forged_halt_is_refused() {
    let mut ledger = TestLedger::with_officers();
    let genuine = ledger.signed_halt(OLA, "the server lies");
    let SignedHalt { halt, signature } = genuine.clone();
    let signed_by = |user: strongroom_domain::UserId, text: String| SignedHalt {
        halt: halt.clone(),
        signature: sign(&key_of(user.0), &text),
    };
    let changed = |halt| SignedHalt { halt, signature: signature.clone() };
    for forged in [
        ledger.signed_halt(ANN, "an approver is no officer"),
        signed_by(ANN, approval_message::halt(LOG, &halt)),
        signed_by(OLA, approval_message::halt(LogId(Uuid::from_u128(1)), &halt)),
        signed_by(OLA, approval_message::halt_drill(LOG, &halt)),
        changed(Halt { reason: "a test".to_owned(), ..halt.clone() }),
        changed(Halt { signed_at: halt.signed_at.plus_seconds(1), ..halt.clone() }),
    ] {
        ledger.refused(Command::RecordHalt(forged), ErrorCode::ApprovalSignature);
    }
    ledger.refused(Command::RecordHalt(ledger.signed_halt(OLA, " ")), ErrorCode::ReasonMissing);
    let keys = HaltKeys::new(ledger.state.governance.in_force().unwrap());
    assert!(keys.verify(&genuine).is_ok() && keys.verify_drill(&genuine).is_err());
}

#[test]
fn a_server_cannot_disguise_a_halt_as_an_ordinary_freeze() {
    let mut ledger = TestLedger::with_officers();
    let halt = ledger.signed_halt(OLA, "the server lies");
    let freeze = halt.halt.id(LOG);
    let disguise =
        freeze::Set { freeze, scope: FreezeScope::Everything, user: OLA, reason: "a test".into() };
    ledger.refused(Command::Freeze(disguise.clone()), ErrorCode::IdTaken);
    // Nor can it bury one among other freezes.
    let ordinary = FreezeId(Uuid::from_u128(1));
    ledger.run(Command::Freeze(freeze::Set { freeze: ordinary, ..disguise }));
    ledger.run(Command::RecordHalt(halt));
    let (proposal, command) = propose(&ledger, 1, Unfreeze { freezes: [ordinary, freeze].into() });
    ledger.run(command);
    let message = ledger.approval_message(proposal, ANN, Vote::Approve);
    let at = |text: &str| message.find(text).unwrap();
    assert!(at("EMERGENCY HALT") < at("the server lies") && at("the server lies") < at("a test"));
}

#[test]
fn a_suspended_officer_can_still_halt_but_only_so_often() {
    let mut ledger = TestLedger::with_officers();
    ledger.run(suspend(OLA, OLA));
    for n in 0..MAX_HALTS_PER_OFFICER {
        ledger.run(Command::RecordHalt(ledger.signed_halt(OLA, &n.to_string())));
    }
    ledger.refused(Command::RecordHalt(ledger.signed_halt(OLA, "more")), ErrorCode::CountLimit);
    // Halts don't keep a quorum from removing the officer.
    carry_out(&mut ledger, 1, UserChange::Remove { user: OLA });
}

#[test]
fn a_quorum_lifts_a_halt_whose_officer_was_removed_before_the_log_recorded_it() {
    let mut ledger = TestLedger::with_officers();
    let halt = ledger.signed_halt(OLA, "a parting shot");
    carry_out(&mut ledger, 1, UserChange::Remove { user: OLA });
    ledger.refused(Command::RecordHalt(halt.clone()), ErrorCode::ApprovalSignature);
    let lift = LiftUnrecordedHalts { halts: vec![halt.clone(), halt.clone()] };
    carry_out(&mut ledger, 2, lift.clone());
    assert_eq!(*ledger.state.freezes.lifted_halts(), [halt.halt.id(LOG)].into());
    assert_eq!(ledger.state.freezes.active().count(), 0);
    ledger.refused(propose(&ledger, 3, lift).1, ErrorCode::FreezeState);
}

#[test]
fn a_halt_that_proves_authentic_is_not_lifted_as_an_unrecorded_one() {
    let mut ledger = TestLedger::with_officers();
    let halt = ledger.signed_halt(OLA, "the server lies");
    let (proposal, command) =
        propose(&ledger, 1, LiftUnrecordedHalts { halts: vec![halt.clone()] });
    ledger.run(command);
    ledger.approve(proposal, &[ANN]);
    ledger.run(Command::RecordHalt(halt));
    ledger.approve(proposal, &[BEN]);
    assert_eq!(ledger.state.freezes.halts().count(), 1);
}
