//! Searches any JSON for *reasons*, which explain why work is waiting or was refused. A reason is
//! an object with a `code`, `params` and a `message`, and can contain others as its causes.

use serde_json::Value;

/// Returns whether `value` is or contains a reason with this code and at least these parameters.
pub fn has_reason(value: &Value, code: &str, params: &Value) -> bool {
    let mut expected = params.as_object().into_iter().flatten();
    let is_match = value["code"] == code
        && expected.all(|(name, param)| value["params"].get(name) == Some(param));
    let fields = value.as_object().into_iter().flat_map(|object| object.values());
    let mut children = fields.chain(value.as_array().into_iter().flatten());
    is_match || children.any(|child| has_reason(child, code, params))
}

/// Returns whether `value` is or contains a reason with this code.
pub fn has_code(value: &Value, code: &str) -> bool {
    has_reason(value, code, &Value::Null)
}

/// Returns whether a reason's message contains `fragment`. Use it for diagnostics that have no
/// code, such as a node's or an HSM's.
pub fn mentions(reason: &Value, fragment: &str) -> bool {
    reason["message"].as_str().is_some_and(|message| message.contains(fragment))
}
