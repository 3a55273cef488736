//! Certificate pinning. The custody server is the TLS client, and a signer the TLS server, which rustls plays here.

use super::*;
use rcgen::{CertificateParams, KeyPair};
use rustls::{
    ServerConfig, SupportedProtocolVersion,
    crypto::ring,
    pki_types::{PrivatePkcs8KeyDer, ServerName},
    sign::{CertifiedKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use strongroom_signer_connection::TLS_NAME;
use tokio::io::duplex;
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// A self-signed certificate and its key.
struct Party {
    certificate: CertificateDer<'static>,
    key: KeyPair,
}

impl Party {
    fn with_key(key: KeyPair) -> Self {
        let params = CertificateParams::new(vec![TLS_NAME.to_owned()]).unwrap();
        Self { certificate: params.self_signed(&key).unwrap().der().clone(), key }
    }

    fn new() -> Self {
        Self::with_key(KeyPair::generate().unwrap())
    }

    fn private(&self) -> PrivateKeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.key.serialize_der()).into()
    }
}

/// Whether the custody server accepts a signer that presents `chain` with `key`, if `pinned` is in the charter.
async fn talks(
    pinned: &Party,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    versions: &[&'static SupportedProtocolVersion],
) -> bool {
    let us = Party::new();
    let identity =
        ClientIdentity { certificate: us.certificate.clone(), key: Arc::new(us.private()) };
    let ours = client_config(&identity, Digest::of(&pinned.certificate)).unwrap();
    let provider = Arc::new(ring::default_provider());
    // Unlike `with_single_cert`, this doesn't demand that the key belongs to the certificate.
    let signing_key = provider.key_provider.load_private_key(key).unwrap();
    let presented = SingleCertAndKey::from(CertifiedKey::new(chain, signing_key));
    let theirs = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(versions)
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(presented));
    let (client_end, server_end) = duplex(1 << 16);
    let name = ServerName::try_from(TLS_NAME).unwrap();
    let (ours, _theirs) = tokio::join!(
        TlsConnector::from(ours).connect(name, client_end),
        TlsAcceptor::from(Arc::new(theirs)).accept(server_end),
    );
    ours.is_ok()
}

#[tokio::test]
async fn only_the_holder_of_the_pinned_certificate_is_accepted() {
    let pinned = Party::new();
    let other = Party::new();
    let tls13 = [&TLS13];
    let chain = |party: &Party| vec![party.certificate.clone()];
    assert!(talks(&pinned, chain(&pinned), pinned.private(), &tls13).await);
    assert!(!talks(&pinned, chain(&other), other.private(), &tls13).await);
    // Anybody can copy the pinned certificate, but not sign the handshake with its key.
    assert!(!talks(&pinned, chain(&pinned), other.private(), &tls13).await);
    // The same key in another certificate is refused, because the certificate is pinned.
    let again = Party::with_key(KeyPair::try_from(pinned.key.serialize_der()).unwrap());
    assert!(!talks(&pinned, chain(&again), again.private(), &tls13).await);
    // The pinned certificate and another one.
    let more = vec![pinned.certificate.clone(), other.certificate.clone()];
    assert!(!talks(&pinned, more, pinned.private(), &tls13).await);
}

#[tokio::test]
async fn tls_1_2_is_refused() {
    let pinned = Party::new();
    let chain = vec![pinned.certificate.clone()];
    assert!(!talks(&pinned, chain, pinned.private(), &[&TLS12]).await);
}
