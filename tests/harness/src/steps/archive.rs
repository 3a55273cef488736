//! Saves a stopped deployment and its chains to an archive, from which a later build can start.
//! Only deployments on [`Networks::without_bitcoin`] are supported.

use std::fs;
use std::path::Path;
use std::process::Command;

use strongroom_sandbox::deployment::{
    Binaries, Deployment, Initialized, Networks, create_directory, run,
};
use strongroom_sandbox::journey::CONFIRMED_DEPTH;
use strongroom_sandbox::regtest::BitcoinRegtest as _;

use super::deployments::in_temp_dir;
use super::processes::ProcessControl as _;
use super::signers::open_signers;

const INSTITUTION: &str = "institution.json";
const LITECOIN_BLOCKS: &str = "litecoin.hex";
const ANVIL_STATE: &str = "anvil.json";
/// Stands for the deployment's directory in [`INSTITUTION`].
const ROOT: &str = "@ROOT@";
/// Process output, and the files with this host's paths and ports, which are written anew.
const EXCLUDED: [&str; 4] = ["*.log", "*.toml", "*.conf", "staff.json"];

/// Saves and restores a whole deployment.
pub trait ArchiveSteps {
    /// Stops the deployment, and writes it to a `.tar.gz` file, with all keys and passphrases.
    fn into_archive(self, archive: &Path);

    /// Starts this build on a file from [`Self::into_archive`], in a temporary directory.
    fn from_archive(archive: &Path) -> Self;
}

impl ArchiveSteps for Deployment {
    fn into_archive(mut self, archive: &Path) {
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

    fn from_archive(archive: &Path) -> Self {
        in_temp_dir(|root| {
            let root = create_directory(root);
            run(Command::new("tar")
                .args(["--no-same-owner", "-xzf"])
                .arg(archive)
                .current_dir(&root));
            let institution = fs::read_to_string(root.join(INSTITUTION)).expect("a file");
            let institution = institution.replace(ROOT, root.to_str().expect("UTF-8"));
            let initialized = Initialized {
                institution: serde_json::from_str(&institution).expect("an institution"),
                signers: open_signers(&Binaries::built(), &root),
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
