//! An institution whose log has only its genesis entry.

use std::path::Path;

use strongroom_domain::Network;

use super::{Binaries, Institution, SignerProcess, institution::test_governance};

/// The users and the signers, which aren't started yet.
pub struct Initialized {
    /// The users, and the genesis hash.
    pub institution: Institution,
    /// The signers, which have pinned the genesis hash.
    pub signers: Vec<SignerProcess>,
}

impl Initialized {
    /// Initializes an institution with Strongroom's own commands. `log` is the location of an
    /// external event log.
    pub fn anew(binaries: &Binaries, root: &Path, log: Option<&str>, networks: &[Network]) -> Self {
        let signers = SignerProcess::init_all(binaries, root);
        let approvers = ["approver-1", "approver-2", "approver-3"];
        let institution = Institution::initialize(binaries, root, log, approvers, |institution| {
            test_governance(institution, &signers, networks)
        });
        for signer in &signers {
            signer.pin(&institution.genesis);
        }
        Self { institution, signers }
    }
}
