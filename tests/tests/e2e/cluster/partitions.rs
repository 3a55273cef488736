//! Network partitions between two servers, a Patroni cluster and the signers, each on a simulated
//! host. Packets vanish silently, and all timeouts have their defaults. Clients always reach both
//! servers, which gives a deposed server every chance to acknowledge a write.

use std::path::Path;
use std::time::{Duration, Instant};

use strongroom_harness::hosts::Hosts;
use strongroom_harness::patroni::{NODES, Patroni};
use strongroom_harness::prelude::*;
use strongroom_harness::soak::ServerPair;
use strongroom_sandbox::timeouts::wait_for;

use super::WRITES_BEFORE_FAULT;

/// A partition that must cause no takeover lasts at least this long, which is twice the log's
/// lease.
const MIN_PARTITION: Duration = Duration::from_secs(20);

/// Everything that a partition can separate.
struct Site {
    pair: ServerPair,
    patroni: Patroni,
    hosts: Hosts,
}

#[test]
#[ignore = "needs patroni"]
fn no_partition_allows_two_writers_or_loses_a_request() {
    let name = "cluster::partitions::no_partition_allows_two_writers_or_loses_a_request";
    Hosts::isolate_test(name, |hosts| {
        let mut site = Site::start(hosts);
        site.run("no partition", 0, |_| std::thread::sleep(MIN_PARTITION));
        site.run("the active server loses PostgreSQL", 1, Site::active_loses_database);
        site.run("the active server and the primary are cut off", 1, Site::split_brain);
        site.run("the synchronous replica is cut off", 0, Site::replica_is_cut_off);
        site.run("the standby is cut off", 0, Site::standby_is_cut_off);
        site.run("one signer of four is cut off", 0, Site::minority_is_cut_off);
        site.run("three signers of four are cut off", 0, Site::majority_is_cut_off);
        site.pair.finish_and_verify();
        site.pair.strongroom.stop();
    });
}

impl Site {
    fn start(mut hosts: Hosts) -> Self {
        let patroni = Patroni::start_placed(|directory, ports| hosts.add(directory, ports));
        let pair = ServerPair::start(&patroni.location(), |strongroom, standby| {
            for server in [&strongroom.server, standby] {
                hosts.add(&server.directory, &[server.port, server.monitor_port()]);
            }
            for signer in &mut strongroom.signers {
                signer.stop();
                hosts.add(&signer.directory, &[signer.port, signer.halt_port]);
                signer.start();
            }
        });
        Self { pair, patroni, hosts }
    }

    /// Runs a scenario, heals the network, and waits until everything has recovered on its own.
    /// Exactly `takeovers` servers must have become the writer meanwhile.
    fn run(&mut self, name: &str, takeovers: u64, scenario: impl FnOnce(&mut Self)) {
        let (began, token) = (Instant::now(), self.fencing_token());
        scenario(self);
        self.hosts.heal();
        let healed = Instant::now();
        self.pair.traffic.await_payments(&self.pair.strongroom);
        let paid = healed.elapsed();
        self.pair.standby.await_caught_up();
        self.patroni.await_replicas();
        for signer in &self.pair.strongroom.staff.signers {
            self.pair.strongroom.staff.await_signer(signer);
        }
        assert_eq!(self.fencing_token(), token + takeovers, "{name}");
        println!(
            "{name}: writes paused for {:.1?}; healed after {:.1?}, and paid {paid:.1?} later",
            self.pair.traffic.longest_gap(began),
            healed - began,
        );
    }

    fn fencing_token(&self) -> u64 {
        self.patroni.sql("SELECT fencing_token FROM strongroom_log.head").parse().unwrap()
    }

    /// Cuts hosts off from all others while requests are in flight.
    fn cut_off(&self, island: &[&Path]) {
        self.pair.traffic.at_full_speed(WRITES_BEFORE_FAULT, || self.hosts.cut_off(island));
    }

    fn signers(&self) -> Vec<&Path> {
        self.pair.strongroom.signers.iter().map(|signer| signer.directory.as_path()).collect()
    }

    /// The deposed server still reaches the signers and the clients, so it must notice the
    /// partition and exit. It is restarted on its side of the partition, as systemd would do.
    fn await_successor(&mut self) {
        self.pair.await_takeover();
        self.pair.standby.await_end();
        self.pair.standby.launch();
        self.pair.traffic.await_payments(&self.pair.strongroom);
        assert_eq!(self.pair.standby.entries_behind(), None, "the partition leaks");
    }

    fn active_loses_database(&mut self) {
        let active = self.pair.strongroom.server.directory.as_path();
        let nodes: Vec<_> = (0..NODES).map(|node| self.patroni.directory(node)).collect();
        self.pair.traffic.at_full_speed(WRITES_BEFORE_FAULT, || self.hosts.cut(&[active], &nodes));
        self.await_successor();
    }

    /// Each side has a server and a database that is or becomes a primary, and both reach the
    /// signers.
    fn split_brain(&mut self) {
        let old_primary = self.patroni.primary();
        let island =
            [self.pair.strongroom.server.directory.as_path(), self.patroni.directory(old_primary)];
        let rest = self.hosts.except(&[island.as_slice(), &self.signers()].concat());
        self.pair.traffic.at_full_speed(WRITES_BEFORE_FAULT, || self.hosts.cut(&island, &rest));
        self.await_successor();
        assert_ne!(self.patroni.primary(), old_primary);
    }

    /// Commits wait until Patroni picks the other replica, which must not cost the server its
    /// lease.
    fn replica_is_cut_off(&mut self) {
        self.cut_off(&[self.patroni.directory(self.patroni.synchronous_replica())]);
        self.pair.traffic.await_payments(&self.pair.strongroom);
        // A standby must also be able to connect while one of the hosts doesn't respond.
        self.pair.standby.stop();
        self.pair.standby.launch();
        self.pair.standby.await_caught_up();
    }

    fn standby_is_cut_off(&mut self) {
        self.cut_off(&[&self.pair.standby.directory]);
        let has_noticed = || self.pair.standby.entries_behind().is_none().then_some(());
        wait_for("the standby to lose the log", has_noticed);
        std::thread::sleep(MIN_PARTITION);
        self.pair.traffic.await_payments(&self.pair.strongroom);
    }

    /// The server prefers the first participants of an MPC key, so this one is in use.
    fn minority_is_cut_off(&mut self) {
        self.cut_off(&self.signers()[..1]);
        self.pair.traffic.await_payments(&self.pair.strongroom);
        std::thread::sleep(MIN_PARTITION);
    }

    /// The remaining signer has an HSM key, but must not use it until enough other signers have
    /// cosigned a checkpoint of the log that includes the approval.
    fn majority_is_cut_off(&mut self) {
        self.cut_off(&self.signers()[..3]);
        let transfers = self.pair.traffic.await_approvals();
        std::thread::sleep(MIN_PARTITION);
        for transfer in transfers {
            let details = self.pair.strongroom.staff.await_transfer(&transfer, |_| true);
            assert!(
                details.attempts.iter().all(|attempt| attempt.raw.is_none()),
                "{transfer} was signed"
            );
        }
    }
}
