//! GraphQL: everything that REST offers, and log entries as they are written. The schema is
//! generated from the OpenAPI document, and its fields call REST's routes.

mod breadth;
mod field_errors;
mod openapi;
mod operation;
mod repeated_fields;
mod schema;
mod subscription;

use std::sync::{Arc, LazyLock};

use async_graphql::{
    Error, ErrorExtensions as _, SDLExportOptions, Value as GraphqlValue,
    dynamic::{Schema, SchemaError},
};
use async_graphql_axum::{GraphQLProtocol, GraphQLWebSocket};
use axum::{
    Json, Router,
    extract::{Request, State, WebSocketUpgrade},
    response::{IntoResponse as _, Response},
};
use serde_json::Value;
use strongroom_api_types::responses::ProblemDocument;

use self::{breadth::Breadth, field_errors::FieldErrors, subscription::Connection};
use crate::{
    access::network_of,
    caller::Caller,
    concurrency::{ConcurrencyLimiter, SlotOwner},
    config::Limits,
    failure::ApiError,
    rest::{Problem, RateLimits, RequestId, Shared, document, json, problem_document},
    sign_in::{Peer, SignIn},
};

/// A schema that is generated on first use. With the OpenAPI document, it takes megabytes, which a
/// process that serves only REST doesn't need.
type LazySchema = LazyLock<Built, Box<dyn FnOnce() -> Built + Send>>;
type Built = Result<Schema, SchemaError>;

/// The state of the two GraphQL routes: the schema, and the limits on WebSockets.
#[derive(Clone)]
pub struct Graph {
    schema: Arc<LazySchema>,
    sign_in: Arc<SignIn>,
    rates: Arc<RateLimits>,
    /// Limits the subscriptions of authenticated callers.
    limiter: ConcurrencyLimiter,
    /// Limits the connections that have sent no token yet, so that they don't take callers' slots.
    unauthenticated: ConcurrencyLimiter,
}

/// The maximum number of connections that have sent no token yet.
const MAX_UNAUTHENTICATED: usize = 256;

/// Creates the state of the GraphQL routes. The schema's fields call the routes of `router`.
pub fn graph(
    shared: &Shared,
    limits: &Limits,
    router: impl FnOnce() -> Router + Send + 'static,
) -> Graph {
    let (application, sign_in) = (shared.application.clone(), Arc::clone(&shared.sign_in));
    let (complexity, depth) = (limits.graphql_complexity, limits.graphql_depth);
    let schema: Arc<LazySchema> = Arc::new(LazyLock::new(Box::new(move || {
        let (schema, lists) = schema::schema(document(), &router());
        schema
            .data(application)
            .data(sign_in)
            .limit_depth(depth)
            // Directives are cheap to repeat, but expensive to check.
            .limit_directives(16)
            .extension(Breadth { complexity, lists: lists.into() })
            .extension(FieldErrors)
            .finish()
    })));
    let full = "too many subscriptions are open";
    let limiter = ConcurrencyLimiter::new(limits.subscriptions, full);
    let unauthenticated = ConcurrencyLimiter::new(MAX_UNAUTHENTICATED, full);
    let sign_in = Arc::clone(&shared.sign_in);
    let rates = Arc::clone(&shared.rates);
    Graph { schema, sign_in, rates, limiter, unauthenticated }
}

impl Graph {
    /// Returns the schema. An error is a bug, because it is generated from the OpenAPI document.
    fn schema(&self) -> Result<&Schema, ApiError> {
        let invalid =
            |error| ApiError::Unavailable(format!("the GraphQL schema is invalid: {error}"));
        LazyLock::force(&*self.schema).as_ref().map_err(invalid)
    }
}

/// Returns the schema in GraphQL's schema definition language (SDL).
pub fn sdl() -> Result<String, SchemaError> {
    let (schema, _) = schema::schema(document(), &Router::new());
    let options = SDLExportOptions::new().sorted_fields().sorted_arguments();
    Ok(schema.finish()?.sdl_with_options(options))
}

/// Handles `POST /graphql`, which executes one query or mutation.
pub async fn query(
    State(graph): State<Graph>,
    caller: Caller,
    request: Request,
) -> Result<Response, Problem> {
    let request: async_graphql::Request = json(request).await?;
    let response = graph.schema()?.execute(request.data(caller)).await;
    Ok(Json(response).into_response())
}

/// Handles `GET /graphql`, which upgrades to a WebSocket with the graphql-transport-ws protocol.
/// Clients must send their API token in `connection_init`, as `{"token": "sr1_…"}`, within ten
/// seconds.
#[expect(clippy::unused_async, reason = "axum takes only asynchronous handlers")]
pub async fn subscribe(
    State(graph): State<Graph>,
    Peer(from): Peer,
    protocol: GraphQLProtocol,
    upgrade: WebSocketUpgrade,
) -> Result<Response, Problem> {
    // The slot is taken only once the token arrives, but fail early if none is free.
    graph.limiter.require_free_slot()?;
    let unauthenticated_slot = graph.unauthenticated.take(SlotOwner::Stranger(network_of(from)))?;
    let upgrade =
        upgrade.max_message_size(64 * 1024).protocols(async_graphql::http::ALL_WEBSOCKET_PROTOCOLS);
    // The socket runs in a task of its own, under the ID of the request that opened it.
    let request_id = RequestId::current();
    Ok(upgrade.on_upgrade(move |socket| async move {
        let connection = Connection::new(graph, from);
        let introduced = connection.clone();
        let serving = GraphQLWebSocket::new(socket, connection.clone(), protocol)
            .on_connection_init(move |payload| async move {
                let introducing = introduced.introduce(&payload).await;
                introducing.map_err(|failure| error(&failure))?;
                // The connection now holds a caller's slot, so release the unauthenticated one.
                drop(unauthenticated_slot);
                Ok(async_graphql::Data::default())
            })
            .serve();
        tokio::select! {
            () = request_id.scope(Box::pin(serving)) => {}
            () = connection.without_token() => {}
        }
    }))
}

/// Converts a failure to a GraphQL error with the same message and type as REST's problem document.
fn error(failure: &ApiError) -> Error {
    problem(problem_document(failure))
}

/// Converts a REST problem document (RFC 9457) to a GraphQL error.
fn problem(document: ProblemDocument) -> Error {
    let fields = [
        ("type", Some(Value::from(document.kind))),
        ("status", Some(Value::from(document.status))),
        ("code", Some(Value::from(document.code))),
        ("reason_code", document.reason_code.map(Value::from)),
        ("params", Some(Value::Object(document.params))),
        ("request_id", Some(Value::from(document.request_id))),
        ("blocked", document.blocked.map(Value::from)),
        ("unverified", document.unverified.map(Value::from)),
        ("transaction_id", document.transaction_id.map(Value::from)),
        ("book_transfer_id", document.book_transfer_id.map(Value::from)),
    ];
    Error::new(document.detail).extend_with(|_, extensions| {
        for (name, value) in fields {
            if let Some(value) = value.and_then(|value| GraphqlValue::from_json(value).ok()) {
                extensions.set(name, value);
            }
        }
    })
}
