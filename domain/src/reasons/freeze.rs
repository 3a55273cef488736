//! Refusals about freezes.

use crate::{Address, ClientId, FreezeId, Network, WalletId};

crate::define_reasons! {
    freeze_duplicate(freeze: FreezeId) =
        "your freeze {freeze} already covers the same scope";
    wallet_frozen(wallet: WalletId, freeze: FreezeId) =
        "wallet {wallet} is frozen",
        next "Ask a quorum to lift freeze {freeze}";
    client_frozen(client: ClientId, freeze: FreezeId) =
        "the accounts of client {client} are frozen",
        next "Ask a quorum to lift freeze {freeze}";
    destination_frozen(address: &Address, network: Network, freeze: FreezeId) =
        "transfers to {address} on {network} are frozen",
        next "Ask a quorum to lift freeze {freeze}";
    all_transfers_frozen(freeze: FreezeId) =
        "all transfers are frozen",
        next "Ask a quorum to lift freeze {freeze}";
    note_length_invalid(max_bytes: usize) =
        "a reason is required, and must not exceed {max_bytes} bytes";
    freeze_id_taken() =
        "this ID belongs to another freeze, either active or lifted";
    freeze_not_active(freeze: FreezeId) =
        "freeze {freeze} does not exist or has already been lifted";
}
