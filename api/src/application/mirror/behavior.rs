//! Declares how a mirror serves each API operation. Every operation must choose one of these
//! behaviors.
//!
//! A *mirror* is a read replica that verifies the custody server's log, and serves the API from its
//! own copy. It is *stale* while it can't prove that it has all entries, and *halted* once it has
//! seen a fork or an invalid entry.

use futures::future::BoxFuture;
use serde_json::Value;

use super::writes::Write;
use crate::application::{ApiError, Application};

/// How a mirror serves an operation. Except for [`Self::EvenIfStale`], a stale or halted mirror
/// rejects it.
///
/// Callers act on a mirror's responses because they don't trust the custody server. So a response
/// must come from the mirror's copy of the log or its own state, or be documented as unverified.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OnMirror {
    /// A read whose handler runs against the mirror's verified copy of the log. The handler must not
    /// need [`CustodyParts`](crate::application::CustodyParts).
    Verified,
    /// Like [`Self::Verified`] or [`Self::Local`], but also served while the mirror is stale or
    /// halted. This is for finding out why, and for proofs, which don't expire.
    EvenIfStale,
    /// The handler runs against the mirror's own state, such as its sessions or webhook endpoints.
    /// A write that is declared next to its handler requires an API token.
    Local,
    /// The response isn't in the log, so the mirror passes on the custody server's without verifying
    /// it. `claims.rs` must apply the caller's restriction to some clients.
    ServerClaim,
    /// A write that the mirror forwards instead of running the handler.
    Forward(WriteKind, Forwarder),
    /// The mirror responds with 404. This is for administrative writes, and for reads that report on
    /// the custody server's own process, nodes or files.
    NotServed,
}

/// The kind of a forwarded write, which decides what the mirror checks before it sends it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WriteKind {
    /// Changes an object under the mirror's service account. Only that account's tokens may request
    /// it.
    Change,
    /// Like [`Self::Change`], but counts against the caller's daily quota.
    Creation,
    /// Like [`Self::Change`], but goes to the compliance server. The log can't confirm its response.
    PersonalData,
    /// An approver's vote or new passkey. The log names the approver, so any of them may send it.
    /// The [`Forwarder`] must check that the mirror has the relay role.
    Relay,
}

/// Sends a write, confirms its outcome from the mirror's own copy of the log, and returns the
/// response for the caller.
pub(crate) type Forwarder =
    for<'a> fn(&'a Application, &'a Write<'a>) -> BoxFuture<'a, Result<Value, ApiError>>;
