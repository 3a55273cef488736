//! Tests the data of reports over ranges of days: roll-forwards (opening balance, plus flows,
//! equals closing balance) and closing prices.

use crate::{
    histories::{base_ledger, try_choice},
    questions::{four_transfers, read_model},
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_chains_testkit::{
    Steps as _,
    ids::{ETH, LTC},
    scenario::move_to_house,
};
use strongroom_domain::{
    AccountId, Amount, Asset, Bytes, Command, Date, Intent, Network, ServiceFee, Timestamp, Token,
    Tokens,
    account::AccountKind,
    deposit::DepositSeen,
    policy::{PriceSource, ServiceFeeRules},
    pool_coverage,
    proposal::WriteOffFrozenBalance,
};
use strongroom_domain_testkit::{
    TestLedger,
    commands::{self, open_house_account},
    institution::{price_key, quoted},
    names::{ETH_WALLET, HOUSE_CLIENT, HOUSE_LTC, label},
    subsidies::gas_station,
};
use strongroom_projections::{
    DateRange, Flow, PeriodSummary, PoolClosing, Projections, RollForward, SignedAmount,
    ValuationBasis, ValuedAmount,
};

const DAY_S: u64 = 86_400;
const ONE_LTC: u128 = 100_000_000;

fn today(ledger: &TestLedger) -> Date {
    Date::from_timestamp(ledger.now)
}

fn summary(projections: &Projections, first: Date, last: Date, now: Timestamp) -> PeriodSummary {
    let tokens = Tokens::default();
    let basis = ValuationBasis { currency: Some("usd".to_owned()), tokens, now };
    projections.view(|view| view.period(DateRange { first, last }, &basis)).unwrap()
}

/// Returns a linear congruential generator, so that every run uses the same histories.
fn generator(mut number: u32) -> impl FnMut() -> u8 {
    move || {
        number = number.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        number.to_be_bytes()[0]
    }
}

fn signed(units: i128) -> SignedAmount {
    units.to_string().parse().unwrap()
}

/// Returns the pools' current balances according to the domain's state. What wallets hold is derived
/// from the accounts, because these histories' transactions have made-up change outputs.
fn pool_balances(ledger: &TestLedger) -> Vec<PoolClosing> {
    let all = pool_coverage(&ledger.state).into_iter().map(|((pool, asset), coverage)| {
        let (owed, house) = (coverage.clients.total, coverage.house.total);
        let overdrafts = coverage.clients.overdraft.saturating_add(coverage.house.overdraft);
        let held = owed.saturating_add(house).saturating_sub(overdrafts);
        PoolClosing { pool, asset, held, owed, house }
    });
    all.filter(|pool| [pool.held, pool.owed, pool.house] != [Amount::ZERO; 3]).collect()
}

#[test]
fn presets_follow_the_calendar() {
    let text = |range: DateRange| format!("{} {}", range.first, range.last);
    for (today, last_month, last_quarter, to_date) in [
        ("2026-12-31", "2026-11-01 2026-11-30", "2026-07-01 2026-09-30", "2026-10-01 2026-12-31"),
        ("2027-01-01", "2026-12-01 2026-12-31", "2026-10-01 2026-12-31", "2027-01-01 2027-01-01"),
        ("2028-03-15", "2028-02-01 2028-02-29", "2027-10-01 2027-12-31", "2028-01-01 2028-03-15"),
    ] {
        let today = today.parse().unwrap();
        assert_eq!(text(DateRange::last_month(today)), last_month);
        assert_eq!(text(DateRange::last_quarter(today)), last_quarter);
        assert_eq!(text(DateRange::quarter_to_date(today)), to_date);
    }
}

#[test]
fn signed_amounts_are_formatted_exactly() {
    assert_eq!(signed(-5).with_decimals(8), "-0.00000005");
    assert_eq!(signed(1_200).with_decimals(2), "12.00");
    assert_eq!(signed(7).with_decimals(0), "7");
}

/// The closing balances are compared with the domain's state, which shares no code with the
/// projections.
#[tokio::test]
async fn opening_plus_flows_equals_closing_in_every_period() {
    let mut next = generator(7);
    let mut seen = BTreeSet::new();
    for _ in 0..6 {
        let mut ledger = base_ledger();
        let (mut days, mut pools) = (BTreeMap::new(), BTreeMap::new());
        for _ in 0..4 {
            for _ in 0..70 {
                // These actions of `try_choice` see, credit and revert deposits, and advance
                // transfers. None of them waits, so all 70 fall on the same day.
                let what = [0, 1, 2, 21, 23, 23, 23, 23, 23, 23][usize::from(next() % 10)];
                drop(try_choice(&mut ledger, what, next() % 6));
            }
            let totals = [LTC, ETH].map(|ids| {
                (
                    ids.network.native_asset(),
                    ledger.state.accounts[&ids.account()].active().unwrap().total,
                )
            });
            days.insert(today(&ledger), (totals, ledger.state.head.position.get()));
            pools.insert(today(&ledger), pool_balances(&ledger));
            ledger.wait(DAY_S);
        }
        let (projections, _directory) = read_model(&ledger).await;
        for (day, expected) in pools {
            assert_eq!(projections.view(|view| view.pools_on(day)).unwrap(), expected);
        }
        for first in days.keys() {
            for (last, (totals, head)) in days.range(first..) {
                let summary = summary(&projections, *first, *last, ledger.now);
                assert_eq!(summary.last_entry, *head);
                for (asset, total) in totals {
                    let Some(history) = summary.assets.get(asset) else {
                        assert!(total.is_zero());
                        continue;
                    };
                    let report = history.roll_forward(AccountKind::Client);
                    assert_eq!(report.closing.amount, (*total).into());
                    assert!(report.unexplained().is_zero(), "{report:?}");
                    seen.extend(
                        Flow::ALL.into_iter().filter(|flow| !report.flow(*flow).amount.is_zero()),
                    );
                }
            }
        }
    }
    let expected = [Flow::Deposits, Flow::Withdrawals, Flow::NetworkFees, Flow::Reversals];
    assert!(seen.is_superset(&expected.into()), "{seen:?}");
}

/// What a bookkeeper notes who sees only the accounts' balances and what kind of action changed them.
type Tally = BTreeMap<(Date, Asset, AccountKind, Flow), i128>;

/// Returns the total and the overdraft of the accounts of each asset and kind.
fn account_balances(ledger: &TestLedger) -> BTreeMap<(Asset, AccountKind), [i128; 2]> {
    let accounts = [
        (LTC.account(), LTC.network.native_asset(), AccountKind::Client),
        (ETH.account(), ETH.network.native_asset(), AccountKind::Client),
        (HOUSE_LTC, LTC.network.native_asset(), AccountKind::House),
    ];
    let balances = accounts.into_iter().map(|(id, asset, kind)| {
        let account = ledger.state.accounts[&id].active().unwrap();
        let units = |amount: Amount| amount.to_string().parse().unwrap();
        ((asset, kind), [account.total, account.overdraft].map(units))
    });
    balances.collect()
}

/// Takes one step, and notes its flows without reading any journal entry. `paid` is the amount of
/// the withdrawal that the step may confirm.
fn tally_step(
    ledger: &mut TestLedger,
    tally: &mut Tally,
    paid: i128,
    step: impl FnOnce(&mut TestLedger),
) {
    let (before, entries) = (account_balances(ledger), ledger.history.len());
    step(ledger);
    let events = ledger.history.iter().skip(entries).flat_map(|recorded| &recorded.events);
    let kinds: BTreeSet<_> = events.map(|(_, event)| event.kind()).collect();
    for ((asset, kind), [total, overdraft]) in account_balances(ledger) {
        let [old_total, old_overdraft] = before[&(asset, kind)];
        let mut note =
            |flow, units| *tally.entry((today(ledger), asset, kind, flow)).or_default() += units;
        let net = (total - old_total) - (overdraft - old_overdraft);
        note(Flow::Overdrafts, overdraft - old_overdraft);
        if kinds.contains("deposit.credited") {
            note(Flow::Deposits, net);
        } else if kinds.contains("deposit.reverted") || kinds.contains("transfer.reverted") {
            note(Flow::Reversals, net);
        } else if kinds.contains("transfer.confirmed") && net != 0 {
            note(Flow::Withdrawals, -paid);
            note(Flow::NetworkFees, net + paid);
        } else if kinds.contains("transfer.failed") {
            note(Flow::NetworkFees, net);
        } else {
            note(Flow::BookTransfers, net);
        }
    }
}

/// Plays five days of random actions, and returns their tally.
fn random_days(ledger: &mut TestLedger, next: &mut impl FnMut() -> u8) -> Tally {
    let mut tally = Tally::new();
    ledger.run(open_house_account(HOUSE_LTC, HOUSE_CLIENT, LTC.network.native_asset()));
    for day in 0..5 {
        for _ in 0..50 {
            let (what, n) =
                ([0, 1, 2, 21, 23, 23, 23, 23, 23, 23][usize::from(next() % 10)], next() % 6);
            let paid = 40_000 * (1 + i128::from(n));
            tally_step(ledger, &mut tally, paid, |ledger| drop(try_choice(ledger, what, n)));
        }
        let client = ledger.state.accounts[&LTC.account()].active().unwrap();
        let units = 1 + u128::from(next());
        if client.available() >= Amount::new(units) {
            let legs = [[(LTC.account(), units)], [(HOUSE_LTC, units)]];
            tally_step(ledger, &mut tally, 0, |ledger| {
                ledger.book_transfer(&format!("day-{day}"), &legs[0], &legs[1]);
            });
        }
        ledger.wait(DAY_S);
    }
    tally
}

#[tokio::test]
async fn every_line_of_the_report_matches_an_independent_tally() {
    let mut next = generator(11);
    let mut seen = BTreeSet::new();
    for _ in 0..6 {
        let mut ledger = base_ledger();
        let start = today(&ledger);
        let tally = random_days(&mut ledger, &mut next);
        let (projections, _directory) = read_model(&ledger).await;
        let periods = (0..5)
            .flat_map(|first| (first..5).map(move |last| (start.plus(first), start.plus(last))));
        for (first, last) in periods {
            let summary = summary(&projections, first, last, ledger.now);
            for (asset, kind) in account_balances(&ledger).into_keys() {
                let sum = |is_wanted: &dyn Fn(Date, Flow) -> bool| {
                    let own = tally.iter().filter(|((day, its_asset, its_kind, flow), _)| {
                        (*its_asset, *its_kind) == (asset, kind) && is_wanted(*day, *flow)
                    });
                    signed(own.map(|(_, units)| units).sum())
                };
                let report = summary.assets.get(&asset).map(|history| history.roll_forward(kind));
                let read = |line: &dyn Fn(&RollForward) -> ValuedAmount| {
                    report.as_ref().map_or(SignedAmount::ZERO, |report| line(report).amount)
                };
                assert_eq!(read(&|report| report.opening), sum(&|day, _| day < first));
                assert_eq!(read(&|report| report.closing), sum(&|day, _| day <= last));
                for flow in Flow::ALL {
                    let expected = sum(&|day, its| its == flow && (first..=last).contains(&day));
                    assert_eq!(
                        read(&|report| report.flow(flow)),
                        expected,
                        "{asset} {kind:?} {flow:?}"
                    );
                    seen.extend((!expected.is_zero()).then_some(flow));
                }
            }
        }
    }
    // The tests below cover these.
    let rare = [Flow::ServiceFees, Flow::WriteOffs, Flow::AbsorbedFees];
    assert!(Flow::ALL.iter().all(|flow| seen.contains(flow) || rare.contains(flow)), "{seen:?}");
}

#[tokio::test]
async fn own_funds_and_overdrafts_have_their_own_lines() {
    let mut ledger = base_ledger();
    ledger.receive(LTC, 1, 500_000);
    ledger.wait(DAY_S);
    let first = today(&ledger);
    move_to_house(&mut ledger, 400_000);
    ledger.run(Command::RevertDeposit { deposit: LTC.deposit(1) });
    ledger.wait(DAY_S);
    ledger.receive(LTC, 3, 300_000);
    let (projections, _directory) = read_model(&ledger).await;
    let summary = summary(&projections, first, today(&ledger), ledger.now);
    let history = &summary.assets[&LTC.network.native_asset()];

    let clients = history.roll_forward(AccountKind::Client);
    let flows = [Flow::Deposits, Flow::BookTransfers, Flow::Reversals, Flow::Overdrafts];
    assert_eq!(
        flows.map(|flow| clients.flow(flow).amount),
        [300_000, -400_000, -500_000, 100_000].map(signed)
    );
    assert_eq!([clients.opening.amount, clients.closing.amount], [500_000, 0].map(signed));
    let house = history.roll_forward(AccountKind::House);
    assert_eq!([house.closing.amount, history.held], [400_000, 300_000].map(signed));
    assert!(clients.unexplained().is_zero() && house.unexplained().is_zero());
}

/// Returns today's nonzero lines of the report for an asset and a kind of account.
async fn lines_of_today(ledger: &TestLedger, asset: Asset, kind: AccountKind) -> Vec<(Flow, i128)> {
    let (projections, _directory) = read_model(ledger).await;
    let summary = summary(&projections, today(ledger), today(ledger), ledger.now);
    let report = summary.assets[&asset].roll_forward(kind);
    assert!(report.unexplained().is_zero(), "{report:?}");
    let lines =
        Flow::ALL.map(|flow| (flow, report.flow(flow).amount.with_decimals(0).parse().unwrap()));
    lines.into_iter().filter(|(_, units)| *units != 0).collect()
}

#[tokio::test]
async fn a_service_fee_moves_from_the_clients_lines_to_the_institutions() {
    let (mut ledger, asset) = (base_ledger(), LTC.network.native_asset());
    ledger.receive(LTC, 1, 500_000);
    move_to_house(&mut ledger, 10_000);
    ledger.wait(DAY_S);
    let mut policy = ledger.next_policy();
    let (account, amount) = (HOUSE_LTC, Amount::new(250));
    let rules = ServiceFeeRules { account, max_fee: amount, min_withdrawal: Amount::new(5_000) };
    policy.service_fees.insert(asset, rules);
    policy.gas_station.insert(LTC.network, gas_station(account));
    ledger.pass_policy(policy);
    let service_fee = Some(Box::new(ServiceFee { amount, account }));
    let intent =
        Intent { service_fee, fee_account: Some(account), ..ledger.intent(LTC, 0, 40_000, 1_000) };
    ledger.request_withdrawal(intent, 0).unwrap();
    // From the votes to the confirmation, with a network fee of 700.
    (0..5).for_each(|_| drop(try_choice(&mut ledger, 23, 0).unwrap()));

    let paid = [(Flow::Withdrawals, -40_000), (Flow::ServiceFees, -250)];
    let earned = [(Flow::NetworkFees, -700), (Flow::ServiceFees, 250)];
    assert_eq!(lines_of_today(&ledger, asset, AccountKind::Client).await, paid);
    assert_eq!(lines_of_today(&ledger, asset, AccountKind::House).await, earned);
}

/// A rollup's L1 data fee can take the network fee above the max fee, which is 1,000 here.
#[tokio::test]
async fn a_fee_above_the_max_fee_is_absorbed() {
    let network = Network::OPTIMISM_SEPOLIA;
    let mut ledger = TestLedger::on(network).with_observers();
    ledger.start_signing(1, ETH_WALLET, 5_000);
    ledger.run(commands::signed(1, 1));
    let mut confirmation = commands::confirm(1, 1, 5_000, None);
    if let Command::ConfirmTransfer { confirmed, .. } = &mut confirmation {
        confirmed.fee = Amount::new(1_200);
    }
    ledger.run_attested(confirmation);
    let lines = lines_of_today(&ledger, network.native_asset(), AccountKind::Client).await;
    assert_eq!(lines[2..], [(Flow::NetworkFees, -1_000), (Flow::AbsorbedFees, -200)]);
}

#[tokio::test]
async fn tokens_that_their_issuer_destroyed_are_written_off() {
    let mut ledger = base_ledger();
    let asset: Asset = "ethereum-dev/usdc".parse().unwrap();
    let mut policy = ledger.next_policy();
    let id = "erc20:0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359".parse().unwrap();
    let token = Token { id, decimals: 6, min_sweep: Amount::new(100), closed: false };
    policy.tokens.0.insert(asset, token);
    ledger.pass_policy(policy);
    let client = ledger.state.accounts[&ETH.account()].active().unwrap().client;
    let account = AccountId::derive(client, asset);
    let seen = DepositSeen { account, asset, ..ledger.deposit_seen(ETH, 1, 100) };
    let (wallet, address) = (ETH.wallet(), seen.address.clone());
    ledger.run(Command::SeeDeposit { deposit: ETH.deposit(1), seen });
    ledger.credit_deposit(ETH, 1).unwrap();
    ledger.run(Command::FreezeBalance { wallet, address: address.clone(), asset });
    let amount = Amount::new(60);
    let write_off = WriteOffFrozenBalance { wallet, address, asset, amount, height: 20, account };
    ledger.pass_proposal(write_off.into());
    let lines = lines_of_today(&ledger, asset, AccountKind::Client).await;
    assert_eq!(lines, [(Flow::Deposits, 100), (Flow::WriteOffs, -60)]);
}

#[tokio::test]
async fn flows_are_valued_at_closing_prices_and_a_stale_price_is_unknown() {
    let mut ledger = base_ledger();
    let mut policy = ledger.next_policy();
    let key = Bytes(price_key().verifying_key().to_bytes().to_vec());
    policy.prices = Some(PriceSource { key, currency: label("usd"), max_age_s: 2 * DAY_S });
    ledger.pass_policy(policy);
    let quote = |ledger: &mut TestLedger, cents| {
        ledger.wait(1);
        ledger.run(Command::QuotePrice(quoted(ledger.now, cents)));
    };
    let eve = today(&ledger);
    quote(&mut ledger, 10_000);
    ledger.receive(LTC, 1, ONE_LTC);
    ledger.wait(DAY_S);
    quote(&mut ledger, 11_000);
    ledger.receive(LTC, 3, 2 * ONE_LTC);
    quote(&mut ledger, 12_000);
    ledger.wait(5 * DAY_S);
    let (projections, _directory) = read_model(&ledger).await;
    let read = |days| summary(&projections, eve.plus(1), eve.plus(days), ledger.now).assets;

    // The second day has no quote, but the first day's is still valid at its close.
    let report = read(2)[&LTC.network.native_asset()].roll_forward(AccountKind::Client);
    let values = [report.opening, report.flow(Flow::Deposits), report.closing];
    assert_eq!(values.map(|line| line.value.unwrap()), [10_000, 24_000, 36_000].map(signed));
    assert_eq!(report.price_change(), Some(signed(2_000)));

    let history = &read(3)[&LTC.network.native_asset()];
    assert_eq!(history.price(eve.plus(2)), Some(Amount::new(12_000)));
    let report = history.roll_forward(AccountKind::Client);
    assert_eq!((report.closing.value, report.price_change()), (None, None));
}

#[tokio::test]
async fn intervals_within_a_day_add_up_to_its_totals() {
    let mut ledger = four_transfers();
    let earlier = ledger.now;
    ledger.wait(60);
    move_to_house(&mut ledger, 400_000);
    let (later, day) = (ledger.now, today(&ledger));
    let (projections, _directory) = read_model(&ledger).await;
    let interval_start = |time: Timestamp| if time <= earlier { earlier } else { later };
    let intraday = projections.view(|view| view.intraday(interval_start)).unwrap().unwrap();

    let asset = LTC.network.native_asset();
    assert_eq!(intraday.client_flows(asset, earlier), [1_000_000, 100_000].map(signed));
    assert_eq!(intraday.balances(asset, earlier), [899_300, 0].map(signed));
    assert_eq!(intraday.client_flows(asset, later), [SignedAmount::ZERO; 2]);
    let daily = &summary(&projections, day, day, later).assets[&asset];
    let closing = [AccountKind::Client, AccountKind::House].map(|kind| daily.balance(kind, day));
    assert_eq!(intraday.balances(asset, later), closing.map(|balance| balance.amount));
}
