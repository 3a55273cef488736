//! CBOR encoding of the only Cardano transactions that Strongroom signs.
//!
//! They consist of inputs, outputs, a fee and an optional expiry (a subset of the Conway-era CDDL).
//! Certificates, reward withdrawals, minting, scripts and collateral can't be represented, so
//! signers reject them.
//!
//! An unsigned transaction is encoded like the signed one with all-zero signatures, so its final
//! size, and therefore its fee, is known in advance.

use super::token::Unit;
use crate::{TransactionError, family::bad};
use blake2::{Blake2b, Digest as _, digest::consts::U32};
use minicbor::{
    Decoder, Encoder,
    data::{Tag, Type},
    decode, encode,
};
use std::{collections::BTreeMap, convert::Infallible};
use strongroom_domain::wallet::OutPoint;

/// The maximum transaction size (the protocol's `maxTxSize`).
pub const MAX_BYTES: usize = 16_384;

/// The CBOR tag that marks an array as a set.
const SET: Tag = Tag::new(258);

/// The placeholder signature in an unsigned transaction.
pub(super) const UNSIGNED: [u8; 64] = [0; 64];

/// The amount of each token in an output.
pub type Bundle = BTreeMap<Unit, u64>;

/// A transaction body and the keys that must sign it. `inputs` and `keys` are sorted and unique.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transaction {
    /// The UTXOs that it spends.
    pub inputs: Vec<Input>,
    /// The UTXOs that it creates.
    pub outputs: Vec<CardanoOutput>,
    /// In lovelace.
    pub fee: u64,
    /// The first slot in which the transaction is no longer valid. `None` if it never expires.
    pub ttl: Option<u64>,
    /// The keys that must sign.
    pub keys: Vec<[u8; 32]>,
}

/// A reference to the output being spent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Input {
    /// The ID of the transaction that created it.
    pub transaction: [u8; 32],
    /// Its position among that transaction's outputs.
    pub index: u32,
}

/// A transaction output without a datum or a script.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CardanoOutput {
    /// The bytes of the address.
    pub to: Vec<u8>,
    /// The ADA amount.
    pub lovelace: u64,
    /// The native tokens.
    pub tokens: Bundle,
}

type Writer = Encoder<Vec<u8>>;
type Encoded = Result<(), encode::Error<Infallible>>;

impl Transaction {
    /// Parses an unsigned transaction. Rejects anything that [`Self::encode`] would not produce.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, TransactionError> {
        let (transaction, signatures) = Self::parse_signed(bytes)?;
        if signatures.iter().all(|signature| *signature == UNSIGNED) {
            Ok(transaction)
        } else {
            Err(bad("expected zeros in place of the signatures"))
        }
    }

    /// Parses one of our signed transactions. The signatures are returned in the order of `keys`.
    pub fn parse_signed(bytes: &[u8]) -> Result<(Self, Vec<[u8; 64]>), TransactionError> {
        if bytes.len() > MAX_BYTES {
            return Err(bad(format!("{} bytes exceed the maximum transaction size", bytes.len())));
        }
        let expected = "expected inputs, outputs, a fee, an expiry and signatures, in the form that \
                     Strongroom writes, and nothing else";
        let (transaction, signatures) =
            Self::read(&mut Decoder::new(bytes)).map_err(|_| bad(expected))?;
        // Strict ordering rules out duplicates, which could otherwise be counted twice.
        let is_sorted = transaction.inputs.is_sorted_by(|a, b| a < b)
            && transaction.keys.is_sorted_by(|a, b| a < b);
        if is_sorted && transaction.encode(&signatures)? == bytes {
            Ok((transaction, signatures))
        } else {
            Err(bad(expected))
        }
    }

    /// Decodes the variable fields without checking map keys or tags. [`Self::parse_signed`]
    /// verifies those by re-encoding.
    fn read(from: &mut Decoder<'_>) -> Result<(Self, Vec<[u8; 64]>), decode::Error> {
        from.array()?;
        let fields = from.map()?;
        from.u8()?;
        from.tag()?;
        let inputs = read_list(from, |from| {
            from.array()?;
            Ok(Input { transaction: read_array(from)?, index: from.u32()? })
        })?;
        from.u8()?;
        let outputs = read_list(from, CardanoOutput::read)?;
        from.u8()?;
        let fee = from.u64()?;
        let ttl = if fields == Some(4) {
            from.u8()?;
            Some(from.u64()?)
        } else {
            None
        };
        from.map()?;
        from.u8()?;
        from.tag()?;
        let signed: Vec<([u8; 32], [u8; 64])> = read_list(from, |from| {
            from.array()?;
            Ok((read_array(from)?, read_array(from)?))
        })?;
        let (keys, signatures) = signed.into_iter().unzip();
        Ok((Self { inputs, outputs, fee, ttl, keys }, signatures))
    }

    /// Encodes the transaction with `signatures`, which are in the order of `keys`.
    pub fn encode(&self, signatures: &[[u8; 64]]) -> Result<Vec<u8>, TransactionError> {
        let mut to = Encoder::new(Vec::new());
        self.write(&mut to, signatures).map_err(bad)?;
        Ok(to.into_writer())
    }

    /// Encodes the transaction with all-zero signatures.
    pub fn unsigned(&self) -> Result<Vec<u8>, TransactionError> {
        self.encode(&vec![UNSIGNED; self.keys.len()])
    }

    /// Returns the hash of the body, which is both the transaction ID and the message to sign.
    pub fn id(&self) -> Result<[u8; 32], TransactionError> {
        let mut to = Encoder::new(Vec::new());
        self.write_body(&mut to).map_err(bad)?;
        Ok(Blake2b::<U32>::digest(to.into_writer()).into())
    }

    fn write(&self, to: &mut Writer, signatures: &[[u8; 64]]) -> Encoded {
        to.array(4)?;
        self.write_body(to)?;
        // The witness set is a map, in which key 0 holds the public keys and their signatures.
        to.map(1)?.u8(0)?.tag(SET)?.array(count(signatures.len()))?;
        for (key, signature) in self.keys.iter().zip(signatures) {
            to.array(2)?.bytes(key)?.bytes(signature)?;
        }
        // The validity flag is `true` because no script can fail, and the metadata is `null`.
        to.bool(true)?.null()?.ok()
    }

    /// Encodes the body, a map with the keys 0 (inputs), 1 (outputs), 2 (fee) and 3 (TTL).
    fn write_body(&self, to: &mut Writer) -> Encoded {
        let fields = if self.ttl.is_some() { 4 } else { 3 };
        to.map(fields)?.u8(0)?.tag(SET)?.array(count(self.inputs.len()))?;
        for Input { transaction, index } in &self.inputs {
            to.array(2)?.bytes(transaction)?.u32(*index)?;
        }
        to.u8(1)?.array(count(self.outputs.len()))?;
        for output in &self.outputs {
            output.write(to)?;
        }
        to.u8(2)?.u64(self.fee)?;
        if let Some(ttl) = self.ttl {
            to.u8(3)?.u64(ttl)?;
        }
        to.ok()
    }
}

