//! The same request many times, two servers at once, and a signer restored from an old disk. In
//! every case, signers must sign only one transaction.
//!
//! Before it signs, a signer writes a `maybe_signed` record to its *journal*. It also requires a
//! checkpoint of the log that enough *witnesses* (signers and outside parties) have cosigned.

use std::collections::BTreeSet;
use std::path::Path;
use strongroom_domain::protocol::{SessionPurpose, SignerRequest, SignerResponse};
use strongroom_domain::{Network, Spends};
use strongroom_domain_testkit::names::clock;
use strongroom_signer_testkit::{LedgerExt as _, wallet::FEE};

use super::catalog::{assert_nothing_new, assert_response, case};
use super::cluster::{Cluster, HSM};
use super::link::start_signing_request;
use super::protocols::{ProtocolMessages, SIGNERS, random_session, send_round};

/// Number of simultaneous requests.
const AT_ONCE: usize = 8;

/// How many different attempts the signer recorded. Simultaneous requests may each write the same
/// one to the journal.
fn maybe_signed(cluster: &Cluster, signer: usize) -> usize {
    let journal = std::fs::read_to_string(cluster.signers[signer].data.join("journal")).unwrap();
    // A line is `checksum sequence batch remaining json`, and the JSON is the record.
    let records = journal.lines().filter_map(|line| line.splitn(5, ' ').nth(4));
    records.filter(|record| record.contains("maybe_signed")).collect::<BTreeSet<_>>().len()
}

/// Sends a signer the rest of the honest log, and a witnessed checkpoint of it.
fn catch_up(cluster: &Cluster, signer: usize) {
    drop(cluster.synced_signer(signer));
}

#[test]
fn eight_identical_requests_at_once_record_one_attempt() {
    let mut cluster = Cluster::start(clock());
    let ethereum = cluster.create_wallet(Network::ETHEREUM_DEV);
    let litecoin = cluster.create_wallet(Network::LITECOIN_REGTEST);
    // The HSM has the whole key. `signable_withdrawal` logs a withdrawal up to the point where
    // signers can sign it.
    let transfer = ethereum.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    catch_up(&cluster, HSM);
    let before = maybe_signed(&cluster, HSM);
    let signed: BTreeSet<_> =
        at_once(&cluster, HSM, &SignerRequest::SignAlone { transfer, attempt: 1 })
            .into_iter()
            .map(|response| match response {
                SignerResponse::Signatures { signatures } => signatures,
                other => panic!("{other:?}"),
            })
            .collect();
    assert!(!signed.is_empty());
    assert_nothing_new(
        case!("eight identical requests at once, for a key in an HSM", NothingNew),
        maybe_signed(&cluster, HSM) == before + 1,
    );
    cluster.assert_signs_withdrawal(&ethereum);

    // Signer 0 has a share, so the request begins a signing session.
    let transfer = litecoin.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    catch_up(&cluster, 0);
    let before = maybe_signed(&cluster, 0);
    let responses = at_once(&cluster, 0, &start_signing_request(transfer, 1));
    let (begun, others): (Vec<_>, Vec<_>) =
        responses.iter().partition(|response| matches!(response, SignerResponse::Stepped { .. }));
    assert_eq!(begun.len(), 1, "a session begins once: {responses:?}");
    assert!(
        others.iter().all(|response| matches!(response, SignerResponse::Refused(_))),
        "{others:?}"
    );
    assert_nothing_new(
        case!("eight identical requests at once, for an MPC key", NothingNew),
        maybe_signed(&cluster, 0) == before + 1,
    );
    cluster.assert_signs_withdrawal(&litecoin);
}

