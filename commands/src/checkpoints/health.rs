//! The health of checkpoint publishing, for metrics and operators.
//!
//! In each *round*, the server signs a *checkpoint* (the event log's size and Merkle root) and asks
//! the *witnesses* (signers and outside parties) to cosign it. A witness that fails to is *silent*.

use crate::reasons;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, PoisonError},
    time::SystemTime,
};
use strongroom_domain::Reason;

/// The status of checkpoint rounds and of each witness. Witnesses are identified by key name.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Health {
    /// The number of rounds since startup that gathered enough cosignatures.
    pub succeeded: u64,
    /// The number of rounds since startup that failed.
    pub failed: u64,
    /// Why the last round failed, or else why its checkpoint isn't on disk. `None` if both worked.
    pub trouble: Option<Reason>,
    /// Why the newest checkpoint isn't on disk. Tracked separately, because a successful round
    /// doesn't clear it.
    write_error: Option<Reason>,
    /// Witnesses that didn't cosign last time, and why.
    pub silent: BTreeMap<String, Reason>,
    /// The silent witnesses that have seen a different history of this log.
    pub forks: BTreeSet<String>,
    /// When each witness last cosigned, if it has since startup.
    pub cosigned_at: BTreeMap<String, SystemTime>,
    /// The size of the largest checkpoint that each witness has cosigned since startup, or 0.
    pub cosigned_size: BTreeMap<String, u64>,
}

impl Health {
    /// Returns the witnesses that are silent or haven't cosigned this entry. Unlike
    /// [`Self::silent`], it includes one that hangs but whose request hasn't timed out yet.
    pub(crate) fn missing_witnesses(&self, position: u64) -> impl Iterator<Item = &String> {
        let sizes = self.cosigned_size.iter();
        sizes
            .filter(move |(name, size)| **size < position || self.silent.contains_key(*name))
            .map(|(name, _)| name)
    }
}

/// Explains why a checkpoint has only `count` cosignatures.
pub(super) fn describe_missing(
    count: usize,
    needed: usize,
    silent: &BTreeMap<String, Reason>,
) -> Reason {
    if silent.is_empty() {
        return reasons::awaiting_cosignatures(count, needed);
    }
    let witnesses = silent.iter().map(|(name, cause)| reasons::witness_not_cosigning(name, cause));
    reasons::cosignatures_missing(count, needed, witnesses.collect())
}

#[derive(Default)]
pub(super) struct SharedHealth(Mutex<Health>);

impl SharedHealth {
    pub(super) fn now(&self) -> Health {
        let mut health = self.update(|health| health.clone());
        health.trouble = health.trouble.or_else(|| health.write_error.clone());
        health
    }

    /// Records why the newest checkpoint can't be written, or that it was.
    pub(super) fn set_write_error(&self, reason: Option<Reason>) {
        self.update(|health| health.write_error = reason);
    }

    /// Records a round whose checkpoint of `size` entries gathered enough cosignatures.
    pub(super) fn succeeded(&self, size: u64) {
        self.update(|health| {
            health.succeeded = health.succeeded.saturating_add(1);
            if health.trouble.take().is_some() {
                tracing::info!(size, "checkpoints have enough cosignatures again");
            }
        });
    }

    pub(super) fn failed(&self, reason: &Reason) {
        self.update(|health| health.failed = health.failed.saturating_add(1));
        self.troubled(reason);
    }

    /// Records a problem that prevents rounds, or made one fail.
    pub(super) fn troubled(&self, reason: &Reason) {
        self.update(|health| {
            if health.trouble.as_ref() != Some(reason) {
                tracing::warn!(%reason, "no checkpoint has enough cosignatures");
            }
            health.trouble = Some(reason.clone());
        });
    }

    /// Prunes the witnesses that are no longer in the governance configuration.
    pub(super) fn retain_witnesses(&self, named: &BTreeSet<String>) {
        self.update(|health| {
            health.silent.retain(|name, _| named.contains(name));
            health.forks.retain(|name| named.contains(name));
            health.cosigned_at.retain(|name, _| named.contains(name));
            let size = |name| health.cosigned_size.get(name).copied().unwrap_or_default();
            health.cosigned_size = named.iter().map(|name| (name.clone(), size(name))).collect();
        });
    }

    pub(super) fn cosigned(&self, witness: &str, size: u64) {
        self.update(|health| {
            health.forks.remove(witness);
            health.silent.remove(witness);
            health.cosigned_at.insert(witness.to_owned(), SystemTime::now());
            let largest = health.cosigned_size.entry(witness.to_owned()).or_default();
            *largest = size.max(*largest);
        });
    }

    /// Records why a witness didn't cosign, and whether it has seen a different history of this
    /// log.
    pub(super) fn silent(&self, witness: &str, reason: &Reason, is_fork: bool) {
        self.update(|health| {
            health.silent.insert(witness.to_owned(), reason.clone());
            if is_fork {
                health.forks.insert(witness.to_owned());
            } else {
                health.forks.remove(witness);
            }
        });
    }

    fn update<T>(&self, change: impl FnOnce(&mut Health) -> T) -> T {
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hanging_witness_is_missing_before_its_request_times_out() {
        let health = SharedHealth::default();
        health.retain_witnesses(&["hanging", "never", "prompt"].map(String::from).into());
        health.cosigned("hanging", 6);
        health.cosigned("prompt", 7);
        assert_eq!(health.now().missing_witnesses(7).collect::<Vec<_>>(), ["hanging", "never"]);
    }
}
