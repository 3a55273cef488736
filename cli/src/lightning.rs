//! `strongroom lightning`: what the institution's own node can pay, and its channels.

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_domain::{AccountId, Amount, WalletId};

use crate::{CliOutput, UserConfigFile};

/// Amounts are in satoshis.
#[derive(Subcommand)]
pub enum LightningCommand {
    /// Show what the node has, and what it can send and receive now.
    Status {
        /// The id of the Lightning wallet.
        wallet: WalletId,
    },
    /// Open a channel to a node that the policy names.
    Open {
        /// The id of the Lightning wallet.
        wallet: WalletId,
        /// The other node's public key.
        peer: String,
        /// How much our node puts into the channel.
        amount: Amount,
        /// The most that Bitcoin may take for the transaction.
        #[arg(long)]
        max_fee: Amount,
    },
    /// Close a channel together with its peer. Our part returns to the node's own funds.
    Close {
        /// The id of the Lightning wallet.
        wallet: WalletId,
        /// The output that funds the channel: `<transaction id>:<output>`.
        channel: String,
        /// The most that Bitcoin may take for the transaction.
        #[arg(long)]
        max_fee: Amount,
    },
    /// Ask users to approve that funds of the node return to a Bitcoin wallet.
    Return {
        /// The id of the Lightning wallet.
        wallet: WalletId,
        /// The institution's account, to which the node's money belongs.
        #[arg(long)]
        account: AccountId,
        /// The same account's address at the Bitcoin wallet.
        to: String,
        amount: Amount,
        /// The most that Bitcoin may take for the transaction.
        #[arg(long)]
        max_fee: Amount,
    },
}

impl LightningCommand {
    pub fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        // The server opens a channel if there is an amount, and closes one if there is none.
        let change_channel = |wallet: &WalletId, with: &str, amount: Amount, max_fee: &Amount| {
            let request = json!({ "with": with, "amount": amount, "max_fee": max_fee });
            config.post(&format!("/wallets/{wallet}/channels"), &request)
        };
        let response = match self {
            Self::Status { wallet } => config.get(&format!("/wallets/{wallet}/node"))?,
            Self::Open { wallet, peer, amount, max_fee } => {
                change_channel(wallet, peer, *amount, max_fee)?
            }
            Self::Close { wallet, channel, max_fee } => {
                change_channel(wallet, channel, Amount::ZERO, max_fee)?
            }
            Self::Return { wallet, account, to, amount, max_fee } => {
                let account_details = config.get(&format!("/accounts/{account}"))?;
                let asset = account_details.get("asset");
                let request = json!({
                    "external_id": format!("cli-{}", uuid::Uuid::now_v7()),
                    "account_id": account, "wallet_id": wallet, "asset": asset,
                    "amount": amount, "destination": to, "max_fee": max_fee,
                });
                config.post("/transactions", &request)?
            }
        };
        stdout.json(&response)
    }
}
