//! A compromised server requests fee bumps (RBF and CPFP) and cancellations that aren't what they
//! claim to be. The log is valid, so only the signer's check of the bytes can detect it. The signer
//! must refuse each, and then sign an honest one. A *return* is a transaction that pays no
//! recipient: a cancellation or a CPFP child.
//!
//! To add a case, add an `attack!` to the table for its kind of transaction. Its closure builds or
//! edits the transaction.

use strongroom_chains::bitcoin::{self as utxo, FeeBump, SatPerKvb};
use strongroom_chains::ethereum;
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::SignerResponse;
use strongroom_domain::transfer::{
    AttemptAuthorized, CanceledOnChain, ReturnAuthorized, ReturnPurpose, TransferEvent,
};
use strongroom_domain::wallet::{OutPoint, Utxo};
use strongroom_domain::{
    Address, AddressPath, Amount, Branch, Bytes, Command, Network, Spends, Stream,
};
use strongroom_domain_testkit::{TestLedger, names::clock};
use strongroom_signer_testkit::{
    LedgerExt as _, TestWallet,
    wallet::{
        AMOUNT, CHANGE, COIN, DEPOSIT, FEE, GAS_PRICE, MAX_FEE, TransferRequest, gas,
        random_public_key, unknown_address,
    },
};

use super::catalog::{Attack, assert_response, attack, case};
use super::cluster::{Cluster, HSM, OFFLINE};
use super::forgery::Forgery as _;
use super::lifecycle::confirmation;
use super::offline::with_hsm;
use super::transactions::{RawTransaction, add_output, attacker_script, tampered_psbt};

/// Builds the bytes of a malicious replacement or CPFP child, and the fee that the log states.
type BuildTampered = fn(&TestWallet, &TransferRequest, &Utxo) -> (Bytes, u128);

/// The replacement's fee.
const BUMPED_FEE: u128 = 2 * FEE;

fn cpfp_of(wallet: &TestWallet, parent: &Bytes, to: AddressPath, fee: u128) -> Bytes {
    let chain = utxo::Chain::for_network(wallet.network).unwrap();
    let parent = utxo::UnsignedTx::parse(chain, parent.as_slice()).unwrap();
    let owns = |address: &Address| {
        [CHANGE, DEPOSIT].into_iter().find(|path| wallet.address(*path) == *address)
    };
    // The fee rate is so low that the minimum decides: the replaced fee, and a satoshi for each of
    // the child's 111 virtual bytes.
    let replaced = Some(Amount::new(fee - 111));
    let bump = FeeBump { rate: SatPerKvb(0), max_fee: Amount::new(u64::MAX.into()), replaced };
    let made = utxo::cpfp(&[parent], &owns, to, |path| Some(wallet.key_of(path)), bump);
    made.unwrap().to_bytes()
}

fn honest_parent(wallet: &TestWallet, request: &TransferRequest, utxo: &Utxo) -> Bytes {
    wallet.psbt(&request.intent, utxo, FEE)
}

/// An honest cancellation of a payment of this UTXO, and its fee.
pub(super) fn cancellation(wallet: &TestWallet, utxo: &Utxo) -> (Bytes, u128) {
    let chain = utxo::Chain::for_network(wallet.network).unwrap();
    let max_fee = Amount::new(MAX_FEE);
    let replaced = Some(Amount::new(BUMPED_FEE));
    let bump = FeeBump { rate: SatPerKvb(1_000), max_fee, replaced };
    let key = |path| Some(wallet.key_of(path));
    let made = utxo::cancel(chain, std::slice::from_ref(utxo), CHANGE, key, bump).unwrap();
    (made.to_bytes(), made.fee().unwrap().units())
}

