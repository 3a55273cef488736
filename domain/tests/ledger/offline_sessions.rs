//! Tests offline signing sessions with air-gapped signers: which ones the log accepts, and what the
//! state retains of them.
//!
//! The signer signs its responses together with the session number, so a compromised server can't
//! replay old ones. The key custodians also record the `seal`, the serial number of the
//! tamper-evident bag that holds the signer's mnemonic. A different serial number means that the
//! bag was opened.

use crate::{
    genesis::*,
    governance::{proposal_id, propose},
    ledger::*,
    names::*,
    tiers::{WALLET, ledger_with_offline_signers, wallet},
};
use strongroom_domain::{
    Bytes, Command, Digest, ErrorCode, Refusal, approval_message,
    governance::Role,
    proposal::ReleaseSigner,
    protocol::{SignerRequest, SignerResponse},
    reasons,
    signer::{OfflineSessionCompleted, Quarantined, SignerBuild},
    wallet::Tier,
};

/// Builds the signed record of signer 1's session `number`, in which the custodians refused to sign
/// transfer 1.
fn completed_session(ledger: &TestLedger, number: u32) -> OfflineSessionCompleted {
    let request = SignerRequest::SignAlone { transfer: transfer(1), attempt: 1 };
    let refusal =
        Refusal::new(ErrorCode::CustodianRefused, reasons::custodians_declined("unknown payee"));
    signed(OfflineSessionCompleted {
        signer: signer(1),
        number,
        head: ledger.state.head,
        at: ledger.now,
        custodians: [CAT, DAN].into(),
        seal: label("004417"),
        running: SignerBuild::new(Digest([1; 32])),
        responses: vec![(request, SignerResponse::Refused(refusal))],
        signature: Bytes::default(),
    })
}

/// Signs the record with signer 1's identity key, replacing any earlier signature.
fn signed(mut completed_session: OfflineSessionCompleted) -> OfflineSessionCompleted {
    completed_session.signature =
        sign(&key_of(signer(1).0), &approval_message::offline_session(LOG, &completed_session));
    completed_session
}

/// Builds a ledger in which signer 1 is air-gapped and has one recorded session.
pub(crate) fn recorded() -> TestLedger {
    let officer = user(OLA, &[Role::SecurityOfficer], &[]);
    let mut ledger = ledger_with_offline_signers(&[1], |governance| governance.users.push(officer));
    let first = completed_session(&ledger, 1);
    ledger.execute(Command::RecordOfflineSession(first)).unwrap();
    ledger
}

#[test]
fn recording_a_session_is_idempotent_and_older_sessions_are_refused() {
    let mut ledger = recorded();
    let first = ledger.state.signers[&signer(1)].offline_session.clone().unwrap();
    assert!(ledger.execute(Command::RecordOfflineSession(first.clone())).unwrap().is_empty());
    ledger.wait(60);
    let mut other = first.clone();
    other.at = ledger.now;
    ledger.refused(Command::RecordOfflineSession(signed(other)), ErrorCode::OfflineSessionInvalid);
    // Session numbers may skip: here the responses of session 2 were lost.
    let third = completed_session(&ledger, 3);
    ledger.execute(Command::RecordOfflineSession(third)).unwrap();
    let lost = completed_session(&ledger, 2);
    ledger.refused(Command::RecordOfflineSession(lost), ErrorCode::OfflineSessionInvalid);
    ledger.refused(Command::RecordOfflineSession(first), ErrorCode::OfflineSessionInvalid);
}

#[test]
fn only_an_offline_signer_with_two_custodians_has_offline_sessions() {
    let mut ledger = ledger_with_offline_signers(&[1], |_| ());
    let right = completed_session(&ledger, 1);
    let connected = OfflineSessionCompleted { signer: signer(2), ..right.clone() };
    let alone = signed(OfflineSessionCompleted { custodians: [CAT].into(), ..right.clone() });
    let unsigned = OfflineSessionCompleted { custodians: [ANN, BEN].into(), ..right.clone() };
    for wrong in [connected, alone, unsigned] {
        ledger.refused(Command::RecordOfflineSession(wrong), ErrorCode::OfflineSessionInvalid);
    }
    ledger.execute(Command::RecordOfflineSession(right)).unwrap();
}

#[test]
fn a_response_is_looked_up_by_its_request() {
    let ledger = recorded();
    let offline_session = ledger.state.signers[&signer(1)].offline_session.as_ref().unwrap();
    let build_request = |attempt| {
        offline_session.response_to(&SignerRequest::SignAlone { transfer: transfer(1), attempt })
    };
    assert!(matches!(build_request(1), Some(SignerResponse::Refused(_))));
    assert_eq!(build_request(2), None);
}

#[test]
fn a_changed_seal_is_remembered_until_the_next_offline_session() {
    let mut ledger = recorded();
    for (number, seal, before) in [(2, "004418", Some("004417")), (3, "004418", None)] {
        let next = signed(OfflineSessionCompleted {
            seal: label(seal),
            ..completed_session(&ledger, number)
        });
        ledger.execute(Command::RecordOfflineSession(next)).unwrap();
        assert_eq!(ledger.state.signers[&signer(1)].seal_before, before.map(label));
    }
}

/// A signer normally refuses to work if its disk lacks its last session, because an older disk is
/// missing part of its signing history. A release by quorum waives that check (`is_released`), for
/// example after a disk replacement.
#[test]
fn a_release_waives_the_stale_disk_check_until_the_next_session() {
    let is_released = |ledger: &TestLedger| ledger.state.signers[&signer(1)].is_released;
    let mut ledger = recorded();
    let quarantined = Quarantined { user: OLA, reason: "its disk was replaced".to_owned() };
    ledger.execute(Command::QuarantineSigner { signer: signer(1), quarantined }).unwrap();
    let release = propose(&ledger, 1, ReleaseSigner { signer: signer(1) }.into());
    ledger.execute(release).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    assert!(is_released(&ledger));
    let next = completed_session(&ledger, 2);
    ledger.execute(Command::RecordOfflineSession(next)).unwrap();
    assert!(!is_released(&ledger));
}

/// The lifetime is 14 days instead of one, which leaves time for an offline signing session.
#[test]
fn transfers_out_of_a_cold_wallet_stay_open_longer() {
    let mut ledger = ledger_with_offline_signers(&[1, 2], |_| ());
    wallet(&mut ledger, &[1, 2, 3], Tier::Cold).unwrap();
    let lifetime = |wallet| ledger.state.transfer_lifetime_s(wallet).unwrap();
    assert_eq!((lifetime(WALLET), lifetime(LTC_WALLET)), (1_209_600, 86_400));
}

#[test]
fn a_session_cannot_log_unrestricted_text() {
    let mut ledger = recorded();
    let honest = completed_session(&ledger, 2);
    let (request, response) = honest.responses[0].clone();
    let text = || "Jane Doe, born 1970".to_owned();
    for exchange in [
        (request.clone(), SignerResponse::Unavailable { reason: text() }),
        (request, SignerResponse::Cosigned { signature: text() }),
        (SignerRequest::Checkpoint { checkpoint: text() }, response),
    ] {
        let session =
            signed(OfflineSessionCompleted { responses: vec![exchange], ..honest.clone() });
        ledger.refused(Command::RecordOfflineSession(session), ErrorCode::OfflineSessionInvalid);
    }
    ledger.run(Command::RecordOfflineSession(honest));
}
