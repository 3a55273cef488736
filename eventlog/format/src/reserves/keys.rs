//! Derives the keys that hide each client's place in a tree. An auditor with the epoch's secret
//! derives the same keys, and so the same tree.

use hmac::{Hmac, Mac as _};
use sha2::Sha256;
use uuid::Uuid;

use super::{CHUNKS, hash_parts};

type HmacSha256 = Hmac<Sha256>;

fn hmac_with_key(key: &[u8; 32]) -> HmacSha256 {
    // HMAC pads a shorter key with zeros (RFC 2104 section 2).
    let mut block = [0_u8; 64];
    for (padded_byte, key_byte) in block.iter_mut().zip(key) {
        *padded_byte = *key_byte;
    }
    HmacSha256::new(&block.into())
}

/// The keys of one asset's tree in one epoch.
pub(super) struct TreeKeys {
    /// Derives the clients' keys.
    client_keys: HmacSha256,
    /// Derives the random order of leaves.
    leaf_order: HmacSha256,
}

impl TreeKeys {
    /// Derives the keys from the epoch's secret, with the tree's parameters as salt (HKDF, RFC 5869
    /// section 2.2).
    pub(super) fn new(secret: &[u8; 32], parameters: &[u8; 32]) -> Self {
        let pseudorandom_key = hash_parts(&hmac_with_key(parameters), [secret]);
        Self {
            client_keys: hmac_with_key(&pseudorandom_key),
            leaf_order: hmac_with_key(secret).chain_update(parameters),
        }
    }

    /// The client's own key, the first block of HKDF's output (RFC 5869 section 2.3).
    pub(super) fn client(&self, client: Uuid) -> ClientKey {
        ClientKey::new(hash_parts(&self.client_keys, [client.as_bytes(), &[1]]))
    }

    /// Two random numbers, by which the client's two leaves are sorted among all others.
    pub(super) fn sort_numbers(&self, client: Uuid) -> [u64; 2] {
        let bytes = hash_parts(&self.leaf_order, [client.as_bytes()]);
        [0, 8].map(|start| {
            let number: Option<[u8; 8]> =
                bytes.get(start..start + 8).and_then(|part| part.try_into().ok());
            number.map_or(0, u64::from_be_bytes)
        })
    }
}

/// A client's key in one tree. The client's file contains it. It reveals nothing about others.
pub(super) struct ClientKey {
    pub(super) bytes: [u8; 32],
    mac: HmacSha256,
}

impl ClientKey {
    pub(super) fn new(bytes: [u8; 32]) -> Self {
        Self { bytes, mac: hmac_with_key(&bytes) }
    }

    /// Splits an amount into two random parts, one for each leaf of the client. So the client
    /// beside a leaf sees only a part of the balance.
    pub(super) fn split(&self, owed: u128) -> [u128; 2] {
        let bytes = hash_parts(&self.mac, [b"split"]);
        let half: Option<[u8; 16]> = bytes.get(..16).and_then(|part| part.try_into().ok());
        let random_number = half.map_or(0, u128::from_be_bytes);
        let first = owed.checked_add(1).map_or(random_number, |bound| random_number % bound);
        [first, owed.saturating_sub(first)]
    }

    /// Binds a part to its client. It reveals nothing without the key.
    pub(super) fn commitment(&self, client: Uuid, number: u8, amount: u128) -> [u8; 32] {
        hash_parts(&self.mac, [client.as_bytes(), &[number, CHUNKS], &amount.to_be_bytes()])
    }
}
