//! Tells the history of a transfer while verifying the log, with the entry that proves each part. Its
//! events are in several streams, such as those of the transfer, its proposal and its accounts.
//! [`TransferStory`] finds them and sorts them into chapters. `custody.rs` tells the histories of keys,
//! signers and wallets.

mod attempts;
mod custody;
mod key_lines;
mod lines;
mod money;
mod questions;
mod wallets;

pub use custody::{CustodyHistory, CustodySubject, explain_custody};
use lines::person;

use crate::{
    chain_verifier::Expected,
    finding::{Fault, Finding},
    source::Source,
    stored_event::command_name,
    verifier::{CheckedEntry, Verifier, walk_all},
};
use serde::Serialize;
use std::collections::BTreeSet;
use strongroom_domain::{
    AccountId, Event, FreezeId, Head, Intent, Position, ProposalId, RecordedEvent, State, Stream,
    Timestamp, Tokens, TransferId,
    account::{AccountEvent, Cause},
    charter::CharterInForce,
    clearance::About,
    clearance_status,
    freeze::FreezeEvent,
    labels::Labelled,
    proposal::{Answers, ProposalEvent},
    transfer::{Transfer, TransferEvent},
    wallet::WalletEvent,
};
use strongroom_ledger::TreeHead;

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Explanation {
    pub transfer: TransferId,
    /// One word, such as `confirmed`.
    pub state: String,
    /// Whom it was waiting for when the last entry was written. `None` if compliance isn't the reason.
    pub waiting: Option<String>,
    pub log: String,
    /// The log's name in checkpoints and receipts.
    pub origin: String,
    /// The leaf of entry 1.
    pub genesis: String,
    /// The last entry that was verified.
    pub head: Head,
    pub tree: TreeHead,
    pub chapters: Vec<Chapter>,
}

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Chapter {
    pub title: &'static str,
    pub decisions: Vec<Decision>,
}

/// An entry of the log, with those of its events that belong to the history.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Decision {
    /// `GET /api/v1/receipts/{position}` of the server returns a proof of this entry.
    pub position: u64,
    pub leaf: String,
    /// From the server's clock.
    pub time: Timestamp,
    /// The name of the command that was decided.
    pub command: String,
    pub facts: Vec<Fact>,
}

/// An event.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Fact {
    /// The stored type of the event.
    pub event: &'static str,
    /// The first line says what happened, the others give details.
    pub says: Vec<String>,
    /// The exact text that a person signed.
    pub statement: Option<String>,
    /// The event's JSON in the log.
    pub fields: serde_json::Value,
}

impl Decision {
    fn new(checked: CheckedEntry<'_>, facts: Vec<Fact>) -> Self {
        let recorded = checked.recorded;
        Self {
            position: recorded.head.position.get(),
            leaf: recorded.head.leaf.to_string(),
            time: recorded.time,
            command: command_name(&checked.pair.payload).unwrap_or_default().to_owned(),
            facts,
        }
    }
}

impl Fact {
    fn new(event: &Event, lines: Vec<String>, statement: Option<String>) -> Self {
        let fields = event.encode().and_then(|fields| serde_json::from_slice(&fields));
        Self { event: event.kind(), says: lines, statement, fields: fields.unwrap_or_default() }
    }
}

/// The history of a transfer, collected while the log is verified.
struct TransferStory {
    transfer: TransferId,
    /// The name of the transfer's state. `None` until it is requested.
    state: Option<&'static str>,
    proposal: Option<ProposalId>,
    /// The entry that opened the proposal, and the proposal before any answer.
    opened: Option<(Head, Answers)>,
    transaction: Option<String>,
    /// The policy's tokens, to format amounts.
    tokens: Tokens,
    intent: Option<Intent>,
    /// Freezes that stop the transfer and were not lifted.
    frozen_by: BTreeSet<FreezeId>,
    chapters: [Chapter; 4],
}

/// The chapter of a decision.
#[derive(Clone, Copy)]
enum ChapterIndex {
    Request,
    Approval,
    Transaction,
    End,
}

