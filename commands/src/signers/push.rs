//! Keeps one signer connected, and pushes new entries and checkpoints to it. A signer with a
//! different log gets none.
//!
//! Each message costs one signature and one verification, however many entries it has. While the
//! log is busy, entries are therefore batched for up to 250 ms, unless a request or a checkpoint
//! needs them.

use super::{
    builds::record_report,
    copies::{HeadSigner, sign_head},
    link::Link,
    peer::{Peer, SignerConnection},
    restored::RestoreStage,
    witness::has_other_log,
};
use crate::{
    Bus,
    checkpoints::{CheckpointCache, CheckpointWatch, CosignedCheckpoint},
    jobs::gathering_time,
    reasons,
};
use backon::{BackoffBuilder as _, ExponentialBuilder};
use std::{collections::VecDeque, convert::Infallible, sync::Arc, time::Duration};
use strongroom_domain::{
    Command, Digest, ErrorCode, Head, Reason,
    protocol::{LogEntry, SignerRequest, SignerResponse},
    signer::BuildReport,
};
use strongroom_store::{Position, ReadError, Record};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// The maximum number of entries in one message.
const MAX_MESSAGE_ENTRIES: usize = 512;
/// A message ends with the entry that makes it longer than this. Escaped as JSON it may double,
/// which is still less than the longest frame.
const MAX_MESSAGE_BYTES: usize = 2 * 1024 * 1024;
/// The timeout for reading our own log. Without it, a read that hangs would keep the signer
/// disconnected.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// How often the server polls the signer's status. Must be below the signer's idle timeout.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// The shortest pause before a retry.
const MIN_PAUSE: Duration = Duration::from_millis(100);
/// The backoff between connection attempts.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(MIN_PAUSE)
    .with_max_delay(Duration::from_secs(2))
    .without_max_times();

/// Why a session ended.
#[derive(Debug)]
enum SessionEnd {
    /// The failure is transient, so the server reconnects.
    Lost(Reason),
    /// The server reconnects, but an operator has to take the reason's next step first.
    Stuck(Reason),
    /// The logs differ. An operator must find out which is correct.
    OtherLog(Reason),
}

impl From<ReadError> for SessionEnd {
    fn from(error: ReadError) -> Self {
        Self::Lost(reasons::own_log_unreadable().with_diagnostic(error))
    }
}

/// Reconnects whenever a session ends. Never returns.
pub(super) async fn keep_connected(
    peer: Arc<Peer>,
    bus: Bus,
    checkpoint_cache: CheckpointCache,
    head_signer: Arc<dyn HeadSigner>,
) {
    let mut pauses = BACKOFF.build();
    // Logs an outage once, not every two seconds.
    let mut last_message = None;
    loop {
        let mut reached = false;
        let Err(end) =
            session(&peer, &bus, &checkpoint_cache, head_signer.as_ref(), &mut reached).await;
        let (SessionEnd::Lost(reason) | SessionEnd::Stuck(reason) | SessionEnd::OtherLog(reason)) =
            &end;
        let (signer, reason) = (peer.signer, reason.clone());
        // Compares messages, because equal reasons can have different diagnostics.
        let message = Some(reason.to_string());
        if reached || message != last_message {
            tracing::warn!(%signer, %reason, "signer not reached");
            last_message = message;
        }
        peer.set_connection(match end {
            SessionEnd::Lost(reason) => {
                SignerConnection::Disconnected { reason, needs_human: false }
            }
            SessionEnd::Stuck(reason) => {
                SignerConnection::Disconnected { reason, needs_human: true }
            }
            SessionEnd::OtherLog(reason) => SignerConnection::OtherLog { reason },
        });
        record_loss(&peer, &bus, reason).await;
        if reached {
            pauses = BACKOFF.build();
        }
        sleep(pauses.next().unwrap_or(MIN_PAUSE)).await;
    }
}

