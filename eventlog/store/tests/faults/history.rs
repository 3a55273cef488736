//! Runs one *history*: a seeded sequence of appends, retries, reads and restarts on a faulty host,
//! checked against [`Model`]. It ends at the first violated invariant.
//!
//! A history has several *runs*, each from a start of the host to a power cut or kill. After each,
//! the log must contain everything that was acknowledged. A fault may *stop* the log, which then
//! rejects appends until it is reopened.
//!
//! The exception is a disk that *lies*: its syncs report success but persist nothing, so a power
//! cut can lose entries. The loss must then be detectable if a *witness*, which keeps the latest
//! Merkle tree head that it saw, has seen those entries.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use anyhow::{anyhow, bail};
use strongroom_store::eventlog::Digest;
use strongroom_store::{
    Append, AppendError, AppendLog, Appended, BoxFuture, Head, Idempotency, OpenError, PAGE_LIMIT,
    Position, ReadError, ReadLog, Record, SqliteLog, StoreOptions,
};
use strongroom_store_testkit::BlockingLog as _;
use strongroom_store_testkit::{append_after, append_payloads, end_of};
use strongroom_testkit::random::Random;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::disk::{End, Fault};
use crate::model::{ExpectedResponse, Model, head_of, root_at};
use crate::plan::Plan;
use crate::report::Report;
use crate::vfs::Host;

/// An append that has been submitted but not yet awaited.
type Attempt = BoxFuture<'static, Result<Appended, AppendError>>;

/// The state of one simulated history.
pub(crate) struct History {
    random: Random,
    host: Arc<Host>,
    directory: TempDir,
    runtime: Runtime,
    model: Model,
    options: StoreOptions,
    /// Whether payloads can reach hundreds of kilobytes rather than a few.
    large: bool,
    /// Whether syncs may lie.
    lies: bool,
    /// Whether a sync has lied, so that a power cut may lose anything.
    has_lied: bool,
    /// The number of appends created so far, which makes each one's payloads and key unique.
    made: u64,
    /// The latest head that a reader could have seen in the current run.
    seen: Head,
    pub(crate) report: Report,
    /// The steps taken, which are printed on failure.
    pub(crate) trace: Vec<String>,
}

