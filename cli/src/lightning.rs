//! `strongroom lightning`: the liquidity and channels of the institution's own Lightning node.

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;
use strongroom_domain::{AccountId, Amount, WalletId};
use strongroom_terminal::CliOutput;

use crate::UserConfigFile;

/// The subcommands of `strongroom lightning`. Amounts are in satoshis.
#[derive(Subcommand)]
pub enum LightningCommand {
    /// Show the node's balances, and how much it can currently send and receive.
    Status {
        /// The Lightning wallet's ID.
        wallet: WalletId,
    },
    /// Open a channel to a node that the policy lists.
    Open {
        /// The Lightning wallet's ID.
        wallet: WalletId,
        /// The peer's public key.
        peer: String,
        /// The amount that our node puts into the channel, in satoshis.
        amount: Amount,
        /// The maximum on-chain fee, in satoshis.
        #[arg(long)]
        max_fee: Amount,
    },
    /// Close a channel cooperatively. Our balance returns to the node's on-chain funds.
    Close {
        /// The Lightning wallet's ID.
        wallet: WalletId,
        /// The channel's funding outpoint: `<txid>:<output>`.
        channel: String,
        /// The maximum on-chain fee, in satoshis.
        #[arg(long)]
        max_fee: Amount,
    },
    /// Request a transfer of the node's funds back to a Bitcoin wallet.
    Return {
        /// The Lightning wallet's ID.
        wallet: WalletId,
        /// The institution's account that owns the node's funds.
        #[arg(long)]
        account: AccountId,
        /// That account's address in the Bitcoin wallet.
        to: String,
        /// The amount to return, in satoshis.
        amount: Amount,
        /// The maximum on-chain fee, in satoshis.
        #[arg(long)]
        max_fee: Amount,
    },
}

impl LightningCommand {
    /// Sends the request, and prints the server's response.
    pub fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        // The server opens a channel if the amount is nonzero, and closes one otherwise.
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
