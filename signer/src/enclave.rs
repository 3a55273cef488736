//! Gets a proof that the signer runs in an SGX enclave, from the files that Gramine offers there. The signer
//! only passes it on, and `strongroom-replay enclaves` verifies it (`docs/operate/enclave.md`).

use std::{
    fs, io,
    path::Path,
    sync::{Mutex, PoisonError},
};

use strongroom_domain::{Bytes, Digest};

const ATTESTATION_DIRECTORY: &str = "/dev/attestation";

/// Gramine keeps one value of report data for all threads, so only one at a time may ask for a proof.
static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

/// Why a signer in an enclave got no proof.
#[derive(Debug, thiserror::Error)]
pub enum EnclaveError {
    #[error(
        "can't get the enclave's proof, because {ATTESTATION_DIRECTORY}/{file} fails: {source}"
    )]
    File { file: &'static str, source: io::Error },
    #[error("the enclave's attestation is {0:?}: set sgx.remote_attestation to \"dcap\"")]
    OtherType(String),
}

/// Returns a proof (an SGX quote) with the SHA-256 of `message`. Returns `None` outside of an enclave, and
/// if its manifest turns attestation off.
pub fn proof(message: &str) -> Result<Option<Bytes>, EnclaveError> {
    proof_from(Path::new(ATTESTATION_DIRECTORY), message)
}

fn proof_from(directory: &Path, message: &str) -> Result<Option<Bytes>, EnclaveError> {
    let failed = |file| move |source| EnclaveError::File { file, source };
    let attestation_type = match fs::read_to_string(directory.join("attestation_type")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        text => text.map_err(failed("attestation_type"))?,
    };
    match attestation_type.trim() {
        "dcap" => {}
        "none" => return Ok(None),
        other => return Err(EnclaveError::OtherType(other.to_owned())),
    }
    // Report data has 64 bytes, so zeros follow the hash.
    let report_data = [Digest::sha256(message.as_bytes()).0, [0; 32]].concat();
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    // Gramine takes the data when the file is closed, which `write` does before it returns.
    fs::write(directory.join("user_report_data"), report_data)
        .map_err(failed("user_report_data"))?;
    let quote = fs::read(directory.join("quote")).map_err(failed("quote"))?;
    Ok(Some(Bytes(quote)))
}

/// A directory stands in for Gramine's files, so these tests show only what the signer reads and writes.
#[cfg(test)]
mod tests {
    use super::*;

    fn directory_with(attestation_type: &str) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("attestation_type"), attestation_type).unwrap();
        directory
    }

    #[test]
    fn the_enclave_gets_the_hash_of_the_message() {
        let directory = directory_with("dcap");
        fs::write(directory.path().join("quote"), [3, 0, 2]).unwrap();
        assert_eq!(proof_from(directory.path(), "abc").unwrap(), Some(Bytes(vec![3, 0, 2])));
        let report_data = fs::read(directory.path().join("user_report_data")).unwrap();
        // FIPS 180-2, appendix B.1.
        let hash = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(hex::encode(report_data), format!("{hash}{}", "00".repeat(32)));
    }

    #[test]
    fn without_attestation_there_is_no_proof() {
        let directory = directory_with("none");
        assert_eq!(proof_from(directory.path(), "abc").unwrap(), None);
        assert_eq!(proof_from(&directory.path().join("missing"), "abc").unwrap(), None);
    }

    #[test]
    fn an_enclave_that_gives_no_proof_is_an_error() {
        let without_quote = proof_from(directory_with("dcap").path(), "abc");
        assert!(matches!(without_quote, Err(EnclaveError::File { file: "quote", .. })));
        let other_type = proof_from(directory_with("epid").path(), "abc");
        assert!(matches!(other_type, Err(EnclaveError::OtherType(_))));
    }
}
