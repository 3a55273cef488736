//! Benchmarks address derivation, which a signer performs once for every address in the event log.
//!
//! Run `cargo bench -p strongroom-chains --bench addresses`.

#![expect(clippy::unwrap_used, reason = "a benchmark that can't go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "a benchmark reports on its standard output")]
#![expect(clippy::disallowed_methods, reason = "a benchmark needs a clock")]

use std::time::Instant;
use strongroom_chains::address_at;
use strongroom_domain::{AddressPath, Network, key::Protocol};

const COUNT: u32 = 50_000;
/// The secp256k1 generator (SEC 2, section 2.4.1), used as the wallet's public key.
const SECP256K1: &str = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
/// The edwards25519 base point (RFC 8032, section 5.1), used as the wallet's public key.
const ED25519: &str = "5866666666666666666666666666666666666666666666666666666666666666";

fn main() {
    for (network, protocol, key) in [
        (Network::LITECOIN, Protocol::FrostSecp256k1Tr, SECP256K1),
        (Network::ETHEREUM, Protocol::Dkls23Secp256k1, SECP256K1),
        (Network::TRON, Protocol::Dkls23Secp256k1, SECP256K1),
        (Network::STARKNET, Protocol::Dkls23Secp256k1, SECP256K1),
        (Network::SOLANA, Protocol::FrostEd25519, ED25519),
        (Network::CARDANO, Protocol::FrostEd25519, ED25519),
    ] {
        let key = hex::decode(key).unwrap();
        let started = Instant::now();
        for index in 1..=COUNT {
            address_at(network, (protocol, &key), AddressPath::deposit(index)).unwrap();
        }
        // Microseconds per address equal seconds per million addresses.
        println!(
            "{network}: {} s for a million",
            started.elapsed().as_micros() / u128::from(COUNT)
        );
    }
}
