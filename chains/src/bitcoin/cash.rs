//! Where Bitcoin Cash differs from Bitcoin: cashaddr addresses, signature hashes and input scripts.
//! Also has legacy message signing (BIP 137), which clients' wallets use on the other networks too.
//!
//! Wallets use P2PKH addresses. A key that can't derive children, such as an HSM key, uses P2SH
//! addresses instead, each with a redeem script that embeds the address's path.
//!
//! There is no segwit, so a txid depends on the signatures. There is no RBF either, and miners
//! consider only each transaction's own fee, which rules out CPFP. A payment can therefore be
//! canceled, but gets a higher fee only if the node rejects it.

use super::{
    Chain, DecodeError, Destination, SECP, SpendCondition, UnsignedTx, WeightUnits,
    address::wrong_network,
};
use crate::{AddressError, DevicePublicKey, Sender, TransactionError, family::bad};
use bitcoin::{
    Amount as Sats, Script, ScriptBuf, Transaction, TxOut,
    base64::prelude::{BASE64_STANDARD, Engine as _},
    bech32::{
        Fe32,
        primitives::{
            checksum::Checksum,
            iter::{ByteIterExt as _, Checksummed, Fe32IterExt as _},
        },
    },
    consensus::encode,
    hashes::{Hash as _, hash160, sha256d},
    psbt,
    script::{Instruction, PushBytesBuf},
    secp256k1::ecdsa::{RecoverableSignature, RecoveryId, Signature},
    sighash::{EcdsaSighashType, SighashCache},
    sign_message::{MessageSignature, signed_msg_hash},
};
use strongroom_domain::{Address, AddressPath};

/// The checksum parameters from the cashaddr specification ("Checksum").
enum CashAddr {}

impl Checksum for CashAddr {
    type MidstateRepr = u64;
    const CODE_LENGTH: usize = 1_025;
    const CHECKSUM_LENGTH: usize = 8;
    const GENERATOR_SH: [u64; 5] =
        [0x98_f2bc_8e61, 0x79_b76d_99e2, 0xf3_3e5f_b3c4, 0xae_2eab_e2a8, 0x1e_4f43_e470];
    const TARGET_RESIDUE: u64 = 1;
}

// An address's first byte encodes the type and length of its hash ("Type byte").
const KEY_HASH: u8 = 0;
const SCRIPT_HASH: u8 = 8;
const SCRIPT_HASH_32: u8 = 11;
/// The flag in the first byte that marks a token-aware address, which also accepts CashTokens
/// (CHIP-2022-02).
const TAKES_TOKENS: u8 = 16;

/// Encodes a destination as a cashaddr address. Fails for segwit outputs, which Bitcoin Cash lacks.
pub(super) fn address(chain: &Chain, destination: &Destination) -> Result<Address, AddressError> {
    let (kind, hash) = match destination {
        Destination::P2pkh(hash) => (KEY_HASH, hash.as_slice()),
        Destination::P2sh(hash) => (SCRIPT_HASH, hash.as_slice()),
        Destination::P2sh32(hash) => (SCRIPT_HASH_32, hash.as_slice()),
        Destination::P2wpkh(_) | Destination::P2wsh(_) | Destination::P2tr(_) => {
            return Err(AddressError::NotAnAddress { network: chain.network });
        }
    };
    Ok(encode_address(chain, &[[kind].as_slice(), hash].concat()).parse()?)
}

fn encode_address(chain: &Chain, bytes: &[u8]) -> String {
    // The checksum covers the low five bits of each prefix character, and a zero for the colon.
    let prefix = chain.hrp.bytes().chain([0]);
    let prefix = prefix.filter_map(|letter| Fe32::try_from(letter & 0x1f).ok());
    let letters = prefix.chain(bytes.iter().copied().bytes_to_fes());
    let digits = Checksummed::<_, CashAddr>::new(letters).skip(chain.hrp.len().saturating_add(1));
    format!("{}:{}", chain.hrp, digits.map(Fe32::to_char).collect::<String>())
}

