//! FROST's second round with an invalid first round. In the first round each signer commits to a
//! nonce, and in the second it signs with it. Two partial signatures with one nonce could reveal
//! the signer's share, so a nonce produces at most one, whatever a compromised server sends.
//!
//! To add a case, add an `attack!` to [`tampered_second_rounds`].

use strongroom_domain::protocol::{SessionPurpose, SignerBroadcast, SignerRequest, SignerResponse};
use strongroom_domain::transfer::{Abstention, Failed, TransferEvent};
use strongroom_domain::{Bytes, Command, Network, SignerId, Stream, TransferId};
use strongroom_domain_testkit::names::{any_failure, clock};
use strongroom_signer_testkit::{LedgerExt as _, wallet::FEE};

use super::catalog::{Attack, assert_response, attack, case};
use super::cluster::Cluster;
use super::forgery::Forgery as _;
use super::protocols::{ProtocolMessages, SIGNERS, random_session, send_round};
use super::stuck::canceled;

/// The results of an honest first round, and values for wrong second rounds.
struct FirstRound {
    transfer: TransferId,
    session: Bytes,
    /// A session that only the other signer has started.
    other_session: Bytes,
    committed: Vec<SignerBroadcast>,
    /// A signer outside the session.
    stranger: SignerId,
}

/// Returns the wrong input of a second round.
type Tamper = fn(&FirstRound) -> (Bytes, Vec<SignerBroadcast>);

fn tampered_second_rounds() -> Vec<Attack<Tamper>> {
    vec![
        attack!("an unknown session", Refused(SignerProtocol), |round| (
            Bytes(vec![1; 16]),
            round.committed.clone()
        )),
        attack!("no session", Refused(SignerProtocol), |round| (
            Bytes::default(),
            round.committed.clone()
        )),
        attack!("the other signer's session", Refused(SignerProtocol), |round| {
            (round.other_session.clone(), round.committed.clone())
        }),
        attack!("a non-participant's commitments", Refused(SignerProtocol), |round| {
            let mut committed = round.committed.clone();
            committed[1].signer = round.stranger;
            (round.session.clone(), committed)
        }),
        attack!("a non-participant's commitments added", Refused(SignerProtocol), |round| {
            let mut committed = round.committed.clone();
            committed.push(SignerBroadcast { signer: round.stranger, ..committed[1].clone() });
            (round.session.clone(), committed)
        }),
        attack!("own commitments alone", Refused(SignerProtocol), |round| {
            (round.session.clone(), round.committed[..1].to_vec())
        }),
        attack!("own commitments twice", Refused(SignerProtocol), |round| {
            let own = round.committed[0].clone();
            (round.session.clone(), vec![own.clone(), own])
        }),
        attack!("own commitments altered", Refused(SignerProtocol), |round| {
            let mut committed = round.committed.clone();
            committed[0].message = committed[1].message.clone();
            (round.session.clone(), committed)
        }),
        attack!("own commitments missing", Refused(SignerProtocol), |round| {
            (round.session.clone(), round.committed[1..].to_vec())
        }),
        attack!("a commitment too many", Refused(SignerProtocol), |round| {
            let mut committed = round.committed.clone();
            let message = committed[1].message.0.clone();
            committed[1].message.0.extend(message);
            (round.session.clone(), committed)
        }),
        attack!("a commitment too few", Refused(SignerProtocol), |round| {
            let mut committed = round.committed.clone();
            committed[1].message.0.clear();
            (round.session.clone(), committed)
        }),
        // Each commitment follows its length (4 bytes).
        attack!("commitments that aren't curve points", Refused(SignerProtocol), |round| {
            let mut committed = round.committed.clone();
            committed[1].message.0[4..].fill(0xff);
            (round.session.clone(), committed)
        }),
        attack!("commitments of zeros", Refused(SignerProtocol), |round| {
            let mut committed = round.committed.clone();
            committed[1].message.0[4..].fill(0);
            (round.session.clone(), committed)
        }),
        attack!("truncated commitments", Refused(SignerProtocol), |round| {
            let mut committed = round.committed.clone();
            committed[1].message.0.truncate(20);
            (round.session.clone(), committed)
        }),
    ]
}

/// Asks the first signer for its second round.
fn second_round(
    cluster: &Cluster,
    transfer: TransferId,
    attempt: u32,
    session: &Bytes,
    broadcasts: Vec<SignerBroadcast>,
) -> SignerResponse {
    let messages = ProtocolMessages { broadcasts, private_messages: Vec::new() };
    send_round(
        &mut cluster.synced_signer(0),
        SessionPurpose::Attempt { transfer, attempt },
        session,
        2,
        messages,
    )
}

