//! Rate limits and load shedding. Requests that stop transfers are never shed.
//!
//! Each caller has a request rate, and needs a slot for each in-flight request. A *stranger* is an
//! unauthenticated caller, which is identified only by its IP range.

use std::{net::IpAddr, num::NonZeroU32, time::Duration};

use axum::{
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter};
use ipnet::IpNet;
use strongroom_domain::Digest;

use super::Problem;
use crate::{
    access::network_of,
    authorization::LoadShedding,
    caller::Caller,
    concurrency::{ConcurrencyLimiter, Slot, SlotOwner},
    config::Limits,
    failure::ApiError,
};

/// How many callers or IP ranges are tracked before idle ones are evicted to save memory.
const MAX_TRACKED: usize = 10_000;
/// How many messages a counterparty VASP (virtual asset service provider) can send each minute. It
/// must retry any excess later.
const VASP_MESSAGES_PER_MINUTE: NonZeroU32 = NonZeroU32::MIN.saturating_add(599);

/// The rate limits and the concurrency limit of a server. They are kept in memory.
pub struct RateLimits {
    callers: DefaultKeyedRateLimiter<SlotOwner>,
    /// Unauthenticated requests, by IP range.
    strangers: DefaultKeyedRateLimiter<IpNet>,
    /// The messages of counterparty VASPs, by TLS key.
    institutions: DefaultKeyedRateLimiter<Digest>,
    under_way: ConcurrencyLimiter,
}

impl RateLimits {
    /// Creates the limiters with the configured `limits`.
    pub fn new(limits: &Limits) -> Self {
        let full = "the server has too many requests: try again in a second";
        Self {
            callers: RateLimiter::keyed(Quota::per_second(limits.requests_per_second)),
            strangers: RateLimiter::keyed(Quota::per_minute(limits.failures_per_minute)),
            institutions: RateLimiter::keyed(Quota::per_minute(VASP_MESSAGES_PER_MINUTE)),
            under_way: ConcurrencyLimiter::new(limits.in_flight, full),
        }
    }

    /// Counts a request. Fails with [`ApiError::TooMany`] if the caller has exceeded its rate
    /// limit.
    pub fn take(&self, caller: &Caller) -> Result<(), ApiError> {
        if self.callers.len() > MAX_TRACKED {
            self.callers.retain_recent();
        }
        self.callers.check_key(&caller.into()).map_err(|_| ApiError::TooMany)
    }

    /// Counts a request without a valid credential. Fails if too many have come from the peer's IP
    /// range.
    pub fn failed(&self, peer: IpAddr) -> Result<(), ApiError> {
        if self.strangers.len() > MAX_TRACKED {
            self.strangers.retain_recent();
        }
        self.strangers.check_key(&network_of(peer)).map_err(|_| ApiError::TooMany)
    }

    /// Counts `failure` if it is a failed authentication. Returns the error for the caller, so that
    /// an attacker who guesses tokens or signatures soon gets nothing but rate-limit errors.
    pub(crate) fn count_guess(&self, peer: IpAddr, failure: ApiError) -> ApiError {
        if matches!(failure, ApiError::Unauthenticated | ApiError::RequestSignature(_)) {
            return self.failed(peer).err().unwrap_or(failure);
        }
        failure
    }

    /// Counts a message from an admitted counterparty VASP. Fails if it has sent too many.
    pub fn message(&self, tls_key: Digest) -> Result<(), ApiError> {
        self.institutions.check_key(&tls_key).map_err(|_| ApiError::TooMany)
    }

    /// Takes a slot and counts the request. Returns `None` if the operation is never shed.
    pub(super) fn admit(
        &self,
        load: LoadShedding,
        caller: &Caller,
    ) -> Result<Option<Slot>, ApiError> {
        let slot = self.slot(load, caller.into())?;
        if slot.is_some() {
            self.take(caller)?;
        }
        Ok(slot)
    }

    /// Takes a slot. Returns `None` if the operation is never shed.
    pub(super) fn slot(
        &self,
        load: LoadShedding,
        owner: SlotOwner,
    ) -> Result<Option<Slot>, ApiError> {
        match load {
            LoadShedding::NeverRefused => Ok(None),
            LoadShedding::BeforeOthers => self.under_way.take_with_priority(owner).map(Some),
            LoadShedding::MayBeRefused => self.under_way.take(owner).map(Some),
        }
    }
}

/// Fails a request with 503 after `seconds`, which includes the time that its body takes to arrive.
pub async fn time(State(seconds): State<u64>, request: Request, next: Next) -> Response {
    let response = tokio::time::timeout(Duration::from_secs(seconds), next.run(request)).await;
    response.unwrap_or_else(|_late| {
        let reason = "the request timed out, but may still take effect: retry it with the same Idempotency-Key";
        Problem(ApiError::Unavailable(reason.to_owned())).into_response()
    })
}

#[cfg(test)]
mod tests {
    use axum::{Router, body::Body, middleware::from_fn_with_state, routing::post};
    use futures::stream;
    use tower::ServiceExt as _;

    use super::*;

    #[test]
    fn an_institution_that_sends_too_much_keeps_no_other_one_out() {
        let rates = RateLimits::new(&Limits::default());
        let flooding = Digest([1; 32]);
        let other = Digest([2; 32]);
        assert!((0..1_000_000).any(|_| rates.message(flooding).is_err()));
        assert!(rates.message(other).is_ok());
    }

    #[tokio::test]
    async fn a_request_whose_body_never_arrives_ends_in_time() {
        tokio::time::pause();
        let routes = Router::new().route("/", post(|_body: String| async {}));
        let server: Router = routes.layer(from_fn_with_state(30_u64, time));
        let body = Body::from_stream(stream::pending::<Result<String, std::io::Error>>());
        let request = Request::post("/").body(body).unwrap();
        assert_eq!(server.oneshot(request).await.unwrap().status().as_u16(), 503);
    }
}
