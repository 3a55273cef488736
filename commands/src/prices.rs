//! Polls for signed reference prices, and records each one that is newer than the log's. Policy
//! rules about the value of transfers depend on them. The domain verifies the signatures.

use crate::{
    Bus, CommandError, PortError, reasons,
    worker::{Job, Next, StateReason, StepError},
};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};
use strongroom_domain::{Asset, Command, Reason, Timestamp, governance::Role, price::Quoted};
use strongroom_store::BoxFuture;

#[cfg(test)]
mod tests;

/// The job that records prices. Its only item is the source.
pub struct Prices {
    /// Records the prices.
    pub bus: Bus,
    /// Provides the signed prices.
    pub source: Arc<dyn QuoteSource>,
    /// The polling interval, in seconds.
    pub every_s: u64,
}

/// A source of signed prices.
pub trait QuoteSource: Send + Sync {
    /// Returns all current prices, or why they can't be read.
    fn read(&self) -> BoxFuture<'_, Result<Vec<Quoted>, PortError>>;

    /// Returns the text from which the prices are parsed, including its comments.
    fn read_text(&self) -> BoxFuture<'_, Result<String, PortError>>;
}

/// The newest refused price of each asset, and why it was refused. It isn't submitted again.
type Refused = BTreeMap<Asset, (Timestamp, Reason)>;

impl Prices {
    /// The job's only item, and the subject of its alerts.
    pub const SOURCE: &'static str = "source";
}

impl Job for Prices {
    const NAME: &'static str = "prices";
    type Item = &'static str;
    type Scratch = Refused;

    fn items(&self) -> Vec<&'static str> {
        vec![Self::SOURCE]
    }

    fn dependency(&self, item: &&'static str) -> String {
        (*item).to_owned()
    }

    async fn step(&self, _: &&'static str, refused: &mut Refused) -> Result<Next, StepError> {
        for quoted in self.source.read().await.map_err(StepError::unavailable)? {
            let asset = quoted.asset;
            let at = quoted.at;
            let recorded = self.bus.read(|state| state.prices.get(asset).map(|price| price.at));
            // A quote from the future must not hide those after its source's clock is corrected.
            let refused_at = refused.get(&asset).map(|(at, _)| *at);
            let latest = recorded.max(refused_at.filter(|at| *at <= self.bus.now()));
            if latest.is_some_and(|latest| at <= latest) {
                continue;
            }
            match self.bus.record(Command::QuotePrice(quoted)).await {
                Ok(_) => drop(refused.remove(&asset)),
                Err(CommandError::Refused(refusal)) => {
                    refused.insert(asset, (at, refusal.reason));
                }
                Err(error) => return Err(error.into()),
            }
        }
        let next = self.bus.now().plus_seconds(self.every_s);
        let refused =
            refused.iter().map(|(asset, (at, why))| reasons::price_refused(*asset, *at, why));
        let refused: Vec<_> = refused.collect();
        Ok(Next::Wait(if refused.is_empty() {
            StateReason::new(reasons::awaiting_prices()).until(next)
        } else {
            let reason = reasons::prices_refused(refused);
            StateReason::new(reason).until(next).alert(Role::Administrator)
        }))
    }
}

/// Far more than prices need. A larger file is a mistake, and isn't read into memory.
const MAX_FILE_BYTES: u64 = 1024 * 1024;

/// A line that is not a signed price.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {error}")]
pub struct MalformedQuote {
    /// The line number, starting at 1.
    line: u32,
    error: serde_json::Error,
}

#[derive(Debug, thiserror::Error)]
enum QuoteFileError {
    #[error("{path}: {error}")]
    Read { path: PathBuf, error: std::io::Error },
    #[error("{path} has {size} bytes, but the limit is {MAX_FILE_BYTES}")]
    TooLarge { path: PathBuf, size: u64 },
    #[error("{path}: {error}")]
    Parse { path: PathBuf, error: MalformedQuote },
}

/// A file of signed prices, as written by `strongroom price-feed`. Replace it atomically, by
/// renaming another file, because a partially written file is an error.
#[derive(Clone, Debug)]
pub struct QuoteFile(PathBuf);

impl QuoteFile {
    /// Creates a source that reads `path`. The file doesn't have to exist yet.
    pub const fn new(path: PathBuf) -> Self {
        Self(path)
    }

    async fn quotes(&self) -> Result<Vec<Quoted>, QuoteFileError> {
        let text = self.text().await?;
        quotes(&text).map_err(|error| QuoteFileError::Parse { path: self.0.clone(), error })
    }

    async fn text(&self) -> Result<String, QuoteFileError> {
        let path = || self.0.clone();
        let unreadable = |error| QuoteFileError::Read { path: path(), error };
        let size = tokio::fs::metadata(&self.0).await.map_err(unreadable)?.len();
        if size > MAX_FILE_BYTES {
            return Err(QuoteFileError::TooLarge { path: path(), size });
        }
        tokio::fs::read_to_string(&self.0).await.map_err(unreadable)
    }
}

impl QuoteSource for QuoteFile {
    fn read(&self) -> BoxFuture<'_, Result<Vec<Quoted>, PortError>> {
        Box::pin(async { Ok(self.quotes().await?) })
    }

    fn read_text(&self) -> BoxFuture<'_, Result<String, PortError>> {
        Box::pin(async { Ok(self.text().await?) })
    }
}

/// Parses signed prices, one JSON object per line. Skips empty lines, and those that begin with `#`.
pub fn quotes(text: &str) -> Result<Vec<Quoted>, MalformedQuote> {
    let is_price = |line: &str| !line.trim().is_empty() && !line.starts_with('#');
    let lines = text.lines().zip(1_u32..).filter(|(line, _)| is_price(line));
    let read = |(line, number): (&str, u32)| {
        serde_json::from_str(line).map_err(|error| MalformedQuote { line: number, error })
    };
    lines.map(read).collect()
}
