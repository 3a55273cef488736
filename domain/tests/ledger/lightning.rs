//! Tests the institution's own Lightning node: its max balance, its channels and the invoices that
//! it pays.
//!
//! Client funds are never in a channel. The institution refills the node from its own (house)
//! account, up to a max balance. A client's Lightning deposit is backed by bitcoin that the
//! institution holds on chain, and the institution can't withdraw that backing.
//!
//! The gate (`strongroom-lightning-gate`) is the service that operates the node and signs its
//! events. `gate_events.rs` tests those, with the fixtures of this module.

use crate::{
    book_transfers, commands::*, genesis::*, golden::same_text, governance::propose,
    institution::balance_deposit, ledger::*, names::*, observers, policy::enact,
    properties::check_funds_invariants, pruning::wait_until_pruned,
};
use proptest::prelude::{Just, Strategy, any, prop_oneof};
use std::sync::OnceLock;
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Asset, ClientId, Command, DepositId, ErrorCode,
    Intent, KeyId, Network, PaymentRequest, Pool, ProposalId, Refusal, ServiceFee, Spends,
    WalletId,
    deposit::{BlockRef, DepositSeen},
    exposure::{Approvers, Exposure, LossCause, Party},
    gate::{GateDeposit, GateEventKind},
    key::{CeremonyPlan, Protocol},
    policy::{
        Approvals, Destination, GasStation, LimitPer, MaxBalance, MaxFee, OwnNode, PolicyRule,
        RuleEffect, Scope, ServiceFeeRules, Velocity, VelocityLimit,
    },
    proposal::Subject,
    reasons,
    transfer::{AttemptAuthorized, AttemptsExpired, InternalRequested, InternalTransfer},
    wallet::{AddressDerived, Funds, Rotation, Tier},
};
use strongroom_domain_testkit::gate::{GATE, gate_key};
use uuid::Uuid;

pub(crate) const LIGHTNING: Network = Network::LIGHTNING_REGTEST;
const BTC: Asset = Network::BITCOIN_REGTEST.native_asset();

/// The institution's own account.
pub(crate) const HOUSE: AccountId = AccountId(Uuid::from_u128(0xb1));
/// A client's account.
pub(crate) const PAYER: AccountId = AccountId(Uuid::from_u128(0xb2));
/// The on-chain Bitcoin wallet.
const VAULT: WalletId = WalletId(Uuid::from_u128(0xb3));
/// The wallet that represents the Lightning node.
const NODE: WalletId = WalletId(Uuid::from_u128(0xb4));
const NODE_KEY: KeyId = KeyId(Uuid::from_u128(0xb5));

/// The node's on-chain address, to which refills are paid.
const FUNDING: &str = "bcrt1qnode";
/// An allowlisted on-chain destination.
const EXCHANGE: &str = "bcrt1qexchange";
/// The only peer with which the policy permits channels.
pub(crate) const PEER: &str = "03peer";
/// A channel, identified by its funding outpoint.
const CHANNEL: &str = "abababababababababababababababababababababababababababababababab:1";
pub(crate) const MAX_BALANCE: u128 = 500_000;

/// An account's address in a wallet.
#[derive(Clone, Copy)]
pub(crate) struct AccountAddress {
    wallet: WalletId,
    account: AccountId,
    address: &'static str,
}

const HOUSE_IN_VAULT: AccountAddress =
    AccountAddress { wallet: VAULT, account: HOUSE, address: "bcrt1qhouse" };
pub(crate) const PAYER_IN_VAULT: AccountAddress =
    AccountAddress { wallet: VAULT, account: PAYER, address: "bcrt1qpayer" };
/// The node's omnibus address. [`arrive`] treats a deposit there as the refill paid by transfer 1.
pub(crate) const HOUSE_IN_NODE: AccountAddress =
    AccountAddress { wallet: NODE, account: HOUSE, address: "own" };
pub(crate) const PAYER_IN_NODE: AccountAddress =
    AccountAddress { wallet: NODE, account: PAYER, address: "payer" };

