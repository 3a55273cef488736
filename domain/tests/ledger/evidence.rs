//! Tests that the server alone can neither book nor retract a deposit or an outcome.
//!
//! To revert a deposit or book a transfer's outcome, the server first records a *claim* about
//! the chain. *Observers*, independent services with their own nodes, then attest it if it is true.
//! A deposit is *disputed* while there is an open claim that a reorg removed it. `observers.rs`
//! tests who may attest each step.
//!
//! Of the testkit's helpers, `claim` records the claim that a command needs, `attest_claim` also has
//! the observers attest it, and `run_attested` then executes the command too.

use crate::{
    book_transfers,
    commands::*,
    fixed,
    governance::proposal_id,
    ledger::*,
    names::*,
    observers::{observed_ledger, see, try_to_credit},
    policy::enact,
    repetitions::part_or_all,
    stuck,
    tokens::CONTRACT,
};
use proptest::{prelude::*, sample::select};
use std::collections::BTreeSet;
use strongroom_domain::{
    AccountId, Amount, Asset, Command, DepositId, ErrorCode, Network, Token, TransferId,
    UnattestedFact,
    account::LedgerAccount,
    approval_message::Vote,
    attestation::{AttestedFact, ChainClaim, TransferOutcome},
    bookable_fee,
    deposit::{DepositOrigin, DepositSeen},
    fact_content,
    transfer::{CanceledOnChain, Confirmed, ReturnPurpose},
};
use strongroom_domain_testkit::observers::{FIRST, SECOND};

const ROLLUP: Network = Network::OPTIMISM_SEPOLIA;
/// The max fee of every withdrawal.
const MAX_FEE: u128 = 1_000;

/// Sets the network fee that `outcome` reports.
fn with_fee(mut outcome: Command, units: u128) -> Command {
    if let Command::ConfirmTransfer { confirmed: Confirmed { fee, .. }, .. }
    | Command::ConfirmCancellation { canceled_on_chain: CanceledOnChain { fee, .. }, .. }
    | Command::FailTransferOnChain { fee, .. } = &mut outcome
    {
        *fee = Amount::new(units);
    }
    outcome
}

/// Signs a withdrawal of 5 000 and its cancellation. Returns the three ways in which it can end,
/// each with what it pays to the destination.
fn outcomes(ledger: &mut TestLedger) -> [(Command, u128); 3] {
    ledger.start_signing(1, ETH_WALLET, 5_000);
    ledger.run(stuck::authorize_return(ledger, 1, 2, ReturnPurpose::Cancellation, 900));
    ledger.run(stuck::sign(1, 2));
    ledger.run(ledger.attempt(1, 3));
    ledger.run(signed(1, 3));
    let canceled = stuck::canceled(1, 2, 0, Vec::new());
    [(confirm(1, 3, 5_000, None), 5_000), (fail_on_chain(1, 3), 0), (canceled, 0)]
}

/// Optimism adds an L1 data fee that no transaction field caps.
#[test]
fn the_institution_pays_an_attested_fee_above_the_max_fee() {
    let mut start = TestLedger::on(ROLLUP).with_observers();
    for (outcome, paid) in outcomes(&mut start) {
        let mut ledger = start.clone();
        let [real, overstated] = [1_200, 600_000].map(|fee| with_fee(outcome.clone(), fee));
        ledger.refused(real.clone(), ErrorCode::ObserversMissing);
        ledger.attest_claim(&real);
        ledger.refused(overstated.clone(), ErrorCode::ObserversMissing);
        ledger.claim(&overstated);
        ledger.refused(overstated, ErrorCode::ObserversMissing);
        ledger.run_attested(real);
        let account = ledger.state.accounts[&ETH_ACCOUNT].active().unwrap();
        assert_eq!((account.total.units(), account.locked()), (599_000 - paid, Amount::ZERO));
        assert_eq!(ledger.debit_balance(LedgerAccount::Fees(ETH_WALLET)), 200);
    }
}

#[test]
fn without_observers_no_fee_exceeds_the_max_fee() {
    let mut ledger = TestLedger::on(ROLLUP);
    for (outcome, _) in outcomes(&mut ledger) {
        ledger.refused(with_fee(outcome.clone(), MAX_FEE + 1), ErrorCode::MaxFee);
        let fee = bookable_fee(&ledger.state, transfer(1), Amount::new(u128::MAX)).units();
        assert_eq!(fee, MAX_FEE);
        assert_eq!(bookable_fee(&ledger.state, transfer(1), Amount::new(1)).units(), 1);
        ledger.clone().run(with_fee(outcome, fee));
    }
}

