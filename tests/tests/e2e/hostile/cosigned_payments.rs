//! Withdrawals from a multisig wallet whose descriptor, UTXOs, amounts or outputs differ from the
//! approved ones. Signers must refuse each before they record it, and then sign an honest
//! withdrawal.
//!
//! The wallet is `MultisigWallet`: a 2-of-3 in which two keys belong to signers. Each case changes
//! one thing in an honest transaction. `catalog/bytes.rs` has the responses that signers must give.

use bitcoin::Sequence;
use bitcoin::absolute::LockTime;
use bitcoin::psbt::{Psbt, PsbtSighashType};
use bitcoin::sighash::{EcdsaSighashType, TapSighashType};
use strongroom_chains::bitcoin::multisig::build;
use strongroom_chains::bitcoin::{self as utxo, CoinSelection};
use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::{SessionPurpose, SignerResponse};
use strongroom_domain::wallet::Utxo;
use strongroom_domain::{AddressPath, Amount, Bytes, Intent, Spends};
use strongroom_domain_testkit::names::clock;
use strongroom_signer_testkit::wallet::{
    AMOUNT, CHANGE, COIN, DEPOSIT, FEE, MAX_FEE, random_public_key, unknown_address,
};

use super::catalog::{assert_response, nothing_more};
use super::cluster::{Cluster, OFFLINE};
use super::cosigners::{MultisigWallet, NETWORK, funding_transaction};
use super::rounds::{ProtocolMessages, send_round};
use super::transactions::{add_output, attacker_script, tampered_psbt, unknown_outpoint};

/// Builds the bytes for an approved intent and a UTXO, and the fee that the log states.
type BuildTampered = fn(&mut MultisigWallet, &Intent, &Utxo) -> (Bytes, u128);

fn other(
    multisig: &MultisigWallet,
    intent: &Intent,
    utxo: &Utxo,
    change: fn(&mut Intent),
) -> (Bytes, u128) {
    let mut other = intent.clone();
    change(&mut other);
    (multisig.honest_psbt(&other, utxo), FEE)
}

fn bent(
    multisig: &MultisigWallet,
    intent: &Intent,
    utxo: &Utxo,
    change: fn(&mut Psbt),
) -> (Bytes, u128) {
    (tampered_psbt(&multisig.honest_psbt(intent, utxo), change), FEE)
}

/// Disguises another wallet's UTXO as one of this wallet. Its previous transaction is genuine.
fn with_another_descriptor(
    multisig: &mut MultisigWallet,
    intent: &Intent,
    instead: bool,
) -> (Bytes, u128) {
    let descriptor = multisig.descriptor_with_attacker_key(instead);
    let chain = utxo::Chain::for_network(NETWORK).unwrap();
    let address = descriptor.address(chain, DEPOSIT).unwrap();
    let to = utxo::Destination::parse(chain, address.as_str()).unwrap();
    let (utxo, previous) = funding_transaction(to.script(), COIN);
    multisig.previous.insert(utxo.outpoint.txid.to_string(), previous);
    (multisig.build_psbt(&descriptor, intent, &[utxo], FEE), FEE)
}

