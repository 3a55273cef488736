//! Keeps the policy documentation in sync with the code: the section on each rule kind in
//! `docs/reference/policy.md`, and the example in `docs/internals/add-a-policy-rule.md`.

use super::inputs::*;
use crate::aggregates::policy::{rules::SOURCES, *};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

/// Reads a file, given its path relative to this crate.
fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// An effect of each kind as the log stores it: a JSON array with one element per line, sorted by
/// kind.
const EXAMPLES: &str = include_str!("examples.json");

/// Returns the text of each section of the policy reference that describes a kind, by kind.
fn sections() -> BTreeMap<String, String> {
    let page = read("../docs/reference/policy.md");
    let mut sections = BTreeMap::new();
    for section in page.split("\n### `").skip(1) {
        let (kind, rest) = section.split_once("`\n").expect("a heading with only the kind");
        let text = rest.split("\n## ").next().unwrap_or_default();
        let twice = sections.insert(kind.to_owned(), text.to_owned());
        assert!(twice.is_none(), "two sections for {kind}");
    }
    sections
}

#[test]
fn every_kind_of_rule_has_a_section_and_every_section_is_a_kind() {
    let sections: BTreeSet<_> = sections().into_keys().collect();
    let kinds: BTreeSet<_> = EffectKind::ALL.iter().map(|kind| kind.id().to_owned()).collect();
    assert_eq!(sections, kinds);
}

#[test]
fn every_kind_of_rule_has_tests_in_its_file() {
    let decisions = read("src/aggregates/policy/evaluate/decisions.json");
    for (kind, file) in SOURCES {
        assert!(file.contains("#[test]"), "{kind} has no test");
        // `Compromise` and `BookVelocity` are exempt, because they don't evaluate withdrawals.
        let is_compared = decisions.contains(&format!("\"kind\": \"{kind}\""))
            || file.contains(".verdict(")
            || [EffectKind::Compromise, EffectKind::BookVelocity].contains(kind);
        assert!(
            is_compared,
            "no test of {kind} compares a whole verdict with `TestTransfer::verdict`"
        );
    }
}

#[test]
fn the_guide_for_new_rules_shows_a_whole_file() {
    let guide = read("../docs/internals/add-a-policy-rule.md");
    assert!(
        guide.contains(&read("src/aggregates/policy/rules/delay.rs")),
        "copy delay.rs into the guide"
    );
}

/// Returns an example effect of each kind, sorted by kind.
pub(super) fn examples() -> Vec<RuleEffect> {
    serde_json::from_str(EXAMPLES).expect("an array of effects")
}

#[test]
fn every_kind_of_rule_has_an_example() {
    let actual: Vec<_> = examples().iter().map(|effect| effect.kind().id()).collect();
    let mut expected: Vec<_> = EffectKind::ALL.iter().map(|kind| kind.id()).collect();
    expected.sort_unstable();
    assert_eq!(actual, expected, "examples.json has one effect of each kind, sorted by kind");
}

#[test]
fn every_example_is_a_valid_rule() {
    for effect in examples() {
        let kind = effect.kind();
        let json = serde_json::to_string(&effect).expect("JSON");
        let is_stored_form = EXAMPLES.lines().any(|line| line.trim().trim_end_matches(',') == json);
        assert!(is_stored_form, "the log writes the example of {kind} as {json}");
        let mut policy = policy([rule("x-example", effect)]);
        policy.prices = None;
        assert_eq!(policy.check(), Ok(()), "{kind}");
    }
}

#[test]
fn the_names_of_kinds_are_labels_and_are_read_back() {
    for kind in EffectKind::ALL {
        assert!(Label::try_from(kind.id().to_owned()).is_ok());
        let json = format!("\"{}\"", kind.id());
        assert_eq!(serde_json::from_str::<EffectKind>(&json).expect("a kind"), *kind);
        assert_eq!(serde_json::to_string(kind).expect("JSON"), json);
    }
    assert!(serde_json::from_str::<EffectKind>("\"teleport\"").is_err());
}

#[test]
fn the_documented_limits_match_the_code() {
    let sections = sections();
    for (kind, limit) in [
        ("allowlist", MAX_WAIT_S),
        ("tiers", MAX_WAIT_S),
        ("velocity", MAX_WINDOW_S),
        ("delay", MAX_WAIT_S),
        ("cleared", MAX_SCREENING_AGE_S),
    ] {
        let limit = format!("to `{}`", TimeSpan(limit));
        assert!(sections[kind].contains(&limit), "the section on {kind} lacks: {limit}");
    }
    assert!(sections["tiers"].contains(&format!("1 to {MAX_TIERS}")));
}
