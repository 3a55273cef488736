//! A wallet's tier. Nobody has to believe it: the log shows who has a part in the wallet's key, and a
//! colder tier than these participants allow is refused.

use crate::{
    ErrorCode, KeyId, Refusal, SignerId, State,
    governance::ActiveGovernance,
    key::{ActiveKey, Ceremony, Key, KeyRequest},
    text::named_enum,
};
use std::collections::BTreeSet;

named_enum! {
    /// How far a wallet's key is from networks, from the warmest to the coldest.
    pub enum Tier {
        /// Connected signers sign as soon as the quorum has approved.
        Hot = "hot",
        /// Neither the participants of hot wallets' keys nor devices that don't read the log can sign alone.
        Warm = "warm",
        /// Neither connected hosts nor devices that don't read the log can sign alone.
        Cold = "cold",
    }
}

/// How many participants of each kind a key has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ParticipantCounts {
    /// How many signatures the key needs.
    pub needed: usize,
    pub all: usize,
    /// Signers with a network connection.
    pub connected: usize,
    /// Cosigners that don't read the log, such as hardware wallets.
    pub blind: usize,
    /// Signers that also hold the key of a hot wallet.
    pub also_hot: usize,
}

impl ParticipantCounts {
    /// `hot` are all signers that hold the key of a hot wallet.
    pub fn new(
        governance: &ActiveGovernance,
        needed: u16,
        blind: usize,
        signers: &BTreeSet<SignerId>,
        hot: &BTreeSet<SignerId>,
    ) -> Self {
        let offline = signers.iter().filter(|signer| governance.is_offline(**signer)).count();
        Self {
            needed: needed.into(),
            all: signers.len().saturating_add(blind),
            connected: signers.len().saturating_sub(offline),
            blind,
            also_hot: signers.intersection(hot).count(),
        }
    }

    /// The coldest tier that a wallet with this key may have.
    pub(crate) const fn coldest(&self) -> Tier {
        let Self { needed, connected, blind, also_hot, all: _ } = *self;
        // Devices that don't read the log can't know whether a quorum has approved a payment.
        if blind >= needed {
            Tier::Hot
        } else if connected < needed {
            Tier::Cold
        } else if also_hot < needed {
            Tier::Warm
        } else {
            Tier::Hot
        }
    }

    /// Refuses a colder tier than the participants allow, and says who would have to change.
    pub fn check(&self, tier: Tier) -> Result<(), Refusal> {
        if tier <= self.coldest() {
            return Ok(());
        }
        let Self { needed, all, connected, blind, also_hot } = *self;
        let (count, what, remedy) = if blind >= needed {
            (blind, "don't read the log", "replace one of them by a signer")
        } else if tier == Tier::Cold {
            (connected, "are connected", "make one of them an offline signer")
        } else {
            (also_hot, "also hold the key of a hot wallet", "give one of them no hot key")
        };
        let reason = format!(
            "the wallet can't be {}: {count} of {all} participants {what}, and {needed} signatures \
             are enough: {remedy}",
            tier.name()
        );
        ErrorCode::WalletTier.refuse(reason)
    }

    /// How many witnesses any two checkpoints must have in common before this key is used
    /// (decision 0055). To be paid on two histories, an attacker needs so many malicious witnesses,
    /// besides malicious offline participants, that together they could sign anyway.
    pub fn overlap(&self, witnesses: usize) -> usize {
        let Self { needed, all, connected, blind, also_hot: _ } = *self;
        let connected_or_blind = connected.saturating_add(blind);
        if connected_or_blind == all {
            // There are no offline signers. If all witnesses are malicious, then so are all signers,
            // and nobody else reads the log.
            return needed.min(witnesses);
        }
        // An honest signer signs on one history only, so two histories take `2 * needed - all` malicious
        // participants. Of these, connected ones can be the malicious witnesses themselves, and blind ones
        // needn't be malicious. So witnesses must make up for both.
        all.saturating_sub(needed).saturating_add(connected_or_blind).clamp(1, needed.max(1))
    }
}

impl ActiveKey {
    /// Its participants, and those that a change under way gives new shares.
    pub(crate) fn all_signers(&self) -> BTreeSet<SignerId> {
        let next = self.change.iter().flat_map(|change| change.participants.values());
        self.participants.values().chain(next).copied().collect()
    }
}

impl State {
    /// How many witnesses any two checkpoints must have in common before signers use this key.
    /// [`ActiveGovernance::cosignatures`] turns it into a number of cosignatures. For a key that nobody can
    /// use, no checkpoint is enough.
    pub fn overlap(&self, key: KeyId) -> u16 {
        let Ok(governance) = self.governance.in_force() else { return u16::MAX };
        let (needed, signers, blind) = match self.key(key) {
            Key::Requested(KeyRequest { plan, cosigners, .. })
            | Key::Ceremony(Ceremony { plan, cosigners, .. }) => {
                (plan.threshold, plan.participants.iter().copied().collect(), cosigners)
            }
            Key::Active(active) | Key::Quarantined(active) => {
                (active.plan.threshold, active.all_signers(), &active.cosigners)
            }
            Key::Unknown | Key::Failed => return u16::MAX,
        };
        // The overlap doesn't depend on which signers are hot.
        let participants =
            ParticipantCounts::new(governance, needed, blind.len(), &signers, &BTreeSet::new());
        u16::try_from(participants.overlap(governance.witnesses())).unwrap_or(u16::MAX)
    }
}

#[cfg(test)]
#[expect(clippy::arithmetic_side_effects, reason = "tests: their numbers are small")]
mod tests;
