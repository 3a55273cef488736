//! All projections. `docs/internals/add-a-projection.md` explains how to add one.

mod accounts;
mod attestations;
mod balances;
mod book_transfers;
mod clients;
mod closing_prices;
mod counterparties;
mod daily_flows;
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
mod screenings;
mod security_events;
mod signers;
mod transfers;
mod wallets;

pub use accounts::{ACCOUNTS, HOLDS, SIDES};
pub use balances::BALANCES;
pub use book_transfers::BOOK_TRANSFERS;
pub use clients::CLIENTS;
pub use closing_prices::CLOSING_PRICES;
pub use counterparties::COUNTERPARTIES;
pub use daily_flows::{DAILY_FLOWS, Flow};
pub use daily_screenings::DAILY_SCREENINGS;
pub use days::DAILY_BALANCES;
pub use deposits::DEPOSITS;
pub use destinations::DESTINATIONS;
pub use discrepancies::DISCREPANCIES;
pub use entries::ENTRIES;
pub use erasures::ERASURES;
pub(crate) use events::record_change;
pub use events::{EVENT_TYPES, EVENTS, ObjectEvent};
pub use freezes::FREEZES;
pub use governance::GOVERNANCE;
pub use keys::{KEY_BACKUP_HISTORY, KEY_BACKUPS, KEY_STEPS, KEYS};
pub use lists::{LISTED_ADDRESSES, LISTS};
pub use name_requests::NAME_REQUESTS;
pub use offline_sessions::OFFLINE_SESSIONS;
pub use policies::POLICIES;
pub use postings::{POSTINGS, StatementPage, StatementScope};
pub use prices::PRICES;
pub use proposals::{PROPOSALS, VOTES};
pub use repeated_orders::REPEATED_ORDERS;
pub use reserves::{RESERVE_REMARKS, RESERVES};
pub use screenings::SCREENINGS;
pub use security_events::SECURITY_EVENTS;
pub use signers::SIGNERS;
pub use transfers::{ATTEMPTS, PARTIAL_SIGNATURES, REFUSALS, TRANSFERS};
pub use wallets::{ADDRESSES, HOLDINGS, WALLETS};

use crate::Projection;

/// The version of the read model's format.
///
/// Increment it whenever you add a projection or change its stored columns or `apply` function, so
/// that servers rebuild their read model. `tests/projections/golden.rs` fails if you don't.
pub const FORMAT: i32 = 40;

/// Every projection, in the order in which events are applied. The server,
/// `strongroom-replay rebuild` and `strongroom-replay compare` all use this list.
pub static PROJECTIONS: &[&Projection] = &[
    &ENTRIES,
    &GOVERNANCE,
    &POLICIES,
    &CLIENTS,
    &ACCOUNTS,
    &HOLDS,
    &NAME_REQUESTS,
    &WALLETS,
    &HOLDINGS,
    // Must follow `ACCOUNTS`, from which it reads account kinds.
    &BALANCES,
    &DAILY_BALANCES,
    &ADDRESSES,
    &DEPOSITS,
    // Must precede `TRANSFERS`, from which it reads what was paid before the event.
    &DESTINATIONS,
    // Must precede `TRANSFERS` and `BOOK_TRANSFERS`, in which it looks for an earlier order.
    &REPEATED_ORDERS,
    &TRANSFERS,
    &ATTEMPTS,
    &REFUSALS,
    &PARTIAL_SIGNATURES,
    // Reads an account's new balance from `ACCOUNTS`, and its previous one from `POSTINGS`, so it
    // must be between them.
    &DAILY_FLOWS,
    // Must follow `ACCOUNTS`, from which it reads balances.
    &POSTINGS,
    &PROPOSALS,
    &VOTES,
    // Must follow `PROPOSALS`, from which it reads the outcome.
    &BOOK_TRANSFERS,
    &KEYS,
    &KEY_STEPS,
    &KEY_BACKUPS,
    &KEY_BACKUP_HISTORY,
    &SIGNERS,
    &OFFLINE_SESSIONS,
    &FREEZES,
    &PRICES,
    &CLOSING_PRICES,
    &SCREENINGS,
    &DAILY_SCREENINGS,
    &LISTS,
    &LISTED_ADDRESSES,
    &ERASURES,
    &COUNTERPARTIES,
    &DISCREPANCIES,
    &RESERVES,
    &RESERVE_REMARKS,
    // Must follow `PROPOSALS` and `FREEZES`, from which it reads who proposed what.
    &SECURITY_EVENTS,
    &EVENTS,
];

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
