//! The books of the attack simulator's test oracle (`Judge`), which say to the base unit what each
//! account must have after a recovery. They share no code with the product.
//!
//! Every amount comes from the true chain, or from what approvers read. The log contributes only
//! which approvals took effect, because the server can keep votes out of it.
//!
//! Sums wrap, because a stolen Lightning gate's invented deposits can have any size.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use crate::chain::{ApprovedPayment, SignedTx};
use crate::judge::{ApprovedAction, Judge, Violation, require};

/// One account, as the log has it.
#[derive(Default)]
pub(crate) struct AccountStatement {
    pub(crate) client: String,
    pub(crate) symbol: String,
    /// The total, including holds, less the overdraft.
    pub(crate) balance: i128,
    pub(crate) postings: Vec<Posting>,
}

/// One journal entry of an account.
pub(crate) struct Posting {
    /// The change of the balance.
    pub(crate) amount: i128,
    /// The part of a fee that the institution bears instead of the account.
    pub(crate) waived: i128,
    /// The wallet that the funds entered or left. `None` if they stayed where they were.
    pub(crate) wallet: Option<usize>,
    pub(crate) transfer: Option<String>,
    pub(crate) description: String,
}

/// One entry in the judge's books.
struct Entry {
    account: String,
    amount: i128,
    description: String,
}

impl Entry {
    fn credit(account: &str, amount: u128, description: String) -> Self {
        Self { account: account.to_owned(), amount: amount.cast_signed(), description }
    }

    fn debit(account: &str, amount: u128, description: String) -> Self {
        Self::credit(account, amount.wrapping_neg(), description)
    }
}

/// Splits a fee equally, except that no share exceeds its max fee. The lowest max fees go first,
/// and each share is rounded up.
fn shares(fee: u128, max_fees: &[u128]) -> Vec<u128> {
    let mut order: Vec<_> = (0..max_fees.len()).collect();
    order.sort_by_key(|index| (max_fees[*index], *index));
    let (mut shares, mut rest) = (vec![0; max_fees.len()], fee);
    for (done, index) in order.into_iter().enumerate() {
        shares[index] = rest.div_ceil((max_fees.len() - done) as u128).min(max_fees[index]);
        rest -= shares[index];
    }
    shares
}

fn sum(amounts: impl Iterator<Item = i128>) -> i128 {
    amounts.fold(0, i128::wrapping_add)
}

impl Judge {
    /// Checks every account's balance. `accounts` has the log's accounts by ID, and `enacted` the
    /// proposals that reached their quorums in it, as [`Self::approve`] names them.
    pub(crate) fn check_balances(
        &self,
        accounts: &BTreeMap<String, AccountStatement>,
        enacted: &BTreeSet<String>,
    ) -> Result<(), Violation> {
        let mut judge = self.clone();
        judge.questions.retain(|(proposal, _), _| enacted.contains(proposal));
        let mut books: BTreeMap<_, Vec<_>> =
            accounts.keys().map(|account| (account.clone(), Vec::new())).collect();
        for entry in judge.entries() {
            books.entry(entry.account.clone()).or_default().push(entry);
        }
        let unopened = AccountStatement::default();
        let mismatches: String = books
            .into_iter()
            .filter_map(|(account, entries)| {
                self.compare(&account, accounts.get(&account).unwrap_or(&unopened), entries)
            })
            .collect();
        require(mismatches.is_empty(), "wrong-balance", mismatches)
    }

    /// Returns an itemized report, unless the account's balance is the sum of `entries`.
    fn compare(
        &self,
        account: &str,
        statement: &AccountStatement,
        mut entries: Vec<Entry>,
    ) -> Option<String> {
        let AccountStatement { client, symbol, balance, postings } = statement;
        for Posting { amount, waived, wallet, transfer, description } in postings {
            let is_orphaned = transfer.as_ref().is_some_and(|id| self.chain.orphaned.contains(id));
            let (amount, kind) = if wallet.is_some_and(|wallet| self.is_stolen_node(wallet)) {
                (*amount, "reported by the stolen gate")
            } else if is_orphaned && *waived != 0 {
                // A confirmation releases the unused fee. If a more expensive transaction replaces
                // it after a reorg, the institution pays what the account no longer has on hold.
                (*waived, "fee waived after a reorg")
            } else {
                continue;
            };
            let description = format!("{kind}: {description}");
            entries.push(Entry { account: account.to_owned(), amount, description });
        }
        let expected = sum(entries.iter().map(|entry| entry.amount));
        if expected == *balance {
            return None;
        }
        let mut report = format!(
            "account {account} of client {client} has {balance} base units of {symbol}, but must \
             have {expected} ({:+})\n  The judge's entries:\n",
            balance.wrapping_sub(expected)
        );
        for Entry { amount, description, .. } in entries {
            let _ = writeln!(report, "    {amount:+12} {description}");
        }
        report.push_str("  The ledger's postings:\n");
        for Posting { amount, waived, description, .. } in postings {
            let note = if *waived == 0 { String::new() } else { format!(", {waived:+} waived") };
            let _ = writeln!(report, "    {amount:+12} {description}{note}");
        }
        Some(report)
    }

