//! What a signer says that it runs. This shows mistakes and forgotten updates. It doesn't show a hacked
//! signer, which can lie.

use crate::{Bytes, Digest, ErrorCode, Refusal, Timestamp, policy::Label};
use serde::{Deserialize, Serialize};

/// A report counts for this long before and after its time, so a compromised server can't keep one for later.
pub const MAX_REPORT_AGE_S: u64 = 60;

/// The longest proof of an enclave. No signature covers it, and the log keeps it for ever.
const MAX_ENCLAVE_PROOF_BYTES: usize = 16 * 1024;

/// A signer's build and HSM.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignerBuild {
    /// SHA-256 of the running executable.
    pub build: Digest,
    /// Manufacturer, model and firmware of its HSM, as PKCS#11 reports them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hsm: Option<Label>,
}

/// A connected signer's signed word about what it runs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BuildReport {
    pub running: SignerBuild,
    /// An enclave's proof, which contains the SHA-256 of [`crate::approval_message::build_report`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enclave: Option<Bytes>,
    /// By the signer's clock.
    pub at: Timestamp,
    /// Ed25519 of its identity key over [`crate::approval_message::build_report`].
    pub signature: Bytes,
}

impl BuildReport {
    /// Checks the report's time and size. The caller checks its signature.
    pub(crate) fn check(&self, now: Timestamp) -> Result<(), Refusal> {
        let at = self.at;
        // A report from the future would stay fresh for long, and would make later ones look older.
        if now >= at.plus_seconds(MAX_REPORT_AGE_S) || at >= now.plus_seconds(MAX_REPORT_AGE_S) {
            let reason = format!(
                "the signer dated its report {at}, but the log's time is {now}: they must be less \
                 than {MAX_REPORT_AGE_S} seconds apart"
            );
            return ErrorCode::ReportTime.refuse(reason);
        }
        let proof_bytes = self.enclave.as_ref().map_or(0, |proof| proof.as_slice().len());
        if proof_bytes > MAX_ENCLAVE_PROOF_BYTES {
            let reason = format!("an enclave's proof has at most {MAX_ENCLAVE_PROOF_BYTES} bytes");
            return ErrorCode::ReportInvalid.refuse(reason);
        }
        Ok(())
    }
}
