//! The unsigned transaction (EIP-1559). An [`UnsignedTx`] pays native coins, a token or an item, or calls a contract.
//!
//! Replacements and cancellations use the same account nonce as the transaction that they exclude.

use super::{
    Eip1559Fields, address,
    encoding::malformed,
    keccak256,
    token::{self, Transfer},
};
use crate::{AddressError, TransactionError};
use strongroom_domain::{Address, Amount, Bytes, Intent, Network, Refusal};

/// The gas of a payment to an account without code (Yellow Paper, appendix G, `G_transaction`).
pub const MIN_GAS: u64 = 21_000;

/// More than the longest function that a policy can admit needs.
const MAX_BYTES: usize = 8_500;

/// Has the right chain id, enough gas for a payment, a recipient, and no access list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnsignedTx {
    pub(super) chain: Chain,
    pub(super) payment: Eip1559Fields,
}

/// The gas limit and the prices for gas.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Gas {
    /// At least [`MIN_GAS`].
    pub limit: u64,
    /// The maximum price per gas in wei, as in EIP-1559.
    pub max_fee_per_gas: u128,
    /// The part of `max_fee_per_gas` that the block's builder may get: `max_priority_fee_per_gas`.
    pub max_priority_fee: u128,
}

impl Gas {
    /// The maximum fee in wei.
    pub fn fee(self) -> Result<Amount, DecodeError> {
        let fee = u128::from(self.limit).checked_mul(self.max_fee_per_gas);
        fee.map(Amount::new).ok_or(DecodeError::Money)
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BuildError {
    #[error("the intent is for {actual}; expected {expected}")]
    Network { actual: Network, expected: Network },
    #[error("the destination: {0}")]
    Destination(#[from] AddressError),
    #[error("the fee could be {fee}, above the max fee of {max_fee}")]
    AboveMaxFee {
        /// Gas limit times price per gas.
        fee: Amount,
        max_fee: Amount,
    },
    /// The amount includes the fee, and nothing would be left.
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Malformed(#[from] DecodeError),
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("not an EIP-1559 transaction without signature: {reason}")]
    NotEip1559 { reason: String },
    /// Includes bytes after the end.
    #[error("not the canonical RLP encoding, or something is left over at the end")]
    NotCanonical,
    #[error("chain id {actual}: expected {expected}")]
    ChainId { actual: u64, expected: u64 },
    #[error("gas limit {actual}: expected at least {MIN_GAS}, which a payment needs")]
    GasLimit { actual: u64 },
    #[error("the transaction has no recipient, so it would create a contract: expected a payment")]
    NoRecipient,
    #[error(
        "{actual} bytes of call data: expected none, or a payment of a token without a native amount"
    )]
    CallData { actual: usize },
    #[error("the transaction has an access list: expected none")]
    AccessList,
    /// Forbidden by EIP-1559.
    #[error("the priority fee {priority} is above the max fee per gas {max}, which includes it")]
    PriorityFee {
        /// Per gas, in wei.
        priority: u128,
        /// Per gas, in wei.
        max: u128,
    },
    #[error("the account nonce is above the maximum of 2^64 - 2 (EIP-2681)")]
    AccountNonce,
    #[error("an amount or a fee is above 2^128 wei")]
    Money,
}

/// Builds the unsigned payment of native coins that `intent` describes.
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

/// Returns the maximum fee for this gas, if it is within the intent's max fee.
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
    /// Reads the form that is signed: `0x02 ‖ rlp([…])` with nine fields. Refuses every other
    /// encoding. [`Self::pays`] checks the call data.
    pub fn parse(chain: Chain, bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > MAX_BYTES {
            return Err(malformed("too long for a payment or a call"));
        }
        Self::validated(chain, Eip1559Fields::decode(bytes)?)
    }

    /// Checks everything that this type promises, and the type of the fields doesn't.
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

    /// The form that is signed.
    pub fn to_bytes(&self) -> Bytes {
        self.payment.encode().into()
    }

    pub const fn chain(&self) -> Chain {
        self.chain
    }

    /// Counts from 0.
    pub const fn account_nonce(&self) -> u64 {
        self.payment.nonce
    }

    pub const fn gas(&self) -> Gas {
        self.payment.gas
    }

    /// The payee, and the amount of native coins or of [`Self::token`].
    pub fn pays(&self) -> Result<(Address, Amount), DecodeError> {
        match self.token()? {
            Some((_, Transfer { to, amount, .. })) => Ok((to, amount)),
            None => Ok((self.recipient()?, Amount::new(self.payment.value))),
        }
    }

    /// The token's contract, and what the call moves. `None` for a payment of native coins. Refuses all other calls.
    pub fn token(&self) -> Result<Option<(Address, Transfer)>, DecodeError> {
        let input = &self.payment.input;
        if input.is_empty() {
            return Ok(None);
        }
        let transfer = token::read_transfer(input).filter(|_| self.payment.value == 0);
        let transfer = transfer.ok_or(DecodeError::CallData { actual: input.len() })?;
        Ok(Some((self.recipient()?, transfer)))
    }

    /// The payee of native coins, or a token's contract.
    fn recipient(&self) -> Result<Address, DecodeError> {
        address::encode(self.payment.to).map_err(|_| DecodeError::NoRecipient)
    }

    /// The maximum fee in wei.
    pub fn fee(&self) -> Result<Amount, DecodeError> {
        self.gas().fee()
    }

    /// The Keccak-256 hash that the wallet's key signs (EIP-1559).
    pub fn signing_hash(&self) -> [u8; 32] {
        keccak256(self.payment.encode())
    }
}

/// A replacement must raise each of the two prices by this many per cent: geth's `txpool.pricebump`,
/// which other nodes follow.
const MIN_INCREASE_PERCENT: u128 = 10;

impl Gas {
    /// The lowest prices that nodes accept for a replacement, rounded up. `None` on overflow.
    pub fn bumped(self) -> Option<Self> {
        let raise = |price: u128| {
            let scaled = price.checked_mul(MIN_INCREASE_PERCENT.checked_add(100)?)?.div_ceil(100);
            // A replacement must offer more, also if the old price was 0.
            Some(scaled.max(price.checked_add(1)?))
        };
        let max_fee_per_gas = raise(self.max_fee_per_gas)?;
        let max_priority_fee = raise(self.max_priority_fee)?;
        Some(Self { max_fee_per_gas, max_priority_fee, ..self })
    }

    /// The market's prices, raised to what a replacement needs, and limited to what the max fee allows.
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

/// Builds a payment of nothing from the wallet to itself. It uses up `account_nonce`, so no other transaction
/// with this nonce can take effect.
pub fn cancel(
    chain: Chain,
    wallet: &Address,
    account_nonce: u64,
    gas: Gas,
) -> Result<UnsignedTx, BuildError> {
    let to = address::account(chain.network, wallet.as_str())?;
    Ok(UnsignedTx::validated(chain, Eip1559Fields::empty(chain, to, account_nonce, gas))?)
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Chain {
    pub network: Network,
    /// The chain id, which is part of every signed message (EIP-155).
    pub id: u64,
}

impl Chain {
    /// Fails if `network` is not an EVM network.
    pub fn for_network(network: Network) -> Result<Self, TransactionError> {
        let id = network.caip2().strip_prefix("eip155:").and_then(|id| id.parse().ok());
        id.map(|id| Self { network, id })
            .ok_or_else(|| TransactionError(format!("{network} is not an EVM network")))
    }
}
