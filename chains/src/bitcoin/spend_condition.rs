//! What locks the outputs of a wallet's address: the address's own key, or the wallet's only key in
//! a script for each address.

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

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SpendCondition {
    /// The address's own key (SEC 1, compressed).
    Key([u8; 33]),
    /// The wallet's only key, in a script that contains the address's path. Only on Bitcoin Cash.
    Script([u8; 33], AddressPath),
}

impl From<[u8; 33]> for SpendCondition {
    fn from(key: [u8; 33]) -> Self {
        Self::Key(key)
    }
}

impl SpendCondition {
    /// The lock of the address at `path` below a wallet's key.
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
            // A device signs only with its key, never with a child.
            KeyScheme::SingleKey => Ok(Self::Script(key.to_bytes(), path)),
            KeyScheme::Multisig => Err(NoKey::Protocol { protocol, path }),
        }
    }

    pub(crate) fn destination(&self, chain: &Chain) -> Result<Destination, KeyError> {
        match self {
            Self::Key(key) if !chain.cash => Destination::p2tr(key),
            Self::Key(key) | Self::Script(key, _) => {
                PublicKey::from_slice(key).map_err(|_| KeyError)?;
                cash::destination(&self.revealed()).ok_or(KeyError)
            }
        }
    }

    /// The PSBT fields of an input that spends from the address, except the spent output.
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

    /// Only on Bitcoin Cash: the bytes that an input reveals, and whose hash is in the spent
    /// output.
    fn revealed(&self) -> Vec<u8> {
        match self {
            Self::Key(key) => key.to_vec(),
            Self::Script(key, path) => cash::script(key, *path),
        }
    }
}