/// Parses a cashaddr address in lowercase or uppercase. The prefix is optional, because the
/// checksum covers it.
pub(super) fn parse(chain: &Chain, text: &str) -> Result<Destination, AddressError> {
    let refuse = || AddressError::NotAnAddress { network: chain.network };
    let lower = text.to_ascii_lowercase();
    if text != lower && text != text.to_ascii_uppercase() {
        return Err(AddressError::MixedCase);
    }
    let digits = match lower.split_once(':') {
        None => lower.as_str(),
        Some((prefix, digits)) if prefix == chain.hrp => digits,
        Some((prefix, _)) => return Err(wrong_network(chain, format!("{prefix}:…"))),
    };
    let length = digits.len().checked_sub(CashAddr::CHECKSUM_LENGTH).ok_or_else(refuse)?;
    let payload = digits.chars().take(length).map(Fe32::from_char).collect::<Result<Vec<_>, _>>();
    let payload = payload.map_err(|_| refuse())?;
    let bytes: Vec<u8> = payload.into_iter().fes_to_bytes().collect();
    // Re-encoding verifies the checksum, and also catches invalid trailing bits.
    if encode_address(chain, &bytes) != format!("{}:{digits}", chain.hrp) {
        return Err(AddressError::Checksum);
    }
    let (kind, hash) = bytes.split_first().ok_or_else(refuse)?;
    let destination = match kind & !TAKES_TOKENS {
        KEY_HASH => hash.try_into().map(Destination::P2pkh),
        SCRIPT_HASH => hash.try_into().map(Destination::P2sh),
        SCRIPT_HASH_32 => hash.try_into().map(Destination::P2sh32),
        _ => return Err(refuse()),
    };
    let destination = destination.map_err(|_| refuse())?;
    if kind & TAKES_TOKENS == 0 {
        Ok(destination)
    } else {
        Err(AddressError::ForTokens { right: destination.address(chain)? })
    }
}

/// The maximum weight of a P2PKH input: outpoint (36 bytes), script length (1) and sequence (4),
/// plus a 72-byte signature and a 33-byte key, each with a push opcode.
pub(super) const KEY_INPUT: WeightUnits = WeightUnits(4 * (41 + 73 + 34));
/// The maximum weight of a P2SH input, which reveals a [`script`] instead of a key.
pub(super) const SCRIPT_INPUT: WeightUnits = WeightUnits(4 * (41 + 73 + 46));

/// The length of a compressed public key (SEC 1).
const KEY_BYTES: usize = 33;

const OP_DROP: u8 = 0x75;
const OP_CHECKSIG: u8 = 0xac;

/// Returns the redeem script that gives a single key a distinct address for each path:
/// `<path> OP_DROP <key> OP_CHECKSIG`.
pub(super) fn script(key: &[u8; 33], path: AddressPath) -> Vec<u8> {
    let branch = path.branch.number().to_be_bytes();
    let index = path.index.to_be_bytes();
    // 8 and 33 are the opcodes that push that many bytes.
    let parts: [&[u8]; 6] = [&[8], &branch, &index, &[OP_DROP, 33], key, &[OP_CHECKSIG]];
    parts.concat()
}

/// Returns the output that an input spends, given the key or redeem [`script`] that it reveals.
pub(super) fn destination(revealed: &[u8]) -> Option<Destination> {
    let hash = hash160::Hash::hash(revealed).to_byte_array();
    let is_key = revealed.len() == KEY_BYTES;
    revealed_key(revealed)
        .map(|_| if is_key { Destination::P2pkh(hash) } else { Destination::P2sh(hash) })
}

/// Extracts the public key from what an input reveals: a key or a redeem [`script`].
fn revealed_key(revealed: &[u8]) -> Option<[u8; 33]> {
    if let [8, _, _, _, _, _, _, _, _, OP_DROP, 33, key @ .., OP_CHECKSIG] = revealed {
        return key.try_into().ok();
    }
    revealed.try_into().ok()
}

