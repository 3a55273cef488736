//! The fixture for the compromised-server tests: real signers with real keys, and the honest log
//! that created them. No server runs. Tests write the log themselves with [`TestLedger`], and send
//! each request to the signers, as a compromised server could. Afterward they make an honest
//! withdrawal, to show that the signers still work.

use strongroom_chains::{SignedTx, TransferContext};
use strongroom_domain::{
    Command, FundsModel, KeyId, Network, SignerId, Timestamp, TransferId,
    governance::Enrollment,
    key::{KeyScheme, Protocol},
    protocol::{LogEntry, SignerResponse},
    signer::BuildReport,
    transfer::AttemptSigned,
};
use strongroom_domain_testkit::{TestLedger, builders::log_id};
use strongroom_harness::custodian::quick_key;
use strongroom_signer::{
    identity::Identity,
    shares::{ShareName, StoredShare},
    spending_limits::AIR_GAPPED_FILE,
};
use strongroom_signer_testkit::{LedgerExt as _, TestWallet, ledger_for};
use strongroom_transport::TlsKey;
use tempfile::TempDir;

use super::{
    catalog::{Case, assert_response},
    link::Link,
    offline::OfflineHost,
    proofs::prove_possession,
    signers::{ConnectedSigner, server_identity},
};

/// The index of the signer with the HSM.
pub(super) const HSM: usize = 3;
/// The index of the air-gapped signer.
pub(super) const OFFLINE: usize = 4;

/// Running signers, and the honest log that they follow.
pub(super) struct Cluster {
    /// The signers that aren't air-gapped.
    pub(super) signers: Vec<ConnectedSigner>,
    offline: OfflineHost,
    /// The signers that hold the keys of multisig wallets.
    pub(super) cosigners: [usize; 2],
    pub(super) identity: TlsKey,
    pub(super) ledger: TestLedger,
    /// The wallet that makes an honest withdrawal after each case that is tried with another key.
    pub(super) control_wallet: Option<TestWallet>,
    /// Contains the signers' files. Declared last, so that they stop before it is removed.
    pub(super) root: TempDir,
}

impl Cluster {
    /// Creates a log whose first entry has the time `time`, and starts every signer with it.
    pub(super) fn start(time: Timestamp) -> Self {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().canonicalize().unwrap();
        let identity = server_identity();
        let mut signers: Vec<_> =
            (1..=OFFLINE).map(|number| ConnectedSigner::init(&path, number)).collect();
        let offline = OfflineHost::init();
        let enrolled = signers.iter().map(|signer| &signer.enrollment).chain([&offline.enrollment]);
        let ledger = ledger_for(enrolled.cloned().collect(), time);
        for signer in &mut signers {
            signer.pin(ledger.genesis(), &identity);
            signer.start();
        }
        Self { signers, offline, cosigners: [0, 1], identity, ledger, control_wallet: None, root }
    }

    pub(super) fn link(&self, signer: usize) -> Link {
        if signer == OFFLINE {
            return Link::offline_session(self.offline.unlock(&self.ledger));
        }
        self.signers[signer].link(&self.identity)
    }

    pub(super) fn id(&self, signer: usize) -> SignerId {
        if signer == OFFLINE {
            return self.offline.enrollment.id;
        }
        self.signers[signer].enrollment.id
    }

    /// The keys of a signer whose host is compromised.
    pub(super) fn stolen_identity(&self, signer: usize) -> &Identity {
        if signer == OFFLINE { &self.offline.identity } else { &self.signers[signer].identity }
    }

    /// The file with a key's current share, from a signer whose host is compromised.
    pub(super) fn stolen_share(&self, signer: usize, key: KeyId) -> StoredShare {
        let active = self.ledger.state.keys[&key].existing().unwrap();
        let data = &self.signers[signer].data;
        let (_, sealer) = Identity::open_under(data, &quick_key()).unwrap();
        let name = ShareName { key: key.0, signer: self.id(signer).0, epoch: active.epoch };
        name.load(&sealer, data, active.plan.protocol).unwrap()
    }

