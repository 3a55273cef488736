//! Prices and daily totals, from which reports are computed.

use crate::{
    Projection, RunningTotal, Sides, TypedRow as _,
    typed::{one_of, row},
};
use strongroom_domain::{
    Amount, Asset, Date, Pool, Timestamp, account::AccountKind, policy::Label,
};

/// The last quote per asset, currency and UTC day.
pub static CLOSING_PRICES: Projection = Projection {
    name: "closing_prices",
    row: "closing_price",
    description: "The last reference price of each day (UTC), by asset and currency. A day without a quote has \
                  no row.",
    key: &[ClosingPriceRow::asset.name, ClosingPriceRow::currency.name, ClosingPriceRow::day.name],
    owner: None,
    columns: ClosingPriceRow::COLUMNS,
};

row! {
    /// A row of [`CLOSING_PRICES`].
    pub struct ClosingPriceRow in CLOSING_PRICES {
        /// The asset that is priced.
        asset: Asset,
        /// The currency of the price.
        currency: Label [example("usd")],
        /// The day, in UTC.
        day: Date,
        /// The price of one whole unit of the asset, in the currency's smallest unit, such as
        /// cents.
        minor_units: Amount,
        /// When the asset had this price, by the clock of the price's source.
        at: Timestamp,
        /// For how many seconds the policy in force accepted this price.
        max_age_s: u64,
    }
}

/// The flows and the closing balance of all client or all house accounts, per UTC day and asset.
pub static DAILY_FLOWS: Projection = Projection {
    name: "daily_flows",
    row: "daily_flow",
    description: "What changed the balances of all client accounts, or of all house accounts, on each day (UTC), \
                  by asset. Credits increase the balances. A flow is null if the day had none, and a day without \
                  postings has no row.",
    key: &[DailyFlowRow::asset.name, DailyFlowRow::account_kind.name, DailyFlowRow::day.name],
    owner: None,
    columns: DailyFlowRow::COLUMNS,
};

row! {
    /// A row of [`DAILY_FLOWS`].
    pub struct DailyFlowRow in DAILY_FLOWS {
        /// The asset. NFTs count toward their collection.
        asset: Asset,
        /// `house`: the institution's own funds.
        account_kind: AccountKind,
        /// The day, in UTC.
        day: Date,
        /// The sum of the accounts' balances at the end of the day.
        closing: RunningTotal,
        /// Credited deposits.
        deposits: Option<Sides>,
        /// Confirmed withdrawals, without their fees.
        withdrawals: Option<Sides>,
        /// Network fees that were charged to the accounts.
        network_fees: Option<Sides>,
        /// Service fees that the accounts paid or collected, and their refunds.
        service_fees: Option<Sides>,
        /// Book transfers to and from the accounts.
        book_transfers: Option<Sides>,
        /// Deposits and withdrawals that a reorg reverted.
        reversals: Option<Sides>,
        /// Frozen tokens that their issuer destroyed.
        write_offs: Option<Sides>,
        /// New overdrafts (credits) and their repayments (debits).
        overdrafts: Option<Sides>,
        /// Network fees of these accounts' transfers that the institution bore. They change no
        /// balance.
        absorbed_fees: Option<Sides>,
    }
}

/// The number of screening results per UTC day, subject and outcome.
pub static DAILY_SCREENINGS: Projection = Projection {
    name: "daily_screenings",
    row: "daily_screening",
    description: "How many screening results were recorded on each day (UTC). A deposit or withdrawal has a \
                  result for each check that the policy requires, and for a match with a sanctions list.",
    key: &[
        DailyScreeningRow::day.name,
        DailyScreeningRow::screened.name,
        DailyScreeningRow::outcome.name,
    ],
    owner: None,
    columns: DailyScreeningRow::COLUMNS,
};

