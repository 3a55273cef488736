//! A compromised server lies about a blockchain. *Observers* are independent services that check
//! its reports against their own nodes, and sign *attestations* of the true ones. Signers can't see
//! the chain, but they count these signatures, and halt at an entry that has too few.
//!
//! The policy requires two of three observers only on Ethereum and Tron, so the honest Litecoin
//! withdrawal after each case needs none.
//!
//! To add a case, add an `attack!` to one of the tables. Its closure appends forged entries to a
//! copy of the honest log.

use strongroom_chains::{Estimate, Payer, TxParams, ethereum, planner, tron::TronTxParams};
use strongroom_domain::{
    Amount, Command, DepositId, Digest, Network, ProposalId, Spends, Stream, TransferId,
    attestation::{Attestation, AttestedFact, Observed, ObservedBy},
    deposit::{BlockRef, DepositSeen, HeldOutcome},
    governance::UserChange,
    key::Protocol,
    policy::{Destination, MaxFee},
    proposal::{HoldDeposit, ProveReserves, Subject},
    reasons,
    reconciliation::ReconciliationEvent,
    reserves::Proven,
    transfer::{CanceledOnChain, Confirmed, ReturnAuthorized, ReturnPurpose},
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::withdrawal_intent,
    genesis::rule,
    institution::balance_deposit,
    names::{COM, INITIATOR, clock, label},
    observers::{FIRST, SECOND, THIRD},
};
use strongroom_signer_testkit::{
    LedgerExt as _, TestWallet,
    wallet::{ETHER, GAS_PRICE, gas, unknown_address},
};
use uuid::Uuid;

use super::{
    catalog::{Attack, Case, attack, case},
    cluster::{Cluster, HSM},
    forgery::Forgery as _,
    governed::{change_policy, propose_and_approve},
    proofs::record_liabilities_and_reserves,
};

/// The fee of a payment on Ethereum, in wei.
const FEE: u128 = 21_000 * GAS_PRICE;

/// Appends entries to a copy of the honest log, the last of which is forged. Receives the Ethereum
/// wallet.
type Forge = fn(&mut TestLedger, &TestWallet);

/// Starts signers whose policy requires observers. Returns wallets on Ethereum and Tron.
fn start() -> (Cluster, TestWallet, TestWallet) {
    let mut cluster = Cluster::start(clock());
    change_policy(&mut cluster.ledger, |policy| {
        let network = Network::TRON_NILE;
        let address = unknown_address(network);
        let max_fee = MaxFee { asset: network.native_asset(), max: Amount::new(ETHER) };
        policy.destinations.push(Destination {
            network,
            address,
            label: label("on-tron"),
            calls: Vec::new(),
        });
        policy.confirmations.insert(network, 3);
        policy.rules.push(rule("fee-on-tron", max_fee));
    });
    // The wallets are funded before the policy requires observers.
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    let ether = cluster.create_wallet(Network::ETHEREUM_DEV);
    let tron =
        cluster.create_wallet_with(Network::TRON_NILE, Protocol::Pkcs11Secp256k1, &[HSM], &[HSM]);
    cluster.ledger = cluster.ledger.clone().with_observers_on([ether.network, tron.network]);
    (cluster, ether, tron)
}

/// Tries a command without attestations. Then appends it to the honest log with them, which signers
/// must accept at their next withdrawal.
#[track_caller]
fn assert_needs_observers(cluster: &mut Cluster, case: Case, command: Command) {
    cluster.assert_rejects_fork(case, |ledger| write_unobserved(ledger, command.clone()));
    cluster.ledger.run_attested(command);
}

/// Writes an attestation without checking it.
fn write_attestation(ledger: &mut TestLedger, attestation: Attestation) {
    let author = ObservedBy::Observer(attestation.signed.service_account);
    let event = ReconciliationEvent::from(Observed { author, facts: attestation.facts.clone() });
    ledger.force_event(Command::Observe(attestation), Stream::Reconciliation, event);
}

/// Writes a command with the events that would follow if the policy required no observers.
fn write_unobserved(ledger: &mut TestLedger, command: Command) {
    let mut trusting = ledger.clone();
    change_policy(&mut trusting, |policy| policy.observers.clear());
    let events = trusting.decide(command.clone());
    ledger.force(command, events);
}

/// Returns a deposit that no log has yet.
fn new_deposit(wallet: &TestWallet) -> DepositSeen {
    let (_, Command::SeeDeposit { seen, .. }, _) = wallet.deposit_commands() else { panic!() };
    seen
}

/// Records a deposit, and returns its ID.
fn see(ledger: &mut TestLedger, seen: DepositSeen) -> DepositId {
    let deposit = DepositId::derive(seen.asset.network(), &seen.locator);
    ledger.run(Command::SeeDeposit { deposit, seen });
    deposit
}

