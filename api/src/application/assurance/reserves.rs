//! API operations for proofs of reserves, which the log calls *epochs*.
//!
//! A quorum approves a proof, and the `reserves` job computes it. A user then *seals* it, which
//! makes its totals final, or aborts it. Users can add remarks to a sealed proof. A *receipt*
//! proves that the log contains an entry, such as the seal.

use std::{
    collections::BTreeMap,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};
use strongroom_api_types::requests::{AbortReserves, RemarkReserves, SealReserves};
use strongroom_domain::{
    Asset, ClientId, Command, State,
    governance::Role,
    reserves::{self, Remark, Total},
};
use strongroom_projections::{
    Filter, Page, RESERVE_REMARKS, RESERVES, ReserveRemarkRow, ReservesRow, ReservesState, Row,
};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use crate::{
    application::{
        ApiError, Application, Call, OnMirror, Operation,
        operation::{get_with_query, post},
        views,
    },
    op::{Audience, Op},
    reasons,
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        post(
            Op::SealReserves,
            "/api/v1/reserves/seal",
            Audience::Admin,
            OnMirror::NotServed,
            Application::seal_reserves,
        )
        .describe(
            "Seals a proof of reserves.",
            "Its totals are final then. `POST /api/v1/reserves/export` writes the files for \
             clients.",
        )
        .roles(&[Role::Initiator, Role::SecurityOfficer])
        .step_up(),
        post(
            Op::AbortReserves,
            "/api/v1/reserves/abort",
            Audience::Admin,
            OnMirror::NotServed,
            Application::abort_reserves,
        )
        .describe("Aborts a proof of reserves.", "")
        .roles(&[Role::Initiator, Role::SecurityOfficer])
        .step_up(),
        post(
            Op::RemarkReserves,
            "/api/v1/reserves/remarks",
            Audience::Admin,
            OnMirror::NotServed,
            Application::remark_reserves,
        )
        .describe(
            "Records a remark on a sealed proof of reserves.",
            "An officer or initiator attests that clients were given their files. An auditor or \
             regulator confirms or disputes the proof.",
        )
        .roles(&[Role::Initiator, Role::SecurityOfficer, Role::Auditor, Role::Regulator])
        .status(201),
        get_with_query(
            Op::ReadReservesProof,
            "/api/v1/clients/{id}/reserves-proof",
            Audience::Public,
            OnMirror::ServerClaim,
            Application::reserves_proof,
        )
        .describe(
            "Returns a client's proof that a proof of reserves counts its balances.",
            "Give the client `proof` and `receipt`, which it can verify offline. They exist once a \
             sealed proof has been exported.",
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
    let [.., last_byte] = client.as_bytes();
    clients.join(format!("{last_byte:02x}/{client}.jsonl"))
}

/// Reads a file of an exported proof. `None` if it doesn't exist.
async fn read_exported(path: PathBuf) -> Result<Option<String>, ApiError> {
    match tokio::fs::read_to_string(path).await {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unreadable_proof(&error)),
    }
}

