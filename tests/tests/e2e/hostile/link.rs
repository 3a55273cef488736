//! `Link`, through which the compromised-server tests send any request to a signer.
//!
//! It is a TLS connection with the server's key, a direct call to an in-process signer, or an
//! offline signing session with an air-gapped signer.

use std::{
    io::{ErrorKind, Read as _, Write as _},
    net::TcpStream,
    sync::{Arc, Weak},
    time::Duration,
};

use rustls::{
    ClientConnection, SignatureScheme, StreamOwned, client::ResolvesClientCert, sign::CertifiedKey,
};
use strongroom_domain::{
    Head, KeyId, TransferId,
    governance::TlsPublicKey,
    protocol::{LogEntry, SessionPurpose, SignerRequest, SignerResponse},
};
use strongroom_domain_testkit::TestLedger;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::SignerProcess;
use strongroom_signer::handlers::Signer;
use strongroom_signer_testkit::LedgerExt as _;
use strongroom_transport::{TLS_NAME, TlsKey, connecting};

use super::offline::Unlocked;

/// The first round of signing an attempt, in a session of its own.
pub(super) fn start_signing_request(transfer: TransferId, attempt: u32) -> SignerRequest {
    SignerRequest::Step {
        work: SessionPurpose::Attempt { transfer, attempt },
        session: super::protocols::random_session(),
        round: 1,
        broadcasts: Vec::new(),
        private_messages: Vec::new(),
    }
}

/// Longer than any request takes.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Negotiates raw public keys, and then presents none.
#[derive(Debug)]
struct NoClientKey;

impl ResolvesClientCert for NoClientKey {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        None
    }

    fn only_raw_public_keys(&self) -> bool {
        true
    }

    fn has_certs(&self) -> bool {
        false
    }
}

pub(crate) struct Link(Transport);

enum Transport {
    /// A signer's process.
    Connected(Box<StreamOwned<ClientConnection, TcpStream>>),
    /// An in-process signer. The link ends with it, like a connection.
    InProcess(Weak<Signer>),
    /// An air-gapped signer.
    AirGapped(Box<Unlocked>),
}

impl Link {
    pub(super) fn offline_session(signer: Unlocked) -> Self {
        Self(Transport::AirGapped(Box::new(signer)))
    }

    /// Links to an in-process signer.
    pub(super) fn in_process(signer: &Arc<Signer>) -> Self {
        Self(Transport::InProcess(Arc::downgrade(signer)))
    }

    fn stream(&mut self) -> &mut StreamOwned<ClientConnection, TcpStream> {
        match &mut self.0 {
            Transport::Connected(stream) => stream,
            Transport::InProcess(_) | Transport::AirGapped(_) => {
                panic!("only a signer's process has a connection")
            }
        }
    }

    /// Connects to a signer's process. If `identity` is `None`, presents no key.
    pub(crate) fn open(signer: &SignerProcess, identity: Option<&TlsKey>) -> Self {
        let signer_key: TlsPublicKey = signer.identity_key().parse().unwrap();
        let unused_key = TlsKey::from_seed(&[0; 32]);
        let mut config = connecting(identity.unwrap_or(&unused_key), signer_key.0).unwrap();
        if identity.is_none() {
            config.client_auth_cert_resolver = Arc::new(NoClientKey);
        }
        let socket = TcpStream::connect(("127.0.0.1", signer.port)).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let name = TLS_NAME.try_into().unwrap();
        let connection = ClientConnection::new(Arc::new(config), name).unwrap();
        Self(Transport::Connected(Box::new(StreamOwned::new(connection, socket))))
    }

    /// Sends raw bytes.
    pub(super) fn send(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.stream().write_all(bytes)?;
        self.stream().flush()
    }

    /// Sends a frame and reads the next one. Fails if the signer closes the connection.
    pub(crate) fn exchange(&mut self, body: &[u8]) -> std::io::Result<Vec<u8>> {
        match &self.0 {
            Transport::Connected(_) => {}
            Transport::InProcess(signer) => {
                let signer = signer.upgrade().ok_or(ErrorKind::ConnectionReset)?;
                return Ok(signer.respond(body));
            }
            Transport::AirGapped(signer) => return Ok(signer.respond(body)),
        }
        // Eight bytes between length and body identify the request. Any will do.
        let length = u32::try_from(body.len()).unwrap().to_be_bytes();
        self.send(&[length.as_slice(), &[7; 8], body].concat())?;
        self.receive()
    }

    pub(super) fn receive(&mut self) -> std::io::Result<Vec<u8>> {
        let mut header = [0; 12];
        self.stream().read_exact(&mut header)?;
        let length = u32::from_be_bytes(header[..4].try_into().unwrap());
        let mut body = vec![0; length.try_into().unwrap()];
        self.stream().read_exact(&mut body)?;
        Ok(body)
    }

    pub(crate) fn request(&mut self, request: &SignerRequest) -> SignerResponse {
        let response = self.exchange(&serde_json::to_vec(request).unwrap()).unwrap();
        serde_json::from_slice(&response).unwrap()
    }

    pub(super) fn send_entries(&mut self, entries: &[LogEntry]) -> SignerResponse {
        self.request(&SignerRequest::Extend { entries: entries.to_vec(), signed_head: None })
    }

    /// The last entry that the signer has.
    pub(super) fn head(&mut self) -> Head {
        match self.request(&SignerRequest::Status) {
            SignerResponse::Status { head, .. } => head,
            other => panic!("{other:?}"),
        }
    }

    /// Sends entries that the signer must accept.
    pub(super) fn follow(&mut self, entries: &[LogEntry]) {
        let response = self.send_entries(entries);
        assert!(matches!(response, SignerResponse::Status { .. }), "{response:?}");
    }

    /// Sends a checkpoint with enough cosignatures.
    pub(super) fn send_checkpoint(&mut self, ledger: &TestLedger) {
        let size = ledger.size();
        let response =
            self.request(&SignerRequest::Checkpoint { checkpoint: ledger.fully_witnessed() });
        assert_eq!(response, SignerResponse::Witnessed { size });
    }

    /// Sends the request of [`start_signing_request`]. A signer that accepts it has recorded the
    /// attempt, and responds with `Stepped`.
    pub(super) fn start_signing(&mut self, transfer: TransferId, attempt: u32) -> SignerResponse {
        self.request(&start_signing_request(transfer, attempt))
    }

    pub(super) fn sign_alone(&mut self, transfer: TransferId, attempt: u32) -> SignerResponse {
        self.request(&SignerRequest::SignAlone { transfer, attempt })
    }

    pub(super) fn begin_ceremony(&mut self, key: KeyId) -> SignerResponse {
        self.request(&SignerRequest::BeginCeremony { key })
    }
}
