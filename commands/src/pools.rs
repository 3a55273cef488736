//! Watches the *pools*, which segregate funds on chain. An alert opens if a pool's wallets hold less
//! than its clients are owed, or if the *operating float* (the house accounts in the omnibus pool)
//! exceeds the policy's limit.

use crate::{
    Bus, reasons,
    reconciliation::{Coverage, LastComparison},
    worker::{Job, Next, StateReason, StepError, Wakeup},
};
use std::fmt;
use strongroom_domain::{
    Amount, Asset, Pool, PoolCoverage, Reason, State, Stream, Timestamp, governance::Role,
    pool_coverage,
};

/// How often an open alert is checked again, in seconds.
const RECHECK_INTERVAL_S: u64 = 60;

/// The coverage of one asset in one pool, according to both the log and reconciliation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PoolStatus {
    /// The pool.
    pub pool: Pool,
    /// The asset. Each NFT is an asset of its own.
    pub asset: Asset,
    /// What the log records.
    pub ledger: PoolCoverage,
    /// How much less the pool's wallets hold on chain than in the log.
    pub missing: Amount,
}

impl PoolStatus {
    /// Returns the status of every asset that a pool holds or owes, sorted by pool.
    pub fn all(state: &State, coverage: &Coverage) -> Vec<Self> {
        let all = pool_coverage(state).into_iter();
        all.map(|((pool, asset), ledger)| Self::new(pool, asset, ledger, coverage)).collect()
    }

    fn new(pool: Pool, asset: Asset, ledger: PoolCoverage, coverage: &Coverage) -> Self {
        let missing = coverage.by_pool.get(&(pool, asset)).copied().unwrap_or(Amount::ZERO);
        Self { pool, asset, ledger, missing }
    }

    /// Returns what the wallets hold on chain, as far as reconciliation knows.
    pub const fn on_chain(&self) -> Amount {
        self.ledger.held.saturating_sub(self.missing)
    }

    /// Returns how much less the wallets hold on chain than the pool's clients are owed.
    pub const fn shortfall(&self) -> Amount {
        self.ledger.clients.total.saturating_sub(self.on_chain())
    }
}

/// The job that alerts on uncovered pools, and on excess float.
pub struct Pools {
    /// Provides the ledger's balances.
    pub bus: Bus,
    /// Provides what reconciliation has found missing on chain.
    pub last: LastComparison,
}

/// An item of the [`Pools`] job.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum PoolCheck {
    /// Whether a pool holds what its clients are owed.
    Coverage(Pool, Asset),
    /// Whether the operating float is within its limit.
    Float(Asset),
}

impl fmt::Display for PoolCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Coverage(pool, asset) => write!(f, "{asset} in pool {pool}"),
            Self::Float(asset) => write!(f, "float of {asset}"),
        }
    }
}

impl Job for Pools {
    const NAME: &'static str = "pools";
    type Item = PoolCheck;
    type Scratch = ();

    fn items(&self) -> Vec<PoolCheck> {
        let now = self.bus.now();
        self.bus.read(|state| {
            let mut items = float_checks(state);
            // With a single pool, the alerts on overdrafts and discrepancies already say as much.
            if state.uses_pools() {
                let all = PoolStatus::all(state, &Coverage::new(state, Some(&self.last), now));
                let short = all.into_iter().filter(|status| !status.shortfall().is_zero());
                items.extend(short.map(|status| PoolCheck::Coverage(status.pool, status.asset)));
            }
            items
        })
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<PoolCheck> {
        // Postings are too frequent to total the pools after each, so they wait for `items`.
        if matches!(wakeup, Wakeup::Entry(Stream::Governance)) {
            self.bus.read(float_checks)
        } else {
            Vec::new()
        }
    }

    async fn step(&self, check: &PoolCheck, (): &mut ()) -> Result<Next, StepError> {
        let now = self.bus.now();
        let problem = self.bus.read(|state| match *check {
            PoolCheck::Coverage(pool, asset) => {
                Some((self.shortfall(state, pool, asset, now)?, Role::SecurityOfficer))
            }
            PoolCheck::Float(asset) => Some((excess_float(state, asset)?, Role::Initiator)),
        });
        let Some((reason, role)) = problem else { return Ok(Next::Done) };
        let recheck = now.plus_seconds(RECHECK_INTERVAL_S);
        Ok(Next::Wait(StateReason::new(reason).until(recheck).alert(role)))
    }
}

impl Pools {
    fn shortfall(&self, state: &State, pool: Pool, asset: Asset, now: Timestamp) -> Option<Reason> {
        let coverage = Coverage::new(state, Some(&self.last), now);
        let status = PoolStatus::new(pool, asset, PoolCoverage::new(state, pool, asset), &coverage);
        let shortfall = asset.amount(Some(status.shortfall()).filter(|it| !it.is_zero())?);
        Some(match pool {
            Pool::Dedicated(client) => reasons::dedicated_pool_uncovered(client, shortfall),
            Pool::Omnibus | Pool::House => reasons::pool_uncovered(pool.kind(), shortfall),
        })
    }
}

fn float_checks(state: &State) -> Vec<PoolCheck> {
    let Ok(governance) = state.governance.in_force() else { return Vec::new() };
    governance.policy.max_float.keys().copied().map(PoolCheck::Float).collect()
}

fn excess_float(state: &State, asset: Asset) -> Option<Reason> {
    let max = *state.governance.in_force().ok()?.policy.max_float.get(&asset)?;
    let float = PoolCoverage::new(state, Pool::Omnibus, asset).house.total;
    (float > max).then(|| reasons::float_above_limit(asset.amount(float), asset.amount(max)))
}
