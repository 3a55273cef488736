//! Initializes the test institution in an empty directory, through the CLI.

use std::{
    fmt::Write as _,
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::Result;
use clap::Parser as _;
use serde_json::{Value, json};
use strongroom_api::access::{ApiTokenScope, ApiTokens, Grant};
use strongroom_chains_testkit::signing::{compressed_key, generator_key};
use strongroom_cli::{CliArguments, genesis::DraftFile};
use strongroom_domain::{AccountId, Address, KeyId, Network, UserId, WalletId};
use strongroom_domain_testkit::{genesis, names};
use strongroom_secrets::{Sealer, read_secret};
use strongroom_server::ServerArguments;
use strongroom_server::data_directory::DataDirectory;
use strongroom_service::{clock, state::ServerState};
use strongroom_store::{LogLocation, StoreOptions};
use strongroom_terminal::CliOutput;
use tempfile::TempDir;

use super::{ledger, witnesses};

/// In the form of a random key, which needs no slow derivation.
pub(crate) const SERVER_PASSPHRASE: &str =
    "random-key:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/// Each user's name, ID and roles. The IDs are the testkit's, so that its steps work on this log:
/// Ian initiates them, and Bob and Cyd approve.
pub(crate) const USERS: [(&str, UserId, &[&str]); 6] = [
    ("ada", names::CAT, &["approver"]),
    ("bob", names::ANN, &["approver"]),
    ("cyd", names::BEN, &["approver", "initiator"]),
    ("ian", names::INITIATOR, &["initiator"]),
    ("eve", names::AUDITOR, &["auditor"]),
    ("kim", names::ADA, &["administrator"]),
];

pub(crate) struct Template {
    pub(crate) directory: TempDir,
    /// Decrypts the data directory and its copies, so that no server has to derive the key again.
    pub(crate) sealer: Arc<Sealer>,
    /// The output of `genesis apply`.
    pub(crate) genesis: String,
    /// A FROST key with the Litecoin wallet `wallet`.
    pub(crate) wallet: WalletId,
    /// An account in LTC with [`ledger::FUNDS`].
    pub(crate) account: AccountId,
    /// A FROST key without a wallet.
    pub(crate) free_key: KeyId,
    /// A key in an HSM, without a wallet.
    pub(crate) hsm_key: KeyId,
    /// On the allowlist.
    pub(crate) allowed: Address,
    /// A valid address that isn't on the allowlist.
    pub(crate) stranger: Address,
}

/// Runs `strongroom --json`, and parses what it prints.
pub(crate) fn cli(arguments: &[&str]) -> Result<Value> {
    Ok(serde_json::from_str(&cli_text(&[&["--json"], arguments].concat())?).unwrap())
}

/// Runs `strongroom`, and returns what it prints.
pub(crate) fn cli_text(arguments: &[&str]) -> Result<String> {
    let arguments = CliArguments::try_parse_from(["strongroom"].iter().chain(arguments)).unwrap();
    output(|stdout| arguments.run(stdout))
}

/// Like [`cli`], for `strongroom-server`.
pub(crate) fn admin(arguments: &[&str]) -> Result<Value> {
    Ok(serde_json::from_str(&admin_text(&[&["--json"], arguments].concat())?).unwrap())
}

/// Like [`cli_text`], for `strongroom-server`.
pub(crate) fn admin_text(arguments: &[&str]) -> Result<String> {
    let arguments = ["strongroom-server"].iter().chain(arguments);
    let arguments = ServerArguments::try_parse_from(arguments).unwrap();
    output(|stdout| arguments.run(stdout))
}

fn output(command: impl FnOnce(&mut CliOutput<'_>) -> Result<()> + Send) -> Result<String> {
    let mut out = Vec::new();
    // Some commands create a runtime, and the test already has one, so this needs its own thread.
    let run = || command(&mut CliOutput::to(&mut out));
    std::thread::scope(|scope| scope.spawn(run).join().unwrap())?;
    Ok(String::from_utf8(out).unwrap())
}

/// Writes a file that only its owner can read.
pub(crate) fn write_private(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

pub(crate) fn user(name: &str) -> UserId {
    USERS.iter().find(|(known_name, _, _)| *known_name == name).unwrap().1
}

/// Returns Bob's or Cyd's approval key. Ada's was created by the CLI.
pub(crate) fn approval_key(name: &str) -> ed25519_dalek::SigningKey {
    names::key_of(user(name).0)
}

/// The address of a key that no party in these tests holds.
fn address(number: u8) -> Address {
    let group =
        strongroom_chains::frost::GroupKey::from_bytes(&compressed_key(&generator_key())).unwrap();
    let path = strongroom_chains::frost::KeyPath { change: 7, index: number.into() };
    let child = group.child(path).unwrap().to_bytes();
    strongroom_chains::address_of(Network::LITECOIN_REGTEST, &child).unwrap()
}

impl Template {
    pub(crate) fn initialize() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
        let allowed = address(1);
        let stranger = address(2);
        write_private(Path::new(&path("passphrase")), &format!("{SERVER_PASSPHRASE}\n"));
        write_private(Path::new(&path("ada.passphrase")), &format!("random-key:{:064x}\n", 1));
        let passphrase = read_secret(Path::new(&path("passphrase"))).unwrap();
        DataDirectory::create(Path::new(&path("data")), &passphrase).unwrap();
        let ada = (path("ada.key"), path("ada.passphrase"));
        cli(&["approval-key", "create", "--out", &ada.0, "--passphrase-file", &ada.1]).unwrap();
        for number in 0..2 {
            fs::write(path(&format!("signer-{number}.json")), enrollment(number)).unwrap();
        }
        fs::write(path("governance.toml"), specification(&allowed)).unwrap();
        let config = path("genesis.toml");
        fs::write(&config, "data = \"data\"\npassphrase_file = \"passphrase\"\n").unwrap();
        let data = path("data");
        let draft = path("draft.json");
        admin(&["genesis", "draft", "--config", &config, "--out", &draft]).unwrap();
        let out = path("ada.signature");
        let ada_config = key_config(directory.path(), "ada");
        cli(&["genesis", "sign", &draft, "--yes", "--config", &ada_config, "--out", &out]).unwrap();
        let signatures = ["bob", "cyd"].map(|name| sign(Path::new(&draft), name));
        let [bob, cyd] = signatures.map(|path| path.to_str().unwrap().to_owned());
        let command =
            ["genesis", "apply", "--config", &config, "--draft", &draft, &out, &bob, &cyd];
        let initialized = admin(&command).unwrap();
        let stock = ledger::with_bus(Path::new(&data), ledger::stock);
        let sealer = Arc::new(Sealer::open(Path::new(&data), &passphrase).unwrap());
        issue_tokens(directory.path(), &sealer);
        Self {
            sealer,
            genesis: initialized["genesis"].as_str().unwrap().to_owned(),
            wallet: stock.wallet,
            account: stock.account,
            free_key: stock.free_key,
            hsm_key: stock.hsm_key,
            directory,
            allowed,
            stranger,
        }
    }
}

/// Writes a configuration with which this user signs with Ada's key. Returns its path.
pub(crate) fn key_config(directory: &Path, name: &str) -> String {
    let path = directory.join(format!("{name}-signs.toml"));
    let key = "key_file = \"ada.key\"\npassphrase_file = \"ada.passphrase\"";
    fs::write(&path, format!("user = \"{}\"\n{key}\n", user(name))).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Issues every user an API token for all their roles. The CLI would derive the key each time.
fn issue_tokens(directory: &Path, sealer: &Arc<Sealer>) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let log = LogLocation::Sqlite(directory.join("data/log.db"));
        let file = directory.join("data/state.db");
        let state =
            ServerState::open(&log, &StoreOptions::default(), &file, Arc::clone(sealer)).await;
        let state = state.unwrap();
        for (name, _, roles) in USERS {
            let roles =
                roles.iter().map(|role| serde_json::from_value((*role).into()).unwrap()).collect();
            let grant = Grant { user: user(name), roles, bounds: ApiTokenScope::default() };
            let (text, _) =
                ApiTokens(state.clone()).issue(grant, None, clock::now()).await.unwrap();
            write_private(&directory.join(format!("{name}.token")), text.expose());
        }
    });
}