/// Builds a ledger with both accounts and wallets, but no addresses and no policy for the node.
fn ledger_without_node_policy() -> TestLedger {
    let mut ledger = TestLedger::initialized();
    enact(&mut ledger, ProposalId(Uuid::from_u128(0x8f)), |policy| {
        policy.confirmations.extend([(BTC.network(), 3), (LIGHTNING, 1)]);
    });
    ledger.generate_key(frost_plan(), 0x90);
    let protocol = Protocol::FrostEd25519;
    ledger.generate_key(CeremonyPlan { key: NODE_KEY, protocol, ..frost_plan() }, 0x91);
    let asset = BTC;
    let tier = Tier::Hot;
    for (account, client) in [(HOUSE, ClientId(Uuid::from_u128(0xb6))), (PAYER, CLIENT)] {
        ledger.execute(open_account(account, client, asset)).unwrap();
    }
    for (wallet, network, key) in [(VAULT, BTC.network(), FROST_KEY), (NODE, LIGHTNING, NODE_KEY)] {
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
    ledger
}

/// Builds a ledger with an empty node, and a vault that holds 1 000 000 for the house and 300 000
/// for the client.
pub(crate) fn ledger_with_empty_node() -> TestLedger {
    let mut ledger = ledger_without_node_policy();
    enact_node_policy(&mut ledger);
    for (index, receiver) in
        [(0, HOUSE_IN_VAULT), (1, PAYER_IN_VAULT), (0, HOUSE_IN_NODE), (1, PAYER_IN_NODE)]
    {
        let path = AddressPath::deposit(index);
        let account = Some(receiver.account);
        let derived = AddressDerived { address: address(receiver.address), path, account };
        ledger.execute(Command::DeriveAddress { wallet: receiver.wallet, derived }).unwrap();
    }
    receive(&mut ledger, 1, HOUSE_IN_VAULT, 1_000_000).unwrap();
    receive(&mut ledger, 2, PAYER_IN_VAULT, 300_000).unwrap();
    ledger
}

/// Enacts a policy that sets the node's max balance and lets it pay any invoice. Channel fees are
/// limited to 1 000 per operation and 2 000 per day.
fn enact_node_policy(ledger: &mut TestLedger) {
    enact(ledger, ProposalId(Uuid::from_u128(0x9a)), |policy| {
        for (network, to, name) in [
            (BTC.network(), FUNDING, "own_node"),
            (BTC.network(), EXCHANGE, "exchange-btc"),
            (LIGHTNING, Address::ANY, "any-payee"),
        ] {
            let address = address(to);
            let label = label(name);
            policy.destinations.push(Destination { network, address, label, calls: Vec::new() });
        }
        let [max, keep, low] = [MAX_BALANCE, MAX_BALANCE, 0].map(Amount::new);
        let max_balance = MaxBalance { asset: BTC, max, keep, low, colder: VAULT };
        let a_day = VelocityLimit::Amount { asset: BTC, units: Amount::new(10_000_000) };
        let everything = Scope::default;
        for (id, scope, effect) in [
            (
                "two-agree-btc",
                Scope { assets: [BTC].into(), ..everything() },
                RuleEffect::Approvals(Approvals { require: quorum(2, "board") }),
            ),
            (
                "fee-btc",
                everything(),
                RuleEffect::MaxFee(MaxFee { asset: BTC, max: Amount::new(10_000) }),
            ),
            (
                "node-max-balance",
                Scope { wallets: [NODE].into(), ..everything() },
                RuleEffect::MaxBalance(max_balance),
            ),
            (
                "a-day",
                Scope { networks: [LIGHTNING].into(), ..everything() },
                RuleEffect::Velocity(Velocity {
                    window_s: 86_400,
                    per: LimitPer::Wallet,
                    max: a_day,
                }),
            ),
        ] {
            policy.rules.push(PolicyRule { id: label(id), scope, effect });
        }
        let node = OwnNode {
            id: address("02ours"),
            gate_key: gate_key(GATE),
            funding: address(FUNDING),
            peers: [address(PEER)].into(),
        };
        let max_fee = Amount::new(1_000);
        let per_day = Amount::new(2_000);
        policy
            .gas_station
            .insert(LIGHTNING, GasStation { account: HOUSE, max_fee, per_day, node: Some(node) });
    });
}

/// Returns the gate's report of payment `n`.
pub(crate) fn received(n: u8, receiver: AccountAddress, amount: u128) -> GateEventKind {
    let (to, amount) = (address(receiver.address), Amount::new(amount));
    GateEventKind::Received(GateDeposit { to, amount, locator: locator(n, receiver) })
}

fn locator(n: u8, receiver: AccountAddress) -> String {
    let is_refill = receiver.address == HOUSE_IN_NODE.address;
    if is_refill { format!("{}:0", txid(0x81)) } else { txid(n).to_string() }
}

/// Returns deposit `n`. For a payment to the node, first records the gate's event.
pub(crate) fn report(
    ledger: &mut TestLedger,
    n: u8,
    receiver: AccountAddress,
    amount: u128,
) -> (DepositId, DepositSeen) {
    let AccountAddress { wallet, account, .. } = receiver;
    let (_, usual) = seen(LTC_WALLET, n, amount);
    let address = address(receiver.address);
    let mut seen = DepositSeen { wallet, address, account, asset: BTC, ..usual };
    if wallet == NODE {
        let kind = received(n, receiver, amount);
        seen.block = ledger.record_gate_event(LIGHTNING, kind, txid(n).as_str());
        seen.locator = locator(n, receiver);
    }
    (DepositId::derive(ledger.state.network_of(wallet).unwrap(), &seen.locator), seen)
}

/// Records deposit `n` as seen, without crediting it.
pub(crate) fn arrive(
    ledger: &mut TestLedger,
    n: u8,
    receiver: AccountAddress,
    amount: u128,
) -> Result<DepositId, Refusal> {
    let (deposit, seen) = report(ledger, n, receiver, amount);
    ledger.execute(Command::SeeDeposit { deposit, seen })?;
    Ok(deposit)
}

/// Records and credits deposit `n`.
pub(crate) fn receive(
    ledger: &mut TestLedger,
    n: u8,
    receiver: AccountAddress,
    amount: u128,
) -> Result<(), Refusal> {
    let deposit = arrive(ledger, n, receiver, amount)?;
    ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).map(drop)
}

