//! A participant's starting state in a DKLs23 ceremony, and share repair for a joining participant.
//!
//! `ceremony.rs` uses this in round 1. An *epoch* is one generation of a key's shares; each refresh
//! or reshare starts a new one. A participant without a share joins in one of two ways:
//!
//! - Usually, at least `threshold` existing participants (the *helpers*) each send it a *term*, and
//!   the terms add up to its share.
//! - If its secret scalar was restored from a backup, it needs no helpers, only the non-secret
//!   [`Common`] data that all participants hold.

use std::collections::BTreeSet;

use dkls23_secp256k1::{
    Party,
    protocols::{PartyIndex, derivation::DerivData, repair::repair_assemble},
    utilities::zero_shares::ZeroShare,
};
use k256_of_dkls23::Scalar;
use strongroom_secrets::Secret;

use super::{
    DklsPublic, DklsShare,
    abort::explain_repair,
    public::{index, parameters},
    share::restored_scalar,
    wire::{Common, JoinerData},
};
use crate::threshold::{ByParticipant, CeremonyInput, CeremonyPlan, RoundError};

/// The key material that a participant brings to a ceremony.
pub(super) enum StartingShare {
    /// None: the ceremony is a DKG for a new key.
    New,
    /// A complete share of the previous epoch.
    Participant { party: Box<Party>, public: DklsPublic },
    /// A secret scalar restored from a backup. The other participants send [`Common`] in round 1.
    Restored { party: Box<Party>, public: DklsPublic },
    /// No share yet. The helpers send their terms in round 1.
    Joining { party: Box<Party>, public: DklsPublic, helpers: BTreeSet<u16> },
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    StartingShare: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl StartingShare {
    /// Builds the starting state, verifying that `input` fits this participant's role in `plan`.
    pub(super) fn from_input(
        input: &CeremonyInput<'_>,
        plan: &CeremonyPlan,
    ) -> Result<Self, RoundError> {
        // The library requires consecutive participant numbers.
        plan.check_without_gaps()?;
        check_repair(plan)?;
        let helpers = &plan.helpers;
        let is_joiner = plan.joining == Some(plan.own_id);
        match input {
            CeremonyInput::Share(bytes) if !is_joiner => {
                let share = DklsShare::from_bytes(bytes)?;
                if share.party_number() != plan.own_id {
                    return Err(RoundError::Invalid("the share belongs to another participant"));
                }
                let public = resized(share.public(), plan)?;
                let mut party = share.party().clone();
                party.parameters = parameters(plan.threshold, plan.count())?;
                Ok(Self::Participant { party: Box::new(party), public })
            }
            CeremonyInput::Restored { public_key_package, signing_share }
                if is_joiner && helpers.is_empty() =>
            {
                let public = resized(&DklsPublic::from_bytes(public_key_package)?, plan)?;
                let party = Box::new(party_with_scalar(&public, plan, signing_share)?);
                Ok(Self::Restored { party, public })
            }
            CeremonyInput::Joining { public_key_package } if is_joiner && !helpers.is_empty() => {
                let public = resized(&DklsPublic::from_bytes(public_key_package)?, plan)?;
                let party = Box::new(party_without_share(&public, plan)?);
                Ok(Self::Joining { party, public, helpers: helpers.clone() })
            }
            CeremonyInput::NewKey => Ok(Self::New),
            CeremonyInput::Share(_) => {
                Err(RoundError::Invalid("the joining participant has a share"))
            }
            CeremonyInput::Restored { .. } => {
                Err(RoundError::Invalid("the plan doesn't restore this participant's scalar"))
            }
            CeremonyInput::Joining { .. } => Err(RoundError::Invalid(
                "the plan doesn't have helpers repair this participant's share",
            )),
        }
    }

    /// Returns the repair data to send to `receiver` in round 1.
    ///
    /// Only the joining participant receives any: a term from each helper or, if its scalar was
    /// restored from a backup, the [`Common`] data.
    pub(super) fn data_for(
        &self,
        plan: &CeremonyPlan,
        receiver: u16,
    ) -> Result<JoinerData, RoundError> {
        let Self::Participant { party, .. } = self else { return Ok(JoinerData::Nothing) };
        if plan.joining != Some(receiver) {
            return Ok(JoinerData::Nothing);
        }
        if plan.helpers.is_empty() {
            let session_id = party.session_id.clone();
            let chain_code = party.derivation_data.chain_code;
            return Ok(JoinerData::Common(Common { session_id, chain_code }));
        }
        if !plan.helpers.contains(&plan.own_id) {
            return Ok(JoinerData::Nothing);
        }
        let helpers: Result<Vec<PartyIndex>, _> = plan.helpers.iter().copied().map(index).collect();
        // The terms only add up to the share if all helpers use the same ceremony ID.
        let term = party.repair_term(&helpers?, index(receiver)?, &plan.id);
        term.map(JoinerData::Term).map_err(explain_repair)
    }

    /// Completes the joining participant's share from the repair data received in round 1. For any
    /// other participant, only verifies that no repair data was sent.
    pub(super) fn completed(
        self,
        me: u16,
        joiner_data: ByParticipant<JoinerData>,
    ) -> Result<Self, RoundError> {
        let (public, helpers) = match self {
            Self::Joining { public, helpers, .. } => (public, helpers),
            Self::Restored { party, public } => return add_common(*party, public, joiner_data),
            // Only a joining participant expects repair data.
            Self::New | Self::Participant { .. } => {
                let unexpected =
                    joiner_data.iter().find(|(_, data)| !matches!(data, JoinerData::Nothing));
                return match unexpected {
                    None => Ok(self),
                    Some((sender, _)) => Err(plan_mismatch(*sender)),
                };
            }
        };
        let mut terms = ByParticipant::new();
        for (sender, data) in joiner_data {
            match data {
                JoinerData::Term(term) => drop(terms.insert(sender, term)),
                JoinerData::Nothing => {}
                JoinerData::Common(_) => return Err(plan_mismatch(sender)),
            }
        }
        // The sum is only correct with exactly one term per helper, addressed to this participant.
        for (sender, term) in &terms {
            if term.helper != index(*sender)? || term.target != index(me)? {
                return Err(plan_mismatch(*sender));
            }
        }
        if let Some(non_helper) = terms.keys().find(|sender| !helpers.contains(sender)) {
            return Err(plan_mismatch(*non_helper));
        }
        if let Some(silent) = helpers.iter().find(|helper| !terms.contains_key(helper)) {
            return Err(plan_mismatch(*silent));
        }
        let terms: Vec<_> = terms.into_values().collect();
        let party = repair_assemble(public.package(), index(me)?, &terms, |_| String::new())
            .map_err(explain_repair)?;
        Ok(Self::Participant { party: Box::new(party), public })
    }
}

/// Verifies that the joining participant is in the plan and has either no helpers (a restore) or at
/// least `threshold` other participants as helpers.
fn check_repair(plan: &CeremonyPlan) -> Result<(), RoundError> {
    let Some(joiner) = plan.joining else { return Ok(()) };
    let CeremonyPlan { participants, helpers, .. } = plan;
    if !participants.contains(&joiner) {
        return Err(RoundError::Invalid("the joining signer isn't a participant"));
    }
    let enough = helpers.is_empty() || helpers.len() >= usize::from(plan.threshold);
    if helpers.contains(&joiner) || !helpers.is_subset(participants) || !enough {
        let reason = "at least `threshold` other participants must help the joining one";
        return Err(RoundError::Invalid(reason));
    }
    Ok(())
}

/// Returns the error for repair data that doesn't fit this participant's plan.
///
/// It blames no culprit, because a round 1 message may predate a log rollback, when the same epoch
/// had a different joining participant or different helpers.
fn plan_mismatch(sender: u16) -> RoundError {
    RoundError::Failed(format!(
        "participant {sender} has another plan for the joining participant and its helpers: \
        retry the reshare"
    ))
}

/// Resizes the public data to the plan's participant count. Participants are added or removed at
/// the end, because their numbers must stay consecutive.
fn resized(public: &DklsPublic, plan: &CeremonyPlan) -> Result<DklsPublic, RoundError> {
    if public.threshold() != plan.threshold {
        return Err(RoundError::Invalid("the threshold of a key can't change"));
    }
    public.resized(plan.count())
}

/// Completes a restored share with the [`Common`] data sent by the other participants.
///
/// If they disagree, the ceremony fails without a culprit, because there is no way to tell which of
/// them is wrong.
fn add_common(
    mut party: Party,
    public: DklsPublic,
    joiner_data: ByParticipant<JoinerData>,
) -> Result<StartingShare, RoundError> {
    let mut agreed: Option<Common> = None;
    for (sender, data) in joiner_data {
        let JoinerData::Common(common) = data else { return Err(plan_mismatch(sender)) };
        if agreed.as_ref().is_some_and(|agreed| *agreed != common) {
            let reason = "the participants sent conflicting data for the same epoch".to_owned();
            return Err(RoundError::Failed(reason));
        }
        agreed = Some(common);
    }
    let Some(Common { session_id, chain_code }) = agreed else {
        return Err(RoundError::Invalid("no participant sent the data for the restored share"));
    };
    party.session_id = session_id;
    party.derivation_data.chain_code = chain_code;
    Ok(StartingShare::Participant { party: Box::new(party), public })
}

/// Builds a party that holds only the restored scalar. The ceremony regenerates the rest.
fn party_with_scalar(
    public: &DklsPublic,
    plan: &CeremonyPlan,
    secret: &Secret,
) -> Result<Party, RoundError> {
    let scalar = restored_scalar(public, plan.own_id, secret)?;
    let mut party = party_without_share(public, plan)?;
    party.poly_point = *scalar;
    party.derivation_data.poly_point = *scalar;
    Ok(party)
}

/// Builds a placeholder party that has the public key but no secret state.
fn party_without_share(public: &DklsPublic, plan: &CeremonyPlan) -> Result<Party, RoundError> {
    let pk = *public.package().verifying_key();
    Ok(Party {
        parameters: parameters(plan.threshold, plan.count())?,
        party_index: index(plan.own_id)?,
        session_id: Vec::new(),
        poly_point: Scalar::ZERO,
        pk,
        zero_share: ZeroShare::initialize(Vec::new()),
        mul_senders: std::collections::BTreeMap::new(),
        mul_receivers: std::collections::BTreeMap::new(),
        derivation_data: DerivData {
            depth: 0,
            child_number: 0,
            parent_fingerprint: [0; 4],
            poly_point: Scalar::ZERO,
            pk,
            chain_code: [0; 32],
        },
        // Unused.
        address: String::new(),
    })
}
