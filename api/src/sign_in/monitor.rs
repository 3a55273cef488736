//! The job that stores the authentication log, and raises an alert for each [`Threat`].
//!
//! No failure locks an account, because anyone could then lock out an approver.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use strongroom_commands::worker::{self, Job, Next, StateReason, StepError, Wakeup};
use strongroom_domain::{Date, Stream, governance::Role};
use tokio::time::Instant;

use super::SignIn;
use crate::{
    access::{AUTHENTICATION_JOB, MonitorItem, Threat},
    reasons,
};

/// The shortest time between two writes of the log.
const STORE_INTERVAL: Duration = Duration::from_secs(1);

/// The job that looks after the authentication log of a [`SignIn`].
pub struct AuthenticationMonitor {
    sign_in: Arc<SignIn>,
    worker: worker::WorkerHandle,
    pruned_on: Mutex<Option<Date>>,
}

impl AuthenticationMonitor {
    /// Starts the job, and with it the recording of authentication events.
    pub fn start(sign_in: &Arc<SignIn>, worker: &mut worker::Worker) {
        let job = Self {
            sign_in: Arc::clone(sign_in),
            worker: worker.handle(),
            pruned_on: Mutex::default(),
        };
        sign_in.events.start(worker.start(job));
    }

    /// Prunes the authentication log once a day, and stores its new events at most once per
    /// `STORE_INTERVAL`.
    async fn store(&self, stored_at: &mut Option<Instant>) -> Result<Next, StepError> {
        let log = &self.sign_in.events;
        let today = Date::from_timestamp(self.sign_in.now());
        let pruned_on = || self.pruned_on.lock().unwrap_or_else(PoisonError::into_inner);
        if *pruned_on() != Some(today) {
            log.prune(today).await?;
            *pruned_on() = Some(today);
        }
        if stored_at.is_none_or(|at| at.elapsed() >= STORE_INTERVAL) {
            if !log.store().await? {
                return Ok(Next::Done);
            }
            *stored_at = Some(Instant::now());
        }
        let next = worker::after(self.worker.now(), STORE_INTERVAL);
        Ok(Next::Wait(StateReason::new(worker::reasons::awaiting_next_run()).until(next)))
    }

    /// Keeps a threat's alert open until a user acknowledges it, or disables the leaked credential.
    async fn report(&self, threat: &Threat) -> Result<Next, StepError> {
        let SignIn { events, tokens, governance, .. } = &*self.sign_in;
        let Some(count) = events.threats().remove(threat) else { return Ok(Next::Done) };
        let reason = match threat {
            Threat::LeakedToken(id) => tokens.unrevoked(id).await?.map(|record| {
                let name = record.name.map_or_else(|| id.clone(), |name| name.to_string());
                reasons::token_used_outside_allowlist(&name, record.grant.user)
            }),
            Threat::LeakedKey(account) => {
                let is_active = governance.service_account(*account).is_some()
                    && governance.check_not_suspended(*account).is_ok();
                is_active.then(|| reasons::service_account_used_outside_allowlist(*account))
            }
            Threat::TargetedUser(user) => Some(reasons::sign_ins_failed(count, *user)),
            Threat::Guessing => Some(reasons::authentications_failed(count)),
        };
        let Some(reason) = reason else {
            events.dismiss(threat);
            return Ok(Next::Done);
        };
        Ok(Next::Wait(StateReason::new(reason).alert(Role::SecurityOfficer)))
    }
}

impl Job for AuthenticationMonitor {
    const NAME: &'static str = AUTHENTICATION_JOB;
    type Item = MonitorItem;
    /// When the log was last stored.
    type Scratch = Option<Instant>;

    fn items(&self) -> Vec<MonitorItem> {
        let threats = self.sign_in.events.threats().into_keys().map(MonitorItem::Threat);
        threats.chain([MonitorItem::Storage]).collect()
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<MonitorItem> {
        if wakeup == Wakeup::Entry(Stream::Governance) { self.items() } else { Vec::new() }
    }

    async fn step(
        &self,
        item: &MonitorItem,
        stored_at: &mut Option<Instant>,
    ) -> Result<Next, StepError> {
        match item {
            MonitorItem::Storage => self.store(stored_at).await,
            MonitorItem::Threat(threat) => self.report(threat).await,
        }
    }
}
