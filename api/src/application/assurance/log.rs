//! API operations that serve the raw event log, and the proofs with which third parties can verify
//! it.
//!
//! The log is a transparency log in the C2SP formats: *witnesses* cosign its checkpoints, and a
//! *receipt* proves that a checkpoint includes an entry. This code runs on the custody server and
//! on *mirrors*, which are read replicas that verify the log.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, SystemTime},
};

use futures::{Stream, TryStreamExt as _, stream};
use serde::Deserialize;
use strongroom_api_types::{queries::LogEntriesQuery, responses::CheckpointNote};
use strongroom_commands::checkpoints::{CosignedCheckpoint, Health, Policy};
use strongroom_domain::{TransferId, governance::Role};
use strongroom_eventlog::{Digest, NoteError, Receipt, Tile};
use strongroom_follower::NO_CHECKPOINT_YET;
use strongroom_projections::{ENTRIES, EntryRow, Row};
use strongroom_store::{PAGE_LIMIT, Position, ReadError, Record, Subscription, inclusion};
use utoipa::IntoParams;

use crate::{
    application::{
        ApiError, Application, Call, Caller, Host, MirrorLink, OnMirror, Operation,
        ReasonPresenter,
        details::transfer_streams,
        operation::{get, get_with_query},
        paging::page_limit,
        views,
    },
    authorization::LOG_READERS,
    op::{Audience, Op},
    reasons,
};

/// The maximum duration of a long poll, in seconds. It is shorter than the request timeout.
pub(crate) const MAX_WAIT_S: u64 = 20;

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get_with_query(
            Op::ReadLogEntries,
            "/api/v1/log/entries",
            Audience::Admin,
            OnMirror::EvenIfStale,
            |application, call: Call<LogEntriesQuery>| async move {
                let LogEntriesQuery { limit, after, wait_s } = call.request;
                application.log_entries(after.unwrap_or(0), limit, wait_s).await
            },
        )
        .describe(
            "Returns log entries exactly as they are stored.",
            "To follow the log, send `cursor` of each response as `after` of the next request. Then \
             you get each entry once, and miss none.",
        )
        .roles(LOG_READERS),
        get(
            Op::ReadLogHead,
            "/api/v1/log/head",
            Audience::Admin,
            OnMirror::EvenIfStale,
            |application, _| async move { Ok(application.log_head()) },
        )
        .describe("Returns the number and the hash of the log's newest entry.", "")
        .roles(&Role::ALL),
        get(
            Op::ReadLogCheckpoint,
            "/api/v1/log/checkpoint",
            Audience::Admin,
            OnMirror::EvenIfStale,
            |application, call| async move {
                application.checkpoint_view(&application.presenter(&call.caller).await)
            },
        )
        .describe("Returns the newest checkpoint in JSON, and which witnesses don't respond.", "")
        .roles(&Role::ALL),
        get_with_query(
            Op::AwaitCheckpoint,
            "/api/v1/log/checkpoint/next",
            Audience::Admin,
            OnMirror::Verified,
            Application::next_checkpoint,
        )
        .describe(
            "Waits for new entries, and returns a checkpoint of the whole log.",
            "Mirrors follow the log with this. If its cosignatures are older than `wait_s`, the \
             witnesses renew them first, which proves that they have cosigned no later entry. While \
             they are unavailable, the newest checkpoint is returned after five more seconds.",
        )
        .roles(LOG_READERS),
    ]
}

/// The entries that the caller already has.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct AwaitCheckpoint {
    /// The number of entries that the caller has. Default: 0.
    after: Option<u64>,
    /// How many seconds to wait if there is no later entry yet. At most 20. Default: 0.
    wait_s: Option<u64>,
}

#[expect(
    clippy::redundant_closure_for_method_calls,
    reason = "a method's path is not general enough in the view's lifetime"
)]
impl Application {
    /// Returns the entries after a position. If there are none yet, it waits for one, up to
    /// `wait_s` seconds.
    pub async fn log_entries(
        &self,
        after: u64,
        limit: Option<u32>,
        wait_s: Option<u64>,
    ) -> Result<views::LogEntryPage, ApiError> {
        let limit = page_limit(limit)?;
        let from = position_after(after)?;
        self.wait_for_entry(after, wait_limit("wait_s", wait_s)?).await?;
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let records = self.stop_if_corrupt(self.bus().log().read_from(from, limit).await)?;
        let items: Vec<_> = records.iter().map(entry_view).collect();
        let cursor = items.last().map_or(after, |last| last.position);
        let next = Some(cursor).filter(|last| *last < self.bus().log().head().position.get());
        Ok(views::LogEntryPage { items, next, cursor })
    }

