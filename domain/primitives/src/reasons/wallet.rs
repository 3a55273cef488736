//! Refusals about a wallet's funds, addresses, rotation and tier.

use crate::{Network, OutPoint, WalletId, reason::AssetAmount};

crate::define_reasons! {
    reservation_not_found() =
        "the wallet has no funds reserved for this transfer";
    nonce_already_reserved(nonce: u64) =
        "the transfer already has a different reservation, with account nonce {nonce}";
    reservation_mismatch() =
        "different funds are already reserved for this transfer, and all of its attempts must \
         spend the same ones";
    nonce_not_next(next: u64) =
        "the transaction must use the next available account nonce, {next}";
    nonces_exhausted() =
        "the address has reached the maximum account nonce (EIP-2681)";
    wallet_balance_insufficient(needed: AssetAmount, available: AssetAmount) =
        "the transfer requires {needed} including any max fee, but the wallet's address has only \
         {available} unreserved";
    reservation_not_increased() =
        "the new reservation must be larger than the current one";
    reservation_increase_unfunded(total: AssetAmount, available: AssetAmount) =
        "the reservation can't be raised to {total}, because the wallet's address has only \
         another {available} unreserved";

    wallet_not_utxo_based() =
        "the wallet is on an account-based network, which has no UTXOs";
    wallet_not_account_based() =
        "the wallet is on a UTXO network, which has no account balances";
    spent_utxo_deposited_again(outpoint: &OutPoint) =
        "UTXO {outpoint} was added to the wallet again after this transfer spent it, so that \
         deposit must be reverted first";
    lost_utxos_not_reserved() =
        "the externally spent UTXOs must be one or more of those reserved for this transfer";
    utxo_already_in_wallet(outpoint: &OutPoint) =
        "UTXO {outpoint} is already in the wallet";
    utxo_selection_invalid() =
        "a reservation requires at least one UTXO, without duplicates";
    utxo_not_available(outpoint: &OutPoint) =
        "UTXO {outpoint} is reserved, spent or not in the wallet";

    wallet_not_found() =
        "the wallet does not exist";
    archived_wallet_not_empty(balance: crate::reason::AssetAmount) =
        "only an empty wallet can be archived, and this one holds {balance}",
        next "Move the funds to another wallet first";
    archived_wallet_in_use() =
        "a transfer from or to this wallet is still open, or a deposit to it isn't credited yet",
        next "Archive the wallet once it is empty and idle";
    wallet_not_rotated() =
        "no key rotation has been approved for this wallet";
    wallet_rotated(successor: WalletId) =
        "the wallet has been rotated to wallet {successor}",
        next "Use that wallet instead";
    rotation_unchanged() =
        "a key rotation with the same terms is already approved for this wallet";
    nonce_required(network: Network) =
        "transactions on {network} require an account nonce";
    nonce_not_supported(network: Network) =
        "transactions on {network} do not use account nonces";
    address_account_invalid() =
        "a deposit address must belong to an account, and a change address must not";
    change_address_exists() =
        "the wallet already has its change address";
    change_address_not_supported(network: Network) =
        "{network} is account-based, so its wallets have no change addresses";
    address_not_next(index: u32) =
        "the next address must be new to the wallet and have index {index}";
    addresses_exhausted() =
        "the derivation branch has no non-hardened indexes left";
    wallet_already_exists() =
        "a wallet with this ID already exists";

    tier_too_many_blind_cosigners(tier: &str, count: usize, participants: usize, threshold: usize) =
        "the wallet can't be {tier}: cosigners that don't verify the log ({count} of \
         {participants} participants) can reach the threshold of {threshold} on their own",
        next "Replace them with signers until they can't";
    tier_too_many_connected_signers(count: usize, participants: usize, threshold: usize) =
        "the wallet can't be cold: connected signers and external cosigners ({count} of \
         {participants} participants) can reach the threshold of {threshold} on their own",
        next "Replace them with air-gapped signers until they can't";
    tier_too_many_hot_signers(tier: &str, count: usize, participants: usize, threshold: usize) =
        "the wallet can't be {tier}: signers that also serve a hot wallet ({count} of \
         {participants} participants) can reach the threshold of {threshold} on their own",
        next "Use more signers that hold no hot wallet's key";

    default_key_lacks_signers(available: usize, needed: usize) =
        "a default key requires {needed} connected signers that can take new work, but there are \
         only {available}",
        next "Enroll more signers, or name the key's participants";
}
