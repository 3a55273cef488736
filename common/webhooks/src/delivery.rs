//! The job that delivers the outbox's messages.
//!
//! Messages about the same object are sent in order, so a failing message blocks its own queue but
//! no other. Delivery is at least once: a retry keeps the message's ID, so that the receiver can
//! deduplicate it.

use std::{
    collections::BTreeSet,
    error::Error,
    fmt,
    iter::successors,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use reqwest::{Client, StatusCode, header::RETRY_AFTER};
use strongroom_domain::{Timestamp, governance::Role};
use strongroom_service::clock;
use strongroom_worker::{Job, Next, StateReason, StepError, WorkerHandle, after};
use tokio::time::Instant;

use super::{Endpoint, Message, Outbox, OutboxError, Webhooks, reasons};

/// The maximum delay between two attempts.
const MAX_PAUSE: Duration = Duration::from_hours(6);
/// The maximum `Retry-After` that is honored, in seconds.
const MAX_RETRY_AFTER_S: u64 = 3600;
/// The number of failed attempts after which a message raises an alert.
const ALERT_AFTER: u32 = 10;

/// Identifies the messages to one endpoint about one object, which are delivered in order.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Queue {
    /// The endpoint's ID.
    pub webhook: String,
    /// The ordering key that the messages share. See [`Message::lane`].
    pub lane: String,
}

impl fmt::Display for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.webhook, self.lane)
    }
}

/// The delivery job, which has one item per queue.
pub(crate) struct Deliveries {
    webhooks: Webhooks,
    worker: WorkerHandle,
    /// The endpoints whose receivers may be down. Initially this is all of them, so that each
    /// receiver's first response triggers an immediate retry of its backlog.
    unavailable: Mutex<BTreeSet<String>>,
}

impl Deliveries {
    pub(crate) fn new(webhooks: Webhooks, worker: WorkerHandle) -> Self {
        let names = webhooks.endpoints().into_iter().map(|endpoint| endpoint.id.clone());
        let unavailable = Mutex::new(names.collect());
        Self { webhooks, worker, unavailable }
    }

    /// Records whether a receiver responded. Returns `true` if it has just recovered.
    fn note_response(&self, webhook: &str, responds: bool) -> bool {
        let mut unavailable = self.unavailable.lock().unwrap_or_else(PoisonError::into_inner);
        if responds {
            return unavailable.remove(webhook);
        }
        unavailable.insert(webhook.to_owned());
        false
    }
}

/// A message's `next_at` with its equivalent on the monotonic clock, so that setting the wall clock
/// back doesn't delay the retry.
#[derive(Default)]
pub(crate) struct RetryTimer(Option<(u64, Instant)>);

impl RetryTimer {
    fn time_left(&mut self, next_at: u64, now: Timestamp) -> Duration {
        let left = Duration::from_micros(next_at.saturating_sub(now.micros())).min(MAX_PAUSE);
        self.0 = self.0.filter(|(known, _)| *known == next_at);
        let (_, due) = self.0.get_or_insert_with(|| (next_at, Instant::now() + left));
        left.min(due.saturating_duration_since(Instant::now()))
    }
}

impl Job for Deliveries {
    const NAME: &'static str = strongroom_api_types::responses::WEBHOOKS_JOB;
    const CONCURRENCY: usize = 8;
    /// Longer than the maximum request timeout of an [`Endpoint`].
    const STEP_TIMEOUT: Duration = Duration::from_mins(3);
    type Item = Queue;
    type Scratch = RetryTimer;

    fn items(&self) -> Vec<Queue> {
        let queues = self.webhooks.outbox().queues();
        // On failure, the worker calls this again within a minute.
        queues.inspect_err(|error| tracing::error!(%error, "webhooks")).unwrap_or_default()
    }

    fn dependency(&self, queue: &Queue) -> String {
        queue.webhook.clone()
    }

    async fn step(&self, queue: &Queue, timer: &mut RetryTimer) -> Result<Next, StepError> {
        // The messages of an endpoint that is disabled, or gone from the configuration, stay in the
        // outbox.
        let (Some(endpoint), Some(message)) =
            (self.webhooks.endpoint(&queue.webhook), self.webhooks.outbox().first(queue)?)
        else {
            return Ok(Next::Done);
        };
        let (Some(client), None) = (&endpoint.client, self.webhooks.disabled_reason(&endpoint))
        else {
            return Ok(Next::Done);
        };
        let started = self.worker.now();
        // Another server may already have sent this message. The job that fills the outbox checks
        // that at startup.
        if !self.webhooks.ready().contains(&queue.webhook) {
            let wait = StateReason::new(reasons::awaiting_delivery_position());
            return Ok(Next::Wait(wait.until(after(started, Duration::from_secs(1)))));
        }
        let left = timer.time_left(message.next_at, started);
        if !left.is_zero() {
            return Ok(Next::Wait(retry(queue, &message).until(after(started, left))));
        }
        let response = send(client, &endpoint, &message).await;
        let responds = response.as_ref().err().is_none_or(|failure| failure.responds);
        let is_back = self.note_response(&queue.webhook, responds);
        // After a crash here the message is sent again with the same id.
        let webhooks = self.webhooks.clone();
        let now = self.worker.now();
        let recording = tokio::task::spawn_blocking(move || {
            let outbox = webhooks.outbox();
            if is_back {
                // The backoff may have grown to six hours during the outage.
                outbox.retry_now(&message.webhook)?;
                for queue in outbox.queues()? {
                    webhooks.wake(queue);
                }
            }
            record(outbox, &endpoint, &message, response, now)
        });
        recording.await.map_err(StepError::failed)??;
        Ok(Next::Continue)
    }
}

