//! Verifies the SGX remote attestations that signers have submitted to the log.
//!
//! The server records a `signer.reached` event with a signer's *build report*, which states what
//! software it runs and may carry an SGX quote. Neither the server nor signers verify the quotes,
//! and no signature covers them, so they are untrusted input.

use crate::{
    chain_verifier::Expected,
    finding::LogFinding,
    source::LogSource,
    verifier::{CheckedEntry, walk},
};
use dcap_qvl::{QuoteCollateralV3, verify::QuoteVerifier};
use serde::Serialize;
use std::path::Path;
use strongroom_domain::{
    Bytes, Digest, Event, SignerId, Stream, approval_message, signer::SignerEvent,
};

/// Intel's signed revocation lists and TCB (firmware) information, for each processor type.
pub struct Collateral {
    files: Vec<QuoteCollateralV3>,
    /// The Unix time, in seconds, at which the collateral must be valid.
    now_s: u64,
}

/// An enclave whose remote attestation is valid.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ProvenEnclave {
    /// The measurement of everything that the enclave loaded at startup.
    pub mrenclave: Digest,
    /// The hash of the key that signed the enclave.
    pub mrsigner: Digest,
    /// Intel's assessment of the processor's firmware and configuration, such as `UpToDate`.
    pub tcb_status: String,
    /// Intel's advisories that apply to the processor.
    pub advisories: Vec<String>,
}

/// The result of verifying the attestation in one `signer.reached` event.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum EnclaveOutcome {
    /// The event carries no attestation.
    NoProof,
    /// The attestation is genuine and bound to the signer's build report.
    Valid(ProvenEnclave),
    /// The attestation couldn't be verified.
    Invalid(QuoteError),
}

/// Why a remote attestation is invalid. It is serialized as its message.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum QuoteError {
    /// No collateral was supplied.
    #[error("there is no collateral: add --collateral")]
    NoCollateral,
    /// The quote failed verification. Contains the verifier's error for each collateral file.
    #[error("{}", .0.join("; "))]
    Rejected(Vec<String>),
    /// The quote is genuine, but comes from another kind of trusted execution environment.
    #[error("the quote is not from an SGX enclave")]
    NotSgx,
    /// The quote's report data isn't the hash of the signer's build report.
    #[error("the quote attests to a different message")]
    WrongMessage,
}

impl Serialize for QuoteError {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A `signer.reached` event and the result of verifying its attestation.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct EnclaveCheck {
    /// The position of the entry that contains the event.
    pub position: u64,
    /// The signer that the server reached.
    pub signer: SignerId,
    /// The SHA-256 of the build that the signer reported.
    pub build: Digest,
    /// The raw quote, which auditors need in order to fetch its collateral.
    pub quote: Option<Bytes>,
    /// The result of verifying `quote`.
    pub outcome: EnclaveOutcome,
}

impl Collateral {
    /// Reads collateral files in `dcap-qvl`'s JSON format, to be evaluated at the Unix time
    /// `now_s`. The files needn't be trusted, because Intel signs their contents.
    pub fn read(paths: &[impl AsRef<Path>], now_s: u64) -> Result<Self, LogFinding> {
        let mut files = Vec::new();
        for path in paths.iter().map(AsRef::<Path>::as_ref) {
            let json = std::fs::read(path).map_err(|error| LogFinding::io(path, error))?;
            let mut file: QuoteCollateralV3 = serde_json::from_slice(&json).map_err(|error| {
                LogFinding::io(path, format!("this is not collateral: {error}"))
            })?;
            // Each quote embeds its host's certificate. One here would tie the file to a single
            // host.
            file.pck_certificate_chain = None;
            files.push(file);
        }
        Ok(Self { files, now_s })
    }

