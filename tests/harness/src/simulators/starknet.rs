//! A Starknet node: starknet-devnet. It executes transactions as the real network does, but puts
//! each in its own block, and its gas prices change only on request.

use std::ops::Deref;
use std::process::Command;

use k256::elliptic_curve::sec1::ToEncodedPoint as _;
use serde_json::{Value, json};
use starknet_types_core::felt::Felt;
use starknet_types_core::hash::{Pedersen, StarkHash as _};
use strongroom_chains::starknet::{felt, keccak, submission};
use strongroom_domain::Network;
use strongroom_rpc::StarknetNode;
use strongroom_sandbox::deployment::ExtraNode;
use strongroom_sandbox::regtest::find;

use super::memory_node::MemoryNode;
use super::text;

/// An address without a known key.
const BURN_ADDRESS: &str = "0xdead";

/// The wallets' account contract class, in the format that nodes accept.
const ACCOUNT: &str = include_str!("starknet-account.sierra.json");

/// A starknet-devnet process, which keeps its chain in memory.
pub struct Devnet {
    node: MemoryNode,
    /// The class hash of the wallets' account contract.
    class: String,
}

impl Deref for Devnet {
    type Target = MemoryNode;

    fn deref(&self) -> &MemoryNode {
        &self.node
    }
}

impl ExtraNode for Devnet {
    fn network(&self) -> Network {
        Self::NETWORK
    }

    fn rpc_url(&self) -> String {
        self.url()
    }

    fn mine_blocks(&self, blocks: u32) {
        self.mine(blocks);
    }

    fn pay(&self, address: &str, amount: u128) {
        self.fund(address, amount);
    }
}

impl Devnet {
    /// The network that the node runs.
    pub const NETWORK: Network = Network::STARKNET_DEV;

    /// The address of the STRK token contract.
    pub const STRK: &str = "0x4718f5a0fc34cc1af16a1cdee98ffb20c31f5cd61d6ab07201858f4287c938d";

    /// The address of ETH, which tests use as an ERC-20 token other than STRK.
    pub const TOKEN: &str = "0x049d36570d4e46f48e99674bd3fcc84644ddd6b96f7c741b1562b82f9e004dc7";

    /// Starts the node, and declares the wallets' account contract class.
    pub fn start() -> Self {
        let program = find("starknet-devnet").expect(
            "starknet-devnet is not installed: run `scripts/install starknet`, which takes 20 minutes",
        );
        let node = MemoryNode::start("starknet_chainId", &json!({}), |port| {
            let mut command = Command::new(program);
            command.args(["--accounts", "1", "--chain-id", "SN_DEV"]);
            command.args(["--state-archive-capacity", "full", "--port", &port.to_string()]);
            command
        });
        let mut node = Self { node, class: String::new() };
        node.class = node.declare();
        node
    }

    fn declare(&self) -> String {
        let class: Value = serde_json::from_str(ACCOUNT).expect("a class");
        let request = json!({ "state_diff": {}, "classes": [{ "contract_class": class }] });
        let applied = self.must("devnet_applyStateDiff", request);
        self.mine(1);
        text(&applied["classes"][0]["class_hash"])
    }

    /// Returns Strongroom's own client, connected to this node.
    pub fn client(&self) -> StarknetNode {
        StarknetNode::new(self.endpoint(), Self::NETWORK).expect("a client")
    }

    /// Mines empty blocks.
    pub fn mine(&self, blocks: u32) {
        for _ in 0..blocks {
            self.must("devnet_createBlock", json!({}));
        }
    }

    /// Replaces the last `blocks` blocks with `blocks + 1` new ones, which contain no payments to
    /// us.
    pub fn replace(&self, blocks: u32) {
        let last = self.must("starknet_blockNumber", json!({})).as_u64().expect("a height");
        let first = last + 1 - u64::from(blocks);
        let is_empty = |height: u64| {
            let request = json!({ "block_id": { "block_number": height } });
            self.must("starknet_getBlockTransactionCount", request) == 0
        };
        let were_empty: Vec<bool> = (first..=last).map(is_empty).collect();
        self.must("devnet_abortBlocks", json!({ "starting_block_id": { "block_number": first } }));
        // Each new block's hash must differ from that of the block it replaces. Here, the only
        // content that the hash covers is the number of transactions, so that number must change.
        for was_empty in were_empty {
            if was_empty { self.fund(BURN_ADDRESS, 1) } else { self.mine(1) }
        }
        self.mine(1);
    }

