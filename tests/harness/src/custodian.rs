//! Test doubles for an air-gapped signer: a key custodian at its terminal who confirms every
//! withdrawal, and a key encryption key that needs no slow derivation.

use std::{
    cell::RefCell,
    io::{self, BufRead, Read, Write},
    rc::Rc,
    sync::Arc,
};
use strongroom_secrets::{KekKind, KeyEncryption, KeySource, Secret, WrapError};

/// The terminal's output. Clones share one buffer.
#[derive(Clone, Default)]
pub struct TerminalOutput(Rc<RefCell<Vec<u8>>>);

/// The terminal's input. It types whatever the last prompt has in backticks after `Type`, such as
/// the amount that a custodian repeats to confirm a withdrawal. Before any such prompt, it types an
/// empty line.
pub struct TerminalInput {
    shown: TerminalOutput,
    line: Vec<u8>,
}

/// Returns the input and output of a new terminal.
#[must_use]
pub fn console() -> (TerminalInput, TerminalOutput) {
    let shown = TerminalOutput::default();
    (TerminalInput { shown: shown.clone(), line: Vec::new() }, shown)
}

impl Write for TerminalOutput {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(text)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for TerminalInput {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(to)?;
        self.consume(read);
        Ok(read)
    }
}

impl BufRead for TerminalInput {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.line.is_empty() {
            let shown = self.shown.0.borrow();
            let shown = String::from_utf8_lossy(&shown);
            let quoted = shown.rsplit_once("Type `").and_then(|(_, rest)| rest.split_once('`'));
            self.line = format!("{}\n", quoted.unwrap_or_default().0).into_bytes();
        }
        Ok(&self.line)
    }

    fn consume(&mut self, count: usize) {
        self.line.drain(..count);
    }
}

/// Stands in for an HSM that wraps the key of a signer's files. Deriving a key from a passphrase is
/// too slow for hundreds of signers.
struct Token;

/// Returns a key source that is fast because it leaves the wrapped key unencrypted.
#[must_use]
pub fn quick_key() -> KeySource {
    KeySource::External(Arc::new(Token))
}

impl KeyEncryption for Token {
    fn kind(&self) -> KekKind {
        KekKind::Hsm
    }

    fn id(&self) -> [u8; 8] {
        [1; 8]
    }

    fn describe(&self) -> String {
        "a test's token".to_owned()
    }

    fn wrap(&self, _: &[u8], key: &Secret) -> Result<Vec<u8>, WrapError> {
        Ok(key.expose().to_vec())
    }

    fn unwrap_key(&self, _: &[u8], wrapped: &[u8]) -> Result<Secret, WrapError> {
        Ok(Secret::new(wrapped.to_vec()))
    }
}
