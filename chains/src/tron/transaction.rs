//! Encoding, strict parsing and assembly of Tron transactions.
//!
//! We sign only two kinds: a TRX payment, and a call to a TRC-20 contract's `transfer`. Anything
//! else, such as an account permission update, can't be represented, so signers reject it.
//!
//! An unsigned transaction is the protobuf message `Transaction.raw`. A signed one adds a
//! recoverable ECDSA signature. Field numbers come from java-tron's `Tron.proto` and the files
//! beside it.
//!
//! Fees are in sun (1 TRX = 1,000,000 sun). *Energy* measures contract execution, like gas on
//! Ethereum, and *bandwidth* measures a transaction's size.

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
use strongroom_domain::{Amount, Bytes, Position};

/// The assumed maximum fee of a TRX payment, in sun. It costs 1.1 TRX if it creates the recipient's
/// account, and 0.3 TRX otherwise. The sender can't cap this fee and the network can change its
/// prices, so the value includes headroom.
pub(super) const NATIVE_COST: u64 = 2_000_000;

/// The assumed maximum fee of a token payment apart from its energy, in sun: 0.35 TRX for
/// bandwidth, plus headroom for higher prices.
pub(super) const BANDWIDTH_COST: u64 = 1_000_000;

/// The `ContractType` of a TRX payment. [`PAY_MESSAGE`] is the type URL of its parameter.
const PAY_TYPE: u64 = 1;
const PAY_MESSAGE: &[u8] = b"type.googleapis.com/protocol.TransferContract";

/// The `ContractType` of a contract call. [`CALL_MESSAGE`] is the type URL of its parameter.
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
/// The recipient of a TRX payment, or the contract of a token payment.
const RECIPIENT: u64 = 0x12;
const SUN: u64 = 0x18;
const CALL_DATA: u64 = 0x22;

/// An unsigned payment of TRX or of a TRC-20 token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Transaction {
    /// The reference block (TaPoS): the low bytes of its height, and part of its ID. The
    /// transaction is valid only on a chain that contains this recent block.
    pub(super) block: ([u8; 2], [u8; 8]),
    /// The expiry, in milliseconds since the Unix epoch.
    pub(super) expires_ms: u64,
    /// Binds the transaction to its transfer. See [`transfer_tag`].
    pub(super) transfer_tag: u64,
    pub(super) from: Account,
    pub(super) to: Account,
    /// In base units.
    pub(super) amount: Amount,
    /// The contract call of a token payment, or `None` for a TRX payment.
    pub(super) token: Option<Call>,
}

/// The fields that only a token payment has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Call {
    pub(super) contract: Account,
    /// The most that the call's energy may cost, in sun.
    pub(super) fee_limit: u64,
}

/// Returns the value that identifies a transfer in the `timestamp` field, which nodes ignore: the
/// position of the entry that requested it.
///
/// Without it, one transaction could confirm two transfers of the same amount to the same address.
/// The transfer's ID doesn't fit, and the server could choose two IDs with the same short hash.
pub(super) fn transfer_tag(requested: Position) -> u64 {
    // Never 0, because protobuf omits a zero field. `parse` would then reject the transaction of a
    // preview, which is a dry run of a request and has no log entry.
    requested.get().max(1)
}

impl Transaction {
    /// Parses an unsigned transaction. Rejects any bytes that [`Self::encode`] would not produce.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, TransactionError> {
        let is_same = |read: &Self| read.encode().is_ok_and(|reencoded| reencoded == bytes);
        Self::read(bytes).filter(is_same).ok_or_else(|| {
            bad(
                "expected a payment of TRX, or of a token by `transfer`, in Strongroom's canonical \
            encoding",
            )
        })
    }

    /// Extracts the fields. Accepts non-canonical input, which [`Self::parse`] detects by
    /// re-encoding.
    fn read(bytes: &[u8]) -> Option<Self> {
        let mut raw = Reader(bytes);
        let block_number = raw.bytes(BLOCK_NUMBER)?.try_into().ok()?;
        let block_id = raw.bytes(BLOCK_ID)?.try_into().ok()?;
        let expires_ms = raw.number(EXPIRATION)?;
        let mut contract = Reader(raw.bytes(CONTRACT)?);
        let transfer_tag = raw.number(TIMESTAMP)?;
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
        Some(Self { block, expires_ms, transfer_tag, from, to, amount, token })
    }

    /// Encodes the transaction as `Transaction.raw`. Fails if a TRX amount doesn't fit an `int64`.
    pub(super) fn encode(&self) -> Result<Vec<u8>, TransactionError> {
        let from = Writer::default().bytes(SENDER, &address::write(&self.from));
        let (kind, name, message, fee_limit) = match self.token {
            None => {
                let units = u64::try_from(self.amount.units()).ok();
                let units = units.filter(|units| i64::try_from(*units).is_ok());
                let units = units.ok_or_else(|| bad("a TRX amount must be below 2^63 sun"))?;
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
        Ok(raw.number(TIMESTAMP, self.transfer_tag).number(FEE_LIMIT, fee_limit).0)
    }

    /// Returns the maximum fee, in sun.
    pub(super) fn cost(&self) -> Amount {
        let sun =
            self.token.map_or(NATIVE_COST, |call| call.fee_limit.saturating_add(BANDWIDTH_COST));
        Amount::new(sun.into())
    }
}

/// Returns the txid, which is also the hash that the key signs.
pub(super) fn id(unsigned: &[u8]) -> [u8; 32] {
    Sha256::digest(unsigned).into()
}

/// The tag of `Transaction.raw_data`.
const RAW_DATA: u64 = 0x0a;
/// The tag of `Transaction.signature`.
const SIGNATURE: u64 = 0x12;

/// Verifies the single signature, computes its recovery byte, and encodes the signed transaction.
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

/// Splits a signed transaction into the unsigned bytes and `r ‖ s`. Returns `None` unless it has
/// exactly one signature.
pub(super) fn split(raw: &[u8]) -> Option<(&[u8], [u8; 64])> {
    let mut fields = Reader(raw);
    let unsigned = fields.bytes(RAW_DATA)?;
    let (signature, [_parity]) = fields.bytes(SIGNATURE)?.split_first_chunk()? else { return None };
    fields.0.is_empty().then_some((unsigned, *signature))
}

/// Returns a signed transaction's expiry in milliseconds since the Unix epoch, or `None` if it
/// doesn't parse.
pub fn expires_ms(raw: &[u8]) -> Option<u64> {
    let (unsigned, _) = split(raw)?;
    Some(Transaction::parse(unsigned).ok()?.expires_ms)
}
