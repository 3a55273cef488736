//! Saves a stopped deployment and its chains to an archive, from which a later build can start.
//! Only deployments on [`Networks::without_bitcoin`] are supported.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::{Binaries, Deployment, Initialized, Networks, SignerProcess, run};
use crate::journey::CONFIRMED_DEPTH;
use crate::regtest::BitcoinRegtest as _;

const INSTITUTION: &str = "institution.json";
const LITECOIN_BLOCKS: &str = "litecoin.hex";
const ANVIL_STATE: &str = "anvil.json";
/// Stands for the deployment's directory in [`INSTITUTION`].
const ROOT: &str = "@ROOT@";
/// Process output, and the files with this host's paths and ports, which are written anew.
const EXCLUDED: [&str; 4] = ["*.log", "*.toml", "*.conf", "staff.json"];

impl Deployment {
    /// Stops the deployment, and writes it to a `.tar.gz` file, with all keys and passphrases.
    pub fn into_archive(mut self, archive: &Path) {
        let staff = &self.staff;
        staff.institution.issue_tokens(&staff.binaries, &self.server.config(), &["--no-expiry"]);
        self.networks.litecoin.save_blocks(&self.root.join(LITECOIN_BLOCKS));
        self.stop();
        fs::copy(self.networks.ethereum.state_file(), self.root.join(ANVIL_STATE)).expect("a copy");
        let institution = serde_json::to_string(&self.staff.institution).expect("JSON");
        let institution = institution.replace(self.root.to_str().expect("UTF-8"), ROOT);
        fs::write(self.root.join(INSTITUTION), institution).expect("a file");
        let mut tar = Command::new("tar");
        tar.args(EXCLUDED.map(|pattern| format!("--exclude={pattern}")));
        run(tar
            .args(["--owner=0", "--group=0", "-czf"])
            .arg(archive)
            .arg(".")
            .current_dir(&self.root));
    }

    /// Starts this build on a file from [`Self::into_archive`], in a temporary directory.
    pub fn from_archive(archive: &Path) -> Self {
        Self::in_temp_dir(|root| {
            let root = super::create_directory(root);
            run(Command::new("tar")
                .args(["--no-same-owner", "-xzf"])
                .arg(archive)
                .current_dir(&root));
            let institution = fs::read_to_string(root.join(INSTITUTION)).expect("a file");
            let institution = institution.replace(ROOT, root.to_str().expect("UTF-8"));
            let initialized = Initialized {
                institution: serde_json::from_str(&institution).expect("an institution"),
                signers: SignerProcess::open_all(&Binaries::built(), &root),
            };
            let networks = restore_chains(&root);
            Self::start_initialized(root, initialized, networks, None, None, |_| ())
        })
    }
}

fn restore_chains(root: &Path) -> Networks {
    let mut networks = Networks::without_bitcoin();
    networks.litecoin.load_blocks(&root.join(LITECOIN_BLOCKS));
    networks.ethereum.kill();
    fs::copy(root.join(ANVIL_STATE), networks.ethereum.state_file()).expect("a copy");
    networks.ethereum.restart();
    // A node with an old tip reports that it is still syncing, and anvil saves only the tip's state.
    for network in networks.all() {
        networks.mine(network, CONFIRMED_DEPTH);
    }
    networks
}
