//! The audience of each operation, which decides the OpenAPI document that describes it. It follows
//! from the route, and doesn't affect authorization.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

/// The callers that an operation is meant for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Audience {
    /// Integrators, such as an exchange's backend.
    Public,
    /// Operators, officers and auditors. Every operation that is neither public nor internal.
    Admin,
    /// Strongroom's own console and services. These operations are unstable, and in no published
    /// document.
    Internal,
}

/// The public routes, without `/api/v1/` and path parameters: `wallets` also stands for
/// `/api/v1/wallets/{id}`.
const PUBLIC: &[&str] = &[
    "accounts",
    "accounts/statement",
    "addresses",
    "approvals",
    "approvals/cancel",
    "approvals/message",
    "assets",
    "book-transfers",
    "clients",
    "clients/identity",
    "clients/payees",
    "clients/reserves-proof",
    "deposits",
    "events",
    "events/resend",
    "labels",
    "mirror",
    "postings",
    "postings/receipt",
    "transactions",
    "transactions/cancel",
    "transactions/preview",
    "transactions/psbt",
    "transactions/recovery-actions",
    "transactions/sign",
    "transactions/speed-up",
    "unconfirmed-deposits",
    "wallets",
    "wallets/addresses",
    "wallets/balances",
    "webhook-endpoints",
    "webhook-endpoints/deliveries",
    "webhook-endpoints/rotate-secret",
];

/// The internal routes, written like [`PUBLIC`]. Each includes the routes below it.
const INTERNAL: &[&str] = &[
    "approval-passkeys",
    "approvals/relay",
    "attestations",
    "client-statuses",
    "enrollment",
    "passkeys",
    "recovery-codes",
    "search",
    "session",
    "sessions",
    "sign-in",
    "unread-blocks",
];

/// The collections that admins read, and that only the compliance server writes.
const INTERNAL_WRITES: &[&str] = &["erasures", "lists", "screenings"];

impl Audience {
    /// Returns the audience of a route. The method can be in upper or lower case.
    pub fn for_route(method: &str, path: &str) -> Self {
        let route = without_parameters(path);
        let is_below = |parent: &&str| {
            route.strip_prefix(*parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let is_internal_write =
            !method.eq_ignore_ascii_case("get") && INTERNAL_WRITES.contains(&route.as_str());
        // Without its parameter, the route of a vote looks like this one.
        let opens_approval = method.eq_ignore_ascii_case("post") && path == "/api/v1/approvals";
        if is_internal_write || INTERNAL.iter().any(is_below) {
            Self::Internal
        } else if PUBLIC.contains(&route.as_str()) && !opens_approval {
            Self::Public
        } else {
            Self::Admin
        }
    }

    /// Removes the operations of other audiences from an OpenAPI document, and the schemas that
    /// only they reference.
    pub(super) fn restrict(self, document: &mut Value) {
        if let Some(Value::Object(paths)) = document.get_mut("paths") {
            paths.retain(|path, methods| {
                let Value::Object(methods) = methods else { return false };
                methods.retain(|method, _| Self::for_route(method, path) == self);
                !methods.is_empty()
            });
        }
        let Some(Value::Object(schemas)) = document.pointer("/components/schemas") else { return };
        let mut used = BTreeSet::new();
        for root in ["/paths", "/components/responses"].iter().filter_map(|at| document.pointer(at))
        {
            add_referenced(root, schemas, &mut used);
        }
        if let Some(Value::Object(schemas)) = document.pointer_mut("/components/schemas") {
            schemas.retain(|name, _| used.contains(name));
        }
    }
}

fn without_parameters(path: &str) -> String {
    let segments = path.trim_start_matches("/api/v1/").split('/');
    segments.filter(|segment| !segment.starts_with('{')).collect::<Vec<_>>().join("/")
}

/// Adds the names of the schemas that `value` references, directly or through other schemas.
fn add_referenced(value: &Value, schemas: &Map<String, Value>, used: &mut BTreeSet<String>) {
    let target = value.get("$ref").and_then(Value::as_str);
    if let Some(name) = target.and_then(|target| target.strip_prefix("#/components/schemas/"))
        && let Some(schema) = schemas.get(name)
        && used.insert(name.to_owned())
    {
        add_referenced(schema, schemas, used);
    }
    let fields = value.as_object().into_iter().flat_map(Map::values);
    for child in fields.chain(value.as_array().into_iter().flatten()) {
        add_referenced(child, schemas, used);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{Audience, INTERNAL, INTERNAL_WRITES, PUBLIC, without_parameters};
    use crate::rest::document;

    #[test]
    fn the_audience_follows_from_the_route() {
        for (method, path, audience) in [
            ("POST", "/api/v1/wallets", Audience::Public),
            ("GET", "/api/v1/wallets/{id}", Audience::Public),
            ("POST", "/api/v1/wallets/{id}/addresses", Audience::Public),
            ("POST", "/api/v1/approvals/{id}", Audience::Public),
            ("POST", "/api/v1/approvals/{id}/veto", Audience::Admin),
            ("POST", "/api/v1/approvals", Audience::Admin),
            ("GET", "/api/v1/screenings", Audience::Admin),
            ("GET", "/checkpoint", Audience::Admin),
            ("POST", "/api/v1/screenings", Audience::Internal),
            ("POST", "/api/v1/approvals/{id}/relay", Audience::Internal),
            ("POST", "/api/v1/sign-in/passkey/finish", Audience::Internal),
        ] {
            assert_eq!(Audience::for_route(method, path), audience, "{method} {path}");
        }
    }

    #[test]
    fn every_listed_route_exists() {
        let paths = document()["paths"].as_object().unwrap();
        let routes: BTreeSet<_> = paths.keys().map(|path| without_parameters(path)).collect();
        for listed in PUBLIC.iter().chain(INTERNAL_WRITES) {
            assert!(routes.contains(*listed), "{listed}");
        }
        for listed in INTERNAL {
            assert!(routes.iter().any(|route| route.starts_with(*listed)), "{listed}");
        }
    }
}
