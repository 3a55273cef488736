//! Reads signed prices from the configured file or URL.

use std::{sync::Arc, time::Duration};

use strongroom_api::config::PricesConfig;
use strongroom_commands::{
    Bus,
    prices::{Prices, QuoteFile, QuoteSource, quotes},
};
use strongroom_domain::price::Quoted;
use strongroom_store::BoxFuture;

use crate::ServeError;

/// More is refused, so that a broken price source can't fill the memory.
const MAX_ANSWER_BYTES: usize = 1024 * 1024;
/// Time limit for the whole answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A URL that returns signed prices.
struct QuoteUrl {
    http: reqwest::Client,
    url: reqwest::Url,
}

impl QuoteUrl {
    async fn fetch(&self) -> Result<Vec<Quoted>, String> {
        // Errors don't repeat the URL, because it may contain a password.
        let without_url = |error: reqwest::Error| error.without_url().to_string();
        let answer = self.http.get(self.url.clone()).send().await.map_err(without_url)?;
        let mut answer = answer.error_for_status().map_err(without_url)?;
        let mut body = Vec::new();
        while let Some(part) = answer.chunk().await.map_err(without_url)? {
            if body.len().saturating_add(part.len()) > MAX_ANSWER_BYTES {
                return Err(format!("the price source sent more than {MAX_ANSWER_BYTES} bytes"));
            }
            body.extend_from_slice(&part);
        }
        let text =
            String::from_utf8(body).map_err(|_| "the price source sent no text".to_owned())?;
        quotes(&text)
    }
}

impl QuoteSource for QuoteUrl {
    fn read(&self) -> BoxFuture<'_, Result<Vec<Quoted>, String>> {
        Box::pin(self.fetch())
    }
}

/// Returns the job for the configured source.
pub(super) fn job(config: &PricesConfig, bus: &Bus) -> Result<Prices, ServeError> {
    Ok(Prices { bus: bus.clone(), source: source(config)?, every_s: config.every_s.max(1) })
}

pub(super) fn source(config: &PricesConfig) -> Result<Arc<dyn QuoteSource>, ServeError> {
    let refuse = |reason: &str| ServeError::Prices { reason: reason.to_owned() };
    let source: Arc<dyn QuoteSource> = match (&config.file, &config.url) {
        (Some(file), None) => Arc::new(QuoteFile::new(file.clone())),
        (None, Some(url)) => {
            let url: reqwest::Url = url
                .parse()
                .map_err(|_| refuse("the url is wrong: write one like https://example.com/hook"))?;
            let loopback = matches!(url.host_str(), Some("127.0.0.1" | "localhost" | "[::1]"));
            if url.scheme() != "https" && !(url.scheme() == "http" && loopback) {
                return Err(refuse(
                    "the url must begin with https://, or with http:// on this machine",
                ));
            }
            let client = reqwest::Client::builder()
                .no_proxy()
                .redirect(reqwest::redirect::Policy::none())
                .timeout(ANSWER_TIMEOUT)
                .build();
            Arc::new(QuoteUrl { http: client.map_err(|error| refuse(&error.to_string()))?, url })
        }
        _ => return Err(refuse("set either file or url")),
    };
    Ok(source)
}
