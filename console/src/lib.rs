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
mod states;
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
pub use strongroom_projections::fold_for_search;

use axum::{Router, routing::get};
use strongroom_api::rest::Shared;

struct PageRoute {
    /// The name of the menu item that the page belongs to. Empty if every address serves it.
    item: &'static str,
    /// The name of the page's tab. Empty for a page that users reach from another one.
    tab: &'static str,
    path: &'static str,
    /// Whether the page's script keeps it up to date.
    is_live: bool,
}

const fn page(item: &'static str, tab: &'static str, path: &'static str) -> PageRoute {
    PageRoute { item, tab, path, is_live: false }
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

/// Defines [`PAGES`] and [`routes`] from one list. If `PAGES` held the handlers, the unit tests would
/// compile all of them a second time.
macro_rules! pages {
    ($($page:expr => $handler:path,)*) => {
        /// All pages. An item's tabs appear in this order.
        static PAGES: &[PageRoute] = &[$($page),*];

        /// Returns the router for all pages and static files. The caller adds the [`finish_pages`]
        /// and [`serve_own_sections`] middleware.
        pub fn routes() -> Router<Shared> {
            Router::new()$(.route($page.path, get($handler)))*
        }
    };
}

pages! {
    page("Overview", "Overview", "/").live() => overview::page,
    page("Overview", "", "/search") => search::page,
    page("Transactions", "Withdrawals", "/withdrawals").live() => withdrawals::page,
    page("Transactions", "", "/withdrawals/new") => new_withdrawal::page,
    page("Transactions", "", "/withdrawals/{id}") => withdrawal::page,
    page("Transactions", "Deposits", "/deposits").live() => deposits::page,
    page("Transactions", "", "/deposits/{id}").live() => deposit::page,
    page("Approvals", "To approve", "/approvals").live() => approvals::list,
    page("Approvals", "", "/approvals/bulk") => bulk_approval::page,
    page("Approvals", "", "/approvals/{proposal}") => approvals::proposal,
    page("Approvals", "Time locks", "/queue").live() => queue::page,
    page("Approvals", "Your keys", "/passkey") => sign_in::keys,
    page("Clients", "Clients", "/clients").live() => clients::list,
    page("Clients", "", "/clients/new") => clients::new_client,
    page("Clients", "", "/clients/{id}") => client::page,
    page("Clients", "", "/clients/{id}/statement") => client_statement::page,
    page("Wallets", "Wallets", "/wallets").live() => wallets::list,
    page("Wallets", "", "/wallets/new") => new_wallet::page,
    page("Wallets", "", "/wallets/{id}") => wallets::wallet,
    page("Wallets", "", "/wallets/{id}/move") => move_funds::page,
    page("Wallets", "Reconciliation", "/reconciliation").live() => reconciliation::page,
    page("Policy", "Rules", "/policy") => policy::page,
    page("Policy", "", "/policy/edit") => policy_editor::page,
    page("Policy", "Address book", "/destinations") => destinations::page,
    page("Policy", "Assets", "/policy/assets") => policy_assets::page,
    page("Policy", "History", "/policy/history") => policy_history::page,
    page("Compliance", "Screenings", "/compliance/screenings").live() => screenings::page,
    page("Compliance", "", "/compliance/client-statuses/new") => decisions::status,
    page("Compliance", "Observers", "/compliance/observers") => observers::page,
    page("Reports", "Custody report", "/reports") => report::page,
    page("Reports", "Controls", "/compliance") => compliance::page,
    page("Reports", "", "/compliance/controls/{id}") => compliance::control,
    page("Reports", "Proof of reserves", "/compliance/reserves") => reserves::page,
    page("Reports", "Exports", "/compliance/reports") => exports::page,
    page("Security", "Events", "/security").live() => security::page,
    page("Security", "", "/security/events.csv") => security::export,
    page("Security", "Keys", "/security/keys").live() => keys::page,
    page("Security", "", "/security/keys/{id}") => key::page,
    page("Security", "Offline signing", "/security/offline-sessions") => offline_sessions::page,
    page("Security", "Audit log", "/security/log").live() => log::page,
    page("Users", "Users", "/users") => users::list,
    page("Users", "", "/users/{id}") => users::user,
    page("Users", "Suspensions", "/suspensions") => suspensions::page,
    page("Users", "Your sessions", "/sessions") => sessions::page,
    page("Developers", "Developers", "/developers") => developers::page,
    page("Developers", "", "/developers/webhooks/{id}").live() => developers::webhook,
    // All sections link to entries of the log.
    page("", "", "/receipts") => receipts::files,
    page("", "", "/receipts/{position}") => receipts::entry,
    page("", "", "/proof-of-reserves") => reserves_check::page,
    page("", "", "/reference") => reference::page,
    page("", "", "/sign-in") => sign_in::sign_in,
    page("", "", "/enroll") => sign_in::enroll,
    page("", "", "/static/{name}") => assets::serve,
}

/// Returns the path of every page, in axum's syntax, for tests that visit them all.
pub fn paths() -> impl Iterator<Item = &'static str> {
    PAGES
        .iter()
        .map(|page| page.path)
        .filter(|path| !path.starts_with("/static/") && !path.contains('.'))
}
