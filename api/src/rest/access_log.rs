//! The HTTP access log, for a SIEM: one line of JSON for each authenticated request.
//!
//! Apart from the UUIDs in its path, a line has no text that the caller chose, so it has no names and
//! can't be forged. Requests without a valid credential are only counted, so strangers can't fill the
//! disk.

use std::{
    collections::BTreeMap,
    fs::OpenOptions,
    io::{self, Write as _},
    net::{IpAddr, SocketAddr},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use axum::{
    Router,
    extract::{ConnectInfo, MatchedPath, Request, State},
    http::Extensions,
    middleware::{self, Next},
    response::Response,
};
use ipnet::IpNet;
use serde::Serialize;
use serde_json::{Value, json};
use strongroom_domain::Timestamp;
use strongroom_service::clock;
use uuid::Uuid;

use super::RequestId;
use crate::{
    access::network_of,
    caller::{Caller, Credential},
    sign_in::Peer,
};

/// For how long anonymous requests are counted before their counts are written.
const COUNTING_PERIOD: Duration = Duration::from_mins(1);
/// The most counts per period that have an address. Further requests are counted without one.
const MAX_COUNTS: usize = 256;

/// The access log's file can't be written.
#[derive(Debug, thiserror::Error)]
#[error("can't write the access log {}: {source}. Correct `access_log`", path.display())]
pub struct AccessLogError {
    path: PathBuf,
    source: io::Error,
}

/// A service's access log. Without a file, it records nothing.
#[derive(Clone)]
pub struct AccessLog(Option<Arc<AccessFile>>);

/// The address range and the status of anonymous requests.
type CountKey = (Option<IpNet>, Option<u16>);

struct AccessFile {
    path: PathBuf,
    proxies: Vec<IpNet>,
    /// The anonymous requests of this period.
    anonymous: Mutex<BTreeMap<CountKey, u64>>,
    is_failing: AtomicBool,
}

/// The request extension in which authentication leaves the caller.
#[derive(Clone, Default)]
struct KnownCaller(Arc<OnceLock<Caller>>);

impl AccessLog {
    /// Creates the file if necessary, with mode 0640. `proxies` are the trusted reverse proxies.
    pub fn open(path: Option<&Path>, proxies: &[IpNet]) -> Result<Self, AccessLogError> {
        let Some(path) = path else { return Ok(Self(None)) };
        append(path, "").map_err(|source| AccessLogError { path: path.to_owned(), source })?;
        Ok(Self(Some(Arc::new(AccessFile {
            path: path.to_owned(),
            proxies: proxies.to_vec(),
            anonymous: Mutex::default(),
            is_failing: AtomicBool::new(false),
        }))))
    }

    /// Records every request to `router`.
    pub fn record(&self, router: Router) -> Router {
        match &self.0 {
            Some(file) => router.layer(middleware::from_fn_with_state(Arc::clone(file), record)),
            None => router,
        }
    }

    /// Attributes the request with these extensions to its authenticated caller.
    pub fn attribute(extensions: &Extensions, caller: &Caller) {
        if let Some(known) = extensions.get::<KnownCaller>() {
            known.0.get_or_init(|| caller.clone());
        }
    }

    /// Records that an operator has created or revoked an API token on this host.
    pub fn record_token(&self, event: &str, token: &str) {
        if let Some(file) = &self.0 {
            file.write(&json!({ "time": clock::now(), "event": event, "token": token }));
        }
    }
}

/// Reopens the file for each line, so that rotating it needs no signal.
fn append(path: &Path, line: &str) -> io::Result<()> {
    OpenOptions::new().append(true).create(true).mode(0o640).open(path)?.write_all(line.as_bytes())
}

impl AccessFile {
    /// A failure doesn't fail the request, because freezing must work on a full disk.
    fn write(&self, line: &Value) {
        let failure = append(&self.path, &format!("{line}\n")).err();
        let was_failing = self.is_failing.swap(failure.is_some(), Ordering::Relaxed);
        if let Some(error) = failure.filter(|_| !was_failing) {
            tracing::error!(%error, path = %self.path.display(), "the access log is losing lines");
        }
    }

    fn count(self: &Arc<Self>, address: IpAddr, status: Option<u16>) {
        let mut counts = self.anonymous.lock().unwrap_or_else(PoisonError::into_inner);
        if counts.is_empty()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let file = Arc::downgrade(self);
            runtime.spawn(async move {
                tokio::time::sleep(COUNTING_PERIOD).await;
                file.upgrade().inspect(|file| file.write_counts());
            });
        }
        let key = (Some(network_of(address)), status);
        let has_room = counts.len() < MAX_COUNTS || counts.contains_key(&key);
        let count = counts.entry(if has_room { key } else { (None, status) }).or_default();
        *count = count.saturating_add(1);
    }

    fn write_counts(&self) {
        let counts =
            std::mem::take(&mut *self.anonymous.lock().unwrap_or_else(PoisonError::into_inner));
        for ((range, status), count) in counts {
            self.write(&json!({
                "time": clock::now(), "event": "anonymous_requests",
                "ip_range": range.map(|range| range.to_string()), "status": status, "count": count,
            }));
        }
    }
}