fn at_once(cluster: &Cluster, signer: usize, request: &SignerRequest) -> Vec<SignerResponse> {
    let links: Vec<_> = (0..AT_ONCE).map(|_| cluster.link(signer)).collect();
    std::thread::scope(|scope| {
        let threads: Vec<_> =
            links.into_iter().map(|mut link| scope.spawn(move || link.request(request))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

#[test]
fn only_one_of_two_servers_gets_partial_signatures() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let work = SessionPurpose::Attempt { transfer, attempt: 1 };
    let first_session = random_session();
    let second_session = random_session();
    let (first, _) =
        cluster.run_round(&SIGNERS, work, &first_session, 1, &ProtocolMessages::default());
    let (_second, _) =
        cluster.run_round(&SIGNERS, work, &second_session, 1, &ProtocolMessages::default());
    // For each attempt, a signer continues only the newest session.
    for signer in SIGNERS {
        let response =
            send_round(&mut cluster.synced_signer(signer), work, &first_session, 2, first.clone());
        assert_response(
            case!("round two of the older of two servers' sessions", Refused(SignerProtocol)),
            &response,
        );
        // One server's session with the other server's commitments.
        let response =
            send_round(&mut cluster.synced_signer(signer), work, &second_session, 2, first.clone());
        assert_response(
            case!(
                "the second server's session with the first one's commitments",
                Refused(SignerProtocol)
            ),
            &response,
        );
    }
    cluster.assert_signs_withdrawal(&wallet);
}

fn copy(from: &Path, to: &Path) {
    strongroom_secrets::make_private_directory(to).unwrap();
    for file in std::fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        assert!(file.file_type().unwrap().is_file(), "{:?}", file.path());
        std::fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

/// The signer has lost what it recorded since, but still signs only for the history that the
/// witnesses have seen.
#[test]
fn a_signer_from_an_old_disk_image_signs_no_other_history() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    cluster.assert_signs_withdrawal(&wallet);
    let image = cluster.root.path().join("image");
    cluster.signers[0].kill();
    copy(&cluster.signers[0].data, &image);
    cluster.signers[0].start();
    // The signer records an attempt after the image was taken, and then loses its disk.
    let common = cluster.ledger.clone();
    let utxo = wallet.fund(&mut cluster.ledger);
    let request = wallet.request_and_approve(&mut cluster.ledger);
    wallet.authorize_honestly(&mut cluster.ledger, &request, &utxo);
    let transfer = request.intent.transfer;
    assert!(matches!(
        cluster.synced_signer(0).start_signing(transfer, 1),
        SignerResponse::Stepped { .. }
    ));
    cluster.signers[0].kill();
    let data = cluster.signers[0].data.clone();
    std::fs::remove_dir_all(&data).unwrap();
    copy(&image, &data);
    cluster.signers[0].start();

    // The server shows it another history, which forks where the image was taken.
    let mut other = common;
    let stolen = wallet.signable_withdrawal(&mut other).intent.transfer;
    let mut link = cluster.link(0);
    let head = link.head();
    link.follow(&other.after(head.position));
    assert_response(
        case!("a forked log, after a restore from an old disk image", Refused(SignerNotWitnessed)),
        &link.start_signing(stolen, 1),
    );
    // Four cosignatures are fewer than half: this log has over twice as many outside witnesses as
    // signers.
    let few = other.witnessed(0..4).to_string();
    let response = link.request(&SignerRequest::Checkpoint { checkpoint: few });
    assert_response(
        case!("a checkpoint of that fork with too few cosignatures", Refused(SignerCheckpoint)),
        &response,
    );
    // The restored signer followed a forged log, so its operator restores the disk again.
    cluster.signers[0].kill();
    std::fs::remove_dir_all(&data).unwrap();
    copy(&image, &data);
    cluster.signers[0].start();
    // The same attempt is the same transaction.
    assert!(matches!(
        cluster.synced_signer(0).start_signing(transfer, 1),
        SignerResponse::Stepped { .. }
    ));
    let mut attempt = wallet.attempt(wallet.psbt(&request.intent, &utxo, 2 * FEE), 2 * FEE);
    attempt.attempt = 2;
    let spends = Spends::Utxos(vec![utxo.outpoint.clone()]);
    wallet.authorize(&mut cluster.ledger, &request, attempt, spends);
    assert_response(
        case!("a replaced attempt, after a restore from an old disk image", Refused(AttemptState)),
        &cluster.synced_signer(0).start_signing(transfer, 1),
    );
    cluster.assert_signs_withdrawal(&wallet);
}
