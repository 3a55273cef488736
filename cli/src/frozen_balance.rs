//! `strongroom wallet frozen-balance`: proposals about tokens that their issuer has frozen.

use anyhow::Result;
use clap::{Args, Subcommand};
use serde_json::json;
use strongroom_domain::{Asset, IdOrLabel};
use strongroom_terminal::CliOutput;

use crate::{
    fields::Fields as _,
    lookup::{ACCOUNT, WALLET},
    quantity::Quantity,
    session::Session,
};

#[derive(Subcommand)]
pub(crate) enum FrozenBalanceCommand {
    /// Propose to unlock tokens after the issuer's freeze ends.
    #[command(after_help = "Example:\n  \
        strongroom wallet frozen-balance release ethereum/usdc --wallet \"Hot ETH\" \
        --address 0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed")]
    Release {
        /// The token, as NETWORK/SYMBOL.
        asset: Asset,
        #[command(flatten)]
        place: FrozenAddress,
    },
    /// Propose to write off tokens that the issuer has seized.
    #[command(after_help = "Example:\n  \
        strongroom wallet frozen-balance write-off \"500 USDC\" --wallet \"Hot ETH\" \
        --address 0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed --height 21000000 --account \
        Losses")]
    WriteOff {
        /// The amount that was seized or destroyed.
        amount: Quantity,
        #[command(flatten)]
        place: FrozenAddress,
        /// The block in which that happened.
        #[arg(long)]
        height: u64,
        /// The account that bears the loss.
        #[arg(long)]
        account: IdOrLabel,
    },
}

#[derive(Args)]
pub(crate) struct FrozenAddress {
    /// The wallet that has the frozen address.
    #[arg(long)]
    wallet: IdOrLabel,
    /// The frozen address.
    #[arg(long)]
    address: String,
}

impl FrozenBalanceCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (Self::Release { place, .. } | Self::WriteOff { place, .. }) = self;
        let (id, wallet) = session.fetch(&WALLET, &place.wallet)?;
        let address = &place.address;
        match self {
            Self::Release { asset, .. } => {
                let release = json!({ "wallet": id, "address": address, "asset": asset });
                let action = format!("release the {} at {address}", asset.symbol());
                session.propose(&json!({ "release_frozen_balance": release }), &action, stdout)
            }
            Self::WriteOff { amount, height, account, .. } => {
                let (asset, amount) = amount.on(wallet.parse("network")?, session)?;
                let write_off = json!({
                    "wallet": id, "address": address, "asset": asset, "amount": amount,
                    "height": height, "account": session.find(&ACCOUNT, account)?,
                });
                let action = format!("write off the {} at {address}", asset.symbol());
                session.propose(&json!({ "write_off_frozen_balance": write_off }), &action, stdout)
            }
        }
    }
}
