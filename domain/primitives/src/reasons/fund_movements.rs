//! Reasons for refusing a sweep, gas top-up, rebalance, refill or other internal transfer.

use crate::{AccountId, Address, Asset, Network, Reason, TransferId, WalletId, reason::AssetAmount};

crate::define_reasons! {
    internal_transfer_has_external_id() =
        "an internal transfer has no order, so it can't have an external ID";
    address_has_open_transfer(transfer: TransferId) =
        "transfer {transfer} from the same address must end first";
    gas_station_not_configured(network: Network) =
        "the policy has no gas station for {network}",
        next "Add one under `gas_station` in the policy";
    internal_transfer_outside_policy() =
        "policy rules can't be evaluated for an internal transfer";
    internal_transfer_rotation_mismatch() =
        "an internal transfer must refer to the wallet's approved rotation, or to none if the \
         wallet isn't rotated";
    internal_transfer_pays_invoice() =
        "an internal transfer can't pay an invoice";
    internal_transfer_wrong_fee_account(account: AccountId) =
        "the internal transfer's fee must be paid from account {account}";
    internal_transfer_max_fee_out_of_range(max_fee: AssetAmount, limit: AssetAmount) =
        "the internal transfer's max fee is {max_fee}, but must be above zero and at most {limit}";
    max_fee_requires_quorum() =
        "the server can raise only the max fee of an automatic internal transfer on a blockchain";
    internal_transfer_calls_contract() =
        "an internal transfer can call a contract only to grant or revoke an allowance";
    receiving_wallet_unusable(cause: Reason) =
        "the receiving wallet can't be used: {cause}";
    internal_transfer_destination_invalid(address: &Address) =
        "{address} is not a permitted destination for this internal transfer";
    fan_out_not_needed(outputs: usize) =
        "a fan-out must split a UTXO that holds most of the value of a hot wallet with fewer than \
         {outputs} sizable UTXOs";
    gas_top_up_not_needed() =
        "no deposit at this address needs a gas top-up";
    gas_top_up_above_limit(limit: AssetAmount) =
        "a gas top-up must send the native asset, and cost at most {limit} with its fee added";
    internal_transfer_uneconomical(amount: AssetAmount, max_fee: AssetAmount) =
        "{amount} can't be moved at a max fee of {max_fee}: the fee must be subtracted, and at \
         least 20 times as much must arrive";
    token_sweep_invalid(minimum: AssetAmount) =
        "a token is swept only if the policy hasn't closed it, the amount is at least {minimum}, \
         and no fee is subtracted";
    internal_transfer_utxos_invalid() =
        "the internal transfer's UTXOs must be unreserved and add up to its amount";
    internal_transfer_of_utxo_token() =
        "a token on a UTXO network moves only together with the native asset of its UTXO";
    internal_transfer_source_unknown() =
        "the source must be the wallet's omnibus address or one of its deposit addresses";
    internal_transfer_exceeds_balance(available: AssetAmount) =
        "the source address has only {available} available";
    rebalance_not_configured(from: WalletId, to: WalletId) =
        "the policy doesn't rebalance this asset from wallet {from} to wallet {to}";
    gas_station_terms_violated(account: AccountId, max_fee: AssetAmount) =
        "the policy requires account {account} to pay an internal transfer's fee, and limits it to \
         {max_fee}";
    internal_transfer_utxos_changed() =
        "an internal transfer must spend exactly the UTXOs in its request";
    max_balance_on_utxo_token(asset: Asset) =
        "{asset} can't have a max balance, because it moves only together with the native asset of \
         its UTXOs",
        next "Remove the rule from the policy";
    rebalance_target_not_colder(wallet: WalletId, target: WalletId) =
        "the policy sends the excess of wallet {wallet} to wallet {target}, which is not a colder \
         wallet on the same network",
        next "Correct the max balance rule";
    rebalance_in_flight() =
        "another rebalance to the colder wallet is still in flight";
    rebalance_outside_limits(available: AssetAmount, max: AssetAmount, keep: AssetAmount) =
        "the wallet has {available} available, but is rebalanced only above {max} and must keep \
         {keep}";
    refill_not_configured(from: WalletId, to: WalletId) =
        "the policy doesn't refill wallet {to} from wallet {from}";
    refill_outside_limits(
        wallet: WalletId,
        balance: AssetAmount,
        low: AssetAmount,
        keep: AssetAmount,
    ) =
        "wallet {wallet} holds {balance}, but is refilled only below {low} and up to {keep}, after \
         the withdrawals that wait for it";
    refill_above_max_balance(wallet: WalletId, max: AssetAmount, room: AssetAmount) =
        "wallet {wallet} may hold at most {max}, so it has room for only {room}",
        next "Move less, or raise its `max_balance` in the policy";
    refill_source_invalid(from: WalletId, to: WalletId) =
        "wallet {from} can't send funds to wallet {to}",
        next "Choose another wallet on the same blockchain that isn't a sibling wallet";
    awaiting_liquidity(wallet: WalletId, asset: Asset) =
        "waiting for wallet {wallet} to be refilled with {asset}";
    wallet_not_refillable(wallet: WalletId) =
        "only a plain withdrawal can wait for a refill, and only if another wallet and a gas \
         station could refill wallet {wallet}";
    gas_station_reserve_needed(
        account: AccountId,
        available: AssetAmount,
        max_fee: AssetAmount,
        reserve: AssetAmount,
    ) =
        "the gas station (account {account}) has {available} available, but needs {max_fee} for \
         this withdrawal, and must keep {reserve} for a refill",
        next "Fund that account";
    wallet_not_short(wallet: WalletId) =
        "wallet {wallet} has enough for the withdrawal, so it needs no refill";
    all_wallets_short(needed: AssetAmount, held: AssetAmount) =
        "the withdrawal needs {needed}, but refills could bring its wallet to only {held}",
        next "Withdraw less, or from each wallet separately";
    unpayable_withdrawal_gave_way(cause: Reason) =
        "the withdrawal couldn't be paid, and others were waiting for its funds: {cause}",
        next "Request a new withdrawal once that is resolved";
    refill_capped_below_withdrawal(needed: AssetAmount, wallet: WalletId, max: AssetAmount) =
        "the withdrawal needs {needed} with its max fee, but wallet {wallet} is refilled only up to \
         {max}",
        next "Split the withdrawal, or raise the wallet's `max_balance` in the policy";
    refill_in_flight(wallet: WalletId) =
        "wallet {wallet} is already being refilled";
    refill_destination_invalid(address: &Address, wallet: WalletId) =
        "{address} is not the omnibus address or a change address of wallet {wallet}";
    refill_fee_subtracted() =
        "a refill's fee can't be subtracted from its amount";
    refill_calls_contract() =
        "a refill can't call a contract";
}
