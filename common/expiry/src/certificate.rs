//! Reads the lifetimes of certificates, from files and from TLS servers.
//!
//! A server's certificate isn't verified, so that an expired one can be read too. That is safe because
//! nothing is sent after the handshake, and the result only decides whether an alert is open.

use std::{fmt, io, path::Path, sync::Arc, time::Duration};

use rustls::{
    ClientConfig, DigitallySignedStruct, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _},
};
use strongroom_domain::Timestamp;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::TlsConnector;
use url::Url;
use x509_parser::{parse_x509_certificate, time::ASN1Time};

use crate::{Expiring, Lifetime};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// PostgreSQL's `SSLRequest` message: its length, and the code 80877103.
pub(crate) const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];

/// A TLS server whose certificate is watched. It is displayed as `host:port`, without the rest of
/// its URL, which may contain an API key.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TlsEndpoint {
    host: String,
    port: u16,
    /// Whether TLS must first be requested in PostgreSQL's protocol.
    is_postgres: bool,
}

impl TlsEndpoint {
    /// Returns the endpoint of an `https://` URL, or `None` for any other.
    pub fn from_url(url: &str) -> Option<Self> {
        let url = Url::parse(url).ok().filter(|url| url.scheme() == "https")?;
        let (host, port) = (url.host_str()?.to_owned(), url.port_or_known_default()?);
        Some(Self { host, port, is_postgres: false })
    }

    /// Returns the endpoint of a PostgreSQL server.
    pub fn postgres((host, port): (String, u16)) -> Self {
        Self { host, port, is_postgres: true }
    }

    /// Connects, and returns the lifetime of the server's own certificate. The rest of its chain is
    /// ignored, because that can have expired certificates that no client needs.
    ///
    /// # Errors
    ///
    /// Fails if no handshake completes within ten seconds.
    pub async fn certificate(&self) -> io::Result<Lifetime> {
        let presented = timeout(HANDSHAKE_TIMEOUT, self.handshake()).await??;
        Lifetime::from_certificate(Expiring::Certificate(self.to_string()), &presented)
    }

    async fn handshake(&self) -> io::Result<CertificateDer<'static>> {
        // An IPv6 address has brackets in a URL.
        let host = self.host.trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let mut stream = TcpStream::connect((host, self.port)).await?;
        if self.is_postgres {
            stream.write_all(&SSL_REQUEST).await?;
            if stream.read_u8().await? != b'S' {
                return Err(io::Error::other("the database doesn't offer TLS"));
            }
        }
        let config = ClientConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Unverified))
            .with_no_client_auth();
        let mut stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
        let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).cloned();
        // An orderly close only keeps an error out of the server's process log.
        drop(stream.shutdown().await);
        presented.ok_or_else(|| io::Error::other("the server presents no certificate"))
    }
}

impl Lifetime {
    /// Reads the validity period of a certificate in DER.
    ///
    /// # Errors
    ///
    /// Fails if it isn't an X.509 certificate.
    pub fn from_certificate(subject: Expiring, der: &[u8]) -> io::Result<Self> {
        let (_, certificate) = parse_x509_certificate(der).map_err(io::Error::other)?;
        // A time before 1970 is long past.
        let time = |time: ASN1Time| {
            Timestamp::EPOCH.plus_seconds(u64::try_from(time.timestamp()).unwrap_or(0))
        };
        let validity = certificate.validity();
        let (starts_at, ends_at) = (Some(time(validity.not_before)), time(validity.not_after));
        Ok(Self { subject, starts_at, ends_at })
    }

    /// Returns the lifetime of the CA certificate (DER) that expires last, because a file has both
    /// the old and the new one while a CA is replaced. `place` says where they are configured.
    pub fn from_authorities<'a>(
        place: &str,
        certificates: impl IntoIterator<Item = &'a [u8]>,
    ) -> Option<Self> {
        let read =
            |der| Self::from_certificate(Expiring::CaCertificate(place.to_owned()), der).ok();
        certificates.into_iter().filter_map(read).max_by_key(|lifetime| lifetime.ends_at)
    }

    /// Like [`Self::from_authorities`], for a PEM file. `None` if it can't be read, which the client
    /// that needs it reports.
    pub fn from_ca_file(path: &Path) -> Option<Self> {
        let certificates: Vec<_> = CertificateDer::pem_file_iter(path).ok()?.flatten().collect();
        Self::from_authorities(&path.display().to_string(), certificates.iter().map(|der| &**der))
    }
}

impl fmt::Display for TlsEndpoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}", self.host, self.port)
    }
}

#[expect(deprecated, reason = "no data is sent, so no post-quantum key exchange is needed")]
pub(crate) fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Accepts every server, so a connection that uses it must never carry data.
#[derive(Debug)]
struct Unverified;

impl ServerCertVerifier for Unverified {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}
