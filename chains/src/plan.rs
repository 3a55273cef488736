//! The [`Planner`] trait, and the chain-neutral inputs and outputs of transaction planning.
//!
//! The server *plans* an approved transfer by building an unsigned transaction from the wallet's
//! funds ([`Payer`]) and current fees ([`TxParams`]). Each such transaction is an *attempt*; a
//! [`StuckTransfer`] gets further ones. Each family implements planning in its own `plan.rs`. An
//! *automatic* internal transfer is one that the policy or a key rotation authorizes, without an
//! approval.

use crate::{ChainFamily, TransactionError, WalletContext};
use serde::{Serialize, de::DeserializeOwned};
use std::collections::BTreeSet;
use strongroom_domain::{
    AddressPath, Amount, AssetAmounts, Bytes, ErrorCode, Network, Refusal, Spends, State, Tokens,
    Txid,
    call::Function,
    key::ActiveKey,
    transfer::{AttemptAuthorized, Attempts, ReturnPurpose, TransferRequest},
    wallet::{Funds, Tier, Utxo},
};

/// Builds a chain family's unsigned transactions. Only the server uses it.
pub trait Planner: ChainFamily {
    /// Plans the first attempt of a transfer, and returns it with the funds that the event log must
    /// reserve. For multisig wallets, use [`crate::bitcoin::multisig::Selected`].
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        estimate: &Estimate,
        tx_params: &TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError>;

    /// Plans the next attempt of a stuck transfer: either one that excludes the earlier attempts (a
    /// fee bump, retry or cancellation), or a CPFP child.
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &TxParams,
    ) -> Result<PlannedTx, PlanError>;

    /// Validates the chain-specific parts of a proposed contract function that `Policy::check`
    /// can't, such as address checksums.
    fn check_function(
        &self,
        network: Network,
        _function: &Function,
    ) -> Result<(), TransactionError> {
        Err(TransactionError(format!("wallets on {network} can't call contracts")))
    }

    /// Returns whether the transaction pays less than the current market fee, or `None` if that is
    /// unknown.
    ///
    /// Always false on networks without a fee market, and where transactions expire so quickly that
    /// the next attempt picks up the new price.
    fn is_underpriced(
        &self,
        _network: Network,
        _unsigned: &Bytes,
        _tx_params: &TxParams,
    ) -> Option<bool> {
        Some(false)
    }

    /// Returns the current fee for a sweep with this many inputs. `None` on overflow, or if the
    /// network has no sweeps.
    fn sweep_fee(&self, key: &ActiveKey, inputs: usize, tx_params: &TxParams) -> Option<Amount>;

    /// Estimates the current fee for a token sweep, without querying the token's contract. `None`
    /// on overflow, or if the network has no tokens.
    fn token_sweep_fee(&self, _tx_params: &TxParams) -> Option<Amount> {
        None
    }

    /// Returns the maximum number of UTXOs in a sweep, or 1 on account-based networks.
    fn max_sweep_inputs(&self, _key: &ActiveKey) -> usize {
        1
    }
}

/// A network's current fee parameters, as reported by its node.
///
/// The content is opaque JSON that only the network's family interprets. A dishonest node can do no
/// harm through it, because signers check the resulting transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TxParams(Result<String, String>);

impl TxParams {
    /// Wraps a family's own parameters, such as
    /// [`BitcoinTxParams`](crate::bitcoin::BitcoinTxParams). If serialization fails, the error is
    /// reported when planning.
    pub fn new(fees: &impl Serialize) -> Self {
        Self(serde_json::to_string(fees).map_err(|error| error.to_string()))
    }

    /// Deserializes the family's own parameters.
    pub(crate) fn read<T: DeserializeOwned>(&self) -> Result<T, PlanError> {
        let json = self.0.as_deref().map_err(String::clone);
        let fees =
            json.and_then(|json| serde_json::from_str(json).map_err(|error| error.to_string()));
        fees.map_err(|error| PlanError::NotYet(format!("the node's fees can't be read: {error}")))
    }
}