/// Returns the key or redeem [`script`] that an input reveals. Our PSBTs store it as the input's
/// only HASH160 preimage; otherwise this returns `None`.
pub(super) fn revealed(fields: &psbt::Input) -> Option<&[u8]> {
    let mut preimages = fields.hash160_preimages.values();
    let only = preimages.next().filter(|_| preimages.next().is_none())?;
    Some(only.as_slice())
}

pub(super) fn input_weight(fields: &psbt::Input) -> Option<WeightUnits> {
    Some(if revealed(fields)?.len() == KEY_BYTES { KEY_INPUT } else { SCRIPT_INPUT })
}

/// `SIGHASH_ALL | SIGHASH_UTXOS | SIGHASH_FORKID`. FORKID prevents replay on Bitcoin. UTXOS
/// (CHIP-2022-02) commits to all spent outputs, so a signature is invalid if the server lied to the
/// signer about an amount, or concealed that an output carries CashTokens.
const HASH_TYPE: u8 = 0x61;

/// Returns the signature hash of each input.
pub(super) fn digests(unsigned: &UnsignedTx) -> Result<Vec<[u8; 32]>, DecodeError> {
    let spent = unsigned.spent.iter().map(|(utxo, _)| utxo);
    let utxos: Vec<u8> = spent.clone().flat_map(encode::serialize).collect();
    let utxos = sha256d::Hash::hash(&utxos);
    let mut cache = SighashCache::new(&unsigned.psbt.unsigned_tx);
    let digest = |(input, (utxo, fields)): (usize, (&TxOut, &psbt::Input))| {
        let incomplete = || DecodeError::Incomplete { input };
        let revealed = revealed(fields).ok_or_else(incomplete)?;
        let is_key = revealed.len() == KEY_BYTES;
        let own = utxo.script_pubkey.as_script();
        let script = if is_key { own } else { Script::from_bytes(revealed) };
        let message = message(&mut cache, input, script, utxo.value, utxos);
        Ok(sha256d::Hash::hash(&message.ok_or_else(incomplete)?).to_byte_array())
    };
    spent.zip(&unsigned.psbt.inputs).enumerate().map(digest).collect()
}

/// Returns an input's sighash preimage. It is that of BIP 143 with two changes: the hash of all
/// spent outputs is inserted as the third field, and the final sighash type is [`HASH_TYPE`].
pub(super) fn message(
    cache: &mut SighashCache<&Transaction>,
    input: usize,
    script: &Script,
    amount: Sats,
    utxos: sha256d::Hash,
) -> Option<Vec<u8>> {
    /// Bytes before the inserted hash: the version, and the hash of the outpoints.
    const BEFORE: usize = 4 + 32;
    let mut message = Vec::new();
    let sighash_all = EcdsaSighashType::All;
    cache
        .segwit_v0_encode_signing_data_to(&mut message, input, script, amount, sighash_all)
        .ok()?;
    // The last four bytes are Bitcoin's sighash type.
    message.truncate(message.len().checked_sub(4)?);
    message.extend(u32::from(HASH_TYPE).to_le_bytes());
    drop(message.splice(BEFORE..BEFORE, utxos.to_byte_array()));
    Some(message)
}

/// Builds an input's `scriptSig` from a signature. Returns `None` if the signature doesn't verify.
pub(super) fn unlock(
    fields: &psbt::Input,
    digest: &[u8; 32],
    signature: &[u8; 64],
) -> Option<ScriptBuf> {
    let revealed = revealed(fields)?;
    if !DevicePublicKey::Secp256k1(revealed_key(revealed)?).verifies(digest, signature) {
        return None;
    }
    let mut signed = Signature::from_compact(signature).ok()?.serialize_der().to_vec();
    signed.push(HASH_TYPE);
    let signed = PushBytesBuf::try_from(signed).ok()?;
    let revealed = PushBytesBuf::try_from(revealed.to_vec()).ok()?;
    Some(ScriptBuf::builder().push_slice(signed).push_slice(revealed).into_script())
}

