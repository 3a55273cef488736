//! `strongroom wallet unlock` and `write-off`: proposals about funds that are frozen or missing.

use anyhow::Result;
use clap::Args;
use strongroom_api_types::objects::{Account, Wallet};
use strongroom_domain::{
    Address, Asset, IdOrLabel,
    proposal::{ReleaseFrozenBalance, WriteOffBalance},
};
use strongroom_terminal::CliOutput;

use crate::{arguments::parse_argument, quantity::Quantity, session::Session};

#[derive(Args)]
pub(crate) struct Unlock {
    /// The token, as NETWORK/SYMBOL.
    asset: Asset,
    #[command(flatten)]
    place: WalletAddress,
}

#[derive(Args)]
pub(crate) struct WriteOff {
    /// The amount that was stolen, seized or destroyed.
    amount: Quantity,
    #[command(flatten)]
    place: WalletAddress,
    /// The last block in which that happened. On Lightning, the number of the gate's event.
    #[arg(long)]
    height: u64,
    /// The account that bears the loss.
    #[arg(long)]
    account: IdOrLabel,
}

#[derive(Args)]
struct WalletAddress {
    /// The wallet that has the address.
    #[arg(long)]
    wallet: IdOrLabel,
    /// The address.
    #[arg(long)]
    address: String,
}

impl Unlock {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let wallet = session.find::<Wallet>(&self.place.wallet)?;
        let address: Address = parse_argument("--address", &self.place.address)?;
        let action = format!("release the {} at {address}", self.asset.symbol());
        session.propose(
            ReleaseFrozenBalance { wallet, address, asset: self.asset },
            &action,
            stdout,
        )
    }
}

impl WriteOff {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (id, wallet) = session.fetch::<Wallet>(&self.place.wallet)?;
        let address: Address = parse_argument("--address", &self.place.address)?;
        let (asset, amount) = self.amount.on(wallet.network, session)?;
        let (height, account) = (self.height, session.find::<Account>(&self.account)?);
        let action = format!("write off the {} at {address}", asset.symbol());
        let write_off = WriteOffBalance { wallet: id, address, asset, amount, height, account };
        session.propose(write_off, &action, stdout)
    }
}
