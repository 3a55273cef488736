//! Limits for the institution's own Lightning node: how much it may have, and with whom it may open channels.
//!
//! Its money is the institution's own, up to a max balance, so clients' bitcoin is never in a channel. A deposit over
//! Lightning is covered by bitcoin that the institution has elsewhere.

use crate::{
    AccountId, Address, AddressPath, Amount, DepositId, ErrorCode, Intent, Network, Refusal, State,
    WalletId,
    deposit::DepositSeen,
    policy::{GasStation, OwnNode},
    transfer::{ConfirmedPayment, InternalRequested, Transfer},
    wallet::{ActiveWallet, OutPoint},
};

/// Leaves only the wallet's max balance as a limit.
const UNLIMITED: Amount = Amount::MAX;

/// The policy's gas station of a network, and what it says about the institution's node there.
fn node_rules(state: &State, network: Network) -> Result<(&GasStation, &OwnNode), Refusal> {
    let gas_station = state.policy()?.gas_station.get(&network);
    let node = gas_station.and_then(|gas_station| Some((gas_station, gas_station.node.as_ref()?)));
    node.ok_or_else(|| {
        let reason = format!("the policy names no node under `gas-station` of {network}");
        Refusal::new(ErrorCode::OwnNode, reason)
    })
}

/// How much more the wallet's node may get for clients: up to its max balance, and up to what the institution itself
/// has.
pub fn node_room(state: &State, id: WalletId) -> Result<Amount, Refusal> {
    let network = state.active_wallet(id)?.network;
    let (gas_station, _) = node_rules(state, network)?;
    let own = state.active_account(gas_station.account)?.available();
    room_up_to(state, id, own)
}

/// How much more the node may get until it has `limit`, or as much as the wallet's max balance allows.
fn room_up_to(state: &State, id: WalletId, limit: Amount) -> Result<Amount, Refusal> {
    let wallet = state.active_wallet(id)?;
    let asset = wallet.network.native_asset();
    let policy = state.policy()?;
    let Some(max_balance) = policy.max_balance(id, (wallet.network, wallet.tier), asset) else {
        return ErrorCode::OwnNode
            .refuse(format!("the policy has no `max-balance` for wallet {id}"));
    };
    let room = limit.min(max_balance.max).checked_sub(node_balance(state, wallet.network));
    Ok(room.unwrap_or(Amount::ZERO))
}

/// What the network's wallets have together, and get by deposits that aren't credited yet. A compromised server could
/// add an empty wallet, and a compromised gate could report many deposits at once.
fn node_balance(state: &State, network: Network) -> Amount {
    let asset = network.native_asset();
    let credited = wallets_on(state, network).map(|(_, wallet)| wallet.funds.total(asset));
    let arriving = state.arriving.iter().filter_map(|id| state.deposits.get(id)?.seen());
    let arriving = arriving.filter(|seen| state.network_of(seen.wallet) == Some(network));
    credited.chain(arriving.map(|seen| seen.amount)).fold(Amount::ZERO, Amount::saturating_add)
}

/// What other refills will bring: those that users were asked about or approved, and those that the node hasn't
/// reported yet.
fn refills_under_way(state: &State, network: Network, node_address: &Address) -> Amount {
    let open = state.open_transfers.iter().filter_map(|id| state.transfers.get(id));
    let coming = open.filter(|transfer| !has_arrived(state, network, transfer));
    let requests = coming
        .filter_map(|transfer| transfer.request().or_else(|| Some(&transfer.watched()?.request)));
    let refills = requests.filter(|request| request.intent.destination == *node_address);
    refills.map(|request| request.intent.amount).fold(Amount::ZERO, Amount::saturating_add)
}

