//! Child keys of Ed25519 keys, one for each address. BIP 32 has none for this curve.
//!
//! A child is the key plus an offset that anybody can compute: the SHA-512 of the key and the path,
//! modulo the group's order. Adding the offset to each share of the key gives shares of the child's
//! key. A signature is valid for one child only, because Ed25519 hashes the public key with the
//! message (RFC 8032, section 5.1.6).

#![allow(clippy::arithmetic_side_effects, reason = "arithmetic on the curve can't overflow")]

use curve25519_dalek::{EdwardsPoint, Scalar, edwards::CompressedEdwardsY};
use sha2::{Digest, Sha512};
use strongroom_domain::{
    AddressPath,
    key::{KeyScheme, Protocol},
};

use crate::{KeyAddressError, KeyError, frost::KeyPath, hd::NoKey};

/// Separates this hash from every other use of SHA-512.
const HASH_PREFIX: &[u8] = b"strongroom/ed25519-child/v1";

/// The scalar that turns a key and its shares into those of the child at `path`, by addition.
pub fn offset(key: &[u8; 32], path: KeyPath) -> Scalar {
    let hash = Sha512::new()
        .chain_update(HASH_PREFIX)
        .chain_update(key)
        .chain_update(path.change.to_be_bytes())
        .chain_update(path.index.to_be_bytes())
        .finalize();
    Scalar::from_bytes_mod_order_wide(&hash.into())
}

/// The public key of the child at `path`, or `key` itself if there is none. Fails if `key` is not a
/// point of the curve.
pub fn child(key: &[u8; 32], path: Option<KeyPath>) -> Result<[u8; 32], KeyError> {
    let point = CompressedEdwardsY(*key).decompress().ok_or(KeyError)?;
    let Some(path) = path else { return Ok(*key) };
    Ok((point + EdwardsPoint::mul_base(&offset(key, path))).compress().to_bytes())
}

/// The child that signs for an address. The wallet's omnibus address has the key itself.
pub fn path_of(address: AddressPath) -> Option<KeyPath> {
    (address != AddressPath::OMNIBUS).then(|| address.into())
}

/// The public key of the address at `path`. Only MPC keys have children. For others it fails
/// unless this is the wallet's omnibus address.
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

    /// The vectors are by `chains/tests/vectors/ed25519-children.mjs`, which uses @noble/curves.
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
