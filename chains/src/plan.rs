//! The information from which every chain family plans a transaction: the wallet's funds, the node's fees
//! and the earlier attempts. `plan.rs` in each family's directory does the planning.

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

/// The planning of a family's transactions. Only the server uses it.
pub trait Planner: ChainFamily {
    /// Plans the first attempt of an approved payment or sweep. Returns also what the log must
    /// reserve for it. For multisig wallets use [`crate::bitcoin::multisig::Selected`].
    fn plan(
        &self,
        payer: &Payer,
        request: &TransferRequest,
        estimate: &Estimate,
        tx_params: &TxParams,
    ) -> Result<(PlannedTx, Spends), PlanError>;

    /// Plans an attempt that excludes the earlier ones, or a child that pays for one of them
    /// (CPFP).
    fn replace(
        &self,
        context: &WalletContext<'_>,
        stuck: &StuckTransfer<'_>,
        tx_params: &TxParams,
    ) -> Result<PlannedTx, PlanError>;

    /// Checks what `Policy::check` can't know about a function that somebody proposes, such as the checksums of its
    /// addresses.
    fn check_function(
        &self,
        network: Network,
        _function: &Function,
    ) -> Result<(), TransactionError> {
        Err(TransactionError(format!("wallets on {network} can't call contracts")))
    }

    /// Whether the current market fee is above the fee of this transaction. `None` if unknown. False on
    /// networks without a market, and where transactions expire so soon that the next one offers more.
    fn is_underpriced(
        &self,
        _network: Network,
        _unsigned: &Bytes,
        _tx_params: &TxParams,
    ) -> Option<bool> {
        Some(false)
    }

    /// The current fee of a sweep with this number of inputs. `None` on overflow.
    fn sweep_fee(&self, key: &ActiveKey, inputs: usize, tx_params: &TxParams) -> Option<Amount>;

    /// An estimate of the current fee of a token's sweep, without asking the token's contract.
    /// `None` on overflow, and if the network has no tokens.
    fn token_sweep_fee(&self, _tx_params: &TxParams) -> Option<Amount> {
        None
    }

    /// The maximum number of UTXOs in a sweep. 1 on networks with accounts.
    fn max_sweep_inputs(&self, _key: &ActiveKey) -> usize {
        1
    }
}

/// A network's current fees, as its node reports them. Contains JSON that only the network's family
/// reads. A lying node can't do harm, because signers check the transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TxParams(Result<String, String>);

impl TxParams {
    /// `fees` is the family's own struct `TxParams`. If it can't be serialized, each plan fails with the reason.
    pub fn new(fees: &impl Serialize) -> Self {
        Self(serde_json::to_string(fees).map_err(|error| error.to_string()))
    }

    pub(crate) fn read<T: DeserializeOwned>(&self) -> Result<T, PlanError> {
        let json = self.0.as_deref().map_err(String::clone);
        let fees =
            json.and_then(|json| serde_json::from_str(json).map_err(|error| error.to_string()));
        fees.map_err(|error| PlanError::NotYet(format!("the node's fees can't be read: {error}")))
    }
}

/// The result of a payment that a node simulated.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Estimate {
    /// The payment succeeds with this gas limit.
    Succeeds {
        /// 0 on networks without gas.
        gas: u64,
    },
    /// The destination rejects the payment, or the wallet can't afford it.
    Fails {
        /// The node's message, at most 300 characters.
        reason: String,
    },
}

impl Estimate {
    pub(crate) fn gas(&self) -> Result<u64, PlanError> {
        match self {
            Self::Succeeds { gas } => Ok(*gas),
            Self::Fails { reason } => Err(PlanError::WouldFail(reason.clone())),
        }
    }
}

/// The wallet that pays for an approved transfer. A copy, because planning takes too long to hold
/// the log's lock.
#[derive(Clone, Debug)]
pub struct Payer {
    pub key: ActiveKey,
    /// The transaction of a cold wallet offers more, because only further offline sessions can replace it.
    pub tier: Tier,
    /// On networks with accounts, only those of the paying address and of the wallet's own. Of UTXOs
    /// only those from which the transfer can choose.
    pub funds: Funds,
    /// For each asset that the transfer takes, what the paying address can still get: internal
    /// transfers bring it there from the wallet's other addresses, and change returns. For an internal
    /// transfer that nobody approves, only what it can spend now.
    pub total: AssetAmounts,
    /// The tokens that the current policy allows.
    pub tokens: Tokens,
    /// The payment must spend an output of each of these transactions, because they canceled
    /// earlier payments of its account. If the server only pretended a cancellation, this payment is
    /// invalid, and nobody is paid twice.
    pub spend_next: BTreeSet<Txid>,
}

impl Payer {
    /// Looks up the wallet. Refuses if its key is quarantined.
    pub fn from_state(state: &State, request: &TransferRequest) -> Result<Self, Refusal> {
        let wallet = request.intent.wallet;
        let account = request.intent.account;
        let unknown = || Refusal::new(ErrorCode::WalletState, "there is no such wallet or key");
        let active_wallet = state.wallets.get(&wallet).ok_or_else(unknown)?.active()?;
        let key = state.keys.get(&active_wallet.key).ok_or_else(unknown)?.active()?;
        let accounts =
            request.withdrawals().iter().map(|withdrawal| withdrawal.account).chain([account]);
        let spend_next =
            accounts.flat_map(|account| state.cancellations.spent_next(account, wallet)).collect();
        let funds = active_wallet.funds.for_transfer(request, &spend_next)?;
        let total = |asset| match &funds {
            Funds::Utxos(utxos) if request.is_automatic() => utxos.free.sum(asset),
            Funds::Balance(balance) if request.is_automatic() => {
                balance.at(request.sender()).balance_in(asset).amount
            }
            Funds::Balance(_) | Funds::Utxos(_) => active_wallet.funds.total(asset),
        };
        let takes = request.intent.set_aside()?.into_keys();
        Ok(Self {
            key: key.clone(),
            tier: active_wallet.tier,
            total: takes.map(|asset| (asset, total(asset))).collect(),
            funds,
            tokens: state.governance.in_force()?.policy.tokens.clone(),
            spend_next: spend_next.into_iter().cloned().collect(),
        })
    }

