//! Proofs of reserves: users end a proof that a quorum has approved, and comment on its result. In between, the job
//! `reserves` does the work. The log calls each proof an epoch.

use serde::Deserialize;
use serde_json::json;
use strongroom_domain::{
    Command, Digest,
    governance::Role,
    reserves::{self, Remark},
};
use utoipa::ToSchema;

use super::{ApiError, Application, Call, Operation, operation::post, views};

/// The operations of this file.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        post("seal_reserves", "/api/v1/reserves/seal", Application::seal_reserves)
            .says(
                "Seals a proof of reserves.",
                "Its totals are final then. `strongroom-server reserves export` writes the files for \
                 clients.",
            )
            .roles(&[Role::Initiator, Role::Officer])
            .step_up(),
        post("abort_reserves", "/api/v1/reserves/abort", Application::abort_reserves)
            .says("Gives up a proof of reserves.", "")
            .roles(&[Role::Initiator, Role::Officer])
            .step_up(),
        post("remark_reserves", "/api/v1/reserves/remarks", Application::remark_reserves)
            .says(
                "Records what came of a sealed proof of reserves.",
                "An officer or initiator says that clients were given their files. An auditor or \
                 regulator confirms or disputes the proof.",
            )
            .roles(&[Role::Initiator, Role::Officer, Role::Auditor, Role::Regulator])
            .status(201),
    ]
}

/// The proof of reserves to seal.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SealReserves {
    /// The proof's number.
    epoch: u32,
    /// The number of wallets to leave out, because their keys haven't signed. Default: 0.
    #[serde(default)]
    unproven: usize,
    /// The SHA-256 of the commitments to publish instead of totals. `strongroom-server reserves hide` prints it.
    /// Default: publish totals.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    hidden: Option<Digest>,
}

/// The proof of reserves to end without a result.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AbortReserves {
    /// The proof's number.
    epoch: u32,
    /// The reason, in 1 to 500 bytes. Omit personal data: it can't be deleted from the log.
    reason: String,
}

/// A remark about a sealed proof of reserves.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RemarkReserves {
    /// The proof's number.
    epoch: u32,
    /// `delivered`: every client was given their file. `confirmed`: you have derived the proof again from the
    /// log. `disputed`: something is wrong with it.
    #[schema(value_type = String, example = "confirmed")]
    remark: Remark,
    /// An explanation, in 1 to 500 bytes. Omit personal data: it can't be deleted from the log.
    reason: String,
}

impl Application {
    /// `unproven` must be the present number of wallets whose keys haven't signed. Otherwise the command is refused, so
    /// the caller never leaves out more wallets than they know of. `hidden` is a hash.
    async fn seal_reserves(
        self,
        call: Call<SealReserves>,
    ) -> Result<views::ReservesClosed, ApiError> {
        let SealReserves { epoch, unproven, hidden } = call.request;
        let user = call.caller.user;
        let command = Command::SealReserves { epoch, unproven, hidden, user };
        self.respond(&call.caller, call.idempotency, command, json!({ "epoch": epoch })).await
    }

    async fn abort_reserves(
        self,
        call: Call<AbortReserves>,
    ) -> Result<views::ReservesClosed, ApiError> {
        let AbortReserves { epoch, reason } = call.request;
        let aborted = reserves::Aborted { epoch, user: call.caller.user, reason };
        let command = Command::AbortReserves(aborted);
        self.respond(&call.caller, call.idempotency, command, json!({ "epoch": epoch })).await
    }

    async fn remark_reserves(
        self,
        call: Call<RemarkReserves>,
    ) -> Result<views::ReservesRemarked, ApiError> {
        let RemarkReserves { epoch, remark, reason } = call.request;
        let remarked = reserves::Remarked { epoch, user: call.caller.user, remark, reason };
        let command = Command::RemarkReserves(remarked);
        self.respond(&call.caller, call.idempotency, command, json!({ "epoch": epoch })).await
    }
}
