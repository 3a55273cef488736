//! Splits the OpenAPI document by the [`Audience`] that each route declares.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::operations::TABLE;
use crate::op::Audience;

impl Audience {
    /// Returns the audience of a route, or `None` if no operation has it. The method can be in upper
    /// or lower case, and a wildcard can be `{*name}` or, as in the published documents, `{name}`.
    pub fn for_route(method: &str, path: &str) -> Option<Self> {
        let mut routes = TABLE.iter().flat_map(|operation| &operation.routes);
        let found = routes.find(|route| {
            route.method.eq_ignore_ascii_case(method)
                && without_asterisks(&route.path).eq(without_asterisks(path))
        });
        found.map(|route| route.audience)
    }

    /// Removes the operations of other audiences from an OpenAPI document, and the schemas that
    /// only they reference.
    pub(super) fn restrict(self, document: &mut Value) {
        if let Some(Value::Object(paths)) = document.get_mut("paths") {
            paths.retain(|path, methods| {
                let Value::Object(methods) = methods else { return false };
                methods.retain(|method, _| Self::for_route(method, path) == Some(self));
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

fn without_asterisks(path: &str) -> impl Iterator<Item = u8> {
    path.bytes().filter(|byte| *byte != b'*')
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
    use super::Audience;

    #[test]
    fn each_route_has_its_declared_audience() {
        for (method, path, audience) in [
            ("POST", "/api/v1/wallets", Audience::Public),
            ("GET", "/api/v1/wallets/{id}", Audience::Public),
            ("POST", "/api/v1/wallets/{id}/addresses", Audience::Public),
            ("POST", "/api/v1/approvals/{id}", Audience::Public),
            ("POST", "/api/v1/approvals/{id}/veto", Audience::Admin),
            ("POST", "/api/v1/approvals", Audience::Admin),
            ("GET", "/api/v1/screenings", Audience::Admin),
            ("GET", "/api/v1/wallets/{id}/details", Audience::Admin),
            ("get", "/tile/entries/{index}", Audience::Admin),
            ("GET", "/checkpoint", Audience::Admin),
            ("POST", "/api/v1/screenings", Audience::Internal),
            ("POST", "/api/v1/approvals/{id}/relay", Audience::Internal),
            ("POST", "/api/v1/sign-in/passkey/finish", Audience::Internal),
        ] {
            assert_eq!(Audience::for_route(method, path), Some(audience), "{method} {path}");
        }
    }
}
