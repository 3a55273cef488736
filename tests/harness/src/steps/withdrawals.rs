//! Prepares withdrawals, and completes them.

use strongroom_api_types::TransactionDetails;
use strongroom_domain::{Asset, FundsModel, Network};
use strongroom_rpc::{ChainNode, TransactionStatus};
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::journey::{CustodyAccount, Withdrawal, amounts, unowned_address};

use super::anvil::AnvilSteps as _;
use super::bitcoin::BitcoinSteps as _;
use super::deposits::DepositSteps as _;
use super::networks::NetworkSteps as _;
use super::tokens::TokenSteps as _;
use crate::simulators::{Devnet, Emulator};

/// Builds withdrawals from an account.
pub trait WithdrawalSource {
    /// Returns a withdrawal from this account, with the network's default max fee.
    fn withdrawal(&self, destination: &str, amount: u128) -> Withdrawal;
}

impl WithdrawalSource for CustodyAccount {
    fn withdrawal(&self, destination: &str, amount: u128) -> Withdrawal {
        let (_, _, max_fee) = amounts(self.network);
        Withdrawal { custody: self.clone(), destination: destination.to_owned(), amount, max_fee }
    }
}

/// Derives one withdrawal from another.
pub trait WithdrawalVariants {
    /// Returns a copy with another amount, in base units.
    #[must_use]
    fn with_amount(&self, amount: u128) -> Self;

    /// Returns a copy with a fraction of the amount, so that one deposit covers many withdrawals.
    #[must_use]
    fn divided_by(&self, divisor: u128) -> Self;

    /// Returns a copy with another max fee, in base units.
    #[must_use]
    fn with_max_fee(&self, max_fee: u128) -> Self;
}

impl WithdrawalVariants for Withdrawal {
    fn with_amount(&self, amount: u128) -> Self {
        Self { amount, ..self.clone() }
    }

    fn divided_by(&self, divisor: u128) -> Self {
        self.with_amount(self.amount / divisor)
    }

    fn with_max_fee(&self, max_fee: u128) -> Self {
        Self { max_fee, ..self.clone() }
    }
}

/// Sets up what a withdrawal needs, and pays it.
pub trait WithdrawalSteps {
    /// Adds a new external address to the allowlist, and returns it.
    fn allowlisted_address(&self, network: Network) -> String;

    /// Adds new external addresses to the allowlist in a single policy change, and returns them.
    fn allowlisted_addresses(&self, network: Network, count: usize) -> Vec<String>;

    /// Returns an address that isn't on the allowlist.
    fn unlisted_address(&self, network: Network) -> String;

    /// Returns a withdrawal of the default amount from a new [funded wallet] to a new allowlisted
    /// address. It hasn't been requested yet, and the caller may request it repeatedly.
    ///
    /// [funded wallet]: crate::prelude::DepositSteps::funded_wallet
    fn prepare_withdrawal(&self, network: Network, deposits: usize) -> Withdrawal;

    /// Like [`Self::prepare_withdrawal`], for `N` withdrawals from one account to distinct
    /// addresses.
    fn prepare_withdrawals<const N: usize>(
        &self,
        network: Network,
        deposits: usize,
    ) -> [Withdrawal; N];

    /// Completes a withdrawal, and returns the IDs of the signers that signed it.
    fn withdraw_and_list_signers(&self, withdrawal: &Withdrawal) -> Vec<String>;

    /// Like [`Deployment::withdraw`], for a token.
    fn withdraw_token(&self, payment: &Withdrawal, token: Asset) -> TransactionDetails;

    /// Returns whether the transaction is in the node's best chain.
    fn is_on_chain(&self, network: Network, transaction: &str) -> bool;
}

impl WithdrawalSteps for Deployment {
    fn allowlisted_address(&self, network: Network) -> String {
        self.allowlisted_addresses(network, 1).remove(0)
    }

    fn allowlisted_addresses(&self, network: Network, count: usize) -> Vec<String> {
        let entries: Vec<_> =
            (0..count).map(|_| (network, self.external_address(network))).collect();
        self.staff.allow(&entries);
        entries.into_iter().map(|(_, address)| address).collect()
    }

    fn unlisted_address(&self, network: Network) -> String {
        unowned_address(network)
    }

    fn prepare_withdrawal(&self, network: Network, deposits: usize) -> Withdrawal {
        let [withdrawal] = self.prepare_withdrawals(network, deposits);
        withdrawal
    }

    fn prepare_withdrawals<const N: usize>(
        &self,
        network: Network,
        deposits: usize,
    ) -> [Withdrawal; N] {
        let destinations = self.allowlisted_addresses(network, N);
        let custody = self.funded_wallet(network, deposits);
        std::array::from_fn(|index| custody.withdrawal(&destinations[index], amounts(network).1))
    }

    fn withdraw_and_list_signers(&self, withdrawal: &Withdrawal) -> Vec<String> {
        let details = self.withdraw(withdrawal);
        let signed = details.attempts.iter().rfind(|attempt| attempt.raw.is_some());
        signed.expect("a signed attempt").signers.iter().map(ToString::to_string).collect()
    }

    fn withdraw_token(&self, payment: &Withdrawal, token: Asset) -> TransactionDetails {
        let request = self.staff.request_token(payment, token);
        self.settle(payment.custody.network, &self.staff.start_transfer(&request))
    }

    fn is_on_chain(&self, network: Network, transaction: &str) -> bool {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        let node: Box<dyn ChainNode> = match network.funds() {
            FundsModel::AccountWithMarker => Box::new(self.networks.solana().client()),
            FundsModel::AccountWithExpiry => Box::new(self.networks.tron().client()),
            FundsModel::NodeBalance => unreachable!("ask the payee's node"),
            FundsModel::AccountWithNonce if network == Devnet::NETWORK => {
                Box::new(self.networks.starknet().client())
            }
            FundsModel::AccountWithNonce => Box::new(self.networks.ethereum.client()),
            FundsModel::Utxo if network == Emulator::NETWORK => {
                Box::new(self.networks.cardano().client())
            }
            FundsModel::Utxo => Box::new(self.networks.utxo(network).client()),
        };
        let status = runtime.block_on(node.status(&transaction.into(), 0));
        matches!(status.expect("the node responds"), TransactionStatus::InBlock(_))
    }
}
