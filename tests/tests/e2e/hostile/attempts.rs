//! A compromised server asks signers to sign transactions that differ from what users approved. The
//! log is valid, so only the signer's check of the transaction's bytes can detect it. The signer
//! must refuse each one, record nothing, and then sign the correct transaction.
//!
//! Each case changes one thing in an honest transaction. `catalog/bytes.rs` has the responses that
//! signers must give.

use bitcoin::psbt::PsbtSighashType;
use bitcoin::{Sequence, TapSighashType, absolute::LockTime, transaction::Version};
use strongroom_domain::key::Protocol;
use strongroom_domain::wallet::Utxo;
use strongroom_domain::{AddressPath, Amount, Branch, Bytes, Intent, Network, Spends};
use strongroom_domain_testkit::names::clock;
use strongroom_signer_testkit::{
    TestWallet,
    wallet::{AMOUNT, CHANGE, COIN, FEE, GAS_PRICE, MAX_FEE, random_public_key, unknown_address},
};

use super::catalog::assert_response;
use super::cluster::{Cluster, HSM, OFFLINE};
use super::offline::with_hsm;
use super::transactions::{
    RawTransaction, add_output, attacker_script, tampered_psbt, unknown_outpoint,
};

/// Builds the bytes for an approved intent and a UTXO, and the fee that the log states.
type BuildTampered = fn(&TestWallet, &Intent, &Utxo) -> (Bytes, u128);

fn with_intent(
    wallet: &TestWallet,
    intent: &Intent,
    utxo: &Utxo,
    change: fn(&mut Intent),
) -> Bytes {
    let mut other = intent.clone();
    change(&mut other);
    wallet.psbt(&other, utxo, FEE)
}

fn bent(
    wallet: &TestWallet,
    intent: &Intent,
    utxo: &Utxo,
    change: fn(&mut bitcoin::Psbt),
) -> (Bytes, u128) {
    (tampered_psbt(&wallet.psbt(intent, utxo, FEE), change), FEE)
}

/// The value of the payment's output. The other output is the change.
const PAYS: u64 = 400_000;

fn utxo_attacks() -> Vec<(&'static str, BuildTampered)> {
    vec![
        ("utxos-one-output-more", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| add_output(psbt, attacker_script(), 1000))
        }),
        ("utxos-two-outputs-of-change", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| {
                let mut outputs = psbt.unsigned_tx.output.iter();
                let change = outputs.find(|output| output.value.to_sat() != PAYS);
                add_output(psbt, change.unwrap().script_pubkey.clone(), 1000);
            })
        }),
        ("utxos-unknown-script", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| {
                let script = bitcoin::ScriptBuf::from_bytes(vec![0x6f, 1, 2, 3]);
                psbt.unsigned_tx.output[0].script_pubkey = script;
            })
        }),
        ("utxos-data-in-output", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| {
                add_output(psbt, bitcoin::ScriptBuf::new_op_return([7; 20]), 0);
            })
        }),
        ("utxos-another-destination", |wallet, intent, utxo| {
            let other = |intent: &mut Intent| {
                intent.destination = unknown_address(Network::LITECOIN_REGTEST);
            };
            (with_intent(wallet, intent, utxo, other), FEE)
        }),
        ("utxos-larger-amount", |wallet, intent, utxo| {
            let other = |intent: &mut Intent| intent.amount = Amount::new(AMOUNT + 1);
            (with_intent(wallet, intent, utxo, other), FEE)
        }),
        ("utxos-smaller-amount", |wallet, intent, utxo| {
            let other = |intent: &mut Intent| intent.amount = Amount::new(AMOUNT - 1);
            (with_intent(wallet, intent, utxo, other), FEE)
        }),
        ("utxos-change-to-stranger", |wallet, intent, utxo| {
            let attacker_key = random_public_key();
            let key = |path| if path == CHANGE { attacker_key } else { wallet.key_of(path) };
            (wallet.psbt_with(intent, utxo, FEE, key), FEE)
        }),
        ("utxos-fee-above-max-fee-stated-below-it", |wallet, intent, utxo| {
            (wallet.psbt(intent, utxo, MAX_FEE + 1), FEE)
        }),
        ("utxos-all-change-as-fee", |wallet, intent, utxo| {
            (wallet.psbt(intent, utxo, COIN - AMOUNT), FEE)
        }),
        ("utxos-another-fee-than-stated", |wallet, intent, utxo| {
            (wallet.psbt(intent, utxo, FEE), FEE + 1)
        }),
        ("utxos-another-utxo-than-reserved", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| {
                psbt.unsigned_tx.input[0].previous_output = unknown_outpoint();
            })
        }),
        ("utxos-utxo-of-stranger", |wallet, intent, utxo| {
            let attacker_key = random_public_key();
            let key = |path: AddressPath| {
                if path.branch == Branch::Deposit { attacker_key } else { wallet.key_of(path) }
            };
            (wallet.psbt_with(intent, utxo, FEE, key), FEE)
        }),
        ("utxos-utxo-more-than-reserved", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| {
                let mut input = psbt.unsigned_tx.input[0].clone();
                input.previous_output = unknown_outpoint();
                psbt.unsigned_tx.input.push(input);
                psbt.inputs.push(psbt.inputs[0].clone());
            })
        }),
        ("utxos-signatures-that-cover-nothing", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| {
                psbt.inputs[0].sighash_type = Some(PsbtSighashType::from(TapSighashType::None));
            })
        }),
        ("utxos-script-path", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| {
                use bitcoin::hashes::Hash as _;
                let root = bitcoin::TapNodeHash::from_byte_array([3; 32]);
                psbt.inputs[0].tap_merkle_root = Some(root);
            })
        }),
        ("utxos-lock-time", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| {
                psbt.unsigned_tx.lock_time = LockTime::from_consensus(9)
            })
        }),
        ("utxos-another-version", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| psbt.unsigned_tx.version = Version(3))
        }),
        ("utxos-relative-lock", |wallet, intent, utxo| {
            bent(wallet, intent, utxo, |psbt| psbt.unsigned_tx.input[0].sequence = Sequence(1))
        }),
        ("utxos-something-after-end", |wallet, intent, utxo| {
            let mut bytes = wallet.psbt(intent, utxo, FEE).0;
            bytes.push(0);
            (Bytes(bytes), FEE)
        }),
        ("utxos-no-transaction-at-all", |_, _, _| (Bytes(vec![0; 3]), FEE)),
    ]
}

