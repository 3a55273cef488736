//! Line-based terminal I/O for the prompts of an air-gapped signer.
//!
//! Output may include untrusted text, so it is sanitized. Input may be secret, so it is zeroized.

use std::io::{self, BufRead, Write};

use zeroize::Zeroizing;

/// The terminal at which an air-gapped signer's custodians read messages and respond to prompts.
pub struct Screen<'a> {
    input: &'a mut dyn BufRead,
    out: &'a mut dyn Write,
}

impl<'a> Screen<'a> {
    /// Creates a screen on the given streams, normally standard input and output.
    pub fn new(input: &'a mut dyn BufRead, out: &'a mut dyn Write) -> Self {
        Self { input, out }
    }

    /// Prints `text` and a newline, replacing all control characters except newlines.
    ///
    /// Some text comes from the log or from removable media, and must not be able to move the
    /// cursor or erase what the custodians should read.
    pub fn print_line(&mut self, text: &str) -> io::Result<()> {
        let is_forbidden = |character: char| character.is_control() && character != '\n';
        let mut parts = text.split(is_forbidden);
        write!(self.out, "{}", parts.next().unwrap_or_default())?;
        for part in parts {
            write!(self.out, "\u{fffd}{part}")?;
        }
        writeln!(self.out)
    }

    /// Clears the terminal and its scrollback, for example after showing a mnemonic.
    pub fn wipe(&mut self) -> io::Result<()> {
        write!(self.out, "\x1b[2J\x1b[3J\x1b[H")
    }

    /// Prints `question`, and returns the next input line, trimmed.
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::UnexpectedEof`] at the end of the input.
    pub fn prompt(&mut self, question: &str) -> io::Result<Zeroizing<String>> {
        write!(self.out, "{question} ")?;
        self.out.flush()?;
        // Allocate up front, because reallocating would leave a copy of a secret in memory.
        let mut line = Zeroizing::new(String::with_capacity(1024));
        if self.input.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(Zeroizing::new(line.trim().to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::Screen;

    #[test]
    fn a_text_cannot_wipe_what_was_shown_before() {
        let mut input = &b""[..];
        let mut out = Vec::new();
        Screen::new(&mut input, &mut out).print_line("Ü\n\x1b[2Jb").unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "Ü\n\u{fffd}[2Jb\n");
    }
}
