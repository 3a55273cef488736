//! Detects nonce reuse. Anyone with two signatures that share a nonce can compute the private key.

use crate::finding::{Fault, LogFinding};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_domain::{KeyId, Network, as_list};

/// The first 16 bytes of one half of a signature.
type Half = u128;

/// Every nonce commitment of each key (`r` in ECDSA, `R` in BIP 340), mapped to the other half of
/// the signature and its position. Address keys are derived from the wallet's key using public
/// values, so they count as that key.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Nonces(#[serde(with = "as_list")] BTreeMap<(KeyId, Half), (Half, u64)>);

impl Nonces {
    /// Records an entry's signatures, and fails if one reuses a nonce. A nonce and its negation
    /// count as equal, because their commitments start with the same bytes.
    pub(crate) fn add(
        &mut self,
        key: KeyId,
        network: Network,
        signatures: &[[u8; 64]],
        position: u64,
    ) -> Result<(), LogFinding> {
        for signature in signatures {
            // Two nonces won't share 128 bits by chance, so the rest needn't be stored.
            let halves =
                (signature.first_chunk(), signature.get(32..).and_then(<[u8]>::first_chunk));
            let (Some(nonce), Some(rest)) = halves else { continue };
            let (nonce, rest) = (Half::from_be_bytes(*nonce), Half::from_be_bytes(*rest));
            match self.0.get(&(key, nonce)) {
                // Repeating an identical signature reveals nothing.
                Some((known_rest, _)) if *known_rest == rest => {}
                Some((_, earlier)) => {
                    let message = format!(
                        "key {key} on {network} uses the nonce of entry {earlier} \
                         again: anyone with both signatures can compute the key"
                    );
                    return Err(LogFinding::at(Fault::NonceReused, position, message));
                }
                None => {
                    self.0.insert((key, nonce), (rest, position));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NETWORK: Network = Network::LITECOIN_REGTEST;

    fn signature(nonce: u8, rest: u8) -> [u8; 64] {
        let mut both = [nonce; 64];
        both[32..].fill(rest);
        both
    }

    fn key(n: u128) -> KeyId {
        KeyId(uuid::Uuid::from_u128(n))
    }

    #[test]
    fn a_nonce_serves_one_signature_of_a_key() {
        let mut nonces = Nonces::default();
        nonces.add(key(1), NETWORK, &[signature(1, 1), signature(2, 1)], 5).unwrap();
        nonces.add(key(1), NETWORK, &[signature(1, 1)], 6).unwrap();
        nonces.add(key(2), NETWORK, &[signature(1, 9)], 7).unwrap();
        let finding =
            nonces.add(key(1), NETWORK, &[signature(3, 1), signature(2, 2)], 8).unwrap_err();
        assert_eq!((finding.fault, finding.position), (Fault::NonceReused, Some(8)));
        assert!(finding.message.contains("entry 5"), "{finding}");
    }
}
