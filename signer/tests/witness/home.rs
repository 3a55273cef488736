//! The shared fixture, [`SignerHome`]: one real signer's data directory and a log that enrolls it,
//! with helpers that send requests and check responses.
//!
//! There is no server. Tests append to the log themselves and call the signer in-process.

use std::path::{Path, PathBuf};

use strongroom_domain::{
    Digest, ErrorCode, Head, SignerId, Timestamp,
    governance::{self, GovernanceConfig, Role, SignerConnectivity, WitnessAlgorithm},
    protocol::{SignerRequest, SignerResponse},
};
use strongroom_domain_testkit::{
    TestLedger,
    checkpoints::external_witness,
    genesis::{genesis_command, governance_for, simulated_signer},
    names::{ANN, LOG, clock},
};
use strongroom_eventlog::NoteSignature;
use strongroom_secrets::{Sealer, Secret, hd::SeedPhrase};
use strongroom_signer::{
    follower::{Follower, JournalState, TrustAnchor},
    handlers::{Signer, SignerParts, StartError},
    identity::{Enrollment, Identity, IdentityError},
    journal::Journal,
    log_copy::LogCopy,
    signing_history::SigningHistory,
    snapshot,
};
use strongroom_signer_testkit::{LedgerExt as _, enrollment};
use tempfile::TempDir;

use crate::cold;

/// A signer's data directory, and the honest log. Tests clone the log to create forks.
pub(crate) struct SignerHome {
    directory: TempDir,
    pub(crate) ledger: TestLedger,
    /// The ID of the signer under test.
    pub(crate) me: SignerId,
}

pub(crate) fn passphrase() -> Secret {
    Secret::new(format!("random-key:{:064x}", 1).into_bytes())
}

/// Creates an air-gapped signer's identity from a fixed mnemonic, so it is the same every time.
fn offline_identity(
    directory: &Path,
    name: &str,
    passphrase: &Secret,
) -> Result<Enrollment, IdentityError> {
    let mnemonic = SeedPhrase::from_entropy(&Secret::new(vec![7; 32])).unwrap();
    Identity::create_offline(directory, name, passphrase, &mnemonic)
}

/// Enrolls this signer, the simulated signer of [`cold`], and one external witness per signature
/// algorithm. [`ANN`] is both an approver and a key custodian.
fn governance(me: &Enrollment) -> GovernanceConfig {
    let other = governance::Enrollment {
        link: SignerConnectivity::Offline,
        ..simulated_signer(cold::OTHER)
    };
    let mut governance = governance_for(LOG, vec![enrollment(me), other], cold::policy());
    governance
        .users
        .iter_mut()
        .find(|user| user.id == ANN)
        .unwrap()
        .roles
        .insert(Role::KeyCustodian);
    governance.witnessing.outside = vec![
        external_witness(1, WitnessAlgorithm::Ed25519),
        external_witness(2, WitnessAlgorithm::MlDsa44),
    ];
    governance
}

/// Converts Unix seconds to a timestamp.
pub(crate) fn seconds(at: u64) -> Timestamp {
    Timestamp::EPOCH.plus_seconds(at)
}

impl SignerHome {
    /// Creates a networked signer with an empty log copy, and a log that enrolls it.
    pub(crate) fn connected() -> Self {
        Self::create(Identity::create, clock())
    }

    /// Like [`Self::connected`], but the signer is air-gapped and the log's clock is three hours in
    /// the past.
    pub(crate) fn offline() -> Self {
        Self::create(offline_identity, Timestamp::from_micros(clock().micros() - 3 * 3_600_000_000))
    }

    /// Replaces the air-gapped signer's host with one restored from its mnemonic: the same
    /// identity, with an empty journal and log copy.
    pub(crate) fn restore_from_mnemonic(&mut self) {
        let directory = tempfile::tempdir().unwrap();
        let enrollment = offline_identity(directory.path(), "signer 1", &passphrase()).unwrap();
        assert_eq!(SignerId(enrollment.signer), self.me);
        Journal::create(&directory.path().join("journal")).unwrap();
        LogCopy::create(&directory.path().join("log.jsonl")).unwrap();
        self.directory = directory;
    }

    /// Creates a signer with `identity`, and a log that has the enrollment that it returns.
    pub(crate) fn create(
        identity: fn(&Path, &str, &Secret) -> Result<Enrollment, IdentityError>,
        now: Timestamp,
    ) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let enrollment = identity(directory.path(), "signer 1", &passphrase()).unwrap();
        Journal::create(&directory.path().join("journal")).unwrap();
        LogCopy::create(&directory.path().join("log.jsonl")).unwrap();
        let mut ledger = TestLedger::unchecked(now);
        ledger.run(genesis_command(governance(&enrollment)));
        Self { directory, ledger, me: SignerId(enrollment.signer) }
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The path of the signer's copy of the log.
    pub(crate) fn copy(&self) -> PathBuf {
        self.directory.path().join("log.jsonl")
    }

