//! Measures DKG, signing and share refresh with signer processes, against the bare library. This
//! process acts as the coordinator: like the server, it writes the log and relays messages.

use std::path::Path;

use strongroom_domain_testkit::names::clock;

use super::cluster::{Cluster, Placement};
use super::cost::{Cost, Costs, cost, ms, times};
use super::{Kind, Size, bare_ecdsa, bare_frost, directory};

/// Number of signatures to measure for FROST and for ECDSA, which is ten times slower.
const SIGNATURES: [usize; 2] = [60, 20];
/// Number of keys to generate and refresh. ECDSA with more than three participants uses only one,
/// because it can take a minute.
const KEYS: usize = 3;

/// A baseline key, used by calling the FROST or ECDSA library directly.
enum Bare {
    Frost(bare_frost::Parties),
    Ecdsa(Vec<dkls23_secp256k1::Party>),
}

impl Bare {
    fn make(kind: Kind, (threshold, participants): Size) -> Self {
        match kind {
            Kind::Frost => Self::Frost(bare_frost::Parties::make(threshold, participants)),
            Kind::Ecdsa => Self::Ecdsa(bare_ecdsa::make(threshold, participants).unwrap()),
        }
    }

    fn sign(&self, (threshold, _): Size, number: u8) {
        match self {
            Self::Frost(parties) => parties.sign(&[number; 32]),
            Self::Ecdsa(parties) => {
                bare_ecdsa::sign(parties, threshold, number, [number; 32]).unwrap();
            }
        }
    }

    fn refresh(&self) {
        match self {
            Self::Frost(parties) => drop(parties.refresh()),
            Self::Ecdsa(parties) => drop(bare_ecdsa::refresh(parties).unwrap()),
        }
    }
}

/// Prints our cost of an operation next to the bare library's.
fn print_result(subject: &str, what: &str, ours: Cost, bare: Cost) {
    println!(
        "{subject} {what}: {} = {} bare ({}); processor: signers {} + coordinator {} = {} bare ({})",
        ms(ours.wall),
        times(ours.wall, bare.wall),
        ms(bare.wall),
        ms(ours.theirs),
        ms(ours.own),
        times(ours.cpu(), bare.cpu()),
        ms(bare.cpu()),
    );
}

/// Measures `run`, minus the cost of building checkpoints, which is the work of the log and the
/// external witnesses.
fn without_checkpoints(cluster: &mut Cluster, run: impl FnOnce(&mut Cluster)) -> Cost {
    cluster.take_checkpoint_cost();
    let ids = cluster.process_ids();
    let whole = cost(&ids, || run(cluster)).0;
    whole - cluster.take_checkpoint_cost()
}

/// Benchmarks one protocol and key size, with the signers' files under `disk`, labeled `name`.
pub(crate) fn measure(kind: Kind, size: Size, name: &str, disk: &Path) {
    let root = directory(disk);
    let mut cluster = Cluster::start(root.path(), size.1, Placement::Processes, clock());
    let subject = format!("{} {} of {}, {name}", kind.name(), size.0, size.1);
    let ids = cluster.process_ids();

    let keys = if kind == Kind::Ecdsa && size.1 > 3 { 1 } else { KEYS };
    let mut ours = Costs::default();
    let mut bare = Costs::default();
    let mut made = Vec::new();
    for _ in 0..keys {
        let key = cluster.request_key(kind, size);
        ours.push(without_checkpoints(&mut cluster, |cluster| cluster.create_key(key)));
        let (cost, parties) = cost(&[], || Bare::make(kind, size));
        bare.push(cost);
        made.push((key, parties));
    }
    print_result(&subject, "DKG", ours.median(), bare.median());
    let (key, parties) = made.pop().unwrap();

    let wallet = cluster.create_wallet(kind, key, size);
    let (mut ours, mut bare, mut readings) = Default::default();
    let count = SIGNATURES[usize::from(kind == Kind::Ecdsa)];
    for number in 0..=u8::try_from(count).unwrap() {
        let request = cluster.pay(&wallet);
        let requests = cluster.updates();
        let reading = cost(&ids, || cluster.send_to_all(requests)).0;
        let (signing, signed) = cost(&ids, || cluster.sign(&wallet, request.intent.transfer));
        let alone = cost(&[], || parties.sign(size, number)).0;
        cluster.confirm_withdrawal(&wallet, &request, signed);
        // The first signature is a warm-up: it decrypts the shares and fills caches.
        if number > 0 {
            Costs::push(&mut ours, signing);
            Costs::push(&mut bare, alone);
            Costs::push(&mut readings, reading);
        }
    }
    print_result(&subject, "signature", ours.median(), bare.median());
    print_result(&subject, "reading its payment", readings.median(), bare.median());

    let mut ours = Costs::default();
    let mut bare = Costs::default();
    for _ in 0..keys {
        let epoch = cluster.request_refresh(key);
        ours.push(without_checkpoints(&mut cluster, |cluster| cluster.refresh(key, epoch)));
        bare.push(cost(&[], || parties.refresh()).0);
    }
    print_result(&subject, "refresh", ours.median(), bare.median());
}
