//! Derives the child keys of a group key, one for each address.
//!
//! The group's compressed point is read as a BIP 32 extended public key whose chain code is
//! `SHA-256("strongroom/frost-chain-code/v1" ‖ point)`. An address has the non-hardened child
//! `change/index`, which Taproot tweaks as BIP 86 says. Adding the child's offset to each Shamir
//! share of the key gives shares of the child's key, so participants derive them without a message.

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

/// Separates this chain code from every other use of SHA-256 over a point.
const CHAIN_CODE_DOMAIN: &[u8] = b"strongroom/frost-chain-code/v1";

static CHILDREN: Cache<([u8; 33], KeyPath), ChildKey> = Cache::new();

/// The keys after the first step of a path, with their offsets. All deposit addresses of a key share one.
static BRANCHES: Cache<([u8; 33], u32), (Xpub, SecretKey)> = Cache::new();

/// The path of an address below a group key: non-hardened BIP 32 `change/index`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyPath {
    /// 0 for deposit addresses, 1 for change (BIP 44).
    pub change: u32,
    /// Counts from 0.
    pub index: u32,
}

impl From<AddressPath> for KeyPath {
    fn from(path: AddressPath) -> Self {
        Self { change: path.branch.number(), index: path.index }
    }
}

/// The public key of a group: a compressed point with an even or odd Y coordinate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupKey(PublicKey);

/// A child of a group key.
#[derive(Clone, Copy)]
pub struct ChildKey {
    point: PublicKey,
    offset: SecretKey,
}

impl GroupKey {
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, FrostError> {
        let bytes: &[u8; 33] = bytes.try_into().map_err(|_length| FrostError::GroupKey)?;
        PublicKey::from_slice(bytes).map(Self).map_err(|_point| FrostError::GroupKey)
    }

    pub fn to_bytes(self) -> [u8; 33] {
        self.0.serialize()
    }

    /// The chain code for deriving children. A FROST key has none of its own.
    pub fn chain_code(self) -> [u8; 32] {
        Sha256::new()
            .chain_update(CHAIN_CODE_DOMAIN)
            .chain_update(self.0.serialize())
            .finalize()
            .into()
    }

    /// The child at `path` (BIP 32, CKDpub, twice). Cached.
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

    /// The extended public key (BIP 32, base58check). With it any wallet can derive and watch all
    /// addresses of the key, but not spend from them.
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

/// A child of `parent` (BIP 32, CKDpub), and the scalar that was added.
fn derive_child(parent: &Xpub, number: ChildNumber) -> Result<(Xpub, SecretKey), bip32::Error> {
    let (offset, _chain_code) = parent.ckd_pub_tweak(number)?;
    Ok((parent.ckd_pub(&SECP, number)?, offset))
}

impl ChildKey {
    /// The compressed point before the taproot tweak.
    pub fn to_bytes(&self) -> [u8; 33] {
        self.point.serialize()
    }

    /// The scalar that turns the key and its shares into those of the child, by addition.
    /// Big-endian. Not a secret: anybody who has the group key can compute it.
    pub fn offset(&self) -> [u8; 32] {
        self.offset.secret_bytes()
    }

    /// The taproot internal key (BIP 341).
    pub(crate) fn internal_key(&self) -> XOnlyPublicKey {
        let (internal_key, _parity) = self.point.x_only_public_key();
        internal_key
    }

    /// The taproot output key without scripts (BIP 86).
    pub fn output_key(&self) -> XOnlyPublicKey {
        let (output_key, _parity) = self.internal_key().tap_tweak(&*SECP, None);
        output_key.to_x_only_public_key()
    }

    pub fn address(&self, network: Network) -> Result<Address, KeyError> {
        address_of(network, &self.to_bytes())
    }
}
