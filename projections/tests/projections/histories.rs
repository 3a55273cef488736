//! Generates histories from random choices. Each choice yields one or a few commands. `domain`
//! refuses those that are impossible at that point, so every history is valid.

use std::{collections::BTreeSet, sync::LazyLock};
use strongroom_chains_testkit::{
    Outcome, Steps as _,
    ids::{ETH, LTC, SECURITY_OFFICER, TestWallet, signer, transfer, transfer_proposal},
    scenario,
    signing::placeholder_keys,
};
use strongroom_domain::{
    Branch, Bytes, Command, FreezeId, ProposalId,
    account::AccountEvent,
    approval_message::Vote,
    deposit::{BlockRef, DepositEvent},
    freeze::{self, FreezeScope},
    key::Quarantined,
    next_path,
    proposal::{Subject, Unfreeze},
    reasons,
    transfer::{Stopped, TransferEvent},
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::reach_signer,
    names::{ANN, BEN, CAT, INITIATOR, LOG, any_failure},
};
use uuid::Uuid;

/// A log with keys, wallets, accounts and placeholder addresses. It is built once, because dozens
/// of histories start from it.
pub(crate) fn base_ledger() -> TestLedger {
    static BASE: LazyLock<TestLedger> =
        LazyLock::new(|| scenario::unfunded_with(&["l", "0x"].map(placeholder_keys)));
    BASE.clone()
}

/// Returns the log that results from `choices`. Refused choices have no effect.
pub(crate) fn history(choices: &[(u8, u8)]) -> TestLedger {
    let mut ledger = base_ledger();
    for (what, which) in choices {
        let refused = try_choice(&mut ledger, what % 30, which % 6);
        // Most choices are refused, because they come at the wrong time.
        drop(refused);
    }
    ledger
}

/// Tries the action numbered `what`. `n` selects the deposit, transfer or other object that it
/// applies to. Even values use the Litecoin wallet, and odd ones the Ethereum wallet.
pub(crate) fn try_choice(ledger: &mut TestLedger, what: u8, n: u8) -> Outcome {
    let ids = if n.is_multiple_of(2) { LTC } else { ETH };
    match what {
        0 => ledger.see_deposit(ids, n, 500_000 + u128::from(n)),
        1 => ledger.credit_deposit(ids, n),
        2 => revert(ledger, ids, n),
        3 | 4 => {
            // The policy forbids every third max fee.
            let max_fee = if n % 3 == 2 { 10_u128.pow(18) } else { 1_000 };
            let intent = ledger.intent(ids, n, 40_000 * (1 + u128::from(n)), max_fee);
            ledger.request_withdrawal(intent, n)
        }
        5 => ledger.cast_vote(transfer_proposal(n), ANN, Vote::Approve),
        6 | 7 => ledger.cast_vote(transfer_proposal(n), BEN, Vote::Approve),
        8 => {
            ledger.cast_vote(transfer_proposal(n), CAT, Vote::Reject)?;
            ledger.cast_vote(transfer_proposal(n), ANN, Vote::Reject)
        }
        9 => ledger
            .execute(Command::CancelProposal { proposal: transfer_proposal(n), user: INITIATOR }),
        10 => {
            ledger.wait(2_000);
            ledger.execute(Command::ExpireProposal { proposal: transfer_proposal(n) })
        }
        11 | 12 => ledger.authorize_attempt(n, 1, Bytes(vec![n; 8]), 900),
        13 => ledger.authorize_attempt(n, 2, Bytes(vec![n; 9]), 950),
        14 => ledger.refuse_attempt(n),
        15 => ledger.record_signed(n, Bytes(vec![n; 7]), format!("{n:064x}")),
        16 => ledger.execute(Command::RecordBroadcast { transfer: transfer(n), attempt: 1 }),
        17 => ledger.confirm_transfer(
            n,
            40_000 * (1 + u128::from(n)),
            700,
            if n.is_multiple_of(2) { 300 } else { 0 },
        ),
        18 => {
            let reason = any_failure();
            ledger.fail_transfer(n, reason)
        }
        19 => signers(ledger, n),
        20 => policy(ledger, n),
        21 => rarer(ledger, ids, n),
        22 => officer(ledger, ids, n),
        // Frequent enough for some transfers to complete.
        _ => advance(ledger, ids, n),
    }
}

/// Takes the next regular step for deposit `n` and transfer `n`.
fn advance(ledger: &mut TestLedger, ids: TestWallet, n: u8) -> Outcome {
    let amount = 40_000 * (1 + u128::from(n));
    let state =
        ledger.state.transfers.get(&transfer(n)).map_or("unknown", |transfer| transfer.name());
    match state {
        "unknown" if !ledger.state.deposits.contains_key(&ids.deposit(n)) => {
            ledger.see_deposit(ids, n, 500_000)?;
            ledger.credit_deposit(ids, n)
        }
        "unknown" => {
            let intent = ledger.intent(ids, n, amount, 1_000);
            ledger.request_withdrawal(intent, n)
        }
        "awaiting_approval" => {
            ledger.cast_vote(transfer_proposal(n), ANN, Vote::Approve)?;
            ledger.cast_vote(transfer_proposal(n), BEN, Vote::Approve)
        }
        "approved" => ledger.authorize_attempt(n, 1, Bytes(vec![n; 8]), 900),
        "signing" => ledger.record_signed(n, Bytes(vec![n]), format!("{n:064x}")),
        "signed" => ledger.execute(Command::RecordBroadcast { transfer: transfer(n), attempt: 1 }),
        "confirmed" if n < 3 => ledger.execute(Command::RevertTransfer { transfer: transfer(n) }),
        "confirmed" => ledger.execute(Command::FinalizeTransfers([transfer(n)].into())),
        _ => ledger.confirm_transfer(n, amount, 700, if ids == LTC { 300 } else { 0 }),
    }
}

