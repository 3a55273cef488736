//! Tests rebalancing between wallet tiers: a wallet's excess goes to a colder wallet, which refills
//! it when it runs low.
//!
//! A `max_balance` rule has three amounts. Above `max`, the server moves everything beyond `keep`
//! to the colder wallet, without approval. Below `low`, it requests a refill up to `keep`, which a
//! quorum must approve. Here `LTC_WALLET` is the hot wallet and `WALLET` the colder one.

use crate::{
    commands::*,
    ledger::*,
    names::*,
    policy::enact,
    stuck,
    tiers::{WALLET, ledger_with_offline_signers, wallet},
    tokens::{admit, usdc},
};
use strongroom_domain::{
    AccountId, AddressPath, Amount, Branch, Command, ErrorCode, Intent, KeyId, Pool, ProposalId,
    Spends, UserId,
    approval_message::Vote,
    deposit::DepositSeen,
    governance::{Enrollment, SignerConnectivity},
    key::{CeremonyPlan, Protocol, Quarantined},
    max_balance_of,
    policy::{Cleared, GasStation, MaxBalance, Policy, PolicyRule, RuleEffect, Scope, lint},
    reasons,
    screening::ScreeningCheck,
    transfer::{
        AttemptAuthorized, Confirmed, InternalRequested, InternalTransfer, ReturnAuthorized,
        ReturnPurpose,
    },
    usage::LateRequests,
    wallet::{AddressDerived, Tier, Utxo},
};
use strongroom_domain_testkit::names::any_failure;
use uuid::Uuid;

/// The key of [`WALLET`]. It must equal the key ID that `tiers::wallet` uses.
const COLD_KEY: KeyId = KeyId(Uuid::from_u128(0xd0));

/// Builds a ledger with a hot wallet (three UTXOs of 600 000) under this `max_balance` rule, and a
/// cold wallet (one UTXO of 2 000 000) that may only pay the institution's own wallets.
pub(crate) fn ledger_with_max_balance([max, keep, low]: [u128; 3]) -> TestLedger {
    let ledger = ledger_with_offline_signers(&[], |governance| {
        let first_signer = governance.signers[0].clone();
        let offline = |n| Enrollment {
            id: signer(n),
            identity_key: public(&key_of(signer(n).0)),
            link: SignerConnectivity::Offline,
            ..first_signer.clone()
        };
        governance.signers.extend([5, 6].map(offline));
    });
    let mut ledger = ledger.create_wallets().fund();
    wallet(&mut ledger, &[1, 5, 6], Tier::Cold).unwrap();
    let direct = (address("rltc1qdirect"), Branch::Deposit, Some(LTC_ACCOUNT));
    for (address, branch, account) in [direct, (address("rltc1qcold"), Branch::Change, None)] {
        let derived = AddressDerived { address, path: AddressPath { branch, index: 0 }, account };
        ledger.execute(Command::DeriveAddress { wallet: WALLET, derived }).unwrap();
    }
    let (deposit, seen) = seen(LTC_WALLET, 9, 2_000_000);
    let seen = DepositSeen { wallet: WALLET, address: address("rltc1qdirect"), ..seen };
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
    enact(&mut ledger, ProposalId(Uuid::from_u128(0xe9)), |policy| {
        let [max, keep, low] = [max, keep, low].map(Amount::new);
        let max_balance = MaxBalance { asset: LTC, max, keep, low, colder: WALLET };
        let only = |wallet| Scope { wallets: [wallet].into(), ..Scope::default() };
        let check = ScreeningCheck::TravelRule;
        for (id, scope, effect) in [
            ("max_balance", only(LTC_WALLET), RuleEffect::MaxBalance(max_balance)),
            ("only-ours", only(WALLET), RuleEffect::OwnWallets),
            // No test satisfies this rule, which shows that internal transfers need no screening.
            ("cleared", Scope::default(), RuleEffect::Cleared(Cleared { check, max_age_s: 600 })),
        ] {
            policy.rules.push(PolicyRule { id: label(id), scope, effect });
        }
        let max_fee = Amount::new(1_000);
        let per_day = Amount::new(5_000);
        policy.gas_station.insert(
            LTC.network(),
            GasStation { account: LTC_ACCOUNT, max_fee, per_day, node: None },
        );
    });
    ledger
}

