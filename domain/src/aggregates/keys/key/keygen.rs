//! The key generation ceremony (a DKG for MPC keys), as the [`Key`](super::Key) aggregate tracks
//! it.
//!
//! The log serves as the broadcast channel: in each round every participant publishes one message
//! there, so all of them receive the same messages. The key exists once every participant has
//! confirmed the same public key. The cryptography itself runs in the signers.

use super::{
    Activated, ActiveKey, Ceremony, CeremonyRetried, Confirmed, KeyEvent, KeyScheme,
    MAX_PACKAGE_BYTES, MAX_RETRIES, MAX_ROUNDS, PossessionStatus, RoundPublished,
};
use std::collections::BTreeMap;
use strongroom_primitives::{Bytes, ErrorCode, Reason, Refusal, SignerId, reasons};

impl ActiveKey {
    /// Builds the initial state of a key from its completed ceremony.
    pub(super) fn from_ceremony(mut ceremony: Ceremony, activated: &Activated) -> Self {
        // For a multisig key, each participant published its key expression in round 1.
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
            epoch: ceremony.epoch,
            former: BTreeMap::new(),
            joiners: BTreeMap::new(),
            last_epoch_allocated: ceremony.epoch,
            change: None,
            backups: BTreeMap::new(),
            drilled: BTreeMap::new(),
            cosigners: ceremony.cosigners,
            proof: PossessionStatus::Awaited,
            wallets: [].into(),
            retired: false,
            proposal: ceremony.proposal,
        }
    }
}

/// Refuses a broadcast or a public key package that exceeds [`MAX_PACKAGE_BYTES`].
pub(super) fn check_size(signer: SignerId, package: &Bytes) -> Result<(), Refusal> {
    if package.as_slice().len() > MAX_PACKAGE_BYTES {
        return ErrorCode::EntrySize
            .refuse(reasons::ceremony_message_too_large(signer, MAX_PACKAGE_BYTES));
    }
    Ok(())
}

/// Accepts a broadcast, for a ceremony or a change of shares. Round 1 is open from the start; each
/// later round opens once all participants have published the previous one.
pub(super) fn publish_round(
    rounds: &BTreeMap<u16, BTreeMap<SignerId, Bytes>>,
    participants: usize,
    published: RoundPublished,
) -> Result<Vec<KeyEvent>, Refusal> {
    check_size(published.signer, &published.package)?;
    let message_count = |round| rounds.get(&round).map_or(0, BTreeMap::len);
    let is_due = match published.round.checked_sub(1) {
        Some(0) => true,
        Some(before) => before < MAX_ROUNDS && message_count(before) == participants,
        None => false,
    };
    if !is_due {
        return ErrorCode::CeremonyDisagreement
            .refuse(reasons::ceremony_round_not_open(published.round));
    }
    let round = rounds.get(&published.round);
    match round.and_then(|round| round.get(&published.signer)) {
        None => Ok(vec![published.into()]),
        // Idempotent, because the server may resend the message after a crash.
        Some(package) if *package == published.package => Ok(Vec::new()),
        Some(_) => ErrorCode::CeremonyDisagreement
            .refuse(reasons::ceremony_message_conflict(published.signer)),
    }
}

impl Ceremony {
    fn check_participant(&self, signer: SignerId) -> Result<(), Refusal> {
        if self.plan.participants.contains(&signer) {
            Ok(())
        } else {
            ErrorCode::SignerState.refuse(reasons::signer_not_in_ceremony(signer))
        }
    }

    pub(super) fn publish_round(
        &self,
        published: RoundPublished,
    ) -> Result<Vec<KeyEvent>, Refusal> {
        self.check_participant(published.signer)?;
        if published.epoch != self.epoch {
            return ErrorCode::CeremonyDisagreement
                .refuse(reasons::ceremony_epoch_invalid(self.epoch, published.epoch));
        }
        publish_round(&self.rounds, self.plan.participants.len(), published)
    }

    /// Restarts a DKG. Other ceremonies keep no state in memory, so they never need to.
    pub(super) fn retry(&self, reason: Reason) -> Result<Vec<KeyEvent>, Refusal> {
        if self.plan.protocol.scheme() != KeyScheme::Threshold || self.epoch > MAX_RETRIES {
            return ErrorCode::KeyState.refuse(reasons::ceremony_not_retryable(MAX_RETRIES));
        }
        Ok(vec![CeremonyRetried { epoch: self.epoch.saturating_add(1), reason }.into()])
    }

    /// Returns the ceremony at the start of another run.
    pub(super) fn restarted(self, epoch: u32) -> Self {
        Self { epoch, rounds: BTreeMap::new(), confirmed: BTreeMap::new(), ..self }
    }

    /// Enforces the confirmation order for a single key: the first participant generates it and
    /// must confirm first, because the others only hold copies.
    fn check_creator_first(&self, signer: SignerId) -> Result<(), Refusal> {
        match (self.plan.protocol.scheme(), self.plan.participants.first()) {
            (KeyScheme::SingleKey, Some(creator))
                if *creator != signer && !self.confirmed.contains_key(creator) =>
            {
                ErrorCode::CeremonyDisagreement
                    .refuse(reasons::ceremony_creator_not_confirmed(*creator))
            }
            (KeyScheme::SingleKey | KeyScheme::Threshold | KeyScheme::Multisig, _) => Ok(()),
        }
    }

    /// Records a participant's confirmation, which must match the others'. The last one activates
    /// the key.
    pub(super) fn confirm(&self, confirmed: Confirmed) -> Result<Vec<KeyEvent>, Refusal> {
        self.check_participant(confirmed.signer)?;
        check_size(confirmed.signer, &confirmed.public_package)?;
        self.check_creator_first(confirmed.signer)?;
        let same = |other: &Confirmed| {
            other.public_key == confirmed.public_key
                && other.public_package == confirmed.public_package
        };
        if !self.confirmed.values().all(same) {
            return ErrorCode::CeremonyDisagreement
                .refuse(reasons::ceremony_confirmation_mismatch(confirmed.signer));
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
