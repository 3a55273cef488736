//! Tests of which attempt may follow which, and which can complete a transfer.
//!
//! An *attempt* is one candidate transaction of a transfer: the payment, a fee bump (RBF), a
//! cancellation or a CPFP child. The last two are *returns*, because they pay back to our own
//! wallet.

use super::*;
use crate::{
    aggregates::{
        ledger::deposit::BlockRef,
        transfers::transfer::{
            Approved, AttemptBroadcast, CancellationApproved, Reverted,
            tests::requested_by_initiator,
        },
    },
    tests::{builders::withdrawal_intent, scenario::given},
};
use strongroom_primitives::{Bytes, KeyId, Network, SignerId, TransferId, reasons};
use uuid::Uuid;

/// The proposal that approves a cancellation or a higher max fee.
const PROPOSAL: ProposalId = ProposalId(Uuid::from_u128(77));
/// The max fee of both the payment and a cancellation.
const MAX_FEE: Amount = Amount::new(10);

fn attempt(attempt: u32, fee: u128) -> AttemptAuthorized {
    AttemptAuthorized {
        attempt,
        unsigned: Bytes(vec![1]),
        fee: Amount::new(fee),
        key: KeyId(Uuid::from_u128(8)),
        signers: vec![SignerId(Uuid::from_u128(9))],
    }
}

/// Like [`attempt`], with another transaction.
fn other_attempt(number: u32, fee: u128) -> AttemptAuthorized {
    AttemptAuthorized { unsigned: Bytes(vec![3]), ..attempt(number, fee) }
}

fn signed(attempt: u32) -> AttemptSigned {
    AttemptSigned { attempt, raw: Bytes(vec![2]), transaction: format!("id{attempt}").into() }
}

fn returned(returns: ReturnPurpose, number: u32, fee: u128) -> ReturnAuthorized {
    ReturnAuthorized { returns, attempt: attempt(number, fee) }
}

/// Attempt `number`, a cancellation.
fn cancel(number: u32, fee: u128) -> ReturnAuthorized {
    returned(ReturnPurpose::Cancellation, number, fee)
}

/// Attempt `number`, a CPFP child of attempt `parent`.
fn cpfp(parent: u32, number: u32, fee: u128) -> ReturnAuthorized {
    returned(ReturnPurpose::Cpfp { parent }, number, fee)
}

fn block() -> BlockRef {
    BlockRef { height: 1, hash: "h".into() }
}

fn confirmed(attempt: u32, cpfp: Option<u32>, fee: u128) -> Confirmed {
    let transaction = format!("id{attempt}").into();
    let paid = Amount::new(100);
    let fee = Amount::new(fee);
    Confirmed { attempt, cpfp, transaction, vout: 0, block: block(), paid, fee, executed_in: None }
}

fn canceled_on_chain(attempt: u32, fee: u128) -> CanceledOnChain {
    let transaction = format!("id{attempt}").into();
    CanceledOnChain { attempt, transaction, block: block(), fee: Amount::new(fee) }
}

fn cancellation_approved() -> CancellationApproved {
    CancellationApproved { proposal: PROPOSAL }
}

/// The history of a transfer of 100 with a max fee of 10, whose first attempt (fee 4) is authorized
/// but not yet signed.
fn attempted() -> Vec<TransferEvent> {
    attempted_on(Network::LITECOIN_REGTEST)
}

fn attempted_on(network: Network) -> Vec<TransferEvent> {
    let intent = withdrawal_intent(
        TransferId(Uuid::from_u128(3)),
        strongroom_primitives::AccountId(Uuid::from_u128(4)),
        strongroom_primitives::WalletId(Uuid::from_u128(5)),
        network.native_asset(),
        "rltc1qexchange".parse().expect("an address"),
        100,
        MAX_FEE.units(),
    );
    vec![requested_by_initiator(intent, true).into(), Approved {}.into(), attempt(1, 4).into()]
}

/// [`attempted`], with the first attempt signed and broadcast, followed by `more`.
fn stuck(more: Vec<TransferEvent>) -> Vec<TransferEvent> {
    let sent: [TransferEvent; 2] = [signed(1).into(), AttemptBroadcast { attempt: 1 }.into()];
    attempted().into_iter().chain(sent).chain(more).collect()
}

