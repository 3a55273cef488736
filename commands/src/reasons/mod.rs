//! The state reasons, alerts and refusals of the custody server's jobs.
//!
//! Those defined here must never be put into a command, because readers of the log don't know their
//! wording. The domain's catalog and the worker's reasons are re-exported, so that a job needs only
//! this module.

mod admission;
mod chains;
mod checkpoints;
mod internal_transfers;
mod records;
mod signers;
mod transfers;

pub use self::{
    admission::*, chains::*, checkpoints::*, internal_transfers::*, records::*, signers::*,
    transfers::*,
};
pub use strongroom_domain::reasons::*;
pub use strongroom_worker::reasons::*;
