//! Account statements, and for each of their lines a *receipt*: a proof that the event log contains
//! that posting. Their routes are in `rest`, because they return CSV and plain text.

use strongroom_api_types::responses::AccountStatement;
use strongroom_projections::{ACCOUNTS, AccountRow, POSTINGS, Page, PostingRow, StatementScope};

use crate::application::{ApiError, Application, Caller, LIST_OBJECT, ListCursor};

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
            asset,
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
