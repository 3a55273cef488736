//! The command `enclaves` verifies signers' proofs that they run in SGX enclaves. It uses no network.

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
    /// File with Intel's collateral that is valid today (docs/operate/enclave.md). Repeat it for
    /// each kind of processor
    #[arg(long, value_name = "FILE")]
    collateral: Vec<PathBuf>,
}

impl Enclaves {
    pub(crate) fn run(&self, output: &CommandOutput) -> Result<u8, LogFinding> {
        // Collateral from the time of a proof would hide keys that Intel has revoked since.
        let now_s = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let collateral = Collateral::read(&self.collateral, now_s)?;
        let checks = enclaves(&collateral, self.log.place.open()?, self.log.pins.expected()?)?;
        let proofs = checks.iter().filter(|check| check.quote.is_some()).count();
        if proofs == 0 {
            return Err(LogFinding::from_fault(
                Fault::NotThere,
                "the log has no proof of an enclave",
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
            print_line("NOTE any enclave can make a proof: compare MRENCLAVE with your own build");
            print_line(&match invalid {
                0 => format!("OK {proofs} of {} reports have a valid proof", checks.len()),
                _ => format!("FAULT {verdict}: {invalid} of {proofs} proofs can't be verified"),
            });
        });
        Ok(if invalid == 0 { 0 } else { Fault::BadEnclave.exit_code() })
    }
}

fn describe(check: &EnclaveCheck) -> String {
    let outcome = match &check.outcome {
        EnclaveOutcome::NoProof => "no proof".to_owned(),
        EnclaveOutcome::Invalid(error) => format!("INVALID: {}", error.to_string().escape_debug()),
        EnclaveOutcome::Valid(ProvenEnclave { mrenclave, mrsigner, tcb_status, advisories }) => {
            let advisories = advisories.join(" ");
            format!("MRENCLAVE {mrenclave}\n  MRSIGNER {mrsigner}\n  TCB {tcb_status} {advisories}")
        }
    };
    let EnclaveCheck { position, signer, build, .. } = check;
    format!("entry {position}, signer {signer}, build {build}\n  {outcome}")
}
