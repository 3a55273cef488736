//! `strongroom key`: custody keys. The signers hold them, so these commands only send requests.

use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use clap::{ArgGroup, Args, Subcommand, builder::PossibleValuesParser};
use serde_json::{Value, json};
use strongroom_domain::{IdOrLabel, key::Protocol};
use strongroom_terminal::{CliOutput, Table, read_json};

use crate::{
    ceremony,
    cosigners::KeyProofCommand,
    fields::{Fields as _, unless_empty},
    lookup::{SIGNER, WALLET},
    session::{ListLimit, Session, report_list},
};

#[derive(Subcommand)]
pub(crate) enum KeyCommand {
    /// Propose a key in an HSM, for multisig, or a spare MPC key.
    ///
    /// `strongroom wallet create` makes its own MPC key, unless you pass it this one with --key.
    #[command(after_help = "Example:\n  \
        strongroom key create --protocol frost-secp256k1-tr/1 --threshold 2 --signer \
        zurich-1 --signer oslo-1 --signer lisbon-1")]
    Create(CreateKey),
    /// List keys, with their wallets and signers.
    #[command(after_help = "Example:\n  strongroom key list")]
    List(ListLimit),
    /// Show a key, its participants and its backups.
    #[command(after_help = "Example:\n  strongroom key show \"Hot BTC\"")]
    Show(KeyArgument),
    /// Propose to refresh all shares of a key.
    ///
    /// Old shares can't be combined with the new ones. The key and its addresses stay the same.
    #[command(after_help = "Example:\n  strongroom key refresh \"Hot BTC\"")]
    Refresh {
        #[command(flatten)]
        key: KeyArgument,
        #[command(flatten)]
        wait: Wait,
    },
    /// Propose to add, remove or replace a key's participants.
    ///
    /// All participants get new shares. The key and its addresses stay the same.
    #[command(after_help = "Example:\n  \
        strongroom key reshare \"Hot BTC\" --remove oslo-1 --add oslo-2")]
    Reshare(Reshare),
    /// Quarantine a key, so that no signer uses it.
    ///
    /// It takes effect at once. Requires the security officer role.
    #[command(after_help = "Example:\n  \
        strongroom key quarantine \"Hot BTC\" --reason \"A backup shard is missing\"")]
    Quarantine {
        #[command(flatten)]
        key: KeyArgument,
        /// The reason. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
    },
    /// Propose to release a quarantined key.
    #[command(after_help = "Example:\n  strongroom key release \"Hot BTC\"")]
    Release(KeyArgument),
    /// Record that a signer's share has been backed up.
    #[command(after_help = "Example:\n  strongroom key record-backup \"Hot BTC\" backup.json")]
    RecordBackup(SignerConfirmation),
    /// Record a successful recovery drill.
    #[command(after_help = "Example:\n  strongroom key record-drill \"Hot BTC\" drill.json")]
    RecordDrill(SignerConfirmation),
    /// Collect proofs of possession from multisig cosigners.
    #[command(subcommand)]
    Proof(KeyProofCommand),
}

#[derive(Args)]
pub(crate) struct KeyArgument {
    /// The key's ID, or the label of its wallet.
    pub(crate) key: IdOrLabel,
}

#[derive(Args)]
pub(crate) struct CreateKey {
    /// The signing protocol.
    #[arg(long, value_parser = PossibleValuesParser::new(Protocol::ALL.map(Protocol::name)))]
    protocol: String,
    /// The number of participants that must sign together.
    #[arg(long)]
    threshold: u16,
    /// A signer that holds the key or a share of it. Can be repeated.
    #[arg(long = "signer", value_name = "SIGNER")]
    signers: Vec<IdOrLabel>,
    /// An external cosigner of a multisig key, with its key origin (BIP 380). Can be repeated.
    #[arg(long = "cosigner", value_name = "NAME=XPUB", value_parser = parse_cosigner)]
    cosigners: Vec<Value>,
    /// A guarantee that a key in an HSM may lack, as `strongroom-signer hsm check` reports it. Can
    /// be repeated.
    #[arg(long = "waiver", value_name = "WAIVER")]
    waivers: Vec<String>,
    #[command(flatten)]
    wait: Wait,
}

fn parse_cosigner(text: &str) -> Result<Value> {
    let (name, key) = text.split_once('=').context("expected NAME=[FINGERPRINT/PATH]XPUB")?;
    Ok(json!({ "name": name, "key": key }))
}

#[derive(Args)]
#[command(group(ArgGroup::new("change").required(true).multiple(true)))]
pub(crate) struct Reshare {
    #[command(flatten)]
    key: KeyArgument,
    /// A signer that leaves. Can be repeated.
    #[arg(long, value_name = "SIGNER", group = "change")]
    remove: Vec<IdOrLabel>,
    /// The enrolled signer that joins. With --restore, it can be the one that leaves.
    #[arg(long, value_name = "SIGNER", group = "change")]
    add: Option<IdOrLabel>,
    /// Restore the leaving signer's share from its backup shards. Default: the other participants
    /// generate the new share.
    #[arg(long, requires = "add", requires = "remove")]
    restore: bool,
    #[command(flatten)]
    wait: Wait,
}

#[derive(Args)]
pub(crate) struct Wait {
    /// Wait for the approval and the ceremony, and show their progress.
    #[arg(long)]
    wait: bool,
}

