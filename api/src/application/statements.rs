//! Account statements, and a receipt for each of their lines. Their routes are in `rest`, because
//! they return CSV and plain text.

use serde::Serialize;
use serde_json::Value;
use strongroom_projections::{
    ACCOUNTS, AccountRow, POSTINGS, Page, PostingRow, Row, StatementScope,
};
use utoipa::ToSchema;

use super::{ApiError, Application, Caller, LIST_OBJECT, ListCursor, views};

/// An account's postings over a range of days, with its opening and closing balances.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct AccountStatement {
    /// Always `list`: a statement is a list of postings with their balances.
    pub object: String,
    /// The account's ID.
    #[schema(value_type = uuid::Uuid)]
    pub account_id: String,
    /// The account's asset.
    pub asset: String,
    /// `client`, or `house` if the account holds the institution's own funds, which it owes to no
    /// client.
    pub kind: String,
    /// The first day. Null if the statement begins when the account was opened.
    pub from: Option<String>,
    /// The last day. Null if the statement extends to the present.
    pub to: Option<String>,
    /// The balance before the first day.
    pub opening: String,
    /// The opening balance in whole coins or tokens.
    #[schema(example = "0.00000000")]
    pub opening_decimal: Option<String>,
    /// The balance after the last day, even if more pages follow.
    pub closing: String,
    /// The closing balance in whole coins or tokens.
    #[schema(example = "0.50000000")]
    pub closing_decimal: Option<String>,
    /// The postings, oldest first unless `order` is `desc`.
    #[schema(value_type = Vec<views::Posting>)]
    pub data: Vec<Value>,
    /// The same postings, as rows of [`POSTINGS`].
    #[serde(skip)]
    pub rows: Vec<Row>,
    /// Whether more postings are already available.
    pub has_more: bool,
    /// The value of `cursor` that continues the list, now or later.
    pub next_cursor: String,
}

impl Application {
    /// Returns a page of an account's statement, if the caller may see the account.
    pub async fn account_statement(
        &self,
        caller: &Caller,
        scope: StatementScope,
        page: Page,
    ) -> Result<AccountStatement, ApiError> {
        if scope.from.zip(scope.to).is_some_and(|(from, to)| from > to) {
            return Err(ApiError::invalid_field(
                "from",
                "expected a day that isn't later than `to`",
            ));
        }
        let account = self.row(caller, &ACCOUNTS, scope.account).await?;
        let statement = self.read(move |view| view.statement(scope, page)).await?;
        let asset = self.stop_if_corrupt(account.cell(AccountRow::asset))?;
        let decimals = self.bus().read(|state| state.tokens().decimals(asset));
        Ok(AccountStatement {
            object: LIST_OBJECT.to_owned(),
            account_id: scope.account.to_string(),
            asset: asset.to_string(),
            kind: account.cell(AccountRow::kind)?.name().to_owned(),
            from: scope.from.map(String::from),
            to: scope.to.map(String::from),
            opening: statement.opening.to_string(),
            opening_decimal: decimals.map(|places| statement.opening.with_decimals(places)),
            closing: statement.closing.to_string(),
            closing_decimal: decimals.map(|places| statement.closing.with_decimals(places)),
            data: self.to_json(&POSTINGS, statement.lines.clone()),
            rows: statement.lines,
            has_more: statement.next.is_some(),
            next_cursor: ListCursor::after_row(page, statement.last).to_string(),
        })
    }

    /// Returns a receipt that shows only a posting's event, if the caller may see its account. The
    /// entry's command and its other events can be about other clients.
    pub async fn posting_receipt(
        &self,
        caller: &Caller,
        id: uuid::Uuid,
    ) -> Result<String, ApiError> {
        let posting = self.row(caller, &POSTINGS, id).await?;
        let number = self.stop_if_corrupt(posting.cell(PostingRow::number))?;
        self.receipt(posting.position(), Some(number)).await
    }
}
