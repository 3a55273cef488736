//! Tests which log entries the chain-specific checks admit.
//!
//! `TestLedger` applies only the rules of `domain`. So each command that [`refused`] expects to fail
//! is one that a compromised server could record if `chains` didn't check it.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a panic fails the test")]

use strongroom_chains::{
    Estimate, HistoryVerifier, Payer, PlannedTx, SignedTx, StuckTransfer, TransferContext,
    TxParams, WalletContext, address_of, admit,
    bitcoin::{BitcoinTxParams, CHANGE},
    check_entry, family, key_address, planner, preview_order,
    threshold::MAX_ECDSA_HASHES,
    tron::TronTxParams,
    verify_next,
};
use strongroom_chains_testkit::{
    Steps as _,
    ids::{ETH, LTC, signer, transfer, transfer_proposal},
    scenario::unfunded,
    signing::{EXTERNAL_SEED, compressed_key, secret_key, sign_as_wallet},
};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Bytes, Command, DepositId, ErrorCode, Intent, KeyId,
    Network, Pool, Spends, WalletId,
    deposit::DepositSeen,
    form_batch,
    key::{CeremonyPlan, Protocol},
    policy::MaxFee,
    reasons,
    transfer::{
        AttemptAuthorized, AttemptFound, AttemptSigned, AttemptsExpired, CanceledOnChain,
        Confirmed, ReturnAuthorized, ReturnPurpose,
    },
    wallet::{AddressDerived, Tier, Utxo},
};
use strongroom_domain_testkit::{
    TestLedger,
    commands::{block, open_account},
    genesis::{allowlisted, rule},
    names::{ANN, BEN, CLIENT, INITIATOR},
    subsidies::gas_station,
};
use uuid::Uuid;

const MISMATCH: ErrorCode = ErrorCode::SignerIntentMismatch;
const TRON: Network = Network::TRON_NILE;
/// The wallet that [`add_wallet`] creates.
const ADDED: WalletId = WalletId(Uuid::from_u128(0xadd));

#[track_caller]
fn admitted(ledger: &mut TestLedger, command: Command) {
    admit(&ledger.state, &command, ledger.now).unwrap();
    ledger.run(command);
}

#[track_caller]
fn refused(ledger: &TestLedger, command: &Command, code: ErrorCode, reason: &str) {
    let refusal = admit(&ledger.state, command, ledger.now).unwrap_err();
    assert_eq!((refusal.code, refusal.reason.code()), (code, reason), "{refusal}");
}

fn address_at(ledger: &TestLedger, wallet: WalletId, path: AddressPath) -> Address {
    let wallet = WalletContext::from_state(&ledger.state, wallet).unwrap();
    key_address(wallet.key, wallet.active_wallet.network, path).unwrap()
}

fn derive(ledger: &mut TestLedger, path: AddressPath, account: Option<AccountId>) -> Address {
    let address = address_at(ledger, ADDED, path);
    let derived = AddressDerived { address: address.clone(), path, account };
    admitted(ledger, Command::DeriveAddress { wallet: ADDED, derived });
    address
}

/// Creates the wallet [`ADDED`], without addresses.
fn add_wallet(ledger: &mut TestLedger, network: Network, protocol: Protocol) {
    let (key, participants) = (KeyId(ADDED.0), vec![signer(1), signer(2), signer(3)]);
    let plan = CeremonyPlan { key, protocol, threshold: 2, participants, waivers: [].into() };
    ledger.generate_key(plan, 0xadd);
    let (wallet, tier, user, pool) = (ADDED, Tier::Hot, INITIATOR, Pool::Omnibus);
    ledger.run(Command::CreateWallet { wallet, network, key, tier, user, pool });
}