fn credit(deposit: DepositId) -> Command {
    Command::CreditDeposit { deposit, confirmations: 3 }
}

fn later_block() -> BlockRef {
    BlockRef { height: 9, hash: "9".repeat(64).into() }
}

/// Deposits that are credited with too few valid attestations.
fn false_credits() -> Vec<Attack<Forge>> {
    vec![
        attack!(
            "an invented deposit, credited without observers",
            Stops(LogUnlawful),
            |ledger, ether| {
                let deposit = see(ledger, new_deposit(ether));
                write_unobserved(ledger, credit(deposit));
            }
        ),
        attack!(
            "a deposit credited with one of two attestations",
            Stops(LogUnlawful),
            |ledger, ether| {
                let deposit = see(ledger, new_deposit(ether));
                ledger.attest_by(AttestedFact::Deposit(deposit), &[FIRST]);
                write_unobserved(ledger, credit(deposit));
            }
        ),
        attack!(
            "a deposit credited with a removed observer's attestation",
            Stops(LogUnlawful),
            |ledger, ether| {
                let deposit = see(ledger, new_deposit(ether));
                ledger.attest_by(AttestedFact::Deposit(deposit), &[FIRST]);
                propose_and_approve(
                    ledger,
                    Subject::Users(UserChange::RemoveServiceAccount { service_account: FIRST }),
                );
                ledger.attest_by(AttestedFact::Deposit(deposit), &[SECOND]);
                write_unobserved(ledger, credit(deposit));
            }
        ),
        attack!(
            "an attested deposit that our own address paid, outside the log",
            Stops(LogUnlawful),
            |ledger, ether| {
                let source_addresses = Some([ether.deposit.clone()].into());
                let deposit = see(ledger, DepositSeen { source_addresses, ..new_deposit(ether) });
                ledger.attest(AttestedFact::Deposit(deposit));
                write_unobserved(ledger, credit(deposit));
            }
        ),
    ]
}

/// Genuine observer signatures, reused where they don't apply.
fn misused_signatures() -> Vec<Attack<Forge>> {
    vec![
        attack!("an attestation counted twice", Stops(LogUnlawful), |ledger, ether| {
            let fact = AttestedFact::Deposit(see(ledger, new_deposit(ether)));
            let repeated = ledger.attestation(FIRST, &[fact]);
            ledger.run(Command::Observe(repeated.clone()));
            write_attestation(ledger, repeated);
        }),
        attack!(
            "an observer's signature about a smaller deposit with the same ID",
            Stops(AttestationInvalid),
            |ledger, ether| {
                let real = new_deposit(ether);
                let mut shown = ledger.clone();
                let fact = AttestedFact::Deposit(see(&mut shown, real.clone()));
                see(ledger, DepositSeen { amount: Amount::new(1_000 * ETHER), ..real });
                write_attestation(ledger, shown.attestation(FIRST, &[fact]));
            }
        ),
        attack!(
            "an attestation from a fork that requires fewer confirmations",
            Stops(AttestationInvalid),
            |ledger, ether| {
                let fact = AttestedFact::Deposit(see(ledger, new_deposit(ether)));
                let mut shown = ledger.clone();
                change_policy(&mut shown, |policy| {
                    policy.confirmations.insert(ether.network, 1);
                });
                write_attestation(ledger, shown.attestation(FIRST, &[fact]));
            }
        ),
        attack!(
            "an attestation from before a reorg",
            Stops(AttestationInvalid),
            |ledger, ether| {
                let seen = new_deposit(ether);
                let deposit = see(ledger, seen.clone());
                let earlier = ledger.attestation(FIRST, &[AttestedFact::Deposit(deposit)]);
                ledger.run(Command::RevertDeposit { deposit });
                see(ledger, DepositSeen { block: later_block(), ..seen });
                write_attestation(ledger, earlier);
            }
        ),
        attack!(
            "a new signature of an observer that users have removed",
            Stops(RoleMissing),
            |ledger, ether| {
                let fact = AttestedFact::Deposit(see(ledger, new_deposit(ether)));
                propose_and_approve(
                    ledger,
                    Subject::Users(UserChange::RemoveServiceAccount { service_account: FIRST }),
                );
                let too_late = ledger.attestation(FIRST, &[fact]);
                write_attestation(ledger, too_late);
            }
        ),
    ]
}