    pub(crate) fn genesis(&self) -> Digest {
        self.ledger.genesis()
    }

    /// Starts the signer with the files in its directory.
    pub(crate) fn try_open(&self) -> Result<Signer, StartError> {
        self.open_at(clock)
    }

    /// Like [`Self::try_open`], with another clock.
    pub(crate) fn open_at(&self, clock: fn() -> Timestamp) -> Result<Signer, StartError> {
        let (identity, sealer) = Identity::open(self.directory.path(), &passphrase()).unwrap();
        let directory = self.directory.path().to_owned();
        let genesis = self.genesis();
        let hsm = None;
        let vault = None;
        let kms = None;
        Signer::open(SignerParts { identity, sealer, directory, hsm, vault, kms, genesis, clock })
    }

    /// Loads the stopped signer's snapshot and log copy, as it does at startup.
    pub(crate) fn follower(&self) -> Follower {
        let (pinned, sealer) = self.unlock();
        let journal = SigningHistory::open(&self.directory().join("journal")).unwrap();
        let state =
            JournalState { acknowledged: journal.acknowledged(), ..JournalState::default() };
        let snapshot = snapshot::read(self.directory(), &sealer, &pinned);
        Follower::open(&self.copy(), state, pinned, clock(), snapshot).unwrap()
    }

    /// Builds a snapshot from the log copy with `snapshot::prepare`. Replays the whole log if
    /// `is_all` is set, and otherwise starts from the last snapshot.
    pub(crate) fn prepare(
        &self,
        is_all: bool,
        clock: fn() -> Timestamp,
    ) -> Result<snapshot::PreparedSnapshot, strongroom_signer::BoxError> {
        let (pinned, sealer) = self.unlock();
        let earlier = snapshot::read(self.directory(), &sealer, &pinned).filter(|_| !is_all);
        snapshot::prepare(self.directory(), &sealer, pinned, earlier, clock)
    }

    fn unlock(&self) -> (TrustAnchor, Sealer) {
        let (identity, sealer) = Identity::open(self.directory(), &passphrase()).unwrap();
        (identity.pinned(self.genesis()), sealer)
    }

    /// The sealer that encrypts the signer's files.
    pub(crate) fn sealer(&self) -> Sealer {
        Sealer::open(self.directory(), &passphrase()).unwrap()
    }

    /// Starts the signer and sends it all of `ledger`.
    pub(crate) fn reader_of(&self, ledger: &TestLedger) -> Signer {
        let signer = self.try_open().unwrap();
        follow(&signer, ledger);
        signer
    }

    /// Starts the signer and sends it all of the honest log.
    pub(crate) fn reader(&self) -> Signer {
        self.reader_of(&self.ledger)
    }
}

/// Sends a request through the signer's JSON interface, and returns the response.
pub(crate) fn send_request(signer: &Signer, request: &SignerRequest) -> SignerResponse {
    let response = signer.respond(&serde_json::to_vec(request).unwrap());
    serde_json::from_slice(&response).unwrap()
}

/// The head of the signer's copy of the log.
pub(crate) fn head(signer: &Signer) -> Head {
    match send_request(signer, &SignerRequest::Status) {
        SignerResponse::Status { head, .. } => head,
        other => panic!("{other:?}"),
    }
}

/// Sends the entries of `ledger` that the signer lacks.
pub(crate) fn push(signer: &Signer, ledger: &TestLedger) -> SignerResponse {
    send_request(
        signer,
        &SignerRequest::Extend { entries: ledger.after(head(signer).position), signed_head: None },
    )
}

/// Like [`push`], and asserts that the signer has caught up with `ledger`.
#[track_caller]
pub(crate) fn follow(signer: &Signer, ledger: &TestLedger) {
    let response = push(signer, ledger);
    assert!(
        matches!(response, SignerResponse::Status { head, .. } if head == ledger.state.head),
        "{response:?}"
    );
}

/// Asserts that the signer cosigned, and returns the cosignatures.
#[track_caller]
pub(crate) fn cosigned(response: SignerResponse) -> Vec<NoteSignature> {
    match response {
        SignerResponse::Cosigned { signature } => NoteSignature::parse_lines(&signature).unwrap(),
        other => panic!("not cosigned: {other:?}"),
    }
}

/// Asserts that the response is a refusal with this code.
#[track_caller]
pub(crate) fn refused(response: &SignerResponse, code: ErrorCode) {
    match response {
        SignerResponse::Refused(refusal) => assert_eq!(refusal.code, code, "{refusal}"),
        other => panic!("not refused by {code}: {other:?}"),
    }
}

/// Asserts that the signer reports corruption, with this reason code.
#[track_caller]
pub(crate) fn corrupt(response: &SignerResponse, code: &str) {
    match response {
        SignerResponse::Corrupt { reason, .. } => assert_eq!(reason.code(), code, "{reason}"),
        other => panic!("not corrupt: {other:?}"),
    }
}
