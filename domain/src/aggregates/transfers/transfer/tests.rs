//! Given/when/then tests of the `Transfer` aggregate's state machine. Decisions that involve
//! several aggregates are tested in `tests/ledger`.
//!
//! An *attempt* is one numbered transaction that signers are authorized to sign for a transfer.
//! Most tests start from `lifecycle(n)`, the first `n` events of a successful transfer.

use super::*;
use crate::{
    aggregates::{
        ledger::deposit::BlockRef,
        policy::{EffectKind, PolicyDecision, Quorum, Quorums, RuleVerdict},
        transfers::intent::Intent,
    },
    tests::{builders::withdrawal_intent, scenario::given},
};
use strongroom_primitives::{
    AccountId, Amount, Bytes, ClientId, KeyId, Network, SignerId, TransferId, UserId, WalletId,
    reasons,
};
use uuid::Uuid;

const INITIATOR: UserId = UserId(Uuid::from_u128(1));
const PROPOSAL: ProposalId = ProposalId(Uuid::from_u128(2));

/// A withdrawal of 100 base units with a max fee of 10.
fn intent() -> Intent {
    withdrawal_intent(
        TransferId(Uuid::from_u128(3)),
        AccountId(Uuid::from_u128(4)),
        WalletId(Uuid::from_u128(5)),
        Network::LITECOIN_REGTEST.native_asset(),
        "rltc1qexchange".parse().expect("an address"),
        100,
        10,
    )
}

/// The `Requested` event for `intent`. If the policy check `passed`, it opens a proposal that needs
/// two approvals; otherwise it records a failed allowlist rule.
pub(super) fn requested_by_initiator(intent: Intent, passed: bool) -> Requested {
    let rule = "known".to_owned().try_into().expect("a label");
    let kind = EffectKind::Allowlist;
    let reason = strongroom_primitives::reasons::function_not_allowlisted();
    let group = (6..8).map(|n| UserId(Uuid::from_u128(n))).collect();
    let quorums = Quorums(vec![Quorum { approvals: 2, group }]);
    Requested {
        intent,
        initiator: INITIATOR,
        proposal: passed.then_some(PROPOSAL),
        client: ClientId(Uuid::from_u128(7)),
        refills: None,
        decision: PolicyDecision {
            policy_version: 1,
            verdicts: vec![RuleVerdict { rule, kind, passed, reason }],
            quorums: if passed { quorums } else { Quorums::default() },
            delay_s: 0,
            checks: [].into(),
            priced: None,
        },
        cleared_until: None,
        is_signed: false,
    }
}

fn request(intent: Intent, passed: bool) -> Command {
    let requested = Requested { proposal: None, ..requested_by_initiator(intent, passed) };
    Command::Request { proposal: PROPOSAL, requested: requested.into() }
}

fn requested(passed: bool) -> TransferEvent {
    requested_by_initiator(intent(), passed).into()
}

fn attempt(attempt: u32, fee: u128) -> AttemptAuthorized {
    AttemptAuthorized {
        attempt,
        unsigned: Bytes(vec![1]),
        fee: Amount::new(fee),
        key: KeyId(Uuid::from_u128(8)),
        signers: vec![SignerId(Uuid::from_u128(9))],
    }
}

fn signed(attempt: u32) -> AttemptSigned {
    AttemptSigned { attempt, raw: Bytes(vec![2]), transaction: "id".into() }
}

fn block() -> BlockRef {
    BlockRef { height: 1, hash: "h".into() }
}

/// An on-chain confirmation of `attempt`, in which the destination received `paid`.
fn confirmed(attempt: u32, paid: u128, fee: u128) -> Confirmed {
    let paid = Amount::new(paid);
    let fee = Amount::new(fee);
    let transaction = "id".into();
    Confirmed {
        attempt,
        cpfp: None,
        transaction,
        vout: 0,
        block: block(),
        paid,
        fee,
        executed_in: None,
    }
}

fn failed() -> TransferEvent {
    Failed { reason: reasons::execution_reverted(), abstentions: Vec::new(), on_chain: None }.into()
}

fn fail() -> Command {
    Command::Fail { reason: reasons::execution_reverted(), abstentions: Vec::new() }
}

/// The first `steps` events of a successful transfer, whose only attempt has a fee of 5.
///
/// The resulting states are: 1 awaiting approval, 2 approved, 3 signing, 4 signed, 5 broadcast, 6
/// confirmed.
fn lifecycle(steps: usize) -> Vec<TransferEvent> {
    let events = [
        requested(true),
        Approved {}.into(),
        attempt(1, 5).into(),
        signed(1).into(),
        AttemptBroadcast { attempt: 1 }.into(),
        confirmed(1, 100, 5).into(),
    ];
    events.into_iter().take(steps).collect()
}

