//! Measures this host's withdrawal throughput, from request to broadcast, and the CPU time of each
//! process. The server, signers and nodes are real, and the request and both approvals go through
//! REST. On Lightning, auto-approvers approve, and the measurement ends when the log has the
//! preimage that proves the payment. It reports figures and asserts no speed.
//!
//! Set `STRONGROOM_BINARIES=DIRECTORY` to measure other binaries, such as an earlier release.

#![allow(clippy::print_stdout, reason = "printing figures is what this program is for")]
#![allow(
    clippy::expect_used,
    clippy::float_arithmetic,
    clippy::cast_precision_loss,
    clippy::as_conversions,
    reason = "a measurement: it stops at the first error"
)]

use std::time::{Duration, Instant};

use clap::Parser;
use strongroom_domain::Network;
use strongroom_harness::auto_approvers::AutoApprovers;
use strongroom_harness::mirror_lag;
use strongroom_harness::prelude::*;
use strongroom_harness::withdrawals::{Withdrawals, broadcasts, confirmations, raise_limit};
use strongroom_sandbox::deployment::{Deployment, Mirror, Networks, SignerProcess};
use strongroom_sandbox::regtest::LightningNetwork;

/// Measures withdrawal throughput, from request to broadcast.
#[derive(Parser)]
#[expect(clippy::struct_excessive_bools, reason = "command-line flags")]
struct Arguments {
    /// Network to withdraw on. `ethereum-dev` and `starknet-dev` use an HSM key. A 2-of-3 MPC key
    /// signs on `litecoin-regtest`, `solana-devnet` and `cardano-preprod` (FROST), and on
    /// `tron-nile` (ECDSA). `lightning-regtest` needs lnd: run `scripts/install lightning`.
    #[arg(long, default_value = "ethereum-dev")]
    network: Network,
    /// Withdraw an ERC-20 token instead of the native asset.
    #[arg(long)]
    token: bool,
    /// Batch several withdrawals into one transaction, on UTXO networks.
    #[arg(long)]
    payees: bool,
    /// Number of withdrawals.
    #[arg(long, default_value_t = 1000)]
    count: usize,
    /// Number of concurrent clients.
    #[arg(long, default_value_t = 32)]
    clients: usize,
    /// Use bulk approvals of up to this many withdrawals, collected for at most 40 ms.
    #[arg(long, conflicts_with = "approvals", value_parser = clap::value_parser!(u8).range(1..=100))]
    bulk: Option<u8>,
    /// The server's rate limit per API token. The load is spread over three API tokens.
    #[arg(long, default_value_t = 100_000)]
    requests_per_second: u32,
    /// Measure approval latency instead, from the request to the durable event.
    #[arg(long)]
    approvals: bool,
    /// Start at most this many withdrawals or approvals per second. Without a limit, each client
    /// starts its next one immediately, so the latencies are those of a saturated host.
    #[arg(long)]
    per_second: Option<u32>,
    /// Measure a mirror instead: its lag at half of the peak withdrawal rate, and its memory.
    #[arg(long, conflicts_with_all = ["approvals", "per_second"])]
    mirror: bool,
    /// First create this many clients, each with an account and a Litecoin address.
    #[arg(long, requires = "mirror", default_value_t = 0)]
    population: usize,
}

fn main() {
    let arguments = Arguments::parse();
    let root = tempfile::tempdir().expect("a directory");
    let mut strongroom = Deployment::start(root.path(), Networks::with(arguments.network));
    raise_limit(&mut strongroom, arguments.requests_per_second);
    if arguments.payees {
        strongroom.batch(arguments.network, 100);
    }
    let funded = if arguments.mirror { 2 * arguments.count } else { arguments.count };
    let load = Withdrawals::prepare(&mut strongroom, arguments.network, funded);
    let load = if arguments.token { load.with_token(&strongroom) } else { load };
    if arguments.mirror {
        mirror(&arguments, &strongroom, &load);
        strongroom.stop();
        return;
    }
    if arguments.approvals {
        approvals(&arguments, &load);
        strongroom.stop();
        return;
    }
    if arguments.network == LightningNetwork::NETWORK {
        preimages(&arguments, &strongroom, &load);
        strongroom.stop();
        return;
    }
    withdrawals(&arguments, &strongroom, &load);
    strongroom.stop();
}

