//! The API reference: the public OpenAPI document as a page. Like the document itself, it needs no
//! sign-in.

use std::{collections::BTreeMap, iter, sync::LazyLock};

use askama::Template;
use axum::extract::State;
use serde_json::Value;
use strongroom_api::{application::Application, rest::public_document};

use crate::{
    escape::{Markup, markup},
    frame::{Page, is_test_deployment},
};

#[derive(Template)]
#[template(path = "reference.html")]
struct Reference {
    introduction: Vec<Markup>,
    /// The operations by their tags.
    resources: BTreeMap<&'static str, Vec<DocumentedOperation>>,
    objects: Vec<DocumentedObject>,
}

struct DocumentedOperation {
    method: String,
    path: &'static str,
    summary: Markup,
    description: Markup,
    parameters: Markup,
    body: Markup,
    /// The status and type of each successful response.
    responses: Vec<(&'static str, Markup)>,
}

struct DocumentedObject {
    name: &'static str,
    description: Markup,
    /// The type of a schema that is more than a set of fields, such as a choice between variants.
    kind: Option<Markup>,
    fields: Markup,
}

#[derive(Template)]
#[template(path = "reference-fields.html")]
struct FieldList {
    title: &'static str,
    fields: Vec<DocumentedField>,
}

struct DocumentedField {
    name: &'static str,
    kind: Markup,
    /// The field's location in the request, and whether it is required or nullable.
    notes: String,
    description: Markup,
    example: Option<String>,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = "{{ words }}{% if let Some(name) = object %}<a href=\"#object-{{ name }}\">{{ name }}</a>{% endif %}"
)]
struct TypeName {
    words: String,
    object: Option<&'static str>,
}

/// A description, as pairs of plain text and the code in backticks that follows it.
#[derive(Template)]
#[template(
    ext = "html",
    source = "{% for (plain, code) in parts %}{{ plain }}{% if !code.is_empty() %}<code>{{ code }}</code>{% endif %}{% endfor %}"
)]
struct Prose {
    parts: Vec<(&'static str, &'static str)>,
}

pub(super) async fn page(State(application): State<Application>) -> Page {
    static REFERENCE: LazyLock<Reference> = LazyLock::new(|| reference(public_document()));
    Page::outside("API reference", &*REFERENCE, application.bus().read(is_test_deployment))
}

fn reference(document: &'static Value) -> Reference {
    let mut resources: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (path, methods) in entries(document, "/paths") {
        for (method, described) in entries(methods, "") {
            let documented = operation(method, path, described);
            resources.entry(text(described, "/tags/0")).or_default().push(documented);
        }
    }
    let objects = entries(document, "/components/schemas").map(|(name, schema)| DocumentedObject {
        name,
        description: prose(text(schema, "/description")),
        kind: schema.get("properties").is_none().then(|| markup(&type_name(schema))),
        fields: markup(&FieldList { title: "", fields: fields(schema) }),
    });
    let introduction = text(document, "/info/description").split("\n\n").map(prose).collect();
    Reference { introduction, resources, objects: objects.collect() }
}

fn operation(method: &str, path: &'static str, described: &'static Value) -> DocumentedOperation {
    let parameters = items(described, "/parameters").map(|parameter| {
        let schema = parameter.get("schema").unwrap_or(parameter);
        let is_required = parameter.get("required") == Some(&Value::Bool(true));
        let notes = [text(parameter, "/in"), if is_required { "required" } else { "optional" }];
        field(text(parameter, "/name"), parameter, schema, &notes)
    });
    let body = text(described, "/requestBody/content/application~1json/schema/$ref");
    let body = body.strip_prefix('#').and_then(|at| public_document().pointer(at));
    let successes = entries(described, "/responses").filter(|(status, _)| status.starts_with('2'));
    let responses = successes.filter_map(|(status, response)| {
        let (_, content) = entries(response, "/content").next()?;
        Some((status, markup(&type_name(content.get("schema")?))))
    });
    DocumentedOperation {
        method: method.to_uppercase(),
        path,
        summary: prose(text(described, "/summary")),
        description: prose(text(described, "/description")),
        parameters: markup(&FieldList { title: "Parameters", fields: parameters.collect() }),
        body: markup(&FieldList { title: "Body", fields: body.map_or_default(fields) }),
        responses: responses.collect(),
    }
}

/// Returns the fields of an object, including those of its variants and parts.
fn fields(object: &'static Value) -> Vec<DocumentedField> {
    let own = entries(object, "/properties").map(|(name, schema)| {
        let is_required = items(object, "/required").any(|required| *required == name);
        let nullable = if schema.get("nullable").is_some() { "nullable" } else { "" };
        field(name, schema, schema, &[if is_required { "required" } else { "optional" }, nullable])
    });
    let parts = items(object, "/oneOf").chain(items(object, "/allOf"));
    own.chain(parts.flat_map(fields)).collect()
}

fn field(
    name: &'static str,
    described: &'static Value,
    schema: &'static Value,
    notes: &[&str],
) -> DocumentedField {
    let notes: Vec<_> = notes.iter().copied().filter(|note| !note.is_empty()).collect();
    DocumentedField {
        name,
        kind: markup(&type_name(schema)),
        notes: notes.join(", "),
        description: prose(text(described, "/description")),
        example: described.get("example").map(Value::to_string),
    }
}

fn type_name(schema: &'static Value) -> TypeName {
    if let Some(part) = schema.pointer("/allOf/0") {
        return type_name(part);
    }
    if let Some(item) = schema.get("items") {
        let TypeName { words, object } = type_name(item);
        return TypeName { words: format!("array of {words}"), object };
    }
    let object = text(schema, "/$ref").strip_prefix("#/components/schemas/");
    let values: Vec<_> = items(schema, "/enum").filter_map(Value::as_str).collect();
    let variants: Vec<_> = items(schema, "/oneOf").map(variant_name).collect();
    let words = if object.is_some() {
        String::new()
    } else if !values.is_empty() {
        values.join(" | ")
    } else if !variants.is_empty() {
        format!("one of: {}", variants.join(" | "))
    } else {
        let known = schema.get("format").or_else(|| schema.get("type"));
        known.and_then(Value::as_str).unwrap_or("JSON").to_owned()
    };
    TypeName { words, object }
}

/// Names a variant by its fields, or by its type if it has none.
fn variant_name(variant: &'static Value) -> String {
    let names: Vec<_> = entries(variant, "/properties").map(|(name, _)| name).collect();
    if names.is_empty() {
        let TypeName { words, object } = type_name(variant);
        return words + object.unwrap_or_default();
    }
    format!("{{{}}}", names.join(", "))
}

fn prose(description: &'static str) -> Markup {
    let mut pieces = description.split('`');
    let pairs = iter::from_fn(|| Some((pieces.next()?, pieces.next().unwrap_or_default())));
    markup(&Prose { parts: pairs.collect() })
}

/// Returns the string at a JSON pointer, or an empty one.
fn text(value: &'static Value, pointer: &str) -> &'static str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Returns the fields of the object at a JSON pointer.
fn entries(
    value: &'static Value,
    pointer: &str,
) -> impl Iterator<Item = (&'static str, &'static Value)> + use<> {
    let object = value.pointer(pointer).and_then(Value::as_object);
    object.into_iter().flatten().map(|(name, entry)| (name.as_str(), entry))
}

/// Returns the items of the array at a JSON pointer.
fn items(value: &'static Value, pointer: &str) -> impl Iterator<Item = &'static Value> + use<> {
    value.pointer(pointer).and_then(Value::as_array).into_iter().flatten()
}
