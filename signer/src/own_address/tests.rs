//! Tests independent address verification: a signer confirms an address only if the log lists it
//! and the signer derives the same address from its own key.
//!
//! The fixtures build the log's records by hand, so they can contain whatever a compromised server
//! might write.

use super::*;
use std::collections::{BTreeMap, BTreeSet};
use strongroom_chains::frost::{GroupKey, KeyPath};
use strongroom_domain::{
    Branch, Bytes, Pool, ProposalId,
    key::{CeremonyPlan, PossessionStatus, Protocol},
    wallet::{Addresses, DerivedAddress, Funds, Tier, UtxoSet},
};

const NETWORK: Network = Network::LITECOIN_REGTEST;
/// The group public key that the signer holds: twice the secp256k1 generator.
const KEY: &str = "02c6047f9441ed7d6d3045406e95c07cd85c778e4b8cef3ca7abac09b95c709ee5";
/// An attacker's public key: the secp256k1 generator.
const OTHER: &str = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";

fn path(index: u32) -> AddressPath {
    AddressPath { branch: Branch::Deposit, index }
}

/// The deposit address that the group public key `key` has at `index`.
fn address(key: &str, index: u32) -> Address {
    let group = GroupKey::from_bytes(&hex::decode(key).unwrap()).unwrap();
    group.child(KeyPath::from(path(index))).unwrap().address(NETWORK).unwrap()
}

/// The log's record of a FROST key with this public key.
fn active(key: &str) -> ActiveKey {
    let id = "00000000-0000-0000-0000-000000000009";
    ActiveKey {
        plan: CeremonyPlan {
            key: id.parse().unwrap(),
            protocol: Protocol::FrostSecp256k1Tr,
            threshold: 2,
            participants: Vec::new(),
            waivers: [].into(),
        },
        public_key: Bytes(hex::decode(key).unwrap()),
        public_package: Bytes::default(),
        epoch: 1,
        former: std::collections::BTreeMap::new(),
        joiners: BTreeMap::new(),
        last_epoch_allocated: 1,
        change: None,
        backups: BTreeMap::new(),
        drilled: BTreeMap::new(),
        participants: BTreeMap::new(),
        cosigners: Vec::new(),
        expressions: BTreeMap::new(),
        parts: BTreeMap::new(),
        proof: PossessionStatus::Given { epoch: 1 },
        retired: false,
        wallets: [].into(),
        proposal: id.parse::<ProposalId>().unwrap(),
    }
}

/// The log's record of a wallet that lists these deposit addresses, each with its claimed index.
fn active_wallet(addresses: &[(u32, Address)]) -> ActiveWallet {
    let key = active(KEY).plan.key;
    let funds = Funds::Utxos(UtxoSet::default());
    let mut active_wallet = ActiveWallet {
        network: NETWORK,
        key,
        tier: Tier::Hot,
        addresses: Addresses::default(),
        funds,
        rotation: None,
        successors: [].into(),
        sibling: None,
        pool: Pool::Omnibus,
    };
    for (index, address) in addresses {
        let derived = DerivedAddress { path: path(*index), account: None };
        active_wallet.addresses.insert(address.clone(), derived);
    }
    active_wallet
}

/// Queries a signer that holds [`KEY`], regardless of the key that the log records (`logged`).
fn verify_address(
    active_wallet: &ActiveWallet,
    logged: &ActiveKey,
    query: &AddressQuery,
) -> Result<OwnAddress, OwnAddressError> {
    let wallet_key = WalletKey { active_wallet, key: logged.plan.key, active: logged };
    wallet_key.derive(&hex::decode(KEY).unwrap(), query)
}

#[test]
fn an_address_is_shown_if_the_log_and_the_signers_key_agree() {
    let active_wallet = active_wallet(&[(0, address(KEY, 0)), (7, address(KEY, 7))]);
    let key = active(KEY);
    let by_path = verify_address(&active_wallet, &key, &AddressQuery::At(path(7))).unwrap();
    assert_eq!(by_path.address, address(KEY, 7));
    assert_eq!(by_path.path, format!("m/0/7 of key {}", key.plan.key));
    let by_text =
        verify_address(&active_wallet, &key, &AddressQuery::Text(address(KEY, 7))).unwrap();
    assert_eq!(by_path, by_text);
    // QR codes carry bech32 addresses in uppercase.
    let scanned = address(KEY, 7).as_str().to_uppercase().parse().unwrap();
    assert_eq!(verify_address(&active_wallet, &key, &AddressQuery::Text(scanned)), Ok(by_text));
    // Sanity check: different paths give different addresses.
    let addresses: BTreeSet<_> = (0..7).map(|index| address(KEY, index)).collect();
    assert_eq!(addresses.len(), 7);
}

#[test]
fn a_forged_address_in_the_log_is_refused_with_a_warning() {
    let forged = address(OTHER, 7);
    let active_wallet = active_wallet(&[(0, address(KEY, 0)), (7, forged.clone())]);
    for query in [AddressQuery::At(path(7)), AddressQuery::Text(forged.clone())] {
        let refusal = verify_address(&active_wallet, &active(KEY), &query).unwrap_err();
        let OwnAddressError::Forged { logged, derived, .. } = &refusal else {
            panic!("{refusal}");
        };
        assert_eq!((logged, derived), (&forged, &address(KEY, 7)));
        assert!(refusal.to_string().starts_with("DO NOT USE"));
    }
    // Swap two addresses. Both belong to the key, but neither is at the path that the log claims.
    let swapped = self::active_wallet(&[(0, address(KEY, 7)), (7, address(KEY, 0))]);
    let refusal =
        verify_address(&swapped, &active(KEY), &AddressQuery::Text(address(KEY, 7))).unwrap_err();
    assert!(matches!(refusal, OwnAddressError::Forged { .. }));
}

#[test]
fn a_log_with_another_key_is_refused() {
    let active_wallet = active_wallet(&[(0, address(OTHER, 0))]);
    let refusal =
        verify_address(&active_wallet, &active(OTHER), &AddressQuery::At(path(0))).unwrap_err();
    assert!(matches!(refusal, OwnAddressError::OtherKey { .. }));
}

#[test]
fn an_address_outside_the_log_is_not_shown() {
    let active_wallet = active_wallet(&[(0, address(KEY, 0))]);
    for query in [AddressQuery::At(path(1)), AddressQuery::Text(address(KEY, 1))] {
        let refusal = verify_address(&active_wallet, &active(KEY), &query).unwrap_err();
        assert!(matches!(refusal, OwnAddressError::NotInLog(_)));
    }
}