/// Measures withdrawals. Throughput and latencies come from the timestamps in the log, so the
/// measurement doesn't query the server.
fn withdrawals(arguments: &Arguments, strongroom: &Deployment, load: &Withdrawals) {
    let &Arguments { count, clients, per_second, bulk, .. } = arguments;
    // A profiler may wait for this line.
    println!("asking begins, server {}", strongroom.server.pid());
    let before = processor_times(strongroom);
    let started = Instant::now();
    make(arguments, load, per_second);
    let approved = started.elapsed();
    let times = broadcasts(strongroom, count);
    let after = processor_times(strongroom);
    let first_request = times.iter().map(|(request, _)| *request).min().unwrap_or_default();
    let last_broadcast = times.iter().map(|(_, broadcast)| *broadcast).max().unwrap_or_default();
    let duration = Duration::from_micros(last_broadcast.saturating_sub(first_request));
    let delays = times.iter().map(|(request, broadcast)| broadcast.saturating_sub(*request));
    let mut delays: Vec<_> = delays.map(Duration::from_micros).collect();
    delays.sort_unstable();
    let rate = |duration: Duration| count as f64 / duration.as_secs_f64();
    println!("network            {}, token: {}", arguments.network, arguments.token);
    println!("withdrawals        {count}, {clients} clients, {} together", bulk.unwrap_or(1));
    println!("all approved after {approved:?}: {:.0} a second", rate(approved));
    println!("all broadcast after {duration:?}: {:.0} a second", rate(duration));
    let [median, p99] = [50, 99].map(|hundredths| percentile(&delays, hundredths));
    println!("request to broadcast: median {median:?}, p99 {p99:?}");
    for ((name, before), (_, after)) in before.iter().zip(&after) {
        let spent_ms = after.saturating_sub(*before).as_secs_f64() * 1000.0;
        println!("  {name:<10} {:>7.2} ms of CPU per withdrawal", spent_ms / count as f64);
    }
}

/// Requests and approves `--count` withdrawals, at most `per_second` per second.
fn make(arguments: &Arguments, load: &Withdrawals, per_second: Option<u32>) {
    let &Arguments { count, clients, bulk, .. } = arguments;
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    match bulk {
        Some(max) => runtime.block_on(load.make_in_bulk(count, clients, per_second, max.into())),
        None => runtime.block_on(load.make_paced(count, clients, per_second)),
    }
}

/// Measures a mirror's lag, at the peak withdrawal rate and at half of it, and then its memory.
fn mirror(arguments: &Arguments, strongroom: &Deployment, load: &Withdrawals) {
    let &Arguments { network, count, clients, population, .. } = arguments;
    let mut mirror =
        strongroom.start_mirror(|setup| setup.tables.push_str(mirror_lag::MIRROR_LIMITS));
    if population > 0 {
        let wallet = strongroom.staff.open_account(Network::LITECOIN_REGTEST).wallet;
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        runtime.block_on(load.create_clients(&wallet, population, clients));
    }
    println!("network            {network}, {count} withdrawals twice, {population} more clients");
    let mut per_second = None;
    for (name, total) in [("peak rate", count), ("half of it", 2 * count)] {
        let before = processor_time(mirror.pid());
        let (duration, lags) = mirror_lag::measure(strongroom, &mirror, || {
            let started = Instant::now();
            make(arguments, load, per_second);
            drop(broadcasts(strongroom, total));
            started.elapsed()
        });
        let spent_ms = processor_time(mirror.pid()).saturating_sub(before).as_secs_f64() * 1000.0;
        let rate = count as f64 / duration.as_secs_f64();
        let [median, p99] = [50, 99].map(|hundredths| percentile(&lags, hundredths).as_millis());
        let max = lags.last().map_or(0, Duration::as_millis);
        println!("{name:<18} {rate:.0} withdrawals a second, {} entries", lags.len());
        println!("  lag              median {median} ms, p99 {p99} ms, maximum {max} ms");
        println!("  mirror           {:.2} ms of CPU per withdrawal", spent_ms / count as f64);
        let half = count as u128 * 1000 / duration.as_millis().max(1) / 2;
        per_second = Some(u32::try_from(half).expect("a rate"));
    }
    compare_memory(strongroom, &mirror);
    mirror.stop();
}

/// Prints the memory of each process, and the mirror's as a multiple of the smallest signer's.
fn compare_memory(strongroom: &Deployment, mirror: &Mirror) {
    let print = |name: &str, [resident, anonymous, peak]: [f64; 3]| {
        println!("  {name:<32} {resident:>9.2} {anonymous:>9.2} {peak:>9.2}");
    };
    println!("{:<34} {:>9} {:>9} {:>9}", "memory, in MiB", "resident", "anonymous", "peak");
    print("server", memory_mib(strongroom.server.pid()));
    let mut smallest = [f64::INFINITY; 3];
    for (signer, number) in strongroom.signers.iter().zip(1..) {
        let used = memory_mib(signer.pid());
        print(&format!("signer-{number}"), used);
        smallest.iter_mut().zip(used).for_each(|(least, own)| *least = least.min(own));
    }
    let print_mirror = |name: &str| {
        let mut used = memory_mib(mirror.pid());
        print(name, used);
        used.iter_mut().zip(smallest).for_each(|(own, signers)| *own /= signers);
        print("  times the smallest signer's", used);
    };
    print_mirror("mirror");
    // The first query generates the schema.
    mirror.client().graphql("{ assets { data { id } } }");
    print_mirror("mirror, once GraphQL is in use");
}