/// Decides `command` after the history of [`stuck`].
fn when_stuck(command: Command, more: Vec<TransferEvent>) -> Result<Vec<TransferEvent>, ErrorCode> {
    let given = given::<Transfer>(stuck(more));
    crate::aggregates::Aggregate::decide(given.is(), command).map_err(|refusal| refusal.code)
}

/// Attempt 1 may have failed on chain, with a signature that the server kept out of the log.
#[test]
fn a_solana_fee_can_include_that_of_an_attempt_without_a_signature() {
    let mut history = attempted_on(Network::SOLANA);
    history.push(attempt(2, 5).into());
    history.push(signed(2).into());
    let given = given::<Transfer>(history);
    for (fee, is_accepted) in [(9, true), (10, false)] {
        let command = Command::Confirm(confirmed(2, None, fee));
        assert_eq!(crate::aggregates::Aggregate::decide(given.is(), command).is_ok(), is_accepted);
    }
}

#[test]
fn a_replacement_pays_more_than_every_signed_attempt_within_the_max_fee() {
    let next = |number, fee| Command::Authorize(attempt(number, fee));
    let other = |number, fee| Command::Authorize(other_attempt(number, fee));
    assert_eq!(when_stuck(other(2, 4), vec![]), Err(ErrorCode::AttemptState));
    // The same transaction can be signed again.
    assert_eq!(when_stuck(next(2, 4), vec![]), Ok(vec![attempt(2, 4).into()]));
    assert_eq!(when_stuck(next(3, 5), vec![]), Err(ErrorCode::AttemptState));
    assert_eq!(when_stuck(next(2, 11), vec![]), Err(ErrorCode::MaxFee));
    assert_eq!(when_stuck(next(2, 5), vec![]), Ok(vec![attempt(2, 5).into()]));
    let twice = || vec![attempt(2, 5).into(), signed(2).into()];
    assert_eq!(when_stuck(other(3, 5), twice()), Err(ErrorCode::AttemptState));
    assert_eq!(when_stuck(next(3, 6), twice()), Ok(vec![attempt(3, 6).into()]));
    // While the second attempt is still unsigned, it can be retried with other signers at the same
    // fee.
    let once = vec![attempt(2, 5).into()];
    assert_eq!(when_stuck(next(3, 5), once), Ok(vec![attempt(3, 5).into()]));
}

#[test]
fn a_cancellations_subsidy_pays_for_no_child_and_no_payment() {
    for decision in [TransferEvent::from(cancellation_approved()), Unfunded {}.into()] {
        let more = vec![cpfp(1, 2, 3).into(), signed(2).into(), decision];
        let mut attempts = given::<Transfer>(stuck(more)).is().attempts().unwrap().clone();
        attempts
            .request
            .subsidies
            .insert(attempts.request.intent.account.unwrap(), Amount::new(20));
        assert!(attempts.add_return(cancel(3, 30)).is_ok());
        assert!(attempts.add_return(cpfp(1, 3, 6)).is_ok());
        assert_eq!(attempts.add_return(cpfp(1, 3, 7)).unwrap_err().code, ErrorCode::MaxFee);
        assert_eq!(
            attempts.add_payment(attempt(3, 30)).unwrap_err().code,
            ErrorCode::TransferState
        );
    }
}

#[test]
fn any_signed_attempt_can_be_confirmed_with_its_own_id_and_fee() {
    let confirm = |attempt, fee| Command::Confirm(confirmed(attempt, None, fee));
    let being_signed = || vec![attempt(2, 5).into()];
    let first = confirmed(1, None, 4);
    assert_eq!(when_stuck(confirm(1, 4), being_signed()), Ok(vec![first.into()]));
    assert_eq!(when_stuck(confirm(2, 5), being_signed()), Err(ErrorCode::AttemptState));
    let both = || vec![attempt(2, 5).into(), signed(2).into()];
    for (number, fee) in [(1, 4), (2, 5)] {
        let expected = confirmed(number, None, fee);
        assert_eq!(when_stuck(confirm(number, fee), both()), Ok(vec![expected.into()]));
    }
    // The confirmed fee and txid must be those of that attempt.
    assert_eq!(when_stuck(confirm(1, 5), both()), Err(ErrorCode::MaxFee));
    let mut other = confirmed(1, None, 4);
    other.transaction = "id2".into();
    assert_eq!(when_stuck(Command::Confirm(other), both()), Err(ErrorCode::AttemptState));
}

