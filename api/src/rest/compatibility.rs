//! Tests that REST only grows, so that programs which were written for release 1.0 keep working.
//!
//! `tests/releases/1.0.openapi.txt` has a line for each operation, and for each field of its requests and answers.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::Path,
};

use serde_json::{Value, json};

use super::{document, generators::for_generators};

const RELEASE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/releases/1.0.openapi.txt");
/// The end of a line about something that callers must send. Such lines may go.
const REQUIRED: &str = " is required";

#[derive(Clone, Copy)]
enum MessageSide {
    Request,
    Answer,
}

/// An OpenAPI document as lines.
struct Outline<'a> {
    document: &'a Value,
    lines: BTreeSet<String>,
    /// For each line that ends in [`REQUIRED`], the line of the object or operation that requires it.
    owners: BTreeMap<String, String>,
    /// The references that are being followed, because a schema can contain itself.
    open_references: Vec<&'a str>,
}

impl<'a> Outline<'a> {
    fn new(document: &'a Value) -> Self {
        let mut outline = Self {
            document,
            lines: BTreeSet::new(),
            owners: BTreeMap::new(),
            open_references: Vec::new(),
        };
        for (path, methods) in fields(&document["paths"]) {
            for (method, operation) in fields(methods) {
                outline.add_operation(&format!("{} {path}", method.to_uppercase()), operation);
            }
        }
        for (name, response) in fields(&document["components"]["responses"]) {
            outline.add_content(name, response, MessageSide::Answer);
        }
        // GraphQL's types and the classes of generated clients have these names.
        let schemas = fields(&document["components"]["schemas"]);
        outline.lines.extend(schemas.map(|(name, _)| format!("schema {name}")));
        outline
    }

    fn add_operation(&mut self, route: &str, operation: &'a Value) {
        let line = format!("{route} is {}", text(&operation["operationId"]));
        for parameter in items(&operation["parameters"]) {
            let path = format!("{route} {} {}", text(&parameter["in"]), text(&parameter["name"]));
            self.add_schema(&path, &parameter["schema"], MessageSide::Request);
            if parameter["required"] == true {
                self.require(&path, &line);
            }
        }
        let body = &operation["requestBody"];
        let body_path = format!("{route} request");
        self.add_content(&body_path, body, MessageSide::Request);
        if body["required"] == true {
            self.require(&body_path, &line);
        }
        for (status, response) in fields(&operation["responses"]) {
            self.add_content(&format!("{route} answer {status}"), response, MessageSide::Answer);
        }
        self.lines.insert(line);
    }

    fn add_content(&mut self, path: &str, body: &'a Value, side: MessageSide) {
        for (media_type, content) in fields(&body["content"]) {
            self.add_schema(&format!("{path} {media_type} $"), &content["schema"], side);
        }
    }

    fn add_schema(&mut self, path: &str, schema: &'a Value, side: MessageSide) {
        if let Some(reference) = schema["$ref"].as_str() {
            if !self.open_references.contains(&reference) {
                self.open_references.push(reference);
                self.add_schema(path, self.resolve(schema), side);
                self.open_references.pop();
            }
            return;
        }
        for part in items(&schema["allOf"]) {
            self.add_schema(path, part, side);
        }
        for variant in items(&schema["oneOf"]) {
            // A variant is named after its first field, so that a new one isn't taken for a new required field.
            let name = self.resolve(variant)["required"][0].as_str();
            let variant_path =
                name.map_or_else(|| path.to_owned(), |name| format!("{path}|{name}"));
            self.add_schema(&variant_path, variant, side);
        }
        if schema["allOf"].is_array() || schema["oneOf"].is_array() {
            return;
        }
        let line = format!("{path}: {}", schema["type"].as_str().unwrap_or("any"));
        self.lines.extend(items(&schema["enum"]).map(|value| format!("{path} can be {value}")));
        for (suffix, keyword) in [("[]", "items"), (".*", "additionalProperties")] {
            if schema[keyword].is_object() {
                self.add_schema(&format!("{path}{suffix}"), &schema[keyword], side);
            }
        }
        for (name, property) in fields(&schema["properties"]) {
            let field = format!("{path}.{name}");
            self.add_schema(&field, property, side);
            let is_required = items(&schema["required"]).any(|required| text(required) == name);
            match side {
                MessageSide::Request if is_required => self.require(&field, &line),
                MessageSide::Answer if is_required && property["nullable"] != true => {
                    self.lines.insert(format!("{field} is always there"));
                }
                MessageSide::Request | MessageSide::Answer => {}
            }
        }
        self.lines.insert(line);
    }

    fn require(&mut self, path: &str, owner: &str) {
        let line = format!("{path}{REQUIRED}");
        self.owners.insert(line.clone(), owner.to_owned());
        self.lines.insert(line);
    }

    fn resolve(&self, schema: &'a Value) -> &'a Value {
        let pointer = schema["$ref"].as_str().and_then(|reference| reference.strip_prefix('#'));
        pointer.map_or(schema, |pointer| self.document.pointer(pointer).expect(pointer))
    }

    fn to_text(&self) -> String {
        self.lines.iter().flat_map(|line| [line.as_str(), "\n"]).collect()
    }

    /// Lists what would break a program that was written for the release.
    fn breaks(&self, release: &str) -> Vec<String> {
        let released: BTreeSet<&str> = release.lines().collect();
        let missing = released
            .iter()
            .filter(|line| !line.ends_with(REQUIRED) && !self.lines.contains(**line));
        // New operations and new optional objects can require what they like.
        let required = self.owners.iter().filter(|(line, owner)| {
            released.contains(owner.as_str()) && !released.contains(line.as_str())
        });
        missing
            .map(|line| format!("missing: {line}"))
            .chain(required.map(|(line, _)| format!("new: {line}")))
            .collect()
    }
}

fn fields(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[test]
fn rest_has_only_grown_since_release_1_0() {
    let served = for_generators(document());
    let outline = Outline::new(&served);
    let file = Path::new(RELEASE);
    if !file.exists() && env::var_os("STRONGROOM_NEW_GOLDEN").is_some() {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, outline.to_text()).unwrap();
    }
    let release = fs::read_to_string(file).expect("STRONGROOM_NEW_GOLDEN=1 writes a missing file");
    let breaks = outline.breaks(&release);
    assert!(breaks.is_empty(), "REST can only grow:\n{}", breaks.join("\n"));
}

#[test]
fn only_changes_that_break_callers_are_reported() {
    let with_request = |properties: Value, required: Value| {
        let schema = json!({ "type": "object", "properties": properties, "required": required });
        let body = json!({ "content": { "json": { "schema": schema } } });
        json!({ "paths": { "/x": { "post": { "operationId": "x", "requestBody": body } } } })
    };
    let string = json!({ "type": "string" });
    let object = json!({ "type": "object", "properties": { "c": string }, "required": ["c"] });
    let release = Outline::new(&with_request(json!({ "a": string }), json!(["a"]))).to_text();
    let breaks =
        |properties, required| Outline::new(&with_request(properties, required)).breaks(&release);

    assert!(breaks(json!({ "a": string, "b": object }), json!([])).is_empty());
    assert_eq!(
        breaks(json!({ "a": string, "b": string }), json!(["a", "b"])),
        ["new: POST /x request json $.b is required"]
    );
    assert_eq!(
        breaks(json!({ "a": { "type": "integer" } }), json!(["a"])),
        ["missing: POST /x request json $.a: string"]
    );
}
