//! `strongroom api`: an authenticated request, for the routes that have no command.

use std::{io, path::Path};

use anyhow::{Context as _, Result};
use clap::Args;
use reqwest::Method;
use serde_json::Value;
use strongroom_terminal::{CliOutput, Lines, read_text};

use crate::session::Session;

#[derive(Args)]
pub(crate) struct RawRequest {
    /// The HTTP method.
    #[arg(value_parser = ["GET", "POST", "DELETE"], ignore_case = true)]
    method: String,
    /// The path and query, with or without the prefix /api/v1.
    path: String,
    /// The JSON body: the text itself, @FILE, or - for standard input.
    body: Option<String>,
    /// Makes the request safe to repeat: the same key returns the original response.
    #[arg(long, value_name = "KEY")]
    idempotency_key: Option<String>,
}

impl RawRequest {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let method: Method = self.method.to_uppercase().parse()?;
        let path = self.path.trim_start_matches('/');
        let path = format!("/{}", path.strip_prefix("api/v1/").unwrap_or(path));
        let body = self.body.as_deref().map(read_body).transpose()?;
        let key = self.idempotency_key.as_deref();
        let response =
            session.call(async |server| server.request(method, &path, body.as_ref(), key).await)?;
        if let Ok(value) = serde_json::from_str::<Value>(&response) {
            return stdout.json(&value);
        }
        // Receipts and witness policies are plain text.
        stdout.report(&response, Lines::split(&response))
    }
}

fn read_body(argument: &str) -> Result<Value> {
    let text = match argument.strip_prefix('@') {
        Some(file) => read_text(Path::new(file))?,
        None if argument == "-" => {
            io::read_to_string(io::stdin()).context("can't read standard input")?
        }
        None => argument.to_owned(),
    };
    serde_json::from_str(&text).context("the body isn't valid JSON")
}
