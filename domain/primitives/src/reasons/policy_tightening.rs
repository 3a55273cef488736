//! Why a policy change may be a loosening, which a single security officer can't enact.

use crate::{Asset, Label, Network, Reason};

crate::define_reasons! {
    policy_not_stricter(cause: Reason) =
        "a security officer can only tighten the policy, but {cause}",
        next "Propose the change for approval by the policy quorum instead";
    rule_loosened(rule: &Label) =
        "rule {rule} may allow more than before";
    rule_scope_changed(rule: &Label) =
        "the scope of rule {rule} has changed";
    rule_removed(rule: &Label) =
        "rule {rule} was removed";
    new_rule_loosens(rule: &Label) =
        "the new rule {rule} may allow transfers that were denied before";
    token_definition_changed(asset: Asset) =
        "the token {asset} was removed, or its contract or decimals have changed";
    token_settings_loosened(asset: Asset) =
        "the token {asset} was added or reopened, or its `min_sweep` has changed";
    destination_added(label: &Label) =
        "destination {label} is new on the allowlist";
    destination_removal_loosens(label: &Label) =
        "removing destination {label} from the allowlist could exempt it from rules (a `forbid` \
         rule would block it)";
    book_transfers_loosened() =
        "book transfers were enabled or require fewer approvals";
    proposal_lifetime_changed() =
        "only a quorum can change how long approval requests stay open";
    offline_limits_loosened() =
        "air-gapped signers would accept an older log, or transfers from cold wallets would stay \
         open longer";
    reserves_interval_extended() =
        "proofs of reserves would be less frequent";
    confirmations_loosened() =
        "a network was added or removed, or requires fewer confirmations";
    finality_depth_lowered() =
        "a network's transactions would be finalized after fewer blocks";
    observer_count_lowered(network: Network) =
        "{network} would require fewer observers";
    withdrawal_fee_budget_loosened(network: Network) =
        "withdrawals on {network} could cost more fees per day";
    screening_automated() =
        "the compliance server could clear transfers that now require manual review";
    compliance_settings_removed() =
        "the compliance settings were removed, so no sanctions list would be required";
    price_source_loosened() =
        "the price source has changed, or older prices would be accepted";
    gas_station_loosened() =
        "a gas station is new, uses another account, or may spend more";
    own_node_loosened() =
        "the Lightning node was added or removed, or has a new ID, gate key, funding address or peer";
    compliance_setting_changed(setting: &str) =
        "`compliance.{setting}` has changed";
    sanctions_list_dropped() =
        "a sanctions list is no longer required";
    sanctions_screening_loosened() =
        "older sanctions lists would be accepted, or fewer name matches would go to manual review";
}
