//! The event feed: each change of an API object, with the object as of that change. Webhooks carry
//! the same events.

pub mod outbox;
pub(super) mod webhooks;

use serde::{Deserialize, Serialize};
use strongroom_api_types::responses::Event;
use strongroom_domain::{State, Tokens, reason::ReasonRenderer};
use strongroom_projections::{
    EVENT_TYPES, EVENTS, EventRow, Filter, ObjectEvent, Page, QueryError, Row, View,
};
use tokio::time::Instant;
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::{
    ApiError, Application, Call, Caller, LIST_OBJECT, ListCursor, ListOrder, OnMirror, Operation,
    Paging,
    objects::with_unverified,
    operation::{get, get_with_query},
    views,
};
use crate::{
    application::assurance::log::wait_limit,
    op::{Audience, Op},
};

/// A page ends early once its objects have this many bytes. Every event of an approval repeats its
/// subject, which can be a whole policy.
const PAGE_BYTES: usize = 4 << 20;

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        get_with_query(
            Op::ReadEvents,
            "/api/v1/events",
            Audience::Public,
            OnMirror::Verified,
            |application, call: Call<EventQuery>| async move {
                application.events(&call.caller, &call.request).await
            },
        )
        .describe(
            "Lists the changes of objects, in the order of the log.",
            "To follow them, send each response's `next_cursor` as `cursor` of the next request, \
             with `wait`. You then get every event exactly once.",
        )
        .for_one_client(),
        get(
            Op::ReadEvent,
            "/api/v1/events/{id}",
            Audience::Public,
            OnMirror::Verified,
            |application, call| async move {
                let event = application.object_event(&call.caller, call.id()?).await?;
                Ok(render_event(&event, &application.bus().read(State::tokens)))
            },
        )
        .describe("Returns an event.", "")
        .for_one_client(),
    ]
}

/// Selects events.
#[derive(Clone, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct EventQuery {
    /// Returns only events of this type.
    #[serde(rename = "type")]
    #[param(example = "posting.created")]
    pub(crate) event_type: Option<String>,
    /// Returns only the events of this object.
    pub(crate) object_id: Option<Uuid>,
    /// The maximum number of events to return: 1 to 500. Default: 100.
    pub(crate) limit: Option<u32>,
    /// Continues the list: `next_cursor` of the previous response, or the `cursor` of an event.
    #[param(value_type = Option<String>)]
    pub(crate) cursor: Option<ListCursor>,
    /// `asc` (the default) begins with the oldest event, and `desc` with the newest.
    #[param(value_type = Option<String>)]
    pub(crate) order: Option<ListOrder>,
    /// How many seconds to wait if there is no event yet: 0 (the default) to 20.
    #[param(maximum = 20, example = 20)]
    pub(crate) wait: Option<u64>,
}

// The CLI's auto-approver and the Rust SDK send these parameters.
strongroom_api_types::pin_fields! { EventQuery { event_type, limit, cursor, order, wait } }

/// A page of events.
#[derive(Serialize, ToSchema)]
pub(crate) struct EventPage {
    /// Always `list`.
    #[schema(example = "list")]
    object: &'static str,
    /// The events, oldest first unless `order` is `desc`.
    pub(crate) data: Vec<Event>,
    /// Whether more events are already available.
    has_more: bool,
    /// The value of `cursor` that continues the list, now or later.
    #[schema(value_type = String)]
    pub(crate) next_cursor: ListCursor,
}

// The examples in the sandbox's GraphQL explorer name these fields.
strongroom_api_types::pin_fields! { EventPage { data, next_cursor } }

/// Renders an event. Reasons name entities by their IDs, so the result is the same for every
/// receiver.
fn render_event(event: &ObjectEvent, tokens: &Tokens) -> Event {
    let ObjectEvent { event: row, object, after, before, .. } = event;
    let renderer = ReasonRenderer::default().with_tokens(tokens);
    let with_messages = |mut row: Row| {
        row.render_reasons(object.projection.columns, &|reason| {
            views::json(&views::Reason::new(&renderer, reason))
        });
        row
    };
    let mut readable = with_messages(after.clone());
    let data = object.render(&readable, tokens);
    let previous_attributes = before.as_ref().map(|before| {
        // Most reasons, such as the policy's verdicts, are unchanged and already rendered.
        let changed = before.0.iter().filter(|(name, value)| after.get(name) != *value);
        let changed = changed.map(|(name, value)| (name.clone(), value.clone()));
        readable.0.extend(with_messages(Row(changed.collect())).0);
        let mut previous = object.render(&readable, tokens);
        previous.retain(|name, value| data.get(name) != Some(value));
        previous
    });
    Event {
        id: row.event,
        object: Event::OBJECT,
        kind: row.r#type.clone(),
        created_at: row.time,
        log_position: Some(row.position),
        cursor: Some(cursor_after(event).to_string()),
        data: with_unverified(object, data, None).into(),
        previous_attributes,
    }
}

