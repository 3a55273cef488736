//! HD derivation (BIP 32, BIP 44, BIP 86, SLIP 44), and which key controls each address under each
//! signing protocol. The sources of the vectors are listed in `chains/tests/vectors/SOURCES.md`.

use super::*;
use crate::{
    address_of,
    frost::{GroupKey, KeyPath},
};
use bitcoin::bip32::Xpub;
use std::str::FromStr;
use strongroom_domain::{AddressPath, Branch, KeyId, Network, key::Protocol};

const HARDENED: u32 = 1 << 31;
/// The mnemonic of the BIP 86 test vectors.
const ABANDON: &str = "abandon abandon abandon abandon abandon abandon abandon abandon abandon \
                       abandon abandon about";

fn address_path(branch: Branch, index: u32) -> AddressPath {
    AddressPath { branch, index }
}

/// Derives the public key at `path` from a BIP 39 mnemonic.
fn key_at(mnemonic: &str, path: &[u32]) -> [u8; 33] {
    let seed = bip39::Mnemonic::parse(mnemonic).unwrap().to_seed("");
    let curve = bitcoin::key::Secp256k1::new();
    let master = bitcoin::bip32::Xpriv::new_master(bitcoin::NetworkKind::Main, &seed).unwrap();
    let path: Vec<bitcoin::bip32::ChildNumber> = path.iter().map(|step| (*step).into()).collect();
    Xpub::from_priv(&curve, &master.derive_priv(&curve, &path).unwrap()).public_key.serialize()
}

#[test]
fn addresses_of_a_seed_match_the_published_vectors() {
    let junk = "test test test test test test test test test test test junk";
    for (mnemonic, network, purpose, [branch, index], address) in [
        (
            ABANDON,
            Network::BITCOIN,
            86,
            [0, 0],
            "bc1p5cyxnuxmeuwuvkwfem96lqzszd02n6xdcjrs20cac6yqjjwudpxqkedrcr",
        ),
        (
            ABANDON,
            Network::BITCOIN,
            86,
            [0, 1],
            "bc1p4qhjn9zdvkux4e44uhx8tc55attvtyu358kutcqkudyccelu0was9fqzwh",
        ),
        (
            ABANDON,
            Network::BITCOIN,
            86,
            [1, 0],
            "bc1p3qkhfews2uk44qtvauqyr2ttdsw7svhkl9nkm9s9c3x4ax5h60wqwruhk7",
        ),
        (junk, Network::ETHEREUM, 44, [0, 0], "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"),
        (junk, Network::ETHEREUM, 44, [0, 1], "0x70997970C51812dc3A010C7d01b50e0d17dc79C8"),
    ] {
        let account = [purpose, coin_type(network), 0].map(|step| step | HARDENED);
        let key = key_at(mnemonic, &[account.as_slice(), &[branch, index]].concat());
        assert_eq!(address_of(network, &key).unwrap().as_str(), address);
    }
}

#[test]
fn public_children_match_bip_32() {
    // Test vector 2, chain m to m/0; test vector 1, m/0' to m/0'/1.
    let rows = [
        (
            "xpub661MyMwAqRbcFW31YEwpkMuc5THy2PSt5bDMsktWQcFF8syAmRUapSCGu8ED9W6oDMSgv6Zz8idoc4a6mr8BDzTJY47LJhkJ8UB7WEGuduB",
            0,
            "xpub69H7F5d8KSRgmmdJg2KhpAK8SR3DjMwAdkxj3ZuxV27CprR9LgpeyGmXUbC6wb7ERfvrnKZjXoUmmDznezpbZb7ap6r1D3tgFxHmwMkQTPH",
        ),
        (
            "xpub68Gmy5EdvgibQVfPdqkBBCHxA5htiqg55crXYuXoQRKfDBFA1WEjWgP6LHhwBZeNK1VTsfTFUHCdrfp1bgwQ9xv5ski8PX9rL2dZXvgGDnw",
            1,
            "xpub6ASuArnXKPbfEwhqN6e3mwBcDTgzisQN1wXN9BJcM47sSikHjJf3UFHKkNAWbWMiGj7Wf5uMash7SyYq527Hqck2AxYysAA7xmALppuCkwQ",
        ),
    ];
    for (parent, number, child) in rows {
        let parent = Xpub::from_str(parent).unwrap();
        let number = bitcoin::bip32::ChildNumber::from_normal_idx(number).unwrap();
        let derived = parent.derive_pub(&*crate::frost::SECP, &[number]).unwrap();
        assert_eq!(derived.to_string(), child);
    }
}

