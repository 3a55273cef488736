//! All projections. `docs/internals/add-a-projection.md` explains how to add one.

mod accounts;
mod attestations;
mod balances;
mod book_transfers;
mod clients;
mod closing_prices;
mod counterparties;
mod daily_flows;
mod daily_pool_balances;
mod daily_screenings;
mod days;
mod deposits;
mod destinations;
mod discrepancies;
mod entries;
mod erasures;
mod events;
mod former_labels;
mod freezes;
mod governance;
mod journal;
mod keys;
mod lists;
mod name_requests;
mod offline_sessions;
mod policies;
mod postings;
mod prices;
mod proposals;
mod repeated_orders;
mod reserves;
mod restrictions;
mod screenings;
mod security_events;
mod signers;
mod transfers;
mod wallets;

pub(crate) use events::record_change;

pub use daily_flows::Flow;
pub use events::ObjectEvent;
pub use postings::{StatementPage, StatementScope};

use crate::{ApplyError, LoggedEvent, Projection, Rows, projection::AppliedEntry};
use rusqlite::Connection;

/// The version of the read model's format.
///
/// Increment it whenever you add a projection or change its stored columns or `apply` function, so
/// that servers rebuild their read model. `tests/projections/golden.rs` fails if you don't.
pub const FORMAT: i32 = 55;

/// Updates a projection's rows for one event.
type Apply = fn(&Connection, AppliedEntry, &LoggedEvent<'_>) -> Result<(), ApplyError>;

/// Lists the projections with their `apply` functions. Those without one are written by others.
macro_rules! projections {
    ($($projection:ident $(=> $apply:path)?,)*) => {
        /// Every projection. The server, `strongroom-replay rebuild` and `strongroom-replay compare`
        /// all use this list.
        pub static PROJECTIONS: &[&Projection] = &[$(&crate::$projection),*];

        /// The `apply` functions, in the order in which they run.
        pub(crate) static APPLY: &[Apply] =
            &[$($(|db, entry, logged| $apply(&Rows::new(db, entry), logged),)?)*];
    };
}

projections! {
    ENTRIES => entries::apply,
    GOVERNANCE => governance::apply,
    POLICIES => policies::apply,
    POLICY_CHANGES => policies::apply_change,
    CLIENTS => clients::apply,
    ACCOUNTS => accounts::apply,
    HOLDS,
    NAME_REQUESTS => name_requests::apply,
    WALLETS => wallets::apply,
    HOLDINGS => wallets::apply_holdings,
    // Must follow `ACCOUNTS`, from which it reads account kinds.
    BALANCES => balances::apply,
    DAILY_BALANCES => days::apply,
    // Must follow `CLIENTS`, `ACCOUNTS` and `WALLETS`, from which it reads pools.
    DAILY_POOL_BALANCES => daily_pool_balances::apply,
    ADDRESSES => wallets::apply_address,
    DEPOSITS => deposits::apply,
    // Must precede `TRANSFERS`, from which it reads what was paid before the event.
    DESTINATIONS => destinations::apply,
    // Must precede `TRANSFERS` and `BOOK_TRANSFERS`, in which it looks for an earlier order.
    REPEATED_ORDERS => repeated_orders::apply,
    TRANSFERS => transfers::apply,
    ATTEMPTS => transfers::apply_attempt,
    REFUSALS => transfers::apply_refusal,
    PARTIAL_SIGNATURES => transfers::apply_partial_signature,
    // Reads an account's new balance from `ACCOUNTS`, and its previous one from `POSTINGS`, so it
    // must be between them.
    DAILY_FLOWS => daily_flows::apply,
    // Must follow `ACCOUNTS`, from which it reads balances.
    POSTINGS => postings::apply,
    PROPOSALS => proposals::apply,
    VOTES => proposals::apply_vote,
    // Must follow `PROPOSALS`, from which it reads the outcome.
    BOOK_TRANSFERS => book_transfers::apply,
    KEYS => keys::apply,
    KEY_STEPS => keys::apply_step,
    KEY_BACKUPS => keys::apply_backup,
    KEY_BACKUP_HISTORY,
    SIGNERS => signers::apply,
    OFFLINE_SESSIONS => offline_sessions::apply,
    FREEZES => freezes::apply,
    RESTRICTIONS => restrictions::apply,
    PRICES => prices::apply,
    CLOSING_PRICES => closing_prices::apply,
    SCREENINGS => screenings::apply,
    DAILY_SCREENINGS => daily_screenings::apply,
    LISTS => lists::apply,
    LISTED_ADDRESSES => lists::apply_addresses,
    ERASURES => erasures::apply,
    COUNTERPARTIES => counterparties::apply,
    DISCREPANCIES => discrepancies::apply,
    RESERVES => reserves::apply,
    RESERVE_REMARKS => reserves::apply_remark,
    // Must follow `PROPOSALS` and `FREEZES`, from which it reads who proposed what.
    SECURITY_EVENTS => security_events::apply,
    EVENTS,
}

/// Maps the domain's name for a transfer or proposal state to the API's name, which is what the
/// projections store.
pub fn projected_state(name: &str) -> &str {
    match name {
        "awaiting_approval" => "pending_approval",
        "refused" => "blocked",
        "open" => "pending",
        "fulfilled" => "completed",
        "voided" => "failed",
        unchanged => unchanged,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// [`crate::View::page`] uses this index to restrict a list to certain clients.
    #[test]
    fn the_column_that_says_whose_a_row_is_has_an_index() {
        for projection in PROJECTIONS {
            let Some(owner) = projection.owner else { continue };
            let column = projection.column(owner.column());
            assert!(column.is_some_and(|column| column.filterable), "{}", projection.name);
        }
    }

    #[test]
    fn only_stored_columns_are_sorted_by() {
        for column in PROJECTIONS.iter().flat_map(|projection| projection.columns) {
            assert!(!column.sortable || column.is_stored(), "{}", column.name);
        }
    }

    #[test]
    fn every_table_and_every_kind_of_row_has_a_name_of_its_own() {
        let names: BTreeSet<_> = PROJECTIONS.iter().map(|projection| projection.name).collect();
        let rows: BTreeSet<_> = PROJECTIONS.iter().map(|projection| projection.row).collect();
        assert_eq!((names.len(), rows.len()), (PROJECTIONS.len(), PROJECTIONS.len()));
    }
}