row! {
    /// A row of [`DAILY_SCREENINGS`].
    pub struct DailyScreeningRow in DAILY_SCREENINGS {
        /// The day, in UTC.
        day: Date,
        /// What was screened.
        screened: ScreenedItem,
        /// `cleared`: by the compliance server. `held`: for compliance officers. `released`: by
        /// compliance officers. `blocked`: by either. `returned`, `seized`: officers decided so
        /// about a held deposit.
        outcome: ScreeningOutcome,
        /// The number of results.
        results: u64,
    }
}

one_of! {
    /// What a screening result is about.
    pub enum ScreenedItem {
        Deposit = "deposit",
        Withdrawal = "withdrawal",
        Address = "address",
    }
}

one_of! {
    /// How a screening ended, as the custody report counts it.
    pub enum ScreeningOutcome {
        Cleared = "cleared",
        Held = "held",
        Released = "released",
        Blocked = "blocked",
        Returned = "returned",
        Seized = "seized",
    }
}

/// Custody balances per UTC day and asset. Days without postings have no row.
pub static DAILY_BALANCES: Projection = Projection {
    name: "daily_balances",
    row: "daily_balance",
    description: "What wallets held at the end of each day (UTC) according to the books, by asset. A day on which \
                  nothing was booked has no row: the balances of the day before are still true.",
    key: &[DailyBalanceRow::day.name, DailyBalanceRow::asset.name],
    owner: None,
    columns: DailyBalanceRow::COLUMNS,
};

row! {
    /// A row of [`DAILY_BALANCES`].
    pub struct DailyBalanceRow in DAILY_BALANCES {
        /// The day, in UTC.
        day: Date [filterable],
        /// What is held: a network and a currency on it.
        asset: Asset [filterable],
        /// How much all wallets held at the end of the day.
        held: RunningTotal,
        /// How much more went out than the books had. Above 0 only after a reorg took back a
        /// deposit that was paid out already.
        shortfall: RunningTotal,
        /// How much came in. What wallets sent to each other doesn't count.
        received: RunningTotal,
        /// How much went out, with network fees.
        sent: RunningTotal,
    }
}

/// The ledger balances of each pool, per UTC day and asset.
pub static DAILY_POOL_BALANCES: Projection = Projection {
    name: "daily_pool_balances",
    row: "daily_pool_balance",
    description: "Everything that was booked in each pool up to the end of each day (UTC), by asset. A day without \
                  postings has no row.",
    key: &[
        DailyPoolBalanceRow::pool.name,
        DailyPoolBalanceRow::asset.name,
        DailyPoolBalanceRow::day.name,
    ],
    owner: None,
    columns: DailyPoolBalanceRow::COLUMNS,
};

row! {
    /// A row of [`DAILY_POOL_BALANCES`].
    pub struct DailyPoolBalanceRow in DAILY_POOL_BALANCES {
        /// `omnibus`, `house`, or `dedicated:` followed by the client's ID.
        pool: Pool,
        /// The asset. NFTs count toward their collection.
        asset: Asset,
        /// The day, in UTC.
        day: Date,
        /// What the pool's wallets hold: debits minus credits.
        custody: Sides,
        /// What its clients are owed: credits minus debits.
        clients: Sides,
        /// The institution's own funds in it: credits minus debits.
        house: Sides,
    }
}

/// Every reference price that was recorded.
pub static PRICES: Projection = Projection {
    name: "prices",
    row: "price",
    description: "Reference prices. Policies use them to compare a transfer's value with limits in \
                  a currency such as US dollars.",
    key: &[PriceRow::position.name],
    owner: None,
    columns: PriceRow::COLUMNS,
};

row! {
    /// A row of [`PRICES`].
    pub struct PriceRow in PRICES {
        /// When the price was recorded.
        recorded_at: Timestamp,
        /// What has this price.
        asset: Asset [filterable],
        /// The currency of the price.
        currency: Label [example("usd")],
        /// The price of one whole unit of the asset, in the currency's smallest unit, such as
        /// cents.
        minor_units: Amount,
        /// When the asset had this price, by the clock of the price's source.
        at: Timestamp,
    }
}
