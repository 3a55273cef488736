//! The custody report as CSV (RFC 4180), with one record per account kind, asset and line. A
//! deployment with pools also has records of each pool's coverage at close. The last records count
//! screening results and control exceptions.

use axum::{
    http::header::{CONTENT_DISPOSITION, CONTENT_TYPE},
    response::{IntoResponse as _, Response},
};
use strongroom_api::rest::csv_cell;
use strongroom_domain::{Amount, Asset};
use strongroom_projections::{DateRange, PeriodSummary, PoolClosing, ValuedAmount};

use super::statement::{Line, Statement};
use crate::{assurance::pools::pool_name, frame::PageContext};

/// The byte order mark makes Excel read the file as UTF-8.
const HEADER: &str =
    "\u{feff}institution,from,to,account_kind,asset,line,amount,base_units,currency,value";
/// The further columns of a deployment with pools.
const POOL_HEADER: &str = ",pool,pool_name";

/// Returns the file with exact amounts. An unknown value is empty, and so is the amount of a token
/// whose decimals are unknown. `pools` is `None` if the file must not mention them.
pub(super) fn download(
    context: &PageContext,
    range: DateRange,
    summary: &PeriodSummary,
    statements: &[Statement<'_>],
    pools: Option<&[PoolClosing]>,
) -> Response {
    let record = |kind: &str, asset: Asset, line: &str, cell: ValuedAmount| {
        let decimals = context.tokens.decimals(asset);
        let value = cell.value.filter(|_| !context.currency.is_empty());
        // Numbers aren't escaped: they consist of digits, and their minus sign must stay.
        let cells = [
            text(context.institution().unwrap_or_default()),
            range.first.to_string(),
            range.last.to_string(),
            kind.to_owned(),
            text(&asset.to_string()),
            line.to_owned(),
            decimals.map_or_default(|places| cell.amount.with_decimals(places)),
            cell.amount.with_decimals(0),
            text(&context.currency),
            value.map_or_default(|value| value.with_decimals(2)),
        ];
        cells.join(",")
    };
    let (pool_header, no_pool) = if pools.is_some() { (POOL_HEADER, ",,") } else { ("", "") };
    let mut records = vec![format!("{HEADER}{pool_header}")];
    for statement in statements {
        for column in &statement.columns {
            records.extend(Line::all().map(|line| {
                let cell = line.read(&column.figures);
                record(statement.kind.name(), column.asset, line.name(), cell) + no_pool
            }));
        }
    }
    records.extend(summary.assets.iter().map(|(asset, history)| {
        record("", *asset, "wallet_balance", history.valued(history.held, range.last)) + no_pool
    }));
    for closing in pools.into_iter().flatten() {
        let (pool, name) = (closing.pool, text(&pool_name(context, closing.pool)));
        let history = summary.assets.get(&closing.asset);
        records.extend(pool_lines(closing).map(|(line, amount)| {
            let unpriced = ValuedAmount { amount: amount.into(), value: None };
            let cell = history.map_or(unpriced, |it| it.valued(amount.into(), range.last));
            format!("{},{pool},{name}", record("", closing.asset, line, cell))
        }));
    }
    let institution = text(context.institution().unwrap_or_default());
    records.extend(super::assurance::counts(context, summary, range).into_iter().map(
        |(line, count)| {
            format!(
                "{institution},{},{},,,{},{count},,,{no_pool}",
                range.first,
                range.last,
                text(&line)
            )
        },
    ));
    let file = records.join("\r\n") + "\r\n";
    let name =
        format!("attachment; filename=\"custody-report-{}-{}.csv\"", range.first, range.last);
    ([(CONTENT_TYPE, "text/csv; charset=utf-8"), (CONTENT_DISPOSITION, &name)], file)
        .into_response()
}

fn text(text: &str) -> String {
    csv_cell(&text.into())
}

/// Returns a pool's lines. Their names differ from a statement's, so that a sum over one line counts
/// nothing twice.
const fn pool_lines(closing: &PoolClosing) -> [(&'static str, Amount); 4] {
    [
        ("pool_client_assets", closing.owed),
        ("pool_own_funds", closing.house),
        ("pool_in_wallets", closing.held),
        ("pool_shortfall", closing.shortfall()),
    ]
}
