//! Runs a [`ProductionDeployment`] for `scripts/bench-production` and `scripts/bench-availability`,
//! which play the exchange and measure. It prints one line of JSON that describes the deployment, and
//! then responds with a line to each [`Request`] on its standard input, until that closes.

#![allow(clippy::print_stdout, reason = "its standard output is its interface")]
#![allow(clippy::expect_used, reason = "a measurement: it stops at the first error")]

#[path = "../../../../signer/benches/bare/mod.rs"]
#[expect(dead_code, reason = "the signer's benchmarks also refresh keys")]
mod bare;

use std::{collections::BTreeMap, path::PathBuf};

use clap::Parser;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_domain::{Amount, Asset, Network};
use strongroom_harness::{
    patroni::Patroni, prelude::*, production::ProductionDeployment, redundancy::Database,
};
use strongroom_sandbox::{
    deployment::{OrderCallback, ServerProcess},
    journey::{CustodyAccount, unowned_address},
    regtest::process::{Process, request},
};
use strongroom_store_testkit::postgres::Cluster;

/// Runs the deployment that `scripts/bench-production` and `scripts/bench-availability` measure.
#[derive(Parser)]
struct Arguments {
    /// An empty directory for all files.
    root: PathBuf,
    /// The exchange's base URL, below which it serves `orders/EXTERNAL_ID` and `screen`.
    exchange: String,
    /// The bearer token of its order callback.
    token: String,
    /// Add a standby, and nginx in front of both servers.
    #[arg(long)]
    redundant: bool,
    /// Store the log in a Patroni cluster.
    #[arg(long)]
    patroni: bool,
}

/// A process to which `scripts/bench-availability` sends signals.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Service {
    /// The server that is active at first.
    FirstServer,
    SecondServer,
    /// One that has a share of each MPC key.
    Signer,
    Observer,
    Mirror,
    Nginx,
}

/// What the world outside the deployment does.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    /// Mines blocks.
    Mine { network: Network, blocks: u32 },
    /// Pays a deposit address in bitcoin or in the token, without mining.
    Pay { asset: Asset, address: String, amount: Amount },
    /// Returns addresses that don't belong to the deployment.
    Destinations { network: Network, count: usize },
    /// Returns the size of each of the log's tables in PostgreSQL, in bytes, with its indexes.
    LogBytes {},
    /// Returns running totals of the deployment's work, by name. See [`work`].
    Work {},
    /// Returns the bytes of the log as an export, and those of each of its copies on disk.
    CopyBytes {},
    /// Makes a 2-of-3 signature with the threshold ECDSA library alone.
    SignBare {},
    /// Returns the ID of a service's latest process, which may have exited.
    Pid { service: Service },
    /// Starts a service that has exited, without waiting until it is ready.
    Launch { service: Service },
    /// Waits until the database is healthy, and describes its primary.
    Primary {},
    /// Kills a node of the database.
    KillDatabase { node: usize },
    /// Starts a node of the database.
    StartDatabase { node: usize },
}

fn main() {
    let Arguments { root, exchange, token, redundant, patroni } = Arguments::parse();
    let orders = OrderCallback { url: format!("{exchange}/orders"), token: Some(token) };
    let database = if patroni {
        Database::Patroni(Patroni::start())
    } else {
        Database::Single(Cluster::start())
    };
    let kyt_url = format!("{exchange}/screen");
    let mut production = ProductionDeployment::start(&root, &orders, &kyt_url, database, redundant);
    // The availability benchmark makes no bare signatures.
    let parties = if redundant { Vec::new() } else { bare::make(2, 3).expect("a key") };
    println!("{}", describe(&production));
    for line in std::io::stdin().lines() {
        let request = serde_json::from_str(&line.expect("a line")).expect("a request");
        println!("{}", respond(&mut production, &parties, request));
    }
}

fn describe(production: &ProductionDeployment) -> Value {
    let house =
        |house: &CustodyAccount| json!({ "wallet": house.wallet, "account": house.account });
    let key_generation = production.key_generation.iter();
    let key_generation: BTreeMap<_, _> =
        key_generation.map(|(protocol, took)| (protocol.name(), took.as_secs_f64())).collect();
    let ProductionDeployment { deployment, redundancy, database, .. } = production;
    let monitor_ports = redundancy.as_ref().map(|redundancy| {
        let [first, second] =
            [&deployment.server, &redundancy.standby].map(ServerProcess::monitor_port);
        json!({ "first_server": first, "second_server": second })
    });
    json!({
        "origin": deployment.server.origin(),
        "origin_token_file": deployment.staff.institution.initiator.token_file,
        "monitor_ports": monitor_ports,
        "ethereum_node": deployment.networks.ethereum.url(),
        "url": production.mirror.url(),
        "token": production.mirror.token(),
        "bitcoin": house(&production.bitcoin),
        "ethereum": house(&production.ethereum),
        "hsm": house(&production.hsm),
        "log": production.log,
        "genesis": deployment.staff.institution.genesis,
        "postgres_data": database.data(database.primary()),
        "key_generation_s": key_generation,
    })
}