/// Extracts the signature from an input's `scriptSig`, as `r ‖ s`.
pub(super) fn signature(script: &Script) -> Option<[u8; 64]> {
    let Some(Ok(Instruction::PushBytes(signed))) = script.instructions().next() else {
        return None;
    };
    let (hash_type, der) = signed.as_bytes().split_last()?;
    let signature = Signature::from_der(der).ok()?;
    (*hash_type == HASH_TYPE).then(|| signature.serialize_compact())
}

/// Returns the address for which a wallet signs messages.
///
/// Bitcoin Cash has no BIP 322, and its wallet software verifies messages only against P2PKH
/// addresses. An HSM wallet has only P2SH addresses, so its key signs for the key's own P2PKH
/// address.
pub(super) fn message_address(
    chain: &Chain,
    sender: Sender<'_>,
) -> Result<Address, TransactionError> {
    let protocol = sender.key.plan.protocol;
    let lock = SpendCondition::at(chain, protocol, sender.key.public_key.as_slice(), sender.from);
    let (SpendCondition::Key(key) | SpendCondition::Script(key, _)) = lock.map_err(bad)?;
    SpendCondition::Key(key).destination(chain).map_err(bad)?.address(chain).map_err(bad)
}

/// Returns the hash that is signed for a message, as in the `signmessage` RPC. It can't double as a
/// transaction's: that preimage starts with the version, 1 or 2, and this one with the byte 24.
pub(super) fn message_hash(text: &str) -> [u8; 32] {
    signed_msg_hash(text).to_byte_array()
}

/// Returns the signature's base64 encoding with each of the four recovery IDs. Only one of them
/// recovers the right key.
pub(super) fn message_signatures(signature: &[u8; 64]) -> Vec<String> {
    let form = |number| {
        let number = RecoveryId::from_i32(number).ok()?;
        let signature = RecoverableSignature::from_compact(signature, number).ok()?;
        Some(MessageSignature::new(signature, true).to_base64())
    };
    (0..4).filter_map(form).collect()
}

/// Returns the message hash that Litecoin wallets sign, which has a different prefix than
/// Bitcoin's.
fn litecoin_hash(text: &str) -> sha256d::Hash {
    let parts =
        ["Litecoin Signed Message:\n", text].map(|part| encode::serialize(&part.to_owned()));
    sha256d::Hash::hash(&parts.concat())
}

/// Decodes a BIP 137 signature. Its first byte is 27 to 30 for an uncompressed key, and 31 to 42
/// for a compressed one. The library alone would read 35 to 38 (P2SH-P2WPKH) as uncompressed.
fn decode_message_signature(signature: &str) -> Option<MessageSignature> {
    let bytes = BASE64_STANDARD.decode(signature).ok()?;
    let compressed = match bytes.first()? {
        27..=30 => false,
        31..=42 => true,
        _ => return None,
    };
    Some(MessageSignature { compressed, ..MessageSignature::from_slice(&bytes).ok()? })
}

/// Verifies a BIP 137 message signature for a P2PKH, P2WPKH or P2SH-P2WPKH address, on any network
/// of this family. The address type in the signature's header is ignored, because many wallets
/// always write that of P2PKH.
pub(super) fn verifies_message(
    chain: &Chain,
    address: &Address,
    text: &str,
    signature: &str,
) -> bool {
    let Some(signed) = decode_message_signature(signature) else { return false };
    let is_by_owner = |text| {
        signed.recover_pubkey(&SECP, text).is_ok_and(|key| {
            let legacy = Destination::P2pkh(key.pubkey_hash().to_byte_array());
            // Segwit needs a compressed key. On Bitcoin Cash, a nested segwit output is
            // anyone-can-spend, so a signature proves nothing about it.
            let has_segwit = key.compressed && !chain.cash;
            let owners = if has_segwit { legacy.same_key_outputs() } else { vec![legacy] };
            owners.iter().any(|owner| owner.address(chain).is_ok_and(|own| own == *address))
        })
    };
    [signed_msg_hash(text), litecoin_hash(text)].into_iter().any(is_by_owner)
}
