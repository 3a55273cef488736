//! An in-process fake KurrentDB server, with hooks for injecting faults and tampering with streams.
//!
//! It implements the subset of the gRPC protocol that the log needs: appends with expected
//! revisions and idempotent event IDs, reads, subscriptions, stream metadata, server features and
//! gossip. It was written from the protocol's description and keeps everything in memory, so it
//! proves nothing about a real server's durability.

#![expect(
    clippy::result_large_err,
    clippy::needless_pass_by_value,
    reason = "a gRPC handler gives tonic's Status, and takes apart the message that it was given"
)]

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};

use futures::{Stream, StreamExt, TryStreamExt, stream};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::body::Body;
use tonic::codec::ProstCodec;
use tonic::metadata::MetadataMap;
use tonic::server::Grpc;
use tonic::{Code, Request, Response, Status, Streaming};
use tower::service_fn;

use crate::link::Link;
use crate::wire::{
    AppendContent, AppendReq, AppendResp, AppendResult, ClusterInfo, Confirmation, Count, Empty,
    Endpoint, Expected, From, Member, NotFound, Proposed, ReadContent, ReadEvent, ReadReq,
    ReadResp, Recorded, StreamIdentifier, Success, SuccessPosition, SuccessRevision,
    SupportedMethod, SupportedMethods, Wrong, WrongCurrent, WrongExpected,
};

type Responses = Pin<Box<dyn Stream<Item = Result<ReadResp, Status>> + Send>>;

/// A failure to inject into one append call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The events are written, but the connection breaks before the response.
    ResponseLost,
    /// The events are written and the connection stays open, but no response is ever sent.
    ResponseNever,
    /// The connection breaks before anything is written.
    CutBefore,
    /// Nothing is written, and the server reports that it is unavailable.
    Busy,
}

/// A handle to the fake server, which listens on a local port until its Tokio runtime shuts down.
#[derive(Clone)]
pub(crate) struct ProtocolStandIn {
    /// The proxy through which clients connect.
    pub link: Link,
    state: Arc<Mutex<State>>,
    /// Wakes subscriptions after an append.
    changes: Arc<watch::Sender<u64>>,
}

#[derive(Default)]
struct State {
    streams: HashMap<String, StoredStream>,
    /// Faults for the upcoming appends, in order.
    faults: VecDeque<Fault>,
    /// The number of append calls received, including those that got no response.
    appends: usize,
    /// Maximum size of an append in bytes, or 0 for no limit.
    max_bytes: usize,
    calls_not_requiring_leader: usize,
    /// The leader's port, if this is a follower.
    leader: Option<u16>,
    /// The expected `authorization` header.
    login: Option<String>,
}

#[derive(Default)]
struct StoredStream {
    events: Vec<Recorded>,
    /// The revision of the next event. Independent of `events`, which tests tamper with.
    next: u64,
    tombstone: bool,
}

