//! Withdrawals from a multisig wallet whose descriptor, UTXOs, amounts or outputs differ from the
//! approved ones. Signers must refuse each before they record it, and then sign an honest
//! withdrawal.
//!
//! The wallet is `Shared`: a 2-of-3 in which two keys belong to signers. Each case changes one
//! thing in an honest transaction. `catalog/bytes.rs` has the responses that signers must give.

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
    AMOUNT, CHANGE, COIN, DEPOSIT, FEE, MAX_FEE, point, unknown_address,
};

use super::catalog::{assert_response, nothing_more};
use super::cluster::{Cluster, OFFLINE};
use super::cosigners::{NETWORK, Shared, made};
use super::rounds::{ProtocolMessages, step};
use super::transactions::{add_output, altered, strange_outpoint, strange_script};

/// Builds the bytes for an approved intent and a UTXO, and the fee that the log states.
type Bent = fn(&mut Shared, &Intent, &Utxo) -> (Bytes, u128);

fn other(s: &Shared, intent: &Intent, utxo: &Utxo, change: fn(&mut Intent)) -> (Bytes, u128) {
    let mut other = intent.clone();
    change(&mut other);
    (s.honest(&other, utxo), FEE)
}

fn bent(s: &Shared, i: &Intent, utxo: &Utxo, change: fn(&mut Psbt)) -> (Bytes, u128) {
    (altered(&s.honest(i, utxo), change), FEE)
}

/// Disguises another wallet's UTXO as one of this wallet. Its previous transaction is genuine.
fn with_another_descriptor(s: &mut Shared, i: &Intent, instead: bool) -> (Bytes, u128) {
    let descriptor = s.foreign(instead);
    let chain = utxo::Chain::for_network(NETWORK).unwrap();
    let address = descriptor.address(chain, DEPOSIT).unwrap();
    let to = utxo::Destination::parse(chain, address.as_str()).unwrap();
    let (utxo, previous) = made(to.script(), COIN);
    s.previous.insert(utxo.outpoint.txid.to_string(), previous);
    (s.over(&descriptor, i, &[utxo], FEE), FEE)
}

/// Cases for wallets of both script types.
fn on_both() -> Vec<(&'static str, Bent)> {
    vec![
        ("cosigners-another-destination", |s, i, utxo| {
            other(s, i, utxo, |to| to.destination = unknown_address(NETWORK))
        }),
        ("cosigners-larger-amount", |s, i, utxo| {
            other(s, i, utxo, |to| to.amount = Amount::new(AMOUNT + 1))
        }),
        ("cosigners-smaller-amount", |s, i, utxo| {
            other(s, i, utxo, |to| to.amount = Amount::new(AMOUNT - 1))
        }),
        ("cosigners-all-change-as-fee", |s, i, utxo| {
            (s.over(&s.descriptor, i, std::slice::from_ref(utxo), COIN - AMOUNT), FEE)
        }),
        ("cosigners-fee-above-max-fee-stated-below-it", |s, i, utxo| {
            (s.over(&s.descriptor, i, std::slice::from_ref(utxo), MAX_FEE + 1), FEE)
        }),
        ("cosigners-another-fee-than-stated", |s, i, utxo| (s.honest(i, utxo), FEE + 1)),
        ("cosigners-one-output-more", |s, i, utxo| {
            bent(s, i, utxo, |psbt| add_output(psbt, strange_script(), 1000))
        }),
        ("cosigners-change-to-stranger", |s, i, utxo| {
            bent(s, i, utxo, |psbt| {
                let mut outputs = psbt.unsigned_tx.output.iter_mut();
                let change = outputs.find(|output| u128::from(output.value.to_sat()) != AMOUNT);
                change.unwrap().script_pubkey = strange_script();
                for output in &mut psbt.outputs {
                    *output = bitcoin::psbt::Output::default();
                }
            })
        }),
        ("cosigners-change-at-an-address-that-log-does-not-know", |s, i, utxo| {
            let plan = CoinSelection {
                inputs: vec![utxo.clone()],
                change: Some(Amount::new(COIN - AMOUNT - FEE)),
                fee: Amount::new(FEE),
            };
            let chain = utxo::Chain::for_network(NETWORK).unwrap();
            let far = AddressPath { index: 77, ..CHANGE };
            let previous = s.previous.clone();
            let built = build(chain, &s.descriptor, i, &plan, far, |utxo| {
                previous.get(utxo.txid.as_str()).cloned()
            });
            (built.unwrap().to_bytes(), FEE)
        }),
        ("cosigners-utxo-that-is-not-there", |s, i, utxo| {
            bent(s, i, utxo, |psbt| {
                psbt.unsigned_tx.input[0].previous_output = strange_outpoint();
            })
        }),
        ("cosigners-descriptor-with-a-strangers-key", |s, i, _| {
            with_another_descriptor(s, i, true)
        }),
        ("cosigners-descriptor-with-a-key-more", |s, i, _| with_another_descriptor(s, i, false)),
        ("cosigners-another-descriptor-named", |s, i, utxo| {
            let stranger = s.foreign(true).to_string();
            let bytes = altered(&s.honest(i, utxo), |psbt| {
                for named in psbt.proprietary.values_mut() {
                    *named = stranger.clone().into_bytes();
                }
            });
            (bytes, FEE)
        }),
        ("cosigners-no-descriptor-named", |s, i, utxo| {
            bent(s, i, utxo, |psbt| psbt.proprietary.clear())
        }),
        ("cosigners-amount-of-utxo-lied-about", |s, i, utxo| {
            bent(s, i, utxo, |psbt| {
                let spent = psbt.inputs[0].witness_utxo.as_mut().unwrap();
                spent.value = bitcoin::Amount::from_sat(spent.value.to_sat() * 2);
            })
        }),
        ("cosigners-lock-time", |s, i, utxo| {
            bent(s, i, utxo, |psbt| psbt.unsigned_tx.lock_time = LockTime::from_consensus(9))
        }),
        ("cosigners-relative-lock", |s, i, utxo| {
            bent(s, i, utxo, |psbt| psbt.unsigned_tx.input[0].sequence = Sequence(1))
        }),
        ("cosigners-single-keys-transaction", |s, i, utxo| {
            let key = |_| point();
            (s.wallet.psbt_with(i, utxo, FEE, key), FEE)
        }),
    ]
}

