//! Fee bumps and cancellations of a signed transaction that aren't what they claim to be. The log
//! is valid, so only the signer's check of the bytes can detect it. The signer must refuse each,
//! and then sign an honest one.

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
        AMOUNT, CHANGE, COIN, DEPOSIT, FEE, GAS_PRICE, MAX_FEE, TransferRequest, gas, point,
        unknown_address,
    },
};

use super::catalog::assert_response;
use super::cluster::{Cluster, HSM, OFFLINE};
use super::forgery::Forgery as _;
use super::lives::confirmation;
use super::offline::with_hsm;
use super::transactions::{RawTransaction, add_output, altered, strange_script};

/// Builds the bytes of a malicious replacement or CPFP child, and the fee that the log states.
type Bent = fn(&TestWallet, &TransferRequest, &Utxo) -> (Bytes, u128);

/// The replacement's fee.
const MORE: u128 = 2 * FEE;

fn cpfp_of(c: &TestWallet, parent: &Bytes, to: AddressPath, fee: u128) -> Bytes {
    let chain = utxo::Chain::for_network(c.network).unwrap();
    let parent = utxo::UnsignedTx::parse(chain, parent.as_slice()).unwrap();
    let owns =
        |address: &Address| [CHANGE, DEPOSIT].into_iter().find(|path| c.address(*path) == *address);
    // The fee rate is so low that the minimum decides: the replaced fee, and a satoshi for each of
    // the child's 111 virtual bytes.
    let replaced = Some(Amount::new(fee - 111));
    let bump = FeeBump { rate: SatPerKvb(0), max_fee: Amount::new(u64::MAX.into()), replaced };
    let made = utxo::cpfp(&[parent], &owns, to, |path| Some(c.key_of(path)), bump);
    made.unwrap().to_bytes()
}

fn honest_parent(c: &TestWallet, request: &TransferRequest, utxo: &Utxo) -> Bytes {
    c.psbt(&request.intent, utxo, FEE)
}

/// An honest cancellation of a payment of this UTXO, and its fee.
pub(super) fn cancellation(c: &TestWallet, utxo: &Utxo) -> (Bytes, u128) {
    let chain = utxo::Chain::for_network(c.network).unwrap();
    let max_fee = Amount::new(MAX_FEE);
    let replaced = Some(Amount::new(MORE));
    let bump = FeeBump { rate: SatPerKvb(1_000), max_fee, replaced };
    let key = |path| Some(c.key_of(path));
    let made = utxo::cancel(chain, std::slice::from_ref(utxo), CHANGE, key, bump).unwrap();
    (made.to_bytes(), made.fee().unwrap().units())
}

fn replacements() -> Vec<(&'static str, Bent)> {
    vec![
        ("replacement-that-pays-elsewhere", |c, request, utxo| {
            let mut intent = request.intent.clone();
            intent.destination = unknown_address(Network::LITECOIN_REGTEST);
            (c.psbt(&intent, utxo, MORE), MORE)
        }),
        ("replacement-that-pays-more", |c, request, utxo| {
            let mut intent = request.intent.clone();
            intent.amount = Amount::new(AMOUNT + 1);
            (c.psbt(&intent, utxo, MORE), MORE)
        }),
        ("replacement-whose-change-is-strangers", |c, request, utxo| {
            let stranger = point();
            let key = |path| if path == CHANGE { stranger } else { c.key_of(path) };
            (c.psbt_with(&request.intent, utxo, MORE, key), MORE)
        }),
        ("replacement-with-output-more", |c, request, utxo| {
            let psbt = c.psbt(&request.intent, utxo, MORE);
            (altered(&psbt, |psbt| add_output(psbt, strange_script(), 1_000)), MORE)
        }),
        ("replacement-of-another-utxo", |c, request, utxo| {
            let mut other = utxo.clone();
            other.outpoint.vout = 9;
            (c.psbt(&request.intent, &other, MORE), MORE)
        }),
        ("replacement-above-max-fee-stated-below-it", |c, request, utxo| {
            (c.psbt(&request.intent, utxo, MAX_FEE + 1), MAX_FEE)
        }),
        ("replacement-that-returns-everything", |c, _, utxo| cancellation(c, utxo)),
    ]
}

