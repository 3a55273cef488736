//! `strongroom key proof` and `strongroom transaction psbt`: exchanges the PSBTs of proofs of
//! possession and of transactions with the external cosigners of multisig keys.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
};

use anyhow::{Result, anyhow, ensure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use clap::{Args, Subcommand};
use strongroom_api_types::{
    SignerRow,
    objects::Transaction,
    requests::{ProveCosigner, SignTransaction},
    responses::{CosignerProof, Cosigning, KeyCosigner, UnfinishedPsbt},
};
use strongroom_chains::bitcoin::{
    Chain,
    multisig::{Descriptor, PartlySigned, to_binary},
};
use strongroom_domain::Network;
use strongroom_secrets::terminal_size;
use strongroom_terminal::{CliOutput, Lines, Table, cant_read, cant_write};
use strongroom_transport::codes::{Content, check_size, show, until_enter};

use crate::{
    display::optional,
    keys::{airgap::scan, key::KeyArgument},
    session::Session,
    transfers::transaction::{TransactionArgument, describe},
};

/// Follows a descriptor that the CLI prints for cosigners, whose copy decides what counts as change.
const UNVERIFIED_DESCRIPTOR: &str = "This descriptor is unverified. Before the first deposit, each \
    cosigner checks that it has their key, and that its first address is the one that \
    `strongroom-signer verify-address --wallet WALLET --index 0` shows on a signer.";

/// Where an exported PSBT goes.
#[derive(Args)]
pub(crate) struct PsbtDestination {
    /// A new file for the PSBT. Default: print it in base64.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Show QR codes for a hardware wallet instead, until Enter is pressed.
    #[arg(long, conflicts_with = "out")]
    qr: bool,
}

/// Where a signed PSBT comes from.
#[derive(Args)]
pub(crate) struct PsbtSource {
    /// The signed PSBT or the finalized transaction, in binary, base64 or hex. Default: read a
    /// hardware wallet's QR codes from standard input, as written by `zbarcam --raw` or a handheld
    /// scanner.
    file: Option<PathBuf>,
}

impl PsbtSource {
    /// Returns the PSBT or the transaction in base64.
    fn read(&self) -> Result<String> {
        let Some(path) = &self.file else { return Ok(STANDARD.encode(scan(Content::Psbt)?)) };
        let mut bytes = Vec::new();
        let file = fs::File::open(path);
        let length = file.and_then(|file| file.take(MAX_PSBT_BYTES + 1).read_to_end(&mut bytes));
        if length.map_err(|error| cant_read(path, error))? as u64 > MAX_PSBT_BYTES {
            return Err(cant_read(path, "the PSBT is larger than 8 MiB"));
        }
        Ok(STANDARD.encode(to_binary(&bytes).map_err(|error| cant_read(path, error))?))
    }
}

/// A multisig key, and the network of its cosigners' wallets.
#[derive(Args)]
pub(crate) struct MultisigKey {
    #[command(flatten)]
    key: KeyArgument,
    /// The network of the cosigners' wallets. Needed only for a testnet, if the policy also has a
    /// mainnet.
    #[arg(long)]
    network: Option<Network>,
}

impl MultisigKey {
    fn proof(&self, session: &Session) -> Result<CosignerProof> {
        let query = self.network.map_or_default(|network| format!("?network={network}"));
        session.get(&format!("/keys/{}/proof{query}", session.find_key(&self.key.key)?))
    }

    pub(crate) fn print_descriptor(
        &self,
        session: &Session,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let proof = self.proof(session)?;
        Descriptor::import(&proof.descriptor)
            .map_err(|error| anyhow!("the server sent an invalid descriptor: {error}"))?;
        stdout.report(&proof, proof.descriptor.as_str())?;
        stdout.hint(UNVERIFIED_DESCRIPTOR);
        Ok(())
    }
}

#[derive(Subcommand)]
pub(crate) enum KeyProofCommand {
    /// Export the PSBT that each cosigner signs, and show who has.
    ///
    /// It spends an output that can't exist, so it moves no funds.
    #[command(after_help = "Example:\n  strongroom key proof export 5e91c2a7 --out proof.psbt")]
    Export {
        #[command(flatten)]
        key: MultisigKey,
        #[command(flatten)]
        destination: PsbtDestination,
    },
    /// Send a cosigner's signature to the server.
    #[command(after_help = "Example:\n  strongroom key proof import 5e91c2a7 signed.psbt")]
    Import {
        #[command(flatten)]
        key: KeyArgument,
        #[command(flatten)]
        source: PsbtSource,
    },
}

impl KeyProofCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (proof, summary) = match self {
            Self::Export { key, destination } => {
                let mut proof = key.proof(session)?;
                let psbt = checked_proof(&proof)?;
                if destination.qr {
                    return show_codes(&psbt);
                }
                let Some(path) = &destination.out else {
                    proof.psbt = STANDARD.encode(psbt);
                    return stdout.report(&proof, proof.psbt.as_str());
                };
                write_new_file(path, &psbt)?;
                proof.psbt = path.display().to_string();
                (proof, format!("Wrote {}.", path.display()))
            }
            Self::Import { key, source } => {
                let url_path = format!("/keys/{}/proof", session.find_key(&key.key)?);
                let request = ProveCosigner { psbt: source.read()? };
                let proof =
                    CosignerProof::clone(&*session.post::<CosignerProof>(&url_path, &request)?);
                let signed = proof.cosigners.iter().filter(|cosigner| cosigner.proven).count();
                let summary =
                    format!("{signed} of {} cosigners have signed.", proof.cosigners.len());
                (proof, summary)
            }
        };
        let cosigners = proof.cosigners.iter().cloned().map(|cosigner| {
            let KeyCosigner { place, name, signer, proven, .. } = cosigner;
            Cosigning { place: place.into(), name, signer, signed: proven }
        });
        stdout
            .report(&proof, Lines::from(summary).and_paragraph(cosigner_table(session, cosigners)))
    }
}

