//! Refusals about sibling wallets and their mirrored addresses.
//!
//! A sibling wallet uses the key of an existing wallet, its *original*, on another EVM network, to
//! recover deposits that were sent to the wrong network. *Extending* a wallet creates its sibling,
//! and *mirroring* adds one of the original's addresses to the sibling.

use crate::{Address, ClientId, Network, WalletId};

crate::define_reasons! {
    sibling_network_unsupported(network: Network) =
        "only EVM networks can have sibling wallets, and {network} is not one";
    sibling_network_taken(wallet: WalletId, network: Network) =
        "the key already has wallet {wallet} on {network}",
        next "Use that wallet";
    sibling_not_extendable(original: WalletId) =
        "a sibling wallet can't be extended",
        next "Extend its original, wallet {original}";
    sibling_only_mirrors(original: WalletId) =
        "a sibling wallet has no addresses of its own",
        next "Mirror an address of its original, wallet {original}";
    sibling_cannot_call() =
        "a sibling wallet can't call contracts",
        next "Use a wallet with a key of its own";
    successor_is_sibling() =
        "a sibling wallet issues no addresses, so it can only succeed another sibling";
    successor_key_being_rotated(wallet: WalletId) =
        "the successor has the same key as wallet {wallet}, which was rotated",
        next "Use a wallet with a new key";
    wallet_not_sibling() =
        "only a sibling wallet can mirror addresses",
        next "Extend the wallet to the other network, and mirror the address in the new wallet";
    wallet_id_reserved_for_siblings() =
        "version 8 UUIDs are reserved for sibling wallets, and for wallets with a new key";
    mirror_client_mismatch(address: &Address, client: ClientId) =
        "address {address} can only be mirrored to an unrestricted account of client {client}";
    address_already_mirrored(address: &Address) =
        "address {address} is already mirrored to another account";
    omnibus_address_not_mirrored() =
        "the sibling wallet has no omnibus address yet",
        next "Mirror the original wallet's first address";
}