/// Returns a process's resident set, its anonymous part, and its peak (proc(5)). Key derivation at
/// startup dominates the peak of a small process.
fn memory_mib(id: u32) -> [f64; 3] {
    let status = std::fs::read_to_string(format!("/proc/{id}/status")).expect("a process");
    ["VmRSS:", "RssAnon:", "VmHWM:"].map(|name| {
        let line = status.lines().find_map(|line| line.strip_prefix(name)).expect("a size");
        line.trim_end_matches("kB").trim().parse::<f64>().expect("a number") / 1024.0
    })
}

fn percentile(sorted: &[Duration], hundredths: usize) -> Duration {
    sorted.get(sorted.len() * hundredths / 100).copied().unwrap_or_default()
}

fn approvals(arguments: &Arguments, load: &Withdrawals) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let &Arguments { count, clients, per_second, .. } = arguments;
    let begun = Instant::now();
    let mut took = runtime.block_on(load.first_approvals(count, clients, per_second));
    took.sort_unstable();
    println!("approvals          {count}, {clients} clients, at most {per_second:?} a second");
    println!("with their requests {:?}", begun.elapsed());
    for hundredths in [50, 95, 99] {
        println!("p{hundredths:<3}               {:?}", percentile(&took, hundredths));
    }
}

/// Measures Lightning payments: a tenth of them sequentially, for latency, and then the rest
/// concurrently, for throughput.
fn preimages(arguments: &Arguments, strongroom: &Deployment, load: &Withdrawals) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let auto_approvers = AutoApprovers::start(strongroom);
    let &Arguments { count, clients, .. } = arguments;
    let alone = count.div_ceil(10);
    for number in 1..=alone {
        runtime.block_on(load.request(&auto_approvers, 1, 1));
        // Waits until it is paid.
        drop(confirmations(strongroom, number));
    }
    let took = confirmations(strongroom, alone).into_iter();
    let mut took: Vec<u64> = took.map(|(request, paid)| paid.saturating_sub(request)).collect();
    took.sort_unstable();
    let median = Duration::from_micros(took.get(alone / 2).copied().unwrap_or_default());
    println!("one by one         {alone}, median from the request to the preimage {median:?}");
    let others = count - alone;
    let started = Instant::now();
    runtime.block_on(load.request(&auto_approvers, others, clients));
    drop(confirmations(strongroom, count));
    let duration = started.elapsed();
    let rate = others as f64 / duration.as_secs_f64();
    println!("together           {others}, all paid after {duration:?}: {rate:.1} a second");
}

/// Returns the CPU time used by the server, each signer, all chain nodes together, and this
/// process.
fn processor_times(strongroom: &Deployment) -> Vec<(String, Duration)> {
    let own = std::process::id();
    let server = strongroom.server.pid();
    let signers: Vec<u32> = strongroom.signers.iter().map(SignerProcess::pid).collect();
    let nodes = children(own).into_iter().filter(|id| *id != server && !signers.contains(id));
    let nodes = nodes.map(processor_time).sum();
    let mut times = vec![("server".to_owned(), processor_time(server))];
    for (id, number) in signers.iter().zip(1..) {
        times.push((format!("signer-{number}"), processor_time(*id)));
    }
    times.push(("nodes".to_owned(), nodes));
    times.push(("load".to_owned(), processor_time(own)));
    times
}

/// Returns a process's user plus system time (proc(5), fields 14 and 15).
fn processor_time(id: u32) -> Duration {
    let stat = std::fs::read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
    let after = stat.rsplit(") ").next().unwrap_or_default();
    let ticks: u64 =
        after.split(' ').skip(11).take(2).map(|field| field.parse::<u64>().unwrap_or(0)).sum();
    // Linux counts 100 ticks a second.
    Duration::from_millis(ticks * 10)
}

/// Returns the children of the main thread, which starts all processes.
fn children(parent: u32) -> Vec<u32> {
    let text = std::fs::read_to_string(format!("/proc/{parent}/task/{parent}/children"));
    text.unwrap_or_default().split_whitespace().filter_map(|id| id.parse().ok()).collect()
}
