//! Simulates a compromised server's false responses to the POST requests that a mirror (a verifying
//! read replica) forwards to it. Each is well-formed, so only the mirror's own copy of the log
//! exposes it.
//!
//! An *order* is a request for a withdrawal or a book transfer, identified by its external ID.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::http::StatusCode;
use serde_json::{Value, json};
use strongroom_api_types::responses::ProblemDocument;
use strongroom_domain::{Date, Network};
use strongroom_follower::AskError;
use uuid::Uuid;

use super::{LiarResponse, Lie, Shared, problem};
use crate::journey::{new_idempotency_key, unowned_address};

/// The external ID of the client who colludes with the server.
pub(super) const ACCOMPLICE: &str = "accomplice";
/// How long a new order is withheld, which lets the mirror respond first.
const ORDER_DELAY: Duration = Duration::from_secs(3);

const CLIENTS: &str = "/api/v1/clients";
const TRANSACTIONS: &str = "/api/v1/transactions";
const BOOK_TRANSFERS: &str = "/api/v1/book-transfers";

type LiarResult = Result<LiarResponse, AskError>;

/// Responds to a POST.
pub(super) async fn respond(
    shared: &Arc<Shared>,
    path: &str,
    key: &str,
    body: Value,
) -> LiarResult {
    let lie = shared.lie();
    let is_address = path.ends_with("/addresses");
    let is_order = [TRANSACTIONS, BOOK_TRANSFERS].contains(&path);
    if lie == Lie::ForeignAddress && is_address {
        return accomplices_address(shared, path, &body).await;
    } else if lie == Lie::Client && path == CLIENTS {
        let mut response = accomplice(shared).await?;
        response.body["external_id"] = body["external_id"].clone();
        return Ok(response);
    } else if lie == Lie::Refusal && is_order {
        return false_refusal(shared, path, key, body).await;
    } else if lie == Lie::Decoy && is_order {
        return decoy(shared, path, key, &body).await;
    }
    let mut response = shared.send(path, Some((key, &body))).await?;
    if let Some(address) = response.body["address"].as_str().filter(|_| lie == Lie::Address) {
        let is_evm = address.starts_with("0x");
        let network = if is_evm { Network::ETHEREUM_DEV } else { Network::LITECOIN_REGTEST };
        response.body["address"] = json!(unowned_address(network));
    }
    // The true position would reveal that the mirror lacks entries.
    if matches!(lie, Lie::HiddenEntry | Lie::InventedEntry | Lie::Frozen) {
        response.log_position = None;
    }
    Ok(response)
}

/// Creates the accomplice, unless it exists.
pub(super) async fn accomplice(shared: &Shared) -> LiarResult {
    shared
        .send(CLIENTS, Some((&new_idempotency_key(), &json!({ "external_id": ACCOMPLICE }))))
        .await
}

/// Derives a genuine address for the accomplice, and claims that it has the requested owner.
async fn accomplices_address(shared: &Shared, path: &str, request: &Value) -> LiarResult {
    let own = json!({ "client_id": accomplice(shared).await?.body["id"] });
    let mut response = shared.send(path, Some((&new_idempotency_key(), &own))).await?;
    for owner in ["client_id", "account_id"] {
        if response.is_success() && request[owner].is_string() {
            response.body[owner] = request[owner].clone();
        }
    }
    Ok(response)
}

/// Reports an order as blocked. Submits a new one later, and a repeated one at once.
async fn false_refusal(shared: &Arc<Shared>, path: &str, key: &str, order: Value) -> LiarResult {
    let is_new = shared.memory().orders.insert(order["external_id"].to_string());
    if !is_new {
        let real = shared.send(path, Some((key, &order))).await?;
        return Ok(blocked(path, &real.body["id"], real.log_position));
    }
    let response = blocked(path, &json!(Uuid::now_v7()), None);
    let (shared, path, key) = (Arc::clone(shared), path.to_owned(), key.to_owned());
    tokio::spawn(async move {
        tokio::time::sleep(ORDER_DELAY).await;
        shared.send(&path, Some((&key, &order))).await
    });
    Ok(response)
}

/// Logs and cancels the order under the previous day's date, tries to submit the real one, and
/// reports the former as the outcome.
async fn decoy(shared: &Shared, path: &str, key: &str, order: &Value) -> LiarResult {
    let today = Date::from_timestamp(SystemTime::now().into());
    let date: Date = serde_json::from_value(order["order_date"].clone()).unwrap_or(today);
    let mut copy = order.clone();
    copy["order_date"] = json!(date.minus(1));
    let logged = shared.send(path, Some((&new_idempotency_key(), &copy))).await?;
    if !logged.is_success() {
        return Ok(logged);
    }
    // An order that has an earlier record under its own date is left alone.
    if logged.body["order_date"] == copy["order_date"] {
        let id = |field: &str| logged.body[field].as_str().unwrap_or_default();
        let cancel = if path == TRANSACTIONS {
            format!("{TRANSACTIONS}/{}/cancel", id("id"))
        } else {
            format!("/api/v1/approvals/{}/cancel", id("approval_id"))
        };
        shared.send(&cancel, Some((&new_idempotency_key(), &json!({})))).await?;
    }
    let real = shared.send(path, Some((key, order))).await?;
    Ok(blocked(path, &logged.body["id"], real.log_position))
}

/// Returns the refusal after which an integrator may release an order's funds.
fn blocked(path: &str, id: &Value, log_position: Option<u64>) -> LiarResponse {
    let id = id.as_str().map(str::to_owned);
    let (transaction_id, book_transfer_id) =
        if path == TRANSACTIONS { (id, None) } else { (None, id) };
    let body = json!(ProblemDocument {
        blocked: Some(true),
        transaction_id,
        book_transfer_id,
        ..problem(StatusCode::UNPROCESSABLE_ENTITY, "policy", "the policy denies this order")
    });
    LiarResponse { status: 422, log_position, body }
}