#[test]
fn the_linter_finds_a_wallet_that_can_only_refill_but_has_no_gas_station() {
    let mut policy = active_policy(&ledger_with_max_balance([1_000_000, 600_000, 0]));
    let is_found = |policy: &Policy| {
        let reason = reasons::refills_without_gas_station(LTC.network());
        let findings = lint(policy, &[].into());
        findings.iter().any(|found| found.rule == label("only-ours") && found.reason == reason)
    };
    assert!(!is_found(&policy));
    policy.gas_station.clear();
    assert!(is_found(&policy));
}

/// Returns the wallet's LTC that no transfer has reserved.
fn free(ledger: &TestLedger, wallet: strongroom_domain::WalletId) -> u128 {
    ledger.state.wallets[&wallet].active().unwrap().funds.free(LTC).units()
}

fn total(ledger: &TestLedger, account: AccountId) -> u128 {
    ledger.state.accounts[&account].active().unwrap().total.units()
}

/// Builds internal transfer `n`, which moves `amount` to the cold wallet by spending the hot
/// wallet's first `utxos` free UTXOs.
fn excess(ledger: &TestLedger, n: u8, amount: u128, utxos: usize) -> InternalRequested {
    let usual = intent(n, LTC_WALLET, amount);
    let intent = Intent { subtract_fee: true, destination: address("rltc1qcold"), ..usual };
    let wallet = ledger.state.wallets[&LTC_WALLET].active().unwrap();
    let utxos = wallet.funds.utxos().unwrap().free.keys().take(utxos).cloned().collect();
    let internal = InternalTransfer {
        from: AddressPath::OMNIBUS,
        to: WALLET,
        rotation: None,
        utxos,
        allows: None,
        submits: None,
    };
    InternalRequested { intent, internal }
}

#[test]
fn only_the_excess_goes_to_the_colder_wallet() {
    let mut ledger = ledger_with_max_balance([1_000_000, 600_000, 0]);
    let right = excess(&ledger, 1, 1_000_000, 2);
    let elsewhere = Intent { destination: address("rltc1qexchange"), ..right.intent.clone() };
    for wrong in [
        excess(&ledger, 1, 1_200_001, 3),
        excess(&ledger, 1, 1_000_000, 1),
        InternalRequested { intent: elsewhere, ..right.clone() },
    ] {
        ledger.refused(Command::RequestInternalTransfer(wrong), ErrorCode::InternalTransfer);
    }
    let spends = Spends::Utxos(right.internal.utxos.clone());
    ledger.execute(Command::RequestInternalTransfer(right)).unwrap();
    let transfer = transfer(1);
    let attempt = attempt_of(LTC_WALLET, 1);
    ledger.execute(Command::AuthorizeAttempt { transfer, attempt, spends }).unwrap();
    ledger.authorized(1, 1).unwrap();
    let late = LateRequests::default();
    assert_eq!(
        ledger.verified.required_delay_by_own_clock(transfer, Some(ledger.now), &late),
        Ok(0)
    );
    ledger.execute(signed(1, 1)).unwrap();
    let Command::ConfirmTransfer { confirmed, mut change, .. } =
        confirm(1, 1, 999_500, Some(200_000))
    else {
        unreachable!()
    };
    // Outputs are sorted by amount, so the change comes first.
    change[0].outpoint.vout = 0;
    let confirmed = Confirmed { fee: Amount::new(500), vout: 1, ..confirmed };
    let confirm = Command::ConfirmTransfer { transfer, confirmed, change };
    // It confirms, is reverted by a reorg, and confirms again.
    for step in [confirm.clone(), Command::RevertTransfer { transfer }, confirm] {
        ledger.execute(step).unwrap();
    }
    assert_eq!((free(&ledger, LTC_WALLET), free(&ledger, WALLET)), (800_000, 2_999_500));
    let wallet = ledger.state.wallets[&WALLET].active().unwrap();
    let arrived = |utxo: &&Utxo| utxo.path.branch == Branch::Change;
    let arrived = wallet.funds.utxos().unwrap().free.values().find(arrived).unwrap();
    assert_eq!(arrived.outpoint.vout, 1);
    // The wallet is now below `max`, so a compromised server can't drain it with further transfers.
    ledger.refused(
        Command::RequestInternalTransfer(excess(&ledger, 2, 100_000, 1)),
        ErrorCode::InternalTransfer,
    );
}

