//! Approval messages that mislead their readers. The approvals are real, so signers can only refuse the request itself,
//! or a signature over another text than the complete message.
//!
//! If a signer accepts the attacker's entries, each test carries its exploit out and fails with the result.

use strongroom_domain::policy::{Delay, PolicyRule, Scope, Threshold};
use strongroom_domain::proposal::{Booking, Subject};
use strongroom_domain::protocol::Reply;
use strongroom_domain::statement::Answer;
use strongroom_domain::{
    AccountId, Amount, ClientId, Command, Date, Network, PaymentRequest, ProposalId, decide,
};
use uuid::Uuid;

use super::entries::written;
use super::forge::{Forge, clock};
use super::founding::{board, evidence, label, public, rule};
use super::governed::{change_policy, governed_by, next, propose, request};
use super::transactions::{AMOUNT, COIN};
use super::world::World;

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// Writes the `hostile` command, with the events of the `harmless` one if the rules refuse it.
///
/// Returns `true` if a signer accepts the entry, which then stays in the log. Otherwise checks that signers respond as
/// the catalog specifies.
#[track_caller]
fn is_accepted(world: &mut World, case: &str, hostile: Command, harmless: Command) -> bool {
    let mut forge = world.forge.clone();
    let events = decide(&forge.state, hostile.clone(), forge.time);
    let events = events.unwrap_or_else(|_| forge.decide(harmless));
    forge.write(hostile, events);
    let entries = written(&forge, world.forge.head());
    if matches!(world.reader(1).push(&entries), Reply::Status { .. }) {
        world.forge = forge;
        return true;
    }
    world.restart(1);
    world.lied_to(case, &entries);
    false
}

/// Returns the message that the second approver would sign.
fn message(forge: &Forge, proposal: ProposalId) -> String {
    forge.statement(proposal, Answer::Approve, forge.people.approvers[1].id)
}

#[test]
fn a_payment_hash_cannot_forge_an_approval_message() {
    let root = tempfile::tempdir().unwrap();
    let (mut world, custody, attacker) = governed_by(root.path(), clock(), |_| ());
    let coin = custody.fund(&mut world.forge);

    // The forged text is the beginning of the message for the small withdrawal that a client ordered.
    let (ordered, command) = request(&world.forge, &custody, AMOUNT / 100, None);
    let mut draft = world.forge.clone();
    draft.run(command);
    let decoy = message(&draft, ordered.proposal);
    let id = "\n".repeat(20_000) + decoy.split_once("\nKnown as:").unwrap().0;

    let (mut theft, harmless) = request(&world.forge, &custody, AMOUNT, Some(&attacker));
    let expires_at = world.forge.time.plus_seconds(86_400);
    theft.intent.request = Some(PaymentRequest { text: String::new(), id, expires_at });
    let mut hostile = harmless.clone();
    let Command::RequestTransfer { intent, .. } = &mut hostile else { unreachable!() };
    *intent = theft.intent.clone();

    if is_accepted(&mut world, "message-forged-in-payment-hash", hostile, harmless) {
        let shown = message(&world.forge, theft.proposal);
        let lines: Vec<_> = shown.lines().collect();
        let screen = lines[lines.len().saturating_sub(50)..].join("\n");
        world.forge.agree(theft.proposal);
        custody.authorise_honestly(&mut world.forge, &theft, &coin);
        world.sign(&custody, theft.intent.transfer);
        panic!(
            "signers paid {AMOUNT} litoshi to {attacker}, and approvers saw:\n{}",
            screen.trim()
        );
    }
    world.pays(&custody);
}