/// Stores the result of an attempt, and when the next one is due.
fn record(
    outbox: &Outbox,
    endpoint: &Endpoint,
    message: &Message,
    response: Result<String, FailedAttempt>,
    now: Timestamp,
) -> Result<(), OutboxError> {
    let failure = match response {
        Ok(status) => return outbox.delivered(message.place, &status),
        Err(failure) => failure,
    };
    if message.attempts.saturating_add(1) >= endpoint.attempts {
        tracing::error!(message.webhook, message.id, "gave up sending a message to a webhook");
        return outbox.failed(message.place, &failure.reason, None);
    }
    let next = after(now, pause(endpoint.first_pause, message.attempts, failure.retry_after_s));
    outbox.failed(message.place, &failure.reason, Some(next.micros()))
}

fn retry(queue: &Queue, message: &Message) -> StateReason {
    let last = message.last.as_deref().unwrap_or("no response");
    let wait =
        StateReason::new(reasons::webhook_delivery_failed(&queue.webhook).with_diagnostic(last));
    if message.attempts < ALERT_AFTER {
        return wait;
    }
    // Alerts are themselves sent to webhooks, so one alert per message would cascade.
    wait.alert(Role::Administrator).shared(&queue.webhook)
}

struct FailedAttempt {
    reason: String,
    /// Whether the receiver itself has responded.
    responds: bool,
    /// The receiver's `Retry-After`, in seconds.
    retry_after_s: Option<u64>,
}

/// Posts a message in the Standard Webhooks format.
async fn send(
    client: &Client,
    endpoint: &Endpoint,
    message: &Message,
) -> Result<String, FailedAttempt> {
    let failure = |reason: String| FailedAttempt { reason, responds: false, retry_after_s: None };
    let now = clock::now();
    let secrets = endpoint.secrets(now).map_err(|error| failure(error.to_string()))?;
    let timestamp = now.micros() / 1_000_000;
    let signature = secrets.sign(&message.id, timestamp, &message.body);
    drop(secrets);
    let request = client
        .post(endpoint.url.clone())
        .header("content-type", "application/json")
        .header("webhook-id", &message.id)
        .header("webhook-timestamp", timestamp)
        .header("webhook-signature", signature)
        .body(message.body.clone());
    // The URL may contain a secret, so it is removed from the error.
    let response =
        request.send().await.map_err(|error| failure(error_text(&error.without_url())))?;
    let status = response.status();
    if status.is_success() {
        return Ok(format!("{}", status.as_u16()));
    }
    let asks_to_wait =
        [StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE].contains(&status);
    let after = response.headers().get(RETRY_AFTER).filter(|_| asks_to_wait);
    let after = after.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    // A proxy returns these if its upstream is down, so they aren't responses of the receiver.
    let proxy_errors =
        [StatusCode::BAD_GATEWAY, StatusCode::SERVICE_UNAVAILABLE, StatusCode::GATEWAY_TIMEOUT];
    let responds = after.is_some() || !proxy_errors.contains(&status);
    let reason = format!("{}", status.as_u16());
    Err(FailedAttempt { reason, responds, retry_after_s: after.map(|s| s.min(MAX_RETRY_AFTER_S)) })
}

/// Formats the error and its causes, truncated to 200 characters.
fn error_text(error: &reqwest::Error) -> String {
    let causes = successors(Some::<&dyn Error>(error), |error| Error::source(*error));
    let texts: Vec<_> = causes.map(ToString::to_string).collect();
    texts.join(": ").chars().take(200).collect()
}

/// Returns the exponential backoff before the next attempt. Jitter keeps messages that failed
/// together from being retried together.
fn pause(first: Duration, attempts: u32, retry_after_s: Option<u64>) -> Duration {
    // Both bounds are halved, because jitter can double the delay.
    let backoff = ExponentialBuilder::new().with_min_delay(first / 2).with_max_delay(MAX_PAUSE / 2);
    // Even 1 ms reaches the maximum within 32 attempts.
    let pause = backoff.with_jitter().without_max_times().build().nth(attempts.min(32) as usize);
    pause.unwrap_or(MAX_PAUSE).max(Duration::from_secs(retry_after_s.unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_retry_is_due_although_the_clock_was_set_back() {
        let ahead = Timestamp::EPOCH.plus_seconds(3_600);
        let next_at = ahead.plus_seconds(5).micros();
        let mut timer = RetryTimer::default();
        assert!(!timer.time_left(next_at, ahead).is_zero());
        tokio::time::advance(Duration::from_secs(5)).await;
        assert!(timer.time_left(next_at, Timestamp::EPOCH).is_zero());
    }
}
