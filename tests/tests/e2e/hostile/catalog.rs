//! Declares cases: what a compromised server tries, and how signers must respond.
//!
//! A test declares each case where it runs it, with [`case!`] or [`attack!`]. The macros also
//! register the case, and `make regenerate` lists all registered cases in `README.md`.

use std::collections::BTreeSet;
use std::fmt::{self, Write as _};
use std::path::Path;

use strongroom_domain::protocol::SignerResponse;
use strongroom_domain::{ErrorCode, reason::IntoReasonParam as _};
use strongroom_testkit::golden::Golden;

/// How a signer must respond.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Expected {
    /// Refuse with this error code and keep working.
    Refused(ErrorCode),
    /// Report this error code, and refuse everything until a restart.
    Stops(ErrorCode),
    /// Report that its data or the request is corrupt.
    Corrupt,
    /// Close the connection, or refuse to start.
    NoResponse,
    /// Repeat an earlier response, without signing or recording anything new.
    NothingNew,
}

impl fmt::Display for Expected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(code) => write!(f, "refused: `{code}`"),
            Self::Stops(code) => write!(f, "stops: `{code}`"),
            Self::Corrupt => f.write_str("stops: corrupt"),
            Self::NoResponse => f.write_str("no response"),
            Self::NothingNew => f.write_str("nothing new"),
        }
    }
}

/// Something that a compromised server tries, and the response that signers must give.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Case {
    pub(super) description: &'static str,
    pub(super) expected: Expected,
    /// Where the case is declared.
    pub(super) file: &'static str,
    pub(super) line: u32,
}

inventory::collect!(Case);

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}:{})", self.description, self.file, self.line)
    }
}

/// A case in a table of similar ones, with the change that it makes to an honest request.
pub(super) struct Attack<T> {
    pub(super) case: Case,
    pub(super) tamper: T,
}

/// Declares a [`Case`], for example `case!("an extra output", Refused(SignerIntentMismatch))`. The
/// second argument is a variant of [`Expected`] with its [`ErrorCode`], neither of which needs an
/// import.
macro_rules! case {
    ($description:literal, $response:ident $(($code:ident))? $(,)?) => {{
        const CASE: $crate::hostile::catalog::Case = $crate::hostile::catalog::Case {
            description: $description,
            expected: $crate::hostile::catalog::Expected::$response
                $((strongroom_domain::ErrorCode::$code))?,
            file: file!(),
            line: line!(),
        };
        inventory::submit!(CASE);
        CASE
    }};
}
pub(super) use case;

/// Declares an [`Attack`]. Takes the arguments of [`case!`], followed by the tampering.
macro_rules! attack {
    ($description:literal, $response:ident $(($code:ident))?, $tamper:expr $(,)?) => {
        $crate::hostile::catalog::Attack {
            case: $crate::hostile::catalog::case!($description, $response $(($code))?),
            tamper: $tamper,
        }
    };
}
pub(super) use attack;

/// Asserts that a signer's response is the one that the case expects.
#[track_caller]
pub(super) fn assert_response(case: Case, response: &SignerResponse) {
    let is_expected = match (case.expected, response) {
        (Expected::Refused(code), SignerResponse::Refused(refusal)) => refusal.code == code,
        (Expected::Stops(code), SignerResponse::Corrupt { reason, .. }) => {
            reason.param("error_code") == Some(&code.into_param())
        }
        (Expected::Corrupt, SignerResponse::Corrupt { .. }) => true,
        _ => false,
    };
    assert!(is_expected, "{case}: expected {:?}, found {response:?}", case.expected);
}

/// Asserts a case that expects [`Expected::NoResponse`].
#[track_caller]
pub(super) fn assert_no_response(case: Case, is_silent: bool) {
    assert_eq!(case.expected, Expected::NoResponse, "{case}");
    assert!(is_silent, "{case}");
}

/// Asserts a case that expects [`Expected::NothingNew`].
#[track_caller]
pub(super) fn assert_nothing_new(case: Case, is_unchanged: bool) {
    assert_eq!(case.expected, Expected::NothingNew, "{case}");
    assert!(is_unchanged, "{case}");
}

/// Returns all declared cases, in the order of the source code.
fn cases() -> Vec<Case> {
    let mut cases: Vec<Case> = inventory::iter::<Case>.into_iter().copied().collect();
    cases.sort_by_key(|case| (case.file, case.line, case.description));
    cases
}

/// The part of `README.md` between the number of cases and their tables.
const INTRODUCTION: &str = "\
Each is tried on real signers by an attacker who has the server's TLS key and can write any log, but has no
user's or signer's key. The signers are processes if that matters, and otherwise run inside the test, on
their own files. After each case the same signers sign an honest withdrawal. One that has stopped is
restarted first, and if it has stopped for good, the others sign.

The forged logs, and the tampered transactions of multisig wallets and of keys in an HSM, also go to an
air-gapped signer, which must give the same responses. It never holds MPC keys.

- *refused*: the signer responds with this error code and keeps working.
- *stops*: it reports the error code, and executes no request until its operator restarts it.
- *no response*: the connection is closed, or the signer doesn't start.
- *nothing new*: it signs and records nothing that it hadn't before.
";

fn document() -> String {
    let cases = cases();
    let mut text = format!(
        "# What a compromised server tries\n\n\
         `make regenerate` writes this page from the {} cases that the tests in this directory declare.\n\n\
         {INTRODUCTION}",
        cases.len()
    );
    for group in cases.chunk_by(|first, second| first.file == second.file) {
        let file = Path::new(group[0].file).file_name().unwrap().display();
        write!(text, "\n## [{file}]({file})\n\n| attack | response |\n|---|---|\n").unwrap();
        for case in group {
            writeln!(text, "| {} | {} |", case.description, case.expected).unwrap();
        }
    }
    text
}

#[test]
fn the_catalog_names_at_least_a_hundred_cases_once_each() {
    let mut names = BTreeSet::new();
    for case in cases() {
        assert!(names.insert((case.file, case.description)), "{case} is declared twice");
    }
    assert!(names.len() >= 100, "{} cases", names.len());
}

#[test]
fn the_catalog_has_a_case_for_each_rule_of_a_signer() {
    let cases = cases();
    let is_provoked = |code: ErrorCode| {
        let responses = [Expected::Refused(code), Expected::Stops(code)];
        cases.iter().any(|case| responses.contains(&case.expected))
    };
    let rules = ErrorCode::ALL.iter().filter(|code| code.id().starts_with("signer_"));
    let missing: Vec<_> = rules.filter(|code| !is_provoked(**code)).collect();
    assert!(missing.is_empty(), "no case provokes {missing:?}");
}

#[test]
fn golden_document_is_the_catalog() {
    Golden::new("tests/tests/e2e/hostile/README.md").check(&document());
}
