//! Signs *scans*: statements that the log omits no deposit and no reorg from a chain's final
//! blocks, except in their gaps. The ledger finalizes and prunes only what enough scans cover.
//!
//! A scan is signed as soon as it would help to finalize something, and otherwise every ten
//! minutes, so that mirrors notice if scans stop. A token bucket keeps a busy log from filling with
//! them.

use super::{
    ObservedLog, Observer, ObserverScratch, Witnessed,
    chain::Chain,
    progress::{Progress, Readings},
};
use crate::reasons;
use std::{collections::BTreeMap, time::Duration};
use strongroom_domain::{
    Bytes, Network, State, Timestamp, approval_message,
    attestation::ObservedBy,
    awaits_scan,
    governance::ServiceAccountSignature,
    scan::{Scan, SignedScans},
};
use strongroom_worker::{Next, StepError, after};

/// How often a network's scan is signed if nothing awaits it.
const HEARTBEAT: Duration = Duration::from_mins(10);
/// A network whose last scan is this old joins the next entry, so that heartbeats share entries.
const EARLY_HEARTBEAT: Duration = Duration::from_mins(5);
/// The sustained rate is one entry in this many poll intervals.
const POLLS_PER_SCAN: u32 = 30;
/// How many entries can be signed in quick succession after a quiet period.
const MAX_BURST: u32 = 4;

impl<L: ObservedLog> Observer<L> {
    /// Signs the scans that are due. Requests a checkpoint only then, or to free memory.
    pub(super) async fn sign_scans(
        &self,
        scratch: &mut ObserverScratch,
    ) -> Result<Next, StepError> {
        let poll = self.settings.poll();
        let idle = || Next::Wait(self.wait(reasons::awaiting_next_scan(), poll));
        let (now, interval) = (self.custody.now(), poll.saturating_mul(POLLS_PER_SCAN));
        let in_scans = |count| after(now, interval.saturating_mul(count));
        // The clock may have been set back.
        let earned_at = scratch.scans_earned_at.clamp(now, in_scans(MAX_BURST));
        scratch.scans_earned_at = earned_at;
        let is_due = earned_at <= in_scans(MAX_BURST - 1)
            && self.custody.read_state(|state| self.due_scans(state, Readings::All)).is_some();
        let needs_check =
            |chain: &Chain| chain.progress().as_ref().is_some_and(Progress::needs_check);
        if !is_due && !self.chains.values().any(needs_check) {
            return Ok(idle());
        }
        let witnessed = self.check_readings().await?;
        if !is_due {
            return Ok(idle());
        }
        // If the readings are newer than the cosignatures, a later step checks them.
        let Some((mut scans, message)) = self.custody.read_state(|state| self.draft(state)) else {
            return Ok(idle());
        };
        // The signature names only a position, so the server could otherwise show the observer a
        // fork with the deposits that the real log lacks.
        let position = scans.log.get();
        if witnessed.size < position && self.custody.witnessed().await?.size < position {
            return Err(StepError::Unavailable(reasons::scan_entry_unwitnessed(position)));
        }
        scans.signed.signature = self.custody.signature(&message);
        scratch.scans_earned_at = after(earned_at, interval);
        // The server refuses if the policy has changed in the meantime, so a refusal is retried.
        self.custody.record_scans(scans).await.map_err(StepError::unavailable)?;
        Ok(idle())
    }

    /// Obtains a recent checkpoint, and checks the readings that are older than its cosignatures.
    async fn check_readings(&self) -> Result<Witnessed, StepError> {
        let witnessed = self.custody.witnessed().await?;
        let max_age_s = self.custody.read_state(|state| {
            state.governance.in_force().map(|governance| governance.witnessing.max_age_s)
        })?;
        // Otherwise a server could stop the cursor with an old checkpoint, while heartbeats go on.
        if witnessed.as_of.plus_seconds(max_age_s) < self.custody.now() {
            return Err(StepError::Unavailable(reasons::scan_checkpoint_stale(witnessed.as_of)));
        }
        for chain in self.chains.values() {
            self.custody.read_state(|state| {
                let mut progress = chain.progress();
                let Some(progress) = progress.as_mut() else { return };
                let (mut index, tokens) = (chain.reader.index(), state.tokens());
                index.refresh(state);
                progress.check(witnessed.as_of, |filter| filter.is_outdated(&index, &tokens));
                progress.prune_payments(state, chain.final_depth(state));
            });
        }
        Ok(witnessed)
    }

    /// Returns the due scans without a signature, and the message to sign. Both must come from one
    /// read of the log, because the message includes the depths that the scans were made with.
    fn draft(&self, state: &State) -> Option<(SignedScans, String)> {
        let scans = self.due_scans(state, Readings::Checked)?;
        let log = state.head.position;
        let signed = ServiceAccountSignature {
            service_account: self.custody.service_account(),
            at: self.custody.now(),
            signature: Bytes::default(),
        };
        let governance = state.governance.in_force().ok()?;
        let message = approval_message::scans(governance, &signed, &scans, log);
        Some((SignedScans { scans, log, signed }, message))
    }

    /// Returns the scans for the next entry, or `None` if none is due.
    fn due_scans(&self, state: &State, readings: Readings) -> Option<BTreeMap<Network, Scan>> {
        let (observer, now) = (self.custody.service_account(), self.custody.now());
        let governance = state.governance.in_force().ok()?;
        let is_enrolled = governance.observers().any(|account| account.id == observer);
        if !is_enrolled || governance.suspensions.get(observer).is_some() {
            return None;
        }
        let (mut scans, mut is_any_due) = (BTreeMap::new(), false);
        for (&network, chain) in &self.chains {
            let progress = chain.progress();
            let Some(progress) = progress.as_ref().filter(|_| state.required_scans(network) > 0)
            else {
                continue;
            };
            let signed_at = last_signed(state, network, ObservedBy::Observer(observer));
            let is_older_than = |age| signed_at.is_none_or(|at| after(at, age) <= now);
            let depth = chain.final_depth(state);
            // Every batch of a catch-up would finalize a little more.
            if progress.is_catching_up(depth) && !is_older_than(HEARTBEAT) {
                continue;
            }
            let Some(scan) = progress.scan(state, depth, readings) else { continue };
            let is_due = is_older_than(HEARTBEAT) || awaits_scan(state, network, observer, &scan);
            if is_due || is_older_than(EARLY_HEARTBEAT) {
                scans.insert(network, scan);
            }
            is_any_due |= is_due;
        }
        is_any_due.then_some(scans)
    }
}

/// Returns when `author` signed its latest scan, unless a governance change has discarded it.
fn last_signed(state: &State, network: Network, author: ObservedBy) -> Option<Timestamp> {
    let scans = &state.reconciliation.scans;
    let counts = scans.latest(network).any(|(other, ..)| other == author);
    let own = scans.signing_times(network).find(|(other, _)| *other == author);
    own.filter(|_| counts).map(|(_, at)| at)
}
