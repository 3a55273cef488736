//! `strongroom charter`: turns a specification into the first entry of a log.

use std::{
    fmt::Write as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::json;
use strongroom_api::{
    access::{Bounds, Grant, Tokens},
    config::Config,
    names::{self, Names},
};
use strongroom_client::{OpenApprovalKey, Say, UserConfigFile, cant_read, read_json, wait_for};
use strongroom_commands::{Bus, Request};
use strongroom_credentials::{TokenId, TokenParts};
use strongroom_domain::{
    Actor, Bytes, Command, Digest, LogId, Refusal, Rule,
    approval_key::Evidence,
    charter::{CharterInForce, CharterText, Founded, FoundingSignature, LogPin},
    statement,
};
use strongroom_secrets::{Existing, read_secret_text, write_durably};
use strongroom_server::data_directory::DataDirectory;
use strongroom_service::clock;
use strongroom_store::{Position, Record};

use crate::{
    ServerConfigFile,
    card::{approver_digits, write_public},
    charter_spec::{CharterSpec, LogKeys},
    log,
    policy::read_text,
    token::{DEFAULT_LIFETIME_DAYS, days_from_now},
};

#[derive(Subcommand)]
pub(crate) enum CharterCommand {
    /// Check charter.toml and its policy, and write the draft that approvers sign. Prints the ids of people and signers.
    Draft(Draft),
    /// Print the text that each approver signs, and the digits of all cards.
    Show {
        /// The draft.
        draft: PathBuf,
    },
    /// Show a draft, and sign it as one of its approvers.
    Sign(Sign),
    /// Create the log, with the charter as its first entry. Prints the pin for the signers.
    Found(FoundInstitution),
}

#[derive(Args)]
pub(crate) struct Draft {
    /// Where to write the draft.
    #[arg(long, default_value = "draft.json")]
    out: PathBuf,
    // `charter.toml` is beside it.
    #[command(flatten)]
    config: ServerConfigFile,
}

#[derive(Args)]
pub(crate) struct Sign {
    /// The draft.
    draft: PathBuf,
    /// Where to write the signature. Default: NAME.signature.
    #[arg(long)]
    out: Option<PathBuf>,
    /// Don't ask for confirmation. Only for scripts: read the charter before you sign.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    config: UserConfigFile,
}

#[derive(Args)]
pub(crate) struct FoundInstitution {
    /// The signature files of all approvers.
    #[arg(required = true)]
    signatures: Vec<PathBuf>,
    /// The draft.
    #[arg(long, default_value = "draft.json")]
    draft: PathBuf,
    #[command(flatten)]
    config: ServerConfigFile,
}

/// The file `draft.json`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DraftFile {
    charter: CharterText,
    /// The names of people with a card. Nobody signs them, and the log doesn't get them.
    names: Names,
}

/// The file `NAME.signature`.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SignatureFile {
    founding: FoundingSignature,
    token: Option<SignedTokenHash>,
}

/// An API token that an approver created on their own computer, without its secret. Their approval key signs it, so
/// whoever carries the file can't put another token in.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SignedTokenHash {
    id: String,
    sha256: Digest,
    signature: Bytes,
}

impl CharterCommand {
    pub(crate) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Draft(draft) => draft.run(say),
            Self::Show { draft } => say.text(&read_json::<DraftFile>(draft)?.text()),
            Self::Sign(sign) => sign.run(say),
            Self::Found(founding) => founding.run(say),
        }
    }
}

impl DraftFile {
    /// The founding statement, and the digits of everybody who has keys in it.
    fn text(&self) -> String {
        let mut text = statement::founding(&self.charter);
        text.push_str("\nCompare these digits with the owner of each card, by telephone:\n");
        for signer in &self.charter.signers {
            let name = signer.label.as_ref().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {}  signer {} {name}", signer.card_digits(), signer.id);
        }
        for person in self.charter.people.iter().filter(|person| !person.approval_keys.is_empty()) {
            let keys: Vec<_> =
                person.approval_keys.iter().map(|key| key.public().as_slice()).collect();
            let digits = approver_digits(person.id, &keys, person.invitation);
            let name = self.names.get(&person.id).map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {digits}  person {} {name}", person.id);
        }
        text
    }
}

impl Draft {
    pub(crate) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        // Root keeps its rights here, because it writes nothing into the data directory, and the cards may be its own.
        let config = Config::read(&self.config.config)?;
        let identity = DataDirectory::open(&config.data)?.identity()?;
        let log_keys = LogKeys { ed25519: identity.log_key, ml_dsa_44: identity.log_key_ml_dsa_44 };
        let path = self.config.config.with_file_name("charter.toml");
        let specification = read_text(&path)?;
        let folder = path.parent().unwrap_or(Path::new("."));
        let drafted = CharterSpec::parse(&specification)?.draft(folder, log_keys)?;
        let file = DraftFile { charter: drafted.charter, names: drafted.card_names };
        write_public(&self.out, &serde_json::to_vec_pretty(&file)?, Existing::Replace)?;
        say.json(&json!({
            "draft": self.out,
            "log": file.charter.log,
            "people": drafted.people,
            "signers": drafted.signers,
        }))
    }
}