/// Builds the intent of transfer `n`, in which `account` pays both the amount and the fee.
fn pays(n: u8, account: AccountId, wallet: WalletId, to: &str, amount: u128) -> Intent {
    Intent {
        account: Some(account),
        wallet,
        network: if wallet == NODE { LIGHTNING } else { BTC.network() },
        asset: BTC,
        destination: address(to),
        fee_account: Some(account),
        ..intent(n, LTC_WALLET, amount)
    }
}

/// Builds the intent of transfer `n`, in which the client pays an invoice for 50 000 that expires
/// in `valid_s` seconds. The payment hash is the same for every `n`.
pub(crate) fn invoiced(ledger: &TestLedger, n: u8, valid_s: u64) -> Intent {
    let text = "lnbcrt500u1coffee".to_owned();
    let expires_at = ledger.now.plus_seconds(valid_s);
    let request = PaymentRequest { text, id: txid(7).to_string(), expires_at };
    Intent { request: Some(request), ..pays(n, PAYER, NODE, "02payee", 50_000) }
}

/// Builds internal transfer `n`, which opens a channel if `to` is a peer, or closes one if `to` is
/// a channel.
pub(crate) fn channel(n: u8, to: &str, amount: u128) -> InternalRequested {
    let intent = pays(n, HOUSE, NODE, to, amount);
    let internal = InternalTransfer {
        from: AddressPath::OMNIBUS,
        to: NODE,
        rotation: None,
        utxos: Vec::new(),
        allows: None,
        submits: None,
    };
    InternalRequested { intent, internal }
}

pub(crate) fn request_transfer(ledger: &TestLedger, n: u8, intent: Intent) -> Command {
    let proposal = transfer_proposal(n);
    let expires_at = ledger.in_an_hour();
    Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at }
}

/// Authorizes the first attempt of transfer `n`. A UTXO wallet spends all of its free UTXOs.
pub(crate) fn authorize(ledger: &mut TestLedger, n: u8) {
    let transfer = transfer(n);
    let wallet = ledger.state.transfers[&transfer].request().unwrap().intent.wallet;
    let active_wallet = ledger.state.wallets[&wallet].active().unwrap();
    let spends = match &active_wallet.funds {
        Funds::Utxos(utxos) => Spends::Utxos(utxos.free.keys().cloned().collect()),
        Funds::Balance(_) => Spends::Balance,
    };
    let key = active_wallet.key;
    let signers = vec![signer(1), signer(3)];
    let attempt = AttemptAuthorized { key, signers, ..attempt_of(LTC_WALLET, 1) };
    ledger.execute(Command::AuthorizeAttempt { transfer, attempt, spends }).unwrap();
}

/// Records the gate's event that completes signed transfer `n` at a cost of 400, and returns the
/// command that confirms it.
pub(crate) fn completed(ledger: &mut TestLedger, n: u8, paid: u128) -> Command {
    let (transfer, instruction) = (transfer(n), txid(0x80 + n));
    let kind = GateEventKind::Completed { transfer, instruction, cost: Amount::new(400) };
    let mut command = confirm(n, 1, paid, None);
    let Command::ConfirmTransfer { confirmed, .. } = &mut command else { panic!() };
    confirmed.block = ledger.record_gate_event(LIGHTNING, kind, txid(n).as_str());
    command
}

/// Authorizes, signs and confirms approved transfer `n`, with a network fee of 400. Only a transfer
/// from the vault has `change`.
pub(crate) fn complete_transfer(ledger: &mut TestLedger, n: u8, paid: u128, change: Option<u128>) {
    authorize(ledger, n);
    ledger.authorized(n, 1).unwrap();
    ledger.execute(signed(n, 1)).unwrap();
    let confirmation =
        if change.is_some() { confirm(n, 1, paid, change) } else { completed(ledger, n, paid) };
    ledger.execute(confirmation).unwrap();
}

/// Extends [`ledger_with_empty_node`] with a refill of 400 000 that is confirmed on chain but not
/// yet credited to the node.
fn paid_to_node() -> TestLedger {
    let mut ledger = ledger_with_empty_node();
    ledger.execute(request_transfer(&ledger, 1, pays(1, HOUSE, VAULT, FUNDING, 400_000))).unwrap();
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    complete_transfer(&mut ledger, 1, 400_000, Some(899_600));
    ledger
}

/// Extends [`paid_to_node`] by crediting the 400 000 to the node.
pub(crate) fn refilled() -> TestLedger {
    let mut ledger = paid_to_node();
    receive(&mut ledger, 3, HOUSE_IN_NODE, 400_000).unwrap();
    assert_eq!((total(&ledger, HOUSE), node_balance(&ledger)), (999_600, 400_000));
    ledger
}

