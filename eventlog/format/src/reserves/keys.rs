//! Key derivation for the proof-of-reserves sum tree.
//!
//! The keys blind each client's leaves, split the balance between them and shuffle their positions.
//! All of them derive from one secret per *epoch* (round of proof of reserves), so an auditor who
//! has that secret can rebuild the identical tree.

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use uuid::Uuid;

use super::{CHUNKS, hash_parts};

type HmacSha256 = Hmac<Sha256>;

/// Creates an HMAC through the infallible constructor, which takes a block-sized key.
fn hmac_with_key(key: &[u8; 32]) -> HmacSha256 {
    // Zero-padding is what HMAC itself does with a short key (RFC 2104, section 2).
    let mut block = [0_u8; 64];
    for (padded_byte, key_byte) in block.iter_mut().zip(key) {
        *padded_byte = *key_byte;
    }
    HmacSha256::new(&block.into())
}

/// The keys of one asset's tree in one epoch.
pub(super) struct TreeKeys {
    /// Derives each client's key.
    client_keys: HmacSha256,
    /// Derives the pseudorandom order of the leaves.
    leaf_order: HmacSha256,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    TreeKeys: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl TreeKeys {
    /// Derives the keys from the epoch's secret, using the tree's parameters as the salt
    /// (HKDF-Extract, RFC 5869, section 2.2).
    pub(super) fn new(secret: &[u8; 32], parameters: &[u8; 32]) -> Self {
        let pseudorandom_key = hash_parts(&hmac_with_key(parameters), [secret]);
        Self {
            client_keys: hmac_with_key(&pseudorandom_key),
            leaf_order: hmac_with_key(secret).chain_update(parameters),
        }
    }

    /// Derives a client's key as the first block of HKDF-Expand (RFC 5869, section 2.3).
    pub(super) fn client(&self, client: Uuid) -> ClientKey {
        ClientKey::new(hash_parts(&self.client_keys, [client.as_bytes(), &[1]]))
    }

    /// Returns the pseudorandom sort keys that position the client's two leaves among all others.
    pub(super) fn sort_numbers(&self, client: Uuid) -> [u64; 2] {
        let bytes = hash_parts(&self.leaf_order, [client.as_bytes()]);
        [0, 8].map(|start| {
            let number: Option<[u8; 8]> =
                bytes.get(start..start + 8).and_then(|part| part.try_into().ok());
            number.map_or(0, u64::from_be_bytes)
        })
    }
}

/// A client's key for one tree. It is disclosed in the client's file, and reveals nothing about
/// other clients.
pub(super) struct ClientKey {
    pub(super) bytes: [u8; 32],
    mac: HmacSha256,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    ClientKey: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl ClientKey {
    pub(super) fn new(bytes: [u8; 32]) -> Self {
        Self { bytes, mac: hmac_with_key(&bytes) }
    }

    /// Splits an amount into two pseudorandom parts, one per leaf, so that the owner of a
    /// neighboring leaf sees only part of the balance.
    pub(super) fn split(&self, owed: u128) -> [u128; 2] {
        let bytes = hash_parts(&self.mac, [b"split"]);
        let half: Option<[u8; 16]> = bytes.get(..16).and_then(|part| part.try_into().ok());
        let random_number = half.map_or(0, u128::from_be_bytes);
        let first = owed.checked_add(1).map_or(random_number, |bound| random_number % bound);
        [first, owed.saturating_sub(first)]
    }

    /// Returns the commitment that binds part `number` and its amount to the client. It reveals
    /// nothing without the key.
    pub(super) fn commitment(&self, client: Uuid, number: u8, amount: u128) -> [u8; 32] {
        hash_parts(&self.mac, [client.as_bytes(), &[number, CHUNKS], &amount.to_be_bytes()])
    }
}
