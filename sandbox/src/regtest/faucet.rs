//! A faucet for nodes without a wallet, which spends the coinbases of a publicly known key. For
//! regtest only.

use std::collections::BTreeSet;
use std::sync::Mutex;

use bitcoin::absolute::LockTime;
use bitcoin::consensus::encode::serialize_hex;
use bitcoin::hashes::Hash as _;
use bitcoin::key::Keypair;
use bitcoin::secp256k1::{Message, Secp256k1};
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

/// How a faucet locks and spends its own outputs.
#[derive(Clone, Copy, Debug)]
pub struct OutputType {
    /// Returns the script that pays a key.
    pub script: fn(&PublicKey) -> ScriptBuf,
    /// Signs the input with this index, which spends the given output.
    pub sign: fn(&Keypair, &mut Transaction, usize, &TxOut),
}

/// Native SegWit outputs (BIP 141).
pub(super) const P2WPKH: OutputType = OutputType {
    script: |key| ScriptBuf::new_p2wpkh(&key.wpubkey_hash().expect("a compressed key")),
    sign: sign_p2wpkh,
};

#[derive(Debug)]
pub(super) struct Faucet {
    key: Keypair,
    output_type: OutputType,
    /// Spent UTXOs, tracked here because btcd's `gettxout` ignores spends in the mempool.
    spent: Mutex<BTreeSet<OutPoint>>,
}

impl Faucet {
    pub(super) fn new(output_type: OutputType) -> Self {
        let key = Keypair::from_seckey_slice(&Secp256k1::signing_only(), &[0x5a; 32]);
        Self { key: key.expect("a valid key"), output_type, spent: Mutex::default() }
    }

    /// Returns the script to which coinbases must pay.
    pub(super) fn script(&self) -> ScriptBuf {
        (self.output_type.script)(&PublicKey::new(self.key.public_key()))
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
        for (index, (_, value)) in coins.iter().enumerate() {
            let spent = TxOut { value: *value, script_pubkey: self.script() };
            (self.output_type.sign)(&self.key, &mut transaction, index, &spent);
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

fn sign_p2wpkh(key: &Keypair, transaction: &mut Transaction, index: usize, spent: &TxOut) {
    let sighash_type = EcdsaSighashType::All;
    let hash = SighashCache::new(&*transaction)
        .p2wpkh_signature_hash(index, &spent.script_pubkey, spent.value, sighash_type)
        .expect("a P2WPKH input");
    let message = Message::from_digest(hash.to_byte_array());
    let signature = Secp256k1::signing_only().sign_ecdsa(&message, &key.secret_key());
    let witness = Witness::p2wpkh(&ecdsa::Signature { signature, sighash_type }, &key.public_key());
    transaction.input.get_mut(index).expect("an input").witness = witness;
}
