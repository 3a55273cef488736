//! Real signers with real keys, and the honest log that made them. No server runs. Tests write the log themselves with
//! [`Forge`], and send the signers each order, as whoever has stolen the server could. Afterwards they make an honest
//! payment, to show that the signers still work.

use std::path::Path;

use strongroom_chains::{SignedTx, TransferContext};
use strongroom_domain::{
    AccountId, AddressPath, ClientId, Command, FundsModel, KeyId, Network, ProposalId, SignerId,
    Timestamp, TransferId, WalletId,
    charter::Enrolment,
    key::{CeremonyPlan, Custody as Kept, Protocol},
    protocol::{LogEntry, Reply},
    transfer::AttemptSigned,
    wallet::{AddressDerived, Tier},
};
use strongroom_transport::TlsKey;
use uuid::Uuid;

use super::{
    catalogue::answers,
    forge::{Forge, strange_address},
    link::Link,
    offline::OfflineMachine,
    proofs::proves,
    signers::{ConnectedSigner, server_identity},
    transactions::{CHANGE, Custody, DEPOSIT},
};

/// The index of the signer with the HSM.
pub(super) const HSM: usize = 3;
/// The index of the signer without a network.
pub(super) const OFFLINE: usize = 4;

pub(super) struct World {
    /// Those with a network.
    pub(super) signers: Vec<ConnectedSigner>,
    offline: OfflineMachine,
    /// The signers that hold the keys of multisig wallets.
    pub(super) cosigners: [usize; 2],
    pub(super) identity: TlsKey,
    pub(super) forge: Forge,
    /// Pays after each case that is tried with another key.
    pub(super) payer: Option<Custody>,
}

impl World {
    /// Creates a log whose first entry has the time `time`, and starts every signer with it.
    pub(super) fn found(root: &Path, time: Timestamp) -> Self {
        let root = root.canonicalize().unwrap();
        let identity = server_identity();
        let mut signers: Vec<_> =
            (1..=OFFLINE).map(|number| ConnectedSigner::init(&root, number)).collect();
        let offline = OfflineMachine::init();
        let enrolled = signers.iter().map(|signer| &signer.enrolment).chain([&offline.enrolment]);
        let mut forge = Forge::found(enrolled.cloned().collect(), time);
        for signer in &mut signers {
            signer.pin(forge.genesis(), &identity);
            signer.start();
        }
        for signer in &signers {
            forge.identities.insert(signer.enrolment.id, std::sync::Arc::clone(&signer.identity));
        }
        Self { signers, offline, cosigners: [0, 1], identity, forge, payer: None }
    }

    pub(super) fn link(&self, signer: usize) -> Link {
        if signer == OFFLINE {
            return Link::visit(self.offline.unlock(&self.forge));
        }
        self.signers[signer].link(&self.identity)
    }

    pub(super) fn id(&self, signer: usize) -> SignerId {
        if signer == OFFLINE {
            return self.offline.enrolment.id;
        }
        self.signers[signer].enrolment.id
    }

    /// The index of this signer.
    pub(super) fn index(&self, id: SignerId) -> usize {
        (0..=OFFLINE).find(|signer| self.id(*signer) == id).unwrap()
    }

    pub(super) fn enrolments(&self) -> Vec<Enrolment> {
        self.signers.iter().map(|signer| signer.enrolment.clone()).collect()
    }

    /// A connection to a signer that has the whole honest log and a checkpoint with enough
    /// cosignatures.
    pub(super) fn reader(&self, signer: usize) -> Link {
        let mut link = self.link(signer);
        let head = link.head();
        link.follow(self.forge.after(head.position));
        assert_eq!(link.head(), self.forge.head());
        link.cover(&self.forge);
        link
    }

    /// Kills a signer and starts it again. An offline one is off between visits.
    pub(super) fn restart(&mut self, signer: usize) {
        if signer == OFFLINE {
            return;
        }
        self.signers[signer].kill();
        self.signers[signer].start();
    }

    /// Sends false entries to the first signer, and brings them to the offline one on a medium. Both must answer as
    /// the catalogue says. The first one starts again afterwards, because a false entry can stop a signer.
    #[track_caller]
    pub(super) fn lied_to(&mut self, case: &str, entries: &[LogEntry]) {
        for signer in [OFFLINE, 0] {
            answers(case, &self.reader(signer).push(entries));
            self.restart(signer);
        }
    }

    /// Requests a key of these signers, and approves it if `approve`.
    pub(super) fn request_key(
        &mut self,
        protocol: Protocol,
        holders: &[usize],
        approve: bool,
    ) -> KeyId {
        let key = KeyId(Uuid::now_v7());
        let proposal = ProposalId(Uuid::now_v7());
        let participants = holders.iter().map(|signer| self.id(*signer)).collect();
        let threshold = if holders.len() == 1 { 1 } else { 2 };
        let plan = CeremonyPlan { key, protocol, threshold, participants };
        let expires_at = self.forge.time.plus_seconds(86_400);
        let maker = self.forge.people.maker;
        let cosigners = Vec::new();
        self.forge.run(Command::RequestKey { proposal, plan, cosigners, maker, expires_at });
        if approve {
            self.forge.agree(proposal);
        }
        key
    }

