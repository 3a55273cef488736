//! Proofs that a compromised server requests: for another key, epoch or session, from signers
//! without a share, or to obtain a signature over something else. Signers refuse each, and then
//! produce an honest proof.
//!
//! The shares of each *epoch* (generation of a key's shares) sign one proof of possession, which
//! shows that they work. For each proof of reserves, which is also numbered by an `epoch`, a key
//! signs one message about its wallet.

use std::collections::BTreeMap;

use strongroom_chains::bitcoin::multisig::{CosignerSet, PartialSignatures, UnsignedTx};
use strongroom_chains::proof_of_possession::{payload, verify_proof};
use strongroom_chains::{Sender, WalletContext, messages};
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::key::{
    CosignerProven, Halted, KeyScheme, PossessionStatus, Protocol, Proven,
};
use strongroom_domain::proposal::ProveReserves;
use strongroom_domain::protocol::{SessionPurpose, SignerBroadcast, SignerRequest, SignerResponse};
use strongroom_domain::reserves::{self, Committed, Counted, OnChain, Tree};
use strongroom_domain::{
    Amount, Bytes, Command, Digest, KeyId, Network, SignerId, TransferId, approval_message,
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::placeholder_proof,
    names::{OLA, clock},
};
use strongroom_signer_testkit::TestWallet;
use uuid::Uuid;

use super::catalog::{Attack, Case, assert_response, attack, case};
use super::cluster::{Cluster, HSM};
use super::governed::propose_and_approve;
use super::protocols::{self, PARTICIPANTS, PROTOCOLS, SIGNERS};

/// Creates an unproven key of three signers.
pub(super) fn unproven_key(cluster: &mut Cluster, protocol: Protocol) -> KeyId {
    cluster.run_ceremony(protocol, &PARTICIPANTS)
}

fn empty_broadcasts(signers: &[SignerId]) -> Vec<SignerBroadcast> {
    let empty = |signer: &SignerId| SignerBroadcast { signer: *signer, message: Bytes::default() };
    signers.iter().map(empty).collect()
}

fn proof_round(
    key: KeyId,
    epoch: u32,
    session: &Bytes,
    round: u16,
    broadcasts: Vec<SignerBroadcast>,
) -> SignerRequest {
    let work = SessionPurpose::Proof { key, epoch };
    let session = session.clone();
    SignerRequest::Step { work, session, round, broadcasts, private_messages: Vec::new() }
}

/// Returns a session name. Each number can start only one session.
pub(super) fn numbered_session(n: u8) -> Bytes {
    Bytes(vec![n; 16])
}

fn message(response: SignerResponse) -> Bytes {
    match response {
        SignerResponse::Stepped { message, .. } => message,
        other => panic!("{other:?}"),
    }
}

/// The first messages of both participants of a FROST key.
fn committed(cluster: &Cluster, key: KeyId, name: &Bytes) -> Vec<SignerBroadcast> {
    let ids = [cluster.id(0), cluster.id(1)];
    let broadcast = |signer: usize| {
        let message = message(cluster.synced_signer(signer).request(&proof_round(
            key,
            1,
            name,
            1,
            empty_broadcasts(&ids),
        )));
        SignerBroadcast { signer: cluster.id(signer), message }
    };
    vec![broadcast(0), broadcast(1)]
}

