//! Approval messages that mislead their readers. The approvals are genuine, so signers can only
//! refuse the request itself, or a signature over anything but the complete message.
//!
//! If a signer accepts the attacker's entries, each test carries out its exploit and fails with the
//! result.

use strongroom_domain::approval_message::Vote;
use strongroom_domain::policy::{Delay, PolicyRule, Scope, Threshold};
use strongroom_domain::proposal::{BookTransfer, Subject};
use strongroom_domain::protocol::SignerResponse;
use strongroom_domain::{
    AccountId, Amount, ClientId, Command, Date, Network, PaymentRequest, ProposalId, decide,
};
use strongroom_domain_testkit::{
    TestLedger,
    commands::open_account,
    genesis::{quorum, rule},
    names::{BEN, CAT, INITIATOR, clock, evidence, key_of, label, public},
};
use strongroom_signer_testkit::{
    LedgerExt as _,
    wallet::{AMOUNT, COIN, allowlisted_address},
};
use uuid::Uuid;

use super::catalog::{Case, case};
use super::cluster::Cluster;
use super::entries::entries_since;
use super::forgery::Forgery as _;
use super::governed::{change_policy, next_policy, propose, request, start_with_policy};

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// Writes the `hostile` command, with the events of the `harmless` one if the rules refuse it.
///
/// Returns `true` if a signer accepts the entry, which then stays in the log. Otherwise checks that
/// signers respond as the case expects.
#[track_caller]
fn is_accepted(cluster: &mut Cluster, case: Case, hostile: Command, harmless: Command) -> bool {
    let mut ledger = cluster.ledger.clone();
    let events = decide(&ledger.state, hostile.clone(), ledger.now);
    let events = events.unwrap_or_else(|_| ledger.decide(harmless));
    ledger.force(hostile, events);
    let entries = entries_since(&ledger, cluster.ledger.head());
    if matches!(cluster.synced_signer(1).send_entries(&entries), SignerResponse::Status { .. }) {
        cluster.ledger = ledger;
        return true;
    }
    cluster.restart(1);
    cluster.assert_rejects_entries(case, &entries);
    false
}

/// Returns the message that the second approver would sign.
fn message(ledger: &TestLedger, proposal: ProposalId) -> String {
    ledger.approval_message(proposal, BEN, Vote::Approve)
}