#[test]
fn an_attested_outcome_backs_no_other_attempt_block_or_fee() {
    let mut ledger = observed_ledger();
    let [_, (failed, _), (canceled, _)] = outcomes(&mut ledger);
    ledger.attest_claim(&failed);
    let mut elsewhere = failed.clone();
    if let Command::FailTransferOnChain { block, .. } = &mut elsewhere {
        block.height += 1;
    }
    for other in [with_fee(canceled, 300), elsewhere, with_fee(failed.clone(), 0)] {
        ledger.refused(other, ErrorCode::ObserversMissing);
    }
    ledger.run(failed);
}

#[test]
fn an_attested_payment_backs_no_other_attempt_block_fee_or_result() {
    let mut ledger = observed_ledger();
    let [(paid, _), (failed, _), _] = outcomes(&mut ledger);
    ledger.run(ledger.attempt(1, 4));
    ledger.run(signed(1, 4));
    ledger.attest_claim(&paid);
    let mut elsewhere = paid.clone();
    if let Command::ConfirmTransfer { confirmed, .. } = &mut elsewhere {
        confirmed.block.hash = block(2).hash;
    }
    let other_attempt = confirm(1, 4, 5_000, None);
    for other in [other_attempt, elsewhere, with_fee(paid.clone(), 0), with_fee(failed, 400)] {
        ledger.refused(other, ErrorCode::ObserversMissing);
    }
    ledger.run(paid);
}

#[test]
fn a_disputed_deposit_is_locked_until_the_claim_is_withdrawn() {
    let mut ledger = TestLedger::funded().with_observers();
    book_transfers::allow(&mut ledger, "board");
    ledger.start_signing(1, LTC_WALLET, 1_000);
    let deposit = seen(LTC_WALLET, 3, 600_000).0;
    let fact = ledger.claim(&Command::RevertDeposit { deposit }).unwrap();
    assert_eq!(ledger.authorized(1, 1), Ok(()), "the other deposits cover it");
    let sale = book_transfers::sale("trades", 1_200_000);
    book_transfers::refused(&mut ledger, &sale, ErrorCode::BalanceDisputed);
    ledger.approve_transfer(2, LTC_WALLET, 1_200_000);
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::BalanceDisputed);
    let mut attested = ledger.clone();
    attested.attest(fact);
    attested.refused(Command::WithdrawClaim { fact }, ErrorCode::AttestationInvalid);
    ledger.run(Command::WithdrawClaim { fact });
    assert_eq!(ledger.authorized(1, 1), Ok(()));
}

#[test]
fn a_disputed_deposit_is_neither_credited_nor_finalized() {
    let mut ledger = observed_ledger();
    let reversal = Command::RevertDeposit { deposit: seen(ETH_WALLET, 3, 600_000).0 };
    ledger.claim(&reversal);
    let [disputed, deposit] = [9, 10].map(|n| {
        let deposit = see(&mut ledger, seen(ETH_WALLET, n, 5_000).1);
        ledger.attest(AttestedFact::Deposit(deposit));
        deposit
    });
    ledger.claim(&Command::RevertDeposit { deposit: disputed });
    assert_eq!(try_to_credit(&mut ledger, disputed), "pending_screening");
    assert_eq!(try_to_credit(&mut ledger, deposit), "credited");
    ledger.scan(ETH.network(), 10);
    ledger.run_attested(reversal);
}

#[test]
fn claims_share_an_entry_unless_they_concern_the_same_fact() {
    let mut ledger = observed_ledger();
    let claims = [(ETH_WALLET, 3), (LTC_WALLET, 3)]
        .map(|(wallet, n)| ChainClaim::DepositOrphaned(seen(wallet, n, 600_000).0));
    let repeated = vec![claims[0].clone(); 2];
    ledger.refused(Command::RecordClaims(repeated), ErrorCode::AttestationInvalid);
    ledger.run(Command::RecordClaims(claims.to_vec()));
    assert_eq!(ledger.state.reconciliation.attestations.claims().count(), 2);
}

