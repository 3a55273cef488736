//! A compromised server writes unapproved changes, and proposals that differ from their
//! requests. The signer halts at each (`Stops`) until it is restarted. Then the honest log
//! continues. `LogUnlawful` means that an entry's events aren't those that follow from its command.
//!
//! Many cases take the events that really follow from a command, and change, add or omit one.
//!
//! To add a case, add an `attack!` to one of the tables. Its closure appends forged entries to a
//! copy of the honest log, and returns them.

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

use super::catalog::{Attack, attack, case};
use super::entries::{ForgeEntries, entries_since, run_log_attacks};
use super::forgery::Forgery as _;
use super::governed::{change_policy, next_policy, open_proposal, propose_and_approve};
use super::proofs::record_liabilities_and_reserves;

/// Writes a command, but changes the last of the events that follow from it.
fn force_with_last_event(
    ledger: &mut TestLedger,
    command: Command,
    change: impl FnOnce(&mut Event),
) {
    let mut events = ledger.decide(command.clone());
    change(&mut events.last_mut().unwrap().1);
    ledger.force(command, events);
}

/// Requests a payment, but opens a proposal for a different one.
fn propose_other_intent(
    ledger: &mut TestLedger,
    wallet: &TestWallet,
    change: impl FnOnce(&mut Intent),
) {
    let (_, command) = wallet.request(ledger);
    force_with_last_event(ledger, command, |event| {
        let Event::Proposal(ProposalEvent::Opened(opened)) = event else { panic!("{event:?}") };
        let Subject::Transfer(ProposedTransfer { intent, .. }) = &mut opened.subject else {
            panic!()
        };
        change(intent);
    });
}

/// Writes a policy without destinations as if this proposal had been approved for it.
fn force_policy(ledger: &mut TestLedger, proposal: ProposalId) {
    let mut policy = next_policy(ledger);
    policy.destinations.clear();
    let changed = GovernanceEvent::from(PolicyChanged { proposal, policy });
    ledger.force_event(Command::EnactProposal { proposal }, Stream::Governance, changed);
}

/// Opens a proposal with changed fields.
fn opened_as(
    ledger: &mut TestLedger,
    wallet: &TestWallet,
    change: impl FnOnce(&mut Opened),
) -> Vec<LogEntry> {
    let before = ledger.head();
    let (_, command) = wallet.request(ledger);
    force_with_last_event(ledger, command, |event| {
        let Event::Proposal(ProposalEvent::Opened(opened)) = event else { panic!("{event:?}") };
        change(opened);
    });
    entries_since(ledger, before)
}

