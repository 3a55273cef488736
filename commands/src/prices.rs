//! Reads signed reference prices at intervals, and records each that is newer than the log's. Policies need them for
//! rules about the value of transfers. The ledger verifies the signatures.

use crate::{
    Bus, CommandError,
    worker::{Job, Next, StateReason, StepError},
};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};
use strongroom_domain::{Asset, Command, Timestamp, governance::Role, price::Quoted};
use strongroom_store::BoxFuture;

#[cfg(test)]
mod tests;

/// The job. Its only item is the source.
pub struct Prices {
    pub bus: Bus,
    pub source: Arc<dyn QuoteSource>,
    /// The time between two readings, in seconds.
    pub every_s: u64,
}

/// Where signed prices can be read.
pub trait QuoteSource: Send + Sync {
    /// Returns all current prices, or why they can't be read.
    fn read(&self) -> BoxFuture<'_, Result<Vec<Quoted>, String>>;
}

/// The newest price of each asset that the ledger refused, and why. It isn't submitted again.
type Refused = BTreeMap<Asset, (Timestamp, String)>;

impl Job for Prices {
    const NAME: &'static str = "prices";
    type Item = &'static str;
    type Scratch = Refused;

    fn items(&self) -> Vec<&'static str> {
        vec!["source"]
    }

    async fn step(&self, _: &&'static str, refused: &mut Refused) -> Result<Next, StepError> {
        for quoted in self.source.read().await.map_err(StepError::unavailable)? {
            let asset = quoted.asset;
            let at = quoted.at;
            let recorded = self.bus.read(|state| state.prices.get(asset).map(|price| price.at));
            let latest = recorded.max(refused.get(&asset).map(|(at, _)| *at));
            if latest.is_some_and(|latest| at <= latest) {
                continue;
            }
            match self.bus.record(Command::QuotePrice(quoted)).await {
                Ok(_) => drop(refused.remove(&asset)),
                Err(CommandError::Refused(refusal)) => {
                    refused.insert(asset, (at, refusal.to_string()));
                }
                Err(error) => return Err(error.into()),
            }
        }
        let next = self.bus.now().plus_seconds(self.every_s);
        let refused = refused.iter().map(|(asset, (at, why))| format!("{asset} of {at}: {why}"));
        let refused: Vec<_> = refused.collect();
        Ok(Next::Wait(if refused.is_empty() {
            StateReason::new("newer prices").until(next)
        } else {
            let reason = format!("the ledger refused the price of {}", refused.join("; "));
            StateReason::new(reason)
                .until(next)
                .alert_with(Role::Administrator, "correct the price source")
        }))
    }
}

/// A file of signed prices, as `strongroom price follow` writes it. Replace it by renaming another
/// file, because half a file is an error.
#[derive(Clone, Debug)]
pub struct QuoteFile(PathBuf);

impl QuoteFile {
    /// The file needn't exist yet.
    pub const fn new(path: PathBuf) -> Self {
        Self(path)
    }

    async fn quotes(&self) -> Result<Vec<Quoted>, String> {
        /// Prices need far less. A larger file is a mistake, and is not read into memory.
        const MAX_BYTES: u64 = 1024 * 1024;
        let path = self.0.display();
        let with_path = |error: std::io::Error| format!("{path}: {error}");
        let size = tokio::fs::metadata(&self.0).await.map_err(with_path)?.len();
        if size > MAX_BYTES {
            return Err(format!("{path} has {size} bytes, but at most {MAX_BYTES} are allowed"));
        }
        let text = tokio::fs::read_to_string(&self.0).await.map_err(with_path)?;
        quotes(&text).map_err(|reason| format!("{path}: {reason}"))
    }
}

impl QuoteSource for QuoteFile {
    fn read(&self) -> BoxFuture<'_, Result<Vec<Quoted>, String>> {
        Box::pin(self.quotes())
    }
}

/// Parses signed prices, one JSON object on a line. Skips empty lines.
pub fn quotes(text: &str) -> Result<Vec<Quoted>, String> {
    let lines = text.lines().zip(1_u32..).filter(|(line, _)| !line.trim().is_empty());
    let read = |(line, number): (&str, u32)| {
        serde_json::from_str(line).map_err(|error| format!("line {number}: {error}"))
    };
    lines.map(read).collect()
}
