//! Unauthorized connections, and bytes that aren't requests. Unauthorized peers get no response.
//! With the server's key, the response is a refusal or a closed connection, and the signer keeps
//! running.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use strongroom_domain::Network;
use strongroom_domain::protocol::SignerResponse;
use strongroom_domain_testkit::names::clock;

use super::catalog::{Case, assert_no_response, assert_response, case};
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
    assert_no_response(case!("a connection without a client key", NoResponse), responded.is_err());
    cluster.assert_signs_withdrawal(&wallet);
    let responded = Link::open(cluster.signers[0].process(), Some(&other)).exchange(STATUS);
    assert_no_response(
        case!("a connection with another server's key", NoResponse),
        responded.is_err(),
    );
    cluster.assert_signs_withdrawal(&wallet);
    let mut plain = TcpStream::connect(("127.0.0.1", cluster.signers[0].process().port)).unwrap();
    plain.write_all(STATUS).unwrap();
    let mut received = Vec::new();
    // Ends with a TLS alert or a closed connection.
    let _ = plain.read_to_end(&mut received);
    assert_no_response(
        case!("a connection without TLS", NoResponse),
        !received.windows(8).any(|window| window == b"response"),
    );
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn invalid_requests_and_frames_are_refused() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    cluster.signers[0].move_to_process();
    let deep = "[".repeat(100_000);
    let bodies: [(Case, &str); 9] = [
        (case!("an empty request", Refused(SignerProtocol)), ""),
        (case!("a request that isn't JSON", Refused(SignerProtocol)), "please"),
        (case!("a truncated request", Refused(SignerProtocol)), r#"{"request":"stat"#),
        (
            case!("an unknown request", Refused(SignerProtocol)),
            r#"{"request":"sign-digest","digest":"00"}"#,
        ),
        (
            case!("a request with an extra field", Refused(SignerProtocol)),
            r#"{"request":"extend","entries":[],"really":true}"#,
        ),
        (case!("a request without its fields", Refused(SignerProtocol)), r#"{"request":"commit"}"#),
        (
            case!("a malformed ID", Refused(SignerProtocol)),
            r#"{"request":"begin_ceremony","key":"../../etc"}"#,
        ),
        (case!("a JSON array", Refused(SignerProtocol)), "[]"),
        (case!("deeply nested JSON", Refused(SignerProtocol)), &deep),
    ];
    let mut link = cluster.link(0);
    for (case, body) in bodies {
        let response = link.exchange(body.as_bytes()).unwrap();
        assert_response(case, &serde_json::from_slice::<SignerResponse>(&response).unwrap());
        cluster.assert_signs_withdrawal(&wallet);
    }
    let long = format!(r#"{{"request":"{}"}}"#, "x\\n".repeat(1_000_000));
    let response = link.exchange(long.as_bytes()).unwrap();
    assert!(response.len() < 1000, "a refusal of {} bytes", response.len());
    let not_text = link.exchange(&[0xff; 64]).unwrap();
    assert_response(
        case!("invalid UTF-8", Refused(SignerProtocol)),
        &serde_json::from_slice(&not_text).unwrap(),
    );
    cluster.assert_signs_withdrawal(&wallet);
    let frames = [
        (case!("a frame one byte longer than 16 MiB", NoResponse), 16 * 1024 * 1024 + 1),
        (case!("a frame of 4 GiB", NoResponse), u32::MAX),
    ];
    for (case, length) in frames {
        let mut link = cluster.link(0);
        link.send(&[length.to_be_bytes().as_slice(), &[0; 8]].concat()).unwrap();
        assert_no_response(case, link.receive().is_err());
        cluster.assert_signs_withdrawal(&wallet);
    }
    // A frame of the maximum length without content.
    let blanks = vec![b' '; 16 * 1024 * 1024];
    let response = cluster.link(0).exchange(&blanks).unwrap();
    assert_response(
        case!("16 MiB of spaces", Refused(SignerProtocol)),
        &serde_json::from_slice(&response).unwrap(),
    );
    cluster.assert_signs_withdrawal(&wallet);
}
