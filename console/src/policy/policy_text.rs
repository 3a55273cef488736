//! Renders a policy, or the differences between two, as sentences. They are the sentences that
//! approvers sign, with shorter amounts and with names in place of IDs.
//!
//! A *fact* is one such sentence, which describes one rule or setting.

use askama::Template;
use strongroom_api::op::Op;
use strongroom_domain::{
    AccountId, Network, UserId,
    approval_message::{PolicyDifference, exposure_differences, policy_differences},
    governance::ActiveGovernance,
    labels::LabelTarget,
    policy::Policy,
};

use crate::{
    escape::{Markup, markup},
    format::{capitalized, short_id},
    frame::PageContext,
};

#[derive(Template)]
#[template(path = "policy-differences.html")]
struct ChangedFacts {
    facts: Vec<ChangedFact>,
}

/// A sentence in which the words `removed` are replaced by `added`.
#[derive(PartialEq, Eq, Debug)]
struct ChangedFact {
    /// `New`, `Removed` or `Changed`.
    how: &'static str,
    name: String,
    start: String,
    removed: String,
    added: String,
    end: String,
}

impl ChangedFact {
    /// Diffs two sentences by word. A sentence is empty if its policy lacks the fact.
    fn new(name: &str, old: &str, new: &str) -> Self {
        let how = match (old, new) {
            ("", _) => "New",
            (_, "") => "Removed",
            _ => "Changed",
        };
        let mut removed: Vec<&str> = old.split_whitespace().collect();
        let mut added: Vec<&str> = new.split_whitespace().collect();
        let same_words = removed.iter().zip(&added).take_while(|(old, new)| old == new).count();
        let start: Vec<&str> = removed.drain(..same_words).collect();
        added.drain(..same_words);
        let mut end = Vec::new();
        while removed.last() == added.last()
            && let Some(word) = removed.pop()
        {
            added.pop();
            end.insert(0, word);
        }
        Self {
            how,
            name: capitalized(name),
            start: start.join(" "),
            removed: removed.join(" "),
            added: added.join(" "),
            end: end.join(" "),
        }
    }
}

/// Renders the differences from `old` to `new`.
pub(crate) fn differences(context: &PageContext, old: &Policy, new: &Policy) -> Markup {
    render(context, policy_differences(old, new))
}

/// Renders how replacing the policy with `new` moves the exposure, or returns `None` if it doesn't.
pub(crate) fn exposure_changes(
    context: &PageContext,
    governance: &ActiveGovernance,
    new: &Policy,
) -> Option<Markup> {
    let next = ActiveGovernance { policy: new.clone(), ..governance.clone() };
    let changes = exposure_differences(governance, &next);
    (!changes.is_empty()).then(|| render(context, changes))
}

fn render(context: &PageContext, differences: Vec<PolicyDifference>) -> Markup {
    let facts = differences.into_iter().map(|difference| {
        let PolicyDifference { name, before, after } = difference;
        let sentence = |fact: Option<String>| fact.map_or_default(|fact| readable(context, &fact));
        ChangedFact::new(&name, &sentence(before), &sentence(after))
    });
    markup(&ChangedFacts { facts: facts.collect() })
}

/// Replaces the IDs in a policy's fact with the names that the user may read.
pub(crate) fn readable(context: &PageContext, fact: &str) -> String {
    const SEPARATORS: [char; 3] = [' ', ',', ';'];
    // A policy's author chooses its labels, so one could imitate an ID. Facts with
    // labels, which are quoted, are therefore left unchanged.
    if fact.contains('"') || fact.starts_with("known as ") {
        return fact.to_owned();
    }
    let pieces = fact.split_inclusive(SEPARATORS).map(|piece| {
        let word = piece.trim_end_matches(SEPARATORS);
        match name_of(context, word) {
            // Two clients can have the same name.
            Some(name) => piece.replacen(word, &format!("{name} …{}", short_id(word)), 1),
            None => piece.to_owned(),
        }
    });
    pieces.collect()
}

/// Returns the name of the user, client, wallet or account with this ID, if the user may read it.
pub(crate) fn name_of(context: &PageContext, id: &str) -> Option<String> {
    if let Some(name) = context.names.get(&id.parse::<UserId>().ok()?) {
        return Some(name.to_string());
    }
    let account: AccountId = id.parse().ok()?;
    let candidates = [
        (Op::ReadAccounts, LabelTarget::Client(id.parse().ok()?)),
        (Op::ReadAccounts, LabelTarget::Account(account)),
        (Op::ReadWallets, LabelTarget::Wallet(id.parse().ok()?)),
    ];
    let may_read = |operation| context.caller.clients.is_none() && context.may(operation);
    let mut readable = candidates.into_iter().filter(|(operation, _)| may_read(*operation));
    let label = readable.find_map(|(_, labeled)| context.label(labeled));
    // A policy can name these accounts before they are opened.
    label.or_else(|| {
        let is_default = |network| AccountId::default_gas_station(network) == account;
        Network::ALL.into_iter().any(is_default).then(|| "the house account".to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_sentence_marks_only_the_words_that_differ() {
        for (old, new, expected) in [
            ("at most 5 ETH", "at most 9 ETH", ["Changed", "at most", "5", "9", "ETH"]),
            ("waits 1 h", "waits 1 h 1 h", ["Changed", "waits 1 h", "", "1 h", ""]),
            ("", "is forbidden", ["New", "", "", "is forbidden", ""]),
            ("is forbidden", "", ["Removed", "", "is forbidden", "", ""]),
        ] {
            let fact = ChangedFact::new("rule a", old, new);
            let parts: [&str; 5] = [fact.how, &fact.start, &fact.removed, &fact.added, &fact.end];
            assert_eq!(parts, expected);
        }
    }
}
