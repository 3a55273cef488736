//! Breaks down the CPU time that one in-process signer spends on a withdrawal: reading the log,
//! cosigning, accepting the witnessed checkpoint, and the two signing rounds, including their
//! checks and records. The baseline is one party's share of a signature in the bare FROST library.

use strongroom_domain::Bytes;
use strongroom_domain::protocol::{SignerBroadcast, SignerResponse};
use strongroom_domain_testkit::names::clock;
use strongroom_signer_testkit::LedgerExt as _;
use uuid::Uuid;

use super::cluster::{Cluster, Placement};
use super::cost::{cost, ms, times};
use super::sessions::frost_round;
use super::{Kind, bare_frost, directory};

const PAYMENTS: u32 = 200;

/// Prints the breakdown. FROST only, because the steps of threshold ECDSA can't be measured
/// separately.
pub(crate) fn measure(kind: Kind) {
    if kind == Kind::Ecdsa {
        return;
    }
    let (_, memory) = super::disks().pop().unwrap();
    let root = directory(&memory);
    let size = (2, 3);
    let mut cluster = Cluster::start(root.path(), size.1, Placement::InProcess, clock());
    let key = cluster.request_key(kind, size);
    cluster.create_key(key);
    let wallet = cluster.create_wallet(kind, key, size);
    cluster.update_signers();
    let bare = bare_frost::Parties::make(size.0, size.1);
    let others = bare.others_commitments();
    // Totals for the signer's five steps, followed by the baseline.
    let mut spent: [u64; 6] = [0; 6];
    let mut entries = 0;
    for number in 0..=PAYMENTS {
        let before = cluster.ledger.size();
        let request = cluster.pay(&wallet);
        entries += cluster.ledger.size() - before;
        let transfer = request.intent.transfer;
        let mut updating = Vec::new();
        for signer_request in cluster.updates() {
            // Only the first signer is measured. The second is needed for its nonce commitment.
            updating.push(timed(|| cluster.request(vec![(0, signer_request.clone())])).0);
            cluster.request(vec![(1, signer_request.clone()), (2, signer_request)]);
        }
        let session = Bytes(Uuid::new_v4().as_bytes().to_vec());
        let commit = frost_round(transfer, &session, 1, Vec::new());
        let (committing, first) = timed(|| cluster.request(vec![(0, commit.clone())]));
        let second = cluster.request(vec![(1, commit)]);
        let both = cluster.ids.iter().copied().zip(first.into_iter().chain(second));
        let broadcasts = both.map(|(signer, response)| {
            let SignerResponse::Stepped { message, .. } = response else { panic!("{response:?}") };
            SignerBroadcast { signer, message }
        });
        let sign = frost_round(transfer, &session, 2, broadcasts.collect());
        let signing = timed(|| cluster.request(vec![(0, sign)])).0;
        let alone = timed(|| bare.sign_alone(&[u8::try_from(number).unwrap(); 32], &others)).0;
        // Complete the withdrawal in a separate, unmeasured session.
        let signed = cluster.sign(&wallet, transfer);
        cluster.confirm_withdrawal(&wallet, &request, signed);
        // The first withdrawal is a warm-up: it decrypts the shares and fills caches.
        if number > 0 {
            let [extend, cosign, checkpoint] = updating[..] else { panic!() };
            for (sum, part) in
                spent.iter_mut().zip([extend, cosign, checkpoint, committing, signing, alone])
            {
                *sum += part;
            }
        }
    }
    let each = spent.map(|sum| sum / u64::from(PAYMENTS));
    let bare = each[5];
    let total: u64 = each[..5].iter().sum();
    println!(
        "{} one signer, in memory, one thread: {:.0} payments a second with all verification, {:.0} \
         signature parts a second without any = {}; {} entries a payment",
        kind.name(),
        1e9 / total as f64,
        1e9 / bare as f64,
        times(total, bare),
        entries / u64::from(PAYMENTS)
    );
    for (name, part) in
        ["read the log", "cosign", "checkpoint", "round 1", "round 2"].into_iter().zip(each)
    {
        println!("  {name}: {} = {} its bare part of a signature", ms(part), times(part, bare));
    }
}

/// Measures CPU time, which is less sensitive to background load than wall time.
fn timed<T>(run: impl FnOnce() -> T) -> (u64, T) {
    let (spent, result) = cost(&[], run);
    (spent.own, result)
}
