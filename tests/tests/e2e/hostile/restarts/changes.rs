//! Tests key changes (refresh and repair of MPC shares) during which a participant is killed.
//!
//! An interrupted change is retried under a new *epoch*, the number of a generation of shares. The
//! public key stays the same, and the current shares sign a withdrawal.

use strongroom_domain::key::{Joining, KeyChange, Protocol};
use strongroom_domain::{Bytes, Command, KeyId, Network, ProposalId, SignerId};
use strongroom_domain::{
    Refusal,
    protocol::{SessionPurpose, SignerResponse},
};
use strongroom_domain_testkit::names::{INITIATOR, any_failure, clock};
use strongroom_signer_testkit::{LedgerExt as _, TestWallet};
use uuid::Uuid;

use super::super::cluster::Cluster;
use super::super::protocols::{PARTICIPANTS, ProtocolMessages, SIGNERS};
use super::{Kill, SessionRound, Tally, kills};

impl Cluster {
    /// Approves a key change and returns its epoch.
    pub(in crate::hostile) fn approve_key_change(&mut self, change: KeyChange) -> u32 {
        let key = change.key;
        let proposal = ProposalId(Uuid::now_v7());
        let expires_at = self.ledger.now.plus_seconds(86_400);
        self.ledger.run(Command::RequestKeyChange {
            proposal,
            change,
            initiator: INITIATOR,
            expires_at,
        });
        self.ledger.reach_quorum(proposal);
        self.epoch_of(key)
    }

    fn epoch_of(&self, key: KeyId) -> u32 {
        let active = self.ledger.state.keys[&key].existing().unwrap();
        active.change.as_ref().unwrap().epoch
    }

    /// Records that the change is retried, and returns its new epoch.
    fn retry_key_change(&mut self, key: KeyId, helpers: Vec<SignerId>) -> u32 {
        let reason = any_failure();
        self.ledger.run(Command::RetryKeyChange { key, helpers, reason });
        self.epoch_of(key)
    }

    /// Runs all rounds of a change. Fails if a participant refuses one, because it has lost its
    /// part.
    pub(super) fn run_change(
        &mut self,
        key: KeyId,
        epoch: u32,
        rounds: u16,
        kill: Option<Kill>,
    ) -> Result<(), Refusal> {
        let work = SessionPurpose::Change { key, epoch };
        let none = Bytes::default();
        let mut before = ProtocolMessages::default();
        for round in 1..=rounds {
            let session_round = SessionRound { work, session: &none, round, before: &before };
            let ended = self.round_with_kill(&PARTICIPANTS, &session_round, kill);
            let (messages, others) = ended?;
            self.publish(key, round, &messages);
            for (_, response) in others {
                let SignerResponse::EpochConfirmed { confirmed } = response else {
                    panic!("{response:?}")
                };
                self.ledger.run(Command::ConfirmEpoch { key, confirmed });
            }
            before = messages;
        }
        let active = self.ledger.state.keys[&key].existing().unwrap();
        assert_eq!((active.epoch, active.change.is_none()), (epoch, true));
        Ok(())
    }

    /// The wallet with the key's current shares.
    pub(super) fn with_current_shares(&self, wallet: &TestWallet) -> TestWallet {
        let active = self.ledger.state.keys[&wallet.key].existing().unwrap();
        assert_eq!(active.public_key.as_slice(), wallet.public_key);
        TestWallet { package: active.public_package.clone(), ..wallet.clone() }
    }

    /// Runs one change for each moment at which a participant can be killed. A failed change is
    /// retried with a kill at the next moment.
    fn kill_at_each_moment(
        &mut self,
        wallet: &TestWallet,
        rounds: u16,
        change: impl Fn(&Self) -> KeyChange,
    ) {
        let mut tally = Tally::default();
        let kills = kills(rounds, 3);
        let mut repeated_epoch = None;
        for kill in kills.iter().copied() {
            let epoch =
                repeated_epoch.take().unwrap_or_else(|| self.approve_key_change(change(self)));
            let ended = self.run_change(wallet.key, epoch, rounds, Some(kill));
            if tally.count(kill, ended).is_none() {
                // The old shares stay in use until the log says otherwise.
                if wallet.network == Network::LITECOIN_REGTEST && kill.round == rounds {
                    let now = self.with_current_shares(wallet);
                    self.assert_signs_withdrawal(&now);
                }
                repeated_epoch = Some(self.retry_key_change(wallet.key, change(self).helpers));
            }
        }
        if let Some(epoch) = repeated_epoch {
            self.run_change(wallet.key, epoch, rounds, None).unwrap();
        }
        assert_eq!(tally.all(), kills.len());
    }
}

/// Returns a refresh of the key's shares, with the same participants.
pub(super) fn refresh(cluster: &Cluster, key: KeyId) -> KeyChange {
    let helpers = vec![cluster.id(0), cluster.id(1)];
    KeyChange { key, dropped: [].into(), joining: None, helpers }
}

#[test]
fn frost_refreshes_with_a_killed_participant_end_in_one_epoch() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    cluster.kill_at_each_moment(&wallet, 4, |cluster| refresh(cluster, wallet.key));
    let now = cluster.with_current_shares(&wallet);
    cluster.assert_signs_withdrawal(&now);
}

/// Signer 2 has lost its share, and both others help.
#[test]
fn frost_repairs_with_a_killed_participant_end_in_one_epoch() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    cluster.kill_at_each_moment(&wallet, 4, |cluster| {
        let lost = cluster.id(2);
        KeyChange {
            key: wallet.key,
            dropped: [lost].into(),
            joining: Some(Joining { signer: lost, index: 3 }),
            helpers: vec![cluster.id(0), cluster.id(1)],
        }
    });
    let mut now = cluster.with_current_shares(&wallet);
    cluster.assert_signs_withdrawal(&now);
    now.signers = vec![cluster.id(1), cluster.id(2)];
    cluster.assert_signs_withdrawal(&now);
}

#[test]
#[ignore = "slow"]
fn ecdsa_refreshes_with_a_killed_participant_end_in_one_epoch() {
    let mut cluster = Cluster::start(clock());
    let network = Network::ETHEREUM_DEV;
    let wallet =
        cluster.create_wallet_with(network, Protocol::Dkls23Secp256k1, &PARTICIPANTS, &SIGNERS);
    cluster.kill_at_each_moment(&wallet, 5, |cluster| refresh(cluster, wallet.key));
    let now = cluster.with_current_shares(&wallet);
    cluster.assert_signs_withdrawal(&now);
}
