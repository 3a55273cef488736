//! Enforces time locks, cooling-off periods and velocity limits by this signer's own clock.
//!
//! The server timestamps log entries, so a compromised server could withhold an approval and
//! backdate it until its waiting period seems to be over. The signer therefore tracks arrival times
//! as it follows the log, and checks them before it signs. See
//! `docs/internals/decisions/0036-a-signers-own-time.md`.
//!
//! An entry has *arrived* once this signer has read it or a majority of witnesses have cosigned it,
//! whichever is earlier. If that is within a minute of its timestamp, the timestamp counts.
//! Otherwise the entry is *late*, and counts from its arrival.
//!
//! A restarted signer replays its copy of the log, and old entries must not then appear late. Its
//! *journal* (its durable local records) therefore holds *marks*, each stating that all entries up
//! to a position had arrived by a given time.

mod marks;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use serde::{Deserialize, Serialize};
use strongroom_domain::{
    Address, ErrorCode, Event, Network, ProposalId, Reason, RecordedEvent, Refusal, SignerId,
    State, Stream, Timestamp, TransferId, as_list,
    governance::{GovernanceEvent, PolicyChanged, SignerChange, UserChange},
    policy::MAX_WAIT_S,
    proposal::{Proposal, ProposalEvent, Subject},
    reasons,
    transfer::{Requested, Transfer, TransferEvent},
    usage::{self, LateRequests, SeenAt},
    wallet::WalletEvent,
};

pub use marks::ArrivalMark;
use marks::{ArrivalMarks, WaitingTime, is_timely};

/// The decision that starts a waiting period. The variant names are stored in the journal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaitStart {
    /// The approval of a transfer with a time lock.
    Transfer(TransferId),
    /// The approval of a change that takes effect after the veto period.
    Change(ProposalId),
    /// A policy change that adds allowlist destinations, which starts their cooling-off period.
    Listed(ProposalId),
}

/// A journal record of when a waiting period started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Arrival {
    /// The decision that started it.
    pub start: WaitStart,
    /// The entry's timestamp if it arrived promptly, and otherwise its arrival time.
    pub starts_at: Timestamp,
}

/// The arrival times loaded from the journal.
#[derive(Clone, Default, Debug)]
pub struct KnownArrivals {
    /// The recorded starts of individual waiting periods.
    pub arrivals: Vec<Arrival>,
    /// Upper bounds on when ranges of entries arrived.
    pub marks: Vec<ArrivalMark>,
    /// The latest time in the journal. It may be far in the future if this signer's clock ever was.
    pub latest: Timestamp,
}

impl KnownArrivals {
    /// Prunes records that are too old to affect any waiting period or limit.
    pub fn prune(&mut self, now: Timestamp) {
        self.arrivals.retain(|arrival| !is_beyond_retention(arrival.starts_at, now));
        // Keep the last expired mark, because it proves that all entries up to it are old too.
        let past = self.marks.iter().filter(|mark| is_beyond_retention(mark.arrived_by, now));
        let last = past.max_by_key(|mark| (mark.position, Reverse(mark.arrived_by))).copied();
        self.marks.retain(|mark| !is_beyond_retention(mark.arrived_by, now));
        self.marks.extend(last);
    }
}

/// Returns `true` if everything that started at `began_at` is over, under any policy.
fn is_beyond_retention(began_at: Timestamp, now: Timestamp) -> bool {
    began_at.plus_seconds(usage::MAX_LOOKBACK_S) < now
}

/// Returns a lower bound on the true time. This signer's clock may temporarily be far ahead, but
/// entries aren't expected to be postdated.
fn now_lower_bound(recorded: RecordedEvent<'_>, now: Timestamp) -> Timestamp {
    recorded.time.min(now)
}

/// The veto period of a change that the log has enacted.
#[derive(Serialize, Deserialize)]
struct VetoPeriod {
    wait: WaitingTime,
    delay_s: u64,
    adds_witnesses: bool,
}

