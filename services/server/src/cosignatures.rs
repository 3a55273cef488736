//! Records which checkpoint of the log each signer has cosigned, in the servers' shared state. A
//! restarted server or a standby can then also notice a signer that was restored from an old image.

use std::{collections::BTreeMap, time::Duration};

use strongroom_commands::{
    signers::{CosignatureRecord, Signers},
    worker::{Job, Next, StateReason, StepError, WorkerHandle, after, reasons},
};
use strongroom_domain::SignerId;
use strongroom_service::state::{ServerState, StateError};

const STATE_KEY: &str = "cosignatures";
/// How often changes are stored. An image that is newer than this may go unnoticed after a crash.
const INTERVAL: Duration = Duration::from_secs(10);

pub(super) type CosignatureRecords = BTreeMap<SignerId, CosignatureRecord>;

pub(super) async fn load(state: &ServerState) -> Result<CosignatureRecords, StateError> {
    state.get_or_default(STATE_KEY).await
}

/// The job that stores the records.
#[derive(Clone)]
pub(super) struct Cosignatures {
    pub(super) signers: Signers,
    pub(super) state: ServerState,
    pub(super) worker: WorkerHandle,
}

impl Cosignatures {
    /// Stores the current records, and returns them. Signers that are temporarily missing from the
    /// configuration keep theirs.
    pub(super) async fn store(&self) -> Result<CosignatureRecords, StateError> {
        let records = self.signers.cosignatures();
        let merge = |all: &mut CosignatureRecords| {
            all.extend(records.clone());
            Ok::<_, StateError>(())
        };
        self.state.change(STATE_KEY, merge).await?;
        Ok(records)
    }
}

impl Job for Cosignatures {
    const NAME: &'static str = "cosignatures";
    type Item = &'static str;
    /// The records that were stored last.
    type Scratch = CosignatureRecords;

    fn items(&self) -> Vec<&'static str> {
        vec!["server state"]
    }

    async fn step(
        &self,
        _: &&'static str,
        stored: &mut CosignatureRecords,
    ) -> Result<Next, StepError> {
        if self.signers.cosignatures() != *stored {
            *stored = self.store().await?;
        }
        let next_step = after(self.worker.now(), INTERVAL);
        Ok(Next::Wait(StateReason::new(reasons::awaiting_next_run()).until(next_step)))
    }
}
