//! `strongroom-server reserves`: proofs that the wallets hold what clients are owed.
//!
//! The log calls each proof an *epoch*. Once one is open, the server totals assets and liabilities,
//! the wallets' keys sign, and a user *seals* it, which records the totals in the log. `export`
//! then writes files that clients and auditors can verify without this binary.
//!
//! A client's *claim* is what they are owed in one asset. An institution can keep its totals secret
//! by publishing commitments to all amounts instead. In this module, `hidden` is the hash of those
//! commitments.

use std::{
    collections::BTreeMap,
    fmt::Display,
    fs::{self, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Result, anyhow};
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_api::{
    application::{Application, PublishedProof, ReservesExporter, client_proof_file},
    config::Config,
};
use strongroom_chains::wallet_lines;
use strongroom_cli::ExtraUserConfigFile;
use strongroom_console::reserves_check::standalone_page;
use strongroom_domain::{
    Asset, Bytes, Event, LogId, RecordedEntry, State,
    reserves::{Claims, EpochClaims, ReservesEvent, Sealed},
};
use strongroom_eventlog::{
    Digest,
    reserves::{AssetRoot, ClientHeader, EpochFacts, SumTree, TreeError},
};
use strongroom_secrets::{IfExists, make_private_directory, read_secret, write_durably};
use strongroom_terminal::{CliOutput, Lines, ProgressMeter, cant_write, counted, wait_for};
use strongroom_zk_reserves::Amounts;
use uuid::Uuid;

use crate::{
    admin::{
        ServerConfigFile,
        config_file::{OutputFile, check_output_directory},
        log::walk,
    },
    data_directory::{DataDirectory, OpenLogKeys},
};

/// The subdirectory of an exported proof that may be published.
const PUBLIC: &str = "public";
/// The verifier scripts that are published with a proof.
const CHECKERS: [(&str, &str); 2] = [
    ("check.py", include_str!("../../../../tools/verify/check_reserves.py")),
    ("check_receipt.py", include_str!("../../../../tools/verify/check_receipt.py")),
];

#[derive(Subcommand)]
pub(crate) enum ReservesCommand {
    /// Commit to the open proof's amounts, to hide its totals.
    ///
    /// Run this after the wallets' keys have signed. Prints the values that `strongroom reserves
    /// seal` needs.
    #[command(after_help = "Example:\n  strongroom-server reserves hide")]
    Hide(ServerConfigFile),
    /// Export a sealed proof's totals, wallets and client files.
    #[command(after_help = "Example:\n  strongroom-server reserves export")]
    Export(ReservesExport),
}

#[derive(Args)]
pub(crate) struct ReservesExport {
    /// The output directory, which must be empty or not exist. Publish only its `public`
    /// subdirectory.
    ///
    /// Default: `reserves/<number>` in the data directory, from which the API serves each client's
    /// proof.
    #[arg(long = "out", value_name = "DIRECTORY")]
    directory: Option<PathBuf>,
    /// The proof's number. Default: the latest sealed proof.
    #[arg(long)]
    epoch: Option<u32>,
    /// Also write the proof's secret to this file, for an auditor. Together with the exported
    /// files, it reveals what each client is owed.
    #[arg(long, value_name = "FILE")]
    secret: Option<PathBuf>,
    #[command(flatten)]
    config: ServerConfigFile,
    #[command(flatten)]
    user_config: ExtraUserConfigFile,
}

/// A sealed epoch, as reconstructed from the log.
struct SealedEpoch {
    log: LogId,
    /// The log's Ed25519 public key at that time, which selects the seed of the epoch's secret.
    log_key: Bytes,
    /// The position of the entry that sealed the epoch.
    position: u64,
    /// The number of the entry's only event that may be published, starting at 1.
    published_event: usize,
    /// The hash of the commitments that are published instead of totals.
    hidden: Option<Digest>,
    facts: EpochFacts,
    claims: Claims,
    assets: Vec<AssetRoot>,
    sealed: Sealed,
    manifest: Vec<u8>,
    wallets: Vec<u8>,
}

impl ReservesCommand {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Hide(config) => hide(&config.read()?, stdout),
            Self::Export(export) => export.run(stdout),
        }
    }
}

/// Decrypts the log keys, from which each epoch's secret is derived.
fn log_keys(config: &Config) -> Result<OpenLogKeys> {
    let directory = DataDirectory::open(&config.data)?;
    let (_, keys) = directory.keys(&read_secret(&config.passphrase_file)?)?;
    Ok(keys)
}

