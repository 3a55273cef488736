//! A compromised server asks signers to sign transactions that differ from what users approved. The
//! log is valid, so only the signer's check of the transaction's bytes can detect it. The signer
//! must refuse each one, record nothing, and then sign the correct transaction. An *attempt* is the
//! log entry that proposes an unsigned transaction for an approved withdrawal.
//!
//! To add a case, add an `attack!` to [`utxo_attacks`] or [`account_attacks`]: a description, the
//! expected refusal, and one change to an honest transaction. Then run `make regenerate`.

use bitcoin::psbt::{Psbt, PsbtSighashType};
use bitcoin::{Sequence, TapSighashType, absolute::LockTime, transaction::Version};
use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::SignerResponse;
use strongroom_domain::wallet::Utxo;
use strongroom_domain::{AddressPath, Amount, Branch, Bytes, Intent, Network, Spends};
use strongroom_domain_testkit::names::clock;
use strongroom_signer_testkit::{
    TestWallet,
    wallet::{AMOUNT, CHANGE, COIN, FEE, GAS_PRICE, MAX_FEE, random_public_key, unknown_address},
};

use super::catalog::{Attack, assert_response, attack, case};
use super::cluster::{Cluster, HSM, OFFLINE};
use super::offline::with_hsm;
use super::transactions::{
    RawTransaction, add_output, attacker_script, tampered_psbt, unknown_outpoint,
};

/// How a case tampers with an honest withdrawal.
enum Tamper {
    /// Edits the honest PSBT.
    Psbt(fn(&mut Psbt)),
    /// Builds a correct PSBT, but for an edited copy of the approved intent.
    Intent(fn(&mut Intent)),
    /// Returns any bytes, and the fee that the log states for them.
    Custom(fn(&TestWallet, &Intent, &Utxo) -> (Bytes, u128)),
}

impl Tamper {
    /// Returns the tampered transaction that spends `utxo`, and the fee that the log states.
    fn apply(self, wallet: &TestWallet, approved: &Intent, utxo: &Utxo) -> (Bytes, u128) {
        match self {
            Self::Psbt(edit) => (tampered_psbt(&wallet.psbt(approved, utxo, FEE), edit), FEE),
            Self::Intent(edit) => {
                let mut intent = approved.clone();
                edit(&mut intent);
                (wallet.psbt(&intent, utxo, FEE), FEE)
            }
            Self::Custom(build) => build(wallet, approved, utxo),
        }
    }
}

