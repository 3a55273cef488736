//! URLs to which a program may send what nobody else must read or change.

use url::Url;

/// Reads a URL with https, or with http on this machine, and without a user and password.
pub fn confidential_url(text: &str) -> Option<Url> {
    let url: Url = text.parse().ok()?;
    let here = matches!(url.host_str(), Some("127.0.0.1" | "[::1]" | "localhost"));
    let is_confidential = url.scheme() == "https" || (url.scheme() == "http" && here);
    (is_confidential && url.username().is_empty() && url.password().is_none()).then_some(url)
}
