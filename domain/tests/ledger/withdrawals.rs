//! Tests the life cycle of a withdrawal from request to confirmation, and the checks that can stop
//! it: policy, balance, roles, votes and expiry.
//!
//! Transfers are identified by a small number `n`. Each account in [`TestLedger::funded`] holds 1
//! 800 000 base units. A withdrawal has a max fee of 1 000 and needs two approvals from Ann, Ben
//! and Cat, and the network charges 400. An *attempt* is one transaction built for a transfer.
//! [`TestLedger::authorized`] reports whether a signer would sign it.

use crate::{commands::*, ledger::*, names::*};
use strongroom_domain::{
    Amount, Bytes, Command, ErrorCode, Event, Head, Intent, ProposalId, Timestamp,
    approval_message::Vote, decide, transfer::TransferEvent,
};
use uuid::Uuid;

/// Returns the Litecoin account's balance that isn't locked for withdrawals.
fn available(ledger: &TestLedger) -> u128 {
    ledger.state.accounts[&LTC_ACCOUNT].active().unwrap().available().units()
}

fn status(ledger: &TestLedger, n: u8) -> &'static str {
    ledger.state.transfers[&transfer(n)].name()
}

/// Builds the request for transfer `n`, a withdrawal of 1 000 litoshi, with `change` applied to its
/// intent.
fn with_intent(
    ledger: &TestLedger,
    n: u8,
    change: impl FnOnce(&mut strongroom_domain::Intent),
) -> Command {
    let mut intent = intent(n, LTC_WALLET, 1_000);
    change(&mut intent);
    let expires_at = ledger.in_an_hour();
    Command::RequestTransfer {
        intent,
        proposal: transfer_proposal(n),
        initiator: INITIATOR,
        expires_at,
    }
}

#[test]
fn a_transfer_goes_from_request_to_confirmation() {
    let mut ledger = TestLedger::funded();
    for (n, wallet, change) in [(1, LTC_WALLET, Some(98_000)), (2, ETH_WALLET, None)] {
        ledger.execute(ledger.request(n, wallet, 500_000)).unwrap();
        assert_eq!(status(&ledger, n), "awaiting_approval");
        assert!(ledger.authorized(n, 1).is_err());
        ledger.approve(transfer_proposal(n), &[ANN, BEN]);
        assert_eq!(status(&ledger, n), "approved");
        assert!(ledger.authorized(n, 1).is_err());
        ledger.execute(ledger.attempt(n, 1)).unwrap();
        assert_eq!(ledger.authorized(n, 1), Ok(()));
        ledger.execute(signed(n, 1)).unwrap();
        assert!(ledger.authorized(n, 1).is_err(), "the attempt is already signed");
        ledger.execute(broadcast(n, 1)).unwrap();
        ledger.execute(confirm(n, 1, 500_000, change)).unwrap();
        assert_eq!(status(&ledger, n), "confirmed");
        assert_eq!(ledger.state.proposals[&transfer_proposal(n)].name(), "fulfilled");
    }
    assert_eq!(available(&ledger), 1_800_000 - 500_400);
}

/// The request and its refusal are still recorded in the log.
#[test]
fn a_request_that_the_policy_refuses_locks_no_funds() {
    let mut ledger = TestLedger::funded();
    let refusals = [
        (
            with_intent(&ledger, 1, |intent| intent.destination = address("rltc1qthief")),
            ErrorCode::DestinationAllowlist,
        ),
        (
            with_intent(&ledger, 2, |intent| intent.amount = Amount::new(10_000_001)),
            ErrorCode::AmountTier,
        ),
        (with_intent(&ledger, 3, |intent| intent.max_fee = Amount::new(10_001)), ErrorCode::MaxFee),
        // Rules apply to the gross amount, even though the recipient gets less.
        (
            with_intent(&ledger, 4, |intent| {
                (intent.amount, intent.subtract_fee) = (Amount::new(10_000_001), true);
            }),
            ErrorCode::AmountTier,
        ),
    ];
    for (n, (request, code)) in (1..).zip(refusals) {
        let events = ledger.execute(request).unwrap();
        assert_eq!(events.len(), 2, "requested and refused");
        let Event::Transfer(TransferEvent::Refused(refused)) = &events[1] else { unreachable!() };
        assert_eq!(refused.code, code);
        assert_eq!(status(&ledger, n), "refused");
    }
    assert_eq!(available(&ledger), 1_800_000);
    assert!(ledger.state.proposals.values().all(|proposal| proposal.votes().is_none()));
}

