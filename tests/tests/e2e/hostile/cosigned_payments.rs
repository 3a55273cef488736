//! Withdrawals from a multisig wallet whose descriptor, UTXOs, amounts or outputs differ from the
//! approved ones. Signers must refuse each before they record it, and then sign an honest
//! withdrawal. The wallet is a 2-of-3 in which two keys belong to signers, and one to an offline
//! cosigner.
//!
//! To add a case, add an `attack!` to [`common_attacks`], [`p2wsh_attacks`] or [`p2tr_attacks`]: a
//! description, the expected refusal, and one change to an honest transaction. Then run `make
//! regenerate`.

use bitcoin::Sequence;
use bitcoin::absolute::LockTime;
use bitcoin::psbt::{Psbt, PsbtSighashType};
use bitcoin::sighash::{EcdsaSighashType, TapSighashType};
use strongroom_chains::bitcoin::multisig::{Descriptor, build};
use strongroom_chains::bitcoin::{self as utxo, CoinSelection};
use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::{SessionPurpose, SignerResponse};
use strongroom_domain::wallet::Utxo;
use strongroom_domain::{AddressPath, Amount, Bytes, Intent, Spends};
use strongroom_domain_testkit::names::clock;
use strongroom_signer_testkit::wallet::{
    AMOUNT, CHANGE, COIN, DEPOSIT, FEE, MAX_FEE, random_public_key, unknown_address,
};

use super::catalog::{Attack, assert_nothing_new, assert_response, attack, case};
use super::cluster::{Cluster, OFFLINE};
use super::cosigners::{MultisigWallet, NETWORK, funding_transaction};
use super::protocols::{ProtocolMessages, send_round};
use super::transactions::{add_output, attacker_script, tampered_psbt, unknown_outpoint};

/// How a case tampers with an honest withdrawal.
enum Tamper {
    /// Edits the honest PSBT.
    Psbt(fn(&mut Psbt)),
    /// Builds a correct PSBT, but for an edited copy of the approved intent.
    Intent(fn(&mut Intent)),
    /// Returns any bytes, and the fee that the log states for them.
    Custom(fn(&mut MultisigWallet, &Intent, &Utxo) -> (Bytes, u128)),
}

impl Tamper {
    /// Returns the tampered transaction that spends `utxo`, and the fee that the log states.
    fn apply(self, multisig: &mut MultisigWallet, approved: &Intent, utxo: &Utxo) -> (Bytes, u128) {
        match self {
            Self::Psbt(edit) => (tampered_psbt(&multisig.honest_psbt(approved, utxo), edit), FEE),
            Self::Intent(edit) => {
                let mut intent = approved.clone();
                edit(&mut intent);
                (multisig.honest_psbt(&intent, utxo), FEE)
            }
            Self::Custom(build) => build(multisig, approved, utxo),
        }
    }
}

/// Spends a UTXO of the wallet with `descriptor` as if it were ours. Its previous transaction is
/// genuine.
fn spend_foreign_utxo(
    multisig: &mut MultisigWallet,
    intent: &Intent,
    descriptor: &Descriptor,
) -> (Bytes, u128) {
    let chain = utxo::Chain::for_network(NETWORK).unwrap();
    let address = descriptor.address(chain, DEPOSIT).unwrap();
    let to = utxo::Destination::parse(chain, address.as_str()).unwrap();
    let (utxo, previous) = funding_transaction(to.script(), COIN);
    multisig.previous.insert(utxo.outpoint.txid.to_string(), previous);
    (multisig.build_psbt(descriptor, intent, &[utxo], FEE), FEE)
}