/// Once a signed transaction exists, it could still confirm, so the transfer can't simply be marked
/// as failed.
#[test]
fn a_transfer_with_a_signed_attempt_fails_only_on_its_chain() {
    let fail = || Command::Fail { reason: reasons::execution_reverted(), abstentions: Vec::new() };
    assert_eq!(when_stuck(fail(), vec![]), Err(ErrorCode::TransferState));
    assert_eq!(when_stuck(fail(), vec![attempt(2, 5).into()]), Err(ErrorCode::TransferState));
    assert_eq!(
        when_stuck(fail(), vec![cancellation_approved().into(), cancel(2, 5).into()]),
        Err(ErrorCode::TransferState)
    );
}

#[test]
fn a_payment_is_canceled_without_a_quorum_until_it_is_signed() {
    let canceled = || Command::Return(cancel(2, 3));
    let signing = given::<Transfer>(attempted()).when(canceled()).then([cancel(2, 3).into()]);
    // A signer that abstained (committed not to sign the payment) still signs the cancellation, so
    // abstentions no longer prove that nothing was signed.
    let fail = Command::Fail { reason: reasons::execution_reverted(), abstentions: Vec::new() };
    assert_eq!(
        crate::aggregates::Aggregate::decide(&signing, fail).unwrap_err().code,
        ErrorCode::TransferState
    );
    assert_eq!(when_stuck(canceled(), vec![]), Err(ErrorCode::TransferState));
}

#[test]
fn a_signed_payment_is_canceled_by_its_quorum_only() {
    let command = |fee| Command::Return(cancel(2, fee));
    assert_eq!(when_stuck(command(5), vec![]), Err(ErrorCode::TransferState));
    let agreed = || vec![cancellation_approved().into()];
    assert_eq!(when_stuck(command(5), agreed()), Ok(vec![cancel(2, 5).into()]));
    // The cancellation must pay a higher fee than the payment, and at most the max fee.
    for (fee, code) in [(4, ErrorCode::AttemptState), (11, ErrorCode::MaxFee)] {
        let other = ReturnAuthorized { attempt: other_attempt(2, fee), ..cancel(2, fee) };
        assert_eq!(when_stuck(Command::Return(other), agreed()), Err(code));
    }
    // Once the cancellation is approved, no further payment can be authorized.
    let pay = Command::Authorize(attempt(2, 5));
    assert_eq!(when_stuck(pay, agreed()), Err(ErrorCode::TransferState));
}

#[test]
fn the_chain_decides_between_a_payment_and_its_cancellation() {
    let canceled = || vec![cancellation_approved().into(), cancel(2, 5).into(), signed(2).into()];
    let end = |number, fee| Command::ConfirmCancellation(canceled_on_chain(number, fee));
    assert_eq!(when_stuck(end(2, 5), canceled()), Ok(vec![canceled_on_chain(2, 5).into()]));
    assert_eq!(when_stuck(end(2, 6), canceled()), Err(ErrorCode::MaxFee));
    // A payment can't be confirmed as a cancellation, or vice versa.
    assert_eq!(when_stuck(end(1, 4), canceled()), Err(ErrorCode::AttemptState));
    let confirm = |number| Command::Confirm(confirmed(number, None, 4));
    assert_eq!(when_stuck(confirm(2), canceled()), Err(ErrorCode::AttemptState));
    // The payment can still win the race.
    assert_eq!(when_stuck(confirm(1), canceled()), Ok(vec![confirmed(1, None, 4).into()]));
    let over: Vec<_> = canceled().into_iter().chain([canceled_on_chain(2, 5).into()]).collect();
    assert_eq!(when_stuck(confirm(1), over.clone()), Err(ErrorCode::TransferState));
    assert_eq!(when_stuck(Command::Authorize(attempt(3, 6)), over), Err(ErrorCode::TransferState));
}

