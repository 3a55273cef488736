//! `strongroom key proof` and `strongroom psbt`: exchanges proofs of possession and PSBTs with the
//! air-gapped cosigners of multisig keys.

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
use strongroom_terminal::{CliOutput, cant_read, cant_write, read_json};
use strongroom_transport::codes::{Content, check_size, show, until_enter};

use crate::{UserConfigFile, airgap::scan};

/// The subcommands of `strongroom key proof`.
#[derive(Subcommand)]
pub enum KeyProofCommand {
    /// Export the message that cosigners sign as proof of possession, and show who has signed it.
    Export {
        /// The key's ID.
        key: KeyId,
        /// A new file for the message. Default: print it.
        file: Option<PathBuf>,
    },
    /// Send a cosigner's signature to the server.
    Import {
        /// The key's ID.
        key: KeyId,
        /// The file written by `strongroom-signer offline prove`.
        part: PathBuf,
    },
}

impl KeyProofCommand {
    /// Runs the subcommand, and prints the server's response.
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

/// Writes `content` to a new file, and replaces the response's field `name` with the file's path.
fn move_to_file(response: &mut Value, name: &str, content: &[u8], path: &Path) -> Result<()> {
    let written = fs::File::create_new(path).and_then(|mut file| file.write_all(content));
    written.map_err(|error| cant_write(path, error))?;
    if let Some(field) = response.get_mut(name) {
        *field = json!(path);
    }
    Ok(())
}

/// The size limit for PSBT files. The server has the same limit, but for the whole request, in
/// which base64 makes a binary PSBT a third larger.
const MAX_PSBT_BYTES: u64 = 8 * 1024 * 1024;

/// The subcommands of `strongroom psbt`.
#[derive(Subcommand)]
pub enum PsbtCommand {
    /// Export the PSBT of a transfer that is waiting for signatures.
    Export {
        /// The transfer's ID.
        transfer: TransferId,
        /// A new file for the PSBT. Default: print it in base64.
        file: Option<PathBuf>,
        /// Show QR codes for a hardware wallet instead, until Enter is pressed.
        #[arg(long, conflicts_with = "file")]
        qr: bool,
    },
    /// Send a cosigner's signatures to the server.
    Import {
        /// The transfer's ID.
        transfer: TransferId,
        /// The signed PSBT, in binary or base64. Default: read a hardware wallet's QR codes from
        /// standard input, as written by `zbarcam --raw` or a handheld scanner.
        file: Option<PathBuf>,
    },
}

impl PsbtCommand {
    /// Runs the subcommand, and prints the server's response or shows QR codes.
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
        return Err(cant_read(path, "the PSBT is larger than 8 MiB"));
    }
    // The magic bytes of a binary PSBT (BIP 174). Anything else is taken to be base64.
    if bytes.starts_with(b"psbt\xff") {
        return Ok(STANDARD.encode(&bytes));
    }
    let text = String::from_utf8(bytes);
    let text = text.map_err(|_| cant_read(path, "expected a PSBT, in binary or base64"))?;
    Ok(text.trim().to_owned())
}

/// Returns a string field. A missing one is an error, so that the operator never carries an empty
/// file to a cosigner.
fn text_field<'a>(response: &'a Value, name: &str) -> Result<&'a str> {
    let text = response.get(name).and_then(Value::as_str);
    text.ok_or_else(|| anyhow!("the server's response has no `{name}`"))
}
