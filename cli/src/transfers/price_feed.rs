//! `strongroom price-feed`: polls JSON price sources, signs the prices, and writes them to the
//! file that the server reads.

use std::{
    collections::BTreeMap,
    fs,
    num::NonZeroU32,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use anyhow::{Context as _, Result, anyhow, ensure};
use clap::Args;
use futures::future::join_all;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use serde::Deserialize;
use serde_json::value::RawValue;
use strongroom_api_types::responses::FeedHeartbeat;
use strongroom_domain::{
    Amount, Asset, Rounding, Timestamp, approval_message,
    policy::{CENTS, Label},
    price::{Quote, Quoted},
};
use strongroom_http::{direct_client, read_body};
use strongroom_secrets::{confidential_url, outlive_terminal, read_secret_text};
use strongroom_terminal::{cant_read, cant_write, read_file, wait_for};
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::{OpenApprovalKey, UserConfigFile, log_warnings};

#[cfg(test)]
mod tests;

/// Caps the memory that a broken source can consume.
const MAX_RESPONSE_BYTES: usize = 1024 * 1024;
/// The timeout for a whole response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often the file is rewritten, even without new prices, to show that the feed runs.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// The server rejects prices dated further ahead of its clock than this.
const MAX_AHEAD_S: u64 = 60;

#[derive(Args)]
pub(crate) struct PriceFeedArguments {
    /// The price feed's TOML file, which lists its sources. See docs/policy/prices.md.
    sources: PathBuf,
}

/// The price feed's configuration file, `prices.toml`. Relative paths are resolved against its
/// directory.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FeedConfig {
    /// The currency of the prices, such as `usd`. It must be the one that the policy names.
    currency: Label,
    /// The interval between polls, in seconds. At least 1.
    every_s: NonZeroU32,
    /// The file to which the signed prices are written, and from which the server reads them.
    out: PathBuf,
    /// The source of each asset's price, keyed by asset, such as `bitcoin/btc`.
    assets: BTreeMap<Asset, AssetConfig>,
}

/// The source of one asset's price.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AssetConfig {
    /// The URL that returns the price in JSON. It must use `https://`, or `http://` on this host,
    /// and must not contain a user name or password.
    url: String,
    /// The JSON pointer (RFC 6901) to the price in the response, in units of the currency per whole
    /// unit of the asset.
    pointer: String,
    /// The JSON pointer to the price's timestamp, in Unix seconds. Without it, the price is dated
    /// at the time of the request. Default: none.
    time_pointer: Option<String>,
    /// Request headers, such as an API key: each header's name, and the file that holds its value.
    /// Default: none.
    #[serde(default)]
    header_files: BTreeMap<String, PathBuf>,
}

struct PriceFeed {
    currency: Label,
    period: Duration,
    out: PathBuf,
    sources: Vec<AssetSource>,
    http: reqwest::Client,
    /// The newest signed price of each asset.
    lines: BTreeMap<Asset, String>,
}

struct AssetSource {
    asset: Asset,
    url: reqwest::Url,
    headers: HeaderMap,
    config: AssetConfig,
}

impl PriceFeedArguments {
    /// Runs the feed forever. Returns only if startup fails: later errors are logged, and the next
    /// round retries.
    pub(crate) fn run(&self, config: &UserConfigFile) -> Result<()> {
        log_warnings();
        let mut feed = PriceFeed::open(&self.sources)?;
        let key = config.read()?.approval_key()?;
        outlive_terminal().context("can't ignore SIGHUP")?;
        wait_for(async {
            let mut rounds = interval(feed.period);
            rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                let published = match timeout(HEARTBEAT_INTERVAL, rounds.tick()).await {
                    Ok(_) => feed.renew(&key).await,
                    Err(_elapsed) => feed.publish(),
                };
                if let Err(error) = published {
                    tracing::warn!(%error, "can't publish new prices");
                }
            }
        })
    }
}

impl PriceFeed {
    fn open(path: &Path) -> Result<Self> {
        let config: FeedConfig =
            toml::from_slice(&read_file(path)?).map_err(|error| cant_read(path, error))?;
        let directory = path.parent().unwrap_or(path);
        let sources = config.assets.into_iter().map(|(asset, source)| {
            AssetSource::open(asset, source, directory)
                .map_err(|error| cant_read(path, format!("{asset}: {error}")))
        });
        let http = direct_client(RESPONSE_TIMEOUT)?;
        Ok(Self {
            currency: config.currency,
            period: Duration::from_secs(config.every_s.get().into()),
            out: directory.join(config.out),
            sources: sources.collect::<Result<_>>()?,
            http,
            lines: BTreeMap::new(),
        })
    }

