//! `strongroom key proof` and `strongroom transaction psbt`: exchanges proofs of possession and PSBTs with the
//! air-gapped cosigners of multisig keys.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, anyhow};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::Subcommand;
use strongroom_api_types::{
    SignerRow,
    objects::Transaction,
    requests::{ProveCosigner, SignTransaction},
    responses::{CosignerMessage, CosignerRecorded, Cosigning, KeyCosigner, UnfinishedPsbt},
};
use strongroom_domain::Bytes;
use strongroom_secrets::terminal_size;
use strongroom_terminal::{CliOutput, Lines, Table, cant_read, cant_write, read_json};
use strongroom_transport::codes::{Content, check_size, show, until_enter};

use crate::{
    display::optional,
    keys::{airgap::scan, key::KeyArgument},
    session::Session,
    transfers::transaction::{TransactionArgument, describe},
};

#[derive(Subcommand)]
pub(crate) enum KeyProofCommand {
    /// Export the message that cosigners sign, and show who has.
    #[command(after_help = "Example:\n  strongroom key proof export 5e91c2a7 --out message")]
    Export {
        #[command(flatten)]
        key: KeyArgument,
        /// A new file for the message. Default: print it.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Send a cosigner's signature to the server.
    #[command(after_help = "Example:\n  strongroom key proof import 5e91c2a7 zurich.proof")]
    Import {
        #[command(flatten)]
        key: KeyArgument,
        /// The file with the output of `strongroom-signer multisig prove`.
        #[arg(required_unless_present = "signature")]
        proof: Option<PathBuf>,
        /// Instead, a hardware wallet's signature of the message (BIP 137), in base64.
        #[arg(long, requires = "cosigner", conflicts_with = "proof")]
        signature: Option<String>,
        /// That cosigner's position in the descriptor, starting at 1.
        #[arg(long, value_name = "NUMBER", requires = "signature")]
        cosigner: Option<u16>,
    },
}

impl KeyProofCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (Self::Export { key, .. } | Self::Import { key, .. }) = self;
        let url_path = format!("/keys/{}/proof", session.find_key(&key.key)?);
        match self {
            Self::Export { out, .. } => {
                let mut response: CosignerMessage = session.get(&url_path)?;
                let Some(path) = out else {
                    return stdout.report(&response, Lines::split(&response.message));
                };
                write_new_file(path, response.message.as_bytes())?;
                response.message = path.display().to_string();
                let cosigners = response.cosigners.iter().cloned().map(|cosigner| {
                    let KeyCosigner { place, name, signer, proven, .. } = cosigner;
                    Cosigning { place: place.into(), name, signer, signed: proven }
                });
                let written = Lines::from(format_args!("Wrote {}.", path.display()));
                stdout.report(&response, written.and_paragraph(cosigner_table(session, cosigners)))
            }
            Self::Import { proof, signature, cosigner, .. } => {
                let proof = if let Some((signature, place)) = signature.as_ref().zip(*cosigner) {
                    let signature = STANDARD.decode(signature);
                    let signature =
                        signature.map_err(|_| anyhow!("--signature must be in base64"))?;
                    ProveCosigner { place, signature: Bytes(signature) }
                } else {
                    read_json(proof.as_ref().context("pass a proof, or --signature")?)?
                };
                let recorded = session.post::<CosignerRecorded>(&url_path, &proof)?;
                let place = recorded.place;
                stdout.report(&recorded, format_args!("Recorded the proof of cosigner {place}."))
            }
        }
    }
}

fn cosigner_table(session: &Session, cosigners: impl Iterator<Item = Cosigning>) -> Table {
    let mut table = Table::new(&["COSIGNER", "NAME", "SIGNER", "SIGNED"]);
    for Cosigning { place, name, signer, signed } in cosigners {
        let signer = session.names_of::<SignerRow>(signer.as_slice());
        let verdict = if signed { "yes" } else { "no" };
        table.row([place.to_string(), optional(name), signer, verdict.to_owned()]);
    }
    table
}

fn write_new_file(path: &Path, content: &[u8]) -> Result<()> {
    let written = fs::File::create_new(path).and_then(|mut file| file.write_all(content));
    written.map_err(|error| cant_write(path, error))
}

/// The size limit for PSBT files. The server has the same limit, but for the whole request, in
/// which base64 makes a binary PSBT a third larger.
const MAX_PSBT_BYTES: u64 = 8 * 1024 * 1024;

#[derive(Subcommand)]
pub(crate) enum PsbtCommand {
    /// Export the PSBT of a transaction that awaits signatures.
    #[command(after_help = "Example:\n  \
        strongroom transaction psbt export dc78800d --out unsigned.psbt")]
    Export {
        #[command(flatten)]
        transaction: TransactionArgument,
        /// A new file for the PSBT. Default: print it in base64.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        /// Show QR codes for a hardware wallet instead, until Enter is pressed.
        #[arg(long, conflicts_with = "out")]
        qr: bool,
    },
    /// Send a cosigner's signatures to the server.
    #[command(after_help = "Example:\n  strongroom transaction psbt import dc78800d signed.psbt")]
    Import {
        #[command(flatten)]
        transaction: TransactionArgument,
        /// The signed PSBT, in binary or base64. Default: read a hardware wallet's QR codes from
        /// standard input, as written by `zbarcam --raw` or a handheld scanner.
        file: Option<PathBuf>,
    },
}

impl PsbtCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (Self::Export { transaction, .. } | Self::Import { transaction, .. }) = self;
        let id = session.find::<Transaction>(&transaction.transaction)?;
        let url_path = format!("/transactions/{id}/psbt");
        match self {
            Self::Export { qr: true, .. } => {
                check_size(Content::Psbt, terminal_size())?;
                let psbt = decode_psbt(&session.get(&url_path)?)?;
                Ok(show((Content::Psbt, &psbt), &mut io::stdout(), until_enter())?)
            }
            Self::Export { out, .. } => {
                let mut response: UnfinishedPsbt = session.get(&url_path)?;
                let psbt = decode_psbt(&response)?;
                let Some(path) = out else {
                    return stdout.report(&response, STANDARD.encode(psbt));
                };
                write_new_file(path, &psbt)?;
                response.psbt = path.display().to_string();
                let cosigners = cosigner_table(session, response.cosigners.iter().cloned());
                let (path, threshold) = (path.display(), response.threshold);
                let written = format!("Wrote {path}. It needs {threshold} signatures.");
                stdout.report(&response, Lines::from(written).and_paragraph(cosigners))
            }
            Self::Import { file, .. } => {
                let psbt = match file {
                    Some(path) => read(path)?,
                    None => STANDARD.encode(scan(Content::Psbt)?),
                };
                let request = SignTransaction { psbt: Some(psbt) };
                let signed =
                    session.post::<Transaction>(&format!("/transactions/{id}/sign"), &request)?;
                stdout
                    .report(&signed, format_args!("Added the signatures to {}.", describe(&signed)))
            }
        }
    }
}

fn decode_psbt(response: &UnfinishedPsbt) -> Result<Vec<u8>> {
    let psbt = STANDARD.decode(&response.psbt);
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
