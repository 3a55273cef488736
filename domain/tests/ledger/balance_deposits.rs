//! Tests that a compromised server can't use balance deposits to credit funds twice (decision
//! 0071).
//!
//! A *balance deposit* credits a *surplus*: funds at an address that the ledger doesn't account
//! for. It is proven by the address's balance at a block instead of by a transaction. Once it is
//! credited, that block is the address's *watermark*, and deposits reported at or below it are
//! refused as already *covered*.
//!
//! Observers (independent services that verify the server's reports against their own nodes) attest
//! only what each test takes to be true. `balance_model.rs` tries random combinations.
//!
//! `balance_deposit(payment(n, amount), balance)` claims `amount` out of `balance` at block `n`.

use crate::{
    book_transfers,
    commands::*,
    compliance,
    gas_station::{
        self, KEY, WALLET, client_address, omnibus_address, requested, sign_and_broadcast, total,
    },
    governance::{proposal_id, propose},
    institution::*,
    ledger::*,
    names::*,
    observers::{see, try_to_credit},
    pruning::wait_until_pruned,
    stuck, tokens,
};
use strongroom_domain::{
    AccountId, Address, Amount, Branch, Command, DepositId, Digest, ErrorCode, FreezeId, Intent,
    Reason, Spends, State, TransferId,
    approval_message::Vote,
    attestation::AttestedFact,
    check_proposal_funded, creditable_surplus, decide,
    deposit::{DepositSeen, HeldOutcome},
    freeze::{self, FreezeScope},
    governance::{Role, UserChange},
    proposal::{HoldDeposit, Subject, WriteOffBalance},
    reasons,
    reconciliation::{DiscrepancyFound, DiscrepancyKind, DiscrepancyResolved, Shortfall},
    screening::{ScreeningCheck, ScreeningSubject, ScreeningVerdict},
    snapshot,
    transfer::{AttemptAuthorized, ReturnPurpose},
};
use uuid::Uuid;

/// A ledger with observers, 100 000 at the omnibus address and 50 000 at the client's, by block 2.
pub(crate) fn observed() -> TestLedger {
    let mut ledger = gas_station::ledger_with_gas_station();
    gas_station::native_deposit(&mut ledger, 2, 50_000);
    ledger.with_observers()
}

/// Payment `n` to the client's address, in block `n`.
pub(crate) fn payment(n: u8, amount: u128) -> DepositSeen {
    DepositSeen { wallet: WALLET, address: client_address(), ..seen(ETH_WALLET, n, amount).1 }
}

pub(crate) fn report(seen: DepositSeen) -> Command {
    Command::SeeDeposit { deposit: DepositId::derive(seen.asset.network(), &seen.locator), seen }
}

fn credit(ledger: &mut TestLedger, seen: DepositSeen) -> DepositId {
    let deposit = see(ledger, seen);
    ledger.attest(AttestedFact::Deposit(deposit));
    assert_eq!(try_to_credit(ledger, deposit), "credited");
    deposit
}

fn revert(ledger: &mut TestLedger, deposit: DepositId) {
    ledger.run_attested(Command::RevertDeposit { deposit });
}

/// Returns how much of the native asset's `balance` after block `height` can be credited.
pub(crate) fn creditable(
    state: &State,
    address: &Address,
    height: u8,
    balance: u128,
) -> Result<u128, Reason> {
    let key = state.wallets.keys().find_map(|wallet| {
        state.balance_key(*wallet, address, state.network_of(*wallet)?.native_asset())
    });
    let heights = height.into()..=height.into();
    let surplus = creditable_surplus(state, key.unwrap(), Amount::new(balance), heights);
    surplus.map(Amount::units).map_err(|refusal| refusal.reason)
}

/// Like `creditable`, for the client's deposit address.
fn at_client(ledger: &TestLedger, height: u8, balance: u128) -> Result<u128, Reason> {
    creditable(&ledger.state, &client_address(), height, balance)
}

#[track_caller]
fn assert_covered(ledger: &mut TestLedger, seen: DepositSeen) {
    let expected = reasons::deposit_covered_by_balance(seen.block.height);
    assert_eq!(ledger.execute(report(seen)).unwrap_err().reason, expected);
}

