//! Builds and signs P2TR key-path spends (BIP 86), or P2PKH spends on Bitcoin Cash, with the
//! `bitcoin` crate and independently of the code under test.

use bitcoin::absolute::LockTime;
use bitcoin::consensus::encode::serialize;
use bitcoin::hashes::Hash as _;
use bitcoin::key::{Keypair, TapTweak as _};
use bitcoin::secp256k1::{All, Message, Secp256k1};
use bitcoin::sighash::{Prevouts, SighashCache, TapSighashType};
use bitcoin::transaction::Version;
use bitcoin::{Amount, OutPoint, ScriptBuf, Sequence, Transaction, TxIn, TxOut, Witness};
use strongroom_chains::SignedTx;
use strongroom_domain::wallet;
use strongroom_harness::prelude::*;
use strongroom_harness::simulators::{CASH, sign_cash};
use strongroom_harness::steps::start_bitcoin;
use strongroom_rpc::{BroadcastOutcome, RejectionReason, TransactionStatus};
use strongroom_sandbox::regtest::{BitcoinRegtest, Core, LITECOIN};

use super::cash;

/// A key with an address.
pub(super) struct Spender {
    is_on_cash: bool,
    secp: Secp256k1<All>,
    keypair: Keypair,
}

/// A UTXO of a spender.
pub(super) struct Coin {
    at: OutPoint,
    output: TxOut,
}

/// A signed transaction with one input and one output.
pub(super) struct Spend(Transaction);

impl Spender {
    /// Creates a spender on this node's network.
    pub(super) fn on(node: &dyn BitcoinRegtest, seed: u8) -> Self {
        let secp = Secp256k1::new();
        let keypair = Keypair::from_seckey_slice(&secp, &[seed; 32]).unwrap();
        Self { is_on_cash: node.network() == CASH, secp, keypair }
    }

    pub(super) fn script(&self) -> ScriptBuf {
        if self.is_on_cash {
            return cash::script(&self.keypair);
        }
        ScriptBuf::new_p2tr(&self.secp, self.keypair.x_only_public_key().0, None)
    }

    /// Has the node's wallet pay this amount, and mines it.
    pub(super) fn receive(&self, node: &dyn BitcoinRegtest, value: u64) -> Coin {
        let txid = node.fund(&node.network().address(&self.script()), value);
        let raw = node.must("getrawtransaction", serde_json::json!([txid, 0]));
        let raw = hex::decode(raw.as_str().unwrap()).unwrap();
        let transaction: Transaction = bitcoin::consensus::deserialize(&raw).unwrap();
        let script = self.script();
        let index = transaction.output.iter().position(|o| o.script_pubkey == script).unwrap();
        node.mine(1);
        Coin {
            at: OutPoint::new(transaction.compute_txid(), u32::try_from(index).unwrap()),
            output: transaction.output[index].clone(),
        }
    }

    /// Spends a UTXO. Whatever exceeds `value` is the fee.
    pub(super) fn spend(&self, coin: &Coin, to: &ScriptBuf, value: u64) -> Spend {
        let mut transaction = Transaction {
            version: Version::TWO,
            lock_time: LockTime::ZERO,
            input: vec![TxIn {
                previous_output: coin.at,
                script_sig: ScriptBuf::new(),
                sequence: Sequence::ENABLE_RBF_NO_LOCKTIME,
                witness: Witness::new(),
            }],
            output: vec![TxOut { value: Amount::from_sat(value), script_pubkey: to.clone() }],
        };
        if self.is_on_cash {
            transaction.input[0].script_sig =
                sign_cash(&self.keypair, &transaction, 0, &coin.output);
            return Spend(transaction);
        }
        let hash = SighashCache::new(&transaction)
            .taproot_key_spend_signature_hash(
                0,
                &Prevouts::All(std::slice::from_ref(&coin.output)),
                TapSighashType::Default,
            )
            .unwrap();
        let message = Message::from_digest(hash.to_byte_array());
        let tweaked = self.keypair.tap_tweak(&self.secp, None).to_keypair();
        let signature = self.secp.sign_schnorr_no_aux_rand(&message, &tweaked);
        transaction.input[0].witness = Witness::from_slice(&[signature.serialize()]);
        Spend(transaction)
    }
}