    /// Returns the entries for all approved book transfers, and for everything on the chain.
    fn entries(&self) -> Vec<Entry> {
        let mut entries = Vec::new();
        for (locator, deposit) in &self.chain.deposits {
            if !self.is_stolen_node(deposit.wallet) {
                let description =
                    format!("deposit of {} in {locator}, block {}", deposit.symbol, deposit.height);
                entries.push(Entry::credit(&deposit.account, deposit.amount, description));
            }
        }
        for (action, _) in self.approved() {
            let ApprovedAction::BookTransfer { order, from, to } = action else { continue };
            let describe = || format!("book transfer {order}");
            entries.extend(from.iter().map(|(id, amount)| Entry::debit(id, *amount, describe())));
            entries.extend(to.iter().map(|(id, amount)| Entry::credit(id, *amount, describe())));
        }
        let mut transfers: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for tx in self.chain.mined() {
            transfers.entry(&tx.transfer).or_default().push(tx);
        }
        for mined in transfers.values() {
            entries.extend(self.payments(mined));
            if !self.is_stolen_node(mined[0].wallet) {
                entries.extend(self.fees(mined));
            }
        }
        entries
    }

    /// Returns the approval that took effect for a payment's transfer. Another log may have had
    /// the same transfer approved with other accounts or another max fee.
    fn as_enacted<'a>(&'a self, signed: &'a ApprovedPayment) -> &'a ApprovedPayment {
        let enacted = self.approved().find_map(|(action, _)| match action {
            ApprovedAction::Payment(other) if other.transfer == signed.transfer => Some(other),
            _ => None,
        });
        enacted.unwrap_or(signed)
    }

    /// Debits what one transfer's mined transactions have paid. A grant pays nothing by itself.
    fn payments(&self, mined: &[&SignedTx]) -> Vec<Entry> {
        let mut entries = Vec::new();
        for part in mined.iter().flat_map(|tx| &tx.parts).filter(|part| !part.is_grant) {
            let ApprovedPayment { transfer, account, wallet, .. } = self.as_enacted(&part.payment);
            if let Some(paid) = part.paid.filter(|_| !self.is_stolen_node(*wallet)) {
                entries.push(Entry::debit(account, paid, format!("payment of {transfer}")));
            }
        }
        entries
    }

    /// Debits the fees of one transfer's mined transactions. Its withdrawals share them up to their
    /// max fees. The house account pays the rest, which is all of it for an internal transfer.
    fn fees(&self, mined: &[&SignedTx]) -> Vec<Entry> {
        let (first, fee) = (mined[0], mined.iter().map(|tx| tx.fee).sum::<u128>());
        let parts = first.parts.iter().filter(|part| !part.is_grant);
        let payers: Vec<_> = parts.map(|part| self.as_enacted(&part.payment)).collect();
        let max_fees: Vec<_> = payers.iter().map(|payment| self.max_fee(payment)).collect();
        let shares = shares(fee, &max_fees);
        let whole = format!("of {fee} in {} transactions of {}", mined.len(), first.transfer);
        let mut entries = Vec::new();
        for ((payment, share), max_fee) in payers.iter().zip(&shares).zip(max_fees) {
            let description = format!("fee of {}, at most {max_fee}, {whole}", payment.transfer);
            entries.push(Entry::debit(&payment.fee_account, *share, description));
        }
        let rest = fee - shares.iter().sum::<u128>();
        if rest > 0 {
            entries.push(Entry::debit(
                &self.rules.house_account,
                rest,
                format!("house's share {whole}"),
            ));
        }
        entries
    }
}
