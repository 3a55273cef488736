//! Transactions of multisig wallets as PSBTs (BIP 174), for air-gapped cosigners. Only signatures
//! of the authorized transaction are accepted.
//!
//! A cosigner's *place* is its number in the wallet's descriptor, from 1. A PSBT can bring signatures of several
//! cosigners, and signatures that the log has already. Only new ones are recorded, each by a command of its own.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::Value;
use strongroom_commands::transfer::{Cosigner, PsbtError, StoredAttempt};
use strongroom_domain::{
    Command, ErrorCode, Refusal, TransferId, governance::Role, transfer::PartiallySigned,
};

use super::{
    ApiError, Application, Call, Caller, IdempotentRequest, Operation, operation::get, views,
};
use crate::{authorization::Permission, reasons};

/// In bytes. A PSBT contains each whole transaction that created a coin, so it is longer than other
/// bodies.
pub(crate) const MAX_PSBT_BYTES: usize = 8 * 1024 * 1024;

/// The most cosigners of a wallet.
const MAX_COSIGNERS: u32 = 10;

/// The operations of this file.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get("export_psbt", "/api/v1/transactions/{id}/psbt", Application::export_psbt)
            .published_as("transaction_psbt")
            .says(
                "Returns the transaction that cosigners of a multisig wallet have to sign.",
                "It is a PSBT (BIP 174) with all signatures so far, which other wallet software \
                 understands.",
            )
            // Signing begins with it, so an administrator may not, even if they have another role.
            .permission(Permission::changing(&[Role::Initiator])),
    ]
}

impl From<PsbtError> for ApiError {
    fn from(error: PsbtError) -> Self {
        match error {
            PsbtError::Refused(refusal) => Self::Refused(refusal),
            PsbtError::Combine(_) | PsbtError::NothingNew => Self::Malformed(error.to_string()),
            PsbtError::Partial { .. } | PsbtError::Read(_) | PsbtError::CosignerSet(_) => {
                Self::Corrupt(error.to_string())
            }
        }
    }
}

impl Application {
    async fn export_psbt(self, call: Call) -> Result<views::UnfinishedPsbt, ApiError> {
        let id: TransferId = call.id()?;
        self.transfer(&call.caller, id).await?;
        let stored = self.bus().read(|state| StoredAttempt::load_for_export(state, id))?;
        self.off_thread(move || {
            let attempt = stored.parse()?;
            Ok(views::UnfinishedPsbt {
                transaction: id.to_string(),
                attempt: attempt.number,
                threshold: attempt.threshold(),
                psbt: STANDARD.encode(attempt.psbt()?.as_slice()),
                cosigners: cosigner_views(attempt.cosigners()),
            })
        })
        .await
    }

    /// Records every new signature in a PSBT. If the server stops in between, the same request records the rest when it
    /// is repeated.
    pub(super) async fn import_psbt(
        &self,
        caller: &Caller,
        idempotency: &IdempotentRequest,
        id: TransferId,
        psbt: &str,
    ) -> Result<(), ApiError> {
        let bytes = STANDARD
            .decode(psbt.trim())
            .map_err(|error| ApiError::Malformed(format!("`psbt` isn't base64: {error}")))?;
        let mut has_recorded = self.has_imported(caller, idempotency).await?;
        let new_signatures = match self.new_signatures(id, bytes).await {
            Ok(signatures) => signatures,
            // An earlier request with this Idempotency-Key recorded everything, but its response was lost.
            Err(ApiError::Refused(_) | ApiError::Malformed(_)) if has_recorded => return Ok(()),
            Err(error) => return Err(error),
        };
        for partial in new_signatures {
            let idempotency = idempotency.clone().part(&partial.place.to_string());
            let command = Command::RecordPartial { transfer: id, partial };
            let outcome = self.execute(caller, idempotency, command, Value::Null).await?;
            // Without a position, the log had the signature already: another caller recorded it a
            // moment ago.
            has_recorded |= outcome.position.is_some();
        }
        if !has_recorded {
            return Err(Refusal::new(
                ErrorCode::AttemptState,
                reasons::psbt_imported_concurrently(),
            )
            .into());
        }
        Ok(())
    }

    /// Returns the signatures in the PSBT that the log doesn't have.
    async fn new_signatures(
        &self,
        id: TransferId,
        psbt: Vec<u8>,
    ) -> Result<Vec<PartiallySigned>, ApiError> {
        let stored = self.bus().read(|state| StoredAttempt::load(state, id))?;
        self.off_thread(move || stored.parse()?.new_partials(&psbt)).await
    }

    /// Returns whether an earlier request with this Idempotency-Key recorded a signature.
    async fn has_imported(
        &self,
        caller: &Caller,
        idempotency: &IdempotentRequest,
    ) -> Result<bool, ApiError> {
        for place in 1..=MAX_COSIGNERS {
            let key = idempotency.clone().part(&place.to_string()).into_key(caller);
            // Without a position, that request recorded nothing for this place.
            let outcome = self.bus().stored_outcome(&key).await?;
            if outcome.is_some_and(|outcome| outcome.position.is_some()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Empty if the wallet has no cosigners, or nothing waits for signatures.
    pub fn cosigners(&self, id: TransferId) -> Vec<views::Cosigning> {
        let stored = self.bus().read(|state| StoredAttempt::load(state, id));
        stored.and_then(|stored| stored.cosigners()).map(cosigner_views).unwrap_or_default()
    }

    /// Runs on a thread of its own, because checking a PSBT is slow.
    async fn off_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, PsbtError> + Send + 'static,
    ) -> Result<T, ApiError> {
        match tokio::task::spawn_blocking(work).await {
            Ok(done) => self.stop_if_corrupt(done),
            // A wrong PSBT could cause this. So only the request fails, and `stop_if_corrupt` isn't called.
            Err(died) => Err(ApiError::Corrupt(format!("reading the PSBT failed: {died}"))),
        }
    }
}

fn cosigner_views(parts: Vec<Cosigner>) -> Vec<views::Cosigning> {
    let each = parts.into_iter().map(|part| views::Cosigning {
        place: part.place,
        name: part.name.map(|name| name.to_string()),
        signer: part.signer.map(|signer| signer.to_string()),
        signed: part.signed,
    });
    each.collect()
}
