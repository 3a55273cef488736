//! The only transactions that we sign: a payment of TRX, or of a token by `transfer`. Nothing else has a form
//! here, such as a change of an account's permissions. So signers refuse it.
//!
//! Fees are in sun, of which a TRX has a million. A contract's work is measured in energy, as Ethereum's is in gas.
//! Field numbers are those of java-tron's `Tron.proto` and the files beside it.
//!
//! A signed transaction is the unsigned one, and a signature with the bit from which nodes recover its key.

use super::{
    Account, address,
    wire::{Reader, Writer},
};
use crate::{
    Sender, SignedTx, TransactionError,
    ethereum::{MovedToken, decode_call, encode_call, with_parity},
    family::bad,
};
use sha2::{Digest, Sha256};
use strongroom_domain::{Amount, Bytes, TransferId};

/// The most that a payment of TRX costs, in sun: 1.1 TRX if the payee has no account yet, else 0.3. Nobody can
/// limit this, and the network can change its prices, so this is more than they are now.
pub(super) const NATIVE_COST: u64 = 2_000_000;

/// The most that a payment of a token costs besides its energy, in sun: 0.35 TRX for its length, and room for higher
/// prices.
pub(super) const LENGTH_COST: u64 = 1_000_000;

/// The `ContractType` of a payment of TRX, and the name of the message with its fields.
const PAY_TYPE: u64 = 1;
const PAY_MESSAGE: &[u8] = b"type.googleapis.com/protocol.TransferContract";

/// The `ContractType` of a call of a token's contract, and the name of the message with its fields.
const CALL_TYPE: u64 = 31;
const CALL_MESSAGE: &[u8] = b"type.googleapis.com/protocol.TriggerSmartContract";

// The tags of `Transaction.raw`.
const BLOCK_NUMBER: u64 = 0x0a;
const BLOCK_ID: u64 = 0x22;
const EXPIRATION: u64 = 0x40;
const CONTRACT: u64 = 0x5a;
const TIMESTAMP: u64 = 0x70;
const FEE_LIMIT: u64 = 0x90;

// The tags of `Transaction.Contract`, and of the `Any` in its parameter.
const CONTRACT_TYPE: u64 = 0x08;
const PARAMETER: u64 = 0x12;
const MESSAGE_NAME: u64 = 0x0a;
const MESSAGE: u64 = 0x12;

