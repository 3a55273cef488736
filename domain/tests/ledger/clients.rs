//! Tests of client status: which clients can withdraw, and who decides that.
//!
//! The policy ranks clients in *classes*, here `basic` and above it `professional`. A lower class
//! never allows more than a higher one, so a single compliance officer can lower a client's class,
//! while raising it takes a quorum. To *admit* a client is to make it active. An active client also
//! has a date by which it must be reviewed.

use crate::{
    commands::seen,
    compliance::{SERVER, ledger_with_compliance_server, propose_as_compliance},
    genesis::*,
    golden::same_text,
    governance::proposal_id,
    institution::*,
    ledger::*,
    names::*,
    policy,
};
use strongroom_domain::{
    Aggregate as _, Amount, ClientId, Command, Digest, ErrorCode, Timestamp,
    approval_message::{self, Vote},
    checks_of,
    clients::{ClientStatus, ClientStatusAuthor, ClientStatusSet, Clients, MAX_CLIENTS},
    governance::ServiceAccountSignature,
    policy::{
        Approvals, Cleared, ClientRules, ComplianceRules, KeepYears, LimitPer, ListRules,
        PolicyRule, RuleEffect, Scope, ScreeningOutcome, Velocity, VelocityLimit,
    },
    proposal::SetClientStatus,
    screening::{ScreeningCheck, ScreeningSubject},
    transfer::{ClosedTransfer, Transfer},
};
use uuid::Uuid;

const DAY_S: u64 = 86_400;

/// A ledger with two client classes and no active client. The compliance server may admit clients
/// for up to a day.
fn ledger_with_client_classes() -> TestLedger {
    let mut ledger = ledger_with_compliance_server();
    let mut policy = active_policy(&ledger);
    policy.version += 1;
    let lists = ListRules { need: [].into(), max_age_s: DAY_S, names_at: 92 };
    let classes = vec![label("basic"), label("professional")];
    let clients = Some(ClientRules { classes, server_admits_for_s: Some(DAY_S) });
    policy.compliance = Some(ComplianceRules {
        lists,
        keep_years: KeepYears::EU,
        services: [].into(),
        clients,
        travel_rule: None,
        sample: None,
    });
    ledger.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
    ledger
}

fn active(class: &str, review_by: Timestamp) -> ClientStatus {
    ClientStatus::Active { class: label(class), review_by }
}

/// Sets `CLIENT`'s status on the authority of a single compliance officer.
fn by_officer(status: ClientStatus) -> Command {
    let author = ClientStatusAuthor::Officer(COM);
    Command::SetClientStatus(ClientStatusSet { client: CLIENT, status, record: None, author })
}

/// Sets `CLIENT`'s status with the compliance server's signature.
fn by_server(ledger: &TestLedger, status: ClientStatus) -> Command {
    let author = |signature| {
        ClientStatusAuthor::Server(ServiceAccountSignature {
            service_account: SERVER,
            at: ledger.now,
            signature,
        })
    };
    let set =
        ClientStatusSet { client: CLIENT, status, record: None, author: author(no_signature()) };
    let signature = sign(&key_of(SERVER.0), &approval_message::client_status(LOG, &set));
    Command::SetClientStatus(ClientStatusSet { author: author(signature), ..set })
}

/// Proposes this status for `CLIENT`, as proposal `n`.
fn propose_status(ledger: &mut TestLedger, n: u128, status: ClientStatus) {
    let subject =
        SetClientStatus { clients: [CLIENT].into(), status, record: Digest([7; 32]) }.into();
    ledger.execute(propose_as_compliance(ledger, n, subject)).unwrap();
}

/// Sets `CLIENT`'s status through proposal `n`, approved by the compliance quorum.
fn set(ledger: &mut TestLedger, n: u128, status: ClientStatus) {
    propose_status(ledger, n, status);
    ledger.approve(proposal_id(n), &[ANN, BEN]);
}

/// A log in which the compliance quorum has admitted the client as `professional`.
pub(crate) fn admitted() -> TestLedger {
    let mut ledger = ledger_with_client_classes();
    let review_by = ledger.now.plus_seconds(100 * DAY_S);
    set(&mut ledger, 1, active("professional", review_by));
    ledger
}

/// A log in which one officer has lowered a client's class.
pub(crate) fn lowered() -> TestLedger {
    let mut ledger = admitted();
    let review_by = ledger.now.plus_seconds(DAY_S);
    ledger.execute(by_officer(active("basic", review_by))).unwrap();
    ledger
}

