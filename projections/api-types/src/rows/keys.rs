//! The tables of the projections of keys, their backups, and the signers that hold them.
//!
//! The doc comments on columns are their API documentation. Columns in a `live` block aren't
//! stored: the server computes them on each read.

use crate::{
    Column, ColumnType, Kind, Lookup, Projection, RenderedReason, TypedRow as _,
    typed::{child_rows, nested, one_of, row},
};
use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Bytes, Digest, KeyId, ProposalId, Reason, SignerId, Timestamp, TransferId, UserId, WalletId,
    key::{KeyChange, Protocol, Waivers},
    policy::Label,
};

/// Keys with their participants, epoch and state.
pub static KEYS: Projection = Projection {
    name: "keys",
    row: "key",
    description: "Keys. Signers hold a key, usually in shares, so that none of them can sign \
                  alone.",
    key: &[KeyRow::key.name],
    owner: None,
    columns: KeyRow::COLUMNS,
};

row! {
    /// A row of [`KEYS`].
    pub struct KeyRow in KEYS {
        /// The key's id.
        key: KeyId [found_by(Lookup::ShortId)],
        /// When the key was requested.
        requested_at: Timestamp,
        /// How signers generate and use the key.
        protocol: Protocol,
        /// How many signers must sign together.
        threshold: u16,
        /// The signers that hold the key.
        participants: Vec<SignerId>,
        /// The guarantees that the key may lack, as its quorum approved. Null if it has no waivers.
        waivers: Option<Waivers> [example(r#"["unproven_origin"]"#)],
        /// The proposal by which users approved the key.
        proposal: ProposalId,
        /// The user who requested the key.
        initiator: UserId,
        /// `unproven`: the key exists, but hasn't shown yet that it can sign, so no wallet can use
        /// it. `retired`: its wallets were rotated. `quarantined`: no signer uses the key until a
        /// quorum releases it.
        state: KeyState [filterable],
        /// The public key, in hex.
        public_key: Option<Bytes> [
            example("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798")
        ],
        /// The wallets for which the key signs: the original, then its siblings.
        wallets: Vec<WalletId>,
        /// Counts how often the key got new shares. It starts at 1.
        epoch: u32,
        /// When a refresh or reshare last gave the key new shares.
        refreshed_at: Option<Timestamp>,
        /// Whether the key has shown that it can sign.
        proof: KeyProofState,
        /// A change of the signers that hold the key, if one was requested or is under way.
        change: Option<KeyChange> [
            example(r#"{"key":"0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f","dropped":[],"joining":null,"helpers":[]}"#)
        ],
        /// Why the last attempt to change the signers failed.
        change_reason: Option<RenderedReason>,
        /// Why the key failed or was quarantined.
        reason: Option<RenderedReason>,
        /// The signer that is proven to have cheated.
        culprit: Option<SignerId>,
        /// When something about the key last changed.
        changed_at: Timestamp,
        /// The newest backup of each signer's share.
        backups: Vec<KeyBackupRow>,
    }
    live {
        /// What the signers wait for while they generate the key or change its participants.
        state_reason: Option<RenderedReason>,
        /// The signers whose share of the key has no backup.
        not_backed_up: Vec<SignerId>,
    }
}

one_of! {
    /// The stage of a key's lifecycle.
    pub enum KeyState {
        AwaitingApproval = "awaiting_approval",
        Generating = "generating",
        Unproven = "unproven",
        Active = "active",
        Retired = "retired",
        Failed = "failed",
        Quarantined = "quarantined",
    }
}

one_of! {
    /// Whether a key has given its proof of possession.
    pub enum KeyProofState {
        Awaited = "awaited",
        Given = "given",
    }
}

child_rows!(KeyBackupRow in KEY_BACKUPS);

/// Each signer's steps in key generation, refreshes and reshares.
pub static KEY_STEPS: Projection = Projection {
    name: "key_steps",
    row: "key_step",
    description: "What signers did to generate keys or to renew their shares.",
    key: &[KeyStepRow::position.name],
    owner: None,
    columns: KeyStepRow::COLUMNS,
};

row! {
    /// A row of [`KEY_STEPS`].
    pub struct KeyStepRow in KEY_STEPS {
        /// The key's id.
        key: KeyId [filterable],
        /// When the step was recorded.
        taken_at: Timestamp,
        /// The signer that took the step.
        signer: SignerId,
        /// `round`: sent a message to the other signers. `confirmed`: has its share of the new key.
        /// `epoch_confirmed`: has its new share of an existing key.
        step: KeyStepKind,
    }
}

one_of! {
    /// A signer's step in a key ceremony.
    pub enum KeyStepKind {
        Round = "round",
        Confirmed = "confirmed",
        EpochConfirmed = "epoch_confirmed",
    }
}

/// The latest backup of each signer's share of a key, and its last recovery drill.
pub static KEY_BACKUPS: Projection = Projection {
    name: "key_backups",
    row: "key_backup",
    description: "Backups of key shares. A share is split into shards, and officers keep one each.",
    key: &[KeyBackupRow::key.name, KeyBackupRow::signer.name],
    owner: None,
    columns: KeyBackupRow::COLUMNS,
};

row! {
    /// A row of [`KEY_BACKUPS`].
    pub struct KeyBackupRow in KEY_BACKUPS {
        /// The key's id.
        key: KeyId,
        /// The signer whose share was backed up.
        signer: SignerId,
        /// The shares that were backed up, as counted by the key.
        epoch: u32,
        /// Whether these shares are still in use. Signers refuse to restore older shares, but their
        /// shards still rebuild the key.
        in_use: bool [
            computed("(SELECT epoch FROM keys WHERE keys.key = key_backups.key) = epoch")
        ],
        /// How many shards restore the share.
        threshold: u16,
        /// The officers who keep a shard, in the order of the shards.
        officers: Vec<UserId>,
        /// When the backup was made, by the signer's clock.
        taken_at: Timestamp,
        /// When officers last tested that their shards restore the share.
        drilled_at: Option<Timestamp>,
    }
    live {
        /// When the next recovery drill is due.
        drill_due_at: Timestamp,
        /// Whether the recovery drill is overdue.
        drill_overdue: bool,
    }
}

/// Every backup ever recorded. [`KEY_BACKUPS`] has only the latest one of each signer.
pub static KEY_BACKUP_HISTORY: Projection = Projection {
    name: "key_backup_history",
    row: "recorded_key_backup",
    description: "Every backup of a key share, including superseded ones. Backup shards never \
                  expire.",
    key: &[KeyBackupHistoryRow::position.name],
    owner: None,
    columns: KeyBackupHistoryRow::COLUMNS,
};

row! {
    /// A row of [`KEY_BACKUP_HISTORY`].
    pub struct KeyBackupHistoryRow in KEY_BACKUP_HISTORY {
        /// The key's id.
        key: KeyId,
        /// The signer whose share was backed up.
        signer: SignerId,
        /// The epoch of the share.
        epoch: u32,
        /// How many shards restore the share.
        threshold: u16,
        /// The officers who received a shard.
        officers: Vec<UserId>,
        /// When the backup was made, by the signer's clock.
        taken_at: Timestamp,
    }
}

/// Enrolled signers, including quarantined and retired ones.
pub static SIGNERS: Projection = Projection {
    name: "signers",
    row: "signer",
    description: "Signers: programs on separate hosts that hold keys. They check the log \
                  themselves, and sign only what it shows as approved.",
    key: &[SignerRow::signer.name],
    owner: None,
    columns: SignerRow::COLUMNS,
};

row! {
    /// A row of [`SIGNERS`].
    pub struct SignerRow in SIGNERS {
        /// The signer's id.
        signer: SignerId [found_by(Lookup::ShortId)],
        /// What users call the signer.
        label: Option<Label> [example("Zurich 1"), found_by(Lookup::Part), sortable],
        /// The public key by which the server and other signers know this one, in hex (Ed25519).
        identity_key: Bytes,
        /// Whether the signer is air-gapped, so that custodians carry the log to it.
        offline: bool,
        /// Whether its air gap is only simulated, which bars it from wallets with real funds.
        simulated_air_gap: bool,
        /// Whether the server reaches it. `enrolled`: it never has. `active`: the signer responds.
        /// `unreachable`: it doesn't. To find out whether it can sign, read `status`.
        state: SignerState,
        /// Why the server can't reach the signer.
        reason: Option<RenderedReason>,
        /// The officer who quarantined the signer. No other signer works with it.
        quarantined_by: Option<UserId>,
        /// Why it was quarantined.
        quarantined_reason: Option<String> [example("The host was stolen.")],
        /// Whether a quorum retired the signer.
        retired: bool,
        /// The SHA-256 of the build that the signer last said it runs.
        build: Option<Digest>,
        /// The name under which a quorum admitted the build.
        build_name: Option<Label> [
            example("1.0.0"),
            computed("SELECT listed.value FROM governance, json_each(governance.builds) AS listed
                 WHERE listed.key = signers.build")
        ],
        /// Whether the governance configuration lists the signer's build, or lists none. Otherwise
        /// the signer gets no new work.
        admitted: bool [
            computed("SELECT count(*) = 0 OR total(listed.key = signers.build) > 0
             FROM governance, json_each(governance.builds) AS listed")
        ],
        /// The manufacturer, model and firmware of the signer's HSM, as the signer last said.
        hsm: Option<Label> [example("SoftHSM project SoftHSM v2 firmware 2.6")],
        /// The guarantees that the key that encrypts the signer's files may lack in its HSM, as the
        /// signer last reported. Null if it has no waivers.
        sealing_waivers: Option<Waivers> [example(r#"["unproven_origin"]"#)],
        /// The keys of which the signer has a share, or all.
        keys: Vec<KeyId> [
            computed("SELECT json_group_array(key ORDER BY row) FROM keys
             WHERE state IN ('unproven', 'active', 'quarantined') AND EXISTS
             (SELECT 1 FROM json_each(keys.participants) WHERE value = signers.signer)")
        ],
        /// When the state last changed.
        changed_at: Timestamp,
    }
    live {
        /// Keys that the signer can't use at the moment, although it responds.
        unusable: Vec<UnusableKey>,
        /// How many entries of the log the signer hasn't verified yet. Null if it isn't connected.
        behind: Option<u64>,
        /// Whether the custody server is connected to it now. Null on a mirror.
        connected: Option<bool>,
        /// Whether the log has an emergency halt in force, or the signer reports one. A signer that
        /// the server doesn't reach may not have received it.
        halted: bool,
        /// Whether it can sign now, as the console and the CLI show it. It can if it is `active`,
        /// `air_gapped`, or has a `simulated_air_gap`. Otherwise it is `halted` by an emergency halt,
        /// `quarantined` by a security officer, `unreachable` (so it may not have received a halt
        /// either) or `retired`, runs a `build_not_admitted` by a quorum, or has a `key_unusable`.
        status: SignerCondition,
    }
}

one_of! {
    /// Whether the server reaches a signer.
    pub enum SignerState {
        Enrolled = "enrolled",
        Active = "active",
        Unreachable = "unreachable",
    }
}

one_of! {
    /// Whether a signer can sign now. [`SignerRow`] describes the values.
    pub enum SignerCondition {
        Active = "active",
        AirGapped = "air_gapped",
        SimulatedAirGap = "simulated_air_gap",
        Halted = "halted",
        Quarantined = "quarantined",
        Unreachable = "unreachable",
        BuildNotAdmitted = "build_not_admitted",
        KeyUnusable = "key_unusable",
        Retired = "retired",
    }
}

impl SignerCondition {
    /// Returns whether the signer can take part in a signature.
    pub const fn can_sign(self) -> bool {
        matches!(self, Self::Active | Self::AirGapped | Self::SimulatedAirGap)
    }

    /// Returns the condition in lowercase words.
    pub const fn words(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::AirGapped => "air-gapped",
            Self::SimulatedAirGap => "simulated air gap",
            Self::Halted => "halted",
            Self::Quarantined => "quarantined",
            Self::Unreachable => "unreachable",
            Self::BuildNotAdmitted => "build not admitted",
            Self::KeyUnusable => "key unusable",
            Self::Retired => "retired",
        }
    }
}

impl SignerRow {
    /// Returns the signer's condition for one key or, with `None`, for all of its keys.
    pub fn condition(&self, key: Option<KeyId>) -> SignerCondition {
        if self.retired {
            SignerCondition::Retired
        } else if self.quarantined_by.is_some() {
            SignerCondition::Quarantined
        } else if self.simulated_air_gap {
            SignerCondition::SimulatedAirGap
        } else if self.offline {
            SignerCondition::AirGapped
        } else if !self.connected.unwrap_or(self.state == SignerState::Active) {
            SignerCondition::Unreachable
        } else if self.halted {
            SignerCondition::Halted
        } else if !self.admitted {
            SignerCondition::BuildNotAdmitted
        } else if self.unusable.iter().any(|unusable| key.is_none_or(|key| unusable.key == key)) {
            SignerCondition::KeyUnusable
        } else {
            SignerCondition::Active
        }
    }

    /// Returns the cause of the [condition](Self::condition), if one is known.
    pub fn condition_cause(&self) -> Option<&str> {
        let reason = self.reason.as_ref().or(self.unusable.first().map(|key| &key.reason));
        let quarantine = self.quarantined_by.and(self.quarantined_reason.as_deref());
        quarantine.or(reason.map(|reason| reason.message.as_str()))
    }
}

nested! {
    /// A key that a signer can't use.
    pub struct UnusableKey {
        /// The key's ID.
        key: KeyId,
        /// Why the signer can't use the key.
        reason: RenderedReason,
    }
}

/// Completed offline signing sessions, with what each signed and refused.
pub static OFFLINE_SESSIONS: Projection = Projection {
    name: "offline_sessions",
    row: "offline_session",
    description: "Signing sessions with air-gapped signers. Custodians unlocked the signer, and brought \
                  its responses back.",
    key: &[OfflineSessionRow::signer.name, OfflineSessionRow::number.name],
    owner: None,
    columns: OfflineSessionRow::COLUMNS,
};

row! {
    /// A row of [`OFFLINE_SESSIONS`].
    pub struct OfflineSessionRow in OFFLINE_SESSIONS {
        /// The signer.
        signer: SignerId [filterable],
        /// The offline session's number, starting at 1. If an offline session's responses got lost,
        /// its number is missing.
        number: u32,
        /// When it was, by the signer's clock.
        completed_at: Timestamp,
        /// When its responses were recorded.
        recorded_at: Timestamp,
        /// The users who unlocked the signer.
        custodians: Vec<UserId>,
        /// The last log entry that the signer had read.
        log_position: u64,
        /// The number on the sealed bag with the signer's seed words, as the custodians read it.
        seal: Label [example("004417")],
        /// The number that the offline session before found, if it was another. The bag was then
        /// opened.
        seal_before: Option<Label> [example("004416")],
        /// The transactions that it signed.
        signed: Vec<TransferId>,
        /// The transactions that the signer or its custodians refused to sign, and why.
        refused: Vec<RefusedTransfer> [
            example(r#"[{"transaction":"019c2f6e-4a10-7d3b-9a52-6d1c3f0a7b42","reason":{"code":"custodians_declined","params":{},"message":"…"}}]"#)
        ],
    }
}

/// A transfer that an air-gapped signer didn't sign. `R` is the reason, as stored or rendered.
#[derive(Clone, Serialize, Deserialize)]
pub struct RefusedTransfer<R = RenderedReason> {
    /// The transfer's ID.
    pub transaction: TransferId,
    /// Why the signer or its custodians refused.
    pub reason: R,
}

impl ColumnType for Vec<RefusedTransfer> {
    const COLUMN: Column = Column::unnamed(Kind::Json).with_reasons_at(&["reason"]);
    type Stored = Vec<RefusedTransfer<Reason>>;
}