/// Credits deposit `n`, of 9 000 000 base units, to the intent's account in [`ADDED`].
fn credit(ledger: &mut TestLedger, intent: &Intent, n: u8) {
    let seen = ledger.deposit_seen(if intent.network == TRON { ETH } else { LTC }, n, 9_000_000);
    let deposit = DepositId::derive(intent.network, &seen.locator);
    let (account, asset) = (intent.account.unwrap(), intent.asset);
    let address = address_at(ledger, ADDED, AddressPath::deposit(0));
    let seen = DepositSeen { wallet: ADDED, address, account, asset, ..seen };
    ledger.run(Command::SeeDeposit { deposit, seen });
    ledger.run(Command::CreditDeposit { deposit, confirmations: 2 });
}

/// Gives [`ADDED`] an address and a deposit. Returns the intent of withdrawal 1 from it.
fn fund_added(ledger: &mut TestLedger, network: Network) -> Intent {
    let asset = network.native_asset();
    let account = if network == LTC.network { LTC.account() } else { AccountId(ADDED.0) };
    if network != LTC.network {
        ledger.run(open_account(account, CLIENT, asset));
    }
    let (account, usual) = (Some(account), ledger.intent(LTC, 1, 50_000, 2_000_000));
    derive(ledger, AddressPath::deposit(0), account);
    let intent = Intent { wallet: ADDED, network, asset, account, fee_account: account, ..usual };
    credit(ledger, &intent, 9);
    intent
}

/// Allowlists the intent's destination, and returns the command that requests it as transfer 1.
fn request(ledger: &mut TestLedger, intent: Intent) -> Command {
    let mut policy = ledger.next_policy();
    let name = format!("payee-{}", policy.version);
    if policy.listed(intent.network, &intent.destination).is_none() {
        policy.destinations.push(allowlisted(intent.network, intent.destination.clone(), &name));
        ledger.pass_policy(policy);
    }
    let (proposal, expires_at) = (transfer_proposal(1), ledger.in_an_hour());
    Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at }
}

/// Returns a ledger in which [`ADDED`] has funds and a threshold ECDSA key, and a withdrawal from it.
fn on(network: Network) -> (TestLedger, Intent) {
    let mut ledger = unfunded();
    let mut policy = ledger.next_policy();
    policy.confirmations.insert(network, 2);
    let max_fee = MaxFee { asset: network.native_asset(), max: Amount::new(2_000_000) };
    policy.rules.push(rule("fee-added", max_fee));
    ledger.pass_policy(policy);
    add_wallet(&mut ledger, network, Protocol::Dkls23Secp256k1);
    let intent = fund_added(&mut ledger, network);
    let destination = address_of(network, &compressed_key(&secret_key(EXTERNAL_SEED))).unwrap();
    (ledger, Intent { destination, ..intent })
}

/// Returns a ledger with two Litecoin UTXOs, and approved withdrawals 1 and 2.
fn on_litecoin() -> TestLedger {
    let mut ledger = unfunded();
    for n in [1, 2] {
        ledger.receive(LTC, n, 700_000);
        ledger.request_withdrawal(ledger.intent(LTC, n, 50_000, 9_000), n).unwrap();
        ledger.approve(transfer_proposal(n), &[ANN, BEN]);
    }
    ledger
}

fn market(ledger: &TestLedger, network: Network) -> TxParams {
    if network != TRON {
        return TxParams::new(&BitcoinTxParams { per_kvb: 2_000, floor_per_kvb: 1_000 });
    }
    let (block, time_ms) = ("07".repeat(32).into(), ledger.now.micros() / 1_000);
    TxParams::new(&TronTxParams { block, time_ms, energy_price: 100 })
}

fn numbered(attempt: u32, key: KeyId, PlannedTx { unsigned, fee }: PlannedTx) -> AttemptAuthorized {
    AttemptAuthorized { attempt, unsigned, fee, key, signers: vec![signer(1), signer(2)] }
}

