//! Signed transactions: the number of signatures, the signatures, and the message. The first signature is
//! the transaction's id.
//!
//! Every transaction of a transfer creates the transfer's receipt, an account that can exist only once
//! (`transaction.rs`).

use super::{Key, address, message::Message};
use crate::{TransactionError, family::bad};
use bitcoin::base58;
use strongroom_domain::{Address, BlockHash};

/// The index of the call that creates the receipt (`Transaction::instructions`).
const RECEIPT_CALL: usize = 3;

/// Splits a signed transaction. `None` if it has no signature, or more than our transactions have.
pub(super) fn split(raw: &[u8]) -> Option<(&[[u8; 64]], &[u8])> {
    let (count, rest) = raw.split_first().filter(|(count, _)| (1..=2).contains(*count))?;
    let (signatures, message) = rest.split_at_checked(usize::from(*count).checked_mul(64)?)?;
    let (signatures, _remainder) = signatures.as_chunks();
    Some((signatures, message))
}

/// The indices of the accounts that a signed transaction opens, in the order in which nodes list balances: the
/// transfer's receipt, and the payee's account for a token. The coins that these accounts get are part of the cost.
pub fn opened_account_indices(raw: &[u8]) -> Result<Vec<usize>, TransactionError> {
    let (_, message) = split(raw).ok_or_else(|| bad("not a transaction with our signatures"))?;
    let Message { accounts, calls, .. } = Message::parse(message)?;
    let receipt = calls.get(RECEIPT_CALL).and_then(|allocate| allocate.accounts.first());
    // Only a payment of a token has two more calls: one opens the payee's account, and one pays.
    let token_account =
        calls.get(4).filter(|_| calls.len() > 5).and_then(|open| open.accounts.get(1));
    let index = |key: &Key| accounts.iter().position(|account| account == key);
    Ok(receipt.into_iter().chain(token_account).filter_map(index).collect())
}

/// The receipt that a signed transaction of ours creates.
pub fn receipt(raw: &[u8]) -> Option<Address> {
    let (_, message) = split(raw)?;
    let Message { calls, .. } = Message::parse(message).ok()?;
    address::encode(calls.get(RECEIPT_CALL)?.accounts.first()?).ok()
}

/// The blockhash that a signed transaction names, in base58.
pub fn blockhash(raw: &[u8]) -> Option<BlockHash> {
    let (_, message) = split(raw)?;
    Some(base58::encode(&Message::parse(message).ok()?.blockhash).into())
}
