//! The checks at the end of a soak test, after its *storm* (the period of injected failures). Each
//! failed check adds a line to `failed_checks`.
//!
//! Every acknowledged withdrawal is compared with the log, the chains, the balances and
//! `strongroom-replay`. Each withdrawal from a wallet has a unique amount, which shows how many
//! times it was paid.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use super::chain;
use super::payer::SoakWithdrawal;
use super::report::{Slow, Times, WalletReport};
use super::setup::SoakWallet;
use super::storm::Fault;
use super::transfer_events::TransferEvents;
use crate::logged::LogReader;
use crate::prelude::*;
use strongroom_domain::Amount;
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::journey::{CustodyAccount, TIMEOUT};

/// A fault with its actual start and end, in microseconds since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outage {
    pub(super) fault: Fault,
    pub(super) from: u64,
    pub(super) until: u64,
}

/// Everything that happened during a soak.
pub(super) struct Observations {
    pub(super) requests: Vec<SoakWithdrawal>,
    pub(super) events: TransferEvents,
    pub(super) outages: Vec<Outage>,
    /// When failures began, in microseconds since 1970.
    pub(super) storm: u64,
}

/// Reads the log until every acknowledged withdrawal has ended. Those that haven't after `timeout`
/// count as lost.
pub(super) fn wait(log: &Path, requests: &[SoakWithdrawal], timeout: Duration) -> TransferEvents {
    let started = Instant::now();
    let (mut log, mut events) = (LogReader::open(log), TransferEvents::default());
    let transfers: Vec<_> =
        requests.iter().filter_map(|request| request.transfer.as_deref()).collect();
    while started.elapsed() < timeout {
        log.read_new(|time, event| events.add(time, event));
        if transfers.iter().all(|transfer| events.end(transfer).is_some()) {
            break;
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    events
}

/// Returns how much of a period had enough signers up for a wallet. `pool` tells whether its key is
/// in the HSM pool, rather than an MPC key.
pub(super) fn while_up(outages: &[Outage], pool: bool, from: u64, until: u64) -> Duration {
    const STEP: u64 = 50_000;
    let mut up = 0;
    let mut now = from;
    while now < until {
        let on = outages
            .iter()
            .filter(|outage| outage.from <= now && now < outage.until)
            .map(|outage| outage.fault);
        let step = STEP.min(until - now);
        if super::storm::is_enough(&on.collect::<Vec<_>>(), pool) {
            up += step;
        }
        now += step;
    }
    Duration::from_micros(up)
}

/// Returns the report on one wallet and its slowest withdrawals, and adds errors to
/// `failed_checks`.
pub(super) fn wallet(
    index: usize,
    wallet: &SoakWallet,
    strongroom: &Deployment,
    observations: &Observations,
    failed_checks: &mut Vec<String>,
) -> (WalletReport, Vec<Slow>) {
    let Observations { requests, events, outages, storm } = observations;
    let requests = requests.iter().filter(|request| request.wallet == index);
    let expected: Vec<_> = requests.clone().map(|request| request.amount).collect();
    let mut paid = chain::paid(&strongroom.networks, wallet, &expected);
    let mut report = WalletReport { name: wallet.name.clone(), ..WalletReport::default() };
    let (mut calm, mut stormy, mut up, mut slow) = (vec![], vec![], vec![], vec![]);
    let mut sum = 0;
    for request in requests {
        report.requested += 1;
        let times_paid = paid.remove(&request.amount).unwrap_or(0);
        if let Some(reason) = &request.refused {
            failed_checks.push(format!("{}: a request was refused: {reason}", wallet.name));
        }
        let Some(transfer) = &request.transfer else {
            report.refused += 1;
            if times_paid > 0 {
                report.wrong += 1;
                failed_checks
                    .push(format!("{}: paid, but never acknowledged: {request:?}", wallet.name));
            }
            continue;
        };
        report.acknowledged += 1;
        let due = match events.end(transfer) {
            Some("transfer.confirmed") => {
                report.confirmed += 1;
                sum += request.amount;
                1
            }
            Some(end) => {
                report.refused += 1;
                failed_checks.push(format!("{}: {transfer} ended by {end}", wallet.name));
                0
            }
            None => {
                report.lost += 1;
                let client = strongroom.staff.initiator();
                let told = client.get(&format!("/transactions/{transfer}/details")).body;
                let last = events.last(transfer);
                failed_checks
                    .push(format!("{}: lost, the last event is {last}: {told}", wallet.name));
                // Counts as lost only, not also as wrong.
                times_paid
            }
        };
        if times_paid != due {
            report.wrong += 1;
            failed_checks.push(format!("{}: {transfer} was paid {times_paid} times", wallet.name));
        }
        let Some(broadcast) = events.when(transfer, "transfer.attempt_broadcast") else { continue };
        let took = Duration::from_micros(broadcast.saturating_sub(request.since));
        if request.since < *storm {
            calm.push(took);
            continue;
        }
        stormy.push(took);
        let while_up =
            while_up(outages, index == super::storm::POOL_WALLET, request.since, broadcast);
        up.push(while_up);
        let told = story(request, transfer, observations, broadcast);
        slow.push(Slow { took, while_up, story: format!("{}: {told}", wallet.name) });
    }
    for (amount, times) in paid {
        failed_checks
            .push(format!("{}: {amount} was paid {times} times, but not requested", wallet.name));
    }
    report.calm = Times::from_durations(calm);
    report.storm = Times::from_durations(stormy);
    report.while_up = Times::from_durations(up);
    balance(wallet, strongroom, sum, failed_checks);
    (report, slow)
}

/// Describes a withdrawal and the outages that overlapped it, in seconds since the storm began.
fn story(
    request: &SoakWithdrawal,
    transfer: &str,
    observations: &Observations,
    until: u64,
) -> String {
    let on = observations
        .outages
        .iter()
        .filter(|outage| outage.from < until && request.since < outage.until);
    let seconds =
        |time: u64| Duration::from_micros(time.saturating_sub(observations.storm)).as_secs_f64();
    let on = on.map(|outage| {
        format!("{:?} {:.1}–{:.1}", outage.fault, seconds(outage.from), seconds(outage.until))
    });
    let on: Vec<_> = on.collect();
    let since = seconds(request.since);
    let on = on.join(", ");
    format!("{transfer}, requested at {since:.1}, {} retries: {on}", request.repeated)
}

/// Checks that the account's balance is the initial one minus all payments and fees.
fn balance(
    wallet: &SoakWallet,
    strongroom: &Deployment,
    sum: u128,
    failed_checks: &mut Vec<String>,
) {
    let account = strongroom.staff.account(&wallet.custody.account);
    let [available, total] = [account.available, account.total].map(Amount::units);
    if available != total {
        failed_checks.push(format!("{}: only {available} of {total} is available", wallet.name));
    }
    let spent = wallet.funds.saturating_sub(available);
    if spent < sum || (wallet.token.is_some() && spent != sum) {
        failed_checks
            .push(format!("{}: {sum} was paid, but the balance fell by {spent}", wallet.name));
    }
    // With a gas station, accounts share addresses, which only reconciliation can compare.
    let CustodyAccount { network, address, .. } = &wallet.custody;
    let has_gas_station = strongroom.staff.current_policy().gas_station.contains_key(network);
    if !network.funds().has_utxos() && !has_gas_station {
        let held = strongroom.networks.balance(*network, None, address);
        if held != available {
            failed_checks
                .push(format!("{}: the chain has {held}, the ledger {available}", wallet.name));
        }
    }
}

/// Checks that neither the server nor a signer has logged an alert or a panic.
pub(super) fn no_complaints(strongroom: &Deployment, failed_checks: &mut Vec<String>) {
    let mut logs: BTreeMap<String, _> = BTreeMap::new();
    logs.insert("server".to_owned(), strongroom.server.log());
    for (number, signer) in strongroom.signers.iter().enumerate() {
        logs.insert(format!("signer {}", number + 1), signer.log());
    }
    for (who, path) in logs {
        let output = std::fs::read(path).unwrap_or_default();
        let output = String::from_utf8_lossy(&output);
        failed_checks.extend(complaints(&output).take(3).map(|line| format!("{who}: {line}")));
    }
}

/// Runs the remaining checks: no alarming events, matching balances in the ledger, chains and
/// projections, and a successful replay of the log, whose location is `log`. Restarts the server.
pub(super) fn everything_else(
    strongroom: &mut Deployment,
    log: &str,
    events: &TransferEvents,
    failed_checks: &mut Vec<String>,
) {
    failed_checks.extend(events.alarming.iter().map(|event| format!("in the log: {event}")));
    let officer = strongroom.staff.institution.officer.clone();
    strongroom.server.stop();
    strongroom.server.reconcile(&officer.id);
    strongroom.server.start();
    let client = strongroom.staff.client(&officer);
    // A discrepancy counts only if two checks in a row find it.
    let mut looks = std::collections::BTreeSet::new();
    let started = Instant::now();
    while looks.len() < 3 && started.elapsed() < TIMEOUT {
        let status = client.get("/reconciliation").ok();
        let comparisons = status["comparisons"].as_array().cloned().unwrap_or_default();
        let whole = comparisons.iter().all(|comparison| {
            comparison["compared_at"].is_string() && comparison["fails"] == false
        });
        let oldest =
            comparisons.iter().filter_map(|comparison| comparison["compared_at"].as_str()).min();
        looks.extend(oldest.filter(|_| whole).map(str::to_owned));
        std::thread::sleep(Duration::from_millis(200));
    }
    if looks.len() < 3 {
        failed_checks.push(format!("no reconciliation: {}", client.get("/reconciliation").body));
    }
    let credited = client.get("/deposits?origin=balance").ok();
    let status = client.get("/reconciliation").ok();
    if credited["data"][0].is_object() || status["surpluses"][0].is_object() {
        failed_checks.push(format!("the chain has more than the ledger: {credited} {status}"));
    }
    let discrepancies = client.get("/discrepancies").ok();
    if discrepancies["data"].as_array().is_none_or(|items| !items.is_empty()) {
        failed_checks.push(format!("ledger and chain differ: {discrepancies}"));
    }
    let read = strongroom.server.data.join("read.db").display().to_string();
    let genesis = &strongroom.staff.institution.genesis;
    for arguments in [["verify", log, "--genesis", genesis].as_slice(), &["compare", log, &read]] {
        let (code, output) = strongroom.staff.replay(arguments);
        if code != 0 {
            failed_checks
                .push(format!("strongroom-replay {} exited with {code}: {output}", arguments[0]));
        }
    }
}

/// Returns the lines that would alert an operator.
pub(super) fn complaints(output: &str) -> impl Iterator<Item = &str> {
    let signs = ["ALERT", "panicked", strongroom_domain::ErrorCode::SignerSpendingLimit.id()];
    output.lines().filter(move |line| signs.iter().any(|sign| line.contains(sign)))
}
