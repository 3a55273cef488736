//! The forms for the policy's entries other than rules: destinations, tokens and networks.

use std::collections::BTreeSet;

use strongroom_api::failure::ApiError;
use strongroom_chains::{canonicalize, parse_address, parse_token};
use strongroom_domain::{
    Address, Asset, Network, Token, TokenId,
    call::Function,
    policy::{Destination, Label, Policy, format_amount},
};

use super::{
    draft::find_destination,
    form::{FormValues, field, invalid, note, unchosen},
    names,
};
use crate::{
    escape::Markup,
    format::{asset_name, network_name},
    list::Choice,
    policy::rule_summary::ALLOWLISTED,
};

/// The status of a token whose withdrawals are blocked.
const CLOSED: &str = "closed";

/// The token standards. `strongroom_chains` rejects those that a network doesn't have.
const STANDARDS: [(&str, &str); 7] = [
    ("erc20", "ERC-20"),
    ("erc721", "ERC-721 (NFTs)"),
    ("erc1155", "ERC-1155 (NFTs)"),
    ("trc20", "TRC-20"),
    ("token", "SPL Token"),
    ("token22", "SPL Token-2022"),
    ("native", "Native token (policy ID and name)"),
];

fn network_choices(networks: impl Iterator<Item = Network>) -> Vec<Choice> {
    unchosen(networks.map(|network| Choice::new(network.name(), &network_name(network))))
}

pub(super) fn destination_fields(values: &FormValues, policy: &Policy) -> Vec<Markup> {
    // On other networks, no withdrawal would ever be confirmed.
    let networks = network_choices(policy.confirmations.keys().copied());
    let mut fields = vec![
        values.text_field(names::NAME, "Name", "Never a person’s name: the log can’t be erased."),
        values.select_field(names::NETWORK, "Network", networks),
        values.text_field(names::ADDRESS, "Address", ""),
    ];
    let mut labels: BTreeSet<_> =
        policy.rules.iter().flat_map(|rule| &rule.scope.destinations).collect();
    labels.retain(|label| label.as_str() != ALLOWLISTED);
    if !labels.is_empty() {
        let mut choices = vec![
            Choice::new("", "Same as unlisted addresses"),
            Choice::new("none", "Only the general rules"),
        ];
        choices.extend(
            labels
                .iter()
                .map(|label| Choice::new(&format!("like:{label}"), &format!("Same as “{label}”"))),
        );
        let hint = "Some rules apply only to the addresses that they name.";
        fields.push(field("Rules", &[values.select(names::RULES, "Rules", choices)], hint));
    }
    if policy.confirmations.keys().any(|network| network.has_calls()) {
        fields.push(functions_field(values));
    }
    fields
}

fn functions_field(values: &FormValues) -> Markup {
    let hint = "One per line, such as deposit(uint256 {amount in usdc}, address {wallet}). An address \
                with functions can only be called. Without any, it receives plain withdrawals.";
    values.lines_field(names::FUNCTIONS, "Contract functions", hint)
}

fn parse_functions(values: &FormValues) -> Result<Vec<Function>, ApiError> {
    let lines = values.get(names::FUNCTIONS).lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(|line| line.parse().map_err(invalid)).collect()
}

pub(super) fn function_values(destination: &Destination) -> FormValues {
    let lines: Vec<_> = destination.calls.iter().map(ToString::to_string).collect();
    FormValues(vec![(names::FUNCTIONS.to_owned(), lines.join("\n"))])
}

/// Renders the form for an existing destination, of which only the functions can change.
pub(super) fn function_fields(values: &FormValues, destination: &Destination) -> Vec<Markup> {
    let Destination { network, address, label, .. } = destination;
    let about = format!("“{label}”: {address} on {}.", network_name(*network));
    vec![note(&about), functions_field(values)]
}

pub(super) fn save_functions(
    values: &FormValues,
    policy: &mut Policy,
    edited: &Destination,
) -> Result<(), ApiError> {
    for destination in policy.destinations.iter_mut().filter(|own| *own == edited) {
        destination.calls = parse_functions(values)?;
    }
    Ok(canonicalize(policy)?)
}

