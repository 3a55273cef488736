//! Appends `COUNT` single-event entries to a log: `append LOCATION STREAM COUNT`.

use strongroom_store::{LogLocation, StoreOptions};
use strongroom_store_testkit::append_payloads;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [location, stream, count] = arguments.as_slice() else {
        return Err("usage: append LOCATION STREAM COUNT".into());
    };
    let log = location.parse::<LogLocation>()?.open(&StoreOptions::default()).await?;
    for number in 0..count.parse::<u32>()? {
        let event = format!(r#"["{stream}","transfer.requested",{{"after":"event {number}"}}]"#);
        let payload = format!(r#"[{{"request":{number}}},{event}]"#).into_bytes();
        log.append(append_payloads(log.head(), [payload])).await?;
    }
    Ok(())
}
