//! Measures how far the deposit scanner falls behind a synthetic chain with Arbitrum's defaults:
//! 4 blocks and one deposit a second, 3,600 confirmations, and a node with 100 ms of latency.
//!
//! The measurement begins with a restart while 900 deposits are confirming, so one is credited and
//! finalized each second. The log is in SQLite and the cursor in memory. `BENCH_SECONDS` sets the
//! duration. It also runs unoptimized: `cargo test -p strongroom-tests --bench scanner`.

#![allow(clippy::print_stdout, reason = "printing figures is what this program is for")]
#![allow(clippy::unwrap_used, reason = "a measurement: it stops at the first error")]

use std::{collections::BTreeMap, sync::Arc, time::Duration};
use strongroom_commands::{Bus, ChainNodes, deposits::Blocks, worker::Worker};
use strongroom_commands_testkit::{BusExt as _, simulated_signers, withdrawal_policy};
use strongroom_domain::Network;
use strongroom_domain_testkit::names::clock;
use strongroom_harness::cursors::MemoryCursors;
use strongroom_harness::synthetic_chain::SyntheticChain;
use strongroom_rpc::ChainNode;
use strongroom_store::SqliteLog;

const NETWORK: Network = Network::ARBITRUM_SEPOLIA;
const CONFIRMATIONS: u32 = 3_600;
const BLOCKS_PER_SECOND: u32 = 4;
const LATENCY: Duration = Duration::from_millis(100);

fn start_scanner(bus: &Bus, cursors: &Arc<MemoryCursors>, node: Arc<dyn ChainNode>) -> Worker {
    let mut nodes = ChainNodes::new();
    nodes.add(NETWORK, node);
    let mut worker = Worker::new(bus);
    worker.start(Blocks {
        bus: bus.clone(),
        nodes: Arc::new(nodes),
        cursors: cursors.clone(),
        birth_heights: BTreeMap::new(),
        interval: Duration::from_secs(1),
        worker: worker.handle(),
    });
    worker
}

#[tokio::main]
async fn main() {
    let seconds: u32 = std::env::var("BENCH_SECONDS").map_or(45, |text| text.parse().unwrap());
    let directory = tempfile::tempdir().unwrap();
    let log = SqliteLog::open(directory.path().join("log.db")).unwrap();
    let bus = Bus::open(Arc::new(log), clock).await.unwrap();
    let mut policy = withdrawal_policy(&[NETWORK]);
    policy.confirmations.insert(NETWORK, CONFIRMATIONS);
    bus.initialize_with(simulated_signers(), policy).await;
    let address = bus.funded_wallet(NETWORK, &[]).await.address;
    let chain = SyntheticChain::new(NETWORK);
    let mine = |number: u32| match number % BLOCKS_PER_SECOND {
        0 => _ = chain.pay(&address),
        _ => chain.mine(1),
    };
    let cursors = Arc::<MemoryCursors>::default();
    let scanned = || Some(cursors.saved().get(&NETWORK)?.blocks.last()?.height);

    (0..CONFIRMATIONS).for_each(mine);
    let worker = start_scanner(&bus, &cursors, chain.node(|_| None));
    while scanned() != Some(chain.height()) {
        tokio::time::sleep(LATENCY).await;
    }
    worker.stop().await;
    chain.take_requests();

    let slow_node = chain.node(|_| {
        std::thread::sleep(LATENCY);
        None
    });
    let worker = start_scanner(&bus, &cursors, slow_node);
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / BLOCKS_PER_SECOND);
    let mut lags = Vec::new();
    for number in 0..seconds * BLOCKS_PER_SECOND {
        ticks.tick().await;
        mine(number);
        lags.push(chain.height() - scanned().unwrap());
    }
    worker.stop().await;

    lags.sort_unstable();
    let (median, worst) = (lags.get(lags.len() / 2).unwrap(), lags.last().unwrap());
    println!("blocks behind: median {median}, at most {worst} (target: 50)");
    println!("{} requests for {} blocks and the restart", chain.take_requests(), lags.len());
    let credited = bus.read(|state| {
        state.deposits.values().filter(|deposit| deposit.name() == "credited").count()
    });
    println!("{credited} deposits credited in {seconds} s");
}