/// Observers (independent chain watchers) must attest the cancellation, because a false one would
/// leave a surplus in the cold wallet.
#[test]
fn observers_must_attest_the_cancellation_of_a_rebalance() {
    let mut ledger = ledger_with_max_balance([1_000_000, 600_000, 0]).with_observers();
    let excess = excess(&ledger, 1, 1_000_000, 2);
    let spends = Spends::Utxos(excess.internal.utxos.clone());
    ledger.execute(Command::RequestInternalTransfer(excess)).unwrap();
    let attempt = attempt_of(LTC_WALLET, 1);
    ledger.execute(Command::AuthorizeAttempt { transfer: transfer(1), attempt, spends }).unwrap();
    ledger
        .execute(stuck::authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900))
        .unwrap();
    ledger.execute(stuck::sign(1, 2)).unwrap();
    ledger.refused(stuck::canceled(1, 2, 800, Vec::new()), ErrorCode::ObserversMissing);
}

/// Either transfer on its own would leave at least `keep`.
#[test]
fn a_compromised_server_cannot_drain_a_wallet_with_concurrent_transfers() {
    let mut ledger = ledger_with_max_balance([1_000_000, 600_000, 0]);
    ledger.execute(Command::RequestInternalTransfer(excess(&ledger, 1, 1_000_000, 2))).unwrap();
    let whole = excess(&ledger, 2, 500_000, 3);
    let last = whole.internal.utxos.last().cloned().into_iter().collect();
    let second = InternalRequested {
        internal: InternalTransfer { utxos: last, ..whole.internal.clone() },
        ..whole
    };
    ledger.refused(Command::RequestInternalTransfer(second), ErrorCode::InternalTransfer);
}

/// Builds the request for refill `n`, of 1 200 000 from the cold wallet, after applying `change` to
/// its intent.
pub(crate) fn refill(ledger: &TestLedger, n: u8, change: &dyn Fn(&mut Intent)) -> Command {
    let usual = Intent { wallet: WALLET, ..intent(n, LTC_WALLET, 1_200_000) };
    let mut intent = Intent { destination: address("rltc1qchange"), ..usual };
    change(&mut intent);
    let to = LTC_WALLET;
    let proposal = transfer_proposal(n);
    let expires_at = ledger.in_an_hour();
    Command::RequestRefill { intent, to, proposal, expires_at, initiator: UserId::SERVER }
}

/// Builds a log with a refill that is requested but not yet approved, for the golden files.
pub(crate) fn refilled() -> TestLedger {
    let mut ledger = ledger_with_max_balance([5_000_000, 3_000_000, 2_000_000]);
    ledger.execute(refill(&ledger, 1, &|_| ())).unwrap();
    ledger
}

/// Approves refill `n` by quorum, and authorizes its first attempt.
pub(crate) fn approve(ledger: &mut TestLedger, n: u8) {
    ledger.approve(transfer_proposal(n), &[ANN, BEN]);
    ledger.run(first_attempt(ledger, n));
}

/// Authorizes the first attempt of refill `n`, with all of the cold wallet's free UTXOs.
pub(crate) fn first_attempt(ledger: &TestLedger, n: u8) -> Command {
    let wallet = ledger.state.wallets[&WALLET].active().unwrap();
    let spends = Spends::Utxos(wallet.funds.utxos().unwrap().free.keys().cloned().collect());
    let signers = vec![signer(1), signer(5), signer(6)];
    let attempt = AttemptAuthorized { key: COLD_KEY, signers, ..attempt_of(LTC_WALLET, 1) };
    Command::AuthorizeAttempt { transfer: transfer(n), attempt, spends }
}

/// Otherwise a flood of tiny refills could burn the gas station's whole balance, which in a dedicated
/// pool is its client's.
#[test]
fn a_refill_shares_the_fee_budget_of_withdrawals() {
    let mut ledger = ledger_with_max_balance([5_000_000, 3_000_000, 2_000_000]);
    enact(&mut ledger, ProposalId(Uuid::from_u128(0xea)), |policy| {
        policy.withdrawal_fees_per_day.insert(LTC.network(), Amount::new(1_500));
    });
    for n in [1, 2] {
        let mut request = refill(&ledger, n, &|intent| intent.amount = Amount::new(10_000));
        let Command::RequestRefill { initiator, .. } = &mut request else { unreachable!() };
        *initiator = INITIATOR;
        ledger.run(request);
    }
    approve(&mut ledger, 1);
    assert_eq!(crate::withdrawal_fees::counted(&ledger, LTC), 1_000);
    ledger.approve(transfer_proposal(2), &[ANN, BEN]);
    let (attempt, spends) = (attempt_of(LTC_WALLET, 1), Spends::Utxos(Vec::new()));
    let second = Command::AuthorizeAttempt { transfer: transfer(2), attempt, spends };
    ledger.refused(second, ErrorCode::Budget);
}

