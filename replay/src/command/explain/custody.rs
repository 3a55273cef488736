//! The `explain` command's history of a key, signer or wallet: who could use it when, and who
//! approved that. `CustodyStory` sees every event of the log, and describes the relevant ones in
//! English.
//!
//! A key, the signers that hold it (its *participants*) and its wallets appear in each other's
//! histories. An *epoch* is one generation of a key's shares. An *internal transfer* moves funds
//! between the institution's own addresses.

use super::{
    ChapterTitle, Fact, Narrator, Story, SubjectState,
    narrator::{listed, with_details},
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Event, FreezeId, KeyId, ProposalId, RecordedEvent, SignerId, State, Stream, TransferId,
    WalletId,
    freeze::{FreezeEvent, FreezeScope},
    governance::{GovernanceEvent, SignerChange},
    key::{self, ActiveKey, Key, KeyEvent},
    labels::{LabelEvent, LabelTarget},
    proposal::{
        ExtendWallet, KeyCeremony, ProposalEvent, ReleaseKey, ReleaseSigner, Rename, Subject,
    },
    signer::SignerEvent,
    transfer::{InternalRequested, TransferEvent},
    wallet::{Rotation, RotationApproved, WalletEvent},
};

pub(super) struct CustodyStory {
    /// The key, signer or wallet that the history is about.
    subject: Stream,
    /// The current participants and wallets of every key in the log.
    keys: BTreeMap<KeyId, KeyUsers>,
    /// The proposals, freezes and internal transfers that the history has mentioned so far.
    proposals: BTreeSet<ProposalId>,
    freezes: BTreeSet<FreezeId>,
    moves: BTreeSet<TransferId>,
}

#[derive(Default)]
struct KeyUsers {
    participants: BTreeSet<SignerId>,
    wallets: BTreeSet<WalletId>,
}

impl KeyUsers {
    /// Returns `true` for the streams of the key `id`, of its participants and of its wallets.
    fn include(&self, id: KeyId, stream: Stream) -> bool {
        stream == Stream::Key(id)
            || matches!(stream, Stream::Wallet(wallet) if self.wallets.contains(&wallet))
            || matches!(stream, Stream::Signer(signer) if self.participants.contains(&signer))
    }
}

impl Story for CustodyStory {
    fn tell(&mut self, narrator: Narrator<'_>, recorded_event: RecordedEvent<'_>) -> Option<Fact> {
        let text = match (recorded_event.stream, recorded_event.event) {
            (Stream::Key(id), Event::Key(event)) => self.tell_key(narrator, id, event)?,
            (Stream::Proposal(id), Event::Proposal(event)) => {
                self.tell_proposal(narrator, id, event)?
            }
            (Stream::Wallet(id), Event::Wallet(event)) => self.tell_wallet(narrator, id, event)?,
            (Stream::Freezes, Event::Freeze(event)) => {
                self.concerns_freeze(event).then(|| narrator.freeze(event))?
            }
            (stream @ Stream::Signer(id), Event::Signer(event)) if self.concerns(stream) => {
                self.describe_signer(narrator, id, event)?
            }
            (_, Event::Governance(GovernanceEvent::SignersChanged(changed))) => {
                let signer = changed.change.signer();
                let verb = match changed.change {
                    SignerChange::Enroll(_) => "enrolled",
                    SignerChange::Retire { .. } => "retired",
                };
                self.concerns(Stream::Signer(signer))
                    .then(|| format!("A quorum {verb} signer {signer}."))?
            }
            (Stream::Transfer(id), Event::Transfer(event)) => {
                self.tell_internal_transfer(narrator, id, event)?
            }
            (_, Event::Label(LabelEvent::LabelChanged(changed)))
                if self.concerns_label(changed.labeled) =>
            {
                let labeled = changed.labeled;
                format!(
                    "From now on {} {} is called {}.",
                    labeled.kind(),
                    labeled.id(),
                    changed.label
                )
            }
            _ => return None,
        };
        Some(Fact::new(ChapterTitle::Custody, recorded_event.event, &text))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "other streams have no such history")]
    fn subject_state(&self, state: &State) -> Option<SubjectState> {
        let (name, labeled) = match self.subject {
            Stream::Key(id) => (state.keys.get(&id)?.name(), None),
            Stream::Signer(id) => (state.signers.get(&id)?.name(), Some(LabelTarget::Signer(id))),
            Stream::Wallet(id) => (wallet_state(state, id)?, Some(LabelTarget::Wallet(id))),
            _ => return None,
        };
        let label = labeled.and_then(|labeled| state.labels.get(labeled)).map(ToString::to_string);
        Some(SubjectState { state: name, label, waiting: None })
    }
}

