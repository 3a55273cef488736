//! Aligned columns for lists, and for the fields of one object.

use std::fmt;

use console::{measure_text_width, style};

use crate::sanitize;

/// Rows of untrusted text in aligned columns. The header is bold if standard output is a terminal.
pub struct Table {
    has_header: bool,
    rows: Vec<Vec<String>>,
}

impl Table {
    /// Creates a list with these column headings. Columns without any value aren't shown, and a
    /// list without rows is displayed as an empty string.
    pub fn new(headings: &[&str]) -> Self {
        Self { has_header: true, rows: vec![headings.iter().map(ToString::to_string).collect()] }
    }

    /// Creates a table of names and values. Fields whose value is empty are left out.
    pub fn fields<'a>(fields: impl IntoIterator<Item = (&'a str, String)>) -> Self {
        let mut table = Self { has_header: false, rows: Vec::new() };
        for (name, value) in fields.into_iter().filter(|(_, value)| !value.is_empty()) {
            table.row([format!("{name}:"), value]);
        }
        table
    }

    /// Appends a row.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.rows.push(cells.into_iter().map(|cell| sanitize(&cell)).collect());
    }

    /// Returns whether the table has no rows besides its header.
    pub fn is_empty(&self) -> bool {
        self.rows.len() == usize::from(self.has_header)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return Ok(());
        }
        let width = |column: usize, skipped: bool| {
            let cells = self.rows.iter().skip(skipped.into()).filter_map(|row| row.get(column));
            cells.map(|cell| measure_text_width(cell)).max().unwrap_or(0)
        };
        let columns = 0..self.rows.iter().map(Vec::len).max().unwrap_or(0);
        let shown = columns.filter(|column| width(*column, self.has_header) > 0);
        let shown: Vec<_> = shown.map(|column| (column, width(column, false))).collect();
        for (number, row) in self.rows.iter().enumerate() {
            let cells = shown.iter().map(|&(column, width)| {
                let cell = row.get(column).map_or("", String::as_str);
                format!("{cell}{}", " ".repeat(width.saturating_sub(measure_text_width(cell))))
            });
            let line = cells.collect::<Vec<_>>().join("  ");
            if number == 0 && self.has_header {
                writeln!(f, "{}", style(line.trim_end()).bold())?;
            } else {
                writeln!(f, "{}", line.trim_end())?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Table;

    #[test]
    fn columns_are_aligned_and_a_value_cannot_add_a_row() {
        let mut table = Table::new(&["LABEL", "UNUSED", "STATE"]);
        assert_eq!(table.to_string(), "");
        table.row(["日本語の名前", "", "active"].map(String::from));
        table.row(["a\nb\u{1b}[2J", "", "failed"].map(String::from));
        let expected = "LABEL         STATE\n日本語の名前  active\na?b?[2J       failed\n";
        assert_eq!(console::strip_ansi_codes(&table.to_string()), expected);
    }
}