/// Adds the destination to the allowlist. The form names an existing entry as its model, and every
/// rule that names the model then names the new destination too.
///
/// The default model is the network's wildcard entry, `any`, which stops matching an address once
/// that has its own entry. The address would otherwise lose the rules that allow paying it, and
/// escape those that limit it.
pub(super) fn add_destination(values: &FormValues, policy: &mut Policy) -> Result<(), ApiError> {
    let label = Label::try_from(values.get(names::NAME).to_owned());
    let label = label.map_err(|_| invalid("enter a name of up to 200 visible characters"))?;
    let network: Network = values.parse_choice(names::NETWORK, "Network")?;
    // This rejects `any`: one word in this field must not open a whole network.
    let address: Address = parse_address(network, values.get(names::ADDRESS)).map_err(invalid)?;
    if let Some(listed) = find_destination(policy, network, &address) {
        return Err(invalid(format!("the address book already has it as “{}”", listed.label)));
    }
    let model = match values.get(names::RULES) {
        "" => policy.label(network, &address).map(ToString::to_string),
        choice => choice.strip_prefix("like:").map(str::to_owned),
    };
    for scope in policy.rules.iter_mut().map(|rule| &mut rule.scope) {
        let names_model =
            scope.destinations.iter().any(|own| Some(own.as_str()) == model.as_deref());
        if names_model && (scope.networks.is_empty() || scope.networks.contains(&network)) {
            scope.destinations.insert(label.clone());
        }
    }
    policy.destinations.push(Destination {
        network,
        address,
        label,
        calls: parse_functions(values)?,
    });
    Ok(canonicalize(policy)?)
}

pub(super) fn token_values(token: &Token) -> FormValues {
    let mut values = FormValues::default();
    values.push(names::MIN_SWEEP, format_amount(token.min_sweep, token.decimals));
    values.push(names::STATUS, if token.closed { CLOSED } else { "open" });
    values
}

/// `edited` is `None` for a new token.
pub(super) fn token_fields(
    values: &FormValues,
    policy: &Policy,
    edited: Option<Asset>,
) -> Vec<Markup> {
    let mut fields = if let Some(asset) = edited {
        vec![note(&format!("{}. It can be removed only while unused.", asset_name(asset)))]
    } else {
        let networks = policy.confirmations.keys().copied().filter(|own| own.has_tokens());
        let standards = STANDARDS.map(|(value, words)| Choice::new(value, words));
        vec![
            note(
                "Once a token is in use, it can’t be removed or redefined. Copy its contract and \
                 decimals from the issuer’s website.",
            ),
            values.select_field(names::NETWORK, "Network", network_choices(networks)),
            values.text_field(names::SYMBOL, "Symbol", "Such as USDC."),
            values.select_field(names::STANDARD, "Standard", standards.into()),
            values.text_field(names::CONTRACT, "Contract", ""),
            values.text_field(names::DECIMALS, "Decimals", "0 for NFTs."),
        ]
    };
    let statuses = vec![Choice::new("open", "Allowed"), Choice::new(CLOSED, "Blocked")];
    fields.push(values.text_field(
        names::MIN_SWEEP,
        "Minimum sweep",
        "The smallest amount that is worth a network fee.",
    ));
    fields.push(values.select_field(names::STATUS, "Withdrawals", statuses));
    fields
}

