//! Two signers with different histories, checkpoints with too few cosignatures, and a rolled-back
//! log. A signer doesn't sign for a history that only it has seen, and only a quorum can make it
//! continue from an earlier entry.
//!
//! A *witness* cosigns a checkpoint of the log if it extends the last one that it saw. The log has
//! thirteen: the four connected signers, and nine external ones. A signer that uses a key alone
//! requires cosignatures from a majority of seven. Two signers that use a key together require
//! eight, so that one malicious witness can't give two histories enough cosignatures.

use strongroom_domain::freeze::{self, FreezeScope};
use strongroom_domain::governance::{LogRolledBack, Rollback};
use strongroom_domain::proposal::Unfreeze;
use strongroom_domain::protocol::{SignerRequest, SignerResponse};
use strongroom_domain::{Command, FreezeId, Head, Network, Timestamp, TransferId};
use strongroom_domain_testkit::{
    TestLedger,
    builders::rollback_certificate,
    names::{ANN, BEN, OLA, clock},
};
use strongroom_sandbox::deployment::Binaries;
use strongroom_signer_testkit::{LedgerExt as _, TestWallet};
use uuid::Uuid;

use super::catalog::{assert_response, case};
use super::cluster::Cluster;
use super::governed::propose_and_approve;
use super::link::{Link, start_signing_request};

/// More than the ten minutes for which a cosignature counts.
const TOO_OLD_MICROS: u64 = 700_000_000;

#[track_caller]
fn cosigned(response: SignerResponse) -> String {
    match response {
        SignerResponse::Cosigned { signature } => signature,
        other => panic!("not cosigned: {other:?}"),
    }
}

/// Appends an honest withdrawal, ready to be signed, to a copy of the log. Each call yields a
/// different history.
fn branch(ledger: &TestLedger, wallet: &TestWallet) -> (TestLedger, TransferId) {
    let mut ledger = ledger.clone();
    let transfer = wallet.signable_withdrawal(&mut ledger).intent.transfer;
    (ledger, transfer)
}

fn follow(cluster: &Cluster, signer: usize, ledger: &TestLedger) -> Link {
    let mut link = cluster.link(signer);
    let from = link.head().position;
    link.follow(&ledger.after(from));
    link
}

#[test]
fn signers_sign_for_at_most_one_of_two_histories() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let common = cluster.ledger.clone();
    let (first, paid) = branch(&common, &wallet);
    let (second, stolen) = branch(&common, &wallet);
    // Of thirteen witnesses, eight see the first history: signers 0, 2 and 3, and five outside
    // ones. Signer 1 and five outside ones see the second, so one witness cosigns both.
    let mut note = first.witnessed(0..5).to_string();
    for signer in [0, 2, 3] {
        note += &cosigned(follow(&cluster, signer, &first).request(&first.cosign(0)));
    }
    let mut link = follow(&cluster, 1, &second);
    let alone = cosigned(link.request(&second.cosign(0)));
    let too_few = format!("{}{alone}", second.witnessed(4..9));
    let response = link.request(&SignerRequest::Checkpoint { checkpoint: too_few });
    assert_response(
        case!("a checkpoint with one cosignature too few", Refused(SignerCheckpoint)),
        &response,
    );
    assert_response(
        case!("a transfer that too few witnesses have seen", Refused(SignerNotWitnessed)),
        &link.start_signing(stolen, 1),
    );
    let size = second.head().position.get();
    assert_response(
        case!("cosigning the first history, after following the second", Refused(SignerLogFork)),
        &link.request(&first.cosign(size)),
    );
    assert_response(
        case!("cosigning the second history, after following the first", Refused(SignerLogFork)),
        &cluster.link(0).request(&second.cosign(size)),
    );

    let shown = SignerRequest::Checkpoint { checkpoint: note };
    assert_eq!(cluster.link(0).request(&shown), SignerResponse::Witnessed { size });
    let response = cluster.link(0).start_signing(paid, 1);
    assert!(matches!(response, SignerResponse::Stepped { .. }), "{response:?}");
    // Signer 1 stops when it gets a checkpoint of the other history with enough cosignatures.
    for request in [shown, start_signing_request(stolen, 1), second.cosign(size)] {
        let response = link.request(&request);
        let SignerResponse::Corrupt { reason, .. } = &response else { panic!("{response:?}") };
        assert_eq!(reason.code(), "signer_log_forked", "{reason}");
        assert_response(
            case!("a witnessed checkpoint of the history that the signer didn't follow", Corrupt),
            &response,
        );
    }
    // Signer 1 needs an operator, but the other participants of the same key can pay.
    cluster.ledger = first;
    let mut others = wallet.clone();
    others.signers = vec![cluster.id(0), cluster.id(2)];
    cluster.assert_signs_withdrawal(&others);
}

