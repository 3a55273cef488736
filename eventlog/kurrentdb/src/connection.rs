//! The connection to the KurrentDB server: stream reads and appends, with timeouts, retries and
//! reconnection.
//!
//! A call that gets no response is retried unchanged, and an append succeeds only if the server
//! acknowledged it. A *revision* is the zero-based index of an event in its stream.

use std::sync::{Arc, Mutex, Once, PoisonError};
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use kurrentdb::{
    AppendToStreamOptions, Authentication, Client, Error, ReadStream, ReadStreamOptions,
    RecordedEvent, StreamPosition, StreamState,
};
use strongroom_eventlog::Position;
use strongroom_store::{OpenError, Password, ReadError};
use tokio::time::{sleep, timeout};

use super::address::Address;
use super::record::{Event, EventError};
use super::refusals::tombstone;

/// The delay between retries.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(50))
    .with_max_delay(Duration::from_secs(5))
    .without_max_times();

/// Why a stream could not be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ReadFailure {
    #[error("the server has no such stream")]
    NotFound,
    #[error("the stream was deleted permanently (tombstone)")]
    Tombstone,
    #[error("{0}")]
    Unavailable(String),
}

impl ReadFailure {
    /// Converts the failure to a [`ReadError`], for a `stream` that is expected to have an entry at
    /// `position`.
    pub(super) fn at(self, stream: &str, position: Position) -> ReadError {
        match self {
            Self::NotFound => {
                let cause = "an administrator deleted or truncated it";
                let reason = format!("stream {stream} doesn't exist any more: {cause}");
                ReadError::corrupt(position, reason)
            }
            Self::Tombstone => tombstone(stream),
            Self::Unavailable(reason) => ReadError::Unavailable { reason },
        }
    }
}

/// Why an append failed, or why its result is unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum AppendFailure {
    /// The append exceeds the server's size limit. Nothing was written, and the log can continue.
    #[error("{0}")]
    Refused(String),
    /// The stream is not at the expected revision, so another writer has appended to it.
    #[error(
        "stream {stream} has {actual}, but {expected} was expected: another program wrote to it"
    )]
    Foreign { stream: String, expected: String, actual: String },
    #[error("stream {0} was deleted permanently (tombstone)")]
    Tombstone(String),
    #[error("the server denied this user write access to stream {0}")]
    Denied(String),
    /// The append may or may not have been written.
    #[error("{0}")]
    Unknown(String),
}

impl From<EventError> for AppendFailure {
    fn from(error: EventError) -> Self {
        Self::Unknown(error.to_string())
    }
}

/// A lazily opened connection to the server, which is reopened after a failure.
pub(super) struct Connection {
    pub(super) address: Address,
    login: Option<Authentication>,
    client: Mutex<Option<Client>>,
}

/// Yields the events of one read in order, with a timeout for each.
pub(super) struct EventReader {
    stream: ReadStream,
    deadline: Duration,
}

impl Connection {
    pub(super) fn new(address: Address, password: Option<&Password>) -> Result<Self, OpenError> {
        let login = match (&address.user, password) {
            (None, None) => None,
            (Some(user), Some(password)) => {
                Some(Authentication::basic(user.clone(), password.expose().to_owned()))
            }
            (Some(user), None) => {
                return Err(OpenError::Refused(format!(
                    "the log's server needs the password of {user}: configure a password file"
                )));
            }
            (None, Some(_)) => {
                return Err(OpenError::Refused(
                    "there is a password file, but the log's URL names no user: write \
                     kurrentdb://USER@host"
                        .to_owned(),
                ));
            }
        };
        install_ring_provider();
        Ok(Self { address, login, client: Mutex::new(None) })
    }

    /// Returns the current client, creating one if necessary.
    fn client(&self) -> Result<Client, Box<dyn std::error::Error + Send + Sync>> {
        let mut client = self.client.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(client) = &*client {
            return Ok(client.clone());
        }
        let made = Client::new(self.address.settings.clone())?;
        Ok(client.insert(made).clone())
    }