impl Drop for AccessFile {
    fn drop(&mut self) {
        self.write_counts();
    }
}

#[derive(Serialize)]
struct RequestLine {
    time: Timestamp,
    request_id: String,
    ip: IpAddr,
    method: &'static str,
    route: Option<String>,
    ids: Vec<Uuid>,
    status: Option<u16>,
}

/// Writes its line when it is dropped, so that a caller can't hide a request by disconnecting.
struct PendingRequest {
    file: Arc<AccessFile>,
    caller: KnownCaller,
    began: Instant,
    line: RequestLine,
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        let Some(caller) = self.caller.0.get() else {
            return self.file.count(self.line.ip, self.line.status);
        };
        let token = if let Credential::Token(id) = &caller.via { Some(id.as_str()) } else { None };
        let mut line = json!({
            "event": "request", "user": caller.user, "credential": caller.via.name(), "token": token,
            "duration_ms": u64::try_from(self.began.elapsed().as_millis()).ok(),
        });
        if let (Some(line), Value::Object(request)) = (line.as_object_mut(), json!(self.line)) {
            line.extend(request);
        }
        self.file.write(&line);
    }
}

async fn record(
    State(file): State<Arc<AccessFile>>,
    ConnectInfo(socket): ConnectInfo<SocketAddr>,
    mut request: Request,
    next: Next,
) -> Response {
    const METHODS: [&str; 6] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"];
    let peer = Peer::from_request(socket, request.headers(), &file.proxies);
    let line = RequestLine {
        time: clock::now(),
        request_id: RequestId::current().to_string(),
        ip: peer.map_or(socket.ip(), |peer| peer.0),
        method: METHODS.into_iter().find(|name| request.method() == *name).unwrap_or("OTHER"),
        route: request.extensions().get::<MatchedPath>().map(|route| route.as_str().to_owned()),
        ids: request.uri().path().split('/').filter_map(|part| part.parse().ok()).take(4).collect(),
        status: None,
    };
    let mut pending =
        PendingRequest { file, caller: KnownCaller::default(), began: Instant::now(), line };
    request.extensions_mut().insert(pending.caller.clone());
    let response = next.run(request).await;
    pending.line.status = Some(response.status().as_u16());
    response
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn a_flood_of_strangers_takes_a_bounded_number_of_lines() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("access.jsonl");
        let file = AccessLog::open(Some(&path), &[]).unwrap().0.unwrap();
        (0..10_000).for_each(|address| file.count(Ipv4Addr::from_bits(address).into(), Some(401)));
        drop(file);
        let text = std::fs::read_to_string(&path).unwrap();
        let count = |line| serde_json::from_str::<Value>(line).unwrap()["count"].as_u64().unwrap();
        assert_eq!(text.lines().count(), MAX_COUNTS + 1);
        assert_eq!(text.lines().map(count).sum::<u64>(), 10_000);
    }
}
