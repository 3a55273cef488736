//! The Tron chain family: payments of TRX and TRC-20 tokens.
//!
//! The server plans and assembles transactions with this module, and signers decode them with it
//! before they sign. It holds no private keys and does no I/O.
//!
//! Tron has neither account nonces nor UTXOs, so two attempts (candidate transactions) of one
//! transfer don't conflict, and both could pay. Signers therefore sign another attempt only after
//! the earlier one has expired, and never for a cold wallet. For the same reason, a transaction
//! can't be canceled.

mod address;
mod message;
mod plan;
#[cfg(test)]
pub(crate) mod tests;
mod token;
mod transaction;
mod wire;

pub use address::{Account, encode, parse};
pub use plan::TronTxParams;
pub use token::{TokenMovement, asset_of, contract, moves};
pub use transaction::expires_ms;

use crate::{
    AddressError, ChainFamily, DecodedTx, KeyError, Payee, Payment, Sender, SignedTx,
    SigningPayload, TransactionError, WalletContext, ethereum::account_of, family::bad,
};
use strongroom_domain::{
    Address, Amount, Bytes, Network, Timestamp, TokenId, Txid, reasons, wallet::ConflictKey,
};
use transaction::Transaction;

/// The [`ChainFamily`] of Tron's mainnet and testnets.
#[derive(Clone, Copy, Debug)]
pub struct Tron;

impl ChainFamily for Tron {
    fn namespace(&self) -> &'static str {
        "tron"
    }

    /// Nodes reject such a payment, but only after it has used the fee budget.
    fn can_pay_sender(&self) -> bool {
        false
    }

    fn is_burn_address(&self, network: Network, address: &Address) -> bool {
        address::is_burn_address(network, address)
    }

    fn parse_address(&self, network: Network, text: &str) -> Result<Address, AddressError> {
        encode(&parse(network, text)?)
    }

    fn payee(&self, network: Network, address: &Address) -> Option<Payee> {
        parse(network, address.as_str()).ok().map(Payee::Account)
    }

    fn forms(&self, _: Network, payee: &Payee) -> Vec<Address> {
        let Payee::Account(account) = payee else { return Vec::new() };
        encode(account).into_iter().collect()
    }

    fn parse_token(&self, network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
        token::parse_token(network, id)
    }

    fn address_of(&self, _: Network, key: &[u8]) -> Result<Address, KeyError> {
        let account = account_of(key.try_into().map_err(|_length| KeyError)?)?;
        encode(&account).map_err(|_| KeyError)
    }

    fn coin_type(&self, _: Network) -> u32 {
        195
    }

    fn decode(
        &self,
        context: &WalletContext<'_>,
        unsigned: &Bytes,
    ) -> Result<DecodedTx, TransactionError> {
        context.transfer.ok_or_else(|| bad("a Tron transaction requires a transfer"))?;
        let parsed = Transaction::parse(unsigned.as_slice())?;
        if parsed.from != account(context.sender())? {
            return Err(reasons::transaction_sender_mismatch().into());
        }
        if context.position.is_some_and(|at| parsed.transfer_tag != transaction::transfer_tag(at)) {
            return Err(reasons::transaction_transfer_mismatch().into());
        }
        let network = context.active_wallet.network;
        let asset = match parsed.token {
            None => network.native_asset(),
            Some(call) => asset_of(context.tokens, network, &call.contract)
                .ok_or_else(reasons::transaction_token_not_admitted)?,
        };
        let payment =
            Payment { asset, to: encode(&parsed.to).map_err(bad)?, amount: parsed.amount };
        let cost = parsed.cost();
        let id = transaction::id(unsigned.as_slice());
        let trx_paid = if asset.is_native() { parsed.amount } else { Amount::ZERO };
        let trx_spent = trx_paid.checked_add(cost);
        let trx_spent =
            trx_spent.ok_or_else(|| bad("the amount plus the fee exceeds 2^128 sun"))?;
        let txid = Txid::from(hex::encode(id));
        Ok(DecodedTx {
            payments: vec![payment],
            cost,
            // A TRX payment that would fail is never included in a block, so it costs nothing.
            lost_if_failed: if asset.is_native() { Amount::ZERO } else { cost },
            // Attempts share no UTXO or nonce, so each one is counted under its own txid.
            takes: [(ConflictKey::Transaction(txid.clone()), trx_spent)].into(),
            expires: Some(Timestamp::from_micros(parsed.expires_ms.saturating_mul(1_000))),
            sign: vec![SigningPayload::from_hash(context.sender().child(), id)],
            id: Some(txid),
            ..DecodedTx::default()
        })
    }

    fn assemble(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError> {
        transaction::assemble(sender, unsigned, signatures)
    }

    fn signatures(&self, raw: &Bytes) -> Option<Vec<[u8; 64]>> {
        transaction::split(raw.as_slice()).map(|(_, signature)| vec![signature])
    }
}

/// Derives the account that pays.
fn account(sender: Sender<'_>) -> Result<Account, TransactionError> {
    account_of(&sender.point()?).map_err(bad)
}
