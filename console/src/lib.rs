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
//! - `navigation.rs`: the menu.
//! - [`escape`]: HTML escaping, which keeps labels from becoming markup.
//! - [`format`](mod@format): amounts, times and IDs for humans.
//! - `cells.rs`: how a template shows a projection's row.
//! - `list.rs`: the filters of lists.

mod address;
mod alerts;
mod approval_message;
mod approvals;
mod asset_coverage;
pub mod assets;
mod bulk_approval;
mod calls;
mod cells;
mod client;
mod client_statement;
mod clients;
mod compliance;
mod coverage;
mod decisions;
mod deposit;
mod deposits;
mod destinations;
mod developers;
pub mod escape;
mod exports;
mod figures;
pub mod format;
pub mod frame;
mod freezes;
mod hot_wallets;
mod key;
mod keys;
mod limits;
mod list;
mod log;
mod move_funds;
mod navigation;
mod new_wallet;
mod new_withdrawal;
mod observers;
mod offline_sessions;
mod overview;
mod plot;
mod policy;
mod policy_assets;
mod policy_editor;
mod policy_history;
mod policy_text;
mod queue;
mod receipts;
mod reconciliation;
mod reference;
mod report;
mod reserves;
pub mod reserves_check;
mod rotation;
mod rule_summary;
mod screenings;
mod search;
mod security;
mod sessions;
pub mod sign_in;
pub mod site;
mod stuck;
mod suspensions;
mod time_axis;
mod trends;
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
    /// The name of the menu item that the page belongs to. Empty if every address serves it.
    item: &'static str,
    /// The name of the page's tab. Empty for a page that users reach from another one.
    tab: &'static str,
    path: &'static str,
    handler: fn() -> MethodRouter<Shared>,
    /// Whether the page's script keeps it up to date.
    is_live: bool,
}

const fn page(
    item: &'static str,
    tab: &'static str,
    path: &'static str,
    handler: fn() -> MethodRouter<Shared>,
) -> PageRoute {
    PageRoute { item, tab, path, handler, is_live: false }
}

impl PageRoute {
    /// Marks a list or dashboard, which updates itself while the user only watches.
    const fn live(self) -> Self {
        Self { is_live: true, ..self }
    }

    /// Returns the section of the console, which determines the address that serves the page.
    fn section(&self) -> &'static str {
        navigation::menu_item(self.item).map_or("", |item| item.section)
    }
}

/// All pages. An item's tabs appear in this order.
static PAGES: &[PageRoute] = &[
    page("Overview", "Overview", "/", || get(overview::page)).live(),
    page("Overview", "", "/search", || get(search::page)),
    page("Transactions", "Withdrawals", "/withdrawals", || get(withdrawals::page)).live(),
    page("Transactions", "", "/withdrawals/new", || get(new_withdrawal::page)),
    page("Transactions", "", "/withdrawals/{id}", || get(withdrawal::page)),
    page("Transactions", "Deposits", "/deposits", || get(deposits::page)).live(),
    page("Transactions", "", "/deposits/{id}", || get(deposit::page)).live(),
    page("Approvals", "To approve", "/approvals", || get(approvals::list)).live(),
    page("Approvals", "", "/approvals/bulk", || get(bulk_approval::page)),
    page("Approvals", "", "/approvals/{proposal}", || get(approvals::proposal)),
    page("Approvals", "Time locks", "/queue", || get(queue::page)).live(),
    page("Approvals", "Your keys", "/passkey", || get(sign_in::keys)),
    page("Clients", "Clients", "/clients", || get(clients::list)).live(),
    page("Clients", "", "/clients/new", || get(clients::new_client)),
    page("Clients", "", "/clients/{id}", || get(client::page)),
    page("Clients", "", "/clients/{id}/statement", || get(client_statement::page)),
    page("Wallets", "Wallets", "/wallets", || get(wallets::list)).live(),
    page("Wallets", "", "/wallets/new", || get(new_wallet::page)),
    page("Wallets", "", "/wallets/{id}", || get(wallets::wallet)),
    page("Wallets", "", "/wallets/{id}/move", || get(move_funds::page)),
    page("Wallets", "Reconciliation", "/reconciliation", || get(reconciliation::page)).live(),
    page("Policy", "Rules", "/policy", || get(policy::page)),
    page("Policy", "", "/policy/edit", || get(policy_editor::page)),
    page("Policy", "Address book", "/destinations", || get(destinations::page)),
    page("Policy", "Assets", "/policy/assets", || get(policy_assets::page)),
    page("Policy", "History", "/policy/history", || get(policy_history::page)),
    page("Compliance", "Screenings", "/compliance/screenings", || get(screenings::page)).live(),
    page("Compliance", "", "/compliance/client-statuses/new", || get(decisions::status)),
    page("Compliance", "Observers", "/compliance/observers", || get(observers::page)),
    page("Reports", "Custody report", "/reports", || get(report::page)),
    page("Reports", "Controls", "/compliance", || get(compliance::page)),
    page("Reports", "", "/compliance/controls/{id}", || get(compliance::control)),
    page("Reports", "Proof of reserves", "/compliance/reserves", || get(reserves::page)),
    page("Reports", "Exports", "/compliance/reports", || get(exports::page)),
    page("Security", "Events", "/security", || get(security::page)).live(),
    page("Security", "", "/security/events.csv", || get(security::export)),
    page("Security", "Keys", "/security/keys", || get(keys::page)).live(),
    page("Security", "", "/security/keys/{id}", || get(key::page)),
    page("Security", "Offline signing", "/security/offline-sessions", || {
        get(offline_sessions::page)
    }),
    page("Security", "Audit log", "/security/log", || get(log::page)).live(),
    page("Users", "Users", "/users", || get(users::list)),
    page("Users", "", "/users/{id}", || get(users::user)),
    page("Users", "Suspensions", "/suspensions", || get(suspensions::page)),
    page("Users", "Your sessions", "/sessions", || get(sessions::page)),
    page("Developers", "Developers", "/developers", || get(developers::page)),
    page("Developers", "", "/developers/webhooks/{id}", || get(developers::webhook)).live(),
    // All sections link to entries of the log.
    page("", "", "/receipts", || get(receipts::files)),
    page("", "", "/receipts/{position}", || get(receipts::entry)),
    page("", "", "/proof-of-reserves", || get(reserves_check::page)),
    page("", "", "/reference", || get(reference::page)),
    page("", "", "/sign-in", || get(sign_in::sign_in)),
    page("", "", "/enroll", || get(sign_in::enroll)),
    page("", "", "/static/{name}", || get(assets::serve)),
];

/// Returns the path of every page, in axum's syntax, for tests that visit them all.
pub fn paths() -> impl Iterator<Item = &'static str> {
    PAGES
        .iter()
        .map(|page| page.path)
        .filter(|path| !path.starts_with("/static/") && !path.contains('.'))
}

/// Returns the router for all pages and static files. The caller adds the [`finish_pages`] and
/// [`serve_own_sections`] middleware.
pub fn routes() -> Router<Shared> {
    PAGES.iter().fold(Router::new(), |router, page| router.route(page.path, (page.handler)()))
}
