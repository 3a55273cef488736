//! Renders a policy, or the differences between two, as sentences. They are the sentences that
//! approvers sign, with shorter amounts and with names in place of IDs.
//!
//! A *fact* is one such sentence, which describes one rule or setting.

use askama::Template;
use strongroom_api::op::Op;
use strongroom_domain::{
    Amount, UserId,
    approval_message::{PolicyDifference, exposure_differences, policy_differences},
    governance::ActiveGovernance,
    labels::LabelTarget,
    policy::{CENTS, Policy},
};

use crate::{
    escape::{Markup, markup},
    format::{capitalized, short_id, with_commas},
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
    render(context, old, new, policy_differences(old, new))
}

/// Renders how replacing the policy with `new` moves the exposure, or returns `None` if it doesn't.
pub(crate) fn exposure_changes(
    context: &PageContext,
    governance: &ActiveGovernance,
    new: &Policy,
) -> Option<Markup> {
    let next = ActiveGovernance { policy: new.clone(), ..governance.clone() };
    let changes = exposure_differences(governance, &next);
    (!changes.is_empty()).then(|| render(context, &governance.policy, new, changes))
}

fn render(
    context: &PageContext,
    old: &Policy,
    new: &Policy,
    differences: Vec<PolicyDifference>,
) -> Markup {
    let facts = differences.into_iter().map(|difference| {
        let PolicyDifference { name, before, after } = difference;
        let sentence = |policy, fact: Option<String>| {
            fact.map(|fact| readable(context, policy, &fact)).unwrap_or_default()
        };
        ChangedFact::new(&name, &sentence(old, before), &sentence(new, after))
    });
    markup(&ChangedFacts { facts: facts.collect() })
}

/// Shortens the amounts in a fact of this policy, and replaces IDs with the names that the user may
/// read.
pub(crate) fn readable(context: &PageContext, policy: &Policy, fact: &str) -> String {
    const SEPARATORS: [char; 3] = [' ', ',', ';'];
    // A policy's author chooses its labels, so one could imitate an amount or an ID. Facts with
    // labels, which are quoted, are therefore left unchanged.
    if fact.contains('"') || fact.starts_with("known as ") {
        return fact.to_owned();
    }
    let currency = policy.prices.as_ref().map(|source| source.currency.to_string());
    let shortened = with_short_amounts(fact, &currency.unwrap_or_default().to_uppercase());
    let pieces = shortened.split_inclusive(SEPARATORS).map(|piece| {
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
    let candidates = [
        (Op::ReadAccounts, LabelTarget::Client(id.parse().ok()?)),
        (Op::ReadAccounts, LabelTarget::Account(id.parse().ok()?)),
        (Op::ReadWallets, LabelTarget::Wallet(id.parse().ok()?)),
    ];
    let may_read = |operation| context.caller.clients.is_none() && context.may(operation);
    let mut readable = candidates.into_iter().filter(|(operation, _)| may_read(*operation));
    readable.find_map(|(_, labeled)| context.label(labeled))
}

/// Shortens `0.50000000 LTC (50000000 litoshi)` to `0.5 LTC`, and
/// `a value of 1.50 (150 minor units)` to `1.50 USD`, and `1 d (86400 s)` to `1 d`.
fn with_short_amounts(fact: &str, currency: &str) -> String {
    let words: Vec<&str> = fact.split(' ').collect();
    let mut rest = words.as_slice();
    let mut pieces = Vec::new();
    while let Some(first) = rest.first() {
        let (piece, length) =
            leading_amount(rest, currency).unwrap_or_else(|| ((*first).to_owned(), 1));
        pieces.push(piece);
        rest = rest.get(length..).unwrap_or_default();
    }
    pieces.join(" ")
}

/// Returns the short form of the amount that `words` starts with, and the number of words that it
/// replaces.
fn leading_amount(words: &[&str], currency: &str) -> Option<(String, usize)> {
    if let ["a", "value", "of", _, cents, "minor", last, ..] = words {
        let number =
            with_commas(&cents.strip_prefix('(')?.parse::<Amount>().ok()?.with_decimals(CENTS));
        return Some((format!("{number} {currency}{}", last.strip_prefix("units)")?), 7));
    }
    if let [unit @ ("d" | "h" | "min" | "s"), seconds, last, ..] = words
        && seconds.strip_prefix('(').is_some_and(|seconds| seconds.parse::<u64>().is_ok())
    {
        return Some((format!("{unit}{}", last.strip_prefix("s)")?), 3));
    }
    let [number, symbol, base_units, unit @ ..] = words else { return None };
    let is_amount = number.contains('.') && base_units.strip_prefix('(')?.parse::<Amount>().is_ok();
    let (last, length) = match unit {
        ["base", last, ..] => (last, 5),
        [last, ..] => (last, 4),
        [] => return None,
    };
    let (_, punctuation) = last.split_once(')').filter(|_| is_amount)?;
    let number = with_commas(number.trim_end_matches('0').trim_end_matches('.'));
    Some((format!("{number} {symbol}{punctuation}"), length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_shortened_but_never_rounded() {
        for (fact, expected) in [
            ("at most 1000.00000000 LTC (100000000000 litoshi); only", "at most 1,000 LTC; only"),
            ("0.000001 USDC (1 base units) (max_fee)", "0.000001 USDC (max_fee)"),
            ("up to a value of 10000.50 (1000050 minor units), then", "up to 10,000.50 USD, then"),
            ("within 1 d 2 h (93600 s), per client", "within 1 d 2 h, per client"),
            ("at most 20 transfers (velocity)", "at most 20 transfers (velocity)"),
        ] {
            assert_eq!(with_short_amounts(fact, "USD"), expected);
        }
    }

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