/// The hot wallet's key may be compromised while a refill waits for its offline signing session.
/// Quarantining the key blocks both authorized and new refills.
#[test]
fn a_wallet_with_a_quarantined_key_cannot_be_refilled() {
    let mut ledger = ledger_with_max_balance([5_000_000, 3_000_000, 2_000_000]);
    let mut before = ledger.clone();
    ledger.execute(refill(&ledger, 1, &|_| ())).unwrap();
    approve(&mut ledger, 1);
    let signable = ledger.verified.authorized(transfer(1), 1, ledger.now).unwrap();
    assert_eq!(signable.receiver().unwrap().0.key, FROST_KEY);
    for ledger in [&mut ledger, &mut before] {
        let quarantined = Quarantined { reason: any_failure(), culprit: None };
        ledger.execute(Command::QuarantineKey { key: FROST_KEY, quarantined }).unwrap();
    }
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::InternalTransfer);
    before.refused(refill(&before, 1, &|_| ()), ErrorCode::InternalTransfer);
    let payment = ledger.state.transfers[&transfer(1)].attempts().unwrap().current.clone();
    let attempt = AttemptAuthorized { attempt: 2, ..payment };
    let returned = ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt };
    ledger.run(Command::AuthorizeReturn { transfer: transfer(1), returned });
    assert_eq!(ledger.authorized(1, 2), Ok(()), "a cancellation pays the key nothing");
}

/// A child helps the payment, which an attacker may receive. But once a child is authorized, a
/// payment that confirms despite its cancellation can't end without one.
#[test]
fn a_refill_of_a_quarantined_wallet_gets_a_child_only_if_it_had_one_and_is_being_canceled() {
    let mut signed_refill = refilled();
    approve(&mut signed_refill, 1);
    signed_refill.run(signed(1, 1));
    let payment = &signed_refill.state.transfers[&transfer(1)].attempts().unwrap().current;
    let child = |attempt| {
        let attempt = AttemptAuthorized { attempt, fee: Amount::new(100), ..payment.clone() };
        let returned = ReturnAuthorized { returns: ReturnPurpose::Cpfp { parent: 1 }, attempt };
        Command::AuthorizeReturn { transfer: transfer(1), returned }
    };
    let [mut childless, mut ledger] = [signed_refill.clone(), signed_refill.clone()];
    ledger.run(child(2));
    for ledger in [&mut childless, &mut ledger] {
        let quarantined = Quarantined { reason: any_failure(), culprit: None };
        ledger.run(Command::QuarantineKey { key: FROST_KEY, quarantined });
    }
    childless.refused(child(2), ErrorCode::InternalTransfer);
    assert_eq!(ledger.authorized(1, 2).unwrap_err().code, ErrorCode::InternalTransfer);
    for ledger in [&mut childless, &mut ledger] {
        stuck::propose_and_approve(ledger, 1, stuck::cancel_on_chain(1));
    }
    childless.refused(child(2), ErrorCode::TransferState);
    ledger.run(child(3));
    assert_eq!(ledger.authorized(1, 3), Ok(()));
}

/// The cold wallet refuses ordinary withdrawals. A refill must go to the hot wallet's change
/// address, and is refused while another is pending or once the wallet is no longer low.
#[test]
fn a_quorum_refills_a_wallet_that_runs_low() {
    let mut ledger = ledger_with_max_balance([5_000_000, 3_000_000, 2_000_000]);
    let intent = Intent { wallet: WALLET, ..intent(1, LTC_WALLET, 1_200_000) };
    let proposal = transfer_proposal(1);
    let expires_at = ledger.in_an_hour();
    let initiator = INITIATOR;
    ledger.execute(Command::RequestTransfer { intent, proposal, initiator, expires_at }).unwrap();
    assert_eq!(ledger.state.transfers[&transfer(1)].name(), "refused");
    for wrong in [
        refill(&ledger, 2, &|intent| intent.amount = Amount::new(1_200_001)),
        refill(&ledger, 2, &|intent| intent.destination = address("rltc1qexchange")),
        refill(&ledger, 2, &|intent| intent.destination = ltc_address()),
        refill(&ledger, 2, &|intent| intent.wallet = LTC_WALLET),
        refill(&ledger, 2, &|intent| intent.max_fee = Amount::new(1_001)),
    ] {
        ledger.refused(wrong, ErrorCode::InternalTransfer);
    }
    ledger.execute(refill(&ledger, 2, &|_| ())).unwrap();
    ledger.refused(refill(&ledger, 3, &|_| ()), ErrorCode::InternalTransfer);
    let message = ledger.approval_message(transfer_proposal(2), ANN, Vote::Approve);
    assert!(message.contains("the account pays only the fee"), "{message}");
    approve(&mut ledger, 2);
    ledger.authorized(2, 1).unwrap();
    ledger.execute(signed(2, 1)).unwrap();
    let before = total(&ledger, LTC_ACCOUNT);
    ledger.execute(confirm(2, 1, 1_200_000, Some(799_600))).unwrap();
    assert_eq!((free(&ledger, LTC_WALLET), free(&ledger, WALLET)), (3_000_000, 799_600));
    assert_eq!(before - total(&ledger, LTC_ACCOUNT), 400, "only the fee is paid by an account");
    ledger.refused(refill(&ledger, 4, &|_| ()), ErrorCode::InternalTransfer);
}

