//! Empties a wallet with the output of `strongroom-recover`, and without Strongroom's own
//! transaction code.
//!
//! For secp256k1 the tool exports private keys, which go to each ecosystem's library. For Ed25519
//! it signs a sweep itself, and the shell commands of the guide (`docs/wallets/recover.md`) fetch
//! the chain data and broadcast the result.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bitcoin::secp256k1::Secp256k1;
use bitcoin::{
    Amount, OutPoint, Psbt, ScriptBuf, Transaction, TxIn, TxOut, absolute, bip32::Xpriv,
    consensus::encode::serialize_hex, transaction,
};
use miniscript::{Descriptor, descriptor::DescriptorSecretKey, psbt::PsbtExt as _};
use serde_json::{Value, json};
use strongroom_harness::prelude::*;
use strongroom_harness::simulators::{Emulator, SPL, Validator};
use strongroom_sandbox::deployment::BitcoinNode;
use strongroom_sandbox::installed::repository_file;
use strongroom_sandbox::journey::text;
use strongroom_sandbox::regtest::{BitcoinRegtest as _, tool};

use super::backups::Backups;
use super::family::{Chain, Family, value};
use super::tool::{Tool, succeeded};

/// The paths that the guide's commands look up: the funded ones, and some empty ones. They start
/// several processes for each address, which would take minutes for all 1,100.
pub(super) const SAMPLE: [&str; 6] = ["0/0", "0/1", "0/500", "0/1000", "0/1099", "1/0"];

/// Moves all funds to the tool's destination, and mines the transactions.
pub(super) fn empty_wallet(
    chain: &Chain,
    tool: &Tool,
    backups: &Backups,
    addresses: &BTreeMap<String, String>,
) {
    let nodes = &chain.networks;
    let with_library = |script, url: &str| run_script(script, url, chain, tool, backups);
    match chain.family {
        Family::Litecoin => spend_descriptors(chain, &tool.recover(backups), addresses, &tool.to),
        Family::Cash => {
            let Some(BitcoinNode::Other { url, .. }) = &nodes.bitcoin else { unreachable!() };
            with_library("cash.mjs", url);
        }
        Family::Evm => with_library("evm.mjs", &nodes.ethereum.url()),
        Family::Tron => with_library("tron.mjs", &nodes.tron().url()),
        Family::Starknet => with_library("starknet.mjs", &nodes.starknet().url()),
        Family::Solana => sweep_solana(chain, tool, backups, addresses),
        Family::Cardano => {
            let sweep = tool.recover(backups);
            assert_eq!(sweep["transactions"].as_array().unwrap().len(), 1);
            std::fs::write(tool.directory.join("sweep.json"), sweep.to_string()).unwrap();
            let id = run_guide(chain, tool, "tx/submit");
            assert_eq!(id, sweep["transactions"][0]["id"].to_string());
            nodes.cardano().mine(1);
            assert_eq!(collect_chain_data(chain, tool, addresses, &SAMPLE), "0 UTXOs hold funds\n");
        }
    }
}

/// Writes `chain.json` with the funds at these paths, if the family needs it. Returns the script's
/// report.
pub(super) fn collect_chain_data(
    chain: &Chain,
    tool: &Tool,
    addresses: &BTreeMap<String, String>,
    paths: &[&str],
) -> String {
    if !chain.family.is_swept() {
        return String::new();
    }
    let mut lines = String::new();
    for (path, address) in addresses.iter().filter(|(path, _)| paths.contains(&path.as_str())) {
        writeln!(lines, "{path} {address}").unwrap();
    }
    std::fs::write(tool.directory.join("addresses.txt"), lines).unwrap();
    let is_solana = chain.family == Family::Solana;
    run_guide(chain, tool, if is_solana { "> accounts.json" } else { "> utxos.json" })
}

/// Runs the guide's shell block that contains `fragment`, and returns its output.
fn run_guide(chain: &Chain, tool: &Tool, fragment: &str) -> String {
    let guide = std::fs::read_to_string(repository_file("docs/wallets/recover.md")).unwrap();
    let mut blocks = guide.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    let block = blocks.find(|block| block.contains(fragment)).unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-ec", block]).current_dir(&tool.directory).env("no_proxy", "127.0.0.1");
    shell.env("PROJECT", "test").envs(chain.token.iter().map(|mint| ("MINTS", mint)));
    for (variable, network) in [("RPC", Validator::NETWORK), ("BLOCKFROST", Emulator::NETWORK)] {
        shell.envs(chain.networks.extra_node(network).map(|node| (variable, node.rpc_url())));
    }
    succeeded(&shell.output().unwrap())
}

