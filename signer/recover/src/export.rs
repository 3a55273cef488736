//! `strongroom-recover keys`: converts a secp256k1 key to the formats that standard wallets import.

use bitcoin::{
    PrivateKey,
    bip32::{ChainCode, ChildNumber, Fingerprint, Xpriv},
    secp256k1::{Scalar, Secp256k1, SecretKey},
};
use miniscript::Descriptor;
use serde_json::{Map, Value, json};
use strongroom_chains::{
    address_of, bitcoin::Chain, frost::GroupKey, starknet, threshold::frost::Taproot,
};
use strongroom_domain::{AddressPath, Branch, key::Protocol};

use crate::{BoxError, key, sheets::Wallet};

/// Rebuilds the MPC key from the backup shards on standard input, and returns the contents of the
/// key file.
pub(crate) fn export(wallet: &Wallet) -> Result<Value, BoxError> {
    let network = wallet.network;
    if wallet.protocol == Protocol::FrostEd25519 {
        return Err(format!("no wallet on {network} imports an MPC key: use `sweep`").into());
    }
    // Both secp256k1 protocols use plain Shamir shares, so one ciphersuite interpolates either.
    let root = SecretKey::from_slice(&key::from_shards::<Taproot>(wallet)?.serialize())?;
    let group_key = GroupKey::from_bytes(wallet.public_key.as_slice())?;
    let chain = Chain::for_network(network).ok();
    let secp = Secp256k1::new();
    let mut keys = Vec::new();
    for (path, address) in &wallet.addresses {
        // On an account-based network, the wallet's main (omnibus) address uses the root key
        // itself.
        let key = if *path == AddressPath::OMNIBUS && chain.is_none() {
            root
        } else {
            root.add_tweak(&Scalar::from_be_bytes(group_key.child((*path).into())?.offset())?)?
        };
        let point = key.public_key(&secp).serialize();
        if address_of(network, &point)? != *address {
            return Err(format!("a bug: the key at {path} doesn't control {address}").into());
        }
        let mut entry = Map::new();
        entry.insert("path".into(), json!(path.to_string()));
        entry.insert("address".into(), json!(address));
        entry.insert("private_key".into(), json!(hex::encode(key.secret_bytes())));
        if let Some(chain) = chain.filter(|chain| chain.cash) {
            entry.insert("wif".into(), json!(PrivateKey::new(key, chain.key_kind).to_wif()));
        }
        if let Some(deployment) = starknet::deployment_data(network, &point) {
            entry.insert("deployment".into(), deployment);
        }
        keys.push(entry);
    }
    let Some(chain) = chain.filter(|chain| !chain.cash) else {
        return Ok(json!({ "network": network, "keys": keys }));
    };
    let extended = Xpriv {
        network: chain.key_kind,
        depth: 0,
        parent_fingerprint: Fingerprint::default(),
        child_number: ChildNumber::Normal { index: 0 },
        private_key: root,
        chain_code: ChainCode::from(group_key.chain_code()),
    };
    let deposit = descriptor(wallet, &extended, Branch::Deposit)?;
    let change = descriptor(wallet, &extended, Branch::Change)?;
    Ok(json!({ "network": network, "descriptors": [deposit, change], "keys": keys }))
}

/// Returns a request for Bitcoin Core's `importdescriptors` that covers one branch (BIP 386).
fn descriptor(wallet: &Wallet, key: &Xpriv, branch: Branch) -> Result<Value, BoxError> {
    let text = format!("tr({key}/{}/*)", branch.number());
    // The parser's error could quote the key.
    let (descriptor, secrets) = Descriptor::parse_descriptor(&Secp256k1::new(), &text)
        .map_err(|_secret| "a bug: the descriptor is invalid")?;
    let last = wallet.addresses.keys().rfind(|path| path.branch == branch);
    Ok(json!({
        "desc": descriptor.to_string_with_secret(&secrets),
        "range": [0, last.map_or(0, |path| path.index)],
        "timestamp": 0,
        "internal": branch == Branch::Change,
    }))
}
