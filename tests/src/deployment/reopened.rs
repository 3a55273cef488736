//! Starts this build on the folder that the quick start of an earlier release left behind (`tests/releases/`). Its
//! settings stay as that release wrote them, except for paths and ports.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::networks::BitcoinNode;
use super::{
    ComplianceServer, Deployment, Desk, Networks, ObserverProcess, Programs, ServerProcess,
    SignerProcess, programs::run,
};
use crate::installed::repository_file;
use crate::regtest::{BitcoinRegtest as _, Btcd, process::free_port};

/// The folder with the test chains, which the nodes otherwise keep in temporary folders.
const CHAINS: &str = "chains";

/// Old lines of the settings, and those that take their place.
type NewLines = BTreeMap<String, String>;

impl Deployment {
    /// Stops everything, and keeps the chains in the deployment's folder, so that [`Self::reopen`] can start from it.
    pub fn stop_and_keep(&mut self) {
        let chains = self.root.join(CHAINS);
        fs::create_dir_all(&chains).expect("a folder");
        self.server.stop();
        fs::write(chains.join("nodes.txt"), self.networks.configuration()).expect("a file");
        self.networks.litecoin.save_blocks(&chains.join("litecoin.hex"));
        if let Some(bitcoin) = &self.networks.bitcoin {
            bitcoin.node().save_blocks(&chains.join("bitcoin.hex"));
        }
        self.stop();
        if self.networks.ethereum.state_file().exists() {
            fs::copy(self.networks.ethereum.state_file(), chains.join("anvil.json"))
                .expect("a copy");
        }
    }

    /// Unpacks an archive of `scripts/keep-release` into an empty folder, and starts all programs on it.
    pub fn reopen(archive: &Path, root: &Path) -> (Self, ComplianceServer) {
        let root = super::create_folder(root);
        run(Command::new("tar")
            .arg("--no-same-owner")
            .arg("-xzf")
            .arg(archive)
            .arg("-C")
            .arg(&root));
        let programs = Programs::built();
        let networks = start_kept_chains(&root.join(CHAINS));
        let mut signers = SignerProcess::open_all(&programs, &root);
        let server = ServerProcess::open(&programs, &root, free_port());
        let new_lines = new_lines(&root, &networks, &signers, &server);
        for path in settings_in(&root) {
            rewrite(&path, &root, &new_lines);
        }

        // Each signer gets new settings when it starts, so this shows that it still reads the old ones.
        for signer in &mut signers {
            run(programs
                .signer()
                .args(["status", "--config"])
                .arg(signer.folder.join("signer.toml")));
            signer.start();
        }
        let old_desk: Desk = serde_json::from_str(&read(&root.join("desk.json"))).expect("a desk");
        let desk = Desk { programs: programs.clone(), url: server.url(), ..old_desk };
        let observer = Some(ObserverProcess::open(&programs, &root));
        let mut deployment = Self { root, desk, networks, signers, server, gate: None, observer };
        deployment.server.start();
        deployment.assert_ours();
        deployment.observer().start();
        let compliance_server = ComplianceServer::reopen(&deployment);
        (deployment, compliance_server)
    }
}

fn start_kept_chains(chains: &Path) -> Networks {
    let btcd = Btcd::start();
    btcd.load_blocks(&chains.join("bitcoin.hex"));
    let bitcoin = Some(BitcoinNode::Btcd(Box::new(btcd)));
    let mut networks = Networks { bitcoin, ..Networks::without_bitcoin() };
    networks.litecoin.load_blocks(&chains.join("litecoin.hex"));
    networks.ethereum.kill();
    fs::copy(chains.join("anvil.json"), networks.ethereum.state_file()).expect("a copy");
    networks.ethereum.restart();
    // A node whose last block is old says that it is still catching up, and anvil has lost the balances of earlier blocks.
    for network in networks.all() {
        networks.mine(network, crate::journey::FINAL);
    }
    networks
}

/// Pairs the lines that name a node, a signer or the server.
fn new_lines(
    root: &Path,
    networks: &Networks,
    signers: &[SignerProcess],
    server: &ServerProcess,
) -> NewLines {
    let old_nodes = read(&root.join(CHAINS).join("nodes.txt"));
    let new_nodes = networks.configuration();
    let old_settings = read(&server.config());
    let old_signers = old_settings.lines().filter(|line| line.starts_with("address = "));
    let new_signers =
        signers.iter().map(|signer| format!("address = \"127.0.0.1:{}\"", signer.port));
    let old_listen = old_settings.lines().take(1);
    let new_listen = format!("listen = \"127.0.0.1:{}\"", server.port);
    let old_observer = read(&root.join("observer/observer.toml"));
    let old_url = old_observer.lines().filter(|line| line.starts_with("server = "));
    let new_url = format!("server = {:?}", server.page(""));
    let old = old_nodes.lines().chain(old_signers).chain(old_listen).chain(old_url);
    let new = new_nodes.lines().map(str::to_owned).chain(new_signers).chain([new_listen, new_url]);
    old.map(str::to_owned).zip(new).collect()
}

/// The files that can name paths and ports.
fn settings_in(root: &Path) -> Vec<PathBuf> {
    let folders = root.read_dir().expect("a folder").flatten();
    let files = folders.filter_map(|folder| folder.path().read_dir().ok()).flatten().flatten();
    let is_settings =
        |path: &PathBuf| path.extension().is_some_and(|end| end == "toml" || end == "conf");
    files.map(|file| file.path()).filter(is_settings).chain([root.join("desk.json")]).collect()
}

fn rewrite(path: &Path, root: &Path, new_lines: &NewLines) {
    let new_line = |line: &str| match new_lines.get(line) {
        Some(new_line) => format!("{new_line}\n"),
        None if line.starts_with("listen = ") => {
            format!("listen = \"127.0.0.1:{}\"\n", free_port())
        }
        None => format!("{line}\n"),
    };
    let text: String = read(path).lines().map(new_line).collect();
    let text = text.replace("@ROOT@", &root.display().to_string());
    let controls = repository_file("docs/audit/controls").display().to_string();
    fs::write(path, text.replace("@REPOSITORY@/docs/audit/controls", &controls)).expect("a file");
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