#[test]
fn signers_refuse_altered_utxo_payments() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    for (name, bytes) in utxo_attacks() {
        let utxo = wallet.fund(&mut cluster.ledger);
        let request = wallet.request_and_approve(&mut cluster.ledger);
        let (unsigned, fee) = bytes(&wallet, &request.intent, &utxo);
        let attempt = wallet.attempt(unsigned, fee);
        let spends = Spends::Utxos(vec![utxo.outpoint.clone()]);
        wallet.authorize(&mut cluster.ledger, &request, attempt, spends.clone());
        let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 1);
        assert_response(name, &response);
        // The refused attempt wasn't recorded, so an honest one can replace it.
        let mut honest = wallet.attempt(wallet.psbt(&request.intent, &utxo, FEE), FEE);
        honest.attempt = 2;
        wallet.authorize(&mut cluster.ledger, &request, honest, spends);
        let late = cluster.synced_signer(0).start_signing(request.intent.transfer, 1);
        assert_response("utxos-refused-attempt-after-its-replacement", &late);
        let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 2);
        assert!(
            matches!(response, strongroom_domain::protocol::SignerResponse::Stepped { .. }),
            "{name}"
        );
        cluster.assert_signs_withdrawal(&wallet);
    }
}

/// Changes fields of a payment.
type TamperWithFields = fn(&mut RawTransaction);

fn account_attacks() -> Vec<(&'static str, TamperWithFields)> {
    vec![
        ("account-another-chain-id", |raw| raw.chain_id = 1),
        ("account-no-chain-id", |raw| raw.chain_id = 0),
        ("account-another-account-nonce", |raw| raw.nonce += 1),
        ("account-larger-value", |raw| raw.value += 1),
        ("account-smaller-value", |raw| raw.value -= 1),
        ("account-another-recipient", |raw| raw.to = vec![7; 20]),
        ("account-contract-creation", |raw| raw.to.clear()),
        ("account-call-data", |raw| raw.data = hex::decode("a9059cbb").unwrap()),
        // execTransaction(…, operation = 1) of a Safe: the called contract runs with the wallet's
        // rights.
        ("account-delegatecall-in-data", |raw| {
            raw.data = hex::decode(format!("6a761202{:0>64}{:0>64}", "1", "1")).unwrap();
        }),
        ("account-approval-in-data", |raw| {
            raw.data = hex::decode(format!("095ea7b3{:0>64}{}", "1", "f".repeat(16))).unwrap();
        }),
        ("account-value-and-recipient-in-data", |raw| {
            raw.value = 0;
            raw.data = hex::decode("d0e30db0").unwrap();
        }),
        ("account-gas-for-more-than-payment", |raw| raw.gas = 21_001),
        ("account-fee-above-max-fee", |raw| raw.gas_price = 10_000_000_000_000),
        ("account-another-fee-than-stated", |raw| raw.gas_price -= 1),
    ]
}

#[test]
fn signers_refuse_altered_account_payments() {
    run_account_attacks(HSM);
}

#[test]
fn an_offline_signer_refuses_altered_account_payments() {
    let test = "an_offline_signer_refuses_altered_account_payments";
    with_hsm(&format!("hostile::attempts::{test}"), || run_account_attacks(OFFLINE));
}

fn run_account_attacks(signer: usize) {
    let mut cluster = Cluster::start(clock());
    let network = Network::ETHEREUM_DEV;
    let protocol = Protocol::Pkcs11Secp256k1;
    let wallet = cluster.create_wallet_with(network, protocol, &[signer], &[signer]);
    for (name, tamper) in account_attacks() {
        let request = wallet.request_and_approve(&mut cluster.ledger);
        let nonce = wallet.next_nonce(&cluster.ledger);
        let mut raw = RawTransaction::from_intent(&wallet, &request.intent, nonce);
        assert_eq!(raw.bytes(), wallet.payment(&request.intent, nonce), "the encoder by hand");
        tamper(&mut raw);
        let attempt = wallet.attempt(raw.bytes(), 21_000 * GAS_PRICE);
        wallet.authorize(&mut cluster.ledger, &request, attempt, Spends::AccountNonce(nonce));
        let response = cluster.synced_signer(signer).sign_alone(request.intent.transfer, 1);
        assert_response(name, &response);
        let mut honest = wallet.attempt(wallet.payment(&request.intent, nonce), 21_000 * GAS_PRICE);
        honest.attempt = 2;
        wallet.authorize(&mut cluster.ledger, &request, honest, Spends::AccountNonce(nonce));
        let response = cluster.synced_signer(signer).sign_alone(request.intent.transfer, 2);
        assert!(
            matches!(response, strongroom_domain::protocol::SignerResponse::Signatures { .. }),
            "{name}"
        );
        cluster.assert_signs_withdrawal(&wallet);
    }
}
