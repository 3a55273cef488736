//! The bounds of each search. README.md lists their sizes.
//!
//! Another block, reorg or extra step roughly doubles a scenario's states, and another transaction
//! multiplies them by ten. To test something new, add a scenario instead of growing one.

use super::{
    Scenario,
    chain::{
        Block::{A, Trunk},
        Client::{Alice, Bob},
        Layout, Spend, Tx,
    },
    observer::Statement::{Mined, Orphaned, Scan},
    properties::{
        ATTESTED_REORG_UNDONE, BOOKS, CAUGHT_UP_AFTER_REVERSAL, CHANGE_CREDITED,
        FINALIZED_AFTER_REVERSAL, FINALIZED_BEFORE_PARENT, GAP_BELOW_PRUNED, ORPHANED_BELOW_CURSOR,
        OVERDRAWN, OVERDRAWN_FOR_GOOD, PRUNED, PRUNED_AND_REPORTED, REFUNDED_AFTER_REVERSAL,
        RESERVED_UTXO_GONE, SPENT_UTXO_GONE, STRUCTURE, TRUTH,
    },
    world::Step::{
        self, Book, Credit, Hold, Mine, Record, Report, ReportInflated, RevertDeposit, Sign,
        WaitAWeek, Withhold,
    },
};

const ALICE: Tx = Tx::Deposit(Alice);
const BOB: Tx = Tx::Deposit(Bob);
const FIRST: Tx = Tx::Withdrawal(1);
const SECOND: Tx = Tx::Withdrawal(2);

/// Alice's first withdrawal spends her deposit, and her second one spends its change.
const SPENDS: &[Spend] = &[
    Spend { client: Alice, is_return: false, input: ALICE },
    Spend { client: Alice, is_return: false, input: FIRST },
];
/// One reorg, of one block.
const SHALLOW: Layout =
    Layout { trunk: &[], a: &[], b: &[], reorgs: 1, finalized_after: 2, spends: SPENDS };
/// One reorg, of up to two blocks.
const DEEP: Layout = Layout { finalized_after: 3, ..SHALLOW };
/// Every block is final at once.
const STABLE: Layout = Layout { reorgs: 0, finalized_after: 1, ..SHALLOW };
/// A reorg moves a deposit, and the withdrawal that spends it, to another block.
const MOVED_PAIR: Layout =
    Layout { a: &[&[ALICE], &[FIRST]], b: &[&[], &[ALICE, FIRST], &[], &[]], ..DEEP };

const OBSERVED: Scenario = Scenario {
    layout: SHALLOW,
    is_observed: true,
    opening: &[],
    extra_steps: &[],
    invariants: &[STRUCTURE, BOOKS, TRUTH],
    goals: &[],
};
/// Opens with Alice's deposit credited in the first block of fork A.
const CREDIT_ALICE: &[Step] = &[Mine, Report(ALICE, A(1)), Record(Mined(ALICE)), Credit(ALICE)];

#[test]
#[ignore = "exhaustive"]
fn a_deposit_moves_to_another_block() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout { a: &[&[ALICE], &[]], b: &[&[], &[ALICE], &[]], ..SHALLOW },
        extra_steps: &[
            ReportInflated(ALICE, A(1)),
            Withhold(Mined(ALICE)),
            Withhold(Orphaned(ALICE)),
            Withhold(Scan),
        ],
        goals: &[CAUGHT_UP_AFTER_REVERSAL, FINALIZED_AFTER_REVERSAL, ORPHANED_BELOW_CURSOR],
        ..OBSERVED
    };
    SCENARIO.check();
}

#[test]
#[ignore = "exhaustive"]
fn an_orphaned_block_returns() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout { a: &[&[ALICE, BOB], &[]], b: &[&[]], reorgs: 2, ..SHALLOW },
        opening: CREDIT_ALICE,
        extra_steps: &[WaitAWeek, Withhold(Orphaned(ALICE))],
        goals: &[ATTESTED_REORG_UNDONE, FINALIZED_AFTER_REVERSAL, PRUNED],
        ..OBSERVED
    };
    SCENARIO.check();
}

#[test]
#[ignore = "exhaustive"]
fn a_deposit_is_withheld_for_weeks() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout { a: &[&[ALICE], &[BOB]], ..STABLE },
        extra_steps: &[WaitAWeek],
        goals: &[GAP_BELOW_PRUNED],
        ..OBSERVED
    };
    SCENARIO.check();
}

/// The deposit must be spent, because the wallet refuses a UTXO that it still has.
#[test]
#[ignore = "exhaustive"]
fn a_pruned_deposit_is_reported_again() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout { a: &[&[ALICE], &[FIRST]], ..STABLE },
        opening: CREDIT_ALICE,
        extra_steps: &[WaitAWeek, Report(ALICE, A(2))],
        goals: &[PRUNED_AND_REPORTED],
        ..OBSERVED
    };
    SCENARIO.check();
}

#[test]
#[ignore = "exhaustive"]
fn a_cancellation_replaces_a_withdrawal() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout {
            trunk: &[&[ALICE], &[]],
            a: &[&[FIRST], &[]],
            b: &[&[Tx::Cancellation(1)], &[]],
            ..SHALLOW
        },
        opening: &[
            Mine,
            Report(ALICE, Trunk(1)),
            Record(Mined(ALICE)),
            Credit(ALICE),
            Mine,
            Record(Scan),
        ],
        extra_steps: &[Withhold(Mined(FIRST)), Withhold(Scan)],
        goals: &[REFUNDED_AFTER_REVERSAL, CAUGHT_UP_AFTER_REVERSAL, ORPHANED_BELOW_CURSOR],
        ..OBSERVED
    };
    SCENARIO.check();
}

