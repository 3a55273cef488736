//! The job that advances transfers and deposits once compliance screening and observers
//! (independent services that confirm deposits with their own nodes) have responded. It submits a
//! cleared transfer for approval, credits a cleared deposit, and ends a transfer that compliance
//! refuses. The domain decides what is cleared.
//!
//! The job also raises alerts before sanctions lists become too old to allow withdrawals, before
//! client reviews are due, and once observers have stopped scanning blocks.

use crate::{
    Bus, ChainNodes, reasons,
    worker::{Job, Next, StateReason, StepError, Wakeup, after},
};
use std::{fmt, sync::Arc, time::Duration};
use strongroom_domain::{
    Command, DepositId, ErrorCode, Network, Refusal, ScreeningStatus, State, Stream, Timestamp,
    TransferId,
    attestation::AttestedFact,
    check_deposit_fits, check_deposit_observed,
    deposit::Deposit,
    governance::Role,
    missing_observers, permanent_refusal,
    policy::ListRules,
    screening::{Party, Screening, ScreeningCheck, ScreeningSubject},
    screening_status,
    transfer::Transfer,
};

/// How long before a client's review is due users are reminded: 30 days.
const REMINDER_S: u64 = 30 * 86_400;
/// The subject of the one alert that an outage of observers opens.
pub const OBSERVERS_ALERT: &str = "observers";
/// How long something may wait for observers before an alert is raised.
pub(crate) const OBSERVERS_ALERT_DELAY: Duration = Duration::from_hours(1);
/// Observers sign a scan every ten minutes, so after this long they have missed two.
pub const SCANS_OVERDUE_AFTER: Duration = Duration::from_mins(20);

/// How often a deposit for which the ledger has no room is checked again.
const CAPACITY_RETRY_S: u64 = 600;
/// How long a screening service may take before an alert is raised.
const SERVICE_ALERT_DELAY: Duration = Duration::from_hours(1);

/// The job that acts on screening results. See [`ScreeningItem`] for its items.
pub struct Screenings {
    /// The log.
    pub bus: Bus,
    /// The server's nodes, whose tips decide which scans it records.
    pub nodes: Arc<ChainNodes>,
}

/// An item of the job. A transfer or deposit is displayed as its bare ID, because the API looks up
/// its state reason by that ID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ScreeningItem {
    /// A transfer that no signer knows about yet.
    Transfer(TransferId),
    /// A deposit that is pending screening.
    Deposit(DepositId),
    /// The age of all sanctions lists.
    Lists,
    /// The due dates of all client reviews.
    Reviews,
    /// The age of observers' scans. It reveals an outage even if only finality waits.
    Scans,
}

impl fmt::Display for ScreeningItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Transfer(id) => id.fmt(f),
            Self::Deposit(id) => id.fmt(f),
            Self::Lists => f.write_str("lists"),
            Self::Reviews => f.write_str("reviews"),
            Self::Scans => f.write_str("scans"),
        }
    }
}

impl Job for Screenings {
    const NAME: &'static str = "screenings";
    type Item = ScreeningItem;
    type Scratch = ();

