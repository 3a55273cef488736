//! A compromised server hides emergency halts or pretends to lift them, and ignores the suspension
//! of a user.
//!
//! A *halt* is a signed instruction from a security officer (`OLA`) to use no key until a quorum
//! lifts it. It goes straight to the signers, so they must obey it even if the log lacks it. Each
//! `case!` names an attack and the signer's response: `Refused` for one request, or `Stops` until
//! it is restarted.

use strongroom_domain::freeze::halt_wire::HaltOutcome;
use strongroom_domain::freeze::{
    self, FreezeEvent, FreezeScope, MAX_HALTS_PER_OFFICER, SignedHalt,
};
use strongroom_domain::governance::{GovernanceEvent, UserChange, UserReinstated};
use strongroom_domain::key::Protocol;
use strongroom_domain::proposal::{LiftUnrecordedHalts, Reinstate, Unfreeze};
use strongroom_domain::protocol::{SessionPurpose, SignerRequest, SignerResponse};
use strongroom_domain::{Command, FreezeId, Network, Stream, TransferId, approval_message::Vote};
use strongroom_domain_testkit::{
    builders::log_id,
    institution::{suspend, suspension_of},
    names::{ANN, BEN, CAT, DAN, OLA, clock},
};
use strongroom_signer_testkit::{LedgerExt as _, TestWallet};
use uuid::Uuid;

use super::catalog::{Case, assert_response, case};
use super::cluster::{Cluster, HSM};
use super::forgery::Forgery as _;
use super::governed::{propose, propose_and_approve, start_with_policy};
use super::protocols::{SIGNERS, random_session};

/// Signers that have read an approved withdrawal, and would sign it.
fn about_to_sign() -> (Cluster, TestWallet, TransferId) {
    let (mut cluster, wallet, _) = start_with_policy(clock(), |_| ());
    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    for signer in 0..cluster.signers.len() {
        cluster.synced_signer(signer);
    }
    (cluster, wallet, transfer)
}

impl Cluster {
    /// Sends a new halt to every connected signer. The log doesn't record it.
    fn halt(&self, reason: &str) -> (SignedHalt, FreezeId) {
        let signed = self.ledger.signed_halt(OLA, reason);
        for signer in &self.signers {
            assert_eq!(signer.halt(&signed), HaltOutcome::Accepted);
        }
        let id = signed.halt.id(log_id(&self.ledger.state));
        (signed, id)
    }

    fn record_and_lift(&mut self, (signed, id): (SignedHalt, FreezeId)) {
        self.ledger.run(Command::RecordHalt(signed));
        propose_and_approve(&mut self.ledger, Unfreeze { freezes: [id].into() }.into());
    }

    #[track_caller]
    fn assert_refuse_to_sign(&self, case: Case, transfer: TransferId) {
        for signer in SIGNERS {
            assert_response(case, &self.synced_signer(signer).start_signing(transfer, 1));
        }
    }