#[test]
fn a_transfer_that_the_policy_forbids_is_recorded_as_refused() {
    given::<Transfer>([]).when(request(intent(), true)).then([requested(true)]);
    let reason = requested_by_initiator(intent(), false).decision.allowed().unwrap_err().reason;
    let refused = Refused { code: ErrorCode::DestinationAllowlist, reason };
    let over = given::<Transfer>([])
        .when(request(intent(), false))
        .then([requested(false), refused.into()]);
    assert_eq!(over, Transfer::Closed(ClosedTransfer::Refused));
    given::<Transfer>(lifecycle(1)).when(request(intent(), true)).then_refused(ErrorCode::IdTaken);
}

#[test]
fn a_transfer_of_zero_is_refused() {
    let nothing = Intent { amount: Amount::ZERO, ..intent() };
    given::<Transfer>([]).when(request(nothing, true)).then_refused(ErrorCode::AmountInvalid);
}

#[test]
fn each_step_requires_the_previous_one() {
    // Each command, with the number of lifecycle events that must precede it.
    let steps: [(usize, fn() -> Command); 5] = [
        (1, || Command::Approve),
        (2, || Command::Authorize(attempt(1, 5))),
        (3, || Command::RecordSigned(signed(1))),
        (4, || Command::RecordBroadcast { attempt: 1 }),
        (4, || Command::Confirm(confirmed(1, 100, 5))),
    ];
    for (needs, command) in steps {
        for before in 0..needs {
            given::<Transfer>(lifecycle(before))
                .when(command())
                .then_refused(ErrorCode::TransferState);
        }
        assert!(given::<Transfer>(lifecycle(needs)).is().decide(command()).is_ok());
        given::<Transfer>(lifecycle(6)).when(command()).then_refused(ErrorCode::TransferState);
    }
}

#[test]
fn attempts_count_from_1_and_cost_no_more_than_the_max_fee() {
    let authorize = |n, fee| Command::Authorize(attempt(n, fee));
    given::<Transfer>(lifecycle(2)).when(authorize(2, 5)).then_refused(ErrorCode::AttemptState);
    given::<Transfer>(lifecycle(2)).when(authorize(1, 11)).then_refused(ErrorCode::MaxFee);
    given::<Transfer>(lifecycle(3)).when(authorize(1, 5)).then_nothing();
    given::<Transfer>(lifecycle(3)).when(authorize(1, 6)).then_refused(ErrorCode::AttemptState);
    given::<Transfer>(lifecycle(3)).when(authorize(2, 11)).then_refused(ErrorCode::MaxFee);
    given::<Transfer>(lifecycle(3)).when(authorize(2, 10)).then([attempt(2, 10).into()]);
    for steps in [4, 5] {
        // Once an attempt is signed, its replacement must pay a higher fee.
        given::<Transfer>(lifecycle(steps))
            .when(Command::Authorize(AttemptAuthorized {
                unsigned: vec![3].into(),
                ..attempt(2, 5)
            }))
            .then_refused(ErrorCode::AttemptState);
        given::<Transfer>(lifecycle(steps)).when(authorize(2, 6)).then([attempt(2, 6).into()]);
    }
    given::<Transfer>(lifecycle(6)).when(authorize(2, 6)).then_refused(ErrorCode::TransferState);
    given::<Transfer>(lifecycle(6)).cannot_be_followed_by(attempt(2, 10));
}

#[test]
fn each_signer_refuses_the_current_attempt_once() {
    let refusal = |attempt| AttemptRefused {
        attempt,
        signer: SignerId(Uuid::from_u128(9)),
        code: ErrorCode::SignerPolicy,
        reason: reasons::execution_reverted(),
    };
    let record = |attempt| Command::RecordRefusal(refusal(attempt));
    given::<Transfer>(lifecycle(3)).when(record(2)).then_refused(ErrorCode::AttemptState);
    let once = given::<Transfer>(lifecycle(3)).when(record(1)).then([refusal(1).into()]);
    assert_eq!(once.decide(record(1)), Ok(vec![]));
}

#[test]
fn a_confirmed_payment_has_the_approved_amount_and_fee() {
    for steps in [4, 5] {
        let confirm = |attempt, paid, fee| Command::Confirm(confirmed(attempt, paid, fee));
        given::<Transfer>(lifecycle(steps))
            .when(confirm(1, 99, 5))
            .then_refused(ErrorCode::AmountInvalid);
        given::<Transfer>(lifecycle(steps))
            .when(confirm(1, 100, 11))
            .then_refused(ErrorCode::MaxFee);
        given::<Transfer>(lifecycle(steps))
            .when(confirm(2, 100, 5))
            .then_refused(ErrorCode::AttemptState);
        // Within the transfer's max fee, but above the fee authorized for this attempt.
        given::<Transfer>(lifecycle(steps))
            .when(confirm(1, 100, 6))
            .then_refused(ErrorCode::MaxFee);
        given::<Transfer>(lifecycle(steps))
            .when(confirm(1, 100, 5))
            .then([confirmed(1, 100, 5).into()]);
    }
}

