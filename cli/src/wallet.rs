//! `strongroom wallet`: its subcommands, and key rotation for one wallet or for all wallets of a
//! signer.

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use strongroom_domain::{AccountId, Amount, Network, SignerId, WalletId};
use strongroom_terminal::{CliOutput, read_json, wait_for};

use crate::{
    ServerClient, UserConfigFile,
    new_wallet::{WalletNew, WalletPay, field},
};

/// The subcommands of `strongroom wallet`.
#[derive(Subcommand)]
pub enum WalletCommand {
    /// Propose a wallet, wait for its approval, and create an account and a deposit address.
    New(WalletNew),
    /// Request a withdrawal.
    Pay(WalletPay),
    /// Propose a key rotation, which moves all of a wallet's funds to its successor.
    Rotate(WalletRotate),
    /// Propose a key rotation for every wallet whose key a signer participates in.
    RotateAll(RotateAll),
    /// Propose a sibling wallet with the same key on another EVM network, to recover deposits
    /// there.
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
        /// The client's account in the network's native asset. Default: an existing account, or a
        /// new one.
        #[arg(long)]
        account: Option<AccountId>,
    },
    /// Print a multisig wallet's descriptor, with which other software can watch or recover it.
    Descriptor {
        /// The wallet's ID.
        wallet: WalletId,
    },
}

/// The arguments of `strongroom wallet rotate`, and also one item in the plan of `rotate-all`.
#[derive(Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WalletRotate {
    /// The ID of the wallet to retire.
    pub wallet: WalletId,
    /// The ID of the wallet that replaces it.
    #[arg(long)]
    pub successor: WalletId,
    /// The ID of the account that pays the network fees.
    #[arg(long)]
    pub fee_account: AccountId,
    /// The maximum fee per transaction, in base units.
    #[arg(long)]
    pub max_fee: Amount,
    /// The maximum total of all fees. With 0, the server suggests one.
    #[arg(long, default_value = "0")]
    #[serde(default)]
    pub fee_total: Amount,
}

/// The arguments of `strongroom wallet rotate-all`.
#[derive(Args)]
pub struct RotateAll {
    /// The signer's ID. The plan must cover every wallet whose key it participates in.
    #[arg(long)]
    pub signer: SignerId,
    /// A JSON file with a list of `{"wallet", "successor", "fee_account",
    /// "max_fee"}` objects, each with an optional `"fee_total"`.
    #[arg(long)]
    pub plan: PathBuf,
}

impl WalletCommand {
    /// Runs the subcommand, and prints the result. `new` blocks until the wallet is active or has
    /// failed.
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
        // A wallet missing from the plan would stay on the signer's key, so propose nothing in that
        // case.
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
        // One refusal doesn't stop the other proposals. The command fails at the end instead.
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
            "no rotation was proposed for {refused} of {} wallets: see the errors above. Run the \
             command again to retry those that are not rotated yet",
            wallets.len()
        );
        Ok(())
    }
}

/// Returns the wallets whose key the signer participates in, except those already rotated.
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

/// Returns `true` if a quorum has approved the wallet's rotation, after which the server empties it
/// automatically.
async fn is_rotated(server_client: &ServerClient, wallet: WalletId) -> Result<bool> {
    let response = server_client.get(&format!("/wallets/{wallet}")).await?;
    Ok(response.get("successor_id").is_some_and(Value::is_string))
}
