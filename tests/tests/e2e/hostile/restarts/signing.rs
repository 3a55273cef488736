//! Signatures and proofs during which a signer is killed. If it loses its nonces, another session
//! produces the signature; otherwise the session continues. A lost session never responds, and no
//! nonce is used twice.

use strongroom_chains::threshold::{SigningPayload, signing_rounds};
use strongroom_domain::key::Protocol;
use strongroom_domain::{KeyId, Network};
use strongroom_domain::{
    Refusal,
    protocol::{SessionPurpose, SignerRequest, SignerResponse},
};
use strongroom_domain_testkit::names::clock;

use super::super::cluster::Cluster;
use super::super::proofs::{prove_possession, unproven_key};
use super::super::protocols::{PARTICIPANTS, ProtocolMessages, SIGNERS, random_session};
use super::{Kill, SeenRandomness, SessionRound, Tally, kills};

impl Cluster {
    /// Runs a session of both signers. Each responds to the last round once.
    fn session_with_kill(
        &mut self,
        key: KeyId,
        work: SessionPurpose,
        seen: &mut SeenRandomness,
        kill: Option<Kill>,
    ) -> Result<Vec<ProtocolMessages>, Refusal> {
        let protocol = self.ledger.state.keys[&key].existing().unwrap().plan.protocol;
        let session = random_session();
        let mut before = self.first_round_input(&SIGNERS);
        let mut rounds = Vec::new();
        let last = signing_rounds(protocol).unwrap();
        for round in 1..=last {
            let previous = before.clone();
            let session_round = SessionRound { work, session: &session, round, before: &before };
            let ended = self.round_with_kill(&SIGNERS, &session_round, kill);
            let (messages, others) = ended?;
            assert!(others.is_empty(), "round {round}: {others:?}");
            for broadcasts in &messages.broadcasts {
                seen.assert_new(&broadcasts.message);
            }
            if round == last {
                for signer in SIGNERS {
                    let ProtocolMessages { broadcasts, private_messages } =
                        self.messages_for(signer, &previous);
                    let session = session.clone();
                    let again =
                        SignerRequest::Step { work, session, round, broadcasts, private_messages };
                    let again = self.synced_signer(signer).request(&again);
                    assert!(matches!(again, SignerResponse::Refused(_)), "{kill:?}: {again:?}");
                }
            }
            before = messages.clone();
            rounds.push(messages);
        }
        Ok(rounds)
    }
}

fn payments_are_signed(network: Network, protocol: Protocol) {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet_with(network, protocol, &PARTICIPANTS, &SIGNERS);
    let mut tally = Tally::default();
    let mut seen = SeenRandomness::default();
    let rounds = signing_rounds(protocol).unwrap();
    let kills = kills(rounds, 2);
    for kill in kills.iter().copied() {
        let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
        let work = SessionPurpose::Attempt { transfer, attempt: 1 };
        let ended = cluster.session_with_kill(wallet.key, work, &mut seen, Some(kill));
        let messages = match tally.count(kill, ended) {
            Some(messages) => messages,
            None => cluster.session_with_kill(wallet.key, work, &mut seen, None).unwrap(),
        };
        let payloads: Vec<SigningPayload> = cluster.payloads(transfer);
        let signatures = cluster.combine_signatures(wallet.key, &payloads, &messages).unwrap();
        cluster.assemble(transfer, &signatures);
    }
    assert_eq!(tally.all(), kills.len());
    let ended = kills.iter().filter(|kill| kill.ends_session(rounds)).count();
    assert!(tally.retried >= ended, "{tally:?}");
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn frost_signing_with_a_killed_signer_uses_each_nonce_once() {
    payments_are_signed(Network::LITECOIN_REGTEST, Protocol::FrostSecp256k1Tr);
}

#[test]
#[ignore = "slow"]
fn ecdsa_signing_with_a_killed_signer_signs_the_payment() {
    payments_are_signed(Network::ETHEREUM_DEV, Protocol::Dkls23Secp256k1);
}

fn the_key_proves_itself(protocol: Protocol) {
    let mut cluster = Cluster::start(clock());
    let key = unproven_key(&mut cluster, protocol);
    let mut tally = Tally::default();
    let mut seen = SeenRandomness::default();
    let rounds = signing_rounds(protocol).unwrap();
    let kills = kills(rounds, 2);
    for kill in kills.iter().copied() {
        let work = SessionPurpose::Proof { key, epoch: 1 };
        let ended = cluster.session_with_kill(key, work, &mut seen, Some(kill));
        tally.count(kill, ended);
    }
    assert_eq!(tally.all(), kills.len());
    prove_possession(&mut cluster, key);
}

#[test]
fn frost_proofs_with_a_killed_signer_prove_the_key() {
    the_key_proves_itself(Protocol::FrostSecp256k1Tr);
}

#[test]
fn ed25519_proofs_with_a_killed_signer_prove_the_key() {
    the_key_proves_itself(Protocol::FrostEd25519);
}

#[test]
#[ignore = "slow"]
fn ecdsa_proofs_with_a_killed_signer_prove_the_key() {
    the_key_proves_itself(Protocol::Dkls23Secp256k1);
}
