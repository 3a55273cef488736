//! Searches the API's responses for *reasons*, which explain why a transfer or other work is
//! waiting. A reason is an object with a `code`, `params` and a `message`, and can contain others
//! as its causes.

use serde::Deserialize;
use serde_json::{Map, Value};
use strongroom_api_types::RenderedReason;
use strongroom_api_types::objects::Transaction;

/// Returns why a transaction is waiting, if it is.
pub fn state_reason(transaction: &Transaction) -> Option<&RenderedReason> {
    transaction.unverified.as_ref()?.state_reason.as_ref()
}

/// Returns whether a transaction's state reason, or one of its causes, has this code.
pub fn is_waiting_for(transaction: &Transaction, code: &str) -> bool {
    state_reason(transaction).is_some_and(|reason| involves(reason, code))
}

/// Returns whether a reason, or one of its causes, has this code.
pub fn involves(reason: &RenderedReason, code: &str) -> bool {
    reason.code == code || reason.params.values().any(|param| has_cause(param, code))
}

/// A reason in the parameters of another. Unlike a [`RenderedReason`], it has no message.
#[derive(Deserialize)]
struct Cause {
    code: String,
    params: Map<String, Value>,
}

fn has_cause(param: &Value, code: &str) -> bool {
    if let Some(items) = param.as_array() {
        return items.iter().any(|item| has_cause(item, code));
    }
    Cause::deserialize(param).is_ok_and(|cause| {
        cause.code == code || cause.params.values().any(|inner| has_cause(inner, code))
    })
}