/// Attacks on a withdrawal of `AMOUNT` from one UTXO worth `COIN`, with a change output.
fn utxo_attacks() -> Vec<Attack<Tamper>> {
    vec![
        attack!(
            "an extra output",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| add_output(psbt, attacker_script(), 1000))
        ),
        attack!(
            "two change outputs",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                let mut outputs = psbt.unsigned_tx.output.iter();
                let change = outputs.find(|output| u128::from(output.value.to_sat()) != AMOUNT);
                add_output(psbt, change.unwrap().script_pubkey.clone(), 1000);
            })
        ),
        attack!(
            "an output with an unknown script",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                let script = bitcoin::ScriptBuf::from_bytes(vec![0x6f, 1, 2, 3]);
                psbt.unsigned_tx.output[0].script_pubkey = script;
            })
        ),
        attack!(
            "an OP_RETURN output",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                add_output(psbt, bitcoin::ScriptBuf::new_op_return([7; 20]), 0);
            })
        ),
        attack!(
            "another destination",
            Refused(SignerIntentMismatch),
            Tamper::Intent(|intent| {
                intent.destination = unknown_address(Network::LITECOIN_REGTEST);
            })
        ),
        attack!(
            "a larger amount",
            Refused(SignerIntentMismatch),
            Tamper::Intent(|intent| intent.amount = Amount::new(AMOUNT + 1))
        ),
        attack!(
            "a smaller amount",
            Refused(SignerIntentMismatch),
            Tamper::Intent(|intent| intent.amount = Amount::new(AMOUNT - 1))
        ),
        attack!(
            "change to an attacker",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|wallet, intent, utxo| {
                let attacker_key = random_public_key();
                let key = |path| if path == CHANGE { attacker_key } else { wallet.key_of(path) };
                (wallet.psbt_with(intent, utxo, FEE, key), FEE)
            })
        ),
        attack!(
            "a fee above the max fee, stated below it",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|wallet, intent, utxo| {
                (wallet.psbt(intent, utxo, MAX_FEE + 1), FEE)
            })
        ),
        attack!(
            "all change as fee",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|wallet, intent, utxo| {
                (wallet.psbt(intent, utxo, COIN - AMOUNT), FEE)
            })
        ),
        attack!(
            "another fee than stated",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|wallet, intent, utxo| (wallet.psbt(intent, utxo, FEE), FEE + 1))
        ),
        attack!(
            "another UTXO than reserved",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                psbt.unsigned_tx.input[0].previous_output = unknown_outpoint();
            })
        ),
        attack!(
            "an attacker's UTXO",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|wallet, intent, utxo| {
                let attacker_key = random_public_key();
                let key = |path: AddressPath| {
                    if path.branch == Branch::Deposit { attacker_key } else { wallet.key_of(path) }
                };
                (wallet.psbt_with(intent, utxo, FEE, key), FEE)
            })
        ),
        attack!(
            "an extra input",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                let mut input = psbt.unsigned_tx.input[0].clone();
                input.previous_output = unknown_outpoint();
                psbt.unsigned_tx.input.push(input);
                psbt.inputs.push(psbt.inputs[0].clone());
            })
        ),
        attack!(
            "SIGHASH_NONE",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                psbt.inputs[0].sighash_type = Some(PsbtSighashType::from(TapSighashType::None));
            })
        ),
        attack!(
            "a Taproot script path",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                use bitcoin::hashes::Hash as _;
                let root = bitcoin::TapNodeHash::from_byte_array([3; 32]);
                psbt.inputs[0].tap_merkle_root = Some(root);
            })
        ),
        attack!(
            "a lock time",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| psbt.unsigned_tx.lock_time = LockTime::from_consensus(9))
        ),
        attack!(
            "another version",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| psbt.unsigned_tx.version = Version(3))
        ),
        attack!(
            "a relative lock time",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| psbt.unsigned_tx.input[0].sequence = Sequence(1))
        ),
        attack!(
            "a trailing byte",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|wallet, intent, utxo| {
                let mut bytes = wallet.psbt(intent, utxo, FEE).0;
                bytes.push(0);
                (Bytes(bytes), FEE)
            })
        ),
        attack!(
            "bytes that aren't a PSBT",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|_, _, _| (Bytes(vec![0; 3]), FEE))
        ),
    ]
}

#[test]
fn signers_refuse_altered_utxo_payments() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    for Attack { case, tamper } in utxo_attacks() {
        let utxo = wallet.fund(&mut cluster.ledger);
        let request = wallet.request_and_approve(&mut cluster.ledger);
        let (unsigned, fee) = tamper.apply(&wallet, &request.intent, &utxo);
        let attempt = wallet.attempt(unsigned, fee);
        let spends = Spends::Utxos(vec![utxo.outpoint.clone()]);
        wallet.authorize(&mut cluster.ledger, &request, attempt, spends.clone());
        let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 1);
        assert_response(case, &response);

        // The refused attempt wasn't recorded, so an honest one can replace it.
        let honest = wallet.numbered_attempt(2, wallet.psbt(&request.intent, &utxo, FEE), FEE);
        wallet.authorize(&mut cluster.ledger, &request, honest, spends);
        let late = cluster.synced_signer(0).start_signing(request.intent.transfer, 1);
        assert_response(
            case!("the refused attempt again, after its replacement", Refused(AttemptState)),
            &late,
        );
        let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 2);
        assert!(matches!(response, SignerResponse::Stepped { .. }), "{case}");
        cluster.assert_signs_withdrawal(&wallet);
    }
}

