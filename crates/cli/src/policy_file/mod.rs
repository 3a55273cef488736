//! Reads and writes a policy as a file (TOML) with whole units, times of day and group names.
//! The types of `strongroom_domain::policy` say what the fields mean.

mod example;
mod well_known;

pub use example::{ExampleResult, Examples, ExamplesError};
pub use well_known::{WELL_KNOWN, imitations};

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use strongroom_domain::{
    AccountId, Amount, Asset, Bytes, Network, Refusal, Token, TokenId, Tokens,
    policy::{
        ClientRules, ComplianceRules, Destination, KeepYears, Label, ListRules, OwnNode, Policy,
        PriceSource, QuantityError, RuleText, RuleTextError, ScreeningOutcome, Span, TravelRules,
        Upkeep, Visits, format_amount, parse_amount,
    },
};

const SCHEMA: u32 = 1;

/// `policy.toml`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct PolicyText {
    schema: u32,
    proposals_stay_open: Span,
    prove_reserves_every: Option<Span>,
    /// Such as `2 of programs`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    bookings: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    confirmations: BTreeMap<Network, u32>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    settled_after: BTreeMap<Network, u32>,
    /// In whole units of the network's native asset.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    cancellation_fees: BTreeMap<Network, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    tokens: BTreeMap<Asset, TokenText>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    upkeep: BTreeMap<Network, UpkeepText>,
    prices: Option<PricesText>,
    visits: Option<VisitsText>,
    compliance: Option<ComplianceText>,
    #[serde(default, rename = "destination", skip_serializing_if = "Vec::is_empty")]
    destinations: Vec<DestinationText>,
    #[serde(default, rename = "rule", skip_serializing_if = "Vec::is_empty")]
    rules: Vec<RuleText>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct TokenText {
    /// Standard and contract, such as `erc20:0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359`.
    id: TokenId,
    decimals: u8,
    /// In whole units of the token.
    least_sweep: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    closed: bool,
}

/// Amounts are in whole units of the network's native asset.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct UpkeepText {
    account: AccountId,
    cap: String,
    per_day: String,
    node: Option<OwnNode>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct PricesText {
    /// The price source's public key (Ed25519), in hex.
    key: Bytes,
    reference: Label,
    max_age: Span,
}

