//! Fixtures for the editor's tests.

use serde_json::{Value, from_value, json};
use strongroom_domain::policy::Policy;

/// Returns a policy with these rules, and prices in US dollars.
pub(crate) fn policy(rules: &Value) -> Policy {
    let prices = json!({ "key": "00", "currency": "usd", "max_age_s": 60 });
    from_value(json!({
        "version": 1, "destinations": [], "rules": rules, "confirmations": { "bitcoin": 6 },
        "proposal_lifetime_s": 60, "prices": prices,
    }))
    .unwrap()
}
