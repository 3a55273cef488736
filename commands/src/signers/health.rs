//! The job that monitors signers: whether they are reachable, their clocks are right, their builds
//! are admitted, and they can use their keys. A signer whose HSM or Vault doesn't respond gets no
//! signing requests until it reports that the key is usable again.

use super::{Signers, peer::SignerConnection};
use crate::{
    reasons,
    worker::{Job, Next, StateReason, StepError, Wakeup, after},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_domain::{
    ErrorCode, KeyId, Reason, SignerId, Stream,
    governance::Role,
    protocol::{SignerRequest, SignerResponse},
};

/// The maximum time between an air-gapped signer's offline sessions: 90 days. Each session tests
/// the signer's keys, so that a broken signer is noticed and replaced before others break too.
const MAX_OFFLINE_SESSION_INTERVAL: Duration = Duration::from_hours(90 * 24);

/// The job that monitors signers. Its items are the signers, and the keys that they can't use.
pub struct SignerHealth(pub Signers);

/// A signer, or its use of a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Item {
    signer: SignerId,
    key: Option<KeyId>,
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.key {
            None => self.signer.fmt(f),
            Some(key) => write!(f, "{} with key {key}", self.signer),
        }
    }
}

impl Job for SignerHealth {
    const NAME: &'static str = "signers";
    type Item = Item;
    type Scratch = ();

    fn items(&self) -> Vec<Item> {
        let signers = self.0.0.peers.keys().copied().chain(self.0.offline());
        let signers = signers.map(|signer| Item { signer, key: None });
        let unusable_keys = self.0.unusable_keys().into_keys();
        signers.chain(unusable_keys.map(|(signer, key)| Item { signer, key: Some(key) })).collect()
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<Item> {
        match wakeup {
            Wakeup::Signers | Wakeup::Entry(Stream::Governance | Stream::Signer(_)) => self.items(),
            Wakeup::Entry(_) | Wakeup::Block(_) => vec![],
        }
    }

    fn dependency(&self, item: &Item) -> String {
        item.signer.to_string()
    }

    async fn step(&self, item: &Item, (): &mut ()) -> Result<Next, StepError> {
        match item.key {
            None => {
                // A wrong clock also keeps the signer's report of its build out of the log, so the
                // alert about the clock comes first.
                let next = self.0.check_connection(item.signer)?;
                let next =
                    if matches!(next, Next::Done) { self.0.check_build(item.signer) } else { next };
                let over_limit = self.0.check_spending_limits(item.signer);
                let lesser = over_limit.or_else(|| self.0.check_journal(item.signer));
                Ok(lesser.filter(|_| matches!(next, Next::Done)).map_or(next, Next::Wait))
            }
            Some(key) => self.0.check_key(item.signer, key).await,
        }
    }
}

impl Signers {
    /// Returns the signers that can currently sign with this key. This includes air-gapped signers,
    /// because custodians can hold an offline session at any time.
    pub fn able_signers(&self, key: KeyId) -> BTreeSet<SignerId> {
        let mut able_signers = self.connected_signers();
        able_signers.extend(self.offline());
        let (not_admitted, halted) = (self.not_admitted(), self.halted_signers());
        able_signers
            .retain(|signer| !not_admitted.contains_key(signer) && !halted.contains_key(signer));
        let unusable_keys = self.lock_unusable_keys();
        able_signers.retain(|signer| !unusable_keys.contains_key(&(*signer, key)));
        able_signers
    }

    /// Returns the signers that currently can't sign with this key, and why.
    pub fn unable_signers(&self, key: KeyId) -> BTreeMap<SignerId, Reason> {
        let unusable_keys =
            self.unusable_keys().into_iter().filter(|((_, sick_key), _)| *sick_key == key);
        let unusable_keys = unusable_keys.map(|((signer, _), reason)| (signer, reason));
        let barred = self.not_admitted().into_iter().chain(self.halted_signers());
        unusable_keys.chain(barred).chain(self.disconnected_signers()).collect()
    }

    /// Returns the signers that can't use a key, and why.
    pub fn unusable_keys(&self) -> BTreeMap<(SignerId, KeyId), Reason> {
        self.lock_unusable_keys().clone()
    }

    /// Marks a key as unusable on a signer, until the signer reports otherwise. Ignores an
    /// air-gapped signer that awaits an offline session, because it can't respond before then.
    pub fn mark_key_unusable(&self, signer: SignerId, key: KeyId, reason: &Reason) {
        if self.needs_offline_session(signer) {
            return;
        }
        let before = self.lock_unusable_keys().insert((signer, key), reason.clone());
        if before.is_none() {
            tracing::warn!(%signer, %key, %reason, "a signer can't use its key");
            self.changed();
        }
    }

