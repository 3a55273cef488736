//! Compares every figure of the custody report, for every period, with an independent count over
//! random histories.
//!
//! A [`Bookkeeper`] plays each history, and notes what it did. It reads no journal entry and no row of
//! the read model.

use crate::{
    histories::{base_ledger, try_choice},
    periods::{DAY_S, generator, signed, summary, today},
    questions::{read_model, row},
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_chains_testkit::{
    Steps as _,
    ids::{ETH, LTC, transfer},
};
use strongroom_domain::{
    AccountId, Amount, Asset, Bytes, Command, Date, DepositId, Digest, Intent, Network, ServiceFee,
    Timestamp, Token, TransferId,
    account::AccountKind::{self, Client, House},
    deposit::{DepositSeen, HeldOutcome},
    policy::{Policy, PriceSource, ServiceFeeRules},
    proposal::{HoldDeposit, WriteOffBalance},
    screening::{Party, ScreeningCheck, ScreeningSubject, ScreeningVerdict},
    transfer::Blocked,
};
use strongroom_domain_testkit::{
    TestLedger,
    commands::{self, open_house_account},
    compliance::{
        ledger_with_sanctions_list, ledger_with_travel_rule, propose_as_compliance,
        propose_screening, read_list, record_result, require_check,
    },
    institution::{price_key, quoted},
    ledger::active_policy,
    names::{
        self, ANN, BEN, CLIENT, ETH_ACCOUNT, ETH_WALLET, HOUSE_CLIENT, HOUSE_LTC, INITIATOR,
        LTC_ACCOUNT, LTC_WALLET, address, label,
    },
    subsidies::gas_station,
};
use strongroom_projections::{
    DEPOSITS, Flow, PeriodSummary, ScreenedItem, ScreeningOutcome, ValuedAmount,
};

const DAYS: u8 = 5;
/// For how long the policy accepts a price: the day after a quote has one, and the next has none.
const PRICE_MAX_AGE_S: u64 = 2 * DAY_S;
/// The max fee of the testkit's withdrawals, in base units.
const MAX_FEE: i128 = 1_000;
const SANCTIONED: &str = "rltc1qsanctioned";

fn ltc() -> Asset {
    LTC.network.native_asset()
}

fn usdc() -> Asset {
    "ethereum-dev/usdc".parse().unwrap()
}

fn amount(units: i128) -> Amount {
    Amount::new(units.try_into().unwrap())
}

fn units(amount: Amount) -> i128 {
    amount.units().try_into().unwrap()
}

/// A history, and the notes from which its report can be computed.
struct Bookkeeper {
    ledger: TestLedger,
    random: Box<dyn FnMut() -> u8>,
    start: Date,
    flows: BTreeMap<(Asset, AccountKind, Date, Flow), i128>,
    /// LTC's prices in cents, oldest first. No other asset has any.
    quotes: Vec<(Timestamp, i128)>,
    screenings: Vec<(Date, String)>,
    /// The versions of the policy that came into force during the history, and the one before.
    policies: Vec<(Date, u64)>,
    /// The position of the log's head at the end of each day.
    heads: BTreeMap<Date, u64>,
}

fn screening_name(item: ScreenedItem, outcome: ScreeningOutcome) -> String {
    format!("{item} {outcome}")
}

impl Bookkeeper {
    /// Takes over a ledger on the day after its set-up. Its clients' balances count as deposits.
    fn new(mut ledger: TestLedger, seed: u32) -> Self {
        let set_up = today(&ledger);
        let accounts = ledger.state.accounts.values().filter_map(|account| account.active().ok());
        let flows =
            accounts.map(|own| ((own.asset, Client, set_up, Flow::Deposits), units(own.total)));
        let flows = flows.collect();
        let policies = vec![(set_up, active_policy(&ledger).version.into())];
        ledger.wait(DAY_S);
        Self {
            start: today(&ledger),
            ledger,
            random: Box::new(generator(seed)),
            flows,
            quotes: Vec::new(),
            screenings: Vec::new(),
            policies,
            heads: BTreeMap::new(),
        }
    }

    fn below(&mut self, limit: u8) -> u8 {
        (self.random)() % limit
    }

    /// Plays each day. `play` gets the day's number, from 0.
    fn play(mut self, mut play: impl FnMut(&mut Self, u8)) -> Self {
        for day in 0..DAYS {
            play(&mut self, day);
            self.heads.insert(today(&self.ledger), self.ledger.state.head.position.get());
            self.ledger.wait(DAY_S);
        }
        self
    }

    fn note(&mut self, asset: Asset, kind: AccountKind, flow: Flow, units: i128) {
        *self.flows.entry((asset, kind, today(&self.ledger), flow)).or_default() += units;
    }

    fn note_screening(&mut self, item: ScreenedItem, outcome: ScreeningOutcome) {
        self.screenings.push((today(&self.ledger), screening_name(item, outcome)));
    }

    fn change_policy(&mut self, change: impl FnOnce(&mut Policy)) {
        let mut policy = self.ledger.next_policy();
        change(&mut policy);
        self.policies.push((today(&self.ledger), policy.version.into()));
        self.ledger.pass_policy(policy);
    }
}

/// Actions that move funds.
impl Bookkeeper {
    /// Takes a step that may be refused, and infers its flows from how the accounts' balances changed.
    /// `paid` is the amount of the withdrawal that the step may confirm.
    fn observe(&mut self, paid: i128, step: impl FnOnce(&mut TestLedger)) {
        let accounts = [(LTC.account(), Client), (ETH.account(), Client), (HOUSE_LTC, House)];
        let balances = |ledger: &TestLedger| {
            accounts.map(|(id, kind)| {
                let account = ledger.state.accounts[&id].active().unwrap();
                (account.asset, kind, units(account.total), units(account.overdraft))
            })
        };
        let (before, entries) = (balances(&self.ledger), self.ledger.history.len());
        step(&mut self.ledger);
        let events = self.ledger.history.iter().skip(entries).flat_map(|entry| &entry.events);
        let kinds: BTreeSet<_> = events.map(|(_, event)| event.kind()).collect();
        for (before, after) in before.into_iter().zip(balances(&self.ledger)) {
            let ((_, _, old_total, old_overdraft), (asset, kind, total, overdraft)) =
                (before, after);
            let mut note = |flow, units| self.note(asset, kind, flow, units);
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

    /// Sees, credits or reverts one of six deposits, or advances one of six withdrawals.
    fn random_step(&mut self) {
        let what = [0, 1, 2, 21, 23, 23, 23, 23, 23, 23][usize::from(self.below(10))];
        let n = self.below(6);
        self.observe(40_000 * (1 + i128::from(n)), |ledger| drop(try_choice(ledger, what, n)));
    }

    /// Deposits LTC, moves some of it to the house account, and withdraws the rest with a service fee.
    /// The house account pays the network fee.
    fn withdraw_with_service_fee(&mut self, n: u8) {
        let (paid, fee) = (40_000 * (1 + i128::from(n)), 1 + i128::from(self.below(250)));
        let to_house = 1_000 + u128::from(self.below(250));
        self.observe(0, |ledger| ledger.receive(LTC, n, 5_000_000));
        self.observe(0, |ledger| {
            ledger.book_transfer(
                &format!("to-house-{n}"),
                &[(LTC.account(), to_house)],
                &[(HOUSE_LTC, to_house)],
            );
        });
        let intent = Intent {
            service_fee: Some(Box::new(ServiceFee { amount: amount(fee), account: HOUSE_LTC })),
            fee_account: Some(HOUSE_LTC),
            ..self.ledger.intent(LTC, n, amount(paid).units(), 1_000)
        };
        if self.ledger.request_withdrawal(intent, n).is_err() {
            // An earlier step quarantined the key.
            return;
        }
        // From the votes to the confirmation, with a network fee of 700.
        (0..5).for_each(|_| drop(try_choice(&mut self.ledger, 23, n)));
        if self.ledger.state.transfers[&transfer(n)].name() == "confirmed" {
            self.note(ltc(), Client, Flow::Withdrawals, -paid);
            self.note(ltc(), Client, Flow::ServiceFees, -fee);
            self.note(ltc(), House, Flow::ServiceFees, fee);
            self.note(ltc(), House, Flow::NetworkFees, -700);
        }
    }

    /// Deposits tokens, of which their issuer then freezes and destroys a part.
    fn lose_tokens(&mut self) {
        let (asset, lost) = (usdc(), 1 + i128::from(self.below(200)));
        let ledger = &mut self.ledger;
        let account = AccountId::derive(
            ledger.state.accounts[&ETH.account()].active().unwrap().client,
            asset,
        );
        let seen = DepositSeen { account, asset, ..ledger.deposit_seen(ETH, 99, 300) };
        let (wallet, address) = (ETH.wallet(), seen.address.clone());
        ledger.run(Command::SeeDeposit { deposit: ETH.deposit(99), seen });
        ledger.credit_deposit(ETH, 99).unwrap();
        ledger.run(Command::FreezeBalance { wallet, address: address.clone(), asset });
        let write_off =
            WriteOffBalance { wallet, address, asset, amount: amount(lost), height: 200, account };
        ledger.pass_proposal(write_off.into());
        self.note(asset, Client, Flow::Deposits, 300);
        self.note(asset, Client, Flow::WriteOffs, -lost);
    }

    /// Pays a withdrawal on a rollup, whose L1 data fee can take the network fee above the max fee.
    fn withdraw_on_rollup(&mut self, n: u8, asset: Asset) {
        let (paid, fee) =
            (5_000 + i128::from(self.below(250)), 500 + 4 * i128::from(self.below(250)));
        self.ledger.start_signing(n, ETH_WALLET, amount(paid).units());
        self.ledger.run(commands::signed(n, 1));
        let mut confirmation = commands::confirm(n, 1, amount(paid).units(), None);
        if let Command::ConfirmTransfer { confirmed, .. } = &mut confirmation {
            confirmed.fee = amount(fee);
        }
        self.ledger.run_attested(confirmation);
        self.note(asset, Client, Flow::Withdrawals, -paid);
        self.note(asset, Client, Flow::NetworkFees, -fee.min(MAX_FEE));
        self.note(asset, Client, Flow::AbsorbedFees, -(fee - MAX_FEE).max(0));
    }

    /// Quotes a price for LTC, high enough for a few litoshi to have a value.
    fn quote(&mut self) {
        let cents = 700_000_000 + 1_234_567 * i128::from(self.below(100));
        self.ledger.wait(1);
        self.quotes.push((self.ledger.now, cents));
        self.ledger.run(Command::QuotePrice(quoted(self.ledger.now, amount(cents).units())));
    }
}

/// Actions of the compliance server and its officers. `n` is unique within a history.
impl Bookkeeper {
    fn record_verdict(&mut self, about: ScreeningSubject, item: ScreenedItem) -> ScreeningVerdict {
        let (verdict, outcome) = match self.below(5) {
            0 => (ScreeningVerdict::Clear, Some(ScreeningOutcome::Cleared)),
            1 => (ScreeningVerdict::Refuse, Some(ScreeningOutcome::Blocked)),
            2 => (ScreeningVerdict::Waiting(Party::Counterparty), None),
            _ => (ScreeningVerdict::Waiting(Party::Human), Some(ScreeningOutcome::Held)),
        };
        record_result(&mut self.ledger, about, verdict);
        if let Some(outcome) = outcome {
            self.note_screening(item, outcome);
        }
        verdict
    }

    fn pass_as_officers(&mut self, command: Command) {
        let Command::Propose { proposal, .. } = command else { unreachable!() };
        self.ledger.run(command);
        self.ledger.approve(proposal, &[ANN, BEN]);
    }

    fn release(&mut self, n: u8, about: ScreeningSubject, item: ScreenedItem) {
        let check = ScreeningCheck::TravelRule;
        self.pass_as_officers(propose_screening(&self.ledger, 0x100 + u128::from(n), about, check));
        self.note_screening(item, ScreeningOutcome::Released);
    }

    fn hold(&mut self, n: u8, deposit: DepositId, asset: Asset, units: i128) {
        let (ending, outcome) = match self.below(2) {
            0 => (HeldOutcome::Returned, ScreeningOutcome::Returned),
            _ => (HeldOutcome::Seized, ScreeningOutcome::Seized),
        };
        let hold =
            HoldDeposit { deposit, ending, to: address("rltc1qsender"), record: Digest([6; 32]) };
        self.pass_as_officers(propose_as_compliance(
            &self.ledger,
            0x100 + u128::from(n),
            hold.into(),
        ));
        self.note_screening(ScreenedItem::Deposit, outcome);
        // A restricted account holds it until it is paid out.
        self.note(asset, Client, Flow::Deposits, units);
    }

    fn screen_deposit(&mut self, n: u8) {
        let (deposit, seen) = commands::seen(LTC_WALLET, n, 5_000);
        let sender =
            [Some(SANCTIONED), None, Some("rltc1qsender")][usize::from(self.below(6).min(2))];
        let seen =
            DepositSeen { source_addresses: sender.map(|sender| [address(sender)].into()), ..seen };
        let asset = seen.asset;
        self.ledger.run(Command::SeeDeposit { deposit, seen });
        self.ledger.run(Command::CreditDeposit { deposit, confirmations: 3 });
        let (about, item) = (ScreeningSubject::Deposit(deposit), ScreenedItem::Deposit);
        if sender.is_none_or(|sender| sender == SANCTIONED) {
            self.note_screening(item, ScreeningOutcome::Held);
        } else if self.record_verdict(about.clone(), item)
            == ScreeningVerdict::Waiting(Party::Human)
        {
            match self.below(3) {
                0 => self.release(n, about, item),
                _ => self.hold(n, deposit, asset, 5_000),
            }
        }
    }

    fn screen_withdrawal(&mut self, n: u8) {
        let (about, item) =
            (ScreeningSubject::Transfer(names::transfer(n)), ScreenedItem::Withdrawal);
        self.ledger.run(self.ledger.request(n, LTC_WALLET, 1_000));
        if self.record_verdict(about.clone(), item) == ScreeningVerdict::Waiting(Party::Human) {
            self.release(n, about, item);
        }
    }

    /// Orders a withdrawal to a sanctioned address, and records the refusal as the server does.
    fn block_withdrawal(&mut self, n: u8) {
        let order = label(&format!("blocked-{n}"));
        let (date, usual) = (today(&self.ledger), commands::intent(n, LTC_WALLET, 1_000));
        let intent = Intent {
            transfer: TransferId::for_order(LTC_ACCOUNT, &order, date),
            external_id: Some(order),
            destination: address(SANCTIONED),
            ..usual
        };
        let refusal = self.ledger.request_withdrawal(intent.clone(), n).unwrap_err();
        let (code, reason) = (refusal.code, refusal.reason);
        self.ledger.run(Command::BlockTransfer(Blocked {
            intent,
            is_call: false,
            fingerprint: Digest::ZERO,
            initiator: INITIATOR,
            client: CLIENT,
            code,
            reason,
        }));
        self.note_screening(ScreenedItem::Withdrawal, ScreeningOutcome::Blocked);
    }

    fn screen_address(&mut self, n: u8) {
        let (network, address) = (LTC.network, address(&format!("rltc1qwallet{n}")));
        self.record_verdict(
            ScreeningSubject::Address { network, address, client: CLIENT },
            ScreenedItem::Address,
        );
    }
}

/// The comparison with the report.
impl Bookkeeper {
    /// Values an amount at the last price that was quoted by the end of `day`, unless it had expired.
    fn value(&self, asset: Asset, units: i128, day: Date) -> Option<i128> {
        let close = day.plus(1).start();
        let quote = self.quotes.iter().rfind(|(at, _)| *at < close && asset == ltc());
        let quote = quote.filter(|(at, _)| close <= at.plus_seconds(PRICE_MAX_AGE_S));
        if units == 0 { Some(0) } else { quote.map(|(_, cents)| units * cents / 100_000_000) }
    }

    /// Returns the notes about some accounts, as their day, flow and units.
    fn notes(&self, asset: Asset, kind: AccountKind) -> impl Iterator<Item = (Date, Flow, i128)> {
        let own = self.flows.iter().filter(move |(key, _)| (key.0, key.1) == (asset, kind));
        own.map(|((_, _, day, flow), units)| (*day, *flow, *units))
    }

    fn balance(&self, asset: Asset, kind: AccountKind, day: Date) -> (i128, Option<i128>) {
        let posted =
            self.notes(asset, kind).filter(|note| note.0 <= day && note.1 != Flow::AbsorbedFees);
        let units = posted.map(|note| note.2).sum();
        (units, self.value(asset, units, day))
    }

    fn assert_statement(
        &self,
        report: &PeriodSummary,
        asset: Asset,
        kind: AccountKind,
        [first, last]: [Date; 2],
    ) {
        let Some(report) = report.assets.get(&asset).map(|history| history.roll_forward(kind))
        else {
            assert!(
                self.notes(asset, kind)
                    .all(|(day, _, units)| units == 0 || !(first..=last).contains(&day))
            );
            assert_eq!(self.balance(asset, kind, last).0, 0);
            return;
        };
        let line = |(units, value): (i128, Option<i128>)| ValuedAmount {
            amount: signed(units),
            value: value.map(signed),
        };
        let [opening, closing] = [first.minus(1), last].map(|day| self.balance(asset, kind, day));
        assert_eq!(
            [report.opening, report.closing],
            [opening, closing].map(line),
            "{asset} {kind:?}"
        );
        let mut price_change = closing.1.zip(opening.1).map(|(closing, opening)| closing - opening);
        for flow in Flow::ALL {
            let notes = || {
                self.notes(asset, kind)
                    .filter(|note| note.1 == flow && (first..=last).contains(&note.0))
            };
            let value = notes().map(|(day, _, units)| self.value(asset, units, day)).sum();
            assert_eq!(
                report.flow(flow),
                line((notes().map(|note| note.2).sum(), value)),
                "{asset} {kind:?} {flow:?}"
            );
            if flow != Flow::AbsorbedFees {
                price_change = price_change.zip(value).map(|(rest, value)| rest - value);
            }
        }
        assert_eq!(report.price_change(), price_change.map(signed), "{asset} {kind:?}");
    }

    fn assert_period(&self, report: &PeriodSummary, [first, last]: [Date; 2]) {
        let assets: BTreeSet<_> = self.flows.keys().map(|key| key.0).collect();
        assert!(report.assets.keys().all(|asset| assets.contains(asset)));
        for asset in assets {
            self.assert_statement(report, asset, Client, [first, last]);
            self.assert_statement(report, asset, House, [first, last]);
            // An overdraft raises an account's balance, but brings no funds.
            let notes = self.notes(asset, Client).chain(self.notes(asset, House));
            let held = notes
                .filter(|note| note.0 <= last && note.1 != Flow::Overdrafts)
                .map(|note| note.2);
            let reported = report.assets.get(&asset).map_or(signed(0), |history| history.held);
            assert_eq!(reported, signed(held.sum::<i128>().max(0)), "{asset}");
        }

        let mut screenings = BTreeMap::new();
        for (_, name) in self.screenings.iter().filter(|(day, _)| (first..=last).contains(day)) {
            *screenings.entry(name.clone()).or_default() += 1;
        }
        let counts = report.screenings.iter();
        let counts =
            counts.map(|count| (screening_name(count.screened, count.outcome), count.results));
        assert_eq!(counts.collect::<BTreeMap<_, _>>(), screenings);

        let at_open = self.policies.iter().rposition(|(day, _)| *day < first).unwrap();
        let policies = self.policies[at_open..].iter().filter(|(day, _)| *day <= last).rev();
        let reported = report
            .policies
            .iter()
            .map(|policy| (Date::from_timestamp(policy.since), policy.version));
        assert_eq!(reported.collect::<Vec<_>>(), policies.copied().collect::<Vec<_>>());
        assert_eq!(report.last_entry, self.heads[&last]);
    }

    async fn assert_every_period(&self) {
        let (projections, _directory) = read_model(&self.ledger).await;
        for first in 0..u64::from(DAYS) {
            for last in first..u64::from(DAYS) {
                let [first, last] = [first, last].map(|day| self.start.plus(day));
                self.assert_period(
                    &summary(&projections, first, last, self.ledger.now),
                    [first, last],
                );
            }
        }
    }

    fn flows_seen(&self) -> impl Iterator<Item = Flow> {
        self.flows.iter().filter(|(_, units)| **units != 0).map(|(key, _)| key.3)
    }
}

/// Deposits, withdrawals and reorgs on two networks, with service fees, a write-off and gaps in the
/// prices.
fn exchange_history(seed: u32) -> Bookkeeper {
    let mut books = Bookkeeper::new(base_ledger(), seed);
    books.ledger.run(open_house_account(HOUSE_LTC, HOUSE_CLIENT, ltc()));
    books.change_policy(|policy| {
        let rules = ServiceFeeRules {
            account: HOUSE_LTC,
            max_fee: amount(250),
            min_withdrawal: amount(5_000),
        };
        policy.service_fees.insert(ltc(), rules);
        policy.gas_station.insert(LTC.network, gas_station(HOUSE_LTC));
        let id = "erc20:0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359".parse().unwrap();
        policy
            .tokens
            .0
            .insert(usdc(), Token { id, decimals: 6, min_sweep: amount(100), closed: false });
        let key = Bytes(price_key().verifying_key().to_bytes().to_vec());
        policy.prices =
            Some(PriceSource { key, currency: label("usd"), max_age_s: PRICE_MAX_AGE_S });
    });
    let day_of_loss = books.below(DAYS);
    books.play(|books, day| {
        (0..books.below(3)).for_each(|_| books.quote());
        if books.below(2) == 0 {
            books.withdraw_with_service_fee(10 + 2 * day);
        }
        (0..50).for_each(|_| books.random_step());
        if day == day_of_loss {
            books.lose_tokens();
        }
        if books.below(3) == 0 {
            books.change_policy(|_| ());
        }
    })
}

fn rollup_history(seed: u32) -> Bookkeeper {
    let ledger = TestLedger::on(Network::OPTIMISM_SEPOLIA).with_observers();
    let asset = ledger.state.accounts[&ETH_ACCOUNT].active().unwrap().asset;
    Bookkeeper::new(ledger, seed).play(|books, day| {
        (0..books.below(3)).for_each(|n| books.withdraw_on_rollup(1 + 2 * day + n, asset));
    })
}

fn screening_history(seed: u32) -> Bookkeeper {
    let mut ledger = ledger_with_sanctions_list();
    require_check(&mut ledger, "travel_rule", ScreeningCheck::TravelRule);
    Bookkeeper::new(ledger, seed).play(|books, day| {
        read_list(&mut books.ledger, &[SANCTIONED][..usize::from(day == 0)]);
        for n in (10 + 10 * day..).take(10) {
            match books.below(8) {
                0 => books.block_withdrawal(n),
                1 => books.screen_address(n),
                2 | 3 => books.screen_withdrawal(n),
                _ => books.screen_deposit(n),
            }
        }
    })
}

#[tokio::test]
async fn every_amount_and_value_matches_an_independent_count() {
    let (mut flows, mut is_priced) = (BTreeSet::new(), BTreeSet::new());
    for books in (1..=6).map(exchange_history).chain([rollup_history(7)]) {
        books.assert_every_period().await;
        flows.extend(books.flows_seen());
        let days = books
            .heads
            .keys()
            .filter(|day| books.quotes.first().is_some_and(|(at, _)| *at < day.start()));
        is_priced.extend(days.map(|day| books.value(ltc(), 1, *day).is_some()));
    }
    assert_eq!(flows, Flow::ALL.into(), "the histories must have every flow");
    assert_eq!(is_priced.len(), 2, "and both current and expired prices");
}

#[tokio::test]
async fn every_screening_figure_matches_an_independent_count() {
    let mut seen = BTreeSet::new();
    for books in (1..=3).map(screening_history) {
        books.assert_every_period().await;
        seen.extend(books.screenings.into_iter().map(|(_, name)| name));
    }
    for outcome in ScreeningOutcome::ALL {
        assert!(seen.contains(&screening_name(ScreenedItem::Deposit, *outcome)), "{seen:?}");
    }
}

#[tokio::test]
async fn a_return_that_becomes_a_seizure_is_reported_as_seized() {
    let mut ledger = ledger_with_travel_rule();
    let (deposit, seen) = commands::seen(LTC_WALLET, 9, 5_000);
    ledger.run(Command::SeeDeposit { deposit, seen });
    ledger.run(Command::CreditDeposit { deposit, confirmations: 3 });
    for (n, ending) in [(1, HeldOutcome::Returned), (2, HeldOutcome::Seized)] {
        let hold =
            HoldDeposit { deposit, ending, to: address("rltc1qsender"), record: Digest([6; 32]) };
        let proposed = propose_as_compliance(&ledger, 0x100 + n, hold.into());
        let Command::Propose { proposal, .. } = proposed else { unreachable!() };
        ledger.run(proposed);
        ledger.approve(proposal, &[ANN, BEN]);
    }
    let (projections, _directory) = read_model(&ledger).await;
    assert_eq!(row(&projections, &DEPOSITS, deposit).text("state"), "seized");
}
