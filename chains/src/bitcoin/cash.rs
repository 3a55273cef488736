//! The differences between Bitcoin Cash and Bitcoin: addresses, and the messages that keys sign. Clients' wallets sign
//! messages like these on other networks, too.
//!
//! Wallets have P2PKH addresses. A key without children, such as an HSM's, has P2SH addresses, each
//! with its own script.
//!
//! A transaction's id depends on its signatures. Nodes replace no transaction, and miners look at
//! each transaction's own fee, so a payment can only be canceled, not bumped.

use super::{
    Chain, DecodeError, Destination, SECP, SpendCondition, UnsignedTx, WeightUnits,
    address::wrong_network,
};
use crate::{AddressError, DevicePublicKey, Sender, TransactionError, family::bad};
use bitcoin::{
    Amount as Sats, Script, ScriptBuf, Transaction, TxOut,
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

/// The parameters of the addresses' checksum (cashaddr specification, "Checksum").
enum CashAddr {}

impl Checksum for CashAddr {
    type MidstateRepr = u64;
    const CODE_LENGTH: usize = 1_025;
    const CHECKSUM_LENGTH: usize = 8;
    const GENERATOR_SH: [u64; 5] =
        [0x98_f2bc_8e61, 0x79_b76d_99e2, 0xf3_3e5f_b3c4, 0xae_2eab_e2a8, 0x1e_4f43_e470];
    const TARGET_RESIDUE: u64 = 1;
}

/// An address's first byte says what it contains the hash of, and the hash's length ("Type byte").
const KEY_HASH: u8 = 0;
const SCRIPT_HASH: u8 = 8;
const SCRIPT_HASH_32: u8 = 11;
/// Added to the first byte by payees who also take CashTokens (CHIP-2022-02).
const TAKES_TOKENS: u8 = 16;

/// The address of a destination. Fails for segwit, which Bitcoin Cash lacks.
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
    // The checksum covers the last five bits of each letter of the prefix, and a zero for the colon.
    let prefix = chain.hrp.bytes().chain([0]);
    let prefix = prefix.filter_map(|letter| Fe32::try_from(letter & 0x1f).ok());
    let letters = prefix.chain(bytes.iter().copied().bytes_to_fes());
    let digits = Checksummed::<_, CashAddr>::new(letters).skip(chain.hrp.len().saturating_add(1));
    format!("{}:{}", chain.hrp, digits.map(Fe32::to_char).collect::<String>())
}

/// Reads an address in lower or upper case. The prefix is optional, because the checksum covers it.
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
    // The comparison also finds leftover bits at the end.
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

/// The maximum weight of an input that spends a P2PKH output: outpoint 36, length 1, sequence 4; a
/// signature of 72 bytes and a key of 33, each with a length byte.
pub(super) const KEY_INPUT: WeightUnits = WeightUnits(4 * (41 + 73 + 34));
/// The maximum weight of an input that reveals a [`script`] instead of a key.
pub(super) const SCRIPT_INPUT: WeightUnits = WeightUnits(4 * (41 + 73 + 46));

/// A compressed public key (SEC 1).
const KEY_BYTES: usize = 33;

const OP_DROP: u8 = 0x75;
const OP_CHECKSIG: u8 = 0xac;

/// The script of an address whose key has other addresses too: `<path> OP_DROP <key> OP_CHECKSIG`.
pub(super) fn script(key: &[u8; 33], path: AddressPath) -> Vec<u8> {
    let branch = path.branch.number().to_be_bytes();
    let index = path.index.to_be_bytes();
    // 8 and 33 are opcodes that push this number of bytes.
    let parts: [&[u8]; 6] = [&[8], &branch, &index, &[OP_DROP, 33], key, &[OP_CHECKSIG]];
    parts.concat()
}

/// The output that an input spends if it reveals these bytes, which are a key or a [`script`].
pub(super) fn destination(revealed: &[u8]) -> Option<Destination> {
    let hash = hash160::Hash::hash(revealed).to_byte_array();
    let is_key = revealed.len() == KEY_BYTES;
    revealed_key(revealed)
        .map(|_| if is_key { Destination::P2pkh(hash) } else { Destination::P2sh(hash) })
}

/// The key in the bytes that an input reveals, which are a key or a [`script`].
fn revealed_key(revealed: &[u8]) -> Option<[u8; 33]> {
    if let [8, _, _, _, _, _, _, _, _, OP_DROP, 33, key @ .., OP_CHECKSIG] = revealed {
        return key.try_into().ok();
    }
    revealed.try_into().ok()
}

