//! The spending condition behind an address of a single-key or threshold wallet.
//!
//! Address derivation and transaction building both start from a [`SpendCondition`], which yields
//! the output script and the PSBT input fields.

use super::{Chain, Destination, address::internal_key, cash};
use crate::{
    KeyError,
    frost::GroupKey,
    hd::{NoKey, point_at},
};
use bitcoin::{
    hashes::{Hash as _, hash160},
    psbt,
    secp256k1::PublicKey,
};
use strongroom_domain::{
    AddressPath,
    key::{KeyScheme, Protocol},
};

/// The key or script that locks the outputs of a wallet address.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SpendCondition {
    /// A key specific to the address (SEC 1, compressed).
    Key([u8; 33]),
    /// The wallet's only key, in a script that embeds the path to make each address distinct. Used
    /// only on Bitcoin Cash.
    Script([u8; 33], AddressPath),
}

impl From<[u8; 33]> for SpendCondition {
    fn from(key: [u8; 33]) -> Self {
        Self::Key(key)
    }
}

impl SpendCondition {
    /// Derives the condition for the address at `path` from a wallet's public key.
    pub(crate) fn at(
        chain: &Chain,
        protocol: Protocol,
        key: &[u8],
        path: AddressPath,
    ) -> Result<Self, NoKey> {
        if !chain.cash {
            return Ok(Self::Key(point_at(protocol, key, path)?));
        }
        let key = GroupKey::from_bytes(key)?;
        match protocol.scheme() {
            KeyScheme::Threshold => Ok(Self::Key(key.child(path.into())?.to_bytes())),
            // An HSM signs only with the key itself, never with a child key.
            KeyScheme::SingleKey => Ok(Self::Script(key.to_bytes(), path)),
            KeyScheme::Multisig => Err(NoKey::Protocol { protocol, path }),
        }
    }

    /// Returns the destination that pays to this condition. Fails if the key is not a valid point.
    pub(crate) fn destination(&self, chain: &Chain) -> Result<Destination, KeyError> {
        match self {
            Self::Key(key) if !chain.cash => Destination::p2tr(key),
            Self::Key(key) | Self::Script(key, _) => {
                PublicKey::from_slice(key).map_err(|_| KeyError)?;
                cash::destination(&self.revealed()).ok_or(KeyError)
            }
        }
    }

    /// Returns the PSBT fields of an input that spends from the address, except for its UTXO.
    pub(super) fn fields(&self, chain: &Chain) -> Result<psbt::Input, KeyError> {
        let mut fields = psbt::Input::default();
        match self {
            Self::Key(key) if !chain.cash => fields.tap_internal_key = Some(internal_key(key)?),
            Self::Key(_) | Self::Script(..) => {
                let revealed = self.revealed();
                fields.hash160_preimages = [(hash160::Hash::hash(&revealed), revealed)].into();
            }
        }
        Ok(fields)
    }

    /// Returns the public key or script that a Bitcoin Cash input reveals. The spent output commits
    /// to its hash.
    fn revealed(&self) -> Vec<u8> {
        match self {
            Self::Key(key) => key.to_vec(),
            Self::Script(key, path) => cash::script(key, *path),
        }
    }
}
