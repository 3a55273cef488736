//! Rules for signers, and for the life of a key from its ceremony to its retirement.

pub(crate) mod ceremony;
pub(crate) mod key_backup;
pub(crate) mod key_change;
pub(crate) mod rotation;
pub(crate) mod signers;
pub(crate) mod tiers;