fn replacements() -> Vec<Attack<BuildTampered>> {
    vec![
        attack!(
            "a replacement that pays elsewhere",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                let mut intent = request.intent.clone();
                intent.destination = unknown_address(Network::LITECOIN_REGTEST);
                (wallet.psbt(&intent, utxo, BUMPED_FEE), BUMPED_FEE)
            }
        ),
        attack!(
            "a replacement that pays more",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                let mut intent = request.intent.clone();
                intent.amount = Amount::new(AMOUNT + 1);
                (wallet.psbt(&intent, utxo, BUMPED_FEE), BUMPED_FEE)
            }
        ),
        attack!(
            "a replacement with change to an attacker",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                let attacker_key = random_public_key();
                let key = |path| if path == CHANGE { attacker_key } else { wallet.key_of(path) };
                (wallet.psbt_with(&request.intent, utxo, BUMPED_FEE, key), BUMPED_FEE)
            }
        ),
        attack!(
            "a replacement with an extra output",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                let psbt = wallet.psbt(&request.intent, utxo, BUMPED_FEE);
                (
                    tampered_psbt(&psbt, |psbt| add_output(psbt, attacker_script(), 1_000)),
                    BUMPED_FEE,
                )
            }
        ),
        attack!(
            "a replacement of another UTXO",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                let mut other = utxo.clone();
                other.outpoint.vout = 9;
                (wallet.psbt(&request.intent, &other, BUMPED_FEE), BUMPED_FEE)
            }
        ),
        attack!(
            "a replacement above the max fee, stated below it",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| (wallet.psbt(&request.intent, utxo, MAX_FEE + 1), MAX_FEE)
        ),
        attack!(
            "a replacement that returns everything",
            Refused(SignerIntentMismatch),
            |wallet, _, utxo| cancellation(wallet, utxo)
        ),
    ]
}

fn cpfp_children() -> Vec<Attack<BuildTampered>> {
    vec![
        attack!(
            "a CPFP child that also pays a third party",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                let cpfp = cpfp_of(wallet, &honest_parent(wallet, request, utxo), CHANGE, FEE);
                (tampered_psbt(&cpfp, |psbt| add_output(psbt, attacker_script(), 1_000)), FEE)
            }
        ),
        attack!(
            "a CPFP child that pays only a third party",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                let cpfp = cpfp_of(wallet, &honest_parent(wallet, request, utxo), CHANGE, FEE);
                let tampered = tampered_psbt(&cpfp, |psbt| {
                    psbt.unsigned_tx.output[0].script_pubkey = attacker_script();
                });
                (tampered, FEE)
            }
        ),
        attack!(
            "a CPFP child to a client's deposit address",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                (cpfp_of(wallet, &honest_parent(wallet, request, utxo), DEPOSIT, FEE), FEE)
            }
        ),
        attack!(
            "a CPFP child of another transaction",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                (cpfp_of(wallet, &wallet.psbt(&request.intent, utxo, FEE + 1), CHANGE, FEE), FEE)
            }
        ),
        attack!(
            "a CPFP child that exceeds the max fee with its parent",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                let fee = MAX_FEE - FEE + 1;
                (cpfp_of(wallet, &honest_parent(wallet, request, utxo), CHANGE, fee), fee - 1)
            }
        ),
        attack!(
            "a payment disguised as a CPFP child",
            Refused(SignerIntentMismatch),
            |wallet, request, utxo| {
                (wallet.psbt(&request.intent, utxo, BUMPED_FEE), BUMPED_FEE)
            }
        ),
    ]
}

/// An honest attempt that is signed.
fn signed_withdrawal(cluster: &mut Cluster, wallet: &TestWallet) -> (TransferRequest, Utxo) {
    let utxo = wallet.fund(&mut cluster.ledger);
    let request = wallet.request_and_approve(&mut cluster.ledger);
    wallet.authorize_honestly(&mut cluster.ledger, &request, &utxo);
    cluster.sign(wallet, request.intent.transfer);
    (request, utxo)
}

