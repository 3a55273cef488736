//! `strongroom key`: custody keys. The signers hold them, so these commands only send requests.

use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use clap::{ArgGroup, Args, Subcommand, builder::PossibleValuesParser};
use serde::{Serialize, de::DeserializeOwned};
use strongroom_api_types::{
    ApprovalState, KeyRow, KeyState, SignerRow,
    objects::Wallet,
    requests::{NewCosigner, RequestChange, RequestKey, StatedReason},
    responses::{BackupRecorded, KeyChangeRequested, KeyQuarantined, KeyRequested},
};
use strongroom_domain::{
    IdOrLabel, KeyId, ProposalId,
    key::{BackedUp, Protocol, RecoveryDrilled},
    proposal::ReleaseKey,
};
use strongroom_terminal::{CliOutput, Lines, Table, read_json};

use crate::{
    Received,
    arguments::parse_argument,
    display::{because, message, optional, short_id, time, words},
    keys::{
        ceremony,
        cosigners::{KeyProofCommand, MultisigKey},
    },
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
    /// Print a multisig key's descriptor for its cosigners.
    #[command(after_help = "Example:\n  strongroom key descriptor 5e91c2a7")]
    Descriptor(MultisigKey),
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
    cosigners: Vec<NewCosigner>,
    /// A guarantee that the key may lack: `single_signer` to hold real funds with a threshold of 1,
    /// or one that `strongroom-signer hsm check` reports. Can be repeated.
    #[arg(long = "waiver", value_name = "WAIVER")]
    waivers: Vec<String>,
    #[command(flatten)]
    wait: Wait,
}

fn parse_cosigner(text: &str) -> Result<NewCosigner> {
    let (name, key) = text.split_once('=').context("expected NAME=[FINGERPRINT/PATH]XPUB")?;
    Ok(NewCosigner { name: parse_argument("name", name)?, key: key.to_owned() })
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
    /// A lost signer that leaves, and whose share is restored from its backup shards. Default: the
    /// other participants generate the new share.
    #[arg(long, value_name = "SIGNER", requires = "add")]
    restore: Option<IdOrLabel>,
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
        response: &impl Serialize,
        (key, proposal): (KeyId, ProposalId),
        verb: &str,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let name = short_id(key);
        let text = Lines::from(format_args!("Proposed to {verb} key {name}."))
            .and(session.next_step_of(Some(proposal)));
        if !self.wait {
            return stdout.report(response, text);
        }
        stdout.text(text)?;
        let mut approval = ceremony::await_decision(session, proposal)?;
        let mut was_completed = false;
        let key = ceremony::await_key(session, key, |key| {
            // `key` was fetched before the approval that is read below, so it is compared with the
            // approval's state from the previous poll.
            let is_done = was_completed && !is_in_ceremony(key.state);
            approval = session.get(&format!("/approvals/{proposal}"))?;
            was_completed = approval.state == ApprovalState::Completed;
            Ok(match approval.state {
                ApprovalState::Approved | ApprovalState::Completed => is_done,
                ApprovalState::Pending
                | ApprovalState::Rejected
                | ApprovalState::Expired
                | ApprovalState::Canceled
                | ApprovalState::Failed
                | ApprovalState::Vetoed => true,
            })
        })?;
        let failure = because(approval.failure.as_ref());
        ensure!(was_completed, "the request is {}{failure}", approval.state);
        let (state, epoch) = (words(key.state), key.epoch);
        stdout.report(&key, format_args!("Key {name} is {state}, in epoch {epoch}."))
    }

    /// Requests a refresh or reshare, and reports it.
    fn change(
        &self,
        session: &Session,
        key: &KeyArgument,
        request: &RequestChange,
        verb: &str,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let path = format!("/keys/{}/changes", session.find_key(&key.key)?);
        let requested = session.post::<KeyChangeRequested>(&path, request)?;
        self.report(session, &requested, (requested.key, requested.proposal), verb, stdout)
    }
}

