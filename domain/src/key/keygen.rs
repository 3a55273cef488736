//! The ceremony that generates a key. In each round, every participant publishes a message in the
//! log, so that all participants get the same. The key exists once all have confirmed the same one.

use super::{
    Activated, ActiveKey, Ceremony, Confirmed, KeyEvent, KeyScheme, MAX_ROUNDS, PossessionStatus,
    RoundPublished,
};
use crate::{Bytes, ErrorCode, Refusal, SignerId};
use std::collections::BTreeMap;

impl ActiveKey {
    pub(super) fn from_ceremony(mut ceremony: Ceremony, activated: &Activated) -> Self {
        // In round 1 of a multisig key, each participant has published its key expression.
        let expressions = match ceremony.plan.protocol.scheme() {
            KeyScheme::Multisig => ceremony.rounds.remove(&1).unwrap_or_default(),
            KeyScheme::Threshold | KeyScheme::SingleKey => BTreeMap::new(),
        };
        Self {
            expressions,
            parts: BTreeMap::new(),
            participants: (1..).zip(ceremony.plan.participants.iter().copied()).collect(),
            plan: ceremony.plan,
            public_key: activated.public_key.clone(),
            public_package: activated.public_package.clone(),
            epoch: 1,
            former: BTreeMap::new(),
            epochs_asked: 1,
            change: None,
            backups: BTreeMap::new(),
            drilled: BTreeMap::new(),
            cosigners: ceremony.cosigners,
            proof: PossessionStatus::Awaited,
            wallet: None,
            retired: false,
            proposal: ceremony.proposal,
        }
    }
}

/// Accepts a broadcast. The first round begins at once. Each further one begins after all
/// participants have published the one before.
pub(super) fn publish_round(
    rounds: &BTreeMap<u16, BTreeMap<SignerId, Bytes>>,
    participants: usize,
    published: RoundPublished,
) -> Result<Vec<KeyEvent>, Refusal> {
    let message_count = |round| rounds.get(&round).map_or(0, BTreeMap::len);
    let is_due = match published.round.checked_sub(1) {
        Some(0) => true,
        Some(before) => before < MAX_ROUNDS && message_count(before) == participants,
        None => false,
    };
    if !is_due {
        return ErrorCode::CeremonyDisagreement
            .refuse(format!("round {} is not due", published.round));
    }
    let round = rounds.get(&published.round);
    match round.and_then(|round| round.get(&published.signer)) {
        None => Ok(vec![published.into()]),
        // After a crash, the server may send the same message again.
        Some(package) if *package == published.package => Ok(Vec::new()),
        Some(_) => ErrorCode::CeremonyDisagreement.refuse(format!(
            "signer {} already published another message in this round",
            published.signer
        )),
    }
}

impl Ceremony {
    fn check_participant(&self, signer: SignerId) -> Result<(), Refusal> {
        if self.plan.participants.contains(&signer) {
            Ok(())
        } else {
            ErrorCode::SignerState
                .refuse(format!("signer {signer} does not take part in this ceremony"))
        }
    }

    pub(super) fn publish_round(
        &self,
        published: RoundPublished,
    ) -> Result<Vec<KeyEvent>, Refusal> {
        self.check_participant(published.signer)?;
        if published.epoch != 1 {
            let reason = format!("a ceremony makes epoch 1, not {}", published.epoch);
            return ErrorCode::CeremonyDisagreement.refuse(reason);
        }
        publish_round(&self.rounds, self.plan.participants.len(), published)
    }

    /// The first participant generates a whole key. The others confirm it afterwards, because they
    /// hold a copy.
    fn check_turn(&self, signer: SignerId) -> Result<(), Refusal> {
        match (self.plan.protocol.scheme(), self.plan.participants.first()) {
            (KeyScheme::SingleKey, Some(creator))
                if *creator != signer && !self.confirmed.contains_key(creator) =>
            {
                let reason = format!("signer {creator} makes the key, and must confirm it first");
                ErrorCode::CeremonyDisagreement.refuse(reason)
            }
            (KeyScheme::SingleKey | KeyScheme::Threshold | KeyScheme::Multisig, _) => Ok(()),
        }
    }

    pub(super) fn confirm(&self, confirmed: Confirmed) -> Result<Vec<KeyEvent>, Refusal> {
        self.check_participant(confirmed.signer)?;
        self.check_turn(confirmed.signer)?;
        let same = |other: &Confirmed| {
            other.public_key == confirmed.public_key
                && other.public_package == confirmed.public_package
        };
        if !self.confirmed.values().all(same) {
            let reason =
                format!("signer {} confirms another key than the others", confirmed.signer);
            return ErrorCode::CeremonyDisagreement.refuse(reason);
        }
        if self.confirmed.contains_key(&confirmed.signer) {
            return Ok(Vec::new());
        }
        let is_last = self.confirmed.len().saturating_add(1) == self.plan.participants.len();
        let activated = Activated {
            public_key: confirmed.public_key.clone(),
            public_package: confirmed.public_package.clone(),
        };
        let mut events = vec![confirmed.into()];
        if is_last {
            events.push(activated.into());
        }
        Ok(events)
    }
}
