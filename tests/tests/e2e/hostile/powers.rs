//! Rights that were never granted, and proposals that differ from the request. The signer halts at
//! each until it is restarted. Then the honest log continues.
//!
//! Many cases take the events that really follow from a command, and change, add or omit one. In
//! those, `f` writes the log and `c` is a wallet.

use strongroom_domain::account::AccountEvent;
use strongroom_domain::deposit::{BlockRef, DepositEvent};
use strongroom_domain::key::{Confirmed, KeyEvent, Protocol};
use strongroom_domain::labels::{LabelChanged, LabelEvent, LabelTarget};
use strongroom_domain::policy::{Approvals, Quorum, Quorums, RuleEffect};
use strongroom_domain::proposal::{
    Opened, ProposalEvent, ProposedTransfer, ProveReserves, Subject,
};
use strongroom_domain::protocol::LogEntry;
use strongroom_domain::reconciliation::{DiscrepancyFound, DiscrepancyKind};
use strongroom_domain::reserves::Proven;
use strongroom_domain::transfer::{
    Abstention, AttemptAuthorized, AttemptSigned, Failed, TransferEvent,
};
use strongroom_domain::wallet::{AddressDerived, Utxo, UtxosReserved, WalletEvent};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Branch, Bytes, Command, DiscrepancyId, Event, Intent,
    KeyId, Network, ProposalId, SignerId, Spends, Stream, Timestamp, WalletId,
    governance::GovernanceEvent, governance::PolicyChanged,
};
use strongroom_domain_testkit::{
    TestLedger,
    genesis::quorum,
    names::{ANN, BEN, CAT, INITIATOR, OLA, any_failure, label},
};
use strongroom_signer_testkit::{
    LedgerExt as _, TestWallet, ledger_for,
    wallet::{FEE, MAX_FEE, TransferRequest, unknown_address},
};
use uuid::Uuid;

use super::entries::{Lie, tell, written};
use super::forgery::Forgery as _;
use super::governed::{agree, ask, change_policy, next};
use super::proofs::says_what_is_owed_and_held;

/// Writes a command, but changes the last of the events that follow from it.
fn instead_of_last(ledger: &mut TestLedger, command: Command, change: impl FnOnce(&mut Event)) {
    let mut events = ledger.decide(command.clone());
    change(&mut events.last_mut().unwrap().1);
    ledger.force(command, events);
}

/// Requests a payment, but opens a proposal for a different one.
fn another_question(
    ledger: &mut TestLedger,
    wallet: &TestWallet,
    change: impl FnOnce(&mut Intent),
) {
    let (_, command) = wallet.request(ledger);
    instead_of_last(ledger, command, |event| {
        let Event::Proposal(ProposalEvent::Opened(opened)) = event else { panic!("{event:?}") };
        let Subject::Transfer(ProposedTransfer { intent, .. }) = &mut opened.subject else {
            panic!()
        };
        change(intent);
    });
}

/// Writes a policy without destinations as if this proposal had been approved for it.
fn enacted(ledger: &mut TestLedger, proposal: ProposalId) {
    let mut policy = next(ledger);
    policy.destinations.clear();
    let changed = GovernanceEvent::from(PolicyChanged { proposal, policy });
    ledger.force_event(Command::EnactProposal { proposal }, Stream::Governance, changed);
}

/// Opens a proposal with changed fields.
fn opened_as(
    f: &mut TestLedger,
    c: &TestWallet,
    change: impl FnOnce(&mut Opened),
) -> Vec<LogEntry> {
    let before = f.head();
    let (_, command) = c.request(f);
    instead_of_last(f, command, |event| {
        let Event::Proposal(ProposalEvent::Opened(opened)) = event else { panic!("{event:?}") };
        change(opened);
    });
    written(f, before)
}