/// Otherwise the server could lock a deposit with a claim that no one can settle.
#[test]
fn a_claim_needs_observers() {
    let claim = ChainClaim::DepositOrphaned(seen(ETH_WALLET, 3, 600_000).0);
    let command = Command::RecordClaims(vec![claim]);
    TestLedger::funded().refused(command.clone(), ErrorCode::AttestationInvalid);
    let mut ledger = observed_ledger();
    ledger.run(command.clone());
    assert_eq!(ledger.execute(command), Ok(Vec::new()), "a repetition keeps its attestations");
}

#[test]
fn a_claimed_outcome_names_a_signed_attempt_and_a_block() {
    let claim = |attempt, hash: &str| {
        let Command::ConfirmTransfer { mut confirmed, .. } = confirm(1, attempt, 5_000, None)
        else {
            unreachable!()
        };
        confirmed.block.hash = hash.to_owned().into();
        Command::RecordClaims(vec![ChainClaim::Outcome(TransferOutcome::paid(
            transfer(1),
            &confirmed,
        ))])
    };
    let mut ledger = observed_ledger();
    outcomes(&mut ledger);
    ledger.refused(claim(1, "01"), ErrorCode::AttemptState);
    ledger.refused(claim(3, &"01".repeat(999)), ErrorCode::DepositState);
    ledger.run(claim(3, "01"));
}

#[test]
fn any_claim_but_a_fully_attested_reorg_can_be_withdrawn() {
    let mut ledger = observed_ledger();
    let [(confirmation, _), ..] = outcomes(&mut ledger);
    ledger.attest_claim(&confirmation);
    ledger.run(Command::WithdrawClaim { fact: AttestedFact::Outcome(transfer(1)) });
    ledger.run_attested(confirmation);
    let fact = ledger.claim(&stuck::revert_transfer(1)).unwrap();
    let disputed = |network| ledger.state.reorg_claims(network).map(|(_, block)| block.clone());
    assert!(disputed(ETH.network()).eq([block(1)]) && disputed(LTC.network()).eq([]));

    let mut unobserved = ledger.clone();
    enact(&mut unobserved, proposal_id(0x77), |policy| policy.observers.clear());
    unobserved.run(Command::WithdrawClaim { fact });
    ledger.attest_by(fact, &[FIRST]);
    ledger.run(Command::WithdrawClaim { fact });
}

/// The observers scanned the payment's block before the reorg.
#[test]
fn a_disputed_payment_is_not_finalized() {
    let mut ledger = observed_ledger();
    let [(confirmation, _), ..] = outcomes(&mut ledger);
    ledger.run_attested(confirmation);
    ledger.scan_transfer(transfer(1));
    let finalization = Command::FinalizeTransfers([transfer(1)].into());
    let reversal = stuck::revert_transfer(1);
    let fact = ledger.claim(&reversal).unwrap();
    ledger.refused(finalization.clone(), ErrorCode::ObserversMissing);
    let mut attested = ledger.clone();
    attested.attest_by(fact, &[FIRST, SECOND]);
    attested.refused(finalization.clone(), ErrorCode::ObserversMissing);
    attested.run(reversal);
    ledger.run(Command::WithdrawClaim { fact });
    ledger.run(finalization);
    assert!(!ledger.state.open_transfers.contains(&transfer(1)));
}

#[test]
fn an_attestation_from_before_a_reorg_cannot_be_replayed_after_it() {
    let mut ledger = observed_ledger();
    let (deposit, payment) = seen(ETH_WALLET, 9, 5_000);
    let reversal = Command::RevertDeposit { deposit };
    let mut earlier = Vec::new();
    for _ in 0..2 {
        see(&mut ledger, payment.clone());
        for fact in [AttestedFact::Deposit(deposit), AttestedFact::DepositOrphaned(deposit)] {
            ledger.claim(&reversal);
            for replayed in &earlier {
                let events = ledger.execute(Command::Observe(Clone::clone(replayed)));
                assert_eq!(events.unwrap_or_default(), []);
            }
            earlier.push(ledger.attestation(FIRST, &[fact]));
            ledger.attest(fact);
        }
        ledger.run(reversal.clone());
    }
}

