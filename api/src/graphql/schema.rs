//! Generates the GraphQL schema from the OpenAPI document: a type for each schema, and a field for
//! each operation. Types also have fields for the operations that take one of their IDs, such as a
//! wallet's deposits.

use std::sync::Arc;

use async_graphql::dynamic::{Field, FieldFuture, Object, Scalar, Schema, SchemaBuilder};
use axum::{Router, http::Method};
use serde_json::Value;

use super::{
    openapi::{self, camel_case, fields, text},
    operation::{Operation, operations},
    subscription,
};

/// Returns the schema, and the names of the fields that return lists.
pub(super) fn schema(document: &Value, router: &Router) -> (SchemaBuilder, Vec<String>) {
    let operations = operations(document);
    let root = |name: &str, is_query: bool| {
        let matching =
            operations.iter().filter(|operation| (operation.method == Method::GET) == is_query);
        matching.fold(Object::new(name), |root, operation| {
            root.field(operation.field(operation.name.clone(), router, None))
        })
    };
    let query = root("Query", true);
    let mutation = root("Mutation", false);
    let events = subscription::subscriptions();
    let (mutation_name, events_name) = (mutation.type_name(), events.type_name());
    let mut schema = Schema::build(query.type_name(), Some(mutation_name), Some(events_name))
        .register(Scalar::new(openapi::JSON).description("JSON of any form."));
    schema = schema.register(query).register(mutation).register(events);
    schema = openapi::enums().fold(schema, SchemaBuilder::register);
    let components = document.get("components").unwrap_or(&Value::Null);
    for (name, described) in fields(components, "schemas") {
        if fields(described, "properties").next().is_some() {
            schema = schema.register(object(document, name, described, &operations, router));
        } else if let Some(union) = openapi::union(name, described) {
            schema = schema.register(union);
        }
    }
    let lists = operations.iter().filter(|operation| operation.is_list());
    let lists = lists.map(|operation| operation.name.clone()).collect();
    (schema, lists)
}

fn object(
    document: &Value,
    name: &str,
    described: &Value,
    operations: &[Arc<Operation>],
    router: &Router,
) -> Object {
    let mut object = Object::new(name).description(text(described, "description"));
    for (property, schema) in fields(described, "properties") {
        let is_always = openapi::has_always(described, property, schema);
        object = object.field(property_field(document, property, schema, is_always));
        if text(schema, "format") != "uuid" {
            continue;
        }
        for operation in operations {
            let Some(inherited) = operation.inherited(name, property) else { continue };
            let mut properties = fields(described, "properties");
            let is_taken = properties.any(|(name, _)| camel_case(name) == operation.name);
            let suffix = if is_taken { "Object" } else { "" };
            let name = format!("{}{suffix}", operation.name);
            object = object.field(operation.field(name, router, Some(inherited)));
        }
    }
    object
}

fn property_field(document: &Value, name: &str, schema: &Value, is_always: bool) -> Field {
    let kind = openapi::not_null_if(is_always, openapi::output(document, schema));
    let key = name.to_owned();
    let own = kind.clone();
    let field = Field::new(camel_case(name), kind, move |context| {
        let object = context.parent_value.try_downcast_ref::<Value>();
        let value = object.map(|object| object.get(&key).cloned().unwrap_or_default());
        let value = value.map(|value| openapi::value(&own, value));
        FieldFuture::new(async move { value })
    });
    field.description(openapi::description(schema))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use async_graphql::dynamic::Schema;

    use super::{Router, camel_case, fields, schema};
    use crate::{op::Audience, rest::document};

    fn generated() -> Schema {
        schema(document(), &Router::new()).0.finish().unwrap()
    }

    #[test]
    fn graphql_offers_every_published_operation_that_returns_no_bytes() {
        let schema = generated();
        let mut names = BTreeSet::new();
        let types = &schema.registry().types;
        for (path, methods) in fields(document(), "paths") {
            for (method, operation) in methods.as_object().unwrap() {
                let name = camel_case(operation["operationId"].as_str().unwrap());
                let left_out = Audience::for_route(method, path) == Some(Audience::Internal)
                    || path.starts_with("/tile/");
                let root = if method == "get" { "Query" } else { "Mutation" };
                let is_offered = types[root].field_by_name(&name).is_some();
                assert_eq!(is_offered, !left_out, "{method} {path}: {name}");
                assert!(names.insert(name), "{method} {path} has the name of another operation");
            }
        }
    }

    #[test]
    fn a_column_with_another_projections_key_can_be_followed() {
        let schema = generated();
        let types = &schema.registry().types;
        for (name, field) in [
            ("Account", "transactions"),
            ("Wallet", "deposits"),
            ("Wallet", "key"),
            ("Transaction", "account"),
            ("Transaction", "approval"),
            ("Deposit", "wallet"),
            ("Refusal", "transactionObject"),
        ] {
            assert!(types[name].field_by_name(field).is_some(), "{name}.{field}");
        }
        // The filter `address` takes the text, not the object's ID.
        assert!(types["Address"].field_by_name("deposits").is_none());
        let transactions = types["Account"].field_by_name("transactions").unwrap();
        assert!(
            transactions.args.contains_key("state") && !transactions.args.contains_key("accountId")
        );
    }

    #[test]
    fn a_column_with_fixed_values_is_an_enum_in_results_and_filters() {
        let schema = generated();
        let types = &schema.registry().types;
        assert_eq!(types["Deposit"].field_by_name("state").unwrap().ty, "DepositState!");
        let deposits = types["Query"].field_by_name("deposits").unwrap();
        assert_eq!(deposits.args["state"].ty, "DepositState");
    }

    #[test]
    fn a_value_that_can_be_missing_is_null() {
        let schema = generated();
        let field_of = |field| schema.registry().types["Transaction"].field_by_name(field).unwrap();
        assert_eq!(
            (field_of("amount").ty.as_str(), field_of("paid").ty.as_str()),
            ("String!", "String")
        );
    }
}
