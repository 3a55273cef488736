//! The routes that serve the log and its proofs: checkpoints and tiles (C2SP tlog-tiles), and
//! receipts (C2SP tlog-proof).

use axum::{
    extract::{Path, State},
    http::header::CACHE_CONTROL,
    response::IntoResponse,
};
use serde::Deserialize;
use strongroom_domain::TransferId;
use utoipa::IntoParams;

use super::{
    Problem,
    body::{Id, QueryParameters},
};
use crate::{application::Application, caller::Caller};

/// A checkpoint is replaced every few seconds.
const CACHE_REVALIDATE: &str = "no-cache";
/// Tiles are immutable.
const CACHE_FOREVER_PUBLIC: &str = "public, max-age=31536000, immutable";
/// Entries are immutable too, but not public.
const CACHE_FOREVER_PRIVATE: &str = "private, max-age=31536000, immutable";

/// Returns the newest checkpoint as a signed note (C2SP tlog-checkpoint).
///
/// A checkpoint is a hash of all entries so far. It counts only if enough witnesses have signed it.
#[utoipa::path(get, path = "/checkpoint", tag = "log", security(()), responses(
    (status = 200, description = "The signed note.", body = String, content_type = "text/plain")))]
pub(super) async fn checkpoint(
    State(application): State<Application>,
) -> Result<impl IntoResponse, Problem> {
    let text = application.checkpoint()?.text.clone();
    Ok(([(CACHE_CONTROL, CACHE_REVALIDATE)], text))
}

/// Returns hashes of the log's Merkle tree (C2SP tlog-tiles).
///
/// Verifiers of the log compute proofs from them. They reveal no custody data.
#[utoipa::path(get, path = "/tile/{level}/{*index}", tag = "log", security(()),
    params(("level" = u8, Path, description = "The level in the tree: 0 to 7."),
           ("index" = String, Path, description = "The tile's number, in groups of three digits: \
                all but the last begin with `x`. An unfinished tile ends with `.p/` and its width.")),
    responses((status = 200, description = "32 bytes for each hash.", body = [u8],
               content_type = "application/octet-stream")))]
pub(super) async fn tile(
    State(application): State<Application>,
    Path((level, index)): Path<(String, String)>,
) -> Result<impl IntoResponse, Problem> {
    let bytes = application.tile(&format!("{level}/{index}")).await?;
    Ok(([(CACHE_CONTROL, CACHE_FOREVER_PUBLIC)], bytes))
}

/// Returns entries of the log as they are hashed (C2SP tlog-tiles).
///
/// Only auditors may read them, unless the configuration makes entries public.
#[utoipa::path(get, path = "/tile/entries/{*index}", tag = "log",
    params(("index" = String, Path,
        description = "The number of the bundle of 256 entries, written like a tile's.")),
    responses((status = 200, description = "The entries, each after its length in two bytes.",
               body = [u8], content_type = "application/octet-stream")))]
pub(super) async fn entry_bundle(
    State(application): State<Application>,
    Path(index): Path<String>,
) -> Result<impl IntoResponse, Problem> {
    let bytes = application.entry_bundle(&index).await?;
    Ok(([(CACHE_CONTROL, CACHE_FOREVER_PRIVATE)], bytes))
}

/// The part of an entry that a receipt discloses.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Shown {
    /// Shows only the event with this number in the entry, starting at 1. With 0, the receipt shows
    /// only the command. Default: everything.
    event: Option<usize>,
}

/// Returns a receipt: a proof that the log contains an entry (C2SP tlog-proof).
///
/// Anyone can check it without trusting this server. If the newest checkpoint doesn't cover the
/// entry yet, the response takes a few seconds.
#[utoipa::path(get, path = "/api/v1/receipts/{position}", tag = "log",
    params(("position" = u64, Path, description = "The entry's number, starting at 1."), Shown),
    responses((status = 200, description = "The receipt.", body = String,
        content_type = "text/plain")))]
pub(super) async fn receipt(
    State(application): State<Application>,
    Id(position): Id<u64>,
    QueryParameters(shown): QueryParameters<Shown>,
) -> Result<String, Problem> {
    Ok(application.receipt(position, shown.event).await?)
}

/// Returns the receipts of all entries about a transaction and its approval, in one file.
#[utoipa::path(get, path = "/api/v1/transactions/{id}/receipts", tag = "log",
    params(("id" = uuid::Uuid, Path, description = "The transaction's ID.")),
    responses((status = 200, description = "The receipts, one after the other.", body = String,
        content_type = "text/plain")))]
pub(super) async fn transaction_receipts(
    State(application): State<Application>,
    caller: Caller,
    Id(id): Id<TransferId>,
) -> Result<String, Problem> {
    Ok(application.transaction_receipts(&caller, id).await?)
}

/// Returns the witnesses that must cosign a checkpoint (C2SP tlog-policy).
///
/// Software that verifies receipts reads this policy.
#[utoipa::path(get, path = "/api/v1/log/policy", tag = "log",
    responses((status = 200, description = "The witness policy.", body = String,
        content_type = "text/plain")))]
pub(super) async fn witness_policy(
    State(application): State<Application>,
) -> Result<String, Problem> {
    Ok(application.witness_policy()?)
}