/// Cancels the withdrawal that spends this UTXO: all signers sign, and the log records the
/// cancellation as final. Returns the UTXO that came back.
pub(super) fn canceled(
    cluster: &mut Cluster,
    wallet: &TestWallet,
    request: &TransferRequest,
    utxo: &Utxo,
) -> Utxo {
    let transfer = request.intent.transfer;
    let attempts =
        |cluster: &Cluster| cluster.ledger.state.transfers[&transfer].attempts().cloned();
    let attempt = attempts(cluster).unwrap().current.attempt + 1;
    let (unsigned, fee) = cancellation(wallet, utxo);
    let returns = ReturnPurpose::Cancellation;
    authorize_return(
        &mut cluster.ledger,
        request,
        returns,
        wallet.numbered_attempt(attempt, unsigned, fee),
    );
    cluster.sign(wallet, transfer);
    let transaction = attempts(cluster).unwrap().signed.unwrap().transaction;
    let amount = Amount::new(utxo.amount.units() - fee);
    let outpoint = OutPoint { txid: transaction.as_str().into(), vout: 0 };
    let back = Utxo::new(outpoint, amount, CHANGE);
    let block = BlockRef { height: 9, hash: "0".repeat(64).into() };
    let fee = Amount::new(fee);
    let canceled_on_chain = CanceledOnChain { attempt, transaction, block, fee };
    let change = vec![back.clone()];
    cluster.ledger.run(Command::ConfirmCancellation { transfer, canceled_on_chain, change });
    back
}

fn replace(
    ledger: &mut TestLedger,
    wallet: &TestWallet,
    request: &TransferRequest,
    utxo: &Utxo,
    attempt: AttemptAuthorized,
) {
    wallet.authorize(ledger, request, attempt, Spends::Utxos(vec![utxo.outpoint.clone()]));
}

fn authorize_return(
    ledger: &mut TestLedger,
    request: &TransferRequest,
    returns: ReturnPurpose,
    attempt: AttemptAuthorized,
) {
    let returned = ReturnAuthorized { returns, attempt };
    ledger.run(Command::AuthorizeReturn { transfer: request.intent.transfer, returned });
}

#[test]
fn signers_refuse_altered_utxo_replacements() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    for Attack { case, tamper } in replacements() {
        let (request, utxo) = signed_withdrawal(&mut cluster, &wallet);
        let (unsigned, fee) = tamper(&wallet, &request, &utxo);
        replace(
            &mut cluster.ledger,
            &wallet,
            &request,
            &utxo,
            wallet.numbered_attempt(2, unsigned, fee),
        );
        let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 2);
        assert_response(case, &response);
        let honest = wallet.psbt(&request.intent, &utxo, MAX_FEE);
        replace(
            &mut cluster.ledger,
            &wallet,
            &request,
            &utxo,
            wallet.numbered_attempt(3, honest, MAX_FEE),
        );
        let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 3);
        assert!(matches!(response, SignerResponse::Stepped { .. }), "{case}: {response:?}");
        cluster.assert_signs_withdrawal(&wallet);
    }
}

