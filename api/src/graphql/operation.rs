//! Exposes the operations of the OpenAPI document as GraphQL fields. A field calls its operation's
//! route as the same caller, so it behaves like REST and passes the same checks.
//!
//! Objects have such fields too, so that a query can follow an ID. For example, an account has the
//! field `transactions`. The operation's parameter `account_id` is then not an argument but
//! *inherited*: its value comes from the object.

#![expect(clippy::indexing_slicing, reason = "a missing field of JSON is null")]

use std::sync::Arc;

use async_graphql::{
    Error, Result,
    dynamic::{Field, FieldFuture, FieldValue, InputValue, ResolverContext, TypeRef},
};
use axum::{
    Router,
    body::{Body, to_bytes},
    http::{Method, Request},
};
use serde_json::{Map, Value};
use tower::ServiceExt as _;

use super::{
    openapi::{self, camel_case, fields, items, not_null_if, text},
    problem,
};
use crate::{caller::Caller, op::Audience, rest::encoded};

/// A documented operation.
pub(super) struct Operation {
    /// The field's name.
    pub(super) name: String,
    pub(super) method: Method,
    path: String,
    description: String,
    parameters: Vec<Parameter>,
    response: TypeRef,
    is_text: bool,
}

struct Parameter {
    name: String,
    place: ParameterLocation,
    kind: TypeRef,
    description: String,
    /// Whether its value is a UUID, so that it can be inherited.
    is_id: bool,
}

/// Where a request contains a parameter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ParameterLocation {
    Path,
    Query,
    Header,
    /// A field of the body.
    Field,
    /// The whole body.
    Body,
}

/// A parameter that isn't an argument, because a property of the field's object contains its value.
#[derive(Clone)]
pub(super) struct Inherited {
    parameter: String,
    property: String,
}

/// Returns all operations that GraphQL offers: those that aren't internal, and return JSON or text.
pub(super) fn operations(document: &Value) -> Vec<Arc<Operation>> {
    let mut operations = Vec::new();
    for (path, methods) in fields(document, "paths") {
        for (method, operation) in methods.as_object().into_iter().flatten() {
            if Audience::for_route(method, path)
                .is_some_and(|audience| audience != Audience::Internal)
            {
                operations.extend(Operation::read(document, path, method, operation));
            }
        }
    }
    operations
}

impl Operation {
    fn read(document: &Value, path: &str, method: &str, operation: &Value) -> Option<Arc<Self>> {
        let mut responses =
            fields(operation, "responses").filter(|(status, _)| status.starts_with('2'));
        let (_, success) = responses.next()?;
        let content = success.get("content")?;
        let json = content.get("application/json");
        let response = json.or_else(|| content.get("text/plain"))?.get("schema")?;
        let mut parameters = Vec::new();
        for parameter in items(operation, "parameters") {
            let place = match text(parameter, "in") {
                "path" => ParameterLocation::Path,
                "header" => ParameterLocation::Header,
                _ => ParameterLocation::Query,
            };
            let is_required = parameter["required"] == true;
            let kind = not_null_if(is_required, openapi::input(document, &parameter["schema"]));
            let is_id = parameter["schema"]["format"] == "uuid";
            let name = text(parameter, "name").to_owned();
            let description = text(parameter, "description").to_owned();
            parameters.push(Parameter { name, place, kind, description, is_id });
        }
        let body = operation.pointer("/requestBody/content/application~1json/schema");
        parameters.extend(body.into_iter().flat_map(|schema| body_parameters(document, schema)));
        Some(Arc::new(Self {
            name: camel_case(text(operation, "operationId")),
            method: method.to_uppercase().parse().ok()?,
            path: path.to_owned(),
            description: text(operation, "summary").to_owned(),
            parameters,
            response: openapi::output(document, response),
            is_text: json.is_none(),
        }))
    }

    /// Whether it returns a page of a list.
    pub(super) fn is_list(&self) -> bool {
        self.parameters.iter().any(|parameter| parameter.name == "limit")
    }

    /// Returns the parameter that an object's property supplies, so that a query can follow it:
    /// from an ID to the object that it names, or from an object to the lists that can be filtered
    /// by it.
    pub(super) fn inherited(&self, object: &str, property: &str) -> Option<Inherited> {
        let mut in_path =
            self.parameters.iter().filter(|parameter| parameter.place == ParameterLocation::Path);
        // An object links by `id` and `<name>_id`, and an admin row by the bare name.
        let target = if property == "id" { object } else { property.trim_end_matches("_id") };
        let names = |name: &str| camel_case(name.trim_end_matches("_id")) == camel_case(target);
        let is_own_id = camel_case(target) == camel_case(object);
        let parameter = match (in_path.next(), in_path.next()) {
            (Some(id), None) if !is_own_id && names(&self.name) => id,
            (None, _) if is_own_id => self
                .parameters
                .iter()
                .find(|parameter| parameter.is_id && names(&parameter.name))?,
            _ => return None,
        };
        let is_object = self.method == Method::GET && !self.is_text;
        is_object
            .then(|| Inherited { parameter: parameter.name.clone(), property: property.to_owned() })
    }

