//! The job that publishes *checkpoints*, the event log's signed size and Merkle root. In each
//! *round* it signs one, and asks the *witnesses* (signers and outside parties) to cosign it. A
//! witness that fails to is *silent*.
//!
//! A round starts for new entries, for callers that need newer cosignatures, and every minute while
//! a witness is silent. Otherwise an idle log has no rounds. Callers that start waiting during a
//! round share the next one.
//!
//! A round posts its checkpoint to the in-memory `checkpoint_cache`, from which signers get it. The
//! `store` then writes it to disk, and `on_disk` exposes it to external parties. The store also
//! saves some *earlier* checkpoints, which prove to a signer that was offline how old the entries
//! it missed are (see `history`).

use super::{Shared, round};
use crate::worker::{Job, Next, StateReason, StepError, Wakeup, after};
use crate::{
    jobs::{blocking, gathering_time},
    reasons,
};
use std::{
    fmt,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use strongroom_domain::governance::Role;
use tokio::time::{Instant, sleep};

/// The delay between two rounds while callers wait for newer cosignatures and the log has no new
/// entries. Without such callers an idle log has no rounds, unless a witness is silent.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// How often silent witnesses are retried if nothing else needs a round.
const SILENT_INTERVAL: Duration = Duration::from_mins(1);
/// An alert opens once there has been no new checkpoint for this long, because then all withdrawals
/// wait.
const TROUBLE_ALERT_AFTER: Duration = Duration::from_mins(1);
/// How often to check whether that time has elapsed.
const TROUBLE_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Publisher(pub(super) Arc<Shared>);

/// A task of the job. All tasks run concurrently.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Item {
    /// Request the witnesses' cosignatures of the log's head.
    Round,
    /// Write the newest checkpoint to disk. A round requests this after it has posted one.
    Save,
    /// Report a witness that doesn't cosign, even if the others are enough. A round requests this
    /// for each such witness (`round.rs`), so it is not among the job's initial items.
    Witness(String),
    /// Raise an alert if rounds or writes keep failing. They request this while they fail, and once
    /// afterwards.
    Trouble,
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Round => f.write_str("cosignatures"),
            Self::Save => f.write_str("checkpoint file"),
            Self::Witness(name) => write!(f, "witness {name}"),
            Self::Trouble => f.write_str("all withdrawals"),
        }
    }
}

impl Job for Publisher {
    const NAME: &'static str = super::CHECKPOINTS_JOB;
    type Item = Item;
    /// When the last round began.
    type Scratch = Option<Instant>;

