//! Serializes our own types, whose map keys are all strings, so that `serde_json` can't fail.
//!
//! The results are hashed, signed or compared. If a type ever broke that rule, an empty default would
//! make different values look equal, so these functions panic instead.

#![expect(clippy::expect_used, reason = "no default is safe, and no input can cause the error")]

use serde::Serialize;
use serde_json::Value;

/// Returns the compact JSON encoding of `value`.
///
/// # Panics
///
/// If its type has a map whose keys aren't strings.
pub fn to_vec(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all map keys are strings")
}

/// Converts `value` to a JSON value.
///
/// # Panics
///
/// If its type has a map whose keys aren't strings.
pub fn to_value(value: &impl Serialize) -> Value {
    serde_json::to_value(value).expect("all map keys are strings")
}
