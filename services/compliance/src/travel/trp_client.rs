//! Sends TRP messages to counterparty VASPs over mutual TLS. Only the certificates' public keys
//! matter, which compliance officers have verified and pinned.

use super::trp::TrpMessage;
use crate::reasons;
use reqwest::{StatusCode, header::CONTENT_TYPE};
use rustls::{
    ServerConfig,
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{self, PemObject as _},
    },
    server::ParsedCertificate,
};
use serde_json::Value;
use std::{fmt::Display, sync::Arc, time::Duration};
use strongroom_domain::{Digest, Reason, counterparties::Counterparty};
use strongroom_http::read_body;
use strongroom_secrets::Secret;
use strongroom_transport::{connecting_with_certificate, listening_with_certificate};
use strongroom_worker::StepError;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a response, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 * 1024;

/// How much of a counterparty's explanation is kept.
const MAX_EXPLANATION_CHARS: usize = 1_000;

/// A TRP client that authenticates with this institution's TLS certificate and private key.
pub struct TrpClient {
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    TrpClient: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// An HTTP error with which a counterparty's server rejects a message for good.
pub(super) struct TrpRefusal {
    pub(super) reason: Reason,
    /// The start of the response. It may quote personal data, so it must never be logged.
    pub(super) explanation: String,
}

/// Why this institution's TLS certificate or private key could not be parsed.
#[derive(Debug, thiserror::Error)]
pub enum TlsIdentityError {
    /// The certificate isn't valid PEM.
    #[error("the certificate is not valid PEM: {0}")]
    Certificate(pem::Error),
    /// The private key isn't valid PEM.
    #[error("the certificate's private key is not valid PEM: {0}")]
    Key(pem::Error),
}

/// Returns the SHA-256 of a certificate's public key (`SubjectPublicKeyInfo`), or `None` if it
/// can't be parsed.
pub fn key_of(certificate: &CertificateDer<'_>) -> Option<Digest> {
    let parsed = ParsedCertificate::try_from(certificate).ok()?;
    Some(Digest::sha256(parsed.subject_public_key_info().as_ref()))
}

impl TrpClient {
    /// Parses a PEM certificate and its private key.
    pub fn new(certificate: &[u8], key: &Secret) -> Result<Self, TlsIdentityError> {
        let certificate = CertificateDer::from_pem_slice(certificate);
        let key = PrivateKeyDer::from_pem_slice(key.expose());
        Ok(Self {
            certificate: certificate.map_err(TlsIdentityError::Certificate)?,
            key: key.map_err(TlsIdentityError::Key)?,
        })
    }

    /// Returns the key hash that counterparty VASPs verify before they admit this institution.
    pub fn tls_key(&self) -> Option<Digest> {
        key_of(&self.certificate)
    }

    /// Returns a TLS server configuration that accepts any peer with a client certificate.
    pub fn listening(&self) -> Result<Arc<ServerConfig>, rustls::Error> {
        let accept = Arc::new(|certificate: &CertificateDer<'_>, _: &[CertificateDer<'_>]| {
            key_of(certificate).is_some()
        });
        listening_with_certificate(self.certificate.clone(), self.key.clone_key(), accept)
    }

    /// Sends a message to a counterparty, and returns the response body. Retrying with
    /// the same `request` ID is harmless.
    ///
    /// Network errors and HTTP 408, 429 and 5xx are reported as [`StepError::Unavailable`], and
    /// other error statuses as a [`TrpRefusal`].
    pub(super) async fn send(
        &self,
        &Counterparty { tls_key, protocol, .. }: &Counterparty,
        url: &str,
        request: &str,
        message: &TrpMessage,
    ) -> Result<Result<Value, TrpRefusal>, StepError> {
        let unavailable = |error: &dyn Display| {
            StepError::Unavailable(reasons::counterparty_request_failed().with_diagnostic(error))
        };
        let accept = Arc::new(move |certificate: &CertificateDer<'_>, _: &[CertificateDer<'_>]| {
            key_of(certificate) == Some(tls_key)
        });
        let tls =
            connecting_with_certificate(self.certificate.clone(), self.key.clone_key(), accept);
        let tls = tls.map_err(|error| unavailable(&error))?;
        let http = strongroom_http::direct_builder().use_preconfigured_tls(tls);
        let http = http.timeout(TIMEOUT).build();
        let http = http.map_err(|error| unavailable(&error))?;
        let body = message.encode().map_err(StepError::failed)?;
        let post = http.post(url).header(CONTENT_TYPE, "application/json").body(body);
        let post = post.header("api-version", protocol.name());
        let response = post.header("request-identifier", request).send().await;
        let response = response.map_err(|error| unavailable(&error.without_url()))?;
        let status = response.status();
        let bytes =
            read_body(response, MAX_RESPONSE_BYTES).await.map_err(|error| unavailable(&error))?;
        let bytes = bytes.ok_or_else(|| {
            StepError::Failed(reasons::counterparty_response_too_large(MAX_RESPONSE_BYTES))
        })?;
        if status.is_success() {
            return Ok(Ok(serde_json::from_slice(&bytes).unwrap_or_default()));
        }
        let reason = reasons::counterparty_http_error(status.as_u16());
        let worth_repeating = [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT];
        if status.is_server_error() || worth_repeating.contains(&status) {
            return Err(StepError::Unavailable(reason));
        }
        let explanation =
            String::from_utf8_lossy(&bytes).trim().chars().take(MAX_EXPLANATION_CHARS).collect();
        Ok(Err(TrpRefusal { reason, explanation }))
    }
}