impl ProtocolStandIn {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let link = Link::to(listener.local_addr().unwrap().port()).await;
        let server = Self { link, state: Arc::default(), changes: Arc::default() };
        let serving = server.clone();
        let service = service_fn(move |request: http::Request<Body>| {
            let server = serving.clone();
            async move { Ok::<_, Infallible>(server.route(request).await) }
        });
        let incoming =
            TcpListenerStream::new(listener).inspect_ok(|stream| stream.set_nodelay(true).unwrap());
        tokio::spawn(tonic::transport::Server::builder().serve_with_incoming(service, incoming));
        server
    }

    /// Returns the URL of a log in `stream` on this server, with short timeouts and four retries.
    pub(crate) fn url(&self, stream: &str) -> String {
        format!(
            "kurrentdb://127.0.0.1:{}?tls=false&stream={stream}&discoveryInterval=1\
             &defaultDeadline=2000&retries=4",
            self.link.port
        )
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Queues one fault for each of the next appends.
    pub(crate) fn fail_next(&self, faults: &[Fault]) {
        self.state().faults.extend(faults);
    }

    /// The number of append calls received so far.
    pub(crate) fn appends(&self) -> usize {
        self.state().appends
    }

    /// The number of reads and appends that lacked the `requires-leader` header.
    pub(crate) fn calls_not_requiring_leader(&self) -> usize {
        self.state().calls_not_requiring_leader
    }

    /// Requires this `authorization` header on all further reads and appends.
    pub(crate) fn require_login(&self, login: &str) {
        self.state().login = Some(login.to_owned());
    }

    /// Turns this server into a follower that redirects reads and appends to `leader`.
    pub(crate) fn follow_leader(&self, leader: &Self) {
        self.state().leader = Some(leader.link.port);
    }

    /// Moves all streams from `other` to this server, simulating a failover within a cluster.
    pub(crate) fn take_over(&self, other: &Self) {
        self.state().streams = std::mem::take(&mut other.state().streams);
    }

    fn check_leader(&self) -> Result<(), Status> {
        let Some(port) = self.state().leader else { return Ok(()) };
        let mut status = server_error(Code::NotFound, "Leader info available", "not-leader");
        status.metadata_mut().insert("leader-endpoint-host", "127.0.0.1".parse().unwrap());
        status.metadata_mut().insert("leader-endpoint-port", port.into());
        Err(status)
    }

    /// Limits the size of an append, like KurrentDB's `MaxAppendSize` setting.
    pub(crate) fn limit_appends(&self, bytes: usize) {
        self.state().max_bytes = bytes;
    }

    pub(crate) fn events(&self, stream: &str) -> Vec<Recorded> {
        self.state().streams.get(stream).map_or_default(|stored| stored.events.clone())
    }

    /// Modifies a stream's events in place, as an attacker with access to the server's files could.
    pub(crate) fn tamper(&self, stream: &str, change: impl FnOnce(&mut Vec<Recorded>)) {
        change(&mut self.state().streams.get_mut(stream).unwrap().events);
    }

    /// Deletes a stream permanently.
    pub(crate) fn tombstone(&self, stream: &str) {
        self.state().streams.entry(stream.to_owned()).or_default().tombstone = true;
    }

    /// Writes a stream's metadata, as an administrator can.
    pub(crate) fn set_metadata(&self, stream: &str, json: &str) {
        self.write_foreign_event(&format!("$${stream}"), "$metadata", json.as_bytes());
    }

    /// Appends an event as another client would, without an expected revision.
    pub(crate) fn write_foreign_event(&self, stream: &str, r#type: &str, data: &[u8]) {
        let mut state = self.state();
        let stored = state.streams.entry(stream.to_owned()).or_default();
        let metadata = HashMap::from([("type".to_owned(), r#type.to_owned())]);
        let proposed = Proposed { metadata, data: data.to_vec(), ..Proposed::default() };
        stored.push(stream, Proposed { id: Some(crate::wire::Id::default()), ..proposed });
    }

    /// Dispatches a gRPC request by its method path.
    async fn route(&self, request: http::Request<Body>) -> http::Response<Body> {
        let server = self.clone();
        let requires_leader =
            request.headers().get("requires-leader").is_some_and(|value| value == "true");
        let login = request.headers().get("authorization").and_then(|value| value.to_str().ok());
        let denied = self.state().login.as_deref().is_some_and(|required| login != Some(required));
        match request.uri().path() {
            "/event_store.client.streams.Streams/Append"
            | "/event_store.client.streams.Streams/Read"
                if denied =>
            {
                Status::unauthenticated("Unauthenticated").into_http()
            }
            "/event_store.client.streams.Streams/Append" => {
                self.state().calls_not_requiring_leader += usize::from(!requires_leader);
                let append = service_fn(move |request: Request<Streaming<AppendReq>>| {
                    let server = server.clone();
                    async move { server.append(request.into_inner()).await.map(Response::new) }
                });
                let codec = ProstCodec::<AppendResp, AppendReq>::default();
                Grpc::new(codec).client_streaming(append, request).await
            }
            "/event_store.client.streams.Streams/Read" => {
                self.state().calls_not_requiring_leader += usize::from(!requires_leader);
                let read = service_fn(move |request: Request<ReadReq>| {
                    let server = server.clone();
                    async move { server.read(request.into_inner()).map(Response::new) }
                });
                let codec = ProstCodec::<ReadResp, ReadReq>::default();
                Grpc::new(codec).server_streaming(read, request).await
            }
            "/event_store.client.server_features.ServerFeatures/GetSupportedMethods" => {
                let features = service_fn(|_: Request<Empty>| async {
                    let method = |method: &str| SupportedMethod {
                        method: method.to_owned(),
                        service: "event_store.client.streams.streams".to_owned(),
                    };
                    let server_version = "20.6.1".to_owned();
                    let methods = vec![method("append"), method("read")];
                    Ok(Response::new(SupportedMethods { methods, server_version }))
                });
                let codec = ProstCodec::<SupportedMethods, Empty>::default();
                Grpc::new(codec).unary(features, request).await
            }
            "/event_store.client.gossip.Gossip/Read" => {
                let port = u32::from(self.link.port);
                let gossip = service_fn(move |_: Request<Empty>| async move {
                    let endpoint = Some(Endpoint { address: "127.0.0.1".to_owned(), port });
                    let members = vec![Member { state: 8, alive: true, endpoint }];
                    Ok(Response::new(ClusterInfo { members }))
                });
                let codec = ProstCodec::<ClusterInfo, Empty>::default();
                Grpc::new(codec).unary(gossip, request).await
            }
            other => Status::unimplemented(other.to_owned()).into_http(),
        }
    }

    async fn append(&self, mut request: Streaming<AppendReq>) -> Result<AppendResp, Status> {
        self.check_leader()?;
        let Some(AppendContent::Options(options)) =
            request.message().await?.and_then(|message| message.content)
        else {
            return Err(Status::invalid_argument("an append begins with its options"));
        };
        let mut events = Vec::new();
        while let Some(AppendReq { content }) = request.message().await? {
            let Some(AppendContent::Proposed(event)) = content else {
                return Err(Status::invalid_argument("options come once"));
            };
            events.push(event);
        }
        let stream = stream_name(options.stream)?;
        let fault = {
            let mut state = self.state();
            state.appends += 1;
            state.faults.pop_front()
        };
        match fault {
            Some(Fault::CutBefore) => {
                self.link.cut();
                std::future::pending().await
            }
            Some(Fault::Busy) => Err(Status::unavailable("the server is not ready")),
            Some(Fault::ResponseLost) => {
                self.state().write(&stream, options.expected, events)?;
                self.link.cut();
                std::future::pending().await
            }
            Some(Fault::ResponseNever) => {
                self.state().write(&stream, options.expected, events)?;
                std::future::pending().await
            }
            None => {
                let result = self.state().write(&stream, options.expected, events)?;
                self.changes.send_modify(|changes| *changes += 1);
                Ok(AppendResp { result: Some(result) })
            }
        }
    }

    fn read(&self, request: ReadReq) -> Result<Responses, Status> {
        self.check_leader()?;
        let options = request.options.ok_or_else(|| Status::invalid_argument("no options"))?;
        let stream_options =
            options.stream.ok_or_else(|| Status::unimplemented("only streams are read"))?;
        let stream = stream_name(stream_options.stream)?;
        match options.count {
            Some(Count::Count(count)) => {
                let responses = self.state().page(
                    &stream,
                    stream_options.from,
                    options.direction == 1,
                    count,
                )?;
                Ok(Box::pin(stream::iter(responses.into_iter().map(Ok))))
            }
            Some(Count::Subscription(_)) => Ok(self.follow(stream, stream_options.from)),
            None => Err(Status::invalid_argument("neither a count nor a subscription")),
        }
    }

    /// Serves a subscription: a confirmation, the stored events after `from`, then live events.
    fn follow(&self, stream: String, from: Option<From>) -> Responses {
        let next = match from {
            Some(From::Revision(after)) => after + 1,
            Some(From::End(_)) => self.state().streams.get(&stream).map_or(0, |stored| stored.next),
            Some(From::Start(_)) | None => 0,
        };
        let confirmation = Confirmation { subscription: "1".to_owned() };
        let confirmation = ReadContent::Confirmation(confirmation);
        let live = (self.clone(), self.changes.subscribe(), stream, next);
        let events = stream::unfold(live, |(server, mut changes, stream, next)| async move {
            loop {
                changes.borrow_and_update();
                let from = Some(From::Revision(next));
                let responses = server.state().page(&stream, from, false, 1);
                match responses {
                    Err(status) => return Some((Err(status), (server, changes, stream, next))),
                    Ok(responses) => {
                        if let Some(event) = responses.into_iter().find(is_event) {
                            return Some((Ok(event), (server, changes, stream, next + 1)));
                        }
                    }
                }
                changes.changed().await.ok()?;
            }
        });
        Box::pin(stream::iter([Ok(response(confirmation))]).chain(events))
    }
}

impl State {
    /// Accepts an append at exactly the expected revision. A retry, whose event IDs match those
    /// already stored from that revision on, succeeds without writing.
    fn write(
        &mut self,
        stream: &str,
        expected: Option<Expected>,
        events: Vec<Proposed>,
    ) -> Result<AppendResult, Status> {
        let bytes: usize =
            events.iter().map(|event| event.data.len() + event.custom_metadata.len()).sum();
        if self.max_bytes > 0 && bytes > self.max_bytes {
            let message = format!("Maximum Append Size of {} Exceeded.", self.max_bytes);
            return Err(server_error(
                Code::InvalidArgument,
                &message,
                "maximum-append-size-exceeded",
            ));
        }
        let stored = self.streams.entry(stream.to_owned()).or_default();
        stored.check_tombstone(stream)?;
        let at = match &expected {
            Some(Expected::NoStream(_)) => 0,
            Some(Expected::Revision(revision)) => revision + 1,
            Some(Expected::Any(_) | Expected::Exists(_)) | None => stored.next,
        };
        let wrong = Ok(AppendResult::Wrong(Wrong {
            current: Some(match stored.next.checked_sub(1) {
                Some(last) => WrongCurrent::Revision(last),
                None => WrongCurrent::NoStream(Empty {}),
            }),
            expected: Some(match expected {
                Some(Expected::Revision(revision)) => WrongExpected::Revision(revision),
                Some(Expected::NoStream(_)) => WrongExpected::NoStream(Empty {}),
                Some(Expected::Exists(_)) => WrongExpected::Exists(Empty {}),
                Some(Expected::Any(_)) | None => WrongExpected::Any(Empty {}),
            }),
        }));
        if at > stored.next {
            return wrong;
        }
        let count = u64::try_from(events.len()).unwrap();
        if at < stored.next {
            let there =
                stored.events.iter().filter(|event| (at..at + count).contains(&event.revision));
            let same = there.map(|event| &event.id).eq(events.iter().map(|event| &event.id));
            if !same {
                return wrong;
            }
        } else {
            for event in events {
                stored.push(stream, event);
            }
        }
        Ok(AppendResult::Success(Success {
            revision: Some(SuccessRevision::Current(at + count - 1)),
            position: Some(SuccessPosition::NoPosition(Empty {})),
        }))
    }

    /// Reads up to `count` events from `from` (inclusive), followed by the stream's last revision.
    fn page(
        &self,
        stream: &str,
        from: Option<From>,
        backwards: bool,
        count: u64,
    ) -> Result<Vec<ReadResp>, Status> {
        if let Some(stored) = self.streams.get(stream) {
            stored.check_tombstone(stream)?;
        }
        let visible = self.visible(stream);
        if visible.is_empty() {
            let stream = Some(StreamIdentifier { name: stream.as_bytes().to_vec() });
            return Ok(vec![response(ReadContent::NotFound(NotFound { stream }))]);
        }
        let last = visible.last().map_or(0, |event| event.revision);
        let count = usize::try_from(count).unwrap_or(usize::MAX);
        let picked: Vec<_> = if backwards {
            let max = match from {
                Some(From::Revision(revision)) => revision,
                Some(From::Start(_)) => 0,
                Some(From::End(_)) | None => u64::MAX,
            };
            let from_end = visible.into_iter().rev().filter(|event| event.revision <= max);
            from_end.take(count).collect()
        } else {
            let lowest = match from {
                Some(From::Revision(revision)) => revision,
                Some(From::End(_)) => u64::MAX,
                Some(From::Start(_)) | None => 0,
            };
            visible.into_iter().filter(|event| event.revision >= lowest).take(count).collect()
        };
        let event = |event: &Recorded| {
            response(ReadContent::Event(ReadEvent { event: Some(event.clone()), commit: Some(1) }))
        };
        let mut responses: Vec<_> = picked.into_iter().map(event).collect();
        responses.push(response(ReadContent::LastStreamPosition(last)));
        Ok(responses)
    }

    /// Returns the events not hidden by the stream's `$tb` (truncate before) or `$maxCount`
    /// metadata.
    fn visible(&self, stream: &str) -> Vec<&Recorded> {
        let Some(stored) = self.streams.get(stream) else { return Vec::new() };
        let metadata =
            self.streams.get(&format!("$${stream}")).and_then(|stored| stored.events.last());
        let metadata: serde_json::Value =
            metadata.and_then(|event| serde_json::from_slice(&event.data).ok()).unwrap_or_default();
        let before = metadata.get("$tb").and_then(serde_json::Value::as_u64).unwrap_or(0);
        let max = metadata.get("$maxCount").and_then(serde_json::Value::as_u64);
        let first = max.map_or(0, |max| stored.next.saturating_sub(max)).max(before);
        stored.events.iter().filter(|event| event.revision >= first).collect()
    }
}

impl StoredStream {
    fn push(&mut self, stream: &str, event: Proposed) {
        let mut metadata = event.metadata;
        metadata.insert("created".to_owned(), "0".to_owned());
        self.events.push(Recorded {
            id: event.id,
            stream: Some(StreamIdentifier { name: stream.as_bytes().to_vec() }),
            revision: self.next,
            prepare: 1,
            commit: 1,
            metadata,
            custom_metadata: event.custom_metadata,
            data: event.data,
        });
        self.next += 1;
    }

    fn check_tombstone(&self, stream: &str) -> Result<(), Status> {
        if !self.tombstone {
            return Ok(());
        }
        let message = format!("Event stream '{stream}' is deleted.");
        Err(server_error(Code::FailedPrecondition, &message, "stream-deleted"))
    }
}

fn response(content: ReadContent) -> ReadResp {
    ReadResp { content: Some(content) }
}

fn is_event(response: &ReadResp) -> bool {
    matches!(response.content, Some(ReadContent::Event(_)))
}

fn stream_name(stream: Option<StreamIdentifier>) -> Result<String, Status> {
    let name = stream.map_or_default(|stream| stream.name);
    String::from_utf8(name).map_err(|_| Status::invalid_argument("the stream has no name"))
}

/// Builds an error as KurrentDB does. The client library identifies it by the `exception` trailer.
fn server_error(code: Code, message: &str, exception: &str) -> Status {
    let mut metadata = MetadataMap::new();
    metadata.insert("exception", exception.parse().unwrap());
    Status::with_metadata(code, message, metadata)
}