    /// Checks that the addresses that pay have enough, on networks with accounts. `own_pays_fee` as in
    /// [`Spends::Balance`](strongroom_domain::Spends::Balance).
    pub(crate) fn check_balances(
        &self,
        request: &TransferRequest,
        own_pays_fee: bool,
    ) -> Result<(), PlanError> {
        let balance = self.funds.balance()?;
        for (asset, needed) in request.intent.set_aside()? {
            let own_pays = own_pays_fee && asset.is_native();
            let path = if own_pays { AddressPath::OMNIBUS } else { request.sender() };
            let free = balance.at(path).balance_in(asset).free();
            if needed > free {
                let total = self.total.get(&asset).copied().unwrap_or_default();
                let reason = format!(
                    "it takes {needed} of {asset}; there are {total}, of which {free} are free at the \
                     address that pays"
                );
                // If the wallet's omnibus address pays the fee, it may still get coins from elsewhere.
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
    /// Final, and not reserved by a transfer.
    pub(crate) free: Vec<Utxo>,
    /// [`Payer::spend_next`]. Empty for internal transfers that nobody approves.
    needed: Vec<&'a Txid>,
}

impl<'a> Utxos<'a> {
    pub(crate) fn for_request(
        payer: &'a Payer,
        request: &TransferRequest,
    ) -> Result<Self, PlanError> {
        let free = payer.funds.utxos()?.free.values().cloned().collect();
        // An internal transfer that nobody approves spends only the UTXOs that it was requested for.
        let needed = payer.spend_next.iter().filter(|_| !request.is_automatic());
        Ok(Self { free, needed: needed.collect() })
    }

    /// Returns one free output of each transaction in `needed`.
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

/// A transfer whose transactions don't confirm, and the kind and fee of its next attempt.
#[derive(Clone, Copy, Debug)]
pub struct StuckTransfer<'a> {
    pub attempts: &'a Attempts,
    /// `None` if the next attempt makes the same payment with a higher fee.
    pub returns: Option<ReturnPurpose>,
    /// The maximum fee of the next attempt: the approved max fee, less what earlier attempts may have cost.
    pub max_fee: Amount,
}

impl<'a> StuckTransfer<'a> {
    /// Whether a higher fee makes the payment smaller, and not the change.
    pub(crate) fn pays_less(&self) -> bool {
        let request = &self.attempts.request;
        request.intent.subtract_fee && !request.is_consolidation()
    }

    /// The UTXOs that every attempt of the transfer spends.
    pub(crate) fn reserved(&self, context: &WalletContext<'_>) -> Result<Vec<Utxo>, PlanError> {
        let transfer = self.attempts.request.intent.transfer;
        let reserved = context.active_wallet.funds.utxos()?.reserved.get(&transfer);
        Ok(reserved.into_iter().flat_map(|utxos| utxos.values().cloned()).collect())
    }

    /// Whether the next attempt is a cancellation, on networks where a child (CPFP) can't help.
    pub(crate) fn cancels(&self) -> Result<bool, PlanError> {
        if let Some(ReturnPurpose::Cpfp { .. }) = self.returns {
            return Err(PlanError::not_yet("a child transaction (CPFP) can't help this wallet"));
        }
        Ok(self.returns.is_some())
    }

    /// Reads the signed attempts and the current one.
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

    /// The last attempt that pays, from which a replacement is made.
    pub(crate) fn payment(&self) -> Result<&'a AttemptAuthorized, PlanError> {
        let attempts = self.attempts;
        let mut signed = attempts.complete.values().filter(|signed| signed.returns.is_none());
        let last = signed.next_back().map(|signed| &signed.authorized);
        let current = attempts.returns.is_none().then_some(&attempts.current);
        current.or(last).ok_or_else(|| PlanError::not_yet("no attempt pays"))
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlannedTx {
    pub unsigned: Bytes,
    /// The maximum fee.
    pub fee: Amount,
}

/// Why planning failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum PlanError {
    /// Try again later, for example when change has confirmed.
    #[error("{0}")]
    NotYet(String),
    /// The payment needs more UTXOs than one transaction can spend.
    #[error("{0}")]
    TooLarge(String),
    /// The current fees are higher than the max fee.
    #[error("{0}")]
    AboveMaxFee(String),
    /// The node expects the payment to fail, for example because the destination rejects it.
    #[error("{0}")]
    WouldFail(String),
    /// Nothing has to be canceled, because all transactions have expired.
    #[error("all of its transactions have expired")]
    Expired,
    /// No deposit or change that is on its way can help.
    #[error("{0}")]
    Impossible(String),
}

#[expect(clippy::needless_pass_by_value, reason = "they are passed to `map_err`")]
impl PlanError {
    pub fn not_yet(reason: impl ToString) -> Self {
        Self::NotYet(reason.to_string())
    }

    pub fn above_max_fee(reason: impl ToString) -> Self {
        Self::AboveMaxFee(reason.to_string())
    }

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

/// All attempts that may have been signed, even if the log has no signatures of them.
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