fn revert(ledger: &mut TestLedger, ids: TestWallet, n: u8) -> Outcome {
    let deposit = ids.deposit(n);
    ledger.execute(Command::RevertDeposit { deposit })
}

/// Records that the server reached a signer, and then lost it.
fn signers(ledger: &mut TestLedger, n: u8) -> Outcome {
    let id = signer(1 + n % 4);
    let reason = any_failure();
    ledger.execute(reach_signer(LOG, id, ledger.now))?;
    ledger.execute(Command::LoseSigner { signer: id, reason })
}

/// Approves and enacts the next version of the policy.
fn policy(ledger: &mut TestLedger, n: u8) -> Outcome {
    let proposal = ProposalId(Uuid::from_u128(0x700 + u128::from(n)));
    ledger.try_pass(proposal, Subject::PolicyChange(ledger.next_policy()))?;
    ledger.execute(Command::EnactProposal { proposal })
}

/// Tries a less common action, depending on `n`: derives an address, fails a transfer on chain, or
/// quarantines a key.
fn rarer(ledger: &mut TestLedger, ids: TestWallet, n: u8) -> Outcome {
    match n {
        0 => {
            let address = format!("lmore{}", ledger.state.head.position.get()).parse().unwrap();
            let path = next_path(&ledger.state, LTC.wallet(), Branch::Deposit)?;
            ledger.derive_address(LTC, path.branch, path.index, address)
        }
        1..=3 => {
            let reason = reasons::execution_reverted();
            let block = BlockRef { height: 9, hash: "00".into() };
            let fee = strongroom_domain::Amount::new(500);
            let transfer = transfer(n);
            let attempt = 1;
            ledger.execute(Command::FailTransferOnChain { transfer, attempt, block, fee, reason })
        }
        _ => {
            let reason = any_failure();
            let culprit = Some(signer(1));
            let quarantined = Quarantined { reason, culprit };
            ledger.execute(Command::QuarantineKey { key: ids.key(), quarantined })
        }
    }
}

/// Has a security officer stop one withdrawal, or freeze all withdrawals until a quorum lifts the
/// freeze.
fn officer(ledger: &mut TestLedger, ids: TestWallet, n: u8) -> Outcome {
    let reason = "a report of theft".to_owned();
    if n < 3 {
        let stopped = Stopped { user: SECURITY_OFFICER, reason };
        return ledger.execute(Command::StopTransfer { transfer: transfer(n), stopped });
    }
    let number = u128::from(ledger.state.head.position.get());
    let freeze = FreezeId(Uuid::from_u128(number));
    let scope = FreezeScope::Wallet(ids.wallet());
    ledger.execute(Command::Freeze(freeze::Set {
        freeze,
        scope,
        user: SECURITY_OFFICER,
        reason,
    }))?;
    let proposal = ProposalId(Uuid::from_u128(0x9_0000 + number));
    ledger.try_pass(proposal, Unfreeze { freezes: [freeze].into() }.into())
}

/// Events that these histories lack, about stuck transfers, sweeps, cosigners, compliance and
/// supervisors. They are covered by `domain`'s histories and by the tests with real nodes
/// (`tests/`).
const ONLY_ELSEWHERE: &[&str] = &[
    "transfer.cleared",
    "deposit.queued_for_screening",
    "deposit.held",
    "account.restricted",
    "account.frozen_changed",
    "account.name_requested",
    "transfer.return_authorized",
    "transfer.max_fee_raised",
    "transfer.sped_up",
    "transfer.unfunded",
    "transfer.blocked",
    "transfer.signing_deferred",
    "transfer.signing_requested",
    "transfer.fee_subsidized",
    "transfer.liquidity_awaited",
    "transfer.cancellation_approved",
    "transfer.canceled_on_chain",
    "transfer.attempts_expired",
    "transfer.batch_formed",
    "transfer.batched",
    "transfer.unbatched",
    "transfer.internal_requested",
    "transfer.partially_signed",
    "transfer.attempt_found",
];

/// Guards against the random histories being trivial.
#[test]
#[ignore = "exhaustive"]
fn histories_hold_all_transfer_account_and_deposit_events() {
    let mut seen = BTreeSet::new();
    let mut number = 1_u32;
    let mut next = || {
        // The generator from Numerical Recipes.
        number = number.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        number.to_be_bytes()[0]
    };
    for _ in 0..24 {
        let choices: Vec<_> = (0..160).map(|_| (next(), next())).collect();
        let ledger = history(&choices);
        let events = ledger.history.iter().flat_map(|recorded| &recorded.events);
        seen.extend(events.map(|(_, event)| event.kind()));
    }
    let kinds = [TransferEvent::KINDS, AccountEvent::KINDS, DepositEvent::KINDS].concat();
    for kind in kinds {
        let is_elsewhere = ONLY_ELSEWHERE.contains(&kind);
        assert_ne!(
            seen.contains(kind),
            is_elsewhere,
            "{kind}: add it to a history, or correct the list"
        );
    }
}