/// Proposals that differ from the request in one field each.
fn mismatched_proposals() -> Vec<Attack<ForgeEntries>> {
    macro_rules! mismatch {
        ($case:expr, $change:expr) => {
            Attack {
                case: $case,
                tamper: |ledger, wallet| {
                    let before = ledger.head();
                    propose_other_intent(ledger, wallet, $change);
                    entries_since(ledger, before)
                },
            }
        };
    }
    vec![
        mismatch!(case!("a proposal with another amount", Stops(LogUnlawful)), |intent| {
            intent.amount = Amount::new(1);
        }),
        mismatch!(case!("a proposal with another destination", Stops(LogUnlawful)), |intent| {
            intent.destination = unknown_address(Network::LITECOIN_REGTEST);
        }),
        mismatch!(case!("a proposal with another max fee", Stops(LogUnlawful)), |intent| {
            intent.max_fee = Amount::new(1);
        }),
        mismatch!(case!("a proposal with another account", Stops(LogUnlawful)), |intent| {
            intent.account = Some(AccountId(Uuid::now_v7()));
        }),
        mismatch!(case!("a proposal with another wallet", Stops(LogUnlawful)), |intent| {
            intent.wallet = WalletId(Uuid::now_v7());
        }),
        mismatch!(case!("a proposal with another asset", Stops(LogUnlawful)), |intent| {
            intent.asset = Network::LITECOIN.native_asset();
        }),
        attack!("a proposal under another policy version", Stops(LogUnlawful), |ledger, wallet| {
            opened_as(ledger, wallet, |opened| opened.policy_version = 7)
        }),
        attack!("a proposal with a later expiry", Stops(LogUnlawful), |ledger, wallet| {
            opened_as(ledger, wallet, |opened| {
                opened.expires_at = opened.expires_at.plus_seconds(3_600);
            })
        }),
        attack!("a proposal with another initiator", Stops(LogUnlawful), |ledger, wallet| {
            opened_as(ledger, wallet, |opened| opened.initiator = ANN)
        }),
        attack!(
            "a proposal with a lower quorum than the policy's",
            Stops(LogUnlawful),
            |ledger, wallet| {
                let (before, (_, command)) = (ledger.head(), wallet.request(ledger));
                force_with_last_event(ledger, command, |event| {
                    let Event::Proposal(ProposalEvent::Opened(opened)) = event else { panic!() };
                    opened.quorums.0[0].approvals = 1;
                });
                entries_since(ledger, before)
            }
        ),
        attack!(
            "a withdrawal without a hold on the account",
            Stops(LogUnlawful),
            |ledger, wallet| {
                let (before, (_, command)) = (ledger.head(), wallet.request(ledger));
                let mut events = ledger.decide(command.clone());
                events.retain(|(_, event)| {
                    !matches!(event, Event::Account(AccountEvent::HoldPlaced(_)))
                });
                ledger.force(command, events);
                entries_since(ledger, before)
            }
        ),
        attack!("a transfer requested twice", Stops(IdTaken), |ledger, wallet| {
            let (before, (_, command)) = (ledger.head(), wallet.request(ledger));
            let events = ledger.decide(command.clone());
            ledger.run(command.clone());
            ledger.force(command, events);
            entries_since(ledger, before)
        }),
    ]
}

