//! Tests the deposit scan's bookkeeping: its history of recently read blocks, the cursor that
//! persists it, and the blocks that it must retry. `tests/tests/e2e/deposits/` tests the rest
//! against real nodes.
//!
//! The *birth height* is the first block to scan. An *untraced* block was recorded without the
//! payments that contracts made in it. Reconciliation waits for such blocks for a limited time.

use super::{
    Skipped,
    block_history::{BlockHistory, MAX_BLOCKS},
    skipped::MAX_UNTRACED,
    would_list,
};
use std::collections::BTreeSet;
use strongroom_domain::{
    BlockHash, Timestamp,
    deposit::{BlockRef, DepositSeen},
};
use strongroom_domain_testkit::{
    commands::{seen, txid},
    institution::balance_deposit,
    names::ETH_WALLET,
};
use strongroom_rpc::{ScannedBlock, TraceGap};

fn hash(number: u8) -> BlockHash {
    format!("{number:02x}").repeat(32).into()
}

fn block(height: u64, number: u8) -> BlockRef {
    BlockRef { height, hash: hash(number) }
}

/// After each step back, the scan resumes just above the last block that remains in the history.
#[test]
fn a_block_history_steps_back_as_far_as_the_birth_height() {
    let mut block_history = BlockHistory::from_birth(5);
    assert_eq!(block_history.next(), 5);
    block_history.push(block(300, 1));
    block_history.push(block(301, 2));
    block_history.push(block(400, 3));
    assert_eq!((block_history.next(), block_history.last()), (401, Some(&block(400, 3))));
    block_history.step_back_from(400);
    assert_eq!(block_history.next(), 302, "skipped blocks are read again");
    block_history.step_back_from(301);
    assert_eq!(block_history.next(), 301);
    block_history.step_back_from(300);
    assert_eq!((block_history.next(), block_history.last()), (5, None));
}

#[test]
fn blocks_above_the_tip_are_not_compared_with_the_chain() {
    let mut block_history = BlockHistory::from_birth(0);
    block_history.push(block(300, 1));
    block_history.push(block(301, 2));
    block_history.push(block(302, 3));
    assert_eq!(block_history.last_up_to(400), Some(&block(302, 3)));
    assert_eq!(block_history.last_up_to(301), Some(&block(301, 2)));
    assert_eq!(block_history.last_up_to(299), None);
    // A block's successors are replaced with it.
    block_history.step_back_from(301);
    assert_eq!(block_history.last(), Some(&block(300, 1)));
}

#[test]
fn a_block_history_keeps_a_limited_number_of_blocks() {
    let mut block_history = BlockHistory::from_birth(0);
    for height in 0..500 {
        block_history.push(block(height, 0));
    }
    assert_eq!(block_history.blocks()[0].height, 500 - u64::try_from(MAX_BLOCKS).unwrap());
}

#[test]
fn a_saved_block_history_is_restored_unless_it_is_out_of_order() {
    let mut block_history = BlockHistory::from_birth(0);
    block_history.push(block(3, 1));
    block_history.push(block(4, 2));
    let written = block_history.blocks();
    assert_eq!(BlockHistory::resume(0, &written).unwrap().blocks(), written);
    assert_eq!(
        BlockHistory::resume(9, &written).unwrap().next(),
        9,
        "never below the birth height"
    );
    let mut twisted = written.clone();
    twisted.reverse();
    assert!(BlockHistory::resume(0, &twisted).is_none());
    let mut unreadable = written;
    unreadable[1].hash = "no hash".into();
    let block_history = BlockHistory::resume(0, &unreadable).unwrap();
    assert!(!block_history.continues(5, Some(&hash(2))), "no block continues it");
}

#[test]
fn a_block_continues_only_its_parent() {
    let mut block_history = BlockHistory::from_birth(7);
    assert!(block_history.continues(7, Some(&hash(9))), "nothing is known of the block below");
    block_history.push(block(7, 1));
    assert!(block_history.continues(8, Some(&hash(1))));
    assert!(!block_history.continues(8, Some(&hash(2))));
    assert!(!block_history.continues(8, None));
}

