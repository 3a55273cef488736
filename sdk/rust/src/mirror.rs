//! A client for a mirror's event feed.

use std::{fmt, time::Duration};

use reqwest::{Client, StatusCode, redirect::Policy};
use serde::{Deserialize, de::DeserializeOwned, de::IgnoredAny};

use crate::{Error, Event};

/// The longest `wait` that the API accepts.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(20);
const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);

/// A connection to a `strongroom-mirror`, which publishes only events that it has verified.
#[derive(Clone)]
pub struct Mirror {
    client: Client,
    url: String,
    token: String,
}

/// Consecutive events, oldest first.
#[derive(Debug, Deserialize)]
pub struct EventPage<T> {
    /// The events. Empty if there is no new one.
    pub data: Vec<Event<T>>,
    /// Whether more events are already available.
    pub has_more: bool,
    /// Continues the feed after this page, now or later.
    pub next_cursor: String,
}

/// The parts of a problem document (RFC 9457) that errors report.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Problem {
    code: Option<String>,
    detail: Option<String>,
    params: ProblemParams,
}

#[derive(Default, Deserialize)]
struct ProblemParams {
    /// The request's field that is invalid.
    field: Option<String>,
}

impl Mirror {
    /// Connects with one of the mirror's API tokens. Fails with [`Error::NotAMirror`] on the custody
    /// server. TLS uses the system's certificate authorities, or those in `SSL_CERT_FILE`.
    pub async fn connect(url: &str, token: &str) -> Result<Self, Error> {
        let client = Client::builder().redirect(Policy::none()).timeout(REQUEST_TIMEOUT).build()?;
        let url = url.trim_end_matches('/').to_owned();
        let mirror = Self { client, url, token: token.to_owned() };
        match mirror.get::<IgnoredAny>("mirror", &[]).await {
            Err(Error::Api { status: StatusCode::NOT_FOUND, .. }) => Err(Error::NotAMirror),
            status => status.map(|_| mirror),
        }
    }

    /// Returns the events after `cursor`, or the oldest ones without it, of one type or of all. If
    /// there is none yet, it waits for up to `wait`, and at most 20 seconds.
    pub async fn events<T: DeserializeOwned>(
        &self,
        event_type: Option<&str>,
        cursor: Option<&str>,
        wait: Duration,
    ) -> Result<EventPage<T>, Error> {
        let wait = wait.min(MAX_WAIT).as_secs().to_string();
        self.get("events", &[("type", event_type), ("cursor", cursor), ("wait", Some(&wait))]).await
    }

    /// Fails with [`Error::CursorRejected`] unless the log still has the event at `cursor`.
    pub(crate) async fn check_cursor(&self, cursor: &str) -> Result<(), Error> {
        let query = [("cursor", Some(cursor)), ("limit", Some("1"))];
        self.get::<IgnoredAny>("events", &query).await.map(drop)
    }

    async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, Option<&str>)],
    ) -> Result<T, Error> {
        let query: Vec<_> = query.iter().filter(|(_, value)| value.is_some()).collect();
        let request = self.client.get(format!("{}/api/v1/{path}", self.url)).query(&query);
        let response = request.bearer_auth(&self.token).send().await?;
        let status = response.status();
        let body = response.bytes().await?;
        if status.is_success() {
            return Ok(serde_json::from_slice(&body)?);
        }
        // A proxy's error page isn't JSON, and then the status is all there is to report.
        let Problem { code, detail, params } = serde_json::from_slice(&body).unwrap_or_default();
        if status == StatusCode::BAD_REQUEST && params.field.as_deref() == Some("cursor") {
            return Err(Error::CursorRejected);
        }
        let detail = detail.unwrap_or_else(|| "no problem document".to_owned());
        Err(Error::Api { status, code, detail })
    }
}

/// Omits the token.
impl fmt::Debug for Mirror {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Mirror").field("url", &self.url).finish_non_exhaustive()
    }
}
