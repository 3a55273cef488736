//! The request and response messages between the server and a signer.
//!
//! Signers don't trust the server, so no request asks for a signature over caller-supplied bytes,
//! digests or text. A request names a transfer or a key, and the signer derives everything else
//! from its own verified copy of the log.
//!
//! An *attempt* is one transaction of a transfer. A *witness* cosigns checkpoints of the log so
//! that a fork can be detected; connected signers are witnesses.
//!
//! The event `signer.offline_session_completed` embeds requests and responses, so their serialized
//! form is frozen like that of events.

use super::key::{Confirmed, EpochConfirmed, RoundPublished};
use crate::aggregates::{
    approvals::{message, signature},
    governance::ActiveGovernance,
};
use serde::{Deserialize, Serialize};
use strongroom_primitives::{
    Bytes, Digest, Head, KeyId, LogId, Reason, Refusal, SignerId, Timestamp, TransferId, WalletId,
};

/// A request from the server to a signer.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "request", deny_unknown_fields)]
pub enum SignerRequest {
    /// Requests the signer's identity and its position in the log.
    Status,
    /// Appends entries to the signer's copy of the log.
    Extend {
        /// The entries, in order and without gaps.
        entries: Vec<LogEntry>,
        /// The server's signature over the last entry. Absent on media for air-gapped signers.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        signed_head: Option<SignedHead>,
    },
    /// Requests the entries after position `after`, to restore a server that has lost them. The
    /// response is [`SignerResponse::Entries`].
    Read { after: u64 },
    /// Generates an approved key in the signer's HSM or in Vault. The response is
    /// [`SignerResponse::Confirmed`].
    BeginCeremony { key: KeyId },
    /// Requests an abstention: the signer's promise that it has signed no payment for this
    /// transfer, and never will.
    Abstain { transfer: TransferId },
    /// Requests complete signatures from a key that this signer holds in full, rather than as a
    /// share. The signer first verifies the attempt and records it in its signing history.
    SignAlone { transfer: TransferId, attempt: u32 },
    /// Checks whether the signer can use its key or share again after a failure. The signer tests
    /// it, but returns no signature.
    Probe { key: KeyId },
    /// Runs the signer's part in one round of a threshold protocol.
    Step {
        /// What the protocol session is for.
        work: SessionPurpose,
        /// The session id. For an attempt or a proof, 16 random bytes that were never used for it
        /// before. Empty for a ceremony or share change, which the key and its epoch identify.
        session: Bytes,
        /// The round number, starting at 1.
        round: u16,
        /// The previous round's broadcasts from all signers in the session, including this one. In
        /// round 1 of a proof, they identify the participants. Empty for a ceremony, whose
        /// broadcasts are in the log.
        broadcasts: Vec<SignerBroadcast>,
        /// The previous round's private messages to this signer.
        private_messages: Vec<PrivateMessage>,
    },
    /// Requests a cosignature on a checkpoint of the log (C2SP tlog-cosignature).
    Cosign {
        /// The tree size at which the proof starts: that of the last checkpoint that this signer
        /// cosigned, or 0.
        old: u64,
        /// The consistency proof from `old` to the checkpoint (RFC 6962 §2.1.2).
        proof: Vec<Digest>,
        /// The checkpoint, as a signed note.
        checkpoint: String,
    },
    /// Delivers a checkpoint that a majority of witnesses have cosigned. Whenever a request uses a
    /// key, the signer checks that these cosignatures are sufficient for that key, and recent
    /// enough.
    Checkpoint {
        /// The cosigned checkpoint, as a signed note.
        checkpoint: String,
    },
    /// Asks when the signer's access to Vault and AWS KMS expires. The response only decides about
    /// an alert.
    KeyStoreAccess,
}

