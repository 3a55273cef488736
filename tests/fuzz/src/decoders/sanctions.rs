//! Fuzz harness for sanctions lists, in the formats of all publishers, and for matching the names
//! in them. Results bound to `_` are computed only to check that nothing panics.

use strongroom_sanctions::{Name, SOURCES, SanctionedNames};

pub(super) fn read(bytes: &[u8]) -> bool {
    let mut accepted = false;
    for file in SOURCES.iter().filter_map(|source| source.read(bytes).ok()) {
        let _ = file.addresses();
        // Clients and counterparty VASPs choose the other name, so it's as untrusted as the list.
        if let Some(name) = file.entries.iter().flat_map(|entry| &entry.names).next_back() {
            let _ = SanctionedNames::from_file(&file).like(&Name::new(name), None, false, 50);
        }
        accepted = true;
    }
    accepted
}
