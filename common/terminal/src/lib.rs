//! The plumbing shared by all commands: file access, standard output, confirmation prompts and the
//! async runtime.
//!
//! Errors are only ever printed. They may contain paths, IDs and reasons, but never secrets.

use std::{
    fmt::Display,
    fs,
    io::{BufRead, Write, stderr, stdin, stdout},
    path::Path,
    process::ExitCode,
};

use anyhow::{Context as _, Result, anyhow, ensure};
use serde::{Serialize, de::DeserializeOwned};
use strongroom_domain::{
    Refusal,
    policy::{Label, LabelError},
};
use strongroom_secrets::{Memory, harden, terminal_size};

/// Prefixes the continuation rows of a wrapped line, so that no value can pose as a line of its
/// own.
const CONTINUATION: &str = "    | ";

/// The destination of a command's output, normally standard output. Logs go to standard error.
pub struct CliOutput<'a>(&'a mut dyn Write);

impl<'a> CliOutput<'a> {
    /// Creates an output that writes to `out`.
    pub fn to(out: &'a mut dyn Write) -> Self {
        Self(out)
    }

    /// Writes `text` as is, without a trailing newline, and flushes.
    pub fn text(&mut self, text: &str) -> Result<()> {
        let written = self.0.write_all(text.as_bytes()).and_then(|()| self.0.flush());
        written.map_err(|error| anyhow!("can't write to standard output: {error}"))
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
            stdout.text(prompt)?;
            let mut line = String::new();
            let length = input.read_line(&mut line).context("can't read standard input")?;
            Ok::<_, anyhow::Error>(length > 0 && line.trim() == expected)
        };
        let screens =
            size.map_or_else(|| vec![message.to_owned()], |size| screens(message, size.0, size.1));
        for (screen, number) in screens.iter().zip(1..) {
            self.text(screen)?;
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

    /// Pretty-prints `value` as JSON. Keys are sorted, so that their order doesn't depend on how
    /// the binary was built.
    pub fn json(&mut self, value: &impl Serialize) -> Result<()> {
        let mut value = serde_json::to_value(value)?;
        value.sort_all_objects();
        let text = serde_json::to_string_pretty(&value)?;
        self.text(&format!("{text}\n"))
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

/// Implements `main` for a command-line binary: hardens the process, runs `command`, and prints any
/// error to standard error.
pub fn run_main(command: impl FnOnce(&mut CliOutput<'_>) -> Result<()>) -> ExitCode {
    // Lock only secrets into memory. The caches are large and not secret.
    harden(Memory::Secrets);
    match command(&mut CliOutput::to(&mut stdout())) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If standard error is closed too, nothing can be reported.
            let _ = writeln!(stderr(), "error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Formats a local [`Refusal`] like one from the server. Other errors pass through.
pub fn explain_refusal(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref::<Refusal>() {
        Some(Refusal { code, reason }) => refusal_error(reason, code.id()),
        None => error,
    }
}

/// Formats a refusal with its message first and its error code, for scripts and searches, last.
pub fn refusal_error(message: impl Display, code: &str) -> anyhow::Error {
    anyhow!("{message} (code {code})")
}

/// Runs `work` to completion on a new Tokio runtime. Must not be called from async code.
pub fn wait_for<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.map_err(|error| anyhow!("can't start the runtime: {error}"))?.block_on(work)
}

/// Parses a [`Label`], for use as a clap `value_parser`.
pub fn parse_label(text: &str) -> Result<Label, LabelError> {
    Label::try_from(text.to_owned())
}

/// Reads a whole file. Errors include the path.
pub fn read_file(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).map_err(|error| cant_read(path, error))
}

/// Reads a UTF-8 file. Errors include the path.
pub fn read_text(path: &Path) -> Result<String> {
    fs::read_to_string(path).map_err(|error| cant_read(path, error))
}

/// Reads and deserializes a JSON file. Errors include the path.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T> {
    serde_json::from_slice(&read_file(path)?).map_err(|error| cant_read(path, error))
}

/// Builds the error for a file that can't be read or parsed.
pub fn cant_read(path: &Path, reason: impl Display) -> anyhow::Error {
    anyhow!("can't read {}: {reason}", path.display())
}

/// Builds the error for a file that can't be written.
pub fn cant_write(path: &Path, reason: impl Display) -> anyhow::Error {
    anyhow!("can't write {}: {reason}", path.display())
}

#[cfg(test)]
mod tests {
    use super::{CliOutput, screens};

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
}
