//! Translates a Cardano transaction output into the event log's types.
//!
//! Transactions hold addresses as raw bytes and identify tokens by minting policy and name, whereas
//! the log uses [`Address`] and the assets listed in the institution's policy.

use super::{Chain, address, token::asset_of, transaction::CardanoOutput};
use crate::{TransactionError, WalletContext, family::bad};
use strongroom_domain::{Address, Amount, AssetAmounts};

/// Returns an output's token amounts by asset. Fails if the institution's policy doesn't list one
/// of the tokens.
pub(super) fn tokens(
    context: &WalletContext<'_>,
    output: &CardanoOutput,
) -> Result<AssetAmounts, TransactionError> {
    let sums = output.tokens.iter().map(|(unit, amount)| {
        let asset = asset_of(context.tokens, context.active_wallet.network, unit)?;
        Ok::<_, TransactionError>((asset, Amount::new((*amount).into())))
    });
    sums.collect()
}

/// Returns an output's address. Fails unless it is a supported address on this network.
pub(super) fn payee(chain: &Chain, output: &CardanoOutput) -> Result<Address, TransactionError> {
    let address = address::encode(chain, &output.to).map_err(bad)?;
    address::parse(chain.network, address.as_str()).map_err(bad)?;
    Ok(address)
}
