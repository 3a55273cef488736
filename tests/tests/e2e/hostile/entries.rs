//! A compromised server sends signers invalid logs: broken hash chains, entries that violate the
//! rules, and forged approvals. The signer either refuses the entries (`Refused`) or halts until it
//! is restarted (`Stops`). Then the honest log continues.
//!
//! To add a case, add an `attack!` to one of the tables. Its closure appends forged entries to a
//! copy of the honest log, and returns them.

use ed25519_dalek::SigningKey;
use strongroom_domain::approval_message::Vote;
use strongroom_domain::proposal::{Approved, ProposalEvent, QuorumReached};
use strongroom_domain::protocol::{LogEntry, SignerResponse};
use strongroom_domain::transfer::{self, TransferEvent};
use strongroom_domain::{
    Command, Head, Network, ProposalId, Stream, Timestamp, UserId, bulk_approval_message,
};
use strongroom_domain_testkit::{
    TestLedger,
    names::{ANN, BEN, CAT, DAN, any_failure, clock, evidence, key_of, public},
};
use strongroom_signer_testkit::{
    LedgerExt as _, TestWallet, ledger_for,
    wallet::{AMOUNT, TransferRequest},
};

use super::catalog::{Attack, Expected, assert_response, attack};
use super::cluster::{Cluster, OFFLINE};
use super::forgery::Forgery as _;

/// Returns forged entries that extend the honest log.
pub(super) type ForgeEntries = fn(&mut TestLedger, &TestWallet) -> Vec<LogEntry>;

pub(super) fn entries_since(ledger: &TestLedger, before: Head) -> Vec<LogEntry> {
    ledger.after(before.position)
}

/// Writes an approval without checking it. `None` stands for the approver's own key, and for the
/// approval message that they would sign. `DAN` isn't in the group that must approve.
fn force_approval(
    ledger: &mut TestLedger,
    request: &TransferRequest,
    approver: UserId,
    key: Option<&SigningKey>,
    text: Option<String>,
) {
    let own_key = key_of(approver.0);
    let key = key.unwrap_or(&own_key);
    let text =
        text.unwrap_or_else(|| ledger.approval_message(request.proposal, approver, Vote::Approve));
    ledger.forge_approval(request.proposal, approver, key, key, &text);
}

/// Writes a payload that no honest server would write.
fn force_payload(ledger: &mut TestLedger, text: impl Into<String>) -> Vec<LogEntry> {
    let before = ledger.head();
    ledger.force_payload(text.into().into_bytes());
    entries_since(ledger, before)
}

/// Several honest entries that follow the log.
fn honest_entries(ledger: &mut TestLedger, wallet: &TestWallet) -> Vec<LogEntry> {
    let before = ledger.head();
    wallet.request_and_approve(ledger);
    entries_since(ledger, before)
}

