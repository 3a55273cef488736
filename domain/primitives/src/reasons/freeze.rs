//! Refusals about freezes and emergency halts.

use crate::{Address, ClientId, FreezeId, Network, UserId, WalletId};

crate::define_reasons! {
    freeze_duplicate(freeze: FreezeId) =
        "your freeze {freeze} already covers the same scope";
    wallet_frozen(wallet: WalletId) =
        "wallet {wallet} is frozen",
        next "Ask a quorum to lift the freeze";
    client_frozen(client: ClientId) =
        "the accounts of client {client} are frozen",
        next "Ask a quorum to lift the freeze";
    destination_frozen(address: &Address, network: Network) =
        "transfers to {address} on {network} are frozen",
        next "Ask a quorum to lift the freeze";
    all_transfers_frozen() =
        "all transfers are frozen",
        next "Ask a quorum to lift the freeze";
    note_length_invalid(max_bytes: usize) =
        "a reason is required, and must not exceed {max_bytes} bytes";
    freeze_id_taken() =
        "this ID belongs to another freeze, either active or lifted";
    freeze_id_reserved() =
        "version 8 UUIDs are reserved for emergency halts";
    emergency_halt_in_force() =
        "a security officer has halted the signers",
        next "Ask a quorum to lift the halt";
    halt_signature_invalid(officer: UserId) =
        "the halt is not signed for this log by an Ed25519 or P-256 key that {officer} holds as a \
         security officer";
    halt_already_lifted(halt: FreezeId) =
        "a quorum has already lifted halt {halt}",
        next "Sign a new halt";
    halt_already_recorded(halt: FreezeId) =
        "the log has recorded halt {halt}",
        next "If it is still in force, lift it with an `unfreeze` proposal";
    halt_limit_reached(officer: UserId, limit: usize) =
        "{officer} already has {limit} halts in force";
    halt_count_out_of_range(count: usize, limit: usize) =
        "a proposal can lift 1 to {limit} halts, not {count}";
    freeze_not_active(freeze: FreezeId) =
        "freeze {freeze} does not exist or has already been lifted";
}