impl VetoPeriod {
    fn is_running(&self, now: Timestamp) -> bool {
        now < self.wait.starts_at().plus_seconds(self.delay_s)
    }
}

/// Tracks the arrival times that still matter: those of unfinished waiting periods and of late
/// transfer requests. Serialized as part of the signer's snapshots.
#[derive(Default, Serialize, Deserialize)]
pub struct Arrivals {
    /// The journal's starts of waiting periods. Set only during replay.
    #[serde(skip)]
    starts: BTreeMap<WaitStart, Timestamp>,
    /// The journal's marks. Set only during replay.
    #[serde(skip)]
    marks: ArrivalMarks,
    /// The latest time in the journal. Set only during replay.
    #[serde(skip)]
    latest: Timestamp,
    /// The position of the last entry whose arrival matters.
    #[serde(skip)]
    newest: u64,
    /// The position of the entry that enrolled this signer, or 0 if it was there from genesis. Up
    /// to this entry, requests and destinations count from their timestamps.
    trusted: u64,
    /// The waiting periods of open transfers, and of changes that aren't in force yet.
    #[serde(with = "as_list")]
    waits: BTreeMap<WaitStart, WaitingTime>,
    /// Changes that took effect after a veto period. No transaction is signed, and no key is
    /// reshared, until it has also elapsed by this signer's clock.
    enacted: Vec<VetoPeriod>,
    /// Allowlist additions that arrived late, by the proposal that made them.
    listed: BTreeMap<ProposalId, (WaitingTime, BTreeSet<(Network, Address)>)>,
    /// Transfer requests that arrived late, which count toward velocity limits from their arrival.
    late: LateRequests,
    /// Arrival times that aren't in the journal yet.
    #[serde(skip)]
    unwritten: Vec<Arrival>,
}

impl Arrivals {
    /// Merges the journal's arrival times into this snapshot state. Call it before replaying the
    /// rest of the signer's log copy.
    #[must_use]
    pub fn merge_journal(mut self, journal: KnownArrivals) -> Self {
        let KnownArrivals { arrivals, marks, latest } = journal;
        let marks = ArrivalMarks::new(marks);
        self.confirm_arrivals(|position| marks.arrived_by(position));
        let starts =
            arrivals.into_iter().map(|arrival| (arrival.start, arrival.starts_at)).collect();
        Self { starts, marks, latest, ..self }
    }

    /// Ends the replay of the log copy. Later entries count as arriving when they are received.
    pub fn finish_replay(&mut self) {
        self.starts.clear();
        self.marks = ArrivalMarks::default();
        self.latest = Timestamp::default();
    }

    /// Tracks an event of a verified entry, which arrived at `now` unless the journal has an
    /// earlier time for it.
    ///
    /// `state` must be the state immediately after this event, because the next one may close its
    /// proposal.
    pub fn track(
        &mut self,
        recorded: RecordedEvent<'_>,
        state: &State,
        me: SignerId,
        now: Timestamp,
    ) {
        match (recorded.stream, recorded.event) {
            (Stream::Transfer(id), Event::Transfer(event)) => {
                self.record_transfer_event(id, event, recorded, state, now);
            }
            (Stream::Proposal(id), Event::Proposal(ProposalEvent::QuorumReached(_)))
                if veto_period_s(state, id) > 0 =>
            {
                let wait = self.record_waiting_time(WaitStart::Change(id), recorded, now);
                self.waits.insert(WaitStart::Change(id), wait);
            }
            (_, Event::Governance(GovernanceEvent::PolicyChanged(changed))) => {
                self.track_enacted(changed.proposal, recorded, state, now);
                self.track_destinations(changed, recorded, state, now);
            }
            (_, Event::Governance(GovernanceEvent::UsersChanged(changed))) => {
                self.track_enacted(changed.proposal, recorded, state, now);
            }
            (_, Event::Wallet(WalletEvent::RotationApproved(approved))) => {
                self.track_enacted(approved.proposal, recorded, state, now);
            }
            // The quorum that enrolled this signer knew the policy, and the other signers counted
            // the earlier requests. But time-locked transfers must still wait by this signer's
            // clock.
            (_, Event::Governance(GovernanceEvent::SignersChanged(changed))) => {
                self.track_enacted(changed.proposal, recorded, state, now);
                if matches!(&changed.change, SignerChange::Enroll(signer) if signer.id == me) {
                    self.trust_dates_until(recorded.head.position.get());
                }
            }
            (Stream::Proposal(id), Event::Proposal(_))
                if matches!(state.proposals.get(&id), Some(Proposal::Closed(_))) =>
            {
                // Its change will never take effect, or is already in `enacted`.
                self.waits.remove(&WaitStart::Change(id));
            }
            _ => {}
        }
    }

