//! `strongroom compliance`: starts the compliance server, and works on its files. Personal data stays there. The
//! custody server gets only signed answers, such as that a payment is clear.

mod cases;
mod personal_data;
mod travel;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_client::{Say, read_file};

use self::{cases::CaseCommand, personal_data::DataCommand, travel::TravelCommand};
use crate::{
    import,
    server::{Config, failed, observe, serve},
};

#[derive(Subcommand)]
pub enum ComplianceCommand {
    /// Run the compliance server until SIGTERM or SIGINT.
    Serve(ConfigPlace),
    /// Import sanctions lists.
    #[command(subcommand)]
    Lists(ListsCommand),
    /// Add, export and erase personal data.
    #[command(subcommand)]
    Data(DataCommand),
    /// Exchange messages about payments with other institutions, and let clients prove their addresses.
    #[command(subcommand)]
    Travel(TravelCommand),
    /// Add files to a case, and give it to an authority.
    #[command(subcommand)]
    Case(CaseCommand),
}

#[derive(Subcommand)]
pub enum ListsCommand {
    /// Check a list's file, and let the server read it. It does so within a minute.
    Import {
        /// The list: `ofac-sdn`, `un`, `eu`, `uk` or `own`.
        list: String,
        /// The file, as its publisher offers it. `own` is CSV with the columns `address` and `reason`.
        file: PathBuf,
        #[command(flatten)]
        config: ConfigPlace,
    },
}

// Where the compliance server's configuration is.
#[derive(Args)]
pub struct ConfigPlace {
    /// The compliance server's configuration file (TOML).
    #[arg(long, default_value = "compliance.toml")]
    pub config: PathBuf,
}

// The arguments of `strongroom observe`.
#[derive(Args)]
pub struct ObserveCommand {
    /// The configuration file (TOML), in the compliance server's form. It must have `[[nodes]]`.
    #[arg(long, default_value = "compliance.toml")]
    pub config: PathBuf,
}

impl ObserveCommand {
    pub fn run(&self) -> Result<()> {
        observe(&Config::read(&self.config)?)
    }
}

impl ComplianceCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Serve(place) => serve(&place.read()?),
            Self::Data(data) => data.run(say),
            Self::Travel(travel) => travel.run(say),
            Self::Case(case) => case.run(say),
            Self::Lists(ListsCommand::Import { list, file, config }) => {
                let folder = config.read()?.lists()?;
                let imported = import(&folder, list, &read_file(file)?);
                let read = imported.map_err(failed)?;
                say.json(&json!({
                    "sha256": read.sha256, "published": read.published,
                    "entries": read.entries.len(), "addresses": read.addresses().len(),
                    "partly_read": read.partial(),
                }))
            }
        }
    }
}

impl ConfigPlace {
    fn read(&self) -> Result<Config> {
        Config::read(&self.config)
    }
}
