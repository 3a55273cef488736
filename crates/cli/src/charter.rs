//! `strongroom charter`: turns a specification into the first entry of a log.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_api::clock;
use strongroom_client::{KeyArguments, Say, cant_read, read_json, wait_for};
use strongroom_commands::{Bus, Request};
use strongroom_domain::{
    Actor, Bytes, Command, Digest, PersonId, Refusal, Rule,
    charter::{CharterText, Founded, FoundingSignature},
    statement,
};
use strongroom_secrets::{Existing, write_durably};
use strongroom_server::data_directory::DataDirectory;
use strongroom_store::Position;

use crate::{
    LogArguments,
    charter_spec::{CharterSpec, LogKeys},
};

#[derive(Subcommand)]
pub enum CharterCommand {
    /// Create a draft from a specification (TOML). Prints the ids of people and signers.
    Draft(Draft),
    /// Print the text that each approver signs.
    Show {
        /// The draft.
        draft: PathBuf,
    },
    /// Sign a draft as one of its approvers.
    Sign(Sign),
    /// Create the log, with the charter as its first entry. Prints the hash to which signers are pinned.
    Found(FoundInstitution),
}

#[derive(Args)]
pub struct Draft {
    /// The specification.
    #[arg(long)]
    pub spec: PathBuf,
    /// The server's data directory. The draft contains its public keys.
    #[arg(long)]
    pub data: PathBuf,
    /// Where to write the draft.
    #[arg(long)]
    pub out: PathBuf,
}

#[derive(Args)]
pub struct Sign {
    /// The draft.
    #[arg(long)]
    pub draft: PathBuf,
    /// Your id in the draft.
    #[arg(long)]
    pub person: PersonId,
    /// Your approval key.
    #[command(flatten)]
    pub key: KeyArguments,
    /// Where to write the signature.
    #[arg(long)]
    pub out: PathBuf,
}

#[derive(Args)]
pub struct FoundInstitution {
    /// The server's data directory.
    #[arg(long)]
    pub data: PathBuf,
    // The location of the new log.
    #[command(flatten)]
    pub log: LogArguments,
    /// The draft.
    #[arg(long)]
    pub draft: PathBuf,
    /// The signature files of all approvers.
    #[arg(long = "signature", required = true, num_args = 1..)]
    pub signatures: Vec<PathBuf>,
}

impl CharterCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Draft(draft) => draft.run(say),
            Self::Show { draft: path } => {
                let draft: CharterText = read_json(path)?;
                say.text(&statement::founding(&draft))
            }
            Self::Sign(sign) => sign.run(say),
            Self::Found(founding) => {
                let genesis = wait_for(founding.create_log())?;
                say.json(&json!({ "genesis": genesis }))
            }
        }
    }
}

impl Draft {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let identity = DataDirectory::open(&self.data)?.identity()?;
        let parse_key = |hex: &str| -> Result<Bytes> {
            hex.parse().map_err(|error| cant_read(&self.data.join("server.json"), error))
        };
        let log_keys = LogKeys {
            ed25519: parse_key(&identity.log_key)?,
            ml_dsa_44: parse_key(&identity.log_key_ml_dsa_44)?,
        };
        let specification =
            fs::read_to_string(&self.spec).map_err(|error| cant_read(&self.spec, error))?;
        // Relative paths in the specification begin at its own folder.
        let folder = self.spec.parent().unwrap_or(Path::new("."));
        let drafted = CharterSpec::parse(&specification)?.draft(folder, log_keys)?;
        let json = serde_json::to_vec_pretty(&drafted.charter)?;
        write_durably(&self.out, &json, Existing::Replace)?;
        say.json(&json!({
            "log": drafted.charter.log,
            "people": drafted.people,
            "signers": drafted.signers,
        }))
    }
}

impl Sign {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let draft: CharterText = read_json(&self.draft)?;
        let approval_key = self.key.open()?;
        let enrolled_key = approval_key.public();
        let public_key = enrolled_key.public();
        let person = draft.people.iter().find(|person| person.id == self.person);
        if person.and_then(|person| person.approval_key(public_key)).is_none() {
            let reason = format!("the draft doesn't contain this key for {}", self.person);
            return Err(Refusal::new(Rule::ApprovalKeyUnknown, reason).into());
        }
        let signature = FoundingSignature {
            person: self.person,
            key: public_key.clone(),
            signature: approval_key.sign(&statement::founding(&draft))?,
        };
        write_durably(&self.out, &serde_json::to_vec_pretty(&signature)?, Existing::Replace)?;
        say.json(&signature)
    }
}

impl FoundInstitution {
    /// Creates the log. Returns the leaf of its first entry, which each signer's operator pins.
    pub async fn create_log(&self) -> Result<Digest> {
        let directory = DataDirectory::open(&self.data)?;
        let charter = read_json(&self.draft)?;
        let signatures = self.signatures.iter().map(|path| read_json(path));
        let signatures = signatures.collect::<Result<_>>()?;
        let command = Command::Found(Founded { charter, signatures });
        let log = self.log.open(&directory).await?;
        let bus = Bus::open(Arc::clone(&log), clock::now).await?;
        bus.execute(Request::new(command, Actor::Founders)).await?;
        let records = log.read_from(Position::FIRST, 1).await?;
        let genesis = records.first().map(strongroom_store::Record::leaf);
        genesis.ok_or_else(|| {
            cant_read(&directory.log(), "the log is empty, although the charter was recorded")
        })
    }
}