/// Returns whether the signers are generating a key, or proving that it can sign.
const fn is_in_ceremony(state: KeyState) -> bool {
    match state {
        KeyState::Generating | KeyState::Unproven => true,
        KeyState::AwaitingApproval
        | KeyState::Active
        | KeyState::Retired
        | KeyState::Failed
        | KeyState::Quarantined => false,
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
                wait.change(session, key, &RequestChange::default(), "refresh", stdout)
            }
            Self::Reshare(Reshare { key, remove, add, restore, wait }) => {
                let request = RequestChange {
                    dropped: session.find_all::<SignerRow>(remove)?.into_iter().collect(),
                    joining: session.find_optional::<SignerRow>(add.as_ref())?,
                    restore: session.find_optional::<SignerRow>(restore.as_ref())?,
                    expires_in_s: None,
                };
                wait.change(session, key, &request, "reshare", stdout)
            }
            Self::Quarantine { key, reason } => {
                let id = session.find_key(&key.key)?;
                let request = StatedReason { reason: reason.clone() };
                let response =
                    session.post::<KeyQuarantined>(&format!("/keys/{id}/quarantine"), &request)?;
                stdout.report(&response, format_args!("Quarantined key {}.", short_id(id)))
            }
            Self::Release(named) => {
                let key = session.find_key(&named.key)?;
                session.propose(
                    ReleaseKey { key },
                    &format!("release key {}", short_id(key)),
                    stdout,
                )
            }
            Self::RecordBackup(file) => file.record::<BackedUp>("backup", session, stdout),
            Self::RecordDrill(file) => file.record::<RecoveryDrilled>("drill", session, stdout),
            Self::Descriptor(key) => key.print_descriptor(session, stdout),
            Self::Proof(proof) => proof.run(session, stdout),
        }
    }
}

impl CreateKey {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let waivers = self.waivers.iter().map(|waiver| parse_argument("--waiver", waiver));
        let request = RequestKey {
            protocol: parse_argument("--protocol", &self.protocol)?,
            threshold: self.threshold,
            participants: session.find_all::<SignerRow>(&self.signers)?,
            cosigners: self.cosigners.clone(),
            waivers: waivers.collect::<Result<_>>()?,
            expires_in_s: None,
        };
        let requested = session.post::<KeyRequested>("/keys", &request)?;
        self.wait.report(session, &requested, (requested.key, requested.proposal), "create", stdout)
    }
}

impl SignerConfirmation {
    /// Sends the file, which must contain a `T`.
    fn record<T: Serialize + DeserializeOwned>(
        &self,
        kind: &str,
        session: &Session,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let confirmation: T = read_json(&self.confirmation)?;
        let id = session.find_key(&self.key.key)?;
        let recorded =
            session.post::<BackupRecorded>(&format!("/keys/{id}/{kind}s"), &confirmation)?;
        stdout.report(&recorded, format_args!("Recorded the {kind} for key {}.", short_id(id)))
    }
}

fn list(session: &Session, limit: &ListLimit, stdout: &mut CliOutput<'_>) -> Result<()> {
    let rows = session.newest_rows::<KeyRow>("/keys", &[], limit, stdout)?;
    let headings = ["ID", "WALLETS", "STATE", "PROTOCOL", "THRESHOLD", "SIGNERS"];
    report_list(stdout, &rows, "keys", headings, |key| {
        [
            short_id(key.key),
            session.names_of::<Wallet>(&key.wallets),
            words(key.state),
            key.protocol.name().to_owned(),
            key.threshold.to_string(),
            session.names_of::<SignerRow>(&key.participants),
        ]
    })
}

fn show(session: &Session, reference: &IdOrLabel, stdout: &mut CliOutput<'_>) -> Result<()> {
    let id = session.find_key(reference)?;
    let key: Received<KeyRow> = session.get(&format!("/keys/{id}"))?;
    let fields = [
        ("ID", id.to_string()),
        ("Wallets", session.names_of::<Wallet>(&key.wallets)),
        ("State", words(key.state)),
        ("Reason", message(key.reason.as_ref())),
        ("Waiting for", message(key.state_reason.as_ref())),
        ("Last reshare failed", message(key.change_reason.as_ref())),
        ("Protocol", key.protocol.name().to_owned()),
        ("Threshold", key.threshold.to_string()),
        ("Signers", session.names_of::<SignerRow>(&key.participants)),
        ("Epoch", key.epoch.to_string()),
        ("Public key", optional(key.public_key.as_ref())),
        ("Not backed up", session.names_of::<SignerRow>(&key.not_backed_up)),
    ];
    let backups = key.backups.iter().map(|backup| {
        let signer = session.name_of::<SignerRow>(backup.signer);
        let (taken, due) = (time(backup.taken_at), time(backup.drill_due_at));
        ("Backup", format!("{signer}, taken {taken}, next drill by {due}"))
    });
    stdout.report(&key, Table::fields(fields.into_iter().chain(backups)))
}
