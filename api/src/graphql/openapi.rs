//! Converts OpenAPI schemas to GraphQL types, and JSON to GraphQL values.

#![expect(clippy::indexing_slicing, reason = "a missing field of JSON is null")]

use std::sync::LazyLock;

use async_graphql::{
    Value as GraphqlValue,
    dynamic::{Enum, FieldValue, TypeRef, Union},
};
use serde_json::{Map, Value};

use crate::rest::{self, has_type, pascal_case};

/// JSON of any form.
pub(super) const JSON: &str = "JSON";

/// The name and values of an enum for each fixed set of strings that a schema, a property or a
/// parameter has. Those with the same values share an enum, which is named after the first. The
/// values are spelled as in REST.
static ENUMS: LazyLock<Vec<(String, Vec<&'static str>)>> = LazyLock::new(|| {
    let document = rest::document();
    let components = &document["components"];
    let mut candidates = Vec::new();
    for (owner, object) in fields(components, "schemas") {
        candidates.push((owner.as_str(), "", object));
        for (property, schema) in fields(object, "properties") {
            candidates.push((owner.as_str(), property.as_str(), schema));
        }
    }
    for (_, methods) in fields(document, "paths") {
        for parameter in items(&methods["get"], "parameters") {
            candidates.push(("", text(parameter, "name"), &parameter["schema"]));
        }
    }
    let mut found: Vec<(String, Vec<&'static str>)> = Vec::new();
    for (owner, property, schema) in candidates {
        let values = enum_values(schema);
        if values.is_empty() || !values.iter().copied().all(is_enum_value) {
            continue;
        }
        let mut name = format!("{owner}{}", pascal_case(property));
        if !property.is_empty() && components["schemas"].get(&name).is_some() {
            name.push_str("Value");
        }
        if found.iter().all(|(taken, known)| *taken != name && *known != values) {
            found.push((name, values));
        }
    }
    found
});

/// Returns all enums that [`output`] and [`input`] can name.
pub(super) fn enums() -> impl Iterator<Item = Enum> {
    ENUMS.iter().map(|(name, values)| Enum::new(name).items(values.iter().copied()))
}

fn enum_values(schema: &Value) -> Vec<&str> {
    items(schema, "enum").filter_map(Value::as_str).collect()
}

/// Whether GraphQL's grammar allows the value in an enum. A set with a value such as `ml-dsa-44`
/// remains a string.
fn is_enum_value(value: &str) -> bool {
    value.starts_with(|first: char| first.is_ascii_alphabetic())
        && value.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
        && !["true", "false", "null"].contains(&value)
}

/// Returns the union for a choice between API objects, or `None` for any other schema.
pub(super) fn union(name: &str, schema: &Value) -> Option<Union> {
    let objects = fields(schema.get("discriminator")?, "mapping");
    let union = Union::new(name).description(text(schema, "description"));
    Some(objects.fold(union, |union, (object, _)| union.possible_type(pascal_case(object))))
}

/// Returns a property's description. That of a nullable reference is inside its `oneOf`.
pub(super) fn description(property: &Value) -> &str {
    let mut schemas = std::iter::once(property).chain(items(property, "oneOf"));
    schemas.find_map(|schema| schema.get("description")?.as_str()).unwrap_or_default()
}

/// Returns the nullable type of a response or a property.
pub(super) fn output(document: &Value, schema: &Value) -> TypeRef {
    if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
        let target = &document["components"]["schemas"][name];
        let is_named = target.get("properties").is_some() || target.get("discriminator").is_some();
        return if is_named { TypeRef::named(name) } else { output(document, target) };
    }
    let variants: Vec<_> =
        items(schema, "oneOf").filter(|variant| !has_type(variant, "null")).collect();
    if let [variant] = variants.as_slice() {
        return output(document, variant);
    }
    let values = enum_values(schema);
    if let Some((name, _)) = ENUMS.iter().find(|(_, known)| *known == values) {
        return TypeRef::named(name);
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

/// Returns the nullable type of an argument. Objects are JSON, as in REST.
pub(super) fn input(document: &Value, schema: &Value) -> TypeRef {
    let kind = output(document, schema);
    let scalars = [TypeRef::STRING, TypeRef::INT, TypeRef::FLOAT, TypeRef::BOOLEAN];
    let is_enum = ENUMS.iter().any(|(name, _)| name == kind.type_name());
    if is_enum || scalars.contains(&kind.type_name()) { kind } else { TypeRef::named(JSON) }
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

/// Converts a JSON value to a field value of the given type. `None` is null.
pub(super) fn value(kind: &TypeRef, json: Value) -> Option<FieldValue<'static>> {
    match (kind, json) {
        (_, Value::Null) => None,
        (TypeRef::NonNull(kind), json) => value(kind, json),
        (TypeRef::List(kind), Value::Array(items)) => {
            Some(FieldValue::list(items.into_iter().filter_map(|item| value(kind, item))))
        }
        // The resolvers of its fields extract what they need.
        (TypeRef::Named(name), json @ Value::Object(_)) if name != JSON => {
            let is_union =
                rest::document()["components"]["schemas"][name.as_ref()]["oneOf"].is_array();
            let member = is_union.then(|| pascal_case(text(&json, "object")));
            Some(member.into_iter().fold(FieldValue::owned_any(json), FieldValue::with_type))
        }
        (_, json) => GraphqlValue::from_json(json).ok().map(FieldValue::value),
    }
}

/// Returns the fields of the JSON object under `name`, if there is one.
pub(super) fn fields<'a>(
    value: &'a Value,
    name: &str,
) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
    value.get(name).and_then(Value::as_object).into_iter().flat_map(Map::iter)
}

/// Returns the items of the JSON array under `name`, if there is one.
pub(super) fn items<'a>(value: &'a Value, name: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    value[name].as_array().into_iter().flatten()
}

pub(super) fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value.get(name).and_then(Value::as_str).unwrap_or_default()
}

/// Converts a name to GraphQL's case: `idempotency_key` and `Idempotency-Key` both become
/// `idempotencyKey`.
pub(super) fn camel_case(name: &str) -> String {
    let mut camel = pascal_case(name);
    if let Some(first) = camel.get_mut(..1) {
        first.make_ascii_lowercase();
    }
    camel
}