fn respond(
    production: &mut ProductionDeployment,
    parties: &[dkls23_secp256k1::Party],
    request: Request,
) -> Value {
    let networks = &production.deployment.networks;
    match request {
        Request::Mine { network, blocks } => json!(networks.mine(network, blocks)),
        Request::Pay { asset, address, amount } if asset == production.token.asset => {
            json!(networks.ethereum.pay_token(&production.token.contract, &address, amount.units()))
        }
        Request::Pay { asset, address, amount } => {
            let satoshis = amount.units().try_into().expect("an amount of bitcoin");
            json!(networks.utxo(asset.network()).fund(&address, satoshis))
        }
        Request::Destinations { network, count } => {
            (0..count).map(|_| unowned_address(network)).collect()
        }
        Request::LogBytes {} => {
            let sql = "SELECT json_object_agg(relname, pg_total_relation_size(oid)) FROM pg_class \
                WHERE relkind = 'r' AND relnamespace = 'strongroom_log'::regnamespace";
            production.database.sql(&production.log, sql).parse().expect("an object")
        }
        Request::Work {} => json!(work(production)),
        Request::CopyBytes {} => copy_bytes(production),
        Request::SignBare {} => {
            bare::sign(parties, 2, 0, [7; 32]).expect("a signature");
            Value::Null
        }
        Request::Pid { service } => json!(pid(production, service)),
        Request::Launch { service } => {
            launch(production, service);
            Value::Null
        }
        Request::Primary {} => {
            let (database, node) = (&production.database, production.database.primary());
            json!({ "node": node, "data": database.data(node), "patroni": database.patroni_pid(node) })
        }
        Request::KillDatabase { node } => {
            production.database.kill(node);
            Value::Null
        }
        Request::StartDatabase { node } => {
            production.database.start(node);
            Value::Null
        }
    }
}

/// Counts the log's entries, also by command, the signatures in those commands, PostgreSQL's write
/// transactions, checkpoint rounds, and the HTTP requests to the server and the mirror.
fn work(production: &ProductionDeployment) -> BTreeMap<String, u64> {
    let sql = r#"WITH commands AS (SELECT (payload -> 0)::text AS command FROM strongroom_log.entries)
        SELECT json_object_agg(name, count) FROM (
          SELECT 'entries: ' || split_part(command, '"', 2), count(*) FROM commands GROUP BY 1
          UNION ALL SELECT 'entries', count(*) FROM commands
          UNION ALL SELECT 'signatures in entries', count(*) FROM commands, regexp_matches(command, '"signature":', 'g')
          UNION ALL SELECT 'commits', pg_snapshot_xmax(pg_current_snapshot())::text::bigint
        ) AS counts (name, count)"#;
    let counts = production.database.sql(&production.log, sql);
    let mut work: BTreeMap<_, _> = serde_json::from_str(&counts).expect("counts");
    let server = production.deployment.server.metrics().expect("the server's metrics");
    let mirror = request(production.mirror.monitor_port, "GET", "/metrics", "");
    for (name, metrics, metric) in [
        ("checkpoint rounds", &server, "strongroom_checkpoint_rounds_total"),
        ("server requests", &server, "strongroom_http_responses_total"),
        ("mirror requests", &mirror.expect("its metrics"), "strongroom_http_responses_total"),
    ] {
        let samples = metrics.lines().filter(|line| line.starts_with(metric));
        let values = samples.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
        work.insert(name.to_owned(), values.sum());
    }
    work
}

fn copy_bytes(production: &ProductionDeployment) -> Value {
    let sql = "SELECT sum(octet_length(entry) + octet_length(payload::text) + 2) FROM strongroom_log.entries";
    let export: Value = production.database.sql(&production.log, sql).parse().expect("a number");
    let signer = &production.deployment.signers.first().expect("a signer").data;
    let bytes = |file: PathBuf| file.metadata().map_or(0, |metadata| metadata.len());
    let [log_copy, journal] = [["log.jsonl", "log.archive"], ["journal", "journal.archive"]]
        .map(|names| names.into_iter().map(|name| bytes(signer.join(name))).sum::<u64>());
    let mirror = bytes(production.mirror.data.join("log.db"));
    json!({ "export": export, "a signer's log": log_copy, "its journal": journal, "the mirror's log": mirror })
}

fn pid(production: &mut ProductionDeployment, service: Service) -> u32 {
    let ProductionDeployment { deployment, mirror, redundancy, .. } = production;
    let redundancy = redundancy.as_ref().expect("--redundant");
    let id = |process: Option<&Process>| process.expect("a process").id();
    match service {
        Service::FirstServer => deployment.server.pid(),
        Service::SecondServer => redundancy.standby.pid(),
        Service::Signer => deployment.signers.first().expect("a signer").pid(),
        Service::Observer => id(deployment.observer().process.as_ref()),
        Service::Mirror => mirror.pid(),
        Service::Nginx => id(redundancy.nginx.as_ref()),
    }
}

fn launch(production: &mut ProductionDeployment, service: Service) {
    let ProductionDeployment { deployment, mirror, redundancy, .. } = production;
    let redundancy = redundancy.as_mut().expect("--redundant");
    // Each kill only reaps the process.
    match service {
        Service::FirstServer => {
            deployment.server.kill();
            deployment.server.launch();
        }
        Service::SecondServer => {
            redundancy.standby.kill();
            redundancy.standby.launch();
        }
        Service::Signer => {
            let signer = deployment.signers.first_mut().expect("a signer");
            signer.kill();
            signer.launch();
        }
        Service::Observer => {
            deployment.observer().kill();
            deployment.observer().launch();
        }
        Service::Mirror => {
            mirror.kill();
            mirror.launch();
        }
        Service::Nginx => redundancy.launch_nginx(),
    }
}