    /// Keeps the veto period of a change that has just taken effect, if it had one.
    fn track_enacted(
        &mut self,
        proposal: ProposalId,
        recorded: RecordedEvent<'_>,
        state: &State,
        now: Timestamp,
    ) {
        // Prune only periods that have certainly elapsed.
        self.enacted.retain(|period| period.is_running(now_lower_bound(recorded, now)));
        let Some(wait) = self.waits.remove(&WaitStart::Change(proposal)) else { return };
        let votes = state.proposals.get(&proposal).and_then(Proposal::votes);
        let adds_witnesses = match votes.map(|votes| &votes.opened.subject) {
            Some(Subject::Signers(SignerChange::Enroll(signer))) => !signer.is_offline(),
            other => matches!(other, Some(Subject::Users(UserChange::ChangeWitnesses(_)))),
        };
        let delay_s = veto_period_s(state, proposal);
        self.enacted.push(VetoPeriod { wait, delay_s, adds_witnesses });
    }

    fn record_transfer_event(
        &mut self,
        id: TransferId,
        event: &TransferEvent,
        recorded: RecordedEvent<'_>,
        state: &State,
        now: Timestamp,
    ) {
        if let TransferEvent::Requested(requested) = event {
            self.track_late_request(requested, recorded, state, now);
        } else if let TransferEvent::Approved(_) = event {
            let request = state.transfers.get(&id).and_then(Transfer::request);
            let start = WaitStart::Transfer(id);
            if request.is_some_and(|request| request.delay_s > 0) {
                let wait = self.record_waiting_time(start, recorded, now);
                self.waits.insert(start, wait);
                return;
            }
            // There is no time lock now, but a stricter policy may still impose one later.
            let wait = self.waiting_time(start, recorded, now);
            if wait.is_late() {
                self.waits.insert(start, wait);
            }
        }
        let Some(Transfer::Closed(_)) = state.transfers.get(&id) else { return };
        self.waits.remove(&WaitStart::Transfer(id));
        if state.releases_velocity(id) {
            self.late.free(id);
        }
    }

    /// Makes a late transfer request count toward velocity limits from its arrival.
    fn track_late_request(
        &mut self,
        requested: &Requested,
        recorded: RecordedEvent<'_>,
        state: &State,
        now: Timestamp,
    ) {
        // Also for a timely request: a signer that was offline finds all the requests that it missed late,
        // and may never see another late one.
        self.late.prune(now_lower_bound(recorded, now));
        let wait = self.waiting_time(WaitStart::Transfer(requested.intent.transfer), recorded, now);
        if self.counts_from_arrival(&wait, now) {
            let seen_at =
                SeenAt { position: wait.position, dated: wait.dated, from: wait.arrived_by };
            let requested = usage::CountedRequest::from_event(requested, recorded.time);
            self.late.track(&state.usage, requested, seen_at);
        }
    }

