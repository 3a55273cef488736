//! A Bitcoin Cash simulator: libauth's virtual machine behind bitcoind's JSON-RPC
//! (`bitcoin-cash.mjs`), because Bitcoin Cash Node itself isn't packaged. It connects to no peer.
//!
//! Also signs Bitcoin Cash inputs, for tests and for the faucet of bchd.

use std::process::Command;

use bitcoin::hashes::{Hash as _, sha256d};
use bitcoin::key::Keypair;
use bitcoin::script::PushBytesBuf;
use bitcoin::secp256k1::{Message, Secp256k1};
use bitcoin::sighash::{EcdsaSighashType, SighashCache};
use bitcoin::{PublicKey, ScriptBuf, Transaction, TxOut};
use serde_json::{Value, json};
use strongroom_rpc::{Credentials, Endpoint};
use strongroom_sandbox::installed::repository_file;
use strongroom_sandbox::regtest::process::{Process, ScratchDirectory, free_port};
use strongroom_sandbox::regtest::{
    BITCOIN, BitcoinRegtest, Network, OutputType, RpcFault, rpc, tool,
};

use super::{script_path, text};

/// Bitcoin Cash's regtest chain, which shares Bitcoin's genesis block.
pub const CASH: Network = Network { hrp: "bchreg", ..BITCOIN };

/// `SIGHASH_ALL | SIGHASH_FORKID`, as most wallets sign.
pub const CASH_HASH_TYPE: u8 = 0x41;

/// The outputs of a faucet on Bitcoin Cash, which has no witnesses.
pub(crate) const CASH_P2PKH: OutputType = OutputType {
    script: |key| ScriptBuf::new_p2pkh(&key.pubkey_hash()),
    sign: |key, transaction, index, spent| {
        let script_sig = sign_cash(key, transaction, index, spent);
        transaction.input[index].script_sig = script_sig;
    },
};

/// A Bitcoin Cash simulator on Node.js, which is killed on drop.
pub struct CashNode {
    process: Option<Process>,
    port: u16,
    directory: ScratchDirectory,
}

impl CashNode {
    /// Starts the node in a temporary directory, without blocks.
    pub fn start() -> Self {
        let mut node =
            Self { process: None, port: free_port(), directory: ScratchDirectory::temporary() };
        node.restart();
        node
    }

    /// Returns the JSON-RPC URL.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Sends base units together with this many new CashTokens, and returns the txid.
    pub fn fund_with_tokens(&self, address: &str, value: u64, tokens: u64) -> String {
        text(&self.must("fund", json!([address, value, tokens])))
    }
}

impl BitcoinRegtest for CashNode {
    fn network(&self) -> Network {
        CASH
    }

    fn endpoint(&self) -> Endpoint {
        Endpoint::new(&self.url(), Credentials::None).expect("a URL")
    }

    fn rpc(&self, method: &str, params: Value) -> Result<Value, RpcFault> {
        rpc::call(self.port, None, method, &params)
    }

    fn mine(&self, blocks: u32) -> Vec<String> {
        let hashes = self.must("generate", json!([blocks]));
        hashes.as_array().expect("hashes").iter().map(text).collect()
    }

    fn fund(&self, address: &str, value: u64) -> String {
        self.fund_with_tokens(address, value, 0)
    }

    fn stop(&mut self) {
        self.process.take().expect("a running node").stop("TERM");
    }

    fn kill(&mut self) {
        self.process = None;
    }

    fn restart(&mut self) {
        self.process = None;
        let library = repository_file(".tools/node_modules/@bitauth/libauth/build/index.js");
        assert!(library.is_file(), "libauth is not installed: run scripts/install");
        let mut command = Command::new(tool("node"));
        command
            .arg(script_path("bitcoin-cash.mjs"))
            .arg(self.port.to_string())
            .arg(self.directory.path().join("chain.json"))
            .arg(library);
        let ready = || self.rpc("getblockcount", json!([])).is_ok();
        self.process = Some(Process::start(command, self.directory.path(), ready));
    }

    fn signal(&self, signal: &str) {
        self.process.as_ref().expect("a running node").signal(signal);
    }
}

/// Returns the `scriptSig` of a Bitcoin Cash input that spends the P2PKH output `spent`. The
/// signature hash is BIP 143's, with [`CASH_HASH_TYPE`].
pub fn sign_cash(
    key: &Keypair,
    transaction: &Transaction,
    index: usize,
    spent: &TxOut,
) -> ScriptBuf {
    let mut message = Vec::<u8>::new();
    let own = &spent.script_pubkey;
    SighashCache::new(transaction)
        .segwit_v0_encode_signing_data_to(
            &mut message,
            index,
            own,
            spent.value,
            EcdsaSighashType::All,
        )
        .expect("an input");
    message.truncate(message.len() - 4);
    message.extend(u32::from(CASH_HASH_TYPE).to_le_bytes());
    let message = Message::from_digest(sha256d::Hash::hash(&message).to_byte_array());
    let signature = Secp256k1::signing_only().sign_ecdsa(&message, &key.secret_key());
    let mut signature = signature.serialize_der().to_vec();
    signature.push(CASH_HASH_TYPE);
    let signature = PushBytesBuf::try_from(signature).expect("a short signature");
    let key = PublicKey::new(key.public_key());
    ScriptBuf::builder().push_slice(signature).push_key(&key).into_script()
}
