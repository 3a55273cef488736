//! Prevents a double payment when a compromised server falsely reports a cancellation as confirmed.
//!
//! A *cancellation* double-spends a payment's UTXOs back to the wallet, and the account is then
//! refunded. But signers have no chain access, so they can't tell whether the payment confirmed
//! instead. The account's next withdrawals must therefore spend an output of the cancellation,
//! which makes them invalid if it never confirmed.
//!
//! The requirement passes to the change of whichever transaction spends those outputs. It ends when
//! the account has paid out as much as it was refunded, or when no change is left. This works only
//! on UTXO networks (decision 0008).
//!
//! If observers (independent services with their own nodes) have attested to a cancellation, it
//! doesn't rely on the server's report, so its refund is unrestricted.

use super::{
    intent::Intent,
    transfer::{Transfer, TransferEvent, TransferRequest},
};
use crate::aggregates::{
    assurance::attestation::{Attestations, AttestedFact},
    ledger::wallet::{Funds, Utxo, Wallet, tokens_in},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{AccountId, Amount, Asset, Txid, WalletId};

/// For each account, the transactions whose outputs its next withdrawal must spend.
///
/// If another account's withdrawal spends those outputs, that withdrawal's transaction replaces
/// them here.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Cancellations(BTreeMap<AccountId, BTreeMap<Txid, Returned>>);

/// A refund: the amount that a cancellation returned to an account, tied to the outputs of one
/// transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Returned {
    /// The wallet that owns the transaction's outputs.
    pub(crate) wallet: WalletId,
    /// The part of the refund that the account has not yet paid out again.
    pub(crate) amount: Amount,
}

/// A UTXO transaction that the server reported as confirmed.
struct ConfirmedTransaction<'a> {
    transaction: &'a Txid,
    /// The transactions whose outputs it spent. Also includes the transfer's other signed
    /// transactions, because this one replaces them if a reorg reverted them.
    spent: BTreeSet<&'a Txid>,
    /// The wallet that owns its outputs, or `None` if none are ours.
    wallet: Option<WalletId>,
    /// The effect on each account. Only a batch has more than one.
    accounts: BTreeMap<AccountId, AccountOutcome>,
}

/// The effect of a confirmed transaction on one account.
#[derive(Clone, Copy, Default)]
struct AccountOutcome {
    /// The largest remainder that is written off instead of being tracked further.
    max_fee: Amount,
    paid: Amount,
    /// The amount that had counted as paid until a reorg reverted it.
    undone: Amount,
    /// The amount that a cancellation refunded to the account.
    refunded: Amount,
}