#[test]
fn the_amount_excludes_the_ledger_and_uncredited_deposits_up_to_the_block() {
    let mut ledger = observed();
    see(&mut ledger, payment(9, 300));
    see(&mut ledger, payment(10, 20));
    let greedy = ledger.execute(report(balance_deposit(payment(9, 701), 51_000))).unwrap_err();
    assert_eq!(
        greedy.reason,
        reasons::balance_deposit_exceeds_surplus(ETH.amount(Amount::new(700)))
    );
    credit(&mut ledger, balance_deposit(payment(9, 700), 51_000));
    assert_eq!(total(&ledger, ETH_ACCOUNT), 50_700);
}

#[test]
fn the_last_booked_height_counts_only_credited_deposits() {
    let mut ledger = observed();
    let height = |ledger: &TestLedger| ledger.state.last_booked_height(ETH.network());
    let deposit = credit(&mut ledger, payment(9, 300));
    see(&mut ledger, payment(10, 20));
    assert_eq!(height(&ledger), Some(9));
    revert(&mut ledger, deposit);
    assert!(height(&ledger) < Some(9));
}

#[test]
fn a_balance_deposit_has_exactly_one_form() {
    let mut ledger = observed();
    let honest = balance_deposit(payment(9, 700), 50_700);
    for forged in [
        DepositSeen { locator: txid(9).to_string(), ..honest.clone() },
        DepositSeen { source_addresses: Some([address("0xHarmless")].into()), ..honest },
        balance_deposit(seen(LTC_WALLET, 9, 700).1, 700),
    ] {
        let refusal = ledger.execute(report(forged)).unwrap_err();
        assert_eq!(refusal.reason, reasons::balance_deposit_malformed());
    }
}

/// The payment of 700 is really in block 5.
#[test]
fn a_misreported_payment_cannot_be_corrected_after_its_funds_were_credited() {
    for (lie, rest) in
        [(DepositSeen { block: block(99), ..payment(5, 700) }, 700), (payment(5, 1), 699)]
    {
        let mut ledger = observed();
        let deposit = see(&mut ledger, lie);
        credit(&mut ledger, balance_deposit(payment(9, rest), 50_700));
        assert!(ledger.execute(report(payment(5, 700))).unwrap_or_default().is_empty());
        revert(&mut ledger, deposit);
        assert_covered(&mut ledger, payment(5, 700));
    }
}

#[test]
fn a_subtracted_deposit_that_is_reverted_returns_only_as_a_surplus() {
    let mut ledger = observed();
    let subtracted = credit(&mut ledger, payment(5, 300));
    credit(&mut ledger, balance_deposit(payment(9, 700), 51_000));
    revert(&mut ledger, subtracted);
    assert_covered(&mut ledger, payment(5, 300));
    assert_eq!(at_client(&ledger, 10, 51_000), Ok(300));
}

#[test]
fn a_reverted_balance_deposit_cannot_return_with_a_larger_amount() {
    let mut ledger = observed();
    let deposit = see(&mut ledger, balance_deposit(payment(9, 1), 50_700));
    revert(&mut ledger, deposit);
    let larger = ledger.execute(report(balance_deposit(payment(9, 700), 50_700))).unwrap_err();
    assert_eq!(larger.reason, reasons::balance_deposit_changed());
    credit(&mut ledger, balance_deposit(payment(10, 700), 50_700));
}

/// The attestations are already in the log when the payment is reported.
#[test]
fn a_payment_supersedes_an_uncredited_balance_deposit() {
    let mut ledger = observed();
    let balance = balance_deposit(payment(9, 700), 50_700);
    let deposit = see(&mut ledger, balance.clone());
    ledger.attest(AttestedFact::Deposit(deposit));
    assert_covered(&mut ledger, balance_deposit(payment(8, 700), 50_700));
    assert_eq!(at_client(&ledger, 10, 50_700), Ok(0));
    credit(&mut ledger, payment(9, 700));
    ledger.refused(Command::CreditDeposit { deposit, confirmations: 3 }, ErrorCode::DepositState);
    ledger.refused(report(balance), ErrorCode::DepositState);
    assert_eq!(total(&ledger, ETH_ACCOUNT), 50_700);
}