/// Logs with a broken chain. The signer accepts none of their entries.
fn broken_chains() -> Vec<Attack<ForgeEntries>> {
    vec![
        attack!("an entry whose payload was altered", Refused(SignerLogFork), |ledger, wallet| {
            let mut entries = honest_entries(ledger, wallet);
            let [amount, more] = [AMOUNT, AMOUNT + 1].map(|amount| format!("\"{amount}\""));
            let altered = entries[0].payload.replace(&amount, &more);
            assert_ne!(altered, entries[0].payload);
            entries[0].payload = altered;
            entries
        }),
        attack!("a log that skips an entry", Refused(SignerLogFork), |ledger, wallet| {
            honest_entries(ledger, wallet)[1..].to_vec()
        }),
        attack!("two entries swapped", Refused(SignerLogFork), |ledger, wallet| {
            let mut entries = honest_entries(ledger, wallet);
            entries.swap(0, 1);
            entries
        }),
        attack!("the last entry again", Refused(SignerLogFork), |ledger, _| {
            vec![ledger.wire_entries().pop().unwrap()]
        }),
        attack!("an entry of another log", Refused(SignerGenesis), |ledger, _| {
            ledger_for(Vec::new(), ledger.now).wire_entries()
        }),
        attack!("the whole log again", Refused(SignerLogFork), |ledger, _| ledger.wire_entries()),
        attack!(
            "an entry with another entry's payload",
            Refused(SignerLogFork),
            |ledger, wallet| {
                let mut entries = honest_entries(ledger, wallet);
                entries[0].payload = entries[1].payload.clone();
                entries[..1].to_vec()
            }
        ),
        attack!(
            "an entry dated before the previous one",
            Refused(SignerLogFork),
            |ledger, wallet| {
                let before = ledger.head();
                ledger.now = Timestamp::from_micros(ledger.now.micros() - 9_000_000);
                wallet.request_withdrawal(ledger);
                entries_since(ledger, before)
            }
        ),
        attack!("an entry dated an hour ahead", Refused(SignerClock), |ledger, wallet| {
            let before = ledger.head();
            ledger.now = clock().plus_seconds(3600);
            wallet.request_withdrawal(ledger);
            entries_since(ledger, before)
        }),
        attack!("an unknown command", Refused(SignerVersion), |ledger, _| {
            force_payload(ledger, r#"["trust-me",["governance","governance.initialized",{}]]"#)
        }),
        attack!("an unknown event", Refused(SignerVersion), |ledger, _| {
            force_payload(ledger, r#"["open_reserves",["governance","governance.trust-me",{}]]"#)
        }),
        attack!("an event in non-canonical JSON", Refused(SignerLogFork), |ledger, wallet| {
            let (account, transfer) = (wallet.account, wallet.intent().transfer);
            let fields = format!(r#"{{ "transfer":"{transfer}"}}"#);
            let event = format!(r#"["account-{account}","account.hold_voided",{fields}]"#);
            force_payload(ledger, format!(r#"["open_reserves",{event}]"#))
        }),
        attack!("an unknown stream", Refused(SignerVersion), |ledger, _| {
            force_payload(ledger, r#"["open_reserves",["trust","account.hold_voided",{}]]"#)
        }),
    ]
}

/// Approvals that no approver gave.
fn forged_votes() -> Vec<Attack<ForgeEntries>> {
    vec![
        attack!(
            "an approval with an attacker's signature",
            Stops(ApprovalSignature),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), wallet.request_withdrawal(ledger));
                let text = ledger.approval_message(request.proposal, BEN, Vote::Approve);
                ledger.forge_approval(request.proposal, BEN, &key_of(BEN.0), &key_of(CAT.0), &text);
                entries_since(ledger, before)
            }
        ),
        attack!("an approval counted twice", Stops(AlreadyVoted), |ledger, wallet| {
            let (before, request) = (ledger.head(), wallet.request_withdrawal(ledger));
            ledger.approve(request.proposal, &[BEN]);
            force_approval(ledger, &request, BEN, None, None);
            entries_since(ledger, before)
        }),
        attack!("an approval under an unknown key", Stops(ApprovalKeyUnknown), |ledger, wallet| {
            let (before, request) = (ledger.head(), wallet.request_withdrawal(ledger));
            let key = SigningKey::generate(&mut rand::rngs::OsRng);
            force_approval(ledger, &request, BEN, Some(&key), None);
            entries_since(ledger, before)
        }),
        attack!(
            "an approval from outside the group",
            Stops(ApproverNotInGroup),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), wallet.request_withdrawal(ledger));
                force_approval(ledger, &request, DAN, None, None);
                entries_since(ledger, before)
            }
        ),
        attack!("the initiator's own approval", Stops(MakerChecker), |ledger, wallet| {
            let before = ledger.head();
            let (request, command) = wallet.request(ledger);
            let Command::RequestTransfer { intent, proposal, expires_at, .. } = command else {
                panic!()
            };
            ledger.run(Command::RequestTransfer { intent, proposal, initiator: ANN, expires_at });
            force_approval(ledger, &request, ANN, None, None);
            entries_since(ledger, before)
        }),
        attack!("an approval of another proposal", Stops(ApprovalSignature), |ledger, wallet| {
            let before = ledger.head();
            let (request, other) =
                (wallet.request_withdrawal(ledger), wallet.request_withdrawal(ledger));
            let text = ledger.approval_message(other.proposal, BEN, Vote::Approve);
            force_approval(ledger, &request, BEN, None, Some(text));
            entries_since(ledger, before)
        }),
        attack!(
            "a failed transfer's approval, reused for its retry",
            Stops(ApprovalSignature),
            |ledger, wallet| {
                let (before, failed) = (ledger.head(), wallet.request_and_approve(ledger));
                let text = ledger.approval_message(failed.proposal, BEN, Vote::Approve);
                let (transfer, reason) = (failed.intent.transfer, any_failure());
                ledger.run(Command::FailTransfer { transfer, reason, abstentions: Vec::new() });
                let again = wallet.request_withdrawal(ledger);
                force_approval(ledger, &again, BEN, None, Some(text));
                entries_since(ledger, before)
            }
        ),
        attack!(
            "an approval after the proposal has expired",
            Stops(ProposalExpiry),
            |ledger, wallet| {
                let (before, (request, command)) = (ledger.head(), wallet.request(ledger));
                let Command::RequestTransfer { intent, proposal, initiator, .. } = command else {
                    panic!()
                };
                let expires_at = ledger.now.plus_seconds(1);
                ledger.run(Command::RequestTransfer { intent, proposal, initiator, expires_at });
                ledger.wait(2);
                force_approval(ledger, &request, BEN, None, None);
                entries_since(ledger, before)
            }
        ),
        attack!(
            "an approval that the initiator signed in another approver's name",
            Stops(ApprovalSignature),
            |ledger, wallet| {
                let before = ledger.head();
                let (request, command) = wallet.request(ledger);
                let Command::RequestTransfer { intent, proposal, expires_at, .. } = command else {
                    panic!()
                };
                ledger.run(Command::RequestTransfer {
                    intent,
                    proposal,
                    initiator: ANN,
                    expires_at,
                });
                let text = ledger.approval_message(request.proposal, BEN, Vote::Approve);
                ledger.forge_approval(request.proposal, BEN, &key_of(BEN.0), &key_of(ANN.0), &text);
                entries_since(ledger, before)
            }
        ),
        attack!(
            "a rejection counted as an approval",
            Stops(ApprovalSignature),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), wallet.request_withdrawal(ledger));
                let text = ledger.approval_message(request.proposal, BEN, Vote::Reject);
                force_approval(ledger, &request, BEN, None, Some(text));
                entries_since(ledger, before)
            }
        ),
        attack!("a quorum after one approval", Stops(LogUnlawful), |ledger, wallet| {
            let (before, request) = (ledger.head(), wallet.request_withdrawal(ledger));
            let (approval, approvers) =
                (ledger.vote(request.proposal, BEN, Vote::Approve), [ANN, BEN, CAT].into());
            let event = ProposalEvent::from(QuorumReached { approvers });
            ledger.run_and_add(approval, Stream::Proposal(request.proposal), event);
            entries_since(ledger, before)
        }),
        attack!("a transfer approved without a vote", Stops(LogUnlawful), |ledger, wallet| {
            let (before, (request, command)) = (ledger.head(), wallet.request(ledger));
            let event = TransferEvent::from(transfer::Approved {});
            ledger.run_and_add(command, Stream::Transfer(request.intent.transfer), event);
            entries_since(ledger, before)
        }),
        attack!("an approval after two rejections", Stops(ProposalNotOpen), |ledger, wallet| {
            let (before, request) = (ledger.head(), wallet.request_withdrawal(ledger));
            let mut text = String::new();
            for approver in [BEN, CAT] {
                text = ledger.approval_message(request.proposal, approver, Vote::Reject);
                ledger.run(ledger.vote(request.proposal, approver, Vote::Reject));
            }
            force_approval(ledger, &request, ANN, None, Some(text));
            entries_since(ledger, before)
        }),
    ]
}

