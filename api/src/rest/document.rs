//! The OpenAPI document, which is generated from the routes and the projections' columns. Only the
//! schemas of `domain`'s types are written by hand.

#![expect(clippy::indexing_slicing, reason = "a missing field of JSON is null, or is created")]

use std::sync::LazyLock;

use axum::Json;
use serde_json::{Map, Value, json};
use strongroom_api_types::responses::ProblemDocument;
use strongroom_projections::{ACCOUNTS, EVENT_TYPES, Kind, Projection, TRANSFERS, VOTES, WALLETS};
use strongroom_webhooks::Delivery;
use utoipa::OpenApi;

use super::{domain_schemas, examples, generators::for_generators, projections, rows};
use crate::op::Audience;

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Strongroom",
        description = "Strongroom is a custody platform for an institution's digital assets. \
                       It executes only the withdrawals that a quorum has approved.\n\n\
                       Amounts are strings in base units, each with a `_decimal` twin in whole units. \
                       Times are RFC 3339 in UTC.\n\n\
                       Most POST requests accept the header `Idempotency-Key`. If you send the same \
                       request with the same key again, nothing happens twice: you get the \
                       object's current state, or the same error.\n\n\
                       Errors are problem documents (RFC 9457). Their `code` never changes. \
                       Every response has a `Request-Id` header."
    ),
    components(schemas(ProblemDocument)),
    security(("token" = []))
)]
pub(super) struct Frame;

/// Returns the OpenAPI 3.1 document of all routes, whatever their [`Audience`]. It isn't published.
pub fn document() -> &'static Value {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
        let (_, frame) = &*super::DOCUMENTED;
        let mut document = serde_json::to_value(frame).unwrap_or_default();
        let mut schemas = Map::new();
        projections::describe_projections(&mut document["paths"], &mut schemas);
        schemas.extend(domain_schemas::schemas());
        rows::describe_rows(&mut document["paths"], &mut schemas);
        let components = &mut document["components"];
        for (name, schema) in schemas {
            components["schemas"][name] = schema;
        }
        components["securitySchemes"]["token"] = json!({
            "type": "http", "scheme": "bearer",
            "description": "An API token, `sr1_<id>_<secret>`. `strongroom-server api-token create` creates one.",
        });
        components["responses"]["Problem"] = json!({
            "description": "The request failed. `type` classifies the error, and `detail` explains it.",
            "content": { "application/problem+json": { "schema": reference("ProblemDocument") } },
        });
        values_mut(&mut document["paths"]).flat_map(values_mut).for_each(add_problem);
        add_enums(&mut document);
        examples::add(&mut document);
        document
    });
    &DOCUMENT
}

/// Returns the OpenAPI 3.0.3 document of the operations that integrators need.
pub fn public_document() -> &'static Value {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(|| published(Audience::Public));
    &DOCUMENT
}

/// Returns the OpenAPI 3.0.3 document of the operations for operators, officers and auditors.
pub fn admin_document() -> &'static Value {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
        let mut admin = published(Audience::Admin);
        admin["info"]["title"] = "Strongroom admin".into();
        admin
    });
    &DOCUMENT
}

/// Returns the document that is published for `audience`: only its operations, in OpenAPI 3.0.
fn published(audience: Audience) -> Value {
    let mut published = for_generators(document());
    audience.restrict(&mut published);
    published.sort_all_objects();
    published
}

/// Lists the values of the fields and parameters whose Rust types come from crates without OpenAPI
/// schemas.
fn add_enums(document: &mut Value) {
    let values = |projection: &Projection, column: &str| {
        let Some(Kind::OneOf(values)) = projection.column(column).map(|column| column.kind) else {
            return Vec::new();
        };
        values.to_vec()
    };
    let deliveries = [Delivery::Pending, Delivery::Delivered, Delivery::Failed].map(Delivery::name);
    for (schema, field, mut values) in [
        ("Event", "type", json!(crate::webhooks::api_event_types())),
        ("WebhookDelivery", "state", json!(deliveries)),
        ("CastVote", "vote", json!(values(&VOTES, "vote"))),
        ("ApprovalMessage", "vote", json!(values(&VOTES, "vote"))),
        ("RequestTransaction", "priority", json!(values(&TRANSFERS, "priority"))),
        ("CreateWallet", "tier", json!(values(&WALLETS, "tier"))),
        ("CreateClient", "kind", json!(values(&ACCOUNTS, "kind"))),
        ("OpenAccount", "kind", json!(values(&ACCOUNTS, "kind"))),
    ] {
        let property = &mut document["components"]["schemas"][schema]["properties"][field];
        if let Some(values) = values.as_array_mut().filter(|_| has_type(property, "null")) {
            values.push(Value::Null);
        }
        property["enum"] = values;
    }
    for (path, name, values) in [
        ("/api/v1/approvals/{id}/message", "vote", values(&VOTES, "vote")),
        ("/api/v1/accounts/{id}/statement", "order", vec!["asc", "desc"]),
        ("/api/v1/events", "order", vec!["asc", "desc"]),
        ("/api/v1/events", "type", EVENT_TYPES.to_vec()),
        ("/api/v1/webhook-endpoints/{id}/deliveries", "state", deliveries.to_vec()),
    ] {
        let parameters = document["paths"][path]["get"]["parameters"].as_array_mut();
        for parameter in
            parameters.into_iter().flatten().filter(|parameter| parameter["name"] == name)
        {
            parameter["schema"] = json!({ "type": "string", "enum": values });
        }
    }
}

/// Adds the error responses to an operation. They are the same for all operations.
fn add_problem(operation: &mut Value) {
    // Progenitor would treat `default` as a second success response.
    for status in ["4XX", "5XX"] {
        operation["responses"][status] = json!({ "$ref": "#/components/responses/Problem" });
    }
}

/// The values of an object's fields.
pub(super) fn values_mut(object: &mut Value) -> impl Iterator<Item = &mut Value> {
    object.as_object_mut().into_iter().flat_map(Map::values_mut)
}

pub(super) fn reference(schema: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{schema}") })
}

/// Whether a schema allows this type of JSON.
pub(crate) fn has_type(schema: &Value, kind: &str) -> bool {
    let declared = &schema["type"];
    declared == kind || declared.as_array().is_some_and(|kinds| kinds.contains(&kind.into()))
}

/// Returns the public OpenAPI document, from which you can generate a client.
#[utoipa::path(get, path = "/api/v1/openapi.json", tag = "system", security(()),
    responses((status = 200, description = "The OpenAPI 3.0 document.", body = Object)))]
pub(super) async fn openapi() -> Json<&'static Value> {
    Json(public_document())
}

/// Returns the OpenAPI document of the admin operations.
#[utoipa::path(get, path = "/api/v1/openapi-admin.json", tag = "system", security(()),
    responses((status = 200, description = "The OpenAPI 3.0 document.", body = Object)))]
pub(super) async fn openapi_admin() -> Json<&'static Value> {
    Json(admin_document())
}
