//! Feeds a mirror's events to a view, and stores its rows and the cursor in PostgreSQL.
//!
//! `PostgresViewRepository` writes one row at a time, without transactions, so a crash can leave a
//! page of events partly applied. The page is then delivered again, and each row skips the events
//! that it already has. cqrs-es's `GenericQuery` isn't used, because it drops events on errors.

use std::time::Duration;

use cqrs_es::{
    EventEnvelope, View,
    persist::{ViewContext, ViewRepository},
};
use postgres_es::PostgresViewRepository;
use serde::{Deserialize, Serialize};
use sqlx::PgPool;

use crate::{Error, Event, Feed, Mirror, Object, mirror::MAX_WAIT};

/// The ID of the row that holds the [`Progress`]. It shares the view's table, so that dropping,
/// truncating or restoring the table can't separate the rows from their cursor.
const PROGRESS_ROW: &str = "";

/// Maintains a table in which each row is a `V`, computed from events whose `data` is a `T`.
pub struct Projector<V, T: Object> {
    mirror: Mirror,
    event_type: Option<&'static str>,
    row_id: fn(&Event<T>) -> Option<String>,
    rows: PostgresViewRepository<Row<V>, Feed<T>>,
    progress: PostgresViewRepository<Progress, Feed<T>>,
}

/// A view, with its last event.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Row<V> {
    view: V,
    log_position: usize,
    /// The events of that log entry that the view includes. Event IDs have no order within an entry.
    event_ids: Vec<String>,
}

impl<V> Row<V> {
    fn includes<T>(&self, event: &Event<T>) -> bool {
        event.log_position < self.log_position || self.event_ids.contains(&event.id)
    }
}

impl<V: View<Feed<T>>, T: Object> View<Feed<T>> for Row<V> {
    fn update(&mut self, envelope: &EventEnvelope<Feed<T>>) {
        self.view.update(envelope);
        let event = &envelope.payload;
        if event.log_position != self.log_position {
            self.log_position = event.log_position;
            self.event_ids.clear();
        }
        self.event_ids.push(event.id.clone());
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Progress {
    /// The rows include every event up to this cursor.
    cursor: Option<String>,
    /// The end of the page that is being applied. Rows may include events up to it, so a rollback
    /// that spares `cursor` but not this one invalidates them too.
    pending: Option<String>,
}

impl<T: Object> View<Feed<T>> for Progress {
    fn update(&mut self, _: &EventEnvelope<Feed<T>>) {}
}

impl<V: View<Feed<T>>, T: Object> Projector<V, T> {
    /// Creates `table` unless it exists, in postgres-es's layout.
    ///
    /// The projector reads the events of `event_type`, or all if it is `None`. `row_id` selects the
    /// row that an event updates, or skips the event with `None`. If you change either of them or
    /// the view, drop the table, which rebuilds the projection from the first event.
    pub async fn open(
        mirror: Mirror,
        pool: PgPool,
        table: &str,
        event_type: Option<&'static str>,
        row_id: fn(&Event<T>) -> Option<String>,
    ) -> Result<Self, Error> {
        // postgres-es interpolates the name into its SQL.
        let is_plain = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
        if !(1..=63).contains(&table.len()) || !table.bytes().all(is_plain) {
            return Err(Error::TableName(table.to_owned()));
        }
        let table = format!("\"{table}\"");
        let columns = "view_id text PRIMARY KEY, version bigint NOT NULL, payload jsonb NOT NULL";
        sqlx::query(&format!("CREATE TABLE IF NOT EXISTS {table} ({columns})"))
            .execute(&pool)
            .await?;
        let rows = PostgresViewRepository::new(&table, pool.clone());
        let progress = PostgresViewRepository::new(&table, pool);
        Ok(Self { mirror, event_type, row_id, rows, progress })
    }

    /// Returns the view in one row, or `None` if no event has updated it.
    pub async fn load(&self, row_id: &str) -> Result<Option<V>, Error> {
        if row_id == PROGRESS_ROW {
            return Ok(None);
        }
        Ok(self.rows.load(row_id).await?.map(|row| row.view))
    }

    /// Applies all events that the mirror has now.
    pub async fn catch_up(&self) -> Result<(), Error> {
        while self.advance(Duration::ZERO).await? {}
        Ok(())
    }

    /// Applies events as they occur, and returns only on an error. If that
    /// [is transient](Error::is_transient), report it, pause, and call this again.
    pub async fn follow(&self) -> Error {
        loop {
            if let Err(error) = self.advance(MAX_WAIT).await {
                return error;
            }
        }
    }

    /// Applies one page of events, and returns whether the mirror has more.
    async fn advance(&self, wait: Duration) -> Result<bool, Error> {
        let stored = self.progress.load_with_context(PROGRESS_ROW).await?;
        let (Progress { cursor, pending }, mut version) =
            stored.map_or_default(|(progress, context)| (progress, context.version));
        let page = self.mirror.events(self.event_type, cursor.as_deref(), wait).await?;
        if let Some(pending) = &pending {
            self.mirror.check_cursor(pending).await?;
        }
        let end = Some(page.next_cursor);
        if !page.data.is_empty() {
            self.save(Progress { cursor, pending: end.clone() }, &mut version).await?;
        }
        for event in page.data {
            self.apply(event).await?;
        }
        self.save(Progress { cursor: end, pending: None }, &mut version).await?;
        Ok(page.has_more)
    }

    /// Fails if another projector has saved its progress since `version` was read.
    async fn save(&self, progress: Progress, version: &mut i64) -> Result<(), Error> {
        let context = ViewContext::new(PROGRESS_ROW.to_owned(), *version);
        self.progress.update_view(progress, context).await?;
        *version = version.saturating_add(1);
        Ok(())
    }

    async fn apply(&self, event: Event<T>) -> Result<(), Error> {
        let Some(id) = (self.row_id)(&event) else { return Ok(()) };
        if id == PROGRESS_ROW {
            return Err(Error::EmptyRowId(event.id));
        }
        let stored = self.rows.load_with_context(&id).await?;
        let (mut row, context) =
            stored.unwrap_or_else(|| (Row::default(), ViewContext::new(id.clone(), 0)));
        if !row.includes(&event) {
            row.update(&event.into_envelope(id));
            self.rows.update_view(row, context).await?;
        }
        Ok(())
    }
}
