//! Converts outputs to what the log calls them. Transactions have addresses as bytes, and name tokens by their minting
//! policy.

use super::{Chain, address, token::asset_of, transaction::Output};
use crate::{TransactionError, WalletContext, family::bad};
use strongroom_domain::{Address, Amount, AssetAmounts};

/// What an output has of each token of the policy. Refuses other tokens.
pub(super) fn tokens(
    context: &WalletContext<'_>,
    output: &Output,
) -> Result<AssetAmounts, TransactionError> {
    let sums = output.tokens.iter().map(|(unit, amount)| {
        let asset = asset_of(context.tokens, context.active_wallet.network, unit)?;
        Ok::<_, TransactionError>((asset, Amount::new((*amount).into())))
    });
    sums.collect()
}

/// The address of an output, if it is one of this network.
pub(super) fn payee(chain: &Chain, output: &Output) -> Result<Address, TransactionError> {
    let address = address::encode(chain, &output.to).map_err(bad)?;
    address::parse(chain.network, address.as_str()).map_err(bad)?;
    Ok(address)
}