/// The result of simulating a payment on a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Estimate {
    /// The payment would succeed.
    Succeeds {
        /// The gas that it needs, or 0 on networks without gas.
        gas: u64,
    },
    /// The destination rejects the payment, or the wallet can't afford it.
    Fails {
        /// The node's message, at most 300 characters.
        reason: String,
    },
}

impl Estimate {
    /// Returns the estimated gas, or [`PlanError::WouldFail`] if the simulation failed.
    pub(crate) fn gas(&self) -> Result<u64, PlanError> {
        match self {
            Self::Succeeds { gas } => Ok(*gas),
            Self::Fails { reason } => Err(PlanError::WouldFail(reason.clone())),
        }
    }
}

/// A snapshot of the wallet that pays for an approved transfer. It is a copy because planning takes
/// too long to hold the event log's lock.
#[derive(Clone, Debug)]
pub struct Payer {
    /// The wallet's key.
    pub key: ActiveKey,
    /// The wallet's tier. Cold wallets offer higher fees, because a fee bump would take further
    /// offline signing sessions.
    pub tier: Tier,
    /// The funds relevant to the transfer: the balances of the paying and omnibus addresses, or the
    /// UTXOs that it may choose from.
    pub funds: Funds,
    /// For each asset that the transfer spends, the amount that may eventually be available to the
    /// paying address, through internal transfers from the wallet's other addresses and returning
    /// change. For an automatic internal transfer, only what is spendable now.
    pub total: AssetAmounts,
    /// The tokens that the current policy allows.
    pub tokens: Tokens,
    /// Cancellations of the account's earlier payments. This payment must spend an output of each,
    /// so if the server faked a cancellation, the payment is invalid and the recipient can't be
    /// paid twice.
    pub spend_next: BTreeSet<Txid>,
}

impl Payer {
    /// Takes a snapshot of the wallet that pays for `request`.
    ///
    /// # Errors
    ///
    /// Fails if the wallet or its key is missing or not active, for example because the key is
    /// quarantined.
    pub fn from_state(state: &State, request: &TransferRequest) -> Result<Self, Refusal> {
        let wallet = request.intent.wallet;
        let account = request.intent.account;
        let unknown = || Refusal::new(ErrorCode::WalletState, "there is no such wallet or key");
        let active_wallet = state.wallets.get(&wallet).ok_or_else(unknown)?.active()?;
        let key = state.keys.get(&active_wallet.key).ok_or_else(unknown)?.active()?;
        let accounts =
            request.withdrawals().iter().map(|withdrawal| withdrawal.account).chain([account]);
        let spend_next = accounts
            .flat_map(|account| state.cancellations.required_parents(account, wallet))
            .collect();
        let funds = active_wallet.funds.for_transfer(request, &spend_next)?;
        let total = |asset| match &funds {
            Funds::Utxos(utxos) if request.is_automatic() => utxos.free.sum(asset),
            Funds::Balance(balance) if request.is_automatic() => {
                balance.at(request.sender()).balance_in(asset).amount
            }
            Funds::Balance(_) | Funds::Utxos(_) => active_wallet.funds.total(asset),
        };
        let takes = request.intent.to_reserve()?.into_keys();
        Ok(Self {
            key: key.clone(),
            tier: active_wallet.tier,
            total: takes.map(|asset| (asset, total(asset))).collect(),
            funds,
            tokens: state.governance.in_force()?.policy.tokens.clone(),
            spend_next: spend_next.into_iter().cloned().collect(),
        })
    }