#[test]
fn reverting_one_of_two_balance_deposits_leaves_the_others_watermark() {
    let mut ledger = observed();
    let first = balance_deposit(payment(9, 700), 50_700);
    let older = credit(&mut ledger, first.clone());
    let newer = credit(&mut ledger, balance_deposit(payment(20, 300), 51_000));
    let mut without_older = ledger.clone();
    revert(&mut without_older, older);
    assert_covered(&mut without_older, first);
    revert(&mut ledger, newer);
    assert_covered(&mut ledger, payment(9, 700));
    credit(&mut ledger, payment(10, 300));
    assert_eq!(total(&ledger, ETH_ACCOUNT), 51_000);
}

#[test]
fn the_watermark_survives_finalization_snapshots_and_pruning() {
    let mut ledger = observed();
    let balance = balance_deposit(payment(9, 700), 50_700);
    let deposit = credit(&mut ledger, balance.clone());
    let newer = credit(&mut ledger, balance_deposit(payment(200, 1), 50_701));
    ledger.scan(ETH.network(), 100);
    revert(&mut ledger, newer);
    assert_eq!(ledger.state.deposits[&deposit].seen(), None, "it is finalized");
    let restored: State =
        snapshot::read(&mut snapshot::to_vec(&ledger.state).unwrap().as_slice()).unwrap();
    let refusal = decide(&restored, report(payment(9, 700)), ledger.now).unwrap_err();
    assert_eq!(refusal.reason, reasons::deposit_covered_by_balance(9));
    wait_until_pruned(&mut ledger);
    assert!(!ledger.state.deposits.contains_key(&deposit));
    for replayed in [balance, payment(9, 700)] {
        ledger.refused(report(replayed), ErrorCode::DepositState);
    }
}

/// Reports and attests `seen`, and has compliance hold it with proposal `n`. Returns its account.
fn hold(ledger: &mut TestLedger, n: u128, seen: DepositSeen) -> (DepositId, AccountId) {
    let deposit = see(ledger, seen);
    assert_eq!(try_to_credit(ledger, deposit), "pending_screening");
    ledger.attest(AttestedFact::Deposit(deposit));
    let (ending, to) = (HeldOutcome::Returned, intent(1, WALLET, 1).destination);
    let hold = HoldDeposit { deposit, ending, to, record: Digest([6; 32]) };
    ledger.run(compliance::propose_as_compliance(ledger, n, hold.into()));
    ledger.approve(proposal_id(n), &[ANN, BEN]);
    (deposit, AccountId::held(deposit))
}

#[test]
fn a_reverted_held_deposit_reaches_its_client_only_after_a_review() {
    for held in [payment(5, 700), balance_deposit(payment(5, 700), 50_700)] {
        let mut ledger = observed();
        let (deposit, _) = hold(&mut ledger, 0xe7, held.clone());
        revert(&mut ledger, deposit);
        if held.origin.is_balance() {
            assert_covered(&mut ledger, payment(5, 700));
        }
        let surplus = see(&mut ledger, balance_deposit(payment(9, 700), 50_700));
        ledger.attest(AttestedFact::Deposit(surplus));
        assert_eq!(try_to_credit(&mut ledger, surplus), "pending_screening");
        let about = ScreeningSubject::Deposit(surplus);
        ledger.run(compliance::propose_screening(&ledger, 0xe8, about, ScreeningCheck::Lists));
        let message = ledger.approval_message(proposal_id(0xe8), ANN, Vote::Approve);
        assert!(message.contains("this may be a held deposit of"), "{message}");
        ledger.approve(proposal_id(0xe8), &[ANN, BEN]);
        assert_eq!(try_to_credit(&mut ledger, surplus), "credited");
        assert_eq!(total(&ledger, ETH_ACCOUNT), 50_700);
    }
}

/// Requests the return of 500 from a held deposit's account, as transfer `n`.
fn request_return(ledger: &mut TestLedger, n: u8, held: AccountId) {
    let (account, fee_account) = (Some(held), Some(tokens::GAS));
    ledger.run(Command::RequestTransfer {
        intent: Intent { account, fee_account, ..intent(n, WALLET, 500) },
        proposal: transfer_proposal(n),
        initiator: INITIATOR,
        expires_at: ledger.in_an_hour(),
    });
}

