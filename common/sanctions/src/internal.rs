//! The institution's own address blocklist: a CSV file with the columns `address` and `reason`.

use crate::{Entry, File, InvalidFile, ListSource, table, wrong};
use strongroom_chains::equivalent_addresses;

pub(crate) const SOURCE: ListSource = ListSource { list: "internal", url: None, read };

fn read(text: &str) -> Result<File, InvalidFile> {
    let mut entries = Vec::new();
    table::read(text, b',', &["address", "reason"], |row| {
        let address = row.get("address").to_owned();
        if equivalent_addresses(&address).is_empty() {
            let line = row.line();
            return wrong(format!("line {line}: `{address}` is not a supported address"));
        }
        let reason = row.get("reason").to_owned();
        entries.push(Entry { addresses: vec![address], reason, ..Entry::default() });
        Ok(())
    })?;
    Ok(File::new(None, entries))
}
