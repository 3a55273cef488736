//! An in-process air-gapped signer for the compromised-server tests.
//!
//! Its custodians, the users who operate it, bring it the same forged logs and transactions on a
//! removable medium that connected signers get from the server. They confirm every prompt.

use std::env;
use std::process::Command;

use strongroom_domain::governance::{Enrollment, SignerConnectivity};
use strongroom_domain::protocol::{SignerRequest, SignerResponse};
use strongroom_domain_testkit::{
    TestLedger,
    names::{KEY_CUSTODIANS, label},
};
use strongroom_harness::custodian::{console, quick_key};
use strongroom_keystore::KeyStores;
use strongroom_sandbox::deployment::Hsm;
use strongroom_signer::airgap::medium::{MediumError, read};
use strongroom_signer::airgap::screen::Screen;
use strongroom_signer::handlers::{OfflineSessionError, SessionAttendees, Signer};
use strongroom_signer::identity::Identity;
use strongroom_signer_testkit::LedgerExt as _;
use tempfile::TempDir;

use super::signers;

/// The settings of the air-gapped signer's HSM, in a process that [`with_hsm`] started.
const TOKEN: &str = "STRONGROOM_TEST_TOKEN";

/// Runs the test with this path in its own process, in which the air-gapped signer has an HSM. A
/// process can use only one HSM, which SoftHSM locates through the environment.
pub(super) fn with_hsm(test: &str, run: impl FnOnce()) {
    if env::var_os(TOKEN).is_some() {
        run();
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let hsm = Hsm::init(directory.path());
    let mut again = Command::new(env::current_exe().unwrap());
    again.args([test, "--exact", "--include-ignored", "--nocapture"]);
    again.env(TOKEN, hsm.settings()).env("SOFTHSM2_CONF", &hsm.configuration);
    let output = again.output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && stdout.contains("1 passed"), "{stdout}\n{stderr}");
}

/// The signer between offline signing sessions.
pub(super) struct OfflineHost {
    pub(super) directory: TempDir,
    stores: KeyStores,
    pub(super) enrollment: Enrollment,
    pub(super) identity: Identity,
}

/// The signer during an offline signing session.
pub(super) struct Unlocked {
    signer: Signer,
}

impl OfflineHost {
    pub(super) fn init() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let enrollment = Enrollment {
            link: SignerConnectivity::Offline,
            ..signers::init(directory.path(), "zurich")
        };
        let settings = env::var(TOKEN).ok().map(|text| toml::from_str(&text).unwrap());
        let stores = KeyStores::open(directory.path(), settings.as_ref(), None).unwrap();
        let (identity, _) = Identity::open_under(directory.path(), &quick_key()).unwrap();
        Self { directory, stores, enrollment, identity }
    }

    pub(super) fn unlock(&self, ledger: &TestLedger) -> Unlocked {
        let signer = signers::open(self.directory.path(), ledger.genesis(), self.stores.clone());
        Unlocked { signer }
    }
}

impl Unlocked {
    /// Reads entries from a medium, and signs at an offline session. Returns what a connected
    /// signer would respond.
    pub(super) fn respond(&self, body: &[u8]) -> Vec<u8> {
        let request: SignerRequest = serde_json::from_slice(body).unwrap();
        let status = serde_json::to_vec(&SignerRequest::Status).unwrap();
        let response = if matches!(request, SignerRequest::SignAlone { .. }) {
            self.run_offline_session(&request)
        } else if matches!(request, SignerRequest::Extend { .. }) {
            match read(&self.signer, body) {
                Err(MediumError::Refused { refusal, .. }) => SignerResponse::Refused(refusal),
                Err(MediumError::Stopped { reason, .. }) => {
                    SignerResponse::Corrupt { reason, culprit: None }
                }
                Ok(read) if read.entries > 0 => return self.signer.respond(&status),
                // Entries that the signer already has were skipped, or there is a gap. The signer
                // would refuse both itself.
                Ok(_) | Err(_) => return self.signer.respond(body),
            }
        } else {
            return self.signer.respond(body);
        };
        serde_json::to_vec(&response).unwrap()
    }

    fn run_offline_session(&self, request: &SignerRequest) -> SignerResponse {
        let (mut input, mut out) = console();
        let attendees = SessionAttendees { custodians: KEY_CUSTODIANS.into(), seal: label("1") };
        match self.signer.run_offline_session(attendees, &mut Screen::new(&mut input, &mut out)) {
            Ok(completed_session) => completed_session.response_to(request).cloned().unwrap(),
            Err(OfflineSessionError::Refused(refusal)) => SignerResponse::Refused(refusal),
            Err(error) => panic!("{error}"),
        }
    }
}
