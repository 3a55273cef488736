//! GraphQL types and values from OpenAPI schemas and JSON.

#![expect(clippy::indexing_slicing, reason = "a missing field of JSON is null")]

use async_graphql::{
    Value as GraphqlValue,
    dynamic::{FieldValue, TypeRef},
};
use serde_json::{Map, Value};

use crate::rest::{has_type, pascal_case};

/// JSON of any form.
pub(super) const JSON: &str = "JSON";

/// The type of a response or a property, which can be null.
pub(super) fn output(document: &Value, schema: &Value) -> TypeRef {
    if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
        let target = &document["components"]["schemas"][name];
        let has_fields = target.get("properties").is_some();
        return if has_fields { TypeRef::named(name) } else { output(document, target) };
    }
    let variants: Vec<_> =
        items(schema, "oneOf").filter(|variant| !has_type(variant, "null")).collect();
    if let [variant] = variants.as_slice() {
        return output(document, variant);
    }
    let scalars = [
        ("string", TypeRef::STRING),
        ("integer", TypeRef::INT),
        ("number", TypeRef::FLOAT),
        ("boolean", TypeRef::BOOLEAN),
    ];
    if let Some((_, name)) = scalars.iter().find(|(kind, _)| has_type(schema, kind)) {
        return TypeRef::named(*name);
    }
    match schema.get("items").filter(|_| has_type(schema, "array")) {
        Some(items) => TypeRef::List(Box::new(not_null_if(true, output(document, items)))),
        None => TypeRef::named(JSON),
    }
}

/// The type of an argument, which can be null. Objects are JSON, as in REST.
pub(super) fn input(document: &Value, schema: &Value) -> TypeRef {
    let kind = output(document, schema);
    let scalars = [TypeRef::STRING, TypeRef::INT, TypeRef::FLOAT, TypeRef::BOOLEAN];
    if scalars.contains(&kind.type_name()) { kind } else { TypeRef::named(JSON) }
}

pub(super) fn not_null_if(is_required: bool, kind: TypeRef) -> TypeRef {
    if is_required { TypeRef::NonNull(Box::new(kind)) } else { kind }
}

/// Whether the object always has this property, and it is never null.
pub(super) fn has_always(object: &Value, name: &str, property: &Value) -> bool {
    let mut variants = items(property, "oneOf").chain([property]);
    items(object, "required").any(|field| field == name)
        && !variants.any(|variant| has_type(variant, "null"))
}

/// A JSON value of a type. `None` is null.
pub(super) fn value(kind: &TypeRef, json: Value) -> Option<FieldValue<'static>> {
    match (kind, json) {
        (_, Value::Null) => None,
        (TypeRef::NonNull(kind), json) => value(kind, json),
        (TypeRef::List(kind), Value::Array(items)) => {
            Some(FieldValue::list(items.into_iter().filter_map(|item| value(kind, item))))
        }
        // Its fields read what they need of it.
        (TypeRef::Named(name), json @ Value::Object(_)) if name != JSON => {
            Some(FieldValue::owned_any(json))
        }
        (_, json) => GraphqlValue::from_json(json).ok().map(FieldValue::value),
    }
}

/// The fields of a JSON object, if `value` contains one under this name.
pub(super) fn fields<'a>(
    value: &'a Value,
    name: &str,
) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
    value.get(name).and_then(Value::as_object).into_iter().flat_map(Map::iter)
}

/// The items of a JSON list, if `value` contains one under this name.
pub(super) fn items<'a>(value: &'a Value, name: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    value[name].as_array().into_iter().flatten()
}

pub(super) fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// `idempotency_key` and `Idempotency-Key` are `idempotencyKey` in GraphQL.
pub(super) fn camel_case(name: &str) -> String {
    let mut camel = pascal_case(name);
    if let Some(first) = camel.get_mut(..1) {
        first.make_ascii_lowercase();
    }
    camel
}
