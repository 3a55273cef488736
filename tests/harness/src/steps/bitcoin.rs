//! Starts the nodes of the Bitcoin family, and stages reorgs and unusual payments on them.

use bitcoin::hashes::Hash as _;
use bitcoin::{Amount, Denomination};
use serde_json::{Value, json};
use strongroom_rpc::BitcoinNode;
use strongroom_sandbox::journey::text;
use strongroom_sandbox::regtest::{BitcoinRegtest, Btcd, Core, find, tool};

use crate::simulators::{CASH, CASH_P2PKH};

/// The activation height of MWEB, Litecoin's extension block for confidential payments, if an
/// MWEB-aware node mined the blocks.
const MWEB_HEIGHT: u32 = 432;

/// Starts bitcoind, or btcd if bitcoind isn't installed. Panics if neither is.
pub fn start_bitcoin() -> Box<dyn BitcoinRegtest> {
    if find("bitcoind").is_some() { Box::new(Core::bitcoind()) } else { Box::new(Btcd::start()) }
}

/// Acts on any node of the Bitcoin family.
pub trait BitcoinSteps {
    /// Replaces the last `depth` blocks with `depth + 1` new ones. Their transactions return to the
    /// mempool and are mined again. [`CoreSteps::reorg_away`] removes a transaction permanently.
    fn reorg(&self, depth: u32) -> Vec<String>;

    /// Returns Strongroom's own client, connected to this node.
    fn client(&self) -> BitcoinNode;
}

impl<T: BitcoinRegtest + ?Sized> BitcoinSteps for T {
    fn reorg(&self, depth: u32) -> Vec<String> {
        self.take_back(depth);
        self.mine(depth.checked_add(1).expect("a small depth"))
    }

    fn client(&self) -> BitcoinNode {
        BitcoinNode::new(self.endpoint(), self.network().chain()).expect("a client")
    }
}

/// Starts litecoind, and stages rare events on a [`Core`] node.
pub trait CoreSteps {
    /// Starts litecoind in a temporary directory, without blocks.
    fn litecoind() -> Self;

    /// Restarts the node without its mempool, and with the default minimum relay fee.
    fn restart_with_empty_mempool(&mut self);

    /// Makes a peg-out from MWEB, which the next block includes. The chain must have no blocks yet.
    /// Returns the txid of the peg-in that funded it.
    fn peg_out(&self, address: &str, value: u64) -> String;

    /// Permanently removes a confirmed payment of [`BitcoinRegtest::fund`] from the chain. It
    /// invalidates the payment's block, double-spends the payment's inputs, and mines a longer
    /// branch with the double spend, whose txid it returns. Works only on litecoind.
    fn reorg_away(&self, txid: &str) -> String;
}

impl CoreSteps for Core {
    fn litecoind() -> Self {
        Self::litecoind_with(&[])
    }

    fn restart_with_empty_mempool(&mut self) {
        self.stop();
        self.settings.retain(|setting| !setting.starts_with("-minrelaytxfee="));
        // The node writes the file only if it had finished loading the previous one.
        let _ = std::fs::remove_file(self.cookie_file().with_file_name("mempool.dat"));
        self.restart();
    }

    fn peg_out(&self, address: &str, value: u64) -> String {
        self.mine(MWEB_HEIGHT - 1);
        let confidential = self.must("getnewaddress", json!(["", "mweb"]));
        // The first blocks after activation need a peg-in to make the extension block.
        let peg_in = self.must("sendtoaddress", json!([confidential, "5.00000000"]));
        self.mine(2);
        // Spends all coins outside the extension block, so that the payment must come from inside.
        let unspent = self.must("listunspent", json!([]));
        let coins = unspent.as_array().expect("coins").iter();
        let outside: Vec<Value> = coins
            .filter(|coin| coin.get("address") != Some(&confidential) && coin.get("vout").is_some())
            .map(|coin| json!({ "txid": coin.get("txid"), "vout": coin.get("vout") }))
            .collect();
        self.must("lockunspent", json!([false, outside]));
        let coins = Amount::from_sat(value).to_string_in(Denomination::Bitcoin);
        self.must("sendtoaddress", json!([address, coins]));
        peg_in.as_str().expect("a txid").to_owned()
    }

    fn reorg_away(&self, txid: &str) -> String {
        let payment = self.must("gettransaction", json!([txid]));
        let depth = payment.get("confirmations").and_then(Value::as_u64).expect("a number");
        let depth = u32::try_from(depth).expect("a small number of confirmations");
        assert!(depth > 0, "{txid} is not confirmed");
        let decoded = self.must("decoderawtransaction", json!([payment.get("hex")]));
        let inputs: Vec<Value> = decoded
            .get("vin")
            .and_then(Value::as_array)
            .expect("inputs")
            .iter()
            .map(|input| json!({ "txid": input.get("txid"), "vout": input.get("vout") }))
            .collect();
        self.take_back(depth);
        // Almost all of the value becomes the fee, which the miner, the same wallet, gets back.
        let outputs = json!([{ self.new_address(): "0.00010000" }]);
        let raw = self.must("createrawtransaction", json!([inputs, outputs]));
        let signed = self.must("signrawtransactionwithwallet", json!([raw]));
        let hex = signed.get("hex").expect("a signed transaction");
        self.must("generateblock", json!([self.new_address(), [hex]]));
        self.mine_empty(depth);
        text(&self.must("decoderawtransaction", json!([hex])), "txid")
    }
}

/// Starts bchd, and pays with CashTokens.
pub trait BtcdSteps {
    /// Starts bchd in a temporary directory, without blocks.
    fn bchd() -> Self;

    /// Sends base units together with seven new CashTokens. Works only on bchd.
    fn fund_with_tokens(&self, address: &str, value: u64) -> String;
}

impl BtcdSteps for Btcd {
    fn bchd() -> Self {
        Self::start_as(tool("bchd"), CASH, CASH_P2PKH)
    }

    fn fund_with_tokens(&self, address: &str, value: u64) -> String {
        self.pay(address, value, |first_input, script| {
            // A prefix, the category, a flag for fungible tokens, and their number (CHIP-2022-02).
            let category = first_input.txid.to_byte_array();
            [&[0xef], category.as_slice(), &[0x10, 7], script.as_bytes()].concat().into()
        })
    }
}