#[test]
fn nothing_is_signed_before_enough_witnesses_have_seen_it() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let early = cluster.ledger.fully_witnessed();
    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let requests = [
        start_signing_request(transfer, 1),
        SignerRequest::SignAlone { transfer, attempt: 1 },
        SignerRequest::Abstain { transfer },
    ];
    let mut link = follow(&cluster, 0, &cluster.ledger);
    for checkpoint in [early, cluster.ledger.witnessed(0..6).to_string()] {
        link.request(&SignerRequest::Checkpoint { checkpoint });
        for request in &requests {
            let response = link.request(request);
            assert_response(
                case!(
                    "a transfer that no witnessed checkpoint covers",
                    Refused(SignerNotWitnessed)
                ),
                &response,
            );
        }
    }
    // The signer's own cosignature counts too.
    let own = cosigned(link.request(&cluster.ledger.cosign(0)));
    let checkpoint = format!("{}{own}", cluster.ledger.witnessed(0..7));
    let size = cluster.ledger.size();
    assert_eq!(
        link.request(&SignerRequest::Checkpoint { checkpoint }),
        SignerResponse::Witnessed { size }
    );
    assert!(matches!(link.request(&requests[0]), SignerResponse::Stepped { .. }));
    cluster.restart(0);
    let response = cluster.link(0).request(&requests[0]);
    assert_response(
        case!(
            "a transfer whose checkpoint was shown before a restart",
            Refused(SignerNotWitnessed)
        ),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn a_server_can_hide_a_freeze_for_ten_minutes_at_most() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let shown = cluster.ledger.clone();
    // The server shows the signer the log from before the freeze. Honest witnesses have seen the
    // freeze and cosign nothing shorter, so the server has only their earlier cosignatures.
    let freeze = FreezeId(Uuid::now_v7());
    let scope = FreezeScope::Everything;
    let reason = "the server was stolen".to_owned();
    cluster.ledger.run(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason }));
    let size = shown.size();
    let witnesses = shown.witness_count();
    let mut link = follow(&cluster, 0, &shown);
    for (case, at) in [
        (
            case!(
                "a freeze hidden behind a checkpoint that is over ten minutes old",
                Refused(SignerCheckpointStale)
            ),
            clock().micros() - TOO_OLD_MICROS,
        ),
        (
            case!("a freeze hidden behind postdated cosignatures", Refused(SignerCheckpointStale)),
            clock().micros() + TOO_OLD_MICROS,
        ),
    ] {
        let request = shown.witnessed_then(size, 0..witnesses, Timestamp::from_micros(at));
        assert_eq!(link.request(&request), SignerResponse::Witnessed { size });
        assert_response(case, &link.start_signing(transfer, 1));
    }
    cluster.ledger = shown;
    cluster.assert_signs_withdrawal(&wallet);
}

/// Seven of thirteen witnesses are enough for a key that one signer uses. For a key of two signers
/// they aren't: two histories could have seven cosignatures each if a single witness cosigned both.
#[test]
fn a_key_of_several_signers_needs_more_than_a_majority() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let size = cluster.ledger.size();
    let mut link = follow(&cluster, 0, &cluster.ledger);
    let seven = cluster.ledger.witnessed_then(size, 0..7, clock());
    assert_eq!(link.request(&seven), SignerResponse::Witnessed { size });
    assert_response(
        case!(
            "an MPC key, with only enough cosignatures for a single key",
            Refused(SignerNotWitnessed)
        ),
        &link.start_signing(transfer, 1),
    );
    // The eighth cosignature may come with another checkpoint.
    link.request(&cluster.ledger.witnessed_then(size, 1..8, clock()));
    assert!(matches!(link.start_signing(transfer, 1), SignerResponse::Stepped { .. }));
    cluster.assert_signs_withdrawal(&wallet);
}

