//! Message signing on Tron (TIP-191), which proves control of an address, as in a proof of
//! reserves.
//!
//! A message signature can never be replayed as a transaction, because messages are hashed with
//! Keccak-256 and transactions with SHA-256.

use super::{Tron, address};
use crate::{
    Message, MessageScheme, Sender, SigningPayload, TransactionError,
    ethereum::{SignatureWithParity, account_of, keccak256, signer_of},
    family::bad,
};
use strongroom_domain::{Address, Network};

impl MessageScheme for Tron {
    fn message(&self, sender: Sender<'_>, text: &str) -> Result<Message, TransactionError> {
        let account = account_of(&sender.point()?).map_err(bad)?;
        let sign = SigningPayload::from_hash(sender.child(), hash(text));
        let address = address::encode(&account).map_err(bad)?;
        Ok(Message { address, exported_text: text.to_owned(), sign })
    }

    fn candidate_encodings(&self, _: Sender<'_>, _: &str, signature: &[u8; 64]) -> Vec<String> {
        SignatureWithParity::candidate_encodings(signature)
    }

    fn is_signed(&self, _: Network, address: &Address, text: &str, signature: &str) -> bool {
        let signature = SignatureWithParity::parse(signature);
        let key = signature.and_then(|signature| signer_of(&hash(text), &signature));
        key.and_then(|key| address::encode(&account_of(&key).ok()?).ok()).as_ref() == Some(address)
    }

    fn message_standard(&self) -> &'static str {
        "TIP-191"
    }
}

/// Hashes `text` with the TIP-191 prefix, as Tron wallets do.
fn hash(text: &str) -> [u8; 32] {
    let start = format!("\x19TRON Signed Message:\n{}", text.len());
    keccak256([start.as_bytes(), text.as_bytes()].concat())
}
