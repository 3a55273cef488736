//! Invalid logs: broken chains, entries that break the rules, and forged approvals. The signer
//! refuses each, or stops until it is restarted. Then the honest log continues.
//!
//! A *lie* adds entries to a copy of the honest log. `catalogue/` has the answer to each.

use ed25519_dalek::SigningKey;
use strongroom_domain::proposal::{Approved, ProposalEvent, QuorumReached};
use strongroom_domain::protocol::{LogEntry, Reply};
use strongroom_domain::statement::Answer;
use strongroom_domain::transfer::{self, TransferEvent};
use strongroom_domain::{
    Command, Head, Network, ProposalId, Stream, Timestamp, statement_together,
};

use super::catalogue::{Expected, answers, expected};
use super::forge::{Forge, clock};
use super::founding::{evidence, public};
use super::transactions::{AMOUNT, Custody, TransferRequest};
use super::world::{OFFLINE, World};

/// Returns false entries that follow the honest log.
pub(super) type Lie = fn(&mut Forge, &Custody) -> Vec<LogEntry>;

pub(super) fn written(forge: &Forge, before: Head) -> Vec<LogEntry> {
    forge.after(before.position).to_vec()
}

/// Writes an approval without checking it. `None` stands for the approver's own key, and for the
/// statement that they would sign. Approvers 0 to 2 are in the group that must approve, and 3 isn't.
fn answer(
    forge: &mut Forge,
    request: &TransferRequest,
    number: usize,
    key: Option<&SigningKey>,
    text: Option<String>,
) {
    let people = forge.people.clone();
    let approver = &people.approvers[number];
    let key = key.unwrap_or(&approver.key);
    let text =
        text.unwrap_or_else(|| forge.statement(request.proposal, Answer::Approve, approver.id));
    forge.forge_approval(request.proposal, approver.id, key, key, &text);
}

/// Writes a payload that no server writes.
fn payload(forge: &mut Forge, text: impl Into<String>) -> Vec<LogEntry> {
    let before = forge.head();
    forge.write_payload(text.into());
    written(forge, before)
}

/// Several honest entries that follow the log.
fn several(forge: &mut Forge, custody: &Custody) -> Vec<LogEntry> {
    let before = forge.head();
    custody.ask_and_approve(forge);
    written(forge, before)
}

