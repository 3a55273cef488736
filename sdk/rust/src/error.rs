//! The ways in which reading events from a mirror (a read replica that verifies Strongroom's event
//! log), or projecting them, can fail.

use cqrs_es::persist::PersistenceError;
use reqwest::StatusCode;

/// A failure to read or to project events. Nothing is skipped: the next attempt resumes at the
/// same event.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The request didn't get a complete response.
    #[error("the request to the mirror failed: check its URL, and that it is running")]
    Transport(#[from] reqwest::Error),
    /// The host doesn't serve `GET /api/v1/mirror`.
    #[error(
        "this host is not a mirror, so nothing has verified its events: use the URL of your \
         strongroom-mirror"
    )]
    NotAMirror,
    /// The mirror responded with an error, such as `mirror_stale` or `mirror_halted`.
    #[error("the mirror responded with {status}: {detail}")]
    Api {
        /// The HTTP status.
        status: StatusCode,
        /// The API's stable error code, unless the response came from a proxy.
        code: Option<String>,
        /// A message for humans.
        detail: String,
    },
    /// The mirror's log lacks an event that the projection may already include.
    #[error(
        "the mirror doesn't have the event at the stored cursor. If a quorum has rolled the log \
         back, the projection includes events that no longer exist: reconcile whatever relied on \
         it, then drop its table to rebuild it. Otherwise, check that this mirror belongs to the \
         same deployment and has caught up"
    )]
    CursorRejected,
    /// An event doesn't have the shape of the projection's [`Object`](crate::Object).
    #[error("can't decode the mirror's response: check that the object type fits the event type")]
    Decode(#[from] serde_json::Error),
    /// The table's name isn't a plain SQL identifier.
    #[error("`{0}` is not a valid table name: use 1 to 63 of a-z, 0-9 and _")]
    TableName(String),
    /// The projection returned an empty row ID for the event with this ID.
    #[error("event {0} maps to the empty row ID, which holds the cursor: return `None` to skip it")]
    EmptyRowId(String),
    /// The table couldn't be created.
    #[error("can't create the projection's table: check the database and the role's privileges")]
    CreateTable(#[from] sqlx::Error),
    /// A row couldn't be loaded or stored.
    #[error(
        "can't load or store a row: check the database, and that no other process writes this \
         table. If the view's fields have changed, drop the table to rebuild it"
    )]
    Storage(#[from] PersistenceError),
}

impl Error {
    /// Whether the mirror is unreachable, overloaded, stale or halted, so that a later attempt can
    /// succeed without any change on your side.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Transport(error) if !error.is_builder())
            || matches!(self, Self::Api { status, .. }
                if status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS)
    }
}
