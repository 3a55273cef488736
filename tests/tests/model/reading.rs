//! Reads the log's events a second time, without the product's rules and states. The model's
//! properties are checked against the result, so that a bug in the product's code can't mask
//! itself.
//!
//! A *hold* locks a client's funds for an open transfer. Time is counted in *ticks*, and a `Set` is
//! a bit set of users or signers.

use crate::fixture::{self, AMOUNT, MAX_FEE, TRANSFERS};
use crate::transaction::{Set, bit, members};
use serde_json::Value;
use strongroom_domain::{RecordedEntry, RecordedEvent, State, Stream, Timestamp};

/// How a transfer ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TransferEnd {
    /// Before any signer was asked, or in a way that forbids signing. The funds are free again.
    Aborted,
    /// After signers were asked.
    Failed,
    /// Paid on the chain.
    Confirmed,
    /// Invalidated by an on-chain cancellation.
    CanceledOnChain,
}

/// How often a hold or UTXOs were set aside for a transfer, released and used.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
struct Reservation {
    placed: u8,
    freed: u8,
    spent: u8,
}

/// A proposal and its approvals.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
struct ProposalHistory {
    approvals: Set,
    /// The tick at which the quorum was reached.
    reached: Option<u8>,
    /// The tick from which on votes don't count.
    expires: u8,
    /// The time lock after the quorum, in ticks.
    delay: u8,
}

/// What the log says about a transfer.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct TransferHistory {
    pub(crate) requested: bool,
    pub(crate) end: Option<TransferEnd>,
    /// The position of the entry that ended it.
    pub(crate) ended_at: u16,
    pub(crate) attempts: u8,
    /// Whether the last attempt is a cancellation.
    pub(crate) returns: bool,
    /// Whether the log has a signed payment.
    paid: bool,
    canceled_on_chain: bool,
    /// Signers that refused the last attempt.
    pub(crate) refused: Set,
    hold: Reservation,
    utxos: Reservation,
}

/// What the log says about all transfers.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct ReferenceState {
    histories: [TransferHistory; TRANSFERS as usize],
    payments: [ProposalHistory; TRANSFERS as usize],
    /// The proposal to cancel the first transfer on chain.
    cancellation_proposal: ProposalHistory,
    pub(crate) frozen: bool,
    /// What the client was credited, minus what was paid.
    owed: u128,
}

impl Reservation {
    /// Checks that funds are set aside at most once, or exactly once if `always`, and that the
    /// reservation ends when the transfer does, not while it is `live`.
    const fn is_sound(self, live: bool, always: bool) -> bool {
        let ended = self.freed + self.spent;
        let placed = if always { self.placed == 1 } else { self.placed <= 1 };
        placed && ended <= self.placed && if live { ended == 0 } else { ended == self.placed }
    }
}

impl ReferenceState {
    pub(crate) fn history(&self, transfer: u8) -> &TransferHistory {
        &self.histories[usize::from(transfer)]
    }

    pub(crate) fn histories(&self) -> &[TransferHistory] {
        &self.histories
    }

    /// Reads one entry.
    pub(crate) fn note(&mut self, recorded: &RecordedEntry) {
        for logged in recorded.each() {
            self.note_event(&logged);
        }
    }

    fn note_event(&mut self, logged: &RecordedEvent<'_>) {
        let fields: Value = serde_json::from_slice(&logged.event.encode().unwrap()).unwrap();
        let kind = logged.event.kind();
        let posted = kind == "account.posted" || kind == "account.hold_posted";
        for entry in fields["entries"].as_array().into_iter().flatten().filter(|_| posted) {
            let amount: u128 = entry["amount"].as_str().unwrap().parse().unwrap();
            if kind == "account.posted" {
                self.owed += amount;
            } else {
                self.owed -= amount;
            }
        }
        match kind {
            "freeze.set" => self.frozen = true,
            "freeze.lifted" => self.frozen = false,
            _ => {}
        }
        if let Stream::Proposal(id) = logged.stream {
            if id == fixture::proposal(fixture::CANCEL_ON_CHAIN) {
                self.cancellation_proposal.note(kind, &fields, logged.time);
            }
            for (number, payment) in (0..).zip(&mut self.payments) {
                if id == fixture::proposal(number) {
                    payment.note(kind, &fields, logged.time);
                }
            }
        }
        let position = u16::try_from(logged.head.position.get()).unwrap();
        for transfer in 0..TRANSFERS {
            if concerns(logged.stream, &fields, transfer) {
                self.histories[usize::from(transfer)].note(kind, &fields, position);
            }
        }
    }

    /// Whether a payment or its cancellation has a valid quorum at `tick`, and wasn't stopped.
    /// `again` means that a signer recorded it in time.
    pub(crate) fn has_quorum(&self, transfer: u8, cancels: bool, tick: u8, again: bool) -> bool {
        let history = self.history(transfer);
        let open = history.end.is_none() && !self.frozen;
        // Once its cancellation is approved, the payment must not be signed.
        open && if cancels {
            // A cancellation has no payee, so it needs an approval only if the payment is signed.
            !history.paid
                || self.cancellation_proposal.has_quorum(fixture::CANCEL_ON_CHAIN, tick, again)
        } else {
            !history.canceled_on_chain
                && self.payments[usize::from(transfer)].has_quorum(transfer, tick, again)
        }
    }

