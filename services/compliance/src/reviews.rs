//! The transfers and deposits about which compliance officers decide.
//!
//! [`open_payments`] and [`for_officers`] find in the log what waits for officers, for whatever reason. [`Reviews`]
//! makes payments wait although no check has found anything: a sample, and those that a case stops.
//! No reader of the log
//! can tell one from the other, or from a doubtful name.

use crate::{names::rules, private::StoreError, store::Tray, travel::Ids};
use std::{ops::Bound, path::Path};
use strongroom_domain::{
    DepositId, Digest, ScreeningStatus, State, Timestamp, checks_of, newest_result,
    screening::{Party, ScreeningCheck, ScreeningSubject, ScreeningVerdict},
    screening_status,
};
use strongroom_follower::VerifiedLog;
use uuid::Uuid;

/// The directory with a file for each payment that is sampled or that a case stops. The file names
/// the check that officers respond to.
const DIRECTORY: &str = "reviews";

/// The payments that wait for officers although no check has found anything.
pub(crate) struct Reviews {
    checks: Tray,
    ids: Ids,
}

/// The first check of the policy that officers haven't responded to yet.
pub(crate) fn first_open(state: &State, about: &ScreeningSubject) -> Option<ScreeningCheck> {
    // The compliance server's results count only for a period. A result without one is from officers.
    let is_cleared_by_officers = |check: &ScreeningCheck| {
        newest_result(state, about, check).is_some_and(|newest| {
            newest.verdict == ScreeningVerdict::Clear && newest.period.is_none()
        })
    };
    checks_of(state, about).ok()?.into_keys().find(|check| !is_cleared_by_officers(check))
}

/// The payments that aren't over and follow `after`: first deposits, then transfers. The newest transfers come first,
/// because `State::open_transfers` has each until it is finalized, and the old ones rarely wait for officers.
pub(crate) fn open_payments(
    state: &State,
    after: Option<&ScreeningSubject>,
) -> impl Iterator<Item = ScreeningSubject> {
    let (deposit, transfer) = match after {
        Some(ScreeningSubject::Deposit(id)) => (Bound::Excluded(*id), Bound::Unbounded),
        // All deposits come before the transfers.
        Some(ScreeningSubject::Transfer(id)) => {
            (Bound::Excluded(DepositId(Uuid::max())), Bound::Excluded(*id))
        }
        Some(ScreeningSubject::Address { .. }) | None => (Bound::Unbounded, Bound::Unbounded),
    };
    let deposits = state.checked_deposits.range((deposit, Bound::Unbounded));
    let transfers = state.open_transfers.range((Bound::Unbounded, transfer)).rev();
    deposits
        .copied()
        .map(ScreeningSubject::Deposit)
        .chain(transfers.copied().map(ScreeningSubject::Transfer))
}

/// The checks of a payment that officers must respond to, each with the commitment to its evidence.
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
        // A refusal ends a transfer, but compliance officers must decide what becomes of a deposit.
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
        Self { checks: Tray(directory.join(DIRECTORY)), ids }
    }

    /// Has officers decide about this check, whatever it finds.
    pub(crate) fn add(
        &self,
        about: &ScreeningSubject,
        check: &ScreeningCheck,
    ) -> Result<(), StoreError> {
        self.checks.put(about.id(), check)
    }

    /// Returns whether officers decide about this check, whatever it finds. A payment that falls into the sample is
    /// added first, so that the result stays the same if the policy changes.
    pub(crate) fn is_added_or_sampled(
        &self,
        log: &VerifiedLog,
        about: &ScreeningSubject,
        check: &ScreeningCheck,
    ) -> Result<bool, StoreError> {
        // An error must not count as a missing file, because a payment that a case stops could go on.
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