/// Plans the first attempt of transfer 1, as an honest server would.
fn plan(ledger: &TestLedger) -> (AttemptAuthorized, Spends) {
    let request = ledger.state.transfers[&transfer(1)].request().unwrap();
    let (payer, network) =
        (Payer::from_state(&ledger.state, request).unwrap(), request.intent.network);
    let (estimate, market) = (Estimate::Succeeds { gas: 0 }, market(ledger, network));
    let (planned, spends) =
        planner(network).unwrap().plan(&payer, request, &estimate, &market).unwrap();
    (numbered(1, payer.key.plan.key, planned), spends)
}

fn authorize((attempt, spends): (AttemptAuthorized, Spends)) -> Command {
    Command::AuthorizeAttempt { transfer: transfer(1), attempt, spends }
}

fn unreadable(attempt: AttemptAuthorized) -> AttemptAuthorized {
    AttemptAuthorized { unsigned: Bytes(vec![0]), ..attempt }
}

/// Plans attempt 2 of transfer 1: a cancellation or a CPFP child.
fn plan_return(ledger: &TestLedger, returns: ReturnPurpose) -> ReturnAuthorized {
    let TransferContext { attempts, wallet, .. } =
        TransferContext::from_state(&ledger.state, transfer(1)).unwrap();
    let stuck = StuckTransfer { attempts, returns: Some(returns), max_fee: Amount::new(9_000) };
    let market = TxParams::new(&BitcoinTxParams { per_kvb: 9_000, floor_per_kvb: 1_000 });
    let planned = planner(LTC.network).unwrap().replace(&wallet, &stuck, &market).unwrap();
    ReturnAuthorized { returns, attempt: numbered(2, LTC.key(), planned) }
}

/// Signs the current attempt of the Litecoin wallet's transfer `n`.
fn sign(ledger: &TestLedger, n: u8) -> AttemptSigned {
    let context = TransferContext::from_state(&ledger.state, transfer(n)).unwrap();
    let payloads = context.decode(&context.attempts.current).unwrap().sign;
    let signatures: Vec<_> = payloads.iter().map(|payload| sign_as_wallet(LTC, payload)).collect();
    let SignedTx { raw, id } = context.assemble(&signatures).unwrap();
    AttemptSigned { attempt: context.attempts.current.attempt, raw, transaction: id }
}

/// Signs the current attempt of transfer 1 and records it. Returns it with its change.
fn record_signed(ledger: &mut TestLedger) -> (AttemptSigned, Vec<Utxo>) {
    let signed = sign(ledger, 1);
    admitted(ledger, Command::RecordSigned { transfer: transfer(1), signed: signed.clone() });
    let wallet = WalletContext::from_state(&ledger.state, LTC.wallet()).unwrap();
    let change = family(LTC.network).unwrap().change(&wallet, &signed.raw).unwrap();
    (signed, change)
}

fn confirm(ledger: &TestLedger, vout: u32, change: Vec<Utxo>) -> Command {
    let attempts = ledger.state.transfers[&transfer(1)].attempts().unwrap();
    let confirmed = Confirmed {
        attempt: 1,
        cpfp: None,
        transaction: attempts.signed.as_ref().unwrap().transaction.clone(),
        vout,
        block: block(1),
        paid: attempts.request.intent.amount,
        fee: attempts.current.fee,
        executed_in: None,
    };
    Command::ConfirmTransfer { transfer: transfer(1), confirmed, change }
}

/// Otherwise a payment to an attacker could be credited as a client's deposit.
#[test]
fn no_reader_accepts_an_address_that_the_key_does_not_derive() {
    let mut ledger = unfunded();
    let (before, path) = (ledger.state.clone(), AddressPath::deposit(1));
    let derived =
        AddressDerived { address: ledger.destination(LTC), path, account: Some(LTC.account()) };
    let command = Command::DeriveAddress { wallet: LTC.wallet(), derived };
    refused(
        &ledger,
        &command,
        ErrorCode::SignerAddress,
        reasons::address_derivation_mismatch::CODE,
    );
    ledger.run(command);
    check_entry(&before, ledger.history.last().unwrap()).unwrap_err();
    verify_next(&before, ledger.entries.last().unwrap()).unwrap_err();
    let mut verifier = HistoryVerifier::default();
    let rejected =
        ledger.entries.iter().position(|raw| verifier.extend(&raw.entry, &raw.payload).is_err());
    assert_eq!(rejected, Some(ledger.entries.len() - 1));
}