    fn make_key(&mut self, protocol: Protocol, holders: &[usize]) -> KeyId {
        match protocol.custody() {
            Kept::Cosigners => panic!("a multisig key names its cosigners"),
            Kept::Shares => self.make_in_rounds(protocol, holders),
            Kept::Whole => {
                if holders == [HSM] {
                    self.signers[HSM].move_to_process();
                }
                let key = self.request_key(protocol, holders, true);
                match self.reader(holders[0]).begin(key) {
                    Reply::Confirmed { confirmed } => {
                        self.forge.run(Command::ConfirmKey { key, confirmed });
                    }
                    other => panic!("{other:?}"),
                }
                key
            }
        }
    }

    /// Creates a key, a wallet, an account and a funded address.
    pub(super) fn custody(&mut self, network: Network) -> Custody {
        let (protocol, holders, signers) = match network.funds() {
            FundsModel::Outputs => (Protocol::FrostSecp256k1Tr, vec![0, 1, 2], vec![0, 1]),
            FundsModel::Plain | FundsModel::Expiring | FundsModel::Pooled => {
                unreachable!("no test runs there")
            }
            FundsModel::Nonces => (Protocol::Pkcs11Secp256k1, vec![HSM], vec![HSM]),
        };
        self.custody_of(network, protocol, &holders, &signers)
    }

    /// Like [`Self::custody`], with a key of this protocol.
    pub(super) fn custody_of(
        &mut self,
        network: Network,
        protocol: Protocol,
        holders: &[usize],
        signers: &[usize],
    ) -> Custody {
        let key = self.make_key(protocol, holders);
        proves(self, key);
        self.wallet_of(key, network, signers)
    }

    /// Creates a wallet, an account and a funded address for a key that counts as proven in the
    /// log.
    pub(super) fn wallet_of(&mut self, key: KeyId, network: Network, signers: &[usize]) -> Custody {
        let signers = signers.iter().copied().map(|signer| self.id(signer)).collect();
        let wallet = WalletId(Uuid::now_v7());
        let account = AccountId(Uuid::now_v7());
        let forge = &mut self.forge;
        let maker = forge.people.maker;
        forge.run(Command::CreateWallet { wallet, network, key, tier: Tier::Hot, person: maker });
        let client = ClientId(Uuid::now_v7());
        let asset = network.native_asset();
        forge.run(Command::OpenAccount { account, client, asset, person: maker });
        let active = forge.state.keys[&key].active().unwrap();
        let mut custody = Custody {
            network,
            key,
            wallet,
            account,
            deposit: strange_address(network),
            public_key: active.public_key.array().unwrap(),
            package: active.public_package.clone(),
            signers,
        };
        custody.deposit = custody.address(DEPOSIT);
        let mut derive = |path: AddressPath, account| {
            let derived = AddressDerived { address: custody.address(path), path, account };
            forge.run(Command::DeriveAddress { wallet, derived });
        };
        derive(DEPOSIT, Some(account));
        if network.funds() == FundsModel::Outputs {
            derive(CHANGE, None);
        }
        custody.fund(&mut self.forge);
        custody
    }

    /// Makes an honest payment if there is a payer.
    #[track_caller]
    pub(super) fn goes_on(&mut self) {
        if let Some(payer) = self.payer.clone() {
            self.pays(&payer);
        }
    }

    /// Adds verified signatures to a transfer's current attempt.
    #[track_caller]
    pub(super) fn assemble(&self, transfer: TransferId, signatures: &[[u8; 64]]) -> SignedTx {
        let case = TransferContext::of(&self.forge.state, transfer).unwrap();
        case.assemble(signatures).unwrap()
    }

    /// Makes an honest payment. All its signers must sign, and the signatures are verified.
    #[track_caller]
    pub(super) fn pays(&mut self, custody: &Custody) {
        let request = custody.honest(&mut self.forge);
        drop(self.signed(custody, request.intent.transfer));
    }

    /// Signs a transfer's current attempt, and records it.
    #[track_caller]
    pub(super) fn sign(&mut self, custody: &Custody, transfer: TransferId) {
        let signed = self.signed(custody, transfer);
        self.forge.run(Command::RecordSigned { transfer, signed });
    }

    /// Signs a transfer's current attempt with all its signers, and verifies the result.
    #[track_caller]
    pub(super) fn signed(&self, custody: &Custody, transfer: TransferId) -> AttemptSigned {
        let attempt = self.forge.state.transfers[&transfer].attempts().unwrap().current.attempt;
        let protocol = self.forge.state.keys[&custody.key].existing().unwrap().plan.protocol;
        let signatures = if protocol.custody() == Kept::Shares {
            self.signs(custody, transfer)
        } else {
            match self.reader(self.index(custody.signers[0])).sign_alone(transfer, attempt) {
                Reply::Signatures { signatures } => {
                    signatures.iter().map(|bytes| bytes.array().unwrap()).collect()
                }
                other => panic!("{other:?}"),
            }
        };
        let SignedTx { raw, id } = self.assemble(transfer, &signatures);
        AttemptSigned { attempt, raw, transaction: id }
    }
}
