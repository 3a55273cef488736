//! A policy in words, whole or compared with the one in force. The words explain what it does, and
//! its hash says exactly which policy is meant.

use super::approval::duration;
use crate::{
    AccountId, Digest, Token, Tokens,
    account::Account,
    policy::{
        ClientRules, ComplianceRules, KeepYears, OwnNode, Policy, PolicyRule, Scope,
        ScreeningOutcome, TravelRules, Upkeep, VelocityLimit, Visits,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
};

/// The accounts of the log, to name an account's client.
type Accounts = BTreeMap<AccountId, Account>;

/// Lists what another policy would change. Everything else stays as it is.
pub(crate) fn change(accounts: &Accounts, old: &Policy, next: &Policy) -> String {
    let mut text = format!("PUT IN FORCE  policy version {}\n", next.version);
    let _ = writeln!(text, "Against version {}:", old.version);
    let before = facts(accounts, old);
    let after = facts(accounts, next);
    let unchanged = after.iter().filter(|(key, value)| before.get(*key) == Some(value)).count();
    let keys: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    for key in keys {
        let _ = match (before.get(key), after.get(key)) {
            (Some(old), None) => writeln!(text, "  - {key}: {old}"),
            (None, Some(new)) => writeln!(text, "  + {key}: {new}"),
            (Some(old), Some(new)) if old != new => {
                writeln!(text, "  ! {key}: {old}\n    becomes: {new}")
            }
            (Some(_), Some(_)) | (None, None) => Ok(()),
        };
    }
    let _ = writeln!(text, "  {unchanged} rules and facts stay as they are");
    let _ = writeln!(text, "Policy hash:  SHA-256 {}", hash(next));
    text
}

/// Lists a whole policy, one fact in each line. There are no accounts yet when a log is founded.
pub(crate) fn whole(policy: &Policy) -> String {
    let mut text = format!("  version {}\n", policy.version);
    for (key, value) in facts(&Accounts::new(), policy) {
        let _ = writeln!(text, "  {key}: {value}");
    }
    text
}

/// SHA-256 of the policy's JSON, as it is in the log.
pub(super) fn hash(policy: &Policy) -> Digest {
    // This doesn't fail, because all keys of a policy's maps are text.
    Digest::of(&serde_json::to_vec(policy).unwrap_or_default())
}

/// Returns the sentences that approvers read about a policy, each under its name. They name no account's client.
pub fn policy_facts(policy: &Policy) -> BTreeMap<String, String> {
    facts(&Accounts::new(), policy)
}

/// Returns each fact of a policy under its name.
fn facts(accounts: &Accounts, policy: &Policy) -> BTreeMap<String, String> {
    let mut facts = allowlist(policy);
    for rule in &policy.rules {
        facts.insert(format!("rule {}", rule.id), describe_rule(&policy.tokens, rule));
    }
    if !policy.bookings.is_empty() {
        let fact = format!("need {}, and have no limit", list(&policy.bookings));
        facts.insert("bookings between accounts".to_owned(), fact);
    }
    for (network, blocks) in &policy.confirmations {
        facts.insert(format!("final on {network}"), format!("after {blocks} blocks"));
    }
    for (network, blocks) in &policy.settled_after {
        facts.insert(format!("settled on {network}"), format!("after {blocks} blocks"));
    }
    for (network, max) in &policy.cancellation_fees {
        let max = policy.tokens.quantity(*max, network.native_asset());
        facts.insert(format!("a cancellation on {network}"), format!("may cost at most {max}"));
    }
    for (asset, token) in &policy.tokens.0 {
        let Token { id, decimals, min_sweep, closed } = token;
        let closed = if *closed { "; closed, so nobody can pay it" } else { "" };
        let least = policy.tokens.quantity(*min_sweep, *asset);
        let has = if id.is_collection() {
            "with all of its items".to_owned()
        } else {
            format!("with {decimals} decimals")
        };
        let fact = format!("{id} {has}, swept from {least} on{closed}");
        facts.insert(format!("token {asset}"), fact);
    }
    upkeep(accounts, policy, &mut facts);
    let lifetime = duration(policy.proposal_lifetime_s);
    facts.insert("proposals stay open".to_owned(), format!("at most {lifetime}"));
    if let Some(every_s) = policy.reserves_every_s {
        let fact = format!("every {}", duration(every_s));
        facts.insert("reserves are proven".to_owned(), fact);
    }
    if let Some(Visits { max_age_s, transfer_lifetime_s }) = policy.visits {
        let age = duration(max_age_s);
        let lifetime = duration(transfer_lifetime_s);
        facts.insert("offline signers accept a log".to_owned(), format!("at most {age} old"));
        facts.insert("cold transfers stay open".to_owned(), format!("at most {lifetime}"));
    }
    if let Some(rules) = &policy.compliance {
        compliance(rules, &mut facts);
    }
    if let Some(source) = &policy.prices {
        let fact = format!(
            "in {} by ed25519 {}, good for {}",
            source.currency,
            source.key,
            duration(source.max_age_s)
        );
        facts.insert("prices".to_owned(), fact);
    }
    facts
}

/// Returns a fact for each destination, or for each of its functions.
fn allowlist(policy: &Policy) -> BTreeMap<String, String> {
    let mut facts = BTreeMap::new();
    for destination in &policy.destinations {
        let whom =
            if destination.address.is_any() { "anybody" } else { destination.address.as_str() };
        let network = destination.network;
        let known_as = format!("known as {}", destination.label);
        for function in &destination.calls {
            facts.insert(format!("may call {whom} on {network} with {function}"), known_as.clone());
        }
        if destination.calls.is_empty() {
            facts.insert(format!("may pay {whom} on {network}"), known_as);
        }
    }
    facts
}

/// Adds what the server may do without approval, and what the institution's own node may.
fn upkeep(accounts: &Accounts, policy: &Policy, facts: &mut BTreeMap<String, String>) {
    for (network, Upkeep { account, cap, per_day, node }) in &policy.upkeep {
        let claim = accounts.get(account).and_then(|account| account.claim().ok());
        let client = claim.map_or_else(String::new, |claim| format!(" of client {}", claim.client));
        let amount = |units| policy.tokens.quantity(units, network.native_asset());
        let fact = format!(
            "account {account}{client} can pay the fees of every client's tokens, and without approval {} \
             for each move inside a wallet, {} a day",
            amount(*cap),
            amount(*per_day)
        );
        facts.insert(format!("upkeep of {network}"), fact);
        if let Some(OwnNode { funding, peers }) = node {
            let peers: Vec<_> = peers.iter().map(ToString::to_string).collect();
            let fact =
                format!("gets funds at {funding}, and may open channels to {}", peers.join(", "));
            facts.insert(format!("own node on {network}"), fact);
        }
    }
}

/// Adds what a policy says about compliance, besides its rules.
fn compliance(rules: &ComplianceRules, facts: &mut BTreeMap<String, String>) {
    let ComplianceRules { lists, keep_years, services, clients, travel_rule: travel_rules, sample } =
        rules;
    let fact = format!(
        "{} must be read every {}; people compare names that are alike by {} %",
        list(&lists.need),
        duration(lists.max_age_s),
        lists.names_at
    );
    facts.insert("sanctions lists".to_owned(), fact);
    for (service, levels) in services {
        let levels = levels.iter().map(|(level, outcome)| format!("{level} {}", outcome.name()));
        let fact = format!("{}; people review anything else", list(levels));
        facts.insert(format!("answers of {service}"), fact);
    }
    let KeepYears { identity, travel_rule, contact, reserves } = keep_years;
    let fact = format!(
        "after a client leaves for {identity} years; travel rule {travel_rule}, contact {contact}, \
         proofs of reserves {reserves}"
    );
    facts.insert("personal data is kept".to_owned(), fact);
    if let Some(ClientRules { classes, server_admits_for_s }) = clients {
        let alone = server_admits_for_s.map(|seconds| {
            format!("; the compliance server admits to the first for {}", duration(seconds))
        });
        let alone = alone.unwrap_or_default();
        let fact = format!("must be active, in one of the classes {}{alone}", list(classes));
        facts.insert("clients".to_owned(), fact);
    }
    if let Some(TravelRules { proof_days, near, near_days, far_days, unanswered }) = travel_rules {
        let fact = format!(
            "other institutions have {far_days} working days to answer, and {near_days} in {}; then \
             {}; a proven address counts for {proof_days} days",
            list(near),
            if *unanswered == ScreeningOutcome::Refuse { "it is refused" } else { "people decide" },
        );
        facts.insert("travel rule".to_owned(), fact);
    }
    if let Some(sample) = sample {
        let fact = format!("people review one in {sample} transfers and deposits without a doubt");
        facts.insert("sample".to_owned(), fact);
    }
}

fn describe_rule(tokens: &Tokens, PolicyRule { id: _, scope, demand }: &PolicyRule) -> String {
    format!("{}{} ({})", demand.inner().text(tokens), describe_scope(tokens, scope), demand.kind())
}

fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

fn describe_scope(tokens: &Tokens, scope: &Scope) -> String {
    let Scope {
        assets,
        networks,
        wallets,
        wallet_tiers,
        clients,
        classes,
        destinations,
        initiators,
        over,
    } = scope;
    let mut text = String::new();
    let mut only = |what: &str, names: String| {
        if !names.is_empty() {
            let _ = write!(text, "; only {what} {names}");
        }
    };
    only("of", list(assets));
    only("on", list(networks));
    only("from wallets", list(wallets));
    only("from tiers", list(wallet_tiers.iter().map(|tier| tier.name())));
    only("for clients", list(clients));
    only("for clients of class", list(classes));
    only("to", list(destinations));
    only("asked by", list(initiators));
    if let Some(over) = over {
        only("above", VelocityLimit::from(*over).text(tokens));
    }
    text
}