#[test]
fn a_withdrawal_cannot_pay_a_change_address() {
    let mut ledger = unfunded();
    add_wallet(&mut ledger, LTC.network, Protocol::FrostSecp256k1Tr);
    let intent = fund_added(&mut ledger, LTC.network);
    let to = |ledger: &mut TestLedger, wallet, path| {
        let destination = address_at(ledger, wallet, path);
        request(ledger, Intent { destination, ..intent.clone() })
    };
    // The log lists the change address of the other wallet, but not yet that of the paying one.
    for wallet in [LTC.wallet(), ADDED] {
        let command = to(&mut ledger, wallet, CHANGE);
        let code = ErrorCode::DestinationRejects;
        refused(&ledger, &command, code, reasons::destination_is_change::CODE);
        assert_eq!(preview_order(&ledger.state, &command, ledger.now).unwrap_err().code, code);
        let deposit = to(&mut ledger, wallet, AddressPath::deposit(0));
        admit(&ledger.state, &deposit, ledger.now).unwrap();
    }
}

#[test]
fn a_withdrawal_cannot_burn_funds_or_pay_its_sender_on_tron() {
    let (mut ledger, intent) = on(TRON);
    let burn = "T9yD14Nj9j7xAB4dbGeiX9h8unkKHxuWwb".parse().unwrap();
    for (destination, reason) in [
        (address_at(&ledger, ADDED, AddressPath::OMNIBUS), reasons::destination_is_sender::CODE),
        (burn, reasons::destination_burns_funds::CODE),
    ] {
        let command = request(&mut ledger, Intent { destination, ..intent.clone() });
        refused(&ledger, &command, ErrorCode::DestinationRejects, reason);
    }
    ledger.receive(ETH, 1, 1_000_000);
    let destination = ledger.deposit_address(ETH);
    let intent = Intent { destination, ..ledger.intent(ETH, 1, 1_000, 1_000) };
    let command = request(&mut ledger, intent);
    admitted(&mut ledger, command);
}

/// On Tron even an unsigned attempt counts, because the server could be hiding its signature.
#[test]
fn a_tron_attempt_must_be_readable_and_expire_before_its_transfer_does() {
    let (mut ledger, intent) = on(TRON);
    let command = request(&mut ledger, intent);
    admitted(&mut ledger, command);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    let (attempt, spends) = plan(&ledger);
    let garbage = authorize((unreadable(attempt.clone()), spends.clone()));
    refused(&ledger, &garbage, MISMATCH, reasons::transaction_invalid::CODE);
    admitted(&mut ledger, authorize((attempt, spends)));

    let context = TransferContext::from_state(&ledger.state, transfer(1)).unwrap();
    let final_expiry = context.next_at().unwrap().unwrap();
    let expired = AttemptsExpired { block: block(1) };
    let expire = Command::ExpireAttempts { transfer: transfer(1), expired };
    refused(&ledger, &expire, ErrorCode::TimeLock, reasons::transaction_still_valid::CODE);
    ledger.now = final_expiry;
    admitted(&mut ledger, expire);
}

