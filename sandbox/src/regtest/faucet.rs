//! A faucet for nodes without a wallet, which spends the coinbases of a publicly known key. For
//! regtest only.

use std::collections::BTreeSet;
use std::sync::Mutex;

use bitcoin::absolute::LockTime;
use bitcoin::consensus::encode::serialize_hex;
use bitcoin::hashes::{Hash as _, sha256d};
use bitcoin::key::Keypair;
use bitcoin::script::PushBytesBuf;
use bitcoin::secp256k1::{All, Message, Secp256k1, SecretKey};
use bitcoin::sighash::{EcdsaSighashType, SighashCache};
use bitcoin::transaction::Version;
use bitcoin::{
    Amount, OutPoint, PublicKey, ScriptBuf, Sequence, Transaction, TxIn, TxOut, Witness, ecdsa,
};
use serde_json::{Value, json};
use strongroom_chains::bitcoin::Destination;

use super::bitcoin_regtest::{BitcoinRegtest, text};

/// A coinbase can be spent in the 100th block after its own.
pub(super) const MATURITY: u64 = 100;

/// About 5 sat/vB: above each node's minimum, but low, because btcd's fee estimates follow it.
const FEE_PER_INPUT: Amount = Amount::from_sat(750);

/// `SIGHASH_ALL | SIGHASH_FORKID`, as most wallets sign.
pub const CASH_HASH_TYPE: u8 = 0x41;

#[derive(Debug)]
pub(super) struct Faucet {
    secp: Secp256k1<All>,
    key: SecretKey,
    /// Bitcoin Cash has no witnesses, and signs with another hash type.
    is_cash: bool,
    /// Spent UTXOs, tracked here because btcd's `gettxout` ignores spends in the mempool.
    spent: Mutex<BTreeSet<OutPoint>>,
}

impl Faucet {
    pub(super) fn new(is_cash: bool) -> Self {
        let key = SecretKey::from_slice(&[0x5a; 32]).expect("a valid key");
        Self { secp: Secp256k1::new(), key, is_cash, spent: Mutex::default() }
    }

    fn public_key(&self) -> PublicKey {
        PublicKey::new(self.key.public_key(&self.secp))
    }

    /// Returns the script to which coinbases must pay.
    pub(super) fn script(&self) -> ScriptBuf {
        if self.is_cash {
            return ScriptBuf::new_p2pkh(&self.public_key().pubkey_hash());
        }
        let hash = self.public_key().wpubkey_hash().expect("a compressed key");
        ScriptBuf::new_p2wpkh(&hash)
    }

    /// Pays an address through `node`, and returns the txid. `lock` builds the output script from
    /// the first input and the address's script.
    pub(super) fn pay(
        &self,
        node: &dyn BitcoinRegtest,
        address: &str,
        value: u64,
        lock: fn(OutPoint, ScriptBuf) -> ScriptBuf,
    ) -> String {
        let value = Amount::from_sat(value);
        let to = Destination::parse(node.network().chain(), address).expect("an address").script();
        // The extra amount pays the fee.
        let coins = self.coins(node, value + Amount::from_sat(100_000));
        let (first_input, _) = coins.first().expect("a coinbase");
        let payment = self.sign(&coins, lock(*first_input, to), value).expect("enough coins");
        text(&node.must("sendrawtransaction", json!([serialize_hex(&payment)])))
    }

    /// Returns the faucet's mature, unspent coinbases, oldest first, until their sum reaches
    /// `value`.
    fn coins(&self, node: &dyn BitcoinRegtest, value: Amount) -> Vec<(OutPoint, Amount)> {
        let own_script = json!(self.script().to_hex_string());
        let mut coins = Vec::new();
        let mut total = Amount::ZERO;
        let mut height = 1;
        while total <= value {
            while height + MATURITY > node.height() + 1 {
                node.mine(
                    u32::try_from(height + MATURITY - node.height() - 1).expect("few blocks"),
                );
            }
            let block = node.must("getblock", json!([node.block_hash(height), 1]));
            let id = text(block.pointer("/tx/0").expect("a coinbase"));
            let output = node.must("gettxout", json!([id, 0, true]));
            let coin = OutPoint::new(id.parse().expect("a txid"), 0);
            let is_own = output.pointer("/scriptPubKey/hex") == Some(&own_script);
            if is_own && self.spent.lock().unwrap().insert(coin) {
                let worth = output.get("value").and_then(Value::as_f64).expect("a value");
                let worth = Amount::from_btc(worth).expect("an amount");
                coins.push((coin, worth));
                total += worth;
            }
            height += 1;
        }
        coins
    }

