//! The times that offline signers need, because custodians visit them only now and then.

use super::Policy;
use crate::wallet::Tier;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OfflineSessionLimits {
    /// How old an offline signer's copy of the log may be when it uses a key, counted from the
    /// cosignatures. A freeze can be hidden from it for that long.
    pub max_age_s: u64,
    /// The longest time that a transfer out of a cold wallet may stay open.
    pub transfer_lifetime_s: u64,
}

impl OfflineSessionLimits {
    /// For policies that don't say anything else: a day and 14 days.
    pub const USUAL: Self = Self { max_age_s: 86_400, transfer_lifetime_s: 1_209_600 };
}

impl Policy {
    pub fn offline_sessions(&self) -> OfflineSessionLimits {
        self.offline_sessions.unwrap_or(OfflineSessionLimits::USUAL)
    }

    /// Returns the longest time that a transfer out of a wallet of this tier may stay open.
    pub fn transfer_lifetime_s(&self, tier: Tier) -> u64 {
        match tier {
            Tier::Hot | Tier::Warm => self.proposal_lifetime_s,
            Tier::Cold => self.offline_sessions().transfer_lifetime_s,
        }
    }
}
