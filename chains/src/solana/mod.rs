//! The Solana chain family: payments of SOL, SPL tokens and Token-2022 tokens. This module handles
//! no private keys and does no I/O.
//!
//! Solana transactions have neither a sequential nonce nor UTXOs to make them conflict. Instead,
//! every attempt (candidate transaction) of a transfer creates the same account, the transfer's
//! *receipt*, so at most one can succeed. See `transaction.rs`.

mod address;
pub mod message;
mod offchain;
mod plan;
pub mod program;
mod signed;
#[cfg(test)]
pub(crate) mod tests;
mod token;
mod transaction;

pub use address::{Key, encode, parse, token_account};
pub use plan::SolanaTxParams;
pub use signed::{
    blockhash, opened_account_indices, receipt, signed_message, with_blank_signatures,
};
pub use token::{asset_of, mint_of};
pub use transaction::{Mint, TOKEN_ACCOUNT_RENT, transfer};

use crate::{
    AddressError, ChainFamily, DecodedTx, DevicePublicKey, KeyAddressError, KeyError, Payment,
    Sender, SignedTx, SigningPayload, TransactionError, WalletContext,
    ed25519::{self, key_at},
    family::{bad, check_count},
};
use bitcoin::base58;
use strongroom_domain::{
    Address, AddressPath, Amount, Asset, Bytes, Network, TokenId, key::Protocol, reasons,
    wallet::ConflictKey,
};
use transaction::{SolanaPayment, Transaction};

/// The [`ChainFamily`] for Solana and its testnets.
#[derive(Clone, Copy, Debug)]
pub struct Solana;

/// The rent-exempt minimum of an account without data, in lamports: 6,960 for each of the 128 bytes
/// of account overhead. A payment fails if it leaves a smaller non-zero balance.
pub const MIN_BALANCE: u128 = 128 * 6_960;

