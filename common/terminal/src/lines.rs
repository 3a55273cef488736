//! Text that is safe to print, whatever it was built from.

use std::fmt::{self, Display};

use console::{Color, style};
use strongroom_domain::policy::is_hidden;

use crate::Table;

/// Whole lines of text, which can neither control the terminal nor contain a forged line.
///
/// A string converts to a single line, in which line breaks and invisible characters are replaced.
/// So a command can interpolate a server's strings freely, and adds each further line explicitly.
/// The empty string converts to no line at all.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Lines(String);

impl Lines {
    /// Returns one empty line.
    pub fn blank() -> Self {
        Self("\n".to_owned())
    }

    /// Keeps the line breaks of `text`. Use it only for text that has no untrusted parts, or that
    /// is one document, such as a policy file.
    pub fn split(text: impl Display) -> Self {
        Self(text.to_string().split_terminator('\n').map(|line| sanitize(line) + "\n").collect())
    }

    /// Returns one line, whose `middle` part has this color if standard output is a terminal.
    pub fn colored(color: Color, [start, middle, end]: [&str; 3]) -> Self {
        let middle = style(sanitize(middle)).fg(color);
        Self(format!("{}{middle}{}\n", sanitize(start), sanitize(end)))
    }

    /// Appends further lines.
    pub fn push(&mut self, more: impl Into<Self>) {
        self.0.push_str(&more.into().0);
    }

    /// Like [`Self::push`], for chaining.
    pub fn and(mut self, more: impl Into<Self>) -> Self {
        self.push(more);
        self
    }

    /// Appends an empty line and `more`, unless that has no lines.
    pub fn and_paragraph(self, more: impl Into<Self>) -> Self {
        let more = more.into();
        if more.0.is_empty() { self } else { self.and(Self::blank()).and(more) }
    }

    /// Returns the text, in which every line ends with a line break.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for Lines {
    fn from(line: &str) -> Self {
        if line.is_empty() { Self::default() } else { Self(sanitize(line) + "\n") }
    }
}

impl From<String> for Lines {
    fn from(line: String) -> Self {
        line.as_str().into()
    }
}

impl From<fmt::Arguments<'_>> for Lines {
    fn from(line: fmt::Arguments<'_>) -> Self {
        line.to_string().into()
    }
}

impl From<Table> for Lines {
    /// A table has sanitized its cells.
    fn from(table: Table) -> Self {
        Self(table.to_string())
    }
}

impl<T: Into<Self>> FromIterator<T> for Lines {
    fn from_iter<I: IntoIterator<Item = T>>(parts: I) -> Self {
        parts.into_iter().fold(Self::default(), Self::and)
    }
}

/// Replaces line breaks and invisible characters, so that an untrusted string can neither control
/// the terminal nor pose as another line.
///
/// [`Lines`] and [`Table`] do this themselves. Call it for the untrusted parts of an error, whose
/// line breaks are printed.
pub fn sanitize(text: &str) -> String {
    text.replace(is_hidden, "?")
}

#[cfg(test)]
mod tests {
    use super::{Color, Lines, Table};

    const HOSTILE: &str = "a\nforged\r\u{1b}[2J\u{9b}\u{202e}";
    const SHOWN: &str = "a?forged??[2J??";

    #[test]
    fn a_string_is_one_line_however_it_is_added() {
        let lines = Lines::from(HOSTILE)
            .and(format_args!("{HOSTILE}."))
            .and("")
            .and([HOSTILE.to_owned()].into_iter().collect::<Lines>())
            .and_paragraph("")
            .and_paragraph(Table::fields([("Name", HOSTILE.to_owned())]))
            .and(Lines::colored(Color::Red, [HOSTILE; 3]));
        let expected =
            format!("{SHOWN}\n{SHOWN}.\n{SHOWN}\n\nName:  {SHOWN}\n{SHOWN}{SHOWN}{SHOWN}\n");
        assert_eq!(console::strip_ansi_codes(lines.as_str()), expected);
    }

    #[test]
    fn a_document_keeps_only_its_line_breaks() {
        assert_eq!(Lines::split(HOSTILE).as_str(), "a\nforged??[2J??\n");
        assert_eq!(Lines::split("a\n\n").as_str(), "a\n\n");
        assert_eq!(Lines::split("").as_str(), "");
    }
}
