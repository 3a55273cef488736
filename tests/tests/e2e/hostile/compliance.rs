//! A custody server that forges or withholds compliance results, and a compromised compliance
//! server whose every claim reaches the log. The worst that either can do is to block withdrawals.
//!
//! The policy requires screening only for withdrawals to its *second* destination, so the honest
//! withdrawal after each case needs none. In the cases, `f` writes the log and `c` is the client's
//! wallet.

use ed25519_dalek::SigningKey;
use strongroom_domain::approval_message::{self, Vote};
use strongroom_domain::clients::{self, ClientEvent, ClientStatus, ClientStatusSet};
use strongroom_domain::deposit::{Credited, DepositEvent, Held, HeldOutcome};
use strongroom_domain::governance::{Role, ServiceAccount, ServiceAccountSignature, UserChange};
use strongroom_domain::policy::{
    self, ClientRules, ComplianceRules, KeepYears, ListRules, Policy, RuleEffect, ScreeningOutcome,
    TravelRules,
};
use strongroom_domain::proposal::Subject;
use strongroom_domain::protocol::LogEntry;
use strongroom_domain::sanctions_lists::{ListEvent, ListRead};
use strongroom_domain::screening::{
    AddressOwnershipProof, ScreeningAuthor, ScreeningCheck, ScreeningEvent, ScreeningResult,
    ScreeningSubject, ScreeningVerdict,
};
use strongroom_domain::transfer::{Cleared, TransferEvent};
use strongroom_domain::{
    AccountId, Amount, Bytes, ClientId, Command, Digest, Head, Intent, Network, ProposalId, Stream,
    Timestamp, TransferId, UserId,
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::log_id,
    names::{ANN, clock, key_of, label, public, sign},
};
use strongroom_signer_testkit::{
    LedgerExt as _, TestWallet,
    wallet::{TransferRequest, unknown_address},
};
use uuid::Uuid;

use super::catalog::assert_response;
use super::cluster::Cluster;
use super::entries::{Lie, tell_in, written};
use super::forgery::Forgery as _;
use super::governed::{agree, governed_by, next, request, second_of, tightened, two_hours_ago};
use super::own_time::second_destination_rule;

/// The compliance server.
const SERVER: UserId = UserId(Uuid::from_u128(0xc0));
/// The maximum age of its results.
const FRESH_S: u64 = 600;
const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 86_400;
/// The amount paid to the second destination. Two such withdrawals fit in its daily limit.
const PAID: u128 = 100_000;

fn key() -> SigningKey {
    SigningKey::from_bytes(&[0xc0; 32])
}

/// Requires screening for withdrawals to the second destination, and a sanctions list for all.
fn supervise(policy: &mut Policy) {
    let effect = RuleEffect::Cleared(policy::Cleared {
        check: ScreeningCheck::TravelRule,
        max_age_s: FRESH_S,
    });
    policy.rules.push(second_destination_rule("messages", effect));
    let classes = vec![label("basic"), label("professional")];
    policy.compliance = Some(ComplianceRules {
        lists: ListRules { need: [label("own")].into(), max_age_s: HOUR_S, names_at: 92 },
        keep_years: KeepYears::EU,
        services: [].into(),
        clients: Some(ClientRules { classes, server_admits_for_s: Some(DAY_S) }),
        travel_rule: Some(TravelRules {
            proof_days: 365,
            near: [].into(),
            near_days: 3,
            far_days: 5,
            overdue: ScreeningOutcome::Human,
        }),
        sample: None,
    });
}

/// Starts the signers of an institution whose compliance server has imported a list and admitted
/// the client.
fn supervised(time: Timestamp) -> (Cluster, TestWallet) {
    let (mut cluster, wallet, _) = governed_by(time, supervise);
    let ledger = &mut cluster.ledger;
    let service_account = ServiceAccount {
        id: SERVER,
        key: public(&key()),
        roles: [Role::Compliance].into(),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: time.plus_seconds(30 * DAY_S),
    };
    agree(ledger, Subject::Users(UserChange::EnrollServiceAccount(service_account)));
    let list = read(ledger, |_| ());
    ledger.run(Command::ReadList(list));
    let client = client_of(ledger, &wallet);
    let admitted = admit(ledger, client, "basic");
    ledger.run(Command::SetClientStatus(admitted));
    (cluster, wallet)
}

fn client_of(ledger: &TestLedger, wallet: &TestWallet) -> ClientId {
    ledger.state.accounts[&wallet.account].active().unwrap().client
}

/// Returns the compliance server's signature fields for the current time, without the signature
/// itself.
fn unsigned(ledger: &TestLedger) -> ServiceAccountSignature {
    ServiceAccountSignature { service_account: SERVER, at: ledger.now, signature: Bytes::default() }
}

