//! `strongroom price` signs a price of an asset. `strongroom difference` asks a quorum to credit a client with money
//! for which the log has no deposit.

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use std::time::SystemTime;
use strongroom_domain::{
    Amount, Asset, DifferenceId, Timestamp,
    policy::{Label, LabelError},
    price::{Quote, Quoted},
    statement,
};

use crate::{OpenApprovalKey, PriceFollow, Say, UserConfigFile, shares::post};

#[derive(Subcommand)]
pub enum PriceCommand {
    /// Sign a price. Prints a line for the file that the server reads.
    Sign(PriceSign),
    /// Read prices from sources of JSON at intervals, sign them, and write the file that the server reads.
    Follow(PriceFollow),
}

#[derive(Args)]
pub struct PriceSign {
    /// The asset, such as `litecoin-regtest/ltc`.
    #[arg(long)]
    pub asset: Asset,
    /// The currency that the policy names, such as `usd`.
    #[arg(long, value_parser = label)]
    pub reference: Label,
    /// The price of one whole unit of the asset, in the currency's smallest unit (cents).
    #[arg(long)]
    pub minor_units: Amount,
    /// When this was the price. Default: now.
    #[arg(long)]
    pub at: Option<Timestamp>,
    // It names the price source's key (Ed25519). The policy contains its public key.
    #[command(flatten)]
    pub config: UserConfigFile,
}

fn label(text: &str) -> Result<Label, LabelError> {
    Label::try_from(text.to_owned())
}

impl PriceCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Sign(sign) => sign.run(say),
            Self::Follow(follow) => follow.run(),
        }
    }
}

impl PriceSign {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let quote = Quote {
            asset: self.asset,
            reference: self.reference.clone(),
            minor_units: self.minor_units,
            at: self.at.unwrap_or_else(|| SystemTime::now().into()),
        };
        say.text(&signed_line(quote, &self.config.read()?.approval_key()?)?)
    }
}

/// Signs a price, and returns it as a line of the file that the server reads.
pub(super) fn signed_line(quote: Quote, key: &OpenApprovalKey) -> Result<String> {
    let signature = key.sign(&statement::price(&quote))?;
    let Quote { asset, reference, minor_units, at } = quote;
    let line = serde_json::to_string(&Quoted { asset, reference, minor_units, at, signature })?;
    Ok(format!("{line}\n"))
}

#[derive(Subcommand)]
pub enum DifferenceCommand {
    /// Propose to credit a client with money that its wallet received although the log has no deposit,
    /// such as ether from a contract.
    Credit {
        /// The difference's id, from `GET /api/v1/differences`.
        difference: DifferenceId,
        /// How much of it, in the asset's smallest unit.
        #[arg(long)]
        amount: Amount,
        #[command(flatten)]
        config: UserConfigFile,
    },
}

impl DifferenceCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let Self::Credit { difference, amount, config } = self;
        let credit = json!({ "difference": difference, "amount": amount });
        post(config, "/proposals", &json!({ "subject": { "credit-difference": credit } }), say)
    }
}
