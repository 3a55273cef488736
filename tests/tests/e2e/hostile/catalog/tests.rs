//! Checks that the catalog is complete: enough cases, every error code of a signer, and a test for
//! each case. Also checks that the document matches the catalog, and regenerates it on request.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;
use strongroom_domain::ErrorCode;
use strongroom_testkit::golden::Golden;

use super::{Expected, cases, groups};

fn told(response: Expected) -> String {
    match response {
        Expected::Refused(code) => format!("refused: `{code}`"),
        Expected::Stops(code) => format!("stops: `{code}`"),
        Expected::Corrupt => "stops: corrupt".to_owned(),
        Expected::Silent => "no response".to_owned(),
        Expected::NothingMore => "nothing that it did not give before".to_owned(),
    }
}

fn document() -> String {
    let mut text = format!(
        "# What a compromised server tries\n\n\
         Written by `make regenerate` from the catalog in `tests/tests/e2e/hostile/catalog`. A\n\
         test fails where this page and the tests disagree.\n\n\
         {} cases. Each is tried on real signers by an attacker who has the server's TLS key and writes any\n\
         log, and who never has a user's key or a signer's (`tests/tests/e2e/hostile`). The signers are\n\
         processes if that matters, and otherwise run inside the test program, on their own files. After\n\
         each an honest payment is signed by the same signers; one that stopped is started again first, and\n\
         where one stops for good the others pay.\n\n\
         Custodians also bring the false logs, and the false transactions of multisig wallets and of a key in\n\
         an HSM, to an offline signer on media. It gives the same responses. It never holds MPC keys.\n\n\
         - *refused*: the signer responds with this rule and goes on.\n\
         - *stops*: it names the rule and carries out no request any more, until its operator starts it again.\n\
         - *no response*: the connection is closed, or the signer does not start.\n",
        cases().count()
    );
    for group in groups() {
        let _ = write!(text, "\n## {}\n\n| id | what | response |\n|---|---|---|\n", group.title);
        for case in group.cases {
            let _ = writeln!(text, "| `{}` | {} | {} |", case.id, case.tried, told(case.response));
        }
    }
    text
}

/// All string literals of the tests outside the catalog, and how often each occurs.
fn quoted() -> BTreeMap<String, usize> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/hostile");
    let mut occurrences = BTreeMap::new();
    for file in std::fs::read_dir(directory).unwrap() {
        let path = file.unwrap().path();
        if path.is_file() {
            for part in std::fs::read_to_string(path).unwrap().split('"') {
                *occurrences.entry(part.to_owned()).or_default() += 1;
            }
        }
    }
    occurrences
}

#[test]
fn the_catalog_names_at_least_a_hundred_cases_once_each() {
    let mut names = BTreeSet::new();
    for group in groups() {
        for case in group.cases {
            assert!(case.id.starts_with(&format!("{}-", group.prefix)), "{}", case.id);
            assert!(names.insert(case.id), "{} is there twice", case.id);
        }
    }
    assert!(names.len() >= 100, "{} cases", names.len());
}

#[test]
fn each_case_of_the_catalog_has_a_test() {
    let quoted = quoted();
    // Cases for several protocols are named in the tests once, without the protocol.
    let shared = |id: &str| {
        let protocols = super::super::rounds::PROTOCOLS.iter();
        let mut cases =
            protocols.filter_map(|(prefix, _)| id.strip_prefix(prefix)?.strip_prefix('-'));
        cases.any(|case| quoted.contains_key(case))
    };
    let is_tried = |id: &&str| quoted.contains_key(*id) || shared(id);
    let untried: Vec<_> = cases().map(|case| case.id).filter(|id| !is_tried(id)).collect();
    assert!(untried.is_empty(), "no test tries {untried:?}");
}

#[test]
fn the_catalog_has_a_case_for_each_rule_of_a_signer() {
    let provoked = |code: &ErrorCode| {
        cases().any(|case| {
            matches!(
                case.response,
                Expected::Refused(expected) | Expected::Stops(expected) if expected == *code
            )
        })
    };
    let rules = ErrorCode::ALL.iter().filter(|code| code.id().starts_with("signer_"));
    let missing: Vec<_> = rules.filter(|code| !provoked(code)).collect();
    assert!(missing.is_empty(), "no case provokes {missing:?}");
}

#[test]
fn golden_document_is_the_catalog() {
    Golden::new("tests/tests/e2e/hostile/README.md").check(&document());
}
