//! REST: all documented routes. The handlers only translate between HTTP and `application`.

mod access_log;
mod audience;
pub mod authentication;
mod body;
mod document;
mod domain_schemas;
mod examples;
mod generators;
pub mod limits;
mod log;
mod negotiation;
pub mod operations;
mod problem;
mod projections;
mod request_id;
mod rows;
mod sessions;
pub mod system;

pub use access_log::{AccessLog, AccessLogError};
pub use body::Id;
pub(crate) use body::json;
pub(crate) use document::has_type;
pub use document::{admin_document, document, public_document};
pub use limits::RateLimits;
pub use negotiation::tag_and_compress;
pub use problem::{Problem, problem_document};
pub(crate) use projections::pascal_case;
pub use projections::{csv_cell, encoded, read_query};
pub(crate) use request_id::{RequestId, with_request_id};
pub use sessions::signing_in;

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
};

use axum::{Router, extract::FromRef};
use utoipa::{OpenApi as _, openapi::OpenApi};
use utoipa_axum::{router::OpenApiRouter, routes};

use self::projections::statements;
use crate::{application::Application, config::Limits, op::Op, sign_in::SignIn};

/// One of the server's listen addresses. A section of the console can have its own.
#[derive(Clone, Debug)]
pub struct ServerAddress {
    /// The only console section that is served here. It is empty for the main address, which serves
    /// everything that has no address of its own.
    pub section: &'static str,
    /// The origin of each address, by its `section`.
    pub origins: Arc<BTreeMap<&'static str, String>>,
    /// The origin of the compliance server's console, if it is configured.
    pub compliance_server: Option<Arc<str>>,
    /// Returns whether a section's address offers an operation. The console provides this function,
    /// because it knows which operations its pages use.
    pub offers: fn(section: &str, operation: Op) -> bool,
}

impl ServerAddress {
    /// Creates the address of a server that listens on only one.
    pub fn only(offers: fn(&str, Op) -> bool) -> Self {
        Self { section: "", origins: Arc::default(), compliance_server: None, offers }
    }

    /// Returns whether this address serves a section of the console.
    pub fn serves(&self, section: &str) -> bool {
        self.section == self.serving_section(section)
    }

    /// Returns the name of the address that serves a section: the section's own, or the empty name
    /// of the main address.
    pub fn serving_section<'a>(&self, section: &'a str) -> &'a str {
        if self.origins.contains_key(section) { section } else { "" }
    }
}

/// The state that all handlers share.
#[derive(Clone)]
pub struct Shared {
    /// Executes the operations.
    pub application: Application,
    /// Authenticates callers at this address.
    pub sign_in: Arc<SignIn>,
    /// The listen address that this router serves.
    pub address: ServerAddress,
    /// The rate limits and the concurrency limit.
    pub rates: Arc<RateLimits>,
    /// The default limit on a request body, in bytes.
    pub max_body_bytes: usize,
    /// The institution's legal name, if the configuration has one.
    pub institution: Option<Arc<str>>,
}

impl Shared {
    /// Creates the state for one listen address, with new rate limiters.
    pub fn new(
        application: Application,
        sign_in: Arc<SignIn>,
        address: ServerAddress,
        limits: &Limits,
    ) -> Self {
        Self {
            application,
            sign_in,
            address,
            rates: Arc::new(RateLimits::new(limits)),
            max_body_bytes: limits.max_body_bytes,
            institution: None,
        }
    }
}

/// The state of the sign-in routes, which the compliance server also serves.
#[derive(Clone)]
pub struct SignInState {
    /// Authenticates users.
    pub sign_in: Arc<SignIn>,
    /// Limits unauthenticated requests.
    pub rates: Arc<RateLimits>,
}

impl FromRef<Shared> for SignInState {
    fn from_ref(shared: &Shared) -> Self {
        Self { sign_in: Arc::clone(&shared.sign_in), rates: Arc::clone(&shared.rates) }
    }
}

impl FromRef<Shared> for Application {
    fn from_ref(shared: &Shared) -> Self {
        shared.application.clone()
    }
}

/// Returns the documented routes that need more control over HTTP than a projection or a declared
/// operation has.
fn documented() -> OpenApiRouter<Shared> {
    OpenApiRouter::with_openapi(document::Frame::openapi())
        .merge(signing_in())
        .routes(routes!(log::checkpoint))
        .routes(routes!(log::tile))
        .routes(routes!(log::entry_bundle))
        .routes(routes!(log::receipt))
        .routes(routes!(log::transaction_receipts))
        .routes(routes!(log::witness_policy))
        .routes(routes!(statements::account_statement))
        .routes(routes!(statements::posting_receipt))
        .routes(routes!(system::controls))
        .routes(routes!(document::openapi))
        .routes(routes!(document::openapi_admin))
        .routes(routes!(system::healthz))
        .routes(routes!(system::readyz))
}

/// The routes of [`documented`] and their OpenAPI description. They take longer to build than all
/// other routers together, so they are built only once.
static DOCUMENTED: LazyLock<(Router<Shared>, OpenApi)> =
    LazyLock::new(|| documented().split_for_parts());

/// Returns the router for everything that the OpenAPI document describes.
pub fn api() -> Router<Shared> {
    let (documented, _) = &*DOCUMENTED;
    documented.clone().merge(rows::routes()).merge(projections::routes())
}
