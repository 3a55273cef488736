//! Tests that the signer process exits when it can't write its journal or log copy, so that its
//! supervisor restarts it, and that it works again afterwards. A file size limit of zero simulates
//! the full disk.
//!
//! `home.ledger.cosign` requests a cosignature on a checkpoint of the log, which the signer must
//! first record in its journal. `home.reader` starts the signer in-process, without the limit.

#![allow(clippy::disallowed_methods, reason = "the test connects, not the signer")]

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    net::TcpStream,
    process::{Command, Stdio},
    sync::Arc,
};

use rustls::{ClientConnection, StreamOwned};
use strongroom_domain::{governance::TlsPublicKey, protocol::SignerRequest};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_signer::{identity::ENROLLMENT_FILE, transport::PinnedServers};
use strongroom_signer_testkit::LedgerExt as _;
use strongroom_transport::{TLS_NAME, TlsKey, connecting, encode};

use crate::{home::*, steps::Steps as _};

/// Starts the binary, limits its file size to zero, sends it the requests over TLS, and asserts
/// that it exits with status 1. Returns the last line of its stderr.
fn run_until_exit(home: &SignerHome, requests: &[SignerRequest]) -> String {
    let data = home.directory();
    let server = TlsKey::from_seed(&[7; 32]);
    PinnedServers::new(data).replace(TlsPublicKey(server.public_key())).unwrap();
    fs::write(data.join("genesis"), home.genesis().to_string()).unwrap();
    write_durably(&data.join("passphrase"), passphrase().expose(), IfExists::Keep).unwrap();
    let config = "listen = '127.0.0.1:0'\nhalt_listen = '127.0.0.1:0'\ndata = '.'\n[sealing]\npassphrase_file = 'passphrase'\n";
    fs::write(data.join("signer.toml"), config).unwrap();
    // Ignore `SIGXFSZ`, so that writes fail instead of killing the process. `timeout` kills a
    // signer that wrongly keeps running.
    let script = "trap '' XFSZ; echo $$ >&2; exec \"$0\" run --config \"$1\"";
    let mut program = Command::new("timeout")
        .args(["-s", "KILL", "120", "sh"])
        .args(["-c", script, env!("CARGO_BIN_EXE_strongroom-signer"), "signer.toml"])
        .current_dir(data)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(program.stderr.take().unwrap()).lines().map(Result::unwrap);
    let pid = lines.next().unwrap();
    let listening = lines.find(|line| line.contains("listening")).unwrap();
    // Only now, because a signer rewrites the ends of its files when it starts.
    assert!(Command::new("prlimit").args(["--fsize=0", "--pid", &pid]).status().unwrap().success());
    let socket = TcpStream::connect(listening.split_once("address=").unwrap().1.trim()).unwrap();
    let enrollment = fs::read(data.join(ENROLLMENT_FILE)).unwrap();
    let enrollment: serde_json::Value = serde_json::from_slice(&enrollment).unwrap();
    let signer_key: TlsPublicKey = enrollment["identity_key"].as_str().unwrap().parse().unwrap();
    let tls = connecting(&server, signer_key.0).unwrap();
    let connection = ClientConnection::new(Arc::new(tls), TLS_NAME.try_into().unwrap()).unwrap();
    let mut stream = BufReader::new(StreamOwned::new(connection, socket));
    for request in requests {
        stream
            .get_mut()
            .write_all(&encode(1, &serde_json::to_vec(request).unwrap()).unwrap())
            .unwrap();
        stream.get_mut().flush().unwrap();
        // Wait for the response. The last one may be lost as the signer exits.
        let response_bytes = stream.fill_buf().map_or(0, <[u8]>::len);
        stream.consume(response_bytes);
    }
    let last_line = lines.last().unwrap();
    assert_eq!(program.wait().unwrap().code(), Some(1), "{last_line}");
    last_line
}

#[test]
fn a_signer_exits_if_it_cant_write_its_journal() {
    let home = SignerHome::connected();
    home.reader().close().unwrap();
    let last_log_line = run_until_exit(&home, &[home.ledger.cosign(0)]);
    assert!(last_log_line.contains("the journal stopped after a failed write"), "{last_log_line}");
    cosigned(send_request(&home.reader(), &home.ledger.cosign(0)));
}

#[test]
fn a_signer_exits_if_it_cant_write_its_log_copy() {
    let mut home = SignerHome::connected();
    home.reader().close().unwrap();
    let known_entries = home.ledger.entries.len();
    home.ledger.grow(1);
    let extend = SignerRequest::Extend {
        entries: home.ledger.wire_entries()[known_entries..].to_vec(),
        signed_head: None,
    };
    let last_log_line = run_until_exit(&home, &[extend, home.ledger.cosign(0)]);
    assert!(last_log_line.contains("the log copy stopped after a failed write"), "{last_log_line}");
    cosigned(send_request(&home.reader(), &home.ledger.cosign(0)));
}
