//! The status of a mirror: a read replica that verifies the log, and serves the API from the
//! entries that witnesses have cosigned.

use serde::{Deserialize, Serialize};
use strongroom_domain::Timestamp;
use utoipa::ToSchema;

/// Whether a mirror's data can be relied on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MirrorState {
    /// Witnesses have recently confirmed its newest entry.
    Current,
    /// It may lack entries, such as a deposit's reversal.
    Stale,
    /// It has seen two histories of the log, or an invalid entry.
    Halted,
}

/// The status of a mirror.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MirrorReport {
    /// Always `mirror`.
    #[schema(example = "mirror")]
    pub object: String,
    /// `current`, `stale` or `halted`. Unless it is `current`, most routes respond with 503.
    #[schema(value_type = String, example = "current")]
    pub state: MirrorState,
    /// The pinned genesis hash, in hex.
    pub genesis: String,
    /// The number of entries that the mirror has verified and published.
    pub log_position: u64,
    /// When witnesses last confirmed that they had cosigned no later entry.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub as_of: Option<Timestamp>,
    /// Why the mirror has halted, or why its last attempt to follow the log failed.
    pub problem: Option<String>,
}