    fn lock_unusable_keys(&self) -> MutexGuard<'_, BTreeMap<(SignerId, KeyId), Reason>> {
        self.0.unusable_keys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes the jobs that wait for signers.
    pub(super) fn changed(&self) {
        self.0.changed.send_modify(|count| *count = count.wrapping_add(1));
    }

    fn check_connection(&self, signer: SignerId) -> Result<Next, StepError> {
        let Some(peer) = self.0.peers.get(&signer) else {
            return Ok(self.check_offline_sessions(signer));
        };
        // A signer that was restored from an old backup has lost part of its signing history.
        if self.0.bus.read(|state| peer.cosignatures().update(state, signer)).is_some() {
            return Ok(Next::Wait(
                StateReason::new(reasons::signer_restored()).alert(Role::SecurityOfficer),
            ));
        }
        let alert = |reason| Ok(Next::Wait(StateReason::new(reason).alert(Role::Administrator)));
        match &*peer.connection.borrow() {
            SignerConnection::Connected { .. } => Ok(self.check_clock(signer)),
            SignerConnection::Disconnected { reason, needs_human: false } => {
                Err(StepError::Unavailable(reason.clone()))
            }
            SignerConnection::Disconnected { reason, needs_human: true } => alert(reason.clone()),
            SignerConnection::OtherLog { reason } => {
                alert(reasons::log_copies_differ(reason.clone()))
            }
        }
    }

    /// Returns an alert if the signer can't compact its journal, which then grows without bound.
    fn check_journal(&self, signer: SignerId) -> Option<StateReason> {
        let has_failed = self.0.peers.get(&signer)?.has_compaction_failed();
        has_failed.then(|| {
            StateReason::new(reasons::journal_not_compacted(signer)).alert(Role::Administrator)
        })
    }

    /// Raises an alert if the signer's clock differs from the server's. If most signers agree with
    /// each other, they share one alert.
    fn check_clock(&self, signer: SignerId) -> Next {
        if let Some(reason) = self.0.clock.own_difference(signer) {
            let wait = StateReason::new(reason).alert(Role::Administrator);
            return Next::Wait(wait.shared("the server's clock"));
        }
        let Some(reason) = self.0.clock.difference(signer) else { return Next::Done };
        Next::Wait(StateReason::new(reason).alert(Role::Administrator))
    }

    /// Raises an alert if an air-gapped signer's next offline session is due, or if the bag with
    /// its mnemonic may have been opened, because the seal's number changed between the last two
    /// sessions.
    fn check_offline_sessions(&self, signer: SignerId) -> Next {
        let last = self.0.bus.read(|state| {
            let signer = state.signers.get(&signer).filter(|signer| signer.quarantine.is_none())?;
            let offline_session = signer.offline_session.as_ref()?;
            Some((signer.seal_before.clone(), offline_session.seal.clone(), offline_session.at))
        });
        let Some((previous_seal, seal, at)) = last else { return Next::Done };
        if let Some(previous_seal) = previous_seal {
            let reason = reasons::mnemonic_seal_changed(&seal, &previous_seal);
            return Next::Wait(StateReason::new(reason).alert(Role::SecurityOfficer));
        }
        if self.0.bus.now() < after(at, MAX_OFFLINE_SESSION_INTERVAL) {
            return Next::Done;
        }
        let reason = reasons::offline_session_overdue(at);
        let wait = StateReason::new(reason).alert(Role::KeyCustodian);
        Next::Wait(wait.shared(signer.to_string()))
    }

    async fn check_key(&self, signer: SignerId, key: KeyId) -> Result<Next, StepError> {
        let Some(reason) = self.unusable_keys().remove(&(signer, key)) else {
            return Ok(Next::Done);
        };
        // The signer has confirmed the key, so the request needs no minimum log position.
        match self.request(signer, &SignerRequest::Probe { key }, 0).await {
            Ok(SignerResponse::Usable) => {}
            // The signer will never use the key again. The next request for a signature shows why.
            Ok(SignerResponse::Refused(refusal))
                if matches!(refusal.code, ErrorCode::SignerNotInSet | ErrorCode::KeyState) => {}
            _ => return Err(StepError::Unavailable(reason)),
        }
        self.lock_unusable_keys().remove(&(signer, key));
        tracing::info!(%signer, %key, "a signer can use its key again");
        self.changed();
        Ok(Next::Done)
    }
}
