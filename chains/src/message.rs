//! Signed messages: texts that a key signs in the form of its network, so that other software can
//! verify who controls an address. Wallets' keys sign them for proofs of reserves, and clients to show
//! that an address is theirs.

use crate::{Sender, SigningPayload, TransactionError, family};
use strongroom_domain::{
    Address, ErrorCode, Network, Refusal, approval_message,
    screening::{AddressOwnershipProof, ScreeningResult, ScreeningSubject},
};

/// The form of a family's signed messages.
pub trait MessageScheme: Sync {
    /// The message that the key of the wallet's address signs for a text. It is never the hash of a
    /// transaction.
    fn message(&self, sender: Sender<'_>, text: &str) -> Result<Message, TransactionError>;

    /// The texts that other software may read as this signature of the wallet's key. There are several if a text also
    /// says which of the possible keys has signed.
    fn spellings(&self, sender: Sender<'_>, text: &str, signature: &[u8; 64]) -> Vec<String>;

    /// Whether whoever controls an address signed this text. Works for any address, not only for those of wallets.
    fn is_signed(&self, network: Network, address: &Address, text: &str, signature: &str) -> bool;

    /// The standards that [`Self::is_signed`] accepts, for error messages.
    fn message_standard(&self) -> &'static str;

    /// Writes the signature of the wallet's key as other software reads it, after verifying it. Use
    /// [`crate::bitcoin::multisig`] for cosigners' signatures.
    fn assemble_message(
        &self,
        sender: Sender<'_>,
        text: &str,
        signature: &[u8; 64],
    ) -> Result<String, TransactionError> {
        let address = self.message(sender, text)?.address;
        let is_valid = |spelling: &String| self.is_signed(sender.network, &address, text, spelling);
        let valid = self.spellings(sender, text, signature).into_iter().find(is_valid);
        valid.ok_or_else(|| not_signed(&address, self.message_standard()))
    }

    /// Like [`Self::is_signed`], with an error for humans.
    fn check_message(
        &self,
        network: Network,
        address: &Address,
        text: &str,
        signature: &str,
    ) -> Result<(), TransactionError> {
        let is_signed = self.is_signed(network, address, text, signature);
        if is_signed { Ok(()) } else { Err(not_signed(address, self.message_standard())) }
    }
}

fn not_signed(address: &Address, standard: &str) -> TransactionError {
    TransactionError(format!("this is not the signature of {address} for this text ({standard})"))
}

/// A text as a wallet's key signs it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// The address that the signature belongs to.
    pub address: Address,
    /// The text in the form in which other software verifies its signature.
    pub exported_text: String,
    pub sign: SigningPayload,
}

/// Checks the signature by which a client has proven that an address is their own. Other
/// results of compliance have no signature.
pub fn check_ownership(result: &ScreeningResult) -> Result<(), Refusal> {
    let (ScreeningSubject::Address { network, address, client }, Some(proof)) =
        (&result.about, &result.proof)
    else {
        return Ok(());
    };
    let AddressOwnershipProof::Message { at, nonce, signature } = proof else { return Ok(()) };
    let text = approval_message::ownership(*client, *network, address, *at, *nonce);
    let verified = messages(*network)
        .and_then(|family| family.check_message(*network, address, &text, signature));
    verified.map_err(|error| Refusal::new(ErrorCode::ScreeningInvalid, error.to_string()))
}

/// The form of signed messages on a network.
pub fn messages(network: Network) -> Result<&'static dyn MessageScheme, TransactionError> {
    Ok(family(network)?)
}

#[cfg(test)]
mod tests;
