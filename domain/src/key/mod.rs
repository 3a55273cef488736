//! A key's life. A quorum approves a ceremony, in which signers generate the key. Before the key gets
//! its only wallet, it shows that it can sign. Its participants can change later, and its shares can be
//! backed up. Only public data is here.

mod backup;
mod change;
mod command;
mod event;
mod keygen;
mod plan;
mod proof;
mod protocol;

pub use change::{ChangeCommand, ShareChange};
pub use command::Command;
pub use event::*;
pub use protocol::{KeyScheme, Protocol};

use crate::{
    Aggregate, Bytes, Corrupt, ErrorCode, ProposalId, Refusal, SignerId, Timestamp, WalletId,
    freeze::check_reason,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[cfg(test)]
mod tests;

/// More than any protocol has. The limit exists because every reader of the log keeps what rounds
/// publish.
pub const MAX_ROUNDS: u16 = 8;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Key {
    #[default]
    Unknown,
    /// A quorum is being asked.
    Requested(KeyRequest),
    /// Signers are generating it.
    Ceremony(Ceremony),
    Active(ActiveKey),
    /// The ceremony failed, or its quorum did not agree.
    Failed,
    /// The key exists, but no signer uses it.
    Quarantined(ActiveKey),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeyRequest {
    pub plan: CeremonyPlan,
    /// For a multisig key: the cosigners besides the plan's participants.
    pub cosigners: Vec<Cosigner>,
    pub proposal: ProposalId,
}

/// Whether a key has shown that it can sign.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum PossessionStatus {
    /// The key can't hold anything yet.
    Awaited,
    Given {
        /// The epoch of the shares that signed last.
        epoch: u32,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Ceremony {
    pub plan: CeremonyPlan,
    /// For a multisig key: the cosigners besides the plan's participants.
    pub cosigners: Vec<Cosigner>,
    pub proposal: ProposalId,
    /// Broadcasts, by round and participant.
    pub rounds: BTreeMap<u16, BTreeMap<SignerId, Bytes>>,
    pub confirmed: BTreeMap<SignerId, Confirmed>,
}

/// A key that exists.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ActiveKey {
    /// How it was generated. [`ActiveKey::signers`] returns the current participants.
    pub plan: CeremonyPlan,
    /// In the form that [`Protocol::is_public_key`] accepts.
    pub public_key: Bytes,
    /// The protocol's public key package. For a multisig key, the descriptor.
    pub public_package: Bytes,
    /// The epoch of the shares in use. 1 for those of the ceremony.
    pub epoch: u32,
    /// The current participants, by number in the protocol, counted from 1.
    pub participants: BTreeMap<u16, SignerId>,
    /// The participants in each earlier epoch.
    pub former: BTreeMap<u32, BTreeMap<u16, SignerId>>,
    /// The highest epoch that was ever tried.
    pub epochs_asked: u32,
    /// A change of shares that waits for its quorum, or is under way.
    pub change: Option<ShareChange>,
    /// The last backup of each participant's share, of any epoch.
    pub backups: BTreeMap<SignerId, BackedUp>,
    /// When the last drill with each backup was, by the participant's clock.
    pub drilled: BTreeMap<SignerId, Timestamp>,
    /// For a multisig key: the cosigners besides the participants.
    pub cosigners: Vec<Cosigner>,
    /// For a multisig key: each participant's key expression (BIP 380), as the ceremony published it.
    pub expressions: BTreeMap<SignerId, Bytes>,
    /// For a multisig key: the cosigners' signatures for the proof so far, by place from 1.
    pub parts: BTreeMap<u16, Bytes>,
    pub proof: PossessionStatus,
    /// The only wallet that the key signs for.
    pub wallet: Option<WalletId>,
    /// Whether the key's wallet was rotated and swept. The key still signs what leaves that wallet:
    /// sweeps of late deposits, and approved payments of what sweeps leave behind.
    pub retired: bool,
    pub proposal: ProposalId,
}

impl ActiveKey {
    /// A participant's number in the protocol, counted from 1.
    pub fn index_of(&self, signer: SignerId) -> Option<u16> {
        self.participants
            .iter()
            .find(|(_, participant)| **participant == signer)
            .map(|(index, _)| *index)
    }

    pub fn signers(&self) -> Vec<SignerId> {
        self.participants.values().copied().collect()
    }
}

impl Key {
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Requested(_) => "awaiting approval",
            Self::Ceremony(_) => "being made",
            Self::Active(ActiveKey { proof: PossessionStatus::Awaited, .. }) => "unproven",
            Self::Active(ActiveKey { retired: true, .. }) => "retired",
            Self::Active(_) => "active",
            Self::Failed => "failed",
            Self::Quarantined(_) => "quarantined",
        }
    }

    /// The key, if it exists, whether or not it may be used.
    pub fn existing(&self) -> Result<&ActiveKey, Refusal> {
        match self {
            Self::Active(active) | Self::Quarantined(active) => Ok(active),
            Self::Unknown | Self::Requested(_) | Self::Ceremony(_) | Self::Failed => self.not_now(),
        }
    }

    /// `None` before the key was requested, and if its ceremony failed.
    pub const fn plan(&self) -> Option<&CeremonyPlan> {
        match self {
            Self::Requested(request) => Some(&request.plan),
            Self::Ceremony(ceremony) => Some(&ceremony.plan),
            Self::Active(active) | Self::Quarantined(active) => Some(&active.plan),
            Self::Unknown | Self::Failed => None,
        }
    }

    /// The key, if it may be used.
    pub fn active(&self) -> Result<&ActiveKey, Refusal> {
        if let Self::Active(active) = self { Ok(active) } else { self.not_now() }
    }

    /// Refuses because the key's state doesn't allow the command.
    pub(crate) fn not_now<T>(&self) -> Result<T, Refusal> {
        if let Self::Unknown = self {
            return ErrorCode::KeyState.refuse("there is no such key");
        }
        ErrorCode::KeyState.refuse(format!("the key is {}", self.name()))
    }
}

