//! `strongroom-server genesis`: turns `governance.toml` into the log's genesis entry.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_admin::{DEFAULT_LIFETIME_DAYS, days_from_now};
use strongroom_api::{
    access::{ApiTokenScope, ApiTokens, Grant},
    config::Config,
    names,
};
use strongroom_cli::{
    enrollment_file::write_public,
    genesis::{DraftFile, SignatureFile},
};
use strongroom_commands::{Bus, Request};
use strongroom_domain::{
    Actor, Command, Digest,
    governance::{ActiveGovernance, Initialized, LogPin},
};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_service::clock;
use strongroom_store::{Position, Record};
use strongroom_terminal::{CliOutput, Lines, Table, read_json, read_text, wait_for};

use crate::{
    admin::{
        ServerConfigFile,
        admission::check_genesis_tokens,
        birth_heights, gas_stations,
        governance_spec::{GovernanceSpec, LogKeys},
        log,
        standby::{self, ExportFile},
    },
    data_directory::DataDirectory,
};

#[derive(Subcommand)]
pub(crate) enum GenesisCommand {
    /// Validate governance.toml, and write the draft to sign.
    ///
    /// Prints the IDs of the users and signers. Also replaces each `birth_height = 0` in the
    /// server's configuration with a recent height of that node.
    #[command(after_help = "Example:\n  strongroom-server genesis draft")]
    Draft(Draft),
    /// Print the genesis message and all fingerprints.
    #[command(after_help = "Example:\n  strongroom-server genesis show draft.json")]
    Show {
        /// The draft file.
        draft: PathBuf,
    },
    /// Initialize the log with the signed draft.
    ///
    /// Prints the pin that each signer must trust. If the server has a `peer`, also writes
    /// standby.export, as `strongroom-server standby export` does.
    #[command(after_help = "Example:\n  \
        strongroom-server genesis apply anna.signature ben.signature cleo.signature")]
    Apply(Apply),
}

#[derive(Args)]
pub(crate) struct Draft {
    /// Where to write the draft.
    #[arg(long, default_value = "draft.json")]
    out: PathBuf,
    // `governance.toml` is in the same directory as the configuration file.
    #[command(flatten)]
    config: ServerConfigFile,
}

#[derive(Args)]
pub(crate) struct Apply {
    /// The signature files of all approvers.
    #[arg(required = true)]
    signatures: Vec<PathBuf>,
    /// The draft file.
    #[arg(long, default_value = "draft.json")]
    draft: PathBuf,
    #[command(flatten)]
    config: ServerConfigFile,
}

impl GenesisCommand {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Draft(draft) => draft.run(stdout),
            Self::Show { draft } => read_json::<DraftFile>(draft)?.show(stdout),
            Self::Apply(apply) => apply.run(stdout),
        }
    }
}

impl Draft {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        // Don't drop privileges: nothing is written to the data directory, and the enrollment files
        // may be readable only by root.
        let config = Config::read(&self.config.config)?;
        let identity = DataDirectory::open(&config.data)?.identity()?;
        let log_keys = LogKeys { ed25519: identity.log_key, ml_dsa_44: identity.log_key_ml_dsa_44 };
        let path = self.config.config.with_file_name("governance.toml");
        let specification = read_text(&path)?;
        let directory = path.parent().unwrap_or(Path::new("."));
        let drafted = GovernanceSpec::parse(&specification)?.draft(directory, log_keys)?;
        // No account exists before genesis.
        gas_stations::check_accounts(&drafted.governance.policy, &BTreeMap::new())?;
        wait_for(check_genesis_tokens(&config, &drafted.governance.policy.tokens))?;
        birth_heights::record(&self.config.config, &config, stdout)?;
        let file = DraftFile { governance: drafted.governance, names: drafted.user_names };
        write_public(&self.out, &serde_json::to_vec_pretty(&file)?, IfExists::Replace)?;
        let mut table = Table::new(&["KIND", "NAME", "ID"]);
        for (name, id) in &drafted.users {
            table.row(["user".to_owned(), name.clone(), id.to_string()]);
        }
        for (name, id) in &drafted.signers {
            table.row(["signer".to_owned(), name.to_string(), id.to_string()]);
        }
        let draft = self.out.display();
        let text = format!("Wrote {draft}. Each approver runs: strongroom genesis sign {draft}");
        let result = json!({
            "draft": self.out,
            "log": file.governance.log,
            "users": drafted.users,
            "signers": drafted.signers,
        });
        stdout.report(&result, Lines::from(table).and_paragraph(text))
    }
}

