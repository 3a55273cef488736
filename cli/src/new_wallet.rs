//! `strongroom wallet create`: proposes a wallet, and follows its approval and key generation (DKG).

use anyhow::{Result, bail, ensure};
use clap::Args;
use serde_json::{Value, json};
use strongroom_domain::{IdOrLabel, Network, policy::Label};
use strongroom_terminal::{CliOutput, parse_label};
use uuid::Uuid;

use crate::{ceremony, fields::Fields as _, lookup::SIGNER, session::Session};

#[derive(Args)]
pub(crate) struct CreateWallet {
    /// The wallet's name. Only a quorum can change it later.
    #[arg(value_parser = parse_label)]
    label: Label,
    /// The wallet's network, which the policy must list.
    #[arg(long)]
    network: Network,
    /// How the key is kept. Default: hot.
    #[arg(long, value_parser = ["hot", "warm", "cold"])]
    tier: Option<String>,
    /// The number of signers needed to sign. Default: a majority.
    #[arg(long)]
    threshold: Option<u16>,
    /// A signer that holds a share. Can be repeated. Default: connected signers chosen by the
    /// server.
    #[arg(long = "signer", value_name = "SIGNER")]
    signers: Vec<IdOrLabel>,
    /// Use this key from `strongroom key create` instead of a new MPC key.
    #[arg(long, conflicts_with_all = ["threshold", "signers"])]
    key: Option<IdOrLabel>,
    /// Return as soon as the wallet is proposed.
    #[arg(long)]
    no_wait: bool,
}

impl CreateWallet {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let label = &self.label;
        let earlier = self.find_earlier(session)?;
        let verb = if earlier.is_some() { "Found the existing" } else { "Created" };
        let mut wallet = earlier.map_or_else(|| self.request(session), Ok)?;
        let id = wallet.short_id("id");
        stdout.text(&format!("{verb} wallet {label} ({id}) on {}.\n", self.network))?;
        if wallet.at("state") == "pending_approval" {
            stdout.text(&(session.next_step_of(&wallet, "approval_id") + "\n"))?;
        }
        if !self.no_wait {
            let path = format!("/wallets/{}", wallet.parse::<Uuid>("id")?);
            if wallet.at("state") == "pending_approval" {
                ceremony::await_decision(session, wallet.parse("approval_id")?)?;
            }
            ceremony::await_key(session, wallet.parse("key_id")?, |_| {
                wallet = session.get(&path)?;
                Ok(wallet.at("state") != "pending_approval" && wallet.at("state") != "generating")
            })?;
        }
        if wallet.at("state") == "failed" {
            let reason = wallet.text("failure.message");
            bail!(
                "wallet {label} has failed: {reason}. Run the command again to propose a new one"
            );
        }
        stdout.report(&wallet, format_args!("Wallet {label} is {}.", wallet.words("state")))
    }

    /// Returns the wallet that an earlier run created, so that an interrupted one can resume.
    fn find_earlier(&self, session: &Session) -> Result<Option<Value>> {
        let label = self.label.to_string();
        let wallets = session.all_rows("/wallets", &[("q", Some(label.clone()))])?;
        let is_it =
            |wallet: &Value| wallet.at("label") == &*label && wallet.at("state") != "failed";
        let Some(wallet) = wallets.into_iter().find(is_it) else { return Ok(None) };
        let (network, tier) = (wallet.text("network"), wallet.text("tier"));
        ensure!(
            network == self.network.name() && self.is_match(session, &wallet)?,
            "a different {tier} wallet on {network} is already labeled \"{label}\": choose another label"
        );
        Ok(Some(wallet))
    }

    /// Returns whether `wallet` has the requested tier and key.
    fn is_match(&self, session: &Session, wallet: &Value) -> Result<bool> {
        let key_id: Uuid = wallet.parse("key_id")?;
        let key = session.get(&format!("/keys/{key_id}"))?;
        let mut participants: Vec<Uuid> = key.parse("participants")?;
        let mut requested = session.find_all(&SIGNER, &self.signers)?;
        participants.sort();
        requested.sort();
        Ok(wallet.at("state") != "retired"
            && wallet.at("tier") == self.tier.as_deref().unwrap_or("hot")
            && self.threshold.is_none_or(|threshold| key.at("threshold") == threshold)
            && (requested.is_empty() || requested == participants)
            && self
                .key
                .as_ref()
                .map(|key| session.find_key(key))
                .transpose()?
                .is_none_or(|id| id == key_id))
    }

    fn request(&self, session: &Session) -> Result<Value> {
        let participants =
            Some(session.find_all(&SIGNER, &self.signers)?).filter(|ids| !ids.is_empty());
        let key = self.key.as_ref().map(|key| session.find_key(key)).transpose()?;
        let request = json!({
            "label": self.label, "network": self.network, "tier": self.tier, "key_id": key,
            "threshold": self.threshold, "participants": participants,
        });
        session.post("/wallets", request)
    }
}