    /// Prunes obsolete allowlist additions, and starts the cooling-off period of those in
    /// `changed`.
    fn track_destinations(
        &mut self,
        changed: &PolicyChanged,
        recorded: RecordedEvent<'_>,
        state: &State,
        now: Timestamp,
    ) {
        let Ok(governance) = state.governance.in_force() else { return };
        let since = &governance.destinations_since;
        let is_on_allowlist = |(network, address): &(Network, Address)| {
            since.get(network).is_some_and(|addresses| addresses.contains_key(address))
        };
        let now_lower_bound = now_lower_bound(recorded, now);
        self.listed.retain(|_, (wait, addresses)| {
            wait.starts_at().plus_seconds(MAX_WAIT_S) > now_lower_bound
                && addresses.iter().any(is_on_allowlist)
        });
        let listed = since.iter().flat_map(|(network, addresses)| {
            addresses.iter().map(move |address| (*network, address))
        });
        let new = listed.filter(|(_, (_, since))| **since == recorded.time);
        let new: BTreeSet<_> =
            new.map(|(network, (address, _))| (network, address.clone())).collect();
        if new.is_empty() {
            return;
        }
        let wait = self.record_waiting_time(WaitStart::Listed(changed.proposal), recorded, now);
        if self.counts_from_arrival(&wait, now) {
            self.listed.insert(changed.proposal, (wait, new));
        }
    }

    /// Returns `true` if a limit or cooling-off period must count from the entry's arrival rather
    /// than its timestamp.
    fn counts_from_arrival(&self, wait: &WaitingTime, now: Timestamp) -> bool {
        // Only a replay meets entries that are too old to matter. A clock that is far ahead must not
        // drop others, because a snapshot would make that permanent.
        let is_obsolete = is_beyond_retention(wait.arrived_by, now.min(self.latest));
        wait.is_late() && wait.position > self.trusted && !is_obsolete
    }

    /// Accepts the server's timestamps up to `position`, except for the time locks of transfers.
    fn trust_dates_until(&mut self, position: u64) {
        self.trusted = self.trusted.max(position);
        self.waits.retain(|start, _| matches!(start, WaitStart::Transfer(_)));
        self.enacted.clear();
        self.listed.clear();
        self.late.clear();
    }

    /// Returns the waiting period that this entry starts. During replay the arrival time comes from
    /// the journal, and defaults to `now` if the journal has none.
    fn waiting_time(
        &mut self,
        start: WaitStart,
        recorded: RecordedEvent<'_>,
        now: Timestamp,
    ) -> WaitingTime {
        let position = recorded.head.position.get();
        self.newest = position;
        // A clock that was set back must not make entries look older than they are.
        let now = now.max(self.latest);
        let marked = self.marks.arrived_by(position).map_or(now, |arrived| arrived.min(now));
        let arrived_by = self.starts.get(&start).map_or(marked, |starts_at| marked.min(*starts_at));
        WaitingTime { position, dated: recorded.time, arrived_by }
    }

    /// Like [`Self::waiting_time`], and also queues the start time for the journal.
    fn record_waiting_time(
        &mut self,
        start: WaitStart,
        recorded: RecordedEvent<'_>,
        now: Timestamp,
    ) -> WaitingTime {
        let wait = self.waiting_time(start, recorded, now);
        if !self.starts.contains_key(&start) && !is_beyond_retention(wait.starts_at(), now) {
            self.unwritten.push(Arrival { start, starts_at: wait.starts_at() });
        }
        wait
    }

    /// Records that a majority of witnesses had cosigned the entries up to the mark's position by
    /// its time, so that an entry which this signer received much later may not be late after all.
    ///
    /// Returns `true` if this changes any waiting period.
    pub fn apply_witnessed_mark(&mut self, mark: ArrivalMark, now: Timestamp) -> bool {
        // New witnesses could otherwise vouch for the backdated approval that added them.
        if self.enacted.iter().any(|period| period.adds_witnesses && period.is_running(now)) {
            return false;
        }
        self.confirm_arrivals(|position| (position <= mark.position).then_some(mark.arrived_by))
    }