/// Records in the log that the signer is disconnected. The domain ignores duplicates.
async fn record_loss(peer: &Peer, bus: &Bus, reason: Reason) {
    let enrolled = bus.read(|state| peer.enrolled(state).is_ok());
    if !enrolled {
        return;
    }
    let command = Command::LoseSigner { signer: peer.signer, reason };
    if let Err(error) = bus.record(command).await {
        tracing::warn!(signer = %peer.signer, %error, "can't record whether a signer is connected");
    }
}

/// Connects to the signer and sends it the log, until the connection ends. Sets `reached` once the
/// signer has caught up with the log.
async fn session(
    peer: &Peer,
    bus: &Bus,
    checkpoint_cache: &CheckpointCache,
    head_signer: &dyn HeadSigner,
    reached: &mut bool,
) -> Result<Infallible, SessionEnd> {
    let identity_key = bus.read(|state| peer.enrolled(state)).map_err(SessionEnd::Lost)?;
    peer.forget_other_log();
    let link = Arc::new(peer.connect(identity_key).await.map_err(SessionEnd::Lost)?);
    let updates = checkpoint_cache.subscribe();
    let unsent = VecDeque::new();
    let last = 0;
    let seen_checkpoint = 0;
    let is_following = false;
    let conversation = Conversation {
        peer,
        bus,
        link: &link,
        updates,
        unsent,
        last,
        seen_checkpoint,
        is_following,
    };
    let ended = conversation.run(checkpoint_cache, head_signer, reached).await;
    link.close();
    ended
}

struct Conversation<'a> {
    peer: &'a Peer,
    bus: &'a Bus,
    link: &'a Arc<Link>,
    updates: CheckpointWatch,
    /// Checkpoints that the signer hasn't seen yet, the smallest first.
    unsent: VecDeque<Arc<CosignedCheckpoint>>,
    /// The number of the last one in `unsent`. 0 for checkpoints from before the session.
    last: u64,
    /// The signer has seen the checkpoints up to this number. Every session starts at 0, because
    /// the signer may have lost them.
    seen_checkpoint: u64,
    /// Whether the signer has the whole log, or has accepted an entry in this session. One that
    /// refuses the next entry in every session doesn't count as connected.
    is_following: bool,
}