#[test]
fn new_unreadable_blocks_do_not_postpone_reconciliation() {
    let minute = |minutes: u64| Timestamp::EPOCH.plus_seconds(minutes * 60);
    let mut skipped = Skipped::default();
    skipped.add_unreadable(11, minute(0));
    skipped.add_unreadable(12, minute(50));
    assert!(!skipped.allow_reconciliation(minute(59)));
    assert!(skipped.allow_reconciliation(minute(60)));
}

#[test]
fn a_cursor_has_few_blocks_but_reaches_as_deep_as_the_block_history() {
    let mut block_history = BlockHistory::from_birth(0);
    for height in 1..=100 {
        block_history.push(block(height, 1));
    }
    let heights: Vec<_> = block_history.blocks().iter().map(|block| block.height).collect();
    assert_eq!(heights, [1, 36, 68, 84, 92, 96, 98, 99, 100]);
}

#[test]
fn a_rescan_begins_at_its_height_or_after_a_known_block() {
    let next_after_rewind = |height: u64, parent| {
        let mut block_history = BlockHistory::resume(7, &[block(50, 1), block(60, 2)]).unwrap();
        block_history.rewind(height, parent);
        block_history.next()
    };
    assert_eq!(next_after_rewind(55, Some(block(54, 3))), 51);
    assert_eq!(next_after_rewind(20, Some(block(19, 3))), 20);
    assert_eq!(next_after_rewind(7, None), 7);
}

#[test]
fn skipped_blocks_below_the_birth_height_are_dropped() {
    let mut skipped = Skipped::default();
    for height in [4, 5] {
        skipped.add_unreadable(height, strongroom_domain::Timestamp::EPOCH);
    }
    assert_eq!(skipped.drop_below(5), [4]);
    assert_eq!(skipped.unreadable().collect::<Vec<_>>(), [5]);
}

#[test]
fn a_trace_is_retried_for_an_hour() {
    let second = |seconds: u64| Timestamp::EPOCH.plus_seconds(seconds);
    let mut skipped = Skipped::default();
    skipped.add_untraced(7, second(0));
    assert!(!skipped.allow_reconciliation(second(299)));
    assert!(skipped.allow_reconciliation(second(300)));
    for (time, due) in [(4, None), (5, Some(7)), (64, None), (65, Some(7))] {
        assert_eq!(skipped.take_due(second(time)), due, "{time}");
        skipped.add_untraced(7, second(time));
    }
    assert_eq!(skipped.take_due(second(3_600)), None);
    assert_eq!(skipped, Skipped::default());
}

#[test]
fn untraced_blocks_are_bounded_and_leave_room_for_unreadable_ones() {
    let mut skipped = Skipped::default();
    for height in 0..2_000 {
        skipped.add_untraced(height, Timestamp::EPOCH);
    }
    assert_eq!((skipped.untraced_count(), skipped.unreadable().len()), (MAX_UNTRACED, 0));
}

#[test]
fn a_block_refutes_only_the_deposits_that_its_node_can_see() {
    let (_, payment) = seen(ETH_WALLET, 1, 5);
    let located = |locator| DepositSeen { locator, ..payment.clone() };
    let deposits = [
        payment.clone(),
        located(DepositSeen::contract_payment_locator(&txid(1), &payment.address)),
        located(format!("{}#call.usdx", txid(1))),
        balance_deposit(payment.clone(), 5),
        DepositSeen { block: block(1, 9), ..payment.clone() },
    ];
    for (trace_gap, expected) in [
        (None, [true, true, false, false, false]),
        (Some(TraceGap::Disabled), [true, false, false, false, false]),
        (Some(TraceGap::MissingMetadata), [false; 5]),
    ] {
        let scanned = ScannedBlock {
            at: payment.block.clone(),
            previous: None,
            arrivals: Vec::new(),
            ignored: BTreeSet::new(),
            trace_gap,
        };
        assert_eq!(deposits.each_ref().map(|deposit| would_list(&scanned, deposit)), expected);
    }
}