/// For offline signers.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct VisitsText {
    max_age: Span,
    transfers_stay_open: Span,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct ComplianceText {
    lists: ListsText,
    #[serde(with = "KeepText")]
    keep_years: KeepYears,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    services: BTreeMap<Label, BTreeMap<Label, ScreeningOutcome>>,
    clients: Option<ClientsText>,
    travel_rule: Option<Travel>,
    sample: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Travel(#[serde(with = "TravelText")] TravelRules);

/// Messages to other institutions.
#[derive(Serialize, Deserialize)]
#[serde(remote = "TravelRules", rename_all = "kebab-case", deny_unknown_fields)]
struct TravelText {
    proof_days: u16,
    #[serde(default)]
    near: BTreeSet<Label>,
    near_days: u8,
    far_days: u8,
    unanswered: ScreeningOutcome,
}

/// How many years after a client left.
#[derive(Serialize, Deserialize)]
#[serde(remote = "KeepYears", rename_all = "kebab-case", deny_unknown_fields)]
struct KeepText {
    identity: u8,
    travel_rule: u8,
    contact: u8,
    reserves: u8,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct ClientsText {
    classes: Vec<Label>,
    server_admits_for: Option<Span>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct ListsText {
    need: BTreeSet<Label>,
    max_age: Span,
    /// In per cent.
    names_at: u8,
}

impl ComplianceText {
    fn rules(self) -> ComplianceRules {
        let ListsText { need, max_age, names_at } = self.lists;
        ComplianceRules {
            lists: ListRules { need, max_age_s: max_age.0, names_at },
            keep_years: self.keep_years,
            services: self.services,
            clients: self.clients.map(|ClientsText { classes, server_admits_for }| ClientRules {
                classes,
                server_admits_for_s: server_admits_for.map(|Span(seconds)| seconds),
            }),
            travel_rule: self.travel_rule.map(|travel| travel.0),
            sample: self.sample,
        }
    }

    fn of(rules: ComplianceRules) -> Self {
        let ListRules { need, max_age_s, names_at } = rules.lists;
        Self {
            lists: ListsText { need, max_age: Span(max_age_s), names_at },
            keep_years: rules.keep_years,
            services: rules.services,
            clients: rules.clients.map(|ClientRules { classes, server_admits_for_s }| {
                ClientsText { classes, server_admits_for: server_admits_for_s.map(Span) }
            }),
            travel_rule: rules.travel_rule.map(Travel),
            sample: rules.sample,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct DestinationText {
    label: Label,
    network: Network,
    address: String,
}

#[derive(Debug, thiserror::Error)]
pub enum PolicyFileError {
    #[error("the policy file can't be read: {0}")]
    Toml(#[from] toml::de::Error),
    #[error("the policy file has schema {0}: write `schema = {SCHEMA}`")]
    Schema(u32),
    #[error("the destination {label} is wrong: {reason}")]
    Destination { label: Label, reason: strongroom_chains::AddressError },
    #[error("the cancellation fee on {network} is wrong: {reason}")]
    CancellationFee { network: Network, reason: QuantityError },
    #[error("the upkeep of {network} is wrong: {reason}")]
    Upkeep { network: Network, reason: QuantityError },
    #[error("the token {asset} is wrong: {reason}")]
    Token { asset: Box<Asset>, reason: strongroom_chains::AddressError },
    #[error("`least-sweep` of the token {asset} is wrong: {reason}")]
    LeastSweep { asset: Box<Asset>, reason: QuantityError },
    #[error("`bookings` is wrong: {0}")]
    Bookings(QuantityError),
    #[error(transparent)]
    Rule(#[from] RuleTextError),
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A bug.
    #[error("the policy can't be written: {0}")]
    Write(#[from] toml::ser::Error),
}

/// `version` is the policy's version in the log.
pub fn read(text: &str, version: u32) -> Result<Policy, PolicyFileError> {
    let file: PolicyText = toml::from_str(text)?;
    if file.schema != SCHEMA {
        return Err(PolicyFileError::Schema(file.schema));
    }
    let destination = |text: DestinationText| {
        let address = strongroom_chains::parse_listed_address(text.network, &text.address);
        let label = text.label.clone();
        let address = address.map_err(|reason| PolicyFileError::Destination { label, reason })?;
        Ok(Destination { network: text.network, address, label: text.label })
    };
    let cancellation_fee = |(network, text): (Network, String)| {
        let most = parse_amount(&text, network.decimals());
        most.map(|most| (network, most))
            .map_err(|reason| PolicyFileError::CancellationFee { network, reason })
    };
    let cancellation_fees = file.cancellation_fees.into_iter().map(cancellation_fee);
    let upkeep = file
        .upkeep
        .into_iter()
        .map(|(network, text)| upkeep(network, text).map(|upkeep| (network, upkeep)));
    let destinations = file.destinations.into_iter().map(destination);
    let tokens =
        file.tokens.into_iter().map(|(asset, text)| token(asset, text).map(|token| (asset, token)));
    let tokens = Tokens(tokens.collect::<Result<_, PolicyFileError>>()?);
    let bookings = file.bookings.iter().map(|text| text.parse().map_err(PolicyFileError::Bookings));
    let mut policy = Policy {
        version,
        destinations: destinations.collect::<Result<_, PolicyFileError>>()?,
        rules: Vec::new(),
        bookings: bookings.collect::<Result<_, _>>()?,
        confirmations: file.confirmations,
        settled_after: file.settled_after,
        cancellation_fees: cancellation_fees.collect::<Result<_, PolicyFileError>>()?,
        tokens,
        upkeep: upkeep.collect::<Result<_, PolicyFileError>>()?,
        proposal_lifetime_s: file.proposals_stay_open.0,
        prices: file.prices.map(|text| PriceSource {
            key: text.key,
            reference: text.reference,
            max_age_s: text.max_age.0,
        }),
        reserves_every_s: file.prove_reserves_every.map(|every| every.0),
        visits: file.visits.map(|text| Visits {
            max_age_s: text.max_age.0,
            transfer_lifetime_s: text.transfers_stay_open.0,
        }),
        compliance: file.compliance.map(ComplianceText::rules),
    };
    // Rules name amounts of tokens and values, so the decimals and the currency must be known first.
    let rules = file.rules.into_iter().map(|text| text.read(&policy));
    policy.rules = rules.collect::<Result<_, _>>()?;
    policy.check()?;
    Ok(policy)
}

fn upkeep(network: Network, text: UpkeepText) -> Result<Upkeep, PolicyFileError> {
    let units = |text: &str| {
        let units = parse_amount(text, network.decimals());
        units.map_err(|reason| PolicyFileError::Upkeep { network, reason })
    };
    let cap = units(&text.cap)?;
    let per_day = units(&text.per_day)?;
    Ok(Upkeep { account: text.account, cap, per_day, node: text.node })
}

fn token(asset: Asset, text: TokenText) -> Result<Token, PolicyFileError> {
    let TokenText { id, decimals, least_sweep, closed } = text;
    let id = strongroom_chains::parse_token(asset.network(), &id);
    let id = id.map_err(|reason| PolicyFileError::Token { asset: Box::new(asset), reason })?;
    let least_sweep = parse_amount(&least_sweep, decimals);
    let least_sweep = least_sweep
        .map_err(|reason| PolicyFileError::LeastSweep { asset: Box::new(asset), reason })?;
    Ok(Token { id, decimals, least_sweep, closed })
}

/// [`read`] returns the same policy.
pub fn write(policy: &Policy) -> Result<String, PolicyFileError> {
    let destination = |destination: &Destination| DestinationText {
        label: destination.label.clone(),
        network: destination.network,
        address: destination.address.to_string(),
    };
    let cancellation_fee =
        |(network, most): (&Network, &Amount)| (*network, format_amount(*most, network.decimals()));
    let upkeep = |(network, upkeep): (&Network, &Upkeep)| {
        let cap = format_amount(upkeep.cap, network.decimals());
        let per_day = format_amount(upkeep.per_day, network.decimals());
        (*network, UpkeepText { account: upkeep.account, cap, per_day, node: upkeep.node.clone() })
    };
    let token = |(asset, token): (&Asset, &Token)| {
        let least_sweep = format_amount(token.least_sweep, token.decimals);
        let Token { id, decimals, closed, .. } = token.clone();
        (*asset, TokenText { id, decimals, least_sweep, closed })
    };
    let text = PolicyText {
        schema: SCHEMA,
        proposals_stay_open: Span(policy.proposal_lifetime_s),
        prove_reserves_every: policy.reserves_every_s.map(Span),
        bookings: policy.bookings.iter().map(ToString::to_string).collect(),
        confirmations: policy.confirmations.clone(),
        settled_after: policy.settled_after.clone(),
        cancellation_fees: policy.cancellation_fees.iter().map(cancellation_fee).collect(),
        tokens: policy.tokens.0.iter().map(token).collect(),
        upkeep: policy.upkeep.iter().map(upkeep).collect(),
        prices: policy.prices.as_ref().map(|source| PricesText {
            key: source.key.clone(),
            reference: source.reference.clone(),
            max_age: Span(source.max_age_s),
        }),
        visits: policy.visits.map(|visits| VisitsText {
            max_age: Span(visits.max_age_s),
            transfers_stay_open: Span(visits.transfer_lifetime_s),
        }),
        compliance: policy.compliance.clone().map(ComplianceText::of),
        destinations: policy.destinations.iter().map(destination).collect(),
        rules: policy.rules.iter().map(|rule| RuleText::write(rule, policy)).collect(),
    };
    Ok(toml::to_string_pretty(&text)?)
}

#[cfg(test)]
mod tests;
