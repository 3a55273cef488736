//! `strongroom-compliance data`: adds, exports and erases personal data in the private store. Every
//! command works while the server is running.
//!
//! Restoring a backup can resurrect erased data. Commands that show or disclose records therefore
//! pass the log's erasures to the store, which reapplies them first.
//!
//! An *order* is a legal hold, a dismissal of sanctions matches or a disclosure, which a quorum of
//! compliance officers must sign. A record's *commitment* is its hash.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::{ArgGroup, Args, Subcommand};
use serde_json::json;
use strongroom_cli::ExtraUserConfigFile;
use strongroom_domain::{
    IdOrLabel, LogId, SubjectId, Timestamp, UserId, approval_key::VoteEvidence,
    data_subjects::Purpose, policy::Label,
};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_service::clock;
use strongroom_store::LogLocation;
use strongroom_terminal::{CliOutput, Lines, parse_label, read_file, read_json};

use crate::{
    NameIndex,
    command::{names::PersonArguments, order::OrderCommand},
    names::compare_names,
    private::{DirectiveSignature, Kind, OfficerDirective, Record, Store, open_tables},
    retention::{backup_was_tested, kept_until, left_at, request_erasure},
    server::Config,
};

#[derive(Subcommand)]
pub(super) enum DataCommand {
    /// Store a record about a data subject.
    ///
    /// Prints its commitment, which is all that the log may contain of a record.
    #[command(after_help = "Example:\n  \
        strongroom-compliance data add \"Aurora Capital\" --purpose identity --name \"Aurora \
        Capital AG\" --company")]
    Add(Add),
    /// Show the sanctions entries that match a subject's names.
    #[command(after_help = "Example:\n  \
        strongroom-compliance data names \"Aurora Capital\" --user 6d0e7a11")]
    Names {
        /// The data subject's ID, or a client's label.
        subject: IdOrLabel,
        /// Your user ID, for the access log.
        #[arg(long)]
        user: IdOrLabel,
    },
    /// Export all data about a subject, for an access request.
    #[command(after_help = "Example:\n  \
        strongroom-compliance data export \"Aurora Capital\" --user 6d0e7a11 --out export")]
    Export {
        /// The data subject's ID. For a client, this is the client ID.
        subject: IdOrLabel,
        /// Your user ID, for the access log.
        #[arg(long)]
        user: IdOrLabel,
        /// The directory to create.
        #[arg(long)]
        out: PathBuf,
    },
    /// Erase a data subject's data at their request.
    ///
    /// Data that a law requires you to retain is kept.
    #[command(after_help = "Example:\n  strongroom-compliance data erase \"Aurora Capital\"")]
    Erase {
        /// The data subject's ID, or a client's label.
        subject: IdOrLabel,
        /// The law that requires you to retain the remaining data.
        #[arg(long, default_value = "AMLR 77", value_parser = parse_label)]
        law: Label,
    },
    /// Draft an order for the compliance quorum to sign.
    #[command(subcommand)]
    Order(OrderCommand),
    /// Sign an order, and print the signed text.
    #[command(after_help = "Example:\n  \
        strongroom-compliance data sign order.json --log LOG_ID --out anna.signature")]
    Sign(Sign),
    /// Execute an order that the compliance quorum has signed.
    #[command(after_help = "Example:\n  \
        strongroom-compliance data execute order.json --signature anna.signature \
        ben.signature --out disclosed")]
    Execute(Execute),
    /// Verify a restored backup by decrypting all of its records.
    ///
    /// Restore it to a separate database first. After a successful check, the server may destroy
    /// the keys that older backups need.
    #[command(after_help = "Example:\n  \
        strongroom-compliance data check-backup /var/tmp/private.db")]
    CheckBackup {
        /// The restored database: a file, or postgres://user@host/database.
        backup: LogLocation,
    },
}