impl<'a> ConfirmedTransaction<'a> {
    /// Returns `None` unless the event confirms a payment or a cancellation that spends UTXOs.
    ///
    /// The kind of transfer determines which wallet inherits the requirement:
    ///
    /// - A withdrawal or a batch pays an external address, so it has no `kind.receiver()`. The
    ///   requirement passes to its change.
    /// - An *internal* transfer pays one of our own wallets, its `kind.receiver()`. The requirement
    ///   follows the funds there, or passes to the change if the transfer was canceled. It is
    ///   either a refill, which needs approval, or *automatic*, which means that it needs none.
    /// - A *rebalance* is the automatic transfer that moves excess funds to a colder wallet. If it
    ///   leaves change, the requirement stays with the change. Otherwise the account could withdraw
    ///   only from the colder wallet.
    fn from_event(
        transfer: &'a Transfer,
        event: &TransferEvent,
        wallets: &'a BTreeMap<WalletId, Wallet>,
    ) -> Option<Self> {
        let (attempt, paid, fee) = if let TransferEvent::Confirmed(confirmed) = event {
            (confirmed.last_attempt(), confirmed.paid, confirmed.fee)
        } else if let TransferEvent::CanceledOnChain(canceled_on_chain) = event {
            (canceled_on_chain.attempt, Amount::ZERO, canceled_on_chain.fee)
        } else {
            return None;
        };
        let is_canceled = matches!(event, TransferEvent::CanceledOnChain(_));
        let attempts = transfer.attempts()?;
        let request = &attempts.request;
        let Intent { transfer: id, account, wallet, asset, amount, max_fee, .. } = request.intent;
        let utxos = wallets.get(&wallet)?.active().ok()?.funds.utxos().ok()?.reserved.get(&id)?;
        let add = |sum: Amount, utxo: &Utxo| sum.checked_add(utxo.amount);
        let mut reserved = tokens_in(utxos.values());
        reserved
            .insert(asset.network().native_asset(), utxos.values().try_fold(Amount::ZERO, add)?);
        let leaving = request.intent.outflows(paid, fee).ok()?;
        // Whatever the inputs hold beyond the payment and the fee returns to the wallet as change.
        let has_leftover =
            |(asset, sum): (&Asset, &Amount)| leaving.get(asset).is_none_or(|amount| sum > amount);
        let change_wallet = reserved.iter().any(has_leftover).then_some(wallet);
        // `request.has_change()` means only that this kind of transfer may have change, and the
        // only automatic kind that may is a rebalance. Any tokens in its inputs go to the receiver
        // too, although `leaving` omits them, so only a leftover of `asset` (here always the native
        // asset) is change.
        let is_rebalance_with_change = request.is_automatic()
            && request.has_change()
            && reserved.get_key_value(&asset).is_some_and(has_leftover);
        // Find the wallet that inherits the requirement, and what the account paid or was refunded.
        // The funds of an internal transfer belong to no account, so both are zero for it.
        let (wallet, paid, refunded) = match request.kind.receiver() {
            Some(to) if !is_canceled && !is_rebalance_with_change => {
                (Some(to), Amount::ZERO, Amount::ZERO)
            }
            // A canceled internal transfer, or a rebalance with change.
            Some(_) => (change_wallet, Amount::ZERO, Amount::ZERO),
            None if is_canceled => (change_wallet, Amount::ZERO, amount),
            None => (change_wallet, paid, Amount::ZERO),
        };
        let was_paid = attempts.undone.is_some() && !request.is_internal();
        let signed = attempts.complete.values().map(|attempt| &attempt.signed.transaction);
        let spent = utxos.keys().map(|outpoint| &outpoint.txid);
        let outcome = AccountOutcome {
            // Token amounts can't be compared with fees, which are in the native asset.
            max_fee: if asset.is_native() { max_fee } else { Amount::ZERO },
            paid,
            undone: if was_paid { amount } else { Amount::ZERO },
            refunded,
        };
        let accounts = match account {
            Some(account) => [(account, outcome)].into(),
            None => outcomes_of_batch(request, is_canceled, was_paid),
        };
        Some(Self {
            transaction: attempts.txid(attempt)?,
            spent: spent.chain(signed).collect(),
            wallet,
            accounts,
        })
    }
}

/// Sums a batch's payments by account, because a false cancellation would hide all of them at once.
fn outcomes_of_batch(
    batch: &TransferRequest,
    is_canceled: bool,
    was_paid: bool,
) -> BTreeMap<AccountId, AccountOutcome> {
    let mut accounts = BTreeMap::<AccountId, AccountOutcome>::new();
    let add = |sum: &mut Amount, amount| *sum = sum.saturating_add(amount);
    for withdrawal in batch.withdrawals() {
        let outcome = accounts.entry(withdrawal.account).or_default();
        add(if is_canceled { &mut outcome.refunded } else { &mut outcome.paid }, withdrawal.amount);
        if was_paid {
            add(&mut outcome.undone, withdrawal.amount);
        }
    }
    accounts
}

impl Cancellations {
    /// Returns the refunds that `account` has yet to spend, in any wallet.
    pub(crate) fn refunds(&self, account: AccountId) -> impl Iterator<Item = &Returned> {
        self.0.get(&account).into_iter().flat_map(BTreeMap::values)
    }