/// The purpose of a threshold protocol session.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SessionPurpose {
    /// Generates a key (DKG).
    Ceremony { key: KeyId },
    /// Refreshes or reshares a key.
    Change {
        key: KeyId,
        /// The epoch (generation) of the new shares.
        epoch: u32,
    },
    /// Signs a proof of possession, which shows that the key can sign.
    Proof {
        key: KeyId,
        /// The epoch (generation) of the shares that sign.
        epoch: u32,
    },
    /// Signs for the funds of one of the key's wallets in a proof of reserves.
    Reserves {
        key: KeyId,
        wallet: WalletId,
        /// The number of the proof of reserves. Unrelated to share epochs.
        epoch: u32,
    },
    /// Signs an attempt of a transfer.
    Attempt { transfer: TransferId, attempt: u32 },
}

/// A protocol message from one signer to all others in the session.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignerBroadcast {
    /// The sender.
    pub signer: SignerId,
    /// The encoded message, whose format depends on the protocol and round.
    pub message: Bytes,
}

/// A log entry and its payload, byte for byte as stored.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogEntry {
    /// The entry, as a line of JSON.
    pub entry: String,
    /// The command and events, as a line of JSON.
    pub payload: String,
}

/// The server's signature over an entry of its log.
///
/// A signer keeps the latest one to prove to a server that the log contained this entry. A signer
/// therefore can't fabricate entries.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedHead {
    /// The number at the end of the log's name (its checkpoint origin). It increases with each
    /// rollback of the log and each change of the log's keys.
    pub name_number: u32,
    /// The position and leaf hash of the signed entry.
    pub head: Head,
    /// The log key's Ed25519 signature over [`crate::approval_message::head`].
    pub signature: Bytes,
}

impl SignedHead {
    /// Returns whether the log key in `governance` signed this under the log's current name or a
    /// later one.
    ///
    /// An earlier name doesn't count, because its entries may have been rolled back or its key
    /// compromised.
    pub fn is_valid_under(&self, governance: &ActiveGovernance) -> bool {
        self.name_number >= governance.rollbacks
            && self.is_signed_by(governance.log, &governance.log_key)
    }

    /// Returns whether the signature is valid for this log and key, under any name.
    pub fn is_signed_by(&self, log: LogId, log_key: &Bytes) -> bool {
        let text = message::head(log, self.name_number, self.head);
        signature::verify(log_key, &text, &self.signature)
    }
}

/// An encrypted message from one signer to another, relayed by the server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PrivateMessage {
    /// The signer that encrypted the message.
    pub sender: SignerId,
    /// The only signer that can decrypt it.
    pub receiver: SignerId,
    /// The encrypted protocol message, in base64. Hex would be too slow for the hundreds of
    /// kilobytes that a threshold ECDSA signature exchanges.
    #[serde(with = "strongroom_primitives::as_base64")]
    pub ciphertext: Bytes,
}