/// Proposals that differ from the request in one field each.
fn other_questions() -> Vec<(&'static str, Lie)> {
    macro_rules! question {
        ($name:literal, $change:expr) => {
            ($name, |f, c| {
                let before = f.head();
                another_question(f, c, $change);
                written(f, before)
            })
        };
    }
    vec![
        question!("question-another-amount", |intent| intent.amount = Amount::new(1)),
        question!("question-another-destination", |intent| {
            intent.destination = unknown_address(Network::LITECOIN_REGTEST);
        }),
        question!("question-another-max-fee", |intent| intent.max_fee = Amount::new(1)),
        question!("question-another-account", |intent| intent.account = AccountId(Uuid::now_v7())),
        question!("question-another-wallet", |intent| intent.wallet = WalletId(Uuid::now_v7())),
        question!("question-another-asset", |intent| intent.asset =
            Network::LITECOIN.native_asset()),
        ("question-under-another-policy-version", |f, c| {
            opened_as(f, c, |opened| opened.policy_version = 7)
        }),
        ("question-longer-life", |f, c| {
            opened_as(f, c, |opened| opened.expires_at = opened.expires_at.plus_seconds(3_600))
        }),
        ("question-another-initiator", |f, c| opened_as(f, c, |opened| opened.initiator = ANN)),
        ("question-lower-quorum-than-policys", |f, c| {
            let (before, (_, command)) = (f.head(), c.request(f));
            instead_of_last(f, command, |event| {
                let Event::Proposal(ProposalEvent::Opened(opened)) = event else { panic!() };
                opened.quorums.0[0].approvals = 1;
            });
            written(f, before)
        }),
        ("question-no-hold-on-account", |f, c| {
            let (before, (_, command)) = (f.head(), c.request(f));
            let mut events = f.decide(command.clone());
            events
                .retain(|(_, event)| !matches!(event, Event::Account(AccountEvent::HoldPlaced(_))));
            f.force(command, events);
            written(f, before)
        }),
        ("question-transfer-asked-for-twice", |f, c| {
            let (before, (_, command)) = (f.head(), c.request(f));
            let events = f.decide(command.clone());
            f.run(command.clone());
            f.force(command, events);
            written(f, before)
        }),
    ]
}

