//! Tests signers against a custody server that forges or withholds screening results, and against a
//! compromised compliance server (the separate service that signs those results). The worst that
//! either can do is to block withdrawals.
//!
//! The policy requires screening only for withdrawals to its *second* destination, so the honest
//! withdrawal after each case needs none.
//!
//! To add a case, add an `attack!` to [`forged_screenings`] or [`stolen_compliance_key`]. Its
//! closure appends forged entries to a copy of the honest log, and returns them.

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

use super::catalog::{Attack, assert_response, attack, case};
use super::clocks::second_destination_rule;
use super::cluster::Cluster;
use super::entries::{ForgeEntries, entries_since, run_log_attacks_on};
use super::forgery::Forgery as _;
use super::governed::{
    force_tightening, next_policy, propose_and_approve, request, second_destination,
    start_with_policy, two_hours_ago,
};

/// The compliance server.
const COMPLIANCE_SERVER: UserId = UserId(Uuid::from_u128(0xc0));
/// The maximum age of its results.
const FRESH_S: u64 = 600;
const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 86_400;
/// The amount paid to the second destination. Two such withdrawals fit in its daily limit.
const PAID: u128 = 100_000;

fn compliance_key() -> SigningKey {
    SigningKey::from_bytes(&[0xc0; 32])
}

