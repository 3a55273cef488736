//! Expires proposals that have timed out or can no longer reach their quorum, enacts approved
//! policies after their delay, and reminds users before a proposal or a time lock ends. A reminder
//! is not an event, because it changes no state.
//!
//! A *proposal* is an action that waits for a quorum's votes. Some approved proposals take effect
//! only after a *veto period*, in which a security officer can stop them.

use crate::{
    Bus, reasons,
    worker::{Job, Next, StateReason, StepError, Wakeup},
};
use strongroom_domain::{
    Command, ProposalId, State, Stream, Timestamp, TransferId,
    governance::Role,
    is_proposal_void,
    proposal::{Proposal, Subject},
    transfer::Transfer,
};

#[cfg(test)]
mod tests;

/// The job that enforces deadlines. Its items are the proposals that are open, or approved but not
/// yet executed.
pub struct Deadlines {
    bus: Bus,
    send: SendReminder,
    /// The log's time at startup. Reminders that were due earlier aren't sent again after a
    /// restart.
    started: Timestamp,
}

/// A callback that sends a reminder. After a restart it may be called again with the same one.
pub type SendReminder = Box<dyn Fn(&Reminder) -> Result<(), StepError> + Send + Sync>;

/// A time span whose end users are reminded of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Period {
    /// What ends with the period.
    pub pending: Pending,
    /// When the proposal was opened, or when the time-locked transfer was approved.
    pub from: Timestamp,
    /// When the proposal expires, or when the time lock is released.
    pub to: Timestamp,
}

/// What ends with a period.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Pending {
    /// An open proposal, which accepts no votes afterwards.
    Proposal(ProposalId),
    /// The time lock of an approved transfer, which is executed afterwards.
    TimeLock(TransferId),
}

/// A point in a period at which a reminder is due.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Milestone {
    /// Half of the period has elapsed.
    Half,
    /// Nine tenths of the period have elapsed.
    NineTenths,
    /// One minute remains. Only periods longer than 10 minutes have this milestone.
    LastMinute,
}

/// A notification that a proposal or a time lock is approaching its end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reminder {
    /// What is about to end.
    pub pending: Pending,
    /// How much of the period has elapsed.
    pub milestone: Milestone,
    /// When the reminder is due.
    pub at: Timestamp,
}

/// The job's in-memory state for one proposal.
#[derive(Default)]
pub struct DeadlineScratch {
    opened_at: Option<Timestamp>,
    /// Reminders up to this time were sent.
    reminded: Option<Timestamp>,
}

impl Deadlines {
    /// Creates the job, which delivers reminders through `send`.
    pub fn new(bus: Bus, send: SendReminder) -> Self {
        let started = bus.read(|state| state.time);
        Self { bus, send, started }
    }

    /// Reads from the log when a proposal was opened. `None` while its entry isn't durable.
    async fn opened_at(&self, id: ProposalId) -> Result<Option<Timestamp>, StepError> {
        let head = self.bus.read(|state| state.opened_at.get(&id).copied());
        let Some(position) = head.map(|head| head.position) else {
            return Ok(None);
        };
        let page = self.bus.log().read_from(position, 1).await?;
        Ok(page.first().map(|record| record.entry.time))
    }
}

impl Job for Deadlines {
    const NAME: &'static str = "deadlines";
    type Item = ProposalId;
    type Scratch = DeadlineScratch;

