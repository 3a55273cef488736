//! The most that a transaction can take from its key, which a signer counts toward its spending
//! limits.
//!
//! The result depends on the transaction and the key, but not on what was approved or what the
//! policy allows. It is therefore right even if those checks have a bug.

use crate::{ConflictSet, DecodedTx, TransactionError, WalletContext, family, family::bad};
use strongroom_domain::{Address, Amount, Bytes, Digest, Network, Timestamp, reasons};

/// The most that one transaction can take from its key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outflow {
    /// The network that the transaction is for.
    pub network: Network,
    /// What the transaction takes if it succeeds, besides [`Self::lost_if_failed`]. It includes the
    /// highest possible fee, but no payments to the key's own addresses.
    pub debits: Vec<Debit>,
    /// The contract that the transaction calls, if the call's effects are unknown.
    pub calls: Option<Address>,
    /// Of all transactions with this value, at most one can succeed.
    pub conflict: Digest,
    /// The part of the fee that is charged even if a conflicting transaction succeeds.
    pub lost_if_failed: Amount,
    /// Identifies this transaction, with its network and sender.
    pub transaction: Digest,
    /// The time after which no block can include the transaction. `None` if it never expires.
    pub final_expiry: Option<Timestamp>,
}

/// An amount of one asset that a transaction can take.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Debit {
    /// The token's contract, or `None` for the native asset. Unlike an asset's name, it doesn't
    /// depend on the policy.
    pub contract: Option<Address>,
    /// The recipient of a plain payment. `None` for a fee, an allowance, or the value of a call.
    pub to: Option<Address>,
    /// The amount in base units. [`Amount::MAX`] if it is unbounded.
    pub amount: Amount,
}

/// What a transaction does besides paying its fee.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransactionEffects {
    /// Its payments and allowances.
    pub debits: Vec<Debit>,
    /// See [`Outflow::calls`].
    pub calls: Option<Address>,
}

impl TransactionEffects {
    /// Returns the effects of a transaction that makes only its decoded payments.
    pub(crate) fn from_payments(
        context: &WalletContext<'_>,
        decoded: &DecodedTx,
    ) -> Result<Self, TransactionError> {
        let mut debits = Vec::new();
        for payment in &decoded.payments {
            // Decoding found the asset by the contract in the transaction, so this is that contract.
            let token = context.tokens.get(payment.asset);
            if token.is_none() && !payment.asset.is_native() {
                return Err(reasons::transaction_token_not_admitted().into());
            }
            let contract = token.filter(|_| !payment.asset.is_native());
            let contract = contract.map(|token| token.id.contract().clone());
            debits.push(Debit { contract, to: Some(payment.to.clone()), amount: payment.amount });
        }
        Ok(Self { debits, calls: None })
    }
}

impl Outflow {
    /// Computes the outflow of one of the wallet's unsigned transactions.
    ///
    /// # Errors
    ///
    /// Fails if the transaction can't be [decoded](crate::ChainFamily::decode).
    pub fn new(context: &WalletContext<'_>, unsigned: &Bytes) -> Result<Self, TransactionError> {
        let network = context.active_wallet.network;
        let family = family(network)?;
        let decoded = family.decode(context, unsigned)?;
        let TransactionEffects { mut debits, calls } =
            family.effects(context, unsigned, &decoded)?;
        debits.retain(|debit| debit.to.as_ref().is_none_or(|to| context.path_of(to).is_none()));
        let lost_if_failed = decoded.lost_if_failed;
        let fee = decoded.cost.saturating_sub(lost_if_failed);
        debits.push(Debit { contract: None, to: None, amount: fee });
        // Equal nonces conflict only on one network and from one address.
        let sender = (network, &context.key.public_key, context.from);
        // Only the first conflict key is used. Transactions that share it all exclude each other,
        // whereas two that each overlap with a third may both confirm.
        let first = decoded.takes.keys().next().ok_or_else(|| bad("it spends nothing"))?;
        Ok(Self {
            network,
            debits,
            calls,
            conflict: digest(&(sender, first))?,
            lost_if_failed,
            transaction: digest(&(sender, unsigned))?,
            final_expiry: ConflictSet::from(decoded).final_expiry(),
        })
    }
}

fn digest(value: &impl serde::Serialize) -> Result<Digest, TransactionError> {
    Ok(Digest::sha256(&serde_json::to_vec(value).map_err(bad)?))
}