    /// Returns once the log has an entry after a position, or after `max_wait`.
    async fn wait_for_entry(&self, after: u64, max_wait: Duration) -> Result<(), ApiError> {
        let log = self.bus().log();
        let next = position_after(after)?;
        if max_wait.is_zero() || log.head().position.get() > after {
            return Ok(());
        }
        let mut subscription = log.subscribe(next);
        match tokio::time::timeout(max_wait, subscription.next_batch()).await {
            Ok(batch) => self.stop_if_corrupt(batch.map(|_| ())),
            Err(_elapsed) => Ok(()),
        }
    }

    /// Returns the position and leaf hash of the log's newest entry.
    pub fn log_head(&self) -> views::LogHead {
        let head = self.bus().log().head();
        views::LogHead { position: head.position.get(), leaf: head.leaf.to_string() }
    }

    /// Returns every entry after a position, and then new ones. It checks `may_read` before each
    /// batch, because the caller's token may have been revoked, or its owner may have lost a role.
    pub fn follow<F, A>(
        &self,
        after: u64,
        may_read: F,
    ) -> Result<impl Stream<Item = Result<views::LogEntry, ApiError>> + use<F, A>, ApiError>
    where
        F: Fn() -> A + Send + 'static,
        A: Future<Output = Result<(), ApiError>> + Send,
    {
        let subscription = self.bus().log().subscribe(position_after(after)?);
        let next_batch = |(mut subscription, may_read): (Subscription, F)| async move {
            let batch = match subscription.next_batch().await {
                Err(ReadError::Closed) => return Ok(None),
                batch => batch?,
            };
            may_read().await?;
            let entries: Vec<_> = batch.iter().map(entry_view).map(Ok).collect();
            Ok::<_, ApiError>(Some((stream::iter(entries), (subscription, may_read))))
        };
        Ok(stream::try_unfold((subscription, may_read), next_batch).try_flatten())
    }

    /// Returns the reason why the projections lack the newest entries of the log, or `None` if they
    /// have all of them.
    pub async fn why_projections_lag(&self) -> Result<Option<String>, ApiError> {
        match self.read(|view| view.head()).await {
            Err(ApiError::Unavailable(reason)) => Ok(Some(reason)),
            result => result.map(|_| None),
        }
    }

    /// Runs the readiness check. Fails if the server can't serve requests. The returned text also
    /// reports stalled checkpoints.
    pub async fn ready(&self) -> Result<String, ApiError> {
        if let Some(reason) = self.worker().fatal_error() {
            return Err(ApiError::Unavailable(reason));
        }
        self.mirror().map_or(Ok(()), MirrorLink::require_current)?;
        // A load balancer must keep sending freezes to the only active server.
        if !matches!(self.0.parts.host, crate::application::Host::Mirror(_))
            && let Some(error) = &*self.0.parts.projections.write_error().borrow()
        {
            return Ok(format!("ready\nno reads or new orders: {error}\n"));
        }
        self.read(|view| view.head()).await?;
        Ok(match self.witness_health().trouble {
            None => "ready\n".to_owned(),
            Some(reason) => format!("ready\nno new checkpoint: {reason}\n"),
        })
    }
}

/// Checks the parameter `field`, which is how many seconds a long poll may wait.
pub(in crate::application) fn wait_limit(
    field: &str,
    seconds: Option<u64>,
) -> Result<Duration, ApiError> {
    let seconds = seconds.unwrap_or(0);
    if seconds > MAX_WAIT_S {
        let problem = format!("expected 0 to {MAX_WAIT_S}, but got {seconds}");
        return Err(ApiError::invalid_field(field, problem));
    }
    Ok(Duration::from_secs(seconds))
}

/// Validates the parameter `after`, and returns the position that follows it.
pub(in crate::application) fn position_after(after: u64) -> Result<Position, ApiError> {
    after.checked_add(1).and_then(Position::new).ok_or_else(|| {
        ApiError::invalid_field("after", format!("{after} can't be a position in the log"))
    })
}

fn entry_view(record: &Record) -> views::LogEntry {
    views::LogEntry {
        position: record.entry.position.get(),
        time: record.entry.time.to_string(),
        leaf: record.leaf().to_string(),
        // Both are JSON, so they are valid UTF-8.
        entry: String::from_utf8_lossy(&record.bytes).into_owned(),
        payload: String::from_utf8_lossy(&record.payload).into_owned(),
    }
}

impl Application {
    /// Returns the newest checkpoint that enough witnesses have cosigned.
    pub fn checkpoint(&self) -> Result<Arc<CosignedCheckpoint>, ApiError> {
        let published = match &self.0.parts.host {
            Host::Custody(custody) => custody.checkpoints.published(),
            Host::Mirror(link) => link.status.borrow().checkpoint.clone(),
        };
        published.ok_or_else(|| {
            let reason = self.witness_health().trouble;
            let reason = reason.unwrap_or_else(reasons::first_checkpoint_pending);
            ApiError::Unavailable(format!("{NO_CHECKPOINT_YET}: {reason}"))
        })
    }

