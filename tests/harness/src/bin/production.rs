//! Runs a [`ProductionDeployment`] for `scripts/bench-production`, which plays the exchange and
//! measures. It prints one line of JSON that describes the deployment, and then responds with a line
//! to each [`Request`] on its standard input, until that closes.

#![allow(clippy::print_stdout, reason = "its standard output is its interface")]
#![allow(clippy::expect_used, reason = "a measurement: it stops at the first error")]

#[path = "../../../../signer/benches/bare/mod.rs"]
#[expect(dead_code, reason = "the signer's benchmarks also refresh keys")]
mod bare;

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Parser;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_domain::{Amount, Asset, Network};
use strongroom_harness::production::ProductionDeployment;
use strongroom_sandbox::deployment::OrderCallback;
use strongroom_sandbox::journey::{CustodyAccount, unowned_address};

/// Runs the deployment that `scripts/bench-production` measures.
#[derive(Parser)]
struct Arguments {
    /// An empty directory for all files.
    root: PathBuf,
    /// The exchange's base URL, below which it serves `orders/EXTERNAL_ID` and `screen`.
    exchange: String,
    /// The bearer token of its order callback.
    token: String,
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
    /// Makes a 2-of-3 signature with the threshold ECDSA library alone.
    SignBare {},
}

fn main() {
    let Arguments { root, exchange, token } = Arguments::parse();
    let orders = OrderCallback { url: format!("{exchange}/orders"), token: Some(token) };
    let production = ProductionDeployment::start(&root, &orders, &format!("{exchange}/screen"));
    let parties = bare::make(2, 3).expect("a key");
    println!("{}", describe(&production));
    for line in std::io::stdin().lines() {
        let request = serde_json::from_str(&line.expect("a line")).expect("a request");
        println!("{}", respond(&production, &parties, request));
    }
}

fn describe(production: &ProductionDeployment) -> Value {
    let house =
        |house: &CustodyAccount| json!({ "wallet": house.wallet, "account": house.account });
    let key_generation = production.key_generation.iter();
    let key_generation: BTreeMap<_, _> =
        key_generation.map(|(protocol, took)| (protocol.name(), took.as_secs_f64())).collect();
    json!({
        "url": production.mirror.url(),
        "token": production.mirror.token(),
        "bitcoin": house(&production.bitcoin),
        "ethereum": house(&production.ethereum),
        "hsm": house(&production.hsm),
        "log": production.log,
        "genesis": production.deployment.staff.institution.genesis,
        "postgres_data": production.database.data(),
        "key_generation_s": key_generation,
    })
}

fn respond(
    production: &ProductionDeployment,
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
            let name = production.log.rsplit('/').next().expect("a database");
            let sql = "SELECT json_object_agg(relname, pg_total_relation_size(oid)) FROM pg_class \
                WHERE relkind = 'r' AND relnamespace = 'strongroom_log'::regnamespace";
            production.database.sql(name, sql).parse().expect("an object")
        }
        Request::SignBare {} => {
            bare::sign(parties, 2, 0, [7; 32]).expect("a signature");
            Value::Null
        }
    }
}