#[test]
fn a_reverted_held_deposit_that_is_held_again_can_be_returned_only_once() {
    for again in [payment(9, 700), balance_deposit(payment(9, 700), 50_700)] {
        let mut ledger = observed();
        let (deposit, first) = hold(&mut ledger, 0xe7, balance_deposit(payment(5, 700), 50_700));
        request_return(&mut ledger, 1, first);
        revert(&mut ledger, deposit);
        let (_, second) = hold(&mut ledger, 0xe8, again);
        request_return(&mut ledger, 2, second);
        let funded = |ledger: &TestLedger| {
            let checked = check_proposal_funded(&ledger.state, transfer_proposal(2));
            checked.map_err(|refusal| refusal.reason)
        };
        let overdraft = ETH.amount(Amount::new(500));
        assert_eq!(funded(&ledger), Err(reasons::held_funds_paid_before_reorg(first, overdraft)));
        ledger.run(Command::CancelProposal { proposal: transfer_proposal(1), user: INITIATOR });
        assert_eq!(funded(&ledger), Ok(()));
    }
}

#[test]
fn held_funds_can_repay_only_what_a_reverted_held_deposit_has_paid_out() {
    let mut ledger = observed();
    crate::policy::enact(&mut ledger, proposal_id(0x9c), |policy| {
        policy.book_transfers = crate::genesis::quorum(2, "board");
    });
    let (deposit, first) = hold(&mut ledger, 0xe7, payment(5, 700));
    request_return(&mut ledger, 1, first);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    let signers = vec![signer(1), signer(3)];
    let attempt = AttemptAuthorized { key: KEY, signers, ..attempt_of(WALLET, 1) };
    let spends = Spends::AccountNonce(0);
    ledger.run(Command::AuthorizeAttempt { transfer: transfer(1), attempt, spends });
    ledger.run(signed(1, 1));
    ledger.run_attested(confirm(1, 1, 500, None));
    revert(&mut ledger, deposit);
    let (_, second) = hold(&mut ledger, 0xe8, payment(9, 700));
    for (from, to, units) in
        [(second, first, 501), (second, ETH_ACCOUNT, 1), (ETH_ACCOUNT, second, 1)]
    {
        let other = book_transfers::between("repayment", from, to, units);
        book_transfers::refused(&mut ledger, &other, ErrorCode::AccountRestricted);
    }
    let repayment = book_transfers::between("repayment", second, first, 500);
    let (mut frozen, freeze) = (ledger.clone(), FreezeId(Uuid::from_u128(0xf1)));
    let (scope, reason) = (FreezeScope::Everything, "an incident".to_owned());
    let officer = crate::genesis::user(OLA, &[Role::SecurityOfficer], &[]);
    frozen.run(propose(&frozen, 0xe9, UserChange::Enroll(officer).into()));
    frozen.approve(proposal_id(0xe9), &[ANN, BEN]);
    frozen.run(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason }));
    book_transfers::refused(&mut frozen, &repayment, ErrorCode::Frozen);
    book_transfers::post_book_transfer(&mut ledger, &repayment);
    assert_eq!([first, second].map(|account| total(&ledger, account)), [0, 200]);
    assert!(ledger.state.accounts[&first].active().unwrap().overdraft.is_zero());
}

/// The sweep delivers 49 500 in block 10. Neither of its ends is ever a surplus.
#[test]
fn a_sweep_counts_at_both_addresses_until_observers_have_placed_it() {
    let mut ledger = observed();
    let sweep = transfer(1);
    sign_and_broadcast(&mut ledger, 10, requested(sweep, ETH, 50_000, 1_000));
    let surpluses = |ledger: &TestLedger| {
        (at_client(ledger, 9, 50_000), creditable(&ledger.state, &omnibus_address(), 10, 149_500))
    };
    assert_eq!(surpluses(&ledger), (Ok(0), Ok(0)));
    let truth = gas_station::confirmed(sweep, 10, Amount::new(49_500));
    let mut too_early = truth.clone();
    if let Command::ConfirmTransfer { confirmed, .. } = &mut too_early {
        confirmed.block = block(3);
    }
    ledger.attest_claim(&truth);
    ledger.refused(too_early, ErrorCode::ObserversMissing);
    for step in [truth.clone(), Command::RevertTransfer { transfer: sweep }, truth] {
        ledger.run_attested(step);
        assert_eq!(surpluses(&ledger), (Ok(0), Ok(0)));
    }
    // A node without historical state may have read the balance before the sweep.
    let key = ledger.state.balance_key(WALLET, &client_address(), ETH).unwrap();
    assert_eq!(
        creditable_surplus(&ledger.state, key, Amount::new(50_000), 9..=11),
        Ok(Amount::ZERO)
    );
    assert_eq!(at_client(&ledger, 10, 700), Ok(700));
    ledger.run_attested(Command::FinalizeTransfers([sweep].into()));
    wait_until_pruned(&mut ledger);
    assert_eq!(surpluses(&ledger), (Err(reasons::balance_predates_outflow(10)), Ok(0)));
}