fn on_p2wsh() -> Vec<(&'static str, Bent)> {
    vec![
        ("cosigners-no-previous-transaction", |s, i, utxo| {
            bent(s, i, utxo, |psbt| psbt.inputs[0].non_witness_utxo = None)
        }),
        ("cosigners-another-previous-transaction", |s, i, utxo| {
            bent(s, i, utxo, |psbt| {
                let previous = psbt.inputs[0].non_witness_utxo.as_mut().unwrap();
                previous.output[0].value = bitcoin::Amount::from_sat(9_000_000);
            })
        }),
        ("cosigners-signatures-that-cover-one-output", |s, i, utxo| {
            bent(s, i, utxo, |psbt| {
                psbt.inputs[0].sighash_type = Some(EcdsaSighashType::Single.into());
            })
        }),
        ("cosigners-another-witness-script", |s, i, utxo| {
            bent(s, i, utxo, |psbt| psbt.inputs[0].witness_script = Some(strange_script()))
        }),
    ]
}

fn on_p2tr() -> Vec<(&'static str, Bent)> {
    vec![
        ("cosigners-signatures-that-cover-no-output", |s, i, utxo| {
            bent(s, i, utxo, |psbt| {
                psbt.inputs[0].sighash_type = Some(PsbtSighashType::from(TapSighashType::None));
            })
        }),
        ("cosigners-spendable-internal-key", |s, i, utxo| {
            bent(s, i, utxo, |psbt| {
                let key = bitcoin::XOnlyPublicKey::from_slice(&point()[1..]);
                psbt.inputs[0].tap_internal_key = Some(key.unwrap());
            })
        }),
        ("cosigners-another-leaf", |s, i, utxo| {
            bent(s, i, utxo, |psbt| {
                for (script, _) in psbt.inputs[0].tap_scripts.values_mut() {
                    *script = strange_script();
                }
            })
        }),
    ]
}

