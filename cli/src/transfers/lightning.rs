//! `strongroom lightning`: the liquidity and channels of the institution's own Lightning node.

use anyhow::Result;
use clap::{Args, Subcommand};
use strongroom_api_types::{
    RequestTransaction,
    objects::{Account, Wallet},
    requests::MoveChannel,
    responses::{ChannelMoved, NodeLiquidity},
};
use strongroom_domain::{Amount, IdOrLabel};
use strongroom_terminal::{CliOutput, Table};

use crate::{
    Received,
    arguments::parse_argument,
    display::{native_amount, short_id},
    ledger::wallet::WalletArgument,
    quantity::Quantity,
    session::Session,
    transfers::withdrawal::{new_order, request_transaction},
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
        let (id, wallet) = session.fetch::<Wallet>(wallet)?;
        let network = wallet.network;
        // The server opens a channel if the amount is nonzero, and closes one otherwise.
        let mut change_channel =
            |node: &OnChainAction, with: &str, amount: Amount, action: &str| {
                let max_fee = node.max_fee.in_native_asset(network)?;
                let request =
                    MoveChannel { with: parse_argument("peer or channel", with)?, amount, max_fee };
                let moved =
                    session.post::<ChannelMoved>(&format!("/wallets/{id}/channels"), &request)?;
                let transaction = short_id(moved.transaction);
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
                let node: Received<NodeLiquidity> = session.get(&format!("/wallets/{id}/node"))?;
                let amount = |amount| native_amount(amount, network);
                let fields = Table::fields([
                    ("Node", node.node.clone()),
                    ("Can send", amount(node.can_send)),
                    ("Can receive", amount(node.can_receive)),
                    ("In channels", amount(node.in_channels)),
                    ("In closing channels", amount(node.in_limbo)),
                    ("Total", amount(node.total)),
                    ("Funding address", node.funding.clone()),
                ]);
                stdout.report(&node, fields)
            }
            Self::Return { node, amount, account, to, external_id } => {
                let (account_id, account) = session.fetch::<Account>(account)?;
                let amount = amount.in_native_asset(network)?;
                let request = RequestTransaction {
                    account_id: Some(account_id),
                    max_fee: Some(node.max_fee.in_native_asset(network)?),
                    ..new_order(external_id, id, account.asset, amount, to)?
                };
                request_transaction(session, &request, to, stdout)
            }
        }
    }
}
