//! A command's results, hints and confirmation prompts.

use std::{
    fmt::{Display, Write as _},
    io::{BufRead, Write, stderr, stdin},
};

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use serde::Serialize;
use serde_json::Value;
use strongroom_domain::policy::is_hidden;
use strongroom_secrets::terminal_size;

use crate::{Lines, Table, process::locate_documentation};

/// Prefixes the continuation rows of a wrapped line, so that no value can pose as a line of its
/// own.
const CONTINUATION: &str = "    | ";

/// The `--json` option of every binary.
#[derive(Args, Clone, Copy, Default)]
pub struct OutputFormat {
    /// Print the result as JSON.
    #[arg(long, global = true, display_order = 901)]
    pub json: bool,
}

/// The destination of a command's result, normally standard output.
pub struct CliOutput<'a> {
    out: &'a mut dyn Write,
    format: OutputFormat,
}

impl<'a> CliOutput<'a> {
    /// Creates an output that writes text to `out`.
    pub fn to(out: &'a mut dyn Write) -> Self {
        Self { out, format: OutputFormat::default() }
    }

    /// Switches between text and JSON.
    pub const fn set_format(&mut self, format: OutputFormat) {
        self.format = format;
    }

    /// Returns whether results are printed as JSON.
    pub const fn is_json(&self) -> bool {
        self.format.json
    }

    /// Prints a command's result: `value` with `--json`, and otherwise `text`. A command calls this
    /// once.
    pub fn report(&mut self, value: &impl Serialize, text: impl Into<Lines>) -> Result<()> {
        if self.format.json { self.json(value) } else { self.text(text) }
    }

    /// Reports an object, whose text form is a table of its fields.
    pub fn report_fields(&mut self, object: &Value) -> Result<()> {
        let fields = object.as_object().into_iter().flatten().map(|(name, value)| {
            let mut name = name.replace('_', " ");
            name.get_mut(..1).map(str::make_ascii_uppercase);
            (name, value.as_str().map_or_else(|| value.to_string(), str::to_owned))
        });
        let fields: Vec<_> = fields.filter(|(_, value)| value != "null").collect();
        self.report(
            object,
            Table::fields(fields.iter().map(|(name, value)| (&**name, value.clone()))),
        )
    }

    /// Prints text that precedes the result. With `--json` it goes to standard error, so that
    /// standard output stays one JSON value.
    pub fn text(&mut self, text: impl Into<Lines>) -> Result<()> {
        self.write(text.into().as_str())
    }

    fn write(&mut self, text: &str) -> Result<()> {
        if self.format.json { write_to(&mut stderr(), text) } else { write_to(self.out, text) }
    }

    /// Prints advice to standard error.
    pub fn hint(&self, text: impl Into<Lines>) {
        // Advice that can't be printed doesn't make the command fail.
        let _ = write!(stderr(), "{}", locate_documentation(text.into().as_str()));
    }

    /// Prints `value` as JSON in either format. Keys are sorted, so that their order doesn't depend
    /// on how the binary was built.
    pub fn json(&mut self, value: &impl Serialize) -> Result<()> {
        let mut value = serde_json::to_value(value)?;
        value.sort_all_objects();
        let mut text = String::new();
        // JSON requires escapes only for C0 controls, but terminals also obey other characters.
        for character in serde_json::to_string_pretty(&value)?.chars() {
            if character.is_ascii() && character != '\x7f' || !is_hidden(character) {
                text.push(character);
            } else {
                for unit in character.encode_utf16(&mut [0; 2]) {
                    write!(text, "\\u{unit:04x}")?;
                }
            }
        }
        write_to(self.out, &format!("{text}\n"))
    }

    /// Shows a message that is about to be signed, and fails unless the user then types `word`.
    ///
    /// On a terminal, the message is paged, so that no part of it scrolls by unread.
    pub fn confirm(&mut self, message: &str, word: &str) -> Result<()> {
        let size = terminal_size().filter(|(columns, rows)| *columns > 0 && *rows > 0);
        self.confirm_from(&mut stdin().lock(), size, message, word)
    }