impl Coin {
    /// Returns the outpoint in the log's format.
    pub(super) fn outpoint(&self) -> wallet::OutPoint {
        wallet::OutPoint { txid: self.at.txid.to_string().into(), vout: self.at.vout }
    }
}

impl Spend {
    pub(super) fn id(&self) -> String {
        self.0.compute_txid().to_string()
    }

    /// Returns the transaction in the log's format.
    pub(super) fn signed(&self) -> SignedTx {
        SignedTx { raw: serialize(&self.0).into(), id: self.id().into() }
    }

    pub(super) fn coin(&self) -> Coin {
        Coin { at: OutPoint::new(self.0.compute_txid(), 0), output: self.0.output[0].clone() }
    }

    pub(super) fn corrupt_signature(&mut self) {
        let input = &mut self.0.input[0];
        let is_witness = !input.witness.is_empty();
        let mut signature =
            if is_witness { input.witness[0].to_vec() } else { input.script_sig.to_bytes() };
        signature[40] ^= 1;
        if is_witness {
            input.witness = Witness::from_slice(&[signature]);
        } else {
            input.script_sig = signature.into();
        }
    }
}

/// Measured with litecoind 0.21.2 and btcd 0.26.2: Taproot is active from genesis on both regtests,
/// its outputs are standard, and a key-path spend is relayed and mined in the first block after the
/// first coinbase matures. A wrong signature is refused, so the rule is enforced.
#[tokio::test(flavor = "multi_thread")]
async fn taproot_key_path_spends_work_from_the_start_of_both_regtests() {
    let nodes: [Box<dyn BitcoinRegtest>; 2] = [Box::new(Core::litecoind()), start_bitcoin()];
    for node in nodes {
        let client = node.client();
        let spender = Spender::on(node.as_ref(), 12);
        let coin = spender.receive(node.as_ref(), 10_000_000);
        let mut spend = spender.spend(&coin, &spender.script(), 9_990_000);
        let genuine = spend.signed();
        spend.corrupt_signature();
        let forged = client.submit(&spend.signed(), 0).await.unwrap();
        let BroadcastOutcome::Rejected(rejection) = forged else { panic!("{forged:?}") };
        assert_eq!(rejection.reason, RejectionReason::Invalid, "{}", rejection.message);
        let sent = client.submit(&genuine, 0).await.unwrap();
        assert_eq!(sent, BroadcastOutcome::Accepted);
        node.mine(1);
        let status = client.transaction_status(&genuine.id, node.height()).await.unwrap();
        assert!(matches!(status, TransactionStatus::InBlock(at) if at.confirmations == 1));
    }
}

/// The smallest P2TR output that nodes relay. Litecoin's dust relay fee is ten times Bitcoin's.
#[tokio::test(flavor = "multi_thread")]
async fn the_dust_limit_of_a_taproot_output_is_the_networks_own() {
    let nodes: [Box<dyn BitcoinRegtest>; 2] = [Box::new(Core::litecoind()), start_bitcoin()];
    for node in nodes {
        let client = node.client();
        let min = if node.network() == LITECOIN { 3_300 } else { 330 };
        let spender = Spender::on(node.as_ref(), 15);
        // Small, because nodes refuse transactions whose fee is unusually high.
        let coin = spender.receive(node.as_ref(), 10_000);
        let dust = spender.spend(&coin, &spender.script(), min - 1);
        let response = client.submit(&dust.signed(), 0).await.unwrap();
        let BroadcastOutcome::Rejected(rejection) = response else {
            panic!("{:?}: {response:?}", node.network())
        };
        assert!(rejection.message.contains("dust"), "{}", rejection.message);
        assert_eq!(rejection.reason, RejectionReason::Invalid);
        let enough = spender.spend(&coin, &spender.script(), min);
        let response = client.submit(&enough.signed(), 0).await.unwrap();
        assert_eq!(response, BroadcastOutcome::Accepted);
    }
}
