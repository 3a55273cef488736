//! RLP encoding of EIP-1559 transactions: the type byte, then a list of nine fields, or twelve if
//! signed.
//!
//! Each decoder re-encodes its result and compares the bytes, so only the canonical encoding is
//! accepted. [`super::UnsignedTx`] validates the field values.

use super::{Chain, DecodeError, Gas, SignatureWithParity, address::Account, right_aligned};
use alloy_rlp::{Decodable, EMPTY_LIST_CODE, Encodable, Header};
use std::fmt::Display;

/// The transaction type of EIP-1559 (EIP-2718).
const TYPE: u8 = 2;

/// The fields of an EIP-1559 transaction. The ninth field, the access list, must be empty and is
/// not stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Eip1559Fields {
    pub(super) chain_id: u64,
    pub(super) nonce: u64,
    pub(super) gas: Gas,
    pub(super) to: Account,
    /// In wei.
    pub(super) value: u128,
    pub(super) input: Vec<u8>,
}

impl Eip1559Fields {
    /// Creates a transaction with no value and no call data.
    pub(super) const fn empty(chain: Chain, to: Account, nonce: u64, gas: Gas) -> Self {
        Self { chain_id: chain.id, nonce, gas, to, value: 0, input: Vec::new() }
    }

    /// Encodes the unsigned transaction, whose hash is signed.
    pub(super) fn encode(&self) -> Vec<u8> {
        typed_list(&self.items())
    }

    pub(super) fn encode_signed(&self, signature: &SignatureWithParity) -> Vec<u8> {
        let mut items = self.items();
        signature.is_odd.encode(&mut items);
        for number in signature.r_and_s.chunks(32) {
            // RLP integers have no leading zeros.
            let digits: Vec<u8> = number.iter().copied().skip_while(|byte| *byte == 0).collect();
            digits.as_slice().encode(&mut items);
        }
        typed_list(&items)
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut items = items_of(bytes)?;
        let fields = Self::take(&mut items)?;
        if !items.is_empty() {
            return Err(malformed("it has more than nine fields"));
        }
        if fields.encode() == bytes { Ok(fields) } else { Err(DecodeError::NotCanonical) }
    }

    pub(super) fn decode_signed(bytes: &[u8]) -> Result<(Self, SignatureWithParity), DecodeError> {
        let mut items = items_of(bytes)?;
        let fields = Self::take(&mut items)?;
        let is_odd = bool::decode(&mut items).map_err(malformed)?;
        let r: [u8; 32] = right_aligned(take_string(&mut items)?);
        let s: [u8; 32] = right_aligned(take_string(&mut items)?);
        let signature = SignatureWithParity { r_and_s: right_aligned(&[r, s].concat()), is_odd };
        // This also rejects extra fields, and an oversized `r` or `s` that was truncated above.
        if fields.encode_signed(&signature) != bytes {
            return Err(DecodeError::NotCanonical);
        }
        Ok((fields, signature))
    }

    /// Encodes the nine unsigned fields, without the list header.
    fn items(&self) -> Vec<u8> {
        let mut items: Vec<u8> = Vec::new();
        self.chain_id.encode(&mut items);
        self.nonce.encode(&mut items);
        self.gas.max_priority_fee.encode(&mut items);
        self.gas.max_fee_per_gas.encode(&mut items);
        self.gas.limit.encode(&mut items);
        self.to.encode(&mut items);
        self.value.encode(&mut items);
        self.input.as_slice().encode(&mut items);
        items.push(EMPTY_LIST_CODE);
        items
    }

    /// Decodes nine fields and advances `items` past them.
    fn take(items: &mut &[u8]) -> Result<Self, DecodeError> {
        let fields = Self {
            chain_id: u64::decode(items).map_err(malformed)?,
            nonce: u64::decode(items).map_err(malformed)?,
            gas: Gas {
                max_priority_fee: take_wei(items)?,
                max_fee_per_gas: take_wei(items)?,
                limit: u64::decode(items).map_err(malformed)?,
            },
            to: match take_string(items)? {
                [] => return Err(DecodeError::NoRecipient),
                to => Account::try_from(to).map_err(|_| malformed("a recipient has 20 bytes"))?,
            },
            value: take_wei(items)?,
            input: take_string(items)?.to_vec(),
        };
        let access_list = Header::decode_bytes(items, true).map_err(malformed)?;
        if access_list.is_empty() { Ok(fields) } else { Err(DecodeError::AccessList) }
    }
}

/// Prefixes encoded fields with the type byte and the RLP list header.
fn typed_list(items: &[u8]) -> Vec<u8> {
    let mut bytes = vec![TYPE];
    Header { list: true, payload_length: items.len() }.encode(&mut bytes);
    bytes.extend_from_slice(items);
    bytes
}

/// Strips the type byte and the RLP list header.
fn items_of(bytes: &[u8]) -> Result<&[u8], DecodeError> {
    let Some((&TYPE, mut list)) = bytes.split_first() else {
        return Err(malformed("it does not begin with type byte 2"));
    };
    Header::decode_bytes(&mut list, true).map_err(malformed)
}

fn take_string<'a>(items: &mut &'a [u8]) -> Result<&'a [u8], DecodeError> {
    Header::decode_bytes(items, false).map_err(malformed)
}

fn take_wei(items: &mut &[u8]) -> Result<u128, DecodeError> {
    match u128::decode(items) {
        Err(alloy_rlp::Error::Overflow) => Err(DecodeError::Money),
        decoded => decoded.map_err(malformed),
    }
}

pub(super) fn malformed(reason: impl Display) -> DecodeError {
    DecodeError::NotEip1559 { reason: format!("{reason}") }
}