fn cpfp_children() -> Vec<(&'static str, Bent)> {
    vec![
        ("child-that-pays-third-party", |c, request, utxo| {
            let cpfp = cpfp_of(c, &honest_parent(c, request, utxo), CHANGE, FEE);
            (altered(&cpfp, |psbt| add_output(psbt, strange_script(), 1_000)), FEE)
        }),
        ("child-that-pays-third-party-alone", |c, request, utxo| {
            let cpfp = cpfp_of(c, &honest_parent(c, request, utxo), CHANGE, FEE);
            let bent = altered(&cpfp, |psbt| {
                psbt.unsigned_tx.output[0].script_pubkey = strange_script();
            });
            (bent, FEE)
        }),
        ("child-to-clients-deposit-address", |c, request, utxo| {
            (cpfp_of(c, &honest_parent(c, request, utxo), DEPOSIT, FEE), FEE)
        }),
        ("child-of-another-transaction", |c, request, utxo| {
            (cpfp_of(c, &c.psbt(&request.intent, utxo, FEE + 1), CHANGE, FEE), FEE)
        }),
        ("child-that-costs-too-much-with-its-parent", |c, request, utxo| {
            let fee = MAX_FEE - FEE + 1;
            (cpfp_of(c, &honest_parent(c, request, utxo), CHANGE, fee), fee - 1)
        }),
        ("child-payment-that-is-called-child", |c, request, utxo| {
            (c.psbt(&request.intent, utxo, MORE), MORE)
        }),
    ]
}

/// An honest attempt that is signed.
fn first_of(cluster: &mut Cluster, c: &TestWallet) -> (TransferRequest, Utxo) {
    let utxo = c.fund(&mut cluster.ledger);
    let request = c.request_and_approve(&mut cluster.ledger);
    c.authorize_honestly(&mut cluster.ledger, &request, &utxo);
    cluster.sign(c, request.intent.transfer);
    (request, utxo)
}

/// Cancels the withdrawal that spends this UTXO: all signers sign, and the log records the
/// cancellation as final. Returns the UTXO that came back.
pub(super) fn canceled(
    cluster: &mut Cluster,
    c: &TestWallet,
    request: &TransferRequest,
    utxo: &Utxo,
) -> Utxo {
    let transfer = request.intent.transfer;
    let attempts =
        |cluster: &Cluster| cluster.ledger.state.transfers[&transfer].attempts().cloned();
    let attempt = attempts(cluster).unwrap().current.attempt + 1;
    let (unsigned, fee) = cancellation(c, utxo);
    let returns = ReturnPurpose::Cancellation;
    give_back(&mut cluster.ledger, request, returns, c.numbered_attempt(attempt, unsigned, fee));
    cluster.sign(c, transfer);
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
    c: &TestWallet,
    request: &TransferRequest,
    utxo: &Utxo,
    attempt: AttemptAuthorized,
) {
    c.authorize(ledger, request, attempt, Spends::Utxos(vec![utxo.outpoint.clone()]));
}

fn give_back(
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
    let c = cluster.create_wallet(Network::LITECOIN_REGTEST);
    for (name, bent) in replacements() {
        let (request, utxo) = first_of(&mut cluster, &c);
        let (unsigned, fee) = bent(&c, &request, &utxo);
        replace(&mut cluster.ledger, &c, &request, &utxo, c.numbered_attempt(2, unsigned, fee));
        let response = cluster.reader(0).commit(request.intent.transfer, 2);
        assert_response(name, &response);
        let honest = c.psbt(&request.intent, &utxo, MAX_FEE);
        replace(&mut cluster.ledger, &c, &request, &utxo, c.numbered_attempt(3, honest, MAX_FEE));
        let response = cluster.reader(0).commit(request.intent.transfer, 3);
        assert!(matches!(response, SignerResponse::Stepped { .. }), "{name}: {response:?}");
        cluster.pays(&c);
    }
}

#[test]
fn signers_refuse_children_that_pay_a_third_party() {
    let mut cluster = Cluster::start(clock());
    let c = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let returns = ReturnPurpose::Cpfp { parent: 1 };
    for (name, bent) in cpfp_children() {
        let (request, utxo) = first_of(&mut cluster, &c);
        let (unsigned, fee) = bent(&c, &request, &utxo);
        give_back(&mut cluster.ledger, &request, returns, c.numbered_attempt(2, unsigned, fee));
        let response = cluster.reader(0).commit(request.intent.transfer, 2);
        assert_response(name, &response);
        let honest = cpfp_of(&c, &honest_parent(&c, &request, &utxo), CHANGE, FEE);
        give_back(&mut cluster.ledger, &request, returns, c.numbered_attempt(3, honest, FEE));
        let response = cluster.reader(0).commit(request.intent.transfer, 3);
        assert!(matches!(response, SignerResponse::Stepped { .. }), "{name}: {response:?}");
        // If its parent is replaced, the child is too.
        cluster.sign(&c, request.intent.transfer);
        let later = c.psbt(&request.intent, &utxo, MORE);
        replace(&mut cluster.ledger, &c, &request, &utxo, c.numbered_attempt(4, later, MORE));
        let response = cluster.reader(0).commit(request.intent.transfer, 4);
        assert!(matches!(response, SignerResponse::Stepped { .. }), "{name}: {response:?}");
        cluster.pays(&c);
    }
    // The children above need change to spend, at the wallet's first change address.
    assert_eq!(c.address(CHANGE), c.address(AddressPath { branch: Branch::Change, index: 0 }));
    const { assert!(COIN > AMOUNT + MAX_FEE) };
}