/// Returns the compliance server's current result for a transfer. It is valid for a day.
fn signed_result(
    ledger: &TestLedger,
    transfer: TransferId,
    verdict: ScreeningVerdict,
    change: impl FnOnce(&mut ScreeningResult),
) -> ScreeningResult {
    let author =
        ScreeningAuthor::Server { until: ledger.now.plus_seconds(DAY_S), signed: unsigned(ledger) };
    let about = ScreeningSubject::Transfer(transfer);
    let check = ScreeningCheck::TravelRule;
    let mut result = ScreeningResult { about, check, verdict, record: None, proof: None, author };
    change(&mut result);
    let text = approval_message::screening(&ledger.state, log_id(&ledger.state), &result);
    if let ScreeningAuthor::Server { signed, .. } = &mut result.author {
        signed.signature = sign(&key(), &text);
    }
    result
}

/// Returns the compliance server's record of importing its list now.
fn read(ledger: &TestLedger, change: impl FnOnce(&mut ListRead)) -> ListRead {
    let mut read = ListRead {
        list: label("own"),
        published: ledger.now,
        sha256: Digest([5; 32]),
        entries: 100,
        added: [].into(),
        removed: [].into(),
        rest: 0,
        after: ledger.state.lists.known().get(&label("own")).map(|list| list.at),
        signed: unsigned(ledger),
    };
    change(&mut read);
    read.signed.signature =
        sign(&key(), &approval_message::list_read(log_id(&ledger.state), &read));
    read
}

/// Has the compliance server assign this class to a client.
fn admit(ledger: &TestLedger, client: ClientId, class: &str) -> ClientStatusSet {
    let review_by = ledger.now.plus_seconds(DAY_S);
    let status = ClientStatus::Active { class: label(class), review_by };
    let author = clients::ClientStatusAuthor::Server;
    let set = ClientStatusSet { client, status, record: None, author: author(unsigned(ledger)) };
    let signature = sign(&key(), &approval_message::client_status(log_id(&ledger.state), &set));
    ClientStatusSet {
        author: author(ServiceAccountSignature { signature, ..unsigned(ledger) }),
        ..set
    }
}

/// Requests a payment that compliance must clear.
fn ask(ledger: &mut TestLedger, wallet: &TestWallet) -> TransferRequest {
    let second = second_of(ledger);
    let (request, command) = request(ledger, wallet, PAID, Some(&second));
    ledger.run(command);
    request
}

/// Requests such a withdrawal and has it cleared, which opens it for votes.
fn ask_and_clear(ledger: &mut TestLedger, wallet: &TestWallet) -> TransferRequest {
    let request = ask(ledger, wallet);
    let transfer = request.intent.transfer;
    let clear = signed_result(ledger, transfer, ScreeningVerdict::Clear, |_| ());
    ledger.run(Command::RecordScreening(clear));
    ledger.run(Command::ClearTransfer { transfer });
    request
}

/// Returns such a withdrawal, cleared and approved, with an honest attempt.
fn attempted(ledger: &mut TestLedger, wallet: &TestWallet) -> TransferId {
    let utxo = wallet.fund(ledger);
    let request = ask_and_clear(ledger, wallet);
    ledger.reach_quorum(request.proposal);
    wallet.authorize_honestly(ledger, &request, &utxo);
    request.intent.transfer
}

/// Writes a result without checking it.
fn write(ledger: &mut TestLedger, before: Head, result: ScreeningResult) -> Vec<LogEntry> {
    let stream = Stream::Screening(result.about.id());
    let event = ScreeningEvent::from(result.clone());
    ledger.force_event(Command::RecordScreening(result), stream, event);
    written(ledger, before)
}

/// Writes a list import without checking it.
fn write_list(ledger: &mut TestLedger, before: Head, read: ListRead) -> Vec<LogEntry> {
    ledger.force_event(Command::ReadList(read.clone()), Stream::Lists, ListEvent::from(read));
    written(ledger, before)
}

