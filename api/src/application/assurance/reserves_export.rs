//! Exports a sealed proof of reserves in the background, so that the API can serve its files.

use std::sync::{Arc, Mutex, PoisonError};

use serde::Serialize;
use strongroom_api_types::requests::ExportReserves;
use strongroom_domain::governance::Role;
use utoipa::ToSchema;

use crate::{
    application::{ApiError, Application, Call, OnMirror, Operation, operation::post},
    op::{Audience, Op},
    reasons,
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        post(
            Op::ExportReserves,
            "/api/v1/reserves/export",
            Audience::Admin,
            OnMirror::NotServed,
            Application::export_reserves,
        )
        .describe(
            "Exports a sealed proof of reserves, which publishes it.",
            "The server writes each client's file in the background, which takes a pass over the \
             whole log. Repeat the request for its state. It also retries an export that has failed.",
        )
        .roles(&[Role::Initiator, Role::SecurityOfficer])
        .step_up()
        .without_key()
        .status(202),
    ]
}

/// Writes the files of a sealed proof, given its number, and blocks until they are complete.
type WriteProof = dyn Fn(u32, &Application) -> Result<(), String> + Send + Sync;

/// Runs one export of a proof of reserves at a time.
#[derive(Clone)]
pub struct ReservesExporter {
    write: Arc<WriteProof>,
    /// The proof whose export was last started, until it has succeeded.
    last: Arc<Mutex<Option<(u32, ReservesExportState)>>>,
}

impl ReservesExporter {
    /// Creates an exporter that calls `write` on a thread of its own. Its error is shown to users.
    pub fn new(
        write: impl Fn(u32, &Application) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        Self { write: Arc::new(write), last: Arc::default() }
    }

    fn last(&self) -> std::sync::MutexGuard<'_, Option<(u32, ReservesExportState)>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How far the export of a proof of reserves is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReservesExportState {
    /// It hasn't been started, or a restart interrupted it.
    NotStarted,
    /// The server is writing the files.
    Running,
    /// It failed with this error.
    Failed(String),
    /// The files are complete.
    Exported,
}

/// The export of a proof of reserves.
#[derive(Serialize, ToSchema)]
struct ReservesExport {
    /// The proof's number.
    epoch: u32,
    /// Whether its files are complete.
    exported: bool,
}

impl Application {
    /// Returns how far a proof's export is. This performs no authorization check.
    pub async fn reserves_export_state(&self, epoch: u32) -> Result<ReservesExportState, ApiError> {
        let custody = self.custody()?;
        // Read first: an export that ends in between has written its receipt by then.
        let last = custody.reserves_exporter.last().clone().filter(|(number, _)| *number == epoch);
        let receipt = custody.reserves_directory.join(format!("{epoch}/public/epoch.receipt"));
        if super::reserves::is_exported(receipt).await? {
            return Ok(ReservesExportState::Exported);
        }
        Ok(last.map_or(ReservesExportState::NotStarted, |(_, state)| state))
    }

    async fn export_reserves(self, call: Call<ExportReserves>) -> Result<ReservesExport, ApiError> {
        let ExportReserves { epoch } = call.request;
        let sealed = super::reserves::sealed_proofs(Some(epoch));
        if self
            .read(move |view| view.find(&strongroom_projections::RESERVES, &sealed))
            .await?
            .is_none()
        {
            return Err(ApiError::Missing(reasons::reserves_proof_not_sealed()));
        }
        if self.reserves_export_state(epoch).await? == ReservesExportState::Exported {
            return Ok(ReservesExport { epoch, exported: true });
        }
        let exporter = self.custody()?.reserves_exporter.clone();
        let mut last = exporter.last();
        match &*last {
            Some((running, ReservesExportState::Running)) if *running == epoch => {}
            Some((running, ReservesExportState::Running)) => {
                return Err(ApiError::Unavailable(format!(
                    "proof {running} is still being exported"
                )));
            }
            Some(_) | None => {
                let exporter = exporter.clone();
                // Not `spawn_blocking`, which would delay a shutdown until the export has ended.
                let thread = std::thread::Builder::new().spawn(move || {
                    let failure = (exporter.write)(epoch, &self).err();
                    *exporter.last() =
                        failure.map(|error| (epoch, ReservesExportState::Failed(error)));
                });
                thread.map_err(|error| ApiError::Unavailable(error.to_string()))?;
                *last = Some((epoch, ReservesExportState::Running));
            }
        }
        Ok(ReservesExport { epoch, exported: false })
    }
}
