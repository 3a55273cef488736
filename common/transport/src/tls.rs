//! Mutual TLS 1.3 with pinned keys instead of certificate authorities.
//!
//! The server, the signers and the Lightning gate (the service that guards a Lightning node) know
//! each other's public keys, and only use the X25519MLKEM768 key exchange. Third-party peers need
//! certificates, and may not support that key exchange. Host names and validity periods are never
//! checked.

mod hybrid;
mod key;

use std::{fmt, io, sync::Arc};

use rustls::{
    AlertDescription, CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct,
    DistinguishedName, Error, ServerConfig, SignatureScheme,
    client::{
        AlwaysResolvesClientRawPublicKeys, Resumption, WantsClientCert,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, ring, verify_tls13_signature, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime},
    server::{
        AlwaysResolvesServerRawPublicKeys, WantsServerCert,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    version::TLS13,
};

use hybrid::X25519MlKem768;
pub use key::{TlsKey, read_public_key};

/// The name that the server sends to signers as SNI. It has no effect.
pub const TLS_NAME: &str = "strongroom-signer";

/// A callback that decides whether to accept the peer's certificate. Its second argument is the
/// rest of the chain that the peer sent. The peer must still prove that it holds the private key.
pub type Accept = Arc<dyn Fn(&CertificateDer<'_>, &[CertificateDer<'_>]) -> bool + Send + Sync>;

/// Returns a client configuration that connects only to the holder of the Ed25519 key `pinned`.
pub fn connecting(key: &TlsKey, pinned: [u8; 32]) -> Result<ClientConfig, Error> {
    let verifier = PeerVerifier::for_keys(hybrid_only(), move |shown| shown == pinned);
    let resolver = Arc::new(AlwaysResolvesClientRawPublicKeys::new(key.for_rustls()));
    Ok(without_resumption(client_builder(verifier)?.with_client_cert_resolver(resolver)))
}

/// Returns the listener configuration of a signer or gate. It only accepts clients whose Ed25519
/// key satisfies `is_pinned`.
pub fn listening(
    key: &TlsKey,
    is_pinned: impl Fn([u8; 32]) -> bool + Send + Sync + 'static,
) -> Result<Arc<ServerConfig>, Error> {
    let verifier = PeerVerifier::for_keys(hybrid_only(), is_pinned);
    let resolver = Arc::new(AlwaysResolvesServerRawPublicKeys::new(key.for_rustls()));
    Ok(without_tickets(server_builder(verifier)?.with_cert_resolver(resolver)))
}

/// Returns the configuration for connecting to a counterparty VASP.
pub fn connecting_with_certificate(
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
    accept: Accept,
) -> Result<ClientConfig, Error> {
    let builder = client_builder(PeerVerifier::for_certificates(accept))?;
    Ok(without_resumption(builder.with_client_auth_cert(vec![certificate], key)?))
}

/// Returns the configuration for accepting connections from counterparty VASPs.
pub fn listening_with_certificate(
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
    accept: Accept,
) -> Result<Arc<ServerConfig>, Error> {
    let builder = server_builder(PeerVerifier::for_certificates(accept))?;
    Ok(without_tickets(builder.with_single_cert(vec![certificate], key)?))
}

/// Returns the configuration of a client without a certificate. It only accepts a server that holds
/// the private key of `pinned`.
pub fn anonymous(pinned: CertificateDer<'static>) -> Result<ClientConfig, Error> {
    let accept: Accept = Arc::new(move |shown, others| others.is_empty() && **shown == *pinned);
    let builder = client_builder(PeerVerifier::for_certificates(accept))?;
    Ok(without_resumption(builder.with_no_client_auth()))
}

/// Rewords a failed handshake between server and signer for operators. A man-in-the-middle can
/// cause these errors too.
pub fn explain_handshake(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(
            Error::PeerIncompatible(_) | Error::AlertReceived(AlertDescription::HandshakeFailure),
        ) => io::Error::other(format!(
            "the programs' versions differ, or another program has this address: install the \
             same release on both sides ({error})"
        )),
        Some(Error::InvalidCertificate(_)) => io::Error::other(format!(
            "the peer's key doesn't match the governance configuration or the pinned key ({error})"
        )),
        _ => error,
    }
}

#[expect(deprecated, reason = "it lacks a post-quantum key exchange, which its callers add")]
fn classical() -> CryptoProvider {
    ring::default_provider()
}

/// Returns a provider with only the hybrid key exchange, so that an attacker can't downgrade it.
fn hybrid_only() -> CryptoProvider {
    CryptoProvider { kx_groups: vec![&X25519MlKem768], ..classical() }
}

fn hybrid_first() -> CryptoProvider {
    let mut provider = classical();
    provider.kx_groups.insert(0, &X25519MlKem768);
    provider
}

fn client_builder(
    verifier: PeerVerifier,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
    let builder = ClientConfig::builder_with_provider(Arc::clone(&verifier.provider));
    let builder = builder.with_protocol_versions(&[&TLS13])?;
    Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)))
}

fn server_builder(
    verifier: PeerVerifier,
) -> Result<ConfigBuilder<ServerConfig, WantsServerCert>, Error> {
    let builder = ServerConfig::builder_with_provider(Arc::clone(&verifier.provider));
    Ok(builder.with_protocol_versions(&[&TLS13])?.with_client_cert_verifier(Arc::new(verifier)))
}

/// Disables resumption, so that the peer proves possession of its key on every connection.
fn without_resumption(mut config: ClientConfig) -> ClientConfig {
    config.resumption = Resumption::disabled();
    config
}

/// Disables session tickets, so that no client can resume, and early data, which could be replayed.
fn without_tickets(mut config: ServerConfig) -> Arc<ServerConfig> {
    config.send_tls13_tickets = 0;
    config.max_early_data_size = 0;
    Arc::new(config)
}

/// Checks the peer's key or certificate, and verifies that the peer holds the private key.
struct PeerVerifier {
    accept: Accept,
    provider: Arc<CryptoProvider>,
    /// With raw public keys, rustls passes a key wherever its API has a certificate.
    has_raw_keys: bool,
}

impl fmt::Debug for PeerVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PeerVerifier")
    }
}

impl PeerVerifier {
    fn for_keys(
        provider: CryptoProvider,
        is_pinned: impl Fn([u8; 32]) -> bool + Send + Sync + 'static,
    ) -> Self {
        let accept: Accept = Arc::new(move |shown, others| {
            others.is_empty() && read_public_key(shown).is_some_and(&is_pinned)
        });
        Self { accept, provider: Arc::new(provider), has_raw_keys: true }
    }

    fn for_certificates(accept: Accept) -> Self {
        Self { accept, provider: Arc::new(hybrid_first()), has_raw_keys: false }
    }

    fn check(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        if (self.accept)(certificate, others) {
            Ok(())
        } else {
            Err(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure))
        }
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        if self.has_raw_keys {
            let key = certificate.as_ref().into();
            verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
        } else {
            verify_tls13_signature(message, certificate, signature, algorithms)
        }
    }

    fn schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

fn refuse_tls12() -> Result<HandshakeSignatureValid, Error> {
    Err(Error::General("TLS 1.2 is not offered".into()))
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(certificate, intermediates).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        refuse_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes()
    }

    fn requires_raw_public_keys(&self) -> bool {
        self.has_raw_keys
    }
}

impl ClientCertVerifier for PeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(certificate, intermediates).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        refuse_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls13(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.schemes()
    }

    fn requires_raw_public_keys(&self) -> bool {
        self.has_raw_keys
    }
}

#[cfg(test)]
mod tests;
