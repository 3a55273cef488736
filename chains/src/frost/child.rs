//! BIP 32 derivation of per-address child keys from a group key, the public key of a secp256k1 MPC
//! key.
//!
//! The group key is treated as an extended public key with the chain code
//! `SHA-256("strongroom/frost-chain-code/v1" ‖ point)`. Each address uses the non-hardened child
//! `change/index`, tweaked for Taproot per BIP 86. Adding the child's offset to each Shamir share
//! yields shares of the child key, so participants derive them without interaction.

use bitcoin::{
    NetworkKind, XOnlyPublicKey,
    bip32::{self, ChainCode, ChildNumber, Fingerprint, Xpub},
    key::TapTweak,
    secp256k1::{PublicKey, Scalar, SecretKey},
};
use sha2::{Digest, Sha256};
use strongroom_domain::{Address, AddressPath, Network};

use super::{FrostError, SECP};
use crate::{KeyError, address_of, cache::Cache, hd::extended_key_kind};

/// The domain separator for the synthetic chain code.
const CHAIN_CODE_DOMAIN: &[u8] = b"strongroom/frost-chain-code/v1";

/// Derived children, by group key and path.
static CHILDREN: Cache<([u8; 33], KeyPath), ChildKey> = Cache::new();

/// Branch-level keys and their offsets, by group key and branch. All deposit addresses of a key
/// share one entry.
static BRANCHES: Cache<([u8; 33], u32), (Xpub, SecretKey)> = Cache::new();

/// The path of an address below a group key: non-hardened BIP 32 `change/index`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyPath {
    /// 0 for deposit addresses, 1 for change (BIP 44).
    pub change: u32,
    /// The address index within the branch, starting at 0.
    pub index: u32,
}

impl From<AddressPath> for KeyPath {
    fn from(path: AddressPath) -> Self {
        Self { change: path.branch.number(), index: path.index }
    }
}

/// The public key of a secp256k1 MPC key. Its Y coordinate may be even or odd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupKey(PublicKey);

/// A child of a group key: its public point, and its offset from the group key.
#[derive(Clone, Copy)]
pub struct ChildKey {
    point: PublicKey,
    offset: SecretKey,
}

impl GroupKey {
    /// Parses a 33-byte compressed point (SEC 1), or fails with [`FrostError::GroupKey`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, FrostError> {
        let bytes: &[u8; 33] = bytes.try_into().map_err(|_length| FrostError::GroupKey)?;
        PublicKey::from_slice(bytes).map(Self).map_err(|_point| FrostError::GroupKey)
    }

    /// Returns the compressed point (SEC 1).
    pub fn to_bytes(self) -> [u8; 33] {
        self.0.serialize()
    }

    /// Returns the synthetic chain code for deriving children. A FROST key has none of its own.
    pub fn chain_code(self) -> [u8; 32] {
        Sha256::new()
            .chain_update(CHAIN_CODE_DOMAIN)
            .chain_update(self.0.serialize())
            .finalize()
            .into()
    }

    /// Derives the child at `path` with two BIP 32 CKDpub steps. Results are cached.
    pub fn child(self, path: KeyPath) -> Result<ChildKey, FrostError> {
        CHILDREN.get((self.to_bytes(), path), || self.derive(path))
    }

    fn root(self, network: NetworkKind) -> Xpub {
        Xpub {
            network,
            depth: 0,
            parent_fingerprint: Fingerprint::default(),
            child_number: ChildNumber::Normal { index: 0 },
            public_key: self.0,
            chain_code: ChainCode::from(self.chain_code()),
        }
    }

    /// Returns the base58check extended public key (BIP 32), from which any wallet can derive and
    /// watch the key's addresses, but not spend from them.
    pub fn extended(self, network: Network) -> String {
        self.root(extended_key_kind(network)).to_string()
    }

    fn derive(self, path: KeyPath) -> Result<ChildKey, FrostError> {
        let KeyPath { change, index } = path;
        let no_child = || FrostError::NoChild { change, index };
        let hardened = || FrostError::Path { change, index };
        let number = |n| ChildNumber::from_normal_idx(n).map_err(|_bit| hardened());
        let branch_number = number(change)?;
        let child_number = number(index)?;
        let derive = || derive_child(&self.root(NetworkKind::Main), branch_number);
        let branch = BRANCHES.get((self.to_bytes(), change), derive);
        let (branch, branch_offset) = branch.map_err(|_rare| no_child())?;
        let (child, child_offset) =
            derive_child(&branch, child_number).map_err(|_rare| no_child())?;
        let offset =
            branch_offset.add_tweak(&Scalar::from(child_offset)).map_err(|_rare| no_child())?;
        Ok(ChildKey { point: child.public_key, offset })
    }
}

/// Derives a child of `parent` (BIP 32, CKDpub), and returns it with the scalar that was added.
fn derive_child(parent: &Xpub, number: ChildNumber) -> Result<(Xpub, SecretKey), bip32::Error> {
    let (offset, _chain_code) = parent.ckd_pub_tweak(number)?;
    Ok((parent.ckd_pub(&SECP, number)?, offset))
}

impl ChildKey {
    /// Returns the compressed point, before the Taproot tweak.
    pub fn to_bytes(&self) -> [u8; 33] {
        self.point.serialize()
    }

    /// Returns the big-endian scalar to add to the group key, or to each share, to obtain the
    /// child. It is not secret, since it can be computed from the group key.
    pub fn offset(&self) -> [u8; 32] {
        self.offset.secret_bytes()
    }

    /// Returns the Taproot internal key (BIP 341).
    pub(crate) fn internal_key(&self) -> XOnlyPublicKey {
        let (internal_key, _parity) = self.point.x_only_public_key();
        internal_key
    }

    /// Returns the Taproot output key for an empty script tree (BIP 86).
    pub fn output_key(&self) -> XOnlyPublicKey {
        let (output_key, _parity) = self.internal_key().tap_tweak(&*SECP, None);
        output_key.to_x_only_public_key()
    }

    /// Returns this child key's address on `network`.
    pub fn address(&self, network: Network) -> Result<Address, KeyError> {
        address_of(network, &self.to_bytes())
    }
}