fn wallet_state(state: &State, id: WalletId) -> Option<&'static str> {
    let wallet = state.wallets.get(&id)?.active().ok()?;
    let key = state.keys.get(&wallet.key).and_then(|key| key.existing().ok());
    Some(match (&wallet.rotation, key.is_some_and(|key| key.retired)) {
        (_, true) => "rotated, its key is retired",
        (Some(_), false) => "rotated",
        (None, false) => "open",
    })
}

impl CustodyStory {
    pub(super) const fn new(subject: Stream) -> Self {
        Self {
            subject,
            keys: BTreeMap::new(),
            proposals: BTreeSet::new(),
            freezes: BTreeSet::new(),
            moves: BTreeSet::new(),
        }
    }

    /// Returns `true` for the subject and for anything linked to it through a key. A signer's
    /// history omits other signers.
    fn concerns(&self, stream: Stream) -> bool {
        let are_signers = matches!((self.subject, stream), (Stream::Signer(_), Stream::Signer(_)));
        let connects = |(id, users): (&KeyId, &KeyUsers)| {
            users.include(*id, self.subject) && users.include(*id, stream)
        };
        stream == self.subject || (!are_signers && self.keys.iter().any(connects))
    }

    fn concerns_label(&self, labeled: LabelTarget) -> bool {
        match labeled {
            LabelTarget::Wallet(id) => self.concerns(Stream::Wallet(id)),
            LabelTarget::Signer(id) => self.concerns(Stream::Signer(id)),
            LabelTarget::Client(_) | LabelTarget::Account(_) => false,
        }
    }

    fn concerns_freeze(&mut self, event: &FreezeEvent) -> bool {
        match event {
            FreezeEvent::Set(set) => {
                matches!(set.scope, FreezeScope::Wallet(id) if self.concerns(Stream::Wallet(id)))
                    && self.freezes.insert(set.freeze)
            }
            FreezeEvent::HaltRecorded(recorded) => self.freezes.insert(recorded.freeze),
            FreezeEvent::Lifted(lifted) => self.freezes.remove(&lifted.freeze),
        }
    }

    fn tell_key(&mut self, narrator: Narrator<'_>, id: KeyId, event: &KeyEvent) -> Option<String> {
        // A joining signer confirms its share before it becomes a participant.
        let was_relevant = self.concerns(Stream::Key(id))
            || matches!(event, KeyEvent::EpochConfirmed(confirmed) if self.subject == Stream::Signer(confirmed.signer));
        let users = self.keys.entry(id).or_default();
        let mut details = Vec::new();
        if let Key::Requested(requested) = narrator.state.keys.get(&id)? {
            users.participants = requested.plan.participants.iter().copied().collect();
        }
        if let KeyEvent::Assigned(assigned) = event {
            users.wallets.insert(assigned.wallet);
        }
        if let KeyEvent::EpochAdvanced(advanced) = event {
            let participants = advanced.participants.values().copied().collect();
            let left = users.participants.difference(&participants);
            details.extend(left.map(|signer| format!("Signer {signer} no longer holds it.")));
            let joined = participants.difference(&users.participants);
            details.extend(joined.map(|signer| format!("Signer {signer} joins.")));
        }
        if let KeyEvent::Activated(_) | KeyEvent::Assigned(_) | KeyEvent::EpochAdvanced(_) = event {
            let key = narrator.state.keys.get(&id)?.existing().ok()?;
            users.participants = key.signers().into_iter().collect();
            details.push(format!("These signers hold it: {}.", listed(&users.participants)));
        }
        if !was_relevant && !self.concerns(Stream::Key(id)) {
            return None;
        }
        Some(with_details(describe_key(narrator, id, event)?, details))
    }

