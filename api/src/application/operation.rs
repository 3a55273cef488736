//! The declaration of an API operation, which sits next to its handler. REST, GraphQL, the OpenAPI
//! document, service accounts' scopes and the table in `docs/reference/permissions.md` are all
//! generated from these declarations.
//!
//! To add an operation, add an [`Op`], write a handler that takes a [`Call`], and declare it in the
//! `operations()` of its file. Each declaration must name its [`Audience`], and an [`OnMirror`]:
//! how a mirror (a read replica that verifies the log) serves it.

use std::{fmt::Display, future::Future, str::FromStr, sync::Arc};

use futures::future::BoxFuture;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Map, Value, json};
use strongroom_domain::governance::Role;
use utoipa::{
    IntoParams, ToSchema,
    openapi::{RefOr, Schema},
};

use super::{
    ApiError, Application, Caller, IdempotentRequest, OnMirror,
    input::{read_empty_query, read_json, read_query_string},
};
use crate::{
    authorization::{LoadShedding, Permission, READERS},
    op::{Audience, Op},
};

/// The input of an operation's handler. `T` is the body, or the query of a read-only operation.
pub struct Call<T = ()> {
    /// The authenticated and authorized caller.
    pub caller: Caller,
    /// The parsed body or query.
    pub request: T,
    /// The key that deduplicates retries of the request.
    pub idempotency: IdempotentRequest,
    /// The path parameter, such as an ID, or `None` if the route has none.
    pub(crate) in_path: Option<String>,
}

impl<T> Call<T> {
    /// Parses the ID in the path. Fails with [`ApiError::InvalidField`] if it is malformed.
    pub fn id<I: FromStr<Err: Display>>(&self) -> Result<I, ApiError> {
        let text = self.in_path.as_ref().ok_or_else(no_id_in_path)?;
        text.parse().map_err(|error: I::Err| ApiError::invalid_field("id", error))
    }
}

/// The error of a handler that reads an ID from a route that has none.
pub(crate) fn no_id_in_path() -> ApiError {
    ApiError::invalid_field("id", "this route has no ID in its path")
}

pub(crate) type Run = Arc<
    dyn Fn(Application, Call<Vec<u8>>) -> BoxFuture<'static, Result<Vec<u8>, ApiError>>
        + Send
        + Sync,
>;

/// Returns the operation whose permission a request body requires.
pub(super) type PermissionInBody = fn(&[u8]) -> Result<Op, ApiError>;

/// A type, as the OpenAPI document describes it.
#[derive(Clone)]
pub struct DocumentedType {
    /// The JSON schema: a reference to the type, or an array of it.
    pub schema: Value,
    /// The type's doc comment.
    pub description: Value,
    /// The definitions of the type and of the schemas that it references, by name.
    pub definitions: Vec<(String, RefOr<Schema>)>,
}

impl DocumentedType {
    fn new<T: ToSchema>() -> Self {
        Self::from_schema(T::name().into_owned(), T::schema(), T::schemas)
    }

    fn from_schema(
        name: String,
        own: RefOr<Schema>,
        add_used: fn(&mut Vec<(String, RefOr<Schema>)>),
    ) -> Self {
        let schema = json!({ "$ref": format!("#/components/schemas/{name}") });
        let description = json!(own).get("description").cloned().unwrap_or("The response.".into());
        let mut definitions = vec![(name, own)];
        add_used(&mut definitions);
        Self { schema, description, definitions }
    }
}

/// An API operation: its route, permission, behavior on a mirror, documentation and handler.
#[derive(Clone)]
pub struct Operation {
    /// The operation's identifier.
    pub op: Op,
    /// The OpenAPI `operationId`, from which SDK methods and GraphQL fields get their names.
    pub id: &'static str,
    /// The HTTP method: `GET`, `POST` or `DELETE`.
    pub method: &'static str,
    /// The path template, such as `/api/v1/wallets/{id}/addresses`.
    pub path: &'static str,
    /// The callers that the route is meant for.
    pub audience: Audience,
    /// How a mirror serves the operation.
    pub(crate) on_mirror: OnMirror,
    /// Who may use the operation.
    pub permission: Permission,
    /// The one-sentence summary in the OpenAPI document.
    pub summary: &'static str,
    /// Any further documentation for callers. It can be empty.
    pub description: &'static str,
    /// The HTTP status of a success.
    pub status: u16,
    /// Whether the request accepts an `Idempotency-Key`.
    pub takes_key: bool,
    /// The maximum body size in bytes, or `None` for the configured limit.
    pub max_body_bytes: Option<usize>,
    /// The console pages that show the same data. Any caller that may use the operation may open
    /// them.
    pub pages: &'static [&'static str],
    /// The parameters of the query, as the OpenAPI document describes them.
    pub query: Vec<Value>,
    /// The type of the request body, if there is one.
    pub body: Option<DocumentedType>,
    /// The type of a successful response.
    pub response: DocumentedType,
    /// Determines the required permission from the body. `None` if all requests need the same one.
    pub permission_in_body: Option<PermissionInBody>,
    /// Runs the handler, and returns its response as JSON. The caller must already be authorized.
    pub(crate) run: Run,
}

