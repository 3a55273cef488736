//! The [`Planner`] trait, and the chain-neutral inputs and outputs of transaction planning.
//!
//! The server *plans* an approved transfer by building an unsigned transaction from the wallet's
//! funds ([`Payer`]) and current fees ([`TxParams`]). Each such transaction is an *attempt*; a
//! [`StuckTransfer`] gets further ones. Each family implements planning in its own `plan.rs`. An
//! *automatic* internal transfer is one that the policy or a key rotation authorizes, without an
//! approval.
//!
//! The *max fee* is a transfer's approved fee limit. A *subsidy* lets a stuck transfer exceed it:
//! the institution pays the difference from its *gas station*.

use crate::{
    AddressError, ChainFamily, Escalation, FeeShortfall, TransactionError, WalletContext,
    family::bad,
};
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::BTreeSet, error::Error};
use strongroom_domain::{
    AddressPath, Amount, AssetAmounts, Bytes, ErrorCode, Network, Reason, Refusal, Spends, State,
    Tokens, Txid,
    call::Function,
    key::ActiveKey,
    reasons,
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

    /// Raises the gas or energy limit of a payment that [`Self::replace`] has planned, if a new
    /// `estimate` calls for more than the earlier attempts had.
    fn raise_limit(
        &self,
        _context: &WalletContext<'_>,
        _stuck: &StuckTransfer<'_>,
        replacement: PlannedTx,
        _estimate: &Estimate,
        _tx_params: &TxParams,
    ) -> Result<PlannedTx, PlanError> {
        Ok(replacement)
    }

    /// Validates the chain-specific parts of a proposed contract function that `Policy::check`
    /// can't, such as address checksums.
    fn check_function(
        &self,
        network: Network,
        _function: &Function,
    ) -> Result<(), TransactionError> {
        Err(bad(format!("wallets on {network} can't call contracts")))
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

    /// Returns whether replacing a transaction that already pays the market fee can make it confirm
    /// sooner.
    fn can_speed_up(&self, _network: Network) -> bool {
        false
    }

    /// Returns whether only a CPFP child can speed up a transaction, because nodes relay no
    /// replacements by default.
    fn needs_cpfp(&self, _network: Network) -> bool {
        false
    }

    /// Returns the current costs that no transaction field caps, such as a rollup's L1 data fee.
    /// `None` if they are unknown, or the family has none.
    fn uncapped_costs(&self, _tx_params: &TxParams) -> Option<Amount> {
        None
    }

    /// Returns whether the sender chooses the price, so that [`Self::replace`] responds to an
    /// [`Escalation`] by offering more, until it fails with [`PlanError::AboveMaxFee`].
    fn has_fee_market(&self) -> bool {
        false
    }

    /// Like [`Self::is_underpriced`], for the combined fee rate of unsigned transactions that
    /// confirm together, such as a CPFP child and its ancestors.
    fn is_package_underpriced(
        &self,
        _network: Network,
        _package: &[&Bytes],
        _tx_params: &TxParams,
    ) -> Option<bool> {
        None
    }

    /// Returns the current fee for a sweep with this many inputs. `None` on overflow, or if the
    /// network has no sweeps. On networks with gas, it is a lower bound of [`Self::simulated_fee`].
    fn sweep_fee(&self, key: &ActiveKey, inputs: usize, tx_params: &TxParams) -> Option<Amount>;

    /// Returns the current fee for a token transfer, or any other transfer that uses gas, given the
    /// `gas` of its [`Estimate`]. `None` on overflow, or if the network has no such transfers.
    fn simulated_fee(&self, _gas: u64, _tx_params: &TxParams) -> Option<Amount> {
        None
    }

    /// Returns the unsigned form of a signed transaction, on networks where a transaction names its
    /// transfer. One that the log has lost can then be booked.
    fn named_attempt(&self, _raw: &Bytes) -> Option<Bytes> {
        None
    }

    /// Returns how much of the native asset a sweep or rotation transfer leaves at its address.
    fn sweep_remainder(&self) -> Amount {
        Amount::ZERO
    }

    /// Returns the maximum number of UTXOs in a sweep, or 1 on account-based networks.
    fn max_sweep_inputs(&self, _key: &ActiveKey) -> usize {
        1
    }

    /// Returns `utxos` without those whose tokens don't fit in one output with the preceding ones.
    fn combinable<'a>(&self, _tokens: &Tokens, utxos: Vec<&'a Utxo>) -> Vec<&'a Utxo> {
        utxos
    }
}

