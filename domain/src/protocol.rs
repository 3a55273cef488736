//! The messages between the server and a signer. No message asks for a signature over bytes, a
//! digest or a text: a request names a transfer or a key, and the signer finds everything else in
//! the log.
//!
//! The event `signer.offline-session-completed` contains requests and responses, so their stored form is frozen like that of events.

use crate::{
    Bytes, Digest, Head, KeyId, LogId, Refusal, SignerId, Timestamp, TransferId, approval_message,
    governance::ActiveGovernance,
    key::{Confirmed, EpochConfirmed},
};
use serde::{Deserialize, Serialize};

/// What the server asks of a signer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "request", deny_unknown_fields)]
pub enum SignerRequest {
    /// Asks which signer this is, and how far it has read the log.
    Status,
    /// Sends further entries of the log.
    Extend {
        /// In order, without gaps.
        entries: Vec<LogEntry>,
        /// The server's signature for the last of them. Media for offline signers have none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        signed_head: Option<SignedHead>,
    },
    /// Asks for the entries after this position, for a log that has lost them. The response is [`SignerResponse::Entries`].
    Read { after: u64 },
    /// Asks the signer to generate an approved key in its HSM or in Vault. The
    /// response is [`SignerResponse::Confirmed`].
    BeginCeremony { key: KeyId },
    /// Asks for an abstention: the signer's promise that it has signed no payment of the transfer,
    /// and never will.
    Abstain { transfer: TransferId },
    /// Asks for complete signatures from a key that the signer holds whole. First the signer checks
    /// the attempt, and records it in the signing history.
    SignAlone { transfer: TransferId, attempt: u32 },
    /// Asks whether the signer can use its key or share again, after it could not. The signer tries
    /// it, and sends no signature.
    Probe { key: KeyId },
    /// Asks for the signer's part in one round of a threshold protocol.
    Step {
        work: SessionPurpose,
        /// For an attempt or a proof: 16 random bytes that were never used for it before. Empty for
        /// a ceremony or a change of shares, which the key and its epoch identify.
        session: Bytes,
        /// Counted from 1.
        round: u16,
        /// The broadcasts of all signers of the session in the round before, including this
        /// signer's. In round 1 of a proof, they say which signers take part. Empty for a ceremony,
        /// whose broadcasts are in the log.
        broadcasts: Vec<SignerBroadcast>,
        /// Private messages to this signer from the round before.
        private_messages: Vec<PrivateMessage>,
    },
    /// Asks the signer to cosign a checkpoint of the log (C2SP tlog-cosignature).
    Cosign {
        /// The size at which the proof begins: that of the checkpoint that this signer cosigned
        /// last, or 0.
        old: u64,
        /// The consistency proof from `old` to the checkpoint (RFC 6962 §2.1.2).
        proof: Vec<Digest>,
        /// A signed note.
        checkpoint: String,
    },
    /// Sends a checkpoint that more than half of the witnesses have cosigned. For each request that
    /// uses a key, the signer checks whether these are enough for that key, and recent enough.
    Checkpoint {
        /// A signed note.
        checkpoint: String,
    },
}

/// What the rounds of a protocol are for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum SessionPurpose {
    /// Generates a key.
    Ceremony { key: KeyId },
    /// Changes the shares of a key.
    Change {
        key: KeyId,
        /// Of the new shares.
        epoch: u32,
    },
    /// Shows that a key can sign.
    Proof {
        key: KeyId,
        /// Of the shares that sign.
        epoch: u32,
    },
    /// Signs for what a key's wallet holds, in a proof of reserves.
    Reserves {
        key: KeyId,
        /// Of the proof of reserves.
        epoch: u32,
    },
    /// Signs an attempt of a transfer.
    Attempt { transfer: TransferId, attempt: u32 },
}

/// A signer's broadcast to the others.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignerBroadcast {
    pub signer: SignerId,
    pub message: Bytes,
}

/// An entry and its payload, byte for byte as stored. Both are lines of JSON.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogEntry {
    pub entry: String,
    pub payload: String,
}