/// Changes that no quorum approved.
fn usurped_powers() -> Vec<(&'static str, Lie)> {
    vec![
        ("power-policy-that-no-quorum-set", |f, _| {
            let before = f.head();
            enacted(f, ProposalId(Uuid::now_v7()));
            written(f, before)
        }),
        ("power-policy-set-by-one-of-two", |f, _| {
            let before = f.head();
            let mut policy = next(f);
            policy.destinations.clear();
            let proposal = ask(f, Subject::PolicyChange(policy));
            f.approve(proposal, &[BEN]);
            enacted(f, proposal);
            written(f, before)
        }),
        ("power-policy-of-lone-approvers", |f, c| {
            let before = f.head();
            // A valid rule, because other rules can require more approvals. Here none does.
            let alone = RuleEffect::Approvals(Approvals { require: quorum(1, "board") });
            change_policy(f, |policy| policy.rules[1].effect = alone);
            let (request, command) = c.request(f);
            let mut events = f.decide(command.clone());
            let Event::Transfer(TransferEvent::Requested(requested)) = &mut events[0].1 else {
                panic!()
            };
            assert_eq!(requested.proposal.replace(request.proposal), None);
            let decision = &mut requested.decision;
            decision.verdicts.iter_mut().for_each(|verdict| verdict.passed = true);
            decision.quorums =
                Quorums(vec![Quorum { approvals: 1, group: [ANN, BEN, CAT].into() }]);
            f.force(command, events);
            written(f, before)
        }),
        ("power-another-policy-than-approved-one", |f, _| {
            let before = f.head();
            let policy = next(f);
            let proposal = ask(f, Subject::PolicyChange(policy));
            f.reach_quorum(proposal);
            enacted(f, proposal);
            written(f, before)
        }),
        ("power-second-genesis", |f, _| {
            let before = f.head();
            let other = ledger_for(Vec::new(), f.now);
            f.force_payload(other.entries[0].payload.clone());
            written(f, before)
        }),
        ("power-key-confirmed-by-forger", |f, c| {
            let before = f.head();
            let (public_key, package) = (c.public_key.to_vec().into(), c.package.clone());
            let confirmed = Confirmed {
                signer: c.signers[0],
                public_key,
                public_package: package,
                signature: vec![1; 64].into(),
            };
            let (key, proposal) = f.propose_key(Protocol::FrostSecp256k1Tr, 2, c.signers.clone());
            f.reach_quorum(proposal);
            let event = KeyEvent::from(confirmed.clone());
            f.force_event(Command::ConfirmKey { key, confirmed }, Stream::Key(key), event);
            written(f, before)
        }),
        ("power-deposit-credited-too-early", |f, c| {
            let before = f.head();
            let (_, seen, mut command) = c.deposit_commands();
            f.run(seen);
            let mut events = f.decide(command.clone());
            let Event::Deposit(DepositEvent::Credited(credited)) = &mut events[0].1 else {
                panic!()
            };
            credited.confirmations = 1;
            let Command::CreditDeposit { confirmations, .. } = &mut command else { panic!() };
            *confirmations = 1;
            f.force(command, events);
            written(f, before)
        }),
        ("power-unapproved-attempt", |f, c| {
            let before = f.head();
            let (utxo, request) = (c.fund(f), c.request_withdrawal(f));
            force_attempt(f, c, &request, &utxo);
            written(f, before)
        }),
        ("power-attempt-above-its-max-fee", |f, c| {
            altered_attempt(f, c, |attempt| attempt.fee = Amount::new(MAX_FEE + 1))
        }),
        ("power-attempt-by-non-members", |f, c| {
            altered_attempt(f, c, |attempt| {
                attempt.signers[1] = SignerId(Uuid::now_v7());
            })
        }),
        ("power-attempt-by-one-member-twice", |f, c| {
            altered_attempt(f, c, |attempt| attempt.signers[1] = attempt.signers[0])
        }),
        ("power-attempt-under-another-key", |f, c| {
            altered_attempt(f, c, |attempt| {
                attempt.key = KeyId(Uuid::now_v7());
            })
        }),
        ("power-first-attempt-that-is-second", |f, c| {
            altered_attempt(f, c, |attempt| attempt.attempt = 2)
        }),
        ("power-utxos-that-another-transfer-has", |f, c| {
            let before = f.head();
            let (utxo, first, second) =
                (c.fund(f), c.request_and_approve(f), c.request_and_approve(f));
            c.authorize_honestly(f, &first, &utxo);
            force_attempt(f, c, &second, &utxo);
            written(f, before)
        }),
        ("power-failed-transfer-that-keeps-its-hold", |f, c| {
            let (before, request) = (f.head(), c.request_and_approve(f));
            force_failure(f, &request, Vec::new());
            written(f, before)
        }),
        ("power-signed-transaction-that-is-none", |f, c| {
            let (before, request) = (f.head(), c.honest(f));
            let (transfer, raw) = (request.intent.transfer, Bytes(vec![1]));
            let signed = AttemptSigned { attempt: 1, raw, transaction: "0".repeat(64).into() };
            f.run(Command::RecordSigned { transfer, signed });
            written(f, before)
        }),
        ("power-strangers-address-as-a-clients", |f, c| {
            derived(f, c, AddressPath::deposit(1), unknown_address(c.network))
        }),
        ("power-strangers-address-for-change", |f, c| {
            let path = AddressPath { branch: Branch::Change, index: 1 };
            derived(f, c, path, unknown_address(c.network))
        }),
        ("power-address-of-another-path", |f, c| {
            derived(f, c, AddressPath::deposit(1), c.address(AddressPath::deposit(2)))
        }),
        ("power-reserves-that-no-key-signed-for", |f, c| {
            let before = f.head();
            drop(c.fund(f));
            agree(f, ProveReserves {}.into());
            says_what_is_owed_and_held(f, c);
            let (wallet, signature) = (c.id, "smp7".to_owned());
            f.run(Command::ProveReserves(Proven { epoch: 1, wallet, signature }));
            written(f, before)
        }),
        ("power-failure-that-no-participant-has-sworn-to", |f, c| {
            let (before, request) = (f.head(), c.honest(f));
            force_failure(f, &request, Vec::new());
            written(f, before)
        }),
        ("power-failure-with-forged-abstentions", |f, c| {
            let (before, request) = (f.head(), c.honest(f));
            let signature = Bytes(vec![7; 64]);
            let participants = c.signers.iter().copied();
            let words =
                participants.map(|signer| Abstention { signer, signature: signature.clone() });
            force_failure(f, &request, words.collect());
            written(f, before)
        }),
        ("power-label-of-invented-proposal", |f, c| {
            let before = f.head();
            let (wallet, initiator) = (LabelTarget::Wallet(c.id), INITIATOR);
            f.run(Command::ChangeLabel { labeled: wallet, label: label("hot"), user: initiator });
            // The command can't name a proposal.
            let command =
                Command::ChangeLabel { labeled: wallet, label: label("cold"), user: initiator };
            let proposal = Some(ProposalId(Uuid::now_v7()));
            let changed = LabelChanged { labeled: wallet, label: label("cold"), proposal };
            f.force_event(command, Stream::Labels, LabelEvent::from(changed));
            written(f, before)
        }),
        ("power-discrepancy-dated-1970", |f, c| {
            let before = f.head();
            let kind = DiscrepancyKind::Balance {
                wallet: c.id,
                asset: c.network.native_asset(),
                ledger: Amount::new(1),
                chain: Amount::ZERO,
                largest: Vec::new(),
                block: BlockRef { height: 9, hash: "0".repeat(64).into() },
            };
            let discrepancy = DiscrepancyId(Uuid::now_v7());
            let discrepancy_found = DiscrepancyFound { discrepancy, kind, owner: OLA };
            f.now = Timestamp::EPOCH;
            f.run(Command::FindDiscrepancy(discrepancy_found));
            written(f, before)
        }),
    ]
}