    fn describe_signer(
        &self,
        narrator: Narrator<'_>,
        id: SignerId,
        event: &SignerEvent,
    ) -> Option<String> {
        Some(match event {
            SignerEvent::Enrolled(enrolled) => {
                format!(
                    "Signer {id} is in the governance configuration, with identity key {}.",
                    enrolled.identity_key
                )
            }
            SignerEvent::Quarantined(quarantined) => {
                let heading = format!(
                    "{} quarantined signer {id}: {:?}\nFrom now on no other signer works with it.",
                    narrator.user(quarantined.user),
                    quarantined.reason
                );
                let held = self.keys.iter().filter(|(_, users)| users.participants.contains(&id));
                with_details(
                    heading,
                    held.map(|(key, users)| {
                        let count = users.participants.len();
                        let wallets: Vec<_> =
                            users.wallets.iter().map(|id| format!(" of wallet {id}")).collect();
                        format!(
                            "It is one of {count} participants of key {key}{}.",
                            wallets.join(" and")
                        )
                    }),
                )
            }
            SignerEvent::Released(_) => format!("A quorum ended the quarantine of signer {id}."),
            SignerEvent::OfflineSessionCompleted(completed_session) => {
                let custodians =
                    listed(completed_session.custodians.iter().map(|id| narrator.user(*id)));
                format!(
                    "Offline session {}: {custodians} unlocked signer {id} on {}.",
                    completed_session.number, completed_session.at
                )
            }
            SignerEvent::Reached(_) | SignerEvent::Lost(_) => return None,
        })
    }

    /// Describes the start of an internal transfer, and its failure or reorg. The transfer's own
    /// history has the rest.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most events are steps of a payment")]
    fn tell_internal_transfer(
        &mut self,
        narrator: Narrator<'_>,
        id: TransferId,
        event: &TransferEvent,
    ) -> Option<String> {
        match event {
            TransferEvent::InternalRequested(InternalRequested { intent, internal })
                if self.concerns(Stream::Wallet(intent.wallet)) =>
            {
                self.moves.insert(id);
                if let Some(submission) = &internal.submits {
                    return Some(format!("The server {}.", narrator.submission(submission)));
                }
                if let Some(call) = internal.allows {
                    return Some(format!(
                        "The server sets the allowance of call {call}. For its history run: explain {id}."
                    ));
                }
                Some(format!(
                    "The server moves {} from wallet {} to wallet {}. For its history run: explain {id}.",
                    narrator.quantity(intent.amount, intent.asset),
                    intent.wallet,
                    internal.to
                ))
            }
            TransferEvent::Reverted(_) if self.moves.contains(&id) => {
                Some(format!("According to the server, a reorg undid internal transfer {id}."))
            }
            TransferEvent::Failed(_)
            | TransferEvent::AttemptsExpired(_)
            | TransferEvent::CanceledOnChain(_)
            | TransferEvent::Stopped(_) => self
                .moves
                .remove(&id)
                .then(|| format!("Internal transfer {id} ended, and moved nothing.")),
            _ => None,
        }
    }

    fn tell_proposal(
        &mut self,
        narrator: Narrator<'_>,
        id: ProposalId,
        event: &ProposalEvent,
    ) -> Option<String> {
        let ProposalEvent::Opened(opened) = event else {
            return self.proposals.contains(&id).then(|| narrator.proposal(event));
        };
        let question = self.question(&opened.subject)?;
        self.proposals.insert(id);
        Some(format!("Proposal {id}: {question}\n{}", narrator.proposal(event)))
    }