/// Declares a read-only operation.
pub(super) fn get<R, F>(
    op: Op,
    path: &'static str,
    audience: Audience,
    on_mirror: OnMirror,
    run: impl Fn(Application, Call) -> F + Send + Sync + 'static,
) -> Operation
where
    R: Serialize + ToSchema,
    F: Future<Output = Result<R, ApiError>> + Send + 'static,
{
    Operation::new(op, path, audience, on_mirror, read_empty_query, run)
}

/// Declares a read-only operation with query parameters.
pub(super) fn get_with_query<Q, R, F>(
    op: Op,
    path: &'static str,
    audience: Audience,
    on_mirror: OnMirror,
    run: impl Fn(Application, Call<Q>) -> F + Send + Sync + 'static,
) -> Operation
where
    Q: DeserializeOwned + IntoParams + 'static,
    R: Serialize + ToSchema,
    F: Future<Output = Result<R, ApiError>> + Send + 'static,
{
    let query = Q::into_params(|| None).iter().map(|parameter| json!(parameter)).collect();
    Operation { query, ..Operation::new(op, path, audience, on_mirror, read_query_string, run) }
}

/// Declares a write operation. No caller may use it until [`Operation::roles`] grants access.
pub(super) fn post<B, R, F>(
    op: Op,
    path: &'static str,
    audience: Audience,
    on_mirror: OnMirror,
    run: impl Fn(Application, Call<B>) -> F + Send + Sync + 'static,
) -> Operation
where
    B: DeserializeOwned + ToSchema + 'static,
    R: Serialize + ToSchema,
    F: Future<Output = Result<R, ApiError>> + Send + 'static,
{
    let operation = Operation::new(op, path, audience, on_mirror, read_json, run).changing();
    Operation { body: Some(DocumentedType::new::<B>()), ..operation }
}

/// Declares a write operation that takes no body.
pub(super) fn post_without_body<R, F>(
    op: Op,
    path: &'static str,
    audience: Audience,
    on_mirror: OnMirror,
    run: impl Fn(Application, Call) -> F + Send + Sync + 'static,
) -> Operation
where
    R: Serialize + ToSchema,
    F: Future<Output = Result<R, ApiError>> + Send + 'static,
{
    // Some clients always send a body.
    let read = |body: &[u8]| {
        if body.is_empty() {
            return Ok(());
        }
        let fields: Map<String, Value> = read_json(body)?;
        fields.keys().next().map_or(Ok(()), |field| {
            Err(ApiError::invalid_field(field, "this route takes no body, or `{}`"))
        })
    };
    Operation::new(op, path, audience, on_mirror, read, run).changing()
}

/// Declares an operation that deletes an object.
pub(super) fn delete<R, F>(
    op: Op,
    path: &'static str,
    audience: Audience,
    on_mirror: OnMirror,
    run: impl Fn(Application, Call) -> F + Send + Sync + 'static,
) -> Operation
where
    R: Serialize + ToSchema,
    F: Future<Output = Result<R, ApiError>> + Send + 'static,
{
    Operation {
        method: "DELETE",
        ..post_without_body(op, path, audience, on_mirror, run).without_key()
    }
}