#[test]
fn the_threat_model_lists_exactly_the_unattested_facts() {
    let page = include_str!("../../../docs/security/threat-model.md");
    let (_, table) = page.split_once("| The server states that |").unwrap();
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let listed: Vec<_> = rows.map(|row| row.split('|').nth(1).unwrap().trim()).collect();
    assert_eq!(listed, UnattestedFact::ALL.map(UnattestedFact::name));
}

/// The client's balance in [`token`], in base units.
const TOKENS: u128 = 700;

fn token() -> Asset {
    format!("{ROLLUP}/usdc").parse().unwrap()
}

/// Returns a ledger on [`ROLLUP`] whose client also has tokens, which an issuer could freeze.
fn ledger_with_tokens() -> TestLedger {
    let (mut ledger, asset) = (TestLedger::on(ROLLUP), token());
    enact(&mut ledger, proposal_id(1), |policy| {
        let id = format!("erc20:{CONTRACT}").parse().unwrap();
        let usdc = Token { id, decimals: 6, min_sweep: Amount::new(100), closed: false };
        policy.tokens.0.insert(asset, usdc);
    });
    let (account, locator) = (AccountId::derive(CLIENT, asset), format!("{}#7", txid(1)));
    let payment = DepositSeen { account, asset, locator, ..seen(ETH_WALLET, 1, TOKENS).1 };
    let deposit = see(&mut ledger, payment);
    assert_eq!(try_to_credit(&mut ledger, deposit), "credited");
    ledger
}

/// A hostile server, whose observers attest only when a step says so.
#[derive(Clone)]
struct HostileServer {
    ledger: TestLedger,
    /// The facts that observers have attested, and that no command has used yet.
    unused: BTreeSet<AttestedFact>,
    /// Every attestation so far, for replays.
    recorded: Vec<Command>,
}

impl HostileServer {
    /// Returns the client's total, that total less their overdraft, and the wallet's balance.
    fn balances(&self) -> [i128; 3] {
        let balance = |account| self.ledger.debit_balance(account);
        let total = -balance(LedgerAccount::Client(ETH_ACCOUNT));
        let overdraft = balance(LedgerAccount::Overdraft(ETH_ACCOUNT));
        [total, total - overdraft, balance(LedgerAccount::Custody(ETH_WALLET))]
    }

    fn attest(&mut self, fact: AttestedFact) {
        if fact_content(&self.ledger.state, fact).is_some() {
            for observer in [FIRST, SECOND] {
                let command = Command::Observe(self.ledger.attestation(observer, &[fact]));
                self.recorded.push(command.clone());
                self.ledger.run(command);
            }
            self.unused.insert(fact);
        }
    }

    /// Tries a command, and checks its effect unless it uses up a new attestation of `fact`.
    fn attempt(&mut self, command: Command, fact: Option<AttestedFact>) {
        let before = self.balances();
        drop(self.ledger.execute(command));
        let after = self.balances();
        if after != before && !fact.is_some_and(|fact| self.unused.remove(&fact)) {
            // A released hold can repay an overdraft, which lowers both it and the total.
            assert!(
                after[0] <= before[0] && after[1..] == before[1..],
                "{before:?} became {after:?}"
            );
        }
    }

    /// Reports that an issuer has frozen each asset, which must lock the tokens and post nothing.
    fn report_freezes(&mut self) {
        let before = self.balances();
        for asset in [ROLLUP.native_asset(), token()] {
            let freeze =
                Command::FreezeBalance { wallet: ETH_WALLET, address: eth_address(), asset };
            drop(self.ledger.execute(freeze));
        }
        assert_eq!(self.balances(), before);
        let tokens =
            self.ledger.state.accounts[&AccountId::derive(CLIENT, token())].active().unwrap();
        let figures = [tokens.total, tokens.frozen, tokens.overdraft].map(Amount::units);
        assert_eq!(figures, [TOKENS, TOKENS, 0]);
    }

    fn approved_amount(&self, id: TransferId) -> u128 {
        let request = self.ledger.state.transfers.get(&id).and_then(|transfer| transfer.request());
        request.map_or(0, |request| request.intent.amount.units())
    }

