//! The unsigned transaction (EIP-1559). Every [`UnsignedTx`] is either a payment of native coins or
//! a call that pays a token or an item.

use super::{
    Chain, Eip1559Fields,
    address::{self, Account},
    encoding::malformed,
    keccak256,
    token::{self, Transfer},
};
use crate::AddressError;
use strongroom_domain::{Address, Amount, Bytes, Intent, Network, Refusal};

/// The gas of a payment to an account without code (Yellow Paper, appendix G, `G_transaction`).
pub const MIN_GAS: u64 = 21_000;

/// More than any payment needs.
const MAX_BYTES: usize = 320;

/// Has the right chain id, enough gas for a payment, a recipient, no access list, and either no
/// data or a payment of a token.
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
    /// The maximum price per gas in wei: `max_fee_per_gas` of EIP-1559.
    pub max_fee: u128,
    /// The part of `max_fee` that the block's builder may get: `max_priority_fee_per_gas`.
    pub max_priority_fee: u128,
}

impl Gas {
    /// The maximum fee in wei.
    pub fn fee(self) -> Result<Amount, DecodeError> {
        let fee = u128::from(self.limit).checked_mul(self.max_fee);
        fee.map(Amount::new).ok_or(DecodeError::Money)
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BuildError {
    #[error("the intent is for {actual}; expected {expected}")]
    Network { actual: Network, expected: Network },
    #[error("the destination: {0}")]
    Destination(#[from] AddressError),
    #[error("the fee could be {fee}, above the cap of {cap}")]
    FeeOverCap {
        /// Gas limit times price per gas.
        fee: Amount,
        cap: Amount,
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
        "{actual} bytes of call data: expected none, or a payment of a token without native coins"
    )]
    CallData { actual: usize },
    #[error("the transaction has an access list: expected none")]
    AccessList,
    /// Forbidden by EIP-1559.
    #[error("the priority fee {priority} is above the maximum fee {max}, which includes it")]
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
    Ok(UnsignedTx::payment(chain, to, intent.amount_after_fee(fee)?, account_nonce, gas)?)
}

/// Returns the maximum fee for this gas, if it is within the intent's fee cap.
pub(super) fn check_fee(chain: Chain, intent: &Intent, gas: Gas) -> Result<Amount, BuildError> {
    if intent.network() != chain.network {
        let expected = chain.network;
        return Err(BuildError::Network { actual: intent.network(), expected });
    }
    let fee = gas.fee()?;
    if fee > intent.fee_cap {
        return Err(BuildError::FeeOverCap { fee, cap: intent.fee_cap });
    }
    Ok(fee)
}

/// The coins and data that a transaction sends to an address.
pub(super) struct Call {
    pub(super) to: Account,
    /// In wei.
    pub(super) amount: Amount,
    /// Empty for a payment of native coins.
    pub(super) data: Vec<u8>,
}

impl UnsignedTx {
    pub(super) fn payment(
        chain: Chain,
        to: Account,
        amount: Amount,
        account_nonce: u64,
        gas: Gas,
    ) -> Result<Self, DecodeError> {
        Self::call(chain, Call { to, amount, data: Vec::new() }, account_nonce, gas)
    }

    pub(super) fn call(
        chain: Chain,
        call: Call,
        account_nonce: u64,
        gas: Gas,
    ) -> Result<Self, DecodeError> {
        let payment = Eip1559Fields {
            chain_id: chain.id,
            nonce: account_nonce,
            gas_limit: gas.limit,
            max_fee_per_gas: gas.max_fee,
            max_priority_fee_per_gas: gas.max_priority_fee,
            to: call.to,
            value: call.amount.units(),
            input: call.data,
        };
        Self::of(chain, payment)
    }

    /// Reads the form that is signed: `0x02 ‖ rlp([…])` with nine fields. Refuses everything that
    /// [`build`] would not have written.
    pub fn parse(chain: Chain, bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > MAX_BYTES {
            return Err(malformed("too long for a payment"));
        }
        Self::of(chain, Eip1559Fields::decode(bytes)?)
    }

    /// Checks everything that this type promises, and the type of the fields doesn't.
    pub(super) fn of(chain: Chain, payment: Eip1559Fields) -> Result<Self, DecodeError> {
        if payment.chain_id != chain.id {
            return Err(DecodeError::ChainId { actual: payment.chain_id, expected: chain.id });
        }
        if payment.gas_limit < MIN_GAS {
            return Err(DecodeError::GasLimit { actual: payment.gas_limit });
        }
        let pays_token = token::read_transfer(&payment.input).is_some() && payment.value == 0;
        if !payment.input.is_empty() && !pays_token {
            return Err(DecodeError::CallData { actual: payment.input.len() });
        }
        let priority = payment.max_priority_fee_per_gas;
        let max = payment.max_fee_per_gas;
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
        Gas {
            limit: self.payment.gas_limit,
            max_fee: self.payment.max_fee_per_gas,
            max_priority_fee: self.payment.max_priority_fee_per_gas,
        }
    }

    /// The payee, and the amount of native coins or of [`Self::token`].
    pub fn pays(&self) -> Result<(Address, Amount), DecodeError> {
        match self.token()? {
            Some((_, Transfer { to, amount, .. })) => Ok((to, amount)),
            None => Ok((self.recipient()?, Amount::new(self.payment.value))),
        }
    }

    /// The token's contract, and what the call moves. `None` for a payment of native coins.
    pub fn token(&self) -> Result<Option<(Address, Transfer)>, DecodeError> {
        let Some(transfer) = token::read_transfer(&self.payment.input) else { return Ok(None) };
        Ok(Some((self.recipient()?, transfer)))
    }

    /// The payee of native coins, or a token's contract.
    fn recipient(&self) -> Result<Address, DecodeError> {
        address::spell(self.payment.to).map_err(|_| DecodeError::NoRecipient)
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