/// The address held the fee until block 10, so an earlier balance exceeds the ledger's by that much.
#[test]
fn the_fee_of_a_transfer_that_ends_unpaid_is_no_surplus() {
    for is_canceled in [false, true] {
        let mut ledger = observed();
        sign_and_broadcast(&mut ledger, 10, requested(transfer(10), ETH, 50_000, 1_000));
        if is_canceled {
            let returns = ReturnPurpose::Cancellation;
            let mut cancellation = stuck::authorize_return(&ledger, 10, 2, returns, 900);
            if let Command::AuthorizeReturn { returned, .. } = &mut cancellation {
                (returned.attempt.key, returned.attempt.signers) =
                    (KEY, vec![signer(1), signer(3)]);
            }
            stuck::propose_and_approve(&mut ledger, 10, stuck::cancel_on_chain(10));
            ledger.run(cancellation);
            ledger.run(stuck::sign(10, 2));
            ledger.run_attested(stuck::canceled(10, 2, 300, Vec::new()));
        } else {
            ledger.run_attested(fail_on_chain(10, 1));
        }
        assert_eq!(at_client(&ledger, 9, 50_000), Err(reasons::balance_predates_outflow(10)));
        assert_eq!(at_client(&ledger, 10, 49_700), Ok(0));
    }
}

/// If the server chose the fee payer, it could charge a whole sweep of the native asset to the
/// omnibus address, where the funds that arrive would then be a surplus.
#[test]
fn the_request_alone_determines_the_fee_payer() {
    let mut ledger = observed();
    ledger.run(Command::RequestInternalTransfer(requested(transfer(1), ETH, 50_000, 1_000)));
    let mut sweep = ledger.state.transfers[&transfer(1)].request().unwrap().clone();
    for (asset, omnibus_pays) in
        [("solana/usdc", true), ("solana/sol", false), ("tron/usdt", false), ("tron/trx", false)]
    {
        sweep.intent.asset = asset.parse().unwrap();
        sweep.intent.network = sweep.intent.asset.network();
        assert_eq!(sweep.omnibus_pays_fee(), omnibus_pays, "{asset}");
    }
}

/// The ledger would deduct such a sweep from the client's address, where the funds still are.
#[test]
fn a_sweep_cannot_name_its_source_by_another_path() {
    let mut sweep = requested(transfer(1), ETH, 50_000, 1_000);
    sweep.internal.from.branch = Branch::Change;
    let refusal = observed().execute(Command::RequestInternalTransfer(sweep)).unwrap_err();
    assert_eq!(refusal.reason, reasons::internal_transfer_source_unknown());
}

/// Tron transactions carry the request's log position, so that one of them can't confirm two
/// sweeps.
#[test]
fn each_transfer_has_the_position_of_its_request() {
    let mut ledger = observed();
    for n in [1, 2] {
        ledger.run(Command::RequestInternalTransfer(requested(transfer(n), ETH, 25_000, 1_000)));
        let request = ledger.state.transfers[&transfer(n)].request().unwrap();
        assert_eq!(request.position, ledger.state.head.position);
    }
}

#[test]
fn a_gas_top_up_in_flight_is_no_surplus() {
    let mut ledger = gas_station::ledger_with_gas_station();
    let deposit = gas_station::usdc(&mut ledger, 2, 1_000);
    let top_up = gas_station::gas(TransferId::for_gas(deposit, ledger.now), 400, 600);
    sign_and_broadcast(&mut ledger, 5, top_up);
    assert_eq!(at_client(&ledger, 9, 470), Ok(70));
    let key = ledger.state.balance_key(WALLET, &client_address(), tokens::usdc()).unwrap();
    assert_eq!(
        creditable_surplus(&ledger.state, key, Amount::new(1_005), 9..=9),
        Ok(Amount::new(5))
    );
}

