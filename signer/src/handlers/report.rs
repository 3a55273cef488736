//! Says which build and HSM this signer runs.

use std::sync::PoisonError;

use strongroom_domain::{
    LogId, approval_message,
    policy::Label,
    signer::{BuildReport, SignerBuild},
};

use super::Signer;

impl Signer {
    /// Never calls the HSM, so that a signer whose HSM hangs still responds. While the HSM is away, its last description
    /// counts. Otherwise each outage would write two entries to the log.
    pub(super) fn running(&self) -> SignerBuild {
        let mut last = self.hsm_description.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(description) = self.hsm.as_ref().and_then(|hsm| hsm.description()) {
            *last = Label::try_from(description).ok();
        }
        SignerBuild { build: self.build, hsm: last.clone() }
    }

    /// Signs what this signer runs now. `None` until it has read the entry that names the log. Also `None` while its
    /// enclave gives no proof: the signer stays a witness, and the server raises an alert and asks again.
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
        let governance = follower.audited().ok()?.state().governance.in_force().ok()?;
        Some(governance.log)
    }
}
