//! `/proof-of-reserves`: the page on which a client verifies that a proof of reserves includes
//! their balances.
//!
//! The page is the standalone file `tools/verify/check_reserves.html` with one proof embedded, so
//! it works the same when it is served, exported or saved. It needs signing in unless the operator
//! sets `public_reserves`.

use axum::{
    extract::{Query, State},
    http::header::CONTENT_SECURITY_POLICY,
    response::{Html, IntoResponse},
};
use serde::Deserialize;
use serde_json::json;
use strongroom_api::{
    application::{Application, PublishedProof},
    rest::Problem,
};
use uuid::Uuid;

use crate::frame::is_test_deployment;

const PAGE: &str = include_str!("../../../tools/verify/check_reserves.html");
const TEST_BANNER: &str = include_str!("../../templates/test-banner.html");
/// The start of the element that holds the proof. In the bare file, its content is `null`.
const PROOF_ELEMENT: &str = r#"<script type="application/json" id="published">"#;

/// Returns the standalone page with `proof` embedded.
pub fn standalone_page(proof: &PublishedProof) -> String {
    embed(PAGE, proof)
}

fn embed(page: &str, proof: &PublishedProof) -> String {
    // Otherwise a string with `</script>` could end the element.
    let proof = json!(proof).to_string().replace('<', "\\u003c");
    page.replacen(&format!("{PROOF_ELEMENT}null"), &format!("{PROOF_ELEMENT}{proof}"), 1)
}

#[derive(Deserialize)]
pub(crate) struct ProofQuery {
    /// The proof's number. Default: the newest that has been exported.
    epoch: Option<u32>,
}

pub(crate) async fn page(
    State(application): State<Application>,
    Query(ProofQuery { epoch }): Query<ProofQuery>,
) -> Result<impl IntoResponse, Problem> {
    let nonce = Uuid::new_v4().simple();
    let mut page = PAGE
        .replace("<script>", &format!("<script nonce=\"{nonce}\">"))
        .replace("<style>", &format!("<style nonce=\"{nonce}\">"));
    if application.bus().read(is_test_deployment) {
        page = page.replacen("<main>", &format!("{TEST_BANNER}<main>"), 1);
    }
    if let Some(proof) = application.published_proof(epoch).await? {
        page = embed(&page, &proof);
    }
    // Without `connect-src`, the page can neither upload the client's file nor call the API.
    let policy = format!(
        "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'nonce-{nonce}'; img-src data:; \
         form-action 'none'; frame-ancestors 'none'; base-uri 'none'"
    );
    Ok(([(CONTENT_SECURITY_POLICY, policy)], Html(page)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_verifies_receipts_like_the_console() {
        let module = include_str!("../assets/receipt.js");
        let (_comment, code) = module.split_once("\n\n").unwrap();
        assert!(PAGE.contains(&code.replace("export ", "")), "copy receipt.js into the page");
        assert!(!PAGE.contains("innerHTML") && !PAGE.contains("fetch("));
    }

    #[test]
    fn an_embedded_proof_cannot_end_its_element() {
        let policy = "</script><script>alert(1)".to_owned();
        let proof = PublishedProof { receipts: String::new(), policy, decimals: [].into() };
        let page = standalone_page(&proof);
        assert!(page.contains("alert(1)"));
        assert_eq!(page.matches("</script>").count(), PAGE.matches("</script>").count());
    }
}