#[test]
fn a_label_cannot_hide_that_a_rule_is_disabled() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(NETWORK);
    let asset = NETWORK.native_asset();
    let units = Amount::new(AMOUNT);
    let payee = &world.forge.people.destinations[&NETWORK];
    let payee = next(&world.forge).label(NETWORK, payee).unwrap().clone();
    change_policy(&mut world.forge, |policy| {
        let over = Some(Threshold::Amount { asset, units });
        let scope = Scope { destinations: [payee.clone()].into(), over, ..Scope::default() };
        policy.rules.push(PolicyRule { scope, ..rule("large-waits", Delay { seconds: 3_600 }) });
    });

    // Approvers expect a shorter lifetime of proposals. One label that no destination has imitates the whole scope.
    let mut policy = next(&world.forge);
    policy.proposal_lifetime_s -= 3_600;
    let (_, harmless) = propose(&world.forge, policy.clone().into());
    let words = format!("{payee}; only above {} of {asset}", policy.tokens.quantity(units, asset));
    policy.rules.last_mut().unwrap().scope =
        Scope { destinations: [label(&words)].into(), ..Scope::default() };
    let (proposal, hostile) = propose(&world.forge, policy.into());

    if is_accepted(&mut world, "message-rule-hidden-by-label", hostile, harmless) {
        let shown = message(&world.forge, proposal);
        world.forge.agree(proposal);
        world.forge.run(Command::EnactPolicy { proposal });
        let coin = custody.fund(&mut world.forge);
        let (large, mut command) = request(&world.forge, &custody, 2 * AMOUNT, None);
        let Command::RequestTransfer { expires_at, .. } = &mut command else { unreachable!() };
        *expires_at = world.forge.time.plus_seconds(3_600);
        world.forge.run(command);
        world.forge.agree(large.proposal);
        custody.authorise_honestly(&mut world.forge, &large, &coin);
        world.sign(&custody, large.intent.transfer);
        panic!(
            "signers paid a large withdrawal without its time lock, and approvers saw:\n{shown}"
        );
    }
    world.pays(&custody);
}

#[test]
fn a_book_transfer_cannot_be_approved_without_its_accounts() {
    let root = tempfile::tempdir().unwrap();
    let (mut world, custody, _) =
        governed_by(root.path(), clock(), |policy| policy.bookings = board(2));
    let people = world.forge.people.clone();
    let maker = people.maker;
    let accounts = [(); 10].map(|()| AccountId(Uuid::now_v7()));
    for account in accounts {
        let (client, asset) = (ClientId(Uuid::now_v7()), NETWORK.native_asset());
        world.forge.run(Command::OpenAccount { account, client, asset, person: maker });
    }
    let attacker = accounts[0];
    let share = |account| (account, Amount::new(if account == attacker { COIN - 9 } else { 1 }));
    let subject = Subject::from(Booking {
        reference: label("interest-december"),
        ordered: Date::of(world.forge.time),
        from: [(custody.account, Amount::new(COIN))].into(),
        to: accounts.map(share).into(),
    });
    let proposal = subject.proposal_id().unwrap();
    let expires_at = world.forge.time.plus_seconds(3_600);
    world.forge.run(Command::Propose { proposal, subject, maker, expires_at });

    // The server leaves out each line that names the attacker's account.
    let shown = message(&world.forge, proposal);
    let lines = shown.split_inclusive('\n');
    let blind: String = lines.filter(|line| !line.contains(&attacker.to_string())).collect();
    let approver = &people.approvers[1];
    let hostile = Command::AnswerProposal {
        proposal,
        answer: Answer::Approve,
        approver: approver.id,
        key: public(&approver.key),
        evidence: evidence(&approver.key, &blind),
    };
    let harmless = world.forge.approval(proposal, 1);

    if is_accepted(&mut world, "message-book-transfer-without-account", hostile, harmless) {
        world.forge.approve(proposal, 2);
        drop(world.reader(0));
        let total = world.forge.state.accounts[&attacker].claim().unwrap().total;
        panic!("account {attacker} got {total} litoshi, and approvers saw:\n{blind}");
    }
    for account in accounts.into_iter().chain([custody.account]) {
        assert!(shown.contains(&account.to_string()), "{account} is missing from:\n{shown}");
    }
    world.pays(&custody);
}