#[test]
fn signers_refuse_children_that_pay_a_third_party() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let returns = ReturnPurpose::Cpfp { parent: 1 };
    for Attack { case, tamper } in cpfp_children() {
        let (request, utxo) = signed_withdrawal(&mut cluster, &wallet);
        let (unsigned, fee) = tamper(&wallet, &request, &utxo);
        authorize_return(
            &mut cluster.ledger,
            &request,
            returns,
            wallet.numbered_attempt(2, unsigned, fee),
        );
        let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 2);
        assert_response(case, &response);
        let honest = cpfp_of(&wallet, &honest_parent(&wallet, &request, &utxo), CHANGE, FEE);
        authorize_return(
            &mut cluster.ledger,
            &request,
            returns,
            wallet.numbered_attempt(3, honest, FEE),
        );
        let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 3);
        assert!(matches!(response, SignerResponse::Stepped { .. }), "{case}: {response:?}");
        // If its parent is replaced, the child is too.
        cluster.sign(&wallet, request.intent.transfer);
        let later = wallet.psbt(&request.intent, &utxo, BUMPED_FEE);
        replace(
            &mut cluster.ledger,
            &wallet,
            &request,
            &utxo,
            wallet.numbered_attempt(4, later, BUMPED_FEE),
        );
        let response = cluster.synced_signer(0).start_signing(request.intent.transfer, 4);
        assert!(matches!(response, SignerResponse::Stepped { .. }), "{case}: {response:?}");
        cluster.assert_signs_withdrawal(&wallet);
    }
    // The children above need change to spend, at the wallet's first change address.
    assert_eq!(
        wallet.address(CHANGE),
        wallet.address(AddressPath { branch: Branch::Change, index: 0 })
    );
    const { assert!(COIN > AMOUNT + MAX_FEE) };
}

/// Changes fields of a payment from an account.
type TamperWithFields = fn(&mut RawTransaction);

fn account_attacks() -> Vec<Attack<TamperWithFields>> {
    vec![
        attack!("a replacement with another nonce", Refused(SignerIntentMismatch), |raw| {
            raw.nonce += 1;
        }),
        attack!("a replacement with a larger value", Refused(SignerIntentMismatch), |raw| {
            raw.value += 1;
        }),
        attack!("a replacement with another recipient", Refused(SignerIntentMismatch), |raw| {
            raw.to = vec![7; 20];
        }),
        attack!("a replacement with call data", Refused(SignerIntentMismatch), |raw| raw.data =
            vec![1]),
        attack!("a replacement with more gas than stated", Refused(SignerIntentMismatch), |raw| {
            raw.gas = 21_001;
        }),
        attack!("a replacement above the max fee", Refused(SignerIntentMismatch), |raw| {
            raw.gas_price = 10_000_000_000_000;
        }),
    ]
}

#[test]
fn signers_refuse_altered_account_replacements() {
    run_replacement_attacks(HSM);
}

#[test]
fn signers_refuse_cancellations_that_pay_a_third_party() {
    run_cancellation_attacks(HSM);
}

#[test]
fn an_offline_signer_refuses_false_account_replacements() {
    let test = "hostile::stuck::an_offline_signer_refuses_false_account_replacements";
    with_hsm(test, || run_replacement_attacks(OFFLINE));
}

#[test]
fn an_offline_signer_refuses_false_account_cancellations() {
    let test = "hostile::stuck::an_offline_signer_refuses_false_account_cancellations";
    with_hsm(test, || run_cancellation_attacks(OFFLINE));
}

/// A wallet on an account network, whose key is in this signer's HSM.
fn account_wallet(cluster: &mut Cluster, signer: usize) -> TestWallet {
    let network = Network::ETHEREUM_DEV;
    let protocol = Protocol::Pkcs11Secp256k1;
    cluster.create_wallet_with(network, protocol, &[signer], &[signer])
}

fn run_replacement_attacks(signer: usize) {
    let mut cluster = Cluster::start(clock());
    let wallet = account_wallet(&mut cluster, signer);
    for Attack { case, tamper } in account_attacks() {
        let request = wallet.request_and_approve(&mut cluster.ledger);
        let nonce = wallet.next_nonce(&cluster.ledger);
        let spends = || Spends::AccountNonce(nonce);
        let first = wallet.attempt(wallet.payment(&request.intent, nonce), 21_000 * GAS_PRICE);
        wallet.authorize(&mut cluster.ledger, &request, first, spends());
        cluster.sign(&wallet, request.intent.transfer);
        let fee = 21_000 * GAS_PRICE * 2;
        for (number, tamper) in [(2, Some(tamper)), (3, None)] {
            let mut raw = RawTransaction::from_intent(&wallet, &request.intent, nonce);
            raw.gas_price = 2 * GAS_PRICE;
            if let Some(tamper) = tamper {
                tamper(&mut raw);
            }
            let mut attempt = wallet.attempt(raw.bytes(), fee);
            attempt.attempt = number;
            wallet.authorize(&mut cluster.ledger, &request, attempt, spends());
            let response =
                cluster.synced_signer(signer).sign_alone(request.intent.transfer, number);
            match tamper {
                Some(_) => assert_response(case, &response),
                None => {
                    assert!(
                        matches!(response, SignerResponse::Signatures { .. }),
                        "{case}: {response:?}"
                    );
                }
            }
        }
        cluster.assert_signs_withdrawal(&wallet);
    }
}

