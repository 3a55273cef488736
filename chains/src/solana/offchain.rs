//! Solana message signing, which proves control of an address.
//!
//! Our wallets sign off-chain messages (sRFC 3, version 1). These can't be mistaken for
//! transactions, because no transaction begins with their first byte, 0xff.

use super::{Key, Solana, address};
use crate::{
    DevicePublicKey, Message, MessageScheme, Sender, SigningPayload, TransactionError,
    ed25519::path_of, family::bad,
};
use bitcoin::base58;
use strongroom_domain::{Address, Network};

/// The message header: the signing domain, the version and the number of signers.
const START: &[u8; 18] = b"\xffsolana offchain\x01\x01";

/// The maximum base58 length of a signature. Checked before decoding, which takes quadratic time.
const MAX_CHARACTERS: usize = 88;

impl MessageScheme for Solana {
    fn message(&self, sender: Sender<'_>, text: &str) -> Result<Message, TransactionError> {
        let key = sender.ed25519_key().map_err(bad)?;
        let sign = SigningPayload { path: path_of(sender.from), message: encode(&key, text) };
        let address = address::encode(&key).map_err(bad)?;
        Ok(Message { address, exported_text: text.to_owned(), sign })
    }

    fn candidate_encodings(&self, _: Sender<'_>, _: &str, signature: &[u8; 64]) -> Vec<String> {
        vec![base58::encode(signature)]
    }

    fn is_signed(&self, _: Network, address: &Address, text: &str, signature: &str) -> bool {
        let Some(key) = address::decode(address.as_str()) else { return false };
        let short = Some(signature).filter(|text| text.len() <= MAX_CHARACTERS);
        let signed = short.and_then(|text| base58::decode(text).ok()).unwrap_or_default();
        // Clients' wallets sign the plain text, so accept both forms.
        let messages = [encode(&key, text), text.as_bytes().to_vec()];
        messages.iter().any(|message| DevicePublicKey::Ed25519(key).verifies(message, &signed))
    }

    fn message_standard(&self) -> &'static str {
        "sRFC 3, or the text itself"
    }
}

fn encode(key: &Key, text: &str) -> Vec<u8> {
    [START.as_slice(), key, text.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::{super::message, encode};

    #[test]
    fn what_a_key_signs_for_a_text_is_no_transaction() {
        assert!(message::Message::parse(&encode(&[3; 32], "text")).is_err());
    }
}