#[test]
fn a_request_must_fit_its_account_and_wallet() {
    let mut ledger = TestLedger::funded();
    let unknown_id = Uuid::from_u128(0xfff);
    let account = strongroom_domain::AccountId(unknown_id);
    let wallet = strongroom_domain::WalletId(unknown_id);
    for account in [Some(account), Some(ETH_ACCOUNT), None] {
        let request = with_intent(&ledger, 1, |intent| {
            (intent.account, intent.fee_account) = (account, account);
        });
        ledger.refused(request, ErrorCode::AccountState);
    }
    let without_fee_account = with_intent(&ledger, 1, |intent| intent.fee_account = None);
    ledger.refused(without_fee_account, ErrorCode::AccountState);
    ledger
        .refused(with_intent(&ledger, 1, |intent| intent.wallet = wallet), ErrorCode::WalletState);
    ledger.refused(
        with_intent(&ledger, 1, |intent| intent.wallet = ETH_WALLET),
        ErrorCode::WalletState,
    );
    ledger.refused(
        with_intent(&ledger, 1, |intent| intent.amount = Amount::ZERO),
        ErrorCode::AmountInvalid,
    );
    // The amount plus the max fee exceeds the balance by one unit.
    let one_too_many = with_intent(&ledger, 1, |intent| {
        intent.amount = Amount::new(1_799_001);
    });
    ledger.refused(one_too_many, ErrorCode::AccountOverdraw);
    ledger
        .execute(with_intent(&ledger, 1, |intent| intent.amount = Amount::new(1_799_000)))
        .unwrap();
    assert_eq!(available(&ledger), 0);
    ledger.refused(with_intent(&ledger, 2, |_| ()), ErrorCode::AccountOverdraw);
    ledger.refused(with_intent(&ledger, 1, |_| ()), ErrorCode::IdTaken);
}

#[test]
fn a_whole_balance_can_be_paid_if_the_amount_includes_the_fee() {
    let mut ledger = TestLedger::with_wallets();
    for (n, wallet, account) in [(1, LTC_WALLET, LTC_ACCOUNT), (2, ETH_WALLET, ETH_ACCOUNT)] {
        ledger.deposit(wallet, 1, 600_000);
        let request = ledger.request(n, wallet, 600_000);
        ledger.refused(request.clone(), ErrorCode::AccountOverdraw);
        let Command::RequestTransfer { intent, proposal, initiator, expires_at } = request else {
            unreachable!()
        };
        let intent = Intent { subtract_fee: true, ..intent };
        ledger
            .execute(Command::RequestTransfer { intent, proposal, initiator, expires_at })
            .unwrap();
        ledger.approve(transfer_proposal(n), &[ANN, BEN]);
        ledger.execute(ledger.attempt(n, 1)).unwrap();
        assert_eq!(ledger.authorized(n, 1), Ok(()));
        ledger.execute(signed(n, 1)).unwrap();
        ledger.refused(confirm(n, 1, 600_000, None), ErrorCode::AmountInvalid);
        // The recipient gets the amount minus the attempt's fee of 500. The network charges only
        // 400, so 100 remain in the account.
        ledger.execute(confirm(n, 1, 599_500, None)).unwrap();
        let active_account = ledger.state.accounts[&account].active().unwrap();
        assert_eq!(
            (active_account.total, active_account.locked()),
            (Amount::new(100), Amount::ZERO)
        );
    }
}