/// Whether the node has reported an output of the payment's transaction. It has at most two: the payment and its
/// change.
fn has_arrived(state: &State, network: Network, transfer: &Transfer) -> bool {
    let Transfer::Confirmed(payment) = transfer else { return false };
    let txid = payment.confirmed.outpoint().txid;
    (0..2).any(|vout| {
        let outpoint = OutPoint { txid: txid.clone(), vout }.to_string();
        state.deposits.contains_key(&DepositId::derive(network, &outpoint))
    })
}

/// Checks that the institution gets its wallet's own address, because refills arrive there.
pub(super) fn check_owner(
    state: &State,
    network: Network,
    owner: Option<AccountId>,
) -> Result<(), Refusal> {
    let (GasStation { account, .. }, _) = node_rules(state, network)?;
    if owner == Some(*account) {
        return Ok(());
    }
    ErrorCode::OwnNode.refuse(format!(
        "refills arrive at the wallet's first address, so give it to the institution's account {account} before \
         anybody else gets one"
    ))
}

/// Refuses a deposit above the max balance, because a compromised gate could report it. A quorum can raise the max balance.
pub(super) fn check_arrival(state: &State, seen: &DepositSeen) -> Result<(), Refusal> {
    check_inflow(state, seen.wallet, seen.account, seen.amount)
}

/// Checks a reverted withdrawal like a deposit, because it returns funds to the node and to the account. Otherwise a
/// compromised server could make room with false confirmations, fill it with invented deposits, and revert the former.
pub(super) fn check_undo(state: &State, payment: &ConfirmedPayment) -> Result<(), Refusal> {
    let request = &payment.attempts.request;
    // The funds in a channel never left the node's balance.
    if request.internal.is_some() {
        return Ok(());
    }
    let returned = payment.confirmed.paid.saturating_add(payment.confirmed.fee);
    check_inflow(state, request.intent.wallet, request.intent.account, returned)
}

/// Refuses to revert a credited deposit that its account has spent. The reversal would make room below the max balance
/// while the funds stay withdrawn, so a compromised server could invent the same amount again and again.
pub(super) fn check_reversal(state: &State, seen: &DepositSeen) -> Result<(), Refusal> {
    let DepositSeen { wallet, account, amount, .. } = *seen;
    if !state.active_wallet(wallet)?.network.has_own_node()
        || amount <= state.active_account(account)?.available()
    {
        return Ok(());
    }
    ErrorCode::OwnNode.refuse(format!(
        "account {account} has spent this deposit, so it can't be reverted: fund the account first"
    ))
}

/// Refuses to add more to a node's balance than it has room for. Wallets on other networks pass.
fn check_inflow(
    state: &State,
    wallet: WalletId,
    account: AccountId,
    amount: Amount,
) -> Result<(), Refusal> {
    let network = state.active_wallet(wallet)?.network;
    if !network.has_own_node() {
        return Ok(());
    }
    let (gas_station, _) = node_rules(state, network)?;
    // The institution's own deposits need no cover, so only the max balance limits them.
    let room = if gas_station.account == account {
        room_up_to(state, wallet, UNLIMITED)
    } else {
        node_room(state, wallet)
    }?;
    if amount <= room {
        return Ok(());
    }
    ErrorCode::OwnNode.refuse(format!(
        "the node may get {room} more, not {amount}: if the node itself shows this payment, ask a quorum to raise \
         the max balance"
    ))
}

/// Checks a payment that brings funds to a node of ours, or takes the money that covers one.
pub(super) fn check_payment(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let policy = state.policy()?;
    let networks_with_node = policy.gas_station.iter().filter(|(network, gas_station)| {
        gas_station.node.is_some() && network.native_asset() == intent.asset
    });
    for (network, gas_station) in networks_with_node {
        let is_refill =
            gas_station.node.as_ref().is_some_and(|node| node.funding == intent.destination);
        if is_refill && intent.network != *network {
            let room = room_for_refill(state, *network, &intent.destination)?;
            if intent.account != gas_station.account || intent.amount > room {
                return ErrorCode::OwnNode.refuse(format!(
                    "the node may get {room} more, and only from the institution's account {}",
                    gas_station.account
                ));
            }
        } else if intent.account == gas_station.account && intent.network != *network {
            // A payment by the node itself isn't checked here, because it takes as much from the
            // node.
            let outgoing = intent.set_aside()?.get(&intent.asset).copied().unwrap_or_default();
            check_covered(state, *network, gas_station.account, outgoing)?;
        }
    }
    Ok(())
}