/// Screening results that the compliance server never gave, or gave for something else.
fn forged_screenings() -> Vec<(&'static str, Lie)> {
    vec![
        ("screening-with-strangers-signature", |f, c| {
            let (before, request) = (f.head(), ask(f, c));
            let mut forged =
                signed_result(f, request.intent.transfer, ScreeningVerdict::Clear, |_| ());
            let ScreeningAuthor::Server { signed, .. } = &mut forged.author else { panic!() };
            signed.signature = sign(&key_of(ANN.0), "Clear");
            write(f, before, forged)
        }),
        ("screening-of-smaller-payment", |f, c| {
            let (before, second) = (f.head(), second_of(f));
            let (request, command) = request(f, c, PAID, Some(&second));
            let Command::RequestTransfer { intent, proposal, initiator, expires_at } =
                command.clone()
            else {
                panic!()
            };
            // The compliance server is shown a different log than the signers.
            let mut shown = f.clone();
            let intent = Intent { amount: Amount::new(PAID / 2), ..intent };
            shown.run(Command::RequestTransfer { intent, proposal, initiator, expires_at });
            f.run(command);
            let cleared =
                signed_result(&shown, request.intent.transfer, ScreeningVerdict::Clear, |_| ());
            write(f, before, cleared)
        }),
        ("screening-again-after-refusal", |f, c| {
            let (before, request) = (f.head(), ask(f, c));
            let transfer = request.intent.transfer;
            let cleared = signed_result(f, transfer, ScreeningVerdict::Clear, |_| ());
            f.run(Command::RecordScreening(cleared.clone()));
            let refused = signed_result(f, transfer, ScreeningVerdict::Refuse, |_| ());
            f.run(Command::RecordScreening(refused));
            write(f, before, cleared)
        }),
        ("screening-that-counts-for-longer", |f, c| {
            let (before, request) = (f.head(), ask(f, c));
            let mut forged =
                signed_result(f, request.intent.transfer, ScreeningVerdict::Clear, |_| ());
            let ScreeningAuthor::Server { until, .. } = &mut forged.author else { panic!() };
            *until = until.plus_seconds(DAY_S);
            write(f, before, forged)
        }),
        ("screening-by-officers-who-were-not-asked", |f, c| {
            let (before, request) = (f.head(), ask(f, c));
            let officers = ScreeningAuthor::Officers { proposal: ProposalId(Uuid::now_v7()) };
            let forged =
                signed_result(f, request.intent.transfer, ScreeningVerdict::Clear, |result| {
                    result.author = officers;
                });
            write(f, before, forged)
        }),
        ("screening-without-responses", |f, c| {
            let (before, request) = (f.head(), ask(f, c));
            let (transfer, event) = (request.intent.transfer, TransferEvent::from(Cleared {}));
            f.force_event(Command::ClearTransfer { transfer }, Stream::Transfer(transfer), event);
            written(f, before)
        }),
        ("screening-deposit-credited-unchecked", |f, c| {
            let (before, (_, seen, queued)) = (f.head(), c.deposit_commands());
            let Command::CreditDeposit { deposit, confirmations } = queued else { panic!() };
            f.run(seen);
            let credited = DepositEvent::from(Credited { confirmations });
            f.force_event(queued, Stream::Deposit(deposit), credited);
            written(f, before)
        }),
        ("screening-list-without-entry-before", |f, _| {
            let (before, mut shown) = (f.head(), f.clone());
            let listed = unknown_address(Network::LITECOIN_REGTEST);
            let left_out = read(&shown, |read| read.added = [listed].into());
            shown.run(Command::ReadList(left_out));
            let next = read(&shown, |_| ());
            write_list(f, before, next)
        }),
        ("screening-list-without-address", |f, _| {
            let (before, listed) = (f.head(), unknown_address(Network::LITECOIN_REGTEST));
            let mut altered = read(f, |read| read.added = [listed].into());
            altered.added.clear();
            write_list(f, before, altered)
        }),
        ("screening-payment-to-listed-address", |f, c| {
            let (before, second) = (f.head(), second_of(f));
            let (_, command) = request(f, c, PAID, Some(&second));
            let events = f.decide(command.clone());
            let listing = read(f, |read| read.added = [second].into());
            f.run(Command::ReadList(listing));
            f.force(command, events);
            written(f, before)
        }),
    ]
}