/// A signer's response to a [`SignerRequest`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "response", deny_unknown_fields)]
pub enum SignerResponse {
    /// The response to [`SignerRequest::Status`] and [`SignerRequest::Extend`].
    Status {
        /// The responding signer.
        signer: SignerId,
        /// The genesis hash (the leaf hash of entry 1) that the signer's operator pinned.
        genesis: Option<Digest>,
        /// The last entry that the signer has verified.
        head: Head,
        /// The server's latest signature over one of the verified entries.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        signed_head: Option<SignedHead>,
        /// The size of the last checkpoint that the signer's journal records as cosigned, or 0.
        /// Present only in the response to [`SignerRequest::Status`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cosigned: Option<u64>,
        /// The largest witnessed checkpoint that the signer has accepted, as a signed note. Present
        /// only in the response to [`SignerRequest::Status`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        witnessed: Option<String>,
        /// The current time by the signer's clock.
        now: Timestamp,
        /// The version of the signer binary, for display only.
        version: String,
        /// The latest protocol version of the log that the signer supports.
        protocol_version: u32,
        /// The free disk space in the signer's directory. `None` if the operating system doesn't
        /// report it.
        free_bytes: Option<u64>,
        /// Whether the last attempt to compact the signer's journal failed.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        compaction_failed: bool,
        /// The signer's signed build report. Present only in the response to
        /// [`SignerRequest::Status`], once the signer has read the genesis entry.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        report: Option<Box<crate::aggregates::keys::signer::BuildReport>>,
        /// The emergency halts that the signer received directly, and that its log lacks.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        halts: Vec<crate::aggregates::transfers::freeze::SignedHalt>,
    },
    /// The response to [`SignerRequest::Read`].
    Entries {
        /// As many entries as fit into one message, in order. Empty at the end of the signer's
        /// copy.
        entries: Vec<LogEntry>,
    },
    /// The signer has generated its part of the key.
    Confirmed {
        /// The signer's signed confirmation, for the server to record in the log.
        confirmed: Confirmed,
    },
    /// The signer has durably recorded its abstention.
    Abstained {
        /// The identity key's Ed25519 signature over [`crate::approval_message::abstention`].
        signature: Bytes,
    },
    /// The response to [`SignerRequest::Step`] in a key ceremony, refresh or reshare, except in the
    /// last round.
    CeremonyStepped {
        /// The signed broadcast, for the server to record in the log. `None` if the round has only
        /// private messages.
        published: Option<RoundPublished>,
        /// Encrypted messages to individual signers.
        private_messages: Vec<PrivateMessage>,
    },
    /// The response to [`SignerRequest::Step`] in a signing session.
    Stepped {
        /// The broadcast to all signers. In the last round, it contains the partial signatures,
        /// which the server aggregates.
        message: Bytes,
        /// Encrypted messages to individual signers.
        private_messages: Vec<PrivateMessage>,
    },
    /// The signer has durably stored its share for the new epoch.
    EpochConfirmed {
        /// The signer's signed confirmation, for the server to record in the log.
        confirmed: EpochConfirmed,
    },
    /// The response to [`SignerRequest::SignAlone`].
    Signatures {
        /// One signature per input: 64 bytes `r ‖ s` with low s for ECDSA, or as in RFC 8032 for
        /// Ed25519.
        signatures: Vec<Bytes>,
    },
    /// The response to [`SignerRequest::Probe`] if the signer can use the key.
    Usable,
    /// The response to [`SignerRequest::KeyStoreAccess`].
    KeyStoreAccess {
        /// The seconds that its token has left, and those for which it was issued. `None` if the
        /// signer has no token that expires.
        token_ttl_s: Option<(u64, u64)>,
        /// The CA certificates (DER) that it trusts for Vault.
        authorities: Vec<Bytes>,
        /// When its file of AWS credentials was written, and when they expire. `None` if it has no
        /// such file, or the file has no date.
        aws_credentials: Option<(Timestamp, Timestamp)>,
    },
    /// The signer has cosigned the checkpoint, and has durably recorded doing so.
    Cosigned {
        /// The signature line of a signed note, including its line feed.
        signature: String,
    },
    /// The request's `old` isn't the tree size that the signer last cosigned.
    WitnessConflict {
        /// The tree size that the signer last cosigned.
        size: u64,
    },
    /// The signer accepted the checkpoint.
    Witnessed {
        /// The number of entries in the signer's log that a majority of witnesses has now cosigned.
        size: u64,
    },
    /// The request violates one of the signer's checks.
    Refused(Refusal),
    /// The signer is temporarily unable to serve the request, for example because its HSM is
    /// missing or a file can't be written. It has signed nothing.
    Unavailable {
        /// A diagnostic for operators, which must not be stored in the log.
        reason: String,
    },
    /// The signer's own data is corrupt, or the protocol aborted. The request must not be retried.
    Corrupt {
        /// The check that failed.
        #[serde(with = "strongroom_primitives::reason::wire")]
        reason: Reason,
        /// The signer that provably misbehaved, if the protocol supports identifiable abort.
        culprit: Option<SignerId>,
    },
}
