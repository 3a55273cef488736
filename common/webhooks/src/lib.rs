//! Webhook delivery (Standard Webhooks), and the [`alerts`] that are reported through it.
//!
//! Messages are queued in a durable [`Outbox`] and sent by a background job, so an unavailable
//! receiver delays nothing else. The custody server queues a message for each event of the API. The
//! observer service only sends alerts.

pub mod alerts;
mod delivery;
mod endpoint;
mod message;
mod origin;
mod outbox;
pub mod reasons;
mod secret;

pub use delivery::Queue;
pub use endpoint::{
    ALERT_UPDATED, Endpoint, EndpointError, EndpointSource, ManagedEndpoint, REMINDER_DUE,
    UnknownEventType, WebhookConfig, check_event_types,
};
pub use message::{Announcement, NewMessage, derive_id};
pub use origin::AllowedOrigin;
pub use outbox::{Delivery, Message, Outbox, OutboxError, QueueStatus};
pub use secret::{SecretError, Secrets, SigningSecret};

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
};

use strongroom_domain::Reason;
use strongroom_worker::Worker;
use tokio::sync::mpsc;

use self::delivery::Deliveries;

/// A service's webhook endpoints and their outbox. Clones share the same state.
#[derive(Clone)]
pub struct Webhooks(Arc<WebhookParts>);

/// Returns why an endpoint's creator may no longer receive events there, or `None` if they may.
type CreatorCheck = Box<dyn Fn(&ManagedEndpoint) -> Option<Reason> + Send + Sync>;

struct WebhookParts {
    /// Set by the services that have an API.
    creator_check: OnceLock<CreatorCheck>,
    endpoints: Mutex<Vec<Arc<Endpoint>>>,
    outbox: Outbox,
    /// The endpoints for which this server knows what other servers have delivered. See
    /// [`Webhooks::ready`].
    ready: Mutex<BTreeSet<String>>,
    /// Runs a queue's next step at once. Set when the job starts.
    deliveries: OnceLock<mpsc::UnboundedSender<Queue>>,
}

impl Webhooks {
    /// Creates the handle. Nothing is sent until [`Self::start_deliveries`] or
    /// [`Self::start_without_events`] is called.
    pub fn new(endpoints: Vec<Endpoint>, outbox: Outbox) -> Self {
        let endpoints = Mutex::new(endpoints.into_iter().map(Arc::new).collect());
        let ready = Mutex::default();
        let deliveries = OnceLock::new();
        Self(Arc::new(WebhookParts {
            creator_check: OnceLock::new(),
            endpoints,
            outbox,
            ready,
            deliveries,
        }))
    }

    /// Starts the delivery job for a service that sends no log events. All endpoints are ready at
    /// once, because such a service has no standby that could have delivered its messages.
    pub fn start_without_events(&self, worker: &mut Worker) {
        self.ready().extend(self.endpoints().iter().map(|endpoint| endpoint.id.clone()));
        self.start_deliveries(worker);
    }

    /// Starts the delivery job. It sends nothing to an endpoint until [`Self::mark_ready`] is
    /// called for it.
    pub fn start_deliveries(&self, worker: &mut Worker) {
        let job = Deliveries::new(self.clone(), worker.handle());
        // The job is started only once.
        let _ = self.0.deliveries.set(worker.start(job));
    }

    /// Disables each endpoint that was created through the API while `check` returns a reason. Call
    /// it once, before [`Self::start_deliveries`].
    pub fn check_creators(
        &self,
        check: impl Fn(&ManagedEndpoint) -> Option<Reason> + Send + Sync + 'static,
    ) {
        let _ = self.0.creator_check.set(Box::new(check));
    }

    /// Returns why nothing is queued for the endpoint or sent to it, or `None` if it is enabled.
    pub fn disabled_reason(&self, endpoint: &Endpoint) -> Option<Reason> {
        if !endpoint.is_origin_allowed() {
            return Some(reasons::webhook_origin_not_allowed(&endpoint.id));
        }
        let EndpointSource::Api(managed) = &endpoint.source else { return None };
        self.0.creator_check.get()?(managed)
    }

    /// Returns all endpoints, oldest first.
    pub fn endpoints(&self) -> Vec<Arc<Endpoint>> {
        self.lock_endpoints().clone()
    }

    /// Returns the endpoint with this ID.
    pub fn endpoint(&self, id: &str) -> Option<Arc<Endpoint>> {
        self.lock_endpoints().iter().find(|endpoint| endpoint.id == id).cloned()
    }

    /// Adds an endpoint, or replaces the one with its ID.
    pub fn set_endpoint(&self, endpoint: Arc<Endpoint>) {
        let mut endpoints = self.lock_endpoints();
        match endpoints.iter_mut().find(|existing| existing.id == endpoint.id) {
            Some(existing) => *existing = endpoint,
            None => endpoints.push(endpoint),
        }
    }

    /// Removes an endpoint with its messages. A request that is in flight still completes.
    pub fn remove_endpoint(&self, id: &str) -> Result<(), OutboxError> {
        self.lock_endpoints().retain(|endpoint| endpoint.id != id);
        self.0.outbox.remove(id)
    }

    fn lock_endpoints(&self) -> MutexGuard<'_, Vec<Arc<Endpoint>>> {
        self.0.endpoints.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the durable message queue that all endpoints share.
    pub fn outbox(&self) -> &Outbox {
        &self.0.outbox
    }

    /// Returns the endpoints to which messages can be sent. The others must wait, because another
    /// server may already have delivered what is pending in this outbox.
    fn ready(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.ready.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Allows deliveries to a webhook, once the caller has dropped the messages that other servers
    /// have delivered.
    pub fn mark_ready(&self, webhook: &str) {
        self.ready().insert(webhook.to_owned());
    }

    /// Queues an event that doesn't come from the log, such as a reminder, for every enabled
    /// endpoint that subscribes to it. Announcements with the same key are deduplicated.
    pub fn announce(&self, announcement: &Announcement) -> Result<(), OutboxError> {
        for endpoint in self.endpoints() {
            if endpoint.wants(announcement.kind) && self.disabled_reason(&endpoint).is_none() {
                self.put(&endpoint.id, announcement.message())?;
            }
        }
        Ok(())
    }

    /// Queues a message, unless the outbox has it for this endpoint already.
    pub fn put(&self, webhook: &str, message: NewMessage) -> Result<(), OutboxError> {
        self.0.outbox.put(webhook, &message)?;
        self.wake(Queue { webhook: webhook.to_owned(), lane: message.lane });
        Ok(())
    }

    /// Queues the message with the ID `message` again, under the same ID. Returns `None` if the
    /// outbox doesn't have it.
    pub fn resend(&self, webhook: &str, message: &str) -> Result<Option<Message>, OutboxError> {
        let resent = self.0.outbox.resend(webhook, message)?;
        if let Some(Message { webhook, lane, .. }) = resent.clone() {
            self.wake(Queue { webhook, lane });
        }
        Ok(resent)
    }

    /// Tells the delivery job that a queue has new messages.
    pub fn wake(&self, queue: Queue) {
        // When the job starts, it finds all queues by itself.
        if let Some(deliveries) = self.0.deliveries.get() {
            let _ = deliveries.send(queue);
        }
    }
}

#[cfg(test)]
mod tests;
