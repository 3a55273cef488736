//! Build reports: a signer's signed statement of which binary and HSM it runs.
//!
//! Reports are self-declared. They reveal misconfiguration and missed updates, but not a
//! compromised signer, which can lie.

use crate::aggregates::keys::key::Waivers;
use serde::{Deserialize, Serialize};
use strongroom_primitives::{
    Bytes, Digest, ErrorCode, Label, Refusal, TimeSpan, Timestamp, reasons,
};

/// How far a report's timestamp may be from the log's time in either direction, in seconds. This
/// keeps a compromised server from replaying a report later.
pub const MAX_REPORT_AGE_S: u64 = 60;

/// The size limit for a remote attestation. No signature covers it, and the log keeps it forever.
const MAX_ENCLAVE_PROOF_BYTES: usize = 16 * 1024;

/// The binary and HSM that a signer runs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignerBuild {
    /// The SHA-256 hash of the running executable.
    pub build: Digest,
    /// The HSM's manufacturer, model and firmware, as reported through PKCS#11.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hsm: Option<Label>,
    /// The guarantees that the signer's operator has waived for the HSM key that encrypts its
    /// files.
    #[serde(default, skip_serializing_if = "Waivers::is_empty")]
    pub sealing_waivers: Waivers,
}

impl SignerBuild {
    /// Describes a signer that runs `build` without an HSM.
    pub const fn new(build: Digest) -> Self {
        Self { build, hsm: None, sealing_waivers: Waivers::new() }
    }
}

/// A connected signer's signed report of what it runs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BuildReport {
    /// The reported binary and HSM.
    pub running: SignerBuild,
    /// The enclave's remote attestation, if any. It contains the SHA-256 hash of
    /// [`crate::approval_message::build_report`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enclave: Option<Bytes>,
    /// The time of the report, by the signer's clock.
    pub at: Timestamp,
    /// The identity key's Ed25519 signature over [`crate::approval_message::build_report`].
    pub signature: Bytes,
}

impl BuildReport {
    /// Checks the report's time and size. The caller verifies its signature.
    pub(crate) fn check(&self, now: Timestamp) -> Result<(), Refusal> {
        let at = self.at;
        // A postdated report would stay fresh for too long, and would make later reports look
        // older.
        if now >= at.plus_seconds(MAX_REPORT_AGE_S) || at >= now.plus_seconds(MAX_REPORT_AGE_S) {
            return ErrorCode::ReportTime.refuse(reasons::build_report_clock_skew(
                at,
                now,
                TimeSpan(MAX_REPORT_AGE_S),
            ));
        }
        let proof_bytes = self.enclave.as_ref().map_or(0, |proof| proof.as_slice().len());
        if proof_bytes > MAX_ENCLAVE_PROOF_BYTES {
            return ErrorCode::ReportInvalid
                .refuse(reasons::remote_attestation_too_large(MAX_ENCLAVE_PROOF_BYTES));
        }
        Ok(())
    }
}