/// A network's current fee parameters, as reported by its node.
///
/// The content is opaque JSON that only the network's family interprets. A dishonest node can do no
/// harm through it, because signers check the resulting transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TxParams {
    json: Result<String, PlanError>,
    escalation: Option<Escalation>,
}

impl TxParams {
    /// Wraps a family's own parameters, such as
    /// [`BitcoinTxParams`](crate::bitcoin::BitcoinTxParams). If serialization fails, the error is
    /// reported when planning.
    pub fn new(fees: &impl Serialize) -> Self {
        Self { json: serde_json::to_string(fees).map_err(invalid_params), escalation: None }
    }

    /// Adds the evidence that these fees are too low for the transfer that is being replaced.
    #[must_use]
    pub fn with_escalation(self, escalation: Option<Escalation>) -> Self {
        Self { escalation, ..self }
    }

    /// Returns what [`Self::with_escalation`] added.
    pub const fn escalation(&self) -> Option<Escalation> {
        self.escalation
    }

    /// Deserializes the family's own parameters.
    pub(crate) fn read<T: DeserializeOwned>(&self) -> Result<T, PlanError> {
        let json = self.json.as_deref().map_err(PlanError::clone)?;
        serde_json::from_str(json).map_err(invalid_params)
    }
}

fn invalid_params(error: serde_json::Error) -> PlanError {
    PlanError::NotYet(reasons::plan_node_params_invalid().with_diagnostic(error))
}

