//! Signatures from which networks recover the key. Tron's and Starknet's have the same form.

use bitcoin::secp256k1::ecdsa::Signature;
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SignatureWithParity {
    /// Two numbers of 32 bytes each, big-endian.
    pub(super) r_and_s: [u8; 64],
    /// The parity of the nonce point's y, which chooses one of the two keys that the signature fits.
    pub(super) is_odd: bool,
}

impl SignatureWithParity {
    /// Reads `r ‖ s ‖ v` in hex. Wallets write `v` as the parity itself, or add 27, or add 35 and
    /// twice the chain id (EIP-155).
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut bytes = [0_u8; 65];
        hex::decode_to_slice(text.strip_prefix("0x").unwrap_or(text), &mut bytes).ok()?;
        let [r_and_s @ .., v] = bytes;
        let is_odd = match v {
            0 | 27 => false,
            1 | 28 => true,
            35.. => v.is_multiple_of(2),
            _ => return None,
        };
        Some(Self { r_and_s, is_odd })
    }

    /// Writes `r ‖ s ‖ v`, where `v` is 27 or 28.
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let v: u8 = if self.is_odd { 28 } else { 27 };
        [self.r_and_s.as_slice(), &[v]].concat()
    }

    /// Every signature has a second form with a high *s*, which EIP-2 forbids.
    pub(super) fn has_high_s(&self) -> bool {
        Signature::from_compact(&self.r_and_s).is_ok_and(|signature| {
            let mut normalised = signature;
            normalised.normalize_s();
            normalised != signature
        })
    }
}

impl fmt::Display for SignatureWithParity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "0x{}", hex::encode(self.to_bytes()))
    }
}
