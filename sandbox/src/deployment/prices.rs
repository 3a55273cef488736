//! Test prices. `strongroom price-feed` reads them from an HTTP source in this process, and signs
//! them for the server.

use serde_json::{Value, json};
use strongroom_domain::Network;

use super::Deployment;
use crate::{
    journey::TIMEOUT,
    regtest::{process::Process, serve_json},
};

/// The process that signs the prices. It runs until this is dropped.
pub struct TestPrices {
    _process: Process,
}

impl Deployment {
    /// Puts a price source into the policy, restarts the server with it, and waits until the log
    /// has all prices. An asset can have a price before its network runs, or before the policy
    /// admits it.
    pub fn follow_test_prices(&mut self) -> TestPrices {
        let directory = self.root.join("prices");
        let key = self.desk.binaries.create_key(&directory)["public_key"].take();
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
        let mut follow = self.desk.binaries.cli();
        follow.args(["price-feed", "prices.toml", "--config", "user.toml"]);
        follow.current_dir(&directory);
        let signed = directory.join("signed.jsonl");
        let process = Process::start(follow, &directory, || signed.exists());

        // The policy comes first, because the server doesn't resubmit a refused price.
        let mut policy = self.desk.policy();
        policy["prices"] = json!({ "key": key, "currency": "usd", "max_age_s": 86_400 });
        self.desk.enact(policy);
        self.server.add(&format!("\n[prices]\nfile = {signed:?}\n"));
        self.restart_server(|_| ());
        let has_all = |page: &Value| page["data"].get(prices.len() - 1).is_some();
        self.desk.auditor().wait("/prices", TIMEOUT, has_all);
        TestPrices { _process: process }
    }
}