/// Third-party wallets can import the xpub of a threshold key as watch-only, and derive the same
/// addresses.
#[test]
fn the_xpub_of_a_threshold_key_derives_its_addresses() {
    let group = GroupKey::from_bytes(&key_at(ABANDON, &[])).unwrap();
    let root = Xpub::from_str(&group.extended(Network::BITCOIN)).unwrap();
    for (branch, index) in [(Branch::Deposit, 0), (Branch::Deposit, 7), (Branch::Change, 3)] {
        let address_path = address_path(branch, index);
        let steps = [branch.number(), index]
            .map(|n| bitcoin::bip32::ChildNumber::from_normal_idx(n).unwrap());
        let key = root.derive_pub(&*crate::frost::SECP, &steps).unwrap().public_key.serialize();
        let ours = group.child(KeyPath::from(address_path)).unwrap();
        for network in [Network::BITCOIN, Network::LITECOIN] {
            assert_eq!(ours.address(network).unwrap(), address_of(network, &key).unwrap());
        }
        let account = address_of(Network::ETHEREUM, &key).unwrap();
        assert_eq!(ours.address(Network::ETHEREUM).unwrap(), account);
    }
    assert!(group.extended(Network::LITECOIN_REGTEST).starts_with("tpub"));
}

#[test]
fn every_network_has_the_coin_type_of_slip_44() {
    for network in Network::ALL {
        let expected = match (network.namespace(), network.name()) {
            ("eip155", _) => 60,
            ("solana", _) => 501,
            ("tron", _) => 195,
            ("cardano", _) => 1815,
            ("starknet", _) => 9004,
            (_, "bitcoin" | "lightning") => 0,
            (_, "litecoin") => 2,
            (_, "bitcoin-cash") => 145,
            // All testnets of the Bitcoin family use coin type 1.
            _ => 1,
        };
        assert_eq!(coin_type(network), expected, "{network}");
    }
}

#[test]
fn a_path_is_shown_with_the_id_of_its_key() {
    let key = "00000000-0000-0000-0000-000000000007".parse::<KeyId>().unwrap();
    let path = address_path(Branch::Deposit, 7);
    let id = "00000000-0000-0000-0000-000000000007";
    let shown_path = |protocol, network| describe_path(key, protocol, network, path);
    let tree = shown_path(Protocol::FrostSecp256k1Tr, Network::BITCOIN);
    assert_eq!(tree, format!("m/0/7 of key {id}"));
    for protocol in [Protocol::Pkcs11Secp256k1, Protocol::Dkls23Secp256k1] {
        let own = describe_path(key, protocol, Network::ETHEREUM, AddressPath::OMNIBUS);
        assert_eq!(own, format!("m of key {id}"));
        assert_eq!(shown_path(protocol, Network::BITCOIN_CASH), tree);
    }
    assert_eq!(shown_path(Protocol::Dkls23Secp256k1, Network::ETHEREUM), tree);
    let multisig = shown_path(Protocol::MultisigP2wsh, Network::BITCOIN);
    assert_eq!(multisig, format!("0/7 below every cosigner of key {id}"));
}

/// An ECDSA root key controls the first deposit address directly. All other addresses belong to
/// child keys.
#[test]
fn only_the_first_address_belongs_to_the_ecdsa_key_itself() {
    let key = key_at(ABANDON, &[]);
    let first = address_path(Branch::Deposit, 0);
    let second = address_path(Branch::Deposit, 1);
    for protocol in [Protocol::Pkcs11Secp256k1, Protocol::Dkls23Secp256k1] {
        assert_eq!(point_at(protocol, &key, first), Ok(key));
    }
    let child = GroupKey::from_bytes(&key).unwrap().child(KeyPath::from(second)).unwrap();
    assert_eq!(point_at(Protocol::Dkls23Secp256k1, &key, second), Ok(child.to_bytes()));
    // An HSM signs only with its root key, never with a child.
    let missing = point_at(Protocol::Pkcs11Secp256k1, &key, second);
    assert!(matches!(missing, Err(NoKey::Protocol { .. })));
    assert_ne!(point_at(Protocol::FrostSecp256k1Tr, &key, first), Ok(key));
    assert!(point_at(Protocol::MultisigP2wsh, &[], first).is_err());
    assert!(point_at(Protocol::FrostSecp256k1Tr, &[2; 32], first).is_err());
}