#[derive(Args)]
#[command(group(ArgGroup::new("record").args(["names", "person"]).required(true)))]
pub(super) struct Add {
    /// The client's label or ID. The retention period starts when this client is offboarded.
    client: IdOrLabel,
    /// A party related to the client, such as an owner. Default: the client.
    #[arg(long)]
    subject: Option<SubjectId>,
    /// The purpose for which the data is kept: `identity`, `travel_rule`, `contact` or `reserves`.
    #[arg(long, value_parser = purpose)]
    purpose: Purpose,
    // The names are screened against sanctions lists.
    #[command(flatten)]
    person: PersonArguments,
    /// A document to store, in any format.
    #[arg(long, group = "record")]
    document: Option<PathBuf>,
}

#[derive(Args)]
pub(super) struct Sign {
    /// The file that `data order` wrote.
    order: PathBuf,
    /// The log's ID, as in the governance configuration.
    #[arg(long)]
    log: LogId,
    #[command(flatten)]
    user_config: ExtraUserConfigFile,
    /// Where to write the signature.
    #[arg(long)]
    out: PathBuf,
}

#[derive(Args)]
pub(super) struct Execute {
    /// The order file.
    order: PathBuf,
    /// The compliance officers' signature files.
    #[arg(long = "signature", required = true, num_args = 1..)]
    signatures: Vec<PathBuf>,
    /// The output directory for disclosed records.
    #[arg(long)]
    out: PathBuf,
}

/// Parses a purpose. Rejects `case`, because such a file must be attached to a specific case.
fn purpose(text: &str) -> Result<Purpose> {
    let mut others = Purpose::ALL.into_iter().filter(|purpose| *purpose != Purpose::Case);
    let names = others.clone().map(Purpose::name).collect::<Vec<_>>().join(", ");
    let purpose = others.find(|purpose| purpose.name() == text);
    purpose.ok_or_else(|| {
        anyhow!("expected one of {names}. For a case: `strongroom-compliance case attach`")
    })
}

impl DataCommand {
    pub(super) fn run(&self, config_file: &Path, stdout: &mut CliOutput<'_>) -> Result<()> {
        // Loaded lazily, because officers sign on their own computers, which lack this file.
        let config = || Config::read(config_file);
        match self {
            Self::Add(add) => add.run(&config()?, stdout),
            Self::Names { subject, user } => {
                let config = config()?;
                names(&config, config.find_subject(subject)?, config.find_user(user)?, stdout)
            }
            Self::Export { subject, user, out } => {
                let config = config()?;
                export(&config, config.find_subject(subject)?, config.find_user(user)?, out, stdout)
            }
            Self::Erase { subject, law } => {
                let config = config()?;
                let (store, subject) = (config.store(None)?, config.find_subject(subject)?);
                ensure!(
                    store.private.client_of(subject)?.is_some(),
                    "no data is stored for {subject}"
                );
                request_erasure(&store, subject, law)?;
                stdout.report(
                    &json!({ "subject": subject }),
                    "Requested the erasure. The server processes it within a minute.",
                )
            }
            Self::Order(order) => order.run(config, stdout),
            Self::Sign(sign) => sign.run(stdout),
            Self::Execute(execute) => execute.run(&config()?, stdout),
            Self::CheckBackup { backup } => check(&config()?, backup, stdout),
        }
    }
}

impl Add {
    fn run(&self, config: &Config, stdout: &mut CliOutput<'_>) -> Result<()> {
        let client = config.find_client(&self.client)?;
        let subject = self.subject.unwrap_or_else(|| client.into());
        let now = clock::now();
        let purpose = self.purpose;
        let record = if let Some(path) = &self.document {
            let mut record = Record::new(subject, purpose, Kind::Document, now, read_file(path)?);
            record.head.file = path.file_name().map(|name| name.to_string_lossy().into_owned());
            record
        } else {
            let person = self.person.read()?.context("add --name, --person or --document")?;
            Record::json(subject, purpose, Kind::Person, now, &person)?
        };
        let store = config.store(None)?;
        let commitment = store.private.add(client, &record, now)?;
        if record.head.kind == Kind::Person {
            compare_names(&store, subject)?;
        }
        stdout.report_fields(&json!({ "subject": subject, "record": commitment }))
    }
}

