//! Alerts and webhooks, for users who run the system. Of a webhook's URL they see only the origin, because
//! the rest can contain a secret.

use serde::Deserialize;
use strongroom_domain::{SignerId, governance::Role, labels::LabelTarget};
use strongroom_webhooks::{Delivery, Message, OutboxError, alerts::Alert};
use utoipa::IntoParams;

use super::{
    ApiError, Application, Call, LIST_OBJECT, ListCursor, ListOrder, Operation, Paging,
    ReasonPresenter,
    operation::{get, get_with_query},
    views,
};
use crate::authorization::{LoadShedding, OPERATORS};

/// The roles that may inspect webhooks. Only administrators can send a message again.
const WEBHOOK_READERS: &[Role] = &[Role::Officer, Role::Auditor, Role::Administrator];

/// The operations of this file.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get(
            "read_alerts",
            "/api/v1/alerts",
            |application, call| async move { Ok(application.alerts(&application.presenter(&call.caller).await)) },
        )
        .says("Returns everything that only a human can resolve, oldest first.", "")
        .roles(OPERATORS)
        .under_load(LoadShedding::BeforeOthers)
        .pages(&["/security"])
        .list_of::<views::Alert>(),
        get(
            "read_webhooks",
            "/api/v1/webhooks",
            |application, _| async move { application.webhooks() },
        )
        .says(
            "Returns all webhooks.",
            "A webhook is an address to which the server posts what happens.",
        )
        .roles(WEBHOOK_READERS)
        .list_of::<views::Webhook>(),
        get_with_query(
            "read_webhook_messages",
            "/api/v1/webhooks/{id}/messages",
            |application, call: Call<MessageFilter>| async move {
                application.webhook_messages(&call)
            },
        )
        .says("Returns messages to a webhook, oldest first.", "")
        .roles(WEBHOOK_READERS),
    ]
}

/// Selects messages of a webhook.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct MessageFilter {
    /// Returns only messages that are `waiting`, `delivered` or `given_up`.
    #[param(value_type = Option<String>)]
    state: Option<Delivery>,
    /// The maximum number of messages to return: 1 to 500. Default: 100.
    limit: Option<u32>,
    /// Continues the list: `next_cursor` of the previous response.
    #[param(value_type = Option<String>)]
    cursor: Option<ListCursor>,
}

impl Application {
    /// Returns all open alerts, oldest first.
    pub fn alerts(&self, presenter: &ReasonPresenter) -> Vec<views::Alert> {
        let alerts = self.0.parts.alerts.list().into_iter().map(|alert| {
            // A subject can name several signers, a signer with a key, or a signer as a witness.
            let words = alert.subject.split([' ', ',', '/']);
            let labels: Vec<_> =
                words.filter_map(|word| self.signer_label(word.parse().ok()?)).collect();
            let label = (!labels.is_empty()).then(|| labels.join(", "));
            alert_view(presenter, alert, label)
        });
        alerts.collect()
    }

    /// Returns the number of open alerts.
    pub fn alert_count(&self) -> usize {
        self.0.parts.alerts.list().len()
    }

    pub(super) fn signer_label(&self, signer: SignerId) -> Option<String> {
        self.bus()
            .read(|state| state.labels.get(LabelTarget::Signer(signer)).map(ToString::to_string))
    }

    /// Returns all webhooks, and how many of their messages wait or were given up.
    fn webhooks(&self) -> Result<Vec<views::Webhook>, ApiError> {
        let endpoints = self.0.parts.webhooks.endpoints().iter();
        let webhooks = endpoints.map(|endpoint| {
            let queue = self.0.parts.webhooks.outbox().queue_status(endpoint.name())?;
            Ok(views::Webhook {
                webhook: endpoint.name().to_owned(),
                origin: endpoint.url.origin().ascii_serialization(),
                events: endpoint.config.events.clone(),
                position: queue.cursor,
                waiting: queue.waiting,
                given_up: queue.given_up,
            })
        });
        webhooks.collect()
    }

    /// Returns a page of a webhook's messages, oldest first.
    fn webhook_messages(
        &self,
        call: &Call<MessageFilter>,
    ) -> Result<views::WebhookMessagePage, ApiError> {
        let Call { request: filter, in_path: webhook, .. } = call;
        self.require_webhook(webhook)?;
        let cursor = filter.cursor.clone().unwrap_or_default();
        let page = Paging { limit: filter.limit, cursor, order: ListOrder::Asc }.page()?;
        let after = page.after.unwrap_or(0);
        // One message more than the page holds shows whether there is another page. `cut` removes it.
        let limit = page.and_one_more().limit;
        let mut messages =
            self.0.parts.webhooks.outbox().list(webhook, filter.state, after, limit)?;
        let has_more = page.cut(&mut messages);
        let last = messages.last().map(|message| message.place);
        Ok(views::WebhookMessagePage {
            object: LIST_OBJECT.to_owned(),
            data: messages.into_iter().map(Into::into).collect(),
            has_more,
            next_cursor: ListCursor::after_row(page, last).to_string(),
        })
    }

    /// Sends a message again. It keeps its id, so that the receiver can recognize it.
    pub fn resend_webhook_message(
        &self,
        webhook: &str,
        message: &str,
    ) -> Result<views::WebhookMessage, ApiError> {
        self.require_webhook(webhook)?;
        let resent: Option<Message> = self.0.parts.webhooks.resend(webhook, message)?;
        let missing = || ApiError::NotFound { what: "message", id: message.to_owned() };
        resent.map(Into::into).ok_or_else(missing)
    }

    fn require_webhook(&self, webhook: &str) -> Result<(), ApiError> {
        let missing = || ApiError::NotFound { what: "webhook", id: webhook.to_owned() };
        self.0.parts.webhooks.endpoint(webhook).map(drop).ok_or_else(missing)
    }
}

impl From<OutboxError> for ApiError {
    fn from(error: OutboxError) -> Self {
        tracing::error!(%error, "webhooks");
        Self::Unavailable("webhooks.db can't be used now: try again later".to_owned())
    }
}

fn alert_view(
    presenter: &ReasonPresenter,
    mut alert: Alert,
    label: Option<String>,
) -> views::Alert {
    let items = u64::try_from(alert.items).unwrap_or(u64::MAX);
    // An alert from before a restart carries a text that was rendered with all labels. Drop that
    // text unless the caller may read them.
    if !presenter.may_read_labels(&alert.reason) {
        alert = Alert::new(&alert.job, &alert.subject, alert.reason, alert.since, alert.role);
    }
    let (reason, action) = presenter.render(&alert.reason, |renderer| {
        let view = views::Reason::new(renderer, &alert.reason);
        (views::Reason { message: alert.summary(renderer), ..view }, alert.action(renderer))
    });
    views::Alert {
        job: alert.job,
        subject: alert.subject,
        label,
        reason,
        since: alert.since.to_string(),
        action,
        role: alert.role.name().to_owned(),
        items,
    }
}
