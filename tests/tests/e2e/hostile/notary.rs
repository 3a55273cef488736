//! The keys of the log and of the outside witnesses, which together can cosign any checkpoint. No
//! signer's key is among them. There are more outside witnesses than signers, so tests can make
//! checkpoints that count without asking signers.

use ed25519_dalek::SigningKey;
use rand::RngCore as _;
use std::sync::Mutex;
use std::time::SystemTime;
use strongroom_domain::charter::{OutsideWitness, WitnessAlgorithm, Witnessing};
use strongroom_domain::protocol::{LogEntry, Order};
use strongroom_domain::{Bytes, LogId};
use strongroom_eventlog::tree::{consistency_tiles, prove_consistency};
use strongroom_eventlog::witness::{AddCheckpoint, accept};
use strongroom_eventlog::{
    Digest, Frontier, KeyName, LogKeys, Note, SignedCheckpoint, Tile, Tiles, Timestamp, TreeHead,
    WitnessKey, leaf_hash,
};
use uuid::Uuid;

pub(super) struct Notary {
    pub(super) log: LogId,
    /// Of the log's two keys: Ed25519 and ML-DSA-44.
    seeds: ([u8; 32], [u8; 32]),
    /// Enough witnesses for every key without cosignatures of signers.
    pub(super) outside: Vec<WitnessKey>,
    /// The last checkpoint that [`Self::counting`] made, with the last leaf of its log.
    newest: Mutex<Option<(Digest, String)>>,
}

fn seed() -> [u8; 32] {
    let mut seed = [0; 32];
    rand::rngs::OsRng.fill_bytes(&mut seed);
    seed
}

/// A time slightly in the future, which signers still accept. It can't prove that an entry is old.
fn at() -> Timestamp {
    Timestamp::from(SystemTime::now()).plus_seconds(30)
}

fn leaves(entries: &[LogEntry]) -> Vec<Digest> {
    entries.iter().map(|line| leaf_hash(line.entry.as_bytes())).collect()
}

impl Notary {
    pub(super) fn new(signers: usize) -> Self {
        let key = |number: usize| {
            let name = KeyName::new(&format!("outside-{number}")).unwrap();
            WitnessKey::ed25519(name, &seed()).unwrap()
        };
        Self {
            log: LogId(Uuid::now_v7()),
            seeds: (seed(), seed()),
            outside: (0..=2 * signers).map(key).collect(),
            newest: Mutex::default(),
        }
    }

    /// The log's keys. Each resumption gives the log a new name.
    fn keys(&self, resumptions: u32) -> LogKeys {
        let origin = match resumptions {
            0 => format!("strongroom/{}", self.log),
            number => format!("strongroom/{}/{number}", self.log),
        };
        LogKeys::from_seeds(&KeyName::new(&origin).unwrap(), &self.seeds.0, &self.seeds.1).unwrap()
    }

    /// The keys for the charter: Ed25519 and ML-DSA-44.
    pub(super) fn log_keys(&self) -> (Bytes, Bytes) {
        let ed25519 = SigningKey::from_bytes(&self.seeds.0).verifying_key().to_bytes();
        let verifier = self.keys(0).verifier();
        (Bytes(ed25519.to_vec()), Bytes(verifier.keys()[1].bytes().to_vec()))
    }

    pub(super) fn witnessing(&self) -> Witnessing {
        let outside = |key: &WitnessKey| OutsideWitness {
            name: key.verifier().name().to_string(),
            algorithm: WitnessAlgorithm::Ed25519,
            key: Bytes(key.verifier().bytes().to_vec()),
        };
        Witnessing { max_age_s: 600, outside: self.outside.iter().map(outside).collect() }
    }

    pub(super) fn signed(&self, entries: &[LogEntry], resumptions: u32) -> SignedCheckpoint {
        let mut frontier = Frontier::new();
        for leaf in leaves(entries) {
            frontier.push(leaf, |_, _, _| {});
        }
        self.keys(resumptions).sign(frontier.head(), at()).unwrap()
    }

    /// The checkpoint with cosignatures of all outside witnesses. Every signer gets it in every round, so it's signed
    /// only once for each log.
    pub(super) fn counting(&self, entries: &[LogEntry], resumptions: u32) -> String {
        let last = leaf_hash(entries[entries.len() - 1].entry.as_bytes());
        let mut newest = self.newest.lock().unwrap();
        if let Some((_, checkpoint)) = newest.as_ref().filter(|(leaf, _)| *leaf == last) {
            return checkpoint.clone();
        }
        let checkpoint = self.witnessed(entries, resumptions, 0..self.outside.len()).to_string();
        *newest = Some((last, checkpoint.clone()));
        checkpoint
    }

    /// The checkpoint with cosignatures of these outside witnesses.
    pub(super) fn witnessed(
        &self,
        entries: &[LogEntry],
        resumptions: u32,
        witnesses: std::ops::Range<usize>,
    ) -> Note {
        self.witnessed_at(entries, resumptions, witnesses, at())
    }

    /// The same, cosigned at this time by the witnesses' clocks.
    pub(super) fn witnessed_at(
        &self,
        entries: &[LogEntry],
        resumptions: u32,
        witnesses: std::ops::Range<usize>,
        at: Timestamp,
    ) -> Note {
        let checkpoint = self.signed(entries, resumptions);
        let mut note = checkpoint.note().clone();
        let request = AddCheckpoint { old: 0, proof: Vec::new(), checkpoint: note.clone() };
        let accepted = accept(None, &self.keys(resumptions).verifier(), &request).unwrap();
        for key in &self.outside[witnesses] {
            note.add(key.cosign(&accepted, at).unwrap()).unwrap();
        }
        note
    }

    /// An order to cosign the log's checkpoint, with a correct consistency proof from `old`.
    pub(super) fn cosign(&self, entries: &[LogEntry], resumptions: u32, old: u64) -> Order {
        let leaves = leaves(entries);
        let size = u64::try_from(leaves.len()).unwrap();
        let tiles = consistency_tiles(old, size).into_iter();
        let tiles: Tiles = tiles.map(|tile| (tile, hashes(tile, &leaves))).collect();
        Order::Cosign {
            old,
            proof: prove_consistency(old, size, &tiles).unwrap(),
            checkpoint: self.signed(entries, resumptions).note().to_string(),
        }
    }
}

/// The hashes of a tile, each over all leaves below it.
fn hashes(tile: Tile, leaves: &[Digest]) -> Vec<Digest> {
    let below = 256_usize.pow(u32::from(tile.level));
    let first = usize::try_from(tile.index).unwrap() * 256;
    let root_of = |number: usize| {
        let mut frontier = Frontier::new();
        for leaf in &leaves[(first + number) * below..][..below] {
            frontier.push(*leaf, |_, _, _| {});
        }
        let TreeHead { root, .. } = frontier.head();
        root
    };
    (0..usize::from(tile.width)).map(root_of).collect()
}
