//! Writes the log on which most tests of the audit tool work. It belongs to a small custody house with an
//! Ethereum and a Litecoin wallet. A real network would accept its keys, addresses and signed payment,
//! because the tool looks into them. The keys come from fixed seeds and are used nowhere else.

use crate::world::{ETH, Facts, LTC, MAKER, Side, World, question, transfer};
use bitcoin::key::{Keypair, TapTweak as _};
use bitcoin::secp256k1::{Message, Scalar, Secp256k1, SecretKey};
use k256::ecdsa::{Signature, SigningKey, hazmat::SignPrimitive, signature::hazmat::PrehashSigner};
use std::path::{Path, PathBuf};
use std::process::Command as Process;
use std::sync::Arc;
use strongroom_chains::{
    SignedTx, SigningPayload, address_of,
    ethereum::{self, Chain, Gas, MIN_GAS, UnsignedTx},
    frost::{GroupKey, KeyPath},
    spend_proof::payload,
};
use strongroom_domain::{
    Bytes, Command, Intent, Network, ProposalId, Recorded, key::Protocol, proposal::Subject,
    statement::Answer, transfer::AttemptSigned,
};
use strongroom_eventlog::{
    Digest, Entry, Head, Payload, Position,
    export::{Pair, Reader, Writer},
    leaf_hash,
};
use strongroom_store::{Options, PostgresLog, SqliteAudit, SqliteLog};
use strongroom_store_testkit::BlockingAudit as _;
use uuid::Uuid;

/// The seed of the Ethereum wallet's key.
pub(crate) const ETH_SEED: u8 = 7;
/// The seed of a key that the house doesn't have. Its Ethereum payments go there.
pub(crate) const STRANGER_SEED: u8 = 8;
/// The seed of the Litecoin wallet's key.
const LTC_SEED: u8 = 9;

pub(crate) fn secret(seed: u8) -> SigningKey {
    SigningKey::from_bytes(&[seed; 32].into()).unwrap()
}

pub(crate) fn public(key: &SigningKey) -> [u8; 33] {
    key.verifying_key().to_encoded_point(true).as_bytes().try_into().unwrap()
}

pub(crate) fn eth<const SEED: u8, const OTHER: u8>() -> Facts {
    let address = |seed| address_of(Network::ETHEREUM_DEV, &public(&secret(seed))).unwrap();
    Facts {
        public_key: Bytes(public(&secret(SEED)).to_vec()),
        deposit: address(SEED),
        change: address(SEED),
        destination: address(OTHER),
        prove: |text| {
            let payload = payload(Protocol::Pkcs11Secp256k1, 1, text);
            Bytes(sign_low_s(&secret(SEED), &payload.hash().unwrap()).to_bytes().to_vec())
        },
    }
}

fn ltc() -> Facts {
    let network = Network::LITECOIN_REGTEST;
    let key = public(&secret(LTC_SEED));
    let child = |change| {
        let path = KeyPath { change, index: 0 };
        let child = GroupKey::from_bytes(&key).unwrap().child(path).unwrap();
        address_of(network, &child.to_bytes()).unwrap()
    };
    let destination = address_of(network, &public(&secret(10))).unwrap();
    Facts {
        public_key: Bytes(key.to_vec()),
        deposit: child(0),
        change: child(1),
        destination,
        prove: |text| {
            let payload = payload(Protocol::FrostSecp256k1Tr, 1, text);
            Bytes(sign(LTC, &payload).to_vec())
        },
    }
}

/// Signs with the key of a wallet.
pub(crate) fn sign(side: Side, payload: &SigningPayload) -> [u8; 64] {
    let hash = payload.hash().unwrap();
    if side == ETH {
        return sign_low_s(&secret(ETH_SEED), &hash).to_bytes().into();
    }
    let group = GroupKey::from_bytes(&public(&secret(LTC_SEED))).unwrap();
    let offset = group.child(payload.path.unwrap()).unwrap().offset();
    let own = SecretKey::from_slice(&secret(LTC_SEED).to_bytes()).unwrap();
    let own = own.add_tweak(&Scalar::from_be_bytes(offset).unwrap()).unwrap();
    let secp = Secp256k1::new();
    let pair = Keypair::from_secret_key(&secp, &own).tap_tweak(&secp, None).to_keypair();
    secp.sign_schnorr_no_aux_rand(&Message::from_digest(hash), &pair).serialize()
}

/// A signature with a low s value. Others are refused.
pub(crate) fn sign_low_s(key: &SigningKey, digest: &[u8; 32]) -> Signature {
    let signature: Signature = key.sign_prehash(digest).unwrap();
    signature.normalize_s().unwrap_or(signature)
}