/// Extends [`refilled`] with an opened channel (transfer 2) and a paid invoice (transfer 3).
pub(crate) fn paid() -> TestLedger {
    let mut ledger = refilled();
    ledger.execute(Command::RequestInternalTransfer(channel(2, PEER, 300_000))).unwrap();
    complete_transfer(&mut ledger, 2, 300_000, None);
    ledger.execute(request_transfer(&ledger, 3, invoiced(&ledger, 3, 3_600))).unwrap();
    ledger.approve(transfer_proposal(3), &[ANN, BEN]);
    complete_transfer(&mut ledger, 3, 50_000, None);
    ledger
}

pub(crate) fn total(ledger: &TestLedger, account: AccountId) -> u128 {
    ledger.state.accounts[&account].active().unwrap().total.units()
}

pub(crate) fn node_balance(ledger: &TestLedger) -> u128 {
    ledger.state.wallets[&NODE].active().unwrap().funds.total(BTC).units()
}

/// An action that a compromised server and gate can take together, for the property tests.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    /// Deposit `n` of this amount is seen, and credited if the flag is set.
    Arrive(u8, u128, bool),
    /// Deposit `n` is reverted.
    RevertDeposit(u8),
    /// The client requests on-chain withdrawal `n`, of this amount.
    Withdraw(u8, u128),
    /// The invoice payment that [`paid`] confirmed is reverted.
    RevertWithdrawal,
}

/// Generates steps over only three deposit and transfer numbers, so that they often interact.
pub(crate) fn step() -> impl Strategy<Value = Step> {
    let n = || 4_u8..=6;
    prop_oneof![
        4 => (n(), 1_u128..200_000, any::<bool>())
            .prop_map(|(n, amount, is_credited)| Step::Arrive(n, amount, is_credited)),
        3 => n().prop_map(Step::RevertDeposit),
        2 => (n(), 100_000_u128..350_000).prop_map(|(n, amount)| Step::Withdraw(n, amount)),
        1 => Just(Step::RevertWithdrawal),
    ]
}

/// Applies `steps`, asserting after each that the node's balance plus the overdrafts left by
/// reverted deposits is within the max balance.
pub(crate) fn run(steps: Vec<Step>) {
    static LEDGER: OnceLock<TestLedger> = OnceLock::new();
    let mut ledger = LEDGER.get_or_init(paid).clone();
    for step in steps {
        // Many steps are refused. The invariant must hold either way.
        let _ = match step {
            Step::Arrive(n, amount, true) => receive(&mut ledger, n, PAYER_IN_NODE, amount),
            Step::Arrive(n, amount, false) => {
                arrive(&mut ledger, n, PAYER_IN_NODE, amount).map(drop)
            }
            Step::RevertDeposit(n) => {
                let deposit = DepositId::derive(LIGHTNING, txid(n).as_str());
                ledger.execute(Command::RevertDeposit { deposit }).map(drop)
            }
            Step::Withdraw(n, amount) => ledger
                .execute(request_transfer(&ledger, n, pays(n, PAYER, VAULT, EXCHANGE, amount)))
                .map(drop),
            Step::RevertWithdrawal => {
                ledger.execute(Command::RevertTransfer { transfer: transfer(3) }).map(drop)
            }
        };
        check_funds_invariants(&ledger);
        let overdraft = ledger.state.account_totals[&BTC].overdraft.units();
        assert!(node_balance(&ledger) + overdraft <= MAX_BALANCE, "after {step:?}");
    }
}

#[test]
fn a_refill_uses_institution_funds_and_stays_within_the_max_balance() {
    let mut ledger = ledger_with_empty_node();
    for (account, amount) in [(HOUSE, MAX_BALANCE + 1), (PAYER, 1_000)] {
        let refill = request_transfer(&ledger, 1, pays(1, account, VAULT, FUNDING, amount));
        ledger.refused(refill, ErrorCode::OwnNode);
    }
    ledger
        .execute(request_transfer(&ledger, 1, pays(1, HOUSE, VAULT, FUNDING, MAX_BALANCE)))
        .unwrap();
    let mut ledger = refilled();
    let refill = |amount| request_transfer(&ledger, 2, pays(2, HOUSE, VAULT, FUNDING, amount));
    let too_much = refill(100_001);
    let rest = refill(100_000);
    ledger.refused(too_much, ErrorCode::OwnNode);
    ledger.execute(rest).unwrap();
}

/// The house balance must cover the node's balance. Otherwise client funds would be in channels.
#[test]
fn the_institution_cannot_withdraw_the_funds_that_back_its_node() {
    let mut ledger = refilled();
    // Including the max fee of 1 000, this is 1 more than the house has beyond the node's 400 000.
    let too_much = request_transfer(&ledger, 2, pays(2, HOUSE, VAULT, EXCHANGE, 598_601));
    ledger.refused(too_much, ErrorCode::OwnNode);
    ledger.execute(request_transfer(&ledger, 2, pays(2, HOUSE, VAULT, EXCHANGE, 598_600))).unwrap();
    ledger.execute(request_transfer(&ledger, 3, pays(3, PAYER, VAULT, EXCHANGE, 200_000))).unwrap();
}