#[test]
fn a_proof_is_made_once_for_a_key_that_has_to_prove_itself() {
    let mut cluster = Cluster::start(clock());
    let old = cluster.create_wallet(Network::LITECOIN_REGTEST);
    for protocol in PROTOCOLS {
        let key = unproven_key(&mut cluster, protocol);
        let ids = [cluster.id(0), cluster.id(1)];
        let target = ids[0];
        let other = ids[1];
        let stranger = cluster.id(3);
        let first: Vec<(Case, SignerRequest)> = vec![
            (
                case!("a proof for an unknown key", Refused(SignerLogBehind)),
                proof_round(
                    KeyId(Uuid::now_v7()),
                    1,
                    &numbered_session(1),
                    1,
                    empty_broadcasts(&ids),
                ),
            ),
            (
                case!("a proof for a future epoch", Refused(SignerKey)),
                proof_round(key, 2, &numbered_session(1), 1, empty_broadcasts(&ids)),
            ),
            (
                case!("a proof for epoch 0", Refused(SignerKey)),
                proof_round(key, 0, &numbered_session(1), 1, empty_broadcasts(&ids)),
            ),
            (
                case!("a proof without a session ID", Refused(SignerProtocol)),
                proof_round(key, 1, &Bytes::default(), 1, empty_broadcasts(&ids)),
            ),
            (
                case!("a proof by one signer", Refused(SignerProtocol)),
                proof_round(key, 1, &numbered_session(1), 1, empty_broadcasts(&[target])),
            ),
            (
                case!("a proof by one signer twice", Refused(SignerProtocol)),
                proof_round(key, 1, &numbered_session(1), 1, empty_broadcasts(&[target, target])),
            ),
            (
                case!("a proof by other signers", Refused(SignerProtocol)),
                proof_round(
                    key,
                    1,
                    &numbered_session(1),
                    1,
                    empty_broadcasts(&[other, cluster.id(2)]),
                ),
            ),
            (
                case!("a proof with a non-participant", Refused(SignerProtocol)),
                proof_round(key, 1, &numbered_session(1), 1, empty_broadcasts(&[target, stranger])),
            ),
            (
                case!("a proof by all three signers", Refused(SignerProtocol)),
                proof_round(
                    key,
                    1,
                    &numbered_session(1),
                    1,
                    empty_broadcasts(&[target, other, cluster.id(2)]),
                ),
            ),
            (
                case!("round two before round one", Refused(SignerProtocol)),
                proof_round(key, 1, &numbered_session(1), 2, empty_broadcasts(&ids)),
            ),
            (
                case!("round three", Refused(SignerProtocol)),
                proof_round(key, 1, &numbered_session(1), 3, empty_broadcasts(&ids)),
            ),
            (
                case!("round zero", Refused(SignerProtocol)),
                proof_round(key, 1, &numbered_session(1), 0, empty_broadcasts(&ids)),
            ),
        ];
        for (case, request) in first {
            assert_response(case, &cluster.synced_signer(0).request(&request));
            cluster.assert_signs_withdrawal(&old);
        }
        let begun = cluster.synced_signer(0).request(&proof_round(
            key,
            1,
            &numbered_session(2),
            1,
            empty_broadcasts(&ids),
        ));
        assert!(matches!(begun, SignerResponse::Stepped { .. }), "{begun:?}");
        let again = proof_round(key, 1, &numbered_session(2), 1, empty_broadcasts(&ids));
        assert_response(
            case!("a session started twice", Refused(SignerProtocol)),
            &cluster.synced_signer(0).request(&again),
        );
        cluster.assert_signs_withdrawal(&old);
        if protocol != Protocol::Dkls23Secp256k1 {
            assert_refuses_tampered_commitments(&mut cluster, key, &old);
        }
        // The proof's session can't sign a transaction.
        let begun = cluster.synced_signer(0).request(&proof_round(
            key,
            1,
            &numbered_session(30),
            1,
            empty_broadcasts(&ids),
        ));
        assert!(matches!(begun, SignerResponse::Stepped { .. }), "{begun:?}");
        let sign = SignerRequest::Step {
            work: SessionPurpose::Attempt { transfer: TransferId(Uuid::now_v7()), attempt: 1 },
            session: numbered_session(30),
            round: 2,
            broadcasts: Vec::new(),
            private_messages: Vec::new(),
        };
        assert_response(
            case!("a proof's session used for a transfer", Refused(SignerProtocol)),
            &cluster.synced_signer(0).request(&sign),
        );
        cluster.assert_signs_withdrawal(&old);
        prove_possession(&mut cluster, key);
        assert_response(
            case!("a second proof of possession", Refused(SignerKey)),
            &cluster.synced_signer(0).request(&proof_round(
                key,
                1,
                &numbered_session(40),
                1,
                empty_broadcasts(&ids),
            )),
        );
        cluster.assert_signs_withdrawal(&old);
    }
}

