//! Generates the OpenAPI description of the projections' routes from their columns.

#![expect(clippy::indexing_slicing, reason = "a missing field of JSON is null, or is created")]

use std::iter::once;

use serde_json::{Map, Value, json};
use strongroom_api_types::queries;
use strongroom_projections::{Column, ENTRIES, Kind, ObjectType, Projection};

use super::{csv, objects::define_objects};
use crate::{
    application::{Detail, LIST_OBJECT, columns, key_column, public_name},
    projections::{ENDPOINTS, Endpoint},
    rest::document::reference,
};

/// An ID, for examples.
pub(in crate::rest) const ID: &str = "0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f";

/// A cursor, for examples.
pub(in crate::rest) const CURSOR_EXAMPLE: &str = "WzEyMDAsbnVsbF0";

pub(super) type Schemas = Map<String, Value>;

pub(super) static POSITION: Column =
    Column::new::<u64>("position", "The position of the log entry that created the row.");

/// Adds the routes of all projections to the OpenAPI document, and the schemas that they use.
pub(in crate::rest) fn describe_projections(paths: &mut Value, schemas: &mut Schemas) {
    define_objects(schemas);
    for endpoint in ENDPOINTS {
        define_row(endpoint.projection, schemas);
        paths[endpoint.path]["get"] =
            if endpoint.newest { newest(endpoint) } else { list(endpoint, schemas) };
        if endpoint.item.is_some() {
            paths[endpoint.item_path()]["get"] = item(endpoint);
        }
        if let Some(path) = endpoint.details_path() {
            paths[path]["get"] = details(endpoint, schemas);
        }
    }
}

/// Describes the route that returns only a projection's newest row.
fn newest(endpoint: &Endpoint) -> Value {
    let row = endpoint.projection.row;
    let content = json!({ "application/json": { "schema": reference(&pascal_case(row)) } });
    operation(endpoint, row, &format!("The {row}."), &[], &content)
}

/// Describes the route that lists a projection's rows, and adds the schema of its page.
fn list(endpoint: &Endpoint, schemas: &mut Schemas) -> Value {
    let row = pascal_case(public_name(endpoint.projection));
    let properties = json!({
        "object": { "type": "string", "examples": [LIST_OBJECT], "description": "Always `list`." },
        "data": {
            "type": "array", "items": reference(&row),
            "description": "The rows, oldest first unless `order` or `sort` is set.",
        },
        "has_more": {
            "type": "boolean", "examples": [true],
            "description": "Whether more rows are already available.",
        },
        "next_cursor": {
            "type": "string", "examples": [CURSOR_EXAMPLE],
            "description": "The value of `cursor` that continues the list, now or later.",
        },
    });
    let page = json!({
        "type": "object", "description": "A page of a list.", "properties": properties,
        "required": ["object", "data", "has_more", "next_cursor"],
    });
    schemas.insert(format!("{row}Page"), page);
    let content = json!({
        "application/json": { "schema": reference(&format!("{row}Page")) },
        "text/csv": { "schema": { "type": "string" }, "example": csv::header(endpoint.projection) },
    });
    let filters = endpoint.filters().map(|column| {
        let description = format!("Filter. {}", column.description);
        parameter(&Column { name: endpoint.parameter_name(column.name), ..*column }, &description)
    });
    let sorting = sorting(endpoint);
    let others =
        endpoint.lookups().chain(PAGING).map(|column| parameter(column, column.description));
    let id = endpoint.path.rsplit('/').next().unwrap_or(endpoint.projection.name).replace('-', "_");
    let (summary, _) = endpoint.projection.description.split_once('.').unwrap_or_default();
    let summary = endpoint
        .object()
        .map_or_else(|| format!("{summary}."), |_| format!("Lists {}.", id.replace('_', " ")));
    let parameters: Vec<_> = filters.chain(others).chain(sorting).collect();
    operation(endpoint, &id, &summary, &parameters, &content)
}

static PAGING: &[Column] = &[
    Column::new::<u64>(
        queries::LIMIT,
        "The maximum number of rows to return: 1 to 500. Default: 100.",
    ),
    Column::new::<String>(
        queries::CURSOR,
        "Continues the list: `next_cursor` of the previous response. Keep the other parameters.",
    )
    .example(CURSOR_EXAMPLE),
    Column::new::<String>(
        queries::ORDER,
        "`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`.",
    )
    .among(&["asc", "desc"]),
];