impl Aggregate for Key {
    const KIND: &'static str = "key";
    type Command = Command;
    type Event = KeyEvent;

    fn decide(&self, command: Command) -> Result<Vec<KeyEvent>, Refusal> {
        match (self, command) {
            (Self::Unknown, Command::Request { request, initiator }) => {
                request.plan.check(&request.cosigners)?;
                let KeyRequest { plan, cosigners, proposal } = request;
                Ok(vec![CeremonyRequested { plan, cosigners, proposal, initiator }.into()])
            }
            (_, Command::Request { .. }) => {
                ErrorCode::IdTaken.refuse("there is a key with this id already")
            }
            (Self::Requested(_), Command::Approve) => Ok(vec![CeremonyApproved {}.into()]),
            (Self::Ceremony(ceremony), Command::PublishRound(published)) => {
                ceremony.publish_round(published)
            }
            (Self::Ceremony(ceremony), Command::Confirm(confirmed)) => ceremony.confirm(confirmed),
            (Self::Active(active), Command::Prove(proven)) => active.prove(proven),
            (Self::Active(active), Command::ProveCosigner(proven)) => active.prove_cosigner(proven),
            (Self::Active(active) | Self::Quarantined(active), Command::BackUp(backed_up)) => {
                active.back_up(backed_up)
            }
            (Self::Active(active) | Self::Quarantined(active), Command::Drill(drilled)) => {
                active.drill(drilled)
            }
            // Quarantined keys too, because a refresh without the cheating signer makes them usable
            // again.
            (Self::Active(active) | Self::Quarantined(active), Command::Change(command)) => {
                active.decide_change(command)
            }
            (
                Self::Active(active) | Self::Quarantined(active),
                Command::PublishRound(published),
            ) => active.publish_change_round(published),
            (Self::Requested(_) | Self::Ceremony(_), Command::Fail { reason }) => {
                Ok(vec![CeremonyFailed { reason }.into()])
            }
            (Self::Active(ActiveKey { wallet: Some(wallet), .. }), Command::Assign(_)) => {
                let reason = format!("the key already signs for wallet {wallet}: use another key");
                ErrorCode::KeyState.refuse(reason)
            }
            (Self::Active(active), Command::Assign(assigned)) => {
                active.check_proven()?;
                Ok(vec![assigned.into()])
            }
            (Self::Active(_), Command::Quarantine(quarantined)) => Ok(vec![quarantined.into()]),
            (Self::Active(_), Command::Halt(halted)) => {
                check_reason(&halted.reason)?;
                Ok(vec![halted.into()])
            }
            (Self::Active(active), Command::Retire) if active.retired => Ok(Vec::new()),
            (Self::Active(_), Command::Retire) => Ok(vec![Retired {}.into()]),
            (Self::Quarantined(_), Command::Release { proposal }) => {
                Ok(vec![Released { proposal }.into()])
            }
            (state, _) => state.not_now(),
        }
    }

