//! Deduplicates requests by their `Idempotency-Key` header. A retry has no further effect, and gets
//! the outcome of the first request.

use serde_json::Value;
use strongroom_commands::IdempotencyKey;
use strongroom_domain::Digest;

use super::{ApiError, Caller};

/// A request's `Idempotency-Key` and its hash. The same key with a different hash is a different
/// request, and is refused.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IdempotentRequest {
    key: String,
    request_sha256: Digest,
}

impl IdempotentRequest {
    /// Validates the key and hashes the request. `route` is the method and the path. The order of
    /// the body's fields doesn't affect the hash.
    pub fn new(key: &str, route: &str, mut body: Value) -> Result<Self, ApiError> {
        if !(1..=255).contains(&key.len()) || !key.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(ApiError::KeyMalformed);
        }
        // serde_json sorts fields by itself, unless a crate turns on its feature `preserve_order`.
        body.sort_all_objects();
        // Neither the route nor compact JSON contains a newline, so this encoding is unambiguous.
        let request = format!("{route}\n{body}");
        Ok(Self { key: key.to_owned(), request_sha256: Digest::sha256(request.as_bytes()) })
    }

    /// Creates a unique key for a request that has none, so that it is never deduplicated.
    pub(crate) fn unrepeatable() -> Self {
        Self { key: uuid::Uuid::now_v7().to_string(), request_sha256: Digest::sha256(b"") }
    }

    /// Returns the key, which a read replica forwards to the custody server.
    pub(super) fn key(&self) -> &str {
        &self.key
    }

    /// Derives a separate key for one of several commands of the same request. It contains spaces,
    /// so it can't collide with a caller's key.
    pub(super) fn part(mut self, name: &str) -> Self {
        self.key = format!("part {name} of {}", Digest::sha256(self.key.as_bytes()));
        self
    }

    /// Scopes the key to the caller. It belongs to the user rather than to the API token, so that a
    /// request can be retried with a new token.
    pub(super) fn into_key(self, caller: &Caller) -> IdempotencyKey {
        IdempotencyKey {
            caller: format!("user:{}", caller.user),
            key: self.key,
            request_sha256: self.request_sha256,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use strongroom_domain::{Timestamp, UserId};
    use uuid::Uuid;

    use super::{Caller, IdempotentRequest};
    use crate::caller::Credential;

    const ROUTE: &str = "POST /api/v1/accounts";

    fn once(key: &str, route: &str, body: &str) -> IdempotentRequest {
        IdempotentRequest::new(key, route, serde_json::from_str(body).unwrap()).unwrap()
    }

    #[test]
    fn a_repetition_may_only_reorder_fields() {
        let first = once("k", ROUTE, r#"{"a":[1,{"b":2,"c":"d"}],"e":null}"#);
        assert_eq!(once("k", ROUTE, r#" {"e": null, "a": [1, {"c": "\u0064", "b": 2}]}"#), first);
        for (key, route, body) in [
            ("l", ROUTE, r#"{"a":[1,{"b":2,"c":"d"}],"e":null}"#),
            ("k", "POST /api/v1/wallets", r#"{"a":[1,{"b":2,"c":"d"}],"e":null}"#),
            ("k", ROUTE, r#"{"a":[{"b":2,"c":"d"},1],"e":null}"#),
            ("k", ROUTE, r#"{"a":[1,{"b":3,"c":"d"}],"e":null}"#),
            ("k", ROUTE, r#"{"a":[1,{"b":2,"c":"d"}]}"#),
        ] {
            assert_ne!(once(key, route, body), first, "{key} {route} {body}");
        }
    }

    #[test]
    fn malformed_keys_are_refused() {
        for malformed in ["", "two words", "schlüssel", "tab\t", &"k".repeat(256)] {
            let result = IdempotentRequest::new(malformed, ROUTE, serde_json::Value::Null);
            assert!(result.is_err(), "{malformed}");
        }
    }

    #[test]
    fn no_other_request_can_have_the_key_of_a_part() {
        let roles = BTreeSet::new();
        let clients = None;
        let via = Credential::Session { stepped_up_at: None };
        let at = Timestamp::from_micros(0);
        let caller =
            Caller { user: UserId(Uuid::nil()), roles, suspended_roles: None, clients, via, at };
        let mut keys = BTreeSet::new();
        for length in [1, 252, 253, 254, 255] {
            let request = once(&"k".repeat(length), ROUTE, "{}");
            keys.insert(request.clone().into_key(&caller).key);
            for part in 1..=10 {
                let key = request.clone().part(&part.to_string()).into_key(&caller).key;
                assert!(key.len() <= 255, "{key} is too long");
                let sent = IdempotentRequest::new(&key, ROUTE, serde_json::Value::Null);
                assert!(sent.is_err(), "a caller can send {key}");
                keys.insert(key);
            }
        }
        assert_eq!(keys.len(), 5 * 11, "two keys are the same");
    }
}