/// The result of simulating a payment on a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Estimate {
    /// The payment would succeed.
    Succeeds {
        /// The gas that it may need, or 0 on networks without gas. On EVM networks and Tron, this
        /// allows for balances that are emptied before inclusion.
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
            Self::Fails { reason } => {
                Err(PlanError::WouldFail(reasons::plan_simulation_failed(reason)))
            }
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
    /// Cancellations of the account's earlier withdrawals. This withdrawal must spend an output of
    /// each, so if the server faked a cancellation, the withdrawal is invalid and the recipient
    /// can't be paid twice.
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
        let unknown =
            || Refusal::new(ErrorCode::WalletState, reasons::transaction_wallet_missing(wallet));
        let active_wallet = state.wallets.get(&wallet).ok_or_else(unknown)?.active()?;
        let key = state.keys.get(&active_wallet.key).ok_or_else(unknown)?.active()?;
        let members = request.withdrawals().iter().map(|withdrawal| withdrawal.account);
        let spend_next = members
            .chain(request.intent.account)
            .flat_map(|account| state.cancellations.required_parents(account, wallet))
            .collect();
        let mut funds = active_wallet.funds.for_transfer(request, &spend_next)?;
        state.cancellations.leave_for_others(&mut funds, request, &spend_next);
        // A sweep pays from another address, and a submission is what the reserve is for.
        let reserve = |asset| match request.submits() {
            None if !request.is_sweep() => strongroom_domain::gas_reserve(state, wallet, asset),
            None | Some(_) => Amount::ZERO,
        };
        let native = active_wallet.network.native_asset();
        if let Funds::Balance(balance) = &mut funds {
            balance.set_aside(native, reserve(native));
        }
        let total = |asset| match &funds {
            Funds::Utxos(utxos) if request.is_automatic() => utxos.free.sum(asset),
            Funds::Balance(balance) if request.is_automatic() => {
                balance.at(request.sender()).balance_in(asset).amount
            }
            Funds::Balance(_) | Funds::Utxos(_) => {
                active_wallet.funds.total(asset).saturating_sub(reserve(asset))
            }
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
    pub(crate) fn check_balances(&self, request: &TransferRequest) -> Result<(), PlanError> {
        let balance = self.funds.balance()?;
        for (asset, needed) in request.intent.to_reserve()? {
            let own_pays = request.omnibus_pays_fee() && asset.is_native();
            let path = if own_pays { AddressPath::OMNIBUS } else { request.sender() };
            let free = balance.at(path).balance_in(asset).free();
            if needed > free {
                let total = self.total.get(&asset).copied().unwrap_or_default();
                let reason = reasons::plan_balance_insufficient(
                    asset.amount(needed),
                    asset.amount(free),
                    asset.amount(total),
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

/// The UTXOs that a withdrawal or sweep can spend.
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

    /// Returns one free output of each transaction in `needed`. The transfer must spend all of
    /// them.
    pub(crate) fn needed_utxos(&self) -> Result<Vec<Utxo>, PlanError> {
        let free_output = |id: &&Txid| {
            let utxo = self.free.iter().find(|utxo| utxo.outpoint.txid == **id).cloned();
            utxo.ok_or_else(|| PlanError::NotYet(reasons::plan_cancellation_output_unavailable(id)))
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
    /// The fee limit for the next attempt: the max fee and any subsidy, minus what earlier attempts
    /// may have cost.
    pub max_fee: Amount,
}

impl<'a> StuckTransfer<'a> {
    /// Returns whether a fee increase comes out of the payment rather than the change.
    pub(crate) fn subtracts_fee(&self) -> bool {
        let request = &self.attempts.request;
        request.intent.subtract_fee && !request.is_all_change()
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
            return Err(PlanError::NotYet(reasons::plan_cpfp_unsupported()));
        }
        Ok(self.returns.is_some())
    }

    /// Returns the nonce reserved for the transfer, which every attempt uses.
    pub(crate) fn nonce(&self, context: &WalletContext<'_>) -> Result<u64, PlanError> {
        match context.active_wallet.funds.spends(self.attempts.request.intent.transfer)? {
            Spends::AccountNonce(nonce) => Ok(nonce),
            Spends::Utxos(_) | Spends::Balance => {
                Err(PlanError::NotYet(reasons::plan_nothing_to_replace()))
            }
        }
    }

    /// Parses the signed attempts, and the current one unless it is empty.
    pub(crate) fn earlier<T, E: Error>(
        &self,
        parse: impl Fn(&[u8]) -> Result<T, E>,
    ) -> Result<Vec<T>, PlanError> {
        let signed = self.attempts.complete.values().map(|signed| &signed.authorized);
        let current = Some(&self.attempts.current).filter(|it| !it.unsigned.as_slice().is_empty());
        let attempts = signed.chain(current);
        attempts
            .map(|attempt| {
                parse(attempt.unsigned.as_slice()).map_err(PlanError::replacement_failed)
            })
            .collect()
    }

    /// Returns the latest signed cancellation or CPFP child.
    pub(crate) fn last_return(&self) -> Option<&'a AttemptAuthorized> {
        let last = self.attempts.complete.values().rfind(|signed| signed.returns.is_some());
        last.map(|signed| &signed.authorized)
    }

    /// Returns the latest attempt that makes the payment, on which a replacement is based.
    pub(crate) fn payment(&self) -> Result<&'a AttemptAuthorized, PlanError> {
        let attempts = self.attempts;
        let mut signed = attempts.complete.values().filter(|signed| signed.returns.is_none());
        let last = signed.next_back().map(|signed| &signed.authorized);
        let current = attempts.returns.is_none().then_some(&attempts.current);
        current.or(last).ok_or_else(|| PlanError::NotYet(reasons::plan_nothing_to_replace()))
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
#[error("{}", self.reason())]
pub enum PlanError {
    /// A temporary obstacle. Retry later, for example once change has confirmed.
    NotYet(Reason),
    /// The transfer needs more UTXOs than one transaction can spend.
    TooLarge(Reason),
    /// Current fees exceed the max fee.
    AboveMaxFee(FeeShortfall),
    /// The node expects the payment to fail, for example because the destination rejects it.
    WouldFail(Reason),
    /// All attempts have expired, so there is nothing to cancel.
    Expired,
    /// A permanent failure, which no pending deposit or change can resolve.
    Impossible(Reason),
}

impl PlanError {
    /// Returns the cause, for a state reason, a refusal or a failed transfer's event.
    pub fn reason(&self) -> Reason {
        match self {
            Self::NotYet(reason)
            | Self::TooLarge(reason)
            | Self::AboveMaxFee(FeeShortfall { cause: reason, .. })
            | Self::WouldFail(reason)
            | Self::Impossible(reason) => reason.clone(),
            Self::Expired => reasons::plan_attempts_expired(),
        }
    }

    /// Wraps an unexpected error as a permanent failure. Its message becomes a diagnostic.
    pub fn build_failed(error: impl Error) -> Self {
        Self::Impossible(reasons::plan_build_failed().with_diagnostic(error))
    }

    /// Wraps an unexpected error as a temporary failure, because an earlier attempt can still
    /// confirm.
    pub(crate) fn replacement_failed(error: impl Error) -> Self {
        Self::NotYet(reasons::plan_build_failed().with_diagnostic(error))
    }

    /// Creates a [`Self::AboveMaxFee`] from amounts of the network's native asset. A limit of `fee`
    /// must be enough to confirm.
    pub(crate) fn above_max_fee(network: Network, fee: Amount, max_fee: Amount) -> Self {
        let native = network.native_asset();
        let cause = reasons::plan_above_max_fee(native.amount(fee), native.amount(max_fee));
        Self::AboveMaxFee(FeeShortfall { cause, needed: fee })
    }

    pub(crate) fn invalid_destination(error: AddressError) -> Self {
        Self::Impossible(reasons::plan_destination_invalid().with_diagnostic(error))
    }

    pub(crate) fn out_of_range() -> Self {
        Self::Impossible(reasons::plan_amount_out_of_range())
    }
}

impl From<Refusal> for PlanError {
    fn from(refusal: Refusal) -> Self {
        Self::Impossible(refusal.reason)
    }
}

impl From<TransactionError> for PlanError {
    fn from(error: TransactionError) -> Self {
        match error {
            TransactionError::Check(reason) => Self::Impossible(reason),
            TransactionError::Format { .. } => Self::build_failed(error),
        }
    }
}

/// Lets a withdrawal take a nonce only if its max fee covers twice `base_cost`, the cost of its gas
/// at the current base fee, plus `other_costs`, which include the priority fee.
///
/// Otherwise clients could set max fees that barely suffice, and leave every small rise to the gas
/// station's subsidy. Automatic internal transfers are exempt, because we pay their fees anyway.
pub(crate) fn check_nonce_headroom(
    request: &TransferRequest,
    base_cost: Amount,
    other_costs: Amount,
) -> Result<(), PlanError> {
    let needed = base_cost.saturating_add(base_cost).saturating_add(other_costs);
    let max_fee = request.intent.max_fee;
    if request.is_automatic() || needed <= max_fee {
        return Ok(());
    }
    let native = request.intent.network().native_asset();
    let reason = reasons::plan_max_fee_lacks_headroom(native.amount(max_fee));
    Err(PlanError::AboveMaxFee(FeeShortfall { cause: reason, needed }))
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
        let reason = tx_params.read::<u8>().unwrap_err().reason();
        assert_eq!(reason.code(), "plan_node_params_invalid");
        assert!(reason.diagnostic().unwrap().contains("key must be a string"), "{reason}");
    }
}
