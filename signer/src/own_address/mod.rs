//! Independent address verification for `strongroom-signer verify-address`.
//!
//! Derives an address from this signer's own key or share and compares it with the log. Users can
//! thus verify a deposit address even if a compromised server displays a false one or writes one to
//! the log.

use strongroom_chains::{address_at, hd::describe_path, parse_address};
use strongroom_domain::{
    Address, AddressPath, KeyId, Network, State, WalletId,
    key::{ActiveKey, Key},
    wallet::ActiveWallet,
};

#[cfg(test)]
mod tests;

/// The address to verify.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AddressQuery {
    /// The wallet's address at this derivation path.
    At(AddressPath),
    /// An address as the user entered it.
    Text(Address),
}

/// An address on which this signer's key and the log agree.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OwnAddress {
    /// The verified address.
    pub address: Address,
    /// The derivation path for display, for example `m/0/7 of key <id>`.
    pub path: String,
    /// The wallet's network.
    pub network: Network,
}

/// Why an address couldn't be verified.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum OwnAddressError {
    /// The wallet or its key isn't in the log.
    #[error("this signer's log doesn't contain that {0}")]
    Unknown(&'static str),
    /// The log doesn't list the queried address or path for this wallet.
    #[error(
        "{0} is not in this signer's log as an address of the wallet: deposits there would not be \
         noticed"
    )]
    NotInLog(String),
    /// The address in the log differs from the one derived from this signer's key.
    #[error(
        "DO NOT USE: the log says that {path} is {logged}, but this signer's own key gives \
         {derived}. Stop deposits to the wallet, and call the operators of the other signers"
    )]
    Forged { path: String, logged: Address, derived: Address },
    /// The public key in the log differs from the one that this signer holds.
    #[error("DO NOT USE: the log says that the key is {logged}, but this signer holds {held}")]
    OtherKey {
        /// The public key in the log, hex-encoded.
        logged: String,
        /// The public key that this signer holds, hex-encoded.
        held: String,
    },
    /// The key's state or protocol doesn't allow deriving the address.
    #[error("{0}")]
    Key(String),
}

/// A wallet and its key, as recorded in the log.
pub struct WalletKey<'a> {
    active_wallet: &'a ActiveWallet,
    /// The ID of the wallet's key.
    pub key: KeyId,
    /// The key's state in the log.
    pub active: &'a ActiveKey,
}

impl<'a> WalletKey<'a> {
    /// Looks up a wallet and its key. A quarantined key is accepted, because users also need to
    /// verify addresses during an incident.
    pub fn from_state(state: &'a State, wallet: WalletId) -> Result<Self, OwnAddressError> {
        let unknown = OwnAddressError::Unknown;
        let wallet = state.wallets.get(&wallet).ok_or(unknown("wallet"))?;
        let active_wallet = wallet.active().map_err(|_refusal| unknown("wallet"))?;
        let active = match state.keys.get(&active_wallet.key).ok_or(unknown("key"))? {
            Key::Active(active) | Key::Quarantined(active) => active,
            key @ (Key::Unknown | Key::Requested(_) | Key::Ceremony(_) | Key::Failed) => {
                return Err(OwnAddressError::Key(format!("the key is {}", key.name())));
            }
        };
        Ok(Self { active_wallet, key: active_wallet.key, active })
    }

    /// Derives the queried address from `held`, the public key according to this signer's own share
    /// or key, and verifies that the log agrees.
    pub fn derive(&self, held: &[u8], query: &AddressQuery) -> Result<OwnAddress, OwnAddressError> {
        let logged_key = self.active.public_key.as_slice();
        if held != logged_key {
            let logged = hex::encode(logged_key);
            let held = hex::encode(held);
            return Err(OwnAddressError::OtherKey { logged, held });
        }
        let (place, logged) = self.logged(query)?;
        let network = self.active_wallet.network;
        let protocol = self.active.plan.protocol;
        let derived = address_at(network, (protocol, held), place);
        let derived = derived.map_err(|error| OwnAddressError::Key(error.to_string()))?;
        let path = describe_path(self.key, protocol, network, place);
        if derived != logged {
            return Err(OwnAddressError::Forged { path, logged, derived });
        }
        Ok(OwnAddress { address: derived, path, network })
    }

    /// Looks up the queried address in the log, and returns its path and its recorded form.
    fn logged(&self, query: &AddressQuery) -> Result<(AddressPath, Address), OwnAddressError> {
        let addresses = &self.active_wallet.addresses;
        let (entry, text) = match query {
            AddressQuery::At(path) => {
                let address = addresses.at(*path);
                (address.and_then(|own| addresses.get_key_value(own)), path.to_string())
            }
            // Normalize, because an address copied from a QR code may be in upper case.
            AddressQuery::Text(given) => {
                let address = parse_address(self.active_wallet.network, given.as_str()).ok();
                (address.and_then(|own| addresses.get_key_value(&own)), given.to_string())
            }
        };
        let (address, listed) = entry.ok_or(OwnAddressError::NotInLog(text))?;
        Ok((listed.path, address.clone()))
    }
}
