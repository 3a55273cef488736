//! Tests how a signer refuses a log entry that it can't parse. A correctly chained entry from a
//! newer build is genuine, so the signer must report its own version as the problem, and not a
//! fork.

use strongroom_domain::ErrorCode;
use strongroom_signer_testkit::LedgerExt as _;

use crate::{home::*, steps::Steps as _};

#[test]
fn an_entry_from_a_newer_build_is_not_reported_as_a_fork() {
    let mut home = SignerHome::connected();
    let signer = home.reader();
    let initialized = home.ledger.clone();
    home.ledger.grow(1);
    let payload = home.ledger.wire_entries().pop().unwrap().payload;
    // An unknown command, event type and stream type.
    for (current, newer) in [
        ("\"open_account\"", "\"open-office\""),
        ("\"account.opened\"", "\"account.painted\""),
        ("[\"account-", "[\"office-"),
    ] {
        let changed = payload.replacen(current, newer, 1);
        assert_ne!(changed, payload);
        let mut ledger = initialized.clone();
        ledger.force_payload(changed.clone().into_bytes());
        refused(&push(&signer, &ledger), ErrorCode::SignerVersion);
        // The same payload is a fork if it doesn't match the hash in its entry.
        let mut ledger = home.ledger.clone();
        ledger.entries.last_mut().unwrap().payload = changed.into_bytes();
        refused(&push(&signer, &ledger), ErrorCode::SignerLogFork);
    }
    follow(&signer, &home.ledger);
}