    /// Checks that the paying addresses have sufficient balances, on account-based networks.
    /// `own_pays_fee` means that the omnibus address pays the fee, as in
    /// [`Spends::Balance`](strongroom_domain::Spends::Balance).
    pub(crate) fn check_balances(
        &self,
        request: &TransferRequest,
        own_pays_fee: bool,
    ) -> Result<(), PlanError> {
        let balance = self.funds.balance()?;
        for (asset, needed) in request.intent.to_reserve()? {
            let own_pays = own_pays_fee && asset.is_native();
            let path = if own_pays { AddressPath::OMNIBUS } else { request.sender() };
            let free = balance.at(path).balance_in(asset).free();
            if needed > free {
                let total = self.total.get(&asset).copied().unwrap_or_default();
                let reason = format!(
                    "it takes {needed} of {asset}; there are {total}, of which {free} are free at the \
                     address that pays"
                );
                // If the omnibus address pays the fee, it may still be topped up from elsewhere.
                let can_arrive = needed <= total || own_pays;
                return Err(if can_arrive {
                    PlanError::NotYet(reason)
                } else {
                    PlanError::Impossible(reason)
                });
            }
        }
        Ok(())
    }
}

/// The UTXOs that a payment or sweep can spend.
pub(crate) struct Utxos<'a> {
    /// Confirmed UTXOs that no transfer has reserved.
    pub(crate) free: Vec<Utxo>,
    /// The cancellations in [`Payer::spend_next`]. Empty for automatic internal transfers.
    needed: Vec<&'a Txid>,
}

impl<'a> Utxos<'a> {
    pub(crate) fn for_request(
        payer: &'a Payer,
        request: &TransferRequest,
    ) -> Result<Self, PlanError> {
        let free = payer.funds.utxos()?.free.values().cloned().collect();
        // An automatic internal transfer spends only the UTXOs that it was requested for.
        let needed = payer.spend_next.iter().filter(|_| !request.is_automatic());
        Ok(Self { free, needed: needed.collect() })
    }

    /// Returns one free output of each transaction in `needed`. The payment must spend all of them.
    pub(crate) fn needed_utxos(&self) -> Result<Vec<Utxo>, PlanError> {
        let free_output = |id: &&Txid| {
            let utxo = self.free.iter().find(|utxo| utxo.outpoint.txid == **id).cloned();
            utxo.ok_or_else(|| {
                PlanError::not_yet(format!(
                    "an earlier payment of this account was canceled, so this one spends an output of {id}: \
                     none is free now"
                ))
            })
        };
        self.needed.iter().map(free_output).collect()
    }
}

/// A transfer whose attempts haven't confirmed, with the purpose and fee limit of its next attempt.
#[derive(Clone, Copy, Debug)]
pub struct StuckTransfer<'a> {
    /// The transfer's request and its attempts so far.
    pub attempts: &'a Attempts,
    /// Whether the next attempt is a cancellation or a CPFP child. `None` repeats the payment with
    /// a higher fee.
    pub returns: Option<ReturnPurpose>,
    /// The fee limit for the next attempt: the approved max fee, minus what earlier attempts may
    /// have cost.
    pub max_fee: Amount,
}

impl<'a> StuckTransfer<'a> {
    /// Returns whether a fee increase comes out of the payment rather than the change.
    pub(crate) fn subtracts_fee(&self) -> bool {
        let request = &self.attempts.request;
        request.intent.subtract_fee && !request.is_consolidation()
    }

    /// Returns the UTXOs reserved for the transfer, which every attempt spends.
    pub(crate) fn reserved(&self, context: &WalletContext<'_>) -> Result<Vec<Utxo>, PlanError> {
        let transfer = self.attempts.request.intent.transfer;
        let reserved = context.active_wallet.funds.utxos()?.reserved.get(&transfer);
        Ok(reserved.into_iter().flat_map(|utxos| utxos.values().cloned()).collect())
    }

    /// Returns whether the next attempt is a cancellation. For wallets without CPFP support: fails
    /// if a CPFP child was requested.
    pub(crate) fn cancels(&self) -> Result<bool, PlanError> {
        if let Some(ReturnPurpose::Cpfp { .. }) = self.returns {
            return Err(PlanError::not_yet("a child transaction (CPFP) can't help this wallet"));
        }
        Ok(self.returns.is_some())
    }

