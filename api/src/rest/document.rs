//! The OpenAPI document. It is made from the routes and the columns of reports. Only the schemas of `domain`'s types
//! are written by hand.

use std::sync::LazyLock;

use axum::Json;
use serde_json::{Map, Value, json};
use utoipa::{
    OpenApi,
    openapi::{
        OpenApi as Document,
        security::{HttpAuthScheme, HttpBuilder, SecurityScheme},
    },
};

use super::{domain_schemas, examples, generators::for_generators, reports, rows};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Strongroom",
        description = "Strongroom keeps digital assets that belong to an institution's clients. \
                       It pays out only what enough people have approved.\n\n\
                       Amounts are whole numbers of an asset's smallest unit, as decimal strings. \
                       Times are RFC 3339 in UTC.\n\n\
                       Most POST requests need the header `Idempotency-Key`. If you send the same \
                       request with the same key again, nothing happens twice, and you get the \
                       first answer again, even if it was an error.\n\n\
                       Errors are problem documents (RFC 9457). Their `type` never changes."
    ),
    modifiers(&Bearer),
    security(("token" = []))
)]
struct Frame;

struct Bearer;

impl utoipa::Modify for Bearer {
    fn modify(&self, document: &mut Document) {
        let scheme = HttpBuilder::new()
            .scheme(HttpAuthScheme::Bearer)
            .description(Some(
                "An API token, `sr1_<id>_<secret>`. `strongroom token issue` creates one.",
            ))
            .build();
        let components = document.components.get_or_insert_default();
        components.add_security_scheme("token", SecurityScheme::Http(scheme));
    }
}

pub(super) fn frame() -> Document {
    Frame::openapi()
}

/// The document of all routes.
pub fn document() -> &'static Value {
    static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
        let (_, frame) = &*super::DOCUMENTED;
        let mut document = serde_json::to_value(frame).unwrap_or_default();
        let (operations, mut schemas) = reports::documentation();
        schemas.extend(domain_schemas::schemas());
        if let Some(Value::Object(paths)) = document.get_mut("paths") {
            for (path, operation) in operations {
                let methods = paths.entry(path).or_insert_with(|| json!({}));
                if let Some(methods) = methods.as_object_mut() {
                    methods.insert("get".to_owned(), operation);
                }
            }
            rows::document(paths, &mut schemas);
            share_problem(paths);
        }
        if let Some(Value::Object(components)) = document.get_mut("components") {
            let problem = json!({ "$ref": "#/components/schemas/ProblemDocument" });
            let content = json!({ "application/problem+json": { "schema": problem } });
            let response = json!({
                "description": "The request failed. `detail` says why, and `type` how.", "content": content,
            });
            components.insert("responses".to_owned(), json!({ "Problem": response }));
        }
        if let Some(Value::Object(all_schemas)) = document.pointer_mut("/components/schemas") {
            all_schemas.extend(schemas);
        }
        examples::add(&mut document);
        document
    });
    &DOCUMENT
}

/// Gives all operations the same answer for failures, because each can fail in the same ways.
fn share_problem(paths: &mut Map<String, Value>) {
    let operations = paths.values_mut().filter_map(Value::as_object_mut).flat_map(Map::values_mut);
    for operation in operations {
        let Some(Value::Object(responses)) = operation.get_mut("responses") else { continue };
        responses.retain(|status, _| status.starts_with('2'));
        let problem = json!({ "$ref": "#/components/responses/Problem" });
        // Progenitor takes `default` for a second answer of an operation that succeeds.
        responses.insert("4XX".to_owned(), problem.clone());
        responses.insert("5XX".to_owned(), problem);
    }
}

/// Returns this document, from which you can generate a client.
#[utoipa::path(get, path = "/api/v1/openapi.json", tag = "system", security(()),
    responses((status = 200, description = "The OpenAPI 3.0 document.", body = Object)))]
pub(super) async fn openapi() -> Json<&'static Value> {
    static FOR_GENERATORS: LazyLock<Value> = LazyLock::new(|| for_generators(document()));
    Json(&*FOR_GENERATORS)
}