#[test]
fn a_book_transfer_needs_active_clients_on_both_sides() {
    use crate::book_transfers::{self, BUYER, BUYER_LTC, between, sale};
    let mut ledger = ledger_with_client_classes();
    book_transfers::allow(&mut ledger, "treasury");
    let set_buyer = |ledger: &mut TestLedger, n, status| {
        let subject = SetClientStatus { clients: [BUYER].into(), status, record: Digest([7; 32]) };
        ledger.execute(propose_as_compliance(ledger, n, subject.into())).unwrap();
        ledger.approve(proposal_id(n), &[ANN, BEN]);
    };
    let days = |ledger: &TestLedger, days| active("basic", ledger.now.plus_seconds(days * DAY_S));
    let (for_a_day, for_a_week) = (days(&ledger, 1), days(&ledger, 7));
    set_buyer(&mut ledger, 1, for_a_week);
    book_transfers::refused(&mut ledger, &sale("a", 1_000), ErrorCode::ClientInactive);
    set(&mut ledger, 2, for_a_day);
    book_transfers::post_book_transfer(&mut ledger, &sale("a", 1_000));
    ledger.wait(DAY_S);
    book_transfers::refused(&mut ledger, &sale("b", 1_000), ErrorCode::ReviewOverdue);
    let since = ledger.now;
    set(&mut ledger, 3, ClientStatus::Closed { since });
    book_transfers::refused(
        &mut ledger,
        &between("b", BUYER_LTC, LTC_ACCOUNT, 1),
        ErrorCode::ClientInactive,
    );
}

#[test]
fn a_client_is_paid_out_only_while_active() {
    let mut ledger = ledger_with_client_classes();
    ledger.refused(ledger.request(1, LTC_WALLET, 1_000), ErrorCode::ClientInactive);
    let review_by = ledger.now.plus_seconds(DAY_S);
    set(&mut ledger, 1, active("basic", review_by));
    ledger.start_signing(1, LTC_WALLET, 1_000);
    assert_eq!(ledger.authorized(1, 1), Ok(()));
    let since = ledger.now;
    set(&mut ledger, 2, ClientStatus::Closed { since });
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::ClientInactive);
    ledger.refused(ledger.request(2, LTC_WALLET, 1_000), ErrorCode::ClientInactive);
}

#[test]
fn after_the_review_date_no_transfer_can_be_requested() {
    let mut ledger = ledger_with_client_classes();
    let review_by = ledger.now.plus_seconds(60);
    set(&mut ledger, 1, active("basic", review_by));
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.wait(60);
    assert_eq!(ledger.state.clients.reviews_by(ledger.now), 1);
    ledger.refused(ledger.request(2, LTC_WALLET, 1_000), ErrorCode::ReviewOverdue);
    assert_eq!(ledger.authorized(1, 1), Ok(()), "earlier requests can still be signed");
}

/// The compliance server pages through closed clients to find data to erase, instead of scanning
/// all of them at once.
#[test]
fn closed_clients_are_paginated_in_order_of_closure() {
    let mut clients = Clients::default();
    let at = |seconds| Timestamp::EPOCH.plus_seconds(seconds);
    let [last, first, second, third] = [(1, 30), (2, 10), (3, 20), (4, 20)]
        .map(|(n, seconds)| (ClientId(Uuid::from_u128(n)), at(seconds)));
    for (client, since) in [last, first, second, third] {
        let status = ClientStatus::Closed { since };
        let author = ClientStatusAuthor::Officer(OLA);
        let set = ClientStatusSet { client, status, record: None, author };
        clients.evolve(&set.into(), since).unwrap();
    }
    let mut read = Vec::new();
    while let Some(next) = clients.closed_by(at(30), read.last().copied()).next() {
        read.push(next);
    }
    assert_eq!(read, [first, second, third, last]);
    assert_eq!(clients.closed_by(at(29), Some(third)).next(), None);
}

#[test]
fn one_officer_can_only_make_a_status_stricter() {
    let mut ledger = admitted();
    let near = ledger.now.plus_seconds(DAY_S);
    let far = ledger.now.plus_seconds(200 * DAY_S);
    for wrong in [active("professional", far), ClientStatus::Closed { since: ledger.now }] {
        ledger.refused(by_officer(wrong), ErrorCode::ClientStatus);
    }
    ledger.execute(by_officer(active("basic", near))).unwrap();
    ledger.refused(by_officer(active("professional", near)), ErrorCode::ClientStatus);
    ledger.refused(by_officer(active("unheard-of", near)), ErrorCode::ClientStatus);
}

#[test]
fn the_compliance_server_only_admits_new_clients_to_the_lowest_class() {
    let mut ledger = ledger_with_client_classes();
    let review_by = ledger.now.plus_seconds(DAY_S);
    let too_late = review_by.plus_seconds(1);
    for wrong in [active("professional", review_by), active("basic", too_late)] {
        ledger.refused(by_server(&ledger, wrong), ErrorCode::ClientStatus);
    }
    let admit = by_server(&ledger, active("basic", review_by));
    let count = ledger.execute(admit.clone()).unwrap().len();
    assert_eq!((count, ledger.execute(admit)), (1, Ok(Vec::new())), "a replay has no effect");
    ledger.wait(60);
    ledger.refused(by_server(&ledger, active("basic", too_late)), ErrorCode::ClientStatus);
}