/// Requires screening for withdrawals to the second destination, and a sanctions list for all.
fn require_screening(policy: &mut Policy) {
    let effect = RuleEffect::Cleared(policy::Cleared {
        check: ScreeningCheck::TravelRule,
        max_age_s: FRESH_S,
    });
    policy.rules.push(second_destination_rule("messages", effect));
    let classes = vec![label("basic"), label("professional")];
    policy.compliance = Some(ComplianceRules {
        lists: ListRules { need: [label("internal")].into(), max_age_s: HOUR_S, names_at: 92 },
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
fn start_with_compliance(time: Timestamp) -> (Cluster, TestWallet) {
    let (mut cluster, wallet, _) = start_with_policy(time, require_screening);
    let ledger = &mut cluster.ledger;
    let service_account = ServiceAccount {
        id: COMPLIANCE_SERVER,
        key: public(&compliance_key()),
        roles: [Role::Compliance].into(),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: time.plus_seconds(30 * DAY_S),
    };
    propose_and_approve(ledger, Subject::Users(UserChange::EnrollServiceAccount(service_account)));
    let list = list_import(ledger, |_| ());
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
    ServiceAccountSignature {
        service_account: COMPLIANCE_SERVER,
        at: ledger.now,
        signature: Bytes::default(),
    }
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
        signed.signature = sign(&compliance_key(), &text);
    }
    result
}

/// Returns the compliance server's record of importing its list now.
fn list_import(ledger: &TestLedger, change: impl FnOnce(&mut ListRead)) -> ListRead {
    let mut read = ListRead {
        list: label("internal"),
        published: ledger.now,
        sha256: Digest([5; 32]),
        entries: 100,
        added: [].into(),
        removed: [].into(),
        rest: 0,
        after: ledger.state.lists.known().get(&label("internal")).map(|list| list.at),
        signed: unsigned(ledger),
    };
    change(&mut read);
    read.signed.signature =
        sign(&compliance_key(), &approval_message::list_read(log_id(&ledger.state), &read));
    read
}

/// Has the compliance server assign this class to a client.
fn admit(ledger: &TestLedger, client: ClientId, class: &str) -> ClientStatusSet {
    let review_by = ledger.now.plus_seconds(DAY_S);
    let status = ClientStatus::Active { class: label(class), review_by };
    let author = clients::ClientStatusAuthor::Server;
    let set = ClientStatusSet { client, status, record: None, author: author(unsigned(ledger)) };
    let signature =
        sign(&compliance_key(), &approval_message::client_status(log_id(&ledger.state), &set));
    ClientStatusSet {
        author: author(ServiceAccountSignature { signature, ..unsigned(ledger) }),
        ..set
    }
}

/// Requests a payment that compliance must clear.
fn request_screened(ledger: &mut TestLedger, wallet: &TestWallet) -> TransferRequest {
    let second = second_destination(ledger);
    let (request, command) = request(ledger, wallet, PAID, Some(&second));
    ledger.run(command);
    request
}

/// Requests such a withdrawal and has it cleared, which opens it for votes.
fn request_and_clear(ledger: &mut TestLedger, wallet: &TestWallet) -> TransferRequest {
    let request = request_screened(ledger, wallet);
    let transfer = request.intent.transfer;
    let clear = signed_result(ledger, transfer, ScreeningVerdict::Clear, |_| ());
    ledger.run(Command::RecordScreening(clear));
    ledger.run(Command::ClearTransfer { transfer });
    request
}

/// Returns such a withdrawal, cleared and approved, with an honest attempt.
fn authorized_withdrawal(ledger: &mut TestLedger, wallet: &TestWallet) -> TransferId {
    let utxo = wallet.fund(ledger);
    let request = request_and_clear(ledger, wallet);
    ledger.reach_quorum(request.proposal);
    wallet.authorize_honestly(ledger, &request, &utxo);
    request.intent.transfer
}

/// Writes a result without checking it.
fn force_result(ledger: &mut TestLedger, before: Head, result: ScreeningResult) -> Vec<LogEntry> {
    let stream = Stream::Screening(result.about.id());
    let event = ScreeningEvent::from(result.clone());
    ledger.force_event(Command::RecordScreening(result), stream, event);
    entries_since(ledger, before)
}

/// Writes a list import without checking it.
fn force_list_import(ledger: &mut TestLedger, before: Head, read: ListRead) -> Vec<LogEntry> {
    ledger.force_event(Command::ReadList(read.clone()), Stream::Lists, ListEvent::from(read));
    entries_since(ledger, before)
}

/// Screening results that the compliance server never gave, or gave for something else.
fn forged_screenings() -> Vec<Attack<ForgeEntries>> {
    vec![
        attack!(
            "a screening result with an attacker's signature",
            Stops(ScreeningInvalid),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), request_screened(ledger, wallet));
                let mut forged =
                    signed_result(ledger, request.intent.transfer, ScreeningVerdict::Clear, |_| ());
                let ScreeningAuthor::Server { signed, .. } = &mut forged.author else { panic!() };
                signed.signature = sign(&key_of(ANN.0), "Clear");
                force_result(ledger, before, forged)
            }
        ),
        attack!(
            "the screening result of a smaller withdrawal with the same ID",
            Stops(ScreeningInvalid),
            |ledger, wallet| {
                let (before, second) = (ledger.head(), second_destination(ledger));
                let (request, command) = request(ledger, wallet, PAID, Some(&second));
                let Command::RequestTransfer { intent, proposal, initiator, expires_at } =
                    command.clone()
                else {
                    panic!()
                };
                // The compliance server is shown a different log than the signers.
                let mut shown = ledger.clone();
                let intent = Intent { amount: Amount::new(PAID / 2), ..intent };
                shown.run(Command::RequestTransfer { intent, proposal, initiator, expires_at });
                ledger.run(command);
                let cleared =
                    signed_result(&shown, request.intent.transfer, ScreeningVerdict::Clear, |_| ());
                force_result(ledger, before, cleared)
            }
        ),
        attack!(
            "an earlier screening result, replayed after a refusal",
            Stops(ScreeningInvalid),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), request_screened(ledger, wallet));
                let transfer = request.intent.transfer;
                let cleared = signed_result(ledger, transfer, ScreeningVerdict::Clear, |_| ());
                ledger.run(Command::RecordScreening(cleared.clone()));
                let refused = signed_result(ledger, transfer, ScreeningVerdict::Refuse, |_| ());
                ledger.run(Command::RecordScreening(refused));
                force_result(ledger, before, cleared)
            }
        ),
        attack!(
            "a screening result with an extended validity",
            Stops(ScreeningInvalid),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), request_screened(ledger, wallet));
                let mut forged =
                    signed_result(ledger, request.intent.transfer, ScreeningVerdict::Clear, |_| ());
                let ScreeningAuthor::Server { until, .. } = &mut forged.author else { panic!() };
                *until = until.plus_seconds(DAY_S);
                force_result(ledger, before, forged)
            }
        ),
        attack!(
            "a screening result by compliance officers who never voted",
            Stops(ScreeningInvalid),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), request_screened(ledger, wallet));
                let officers = ScreeningAuthor::Officers { proposal: ProposalId(Uuid::now_v7()) };
                let forged = signed_result(
                    ledger,
                    request.intent.transfer,
                    ScreeningVerdict::Clear,
                    |result| {
                        result.author = officers;
                    },
                );
                force_result(ledger, before, forged)
            }
        ),
        attack!(
            "a withdrawal cleared without a screening result",
            Stops(ScreeningMissing),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), request_screened(ledger, wallet));
                let (transfer, event) = (request.intent.transfer, TransferEvent::from(Cleared {}));
                ledger.force_event(
                    Command::ClearTransfer { transfer },
                    Stream::Transfer(transfer),
                    event,
                );
                entries_since(ledger, before)
            }
        ),
        attack!(
            "a deposit credited before it was screened",
            Stops(LogUnlawful),
            |ledger, wallet| {
                let (before, (_, seen, queued)) = (ledger.head(), wallet.deposit_commands());
                let Command::CreditDeposit { deposit, confirmations } = queued else { panic!() };
                ledger.run(seen);
                let credited = DepositEvent::from(Credited { confirmations });
                ledger.force_event(queued, Stream::Deposit(deposit), credited);
                entries_since(ledger, before)
            }
        ),
        attack!(
            "a sanctions list import, with the previous import omitted",
            Stops(ListInvalid),
            |ledger, _| {
                let (before, mut shown) = (ledger.head(), ledger.clone());
                let listed = unknown_address(Network::LITECOIN_REGTEST);
                let left_out = list_import(&shown, |read| read.added = [listed].into());
                shown.run(Command::ReadList(left_out));
                let next = list_import(&shown, |_| ());
                force_list_import(ledger, before, next)
            }
        ),
        attack!(
            "a sanctions list import with an address removed",
            Stops(ScreeningInvalid),
            |ledger, _| {
                let (before, listed) = (ledger.head(), unknown_address(Network::LITECOIN_REGTEST));
                let mut altered = list_import(ledger, |read| read.added = [listed].into());
                altered.added.clear();
                force_list_import(ledger, before, altered)
            }
        ),
        attack!(
            "a new withdrawal to an address on a sanctions list",
            Stops(DestinationListed),
            |ledger, wallet| {
                let (before, second) = (ledger.head(), second_destination(ledger));
                let (_, command) = request(ledger, wallet, PAID, Some(&second));
                let events = ledger.decide(command.clone());
                let listing = list_import(ledger, |read| read.added = [second].into());
                ledger.run(Command::ReadList(listing));
                ledger.force(command, events);
                entries_since(ledger, before)
            }
        ),
    ]
}