/// Cases for wallets of both script types.
fn common_attacks() -> Vec<(&'static str, BuildTampered)> {
    vec![
        ("cosigners-another-destination", |multisig, intent, utxo| {
            other(multisig, intent, utxo, |to| to.destination = unknown_address(NETWORK))
        }),
        ("cosigners-larger-amount", |multisig, intent, utxo| {
            other(multisig, intent, utxo, |to| to.amount = Amount::new(AMOUNT + 1))
        }),
        ("cosigners-smaller-amount", |multisig, intent, utxo| {
            other(multisig, intent, utxo, |to| to.amount = Amount::new(AMOUNT - 1))
        }),
        ("cosigners-all-change-as-fee", |multisig, intent, utxo| {
            (
                multisig.build_psbt(
                    &multisig.descriptor,
                    intent,
                    std::slice::from_ref(utxo),
                    COIN - AMOUNT,
                ),
                FEE,
            )
        }),
        ("cosigners-fee-above-max-fee-stated-below-it", |multisig, intent, utxo| {
            (
                multisig.build_psbt(
                    &multisig.descriptor,
                    intent,
                    std::slice::from_ref(utxo),
                    MAX_FEE + 1,
                ),
                FEE,
            )
        }),
        ("cosigners-another-fee-than-stated", |multisig, intent, utxo| {
            (multisig.honest_psbt(intent, utxo), FEE + 1)
        }),
        ("cosigners-one-output-more", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| add_output(psbt, attacker_script(), 1000))
        }),
        ("cosigners-change-to-stranger", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| {
                let mut outputs = psbt.unsigned_tx.output.iter_mut();
                let change = outputs.find(|output| u128::from(output.value.to_sat()) != AMOUNT);
                change.unwrap().script_pubkey = attacker_script();
                for output in &mut psbt.outputs {
                    *output = bitcoin::psbt::Output::default();
                }
            })
        }),
        ("cosigners-change-at-an-address-that-log-does-not-know", |multisig, intent, utxo| {
            let plan = CoinSelection {
                inputs: vec![utxo.clone()],
                change: Some(Amount::new(COIN - AMOUNT - FEE)),
                fee: Amount::new(FEE),
            };
            let chain = utxo::Chain::for_network(NETWORK).unwrap();
            let far = AddressPath { index: 77, ..CHANGE };
            let previous = multisig.previous.clone();
            let built = build(chain, &multisig.descriptor, intent, &plan, far, |utxo| {
                previous.get(utxo.txid.as_str()).cloned()
            });
            (built.unwrap().to_bytes(), FEE)
        }),
        ("cosigners-utxo-that-is-not-there", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| {
                psbt.unsigned_tx.input[0].previous_output = unknown_outpoint();
            })
        }),
        ("cosigners-descriptor-with-a-strangers-key", |multisig, intent, _| {
            with_another_descriptor(multisig, intent, true)
        }),
        ("cosigners-descriptor-with-a-key-more", |multisig, intent, _| {
            with_another_descriptor(multisig, intent, false)
        }),
        ("cosigners-another-descriptor-named", |multisig, intent, utxo| {
            let stranger = multisig.descriptor_with_attacker_key(true).to_string();
            let bytes = tampered_psbt(&multisig.honest_psbt(intent, utxo), |psbt| {
                for named in psbt.proprietary.values_mut() {
                    *named = stranger.clone().into_bytes();
                }
            });
            (bytes, FEE)
        }),
        ("cosigners-no-descriptor-named", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| psbt.proprietary.clear())
        }),
        ("cosigners-amount-of-utxo-lied-about", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| {
                let spent = psbt.inputs[0].witness_utxo.as_mut().unwrap();
                spent.value = bitcoin::Amount::from_sat(spent.value.to_sat() * 2);
            })
        }),
        ("cosigners-lock-time", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| {
                psbt.unsigned_tx.lock_time = LockTime::from_consensus(9)
            })
        }),
        ("cosigners-relative-lock", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| psbt.unsigned_tx.input[0].sequence = Sequence(1))
        }),
        ("cosigners-single-keys-transaction", |multisig, intent, utxo| {
            let key = |_| random_public_key();
            (multisig.wallet.psbt_with(intent, utxo, FEE, key), FEE)
        }),
    ]
}

fn p2wsh_attacks() -> Vec<(&'static str, BuildTampered)> {
    vec![
        ("cosigners-no-previous-transaction", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| psbt.inputs[0].non_witness_utxo = None)
        }),
        ("cosigners-another-previous-transaction", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| {
                let previous = psbt.inputs[0].non_witness_utxo.as_mut().unwrap();
                previous.output[0].value = bitcoin::Amount::from_sat(9_000_000);
            })
        }),
        ("cosigners-signatures-that-cover-one-output", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| {
                psbt.inputs[0].sighash_type = Some(EcdsaSighashType::Single.into());
            })
        }),
        ("cosigners-another-witness-script", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| {
                psbt.inputs[0].witness_script = Some(attacker_script())
            })
        }),
    ]
}

fn p2tr_attacks() -> Vec<(&'static str, BuildTampered)> {
    vec![
        ("cosigners-signatures-that-cover-no-output", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| {
                psbt.inputs[0].sighash_type = Some(PsbtSighashType::from(TapSighashType::None));
            })
        }),
        ("cosigners-spendable-internal-key", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| {
                let key = bitcoin::XOnlyPublicKey::from_slice(&random_public_key()[1..]);
                psbt.inputs[0].tap_internal_key = Some(key.unwrap());
            })
        }),
        ("cosigners-another-leaf", |multisig, intent, utxo| {
            bent(multisig, intent, utxo, |psbt| {
                for (script, _) in psbt.inputs[0].tap_scripts.values_mut() {
                    *script = attacker_script();
                }
            })
        }),
    ]
}