    /// Builds the GraphQL field that calls this operation's route in `router`.
    pub(super) fn field(
        self: &Arc<Self>,
        name: String,
        router: &Router,
        inherited: Option<Inherited>,
    ) -> Field {
        let operation = Arc::clone(self);
        let router = router.clone();
        let is_inherited = |parameter: &&Parameter| {
            inherited.as_ref().is_some_and(|inherited| inherited.parameter == parameter.name)
        };
        let arguments = self.parameters.iter().filter(|parameter| !is_inherited(parameter));
        let argument = |Parameter { name, kind, description, .. }: &Parameter| {
            InputValue::new(camel_case(name), kind.clone()).description(description)
        };
        let arguments: Vec<_> = arguments.map(argument).collect();
        // Fields are nullable, so that an error in one doesn't affect the others.
        let field = Field::new(name, self.response.clone(), move |context| {
            let request = operation.request(&context, inherited.as_ref());
            let operation = Arc::clone(&operation);
            let router = router.clone();
            FieldFuture::new(async move {
                let Some(request) = request? else { return Ok(None) };
                operation.call(router, request).await
            })
        });
        arguments.into_iter().fold(field.description(self.description.clone()), Field::argument)
    }

    /// Builds the REST request from the field's arguments. Returns `None` if the object has no
    /// value for the inherited parameter, which makes the field null.
    fn request(
        &self,
        context: &ResolverContext<'_>,
        inherited: Option<&Inherited>,
    ) -> Result<Option<Request<Body>>> {
        let mut request = Request::builder().method(self.method.clone());
        let mut path = self.path.clone();
        let mut query = String::new();
        let mut body = Value::Object(Map::new());
        for parameter in &self.parameters {
            let name = &parameter.name;
            let source = inherited.filter(|inherited| inherited.parameter == *name);
            let value = if let Some(inherited) = source {
                let object = context.parent_value.try_downcast_ref::<Value>()?;
                let value = object.get(&inherited.property).filter(|value| !value.is_null());
                let Some(value) = value else { return Ok(None) };
                value.clone()
            } else {
                let argument = context.args.get(&camel_case(name)).filter(|value| !value.is_null());
                let Some(argument) = argument else { continue };
                argument.as_value().clone().into_json()?
            };
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            match parameter.place {
                ParameterLocation::Path => {
                    path = path.replace(&format!("{{{name}}}"), &encoded(&text));
                }
                ParameterLocation::Query => query = format!("{query}{name}={}&", encoded(&text)),
                ParameterLocation::Header => request = request.header(name, text.as_bytes()),
                ParameterLocation::Field => body[name] = value,
                ParameterLocation::Body => body = value,
            }
        }
        let caller = context.data::<Caller>()?.clone();
        let request = request.uri(format!("{path}?{query}")).extension(caller);
        // Routes that read or delete accept the empty object.
        Ok(Some(request.body(Body::from(body.to_string()))?))
    }

    async fn call(
        &self,
        router: Router,
        request: Request<Body>,
    ) -> Result<Option<FieldValue<'static>>> {
        let response = router.oneshot(request).await?;
        let is_success = response.status().is_success();
        let bytes = to_bytes(response.into_body(), usize::MAX).await?;
        if !is_success {
            let document = serde_json::from_slice(&bytes);
            return Err(document.map_or_else(|_| Error::new("the request failed"), problem));
        }
        let result: Value = if self.is_text {
            String::from_utf8_lossy(&bytes).into()
        } else {
            serde_json::from_slice(&bytes)?
        };
        Ok(openapi::value(&self.response, result))
    }
}

/// Returns the fields of a body as parameters, or the body itself if its fields aren't documented.
fn body_parameters(document: &Value, schema: &Value) -> Vec<Parameter> {
    let reference = schema.get("$ref").and_then(Value::as_str);
    let definition =
        reference.and_then(|reference| document.pointer(reference.trim_start_matches('#')));
    let object = definition.unwrap_or(schema);
    let mut parameters = Vec::new();
    for (name, property) in fields(object, "properties") {
        let is_required = openapi::has_always(object, name, property);
        parameters.push(Parameter {
            name: name.clone(),
            place: ParameterLocation::Field,
            kind: not_null_if(is_required, openapi::input(document, property)),
            description: openapi::description(property).to_owned(),
            is_id: false,
        });
    }
    if !parameters.is_empty() {
        return parameters;
    }
    let kind = not_null_if(true, TypeRef::named(openapi::JSON));
    let description = text(object, "description").to_owned();
    vec![Parameter {
        name: "body".to_owned(),
        place: ParameterLocation::Body,
        kind,
        description,
        is_id: false,
    }]
}