impl Conversation<'_> {
    async fn run(
        mut self,
        checkpoint_cache: &CheckpointCache,
        head_signer: &dyn HeadSigner,
        reached: &mut bool,
    ) -> Result<Infallible, SessionEnd> {
        let Self { peer, bus, link, .. } = self;
        // Check this first, because a signer with a different log must get nothing from ours.
        let SignerStatus { genesis, mut head, cosigned, .. } = status(peer, bus, link).await?;
        if let Some(leaf) = genesis {
            check_is_in_our_log(bus, Head { position: Position::FIRST, leaf }).await?;
        }
        check_is_in_our_log(bus, head).await?;
        check_not_restored(peer, bus, cosigned)?;
        // These show the signer how old the entries are that it missed.
        self.unsent = checkpoint_cache.earlier(head.position.get());
        let caught_up = bus.log().head().position;
        let next = head.position.next().unwrap_or(Position::LAST);
        let mut entries = bus.log().subscribe(next);
        let mut next_status = Instant::now() + KEEP_ALIVE_INTERVAL;
        let mut gathering_end = None;
        loop {
            self.is_following |= head.position >= caught_up;
            self.set_connection(head);
            if !*reached && head.position >= caught_up {
                *reached = true;
                tracing::info!(signer = %peer.signer, position = %head.position, "signer reached");
                record_report(peer, bus, self.check_status(head).await?).await;
            }
            self.send_checkpoints(head).await?;
            tokio::select! {
                // Requests wait for the unsent checkpoints, and these wait for their entries.
                batch = entries.next_batch(), if gathering_end.is_none() || !self.unsent.is_empty() => {
                    let batch = match batch {
                        // Meanwhile the signer stays connected.
                        Err(ReadError::Unavailable { .. }) => {
                            sleep(MIN_PAUSE).await;
                            continue;
                        }
                        batch => batch?,
                    };
                    // A signer that is catching up gets the next page immediately.
                    let pause = gathering_time(batch.len().try_into().unwrap_or(u64::MAX));
                    gathering_end = (*reached && !pause.is_zero()).then(|| Instant::now() + pause);
                    for part in split(&batch) {
                        head = push(peer, bus, link, head_signer, part).await?;
                        self.is_following = true;
                        self.set_connection(head);
                        self.send_checkpoints(head).await?;
                    }
                }
                () = peer.gather_entries(gathering_end) => gathering_end = None,
                Ok(()) = self.updates.changed(), if self.unsent.is_empty() => {}
                reason = link.closed() => return Err(SessionEnd::Lost(reason)),
                reason = peer.other_log() => return Err(SessionEnd::OtherLog(reason)),
                // This also ends a read of our own log that hangs, so it runs while the signer
                // catches up, too.
                () = sleep_until(next_status) => {
                    let report = self.check_status(head).await?;
                    if *reached {
                        record_report(peer, bus, report).await;
                    }
                    next_status = Instant::now() + KEEP_ALIVE_INTERVAL;
                }
            }
        }
    }

    /// Checks that the signer still responds, and returns its build report.
    async fn check_status(&self, head: Head) -> Result<Option<BuildReport>, SessionEnd> {
        let SignerStatus { head: new_head, report, .. } =
            status(self.peer, self.bus, self.link).await?;
        // No other sender should push entries to the signer, so its head must still be the same.
        if new_head != head {
            check_is_in_our_log(self.bus, new_head).await?;
            return Err(SessionEnd::Lost(reasons::signer_log_grew(new_head.position)));
        }
        Ok(report)
    }

    fn set_connection(&self, head: Head) {
        if !self.is_following {
            return;
        }
        let link = Arc::clone(self.link);
        let acknowledged = head.position.get();
        let seen_checkpoint = self.seen_checkpoint;
        self.peer.set_connection(SignerConnection::Connected {
            link,
            acknowledged,
            seen_checkpoint,
        });
    }

    /// Sends the checkpoints whose entries the signer has read. The others wait until it has read
    /// more.
    async fn send_checkpoints(&mut self, head: Head) -> Result<(), SessionEnd> {
        loop {
            let is_read =
                |next: &mut Arc<CosignedCheckpoint>| next.head.size <= head.position.get();
            while let Some(checkpoint) = self.unsent.pop_front_if(is_read) {
                if !self.send_checkpoint(&checkpoint).await? && self.last == 0 {
                    // This checkpoint predates the session, and the witnesses have changed since.
                    // The signer would refuse the other old checkpoints too.
                    self.unsent.clear();
                }
            }
            if !self.unsent.is_empty() {
                return Ok(());
            }
            if self.seen_checkpoint < self.last {
                self.seen_checkpoint = self.last;
                self.set_connection(head);
            }
            (self.unsent, self.last) = self.updates.borrow_and_update().after(self.seen_checkpoint);
            if self.last == self.seen_checkpoint {
                return Ok(());
            }
        }
    }

    /// Sends a checkpoint. Returns whether the signer accepts it. If not, the session continues:
    /// the signer reads and cosigns, but uses no key.
    async fn send_checkpoint(&self, checkpoint: &CosignedCheckpoint) -> Result<bool, SessionEnd> {
        let request = SignerRequest::Checkpoint { checkpoint: checkpoint.text.clone() };
        match self.link.request(&request).await {
            Ok(SignerResponse::Witnessed { .. }) => Ok(true),
            Ok(SignerResponse::Refused(refusal)) if has_other_log(refusal.code) => {
                Err(SessionEnd::OtherLog(refusal.reason))
            }
            Ok(SignerResponse::Refused(refusal)) => {
                let signer = self.peer.signer;
                let size = checkpoint.head.size;
                tracing::warn!(%signer, size, %refusal, "a signer refused a checkpoint");
                Ok(false)
            }
            Ok(other) => Err(unexpected(other)),
            Err(error) => Err(SessionEnd::Lost(error.reason())),
        }
    }
}

