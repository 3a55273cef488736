//! Tests password authentication to KurrentDB. The password is sent only over TLS to a server whose
//! certificate verifies, and never appears in an error.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::PrivatePkcs8KeyDer;
use strongroom_kurrentdb::KurrentLog;
use strongroom_store::{AppendLog, OpenError, ReadLog as _, StoreOptions};
use strongroom_store_testkit::{append_after, verify};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use crate::stand_in::ProtocolStandIn;

/// `strongroom:geheim` in base64.
const LOGIN: &str = "Basic c3Ryb25ncm9vbTpnZWhlaW0=";

/// Starts a TLS proxy for `localhost` in front of the port `server`, and returns the proxy's port.
/// Writes its self-signed certificate to `ca`.
async fn tls(server: u16, ca: &Path) -> u16 {
    let identity = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    fs::write(ca, identity.cert.pem()).unwrap();
    let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());
    #[expect(deprecated, reason = "`ring` has no post-quantum key exchange")]
    let mut config =
        rustls::ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![identity.cert.der().clone()], key.into())
            .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((downstream, _)) = listener.accept().await {
            let acceptor = acceptor.clone();
            tokio::spawn(async move {
                let Ok(mut downstream) = acceptor.accept(downstream).await else { return };
                let mut upstream = TcpStream::connect(("127.0.0.1", server)).await.unwrap();
                let _ = copy_bidirectional(&mut downstream, &mut upstream).await;
            });
        }
    });
    port
}

#[tokio::test]
async fn the_password_is_sent_only_over_verified_tls() {
    let directory = tempfile::tempdir().unwrap();
    let ca = directory.path().join("ca.pem");
    let file = directory.path().join("password");
    let server = ProtocolStandIn::start().await;
    server.require_login(LOGIN);
    let port = tls(server.link.port, &ca).await;
    let timeouts = "discoveryInterval=1&defaultDeadline=2000&retries=1";
    let verified =
        format!("kurrentdb://strongroom@localhost:{port}?{timeouts}&tlsCaFile={}", ca.display());
    let with_password = |password: &str| {
        fs::write(&file, password).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        StoreOptions { password_file: Some(file.clone()), ..StoreOptions::default() }
    };
    let refused = async |url: &str, options: &StoreOptions| {
        KurrentLog::open(url, options).await.map(|_| ()).unwrap_err()
    };

    let log = KurrentLog::open(&verified, &with_password("geheim\n")).await.unwrap();
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(verify(&log).await.len(), 1);
    let provider = format!("{:?}", CryptoProvider::get_default().unwrap());
    assert!(provider.contains("Ring"), "the TLS provider must be ring: {provider}");

    let denied = refused(&verified, &with_password("falsch")).await;
    assert!(denied.to_string().contains("Access denied"), "{denied}");
    // Without the CA file, the proxy's certificate is untrusted.
    let without_ca = format!("kurrentdb://strongroom@localhost:{port}?{timeouts}");
    let unverified = refused(&without_ca, &with_password("geheim")).await;
    assert!(matches!(unverified, OpenError::Unavailable(_)), "{unverified}");
    // Invalid configurations: a user without a password, a password without TLS, and a password
    // without a user.
    for refused in [
        refused(&verified, &StoreOptions::default()).await,
        refused(&format!("{without_ca}&tls=false"), &with_password("geheim")).await,
        refused(&server.url("eventlog"), &with_password("geheim")).await,
    ] {
        assert!(matches!(refused, OpenError::Refused(_)), "{refused}");
        assert!(!format!("{refused} {refused:?}").contains("geheim"));
    }
}
