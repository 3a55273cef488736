//! Tests database failover, with an active and a standby server whose event log is in a PostgreSQL
//! cluster managed by Patroni. With synchronous replication, no failover loses a request that the
//! server has acknowledged. Without it, a failover does, and then no server writes until the
//! entries are recovered from the signers, which keep copies of the log.

mod partitions;
mod upgrade;

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_harness::patroni::{NODES, Patroni};
use strongroom_harness::prelude::*;
use strongroom_harness::soak::ServerPair;
use strongroom_sandbox::deployment::{Deployment, ServerProcess};
use strongroom_sandbox::journey::{TIMEOUT, text};

const KILLS: usize = 20;
/// A fault strikes after this many writes at full speed.
const WRITES_BEFORE_FAULT: usize = 10;
/// The number of confirmed requests that reach no replica.
const LOST_REQUESTS: usize = 20;

#[test]
#[ignore = "needs patroni"]
fn no_failover_loses_or_repeats_a_confirmed_request() {
    let mut patroni = Patroni::start();
    let location = patroni.location();
    let mut pair = ServerPair::start(&location, |_, _| ());
    let mut outages: Vec<_> = (0..KILLS).map(|_| fail_over(&mut patroni, &mut pair)).collect();
    outages.sort();
    println!(
        "{KILLS} kills: without Patroni's ttl, writes paused for {:.1?} to {:.1?}, median {:.1?}",
        outages[0],
        outages[KILLS - 1],
        outages[KILLS / 2]
    );
    let alerts = pair.strongroom.staff.initiator().get("/alerts").ok();
    assert!(!warns_of_replicas(&alerts), "{alerts}");
    pair.finish_and_verify();

    let ServerPair { strongroom, standby, .. } = &mut pair;
    let mut confirmed = accounts(&patroni);
    confirmed.extend(lose_requests(&mut patroni, strongroom));
    confirmed.sort();
    recover(&patroni, strongroom, standby);
    assert_eq!(accounts(&patroni), confirmed);
    strongroom.staff.initiator().post("/accounts", &new_account()).ok();
    let genesis = &strongroom.staff.institution.genesis;
    let (code, report) = strongroom.staff.replay(&["verify", &location, "--genesis", genesis]);
    assert_eq!(code, 0, "{report}");
    strongroom.stop();
}

fn new_account() -> Value {
    json!({"asset": Network::LITECOIN_REGTEST.native_asset().to_string()})
}

fn warns_of_replicas(alerts: &Value) -> bool {
    alerts.to_string().contains("synchronous_standby_names")
}

/// Kills the primary under load. The standby takes over, and the other server becomes the standby.
/// Returns how long clients couldn't write.
fn fail_over(patroni: &mut Patroni, pair: &mut ServerPair) -> Duration {
    let (killed_at, old_primary) = pair
        .traffic
        .at_full_speed(WRITES_BEFORE_FAULT, || (Instant::now(), patroni.kill_primary()));
    assert_ne!(patroni.primary(), old_primary);
    patroni.start_node(old_primary);
    pair.await_takeover();
    pair.standby.await_end();
    pair.standby.launch();
    pair.traffic.await_payments(&pair.strongroom);
    pair.standby.await_caught_up();
    patroni.await_replicas();
    pair.traffic.longest_gap(killed_at)
}

/// Returns the sorted IDs of the accounts that the log opens, with any duplicates.
fn accounts(patroni: &Patroni) -> Vec<String> {
    let sql = "SELECT aggregate_id FROM strongroom_log.events WHERE event_type = 'account.opened'";
    let mut accounts: Vec<_> = patroni.sql(sql).lines().map(str::to_owned).collect();
    accounts.sort();
    accounts
}

/// Opens accounts while the replicas are down, and then fails over, which loses those entries.
/// Returns the accounts' IDs.
fn lose_requests(patroni: &mut Patroni, strongroom: &mut Deployment) -> Vec<String> {
    patroni.end_synchronous_mode();
    // A running server would take up to a minute to notice it.
    strongroom.restart_server(|_| ());
    let client = strongroom.staff.initiator();
    client.wait("/alerts", TIMEOUT, warns_of_replicas);
    let primary = patroni.primary();
    let replicas = (0..NODES).filter(|node| *node != primary);
    for replica in replicas.clone() {
        patroni.kill_node(replica);
    }
    let open = |_| text(&client.post("/accounts", &new_account()).ok(), "id");
    let accounts = (0..LOST_REQUESTS).map(open).collect();
    // Signers cosign only what they have.
    let head = last_position(patroni);
    client.wait("/log/checkpoint", TIMEOUT, |checkpoint| checkpoint["size"].as_u64() >= Some(head));
    patroni.kill_primary();
    strongroom.server.await_end();
    for replica in replicas {
        patroni.start_node(replica);
    }
    let lost = head - last_position(patroni);
    println!("without a synchronous replica, the failover lost {lost} entries");
    assert!(lost >= u64::try_from(LOST_REQUESTS).unwrap());
    accounts
}

/// Checks that both servers refuse to start on the shortened log, then restores the lost entries
/// with `log recover`.
fn recover(patroni: &Patroni, strongroom: &mut Deployment, standby: &ServerProcess) {
    let head = last_position(patroni);
    // The standby's checkpoint predates the loss, so only the signers can reveal the loss to it.
    for server in [&strongroom.server, standby] {
        let error = server.start_expecting_refusal();
        assert!(error.contains("log recover"), "{error}");
    }
    assert_eq!(last_position(patroni), head, "a server wrote into the gap");
    let mut command = strongroom.staff.binaries.server();
    command.args(["log", "recover", "--config"]);
    let output = command.arg(strongroom.server.directory.join("strongroom.toml")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    strongroom.server.start();
}

fn last_position(patroni: &Patroni) -> u64 {
    patroni.sql("SELECT position FROM strongroom_log.head").parse().unwrap()
}
