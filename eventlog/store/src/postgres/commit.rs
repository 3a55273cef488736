//! Detects a commit that PostgreSQL acknowledged before it reached a synchronous replica.
//!
//! If a statement is canceled while it waits for a synchronous replica, PostgreSQL reports success,
//! although a failover would lose the commit. The only sign is a warning (see `SyncRepWaitForLSN`
//! in its `syncrep.c`). sqlx exposes warnings only through `tracing`, so the log's writer and the
//! key-value store run each commit under a dedicated subscriber. Warnings may be localized, so any
//! warning is reported as an error, although the commit has taken effect on the primary.

use std::cell::Cell;
use std::fmt::Debug;
use std::sync::LazyLock;

use tracing::field::Field;
use tracing::instrument::WithSubscriber as _;
use tracing::level_filters::LevelFilter;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber, span};

use crate::log::BoxFuture;

/// The `tracing` target under which sqlx reports the database's notices and warnings.
const NOTICES: &str = "sqlx::postgres::notice";

/// The second subscriber is never used, but must exist: while a process has only one, `tracing`
/// permanently disables a callsite that is first hit in a task without that subscriber.
static SUBSCRIBERS: LazyLock<[Dispatch; 2]> =
    LazyLock::new(|| [Dispatch::new(WarningSubscriber), Dispatch::new(WarningSubscriber)]);

tokio::task_local! {
    /// The last warning received during this task's commit.
    static WARNING: Cell<Option<String>>;
}

/// Runs `commit`, and fails if the database emits a warning, in which case the commit may or may
/// not survive a failover.
///
/// The session must have `client_min_messages = warning`.
pub(crate) async fn replicated<T>(
    commit: BoxFuture<'_, Result<T, sqlx::Error>>,
) -> Result<T, sqlx::Error> {
    let [subscriber, _] = &*SUBSCRIBERS;
    let watched = async move {
        let value = commit.with_subscriber(subscriber.clone()).await?;
        let Some(warning) = WARNING.with(Cell::take) else { return Ok(value) };
        let reason = format!("a commit may not have reached a replica: PostgreSQL warns {warning}");
        Err(sqlx::Error::Io(std::io::Error::other(reason)))
    };
    WARNING.scope(Cell::new(None), watched).await
}

/// Records the database's warnings in [`WARNING`], and ignores all other events.
struct WarningSubscriber;

impl Subscriber for WarningSubscriber {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == NOTICES && *metadata.level() == Level::WARN
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::WARN)
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = String::new();
        event.record(&mut |_: &Field, message: &dyn Debug| text = format!("{message:?}"));
        // This fails only while the commit's future is being dropped, when no caller will see it
        // succeed.
        let _ = WARNING.try_with(|warning| warning.set(Some(text)));
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}
