//! Extracts details from our own signed Solana transactions, for the RPC client that tracks them.
//!
//! A signed transaction consists of the signature count, the signatures and the message. The first
//! signature is the transaction ID.
//!
//! Every transaction of a transfer creates the transfer's *receipt*, an account that can be created
//! only once (see `transaction.rs`).

use super::{
    Key, address,
    message::{Call, Message},
    program::SYSTEM,
    transaction::ALLOCATE,
};
use crate::{TransactionError, family::bad};
use bitcoin::base58;
use strongroom_domain::{Address, BlockHash};

/// The index of the instruction that creates the receipt (see `Transaction::instructions`).
const RECEIPT_CALL: usize = 3;

/// Splits a signed transaction into its signatures and message. Returns `None` unless it has one or
/// two signatures, as ours do.
pub(super) fn split(raw: &[u8]) -> Option<(&[[u8; 64]], &[u8])> {
    let (count, rest) = raw.split_first().filter(|(count, _)| (1..=2).contains(*count))?;
    let (signatures, message) = rest.split_at_checked(usize::from(*count).checked_mul(64)?)?;
    let (signatures, _remainder) = signatures.as_chunks();
    Some((signatures, message))
}

/// Returns a signed transaction's message, which is the unsigned transaction.
pub fn signed_message(raw: &[u8]) -> Option<&[u8]> {
    split(raw).map(|(_, message)| message)
}

/// Turns a message into a transaction whose signatures are all zero.
pub fn with_blank_signatures(unsigned: &[u8]) -> Vec<u8> {
    // A message's first byte is its number of signatures.
    let count = unsigned.first().copied().unwrap_or_default();
    let signatures = [0; 64].repeat(count.into());
    [&[count][..], signatures.as_slice(), unsigned].concat()
}

/// Returns the indices of the accounts that a signed transaction may create: the receipt and, for a
/// token payment, the recipient's token account.
///
/// The indices match the order in which nodes report balances. The lamports that fund these
/// accounts count toward the transfer's cost.
pub fn opened_account_indices(raw: &[u8]) -> Result<Vec<usize>, TransactionError> {
    let (_, message) = split(raw).ok_or_else(|| bad("not a transaction with our signatures"))?;
    let Message { accounts, calls, .. } = Message::parse(message)?;
    let receipt = calls.get(RECEIPT_CALL).and_then(|allocate| allocate.accounts.first());
    // Only a token payment has two further instructions: one creates the recipient's token account,
    // and one transfers.
    let token_account =
        calls.get(4).filter(|_| calls.len() > 5).and_then(|open| open.accounts.get(1));
    let index = |key: &Key| accounts.iter().position(|account| account == key);
    Ok(receipt.into_iter().chain(token_account).filter_map(index).collect())
}

/// Returns the address of the receipt that one of our signed transactions creates.
pub fn receipt(raw: &[u8]) -> Option<Address> {
    let (_, message) = split(raw)?;
    let Message { calls, .. } = Message::parse(message).ok()?;
    // Anyone can name the address, but only our key can allocate it.
    let allocates = |call: &&Call<'_>| call.program == SYSTEM && call.data.starts_with(&ALLOCATE);
    address::encode(calls.get(RECEIPT_CALL).filter(allocates)?.accounts.first()?).ok()
}

/// Returns a signed transaction's recent blockhash, in base58.
pub fn blockhash(raw: &[u8]) -> Option<BlockHash> {
    let (_, message) = split(raw)?;
    Some(base58::encode(&Message::parse(message).ok()?.blockhash).into())
}
