//! Calls the server. A call without a response is repeated unchanged, and success is reported only
//! if the server confirmed it.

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
use super::record::Event;
use super::refusals::tombstone;

/// The pauses between attempts.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(50))
    .with_max_delay(Duration::from_secs(5))
    .without_max_times();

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
    /// The error if `stream` can't be read at `position`, although it should have entries.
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

/// Why an append was not made, or may not have been.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum AppendFailure {
    /// Nothing was written, and the log can continue.
    #[error("{0}")]
    Refused(String),
    /// The stream has another revision than expected.
    #[error(
        "stream {stream} has {actual}, but {expected} was expected: another program wrote to it"
    )]
    Foreign { stream: String, expected: String, actual: String },
    #[error("stream {0} was deleted permanently (tombstone)")]
    Tombstone(String),
    #[error("the server doesn't let this user write to stream {0}")]
    Denied(String),
    /// Nobody knows whether it was written.
    #[error("{0}")]
    Unknown(String),
}

/// A server with a connection, which is opened again if it is lost.
pub(super) struct Connection {
    pub(super) address: Address,
    login: Option<Authentication>,
    client: Mutex<Option<Client>>,
}

/// Reads the events of a stream, one after the other.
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
                    "the log's server needs the password of {user}: name a password file"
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
        use_ring();
        Ok(Self { address, login, client: Mutex::new(None) })
    }

    fn client(&self) -> Result<Client, String> {
        let mut client = self.client.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(client) = &*client {
            return Ok(client.clone());
        }
        let made = Client::new(self.address.settings.clone()).map_err(|error| error.to_string())?;
        Ok(client.insert(made).clone())
    }

    /// Some errors end the client library's connection for good, so the next call opens a new one.
    /// After a change of leader the library reconnects by itself.
    fn disconnect_after(&self, error: &Error) {
        if !matches!(error, Error::NotLeaderException(_)) {
            self.disconnect();
        }
    }

    fn disconnect(&self) {
        *self.client.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Gives up the connection, and returns the reason.
    fn disconnect_after_timeout(&self) -> String {
        self.disconnect();
        no_response(self.address.deadline)
    }

    /// Starts to read at most `limit` events of a stream, in order. Tries again while there is no
    /// response.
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

    /// The newest event. `None` if the stream has no events.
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
        // A replica that lags behind would make the log look truncated, so only the leader is asked.
        let options = self.with_login(options.requires_leader(true));
        let deadline = self.address.deadline;
        let mut reason = String::new();
        // Fewer attempts than for an append, because a failed read doesn't stop the log.
        for (_, pause) in (0..=self.address.retries.min(3)).zip(BACKOFF.build()) {
            match self.client() {
                Err(error) => reason = error,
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

    /// Appends all events after revision `last`, or none. `None` means that the stream doesn't
    /// exist yet.
    ///
    /// A call without a response is repeated. The server recognizes the events' ids, and gives the
    /// same response as the first time.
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
                // After a call without a response, this refusal doesn't say whether the first call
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

    /// Makes one attempt. After `Unknown`, the same events can be sent again. After any other failure, nothing was
    /// written, or the stream isn't as this log left it.
    async fn try_append(
        &self,
        stream: &str,
        last: Option<u64>,
        options: &AppendToStreamOptions,
        events: &[Event],
    ) -> Result<u64, AppendFailure> {
        let client = self.client().map_err(AppendFailure::Unknown)?;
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
    /// The next event. `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<RecordedEvent>, ReadFailure> {
        match timeout(self.deadline, self.stream.next()).await {
            // Links are not followed. A link in a log is a foreign event.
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

/// The server's message for an append that exceeds its configured limit. Nothing was written then.
fn exceeds_limit(message: &str) -> bool {
    message.to_ascii_lowercase().contains("maximum append")
}

fn no_response(deadline: Duration) -> String {
    format!("no response within {} ms", deadline.as_millis())
}

/// The client library is built with a second TLS provider, and would make it the default of the
/// process. This makes `ring` the default first.
fn use_ring() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        #[expect(deprecated, reason = "`ring` has no post-quantum key exchange")]
        let ring = Arc::new(rustls::crypto::ring::default_provider());
        // Fails if the process already has a default, which then stays.
        let _ = rustls::crypto::CryptoProvider::install_default((*ring).clone());
    });
}