/// Changes the commitments that a signer gets.
type Tamper = fn(&mut Vec<SignerBroadcast>, SignerId);

/// For FROST's second round. The other protocol exchanges encrypted messages.
fn assert_refuses_tampered_commitments(cluster: &mut Cluster, key: KeyId, old: &TestWallet) {
    let stranger = cluster.id(3);
    let own_commitment_altered = case!("own commitment altered", Refused(SignerProtocol));
    let attacks: Vec<Attack<Tamper>> = vec![
        Attack {
            case: own_commitment_altered,
            tamper: |broadcasts, _| {
                broadcasts[0].message = broadcasts[1].message.clone();
            },
        },
        attack!("own commitment alone", Refused(SignerProtocol), |broadcasts, _| {
            broadcasts.truncate(1);
        }),
        attack!("only the other signer's commitment", Refused(SignerProtocol), |broadcasts, _| {
            broadcasts.remove(0);
        }),
        attack!(
            "a non-participant's commitment",
            Refused(SignerProtocol),
            |broadcasts, stranger| broadcasts[1].signer = stranger
        ),
    ];
    for (number, Attack { case, tamper }) in (10..).zip(attacks) {
        let broadcasts = committed(cluster, key, &numbered_session(number));
        let mut tampered = broadcasts.clone();
        tamper(&mut tampered, stranger);
        let request = proof_round(key, 1, &numbered_session(number), 2, tampered);
        assert_response(case, &cluster.synced_signer(0).request(&request));
        cluster.assert_signs_withdrawal(old);
        let right = proof_round(key, 1, &numbered_session(number), 2, broadcasts);
        let response = cluster.synced_signer(0).request(&right);
        // Messages of signers that aren't in the session don't use up a nonce.
        if case == own_commitment_altered {
            assert_response(
                case!("a nonce that a refused round has used up", Refused(SignerProtocol)),
                &response,
            );
        } else {
            assert!(matches!(response, SignerResponse::Stepped { .. }), "{case}: {response:?}");
            assert_response(
                case!("a nonce that has signed", Refused(SignerProtocol)),
                &cluster.synced_signer(0).request(&right),
            );
        }
        cluster.assert_signs_withdrawal(old);
    }
}

/// Each participant signs its part of the proof, and the log accepts the result.
pub(super) fn prove_possession(cluster: &mut Cluster, key: KeyId) {
    let active = cluster.ledger.state.keys[&key].active().unwrap().clone();
    let epoch = active.epoch;
    let log = cluster.ledger.state.governance.in_force().unwrap().log;
    let text = approval_message::proof_of_possession(log, key, epoch, &active.public_key);
    let signatures = if active.plan.protocol.scheme() == KeyScheme::Threshold {
        let rounds = cluster.run_session(key, SessionPurpose::Proof { key, epoch }, &SIGNERS);
        let signed = cluster.combine_signatures(
            key,
            &[payload(active.plan.protocol, epoch, &text)],
            &rounds,
        );
        vec![Bytes(signed.unwrap()[0].to_vec())]
    } else {
        let participant = cluster.index(active.plan.participants[0]);
        match cluster.synced_signer(participant).request(&proof_round(
            key,
            epoch,
            &protocols::random_session(),
            1,
            Vec::new(),
        )) {
            SignerResponse::Signatures { signatures } => signatures,
            other => panic!("{other:?}"),
        }
    };
    verify_proof(&active, epoch, &text, &signatures).unwrap();
    cluster.ledger.run(Command::ProveKey { key, proven: Proven { epoch, signatures } });
    let now = cluster.ledger.state.keys[&key].active().unwrap();
    assert_eq!(now.proof, PossessionStatus::Given { epoch });
}