/// Writes a bulk approval of the proposals in `named` without checking it. The approver signed for
/// those in `signed`.
fn force_bulk_approval(ledger: &mut TestLedger, signed: &[ProposalId], named: &[ProposalId]) {
    let approver = BEN;
    let text = bulk_approval_message(&ledger.state, signed, approver).unwrap();
    let key = public(&key_of(approver.0));
    let approval = Approved { approver, key: key.clone(), evidence: None, auto_approver: false };
    let event =
        |id: &ProposalId| (Stream::Proposal(*id), ProposalEvent::from(approval.clone()).into());
    let evidence = evidence(&key_of(approver.0), &text);
    let command = Command::BulkApprove { proposals: named.to_vec(), approver, key, evidence };
    ledger.force(command, named.iter().map(event).collect());
}

/// Bulk approvals that no approver gave.
fn forged_bulk_approvals() -> Vec<Attack<ForgeEntries>> {
    vec![
        attack!(
            "a bulk approval with a proposal added",
            Stops(ApprovalSignature),
            |ledger, wallet| {
                let before = ledger.head();
                let proposals = [
                    wallet.request_withdrawal(ledger).proposal,
                    wallet.request_withdrawal(ledger).proposal,
                ];
                force_bulk_approval(ledger, &proposals[..1], &proposals);
                entries_since(ledger, before)
            }
        ),
        attack!(
            "a bulk approval that names a proposal twice",
            Stops(AlreadyVoted),
            |ledger, wallet| {
                let before = ledger.head();
                let proposal = wallet.request_withdrawal(ledger).proposal;
                force_bulk_approval(ledger, &[proposal], &[proposal, proposal]);
                entries_since(ledger, before)
            }
        ),
        attack!("a bulk approval counted twice", Stops(LogUnlawful), |ledger, wallet| {
            let before = ledger.head();
            let proposals = [
                wallet.request_withdrawal(ledger).proposal,
                wallet.request_withdrawal(ledger).proposal,
            ];
            force_bulk_approval(ledger, &proposals, &proposals);
            force_bulk_approval(ledger, &proposals, &proposals);
            entries_since(ledger, before)
        }),
    ]
}

