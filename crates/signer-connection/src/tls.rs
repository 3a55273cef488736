//! Mutual TLS 1.3 without certificate authorities. Between server and signer, each side knows
//! the hash of the other's certificate. Other callers decide themselves which certificate
//! they accept. Names and dates play no role.

use std::{fmt, sync::Arc};

use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, DistinguishedName, Error,
    ServerConfig, SignatureScheme,
    client::{
        Resumption, WantsClientCert,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, ring, verify_tls13_signature},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
    version::TLS13,
};

/// The name in signers' certificates, which is sent as SNI. It has no effect.
pub const TLS_NAME: &str = "strongroom-signer";

/// Decides whether the other side has the right certificate. There is a connection only if it then also proves that it
/// has the private key. The second argument contains the other certificates that it sent.
pub type Accept = Arc<dyn Fn(&CertificateDer<'_>, &[CertificateDer<'_>]) -> bool + Send + Sync>;

/// Accepts a certificate that comes alone, if `is_pinned` holds for its bytes (DER).
pub fn accept_if(is_pinned: impl Fn(&[u8]) -> bool + Send + Sync + 'static) -> Accept {
    Arc::new(move |certificate: &CertificateDer<'_>, others: &[CertificateDer<'_>]| {
        others.is_empty() && is_pinned(certificate)
    })
}

/// Accepts only this certificate.
fn only(pinned: CertificateDer<'static>) -> Accept {
    accept_if(move |certificate| *certificate == *pinned)
}

/// The configuration of a client that connects only to the holder of the private key of `pinned`.
pub fn client_config(
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
    pinned: CertificateDer<'static>,
) -> Result<Arc<ClientConfig>, Error> {
    connecting(certificate, key, only(pinned)).map(Arc::new)
}

/// The configuration of the side that connects.
pub fn connecting(
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
    accept: Accept,
) -> Result<ClientConfig, Error> {
    let mut config = accepting(accept)?.with_client_auth_cert(vec![certificate], key)?;
    // Without resumption, each connection proves that the peer has its key.
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// The configuration of a client without a certificate. It accepts only the server that holds the private key of
/// `pinned`.
pub fn anonymous(pinned: CertificateDer<'static>) -> Result<ClientConfig, Error> {
    let mut config = accepting(only(pinned))?.with_no_client_auth();
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn accepting(accept: Accept) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
    let provider = Arc::new(ring::default_provider());
    let verifier = Arc::new(CertificateVerifier { accept, provider: Arc::clone(&provider) });
    let builder =
        ClientConfig::builder_with_provider(provider).with_protocol_versions(&[&TLS13])?;
    Ok(builder.dangerous().with_custom_certificate_verifier(verifier))
}

/// The configuration of the side that listens.
pub fn listening(
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
    accept: Accept,
) -> Result<Arc<ServerConfig>, Error> {
    let provider = Arc::new(ring::default_provider());
    let verifier = Arc::new(CertificateVerifier { accept, provider: Arc::clone(&provider) });
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier)
        .with_single_cert(vec![certificate], key)?;
    // Without resumption, each connection proves that the peer has its key. Early data could be
    // replayed.
    config.send_tls13_tickets = 0;
    config.max_early_data_size = 0;
    Ok(Arc::new(config))
}

/// Compares certificates, and verifies that the other side has the private key.
struct CertificateVerifier {
    accept: Accept,
    provider: Arc<CryptoProvider>,
}

impl fmt::Debug for CertificateVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CertificateVerifier")
    }
}

impl CertificateVerifier {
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
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

fn refuse_tls12() -> Result<HandshakeSignatureValid, Error> {
    Err(Error::General("TLS 1.2 is not offered".into()))
}

impl ServerCertVerifier for CertificateVerifier {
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
}

impl ClientCertVerifier for CertificateVerifier {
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
}