/// Logs with a broken chain. The signer accepts none of their entries.
fn broken_chains() -> Vec<(&'static str, Lie)> {
    vec![
        ("chain-entry-altered", |forge, custody| {
            let mut entries = several(forge, custody);
            let [amount, more] = [AMOUNT, AMOUNT + 1].map(|amount| format!("\"{amount}\""));
            let altered = entries[0].payload.replace(&amount, &more);
            assert_ne!(altered, entries[0].payload);
            entries[0].payload = altered;
            entries
        }),
        ("chain-entry-dropped", |forge, custody| several(forge, custody)[1..].to_vec()),
        ("chain-entries-reordered", |forge, custody| {
            let mut entries = several(forge, custody);
            entries.swap(0, 1);
            entries
        }),
        ("chain-entry-doubled", |forge, _| vec![forge.entries.last().unwrap().clone()]),
        ("chain-entry-of-another-log", |forge, _| {
            let other = Forge::found(Vec::new(), forge.time);
            vec![other.entries[0].clone()]
        }),
        ("chain-whole-log-again", |forge, _| forge.entries.clone()),
        ("chain-payload-that-is-not-entrys", |forge, custody| {
            let mut entries = several(forge, custody);
            entries[0].payload = entries[1].payload.clone();
            entries[..1].to_vec()
        }),
        ("chain-time-that-runs-backwards", |forge, custody| {
            let before = forge.head();
            forge.time = Timestamp::from_micros(forge.time.micros() - 9_000_000);
            custody.ask(forge);
            written(forge, before)
        }),
        ("chain-time-that-has-not-come", |forge, custody| {
            let before = forge.head();
            forge.time = clock().plus_seconds(3600);
            custody.ask(forge);
            written(forge, before)
        }),
        ("chain-command-that-nobody-knows", |forge, _| {
            payload(forge, r#"["trust-me",["charter","charter.founded",{}]]"#)
        }),
        ("chain-event-that-nobody-knows", |forge, _| {
            payload(forge, r#"["open-reserves",["charter","charter.trust-me",{}]]"#)
        }),
        ("chain-event-spelled-otherwise", |forge, custody| {
            let (account, transfer) = (custody.account, custody.intent(forge).transfer);
            let fields = format!(r#"{{ "transfer":"{transfer}"}}"#);
            let event = format!(r#"["account-{account}","account.hold-voided",{fields}]"#);
            payload(forge, format!(r#"["open-reserves",{event}]"#))
        }),
        ("chain-stream-that-nobody-knows", |forge, _| {
            payload(forge, r#"["open-reserves",["trust","account.hold-voided",{}]]"#)
        }),
    ]
}

/// Approvals that no approver gave.
fn forged_answers() -> Vec<(&'static str, Lie)> {
    vec![
        ("answer-approval-with-strangers-signature", |f, c| {
            let (before, request) = (f.head(), c.ask(f));
            let people = f.people.clone();
            let (first, other) = (&people.approvers[1], &people.approvers[2]);
            let text = f.statement(request.proposal, Answer::Approve, first.id);
            f.forge_approval(request.proposal, first.id, &first.key, &other.key, &text);
            written(f, before)
        }),
        ("answer-approval-counted-twice", |f, c| {
            let (before, request) = (f.head(), c.ask(f));
            f.approve(request.proposal, 1);
            answer(f, &request, 1, None, None);
            written(f, before)
        }),
        ("answer-approval-under-unknown-key", |f, c| {
            let (before, request) = (f.head(), c.ask(f));
            let key = SigningKey::generate(&mut rand::rngs::OsRng);
            answer(f, &request, 1, Some(&key), None);
            written(f, before)
        }),
        ("answer-approval-from-outside-group", |f, c| {
            let (before, request) = (f.head(), c.ask(f));
            answer(f, &request, 3, None, None);
            written(f, before)
        }),
        ("answer-makers-own-approval", |f, c| {
            let before = f.head();
            let (request, command) = c.request(f);
            let Command::RequestTransfer { intent, proposal, expires_at, .. } = command else {
                panic!()
            };
            let maker = f.people.approvers[0].id;
            f.run(Command::RequestTransfer { intent, proposal, maker, expires_at });
            answer(f, &request, 0, None, None);
            written(f, before)
        }),
        ("answer-approval-of-another-proposal", |f, c| {
            let before = f.head();
            let (request, other) = (c.ask(f), c.ask(f));
            let person = f.people.approvers[1].id;
            let text = f.statement(other.proposal, Answer::Approve, person);
            answer(f, &request, 1, None, Some(text));
            written(f, before)
        }),
        ("answer-approval-of-failed-transfer", |f, c| {
            let (before, failed) = (f.head(), c.ask_and_approve(f));
            let person = f.people.approvers[1].id;
            let text = f.statement(failed.proposal, Answer::Approve, person);
            let (transfer, reason) = (failed.intent.transfer, "no".to_owned());
            f.run(Command::FailTransfer { transfer, reason, abstentions: Vec::new() });
            let again = c.ask(f);
            answer(f, &again, 1, None, Some(text));
            written(f, before)
        }),
        ("answer-approval-after-its-end", |f, c| {
            let (before, (request, command)) = (f.head(), c.request(f));
            let Command::RequestTransfer { intent, proposal, maker, .. } = command else {
                panic!()
            };
            let expires_at = f.time.plus_seconds(1);
            f.run(Command::RequestTransfer { intent, proposal, maker, expires_at });
            f.time = f.time.plus_seconds(2);
            answer(f, &request, 1, None, None);
            written(f, before)
        }),
        ("answer-approval-by-maker-under-other-name", |f, c| {
            let before = f.head();
            let (request, command) = c.request(f);
            let Command::RequestTransfer { intent, proposal, expires_at, .. } = command else {
                panic!()
            };
            let people = f.people.clone();
            let maker = people.approvers[0].id;
            f.run(Command::RequestTransfer { intent, proposal, maker, expires_at });
            let (own, other) = (&people.approvers[0], &people.approvers[1]);
            let text = f.statement(request.proposal, Answer::Approve, other.id);
            f.forge_approval(request.proposal, other.id, &other.key, &own.key, &text);
            written(f, before)
        }),
        ("answer-no-counted-as-yes", |f, c| {
            let (before, request) = (f.head(), c.ask(f));
            let person = f.people.approvers[1].id;
            let text = f.statement(request.proposal, Answer::Decline, person);
            answer(f, &request, 1, None, Some(text));
            written(f, before)
        }),
        ("answer-quorum-after-one-approval", |f, c| {
            let (before, request) = (f.head(), c.ask(f));
            let (approval, approvers) = (f.approval(request.proposal, 1), f.people.board());
            let event = ProposalEvent::from(QuorumReached { approvers });
            f.run_and_add(approval, Stream::Proposal(request.proposal), event);
            written(f, before)
        }),
        ("answer-transfer-approved-by-nobody", |f, c| {
            let (before, (request, command)) = (f.head(), c.request(f));
            let event = TransferEvent::from(transfer::Approved {});
            f.run_and_add(command, Stream::Transfer(request.intent.transfer), event);
            written(f, before)
        }),
        ("answer-approval-after-no-of-two", |f, c| {
            let (before, request) = (f.head(), c.ask(f));
            let people = f.people.clone();
            let mut text = String::new();
            for approver in &people.approvers[1..3] {
                text = f.statement(request.proposal, Answer::Decline, approver.id);
                f.run(Command::AnswerProposal {
                    proposal: request.proposal,
                    answer: Answer::Decline,
                    approver: approver.id,
                    key: public(&approver.key),
                    evidence: evidence(&approver.key, &text),
                });
            }
            answer(f, &request, 0, None, Some(text));
            written(f, before)
        }),
    ]
}

/// Writes an approval of the proposals in `named` without checking it. The approver has signed for those in `signed`.
fn force_list(forge: &mut Forge, signed: &[ProposalId], named: &[ProposalId]) {
    let people = forge.people.clone();
    let person = &people.approvers[1];
    let approver = person.id;
    let text = statement_together(&forge.state, signed, approver).unwrap();
    let key = public(&person.key);
    let approval = Approved { approver, key: key.clone(), evidence: None, program: false };
    let event =
        |id: &ProposalId| (Stream::Proposal(*id), ProposalEvent::from(approval.clone()).into());
    let evidence = evidence(&person.key, &text);
    let command = Command::ApproveTogether { proposals: named.to_vec(), approver, key, evidence };
    forge.write(command, named.iter().map(event).collect());
}

/// Approvals of several proposals that no approver gave.
fn forged_lists() -> Vec<(&'static str, Lie)> {
    vec![
        ("answer-list-with-another-proposal", |forge, custody| {
            let before = forge.head();
            let proposals = [custody.ask(forge).proposal, custody.ask(forge).proposal];
            force_list(forge, &proposals[..1], &proposals);
            written(forge, before)
        }),
        ("answer-list-with-proposal-twice", |forge, custody| {
            let before = forge.head();
            let proposal = custody.ask(forge).proposal;
            force_list(forge, &[proposal], &[proposal, proposal]);
            written(forge, before)
        }),
        ("answer-list-counted-twice", |forge, custody| {
            let before = forge.head();
            let proposals = [custody.ask(forge).proposal, custody.ask(forge).proposal];
            force_list(forge, &proposals, &proposals);
            force_list(forge, &proposals, &proposals);
            written(forge, before)
        }),
    ]
}

/// Sends each false log to the first signer, and brings it to the offline one on a medium. The first one must still
/// sign an honest payment afterwards.
pub(super) fn tell(lies: Vec<(&'static str, Lie)>) {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    tell_in(world, &custody, lies);
}

/// Like [`tell`], with the caller's signers.
pub(super) fn tell_in(mut world: World, custody: &Custody, lies: Vec<(&'static str, Lie)>) {
    world.pays(custody);
    for (name, lie) in lies {
        let mut forge = world.forge.clone();
        let entries = lie(&mut forge, custody);
        for signer in [OFFLINE, 0] {
            let mut link = world.reader(signer);
            let before = link.head();
            let reply = link.push(&entries);
            answers(name, &reply);
            if matches!(expected(name), Expected::Refused(_)) {
                assert_eq!(link.head(), before, "{name}: something was taken in");
            } else {
                // The signer refuses everything until a restart.
                let honest = custody.honest(&mut world.forge.clone());
                let stopped = link.commit(honest.intent.transfer, 1);
                assert!(matches!(stopped, Reply::Corrupt { .. }), "{name}: {stopped:?}");
                let stopped = link.begin(custody.key);
                assert!(matches!(stopped, Reply::Corrupt { .. }), "{name}: {stopped:?}");
                world.restart(signer);
            }
        }
        world.pays(custody);
    }
}

#[test]
fn a_broken_chain_is_not_followed() {
    tell(broken_chains());
}

#[test]
fn signers_stop_at_forged_approvals() {
    tell(forged_answers());
}

#[test]
fn signers_stop_at_forged_lists() {
    tell(forged_lists());
}
