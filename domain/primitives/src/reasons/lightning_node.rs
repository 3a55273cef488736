//! Reasons that enforce the limits on the institution's own Lightning node, and its gate's events.

use crate::{AccountId, Address, Network, WalletId, reason::AssetAmount};

crate::define_reasons! {
    own_node_not_configured(network: Network) =
        "the policy has no Lightning node for {network}",
        next "Add `node` to the network's `gas_station` in the policy";
    own_node_max_balance_missing(wallet: WalletId) =
        "the policy sets no max balance for the Lightning wallet {wallet}",
        next "Add a `max_balance` rule for it";
    own_node_omnibus_owner_invalid(account: AccountId) =
        "the wallet's first address receives refills, so it must belong to the institution",
        next "Create an address for account {account} before any other";
    own_node_inflow_above_limit(amount: AssetAmount, headroom: AssetAmount) =
        "the Lightning node can receive only {headroom} more, not {amount}",
        next "If the node itself shows these funds, propose a higher max balance";
    own_node_refill_not_permitted(headroom: AssetAmount, account: AccountId) =
        "the Lightning node can be refilled with at most {headroom}, and only from the \
         institution's account {account}";
    own_node_cover_required(account: AccountId, required: AssetAmount) =
        "account {account} must keep {required} to cover the Lightning node's balance";
    gate_signature_invalid(network: Network) =
        "the event isn't signed by the Lightning gate that the policy names for {network}",
        next "Compare the policy's `gate_key` with the output of `strongroom-lightning-gate init`";
    gate_wallet_unknown(omnibus: &Address) =
        "the Lightning gate serves wallet {omnibus}, which isn't in this log",
        next "Correct `wallet` in the gate's configuration";
    gate_event_out_of_sequence(number: u64, last: u64) =
        "event {number} of the Lightning gate doesn't follow event {last}, the last in the log";
    gate_event_missing() =
        "the log has no signed event of the Lightning gate that reports exactly this";
    gate_event_irreversible() =
        "a Lightning deposit or payment can't be reverted";
    gate_replaced_during_transfer() =
        "the Lightning gate was replaced during this transfer, and the old one may have paid it",
        next "Have compliance officers check the old gate's node and the chain. If it paid nothing, cancel the \
              transfer on chain unless it has expired, and propose `confirm_on_chain`";
    channel_transfer_invalid() =
        "a channel operation must stay within the wallet's own node, and can't subtract its fee \
         from the amount";
    channel_amount_invalid() =
        "the amount must be above zero to open a channel, and zero to close one";
    channel_peer_not_allowed(peer: &Address, network: Network) =
        "the policy doesn't allow channels to {peer} on {network}",
        next "Add the peer to the network's `gas_station` in the policy";
}
