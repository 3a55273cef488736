//! Tests the signer's TLS listener over real sockets: framing, key pinning and rotation, timeouts
//! and connection limits.
//!
//! The Strongroom server dials the signer, so the tests' TLS *client* plays the Strongroom server,
//! and [`Server`] is the signer's listener.

#![allow(clippy::disallowed_methods, reason = "the test connects, not the signer")]

use std::{
    collections::BTreeMap,
    io::{ErrorKind, Read, Write},
    net::{SocketAddr, TcpStream},
    sync::{Arc, Condvar, Mutex},
    thread,
    time::Duration,
};

use rustls::{
    ClientConfig, ClientConnection, RootCertStore, SignatureScheme, StreamOwned,
    client::AlwaysResolvesClientRawPublicKeys, crypto::ring, sign::CertifiedKey, version::TLS12,
};
use strongroom_domain::governance::TlsPublicKey;
use strongroom_secrets::Secret;
use strongroom_transport::{HEADER, MAX_BODY, TLS_NAME, TlsKey, connecting, encode};

use super::{Limits, PinnedServers, Server};
use crate::identity::Identity;

fn new_key() -> TlsKey {
    TlsKey::from_seed(&rand::random())
}

fn public(key: &TlsKey) -> TlsPublicKey {
    TlsPublicKey(key.public_key())
}

type Client = StreamOwned<ClientConnection, TcpStream>;

/// A running listener, and what a client needs to connect to it.
struct Fixture {
    identity: Identity,
    /// The Strongroom server's TLS key, which is initially the only pinned one.
    server_key: TlsKey,
    servers: PinnedServers,
    address: SocketAddr,
}

impl Fixture {
    /// Connects with the initially pinned key.
    fn client(&self) -> Client {
        self.client_as(&self.server_key)
    }

    fn client_as(&self, key: &TlsKey) -> Client {
        self.connect(self.config(key))
    }

    /// A client that presents the public key of `victim`, but signs the handshake with another key.
    fn impersonating(&self, victim: &TlsKey) -> Client {
        let mut config = self.config(victim);
        let shown = config.client_auth_cert_resolver.resolve(&[], &[SignatureScheme::ED25519]);
        let pair = Arc::new(CertifiedKey::new(shown.unwrap().cert.clone(), Arc::new(new_key())));
        config.client_auth_cert_resolver = Arc::new(AlwaysResolvesClientRawPublicKeys::new(pair));
        self.connect(config)
    }

    fn config(&self, key: &TlsKey) -> ClientConfig {
        connecting(key, self.identity.identity_key()).unwrap()
    }

    fn connect(&self, config: ClientConfig) -> Client {
        let name = TLS_NAME.try_into().unwrap();
        let socket = TcpStream::connect(self.address).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        StreamOwned::new(ClientConnection::new(Arc::new(config), name).unwrap(), socket)
    }
}

/// The default limits, with frame and idle timeouts of ten seconds.
fn quick() -> Limits {
    Limits { frame: Duration::from_secs(10), idle: Duration::from_secs(10), ..Limits::default() }
}

/// Runs `body` against a listener that serves requests with `handler`, then stops the listener.
fn with_server(
    limits: Limits,
    handler: impl Fn(&[u8]) -> Vec<u8> + Sync,
    body: impl FnOnce(&Fixture),
) {
    let home = tempfile::tempdir().unwrap();
    let passphrase = Secret::new(format!("random-key:{:064x}", 1).into_bytes());
    Identity::create(home.path(), "signer", &passphrase).unwrap();
    let (identity, _) = Identity::open(home.path(), &passphrase).unwrap();
    let server_key = new_key();
    let servers = PinnedServers::new(home.path());
    servers.replace(public(&server_key)).unwrap();
    let pinned = servers.clone();
    let tls = identity.tls_config(move |shown| pinned.contains(shown)).unwrap();
    let server = Server::bind("127.0.0.1:0", tls, servers.clone(), limits).unwrap();
    let fixture = Fixture { identity, server_key, servers, address: server.address().unwrap() };
    let shutdown_handle = server.shutdown_handle();
    thread::scope(|scope| {
        scope.spawn(|| server.run(&handler));
        // Stop the listener even if `body` panics, or the scope would never end.
        let ended = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| body(&fixture)));
        shutdown_handle.stop();
        if let Err(panic) = ended {
            std::panic::resume_unwind(panic);
        }
    });
}