fn run_cancellation_attacks(signer: usize) {
    let mut cluster = Cluster::start(clock());
    let wallet = account_wallet(&mut cluster, signer);
    let cases: [Attack<TamperWithFields>; 6] = [
        attack!("a cancellation that pays", Refused(SignerIntentMismatch), |raw| raw.value = 1),
        attack!("a cancellation to an attacker", Refused(SignerIntentMismatch), |raw| raw.to =
            vec![7; 20]),
        attack!(
            "a cancellation with another account nonce",
            Refused(SignerIntentMismatch),
            |raw| raw.nonce += 1
        ),
        attack!("a cancellation with call data", Refused(SignerIntentMismatch), |raw| raw.data =
            vec![1]),
        attack!("a cancellation above the max fee", Refused(SignerIntentMismatch), |raw| {
            raw.gas_price = 10_000_000_000_000;
        }),
        attack!(
            "a cancellation with another fee than stated",
            Refused(SignerIntentMismatch),
            |raw| raw.gas_price += 1
        ),
    ];
    for Attack { case, tamper } in cases {
        // The log has no signed payment, so the cancellation needs no quorum. A second transfer has
        // the next account nonce, and can't confirm before the first one's is used.
        let request = wallet.request_and_approve(&mut cluster.ledger);
        let nonce = wallet.next_nonce(&cluster.ledger);
        let first = wallet.attempt(wallet.payment(&request.intent, nonce), 21_000 * GAS_PRICE);
        wallet.authorize(&mut cluster.ledger, &request, first, Spends::AccountNonce(nonce));
        let other = wallet.request_and_approve(&mut cluster.ledger);
        let next = wallet.next_nonce(&cluster.ledger);
        let second = wallet.attempt(wallet.payment(&other.intent, next), 21_000 * GAS_PRICE);
        wallet.authorize(&mut cluster.ledger, &other, second, Spends::AccountNonce(next));
        let chain = ethereum::Chain::for_network(wallet.network).unwrap();
        let gas = gas(2 * GAS_PRICE);
        let own = wallet.address(DEPOSIT);
        let honest = ethereum::cancel(chain, &own, nonce, gas).unwrap().to_bytes();
        let mut raw = RawTransaction::from_intent(&wallet, &request.intent, nonce);
        raw.to = hex::decode(own.as_str().trim_start_matches("0x")).unwrap();
        (raw.value, raw.gas_price) = (0, 2 * GAS_PRICE);
        assert_eq!(raw.bytes(), honest, "the encoder by hand");
        tamper(&mut raw);
        let fee = 21_000 * GAS_PRICE * 2;
        let transfer = request.intent.transfer;
        authorize_return(
            &mut cluster.ledger,
            &request,
            ReturnPurpose::Cancellation,
            wallet.numbered_attempt(2, raw.bytes(), fee),
        );
        let response = cluster.synced_signer(signer).sign_alone(transfer, 2);
        assert_response(case, &response);
        authorize_return(
            &mut cluster.ledger,
            &request,
            ReturnPurpose::Cancellation,
            wallet.numbered_attempt(3, honest, fee),
        );
        let response = cluster.synced_signer(signer).sign_alone(transfer, 3);
        assert!(matches!(response, SignerResponse::Signatures { .. }), "{case}: {response:?}");
        // The second transfer is still signed.
        let response = cluster.synced_signer(signer).sign_alone(other.intent.transfer, 1);
        assert!(matches!(response, SignerResponse::Signatures { .. }), "{case}: {response:?}");
        cluster.assert_signs_withdrawal(&wallet);
    }
}

