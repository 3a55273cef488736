//! The report's tables: from the opening to the closing balance, with a column for each asset.

use std::collections::BTreeSet;

use strongroom_domain::{Asset, Date, account::AccountKind};
use strongroom_projections::{Flow, PeriodSummary, RollForward, SignedAmount, ValuedAmount};

use crate::{
    escape::Markup,
    format::{asset_name, joined, list_amount, plain},
    frame::PageContext,
    overview::figures::{NO_PRICE, exact_value, sign},
};

/// The most assets in one table, so that it fits on paper. Further assets continue in the next.
const ASSETS_PER_TABLE: usize = 4;

/// A line of a [`Statement`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Line {
    Opening,
    Flow(Flow),
    /// What the flows don't account for. It appears only if the read model is corrupt.
    Unexplained,
    PriceChange,
    Closing,
}

impl Line {
    /// Returns all lines in order. Fees that the institution absorbed change no balance, so they
    /// follow the closing one.
    pub(super) fn all() -> impl Iterator<Item = Self> {
        let flows =
            Flow::ALL.into_iter().filter(|flow| *flow != Flow::AbsorbedFees).map(Self::Flow);
        let rest =
            [Self::Unexplained, Self::PriceChange, Self::Closing, Self::Flow(Flow::AbsorbedFees)];
        std::iter::once(Self::Opening).chain(flows).chain(rest)
    }

    /// Returns the line's name in the CSV file.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Opening => "opening_balance",
            Self::Flow(flow) => flow.name(),
            Self::Unexplained => "unexplained",
            Self::PriceChange => "price_change",
            Self::Closing => "closing_balance",
        }
    }

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Opening => "Opening balance",
            Self::Flow(Flow::Deposits) => "Deposits",
            Self::Flow(Flow::Withdrawals) => "Withdrawals",
            Self::Flow(Flow::NetworkFees) => "Network fees",
            Self::Flow(Flow::ServiceFees) => "Service fees, net",
            Self::Flow(Flow::BookTransfers) => "Book transfers, net",
            Self::Flow(Flow::Reversals) => "Reorg reversals, net",
            Self::Flow(Flow::WriteOffs) => "Write-offs",
            Self::Flow(Flow::Overdrafts) => "Overdrafts, net",
            Self::Flow(Flow::AbsorbedFees) => "Memo: fees absorbed by the institution",
            Self::Unexplained => "Unexplained",
            Self::PriceChange => "Price change",
            Self::Closing => "Closing balance",
        }
    }

    pub(super) const fn is_balance(self) -> bool {
        matches!(self, Self::Opening | Self::Closing)
    }

    pub(super) fn read(self, figures: &RollForward) -> ValuedAmount {
        match self {
            Self::Opening => figures.opening,
            Self::Flow(flow) => figures.flow(flow),
            Self::Unexplained if figures.unexplained().is_zero() => ValuedAmount::ZERO,
            Self::Unexplained => ValuedAmount { amount: figures.unexplained(), value: None },
            Self::PriceChange => {
                ValuedAmount { amount: SignedAmount::ZERO, value: figures.price_change() }
            }
            Self::Closing => figures.closing,
        }
    }
}

/// The opening balance, flows and closing balance of either client assets or the institution's own
/// funds.
pub(super) struct Statement<'a> {
    context: &'a PageContext,
    pub(super) kind: AccountKind,
    /// The most valuable asset comes first.
    pub(super) columns: Vec<AssetColumn>,
    /// The days whose flows have no value in some asset.
    pub(super) unpriced_days: BTreeSet<Date>,
}

pub(super) struct AssetColumn {
    pub(super) asset: Asset,
    pub(super) figures: RollForward,
    /// Whether any day of the period has a price. If not, the totals exclude the asset.
    is_priced: bool,
}

/// One of the tables into which a [`Statement`] is split.
pub(super) struct Table {
    pub(super) assets: Vec<Asset>,
    /// Whether the table ends with the total of all assets. Only the last one can.
    pub(super) has_total: bool,
    pub(super) rows: Vec<TableRow>,
}

pub(super) struct TableRow {
    pub(super) line: Line,
    /// For each asset, the amount and its value. Either can be empty.
    pub(super) cells: Vec<(Markup, String)>,
    pub(super) total: String,
}