/// Returns the proof's PSBT if it can move no funds. A hardware wallet can't tell, so a compromised
/// server could otherwise get a real transaction signed as a proof.
fn checked_proof(proof: &CosignerProof) -> Result<Vec<u8>> {
    let chain = Chain::for_network(proof.network.parse()?)?;
    let descriptor = Descriptor::import(&proof.descriptor)?;
    let unsigned = PartlySigned::read(chain, &descriptor, &decode_psbt(&proof.psbt)?)?.unsigned;
    ensure!(
        unsigned.is_proof_of_possession(),
        "the server sent a transaction that could move funds instead of a proof of possession: \
         sign nothing, and treat the server as compromised"
    );
    Ok(unsigned.to_bytes().0)
}

fn show_codes(psbt: &[u8]) -> Result<()> {
    check_size(Content::Psbt, terminal_size())?;
    Ok(show((Content::Psbt, psbt), &mut io::stdout(), until_enter())?)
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
        #[command(flatten)]
        destination: PsbtDestination,
    },
    /// Send a cosigner's signatures to the server.
    #[command(after_help = "Example:\n  strongroom transaction psbt import dc78800d signed.psbt")]
    Import {
        #[command(flatten)]
        transaction: TransactionArgument,
        #[command(flatten)]
        source: PsbtSource,
    },
}

impl PsbtCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (Self::Export { transaction, .. } | Self::Import { transaction, .. }) = self;
        let id = session.find::<Transaction>(&transaction.transaction)?;
        let url_path = format!("/transactions/{id}/psbt");
        match self {
            Self::Export { destination, .. } => {
                let mut response: UnfinishedPsbt = session.get(&url_path)?;
                let psbt = decode_psbt(&response.psbt)?;
                if destination.qr {
                    return show_codes(&psbt);
                }
                let Some(path) = &destination.out else {
                    return stdout.report(&response, STANDARD.encode(psbt));
                };
                write_new_file(path, &psbt)?;
                response.psbt = path.display().to_string();
                let cosigners = cosigner_table(session, response.cosigners.iter().cloned());
                let (path, threshold) = (path.display(), response.threshold);
                let written = format!("Wrote {path}. It needs {threshold} signatures.");
                stdout.report(&response, Lines::from(written).and_paragraph(cosigners))
            }
            Self::Import { source, .. } => {
                let request = SignTransaction { psbt: Some(source.read()?) };
                let signed =
                    session.post::<Transaction>(&format!("/transactions/{id}/sign"), &request)?;
                stdout
                    .report(&signed, format_args!("Added the signatures to {}.", describe(&signed)))
            }
        }
    }
}

fn decode_psbt(psbt: &str) -> Result<Vec<u8>> {
    STANDARD.decode(psbt).map_err(|error| anyhow!("the server's PSBT is not in base64: {error}"))
}

#[cfg(test)]
mod tests;
