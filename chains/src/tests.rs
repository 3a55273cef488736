//! Address derivation and parsing across all networks. Behavior specific to one chain family is
//! tested in that family's directory.

use crate::frost::{GroupKey, KeyPath};
use crate::{AddressError, address_of, bitcoin, parse_address};
use strongroom_domain::{Network, SignatureKind};

/// A valid compressed secp256k1 public key.
const KEY: [u8; 33] = {
    // The generator of secp256k1: SEC 2, 2.4.1.
    let mut key = [0x02; 33];
    let x = *b"\x79\xbe\x66\x7e\xf9\xdc\xbb\xac\x55\xa0\x62\x95\xce\x87\x0b\x07\
               \x02\x9b\xfc\xdb\x2d\xce\x28\xd9\x59\xf2\x81\x5b\x16\xf8\x17\x98";
    let mut at = 0;
    while at < 32 {
        key[at + 1] = x[at];
        at += 1;
    }
    key
};

/// The public key of RFC 8032, section 7.1, test 1.
const ED25519_KEY: [u8; 32] = *b"\xd7\x5a\x98\x01\x82\xb1\x0a\xb7\xd5\x4b\xfe\xd3\xc9\x64\x07\x3a\
                                 \x0e\xe1\x72\xf3\xda\xa6\x23\x25\xaf\x02\x1a\x68\xf7\x07\x51\x1a";

/// A valid public key on the curve that `network` uses.
pub(crate) fn key(network: Network) -> &'static [u8] {
    match network.signs() {
        SignatureKind::Taproot | SignatureKind::Ecdsa => &KEY,
        SignatureKind::Ed25519 => &ED25519_KEY,
    }
}

#[test]
fn a_keys_address_is_valid_only_on_its_own_network() {
    for network in Network::ALL {
        let address = address_of(network, key(network)).unwrap();
        assert_eq!(parse_address(network, address.as_str()), Ok(address.clone()));
        // Lightning accepts Bitcoin addresses, because the node can return its funds on chain.
        let is_elsewhere = |other: &Network| {
            other.namespace() != network.namespace() && !other.holds(network.native_asset())
        };
        for other in Network::ALL.into_iter().filter(is_elsewhere) {
            assert!(parse_address(other, address.as_str()).is_err(), "{address} on {other}");
        }
        let mut wrong = KEY;
        wrong[0] = 4;
        assert!(address_of(network, &wrong).is_err());
        assert!(address_of(network, &key(network)[1..]).is_err());
    }
}

#[test]
fn a_child_keys_address_commits_to_its_output_key() {
    let group = GroupKey::from_bytes(&KEY).unwrap();
    for index in 0..4 {
        let child = group.child(KeyPath { change: 0, index }).unwrap();
        let signs_for = bitcoin::Destination::P2tr(child.output_key().serialize());
        assert_eq!(bitcoin::Destination::p2tr(&child.to_bytes()), Ok(signs_for));
    }
}

#[test]
fn an_address_of_another_network_is_reported_as_such() {
    for (network, text) in [
        (Network::LITECOIN, "bc1p5cyxnuxmeuwuvkwfem96lqzszd02n6xdcjrs20cac6yqjjwudpxqkedrcr"),
        (Network::BITCOIN, "ltc1p5cyxnuxmeuwuvkwfem96lqzszd02n6xdcjrs20cac6yqjjwudpxq4arnzx"),
        (Network::BITCOIN, "mqjsAm5L4wVq41BmCEwybSkAmKJjf4zMgD"),
        (Network::BITCOIN, "LYW5o985ZgXDQXRR3u9fReeKhkcS11Hdur"),
    ] {
        let error = parse_address(network, text).unwrap_err();
        assert!(matches!(error, AddressError::WrongNetwork { .. }), "{text}: {error}");
    }
}

/// QR codes contain Bitcoin addresses in upper case (BIP 173), and some software ignores EIP-55.
#[test]
fn an_address_in_either_case_gets_its_canonical_spelling() {
    // Base58 is case-sensitive.
    let in_base58 = |network: &Network| ["solana", "tron"].contains(&network.namespace());
    for network in Network::ALL.into_iter().filter(|network| !in_base58(network)) {
        let right = address_of(network, key(network)).unwrap();
        for text in [right.as_str().to_uppercase(), right.as_str().to_lowercase()] {
            let text = text.replace("0X", "0x");
            assert_eq!(parse_address(network, &text), Ok(right.clone()), "{text}");
        }
    }
}

#[test]
fn each_kind_of_invalid_address_has_its_own_error() {
    let taproot = "bc1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vqzk5jj0";
    let off_the_curve = bitcoin::Destination::P2tr([0xff; 32]);
    let off_the_curve =
        off_the_curve.address(bitcoin::Chain::for_network(Network::BITCOIN).unwrap()).unwrap();
    for (text, reason) in [
        (taproot.replace("jj0", "Jj0").as_str(), AddressError::MixedCase),
        (&taproot.replace("jj0", "jj9"), AddressError::Checksum),
        ("1BoatSLRHtKNngkdXEeobR76b53LETtpyU", AddressError::Checksum),
        (
            "bc1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vqh2y7hd",
            AddressError::Bech32mExpected,
        ),
        ("bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kemeawh", AddressError::Bech32Expected),
        ("bc1zw508d6qejxtdg4y5r3zarvaryvaxxpcs", AddressError::WitnessVersion { version: 2 }),
        ("bc1pw5dgrnzv", AddressError::Program),
        (off_the_curve.as_str(), AddressError::NotAPoint),
        ("", AddressError::NotAnAddress { network: Network::BITCOIN }),
        ("hello", AddressError::NotAnAddress { network: Network::BITCOIN }),
    ] {
        assert_eq!(parse_address(Network::BITCOIN, text), Err(reason), "{text}");
    }
}