#[test]
fn an_amount_that_includes_the_fee_must_exceed_the_max_fee() {
    let mut ledger = TestLedger::funded();
    let subtracting_fee = |amount| {
        with_intent(&ledger, 1, |intent| {
            intent.amount = Amount::new(amount);
            intent.subtract_fee = true;
        })
    };
    let nothing = subtracting_fee(1_000);
    let min = subtracting_fee(1_001);
    ledger.refused(nothing, ErrorCode::MaxFee);
    ledger.execute(min).unwrap();
}

#[test]
fn amounts_that_would_overflow_are_refused() {
    let mut ledger = TestLedger::funded();
    let request = with_intent(&ledger, 1, |intent| intent.amount = Amount::new(u128::MAX));
    // The amount is above every tier, so the policy refuses it before any sum can overflow.
    assert_eq!(ledger.execute(request).unwrap().len(), 2);
    let (deposit, seen) = seen(LTC_WALLET, 9, u128::MAX);
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.run(Command::CreditDeposit { deposit, confirmations: 3 });
    assert_eq!(ledger.state.deposits[&deposit].name(), "pending_screening");
    assert_eq!(available(&ledger), 1_800_000);
}

#[test]
fn an_assets_total_is_capped_with_room_for_reversals() {
    let mut ledger = TestLedger::funded();
    let (deposit, seen) = seen(LTC_WALLET, 9, 1_000);
    let asset = seen.asset;
    let with_total = |ledger: &TestLedger, total, command: &Command| {
        let mut state = ledger.state.clone();
        state.account_totals.get_mut(&asset).unwrap().total = Amount::new(total);
        let events = decide(&state, command.clone(), ledger.now).map_err(|refusal| refusal.code);
        events.map(|events| events.iter().any(|(_, event)| event.kind() == "account.posted"))
    };
    ledger.run(Command::SeeDeposit { deposit, seen });
    let credit = Command::CreditDeposit { deposit, confirmations: 3 };
    assert_eq!(with_total(&ledger, (1 << 120) - 1_000, &credit), Ok(true));
    assert_eq!(with_total(&ledger, (1 << 120) - 999, &credit), Ok(false));
    ledger.run(credit);
    let revert = Command::RevertDeposit { deposit };
    assert_eq!(with_total(&ledger, 1 << 120, &revert), Ok(true));
    assert_eq!(with_total(&ledger, 1 << 124, &revert), Err(ErrorCode::AmountInvalid));
}

#[test]
fn only_an_initiator_can_request_a_transfer_and_only_once() {
    let mut ledger = TestLedger::funded();
    let request = |ledger: &TestLedger, n, initiator| Command::RequestTransfer {
        intent: intent(n, LTC_WALLET, 1_000),
        proposal: transfer_proposal(1),
        initiator,
        expires_at: ledger.in_an_hour(),
    };
    ledger.refused(request(&ledger, 1, BEN), ErrorCode::RoleMissing);
    ledger.refused(request(&ledger, 1, AUDITOR), ErrorCode::RoleMissing);
    ledger.execute(request(&ledger, 1, INITIATOR)).unwrap();
    // A second transfer can't reuse the proposal ID.
    ledger.refused(request(&ledger, 2, INITIATOR), ErrorCode::IdTaken);
}

#[test]
fn a_proposal_is_open_no_longer_than_the_policy_allows() {
    let mut ledger = TestLedger::funded();
    let request = |expires_at: Timestamp| Command::RequestTransfer {
        intent: intent(1, LTC_WALLET, 1_000),
        proposal: transfer_proposal(1),
        initiator: INITIATOR,
        expires_at,
    };
    let now = ledger.now;
    ledger.refused(request(now), ErrorCode::ProposalExpiry);
    ledger.refused(request(now.plus_seconds(86_401)), ErrorCode::ProposalExpiry);
    ledger.execute(request(now.plus_seconds(86_400))).unwrap();
}