/// The omnibus address pays 1 000 to itself in block 1, for a fee of 400.
#[test]
fn a_withdrawal_to_our_own_address_arrives_once() {
    let mut ledger = crate::observers::paid_to_own_address();
    assert_eq!(creditable(&ledger.state, &eth_address(), 9, 1_799_600), Ok(0));
    ledger.run_attested(confirm(1, 1, 1_000, None));
    credit(&mut ledger, balance_deposit(seen(ETH_WALLET, 9, 1_000).1, 1_799_600));
    assert_covered(&mut ledger, DepositSeen { block: block(1), ..seen(ETH_WALLET, 0x81, 1_000).1 });
}

#[test]
fn an_open_shortfall_blocks_balance_deposits() {
    let mut ledger = observed();
    let kind = DiscrepancyKind::Balance {
        wallet: WALLET,
        asset: ETH,
        ledger: Amount::new(700),
        chain: Amount::ZERO,
        largest: Vec::new(),
        block: block(9),
    };
    ledger.run(Command::FindDiscrepancy(DiscrepancyFound {
        kind,
        owner: ANN,
        ..balance_discrepancy(1, 5)
    }));
    ledger.refused(report(balance_deposit(payment(9, 700), 50_700)), ErrorCode::DiscrepancyState);
}

fn write_off(address: Address, units: u128, height: u64) -> Subject {
    let (amount, account) = (Amount::new(units), ETH_ACCOUNT);
    WriteOffBalance { wallet: WALLET, address, asset: ETH, amount, height, account }.into()
}

/// Returns a ledger whose client's address should hold 50 000, and a finding in block 9 that the
/// wallet lacks `missing`, of which it names 700 at that address.
fn robbed(missing: u128) -> (TestLedger, DiscrepancyFound) {
    let mut ledger = gas_station::ledger_with_gas_station();
    gas_station::native_deposit(&mut ledger, 2, 50_000);
    let kind = DiscrepancyKind::Balance {
        wallet: WALLET,
        asset: ETH,
        ledger: Amount::new(50_000),
        chain: Amount::new(50_000 - missing),
        largest: vec![Shortfall {
            address: client_address(),
            utxo: None,
            amount: Amount::new(700),
        }],
        block: block(9),
    };
    (ledger, DiscrepancyFound { kind, owner: ANN, ..balance_discrepancy(1, 5) })
}

/// Otherwise the rest could never be moved, because sweeps and rotations take the whole balance.
#[test]
fn a_quorum_writes_off_no_more_than_a_shortfall() {
    let (mut ledger, found) = robbed(700);
    let at_client = |units| write_off(client_address(), units, 9);
    ledger.refused(propose(&ledger, 1, at_client(700)), ErrorCode::FreezeState);
    let (discrepancy, reason) = (found.discrepancy, "stolen".to_owned());
    ledger.run(Command::FindDiscrepancy(found.clone()));
    let mut resolved = ledger.clone();
    resolved.run(Command::ResolveDiscrepancy(DiscrepancyResolved {
        discrepancy,
        user: ANN,
        reason,
    }));
    for ledger in [&mut resolved, &mut ledger] {
        for (subject, code) in [
            (at_client(701), ErrorCode::AmountInvalid),
            (write_off(omnibus_address(), 700, 9), ErrorCode::FreezeState),
            (write_off(client_address(), 700, 10), ErrorCode::DiscrepancyState),
        ] {
            ledger.refused(propose(ledger, 1, subject), code);
        }
        ledger.run(propose(ledger, 1, at_client(700)));
        ledger.approve(proposal_id(1), &[ANN, BEN]);
        ledger.refused(propose(ledger, 2, at_client(700)), ErrorCode::FreezeState);
        let is_recorded = ledger.state.reconciliation.needs_recording(&found.kind);
        assert!(is_recorded, "a second theft of that size");
    }
    assert_eq!(total(&ledger, ETH_ACCOUNT), 49_300);
    let sweep = |units| Command::RequestInternalTransfer(requested(transfer(1), ETH, units, 500));
    ledger.refused(sweep(50_000), ErrorCode::InternalTransfer);
    ledger.run(sweep(49_300));
}

