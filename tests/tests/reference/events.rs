//! The reference of events and states: the API's from OpenAPI, and the log's from `events!`.

use std::collections::BTreeMap;

use syn::{Attribute, FieldsNamed, Ident, LitStr, Token, parse::ParseStream};

use crate::{
    page::{Markdown, check_block, code_list, title},
    rest::{items, text, type_name},
    source::{doc, invocations, serde_value},
};

/// Parses `Aggregate: /// … pub struct Name = "type" { … } …` into each type's two other cells.
fn parse_events(input: ParseStream<'_>) -> syn::Result<Vec<(String, [String; 2])>> {
    input.parse::<Ident>()?;
    input.parse::<Token![:]>()?;
    let mut events = Vec::new();
    while !input.is_empty() {
        let attributes = input.call(Attribute::parse_outer)?;
        input.parse::<Token![pub]>()?;
        input.parse::<Token![struct]>()?;
        input.parse::<Ident>()?;
        input.parse::<Token![=]>()?;
        let event_type = input.parse::<LitStr>()?.value();
        let fields = input.parse::<FieldsNamed>()?.named.into_iter().map(|field| {
            serde_value(&field.attrs, "rename").unwrap_or_else(|| field.ident.unwrap().to_string())
        });
        events.push((event_type, [doc(&attributes), code_list(fields)]));
    }
    Ok(events)
}

fn log_events() -> Markdown {
    let mut by_subject: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for (_, invocation) in invocations("events") {
        for (event_type, [meaning, fields]) in invocation.parse_body_with(parse_events).unwrap() {
            let rows = by_subject.entry(event_type.split('.').next().unwrap().into()).or_default();
            rows.push([format!("`{event_type}`"), meaning, fields]);
        }
    }
    let mut page = Markdown::default();
    for (subject, rows) in by_subject {
        page.heading(3, &format!("Log events of the type `{subject}.*`"));
        page.table(["Type", "Meaning", "Fields"], rows);
    }
    page
}

/// Splits a description of the form "`a`: …. `b`, `c`: …." into rows.
fn state_rows(description: &str) -> Vec<[String; 2]> {
    let mut rows: Vec<[String; 2]> = Vec::new();
    for sentence in description.split_inclusive(". ") {
        match sentence.split_once("`: ").filter(|_| sentence.starts_with('`')) {
            Some((states, meaning)) => rows.push([format!("{states}`"), meaning.into()]),
            None => rows.last_mut().into_iter().for_each(|[_, meaning]| meaning.push_str(sentence)),
        }
    }
    rows
}

#[test]
fn golden_page_has_every_event_and_state() {
    let schemas = &strongroom_api::rest::document()["components"]["schemas"];
    let objects = &schemas["EventData"]["discriminator"]["mapping"];
    let types = items(&schemas["Event"]["properties"]["type"]["enum"]).map(text).map(|name| {
        let object = &objects[name.split('.').next().unwrap()];
        [format!("`{name}`"), type_name(&serde_json::json!({ "$ref": object }))]
    });
    let mut page = Markdown::default();
    page.table(["Type", "`data`"], types);
    check_block("events.md", "API events", &page);

    let mut page = Markdown::default();
    for (object, reference) in objects.as_object().unwrap() {
        let state = &schemas[text(reference).rsplit('/').next().unwrap()]["properties"]["state"];
        if state["enum"].is_null() {
            continue;
        }
        let rows = state_rows(&text(&state["description"]));
        for name in items(&state["enum"]).map(text) {
            let is_explained = rows.iter().any(|[states, _]| states.contains(&format!("`{name}`")));
            assert!(is_explained, "the description of {object}'s state lacks \"`{name}`: …\"");
        }
        page.heading(3, &format!("{} states", title(object)));
        page.table(["State", "Meaning"], rows);
    }
    check_block("events.md", "states", &page);
    check_block("events.md", "log events", &log_events());
}