fn run_first_round(cluster: &Cluster, transfer: TransferId) -> FirstRound {
    let work = SessionPurpose::Attempt { transfer, attempt: 1 };
    let (session, other_session) = (random_session(), random_session());
    cluster.run_round(&SIGNERS[1..], work, &other_session, 1, &ProtocolMessages::default());
    let (messages, others) =
        cluster.run_round(&SIGNERS, work, &session, 1, &ProtocolMessages::default());
    assert!(others.is_empty(), "{others:?}");
    FirstRound {
        transfer,
        session,
        other_session,
        committed: messages.broadcasts,
        stranger: cluster.id(2),
    }
}

#[test]
fn a_second_round_refuses_other_first_rounds() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let other = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    for Attack { case, tamper } in tampered_second_rounds() {
        let round = run_first_round(&cluster, transfer);
        let (session, broadcasts) = tamper(&round);
        let response = second_round(&cluster, round.transfer, 1, &session, broadcasts);
        assert_response(case, &response);
        cluster.assert_signs_withdrawal(&wallet);
    }

    let first = run_first_round(&cluster, transfer);
    let second = run_first_round(&cluster, other);
    let response = second_round(&cluster, transfer, 1, &second.session, second.committed.clone());
    assert_response(case!("another transfer's session", Refused(SignerProtocol)), &response);
    cluster.assert_signs_withdrawal(&wallet);
    let mixed = vec![first.committed[0].clone(), second.committed[1].clone()];
    // With the right signer but another hash, the partial signature is useless and the nonce is
    // used up.
    let response = second_round(&cluster, transfer, 1, &first.session, mixed.clone());
    assert!(matches!(response, SignerResponse::Stepped { .. }));
    assert_response(
        case!("round two twice", Refused(SignerProtocol)),
        &second_round(&cluster, transfer, 1, &first.session, mixed),
    );
    cluster.assert_signs_withdrawal(&wallet);
    let response = second_round(&cluster, transfer, 1, &first.session, first.committed);
    assert_response(
        case!("round two again, with other commitments", Refused(SignerProtocol)),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);

    let first = run_first_round(&cluster, transfer);
    let second = run_first_round(&cluster, transfer);
    let response = second_round(&cluster, transfer, 1, &first.session, first.committed);
    assert_response(case!("a superseded session", Refused(SignerProtocol)), &response);
    cluster.assert_signs_withdrawal(&wallet);
    cluster.restart(0);
    let response = second_round(&cluster, transfer, 1, &second.session, second.committed);
    assert_response(case!("a session from before a restart", Refused(SignerProtocol)), &response);
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn a_second_round_of_a_replaced_attempt_is_refused() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let utxo = wallet.fund(&mut cluster.ledger);
    let request = wallet.request_and_approve(&mut cluster.ledger);
    wallet.authorize_honestly(&mut cluster.ledger, &request, &utxo);
    let transfer = request.intent.transfer;
    let begun = run_first_round(&cluster, transfer);

    let (mut attempt, spends) = wallet.honest_attempt(&cluster.ledger, &request, &utxo);
    attempt.attempt = 2;
    attempt.unsigned = wallet.psbt(&request.intent, &utxo, 2 * FEE);
    attempt.fee = strongroom_domain::Amount::new(2 * FEE);
    wallet.authorize(&mut cluster.ledger, &request, attempt, spends);
    let response = second_round(&cluster, transfer, 1, &begun.session, begun.committed.clone());
    assert_response(
        case!("round two of an attempt that was replaced", Refused(AttemptState)),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);
    let response = second_round(&cluster, transfer, 2, &begun.session, begun.committed);
    assert_response(
        case!("the first attempt's session under the second's number", Refused(SignerProtocol)),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);

    let other = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let utxo = wallet.fund(&mut cluster.ledger);
    let request = wallet.request_and_approve(&mut cluster.ledger);
    wallet.authorize_honestly(&mut cluster.ledger, &request, &utxo);
    let transfer = request.intent.transfer;
    let begun = run_first_round(&cluster, transfer);
    canceled(&mut cluster, &wallet, &request, &utxo);
    let response = second_round(&cluster, transfer, 1, &begun.session, begun.committed);
    assert_response(
        case!("round two after the transfer was canceled", Refused(SignerProtocol)),
        &response,
    );
    cluster.assert_signs_withdrawal(&other);
}

/// Returns a signer's *abstention*: its signed promise that it has not signed the transfer and
/// never will.
fn abstain(cluster: &mut Cluster, signer: usize, transfer: TransferId) -> Abstention {
    match cluster.synced_signer(signer).request(&SignerRequest::Abstain { transfer }) {
        SignerResponse::Abstained { signature } => {
            Abstention { signer: cluster.id(signer), signature }
        }
        other => panic!("signer {signer} did not abstain: {other:?}"),
    }
}

