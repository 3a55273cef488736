//! Reasons why a withdrawal can't join a batch, or a batch can't be formed.

use crate::{Network, TransferId, WalletId};

crate::define_reasons! {
    batch_network_unsupported(network: Network) =
        "withdrawals on {network} can't be batched, because it is not a UTXO network";
    batch_wallet_unsupported(wallet: WalletId) =
        "withdrawals from wallet {wallet} can't be batched: it is cold, multisig or has air-gapped \
         signers, so each withdrawal is reviewed at signing";
    batch_token_or_subtracted_fee() =
        "a withdrawal can't be batched if it sends a token or subtracts its fee from the amount";
    batch_destination_internal() =
        "a transfer to one of the institution's own addresses can't be batched";
    batch_already_attempted() =
        "the withdrawal can't be batched again, because its previous batch was never signed";
    batch_members_invalid(limit: usize) =
        "a batch can contain at most {limit} withdrawals, without duplicates";
    batch_empty() =
        "a batch must contain at least one withdrawal";
    batch_wallets_differ() =
        "all withdrawals in a batch must come from the same wallet";
    batch_change_address_missing(wallet: WalletId) =
        "wallet {wallet} has no change address yet";
    transfer_in_batch(batch: TransferId) =
        "the withdrawal is part of a batch",
        next "Perform this operation on the batch, transfer {batch}";
}