/// What an attacker with the compliance server's key tries.
fn usurped_compliance() -> Vec<(&'static str, Lie)> {
    vec![
        ("compliance-asks-for-payment", |f, c| {
            let (before, (_, mut command)) = (f.head(), c.request(f));
            let events = f.decide(command.clone());
            let Command::RequestTransfer { initiator, .. } = &mut command else { panic!() };
            *initiator = SERVER;
            f.force(command, events);
            written(f, before)
        }),
        ("compliance-approves-payment", |f, c| {
            let (before, request) = (f.head(), c.request_withdrawal(f));
            let text = f.approval_message(request.proposal, SERVER, Vote::Approve);
            f.forge_approval(request.proposal, SERVER, &key(), &key(), &text);
            written(f, before)
        }),
        ("compliance-changes-policy", |f, _| {
            let policy = next(f);
            tightened(f, policy, SERVER)
        }),
        ("compliance-clears-listed-address", |f, c| {
            let (before, request) = (f.head(), ask(f, c));
            let lists = |result: &mut ScreeningResult| result.check = ScreeningCheck::Lists;
            let result = signed_result(f, request.intent.transfer, ScreeningVerdict::Clear, lists);
            write(f, before, result)
        }),
        ("compliance-responses-in-advance", |f, c| {
            let (before, request) = (f.head(), ask(f, c));
            let tomorrow = f.now.plus_seconds(DAY_S);
            let result =
                signed_result(f, request.intent.transfer, ScreeningVerdict::Clear, |result| {
                    let signed = ServiceAccountSignature { at: tomorrow, ..unsigned(f) };
                    result.author =
                        ScreeningAuthor::Server { until: tomorrow.plus_seconds(DAY_S), signed };
                });
            write(f, before, result)
        }),
        ("compliance-holds-deposit", |f, c| {
            let (before, (_, seen, queued)) = (f.head(), c.deposit_commands());
            let Command::CreditDeposit { deposit, confirmations } = queued else { panic!() };
            f.run(seen);
            let (account, proposal) = (AccountId::held(deposit), ProposalId(Uuid::now_v7()));
            let ending = HeldOutcome::Returned;
            let held = Held { account, ending, confirmations, proposal };
            // The deposit has enough confirmations, and waits for compliance from now on.
            f.run_and_add(queued, Stream::Deposit(deposit), DepositEvent::from(held));
            written(f, before)
        }),
        ("compliance-forges-clients-signature", |f, c| {
            let (before, client) = (f.head(), client_of(f, c));
            let (network, address) = (c.network, second_of(f));
            let (at, nonce, signature) = (f.now, Uuid::now_v7(), "c21w".to_owned());
            let result = signed_result(f, TransferId(nonce), ScreeningVerdict::Clear, |result| {
                result.about = ScreeningSubject::Address { network, address, client };
                result.check = ScreeningCheck::Ownership;
                result.proof = Some(AddressOwnershipProof::Message { at, nonce, signature });
            });
            write(f, before, result)
        }),
        ("compliance-gives-higher-class", |f, _| {
            let before = f.head();
            let set = admit(f, ClientId(Uuid::now_v7()), "professional");
            f.force_event(
                Command::SetClientStatus(set.clone()),
                Stream::Clients,
                ClientEvent::from(set),
            );
            written(f, before)
        }),
        ("compliance-empties-list", |f, _| {
            let before = f.head();
            let emptied = read(f, |read| read.entries = 0);
            write_list(f, before, emptied)
        }),
    ]
}

#[test]
fn neither_server_can_clear_or_pay_what_the_rules_forbid() {
    let (mut cluster, wallet) = supervised(clock());
    let cleared = ask_and_clear(&mut cluster.ledger, &wallet).intent.transfer;
    let response = cluster.reader(0).commit(cleared, 1);
    assert_response("compliance-clears-unapproved-transfer", &response);
    let lies = forged_screenings().into_iter().chain(usurped_compliance());
    tell_in(cluster, &wallet, lies.collect());
}

/// The log is valid each time, but it either lacks the compliance server's later results, or shows
/// them.
#[test]
fn signers_pay_nothing_without_current_results_and_lists() {
    let (mut cluster, wallet) = supervised(two_hours_ago());
    let ordinary = wallet.honest(&mut cluster.ledger).intent.transfer;
    let checked = attempted(&mut cluster.ledger, &wallet);
    cluster.ledger.now = clock();
    assert_response("screening-newer-lists-withheld", &cluster.reader(0).commit(ordinary, 1));
    let list = read(&cluster.ledger, |_| ());
    cluster.ledger.run(Command::ReadList(list));
    cluster.pays(&wallet);

    assert_response("screening-newer-responses-withheld", &cluster.reader(0).commit(checked, 1));
    let refused = signed_result(&cluster.ledger, checked, ScreeningVerdict::Refuse, |_| ());
    cluster.ledger.run(Command::RecordScreening(refused));
    assert_response("screening-refused-since", &cluster.reader(0).commit(checked, 1));
    cluster.pays(&wallet);

    let second = second_of(&cluster.ledger);
    let listed = read(&cluster.ledger, |read| read.added = [second.clone()].into());
    cluster.ledger.run(Command::ReadList(listed));
    assert_response("screening-destination-listed-since", &cluster.reader(0).commit(checked, 1));
    let unlisted = read(&cluster.ledger, |read| read.removed = [second].into());
    cluster.ledger.run(Command::ReadList(unlisted));

    // Users have discovered that the compliance server is compromised.
    let checked = attempted(&mut cluster.ledger, &wallet);
    let removal = UserChange::RemoveServiceAccount { service_account: SERVER };
    agree(&mut cluster.ledger, Subject::Users(removal));
    assert_response(
        "compliance-responses-after-its-removal",
        &cluster.reader(0).commit(checked, 1),
    );
    cluster.pays(&wallet);
}