impl History {
    pub(crate) fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let directory = tempfile::tempdir().unwrap();
        let host = Host::new(directory.path().to_str().unwrap(), random.next_u64());
        let options = StoreOptions {
            queue: if random.once_in(3) { 3 } else { 4096 },
            batch: if random.once_in(3) { 2 } else { 1024 },
            readers: 1,
            ..StoreOptions::default()
        };
        let large = random.once_in(24);
        let lies = random.once_in(3);
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        Self {
            random,
            host,
            directory,
            runtime,
            model: Model::default(),
            options,
            large,
            lies,
            has_lied: false,
            made: 0,
            seen: Head::EMPTY,
            report: Report::default(),
            trace: Vec::new(),
        }
    }

    /// Adds a step to the trace. Strips the temporary directory, so that a seed always yields the
    /// same trace.
    fn trace_step(&mut self, step: &str) {
        self.trace.push(step.replace(self.directory.path().to_str().unwrap(), ""));
    }

    /// Executes two to five runs, and checks the recovered log after each.
    pub(crate) fn run(&mut self) -> anyhow::Result<()> {
        self.report.histories += 1;
        for run in 0..2 + self.random.below(4) {
            let used = self.host.disk().used();
            let plan = Plan::draw(&mut self.random, used, self.lies);
            self.trace_step(&format!("run {run}: {plan:?}, {used} bytes used"));
            self.host.disk().arm(plan.faults.clone());
            self.one_run(&plan)?;
            let lied = self.host.disk().fired().contains("lying sync");
            let fired = self.host.disk().fired().clone();
            let end = self.host.restart(plan.end, Vec::new());
            self.trace_step(&format!("it ended by {end:?} after {fired:?}"));
            self.report.runs += 1;
            for what in &fired {
                self.report.fired(what);
            }
            self.has_lied |= lied || self.host.disk().has_lying_sync();
            if self.has_lied && end == End::PowerCut {
                return self.check_after_lying_sync();
            }
            if self.random.once_in(3) && self.interrupted_opening(end)? == End::PowerCut {
                self.has_lied |= self.host.disk().has_lying_sync();
                if self.has_lied {
                    return self.check_after_lying_sync();
                }
            }
            self.check_recovery()?;
        }
        Ok(())
    }

    fn open(&self) -> Result<SqliteLog, OpenError> {
        self.host.open(&self.options)
    }

    /// Opens the log and performs the plan's number of random steps.
    fn one_run(&mut self, plan: &Plan) -> anyhow::Result<()> {
        self.seen = Head::EMPTY;
        let Some(mut log) = self.open_under_faults()? else { return Ok(()) };
        for _ in 0..plan.steps {
            let stopped = log.stop_reason().is_some();
            // A stopped log only gets appends and reads.
            match self.random.below(if stopped { 8 } else { 12 }) {
                0..6 => {
                    self.append_some(&log)?;
                    if self.random.once_in(2) {
                        self.read(&log)?;
                    }
                }
                6 | 7 => self.read(&log)?,
                8 => self.second_writer()?,
                9 if self.random.once_in(3) => {
                    self.trace_step("closed and opened");
                    drop(log);
                    let Some(again) = self.open_under_faults()? else { return Ok(()) };
                    log = again;
                }
                _ => self.repeat(&log)?,
            }
        }
        self.read(&log)?;
        if log.stop_reason().is_some() {
            self.report.stops += 1;
        }
        Ok(())
    }

    /// Opens the log with faults armed. Returns `None` if a fault made that fail, which is allowed
    /// unless the error claims corruption.
    fn open_under_faults(&mut self) -> anyhow::Result<Option<SqliteLog>> {
        let opened = self.open();
        let fired = self.host.disk().fired().clone();
        match opened {
            Ok(log) => Ok(Some(log)),
            Err(error) if fired.is_empty() => Err(anyhow!("open failed without a fault: {error}")),
            Err(OpenError::Corrupt(error)) => {
                Err(anyhow!("open reported an I/O fault as corruption: {error}"))
            }
            Err(error) => {
                self.trace_step(&format!("not opened: {error}"));
                self.report.opens_refused += 1;
                Ok(None)
            }
        }
    }

    /// Crashes the host again while the log is recovering from the previous run. Returns how it
    /// ended.
    fn interrupted_opening(&mut self, before: End) -> anyhow::Result<End> {
        let fault = match self.random.below(3) {
            0 => Fault::Kill { at: self.random.scaled(40) },
            _ => Fault::PowerCut { at: self.random.scaled(40) },
        };
        self.host.disk().arm(vec![fault]);
        let log = self.open_under_faults()?;
        let end = self.host.restart(End::Kill, Vec::new());
        drop(log);
        self.trace_step(&format!("after {before:?}, an opening with {fault:?} ended by {end:?}"));
        self.report.openings_interrupted += 1;
        Ok(end)
    }

    /// Checks that a second writer is locked out while the log is open.
    fn second_writer(&mut self) -> anyhow::Result<()> {
        match self.host.open_second(&self.options) {
            Err(OpenError::Locked { .. }) => {
                self.report.second_writers += 1;
                Ok(())
            }
            Err(other) => Err(anyhow!("wrong error for a second writer: {other}")),
            Ok(_) => Err(anyhow!("a second writer opened the log")),
        }
    }

    /// Creates an append that follows `head`: zero or one entry if it has an idempotency key,
    /// otherwise one to three.
    fn new_append(&mut self, head: Head, keyed: bool) -> Append {
        self.made += 1;
        let id = self.made;
        let mut payloads = Vec::new();
        let random = self.random.below(4);
        let count = if keyed { random.min(1) } else { random.max(1) };
        for number in 0..count {
            let max = if self.large { 700_000 } else { 6000 };
            let fill = "x".repeat(usize::try_from(self.random.scaled(max)).unwrap());
            let payload = format!(r#"[{{"append":{id},"entry":{number},"fill":"{fill}"}}]"#);
            payloads.push(payload.into_bytes());
        }
        let idempotency = keyed.then(|| Idempotency {
            caller: format!("caller:{}", id % 3),
            key: format!("key-{id}"),
            request_sha256: Digest::sha256(&id.to_be_bytes()),
            outcome: format!("response to {id}").into_bytes(),
        });
        Append { idempotency, ..append_payloads(head, payloads) }
    }

    /// Submits one append, then up to six more that queue while the sequencer (the log's writer
    /// thread) is held at the gate. Some extend the preceding append, and others a stale head.
    fn append_some(&mut self, log: &SqliteLog) -> anyhow::Result<()> {
        let first = self.new_append(self.model.head, true);
        let together = if self.random.once_in(2) { self.random.index(7) } else { 0 };
        self.host.gate.shut();
        let mut leader = log.append(first.clone());
        let leader = self.wait_at_the_gate(&mut leader).map_or_else(|| Ok(leader), Err);
        let mut appends = vec![first];
        let mut attempts = Vec::new();
        // A response before the gate means that the sequencer may have stopped, so skip batching.
        if leader.is_ok() {
            let mut head = self.model.head;
            for _ in 0..together {
                let last = appends.last().filter(|last| !last.entries.is_empty());
                head = last.filter(|_| !self.random.once_in(4)).map_or(head, end_of);
                let keyed = self.random.once_in(2);
                let append = self.new_append(head, keyed);
                attempts.push(log.append(append.clone()));
                appends.push(append);
            }
        }
        self.host.gate.open();
        let mut responses =
            vec![leader.map_or_else(|ready| ready, |attempt| self.runtime.block_on(attempt))];
        responses.extend(attempts.into_iter().map(|attempt| self.runtime.block_on(attempt)));
        self.check_responses(log, &appends, responses)
    }

    /// Waits until the sequencer reaches the gate. Returns the response instead if that arrives
    /// first.
    fn wait_at_the_gate(&self, attempt: &mut Attempt) -> Option<Result<Appended, AppendError>> {
        loop {
            if self.host.gate.holds() {
                return None;
            }
            match attempt.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(response) => return Some(response),
                Poll::Pending => std::thread::yield_now(),
            }
        }
    }

    /// Checks the responses against the model, in queue order.
    fn check_responses(
        &mut self,
        log: &SqliteLog,
        appends: &[Append],
        responses: Vec<Result<Appended, AppendError>>,
    ) -> anyhow::Result<()> {
        let mut stopped = false;
        for (number, (append, response)) in appends.iter().zip(responses).enumerate() {
            self.record_for_retry(append);
            self.report.appends += 1;
            match response {
                Err(AppendError::Stopped { reason }) => {
                    if self.host.disk().fired().is_empty() {
                        bail!("the log stopped without a fault: {reason}");
                    }
                    self.model.unknown.push(append.clone());
                    stopped = true;
                }
                Err(AppendError::Unavailable { .. }) if number > self.options.queue => {
                    self.report.queue_full += 1;
                }
                response if stopped => {
                    bail!("append {number} got a response after a stop: {response:?}");
                }
                response => {
                    let expected = self.model.respond(append);
                    if !Model::matches_expected(&expected, &response) {
                        let key = &append.idempotency;
                        bail!("{key:?} must be {expected:?}, was {response:?}");
                    }
                    match expected {
                        ExpectedResponse::Appended(_) => self.report.acknowledged += 1,
                        ExpectedResponse::Refused(AppendError::KeyUsed(_)) => {
                            self.report.repeats += 1;
                        }
                        ExpectedResponse::Refused(_) => self.report.refused += 1,
                    }
                }
            }
        }
        if stopped && log.stop_reason().is_none() {
            bail!("the log stopped but reports no stop reason");
        }
        self.trace_step(&format!("{} appends, stopped: {stopped}", appends.len()));
        Ok(())
    }

    /// Records an append that has an idempotency key, for later retries.
    fn record_for_retry(&mut self, append: &Append) {
        if append.idempotency.is_some() && !self.model.keyed.contains(append) {
            self.model.keyed.push(append.clone());
        }
    }

    /// Retries an earlier request under the same idempotency key: unchanged, with a different
    /// request hash, or rebuilt on the current head.
    fn repeat(&mut self, log: &SqliteLog) -> anyhow::Result<()> {
        if self.model.keyed.is_empty() {
            return Ok(());
        }
        let at = self.random.index(self.model.keyed.len());
        let mut append = self.model.keyed[at].clone();
        match self.random.below(4) {
            0 => {}
            1 => {
                let other = Digest::sha256(b"another body");
                append.idempotency.as_mut().unwrap().request_sha256 = other;
                if self.model.stored(&append).is_none() {
                    return Ok(());
                }
            }
            _ => {
                let payloads = append.entries.into_iter().map(|pair| pair.payload);
                let entries = append_payloads(self.model.head, payloads).entries;
                append = Append { entries, ..append };
            }
        }
        let response = self.runtime.block_on(log.append(append.clone()));
        let keyed = self.model.keyed.len();
        let settled = self.check_responses(log, &[append], vec![response]);
        // Keep only the original form of the request for later retries.
        self.model.keyed.truncate(keyed);
        settled
    }

    /// Waits until the sequencer is idle. Work that it does after responding would otherwise race
    /// with the next step.
    fn wait_until_idle(&mut self, log: &SqliteLog) {
        // No log contains this head, so the appends are rejected and change nothing.
        let foreign = Head { position: Position::FIRST, leaf: Digest::ZERO };
        for _ in 0..2 {
            let _ = self.runtime.block_on(log.append(append_after(foreign, &["nothing"])));
        }
    }

    /// Checks the head, then reads one page from the first unread entry and one from a random
    /// position.
    fn read(&mut self, log: &SqliteLog) -> anyhow::Result<()> {
        self.wait_until_idle(log);
        let head = log.head();
        if log.stop_reason().is_none() && head.position.get() != self.model.len() {
            bail!("the head is {head:?}, {} were appended", self.model.len());
        }
        if head.position.get() > self.model.len() {
            bail!("the head {head:?} is beyond what was acknowledged");
        }
        self.seen = head;
        let new = self.model.witnessed().size + 1;
        let old = 1 + self.random.below(self.model.len() + 1);
        [new, old].into_iter().try_for_each(|from| self.read_from(log, from))
    }

    fn read_from(&mut self, log: &SqliteLog, from: u64) -> anyhow::Result<()> {
        let page = log.read_from(Position::new(from).unwrap(), PAGE_LIMIT);
        match self.runtime.block_on(page) {
            Ok(page) => {
                self.report.reads += 1;
                page.iter().try_for_each(|record| self.model.read(record))
            }
            Err(error) => self.read_failed(&error),
        }
    }

    /// Accepts a read error only if a fault has fired and the error does not claim corruption.
    fn read_failed(&mut self, error: &ReadError) -> anyhow::Result<()> {
        let fired = self.host.disk().fired().clone();
        self.trace_step(&format!("not read: {error}"));
        self.report.reads_refused += 1;
        match error {
            _ if fired.is_empty() => Err(anyhow!("read failed without a fault: {error}")),
            ReadError::Corrupt { .. } | ReadError::Chain(_) => {
                Err(anyhow!("read reported an I/O fault as corruption: {error}"))
            }
            _ => Ok(()),
        }
    }

    fn read_all(&self, log: &SqliteLog) -> Result<Vec<Record>, ReadError> {
        let mut records: Vec<Record> = Vec::new();
        loop {
            let next = Position::new(u64::try_from(records.len()).unwrap() + 1).unwrap();
            let page = self.runtime.block_on(log.read_from(next, PAGE_LIMIT))?;
            if page.is_empty() {
                return Ok(records);
            }
            records.extend(page);
        }
    }

    /// Checks recovery when no lying sync can have lost data: the log has every acknowledged
    /// append, and beyond those only appends whose result was unknown.
    fn check_recovery(&mut self) -> anyhow::Result<()> {
        let log = self.open().map_err(|error| anyhow!("reopening failed: {error}"))?;
        let verified = log.verify_all().map_err(|error| anyhow!("the log is corrupt: {error}"))?;
        let records = self.read_all(&log).map_err(|error| anyhow!("read failed: {error}"))?;
        if verified != log.head() || verified != head_of(&records) {
            bail!("verified up to {verified:?}, but the head is {:?}", log.head());
        }
        if u64::try_from(records.len()).unwrap() < self.model.len() {
            bail!("{} entries were acknowledged, {} are there", self.model.len(), records.len());
        }
        let (made, lost) = self.model.resolve(&records)?;
        self.report.unknown_committed += made;
        self.report.unknown_not_committed += lost;
        records.iter().try_for_each(|record| self.model.read(record))?;
        if root_at(&records, self.seen.position.get()).is_none() {
            bail!("head {:?} was seen, and is gone", self.seen);
        }
        for append in std::mem::take(&mut self.model.keyed) {
            let key = append.idempotency.as_ref().unwrap();
            let outcome = self.runtime.block_on(log.outcome(&key.caller, &key.key));
            let outcome = outcome.map_err(|error| anyhow!("reading an outcome failed: {error}"))?;
            // For an append without entries whose result was unknown, only the stored outcome shows
            // whether it was committed.
            if append.entries.is_empty()
                && self.model.stored(&append).is_none()
                && outcome.is_some()
            {
                self.model.respond(&append);
            }
            if outcome.as_ref() != self.model.stored(&append) {
                let stored = self.model.stored(&append);
                bail!("key {} has outcome {outcome:?}, not {stored:?}", key.key);
            }
            self.model.keyed.push(append);
        }
        // Close the log cleanly, so that the next run starts with a synced disk.
        drop(log);
        self.report.reopened += 1;
        Ok(())
    }

    /// Checks recovery after a lying sync and a power cut: losing witnessed entries must either
    /// surface as an error or be detectable by the witness.
    fn check_after_lying_sync(&mut self) -> anyhow::Result<()> {
        let witnessed_head = self.model.witnessed();
        let log = match self.open() {
            Ok(log) => log,
            Err(error) => {
                self.trace_step(&format!("refused: {error}"));
                self.report.lies_found_at_opening += 1;
                return Ok(());
            }
        };
        let records = match log.verify_all().and_then(|_| self.read_all(&log)) {
            Ok(records) => records,
            Err(error) => {
                self.trace_step(&format!("corrupt: {error}"));
                self.report.lies_found_by_verifying += 1;
                return Ok(());
            }
        };
        let certain = self.model.entries.len();
        for record in records.iter().take(certain) {
            self.model.read(record)?;
        }
        if records.len() >= certain {
            self.report.lies_without_loss += 1;
            return Ok(());
        }
        self.report.lies_cut_short += 1;
        if u64::try_from(records.len()).unwrap() >= witnessed_head.size {
            return Ok(());
        }
        // The witness has seen a larger tree, so it detects the truncation immediately. Check that
        // it still would if the log grew back to that size.
        self.report.detected_by_witness += 1;
        self.check_fork_is_detectable(&log, witnessed_head)
    }

    /// Regrows the log to the size that the witness saw, and checks that its root differs from the
    /// witnessed one.
    fn check_fork_is_detectable(
        &mut self,
        log: &SqliteLog,
        witnessed_head: strongroom_store::eventlog::TreeHead,
    ) -> anyhow::Result<()> {
        while log.head().position.get() < witnessed_head.size {
            if self.runtime.block_on(log.append(append_after(log.head(), &["later"]))).is_err() {
                self.report.lies_found_by_appending += 1;
                return Ok(());
            }
        }
        let records = self.read_all(log).map_err(|error| anyhow!("read failed: {error}"))?;
        if root_at(&records, witnessed_head.size) == Some(witnessed_head.root) {
            bail!("a forked log has the witnessed root");
        }
        Ok(())
    }
}

impl Drop for History {
    fn drop(&mut self) {
        self.host.unregister();
    }
}
