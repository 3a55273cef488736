//! Notices a commit that hasn't reached a replica.
//!
//! If somebody cancels a statement that waits for a synchronous replica, PostgreSQL reports success, although a failover
//! would lose the commit. It only adds a warning (`SyncRepWaitForLSN` in its `syncrep.c`). sqlx gives warnings to
//! `tracing` and to nobody else, so a commit runs with a subscriber of its own. Warnings can be in any language, so each
//! one counts.

use std::cell::Cell;
use std::fmt::Debug;
use std::sync::LazyLock;

use tracing::field::Field;
use tracing::instrument::WithSubscriber as _;
use tracing::level_filters::LevelFilter;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber, span};

use crate::log::BoxFuture;

/// The target of the events in which sqlx reports the database's warnings.
const NOTICES: &str = "sqlx::postgres::notice";

/// The second one is never used. While a program has only one subscriber, `tracing` turns an event off for good if it
/// first happens in a task without that subscriber.
static SUBSCRIBERS: LazyLock<[Dispatch; 2]> =
    LazyLock::new(|| [Dispatch::new(WarningSubscriber), Dispatch::new(WarningSubscriber)]);

tokio::task_local! {
    /// The last warning that the task's commit got.
    static WARNING: Cell<Option<String>>;
}

/// Runs statements that commit, and fails if the database warns. Nobody knows then whether the commit will last.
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

/// Puts the database's warnings into [`WARNING`], and ignores everything else.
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
        // This fails only while a commit is dropped, and then nobody is told that it was made.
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