#[test]
fn a_duplicate_write_off_does_not_wait_for_the_next_loss() {
    let (mut ledger, found) = robbed(700);
    ledger.run(Command::FindDiscrepancy(found));
    for (n, units) in [(1, 400), (2, 400), (3, 300)] {
        ledger.run(propose(&ledger, n, write_off(client_address(), units, 9)));
    }
    let is_short = |ledger: &TestLedger| {
        ledger.state.reconciliation.is_short_at(WALLET, ETH, &client_address())
    };
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    assert!(!ledger.state.opened_at.contains_key(&proposal_id(2)) && is_short(&ledger));
    ledger.approve(proposal_id(3), &[ANN, BEN]);
    assert_eq!((total(&ledger, ETH_ACCOUNT), is_short(&ledger)), (49_300, false));
}

#[test]
fn a_write_off_follows_the_latest_finding_at_its_address() {
    let (mut ledger, spurious) = robbed(700);
    let (discrepancy, reason) = (spurious.discrepancy, "a stale node".to_owned());
    ledger.run(Command::FindDiscrepancy(spurious));
    ledger.run(Command::ResolveDiscrepancy(DiscrepancyResolved { discrepancy, user: ANN, reason }));
    let kind = DiscrepancyKind::Balance {
        wallet: WALLET,
        asset: ETH,
        ledger: Amount::new(50_000),
        chain: Amount::new(49_800),
        largest: vec![Shortfall {
            address: client_address(),
            utxo: None,
            amount: Amount::new(200),
        }],
        block: block(20),
    };
    let theft = DiscrepancyFound { kind, owner: ANN, ..balance_discrepancy(2, 5) };
    ledger.run(Command::FindDiscrepancy(theft));
    let at_client = |units, height| write_off(client_address(), units, height);
    ledger.refused(propose(&ledger, 1, at_client(700, 9)), ErrorCode::AmountInvalid);
    ledger.run(propose(&ledger, 1, at_client(200, 20)));
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    assert_eq!(total(&ledger, ETH_ACCOUNT), 49_800);
    ledger.refused(propose(&ledger, 2, at_client(500, 9)), ErrorCode::FreezeState);
}

#[test]
fn a_later_loss_is_recorded_although_an_open_finding_is_as_large() {
    let (mut ledger, spurious) = robbed(700);
    ledger.run(Command::FindDiscrepancy(spurious.clone()));
    let mut theft =
        DiscrepancyFound { discrepancy: balance_discrepancy(2, 5).discrepancy, ..spurious };
    assert_eq!(ledger.execute(Command::FindDiscrepancy(theft.clone())), Ok(Vec::new()));
    if let DiscrepancyKind::Balance { block: found_in, .. } = &mut theft.kind {
        *found_in = block(20);
    }
    ledger.wait(1);
    ledger.run(Command::FindDiscrepancy(theft.clone()));
    for discrepancy in [theft.discrepancy, spurious.discrepancy] {
        let reason = "the newest first".to_owned();
        ledger.run(Command::ResolveDiscrepancy(DiscrepancyResolved {
            discrepancy,
            user: ANN,
            reason,
        }));
    }
    ledger.run(propose(&ledger, 1, write_off(client_address(), 700, 20)));
}

/// A discrepancy names only the 20 largest shortfalls.
#[test]
fn an_unnamed_address_can_lack_only_the_rest_of_a_shortfall() {
    let (mut ledger, found) = robbed(900);
    ledger.run(Command::FindDiscrepancy(found));
    let too_much = propose(&ledger, 1, write_off(omnibus_address(), 201, 9));
    let reason = reasons::write_off_out_of_range(ETH.amount(Amount::new(200)));
    assert_eq!(ledger.execute(too_much).unwrap_err().reason, reason);
}

#[test]
fn only_compliance_officers_clear_a_screened_balance_deposit() {
    let mut ledger = compliance::ledger_with_travel_rule();
    let seen = surplus(&ledger, 700);
    let deposit = see(&mut ledger, seen);
    let about = ScreeningSubject::Deposit(deposit);
    let result =
        compliance::signed_by_server(&ledger, ledger.now, about.clone(), ScreeningVerdict::Clear);
    ledger.run(Command::RecordScreening(result));
    assert_eq!(try_to_credit(&mut ledger, deposit), "pending_screening");
    ledger.run(compliance::propose_screening(&ledger, 0xe7, about, ScreeningCheck::Lists));
    ledger.approve(proposal_id(0xe7), &[ANN, BEN]);
    assert_eq!(try_to_credit(&mut ledger, deposit), "credited");
}