/// With a service fee, the house pays the network fee of a client's withdrawal.
#[test]
fn network_fees_cannot_spend_the_funds_that_back_the_node() {
    let mut ledger = refilled();
    enact(&mut ledger, ProposalId(Uuid::from_u128(0x9c)), |policy| {
        let (max_fee, per_day) = (Amount::new(1_000), Amount::new(2_000));
        let station = GasStation { account: HOUSE, max_fee, per_day, node: None };
        policy.gas_station.insert(BTC.network(), station);
        let account = AccountId::default_revenue(BTC);
        let rules = ServiceFeeRules { account, max_fee, min_withdrawal: Amount::ZERO };
        policy.service_fees.insert(BTC, rules);
    });
    let house_pays = |n| {
        let fee = ServiceFee { amount: Amount::ZERO, account: AccountId::default_revenue(BTC) };
        let plain = pays(n, PAYER, VAULT, EXCHANGE, 10_000);
        Intent { service_fee: Some(fee.into()), fee_account: Some(HOUSE), ..plain }
    };
    // This leaves the house one max fee beyond the node's 400 000.
    ledger.run(request_transfer(&ledger, 2, pays(2, HOUSE, VAULT, EXCHANGE, 597_600)));
    ledger.run(request_transfer(&ledger, 3, house_pays(3)));
    ledger.refused(request_transfer(&ledger, 4, house_pays(4)), ErrorCode::OwnNode);
}

#[test]
fn a_book_transfer_cannot_move_the_funds_that_back_the_node() {
    let mut ledger = refilled();
    book_transfers::allow(&mut ledger, "board");
    let too_much = book_transfers::between("interest", HOUSE, PAYER, 599_601);
    book_transfers::refused(&mut ledger, &too_much, ErrorCode::OwnNode);
    book_transfers::post_book_transfer(
        &mut ledger,
        &book_transfers::between("interest", HOUSE, PAYER, 599_600),
    );
}

/// Either transfer would be allowed on its own.
#[test]
fn concurrent_transfers_count_together_toward_the_node_limits() {
    let mut ledger = refilled();
    for (to, amount) in [(FUNDING, 60_000), (EXCHANGE, 300_000)] {
        let mut ledger = ledger.clone();
        ledger.execute(request_transfer(&ledger, 2, pays(2, HOUSE, VAULT, to, amount))).unwrap();
        let second = request_transfer(&ledger, 3, pays(3, HOUSE, VAULT, to, amount));
        ledger.refused(second, ErrorCode::OwnNode);
    }
    ledger.execute(request_transfer(&ledger, 2, pays(2, HOUSE, VAULT, FUNDING, 60_000))).unwrap();
    ledger.execute(request_transfer(&ledger, 3, pays(3, HOUSE, VAULT, FUNDING, 40_000))).unwrap();
}

#[test]
fn a_refill_in_flight_counts_toward_the_max_balance() {
    let mut ledger = paid_to_node();
    let refill = |amount| request_transfer(&ledger, 2, pays(2, HOUSE, VAULT, FUNDING, amount));
    let too_much = refill(100_001);
    let rest = refill(100_000);
    ledger.refused(too_much, ErrorCode::OwnNode);
    ledger.execute(rest).unwrap();
}

/// The host keeps the refill without reporting it, and invents a payment in the room that it leaves.
#[test]
fn the_exposure_counts_a_refill_that_the_node_has_not_reported() {
    let mut ledger = paid_to_node();
    enact(&mut ledger, ProposalId(Uuid::from_u128(0x9b)), |policy| {
        let max = VelocityLimit::Amount { asset: BTC, units: Amount::new(10_000) };
        let daily = policy.rules.iter_mut().find(|rule| rule.id == label("a-day")).unwrap();
        daily.effect =
            RuleEffect::Velocity(Velocity { window_s: 86_400, per: LimitPer::Wallet, max });
    });
    let exposure = Exposure::new(&ledger.state, ledger.now).unwrap();
    let figure = exposure.loss(&Party::NodeHost(LIGHTNING), Approvers::Check, BTC).at_once;
    let (kept, invented) = (400_000, 450_000);
    receive(&mut ledger, 4, PAYER_IN_NODE, invented).unwrap();
    assert!(figure.units() >= kept + invented, "{figure}");
    // Later refills count too.
    let row = exposure.alone.iter().find(|row| row.parties == [Party::NodeHost(LIGHTNING)]);
    let term = row.unwrap().parts.iter().find(|part| part.cause == LossCause::OwnNode).unwrap();
    let paid_by_node = 10_000;
    assert!(term.loss.per_day.units() > MAX_BALANCE + kept + paid_by_node, "{term:?}");
}

