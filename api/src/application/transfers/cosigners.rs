//! The exchange of PSBTs (BIP 174) with the air-gapped cosigners of multisig wallets. Only
//! signatures of the authorized transaction are accepted.
//!
//! A cosigner's *place* is its 1-based position in the wallet's descriptor. A PSBT can carry the
//! signatures of several cosigners, including some that the log already has. Only the new ones are
//! recorded, each with a separate command.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::Value;
use strongroom_commands::transfer::{Cosigner, PsbtError, StoredAttempt};
use strongroom_domain::{
    Command, ErrorCode, Refusal, TransferId, governance::Role, transfer::PartiallySigned,
};

use crate::{
    application::{
        ApiError, Application, Call, Caller, IdempotentRequest, OnMirror, Operation,
        operation::get, views,
    },
    authorization::Permission,
    op::{Audience, Op},
    reasons,
};

/// The maximum size of a PSBT request. It is larger than other bodies, because a PSBT embeds the
/// full previous transaction of each input.
pub(crate) const MAX_PSBT_BYTES: usize = 8 * 1024 * 1024;

/// The maximum number of cosigners in a wallet.
const MAX_COSIGNERS: u32 = 10;

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get(
            Op::ExportPsbt,
            "/api/v1/transactions/{id}/psbt",
            Audience::Public,
            OnMirror::Verified,
            Application::export_psbt,
        )
        .published_as("transaction_psbt")
        .describe(
            "Returns the transaction that cosigners of a multisig wallet have to sign.",
            "It is a PSBT (BIP 174) with all signatures so far, which other wallet software \
             understands.",
        )
        // The export starts the signing process, so it counts as a write. An administrator then
        // can't use it, even if they also have the initiator role.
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

    /// Records every new signature in a PSBT or a finalized transaction. If the server stops
    /// partway, retrying the request records the rest.
    pub(in crate::application) async fn import_psbt(
        &self,
        caller: &Caller,
        idempotency: &IdempotentRequest,
        id: TransferId,
        psbt: &str,
    ) -> Result<(), ApiError> {
        let mut has_recorded = self.has_imported(caller, idempotency).await?;
        let new_signatures = match self.new_signatures(id, psbt.into()).await {
            Ok(signatures) => signatures,
            // An earlier request with this Idempotency-Key recorded everything, but its response
            // was lost.
            Err(ApiError::Refused(_) | ApiError::Malformed(_)) if has_recorded => return Ok(()),
            Err(error) => return Err(error),
        };
        for partial in new_signatures {
            let idempotency = idempotency.clone().part(&partial.cosigner.to_string());
            let command = Command::RecordPartial { transfer: id, partial };
            let outcome = self.execute(caller, idempotency, command, Value::Null).await?;
            // No position means that the log already had the signature, from a concurrent request.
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

    /// Returns the cosigners of a transfer's latest attempt, and whether each has signed. It is
    /// empty if the wallet has no cosigners, or if nothing awaits signatures.
    pub fn cosigners(&self, id: TransferId) -> Vec<views::Cosigning> {
        let stored = self.bus().read(|state| StoredAttempt::load(state, id));
        stored.and_then(|stored| stored.cosigners()).map_or_default(cosigner_views)
    }

    /// Runs `work` on a blocking thread, because checking a PSBT is slow.
    async fn off_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, PsbtError> + Send + 'static,
    ) -> Result<T, ApiError> {
        match tokio::task::spawn_blocking(work).await {
            Ok(done) => self.stop_if_corrupt(done),
            // A malicious PSBT could cause this panic, so fail only the request and don't call
            // `stop_if_corrupt`.
            Err(died) => Err(ApiError::Corrupt(format!("reading the PSBT failed: {died}"))),
        }
    }
}

fn cosigner_views(parts: Vec<Cosigner>) -> Vec<views::Cosigning> {
    let each = parts.into_iter().map(|part| views::Cosigning {
        place: part.place,
        name: part.name.map(|name| name.to_string()),
        signer: part.signer,
        signed: part.signed,
    });
    each.collect()
}
