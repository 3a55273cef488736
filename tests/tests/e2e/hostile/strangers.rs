//! Unauthorized connections, and bytes that aren't requests. Unauthorized peers get no response.
//! With the server's key, the response is a refusal or a closed connection, and the signer keeps
//! running.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use strongroom_domain::Network;
use strongroom_domain::protocol::SignerResponse;
use strongroom_domain_testkit::names::clock;

use super::catalog::{assert_response, silent};
use super::cluster::Cluster;
use super::link::Link;
use super::signers::server_identity;

const STATUS: &[u8] = br#"{"request":"status"}"#;

#[test]
fn only_the_configured_server_gets_a_response() {
    let mut cluster = Cluster::start(clock());
    let other = server_identity();
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    cluster.signers[0].move_to_process();
    let responded = Link::open(cluster.signers[0].process(), None).exchange(STATUS);
    silent("wire-nobodys-key", responded.is_err());
    cluster.assert_signs_withdrawal(&wallet);
    let responded = Link::open(cluster.signers[0].process(), Some(&other)).exchange(STATUS);
    silent("wire-strangers-key", responded.is_err());
    cluster.assert_signs_withdrawal(&wallet);
    let mut plain = TcpStream::connect(("127.0.0.1", cluster.signers[0].process().port)).unwrap();
    plain.write_all(STATUS).unwrap();
    let mut received = Vec::new();
    // Ends with a TLS alert or a closed connection.
    let _ = plain.read_to_end(&mut received);
    silent("wire-no-tls", !received.windows(8).any(|window| window == b"response"));
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn invalid_requests_and_frames_are_refused() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    cluster.signers[0].move_to_process();
    let deep = "[".repeat(100_000);
    let bodies: [(&str, &str); 9] = [
        ("wire-nothing", ""),
        ("wire-no-json", "please"),
        ("wire-half-of-request", r#"{"request":"stat"#),
        ("wire-request-that-there-is-not", r#"{"request":"sign-digest","digest":"00"}"#),
        ("wire-request-with-field-more", r#"{"request":"extend","entries":[],"really":true}"#),
        ("wire-request-without-its-fields", r#"{"request":"commit"}"#),
        ("wire-id-that-is-none", r#"{"request":"begin_ceremony","key":"../../etc"}"#),
        ("wire-list", "[]"),
        ("wire-deep-nest", &deep),
    ];
    let mut link = cluster.link(0);
    for (name, body) in bodies {
        let response = link.exchange(body.as_bytes()).unwrap();
        assert_response(name, &serde_json::from_slice::<SignerResponse>(&response).unwrap());
        cluster.assert_signs_withdrawal(&wallet);
    }
    let long = format!(r#"{{"request":"{}"}}"#, "x\\n".repeat(1_000_000));
    let response = link.exchange(long.as_bytes()).unwrap();
    assert!(response.len() < 1000, "a refusal of {} bytes", response.len());
    let not_text = link.exchange(&[0xff; 64]).unwrap();
    assert_response("wire-bytes-that-are-no-text", &serde_json::from_slice(&not_text).unwrap());
    cluster.assert_signs_withdrawal(&wallet);
    let frames = [("wire-frame-too-long", 16 * 1024 * 1024 + 1), ("wire-frame-of-4-gib", u32::MAX)];
    for (name, length) in frames {
        let mut link = cluster.link(0);
        link.send(&[length.to_be_bytes().as_slice(), &[0; 8]].concat()).unwrap();
        silent(name, link.receive().is_err());
        cluster.assert_signs_withdrawal(&wallet);
    }
    // A frame of the maximum length without content.
    let blanks = vec![b' '; 16 * 1024 * 1024];
    let response = cluster.link(0).exchange(&blanks).unwrap();
    assert_response("wire-longest-frame-of-blanks", &serde_json::from_slice(&response).unwrap());
    cluster.assert_signs_withdrawal(&wallet);
}