/// A signer's `enrollment.json`.
fn enrollment(number: u8) -> String {
    let signer = genesis::simulated_signer(number + 1);
    json!({
        "signer": signer.id,
        "name": format!("signer-{number}"),
        "identity_key": hex::encode(signer.identity_key.0),
        "witness_key": hex::encode(names::witness_key_of(number + 1).verifying_key().to_bytes()),
    })
    .to_string()
}

fn specification(allowed: &Address) -> String {
    let key = |name| hex::encode(approval_key(name).verifying_key().to_bytes());
    let mut text = "name = \"test-house\"\nsigners = [\"signer-0.json\", \"signer-1.json\"]\n\
                    [quorums]\npolicy_delay_s = 0\n"
        .to_owned();
    for list in ["policy", "users", "keys", "release"] {
        let _ = writeln!(text, "{list} = [{{ approvals = 2, group = \"board\" }}]");
    }
    for (name, id, roles) in USERS {
        let keys = match name {
            "ada" => "groups = [\"board\"]\napproval_key_files = [\"ada.key\"]".to_owned(),
            "bob" | "cyd" => format!("groups = [\"board\"]\napproval_keys = [\"{}\"]", key(name)),
            _ => String::new(),
        };
        let _ = write!(
            text,
            "[[users]]\nname = \"{name}\"\nid = \"{id}\"\nroles = {roles:?}\n{keys}\n"
        );
    }
    let _ = write!(
        text,
        "[policy]\nschema = 1\nproposals_stay_open = \"1h\"\n\
         [policy.confirmations]\nlitecoin-regtest = 6\nethereum-dev = 6\n\
         [[policy.destination]]\nnetwork = \"litecoin-regtest\"\naddress = \"{allowed}\"\n\
         label = \"exchange\"\n\
         [[policy.rule]]\nid = \"what-we-pay\"\npermit = true\n\
         [[policy.rule]]\nid = \"fees\"\nmax_fee = {{ max = \"0.001 litecoin-regtest/ltc\" }}\n\
         [[policy.rule]]\nid = \"amounts\"\n\
         [policy.rule.tiers]\nasset = \"litecoin-regtest/ltc\"\n\
         tiers = [{{ up_to = \"0.5\", require = [\"2 of board\"] }}]\n"
    );
    text.push_str(&witnesses::specification());
    text
}

/// Signs the draft as another approver, as their own `genesis sign` would.
fn sign(draft: &Path, name: &str) -> PathBuf {
    let file: DraftFile = serde_json::from_slice(&fs::read(draft).unwrap()).unwrap();
    let setup = names::sign(&approval_key(name), &file.setup_message(None));
    let signed = genesis::initialized(file.governance, &[user(name)]).signatures.remove(0);
    let path = draft.with_file_name(format!("{name}.signature"));
    fs::write(&path, json!({ "genesis": signed, "setup_signature": setup }).to_string()).unwrap();
    path
}
