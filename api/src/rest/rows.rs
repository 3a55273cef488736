//! Serves [`OPERATIONS`], and describes them in the OpenAPI document. Each declares its route,
//! permission and handler, so one generic axum handler can serve them all.

#![expect(clippy::indexing_slicing, reason = "a missing field of JSON is null, or is created")]

use axum::{
    Router,
    extract::{DefaultBodyLimit, RawPathParams, Request, State, rejection::RawPathParamsRejection},
    http::{StatusCode, header::CONTENT_TYPE},
    routing::{MethodRouter, delete, get, post},
};
use serde_json::{Map, Value, json};

use super::{Problem, Shared, body};
use crate::{
    application::{Call, IdempotentRequest, OPERATIONS, Operation},
    caller::Caller,
    failure::ApiError,
};

pub(super) fn routes() -> Router<Shared> {
    let rows = OPERATIONS.iter();
    rows.fold(Router::new(), |router, operation| router.route(operation.path, serve(operation)))
}

/// Returns the axum handler that reads a request for `operation`, runs it, and responds with JSON.
fn serve(operation: &'static Operation) -> MethodRouter<Shared> {
    let handler = move |State(shared): State<Shared>,
                        caller: Caller,
                        in_path: Result<RawPathParams, RawPathParamsRejection>,
                        request: Request| async move {
        let in_path = in_path.map_err(|error| Problem(ApiError::Malformed(error.body_text())))?;
        let in_path = in_path.iter().map(|(_, value)| value.to_owned()).next();
        let (idempotency, request) = read(operation, request).await?;
        // For some routes, the body decides which permission is needed, such as the kind of a
        // proposal.
        if let Some(permission_in) = operation.permission_in_body {
            let permission = permission_in(&request)?;
            if !(shared.address.offers)(shared.address.section, permission) {
                let id = operation.path.to_owned();
                return Err(Problem(ApiError::NotFound { what: "route", id }));
            }
            shared.application.authorization().require(&caller, permission)?;
        }
        let call = Call { caller, request, idempotency, in_path };
        let response = shared.application.run(operation, call).await?;
        let status = StatusCode::from_u16(operation.status)
            .map_err(|error| ApiError::Corrupt(format!("{}: {error}", operation.op)))?;
        Ok::<_, Problem>((status, [(CONTENT_TYPE, "application/json")], response))
    };
    let router = match operation.method {
        "GET" => get(handler),
        "DELETE" => delete(handler),
        _ => post(handler),
    };
    match operation.max_body_bytes {
        Some(bytes) => router.layer(DefaultBodyLimit::max(bytes)),
        None => router,
    }
}

/// Reads the query or the body, and the `Idempotency-Key`. A request that takes no key is never
/// deduplicated.
async fn read(
    operation: &Operation,
    request: Request,
) -> Result<(IdempotentRequest, Vec<u8>), Problem> {
    if operation.method == "GET" {
        let query = request.uri().query().unwrap_or_default().as_bytes().to_vec();
        return Ok((IdempotentRequest::unrepeatable(), query));
    }
    if operation.takes_key {
        return body::idempotent(request).await;
    }
    Ok((IdempotentRequest::unrepeatable(), body::bytes(request).await?))
}

/// Adds the operations to the OpenAPI document.
pub(super) fn describe_rows(paths: &mut Value, schemas: &mut Map<String, Value>) {
    for operation in OPERATIONS.iter() {
        let described = operation.body.iter().chain([&operation.response]);
        for (name, schema) in described.flat_map(|described| &described.definitions) {
            schemas.entry(name.clone()).or_insert(json!(schema));
        }
        paths[operation.path][operation.method.to_lowercase()] = describe(operation);
    }
}

/// Returns the OpenAPI description of one operation.
fn describe(operation: &Operation) -> Value {
    let mut parameters = operation.query.clone();
    // `/api/v1/wallets/{id}/addresses` is about a wallet.
    let segments: Vec<&str> = operation.path.split('/').skip(3).collect();
    let tag = segments.first().copied().unwrap_or_default();
    let in_path =
        segments.iter().filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));
    for name in in_path {
        let thing = tag.strip_suffix('s').unwrap_or(tag);
        let thing = thing.replace('-', " ");
        // API tokens and the webhook endpoints of the configuration file have no UUIDs.
        let mut schema = json!({ "type": "string" });
        if !segments.iter().any(|segment| ["api-tokens", "webhook-endpoints"].contains(segment)) {
            schema["format"] = "uuid".into();
        }
        parameters.push(json!({
            "name": name, "in": "path", "required": true, "schema": schema,
            "description": format!("The {thing}'s ID."),
        }));
    }
    if operation.takes_key {
        parameters.push(json!({
            "name": "Idempotency-Key", "in": "header", "required": false,
            "schema": { "type": "string" },
            "description": "Makes the request safe to retry: 1 to 255 visible ASCII characters.",
        }));
    }
    let mut described = json!({
        "operationId": operation.id,
        "tags": [tag],
        "summary": operation.summary,
        "parameters": parameters,
        "responses": { operation.status.to_string(): {
            "description": operation.response.description,
            "content": { "application/json": { "schema": operation.response.schema } },
        } },
    });
    if !operation.description.is_empty() {
        described["description"] = operation.description.into();
    }
    if let Some(body) = &operation.body {
        let content = json!({ "application/json": { "schema": body.schema } });
        described["requestBody"] = json!({ "required": true, "content": content });
    }
    described
}