#[test]
fn a_forged_proof_of_possession_never_replaces_the_real_one() {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    let single_key = cluster.generate_key(Protocol::Pkcs11Secp256k1, &[HSM]);
    for key in [unproven_key(&mut cluster, Protocol::FrostSecp256k1Tr), single_key] {
        let case = case!("a forged proof of possession", Stops(KeyUnproven));
        cluster.assert_rejects_fork(case, |ledger| ledger.run(placeholder_proof(key)));
        prove_possession(&mut cluster, key);
    }
    let key = cluster.unproven_multisig_key(Protocol::MultisigP2wsh).0;
    let proven = CosignerProven { epoch: 1, cosigner: 1, signature: Bytes(vec![7; 64]) };
    cluster.assert_rejects_fork(
        case!("a forged proof of possession by a cosigner", Stops(KeyUnproven)),
        |ledger| ledger.run(Command::ProveCosigner { key, proven }),
    );
}

#[test]
fn a_quarantined_key_proves_nothing() {
    let mut cluster = Cluster::start(clock());
    let old = cluster.create_wallet(Network::LITECOIN_REGTEST);
    for protocol in PROTOCOLS {
        let key = unproven_key(&mut cluster, protocol);
        let ids = [cluster.id(0), cluster.id(1)];
        let halted = Halted { user: OLA, reason: "theft".to_owned() };
        cluster.ledger.run(Command::HaltKey { key, halted });
        let request = proof_round(key, 1, &numbered_session(1), 1, empty_broadcasts(&ids));
        assert_response(
            case!("a proof for a quarantined key", Refused(SignerKey)),
            &cluster.synced_signer(0).request(&request),
        );
        cluster.assert_signs_withdrawal(&old);
    }
}

/// Records the liabilities of the open proof of reserves, and the wallet's balance.
pub(super) fn record_liabilities_and_reserves(ledger: &mut TestLedger, wallet: &TestWallet) {
    let open = ledger.state.reserves.open().unwrap();
    let tree = Tree { depth: 1, root: Digest([7; 32]) };
    let trees = open.owed.keys().map(|asset| (*asset, tree)).collect();
    let held = open.wallets[&wallet.id].assets.iter();
    let on_chain =
        held.map(|held| (held.asset, OnChain { chain: held.ledger, missing: Amount::ZERO }));
    let on_chain: BTreeMap<_, _> = on_chain.collect();
    let wallets = [(wallet.id, on_chain)].into();
    let block = BlockRef { height: 9, hash: "ab".repeat(32).into() };
    let counted = Counted { epoch: 1, network: wallet.network, block, wallets };
    ledger.run(Command::CommitReserves(Committed { epoch: 1, trees }));
    ledger.run(Command::CountReserves(counted));
}

