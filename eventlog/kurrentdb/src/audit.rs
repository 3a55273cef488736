//! Read-only, unverified access to an event log on KurrentDB, for audits and for copying it to
//! another backend.
//!
//! An *outcome* is the stored response to a request with an idempotency key, which is replayed if
//! the request is retried.

use strongroom_eventlog::{Head, Position, leaf_hash};
use strongroom_store::{
    OpenError, PAGE_BYTES, PAGE_LIMIT, RawLog, RawOutcome, RawRow, ReadError, StoreOptions,
    async_trait,
};

use super::connect;
use super::connection::{Connection, ReadFailure};
use super::record;
use super::refusals::Refusals;

/// A read-only view of a KurrentDB log. It verifies nothing, because auditors do that themselves.
pub struct KurrentAudit {
    connection: Connection,
}

impl KurrentAudit {
    /// Parses the URL and reads the password file, the only option used. The connection is made on
    /// the first read.
    pub fn open(url: &str, options: &StoreOptions) -> Result<Self, OpenError> {
        Ok(Self { connection: connect(url, options)? })
    }

    fn read_error(&self, position: Position, failure: ReadFailure) -> ReadError {
        failure.at(&self.connection.address.stream, position)
    }

    async fn last(&self) -> Result<Head, ReadError> {
        let stream = &self.connection.address.stream;
        let last = self.connection.last(stream).await;
        let last = last.map_err(|failure| self.read_error(Position::START, failure))?;
        last.map_or(Ok(Head::EMPTY), |event| {
            let position = record::position(event.revision)?;
            let (entry, _) = record::lines(&event);
            Ok(Head { position, leaf: leaf_hash(entry) })
        })
    }

    /// Returns up to `limit` raw entries after position `after`, or fewer if they are large.
    async fn page(&self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
        let after = u64::try_from(after).unwrap_or(0);
        let position = Position::new(after).unwrap_or(Position::LAST);
        let stream = &self.connection.address.stream;
        let limit = limit.min(PAGE_LIMIT);
        // Revision n is position n + 1, so the entries after position `after` begin at revision
        // `after`.
        let result = self.connection.read(stream, after, limit).await;
        let mut reading = match result {
            Ok(reading) => reading,
            Err(ReadFailure::NotFound) if after == 0 => return Ok(Vec::new()),
            Err(failure) => return Err(self.read_error(position, failure)),
        };
        let mut page = Vec::new();
        let mut bytes = 0;
        while page.len() < limit && bytes <= PAGE_BYTES {
            let event = match reading.next().await {
                Ok(Some(event)) => event,
                Err(ReadFailure::NotFound) if after == 0 => break,
                Ok(None) => break,
                Err(failure) => return Err(self.read_error(position, failure)),
            };
            let stored_position =
                i64::try_from(event.revision.saturating_add(1)).unwrap_or(i64::MAX);
            let (entry, _) = record::lines(&event);
            let entry = entry.to_vec();
            let payload = event.data.to_vec();
            bytes += entry.len() + payload.len();
            page.push(RawRow { stored_position, entry, payload });
        }
        Ok(page)
    }

    /// Returns the outcomes stored with the entries after `after`. When reading from the start,
    /// those of refused requests follow.
    async fn outcomes_after(&self, after: Position) -> Result<Vec<RawOutcome>, ReadError> {
        let stream = &self.connection.address.stream;
        let mut outcomes = Vec::new();
        let mut reading = match self.connection.read(stream, after.get(), usize::MAX).await {
            Ok(reading) => reading,
            Err(ReadFailure::NotFound) => return Ok(outcomes),
            Err(failure) => return Err(self.read_error(Position::START, failure)),
        };
        loop {
            let event = match reading.next().await {
                Ok(Some(event)) => event,
                Ok(None) | Err(ReadFailure::NotFound) => break,
                Err(failure) => return Err(self.read_error(Position::START, failure)),
            };
            let position = record::position(event.revision)?;
            if let Some(outcome) = record::outcome(position, &event)? {
                let stored = outcome.stored(Some(position));
                let stored = stored.map_err(|error| error.at(position))?;
                outcomes.push(RawOutcome::from_stored(outcome.caller, outcome.key, stored));
            }
        }
        if after == Position::START {
            outcomes.extend(Refusals::for_stream(stream).read_all(&self.connection).await?);
        }
        Ok(outcomes)
    }
}

#[async_trait]
impl RawLog for KurrentAudit {
    async fn head(&mut self) -> Result<Head, ReadError> {
        self.last().await
    }

    async fn raw_after(&mut self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
        self.page(after, limit).await
    }

    async fn outcomes(&mut self, after: Position) -> Result<Vec<RawOutcome>, ReadError> {
        self.outcomes_after(after).await
    }
}
