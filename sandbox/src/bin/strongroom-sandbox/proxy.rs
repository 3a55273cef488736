//! The reverse proxy at the sandbox's URL. It streams requests and responses unchanged, including
//! WebSockets, except for the routes in [`dispatch`]. Requests with the sandbox's API token go to
//! the mirror (a read replica that verifies the log), and all others to the custody server.

use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, OnceLock, mpsc::Sender};

use axum::{
    Json, Router,
    body::{Body, Bytes, to_bytes},
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde::{Deserialize, de::IgnoredAny};
use strongroom_api_types::{
    objects::Wallet,
    pin_fields,
    requests::{CastVote, CreateWallet},
};
use strongroom_sandbox::deployment::demo::Demo;
use tokio::{net::TcpStream, sync::oneshot};
use uuid::Uuid;

use crate::controls::{CONTROLS, Sandbox};
use crate::problem::{Problem, require_local};
use crate::{guest, lifecycle::panic_message};

/// The longest body that the proxy buffers. It exceeds the server's limit for these routes.
const MAX_BODY_BYTES: usize = 1 << 20;

/// A message to the thread that owns the [`Sandbox`].
pub(crate) enum Job {
    /// Work for a request.
    Run(Box<dyn FnOnce(&mut Sandbox) + Send>),
    /// SIGINT or SIGTERM has arrived, or a one-shot tour has ended.
    Stop,
    /// The tour has panicked with this payload.
    Fail(Box<dyn Any + Send>),
}

/// What the proxy learns once the demo has started.
pub(crate) struct Upstreams {
    /// The mirror's port on loopback.
    port: u16,
    /// The mirror's API token, which the shortcuts also require.
    token: String,
    /// The custody server's API token for the read-only guest.
    guest_token: String,
}

impl Upstreams {
    pub(crate) fn new(demo: &Demo) -> Self {
        let guest_token = std::fs::read_to_string(demo.staff.root.join("users/guest.token"));
        Self {
            port: demo.mirror.port,
            token: demo.mirror.token(),
            guest_token: guest_token.expect("a token").trim().to_owned(),
        }
    }
}

/// The state of the proxy's handler.
#[derive(Clone)]
pub(crate) struct Proxy {
    /// The custody server's port on loopback.
    pub(crate) server_port: u16,
    pub(crate) upstreams: Arc<OnceLock<Upstreams>>,
    /// The queue of the thread that owns the [`Sandbox`].
    pub(crate) jobs: Sender<Job>,
}

impl Proxy {
    /// Returns the service that handles all requests.
    pub(crate) fn into_router(self) -> Router {
        Router::new().fallback(dispatch).with_state(self)
    }

    /// Runs `task` on the sandbox's thread.
    async fn run<T: Send + 'static>(
        &self,
        task: impl FnOnce(&mut Sandbox) -> Result<T, Problem> + Send + 'static,
    ) -> Result<T, Problem> {
        let (sender, receiver) = oneshot::channel();
        let failed = |why: &str| {
            let detail = format!("the sandbox failed: {why}");
            Err(Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "sandbox_failed", detail))
        };
        drop(self.jobs.send(Job::Run(Box::new(move |sandbox| {
            let outcome = catch_unwind(AssertUnwindSafe(|| task(sandbox)));
            drop(sender.send(outcome.unwrap_or_else(|panic| failed(panic_message(&*panic)))));
        }))));
        receiver.await.unwrap_or_else(|_| failed("it is stopping"))
    }

    fn has_token(&self, headers: &HeaderMap) -> bool {
        let value = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let credential = value.and_then(|value| value.split_once(' '));
        credential.zip(self.upstreams.get()).is_some_and(|((scheme, token), mirror)| {
            scheme.eq_ignore_ascii_case("bearer") && token == mirror.token
        })
    }

    fn require_token(&self, headers: &HeaderMap) -> Result<(), Problem> {
        let detail = "send the API token from sandbox.env, as `Authorization: Bearer …`";
        let refusal = || Problem::new(StatusCode::UNAUTHORIZED, "unauthenticated", detail);
        self.has_token(headers).then_some(()).ok_or_else(refusal)
    }

    async fn control(&self, name: &str, request: Request) -> Result<Response, Problem> {
        self.require_token(request.headers())?;
        let Some((_, control)) = CONTROLS.into_iter().find(|(known, _)| *known == name) else {
            let names = CONTROLS.map(|(known, _)| known).join(", ");
            let detail = format!("the routes under /sandbox are: {names}");
            return Err(Problem::new(StatusCode::NOT_FOUND, "not_found", detail));
        };
        if request.method() != Method::POST {
            let status = StatusCode::METHOD_NOT_ALLOWED;
            return Err(Problem::new(status, "method_not_allowed", "use POST"));
        }
        let body = buffer(request.into_body()).await?;
        let response = self.run(move |sandbox| {
            let response = control(sandbox, &body)?;
            sandbox.await_mirror().map(|()| response)
        });
        Ok(Json(response.await?).into_response())
    }

    /// Signs a vote that has no signature, submits it as its approver, and waits until the mirror has it.
    async fn vote(&self, proposal: Uuid, request: Request) -> Result<Response, Problem> {
        let (mut head, body) = request.into_parts();
        let body = buffer(body).await?;
        let proof = serde_json::from_slice::<VoteProof>(&body);
        if proof.is_ok_and(|proof| proof.signature.is_some() || proof.evidence.is_some()) {
            return self.forward(Request::from_parts(head, Body::from(body))).await;
        }
        self.require_token(&head.headers)?;
        let ballot =
            self.run(move |sandbox| sandbox.sign_vote(&proposal.to_string(), &body)).await?;
        let bearer = HeaderValue::try_from(format!("Bearer {}", ballot.token)).expect("ASCII");
        head.headers.insert(header::AUTHORIZATION, bearer);
        head.headers.remove(header::CONTENT_LENGTH);
        let request = Request::from_parts(head, Body::from(ballot.body.to_string()));
        let response = self.forward(request).await?;
        self.run(|sandbox| sandbox.await_mirror()).await?;
        Ok(response)
    }

    /// Refuses a wallet on a network without a node, and otherwise returns the wallet as it is once
    /// active.
    async fn create_wallet(&self, request: Request) -> Result<Response, Problem> {
        let (head, body) = request.into_parts();
        let body = buffer(body).await?;
        // The server reports what is wrong with any other body.
        if let Ok(CreateWallet { network, .. }) = serde_json::from_slice(&body) {
            require_local(network, "network")?;
        }
        let response = self.forward(Request::from_parts(head, Body::from(body))).await?;
        if !response.status().is_success() {
            return Ok(response);
        }
        let (mut head, body) = response.into_parts();
        let created: Wallet = serde_json::from_slice(&buffer(body).await?).expect("a wallet");
        let id = created.id.to_string();
        let wallet = self.run(move |sandbox| sandbox.await_wallet(&id)).await?;
        head.headers.remove(header::CONTENT_LENGTH);
        Ok(Response::from_parts(head, Body::from(wallet.to_string())))
    }

    pub(crate) async fn forward(&self, request: Request) -> Result<Response, Problem> {
        let headers = request.headers();
        // A WebSocket can send its token after the handshake, which is too late to choose.
        let is_anonymous_socket =
            headers.contains_key(header::UPGRADE) && !headers.contains_key(header::AUTHORIZATION);
        let mirror =
            self.upstreams.get().filter(|_| is_anonymous_socket || self.has_token(headers));
        let (name, port) =
            mirror.map_or(("custody server", self.server_port), |mirror| ("mirror", mirror.port));
        exchange(port, request).await.map_err(|error| {
            let detail = format!("the {name} doesn't respond ({error}): see its log");
            Problem::new(StatusCode::BAD_GATEWAY, "server_unreachable", detail)
        })
    }
}

