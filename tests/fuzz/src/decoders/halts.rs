//! Fuzz harness for the halt port, the only input that a signer takes from peers other than its
//! server. A request must have one encoding, survive the journal's JSON, and be authentic only if a
//! security officer signed exactly it.
//!
//! A *halt* is an emergency order to stop signing, and a *drill* is a test of one.

use std::sync::LazyLock;

use strongroom_domain::freeze::{
    HaltKeys, SignedHalt,
    halt_wire::{HALT_REQUEST_BYTES, HaltRequest},
};
use strongroom_domain_testkit::{TestLedger, names::OLA};

/// The keys of a test ledger, and the only halt that they have signed.
static SIGNED: LazyLock<(HaltKeys, HaltRequest)> = LazyLock::new(|| {
    let ledger = TestLedger::with_officers();
    let keys = HaltKeys::new(ledger.state.governance.in_force().unwrap());
    (keys, HaltRequest { is_drill: false, signed: ledger.signed_halt(OLA, "the server lies") })
});

/// Returns the bytes of an authentic request.
pub fn seed() -> Vec<u8> {
    SIGNED.1.encode().unwrap().to_vec()
}

/// The input is padded or truncated to the size of a request.
pub(super) fn read(input: &[u8]) -> bool {
    let mut bytes = [0; HALT_REQUEST_BYTES];
    bytes.iter_mut().zip(input).for_each(|(to, from)| *to = *from);
    let Some(request) = HaltRequest::decode(&bytes) else { return false };
    assert_eq!(request.encode(), Some(bytes));
    let json = serde_json::to_vec(&request.signed).unwrap();
    assert_eq!(serde_json::from_slice::<SignedHalt>(&json).unwrap(), request.signed);
    let (keys, authentic) = &*SIGNED;
    assert!(keys.verify_drill(&request.signed).is_err());
    assert_eq!(keys.verify(&request.signed).is_ok(), request.signed == authentic.signed);
    true
}
