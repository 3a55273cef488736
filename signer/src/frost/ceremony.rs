//! The rounds of a distributed key generation (frost-core's `keys::dkg`).
//!
//! To generate a key, each participant chooses a random polynomial, and commits to it in round 1. In
//! round 2 it gives each other participant a point of it. The sum of the points that a participant
//! gets is its share.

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

pub(super) enum Ceremony<C: Suite> {
    Round1 {
        plan: CeremonyPlan,
        secret: Box<round1::SecretPackage<C>>,
        broadcast: Vec<u8>,
    },
    Round2 {
        plan: CeremonyPlan,
        secret: Box<round2::SecretPackage<C>>,
        packages: BTreeMap<Identifier<C>, round1::Package<C>>,
    },
}

/// Converts an error of the library. Names the participant that caused it, if there is proof.
fn blame<C: Suite>(plan: &CeremonyPlan, error: &frost_core::Error<C>) -> RoundError {
    explain(&plan.participants, error).into()
}

impl<C: Suite> Ceremony<C> {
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

/// Finishes round 1: gives each other participant its part, because all have published their
/// commitments.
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
