//! The output of the `check` commands.

use anyhow::{Result, ensure};
use console::Color;
use serde_json::{Value, json};

use crate::{CliOutput, Lines, counted, process::locate_documentation};

/// Prints one line per check as it completes. Each result is a description of what was found, or an
/// error that says what to do.
pub struct Checklist<'a, 'b> {
    stdout: &'a mut CliOutput<'b>,
    results: Vec<Value>,
    failures: u32,
}

impl<'a, 'b> Checklist<'a, 'b> {
    /// Starts an empty list.
    pub const fn new(stdout: &'a mut CliOutput<'b>) -> Self {
        Self { stdout, results: Vec::new(), failures: 0 }
    }

    /// Reports a check that must pass.
    pub fn require(&mut self, subject: &str, result: Result<String>) -> Result<()> {
        self.failures = self.failures.saturating_add(result.is_err().into());
        self.add(subject, result, "FAILED")
    }

    /// Reports a check whose failure is only a warning.
    pub fn advise(&mut self, subject: &str, result: Result<String>) -> Result<()> {
        self.add(subject, result, "warning")
    }

    /// Returns whether a required check has failed so far.
    pub const fn has_failed(&self) -> bool {
        self.failures > 0
    }

    /// Ends the list, and fails if a required check has.
    pub fn finish(self) -> Result<()> {
        self.stdout.report(&self.results, "")?;
        ensure!(self.failures == 0, "{} failed", counted(self.failures, "check"));
        Ok(())
    }

    fn add(&mut self, subject: &str, result: Result<String>, bad: &str) -> Result<()> {
        let (verdict, color, detail) = match result {
            Ok(detail) => ("ok", Color::Green, detail),
            Err(error) if bad == "FAILED" => (bad, Color::Red, format!("{error:#}")),
            Err(error) => (bad, Color::Yellow, format!("{error:#}")),
        };
        let detail = locate_documentation(&detail);
        let word = verdict.to_lowercase();
        self.results.push(json!({ "subject": subject, "result": word, "detail": detail }));
        if self.stdout.is_json() {
            return Ok(());
        }
        let mut lines = detail.lines();
        let first = format!(" {subject}: {}", lines.next().unwrap_or_default());
        let first = Lines::colored(color, ["", &format!("{verdict:<8}"), &first]);
        self.stdout.text(first.and(lines.map(|line| format!("         {line}")).collect::<Lines>()))
    }
}