impl ChainFamily for Solana {
    fn namespace(&self) -> &'static str {
        "solana"
    }

    /// Such a payment changes no balance, so scans find no deposit.
    fn can_pay_sender(&self) -> bool {
        false
    }

    fn is_burn_address(&self, _: Network, address: &Address) -> bool {
        address::is_burn_address(address)
    }

    fn parse_address(&self, network: Network, text: &str) -> Result<Address, AddressError> {
        encode(&parse(network, text)?)
    }

    fn parse_token(&self, network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
        token::parse_token(network, id)
    }

    fn address_of(&self, _: Network, key: &[u8]) -> Result<Address, KeyError> {
        let key: Key = key.try_into().map_err(|_length| KeyError)?;
        encode(&ed25519::child(&key, None)?).map_err(|_| KeyError)
    }

    fn address_at(
        &self,
        network: Network,
        protocol: Protocol,
        key: &[u8],
        path: AddressPath,
    ) -> Result<Address, KeyAddressError> {
        Ok(self.address_of(network, &key_at(protocol, key, path)?)?)
    }

    fn coin_type(&self, _: Network) -> u32 {
        501
    }

    fn min_payment(&self, asset: Asset, _: &Address) -> Result<Amount, AddressError> {
        Ok(if asset.is_native() { Amount::new(MIN_BALANCE) } else { Amount::ZERO })
    }

    fn min_payment_anywhere(&self, asset: Asset) -> Option<Amount> {
        asset.is_native().then_some(Amount::new(MIN_BALANCE))
    }

    fn decode(
        &self,
        context: &WalletContext<'_>,
        unsigned: &Bytes,
    ) -> Result<DecodedTx, TransactionError> {
        let transfer =
            context.transfer.ok_or_else(|| bad("a transaction belongs to a transfer"))?;
        let omnibus_key = omnibus_key(context.sender())?;
        let from = context.sender().ed25519_key().map_err(bad)?;
        let transaction = Transaction::parse(unsigned.as_slice(), omnibus_key, transfer)?;
        let (payments, native) = match &transaction.pays {
            None => (Vec::new(), 0),
            Some(pays) => {
                (vec![payment(context, pays)?], if pays.token.is_some() { 0 } else { pays.amount })
            }
        };
        // The sending address pays the fee of a SOL payment, and the omnibus address that of a
        // token payment. Either may pay for a cancellation.
        let payers = match &transaction.pays {
            None => vec![omnibus_key, from],
            Some(SolanaPayment { token: Some(_), .. }) => vec![omnibus_key],
            Some(SolanaPayment { token: None, .. }) => vec![from],
        };
        // Any other address could be holding other clients' funds.
        if !payers.contains(&transaction.payer)
            || transaction.pays.as_ref().is_some_and(|pays| pays.from != from)
        {
            return Err(reasons::transaction_sender_mismatch().into());
        }
        let cost = transaction.cost()?;
        let max_spent = cost.checked_add(Amount::new(native.into()));
        let max_spent = max_spent.ok_or_else(|| bad("payment and fee are above 2^128 lamports"))?;
        let receipt = encode(&transaction.receipt()).map_err(bad)?;
        let sign = transaction.signers()?.into_iter().map(|signer| SigningPayload {
            path: if signer == omnibus_key { None } else { ed25519::path_of(context.from) },
            message: unsigned.0.clone(),
        });
        Ok(DecodedTx {
            payments,
            cost,
            lost_if_failed: transaction.fee()?,
            takes: [(ConflictKey::Receipt(receipt), max_spent)].into(),
            sign: sign.collect(),
            ..DecodedTx::default()
        })
    }

    fn assemble(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError> {
        let signers = message::Message::parse(unsigned.as_slice())?.signers;
        let wallet_keys = [omnibus_key(sender)?, sender.ed25519_key().map_err(bad)?];
        if let Some(foreign_key) = signers.iter().find(|signer| !wallet_keys.contains(signer)) {
            let foreign_key = address::encode(foreign_key).map_err(bad)?;
            return Err(bad(format!(
                "{foreign_key} would have to sign, and it isn't the wallet's"
            )));
        }
        check_count(signatures, signers.len())?;
        let is_valid = |(signer, signature): (&Key, &[u8; 64])| {
            DevicePublicKey::Ed25519(*signer).verifies(unsigned.as_slice(), signature)
        };
        if !signers.iter().zip(signatures).all(is_valid) {
            return Err(bad("a signature does not verify under the key of the address that signs"));
        }
        let (Some(first), Ok(count)) = (signatures.first(), u8::try_from(signatures.len())) else {
            return Err(bad("a transaction has at least one signature"));
        };
        let raw = [&[count][..], signatures.as_flattened(), unsigned.as_slice()].concat();
        Ok(SignedTx { id: base58::encode(first).into(), raw: raw.into() })
    }

    fn signatures(&self, raw: &Bytes) -> Option<Vec<[u8; 64]>> {
        signed::split(raw.as_slice()).map(|(signatures, _)| signatures.to_vec())
    }
}

/// Returns the public key of the wallet's omnibus address.
fn omnibus_key(Sender { key, .. }: Sender<'_>) -> Result<Key, TransactionError> {
    key_at(key.plan.protocol, key.public_key.as_slice(), AddressPath::OMNIBUS).map_err(bad)
}

/// Converts a decoded payment to a [`Payment`]. Fails if the policy doesn't list its token.
fn payment(context: &WalletContext<'_>, pays: &SolanaPayment) -> Result<Payment, TransactionError> {
    let network = context.active_wallet.network;
    let asset = match &pays.token {
        None => network.native_asset(),
        Some(mint) => {
            let mut admitted = context.tokens.on(network);
            let listed = admitted.find(|(_, token)| token::mint(network, token) == Some(*mint));
            listed.map(|(asset, _)| asset).ok_or_else(reasons::transaction_token_not_admitted)?
        }
    };
    let to = encode(&pays.to).map_err(bad)?;
    Ok(Payment { asset, to, amount: Amount::new(pays.amount.into()) })
}
