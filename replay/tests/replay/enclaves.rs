//! Tests how the audit tool reports the SGX remote attestations of signers in a log. There is no
//! attestation from a real signer to test with, so none of these is valid.

use crate::{log_dir::LogDir, run};
use strongroom_chains_testkit::{Steps as _, scenario};
use strongroom_domain::{Bytes, Digest, signer::SignerBuild};

/// Writes a log in which three signers report their builds: with a garbage attestation, with none,
/// and with that of another program.
async fn write_log() -> LogDir {
    let mut ledger = scenario::genesis_only();
    let running = SignerBuild::new(Digest::sha256(b"a program"));
    let real_proof = Bytes(strongroom_testkit::data::sgx_quote());
    ledger.report_build(1, running.clone(), Some(Bytes(vec![7; 99])));
    ledger.report_build(2, running.clone(), None);
    ledger.report_build(3, running, Some(real_proof));
    LogDir::new(&ledger).await
}

#[tokio::test]
async fn verify_says_that_it_left_proofs_unverified() {
    let dir = write_log().await;
    let (code, text) = run(&["verify", dir.log.to_str().unwrap()]);
    assert!(code == 0 && text.contains("remote attestations were NOT VERIFIED (2)"), "{text}");
    let (_, json) = run(&["--json", "verify", dir.log.to_str().unwrap()]);
    assert!(json.contains(r#""unverified_enclave_proofs":2"#), "{json}");
}

#[cfg(feature = "enclaves")]
#[test]
fn an_invalid_proof_doesnt_stop_the_others() {
    use strongroom_replay::{
        Collateral, EnclaveOutcome, Expected, Fault, LogSource, QuoteError, enclaves,
    };

    let dir = tokio::runtime::Runtime::new().unwrap().block_on(write_log());
    let log = dir.log.to_str().unwrap();
    let file = strongroom_testkit::data::sgx_collateral();
    let file = file.to_str().unwrap();
    // The collateral was valid on 1 July 2025.
    let collateral = Collateral::read(&[file], 1_751_328_000).unwrap();
    let source = LogSource::open(log, None).unwrap();
    let checks = enclaves(&collateral, source, Expected::default()).unwrap();
    assert!(matches!(checks[0].outcome, EnclaveOutcome::Invalid(_)));
    assert_eq!(checks[1].outcome, EnclaveOutcome::NoProof);
    assert_eq!(checks[2].outcome, EnclaveOutcome::Invalid(QuoteError::WrongMessage));

    let (code, text) = run(&["enclaves", log, "--collateral", file]);
    assert_eq!(code, i32::from(Fault::BadEnclave.exit_code()), "{text}");
    assert!(text.contains("no attestation") && text.contains("2 of 2 attestations"), "{text}");
}