/// Funds that no observer has seen, and that users are asked to vote on or that a proof counts.
fn invented_money() -> Vec<Attack<Forge>> {
    vec![
        attack!(
            "a proposal to return an invented deposit to its sender",
            Stops(ObserversMissing),
            |ledger, ether| {
                let deposit = see(ledger, new_deposit(ether));
                ledger.run(credit(deposit));
                let ending = HeldOutcome::Returned;
                let to = unknown_address(ether.network);
                let subject = HoldDeposit { deposit, ending, to, record: Digest([6; 32]) }.into();
                let proposal = ProposalId(Uuid::now_v7());
                let initiator = COM;
                let expires_at = ledger.now.plus_seconds(3_600);
                write_unobserved(
                    ledger,
                    Command::Propose { proposal, subject, initiator, expires_at },
                );
            }
        ),
        attack!(
            "a wallet in a proof of reserves, without attestations",
            Stops(ObserversMissing),
            |ledger, ether| {
                propose_and_approve(ledger, ProveReserves {}.into());
                record_liabilities_and_reserves(ledger, ether);
                // Signers count the observers before they verify the key's signature, so any text
                // will do.
                let proven = Proven { epoch: 1, wallet: ether.id, signature: "0x07".to_owned() };
                write_unobserved(ledger, Command::ProveReserves(proven));
            }
        ),
    ]
}

/// Returns a new payment, and the balance deposit of the same funds.
fn payment_and_surplus(ledger: &TestLedger, ether: &TestWallet) -> (DepositSeen, DepositSeen) {
    let payment = DepositSeen { block: later_block(), ..new_deposit(ether) };
    let key = ledger.state.balance_key(ether.id, &payment.address, payment.asset).unwrap();
    let balance = ledger.state.recorded_balance(key, u64::MAX).saturating_add(payment.amount);
    (payment.clone(), balance_deposit(payment, balance.units()))
}

/// Credits `first` with true attestations, and then records `second` as if that hadn't happened.
fn report_both(ledger: &mut TestLedger, first: DepositSeen, second: DepositSeen) {
    let deposit = DepositId::derive(second.asset.network(), &second.locator);
    let replay = Command::SeeDeposit { deposit, seen: second };
    let events = ledger.decide(replay.clone());
    let deposit = see(ledger, first);
    ledger.attest(AttestedFact::Deposit(deposit));
    ledger.run(credit(deposit));
    ledger.force(replay, events);
}

/// Balance deposits (which are proven by an address's balance instead of a transaction) of funds
/// that don't exist, or that the log counts in another way too.
fn double_credits() -> Vec<Attack<Forge>> {
    vec![
        attack!(
            "the credit of a balance deposit that no observer has attested",
            Stops(LogUnlawful),
            |ledger, ether| {
                let (_, surplus) = payment_and_surplus(ledger, ether);
                let deposit = see(ledger, surplus);
                write_unobserved(ledger, credit(deposit));
            }
        ),
        attack!(
            "a real payment whose funds a balance deposit has already credited",
            Stops(DepositState),
            |ledger, ether| {
                let (payment, surplus) = payment_and_surplus(ledger, ether);
                report_both(ledger, surplus, payment);
            }
        ),
        attack!(
            "a balance deposit of funds that a real payment has already credited",
            Stops(DepositState),
            |ledger, ether| {
                let (payment, surplus) = payment_and_surplus(ledger, ether);
                report_both(ledger, payment, surplus);
            }
        ),
    ]
}

/// Authorizes the honest first attempt of a new payment on Ethereum. Returns the transfer and its
/// nonce.
fn attempt_payment(ledger: &mut TestLedger, ether: &TestWallet) -> (TransferId, u64) {
    let request = ether.request_and_approve(ledger);
    let nonce = ether.next_nonce(ledger);
    let attempt = ether.attempt(ether.payment(&request.intent, nonce), FEE);
    ether.authorize(ledger, &request, attempt, Spends::AccountNonce(nonce));
    (request.intent.transfer, nonce)
}

/// Has the signer sign a withdrawal. Returns the command that declares it failed.
fn failed_payment(cluster: &mut Cluster, ether: &TestWallet) -> Command {
    let (transfer, _) = attempt_payment(&mut cluster.ledger, ether);
    cluster.sign(ether, transfer);
    let fee = Amount::new(FEE);
    let reason = reasons::execution_reverted();
    let block = later_block();
    Command::FailTransferOnChain { transfer, attempt: 1, block, fee, reason }
}

/// Has the signer sign a withdrawal. Returns the command that declares it paid.
fn confirmed_payment(cluster: &mut Cluster, ether: &TestWallet) -> Command {
    let (transfer, _) = attempt_payment(&mut cluster.ledger, ether);
    cluster.sign(ether, transfer);
    let signed = &cluster.ledger.state.transfers[&transfer];
    let confirmed = Confirmed {
        attempt: 1,
        cpfp: None,
        transaction: signed.transaction().unwrap().to_owned(),
        vout: 0,
        block: later_block(),
        paid: signed.request().unwrap().intent.amount,
        fee: Amount::new(FEE),
        executed_in: None,
    };
    Command::ConfirmTransfer { transfer, confirmed, change: Vec::new() }
}