/// A compromised server can create a second Lightning wallet without approval. The limits must
/// still account for the first.
#[test]
fn an_empty_lightning_wallet_does_not_hide_the_nodes_balance() {
    let mut ledger = refilled();
    let wallet = WalletId(Uuid::from_u128(1));
    let key = KeyId(Uuid::from_u128(0xb8));
    let protocol = Protocol::FrostEd25519;
    ledger.generate_key(CeremonyPlan { key, protocol, ..frost_plan() }, 0x92);
    let network = LIGHTNING;
    let tier = Tier::Hot;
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
    for (to, amount) in [(EXCHANGE, 598_601), (FUNDING, 100_001)] {
        let too_much = request_transfer(&ledger, 2, pays(2, HOUSE, VAULT, to, amount));
        ledger.refused(too_much, ErrorCode::OwnNode);
    }
}

/// Refills arrive at that address, so it must belong to the house account that the policy names.
#[test]
fn the_nodes_omnibus_address_belongs_to_the_institution() {
    let mut ledger = ledger_without_node_policy();
    let first = |account| {
        let address = address("own");
        let path = AddressPath::OMNIBUS;
        let account = Some(account);
        let derived = AddressDerived { address, path, account };
        Command::DeriveAddress { wallet: NODE, derived }
    };
    ledger.refused(first(HOUSE), ErrorCode::OwnNode);
    enact_node_policy(&mut ledger);
    ledger.refused(first(PAYER), ErrorCode::OwnNode);
    ledger.execute(first(HOUSE)).unwrap();
}

/// A node is emptied by returning its funds, not by a key rotation.
#[test]
fn a_lightning_wallet_cannot_be_rotated() {
    let mut ledger = refilled();
    let [max_fee, fee_total] = [1_000, 2_000].map(Amount::new);
    let rotation =
        Rotation { wallet: NODE, successor: VAULT, fee_account: HOUSE, max_fee, fee_total };
    let rotate = propose(&ledger, 1, Subject::Rotate(rotation));
    ledger.refused(rotate, ErrorCode::RotationInvalid);
}

/// The gate can report many deposits before the first is credited.
#[test]
fn deposits_count_toward_the_max_balance_before_they_are_credited() {
    let mut ledger = refilled();
    arrive(&mut ledger, 4, PAYER_IN_NODE, 60_000).unwrap();
    let refusal = arrive(&mut ledger, 5, PAYER_IN_NODE, 40_001).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::OwnNode, "{refusal}");
    receive(&mut ledger, 5, PAYER_IN_NODE, 40_000).unwrap();
}

/// Funds beyond the max balance can only be credited as a balance deposit that officers confirm.
#[test]
fn a_compromised_gate_can_fabricate_deposits_only_up_to_the_max_balance() {
    let mut ledger = refilled();
    let refusal = receive(&mut ledger, 4, PAYER_IN_NODE, 100_001).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::OwnNode, "{refusal}");
    receive(&mut ledger, 5, PAYER_IN_NODE, 100_000).unwrap();
    assert_eq!((total(&ledger, PAYER), node_balance(&ledger)), (400_000, MAX_BALANCE));

    // The payment that waits for room is no surplus, but anything beyond it is.
    let mut ledger = ledger.with_observers();
    let see = |seen: DepositSeen| Command::SeeDeposit {
        deposit: DepositId::derive(LIGHTNING, &seen.locator),
        seen,
    };
    let waiting = surplus(&ledger, 100_001, MAX_BALANCE + 100_001);
    ledger.refused(see(waiting), ErrorCode::DepositState);
    let seen = surplus(&ledger, 7, MAX_BALANCE + 100_008);
    let block = BlockRef { height: seen.block.height + 1, ..seen.block.clone() };
    let ahead = balance_deposit(DepositSeen { block, ..seen.clone() }, MAX_BALANCE + 100_008);
    ledger.refused(see(ahead), ErrorCode::DepositState);
    let deposit = observers::see(&mut ledger, seen);
    let fact = strongroom_domain::attestation::AttestedFact::Deposit(deposit);
    ledger.attest(fact);
    assert_eq!(observers::try_to_credit(&mut ledger, deposit), "pending_screening");
    observers::confirm_by_officers(&mut ledger, fact);
    assert_eq!(observers::try_to_credit(&mut ledger, deposit), "credited");
    assert_eq!((total(&ledger, HOUSE), node_balance(&ledger)), (999_607, MAX_BALANCE + 7));

    // That payment still reaches its client, once a withdrawal has made room.
    ledger.run(request_transfer(
        &ledger,
        2,
        Intent { amount: Amount::new(150_000), ..invoiced(&ledger, 2, 3_600) },
    ));
    ledger.approve(transfer_proposal(2), &[ANN, BEN]);
    complete_transfer(&mut ledger, 2, 150_000, None);
    let (deposit, seen, _) = ledger.state.gate_deposits(LIGHTNING).remove(0);
    ledger.run(Command::SeeDeposit { deposit, seen });
    assert_eq!(observers::try_to_credit(&mut ledger, deposit), "credited");
}

