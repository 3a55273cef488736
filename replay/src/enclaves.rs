//! Verifies the proofs of SGX enclaves that `signer.reached` carries. Neither the server nor signers verify
//! them, and no signature covers them, so anything can be in their place.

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

/// Intel's signed lists of revoked keys and of current firmware, for each kind of processor.
pub struct Collateral {
    files: Vec<QuoteCollateralV3>,
    /// The lists must be valid at this time, in seconds since 1970.
    now_s: u64,
}

/// An enclave that made a valid proof.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ProvenEnclave {
    /// The hash of everything that the enclave loaded at its start.
    pub mrenclave: Digest,
    /// The hash of the key that signed the enclave.
    pub mrsigner: Digest,
    /// Intel's judgment of the processor's firmware and settings, such as `UpToDate`.
    pub tcb_status: String,
    /// Intel's advisories that apply to the processor.
    pub advisories: Vec<String>,
}

/// The result for one `signer.reached`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum EnclaveOutcome {
    NoProof,
    Valid(ProvenEnclave),
    Invalid(QuoteError),
}

/// Why a remote attestation is invalid. It is serialized as its message.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum QuoteError {
    #[error("there is no collateral: add --collateral")]
    NoCollateral,
    /// The verifier's error for each file of collateral.
    #[error("{}", .0.join("; "))]
    Rejected(Vec<String>),
    #[error("the quote is not from an SGX enclave")]
    NotSgx,
    #[error("the quote attests to a different message")]
    WrongMessage,
}

impl Serialize for QuoteError {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// A `signer.reached`, and the result for its proof.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct EnclaveCheck {
    pub position: u64,
    pub signer: SignerId,
    pub build: Digest,
    /// The proof, which auditors need to get its collateral.
    pub quote: Option<Bytes>,
    pub outcome: EnclaveOutcome,
}

impl Collateral {
    /// Reads files in the JSON of `dcap-qvl`. They need no trust, because Intel has signed their parts.
    pub fn read(paths: &[impl AsRef<Path>], now_s: u64) -> Result<Self, LogFinding> {
        let mut files = Vec::new();
        for path in paths.iter().map(AsRef::<Path>::as_ref) {
            let json = std::fs::read(path).map_err(|error| LogFinding::io(path, error))?;
            let mut file: QuoteCollateralV3 = serde_json::from_slice(&json).map_err(|error| {
                LogFinding::io(path, format!("this is not collateral: {error}"))
            })?;
            // Each proof has its host's certificate. With one here, the file would fit only that host.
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
        // Report data has 64 bytes, so zeros follow the hash.
        let report_data = [Digest::sha256(message.as_bytes()).0, [0; 32]].concat();
        self.verify(quote.as_slice(), &report_data)
            .map_or_else(EnclaveOutcome::Invalid, EnclaveOutcome::Valid)
    }
}

/// Verifies a log, and returns the result for each `signer.reached`. An invalid proof doesn't stop it, because
/// nothing in the log depends on one.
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

    const QUOTE: &[u8] = include_bytes!("../tests/dcap-qvl/sgx_quote");
    const COLLATERAL: &str =
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/dcap-qvl/sgx_quote_collateral.json");
    /// 1 July 2025, when the collateral was valid.
    const VALID_AT_S: u64 = 1_751_328_000;
    /// The place of the report data in a quote.
    const REPORT_DATA: std::ops::Range<usize> = 368..432;

    fn verify_at(quote: &[u8], now_s: u64) -> Result<ProvenEnclave, QuoteError> {
        let collateral = Collateral::read(&[COLLATERAL], now_s).unwrap();
        collateral.verify(quote, quote.get(REPORT_DATA).unwrap())
    }

    #[test]
    fn a_real_proof_names_its_enclave() {
        let enclave = verify_at(QUOTE, VALID_AT_S).unwrap();
        assert!(enclave.mrenclave.to_string().starts_with("33d8736db756ed49"));
        assert!(enclave.mrsigner.to_string().starts_with("815f42f11cf64430"));
        assert_eq!(enclave.tcb_status, "ConfigurationAndSWHardeningNeeded");
        assert_eq!(enclave.advisories, ["INTEL-SA-00289", "INTEL-SA-00615"]);
    }

    #[test]
    fn a_changed_proof_is_invalid() {
        // The bytes of the debug flag, of MRENCLAVE, and of the report data.
        for index in [96, 112, REPORT_DATA.start] {
            let mut quote = QUOTE.to_vec();
            *quote.get_mut(index).unwrap() ^= 2;
            assert!(verify_at(&quote, VALID_AT_S).is_err(), "{index}");
        }
    }

    #[test]
    fn expired_collateral_proves_nothing() {
        assert!(verify_at(QUOTE, VALID_AT_S + 60 * 86_400).is_err());
    }

    #[test]
    fn a_real_proof_of_another_message_is_invalid() {
        let collateral = Collateral::read(&[COLLATERAL], VALID_AT_S).unwrap();
        let outcome = collateral.outcome(Some(&Bytes(QUOTE.to_vec())), "a signer's message");
        assert_eq!(outcome, EnclaveOutcome::Invalid(QuoteError::WrongMessage));
    }
}
