//! Test prices. `strongroom price-feed` reads them from an HTTP source in this process, and signs
//! them for the server.

use std::path::{Path, PathBuf};

use serde_json::json;
use strongroom_api_types::PriceRow;
use strongroom_api_types::responses::ListPage;
use strongroom_domain::Network;

use super::{Binaries, Deployment, ServerProcess, parse};
use crate::{
    journey::text,
    regtest::{process::Process, serve_json},
};

/// The process that signs the prices. It runs until this is dropped.
pub struct TestPrices {
    /// The public key of the prices, in hex.
    pub(super) key: String,
    /// The file with the signed prices.
    signed: PathBuf,
    count: usize,
    _process: Process,
}

impl TestPrices {
    /// Starts the feed. An asset can have a price before its network runs, or before the policy
    /// admits it.
    pub(super) fn start(binaries: &Binaries, root: &Path) -> Self {
        let directory = root.join("prices");
        let key = text(&binaries.create_key(&directory), "public_key");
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
    pub(super) fn feed(&self, server: &ServerProcess) {
        server.add(&format!("\n[prices]\nfile = {:?}\n", self.signed));
    }
}

impl Deployment {
    /// Puts a price source into the policy, restarts the server with it, and waits until the log
    /// has all prices.
    pub fn follow_test_prices(&mut self) -> TestPrices {
        let prices = TestPrices::start(&self.staff.binaries, &self.root);
        // The policy comes first, because the server doesn't resubmit a refused price.
        let source = parse(&json!({ "key": prices.key, "currency": "usd", "max_age_s": 86_400 }));
        self.staff.change_policy(|policy| policy.prices = Some(source));
        prices.feed(&self.server);
        self.restart_server(|_| ());
        let has_all = |page: &ListPage<PriceRow>| page.data.len() >= prices.count;
        self.staff.auditor().wait_for("/prices", has_all);
        prices
    }
}