#[test]
fn the_initiator_of_a_transfer_can_never_approve_it() {
    let mut ledger = TestLedger::funded();
    let expires_at = ledger.in_an_hour();
    let intent = intent(1, LTC_WALLET, 1_000);
    let proposal = transfer_proposal(1);
    ledger
        .execute(Command::RequestTransfer { intent, proposal, initiator: ANN, expires_at })
        .unwrap();
    ledger.refused(ledger.vote(transfer_proposal(1), ANN, Vote::Approve), ErrorCode::MakerChecker);
    ledger.approve(transfer_proposal(1), &[BEN, CAT]);
}

#[test]
fn an_approver_can_vote_only_once() {
    let mut ledger = TestLedger::funded();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    ledger.approve(transfer_proposal(1), &[ANN]);
    ledger.refused(ledger.vote(transfer_proposal(1), ANN, Vote::Approve), ErrorCode::AlreadyVoted);
    ledger.refused(ledger.vote(transfer_proposal(1), ANN, Vote::Reject), ErrorCode::AlreadyVoted);
    ledger.execute(ledger.vote(transfer_proposal(1), CAT, Vote::Reject)).unwrap();
    ledger.refused(ledger.vote(transfer_proposal(1), CAT, Vote::Approve), ErrorCode::AlreadyVoted);
    assert_eq!(status(&ledger, 1), "awaiting_approval");
}

#[test]
fn only_approvers_of_the_group_can_vote() {
    let mut ledger = TestLedger::funded();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    ledger.refused(
        ledger.vote(transfer_proposal(1), DAN, Vote::Approve),
        ErrorCode::ApproverNotInGroup,
    );
    ledger
        .refused(ledger.vote(transfer_proposal(1), AUDITOR, Vote::Approve), ErrorCode::RoleMissing);
    ledger.refused(
        ledger.vote(transfer_proposal(1), INITIATOR, Vote::Approve),
        ErrorCode::MakerChecker,
    );
}

/// A vote must be signed with the approver's own key, over the exact message for this proposal,
/// approver and vote.
#[test]
fn an_approval_needs_the_right_key_and_the_right_approval_message() {
    let mut ledger = TestLedger::funded();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    ledger.execute(ledger.request(2, LTC_WALLET, 2_000)).unwrap();
    let proposal = transfer_proposal(1);
    let mine = key_of(ANN.0);
    let others = key_of(BEN.0);
    let vote = |key: &ed25519_dalek::SigningKey, text: &str, with| Command::CastVote {
        proposal,
        vote: with,
        approver: ANN,
        key: public(key),
        evidence: strongroom_domain::approval_key::VoteEvidence::Signature {
            signature: sign(key, text),
        },
    };
    let text = ledger.approval_message(proposal, ANN, Vote::Approve);
    let wrong = ErrorCode::ApprovalSignature;
    ledger.refused(vote(&others, &text, Vote::Approve), ErrorCode::ApprovalKeyUnknown);
    ledger.refused(vote(&mine, &text, Vote::Reject), wrong);
    let other = ledger.approval_message(transfer_proposal(2), ANN, Vote::Approve);
    ledger.refused(vote(&mine, &other, Vote::Approve), wrong);
    let other = ledger.approval_message(proposal, BEN, Vote::Approve);
    ledger.refused(vote(&mine, &other, Vote::Approve), wrong);
    ledger.refused(vote(&mine, text.trim_end(), Vote::Approve), wrong);
    let short = Command::CastVote {
        proposal,
        vote: Vote::Approve,
        approver: ANN,
        key: public(&mine),
        evidence: strongroom_domain::approval_key::VoteEvidence::Signature {
            signature: Bytes(vec![0; 63]),
        },
    };
    ledger.refused(short, wrong);
    ledger.execute(vote(&mine, &text, Vote::Approve)).unwrap();
}

