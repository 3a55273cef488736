//! Account statements in JSON or CSV, and the receipts of their lines.

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, Uri},
    response::{IntoResponse as _, Response},
};
use serde::Deserialize;
use strongroom_domain::{AccountId, Date};
use strongroom_projections::{POSTINGS, StatementScope};
use utoipa::IntoParams;

use super::{csv_page, wants_csv};
use crate::{
    application::{Application, ListCursor, ListOrder, Paging, views::AccountStatement},
    caller::Caller,
    rest::{
        Problem,
        body::{Id, QueryParameters},
    },
};

/// The days and the page of a statement.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(in crate::rest) struct ReadStatement {
    /// The first day, in UTC. Default: since the account was opened.
    #[param(value_type = Option<String>)]
    from: Option<Date>,
    /// The last day, in UTC. Default: until now.
    #[param(value_type = Option<String>)]
    to: Option<Date>,
    /// The maximum number of lines to return: 1 to 500. Default: 100.
    limit: Option<u32>,
    /// Continues the list: `next_cursor` of the previous response.
    #[param(value_type = Option<String>)]
    cursor: Option<ListCursor>,
    /// `asc` (the default) begins with the oldest line, and `desc` with the newest.
    #[param(value_type = Option<String>)]
    order: Option<ListOrder>,
}

// `strongroom account statement` sends these parameters.
strongroom_api_types::pin_fields! { ReadStatement { from, to } }

/// Returns an account's statement: its opening and closing balance, and every change between them.
///
/// With `Accept: text/csv` you get only the lines, and the header `Link` names the next page.
#[utoipa::path(get, path = "/api/v1/accounts/{id}/statement", tag = "accounts",
    params(("id" = uuid::Uuid, Path, description = "The account's ID."), ReadStatement),
    responses((status = 200, description = "The statement.",
        content((AccountStatement = "application/json"), (String = "text/csv")))))]
pub(in crate::rest) async fn account_statement(
    State(application): State<Application>,
    caller: Caller,
    Id(account): Id<AccountId>,
    uri: Uri,
    headers: HeaderMap,
    QueryParameters(query): QueryParameters<ReadStatement>,
) -> Result<Response, Problem> {
    let ReadStatement { from, to, limit, cursor, order } = query;
    let (cursor, order) = (cursor.unwrap_or_default(), order.unwrap_or_default());
    let page = Paging { limit, cursor, order }.page()?;
    let scope = StatementScope { account, from, to };
    let statement = application.account_statement(&caller, scope, page).await?;
    if !wants_csv(&headers) {
        return Ok(Json(statement).into_response());
    }
    let next = statement.has_more.then_some(statement.next_cursor.as_str());
    Ok(csv_page(&application, &POSTINGS, &statement.rows, next, &uri))
}

/// Returns the receipt of a posting: a proof that the log contains it (C2SP tlog-proof).
///
/// It discloses no other event of the entry, so it is safe to give to the client.
#[utoipa::path(get, path = "/api/v1/postings/{id}/receipt", tag = "postings",
    params(("id" = uuid::Uuid, Path, description = "The posting's ID.")),
    responses((status = 200, description = "The receipt.", body = String,
        content_type = "text/plain")))]
pub(in crate::rest) async fn posting_receipt(
    State(application): State<Application>,
    caller: Caller,
    Id(id): Id<uuid::Uuid>,
) -> Result<String, Problem> {
    Ok(application.posting_receipt(&caller, id).await?)
}
