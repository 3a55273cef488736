//! Coin types (SLIP-44), the public key at an address's path, and this path as humans read it. Private
//! keys are derived in `strongroom_secrets::hd`.

use crate::{
    bitcoin::Chain,
    family,
    frost::{FrostError, GroupKey, KeyPath},
};
use bitcoin::NetworkKind;
use strongroom_domain::{AddressPath, KeyId, Network, key::Protocol};

#[cfg(test)]
mod tests;

/// A network's coin type (SLIP-44).
pub fn coin_type(network: Network) -> u32 {
    // Without a family it has no addresses either. 1 stands for testnets.
    family(network).map_or(1, |family| family.coin_type(network))
}

/// The form of a network's extended keys. Litecoin's wallets use Bitcoin's.
pub(crate) fn extended_key_kind(network: Network) -> NetworkKind {
    Chain::for_network(network).map_or(NetworkKind::Main, |chain| chain.key_kind)
}

/// The relation between a key and its wallet's addresses.
enum Derivation {
    /// Every address belongs to a child of the key.
    Tree,
    /// The first address belongs to the key itself, the others to its children.
    WithChildren,
    /// The key has no children. Only Cardano and Bitcoin Cash have more than one address for it.
    Alone,
    /// Each cosigner derives a child of its own key, which the descriptor names.
    Cosigners,
    /// The key has no address on our networks.
    None,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NoKey {
    /// Keys of this protocol have no single key at a path, or none at this one.
    #[error("a {} key has no key of its own at {path}", protocol.name())]
    Protocol { protocol: Protocol, path: AddressPath },
    #[error(transparent)]
    Derivation(#[from] FrostError),
}

const fn derivation(protocol: Protocol) -> Derivation {
    match protocol {
        Protocol::FrostSecp256k1Tr => Derivation::Tree,
        Protocol::Dkls23Secp256k1 | Protocol::FrostEd25519 => Derivation::WithChildren,
        Protocol::Pkcs11Secp256k1 | Protocol::Pkcs11Ed25519 | Protocol::VaultEd25519 => {
            Derivation::Alone
        }
        Protocol::MultisigP2wsh | Protocol::MultisigP2tr => Derivation::Cosigners,
        Protocol::Pkcs11P256 | Protocol::Pkcs11Rsa2048 => Derivation::None,
    }
}

/// The compressed public key of the address at `path`, for keys on secp256k1.
pub(crate) fn point_at(
    protocol: Protocol,
    key: &[u8],
    path: AddressPath,
) -> Result<[u8; 33], NoKey> {
    let no_key = NoKey::Protocol { protocol, path };
    match derivation(protocol) {
        Derivation::WithChildren | Derivation::Alone if path == AddressPath::OMNIBUS => {
            Ok(GroupKey::from_bytes(key)?.to_bytes())
        }
        Derivation::Tree | Derivation::WithChildren => {
            Ok(GroupKey::from_bytes(key)?.child(KeyPath::from(path))?.to_bytes())
        }
        Derivation::Alone | Derivation::Cosigners | Derivation::None => Err(no_key),
    }
}

/// An address's path with the id of the key, such as `m/0/7 of key <id>`.
pub fn describe_path(
    key: KeyId,
    protocol: Protocol,
    network: Network,
    path: AddressPath,
) -> String {
    // In Bitcoin's family even the first address has a path.
    let is_keys_own = path == AddressPath::OMNIBUS && Chain::for_network(network).is_err();
    match derivation(protocol) {
        Derivation::Cosigners => format!("{path} below every cosigner of key {key}"),
        Derivation::WithChildren | Derivation::Alone if is_keys_own => format!("m of key {key}"),
        Derivation::Tree | Derivation::WithChildren | Derivation::Alone => {
            format!("m/{path} of key {key}")
        }
        Derivation::None => format!("m of key {key}"),
    }
}