    /// Signs a payment of `value` to `to`. The change, less the fee, goes back to the faucet.
    /// Returns `None` if the coins aren't enough.
    fn sign(
        &self,
        coins: &[(OutPoint, Amount)],
        to: ScriptBuf,
        value: Amount,
    ) -> Option<Transaction> {
        let total = coins.iter().map(|(_, amount)| *amount).sum::<Amount>();
        let change = total.checked_sub(value)?.checked_sub(FEE_PER_INPUT * coins.len() as u64)?;
        let mut transaction = Transaction {
            version: Version::TWO,
            lock_time: LockTime::ZERO,
            input: coins.iter().map(|(coin, _)| input(*coin)).collect(),
            output: vec![
                TxOut { value, script_pubkey: to },
                TxOut { value: change, script_pubkey: self.script() },
            ],
        };
        if self.is_cash {
            let key = self.key.keypair(&self.secp);
            for (index, (_, value)) in coins.iter().enumerate() {
                let spent = TxOut { value: *value, script_pubkey: self.script() };
                transaction.input.get_mut(index)?.script_sig =
                    sign_cash(&key, &transaction, index, &spent);
            }
            return Some(transaction);
        }
        let mut witnesses = Vec::new();
        let mut cache = SighashCache::new(&transaction);
        for (index, (_, amount)) in coins.iter().enumerate() {
            let hash = cache
                .p2wpkh_signature_hash(index, &self.script(), *amount, EcdsaSighashType::All)
                .expect("a P2WPKH input");
            let message = Message::from_digest(hash.to_byte_array());
            let signature = ecdsa::Signature {
                signature: self.secp.sign_ecdsa(&message, &self.key),
                sighash_type: EcdsaSighashType::All,
            };
            witnesses.push(Witness::p2wpkh(&signature, &self.public_key().inner));
        }
        for (input, witness) in transaction.input.iter_mut().zip(witnesses) {
            input.witness = witness;
        }
        Some(transaction)
    }
}

fn input(coin: OutPoint) -> TxIn {
    TxIn {
        previous_output: coin,
        script_sig: ScriptBuf::new(),
        sequence: Sequence::ENABLE_RBF_NO_LOCKTIME,
        witness: Witness::new(),
    }
}

/// Returns the `scriptSig` of a Bitcoin Cash input that spends the P2PKH output `spent`. The
/// signature hash is BIP 143's, with [`CASH_HASH_TYPE`].
pub fn sign_cash(
    key: &Keypair,
    transaction: &Transaction,
    index: usize,
    spent: &TxOut,
) -> ScriptBuf {
    let mut message = Vec::<u8>::new();
    let own = &spent.script_pubkey;
    SighashCache::new(transaction)
        .segwit_v0_encode_signing_data_to(
            &mut message,
            index,
            own,
            spent.value,
            EcdsaSighashType::All,
        )
        .expect("an input");
    message.truncate(message.len() - 4);
    message.extend(u32::from(CASH_HASH_TYPE).to_le_bytes());
    let message = Message::from_digest(sha256d::Hash::hash(&message).to_byte_array());
    let signature = Secp256k1::signing_only().sign_ecdsa(&message, &key.secret_key());
    let mut signature = signature.serialize_der().to_vec();
    signature.push(CASH_HASH_TYPE);
    let signature = PushBytesBuf::try_from(signature).expect("a short signature");
    let key = PublicKey::new(key.public_key());
    ScriptBuf::builder().push_slice(signature).push_key(&key).into_script()
}
