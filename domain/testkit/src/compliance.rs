//! Plays the compliance server and its officers: screening results, manual decisions, and updates of
//! a sanctions list.

use crate::{genesis::*, institution::*, ledger::*, names::*};
use strongroom_domain::{
    Command, Digest, ProposalId, Timestamp, UserId, approval_message,
    governance::{Role, ServiceAccount, ServiceAccountSignature, UserChange},
    policy::{Cleared, ComplianceRules, KeepYears, ListRules},
    proposal::{ProposedScreening, Subject},
    sanctions_lists::ListRead,
    screening::{
        ScreeningAuthor, ScreeningCheck, ScreeningResult, ScreeningSubject, ScreeningVerdict,
    },
};
use uuid::Uuid;

/// The compliance server's service account.
pub const SERVER: UserId = UserId(Uuid::from_u128(0xc0));

/// The maximum age of a screening result, in seconds.
pub const RESULT_MAX_AGE_S: u64 = 600;

/// The maximum age of a list's latest update, in seconds.
pub const LIST_MAX_AGE_S: u64 = 3_600;

/// Returns a funded ledger with an enrolled compliance server. Compliance decisions need two
/// approvals, and lifting a freeze needs three.
pub fn ledger_with_compliance_server() -> TestLedger {
    let mut governance = governance_with_officers();
    governance.quorums.compliance = quorum(2, "treasury");
    governance.quorums.release = quorum(3, "treasury");
    for approver in governance.users.iter_mut().filter(|user| [ANN, BEN, CAT].contains(&user.id)) {
        approver.roles.insert(Role::Compliance);
    }
    let ledger = TestLedger::new(governance);
    let mut ledger = ledger.create_wallets().fund();
    let service_account = ServiceAccount {
        id: SERVER,
        key: public(&key_of(SERVER.0)),
        roles: [Role::Compliance].into(),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: ledger.now.plus_seconds(1_000_000),
    };
    ledger.pass_setup(0xc0, UserChange::EnrollServiceAccount(service_account).into(), BEN);
    ledger
}

/// Returns a ledger in which every withdrawal and deposit must pass the Travel Rule check.
pub fn ledger_with_travel_rule() -> TestLedger {
    let mut ledger = ledger_with_compliance_server();
    require_check(&mut ledger, "travel_rule", ScreeningCheck::TravelRule);
    ledger
}

/// Tightens the policy with a rule named `id` that requires `check`.
pub fn require_check(ledger: &mut TestLedger, id: &str, check: ScreeningCheck) {
    let mut policy = active_policy(ledger);
    policy.version += 1;
    policy.rules.push(rule(id, Cleared { check, max_age_s: RESULT_MAX_AGE_S }));
    ledger.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
}

/// Returns a Travel Rule result that the compliance server signed at `at`, valid for a day.
pub fn signed_by_server(
    ledger: &TestLedger,
    at: Timestamp,
    about: ScreeningSubject,
    verdict: ScreeningVerdict,
) -> ScreeningResult {
    let signed = ServiceAccountSignature { service_account: SERVER, at, signature: no_signature() };
    let author = ScreeningAuthor::Server { until: at.plus_seconds(86_400), signed };
    let check = ScreeningCheck::TravelRule;
    sign_result(
        ledger,
        ScreeningResult { about, check, verdict, record: None, proof: None, author },
    )
}

/// Signs `result` with the compliance server's key, replacing its previous signature.
pub fn sign_result(ledger: &TestLedger, result: ScreeningResult) -> ScreeningResult {
    let ScreeningAuthor::Server { until, signed } = &result.author else { unreachable!() };
    let signature =
        sign(&key_of(SERVER.0), &approval_message::screening(&ledger.state, LOG, &result));
    let author = ScreeningAuthor::Server {
        until: *until,
        signed: ServiceAccountSignature { signature, ..signed.clone() },
    };
    ScreeningResult { author, ..result }
}

/// Records a Travel Rule result, after advancing the clock so that it is newer than the previous
/// one.
pub fn record_result(ledger: &mut TestLedger, about: ScreeningSubject, verdict: ScreeningVerdict) {
    ledger.wait(1);
    ledger
        .execute(Command::RecordScreening(signed_by_server(ledger, ledger.now, about, verdict)))
        .unwrap();
}

/// Builds proposal `n`, by which compliance officers clear `check` by hand.
/// Builds a compliance officer's proposal `n` to clear `check` manually.
pub fn propose_screening(
    ledger: &TestLedger,
    n: u128,
    about: ScreeningSubject,
    check: ScreeningCheck,
) -> Command {
    propose_as_compliance(
        ledger,
        n,
        ProposedScreening { about, check, record: Digest([6; 32]) }.into(),
    )
}

/// Builds the command by which a compliance officer opens proposal `n`, which expires in an hour.
pub fn propose_as_compliance(ledger: &TestLedger, n: u128, subject: Subject) -> Command {
    let proposal = ProposalId(Uuid::from_u128(0xa000 + n));
    Command::Propose { proposal, subject, initiator: COM, expires_at: ledger.in_an_hour() }
}

/// Returns compliance rules that screen against sanctions lists, and require nothing else.
pub fn screening_only_lists(lists: ListRules) -> ComplianceRules {
    ComplianceRules {
        lists,
        keep_years: KeepYears::EU,
        services: [].into(),
        clients: None,
        travel_rule: None,
        sample: None,
    }
}

/// Builds a ledger whose policy requires one sanctions list, `own`, which is current and has no
/// addresses.
pub fn ledger_with_sanctions_list() -> TestLedger {
    let mut ledger = ledger_with_compliance_server();
    let mut policy = active_policy(&ledger);
    policy.version += 1;
    let lists = ListRules { need: [label("own")].into(), max_age_s: LIST_MAX_AGE_S, names_at: 92 };
    policy.compliance = Some(screening_only_lists(lists));
    ledger.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
    read_list(&mut ledger, &[]);
    ledger
}

/// Builds an unsigned update that follows the latest one and adds `added`, from a file of 100
/// entries.
pub fn list_update(ledger: &TestLedger, added: &[&str]) -> ListRead {
    ListRead {
        list: label("own"),
        published: ledger.now,
        sha256: Digest([5; 32]),
        entries: 100,
        added: added.iter().map(|text| address(text)).collect(),
        removed: [].into(),
        rest: 0,
        after: ledger.state.lists.known().get(&label("own")).map(|list| list.at),
        signed: ServiceAccountSignature {
            service_account: SERVER,
            at: ledger.now,
            signature: no_signature(),
        },
    }
}

/// Signs an update as the compliance server, and returns the command that records it.
pub fn signed_list_update(read: ListRead) -> Command {
    let signature = sign(&key_of(SERVER.0), &approval_message::list_read(LOG, &read));
    Command::ReadList(ListRead {
        signed: ServiceAccountSignature { signature, ..read.signed.clone() },
        ..read
    })
}

/// Records an update that adds `added` to the list, one second later so that it is newer than the
/// last.
pub fn read_list(ledger: &mut TestLedger, added: &[&str]) {
    ledger.wait(1);
    ledger.execute(signed_list_update(list_update(ledger, added))).unwrap();
}