#[test]
fn a_signer_either_records_an_attempt_or_abstains() {
    let mut cluster = Cluster::start(clock());
    let [wallet, other] = [(); 2].map(|()| cluster.create_wallet(Network::LITECOIN_REGTEST));
    let utxo = wallet.fund(&mut cluster.ledger);
    let request = wallet.request_and_approve(&mut cluster.ledger);
    wallet.authorize_honestly(&mut cluster.ledger, &request, &utxo);
    let transfer = request.intent.transfer;
    let SignerResponse::Stepped { .. } = cluster.synced_signer(0).start_signing(transfer, 1) else {
        panic!()
    };
    for restarted in [false, true] {
        if restarted {
            cluster.restart(0);
            cluster.restart(1);
        }
        let response = cluster.synced_signer(0).request(&SignerRequest::Abstain { transfer });
        assert_response(
            case!(
                "an abstention after the signer recorded the attempt",
                Refused(SignerAttemptConflict)
            ),
            &response,
        );
        cluster.assert_signs_withdrawal(&wallet);
        let first = abstain(&mut cluster, 1, transfer);
        assert_eq!(first, abstain(&mut cluster, 1, transfer), "the same word each time");
        let response = cluster.synced_signer(1).start_signing(transfer, 1);
        assert_response(
            case!("an attempt after the signer abstained", Refused(SignerAttemptConflict)),
            &response,
        );
        cluster.assert_signs_withdrawal(&wallet);
    }
    let unknown = TransferId(uuid::Uuid::now_v7());
    let response = cluster.synced_signer(0).request(&SignerRequest::Abstain { transfer: unknown });
    assert_response(
        case!("an abstention from a transfer that was never requested", Refused(SignerLogBehind)),
        &response,
    );
    cluster.assert_signs_withdrawal(&wallet);
    // Two of the three participants abstain. But the third was never asked to sign, and the first
    // was.
    let abstentions = vec![abstain(&mut cluster, 1, transfer), abstain(&mut cluster, 2, transfer)];
    let failed = Failed { reason: any_failure(), abstentions, on_chain: None };
    let Failed { reason, abstentions, .. } = failed.clone();
    let command = Command::FailTransfer { transfer, reason, abstentions };
    let before = cluster.ledger.head().position;
    let mut fork = cluster.ledger.clone();
    fork.force_event(command, Stream::Transfer(transfer), TransferEvent::from(failed));
    cluster.assert_rejects_entries(
        case!(
            "a failure without the abstention of a signer that may have signed",
            Stops(TransferAbstentions)
        ),
        &fork.after(before),
    );
    // A participant that abstained signs the cancellation.
    canceled(&mut cluster, &wallet, &request, &utxo);
    cluster.assert_signs_withdrawal(&other);
}

#[test]
fn a_key_signs_by_its_own_protocol_and_with_its_own_participants() {
    let mut cluster = Cluster::start(clock());
    let utxos = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let account = cluster.create_wallet(Network::ETHEREUM_DEV);
    let by_shares = utxos.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let by_hsm = account.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let hsm = super::cluster::HSM;
    let response = cluster.synced_signer(0).sign_alone(by_shares, 1);
    assert_response(
        case!("a single-key signature from an MPC participant", Refused(SignerProtocol)),
        &response,
    );
    cluster.assert_signs_withdrawal(&utxos);
    let response = cluster.synced_signer(hsm).start_signing(by_hsm, 1);
    assert_response(case!("round one for a key in an HSM", Refused(SignerProtocol)), &response);
    cluster.assert_signs_withdrawal(&account);
    assert_response(
        case!("a participant that the attempt doesn't name", Refused(SignerNotInSet)),
        &cluster.synced_signer(2).start_signing(by_shares, 1),
    );
    cluster.assert_signs_withdrawal(&utxos);
    assert_response(
        case!("a signer without a share of the key", Refused(SignerNotInSet)),
        &cluster.synced_signer(hsm).start_signing(by_shares, 1),
    );
    cluster.assert_signs_withdrawal(&utxos);
    cluster.assert_signs_withdrawal(&utxos);
    assert_response(
        case!("a signer whose HSM doesn't have the key", Refused(SignerNotInSet)),
        &cluster.synced_signer(0).sign_alone(by_hsm, 1),
    );
    let work = SessionPurpose::Attempt { transfer: by_hsm, attempt: 1 };
    let response = send_round(
        &mut cluster.synced_signer(hsm),
        work,
        &random_session(),
        2,
        ProtocolMessages::default(),
    );
    assert_response(case!("round two for a key in an HSM", Refused(SignerProtocol)), &response);
    cluster.assert_signs_withdrawal(&account);
    cluster.assert_signs_withdrawal(&utxos);
    cluster.assert_signs_withdrawal(&account);
}
