//! Signed transactions: the unsigned one, and a signature with the bit from which nodes recover its key.

use super::{
    transaction::{self, Transaction},
    wire::{Reader, Writer},
};
use crate::{Sender, SignedTx, TransactionError, ethereum::with_parity, family::bad};
use strongroom_domain::Bytes;

/// The tag of `Transaction.raw_data`.
const RAW_DATA: u64 = 0x0a;
/// The tag of `Transaction.signature`.
const SIGNATURE: u64 = 0x12;

pub(super) fn assemble(
    sender: Sender<'_>,
    unsigned: &Bytes,
    signatures: &[[u8; 64]],
) -> Result<SignedTx, TransactionError> {
    let [signature] = signatures else {
        return Err(bad(format!("{} signatures; expected one", signatures.len())));
    };
    let id = transaction::id(unsigned.as_slice());
    let signature = with_parity(&sender.point()?, &id, signature).map_err(bad)?;
    let raw = Writer::default().bytes(RAW_DATA, unsigned.as_slice());
    let raw = raw.bytes(SIGNATURE, &signature.to_bytes());
    Ok(SignedTx { raw: raw.0.into(), id: hex::encode(id) })
}

/// Splits a signed transaction. `None` if it hasn't exactly one signature.
pub(super) fn split(raw: &[u8]) -> Option<(&[u8], [u8; 64])> {
    let mut fields = Reader(raw);
    let unsigned = fields.bytes(RAW_DATA)?;
    let (signature, [_parity]) = fields.bytes(SIGNATURE)?.split_first_chunk()? else { return None };
    fields.0.is_empty().then_some((unsigned, *signature))
}

/// When a signed transaction expires, in milliseconds since 1970.
pub fn expires_ms(raw: &[u8]) -> Option<u64> {
    let (unsigned, _) = split(raw)?;
    Some(Transaction::parse(unsigned).ok()?.expires_ms)
}
