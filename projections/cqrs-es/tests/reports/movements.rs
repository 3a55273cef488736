// Prints what moved on a client's accounts: `movements LOG CLIENT`.
use cqrs_es::{EventEnvelope, View};
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use strongroom_cqrs_es::domain::account::{AccountEvent, LedgerAccount};
use strongroom_cqrs_es::domain::{Event, Position};
use strongroom_cqrs_es::store::{LogLocation, StoreOptions};
use strongroom_cqrs_es::{EventLog, Events};

#[derive(Debug, Default, Serialize, Deserialize)]
struct Movements {
    client: String,
    accounts: HashSet<String>,
    lines: Vec<String>,
}

impl View<EventLog> for Movements {
    fn update(&mut self, event: &EventEnvelope<EventLog>) {
        let Event::Account(account_event) = &event.payload.0 else { return };
        let entries = match account_event {
            AccountEvent::Opened(opened) if opened.client.to_string() == self.client => {
                self.accounts.insert(event.aggregate_id.clone());
                return;
            }
            AccountEvent::Posted(posted) => &posted.entries,
            AccountEvent::HoldPosted(posted) => &posted.entries,
            _ => return,
        };
        for entry in entries.iter().filter(|_| self.accounts.contains(&event.aggregate_id)) {
            let sign = match (entry.debit, entry.credit) {
                (_, LedgerAccount::Client(_)) => '+',
                (LedgerAccount::Client(_), _) => '-',
                _ => continue, // The institution bears a fee.
            };
            let time = &event.metadata["time"];
            self.lines.push(format!("{time} {sign}{} {:?}", entry.amount, entry.purpose));
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let log: LogLocation = arguments.next().ok_or("name a log")?.parse()?;
    let client = arguments.next().ok_or("name a client")?;
    let mut movements = Movements { client, ..Movements::default() };
    let mut events = Events::after(log.audit(&StoreOptions::default()).await?, Position::START);
    events.update(&mut movements).await?;
    println!("{}", movements.lines.join("\n"));
    Ok(())
}