// The tags of `TransferContract` and `TriggerSmartContract`.
const SENDER: u64 = 0x0a;
/// The payee of TRX, or the token's contract.
const RECIPIENT: u64 = 0x12;
const SUN: u64 = 0x18;
const CALL_DATA: u64 = 0x22;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Transaction {
    /// A recent block, without which the transaction is invalid: the end of its number, and a part of its id.
    pub(super) block: ([u8; 2], [u8; 8]),
    /// In milliseconds since 1970.
    pub(super) expires_ms: u64,
    /// Names the transfer ([`mark`]).
    pub(super) mark: u64,
    pub(super) from: Account,
    pub(super) to: Account,
    /// In base units.
    pub(super) amount: Amount,
    /// `None` for TRX.
    pub(super) token: Option<Call>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Call {
    pub(super) contract: Account,
    /// The most that the call's energy may cost, in sun.
    pub(super) fee_limit: u64,
}

/// Names a transfer in the field `timestamp`, which nodes ignore. Otherwise two clients who withdraw the same
/// amount to one exchange at once would have the same transaction, and it would pay only one of them.
pub(super) fn mark(transfer: TransferId) -> u64 {
    let hash: [u8; 32] = Sha256::digest(transfer.0.as_bytes()).into();
    let first = hash.first_chunk().copied().unwrap_or_default();
    // 48 bits, because JavaScript shows no larger times. Not 0, because that field would be left out, and `parse`
    // would refuse the transaction.
    (u64::from_be_bytes(first) >> 16).max(1)
}

impl Transaction {
    /// Reads a transaction. Refuses everything that [`Self::encode`] wouldn't have written.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, TransactionError> {
        let is_same = |read: &Self| read.encode().is_ok_and(|reencoded| reencoded == bytes);
        Self::read(bytes).filter(is_same).ok_or_else(|| {
            bad("expected a payment of TRX, or of a token by `transfer`, in the form that Strongroom \
                 writes")
        })
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let mut raw = Reader(bytes);
        let block_number = raw.bytes(BLOCK_NUMBER)?.try_into().ok()?;
        let block_id = raw.bytes(BLOCK_ID)?.try_into().ok()?;
        let expires_ms = raw.number(EXPIRATION)?;
        let mut contract = Reader(raw.bytes(CONTRACT)?);
        let mark = raw.number(TIMESTAMP)?;
        let kind = contract.number(CONTRACT_TYPE)?;
        let mut parameter = Reader(contract.bytes(PARAMETER)?);
        parameter.bytes(MESSAGE_NAME)?;
        let mut message = Reader(parameter.bytes(MESSAGE)?);
        let from = address::read(message.bytes(SENDER)?)?;
        let recipient = address::read(message.bytes(RECIPIENT)?)?;
        let (to, amount, token) = if kind == PAY_TYPE {
            (recipient, Amount::new(message.number(SUN)?.into()), None)
        } else {
            let (moved, _, payee, amount) = decode_call(message.bytes(CALL_DATA)?)?;
            let token = Call { contract: recipient, fee_limit: raw.number(FEE_LIMIT)? };
            (moved == MovedToken::Erc20).then_some((payee, amount, Some(token)))?
        };
        let block = (block_number, block_id);
        Some(Self { block, expires_ms, mark, from, to, amount, token })
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, TransactionError> {
        let from = Writer::default().bytes(SENDER, &address::write(&self.from));
        let (kind, name, message, fee_limit) = match self.token {
            None => {
                let units = u64::try_from(self.amount.units()).ok();
                let units = units.filter(|units| i64::try_from(*units).is_ok());
                let units = units.ok_or_else(|| bad("no account has 2^63 sun"))?;
                let message = from.bytes(RECIPIENT, &address::write(&self.to)).number(SUN, units);
                (PAY_TYPE, PAY_MESSAGE, message, 0)
            }
            Some(Call { contract, fee_limit }) => {
                let data = encode_call(MovedToken::Erc20, self.from, self.to, self.amount);
                let message = from.bytes(RECIPIENT, &address::write(&contract));
                (CALL_TYPE, CALL_MESSAGE, message.bytes(CALL_DATA, &data), fee_limit)
            }
        };
        let parameter = Writer::default().bytes(MESSAGE_NAME, name).bytes(MESSAGE, &message.0);
        let contract = Writer::default().number(CONTRACT_TYPE, kind).bytes(PARAMETER, &parameter.0);
        let (block_number, block_id) = &self.block;
        let raw = Writer::default().bytes(BLOCK_NUMBER, block_number).bytes(BLOCK_ID, block_id);
        let raw = raw.number(EXPIRATION, self.expires_ms).bytes(CONTRACT, &contract.0);
        Ok(raw.number(TIMESTAMP, self.mark).number(FEE_LIMIT, fee_limit).0)
    }

    /// The most that the network takes.
    pub(super) fn cost(&self) -> Amount {
        let sun = self.token.map_or(NATIVE_COST, |call| call.fee_limit.saturating_add(LENGTH_COST));
        Amount::new(sun.into())
    }
}

/// The transaction's id, which is also what its key signs.
pub(super) fn id(unsigned: &[u8]) -> [u8; 32] {
    Sha256::digest(unsigned).into()
}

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
    let id = id(unsigned.as_slice());
    let signature = with_parity(&sender.point()?, &id, signature).map_err(bad)?;
    let raw = Writer::default().bytes(RAW_DATA, unsigned.as_slice());
    let raw = raw.bytes(SIGNATURE, &signature.to_bytes());
    Ok(SignedTx { raw: raw.0.into(), id: hex::encode(id).into() })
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
