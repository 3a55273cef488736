//! Outbound HTTP with safe defaults. Node clients have their own transport in `chains/rpc`.

use std::{env, fmt::Display, fs, io, path::Path, sync::LazyLock, time::Duration};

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

/// Like [`direct_builder`], but also trusts the private CA whose certificate is in the file `ca`.
pub fn builder_with_ca(ca: Option<&Path>) -> io::Result<ClientBuilder> {
    let roots = ca.map(read_ca).transpose()?.into_iter().flat_map(|(_, roots)| roots);
    Ok(roots.fold(direct_builder(), ClientBuilder::add_root_certificate))
}

/// Returns the text of a PEM file with CA certificates, for handing it to other hosts.
pub fn read_ca_certificate(path: &Path) -> io::Result<String> {
    Ok(read_ca(path)?.0)
}

fn read_ca(path: &Path) -> io::Result<(String, Vec<Certificate>)> {
    let refuse =
        |reason: &dyn Display| io::Error::other(format!("can't read {}: {reason}", path.display()));
    let pem = fs::read_to_string(path).map_err(|error| refuse(&error))?;
    if pem.contains("PRIVATE KEY") {
        return Err(refuse(&"it contains a private key: use a file with only the certificate"));
    }
    let roots = Certificate::from_pem_bundle(pem.as_bytes()).ok().filter(|roots| !roots.is_empty());
    let roots = roots.ok_or_else(|| refuse(&"expected a CA certificate in PEM format"))?;
    Ok((pem, roots))
}

/// Returns what to do if `cause`, the root cause of a failed request, is a TLS certificate from an
/// unknown CA.
pub fn unknown_ca_advice(cause: &dyn Display) -> Option<&'static str> {
    // reqwest doesn't expose the error's type.
    cause.to_string().contains("UnknownIssuer").then_some(
        "Its TLS certificate is from an unknown CA. If that is your private CA, set \
         `ca_certificate` in the configuration file to the path of the CA's certificate",
    )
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

#[cfg(test)]
mod tests {
    use std::{
        error::Error,
        io::{BufRead as _, BufReader, Write as _},
        net::TcpListener,
        sync::Arc,
        thread,
    };

    use rcgen::{CertifiedKey, KeyPair};
    use rustls::{
        ServerConfig, ServerConnection, StreamOwned, crypto::ring, pki_types::PrivateKeyDer,
    };

    use super::*;

    /// Responds to every request with 204, and returns the URL.
    #[expect(deprecated, reason = "`ring` has no post-quantum key exchange")]
    fn serve(tls: &CertifiedKey<KeyPair>) -> String {
        let key = PrivateKeyDer::Pkcs8(tls.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = Arc::new(config.with_single_cert(vec![tls.cert.der().clone()], key).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        thread::spawn(move || {
            for socket in listener.incoming() {
                let connection = ServerConnection::new(Arc::clone(&config)).unwrap();
                let mut stream = StreamOwned::new(connection, socket.unwrap());
                let mut lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
                if lines.any(|line| line.is_empty()) {
                    stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();
                    stream.flush().unwrap();
                }
            }
        });
        url
    }

    #[tokio::test]
    async fn only_a_client_that_names_a_private_ca_trusts_it() {
        let tls = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let (url, directory) = (serve(&tls), tempfile::tempdir().unwrap());
        let ca = directory.path().join("ca.pem");
        fs::write(&ca, tls.cert.pem()).unwrap();
        let get = |ca| builder_with_ca(ca).unwrap().build().unwrap().get(&url).send();
        assert_eq!(get(Some(ca.as_path())).await.unwrap().status(), 204);
        let error = get(None).await.unwrap_err();
        let mut cause: &dyn Error = &error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        assert!(unknown_ca_advice(&cause).is_some(), "{cause}");

        for wrong in [String::new(), tls.cert.pem() + &tls.signing_key.serialize_pem()] {
            fs::write(&ca, wrong).unwrap();
            assert!(read_ca_certificate(&ca).is_err());
        }
    }
}
