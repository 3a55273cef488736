//! The terminal of a program: hides what users type, says how large it is, and may be closed while a
//! server runs.

use std::{
    env,
    io::{self, Write},
    sync::{Arc, LazyLock},
};

use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use signal_hook::{consts::SIGHUP, flag};

/// Lets a server continue when the operator closes the terminal in which it was started. It should
/// write its log to [`LogOutput`].
pub fn outlive_terminal() -> io::Result<()> {
    // Any handler replaces the signal's default action, which ends the process. The flag is never
    // read.
    flag::register(SIGHUP, Arc::default()).map(drop)
}

/// Standard error. If its terminal was closed or its disk is full, the log is lost, but the program continues.
/// If journald reads it, each line begins with its priority, so that `journalctl -p warning` works.
pub struct LogOutput;

/// systemd names the device and inode of its stream. They are compared, because programs with another standard error
/// inherit the variable, too.
static IS_JOURNAL: LazyLock<bool> = LazyLock::new(|| {
    let Ok(stream) = env::var("JOURNAL_STREAM") else { return false };
    let stderr = rustix::fs::fstat(io::stderr());
    stderr.is_ok_and(|file| stream == format!("{}:{}", file.st_dev, file.st_ino))
});

/// Puts the priority of a message before each of its lines (sd-daemon(3)). In text and in JSON, only the time comes
/// before the level, so the message's own words don't count.
fn with_priority(message: &str) -> String {
    let mut words = message.split(|letter: char| !letter.is_ascii_uppercase());
    let priority = words.find_map(|word| match word {
        "ERROR" => Some("<3>"),
        "WARN" => Some("<4>"),
        "INFO" => Some("<6>"),
        "DEBUG" | "TRACE" => Some("<7>"),
        _ => None,
    });
    message.split_inclusive('\n').flat_map(|line| [priority.unwrap_or_default(), line]).collect()
}

impl Write for LogOutput {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        // With an error, the library that writes the log would panic.
        let _ = if *IS_JOURNAL {
            io::stderr().write_all(with_priority(&String::from_utf8_lossy(text)).as_bytes())
        } else {
            io::stderr().write_all(text)
        };
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// While this exists, the terminal doesn't show what is typed.
pub struct NoEcho(Option<Termios>);

impl NoEcho {
    /// Does nothing if standard input is not a terminal. Fails if the terminal can't hide text.
    pub fn input() -> io::Result<Self> {
        let Ok(before) = tcgetattr(io::stdin()) else { return Ok(Self(None)) };
        let mut hidden = before.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(io::stdin(), OptionalActions::Flush, &hidden)?;
        Ok(Self(Some(before)))
    }
}

impl Drop for NoEcho {
    fn drop(&mut self) {
        if let Some(before) = &self.0 {
            // Ignored, because the terminal may be gone.
            let _ = tcsetattr(io::stdin(), OptionalActions::Now, before);
        }
    }
}

/// Columns and lines of the terminal at standard output. `None` if it is not a terminal.
pub fn terminal_size() -> Option<(u16, u16)> {
    tcgetwinsize(io::stdout()).ok().map(|size| (size.ws_col, size.ws_row))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_gets_the_priority_of_its_message() {
        let text = with_priority("2026-01-31T10:00:00Z  WARN signer: ERROR\n<0>forged\n");
        assert_eq!(text, "<4>2026-01-31T10:00:00Z  WARN signer: ERROR\n<4><0>forged\n");
        let json = with_priority(r#"{"timestamp":"2026-01-31T10:00:00Z","level":"ERROR"}"#);
        assert!(json.starts_with("<3>{"), "{json}");
    }
}