impl EventPage {
    /// Reads the page that begins at `cursor`.
    fn read(
        view: &View<'_>,
        filter: &Filter,
        page: Page,
        cursor: ListCursor,
        tokens: &Tokens,
    ) -> Result<Self, QueryError> {
        let (events, has_more) = view.event_page(filter, page)?;
        let mut found =
            Self { object: LIST_OBJECT, data: Vec::new(), has_more, next_cursor: cursor };
        let mut bytes = 0_usize;
        for event in events {
            if bytes >= PAGE_BYTES {
                return Ok(Self { has_more: true, ..found });
            }
            let event = event?;
            let rendered = render_event(&event, tokens);
            bytes = bytes.saturating_add(rendered.data.to_string().len());
            found.data.push(rendered);
            found.next_cursor = cursor_after(&event);
        }
        // Skips the events that the filter has left out, so that the next request doesn't scan them
        // again.
        if !has_more && !page.newest_first {
            let newest = view.row_page(&EVENTS, &Filter::default(), Page::newest(1))?;
            if let Some((number, event)) = newest.last.zip(newest.rows.first()) {
                found.next_cursor =
                    ListCursor::after_event(number, &event.cell(EventRow::event)?.to_string());
            }
        }
        Ok(found)
    }
}

fn cursor_after(event: &ObjectEvent) -> ListCursor {
    ListCursor::after_event(event.number, &event.event.event.to_string())
}

impl EventQuery {
    fn filter(&self, caller: &Caller) -> Result<Filter, ApiError> {
        let mut filter = Filter::default().for_clients(caller.clients.clone());
        if let Some(event_type) = &self.event_type {
            if !EVENT_TYPES.contains(&event_type.as_str()) {
                let problem = format!("expected one of {}", EVENT_TYPES.join(", "));
                return Err(ApiError::invalid_field("type", problem));
            }
            filter = filter.and(EventRow::r#type, event_type.clone());
        }
        if let Some(id) = self.object_id {
            filter = filter.and(EventRow::object_id, id);
        }
        Ok(filter)
    }
}

impl Application {
    /// Returns a page of the events that the caller may read. If there are none, waits up to
    /// `query.wait` for one.
    pub(crate) async fn events(
        &self,
        caller: &Caller,
        query: &EventQuery,
    ) -> Result<EventPage, ApiError> {
        let filter = query.filter(caller)?;
        let deadline = Instant::now() + wait_limit("wait", query.wait)?;
        let mut cursor = query.cursor.clone().unwrap_or_default();
        let order = query.order.unwrap_or_default();
        let mut page = Paging { limit: query.limit, cursor: cursor.clone(), order }.page()?;
        self.check_event_cursor(&cursor).await?;
        let projections = &self.0.parts.projections;
        if query.wait.unwrap_or(0) == 0 {
            self.read(|_| Ok(())).await?;
        }
        // A long poll reads what is committed anyway, so followers neither force commits nor fail
        // while they lag.
        loop {
            let filter = filter.clone();
            let tokens = self.bus().read(State::tokens);
            let found = projections.read(move |view| {
                Ok((view.head()?, EventPage::read(view, &filter, page, cursor, &tokens)?))
            });
            let (head, found) = self.stop_if_corrupt(found.await)?;
            let next = head.position.get().saturating_add(1);
            if !found.data.is_empty()
                || Instant::now() >= deadline
                || projections.await_commit(next, deadline).await.is_err()
            {
                return Ok(found);
            }
            cursor = found.next_cursor;
            page.after = cursor.event().map(|(number, _)| number);
        }
    }

    /// Rejects a cursor whose event this log doesn't have. Continuing from it would silently skip
    /// events.
    async fn check_event_cursor(&self, cursor: &ListCursor) -> Result<(), ApiError> {
        let Some((number, id)) = cursor.event() else { return Ok(()) };
        let read = move |view: &View<'_>| view.event_id(number);
        let known = match self.stop_if_corrupt(self.0.parts.projections.read(read).await)? {
            Some(known) => Some(known),
            // The projections may only be behind.
            None => self.read(read).await?,
        };
        if known.is_some_and(|known| known == id) {
            return Ok(());
        }
        let problem = "it names an event that this log doesn't have. It is from another list or \
                       deployment, or a quorum has rolled the log back: reconcile your books";
        Err(ApiError::invalid_field("cursor", problem))
    }

    /// Reads an event, if the caller may see its object.
    pub(super) async fn object_event(
        &self,
        caller: &Caller,
        id: Uuid,
    ) -> Result<ObjectEvent, ApiError> {
        let filter = EventRow::event.equals(id);
        let event =
            self.read(move |view| view.event_page(&filter, Page::oldest(1))?.0.next().transpose());
        let missing = || ApiError::NotFound { what: "event", id: id.to_string() };
        let event = event.await?.ok_or_else(missing)?;
        Self::require_client(caller, event.event.client, missing)?;
        Ok(event)
    }
}