/// An unreadable payment can still be replaced or fail, but after a cancellation it can't.
#[test]
fn a_cancellation_needs_an_attempt_that_signers_would_sign() {
    let mut ledger = on_litecoin();
    let (attempt, spends) = plan(&ledger);
    admitted(&mut ledger, authorize((unreadable(attempt.clone()), spends)));
    let honest = plan_return(&ledger, ReturnPurpose::Cancellation);
    let cancel = |returned| Command::AuthorizeReturn { transfer: transfer(1), returned };
    let garbage = ReturnAuthorized { attempt: unreadable(honest.attempt.clone()), ..honest };
    refused(&ledger, &cancel(garbage), MISMATCH, reasons::transaction_invalid::CODE);
    let payment =
        ReturnAuthorized { attempt: AttemptAuthorized { attempt: 2, ..attempt }, ..honest };
    refused(&ledger, &cancel(payment), MISMATCH, reasons::transaction_must_return_funds::CODE);
    admitted(&mut ledger, cancel(honest));

    let (AttemptSigned { transaction, .. }, change) = record_signed(&mut ledger);
    let fee = Amount::new(700_000).saturating_sub(change[0].amount);
    let canceled_on_chain = CanceledOnChain { attempt: 2, transaction, block: block(1), fee };
    let confirm = |change| Command::ConfirmCancellation {
        transfer: transfer(1),
        canceled_on_chain: canceled_on_chain.clone(),
        change,
    };
    let elsewhere = Utxo { path: AddressPath::deposit(0), ..change[0].clone() };
    refused(
        &ledger,
        &confirm(vec![elsewhere]),
        MISMATCH,
        reasons::transaction_change_mismatch::CODE,
    );
    admitted(&mut ledger, confirm(change));
}

#[test]
fn a_child_needs_a_fee_that_one_can_pay() {
    let mut ledger = on_litecoin();
    ledger.run(authorize(plan(&ledger)));
    record_signed(&mut ledger);
    let honest = plan_return(&ledger, ReturnPurpose::Cpfp { parent: 1 });
    let child = |returned| Command::AuthorizeReturn { transfer: transfer(1), returned };
    let attempt = AttemptAuthorized { fee: Amount::new(1), ..honest.attempt.clone() };
    let cheap = child(ReturnAuthorized { attempt, ..honest });
    refused(&ledger, &cheap, MISMATCH, reasons::transaction_cpfp_impossible::CODE);
    admitted(&mut ledger, child(honest));
}

#[test]
fn a_signed_or_found_transaction_must_have_valid_signatures() {
    let mut ledger = on_litecoin();
    ledger.run(authorize(plan(&ledger)));
    let AttemptSigned { attempt, raw, transaction } = sign(&ledger, 1);
    let mut forged = raw.clone();
    // The last byte of the signature, which the lock time follows.
    forged.0[raw.0.len() - 5] ^= 1;
    let signed = |raw| {
        let signed = AttemptSigned { attempt, raw, transaction: transaction.clone() };
        Command::RecordSigned { transfer: transfer(1), signed }
    };
    let invalid = reasons::signed_transaction_invalid::CODE;
    refused(&ledger, &signed(forged.clone()), MISMATCH, invalid);
    admitted(&mut ledger.clone(), signed(raw.clone()));

    let returned = plan_return(&ledger, ReturnPurpose::Cancellation);
    ledger.run(Command::AuthorizeReturn { transfer: transfer(1), returned });
    let found = |raw| {
        let attempt = AttemptFound { attempt, raw, transaction: transaction.clone() };
        Command::RecordFound { transfer: transfer(1), attempt }
    };
    refused(&ledger, &found(forged), MISMATCH, invalid);
    admitted(&mut ledger, found(raw));
}

#[test]
fn a_found_transaction_must_make_the_approved_payment() {
    let mut ledger = on_litecoin();
    let mut other = unfunded();
    other.receive(LTC, 1, 700_000);
    other.request_withdrawal(other.intent(LTC, 1, 60_000, 9_000), 1).unwrap();
    ledger.run(authorize(plan(&other)));
    let AttemptSigned { attempt, raw, transaction } = sign(&ledger, 1);
    let returned = plan_return(&ledger, ReturnPurpose::Cancellation);
    admitted(&mut ledger, Command::AuthorizeReturn { transfer: transfer(1), returned });
    let attempt = AttemptFound { attempt, raw, transaction };
    let found = Command::RecordFound { transfer: transfer(1), attempt };
    refused(&ledger, &found, MISMATCH, reasons::signed_transaction_invalid::CODE);
}

