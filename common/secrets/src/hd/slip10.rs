//! Ed25519 key derivation from a seed (SLIP-10). Child keys can only be derived from the parent's
//! private key.

use hmac::{Hmac, KeyInit as _, Mac};
use sha2::Sha512;

use crate::Secret;

/// Set in each index of a path, because Ed25519 supports only hardened derivation.
const HARDENED: u32 = 1 << 31;

/// Returns the 32-byte secret key (RFC 8032) at `path`. Every index is treated as hardened.
pub fn ed25519_key(seed: &Secret, path: &[u32]) -> Option<Secret> {
    // A node is a private key of 32 bytes, followed by its chain code.
    let mut node = hmac(b"ed25519 seed", &[seed.expose()])?;
    for number in path {
        let (key, chain_code) = node.expose().split_at(32);
        node = hmac(chain_code, &[&[0], key, &(HARDENED | number).to_be_bytes()])?;
    }
    Some(Secret::new(node.expose().get(..32)?.to_vec()))
}

fn hmac(key: &[u8], parts: &[&[u8]]) -> Option<Secret> {
    let mut mac = Hmac::<Sha512>::new_from_slice(key).ok()?;
    for part in parts {
        mac.update(part);
    }
    Some(Secret::new(mac.finalize().into_bytes().to_vec()))
}