    fn items(&self) -> Vec<ProposalId> {
        self.bus.read(|state| state.opened_at.keys().copied().collect())
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<ProposalId> {
        match wakeup {
            Wakeup::Entry(Stream::Proposal(id)) => vec![id],
            // A change of users, keys or the policy can leave too few approvers for any proposal.
            Wakeup::Entry(Stream::Governance) => self.items(),
            Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => vec![],
        }
    }

    async fn step(
        &self,
        id: &ProposalId,
        scratch: &mut DeadlineScratch,
    ) -> Result<Next, StepError> {
        let now = self.bus.now();
        let is_open = |state: &State| {
            state.proposals.get(id).is_some_and(|proposal| proposal.votes().is_some())
        };
        if !self.bus.read(is_open) {
            return Ok(Next::Done);
        }
        let deadline = self.bus.read(|state| deadline(state, *id));
        if let Some((_, command)) = deadline.clone().filter(|(at, _)| *at <= now) {
            let outcome = self.bus.record(command).await?;
            tracing::info!(proposal = %id, events = ?outcome.events, "a proposal's deadline passed");
            return Ok(Next::Continue);
        }
        if scratch.opened_at.is_none() {
            scratch.opened_at = self.opened_at(*id).await?;
        }
        let Some(opened_at) = scratch.opened_at else {
            return Ok(Next::Wait(StateReason::new(reasons::awaiting_proposal_entry()).until(now)));
        };
        let last_reminded = scratch.reminded.unwrap_or(self.started);
        let period = self.bus.read(|state| period(state, *id, opened_at));
        let period = period.filter(|period| period.to > now);
        let reminders = period.map_or_default(|period| reminders(&period));
        for reminder in due(&reminders, last_reminded, now) {
            (self.send)(reminder)?;
            scratch.reminded = Some(reminder.at);
        }
        let reminder = reminders.iter().map(|reminder| reminder.at).find(|at| *at > now);
        let next = deadline.map(|(at, _)| at).into_iter().chain(reminder).min();
        Ok(Next::Wait(StateReason {
            until: next,
            ..self.bus.read(|state| wait_reason(state, *id))
        }))
    }
}

/// Returns what a proposal is waiting for. A veto period protects real funds only if security
/// officers hear of it, so it raises an alert.
fn wait_reason(state: &State, id: ProposalId) -> StateReason {
    match deadline(state, id) {
        Some((at, Command::EnactProposal { .. })) if state.may_have_real_funds() => {
            StateReason::new(reasons::veto_period_running(at)).alert(Role::SecurityOfficer)
        }
        _ => StateReason::new(reasons::awaiting_votes_or_deadline()),
    }
}

/// Returns a proposal's deadline and the command to execute then. The deadline is immediate if the
/// proposal can no longer reach its quorum.
///
/// Returns `None` if the proposal is closed, or can't be called off because its transfer is being
/// signed.
pub fn deadline(state: &State, id: ProposalId) -> Option<(Timestamp, Command)> {
    let proposal = state.proposals.get(&id)?;
    let votes = proposal.votes()?;
    let opened = &votes.opened;
    let approved = matches!(proposal, Proposal::QuorumReached(_));
    let ends_now = is_proposal_void(state, proposal).then_some(state.time);
    if approved && opened.has_veto_period() {
        let enacted_at = votes.approved_at?.plus_seconds(opened.delay_s);
        return Some((ends_now.unwrap_or(enacted_at), Command::EnactProposal { proposal: id }));
    }
    let can_expire = if let Subject::Transfer(transfer) = &opened.subject {
        matches!(
            state.transfers.get(&transfer.intent.transfer),
            Some(Transfer::AwaitingApproval(_) | Transfer::Approved(_))
        )
    } else {
        // Once users have approved a cancellation, its transaction may already be in flight.
        !(approved && matches!(opened.subject, Subject::CancelOnChain(_)))
    };
    // An approved proposal has more time, because its subject must wait for `delay_s` after the
    // approval.
    let expires_at = if approved { votes.approval_ends_at() } else { opened.expires_at };
    let at = ends_now.unwrap_or(expires_at);
    can_expire.then_some((at, Command::ExpireProposal { proposal: id }))
}

/// Returns the period that users are reminded of: the proposal's own while it is open, and then its
/// transfer's time lock.
fn period(state: &State, id: ProposalId, opened_at: Timestamp) -> Option<Period> {
    let proposal = state.proposals.get(&id)?;
    let opened = &proposal.votes()?.opened;
    if matches!(proposal, Proposal::Open(_)) {
        return Some(Period {
            pending: Pending::Proposal(id),
            from: opened_at,
            to: opened.expires_at,
        });
    }
    let Subject::Transfer(proposed) = &opened.subject else { return None };
    let transfer = proposed.intent.transfer;
    let Transfer::Approved(request) = state.transfers.get(&transfer)? else { return None };
    if request.delay_s == 0 {
        return None;
    }
    let time_lock = Pending::TimeLock(transfer);
    Some(Period { pending: time_lock, from: request.approved_at?, to: request.released_at()? })
}

/// Returns a period's reminders in chronological order.
pub fn reminders(period: &Period) -> Vec<Reminder> {
    const MINUTE: u64 = 60_000_000;
    let from = period.from.micros();
    let length = period.to.micros().saturating_sub(from);
    let reminder = |milestone, after: u64| Reminder {
        pending: period.pending,
        milestone,
        at: Timestamp::from_micros(from.saturating_add(after)),
    };
    let mut reminders = vec![
        reminder(Milestone::Half, length / 2),
        reminder(Milestone::NineTenths, (length / 10).saturating_mul(9)),
    ];
    // In a period of 10 minutes or less, the reminder after nine tenths comes within the last
    // minute anyway.
    if length / 10 > MINUTE {
        reminders.push(reminder(Milestone::LastMinute, length.saturating_sub(MINUTE)));
    }
    if length == 0 { vec![] } else { reminders }
}

/// Returns the reminders that became due after `since`, up to and including `now`.
fn due(
    reminders: &[Reminder],
    since: Timestamp,
    now: Timestamp,
) -> impl Iterator<Item = &Reminder> {
    reminders.iter().filter(move |reminder| reminder.at > since && reminder.at <= now)
}

impl Milestone {
    /// Returns the milestone's `snake_case` name, as used in reminder IDs.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Half => "half",
            Self::NineTenths => "nine_tenths",
            Self::LastMinute => "last_minute",
        }
    }
}

impl Reminder {
    /// Returns the reminder's stable ID, which receivers use to deduplicate it.
    pub fn id(&self) -> String {
        match self.pending {
            Pending::Proposal(id) => format!("proposal-{id}-{}", self.milestone.name()),
            Pending::TimeLock(id) => format!("time-lock-{id}-{}", self.milestone.name()),
        }
    }
}
