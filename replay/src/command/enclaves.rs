//! The audit tool's `enclaves` command, which verifies offline the SGX remote attestations of
//! signers that are recorded in the log.

use crate::output::{CommandOutput, print_line, warn_if_unpinned};
use crate::pins::PinnedLog;
use clap::Args;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;
use strongroom_replay::{
    Collateral, EnclaveCheck, EnclaveOutcome, Fault, LogFinding, ProvenEnclave, enclaves,
};

#[derive(Args)]
pub(crate) struct Enclaves {
    #[command(flatten)]
    log: PinnedLog,
    /// File with currently valid Intel collateral (docs/operate/hardening.md). Repeat it for each
    /// processor type
    #[arg(long, value_name = "FILE")]
    collateral: Vec<PathBuf>,
}

impl Enclaves {
    pub(crate) fn run(&self, output: &CommandOutput) -> Result<u8, LogFinding> {
        // Collateral from the time of the attestation would hide keys that Intel has revoked since.
        let now_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let collateral = Collateral::read(&self.collateral, now_s)?;
        let checks = enclaves(&collateral, self.log.place.open()?, self.log.pins.expected()?)?;
        let proofs = checks.iter().filter(|check| check.quote.is_some()).count();
        if proofs == 0 {
            return Err(LogFinding::from_fault(
                Fault::NotThere,
                "the log contains no remote attestation",
            ));
        }
        let is_invalid =
            |check: &&EnclaveCheck| matches!(check.outcome, EnclaveOutcome::Invalid(_));
        let invalid = checks.iter().filter(is_invalid).count();
        let verdict = if invalid == 0 { "ok" } else { Fault::BadEnclave.name() };
        output.print(&serde_json::json!({ "verdict": verdict, "reports": checks }), || {
            for check in &checks {
                print_line(&describe(check));
            }
            warn_if_unpinned(&self.log.pins);
            print_line("NOTE any enclave can attest: compare MRENCLAVE with your own build");
            print_line(&match invalid {
                0 => format!("OK {proofs} of {} reports have a valid attestation", checks.len()),
                _ => {
                    format!("FAULT {verdict}: {invalid} of {proofs} attestations can't be verified")
                }
            });
        });
        Ok(if invalid == 0 { 0 } else { Fault::BadEnclave.exit_code() })
    }
}

fn describe(check: &EnclaveCheck) -> String {
    let outcome = match &check.outcome {
        EnclaveOutcome::NoProof => "no attestation".to_owned(),
        EnclaveOutcome::Invalid(error) => format!("INVALID: {}", error.to_string().escape_debug()),
        EnclaveOutcome::Valid(ProvenEnclave { mrenclave, mrsigner, tcb_status, advisories }) => {
            let advisories = advisories.join(" ");
            format!("MRENCLAVE {mrenclave}\n  MRSIGNER {mrsigner}\n  TCB {tcb_status} {advisories}")
        }
    };
    let EnclaveCheck { position, signer, build, .. } = check;
    format!("entry {position}, signer {signer}, build {build}\n  {outcome}")
}
