//! The published API descriptions: both OpenAPI documents, the GraphQL schema and the reference
//! page. `make regenerate` rewrites the checked-in files.

use std::collections::BTreeSet;

use serde_json::Value;
use strongroom_api::{
    graphql::sdl,
    op::Audience,
    rest::{admin_document, document, public_document},
};
use strongroom_testkit::golden::Golden;

use crate::home::ServerHome;

/// The methods and paths of a document.
fn routes(described: &Value) -> BTreeSet<(String, String)> {
    let mut found = BTreeSet::new();
    for (path, methods) in described["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            found.insert((method.to_uppercase(), path.replace("{*", "{")));
        }
    }
    found
}

#[test]
fn golden_checked_in_files_are_up_to_date() {
    for (name, current) in [
        ("openapi.json", format!("{:#}\n", public_document())),
        ("openapi-admin.json", format!("{:#}\n", admin_document())),
        ("schema.graphql", sdl().unwrap()),
    ] {
        Golden::new(format!("docs/reference/{name}")).check(&current);
    }
}

#[test]
fn each_document_has_exactly_the_operations_of_its_audience() {
    for (audience, published) in
        [(Audience::Public, public_document()), (Audience::Admin, admin_document())]
    {
        let mut expected = routes(document());
        expected.retain(|(method, path)| Audience::for_route(method, path) == Some(audience));
        assert_eq!(routes(published), expected, "{audience:?}");
    }
    let schemas = &public_document()["components"]["schemas"];
    assert!(schemas.get("Transaction").is_some() && schemas.get("PolicyDocument").is_none());
}

/// `scripts/validate-openapi` runs the generators themselves.
#[tokio::test]
async fn generators_of_clients_can_read_the_served_documents() {
    let home = ServerHome::new();
    let server = home.serve().await;
    for (path, title) in
        [("/api/v1/openapi.json", "Strongroom"), ("/api/v1/openapi-admin.json", "Strongroom admin")]
    {
        let served_document = server.send("GET", path, &[], "").await.body;
        assert_eq!(served_document["openapi"], "3.0.3");
        assert_eq!(served_document["info"]["title"], title);
        let text = served_document.to_string();
        for reference in text.split("\"$ref\":\"#").skip(1) {
            let (pointer, _) = reference.split_once('"').unwrap();
            assert!(served_document.pointer(pointer).is_some(), "{path}: {pointer} is missing");
        }
        for only_ours in ["{*", "\"null\"", "\"examples\":", "\"identifier\":"] {
            assert!(!text.contains(only_ours), "generators don't understand {only_ours}");
        }
    }
    server.stop().await;
}

#[tokio::test]
async fn the_reference_page_shows_the_public_operations_without_a_sign_in() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let page = server.raw("/reference", None).await;
    server.stop().await;
    assert_eq!(page.status, 200);
    let html = page.text();
    for (method, path) in routes(document()) {
        let is_public = Audience::for_route(&method, &path) == Some(Audience::Public);
        let heading = format!("<h3><code>{method} {path}</code></h3>");
        assert_eq!(html.contains(&heading), is_public, "{method} {path}");
    }
    for link in html.split("href=\"#").skip(1) {
        let (id, _) = link.split_once('"').unwrap();
        assert!(html.contains(&format!("id=\"{id}\"")), "nothing has the id {id}");
    }
}