impl Apply {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let draft: DraftFile = read_json(&self.draft)?;
        let signatures = self.signatures.iter().map(|path| read_json(path));
        let signatures: Vec<SignatureFile> = signatures.collect::<Result<_>>()?;
        let has_standby = Config::read(&self.config.config)?.peer.is_some();
        let export = has_standby.then(|| ExportFile::create(Path::new(standby::DEFAULT_FILE)));
        let export = export.transpose()?;
        let config = self.config.read()?;
        let identity = DataDirectory::open(&config.data)?.identity()?;
        // A log can be initialized only once, and this server couldn't sign its checkpoints.
        if draft.governance.log_key != identity.log_key {
            bail!(
                "the draft contains another server's keys: run `strongroom-server genesis draft` here"
            );
        }
        let genesis = wait_for(create_log(&config, &draft, &signatures))?;
        // Write the pin last, because systemd starts the server when this file appears.
        let pin = LogPin { genesis, server: identity.tls_public_key }.to_string();
        write_durably(&config.data.join("pin"), format!("{pin}\n").as_bytes(), IfExists::Replace)?;
        let text = format!(
            "The genesis hash is {genesis}.\nOn each signer, run: strongroom-signer trust {pin}"
        );
        let standby = export.map(|file| file.write(&self.config.config, &config)).transpose()?;
        let text =
            standby.iter().fold(Lines::split(text), |text, exported| text.and(exported.lines()));
        stdout.report(&json!({ "genesis": genesis, "pin": pin, "standby": standby }), text)
    }
}

/// Initializes the log and stores the approvers' API tokens and names. Returns the genesis hash.
async fn create_log(
    config: &Config,
    draft: &DraftFile,
    signatures: &[SignatureFile],
) -> Result<Digest> {
    let governance = &draft.governance;
    let tokens = signatures.iter().filter_map(|file| file.checked_token(governance).transpose());
    let tokens = tokens.collect::<Result<Vec<_>>>()?;
    // Open the state first, so that a wrong passphrase is detected before the log is initialized.
    let needs_state = !tokens.is_empty() || !draft.names.is_empty();
    let log = log::open_configured(config).await?;
    let state = if needs_state { Some(log::server_state(config).await?) } else { None };
    let bus = Bus::open(Arc::clone(&log), clock::now).await?;
    // After a crash below, the log contains only this genesis entry, and rerunning the command
    // completes the remaining steps.
    let is_initialized = log.head().position == Position::FIRST
        && bus.read(|state| {
            state
                .governance
                .in_force()
                .is_ok_and(|first| *first == ActiveGovernance::from(governance))
        });
    if !is_initialized {
        check_genesis_tokens(config, &governance.policy.tokens).await?;
        let signatures = signatures.iter().map(|file| file.genesis.clone()).collect();
        let command = Command::Initialize(Initialized {
            governance: Box::new(governance.clone()),
            signatures,
        });
        bus.execute(Request::new(command, Actor::Genesis)).await?;
    }
    // The keys that signed the tokens can be trusted only once this governance configuration is in
    // the log.
    if let Some(state) = state {
        names::replace(&state, &draft.names).await?;
        for (token, approver) in tokens {
            let expires_at = Some(days_from_now(DEFAULT_LIFETIME_DAYS));
            let bounds = ApiTokenScope { expires_at, ..ApiTokenScope::default() };
            let grant = Grant { user: approver.id, roles: approver.roles.clone(), bounds };
            ApiTokens(state.clone()).admit(&token, grant, clock::now()).await?;
        }
    }
    let records = log.read_from(Position::FIRST, 1).await?;
    records
        .first()
        .map(Record::leaf)
        .context("the log is empty, although the genesis entry was recorded")
}