impl Operation {
    /// Creates a read-only operation. `read` parses the query or the body.
    fn new<T: 'static, R, F>(
        op: Op,
        path: &'static str,
        audience: Audience,
        on_mirror: OnMirror,
        read: fn(&[u8]) -> Result<T, ApiError>,
        run: impl Fn(Application, Call<T>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        R: Serialize + ToSchema,
        F: Future<Output = Result<R, ApiError>> + Send + 'static,
    {
        let run: Run = Arc::new(move |application, call| {
            let Call { caller, request, idempotency, in_path } = call;
            let running = read(&request)
                .map(|request| run(application, Call { caller, request, idempotency, in_path }));
            Box::pin(async move {
                serde_json::to_vec(&running?.await?)
                    .map_err(|error| ApiError::Corrupt(format!("a response isn't JSON: {error}")))
            })
        });
        Self::with_defaults(op, path, audience, on_mirror, DocumentedType::new::<R>(), run)
    }

    /// The part of [`Self::new`] that needn't be compiled for each operation.
    fn with_defaults(
        op: Op,
        path: &'static str,
        audience: Audience,
        on_mirror: OnMirror,
        response: DocumentedType,
        run: Run,
    ) -> Self {
        Self {
            op,
            // GraphQL's queries need no verb.
            id: op.name().strip_prefix("read_").unwrap_or(op.name()),
            method: "GET",
            path,
            audience,
            on_mirror,
            permission: Permission::reading(READERS),
            summary: "",
            description: "",
            status: 200,
            takes_key: false,
            max_body_bytes: None,
            pages: &[],
            query: Vec::new(),
            body: None,
            response,
            permission_in_body: None,
            run,
        }
    }

    fn changing(self) -> Self {
        Self { method: "POST", permission: Permission::changing(&[]), takes_key: true, ..self }
    }

    /// Sets the operation's one-sentence summary and its further description.
    pub(super) fn describe(self, summary: &'static str, description: &'static str) -> Self {
        Self { summary, description, ..self }
    }

    /// Sets [`Self::id`], for an object whose name in the API differs from that in the log.
    pub(super) fn published_as(self, id: &'static str) -> Self {
        Self { id, ..self }
    }

    /// Sets the HTTP status of a success. Default: 200.
    pub(super) fn status(self, status: u16) -> Self {
        Self { status, ..self }
    }

    /// Documents the response as an array of `T`.
    pub(super) fn list_of<T: ToSchema>(self) -> Self {
        let item = DocumentedType::new::<T>();
        let schema = json!({ "type": "array", "items": item.schema });
        Self { response: DocumentedType { schema, ..item }, ..self }
    }

    /// Sets the roles that may use the operation. Read-only operations default to [`READERS`].
    pub(super) fn roles(self, roles: &'static [Role]) -> Self {
        let is_reading = self.method == "GET";
        let permission =
            if is_reading { Permission::reading(roles) } else { Permission::changing(roles) };
        Self { permission, ..self }
    }

    /// Replaces the whole permission, for the few operations for which [`Self::roles`] isn't
    /// enough.
    pub(super) fn permission(self, permission: Permission) -> Self {
        Self { permission, ..self }
    }

    /// Gives each kind of this request the permission of its own operation, which `read` determines
    /// from the body.
    pub(super) fn permission_by_kind(self, read: PermissionInBody) -> Self {
        Self { permission: Permission::any_kind(), permission_in_body: Some(read), ..self }
    }

    /// Requires a recent step-up. Like the methods below, it must be called after [`Self::roles`].
    pub(super) fn step_up(self) -> Self {
        Self { permission: self.permission.after_step_up(), ..self }
    }

    /// Admits callers that are restricted to specific clients. The handler must check whose data it
    /// reads and changes.
    pub(super) fn for_one_client(self) -> Self {
        Self { permission: self.permission.for_one_client(), ..self }
    }

    /// Admits suspended users. The handler or the domain must limit them to recovery proposals.
    pub(super) fn while_suspended(self) -> Self {
        Self { permission: self.permission.while_suspended(), ..self }
    }

    /// Sets how the operation is treated when the server is overloaded.
    pub(super) fn under_load(self, load: LoadShedding) -> Self {
        Self { permission: self.permission.under_load(load), ..self }
    }

    /// Ignores the `Idempotency-Key`, because the request is a query or is safe to repeat.
    pub(super) fn without_key(self) -> Self {
        Self { takes_key: false, ..self }
    }

    pub(super) fn body_up_to(self, bytes: usize) -> Self {
        Self { max_body_bytes: Some(bytes), ..self }
    }

    pub(super) fn pages(self, pages: &'static [&'static str]) -> Self {
        Self { pages, ..self }
    }
}
