//! Key ceremonies during which a participant is killed. If the participant loses in-memory state,
//! the ceremony is refused and another one generates a key; otherwise it continues. Participants
//! must never end up with shares of different keys.

use strongroom_domain::key::Protocol;
use strongroom_domain::{Bytes, Command, KeyId, Network};
use strongroom_domain::{Refusal, protocol::SessionPurpose};
use strongroom_domain_testkit::names::{any_failure, clock};

use super::super::cluster::Cluster;
use super::super::protocols::{PARTICIPANTS, ProtocolMessages};
use super::{Kill, SeenRandomness, SessionRound, Tally, kills};

impl Cluster {
    fn fail_ceremony(&mut self, key: KeyId) {
        let reason = any_failure();
        self.ledger.run(Command::FailCeremony { key, reason });
    }

    fn ceremony_with_kill(
        &mut self,
        protocol: Protocol,
        rounds: u16,
        seen: &mut SeenRandomness,
        kill: Option<Kill>,
    ) -> Result<KeyId, (KeyId, Refusal)> {
        let key = self.request_key(protocol, &PARTICIPANTS, true);
        let work = SessionPurpose::Ceremony { key };
        let none = Bytes::default();
        let mut before = ProtocolMessages::default();
        for round in 1..=rounds {
            let session_round = SessionRound { work, session: &none, round, before: &before };
            let ended = self.round_with_kill(&PARTICIPANTS, &session_round, kill);
            let (messages, others) = ended.map_err(|refusal| (key, refusal))?;
            for broadcasts in &messages.broadcasts {
                seen.assert_new(&broadcasts.message);
            }
            self.publish(key, round, &messages);
            before = messages;
            if round == rounds {
                self.record_confirmations(
                    key,
                    others.into_iter().map(|(_, response)| response).collect(),
                );
            }
        }
        Ok(key)
    }
}

fn every_key_is_made_once(protocol: Protocol, rounds: u16) {
    let mut cluster = Cluster::start(clock());
    let mut tally = Tally::default();
    let mut seen = SeenRandomness::default();
    let mut again = 0;
    let kills = kills(rounds, 3);
    for kill in kills.iter().copied() {
        let ended = cluster.ceremony_with_kill(protocol, rounds, &mut seen, Some(kill));
        let ended = ended.map_err(|(key, refusal)| {
            cluster.fail_ceremony(key);
            refusal
        });
        let lost = tally.count(kill, ended).is_none();
        // What the participant stored for the first ceremony must not prevent the second. For
        // ECDSA, where a ceremony takes a second or two, this is tried only after the last round.
        if lost && (kill.round == rounds || protocol != Protocol::Dkls23Secp256k1) {
            cluster.ceremony_with_kill(protocol, rounds, &mut seen, None).unwrap();
            again += 1;
        }
    }
    assert_eq!(tally.all(), kills.len());
    assert!(again > 0 || tally.retried == 0, "{tally:?}");
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn frost_ceremonies_with_a_killed_participant_make_every_key_once() {
    every_key_is_made_once(Protocol::FrostSecp256k1Tr, 4);
}

#[test]
fn ed25519_ceremonies_with_a_killed_participant_make_every_key_once() {
    every_key_is_made_once(Protocol::FrostEd25519, 4);
}

#[test]
#[ignore = "slow"]
fn ecdsa_ceremonies_with_a_killed_participant_make_every_key_once() {
    every_key_is_made_once(Protocol::Dkls23Secp256k1, 5);
}
