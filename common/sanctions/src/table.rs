//! Reads CSV files with a row of column names.

use crate::{Entry, InvalidFile, are_too_many, wrong};
use csv::{ReaderBuilder, StringRecord};
use std::collections::BTreeMap;

/// A row of a file.
pub(crate) struct Row {
    columns: StringRecord,
    values: StringRecord,
}

impl Row {
    /// Empty if the file has no such column.
    pub(crate) fn get(&self, column: &str) -> &str {
        let index = self.columns.iter().position(|title| title.trim() == column);
        index.and_then(|index| self.values.get(index)).unwrap_or_default().trim()
    }

    /// Where the row ends in the file.
    pub(crate) fn line(&self) -> u64 {
        self.values.position().map_or(0, csv::Position::line)
    }

    /// Whether it has more or fewer values than columns, so that some may be in the wrong one.
    fn is_shifted(&self) -> bool {
        self.values.len() != self.columns.len()
    }
}

/// Gives `each` every row. Refuses a file without the `needed` columns, one that ends within a row, because it was
/// cut, and one with many rows of another length.
pub(crate) fn read(
    text: &str,
    delimiter: u8,
    needed: &[&str],
    mut each: impl FnMut(&Row) -> Result<(), InvalidFile>,
) -> Result<(), InvalidFile> {
    let broken = |error: csv::Error| InvalidFile(format!("it is no complete CSV file: {error}"));
    let mut reader =
        ReaderBuilder::new().delimiter(delimiter).flexible(true).from_reader(text.as_bytes());
    let columns = reader.headers().map_err(broken)?.clone();
    let has = |column: &&str| columns.iter().any(|title| title.trim() == *column);
    if let Some(missing) = needed.iter().find(|column| !has(column)) {
        return wrong(format!("it has no column {missing}"));
    }
    let mut row = Row { columns, values: StringRecord::new() };
    let mut is_cut = false;
    let mut shifted = 0_usize;
    let mut total = 0_usize;
    while reader.read_record(&mut row.values).map_err(broken)? {
        each(&row)?;
        is_cut = row.is_shifted() && !text.ends_with('\n');
        shifted = shifted.saturating_add(usize::from(row.is_shifted()));
        total = total.saturating_add(1);
    }
    if is_cut || are_too_many(shifted, total) {
        return wrong(format!("it is no complete CSV file: {shifted} rows have another length"));
    }
    Ok(())
}

/// Reads a file with several rows for each entry. Gives `each` every row, and the entry that its `id_column` names.
pub(crate) fn entries(
    text: &str,
    delimiter: u8,
    needed: &[&str],
    id_column: &str,
    mut each: impl FnMut(&Row, &mut Entry),
) -> Result<Vec<Entry>, InvalidFile> {
    let mut entries: BTreeMap<String, Entry> = BTreeMap::new();
    read(text, delimiter, needed, |row| {
        let id = match row.get(id_column) {
            "" => format!("line-{}", row.line()),
            id => id.to_owned(),
        };
        let entry = entries.entry(id.clone()).or_insert(Entry { id, ..Entry::default() });
        each(row, entry);
        if row.is_shifted() {
            entry.is_person = None;
            entry.is_partial = true;
        }
        Ok(())
    })?;
    Ok(entries.into_values().collect())
}
