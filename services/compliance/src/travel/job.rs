//! The Travel Rule job. It keeps no state in memory: the log shows what is pending, and the private
//! store holds the messages exchanged.

use super::{TASKS, TravelRuleService};
use crate::payment::changed_by;
use std::{fmt, str::FromStr, time::Duration};
use strongroom_domain::{Stream, SubjectId, TransferId, screening::ScreeningSubject};
use strongroom_worker::{Job, Next, StepError, Wakeup};

/// A unit of work for the Travel Rule job.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Task {
    /// Check this transfer or deposit.
    About(ScreeningSubject),
    /// Respond to the counterparty VASPs' inquiries in this mailbox, which holds the messages about
    /// one of our addresses.
    Inquiries(SubjectId),
    /// Notify the counterparty VASP of this transfer's outcome.
    Tell(TransferId),
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::About(about) => about.fmt(f),
            Self::Inquiries(mailbox) => write!(f, "inquiries-{mailbox}"),
            Self::Tell(transfer) => write!(f, "tell-{transfer}"),
        }
    }
}

/// Parses the tasks that can't be derived from the log.
impl FromStr for Task {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let mailbox = text.strip_prefix("inquiries-").and_then(|id| id.parse().ok());
        let transfer = text.strip_prefix("tell-").and_then(|id| id.parse().ok());
        mailbox.map(Self::Inquiries).or(transfer.map(Self::Tell)).ok_or(())
    }
}

impl Job for TravelRuleService {
    const NAME: &'static str = "travel_rule";
    /// A counterparty VASP can take half a minute to respond.
    const STEP_TIMEOUT: Duration = Duration::from_mins(2);
    type Item = Task;
    type Scratch = ();

    fn items(&self) -> Vec<Task> {
        let remembered = self.store.queue(TASKS).scan().into_iter();
        let waiting = self.custody.read(|state| {
            let transfers = state.open_transfers.iter().copied().map(ScreeningSubject::Transfer);
            let deposits =
                state.deposits_pending_screening.iter().copied().map(ScreeningSubject::Deposit);
            transfers.chain(deposits).map(Task::About).collect::<Vec<_>>()
        });
        remembered.chain(waiting).collect()
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<Task> {
        let about = self.custody.read(|state| changed_by(state, wakeup));
        match wakeup {
            Wakeup::Entry(Stream::Transfer(id)) => {
                vec![Task::About(ScreeningSubject::Transfer(id)), Task::Tell(id)]
            }
            // A counterparty VASP was admitted.
            Wakeup::Entry(Stream::Counterparties) => self.items(),
            Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => {
                about.map(Task::About).into_iter().collect()
            }
        }
    }

    fn dependency(&self, task: &Task) -> String {
        let is_local = matches!(
            task,
            Task::About(ScreeningSubject::Deposit(_) | ScreeningSubject::Address { .. })
        );
        if is_local { "log" } else { "counterparty VASPs" }.to_owned()
    }

    async fn step(&self, task: &Task, (): &mut ()) -> Result<Next, StepError> {
        match task {
            Task::About(ScreeningSubject::Transfer(id)) => self.transfer(*id).await,
            Task::About(ScreeningSubject::Deposit(id)) => self.deposit(*id).await,
            Task::About(ScreeningSubject::Address { .. }) => Ok(Next::Done),
            Task::Inquiries(mailbox) => self.inquiries(*mailbox).await,
            Task::Tell(id) => self.tell(*id).await,
        }
    }
}