    fn reported_halts(&self) -> Vec<SignedHalt> {
        match self.synced_signer(0).request(&SignerRequest::Status) {
            SignerResponse::Status { halts, .. } => halts,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_hidden_halt_stops_an_approved_withdrawal_until_a_quorum_lifts_that_halt() {
    let (mut cluster, wallet, transfer) = about_to_sign();
    cluster.signers[0].move_to_process();
    let (signed, id) = cluster.halt("the server lies");
    cluster.assert_refuse_to_sign(
        case!("an approved withdrawal, with a log that lacks the halt", Refused(Frozen)),
        transfer,
    );
    for signer in SIGNERS {
        cluster.restart(signer);
    }
    cluster.assert_refuse_to_sign(
        case!("the hidden halt, after a restart", Refused(Frozen)),
        transfer,
    );
    assert_eq!(cluster.reported_halts(), std::slice::from_ref(&signed));

    let freeze = FreezeId(Uuid::now_v7());
    let (scope, reason) = (FreezeScope::Everything, signed.halt.reason.clone());
    cluster.ledger.run(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason }));
    propose_and_approve(&mut cluster.ledger, Unfreeze { freezes: [freeze].into() }.into());
    cluster.assert_refuse_to_sign(
        case!(
            "a withdrawal, after a quorum lifted a freeze with the halt's reason",
            Refused(Frozen)
        ),
        transfer,
    );
    let other = cluster.halt("a mistake");
    cluster.record_and_lift(other);
    cluster.assert_refuse_to_sign(
        case!("a withdrawal, after a quorum lifted another halt", Refused(Frozen)),
        transfer,
    );

    cluster.ledger.run(Command::RecordHalt(signed.clone()));
    assert_eq!(cluster.reported_halts(), []);
    let mut fork = cluster.ledger.clone();
    let (proposal, command) = propose(&fork, Unfreeze { freezes: [id].into() }.into());
    let lifted = FreezeEvent::from(freeze::Lifted { freeze: id, proposal });
    fork.run_and_add(command, Stream::Freezes, lifted);
    cluster.assert_rejects_entries(
        case!("a halt lifted without approval", Stops(LogUnlawful)),
        &fork.after(cluster.ledger.head().position),
    );
    cluster.assert_refuse_to_sign(
        case!("a withdrawal, after the forged lift was rejected", Refused(Frozen)),
        transfer,
    );

    propose_and_approve(&mut cluster.ledger, Unfreeze { freezes: [id].into() }.into());
    for signer in SIGNERS {
        cluster.synced_signer(signer);
        assert_eq!(cluster.signers[signer].halt(&signed), HaltOutcome::AlreadyLifted);
    }
    cluster.sign(&wallet, transfer);
    // A restart neither revives the halt nor forgets that it was lifted.
    cluster.restart(0);
    assert_eq!(cluster.signers[0].halt(&signed), HaltOutcome::AlreadyLifted);
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn witnesses_must_see_a_halt_and_its_end() {
    let (mut cluster, wallet, transfer) = about_to_sign();
    let cosign = |cluster: &Cluster, checkpoint: &str| {
        let checkpoint = checkpoint.to_owned();
        cluster.synced_signer(0).request(&SignerRequest::Cosign {
            old: 0,
            proof: Vec::new(),
            checkpoint,
        })
    };
    let (signed, id) = cluster.halt("the server lies");
    let before = cluster.ledger.fully_witnessed();
    assert_response(
        case!("cosigning a checkpoint while the log lacks the halt", Refused(Frozen)),
        &cosign(&cluster, &before),
    );
    cluster.ledger.run(Command::RecordHalt(signed));
    assert_response(
        case!("cosigning a checkpoint from before the recorded halt", Refused(Frozen)),
        &cosign(&cluster, &before),
    );
    let response = cosign(&cluster, &cluster.ledger.fully_witnessed());
    assert!(matches!(response, SignerResponse::Cosigned { .. }), "{response:?}");

    let mut link = cluster.synced_signer(0);
    let head = cluster.ledger.head();
    propose_and_approve(&mut cluster.ledger, Unfreeze { freezes: [id].into() }.into());
    link.follow(&cluster.ledger.after(head.position));
    assert_response(
        case!("a withdrawal, after a lift that no witness has seen", Refused(SignerNotWitnessed)),
        &link.start_signing(transfer, 1),
    );
    cluster.sign(&wallet, transfer);
}

#[test]
fn a_halt_stops_every_use_of_a_key() {
    let (mut cluster, wallet, transfer) = about_to_sign();
    let in_hsm = cluster.create_wallet(Network::ETHEREUM_DEV);
    let hsm_transfer = in_hsm.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let key = cluster.request_key(Protocol::Pkcs11Secp256k1, &[HSM], true);
    let (work, session) = (SessionPurpose::Attempt { transfer, attempt: 1 }, random_session());
    let (first_round, _) =
        cluster.run_round(&SIGNERS, work, &session, 1, &cluster.first_round_input(&SIGNERS));
    let halt = cluster.halt("the server lies");
    let (_, responses) = cluster.run_round(&SIGNERS, work, &session, 2, &first_round);
    assert_eq!(responses.len(), SIGNERS.len());
    for (_, response) in &responses {
        assert_response(
            case!("the second round of a session that began before the halt", Refused(Frozen)),
            response,
        );
    }
    assert_response(
        case!("an approved withdrawal of a key in an HSM", Refused(Frozen)),
        &cluster.synced_signer(HSM).sign_alone(hsm_transfer, 1),
    );
    assert_response(
        case!("an approved key ceremony", Refused(Frozen)),
        &cluster.synced_signer(HSM).begin_ceremony(key),
    );
    cluster.record_and_lift(halt);
    cluster.sign(&wallet, transfer);
    cluster.sign(&in_hsm, hsm_transfer);
}

#[test]
fn a_signer_that_the_server_has_stopped_still_stores_a_halt() {
    let (mut cluster, wallet, transfer) = about_to_sign();
    let mut fork = cluster.ledger.clone();
    let command = suspend(OLA, DAN);
    let events = fork.decide(command);
    fork.force(suspend(ANN, DAN), events);
    let forged = fork.after(cluster.ledger.head().position);
    for signer in SIGNERS {
        assert_response(
            case!("a suspension by a user who is not a security officer", Stops(RoleMissing)),
            &cluster.synced_signer(signer).send_entries(&forged),
        );
    }
    let halt = cluster.halt("the signers have stopped");
    for signer in SIGNERS {
        cluster.restart(signer);
    }
    cluster.assert_refuse_to_sign(
        case!("a withdrawal, if the halt arrived while the signer was stopped", Refused(Frozen)),
        transfer,
    );
    cluster.record_and_lift(halt);
    cluster.sign(&wallet, transfer);
}

#[test]
fn a_forged_halt_stops_nothing() {
    let (mut cluster, wallet, transfer) = about_to_sign();
    cluster.signers[0].move_to_process();
    let mut changed = cluster.ledger.signed_halt(OLA, "a test");
    changed.halt.reason.push('!');
    let by_approver = cluster.ledger.signed_halt(ANN, "a test");
    let mut renamed = by_approver.clone();
    renamed.halt.officer = OLA;
    for forged in [changed, by_approver, renamed] {
        assert_eq!(cluster.signers[0].halt(&forged), HaltOutcome::Unauthenticated);
    }
    cluster.sign(&wallet, transfer);
}

#[test]
fn a_stolen_officers_key_neither_fills_the_disk_nor_halts_forever() {
    let (mut cluster, wallet, transfer) = about_to_sign();
    for number in 0..MAX_HALTS_PER_OFFICER {
        cluster.halt(&number.to_string());
    }
    let more = cluster.ledger.signed_halt(OLA, "more");
    assert_eq!(cluster.signers[0].halt(&more), HaltOutcome::TooMany);
    propose_and_approve(&mut cluster.ledger, UserChange::Remove { user: OLA }.into());
    cluster.assert_refuse_to_sign(
        case!("a withdrawal, after a quorum removed the halt's officer", Refused(Frozen)),
        transfer,
    );
    let halts = cluster.reported_halts();
    propose_and_approve(&mut cluster.ledger, LiftUnrecordedHalts { halts }.into());
    cluster.synced_signer(0);
    assert_eq!(cluster.signers[0].halt(&more), HaltOutcome::Unauthenticated);
    cluster.sign(&wallet, transfer);
}

#[test]
fn signers_enforce_a_suspension() {
    let (mut cluster, wallet, _) = start_with_policy(clock(), |_| ());
    cluster.control_wallet = Some(wallet.clone());
    let utxo = wallet.fund(&mut cluster.ledger);
    let request = wallet.request_withdrawal(&mut cluster.ledger);
    cluster.ledger.approve(request.proposal, &[BEN, DAN]);
    wallet.authorize_honestly(&mut cluster.ledger, &request, &utxo);
    let open = wallet.request_withdrawal(&mut cluster.ledger).proposal;
    cluster.ledger.approve(open, &[CAT]);
    let vote = cluster.ledger.vote(open, DAN, Vote::Approve);
    let events = cluster.ledger.decide(vote.clone());
    cluster.ledger.run(suspend(OLA, DAN));

    cluster.assert_refuse_to_sign(
        case!("a withdrawal one of whose two approvers was suspended since", Refused(SignerQuorum)),
        request.intent.transfer,
    );
    cluster.assert_rejects_fork(
        case!(
            "an approval that was signed before the suspension, and recorded after it",
            Stops(UserSuspended)
        ),
        |fork| {
            fork.force(vote, events);
        },
    );
    cluster.assert_rejects_fork(
        case!("a user reinstated without approval", Stops(LogUnlawful)),
        |fork| {
            let suspension = suspension_of(DAN);
            let (proposal, command) = propose(fork, Reinstate::new([suspension].into()).into());
            let reinstated = GovernanceEvent::from(UserReinstated {
                suspension,
                user: DAN,
                proposal,
                keep_credentials: false,
            });
            fork.run_and_add(command, Stream::Governance, reinstated);
        },
    );
}