    /// Phrases a proposal as a question to the quorum. `subject` is what is proposed. Returns
    /// `None` if that is unrelated to `self.subject`, whose history this is.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most kinds are about something else")]
    fn question(&self, subject: &Subject) -> Option<String> {
        let is_subject = |signer: &SignerId| self.subject == Stream::Signer(*signer);
        Some(match subject {
            Subject::KeyCeremony(KeyCeremony { plan, .. })
                if self.concerns(Stream::Key(plan.key))
                    || plan.participants.iter().any(is_subject) =>
            {
                format!("may key {} be created ({})?", plan.key, plan.protocol.name())
            }
            Subject::ChangeKey(change) => {
                let joining = change.joining.map(|joining| joining.signer);
                if !self.concerns(Stream::Key(change.key)) && !joining.iter().any(is_subject) {
                    return None;
                }
                let leaves = change.dropped.iter().map(|id| format!("Signer {id} would leave."));
                let joins = joining.map(|id| format!("Signer {id} would join."));
                with_details(format!("may key {} get new shares?", change.key), leaves.chain(joins))
            }
            Subject::Signers(change) if self.concerns(Stream::Signer(change.signer())) => {
                format!("{} {}?", change.name(), change.signer())
            }
            Subject::ReleaseSigner(ReleaseSigner { signer })
                if self.concerns(Stream::Signer(*signer)) =>
            {
                format!("may the quarantine of signer {signer} end?")
            }
            Subject::ReleaseKey(ReleaseKey { key }) if self.concerns(Stream::Key(*key)) => {
                format!("may the quarantine of key {key} end?")
            }
            Subject::Rotate(Rotation { wallet, successor, .. })
                if self.concerns(Stream::Wallet(*wallet))
                    || self.subject == Stream::Wallet(*successor) =>
            {
                format!("may all of wallet {wallet} move to {successor}, and its key be retired?")
            }
            Subject::ExtendWallet(ExtendWallet { wallet, network })
                if self.concerns(Stream::Wallet(*wallet))
                    || self.subject == Stream::Wallet(wallet.sibling(*network)) =>
            {
                format!("may wallet {wallet} get a sibling on {network}?")
            }
            Subject::Rename(Rename { labeled, label }) if self.concerns_label(*labeled) => {
                format!("may {} {} be called {label}?", labeled.kind(), labeled.id())
            }
            _ => return None,
        })
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "most events are about single payments")]
    fn tell_wallet(
        &self,
        narrator: Narrator<'_>,
        id: WalletId,
        event: &WalletEvent,
    ) -> Option<String> {
        let key = narrator.state.wallets.get(&id)?.active().ok()?.key;
        if !self.concerns(Stream::Wallet(id)) && !self.concerns(Stream::Key(key)) {
            return None;
        }
        Some(match event {
            WalletEvent::Created(created) => format!(
                "Wallet {id} was created on {}.\nFor the history of its key run: explain key-{key}.",
                created.network
            ),
            WalletEvent::SiblingLinked(linked) => {
                format!("Wallet {id} mirrors the addresses of wallet {}.", linked.original)
            }
            WalletEvent::ArchiveChanged(changed) => {
                let verb = if changed.archived { "archived" } else { "restored" };
                format!("{} {verb} wallet {id}.", narrator.user(changed.user))
            }
            WalletEvent::RotationApproved(approved) => describe_rotation(narrator, approved)?,
            WalletEvent::TransferPosted(transfer_posted) => {
                let heading = format!("Internal transfer {} was booked:", transfer_posted.transfer);
                narrator.journal(heading, transfer_posted.asset, &transfer_posted.entries)
            }
            WalletEvent::BalanceFrozen(frozen) => format!(
                "The token's issuer has frozen address {} of wallet {id}. {} are now locked.",
                frozen.path,
                narrator.quantity(frozen.amount, frozen.asset)
            ),
            WalletEvent::BalanceUnfrozen(unfrozen) => format!(
                "The issuer freeze of {} at address {} of wallet {id} ended.",
                unfrozen.asset, unfrozen.path
            ),
            WalletEvent::BalanceWrittenOff(lost) => format!(
                "A quorum wrote off {}, which the issuer removed from address {} in block {}.",
                narrator.quantity(lost.amount, lost.asset),
                lost.path,
                lost.height
            ),
            WalletEvent::AccountNoncesSkipped(skipped) => format!(
                "Transactions that this log doesn't contain used the account nonces of wallet {id} \
                 below {}. A quorum confirmed it: the key is compromised.",
                skipped.next
            ),
            _ => return None,
        })
    }
}

fn describe_rotation(narrator: Narrator<'_>, approved: &RotationApproved) -> Option<String> {
    let Rotation { wallet, successor, fee_account, max_fee, fee_total } = &approved.rotation;
    let active_wallet = narrator.state.wallets.get(successor)?.active().ok()?;
    let key = narrator.state.keys.get(&active_wallet.key).and_then(|key| key.existing().ok());
    Some(format!(
        "A quorum rotated the wallet, at the request of {} in proposal {}.\n\
         Everything in wallet {wallet} moves to wallet {successor}.\n\
         Key {} signs for the new wallet. These signers hold it: {}.\n\
         Each rotation transfer may cost up to {} in fees, and all together up to {}. Account {fee_account} pays.",
        narrator.user(approved.initiator),
        approved.proposal,
        active_wallet.key,
        listed(key.map_or_default(ActiveKey::signers)),
        narrator.quantity(*max_fee, active_wallet.network.native_asset()),
        narrator.quantity(*fee_total, active_wallet.network.native_asset())
    ))
}

