//! Refresh and reshare of a FROST key: every participant gets a new share of the same key,
//! including at most one *joining* participant that has no share yet.
//!
//! The old shares become useless, unless an attacker holds `threshold` of them from the same
//! generation (epoch).
//!
//! Two protocols run concurrently:
//!
//! - *Refresh* (frost-core's `keys::refresh`): each participant deals shares of a polynomial whose
//!   constant term is zero, so every share changes but the key doesn't.
//! - *Repair* (frost-core's `keys::repairable`, ePrint 2017/1155): `threshold` existing
//!   participants, the *helpers*, compute the joining participant's share so that only that
//!   participant learns it. Each helper splits its Lagrange-weighted share into *deltas*, one per
//!   helper. The sum of the deltas that a helper receives is its *sigma*. Repair alone can't
//!   identify a cheater, so here the helpers also commit to their deltas.
//!
//! | round | broadcasts, recorded in the log | private messages |
//! |---|---|---|
//! | 1 | commitments to the refresh polynomial and, from helpers, to the deltas | deltas between helpers |
//! | 2 | | refresh shares and, from helpers to the joining participant, sigmas |
//!
//! The threshold always comes from the key, never from a message (CVE-2025-58359).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use frost_core::{
    Ciphersuite, Group, Identifier,
    keys::{
        KeyPackage, PublicKeyPackage, VerifyingShare,
        dkg::{round1, round2},
        refresh,
        repairable::{self, Delta, Sigma},
    },
};
use rand::rngs::OsRng;
use strongroom_chains::threshold::frost::identifier;
use strongroom_secrets::Secret;
use zeroize::Zeroizing;

use super::curve::{
    Point, decode_points, encode, evaluate_commitment, interpolate, interpolate_key,
    lagrange_coefficient, multiply_generator, scalar, to_point,
};
use super::{FrostShare, Suite};
use crate::threshold::{
    ByParticipant, CeremonyPlan, ExpectedSenders, Round, RoundError, RoundInput, RoundOutcome,
    RoundOutput,
};

/// One participant's state in a refresh or reshare.
pub(super) struct Resharing<C: Ciphersuite> {
    /// The plan, whose threshold has been checked against the key's.
    plan: CeremonyPlan,
    /// The public key package of the old shares.
    public: PublicKeyPackage<C>,
    /// This participant's old share. The joining participant has none.
    own: Option<KeyPackage<C>>,
    state: State<C>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Resharing<super::Taproot>: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// The state that a participant keeps while it waits for a round's messages.
enum State<C: Ciphersuite> {
    Round1 {
        secret: Box<round1::SecretPackage<C>>,
        broadcast: Vec<u8>,
        /// The delta that a helper keeps for itself.
        own_delta: Option<Delta<C>>,
    },
    Round2 {
        secret: Box<round2::SecretPackage<C>>,
        packages: BTreeMap<Identifier<C>, round1::Package<C>>,
        deltas: DeltaCommitments<C>,
    },
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    State<super::Taproot>: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Commitments to the deltas, by sending helper and then by receiving helper.
type DeltaCommitments<C> = BTreeMap<u16, BTreeMap<u16, Point<C>>>;

fn culprit(culprit: u16, reason: &str) -> RoundError {
    RoundError::Culprit { culprit, reason: reason.to_owned() }
}

/// Encodes the length of `first` (u32, big-endian), then `first`, then `rest`.
fn encode_pair(first: &[u8], rest: &[u8]) -> Vec<u8> {
    let length = u32::try_from(first.len()).unwrap_or(u32::MAX);
    [length.to_be_bytes().as_slice(), first, rest].concat()
}

fn decode_pair(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)
}

impl CeremonyPlan {
    /// Validates the participants and helpers against the key's threshold.
    fn check_resharing(&self, threshold: u16) -> Result<(), RoundError> {
        let invalid = |reason| Err(RoundError::Invalid(reason));
        if !self.participants.contains(&self.own_id) {
            return invalid("this signer isn't a participant");
        }
        if threshold < 2 || self.participants.len() < usize::from(threshold) {
            return invalid(
                "there must be at least `threshold` participants, and the threshold must be at least 2",
            );
        }
        let Some(joining) = self.joining else { return Ok(()) };
        if !self.participants.contains(&joining) {
            return invalid("the joining signer isn't a participant");
        }
        if self.helpers.len() != usize::from(threshold)
            || !self.helpers.is_subset(&self.participants)
            || self.helpers.contains(&joining)
        {
            return invalid("exactly `threshold` other participants must help the joining one");
        }
        Ok(())
    }

