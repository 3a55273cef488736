//! Limits the concurrent use of a resource, such as in-flight requests. A single caller can hold at
//! most a quarter of the slots, so that it can't lock the others out.

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use ipnet::IpNet;
use strongroom_domain::UserId;

use crate::{
    caller::{Caller, Credential},
    failure::ApiError,
};

/// The party whose quota a slot counts against.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum SlotOwner {
    /// A user or a service account, with all of its tokens and sessions.
    Caller(UserId),
    /// A user's sessions without a passkey. They must not use up the user's own quota, because a
    /// compromised identity provider can open them.
    Guest(UserId),
    /// An unauthenticated caller, identified by its IP range.
    Stranger(IpNet),
}

impl From<&Caller> for SlotOwner {
    fn from(caller: &Caller) -> Self {
        if matches!(caller.via, Credential::Guest) {
            Self::Guest(caller.user)
        } else {
            Self::Caller(caller.user)
        }
    }
}

#[derive(Clone)]
pub(crate) struct ConcurrencyLimiter(Arc<Shared>);

struct Shared {
    count: usize,
    /// The error message for when all slots are taken.
    full_error: &'static str,
    taken: Mutex<Taken>,
}

#[derive(Default)]
struct Taken {
    total: usize,
    by_owner: HashMap<SlotOwner, usize>,
}

/// A slot that is in use. Dropping it frees the slot.
pub(crate) struct Slot {
    limiter: ConcurrencyLimiter,
    owner: SlotOwner,
}

impl ConcurrencyLimiter {
    pub(crate) fn new(count: usize, full_error: &'static str) -> Self {
        Self(Arc::new(Shared { count, full_error, taken: Mutex::default() }))
    }

    /// Fails if all slots are taken.
    pub(crate) fn require_free_slot(&self) -> Result<(), ApiError> {
        self.require(&self.taken())
    }

    /// Takes a slot. Fails if all slots are taken, or if the owner already holds a quarter of them.
    pub(crate) fn take(&self, owner: SlotOwner) -> Result<Slot, ApiError> {
        let mut taken = self.taken();
        self.require(&taken)?;
        self.add(&mut taken, owner)
    }

    /// Takes a slot even if all are taken, because users must always be able to stop transfers.
    /// Fails only if the owner already holds a quarter of them.
    pub(crate) fn take_with_priority(&self, owner: SlotOwner) -> Result<Slot, ApiError> {
        self.add(&mut self.taken(), owner)
    }

    fn require(&self, taken: &Taken) -> Result<(), ApiError> {
        if taken.total < self.0.count {
            return Ok(());
        }
        Err(ApiError::Unavailable(self.0.full_error.to_owned()))
    }

    fn add(&self, taken: &mut Taken, owner: SlotOwner) -> Result<Slot, ApiError> {
        let own = taken.by_owner.entry(owner).or_default();
        // Guests get a smaller share, because one attacker can open guest sessions for many users.
        let share =
            if matches!(owner, SlotOwner::Guest(_)) { self.0.count / 32 } else { self.0.count / 4 };
        if *own >= share.max(1) {
            return Err(ApiError::TooMany);
        }
        *own = own.saturating_add(1);
        taken.total = taken.total.saturating_add(1);
        Ok(Slot { limiter: self.clone(), owner })
    }

    fn taken(&self) -> MutexGuard<'_, Taken> {
        // Poisoning is harmless: nothing can panic between the updates of the two counts.
        self.0.taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut taken = self.limiter.taken();
        taken.total = taken.total.saturating_sub(1);
        if let Entry::Occupied(mut own) = taken.by_owner.entry(self.owner) {
            *own.get_mut() = own.get().saturating_sub(1);
            if *own.get() == 0 {
                own.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stranger(address: &str) -> SlotOwner {
        SlotOwner::Stranger(address.parse().unwrap())
    }

    #[test]
    fn one_owner_gets_at_most_a_quarter_of_the_slots() {
        let limiter = ConcurrencyLimiter::new(8, "all are taken");
        let first = stranger("192.0.2.1/32");
        let second = stranger("192.0.2.2/32");
        let held = [limiter.take(first), limiter.take(first)];
        assert!(matches!(limiter.take(first), Err(ApiError::TooMany)));
        assert!(limiter.take(second).is_ok());
        drop(held);
        assert!(limiter.take(first).is_ok());
    }

    #[test]
    fn a_guest_gets_few_slots_and_none_of_its_users() {
        let limiter = ConcurrencyLimiter::new(32, "all are taken");
        let user = UserId(uuid::Uuid::nil());
        let _guest = limiter.take(SlotOwner::Guest(user)).unwrap();
        assert!(matches!(limiter.take(SlotOwner::Guest(user)), Err(ApiError::TooMany)));
        let own: Result<Vec<_>, _> =
            (0..8).map(|_| limiter.take(SlotOwner::Caller(user))).collect();
        assert!(own.is_ok());
    }

    #[test]
    fn if_all_slots_are_taken_only_requests_with_priority_get_one() {
        let limiter = ConcurrencyLimiter::new(1, "all are taken");
        let first = stranger("192.0.2.1/32");
        let second = stranger("192.0.2.2/32");
        let held = limiter.take(first);
        assert!(matches!(limiter.take(second), Err(ApiError::Unavailable(_))));
        assert!(limiter.take_with_priority(second).is_ok());
        assert!(matches!(limiter.take_with_priority(first), Err(ApiError::TooMany)));
        drop(held);
        assert!(limiter.take(second).is_ok());
    }
}
