//! Property tests that feed corrupt PSBTs, descriptors and signatures to the multisig parsers,
//! which must neither panic nor accept a forgery.

use super::{SCRIPT_TYPES, ScriptType, TestWallet};
use crate::bitcoin::multisig::{
    Descriptor, KeyExpression, PartialSignatures, PartlySigned, UnsignedTx,
};
use proptest::prelude::*;
use std::sync::LazyLock;
use strongroom_domain::{Bytes, Network};

/// An example transaction with one cosigner's signatures, both on their own (`part`) and in a PSBT
/// (`signed`).
struct Fixture {
    wallet: TestWallet,
    unsigned: UnsignedTx,
    part: PartialSignatures,
    signed: Bytes,
}

/// One fixture per script type, shared by all cases.
static FIXTURES: LazyLock<[Fixture; 2]> = LazyLock::new(|| {
    SCRIPT_TYPES.map(|script_type| {
        let wallet = TestWallet::new(Network::LITECOIN_REGTEST, script_type, 2, 3);
        let unsigned = wallet.example();
        let part = wallet.sign(&unsigned, 0);
        let signed = unsigned.psbt_with(std::slice::from_ref(&part)).unwrap();
        Fixture { wallet, unsigned, part, signed }
    })
});

fn fixture(taproot: bool) -> &'static Fixture {
    &FIXTURES[usize::from(taproot)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(120))]

    /// After a byte is overwritten or inserted, or the PSBT is truncated, it is either refused or
    /// yields the same signatures.
    #[test]
    fn a_corrupt_psbt_never_yields_different_signatures(
        taproot: bool, at: prop::sample::Index, mutation in 0..3, byte: u8,
    ) {
        let fixture = fixture(taproot);
        let mut bytes = fixture.signed.as_slice().to_vec();
        let at = at.index(bytes.len());
        match mutation {
            0 => bytes[at] = byte,
            1 => bytes.truncate(at),
            _ => bytes.insert(at, byte),
        }
        if let Ok(parts) = fixture.unsigned.partials(&bytes) {
            prop_assert_eq!(parts, vec![fixture.part.clone()]);
        }
        let _ = UnsignedTx::parse(fixture.wallet.chain, &bytes);
    }

    #[test]
    fn reading_invalid_bytes_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
        let framed = [b"psbt\xff".as_slice(), &bytes].concat();
        for fixture in &*FIXTURES {
            for bytes in [&bytes, &framed] {
                prop_assert!(fixture.unsigned.partials(bytes).is_err());
                let read = PartlySigned::read(fixture.wallet.chain, &fixture.wallet.descriptor, bytes);
                prop_assert!(read.is_err());
            }
            prop_assert!(fixture.unsigned.check_signed(&bytes.clone().into()).is_err());
        }
    }

    #[test]
    fn reading_invalid_text_never_panics(
        taproot: bool, at: prop::sample::Index, with in "[0-9a-z(),/<>;*#h'\\[\\]]{0,3}",
    ) {
        let text = fixture(taproot).wallet.descriptor.to_string();
        let at = at.index(text.len());
        let changed = format!("{}{with}{}", &text[..at], &text[at + 1..]);
        if let Ok(descriptor) = changed.parse::<Descriptor>() {
            prop_assert_eq!(descriptor.to_string().parse::<Descriptor>().unwrap(), descriptor);
        }
        let _ = changed.parse::<KeyExpression>();
        let _ = Descriptor::import(&changed);
    }

    #[test]
    fn a_changed_signature_is_refused(taproot: bool, at in 0..64usize, flip in 1..=255u8) {
        let fixture = fixture(taproot);
        let mut part = fixture.part.clone();
        part.signatures[0][at] ^= flip;
        prop_assert!(fixture.unsigned.check_partial(&part).is_err());
        // A valid signature that is attributed to another cosigner.
        let mut misattributed = fixture.part.clone();
        misattributed.key_index = 1;
        prop_assert!(fixture.unsigned.check_partial(&misattributed).is_err());
    }
}

/// Every ECDSA signature has a malleated form with high `s`, which nodes don't relay.
#[test]
fn high_s_is_refused() {
    let fixture = fixture(false);
    assert_eq!(fixture.wallet.descriptor.script_type(), ScriptType::P2wsh);
    let mut part = fixture.part.clone();
    let s = part.signatures[0][32..].to_vec();
    let s = bitcoin::secp256k1::SecretKey::from_slice(&s).unwrap().negate();
    part.signatures[0][32..].copy_from_slice(&s.secret_bytes());
    assert!(fixture.unsigned.check_partial(&part).is_err());
}