    /// Whether the approval has expired.
    pub(crate) fn is_over(&self, transfer: u8, tick: u8) -> bool {
        let payment = &self.payments[usize::from(transfer)];
        tick >= payment.expires + payment.delay
    }

    /// Checks that everything reserved belongs to one transfer, and that the product's state
    /// agrees. Returns what is wrong.
    pub(crate) fn check(&self, state: &State) -> Result<(), &'static str> {
        let owed = state.accounts[&fixture::ACCOUNT].active().unwrap();
        let wallet = state.wallets[&fixture::WALLET].active().unwrap();
        let aside = &wallet.funds.utxos().unwrap().reserved;
        let mut sum = 0;
        for transfer in 0..TRANSFERS {
            let history = self.history(transfer);
            let id = fixture::transfer(transfer);
            let is_open = history.requested && history.end.is_none();
            if !history.hold.is_sound(is_open, is_open) {
                return Err("a hold is placed once and ended once");
            }
            if !history.utxos.is_sound(is_open, false) {
                return Err("coins are set aside once, and released or spent once");
            }
            if is_open != owed.holds.contains_key(&id) {
                return Err("exactly what lives has a hold");
            }
            if aside.contains_key(&id) != (history.utxos.placed > 0 && is_open) {
                return Err("exactly what lives has coins set aside");
            }
            if is_open {
                sum += AMOUNT + MAX_FEE;
            }
        }
        if owed.locked().units() != sum {
            return Err("what is held is the sum of what lives");
        }
        if owed.total.units() != self.owed {
            return Err("the client is owed what was credited, less what was posted");
        }
        Ok(())
    }
}

impl ProposalHistory {
    /// Returns whether enough willing approvers, excluding the initiator, have approved.
    fn has_quorum(self, proposal_number: u8, tick: u8, again: bool) -> bool {
        let genuine = members(self.approvals).filter(|user| {
            fixture::is_willing(proposal_number, *user)
                && fixture::approver(*user) != fixture::initiator(proposal_number)
        });
        genuine.count() >= 2
            && (again || tick < self.expires + self.delay)
            && self.reached.is_some_and(|reached| tick >= reached + self.delay)
    }

    fn note(&mut self, kind: &str, fields: &Value, time: Timestamp) {
        match kind {
            "proposal.opened" => {
                let expires: Timestamp = fields["expires_at"].as_str().unwrap().parse().unwrap();
                self.expires = fixture::tick(expires);
                let delay = fields["delay_s"].as_u64().unwrap_or_default();
                self.delay = fixture::ticks(delay);
            }
            "proposal.approved" => {
                let user = fields["approver"].as_str().unwrap();
                let number = (0..fixture::APPROVERS)
                    .find(|number| fixture::approver(*number).to_string() == user);
                self.approvals |= number.map_or(0, bit);
            }
            "proposal.quorum_reached" => self.reached = Some(fixture::tick(time)),
            _ => {}
        }
    }
}

impl TransferHistory {
    fn note(&mut self, kind: &str, fields: &Value, position: u16) {
        match kind {
            "transfer.requested" => self.requested = true,
            "transfer.attempt_authorized" | "transfer.return_authorized" => {
                let returns = kind == "transfer.return_authorized";
                if returns != self.returns {
                    (self.returns, self.refused) = (returns, 0);
                }
                self.attempts += 1;
            }
            "transfer.attempt_signed" => self.paid |= !self.returns,
            "transfer.attempt_refused" => {
                let signer = fields["signer"].as_str().unwrap();
                let number = (0..fixture::SIGNERS)
                    .find(|number| fixture::signer(*number).to_string() == signer);
                self.refused |= number.map_or(0, bit);
            }
            "transfer.cancellation_approved" => self.canceled_on_chain = true,
            "account.hold_placed" => self.hold.placed += 1,
            "account.hold_voided" => self.hold.freed += 1,
            "account.hold_posted" => self.hold.spent += 1,
            "wallet.utxos_reserved" => self.utxos.placed += 1,
            "wallet.utxos_released" => self.utxos.freed += 1,
            "wallet.utxos_spent" => self.utxos.spent += 1,
            _ => {
                let end = match kind {
                    "transfer.refused" | "transfer.rejected" | "transfer.canceled"
                    | "transfer.expired" | "transfer.stopped" => TransferEnd::Aborted,
                    "transfer.failed" => TransferEnd::Failed,
                    "transfer.confirmed" => TransferEnd::Confirmed,
                    "transfer.canceled_on_chain" => TransferEnd::CanceledOnChain,
                    _ => return,
                };
                (self.end, self.ended_at) = (Some(end), position);
            }
        }
    }
}

/// Whether an event is about a transfer, by its stream or its fields.
fn concerns(stream: Stream, fields: &Value, transfer: u8) -> bool {
    let id = fixture::transfer(transfer);
    if matches!(stream, Stream::Proposal(_)) {
        return false;
    }
    stream == Stream::Transfer(id) || fields["transfer"] == id.to_string()
}
