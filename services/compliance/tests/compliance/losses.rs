//! Fault injection for the Travel Rule tests: drops requests or responses between the compliance
//! server and its custody server or database.
//!
//! The Travel Rule job is stateless, so it sees the same state after a lost call as after a crash.

use axum::{
    extract::{Request, State},
    http::StatusCode,
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering},
};
use strongroom_compliance::private::{Row, StoreError, Swap, Tables};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Lost {
    Nothing,
    /// The request is lost before it has any effect.
    Request,
    Response,
}

/// The repeating pattern of losses. It is irregular, so that no step fails at the same point every
/// time.
const LOST: [Lost; 7] = {
    use Lost::{Nothing, Request, Response};
    [Request, Response, Nothing, Response, Nothing, Request, Nothing]
};
/// The number of calls after which nothing more is lost.
const MAX: usize = 60;

/// Decides which calls of one compliance server are lost. Holds whether the losses have begun, and
/// the number of calls since then.
#[derive(Clone, Default)]
pub(crate) struct Losses(Arc<(AtomicBool, AtomicUsize)>);

impl Losses {
    pub(crate) fn begin(&self) {
        self.0.0.store(true, Ordering::SeqCst);
    }

    pub(crate) fn have_begun(&self) -> bool {
        self.0.0.load(Ordering::SeqCst)
    }

    fn next(&self) -> Lost {
        if !self.have_begun() {
            return Lost::Nothing;
        }
        let call = self.0.1.fetch_add(1, Ordering::SeqCst);
        if call < MAX { LOST[call % LOST.len()] } else { Lost::Nothing }
    }
}

/// Drops requests to the custody server, or its responses.
pub(crate) async fn lose(State(losses): State<Losses>, request: Request, next: Next) -> Response {
    let lost = losses.next();
    if lost == Lost::Request {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    }
    let response = next.run(request).await;
    if lost == Lost::Response { StatusCode::SERVICE_UNAVAILABLE.into_response() } else { response }
}

/// A private store that loses writes or their acknowledgments.
pub(crate) struct LossyTables(pub(crate) Box<dyn Tables>, pub(crate) Losses);

impl Tables for LossyTables {
    fn get(&mut self, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.0.get(key)
    }

    fn list(&mut self, directory: &str, after: &str, limit: usize) -> Result<Vec<Row>, StoreError> {
        self.0.list(directory, after, limit)
    }

    fn swap(&mut self, changes: &[Swap]) -> Result<bool, StoreError> {
        let lost = self.1.next();
        let no_response = StoreError::Unavailable("no response".to_owned());
        if lost == Lost::Request {
            return Err(no_response);
        }
        let done = self.0.swap(changes)?;
        if lost == Lost::Response { Err(no_response) } else { Ok(done) }
    }
}