/// The parts of [`SignerResponse::Status`] that a session needs.
struct SignerStatus {
    genesis: Option<Digest>,
    head: Head,
    cosigned: Option<u64>,
    report: Option<BuildReport>,
}

/// Requests the signer's status, and records its build, halts and clock time.
async fn status(peer: &Peer, bus: &Bus, link: &Link) -> Result<SignerStatus, SessionEnd> {
    match link.request(&SignerRequest::Status).await {
        Ok(SignerResponse::Status {
            signer,
            genesis,
            head,
            cosigned,
            now,
            report,
            halts,
            compaction_failed,
            ..
        }) if signer == peer.signer => {
            bus.clock().record_signer_time(signer, now);
            peer.report_halts(halts);
            peer.report_compaction(compaction_failed);
            peer.heard_build().build = report.as_ref().map(|report| report.running.build);
            Ok(SignerStatus { genesis, head, cosigned, report: report.map(|report| *report) })
        }
        Ok(SignerResponse::Status { signer, .. }) => {
            Err(SessionEnd::Lost(reasons::signer_identity_mismatch(signer)))
        }
        Ok(other) => Err(unexpected(other)),
        Err(error) => Err(SessionEnd::Lost(error.reason())),
    }
}

/// Checks that the head which a signer reports is an entry of our log.
async fn check_is_in_our_log(bus: &Bus, head: Head) -> Result<(), SessionEnd> {
    if head.position == Position::START {
        return Ok(());
    }
    let log = bus.log();
    let own = log.head().position;
    if head.position > own {
        let reason = reasons::signer_ahead_of_log(head.position, own);
        return Err(SessionEnd::OtherLog(reason));
    }
    let page = timeout(READ_TIMEOUT, log.read_from(head.position, 1)).await;
    let page = page.map_err(|_late| SessionEnd::Lost(reasons::own_log_unresponsive()))??;
    let own_leaf = page.first().map(Record::leaf);
    if own_leaf == Some(head.leaf) {
        return Ok(());
    }
    let reason = reasons::signer_entry_differs(head.position, head.leaf);
    Err(SessionEnd::OtherLog(reason))
}

/// Ends the session if the signer has lost cosignatures, until it is quarantined.
fn check_not_restored(peer: &Peer, bus: &Bus, cosigned: Option<u64>) -> Result<(), SessionEnd> {
    let (before, stage) = bus.read(|state| {
        let mut record = peer.cosignatures();
        let before = record.update(state, peer.signer);
        if let Some(remembered) = cosigned {
            record.compare(state, remembered);
        }
        (before, record.update(state, peer.signer))
    });
    if stage != before {
        // Its alert must open even if it was already disconnected, or is quarantined.
        peer.wake_jobs();
    }
    match stage {
        Some(RestoreStage::Detected) => Err(SessionEnd::Stuck(reasons::signer_restored())),
        Some(RestoreStage::Quarantined) | None => Ok(()),
    }
}

/// Splits a batch of entries into messages.
fn split(batch: &[Record]) -> Vec<&[Record]> {
    let mut parts = Vec::new();
    let mut rest = batch;
    while !rest.is_empty() {
        let mut bytes = 0_usize;
        let fits = |record: &&Record| {
            let before = bytes;
            bytes = bytes.saturating_add(record.bytes.len()).saturating_add(record.payload.len());
            before < MAX_MESSAGE_BYTES
        };
        let count = rest.iter().take(MAX_MESSAGE_ENTRIES).take_while(fits).count().max(1);
        let (part, after) = rest.split_at(count.min(rest.len()));
        parts.push(part);
        rest = after;
    }
    parts
}

