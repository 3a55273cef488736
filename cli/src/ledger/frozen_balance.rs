//! `strongroom wallet frozen-balance`: proposals about tokens that their issuer has frozen.

use anyhow::Result;
use clap::{Args, Subcommand};
use strongroom_api_types::objects::{Account, Wallet};
use strongroom_domain::{
    Address, Asset, IdOrLabel,
    proposal::{ReleaseFrozenBalance, WriteOffFrozenBalance},
};
use strongroom_terminal::CliOutput;

use crate::{arguments::parse_argument, quantity::Quantity, session::Session};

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
        let (id, wallet) = session.fetch::<Wallet>(&place.wallet)?;
        let address: Address = parse_argument("--address", &place.address)?;
        match self {
            Self::Release { asset, .. } => {
                let action = format!("release the {} at {address}", asset.symbol());
                let release = ReleaseFrozenBalance { wallet: id, address, asset: *asset };
                session.propose(release, &action, stdout)
            }
            Self::WriteOff { amount, height, account, .. } => {
                let (asset, amount) = amount.on(wallet.network, session)?;
                let (height, account) = (*height, session.find::<Account>(account)?);
                let action = format!("write off the {} at {address}", asset.symbol());
                let write_off =
                    WriteOffFrozenBalance { wallet: id, address, asset, amount, height, account };
                session.propose(write_off, &action, stdout)
            }
        }
    }
}
