//! The part of `check` that reports what the `expiry` job raises alerts for. It works whether or not
//! the service is running.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use futures::future::join_all;
use strongroom_api::names::UserNames;
use strongroom_domain::reason::ReasonRenderer;
use strongroom_expiry::{Lifetime, TlsEndpoint};
use strongroom_service::clock;

/// Returns the date of the next expiry among `lifetimes` and the certificates of `endpoints`.
///
/// # Errors
///
/// Has a line for each one that is due for renewal, and for each certificate that can't be read.
pub async fn check_expiry(
    mut lifetimes: Vec<Lifetime>,
    endpoints: &BTreeSet<TlsEndpoint>,
    names: &UserNames,
) -> Result<String> {
    let mut unreadable = Vec::new();
    let certificates = join_all(endpoints.iter().map(TlsEndpoint::certificate)).await;
    for (endpoint, certificate) in endpoints.iter().zip(certificates) {
        match certificate {
            Ok(lifetime) => lifetimes.push(lifetime),
            Err(error) => unreadable.push(format!(
                "this host can't read the TLS certificate of {endpoint}, so no alert would precede \
                 its expiry: {error}"
            )),
        }
    }
    lifetimes.sort_by_key(|lifetime| lifetime.ends_at);
    let (now, renderer) = (clock::now(), ReasonRenderer::default().with_user_names(names));
    let due = lifetimes.iter().filter_map(|lifetime| lifetime.warning(now));
    let warnings: Vec<_> = due.map(|reason| renderer.message(&reason)).chain(unreadable).collect();
    ensure!(warnings.is_empty(), "{}", warnings.join("\n"));
    Ok(match lifetimes.iter().find(|lifetime| lifetime.ends_at > now) {
        Some(next) => {
            format!("nothing is due, and the next is on {:.10}", next.ends_at.to_string())
        }
        None => "nothing is due".to_owned(),
    })
}