impl<'a> Statement<'a> {
    pub(super) fn new(
        context: &'a PageContext,
        summary: &PeriodSummary,
        kind: AccountKind,
    ) -> Self {
        let columns = summary.assets.iter().map(|(asset, history)| AssetColumn {
            asset: *asset,
            figures: history.roll_forward(kind),
            is_priced: history.is_priced(),
        });
        let mut columns: Vec<_> = columns.filter(|column| !column.figures.is_empty()).collect();
        columns.sort_by_key(|column| std::cmp::Reverse(column.figures.closing.value));
        let unpriced_days = summary.assets.values().flat_map(|history| history.unpriced_days(kind));
        Self { context, kind, columns, unpriced_days: unpriced_days.collect() }
    }

    pub(super) const fn title(&self) -> &'static str {
        match self.kind {
            AccountKind::Client => "Client assets",
            AccountKind::House => "Own funds",
        }
    }

    /// Sums a line's value over the priced assets. Returns `None` if one of them lacks a price on a
    /// day that the line needs, or if the statement has only unpriced assets.
    pub(super) fn total(&self, line: Line) -> Option<SignedAmount> {
        if !self.columns.is_empty() && !self.has_prices() {
            return None;
        }
        let priced = self.columns.iter().filter(|column| column.is_priced);
        priced.map(|column| line.read(&column.figures).value).sum()
    }

    pub(super) fn has_prices(&self) -> bool {
        self.columns.iter().any(|column| column.is_priced)
    }

    /// Lists the assets that had no price in the whole period.
    pub(super) fn unpriced(&self) -> String {
        let unpriced = self.columns.iter().filter(|column| !column.is_priced);
        unpriced.map(|column| asset_name(column.asset)).collect::<Vec<_>>().join(", ")
    }

    /// Returns `true` if the opening balance plus the flows equals the closing balance in every
    /// asset.
    pub(super) fn reconciles(&self) -> bool {
        self.columns.iter().all(|column| column.figures.unexplained().is_zero())
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        let lines: Vec<_> = Line::all().filter(|line| self.shows(*line)).collect();
        let table = |columns: &[AssetColumn]| {
            let row = |line: &Line| TableRow {
                line: *line,
                cells: columns.iter().map(|column| self.cell(column, *line)).collect(),
                total: self.value(self.total(*line), *line),
            };
            let assets = columns.iter().map(|column| column.asset).collect();
            Table { assets, has_total: false, rows: lines.iter().map(row).collect() }
        };
        let mut tables: Vec<_> = self.columns.chunks(ASSETS_PER_TABLE).map(table).collect();
        if let Some(last) = tables.last_mut() {
            last.has_total = self.has_prices();
        }
        tables
    }

    /// Rare lines are shown only if an asset has an amount in them.
    fn shows(&self, line: Line) -> bool {
        match line {
            Line::Opening
            | Line::Closing
            | Line::Flow(
                Flow::Deposits | Flow::Withdrawals | Flow::NetworkFees | Flow::BookTransfers,
            ) => true,
            Line::PriceChange => self.has_prices(),
            Line::Flow(_) | Line::Unexplained => {
                self.columns.iter().any(|column| line.read(&column.figures) != ValuedAmount::ZERO)
            }
        }
    }

    fn cell(&self, column: &AssetColumn, line: Line) -> (Markup, String) {
        let cell = line.read(&column.figures);
        if cell == ValuedAmount::ZERO && !line.is_balance() {
            return (plain("–"), String::new());
        }
        let amount = if line == Line::PriceChange {
            plain("")
        } else {
            let number = list_amount(&self.context.tokens, cell.amount.magnitude(), column.asset);
            joined(&[plain(sign(cell.amount, !line.is_balance())), number])
        };
        let has_values = !self.context.currency.is_empty();
        (amount, if has_values { self.value(cell.value, line) } else { String::new() })
    }

    fn value(&self, hundredths: Option<SignedAmount>, line: Line) -> String {
        hundredths.map_or_else(
            || NO_PRICE.to_owned(),
            |value| format!("{} {}", exact_value(value, !line.is_balance()), self.context.currency),
        )
    }
}
