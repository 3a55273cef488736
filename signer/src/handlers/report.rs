//! The signed build report in a status response: which build and HSM this signer runs, with a
//! remote attestation quote if it runs in an enclave.

use std::sync::PoisonError;

use strongroom_domain::{
    LogId, approval_message,
    policy::Label,
    signer::{BuildReport, SignerBuild},
};

use super::Signer;

impl Signer {
    /// Returns this signer's build hash, its HSM's description, and the checks that its
    /// configuration waives for the HSM key that encrypts its files.
    ///
    /// Never calls the HSM, so that the signer still responds when the HSM hangs. While the HSM is
    /// unavailable, its last description is reported; otherwise every outage would add two entries
    /// to the log.
    pub(super) fn running(&self) -> SignerBuild {
        let mut last = self.hsm_description.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(description) = self.hsm.as_ref().and_then(|hsm| hsm.description()) {
            *last = Label::try_from(description).ok();
        }
        let sealing_waivers =
            self.hsm.iter().flat_map(|hsm| hsm.sealing_waivers()).copied().collect();
        SignerBuild { build: self.build, hsm: last.clone(), sealing_waivers }
    }

    /// Returns a signed report of what this signer currently runs.
    ///
    /// Returns `None` until the signer has read the genesis entry, which contains the log's ID.
    /// Also returns `None` while its enclave can't produce a quote: the signer keeps acting as a
    /// witness, and the server raises an alert and retries.
    pub(super) fn report(&self) -> Option<Box<BuildReport>> {
        let log = self.followed_log()?;
        let running = self.running();
        let at = self.now();
        let text = approval_message::build_report(log, self.id, &running, at);
        let enclave = crate::enclave::proof(&text)
            .inspect_err(|error| tracing::warn!(%error, "can't report what this signer runs"))
            .ok()?;
        let signature = self.identity.sign_text(&text);
        Some(Box::new(BuildReport { running, enclave, at, signature }))
    }

    fn followed_log(&self) -> Option<LogId> {
        let follower = self.follower();
        let governance = follower.verified().ok()?.state().governance.in_force().ok()?;
        Some(governance.log)
    }
}
