//! Simulated signers for tests of the command bus. They are enrolled in the log and tests confirm
//! keys in their name, but no signer process runs.

use std::sync::Arc;
use strongroom_commands::{
    Bus, PortError,
    checkpoints::{
        CheckpointCache, CheckpointParts, CheckpointSettings, CheckpointSigner, CheckpointStore,
        Checkpoints,
    },
    signers::{HeadSigner, Signers},
    worker::Worker,
};
use strongroom_domain::{
    Bytes, SignerId,
    governance::Enrollment,
    key::{KeyScheme, Protocol},
};
use strongroom_domain_testkit::{genesis::simulated_signer, names::signer};
use strongroom_eventlog::{LogVerifier, TreeHead};
use strongroom_transport::TlsKey;

/// Returns the enrollments of signers 1 and 2.
pub fn simulated_signers() -> Vec<Enrollment> {
    (1..=2).map(simulated_signer).collect()
}

/// Returns the [`simulated_signers`] that hold a key of this protocol. Panics for a multisig
/// protocol.
pub fn participants(protocol: Protocol) -> Vec<SignerId> {
    match protocol.scheme() {
        KeyScheme::Threshold => vec![signer(1), signer(2)],
        KeyScheme::SingleKey => vec![signer(1)],
        KeyScheme::Multisig => panic!("a multisig key needs real signers"),
    }
}

/// Returns the key with which the server connects to signers.
pub fn server_key() -> TlsKey {
    TlsKey::from_seed(&[7; 32])
}

/// A stub that can't sign checkpoints. None is needed: without reachable signers, a transfer stops
/// to wait before it needs a checkpoint.
struct NoLogKeys;

impl CheckpointSigner for NoLogKeys {
    fn sign(&self, _: &LogVerifier, _: TreeHead) -> Result<String, PortError> {
        Err("this test has no log keys".into())
    }
}

impl HeadSigner for NoLogKeys {
    fn sign_head(&self, _: &Bytes, _: &str) -> Result<Bytes, PortError> {
        Err("this test has no log keys".into())
    }
}

impl CheckpointStore for NoLogKeys {
    fn save(&self, _: &str) -> Result<(), PortError> {
        Ok(())
    }

    fn save_earlier(&self, _: &[&str]) -> Result<(), PortError> {
        Ok(())
    }
}

/// Returns [`Signers`] without any endpoints, and [`Checkpoints`] that never publishes one.
pub fn unreachable_signers(bus: &Bus) -> (Signers, Checkpoints) {
    let checkpoint_cache = CheckpointCache::new(None);
    let head_signer: Arc<dyn HeadSigner> = Arc::new(NoLogKeys);
    let signers =
        Signers::start(bus, &server_key(), Vec::new(), &checkpoint_cache, &head_signer, [].into());
    let parts = CheckpointParts {
        bus: bus.clone(),
        checkpoint_cache,
        witnesses: signers.witnesses(bus),
        signer: Arc::new(NoLogKeys),
        store: Arc::new(NoLogKeys),
        settings: CheckpointSettings::default(),
    };
    (signers, Checkpoints::start(parts, &mut Worker::new(bus)))
}