    fn items(&self) -> Vec<ScreeningItem> {
        self.bus.read(|state| {
            let transfers = state.open_transfers.iter().copied();
            let transfers =
                transfers.filter(|id| is_unsigned(state, *id)).map(ScreeningItem::Transfer);
            let deposits =
                state.deposits_pending_screening.iter().copied().map(ScreeningItem::Deposit);
            transfers
                .chain(deposits)
                .chain([ScreeningItem::Lists, ScreeningItem::Reviews, ScreeningItem::Scans])
                .collect()
        })
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<ScreeningItem> {
        match wakeup {
            Wakeup::Entry(Stream::Transfer(id)) => vec![ScreeningItem::Transfer(id)],
            Wakeup::Entry(Stream::Deposit(id)) => vec![ScreeningItem::Deposit(id)],
            Wakeup::Entry(Stream::Screening(id)) => {
                let about =
                    |state: &State| state.screenings.get(&id).and_then(Screening::about).cloned();
                match self.bus.read(about) {
                    Some(ScreeningSubject::Transfer(id)) => vec![ScreeningItem::Transfer(id)],
                    Some(ScreeningSubject::Deposit(id)) => vec![ScreeningItem::Deposit(id)],
                    Some(ScreeningSubject::Address { .. }) => self.items(),
                    None => Vec::new(),
                }
            }
            Wakeup::Entry(Stream::Reconciliation) => self.bus.read(|state| {
                let deposit = |fact| {
                    let AttestedFact::Deposit(id) = fact else { return None };
                    Some(ScreeningItem::Deposit(id))
                };
                state.reconciliation.attestations.facts().filter_map(deposit).collect()
            }),
            // A new policy can require different checks, and a new list can name a pending
            // destination.
            Wakeup::Entry(Stream::Governance | Stream::Lists) => self.items(),
            Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => Vec::new(),
        }
    }

    async fn step(&self, item: &ScreeningItem, (): &mut ()) -> Result<Next, StepError> {
        match item {
            ScreeningItem::Transfer(id) => self.transfer(*id).await,
            ScreeningItem::Deposit(id) => self.deposit(*id).await,
            ScreeningItem::Lists => Ok(self.lists()),
            ScreeningItem::Reviews => Ok(self.reviews()),
            ScreeningItem::Scans => Ok(self.scans()),
        }
    }
}

/// Returns whether this is a non-internal transfer that is pending screening, awaiting approval or
/// approved, so that no signer knows about it yet.
fn is_unsigned(state: &State, id: TransferId) -> bool {
    let Some(
        Transfer::PendingScreening(request)
        | Transfer::AwaitingApproval(request)
        | Transfer::Approved(request),
    ) = state.transfers.get(&id)
    else {
        return false;
    };
    !request.is_internal()
}

impl Screenings {
    async fn transfer(&self, transfer: TransferId) -> Result<Next, StepError> {
        if !self.bus.read(|state| is_unsigned(state, transfer)) {
            return Ok(Next::Done);
        }
        if self.bus.read(|state| permanent_refusal(state, transfer))?.is_some() {
            return self.execute(Command::RefuseTransfer { transfer }).await;
        }
        let clear_by = self.bus.read(|state| match state.transfers.get(&transfer) {
            Some(Transfer::PendingScreening(request)) => request.cleared_until,
            Some(_) | None => None,
        });
        // Once the transfer is submitted for approval, signers check the screening results.
        let Some(clear_by) = clear_by else { return Ok(Next::Done) };
        let now = self.bus.now();
        if now >= clear_by {
            return self.execute(Command::ExpireTransfer { transfer }).await;
        }
        let subject = ScreeningSubject::Transfer(transfer);
        match wait(&self.bus.read(|state| screening_status(state, &subject, now))?) {
            None => self.execute(Command::ClearTransfer { transfer }).await,
            Some(wait) => Ok(Next::Wait(wait.until(clear_by))),
        }
    }

    async fn deposit(&self, deposit: DepositId) -> Result<Next, StepError> {
        let pending = self.bus.read(|state| match state.deposits.get(&deposit) {
            Some(Deposit::PendingScreening { confirmations, seen }) => {
                Some((*confirmations, check_deposit_fits(state, seen)))
            }
            Some(_) | None => None,
        });
        let Some((confirmations, fits)) = pending else { return Ok(Next::Done) };
        if let Err(refusal) = fits {
            // Withdrawals can make room, but don't wake this item.
            let retry_at = self.bus.now().plus_seconds(CAPACITY_RETRY_S);
            let wait = StateReason::new(refusal.reason).until(retry_at);
            return Ok(Next::Wait(wait.alert(Role::SecurityOfficer).shared("oversized deposits")));
        }
        // Observers come first, so that compliance isn't consulted about a deposit that may not
        // exist.
        if let Err(refusal) = self.bus.read(|state| check_deposit_observed(state, deposit)) {
            return Ok(Next::Wait(wait_for_observers(refusal)));
        }
        let now = self.bus.now();
        let subject = ScreeningSubject::Deposit(deposit);
        match wait(&self.bus.read(|state| screening_status(state, &subject, now))?) {
            None => self.execute(Command::CreditDeposit { deposit, confirmations }).await,
            Some(wait) => Ok(Next::Wait(wait)),
        }
    }

    /// Raises an alert once a sanctions list reaches half the age that the policy allows. At the
    /// full age, withdrawals stop.
    fn lists(&self) -> Next {
        let now = self.bus.now();
        let half_age_s = self.bus.read(|state| {
            let rules = state.governance.in_force().ok()?.policy.compliance.as_ref()?;
            let half = ListRules { max_age_s: rules.lists.max_age_s / 2, ..rules.lists.clone() };
            (!state.lists.are_current(&half, now)).then_some(half.max_age_s)
        });
        let Some(half_age_s) = half_age_s else { return Next::Done };
        let wait = StateReason::new(reasons::sanctions_list_aging(Duration::from_secs(half_age_s)));
        Next::Wait(wait.alert(Role::Compliance))
    }