    fn items(&self) -> Vec<Item> {
        vec![Item::Round, Item::Save]
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<Item> {
        match wakeup {
            Wakeup::Entry(_) | Wakeup::Signers => vec![Item::Round],
            Wakeup::Block(_) => vec![],
        }
    }

    fn dependency(&self, item: &Item) -> String {
        item.to_string()
    }

    async fn step(&self, item: &Item, last: &mut Option<Instant>) -> Result<Next, StepError> {
        let is_troubled = || self.0.health.now().trouble.is_some();
        let was_troubled = is_troubled();
        let next = match item {
            Item::Round => self.round(last).await,
            Item::Save => self.save().await,
            Item::Witness(name) => return self.report(name),
            Item::Trouble => return Ok(self.report_trouble()),
        };
        if was_troubled || is_troubled() {
            self.0.request(Item::Trouble);
        }
        next
    }
}

impl Publisher {
    /// Runs a round if enough new entries, a caller or a silent witness needs one, and waits
    /// otherwise.
    async fn round(&self, last: &mut Option<Instant>) -> Result<Next, StepError> {
        let Shared { bus, settings, health, wanted_position, waiting_callers, started, .. } =
            &*self.0;
        let end = bus.log().head().position.get();
        let witnessed_size = self.0.witnessed_size();
        let unwitnessed = end.saturating_sub(witnessed_size);
        // A caller can wait although its entry is covered, because it needs more or newer
        // cosignatures.
        let needs_cosignatures = waiting_callers.load(Ordering::Relaxed) > 0;
        let since_last = last.unwrap_or(*started).elapsed();
        let asks_silent = since_last >= SILENT_INTERVAL && !health.now().silent.is_empty();
        if unwitnessed == 0 && !needs_cosignatures && !asks_silent {
            return Ok(Next::Wait(StateReason::new(reasons::awaiting_new_entries())));
        }
        // New entries wait for the next regular round, unless a caller needs one of them now, or
        // there are many.
        let needs_new_entry = wanted_position.load(Ordering::Relaxed).min(end) > witnessed_size;
        let every =
            if needs_cosignatures { settings.every.min(RENEWAL_INTERVAL) } else { settings.every };
        let delay = every.saturating_sub(since_last);
        if !needs_new_entry && unwitnessed < settings.entries && !delay.is_zero() {
            return Ok(Next::Wait(
                StateReason::new(reasons::awaiting_next_run()).until(after(bus.now(), delay)),
            ));
        }
        // A round costs about as much CPU time as a whole withdrawal, so on a busy log, let more
        // callers share it.
        if let Some(pause) = gathering_time(unwitnessed).checked_sub(since_last) {
            sleep(pause).await;
        }
        let policy = match self.0.policy() {
            Ok(policy) => policy,
            Err(reason) => {
                health.troubled(&reason);
                return Ok(Next::Wait(StateReason::new(reason)));
            }
        };
        *last = Some(Instant::now());
        match round::run(&self.0, policy).await {
            Ok(size) => {
                health.succeeded(size);
                Ok(Next::Continue)
            }
            Err(reason) => {
                health.failed(&reason);
                Err(StepError::Unavailable(reason))
            }
        }
    }

    /// Writes the newest checkpoint to disk, and only then exposes it to external parties. A crash
    /// here leaves an older checkpoint in the file, but no external party has seen a newer one.
    async fn save(&self) -> Result<Next, StepError> {
        let Shared { checkpoint_cache, on_disk, health, .. } = &*self.0;
        let Some(newest) = checkpoint_cache.newest() else { return Ok(Next::Done) };
        // More cosignatures of the same head needn't survive a restart.
        let is_saved = on_disk.borrow().as_ref().is_some_and(|saved| saved.has_same_head(&newest));
        let store = Arc::clone(&self.0.store);
        let checkpoint = Arc::clone(&newest);
        if !is_saved && let Err(reason) = blocking(move || store.save(&checkpoint.text)).await {
            let reason = reasons::checkpoint_write_failed().with_diagnostic(reason);
            health.set_write_error(Some(reason.clone()));
            return Err(StepError::Unavailable(reason));
        }
        health.set_write_error(None);
        on_disk.send_replace(Some(newest));
        let shared = Arc::clone(&self.0);
        if let Some(earlier) = checkpoint_cache.unsaved()
            && let Err(reason) =
                blocking(move || shared.checkpoint_cache.save(&earlier, &*shared.store)).await
        {
            tracing::warn!(%reason, "earlier checkpoints can't be written");
        }
        Ok(Next::Done)
    }

    /// Waits until checkpoints work again, and raises an alert after a minute.
    fn report_trouble(&self) -> Next {
        let Some(reason) = self.0.health.now().trouble else { return Next::Done };
        let wait = StateReason::new(reasons::checkpoints_stalled(reason))
            .until(after(self.0.bus.now(), TROUBLE_INTERVAL));
        Next::Wait(wait.alert(Role::Administrator).delayed(TROUBLE_ALERT_AFTER))
    }

    /// Reports why a witness doesn't cosign. Raises an alert if it has seen a different history of
    /// the log.
    fn report(&self, witness: &str) -> Result<Next, StepError> {
        let health = self.0.health.now();
        let Some(reason) = health.silent.get(witness) else { return Ok(Next::Done) };
        let reason = reasons::witness_not_cosigning(witness, reason);
        if !health.forks.contains(witness) {
            return Err(StepError::Unavailable(reason));
        }
        Ok(Next::Wait(
            StateReason::new(reasons::log_copies_differ(reason)).alert(Role::Administrator),
        ))
    }
}