#[test]
#[ignore = "exhaustive"]
fn a_spent_deposit_moves_to_another_block() {
    static SCENARIO: Scenario = Scenario {
        layout: MOVED_PAIR,
        opening: CREDIT_ALICE,
        goals: &[OVERDRAWN, RESERVED_UTXO_GONE, SPENT_UTXO_GONE, FINALIZED_AFTER_REVERSAL],
        ..OBSERVED
    };
    SCENARIO.check();
}

/// Alice's withdrawal spends Bob's UTXO, so it confirms although her deposit never returns.
#[test]
#[ignore = "exhaustive"]
fn a_withdrawn_deposit_is_double_spent() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout {
            trunk: &[&[BOB], &[]],
            a: &[&[ALICE]],
            b: &[&[], &[FIRST], &[]],
            spends: &[Spend { client: Alice, is_return: false, input: BOB }],
            ..SHALLOW
        },
        opening: &[
            Mine,
            Report(BOB, Trunk(1)),
            Record(Mined(BOB)),
            Credit(BOB),
            Mine,
            Record(Scan),
            Mine,
            Report(ALICE, A(3)),
            Record(Mined(ALICE)),
            Credit(ALICE),
        ],
        goals: &[OVERDRAWN_FOR_GOOD, CAUGHT_UP_AFTER_REVERSAL],
        ..OBSERVED
    };
    SCENARIO.check();
}

/// Without an observer, the ledger follows any lie, but must stay consistent.
#[test]
#[ignore = "exhaustive"]
fn an_unobserved_server_invents_reorgs() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout {
            trunk: &[&[ALICE], &[FIRST]],
            a: &[&[SECOND]],
            b: &[&[Tx::Cancellation(2)]],
            ..SHALLOW
        },
        is_observed: false,
        opening: &[],
        extra_steps: &[ReportInflated(ALICE, Trunk(1))],
        invariants: &[STRUCTURE, BOOKS],
        goals: &[FINALIZED_BEFORE_PARENT, REFUNDED_AFTER_REVERSAL, RESERVED_UTXO_GONE],
    };
    SCENARIO.check();
}

/// This lie unbalances the books, as any fabricated deposit can without an observer. It must still
/// never let two transfers spend one UTXO.
#[test]
#[ignore = "exhaustive"]
fn an_unobserved_server_reports_change_as_a_deposit() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout { a: &[&[ALICE], &[FIRST], &[SECOND]], ..STABLE },
        is_observed: false,
        opening: &[
            Report(ALICE, A(1)),
            Sign(FIRST),
            Book(FIRST, A(2)),
            Sign(SECOND),
            Book(SECOND, A(3)),
        ],
        extra_steps: &[Report(FIRST, A(2)), RevertDeposit(FIRST)],
        invariants: &[STRUCTURE],
        goals: &[CHANGE_CREDITED],
    };
    SCENARIO.check();
}

#[test]
#[ignore = "slow"]
fn a_returned_deposit_moves_to_another_block() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout {
            spends: &[Spend { client: Alice, is_return: true, input: ALICE }],
            ..MOVED_PAIR
        },
        extra_steps: &[Hold(ALICE)],
        goals: &[OVERDRAWN, SPENT_UTXO_GONE, FINALIZED_AFTER_REVERSAL],
        ..OBSERVED
    };
    SCENARIO.check();
}

#[test]
#[ignore = "slow"]
fn a_deposit_moves_and_its_withdrawal_is_canceled() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout {
            a: &[&[ALICE], &[FIRST], &[], &[]],
            b: &[&[], &[ALICE, Tx::Cancellation(1)], &[], &[]],
            ..DEEP
        },
        extra_steps: &[Withhold(Mined(ALICE)), Withhold(Mined(FIRST))],
        goals: &[OVERDRAWN, REFUNDED_AFTER_REVERSAL, ORPHANED_BELOW_CURSOR],
        ..OBSERVED
    };
    SCENARIO.check();
}

#[test]
#[ignore = "slow"]
fn a_withdrawal_spends_orphaned_change() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout {
            trunk: &[&[ALICE], &[], &[]],
            a: &[&[FIRST], &[SECOND]],
            b: &[&[FIRST], &[SECOND], &[], &[]],
            ..DEEP
        },
        opening: &[
            Mine,
            Report(ALICE, Trunk(1)),
            Record(Mined(ALICE)),
            Credit(ALICE),
            Mine,
            Mine,
            Record(Scan),
        ],
        goals: &[FINALIZED_BEFORE_PARENT, RESERVED_UTXO_GONE, CAUGHT_UP_AFTER_REVERSAL],
        ..OBSERVED
    };
    SCENARIO.check();
}

#[test]
#[ignore = "slow"]
fn two_deposits_swap_blocks() {
    static SCENARIO: Scenario = Scenario {
        layout: Layout { a: &[&[ALICE], &[BOB], &[]], b: &[&[BOB], &[ALICE], &[]], ..SHALLOW },
        extra_steps: &[WaitAWeek],
        goals: &[GAP_BELOW_PRUNED, PRUNED_AND_REPORTED, FINALIZED_AFTER_REVERSAL],
        ..OBSERVED
    };
    SCENARIO.check();
}
