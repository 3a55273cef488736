//! Describes the routes of projections in OpenAPI, from their columns.

#![expect(clippy::indexing_slicing, reason = "a missing field of JSON is null, or is created")]

use std::iter::once;

use serde_json::{Map, Value, json};
use strongroom_projections::{Column, ENTRIES, Kind, Projection};

use super::csv;
use crate::{
    application::{Detail, LIST_OBJECT, columns, key_column},
    projections::{ENDPOINTS, Endpoint},
    rest::document::reference,
};

/// An id, for examples.
pub(in crate::rest) const ID: &str = "0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f";

/// A cursor, for examples.
pub(in crate::rest) const CURSOR_EXAMPLE: &str = "WzEyMDAsbnVsbF0";

type Schemas = Map<String, Value>;

pub(super) static POSITION: Column =
    Column::integer("position", "The position of the log entry that created the row.");

/// Adds the routes of all projections to the OpenAPI document, and the schemas that they use.
pub(in crate::rest) fn describe_projections(paths: &mut Value, schemas: &mut Schemas) {
    for endpoint in ENDPOINTS {
        define_row(endpoint.projection, schemas);
        paths[endpoint.path]["get"] =
            if endpoint.newest { newest(endpoint) } else { list(endpoint, schemas) };
        if endpoint.item.is_some() {
            paths[endpoint.item_path()]["get"] = item(endpoint, schemas);
        }
    }
}

fn newest(endpoint: &Endpoint) -> Value {
    let row = endpoint.projection.row;
    let content = json!({ "application/json": { "schema": reference(&pascal_case(row)) } });
    operation(endpoint, row, &format!("The {row}."), &[], &content)
}

fn list(endpoint: &Endpoint, schemas: &mut Schemas) -> Value {
    let row = pascal_case(endpoint.projection.row);
    let properties = json!({
        "object": { "type": "string", "examples": [LIST_OBJECT], "description": "Always `list`." },
        "data": {
            "type": "array", "items": reference(&row),
            "description": "The rows, oldest first unless `order` or `sort` is set.",
        },
        "has_more": {
            "type": "boolean", "examples": [true],
            "description": "Whether more rows follow already.",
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
        let mut description = format!("Returns only rows with this value. {}", column.description);
        if let Some((_, value)) = endpoint.default.filter(|(name, _)| *name == column.name) {
            description = format!("{description} Default: `{value}`.");
        }
        parameter(column, &description)
    });
    let sorting = sorting(endpoint);
    let others =
        endpoint.lookups().chain(PAGING).map(|column| parameter(column, column.description));
    let id = endpoint.path.rsplit('/').next().unwrap_or(endpoint.projection.name);
    let (summary, _) = endpoint.projection.description.split_once('.').unwrap_or_default();
    let parameters: Vec<_> = filters.chain(others).chain(sorting).collect();
    operation(endpoint, id, &format!("{summary}."), &parameters, &content)
}

static PAGING: &[Column] = &[
    Column::integer("limit", "The most rows to return: 1 to 500. Default: 100."),
    Column::text(
        "cursor",
        CURSOR_EXAMPLE,
        "Continues the list: `next_cursor` of the previous response. Keep the other parameters.",
    ),
    Column::one_of(
        "order",
        &["asc", "desc"],
        "`desc` begins with the newest row, or with the highest value of `sort`. Default: `asc`.",
    ),
];

static SORT: Column = Column::text("sort", "amount", "Sorts the rows by this column:");

/// The parameters by which callers can sort. None, if the list has no such column.
fn sorting(endpoint: &Endpoint) -> Vec<Value> {
    let Some(first) = endpoint.sortable().next() else { return Vec::new() };
    let names: Vec<_> = endpoint.sortable().map(|column| format!("`{}`", column.name)).collect();
    let description = format!("{} {}.", SORT.description, names.join(", "));
    let sort = Column { example: first.name, ..SORT };
    vec![parameter(&sort, &description)]
}

const BELONGS: &str = "what belongs to it: of each list at most the newest 500";

fn item(endpoint: &Endpoint, schemas: &mut Schemas) -> Value {
    let projection = endpoint.projection;
    let content = json!({ "application/json": { "schema": details(endpoint, schemas) } });
    let key = projection.column(key_column(projection)).unwrap_or(&POSITION);
    let mut id = parameter(key, key.description);
    id["name"] = "id".into();
    id["in"] = "path".into();
    id["required"] = true.into();
    let summary = format!("One {}, with {BELONGS}.", projection.row);
    operation(endpoint, projection.row, &summary, &[id], &content)
}

/// The response that contains a single row.
fn details(endpoint: &Endpoint, schemas: &mut Schemas) -> Value {
    let row = pascal_case(endpoint.projection.row);
    if endpoint.details.is_empty() {
        return reference(&row);
    }
    let describe = |mut schema: Value, projection: &Projection| {
        schema["description"] = projection.description.into();
        schema
    };
    let mut properties = Map::new();
    let own = describe(reference(&row), endpoint.projection);
    properties.insert(endpoint.projection.row.to_owned(), own);
    for detail in endpoint.details {
        let (name, schema) = match detail {
            Detail::Rows(projection) => {
                (projection.name, describe(rows(projection, schemas), projection))
            }
            Detail::Row(projection) => {
                let row = define_row(projection, schemas);
                (
                    projection.row,
                    describe(json!({ "oneOf": [{ "type": "null" }, row] }), projection),
                )
            }
            Detail::Entries(_) => (ENTRIES.name, describe(rows(&ENTRIES, schemas), &ENTRIES)),
            Detail::Added(added) => (added.column.name, schema(&row, &added.column, schemas)),
        };
        properties.insert(name.to_owned(), schema);
    }
    let name = format!("{row}Details");
    let description = format!("One {}, with {BELONGS}.", endpoint.projection.row);
    let object = json!({
        "type": "object", "description": description, "properties": properties,
        "required": [endpoint.projection.row],
    });
    schemas.insert(name.clone(), object);
    reference(&name)
}

fn operation(
    endpoint: &Endpoint,
    id: &str,
    summary: &str,
    parameters: &[Value],
    content: &Value,
) -> Value {
    let tag = endpoint.path.rsplit('/').next();
    json!({
        "operationId": id, "tags": [tag], "summary": summary,
        "description": endpoint.projection.description, "parameters": parameters,
        "responses": { "200": { "description": "What was found.", "content": content } },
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
    let name = pascal_case(projection.row);
    let fields: Vec<_> = once(&POSITION).chain(columns(projection)).collect();
    define(&name, projection.description, &fields, schemas)
}

fn define(name: &str, description: &str, fields: &[&Column], schemas: &mut Schemas) -> Value {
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
fn schema(owner: &str, column: &Column, schemas: &mut Schemas) -> Value {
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

/// What a single value looks like.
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

fn allow_null(schema: &mut Value) {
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

/// A value of the column. `None`: the fields in it have examples.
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