    /// Drops the client so that the next call creates a new one, because some errors leave it
    /// permanently broken. A leader change is exempt: the library handles that itself.
    fn disconnect_after(&self, error: &Error) {
        if !matches!(error, Error::NotLeaderException(_)) {
            self.disconnect();
        }
    }

    fn disconnect(&self) {
        *self.client.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Drops the client, and returns the error message for a timeout.
    fn disconnect_after_timeout(&self) -> String {
        self.disconnect();
        no_response(self.address.deadline)
    }

    /// Starts reading up to `limit` events forward from revision `from`. Retries while the server
    /// is unavailable.
    pub(super) async fn read(
        &self,
        stream: &str,
        from: u64,
        limit: usize,
    ) -> Result<EventReader, ReadFailure> {
        let options = ReadStreamOptions::default().forwards();
        let options = options.position(StreamPosition::Position(from)).max_count(limit);
        self.start_reading(stream, options).await
    }

    /// Returns the stream's latest event, or `None` if it has none.
    pub(super) async fn last(&self, stream: &str) -> Result<Option<RecordedEvent>, ReadFailure> {
        let options = ReadStreamOptions::default().position(StreamPosition::End).max_count(1);
        match self.start_reading(stream, options).await {
            Ok(mut reading) => match reading.next().await {
                Err(ReadFailure::NotFound) => Ok(None),
                other => other,
            },
            Err(ReadFailure::NotFound) => Ok(None),
            Err(other) => Err(other),
        }
    }

    async fn start_reading(
        &self,
        stream: &str,
        options: ReadStreamOptions,
    ) -> Result<EventReader, ReadFailure> {
        // Read only from the leader, because a lagging replica would make the log look truncated.
        let options = self.with_login(options.requires_leader(true));
        let deadline = self.address.deadline;
        let mut reason = String::new();
        // Retry less often than for an append, because a failed read doesn't stop the log.
        for (_, pause) in (0..=self.address.retries.min(3)).zip(BACKOFF.build()) {
            match self.client() {
                Err(error) => reason = error.to_string(),
                Ok(client) => match timeout(deadline, client.read_stream(stream, &options)).await {
                    Ok(Ok(stream)) => return Ok(EventReader { stream, deadline }),
                    Ok(Err(error)) => match read_failure(&error) {
                        ReadFailure::Unavailable(why) => {
                            self.disconnect_after(&error);
                            reason = why;
                        }
                        definite @ (ReadFailure::NotFound | ReadFailure::Tombstone) => {
                            return Err(definite);
                        }
                    },
                    Err(_) => reason = self.disconnect_after_timeout(),
                },
            }
            sleep(pause).await;
        }
        Err(ReadFailure::Unavailable(reason))
    }

    fn with_login(&self, options: ReadStreamOptions) -> ReadStreamOptions {
        match &self.login {
            Some(login) => options.authenticated(login.clone()),
            None => options,
        }
    }

    /// Atomically appends `events` after revision `last`, and returns the new last revision. `None`
    /// means that the stream must not exist yet.
    ///
    /// A call that gets no response is retried. That is idempotent: the server recognizes the event
    /// IDs and returns its original response.
    pub(super) async fn append(
        &self,
        stream: &str,
        last: Option<u64>,
        events: &[Event],
    ) -> Result<u64, AppendFailure> {
        let state = last.map_or(StreamState::NoStream, StreamState::StreamRevision);
        let options = AppendToStreamOptions::default().stream_state(state).requires_leader(true);
        let options = options.deadline(self.address.deadline);
        let options = match &self.login {
            Some(login) => options.authenticated(login.clone()),
            None => options,
        };
        let mut reason = String::new();
        for (attempt, pause) in (0..=self.address.retries).zip(BACKOFF.build()) {
            match self.try_append(stream, last, &options, events).await {
                Ok(revision) => return Ok(revision),
                Err(AppendFailure::Unknown(why)) => reason = why,
                // On a retry, a refusal doesn't reveal whether the earlier, unanswered call
                // succeeded.
                Err(AppendFailure::Refused(why)) if attempt > 0 => reason = why,
                Err(definite) => return Err(definite),
            }
            tracing::warn!(stream, attempt, %reason, "the log's server didn't respond to an append");
            sleep(pause).await;
        }
        let calls = u64::from(self.address.retries) + 1;
        Err(AppendFailure::Unknown(format!(
            "the server didn't respond to an append after {calls} attempts, the last time: {reason}"
        )))
    }

    /// Makes one append call. After `Unknown`, it is safe to resend the same events. Any other
    /// failure means that nothing was written, or that another writer changed the stream.
    async fn try_append(
        &self,
        stream: &str,
        last: Option<u64>,
        options: &AppendToStreamOptions,
        events: &[Event],
    ) -> Result<u64, AppendFailure> {
        let client = self.client().map_err(|error| AppendFailure::Unknown(error.to_string()))?;
        let data: Vec<_> = events.iter().map(Event::event_data).collect();
        let call = client.append_to_stream(stream, options, data);
        let response = timeout(self.address.deadline, call).await;
        let response =
            response.map_err(|_| AppendFailure::Unknown(self.disconnect_after_timeout()))?;
        let foreign = |actual: String| AppendFailure::Foreign {
            stream: stream.to_owned(),
            expected: last.map_or("no events".to_owned(), |last| format!("revision {last}")),
            actual,
        };
        match response {
            Ok(written) => {
                let count = u64::try_from(events.len()).unwrap_or(u64::MAX);
                let expected_count =
                    last.map_or(0, |last| last.saturating_add(1)).saturating_add(count);
                let revision = written.next_expected_version;
                if revision.checked_add(1) == Some(expected_count) {
                    return Ok(revision);
                }
                Err(foreign(format!("revision {revision} after {count} events")))
            }
            Err(Error::WrongExpectedVersion { current, .. }) => Err(foreign(match current {
                kurrentdb::CurrentRevision::Current(revision) => format!("revision {revision}"),
                kurrentdb::CurrentRevision::NoStream => "no events".to_owned(),
            })),
            Err(Error::AccessDenied) => Err(AppendFailure::Denied(stream.to_owned())),
            Err(Error::ResourceDeleted) => Err(AppendFailure::Tombstone(stream.to_owned())),
            Err(Error::Grpc { code, message }) if exceeds_limit(&message) => {
                Err(AppendFailure::Refused(format!("the server refused it ({code}): {message}")))
            }
            Err(other) => {
                self.disconnect_after(&other);
                Err(AppendFailure::Unknown(other.to_string()))
            }
        }
    }
}

impl EventReader {
    /// Returns the next event, or `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<RecordedEvent>, ReadFailure> {
        match timeout(self.deadline, self.stream.next()).await {
            // Link events are not resolved. The log never writes one, so verification rejects it.
            Ok(Ok(event)) => Ok(event.and_then(|event| event.event.or(event.link))),
            Ok(Err(error)) => Err(read_failure(&error)),
            Err(_) => Err(ReadFailure::Unavailable(no_response(self.deadline))),
        }
    }
}

fn read_failure(error: &Error) -> ReadFailure {
    if matches!(error, Error::ResourceNotFound) {
        return ReadFailure::NotFound;
    }
    if matches!(error, Error::ResourceDeleted) {
        return ReadFailure::Tombstone;
    }
    ReadFailure::Unavailable(error.to_string())
}

/// Recognizes the server's error for an append above its configured size limit, in which case
/// nothing was written.
fn exceeds_limit(message: &str) -> bool {
    message.to_ascii_lowercase().contains("maximum append")
}

fn no_response(deadline: Duration) -> String {
    format!("no response within {} ms", deadline.as_millis())
}

/// Installs `ring` as the process's default TLS provider. Otherwise the client library would
/// install the other provider that it is built with.
fn install_ring_provider() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        #[expect(deprecated, reason = "`ring` has no post-quantum key exchange")]
        let ring = Arc::new(rustls::crypto::ring::default_provider());
        // Fails harmlessly if the process already has a default provider.
        let _ = rustls::crypto::CryptoProvider::install_default((*ring).clone());
    });
}