/// Cases for wallets of both script types.
fn common_attacks() -> Vec<Attack<Tamper>> {
    vec![
        attack!(
            "another destination",
            Refused(SignerIntentMismatch),
            Tamper::Intent(|intent| intent.destination = unknown_address(NETWORK))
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
            "all change as fee",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|multisig, intent, utxo| {
                (multisig.psbt_with_fee(intent, utxo, COIN - AMOUNT), FEE)
            })
        ),
        attack!(
            "a fee above the max fee, stated below it",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|multisig, intent, utxo| {
                (multisig.psbt_with_fee(intent, utxo, MAX_FEE + 1), FEE)
            })
        ),
        attack!(
            "another fee than stated",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|multisig, intent, utxo| {
                (multisig.honest_psbt(intent, utxo), FEE + 1)
            })
        ),
        attack!(
            "an extra output",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| add_output(psbt, attacker_script(), 1000))
        ),
        attack!(
            "change to an attacker",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                let mut outputs = psbt.unsigned_tx.output.iter_mut();
                let change = outputs.find(|output| u128::from(output.value.to_sat()) != AMOUNT);
                change.unwrap().script_pubkey = attacker_script();
                for output in &mut psbt.outputs {
                    *output = bitcoin::psbt::Output::default();
                }
            })
        ),
        attack!(
            "change to an address that the log doesn't know",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|multisig, intent, utxo| {
                let plan = CoinSelection {
                    inputs: vec![utxo.clone()],
                    change: Some(Amount::new(COIN - AMOUNT - FEE)),
                    fee: Amount::new(FEE),
                };
                let chain = utxo::Chain::for_network(NETWORK).unwrap();
                let unknown = AddressPath { index: 77, ..CHANGE };
                let previous = multisig.previous.clone();
                let built = build(chain, &multisig.descriptor, intent, &plan, unknown, |utxo| {
                    previous.get(utxo.txid.as_str()).cloned()
                });
                (built.unwrap().to_bytes(), FEE)
            })
        ),
        attack!(
            "a nonexistent UTXO",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                psbt.unsigned_tx.input[0].previous_output = unknown_outpoint();
            })
        ),
        attack!(
            "a UTXO of a wallet with an attacker's key in a cosigner's place",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|multisig, intent, _| {
                let foreign = multisig.descriptor_with_key_replaced();
                spend_foreign_utxo(multisig, intent, &foreign)
            })
        ),
        attack!(
            "a UTXO of a wallet with an attacker's key added",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|multisig, intent, _| {
                let foreign = multisig.descriptor_with_key_added();
                spend_foreign_utxo(multisig, intent, &foreign)
            })
        ),
        attack!(
            "another descriptor in the PSBT",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|multisig, intent, utxo| {
                let foreign = multisig.descriptor_with_key_replaced().to_string();
                let bytes = tampered_psbt(&multisig.honest_psbt(intent, utxo), |psbt| {
                    for named in psbt.proprietary.values_mut() {
                        *named = foreign.clone().into_bytes();
                    }
                });
                (bytes, FEE)
            })
        ),
        attack!(
            "no descriptor in the PSBT",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| psbt.proprietary.clear())
        ),
        attack!(
            "an overstated input amount",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                let spent = psbt.inputs[0].witness_utxo.as_mut().unwrap();
                spent.value = bitcoin::Amount::from_sat(spent.value.to_sat() * 2);
            })
        ),
        attack!(
            "a lock time",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| psbt.unsigned_tx.lock_time = LockTime::from_consensus(9))
        ),
        attack!(
            "a relative lock time",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| psbt.unsigned_tx.input[0].sequence = Sequence(1))
        ),
        attack!(
            "a single-key transaction",
            Refused(SignerIntentMismatch),
            Tamper::Custom(|multisig, intent, utxo| {
                let key = |_| random_public_key();
                (multisig.wallet.psbt_with(intent, utxo, FEE, key), FEE)
            })
        ),
    ]
}

fn p2wsh_attacks() -> Vec<Attack<Tamper>> {
    vec![
        attack!(
            "no previous transaction",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| psbt.inputs[0].non_witness_utxo = None)
        ),
        attack!(
            "a tampered previous transaction",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                let previous = psbt.inputs[0].non_witness_utxo.as_mut().unwrap();
                previous.output[0].value = bitcoin::Amount::from_sat(9_000_000);
            })
        ),
        attack!(
            "SIGHASH_SINGLE",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                psbt.inputs[0].sighash_type = Some(EcdsaSighashType::Single.into());
            })
        ),
        attack!(
            "another witness script",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                psbt.inputs[0].witness_script = Some(attacker_script());
            })
        ),
    ]
}

fn p2tr_attacks() -> Vec<Attack<Tamper>> {
    vec![
        attack!(
            "SIGHASH_NONE",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                psbt.inputs[0].sighash_type = Some(PsbtSighashType::from(TapSighashType::None));
            })
        ),
        attack!(
            "a spendable internal key",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                let key = bitcoin::XOnlyPublicKey::from_slice(&random_public_key()[1..]);
                psbt.inputs[0].tap_internal_key = Some(key.unwrap());
            })
        ),
        attack!(
            "another Taproot leaf",
            Refused(SignerIntentMismatch),
            Tamper::Psbt(|psbt| {
                for (script, _) in psbt.inputs[0].tap_scripts.values_mut() {
                    *script = attacker_script();
                }
            })
        ),
    ]
}

/// Runs the common attacks and `specific` ones against a connected signer, and then against an
/// air-gapped one.
fn run_attacks(protocol: Protocol, specific: fn() -> Vec<Attack<Tamper>>) {
    for target in [0, OFFLINE] {
        run_attacks_against(target, protocol, specific());
    }
}