/// Sends one request frame without waiting for the response.
fn send_request(client: &mut Client, id: u64, body: &[u8]) -> std::io::Result<()> {
    client.write_all(&encode(id, body).unwrap())?;
    client.flush()
}

/// Reads one frame (a 4-byte length, an 8-byte request ID and the body), and returns its ID and
/// body.
fn read_response(client: &mut Client) -> std::io::Result<(u64, Vec<u8>)> {
    let mut header = [0; HEADER];
    client.read_exact(&mut header)?;
    let length = u32::from_be_bytes(header[..4].try_into().unwrap());
    let mut body = vec![0; length.try_into().unwrap()];
    client.read_exact(&mut body)?;
    Ok((u64::from_be_bytes(header[4..].try_into().unwrap()), body))
}

fn echo(body: &[u8]) -> Vec<u8> {
    body.to_vec()
}

/// Sends a request, and returns whether it failed to get a response.
fn is_refused(mut client: Client) -> bool {
    send_request(&mut client, 1, b"{}").and_then(|()| read_response(&mut client)).is_err()
}

#[test]
fn responses_have_their_requests_ids() {
    with_server(quick(), echo, |fixture| {
        let mut client = fixture.client();
        for id in 0..50_u64 {
            send_request(&mut client, id, format!("{{\"n\":{id}}}").as_bytes()).unwrap();
        }
        let responses: BTreeMap<_, _> =
            (0..50).map(|_| read_response(&mut client).unwrap()).collect();
        for id in 0..50_u64 {
            assert_eq!(responses[&id], format!("{{\"n\":{id}}}").as_bytes());
        }
    });
}

#[test]
fn a_slow_request_does_not_delay_later_ones() {
    let gate = Mutex::new(false);
    let opened = Condvar::new();
    let handler = |body: &[u8]| {
        if body == b"slow" {
            drop(opened.wait_while(gate.lock().unwrap(), |open| !*open).unwrap());
        }
        body.to_vec()
    };
    with_server(quick(), handler, |fixture| {
        let mut client = fixture.client();
        send_request(&mut client, 1, b"slow").unwrap();
        send_request(&mut client, 2, b"quick").unwrap();
        assert_eq!(read_response(&mut client).unwrap(), (2, b"quick".to_vec()));
        *gate.lock().unwrap() = true;
        opened.notify_all();
        assert_eq!(read_response(&mut client).unwrap(), (1, b"slow".to_vec()));
    });
}

#[test]
fn only_the_pinned_key_gets_a_response() {
    with_server(quick(), echo, |fixture| {
        assert!(is_refused(fixture.client_as(&new_key())));
        assert!(is_refused(fixture.impersonating(&fixture.server_key)));
        assert!(!is_refused(fixture.client()));
    });
}

#[test]
fn an_old_key_is_accepted_until_the_new_one_connects() {
    with_server(quick(), echo, |fixture| {
        let renewed = new_key();
        fixture.servers.add(public(&renewed)).unwrap();
        // Presenting the new public key without its private key must not revoke the old key.
        assert!(is_refused(fixture.impersonating(&renewed)));
        assert!(!is_refused(fixture.client()));
        assert!(!is_refused(fixture.client_as(&renewed)));
        assert!(is_refused(fixture.client()));
    });
}

#[test]
fn a_replaced_key_loses_its_open_connection() {
    with_server(quick(), echo, |fixture| {
        let mut client = fixture.client();
        send_request(&mut client, 1, b"{}").unwrap();
        read_response(&mut client).unwrap();
        fixture.servers.replace(public(&new_key())).unwrap();
        assert!(is_refused(client));
    });
}

#[test]
#[expect(deprecated, reason = "an old client has no post-quantum key exchange")]
fn tls_1_2_and_plain_text_are_refused() {
    with_server(quick(), echo, |fixture| {
        let old = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_protocol_versions(&[&TLS12])
            .unwrap()
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth();
        let error = send_request(&mut fixture.connect(old), 1, b"{}").unwrap_err();
        assert!(error.to_string().contains("ProtocolVersion"), "{error}");
        let mut plain = TcpStream::connect(fixture.address).unwrap();
        plain.write_all(&encode(1, b"{}").unwrap()).unwrap();
        let mut received = Vec::new();
        // The listener either sends a TLS alert or resets the connection.
        let _ = plain.read_to_end(&mut received);
        assert!(!received.windows(2).any(|window| window == b"{}"));
    });
}

