//! Signed messages, which show who controls an address, in the form that Tron's wallets use (TIP-191). Networks
//! never take them for transactions: a message is hashed with Keccak-256, and a transaction with SHA-256.

use super::{Tron, address};
use crate::{
    Message, Messages, Sender, SigningPayload, TransactionError,
    ethereum::{SignatureWithParity, keccak256, signer_of, with_parity},
    family::bad,
};
use strongroom_domain::{Address, Network};

impl Messages for Tron {
    fn message(&self, sender: Sender<'_>, text: &str) -> Result<Message, TransactionError> {
        let account = address::of_key(&sender.point()?).map_err(bad)?;
        let sign = SigningPayload::of_hash(sender.child(), hash(text));
        let address = address::spell(&account).map_err(bad)?;
        Ok(Message { address, exported_text: text.to_owned(), sign })
    }

    fn assemble_message(
        &self,
        sender: Sender<'_>,
        text: &str,
        signature: &[u8; 64],
    ) -> Result<String, TransactionError> {
        let signature = with_parity(&sender.point()?, &hash(text), signature).map_err(bad)?;
        Ok(signature.to_string())
    }

    fn check_message(
        &self,
        _: Network,
        address: &Address,
        text: &str,
        signature: &str,
    ) -> Result<(), TransactionError> {
        let signature = SignatureWithParity::parse(signature);
        let key = signature.and_then(|signature| signer_of(&hash(text), &signature));
        let signer = key.and_then(|key| address::spell(&address::of_key(&key).ok()?).ok());
        if signer.as_ref() == Some(address) {
            return Ok(());
        }
        Err(TransactionError(format!(
            "this is not the signature of {address} for this text (TIP-191)"
        )))
    }
}

fn hash(text: &str) -> [u8; 32] {
    let start = format!("\x19TRON Signed Message:\n{}", text.len());
    keccak256([start.as_bytes(), text.as_bytes()].concat())
}
