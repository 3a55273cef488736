//! The faults that verification can find. Each kind has its own exit code, so that scripts can tell
//! them apart.

use std::{fmt::Display, path::Path};
use strongroom_domain::{
    DecodeError, ErrorCode, Refusal, State, Unreadable, UnreadableEntry, audit::Violation,
    reason::ReasonRenderer,
};
use strongroom_eventlog::{ChainError, Head, export::ExportError};

macro_rules! faults {
    ($($(#[$doc:meta])* $variant:ident = $code:literal, $name:literal, $meaning:literal;)*) => {
        /// The kind of a [`LogFinding`], which determines the exit code of `strongroom-replay`.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub enum Fault { $($(#[$doc])* $variant,)* }

        impl Fault {
            /// Every fault, in order of exit code.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Returns the process exit code. 0 is reserved for success, and 2 for usage errors.
            pub const fn exit_code(self) -> u8 {
                match self { $(Self::$variant => $code,)* }
            }

            /// Returns the identifier that is printed as the verdict.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns the description shown in `--help`.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$variant => $meaning,)* }
            }
        }
    };
}

faults! {
    /// An input couldn't be read or an output couldn't be written.
    Unreadable = 3, "unreadable_source", "a source can't be read, or an output can't be written";
    /// The requested item, position or time isn't in the log.
    NotThere = 4, "not_there", "the requested item is not in the log (explain, as-of, enclaves)";
    /// An entry or its payload couldn't be parsed.
    Malformed = 10, "malformed_entry", "an entry or its payload is malformed";
    /// An entry or payload doesn't match the hash that commits to it.
    Altered = 11, "altered_entry", "an entry or payload was changed: a hash doesn't match";
    /// The log has a gap, or a file of the export is missing.
    Missing = 12, "missing_entry", "an entry is missing";
    /// An entry was duplicated or inserted.
    Repeated = 13, "repeated_entry", "an entry was repeated or inserted";
    /// Positions or timestamps are out of order.
    OutOfOrder = 14, "out_of_order", "entries are in the wrong order";
    /// The log ends before an entry that is known to exist.
    Truncated = 15, "truncated", "the log ends too early: it was truncated or rolled back";
    /// Entry 1 doesn't have the pinned genesis hash.
    OtherGenesis = 16, "other_genesis", "entry 1 doesn't match --genesis";
    /// The entry at the pinned position has a different hash.
    OtherHead = 17, "other_head", "the log doesn't match --expect-head";
    /// The log contradicts a witnessed checkpoint or entries that were served earlier.
    Forked = 18, "forked", "the log is a fork of the history that the checkpoint's witnesses saw";
    /// The checkpoint or witness policy is invalid, or belongs to a different log.
    BadCheckpoint = 19, "bad_checkpoint", "the checkpoint or policy is invalid, or belongs to another log";
    /// An entry violates a custody rule.
    Violation = 20, "violation", "an entry breaks a custody rule";
    /// An entry was written by a newer version of Strongroom.
    UnknownVersion = 21, "unknown_version", "an entry was written by a newer version of Strongroom";
    /// The journal entries don't balance, or disagree with the account balances.
    Unbalanced = 22, "unbalanced", "debits and credits are not equal";
    /// A key signed twice with the same nonce, which reveals the private key.
    NonceReused = 23, "nonce_reused", "a key used a nonce twice, so its signatures reveal the private key";
    /// A user's or signer's signature is invalid.
    BadSignature = 24, "bad_signature", "a user's or signer's signature is invalid";
    /// A receipt is malformed or doesn't prove its entry.
    BadReceipt = 25, "bad_receipt", "the receipt doesn't prove its entry (receipt)";
    /// An export's manifest is missing or invalid, or doesn't match its segments.
    BadManifest = 26, "bad_manifest", "an export's segments don't match its manifest";
    /// A proof of reserves or a client's file failed verification.
    BadReserves = 27, "bad_reserves", "a proof of reserves or a client's file is wrong (reserves)";
    /// A sanctions list in the log doesn't match its source file.
    BadList = 28, "bad_list", "a sanctions list in the log doesn't match its file (lists)";
    /// A disclosed compliance record matches no commitment in the log.
    BadRecord = 29, "bad_record", "a disclosed record matches no commitment in the log (records)";
    /// The read model differs from the log.
    Differs = 30, "differs", "the read model differs from the log (compare)";
    /// One of two logs is a proper prefix of the other.
    Prefix = 31, "prefix", "one log is a prefix of the other (diff)";
    /// Two logs have different entries at the same position.
    Diverged = 32, "diverged", "the logs diverge (diff)";
    /// A signer's remote attestation couldn't be verified.
    BadEnclave = 33, "bad_enclave", "a remote attestation can't be verified (enclaves)";
    /// A backup's commitment doesn't match its key share.
    BadKeyBackup = 34, "bad_key_backup", "a key share's backup is invalid";
    /// A valid proof of reserves shows that wallets held less than clients were owed.
    Shortfall = 35, "shortfall", "the proven reserves are less than clients are owed (reserves)";
}

/// A fault found during verification, with its location and explanation.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{message}")]
pub struct LogFinding {
    /// The kind of fault.
    pub fault: Fault,
    /// The position of the affected entry, if the fault concerns one.
    pub position: Option<u64>,
    /// What was expected and what was found.
    pub message: String,
}

impl LogFinding {
    /// Creates a finding about the entry at `position`.
    pub fn at(fault: Fault, position: impl Into<u64>, message: impl Into<String>) -> Self {
        Self { fault, position: Some(position.into()), message: message.into() }
    }

    /// Creates a finding that isn't tied to an entry.
    pub fn from_fault(fault: Fault, message: impl Into<String>) -> Self {
        Self { fault, position: None, message: message.into() }
    }

    /// Creates a finding about the content of the file at `path`.
    pub fn in_file(fault: Fault, path: &Path, reason: impl Display) -> Self {
        Self::from_fault(fault, format!("{}: {reason}", path.display()))
    }

    /// Creates a [`Fault::Unreadable`] finding for a file that can't be read or written.
    pub fn io(path: &Path, reason: impl Display) -> Self {
        Self::in_file(Fault::Unreadable, path, reason)
    }

    /// Creates a [`Fault::Unreadable`] finding for any other I/O failure. `reason` must name what
    /// failed.
    pub fn unreadable(reason: impl Display) -> Self {
        Self::from_fault(Fault::Unreadable, reason.to_string())
    }

    /// Adds the number of entries that were read before the source failed.
    #[must_use]
    pub fn after(self, entries: u64) -> Self {
        Self::at(self.fault, entries.saturating_add(1), format!("after entry {entries}: {self}"))
    }

    /// Converts a rule violation. `state` supplies the names and token decimals for the message.
    pub(crate) fn from_violation(violation: &Violation, state: &State) -> Self {
        match violation {
            Violation::Unlawful { position, refusal: Refusal { code, reason } } => {
                let reason = ReasonRenderer::new(state).summary(reason);
                let message = format!("entry {position} breaks a rule: {code}: {reason}");
                Self::at(fault_of(*code), *position, message)
            }
            Violation::Corrupt { position, .. } | Violation::Order { position, .. } => {
                Self::at(Fault::Violation, *position, violation.to_string())
            }
        }
    }

    pub(crate) fn truncated(head: Head, expected: impl Display) -> Self {
        let position = head.position.get();
        let message =
            format!("the log ends at entry {position}, but expected {expected}: it was truncated");
        Self::at(Fault::Truncated, position, message)
    }
}

impl From<ExportError> for LogFinding {
    fn from(error: ExportError) -> Self {
        let fault = match error {
            ExportError::Truncated { .. } => Fault::Truncated,
            ExportError::TooLong { .. } | ExportError::Newline { .. } => Fault::Malformed,
            ExportError::Io(_) => Fault::Unreadable,
        };
        Self::from_fault(fault, error.to_string())
    }
}

impl From<Refusal> for LogFinding {
    fn from(refusal: Refusal) -> Self {
        Self::from_fault(Fault::Violation, refusal.to_string())
    }
}

impl From<ChainError> for LogFinding {
    fn from(error: ChainError) -> Self {
        let (fault, position) = match &error {
            ChainError::Malformed { position, .. } => (Fault::Malformed, position),
            ChainError::Gap { expected, .. } => (Fault::Missing, expected),
            ChainError::Swapped { expected, .. } => (Fault::OutOfOrder, expected),
            // No entry commits to a payload that isn't an array, so the payload was replaced.
            ChainError::PrevMismatch { position, .. }
            | ChainError::PayloadMismatch { position, .. }
            | ChainError::Payload { position, .. } => (Fault::Altered, position),
            ChainError::TimeBackwards { position, .. } => (Fault::OutOfOrder, position),
            ChainError::Repeated { actual: position, .. } | ChainError::Full { position } => {
                (Fault::Repeated, position)
            }
        };
        Self::at(fault, position.get(), error.to_string())
    }
}

impl From<UnreadableEntry> for LogFinding {
    fn from(error: UnreadableEntry) -> Self {
        let fault = match &error.reason {
            Unreadable::Event(DecodeError::Unknown { .. }) | Unreadable::ProtocolVersion(_) => {
                Fault::UnknownVersion
            }
            // This is how `serde` reports a command that a newer version added.
            Unreadable::Command(error) if error.starts_with("unknown variant") => {
                Fault::UnknownVersion
            }
            Unreadable::Event(DecodeError::Malformed { .. })
            | Unreadable::Command(_)
            | Unreadable::Payload(_)
            | Unreadable::Shape { .. }
            | Unreadable::Spelling => Fault::Malformed,
        };
        Self::at(fault, error.position, error.to_string())
    }
}

/// Distinguishes invalid signatures from other violations.
fn fault_of(code: ErrorCode) -> Fault {
    if [ErrorCode::ApprovalSignature, ErrorCode::GovernanceSignature, ErrorCode::CeremonySignature]
        .contains(&code)
    {
        Fault::BadSignature
    } else {
        Fault::Violation
    }
}