#[test]
fn a_signature_from_another_log_is_refused() {
    let mut ledger = TestLedger::funded();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let elsewhere = ledger.vote(transfer_proposal(1), ANN, Vote::Approve);
    // A second log has the same proposal, but opens it at a different entry.
    let mut other = TestLedger::funded();
    other.execute(other.request(2, LTC_WALLET, 1_000)).unwrap();
    other.execute(other.request(1, LTC_WALLET, 1_000)).unwrap();
    other.refused(elsewhere, ErrorCode::ApprovalSignature);
    assert_ne!(ledger.state.opened_at[&transfer_proposal(1)], Head::default());
}

#[test]
fn a_rejected_transfer_releases_its_hold() {
    let mut ledger = TestLedger::funded();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    assert_eq!(available(&ledger), 1_798_000);
    ledger.execute(ledger.vote(transfer_proposal(1), ANN, Vote::Reject)).unwrap();
    assert_eq!(status(&ledger, 1), "awaiting_approval");
    ledger.execute(ledger.vote(transfer_proposal(1), BEN, Vote::Reject)).unwrap();
    assert_eq!(status(&ledger, 1), "rejected");
    assert_eq!(available(&ledger), 1_800_000);
    ledger
        .refused(ledger.vote(transfer_proposal(1), CAT, Vote::Approve), ErrorCode::ProposalNotOpen);
}

/// Even the initiator can cancel only while the proposal is open.
#[test]
fn only_the_initiator_can_cancel_a_transfer() {
    let mut ledger = TestLedger::funded();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let cancel = |n, user| Command::CancelProposal { proposal: transfer_proposal(n), user };
    ledger.refused(cancel(1, ANN), ErrorCode::NotTheInitiator);
    ledger.refused(cancel(9, INITIATOR), ErrorCode::ProposalNotOpen);
    ledger.execute(cancel(1, INITIATOR)).unwrap();
    assert_eq!(status(&ledger, 1), "canceled");
    assert_eq!(available(&ledger), 1_800_000);
    ledger.approve_transfer(2, LTC_WALLET, 1_000);
    ledger.refused(cancel(2, INITIATOR), ErrorCode::ProposalNotOpen);
}

#[test]
fn proposals_and_approvals_expire() {
    let mut ledger = TestLedger::funded();
    let expire = |n| Command::ExpireProposal { proposal: transfer_proposal(n) };
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    ledger.approve_transfer(2, LTC_WALLET, 1_000);
    ledger.start_signing(3, LTC_WALLET, 1_000);
    ledger.refused(expire(1), ErrorCode::ProposalExpiry);
    ledger.refused(expire(2), ErrorCode::ProposalExpiry);
    ledger.wait(3_600);
    ledger
        .refused(ledger.vote(transfer_proposal(1), ANN, Vote::Approve), ErrorCode::ProposalExpiry);
    ledger.execute(expire(1)).unwrap();
    ledger.execute(expire(2)).unwrap();
    assert_eq!((status(&ledger, 1), status(&ledger, 2)), ("expired", "expired"));
    // Signers may already be signing transfer 3, so it can fail or confirm, but not expire.
    ledger.refused(expire(3), ErrorCode::TransferState);
    assert_eq!(ledger.authorized(3, 1).unwrap_err().code, ErrorCode::SignerExpired);
    assert_eq!(available(&ledger), 1_798_000);
}

#[test]
fn unknown_proposals_and_transfers_are_refused() {
    let mut ledger = TestLedger::funded();
    let none = ProposalId(Uuid::from_u128(0xeee));
    ledger.refused(ledger.vote(none, ANN, Vote::Approve), ErrorCode::ProposalNotOpen);
    ledger.refused(Command::ExpireProposal { proposal: none }, ErrorCode::ProposalNotOpen);
    ledger.refused(fail(9), ErrorCode::TransferState);
    ledger.refused(confirm(9, 1, 1, None), ErrorCode::TransferState);
    assert_eq!(ledger.authorized(9, 1).unwrap_err().code, ErrorCode::TransferState);
}
