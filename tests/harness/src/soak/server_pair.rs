//! An active server and its hot standby under load, for tests and benchmarks of failover.

use std::fs::File;
use std::io::BufReader;

use strongroom_eventlog::{EntryRef, Position, export::ExportReader};
use strongroom_store::{LogLocation, PAGE_LIMIT, RawOutcome, RawRow, StoreOptions};

use super::checks::{self, Observations};
use super::transfer_events::TransferEvents;
use super::{Traffic, writers};
use crate::logged;
use crate::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks, ServerProcess, SignerProcess};
use strongroom_sandbox::timeouts::wait_for;

/// Two servers that share a log on PostgreSQL, and clients that keep withdrawing through both.
pub struct ServerPair {
    /// The clients.
    pub traffic: Traffic,
    /// The server that isn't active.
    pub standby: ServerProcess,
    /// The deployment, with the active server.
    pub strongroom: Deployment,
    location: String,
    takeovers: usize,
}

impl ServerPair {
    /// Starts everything on the empty database at `location`. `configure` gets the deployment and
    /// the standby while neither server runs.
    pub fn start(location: &str, configure: impl FnOnce(&mut Deployment, &ServerProcess)) -> Self {
        let networks = Networks::without_bitcoin();
        let mut strongroom = Deployment::temporary_with_new_genesis(networks, Some(location));
        strongroom.server.stop();
        let mut standby = strongroom.server.copy_to(&strongroom.root.join("standby"));
        for server in [&strongroom.server, &standby] {
            let _ = server.monitor();
        }
        configure(&mut strongroom, &standby);
        strongroom.server.start();
        standby.launch();
        let traffic = Traffic::start(&strongroom, vec![strongroom.server.url(), standby.url()]);
        let pair =
            Self { traffic, standby, strongroom, location: location.to_owned(), takeovers: 0 };
        pair.standby.await_caught_up();
        pair
    }

    /// Waits until the standby serves requests, and swaps the servers' roles.
    pub fn await_takeover(&mut self) {
        self.standby.await_service();
        std::mem::swap(&mut self.strongroom.server, &mut self.standby);
        self.strongroom.staff.url = self.strongroom.server.url();
        self.takeovers += 1;
    }

    /// Stops the clients and the standby, and prints a summary. Panics unless every acknowledged
    /// write is in the log, the servers never wrote at the same time, each withdrawal was paid
    /// exactly once on its chain, and every signer has the same log.
    pub fn finish_and_verify(&mut self) {
        self.traffic.await_payments(&self.strongroom);
        let (requests, acknowledgments) = self.traffic.finish(&self.strongroom);
        self.standby.stop();
        let (rows, outcomes) = read_log(&self.location);
        let mut failed_checks = writers::violations(&acknowledgments, &outcomes, self.takeovers);
        let mut events = TransferEvents::default();
        for row in &rows {
            let time = EntryRef::parse(&row.entry).expect("an entry").time.micros();
            for event in logged::events(&row.payload) {
                events.add(time, event);
            }
        }
        let observations = Observations { requests, events, outages: Vec::new(), storm: 0 };
        for (index, wallet) in self.traffic.wallets.iter().enumerate() {
            let (report, _) =
                checks::wallet(index, wallet, &self.strongroom, &observations, &mut failed_checks);
            println!(
                "{}: {} paid, broadcast after {}",
                report.name, report.confirmed, report.storm
            );
        }
        println!("{} acknowledged writes, {} entries", acknowledgments.len(), rows.len());
        for signer in &self.strongroom.signers {
            assert_has_copy(signer, &rows);
        }
        checks::everything_else(
            &mut self.strongroom,
            &self.location,
            &observations.events,
            &mut failed_checks,
        );
        assert!(failed_checks.is_empty(), "{failed_checks:#?}");
    }
}

impl Drop for ServerPair {
    /// Prints the end of each server's output after a failure, before its directory is removed.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for log in [self.strongroom.server.log(), self.standby.log()] {
            let text = std::fs::read_to_string(&log).unwrap_or_default();
            let lines: Vec<_> = text.lines().collect();
            println!("{}:\n{}", log.display(), lines[lines.len().saturating_sub(30)..].join("\n"));
        }
    }
}

/// Returns all entries, and the outcomes of all requests.
fn read_log(location: &str) -> (Vec<RawRow>, Vec<RawOutcome>) {
    let location: LogLocation = location.parse().expect("a location");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        let mut log = location.audit(&StoreOptions::default()).await.expect("a log");
        let mut rows: Vec<RawRow> = Vec::new();
        loop {
            let after = rows.last().map_or(0, |row| row.stored_position);
            let page = log.raw_after(after, PAGE_LIMIT).await.expect("entries");
            if page.is_empty() {
                return (rows, log.outcomes(Position::START).await.expect("outcomes"));
            }
            rows.extend(page);
        }
    })
}

/// Waits until a signer's copy of the log has as many entries as `rows`. Panics if they differ.
fn assert_has_copy(signer: &SignerProcess, rows: &[RawRow]) {
    wait_for("a signer to catch up", || {
        let file = File::open(signer.export_log()).expect("a copy of the log");
        let mut copy = ExportReader::new(BufReader::new(file));
        for row in rows {
            let own = copy.next()?.ok()?;
            let position = row.stored_position;
            assert_eq!(own.entry, row.entry, "signer {} forks at entry {position}", signer.id);
        }
        Some(())
    });
}