/// The server can broadcast one attempt's deployment of the account, and another's payment.
#[test]
fn a_starknet_payment_can_cost_more_than_its_own_attempt() {
    let asset = Network::STARKNET.native_asset();
    let intent = Intent { network: Network::STARKNET, asset, ..intent() };
    let cheap = AttemptAuthorized { unsigned: Bytes(vec![3]), ..attempt(2, 2) };
    let events: [TransferEvent; 6] = [
        requested_by_initiator(intent, true).into(),
        Approved {}.into(),
        attempt(1, 10).into(),
        signed(1).into(),
        cheap.into(),
        signed(2).into(),
    ];
    let confirm =
        |fee| given::<Transfer>(events.to_vec()).when(Command::Confirm(confirmed(2, 100, fee)));
    confirm(6).then([confirmed(2, 100, 6).into()]);
    confirm(11).then_refused(ErrorCode::MaxFee);
}

/// `Fail` applies to an approved transfer that is still unsigned. Once a signed transaction exists,
/// only `FailOnChain` does.
#[test]
fn a_transfer_fails_either_before_it_is_signed_or_on_chain() {
    let on_chain = |attempt, fee| Command::FailOnChain {
        attempt,
        block: block(),
        fee: Amount::new(fee),
        reason: reasons::execution_reverted(),
    };
    for steps in [2, 3] {
        given::<Transfer>(lifecycle(steps)).when(fail()).then([failed()]);
        given::<Transfer>(lifecycle(steps))
            .when(on_chain(1, 1))
            .then_refused(ErrorCode::TransferState);
    }
    for steps in [4, 5] {
        given::<Transfer>(lifecycle(steps)).when(fail()).then_refused(ErrorCode::TransferState);
        given::<Transfer>(lifecycle(steps))
            .when(on_chain(2, 1))
            .then_refused(ErrorCode::AttemptState);
        given::<Transfer>(lifecycle(steps)).when(on_chain(1, 11)).then_refused(ErrorCode::MaxFee);
        let fee = Amount::new(10);
        let mined = FailedTransaction { attempt: 1, transaction: "id".into(), block: block(), fee };
        let reason = reasons::execution_reverted();
        let event = Failed { reason, abstentions: Vec::new(), on_chain: Some(mined) };
        given::<Transfer>(lifecycle(steps)).when(on_chain(1, 10)).then([event.into()]);
    }
    given::<Transfer>(lifecycle(1)).when(fail()).then_refused(ErrorCode::TransferState);
}

#[test]
fn a_transfer_cannot_be_canceled_once_signing_starts() {
    let cancel = |user| Command::Cancel { user };
    for steps in [1, 2] {
        given::<Transfer>(lifecycle(steps)).when(cancel(INITIATOR)).then([Canceled {}.into()]);
        given::<Transfer>(lifecycle(steps)).when(Command::Expire).then([Expired {}.into()]);
        let other = UserId(Uuid::from_u128(99));
        given::<Transfer>(lifecycle(steps))
            .when(cancel(other))
            .then_refused(ErrorCode::NotTheInitiator);
    }
    given::<Transfer>(lifecycle(1)).when(Command::Reject).then([Rejected {}.into()]);
    given::<Transfer>(lifecycle(2)).when(Command::Reject).then_refused(ErrorCode::TransferState);
    for steps in 3..=6 {
        given::<Transfer>(lifecycle(steps))
            .when(cancel(INITIATOR))
            .then_refused(ErrorCode::TransferState);
        given::<Transfer>(lifecycle(steps))
            .when(Command::Expire)
            .then_refused(ErrorCode::TransferState);
    }
}

#[test]
fn a_confirmed_payment_can_be_reverted_until_it_is_finalized() {
    let reverted = Reverted { block: block() };
    given::<Transfer>(lifecycle(5)).when(Command::Revert).then_refused(ErrorCode::TransferState);
    let again = given::<Transfer>(lifecycle(6)).when(Command::Revert).then([reverted.into()]);
    assert_eq!(again.name(), "broadcast");
    assert_eq!(
        again.decide(Command::Confirm(confirmed(1, 100, 5))),
        Ok(vec![confirmed(1, 100, 5).into()])
    );
    // A fee bump conflicts with the reverted payment, so it can't pay a second time.
    let raised = MaxFeeRaised { proposal: Some(PROPOSAL), max_fee: Amount::new(20) };
    for command in [Command::Authorize(attempt(2, 6)), Command::RaiseMaxFee(raised)] {
        again.decide(command).unwrap();
    }
    let finalized =
        given::<Transfer>(lifecycle(6)).when(Command::Finalize).then([Finalized {}.into()]);
    assert_eq!(finalized, Transfer::Closed(ClosedTransfer::Confirmed));
}
