//! The compliance console. It shows compliance officers what the custody server doesn't know:
//! names, evidence, messages and cases. It also serves single questions to contacts at counterparty
//! VASPs.

mod ask;
mod background;
mod cases;
mod clients;
mod decision;
mod evidence;
mod messages;
mod passkey;
mod proposals;
mod records;
mod reported;
mod reviews;
mod timeline;
mod transactions;
mod users;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::{ConnectInfo, DefaultBodyLimit, FromRef, FromRequestParts, Request, State},
    http::{Method, Uri, request::Parts},
    middleware::{self, Next},
    response::{IntoResponse as _, Redirect, Response},
    routing::{get, post},
};
use strongroom_api::{
    caller::{Caller, Credential},
    config::Limits,
    failure::ApiError,
    rest::{AccessLog, Problem, SignInState, limits::time, signing_in, system::protect},
    sign_in::Peer,
};
use strongroom_console::{
    assets,
    frame::{ErrorFrame, Page, finish_response, is_test_deployment},
    sign_in::{Enroll, SignIn},
};
use strongroom_domain::{ErrorCode, Refusal, Timestamp, UserId, governance::Role};
use strongroom_worker::StepError;

use background::ListEntries;

use crate::{
    ComplianceStore, CustodyClient,
    cases::Cases,
    private::{MAX_RECORD_BYTES, StoreError},
    reasons,
};
use serde::de::DeserializeOwned;
use serde_json::Value;

const MAX_BODY_BYTES: usize = 64 * 1024;
/// The timeout for fetching background data from the custody server. It is short, because officers
/// can decide without that data.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);
/// The landing page.
const START: &str = "/reviews";

/// The console's shared state.
#[derive(Clone)]
pub(crate) struct Site {
    pub(crate) sign_in_state: SignInState,
    pub(crate) custody: CustodyClient,
    pub(crate) store: ComplianceStore,
    /// The custody server's origin, to which requests for its pages are redirected.
    pub(crate) server: Arc<str>,
    /// The institution's name, as shown to external contacts.
    pub(crate) name: Arc<str>,
    pub(crate) list_entries: Arc<ListEntries>,
}

impl FromRef<Site> for SignInState {
    fn from_ref(site: &Site) -> Self {
        site.sign_in_state.clone()
    }
}

impl Site {
    fn is_test(&self) -> bool {
        self.custody.read(is_test_deployment)
    }

    /// Reads or writes personal data on a thread that may block.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let site = self.clone();
        Ok(self.store.run(move |_| work(&site)).await?)
    }

    /// Fetches unverified data from the custody server. Returns `None` if that fails or is slow, or
    /// if the response is malformed.
    async fn report<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        let report = tokio::time::timeout(REPORT_TIMEOUT, self.custody.report(path)).await;
        serde_json::from_value(report.ok()?.ok()?).ok()
    }
}

/// Converts a failed submission to the custody server into an API error.
fn not_recorded(error: StepError) -> ApiError {
    match error {
        StepError::Failed(reason) => ApiError::Malformed(reason.to_string()),
        StepError::Unavailable(reason) => ApiError::Unavailable(reason.to_string()),
        StepError::Corrupt(reason) => ApiError::Unavailable(reason),
    }
}

/// An authenticated compliance officer, extracted from a request.
struct Officer {
    site: Site,
    user: UserId,
    now: Timestamp,
    /// Whether they completed a passkey step-up in the last few minutes.
    has_stepped_up: bool,
}

impl FromRequestParts<Site> for Officer {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, site: &Site) -> Result<Self, Problem> {
        let Some(caller) = parts.extensions.get::<Caller>().cloned() else {
            let Peer(address) = Peer::from_request_parts(parts, site).await?;
            site.sign_in_state.rates.failed(address)?;
            return Err(Problem(ApiError::Unauthenticated));
        };
        site.sign_in_state.rates.take(&caller)?;
        // Even reading requires a passkey here, because the pages show personal data.
        if caller.via == Credential::Guest {
            return Err(Problem(ApiError::StepUpNeeded));
        }
        if !caller.roles.contains(&Role::Compliance) {
            let reason = reasons::compliance_role_required();
            return Err(ApiError::from(Refusal::new(ErrorCode::RoleMissing, reason)).into());
        }
        let has_stepped_up = caller.stepped_up();
        Ok(Self { site: site.clone(), user: caller.user, now: caller.at, has_stepped_up })
    }
}

impl Officer {
    fn page(&self, title: &str, main: &impl askama::Template, here: &str) -> Page {
        let Site { custody, server, .. } = &self.site;
        custody.read(|state| Page::for_compliance(title, main, here, server, state))
    }

