//! Refusals of a configuration that is unsafe for real funds.

use crate::{AccountId, Asset, Network, UserId};

crate::define_reasons! {
    mainnet_unobserved(network: Network) =
        "{network} may have real funds, and without an observer, a compromised server could \
         fabricate deposits there",
        next "Enroll an observer, and add `{network} = 1` to the policy's `[observers]`";
    mainnet_withdrawals_unlimited(network: Network, asset: Asset, tier: &str) =
        "{network} may have real funds, and no limit covers every withdrawal of {asset} from its \
         {tier} wallets",
        next "Add a `velocity` rule with an amount of {asset} and `per = \"wallet\"` or `\"all\"`, \
              which isn't scoped to wallets, clients, initiators or a threshold";
    mainnet_book_transfers_unlimited(asset: Asset) =
        "{asset} may have real value, and no limit covers all of its book transfers",
        next "Add a `book_velocity` rule with an amount of {asset} and `per = \"all\"`, which isn't \
              scoped to clients or initiators, or remove `book_transfers`";
    mainnet_fees_unlimited(network: Network) =
        "{network} may have real funds, and many tiny withdrawals could burn them on fees",
        next "Add a daily budget for {network} to the policy's `[withdrawal_fees_per_day]`";
    mainnet_gas_station_not_house(network: Network, account: AccountId) =
        "{network} may have real funds, and its gas station's account {account} isn't a house \
         account",
        next "Remove `account` from `[gas_station.{network}]` to use the default house account";
    mainnet_member_indispensable(user: UserId) =
        "the policy admits a network with real funds, and the `users` quorum can't approve without \
         user {user}, whose lost key could then never be replaced",
        next "Add a member to its group, or require fewer approvals";
    mainnet_origins_unrestricted() =
        "the policy admits a network with real funds, and passkeys for any origin may vote, so a \
         compromised server could choose what approvers sign",
        next "List your approval mirror in `approval_origins`";
    mainnet_passkey_needs_second_origin(origin: &str) =
        "a mirror proposed this passkey, and all of its approvals would come from {origin}, whose \
         host chooses what passkeys sign",
        next "Approve with `strongroom approval approve`, or with a passkey for another origin in \
              `approval_origins`";
    mainnet_single_signer(network: Network) =
        "the key can't hold funds on {network}, because one signer alone could spend them",
        next "Use a key with a threshold of 2 or more, or create one with `--waiver single_signer`";
}
