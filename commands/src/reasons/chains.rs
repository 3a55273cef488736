//! Messages for users (see `reasons/mod.rs`) about blockchain nodes, the deposit scan and
//! reconciliation.

use std::time::Duration;
use strongroom_domain::{
    Address, Asset, DepositId, Network, Reason, WalletId, policy::Label, reason::AssetAmount,
};

strongroom_domain::define_reasons! {
    node_not_configured(network: Network) =
        "no node is configured for {network}",
        next "Add one under [[nodes]] in the server's configuration";
    false_deposit_reverted(network: Network, deposit: DepositId) =
        "the log had deposit {deposit}, but its {network} block has no such payment, so it was \
         reverted before it was credited",
        next "Find out who reported it: the server or one of its nodes may have been compromised";
    blocks_skipped(count: usize, lowest: u64, tip: u64) =
        "the node is at block {tip}, but earlier blocks haven't been scanned ({count} in total, \
         starting at block {lowest})",
        next "Connect a node that has them. Deposits in these blocks are delayed until then";
    blocks_untraced(network: Network, count: usize) =
        "the {network} node lacks traces or state-sync receipts for {count} recent blocks, which \
         delays deposits from contracts",
        next "Use a node that has them. If only traces are missing, you can instead set \
              `traces = false` under [[nodes]]";
    node_cannot_trace(network: Network) =
        "the {network} node doesn't support traces, which delays deposits from contracts",
        next "Enable the node's tracing API, or set `traces = false` under [[nodes]]";
    chain_changed_during_scan() =
        "the chain changed during the scan";
    node_on_wrong_chain(network: Network) =
        "the node configured for {network} can't be used",
        next "Fix the node, or its `url` under [[nodes]]";
    node_behind(network: Network, height: u64) =
        "the {network} node is behind: it lacks block {height}, which was seen earlier";
    node_lacks_block(network: Network, height: u64) =
        "the {network} node lacks block {height}";
    gate_event_refused(network: Network, cause: Reason) =
        "the log can't record the next event of the {network} gate: {cause}",
        next "Deposits and withdrawals wait until it can (docs/wallets/lightning.md)";
    gate_journal_differs(network: Network, number: u64) =
        "the {network} gate lacks event {number}, which the log has",
        next "If the gate is new, put its `gate_key` in the policy. Otherwise its data is outdated, \
              so reinitialize it (docs/wallets/lightning.md)";
    awaiting_block(height: u64) =
        "waiting for block {height}";
    awaiting_mempool_poll() =
        "waiting for the next poll of the mempool";
    mempool_deposits_unsupported(network: Network) =
        "unconfirmed deposits aren't supported on {network}",
        next "Remove `mempool_deposits` from its entry under [[nodes]]";
    awaiting_reconciliation() =
        "waiting for the next reconciliation";
    awaiting_utxo_lookup() =
        "waiting for the next reconciliation, which checks only known UTXOs, because the node \
         can't scan the wallets' addresses for others";
    token_balances_unreadable(assets: Vec<Asset>, cause: Reason) =
        "{cause}; some balances of {assets} count as 0, because the token contract doesn't return \
         them";
    reconciliation_unfinished(cause: Reason) =
        "{cause}",
        next "If this persists, find out why the network's wallets aren't being reconciled \
         (docs/operate/reconciliation.md)";
    balance_discrepancy_open(wallet: WalletId, asset: Asset) =
        "the on-chain {asset} balance of wallet {wallet} is below the ledger's",
        next "Find the cause, then resolve the discrepancy";
    surplus_uncredited(address: &Address, asset: Asset, cause: Reason) =
        "{address} holds {asset} that can't be credited: {cause}",
        next "`GET /api/v1/reconciliation` lists each surplus (docs/operate/reconciliation.md)";
    surplus_utxo_unrecorded() =
        "the deposit scan hasn't recorded this UTXO",
        next "Rescan from its block. A payment to a change address also needs a gas station, and a \
         node with a transaction index";
    surplus_token_unsupported() =
        "wallets can't hold this token or this amount of it, or its contract doesn't return all balances";
    surplus_may_be_counted() =
        "the funds may belong to a transfer whose outcome is unverified, or to a held deposit";
    surplus_offsets_shortfall() =
        "the funds may be those that are missing at another of our addresses";
    surplus_too_small_to_review() =
        "compliance officers would have to review it, so it waits until it is worth sweeping";
    surplus_check_failed() =
        "the surplus couldn't be verified or recorded, so the next reconciliation tries again";
    counter_discrepancy_open(counter: &Label) =
        "the read model's counter {counter} differs from the log",
        next "Find the cause, then resolve the discrepancy";
    awaiting_deposit_scan() =
        "waiting for the deposit scan to reach the chain tip";
    balance_scan_running(percent: u8) =
        "the node's balance scan is {percent}% complete";
    balance_scan_failed(pause: Duration) =
        "the node's balance scan failed, and starts over after {pause}";
    node_busy_scanning(percent: u8) =
        "the node is busy with another scan, which is {percent}% complete";
    read_model_unresponsive() =
        "the read model didn't respond in time";
    read_model_count_overtaken() =
        "the log is growing too fast to compare it with the read model at the same entry";
    outbound_liquidity_low(total: AssetAmount, can_send: AssetAmount) =
        "the Lightning node holds {total}, but can send only {can_send}",
        next "Open a channel, or refill the node";
    inbound_liquidity_exhausted() =
        "the Lightning node has no inbound liquidity",
        next "Have a peer open a channel to the node (docs/wallets/lightning.md)";
}
