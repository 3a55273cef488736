//! The custody report as CSV (RFC 4180), with one record per account kind, asset and line.

use axum::{
    http::header::{CONTENT_DISPOSITION, CONTENT_TYPE},
    response::{IntoResponse as _, Response},
};
use strongroom_api::rest::csv_cell;
use strongroom_projections::DateRange;

use super::statement::{Line, Statement};
use crate::frame::PageContext;

/// The byte order mark makes Excel read the file as UTF-8.
const HEADER: &str =
    "\u{feff}institution,from,to,account_kind,asset,line,amount,base_units,currency,value\r\n";

/// Returns the file with exact amounts. An unknown value is empty, and so is the amount of a token
/// whose decimals are unknown.
pub(super) fn download(
    context: &PageContext,
    range: DateRange,
    statements: &[Statement<'_>],
) -> Response {
    let text = |text: &str| csv_cell(&text.into());
    let mut file = HEADER.to_owned();
    for statement in statements {
        for column in &statement.columns {
            let decimals = context.tokens.decimals(column.asset);
            for line in Line::all() {
                let cell = line.read(&column.figures);
                let value = cell.value.filter(|_| !context.currency.is_empty());
                // Numbers aren't escaped: they consist of digits, and their minus sign must stay.
                let record = [
                    text(context.institution().unwrap_or_default()),
                    range.first.to_string(),
                    range.last.to_string(),
                    statement.kind.name().to_owned(),
                    text(&column.asset.to_string()),
                    line.name().to_owned(),
                    decimals.map(|places| cell.amount.with_decimals(places)).unwrap_or_default(),
                    cell.amount.with_decimals(0),
                    text(&context.currency),
                    value.map(|value| value.with_decimals(2)).unwrap_or_default(),
                ];
                file.push_str(&record.join(","));
                file.push_str("\r\n");
            }
        }
    }
    let name =
        format!("attachment; filename=\"custody-report-{}-{}.csv\"", range.first, range.last);
    ([(CONTENT_TYPE, "text/csv; charset=utf-8"), (CONTENT_DISPOSITION, &name)], file)
        .into_response()
}
