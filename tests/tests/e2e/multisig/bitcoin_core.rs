//! Bitcoin Core as a cosigner of our multisig wallets, and as the tool that recovers them from
//! mnemonics. It is built without a wallet, so these tests use its descriptor RPCs.

use std::fs;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bitcoin::NetworkKind;
use bitcoin::bip32::{DerivationPath, Xpriv, Xpub};
use bitcoin::hashes::{Hash as _, HashEngine as _, Hmac, HmacEngine, sha512};
use bitcoin::secp256k1::Secp256k1;
use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_sandbox::journey::text;
use strongroom_sandbox::regtest::{BitcoinRegtest as _, Core};

use super::{OfflineWallet, broadcast, cosigner::with_fee, propose};

const SCRIPT_TYPES: [&str; 2] = ["p2wsh", "p2tr"];
/// The amount of each payment, as a cosigner types it to confirm.
const HALF: &str = "0.50000000 BTC\n";
const COIN: u64 = 100_000_000;

/// Derives a mnemonic's seed without our own code: one block of PBKDF2 (BIP 39).
fn seed(mnemonic: &str) -> [u8; 64] {
    let mut seed = [0; 64];
    let mut block = b"mnemonic\0\0\0\x01".to_vec();
    for _ in 0..2048 {
        let mut engine = HmacEngine::<sha512::Hash>::new(mnemonic.as_bytes());
        engine.input(&block);
        block = Hmac::from_engine(engine).to_byte_array().to_vec();
        seed.iter_mut().zip(&block).for_each(|(sum, byte)| *sum ^= byte);
    }
    seed
}

/// Returns the wallet's descriptor without its checksum, with the private keys of these cosigners.
fn descriptor_with_keys(wallet: &OfflineWallet, cosigners: &[usize]) -> String {
    let secp = Secp256k1::new();
    let path: DerivationPath = "m/48h/2h/0h/2h".parse().unwrap();
    let exported = fs::read_to_string(&wallet.descriptor).unwrap();
    let mut descriptor = exported.split_once('#').unwrap().0.to_owned();
    for cosigner in cosigners {
        let seed = seed(&wallet.cosigners[*cosigner].mnemonic);
        let master = Xpriv::new_master(NetworkKind::Test, &seed).unwrap();
        let private = master.derive_priv(&secp, &path).unwrap();
        let public = Xpub::from_priv(&secp, &private).to_string();
        assert!(descriptor.contains(&public), "{public} is not in {descriptor}");
        descriptor = descriptor.replace(&public, &private.to_string());
    }
    descriptor
}

fn sign_with_core(node: &Core, wallet: &OfflineWallet, cosigners: &[usize], psbt: &str) -> Value {
    let descriptors = json!([{ "desc": descriptor_with_keys(wallet, cosigners), "range": 1 }]);
    node.must("descriptorprocesspsbt", json!([psbt, descriptors]))
}

/// The first cosigner signs with `strongroom-signer multisig sign`. Returns the PSBT in base64.
fn sign_with_strongroom(wallet: &OfflineWallet, psbt: &str) -> String {
    let [given, signed] = ["given", "signed"].map(|name| wallet.directory.path().join(name));
    fs::write(&given, psbt).unwrap();
    let refused = wallet.cosigners[0].sign(wallet, &given, &signed, HALF).unwrap_err();
    wallet.cosigners[0].sign(wallet, &given, &signed, &with_fee(&refused, HALF)).unwrap();
    let psbt = fs::read(&signed).unwrap();
    fs::remove_file(signed).unwrap();
    STANDARD.encode(psbt)
}

/// Has Bitcoin Core create a PSBT that pays half of a UTXO of one coin, with change to the wallet.
fn create_psbt(node: &Core, wallet: &OfflineWallet, utxo: &Value, destination: &str) -> String {
    let inputs = json!([{ "txid": utxo["txid"], "vout": utxo["vout"] }]);
    let outputs = json!([{ destination: "0.5" }, { wallet.address(1): "0.4999" }]);
    node.must("createpsbt", json!([inputs, outputs])).as_str().unwrap().to_owned()
}

#[test]
#[ignore = "needs bitcoind"]
fn it_cosigns_our_psbts_and_we_cosign_its() {
    let node = &Core::bitcoind();
    let destination = node.new_address();
    for script_type in SCRIPT_TYPES {
        let wallet = OfflineWallet::new(Network::BITCOIN_REGTEST, script_type);

        // Our PSBT has version 0. Bitcoin Core signs first, and we finalize.
        let txid = node.fund(&wallet.address(0), COIN);
        let ours = STANDARD.encode(propose(&wallet, node, &txid, &destination).as_slice());
        let half_signed = sign_with_core(node, &wallet, &[1], &ours);
        assert_eq!(half_signed["complete"], false);
        let signed = wallet.directory.path().join("complete");
        fs::write(&signed, sign_with_strongroom(&wallet, &text(&half_signed, "psbt"))).unwrap();
        broadcast(node, wallet.combine(&[&signed]).unwrap().trim(), &destination);

        // Its PSBT has version 2. Both sign their own copy, and it combines and finalizes them.
        // Without `txindex`, it finds the funding transaction only in the mempool.
        let utxo = json!({ "txid": node.fund(&wallet.address(0), COIN), "vout": 0 });
        let created = create_psbt(node, &wallet, &utxo, &destination);
        let theirs = text(&sign_with_core(node, &wallet, &[], &created), "psbt");
        assert_eq!(node.must("decodepsbt", json!([theirs]))["psbt_version"], 2);
        let by_core = text(&sign_with_core(node, &wallet, &[2], &theirs), "psbt");
        let both =
            node.must("combinepsbt", json!([[by_core, sign_with_strongroom(&wallet, &theirs)]]));
        broadcast(node, &text(&node.must("finalizepsbt", json!([both])), "hex"), &destination);
    }
}

#[test]
#[ignore = "needs bitcoind"]
fn it_recovers_funds_from_the_descriptor_and_two_mnemonics() {
    let node = &Core::bitcoind();
    let destination = node.new_address();
    for script_type in SCRIPT_TYPES {
        let wallet = OfflineWallet::new(Network::BITCOIN_REGTEST, script_type);
        node.fund(&wallet.address(0), COIN);
        node.mine(1);
        let descriptor = fs::read_to_string(&wallet.descriptor).unwrap();
        let descriptors = json!([{ "desc": descriptor.trim(), "range": 1 }]);
        let found = node.must("scantxoutset", json!(["start", descriptors]));
        let psbt = create_psbt(node, &wallet, &found["unspents"][0], &destination);
        let signed = sign_with_core(node, &wallet, &[0, 2], &psbt);
        broadcast(node, &text(&signed, "hex"), &destination);
    }
}
