//! Refusals about reconciliation and proofs of reserves.

use crate::{Asset, DiscrepancyId, Network, WalletId};

crate::define_reasons! {
    discrepancy_not_open(discrepancy: DiscrepancyId) =
        "discrepancy {discrepancy} does not exist or is already resolved";
    discrepancy_too_many_shortfalls(limit: usize) =
        "a discrepancy can name at most {limit} addresses or UTXOs";
    discrepancy_id_taken() =
        "this ID belongs to another discrepancy, either open or resolved";

    reserves_epoch_mismatch(open: u32, requested: u32) =
        "the open proof of reserves is epoch {open}, not {requested}";
    reserves_epoch_not_open(epoch: u32) =
        "proof-of-reserves epoch {epoch} is not open";
    reserves_already_committed() =
        "the epoch is already committed to different liability roots";
    reserves_trees_mismatch() =
        "the commitment must have exactly one liability tree for each asset owed to clients";
    reserves_wallet_not_in_epoch(wallet: WalletId) =
        "wallet {wallet} held no funds when the epoch opened";
    reserves_wallet_network_mismatch(wallet: WalletId, network: Network) =
        "the balances are for {network}, but wallet {wallet} is on another network";
    reserves_assets_mismatch(wallet: WalletId) =
        "the balances must cover exactly the assets that wallet {wallet} held when the epoch \
         opened";
    reserves_shortfall_exceeds_balance(wallet: WalletId) =
        "the shortfall reported for wallet {wallet} exceeds its ledger balance";
    reserves_signature_length_invalid(max_bytes: usize) =
        "the signature must be 1 to {max_bytes} bytes long";
    reserves_signature_premature() =
        "a wallet can sign only after the epoch's liabilities and the wallet's block are \
         recorded";
    reserves_not_committed() =
        "the epoch's liabilities have not been committed yet";
    reserves_unproven_count_mismatch(actual: usize, stated: usize) =
        "the number of wallets that have not signed is {actual}, not {stated}",
        next "Wait for any remaining signatures, or seal the epoch with {actual} excluded";
    reserves_shortfall_cannot_be_hidden(asset: Asset) =
        "the reserves of {asset} are below the liabilities, so hidden totals would falsely claim \
         solvency";
    reserves_epoch_already_open(epoch: u32) =
        "proof-of-reserves epoch {epoch} is still open",
        next "Seal or abort it first";
    reserves_epochs_exhausted() =
        "the log has reached the maximum number of proof-of-reserves epochs";
    reserves_epoch_not_sealed(epoch: u32) =
        "proof-of-reserves epoch {epoch} has not been sealed";
}