/// What an attacker with the compliance server's key tries.
fn stolen_compliance_key() -> Vec<Attack<ForgeEntries>> {
    vec![
        attack!(
            "a withdrawal that the compliance server initiates",
            Stops(RoleMissing),
            |ledger, wallet| {
                let (before, (_, mut command)) = (ledger.head(), wallet.request(ledger));
                let events = ledger.decide(command.clone());
                let Command::RequestTransfer { initiator, .. } = &mut command else { panic!() };
                *initiator = COMPLIANCE_SERVER;
                ledger.force(command, events);
                entries_since(ledger, before)
            }
        ),
        attack!("an approval by the compliance server", Stops(RoleMissing), |ledger, wallet| {
            let (before, request) = (ledger.head(), wallet.request_withdrawal(ledger));
            let text = ledger.approval_message(request.proposal, COMPLIANCE_SERVER, Vote::Approve);
            ledger.forge_approval(
                request.proposal,
                COMPLIANCE_SERVER,
                &compliance_key(),
                &compliance_key(),
                &text,
            );
            entries_since(ledger, before)
        }),
        attack!("a policy that the compliance server tightens", Stops(RoleMissing), |ledger, _| {
            let policy = next_policy(ledger);
            force_tightening(ledger, policy, COMPLIANCE_SERVER)
        }),
        attack!(
            "a screening result that overrides the sanctions lists",
            Stops(ScreeningInvalid),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), request_screened(ledger, wallet));
                let lists = |result: &mut ScreeningResult| result.check = ScreeningCheck::Lists;
                let result =
                    signed_result(ledger, request.intent.transfer, ScreeningVerdict::Clear, lists);
                force_result(ledger, before, result)
            }
        ),
        attack!("a screening result dated tomorrow", Stops(ScreeningInvalid), |ledger, wallet| {
            let (before, request) = (ledger.head(), request_screened(ledger, wallet));
            let tomorrow = ledger.now.plus_seconds(DAY_S);
            let result =
                signed_result(ledger, request.intent.transfer, ScreeningVerdict::Clear, |result| {
                    let signed = ServiceAccountSignature { at: tomorrow, ..unsigned(ledger) };
                    result.author =
                        ScreeningAuthor::Server { until: tomorrow.plus_seconds(DAY_S), signed };
                });
            force_result(ledger, before, result)
        }),
        attack!(
            "a deposit held without compliance officers",
            Stops(LogUnlawful),
            |ledger, wallet| {
                let (before, (_, seen, queued)) = (ledger.head(), wallet.deposit_commands());
                let Command::CreditDeposit { deposit, confirmations } = queued else { panic!() };
                ledger.run(seen);
                let (account, proposal) = (AccountId::held(deposit), ProposalId(Uuid::now_v7()));
                let ending = HeldOutcome::Returned;
                let held = Held { account, ending, confirmations, proposal };
                // The deposit has enough confirmations, and waits for compliance from now on.
                ledger.run_and_add(queued, Stream::Deposit(deposit), DepositEvent::from(held));
                entries_since(ledger, before)
            }
        ),
        attack!(
            "a forged proof that a client owns an address",
            Stops(ScreeningInvalid),
            |ledger, wallet| {
                let (before, client) = (ledger.head(), client_of(ledger, wallet));
                let (network, address) = (wallet.network, second_destination(ledger));
                let (at, nonce, signature) = (ledger.now, Uuid::now_v7(), "c21w".to_owned());
                let result =
                    signed_result(ledger, TransferId(nonce), ScreeningVerdict::Clear, |result| {
                        result.about = ScreeningSubject::Address { network, address, client };
                        result.check = ScreeningCheck::Ownership;
                        result.proof =
                            Some(AddressOwnershipProof::Message { at, nonce, signature });
                    });
                force_result(ledger, before, result)
            }
        ),
        attack!(
            "a new client with a higher class than the lowest",
            Stops(ClientStatus),
            |ledger, _| {
                let before = ledger.head();
                let set = admit(ledger, ClientId(Uuid::now_v7()), "professional");
                ledger.force_event(
                    Command::SetClientStatus(set.clone()),
                    Stream::Clients,
                    ClientEvent::from(set),
                );
                entries_since(ledger, before)
            }
        ),
        attack!(
            "a sanctions list without entries, accepted by no officer",
            Stops(ListInvalid),
            |ledger, _| {
                let before = ledger.head();
                let emptied = list_import(ledger, |read| read.entries = 0);
                force_list_import(ledger, before, emptied)
            }
        ),
    ]
}