/// The fields of a vote that its caller has signed. The server validates them.
#[derive(Deserialize)]
struct VoteProof {
    signature: Option<IgnoredAny>,
    evidence: Option<IgnoredAny>,
}

// `VoteProof` repeats these fields.
pin_fields! { CastVote { signature, evidence } }

/// Serves the sandbox's own routes, adds the shortcuts for votes, wallets and guests, and forwards
/// everything else.
async fn dispatch(State(proxy): State<Proxy>, request: Request) -> Result<Response, Problem> {
    let path = request.uri().path().to_owned();
    let is_post = request.method() == Method::POST;
    let proposal = path.strip_prefix("/api/v1/approvals/").and_then(|id| Uuid::parse_str(id).ok());
    // The mirror forwards through this proxy too, and would time out during key generation.
    let is_service_account = request.headers().contains_key("signature");
    if let Some(page) = guest::own_page(&request) {
        Ok(page)
    } else if let Some(name) = path.strip_prefix("/sandbox/") {
        proxy.control(name, request).await
    } else if let Some(proposal) = proposal.filter(|_| is_post) {
        proxy.vote(proposal, request).await
    } else if is_post && path == "/api/v1/wallets" && !is_service_account {
        proxy.create_wallet(request).await
    } else if let Some(upstreams) = proxy.upstreams.get().filter(|_| guest::is_browsing(&request)) {
        guest::forward(&proxy, request, &upstreams.guest_token).await
    } else {
        proxy.forward(request).await
    }
}

pub(crate) async fn buffer(body: Body) -> Result<Bytes, Problem> {
    to_bytes(body, MAX_BODY_BYTES).await.map_err(|error| {
        let detail = format!("the body is incomplete or exceeds 1 MiB: {error}");
        Problem::new(StatusCode::BAD_REQUEST, "malformed", detail)
    })
}

/// Sends a request on a new connection. If the server switches protocols, joins that connection to
/// the caller's.
async fn exchange(port: u16, mut request: Request) -> io::Result<Response> {
    let stream = TcpStream::connect(("127.0.0.1", port)).await?;
    stream.set_nodelay(true)?;
    let handshake = http1::handshake::<_, Body>(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(io::Error::other)?;
    tokio::spawn(connection.with_upgrades());
    let downstream = hyper::upgrade::on(&mut request);
    let mut response = sender.send_request(request).await.map_err(io::Error::other)?;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        let upstream = hyper::upgrade::on(&mut response);
        tokio::spawn(async move {
            if let (Ok(caller), Ok(service)) = tokio::join!(downstream, upstream) {
                let (mut caller, mut service) = (TokioIo::new(caller), TokioIo::new(service));
                drop(tokio::io::copy_bidirectional(&mut caller, &mut service).await);
            }
        });
    }
    Ok(response.map(Body::new))
}
