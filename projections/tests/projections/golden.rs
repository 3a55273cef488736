//! Compares a known read model with its digest in `tests/golden`.

use crate::questions::request;
use serde_json::Value;
use std::fmt::Write as _;
use strongroom_domain::Digest;
use strongroom_projections::{FORMAT, PROJECTIONS, View};
use strongroom_testkit::golden::Golden;

/// Returns all stored cells, in an order that doesn't depend on serde_json's features. Omits entry
/// hashes and the IDs derived from them, which change whenever an event's format does.
fn content(view: &View<'_>) -> String {
    let mut text = String::new();
    for projection in PROJECTIONS {
        text.push_str(projection.name);
        for (_, mut row) in view.stored_rows(projection, 0, u32::MAX).unwrap() {
            if row.text("type") == "posting.created" {
                row.0.remove("object_id");
            }
            let hashed = ["leaf", "genesis", "id", "posting", "event"];
            row.0.retain(|column, _| !hashed.contains(&column.as_str()));
            let mut row = Value::Object(row.0);
            row.sort_all_objects();
            let _ = write!(text, "\n{row}");
        }
        text.push('\n');
    }
    text
}

/// Otherwise servers would keep using their old read model.
#[tokio::test]
async fn golden_changed_column_or_apply_function_needs_a_new_format() {
    let (_, projections, _directory) = request().await;
    let content = projections.view(|view| Ok(content(view))).unwrap();
    let format = format!("format {FORMAT}\n");
    let now = format!("{format}{}\n", Digest::sha256(content.as_bytes()));
    let golden = Golden::new("projections/tests/golden/read-model.txt");
    assert!(
        golden.read().is_none_or(|stored| stored == now || !stored.starts_with(&format)),
        "the read model's content has changed: add 1 to FORMAT in projections/src/projections/mod.rs"
    );
    golden.check(&now);
}
