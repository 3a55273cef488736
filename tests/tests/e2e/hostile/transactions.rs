//! Builds malicious unsigned transactions. The rules of the log don't read a transaction's bytes,
//! so a compromised server can write an attempt that names any transaction, and the log stays
//! valid. Only the signers' own check stands between such an attempt and a signature.

use bitcoin::hashes::Hash as _;
use bitcoin::psbt::Psbt;
use strongroom_chains::ethereum;
use strongroom_domain::{Bytes, Intent};
use strongroom_signer_testkit::{
    TestWallet,
    wallet::{GAS_PRICE, random_public_key},
};

pub(super) fn tampered_psbt(psbt: &Bytes, change: impl FnOnce(&mut Psbt)) -> Bytes {
    let mut psbt = Psbt::deserialize(psbt.as_slice()).unwrap();
    change(&mut psbt);
    Bytes(psbt.serialize())
}

pub(super) fn add_output(psbt: &mut Psbt, script: bitcoin::ScriptBuf, value: u64) {
    let value = bitcoin::Amount::from_sat(value);
    let last = psbt.unsigned_tx.output.last_mut().unwrap();
    last.value -= value;
    psbt.unsigned_tx.output.push(bitcoin::TxOut { value, script_pubkey: script });
    psbt.outputs.push(bitcoin::psbt::Output::default());
}

/// A Taproot script with a key that belongs to no party in these tests.
pub(super) fn attacker_script() -> bitcoin::ScriptBuf {
    let key = bitcoin::XOnlyPublicKey::from_slice(&random_public_key()[1..]).unwrap();
    bitcoin::ScriptBuf::new_p2tr_tweaked(bitcoin::key::TweakedPublicKey::dangerous_assume_tweaked(
        key,
    ))
}

/// An outpoint that doesn't exist.
pub(super) fn unknown_outpoint() -> bitcoin::OutPoint {
    bitcoin::OutPoint { txid: bitcoin::Txid::from_byte_array([9; 32]), vout: 0 }
}

/// The unsigned bytes of EIP-1559, encoded here so that the product's checks don't refuse wrong
/// fields.
pub(super) struct RawTransaction {
    pub(super) chain_id: u128,
    pub(super) nonce: u128,
    pub(super) gas_price: u128,
    pub(super) gas: u128,
    pub(super) to: Vec<u8>,
    pub(super) value: u128,
    pub(super) data: Vec<u8>,
}

impl RawTransaction {
    pub(super) fn from_intent(wallet: &TestWallet, intent: &Intent, nonce: u64) -> Self {
        let chain = ethereum::Chain::for_network(wallet.network).unwrap();
        Self {
            chain_id: chain.id.into(),
            nonce: nonce.into(),
            gas_price: GAS_PRICE,
            gas: 21_000,
            to: hex::decode(intent.destination.as_str().trim_start_matches("0x")).unwrap(),
            value: intent.amount.units(),
            data: Vec::new(),
        }
    }

    pub(super) fn bytes(&self) -> Bytes {
        let number = |value: u128| {
            let bytes = value.to_be_bytes();
            let first = bytes.iter().position(|byte| *byte != 0).unwrap_or(bytes.len());
            text(&bytes[first..])
        };
        let fields = [
            number(self.chain_id),
            number(self.nonce),
            number(self.gas_price),
            number(self.gas_price),
            number(self.gas),
            text(&self.to),
            number(self.value),
            text(&self.data),
            vec![0xc0],
        ]
        .concat();
        let length = u8::try_from(fields.len()).unwrap();
        let head = if length < 56 { vec![0xc0 + length] } else { vec![0xf8, length] };
        Bytes([vec![2], head, fields].concat())
    }
}

/// Encodes at most 255 bytes as RLP.
fn text(bytes: &[u8]) -> Vec<u8> {
    match bytes {
        [byte] if *byte < 0x80 => vec![*byte],
        long if long.len() > 55 => [&[0xb8, u8::try_from(long.len()).unwrap()], long].concat(),
        short => [vec![0x80 + u8::try_from(short.len()).unwrap()], short.to_vec()].concat(),
    }
}