    fn is_helper(&self) -> bool {
        self.joining.is_some() && self.helpers.contains(&self.own_id)
    }

    fn other_helpers(&self) -> BTreeSet<u16> {
        self.helpers.iter().copied().filter(|id| *id != self.own_id).collect()
    }
}

impl<C: Suite> Round for Resharing<C> {
    fn expected_senders(&self) -> ExpectedSenders {
        let State::Round1 { own_delta, .. } = &self.state else {
            return ExpectedSenders {
                broadcasts: BTreeSet::new(),
                private_messages: self.plan.others(),
            };
        };
        let private_messages =
            if own_delta.is_some() { self.plan.other_helpers() } else { BTreeSet::new() };
        ExpectedSenders { broadcasts: self.plan.participants.clone(), private_messages }
    }

    fn finish(self: Box<Self>, received: &RoundInput<'_>) -> Result<RoundOutcome, RoundError> {
        self.expected_senders().check(received)?;
        let State::Round1 { broadcast, .. } = &self.state else {
            return self.finish_round2(received);
        };
        if received.broadcasts.get(&self.plan.own_id) != Some(broadcast) {
            return Err(RoundError::OwnMessageAltered);
        }
        self.finish_round1(received)
    }
}

impl<C: Suite> Resharing<C> {
    /// Validates the plan and returns round 1 with its messages. `own` is `None` only for the
    /// joining participant.
    pub(super) fn start(
        mut plan: CeremonyPlan,
        public: PublicKeyPackage<C>,
        own: Option<KeyPackage<C>>,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError> {
        if plan.helpers.is_empty() {
            // A participant with a restored scalar has its whole share, so a plain refresh
            // suffices.
            plan.joining = None;
        }
        let threshold =
            public.min_signers().ok_or(RoundError::Invalid("the key has no threshold"))?;
        if plan.threshold != threshold {
            return Err(RoundError::Invalid("the threshold of a key can't change"));
        }
        plan.check_resharing(threshold)?;
        if own.is_none() != (plan.joining == Some(plan.own_id)) {
            return Err(RoundError::Invalid(
                "every participant except the joining one must have a share",
            ));
        }
        if own.as_ref().is_some_and(|own| *own.min_signers() != threshold) {
            return Err(RoundError::Corrupt(
                "the share's threshold differs from the key's".to_owned(),
            ));
        }
        let count = plan.count();
        // Every participant commits to its refresh polynomial.
        let (secret, package) =
            refresh::refresh_dkg_part1::<C, _>(identifier(plan.own_id)?, count, threshold, OsRng)?;
        let package = package.serialize()?;
        let mut private_messages = ByParticipant::new();
        let mut commitments = Vec::new();
        let mut own_delta = None;
        // A helper splits its weighted share into deltas and commits to each, so that a wrong delta
        // identifies the cheater.
        if let (true, Some(joining), Some(own)) = (plan.is_helper(), plan.joining, &own) {
            let helpers =
                plan.helpers.iter().map(|id| identifier(*id)).collect::<Result<Vec<_>, _>>()?;
            let deltas = repairable::repair_share_part1::<C, _>(
                &helpers,
                own,
                &mut OsRng,
                identifier(joining)?,
            )?;
            for helper in &plan.helpers {
                let delta = deltas.get(&identifier(*helper)?).copied();
                let delta = delta.ok_or(RoundError::Invalid("there is no delta for a helper"))?;
                let bytes = Zeroizing::new(delta.serialize());
                commitments.extend(encode::<C>(&multiply_generator::<C>(&bytes)?)?);
                if *helper == plan.own_id {
                    own_delta = Some(delta);
                } else {
                    private_messages.insert(*helper, Secret::new(delta.serialize()));
                }
            }
        }
        let broadcast = encode_pair(&package, &commitments);
        let state =
            State::Round1 { secret: Box::new(secret), broadcast: broadcast.clone(), own_delta };
        let round = Box::new(Self { plan, public, own, state });
        Ok((round, RoundOutput { broadcast, private_messages }))
    }

    /// Decodes and verifies the round 1 broadcasts. Returns the other participants' refresh
    /// packages and the helpers' delta commitments.
    #[expect(clippy::type_complexity, reason = "two maps that the caller names")]
    fn read_broadcasts(
        &self,
        broadcasts: &ByParticipant<Vec<u8>>,
    ) -> Result<(BTreeMap<Identifier<C>, round1::Package<C>>, DeltaCommitments<C>), RoundError>
    {
        let mut packages = BTreeMap::new();
        let mut deltas = DeltaCommitments::<C>::new();
        for (sender, bytes) in broadcasts {
            let malformed = || RoundError::Malformed(*sender);
            let (package, rest) = decode_pair(bytes).ok_or_else(malformed)?;
            let package = round1::Package::<C>::deserialize(package).map_err(|_any| malformed())?;
            let coefficients = package.commitment().serialize().map_err(|_any| malformed())?;
            if coefficients.len().checked_add(1) != Some(usize::from(self.plan.threshold)) {
                return Err(culprit(
                    *sender,
                    "the degree of its polynomial doesn't match the key's threshold",
                ));
            }
            let is_helper = self.plan.joining.is_some() && self.plan.helpers.contains(sender);
            let points = decode_points::<C>(rest).ok_or_else(malformed)?;
            if points.len() != if is_helper { self.plan.helpers.len() } else { 0 } {
                return Err(malformed());
            }
            if is_helper {
                let points: BTreeMap<_, _> =
                    self.plan.helpers.iter().copied().zip(points).collect();
                self.check_deltas(*sender, &points)?;
                deltas.insert(*sender, points);
            }
            if *sender != self.plan.own_id {
                packages.insert(identifier(*sender)?, package);
            }
        }
        Ok((packages, deltas))
    }

    /// Verifies that a helper's committed deltas add up to its share times its Lagrange
    /// coefficient.
    fn check_deltas(
        &self,
        helper: u16,
        points: &BTreeMap<u16, Point<C>>,
    ) -> Result<(), RoundError> {
        let Some(joining) = self.plan.joining else { return Ok(()) };
        let share = verifying_share(&self.public, helper)?;
        let coefficient =
            lagrange_coefficient::<C>(&self.plan.helpers, helper, scalar::<C>(joining))?;
        let sum = points.values().fold(C::Group::identity(), |sum, point| sum + *point);
        if sum == share * coefficient {
            Ok(())
        } else {
            Err(culprit(helper, "its deltas don't match its share"))
        }
    }

    /// Verifies the round 1 messages, then deals the refresh shares and, as a helper, the sigma.
    fn finish_round1(mut self, received: &RoundInput<'_>) -> Result<RoundOutcome, RoundError> {
        let (packages, deltas) = self.read_broadcasts(received.broadcasts)?;
        let State::Round1 { secret, own_delta, .. } = self.state else {
            return Err(RoundError::Invalid("round 1 is over"));
        };
        let mut sigma = None;
        // A helper sums the deltas that it received. The sum hides each helper's share from the
        // joining participant.
        if let Some(own_delta) = own_delta {
            let mut received_deltas = vec![own_delta];
            for (sender, message) in received.private_messages {
                let delta = Delta::<C>::deserialize(message.expose())
                    .map_err(|_any| RoundError::Malformed(*sender))?;
                let point = multiply_generator::<C>(message.expose())?;
                if deltas.get(sender).and_then(|points| points.get(&self.plan.own_id))
                    != Some(&point)
                {
                    return Err(culprit(*sender, "its delta doesn't match its commitment"));
                }
                received_deltas.push(delta);
            }
            let sum = repairable::repair_share_part2::<C>(&received_deltas);
            sigma = Some(Zeroizing::new(sum.serialize()));
        }
        let (secret, shares) = refresh::refresh_dkg_part2::<C>(*secret, &packages)?;
        let mut private_messages = ByParticipant::new();
        for receiver in self.plan.others() {
            let share = shares.get(&identifier(receiver)?);
            let share =
                share.ok_or(RoundError::Invalid("there is no refresh share for a participant"))?;
            let share = Zeroizing::new(share.serialize()?);
            let sigma = sigma
                .as_deref()
                .map(Vec::as_slice)
                .filter(|_| self.plan.joining == Some(receiver))
                .unwrap_or_default();
            private_messages.insert(receiver, Secret::new(encode_pair(&share, sigma)));
        }
        self.state = State::Round2 { secret: Box::new(secret), packages, deltas };
        let output = RoundOutput { broadcast: Vec::new(), private_messages };
        Ok(RoundOutcome::Continue(Box::new(self), output))
    }

    /// Verifies the refresh shares and sigmas against their commitments, and computes the new
    /// share.
    fn finish_round2(self, received: &RoundInput<'_>) -> Result<RoundOutcome, RoundError> {
        let State::Round2 { secret, packages, deltas } = self.state else {
            return Err(RoundError::Invalid("round 1 is not over"));
        };
        let plan = self.plan;
        let mut shares = BTreeMap::new();
        let mut sigmas = Vec::new();
        for (sender, message) in received.private_messages {
            let malformed = || RoundError::Malformed(*sender);
            let (share, rest) = decode_pair(message.expose()).ok_or_else(malformed)?;
            let share = round2::Package::<C>::deserialize(share).map_err(|_any| malformed())?;
            let point = to_point(&VerifyingShare::<C>::from(*share.signing_share()))?;
            let package = packages.get(&identifier(*sender)?).ok_or_else(malformed)?;
            if point != evaluate_commitment(package, plan.own_id)? {
                return Err(culprit(*sender, "its refresh share doesn't match its commitment"));
            }
            shares.insert(identifier(*sender)?, share);
            if plan.joining == Some(plan.own_id) && plan.helpers.contains(sender) {
                let sigma = Sigma::<C>::deserialize(rest).map_err(|_any| malformed())?;
                let received_deltas = deltas.values().filter_map(|points| points.get(sender));
                let sum = received_deltas.fold(C::Group::identity(), |sum, point| sum + *point);
                if sum != multiply_generator::<C>(rest)? {
                    return Err(culprit(
                        *sender,
                        "its sigma isn't the sum of the deltas that it received",
                    ));
                }
                sigmas.push(sigma);
            } else if !rest.is_empty() {
                return Err(malformed());
            }
        }
        // The refresh needs an old share for every participant, so first give the joining one the
        // share that it would have had.
        let public = add_joining(&self.public, &plan)?;
        // Only the joining participant has no share. It recovers one from the sigmas.
        let own = match self.own {
            Some(own) => own,
            None => {
                repairable::repair_share_part3::<C>(&sigmas, identifier(plan.own_id)?, &public)?
            }
        };
        if to_point(own.verifying_share())? != verifying_share(&public, plan.own_id)? {
            return Err(RoundError::Corrupt(
                "the share doesn't match its verifying share".to_owned(),
            ));
        }
        let (key_package, new_public) =
            refresh::refresh_dkg_shares::<C>(&secret, &packages, &shares, public, own)?;
        check_key(&new_public, &self.public, &plan)?;
        Ok(RoundOutcome::NewShare(Arc::new(FrostShare::new(plan.own_id, key_package, new_public)?)))
    }
}

/// Verifies that the public key and threshold are unchanged, and that the first `threshold` new
/// verifying shares interpolate to that key.
fn check_key<C: Ciphersuite>(
    new: &PublicKeyPackage<C>,
    old: &PublicKeyPackage<C>,
    plan: &CeremonyPlan,
) -> Result<(), RoundError> {
    let signers = plan.participants.iter().take(usize::from(plan.threshold));
    let shares = signers.map(|id| Ok((*id, verifying_share(new, *id)?)));
    let key = interpolate_key::<C>(&shares.collect::<Result<BTreeMap<_, _>, RoundError>>()?)?;
    let expected = old.verifying_key().serialize()?;
    if encode::<C>(&key)? == expected
        && new.verifying_key() == old.verifying_key()
        && new.min_signers() == old.min_signers()
        && new.verifying_shares().len() == plan.participants.len()
    {
        return Ok(());
    }
    Err(RoundError::Failed("the new shares belong to another key".to_owned()))
}

/// Returns the old package with the joining participant's verifying share added, interpolated from
/// those of the helpers.
fn add_joining<C: Ciphersuite>(
    public: &PublicKeyPackage<C>,
    plan: &CeremonyPlan,
) -> Result<PublicKeyPackage<C>, RoundError> {
    let Some(joining) = plan.joining else { return Ok(public.clone()) };
    let shares = plan.helpers.iter().map(|id| Ok((*id, verifying_share(public, *id)?)));
    let shares = shares.collect::<Result<BTreeMap<_, _>, RoundError>>()?;
    let share = encode::<C>(&interpolate::<C>(&shares, scalar::<C>(joining))?)?;
    let share = VerifyingShare::deserialize(&share)?;
    let mut verifying_shares = public.verifying_shares().clone();
    verifying_shares.insert(identifier(joining)?, share);
    Ok(PublicKeyPackage::new(verifying_shares, *public.verifying_key(), public.min_signers()))
}

fn verifying_share<C: Ciphersuite>(
    public: &PublicKeyPackage<C>,
    participant: u16,
) -> Result<Point<C>, RoundError> {
    let share = public.verifying_shares().get(&identifier(participant)?);
    to_point(share.ok_or(RoundError::Invalid("a participant has no verifying share"))?)
}
