//! Proofs of reserves. Users seal or abort a proof that a quorum has approved, and comment on its
//! result. The `reserves` job does the work in between. The log calls each proof an *epoch*.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use serde_json::json;
use strongroom_domain::{
    ClientId, Command, Digest,
    governance::Role,
    reserves::{self, Remark},
};
use strongroom_projections::{Filter, Page, RESERVES};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::{
    ApiError, Application, Call, Operation,
    operation::{get_with_query, post},
    views,
};
use crate::reasons;

/// Declares the operations of this module.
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
            .says("Aborts a proof of reserves.", "")
            .roles(&[Role::Initiator, Role::Officer])
            .step_up(),
        post("remark_reserves", "/api/v1/reserves/remarks", Application::remark_reserves)
            .says(
                "Records a remark on a sealed proof of reserves.",
                "An officer or initiator attests that clients were given their files. An auditor or \
                 regulator confirms or disputes the proof.",
            )
            .roles(&[Role::Initiator, Role::Officer, Role::Auditor, Role::Regulator])
            .status(201),
        get_with_query(
            "read_reserves_proof",
            "/api/v1/clients/{id}/reserves-proof",
            Application::reserves_proof,
        )
        .says(
            "Returns a client's proof that a proof of reserves counts its balances.",
            "Give the client `proof` and `receipt`, which it can verify offline. They exist once the \
             operator has run `strongroom-server reserves export` for a sealed proof.",
        )
        .for_one_client(),
    ]
}

/// Selects a proof of reserves.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ReadReservesProof {
    /// The proof's number. Default: the newest that is sealed.
    epoch: Option<u32>,
}

/// A client's part of a proof of reserves.
#[derive(Serialize, ToSchema)]
struct ReservesProof {
    /// Always `reserves_proof`.
    #[schema(example = "reserves_proof")]
    object: &'static str,
    /// The client.
    client_id: Uuid,
    /// The proof's number.
    epoch: u32,
    /// The client's file, in JSON Lines: its balance in each asset, with the path in the Merkle sum
    /// tree.
    #[schema(example = "{\"client\":\"0193a5b0-…\"}\n…")]
    proof: String,
    /// The receipt that ties the tree's root to the log (C2SP tlog-proof).
    #[schema(example = "c2sp.org/tlog-proof@v1\n…")]
    receipt: String,
}

/// Returns the path of a client's file in the directory `clients` of an exported proof.
pub fn client_proof_file(clients: &Path, client: Uuid) -> PathBuf {
    let last_byte = client.as_bytes().last().copied().unwrap_or_default();
    clients.join(format!("{last_byte:02x}/{client}.jsonl"))
}

/// Reads a file of an exported proof. `None` if it doesn't exist.
async fn read_exported(path: PathBuf) -> Result<Option<String>, ApiError> {
    match tokio::fs::read_to_string(path).await {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(ApiError::Unavailable(format!("the proof can't be read: {error}"))),
    }
}

impl Application {
    /// Serves the files of an export. Building the trees again would take a pass over the whole
    /// log.
    async fn reserves_proof(
        self,
        call: Call<ReadReservesProof>,
    ) -> Result<ReservesProof, ApiError> {
        let client: ClientId = call.id()?;
        self.require_known_client(&call.caller, client)?;
        let mut sealed = Filter::equals("state", "sealed");
        sealed.cells.extend(call.request.epoch.map(|epoch| ("epoch", epoch.into())));
        let (rows, _) =
            self.read(move |view| view.page(&RESERVES, &sealed, Page::newest(1))).await?;
        let row =
            rows.first().ok_or_else(|| ApiError::Missing(reasons::reserves_proof_not_sealed()))?;
        let epoch: u32 = self.stop_if_corrupt(row.read("epoch"))?;
        let directory = self.custody()?.reserves_directory.join(epoch.to_string());
        // An export writes the receipt last.
        let receipt = read_exported(directory.join("public/epoch.receipt")).await?;
        let receipt = receipt
            .ok_or_else(|| ApiError::Missing(reasons::reserves_proof_not_exported(epoch)))?;
        let proof = read_exported(client_proof_file(&directory.join("clients"), client.0)).await?;
        let proof =
            proof.ok_or_else(|| ApiError::Missing(reasons::reserves_proof_omits_client(epoch)))?;
        Ok(ReservesProof { object: "reserves_proof", client_id: client.0, epoch, proof, receipt })
    }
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
    /// The SHA-256 of the commitments to publish instead of totals.
    /// `strongroom-server reserves hide` prints it. Default: publish totals.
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
    /// `delivered`: every client was given their file. `confirmed`: you have derived the proof
    /// again from the log. `disputed`: something is wrong with it.
    #[schema(value_type = String, example = "confirmed")]
    remark: Remark,
    /// An explanation, in 1 to 500 bytes. Omit personal data: it can't be deleted from the log.
    reason: String,
}

impl Application {
    /// Seals a proof. The command is refused unless `unproven` is the current number of wallets
    /// whose keys haven't signed, so the caller never excludes more wallets than they know of.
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
