//! Tests log rollbacks, in which the log continues from an earlier entry and abandons the later
//! ones.
//!
//! A rollback needs a *certificate* that names that entry and is signed by the governance quorum.
//! It is valid only at that entry, and only once. Each rollback has a new number, which becomes
//! part of the *origin* (the log's name in its checkpoints), so two histories never share an
//! origin.

use crate::{commands::open_account, ledger::*, names::*};
use strongroom_domain::{
    Command, Digest, ErrorCode, Position, ProposalId, UserId,
    approval_message::{self, Vote},
    governance::{LogRolledBack, RollbackSignature},
    proposal::Unfreeze,
};

/// Asserts that a valid certificate is refused with `code` once `change` is applied to it.
fn refused(change: impl FnOnce(&mut LogRolledBack), code: ErrorCode) {
    let mut ledger = TestLedger::initialized();
    let mut certificate = ledger.certificate(1, &[ANN, BEN]);
    change(&mut certificate);
    ledger.refused(Command::RollBackLog(certificate), code);
}

/// Returns `user`'s signature over the certificate's current contents.
fn signed(certificate: &LogRolledBack, user: UserId) -> RollbackSignature {
    let key = key_of(user.0);
    let text = approval_message::rollback(&certificate.rollback, user);
    RollbackSignature { user, key: public(&key), signature: sign(&key, &text) }
}

#[test]
fn a_rollback_changes_the_logs_origin() {
    let mut ledger = TestLedger::initialized();
    for number in 1..=2 {
        let certificate = ledger.certificate(number, &[ANN, CAT]);
        ledger.execute(Command::RollBackLog(certificate)).unwrap();
        let active_governance = ledger.state.governance.in_force().unwrap();
        assert_eq!(active_governance.origin(), format!("strongroom/{LOG}/{number}"));
    }
    let account = LTC_ACCOUNT;
    let client = CLIENT;
    ledger.execute(open_account(account, client, LTC)).unwrap();
}

#[test]
fn a_rollback_freezes_all_transfers_until_a_quorum_lifts_the_freeze() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, ETH_WALLET, 1_000);
    let certificate = ledger.certificate(1, &[ANN, BEN]);
    let freeze = certificate.to_freeze().freeze;
    assert!(!freeze.is_halt());
    assert_ne!(freeze, ledger.certificate(2, &[ANN, BEN]).to_freeze().freeze);
    ledger.run(Command::RollBackLog(certificate));
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::Frozen);
    ledger.refused(ledger.request(2, LTC_WALLET, 1_000), ErrorCode::Frozen);

    let (proposal, expires_at) = (ProposalId(uuid::Uuid::from_u128(0xf1)), ledger.in_an_hour());
    let subject = Unfreeze { freezes: [freeze].into() }.into();
    ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
    let message = ledger.approval_message(proposal, ANN, Vote::Approve);
    assert!(message.contains("a rollback of the log") && message.contains("WARNING"), "{message}");
    ledger.approve(proposal, &[ANN, BEN]);
    ledger.authorized(1, 1).unwrap();
}

#[test]
fn a_rollback_requires_the_governance_quorum() {
    refused(|certificate| drop(certificate.signatures.pop()), ErrorCode::LogRollback);
    refused(|certificate| certificate.signatures.clear(), ErrorCode::LogRollback);
    refused(
        |certificate| certificate.signatures[1] = certificate.signatures[0].clone(),
        ErrorCode::ApproverNotInGroup,
    );
    refused(
        |certificate| certificate.signatures[1] = signed(certificate, DAN),
        ErrorCode::ApproverNotInGroup,
    );
    refused(
        |certificate| certificate.signatures[1] = signed(certificate, INITIATOR),
        ErrorCode::RoleMissing,
    );
    refused(
        |certificate| certificate.signatures[1].key = public(&key_of(ANN.0)),
        ErrorCode::ApprovalKeyUnknown,
    );
    refused(
        |certificate| {
            certificate.signatures[1].signature = certificate.signatures[0].signature.clone();
        },
        ErrorCode::ApprovalSignature,
    );
}

#[test]
fn a_certificate_is_valid_for_one_position_in_one_log() {
    let sign_again = |certificate: &mut LogRolledBack| {
        certificate.signatures = [ANN, BEN].map(|who| signed(certificate, who)).into();
    };
    let changes: [&dyn Fn(&mut LogRolledBack); 5] = [
        &|certificate| certificate.rollback.number = 0,
        &|certificate| certificate.rollback.from.position = Position::new(2).unwrap(),
        &|certificate| certificate.rollback.from.leaf = Digest([1; 32]),
        &|certificate| {
            certificate.rollback.log = strongroom_domain::LogId(uuid::Uuid::from_u128(0x61));
        },
        &|certificate| certificate.rollback.abandoned = certificate.rollback.from.position,
    ];
    for change in changes {
        refused(
            |certificate| {
                change(certificate);
                sign_again(certificate);
            },
            ErrorCode::LogRollback,
        );
        refused(
            |certificate| change(certificate),
            // The position is checked before the now stale signatures, because it is wrong
            // regardless of who signed.
            ErrorCode::LogRollback,
        );
    }
    // A plausible change passes those checks, but invalidates the signatures.
    refused(
        |certificate| certificate.rollback.abandoned = Position::LAST,
        ErrorCode::ApprovalSignature,
    );
    refused(
        |certificate| certificate.rollback.abandons_witnessed = true,
        ErrorCode::ApprovalSignature,
    );
    let mut ledger = TestLedger::initialized();
    let certificate = ledger.certificate(1, &[ANN, BEN]);
    ledger.execute(Command::RollBackLog(certificate.clone())).unwrap();
    ledger.refused(Command::RollBackLog(certificate), ErrorCode::LogRollback);
}

/// The number must exceed that of every earlier rollback, so the skipped number 1 is refused too.
#[test]
fn rollback_numbers_must_increase() {
    let mut ledger = TestLedger::initialized();
    let certificate = ledger.certificate(3, &[ANN, BEN]);
    ledger.execute(Command::RollBackLog(certificate)).unwrap();
    for taken in [1, 3] {
        let certificate = ledger.certificate(taken, &[ANN, BEN]);
        ledger.refused(Command::RollBackLog(certificate), ErrorCode::LogRollback);
    }
    let certificate = ledger.certificate(4, &[ANN, BEN]);
    ledger.execute(Command::RollBackLog(certificate)).unwrap();
    assert!(ledger.state.governance.in_force().unwrap().origin().ends_with("/4"));
}

#[test]
fn a_certificate_is_invalid_once_the_log_has_another_entry() {
    let mut ledger = TestLedger::initialized();
    let certificate = ledger.certificate(1, &[ANN, BEN]);
    let account = LTC_ACCOUNT;
    let client = CLIENT;
    ledger.execute(open_account(account, client, LTC)).unwrap();
    ledger.refused(Command::RollBackLog(certificate), ErrorCode::LogRollback);
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::TransferState);
}
