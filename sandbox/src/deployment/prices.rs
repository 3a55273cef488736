//! Test prices. `strongroom price-feed` reads them from an HTTP source in this process, and signs
//! them for the server.

use std::path::{Path, PathBuf};

use serde_json::json;
use strongroom_domain::Network;

use super::{Binaries, ServerProcess};
use crate::regtest::{process::Process, serve_json};

/// The process that signs the prices. It runs until this is dropped.
pub struct TestPrices {
    /// The public key of the prices, in hex.
    pub key: String,
    /// The file with the signed prices.
    signed: PathBuf,
    /// The number of assets that have a price.
    pub count: usize,
    _process: Process,
}

impl TestPrices {
    /// Starts the feed. An asset can have a price before its network runs, or before the policy
    /// admits it.
    pub fn start(binaries: &Binaries, root: &Path) -> Self {
        let directory = root.join("prices");
        let key = binaries.create_key(&directory);
        let prices = [
            (Network::LITECOIN_REGTEST.native_asset(), "80.25"),
            (Network::ETHEREUM_DEV.native_asset(), "3000"),
            (Network::BITCOIN_REGTEST.native_asset(), "100000"),
            ("ethereum-dev/usdx".parse().expect("an asset"), "1"),
        ];
        let url = serve_json(move |_| json!(prices.map(|(_, price)| price)));
        // Renewals are rare, because the prices never change and each renewal adds a log entry.
        let mut config = "currency = \"usd\"\nevery_s = 3600\nout = \"signed.jsonl\"\n".to_owned();
        for (index, (asset, _)) in prices.iter().enumerate() {
            config += &format!("\n[assets.\"{asset}\"]\nurl = {url:?}\npointer = \"/{index}\"\n");
        }
        std::fs::write(directory.join("prices.toml"), config).expect("a file");
        let user_config = "key_file = \"key\"\npassphrase_file = \"passphrase\"\n";
        std::fs::write(directory.join("user.toml"), user_config).expect("a file");
        let mut follow = binaries.cli();
        follow.args(["price-feed", "prices.toml", "--config", "user.toml"]);
        follow.current_dir(&directory);
        let signed = directory.join("signed.jsonl");
        let process = Process::start(follow, &directory, || signed.exists());
        Self { key, signed, count: prices.len(), _process: process }
    }

    /// Makes the server submit these prices, from its next start on.
    pub fn feed(&self, server: &ServerProcess) {
        server.add(&format!("\n[prices]\nfile = {:?}\n", self.signed));
    }
}