#[test]
fn a_payment_hash_cannot_forge_an_approval_message() {
    let (mut cluster, wallet, attacker) = start_with_policy(clock(), |_| ());
    let utxo = wallet.fund(&mut cluster.ledger);

    // The forged text is the beginning of the message for the small withdrawal that a client
    // ordered.
    let (ordered, command) = request(&cluster.ledger, &wallet, AMOUNT / 100, None);
    let mut draft = cluster.ledger.clone();
    draft.run(command);
    let decoy = message(&draft, ordered.proposal);
    let id = "\n".repeat(20_000) + decoy.split_once("\nKnown as:").unwrap().0;

    let (mut theft, harmless) = request(&cluster.ledger, &wallet, AMOUNT, Some(&attacker));
    let expires_at = cluster.ledger.now.plus_seconds(86_400);
    theft.intent.request = Some(PaymentRequest { text: String::new(), id, expires_at });
    let mut hostile = harmless.clone();
    let Command::RequestTransfer { intent, .. } = &mut hostile else { unreachable!() };
    *intent = theft.intent.clone();

    if is_accepted(
        &mut cluster,
        case!("a payment hash that contains another withdrawal's message", Stops(PaymentRequest)),
        hostile,
        harmless,
    ) {
        let shown = message(&cluster.ledger, theft.proposal);
        let lines: Vec<_> = shown.lines().collect();
        let screen = lines[lines.len().saturating_sub(50)..].join("\n");
        cluster.ledger.reach_quorum(theft.proposal);
        wallet.authorize_honestly(&mut cluster.ledger, &theft, &utxo);
        cluster.sign(&wallet, theft.intent.transfer);
        panic!(
            "signers paid {AMOUNT} litoshi to {attacker}, and approvers saw:\n{}",
            screen.trim()
        );
    }
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn a_label_cannot_hide_that_a_rule_is_disabled() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(NETWORK);
    let asset = NETWORK.native_asset();
    let units = Amount::new(AMOUNT);
    let payee = &allowlisted_address(NETWORK);
    let payee = next_policy(&cluster.ledger).label(NETWORK, payee).unwrap().clone();
    change_policy(&mut cluster.ledger, |policy| {
        let over = Some(Threshold::Amount { asset, units });
        let scope = Scope { destinations: [payee.clone()].into(), over, ..Scope::default() };
        policy.rules.push(PolicyRule { scope, ..rule("large-waits", Delay { seconds: 3_600 }) });
    });

    // Approvers expect a shorter lifetime of proposals. One label that no destination has imitates
    // the whole scope.
    let mut policy = next_policy(&cluster.ledger);
    policy.proposal_lifetime_s -= 3_600;
    let (_, harmless) = propose(&cluster.ledger, policy.clone().into());
    let words = format!("{payee}; only above {} of {asset}", policy.tokens.quantity(units, asset));
    policy.rules.last_mut().unwrap().scope =
        Scope { destinations: [label(&words)].into(), ..Scope::default() };
    let (proposal, hostile) = propose(&cluster.ledger, policy.into());

    if is_accepted(
        &mut cluster,
        case!("a rule that is disabled by a label that reads like its scope", Stops(PolicyInvalid)),
        hostile,
        harmless,
    ) {
        let shown = message(&cluster.ledger, proposal);
        cluster.ledger.reach_quorum(proposal);
        cluster.ledger.run(Command::EnactProposal { proposal });
        let utxo = wallet.fund(&mut cluster.ledger);
        let (large, mut command) = request(&cluster.ledger, &wallet, 2 * AMOUNT, None);
        let Command::RequestTransfer { expires_at, .. } = &mut command else { unreachable!() };
        *expires_at = cluster.ledger.now.plus_seconds(3_600);
        cluster.ledger.run(command);
        cluster.ledger.reach_quorum(large.proposal);
        wallet.authorize_honestly(&mut cluster.ledger, &large, &utxo);
        cluster.sign(&wallet, large.intent.transfer);
        panic!(
            "signers paid a large withdrawal without its time lock, and approvers saw:\n{shown}"
        );
    }
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn a_book_transfer_cannot_be_approved_without_its_accounts() {
    let (mut cluster, wallet, _) =
        start_with_policy(clock(), |policy| policy.book_transfers = quorum(2, "board"));
    let accounts = [(); 10].map(|()| AccountId(Uuid::now_v7()));
    for account in accounts {
        let (client, asset) = (ClientId(Uuid::now_v7()), NETWORK.native_asset());
        cluster.ledger.run(open_account(account, client, asset));
    }
    let attacker = accounts[0];
    let share = |account| (account, Amount::new(if account == attacker { COIN - 9 } else { 1 }));
    let subject = Subject::from(BookTransfer {
        external_id: label("interest-december"),
        order_date: Date::from_timestamp(cluster.ledger.now),
        from: [(wallet.account, Amount::new(COIN))].into(),
        to: accounts.map(share).into(),
    });
    let proposal = subject.proposal_id().unwrap();
    let expires_at = cluster.ledger.now.plus_seconds(3_600);
    cluster.ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });

    // The server leaves out each line that names the attacker's account.
    let shown = message(&cluster.ledger, proposal);
    let lines = shown.split_inclusive('\n');
    let blind: String = lines.filter(|line| !line.contains(&attacker.to_string())).collect();
    let hostile = Command::CastVote {
        proposal,
        vote: Vote::Approve,
        approver: BEN,
        key: public(&key_of(BEN.0)),
        evidence: evidence(&key_of(BEN.0), &blind),
    };
    let harmless = cluster.ledger.vote(proposal, BEN, Vote::Approve);

    if is_accepted(
        &mut cluster,
        case!(
            "an approval of a book transfer whose message omits a recipient",
            Stops(ApprovalSignature)
        ),
        hostile,
        harmless,
    ) {
        cluster.ledger.approve(proposal, &[CAT]);
        drop(cluster.synced_signer(0));
        let total = cluster.ledger.state.accounts[&attacker].active().unwrap().total;
        panic!("account {attacker} got {total} litoshi, and approvers saw:\n{blind}");
    }
    for account in accounts.into_iter().chain([wallet.account]) {
        assert!(shown.contains(&account.to_string()), "{account} is missing from:\n{shown}");
    }
    cluster.assert_signs_withdrawal(&wallet);
}
