//! Derives an address from this signer's own key or share, and compares it with the log. So users
//! can check where a deposit goes even if a compromised server shows them, or writes to the log, another
//! address.

use strongroom_chains::{address_at, hd::describe_path, parse_address};
use strongroom_domain::{
    Address, AddressPath, KeyId, Network, State, WalletId,
    key::{ActiveKey, Key},
    wallet::ActiveWallet,
};

#[cfg(test)]
mod tests;

/// The address that was asked for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AddressQuery {
    /// By derivation path.
    At(AddressPath),
    /// By text.
    Text(Address),
}

/// An address on which this signer's key and the log agree.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OwnAddress {
    pub address: Address,
    /// For humans, for example `m/0/7 of key <id>`.
    pub path: String,
    pub network: Network,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum OwnAddressError {
    #[error("this signer's log doesn't contain that {0}")]
    Unknown(&'static str),
    #[error(
        "{0} is not in this signer's log as an address of the wallet: deposits there would not be \
         noticed"
    )]
    NotInLog(String),
    #[error(
        "DO NOT USE: the log says that {path} is {logged}, but this signer's own key gives \
         {derived}. Stop deposits to the wallet, and call the operators of the other signers"
    )]
    Forged { path: String, logged: Address, derived: Address },
    #[error("DO NOT USE: the log says that the key is {logged}, but this signer holds {held}")]
    OtherKey {
        /// In hexadecimal.
        logged: String,
        /// In hexadecimal.
        held: String,
    },
    /// The state or protocol of the key.
    #[error("{0}")]
    Key(String),
}

/// A wallet and its key in the log.
pub struct WalletKey<'a> {
    active_wallet: &'a ActiveWallet,
    pub key: KeyId,
    /// The key's state in the log.
    pub active: &'a ActiveKey,
}

impl<'a> WalletKey<'a> {
    /// Finds a wallet and its key. A quarantined key is allowed, because users also ask for an
    /// address when something went wrong.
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

    /// Derives an address from `held`, the public key of this signer's own share or copy.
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

    /// Finds the queried address in the log. Returns its path, and the address as the log has it.
    fn logged(&self, query: &AddressQuery) -> Result<(AddressPath, Address), OwnAddressError> {
        let addresses = &self.active_wallet.addresses;
        let (entry, text) = match query {
            AddressQuery::At(path) => {
                let address = addresses.at(*path);
                (address.and_then(|own| addresses.get_key_value(own)), path.to_string())
            }
            // Users may copy an address from a QR code in upper case.
            AddressQuery::Text(given) => {
                let address = parse_address(self.active_wallet.network, given.as_str()).ok();
                (address.and_then(|own| addresses.get_key_value(&own)), given.to_string())
            }
        };
        let (address, listed) = entry.ok_or(OwnAddressError::NotInLog(text))?;
        Ok((listed.path, address.clone()))
    }
}
