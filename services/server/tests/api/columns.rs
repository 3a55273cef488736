//! Finds misspelled column names. `Row::text` and its siblings return an empty value for a column
//! that doesn't exist, so a typo or a missed rename would otherwise only show as a blank cell on a
//! page that no test opens.
//!
//! Names are compared with the columns of all projections together, so reading a column from the
//! wrong projection passes.

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use regex_automata::meta::Regex;
use serde_json::Value;
use strongroom_api::application::columns;
use strongroom_projections::{Column, Kind, PROJECTIONS};

/// The code and templates that read rows of projections.
const READERS: [&str; 7] = [
    "api/src/application",
    "api/src/rest/projections",
    "console/src/*.rs",
    "console/templates",
    "projections/src/projections",
    "replay/src/command",
    "services/server/src/traces.rs",
];

/// Keys that these files read from JSON other than rows, and that the OpenAPI document doesn't
/// name.
const OTHER_KEYS: [(&str, &str); 7] = [
    ("transfers.rs", "members"),
    ("security.rs", "note"),
    ("alerts.rs", "sufficient_max_fee"),
    ("approvals.rs", "transfer"),
    ("freezes.rs", "freezes"),
    ("operation.rs", "description"),
    ("offline_sessions.rs", "codes"),
];

/// Calls with a column as their first argument, and the console's cell formatters, which take it
/// after the row.
const ACCESSORS: [&str; 3] = [
    r#"\.(?:get|read|rows|set|text|texts)(?:::<[^(]*>)?\(\s*"(\w+)""#,
    r#"\.(?:ago|time|exact_time|list_amount|full_amount|current_value)\([^()"]*"(\w+)""#,
    r#"cells::reason\([^()"]*"(\w+)""#,
];

/// Adds the property names of all schemas in `value`. They include the fields inside JSON columns.
fn add_properties(value: &Value, names: &mut BTreeSet<String>) {
    if let Some(properties) = value.get("properties").and_then(Value::as_object) {
        names.extend(properties.keys().cloned());
    }
    let fields = value.as_object().into_iter().flat_map(|object| object.values());
    for child in fields.chain(value.as_array().into_iter().flatten()) {
        add_properties(child, names);
    }
}

/// Adds a column's name, and the names of the columns inside it.
fn add_column(column: &Column, names: &mut BTreeSet<String>) {
    names.insert(column.name.to_owned());
    if let Kind::Object(fields) | Kind::Objects(fields) = column.kind {
        for field in fields {
            add_column(field, names);
        }
    }
}

#[test]
fn every_column_that_code_reads_exists() {
    let mut known = BTreeSet::new();
    add_properties(&serde_json::to_value(strongroom_api::rest::document()).unwrap(), &mut known);
    for column in PROJECTIONS.iter().copied().flat_map(columns) {
        add_column(column, &mut known);
    }
    let accessor = Regex::new_many(&ACCESSORS).unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut unknown = Vec::new();
    for reader in READERS {
        let listed = Command::new("git").args(["ls-files", reader]).current_dir(&root).output();
        let files = String::from_utf8(listed.unwrap().stdout).unwrap();
        assert!(!files.is_empty(), "git tracks no file in {reader}");
        // The API reference reads the OpenAPI document instead of rows, and the policy editor forms.
        let reads_rows = |file: &&str| {
            *file != "console/src/reference.rs" && !file.starts_with("console/src/policy_editor/")
        };
        for file in files.lines().filter(reads_rows) {
            let source = fs::read_to_string(root.join(file)).unwrap();
            for call in accessor.captures_iter(&source) {
                let name = &source[call.get_group(1).unwrap().range()];
                let is_other_key =
                    OTHER_KEYS.iter().any(|(reader, key)| file.ends_with(reader) && *key == name);
                if !known.contains(name) && !is_other_key {
                    unknown.push(format!("{file}: {name}"));
                }
            }
        }
    }
    assert!(unknown.is_empty(), "no projection has these columns: {unknown:#?}");
}
