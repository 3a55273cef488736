//! Funded wallets, and deposits of tokens and NFTs.

use strongroom_api_types::TransferState;
use strongroom_api_types::objects::{Deposit, Transaction};
use strongroom_api_types::responses::ListPage;
use strongroom_domain::{Asset, FundsModel, Network, NftId};
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, CustodyAccount, amounts};

use super::coins::ContractSteps as _;
use super::networks::NetworkSteps as _;

/// Makes deposits, and waits for their effects.
pub trait DepositSteps {
    /// Creates a hot wallet with one account, and credits it with this many deposits of the default
    /// size (see [`amounts`]). On a UTXO network, each deposit is a separate UTXO.
    fn funded_wallet(&self, network: Network, deposits: usize) -> CustodyAccount;

    /// Sends tokens to the deposit address, and waits until the client is credited.
    fn deposit_token(&self, custody: &CustodyAccount, contract: &str, units: u128);

    /// Sends an ERC-721 item, or `units` of an ERC-1155 item, to the deposit address, and waits
    /// until the client is credited.
    fn deposit_item(
        &self,
        custody: &CustodyAccount,
        collection: &str,
        item: NftId,
        units: Option<u128>,
    );

    /// Deposits the native asset and a token, reorgs both deposits out of the chain, and waits
    /// until their credits are reversed.
    fn credit_and_reverse(
        &self,
        coins: &CustodyAccount,
        tokens: &CustodyAccount,
        contract: &str,
        units: u128,
    );

    /// Deposits ether from the Ethereum node's account number `from`, which must be on a sanctions
    /// list. Returns the deposit, which is pending screening and isn't credited.
    fn held_deposit(&self, custody: &CustodyAccount, from: usize) -> Deposit;

    /// Mines blocks until the wallet has swept an asset from a deposit address to its omnibus
    /// address, which is that of `home`.
    fn await_sweep(&self, home: &CustodyAccount, asset: Asset);
}

impl DepositSteps for Deployment {
    fn funded_wallet(&self, network: Network, deposits: usize) -> CustodyAccount {
        let custody = self.staff.open_account(network);
        for _ in 0..deposits {
            self.deposit(&custody, amounts(network).0);
        }
        custody
    }

    fn deposit_token(&self, custody: &CustodyAccount, contract: &str, units: u128) {
        credit(self, custody, units, || {
            self.networks.pay_token(custody.network, contract, &custody.address, units);
            self.networks.mine(custody.network, CONFIRMED_DEPTH);
        });
    }

    fn deposit_item(
        &self,
        custody: &CustodyAccount,
        collection: &str,
        item: NftId,
        units: Option<u128>,
    ) {
        credit(self, custody, units.unwrap_or(1), || {
            self.networks.ethereum.pay_item(collection, &custody.address, item, units);
            self.networks.mine(custody.network, CONFIRMED_DEPTH);
        });
    }

    fn credit_and_reverse(
        &self,
        coins: &CustodyAccount,
        tokens: &CustodyAccount,
        contract: &str,
        units: u128,
    ) {
        const BLOCKS: u32 = 2 * CONFIRMED_DEPTH;
        // On Starknet, each deposit adds a block of its own.
        const ON_STARKNET: u32 = BLOCKS + 2;
        self.deposit(coins, amounts(coins.network).0);
        self.deposit_token(tokens, contract, units);
        match coins.network.funds() {
            FundsModel::AccountWithMarker => self.networks.solana().replace(BLOCKS),
            FundsModel::AccountWithExpiry => self.networks.tron().replace(BLOCKS),
            FundsModel::NodeBalance => {
                unreachable!("it has no tokens, and nothing replaces its events")
            }
            FundsModel::AccountWithNonce => self.networks.starknet().replace(ON_STARKNET),
            FundsModel::Utxo => self.networks.cardano().replace(BLOCKS),
        }
        for CustodyAccount { account, .. } in [coins, tokens] {
            self.staff.await_available(account, 0);
        }
    }

    fn held_deposit(&self, custody: &CustodyAccount, from: usize) -> Deposit {
        self.networks.ethereum.transfer(from, &custody.address, 1_000_000_000_000_000);
        self.networks.mine(custody.network, CONFIRMED_DEPTH);
        self.staff.auditor().wait_for_item("/deposits?state=pending_screening", |_| true)
    }

    fn await_sweep(&self, home: &CustodyAccount, asset: Asset) {
        // The server requests sweeps itself, so they have no initiator.
        let is_sweep = |transfer: &Transaction| {
            transfer.initiator_id.is_none()
                && transfer.destination.as_str() == home.address
                && transfer.asset == asset
                && transfer.state == TransferState::Confirmed
        };
        let path = format!("/transactions?wallet_id={}", home.wallet);
        self.staff.initiator().wait_for(&path, |page: &ListPage<Transaction>| {
            self.networks.mine(home.network, 1);
            page.data.iter().any(is_sweep)
        });
    }
}

/// Calls `pay`, and waits until the account's available balance has grown by `more`.
fn credit(deployment: &Deployment, custody: &CustodyAccount, more: u128, pay: impl FnOnce()) {
    let wanted = deployment.staff.available(&custody.account).checked_add(more).expect("a sum");
    pay();
    deployment.staff.await_available(&custody.account, wanted);
}