/// The server's signature for an entry of its log. A signer keeps the newest one. With it the signer proves to a server
/// that the log had this entry, so it can't make one up.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedHead {
    /// The number at the end of the log's name, which grows whenever the log gets a new name.
    pub name_number: u32,
    pub head: Head,
    /// Ed25519 of the log's key over [`approval_message::head`].
    pub signature: Bytes,
}

impl SignedHead {
    /// Whether the governance configuration's log key signed this under the log's present name or a later one. An earlier name doesn't
    /// count, because its entries may have been given up, or its key stolen.
    pub fn counts_for(&self, governance: &ActiveGovernance) -> bool {
        self.name_number >= governance.rollbacks
            && self.is_signed_by(governance.log, &governance.log_key)
    }

    pub fn is_signed_by(&self, log: LogId, log_key: &Bytes) -> bool {
        let text = approval_message::head(log, self.name_number, self.head);
        approval_message::verify(log_key, &text, &self.signature)
    }
}

/// An encrypted message from one signer to another, which the server carries.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PrivateMessage {
    pub sender: SignerId,
    pub receiver: SignerId,
    pub ciphertext: Bytes,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "response", deny_unknown_fields)]
pub enum SignerResponse {
    /// Responds to [`SignerRequest::Status`] and [`SignerRequest::Extend`].
    Status {
        signer: SignerId,
        /// The leaf hash of entry 1, which the signer's operator pinned.
        genesis: Option<Digest>,
        /// The last entry that the signer has verified.
        head: Head,
        /// The newest signature of the server for one of these entries.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        signed_head: Option<SignedHead>,
        /// By the signer's clock.
        now: Timestamp,
        /// The version of the signer's program. It is only shown to users.
        version: String,
        /// The newest protocol version of the log that this program knows.
        protocol_version: u32,
        /// The free space on the disk of the signer's directory. `None` if the system doesn't say.
        free_bytes: Option<u64>,
        /// Only in the response to [`SignerRequest::Status`], once the signer has read the log's first entry.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        report: Option<Box<crate::signer::BuildReport>>,
    },
    /// Responds to [`SignerRequest::Read`].
    Entries {
        /// In order, as many as fit into one message. Empty at the end of the signer's copy.
        entries: Vec<LogEntry>,
    },
    /// The signer has generated its part of the key.
    Confirmed {
        confirmed: Confirmed,
    },
    /// The signer has recorded durably that it abstains.
    Abstained {
        /// Ed25519 of its identity key over [`crate::approval_message::abstention`].
        signature: Bytes,
    },
    /// Responds to [`SignerRequest::Step`], unless this was the last round of a ceremony.
    Stepped {
        /// For all signers. The server records it in the log if it belongs to a ceremony. In the
        /// last round of a signing session, it contains the partial signatures, which the server
        /// combines.
        message: Bytes,
        /// Private messages to single signers.
        private_messages: Vec<PrivateMessage>,
    },
    /// The signer has stored its share of the new epoch durably.
    EpochConfirmed {
        confirmed: EpochConfirmed,
    },
    Signatures {
        /// One for each input. With ECDSA it has 64 bytes, `r ‖ s`, low s. With Ed25519 it is as in RFC 8032.
        signatures: Vec<Bytes>,
    },
    /// Responds to [`SignerRequest::Probe`]: the signer can use the key.
    Usable,
    /// The signer has cosigned, and has recorded that durably.
    Cosigned {
        /// One line of a signed note, with its line feed.
        signature: String,
    },
    /// `old` in the request is not the size that the signer cosigned last.
    WitnessConflict {
        /// The size that it cosigned last.
        size: u64,
    },
    /// The signer accepts the checkpoint.
    Witnessed {
        /// How many entries of the signer's log more than half of the witnesses cover now.
        size: u64,
    },
    Refused(Refusal),
    /// The signer can't do this now, for example because its HSM is missing or a file can't be
    /// written. It has signed nothing.
    Unavailable {
        reason: String,
    },
    /// The signer's own data is corrupt, or it saw the protocol abort. Don't repeat the request.
    Corrupt {
        reason: String,
        /// The signer that has provably cheated, if the protocol can tell.
        culprit: Option<SignerId>,
    },
}