fn describe_key(narrator: Narrator<'_>, id: KeyId, event: &KeyEvent) -> Option<String> {
    let confirms = |signer: SignerId| format!("Signer {signer} confirmed with its signature that");
    let share = |epoch| format!("its share of epoch {epoch} of key {id}");
    let failure = |what: &str, reason| format!("Key {id} {what}: {}.", narrator.reason(reason));
    let signed_proof = "signed a proof of possession with";
    Some(match event {
        KeyEvent::CeremonyRequested(_) => format!("Key {id} was requested."),
        KeyEvent::CeremonyApproved(_) => format!("Signers may create key {id}."),
        KeyEvent::RoundPublished(_) => return None,
        KeyEvent::Confirmed(confirmed) => {
            format!("{} it computed key {id}.", confirms(confirmed.signer))
        }
        KeyEvent::CeremonyFailed(failed) => failure("was not created", &failed.reason),
        KeyEvent::Activated(activated) => {
            format!("Key {id} was created. Its public key is {}.", activated.public_key)
        }
        KeyEvent::Proven(proven) => {
            format!("Key {id} {signed_proof} the shares of epoch {}.", proven.epoch)
        }
        KeyEvent::CosignerProven(proven) => {
            format!("Cosigner {} of key {id} {signed_proof} its own key.", proven.cosigner)
        }
        KeyEvent::Assigned(assigned) => format!("Key {id} signs for wallet {}.", assigned.wallet),
        KeyEvent::WalletAbandoned(plan) => failure("got no wallet", &plan.reason),
        KeyEvent::ChangeRequested(requested) => {
            let initiator = narrator.user(requested.initiator);
            format!("{initiator} requested new shares of key {id}, as epoch {}.", requested.epoch)
        }
        KeyEvent::ChangeApproved(approved) => {
            format!("Signers may create the shares of epoch {} of key {id}.", approved.epoch)
        }
        KeyEvent::CeremonyRetried(key::CeremonyRetried { epoch, reason })
        | KeyEvent::ChangeRetried(key::ChangeRetried { epoch, reason, .. }) => {
            format!("Signers try again as epoch {epoch}, after: {}.", narrator.reason(reason))
        }
        KeyEvent::EpochConfirmed(confirmed) => {
            format!("{} it has {}.", confirms(confirmed.signer), share(confirmed.epoch))
        }
        KeyEvent::ChangeFailed(failed) => format!(
            "The shares of epoch {} were given up: {}.\nThe previous shares still sign.",
            failed.epoch,
            narrator.reason(&failed.reason)
        ),
        KeyEvent::EpochAdvanced(advanced) => format!(
            "From now on the shares of epoch {} sign for key {id}. Its public key and addresses \
             stay. Older shares are useless together with the new ones.",
            advanced.epoch
        ),
        KeyEvent::Quarantined(quarantined) => with_details(
            format!("Key {id} was quarantined: {}.", narrator.reason(&quarantined.reason)),
            quarantined.culprit.map(|culprit| format!("Another signer blames signer {culprit}.")),
        ),
        KeyEvent::Halted(halted) => {
            format!("{} quarantined key {id}: {:?}", narrator.user(halted.user), halted.reason)
        }
        KeyEvent::Released(_) => format!("A quorum ended the quarantine of key {id}."),
        KeyEvent::BackedUp(backup) => format!(
            "{} any {} of {} officers can restore {}.",
            confirms(backup.signer),
            backup.threshold,
            backup.officers.len(),
            share(backup.epoch)
        ),
        KeyEvent::RecoveryDrilled(drill) => format!(
            "{} the shards of {} officers restore {}.",
            confirms(drill.signer),
            drill.officers.len(),
            share(drill.epoch)
        ),
        KeyEvent::Retired(_) => format!("Key {id} was retired: only remainders are in its wallet."),
    })
}
