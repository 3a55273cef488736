//! `strongroom wallet`: lists its commands, and proposes to replace one wallet, or all wallets of a signer.

use std::{collections::BTreeMap, fmt::Display, path::PathBuf};

use anyhow::{Result, anyhow};
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_domain::{AccountId, Amount, SignerId, WalletId};

use crate::{Say, ServerClient, UserConfigFile, WalletDescriptor, cant_read, wait_for};

#[derive(Subcommand)]
pub enum WalletCommand {
    /// Propose a key, wait for its approval, and create a wallet, an account and a deposit address with it.
    New(crate::WalletNew),
    /// Ask for a withdrawal.
    Pay(crate::WalletPay),
    /// Propose to give up a wallet. Everything in it is sent to its successor.
    Rotate(WalletRotate),
    /// Propose this for every wallet whose key a signer holds.
    RotateAll(RotateAll),
    /// Print what other wallet software needs to watch or to recover a multisig wallet.
    Descriptor(WalletDescriptor),
}

#[derive(Args)]
pub struct WalletRotate {
    /// The id of the wallet to give up.
    pub wallet: WalletId,
    /// The id of the wallet that replaces it.
    #[arg(long)]
    pub successor: WalletId,
    /// The id of the account that pays the network fees.
    #[arg(long)]
    pub fees_from: AccountId,
    /// The highest fee for one transaction, in the asset's smallest unit.
    #[arg(long)]
    pub fee_cap: Amount,
    /// The highest total of all fees. Default: the server suggests one.
    #[arg(long)]
    pub fee_total: Option<Amount>,
    #[command(flatten)]
    config: UserConfigFile,
}

#[derive(Args)]
pub struct RotateAll {
    /// The signer's id. The plan must contain every wallet whose key it holds.
    #[arg(long)]
    pub signer: SignerId,
    /// File with a JSON list of `{"wallet", "successor", "fees_from", "fee_cap"}`, each with an optional
    /// `"fee_total"`.
    #[arg(long)]
    pub plan: PathBuf,
    #[command(flatten)]
    config: UserConfigFile,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Planned {
    wallet: WalletId,
    successor: WalletId,
    fees_from: AccountId,
    fee_cap: Amount,
    /// 0: the server suggests one.
    #[serde(default)]
    fee_total: Amount,
}

impl WalletCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::New(wallet) => wait_for(wallet.create(say)),
            Self::Pay(payment) => wait_for(payment.ask(say)),
            Self::Rotate(rotation) => wait_for(rotation.ask(say)),
            Self::RotateAll(rotation) => wait_for(rotation.ask(say)),
            Self::Descriptor(descriptor) => descriptor.run(say),
        }
    }
}

impl WalletRotate {
    async fn ask(&self, say: &mut Say<'_>) -> Result<()> {
        let planned = Planned {
            wallet: self.wallet,
            successor: self.successor,
            fees_from: self.fees_from,
            fee_cap: self.fee_cap,
            fee_total: self.fee_total.unwrap_or_default(),
        };
        say.json(&planned.rotate(&self.config.connect()?).await?)
    }
}

impl RotateAll {
    async fn ask(&self, say: &mut Say<'_>) -> Result<()> {
        let wrong = |reason: String| cant_read(&self.plan, reason);
        let text = std::fs::read(&self.plan).map_err(|error| wrong(error.to_string()))?;
        let planned: Vec<Planned> =
            serde_json::from_slice(&text).map_err(|error| wrong(error.to_string()))?;
        let planned: BTreeMap<_, _> =
            planned.into_iter().map(|rotation| (rotation.wallet, rotation)).collect();
        let server = self.config.connect()?;
        let wallets = wallets_of(&server, self.signer).await?;
        // A wallet that the plan forgets would stay with the signer's key, so nothing is proposed then.
        let missing: Vec<_> = wallets.iter().filter(|id| !planned.contains_key(*id)).collect();
        if !missing.is_empty() {
            let names: Vec<_> = missing.iter().map(ToString::to_string).collect();
            let reason = format!("the plan must also contain the wallets {}", names.join(", "));
            return Err(not_all_proposed(reason));
        }
        if wallets.is_empty() {
            return say.json(&json!({ "wallets": wallets }));
        }
        // If one is refused, the others are still proposed. The refusals are reported at the end.
        let mut refused = 0_usize;
        for rotation in wallets.iter().filter_map(|wallet| planned.get(wallet)) {
            let wallet = rotation.wallet;
            match rotation.rotate(&server).await {
                Ok(response) => say.json(&json!({ "wallet": wallet, "asked": response }))?,
                Err(error) => {
                    refused = refused.saturating_add(1);
                    say.json(&json!({ "wallet": wallet, "not_asked": error.to_string() }))?;
                }
            }
        }
        if refused == 0 {
            return Ok(());
        }
        let reason = format!(
            "for {refused} of {} wallets, as said above. The same command asks again for what is \
             not given up yet",
            wallets.len()
        );
        Err(not_all_proposed(reason))
    }
}

impl Planned {
    async fn rotate(&self, server_client: &ServerClient) -> Result<Value> {
        server_client.post("/proposals", &json!({ "subject": { "rotate": self } })).await
    }
}

/// Returns the wallets whose key the signer holds, and that aren't given up yet.
async fn wallets_of(server_client: &ServerClient, signer: SignerId) -> Result<Vec<WalletId>> {
    let signer = signer.to_string();
    let mut wallets = Vec::new();
    let mut path = "/keys".to_owned();
    loop {
        let page = server_client.get(&path).await?;
        let keys = page.get("items").and_then(Value::as_array);
        for key in keys.into_iter().flatten() {
            let holders = key.get("participants").and_then(Value::as_array);
            let is_holder =
                holders.is_some_and(|signers| signers.iter().any(|id| *id == signer.as_str()));
            let is_retired = key.get("state").and_then(Value::as_str) == Some("retired");
            let wallet = key.get("wallet").and_then(Value::as_str);
            if let (true, false, Some(wallet)) = (is_holder, is_retired, wallet)
                && !is_given_up(server_client, wallet).await?
            {
                let wallet = wallet.parse().map_err(|error| {
                    not_all_proposed(format!("the server sent a wrong wallet id: {error}"))
                })?;
                wallets.push(wallet);
            }
        }
        match page.get("next").and_then(Value::as_u64) {
            Some(next) => path = format!("/keys?after={next}"),
            None => return Ok(wallets),
        }
    }
}

/// Whether a quorum has approved its rotation. Then the server empties it by itself.
async fn is_given_up(server_client: &ServerClient, wallet: &str) -> Result<bool> {
    let detail = server_client.get(&format!("/wallets/{wallet}")).await?;
    Ok(detail.pointer("/wallet/successor").is_some_and(Value::is_string))
}

fn not_all_proposed(reason: impl Display) -> anyhow::Error {
    anyhow!("not all rotations were proposed: {reason}")
}
