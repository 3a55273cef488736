//! What can be wrong with a log. Each kind has its own exit code, so that scripts can distinguish
//! them.

use std::{fmt::Display, path::Path};
use strongroom_domain::{
    DecodeError, ErrorCode, Refusal, State, Unreadable, UnreadableEntry, audit::Violation,
    reason::ReasonRenderer,
};
use strongroom_eventlog::{ChainError, Head, export::ExportError};

macro_rules! faults {
    ($($(#[$doc:meta])* $variant:ident = $code:literal, $name:literal, $meaning:literal;)*) => {
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub enum Fault { $($(#[$doc])* $variant,)* }

        impl Fault {
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// 0 means no fault, and 2 a wrong command line.
            pub const fn exit_code(self) -> u8 {
                match self { $(Self::$variant => $code,)* }
            }

            /// The name in the output.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// The text in `--help`.
            pub const fn meaning(self) -> &'static str {
                match self { $(Self::$variant => $meaning,)* }
            }
        }
    };
}

faults! {
    Unreadable = 3, "unreadable_source", "a source can't be read, or an output can't be written";
    NotThere = 4, "not_there", "what was asked for is not in the log (explain, as-of, enclaves)";
    Malformed = 10, "malformed_entry", "an entry or its payload is malformed";
    Altered = 11, "altered_entry", "an entry or payload was changed: a hash doesn't match";
    Missing = 12, "missing_entry", "an entry is missing";
    Repeated = 13, "repeated_entry", "an entry was repeated or inserted";
    OutOfOrder = 14, "out_of_order", "entries are in the wrong order";
    Truncated = 15, "truncated", "the log ends too early: it was truncated or rolled back";
    OtherGenesis = 16, "other_genesis", "entry 1 isn't the one of --genesis";
    OtherHead = 17, "other_head", "the log has another entry than --expect-head";
    Forked = 18, "forked", "the log has another history than the checkpoint's witnesses saw";
    BadCheckpoint = 19, "bad_checkpoint", "the checkpoint or policy is invalid, or belongs to another log";
    Violation = 20, "violation", "an entry breaks a custody rule";
    UnknownVersion = 21, "unknown_version", "a newer version of this program wrote an entry";
    Unbalanced = 22, "unbalanced", "debits and credits are not equal";
    NonceReused = 23, "nonce_reused", "a key used a nonce twice, so its signatures reveal the private key";
    BadSignature = 24, "bad_signature", "a user's or signer's signature is invalid";
    BadReceipt = 25, "bad_receipt", "the receipt doesn't prove its entry (receipt)";
    BadManifest = 26, "bad_manifest", "an export's segments don't match its manifest";
    BadReserves = 27, "bad_reserves", "a proof of reserves or a client's file is wrong (reserves)";
    BadList = 28, "bad_list", "a sanctions list in the log isn't as its file says (lists)";
    BadRecord = 29, "bad_record", "a disclosed record isn't one on which the log relies (records)";
    Differs = 30, "differs", "the read model differs from the log (compare)";
    Prefix = 31, "prefix", "one log is the beginning of the other (diff)";
    Diverged = 32, "diverged", "the logs differ from some entry on (diff)";
    BadEnclave = 33, "bad_enclave", "a proof of an enclave can't be verified (enclaves)";
}

/// One fault of a log.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{message}")]
pub struct LogFinding {
    pub fault: Fault,
    /// The entry, if the fault belongs to one.
    pub position: Option<u64>,
    /// What was expected and what was found.
    pub message: String,
}

impl LogFinding {
    /// A fault of one entry.
    pub fn at(fault: Fault, position: impl Into<u64>, message: impl Into<String>) -> Self {
        Self { fault, position: Some(position.into()), message: message.into() }
    }

    /// A fault of the whole log.
    pub fn from_fault(fault: Fault, message: impl Into<String>) -> Self {
        Self { fault, position: None, message: message.into() }
    }

    /// A fault of a file's content.
    pub fn in_file(fault: Fault, path: &Path, reason: impl Display) -> Self {
        Self::from_fault(fault, format!("{}: {reason}", path.display()))
    }

    /// A file that can't be read or written.
    pub fn io(path: &Path, reason: impl Display) -> Self {
        Self::in_file(Fault::Unreadable, path, reason)
    }

    /// Something else that can't be read or written. The reason must name it.
    pub fn unreadable(reason: impl Display) -> Self {
        Self::from_fault(Fault::Unreadable, reason.to_string())
    }

    /// Adds how many entries were read before the source failed.
    #[must_use]
    pub fn after(self, entries: u64) -> Self {
        Self::at(self.fault, entries.saturating_add(1), format!("after entry {entries}: {self}"))
    }

    /// An entry breaks a rule. `state` supplies the names and token decimals for the message.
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
            // No entry contains the root of a payload that isn't an array, so this one had another payload.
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
            // This is how `serde` reports a command that a newer program added.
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