impl Input {
    /// Returns `None` unless the txid is 32 bytes of hex.
    pub(super) fn from_outpoint(outpoint: &OutPoint) -> Option<Self> {
        let transaction = hex::decode(outpoint.txid.as_str()).ok()?.try_into().ok()?;
        Some(Self { transaction, index: outpoint.vout })
    }

    /// Returns the outpoint as it appears in the event log.
    pub fn outpoint(&self) -> OutPoint {
        OutPoint { txid: hex::encode(self.transaction).into(), vout: self.index }
    }
}

impl CardanoOutput {
    fn read(from: &mut Decoder<'_>) -> Result<Self, decode::Error> {
        from.array()?;
        let to = from.bytes()?.to_vec();
        if from.datatype()? != Type::Array {
            return Ok(Self { to, lovelace: from.u64()?, tokens: Bundle::new() });
        }
        from.array()?;
        let lovelace = from.u64()?;
        let mut tokens = Bundle::new();
        for _ in 0..known_length(from.map()?)? {
            let policy = read_array(from)?;
            for _ in 0..known_length(from.map()?)? {
                let unit = Unit::new(policy, from.bytes()?);
                tokens.insert(unit, from.u64()?);
            }
        }
        Ok(Self { to, lovelace, tokens })
    }

    fn write(&self, to: &mut Writer) -> Encoded {
        to.array(2)?.bytes(&self.to)?;
        if self.tokens.is_empty() {
            return to.u64(self.lovelace)?.ok();
        }
        let mut policies: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (unit, amount) in &self.tokens {
            policies.entry(&unit.policy).or_default().push((&unit.name, *amount));
        }
        to.array(2)?.u64(self.lovelace)?.map(count(policies.len()))?;
        for (policy, names) in policies {
            to.bytes(policy)?.map(count(names.len()))?;
            for (name, amount) in names {
                to.bytes(name)?.u64(amount)?;
            }
        }
        to.ok()
    }

    /// Returns the encoded size in bytes.
    pub fn size(&self) -> Result<usize, TransactionError> {
        let mut to = Encoder::new(Vec::new());
        self.write(&mut to).map_err(bad)?;
        Ok(to.into_writer().len())
    }
}

fn count(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}

/// Rejects indefinite-length arrays and maps, which we never encode.
fn known_length(length: Option<u64>) -> Result<u64, decode::Error> {
    length.ok_or_else(|| decode::Error::message("a list without a length"))
}

fn read_list<T>(
    from: &mut Decoder<'_>,
    read: impl Fn(&mut Decoder<'_>) -> Result<T, decode::Error>,
) -> Result<Vec<T>, decode::Error> {
    (0..known_length(from.array()?)?).map(|_| read(from)).collect()
}

fn read_array<const N: usize>(from: &mut Decoder<'_>) -> Result<[u8; N], decode::Error> {
    from.bytes()?.try_into().map_err(|_| decode::Error::message("another length"))
}