/// The server can't record the gate's payments meanwhile, and would credit them afterward.
#[test]
fn a_node_that_the_policy_lacks_has_no_surplus() {
    let mut ledger = refilled();
    let seen = surplus(&ledger, 7, node_balance(&ledger) + 7);
    enact(&mut ledger, ProposalId(Uuid::from_u128(0x9b)), |policy| {
        policy.gas_station.get_mut(&LIGHTNING).unwrap().node = None;
    });
    let deposit = DepositId::derive(LIGHTNING, &seen.locator);
    ledger.refused(Command::SeeDeposit { deposit, seen }, ErrorCode::DepositState);
}

/// Builds a balance deposit at the gate's last event. The gate reports a single balance, at the
/// omnibus address, so the surplus goes to the house.
pub(crate) fn surplus(ledger: &TestLedger, amount: u128, balance: u128) -> DepositSeen {
    let (_, usual) = seen(ETH_WALLET, 5, amount);
    let block = ledger.state.reconciliation.gates.last(ledger.state.gate_key(LIGHTNING).unwrap());
    let (wallet, address) = (NODE, address("own"));
    let at_node = DepositSeen { wallet, address, account: HOUSE, asset: BTC, block, ..usual };
    balance_deposit(at_node, balance)
}

#[test]
fn channels_are_opened_only_with_the_policys_peers() {
    let mut ledger = refilled();
    let right = channel(2, PEER, 100_000);
    for wrong in [
        channel(2, "03stranger", 100_000),
        // Paying an external address requires approval, so it can't be an internal transfer.
        channel(2, EXCHANGE, 100_000),
        channel(2, PEER, 0),
        channel(2, CHANNEL, 1),
        channel(2, "no:channel", 0),
        InternalRequested {
            intent: Intent { subtract_fee: true, ..right.intent.clone() },
            ..right.clone()
        },
        InternalRequested {
            internal: InternalTransfer { to: VAULT, ..right.internal.clone() },
            ..right.clone()
        },
    ] {
        ledger.refused(Command::RequestInternalTransfer(wrong), ErrorCode::OwnNode);
    }
    // An internal transfer can't carry an invoice, or a compromised server could pay the peer
    // without approval.
    let intent = Intent { request: invoiced(&ledger, 2, 3_600).request, ..right.intent.clone() };
    ledger.refused(
        Command::RequestInternalTransfer(InternalRequested { intent, ..right.clone() }),
        ErrorCode::PaymentRequest,
    );
    ledger.execute(Command::RequestInternalTransfer(right)).unwrap();
    authorize(&mut ledger, 2);
    ledger.authorized(2, 1).unwrap();
    enact(&mut ledger, ProposalId(Uuid::from_u128(0x9b)), |policy| {
        let gas_station = policy.gas_station.get_mut(&LIGHTNING).unwrap();
        gas_station.node.as_mut().unwrap().peers.clear();
    });
    assert_eq!(ledger.authorized(2, 1).unwrap_err().code, ErrorCode::OwnNode, "peer removed");
}

#[test]
fn the_institution_pays_for_channels_within_a_daily_budget() {
    let mut ledger = refilled();
    for (n, to, amount) in [(2, PEER, 300_000), (3, CHANNEL, 0)] {
        ledger.execute(Command::RequestInternalTransfer(channel(n, to, amount))).unwrap();
        complete_transfer(&mut ledger, n, amount, None);
    }
    assert_eq!((total(&ledger, HOUSE), node_balance(&ledger)), (998_800, 399_200));
    assert_eq!(total(&ledger, PAYER), 300_000);
    // Each was authorized with a fee of 500, which leaves room for one more max fee of 1 000.
    ledger.execute(Command::RequestInternalTransfer(channel(4, PEER, 1_000))).unwrap();
    let above = channel(5, PEER, 1_000);
    ledger.refused(Command::RequestInternalTransfer(above), ErrorCode::Budget);
    ledger.wait(86_400);
    ledger.execute(Command::RequestInternalTransfer(channel(5, PEER, 1_000))).unwrap();
}

/// The invoice can be requested again if that transfer ends without paying it.
#[test]
fn an_invoice_belongs_to_one_transfer_at_a_time() {
    let mut ledger = refilled();
    let refusal = |ledger: &TestLedger, n| {
        let again = request_transfer(ledger, n, invoiced(ledger, n, 3_600));
        let refusal = ledger.clone().execute(again).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::PaymentRequest, "{refusal}");
        refusal.reason
    };
    ledger.execute(request_transfer(&ledger, 2, invoiced(&ledger, 2, 3_600))).unwrap();
    assert_eq!(refusal(&ledger, 3), reasons::invoice_already_used(transfer(2)));
    ledger
        .execute(Command::CancelProposal { proposal: transfer_proposal(2), user: INITIATOR })
        .unwrap();
    ledger.execute(request_transfer(&ledger, 3, invoiced(&ledger, 3, 3_600))).unwrap();
    ledger.approve(transfer_proposal(3), &[ANN, BEN]);
    complete_transfer(&mut ledger, 3, 50_000, None);
    assert_eq!((total(&ledger, PAYER), node_balance(&ledger)), (249_600, 349_600));
    assert_eq!(
        refusal(&ledger, 4),
        reasons::invoice_already_used(transfer(3)),
        "also after it was paid"
    );
}