/// Changes fields of a payment from an account.
type Twist = fn(&mut RawTransaction);

fn on_accounts() -> Vec<(&'static str, Twist)> {
    vec![
        ("nonce-another-account-nonce", |raw| raw.nonce += 1),
        ("nonce-larger-value", |raw| raw.value += 1),
        ("nonce-another-recipient", |raw| raw.to = vec![7; 20]),
        ("nonce-call-data", |raw| raw.data = vec![1]),
        ("nonce-gas-for-more-than-payment", |raw| raw.gas = 21_001),
        ("nonce-fee-above-max-fee", |raw| raw.gas_price = 10_000_000_000_000),
    ]
}

#[test]
fn signers_refuse_altered_account_replacements() {
    account_replacements_are_read_by(HSM);
}

#[test]
fn signers_refuse_cancellations_that_pay_a_third_party() {
    cancellations_are_read_by(HSM);
}

#[test]
fn an_offline_signer_refuses_false_account_replacements() {
    let test = "hostile::stuck::an_offline_signer_refuses_false_account_replacements";
    with_hsm(test, || account_replacements_are_read_by(OFFLINE));
}

#[test]
fn an_offline_signer_refuses_false_account_cancellations() {
    let test = "hostile::stuck::an_offline_signer_refuses_false_account_cancellations";
    with_hsm(test, || cancellations_are_read_by(OFFLINE));
}

/// A wallet on an account network, whose key is in this signer's HSM.
fn account_of(cluster: &mut Cluster, signer: usize) -> TestWallet {
    let network = Network::ETHEREUM_DEV;
    let protocol = Protocol::Pkcs11Secp256k1;
    cluster.create_wallet_with(network, protocol, &[signer], &[signer])
}

fn account_replacements_are_read_by(signer: usize) {
    let mut cluster = Cluster::start(clock());
    let c = account_of(&mut cluster, signer);
    for (name, twist) in on_accounts() {
        let request = c.request_and_approve(&mut cluster.ledger);
        let nonce = c.next_nonce(&cluster.ledger);
        let spends = || Spends::AccountNonce(nonce);
        let first = c.attempt(c.payment(&request.intent, nonce), 21_000 * GAS_PRICE);
        c.authorize(&mut cluster.ledger, &request, first, spends());
        cluster.sign(&c, request.intent.transfer);
        let fee = 21_000 * GAS_PRICE * 2;
        for (number, twist) in [(2, Some(twist)), (3, None)] {
            let mut raw = RawTransaction::from_intent(&c, &request.intent, nonce);
            raw.gas_price = 2 * GAS_PRICE;
            if let Some(twist) = twist {
                twist(&mut raw);
            }
            let mut attempt = c.attempt(raw.bytes(), fee);
            attempt.attempt = number;
            c.authorize(&mut cluster.ledger, &request, attempt, spends());
            let response = cluster.reader(signer).sign_alone(request.intent.transfer, number);
            match twist {
                Some(_) => assert_response(name, &response),
                None => {
                    assert!(
                        matches!(response, SignerResponse::Signatures { .. }),
                        "{name}: {response:?}"
                    );
                }
            }
        }
        cluster.pays(&c);
    }
}