    /// Sets the L2 gas price from the next block on, in fri. It is initially 10^9.
    pub fn set_price(&self, fri: u64) {
        self.must("devnet_setGasPrice", json!({ "l2_gas_price_fri": fri, "generate_block": true }));
    }

    /// Sends fri from a third party, in a new block.
    pub fn fund(&self, address: &str, fri: u128) {
        self.pay_token(Self::STRK, address, fri);
    }

    /// Sends STRK or [`Self::TOKEN`] from a third party, in a new block. Above 2^64 base units,
    /// only round amounts are exact.
    pub fn pay_token(&self, token: &str, owner: &str, units: u128) {
        let unit = if token == Self::STRK { "FRI" } else { "WEI" };
        let amount: Value = units.to_string().parse().expect("a number");
        let request = json!({ "address": short(owner), "amount": amount, "unit": unit });
        self.must("devnet_mint", request);
    }

    /// Changes the chain's state without a transaction.
    fn change(&self, state: Value) {
        self.must("devnet_applyStateDiff", json!({ "state_diff": state }));
        self.mine(1);
    }

    /// Reduces an owner's STRK balance without a transaction or an event.
    pub fn burn(&self, owner: &str, fri: u128) {
        let balances = Felt::from_bytes_be(&keccak(b"ERC20_balances"));
        let place = Pedersen::hash(&balances, &Felt::from_hex(&short(owner)).expect("an address"));
        let left = self.balance(owner).checked_sub(fri).expect("its owner has so much");
        let entry = json!({ "key": felt(&place.to_bytes_be()), "value": format!("{left:#x}") });
        self.change(json!({
            "storage_diffs": [{ "address": Self::STRK, "storage_entries": [entry] }],
        }));
    }

    /// Deploys the account of a compressed public key at `address`, as a third party could.
    pub fn deploy_account(&self, key: &str, address: &str) {
        let key = k256::PublicKey::from_sec1_bytes(&hex::decode(key).expect("a key"));
        let point = key.expect("a key").to_encoded_point(false);
        let (_, coordinates) = point.as_bytes().split_at(1);
        let stored = ["key_x", "key_y"].into_iter().zip(coordinates.chunks(32));
        let entries = stored.flat_map(|(name, number)| {
            let (high, low) = number.split_at(16);
            let place = Felt::from_bytes_be(&keccak(name.as_bytes()));
            [(place, low), (place + Felt::ONE, high)].map(|(place, half)| {
                json!({ "key": felt(&place.to_bytes_be()), "value": short(&hex::encode(half)) })
            })
        });
        let address = short(address);
        let entries = entries.collect::<Vec<Value>>();
        self.change(json!({
            "deployed_contracts": [{ "address": address, "class_hash": self.class }],
            "storage_diffs": [{ "address": address, "storage_entries": entries }],
        }));
    }

    /// Returns whether a contract is deployed at this address.
    pub fn has_code(&self, address: &str) -> bool {
        let request = json!({ "block_id": "latest", "contract_address": short(address) });
        self.rpc("starknet_getClassHashAt", &request).is_ok()
    }

    /// Submits a signed transaction, in the hex encoding of the event log.
    pub fn submit(&self, raw: &str) {
        let raw = hex::decode(raw).expect("a transaction");
        let made = submission(Self::NETWORK, &raw).expect("a transaction");
        let request = json!({ "invoke_transaction": made.payment });
        self.must("starknet_addInvokeTransaction", request);
    }

    /// Returns an address's STRK balance, in fri.
    pub fn balance(&self, address: &str) -> u128 {
        self.token_balance(Self::STRK, address)
    }

    /// Returns an owner's token balance, in base units.
    pub fn token_balance(&self, token: &str, owner: &str) -> u128 {
        let request = json!({
            "contract_address": short(token),
            "entry_point_selector": felt(&keccak(b"balance_of")),
            "calldata": [short(owner)],
        });
        let told = self.must("starknet_call", json!({ "request": request, "block_id": "latest" }));
        let low = text(&told[0]);
        u128::from_str_radix(low.trim_start_matches("0x"), 16).expect("base units")
    }
}

/// Strips leading zeros from a hex number, because nodes reject them.
fn short(number: &str) -> String {
    let digits = number.trim_start_matches("0x").trim_start_matches('0').to_lowercase();
    format!("0x{}", if digits.is_empty() { "0" } else { &digits })
}
