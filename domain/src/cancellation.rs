//! Protects against a server that falsely reports a cancellation as final. The account gets its
//! money back, but readers of the log can't know whether the payment took effect instead. So the
//! account's next payments must spend outputs of the cancellation, and are invalid if it never took
//! effect.
//!
//! Whatever spends these outputs leaves change, which takes their place. This ends when the account
//! has paid as much as it got back, or when no change is left. It works only on networks with UTXOs
//! (decision 0008).
//!
//! A cancellation that observers have attested doesn't rest on the server's word, so the funds that it returns are
//! unrestricted.

use crate::{
    AccountId, Amount, Asset, ErrorCode, Intent, Refusal, State, Txid, WalletId,
    attestation::{Attestations, AttestedFact},
    decision,
    transfer::{Transfer, TransferEvent, TransferRequest},
    wallet::{OutPoint, Utxo, Wallet, tokens_in},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// For each account, the transactions whose outputs its next payment must spend. If another
/// account's payment spends them, that payment's transaction takes their place.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Cancellations(BTreeMap<AccountId, BTreeMap<Txid, Returned>>);

/// Outputs of ours that an account must spend next.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Returned {
    /// The wallet that has the transaction's outputs.
    wallet: WalletId,
    /// What the account has not paid again.
    amount: Amount,
}

/// A transaction of the Bitcoin family that the server reported as final.
struct ConfirmedTransaction<'a> {
    transaction: &'a Txid,
    /// The transactions whose outputs it spent. Also the transfer's other signed transactions,
    /// because this one takes their place if a reorg undid them.
    spent: BTreeSet<&'a Txid>,
    /// The wallet that has its outputs. `None` if none are ours.
    wallet: Option<WalletId>,
    /// Only a batch has more than one.
    accounts: BTreeMap<AccountId, AccountOutcome>,
}

/// What a final transaction did with the money of one account.
#[derive(Clone, Copy, Default)]
struct AccountOutcome {
    max_fee: Amount,
    paid: Amount,
    /// What had counted as paid before a reorg undid it.
    undone: Amount,
    /// What a cancellation gave back to the account.
    returned: Amount,
}

impl<'a> ConfirmedTransaction<'a> {
    /// Returns `None` if the event reports no final transaction, or one that spends no UTXOs.
    fn from_event(
        transfer: &'a Transfer,
        event: &TransferEvent,
        wallets: &'a BTreeMap<WalletId, Wallet>,
    ) -> Option<Self> {
        let (attempt, cpfp, paid, fee) = if let TransferEvent::Confirmed(confirmed) = event {
            (confirmed.attempt, confirmed.cpfp, confirmed.paid, confirmed.fee)
        } else if let TransferEvent::CanceledOnChain(canceled_on_chain) = event {
            (canceled_on_chain.attempt, None, Amount::ZERO, canceled_on_chain.fee)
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
        let leaving = request.intent.leaves(paid, fee).ok()?;
        // If the coins are worth more than what leaves, the rest returns to the wallet as change.
        let has_change =
            |(asset, sum): (&Asset, &Amount)| leaving.get(asset).is_none_or(|amount| sum > amount);
        let change_wallet = reserved.iter().any(has_change).then_some(wallet);
        // The funds of an internal transfer belong to no account.
        let (wallet, paid, returned) = match &request.internal {
            Some(internal) if !is_canceled => (Some(internal.to), Amount::ZERO, Amount::ZERO),
            Some(_) => (change_wallet, Amount::ZERO, Amount::ZERO),
            None if is_canceled => (change_wallet, Amount::ZERO, amount),
            None => (change_wallet, paid, Amount::ZERO),
        };
        let was_paid = attempts.undone.is_some() && request.internal.is_none();
        let signed = attempts.complete.values().map(|attempt| &attempt.signed.transaction);
        let spent = utxos.keys().map(|outpoint| &outpoint.txid);
        let outcome = AccountOutcome {
            // A token's amounts can't be compared with fees.
            max_fee: if asset.is_native() { max_fee } else { Amount::ZERO },
            paid,
            undone: if was_paid { amount } else { Amount::ZERO },
            returned,
        };
        let accounts = if request.is_batch() {
            outcomes_of_batch(request, is_canceled, was_paid)
        } else {
            [(account, outcome)].into()
        };
        Some(Self {
            transaction: decision::transaction_with_change(transfer, attempt, cpfp)?,
            spent: spent.chain(signed).collect(),
            wallet,
            accounts,
        })
    }
}

/// Adds up the payments of a batch by account, because a false cancellation hides that all of them took effect.
fn outcomes_of_batch(
    batch: &TransferRequest,
    is_canceled: bool,
    was_paid: bool,
) -> BTreeMap<AccountId, AccountOutcome> {
    let mut accounts = BTreeMap::<AccountId, AccountOutcome>::new();
    let add = |sum: &mut Amount, amount| *sum = sum.saturating_add(amount);
    for withdrawal in batch.withdrawals() {
        let outcome = accounts.entry(withdrawal.account).or_default();
        add(if is_canceled { &mut outcome.returned } else { &mut outcome.paid }, withdrawal.amount);
        if was_paid {
            add(&mut outcome.undone, withdrawal.amount);
        }
    }
    accounts
}

impl Cancellations {
    /// Updates what accounts must spend after the server reported a transaction as final.
    /// `transfer`, `wallets` and `attestations` are as before the event.
    pub(crate) fn note(
        &mut self,
        transfer: &Transfer,
        event: &TransferEvent,
        wallets: &BTreeMap<WalletId, Wallet>,
        attestations: &Attestations,
    ) {
        let Some(mut new) = ConfirmedTransaction::from_event(transfer, event, wallets) else {
            return;
        };
        // Attestations are recorded only where the policy requires some, and then a cancellation needs all of them.
        if AttestedFact::unpaid(transfer).is_some_and(|fact| !attestations.authors(fact).is_empty())
        {
            for outcome in new.accounts.values_mut() {
                outcome.returned = Amount::ZERO;
            }
        }
        for (account, _) in new.accounts.iter().filter(|(_, outcome)| !outcome.returned.is_zero()) {
            self.0.entry(*account).or_default();
        }
        self.0.retain(|account, returned_by| {
            let mut amount = Amount::ZERO;
            returned_by.retain(|transaction, before| {
                let is_spent = new.spent.contains(transaction);
                if is_spent {
                    amount = amount.saturating_add(before.amount);
                }
                !is_spent
            });
            if let Some(outcome) = new.accounts.get(account) {
                let left = amount.saturating_add(outcome.undone).checked_sub(outcome.paid);
                // An amount up to the max fee isn't worth a payment of its own, so it needn't be paid again.
                let left = left.filter(|left| *left > outcome.max_fee);
                // If two payments were canceled one after the other, at most one took effect. So the
                // larger amount covers both.
                amount = left.unwrap_or_default().max(outcome.returned);
            }
            if let Some(wallet) = new.wallet.filter(|_| !amount.is_zero()) {
                returned_by.insert(new.transaction.clone(), Returned { wallet, amount });
            }
            !returned_by.is_empty()
        });
    }