/// Verifies a log and returns the history of a transfer.
pub fn explain(
    source: Source,
    expected: Expected,
    transfer: TransferId,
    mut progress: impl FnMut(u64),
) -> Result<Explanation, Finding> {
    let mut verifier = Verifier::new(expected);
    let mut story = TransferStory::new(transfer);
    let mut genesis = String::new();
    walk_all(source, &mut verifier, |checked| {
        let head = checked.recorded.head;
        if head.position == Position::FIRST {
            genesis = head.leaf.to_string();
        }
        story.add_entry(checked)?;
        progress(head.position.get());
        Ok(())
    })?;
    let state = verifier.state();
    let Some(name) = story.state else {
        let message = format!("transfer {transfer} is not in this log");
        return Err(Finding::of(Fault::NotThere, message));
    };
    let charter = charter_in_force(&verifier)?;
    Ok(Explanation {
        transfer,
        state: name.to_owned(),
        waiting: clearance_status(state, &About::Transfer(transfer), state.time)
            .ok()
            .and_then(|clearing| clearing.waiting()),
        log: charter.log.to_string(),
        origin: charter.origin(),
        genesis,
        head: state.head,
        tree: verifier.tree(),
        chapters: story
            .chapters
            .into_iter()
            .filter(|chapter| !chapter.decisions.is_empty())
            .collect(),
    })
}

/// Returns the label that something had in this state, and its id.
fn label_and_id(state: &State, what: Labelled) -> String {
    match state.labels.of(what) {
        Some(label) => format!("\"{label}\" ({})", what.id()),
        None => what.id(),
    }
}

fn charter_in_force(verifier: &Verifier) -> Result<&CharterInForce, Finding> {
    let charter = verifier.state().charter.in_force();
    charter.map_err(|refusal| Finding::of(Fault::Violation, refusal.to_string()))
}

impl TransferStory {
    fn new(transfer: TransferId) -> Self {
        let titles =
            ["Request and policy", "Approvals", "Transactions and their signers", "Outcome"];
        let chapters = titles.map(|title| Chapter { title, decisions: Vec::new() });
        Self {
            transfer,
            state: None,
            proposal: None,
            opened: None,
            transaction: None,
            tokens: Tokens::default(),
            intent: None,
            frozen_by: BTreeSet::new(),
            chapters,
        }
    }

    /// Adds the events that concern the transfer to one chapter. The transfer's own event decides to which.
    fn add_entry(&mut self, checked: CheckedEntry<'_>) -> Result<(), Finding> {
        let state = checked.verifier.state();
        // The log's readers forget a closed transfer after a week, so its last state is kept here.
        self.state = state.transfers.get(&self.transfer).map(Transfer::name).or(self.state);
        let mut chapter = None;
        let mut facts = Vec::new();
        for recorded_event in checked.recorded.each() {
            let Some(its_chapter) = self.chapter(state, recorded_event) else { continue };
            if chapter.is_none() || recorded_event.stream == Stream::Transfer(self.transfer) {
                chapter = Some(its_chapter);
            }
            let in_force = charter_in_force(checked.verifier)?;
            self.tokens.clone_from(&in_force.policy.tokens);
            let (lines, statement) = self.describe(state, in_force, recorded_event);
            facts.push(Fact::new(recorded_event.event, lines, statement));
        }
        if let Some(chapter) = chapter.and_then(|index| self.chapters.get_mut(index as usize)) {
            chapter.decisions.push(Decision::new(checked, facts));
        }
        Ok(())
    }

    /// Returns the chapter to which an event belongs, or `None` if it doesn't concern the transfer. Remembers what is
    /// needed to recognise later events.
    fn chapter(
        &mut self,
        state: &State,
        recorded_event: RecordedEvent<'_>,
    ) -> Option<ChapterIndex> {
        match (recorded_event.stream, recorded_event.event) {
            (Stream::Transfer(id), Event::Transfer(event)) if id == self.transfer => {
                Some(self.transfer_chapter(event))
            }
            (Stream::Proposal(id), Event::Proposal(event)) if Some(id) == self.proposal => {
                if let ProposalEvent::Opened(opened) = event {
                    self.opened = Some((recorded_event.head, Answers::none(opened.clone())));
                }
                Some(ChapterIndex::Approval)
            }
            (Stream::Account(_), Event::Account(event)) => {
                self.concerns_account(event).then_some(ChapterIndex::Transaction)
            }
            (Stream::Wallet(_), Event::Wallet(event)) => {
                self.concerns_wallet(event).then_some(ChapterIndex::Transaction)
            }
            (Stream::Clearance(id), Event::Clearance(_)) => {
                (id == About::Transfer(self.transfer).id()).then_some(ChapterIndex::Request)
            }
            (Stream::Freezes, Event::Freeze(event)) => {
                self.concerns_freeze(state, event).then_some(ChapterIndex::Transaction)
            }
            _ => None,
        }
    }