/// Sends entries with the server's signature, and checks that the last of them became the signer's
/// head.
async fn push(
    peer: &Peer,
    bus: &Bus,
    link: &Link,
    head_signer: &dyn HeadSigner,
    part: &[Record],
) -> Result<Head, SessionEnd> {
    let Some(last) = part.last() else {
        return Err(SessionEnd::Lost(reasons::push_batch_empty()));
    };
    let expected = Head { position: last.entry.position, leaf: last.leaf() };
    let entries = part.iter().map(entry).collect::<Result<_, _>>()?;
    let signed_head = Some(sign_head(bus, head_signer, expected).map_err(SessionEnd::Lost)?);
    match link.request(&SignerRequest::Extend { entries, signed_head }).await {
        Ok(SignerResponse::Status { signer, head, .. })
            if signer == peer.signer && head == expected =>
        {
            Ok(head)
        }
        Ok(SignerResponse::Status { head, .. }) => {
            let reason = reasons::signer_head_mismatch(
                expected.position,
                expected.leaf,
                head.position,
                head.leaf,
            );
            Err(SessionEnd::OtherLog(reason))
        }
        Ok(other) => Err(unexpected(other)),
        Err(error) => Err(SessionEnd::Lost(error.reason())),
    }
}

fn entry(record: &Record) -> Result<LogEntry, SessionEnd> {
    let text = |bytes: &[u8]| {
        String::from_utf8(bytes.to_vec()).map_err(|_binary| {
            let reason = reasons::own_entry_not_utf8(record.entry.position);
            SessionEnd::Lost(reason)
        })
    };
    Ok(LogEntry { entry: text(&record.bytes)?, payload: text(&record.payload)? })
}

/// Decides how the session ends after an unexpected response.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other response fits the request")]
fn unexpected(response: SignerResponse) -> SessionEnd {
    match response {
        // The signer was restarted meanwhile, and needs earlier entries again.
        SignerResponse::Refused(refusal) if refusal.code == ErrorCode::SignerLogBehind => {
            SessionEnd::Lost(reasons::signer_fell_behind(refusal.reason))
        }
        SignerResponse::Refused(refusal) if refusal.code == ErrorCode::SignerClock => {
            SessionEnd::Stuck(reasons::signer_clock_disagrees(refusal.reason))
        }
        SignerResponse::Refused(refusal)
            if matches!(refusal.code, ErrorCode::SignerVersion | ErrorCode::SignerProtocol) =>
        {
            SessionEnd::Stuck(reasons::signer_needs_update(refusal.reason))
        }
        // Any other error code means that the signer refuses an entry of our log.
        SignerResponse::Refused(refusal) => SessionEnd::OtherLog(refusal.reason),
        SignerResponse::Unavailable { reason } => {
            SessionEnd::Lost(reasons::signer_reports_unavailable().with_diagnostic(reason))
        }
        SignerResponse::Corrupt { reason, .. } => {
            SessionEnd::Stuck(reasons::signer_reports_corruption(reason))
        }
        _ => SessionEnd::Lost(reasons::response_unexpected()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain::Refusal;

    #[test]
    fn an_alert_says_what_a_user_must_do_for_a_signer() {
        let refused = |code| {
            unexpected(SignerResponse::Refused(Refusal::new(code, reasons::key_not_found())))
        };
        for (code, expected) in [
            (ErrorCode::SignerVersion, "signer_needs_update"),
            (ErrorCode::SignerProtocol, "signer_needs_update"),
            (ErrorCode::SignerClock, "signer_clock_disagrees"),
        ] {
            let end = refused(code);
            let is_expected = matches!(
                &end, SessionEnd::Stuck(reason) if reason.code() == expected
            );
            assert!(is_expected, "{code}: {end:?}");
        }
        assert!(matches!(refused(ErrorCode::SignerLogBehind), SessionEnd::Lost(_)));
        assert!(matches!(refused(ErrorCode::SignerLogFork), SessionEnd::OtherLog(_)));
    }
}