/// Checks a book transfer that takes the money which covers a node of ours.
pub(crate) fn check_book_transfer(
    state: &State,
    account: AccountId,
    amount: Amount,
) -> Result<(), Refusal> {
    let gas_stations = state.policy()?.gas_station.iter();
    let mut covered = gas_stations
        .filter(|(_, gas_station)| gas_station.node.is_some() && gas_station.account == account);
    covered.try_for_each(|(network, _)| check_covered(state, *network, account, amount))
}

/// Refuses to leave the institution's account with less than its node has.
fn check_covered(
    state: &State,
    network: Network,
    account: AccountId,
    outgoing: Amount,
) -> Result<(), Refusal> {
    let available = state.active_account(account)?.available();
    let must_keep = node_balance(state, network);
    if available.checked_sub(outgoing).is_some_and(|left| left < must_keep) {
        return ErrorCode::OwnNode.refuse(format!(
            "account {account} must keep {must_keep}, because its node has as much"
        ));
    }
    Ok(())
}

/// How much more may be paid to the node. It has no room without a wallet.
fn room_for_refill(
    state: &State,
    network: Network,
    node_address: &Address,
) -> Result<Amount, Refusal> {
    let coming = refills_under_way(state, network, node_address);
    let mut least: Option<Amount> = None;
    for (id, _) in wallets_on(state, network) {
        let below_max_balance = room_up_to(state, id, UNLIMITED)?.checked_sub(coming);
        let room = node_room(state, id)?.min(below_max_balance.unwrap_or(Amount::ZERO));
        least = Some(least.map_or(room, |least| least.min(room)));
    }
    Ok(least.unwrap_or(Amount::ZERO))
}

/// The institution's wallets on this network. Normally one.
fn wallets_on(state: &State, network: Network) -> impl Iterator<Item = (WalletId, &ActiveWallet)> {
    state.active_wallets().filter(move |(_, wallet)| wallet.network == network)
}

/// Checks that an internal transfer opens a channel to a peer of the policy, or closes one. Both leave the money with the node.
pub(super) fn check_internal_transfer(
    state: &State,
    requested: &InternalRequested,
) -> Result<(), Refusal> {
    let InternalRequested { intent, internal } = requested;
    if internal.to != intent.wallet || internal.from != AddressPath::OMNIBUS || intent.subtract_fee
    {
        let reason = "a channel belongs to the wallet's own node, and its fee is added";
        return ErrorCode::OwnNode.refuse(reason);
    }
    if is_channel(&intent.destination) != intent.amount.is_zero() {
        return ErrorCode::OwnNode
            .refuse("a channel is opened with an amount, and closed without one");
    }
    check_peer(state, intent)
}

/// Checks that the policy in force names the peer of a new channel.
pub(super) fn check_peer(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let (_, node) = node_rules(state, intent.network)?;
    if is_channel(&intent.destination) || node.peers.contains(&intent.destination) {
        return Ok(());
    }
    let peer = &intent.destination;
    let reason =
        format!("the policy names no peer {peer} under `gas-station` of {}", intent.network);
    ErrorCode::OwnNode.refuse(reason)
}

/// Whether the destination is a node, by its public key. No Bitcoin address begins like this.
pub(super) fn is_node(destination: &Address) -> bool {
    destination.as_str().starts_with('0')
}

/// Whether the destination is a channel, by the output that funds it, and not a node.
fn is_channel(destination: &Address) -> bool {
    destination.as_str().parse::<OutPoint>().is_ok()
}