#[test]
fn a_child_and_its_parent_share_the_max_fee() {
    let command = Command::Return;
    assert_eq!(when_stuck(command(cpfp(1, 2, 6)), vec![]), Ok(vec![cpfp(1, 2, 6).into()]));
    assert_eq!(when_stuck(command(cpfp(1, 2, 7)), vec![]), Err(ErrorCode::MaxFee));
    // Only a signed attempt can be a CPFP parent.
    assert_eq!(when_stuck(command(cpfp(2, 2, 1)), vec![]), Err(ErrorCode::AttemptState));
    let with_cpfp = || vec![cpfp(1, 2, 3).into(), signed(2).into()];
    // A child of that child counts both of its ancestors' fees.
    assert_eq!(when_stuck(command(cpfp(2, 3, 3)), with_cpfp()), Ok(vec![cpfp(2, 3, 3).into()]));
    assert_eq!(when_stuck(command(cpfp(2, 3, 4)), with_cpfp()), Err(ErrorCode::MaxFee));
    assert_eq!(when_stuck(command(cpfp(2, 3, 0)), with_cpfp()), Err(ErrorCode::AttemptState));
    // A second child replaces the first, so it must pay a higher fee.
    assert_eq!(when_stuck(command(cpfp(1, 3, 3)), with_cpfp()), Err(ErrorCode::AttemptState));
    assert_eq!(when_stuck(command(cpfp(1, 3, 4)), with_cpfp()), Ok(vec![cpfp(1, 3, 4).into()]));
    // An RBF replacement has to beat only the payment's own fee, because replacing the payment
    // invalidates the child.
    let pay = Command::Authorize(attempt(3, 5));
    assert_eq!(when_stuck(pay, with_cpfp()), Ok(vec![attempt(3, 5).into()]));
}

#[test]
fn a_payment_is_confirmed_together_with_its_child() {
    let with_cpfp = || vec![cpfp(1, 2, 3).into(), signed(2).into()];
    let confirm = |cpfp, fee| Command::Confirm(confirmed(1, cpfp, fee));
    assert_eq!(when_stuck(confirm(None, 4), with_cpfp()), Err(ErrorCode::AttemptState));
    assert_eq!(when_stuck(confirm(Some(3), 4), with_cpfp()), Err(ErrorCode::AttemptState));
    assert_eq!(when_stuck(confirm(Some(2), 8), with_cpfp()), Err(ErrorCode::MaxFee));
    assert_eq!(
        when_stuck(confirm(Some(2), 7), with_cpfp()),
        Ok(vec![confirmed(1, Some(2), 7).into()])
    );
}

/// The server may be withholding the child's signature.
#[test]
fn a_payment_is_not_confirmed_without_a_child_that_was_only_authorized() {
    let confirm = |payment, last, fee, more| {
        when_stuck(Command::Confirm(confirmed(payment, last, fee)), more).map(drop)
    };
    let other = |attempt| AttemptAuthorized { unsigned: Bytes(vec![9]), ..attempt };
    let replaced = || vec![cpfp(1, 2, 3).into(), other(attempt(3, 5)).into(), signed(3).into()];
    let relabeled = vec![cpfp(1, 2, 3).into(), attempt(3, 5).into()];
    for more in [vec![cpfp(1, 2, 3).into()], replaced(), relabeled] {
        assert_eq!(confirm(1, None, 4, more), Err(ErrorCode::AttemptState));
    }
    let grandchild = vec![cpfp(1, 2, 3).into(), signed(2).into(), cpfp(2, 3, 3).into()];
    assert_eq!(confirm(1, Some(2), 7, grandchild), Err(ErrorCode::AttemptState));
    // A replacement of its parent rules it out, and so does another child of that parent.
    assert_eq!(confirm(3, None, 5, replaced()), Ok(()));
    let sibling = replaced().into_iter().chain([cpfp(1, 4, 2).into(), signed(4).into()]);
    assert_eq!(confirm(1, Some(4), 6, sibling.collect()), Ok(()));
}

#[test]
fn a_child_counts_for_every_attempt_with_its_parents_txid() {
    let again = AttemptSigned { attempt: 2, ..signed(1) };
    let more = vec![attempt(2, 4).into(), again.into(), cpfp(2, 3, 3).into(), signed(3).into()];
    let confirm = Command::Confirm(confirmed(1, None, 4));
    assert_eq!(when_stuck(confirm, more.clone()), Err(ErrorCode::AttemptState));
    assert!(when_stuck(Command::Confirm(confirmed(1, Some(3), 7)), more).is_ok());
}

