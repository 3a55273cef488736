//! Measures how the signers of a 2-of-3 key slow down as the log grows.
//!
//! One cluster is built per log length, and its log is filled with withdrawals that were stopped
//! before signing. Withdrawals are then signed on each cluster in turn, so that background load
//! affects all lengths equally.

use std::time::Instant;

use strongroom_domain_testkit::names::clock;
use strongroom_signer_testkit::{LedgerExt as _, TestWallet};

use super::cluster::{Cluster, Placement};
use super::cost::{Costs, cost, ms, times};
use super::{Kind, directory};

/// Number of signatures to measure for FROST and for the slower ECDSA.
const SIGNATURES: [usize; 2] = [60, 20];
/// The key's threshold and number of participants.
const SIZE: super::Size = (2, 3);

/// Returns the log lengths to compare, in entries.
fn lengths() -> Vec<u64> {
    let wanted = std::env::var("BENCH_HISTORY").unwrap_or_else(|_| "1000,10000,100000".to_owned());
    wanted.split(',').map(|number| number.trim().parse().unwrap()).collect()
}

/// A cluster whose log has `length` entries, and the costs measured on it.
struct LongLog {
    cluster: Cluster,
    wallet: TestWallet,
    length: u64,
    signing: Costs,
    /// Costs of verifying each withdrawal's log entries.
    reading: Costs,
    _root: tempfile::TempDir,
}

impl LongLog {
    /// Builds a log of at least `length` entries. Prints how long the signers take to sync it and
    /// to restart, and how much memory they use.
    fn make(kind: Kind, length: u64) -> Self {
        let (_, disk) = super::disks().pop().unwrap();
        let root = directory(&disk);
        let mut cluster = Cluster::start(root.path(), SIZE.1, Placement::Processes, clock());
        let key = cluster.request_key(kind, SIZE);
        cluster.create_key(key);
        let wallet = cluster.create_wallet(kind, key, SIZE);
        while cluster.ledger.size() < length {
            cluster.add_stopped_withdrawal(&wallet);
        }
        let ids = cluster.process_ids();
        let entries = cluster.ledger.size();
        let requests = cluster.updates_in_parts();
        let whole_log = cost(&ids, || cluster.send_to_all(requests)).0;
        let started = Instant::now();
        for signer in 0..cluster.ids.len() {
            cluster.restart(signer);
        }
        let each = started.elapsed().as_nanos() / u128::from(SIZE.1);
        cluster.send_checkpoint();
        let memory = cluster.process_ids().into_iter().map(resident).max().unwrap();
        println!(
            "{} {entries} entries: read by 3 signers in {} ({} of the processor for each entry and signer), \
             restart {}, {memory} MiB each",
            kind.name(),
            ms(whole_log.wall),
            ms(whole_log.theirs / entries / 3),
            ms(u64::try_from(each).unwrap()),
        );
        let (signing, reading) = Default::default();
        Self { cluster, wallet, length: entries, signing, reading, _root: root }
    }
}

/// Resident memory of a process, in MiB.
fn resident(process: u32) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let line = text.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() / 1024
}

/// Prints the cost of signing and of reading at each log length, relative to the first length.
pub(crate) fn measure(kind: Kind) {
    let mut logs: Vec<LongLog> =
        lengths().into_iter().map(|length| LongLog::make(kind, length)).collect();
    for number in 0..=SIGNATURES[usize::from(kind == Kind::Ecdsa)] {
        for old in &mut logs {
            let cluster = &mut old.cluster;
            let ids = cluster.process_ids();
            let request = cluster.pay(&old.wallet);
            let requests = cluster.updates_without_cosigning();
            let reading = cost(&ids, || cluster.send_to_all(requests)).0;
            let transfer = request.intent.transfer;
            let (signing, signed) = cost(&ids, || cluster.sign(&old.wallet, transfer));
            cluster.confirm_withdrawal(&old.wallet, &request, signed);
            // The first withdrawal is a warm-up: it decrypts the shares and fills caches.
            if number > 0 {
                old.signing.push(signing);
                old.reading.push(reading);
            }
        }
    }
    let first = (logs[0].signing.median(), logs[0].reading.median());
    for old in &logs {
        let signing = old.signing.median();
        let reading = old.reading.median();
        println!(
            "{} after {} entries: signature {} = {}, processor {} = {}; reading its payment {} = {}, \
             processor {} = {}",
            kind.name(),
            old.length,
            ms(signing.wall),
            times(signing.wall, first.0.wall),
            ms(signing.theirs),
            times(signing.theirs, first.0.theirs),
            ms(reading.wall),
            times(reading.wall, first.1.wall),
            ms(reading.theirs),
            times(reading.theirs, first.1.theirs),
        );
    }
}
