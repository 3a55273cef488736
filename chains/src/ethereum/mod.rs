//! Ethereum's family: payments of native coins and tokens from one account (EIP-1559). Nothing here
//! holds a private key or asks a node.
//!
//! All transactions of a transfer have the same account nonce, so at most one can take effect.

mod address;
mod assemble;
mod encoding;
mod message;
mod network;
mod plan;
mod replace;
mod signature;
#[cfg(test)]
mod tests;
mod token;
mod unsigned;

pub(crate) use address::account_of;
pub use address::{address_of, parse_address};
pub use assemble::{AssembleError, SignedView, decode_signed};
pub(crate) use assemble::{signer_of, with_parity};
pub use network::Chain;
pub use plan::Quote;
pub use replace::cancel;
pub(crate) use signature::SignatureWithParity;
pub use token::{
    MovedToken, TokenPayment, Transfer, asset_of, build_transfer, read_transfer, transfer,
};
pub(crate) use token::{decode as decode_call, encode as encode_call};
pub use unsigned::{BuildError, DecodeError, Gas, MIN_GAS, UnsignedTx, build};

use crate::{
    AddressError, Context, Decoded, Estimate, Family, KeyError, Payee, Payer, Payment, PlanError,
    Planned, Sender, SignedTx, SigningPayload, Stuck, TransactionError, family::bad, key_address,
};
use encoding::Eip1559Fields;
use sha3::{Digest as _, Keccak256};
use std::collections::BTreeMap;
use strongroom_domain::{
    Address, Amount, Asset, Bytes, Network, Spends, TokenId, key::ActiveKey,
    transfer::TransferRequest, wallet::SingleUse,
};

pub(crate) fn keccak256(bytes: impl AsRef<[u8]>) -> [u8; 32] {
    Keccak256::digest(bytes).into()
}

/// Returns the last `N` bytes, after zeros if there are fewer.
fn right_aligned<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let mut aligned = [0; N];
    for (target, byte) in aligned.iter_mut().rev().zip(bytes.iter().rev()) {
        *target = *byte;
    }
    aligned
}

/// Networks that run the Ethereum Virtual Machine.
#[derive(Clone, Copy, Debug)]
pub struct Ethereum;