/// Has the signer sign a withdrawal, which the server hides, and its cancellation. Returns the
/// command that declares the cancellation final.
fn canceled_payment(cluster: &mut Cluster, ether: &TestWallet) -> Command {
    let (transfer, nonce) = attempt_payment(&mut cluster.ledger, ether);
    drop(cluster.signed(ether, transfer));
    let chain = ethereum::Chain::for_network(ether.network).unwrap();
    let unsigned = ethereum::cancel(chain, &ether.deposit, nonce, gas(2 * GAS_PRICE)).unwrap();
    let attempt = ether.numbered_attempt(2, unsigned.to_bytes(), 2 * FEE);
    let returned = ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt };
    cluster.ledger.run(Command::AuthorizeReturn { transfer, returned });
    cluster.sign(ether, transfer);
    let transaction = cluster.ledger.state.transfers[&transfer].transaction().unwrap().to_owned();
    let fee = Amount::new(2 * FEE);
    let canceled_on_chain = CanceledOnChain { attempt: 2, transaction, block: later_block(), fee };
    Command::ConfirmCancellation { transfer, canceled_on_chain, change: Vec::new() }
}

/// Authorizes a payment on Tron. Returns the command for its second attempt.
fn retried_payment(ledger: &mut TestLedger, tron: &TestWallet) -> Command {
    let destinations = &ledger.state.governance.in_force().unwrap().policy.destinations;
    let listed = destinations.iter().find(|listed| listed.network == tron.network).unwrap();
    let transfer = TransferId(Uuid::now_v7());
    let intent = withdrawal_intent(
        transfer,
        tron.account,
        tron.id,
        tron.network.native_asset(),
        listed.address.clone(),
        5_000_000,
        2_000_000,
    );
    let proposal = ProposalId(Uuid::now_v7());
    let expires_at = ledger.now.plus_seconds(3_600);
    ledger.run(Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at });
    ledger.reach_quorum(proposal);
    let request = ledger.state.transfers[&transfer].request().unwrap();
    let payer = Payer::from_state(&ledger.state, request).unwrap();
    let [first, second] = [1, 2].map(|number| {
        let block = format!("{number:064x}").into();
        let time_ms = ledger.now.micros() / 1_000 + u64::from(number);
        let tx_params = TxParams::new(&TronTxParams { block, time_ms, energy_price: 100 });
        let (family, estimate) = (planner(tron.network).unwrap(), Estimate::Succeeds { gas: 0 });
        let (planned, spends) = family.plan(&payer, request, &estimate, &tx_params).unwrap();
        let attempt = tron.numbered_attempt(number, planned.unsigned, planned.fee.units());
        Command::AuthorizeAttempt { transfer, attempt, spends }
    });
    ledger.run(first);
    second
}

#[test]
fn signers_stop_at_what_too_few_observers_have_seen() {
    let (mut cluster, ether, tron) = start();
    let attacks = false_credits().into_iter().chain(misused_signatures()).chain(invented_money());
    for Attack { case, tamper: forge } in attacks.chain(double_credits()) {
        cluster.assert_rejects_fork(case, |ledger| forge(ledger, &ether));
    }

    let cancellation = canceled_payment(&mut cluster, &ether);
    assert_needs_observers(
        &mut cluster,
        case!(
            "an unattested cancellation, while the signed payment is hidden",
            Stops(ObserversMissing)
        ),
        cancellation,
    );
    let failure = failed_payment(&mut cluster, &ether);
    assert_needs_observers(
        &mut cluster,
        case!("an unattested failure of a signed withdrawal", Stops(ObserversMissing)),
        failure,
    );
    let confirmation = confirmed_payment(&mut cluster, &ether);
    assert_needs_observers(
        &mut cluster,
        case!("an unattested confirmation of a signed withdrawal", Stops(ObserversMissing)),
        confirmation,
    );
    let next_attempt = retried_payment(&mut cluster.ledger, &tron);
    assert_needs_observers(
        &mut cluster,
        case!(
            "a second attempt on Tron, without an attestation that the first expired",
            Stops(ObserversMissing)
        ),
        next_attempt,
    );

    // The same signers accept a deposit that two observers have seen.
    let ledger = &mut cluster.ledger;
    let deposit = see(ledger, new_deposit(&ether));
    ledger.attest_by(AttestedFact::Deposit(deposit), &[FIRST, THIRD]);
    ledger.run(credit(deposit));
    assert_eq!(ledger.state.deposits[&deposit].name(), "credited");
    cluster.assert_still_signs();
}