    /// The index of this signer.
    pub(super) fn index(&self, id: SignerId) -> usize {
        (0..=OFFLINE).find(|signer| self.id(*signer) == id).unwrap()
    }

    pub(super) fn enrollments(&self) -> Vec<Enrollment> {
        self.signers.iter().map(|signer| signer.enrollment.clone()).collect()
    }

    /// Returns a connection to a signer that has the whole honest log and a checkpoint with enough
    /// cosignatures.
    pub(super) fn synced_signer(&self, signer: usize) -> Link {
        let mut link = self.link(signer);
        let head = link.head();
        link.follow(&self.ledger.after(head.position));
        assert_eq!(link.head(), self.ledger.head());
        link.send_checkpoint(&self.ledger);
        link
    }

    /// Kills and restarts a signer. The air-gapped signer is off between sessions anyway.
    pub(super) fn restart(&mut self, signer: usize) {
        if signer == OFFLINE {
            return;
        }
        self.signers[signer].kill();
        self.signers[signer].start();
    }

    /// Restarts a signer that runs in this process with these `[spending_limits]` tables.
    pub(super) fn set_spending_limits(&mut self, signer: usize, tables: &str) {
        let data = self.signers.get(signer).map_or(self.offline.directory.path(), |own| &own.data);
        std::fs::write(data.join(AIR_GAPPED_FILE), tables).unwrap();
        self.restart(signer);
    }

    /// Like [`Self::restart`], from a snapshot that `prepare` wrote while the signer ran.
    pub(super) fn restart_prepared(&mut self, signer: usize) {
        self.signers[signer].prepare(self.ledger.genesis());
        self.restart(signer);
    }

    /// Sends forged entries to the first signer, and brings them to the air-gapped one on a medium.
    /// Both must respond as the case expects. The first is restarted afterward, because a
    /// forged entry can halt a signer.
    #[track_caller]
    pub(super) fn assert_rejects_entries(&mut self, case: Case, entries: &[LogEntry]) {
        for signer in [OFFLINE, 0] {
            assert_response(case, &self.synced_signer(signer).send_entries(entries));
            self.restart(signer);
        }
    }

    /// Lets `forge` extend a fork of the log, which signers must reject as in
    /// [`Self::assert_rejects_entries`]. They must then still sign for [`Self::control_wallet`].
    #[track_caller]
    pub(super) fn assert_rejects_fork(&mut self, case: Case, forge: impl FnOnce(&mut TestLedger)) {
        let mut fork = self.ledger.clone();
        forge(&mut fork);
        self.assert_rejects_entries(case, &fork.after(self.ledger.head().position));
        self.assert_signs_withdrawal(&self.control_wallet.clone().unwrap());
    }

    /// A connected signer's current report of its build.
    pub(super) fn report(&self, signer: SignerId) -> BuildReport {
        self.signers[self.index(signer)].reporter()(log_id(&self.ledger.state), self.ledger.now)
    }

    /// Requests a key for these signers, and approves it if `approve` is set.
    pub(super) fn request_key(
        &mut self,
        protocol: Protocol,
        participants: &[usize],
        approve: bool,
    ) -> KeyId {
        let ids = participants.iter().map(|signer| self.id(*signer)).collect();
        let threshold = if participants.len() == 1 { 1 } else { 2 };
        let (key, proposal) = self.ledger.propose_key(protocol, threshold, ids);
        if approve {
            self.ledger.reach_quorum(proposal);
        }
        key
    }

    pub(super) fn generate_key(&mut self, protocol: Protocol, participants: &[usize]) -> KeyId {
        match protocol.scheme() {
            KeyScheme::Multisig => panic!("a multisig key names its cosigners"),
            KeyScheme::Threshold => self.run_ceremony(protocol, participants),
            KeyScheme::SingleKey => {
                if participants == [HSM] {
                    self.signers[HSM].move_to_process();
                }
                let key = self.request_key(protocol, participants, true);
                match self.synced_signer(participants[0]).begin_ceremony(key) {
                    SignerResponse::Confirmed { confirmed } => {
                        self.ledger.run(Command::ConfirmKey { key, confirmed });
                    }
                    other => panic!("{other:?}"),
                }
                key
            }
        }
    }

