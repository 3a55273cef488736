//! Per-address child keys for Ed25519 MPC keys, as used on Solana, Cardano and Lightning. BIP 32
//! doesn't define derivation for this curve.
//!
//! A child is the parent key plus a publicly computable offset: the SHA-512 of the key and the
//! path, reduced modulo the group order. Adding the offset to each key share yields shares of the
//! child key. A signature is valid for only one child, because Ed25519 hashes the public key
//! together with the message (RFC 8032, section 5.1.6).

#![allow(clippy::arithmetic_side_effects, reason = "arithmetic on the curve can't overflow")]

use curve25519_dalek::{EdwardsPoint, Scalar, edwards::CompressedEdwardsY};
use sha2::{Digest, Sha512};
use strongroom_domain::{
    AddressPath,
    key::{KeyScheme, Protocol},
};

use crate::{KeyAddressError, KeyError, frost::KeyPath, hd::NoKey};

/// The domain separator for child key offsets.
const HASH_PREFIX: &[u8] = b"strongroom/ed25519-child/v1";

/// Returns the scalar to add to `key`, or to each of its shares, to obtain the child at `path`.
pub fn offset(key: &[u8; 32], path: KeyPath) -> Scalar {
    let hash = Sha512::new()
        .chain_update(HASH_PREFIX)
        .chain_update(key)
        .chain_update(path.change.to_be_bytes())
        .chain_update(path.index.to_be_bytes())
        .finalize();
    Scalar::from_bytes_mod_order_wide(&hash.into())
}

/// Derives the child public key at `path`, or returns `key` itself if `path` is `None`.
///
/// # Errors
///
/// Fails if `key` is not a point on the curve.
pub fn child(key: &[u8; 32], path: Option<KeyPath>) -> Result<[u8; 32], KeyError> {
    let point = CompressedEdwardsY(*key).decompress().ok_or(KeyError)?;
    let Some(path) = path else { return Ok(*key) };
    Ok((point + EdwardsPoint::mul_base(&offset(key, path))).compress().to_bytes())
}

/// Returns the path of the child key that signs for `address`. Returns `None` for the omnibus
/// address, which uses the wallet's key itself.
pub fn path_of(address: AddressPath) -> Option<KeyPath> {
    (address != AddressPath::OMNIBUS).then(|| address.into())
}

/// Derives the public key of the address at `path`.
///
/// # Errors
///
/// Fails if `key` is invalid or has no key at `path`. Only MPC keys have children: a single key has
/// only the omnibus address, and a multisig key has none.
pub fn key_at(
    protocol: Protocol,
    key: &[u8],
    path: AddressPath,
) -> Result<[u8; 32], KeyAddressError> {
    let has_key = match protocol.scheme() {
        KeyScheme::Threshold => true,
        KeyScheme::SingleKey => path == AddressPath::OMNIBUS,
        KeyScheme::Multisig => false,
    };
    if !has_key {
        return Err(NoKey::Protocol { protocol, path }.into());
    }
    let key: &[u8; 32] = key.try_into().map_err(|_length| KeyError)?;
    Ok(child(key, path_of(path))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 8032, section 7.1, test 1.
    const KEY: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";

    fn key() -> [u8; 32] {
        hex::decode(KEY).unwrap().try_into().unwrap()
    }

    /// The vectors come from `chains/tests/vectors/ed25519-children.mjs`, which uses @noble/curves.
    #[test]
    fn children_match_those_of_an_independent_program() {
        let text = include_str!("../tests/vectors/ed25519-children.json");
        let vectors: Vec<(u32, u32, String)> = serde_json::from_str(text).unwrap();
        assert_eq!(vectors.len(), 3);
        for (change, index, expected) in vectors {
            let child_key = child(&key(), Some(KeyPath { change, index })).unwrap();
            assert_eq!(hex::encode(child_key), expected, "{change}/{index}");
        }
    }

    #[test]
    fn only_mpc_keys_have_more_than_one_address() {
        let own = key_at(Protocol::FrostEd25519, &key(), AddressPath::OMNIBUS);
        assert_eq!(own, Ok(key()));
        let second = AddressPath::deposit(1);
        assert!(key_at(Protocol::FrostEd25519, &key(), second).is_ok_and(|other| other != key()));
        for protocol in [Protocol::Pkcs11Ed25519, Protocol::VaultEd25519] {
            assert_eq!(key_at(protocol, &key(), AddressPath::OMNIBUS), Ok(key()));
            assert!(key_at(protocol, &key(), second).is_err());
        }
        assert!(key_at(Protocol::FrostEd25519, &key()[1..], AddressPath::OMNIBUS).is_err());
    }
}
