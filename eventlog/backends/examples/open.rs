//! Opens a log as the server does, and creates it if necessary. CI builds this example to compile
//! and link the KurrentDB backend.
//!
//! `cargo run --features kurrentdb --example open -- 'kurrentdb://127.0.0.1:2113?tls=false'`

use strongroom_log_backends::{audit, open};
use strongroom_store::{LogLocation, StoreOptions};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let location: LogLocation = std::env::args().nth(1).ok_or("usage: open LOCATION")?.parse()?;
    let options = StoreOptions::default();
    // The server calls both in tasks, so their futures must be `Send`.
    let task = tokio::spawn(async move {
        open(&location, &options).await?;
        audit(&location, &options).await.map(drop)
    });
    Ok(task.await??)
}