    /// Applies earlier arrival times from `known_by`, which maps a position to a bound. Returns
    /// `true` if anything changed.
    fn confirm_arrivals(&mut self, known_by: impl Fn(u64) -> Option<Timestamp>) -> bool {
        let waits = self.waits.values_mut();
        let enacted = self.enacted.iter_mut().map(|period| &mut period.wait);
        let listed = self.listed.values_mut().map(|(wait, _)| wait);
        let mut has_changed = self.late.prove(&known_by, is_timely);
        for wait in waits.chain(enacted).chain(listed) {
            has_changed |= wait.confirm_arrival(known_by(wait.position));
        }
        self.listed.retain(|_, (wait, _)| wait.is_late());
        has_changed
    }

    /// Takes the arrival times that have yet to be written to the journal.
    pub fn unwritten(&mut self) -> Vec<Arrival> {
        std::mem::take(&mut self.unwritten)
    }

    /// Returns the position of the last entry that starts a waiting period or counts toward a
    /// limit. The arrival times of other entries are irrelevant.
    pub const fn newest(&self) -> u64 {
        self.newest
    }

    /// Returns the transfer requests that count from their late arrival instead of their
    /// timestamps.
    pub const fn late(&self) -> &LateRequests {
        &self.late
    }

    /// Returns the number of records held in memory.
    pub fn record_count(&self) -> usize {
        let journal = self.starts.len().saturating_add(self.marks.len());
        let waits = self.waits.len().saturating_add(self.enacted.len());
        [waits, self.listed.len(), self.late.len(), self.unwritten.len()]
            .into_iter()
            .fold(journal, usize::saturating_add)
    }

    /// Checks that a transfer's time lock, and the veto periods of enacted changes, have elapsed by
    /// this signer's clock.
    pub(crate) fn require_delays_elapsed(
        &self,
        transfer: TransferId,
        delay_s: u64,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        let approved = self.waits.get(&WaitStart::Transfer(transfer));
        if let Some(wait) = approved {
            check_delay_elapsed(reasons::signer_saw_approval_late, wait, delay_s, now)?;
        }
        self.require_veto_periods_elapsed(now)
    }

    /// Checks that the veto periods of enacted changes have elapsed by this signer's clock.
    pub(crate) fn require_veto_periods_elapsed(&self, now: Timestamp) -> Result<(), Refusal> {
        self.enacted.iter().try_for_each(|VetoPeriod { wait, delay_s, .. }| {
            check_delay_elapsed(reasons::signer_saw_change_late, wait, *delay_s, now)
        })
    }

    /// Checks that a destination has been on the allowlist long enough by this signer's clock.
    pub(crate) fn require_cooling_off_elapsed(
        &self,
        network: Network,
        address: &Address,
        cooling_off_s: u64,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        let is_new = |(listed_network, listed_address): &(Network, Address)| {
            *listed_network == network && listed_address == address
        };
        let mut late = self.listed.values().filter(|(_, new)| new.iter().any(is_new));
        late.try_for_each(|(wait, _)| {
            check_delay_elapsed(reasons::signer_saw_destination_late, wait, cooling_off_s, now)
        })
    }
}

fn check_delay_elapsed(
    reason: fn(Timestamp) -> Reason,
    wait: &WaitingTime,
    delay_s: u64,
    now: Timestamp,
) -> Result<(), Refusal> {
    let ends_at = wait.starts_at().plus_seconds(delay_s);
    if now >= ends_at {
        return Ok(());
    }
    Err(Refusal::new(ErrorCode::TimeLock, reason(ends_at)))
}

/// Returns a proposal's veto period in seconds, or 0 if it has none.
fn veto_period_s(state: &State, proposal: ProposalId) -> u64 {
    let votes = state.proposals.get(&proposal).and_then(Proposal::votes);
    let opened = votes.map(|votes| &votes.opened);
    opened.filter(|opened| opened.has_veto_period()).map_or(0, |opened| opened.delay_s)
}

#[cfg(test)]
mod tests;
