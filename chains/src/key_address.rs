//! Derives the address of a key at a path. Signers compare it with the addresses in the log, where a
//! dishonest server could list a stranger's as the wallet's.

use crate::{
    KeyError,
    bitcoin::{
        Chain,
        multisig::{CosignerSet, CosignerSetError},
    },
    family,
    hd::NoKey,
};
use strongroom_domain::{
    Address, AddressPath, Network,
    key::{ActiveKey, KeyScheme, Protocol},
};

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum KeyAddressError {
    #[error(transparent)]
    NoKey(#[from] NoKey),
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The cosigners' public keys don't form a wallet.
    #[error(transparent)]
    CosignerSet(#[from] CosignerSetError),
    #[error(
        "a multisig key has no address at {path} on {network}: only Bitcoin and Litecoin have multisig"
    )]
    NoMultisig { network: Network, path: AddressPath },
}

/// The address at `path` below the key, derived from the key's public data in the log.
pub fn key_address(
    active: &ActiveKey,
    network: Network,
    path: AddressPath,
) -> Result<Address, KeyAddressError> {
    let protocol = active.plan.protocol;
    match protocol.scheme() {
        KeyScheme::Threshold | KeyScheme::SingleKey => {
            address_at(network, (protocol, active.public_key.as_slice()), path)
        }
        KeyScheme::Multisig => {
            let no_multisig = KeyAddressError::NoMultisig { network, path };
            let Ok(chain) = Chain::for_network(network) else { return Err(no_multisig) };
            let cosigner_set = CosignerSet::from_key(active)?;
            cosigner_set.descriptor.address(chain, path).ok_or(no_multisig)
        }
    }
}

/// The address at `path` below a key, given its protocol and public key. Not for multisig wallets.
pub fn address_at(
    network: Network,
    key: (Protocol, &[u8]),
    path: AddressPath,
) -> Result<Address, KeyAddressError> {
    let (protocol, key) = key;
    family(network).map_err(|_| KeyError)?.address_at(network, protocol, key, path)
}
