//! Subscriptions: events and log entries as they are written, over a WebSocket. Each message counts
//! as a request of its caller, and the token and its permission are checked again each time.

use std::{
    net::IpAddr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use async_graphql::{
    Executor, Request, Response, Result, ServerError,
    dynamic::{
        FieldValue, InputValue, ResolverContext, Subscription, SubscriptionField,
        SubscriptionFieldFuture, TypeRef,
    },
};
use futures::{
    FutureExt as _, Stream, StreamExt as _, TryStreamExt as _,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use serde::Serialize;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use super::{Graph, error};
use crate::{
    access::AuthenticationEventKind,
    application::{Application, EventQuery, ListCursor, MAX_WAIT_S},
    caller::Caller,
    concurrency::{Slot, SlotOwner},
    failure::ApiError,
    op::Op,
    rest::{operations, problem_document},
    sign_in::{PresentedToken, SignIn},
};

/// The maximum number of streams per connection.
const MAX_STREAMS: usize = 16;
/// How long a connection has to send its token.
const TOKEN_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn subscriptions() -> Subscription {
    let argument = |name: &str, kind: &str, description: &str| {
        InputValue::new(name, TypeRef::named(kind)).description(description)
    };
    let events = SubscriptionField::new("events", TypeRef::named_nn("Event"), |context| {
        SubscriptionFieldFuture::new(async move { follow_events(&context) })
    })
    .description("Returns every event after `cursor`, and then new ones.")
    .argument(argument(
        "cursor",
        TypeRef::STRING,
        "The `cursor` of the last event that you have. Default: begin with the first.",
    ))
    .argument(argument("type", TypeRef::STRING, "Returns only events of this type."));
    let entries = SubscriptionField::new("logEntries", TypeRef::named_nn("LogEntry"), |context| {
        SubscriptionFieldFuture::new(async move { follow_log(&context) })
    })
    .description("Returns every log entry after `after`, and then new ones.")
    .argument(argument(
        "after",
        TypeRef::INT,
        "The position of the last entry that you have. Default: 0, none.",
    ));
    Subscription::new("Subscription").field(events).field(entries)
}

/// Checks that the caller may use `operation`, and returns a function that repeats the check. The
/// token may be revoked, or its owner lose a role, while the subscription lasts.
fn authorize(
    context: &ResolverContext<'_>,
    operation: Op,
) -> Result<impl Fn() -> BoxFuture<'static, Result<Caller, ApiError>> + Clone + Send + use<>> {
    let application = context.data::<Application>()?.clone();
    let permitted = application.authorization().require(context.data::<Caller>()?, operation);
    permitted.map_err(|failure| error(&failure))?;
    let sign_in = Arc::clone(context.data::<Arc<SignIn>>()?);
    let presented = context.data::<PresentedToken>()?.clone();
    Ok(move || {
        let (application, sign_in) = (application.clone(), Arc::clone(&sign_in));
        let presented = presented.clone();
        async move {
            let caller = sign_in.by_token(&presented).await?;
            application.authorization().require(&caller, operation)?;
            // A mirror (a read replica) that has fallen behind must fail here. Otherwise, it would
            // look like an idle log.
            operations::admit(&application, operation)?;
            Ok(caller)
        }
        .boxed()
    })
}

fn follow_events<'a>(
    context: &ResolverContext<'a>,
) -> Result<impl Stream<Item = Result<FieldValue<'a>>> + use<'a>> {
    let current_caller = authorize(context, Op::ReadEvents)?;
    let application = context.data::<Application>()?.clone();
    let text = |name: &str| {
        let argument = context.args.get(name).filter(|value| !value.is_null());
        argument.map(|value| value.string()).transpose()
    };
    let cursor = text("cursor")?.map(str::parse::<ListCursor>).transpose();
    let first = EventQuery {
        cursor: cursor.map_err(|problem| error(&ApiError::invalid_field("cursor", problem)))?,
        event_type: text("type")?.map(str::to_owned),
        wait: Some(MAX_WAIT_S),
        ..EventQuery::default()
    };
    let pages = stream::try_unfold(first, move |query| {
        let (application, current_caller) = (application.clone(), current_caller.clone());
        async move {
            let page = application.events(&current_caller().await?, &query).await?;
            // The token may have been revoked during the wait.
            current_caller().await?;
            let next = EventQuery { cursor: Some(page.next_cursor), ..query };
            Ok::<_, ApiError>(Some((stream::iter(page.data).map(Ok), next)))
        }
    });
    Ok(pages.try_flatten().map(item))
}

fn follow_log<'a>(
    context: &ResolverContext<'a>,
) -> Result<impl Stream<Item = Result<FieldValue<'a>>> + use<'a>> {
    let current_caller = authorize(context, Op::ReadLogEntries)?;
    let after = context.args.get("after").map_or(Ok(0), |after| after.u64())?;
    let may_read = move || current_caller().map(|caller| caller.map(drop));
    let entries = context.data::<Application>()?.follow(after, may_read);
    Ok(entries.map_err(|failure| error(&failure))?.map(item))
}