#[test]
fn signers_refuse_to_cancel_a_signed_payment_without_a_quorum() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let (request, utxo) = signed_withdrawal(&mut cluster, &wallet);
    let (unsigned, fee) = cancellation(&wallet, &utxo);
    let attempt = AttemptAuthorized { attempt: 2, ..wallet.attempt(unsigned, fee) };
    let returned = ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt };
    let before = cluster.ledger.head().position;
    let mut fork = cluster.ledger.clone();
    let transfer = request.intent.transfer;
    let event = TransferEvent::from(returned.clone());
    let command = Command::AuthorizeReturn { transfer, returned };
    fork.force_event(command, Stream::Transfer(transfer), event);
    // No valid log has such an entry, so signers stop.
    cluster.assert_rejects_entries(
        case!("a cancellation of a signed withdrawal, without a quorum", Stops(TransferState)),
        &fork.after(before),
    );
    cluster.assert_signs_withdrawal(&wallet);
}

/// Otherwise the invented UTXO would count among the reserves.
#[test]
fn signers_stop_at_change_that_no_transaction_returned() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let (request, _) = signed_withdrawal(&mut cluster, &wallet);
    let before = cluster.ledger.head().position;
    let mut fork = cluster.ledger.clone();
    let mut command = confirmation(&fork, request.intent.transfer, "0".repeat(64));
    let Command::ConfirmTransfer { confirmed, change, .. } = &mut command else { panic!() };
    // The payment has two outputs.
    let outpoint = OutPoint { txid: confirmed.transaction.as_str().into(), vout: 2 };
    change.push(Utxo::new(outpoint, Amount::new(COIN), CHANGE));
    fork.run(command);
    cluster.assert_rejects_entries(
        case!(
            "a change output that the confirmed transaction doesn't have",
            Stops(SignerIntentMismatch)
        ),
        &fork.after(before),
    );
    cluster.assert_signs_withdrawal(&wallet);
}

/// Signers learn only from the server that a cancellation is final. The server may hide that the
/// withdrawal confirmed instead, and request it again.
#[test]
fn signers_refuse_to_repeat_a_payment_that_is_still_valid() {
    let mut cluster = Cluster::start(clock());
    let [wallet, other] = [(); 2].map(|()| cluster.create_wallet(Network::LITECOIN_REGTEST));
    let utxo = wallet.fund(&mut cluster.ledger);
    let request = wallet.request_and_approve(&mut cluster.ledger);
    wallet.authorize_honestly(&mut cluster.ledger, &request, &utxo);
    let back = canceled(&mut cluster, &wallet, &request, &utxo);
    let utxo = wallet.fund(&mut cluster.ledger);
    let request = wallet.request_and_approve(&mut cluster.ledger);
    let transfer = request.intent.transfer;
    let (attempt, spends) = wallet.honest_attempt(&cluster.ledger, &request, &utxo);
    let event = TransferEvent::from(attempt.clone());
    let before = cluster.ledger.head().position;
    let mut fork = cluster.ledger.clone();
    let command = Command::AuthorizeAttempt { transfer, attempt, spends };
    fork.force_event(command, Stream::Transfer(transfer), event);
    cluster.assert_rejects_entries(
        case!(
            "the next withdrawal, from a UTXO that doesn't depend on the cancellation",
            Stops(Cancellation)
        ),
        &fork.after(before),
    );
    wallet.authorize_honestly(&mut cluster.ledger, &request, &back);
    cluster.sign(&wallet, transfer);
    cluster.assert_signs_withdrawal(&other);
}
