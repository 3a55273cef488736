//! Why the server doesn't start, or stops.

use std::{io, net::SocketAddr};

use strongroom_api::{mail::MailError, sign_in::SignInError};
use strongroom_commands::{bus::LoadError, checkpoints::LogRollbackError};
use strongroom_projections::RunError;
use strongroom_rpc::NodeConfigError;
use strongroom_secrets::SecretFileError;
use strongroom_service::state::StateError;
use strongroom_webhooks::{EndpointError, OutboxError};

use crate::data_directory::{DataError, LogKeyError};

#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error(transparent)]
    Data(#[from] DataError),
    #[error(transparent)]
    LogKey(#[from] LogKeyError),
    #[error(transparent)]
    Secret(#[from] SecretFileError),
    #[error("can't open the log: {0}")]
    OpenLog(#[from] strongroom_store::OpenError),
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Kept(#[from] LogRollbackError),
    #[error(transparent)]
    LostEntries(#[from] crate::recovery::LostEntriesError),
    /// A setting, or a file that it names, can't be used. The text says which, and why.
    #[error("{0}")]
    Setting(String),
    #[error(
        "this log has no governance configuration yet: create it with `strongroom-server genesis apply`"
    )]
    NoGovernance,
    #[error(transparent)]
    OpenReadModel(#[from] strongroom_projections::OpenError),
    #[error(transparent)]
    ReadModel(#[from] RunError),
    #[error(transparent)]
    Webhook(#[from] EndpointError),
    #[error(transparent)]
    Outbox(#[from] OutboxError),
    #[error(transparent)]
    Mail(#[from] MailError),
    /// A bug, because the schema is generated from the OpenAPI document.
    #[error("the GraphQL schema is wrong: {0}")]
    GraphQl(#[from] async_graphql::dynamic::SchemaError),
    #[error(transparent)]
    SignIn(#[from] SignInError),
    #[error(transparent)]
    Node(#[from] NodeConfigError),
    #[error("can't listen on {address}: {source}")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("can't wait for SIGTERM and SIGINT: {0}")]
    Signals(io::Error),
    /// Something is corrupt. A restart reads the log again.
    #[error(
        "stopped: {0}. Start the server again. If it stops again, verify the log with strongroom-replay"
    )]
    Stopped(String),
}
