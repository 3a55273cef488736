//! A cursor saves how far a network's blocks were read. Without a valid one, the server reads all blocks again from the
//! birth height, which loses nothing but can delay new deposits by days.

use super::skipped::Skipped;
use crate::worker::StepError;
use serde::{Deserialize, Serialize};
use strongroom_domain::{Head, Network, deposit::BlockRef};
use strongroom_store::BoxFuture;

/// The progress of the deposit scan on one network.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cursor {
    /// Some of the last blocks that were read, lowest first. The log has the deposits of these and all
    /// lower blocks, except for `skipped`. If the chain has replaced some of them, they are read again.
    pub blocks: Vec<BlockRef>,
    pub skipped: Skipped,
    /// The log's head when the cursor was saved. If the log doesn't have this entry, it is another log or
    /// an older copy, so it may lack deposits of these blocks.
    pub log: Head,
}

/// Where cursors and requests for rescans are kept, so that a standby or a restored server finds them.
pub trait CursorStore: Send + Sync {
    /// Returns `None` if there is no cursor, or a corrupt one. Fails if the store is unavailable.
    fn load(&self, network: Network) -> BoxFuture<'_, Result<Option<Cursor>, StepError>>;

    /// Replaces the network's cursor durably.
    fn save(&self, network: Network, cursor: Cursor) -> BoxFuture<'_, Result<(), StepError>>;

    /// Returns the height from which an operator wants the blocks to be read again.
    fn requested_rescan(&self, network: Network) -> BoxFuture<'_, Result<Option<u64>, StepError>>;

    /// Removes the request to rescan from this height. A request for another height stays.
    fn clear_rescan(&self, network: Network, from: u64) -> BoxFuture<'_, Result<(), StepError>>;
}
