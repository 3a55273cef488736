//! Unsigned EIP-1559 transactions: construction, validation and gas pricing.
//!
//! The server builds an [`UnsignedTx`] from an [`Intent`], the approved description of a transfer,
//! and signers parse it before signing. It pays the native asset, a token or an NFT, or calls a
//! contract. Fee bumps and cancellations reuse the nonce of the transaction that they replace.

use super::{
    Eip1559Fields, address,
    encoding::malformed,
    keccak256,
    token::{self, Transfer},
};
use crate::{AddressError, TransactionError, family::bad};
use strongroom_domain::{Address, Amount, Bytes, Intent, Network, Refusal};

/// The lowest gas limit that we sign (Yellow Paper, appendix G, `G_transaction`). It is no estimate:
/// under EIP-8037, a payment that creates its recipient needs about ten times as much.
pub const MIN_GAS: u64 = 21_000;

/// The transaction size limit. Enough for the longest call that a policy can permit.
const MAX_BYTES: usize = 8_500;

/// A validated unsigned EIP-1559 transaction.
///
/// It has the network's chain ID, a gas limit of at least [`MIN_GAS`], a recipient, and no access
/// list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnsignedTx {
    pub(super) chain: Chain,
    pub(super) payment: Eip1559Fields,
}

/// A transaction's gas limit and gas prices.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Gas {
    /// The gas limit. At least [`MIN_GAS`].
    pub limit: u64,
    /// The maximum price per gas in wei, as in EIP-1559.
    pub max_fee_per_gas: u128,
    /// The part of `max_fee_per_gas` that may go to the block builder (`max_priority_fee_per_gas`).
    pub max_priority_fee: u128,
}

impl Gas {
    /// Returns the maximum fee in wei, or [`DecodeError::Money`] on overflow.
    pub fn fee(self) -> Result<Amount, DecodeError> {
        let fee = u128::from(self.limit).checked_mul(self.max_fee_per_gas);
        fee.map(Amount::new).ok_or(DecodeError::Money)
    }
}

/// Why an unsigned transaction can't be built.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BuildError {
    /// The intent is for a different network.
    #[error("the intent is for {actual}; expected {expected}")]
    Network { actual: Network, expected: Network },
    /// The destination, or another address in the transaction, is invalid.
    #[error("the destination: {0}")]
    Destination(#[from] AddressError),
    /// The worst-case fee exceeds the approved max fee.
    #[error("the fee could exceed the max fee")]
    AboveMaxFee {
        /// Gas limit times price per gas.
        fee: Amount,
        max_fee: Amount,
    },
    /// The fee is subtracted from the amount, and nothing would be left.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The resulting transaction fails validation.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
}

/// Why a transaction failed to parse or validate.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are not a well-formed EIP-1559 transaction.
    #[error("not an EIP-1559 transaction without signature: {reason}")]
    NotEip1559 { reason: String },
    /// Re-encoding the transaction yields different bytes, for example because of trailing data.
    #[error("not the canonical RLP encoding, or something is left over at the end")]
    NotCanonical,
    /// The chain ID is that of a different network.
    #[error("chain id {actual}: expected {expected}")]
    ChainId { actual: u64, expected: u64 },
    /// The gas limit is below [`MIN_GAS`].
    #[error("gas limit {actual}: expected at least {MIN_GAS}, which a payment needs")]
    GasLimit { actual: u64 },
    /// The transaction would create a contract.
    #[error("the transaction has no recipient, so it would create a contract: expected a payment")]
    NoRecipient,
    /// The call data is not a supported token transfer, or comes with a native amount.
    #[error(
        "{actual} bytes of call data: expected none, or a payment of a token without a native amount"
    )]
    CallData { actual: usize },
    /// The access list is not empty.
    #[error("the transaction has an access list: expected none")]
    AccessList,
    /// The priority fee exceeds the max fee per gas, which EIP-1559 forbids.
    #[error("the priority fee is above the max fee per gas, which includes it")]
    PriorityFee {
        /// The priority fee per gas, in wei.
        priority: u128,
        /// The max fee per gas, in wei.
        max: u128,
    },
    /// The nonce is `u64::MAX`, which EIP-2681 forbids.
    #[error("the account nonce is above the maximum of 2^64 - 2 (EIP-2681)")]
    AccountNonce,
    /// An amount or fee doesn't fit in 128 bits.
    #[error("an amount or a fee is above 2^128 wei")]
    Money,
}