fn item<'a>(item: Result<impl Serialize, ApiError>) -> Result<FieldValue<'a>> {
    let item = item.map_err(|failure| error(&failure))?;
    Ok(FieldValue::owned_any(serde_json::to_value(item)?))
}

/// One WebSocket.
#[derive(Clone)]
pub(super) struct Connection(Arc<ConnectionParts>);

struct ConnectionParts {
    graph: Graph,
    from: IpAddr,
    /// The caller's token, and the connection's subscription slot.
    admission: OnceLock<(PresentedToken, Slot)>,
    introduced: Notify,
    streams: Arc<Semaphore>,
}

impl Connection {
    pub(super) fn new(graph: Graph, from: IpAddr) -> Self {
        let streams = Arc::new(Semaphore::new(MAX_STREAMS));
        Self(Arc::new(ConnectionParts {
            graph,
            from,
            admission: OnceLock::new(),
            introduced: Notify::new(),
            streams,
        }))
    }

    /// Authenticates the token in `connection_init`: `{"token": "sr1_…"}` or
    /// `{"Authorization": "Bearer sr1_…"}`.
    pub(super) async fn introduce(&self, payload: &serde_json::Value) -> Result<(), ApiError> {
        let text = |wanted: &str| {
            let mut fields = payload.as_object()?.iter();
            // The key is case-insensitive, like a header name.
            let (_, value) = fields.find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
            value.as_str()
        };
        let from = self.0.from;
        let token = text("token").and_then(|token| PresentedToken::new(token, from));
        let token = token.or_else(|| PresentedToken::bearer(text("authorization")?, from));
        let Some(presented) = token else {
            self.0.graph.sign_in.record(AuthenticationEventKind::InvalidToken, None, from);
            return Err(self.0.graph.rates.count_guess(from, ApiError::Unauthenticated));
        };
        let caller = self.authenticate(&presented).await?;
        let slot = self.0.graph.limiter.take(SlotOwner::from(&caller))?;
        let _ = self.0.admission.set((presented, slot));
        self.0.introduced.notify_one();
        Ok(())
    }

    async fn authenticate(&self, presented: &PresentedToken) -> Result<Caller, ApiError> {
        let caller = self.0.graph.sign_in.by_token(presented).await;
        caller.map_err(|failure| self.0.graph.rates.count_guess(self.0.from, failure))
    }

    /// Completes if no token arrives in time, which closes the connection. Otherwise, it never
    /// completes.
    pub(super) async fn without_token(&self) {
        let introduced = self.0.introduced.notified();
        if tokio::time::timeout(TOKEN_TIMEOUT, introduced).await.is_ok() {
            std::future::pending::<()>().await;
        }
    }

    /// Admits one GraphQL request: checks the connection's token again, counts the request toward
    /// the caller's rate limit, and takes one of the connection's stream permits.
    async fn admit(&self) -> Result<(Caller, PresentedToken, OwnedSemaphorePermit), ApiError> {
        let (presented, _) = self.0.admission.get().ok_or(ApiError::Unauthenticated)?;
        let caller = self.authenticate(presented).await?;
        self.0.graph.rates.take(&caller)?;
        let stream = Arc::clone(&self.0.streams).try_acquire_owned().map_err(|_| {
            ApiError::Unavailable(format!("this connection has {MAX_STREAMS} streams: close one"))
        })?;
        Ok((caller, presented.clone(), stream))
    }
}

impl Executor for Connection {
    async fn execute(&self, request: Request) -> Response {
        match self.admit().await.and_then(|admitted| Ok((admitted, self.0.graph.schema()?))) {
            Ok(((caller, _, _stream), schema)) => schema.execute(request.data(caller)).await,
            Err(failure) => refused(&failure),
        }
    }

    fn execute_stream(
        &self,
        request: Request,
        _session: Option<Arc<async_graphql::Data>>,
    ) -> BoxStream<'static, Response> {
        let connection = self.clone();
        let responses = async move {
            let admitted = connection.admit().await;
            let admitted = admitted.and_then(|parts| Ok((parts, connection.0.graph.schema()?)));
            let ((caller, token, permit), schema) = match admitted {
                Ok(admitted) => admitted,
                Err(failure) => return stream::iter([refused(&failure)]).boxed(),
            };
            let responses = schema.execute_stream(request.data(caller).data(token));
            // The permit is dropped when the stream ends.
            responses
                .inspect(move |_| {
                    let _held = &permit;
                })
                .boxed()
        };
        responses.flatten_stream().boxed()
    }
}

fn refused(failure: &ApiError) -> Response {
    let detail = problem_document(failure).detail;
    Response::from_errors(vec![ServerError::new(detail, None)])
}
