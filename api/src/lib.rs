//! The custody server's API: its operations, authentication and authorization, served over REST and
//! GraphQL. Most of its tests need a whole server, so they are in `services/server/tests/api/`.
//!
//! # Example
//!
//! ```
//! // The OpenAPI document is generated from the operations, as are routes and permissions.
//! let document = strongroom_api::rest::document();
//! assert!(serde_json::to_string(&document)?.contains("/api/v1/transactions"));
//! # Ok::<(), serde_json::Error>(())
//! ```
//!
//! # Where to start
//!
//! The modules form layers. Each depends only on those below it, which
//! `tests/tests/architecture.rs` enforces:
//!
//! 1. [`connections`], [`graphql`], [`rest`], [`projections`], [`sign_in`]: HTTP, of which the
//!    lower layers are unaware.
//! 2. [`application`]: the operations.
//! 3. [`authorization`], [`op`], [`caller`], [`failure`], `concurrency`: access control and errors.
//! 4. Everything else: sessions and API tokens, webhooks, e-mail and audit controls.

pub mod access;
pub mod application;
pub mod authorization;
pub mod caller;
pub mod components;
mod concurrency;
pub mod config;
pub mod connections;
pub mod controls;
pub mod failure;
pub mod graphql;
pub mod mail;
pub mod names;
pub mod op;
pub mod projections;
pub mod reasons;
pub mod rest;
pub mod scan_cursors;
pub mod sign_in;
pub mod webhooks;

/// Opens encrypted state in a directory, and returns it with its sealer.
#[cfg(test)]
async fn test_state(
    directory: &std::path::Path,
) -> (strongroom_service::state::ServerState, std::sync::Arc<strongroom_secrets::Sealer>) {
    use strongroom_secrets::{Sealer, Secret};
    let sealer =
        Sealer::open_or_create(&directory.join("keys"), &Secret::new(b"passphrase".to_vec()));
    let sealer = std::sync::Arc::new(sealer.unwrap());
    let state = strongroom_service::state::ServerState::in_directory(directory, sealer.clone());
    (state.await.unwrap(), sealer)
}