#[test]
fn a_rule_can_apply_to_a_class_of_clients() {
    let mut ledger = ledger_with_client_classes();
    let mut policy = active_policy(&ledger);
    policy.version += 1;
    let max = VelocityLimit::Amount { asset: LTC, units: Amount::new(1_000) };
    let effect = RuleEffect::Velocity(Velocity { window_s: DAY_S, per: LimitPer::Client, max });
    let scope = Scope { classes: [label("basic")].into(), ..Scope::default() };
    policy.rules.push(PolicyRule { id: label("basic-limit"), scope, effect });
    ledger.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
    let review_by = ledger.now.plus_seconds(DAY_S);
    set(&mut ledger, 1, active("professional", review_by));
    ledger.execute(ledger.request(1, LTC_WALLET, 1_001)).unwrap();
    let is_refused = |ledger: &TestLedger, n: u8| {
        matches!(ledger.state.transfers[&transfer(n)], Transfer::Closed(ClosedTransfer::Refused))
    };
    assert!(!is_refused(&ledger, 1));
    ledger.execute(by_officer(active("basic", review_by))).unwrap();
    ledger.execute(ledger.request(2, LTC_WALLET, 1_001)).unwrap();
    assert!(is_refused(&ledger, 2));
}

/// A single officer, or a compromised server, can lower a client's class, so doing that must never
/// relax the policy.
#[test]
fn a_lower_class_of_clients_never_allows_more() {
    let mut ledger = ledger_with_client_classes();
    let of_class = |name: &str, effect| {
        let scope = Scope { classes: [label(name)].into(), ..Scope::default() };
        PolicyRule { id: label("of-a-class"), scope, effect }
    };
    for (rule, is_valid) in [
        (
            of_class("basic", RuleEffect::Approvals(Approvals { require: quorum(1, "treasury") })),
            true,
        ),
        (
            of_class(
                "professional",
                RuleEffect::Approvals(Approvals { require: quorum(2, "treasury") }),
            ),
            false,
        ),
        (of_class("basic", RuleEffect::Permit), false),
        (of_class("professional", RuleEffect::Permit), true),
    ] {
        let change = policy::propose(&ledger, proposal_id(9), |policy| policy.rules.push(rule));
        if is_valid {
            ledger.clone().execute(change).unwrap();
        } else {
            ledger.refused(change, ErrorCode::PolicyInvalid);
        }
    }
}

/// A client can get a deposit address before the compliance server has admitted it.
#[test]
fn deposits_of_new_clients_obey_the_rules_for_the_lowest_class() {
    let mut ledger = ledger_with_client_classes();
    let mut policy = active_policy(&ledger);
    policy.version += 1;
    let scope = Scope { classes: [label("basic")].into(), ..Scope::default() };
    let effect =
        RuleEffect::Cleared(Cleared { check: ScreeningCheck::TravelRule, max_age_s: DAY_S });
    policy.rules.push(PolicyRule { id: label("travel_rule"), scope, effect });
    ledger.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
    let (deposit, seen) = seen(LTC_WALLET, 9, 1_000);
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    let checks = checks_of(&ledger.state, &ScreeningSubject::Deposit(deposit)).unwrap();
    assert!(checks.contains_key(&ScreeningCheck::TravelRule));
}

/// Screening vendors add risk levels over time, so an unknown level or service goes to manual
/// review.
#[test]
fn an_unknown_screening_level_requires_manual_review() {
    let mut rules = active_policy(&ledger_with_client_classes()).compliance.unwrap();
    let levels =
        [(label("low"), ScreeningOutcome::Clear), (label("severe"), ScreeningOutcome::Refuse)];
    rules.services = [(label("trm"), levels.into())].into();
    for (service, level, expected) in [
        ("trm", "low", ScreeningOutcome::Clear),
        ("trm", "severe", ScreeningOutcome::Refuse),
        ("trm", "Low", ScreeningOutcome::Human),
        ("trm", "", ScreeningOutcome::Human),
        ("other", "low", ScreeningOutcome::Human),
    ] {
        assert_eq!(rules.outcome(&label(service), level), expected, "{service} {level}");
    }
}

#[test]
fn golden_approval_message_lists_a_bounded_set_of_clients_and_their_status() {
    let mut ledger = ledger_with_client_classes();
    let review_by = ledger.now.plus_seconds(DAY_S);
    propose_status(&mut ledger, 1, active("basic", review_by));
    same_text(
        "approve-set-client-status.v1.txt",
        &ledger.approval_message(proposal_id(1), BEN, Vote::Approve),
    );
    let many = 0..=u128::try_from(MAX_CLIENTS).unwrap();
    let clients = many.map(|n| ClientId(Uuid::from_u128(n))).collect();
    let status = active("basic", review_by);
    let subject = SetClientStatus { clients, status, record: Digest([7; 32]) }.into();
    ledger.refused(propose_as_compliance(&ledger, 2, subject), ErrorCode::ClientStatus);
}
