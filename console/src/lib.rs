//! The custody server's web console. Its pages read the same data as the API, show the messages
//! that users sign, and make no decisions. The compliance server's pages reuse [`frame`] and
//! [`assets`].
//!
//! # Example
//!
//! ```
//! assert!(strongroom_console::paths().any(|path| path == "/withdrawals/{id}"));
//! ```
//!
//! # Where to start
//!
//! `docs/internals/add-a-page.md` explains how to add a page. Use `deposits.rs` as a model.
//!
//! - [`frame`]: what all pages share, and how an error becomes a page.
//! - [`escape`]: HTML escaping, which keeps labels from becoming markup.
//! - [`format`](mod@format): amounts, times and IDs for humans.
//! - `cells.rs`: how a template shows a projection's row.
//! - `list.rs`: the filters of lists.

mod address;
mod approval_message;
mod approvals;
pub mod assets;
mod bulk_approval;
mod calls;
mod cells;
mod chart;
mod client;
mod client_statement;
mod clients;
mod compliance;
mod coverage;
mod day;
mod decisions;
mod deposit;
mod deposits;
mod destinations;
mod drills;
pub mod escape;
mod exports;
pub mod format;
pub mod frame;
mod freezes;
mod limits;
mod list;
mod log;
mod new_wallet;
mod new_withdrawal;
mod observers;
mod offline_sessions;
mod overview;
mod policy;
mod policy_change;
mod policy_text;
mod queue;
mod receipts;
mod reference;
mod regulator;
mod reserves;
mod screenings;
mod search;
mod security;
pub mod sign_in;
mod sign_ins;
pub mod site;
mod stuck;
mod suspensions;
mod users;
mod wallets;
mod withdrawal;
mod withdrawals;
mod worth;

pub use address::{offers, serve_own_sections};
pub use frame::finish_pages;

use axum::{
    Router,
    routing::{MethodRouter, get},
};
use strongroom_api::rest::Shared;

struct PageRoute {
    /// The name of the page's section in the main navigation. Empty if the page isn't in the
    /// navigation.
    section: &'static str,
    /// The name of the page's tab within the section, or empty if it has none. A tab links to the
    /// first page with its name.
    tab: &'static str,
    path: &'static str,
    handler: fn() -> MethodRouter<Shared>,
}

const fn page(
    section: &'static str,
    tab: &'static str,
    path: &'static str,
    handler: fn() -> MethodRouter<Shared>,
) -> PageRoute {
    PageRoute { section, tab, path, handler }
}

/// All pages, in navigation order.
static PAGES: &[PageRoute] = &[
    page("Custody", "Overview", "/", || get(overview::page)),
    page("Custody", "Withdrawals", "/withdrawals", || get(withdrawals::page)),
    page("Custody", "Withdrawals", "/withdrawals/new", || get(new_withdrawal::page)),
    page("Custody", "Withdrawals", "/withdrawals/{id}", || get(withdrawal::page)),
    page("Custody", "Deposits", "/deposits", || get(deposits::page)),
    page("Custody", "Deposits", "/deposits/{id}", || get(deposit::page)),
    page("Custody", "Clients", "/clients", || get(clients::list)),
    page("Custody", "Clients", "/clients/new", || get(clients::new_client)),
    page("Custody", "Clients", "/clients/{id}", || get(client::page)),
    page("Custody", "Clients", "/clients/{id}/statement", || get(client_statement::page)),
    page("Custody", "Wallets", "/wallets", || get(wallets::list)),
    page("Custody", "Wallets", "/wallets/new", || get(new_wallet::page)),
    page("Custody", "Wallets", "/wallets/{id}", || get(wallets::wallet)),
    page("Custody", "", "/search", || get(search::page)),
    page("Approvals", "To approve", "/approvals", || get(approvals::list)),
    page("Approvals", "To approve", "/approvals/bulk", || get(bulk_approval::page)),
    page("Approvals", "To approve", "/approvals/{proposal}", || get(approvals::proposal)),
    page("Approvals", "Time locks", "/queue", || get(queue::page)),
    page("Approvals", "Your keys", "/passkey", || get(sign_in::keys)),
    page("Rules", "Policy", "/policy", || get(policy::page)),
    page("Rules", "Policy", "/policy/change", || get(policy_change::page)),
    page("Rules", "Destinations", "/destinations", || get(destinations::page)),
    page("Rules", "Users", "/users", || get(users::list)),
    page("Rules", "Users", "/users/{id}", || get(users::user)),
    page("Rules", "Suspensions", "/suspensions", || get(suspensions::page)),
    page("Security", "Status", "/security", || get(security::page)),
    page("Security", "Log", "/security/log", || get(log::page)),
    page("Security", "Sign-ins", "/security/sign-ins", || get(sign_ins::page)),
    page("Security", "Offline sessions", "/security/offline-sessions", || {
        get(offline_sessions::page)
    }),
    page("Security", "Recovery drills", "/security/drills", || get(drills::page)),
    page("Compliance", "Controls", "/compliance", || get(compliance::page)),
    page("Compliance", "Controls", "/compliance/controls/{id}", || get(compliance::control)),
    page("Compliance", "Screenings", "/compliance/screenings", || get(screenings::page)),
    page("Compliance", "Screenings", "/compliance/client-statuses/new", || get(decisions::status)),
    page("Compliance", "Observers", "/compliance/observers", || get(observers::page)),
    page("Compliance", "Proof of reserves", "/compliance/reserves", || get(reserves::page)),
    page("Compliance", "Reports", "/compliance/reports", || get(exports::page)),
    page("Compliance", "Reports", "/compliance/report", || get(regulator::page)),
    // All sections link to entries of the log.
    page("", "", "/receipts", || get(receipts::files)),
    page("", "", "/receipts/{position}", || get(receipts::entry)),
    page("", "", "/reference", || get(reference::page)),
    page("", "", "/sign-in", || get(sign_in::sign_in)),
    page("", "", "/enroll", || get(sign_in::enroll)),
    page("", "", "/static/{name}", || get(assets::serve)),
];

/// Returns the path of every page, in axum's syntax, for tests that visit them all.
pub fn paths() -> impl Iterator<Item = &'static str> {
    PAGES.iter().map(|page| page.path).filter(|path| !path.starts_with("/static/"))
}

/// Returns the router for all pages and static files. The caller adds the [`finish_pages`] and
/// [`serve_own_sections`] middleware.
pub fn routes() -> Router<Shared> {
    PAGES.iter().fold(Router::new(), |router, page| router.route(page.path, (page.handler)()))
}