/// The invoice outlives its pruned transfer, and must still not be paid twice.
#[test]
fn a_paid_invoice_is_remembered_until_it_expires() {
    let mut ledger = refilled();
    let first = invoiced(&ledger, 2, 30 * 86_400);
    ledger.execute(request_transfer(&ledger, 2, first.clone())).unwrap();
    ledger.approve(transfer_proposal(2), &[ANN, BEN]);
    complete_transfer(&mut ledger, 2, 50_000, None);
    ledger.execute(Command::FinalizeTransfers([transfer(2)].into())).unwrap();
    wait_until_pruned(&mut ledger);
    assert!(!ledger.state.transfers.contains_key(&transfer(2)));
    let again = request_transfer(&ledger, 3, Intent { transfer: transfer(3), ..first });
    ledger.refused(again, ErrorCode::PaymentRequest);
}

/// The payment is already signed. The `chains` crate, not the domain, checks that its last
/// instruction to the gate has expired.
#[test]
fn an_unclaimed_withdrawal_expires_without_a_quorum() {
    let mut ledger = refilled();
    ledger.execute(request_transfer(&ledger, 2, invoiced(&ledger, 2, 3_600))).unwrap();
    ledger.approve(transfer_proposal(2), &[ANN, BEN]);
    authorize(&mut ledger, 2);
    ledger.execute(signed(2, 1)).unwrap();
    let transfer = transfer(2);
    let expired = AttemptsExpired { block: block(9) };
    ledger.record_gate_event(LIGHTNING, GateEventKind::Failed(transfer), "failed");
    ledger.execute(Command::ExpireAttempts { transfer, expired }).unwrap();
    assert!(ledger.state.accounts[&PAYER].active().unwrap().locked().is_zero());
    ledger.execute(request_transfer(&ledger, 3, invoiced(&ledger, 3, 3_600))).unwrap();
}

#[test]
fn an_invoice_that_expires_too_soon_for_approval_is_refused() {
    let mut ledger = refilled();
    for valid_s in [0, 59] {
        let late = request_transfer(&ledger, 2, invoiced(&ledger, 2, valid_s));
        ledger.refused(late, ErrorCode::PaymentRequest);
    }
    ledger.execute(request_transfer(&ledger, 2, invoiced(&ledger, 2, 60))).unwrap();
}

#[test]
fn the_node_pays_arbitrary_destinations_only_by_invoice() {
    let mut ledger = refilled();
    let on_chain = request_transfer(&ledger, 2, pays(2, PAYER, NODE, EXCHANGE, 1_000));
    ledger.refused(on_chain, ErrorCode::DestinationAllowlist);
    // Without an invoice, the gate would treat a payment to a node ID as opening a channel.
    let node = request_transfer(&ledger, 2, pays(2, PAYER, NODE, "02payee", 1_000));
    ledger.refused(node, ErrorCode::PaymentRequest);
}

/// An additional golden file: `golden.rs` keeps only one event of each type.
#[test]
fn golden_log_stores_an_invoice_verbatim() {
    let mut ledger = refilled();
    let events = ledger.execute(request_transfer(&ledger, 2, invoiced(&ledger, 2, 3_600))).unwrap();
    let text = String::from_utf8(events[0].encode().unwrap()).unwrap();
    same_text("transfer.requested-by-invoice.v1.txt", &text);
}

/// Observers (independent chain watchers) can't see the node's off-chain state, so they could never
/// attest it. The gate's events suffice.
#[test]
fn the_lightning_node_needs_no_attestations() {
    let mut ledger = paid_to_node().with_observers();
    receive(&mut ledger, 3, HOUSE_IN_NODE, 400_000).unwrap();
    assert_eq!(node_balance(&ledger), 400_000);
    ledger.execute(request_transfer(&ledger, 2, invoiced(&ledger, 2, 3_600))).unwrap();
    ledger.approve(transfer_proposal(2), &[ANN, BEN]);
    authorize(&mut ledger, 2);
    let expired = AttemptsExpired { block: block(9) };
    ledger.record_gate_event(LIGHTNING, GateEventKind::Failed(transfer(2)), "failed");
    ledger.execute(Command::ExpireAttempts { transfer: transfer(2), expired }).unwrap();
}

#[test]
fn an_invoices_payment_hash_is_hexadecimal() {
    let mut ledger = refilled();
    for id in [txid(7).as_str().replace('0', "A"), format!("{}\nTo: x", txid(7)), String::new()] {
        let mut intent = invoiced(&ledger, 2, 3_600);
        intent.request.as_mut().unwrap().id = id;
        ledger.refused(request_transfer(&ledger, 2, intent), ErrorCode::PaymentRequest);
    }
}
