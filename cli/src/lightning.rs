//! `strongroom lightning`: the liquidity and channels of the institution's own Lightning node.

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_domain::{Amount, IdOrLabel, Network};
use strongroom_terminal::{CliOutput, Table};

use crate::{
    fields::Fields as _,
    lookup::{ACCOUNT, WALLET},
    quantity::Quantity,
    session::Session,
    wallet::WalletArgument,
    withdrawal::request_transaction,
};

#[derive(Subcommand)]
pub(crate) enum LightningCommand {
    /// Show how much the node can currently send and receive.
    #[command(after_help = "Example:\n  strongroom lightning status Lightning")]
    Status(WalletArgument),
    /// Open a channel to a node that the policy lists.
    #[command(after_help = "Example:\n  \
        strongroom lightning open Lightning PEER_KEY \"0.05 BTC\" --max-fee \"0.0002 BTC\"")]
    Open {
        #[command(flatten)]
        node: OnChainAction,
        /// The peer's public key.
        peer: String,
        /// The amount that our node puts into the channel.
        amount: Quantity,
    },
    /// Close a channel cooperatively.
    ///
    /// Our balance returns to the node's on-chain funds.
    #[command(after_help = "Example:\n  \
        strongroom lightning close Lightning TXID:0 --max-fee \"0.0002 BTC\"")]
    Close {
        #[command(flatten)]
        node: OnChainAction,
        /// The channel's funding outpoint, as TXID:OUTPUT.
        channel: String,
    },
    /// Request a transfer of the node's funds to a Bitcoin wallet.
    #[command(after_help = "Example:\n  \
        strongroom lightning return Lightning \"0.05 BTC\" --to ADDRESS --account Liquidity \
        --max-fee \"0.0002 BTC\" --external-id return-7")]
    Return {
        #[command(flatten)]
        node: OnChainAction,
        /// The amount to return.
        amount: Quantity,
        /// The institution's account that owns the node's funds.
        #[arg(long)]
        account: IdOrLabel,
        /// That account's address in the Bitcoin wallet.
        #[arg(long, value_name = "ADDRESS")]
        to: String,
        /// Your own unique name for this transfer, so that it can never be paid twice.
        #[arg(long, value_name = "ID")]
        external_id: String,
    },
}

#[derive(Args)]
pub(crate) struct OnChainAction {
    /// The Lightning wallet's label or ID.
    wallet: IdOrLabel,
    /// The maximum on-chain fee.
    #[arg(long, value_name = "AMOUNT")]
    max_fee: Quantity,
}

impl LightningCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let wallet = match self {
            Self::Status(named) => &named.wallet,
            Self::Open { node, .. } | Self::Close { node, .. } | Self::Return { node, .. } => {
                &node.wallet
            }
        };
        let (id, wallet) = session.fetch(&WALLET, wallet)?;
        let network: Network = wallet.parse("network")?;
        // The server opens a channel if the amount is nonzero, and closes one otherwise.
        let mut change_channel =
            |node: &OnChainAction, with: &str, amount: Amount, action: &str| {
                let max_fee = node.max_fee.in_native_asset(network)?;
                let request = json!({ "with": with, "amount": amount, "max_fee": max_fee });
                let moved = session.post(&format!("/wallets/{id}/channels"), request)?;
                let transaction = moved.short_id("transaction");
                stdout.report(
                    &moved,
                    format_args!("Transaction {transaction} will {action} the channel."),
                )
            };
        match self {
            Self::Open { node, peer, amount } => {
                let amount = amount.in_native_asset(network)?;
                anyhow::ensure!(amount != Amount::ZERO, "a channel's amount must not be zero");
                change_channel(node, peer, amount, "open")
            }
            Self::Close { node, channel } => change_channel(node, channel, Amount::ZERO, "close"),
            Self::Status(_) => {
                let node = session.get(&format!("/wallets/{id}/node"))?;
                let amount = |path| node.native_amount(path, network);
                let fields = Table::fields([
                    ("Node", node.text("node")),
                    ("Can send", amount("can_send")),
                    ("Can receive", amount("can_receive")),
                    ("In channels", amount("in_channels")),
                    ("In closing channels", amount("in_limbo")),
                    ("Total", amount("total")),
                    ("Funding address", node.text("funding")),
                ]);
                stdout.report(&node, fields)
            }
            Self::Return { node, amount, account, to, external_id } => {
                let (account_id, account) = session.fetch(&ACCOUNT, account)?;
                let request = json!({
                    "external_id": external_id, "account_id": account_id, "wallet_id": id,
                    "asset": account.at("asset"), "amount": amount.in_native_asset(network)?,
                    "destination": to, "max_fee": node.max_fee.in_native_asset(network)?,
                });
                request_transaction(session, request, to, stdout)
            }
        }
    }
}