/// Sends each forged log to the first signer, and brings it to the air-gapped one on a medium. The
/// first must still sign an honest withdrawal afterward.
pub(super) fn run_log_attacks(attacks: Vec<Attack<ForgeEntries>>) {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    run_log_attacks_on(cluster, &wallet, attacks);
}

/// Like [`run_log_attacks`], with the caller's signers.
pub(super) fn run_log_attacks_on(
    mut cluster: Cluster,
    wallet: &TestWallet,
    attacks: Vec<Attack<impl Fn(&mut TestLedger, &TestWallet) -> Vec<LogEntry>>>,
) {
    cluster.assert_signs_withdrawal(wallet);
    for Attack { case, tamper: forge } in attacks {
        let mut ledger = cluster.ledger.clone();
        let entries = forge(&mut ledger, wallet);
        for signer in [OFFLINE, 0] {
            let mut link = cluster.synced_signer(signer);
            let before = link.head();
            let response = link.send_entries(&entries);
            assert_response(case, &response);
            if matches!(case.expected, Expected::Refused(_)) {
                assert_eq!(link.head(), before, "{case}: something was taken in");
            } else {
                // The signer refuses everything until a restart.
                let honest = wallet.signable_withdrawal(&mut cluster.ledger.clone());
                let stopped = link.start_signing(honest.intent.transfer, 1);
                assert!(matches!(stopped, SignerResponse::Corrupt { .. }), "{case}: {stopped:?}");
                let stopped = link.begin_ceremony(wallet.key);
                assert!(matches!(stopped, SignerResponse::Corrupt { .. }), "{case}: {stopped:?}");
                cluster.restart(signer);
            }
        }
        cluster.assert_signs_withdrawal(wallet);
    }
}

#[test]
fn a_broken_chain_is_not_followed() {
    run_log_attacks(broken_chains());
}

#[test]
fn signers_stop_at_forged_approvals() {
    run_log_attacks(forged_votes());
}

#[test]
fn signers_stop_at_forged_lists() {
    run_log_attacks(forged_bulk_approvals());
}
