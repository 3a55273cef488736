//! Matches the reasons in the API's responses.

use serde_json::Value;

/// Whether `value` is or contains a reason with this code and at least these parameters.
pub fn has_reason(value: &Value, code: &str, params: &Value) -> bool {
    let mut expected = params.as_object().into_iter().flatten();
    let is_match = value["code"] == code
        && expected.all(|(name, param)| value["params"].get(name) == Some(param));
    let fields = value.as_object().into_iter().flat_map(|object| object.values());
    let mut children = fields.chain(value.as_array().into_iter().flatten());
    is_match || children.any(|child| has_reason(child, code, params))
}

/// Whether `value` is or contains a reason with this code.
pub fn has_code(value: &Value, code: &str) -> bool {
    has_reason(value, code, &Value::Null)
}

/// Whether a reason's message contains `fragment`. For diagnostics, such as a node's or an HSM's,
/// which have no code.
pub fn mentions(reason: &Value, fragment: &str) -> bool {
    reason["message"].as_str().is_some_and(|message| message.contains(fragment))
}