/// The members' events repeat the attempt's number, but not its transaction.
#[test]
fn a_signed_batch_is_admitted() {
    let mut ledger = on_litecoin();
    let (batch, members) = (transfer(9), vec![transfer(1), transfer(2)]);
    let formed = form_batch(&ledger.state, batch, &members).unwrap();
    let request = (&formed).into();
    let payer = Payer::from_state(&ledger.state, &request).unwrap();
    let (estimate, market) = (Estimate::Succeeds { gas: 0 }, market(&ledger, LTC.network));
    let planned = planner(LTC.network).unwrap().plan(&payer, &request, &estimate, &market);
    let (planned, Spends::Utxos(utxos)) = planned.unwrap() else { panic!("no UTXOs") };
    let attempt = numbered(1, LTC.key(), planned);
    admitted(&mut ledger, Command::AuthorizeBatch { batch, members, attempt, utxos });
    let signed = sign(&ledger, 9);
    admitted(&mut ledger, Command::RecordSigned { transfer: batch, signed });
}

/// Otherwise a compromised server could lock a whole wallet, because a reservation never changes.
#[test]
fn a_reservation_must_fit_into_a_cancellation() {
    let (mut ledger, intent) = on(Network::BITCOIN_CASH_REGTEST);
    for n in (10..).take(MAX_ECDSA_HASHES) {
        credit(&mut ledger, &intent, n);
    }
    let command = request(&mut ledger, intent);
    ledger.run(command);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    let (attempt, _) = plan(&ledger);
    let funds = &ledger.state.wallets[&ADDED].active().unwrap().funds;
    let all: Vec<_> = funds.utxos().unwrap().free.keys().cloned().collect();
    let reserve = |utxos: &[_]| authorize((attempt.clone(), Spends::Utxos(utxos.to_vec())));
    refused(&ledger, &reserve(&all), MISMATCH, reasons::transaction_not_cancelable::CODE);
    admitted(&mut ledger, reserve(&all[1..]));
}

/// Otherwise signers would track UTXOs that don't exist, and never spend the real ones.
#[test]
fn a_confirmed_refill_names_its_real_outputs() {
    let mut ledger = unfunded();
    ledger.receive(LTC, 1, 700_000);
    add_wallet(&mut ledger, LTC.network, Protocol::FrostSecp256k1Tr);
    let destination = derive(&mut ledger, CHANGE, None);
    let mut policy = ledger.next_policy();
    policy.gas_station.insert(LTC.network, gas_station(LTC.account()));
    ledger.pass_policy(policy);
    let intent = Intent { destination, ..ledger.intent(LTC, 1, 50_000, 1_000) };
    let (proposal, initiator, expires_at) = (transfer_proposal(1), INITIATOR, ledger.in_an_hour());
    let refill = Command::RequestRefill { intent, to: ADDED, proposal, initiator, expires_at };
    admitted(&mut ledger, refill);
    ledger.approve(proposal, &[ANN, BEN]);
    ledger.run(authorize(plan(&ledger)));
    let (_, change) = record_signed(&mut ledger);
    let vout = 1 - change[0].outpoint.vout;

    let wrong_output = confirm(&ledger, 2, change.clone());
    refused(&ledger, &wrong_output, MISMATCH, reasons::transaction_arrival_mismatch::CODE);
    let elsewhere = Utxo { path: AddressPath::deposit(0), ..change[0].clone() };
    let wrong_change = confirm(&ledger, vout, vec![elsewhere]);
    refused(&ledger, &wrong_change, MISMATCH, reasons::transaction_change_mismatch::CODE);
    let honest = confirm(&ledger, vout, change);
    admitted(&mut ledger, honest);
}
