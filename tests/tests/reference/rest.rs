//! The REST reference, from the OpenAPI description of all routes.

use std::collections::BTreeMap;

use serde_json::Value;
use strongroom_api::{op::Audience, rest::document};

use crate::page::{Markdown, anchor, check_block, code_list, title};

pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Describes a schema in a few words, with links to the named schemas that it uses.
pub(crate) fn type_name(schema: &Value) -> String {
    let types = || items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str);
    let alternatives = || items(&schema["oneOf"]).filter(|each| each["type"] != "null");
    let name = if let Some(reference) = schema["$ref"].as_str() {
        let name = reference.rsplit('/').next().unwrap();
        format!("[{name}](rest-schemas.md#{})", anchor(name))
    } else if schema["oneOf"].is_array() {
        alternatives().map(type_name).collect::<Vec<_>>().join(" or ")
    } else if schema["allOf"].is_array() {
        items(&schema["allOf"]).map(type_name).collect::<Vec<_>>().join(" and ")
    } else if schema["enum"].is_array() {
        code_list(items(&schema["enum"]).filter_map(Value::as_str))
    } else if schema["items"].is_object() {
        format!("array of {}", type_name(&schema["items"]))
    } else if schema["additionalProperties"]["$ref"].is_string() {
        format!("map of {}", type_name(&schema["additionalProperties"]))
    } else if schema["properties"].is_object() {
        let field = |(name, schema)| format!("`{name}`: {}", type_name(schema));
        let fields: Vec<_> = entries(&schema["properties"]).map(field).collect();
        format!("{{ {} }}", fields.join(", "))
    } else {
        match (types().find(|name| *name != "null"), schema["format"].as_str()) {
            (Some("string"), Some(format)) => format.to_owned(),
            (name, _) => name.unwrap_or("any").to_owned(),
        }
    };
    let is_nullable = schema["nullable"] == true
        || types().any(|name| name == "null")
        || alternatives().count() < items(&schema["oneOf"]).count();
    if is_nullable { format!("{name} or null") } else { name }
}

/// Returns a field's description. That of a nullable reference is on one of its alternatives.
fn description(schema: &Value) -> String {
    let mut candidates = [schema].into_iter().chain(items(&schema["oneOf"]));
    candidates.find_map(|each| each["description"].as_str()).unwrap_or_default().to_owned()
}

fn name_cell(name: &str, is_required: bool) -> String {
    format!("`{name}`{}", if is_required { " (required)" } else { "" })
}

/// Describes a request body or a response: its JSON schema, and any other media types.
fn content(message: &Value) -> String {
    let describe = |(media_type, media): (&String, &Value)| match media_type.as_str() {
        "application/json" => type_name(&media["schema"]),
        other => format!("`{other}`"),
    };
    entries(&message["content"]).map(describe).collect::<Vec<_>>().join(" or ")
}

fn describe_operation(page: &mut Markdown, method: &str, path: &str, operation: &Value) {
    page.heading(3, &format!("`{} {path}`", method.to_uppercase()));
    page.text(&format!("{} {}", text(&operation["summary"]), text(&operation["description"])));
    let audience = format!("{:?}", Audience::for_route(method, path).unwrap()).to_lowercase();
    let mut facts =
        vec![format!("- API: {audience}. Operation ID: `{}`", text(&operation["operationId"]))];
    if operation["requestBody"].is_object() {
        facts.push(format!("- Request body: {}", content(&operation["requestBody"])));
    }
    // Errors are the same for all operations, and are described once at the top of the page.
    for (status, response) in entries(&operation["responses"]).filter(|(key, _)| !key.contains('X'))
    {
        let parts = [content(response), text(&response["description"])];
        let parts: Vec<_> = parts.into_iter().filter(|part| !part.is_empty()).collect();
        facts.push(format!("- Response `{status}`: {}", parts.join(". ").replace('\n', " ")));
    }
    page.text(&facts.join("\n"));
    let parameters = items(&operation["parameters"]).map(|parameter| {
        [
            name_cell(&text(&parameter["name"]), parameter["required"] == true),
            text(&parameter["in"]),
            type_name(&parameter["schema"]),
            text(&parameter["description"]),
        ]
    });
    page.table(["Parameter", "In", "Type", "Description"], parameters);
}

#[test]
fn golden_page_has_every_operation() {
    let mut by_tag: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (path, methods) in entries(&document()["paths"]) {
        for (method, operation) in entries(methods) {
            by_tag.entry(text(&operation["tags"][0])).or_default().push((method, path, operation));
        }
    }
    let mut page = Markdown::default();
    let heading = |tag: &str| format!("{}: REST operations", title(tag));
    let link = |tag: &String| format!("[{}](#{})", title(tag), anchor(&heading(tag)));
    page.text(&by_tag.keys().map(link).collect::<Vec<_>>().join(" · "));
    for (tag, operations) in by_tag {
        page.heading(2, &heading(&tag));
        for (method, path, operation) in operations {
            describe_operation(&mut page, method, path, operation);
        }
    }
    check_block("rest.md", "operations", &page);
}

#[test]
fn golden_page_of_schemas_has_every_schema() {
    let mut page = Markdown::default();
    for (name, schema) in entries(&document()["components"]["schemas"]) {
        page.heading(2, name);
        page.text(&text(&schema["description"]));
        let fields = entries(&schema["properties"]).map(|(field, definition)| {
            let is_required = items(&schema["required"]).any(|required| required == field);
            [name_cell(field, is_required), type_name(definition), description(definition)]
        });
        page.table(["Field", "Type", "Description"], fields);
        page.table(["All of"], items(&schema["allOf"]).map(|part| [type_name(part)]));
        let variants = items(&schema["oneOf"]);
        let variants = variants.map(|variant| [type_name(variant), text(&variant["description"])]);
        page.table(["One of", "Description"], variants);
    }
    check_block("rest-schemas.md", "schemas", &page);
}