/// Sweeps the last address with a typed blockhash, despite dust and an unwanted token, and then the
/// rest with a durable nonce.
fn sweep_solana(
    chain: &Chain,
    tool: &Tool,
    backups: &Backups,
    addresses: &BTreeMap<String, String>,
) {
    let node = chain.networks.solana();
    let path = tool.directory.join("chain.json");
    let read = || serde_json::from_slice::<Value>(&std::fs::read(&path).unwrap()).unwrap();
    let collect = |paths: &[&str], option: &str, value: Value| {
        collect_chain_data(chain, tool, addresses, paths);
        run_guide(chain, tool, "MINTS");
        let mut data = read();
        data[option] = value;
        std::fs::write(&path, data.to_string()).unwrap();
    };
    let broadcast = |sweep: Value| {
        std::fs::write(tool.directory.join("sweep.json"), sweep.to_string()).unwrap();
        let is_done = AtomicBool::new(false);
        std::thread::scope(|scope| {
            // It stops by itself too, so that a panic in the script doesn't hang the test.
            scope.spawn(|| {
                for _ in (0..100).take_while(|_| !is_done.load(Ordering::Relaxed)) {
                    std::thread::sleep(Duration::from_millis(300));
                    node.mine(1);
                }
            });
            assert!(run_guide(chain, tool, "sendTransaction").starts_with("confirmed "));
            is_done.store(true, Ordering::Relaxed);
        });
    };
    let (last, spam) = (&addresses["0/1000"], node.create_token(SPL));
    node.pay_token(&spam, last, 7);
    node.mine(1);
    collect(&["0/1000"], "leave_rent", json!(true));
    node.fund(last, 1);
    node.mine(1);
    let blockhash = run_guide(chain, tool, "getLatestBlockhash").trim().to_owned();
    broadcast(tool.recover_with(backups, &[blockhash]));
    assert_eq!((node.balance(last), node.token_balance(&spam, last)), (890_881, 7));

    collect(&SAMPLE, "nonces", json!([node.must("createNonce", json!([addresses["0/0"]]))]));
    let sweep = tool.recover(backups);
    // Carrying the sweep back from the offline host takes longer than a blockhash is valid.
    node.mine(200);
    broadcast(sweep);
    collect(&SAMPLE, "leave_rent", json!(false));
    assert_eq!(read()["accounts"], json!([{"address": last, "lamports": 0, "tokens": []}]));
}

/// Exports the keys, and passes them to a script in this directory.
fn run_script(script: &str, url: &str, chain: &Chain, offline: &Tool, backups: &Backups) {
    let keys = offline.directory.join("keys.json");
    std::fs::write(&keys, offline.recover(backups).to_string()).unwrap();
    let mut node = Command::new(tool("node"));
    node.arg(repository_file("tests/tests/e2e/recovery_tool").join(script));
    node.arg(repository_file(".tools/node_modules")).arg(url).arg(keys).arg(&offline.to);
    succeeded(&node.args(&chain.token).env("no_proxy", "127.0.0.1").output().unwrap());
}

/// Spends every UTXO in the range of the exported descriptors, with rust-miniscript and
/// rust-bitcoin. Litecoin Core's wallet can't import Taproot descriptors.
fn spend_descriptors(
    chain: &Chain,
    exported: &Value,
    addresses: &BTreeMap<String, String>,
    to: &str,
) {
    const FEE: Amount = Amount::from_sat(10_000);
    let (secp, node) = (Secp256k1::new(), &chain.networks.litecoin);
    let mut owners = BTreeMap::new();
    let mut masters: Vec<Xpriv> = Vec::new();
    for request in exported["descriptors"].as_array().unwrap() {
        let (descriptor, keys) =
            Descriptor::parse_descriptor(&secp, &text(request, "desc")).unwrap();
        let Some((_, DescriptorSecretKey::XPrv(key))) = keys.into_iter().next() else { panic!() };
        masters.push(key.xkey);
        let [first, last]: [u32; 2] = serde_json::from_value(request["range"].clone()).unwrap();
        let children = (first..=last).map(|index| descriptor.at_derivation_index(index).unwrap());
        owners.extend(children.map(|child| (child.script_pubkey(), child)));
    }
    let script = |of: &Value| ScriptBuf::from_hex(&text(of, "scriptPubKey")).unwrap();
    let utxos = chain.utxos(&addresses.values().cloned().collect::<Vec<_>>());
    let input = |utxo: &Value| {
        let vout = utxo["vout"].as_u64().unwrap().try_into().unwrap();
        let previous_output = OutPoint { txid: text(utxo, "txid").parse().unwrap(), vout };
        TxIn { previous_output, ..TxIn::default() }
    };
    let output = TxOut {
        value: utxos.iter().map(value).sum::<Amount>() - FEE,
        script_pubkey: script(&node.must("validateaddress", json!([to]))),
    };
    let mut psbt = Psbt::from_unsigned_tx(Transaction {
        version: transaction::Version::TWO,
        lock_time: absolute::LockTime::ZERO,
        input: utxos.iter().map(input).collect(),
        output: vec![output],
    })
    .unwrap();
    for (index, utxo) in utxos.iter().enumerate() {
        let spent = TxOut { value: value(utxo), script_pubkey: script(utxo) };
        psbt.inputs[index].witness_utxo = Some(spent);
        psbt.update_input_with_descriptor(index, &owners[&script(utxo)]).unwrap();
    }
    for master in masters {
        psbt.sign(&master, &secp).unwrap();
    }
    let signed = psbt.finalize(&secp).unwrap().extract_tx().unwrap();
    node.must("sendrawtransaction", json!([serialize_hex(&signed)]));
    node.mine(1);
}