/// Tries each case on a connected signer, and on an air-gapped one.
fn attempts_are_read(protocol: Protocol, cases: fn() -> Vec<(&'static str, Bent)>) {
    for first in [0, OFFLINE] {
        let mut cluster = Cluster::start(clock());
        cluster.cosigners = [first, 1];
        attempts_are_read_by(first, cluster, protocol, cases());
    }
}

fn attempts_are_read_by(
    first: usize,
    mut cluster: Cluster,
    protocol: Protocol,
    cases: Vec<(&'static str, Bent)>,
) {
    let mut shared = cluster.shared(protocol);
    for (name, bytes) in on_both().into_iter().chain(cases) {
        let utxo = shared.fund(&mut cluster.ledger);
        let request = shared.wallet.request_and_approve(&mut cluster.ledger);
        let (unsigned, fee) = bytes(&mut shared, &request.intent, &utxo);
        let attempt = shared.wallet.attempt(unsigned, fee);
        shared.authorize(&mut cluster.ledger, &request, attempt, &utxo);
        let response = cluster.reader(first).sign_alone(request.intent.transfer, 1);
        assert_response(name, &response);
        // The refused attempt wasn't recorded, so an honest one can replace it.
        let honest = shared.honest(&request.intent, &utxo);
        let attempt = shared.wallet.numbered_attempt(2, honest, FEE);
        shared.authorize(&mut cluster.ledger, &request, attempt, &utxo);
        cluster.both_sign(&shared, &request, 2);
    }
}

#[test]
#[ignore = "slow"]
fn signers_refuse_altered_p2wsh_payments() {
    attempts_are_read(Protocol::MultisigP2wsh, on_p2wsh);
}

#[test]
fn signers_refuse_altered_p2tr_payments() {
    attempts_are_read(Protocol::MultisigP2tr, on_p2tr);
}

#[test]
fn a_cosigner_signs_one_attempt_and_refuses_requests_for_shares() {
    let mut cluster = Cluster::start(clock());
    let mut shared = cluster.shared(Protocol::MultisigP2wsh);
    let single = cluster.create_wallet(NETWORK);
    let utxo = shared.fund(&mut cluster.ledger);
    let second = shared.fund(&mut cluster.ledger);
    let request = shared.wallet.request_and_approve(&mut cluster.ledger);
    let transfer = request.intent.transfer;
    let attempt = shared.wallet.attempt(shared.honest(&request.intent, &utxo), FEE);
    shared.authorize(&mut cluster.ledger, &request, attempt, &utxo);

    assert_response("cosigners-first-round-of-shares", &cluster.reader(0).commit(transfer, 1));
    cluster.pays_together(&mut shared);
    let session = Bytes(vec![3; 16]);
    let work = SessionPurpose::Attempt { transfer, attempt: 1 };
    let response = step(&mut cluster.reader(0), work, &session, 1, ProtocolMessages::default());
    assert_response("cosigners-session-of-shares", &response);
    cluster.pays_together(&mut shared);
    assert_response("cosigners-signer-without-a-part", &cluster.reader(2).sign_alone(transfer, 1));
    cluster.pays_together(&mut shared);

    let first = cluster.reader(0).sign_alone(transfer, 1);
    assert!(matches!(first, SignerResponse::Signatures { .. }), "{first:?}");
    let again = cluster.reader(0).sign_alone(transfer, 1);
    nothing_more("cosigners-part-asked-for-twice", again == first);
    cluster.restart(0);
    let again = cluster.reader(0).sign_alone(transfer, 1);
    nothing_more("cosigners-part-asked-for-after-a-restart", again == first);
    cluster.pays_together(&mut shared);

    // A transaction with both UTXOs could be broadcast in addition to one that spends only the
    // first, and so pay twice. Only its bytes reveal this.
    let both = shared.over(&shared.descriptor, &request.intent, &[utxo, second.clone()], FEE);
    let request = shared.wallet.request_and_approve(&mut cluster.ledger);
    shared.authorize(&mut cluster.ledger, &request, shared.wallet.attempt(both, FEE), &second);
    let response = cluster.reader(0).sign_alone(request.intent.transfer, 1);
    assert_response("cosigners-utxo-of-another-transfer", &response);
    cluster.pays_together(&mut shared);

    let utxo = single.fund(&mut cluster.ledger);
    let request = single.request_and_approve(&mut cluster.ledger);
    let (own, previous) = {
        let chain = utxo::Chain::for_network(NETWORK).unwrap();
        let to = utxo::Destination::parse(chain, shared.wallet.deposit.as_str()).unwrap();
        made(to.script(), COIN)
    };
    shared.previous.insert(own.outpoint.txid.to_string(), previous);
    let unsigned = shared.honest(&request.intent, &own);
    let spends = Spends::Utxos(vec![utxo.outpoint.clone()]);
    let attempt = single.attempt(unsigned, FEE);
    single.authorize(&mut cluster.ledger, &request, attempt, spends);
    let response = cluster.reader(0).commit(request.intent.transfer, 1);
    assert_response("cosigners-transaction-of-a-shared-wallet-for-one-key", &response);
    cluster.pays(&single);
    cluster.pays_together(&mut shared);
}
