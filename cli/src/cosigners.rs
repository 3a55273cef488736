//! Carries proofs and transactions of multisig keys to air-gapped cosigners, and back.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
};

use anyhow::{Result, anyhow};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::Subcommand;
use serde_json::{Value, json};
use strongroom_domain::{KeyId, TransferId};
use strongroom_secrets::terminal_size;
use strongroom_transport::codes::{Content, check_size, show, until_enter};

use crate::{CliOutput, UserConfigFile, airgap::scan, cant_read, cant_write, read_json};

#[derive(Subcommand)]
pub enum KeyProofCommand {
    /// Write the text that the cosigners sign to show that they can, and print who has signed it.
    Export {
        /// The key's id.
        key: KeyId,
        /// Where to write the text: a new file. Default: the text is printed.
        file: Option<PathBuf>,
    },
    /// Send a cosigner's signature to the server.
    Import {
        /// The key's id.
        key: KeyId,
        /// The file that `strongroom-signer offline prove` wrote.
        part: PathBuf,
    },
}

impl KeyProofCommand {
    pub fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Export { key, file } => {
                let mut response = config.get(&format!("/keys/{key}/proof"))?;
                if let Some(path) = file {
                    let text = text_field(&response, "message")?.to_owned();
                    move_to_file(&mut response, "message", text.as_bytes(), path)?;
                }
                stdout.json(&response)
            }
            Self::Import { key, part } => {
                stdout.json(&config.post(&format!("/keys/{key}/proof"), &read_json(part)?)?)
            }
        }
    }
}

/// Writes a field's content to a new file, and names the file in the field instead.
fn move_to_file(response: &mut Value, name: &str, content: &[u8], path: &Path) -> Result<()> {
    let written = fs::File::create_new(path).and_then(|mut file| file.write_all(content));
    written.map_err(|error| cant_write(path, error))?;
    if let Some(field) = response.get_mut(name) {
        *field = json!(path);
    }
    Ok(())
}

/// The longest file that is read, in bytes. The server's limit is the same, but for the whole request, in which a
/// binary PSBT is a third longer.
const MAX_PSBT_BYTES: u64 = 8 * 1024 * 1024;

#[derive(Subcommand)]
pub enum PsbtCommand {
    /// Write the transaction that waits for signatures.
    Export {
        /// The transfer's id.
        transfer: TransferId,
        /// Where to write the PSBT: a new file. Default: it is printed in base64.
        file: Option<PathBuf>,
        /// Show QR codes for a hardware wallet instead, until Enter is pressed.
        #[arg(long, conflicts_with = "file")]
        qr: bool,
    },
    /// Send a cosigner's signatures to the server.
    Import {
        /// The transfer's id.
        transfer: TransferId,
        /// The signed PSBT, in binary or base64. Default: the QR codes of a hardware wallet are read, which
        /// `zbarcam --raw` or a hand scanner writes to standard input.
        file: Option<PathBuf>,
    },
}

impl PsbtCommand {
    pub fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (Self::Export { transfer, .. } | Self::Import { transfer, .. }) = self;
        let url_path = format!("/transactions/{transfer}/psbt");
        match self {
            Self::Export { qr: true, .. } => {
                check_size(Content::Psbt, terminal_size())?;
                let psbt = decode_psbt(&config.get(&url_path)?)?;
                Ok(show((Content::Psbt, &psbt), &mut io::stdout(), until_enter())?)
            }
            Self::Export { file, .. } => {
                let mut response = config.get(&url_path)?;
                if let Some(path) = file {
                    let psbt = decode_psbt(&response)?;
                    move_to_file(&mut response, "psbt", &psbt, path)?;
                }
                stdout.json(&response)
            }
            Self::Import { file, .. } => {
                let psbt = match file {
                    Some(path) => read(path)?,
                    None => STANDARD.encode(scan(Content::Psbt)?),
                };
                stdout.json(
                    &config.post(
                        &format!("/transactions/{transfer}/sign"),
                        &json!({ "psbt": psbt }),
                    )?,
                )
            }
        }
    }
}

fn decode_psbt(response: &Value) -> Result<Vec<u8>> {
    let psbt = STANDARD.decode(text_field(response, "psbt")?);
    psbt.map_err(|error| anyhow!("the server's PSBT is not in base64: {error}"))
}

/// Reads a PSBT, and returns it in base64.
fn read(path: &Path) -> Result<String> {
    let mut bytes = Vec::new();
    let file = fs::File::open(path);
    let length = file.and_then(|file| file.take(MAX_PSBT_BYTES + 1).read_to_end(&mut bytes));
    if length.map_err(|error| cant_read(path, error))? as u64 > MAX_PSBT_BYTES {
        return Err(cant_read(path, "a PSBT has at most 8 MiB"));
    }
    // Every binary PSBT begins like this (BIP 174). Anything else must be base64.
    if bytes.starts_with(b"psbt\xff") {
        return Ok(STANDARD.encode(&bytes));
    }
    let text = String::from_utf8(bytes);
    let text = text.map_err(|_| cant_read(path, "expected a PSBT, in binary or base64"))?;
    Ok(text.trim().to_owned())
}

/// Fails if the field is missing, so that the operator never carries an empty file to a cosigner.
fn text_field<'a>(response: &'a Value, name: &str) -> Result<&'a str> {
    let text = response.get(name).and_then(Value::as_str);
    text.ok_or_else(|| anyhow!("the server's response has no `{name}`"))
}
