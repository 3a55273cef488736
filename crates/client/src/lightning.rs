//! `strongroom lightning`: what the institution's own node can pay, and its channels.

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{AccountId, Amount, WalletId};

use crate::{Say, UserConfigFile, wait_for};

/// Amounts are in satoshis.
#[derive(Subcommand)]
pub enum LightningCommand {
    /// Show what the node has, and what it can send and receive now.
    Status(NodeWallet),
    /// Open a channel to a node that the policy names.
    Open {
        #[command(flatten)]
        node: NodeWallet,
        /// The other node's public key.
        peer: String,
        /// How much our node puts into the channel.
        amount: Amount,
        /// The most that Bitcoin may take for the transaction.
        #[arg(long)]
        fee_cap: Amount,
    },
    /// Close a channel together with its peer. Our part returns to the node's own funds.
    Close {
        #[command(flatten)]
        node: NodeWallet,
        /// The output that funds the channel: `<transaction id>:<output>`.
        channel: String,
        /// The most that Bitcoin may take for the transaction.
        #[arg(long)]
        fee_cap: Amount,
    },
    /// Ask people to approve that funds of the node return to a Bitcoin wallet.
    Return {
        #[command(flatten)]
        node: NodeWallet,
        /// The institution's account, to which the node's money belongs.
        #[arg(long)]
        account: AccountId,
        /// The same account's address at the Bitcoin wallet.
        to: String,
        amount: Amount,
        /// The most that Bitcoin may take for the transaction.
        #[arg(long)]
        fee_cap: Amount,
    },
}

#[derive(Args)]
pub struct NodeWallet {
    /// The id of the Lightning wallet.
    pub wallet: WalletId,
    #[command(flatten)]
    config: UserConfigFile,
}

impl LightningCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        say.json(&wait_for(self.ask())?)
    }

    async fn ask(&self) -> Result<Value> {
        // The server opens a channel if there is an amount, and closes one if there is none.
        let (node, peer_or_channel, amount, fee_cap) = match self {
            Self::Status(node) => {
                return node.config.connect()?.get(&format!("/wallets/{}/node", node.wallet)).await;
            }
            Self::Open { node, peer, amount, fee_cap } => (node, peer, *amount, fee_cap),
            Self::Close { node, channel, fee_cap } => (node, channel, Amount::ZERO, fee_cap),
            Self::Return { node, account, to, amount, fee_cap } => {
                let server = node.config.connect()?;
                let account_details = server.get(&format!("/accounts/{account}")).await?;
                let request = json!({
                    "account": account, "wallet": node.wallet,
                    "asset": account_details.pointer("/account/asset"),
                    "amount": amount, "destination": to, "fee_cap": fee_cap,
                });
                return server.post("/transactions", &request).await;
            }
        };
        let request = json!({ "with": peer_or_channel, "amount": amount, "fee_cap": fee_cap });
        node.config.connect()?.post(&format!("/wallets/{}/channels", node.wallet), &request).await
    }
}
