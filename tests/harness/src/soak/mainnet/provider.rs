//! A proxy that makes a local node behave like a node provider: slow, rate-limited, now and then
//! failing, and balancing requests across [replicas](super::replica) that can lag.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::replica::{Replica, rpc_error};
use crate::soak::random::Random;
use crate::soak::tcp_proxy::{Mode, TcpProxy};

/// The round-trip time to the provider.
const LATENCY: Duration = Duration::from_millis(150);
const REQUESTS_PER_SECOND: usize = 100;
/// One in this many requests fails.
const ERROR_ODDS: usize = 50;

/// What the [`Miner`](super::miner::Miner) controls.
#[derive(Clone, Copy, Default)]
pub(super) struct Conditions {
    /// Whether there are latency, errors and a rate limit.
    pub(super) is_unreliable: bool,
    /// Whether it closes every connection.
    pub(super) is_down: bool,
    /// The height of the chain's tip.
    pub(super) height: u64,
    /// By how many blocks one of the two replicas lags.
    pub(super) lag: u64,
    /// The response to `estimatesmartfee` in sat/vB, because a regtest node has no estimates.
    pub(super) fee_rate: u64,
}

/// A running proxy, which stops on drop.
pub(super) struct Provider {
    /// The URL for clients.
    pub(super) url: String,
    link: TcpProxy,
    shared: Arc<Shared>,
    _runtime: Runtime,
}

struct Shared {
    node_url: String,
    http: reqwest::Client,
    state: Mutex<ProviderState>,
}

struct ProviderState {
    conditions: Conditions,
    random: Random,
    replica: Replica,
    /// The start of the rate limit's current second, and the requests since then.
    window: (Instant, usize),
    counts: BTreeMap<&'static str, usize>,
}

/// What happens to a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Served,
    Lagging,
    RateLimited,
    BadGateway,
    InternalError,
    /// The node executes the request, but the client gets a timeout.
    ResponseLost,
}

impl Provider {
    /// Starts a reliable proxy for a node on a loopback port. If the node uses TLS, as the Lightning
    /// gate does, the proxy can only delay and cut connections.
    pub(super) fn start(node_url: &str, seed: u64) -> Self {
        let state = Mutex::new(ProviderState {
            conditions: Conditions::default(),
            random: Random::new(seed),
            replica: Replica::default(),
            window: (Instant::now(), 0),
            counts: BTreeMap::new(),
        });
        // An idle connection would delay Bitcoin Core's shutdown.
        let http = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build();
        let http = http.expect("a client");
        let shared = Arc::new(Shared { node_url: node_url.to_owned(), http, state });
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_all().build().expect("a runtime");
        let (host, port) = node_url.rsplit_once(':').expect("a URL with a port");
        let mut port = port.parse().expect("a port");
        if host.starts_with("http:") {
            let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
            let listener = listener.expect("a free port");
            port = listener.local_addr().expect("an address").port();
            let router = axum::Router::new().fallback(serve).with_state(Arc::clone(&shared));
            runtime.spawn(axum::serve(listener, router).into_future());
        }
        let link = TcpProxy::start(port);
        Self { url: format!("{host}:{}", link.port), link, shared, _runtime: runtime }
    }

    pub(super) fn set(&self, conditions: Conditions) {
        self.link.set_mode(match conditions {
            Conditions { is_down: true, .. } => Mode::Cut,
            Conditions { is_unreliable: true, .. } => Mode::Delay(LATENCY / 2),
            Conditions { .. } => Mode::Forward,
        });
        let mut state = self.shared.state();
        state.conditions = conditions;
        state.replica.follow(conditions.height, conditions.lag);
    }

    /// Returns how many requests met each fate.
    pub(super) fn counts(&self) -> BTreeMap<&'static str, usize> {
        self.shared.state().counts.clone()
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, ProviderState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProviderState {
    fn next_fate(&mut self) -> Fate {
        if !self.conditions.is_unreliable {
            return Fate::Served;
        }
        if self.window.0.elapsed() >= Duration::from_secs(1) {
            self.window = (Instant::now(), 0);
        }
        self.window.1 += 1;
        let (fate, name) = if self.window.1 > REQUESTS_PER_SECOND {
            (Fate::RateLimited, "request rate-limited")
        } else if self.random.below(ERROR_ODDS) == 0 {
            let errors = [Fate::BadGateway, Fate::InternalError, Fate::ResponseLost];
            (errors[self.random.below(errors.len())], "request failed")
        } else if self.conditions.lag > 0 && self.random.below(2) == 0 {
            (Fate::Lagging, "request to a lagging replica")
        } else {
            (Fate::Served, "request served")
        };
        *self.counts.entry(name).or_default() += 1;
        fate
    }
}

async fn serve(
    State(shared): State<Arc<Shared>>,
    method: Method,
    uri: Uri,
    mut headers: HeaderMap,
    body: Bytes,
) -> Response {
    let call: Value = serde_json::from_slice(&body).unwrap_or_default();
    let fate = shared.state().next_fate();
    match fate {
        Fate::RateLimited => {
            return (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "1")]).into_response();
        }
        Fate::InternalError if call["method"].is_string() => {
            return rpc_error(&call, -32603, "Internal error").into_response();
        }
        Fate::InternalError => return StatusCode::INTERNAL_SERVER_ERROR.into_response(),
        Fate::BadGateway => return StatusCode::BAD_GATEWAY.into_response(),
        Fate::Served | Fate::Lagging | Fate::ResponseLost => {}
    }
    if call["method"] == "estimatesmartfee" {
        let per_kvb = format!("0.{:08}", shared.state().conditions.fee_rate * 1_000);
        let result = json!({ "feerate": per_kvb.parse::<Value>().expect("a number") });
        return json!({ "id": call["id"], "result": result }).to_string().into_response();
    }
    let body =
        if fate == Fate::Lagging { shared.state().replica.rewind(&call, body) } else { body };
    headers.remove(header::CONTENT_LENGTH);
    headers.remove(header::ACCEPT_ENCODING);
    let request = shared.http.request(method, format!("{}{uri}", shared.node_url));
    let forwarding = async {
        let response = request.headers(headers).body(body).send().await?;
        reqwest::Result::Ok((response.status(), response.text().await?))
    };
    let Some(current) = forwarding.await.ok().filter(|_| fate != Fate::ResponseLost) else {
        return StatusCode::GATEWAY_TIMEOUT.into_response();
    };
    let replica = &mut shared.state().replica;
    if fate == Fate::Lagging {
        return replica.respond(&uri, &call, current).into_response();
    }
    replica.remember(&uri, &call, &current);
    current.into_response()
}
