//! The events of a key.

use super::Protocol;
use crate::{
    Bytes, KeyId, ProposalId, SignerId, Timestamp, UserId, WalletId, event::events, policy::Label,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

events! {
    KeyEvent:

    /// Somebody asked a quorum for a new key.
    pub struct CeremonyRequested = "key.ceremony-requested" {
        pub plan: CeremonyPlan,
        /// For a multisig key: the cosigners besides the plan's participants.
        pub cosigners: Vec<Cosigner>,
        pub proposal: ProposalId,
        pub initiator: UserId,
    }

    /// The quorum approved, so signers may begin.
    pub struct CeremonyApproved = "key.ceremony-approved" {}

    /// A participant's broadcast in a round. It goes through the log, so that everybody gets
    /// the same.
    pub struct RoundPublished = "key.round-published" {
        pub signer: SignerId,
        /// The epoch of the shares: 1 for a new key, and higher for a change of shares.
        pub epoch: u32,
        /// The number of the round, counted from 1.
        pub round: u16,
        pub package: Bytes,
    }

    /// A participant generated its part, and confirms the public key.
    pub struct Confirmed = "key.confirmed" {
        pub signer: SignerId,
        /// In the form that [`Protocol::is_public_key`] accepts.
        pub public_key: Bytes,
        /// The protocol's public key package, which is needed to combine partial signatures. For a
        /// multisig key, the descriptor. Empty for a key that one device holds.
        pub public_package: Bytes,
        /// Ed25519 by the signer's identity key, over [`crate::approval_message::confirmation`].
        pub signature: Bytes,
    }

    /// All participants confirmed the same key.
    pub struct Activated = "key.activated" {
        pub public_key: Bytes,
        pub public_package: Bytes,
    }

    /// The key signed a text that moves nothing. Before that it can't hold anything.
    pub struct Proven = "key.proven" {
        /// The epoch of the shares that signed.
        pub epoch: u32,
        /// Signatures of [`crate::approval_message::proof_of_possession`]: one, or for a multisig key one from each
        /// cosigner, in the order of the descriptor.
        pub signatures: Vec<Bytes>,
    }

    /// One cosigner of a multisig key showed that it can sign. The others may take days.
    pub struct CosignerProven = "key.cosigner-proven" {
        pub epoch: u32,
        /// The cosigner's place in the key's descriptor, counted from 1.
        pub place: u16,
        /// Signs [`crate::approval_message::proof_of_possession`]. It has 64 bytes and is made like the wallet's
        /// signatures, or it has 65 bytes as in BIP 137.
        pub signature: Bytes,
    }

    /// The key signs for this wallet, and for no other.
    pub struct Assigned = "key.assigned" {
        pub wallet: WalletId,
    }

    pub struct CeremonyFailed = "key.ceremony-failed" {
        pub reason: String,
    }

    /// Signing aborted cryptographically. No signer uses the key until a quorum decides.
    pub struct Quarantined = "key.quarantined" {
        pub reason: String,
        /// The signer that has provably cheated, if the protocol can tell.
        pub culprit: Option<SignerId>,
    }

    /// An officer took the key out of use. No signer uses it until a quorum decides.
    pub struct Halted = "key.halted" {
        pub user: UserId,
        /// No personal data, because the log is never erased.
        pub reason: String,
    }

    /// A quorum let signers use the key again.
    pub struct Released = "key.released" {
        pub proposal: ProposalId,
    }

    /// Somebody asked a quorum to change who holds the shares. The public key stays the same.
    pub struct ChangeRequested = "key.change-requested" {
        pub change: KeyChange,
        /// The epoch of the new shares. Each try has its own number.
        pub epoch: u32,
        pub proposal: ProposalId,
        pub initiator: UserId,
    }

    /// The quorum approved, so signers may begin.
    pub struct ChangeApproved = "key.change-approved" {
        pub epoch: u32,
    }

    /// A try failed, so the same change starts again. Nothing of the failed try can be used.
    pub struct ChangeRetried = "key.change-retried" {
        /// The epoch of the new shares.
        pub epoch: u32,
        /// Other participants can help this time.
        pub helpers: Vec<SignerId>,
        /// Why the last try failed.
        pub reason: String,
    }

    /// A participant has stored its share of the new epoch durably.
    pub struct EpochConfirmed = "key.epoch-confirmed" {
        pub signer: SignerId,
        /// The epoch of the new share.
        pub epoch: u32,
        /// The same as before the change.
        pub public_key: Bytes,
        /// The protocol's public key package, which is needed to combine partial signatures.
        pub public_package: Bytes,
        /// Ed25519 by the signer's identity key, over [`crate::approval_message::epoch_confirmation`].
        pub signature: Bytes,
    }

    /// All participants have their new shares. From now on only these sign.
    pub struct EpochAdvanced = "key.epoch-advanced" {
        pub epoch: u32,
        /// The new participants, by number in the protocol.
        pub participants: BTreeMap<u16, SignerId>,
        pub public_package: Bytes,
    }

    /// The change failed, so the old shares stay in use.
    pub struct ChangeFailed = "key.change-failed" {
        /// The epoch that will never be in use.
        pub epoch: u32,
        pub reason: String,
    }

    /// A participant split its share among officers.
    pub struct BackedUp = "key.backed-up" {
        pub signer: SignerId,
        /// The epoch of the share.
        pub epoch: u32,
        /// By the signer's clock.
        pub taken_at: Timestamp,
        /// How many shards restore the share.
        pub threshold: u16,
        /// Who has a shard, in the order of the shards' numbers, which begin at 1.
        pub officers: Vec<UserId>,
        /// Feldman's commitment: `threshold` points of the protocol's curve, compressed. The first is
        /// the participant's public share.
        pub commitment: Vec<Bytes>,
        /// Ed25519 by the signer's identity key, over [`crate::approval_message::backup`].
        pub signature: Bytes,
    }

    /// Officers showed that their shards restore the share.
    pub struct RecoveryDrilled = "key.recovery-drilled" {
        pub signer: SignerId,
        /// The epoch of the share.
        pub epoch: u32,
        /// By the signer's clock.
        pub taken_at: Timestamp,
        pub officers: Vec<UserId>,
        /// Ed25519 by the signer's identity key, over [`crate::approval_message::drill`].
        pub signature: Bytes,
    }

    /// The key's wallet was rotated, and nothing in it is worth a sweep any more.
    pub struct Retired = "key.retired" {}
}

/// What a ceremony should generate.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CeremonyPlan {
    pub key: KeyId,
    pub protocol: Protocol,
    /// How many shares are needed to sign.
    pub threshold: u16,
    /// The participants. A participant's number in the protocol is its place here, counted from 1.
    pub participants: Vec<SignerId>,
}

/// A cosigner of a multisig key that is not a signer: a file on an offline host, or a hardware
/// device.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cosigner {
    pub name: Label,
    /// The key expression (BIP 380), without derivation steps behind the key.
    pub key: String,
}

/// A change of who holds a key. It can't change the threshold, because refreshes that could were
/// unsafe (CVE-2025-58359).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyChange {
    pub key: KeyId,
    /// Signers that no longer hold the key.
    pub dropped: BTreeSet<SignerId>,
    pub joining: Option<Joining>,
    /// The participants whose shares give the joining signer its share. As many as the threshold, and
    /// all of them stay. If empty, the joining signer restores its share from the backup of the
    /// participant whose number it gets. If nobody joins, helpers do the same as all other participants.
    pub helpers: Vec<SignerId>,
}

/// A signer that starts to hold a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Joining {
    pub signer: SignerId,
    /// Its number in the protocol: that of a dropped participant, or the first free one.
    pub index: u16,
}