pub(super) fn save_token(
    values: &FormValues,
    policy: &mut Policy,
    edited: Option<Asset>,
) -> Result<(), ApiError> {
    let existing = edited.and_then(|asset| Some((asset, policy.tokens.0.get(&asset)?)));
    let (asset, id, decimals) = if let Some((asset, token)) = existing {
        (asset, token.id.clone(), token.decimals)
    } else {
        let network: Network = values.parse_choice(names::NETWORK, "Network")?;
        let asset =
            format!("{network}/{}", values.get(names::SYMBOL).to_lowercase()).parse::<Asset>();
        let asset = asset.ok().filter(|asset| !asset.is_native() && asset.item().is_none());
        let asset =
            asset.ok_or_else(|| invalid("enter the token’s symbol, in letters and digits"))?;
        if policy.tokens.0.contains_key(&asset) {
            return Err(invalid(format!("the policy already has {}", asset_name(asset))));
        }
        let id = format!("{}:{}", values.get(names::STANDARD), values.get(names::CONTRACT))
            .parse::<TokenId>();
        let id = id.map_err(invalid)?;
        let id = parse_token(network, &id).map_err(invalid)?;
        (asset, id, values.parse_number(names::DECIMALS, "Decimals")?)
    };
    let min_sweep = values.parse_amount(names::MIN_SWEEP, "Minimum sweep", decimals)?;
    let closed = values.get(names::STATUS) == CLOSED;
    policy.tokens.0.insert(asset, Token { id, decimals, min_sweep, closed });
    Ok(())
}

const FEE_BUDGET: &str = "Daily budget for withdrawal fees";

/// `edited` is `None` for a new network.
pub(super) fn network_fields(
    values: &FormValues,
    policy: &Policy,
    edited: Option<Network>,
) -> Vec<Markup> {
    let fees = values.text_field(
        names::PER_DAY,
        FEE_BUDGET,
        "In the network’s native asset, per UTC day. Withdrawals above it wait.",
    );
    if let Some(network) = edited {
        let hint = format!(
            "The default for {} is {}.",
            network_name(network),
            network.default_confirmations()
        );
        let mut fields = vec![values.text_field(names::CONFIRMATIONS, "Confirmations", &hint)];
        if !network.has_own_node() {
            let hint = "With 0, a compromised server can fabricate deposits.";
            fields.push(values.text_field(names::OBSERVERS, "Required observers", hint));
        }
        fields.push(fees);
        return fields;
    }
    let others = Network::ALL.into_iter().filter(|own| !policy.confirmations.contains_key(own));
    vec![
        values.select_field(names::NETWORK, "Network", network_choices(others)),
        values.text_field(
            names::CUSTOM,
            "Or another EVM chain",
            "As evm-CHAIN_ID-SYMBOL, such as evm-59144-eth.",
        ),
        values.text_field(
            names::CONFIRMATIONS,
            "Confirmations",
            "Leave empty for the network’s default.",
        ),
        values.text_field(
            names::OBSERVERS,
            "Required observers",
            "Leave empty for as many as the strictest network requires, if observers can see this one.",
        ),
        fees,
        note("Before you create a wallet, an administrator must connect a node to the server."),
    ]
}

/// Returns the values of an admitted network's form.
pub(super) fn network_values(policy: &Policy, network: Network) -> Option<FormValues> {
    let mut values = FormValues::default();
    values.push(names::CONFIRMATIONS, policy.confirmations.get(&network)?);
    values.push(names::OBSERVERS, policy.observers(network));
    if let Some(per_day) = policy.withdrawal_fees_per_day.get(&network) {
        values.push(names::PER_DAY, format_amount(*per_day, network.decimals()));
    }
    Some(values)
}