static SORT: Column =
    Column::new::<String>(queries::SORT, "Sorts the rows by this column:").example("amount");

/// Returns the `sort` parameter, or nothing if the list has no sortable column.
fn sorting(endpoint: &Endpoint) -> Vec<Value> {
    let Some(first) = endpoint.sortable().next() else { return Vec::new() };
    let names: Vec<_> = endpoint
        .sortable()
        .map(|column| format!("`{}`", endpoint.parameter_name(column.name)))
        .collect();
    let description = format!("{} {}.", SORT.description, names.join(", "));
    let sort = Column { example: endpoint.parameter_name(first.name), ..SORT };
    vec![parameter(&sort, &description)]
}

fn id_parameter(endpoint: &Endpoint) -> Value {
    let key = endpoint.projection.column(key_column(endpoint.projection)).unwrap_or(&POSITION);
    let mut id = parameter(key, key.description);
    id["name"] = "id".into();
    id["in"] = "path".into();
    id["required"] = true.into();
    id
}

/// Describes the route that returns one row by its ID.
fn item(endpoint: &Endpoint) -> Value {
    let name = public_name(endpoint.projection);
    let content = json!({ "application/json": { "schema": reference(&pascal_case(name)) } });
    let summary = format!("Returns one {}.", name.replace('_', " "));
    operation(endpoint, name, &summary, &[id_parameter(endpoint)], &content)
}

/// Describes the route that returns one object with its related rows, and adds its schema.
fn details(endpoint: &Endpoint, schemas: &mut Schemas) -> Value {
    let object = public_name(endpoint.projection);
    let owner = pascal_case(object);
    let describe = |mut schema: Value, projection: &Projection| {
        schema["description"] = projection.description.into();
        schema
    };
    let mut properties = Map::new();
    properties.insert(object.to_owned(), describe(reference(&owner), endpoint.projection));
    for column in endpoint.unpublished_columns() {
        properties.insert(column.name.to_owned(), schema(&owner, column, schemas));
    }
    for detail in endpoint.details {
        let (name, schema) = match detail {
            Detail::Rows(projection) => {
                (projection.name, describe(rows(projection, schemas), projection))
            }
            Detail::Row(projection) => {
                let mut row = define_row(projection, schemas);
                allow_null(&mut row);
                (public_name(projection), describe(row, projection))
            }
            Detail::Entries(_) => (ENTRIES.name, describe(rows(&ENTRIES, schemas), &ENTRIES)),
            Detail::Added(added) => (added.column.name, schema(&owner, &added.column, schemas)),
        };
        properties.insert(name.to_owned(), schema);
    }
    let name = format!("{owner}Details");
    let summary =
        format!("One {object} with its internals, and the newest 500 items of each list.");
    let described = json!({
        "type": "object", "description": summary, "properties": properties, "required": [object],
    });
    schemas.insert(name.clone(), described);
    let content = json!({ "application/json": { "schema": reference(&name) } });
    operation(endpoint, &format!("{object}_details"), &summary, &[id_parameter(endpoint)], &content)
}

fn operation(
    endpoint: &Endpoint,
    id: &str,
    summary: &str,
    parameters: &[Value],
    content: &Value,
) -> Value {
    let tag = endpoint.path.rsplit('/').next();
    let description =
        endpoint.object().map_or(endpoint.projection.description, |object| object.description);
    json!({
        "operationId": id, "tags": [tag], "summary": summary,
        "description": description, "parameters": parameters,
        "responses": { "200": { "description": "The requested data.", "content": content } },
    })
}

fn parameter(column: &Column, description: &str) -> Value {
    json!({
        "name": column.name, "in": "query", "required": false, "description": description,
        "schema": kind("", column, &mut Schemas::new()), "example": example(column),
    })
}

