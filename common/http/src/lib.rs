//! Outbound HTTP with safe defaults. Node clients have their own transport in `chains/rpc`.

use std::{env, fs, sync::LazyLock, time::Duration};

use reqwest::{Certificate, Client, ClientBuilder, redirect::Policy};

/// The CA certificates in the PEM file that `SSL_CERT_FILE` names. An unreadable file adds none, so
/// connections that need them fail.
static PRIVATE_ROOTS: LazyLock<Vec<Certificate>> = LazyLock::new(|| {
    let pem = env::var_os("SSL_CERT_FILE").and_then(|path| fs::read(path).ok());
    pem.and_then(|pem| Certificate::from_pem_bundle(&pem).ok()).unwrap_or_default()
});

/// Returns a builder that ignores proxy settings and follows no redirects. A proxy or a redirect
/// target would receive the request's secrets, and could forge the response. The caller must set a
/// timeout.
///
/// It trusts the built-in public CAs, and those in the file that `SSL_CERT_FILE` names.
pub fn direct_builder() -> ClientBuilder {
    builder_trusting(PRIVATE_ROOTS.clone())
}

/// Like [`direct_builder`], but trusts only the CAs in `roots`.
pub fn pinned_builder(roots: Vec<Certificate>) -> ClientBuilder {
    builder_trusting(roots).tls_built_in_root_certs(false)
}

fn builder_trusting(roots: Vec<Certificate>) -> ClientBuilder {
    let builder = Client::builder().no_proxy().redirect(Policy::none());
    roots.into_iter().fold(builder, ClientBuilder::add_root_certificate)
}

/// Builds a [direct](direct_builder) client with a timeout for whole requests. Fails if TLS can't
/// be initialized.
pub fn direct_client(timeout: Duration) -> reqwest::Result<Client> {
    // Some price sources reject requests without a user agent.
    direct_builder().timeout(timeout).user_agent("strongroom").build()
}

/// Reads a response body, or returns `None` if it exceeds `max_bytes`. Errors omit the URL, which
/// may be secret.
pub async fn read_body(
    mut response: reqwest::Response,
    max_bytes: usize,
) -> reqwest::Result<Option<Vec<u8>>> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(reqwest::Error::without_url)? {
        body.extend_from_slice(&chunk);
        if body.len() > max_bytes {
            return Ok(None);
        }
    }
    Ok(Some(body))
}
