//! Tests how a signer refuses an entry that it can't read. An entry of a newer build is genuine, so
//! the signer reports its own version as the problem, and not a fork.

use strongroom_domain::ErrorCode;
use strongroom_signer_testkit::LedgerExt as _;

use crate::{home::*, steps::Steps as _};

#[test]
fn what_only_a_newer_build_knows_is_no_fork() {
    let mut home = SignerHome::connected();
    let signer = home.reader();
    let initialized = home.ledger.clone();
    home.ledger.grow(1);
    let payload = home.ledger.wire_entries().pop().unwrap().payload;
    for (current, newer) in [
        ("\"open-account\"", "\"open-office\""),
        ("\"account.opened\"", "\"account.painted\""),
        ("[\"account-", "[\"office-"),
    ] {
        let changed = payload.replacen(current, newer, 1);
        assert_ne!(changed, payload);
        let mut ledger = initialized.clone();
        ledger.force_payload(changed.clone().into_bytes());
        refused(&push(&signer, &ledger), ErrorCode::SignerVersion);
        // The entry has the hash of another payload.
        let mut ledger = home.ledger.clone();
        ledger.entries.last_mut().unwrap().payload = changed.into_bytes();
        refused(&push(&signer, &ledger), ErrorCode::SignerLogFork);
    }
    follow(&signer, &home.ledger);
}