    fn transfer_chapter(&mut self, event: &TransferEvent) -> ChapterIndex {
        match event {
            TransferEvent::Requested(requested) => {
                self.proposal = requested.proposal;
                self.intent = Some(requested.intent.clone());
                ChapterIndex::Request
            }
            TransferEvent::MoveRequested(requested) => {
                self.intent = Some(requested.intent.clone());
                ChapterIndex::Request
            }
            TransferEvent::Refused(_) | TransferEvent::Cleared(_) => ChapterIndex::Request,
            TransferEvent::Approved(_) => ChapterIndex::Approval,
            TransferEvent::AttemptSigned(signed) => {
                self.transaction = Some(signed.transaction.clone());
                ChapterIndex::Transaction
            }
            TransferEvent::AttemptFound(discovered) => {
                self.transaction = Some(discovered.transaction.clone());
                ChapterIndex::Transaction
            }
            TransferEvent::AttemptAuthorised(_)
            | TransferEvent::ReturnAuthorised(_)
            | TransferEvent::FeeCapRaised(_)
            | TransferEvent::AbandonmentApproved(_)
            | TransferEvent::AttemptRefused(_)
            | TransferEvent::PartiallySigned(_)
            | TransferEvent::AttemptBroadcast(_) => ChapterIndex::Transaction,
            TransferEvent::Confirmed(_)
            | TransferEvent::Reorganised(_)
            | TransferEvent::Settled(_)
            | TransferEvent::Abandoned(_)
            | TransferEvent::Lapsed(_)
            | TransferEvent::Failed(_)
            | TransferEvent::Rejected(_)
            | TransferEvent::Cancelled(_)
            | TransferEvent::Expired(_)
            | TransferEvent::Stopped(_) => ChapterIndex::End,
        }
    }

    /// Whether the event freezes the unfinished transfer, or lifts such a freeze.
    fn concerns_freeze(&mut self, state: &State, event: &FreezeEvent) -> bool {
        let is_unfinished = state
            .transfers
            .get(&self.transfer)
            .is_some_and(|transfer| transfer.request().is_some());
        let Some(intent) = self.intent.as_ref().filter(|_| is_unfinished) else { return false };
        match event {
            FreezeEvent::Lifted(lifted) => self.frozen_by.remove(&lifted.freeze),
            FreezeEvent::Set(set) => {
                let claim = |id: AccountId| {
                    state.accounts.get(&id).and_then(|account| account.claim().ok())
                };
                let mut payers = intent.payers().into_iter().filter_map(claim);
                payers.any(|claim| set.scope.covers(intent, claim.client))
                    && self.frozen_by.insert(set.freeze)
            }
        }
    }

    /// Whether a wallet reserves, spends or receives something because of the transfer.
    fn concerns_wallet(&self, event: &WalletEvent) -> bool {
        let transfer = match event {
            WalletEvent::CoinsReserved(reserved) => reserved.transfer,
            WalletEvent::CoinsReleased(released) => released.transfer,
            WalletEvent::CoinsSpent(spent) => spent.transfer,
            WalletEvent::AccountNonceReserved(reserved) => reserved.transfer,
            WalletEvent::AccountNonceReleased(released) => released.transfer,
            WalletEvent::AccountNonceRaised(raised) => raised.transfer,
            WalletEvent::AccountNonceUsed(used) => used.transfer,
            WalletEvent::ReservationRestored(restored) => restored.transfer,
            WalletEvent::Swept(swept) => swept.transfer,
            WalletEvent::CoinAdded(added) => {
                return self.transaction.as_deref() == Some(&*added.coin.outpoint.txid);
            }
            WalletEvent::Created(_)
            | WalletEvent::RotationApproved(_)
            | WalletEvent::AddressDerived(_)
            | WalletEvent::CoinRemoved(_)
            | WalletEvent::FundsReceived(_)
            | WalletEvent::FundsReversed(_)
            | WalletEvent::AccountNoncesSkipped(_) => return false,
        };
        transfer == self.transfer
    }

    /// Whether an account reserves or pays something because of the transfer, or gets it back.
    fn concerns_account(&self, event: &AccountEvent) -> bool {
        let transfer = match event {
            AccountEvent::HoldPlaced(placed) => placed.transfer,
            AccountEvent::HoldRaised(raised) => raised.transfer,
            AccountEvent::HoldPosted(posted) => posted.transfer,
            AccountEvent::HoldVoided(voided) => voided.transfer,
            AccountEvent::Posted(posted) => return posted.cause == Cause::Transfer(self.transfer),
            AccountEvent::Opened(_)
            | AccountEvent::Restricted(_)
            | AccountEvent::NameRequested(_) => return false,
        };
        transfer == self.transfer
    }
}
