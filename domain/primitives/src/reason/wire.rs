//! A serde adapter that sends a [`Reason`] together with its diagnostic, for signers' responses.
//!
//! The diagnostic is the message of an underlying error. A reason's own serialization omits it, so
//! that it never reaches the event log.

use super::{Identifier, Reason, ReasonParam, ReasonParts};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;

/// Without a diagnostic, this is encoded exactly like a [`Reason`].
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct WireReason {
    code: Identifier,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    params: BTreeMap<Identifier, ReasonParam>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    diagnostic: Option<String>,
}

/// Serializes the reason with its diagnostic.
pub fn serialize<S: Serializer>(reason: &Reason, serializer: S) -> Result<S::Ok, S::Error> {
    let diagnostic = reason.diagnostic().map(str::to_owned);
    WireReason { code: reason.0.code.clone(), params: reason.0.params.clone(), diagnostic }
        .serialize(serializer)
}

/// Deserializes a reason, and truncates it to the event log's limits on size and depth. The limits
/// apply even to a reason that is never logged, because the server also renders and serves it, for
/// example in an alert.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Reason, D::Error> {
    let WireReason { code, params, diagnostic } = WireReason::deserialize(deserializer)?;
    let mut reason =
        Reason(Box::new(ReasonParts { code, params, template: None, diagnostic: None }));
    if let Some(diagnostic) = diagnostic {
        reason = reason.with_diagnostic(diagnostic);
    }
    Ok(reason.truncated_for_log())
}

impl Reason {
    /// Removes the diagnostics of this reason and its causes, so that none is sent.
    pub fn clear_diagnostics(&mut self) {
        self.0.diagnostic = None;
        for param in self.0.params.values_mut() {
            if let ReasonParam::Reason(cause) = param {
                cause.clear_diagnostics();
            }
        }
    }
}
