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
struct Ready {
    wallet: TestWallet,
    unsigned: UnsignedTx,
    part: PartialSignatures,
    signed: Bytes,
}

/// One fixture per script type, shared by all cases.
static READY: LazyLock<[Ready; 2]> = LazyLock::new(|| {
    SCRIPT_TYPES.map(|script_type| {
        let wallet = TestWallet::new(Network::LITECOIN_REGTEST, script_type, 2, 3);
        let unsigned = wallet.example();
        let part = wallet.sign(&unsigned, 0);
        let signed = unsigned.psbt_with(std::slice::from_ref(&part)).unwrap();
        Ready { wallet, unsigned, part, signed }
    })
});

fn ready(taproot: bool) -> &'static Ready {
    &READY[usize::from(taproot)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(120))]

    /// After a byte is overwritten or inserted, or the PSBT is truncated, it is either refused or
    /// yields the same signatures.
    #[test]
    fn a_corrupt_psbt_changes_nothing(
        taproot: bool, at: prop::sample::Index, how in 0..3, byte: u8,
    ) {
        let ready = ready(taproot);
        let mut bytes = ready.signed.as_slice().to_vec();
        let at = at.index(bytes.len());
        match how {
            0 => bytes[at] = byte,
            1 => bytes.truncate(at),
            _ => bytes.insert(at, byte),
        }
        if let Ok(parts) = ready.unsigned.partials(&bytes) {
            prop_assert_eq!(parts, vec![ready.part.clone()]);
        }
        let _ = UnsignedTx::parse(ready.wallet.chain, &bytes);
    }

    #[test]
    fn reading_invalid_bytes_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
        let framed = [b"psbt\xff".as_slice(), &bytes].concat();
        for ready in &*READY {
            for bytes in [&bytes, &framed] {
                prop_assert!(ready.unsigned.partials(bytes).is_err());
                let read = PartlySigned::read(ready.wallet.chain, &ready.wallet.descriptor, bytes);
                prop_assert!(read.is_err());
            }
            prop_assert!(ready.unsigned.check_signed(&bytes.clone().into()).is_err());
        }
    }

    #[test]
    fn reading_invalid_text_never_panics(
        taproot: bool, at: prop::sample::Index, with in "[0-9a-z(),/<>;*#h'\\[\\]]{0,3}",
    ) {
        let text = ready(taproot).wallet.descriptor.to_string();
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
        let ready = ready(taproot);
        let mut part = ready.part.clone();
        part.signatures[0][at] ^= flip;
        prop_assert!(ready.unsigned.check_partial(&part).is_err());
        // A valid signature that is attributed to another cosigner.
        let mut place = ready.part.clone();
        place.place = 1;
        prop_assert!(ready.unsigned.check_partial(&place).is_err());
    }
}

/// Every ECDSA signature has a malleated form with high `s`, which nodes don't relay.
#[test]
fn high_s_is_refused() {
    let ready = ready(false);
    assert_eq!(ready.wallet.descriptor.script_type(), ScriptType::P2wsh);
    let mut part = ready.part.clone();
    let s = part.signatures[0][32..].to_vec();
    let s = bitcoin::secp256k1::SecretKey::from_slice(&s).unwrap().negate();
    part.signatures[0][32..].copy_from_slice(&s.secret_bytes());
    assert!(ready.unsigned.check_partial(&part).is_err());
}
