//! Remembers when a mirror last caught the custody server contradicting the log, for its alerts. A
//! *mirror* is a read replica that verifies the log, and forwards writes to the custody server.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, PoisonError},
};

use strongroom_domain::{Reason, Timestamp};
use strongroom_service::clock;

/// What the witnessed log has contradicted. Each kind has one alert, so a flood of one kind neither
/// multiplies alerts nor hides another kind.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ContradictionKind {
    /// The server's response to a forwarded write.
    Response,
    /// A caller's withdrawal or book transfer: the log has a different one under its external ID.
    Order,
    /// The entries that the server has served.
    Entries,
}

impl ContradictionKind {
    /// Every kind.
    pub const ALL: [Self; 3] = [Self::Response, Self::Order, Self::Entries];
}

impl fmt::Display for ContradictionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Response => "responses",
            Self::Order => "orders",
            Self::Entries => "entries",
        })
    }
}

/// The newest contradiction of each kind since the process started. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Contradictions(Arc<Mutex<BTreeMap<ContradictionKind, (Timestamp, Reason)>>>);

impl Contradictions {
    /// Records a contradiction, by the host's clock.
    pub fn record(&self, kind: ContradictionKind, reason: Reason) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(kind, (clock::now(), reason));
    }

    /// Returns the time and reason of the newest contradiction of this kind.
    pub fn newest(&self, kind: ContradictionKind) -> Option<(Timestamp, Reason)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&kind).cloned()
    }
}
