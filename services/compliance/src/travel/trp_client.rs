//! Sends TRP messages to counterparty VASPs over mutual TLS. Only the certificates' public keys
//! matter, which compliance officers have verified and pinned.

use super::trp::VERSION;
use crate::reasons;
use reqwest::StatusCode;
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
use strongroom_domain::Digest;
use strongroom_http::read_body;
use strongroom_secrets::Secret;
use strongroom_transport::{connecting_with_certificate, listening_with_certificate};
use strongroom_worker::StepError;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a response, in bytes.
const MAX_RESPONSE_BYTES: usize = 64 * 1024;

/// A TRP client that authenticates with this institution's TLS certificate and private key.
pub struct TrpClient {
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    TrpClient: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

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

    /// Sends a message to the peer with this TLS key, and returns the response body. Retrying with
    /// the same `request` ID is harmless.
    ///
    /// Network errors and HTTP 408, 429 and 5xx are reported as [`StepError::Unavailable`], and
    /// other error statuses as [`StepError::Failed`].
    pub async fn send(
        &self,
        tls_key: Digest,
        url: &str,
        request: &str,
        body: &Value,
    ) -> Result<Value, StepError> {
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
        let message = http.post(url).header("api-version", VERSION);
        let response = message.header("request-identifier", request).json(body).send().await;
        let response = response.map_err(|error| unavailable(&error.without_url()))?;
        let status = response.status();
        let bytes =
            read_body(response, MAX_RESPONSE_BYTES).await.map_err(|error| unavailable(&error))?;
        let bytes = bytes.ok_or_else(|| {
            StepError::Failed(reasons::counterparty_response_too_large(MAX_RESPONSE_BYTES))
        })?;
        if status.is_success() {
            return Ok(serde_json::from_slice(&bytes).unwrap_or_default());
        }
        let reason = reasons::counterparty_http_error(status.as_u16());
        let worth_repeating = [StatusCode::TOO_MANY_REQUESTS, StatusCode::REQUEST_TIMEOUT];
        Err(if status.is_server_error() || worth_repeating.contains(&status) {
            StepError::Unavailable(reason)
        } else {
            StepError::Failed(reason)
        })
    }
}
