//! Lightning message signing, which proves control of an address.
//!
//! There are two formats. Wallet keys sign a domain-separated message with Ed25519. Clients prove
//! that they own a Lightning node with a signature from `lncli signmessage`.

use super::{Lightning, node};
use crate::{
    DevicePublicKey, Message, MessageScheme, Sender, SigningPayload, TransactionError,
    ed25519::path_of, family::bad,
};
use bitcoin::{
    hashes::{Hash as _, sha256d},
    secp256k1::{
        self, Secp256k1,
        ecdsa::{RecoverableSignature, RecoveryId},
    },
};
use strongroom_domain::{Address, Network};

/// The domain separator that distinguishes a wallet's signed messages from gate instructions.
const DOMAIN: &[u8] = b"strongroom/lightning-message/1\0";

/// The prefix that lnd adds to a message before signing it.
const NODE_MESSAGE_PREFIX: &[u8] = b"Lightning Signed Message:";

impl MessageScheme for Lightning {
    fn message(&self, sender: Sender<'_>, text: &str) -> Result<Message, TransactionError> {
        let address = hex::encode(sender.ed25519_key().map_err(bad)?).parse().map_err(bad)?;
        let sign = SigningPayload { path: path_of(sender.from), message: encode(text) };
        Ok(Message { address, exported_text: text.to_owned(), sign })
    }

    fn candidate_encodings(&self, _: Sender<'_>, _: &str, signature: &[u8; 64]) -> Vec<String> {
        vec![hex::encode(signature)]
    }

    fn is_signed(&self, _: Network, address: &Address, text: &str, signature: &str) -> bool {
        if node(address.as_str()).is_some() {
            return signing_node(text, signature).as_deref() == Some(address.as_str());
        }
        let mut key = [0; 32];
        let signature = hex::decode(signature).unwrap_or_default();
        hex::decode_to_slice(address.as_str(), &mut key).is_ok()
            && DevicePublicKey::Ed25519(key).verifies(&encode(text), &signature)
    }

    fn message_standard(&self) -> &'static str {
        "lncli signmessage"
    }
}

fn encode(text: &str) -> Vec<u8> {
    [DOMAIN, text.as_bytes()].concat()
}

/// Recovers the public key of the node that signed `text`. The signature is z-base-32 encoded, and
/// its first byte holds the recovery ID.
fn signing_node(text: &str, signature: &str) -> Option<String> {
    let signature_bytes = from_zbase32(signature)?;
    let (recovery_byte, compact) = signature_bytes.split_first()?;
    // 31 denotes a compressed key with recovery ID 0.
    let id = RecoveryId::from_i32(i32::from(recovery_byte.checked_sub(31)?)).ok()?;
    let signature = RecoverableSignature::from_compact(compact, id).ok()?;
    let hash = sha256d::Hash::hash(&[NODE_MESSAGE_PREFIX, text.as_bytes()].concat());
    let message = secp256k1::Message::from_digest(hash.to_byte_array());
    let key = Secp256k1::verification_only().recover_ecdsa(&message, &signature).ok()?;
    Some(key.to_string())
}

/// Decodes 65 bytes of z-base-32
/// (<https://philzimmermann.com/docs/human-oriented-base-32-encoding.txt>).
fn from_zbase32(text: &str) -> Option<[u8; 65]> {
    const DIGITS: &[u8] = b"ybndrfg8ejkmcpqxot1uwisza345h769";
    // 65 bytes are 520 bits, or 104 digits.
    if text.len() != 104 {
        return None;
    }
    let mut bytes = [0_u8; 65];
    for (digits, decoded) in text.as_bytes().chunks(8).zip(bytes.chunks_mut(5)) {
        let mut bits = 0_u64;
        for digit in digits {
            let value = DIGITS.iter().position(|candidate| candidate == digit)?;
            bits = (bits << 5) | u64::try_from(value).ok()?;
        }
        let [_, _, _, low_bytes @ ..] = bits.to_be_bytes();
        decoded.copy_from_slice(&low_bytes);
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Generated with lnd 0.18.3-beta.rc3: `lncli signmessage strongroom`.
    const NODE: &str = "02593b3bebd6e91211ff29009e7129ad2106d0612f918b1c0f0669cdd2c164c377";
    const SIGNED: &str = "d7wdfn41twn4k3gqdm8y66ndae56b75pcmrrm8os14ghxh9kuoki6b9gm1hqp3sjhx3kfrc1cjof3phhwn9u1jhaxubgtwmkxndmg8hw";

    #[test]
    fn a_node_proves_that_it_is_the_payee() {
        let node: Address = NODE.parse().unwrap();
        let check = |text| Lightning.check_message(Network::LIGHTNING_REGTEST, &node, text, SIGNED);
        assert_eq!(check("strongroom"), Ok(()));
        assert!(check("strongroom ").is_err());
    }
}