/// The most that a transaction of [`unsigned`] can cost: 21,000 gas at 2 gwei, in wei.
pub(crate) const HIGHEST_COST: u128 = 42_000_000_000_000;

pub(crate) fn unsigned(intent: &Intent, account_nonce: u64) -> UnsignedTx {
    let limit = MIN_GAS;
    let max_fee = 2_000_000_000;
    let max_priority_fee = 1_000_000_000;
    let gas = Gas { limit, max_fee, max_priority_fee };
    let chain = Chain::of(Network::ETHEREUM_DEV).unwrap();
    ethereum::build(chain, intent, account_nonce, gas).unwrap()
}

/// Signs with the key of this seed. Only with [`ETH_SEED`], the wallet's key signs.
pub(crate) fn signed(unsigned: &UnsignedTx, seed: u8) -> SignedTx {
    let key = secret(seed);
    let signature = sign_low_s(&key, &unsigned.signing_hash());
    unsigned.assemble(&public(&key), &signature.to_bytes().into()).unwrap()
}

/// Like [`signed`], but with a chosen signing nonce.
pub(crate) fn signed_with(unsigned: &UnsignedTx, seed: u8, nonce: u64) -> SignedTx {
    let key = secret(seed);
    let digest = unsigned.signing_hash();
    let nonce = k256::Scalar::from(nonce);
    let (signature, _) = key.as_nonzero_scalar().try_sign_prehashed(nonce, &digest.into()).unwrap();
    let signature = signature.normalize_s().unwrap_or(signature);
    unsigned.assemble(&public(&key), &signature.to_bytes().into()).unwrap()
}

/// A custody house with a new log in this file.
pub(crate) fn house(path: &Path) -> World {
    house_with(path, eth::<ETH_SEED, STRANGER_SEED>())
}

/// Like [`house`], with this wallet on Ethereum.
pub(crate) fn house_with(path: &Path, eth: Facts) -> World {
    let log = SqliteLog::open(path).unwrap();
    World::new(Arc::new(log), ltc(), eth)
}

/// Like [`house`], on PostgreSQL.
pub(crate) async fn house_at(url: &str) -> World {
    let log = PostgresLog::open(url, &Options::default()).await.unwrap();
    World::new(Arc::new(log), ltc(), eth::<ETH_SEED, STRANGER_SEED>())
}

/// Half an ether, in wei.
pub(crate) const HALF: u128 = 500_000_000_000_000_000;

/// Founds the house and lets it work. Afterwards transfer 1 is confirmed, and transfer 2 waits for its quorum.
pub(crate) async fn live(world: &mut World) {
    world.found().await;
    world.furnish().await;
    world.see(ETH, 1, 2 * HALF).await.unwrap();
    world.credit(ETH, 1).await.unwrap();
    world.see(LTC, 2, 700_000).await.unwrap();
    world.credit(LTC, 2).await.unwrap();
    let intent = world.intent(ETH, 1, HALF, 100_000_000_000_000);
    world.request(intent.clone(), 1).await.unwrap();
    world.answer(question(1), 0, Answer::Approve).await.unwrap();
    world.answer(question(1), 2, Answer::Approve).await.unwrap();
    pay(world, &intent, ETH_SEED).await;
    let intent = world.intent(LTC, 2, 5_000, 100);
    world.request(intent, 2).await.unwrap();
    world.answer(question(2), 1, Answer::Approve).await.unwrap();
}

/// Takes transfer 1 from its approval to its end, signed by the key of this seed.
pub(crate) async fn pay(world: &mut World, intent: &Intent, seed: u8) {
    let unsigned = unsigned(intent, 0);
    world.authorise(1, 1, unsigned.to_bytes(), HIGHEST_COST).await.unwrap();
    let SignedTx { raw, id } = signed(&unsigned, seed);
    let signed = AttemptSigned { attempt: 1, raw, transaction: id };
    world.act(Command::RecordSigned { transfer: transfer(1), signed }).await.unwrap();
    world.act(Command::RecordBroadcast { transfer: transfer(1), attempt: 1 }).await.unwrap();
    world.confirm(1, HALF, 40_000_000_000_000, 0).await.unwrap();
}

/// The board agrees to a change.
pub(crate) async fn agree(world: &mut World, subject: Subject) -> ProposalId {
    let proposal =
        ProposalId(Uuid::from_u128(0xb000 + u128::from(world.state.head.position.get())));
    let expires_at = world.now().plus_seconds(600);
    world.act(Command::Propose { proposal, subject, maker: MAKER, expires_at }).await.unwrap();
    for approver in 0..2 {
        world.answer(proposal, approver, Answer::Approve).await.unwrap();
    }
    proposal
}