fn run_attacks_against(target: usize, protocol: Protocol, specific: Vec<Attack<Tamper>>) {
    let mut cluster = Cluster::start(clock());
    cluster.cosigners = [target, 1];
    let mut multisig = cluster.create_multisig_wallet(protocol);
    for Attack { case, tamper } in common_attacks().into_iter().chain(specific) {
        let utxo = multisig.fund(&mut cluster.ledger);
        let request = multisig.wallet.request_and_approve(&mut cluster.ledger);
        let (unsigned, fee) = tamper.apply(&mut multisig, &request.intent, &utxo);
        // The log accepts only a valid first attempt.
        let honest = multisig.honest_psbt(&request.intent, &utxo);
        let first = multisig.wallet.attempt(honest.clone(), FEE);
        for attempt in [first, multisig.wallet.numbered_attempt(2, unsigned, fee)] {
            multisig.authorize(&mut cluster.ledger, &request, attempt, &utxo);
        }
        let response = cluster.synced_signer(target).sign_alone(request.intent.transfer, 2);
        assert_response(case, &response);
        // The refused attempt wasn't recorded, so an honest one can replace it.
        let attempt = multisig.wallet.numbered_attempt(3, honest, FEE);
        multisig.authorize(&mut cluster.ledger, &request, attempt, &utxo);
        cluster.assert_both_sign(&multisig, &request, 3);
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
    cluster.control_wallet = Some(single.clone());
    let utxo = multisig.fund(&mut cluster.ledger);
    let second = multisig.fund(&mut cluster.ledger);
    let request = multisig.wallet.request_and_approve(&mut cluster.ledger);
    let transfer = request.intent.transfer;
    let attempt = multisig.wallet.attempt(multisig.honest_psbt(&request.intent, &utxo), FEE);
    multisig.authorize(&mut cluster.ledger, &request, attempt, &utxo);

    // A cosigner has a whole key, so it takes no part in MPC sessions.
    assert_response(
        case!("the first round of MPC signing", Refused(SignerProtocol)),
        &cluster.synced_signer(0).start_signing(transfer, 1),
    );
    cluster.assert_signs_multisig_withdrawal(&mut multisig);
    let session = Bytes(vec![3; 16]);
    let work = SessionPurpose::Attempt { transfer, attempt: 1 };
    let response =
        send_round(&mut cluster.synced_signer(0), work, &session, 1, ProtocolMessages::default());
    assert_response(case!("an MPC session with a chosen ID", Refused(SignerProtocol)), &response);
    cluster.assert_signs_multisig_withdrawal(&mut multisig);
    assert_response(
        case!("a request to a signer that isn't a cosigner", Refused(SignerNotInSet)),
        &cluster.synced_signer(2).sign_alone(transfer, 1),
    );
    cluster.assert_signs_multisig_withdrawal(&mut multisig);

    // A repeated request gets the same signature.
    let first = cluster.synced_signer(0).sign_alone(transfer, 1);
    assert!(matches!(first, SignerResponse::Signatures { .. }), "{first:?}");
    let again = cluster.synced_signer(0).sign_alone(transfer, 1);
    assert_nothing_new(case!("the same signature requested twice", NothingNew), again == first);
    cluster.restart(0);
    let again = cluster.synced_signer(0).sign_alone(transfer, 1);
    assert_nothing_new(
        case!("the same signature requested after a restart", NothingNew),
        again == first,
    );
    cluster.assert_signs_multisig_withdrawal(&mut multisig);

    // A transaction with both UTXOs could be broadcast in addition to one that spends only the
    // first, and so pay twice. Only its bytes reveal this.
    let both =
        multisig.build_psbt(&multisig.descriptor, &request.intent, &[utxo, second.clone()], FEE);
    let request = multisig.wallet.request_and_approve(&mut cluster.ledger);
    cluster.assert_rejects_fork(
        case!(
            "an unreadable first attempt, which no cancellation could build on",
            Stops(SignerIntentMismatch)
        ),
        |fork| {
            multisig.authorize(
                fork,
                &request,
                multisig.wallet.attempt(Bytes(vec![0]), FEE),
                &second,
            );
        },
    );
    let first = multisig.wallet.attempt(multisig.honest_psbt(&request.intent, &second), FEE);
    for attempt in [first, multisig.wallet.numbered_attempt(2, both, FEE)] {
        multisig.authorize(&mut cluster.ledger, &request, attempt, &second);
    }
    let response = cluster.synced_signer(0).sign_alone(request.intent.transfer, 2);
    assert_response(
        case!("an extra input that another transfer spends", Refused(SignerIntentMismatch)),
        &response,
    );
    cluster.assert_signs_multisig_withdrawal(&mut multisig);

    // A single-key wallet's attempt contains a multisig transaction.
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
    assert_response(
        case!("a multisig transaction for a single-key wallet", Refused(SignerIntentMismatch)),
        &response,
    );
    cluster.assert_signs_withdrawal(&single);
    cluster.assert_signs_multisig_withdrawal(&mut multisig);
}
