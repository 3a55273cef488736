//! The console of an offline signer's host: lines that it shows, and lines that users type.

use std::io::{self, BufRead, Write};

use zeroize::Zeroizing;

pub struct Screen<'a> {
    input: &'a mut dyn BufRead,
    out: &'a mut dyn Write,
}

impl<'a> Screen<'a> {
    pub fn new(input: &'a mut dyn BufRead, out: &'a mut dyn Write) -> Self {
        Self { input, out }
    }

    /// Shows one or more lines. Replaces control characters, because some texts come from the log or a
    /// medium, and must not move the cursor or wipe what custodians should read.
    pub fn say(&mut self, text: &str) -> io::Result<()> {
        let is_forbidden = |character: char| character.is_control() && character != '\n';
        let mut parts = text.split(is_forbidden);
        write!(self.out, "{}", parts.next().unwrap_or_default())?;
        for part in parts {
            write!(self.out, "\u{fffd}{part}")?;
        }
        writeln!(self.out)
    }

    /// Wipes the terminal and its scrollback, for example after it showed seed words.
    pub fn wipe(&mut self) -> io::Result<()> {
        write!(self.out, "\x1b[2J\x1b[3J\x1b[H")
    }

    /// Asks a question, and returns the line without spaces around it.
    pub fn ask(&mut self, question: &str) -> io::Result<Zeroizing<String>> {
        write!(self.out, "{question} ")?;
        self.out.flush()?;
        // Long enough not to grow, because growing would leave a copy of a secret in memory.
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
        Screen::new(&mut input, &mut out).say("Ü\n\x1b[2Jb").unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "Ü\n\u{fffd}[2Jb\n");
    }
}
