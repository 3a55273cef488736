//! An institution whose signers confirm keys but never sign a transaction.

use crate::founding::{self, sign};
use crate::house::{Desk, House, clock, signing_key};
use ed25519_dalek::SigningKey;
use std::collections::BTreeMap;
use std::sync::Arc;
use strongroom_chains::address_of;
use strongroom_commands::Bus;
use strongroom_commands::checkpoints::{
    Board, CheckpointKeeper, CheckpointParts, CheckpointSigner, Checkpoints, Settings,
};
use strongroom_commands::signers::{HeadSigner, Signers};
use strongroom_commands::worker::Worker;
use strongroom_domain::key::{Confirmed, Protocol, RoundPublished};
use strongroom_domain::{
    Address, Bytes, Command, FundsModel, KeyId, Network, SignatureKind, SignerId, statement,
};
use strongroom_store_testkit::MemoryLog;
use strongroom_transport::TlsKey;
use uuid::Uuid;

/// The generator of secp256k1 and its double. Everybody knows their private keys.
pub(crate) const POINTS: [&str; 2] = [
    "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798",
    "02c6047f9441ed7d6d3045406e95c07cd85c778e4b8cef3ca7abac09b95c709ee5",
];

pub(crate) fn point(which: usize) -> [u8; 33] {
    hex::decode(POINTS[which]).unwrap().try_into().unwrap()
}

/// The destination of transfers, which belongs to somebody else.
pub(crate) fn payee(network: Network) -> Address {
    address_of(network, &point(1)).unwrap()
}

pub(crate) struct Institution {
    pub(crate) house: House,
    signers: Vec<(SignerId, SigningKey)>,
}

impl Institution {
    pub(crate) async fn found() -> Self {
        Self::found_on(Bus::open(Arc::new(MemoryLog::default()), clock).await.unwrap()).await
    }

    /// Founds it on an empty log.
    pub(crate) async fn found_on(bus: Bus) -> Self {
        let mut signers = Vec::new();
        let mut enrolments = Vec::new();
        for _ in 0..2 {
            let key = signing_key();
            let id = SignerId(Uuid::now_v7());
            enrolments.push(founding::signer(id, &key));
            signers.push((id, key));
        }
        let networks =
            [Network::LITECOIN_REGTEST, Network::BITCOIN_CASH_REGTEST, Network::ETHEREUM_DEV];
        let payees: BTreeMap<_, _> =
            networks.into_iter().map(|network| (network, payee(network))).collect();
        let house = House::found(bus, enrolments, payees).await;
        Self { house, signers }
    }

    /// A key that its holders confirmed. Its public package is empty, because nothing is signed.
    async fn key(&self, protocol: Protocol) -> KeyId {
        let participants = self.holders(protocol);
        let holders = &self.signers[..participants.len()];
        let key = self.house.ceremony(protocol, participants).await;
        if holders.len() > 1 {
            for (signer, _) in holders {
                let signer = *signer;
                let package = Bytes(vec![1]);
                let published = RoundPublished { signer, epoch: 1, round: 1, package };
                self.house.run(Command::PublishRound { key, published }).await;
            }
        }
        let public_key = Bytes(point(0).to_vec());
        let public_package = Bytes::default();
        for (signer, identity) in holders {
            let signer = *signer;
            let log = self.house.log;
            let text = statement::confirmation(log, key, signer, &public_key, &public_package);
            let signature = sign(identity, &text);
            let public_key = public_key.clone();
            let public_package = public_package.clone();
            let confirmed = Confirmed { signer, public_key, public_package, signature };
            self.house.run(Command::ConfirmKey { key, confirmed }).await;
        }
        self.house.run(founding::prove(key)).await;
        key
    }

    /// A wallet with funds: a UTXO for each amount, or the sum of them.
    pub(crate) async fn funded(&self, network: Network, amounts: &[u128]) -> Desk {
        let protocol = match network.signs() {
            SignatureKind::Taproot => Protocol::FrostSecp256k1Tr,
            SignatureKind::Ecdsa => Protocol::Pkcs11Secp256k1,
            SignatureKind::Ed25519 => Protocol::Pkcs11Ed25519,
        };
        let key = self.key(protocol).await;
        let desk = self.house.desk(network, key).await;
        for (number, amount) in (1_u8..).zip(amounts) {
            let transaction = hex::encode([number; 32]);
            let place = match network.funds() {
                FundsModel::Outputs => format!("{transaction}:0"),
                FundsModel::Plain | FundsModel::Expiring | FundsModel::Pooled => {
                    unreachable!("no test runs there")
                }
                FundsModel::Nonces => transaction,
            };
            self.house.deposit(&desk, place, *amount).await;
        }
        desk
    }

    /// The holders of every key, in order.
    pub(crate) fn holders(&self, protocol: Protocol) -> Vec<SignerId> {
        let count = if protocol == Protocol::FrostSecp256k1Tr { 2 } else { 1 };
        self.signers.iter().take(count).map(|(id, _)| *id).collect()
    }
}

/// The key with which the server connects to signers.
pub(crate) fn server_key() -> TlsKey {
    TlsKey::from_seed(&[7; 32])
}

/// No checkpoint is signed or cosigned, because transfers wait before they need one.
struct Nobody;

impl CheckpointSigner for Nobody {
    fn sign(
        &self,
        _: &strongroom_eventlog::LogVerifier,
        _: strongroom_eventlog::TreeHead,
    ) -> Result<String, String> {
        Err("nobody has the log's keys".to_owned())
    }
}

impl HeadSigner for Nobody {
    fn sign_head(&self, _: &Bytes, _: &str) -> Result<Bytes, String> {
        Err("nobody has the log's keys".to_owned())
    }
}

impl CheckpointKeeper for Nobody {
    fn keep(&self, _: &str) -> Result<(), String> {
        Ok(())
    }

    fn keep_earlier(&self, _: &[&str]) -> Result<(), String> {
        Ok(())
    }
}

/// Connections to no signers.
pub(crate) fn unreachable_signers(bus: &Bus) -> (Signers, Checkpoints) {
    let board = Board::new(None);
    let head_signer: Arc<dyn HeadSigner> = Arc::new(Nobody);
    let signers = Signers::start(bus, &server_key(), Vec::new(), &board, &head_signer);
    let parts = CheckpointParts {
        bus: bus.clone(),
        board,
        witnesses: signers.witnesses(bus),
        signer: Arc::new(Nobody),
        keeper: Arc::new(Nobody),
        settings: Settings::default(),
    };
    (signers, Checkpoints::start(parts, &mut Worker::new(bus)))
}
