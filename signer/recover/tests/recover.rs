//! Tests `strongroom-recover` on keys that a trusted dealer splits. The end-to-end tests cover keys
//! from real ceremonies, and broadcast the sweeps.
//!
//! The tool rebuilds an MPC key offline. Each key share is backed up as *shards* (mnemonics that
//! the tool reads from standard input), and has a *sheet* (a JSON file with the backup's public
//! data). A *sweep* signs transactions that empty the wallet, from *chain data* that lists its
//! funds.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "clippy treats helpers of an integration test as product code"
)]

use std::{
    fs::{self, File},
    io::{BufRead, BufReader, Read, Write},
    net::TcpListener,
    os::unix::fs::PermissionsExt,
    process::{Command, Output, Stdio},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use bitcoin::{
    PrivateKey, base58,
    bech32::{self, Bech32},
    secp256k1::{Secp256k1, SecretKey},
};
use frost_core::{
    Ciphersuite, Identifier, SigningKey, VerifyingKey,
    keys::{self, IdentifierList},
};
use miniscript::Descriptor;
use rand::rngs::OsRng;
use serde_json::{Value, json};
use strongroom_chains::{
    DevicePublicKey, address_at, address_of,
    solana::{
        program::{SYSTEM, TOKEN},
        token_account,
    },
    threshold::frost::{Ed25519, Taproot},
};
use strongroom_domain::{AddressPath, Bytes, Network, key::Protocol};
use strongroom_secrets::Secret;
use strongroom_shards::split;
use tempfile::TempDir;

const SHEETS: [&str; 4] = ["--sheet", "0.json", "--sheet", "1.json"];

/// The 2-of-3 backups of participants 3 and 1 of a 2-of-3 key.
#[derive(Clone)]
struct Backups {
    network: Network,
    protocol: Protocol,
    public_key: Vec<u8>,
    sheets: Vec<Value>,
    /// The lines to type: two shards for each sheet.
    shards: Vec<String>,
}

/// Returns a key's public key, and the shares of participants 3 and 1.
fn deal<C: Ciphersuite>(seed: u8) -> (Vec<u8>, [(u16, Secret); 2]) {
    let key = SigningKey::<C>::deserialize(&[seed; 32]).unwrap();
    let (shares, _) = keys::split(&key, 3, 2, IdentifierList::Default, &mut OsRng).unwrap();
    let share = |number: u16| {
        let share = shares[&Identifier::try_from(number).unwrap()].signing_share();
        (number, Secret::new(share.serialize()))
    };
    (VerifyingKey::from(&key).serialize().unwrap(), [3, 1].map(share))
}

impl Backups {
    /// The same `seed` gives the same key, with new shares, as a refresh does.
    fn new(network: Network, seed: u8) -> Self {
        let protocol = Protocol::default_mpc(network.signs());
        let is_ed25519 = protocol == Protocol::FrostEd25519;
        let (public_key, shares) =
            if is_ed25519 { deal::<Ed25519>(seed) } else { deal::<Taproot>(seed) };
        let mut backups =
            Self { network, protocol, public_key, sheets: Vec::new(), shards: Vec::new() };
        for (participant, share) in shares {
            let split = split(protocol, &share, 3, 2).unwrap();
            backups.sheets.push(json!({
                "format": "strongroom-recovery-sheet/1",
                "key": format!("00000000-0000-0000-0000-{seed:012}"),
                "protocol": protocol,
                "public_key": Bytes(backups.public_key.clone()),
                "epoch": 1,
                "threshold": 2,
                "participant": participant,
                "commitment": split.commitment,
                "wallets": [{
                    "network": network,
                    "first_address": backups.address(0),
                    "address_count": 5,
                    "change_count": 0,
                }],
            }));
            let line = |at: usize| format!("{} {}", at + 1, split.shards[at].to_text().expose());
            backups.shards.extend([line(2), line(0)]);
        }
        backups
    }

    fn address(&self, index: u32) -> String {
        let key = (self.protocol, self.public_key.as_slice());
        address_at(self.network, key, AddressPath::deposit(index)).unwrap().to_string()
    }

    fn edited(&self, edit: impl FnOnce(&mut Self)) -> Self {
        let mut copy = self.clone();
        edit(&mut copy);
        copy
    }

    /// Returns a new directory with the sheets, `files`, and the tool's standard input: the shards
    /// followed by a Solana blockhash.
    fn directory(&self, files: &[(&str, &Value)]) -> TempDir {
        let directory = tempfile::tempdir().unwrap();
        let write =
            |name: &str, text: String| fs::write(directory.path().join(name), text).unwrap();
        for (number, sheet) in self.sheets.iter().enumerate() {
            write(&format!("{number}.json"), sheet.to_string());
        }
        for (name, content) in files {
            write(name, content.to_string());
        }
        let is_complete = self.shards.len() >= 4;
        let blockhash = if is_complete { base58::encode(&[5; 32]) } else { String::new() };
        write("shards", format!("{}\n{blockhash}", self.shards.join("\n")));
        directory
    }

    fn run(&self, arguments: &[&str], files: &[(&str, &Value)]) -> Run {
        let directory = self.directory(files);
        let output = Command::new(env!("CARGO_BIN_EXE_strongroom-recover"))
            .args(arguments)
            .args(&SHEETS[..2 * self.sheets.len()])
            .current_dir(directory.path())
            .stdin(File::open(directory.path().join("shards")).unwrap())
            .output()
            .unwrap();
        Run { directory, output }
    }

    fn keys(&self) -> Run {
        self.run(&["keys", "--count", "3", "--out", "out"], &[])
    }

    fn sweep_to(&self, to: &str, data: &Value) -> Run {
        let arguments = ["sweep", "--count", "150", "--chain-data", "data", "--out", "out"];
        self.run(&[&arguments[..], &["--to", to]].concat(), &[("data", data)])
    }

    fn sweep(&self, data: &Value) -> Run {
        self.sweep_to(&Self::new(self.network, 9).address(0), data)
    }
}

struct Run {
    directory: TempDir,
    output: Output,
}

impl Run {
    fn printed(&self) -> String {
        String::from_utf8([&self.output.stdout[..], &self.output.stderr].concat()).unwrap()
    }

    #[track_caller]
    fn file(&self) -> Value {
        assert!(self.output.status.success(), "{}", self.printed());
        let path = self.directory.path().join("out");
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
    }

    #[track_caller]
    fn refused(&self, reason: &str) {
        assert_eq!(self.output.status.code(), Some(1), "{}", self.printed());
        assert!(self.printed().contains(reason), "{}", self.printed());
        assert!(!self.directory.path().join("out").exists());
    }
}

#[test]
fn each_exported_key_controls_its_address_and_is_never_printed() {
    let networks = [
        Network::BITCOIN,
        Network::LITECOIN,
        Network::BITCOIN_CASH,
        Network::ETHEREUM,
        Network::TRON,
        Network::STARKNET,
    ];
    for network in networks {
        let backups = Backups::new(network, 1);
        let run = backups.keys();
        let file = run.file();
        for index in 0..3 {
            let entry = &file["keys"][index as usize];
            let text = entry["private_key"].as_str().unwrap();
            assert!(!run.printed().contains(text));
            let key: SecretKey = text.parse().unwrap();
            let address = address_of(network, &key.public_key(&Secp256k1::new()).serialize());
            assert_eq!(address.unwrap().as_str(), backups.address(index));
            assert_eq!(entry["address"], backups.address(index));
            let wif = entry["wif"].as_str().map(|wif| PrivateKey::from_wif(wif).unwrap().inner);
            assert_eq!(wif, (network == Network::BITCOIN_CASH).then_some(key));
            assert_eq!(entry["deployment"]["salt"] == "0x0", network == Network::STARKNET);
        }
    }
}

#[test]
fn descriptors_derive_the_addresses_whatever_the_parity_of_the_key() {
    let all = [1, 2].map(|seed| Backups::new(Network::BITCOIN, seed));
    assert_ne!(all[0].public_key[0], all[1].public_key[0]);
    for backups in all {
        let file = backups.keys().file();
        for (branch, index, entry) in [(0, 0, 0), (0, 2, 2), (1, 0, 3)] {
            let text = file["descriptors"][branch]["desc"].as_str().unwrap();
            assert!(text.starts_with("tr(xprv") && text.contains('#'));
            let (descriptor, _) = Descriptor::parse_descriptor(&Secp256k1::new(), text).unwrap();
            let child = descriptor.at_derivation_index(index).unwrap();
            let address = child.address(bitcoin::Network::Bitcoin).unwrap();
            assert_eq!(file["keys"][entry]["address"], address.to_string());
        }
        assert_eq!(file["descriptors"][0]["range"], json!([0, 2]));
    }
}

#[test]
fn one_sheet_lists_as_many_addresses_as_asked_for_and_the_change() {
    let backups = Backups::new(Network::BITCOIN, 1).edited(|backups| {
        backups.sheets.pop();
        backups.shards.clear();
    });
    backups.run(&["addresses"], &[]).refused("The sheets count 5, but only up to the backup");
    assert!(backups.run(&["addresses", "--count=4"], &[]).printed().contains("--count omits some"));
    let listed =
        String::from_utf8(backups.run(&["addresses", "--count=1005"], &[]).output.stdout).unwrap();
    let lines: Vec<_> = listed.lines().collect();
    assert_eq!(lines.len(), 1_006);
    assert_eq!(lines[1_004], format!("0/1004 {}", backups.address(1_004)));
    assert!(lines[1_005].starts_with("1/0 "));
}

#[test]
fn sibling_networks_are_mentioned() {
    let backups = Backups::new(Network::ETHEREUM, 1).edited(|it| {
        let mut sibling = it.sheets[1]["wallets"][0].clone();
        sibling["network"] = json!("base");
        it.sheets[1]["wallets"].as_array_mut().unwrap().push(sibling);
    });
    let printed = backups.keys().printed();
    assert!(printed.contains("--network base") && !printed.contains("--network ethereum"));
}

#[test]
fn wrong_shards_give_no_key() {
    let backups = Backups::new(Network::ETHEREUM, 1);
    backups.edited(|it| it.shards.truncate(3)).keys().refused("only 1 of 2 shards");
    backups.edited(|it| it.shards[1] = it.shards[0].clone()).keys().refused("was already entered");
    backups.edited(|it| it.shards.swap(1, 3)).keys().refused("doesn't belong to this backup");
    backups.edited(|it| it.shards[0] = "zoo zoo".into()).keys().refused("number first");
    let earlier = Backups::new(Network::ETHEREUM, 1).shards.remove(3);
    backups.edited(|it| it.shards[3] = earlier).keys().refused("doesn't belong to this backup");
    let mut words: Vec<_> = backups.shards[2].split(' ').collect();
    words[7] = "mistyped";
    let run = backups.edited(|it| it.shards[2] = words.join(" ")).keys();
    run.refused("only word 7 is wrong");
    assert!(!run.printed().contains("mistyped") && !run.printed().contains(&words[1..4].join(" ")));
}

#[test]
fn sheets_that_do_not_belong_together_give_no_key() {
    let backups = Backups::new(Network::ETHEREUM, 1);
    backups.edited(|it| it.sheets.truncate(1)).keys().refused("too few shares: 1 of 2");
    backups.edited(|it| it.sheets[1] = it.sheets[0].clone()).keys().refused("same share");
    backups.edited(|it| it.sheets[1]["epoch"] = json!(2)).keys().refused("different epochs");
    let mix = |other: Backups| {
        backups.edited(|it| {
            it.sheets[1] = other.sheets[1].clone();
            it.shards[2..].clone_from_slice(&other.shards[2..]);
        })
    };
    mix(Backups::new(Network::ETHEREUM, 2)).keys().refused("different keys");
    // A share of another epoch, on a sheet that claims the same one.
    mix(Backups::new(Network::ETHEREUM, 1)).keys().refused("don't rebuild");
}

#[test]
fn altered_sheets_give_no_key() {
    let backups = Backups::new(Network::ETHEREUM, 1);
    let other = Backups::new(Network::ETHEREUM, 2);
    let altered = |sheets: usize, fields: &[(&str, Value)]| {
        let edit = |it: &mut Backups| {
            for sheet in &mut it.sheets[..sheets] {
                for (pointer, value) in fields {
                    *sheet.pointer_mut(pointer).unwrap() = value.clone();
                }
            }
        };
        backups.edited(edit).keys()
    };
    let foreign = |pointer| (pointer, other.sheets[0].pointer(pointer).unwrap().clone());
    let (key, address) = (foreign("/public_key"), foreign("/wallets/0/first_address"));
    for field in [key.clone(), address.clone(), ("/wallets/0/network", json!("tron"))] {
        altered(2, &[field]).refused("its first address doesn't follow");
    }
    let replaced = [key, address];
    altered(1, &replaced).refused("one was altered");
    altered(2, &replaced).refused("don't rebuild");
    altered(1, &[("/participant", json!(2))]).refused("don't rebuild");
    altered(1, &[("/participant", json!(0))]).refused("was altered");
    altered(2, &[("/threshold", json!(1))]).refused("was altered");
    altered(1, &[foreign("/commitment")]).refused("doesn't belong to this backup");
    altered(1, &[("/format", json!("strongroom-recovery-sheet/2"))]).refused("not in the format");
    altered(1, &[("/epoch", json!("one"))]).refused("is not a recovery sheet");
    // The other protocol of this curve has the same key, but another first address.
    let taproot = backups.edited(|it| it.protocol = Protocol::FrostSecp256k1Tr);
    let address = ("/wallets/0/first_address", json!(taproot.address(0)));
    altered(2, &[("/protocol", json!(taproot.protocol)), address]).refused("has no MPC wallet");
}

#[test]
fn a_sheet_from_before_the_wallet_needs_the_network() {
    let backups = Backups::new(Network::TRON, 1).edited(|it| {
        (it.sheets[0]["wallets"], it.sheets[1]["wallets"]) = (json!([]), json!([]));
    });
    backups.keys().refused("add --network");
    let on = |network| backups.run(&["keys", "--count=1", "--out=out", "--network", network], &[]);
    assert_eq!(on("tron").file()["keys"][0]["address"], backups.address(0));
    on("bitcoin").refused("has no MPC wallet");
    on("lightning").refused("in your own node");
}

#[test]
fn the_wrong_command_or_an_existing_file_is_refused() {
    Backups::new(Network::SOLANA, 1).keys().refused("use `sweep`");
    let backups = Backups::new(Network::ETHEREUM, 1);
    backups.sweep(&json!({})).refused("use `keys`");
    backups.run(&["keys", "--out", "0.json"], &[]).refused("already exists");
    // Not even root can create a file in `/proc`.
    for out in ["missing/out", "/proc/out"] {
        let run = backups.edited(|it| it.shards.clear()).run(&["keys", "--out", out], &[]);
        run.refused("in a writable directory");
    }
}

/// Returns chain data in which 20 addresses each hold SOL and a token.
fn solana_data(backups: &Backups) -> Value {
    let token = json!({
        "program": base58::encode(&TOKEN),
        "mint": base58::encode(&[7; 32]),
        "decimals": 6,
        "amount": "2500000",
    });
    let account = |index| {
        let lamports = 1_000_000_000 + index;
        json!({ "address": backups.address(index), "lamports": lamports, "tokens": [token] })
    };
    let accounts: Vec<_> = (0..20).map(account).collect();
    json!({ "accounts": accounts })
}

/// Verifies the size and signatures of each transaction, and returns their messages.
fn solana_messages(file: &Value) -> Vec<Vec<u8>> {
    let message = |transaction: &Value| {
        let raw = BASE64_STANDARD.decode(transaction["raw"].as_str().unwrap()).unwrap();
        assert!(raw.len() <= 1_232);
        let (signatures, message) = raw[1..].split_at(64 * usize::from(raw[0]));
        let keys = message[4..].as_chunks::<32>().0;
        for (signature, key) in signatures.as_chunks::<64>().0.iter().zip(keys) {
            assert!(DevicePublicKey::Ed25519(*key).verifies(message, signature));
        }
        message.to_vec()
    };
    file["transactions"].as_array().unwrap().iter().map(message).collect()
}

#[test]
fn a_solana_sweep_is_split_and_leaves_the_payer_nothing() {
    let backups = Backups::new(Network::SOLANA, 1);
    let run = backups.sweep(&solana_data(&backups));
    let messages = solana_messages(&run.file());
    assert!(messages.len() > 1);
    assert_eq!(run.printed().matches("2.500000 of the token").count(), 20);
    // A message starts with its number of signatures, each of which costs 5,000 lamports. The
    // richest address pays them, and 2,282,880 of rent for the destination's token account.
    let fees: u64 = messages.iter().map(|message| 5_000 * u64::from(message[0])).sum();
    let last_amount = u64::from_le_bytes(*messages.last().unwrap().last_chunk().unwrap());
    assert_eq!(last_amount, 1_000_000_019 - fees - 2_282_880);
    assert!(messages.iter().all(|message| blockhash_of(message) == [5; 32]));
    let total = 20_000_000_190 - fees - 2_282_880;
    let (sol, mint) = (total - 19_000_000_000, base58::encode(&[7; 32]));
    assert!(run.printed().contains(&format!("receives:\n  19.{sol} SOL\n  50.000000 {mint}\n")));
}

fn blockhash_of(message: &[u8]) -> &[u8] {
    &message[4 + 32 * usize::from(message[3])..][..32]
}

#[test]
fn a_solana_sweep_can_leave_the_rent() {
    let backups = Backups::new(Network::SOLANA, 1);
    let account =
        |index, lamports| json!({ "address": backups.address(index), "lamports": lamports });
    // 890,880 lamports is the rent-exempt minimum. The first address also pays 10,000 in fees.
    let accounts = [account(0, 2_900_880), account(1, 1_890_880), account(2, 890_880)];
    let run = backups.sweep(&json!({ "accounts": accounts, "leave_rent": true }));
    assert_eq!(solana_messages(&run.file())[0][0], 2, "the third address has nothing to move");
    for line in ["0.001000000 SOL from", "0.002000000 SOL from", "receives:\n  0.003000000 SOL"] {
        assert!(run.printed().contains(line), "{}", run.printed());
    }
}

#[test]
fn a_solana_destination_without_a_key_needs_a_flag() {
    let backups = Backups::new(Network::SOLANA, 1);
    let to = base58::encode(&token_account(&[1; 32], &TOKEN, &[7; 32]).unwrap());
    let data = solana_data(&backups);
    backups.sweep_to(&to, &data).refused("--allow-off-curve");
    let arguments = ["sweep", "--count=20", "--chain-data=data", "--out=out", "--allow-off-curve"];
    let run = backups.run(&[&arguments[..], &["--to", &to]].concat(), &[("data", &data)]);
    assert_eq!(run.file()["to"], to);
}

#[test]
fn a_terminal_signs_again_without_the_shards() {
    let backups = Backups::new(Network::SOLANA, 1);
    let directory = backups.directory(&[("data", &solana_data(&backups))]);
    let command = format!(
        "'{}' sweep --count 20 --chain-data data --out out --to {} {}",
        env!("CARGO_BIN_EXE_strongroom-recover"),
        Backups::new(Network::SOLANA, 9).address(0),
        SHEETS.join(" "),
    );
    // util-linux's `script` provides the terminal.
    let mut script = Command::new("timeout");
    script.args(["60", "script", "-qec", &command, "/dev/null"]).current_dir(directory.path());
    let mut child = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut keyboard = child.stdin.take().unwrap();
    let mut screen = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut enter = |input: &str, expected: &str| {
        writeln!(keyboard, "{input}").unwrap();
        assert!(screen.any(|line| line.unwrap().contains(expected)), "expected `{expected}`");
    };
    let (data, out) = (directory.path().join("data"), directory.path().join("out"));
    let signed = || solana_messages(&serde_json::from_slice(&fs::read(&out).unwrap()).unwrap());
    enter(&format!("\n{}", backups.shards.join("\n")), "Fetch a blockhash");
    enter("mistyped", "not a blockhash");
    enter(&format!("\n\n{}", base58::encode(&[5; 32])), "wrote the signed");
    assert!(signed().len() > 1);
    fs::remove_file(&data).unwrap();
    enter("", "error: data");
    let rest = json!({ "accounts": [solana_data(&backups)["accounts"][3]] });
    fs::write(&data, rest.to_string()).unwrap();
    enter(&format!("\n\n{}", base58::encode(&[6; 32])), "wrote the signed");
    assert_eq!(signed().iter().map(|message| blockhash_of(message)).collect::<Vec<_>>(), [[6; 32]]);
    keyboard.write_all(b"\x04").unwrap();
    assert!(child.wait().unwrap().success());
}

#[test]
fn each_solana_transaction_needs_a_nonce_of_its_own() {
    let backups = Backups::new(Network::SOLANA, 1);
    let sweep = |seeds: Vec<u8>| {
        let text = |seed: u8| base58::encode(&[seed; 32]);
        let nonce = |seed| json!({ "account": text(seed), "blockhash": text(seed + 100) });
        let nonces: Vec<_> = seeds.into_iter().map(nonce).collect();
        backups.sweep(&json!({ "nonces": nonces, "accounts": solana_data(&backups)["accounts"] }))
    };
    sweep(vec![]).refused("too few nonce accounts: 0 of");
    sweep(vec![10; 20]).refused("too few nonce accounts: 1 of");
    for (seed, message) in (110..).zip(solana_messages(&sweep((10..30).collect()).file())) {
        let (blockhash, calls) = message[4 + 32 * usize::from(message[3])..].split_at(32);
        assert_eq!(blockhash, [seed; 32]);
        assert_eq!(calls[6..11], [4, 4, 0, 0, 0], "the first instruction advances the nonce");
    }
}

#[test]
fn hostile_solana_data_is_refused() {
    let backups = Backups::new(Network::SOLANA, 1);
    let data = solana_data(&backups);
    let with = |pointer: &str, value: Value| {
        let mut data = data.clone();
        *data.pointer_mut(pointer).unwrap() = value;
        backups.sweep(&data)
    };
    let system = base58::encode(&SYSTEM);
    with("/accounts/3/tokens/0/program", json!(system)).refused("is not a token program");
    with("/accounts/3/address", json!(backups.address(150))).refused("not an address of the");
    with("/accounts/3/address", json!(backups.address(4))).refused("twice");
    with("/accounts", json!([])).refused("no funds");
    let poor = json!([{ "address": backups.address(0), "lamports": 890_880 }]);
    with("/accounts", poor).refused("pay 0.000005000 SOL");
    backups.sweep_to(&system, &data).refused("burn address");
    backups.sweep_to(&backups.address(7), &data).refused("belongs to this wallet");
    backups.sweep_to("0x00", &data).refused("--to: ");
    backups.edited(|it| it.shards.truncate(3)).sweep(&data).refused("only 1 of 2 shards");
    let run = backups.edited(|it| it.shards.push(it.shards[0].clone())).sweep(&data);
    run.refused("not a blockhash");
    assert!(!run.printed().contains(&backups.shards[0]));
}

/// Returns chain data in which each of `count` addresses holds 2 ADA and a token of its own.
fn cardano_data(backups: &Backups, count: u32) -> Value {
    let utxo = |index| {
        let token = json!({ "unit": format!("{index:056x}{index:064x}"), "quantity": "1200" });
        json!({
            "address": backups.address(index),
            "tx_hash": "ab".repeat(32),
            "output_index": index,
            "amount": [{ "unit": "lovelace", "quantity": "2000000" }, token],
        })
    };
    json!({
        "parameters": { "min_fee_a": 44, "min_fee_b": 155_381, "coins_per_utxo_size": "4310" },
        "utxos": (0..count).map(utxo).collect::<Vec<_>>(),
    })
}

#[test]
fn a_cardano_sweep_is_split_to_fit_the_size_limits() {
    let backups = Backups::new(Network::CARDANO, 1);
    let run = backups.sweep(&cardano_data(&backups, 150));
    // Two transactions would do for the inputs, but not for the tokens.
    assert_eq!(run.file()["transactions"].as_array().unwrap().len(), 3);
    assert_eq!(run.printed().matches("ADA from 50 UTXOs").count(), 3);
    assert_eq!(run.printed().matches("1200 of the token").count(), 150);
    assert_eq!(run.printed().matches("\n  1200 0000").count(), 150, "a total for each token");
}

#[test]
fn a_cardano_sweep_copes_with_what_strangers_send() {
    let backups = Backups::new(Network::CARDANO, 1);
    let mut data = cardano_data(&backups, 3);
    let (prefix, own) = bech32::decode(&backups.address(1)).unwrap();
    let staked = |header: u8| {
        json!(bech32::encode::<Bech32>(prefix, &[&[header], &own[1..], &[7; 28]].concat()).unwrap())
    };
    data["utxos"][0]["reference_script_hash"] = Value::Null;
    data["utxos"][1]["address"] = staked(0x01);
    data["utxos"][2]["reference_script_hash"] = json!("cd".repeat(28));
    let (run, hash) = (backups.sweep(&data), "ab".repeat(32));
    run.file();
    assert!(run.printed().contains(&format!("Skipping {hash}#2, with 2.000000 ADA and 1 tokens")));
    assert!(run.printed().contains("ADA from 2 UTXOs"));

    let token = |index: u32| json!({ "unit": format!("{index:0120x}"), "quantity": "1" });
    data["utxos"][1]["amount"].as_array_mut().unwrap().extend((0..200).map(token));
    backups.sweep(&data).refused(&format!("{hash}#1 has too many tokens"));
    // A script with the same hash as the key.
    data["utxos"][1]["address"] = staked(0x11);
    backups.sweep(&data).refused("not an address of the wallet");
}

#[test]
fn hostile_cardano_data_is_refused() {
    let backups = Backups::new(Network::CARDANO, 1);
    let with = |pointer: &str, value: Value| {
        let mut data = cardano_data(&backups, 2);
        *data.pointer_mut(pointer).unwrap() = value;
        backups.sweep(&data)
    };
    with("/parameters/min_fee_b", json!(5_000_000)).refused("is above 5.000000 ADA");
    with("/parameters/min_fee_b", json!(3_500_000)).refused("too little ADA");
    with("/utxos/1/output_index", json!(0)).refused("twice");
    with("/utxos/1/address", json!(backups.address(150))).refused("not an address of the wallet");
    with("/utxos/1/amount/0/quantity", json!(u64::MAX.to_string())).refused("above 2^64");
    with("/utxos/1/amount/1/unit", json!("\u{1b}[2J")).refused("not a policy ID");
    with("/utxos", json!([])).refused("no funds");
    // The enterprise script address among the examples of CIP-19.
    let script = "addr1w8phkx6acpnf78fuvxn0mkew3l0fd058hzquvz7w36x4gtcyjy7wx";
    backups.sweep_to(script, &cardano_data(&backups, 2)).refused("is a script");
}

/// Runs the guide's shell block that contains `fragment` for one address, against a server that gives
/// these responses in turn. Returns `chain.json`, which exists exactly if the block succeeded.
fn collect(fragment: &str, responses: &[(u16, &str)]) -> Option<Value> {
    let guide = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/wallets/recover.md");
    let guide = fs::read_to_string(guide).unwrap();
    let mut blocks = guide.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    let block = blocks.find(|block| block.contains(fragment)).unwrap();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", server.local_addr().unwrap());
    let respond = |(status, body): &(u16, &str)| {
        format!("HTTP/1.0 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len())
    };
    let responses: Vec<_> = responses.iter().map(respond).collect();
    std::thread::spawn(move || {
        for (response, stream) in responses.iter().zip(server.incoming()) {
            let mut stream = stream.unwrap();
            stream.read_exact(&mut [0]).unwrap();
            stream.write_all(response.as_bytes()).unwrap();
            stream.read_to_end(&mut Vec::new()).unwrap();
        }
    });
    let directory = tempfile::tempdir().unwrap();
    let result = directory.path().join("chain.json");
    fs::write(directory.path().join("addresses.txt"), "0/0 first\n").unwrap();
    fs::write(&result, "stale").unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", block]).current_dir(directory.path()).env("no_proxy", "127.0.0.1");
    let output =
        shell.env("RPC", &url).env("BLOCKFROST", &url).env("PROJECT", "x").output().unwrap();
    assert_eq!(output.status.success(), result.exists(), "{output:?}");
    Some(serde_json::from_slice(&fs::read(result).ok()?).unwrap())
}

/// Returns the result of `good` responses after a 429, and checks that any bad response aborts.
fn collect_despite_faults(fragment: &str, good: &[(u16, &str)]) -> Value {
    let error = r#"{"error":{"code":-32005}}"#;
    for fault in [(402, r#"{"status_code":402}"#), (200, error), (200, ""), (200, "null")] {
        for place in 0..good.len() {
            let mut responses = good.to_vec();
            responses[place] = fault;
            assert_eq!(collect(fragment, &responses), None, "{fault:?} at {place}");
        }
    }
    collect(fragment, &[&good[..1], &[(429, "slow down")], &good[1..]].concat()).unwrap()
}

#[test]
#[ignore = "needs jq"]
fn the_guide_collects_all_solana_funds_or_aborts() {
    let tokens = |state: &str| {
        let amount = json!({ "amount": "7", "decimals": 6 });
        let info = json!({ "mint": "mint", "state": state, "tokenAmount": amount });
        let account = json!({ "owner": "program", "data": { "parsed": { "info": info } } });
        json!({ "result": { "value": [{ "pubkey": state, "account": account }] } }).to_string()
    };
    let (frozen, usable) = (tokens("frozen"), tokens("initialized"));
    let good = [(200, r#"{"result":{"value":5}}"#), (200, &frozen), (200, &usable)];
    let token = json!({
        "account": "initialized", "program": "program", "mint": "mint", "amount": "7", "decimals": 6,
    });
    let expected =
        json!({ "accounts": [{ "address": "first", "lamports": 5, "tokens": [token] }] });
    assert_eq!(collect_despite_faults("> accounts.json", &good), expected);
}

#[test]
#[ignore = "needs jq"]
fn the_guide_collects_all_cardano_funds_or_aborts() {
    let good = [(200, r#"{"min_fee_a":44}"#), (200, "[1]"), (200, "[2]"), (200, "[]")];
    assert_eq!(collect_despite_faults("> utxos.json", &good)["utxos"], json!([1, 2]));
    // Blockfrost returns 404 for an unused address, but so does a wrong URL.
    let unknown = (404, r#"{"status_code":404}"#);
    assert_eq!(collect("> utxos.json", &[good[0], unknown]).unwrap()["utxos"], json!([]));
    assert_eq!(collect("> utxos.json", &[unknown, unknown]), None);
}
