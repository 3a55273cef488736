//! All logs that the checker reaches while it explores the transfer model, as a tree of appends.
//! Each log is decided, audited and read once, and then identified by a number, which keeps the
//! model's states small.
//!
//! Each log also precomputes when signers sign ([`SigningWindow`]), both according to the product's
//! code and according to [`ReferenceState`], which reads the log independently of that code. A
//! signature that only the former allows is a bug.
//!
//! The *audit* is a signer's check that each entry follows the rules. Time is counted in *ticks*,
//! and a `Set` is a bit set. A `Flaw` is a bug that is injected on purpose.

use crate::append::{Append, attempt};
use crate::fixture::{self, TICKS, TRANSFERS, tick, time};
use crate::flaw::Flaw;
use crate::reading::ReferenceState;
use crate::transaction::{self, Pays, Set, TxId, bit, has};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use strongroom_domain::audit::{SignableAttempt, VerifiedState, Violation};
use strongroom_domain::transfer::{AttemptAuthorized, Transfer};
use strongroom_domain::wallet::Funds;
use strongroom_domain::{
    Command, Digest, Event, Head, RecordedEntry, Refusal, State, Stream, Timestamp, TransferId,
    decide,
};

pub(crate) type LogId = u32;

/// A range of entries. Whichever of them a signer has read last, it gives the same response to a
/// request to sign the transfer's current attempt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct SigningWindow {
    /// The first entry of the range.
    pub(crate) from: u16,
    /// The last entry of the range. `None` if the log ends within it.
    pub(crate) until: Option<u16>,
    pub(crate) transfer: u8,
    pub(crate) tx: TxId,
    /// The signers of the attempt.
    pub(crate) signers: Set,
    /// The ticks at which the product's code allows signing.
    allowed: Set,
    /// Like `allowed`, for a signer that recorded the attempt while its approval was valid, and so
    /// may sign it again later.
    again: Set,
    /// Signed transactions of the same kind. If a signer recorded one of them, it may also sign
    /// this one later.
    pub(crate) alike: Set,
    /// Whether the transaction does what was approved with the reserved UTXOs.
    pub(crate) fits: Fits,
    /// The ticks at which the quorum is valid according to [`ReferenceState`].
    has_quorum: Set,
    /// Like `has_quorum`, for a signer that recorded the attempt in time.
    had_quorum: Set,
}

/// The results of a signer's checks of the transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Fits {
    pub(crate) effect: bool,
    pub(crate) utxos: bool,
}

impl SigningWindow {
    /// Whether the product's code allows a signer to sign now. `again` means that it has recorded
    /// this transaction.
    pub(crate) fn allows(&self, tick: u8, again: bool) -> bool {
        has(if again { self.again } else { self.allowed }, tick)
    }

    /// Whether a signer should be allowed to sign now.
    pub(crate) fn has_quorum(&self, tick: u8, again: bool) -> bool {
        has(if again { self.had_quorum } else { self.has_quorum }, tick)
    }

    fn same(&self, other: &Self) -> bool {
        let open = |window: &Self| Self { from: 0, until: None, ..*window };
        open(self) == open(other)
    }
}

/// The state of a log. It is audited unless a flaw skips the audit.
#[derive(Clone)]
enum Fold {
    Verified(Box<VerifiedState>),
    Believed(Box<State>),
}

impl Fold {
    fn state(&self) -> &State {
        match self {
            Self::Verified(verified) => verified.state(),
            Self::Believed(state) => state,
        }
    }
}

pub(crate) struct Log {
    fold: Fold,
    /// For a flaw: the state of a signer that ignores every freeze.
    blind: Option<Box<VerifiedState>>,
    pub(crate) reading: ReferenceState,
    pub(crate) length: u16,
    /// The ranges in which signers may sign, in the order of the entries.
    pub(crate) windows: Vec<SigningWindow>,
    /// By transfer: the entry with its request, after which signers can abstain. 0 before the
    /// request.
    pub(crate) requested_at: [u16; TRANSFERS as usize],
    /// Why the log is invalid, if it is.
    pub(crate) wrong: Option<String>,
}

impl Log {
    pub(crate) fn state(&self) -> &State {
        self.fold.state()
    }

    /// The tick of the last entry.
    pub(crate) fn tick(&self) -> u8 {
        tick(self.state().time)
    }

    /// Why a signer with the whole log refuses to sign now, if it does.
    pub(crate) fn refusal(&self, transfer: u8, now: Timestamp) -> Option<Refusal> {
        let (number, _) = attempt(self.state(), transfer)?;
        match &self.fold {
            Fold::Verified(verified) => {
                verified.authorized(fixture::transfer(transfer), number, now).err()
            }
            Fold::Believed(_) => None,
        }
    }