/// Tries each case on a connected signer, and on an air-gapped one.
fn run_attacks(protocol: Protocol, cases: fn() -> Vec<(&'static str, BuildTampered)>) {
    for first in [0, OFFLINE] {
        let mut cluster = Cluster::start(clock());
        cluster.cosigners = [first, 1];
        run_attacks_against(first, cluster, protocol, cases());
    }
}

fn run_attacks_against(
    first: usize,
    mut cluster: Cluster,
    protocol: Protocol,
    cases: Vec<(&'static str, BuildTampered)>,
) {
    let mut multisig = cluster.create_multisig_wallet(protocol);
    for (name, bytes) in common_attacks().into_iter().chain(cases) {
        let utxo = multisig.fund(&mut cluster.ledger);
        let request = multisig.wallet.request_and_approve(&mut cluster.ledger);
        let (unsigned, fee) = bytes(&mut multisig, &request.intent, &utxo);
        let attempt = multisig.wallet.attempt(unsigned, fee);
        multisig.authorize(&mut cluster.ledger, &request, attempt, &utxo);
        let response = cluster.synced_signer(first).sign_alone(request.intent.transfer, 1);
        assert_response(name, &response);
        // The refused attempt wasn't recorded, so an honest one can replace it.
        let honest = multisig.honest_psbt(&request.intent, &utxo);
        let attempt = multisig.wallet.numbered_attempt(2, honest, FEE);
        multisig.authorize(&mut cluster.ledger, &request, attempt, &utxo);
        cluster.assert_both_sign(&multisig, &request, 2);
    }
}

#[test]
#[ignore = "slow"]
fn signers_refuse_altered_p2wsh_payments() {
    run_attacks(Protocol::MultisigP2wsh, p2wsh_attacks);
}

#[test]
fn signers_refuse_altered_p2tr_payments() {
    run_attacks(Protocol::MultisigP2tr, p2tr_attacks);
}

#[test]
fn a_cosigner_signs_one_attempt_and_refuses_requests_for_shares() {
    let mut cluster = Cluster::start(clock());
    let mut multisig = cluster.create_multisig_wallet(Protocol::MultisigP2wsh);
    let single = cluster.create_wallet(NETWORK);
    let utxo = multisig.fund(&mut cluster.ledger);
    let second = multisig.fund(&mut cluster.ledger);
    let request = multisig.wallet.request_and_approve(&mut cluster.ledger);
    let transfer = request.intent.transfer;
    let attempt = multisig.wallet.attempt(multisig.honest_psbt(&request.intent, &utxo), FEE);
    multisig.authorize(&mut cluster.ledger, &request, attempt, &utxo);

    assert_response(
        "cosigners-first-round-of-shares",
        &cluster.synced_signer(0).start_signing(transfer, 1),
    );
    cluster.assert_signs_multisig_withdrawal(&mut multisig);
    let session = Bytes(vec![3; 16]);
    let work = SessionPurpose::Attempt { transfer, attempt: 1 };
    let response =
        send_round(&mut cluster.synced_signer(0), work, &session, 1, ProtocolMessages::default());
    assert_response("cosigners-session-of-shares", &response);
    cluster.assert_signs_multisig_withdrawal(&mut multisig);
    assert_response(
        "cosigners-signer-without-a-part",
        &cluster.synced_signer(2).sign_alone(transfer, 1),
    );
    cluster.assert_signs_multisig_withdrawal(&mut multisig);

    let first = cluster.synced_signer(0).sign_alone(transfer, 1);
    assert!(matches!(first, SignerResponse::Signatures { .. }), "{first:?}");
    let again = cluster.synced_signer(0).sign_alone(transfer, 1);
    nothing_more("cosigners-part-asked-for-twice", again == first);
    cluster.restart(0);
    let again = cluster.synced_signer(0).sign_alone(transfer, 1);
    nothing_more("cosigners-part-asked-for-after-a-restart", again == first);
    cluster.assert_signs_multisig_withdrawal(&mut multisig);

    // A transaction with both UTXOs could be broadcast in addition to one that spends only the
    // first, and so pay twice. Only its bytes reveal this.
    let both =
        multisig.build_psbt(&multisig.descriptor, &request.intent, &[utxo, second.clone()], FEE);
    let request = multisig.wallet.request_and_approve(&mut cluster.ledger);
    multisig.authorize(&mut cluster.ledger, &request, multisig.wallet.attempt(both, FEE), &second);
    let response = cluster.synced_signer(0).sign_alone(request.intent.transfer, 1);
    assert_response("cosigners-utxo-of-another-transfer", &response);
    cluster.assert_signs_multisig_withdrawal(&mut multisig);

    let utxo = single.fund(&mut cluster.ledger);
    let request = single.request_and_approve(&mut cluster.ledger);
    let (own, previous) = {
        let chain = utxo::Chain::for_network(NETWORK).unwrap();
        let to = utxo::Destination::parse(chain, multisig.wallet.deposit.as_str()).unwrap();
        funding_transaction(to.script(), COIN)
    };
    multisig.previous.insert(own.outpoint.txid.to_string(), previous);
    let unsigned = multisig.honest_psbt(&request.intent, &own);
    let spends = Spends::Utxos(vec![utxo.outpoint.clone()]);
    let attempt = single.attempt(unsigned, FEE);
    single.authorize(&mut cluster.ledger, &request, attempt, spends);
    let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 1);
    assert_response("cosigners-transaction-of-a-shared-wallet-for-one-key", &response);
    cluster.assert_signs_withdrawal(&single);
    cluster.assert_signs_multisig_withdrawal(&mut multisig);
}