/// Returns a rollback certificate, signed by two quorum members, to continue the log from the end
/// of `ledger` even if later entries are witnessed.
pub(super) fn certificate(ledger: &TestLedger, abandoned: Head) -> LogRolledBack {
    let active_governance = ledger.state.governance.in_force().unwrap();
    let log = active_governance.log;
    let number = active_governance.rollbacks + 1;
    let (abandoned, from) = (abandoned.position, ledger.head());
    let rollback = Rollback { log, number, abandoned, from, abandons_witnessed: true };
    rollback_certificate(rollback, &[ANN, BEN])
}

/// Runs `strongroom-signer rollback`, as an operator does.
pub(super) fn roll_back(cluster: &Cluster, signer: usize, certificate: &LogRolledBack) -> bool {
    let data = &cluster.signers[signer].data;
    let file = data.with_extension("certificate.json");
    std::fs::write(&file, serde_json::to_vec_pretty(certificate).unwrap()).unwrap();
    let mut command = Binaries::built().signer();
    command.arg("rollback").arg("--data").arg(data).arg("--certificate").arg(&file);
    command.output().unwrap().status.success()
}

/// Records the rollback, and has the quorum lift its freeze without looking for lost payments.
pub(super) fn resume(ledger: &mut TestLedger, certificate: LogRolledBack) {
    let freezes = [certificate.to_freeze().freeze].into();
    ledger.run(Command::RollBackLog(certificate));
    propose_and_approve(ledger, Unfreeze { freezes }.into());
}

#[test]
fn a_rolled_back_log_needs_a_quorums_certificate() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    cluster.assert_signs_withdrawal(&wallet);
    let restored = cluster.ledger.clone();
    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    for signer in 0..cluster.signers.len() {
        cosigned(cluster.synced_signer(signer).request(&cluster.ledger.cosign(0)));
    }
    assert!(matches!(
        cluster.synced_signer(0).start_signing(transfer, 1),
        SignerResponse::Stepped { .. }
    ));
    let lost = cluster.ledger.head();
    let size = cluster.ledger.size();

    let (other, _) = branch(&restored, &wallet);
    let entries = other.after(restored.head().position);
    assert_response(
        case!("a forked log without a rollback certificate", Refused(SignerLogFork)),
        &cluster.link(0).send_entries(&entries),
    );
    let response = cluster.link(0).request(&restored.cosign(0));
    assert_eq!(response, SignerResponse::WitnessConflict { size });
    let agreed = certificate(&restored, lost);
    assert!(!roll_back(&cluster, 0, &agreed), "not while it runs");
    let mut forged = agreed.clone();
    forged.signatures.pop();
    let no_override = Rollback { abandons_witnessed: false, ..agreed.rollback.clone() };
    let no_override = rollback_certificate(no_override, &[ANN, BEN]);
    for signer in 0..cluster.signers.len() {
        cluster.signers[signer].kill();
        assert!(!roll_back(&cluster, signer, &forged), "one of two is no quorum");
        assert!(!roll_back(&cluster, signer, &no_override), "the entries are witnessed");
        assert!(roll_back(&cluster, signer, &agreed));
        cluster.signers[signer].start();
        assert_eq!(cluster.link(signer).head(), restored.head());
        let response = cluster.link(signer).send_entries(&entries);
        assert_response(
            case!("another entry in place of the approved rollback", Refused(LogRollback)),
            &response,
        );
    }
    // The log continues with the rollback as its next entry, and has a new name.
    cluster.ledger = restored;
    resume(&mut cluster.ledger, agreed);
    cluster.assert_signs_withdrawal(&wallet);
    cosigned(cluster.synced_signer(0).request(&cluster.ledger.cosign(0)));
    let journal = std::fs::read_to_string(cluster.signers[0].data.join("journal")).unwrap();
    let maybe_signed =
        |line: &&str| line.contains("maybe_signed") && line.contains(&transfer.to_string());
    assert!(journal.lines().any(|line| maybe_signed(&line)), "what was recorded is not forgotten");
}
