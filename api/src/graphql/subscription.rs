//! Subscriptions: entries of the log as they are written, over a WebSocket. Each message counts as a request of
//! its caller, and the token and its permission are checked again each time.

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
    FutureExt as _, Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use super::{Graph, error};
use crate::{
    application::{Application, views},
    caller::Caller,
    concurrency::{Slot, SlotOwner},
    failure::ApiError,
    rest::ProblemDocument,
    sign_in::{PresentedToken, SignIn},
};

/// The most streams of one connection.
const STREAMS: usize = 16;
/// How long a connection can wait before it sends its token.
const INTRODUCTION: Duration = Duration::from_secs(10);

pub(super) fn events() -> Subscription {
    let field = SubscriptionField::new("events", TypeRef::named_nn("LogEntry"), |context| {
        SubscriptionFieldFuture::new(async move { follow(&context) })
    });
    let after = InputValue::new("after", TypeRef::named(TypeRef::INT))
        .description("The position of the last entry that you know. Default: 0, none.");
    let field = field.description("Returns every entry after `after`, and then new ones.");
    Subscription::new("Events").field(field.argument(after))
}

fn follow<'a>(
    context: &ResolverContext<'a>,
) -> Result<impl Stream<Item = Result<FieldValue<'a>>> + use<'a>> {
    let application = context.data::<Application>()?;
    let caller = context.data::<Caller>()?;
    let permitted = application.authorization().require(caller, "read_events");
    permitted.map_err(|failure| error(&failure))?;
    let after = context.args.get("after").map_or(Ok(0), |after| after.u64())?;
    let sign_in = Arc::clone(context.data::<Arc<SignIn>>()?);
    let presented = context.data::<PresentedToken>()?.clone();
    let owned_application = application.clone();
    let may_read = move || {
        let application = owned_application.clone();
        let sign_in = Arc::clone(&sign_in);
        let presented = presented.clone();
        async move {
            let caller = sign_in.by_token(&presented).await?;
            application.authorization().require(&caller, "read_events")
        }
    };
    let events = application.follow(after, may_read).map_err(|failure| error(&failure))?;
    Ok(events.map(entry))
}

fn entry<'a>(entry: Result<views::LogEntry, ApiError>) -> Result<FieldValue<'a>> {
    let entry = entry.map_err(|failure| error(&failure))?;
    Ok(FieldValue::owned_any(serde_json::to_value(entry)?))
}

/// One WebSocket.
#[derive(Clone)]
pub(super) struct Connection(Arc<ConnectionParts>);

struct ConnectionParts {
    graph: Graph,
    from: IpAddr,
    /// The caller's token, and the connection's place among all subscriptions.
    admission: OnceLock<(PresentedToken, Slot)>,
    introduced: Notify,
    streams: Arc<Semaphore>,
}

impl Connection {
    pub(super) fn new(graph: Graph, from: IpAddr) -> Self {
        let streams = Arc::new(Semaphore::new(STREAMS));
        Self(Arc::new(ConnectionParts {
            graph,
            from,
            admission: OnceLock::new(),
            introduced: Notify::new(),
            streams,
        }))
    }

    /// Takes the token of `connection_init`: `{"token": "sr1_…"}` or `{"Authorization": "Bearer sr1_…"}`.
    pub(super) async fn introduce(&self, payload: &serde_json::Value) -> Result<(), ApiError> {
        let text = |wanted: &str| {
            let mut fields = payload.as_object()?.iter();
            // Like the name of a header, it may be written in any case.
            let (_, value) = fields.find(|(name, _)| name.eq_ignore_ascii_case(wanted))?;
            value.as_str()
        };
        let from = self.0.from;
        let token = text("token").and_then(|token| PresentedToken::new(token, from));
        let token = token.or_else(|| PresentedToken::bearer(text("authorization")?, from));
        let presented = token.ok_or(ApiError::Unauthenticated)?;
        let caller = self.0.graph.sign_in.by_token(&presented).await?;
        let slot = self.0.graph.limiter.take(SlotOwner::Caller(caller.user))?;
        let _ = self.0.admission.set((presented, slot));
        self.0.introduced.notify_one();
        Ok(())
    }

    /// Ends if no token comes in time, so that the connection is closed. Otherwise it never ends.
    pub(super) async fn without_token(&self) {
        let introduced = self.0.introduced.notified();
        if tokio::time::timeout(INTRODUCTION, introduced).await.is_ok() {
            std::future::pending::<()>().await;
        }
    }

    async fn admit(&self) -> Result<(Caller, PresentedToken, OwnedSemaphorePermit), ApiError> {
        let (presented, _) = self.0.admission.get().ok_or(ApiError::Unauthenticated)?;
        let caller = self.0.graph.sign_in.by_token(presented).await?;
        self.0.graph.rates.take(&caller)?;
        let stream = Arc::clone(&self.0.streams).try_acquire_owned().map_err(|_| {
            ApiError::Unavailable(format!("this connection has {STREAMS} streams: close one"))
        })?;
        Ok((caller, presented.clone(), stream))
    }
}

impl Executor for Connection {
    async fn execute(&self, request: Request) -> Response {
        match self.admit().await {
            Ok((caller, _, _stream)) => self.0.graph.schema.execute(request.data(caller)).await,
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
            let (caller, token, permit) = match connection.admit().await {
                Ok(admitted) => admitted,
                Err(failure) => return stream::iter([refused(&failure)]).boxed(),
            };
            let responses =
                connection.0.graph.schema.execute_stream(request.data(caller).data(token));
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
    let detail = ProblemDocument::from_failure(failure).detail;
    Response::from_errors(vec![ServerError::new(detail, None)])
}
