//! Compares everything that a mirror (a read replica that verifies the event log) and the custody
//! server publish. Only the field `unverified`, which holds what the log can't prove, may differ.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use strongroom_api::rest::public_document;
use strongroom_harness::prelude::*;
use strongroom_sandbox::{
    deployment::{Client, Deployment, Mirror},
    journey::text,
};

use super::list;

/// The routes whose responses belong to one host. A receipt has that host's newest checkpoint.
const HOST_SPECIFIC: [&str; 3] = ["/mirror", "/postings/{id}/receipt", "/webhook-endpoints"];
/// How many objects of each collection are also read individually.
const SAMPLES: usize = 4;

/// Asserts that both return the same objects and events, apart from `unverified`. Every collection
/// must have some.
pub(super) fn assert_identical(strongroom: &Deployment, mirror: &Mirror) {
    // Some responses name the caller, so the same user asks both.
    let user = &strongroom.staff.institution.initiator.id;
    let token = mirror.issue_token("initiator", &["--role", "initiator", "--user", user]);
    let api = Client::new(&mirror.url(), &token);
    // The comparison counts only if the log didn't grow meanwhile.
    let (served, mirrored) = loop {
        let head = mirror.await_head();
        let both = (read_all(&strongroom.staff.initiator()), read_all(&api));
        if mirror.await_head() == head {
            break both;
        }
    };
    for (request, response) in &served {
        assert_eq!(mirrored.get(request), Some(response), "{request}");
    }
    assert_eq!(served.len(), mirrored.len());
}

/// Reads every public route of the OpenAPI document. Returns the responses by request.
fn read_all(api: &Client) -> BTreeMap<String, Value> {
    let paths = public_document()["paths"].as_object().unwrap().iter();
    let routes = paths.filter(|(_, methods)| methods["get"].is_object());
    let mut routes: Vec<_> = routes.map(|(path, _)| path.trim_start_matches("/api/v1")).collect();
    routes.retain(|route| !HOST_SPECIFIC.iter().any(|own| route.starts_with(own)));
    let mut responses = BTreeMap::new();
    for collection in routes.iter().filter(|route| !route.contains("{id}")) {
        let objects = list(api, collection);
        assert!(!objects.is_empty(), "{collection} is empty, so it can't be compared");
        let prefix = format!("{collection}/{{id}}");
        for route in routes.iter().filter(|route| route.starts_with(&prefix)) {
            for object in objects.iter().rev().take(SAMPLES) {
                let path = route.replace("{id}", &text(object, "id"));
                let response = api.get(&path);
                let code = response.body["code"].clone();
                let body = if response.status == 200 { response.body } else { code };
                responses.insert(path, json!([response.status, body]));
            }
        }
        let query = graphql_query(collection, &objects[0]);
        let data = api.graphql(&query);
        responses.insert(query, data);
        let numbered = objects.into_iter().enumerate();
        responses
            .extend(numbered.map(|(index, object)| (format!("{collection} #{index}"), object)));
    }
    responses.values_mut().for_each(remove_unverified);
    responses
}

/// Returns a query for a collection, with every field for which `sample` has a scalar.
fn graphql_query(collection: &str, sample: &Value) -> String {
    let is_scalar = |value: &Value| value.is_string() || value.is_number() || value.is_boolean();
    let fields = sample.as_object().unwrap().iter().filter(|(_, value)| is_scalar(value));
    let fields: Vec<_> = fields.map(|(name, _)| camel_case(name)).collect();
    let route = &public_document()["paths"][format!("/api/v1{collection}")]["get"];
    let mut parameters = route["parameters"].as_array().into_iter().flatten();
    let limit = if parameters.any(|it| it["name"] == "limit") { "(limit: 20)" } else { "" };
    let collection = camel_case(collection.trim_start_matches('/'));
    format!("{{ {collection}{limit} {{ data {{ {} }} }} }}", fields.join(" "))
}

fn camel_case(name: &str) -> String {
    let mut words = name.split(['_', '-']);
    let first = words.next().unwrap().to_owned();
    words.fold(first, |text, word| {
        let (initial, rest) = word.split_at(1);
        text + &initial.to_uppercase() + rest
    })
}

fn remove_unverified(value: &mut Value) {
    if let Some(object) = value.as_object_mut() {
        object.remove("unverified");
        object.values_mut().for_each(remove_unverified);
    } else if let Some(items) = value.as_array_mut() {
        items.iter_mut().for_each(remove_unverified);
    }
}