fn unreadable_proof(error: &io::Error) -> ApiError {
    ApiError::Unavailable(format!("the proof can't be read: {error}"))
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
        let sealed = sealed_proofs(call.request.epoch);
        let (rows, _) =
            self.read(move |view| view.page(&RESERVES, &sealed, Page::newest(1))).await?;
        let row =
            rows.first().ok_or_else(|| ApiError::Missing(reasons::reserves_proof_not_sealed()))?;
        let epoch: u32 = self.stop_if_corrupt(row.cell(ReservesRow::epoch))?;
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

/// How many of the newest sealed proofs are searched for one that has been exported.
const MAX_UNEXPORTED: u32 = 20;
/// The most confirmations, and the most disputes, that are published with a proof.
const MAX_PUBLISHED_REMARKS: u32 = 3;

/// The public part of a proof of reserves, against which a client's browser verifies their file.
#[derive(Serialize)]
pub struct PublishedProof {
    /// The receipt of the seal, followed by those of auditors' remarks (C2SP tlog-proof). If the
    /// totals are hidden, it is only the receipt of their commitments.
    pub receipts: String,
    /// The log's witness policy (C2SP tlog-policy).
    pub policy: String,
    /// The number of decimals of each asset, because the seal has only base units.
    pub decimals: BTreeMap<Asset, u8>,
}

impl Application {
    /// Returns the public part of a proof, by default of the newest. A proof counts as published
    /// once the operator has exported it to the data directory. This performs no authorization
    /// check.
    pub async fn published_proof(
        &self,
        epoch: Option<u32>,
    ) -> Result<Option<PublishedProof>, ApiError> {
        let Ok(custody) = self.custody() else { return Ok(None) };
        let sealed = sealed_proofs(epoch);
        let newest = Page::newest(MAX_UNEXPORTED);
        let (rows, _) = self.read(move |view| view.page(&RESERVES, &sealed, newest)).await?;
        for row in rows {
            let epoch: u32 = self.stop_if_corrupt(row.cell(ReservesRow::epoch))?;
            let public = custody.reserves_directory.join(epoch.to_string()).join("public");
            if is_exported(public.join("epoch.receipt")).await? {
                // Only an export with open totals has this file.
                let shows_totals = is_exported(public.join("epoch.json")).await?;
                return self.publish(&row, epoch, shows_totals).await.map(Some);
            }
        }
        Ok(None)
    }

    /// Creates new receipts, because the exported one no longer meets the witness policy once the
    /// witnesses change.
    async fn publish(
        &self,
        proof: &Row,
        epoch: u32,
        shows_totals: bool,
    ) -> Result<PublishedProof, ApiError> {
        let unsealed = || ApiError::Missing(reasons::reserves_proof_not_sealed());
        let sealed_at =
            self.stop_if_corrupt(proof.cell(ReservesRow::closed_entry))?.ok_or_else(unsealed)?;
        // The entry begins with the pools' totals, if any, which are confidential. With hidden totals,
        // the next event holds their commitments, and the seal that follows it isn't disclosed.
        let has_pools = self.stop_if_corrupt(proof.cell(ReservesRow::pools))?.is_some();
        let mut receipts = self.receipt(sealed_at, Some(if has_pools { 2 } else { 1 })).await?;
        let mut decimals = BTreeMap::new();
        // A remark is free text, which could quote the hidden totals.
        if shows_totals {
            for position in self.witnessed_remarks(epoch).await? {
                receipts += &self.receipt(position, Some(1)).await?;
            }
            let totals: BTreeMap<Asset, Total> =
                self.stop_if_corrupt(proof.cell(ReservesRow::totals))?.ok_or_else(unsealed)?;
            let tokens = self.bus().read(State::tokens);
            let known = |asset| Some((asset, tokens.decimals(asset)?));
            decimals.extend(totals.into_keys().filter_map(known));
        }
        Ok(PublishedProof { receipts, policy: self.witness_policy()?, decimals })
    }

    /// Returns the positions of the newest confirmations and disputes of a proof. They are limited
    /// separately, so that confirmations can't displace a dispute.
    async fn witnessed_remarks(&self, epoch: u32) -> Result<Vec<u64>, ApiError> {
        let witnessed = self.checkpoint()?.head.size;
        let mut positions = Vec::new();
        for remark in [Remark::Disputed, Remark::Confirmed] {
            let filter =
                ReserveRemarkRow::remark.equals(remark).and(ReserveRemarkRow::epoch, epoch);
            let newest = Page::newest(MAX_PUBLISHED_REMARKS);
            let (rows, _) =
                self.read(move |view| view.page(&RESERVE_REMARKS, &filter, newest)).await?;
            positions.extend(rows.iter().map(Row::position));
        }
        positions.retain(|position| *position <= witnessed);
        Ok(positions)
    }
}

/// Returns whether a file of an exported proof exists. An I/O error doesn't count as absence,
/// because an older proof would then be published as the newest.
pub(super) async fn is_exported(path: PathBuf) -> Result<bool, ApiError> {
    tokio::fs::try_exists(path).await.map_err(|error| unreadable_proof(&error))
}

/// Selects the sealed proofs, or only that of `epoch`.
pub(super) fn sealed_proofs(epoch: Option<u32>) -> Filter {
    let sealed = ReservesRow::state.equals(ReservesState::Sealed);
    if let Some(epoch) = epoch { sealed.and(ReservesRow::epoch, epoch) } else { sealed }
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
        let response = views::ReservesClosed { epoch, position: None };
        self.respond(&call.caller, call.idempotency, command, response).await
    }

    async fn abort_reserves(
        self,
        call: Call<AbortReserves>,
    ) -> Result<views::ReservesClosed, ApiError> {
        let AbortReserves { epoch, reason } = call.request;
        let aborted = reserves::Aborted { epoch, user: call.caller.user, reason };
        let command = Command::AbortReserves(aborted);
        let response = views::ReservesClosed { epoch, position: None };
        self.respond(&call.caller, call.idempotency, command, response).await
    }

    async fn remark_reserves(
        self,
        call: Call<RemarkReserves>,
    ) -> Result<views::ReservesRemarked, ApiError> {
        let RemarkReserves { epoch, remark, reason } = call.request;
        let remarked = reserves::Remarked { epoch, user: call.caller.user, remark, reason };
        let command = Command::RemarkReserves(remarked);
        let response = views::ReservesRemarked { epoch, position: None };
        self.respond(&call.caller, call.idempotency, command, response).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_unreadable_export_is_not_a_missing_one() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("public");
        assert!(matches!(is_exported(file.clone()).await, Ok(false)));
        std::fs::write(&file, "").unwrap();
        assert!(matches!(is_exported(file.clone()).await, Ok(true)));
        // Unlike missing permissions, a file in place of a directory also stops root.
        let unreadable = is_exported(file.join("epoch.receipt")).await;
        assert!(matches!(unreadable, Err(ApiError::Unavailable(_))));
    }
}