    /// The transactions whose outputs the account's next payment from this wallet must spend.
    pub fn spent_next(&self, account: AccountId, wallet: WalletId) -> BTreeSet<&Txid> {
        let returned_by = self.0.get(&account).into_iter().flatten();
        let in_wallet = returned_by.filter(|(_, returned)| returned.wallet == wallet);
        in_wallet.map(|(transaction, _)| transaction).collect()
    }
}

/// Returns the outputs that the account must spend first. A retired wallet has only what sweeps left behind, so
/// accounts needn't pay from it.
fn to_spend_first(state: &State, account: AccountId) -> Vec<Returned> {
    let is_retired = |wallet: WalletId| {
        let active_wallet = state.active_wallet(wallet).ok();
        let key =
            active_wallet.and_then(|active_wallet| state.key(active_wallet.key).existing().ok());
        key.is_some_and(|key| key.retired)
    };
    let outputs = state.cancellations.0.get(&account).into_iter().flat_map(BTreeMap::values);
    outputs.copied().filter(|returned| !is_retired(returned.wallet)).collect()
}

/// Refuses a payment from a wallet that has none of the outputs that the account must spend first.
pub(crate) fn check_wallet(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let outputs = to_spend_first(state, intent.account);
    let wallets: BTreeSet<_> = outputs.iter().map(|returned| returned.wallet).collect();
    let Some(other) = wallets.first().filter(|_| !wallets.contains(&intent.wallet)) else {
        return Ok(());
    };
    let reason =
        format!("a payment from wallet {other} was canceled: pay the same amount from it first");
    ErrorCode::Cancellation.refuse(reason)
}

/// Refuses a payment's first attempt unless it spends the outputs of the cancellations whose money
/// it pays.
pub(crate) fn check_utxos(
    state: &State,
    request: &TransferRequest,
    utxos: &[OutPoint],
) -> Result<(), Refusal> {
    if request.internal.is_some() {
        return Ok(());
    }
    let Intent { account, wallet, .. } = request.intent;
    let needed = state.cancellations.spent_next(account, wallet);
    let missing = |id: &&Txid| !utxos.iter().any(|utxo| utxo.txid == **id);
    let Some(id) = needed.into_iter().find(missing) else { return Ok(()) };
    let reason = format!(
        "an earlier payment of this account was canceled: spend an output of {id}, so that this \
         one is invalid if the cancellation never took effect"
    );
    ErrorCode::Cancellation.refuse(reason)
}

/// Refuses to book money away that came back from a cancellation. The account that gets it wouldn't have to spend the
/// cancellation's outputs, so its payment would be valid even if the cancellation was a lie.
pub(crate) fn check_book_transfer(
    state: &State,
    account: AccountId,
    amount: Amount,
) -> Result<(), Refusal> {
    // Held money doesn't count, because its payment may have been signed with other outputs before the cancellation.
    let available = state.active_account(account)?.available();
    let outputs = to_spend_first(state, account);
    let subtract = |rest: Amount, returned: &Returned| rest.checked_sub(returned.amount);
    let bookable = outputs.iter().try_fold(available, subtract).unwrap_or_default();
    if amount <= bookable {
        return Ok(());
    }
    let reason = format!(
        "only {bookable} can be booked, because the rest came back from a canceled payment: pay that out first"
    );
    ErrorCode::Cancellation.refuse(reason)
}