    /// Raises an alert if clients must be reviewed soon.
    fn reviews(&self) -> Next {
        let soon = self.bus.now().plus_seconds(REMINDER_S);
        let due = self.bus.read(|state| {
            let rules = state.governance.in_force().ok()?.policy.compliance.as_ref()?;
            rules.clients.as_ref().map(|_| state.clients.reviews_by(soon))
        });
        let Some(due @ 1..) = due else { return Next::Done };
        let wait =
            StateReason::new(reasons::client_reviews_due(due, Duration::from_secs(REMINDER_S)));
        Next::Wait(wait.alert(Role::Compliance))
    }

    /// Raises an alert if a network's scans are overdue. Observers aren't at fault if they still
    /// send scans, which the server skips because its own node is behind them.
    fn scans(&self) -> Next {
        let now = self.bus.now();
        let is_recent = |at: Timestamp| now <= after(at, SCANS_OVERDUE_AFTER);
        let overdue = self.bus.read(|state| overdue_networks(state, now));
        let (skipped, silent): (Vec<_>, Vec<_>) = overdue
            .into_iter()
            .partition(|network| self.nodes.last_skipped_scan(*network).is_some_and(is_recent));
        if let Some(network) = silent.first() {
            let reason = reasons::scans_overdue(*network);
            return Next::Wait(wait_for_observers(Refusal::new(
                ErrorCode::ObserversMissing,
                reason,
            )));
        }
        let Some(network) = skipped.first() else { return Next::Done };
        let wait = StateReason::new(reasons::scans_above_node_tip(*network));
        Next::Wait(wait.alert(Role::Administrator).delayed(OBSERVERS_ALERT_DELAY))
    }

    async fn execute(&self, command: Command) -> Result<Next, StepError> {
        self.bus.record(command).await?;
        Ok(Next::Continue)
    }
}

/// Waits for observers. After an hour, an alert asks compliance officers to stand in for them.
/// All jobs share it, because an outage stops deposits, transfers and reorgs alike.
pub(crate) fn wait_for_observers(refusal: Refusal) -> StateReason {
    let wait =
        StateReason::new(reasons::awaiting_observers(refusal.reason)).alert(Role::Compliance);
    wait.delayed(OBSERVERS_ALERT_DELAY).shared_across_jobs(Screenings::NAME, OBSERVERS_ALERT)
}

/// Returns the wait for observers, if the network has an open claim of a reorg.
pub(crate) fn wait_for_reorg(state: &State, network: Network) -> Option<StateReason> {
    let fact = state.reorg_claims(network).next()?.0.fact();
    let reason = reasons::attestations_missing(fact, missing_observers(state, fact));
    Some(wait_for_observers(Refusal::new(ErrorCode::ObserversMissing, reason)))
}

/// Returns the networks that require observers, but that too few of them still scan.
pub fn overdue_networks(state: &State, now: Timestamp) -> Vec<Network> {
    let is_overdue = |network: &Network| {
        state.scanned_at(*network).is_none_or(|at| after(at, SCANS_OVERDUE_AFTER) < now)
    };
    state.scanned_networks().filter(is_overdue).collect()
}

/// Returns the state reason for a screening status, or `None` if the subject is clear.
///
/// Raises an alert if only compliance officers can end the wait. A hit on a sanctions list raises
/// none, because anyone can send us dust from a listed address.
fn wait(clearing: &ScreeningStatus) -> Option<StateReason> {
    let (reason, needs_human) = match clearing {
        ScreeningStatus::Waits(waits) => {
            let is_for_human = waits
                .iter()
                .any(|(check, party)| *party == Party::Human && *check != ScreeningCheck::Lists);
            (clearing.waiting()?, is_for_human)
        }
        ScreeningStatus::Refused(refusal) => (refusal.reason.clone(), true),
        ScreeningStatus::Clear => return None,
    };
    Some(if needs_human {
        StateReason::new(reasons::compliance_decision_needed(reason)).alert(Role::Compliance)
    } else if let ScreeningStatus::Waits(waits) = clearing
        && waits.values().any(|party| *party == Party::Service)
    {
        // A compliance server that is down can't raise an alert itself.
        let wait = StateReason::new(reason).alert(Role::Administrator);
        wait.delayed(SERVICE_ALERT_DELAY).shared("the compliance server")
    } else {
        StateReason::new(reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_screening_service_raises_a_delayed_alert() {
        let waiting_for =
            |party| wait(&ScreeningStatus::Waits([(ScreeningCheck::Lists, party)].into())).unwrap();
        let silent = waiting_for(Party::Service);
        assert_eq!(
            (silent.alert.unwrap().role, silent.alert_delay),
            (Role::Administrator, SERVICE_ALERT_DELAY)
        );
        assert_eq!(waiting_for(Party::Human).alert, None, "dust from a listed address");
    }
}
