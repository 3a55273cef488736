//! Carries proofs, descriptors and transactions of multisig keys to cosigners without a network, and back.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
};

use anyhow::{Result, anyhow};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{KeyId, TransferId, WalletId};
use strongroom_secrets::terminal_size;
use strongroom_signer_connection::codes::{Content, check_size, show, until_enter};

use crate::{Say, UserConfigFile, cant_read, cant_write, read_json, visit::scan, wait_for};

#[derive(Subcommand)]
pub enum KeyProofCommand {
    /// Write the text that the cosigners sign to show that they can, and print who has signed it.
    Export(ProofExport),
    /// Send a cosigner's signature to the server.
    Import(ProofImport),
}

#[derive(Args)]
pub struct ProofExport {
    /// The key's id.
    pub key: KeyId,
    /// Where to write the text: a new file. Default: the text is printed.
    pub file: Option<PathBuf>,
    #[command(flatten)]
    config: UserConfigFile,
}

#[derive(Args)]
pub struct ProofImport {
    /// The key's id.
    pub key: KeyId,
    /// The file that `strongroom-signer offline prove` wrote.
    pub part: PathBuf,
    #[command(flatten)]
    config: UserConfigFile,
}

#[derive(Args)]
pub struct WalletDescriptor {
    /// The wallet's id.
    pub wallet: WalletId,
    #[command(flatten)]
    config: UserConfigFile,
}

impl KeyProofCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Export(export) => wait_for(export.ask(say)),
            Self::Import(import) => wait_for(import.ask(say)),
        }
    }
}

impl ProofExport {
    async fn ask(&self, say: &mut Say<'_>) -> Result<()> {
        let mut response = self.config.connect()?.get(&format!("/keys/{}/proof", self.key)).await?;
        let Some(path) = &self.file else { return say.json(&response) };
        let text = text_field(&response, "statement")?;
        let file = fs::OpenOptions::new().write(true).create_new(true).open(path);
        file.and_then(|mut file| file.write_all(text.as_bytes()))
            .map_err(|error| cant_write(path, error))?;
        if let Some(fields) = response.as_object_mut() {
            fields.insert("statement".to_owned(), json!(path));
        }
        say.json(&response)
    }
}

impl ProofImport {
    async fn ask(&self, say: &mut Say<'_>) -> Result<()> {
        let part: Value = read_json(&self.part)?;
        let path = format!("/keys/{}/proof", self.key);
        say.json(&self.config.connect()?.post(&path, &part).await?)
    }
}

impl WalletDescriptor {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        wait_for(async {
            let response =
                self.config.connect()?.get(&format!("/wallets/{}/descriptor", self.wallet)).await?;
            say.json(&response)
        })
    }
}

/// The longest file that is read, in bytes. The server's limit is the same, but for the whole request, in which a
/// binary PSBT is a third longer.
const MAX_PSBT_BYTES: u64 = 8 * 1024 * 1024;

#[derive(Subcommand)]
pub enum PsbtCommand {
    /// Write the transaction that waits for signatures.
    Export(PsbtExport),
    /// Send a cosigner's signatures to the server.
    Import(PsbtImport),
}

#[derive(Args)]
pub struct PsbtExport {
    /// The transfer's id.
    pub transfer: TransferId,
    /// Where to write the PSBT: a new file. Default: it is printed in base64.
    pub file: Option<PathBuf>,
    /// Show QR codes for a hardware wallet instead, until Enter is pressed.
    #[arg(long, conflicts_with = "file")]
    pub qr: bool,
    #[command(flatten)]
    config: UserConfigFile,
}

#[derive(Args)]
pub struct PsbtImport {
    /// The transfer's id.
    pub transfer: TransferId,
    /// The signed PSBT, in binary or base64. Default: the QR codes of a hardware wallet are read, which
    /// `zbarcam --raw` or a hand scanner writes to standard input.
    pub file: Option<PathBuf>,
    #[command(flatten)]
    config: UserConfigFile,
}

impl PsbtCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Export(export) => export.run(say),
            Self::Import(import) => import.run(say),
        }
    }
}

impl PsbtExport {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        if self.qr {
            check_size(Content::Psbt, terminal_size())?;
        }
        let path = format!("/transactions/{}/psbt", self.transfer);
        let mut response = wait_for(async { self.config.connect()?.get(&path).await })?;
        let decode_psbt = || {
            let psbt = STANDARD.decode(text_field(&response, "psbt")?);
            psbt.map_err(|error| anyhow!("the server's PSBT is not in base64: {error}"))
        };
        if self.qr {
            return Ok(show((Content::Psbt, &decode_psbt()?), &mut io::stdout(), until_enter())?);
        }
        let Some(path) = &self.file else { return say.json(&response) };
        let psbt = decode_psbt()?;
        let written = fs::File::create_new(path).and_then(|mut file| file.write_all(&psbt));
        written.map_err(|source| cant_write(path, source))?;
        if let Some(fields) = response.as_object_mut() {
            fields.insert("psbt".to_owned(), json!(path));
        }
        say.json(&response)
    }
}

impl PsbtImport {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let psbt = match &self.file {
            Some(path) => read(path)?,
            None => STANDARD.encode(scan(Content::Psbt)?),
        };
        let path = format!("/transactions/{}/psbt", self.transfer);
        let body = json!({ "psbt": psbt });
        say.json(&wait_for(async { self.config.connect()?.post(&path, &body).await })?)
    }
}

/// Reads a PSBT, and returns it in base64.
fn read(path: &Path) -> Result<String> {
    let wrong = |reason: String| cant_read(path, reason);
    let mut bytes = Vec::new();
    let file = fs::File::open(path).map_err(|error| wrong(error.to_string()))?;
    let read = file.take(MAX_PSBT_BYTES.saturating_add(1)).read_to_end(&mut bytes);
    let length = read.map_err(|error| wrong(error.to_string()))?;
    if u64::try_from(length).is_ok_and(|length| length > MAX_PSBT_BYTES) {
        return Err(wrong("a PSBT has at most 8 MiB".to_owned()));
    }
    // Every binary PSBT begins like this (BIP 174). Anything else must be base64.
    if bytes.starts_with(b"psbt\xff") {
        return Ok(STANDARD.encode(&bytes));
    }
    let text = String::from_utf8(bytes);
    let text = text.map_err(|_| wrong("expected a PSBT, in binary or base64".to_owned()))?;
    Ok(text.trim().to_owned())
}

/// Fails if the field is missing, so that nobody carries an empty file to a cosigner.
fn text_field<'a>(response: &'a Value, name: &str) -> Result<&'a str> {
    let text = response.get(name).and_then(Value::as_str);
    text.ok_or_else(|| anyhow!("the server's answer has no `{name}`"))
}
