//! E-mail notifications about items that need a user's attention.
//!
//! The job compares a user's pending items with those in their last message, which the server's
//! state records. It therefore needs no queue: a restart or failover loses nothing, one message
//! covers everything that is new, and no user is notified of an item that is already closed.
//!
//! A message consists only of fixed sentences, counts and links. It never quotes a proposal or an
//! alert, because those can contain amounts, addresses and names.

mod smtp;

pub use smtp::{MailConfig, MailError};

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use strongroom_commands::{
    Bus,
    deadlines::{Milestone, Pending, Period, Reminder, reminders},
    worker::{Job, Next, StateReason, StepError, reasons::awaiting_next_run},
};
use strongroom_domain::{
    DepositId, ProposalId, Reason, ScreeningStatus, State, Timestamp, UserId, can_vote,
    check_deposit_observed,
    governance::{Role, User},
    proposal::Proposal,
    screening::{Party, ScreeningCheck, ScreeningSubject},
    screening_status,
};
use strongroom_service::state::ServerState;
use strongroom_webhooks::alerts::{Alert, AlertBoard};
use uuid::Uuid;

use crate::{names, reasons};

/// The maximum interval between two checks of a user's pending items, in seconds.
const MAX_INTERVAL_S: u64 = 10;
/// The maximum delay before a failed message is retried, in seconds.
const MAX_RETRY_S: u64 = 60;
const MICROS_PER_DAY: u64 = 86_400_000_000;
const FOOTER: &str = "Read on the page what this is about, and decide only there.\n\
                      Strongroom never asks for a code or a password by e-mail.";

/// The job that sends notifications. Each user is a separate item, so a rejected address doesn't
/// block the others.
pub struct Mailer {
    /// The SMTP settings.
    pub config: MailConfig,
    /// The origins for the links in messages.
    pub origins: PageOrigins,
    /// The source of users, proposals and the current time.
    pub bus: Bus,
    /// The open alerts.
    pub alerts: AlertBoard,
    /// The store for e-mail addresses and each user's [`LastMail`].
    pub state: ServerState,
}

/// The origins of the console. Two of its sections can have their own.
pub struct PageOrigins {
    /// The main origin, which serves the approval pages unless `approval_origins` lists others.
    pub custody: String,
    /// The origin that serves `/security`.
    pub security: String,
    /// The origin that serves `/compliance`.
    pub compliance: String,
    /// The origin of the compliance server's console, if it is configured.
    pub compliance_server: Option<String>,
}

/// The record of the last message to a user. It omits their address, so erasing the contact erases
/// all personal data.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LastMail {
    sent_at: Option<Timestamp>,
    /// The IDs of its topics, each with the time at which the user was first notified.
    topics: BTreeMap<String, Timestamp>,
}

/// An item that needs a user's attention.
struct MailTopic {
    kind: TopicKind,
    /// The deduplication key. The user is notified of each ID once.
    id: String,
    link: String,
}

/// The kinds of topics, ordered from most to least urgent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum TopicKind {
    Alert,
    Case,
    Reminder,
    Proposal,
}

impl TopicKind {
    const fn title(self) -> &'static str {
        match self {
            Self::Alert => "Alerts that your role can fix",
            Self::Case => "Cases that wait for compliance officers",
            Self::Reminder => "Proposals that expire soon without your vote",
            Self::Proposal => "Proposals that wait for your vote",
        }
    }
}

impl Job for Mailer {
    const NAME: &'static str = "mail";
    /// Mail servers limit the number of connections per sender.
    const CONCURRENCY: usize = 4;
    type Item = UserId;
    /// `None` until it has been loaded from the server's state.
    type Scratch = Option<LastMail>;

    fn items(&self) -> Vec<UserId> {
        self.bus.read(|state| {
            let governance = state.governance.in_force();
            governance.map_or_default(|governance| governance.users.keys().copied().collect())
        })
    }