/// Builds the unsigned native-asset payment that `intent` describes.
pub fn build(
    chain: Chain,
    intent: &Intent,
    account_nonce: u64,
    gas: Gas,
) -> Result<UnsignedTx, BuildError> {
    let fee = check_fee(chain, intent, gas)?;
    let to = address::account(chain.network, intent.destination.as_str())?;
    let value = intent.amount_after_fee(fee)?.units();
    Ok(UnsignedTx::validated(
        chain,
        Eip1559Fields { value, ..Eip1559Fields::empty(chain, to, account_nonce, gas) },
    )?)
}

/// Returns the worst-case fee for `gas`, after checking the intent's network and max fee.
pub(super) fn check_fee(chain: Chain, intent: &Intent, gas: Gas) -> Result<Amount, BuildError> {
    if intent.network() != chain.network {
        let expected = chain.network;
        return Err(BuildError::Network { actual: intent.network(), expected });
    }
    let fee = gas.fee()?;
    if fee > intent.max_fee {
        return Err(BuildError::AboveMaxFee { fee, max_fee: intent.max_fee });
    }
    Ok(fee)
}

impl UnsignedTx {
    /// Parses the signing preimage, `0x02 ‖ rlp([…])` with nine fields, and rejects any other
    /// encoding. The call data is validated later, by [`Self::pays`].
    pub fn parse(chain: Chain, bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > MAX_BYTES {
            return Err(malformed("too long for a payment or a call"));
        }
        Self::validated(chain, Eip1559Fields::decode(bytes)?)
    }

    /// Wraps `payment` after checking the type's invariants.
    pub(super) fn validated(chain: Chain, payment: Eip1559Fields) -> Result<Self, DecodeError> {
        if payment.chain_id != chain.id {
            return Err(DecodeError::ChainId { actual: payment.chain_id, expected: chain.id });
        }
        if payment.gas.limit < MIN_GAS {
            return Err(DecodeError::GasLimit { actual: payment.gas.limit });
        }
        let priority = payment.gas.max_priority_fee;
        let max = payment.gas.max_fee_per_gas;
        if priority > max {
            return Err(DecodeError::PriorityFee { priority, max });
        }
        if payment.nonce == u64::MAX {
            return Err(DecodeError::AccountNonce);
        }
        let unsigned = Self { chain, payment };
        unsigned.fee()?;
        Ok(unsigned)
    }

    /// Serializes the transaction as its signing preimage.
    pub fn to_bytes(&self) -> Bytes {
        self.payment.encode().into()
    }

    /// Returns the transaction's network and chain ID.
    pub const fn chain(&self) -> Chain {
        self.chain
    }

    /// Returns the sender's nonce, which starts at 0.
    pub const fn account_nonce(&self) -> u64 {
        self.payment.nonce
    }

    /// Returns the gas limit and gas prices.
    pub const fn gas(&self) -> Gas {
        self.payment.gas
    }

    /// Returns the recipient and the amount, in the native asset or in [`Self::token`]. Fails if
    /// the transaction makes any other call.
    pub fn pays(&self) -> Result<(Address, Amount), DecodeError> {
        match self.token()? {
            Some((_, Transfer { to, amount, .. })) => Ok((to, amount)),
            None => Ok((self.recipient()?, Amount::new(self.payment.value))),
        }
    }

    /// Returns the token contract and the decoded transfer, or `None` for a native payment.
    ///
    /// # Errors
    ///
    /// [`DecodeError::CallData`] for any other call, and for a token transfer that also sends
    /// value.
    pub fn token(&self) -> Result<Option<(Address, Transfer)>, DecodeError> {
        let input = &self.payment.input;
        if input.is_empty() {
            return Ok(None);
        }
        let transfer = token::read_transfer(input).filter(|_| self.payment.value == 0);
        let transfer = transfer.ok_or(DecodeError::CallData { actual: input.len() })?;
        Ok(Some((self.recipient()?, transfer)))
    }

