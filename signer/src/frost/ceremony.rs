//! The two rounds of FROST's distributed key generation (DKG), wrapping frost-core's `keys::dkg`.
//!
//! Each participant picks a random polynomial and broadcasts a commitment to it in round 1. In
//! round 2, it privately sends each other participant that participant's evaluation of the
//! polynomial. The evaluations for a participant add up to its share. For new shares of an existing
//! key, see `reshare.rs`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use frost_core::{
    Identifier,
    keys::dkg::{self, round1, round2},
};
use rand::rngs::OsRng;
use strongroom_chains::threshold::frost::{explain, identifier};
use strongroom_secrets::Secret;

use super::{FrostShare, Suite};
use crate::threshold::{
    ByParticipant, CeremonyPlan, ExpectedSenders, Round, RoundError, RoundInput, RoundOutcome,
    RoundOutput,
};

/// A participant's DKG state while it waits for the messages of a round.
pub(super) enum Ceremony<C: Suite> {
    Round1 {
        plan: CeremonyPlan,
        secret: Box<round1::SecretPackage<C>>,
        /// This participant's own broadcast, which must come back unchanged.
        broadcast: Vec<u8>,
    },
    Round2 {
        plan: CeremonyPlan,
        secret: Box<round2::SecretPackage<C>>,
        /// The other participants' round 1 commitments.
        packages: BTreeMap<Identifier<C>, round1::Package<C>>,
    },
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Ceremony<super::Taproot>: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Converts a library error, blaming the participant that provably caused it, if any.
fn blame<C: Suite>(plan: &CeremonyPlan, error: &frost_core::Error<C>) -> RoundError {
    explain(&plan.participants, error).into()
}

impl<C: Suite> Ceremony<C> {
    /// Starts the DKG and returns round 1 with this participant's commitment.
    pub(super) fn generate(
        plan: &CeremonyPlan,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError> {
        plan.check_without_gaps()?;
        let count = plan.count();
        let (secret, package) =
            dkg::part1::<C, _>(identifier(plan.own_id)?, count, plan.threshold, OsRng)
                .map_err(|error| blame(plan, &error))?;
        let broadcast = package.serialize().map_err(|error| blame(plan, &error))?;
        let round = Self::Round1 {
            plan: plan.clone(),
            secret: Box::new(secret),
            broadcast: broadcast.clone(),
        };
        Ok((Box::new(round), RoundOutput { broadcast, private_messages: ByParticipant::new() }))
    }
}

impl<C: Suite> Round for Ceremony<C> {
    fn expected_senders(&self) -> ExpectedSenders {
        match self {
            Self::Round1 { plan, .. } => ExpectedSenders {
                broadcasts: plan.participants.clone(),
                private_messages: BTreeSet::new(),
            },
            Self::Round2 { plan, .. } => {
                ExpectedSenders { broadcasts: BTreeSet::new(), private_messages: plan.others() }
            }
        }
    }

    fn finish(self: Box<Self>, received: &RoundInput<'_>) -> Result<RoundOutcome, RoundError> {
        self.expected_senders().check(received)?;
        match *self {
            Self::Round1 { plan, secret, broadcast } => {
                if received.broadcasts.get(&plan.own_id) != Some(&broadcast) {
                    return Err(RoundError::OwnMessageAltered);
                }
                deal(plan, *secret, received)
            }
            Self::Round2 { plan, secret, packages } => {
                let mut shares = BTreeMap::new();
                for (sender, message) in received.private_messages {
                    let share = round2::Package::deserialize(message.expose());
                    let share = share.map_err(|_any| RoundError::Malformed(*sender))?;
                    shares.insert(identifier(*sender)?, share);
                }
                let (key_package, public) = dkg::part3(&secret, &packages, &shares)
                    .map_err(|error| blame(&plan, &error))?;
                let share = FrostShare::new(plan.own_id, key_package, public)?;
                Ok(RoundOutcome::NewShare(Arc::new(share)))
            }
        }
    }
}

/// Finishes round 1. All commitments are now published, so this participant can deal each of the
/// others its secret share.
fn deal<C: Suite>(
    plan: CeremonyPlan,
    secret: round1::SecretPackage<C>,
    received: &RoundInput<'_>,
) -> Result<RoundOutcome, RoundError> {
    let mut packages = BTreeMap::new();
    for (sender, bytes) in received.broadcasts.iter().filter(|(sender, _)| **sender != plan.own_id)
    {
        let package = round1::Package::deserialize(bytes);
        let package = package.map_err(|_any| RoundError::Malformed(*sender))?;
        packages.insert(identifier(*sender)?, package);
    }
    let (secret, shares) = dkg::part2(secret, &packages).map_err(|error| blame(&plan, &error))?;
    let mut private_messages = ByParticipant::new();
    for receiver in plan.others() {
        let share = shares.get(&identifier(receiver)?);
        let share = share.ok_or(RoundError::Invalid("there is no share for a participant"))?;
        let bytes = share.serialize().map_err(|error| blame(&plan, &error))?;
        private_messages.insert(receiver, Secret::new(bytes));
    }
    let next = Ceremony::Round2 { plan, secret: Box::new(secret), packages };
    Ok(RoundOutcome::Continue(
        Box::new(next),
        RoundOutput { broadcast: Vec::new(), private_messages },
    ))
}
