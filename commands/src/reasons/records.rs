//! Messages for users (see `reasons/mod.rs`) about log entries, proposals, prices, screening and
//! proofs of reserves.

use std::time::Duration;
use strongroom_domain::{
    Address, Asset, ClientId, FreezeId, Network, PoolKind, Reason, SignerId, Timestamp, UserId,
    WalletId, reason::AssetAmount,
};

strongroom_domain::define_reasons! {
    idempotency_record_invalid() =
        "the idempotency key or its response can't be stored";
    entry_too_large(bytes: usize, limit: usize) =
        "the command's log entry would take {bytes} bytes, but the limit is {limit}";
    entry_round_trip_failed() =
        "the command's log entry would not decode to the same command and events",
        next "Check the request's values";
    awaiting_proposal_entry() =
        "waiting for the proposal's log entry to be written";
    veto_period_running(until: Timestamp) =
        "a quorum has approved this change, which takes effect at {until}",
        next "Review it, and veto it if you don't expect it";
    awaiting_votes_or_deadline() =
        "waiting for votes, or for the proposal's deadline";
    client_owes_overdraft(client: ClientId, overdraft: AssetAmount) =
        "client {client} spent funds that a reorg or a write-off removed, and owes {overdraft}",
        next "Ask the client to cover the overdraft. Withdrawals from the account are blocked \
         until a deposit does";
    pool_uncovered(pool: PoolKind, shortfall: AssetAmount) =
        "the wallets of the {pool} pool hold {shortfall} less than its clients are owed",
        next "Look for overdrafts and discrepancies, and deposit the institution's own funds into \
         the pool. A surplus in another pool doesn't cover it";
    dedicated_pool_uncovered(client: ClientId, shortfall: AssetAmount) =
        "the dedicated wallets of client {client} hold {shortfall} less than it is owed",
        next "Look for discrepancies in its wallets. A surplus in another pool doesn't cover them";
    float_above_limit(float: AssetAmount, max: AssetAmount) =
        "house accounts hold {float} in the omnibus pool, but the policy's `max_float` is {max}",
        next "Withdraw the excess to a deposit address in the house pool";
    signers_halted(officer: UserId, note: &str) =
        "security officer {officer} has halted all signers: {note}",
        next "Investigate (docs/operate/incident.md). To resume, propose to lift the halt, in \
         the console or with `strongroom halt lift`";
    signer_halts_unrecordable(signer: SignerId, halts: Vec<FreezeId>) =
        "signer {signer} reports emergency halts that the log can't record, for example because \
         their officer's key has been removed: {halts}",
        next "Review them with `strongroom halt list`, and lift them with `strongroom halt lift`. \
         If no officer sent them, quarantine the signer";
    suspension_in_force(officer: UserId, user: UserId, note: &str) =
        "security officer {officer} has suspended {user}: {note}",
        next "Replace any stolen key, then ask a quorum to reinstate or remove them \
         (docs/policy/users.md)";
    awaiting_freeze_probe() =
        "waiting until the next check for issuer freezes";
    deposit_address_frozen(address: &Address, client: ClientId, amount: AssetAmount) =
        "the token's issuer has frozen deposit address {address}, so {amount} of client {client} \
         is locked",
        next "Contact the issuer. A finalized sweep unlocks the funds. If the issuer destroys them, \
         propose `write_off_balance`";
    omnibus_address_frozen(address: &Address, wallet: WalletId, amount: AssetAmount) =
        "the token's issuer has frozen omnibus address {address} of wallet {wallet} with {amount}, \
         so the wallet can neither pay nor sweep the token",
        next "Contact the issuer, and consider closing the token, because clients can still \
         withdraw it from other wallets. Once the freeze ends, propose `release_frozen_balance`";
    price_refused(asset: Asset, quoted_at: Timestamp, cause: &Reason) =
        "the price of {asset} quoted at {quoted_at} was refused: {cause}";
    awaiting_prices() =
        "waiting for newer prices";
    prices_refused(prices: Vec<Reason>) =
        "{prices}",
        next "Fix the price source";
    sanctions_list_aging(age: Duration) =
        "a sanctions list hasn't been refreshed for {age}",
        next "Find out why the compliance server isn't refreshing it. Withdrawals will stop when \
         it reaches the policy's maximum age";
    client_reviews_due(clients: usize, period: Duration) =
        "client reviews due within {period}: {clients}",
        next "Review the clients, and have the compliance quorum approve the results. An overdue \
         client's transfers are refused";
    scans_overdue(network: Network) =
        "too few observers have recently scanned {network}, so nothing there is finalized";
    scans_above_node_tip(network: Network) =
        "the server's node is behind the observers' scans of {network}, so they aren't recorded, and \
         nothing there is finalized",
        next "Repair the server's node. If it is current, an observer's node is on another chain";
    compliance_decision_needed(cause: Reason) =
        "{cause}",
        next "Review the case in the compliance console";
    next_reserves_epoch_due(due: Timestamp) =
        "the next proof of reserves is due at {due}";
    reserves_awaiting_observers(wallets: usize) =
        "waiting for observers to attest wallet balances ({wallets} remaining)",
        next "If this persists, contact the observers' operators, or seal the epoch without these \
         wallets";
    reserves_ready_to_seal() =
        "every wallet's key has signed the proof of reserves",
        next "Seal or abort the epoch";
    reserves_need_node(network: Network) =
        "no node is configured for {network}",
        next "Configure one, or have a security officer seal the epoch without the network's \
         wallets";
    reserves_awaiting_reconciliation(networks: Vec<Network>) =
        "waiting for the wallets on {networks} to be reconciled";
    reserves_awaiting_signatures(wallets: usize, cause: Reason) =
        "the proof of reserves lacks wallet signatures ({wallets} remaining): {cause}",
        next "Restore the wallets' signers, or seal the epoch without these wallets";
    wallet_cannot_sign(wallet: WalletId, cause: Reason) =
        "wallet {wallet} can't sign: {cause}";
}
