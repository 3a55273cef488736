//! The server's certificate and private key, and its TLS configuration for one signer.

use rustls::{
    ClientConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use std::sync::Arc;
use strongroom_domain::Digest;
use strongroom_signer_connection::{accept_if, connecting};

/// The certificate that signers expect from the server, and its key. No `Debug`, because the key is
/// secret.
#[derive(Clone)]
pub struct ClientIdentity {
    certificate: CertificateDer<'static>,
    key: Arc<PrivateKeyDer<'static>>,
}

/// Why a certificate or key can't be used. Never contains the input.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TlsError {
    #[error("no certificate: expected one PEM block CERTIFICATE")]
    Certificate,
    #[error("no private key: expected one PEM block PRIVATE KEY")]
    Key,
    #[error("TLS can't be set up with the server's certificate and key: {0}")]
    Setup(String),
}

impl ClientIdentity {
    /// Reads the PEM text of one certificate and of its private key.
    pub fn from_pem(certificate: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|_quotes| TlsError::Key)?;
        Ok(Self { certificate: read_certificate(certificate)?, key: Arc::new(key) })
    }

    /// Reads the DER form of one certificate and of its private key (PKCS #8).
    pub fn from_der(certificate: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let key = PrivateKeyDer::try_from(key).map_err(|_quotes| TlsError::Key)?.clone_key();
        Ok(Self { certificate: CertificateDer::from(certificate.to_vec()), key: Arc::new(key) })
    }
}

/// Reads the first certificate of a PEM text.
fn read_certificate(pem: &[u8]) -> Result<CertificateDer<'static>, TlsError> {
    CertificateDer::from_pem_slice(pem).map_err(|_quotes| TlsError::Certificate)
}

/// Accepts only a peer whose certificate has the SHA-256 `pinned`, and that has its private key.
pub(super) fn client_config(
    identity: &ClientIdentity,
    pinned: Digest,
) -> Result<Arc<ClientConfig>, TlsError> {
    let certificate = identity.certificate.clone();
    let key = identity.key.clone_key();
    connecting(certificate, key, accept_if(move |shown| Digest::of(shown) == pinned))
        .map(Arc::new)
        .map_err(|error| TlsError::Setup(error.to_string()))
}

#[cfg(test)]
mod tests;