    /// Notifies one user. The job runs on a timer rather than on log entries, so that a busy log
    /// doesn't make it rescan all proposals constantly.
    async fn step(&self, id: &UserId, scratch: &mut Option<LastMail>) -> Result<Next, StepError> {
        // Auto-approvers and former users get no mail.
        let user = self.bus.read(|state| state.governance.in_force().ok()?.users.get(id).cloned());
        let Some(user) = user.filter(|user| !user.auto_approver) else { return Ok(Next::Done) };
        let now = self.bus.now();
        let next_look = now.plus_seconds(self.config.pause_s.min(MAX_INTERVAL_S));
        let idle = Next::Wait(StateReason::new(awaiting_next_run()).until(next_look));
        let contact = names::contacts(&self.state).await?.remove(id);
        let Some(address) = contact.and_then(|contact| contact.email) else { return Ok(idle) };
        let key = format!("mail/{id}");
        if scratch.is_none() {
            *scratch = self.state.get::<LastMail>(&key).await?.map(|loaded| loaded.value);
        }
        let last_mail = scratch.get_or_insert_default();
        // The pause coalesces a burst of requests into one message.
        if last_mail.sent_at.is_some_and(|at| now < at.plus_seconds(self.config.pause_s)) {
            return Ok(idle);
        }
        let mut topics = self.bus.read(|state| self.proposals(state, *id, last_mail, now));
        // A suspended user's mailbox may be on a stolen device, so they get no alerts or cases.
        // They are notified only of the few proposals on which they can still vote, such as a
        // reinstatement.
        let is_active =
            self.bus.read(|state| state.governance.in_force()?.suspensions.check(*id)).is_ok();
        if is_active {
            topics.extend(self.open_alerts(&user));
        }
        if is_active && user.roles.contains(&Role::Compliance) {
            topics.extend(self.bus.read(|state| self.listed_deposits(state, now)));
        }
        let new_topics = topics.iter().filter(|topic| !last_mail.topics.contains_key(&topic.id));
        let Some(most_urgent) = new_topics.map(|topic| topic.kind).min() else { return Ok(idle) };
        let subject = format!("Strongroom: {}", most_urgent.title());
        if let Err(error) = self.config.send(&address, &subject, &self.body(&topics)).await {
            return Ok(Next::Wait(self.retry(*id, &error)));
        }
        // Update the in-memory copy first, so that a failing write doesn't cause another message on
        // every retry. After a crash here, the message is sent once more.
        last_mail.record(topics, now);
        self.state.put(&key, &*last_mail).await?;
        Ok(idle)
    }
}

impl Mailer {
    /// Returns the proposals on which the user can vote now, and any reminders that are due for
    /// them.
    fn proposals(
        &self,
        state: &State,
        user: UserId,
        last_mail: &LastMail,
        now: Timestamp,
    ) -> Vec<MailTopic> {
        let mut topics = Vec::new();
        let listed =
            state.governance.in_force().ok().and_then(|active| active.approval_origin(user));
        let origin = listed.unwrap_or(&self.origins.custody);
        for id in state.opened_at.keys().filter(|id| can_vote(state, **id, user, now).is_ok()) {
            let link = format!("{origin}/approvals/{id}");
            let topic = MailTopic { kind: TopicKind::Proposal, id: id.to_string(), link };
            if let Some(told_at) = last_mail.topics.get(&topic.id)
                && let Some(votes) = state.proposals.get(id).and_then(Proposal::votes)
                && let Some(reminder) = due_reminder(*id, *told_at, votes.opened.expires_at, now)
            {
                let link = topic.link.clone();
                topics.push(MailTopic { kind: TopicKind::Reminder, id: reminder.id(), link });
            }
            topics.push(topic);
        }
        topics
    }

    /// Returns the open alerts that one of the user's roles can fix.
    fn open_alerts(&self, user: &User) -> Vec<MailTopic> {
        let alerts = self.alerts.list().into_iter();
        let topics = alerts.filter(|alert| user.roles.contains(&alert.role)).map(|alert| {
            let Alert { job, subject, since, .. } = alert;
            // The job `screenings` raises an alert for each transfer or deposit that waits for
            // officers.
            let is_case = job == "screenings" && Uuid::parse_str(&subject).is_ok();
            let kind = if is_case { TopicKind::Case } else { TopicKind::Alert };
            MailTopic { kind, id: format!("{job} {subject} {since}"), link: self.list_page(kind) }
        });
        topics.collect()
    }

    /// Returns the deposits that are held only because of a sanctions list, which raise no alert.
    /// Anyone can send dust from a listed address, so these share one ID and cause at most one
    /// message a day.
    fn listed_deposits(&self, state: &State, now: Timestamp) -> Vec<MailTopic> {
        let day = now.micros().div_euclid(MICROS_PER_DAY);
        let deposits = state.deposits_pending_screening.iter();
        let topics = deposits.filter(|id| is_held_by_lists(state, **id, now)).map(|_| MailTopic {
            kind: TopicKind::Case,
            id: format!("listed deposits {day}"),
            link: self.list_page(TopicKind::Case),
        });
        topics.collect()
    }