    /// Returns the status of the witnesses. It is empty on a mirror, which doesn't contact them.
    fn witness_health(&self) -> Health {
        self.custody().map_or_default(|custody| custody.checkpoints.health())
    }

    /// Waits briefly for a checkpoint that covers the entry at `position`.
    async fn checkpoint_covering(
        &self,
        position: u64,
    ) -> Result<Arc<CosignedCheckpoint>, ApiError> {
        match &self.0.parts.host {
            Host::Custody(custody) => {
                let checkpoint = custody.checkpoints.publish(position).await;
                checkpoint.map_err(|error| ApiError::Unavailable(error.to_string()))
            }
            Host::Mirror(link) => link.checkpoint_covering(position).await.ok_or_else(|| {
                ApiError::Unavailable("the mirror is still catching up: try again soon".to_owned())
            }),
        }
    }

    async fn next_checkpoint(
        self,
        call: Call<AwaitCheckpoint>,
    ) -> Result<CheckpointNote, ApiError> {
        let AwaitCheckpoint { after, wait_s } = call.request;
        let wait = wait_limit("wait_s", wait_s)?;
        self.wait_for_entry(after.unwrap_or(0), wait).await?;
        match &self.0.parts.host {
            // Cosignatures have whole seconds, so even a new one can be a second old.
            Host::Custody(custody) => {
                if let Some(renewed) = custody.checkpoints.renew(wait.as_secs().max(2)).await {
                    return Ok(CheckpointNote { note: renewed.text.clone() });
                }
            }
            Host::Mirror(link) => {
                link.checkpoint_covering(self.bus().log().head().position.get()).await;
            }
        }
        Ok(CheckpointNote { note: self.checkpoint()?.text.clone() })
    }

    /// Returns the newest witnessed checkpoint, with the status of each witness.
    pub fn checkpoint_view(
        &self,
        presenter: &ReasonPresenter,
    ) -> Result<views::Checkpoint, ApiError> {
        let checkpoint = self.checkpoint()?;
        let health = self.witness_health();
        let entries = self.bus().log().head().position.get();
        let age_s = |time: SystemTime| time.elapsed().unwrap_or_default().as_secs();
        let cosigned_by = checkpoint.cosigners.iter().map(|cosigner| cosigner.name.to_string());
        let response = |(name, at)| views::LastWitnessResponse { name, age_s: age_s(at) };
        let silent = health
            .silent
            .into_iter()
            .map(|(name, reason)| views::SilentWitness { name, reason: presenter.view(&reason) });
        Ok(views::Checkpoint {
            origin: checkpoint.origin.clone(),
            size: checkpoint.head.size,
            root: checkpoint.head.root.to_string(),
            entries,
            age_s: age_s(checkpoint.since),
            cosigned_by: cosigned_by.collect(),
            responses: health.cosigned_at.into_iter().map(response).collect(),
            silent: silent.collect(),
            trouble: health.trouble.map(|reason| presenter.view(&reason)),
        })
    }

    /// Returns the witness policy: the witnesses, and how many must cosign a checkpoint (C2SP
    /// tlog-policy).
    pub fn witness_policy(&self) -> Result<String, ApiError> {
        let policy = Policy::current(self.bus())
            .map_err(|reason| ApiError::Unavailable(reason.to_string()))?;
        Ok(policy.text())
    }

    /// Returns a tile of Merkle tree hashes, from which verifiers compute proofs (C2SP tlog-tiles).
    pub async fn tile(&self, path: &str) -> Result<Vec<u8>, ApiError> {
        let tile = self.published_tile(path, path)?;
        let tiles = self.stop_if_corrupt(self.bus().log().tiles(&[tile]).await)?;
        let hashes = tiles.into_iter().flatten();
        Ok(hashes.flat_map(|hash| *hash.as_bytes()).collect())
    }

    /// Returns the length-prefixed entries whose hashes are in a tile (C2SP tlog-tiles).
    pub async fn entry_bundle(&self, path: &str) -> Result<Vec<u8>, ApiError> {
        let tile = self.published_tile(&format!("0/{path}"), path)?;
        let missing = || ApiError::NotFound { what: "tile", id: path.to_owned() };
        let (first, end) = tile.leaves().ok_or_else(missing)?;
        let mut bundle = Vec::new();
        let mut next = first;
        while next < end {
            let remaining = usize::try_from(end.saturating_sub(next)).unwrap_or(PAGE_LIMIT);
            let from = Position::new(next.saturating_add(1)).unwrap_or(Position::FIRST);
            let page = self.bus().log().read_from(from, remaining.min(PAGE_LIMIT)).await;
            let page = self.stop_if_corrupt(page)?;
            if page.is_empty() {
                return self
                    .stop_if_corrupt(Err(ApiError::Corrupt(format!("entry {from} is missing"))));
            }
            for record in page {
                self.stop_if_corrupt(append_entry(&mut bundle, &record))?;
                next = next.saturating_add(1);
            }
        }
        Ok(bundle)
    }