/// A closed log file with a complete log, in a temporary folder.
pub(crate) struct Book {
    pub(crate) directory: tempfile::TempDir,
    pub(crate) log: PathBuf,
}

impl Book {
    pub(crate) async fn written() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("log.db");
        live(&mut house(&log)).await;
        Self { directory, log }
    }

    /// Like [`Self::written`], and the last entry books 300 of the client's LTC to another client.
    pub(crate) async fn with_booking() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("log.db");
        let mut world = house(&log);
        live(&mut world).await;
        let other = world.open_for_another_client(1).await;
        world.book("trades", &[(LTC.account(), 300)], &[(other, 300)]).await;
        Self { directory, log }
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn pairs(&self) -> Vec<Pair> {
        let mut bytes = Vec::new();
        SqliteAudit::open_read_only(&self.log).unwrap().export(&mut bytes).unwrap();
        read(&bytes)
    }

    /// Verifies an export of these entries with the program, and pins the right genesis and head.
    pub(crate) fn judged(&self, pairs: &[Pair]) -> (i32, String) {
        let file = self.file("tampered.jsonl");
        std::fs::write(&file, bytes(pairs)).unwrap();
        let right = self.pairs();
        let genesis = leaf_hash(&right[0].entry).to_string();
        let head = head(&right);
        let head = format!("{}:{}", head.position, head.leaf);
        let file = file.to_str().unwrap();
        run(&["verify", file, "--genesis", &genesis, "--expect-head", &head])
    }

    /// Like [`Self::judged`], but pins nothing.
    pub(crate) fn judged_unpinned(&self, pairs: &[Pair]) -> (i32, String) {
        let file = self.file("tampered.jsonl");
        std::fs::write(&file, bytes(pairs)).unwrap();
        run(&["verify", file.to_str().unwrap()])
    }
}

pub(crate) fn read(bytes: &[u8]) -> Vec<Pair> {
    Reader::new(bytes).map(Result::unwrap).collect()
}

pub(crate) fn bytes(pairs: &[Pair]) -> Vec<u8> {
    let mut writer = Writer::new(Vec::new());
    for pair in pairs {
        writer.write(&pair.entry, &pair.payload).unwrap();
    }
    writer.finish().unwrap()
}

pub(crate) fn head(pairs: &[Pair]) -> Head {
    let position = Position::new(u64::try_from(pairs.len()).unwrap()).unwrap();
    Head { position, leaf: leaf_hash(&pairs.last().unwrap().entry) }
}

/// Forges a log: changes all hashes, positions and times so that they fit.
pub(crate) fn rechained(pairs: &[Pair]) -> Vec<Pair> {
    let mut prev = Digest::ZERO;
    let mut position = Position::START;
    let mut time = None;
    let again = |pair: &Pair| {
        let mut entry = Entry::parse(&pair.entry).unwrap();
        position = position.next().unwrap();
        (entry.position, entry.prev) = (position, prev);
        entry.time = time.map_or(entry.time, |before| entry.time.max(before));
        time = Some(entry.time);
        entry.payload_root = Payload::parse(&pair.payload).unwrap().root();
        let bytes = entry.encode().unwrap();
        prev = leaf_hash(&bytes);
        Pair { entry: bytes, payload: pair.payload.clone() }
    };
    pairs.iter().map(again).collect()
}

/// The index of the first entry with an event of this type.
pub(crate) fn find(pairs: &[Pair], kind: &str) -> usize {
    let has_event = |pair| recorded(pair).events.iter().any(|(_, event)| event.kind() == kind);
    pairs.iter().position(has_event).unwrap()
}

pub(crate) fn recorded(pair: &Pair) -> Recorded {
    let entry = Entry::parse(&pair.entry).unwrap();
    Recorded::read(&entry.borrow(), leaf_hash(&pair.entry), &pair.payload).unwrap()
}

/// The entry with another text in its payload, and the root of that.
pub(crate) fn reworded(pair: &Pair, from: &str, to: &str) -> Pair {
    let before = str::from_utf8(&pair.payload).unwrap();
    assert!(before.contains(from), "{before}");
    let payload = before.replace(from, to).into_bytes();
    let mut entry = Entry::parse(&pair.entry).unwrap();
    entry.payload_root = Payload::parse(&payload).unwrap().root();
    Pair { entry: entry.encode().unwrap(), payload }
}

/// Runs the program, and returns its exit code and output.
pub(crate) fn run(arguments: &[&str]) -> (i32, String) {
    let mut program = Process::new(crate::PROGRAM);
    let done = program.args(arguments).output().unwrap();
    let mut output = String::from_utf8(done.stdout).unwrap();
    output.push_str(&String::from_utf8(done.stderr).unwrap());
    (done.status.code().unwrap(), output)
}