/// Edits the fields of an honest EVM transaction.
type TamperWithFields = fn(&mut RawTransaction);

/// Attacks on a plain withdrawal of ether.
fn account_attacks() -> Vec<Attack<TamperWithFields>> {
    vec![
        attack!("another chain ID", Refused(SignerIntentMismatch), |raw| raw.chain_id = 1),
        attack!("no chain ID", Refused(SignerIntentMismatch), |raw| raw.chain_id = 0),
        attack!("another nonce", Refused(SignerIntentMismatch), |raw| raw.nonce += 1),
        attack!("a larger value", Refused(SignerIntentMismatch), |raw| raw.value += 1),
        attack!("a smaller value", Refused(SignerIntentMismatch), |raw| raw.value -= 1),
        attack!("another recipient", Refused(SignerIntentMismatch), |raw| raw.to = vec![7; 20]),
        attack!("a contract creation", Refused(SignerIntentMismatch), |raw| raw.to.clear()),
        attack!("call data", Refused(SignerIntentMismatch), |raw| raw.data =
            hex::decode("a9059cbb").unwrap()),
        // execTransaction(…, operation = 1) of a Safe: the called contract runs with the wallet's
        // rights.
        attack!("call data that hides a `delegatecall`", Refused(SignerIntentMismatch), |raw| {
            raw.data = hex::decode(format!("6a761202{:0>64}{:0>64}", "1", "1")).unwrap();
        }),
        attack!("call data that approves a spender", Refused(SignerIntentMismatch), |raw| {
            raw.data = hex::decode(format!("095ea7b3{:0>64}{}", "1", "f".repeat(16))).unwrap();
        }),
        attack!("a contract call in place of the value", Refused(SignerIntentMismatch), |raw| {
            raw.value = 0;
            raw.data = hex::decode("d0e30db0").unwrap();
        }),
        attack!("more gas than the stated fee covers", Refused(SignerIntentMismatch), |raw| {
            raw.gas = 21_001;
        }),
        attack!("a gas price above the max fee", Refused(SignerIntentMismatch), |raw| {
            raw.gas_price = 10_000_000_000_000;
        }),
        attack!("a lower gas price than stated", Refused(SignerIntentMismatch), |raw| {
            raw.gas_price -= 1;
        }),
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

/// Runs each of the [`account_attacks`] against the signer whose HSM has the key.
fn run_account_attacks(signer: usize) {
    let mut cluster = Cluster::start(clock());
    let network = Network::ETHEREUM_DEV;
    let protocol = Protocol::Pkcs11Secp256k1;
    let wallet = cluster.create_wallet_with(network, protocol, &[signer], &[signer]);
    for Attack { case, tamper } in account_attacks() {
        let request = wallet.request_and_approve(&mut cluster.ledger);
        let nonce = wallet.next_nonce(&cluster.ledger);
        let mut raw = RawTransaction::from_intent(&wallet, &request.intent, nonce);
        assert_eq!(raw.bytes(), wallet.payment(&request.intent, nonce), "our own encoding");
        tamper(&mut raw);
        let attempt = wallet.attempt(raw.bytes(), 21_000 * GAS_PRICE);
        wallet.authorize(&mut cluster.ledger, &request, attempt, Spends::AccountNonce(nonce));
        let response = cluster.synced_signer(signer).sign_alone(request.intent.transfer, 1);
        assert_response(case, &response);

        // The refused attempt wasn't recorded, so an honest one can replace it.
        let unsigned = wallet.payment(&request.intent, nonce);
        let honest = wallet.numbered_attempt(2, unsigned, 21_000 * GAS_PRICE);
        wallet.authorize(&mut cluster.ledger, &request, honest, Spends::AccountNonce(nonce));
        let response = cluster.synced_signer(signer).sign_alone(request.intent.transfer, 2);
        assert!(matches!(response, SignerResponse::Signatures { .. }), "{case}");
        cluster.assert_signs_withdrawal(&wallet);
    }
}
