//! Funded wallets, and the steps that drive a withdrawal from its request to its final state.

use serde_json::{Value, json};
use strongroom_api_types::objects::{Account, Transaction};
use strongroom_api_types::{AttemptRow, TransactionDetails};
use strongroom_domain::Network;

use super::{Deployment, Staff};
use crate::journey::{CustodyAccount, Withdrawal, amounts};

/// How far an attempt has come.
#[derive(Clone, Copy, Debug)]
pub enum AttemptStage {
    /// Signers may sign it.
    Authorized,
    /// The log has its signed transaction.
    Signed,
    /// A node has accepted it.
    Broadcast,
}

impl CustodyAccount {
    /// Returns a withdrawal from this account, with the network's default max fee.
    pub fn withdrawal(&self, destination: &str, amount: u128) -> Withdrawal {
        let (_, _, max_fee) = amounts(self.network);
        Withdrawal { custody: self.clone(), destination: destination.to_owned(), amount, max_fee }
    }
}

impl Withdrawal {
    /// Returns a copy with another amount, in base units.
    #[must_use]
    pub fn with_amount(&self, amount: u128) -> Self {
        Self { amount, ..self.clone() }
    }

    /// Returns a copy with a fraction of the amount, so that one deposit covers many withdrawals.
    #[must_use]
    pub fn divided_by(&self, divisor: u128) -> Self {
        self.with_amount(self.amount / divisor)
    }

    /// Returns a copy with another max fee, in base units.
    #[must_use]
    pub fn with_max_fee(&self, max_fee: u128) -> Self {
        Self { max_fee, ..self.clone() }
    }
}

impl Deployment {
    /// Adds a new external address to the allowlist, and returns it.
    pub fn allowlisted_address(&self, network: Network) -> String {
        self.allowlisted_addresses(network, 1).remove(0)
    }

    /// Adds new external addresses to the allowlist in a single policy change, and returns them.
    pub fn allowlisted_addresses(&self, network: Network, count: usize) -> Vec<String> {
        let entries: Vec<_> =
            (0..count).map(|_| (network, self.external_address(network))).collect();
        self.staff.allow(&entries);
        entries.into_iter().map(|(_, address)| address).collect()
    }

    /// Creates a hot wallet with one account, and credits it with this many deposits of the default
    /// size (see [`amounts`]). On a UTXO network, each deposit is a separate UTXO.
    pub fn funded_wallet(&self, network: Network, deposits: usize) -> CustodyAccount {
        let custody = self.staff.open_account(network);
        for _ in 0..deposits {
            self.deposit(&custody, amounts(network).0);
        }
        custody
    }

    /// Returns a withdrawal of the default amount from a new [funded wallet](Self::funded_wallet)
    /// to a new allowlisted address. It hasn't been requested yet, and the caller may request it
    /// repeatedly.
    pub fn prepare_withdrawal(&self, network: Network, deposits: usize) -> Withdrawal {
        let [withdrawal] = self.prepare_withdrawals(network, deposits);
        withdrawal
    }

    /// Like [`Self::prepare_withdrawal`], for `N` withdrawals from one account to distinct
    /// addresses.
    pub fn prepare_withdrawals<const N: usize>(
        &self,
        network: Network,
        deposits: usize,
    ) -> [Withdrawal; N] {
        let destinations = self.allowlisted_addresses(network, N);
        let custody = self.funded_wallet(network, deposits);
        std::array::from_fn(|index| custody.withdrawal(&destinations[index], amounts(network).1))
    }

    /// Completes a withdrawal, and returns the IDs of the signers that signed it.
    pub fn withdraw_and_list_signers(&self, withdrawal: &Withdrawal) -> Vec<String> {
        let details = self.withdraw(withdrawal);
        let signed = details.attempts.iter().rfind(|attempt| attempt.raw.is_some());
        signed.expect("a signed attempt").signers.iter().map(ToString::to_string).collect()
    }
}

impl Staff {
    /// Requests and approves a withdrawal without waiting for it to be signed. Returns the
    /// transfer's ID.
    pub fn start_withdrawal(&self, withdrawal: &Withdrawal) -> String {
        self.start_transfer(&self.request(withdrawal))
    }

    /// Like [`Self::start_withdrawal`], for any body of `POST /transactions`.
    pub fn start_transfer(&self, request: &Value) -> String {
        let transaction: Transaction = self.initiator().post("/transactions", request).parse();
        self.approve(&transaction.approval_id.expect("an approval request").to_string());
        transaction.id.to_string()
    }

    /// Proposes and approves a higher max fee for a stuck transfer.
    pub fn raise_max_fee(&self, transfer: &str, max_fee: u128) {
        let action = json!({ "raise_max_fee": { "max_fee": max_fee.to_string() } });
        self.resolve_stuck(transfer, &action);
    }

    /// Proposes and approves the cancellation of a stuck transfer.
    pub fn cancel_stuck(&self, transfer: &str) {
        self.resolve_stuck(transfer, &json!({ "cancel_on_chain": {} }));
    }

    /// Proposes and approves any fee bump or cancellation of a stuck transfer.
    pub fn resolve_stuck(&self, transfer: &str, action: &Value) {
        let path = format!("/transactions/{transfer}/recovery-actions");
        self.post_and_approve(&path, &json!({ "action": action }));
    }

    /// Waits until a transfer's details satisfy `condition`, and returns them.
    pub fn await_transfer(
        &self,
        transfer: &str,
        condition: impl Fn(&TransactionDetails) -> bool,
    ) -> TransactionDetails {
        self.initiator().wait_for(&format!("/transactions/{transfer}/details"), condition)
    }

    /// Waits until an attempt has reached a stage, and returns it. Attempts are numbered from 1.
    pub fn await_attempt(&self, transfer: &str, number: usize, stage: AttemptStage) -> AttemptRow {
        let has_reached = |details: &TransactionDetails| {
            details.attempts.get(number - 1).is_some_and(|attempt| match stage {
                AttemptStage::Authorized => true,
                AttemptStage::Signed => attempt.signed_at.is_some(),
                AttemptStage::Broadcast => attempt.broadcast_at.is_some(),
            })
        };
        self.await_transfer(transfer, has_reached).attempts.remove(number - 1)
    }

    /// Waits until an account's available balance is exactly `amount`.
    pub fn await_available(&self, account: &str, amount: u128) {
        let path = format!("/accounts/{account}");
        self.initiator().wait_for(&path, |account: &Account| account.available.units() == amount);
    }
}

/// Returns the fee in a finished transfer's details, in base units.
pub fn fee_paid(details: &TransactionDetails) -> u128 {
    details.transaction.fee.expect("a finished transfer").units()
}

/// Returns the txid in a signed transfer's details.
pub fn txid(details: &TransactionDetails) -> &str {
    details.transaction.txid.as_ref().expect("a signed transfer").as_str()
}
