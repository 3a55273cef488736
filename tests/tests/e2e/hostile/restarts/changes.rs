//! Key changes while a holder is killed. A lost change is repeated with a new epoch. The public key
//! stays the same, and the current shares sign a payment. A *strike* says which holder is killed, in
//! which round, and at which moment.

use strongroom_domain::key::{Joining, KeyChange, Protocol, RoundPublished};
use strongroom_domain::{Bytes, Command, KeyId, Network, ProposalId, SignerId};
use strongroom_domain::{
    Refusal,
    protocol::{Reply, Work},
};
use uuid::Uuid;

use super::super::forge::clock;
use super::super::rounds::{HOLDERS, ProtocolMessages, SIGNERS};
use super::super::transactions::Custody;
use super::super::world::World;
use super::{SessionRound, Strike, Tally, strikes};

impl World {
    /// Approves a key change and returns its epoch.
    pub(super) fn agree_to(&mut self, change: KeyChange) -> u32 {
        let key = change.key;
        let proposal = ProposalId(Uuid::now_v7());
        let maker = self.forge.people.maker;
        let expires_at = self.forge.time.plus_seconds(86_400);
        self.forge.run(Command::RequestKeyChange { proposal, change, maker, expires_at });
        self.forge.agree(proposal);
        self.epoch_of(key)
    }

    fn epoch_of(&self, key: KeyId) -> u32 {
        let active = self.forge.state.keys[&key].existing().unwrap();
        active.change.as_ref().unwrap().epoch
    }

    /// Records that the change is repeated, and returns its new epoch.
    fn again(&mut self, key: KeyId, helpers: Vec<SignerId>) -> u32 {
        let reason = "a holder was restarted".to_owned();
        self.forge.run(Command::RetryKeyChange { key, helpers, reason });
        self.epoch_of(key)
    }

    /// Runs all rounds of a change. Fails if a holder refuses one, because it has lost its part.
    pub(super) fn changes(
        &mut self,
        key: KeyId,
        epoch: u32,
        rounds: u16,
        strike: Option<Strike>,
    ) -> Result<(), Refusal> {
        let work = Work::Change { key, epoch };
        let none = Bytes::default();
        let mut before = ProtocolMessages::default();
        for round in 1..=rounds {
            let session_round = SessionRound { work, session: &none, round, before: &before };
            let ended = self.struck_round(&HOLDERS, &session_round, strike);
            let (messages, others) = ended?;
            for broadcasts in messages.broadcasts.clone() {
                let signer = broadcasts.signer;
                let package = broadcasts.message;
                let published = RoundPublished { signer, epoch, round, package };
                self.forge.run(Command::PublishRound { key, published });
            }
            for (_, reply) in others {
                let Reply::EpochConfirmed { confirmed } = reply else { panic!("{reply:?}") };
                self.forge.run(Command::ConfirmEpoch { key, confirmed });
            }
            before = messages;
        }
        let active = self.forge.state.keys[&key].existing().unwrap();
        assert_eq!((active.epoch, active.change.is_none()), (epoch, true));
        Ok(())
    }

    /// The wallet with the key's current shares.
    pub(super) fn renewed(&self, custody: &Custody) -> Custody {
        let active = self.forge.state.keys[&custody.key].existing().unwrap();
        assert_eq!(active.public_key.as_slice(), custody.public_key);
        Custody { package: active.public_package.clone(), ..custody.clone() }
    }

    /// Makes a change for each moment at which a holder is killed. If it fails, it is repeated while a holder is killed
    /// at the next moment.
    fn change_by_change(
        &mut self,
        custody: &Custody,
        rounds: u16,
        change: impl Fn(&Self) -> KeyChange,
    ) {
        let mut tally = Tally::default();
        let strikes = strikes(rounds, 3);
        let mut repeated_epoch = None;
        for strike in strikes.iter().copied() {
            let epoch = repeated_epoch.take().unwrap_or_else(|| self.agree_to(change(self)));
            let ended = self.changes(custody.key, epoch, rounds, Some(strike));
            if tally.count(strike, ended).is_none() {
                // The old shares stay in use until the log says otherwise.
                if custody.network == Network::LITECOIN_REGTEST && strike.round == rounds {
                    let now = self.renewed(custody);
                    self.pays(&now);
                }
                repeated_epoch = Some(self.again(custody.key, change(self).helpers));
            }
        }
        if let Some(epoch) = repeated_epoch {
            self.changes(custody.key, epoch, rounds, None).unwrap();
        }
        assert_eq!(tally.all(), strikes.len());
    }
}

/// Renews all shares of a key for the same holders.
pub(super) fn refresh(world: &World, key: KeyId) -> KeyChange {
    let helpers = vec![world.id(0), world.id(1)];
    KeyChange { key, dropped: [].into(), joining: None, helpers }
}

#[test]
fn frost_refreshes_with_a_killed_holder_end_in_one_epoch() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    world.change_by_change(&custody, 3, |world| refresh(world, custody.key));
    let now = world.renewed(&custody);
    world.pays(&now);
}

/// Signer 2 has lost its share, and both others help.
#[test]
fn frost_repairs_with_a_killed_holder_end_in_one_epoch() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    world.change_by_change(&custody, 3, |world| {
        let lost = world.id(2);
        KeyChange {
            key: custody.key,
            dropped: [lost].into(),
            joining: Some(Joining { signer: lost, index: 3 }),
            helpers: vec![world.id(0), world.id(1)],
        }
    });
    let mut now = world.renewed(&custody);
    world.pays(&now);
    now.signers = vec![world.id(1), world.id(2)];
    world.pays(&now);
}

#[test]
fn ecdsa_refreshes_with_a_killed_holder_end_in_one_epoch() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let network = Network::ETHEREUM_DEV;
    let custody = world.custody_of(network, Protocol::Dkls23Secp256k1, &HOLDERS, &SIGNERS);
    world.change_by_change(&custody, 4, |world| refresh(world, custody.key));
    let now = world.renewed(&custody);
    world.pays(&now);
}