    fn confirm_from(
        &mut self,
        input: &mut impl BufRead,
        size: Option<(u16, u16)>,
        message: &str,
        word: &str,
    ) -> Result<()> {
        let mut expect = |stdout: &mut Self, prompt: &str, expected: &str| {
            stdout.write(prompt)?;
            let mut line = String::new();
            let length = input.read_line(&mut line).context("can't read standard input")?;
            Ok::<_, anyhow::Error>(length > 0 && line.trim() == expected)
        };
        let message = Lines::split(message);
        let message = message.as_str();
        let screens =
            size.map_or_else(|| vec![message.to_owned()], |size| screens(message, size.0, size.1));
        for (screen, number) in screens.iter().zip(1..) {
            self.write(screen)?;
            if number < screens.len() {
                let prompt =
                    format!("-- Screen {number} of {}. Press Enter for more --", screens.len());
                ensure!(
                    expect(self, &prompt, "")?,
                    "not signed: read the message to its end first"
                );
            }
        }
        let prompt = format!("\nType `{word}` to sign this text: ");
        ensure!(expect(self, &prompt, word)?, "not signed: expected the word `{word}`");
        Ok(())
    }
}

fn write_to(out: &mut dyn Write, text: &str) -> Result<()> {
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    written.map_err(|error| anyhow::Error::new(error).context("can't write the output"))
}

/// Formats a count with its noun, such as `1 control` or `3 entries`.
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    match noun.strip_suffix("ry") {
        _ if count == "1" => format!("1 {noun}"),
        Some(stem) => format!("{count} {stem}ries"),
        None => format!("{count} {noun}s"),
    }
}

/// Splits a message into screens that each leave two rows for a prompt.
fn screens(message: &str, columns: u16, rows: u16) -> Vec<String> {
    let columns = usize::from(columns).max(2 * CONTINUATION.len());
    let mut wrapped = Vec::new();
    for line in message.lines() {
        let mut row = String::new();
        let mut used = 0;
        for character in line.chars() {
            // Of the characters that messages can contain, only CJK ones are two cells wide.
            let width = if character >= '\u{3000}' { 2 } else { 1 };
            if used + width > columns {
                wrapped.push(std::mem::replace(&mut row, CONTINUATION.to_owned()));
                used = CONTINUATION.len();
            }
            row.push(character);
            used += width;
        }
        wrapped.push(row);
    }
    let height = usize::from(rows).saturating_sub(2).max(1);
    wrapped.chunks(height).map(|rows| rows.join("\n") + "\n").collect()
}

#[cfg(test)]
mod tests {
    use super::{CliOutput, OutputFormat, screens};

    #[test]
    fn a_wrapped_value_cannot_start_a_row() {
        let message = "Known as: abTo: x\n日本語の名前です\nlast\n";
        let expected = ["Known as: ab\n    | To: x\n日本語の名前\n", "    | です\nlast\n"];
        assert_eq!(screens(message, 12, 5), expected);
    }

    #[test]
    fn a_long_message_is_signed_only_after_every_screen() {
        let confirm = |typed: &str, size| {
            let message = "line\n".repeat(50);
            CliOutput::to(&mut Vec::new())
                .confirm_from(&mut typed.as_bytes(), size, &message, "approve")
                .is_ok()
        };
        let terminal = Some((80, 24));
        assert!(confirm("\n\napprove\n", terminal));
        for typed in ["", "approve\n", "\napprove\n", "\n\n\n"] {
            assert!(!confirm(typed, terminal), "{typed:?}");
        }
        assert!(confirm("approve\n", None));
    }

    #[test]
    fn text_output_cannot_control_the_terminal_or_forge_a_line() {
        let hostile = "a\nTo: b\u{1b}[2J";
        let mut printed = Vec::new();
        let mut stdout = CliOutput::to(&mut printed);
        stdout.text(hostile).unwrap();
        stdout.report(&(), format_args!("It is {hostile}.")).unwrap();
        stdout.confirm_from(&mut &b"sign\n"[..], None, "PAY\u{1b}[2K\n", "sign").unwrap();
        let expected =
            "a?To: b?[2J\nIt is a?To: b?[2J.\nPAY?[2K\n\nType `sign` to sign this text: ";
        assert_eq!(String::from_utf8(printed).unwrap(), expected);
    }

    #[test]
    fn json_output_is_one_value_that_cannot_control_the_terminal() {
        let value = serde_json::json!({ "label": "Müller\u{1b}\u{9b}2J\u{202e}\u{e0041}" });
        let mut printed = Vec::new();
        let mut stdout = CliOutput::to(&mut printed);
        stdout.set_format(OutputFormat { json: true });
        stdout.text("commentary").unwrap();
        stdout.report(&value, "a sentence").unwrap();
        let printed = String::from_utf8(printed).unwrap();
        assert!(printed.replace('ü', "").chars().all(|c| c == '\n' || (' '..='~').contains(&c)));
        assert_eq!(serde_json::from_str::<serde_json::Value>(&printed).unwrap(), value);
    }
}
