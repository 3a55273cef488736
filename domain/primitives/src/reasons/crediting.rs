//! Reasons for refusing to record, credit or hold a deposit.
//!
//! A *balance deposit* is proven by an address's balance at a block instead of by a transaction. To
//! *hold* a deposit is to move it to a restricted account for compliance reasons.

use crate::{AccountId, Address, Asset, DepositId, Network, UserId, WalletId, reason::AssetAmount, OutPoint};

crate::define_reasons! {
    deposit_covered_by_balance(height: u64) =
        "a balance deposit already covers what this address received up to block {height}";
    deposit_already_spent(overdraft: AssetAmount) =
        "the client spent or locked these funds before a reorg, and is overdrawn by {overdraft}, \
         so holding them would pay them out twice",
        next "Stop the client's open withdrawals, have the overdraft repaid, or clear the deposit";
    deposit_reverted_during_vote() =
        "the deposit was reverted after this request was opened, and may have changed",
        next "Check the deposit, and propose the decision again";
    balance_deposit_malformed() =
        "a balance deposit must be at one wallet's address with an account balance, be identified as \
         `<block hash>#<address>#<asset>`, and have no source addresses";
    balance_deposit_changed() =
        "a reverted balance deposit can't return with other contents; report a newer block";
    balance_deposit_exceeds_surplus(surplus: AssetAmount) =
        "the log already counts all but {surplus} of the reported balance";
    balance_predates_outflow(height: u64) =
        "the balance was read before funds left the address in block {height}";
    balance_has_allowance() =
        "a contract's allowance for this token isn't verifiably revoked as of that block";
    deposit_block_pruned(height: u64) =
        "the deposits of block {height} have been pruned, so this one may already be credited; if \
         it isn't, reconciliation will report a surplus";
    deposit_utxo_changed(utxo: &OutPoint) =
        "UTXO {utxo} reappeared with a different address or amount after a transfer used it",
        next "Check the chain node";
    deposit_id_mismatch() =
        "a deposit's ID must be derived from its network, txid and index";
    deposit_address_mismatch(address: &Address, account: AccountId) =
        "{address} is not a deposit address of account {account}";
    deposit_may_be_change(address: &Address) =
        "{address} is a change address, so a deposit to it must come from known third-party \
         addresses";
    deposit_asset_wrong_network(asset: Asset, network: Network) =
        "{asset} is not an asset on {network}";
    deposit_token_locator_invalid() =
        "a token deposit in a UTXO must be identified as `<outpoint>#<symbol>`";
    credit_account_missing(asset: Asset) =
        "the client has no {asset} account to credit",
        next "Open the account first";
    deposit_amount_zero() =
        "a deposit's amount must be greater than zero";
    deposit_is_internal_transfer() =
        "the transaction is an internal transfer, not a deposit";
    deposit_not_found(deposit: DepositId) =
        "deposit {deposit} doesn't exist";
    deposit_already_finalized(deposit: DepositId) =
        "deposit {deposit} is finalized, so no reorg is expected to revert it";
    confirmations_not_configured(network: Network) =
        "the policy doesn't admit the network {network}",
        next "Add the network to the policy's `confirmations`";
    deposit_blocked_by_shortfall(wallet: WalletId, asset: Asset) =
        "wallet {wallet} has a shortfall in {asset}: the chain shows less than the ledger",
        next "Resolve that discrepancy first";
    deposit_too_large(max: AssetAmount) =
        "the deposit exceeds {max}, the most that the ledger can credit",
        next "No real asset has such a supply. Check the node and the token's contract, and stop \
              trading the token";
    deposit_outpoint_invalid() =
        "the deposit's outpoint is malformed";
    discrepancy_owner_not_enrolled(user: UserId) =
        "the discrepancy's owner, {user}, is not an enrolled user";
    deposit_not_pending_screening() =
        "only a deposit that is pending screening can be held";
    token_deposit_undecided(deposit: DepositId) =
        "the same UTXO contains the uncredited token deposit {deposit}",
        next "Clear or hold that deposit first";
    held_deposit_asset_changed() =
        "the deposit was held, and reappeared in a different asset after a reorg",
        next "Check the chain node";
    held_deposit_kind_changed() =
        "the deposit was held, and reappeared after a reorg for an account of the other kind \
         (client or house)",
        next "Check the chain node";
    held_account_inconsistent(account: AccountId) =
        "account {account} for the held deposit can't be updated";
}