    /// Sends a request to the custody server, and returns its response.
    async fn submit(&self, path: &str, body: &Value) -> Result<Json<Value>, Problem> {
        Ok(Json(self.site.custody.submit(path, body).await.map_err(not_recorded)?))
    }

    /// Runs `work` on a blocking thread, with this user's cases.
    async fn with_cases<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Cases<'_>) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let user = self.user;
        let now = self.now;
        Ok(self.site.store.run(move |store| work(&Cases { store, user, now })).await?)
    }
}

pub(crate) fn router(site: Site) -> Router {
    let (signing_in, _) = signing_in::<Site>().split_for_parts();
    Router::new()
        .route("/", get(|| async { Redirect::to(START) }))
        .route(START, get(reviews::page))
        .route("/reviews/{payment}", get(decision::page).post(proposals::decide))
        .route("/reviews/{payment}/{proposal}", get(decision::page).post(proposals::reject))
        .route("/passkey", get(passkey::page))
        // The pages' script uses the same routes as on the custody server.
        .route("/api/v1/approvals/{proposal}", post(proposals::relay_vote))
        .route("/api/v1/approvals", post(passkey::propose))
        .route("/records/{commitment}", get(records::record))
        .route("/records/{commitment}/file", get(records::file))
        .route("/messages", get(messages::page).post(messages::respond))
        .route("/clients", get(clients::find))
        .route("/clients/{id}", get(clients::page))
        .route("/cases", get(cases::list).post(cases::open))
        .route("/cases/{id}", get(cases::page).post(cases::add))
        .route(
            "/cases/{id}/files",
            post(cases::attach).layer(DefaultBodyLimit::max(MAX_RECORD_BYTES)),
        )
        .route("/cases/{id}/files/{document}", get(cases::file))
        .route("/cases/{id}/export", get(cases::export))
        .route("/ask/{mailbox}/{transfer}", get(ask::page).post(ask::respond))
        .route("/sign-in", get(sign_in_page))
        .route("/enroll", get(enrollment_page))
        .route("/static/{name}", get(assets::serve))
        .merge(signing_in)
        .fallback(redirect_to_custody_server)
        .layer(middleware::from_fn_with_state(site.clone(), authenticate))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(middleware::from_fn_with_state(Limits::default().request_timeout_s, time))
        .layer(middleware::from_fn_with_state(site.clone(), finish_pages))
        .with_state(site)
}

async fn sign_in_page(State(site): State<Site>) -> Page {
    let sso = site.sign_in_state.sign_in.sso_mode();
    Page::outside("Sign in", &SignIn { start: START, sso }, site.is_test())
}

async fn enrollment_page(State(site): State<Site>) -> Page {
    Page::outside("Enroll", &Enroll::new(START), site.is_test())
}

/// Redirects unknown paths to the custody server, because pages link to its console with relative
/// URLs.
async fn redirect_to_custody_server(
    State(site): State<Site>,
    method: Method,
    uri: Uri,
) -> Response {
    if method != Method::GET {
        return Problem(ApiError::Method).into_response();
    }
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    Redirect::to(&format!("{}{path}", site.server)).into_response()
}

/// Identifies the caller by session cookie. To prevent CSRF, the cookie authenticates a mutating
/// request only if it comes from our own pages.
async fn authenticate(
    State(site): State<Site>,
    ConnectInfo(socket): ConnectInfo<SocketAddr>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let (mut parts, body) = request.into_parts();
    let sign_in = &site.sign_in_state.sign_in;
    let peer = Peer::from_request(socket, &parts.headers, sign_in.proxies())?;
    parts.extensions.insert(peer);
    if let Some((current, caller)) = sign_in.by_session(&parts.headers, peer.0).await? {
        let is_own = [Method::GET, Method::HEAD].contains(&parts.method)
            || sign_in.site().require_own_page(&parts.headers, &current.secret).is_ok();
        if is_own {
            AccessLog::attribute(&parts.extensions, &caller);
            parts.extensions.insert(current);
            parts.extensions.insert(caller);
        }
    }
    Ok(next.run(Request::from_parts(parts, body)).await)
}

async fn finish_pages(State(site): State<Site>, request: Request, next: Next) -> Response {
    let method = request.method().clone();
    let uri = request.uri().clone();
    let response = next.run(request).await;
    // Render errors as HTML only for page loads, because scripts expect JSON.
    let is_page = method == Method::GET && !uri.path().starts_with("/api/");
    let mut response = if is_page || uri.path().starts_with("/ask/") {
        let frame = ErrorFrame { is_test: site.is_test(), ..ErrorFrame::default() };
        finish_response(response, &uri, frame).await
    } else {
        response
    };
    protect(response.headers_mut());
    response
}