    /// Updates what each account must spend, if `event` confirms a payment or a cancellation.
    ///
    /// `transfer`, `wallets` and `attestations` must be in their state before the event.
    pub(crate) fn track(
        &mut self,
        transfer: &Transfer,
        event: &TransferEvent,
        wallets: &BTreeMap<WalletId, Wallet>,
        attestations: &Attestations,
    ) {
        let Some(mut new) = ConfirmedTransaction::from_event(transfer, event, wallets) else {
            return;
        };
        // An attested cancellation really happened, so its refund needs no tracking. There is no
        // need to count the attestations here. The log records one only if the policy requires
        // observers for this transfer, and in that case `rules/assurance/evidence.rs` has refused
        // the cancellation until enough observers, or compliance officers in their place, attested.
        let fact = transfer.request().map(|request| AttestedFact::Outcome(request.intent.transfer));
        if fact.is_some_and(|fact| !attestations.authors(fact).is_empty()) {
            for outcome in new.accounts.values_mut() {
                outcome.refunded = Amount::ZERO;
            }
        }
        for (account, _) in new.accounts.iter().filter(|(_, outcome)| !outcome.refunded.is_zero()) {
            self.0.entry(*account).or_default();
        }
        self.0.retain(|account, refunds| {
            let mut amount = Amount::ZERO;
            refunds.retain(|transaction, before| {
                let is_spent = new.spent.contains(transaction);
                if is_spent {
                    amount = amount.saturating_add(before.amount);
                }
                !is_spent
            });
            if let Some(outcome) = new.accounts.get(account) {
                let left = amount.saturating_add(outcome.undone).checked_sub(outcome.paid);
                // A remainder up to the max fee isn't worth a separate withdrawal, so stop tracking
                // it.
                let left = left.filter(|left| *left > outcome.max_fee);
                // If two withdrawals were canceled in a row, at most one of them took effect, so
                // the larger amount covers both.
                amount = left.unwrap_or_default().max(outcome.refunded);
            }
            if let Some(wallet) = new.wallet.filter(|_| !amount.is_zero()) {
                refunds.insert(new.transaction.clone(), Returned { wallet, amount });
            }
            !refunds.is_empty()
        });
    }

    /// Returns whether some account's next withdrawal must spend an output of `transaction`.
    pub(crate) fn is_required_parent(&self, transaction: &Txid) -> bool {
        self.0.values().any(|refunds| refunds.contains_key(transaction))
    }

    /// Removes the UTXOs that other accounts must spend from a transfer's `candidates`, if another
    /// one amply covers it. Otherwise a busy wallet could keep those accounts waiting indefinitely.
    ///
    /// `own` is the transfer's own [`Self::required_parents`].
    pub fn leave_for_others(
        &self,
        candidates: &mut Funds,
        request: &TransferRequest,
        own: &BTreeSet<&Txid>,
    ) {
        let Funds::Utxos(utxos) = candidates else { return };
        if self.0.is_empty() || request.is_automatic() || !request.intent.asset.is_native() {
            return;
        }
        let (required, rest): (Vec<Utxo>, Vec<Utxo>) =
            utxos.free.values().cloned().partition(|utxo| {
                self.is_required_parent(&utxo.outpoint.txid) && !own.contains(&utxo.outpoint.txid)
            });
        // Twice the cost leaves valid change on every network.
        let cost = request.intent.amount.saturating_add(request.intent.max_fee);
        let ample = cost.saturating_add(cost);
        if rest.iter().any(|utxo| utxo.tokens.is_empty() && utxo.amount >= ample) {
            for utxo in &required {
                utxos.free.remove(&utxo.outpoint);
            }
        }
    }

    /// Returns the required parents of the account's next withdrawal from `wallet`: it must spend
    /// an output of each of these transactions.
    pub fn required_parents(&self, account: AccountId, wallet: WalletId) -> BTreeSet<&Txid> {
        let refunds = self.0.get(&account).into_iter().flatten();
        let in_wallet = refunds.filter(|(_, refund)| refund.wallet == wallet);
        in_wallet.map(|(transaction, _)| transaction).collect()
    }
}