/// Prints the sanctions list entries that match the subject's names, except those that officers
/// have dismissed as false positives.
fn names(
    config: &Config,
    subject: SubjectId,
    reader: UserId,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let log_copy = config.log_for(reader)?;
    let store = config.store(Some(&log_copy))?;
    store.log_read(reader, format!("the names of {subject}"), Purpose::Identity)?;
    let (known_as, similar) =
        NameIndex::new(log_copy, config.lists()?).compare(&store.private, subject)?;
    stdout.report_fields(&json!({ "subject": subject, "known_as": known_as, "similar": similar }))
}

/// Exports a subject's data. The log is read first, because it determines the retention periods.
fn export(
    config: &Config,
    subject: SubjectId,
    reader: UserId,
    out: &Path,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let log_copy = config.log_for(reader)?;
    let store = config.store(Some(&log_copy))?;
    store.log_read(reader, format!("all data of {subject}"), Purpose::Identity)?;
    let client = store.private.client_of(subject)?;
    let kept = log_copy.read(|state| {
        // Any time will do, because only the purposes are needed here.
        let purposes = kept_until(state, Timestamp::EPOCH).into_keys();
        let closed_since = client.and_then(|client| left_at(state, client));
        let describe = |purpose: Purpose| {
            let until = closed_since.and_then(|since| kept_until(state, since).remove(&purpose));
            let open = "some years after the relationship ends".to_owned();
            (purpose, until.map_or(open, |until| until.to_string()))
        };
        // The data subject must not learn whether a case exists.
        purposes.filter(|purpose| *purpose != Purpose::Case).map(describe).collect()
    });
    let records = store.private.export(subject, &kept, out)?;
    stdout.report_fields(&json!({ "subject": subject, "records": records }))
}

impl Sign {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let order: OfficerDirective = read_json(&self.order)?;
        let config = self.user_config.read()?;
        let user = config.user_id()?;
        let text = order.text(self.log, user);
        stdout.text(Lines::split(&text))?;
        let key = config.approval_key()?;
        let evidence = VoteEvidence::Signature { signature: key.sign(&text)? };
        let key = key.public().public().clone();
        let signature = DirectiveSignature { user, key, evidence };
        write_durably(&self.out, &serde_json::to_vec_pretty(&signature)?, IfExists::Keep)?;
        stdout.report(
            &json!({ "signature_file": self.out }),
            Lines::split(format_args!("\nWrote {}.", self.out.display())),
        )
    }
}

impl Execute {
    fn run(&self, config: &Config, stdout: &mut CliOutput<'_>) -> Result<()> {
        let order: OfficerDirective = read_json(&self.order)?;
        let signatures = self.signatures.iter().map(|path| read_json(path));
        let signatures = signatures.collect::<Result<Vec<DirectiveSignature>, _>>()?;
        let log_copy = config.log_copy()?;
        let private_store = config.store(Some(&log_copy))?.private;
        let now = clock::now();
        log_copy.read(|state| order.execute(&private_store, state, &signatures, &self.out, now))?;
        stdout.report(&json!({ "order": order }), "Executed the order.")
    }
}

/// Decrypts a restored backup with this server's keys. If all of it is readable, the server may
/// destroy the keys that only older backups need, which makes the erased data in those backups
/// unrecoverable.
fn check(config: &Config, backup: &LogLocation, stdout: &mut CliOutput<'_>) -> Result<()> {
    ensure!(
        *backup != config.private()?,
        "this is the server's own database: specify a restored backup"
    );
    let tables = open_tables(backup)?;
    let private_store = Store::open(tables, config.wrapping()?, Vec::new(), clock::now());
    let subjects = private_store.check()?;
    ensure!(subjects > 0, "the backup has no personal data: is it the right database?");
    let day = private_store.day()?;
    backup_was_tested(&config.directory()?, day)?;
    stdout.report_fields(&json!({ "subjects": subjects, "key_day": day.to_string() }))
}