fn hide(config: &Config, stdout: &mut CliOutput<'_>) -> Result<()> {
    let keys = log_keys(config)?;
    let mut owed = EpochClaims::default();
    let verified = walk(config, |before, recorded, _| {
        owed.track(before, recorded);
        Ok(())
    })?;
    let governance = verified.state().governance.in_force()?;
    let reserves = &verified.state().reserves;
    let open = reserves.open().filter(|open| !open.trees.is_empty());
    let (Some(open), Some((facts, claims))) = (open, owed.found()) else {
        let reason = "no proof is open whose liabilities are committed: see \
                          `strongroom reserves status`";
        return Err(not_written(reason));
    };
    let secret = keys.epoch_secret(governance.log, &governance.log_key, open.number);
    let secret = secret.map_err(not_written)?;
    let totals = open.totals().ok_or_else(|| not_written(TreeError::Overflow))?;
    let amounts = Amounts::new((facts, claims), &open.assets(), &totals, &secret);
    let amounts = amounts.map_err(not_written)?;
    let (epoch, without, hidden) = (open.number, open.unproven(), amounts.commitments.digest());
    let text = format!(
        "To seal it, run: strongroom reserves seal {epoch} --without {without} --hidden {hidden}"
    );
    stdout.report(
        &json!({ "epoch": epoch, "without": without, "hidden": hidden }),
        Lines::split(text),
    )
}

impl ReservesExport {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let server_client = self.user_config.read()?.connect()?;
        let secret_file = self.secret.as_deref().map(OutputFile::create).transpose()?;
        let config = self.config.read()?;
        self.directory.as_deref().map(check_output_directory).transpose()?;
        let keys = log_keys(&config)?;
        let epoch = find(&config, self.epoch)?;
        let served = DataDirectory::open(&config.data)?.reserves();
        let served = || served.join(epoch.facts.number.to_string());
        let directory = self.directory.clone().unwrap_or_else(served);
        let secret = keys.epoch_secret(epoch.log, &epoch.log_key, epoch.facts.number);
        let secret = secret.map_err(not_written)?;
        // Fetch the receipt first, to fail early if the server is down.
        let path = format!("/receipts/{}?event={}", epoch.position, epoch.published_event);
        let receipt = wait_for(server_client.get_text(&path))?;
        let policy = wait_for(server_client.get_text("/log/policy"))?;
        let clients = write_directory(&directory, &epoch, &secret)?;
        if let Some(secret_file) = secret_file {
            secret_file.write(format!("{}\n", Digest(secret)).as_bytes())?;
        }
        epoch.publish(&directory, &receipt, policy)?;
        let public = directory.join(PUBLIC);
        let (number, count) = (epoch.facts.number, counted(clients, "client"));
        let text = format!(
            "Exported proof {number} with {count} to {}. Its root is {}.\nPublish only {}.",
            directory.display(),
            epoch.sealed.root,
            public.display()
        );
        let result = json!({
            "epoch": epoch.facts.number, "root": epoch.sealed.root, "clients": clients,
            "house_clients": epoch.claims.house_clients(),
            "directory": directory, "publish": public, "totals": epoch.sealed.totals,
        });
        stdout.report(&result, Lines::split(text))
    }
}

/// Rebuilds the sealed proof with this number, or the latest one, from the log.
fn find(config: &Config, number: Option<u32>) -> Result<SealedEpoch> {
    let mut owed = EpochClaims::default();
    let mut sealed_epoch = None;
    walk(config, |before, recorded, _| {
        owed.track(before, recorded);
        // The seal is always the last event.
        if let Some((_, Event::Reserves(ReservesEvent::Sealed(sealed)))) = recorded.events.last()
            && number.is_none_or(|epoch| epoch == sealed.epoch)
        {
            sealed_epoch = SealedEpoch::new(before, recorded, &owed, sealed);
        }
        Ok(())
    })?;
    sealed_epoch.ok_or_else(|| {
        let which = number.map_or_else(String::new, |epoch| format!(" with number {epoch}"));
        not_written(format!(
            "the log has no sealed proof{which}: `strongroom reserves status` lists all"
        ))
    })
}