impl Sign {
    pub(crate) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let draft: DraftFile = read_json(&self.draft)?;
        let config = self.config.read()?;
        let person = config.person_id()?;
        let approval_key = config.approval_key()?;
        let key = approval_key.public().public().clone();
        let entry = draft.charter.people.iter().find(|entry| entry.id == person);
        if entry.and_then(|entry| entry.approval_key(&key)).is_none() {
            let reason = format!("the draft doesn't contain this key for {person}");
            return Err(Refusal::new(Rule::ApprovalKeyUnknown, reason).into());
        }
        if self.yes {
            say.text(&draft.text())?;
        } else {
            say.confirm(&draft.text(), "sign")?;
        }
        let signature = approval_key.sign(&statement::founding(&draft.charter))?;
        // An approver without a card has no token yet, and gets one from `token issue`.
        let token_file = config.token_file.filter(|path| path.exists());
        let token =
            token_file.map(|path| SignedTokenHash::new(&path, draft.charter.log, &approval_key));
        let founding = FoundingSignature { person, key, signature };
        let file = SignatureFile { founding, token: token.transpose()? };
        // Somebody else wrote the name, so it must not be a path.
        let name = draft.names.get(&person).filter(|name| name.is_id());
        let name = name.map_or_else(|| person.to_string(), ToString::to_string);
        let out = self.out.clone().unwrap_or_else(|| format!("{name}.signature").into());
        write_public(&out, &serde_json::to_vec_pretty(&file)?, Existing::Replace)?;
        say.text(&format!("\nWrote {}. Give it to whoever sets up the server.\n", out.display()))
    }
}

fn token_statement(log: LogId, id: &str, sha256: Digest) -> String {
    format!(
        "Strongroom token statement, version 1\n\n\
         My API token for the log {log} has the id {id}, and its secret has the SHA-256 {sha256}.\n"
    )
}

impl SignedTokenHash {
    fn new(token_file: &Path, log: LogId, key: &OpenApprovalKey) -> Result<Self> {
        let token = TokenParts::read(read_secret_text(token_file)?.expose());
        let token = token.ok_or_else(|| cant_read(token_file, "expected an API token"))?;
        let id = token.id.to_string();
        let sha256 = token.digest();
        let signature = key.sign(&token_statement(log, &id, sha256))?;
        Ok(Self { id, sha256, signature })
    }
}

impl SignatureFile {
    /// Returns the approver's token with their roles. Fails unless a key that the charter has for them signed it.
    fn checked_token(&self, charter: &CharterText) -> Result<Option<(TokenParts, Grant)>> {
        let Some(token) = &self.token else { return Ok(None) };
        let person = self.founding.person;
        let text = token_statement(charter.log, &token.id, token.sha256);
        let evidence = Evidence::Signature { signature: token.signature.clone() };
        let entry = charter.people.iter().find(|entry| entry.id == person).filter(|entry| {
            entry.approval_key(&self.founding.key).is_some_and(|key| key.verify(&text, &evidence))
        });
        let (Some(entry), Some(id)) = (entry, TokenId::parse(&token.id)) else {
            let reason = format!("{person} has not signed this API token for this draft");
            return Err(Refusal::new(Rule::CharterSignature, reason).into());
        };
        let expires_at = Some(days_from_now(DEFAULT_LIFETIME_DAYS));
        let bounds = Bounds { expires_at, ..Bounds::default() };
        let grant = Grant { person, roles: entry.roles.clone(), bounds };
        Ok(Some((TokenParts::new(id, token.sha256), grant)))
    }
}

impl FoundInstitution {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let draft: DraftFile = read_json(&self.draft)?;
        let signatures = self.signatures.iter().map(|path| read_json(path));
        let signatures: Vec<SignatureFile> = signatures.collect::<Result<_>>()?;
        let config = self.config.read()?;
        let identity = DataDirectory::open(&config.data)?.identity()?;
        // A log can't be founded twice, and this server couldn't sign its checkpoints.
        if draft.charter.log_key != identity.log_key {
            bail!("the draft has another server's keys: run `strongroom charter draft` here");
        }
        let genesis = wait_for(create_log(&config, &draft, &signatures))?;
        // Last, because systemd starts the server when this file appears.
        let pin = LogPin { genesis, server: identity.tls_public_key }.to_string();
        write_durably(&config.data.join("pin"), format!("{pin}\n").as_bytes(), Existing::Replace)?;
        say.json(&json!({ "genesis": genesis, "pin": pin }))
    }
}

/// Creates the log, and stores the approvers' tokens and names. Returns the leaf of the first entry.
async fn create_log(
    config: &Config,
    draft: &DraftFile,
    signatures: &[SignatureFile],
) -> Result<Digest> {
    let charter = &draft.charter;
    let tokens = signatures.iter().filter_map(|file| file.checked_token(charter).transpose());
    let tokens = tokens.collect::<Result<Vec<_>>>()?;
    // A wrong passphrase must be found before the log is founded.
    let needs_state = !tokens.is_empty() || !draft.names.is_empty();
    let log = log::open_configured(config).await?;
    let state = if needs_state { Some(log::server_state(config).await?) } else { None };
    let bus = Bus::open(Arc::clone(&log), clock::now).await?;
    // After a crash below, the log has only this charter, and the same command does the rest.
    let is_founded = log.head().position == Position::FIRST
        && bus.read(|state| {
            state.charter.in_force().is_ok_and(|first| *first == CharterInForce::from(charter))
        });
    if !is_founded {
        let signatures = signatures.iter().map(|file| file.founding.clone()).collect();
        let command = Command::Found(Founded { charter: Box::new(charter.clone()), signatures });
        bus.execute(Request::new(command, Actor::Founders)).await?;
    }
    // Only now, because the keys that signed the tokens count only if this charter is the log's.
    if let Some(state) = state {
        names::replace(&state, &draft.names).await?;
        for (token, grant) in tokens {
            Tokens(state.clone()).admit(&token, grant, clock::now()).await?;
        }
    }
    let records = log.read_from(Position::FIRST, 1).await?;
    records.first().map(Record::leaf).context("the log is empty, although the charter was recorded")
}