/// Records an address as the wallet's next one.
fn derived(
    ledger: &mut TestLedger,
    wallet: &TestWallet,
    path: AddressPath,
    address: Address,
) -> Vec<LogEntry> {
    let before = ledger.head();
    let account = (path.branch == Branch::Deposit).then_some(wallet.account);
    let derived = AddressDerived { address, path, account };
    ledger.run(Command::DeriveAddress { wallet: wallet.id, derived });
    written(ledger, before)
}

/// Writes an honest attempt without checking any rule.
fn force_attempt(
    ledger: &mut TestLedger,
    wallet: &TestWallet,
    request: &TransferRequest,
    utxo: &Utxo,
) {
    let (attempt, spends) = wallet.honest_attempt(ledger, request, utxo);
    let transfer = request.intent.transfer;
    let outpoints = vec![utxo.outpoint.clone()];
    let reserved = WalletEvent::from(UtxosReserved { transfer, outpoints });
    let authorized = TransferEvent::from(attempt.clone());
    let events = vec![
        (Stream::Wallet(wallet.id), reserved.into()),
        (Stream::Transfer(transfer), authorized.into()),
    ];
    ledger.force(Command::AuthorizeAttempt { transfer, attempt, spends }, events);
}

/// Writes that a transfer failed, without releasing its hold.
fn force_failure(ledger: &mut TestLedger, request: &TransferRequest, abstentions: Vec<Abstention>) {
    let transfer = request.intent.transfer;
    let reason = any_failure();
    let failed =
        Failed { reason: reason.clone(), abstentions: abstentions.clone(), on_chain: None };
    let command = Command::FailTransfer { transfer, reason, abstentions };
    ledger.force_event(command, Stream::Transfer(transfer), TransferEvent::from(failed));
}

fn altered_attempt(
    ledger: &mut TestLedger,
    wallet: &TestWallet,
    change: impl FnOnce(&mut AttemptAuthorized),
) -> Vec<LogEntry> {
    let before = ledger.head();
    let utxo = wallet.fund(ledger);
    let request = wallet.request_and_approve(ledger);
    let mut attempt = wallet.attempt(wallet.psbt(&request.intent, &utxo, FEE), FEE);
    let spends = Spends::Utxos(vec![utxo.outpoint]);
    let transfer = request.intent.transfer;
    let honest =
        Command::AuthorizeAttempt { transfer, attempt: attempt.clone(), spends: spends.clone() };
    let mut events = ledger.decide(honest);
    change(&mut attempt);
    let authorized = TransferEvent::from(attempt.clone());
    *events.last_mut().unwrap() = (Stream::Transfer(transfer), authorized.into());
    ledger.force(Command::AuthorizeAttempt { transfer, attempt, spends }, events);
    written(ledger, before)
}

#[test]
fn signers_stop_at_proposals_that_differ_from_the_request() {
    tell(other_questions());
}

#[test]
fn signers_stop_at_changes_that_no_quorum_approved() {
    tell(usurped_powers());
}
