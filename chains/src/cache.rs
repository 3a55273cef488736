//! A bounded, thread-safe memoization cache for derived public keys.
//!
//! Processing one transfer derives the same two or three keys about ten times.

use std::{
    collections::BTreeMap,
    sync::{PoisonError, RwLock},
};

/// Bounds the cache to about 4 MB, at up to 250 bytes per entry. A full cache is cleared.
const MAX_ENTRIES: usize = 16_384;

/// Memoizes a deterministic derivation.
pub(crate) struct Cache<K, V>(RwLock<BTreeMap<K, V>>);

impl<K: Ord, V: Copy> Cache<K, V> {
    pub(crate) const fn new() -> Self {
        Self(RwLock::new(BTreeMap::new()))
    }

    /// Returns the cached value for `key`, calling `derive` on a miss. Errors are not cached.
    pub(crate) fn get<E>(&self, key: K, derive: impl FnOnce() -> Result<V, E>) -> Result<V, E> {
        // Poisoning is harmless: a panic in another thread can't leave a partial entry.
        let cached = self.0.read().unwrap_or_else(PoisonError::into_inner).get(&key).copied();
        if let Some(cached) = cached {
            return Ok(cached);
        }
        let derived = derive()?;
        let mut entries = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if entries.len() >= MAX_ENTRIES {
            entries.clear();
        }
        entries.insert(key, derived);
        Ok(derived)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_derived_once_and_an_error_is_not_remembered() {
        let cache: Cache<u8, u8> = Cache::new();
        assert_eq!(cache.get(1, || Err("no")), Err("no"));
        assert_eq!(cache.get(1, || Ok::<u8, &str>(2)), Ok(2));
        assert_eq!(cache.get(1, || Err("not asked")), Ok(2));
    }
}