    /// Polls all sources concurrently, and replaces the output file. If a source fails, its last
    /// price keeps its timestamp, so the policy stops using it once it is stale.
    async fn renew(&mut self, key: &OpenApprovalKey) -> Result<()> {
        let requests = self.sources.iter().map(|source| source.quote(&self.http, &self.currency));
        let quotes = join_all(requests).await;
        for (source, quote) in self.sources.iter().zip(quotes) {
            match quote.and_then(|quote| signed_line(quote, key)) {
                Ok(line) => drop(self.lines.insert(source.asset, line)),
                Err(error) => tracing::warn!("no new price of {}: {error:#}", source.asset),
            }
        }
        self.publish()
    }

    /// Replaces the output file with a new heartbeat and the newest prices.
    fn publish(&self) -> Result<()> {
        // Write and rename, so that the server never reads a partial file. Prices aren't secret, so
        // the default permissions are fine.
        let draft = self.out.with_added_extension("draft");
        let mut text = FeedHeartbeat::line(SystemTime::now().into());
        text.extend(self.lines.values().map(String::as_str));
        let written = fs::write(&draft, text).and_then(|()| fs::rename(&draft, &self.out));
        written.map_err(|error| cant_write(&self.out, error))
    }
}

impl AssetSource {
    fn open(asset: Asset, config: AssetConfig, directory: &Path) -> Result<Self> {
        let url: reqwest::Url = confidential_url(&config.url).context(
            "the url must begin with https://, or with http:// on this host, and have no user and password",
        )?;
        for pointer in config.time_pointer.iter().chain([&config.pointer]) {
            ensure!(
                pointer.is_empty() || pointer.starts_with('/'),
                "`{pointer}` must begin with /"
            );
        }
        let mut headers = HeaderMap::new();
        for (name, file) in &config.header_files {
            let mut value =
                HeaderValue::from_str(read_secret_text(&directory.join(file))?.expose())?;
            value.set_sensitive(true);
            headers.insert(HeaderName::from_bytes(name.as_bytes())?, value);
        }
        Ok(Self { asset, url, headers, config })
    }

    async fn quote(&self, http: &reqwest::Client, currency: &Label) -> Result<Quote> {
        let now = Timestamp::from(SystemTime::now());
        let body = self.fetch(http).await?;
        let response: &RawValue =
            serde_json::from_slice(&body).context("the response isn't JSON")?;
        let pointer = &self.config.pointer;
        let minor_units = text_at(response, pointer).and_then(cents);
        let minor_units = minor_units
            .ok_or_else(|| anyhow!("the response has no positive number at `{pointer}`"))?;
        let at = match &self.config.time_pointer {
            Some(pointer) => text_at(response, pointer)
                .and_then(|seconds| seconds.parse::<u32>().ok())
                .map(|seconds| Timestamp::from(SystemTime::UNIX_EPOCH).plus_seconds(seconds.into()))
                .filter(|at| *at <= now.plus_seconds(MAX_AHEAD_S))
                .ok_or_else(|| anyhow!("the response has no past Unix timestamp at `{pointer}`"))?,
            None => now,
        };
        Ok(Quote { asset: self.asset, currency: currency.clone(), minor_units, at })
    }

    /// Fetches the source's response. Errors omit the URL, whose query may contain an API key.
    async fn fetch(&self, http: &reqwest::Client) -> Result<Vec<u8>> {
        let request = http.get(self.url.clone()).headers(self.headers.clone());
        let response = request.send().await.map_err(reqwest::Error::without_url)?;
        ensure!(response.status().is_success(), "the source responded with {}", response.status());
        let body = read_body(response, MAX_RESPONSE_BYTES).await?;
        body.ok_or_else(|| anyhow!("the response has over {MAX_RESPONSE_BYTES} bytes"))
    }
}

/// Signs a price, and returns it as a line of the file that the server reads.
fn signed_line(quote: Quote, key: &OpenApprovalKey) -> Result<String> {
    let signature = key.sign(&approval_message::price(&quote))?;
    let Quote { asset, currency, minor_units, at } = quote;
    let line = serde_json::to_string(&Quoted { asset, currency, minor_units, at, signature })?;
    Ok(format!("{line}\n"))
}

/// Returns the raw text at a JSON pointer (RFC 6901), without quotes. `Value::pointer` would lose
/// precision by converting numbers to floats.
fn text_at<'a>(json: &'a RawValue, pointer: &str) -> Option<&'a str> {
    let mut text = json.get();
    for step in pointer.split('/').skip(1) {
        let child = if text.starts_with('[') {
            let items: Vec<&RawValue> = serde_json::from_str(text).ok()?;
            items.get(step.parse::<usize>().ok()?).copied()?
        } else {
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(text).ok()?;
            fields.get(&step.replace("~1", "/").replace("~0", "~")).copied()?
        };
        text = child.get();
    }
    Some(text.trim_matches('"'))
}

/// Converts a price such as `84.25` or `8.425e1` to cents. Rounds up, so that limits never
/// undercount. Returns `None` unless the text is a positive number.
fn cents(text: &str) -> Option<Amount> {
    Amount::from_json_number(text, CENTS, Rounding::Up).filter(|cents| !cents.is_zero())
}
