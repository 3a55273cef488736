//! Keeps each account's balance in the PostgreSQL table `balances`, computed from its postings.
//!
//! `API=… TOKEN=… DATABASE_URL=… cargo run --example balances [-- --follow]`

use std::{env, error::Error, process::ExitCode, time::Duration};

use cqrs_es::{EventEnvelope, View};
use serde::{Deserialize, Serialize};
use sqlx::PgPool;
use strongroom_sdk::{Amount, Event, Feed, Mirror, Posting, Projector};

#[derive(Debug, Default, Serialize, Deserialize)]
struct Balance {
    asset: String,
    total: Amount,
}

impl View<Feed<Posting>> for Balance {
    fn update(&mut self, event: &EventEnvelope<Feed<Posting>>) {
        let Posting { asset, received, paid, fee, .. } = &event.payload.data;
        self.asset.clone_from(asset);
        // A balance always fits, so the result is exact even if an intermediate value wraps.
        let credited = self.total.0.wrapping_add(received.0);
        self.total = Amount(credited.wrapping_sub(paid.0).wrapping_sub(fee.0));
    }
}

async fn run() -> Result<(), Box<dyn Error>> {
    let variable = |name| env::var(name).map_err(|_| format!("set the variable {name}"));
    let mirror = Mirror::connect(&variable("API")?, &variable("TOKEN")?).await?;
    let pool = PgPool::connect(&variable("DATABASE_URL")?).await?;
    let account = |event: &Event<Posting>| Some(event.data.account_id.clone());
    let balances: Projector<Balance, Posting> =
        Projector::open(mirror, pool, "balances", Some("posting.created"), account).await?;
    if !env::args().any(|argument| argument == "--follow") {
        return Ok(balances.catch_up().await?);
    }
    loop {
        let error = balances.follow().await;
        if !error.is_transient() {
            return Err(error.into());
        }
        eprintln!("retrying: {error}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let Err(error) = run().await else { return ExitCode::SUCCESS };
    for cause in std::iter::successors(Some(&*error), |error| (*error).source()) {
        eprintln!("error: {cause}");
    }
    ExitCode::FAILURE
}