    fn evolve(&mut self, event: &KeyEvent, _: Timestamp) -> Result<(), Corrupt> {
        use KeyEvent as E;
        let name = self.name();
        let corrupt = || Corrupt { aggregate: Self::KIND, state: name, event: event.kind() };

        *self = match (std::mem::take(self), event) {
            (Self::Unknown, E::CeremonyRequested(requested)) => {
                let CeremonyRequested { plan, cosigners, proposal, initiator: _ } =
                    requested.clone();
                Self::Requested(KeyRequest { plan, cosigners, proposal })
            }
            (Self::Requested(KeyRequest { plan, cosigners, proposal }), E::CeremonyApproved(_)) => {
                let rounds = BTreeMap::new();
                let confirmed = BTreeMap::new();
                Self::Ceremony(Ceremony { plan, cosigners, proposal, rounds, confirmed })
            }
            (Self::Ceremony(mut ceremony), E::RoundPublished(published)) => {
                let round = ceremony.rounds.entry(published.round).or_default();
                round.insert(published.signer, published.package.clone());
                Self::Ceremony(ceremony)
            }
            (Self::Ceremony(mut ceremony), E::Confirmed(confirmed)) => {
                ceremony.confirmed.insert(confirmed.signer, confirmed.clone());
                Self::Ceremony(ceremony)
            }
            (Self::Ceremony(ceremony), E::Activated(activated)) => {
                Self::Active(ActiveKey::from_ceremony(ceremony, activated))
            }
            (Self::Active(active), E::Proven(proven)) => Self::Active(ActiveKey {
                proof: PossessionStatus::Given { epoch: proven.epoch },
                ..active
            }),
            (Self::Active(mut active), E::CosignerProven(proven)) => {
                active.parts.insert(proven.place, proven.signature.clone());
                Self::Active(active)
            }
            (Self::Active(active), E::Retired(_)) => {
                Self::Active(ActiveKey { retired: true, ..active })
            }
            (Self::Active(active), E::Assigned(assigned)) => {
                Self::Active(ActiveKey { wallet: Some(assigned.wallet), ..active })
            }
            (Self::Requested(_) | Self::Ceremony(_), E::CeremonyFailed(_)) => Self::Failed,
            (Self::Active(active), E::Quarantined(_) | E::Halted(_)) => Self::Quarantined(active),
            (Self::Quarantined(active), E::Released(_)) => Self::Active(active),
            (Self::Active(mut active), event) => {
                active.evolve_shares(event).ok_or_else(corrupt)?;
                Self::Active(active)
            }
            (Self::Quarantined(mut active), event) => {
                active.evolve_shares(event).ok_or_else(corrupt)?;
                Self::Quarantined(active)
            }
            (_, _) => return Err(corrupt()),
        };
        Ok(())
    }
}