impl Wait {
    /// Reports a requested ceremony, and follows it if the user has chosen to.
    fn report(
        &self,
        session: &Session,
        requested: &Value,
        verb: &str,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let name = requested.short_id("key");
        let text = format!(
            "Proposed to {verb} key {name}.\n{}\n",
            session.next_step_of(requested, "proposal")
        );
        if !self.wait {
            return stdout.report(requested, text);
        }
        stdout.text(&text)?;
        let id = requested.parse("proposal")?;
        let mut approval = ceremony::await_decision(session, id)?;
        let mut was_completed = false;
        let key = ceremony::await_key(session, requested.parse("key")?, |key| {
            // `key` is older than the next response, so it is judged by the previous one.
            let is_done =
                was_completed && key.at("state") != "generating" && key.at("state") != "unproven";
            approval = session.get(&format!("/approvals/{id}"))?;
            was_completed = approval.at("state") == "completed";
            Ok(is_done || !was_completed && approval.at("state") != "approved")
        })?;
        let failure =
            unless_empty(&approval.text("failure.message"), |reason| format!(": {reason}"));
        ensure!(was_completed, "the request is {}{failure}", approval.text("state"));
        stdout.report(
            &key,
            format_args!("Key {name} is {}, in epoch {}.", key.words("state"), key.text("epoch")),
        )
    }
}

#[derive(Args)]
pub(crate) struct SignerConfirmation {
    #[command(flatten)]
    key: KeyArgument,
    /// The confirmation that `strongroom-signer share` wrote.
    confirmation: PathBuf,
}

impl KeyCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Create(create) => create.run(session, stdout),
            Self::List(limit) => list(session, limit, stdout),
            Self::Show(named) => show(session, &named.key, stdout),
            Self::Refresh { key, wait } => {
                wait.report(session, &change(session, &key.key, json!({}))?, "refresh", stdout)
            }
            Self::Reshare(Reshare { key, remove, add, restore, wait }) => {
                let body = json!({
                    "dropped": session.find_all(&SIGNER, remove)?,
                    "joining": session.find_optional(&SIGNER, add.as_ref())?,
                    "restore": restore,
                });
                wait.report(session, &change(session, &key.key, body)?, "reshare", stdout)
            }
            Self::Quarantine { key, reason } => {
                let id = session.find_key(&key.key)?;
                let response =
                    session.post(&format!("/keys/{id}/quarantine"), json!({ "reason": reason }))?;
                stdout.report(
                    &response,
                    format_args!("Quarantined key {}.", IdOrLabel::abbreviate(id)),
                )
            }
            Self::Release(named) => {
                let id = session.find_key(&named.key)?;
                let action = format!("release key {}", IdOrLabel::abbreviate(id));
                session.propose(&json!({ "release_key": { "key": id } }), &action, stdout)
            }
            Self::RecordBackup(confirmation) => confirmation.record("backup", session, stdout),
            Self::RecordDrill(confirmation) => confirmation.record("drill", session, stdout),
            Self::Proof(proof) => proof.run(session, stdout),
        }
    }
}

impl CreateKey {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let request = json!({
            "protocol": self.protocol, "threshold": self.threshold, "cosigners": self.cosigners,
            "participants": session.find_all(&SIGNER, &self.signers)?, "waivers": self.waivers,
        });
        self.wait.report(session, &session.post("/keys", request)?, "create", stdout)
    }
}

impl SignerConfirmation {
    fn record(&self, kind: &str, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let confirmation = read_json(&self.confirmation)?;
        let id = session.find_key(&self.key.key)?;
        let recorded = session.post(&format!("/keys/{id}/{kind}s"), confirmation)?;
        stdout.report(
            &recorded,
            format_args!("Recorded the {kind} for key {}.", IdOrLabel::abbreviate(id)),
        )
    }
}

fn change(session: &Session, key: &IdOrLabel, body: Value) -> Result<Value> {
    session.post(&format!("/keys/{}/changes", session.find_key(key)?), body)
}

fn list(session: &Session, limit: &ListLimit, stdout: &mut CliOutput<'_>) -> Result<()> {
    let rows = session.newest_rows("/keys", &[], limit, stdout)?;
    let headings = ["ID", "WALLETS", "STATE", "PROTOCOL", "THRESHOLD", "SIGNERS"];
    report_list(stdout, &rows, "keys", headings, |key| {
        [
            key.short_id("key"),
            session.names_of(&WALLET, key.items("wallets")),
            key.words("state"),
            key.text("protocol"),
            key.text("threshold"),
            session.names_of(&SIGNER, key.items("participants")),
        ]
    })
}

fn show(session: &Session, reference: &IdOrLabel, stdout: &mut CliOutput<'_>) -> Result<()> {
    let id = session.find_key(reference)?;
    let key = session.get(&format!("/keys/{id}"))?;
    let fields = [
        ("ID", id.to_string()),
        ("Wallets", session.names_of(&WALLET, key.items("wallets"))),
        ("State", key.words("state")),
        ("Reason", key.text("reason.message")),
        ("Waiting for", key.text("state_reason.message")),
        ("Last reshare failed", key.text("change_reason.message")),
        ("Protocol", key.text("protocol")),
        ("Threshold", key.text("threshold")),
        ("Signers", session.names_of(&SIGNER, key.items("participants"))),
        ("Epoch", key.text("epoch")),
        ("Public key", key.text("public_key")),
        ("Not backed up", session.names_of(&SIGNER, key.items("not_backed_up"))),
    ];
    let backups = key.items("backups").iter().map(|backup| {
        let signer = session.name_of(&SIGNER, backup.at("signer"));
        let (taken, due) = (backup.time("taken_at"), backup.time("drill_due_at"));
        ("Backup", format!("{signer}, taken {taken}, next drill by {due}"))
    });
    stdout.report(&key, Table::fields(fields.into_iter().chain(backups)))
}
