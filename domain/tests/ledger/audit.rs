//! Dates, change outputs, fees and approvals that a compromised server can't falsify.
//!
//! The server writes the log, but every signer decides each recorded command again. A command that
//! is refused here therefore can't appear in any entry that signers accept.

use crate::{commands::*, ledger::*, names::*};
use strongroom_domain::{
    Amount, Command, ErrorCode, Timestamp, approval_message::Vote, attestation::AttestedFact,
    audit::Violation,
};

#[test]
fn a_vote_is_dated_before_its_proposal_expires() {
    let mut ledger = TestLedger::funded();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let expires_at = ledger.in_an_hour();
    let vote = ledger.vote(transfer_proposal(1), ANN, Vote::Approve);
    let mut late = ledger.clone();
    late.now = expires_at;
    late.refused(vote.clone(), ErrorCode::ProposalExpiry);
    ledger.now = Timestamp::from_micros(expires_at.micros() - 1);
    ledger.execute(vote).unwrap();
}

#[test]
fn a_requests_expiry_is_limited_by_the_policys_proposal_lifetime() {
    let ledger = TestLedger::funded();
    let request = |seconds| Command::RequestTransfer {
        intent: intent(1, LTC_WALLET, 1_000),
        proposal: transfer_proposal(1),
        initiator: INITIATOR,
        expires_at: ledger.now.plus_seconds(seconds),
    };
    for seconds in [1, 86_400] {
        ledger.clone().execute(request(seconds)).unwrap();
    }
    ledger.clone().refused(request(10 * 86_400), ErrorCode::ProposalExpiry);
}

#[test]
fn a_proposal_expires_at_its_time_and_not_before() {
    let mut ledger = TestLedger::funded();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let expire = Command::ExpireProposal { proposal: transfer_proposal(1) };
    ledger.refused(expire.clone(), ErrorCode::ProposalExpiry);
    ledger.wait(3_600);
    ledger.execute(expire).unwrap();
}

/// The server can't inflate the wallet with a change output from another transaction, or by listing
/// one twice.
#[test]
fn change_comes_from_the_transfers_own_transaction() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, LTC_WALLET, 500_000);
    ledger.execute(signed(1, 1)).unwrap();
    let confirm = confirm(1, 1, 500_000, Some(7_000));
    let Command::ConfirmTransfer { transfer, confirmed, change } = confirm.clone() else {
        unreachable!()
    };
    let mut foreign = change.clone();
    foreign[0].outpoint.txid = "7".repeat(64).into();
    for change in [foreign, [change.clone(), change].concat()] {
        let confirmed = confirmed.clone();
        ledger.refused(
            Command::ConfirmTransfer { transfer, confirmed, change },
            ErrorCode::WalletState,
        );
    }
    ledger.execute(confirm).unwrap();
}

#[test]
fn the_fee_of_an_on_chain_failure_cannot_exceed_the_max_fee() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, ETH_WALLET, 500_000);
    ledger.execute(signed(1, 1)).unwrap();
    let mut failed = fail_on_chain(1, 1);
    if let Command::FailTransferOnChain { fee, .. } = &mut failed {
        *fee = Amount::new(1_001);
    }
    ledger.refused(failed, ErrorCode::MaxFee);
    ledger.execute(fail_on_chain(1, 1)).unwrap();
}

/// Replays a vote on a second transfer with the same amount and destination.
#[test]
fn approvals_of_a_failed_transfer_do_not_count_for_another_one() {
    let mut ledger = TestLedger::funded();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let old_vote = ledger.vote(transfer_proposal(1), ANN, Vote::Approve);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    ledger.execute(ledger.fail(1)).unwrap();
    ledger.execute(ledger.request(2, LTC_WALLET, 1_000)).unwrap();
    let Command::CastVote { vote, approver, key, evidence, .. } = old_vote else { unreachable!() };
    let again = Command::CastVote { proposal: transfer_proposal(2), vote, approver, key, evidence };
    ledger.refused(again, ErrorCode::ApprovalSignature);
}

#[test]
fn an_entry_without_events_is_unlawful() {
    let command = Command::WithdrawClaim { fact: AttestedFact::Outcome(transfer(1)) };
    let violation = TestLedger::initialized().verify_forged(&command, &[]).unwrap_err();
    let Violation::Unlawful { refusal, .. } = violation else { panic!("{violation}") };
    assert_eq!(refusal.code, ErrorCode::LogUnlawful);
}
