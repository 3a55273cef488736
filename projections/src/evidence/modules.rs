//! Lists the cryptographic libraries in this version of Strongroom, for the auditors' evidence
//! report.

use std::sync::LazyLock;

use serde::Deserialize;

use super::Module;

/// Cargo's lock file, which records the version of every linked library.
const LOCK_FILE: &str = include_str!("../../../Cargo.lock");

/// Each library and its purpose. None is FIPS 140 certified or runs a self-test at startup.
const LIBRARIES: &[(&str, &str)] = &[
    ("argon2", "derives keys from passphrases"),
    ("aws-lc-rs", "TLS to KurrentDB"),
    ("bip39", "makes seeds from words"),
    ("blake2", "hashes of addresses and transactions"),
    ("bulletproofs", "proves that hidden reserves cover claims"),
    ("chacha20poly1305", "encrypts files"),
    ("crypto_box", "encrypts messages between signers"),
    ("curve25519-dalek", "hidden totals, and addresses of Ed25519 keys"),
    ("dcap-qvl", "verifies proofs of enclaves, for auditors"),
    ("dkls23-secp256k1", "threshold ECDSA keys"),
    ("ed25519-dalek", "signatures of users, logs, witnesses and TLS handshakes"),
    ("frost-ed25519", "threshold Ed25519 keys"),
    ("frost-secp256k1-tr", "threshold keys for Taproot"),
    ("hmac", "authenticates data"),
    ("k256", "verifies signatures of transactions"),
    ("merlin", "hashes in the proofs of hidden totals"),
    ("ml-dsa", "signs and verifies checkpoints"),
    ("ml-kem", "key exchange of TLS, together with X25519"),
    ("p256", "verifies approvals"),
    ("ring", "TLS, and the hash of the running binary"),
    ("secp256k1", "signatures and addresses of Bitcoin's family"),
    ("sha2", "hashes"),
    ("sha3", "hashes of EVM networks and Tron"),
    ("starknet-types-core", "hashes of Starknet"),
    ("webauthn-rs-core", "verifies passkeys that sign in"),
];

#[derive(Deserialize)]
struct Lock {
    package: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
}

pub(super) fn all() -> Vec<Module> {
    // Parsing can't fail in practice, because Cargo built this binary from the same file.
    static LOCKED: LazyLock<Vec<Package>> = LazyLock::new(|| {
        toml::from_str::<Lock>(LOCK_FILE).map_or_else(|_| Vec::new(), |lock| lock.package)
    });
    let module = |(name, used_for): &(&'static str, &'static str)| {
        let matching_packages = LOCKED.iter().filter(|package| package.name == *name);
        let versions = matching_packages.map(|package| package.version.clone()).collect();
        Module {
            name: (*name).to_owned(),
            versions,
            used_for: (*used_for).to_owned(),
            certificate: "none".to_owned(),
            self_test: "none".to_owned(),
        }
    };
    LIBRARIES.iter().map(module).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_module_has_a_version() {
        for module in super::all() {
            assert!(!module.versions.is_empty(), "{} isn't built in any more", module.name);
        }
    }
}
