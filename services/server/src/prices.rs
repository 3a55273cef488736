//! Reads signed prices from the configured file or URL.

use std::sync::Arc;

use reqwest::Response;
use strongroom_api::config::PricesConfig;
use strongroom_commands::{
    PortError,
    prices::{QuoteFile, QuoteSource, quotes},
};
use strongroom_domain::price::Quoted;
use strongroom_store::BoxFuture;

use crate::{
    ServeError,
    http_client::{self, HttpError},
};

/// Larger responses are rejected, so that a faulty price source can't exhaust memory.
const MAX_RESPONSE_BYTES: usize = 1024 * 1024;

/// A URL that returns signed prices.
struct QuoteUrl {
    http: reqwest::Client,
    url: reqwest::Url,
}

impl QuoteSource for QuoteUrl {
    fn read(&self) -> BoxFuture<'_, Result<Vec<Quoted>, PortError>> {
        Box::pin(async { Ok(quotes(&self.read_text().await?)?) })
    }

    fn read_text(&self) -> BoxFuture<'_, Result<String, PortError>> {
        Box::pin(async {
            let response = self.http.get(self.url.clone()).send().await;
            let response =
                response.and_then(Response::error_for_status).map_err(HttpError::from)?;
            Ok(http_client::read_text(response, MAX_RESPONSE_BYTES).await?)
        })
    }
}

pub(super) fn source(config: &PricesConfig) -> Result<Arc<dyn QuoteSource>, ServeError> {
    let source: Arc<dyn QuoteSource> = match (&config.file, &config.url) {
        (Some(file), None) => Arc::new(QuoteFile::new(file.clone())),
        (None, Some(url)) => {
            let url = http_client::url("[prices]", url)?;
            Arc::new(QuoteUrl { http: http_client::new()?, url })
        }
        _ => return Err(ServeError::Setting("[prices]: set either file or url".to_owned())),
    };
    Ok(source)
}

#[cfg(test)]
mod tests {
    use super::{PricesConfig, source};

    #[test]
    fn the_url_is_encrypted_or_local_and_has_no_password() {
        let source_at = |url: &str| {
            source(&PricesConfig { file: None, url: Some(url.to_owned()), every_s: 10 }).map(drop)
        };
        for url in ["https://prices.example/signed", "http://127.0.0.1:8000/signed"] {
            source_at(url).unwrap();
        }
        for url in [
            "http://prices.example",
            "https://me:secret@prices.example",
            "https://me@prices.example",
        ] {
            let refused = source_at(url).unwrap_err().to_string();
            assert!(refused.starts_with("[prices]") && !refused.contains("secret"), "{refused}");
        }
    }
}