pub(super) fn save_network(
    values: &FormValues,
    policy: &mut Policy,
    edited: Option<Network>,
) -> Result<(), ApiError> {
    let network: Network = match (edited, values.get(names::NETWORK), values.get(names::CUSTOM)) {
        (Some(network), ..) => network,
        (None, _, "") => values.parse_choice(names::NETWORK, "Network")?,
        (None, "", custom) => custom.parse().map_err(invalid)?,
        (None, ..) => return Err(invalid("choose a network or enter an EVM chain, but not both")),
    };
    if edited.is_none() && policy.confirmations.contains_key(&network) {
        return Err(invalid(format!("the policy already has {}", network_name(network))));
    }
    let blocks = match values.get(names::CONFIRMATIONS) {
        "" => network.default_confirmations(),
        _ => values.parse_number(names::CONFIRMATIONS, "Confirmations")?,
    };
    let observers = match values.get(names::OBSERVERS) {
        "" if edited.is_some() || network.has_own_node() => policy.observers(network),
        "" => policy.observers.values().copied().max().unwrap_or(0),
        _ => values.parse_number(names::OBSERVERS, "Required observers")?,
    };
    if values.get(names::PER_DAY).is_empty() {
        policy.withdrawal_fees_per_day.remove(&network);
    } else {
        let per_day = values.parse_amount(names::PER_DAY, FEE_BUDGET, network.decimals())?;
        policy.withdrawal_fees_per_day.insert(network, per_day);
    }
    policy.confirmations.insert(network, blocks);
    if observers == 0 {
        policy.observers.remove(&network);
    } else {
        policy.observers.insert(network, observers);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::policy::{
        destinations::obstacle,
        policy_editor::{draft::Draft, tests::policy},
    };

    const ADDRESS: &str = "bc1qar0srrr7xfkvy5l643lydnw9re59gtzzwf5mdq";

    /// Adds an address to a policy whose rules name only the `any` entry.
    fn add(address: &str, rules: &str) -> Result<Policy, ApiError> {
        let rule = |id, effect| json!({ "id": id, "scope": { "destinations": ["clients"] }, "effect": effect });
        let mut policy = policy(&json!([
            rule("a", json!("permit")),
            rule("b", json!({ "approvals": { "require": [{ "approvals": 2, "group": "desk" }] } })),
            rule("c", json!({ "max_fee": { "asset": "bitcoin/btc", "max": "1" } })),
        ]));
        let any = json!({ "network": "bitcoin", "address": "any", "label": "clients" });
        policy.destinations.push(serde_json::from_value(any).unwrap());
        let fields =
            [("name", "OTC"), ("network", "bitcoin"), ("address", address), ("rules", rules)];
        let values = FormValues(fields.map(|(name, value)| (name.into(), value.into())).into());
        add_destination(&values, &mut policy).map(|()| policy)
    }

    #[test]
    fn a_new_address_keeps_the_rules_that_applied_to_it() {
        for (rules, is_payable) in [("", true), ("like:clients", true), ("none", false)] {
            let policy = add(ADDRESS, rules).unwrap();
            assert_eq!(obstacle(&policy, &policy.destinations[1]).is_none(), is_payable, "{rules}");
        }
    }

    #[test]
    fn a_new_network_requires_as_many_observers_as_the_others_by_default() {
        for (network, entered, expected) in [
            (Network::SOLANA, "", Some(2)),
            (Network::SOLANA, "1", Some(1)),
            (Network::SOLANA, "0", None),
            (Network::LIGHTNING, "", None),
        ] {
            let mut policy = policy(&json!([]));
            policy.observers.insert(Network::BITCOIN, 2);
            let mut values = FormValues::default();
            values.push(names::NETWORK, network);
            values.push(names::OBSERVERS, entered);
            save_network(&values, &mut policy, None).unwrap();
            assert_eq!(policy.observers.get(&network).copied(), expected, "{network}: {entered}");
        }
    }

    #[test]
    fn a_draft_keeps_a_change_of_only_the_fee_budget() {
        let mut base = policy(&json!([]));
        base.confirmations.insert(Network::BITCOIN, 6);
        let mut values = network_values(&base, Network::BITCOIN).unwrap();
        values.push(names::PER_DAY, "0.05");
        let mut draft = Draft::decode(&base, "").unwrap();
        let mut next = draft.policy.clone();
        save_network(&values, &mut next, Some(Network::BITCOIN)).unwrap();
        draft.update(next).unwrap();
        let decoded = Draft::decode(&base, &draft.encode()).unwrap().policy;
        assert_eq!(decoded.withdrawal_fees_per_day[&Network::BITCOIN].units(), 5_000_000);
    }

    #[test]
    fn the_form_cannot_open_a_whole_network() {
        assert!(add("any", "").is_err_and(|error| !error.to_string().contains("already")));
    }
}