    /// Has withdrawal `n` approved, and then signed or replaced by a cancellation.
    fn withdraw(&mut self, n: u8, amount: u128, cancels: bool) {
        self.attempt(self.ledger.request(n, ETH_WALLET, amount), None);
        let requested = self.ledger.state.transfers.get(&transfer(n));
        if requested.is_none_or(|transfer| transfer.name() != "awaiting_approval") {
            return;
        }
        for approver in [ANN, BEN] {
            self.attempt(self.ledger.vote(transfer_proposal(n), approver, Vote::Approve), None);
        }
        self.attempt(self.ledger.attempt(n, 1), None);
        if cancels && self.ledger.state.transfers[&transfer(n)].attempts().is_some() {
            let purpose = ReturnPurpose::Cancellation;
            self.attempt(stuck::authorize_return(&self.ledger, n, 2, purpose, 900), None);
            self.attempt(stuck::sign(n, 2), None);
        }
        self.attempt(signed(n, 1), None);
    }

    /// Reports deposit `n`, and returns its ID. The second one is a balance deposit.
    fn report_deposit(&mut self, n: u8, amount: u128) -> DepositId {
        let mut seen =
            DepositSeen { asset: ROLLUP.native_asset(), ..seen(ETH_WALLET, n, amount).1 };
        if n == 2 {
            seen.origin = DepositOrigin::Balance(Amount::new(u128::MAX));
            seen.locator = DepositSeen::balance_locator(&seen.block, &seen.address, seen.asset);
        }
        let deposit = DepositId::derive(ROLLUP, &seen.locator);
        self.attempt(Command::SeeDeposit { deposit, seen }, None);
        deposit
    }

    /// Performs the random action `kind` on deposit or withdrawal `n`. Unless `is_attested`, the
    /// server only replays old attestations.
    fn step(&mut self, (kind, n, amount, is_attested): (u8, u8, u128, bool)) {
        let (id, outcome) = (transfer(n), AttestedFact::Outcome(transfer(n)));
        let (command, fact) = match kind {
            0..=2 => {
                let deposit = self.report_deposit(n, amount.min(1 << 112));
                (
                    Command::CreditDeposit { deposit, confirmations: 3 },
                    AttestedFact::Deposit(deposit),
                )
            }
            3 | 4 => {
                let deposit = self.report_deposit(n, amount.min(1 << 112));
                (Command::RevertDeposit { deposit }, AttestedFact::DepositOrphaned(deposit))
            }
            5..=8 => return self.withdraw(n, amount, kind == 8),
            9..=11 => (with_fee(confirm(n, 1, self.approved_amount(id), None), amount), outcome),
            12 => (with_fee(fail_on_chain(n, 1), amount), outcome),
            13 => (stuck::canceled(n, 2, amount, Vec::new()), outcome),
            14 | 15 => (stuck::revert_transfer(n), AttestedFact::PaymentOrphaned(id)),
            16 => {
                if is_attested {
                    self.ledger.scan_transfer(id);
                }
                return self.attempt(Command::FinalizeTransfers([id].into()), None);
            }
            17 => {
                let claims = self.ledger.state.reconciliation.attestations.claims();
                let fact = claims.last().map_or(outcome, ChainClaim::fact);
                return self.attempt(Command::WithdrawClaim { fact }, None);
            }
            18 => return self.report_freezes(),
            _ => return self.attempt(fail(n), None),
        };
        self.ledger.claim(&command);
        // No chain charges a fee that large, so honest observers never attest one.
        if is_attested && amount <= 1 << 112 {
            self.attest(fact);
        } else {
            let is_about =
                |old: &&Command| matches!(old, Command::Observe(old) if old.facts.contains(&fact));
            for replayed in self.recorded.clone().iter().filter(is_about) {
                self.attempt(replayed.clone(), None);
            }
        }
        self.attempt(command, Some(fact));
    }
}

thread_local! {
    static START: HostileServer = HostileServer {
        ledger: ledger_with_tokens().with_observers(),
        unused: BTreeSet::new(),
        recorded: Vec::new(),
    };
}

const AMOUNTS: &[u128] = &[1, 400, 400, 1_000, 1_001, 599_000, 1 << 64, 1 << 112, u128::MAX];

proptest! {
    #![proptest_config(fixed(part_or_all(64, 2_000)))]

    #[test]
    #[ignore = "exhaustive"]
    fn the_server_alone_credits_and_debits_nothing(
        steps in prop::collection::vec((0..20_u8, 1..=3_u8, select(AMOUNTS), any::<bool>()), 1..60),
    ) {
        let mut server = START.with(HostileServer::clone);
        for step in steps {
            server.step(step);
        }
    }
}
