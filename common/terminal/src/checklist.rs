//! The output of the `check` commands.

use anyhow::{Result, ensure};
use console::style;
use serde_json::{Value, json};

use crate::{CliOutput, counted, process::locate_documentation, sanitize};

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
        let (verdict, detail) = match result {
            Ok(detail) => (style("ok").green(), detail),
            Err(error) if bad == "FAILED" => (style(bad).red(), format!("{error:#}")),
            Err(error) => (style(bad).yellow(), format!("{error:#}")),
        };
        let detail = locate_documentation(&detail);
        let word = verdict.clone().force_styling(false).to_string().to_lowercase();
        self.results.push(json!({ "subject": subject, "result": word, "detail": detail }));
        if self.stdout.is_json() {
            return Ok(());
        }
        let lines: Vec<_> = detail.lines().map(sanitize).collect();
        self.stdout.text(&format!("{verdict:<8} {subject}: {}\n", lines.join("\n         ")))
    }
}