/// Returns what exports proofs for the API, into the directory from which they are served.
pub(crate) fn exporter(
    config: &Config,
    keys: Arc<OpenLogKeys>,
    data: &DataDirectory,
) -> ReservesExporter {
    let (config, served) = (config.clone(), data.reserves());
    let runtime = tokio::runtime::Handle::current();
    let export = move |number: u32, application: &Application| -> Result<()> {
        let epoch = find(&config, Some(number))?;
        let secret = keys.epoch_secret(epoch.log, &epoch.log_key, number).map_err(not_written)?;
        let receipt =
            runtime.block_on(application.receipt(epoch.position, Some(epoch.published_event)))?;
        let directory = served.join(number.to_string());
        // The export isn't complete, so these are the remains of an interrupted one.
        if directory.join("clients").exists() {
            fs::remove_dir_all(directory.join("clients")).map_err(not_written)?;
        }
        write_directory(&directory, &epoch, &secret)?;
        epoch.publish(&directory, &receipt, application.witness_policy()?)
    };
    ReservesExporter::new(move |number, application| {
        export(number, application).map_err(|error| format!("{error:#}"))
    })
}

impl SealedEpoch {
    fn new(
        before: &State,
        recorded: &RecordedEntry,
        owed: &EpochClaims,
        sealed: &Sealed,
    ) -> Option<Self> {
        let open = before.reserves.open()?;
        let (facts, claims) = owed.found()?;
        // The pools' totals are confidential, and so is a seal that follows hidden totals.
        let (published_event, hidden) =
            (1..).zip(&recorded.events).find_map(|(number, (_, event))| {
                if let Event::Reserves(ReservesEvent::Hidden(hidden)) = event {
                    return Some((number, Some(hidden.commitments)));
                }
                matches!(event, Event::Reserves(ReservesEvent::Sealed(_))).then_some((number, None))
            })?;
        Some(Self {
            log: before.governance.in_force().ok()?.log,
            log_key: before.governance.in_force().ok()?.log_key.clone(),
            position: recorded.head.position.get(),
            published_event,
            hidden,
            facts: facts.clone(),
            claims: claims.clone(),
            assets: open.assets(),
            sealed: sealed.clone(),
            manifest: open.manifest(),
            wallets: wallet_lines(before),
        })
    }

    /// Writes the public page and the receipt, which complete an export.
    fn publish(&self, directory: &Path, receipt: &str, policy: String) -> Result<()> {
        let public = directory.join(PUBLIC);
        if self.hidden.is_none() {
            let proof =
                PublishedProof { receipts: receipt.to_owned(), policy, decimals: self.decimals() };
            write_file(&public.join("check.html"), standalone_page(&proof).as_bytes())?;
        }
        // Written last, so that its presence marks the export as complete.
        write_file(&public.join("epoch.receipt"), receipt.as_bytes())
    }

    /// Returns the number of decimals of each asset that has a tree.
    fn decimals(&self) -> BTreeMap<Asset, u8> {
        // A token's name is followed by its contract.
        let entry =
            |tree: &AssetRoot| Some((tree.asset.split(' ').next()?.parse().ok()?, tree.decimals));
        self.assets.iter().filter_map(entry).collect()
    }

    /// Returns the first line of a client's file.
    fn header(&self, client: Uuid) -> ClientHeader {
        let (published, assets) = match self.hidden {
            Some(commitments) => (commitments, Vec::new()),
            None => (self.sealed.reserves, self.assets.clone()),
        };
        ClientHeader::new(client, self.facts.clone(), published, assets)
    }
}

/// Writes everything except the receipt, and returns the number of clients with claims.
///
/// With hidden totals, the range proofs take longest, so they come first and an interrupted run can
/// resume them. The client files can't be resumed, because each asset appends a line to them. After
/// a crash at that stage, delete `clients`.
fn write_directory(directory: &Path, epoch: &SealedEpoch, secret: &[u8; 32]) -> Result<usize> {
    let [public, auditors, clients] =
        [PUBLIC, "auditors", "clients"].map(|name| directory.join(name));
    if clients.exists() {
        let reason = format!(
            "{} exists: choose another directory, or delete it if the export was interrupted",
            clients.display()
        );
        return Err(not_written(reason));
    }
    for private in [directory, public.as_path(), auditors.as_path()] {
        make_private_directory(private).map_err(not_written)?;
    }
    let totals = match epoch.hidden {
        Some(commitments) => {
            write_commitments(&public, epoch, secret, commitments)?;
            &auditors
        }
        None => &public,
    };
    // Client files are sharded into 256 directories by the last byte of the client ID.
    for last_byte in 0..=u8::MAX {
        let part = clients.join(format!("{last_byte:02x}"));
        fs::create_dir_all(&part).map_err(|source| cant_write(&part, source))?;
    }
    let mut count = 0;
    epoch.claims.build(&epoch.facts, secret, |asset, tree| {
        let root = tree.root();
        if !epoch.assets.contains(&root) {
            let reason = format!(
                "the root for {asset} doesn't match the log: the data directory belongs to another log"
            );
            return Err(not_written(reason));
        }
        count += write_claims(&clients, epoch, tree)?;
        Ok(())
    })?;
    write_house_files(&clients, epoch)?;
    write_file(&totals.join("reserves.jsonl"), &epoch.manifest)?;
    write_file(&totals.join("epoch.json"), &ReservesEvent::from(epoch.sealed.clone()).encode()?)?;
    // This file reveals addresses, so it stays out of the public directory.
    write_file(&auditors.join("wallets.jsonl"), &epoch.wallets)?;
    // These verifiers don't support hidden totals.
    for (name, text) in CHECKERS.iter().filter(|_| epoch.hidden.is_none()) {
        write_file(&public.join(name), text.as_bytes())?;
    }
    Ok(count)
}