impl Family for Ethereum {
    fn namespace(&self) -> &'static str {
        "eip155"
    }

    fn parse_address(&self, network: Network, text: &str) -> Result<Address, AddressError> {
        parse_address(network, text)
    }

    fn payee(&self, network: Network, address: &Address) -> Option<Payee> {
        let account = address::account(network, address.as_str()).ok()?;
        Some(Payee::Account(account))
    }

    fn forms(&self, _: Network, payee: &Payee) -> Vec<Address> {
        match payee {
            Payee::Account(account) => address::spell(*account).into_iter().collect(),
            Payee::Output(..) | Payee::Address => Vec::new(),
        }
    }

    fn parse_token(&self, network: Network, id: &TokenId) -> Result<TokenId, AddressError> {
        token::parse_token(network, id)
    }

    fn address_of(&self, _: Network, key: &[u8]) -> Result<Address, KeyError> {
        address_of(key.try_into().map_err(|_length| KeyError)?)
    }

    /// All EVM networks have Ethereum's, because wallets use the same keys on each of them.
    fn coin_type(&self, _: Network) -> u32 {
        60
    }

    fn least_payment(&self, _: Asset, _: &Address) -> Result<Amount, AddressError> {
        Ok(Amount::ZERO)
    }

    fn decode(&self, context: &Context<'_>, unsigned: &Bytes) -> Result<Decoded, TransactionError> {
        let network = context.holding.network;
        let unsigned = parse_unsigned(context.sender(), unsigned)?;
        let (to, amount) = unsigned.pays().map_err(bad)?;
        let asset = match unsigned.token().map_err(bad)? {
            None => network.native_asset(),
            Some((contract, Transfer { moved, from, .. })) => {
                check_owner(context, from.as_ref())?;
                asset_of(context.tokens, network, &contract, moved)
                    .ok_or_else(|| bad(format!("the policy admits no such token of {contract}")))?
            }
        };
        let cost = unsigned.fee().map_err(bad)?;
        let coins = if asset.is_native() { amount } else { Amount::ZERO };
        let max_spent = coins.checked_add(cost).ok_or_else(|| bad(DecodeError::Money))?;
        // A cancellation sends no coins, to the wallet itself.
        let is_cancellation =
            asset.is_native() && amount.is_zero() && context.path_of(&to).is_some();
        Ok(Decoded {
            payments: if is_cancellation {
                Vec::new()
            } else {
                vec![Payment { asset, to, amount }]
            },
            cost,
            lost_if_failed: Amount::ZERO,
            takes: [(SingleUse::Nonce(unsigned.account_nonce()), max_spent)].into(),
            change: BTreeMap::new(),
            expires: None,
            sign: vec![SigningPayload::of_hash(context.sender().child(), unsigned.signing_hash())],
            id: None,
        })
    }

    fn assemble(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        signatures: &[[u8; 64]],
    ) -> Result<SignedTx, TransactionError> {
        let unsigned = parse_unsigned(sender, unsigned)?;
        match signatures {
            [signature] => unsigned.assemble(&sender.point()?, signature).map_err(bad),
            others => Err(bad(AssembleError::Count { actual: others.len() })),
        }
    }

    fn check_signed(
        &self,
        sender: Sender<'_>,
        unsigned: &Bytes,
        raw: &Bytes,
    ) -> Result<SignedTx, TransactionError> {
        parse_unsigned(sender, unsigned)?.check_signed(&sender.point()?, raw).map_err(bad)
    }

    fn signatures(&self, raw: &Bytes) -> Option<Vec<[u8; 64]>> {
        let (_, signature) = Eip1559Fields::decode_signed(raw.as_slice()).ok()?;
        Some(vec![signature.r_and_s])
    }

    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        estimate: &Estimate,
        quote: &crate::Quote,
    ) -> Result<(Planned, Spends), PlanError> {
        plan::first(payer, request, estimate, quote.read()?)
    }

    fn replace(
        &self,
        context: &Context<'_>,
        stuck: &Stuck<'_>,
        quote: &crate::Quote,
    ) -> Result<Planned, PlanError> {
        plan::next(context, stuck, quote.read()?)
    }

    fn is_outbid(&self, network: Network, unsigned: &Bytes, quote: &crate::Quote) -> Option<bool> {
        plan::is_outbid(network, unsigned.as_slice(), quote.read().ok()?)
    }

    fn sweep_fee(&self, _: &ActiveKey, _: usize, quote: &crate::Quote) -> Option<Amount> {
        plan::sweep_fee(quote.read().ok()?)
    }

    fn token_sweep_fee(&self, quote: &crate::Quote) -> Option<Amount> {
        plan::token_sweep_fee(quote.read().ok()?)
    }

    fn has_contracts(&self) -> bool {
        true
    }
}

fn parse_unsigned(sender: Sender<'_>, unsigned: &Bytes) -> Result<UnsignedTx, TransactionError> {
    sender.check_account()?;
    UnsignedTx::parse(Chain::of(sender.network)?, unsigned.as_slice()).map_err(bad)
}

/// Refuses to move an item that another address has. Its contract would do that if its owner had allowed it.
fn check_owner(context: &Context<'_>, owner: Option<&Address>) -> Result<(), TransactionError> {
    let Some(owner) = owner else { return Ok(()) };
    let own = key_address(context.key, context.holding.network, context.from).map_err(bad)?;
    if *owner == own {
        Ok(())
    } else {
        Err(bad(format!("it moves an item of {owner}, not of {own}")))
    }
}