    /// Adds an entry. If the product's code can't read it, [`Self::wrong`] says why.
    fn write(&mut self, recorded: &RecordedEntry, flaw: Option<Flaw>) {
        let written = match &mut self.fold {
            Fold::Verified(verified) => {
                audit(verified, recorded).map_err(|violation| violation.to_string())
            }
            Fold::Believed(state) => state.evolve(recorded).map_err(|error| error.to_string()),
        };
        if let Err(error) = written {
            self.wrong = Some(format!("what is decided can be read: {error}"));
            return;
        }
        let is_freeze = matches!(recorded.command, Command::Freeze(_));
        if let Some(blind) = self.blind.as_mut().filter(|_| !is_freeze) {
            let position = blind.head().position.next().unwrap();
            let head = Head { position, ..recorded.head };
            audit(blind, &RecordedEntry { head, ..recorded.clone() }).unwrap();
        }
        self.length = u16::try_from(recorded.head.position.get()).unwrap();
        self.reading.note(recorded);
        for transfer in 0..TRANSFERS {
            if self.requested_at[usize::from(transfer)] == 0
                && self.reading.history(transfer).requested
            {
                self.requested_at[usize::from(transfer)] = self.length;
            }
            self.update_windows(transfer, flaw);
        }
    }

    /// Determines how signers that have read the log up to here respond to signing requests for a
    /// transfer.
    fn update_windows(&mut self, transfer: u8, flaw: Option<Flaw>) {
        let now = self.window(transfer, flaw);
        let until = self.length - 1;
        let open = self
            .windows
            .iter_mut()
            .find(|window| window.transfer == transfer && window.until.is_none());
        match (open, now) {
            (Some(open), Some(now)) if open.same(&now) => return,
            (Some(open), _) => open.until = Some(until),
            (None, _) => {}
        }
        self.windows.extend(now);
    }

    fn window(&self, transfer: u8, flaw: Option<Flaw>) -> Option<SigningWindow> {
        let id = fixture::transfer(transfer);
        let state = self.state();
        let Transfer::Signing(attempts) = state.transfers.get(&id)? else { return None };
        let current = &attempts.current;
        let (number, tx) = attempt(state, transfer)?;
        let believes = flaw == Some(Flaw::SkipsAudit);
        let asks = |tick: u8, again: bool| match &self.fold {
            Fold::Verified(verified) if !believes => {
                let verified = self.blind.as_ref().unwrap_or(verified);
                authorizes(verified, id, number, time(tick), again)
            }
            Fold::Verified(_) | Fold::Believed(_) => believes,
        };
        let allowed = ticks(|tick| match flaw {
            Some(Flaw::IgnoresExpiry) => asks(tick, true),
            Some(Flaw::IgnoresTimeLock) => (tick..TICKS).any(|later| asks(later, false)),
            _ => asks(tick, false),
        });
        let again = ticks(|tick| asks(tick, true));
        let cancels = transaction::get(tx).is_cancellation();
        let has_quorum =
            |again| ticks(|tick| self.reading.has_quorum(transfer, cancels, tick, again));
        let alike = attempts.complete.values().filter_map(|signed| {
            let tx = transaction::parse(&signed.authorized.unsigned)?;
            (transaction::get(tx).is_cancellation() == cancels).then(|| bit(tx))
        });
        (allowed != 0 || again != 0).then(|| SigningWindow {
            from: self.length,
            until: None,
            transfer,
            tx,
            signers: (0..fixture::SIGNERS)
                .filter(|number| current.signers.contains(&fixture::signer(*number)))
                .fold(0, |set, number| set | bit(number)),
            allowed,
            again,
            alike: alike.fold(0, |set, tx| set | tx),
            fits: self.fits(id, current),
            has_quorum: has_quorum(false),
            had_quorum: has_quorum(true),
        })
    }

    /// The checks of `signer/src/check.rs`, for transactions without bytes.
    fn fits(&self, id: TransferId, attempt: &AttemptAuthorized) -> Fits {
        let wallet = self.state().wallets[&fixture::WALLET].active().unwrap();
        let Funds::Utxos(utxos) = &wallet.funds else { panic!("a wallet with coins") };
        let tx = transaction::get(transaction::parse(&attempt.unsigned).unwrap());
        let mine = utxos.reserved.get(&id);
        let spends = transaction::members(tx.utxos).map(fixture::outpoint);
        let spends: Vec<_> = spends.collect();
        let utxos = mine.is_some_and(|mine| mine.keys().eq(spends.iter()));
        let Fold::Verified(verified) = &self.fold else {
            return Fits { effect: tx.pays == Pays::Payee, utxos };
        };
        let verified = self.blind.as_ref().unwrap_or(verified);
        // Only the attempt is checked here, not the time, so any tick at which it is allowed will
        // do.
        let authorized = (0..TICKS)
            .find_map(|tick| verified.authorized_again(id, attempt.attempt, time(tick)).ok());
        let realizes = |authorized: SignableAttempt<'_>| {
            let does = match authorized.attempts().returns {
                None => tx.realizes(authorized.intent()),
                Some(_) => tx.is_cancellation() && tx.cost() <= authorized.intent().max_fee,
            };
            does && tx.cost() == authorized.attempt().fee
        };
        Fits { effect: authorized.is_some_and(realizes), utxos }
    }
}