/// Otherwise the log couldn't record the child once it turns up on chain.
#[test]
fn a_false_fee_does_not_erase_a_child_that_may_be_signed() {
    let given = given::<Transfer>(stuck(vec![cpfp(1, 2, 3).into(), cpfp(1, 3, 4).into()]));
    assert!(given.is().attempts().unwrap().superseded.contains_key(&2));
}

#[test]
fn a_reorg_after_a_cancellation_bars_no_child_that_a_payment_needs() {
    let barred = || -> Vec<TransferEvent> {
        vec![
            cpfp(1, 2, 3).into(),
            attempt(3, 5).into(),
            signed(3).into(),
            cancellation_approved().into(),
            confirmed(3, None, 5).into(),
            Reverted { block: block() }.into(),
        ]
    };
    assert!(when_stuck(Command::Return(cpfp(1, 4, 3)), barred()).is_ok());
    assert_eq!(when_stuck(Command::Return(cpfp(3, 4, 3)), barred()), Err(ErrorCode::TransferState));
}

#[test]
fn a_confirmation_names_the_end_of_a_chain_of_children() {
    // Attempt 4 conflicts with the chain of 2 and 3. Attempt 5 replaces the payment.
    let confirm = |payment, last, fee| {
        let children = [cpfp(1, 2, 2), cpfp(2, 3, 3), cpfp(1, 4, 4)].map(TransferEvent::from);
        let authorized = children.into_iter().chain([attempt(5, 5).into()]);
        let history =
            authorized.zip(2..).flat_map(|(event, number)| [event, signed(number).into()]);
        when_stuck(Command::Confirm(confirmed(payment, last, fee)), history.collect()).map(drop)
    };
    assert_eq!(confirm(1, Some(3), 9), Ok(()));
    assert_eq!(confirm(1, Some(4), 8), Ok(()));
    assert_eq!(confirm(5, None, 5), Ok(()));
    assert_eq!(confirm(1, Some(4), 9), Err(ErrorCode::MaxFee));
    for (payment, last) in [(1, 2), (1, 5), (2, 3), (5, 3), (5, 5)] {
        assert_eq!(confirm(payment, Some(last), 4), Err(ErrorCode::AttemptState));
    }
}

/// The originally approved max fee stays available through `approved()`.
#[test]
fn a_raised_max_fee_applies_at_once() {
    let raise = |max_fee| MaxFeeRaised { proposal: Some(PROPOSAL), max_fee: Amount::new(max_fee) };
    let command = |max_fee| Command::RaiseMaxFee(raise(max_fee));
    assert_eq!(when_stuck(command(10), vec![]), Err(ErrorCode::MaxFee));
    assert_eq!(when_stuck(command(20), vec![]), Ok(vec![raise(20).into()]));
    let next = || Command::Authorize(attempt(2, 11));
    assert_eq!(when_stuck(next(), vec![]), Err(ErrorCode::MaxFee));
    let raised = || vec![raise(20).into()];
    assert_eq!(when_stuck(next(), raised()), Ok(vec![attempt(2, 11).into()]));
    let given = given::<Transfer>(stuck(raised()));
    let request = given.is().request().expect("an open transfer");
    assert_eq!(
        (request.intent.max_fee, request.approved().max_fee),
        (Amount::new(20), Amount::new(10))
    );
}

/// After a reorg, any signed attempt can confirm, and canceling requires a quorum.
#[test]
fn any_transaction_can_confirm_after_a_reorg() {
    let undone = || -> Vec<TransferEvent> {
        let reverted = Reverted { block: block() };
        vec![attempt(2, 5).into(), confirmed(1, None, 4).into(), reverted.into()]
    };
    // The second attempt was being signed when the first confirmed, and the signers may have
    // completed it.
    assert_eq!(when_stuck(Command::RecordSigned(signed(2)), undone()), Ok(vec![signed(2).into()]));
    let signed: Vec<_> = undone().into_iter().chain([signed(2).into()]).collect();
    let second = confirmed(2, None, 5);
    assert_eq!(when_stuck(Command::Confirm(second.clone()), signed), Ok(vec![second.into()]));
    let command = || Command::Return(cancel(3, 5));
    assert_eq!(when_stuck(command(), undone()), Err(ErrorCode::TransferState));
    let agreed = undone().into_iter().chain([cancellation_approved().into()]).collect();
    assert_eq!(when_stuck(command(), agreed), Ok(vec![cancel(3, 5).into()]));
}