#[test]
fn a_body_over_the_limit_ends_the_connection() {
    with_server(quick(), echo, |fixture| {
        let mut client = fixture.client();
        let longest = vec![b'x'; MAX_BODY];
        send_request(&mut client, 1, &longest).unwrap();
        assert_eq!(read_response(&mut client).unwrap(), (1, longest));
        let length = u32::try_from(MAX_BODY + 1).unwrap().to_be_bytes();
        client.write_all(&[length.as_slice(), &[0; 8]].concat()).unwrap();
        assert!(read_response(&mut client).is_err());
    });
    assert!(encode(1, &vec![0; MAX_BODY + 1]).is_err());
}

#[test]
fn incomplete_frames_and_silence_time_out() {
    let brief = Duration::from_secs(2);
    let long = Duration::from_hours(1);
    // Requires the listener to close the connection. The client's own read timeout would give
    // `WouldBlock` instead.
    let closed = |mut client: Client| {
        assert_eq!(read_response(&mut client).unwrap_err().kind(), ErrorKind::UnexpectedEof);
    };
    with_server(Limits { frame: brief, idle: long, ..quick() }, echo, |fixture| {
        for length in [1, HEADER + 1] {
            let mut client = fixture.client();
            client.write_all(&encode(1, b"{}").unwrap()[..length]).unwrap();
            closed(client);
            // Again, after a complete frame.
            let mut client = fixture.client();
            send_request(&mut client, 1, b"{}").unwrap();
            read_response(&mut client).unwrap();
            client.write_all(&encode(1, b"{}").unwrap()[..length]).unwrap();
            closed(client);
        }
    });
    with_server(Limits { idle: brief, frame: long, ..quick() }, echo, |fixture| {
        closed(fixture.client());
    });
    with_server(Limits { handshake: brief, ..quick() }, echo, |fixture| {
        let mut mute = TcpStream::connect(fixture.address).unwrap();
        assert_eq!(mute.read(&mut [0; 1]).unwrap_or(0), 0);
    });
}

#[test]
fn idle_connections_do_not_lock_out_the_server() {
    with_server(Limits { connections: 2, ..quick() }, echo, |fixture| {
        let _idle = [(); 4].map(|()| TcpStream::connect(fixture.address).unwrap());
        assert!(!is_refused(fixture.client()));
    });
}

#[test]
fn connections_over_the_limit_are_refused() {
    with_server(Limits { connections: 2, ..quick() }, echo, |fixture| {
        let mut open = [fixture.client(), fixture.client()];
        for client in &mut open {
            send_request(client, 1, b"{}").unwrap();
            read_response(client).unwrap();
        }
        assert!(is_refused(fixture.client()));
        let [first, mut second] = open;
        drop(first);
        // The listener frees the slot asynchronously. The other connection keeps working meanwhile.
        while is_refused(fixture.client()) {
            send_request(&mut second, 2, b"{}").unwrap();
            read_response(&mut second).unwrap();
        }
    });
}

#[test]
fn a_panic_in_the_handler_ends_only_its_connection() {
    let handler = |body: &[u8]| {
        assert_ne!(body, b"bad", "on purpose");
        body.to_vec()
    };
    with_server(quick(), handler, |fixture| {
        let mut good = fixture.client();
        let mut bad = fixture.client();
        // More panics than there are workers, to show that a panic doesn't cost a worker.
        for _ in 0..=quick().workers {
            send_request(&mut bad, 1, b"bad").unwrap();
            assert!(read_response(&mut bad).is_err());
            bad = fixture.client();
            send_request(&mut good, 1, b"good").unwrap();
            read_response(&mut good).unwrap();
        }
    });
}

#[test]
fn stopping_closes_open_connections() {
    let mut kept = None;
    with_server(quick(), echo, |fixture| {
        let mut client = fixture.client();
        send_request(&mut client, 1, b"{}").unwrap();
        read_response(&mut client).unwrap();
        kept = Some(client);
    });
    assert!(read_response(&mut kept.unwrap()).is_err());
}