#[test]
fn neither_server_can_clear_or_pay_what_the_rules_forbid() {
    let (mut cluster, wallet) = start_with_compliance(clock());
    let cleared = request_and_clear(&mut cluster.ledger, &wallet).intent.transfer;
    let response = cluster.synced_signer(0).start_signing(cleared, 1);
    assert_response(
        case!("a withdrawal that is cleared but not approved", Refused(TransferState)),
        &response,
    );
    let attacks = forged_screenings().into_iter().chain(stolen_compliance_key());
    run_log_attacks_on(cluster, &wallet, attacks.collect());
}

/// The log is valid each time, but it either lacks the compliance server's later results, or shows
/// them.
#[test]
fn signers_pay_nothing_without_current_results_and_lists() {
    let (mut cluster, wallet) = start_with_compliance(two_hours_ago());
    let ordinary = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let checked = authorized_withdrawal(&mut cluster.ledger, &wallet);
    cluster.ledger.now = clock();
    assert_response(
        case!("a withdrawal, with a sanctions list that is too old", Refused(ScreeningMissing)),
        &cluster.synced_signer(0).start_signing(ordinary, 1),
    );
    let list = list_import(&cluster.ledger, |_| ());
    cluster.ledger.run(Command::ReadList(list));
    cluster.assert_signs_withdrawal(&wallet);

    assert_response(
        case!("a withdrawal whose screening result is too old", Refused(ScreeningMissing)),
        &cluster.synced_signer(0).start_signing(checked, 1),
    );
    let refused = signed_result(&cluster.ledger, checked, ScreeningVerdict::Refuse, |_| ());
    cluster.ledger.run(Command::RecordScreening(refused));
    assert_response(
        case!(
            "an approved withdrawal that compliance has refused since",
            Refused(ScreeningRefused)
        ),
        &cluster.synced_signer(0).start_signing(checked, 1),
    );
    cluster.assert_signs_withdrawal(&wallet);

    let second = second_destination(&cluster.ledger);
    let listed = list_import(&cluster.ledger, |read| read.added = [second.clone()].into());
    cluster.ledger.run(Command::ReadList(listed));
    assert_response(
        case!(
            "an approved withdrawal to an address that was listed since",
            Refused(DestinationListed)
        ),
        &cluster.synced_signer(0).start_signing(checked, 1),
    );
    let unlisted = list_import(&cluster.ledger, |read| read.removed = [second].into());
    cluster.ledger.run(Command::ReadList(unlisted));

    // Users have discovered that the compliance server is compromised.
    let checked = authorized_withdrawal(&mut cluster.ledger, &wallet);
    let removal = UserChange::RemoveServiceAccount { service_account: COMPLIANCE_SERVER };
    propose_and_approve(&mut cluster.ledger, Subject::Users(removal));
    assert_response(
        case!(
            "a withdrawal that a since removed compliance server cleared",
            Refused(ScreeningMissing)
        ),
        &cluster.synced_signer(0).start_signing(checked, 1),
    );
    cluster.assert_signs_withdrawal(&wallet);
}