/// Describes a projection's rows, and returns a reference to that.
fn define_row(projection: &Projection, schemas: &mut Schemas) -> Value {
    let name = pascal_case(public_name(projection));
    if ObjectType::for_projection(projection).is_some() {
        return reference(&name);
    }
    let fields: Vec<_> = once(&POSITION).chain(columns(projection)).collect();
    define(&name, projection.description, &fields, schemas)
}

/// Adds an object schema with these fields to `schemas`, and returns a reference to it.
pub(super) fn define(
    name: &str,
    description: &str,
    fields: &[&Column],
    schemas: &mut Schemas,
) -> Value {
    let schema = |field: &&Column| (field.name.to_owned(), schema(name, field, schemas));
    let properties: Map<_, _> = fields.iter().map(schema).collect();
    let required = fields.iter().filter(|field| field.required).map(|field| field.name);
    let object = json!({
        "type": "object", "description": description, "properties": properties,
        "required": required.collect::<Vec<_>>(),
    });
    schemas.insert(name.to_owned(), object);
    reference(name)
}

fn rows(projection: &Projection, schemas: &mut Schemas) -> Value {
    json!({ "type": "array", "items": define_row(projection, schemas) })
}

/// Describes a column of `owner`.
pub(super) fn schema(owner: &str, column: &Column, schemas: &mut Schemas) -> Value {
    let mut schema = kind(owner, column, schemas);
    if !column.required {
        allow_null(&mut schema);
    }
    schema["description"] = column.description.into();
    if let Some(example) = example(column) {
        schema["examples"] = json!([example]);
    }
    schema
}

/// Returns the schema of a column's values.
fn kind(owner: &str, column: &Column, schemas: &mut Schemas) -> Value {
    let mut inner = |fields: &'static [Column]| {
        let name = format!("{owner}{}", pascal_case(column.name));
        define(&name, column.description, &Vec::from_iter(fields), schemas)
    };
    let id = || json!({ "type": "string", "format": "uuid" });
    match column.kind {
        Kind::Id => id(),
        Kind::Ids => json!({ "type": "array", "items": id() }),
        Kind::Text => json!({ "type": "string" }),
        Kind::Amount => json!({ "type": "string", "pattern": "^[0-9]+$" }),
        Kind::Time => json!({ "type": "string", "format": "date-time" }),
        Kind::Integer => json!({ "type": "integer", "minimum": 0 }),
        Kind::Boolean => json!({ "type": "boolean" }),
        Kind::OneOf(values) => json!({ "type": "string", "enum": values }),
        Kind::Reason => reference("Reason"),
        Kind::Json => json!({}),
        Kind::Object(fields) => inner(fields),
        Kind::Objects(fields) => json!({ "type": "array", "items": inner(fields) }),
        Kind::Rows(projection) => rows(projection, schemas),
    }
}

pub(super) fn allow_null(schema: &mut Value) {
    if let Some(kind) = schema.get_mut("type") {
        *kind = json!([kind.take(), "null"]);
    }
    if let Some(Value::Array(values)) = schema.get_mut("enum") {
        values.push(Value::Null);
    }
    if schema.get("$ref").is_some() {
        *schema = json!({ "oneOf": [{ "type": "null" }, schema.take()] });
    }
}

/// Returns an example value of the column, or `None` if its nested fields have their own.
pub(in crate::rest) fn example(column: &Column) -> Option<Value> {
    match column.kind {
        Kind::Id => Some(ID.into()),
        Kind::Ids => Some(json!([ID])),
        Kind::Text => Some(column.example.into()),
        Kind::Amount => Some("50000000".into()),
        Kind::Time => Some("2026-01-31T12:00:00Z".into()),
        Kind::Integer => Some(1.into()),
        Kind::Boolean => Some(true.into()),
        Kind::OneOf(values) => values.first().map(|value| (*value).into()),
        Kind::Json => serde_json::from_str(column.example).ok(),
        Kind::Reason | Kind::Object(_) | Kind::Objects(_) | Kind::Rows(_) => None,
    }
}

pub(crate) fn pascal_case(name: &str) -> String {
    let word = |word: &str| {
        let mut letters = word.chars();
        let first = letters.next().map(|first| first.to_ascii_uppercase());
        first.into_iter().chain(letters).collect::<String>()
    };
    name.split(['_', '-']).map(word).collect()
}