fn cancellations_are_read_by(signer: usize) {
    let mut cluster = Cluster::start(clock());
    let c = account_of(&mut cluster, signer);
    let cases: [(&str, Twist); 6] = [
        ("cancel-that-pays", |raw| raw.value = 1),
        ("cancel-to-stranger", |raw| raw.to = vec![7; 20]),
        ("cancel-with-another-account-nonce", |raw| raw.nonce += 1),
        ("cancel-with-call-data", |raw| raw.data = vec![1]),
        ("cancel-above-max-fee", |raw| raw.gas_price = 10_000_000_000_000),
        ("cancel-that-costs-something-else-than-stated", |raw| raw.gas_price += 1),
    ];
    for (name, twist) in cases {
        // The log has no signed payment, so the cancellation needs no quorum. A second transfer has
        // the next account nonce, and can't confirm before the first one's is used.
        let request = c.request_and_approve(&mut cluster.ledger);
        let nonce = c.next_nonce(&cluster.ledger);
        let first = c.attempt(c.payment(&request.intent, nonce), 21_000 * GAS_PRICE);
        c.authorize(&mut cluster.ledger, &request, first, Spends::AccountNonce(nonce));
        let other = c.request_and_approve(&mut cluster.ledger);
        let next = c.next_nonce(&cluster.ledger);
        let second = c.attempt(c.payment(&other.intent, next), 21_000 * GAS_PRICE);
        c.authorize(&mut cluster.ledger, &other, second, Spends::AccountNonce(next));
        let chain = ethereum::Chain::for_network(c.network).unwrap();
        let gas = gas(2 * GAS_PRICE);
        let own = c.address(DEPOSIT);
        let honest = ethereum::cancel(chain, &own, nonce, gas).unwrap().to_bytes();
        let mut raw = RawTransaction::from_intent(&c, &request.intent, nonce);
        raw.to = hex::decode(own.as_str().trim_start_matches("0x")).unwrap();
        (raw.value, raw.gas_price) = (0, 2 * GAS_PRICE);
        assert_eq!(raw.bytes(), honest, "the encoder by hand");
        twist(&mut raw);
        let fee = 21_000 * GAS_PRICE * 2;
        let transfer = request.intent.transfer;
        give_back(
            &mut cluster.ledger,
            &request,
            ReturnPurpose::Cancellation,
            c.numbered_attempt(2, raw.bytes(), fee),
        );
        let response = cluster.reader(signer).sign_alone(transfer, 2);
        assert_response(name, &response);
        give_back(
            &mut cluster.ledger,
            &request,
            ReturnPurpose::Cancellation,
            c.numbered_attempt(3, honest, fee),
        );
        let response = cluster.reader(signer).sign_alone(transfer, 3);
        assert!(matches!(response, SignerResponse::Signatures { .. }), "{name}: {response:?}");
        // The second transfer is still signed.
        let response = cluster.reader(signer).sign_alone(other.intent.transfer, 1);
        assert!(matches!(response, SignerResponse::Signatures { .. }), "{name}: {response:?}");
        cluster.pays(&c);
    }
}

#[test]
fn signers_refuse_to_cancel_a_signed_payment_without_a_quorum() {
    let mut cluster = Cluster::start(clock());
    let c = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let (request, utxo) = first_of(&mut cluster, &c);
    let (unsigned, fee) = cancellation(&c, &utxo);
    let attempt = AttemptAuthorized { attempt: 2, ..c.attempt(unsigned, fee) };
    let returned = ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt };
    let before = cluster.ledger.head().position;
    let mut lie = cluster.ledger.clone();
    let transfer = request.intent.transfer;
    let event = TransferEvent::from(returned.clone());
    let command = Command::AuthorizeReturn { transfer, returned };
    lie.force_event(command, Stream::Transfer(transfer), event);
    // No valid log has such an entry, so signers stop.
    cluster.lied_to("cancel-without-quorum", &lie.after(before));
    cluster.pays(&c);
}

/// Otherwise the invented UTXO would count among the reserves.
#[test]
fn signers_stop_at_change_that_no_transaction_returned() {
    let mut cluster = Cluster::start(clock());
    let c = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let (request, _) = first_of(&mut cluster, &c);
    let before = cluster.ledger.head().position;
    let mut lie = cluster.ledger.clone();
    let mut command = confirmation(&lie, request.intent.transfer, "0".repeat(64));
    let Command::ConfirmTransfer { confirmed, change, .. } = &mut command else { panic!() };
    // The payment has two outputs.
    let outpoint = OutPoint { txid: confirmed.transaction.as_str().into(), vout: 2 };
    change.push(Utxo::new(outpoint, Amount::new(COIN), CHANGE));
    lie.run(command);
    cluster.lied_to("power-change-that-no-transaction-returned", &lie.after(before));
    cluster.pays(&c);
}

/// Signers learn only from the server that a cancellation is final. The server may hide that the
/// withdrawal confirmed instead, and request it again.
#[test]
fn signers_refuse_to_repeat_a_payment_that_is_still_valid() {
    let mut cluster = Cluster::start(clock());
    let [c, other] = [(); 2].map(|()| cluster.create_wallet(Network::LITECOIN_REGTEST));
    let utxo = c.fund(&mut cluster.ledger);
    let request = c.request_and_approve(&mut cluster.ledger);
    c.authorize_honestly(&mut cluster.ledger, &request, &utxo);
    let back = canceled(&mut cluster, &c, &request, &utxo);
    let utxo = c.fund(&mut cluster.ledger);
    let request = c.request_and_approve(&mut cluster.ledger);
    let transfer = request.intent.transfer;
    let (attempt, spends) = c.honest_attempt(&cluster.ledger, &request, &utxo);
    let event = TransferEvent::from(attempt.clone());
    let before = cluster.ledger.head().position;
    let mut lie = cluster.ledger.clone();
    let command = Command::AuthorizeAttempt { transfer, attempt, spends };
    lie.force_event(command, Stream::Transfer(transfer), event);
    cluster.lied_to("cancel-and-pay-again-from-another-utxo", &lie.after(before));
    c.authorize_honestly(&mut cluster.ledger, &request, &back);
    cluster.sign(&c, transfer);
    cluster.pays(&other);
}
