//! Visits to offline signers: which ones the log accepts, and what it remembers of them. The signer
//! signs its answers and the visit's number, so that a server can't repeat old ones. Custodians also
//! read the number on the sealed bag with the signer's seed words. Another number means that somebody
//! has opened it.

use crate::{
    genesis::*,
    governance::{proposal_id, propose},
    ledger::*,
    names::*,
    tiers::{WALLET, institution, wallet},
};
use strongroom_domain::{
    Bytes, Command, Digest, ErrorCode, Refusal,
    governance::Role,
    proposal::ReleaseSigner,
    protocol::{SignerRequest, SignerResponse},
    signer::{Quarantined, SignerBuild, Visited},
    statement,
    wallet::Tier,
};

fn visited(ledger: &TestLedger, number: u32) -> Visited {
    let order = SignerRequest::SignAlone { transfer: transfer(1), attempt: 1 };
    let refusal = Refusal::new(ErrorCode::CustodianRefused, "nobody knows this payment");
    signed(Visited {
        signer: signer(1),
        number,
        head: ledger.state.head,
        at: ledger.now,
        custodians: [CAT, DAN].into(),
        seal: label("004417"),
        running: SignerBuild { build: Digest([1; 32]), hsm: None },
        answers: vec![(order, SignerResponse::Refused(refusal))],
        signature: Bytes::default(),
    })
}

fn signed(mut visited: Visited) -> Visited {
    visited.signature = sign(&key_of(signer(1).0), &statement::visit(LOG, &visited));
    visited
}

/// An institution whose first signer is offline, with one recorded visit.
pub(crate) fn recorded() -> TestLedger {
    let officer = user(OLA, &[Role::Officer], &[]);
    let mut ledger = institution(&[1], |governance| governance.users.push(officer));
    let first = visited(&ledger, 1);
    ledger.execute(Command::RecordVisit(first)).unwrap();
    ledger
}

#[test]
fn the_same_answers_are_recorded_once_and_older_ones_never() {
    let mut ledger = recorded();
    let first = ledger.state.signers[&signer(1)].visit.clone().unwrap();
    assert!(ledger.execute(Command::RecordVisit(first.clone())).unwrap().is_empty());
    ledger.wait(60);
    let mut other = first.clone();
    other.at = ledger.now;
    ledger.refused(Command::RecordVisit(signed(other)), ErrorCode::VisitInvalid);
    // The answers of visit 2 got lost.
    let third = visited(&ledger, 3);
    ledger.execute(Command::RecordVisit(third)).unwrap();
    let lost = visited(&ledger, 2);
    ledger.refused(Command::RecordVisit(lost), ErrorCode::VisitInvalid);
    ledger.refused(Command::RecordVisit(first), ErrorCode::VisitInvalid);
}

#[test]
fn only_an_offline_signer_with_two_custodians_has_visits() {
    let mut ledger = institution(&[1], |_| ());
    let right = visited(&ledger, 1);
    let connected = Visited { signer: signer(2), ..right.clone() };
    let alone = signed(Visited { custodians: [CAT].into(), ..right.clone() });
    let unsigned = Visited { custodians: [ANN, BEN].into(), ..right.clone() };
    for wrong in [connected, alone, unsigned] {
        ledger.refused(Command::RecordVisit(wrong), ErrorCode::VisitInvalid);
    }
    ledger.execute(Command::RecordVisit(right)).unwrap();
}

#[test]
fn an_answer_is_found_by_what_was_asked() {
    let ledger = recorded();
    let visit = ledger.state.signers[&signer(1)].visit.as_ref().unwrap();
    let ask = |attempt| visit.answer(&SignerRequest::SignAlone { transfer: transfer(1), attempt });
    assert!(matches!(ask(1), Some(SignerResponse::Refused(_))));
    assert_eq!(ask(2), None);
}

#[test]
fn a_changed_seal_is_remembered_until_the_next_visit() {
    let mut ledger = recorded();
    for (number, seal, before) in [(2, "004418", Some("004417")), (3, "004418", None)] {
        let next = signed(Visited { seal: label(seal), ..visited(&ledger, number) });
        ledger.execute(Command::RecordVisit(next)).unwrap();
        assert_eq!(ledger.state.signers[&signer(1)].seal_before, before.map(label));
    }
}

/// Its disk may then lack the last visit, which is otherwise refused.
#[test]
fn a_release_pardons_a_signer_until_its_next_visit() {
    let is_pardoned = |ledger: &TestLedger| ledger.state.signers[&signer(1)].is_pardoned;
    let mut ledger = recorded();
    let quarantined = Quarantined { user: OLA, reason: "its disk was replaced".to_owned() };
    ledger.execute(Command::QuarantineSigner { signer: signer(1), quarantined }).unwrap();
    let release = propose(&ledger, 1, ReleaseSigner { signer: signer(1) }.into());
    ledger.execute(release).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    assert!(is_pardoned(&ledger));
    let next = visited(&ledger, 2);
    ledger.execute(Command::RecordVisit(next)).unwrap();
    assert!(!is_pardoned(&ledger));
}

#[test]
fn transfers_out_of_a_cold_wallet_stay_open_longer() {
    let mut ledger = institution(&[1, 2], |_| ());
    wallet(&mut ledger, &[1, 2, 3], Tier::Cold).unwrap();
    let lifetime = |wallet| ledger.state.transfer_lifetime_s(wallet).unwrap();
    assert_eq!((lifetime(WALLET), lifetime(LTC_WALLET)), (1_209_600, 86_400));
}