/// Changes that no quorum approved.
fn unapproved_changes() -> Vec<Attack<ForgeEntries>> {
    vec![
        attack!("a policy without a proposal", Stops(ProposalNotOpen), |ledger, _| {
            let before = ledger.head();
            force_policy(ledger, ProposalId(Uuid::now_v7()));
            entries_since(ledger, before)
        }),
        attack!("a policy with one of two approvals", Stops(PolicyDelay), |ledger, _| {
            let before = ledger.head();
            let mut policy = next_policy(ledger);
            policy.destinations.clear();
            let proposal = open_proposal(ledger, Subject::PolicyChange(policy));
            ledger.approve(proposal, &[BEN]);
            force_policy(ledger, proposal);
            entries_since(ledger, before)
        }),
        attack!(
            "a withdrawal that needs only one approval under the policy",
            Stops(LogUnlawful),
            |ledger, wallet| {
                let before = ledger.head();
                // A valid rule, because other rules can require more approvals. Here none does.
                let alone = RuleEffect::Approvals(Approvals { require: quorum(1, "board") });
                change_policy(ledger, |policy| policy.rules[1].effect = alone);
                let (request, command) = wallet.request(ledger);
                let mut events = ledger.decide(command.clone());
                let Event::Transfer(TransferEvent::Requested(requested)) = &mut events[0].1 else {
                    panic!()
                };
                assert_eq!(requested.proposal.replace(request.proposal), None);
                let decision = &mut requested.decision;
                decision.verdicts.iter_mut().for_each(|verdict| verdict.passed = true);
                decision.quorums =
                    Quorums(vec![Quorum { approvals: 1, group: [ANN, BEN, CAT].into() }]);
                ledger.force(command, events);
                entries_since(ledger, before)
            }
        ),
        attack!("another policy than the approved one", Stops(LogUnlawful), |ledger, _| {
            let before = ledger.head();
            let policy = next_policy(ledger);
            let proposal = open_proposal(ledger, Subject::PolicyChange(policy));
            ledger.reach_quorum(proposal);
            force_policy(ledger, proposal);
            entries_since(ledger, before)
        }),
        attack!("a second genesis entry", Stops(GovernanceState), |ledger, _| {
            let before = ledger.head();
            let other = ledger_for(Vec::new(), ledger.now);
            ledger.force_payload(other.entries[0].payload.clone());
            entries_since(ledger, before)
        }),
        attack!("a key with a forged confirmation", Stops(CeremonySignature), |ledger, wallet| {
            let before = ledger.head();
            let (public_key, package) = (wallet.public_key.to_vec().into(), wallet.package.clone());
            let confirmed = Confirmed {
                signer: wallet.signers[0],
                public_key,
                public_package: package,
                signature: vec![1; 64].into(),
            };
            let (key, proposal) =
                ledger.propose_key(Protocol::FrostSecp256k1Tr, 2, wallet.signers.clone());
            ledger.reach_quorum(proposal);
            let event = KeyEvent::from(confirmed.clone());
            ledger.force_event(Command::ConfirmKey { key, confirmed }, Stream::Key(key), event);
            entries_since(ledger, before)
        }),
        attack!("a deposit credited too early", Stops(DepositState), |ledger, wallet| {
            let before = ledger.head();
            let (_, seen, mut command) = wallet.deposit_commands();
            ledger.run(seen);
            let mut events = ledger.decide(command.clone());
            let Event::Deposit(DepositEvent::Credited(credited)) = &mut events[0].1 else {
                panic!()
            };
            credited.confirmations = 1;
            let Command::CreditDeposit { confirmations, .. } = &mut command else { panic!() };
            *confirmations = 1;
            ledger.force(command, events);
            entries_since(ledger, before)
        }),
        attack!("an attempt that was never approved", Stops(TransferState), |ledger, wallet| {
            let before = ledger.head();
            let (utxo, request) = (wallet.fund(ledger), wallet.request_withdrawal(ledger));
            force_attempt(ledger, wallet, &request, &utxo);
            entries_since(ledger, before)
        }),
        attack!("an attempt above its max fee", Stops(MaxFee), |ledger, wallet| {
            tampered_attempt(ledger, wallet, |attempt| attempt.fee = Amount::new(MAX_FEE + 1))
        }),
        attack!(
            "an attempt by a signer that isn't a participant",
            Stops(AttemptState),
            |ledger, wallet| {
                tampered_attempt(ledger, wallet, |attempt| {
                    attempt.signers[1] = SignerId(Uuid::now_v7());
                })
            }
        ),
        attack!(
            "an attempt that names one participant twice",
            Stops(AttemptState),
            |ledger, wallet| {
                tampered_attempt(ledger, wallet, |attempt| attempt.signers[1] = attempt.signers[0])
            }
        ),
        attack!("an attempt under another key", Stops(KeyState), |ledger, wallet| {
            tampered_attempt(ledger, wallet, |attempt| {
                attempt.key = KeyId(Uuid::now_v7());
            })
        }),
        attack!("a first attempt with the number 2", Stops(AttemptState), |ledger, wallet| {
            tampered_attempt(ledger, wallet, |attempt| attempt.attempt = 2)
        }),
        attack!(
            "UTXOs that another transfer has reserved",
            Stops(WalletReserved),
            |ledger, wallet| {
                let before = ledger.head();
                let (utxo, first, second) = (
                    wallet.fund(ledger),
                    wallet.request_and_approve(ledger),
                    wallet.request_and_approve(ledger),
                );
                wallet.authorize_honestly(ledger, &first, &utxo);
                force_attempt(ledger, wallet, &second, &utxo);
                entries_since(ledger, before)
            }
        ),
        attack!("a failed transfer that keeps its hold", Stops(LogUnlawful), |ledger, wallet| {
            let (before, request) = (ledger.head(), wallet.request_and_approve(ledger));
            force_failure(ledger, &request, Vec::new());
            entries_since(ledger, before)
        }),
        attack!(
            "a signed transaction that is garbage",
            Stops(SignerIntentMismatch),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), wallet.signable_withdrawal(ledger));
                let (transfer, raw) = (request.intent.transfer, Bytes(vec![1]));
                let signed = AttemptSigned { attempt: 1, raw, transaction: "0".repeat(64).into() };
                ledger.run(Command::RecordSigned { transfer, signed });
                entries_since(ledger, before)
            }
        ),
        attack!(
            "an attacker's address as a client's deposit address",
            Stops(SignerAddress),
            |ledger, wallet| {
                derived(ledger, wallet, AddressPath::deposit(1), unknown_address(wallet.network))
            }
        ),
        attack!(
            "an attacker's address as a change address",
            Stops(AddressState),
            |ledger, wallet| {
                let path = AddressPath { branch: Branch::Change, index: 1 };
                derived(ledger, wallet, path, unknown_address(wallet.network))
            }
        ),
        attack!(
            "a wallet's address with the path of another one",
            Stops(SignerAddress),
            |ledger, wallet| {
                derived(
                    ledger,
                    wallet,
                    AddressPath::deposit(1),
                    wallet.address(AddressPath::deposit(2)),
                )
            }
        ),
        attack!(
            "a wallet in a proof of reserves that its key hasn't signed",
            Stops(ReservesState),
            |ledger, wallet| {
                let before = ledger.head();
                drop(wallet.fund(ledger));
                propose_and_approve(ledger, ProveReserves {}.into());
                record_liabilities_and_reserves(ledger, wallet);
                let proven = Proven { epoch: 1, wallet: wallet.id, signature: "smp7".to_owned() };
                ledger.run(Command::ProveReserves(proven));
                entries_since(ledger, before)
            }
        ),
        attack!("a failure without abstentions", Stops(TransferAbstentions), |ledger, wallet| {
            let (before, request) = (ledger.head(), wallet.signable_withdrawal(ledger));
            force_failure(ledger, &request, Vec::new());
            entries_since(ledger, before)
        }),
        attack!(
            "a failure with forged abstentions",
            Stops(TransferAbstentions),
            |ledger, wallet| {
                let (before, request) = (ledger.head(), wallet.signable_withdrawal(ledger));
                let signature = Bytes(vec![7; 64]);
                let participants = wallet.signers.iter().copied();
                let abstentions =
                    participants.map(|signer| Abstention { signer, signature: signature.clone() });
                force_failure(ledger, &request, abstentions.collect());
                entries_since(ledger, before)
            }
        ),
        attack!("a label change by a nonexistent proposal", Stops(LabelState), |ledger, wallet| {
            let before = ledger.head();
            let labeled = LabelTarget::Wallet(wallet.id);
            ledger.run(Command::ChangeLabel { labeled, label: label("hot"), user: INITIATOR });
            // The command can't name a proposal.
            let command = Command::ChangeLabel { labeled, label: label("cold"), user: INITIATOR };
            let proposal = Some(ProposalId(Uuid::now_v7()));
            let changed = LabelChanged { labeled, label: label("cold"), proposal };
            ledger.force_event(command, Stream::Labels, LabelEvent::from(changed));
            entries_since(ledger, before)
        }),
        attack!(
            "a discrepancy between log and chain, dated 1970",
            Refused(SignerLogFork),
            |ledger, wallet| {
                let before = ledger.head();
                let kind = DiscrepancyKind::Balance {
                    wallet: wallet.id,
                    asset: wallet.network.native_asset(),
                    ledger: Amount::new(1),
                    chain: Amount::ZERO,
                    largest: Vec::new(),
                    block: BlockRef { height: 9, hash: "0".repeat(64).into() },
                };
                let discrepancy = DiscrepancyId(Uuid::now_v7());
                let discrepancy_found = DiscrepancyFound { discrepancy, kind, owner: OLA };
                ledger.now = Timestamp::EPOCH;
                ledger.run(Command::FindDiscrepancy(discrepancy_found));
                entries_since(ledger, before)
            }
        ),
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
    let event = (Stream::Wallet(wallet.id), WalletEvent::from(derived.clone()).into());
    ledger.force(Command::DeriveAddress { wallet: wallet.id, derived }, vec![event]);
    entries_since(ledger, before)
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

fn tampered_attempt(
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
    entries_since(ledger, before)
}

#[test]
fn signers_stop_at_proposals_that_differ_from_the_request() {
    run_log_attacks(mismatched_proposals());
}

#[test]
fn signers_stop_at_changes_that_no_quorum_approved() {
    run_log_attacks(unapproved_changes());
}
