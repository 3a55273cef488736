//! Tests of the `Screening` aggregate, which keeps the latest compliance result of each check for
//! one transfer or deposit. A result comes from the compliance server or from compliance officers.

use super::*;
use crate::tests::scenario::given;
use strongroom_primitives::{Bytes, UserId};

fn about() -> ScreeningSubject {
    ScreeningSubject::Transfer(TransferId(Uuid::from_u128(1)))
}

fn at(seconds: u64) -> Timestamp {
    Timestamp::default().plus_seconds(seconds)
}

/// A Travel Rule result that the compliance server signed at `seconds`, valid for 100 seconds.
fn by_server(verdict: ScreeningVerdict, seconds: u64) -> ScreeningResult {
    let service_account = UserId(Uuid::from_u128(7));
    let signature = Bytes(vec![7; 64]);
    let signed = ServiceAccountSignature { service_account, at: at(seconds), signature };
    let until = at(seconds.saturating_add(100));
    ScreeningResult {
        about: about(),
        check: ScreeningCheck::TravelRule,
        verdict,
        record: None,
        proof: None,
        author: ScreeningAuthor::Server { until, signed },
    }
}

/// A Travel Rule result that compliance officers approved through a proposal.
fn by_officers(verdict: ScreeningVerdict) -> ScreeningResult {
    let author = ScreeningAuthor::Officers { proposal: ProposalId(Uuid::from_u128(9)) };
    ScreeningResult { author, ..by_server(verdict, 1) }
}

#[test]
fn only_a_newer_result_replaces_the_last_one() {
    let with = || given::<Screening>([by_server(ScreeningVerdict::Clear, 5).into()]);
    with().when(by_server(ScreeningVerdict::Clear, 5)).then_nothing();
    for seconds in [4, 5] {
        let older = by_server(ScreeningVerdict::Refuse, seconds);
        with().when(older).then_refused(ErrorCode::ScreeningInvalid);
    }
    let refused = by_server(ScreeningVerdict::Refuse, 6);
    let screening = with().when(refused.clone()).then([refused.into()]);
    assert_eq!(
        screening.newest(&ScreeningCheck::TravelRule).unwrap().verdict,
        ScreeningVerdict::Refuse
    );
    with().cannot_be_followed_by(by_server(ScreeningVerdict::Refuse, 4));
}

#[test]
fn after_officers_cleared_it_the_server_can_only_refuse() {
    let with = || given::<Screening>([by_officers(ScreeningVerdict::Clear).into()]);
    let waiting = by_server(ScreeningVerdict::Waiting(Party::Service), 6);
    with().when(waiting).then_refused(ErrorCode::ScreeningInvalid);
    let refused = by_server(ScreeningVerdict::Refuse, 6);
    with().when(refused.clone()).then([refused.into()]);
}

/// A server's result is limited by both its own expiry and the rule's max age. The officers' result
/// doesn't expire.
#[test]
fn a_result_is_valid_only_while_it_is_recent_enough() {
    let newest = NewestResult::from(&by_server(ScreeningVerdict::Clear, 5));
    assert!(newest.clears(50, at(55)));
    assert!(!newest.clears(50, at(56)));
    assert!(newest.clears(1_000, at(104)));
    assert!(!newest.clears(1_000, at(105)));
    assert!(
        !NewestResult::from(&by_server(ScreeningVerdict::Waiting(Party::Human), 5))
            .clears(50, at(6))
    );
    assert!(NewestResult::from(&by_officers(ScreeningVerdict::Clear)).clears(50, at(1_000_000)));
}

#[test]
fn a_check_has_one_canonical_string() {
    for text in ["service:trm", "travel_rule", "ownership", "lists"] {
        assert_eq!(text.parse::<ScreeningCheck>().unwrap().to_string(), text);
    }
    for text in ["trm", "service:", "service:TRM", "service:a b", "Ownership", ""] {
        assert!(text.parse::<ScreeningCheck>().is_err(), "{text}");
    }
}

/// Otherwise a result for the transfer could clear the deposit, or vice versa.
#[test]
fn a_transfer_and_a_deposit_with_one_id_share_no_screening() {
    let deposit = ScreeningSubject::Deposit(DepositId(Uuid::from_u128(1)));
    assert_ne!(about().id(), deposit.id());
}