    /// Creates a key, a wallet, an account and a funded address.
    pub(super) fn create_wallet(&mut self, network: Network) -> TestWallet {
        let (protocol, participants, signers) = match network.funds() {
            FundsModel::Utxo => (Protocol::FrostSecp256k1Tr, vec![0, 1, 2], vec![0, 1]),
            FundsModel::AccountWithMarker
            | FundsModel::AccountWithExpiry
            | FundsModel::NodeBalance => {
                unreachable!("no test runs there")
            }
            FundsModel::AccountWithNonce => (Protocol::Pkcs11Secp256k1, vec![HSM], vec![HSM]),
        };
        self.create_wallet_with(network, protocol, &participants, &signers)
    }

    /// Like [`Self::create_wallet`], with a key of this protocol.
    pub(super) fn create_wallet_with(
        &mut self,
        network: Network,
        protocol: Protocol,
        participants: &[usize],
        signers: &[usize],
    ) -> TestWallet {
        let key = self.generate_key(protocol, participants);
        prove_possession(self, key);
        self.wallet_for_key(key, network, signers)
    }

    /// Creates a wallet, an account and a funded address for a proven key.
    pub(super) fn wallet_for_key(
        &mut self,
        key: KeyId,
        network: Network,
        signers: &[usize],
    ) -> TestWallet {
        let signers = signers.iter().copied().map(|signer| self.id(signer)).collect();
        let wallet = TestWallet::create(&mut self.ledger, key, network, signers);
        wallet.fund(&mut self.ledger);
        wallet
    }

    /// Makes an honest withdrawal from `control_wallet`, if it is set.
    #[track_caller]
    pub(super) fn assert_still_signs(&mut self) {
        if let Some(control_wallet) = self.control_wallet.clone() {
            self.assert_signs_withdrawal(&control_wallet);
        }
    }

    /// Adds verified signatures to a transfer's current attempt.
    #[track_caller]
    pub(super) fn assemble(&self, transfer: TransferId, signatures: &[[u8; 64]]) -> SignedTx {
        let case = TransferContext::from_state(&self.ledger.state, transfer).unwrap();
        case.assemble(signatures).unwrap()
    }

    /// Makes an honest withdrawal. All of its signers must sign, and the signatures are verified.
    #[track_caller]
    pub(super) fn assert_signs_withdrawal(&mut self, wallet: &TestWallet) {
        let request = wallet.signable_withdrawal(&mut self.ledger);
        drop(self.signed(wallet, request.intent.transfer));
    }

    /// Signs a transfer's current attempt, and records it.
    #[track_caller]
    pub(super) fn sign(&mut self, wallet: &TestWallet, transfer: TransferId) {
        let signed = self.signed(wallet, transfer);
        self.ledger.run(Command::RecordSigned { transfer, signed });
    }

    /// Signs a transfer's current attempt with all its signers, and verifies the result.
    #[track_caller]
    pub(super) fn signed(&self, wallet: &TestWallet, transfer: TransferId) -> AttemptSigned {
        let attempt = self.ledger.state.transfers[&transfer].attempts().unwrap().current.attempt;
        let protocol = self.ledger.state.keys[&wallet.key].existing().unwrap().plan.protocol;
        let signatures = if protocol.scheme() == KeyScheme::Threshold {
            self.threshold_sign(wallet, transfer)
        } else {
            match self.synced_signer(self.index(wallet.signers[0])).sign_alone(transfer, attempt) {
                SignerResponse::Signatures { signatures } => {
                    signatures.iter().map(|bytes| bytes.array().unwrap()).collect()
                }
                other => panic!("{other:?}"),
            }
        };
        let SignedTx { raw, id } = self.assemble(transfer, &signatures);
        AttemptSigned { attempt, raw, transaction: id }
    }
}