fn authorizes(
    verified: &VerifiedState,
    id: TransferId,
    number: u32,
    now: Timestamp,
    again: bool,
) -> bool {
    if again {
        verified.authorized_again(id, number, now).is_ok()
    } else {
        verified.authorized(id, number, now).is_ok()
    }
}

fn ticks(holds: impl Fn(u8) -> bool) -> Set {
    (0..TICKS).filter(|tick| holds(*tick)).fold(0, |set, tick| set | bit(tick))
}

/// Returns the next entry. Its leaf depends on its payload and on all earlier entries, as in a real
/// log.
fn next_entry(
    head: Head,
    command: Command,
    events: Vec<(Stream, Event)>,
    time: Timestamp,
) -> RecordedEntry {
    let payload = String::from_utf8(RecordedEntry::payload(&command, &events).unwrap()).unwrap();
    let leaf = Digest::tagged("model", &[&head.leaf.to_string(), &payload, &time.to_string()]);
    let head = Head { position: head.position.next().unwrap(), leaf };
    RecordedEntry { head, time, command, events }
}

type Extensions = HashMap<(LogId, Append, u8), Option<LogId>>;

/// All logs so far.
pub(crate) struct Logs {
    flaw: Option<Flaw>,
    made: RwLock<Vec<Arc<Log>>>,
    extensions: Mutex<Extensions>,
}

impl Logs {
    /// Starts with the funded log.
    pub(crate) fn new(flaw: Option<Flaw>, locked: bool) -> Self {
        let fold = Fold::Verified(Box::default());
        let mut log = Log {
            fold,
            blind: (flaw == Some(Flaw::IgnoresFreezes)).then(Box::default),
            reading: ReferenceState::default(),
            length: 0,
            windows: Vec::new(),
            requested_at: Default::default(),
            wrong: None,
        };
        for next in fixture::prelude(locked) {
            let command = next(log.state());
            let events = decide(log.state(), command.clone(), time(0)).unwrap();
            let entry = next_entry(log.state().head, command, events, time(0));
            log.write(&entry, flaw);
            assert_eq!(log.wrong, None);
        }
        Self { flaw, made: RwLock::new(vec![Arc::new(log)]), extensions: Mutex::default() }
    }

    pub(crate) fn get(&self, id: LogId) -> Arc<Log> {
        let logs = self.made.read().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(&logs[usize::try_from(id).unwrap()])
    }

    pub(crate) fn count(&self) -> usize {
        self.made.read().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Returns the log after this append, whose entry is dated `at`. Returns `None` if a rule
    /// forbids it or nothing changes.
    pub(crate) fn append(&self, id: LogId, append: Append, at: u8) -> Option<LogId> {
        // Locked until the end, so that each append gets only one number.
        let mut extensions = self.extensions.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (id, append, at);
        if let Some(extension) = extensions.get(&key) {
            return *extension;
        }
        let next = self.extend(&self.get(id), append, at).map(|log| {
            let mut logs = self.made.write().unwrap_or_else(PoisonError::into_inner);
            logs.push(Arc::new(log));
            u32::try_from(logs.len() - 1).unwrap()
        });
        extensions.insert(key, next);
        next
    }

    fn extend(&self, log: &Log, append: Append, at: u8) -> Option<Log> {
        let (command, events) = append.decide(log.state(), time(at)).ok()?;
        if events.is_empty() || at < log.tick() {
            return None;
        }
        let unaudited = self.flaw.is_some_and(Flaw::is_unaudited);
        let fold = match (&log.fold, append) {
            (
                Fold::Verified(verified),
                Append::ForgeQuorum { .. } | Append::FailWithoutAbstentions { .. },
            ) if unaudited => Fold::Believed(Box::new(verified.state().clone())),
            (fold, _) => fold.clone(),
        };
        let mut next = Log {
            fold,
            blind: log.blind.clone(),
            reading: log.reading,
            length: log.length,
            windows: log.windows.clone(),
            requested_at: log.requested_at,
            wrong: None,
        };
        next.write(&next_entry(log.state().head, command, events, time(at)), self.flaw);
        if next.wrong.is_none() {
            next.wrong = next.reading.check(next.state()).err().map(str::to_owned);
        }
        Some(next)
    }
}

/// Applies an entry without checking its content, because the model has placeholders instead of
/// transactions.
fn audit(verified: &mut VerifiedState, recorded: &RecordedEntry) -> Result<(), Violation> {
    verified.extend_each(recorded, |_, _, _, _| Ok(()), |_, _| ())
}