    /// Verifies that an SGX enclave made `quote` for `report_data`, and that it isn't in debug
    /// mode.
    fn verify(&self, quote: &[u8], report_data: &[u8]) -> Result<ProvenEnclave, QuoteError> {
        // The host's operator can read and change the memory of an enclave in debug mode.
        let verifier = QuoteVerifier::new_prod().allow_debug(false);
        let mut reasons = Vec::new();
        for file in &self.files {
            let genuine = match verifier.verify(quote, file, self.now_s) {
                Ok(genuine) => genuine,
                Err(error) => {
                    reasons.push(format!("{error:#}"));
                    continue;
                }
            };
            let report = genuine.report.as_sgx().ok_or(QuoteError::NotSgx)?;
            if report.report_data.as_slice() != report_data {
                return Err(QuoteError::WrongMessage);
            }
            return Ok(ProvenEnclave {
                mrenclave: Digest(report.mr_enclave),
                mrsigner: Digest(report.mr_signer),
                tcb_status: genuine.status,
                advisories: genuine.advisory_ids,
            });
        }
        if reasons.is_empty() {
            return Err(QuoteError::NoCollateral);
        }
        Err(QuoteError::Rejected(reasons))
    }

    fn outcome(&self, quote: Option<&Bytes>, message: &str) -> EnclaveOutcome {
        let Some(quote) = quote else { return EnclaveOutcome::NoProof };
        // Report data is 64 bytes long, so the hash is padded with zeros.
        let report_data = [Digest::sha256(message.as_bytes()).0, [0; 32]].concat();
        self.verify(quote.as_slice(), &report_data)
            .map_or_else(EnclaveOutcome::Invalid, EnclaveOutcome::Valid)
    }
}

/// Verifies a log and returns the attestation result of each `signer.reached` event. An invalid
/// attestation doesn't stop verification, because nothing in the log depends on one.
pub fn enclaves(
    collateral: &Collateral,
    source: LogSource,
    expected: Expected,
) -> Result<Vec<EnclaveCheck>, LogFinding> {
    let mut checks = Vec::new();
    let check_entry = |checked: CheckedEntry<'_>| {
        for (stream, event) in &checked.recorded.events {
            let Stream::Signer(signer) = stream else { continue };
            let Event::Signer(SignerEvent::Reached(reached)) = event else { continue };
            let governance = checked.verifier.governance()?;
            let report = &reached.report;
            let text =
                approval_message::build_report(governance.log, *signer, &report.running, report.at);
            checks.push(EnclaveCheck {
                position: checked.position(),
                signer: *signer,
                build: report.running.build,
                quote: report.enclave.clone(),
                outcome: collateral.outcome(report.enclave.as_ref(), &text),
            });
        }
        Ok(())
    };
    walk(source, expected, |_| false, check_entry)?;
    Ok(checks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_testkit::data::{sgx_collateral, sgx_quote};

    /// 1 July 2025, when the collateral was valid.
    const VALID_AT_S: u64 = 1_751_328_000;
    /// The byte range of the report data within a quote.
    const REPORT_DATA: std::ops::Range<usize> = 368..432;

    fn verify_at(quote: &[u8], now_s: u64) -> Result<ProvenEnclave, QuoteError> {
        let collateral = Collateral::read(&[sgx_collateral()], now_s).unwrap();
        collateral.verify(quote, quote.get(REPORT_DATA).unwrap())
    }

    #[test]
    fn a_real_proof_names_its_enclave() {
        let enclave = verify_at(&sgx_quote(), VALID_AT_S).unwrap();
        assert!(enclave.mrenclave.to_string().starts_with("33d8736db756ed49"));
        assert!(enclave.mrsigner.to_string().starts_with("815f42f11cf64430"));
        assert_eq!(enclave.tcb_status, "ConfigurationAndSWHardeningNeeded");
        assert_eq!(enclave.advisories, ["INTEL-SA-00289", "INTEL-SA-00615"]);
    }

    #[test]
    fn a_changed_proof_is_invalid() {
        // The bytes of the debug flag, of MRENCLAVE, and of the report data.
        for index in [96, 112, REPORT_DATA.start] {
            let mut quote = sgx_quote();
            *quote.get_mut(index).unwrap() ^= 2;
            assert!(verify_at(&quote, VALID_AT_S).is_err(), "{index}");
        }
    }

    #[test]
    fn expired_collateral_proves_nothing() {
        assert!(verify_at(&sgx_quote(), VALID_AT_S + 60 * 86_400).is_err());
    }

    #[test]
    fn a_real_proof_of_another_message_is_invalid() {
        let collateral = Collateral::read(&[sgx_collateral()], VALID_AT_S).unwrap();
        let outcome = collateral.outcome(Some(&Bytes(sgx_quote())), "a signer's message");
        assert_eq!(outcome, EnclaveOutcome::Invalid(QuoteError::WrongMessage));
    }
}