    /// Parses the name of a tile that a checkpoint covers completely. Errors name it as in the
    /// request, by `requested_path`.
    fn published_tile(&self, text: &str, requested_path: &str) -> Result<Tile, ApiError> {
        let tile = text.parse::<Tile>().map_err(|error| ApiError::Malformed(error.to_string()))?;
        let size = self.checkpoint().map_or(0, |checkpoint| checkpoint.head.size);
        let is_published = tile.leaves().is_some_and(|(_, end)| end <= size);
        let missing = || ApiError::NotFound { what: "tile", id: requested_path.to_owned() };
        if is_published { Ok(tile) } else { Err(missing()) }
    }

    /// Returns an inclusion proof for an entry (C2SP tlog-proof), once a checkpoint covers it. To
    /// disclose only part of the entry, set `event` to the number of an event, or to 0 for the
    /// command.
    pub async fn receipt(&self, position: u64, event: Option<usize>) -> Result<String, ApiError> {
        let receipts = self.receipts(BTreeSet::from([position])).await?;
        let Some(number) = event else { return Ok(joined_text(&receipts)) };
        let partial_receipt = receipts.first().and_then(|receipt| receipt.disclose_only(number));
        let missing = || ApiError::NotFound { what: "event", id: number.to_string() };
        Ok(partial_receipt.ok_or_else(missing)?.to_string())
    }

    /// Returns the concatenated receipts of all entries about a transfer.
    pub async fn transaction_receipts(
        &self,
        caller: &Caller,
        transfer: TransferId,
    ) -> Result<String, ApiError> {
        let streams = transfer_streams(&self.transfer(caller, transfer).await?)?;
        let entries =
            self.read(move |view| view.matching(&ENTRIES, EntryRow::stream.name, &streams)).await?;
        let positions = entries.iter().map(Row::position);
        Ok(joined_text(&self.receipts(positions.collect()).await?))
    }

    /// Returns the receipts of entries, all with the same checkpoint.
    async fn receipts(&self, positions: BTreeSet<u64>) -> Result<Vec<Receipt>, ApiError> {
        let log = self.bus().log();
        let missing =
            |position: &u64| ApiError::NotFound { what: "entry", id: position.to_string() };
        let existing = 1..=log.head().position.get();
        if let Some(position) = positions.iter().find(|position| !existing.contains(position)) {
            return Err(missing(position));
        }
        let last = positions.last().copied().unwrap_or_default();
        let checkpoint = self.checkpoint_covering(last).await?;
        let mut receipts = Vec::new();
        for number in &positions {
            let position = Position::new(*number).ok_or_else(|| missing(number))?;
            let page = self.stop_if_corrupt(log.read_from(position, 1).await)?;
            let record = page.first().ok_or_else(|| missing(number))?;
            let proof = inclusion(log.as_ref(), position, checkpoint.head.size).await;
            receipts.push(create_receipt(record, self.stop_if_corrupt(proof)?, &checkpoint)?);
        }
        Ok(receipts)
    }
}

fn append_entry(bundle: &mut Vec<u8>, record: &Record) -> Result<(), ApiError> {
    let length = u16::try_from(record.bytes.len()).map_err(|_long| {
        ApiError::Corrupt(format!("entry {} is too long for a bundle", record.entry.position))
    })?;
    bundle.extend(length.to_be_bytes());
    bundle.extend(&record.bytes);
    Ok(())
}

fn create_receipt(
    record: &Record,
    inclusion_proof: Vec<Digest>,
    checkpoint: &CosignedCheckpoint,
) -> Result<Receipt, ApiError> {
    let corrupt =
        |reason: String| ApiError::Corrupt(format!("the receipt can't be created: {reason}"));
    let note = checkpoint.text.parse().map_err(|error: NoteError| corrupt(error.to_string()))?;
    // Positions count from 1, the leaves of the tree from 0.
    let index = record.entry.position.get().saturating_sub(1);
    let entry = record.bytes.clone();
    let payload = record.payload.clone();
    let receipt = Receipt::new(entry, payload, index, inclusion_proof, note);
    receipt.map_err(|error| corrupt(error.to_string()))
}

/// Concatenates receipts.
fn joined_text(receipts: &[Receipt]) -> String {
    receipts.iter().map(ToString::to_string).collect()
}