    /// Returns the `to` field: the recipient of a native payment, or the contract being called.
    fn recipient(&self) -> Result<Address, DecodeError> {
        address::encode(self.payment.to).map_err(|_| DecodeError::NoRecipient)
    }

    /// Returns the maximum fee in wei.
    pub fn fee(&self) -> Result<Amount, DecodeError> {
        self.gas().fee()
    }

    /// Returns the Keccak-256 hash that the wallet's key signs (EIP-1559).
    pub fn signing_hash(&self) -> [u8; 32] {
        keccak256(self.payment.encode())
    }
}

/// The percentage by which a replacement must raise both gas prices. This is geth's
/// `txpool.pricebump`, which other nodes follow.
const MIN_INCREASE_PERCENT: u128 = 10;

impl Gas {
    /// Returns the lowest prices that nodes accept for a replacement, rounded up. `None` on
    /// overflow.
    pub fn bumped(self) -> Option<Self> {
        let raise = |price: u128| {
            let scaled = price.checked_mul(MIN_INCREASE_PERCENT.checked_add(100)?)?.div_ceil(100);
            // A replacement must pay strictly more, even if the old price was 0.
            Some(scaled.max(price.checked_add(1)?))
        };
        let max_fee_per_gas = raise(self.max_fee_per_gas)?;
        let max_priority_fee = raise(self.max_priority_fee)?;
        Some(Self { max_fee_per_gas, max_priority_fee, ..self })
    }

    /// Returns the `market` prices, raised to the minimum that replaces `replaced` and capped by
    /// `max_fee`. Fails if that minimum exceeds the cap.
    pub(crate) fn within_max_fee(
        market: Self,
        replaced: Option<Self>,
        max_fee: Amount,
    ) -> Result<Self, BuildError> {
        let above_max_fee = |max_fee_per_gas: u128| BuildError::AboveMaxFee {
            fee: Amount::new(max_fee_per_gas.saturating_mul(u128::from(market.limit))),
            max_fee,
        };
        let minimum = match replaced {
            None => Self { max_fee_per_gas: 0, max_priority_fee: 0, ..market },
            Some(replaced) => replaced.bumped().ok_or_else(|| above_max_fee(u128::MAX))?,
        };
        let price_limit = max_fee.units().checked_div(u128::from(market.limit)).unwrap_or(0);
        if minimum.max_fee_per_gas > price_limit {
            return Err(above_max_fee(minimum.max_fee_per_gas));
        }
        let max_fee_per_gas = market.max_fee_per_gas.clamp(minimum.max_fee_per_gas, price_limit);
        let max_priority_fee =
            market.max_priority_fee.max(minimum.max_priority_fee).min(max_fee_per_gas);
        Ok(Self { max_fee_per_gas, max_priority_fee, ..market })
    }
}

/// Builds a cancellation: a zero-value payment from `wallet` to itself. It consumes
/// `account_nonce`, so no other transaction with that nonce can confirm.
pub fn cancel(
    chain: Chain,
    wallet: &Address,
    account_nonce: u64,
    gas: Gas,
) -> Result<UnsignedTx, BuildError> {
    let to = address::account(chain.network, wallet.as_str())?;
    Ok(UnsignedTx::validated(chain, Eip1559Fields::empty(chain, to, account_nonce, gas))?)
}

/// An EVM network and its chain ID.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Chain {
    /// The network that the chain ID identifies.
    pub network: Network,
    /// The chain ID, which every signature commits to (EIP-155).
    pub id: u64,
}

impl Chain {
    /// Takes the chain ID from the network's CAIP-2 ID. Fails if `network` is not an EVM network.
    pub fn for_network(network: Network) -> Result<Self, TransactionError> {
        network
            .chain_id()
            .map(|id| Self { network, id })
            .ok_or_else(|| bad(format!("{network} is not an EVM network")))
    }
}
