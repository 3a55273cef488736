//! Tests the limits of the halt port, on which security officers order a signer to stop signing.
//! Each source (an IPv4 address or an IPv6 /64) may open 10 connections per second, and stalled
//! connections must not delay others.

#![allow(clippy::disallowed_methods, reason = "the test connects, not the signer")]

use strongroom_domain::freeze::halt_wire::{HALT_RESPONSE_BYTES, HaltOutcome};

use super::*;

#[test]
fn a_flood_uses_up_only_its_own_sources_budget() {
    let since = Instant::now();
    let mut rates = SourceRates { since, counts: BTreeMap::new() };
    let mut admitted = |address: &dyn Fn(u32) -> String, now| {
        (0..100).filter(|n| rates.admit(address(*n).parse().unwrap(), now)).count()
    };
    assert_eq!(admitted(&|_| "192.0.2.1".to_owned(), since), 10);
    assert_eq!(admitted(&|_| "::ffff:192.0.2.1".to_owned(), since), 0);
    assert_eq!(admitted(&|n| format!("2001:db8::{n}"), since), 10);
    assert_eq!(admitted(&|_| "192.0.2.2".to_owned(), since), 10);
    assert_eq!(admitted(&|_| "192.0.2.1".to_owned(), since + Duration::from_secs(1)), 10);
}

#[test]
fn a_request_is_served_while_other_connections_stall() {
    let port = HaltPort::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = port.address().unwrap();
    let response = HaltResponse::unsigned(HaltOutcome::Unauthenticated);
    thread::spawn(move || port.run(&|_| response));
    let mut stalled: Vec<_> = (0..5).map(|_| TcpStream::connect(address).unwrap()).collect();
    stalled[0].write_all(&[0; HALT_REQUEST_BYTES - 1]).unwrap();
    let mut socket = TcpStream::connect(address).unwrap();
    for part in [0; HALT_REQUEST_BYTES].chunks(100) {
        socket.write_all(part).unwrap();
    }
    let mut bytes = [0; HALT_RESPONSE_BYTES];
    socket.read_exact(&mut bytes).unwrap();
    assert_eq!(HaltResponse::decode(&bytes), Some(response));
    // An incomplete request gets no response, and its connection is closed.
    assert_eq!(stalled[0].read(&mut bytes).unwrap(), 0);
}
