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
    Amount, Bytes, Command, Date, Timestamp, Tokens, account::AccountKind, policy::PriceSource,
    pool_coverage,
};
use strongroom_domain_testkit::{
    TestLedger,
    institution::{price_key, quoted},
    names::label,
};
use strongroom_projections::{
    DateRange, Flow, PeriodSummary, PoolClosing, Projections, SignedAmount, ValuationBasis,
};

pub(crate) const DAY_S: u64 = 86_400;
const ONE_LTC: u128 = 100_000_000;

pub(crate) fn today(ledger: &TestLedger) -> Date {
    Date::from_timestamp(ledger.now)
}

pub(crate) fn summary(
    projections: &Projections,
    first: Date,
    last: Date,
    now: Timestamp,
) -> PeriodSummary {
    let tokens = Tokens::default();
    let basis = ValuationBasis { currency: Some("usd".to_owned()), tokens, now };
    projections.view(|view| view.period(DateRange { first, last }, &basis)).unwrap()
}

/// Returns a linear congruential generator, so that every run uses the same histories.
pub(crate) fn generator(mut number: u32) -> impl FnMut() -> u8 {
    move || {
        number = number.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        number.to_be_bytes()[0]
    }
}

pub(crate) fn signed(units: i128) -> SignedAmount {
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
