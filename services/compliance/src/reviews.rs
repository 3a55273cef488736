//! The transfers and deposits that compliance officers review.
//!
//! [`open_payments`] and [`for_officers`] find everything in the log that awaits review, for
//! whatever reason. [`Reviews`] stops payments that passed their screening checks: a random sample,
//! and those that an officer stopped from an investigation case. A reader of the log can't
//! distinguish these from each other, or from a possible name match.

use crate::{names::rules, private::StoreError, store::FileQueue, travel::Ids};
use std::{collections::BinaryHeap, iter, path::Path};
use strongroom_domain::{
    Digest, Network, ScreeningStatus, State, Timestamp, checks_of, newest_result,
    screening::{Party, ScreeningCheck, ScreeningSubject, ScreeningVerdict},
    screening_status,
};
use strongroom_follower::VerifiedLog;

/// The directory with one file per sampled or stopped payment. Each contains the check that
/// officers must review.
const DIRECTORY: &str = "reviews";

/// The payments that require review even though they pass their checks.
pub(crate) struct Reviews {
    checks: FileQueue,
    ids: Ids,
}

/// Returns the first required check that officers haven't cleared yet.
pub(crate) fn first_open(state: &State, about: &ScreeningSubject) -> Option<ScreeningCheck> {
    // Only the compliance server's results expire, so a result without a period is from officers.
    let is_cleared_by_officers = |check: &ScreeningCheck| {
        newest_result(state, about, check).is_some_and(|newest| {
            newest.verdict == ScreeningVerdict::Clear && newest.period.is_none()
        })
    };
    checks_of(state, about).ok()?.into_keys().find(|check| !is_cleared_by_officers(check))
}

/// Returns the open payments following `after`: first each network's deposits, then transfers. Both
/// are listed newest first, because old ones rarely await review.
pub(crate) fn open_payments(
    state: &State,
    after: Option<&ScreeningSubject>,
) -> impl Iterator<Item = ScreeningSubject> {
    let deposits = state.deposits_pending_screening.iter().copied().map(ScreeningSubject::Deposit);
    let transfers = state.open_transfers.iter().copied().map(ScreeningSubject::Transfer);
    let key = |about: ScreeningSubject| Some((arrival(state, &about)?, about));
    // A cursor whose payment has ended restarts the list, which hides nothing.
    let end = after.cloned().and_then(key);
    let keys = deposits.chain(transfers).filter_map(key);
    let mut remaining: BinaryHeap<_> =
        keys.filter(|key| end.as_ref().is_none_or(|end| key < end)).collect();
    iter::from_fn(move || remaining.pop().map(|(_, about)| about))
}

/// When a payment arrived. Its ID doesn't show that, because IDs are hashes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Arrival {
    Transfer { log_position: u64 },
    Deposit { network: Network, height: u64 },
}

/// Returns `None` for a payment that has ended, and so awaits no review.
fn arrival(state: &State, about: &ScreeningSubject) -> Option<Arrival> {
    match about {
        ScreeningSubject::Transfer(id) => Some(Arrival::Transfer {
            log_position: state.transfers.get(id)?.request()?.position.get(),
        }),
        ScreeningSubject::Deposit(id) => {
            let seen = state.deposits.get(id)?.seen()?;
            Some(Arrival::Deposit {
                network: state.network_of(seen.wallet)?,
                height: seen.block.height,
            })
        }
        ScreeningSubject::Address { .. } => None,
    }
}

/// Returns a payment's checks that await review by compliance officers, each with the commitment to
/// its evidence.
pub fn for_officers(
    state: &State,
    about: &ScreeningSubject,
    now: Timestamp,
) -> Vec<(ScreeningCheck, Option<Digest>)> {
    let newest = |check: &ScreeningCheck| newest_result(state, about, check);
    let checks: Vec<_> = match screening_status(state, about, now) {
        Ok(ScreeningStatus::Waits(waits)) => {
            let checks = waits.into_iter().filter(|(_, on)| *on == Party::Human);
            checks.map(|(check, _)| check).collect()
        }
        // A refusal ends a transfer, but officers must decide what happens to a refused deposit.
        Ok(ScreeningStatus::Refused(_)) => {
            let required = checks_of(state, about).unwrap_or_default().into_keys();
            let refused = |check: &ScreeningCheck| {
                newest(check).map(|newest| newest.verdict) == Some(ScreeningVerdict::Refuse)
            };
            required.filter(refused).collect()
        }
        Ok(ScreeningStatus::Clear) | Err(_) => Vec::new(),
    };
    let with_record = |check: ScreeningCheck| {
        let record = newest(&check).and_then(|newest| newest.record);
        (check, record)
    };
    checks.into_iter().map(with_record).collect()
}

impl Reviews {
    pub(crate) fn new(directory: &Path, ids: Ids) -> Self {
        Self { checks: FileQueue(directory.join(DIRECTORY)), ids }
    }

    /// Requires officers to review this check, whatever it finds.
    pub(crate) fn add(
        &self,
        about: &ScreeningSubject,
        check: &ScreeningCheck,
    ) -> Result<(), StoreError> {
        self.checks.put(about.id(), check)
    }

    /// Returns `true` if officers must review this check, whatever it finds. A sampled payment is
    /// persisted first, so that the result doesn't change with the policy.
    pub(crate) fn is_added_or_sampled(
        &self,
        log: &VerifiedLog,
        about: &ScreeningSubject,
        check: &ScreeningCheck,
    ) -> Result<bool, StoreError> {
        // An error must not be treated as a missing file, or a payment stopped by a case could
        // proceed.
        if let Some(stored) = self.checks.get(about.id())? {
            return Ok(stored == check.to_string());
        }
        let is_sample = log.read(|state| {
            let one_in = rules(state).and_then(|rules| rules.sample);
            one_in.is_some_and(|one_in| self.ids.is_sampled(one_in, about))
                && first_open(state, about).as_ref() == Some(check)
        });
        if !is_sample {
            return Ok(false);
        }
        self.add(about, check)?;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use strongroom_domain_testkit::{TestLedger, commands::intent, names::LTC_WALLET};

    use super::*;

    #[test]
    fn withdrawals_are_listed_newest_first_whatever_their_ids() {
        let mut ledger = TestLedger::funded();
        let [first, second, third] = [2, 3, 1].map(|n| {
            ledger.run(ledger.request(n, LTC_WALLET, 1_000));
            ScreeningSubject::Transfer(intent(n, LTC_WALLET, 1_000).transfer)
        });
        assert!(open_payments(&ledger.state, Some(&second)).eq([first.clone()]));
        assert!(open_payments(&ledger.state, None).eq([third, second, first]));
    }
}