    /// Parses the signed attempts and the current one.
    pub(crate) fn earlier<T, E: ToString>(
        &self,
        parse: impl Fn(&[u8]) -> Result<T, E>,
    ) -> Result<Vec<T>, PlanError> {
        let signed = self.attempts.complete.values().map(|signed| &signed.authorized);
        let attempts = signed.chain([&self.attempts.current]);
        attempts
            .map(|attempt| parse(attempt.unsigned.as_slice()).map_err(PlanError::not_yet))
            .collect()
    }

    /// Returns the latest attempt that makes the payment, on which a replacement is based.
    pub(crate) fn payment(&self) -> Result<&'a AttemptAuthorized, PlanError> {
        let attempts = self.attempts;
        let mut signed = attempts.complete.values().filter(|signed| signed.returns.is_none());
        let last = signed.next_back().map(|signed| &signed.authorized);
        let current = attempts.returns.is_none().then_some(&attempts.current);
        current.or(last).ok_or_else(|| PlanError::not_yet("there is no payment attempt to replace"))
    }
}

/// An unsigned transaction produced by a [`Planner`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlannedTx {
    /// The transaction, in the encoding that [`ChainFamily::decode`] parses.
    pub unsigned: Bytes,
    /// The maximum fee, in base units of the native asset.
    pub fee: Amount,
}

/// Why planning failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PlanError {
    /// A temporary obstacle. Retry later, for example once change has confirmed.
    #[error("{0}")]
    NotYet(String),
    /// The payment needs more UTXOs than one transaction can spend.
    #[error("{0}")]
    TooLarge(String),
    /// Current fees exceed the max fee.
    #[error("{0}")]
    AboveMaxFee(String),
    /// The node expects the payment to fail, for example because the destination rejects it.
    #[error("{0}")]
    WouldFail(String),
    /// All attempts have expired, so there is nothing to cancel.
    #[error("all of its transactions have expired")]
    Expired,
    /// A permanent failure, which no pending deposit or change can resolve.
    #[error("{0}")]
    Impossible(String),
}

#[expect(clippy::needless_pass_by_value, reason = "they are passed to `map_err`")]
impl PlanError {
    /// Creates a [`Self::NotYet`] from a message or error.
    pub fn not_yet(reason: impl ToString) -> Self {
        Self::NotYet(reason.to_string())
    }

    /// Creates a [`Self::AboveMaxFee`] from a message or error.
    pub fn above_max_fee(reason: impl ToString) -> Self {
        Self::AboveMaxFee(reason.to_string())
    }

    /// Creates a [`Self::Impossible`] from a message or error.
    pub fn impossible(reason: impl ToString) -> Self {
        Self::Impossible(reason.to_string())
    }
}

impl From<Refusal> for PlanError {
    fn from(refusal: Refusal) -> Self {
        Self::impossible(refusal)
    }
}

impl From<TransactionError> for PlanError {
    fn from(error: TransactionError) -> Self {
        Self::impossible(error)
    }
}

/// Returns every attempt that may have been signed, even if the log has no signatures for it.
pub(crate) fn all_attempts(attempts: &Attempts) -> impl Iterator<Item = &AttemptAuthorized> {
    let signed = attempts.complete.values().map(|signed| &signed.authorized);
    let superseded = attempts.superseded.values().map(|attempt| &attempt.authorized);
    signed.chain(superseded).chain([&attempts.current])
}

#[cfg(test)]
mod tests {
    use super::TxParams;
    use std::collections::BTreeMap;

    #[test]
    fn fees_that_cannot_be_serialized_keep_the_reason() {
        let tx_params = TxParams::new(&BTreeMap::from([([1_u8], 1_u8)]));
        let error = tx_params.read::<u8>().unwrap_err();
        assert!(error.to_string().contains("key must be a string"), "{error}");
    }
}