/// The key or [`script`] that one of our inputs reveals. `None` if the PSBT doesn't have our form.
pub(super) fn revealed(fields: &psbt::Input) -> Option<&[u8]> {
    let mut preimages = fields.hash160_preimages.values();
    let only = preimages.next().filter(|_| preimages.next().is_none())?;
    Some(only.as_slice())
}

pub(super) fn input_weight(fields: &psbt::Input) -> Option<WeightUnits> {
    Some(if revealed(fields)?.len() == KEY_BYTES { KEY_INPUT } else { SCRIPT_INPUT })
}

/// `SIGHASH_ALL | SIGHASH_UTXOS | SIGHASH_FORKID`. FORKID makes a signature invalid on Bitcoin.
/// UTXOS (CHIP-2022-02) covers all spent outputs, so a signature is invalid if the server lied to
/// the signer about an amount, or hid that an output carries CashTokens.
const HASH_TYPE: u8 = 0x61;

/// The hash that each input's key signs.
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

/// The message of BIP 143 for an input, with two changes: the hash of all spent outputs comes
/// third, and the sighash type at the end is Bitcoin Cash's.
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

/// The input's script with this signature. `None` if the signature is invalid.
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

/// The signature in an input's script, as `r ‖ s`.
pub(super) fn signature(script: &Script) -> Option<[u8; 64]> {
    let Some(Ok(Instruction::PushBytes(signed))) = script.instructions().next() else {
        return None;
    };
    let (hash_type, der) = signed.as_bytes().split_last()?;
    let signature = Signature::from_der(der).ok()?;
    (*hash_type == HASH_TYPE).then(|| signature.serialize_compact())
}

/// The address that a signed message of a wallet belongs to. Bitcoin Cash has no BIP 322. Its
/// wallets verify messages only by the address of a key, which the wallet of a device lacks: each
/// of its addresses contains a script. So the device's key signs as the address of the key itself.
pub(super) fn message_address(
    chain: &Chain,
    sender: Sender<'_>,
) -> Result<Address, TransactionError> {
    let protocol = sender.key.plan.protocol;
    let lock = SpendCondition::at(chain, protocol, sender.key.public_key.as_slice(), sender.from);
    let (SpendCondition::Key(key) | SpendCondition::Script(key, _)) = lock.map_err(bad)?;
    SpendCondition::Key(key).destination(chain).map_err(bad)?.address(chain).map_err(bad)
}

/// What a key signs for a text, as `signmessage` of nodes does. Transactions begin with their
/// version, which is 1 or 2, and this begins with the byte 24.
pub(super) fn message_hash(text: &str) -> [u8; 32] {
    signed_msg_hash(text).to_byte_array()
}

/// The four forms that a signature can have. Each begins with another number, from which software
/// recovers the key, and only one gives the right key.
pub(super) fn message_signatures(signature: &[u8; 64]) -> Vec<String> {
    let form = |number| {
        let number = RecoveryId::from_i32(number).ok()?;
        let signature = RecoverableSignature::from_compact(signature, number).ok()?;
        Some(MessageSignature::new(signature, true).to_base64())
    };
    (0..4).filter_map(form).collect()
}

/// The hash that Litecoin's wallets sign for a text. They put another prefix before it than Bitcoin's.
fn litecoin_hash(text: &str) -> sha256d::Hash {
    let parts =
        ["Litecoin Signed Message:\n", text].map(|part| encode::serialize(&part.to_owned()));
    sha256d::Hash::hash(&parts.concat())
}

/// Checks a signature as wallets write it for the address of a key (BIP 137), on any network.
pub(super) fn verifies_message(
    chain: &Chain,
    address: &Address,
    text: &str,
    signature: &str,
) -> bool {
    let Ok(signed) = MessageSignature::from_base64(signature) else { return false };
    let is_by_owner = |text| {
        signed.recover_pubkey(&SECP, text).is_ok_and(|key| {
            let hash = key.pubkey_hash().to_byte_array();
            let owners = [Destination::P2pkh(hash), Destination::P2wpkh(hash)];
            owners.iter().any(|owner| owner.address(chain).is_ok_and(|own| own == *address))
        })
    };
    [signed_msg_hash(text), litecoin_hash(text)].into_iter().any(is_by_owner)
}
