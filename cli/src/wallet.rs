//! `strongroom wallet`: lists its commands, and proposes to replace one wallet, or all wallets of a signer.

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_domain::{AccountId, Amount, Network, SignerId, WalletId};

use crate::{
    CliOutput, ServerClient, UserConfigFile,
    new_wallet::{WalletNew, WalletPay, field},
    read_json, wait_for,
};

#[derive(Subcommand)]
pub enum WalletCommand {
    /// Propose a key, wait for its approval, and create a wallet, an account and a deposit address with it.
    New(WalletNew),
    /// Ask for a withdrawal.
    Pay(WalletPay),
    /// Propose to give up a wallet. Everything in it is sent to its successor.
    Rotate(WalletRotate),
    /// Propose this for every wallet whose key a signer holds.
    RotateAll(RotateAll),
    /// Propose a sibling wallet with the same key on another EVM network, to recover deposits there.
    Extend {
        /// The original wallet's ID.
        wallet: WalletId,
        /// The network on which the deposits arrived.
        #[arg(long)]
        network: Network,
    },
    /// Mirror an address in a sibling wallet, which credits the funds there to the same client.
    Mirror {
        /// The sibling wallet's ID.
        wallet: WalletId,
        /// The deposit address of the original wallet.
        address: String,
        /// The client's account in the network's native asset. Defaults to an existing or a new one.
        #[arg(long)]
        account: Option<AccountId>,
    },
    /// Print what other wallet software needs to watch or to recover a multisig wallet.
    Descriptor {
        /// The wallet's id.
        wallet: WalletId,
    },
}

// Also an item in the plan of `rotate-all`.
#[derive(Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WalletRotate {
    /// The id of the wallet to give up.
    pub wallet: WalletId,
    /// The id of the wallet that replaces it.
    #[arg(long)]
    pub successor: WalletId,
    /// The id of the account that pays the network fees.
    #[arg(long)]
    pub fee_account: AccountId,
    /// The highest fee for one transaction, in the asset's smallest unit.
    #[arg(long)]
    pub max_fee: Amount,
    /// The highest total of all fees. With 0, the server suggests one.
    #[arg(long, default_value = "0")]
    #[serde(default)]
    pub fee_total: Amount,
}

#[derive(Args)]
pub struct RotateAll {
    /// The signer's id. The plan must contain every wallet whose key it holds.
    #[arg(long)]
    pub signer: SignerId,
    /// File with a JSON list of `{"wallet", "successor", "fee_account", "max_fee"}`, each with an optional
    /// `"fee_total"`.
    #[arg(long)]
    pub plan: PathBuf,
}

impl WalletCommand {
    pub fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::New(wallet) => wait_for(wallet.create(config, stdout)),
            Self::Pay(payment) => wait_for(payment.request(config, stdout)),
            Self::Rotate(rotation) => stdout.json(&config.propose(&json!({ "rotate": rotation }))?),
            Self::RotateAll(rotation) => wait_for(rotation.request(config, stdout)),
            Self::Extend { wallet, network } => {
                let subject = json!({ "extend_wallet": { "wallet": wallet, "network": network } });
                let proposal: Value = field(&config.propose(&subject)?, "/id")?;
                stdout.json(&json!({ "proposal": proposal, "sibling": wallet.sibling(*network) }))
            }
            Self::Mirror { wallet, address, account } => {
                let path = format!("/wallets/{wallet}/mirrored-addresses");
                let request = json!({ "address": address, "account_id": account });
                stdout.json(&config.post(&path, &request)?)
            }
            Self::Descriptor { wallet } => {
                stdout.json(&config.get(&format!("/wallets/{wallet}/descriptor"))?)
            }
        }
    }
}

impl RotateAll {
    async fn request(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        let planned: Vec<WalletRotate> = read_json(&self.plan)?;
        let planned: BTreeMap<_, _> =
            planned.into_iter().map(|rotation| (rotation.wallet, rotation)).collect();
        let server = config.connect()?;
        let wallets = wallets_of(&server, self.signer).await?;
        // A wallet that the plan forgets would stay with the signer's key, so nothing is proposed then.
        let missing = wallets.iter().filter(|id| !planned.contains_key(*id));
        let missing: Vec<_> = missing.map(ToString::to_string).collect();
        ensure!(
            missing.is_empty(),
            "the plan must also contain the wallets {}",
            missing.join(", ")
        );
        if wallets.is_empty() {
            return stdout.json(&json!({ "wallets": wallets }));
        }
        // If one is refused, the others are still proposed. The refusals are reported at the end.
        let mut refused = 0_usize;
        for rotation in wallets.iter().filter_map(|wallet| planned.get(wallet)) {
            let wallet = rotation.wallet;
            match server.post("/approvals", &json!({ "subject": { "rotate": rotation } })).await {
                Ok(response) => stdout.json(&json!({ "wallet": wallet, "asked": response }))?,
                Err(error) => {
                    refused = refused.saturating_add(1);
                    stdout.json(&json!({ "wallet": wallet, "not_asked": error.to_string() }))?;
                }
            }
        }
        ensure!(
            refused == 0,
            "no rotation was proposed for {refused} of {} wallets, as said above. The same command asks \
             again for what is not rotated yet",
            wallets.len()
        );
        Ok(())
    }
}

/// Returns the wallets whose key the signer holds, and that aren't given up yet.
async fn wallets_of(server_client: &ServerClient, signer: SignerId) -> Result<Vec<WalletId>> {
    let mut wallets = Vec::new();
    let mut path = "/keys".to_owned();
    loop {
        let page = server_client.get(&path).await?;
        for key in field::<Vec<Value>>(&page, "/data")? {
            let participants: Vec<Value> = field(&key, "/participants").unwrap_or_default();
            if !participants.contains(&json!(signer)) {
                continue;
            }
            for wallet in field::<Vec<WalletId>>(&key, "/wallets")? {
                if !is_rotated(server_client, wallet).await? {
                    wallets.push(wallet);
                }
            }
        }
        match crate::connection::next_cursor(&page) {
            Some(cursor) => path = format!("/keys?cursor={cursor}"),
            None => return Ok(wallets),
        }
    }
}

/// Whether a quorum has approved its rotation. Then the server empties it by itself.
async fn is_rotated(server_client: &ServerClient, wallet: WalletId) -> Result<bool> {
    let response = server_client.get(&format!("/wallets/{wallet}")).await?;
    Ok(response.get("successor_id").is_some_and(Value::is_string))
}
