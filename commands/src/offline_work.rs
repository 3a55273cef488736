//! Lists the work that involves air-gapped signers, so that key custodians know whom to visit. In
//! an *offline session*, they carry the log and the requests to such a signer, and bring its
//! responses back for import.
//!
//! The log shows which keys and transfers are unfinished, and their jobs show what each waits for.
//! Jobs lag behind the log, so right after an approval or an import, work is
//! [`Readiness::Preparing`] rather than missing or out of date.

use crate::{
    Bus,
    ceremony::Ceremonies,
    proof::{Proofs, unproven_key},
    reasons,
    signers::{SignerHealth, Signers},
    transfer::{Cosigner, Transfers},
    worker::{Job as _, WorkerHandle},
};
use strongroom_domain::{
    Bytes, Reason, SignerId, State, WalletId, approval_message,
    governance::Role,
    key::{ActiveKey, Key},
    protocol::{SessionPurpose, SignerRequest},
    signer::OfflineWorkKind,
    transfer::Transfer,
};

/// The codes of the waits that an offline session can advance. A transfer may need both air-gapped
/// signers and external cosigners.
const AWAITING_SIGNATURES: [&str; 2] =
    [reasons::awaiting_offline_session::CODE, reasons::awaiting_external_cosigners::CODE];

/// Something unfinished in which air-gapped signers take part.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OfflineWork {
    /// What the signers have to do.
    pub kind: OfflineWorkKind,
    /// The ID of the transfer, key, wallet or signer.
    pub subject: String,
    /// Whether a session would advance it now.
    pub readiness: Readiness,
}

/// Whether work is ready for an offline session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Readiness {
    /// Its job is still working on it.
    Preparing,
    /// It waits for something else, such as a time lock.
    Blocked(Reason),
    /// It waits for offline sessions.
    Ready {
        /// The air-gapped signers that have yet to respond.
        signers: Vec<SignerId>,
        /// How many more signatures it needs, if it may not need all of theirs.
        signatures_needed: Option<usize>,
    },
}

/// A job's item that needs responses from the participants of a key.
struct Unfinished {
    kind: OfflineWorkKind,
    job: &'static str,
    item: String,
    participants: Vec<SignerId>,
    signatures_needed: Option<usize>,
}

/// Returns all unfinished work in which air-gapped signers take part.
pub fn list(bus: &Bus, signers: &Signers, worker: &WorkerHandle) -> Vec<OfflineWork> {
    let offline = signers.offline();
    let mut unfinished: Vec<_> = bus.read(|state| keys(state).chain(transfers(state)).collect());
    unfinished.retain(|item| item.participants.iter().any(|id| offline.contains(id)));
    let mut all = Vec::new();
    for Unfinished { kind, job, item, mut participants, signatures_needed } in unfinished {
        // Read the wait first, because its step marks the signers before it ends.
        let waiting = worker.waiting(job, &item);
        participants.retain(|id| signers.needs_offline_session(*id));
        let readiness = match waiting.filter(|wait| signers.is_current(wait)) {
            None => Readiness::Preparing,
            Some(wait)
                if participants.is_empty()
                    || !AWAITING_SIGNATURES.contains(&wait.reason.code()) =>
            {
                Readiness::Blocked(wait.reason)
            }
            Some(_) => Readiness::Ready { signers: participants, signatures_needed },
        };
        all.push(OfflineWork { kind, subject: item, readiness });
    }
    bus.read(|state| {
        let wallets = state.reserves.open().into_iter().flat_map(|open| open.wallets.keys());
        all.extend(wallets.filter_map(|wallet| reserve_proof(state, *wallet)));
    });
    for signer in offline {
        let alert = worker.waiting(SignerHealth::NAME, signer).filter(|wait| {
            wait.alert.as_ref().is_some_and(|alert| alert.role == Role::KeyCustodian)
        });
        let readiness = match alert {
            None => continue,
            Some(wait) if !signers.is_current(&wait) => Readiness::Preparing,
            Some(_) => Readiness::Ready { signers: vec![signer], signatures_needed: None },
        };
        all.push(OfflineWork {
            kind: OfflineWorkKind::SignerTest,
            subject: signer.to_string(),
            readiness,
        });
    }
    all
}

fn keys(state: &State) -> impl Iterator<Item = Unfinished> {
    state.keys.iter().filter_map(|(id, key)| {
        let (kind, job, participants) = if let Key::Ceremony(ceremony) = key {
            (OfflineWorkKind::KeyCeremony, Ceremonies::NAME, ceremony.plan.participants.clone())
        } else {
            (OfflineWorkKind::ProofOfPossession, Proofs::NAME, unproven_key(key)?.signers())
        };
        Some(Unfinished { kind, job, item: id.to_string(), participants, signatures_needed: None })
    })
}

fn transfers(state: &State) -> impl Iterator<Item = Unfinished> {
    state.open_transfers.iter().filter_map(|id| {
        let transfer = state.transfers.get(id)?;
        if !matches!(transfer, Transfer::Approved(_) | Transfer::Signing(_)) {
            return None;
        }
        let key = key_of(state, transfer.request()?.intent.wallet)?;
        let places = transfer.attempts().into_iter().flat_map(|attempts| attempts.partials.keys());
        let signed: Vec<_> = places
            .map(|place| Cosigner::from_signed_place(key, usize::from(*place))?.signer)
            .collect();
        // A signer that has signed this transfer may still be awaited for another.
        let mut participants = key.signers();
        participants.retain(|signer| !signed.contains(&Some(*signer)));
        Some(Unfinished {
            kind: OfflineWorkKind::Transaction,
            job: Transfers::NAME,
            item: id.to_string(),
            participants,
            signatures_needed: Some(usize::from(key.plan.threshold).saturating_sub(signed.len())),
        })
    })
}

/// Returns a wallet's part of the open proof of reserves, if it needs offline sessions. That job has
/// one item for all wallets, so this relies on the log alone.
fn reserve_proof(state: &State, wallet: WalletId) -> Option<OfflineWork> {
    let governance = state.governance.in_force().ok()?;
    let open = state.reserves.open()?;
    if open.wallets.get(&wallet)?.is_proven()
        || approval_message::reserve_proof(governance.log, open, wallet).is_none()
    {
        return None;
    }
    let key = key_of(state, wallet)?;
    let request = SignerRequest::Step {
        work: SessionPurpose::Reserves { key: key.plan.key, wallet, epoch: open.number },
        session: Bytes::default(),
        round: 1,
        broadcasts: Vec::new(),
        private_messages: Vec::new(),
    };
    let (signers, available): (Vec<_>, Vec<_>) = key.signers().into_iter().partition(|id| {
        let last = state.signers.get(id).and_then(|signer| signer.offline_session.as_ref());
        governance.is_offline(*id) && last.is_none_or(|last| last.response_to(&request).is_none())
    });
    let needed = usize::from(key.plan.threshold).saturating_sub(available.len());
    (needed > 0 && !signers.is_empty()).then(|| OfflineWork {
        kind: OfflineWorkKind::ProofOfReserves,
        subject: wallet.to_string(),
        readiness: Readiness::Ready { signers, signatures_needed: Some(needed) },
    })
}

fn key_of(state: &State, wallet: WalletId) -> Option<&ActiveKey> {
    state.keys.get(&state.wallets.get(&wallet)?.active().ok()?.key)?.existing().ok()
}
