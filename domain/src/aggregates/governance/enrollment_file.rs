//! The short strings that users compare out of band when they initialize a log.
//!
//! An *enrollment file* contains the ID and public keys of a signer, approver or service, and is checked by
//! its *fingerprint*. The *pin* ([`LogPin`]) is the genesis hash plus the server's TLS key, which
//! tell a signer which log and server to trust.

use super::{Enrollment, SignerConnectivity};
use std::{fmt, str::FromStr};
use strongroom_primitives::{Bytes, Digest, TextError, as_text};
use uuid::Uuid;

/// Returns the fingerprint of an enrollment file: 20 digits in four groups.
///
/// Users compare it by phone. Finding another key with the same fingerprint takes about 2^66
/// attempts.
pub fn enrollment_fingerprint(id: Uuid, public_keys: &[&[u8]]) -> String {
    let mut fields = vec![id.to_string()];
    fields.extend(public_keys.iter().map(|key| Bytes(key.to_vec()).to_string()));
    let fields: Vec<&str> = fields.iter().map(String::as_str).collect();
    let digest = Digest::tagged("strongroom/card/v1", &fields);
    let (words, _) = digest.as_bytes().as_chunks::<8>();
    let groups = words.iter().map(|word| format!("{:05}", u64::from_be_bytes(*word) % 100_000));
    groups.collect::<Vec<_>>().join(" ")
}

impl Enrollment {
    /// Returns the fingerprint of this signer's enrollment file, which covers its ID, all its
    /// keys, whether its air gap is simulated, and its halt address. An attacker who could replace
    /// that address would relay drills, and drop the real halt.
    pub fn fingerprint(&self, halt_address: Option<&str>) -> String {
        let mut parts = vec![self.identity_key.as_slice()];
        match &self.link {
            SignerConnectivity::Connected { witness_key } => parts.push(witness_key.as_slice()),
            SignerConnectivity::Offline => {}
            SignerConnectivity::SimulatedAirGap => parts.push(b"simulated air gap"),
        }
        parts.extend(halt_address.map(str::as_bytes));
        enrollment_fingerprint(self.id.0, &parts)
    }
}

/// The Ed25519 public key that authenticates a server, or the gate service beside a Lightning node,
/// in TLS handshakes. A gate also signs its events with it. Formatted as lowercase hex.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TlsPublicKey(pub [u8; 32]);

impl fmt::Display for TlsPublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Bytes(self.0.to_vec()))
    }
}

impl FromStr for TlsPublicKey {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let key = text.parse().ok().as_ref().and_then(Bytes::array).map(Self);
        key.ok_or_else(|| {
            TextError("not a public key: expected 64 lowercase hexadecimal digits".to_owned())
        })
    }
}

as_text!(TlsPublicKey);

/// Identifies the log that a signer follows and the server that may connect to it. Formatted as
/// `GENESIS:SERVER`, both in hex.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogPin {
    /// The genesis hash: the leaf hash of entry 1.
    pub genesis: Digest,
    /// The server's TLS key.
    pub server: TlsPublicKey,
}

impl fmt::Display for LogPin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.genesis, self.server)
    }
}

impl FromStr for LogPin {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let reason =
            "not a pin: expected GENESIS:SERVER, each with 64 lowercase hexadecimal digits";
        let refuse = || TextError(reason.to_owned());
        let (genesis, server) = text.split_once(':').ok_or_else(refuse)?;
        let genesis = genesis.parse().map_err(|_digits| refuse())?;
        Ok(Self { genesis, server: server.parse().map_err(|_digits| refuse())? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_primitives::SignerId;

    #[test]
    fn a_fingerprint_covers_the_id_and_all_keys() {
        let enrollment = Enrollment {
            id: SignerId(Uuid::from_u128(1)),
            identity_key: Bytes(vec![2; 32]),
            link: SignerConnectivity::Connected { witness_key: Bytes(vec![5; 32]) },
            label: None,
            running: None,
        };
        // Computed with Python's hashlib.
        assert_eq!(enrollment.fingerprint(None), "45302 94453 34973 08146");
        assert_ne!(enrollment.fingerprint(Some("a:3011")), enrollment.fingerprint(Some("b:3011")));
    }

    #[test]
    fn a_pin_has_exactly_two_parts() {
        let pin = LogPin { genesis: Digest([1; 32]), server: TlsPublicKey([2; 32]) };
        assert_eq!(pin.to_string().parse::<LogPin>(), Ok(pin));
        for text in [pin.genesis.to_string(), format!("{}:", pin.genesis), format!("{pin}:{pin}")] {
            assert!(text.parse::<LogPin>().unwrap_err().0.starts_with("not a pin"), "{text}");
        }
    }
}
