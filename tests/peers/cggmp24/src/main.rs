//! A benchmark of `cggmp24`, a third-party threshold ECDSA library, for comparison with the DKLs23
//! library that our signers use. It generates a 2-of-3 key and signs with it, without presignatures.
//!
//! All parties run on one thread and exchange their messages in memory, as in our `threshold`
//! benchmark. Each time is therefore the CPU time of all parties together.

use std::time::{Duration, Instant};

use cggmp24::{DataToSign, ExecutionId, KeyShare, PregeneratedPrimes, supported_curves::Secp256k1};
use rand_core::OsRng;
use round_based::sim;
use sha2::Sha256;

const THRESHOLD: u16 = 2;
const PARTIES: u16 = 3;
const SIGNATURES: u8 = 6;

fn timed<T>(work: impl FnOnce() -> T) -> (Duration, T) {
    let started = Instant::now();
    let result = work();
    (started.elapsed(), result)
}

fn generate_key() -> Vec<KeyShare<Secp256k1>> {
    let (time, primes) = timed(|| {
        (0..PARTIES).map(|_| PregeneratedPrimes::generate(&mut OsRng)).collect::<Vec<_>>()
    });
    println!("cggmp24 2-of-3 safe primes: {time:.1?}");
    let (time, auxiliary) = timed(|| {
        sim::run_with_setup(primes, |index, party, primes| async move {
            let id = ExecutionId::new(b"auxiliary data");
            cggmp24::aux_info_gen(id, index, PARTIES, primes).start(&mut OsRng, party).await
        })
    });
    println!("cggmp24 2-of-3 auxiliary data: {time:.1?}");
    let (time, shares) = timed(|| {
        sim::run(PARTIES, |index, party| async move {
            let dkg = cggmp24::keygen::<Secp256k1>(ExecutionId::new(b"DKG"), index, PARTIES);
            dkg.set_threshold(THRESHOLD).start(&mut OsRng, party).await
        })
    });
    println!("cggmp24 2-of-3 DKG: {time:.1?}");
    let parts = shares.unwrap().expect_ok().into_iter().zip(auxiliary.unwrap().expect_ok());
    parts.map(|parts| KeyShare::from_parts(parts).unwrap()).collect()
}

/// Returns the time of one signature, which is then verified.
fn sign(shares: &[KeyShare<Secp256k1>], number: u8) -> Duration {
    let signers: Vec<u16> = (0..THRESHOLD).collect();
    let (signers, id, data) = (&signers, &[number], &DataToSign::digest::<Sha256>(&[number]));
    let (time, signatures) = timed(|| {
        sim::run_with_setup(&shares[..signers.len()], |index, party, share| async move {
            let signing = cggmp24::signing(ExecutionId::new(id), index, signers, share);
            signing.sign(&mut OsRng, party, data).await
        })
    });
    let signature = signatures.unwrap().expect_ok().expect_eq();
    signature.verify(&shares[0].shared_public_key, data).unwrap();
    time
}

fn main() {
    let shares = generate_key();
    let fastest = (0..SIGNATURES).map(|number| sign(&shares, number)).min().unwrap();
    println!("cggmp24 2-of-3 signing: {fastest:.1?}, the fastest of {SIGNATURES}");
}
