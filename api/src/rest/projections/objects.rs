//! Generates the OpenAPI schemas of API objects, such as a wallet or a transaction. Each field of
//! an object takes its type and description from a column of a projection.

#![expect(clippy::indexing_slicing, reason = "a missing field of JSON is null, or is created")]

use serde_json::{Map, Value, json};
use strongroom_projections::{Column, Field, OBJECT_TYPES, ObjectType, Unit};

use super::document::{Schemas, allow_null, define, pascal_case, schema};
use crate::{
    application::{UNVERIFIED, live_columns},
    rest::document::reference,
};

/// Adds the schemas of all objects, and `EventData`, the choice between those that events carry.
pub(super) fn define_objects(schemas: &mut Schemas) {
    for object in OBJECT_TYPES {
        define_object(object, schemas);
    }
    let with_events = OBJECT_TYPES.iter().filter(|object| object.event_type.is_some());
    let names = with_events.map(|object| object.name).chain(["alert"]);
    let variants: Vec<_> = names.map(|name| (name, reference(&pascal_case(name)))).collect();
    let mapping = variants.iter().map(|(name, variant)| (*name, variant["$ref"].clone()));
    let choice = json!({
        "description": "The object that an event carries.",
        "discriminator": { "propertyName": "object", "mapping": mapping.collect::<Value>() },
        "oneOf": variants.into_iter().map(|(_, variant)| variant).collect::<Value>(),
    });
    schemas.insert("EventData".to_owned(), choice);
}

fn define_object(object: &ObjectType, schemas: &mut Schemas) {
    let name = pascal_case(object.name);
    let mut properties = properties(&name, object.fields, object.projection.columns, schemas);
    let description = format!("Always `{}`.", object.name);
    let kind = json!({ "type": "string", "examples": [object.name], "description": description });
    properties.insert("object".to_owned(), kind);
    // These fields come from live columns, which are computed on each read instead of being derived
    // from the log. They are nested in an object of their own.
    let unverified = object.unverified.iter().filter_map(|field| {
        Some(Column { name: field.name, ..*field.resolve(live_columns(object.projection))?.0 })
    });
    let unverified: Vec<_> = unverified.collect();
    if !unverified.is_empty() {
        let description = "Values that don't follow from the log alone, as of now. Null in events.";
        let fields = Vec::from_iter(&unverified);
        let mut schema = define(&format!("{name}Unverified"), description, &fields, schemas);
        allow_null(&mut schema);
        schema["description"] = description.into();
        properties.insert(UNVERIFIED.to_owned(), schema);
    }
    schemas.insert(name, with_all_required(object.description, &properties));
}

/// An object always has all of its fields, although some can be null.
fn with_all_required(description: &str, properties: &Map<String, Value>) -> Value {
    let mut required: Vec<_> = properties.keys().collect();
    required.sort();
    json!({
        "type": "object", "description": description, "properties": properties, "required": required,
    })
}

fn properties(
    owner: &str,
    fields: &[Field],
    columns: &'static [Column],
    schemas: &mut Schemas,
) -> Map<String, Value> {
    let mut described = Map::new();
    for field in fields {
        let Some((column, item_columns)) = field.resolve(columns) else { continue };
        let property = if let Some(items) = field.items {
            let item = properties(items.name, items.fields, item_columns, schemas);
            schemas.insert(items.name.to_owned(), with_all_required(items.description, &item));
            json!({ "type": "array", "items": reference(items.name), "description": column.description })
        } else {
            schema(owner, column, schemas)
        };
        described.insert(field.name.to_owned(), property);
        if let Some(unit) = field.unit {
            let example = if unit == Unit::Currency { "41.25" } else { "0.50000000" };
            let decimal = json!({
                "type": ["string", "null"], "pattern": "^[0-9]+(\\.[0-9]+)?$", "examples": [example],
                "description": format!("`{}` in whole units.", field.name),
            });
            described.insert(field.decimal_name(), decimal);
        }
    }
    described
}
