//! Statements of accounts, and a receipt for each of their lines. Their routes are in `rest`, because they respond with
//! CSV and text.

use serde::Serialize;
use strongroom_domain::AccountId;
use strongroom_projections::{ACCOUNTS, POSTINGS, Page, Row, StatementScope};
use utoipa::ToSchema;

use super::{ApiError, Application, Caller, LIST_OBJECT, ListCursor, views};

/// The money that an account received and paid on some days.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct AccountStatement {
    /// Always `list`: a statement is a list of postings with their balances.
    pub object: String,
    /// The account's id.
    pub account: String,
    /// The account's asset: a network and a currency on it.
    pub asset: String,
    /// `client`, or `house` if the account holds the institution's own funds, which it owes to no client.
    pub kind: String,
    /// The first day. Empty: since the account was opened.
    pub from: Option<String>,
    /// The last day. Empty: until now.
    pub to: Option<String>,
    /// The balance before the first day.
    pub opening: String,
    /// The balance after the last day, also if more pages follow.
    pub closing: String,
    /// The changes of the balance, oldest first unless `order` is `desc`.
    #[schema(value_type = Vec<views::Posting>)]
    pub data: Vec<Row>,
    /// Whether more postings follow already.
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
        let mut statement = self.read(move |view| view.statement(scope, page)).await?;
        let presenter = self.presenter_with(caller, false).await;
        for line in &mut statement.lines {
            self.add_fields(&presenter, &POSTINGS, line)?;
        }
        Ok(AccountStatement {
            object: LIST_OBJECT.to_owned(),
            account: scope.account.to_string(),
            asset: account.text("asset").to_owned(),
            kind: account.text("kind").to_owned(),
            from: scope.from.map(String::from),
            to: scope.to.map(String::from),
            opening: statement.opening.to_string(),
            closing: statement.closing.to_string(),
            data: statement.lines,
            has_more: statement.next.is_some(),
            next_cursor: ListCursor::after_row(page, statement.last).to_string(),
        })
    }

    /// Returns a receipt that shows only a posting's event, if the caller may see its account. The entry's command and
    /// its other events can be about other clients.
    pub async fn posting_receipt(
        &self,
        caller: &Caller,
        position: u64,
        number: usize,
    ) -> Result<String, ApiError> {
        let missing =
            || ApiError::NotFound { what: "posting", id: format!("{number} of entry {position}") };
        let posting = self.read(move |view| view.posting(position, number)).await?;
        let posting = posting.ok_or_else(missing)?;
        let account: AccountId = self.stop_if_corrupt(posting.read("account"))?;
        Self::require_client(caller, self.client_of(account), missing)?;
        self.receipt(position, Some(number)).await
    }
}