    /// Returns the link to the page that lists all topics of this kind.
    fn list_page(&self, kind: TopicKind) -> String {
        let PageOrigins { custody, security, compliance, compliance_server } = &self.origins;
        match kind {
            TopicKind::Alert => format!("{security}/security"),
            TopicKind::Case => match compliance_server {
                Some(origin) => format!("{origin}/reviews"),
                None => format!("{compliance}/compliance/screenings"),
            },
            TopicKind::Reminder | TopicKind::Proposal => format!("{custody}/approvals"),
        }
    }

    /// Builds the message body. Each kind gets a paragraph that links to its only topic, or else to
    /// their list.
    fn body(&self, topics: &[MailTopic]) -> String {
        let mut links_by_kind: BTreeMap<TopicKind, Vec<&str>> = BTreeMap::new();
        for topic in topics {
            links_by_kind.entry(topic.kind).or_default().push(&topic.link);
        }
        let mut paragraphs = Vec::new();
        for (kind, links) in links_by_kind {
            let link = match links.as_slice() {
                [link] => (*link).to_owned(),
                _ => self.list_page(kind),
            };
            paragraphs.push(format!("{}: {}\n{link}", kind.title(), links.len()));
        }
        paragraphs.push(FOOTER.to_owned());
        paragraphs.join("\n\n")
    }

    /// Schedules the next attempt. The alert is delayed, because mail server failures are often
    /// transient.
    fn retry(&self, user: UserId, error: &MailError) -> StateReason {
        let next_attempt = self.bus.now().plus_seconds(self.config.pause_s.min(MAX_RETRY_S));
        let alert = |reason: Reason| {
            StateReason::new(reason)
                .until(next_attempt)
                .delayed(Duration::from_secs(self.config.pause_s))
                .alert(Role::Administrator)
        };
        if let MailError::Refused(status) = error {
            return alert(reasons::mail_rejected(user, *status));
        }
        alert(reasons::mail_undeliverable().with_diagnostic(error)).shared("mail-server")
    }
}

impl LastMail {
    /// Records a sent message, and prunes the topics that are closed.
    fn record(&mut self, topics: Vec<MailTopic>, now: Timestamp) {
        let with_time = topics.into_iter().map(|topic| {
            let told_at = self.topics.get(&topic.id).copied().unwrap_or(now);
            (topic.id, told_at)
        });
        self.topics = with_time.collect();
        self.sent_at = Some(now);
    }
}

/// Returns whether observers have attested the deposit, and the sanctions lists are its only check
/// that awaits compliance officers.
fn is_held_by_lists(state: &State, id: DepositId, now: Timestamp) -> bool {
    let Ok(ScreeningStatus::Waits(waits)) =
        screening_status(state, &ScreeningSubject::Deposit(id), now)
    else {
        return false;
    };
    let for_officers = waits.into_iter().filter(|(_, party)| *party == Party::Human);
    for_officers.map(|(check, _)| check).eq([ScreeningCheck::Lists])
        && check_deposit_observed(state, id).is_ok()
}

/// Returns the latest reminder that is due. The last-minute reminder is skipped, because an e-mail
/// would arrive too late.
fn due_reminder(
    proposal: ProposalId,
    told_at: Timestamp,
    expires_at: Timestamp,
    now: Timestamp,
) -> Option<Reminder> {
    let period = Period { pending: Pending::Proposal(proposal), from: told_at, to: expires_at };
    let is_due =
        |reminder: &Reminder| reminder.at <= now && reminder.milestone != Milestone::LastMinute;
    reminders(&period).into_iter().rfind(is_due)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_reminded_twice_before_a_proposal_expires() {
        let told_at = Timestamp::from_micros(0);
        let milestone_after = |seconds| {
            let proposal = ProposalId(Uuid::nil());
            let now = told_at.plus_seconds(seconds);
            let reminder = due_reminder(proposal, told_at, told_at.plus_seconds(3600), now);
            reminder.map(|reminder| reminder.milestone)
        };
        assert_eq!(milestone_after(1799), None);
        assert_eq!(milestone_after(1800), Some(Milestone::Half));
        assert_eq!(milestone_after(3240), Some(Milestone::NineTenths));
        assert_eq!(milestone_after(3599), Some(Milestone::NineTenths));
    }
}