/// Signers refuse a transfer whose hold isn't exactly what it needs.
#[test]
fn a_refill_stays_signable_after_its_max_fee_is_raised() {
    let mut ledger = refilled();
    approve(&mut ledger, 1);
    stuck::propose_and_approve(&mut ledger, 1, stuck::raise(1, 2_000));
    let holds = &ledger.state.accounts[&LTC_ACCOUNT].active().unwrap().holds;
    assert_eq!(holds[&transfer(1)], Amount::new(2_000), "only the fee is locked");
    ledger.authorized(1, 1).unwrap();
}

/// On UTXO networks a token can't have one, because it moves together with the native asset in its
/// UTXO.
#[test]
fn a_token_can_have_a_max_balance_on_a_network_with_accounts() {
    let mut ledger = TestLedger::initialized();
    ledger.generate_key(token_plan(), 0x91);
    let protocol = Protocol::Dkls23Secp256k1;
    ledger.generate_key(CeremonyPlan { key: COLD_KEY, protocol, ..frost_plan() }, 0x92);
    for (wallet, key, tier) in [(ETH_WALLET, TOKEN_KEY, Tier::Hot), (WALLET, COLD_KEY, Tier::Warm)]
    {
        let network = ETH.network();
        ledger
            .execute(Command::CreateWallet {
                wallet,
                network,
                key,
                tier,
                user: INITIATOR,
                pool: Pool::Omnibus,
            })
            .unwrap();
    }
    admit(&mut ledger, "board");
    let [max, keep, low] = [1_000_000, 600_000, 0].map(Amount::new);
    let max_balance = MaxBalance { asset: usdc(), max, keep, low, colder: WALLET };
    enact(&mut ledger, ProposalId(Uuid::from_u128(0xe9)), |policy| {
        let scope = Scope { wallets: [ETH_WALLET].into(), ..Scope::default() };
        let effect = RuleEffect::MaxBalance(max_balance);
        policy.rules.push(PolicyRule { id: label("max-balance-usdc"), scope, effect });
    });
    assert_eq!(max_balance_of(&ledger.state, ETH_WALLET, usdc()), Ok(Some(max_balance)));
    assert_eq!(max_balance_of(&ledger.state, ETH_WALLET, ETH), Ok(None));
}

#[test]
fn a_cancellations_refund_stays_withdrawable_after_a_rebalance() {
    let mut ledger = ledger_with_max_balance([1_000_000, 600_000, 0]);
    enact(&mut ledger, ProposalId(Uuid::from_u128(0xea)), |policy| {
        policy.rules.retain(|rule| rule.id != label("cleared"));
    });
    ledger.start_signing(2, LTC_WALLET, 5_000);
    ledger.run(stuck::authorize_return(&ledger, 2, 2, ReturnPurpose::Cancellation, 900));
    ledger.run(stuck::sign(2, 2));
    ledger.run(stuck::canceled(2, 2, 900, stuck::change(2, 2, 599_100)));
    let rebalance = excess(&ledger, 1, 1_000_000, 3);
    let spends = Spends::Utxos(rebalance.internal.utxos.clone());
    ledger.run(Command::RequestInternalTransfer(rebalance));
    let attempt = attempt_of(LTC_WALLET, 1);
    ledger.run(Command::AuthorizeAttempt { transfer: transfer(1), attempt, spends });
    ledger.run(signed(1, 1));
    ledger.run(confirm(1, 1, 999_500, Some(799_100)));
    assert_eq!(ledger.state.cancellations.required_parents(LTC_ACCOUNT, LTC_WALLET).len(), 1);
    ledger.approve_transfer(3, LTC_WALLET, 5_000);
}