#[test]
fn a_key_signs_once_for_the_reserves_in_the_log() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let key = wallet.key;
    let without_wallet = unproven_key(&mut cluster, Protocol::FrostSecp256k1Tr);
    let assert_refuses = |cluster: &mut Cluster, case: Case, key: KeyId, epoch: u32| {
        let mut link = cluster.synced_signer(0);
        let messages = cluster.first_round_input(&SIGNERS);
        let work = SessionPurpose::Reserves { key, wallet: wallet.id, epoch };
        assert_response(
            case,
            &protocols::send_round(&mut link, work, &protocols::random_session(), 1, messages),
        );
        cluster.assert_signs_withdrawal(&wallet);
    };
    assert_refuses(
        &mut cluster,
        case!("reserves while no proof is open", Refused(ReservesState)),
        key,
        1,
    );
    propose_and_approve(&mut cluster.ledger, ProveReserves {}.into());
    assert_refuses(
        &mut cluster,
        case!("reserves before the liabilities are recorded", Refused(SignerKey)),
        key,
        1,
    );
    record_liabilities_and_reserves(&mut cluster.ledger, &wallet);
    assert_refuses(
        &mut cluster,
        case!("reserves of another proof than the open one", Refused(ReservesState)),
        key,
        2,
    );
    assert_refuses(
        &mut cluster,
        case!("reserves of a key without a wallet", Refused(SignerKey)),
        without_wallet,
        1,
    );

    let rounds = cluster.run_session(
        key,
        SessionPurpose::Reserves { key, wallet: wallet.id, epoch: 1 },
        &SIGNERS,
    );
    let (sender, text) = request(&cluster, &wallet);
    let form = messages(sender.network).unwrap();
    let payload = form.message(sender, &text).unwrap().sign;
    let signed = cluster.combine_signatures(key, &[payload], &rounds).unwrap();
    let signature = form.assemble_message(sender, &text, &signed[0]).unwrap();
    let proven = reserves::Proven { epoch: 1, wallet: wallet.id, signature };
    cluster.ledger.run(Command::ProveReserves(proven));
    assert_refuses(
        &mut cluster,
        case!("reserves that the key has already signed", Refused(SignerKey)),
        key,
        1,
    );
}

/// What the key of a wallet signs for the open proof.
fn request<'a>(cluster: &'a Cluster, wallet: &TestWallet) -> (Sender<'a>, String) {
    let state = &cluster.ledger.state;
    let log = state.governance.in_force().unwrap().log;
    let open = state.reserves.open().unwrap();
    let text = approval_message::reserve_proof(log, open, wallet.id).unwrap();
    (WalletContext::from_state(state, wallet.id).unwrap().sender(), text)
}

#[test]
fn reserves_are_signed_in_the_form_of_each_network() {
    let mut cluster = Cluster::start(clock());
    let device = cluster.create_wallet(Network::ETHEREUM_DEV);
    let mut multisig = cluster.create_multisig_wallet(Protocol::MultisigP2wsh);
    drop(multisig.fund(&mut cluster.ledger));
    propose_and_approve(&mut cluster.ledger, ProveReserves {}.into());
    for wallet in [&device, &multisig.wallet] {
        record_liabilities_and_reserves(&mut cluster.ledger, wallet);
    }
    let signs = |wallet: &TestWallet, participant: usize| -> [u8; 64] {
        let work = SessionPurpose::Reserves { key: wallet.key, wallet: wallet.id, epoch: 1 };
        let mut link = cluster.synced_signer(participant);
        match protocols::send_round(
            &mut link,
            work,
            &numbered_session(1),
            1,
            protocols::ProtocolMessages::default(),
        ) {
            SignerResponse::Signatures { signatures } => signatures[0].array().unwrap(),
            other => panic!("{other:?}"),
        }
    };

    let (sender, text) = request(&cluster, &device);
    let form = messages(sender.network).unwrap();
    let signature = form.assemble_message(sender, &text, &signs(&device, HSM)).unwrap();
    form.check_message(sender.network, &device.deposit, &text, &signature).unwrap();

    let (sender, text) = request(&cluster, &multisig.wallet);
    let unsigned = UnsignedTx::for_message(sender, &text).unwrap();
    let cosigner_set = CosignerSet::from_key(sender.key).unwrap();
    let partials = cluster.cosigners.map(|participant| {
        let signatures = vec![signs(&multisig.wallet, participant)];
        PartialSignatures { key_index: cosigner_set.signers[&cluster.id(participant)], signatures }
    });
    let signature = unsigned.combine_message(&partials).unwrap();
    let form = messages(sender.network).unwrap();
    form.check_message(sender.network, &multisig.wallet.deposit, &text, &signature).unwrap();
}
