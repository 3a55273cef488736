//! A model of deposits, reorgs and refunds under a hostile server, with the ledger's real rules.
//!
//! A [`Scenario`] fixes a small chain with two forks. The checker interleaves its blocks and reorgs
//! with every report that the server can make about them, in any order, and compares the ledger
//! with the chain in each state. An honest observer signs what is true at that moment.

mod chain;
mod observer;
mod properties;
mod scenarios;
mod world;

use chain::{Layout, Tx};
use observer::Statement;
use properties::Check;
use stateright::{Checker, HasDiscoveries, Model};
use std::sync::atomic::{AtomicBool, Ordering};
use world::{Step, World};

/// Ends a search whose states don't merge. The largest scenario has about 20,000 transitions.
const MAX_TRANSITIONS: usize = 200_000;

/// The bounds of one search.
struct Scenario {
    layout: Layout,
    /// Whether the policy requires an observer. If not, the chain only names the blocks that the
    /// server reports.
    is_observed: bool,
    /// The steps that lead to the first state.
    opening: &'static [Step],
    /// The steps to try besides the [usual ones](Self::steps). Each multiplies the states.
    extra_steps: &'static [Step],
    invariants: &'static [&'static [Check]],
    /// The states that the search must reach, or the invariants would prove little.
    goals: &'static [Check],
}

impl Scenario {
    /// Returns the steps to try in every state: each command for each transaction of the layout,
    /// with each block that includes it on either fork.
    fn steps(&self) -> Vec<Step> {
        let mut steps = self.extra_steps.to_vec();
        let mut with_observer =
            vec![Step::Mine, Step::Reorg, Step::Record(Statement::Scan), Step::RecordWithheld];
        for tx in self.layout.transactions() {
            let blocks = self.layout.blocks_with(tx);
            if tx.transfer().is_some() {
                steps.push(Step::Sign(tx));
                steps.extend(blocks.iter().map(|block| Step::Book(tx, *block)));
                with_observer.extend(blocks.iter().map(|block| Step::ClaimMined(tx, *block)));
            } else {
                steps.extend(blocks.iter().map(|block| Step::Report(tx, *block)));
            }
            let (mined, orphaned) = (Statement::Mined(tx), Statement::Orphaned(tx));
            match tx {
                Tx::Deposit(_) => steps.extend([Step::Credit(tx), Step::RevertDeposit(tx)]),
                Tx::Withdrawal(n) => {
                    steps.extend([Step::RevertWithdrawal(n), Step::Finalize(n)]);
                    with_observer.push(Step::WithdrawClaim(mined));
                }
                // It shares its withdrawal's claim.
                Tx::Cancellation(_) => continue,
            }
            with_observer.extend([Step::Record(mined), Step::ClaimOrphaned(tx)]);
            with_observer.extend([Step::Record(orphaned), Step::WithdrawClaim(orphaned)]);
        }
        if self.is_observed {
            steps.extend(with_observer);
        }
        steps
    }

    /// Explores every state, and prints the shortest path to one that breaks an invariant.
    /// `scripts/old-faults` reads that output.
    #[track_caller]
    fn check(&'static self) {
        let opened = |world: World, step: &Step| {
            world.after(*step).unwrap_or_else(|| panic!("the opening fails at {step:?}"))
        };
        let first = self.opening.iter().fold(World::new(&self.layout, self.is_observed), opened);
        let model =
            Deposits { scenario: self, first, steps: self.steps(), is_broken: false.into() };
        // With one thread, the search is strictly breadth-first, and its result repeats.
        let builder = model.checker().threads(1).finish_when(HasDiscoveries::AnyFailures);
        let checker = builder.target_state_count(MAX_TRANSITIONS).spawn_bfs().join();
        let transitions = checker.state_count();
        eprintln!("{} states, {transitions} transitions", checker.unique_state_count());
        let mut discoveries = checker.discoveries();
        for Check { name, .. } in self.invariants.iter().copied().flatten() {
            let Some(path) = discoveries.remove(name) else { continue };
            let last = path.last_state().clone();
            let steps = self.opening.iter().copied().chain(path.into_actions());
            let steps: Vec<_> = steps.map(|step| format!("  {step:?}")).collect();
            panic!("BROKEN: {name}\n{}\n{last:?}", steps.join("\n"));
        }
        assert!(transitions < MAX_TRANSITIONS, "the search didn't end");
        for Check { name, .. } in self.goals {
            assert!(discoveries.contains_key(name), "never reached: {name}");
        }
    }
}

struct Deposits {
    scenario: &'static Scenario,
    first: World,
    steps: Vec<Step>,
    is_broken: AtomicBool,
}

impl Deposits {
    /// Passes on an invariant's result, but only the first violation. The checker would replace its
    /// path with that of each later one, which is longer.
    fn judge(&self, holds: bool) -> bool {
        holds || self.is_broken.swap(true, Ordering::Relaxed)
    }
}

impl Model for Deposits {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![self.first.clone()]
    }

    fn actions(&self, _: &World, steps: &mut Vec<Step>) {
        steps.extend(&self.steps);
    }

    fn next_state(&self, world: &World, step: Step) -> Option<World> {
        world.after(step)
    }

    fn properties(&self) -> Vec<Check> {
        let Scenario { invariants, goals, .. } = self.scenario;
        invariants.iter().copied().flatten().chain(*goals).cloned().collect()
    }
}