/// Writes the commitments and any range proofs that are still missing. Range proofs are slow to
/// generate, so an interrupted run is resumed.
fn write_commitments(
    directory: &Path,
    epoch: &SealedEpoch,
    secret: &[u8; 32],
    commitments: Digest,
) -> Result<()> {
    let facts_and_claims = (&epoch.facts, &epoch.claims);
    let amounts = Amounts::new(facts_and_claims, &epoch.assets, &epoch.sealed.totals, secret);
    let amounts = amounts.map_err(not_written)?;
    if amounts.commitments.digest() != commitments {
        let reason = "it was sealed with the hash of other commitments, so only a new proof can be \
                      published: seal that with what `hide` prints";
        return Err(not_written(reason));
    }
    write_file(&directory.join("commitments.json"), &amounts.commitments.encode())?;
    let path = directory.join("ranges.txt");
    // An unreadable file is rewritten from scratch.
    let written = fs::read_to_string(&path).unwrap_or_default();
    let done = amounts.commitments.count_valid(written.lines());
    let valid: String = written.lines().take(done).flat_map(|line| [line, "\n"]).collect();
    write_durably(&path, valid.as_bytes(), IfExists::Replace)?;
    let wrong = |source| cant_write(&path, source);
    let mut ranges = OpenOptions::new().append(true).open(&path).map_err(wrong)?;
    let count = |proofs: usize| u64::try_from(proofs).unwrap_or(u64::MAX);
    let remaining = count(amounts.commitments.ranges_needed().saturating_sub(done));
    let progress = ProgressMeter::start("Proving solvency", "range proofs", Some(remaining));
    for range in amounts.ranges(done) {
        writeln!(ranges, "{}", range.map_err(not_written)?).map_err(wrong)?;
        progress.advance(1);
    }
    Ok(())
}

/// Appends one asset's claim to each client's file, and returns the number of files created.
fn write_claims(clients: &Path, epoch: &SealedEpoch, tree: &SumTree<'_>) -> Result<usize> {
    let mut new = 0;
    let proofs = tree.proofs();
    let total = proofs.size_hint().1.map(|count| count as u64);
    let progress = ProgressMeter::start("Writing the clients' files", "claims", total);
    for (client, mut claim) in proofs {
        progress.advance(1);
        let path = client_proof_file(clients, client);
        let opened = OpenOptions::new().create(true).append(true).open(&path);
        let wrong = |source| cant_write(&path, source);
        let mut file = opened.map_err(wrong)?;
        let mut lines = Vec::new();
        if file.metadata().map_err(wrong)?.len() == 0 {
            serde_json::to_writer(&mut lines, &epoch.header(client))?;
            lines.push(b'\n');
            new += 1;
        }
        if epoch.hidden.is_some() {
            // Merkle paths contain sums, from which clients could infer what others are owed.
            claim.chunks.clear();
        }
        serde_json::to_writer(&mut lines, &claim)?;
        lines.push(b'\n');
        file.write_all(&lines).map_err(wrong)?;
    }
    Ok(new)
}

/// Writes a file for each owner of house accounts. Every verifier rejects it, so a client whose
/// account was opened as a house account finds out.
fn write_house_files(clients: &Path, epoch: &SealedEpoch) -> Result<()> {
    for client in epoch.claims.house_clients() {
        let mut header = epoch.header(client.0);
        header.house = true;
        let mut line = serde_json::to_vec(&header)?;
        line.push(b'\n');
        write_file(&client_proof_file(clients, client.0), &line)?;
    }
    Ok(())
}

fn write_file(path: &Path, bytes: &[u8]) -> Result<()> {
    fs::write(path, bytes).map_err(|source: io::Error| cant_write(path, source))
}

fn not_written(reason: impl Display) -> anyhow::Error {
    anyhow!("the proof of reserves wasn't written: {reason}")
}
