//! Simulates mainnet conditions on each chain family's test node: fee changes, mining by fee,
//! mempool evictions, restarts and reorgs. The soak test's `Miner` decides when each happens.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use strongroom_domain::Network;

use crate::prelude::*;
use crate::simulators::{Devnet, SPL};
use crate::soak::chain::number;
use crate::soak::setup::SoakToken;
use crate::steps::NodeFamily;
use strongroom_sandbox::deployment::Networks;
use strongroom_sandbox::journey::unowned_address;
use strongroom_sandbox::regtest::{BitcoinRegtest as _, COIN, Core};

/// The lowest market fee rate of the Bitcoin family, in sat/vB.
pub(super) const UTXO_FEE_RATE: u64 = 5;
const GWEI: u64 = 1_000_000_000;
/// The system contract of EIP-2935.
const BLOCK_HASH_HISTORY: &str = "0x0000F90827F1C53a10cb7A02335B175320002935";
/// Solana's blocks per tick. An underpriced transaction expires after 150.
const SOLANA_BLOCKS: u32 = 10;

/// A network under test. Its methods take `fees` as a multiple of the lowest market fee.
#[derive(Clone, Copy)]
pub(super) struct SoakChain {
    pub(super) network: Network,
    pub(super) family: NodeFamily,
}

impl SoakChain {
    pub(super) fn new(network: Network) -> Self {
        Self { network, family: network.into() }
    }

    pub(super) fn mine_history(self, networks: &Networks, blocks: u32) {
        if self.family == NodeFamily::Evm {
            // anvil copies its state for each block, and this contract makes it grow with each.
            networks.ethereum.must("anvil_setCode", json!([BLOCK_HASH_HISTORY, "0x"]));
        }
        if self.family != NodeFamily::Bitcoin {
            return networks.mine(self.network, blocks);
        }
        // Only the first blocks pay the faucet, because a wallet slows the node down.
        networks.mine(self.network, 110);
        let request = json!([100, unowned_address(self.network)]);
        for _ in 1..blocks / 100 {
            networks.utxo(self.network).must("generatetoaddress", request.clone());
        }
    }

    /// Creates a token, and returns its standard and contract.
    pub(super) fn create_token(self, networks: &Networks) -> Option<(&'static str, String)> {
        match self.family {
            NodeFamily::Bitcoin | NodeFamily::Lightning => None,
            NodeFamily::Evm => Some(("erc20", networks.ethereum.deploy(COIN))),
            NodeFamily::Solana => Some(("token", networks.solana().create_token(SPL))),
            NodeFamily::Tron => Some(("trc20", networks.tron().create_token(COIN))),
            NodeFamily::Cardano => Some(("native", "ab".repeat(32))),
            NodeFamily::Starknet => Some(("erc20", Devnet::TOKEN.to_owned())),
        }
    }

    pub(super) fn set_fees(self, networks: &Networks, fees: u64) {
        match self.family {
            // Bitcoin's market is in `mine`. On Tron and Cardano, only governance changes prices.
            NodeFamily::Bitcoin | NodeFamily::Tron | NodeFamily::Cardano => {}
            NodeFamily::Evm => {
                let base_fee = json!([format!("{:#x}", fees * GWEI)]);
                networks.ethereum.must("anvil_setNextBlockBaseFeePerGas", base_fee);
            }
            NodeFamily::Solana => networks.solana().set_price(fees * 10_000),
            // The node's own faucet can't pay more than the initial price.
            NodeFamily::Starknet => networks.starknet().set_price(fees * GWEI / 10),
            NodeFamily::Lightning => {
                let policy =
                    json!({ "global": true, "fee_rate_ppm": fees * 100, "time_lock_delta": 80 });
                networks.lightning().router.must("/v1/chanpolicy", Some(&policy));
            }
        }
    }

    /// Mines the transactions that pay the market fee. Returns the new height where a
    /// [`Replica`](super::replica::Replica) needs it.
    pub(super) fn mine(self, networks: &mut Networks, fees: u64) -> Option<u64> {
        match self.family {
            NodeFamily::Bitcoin => {
                let node = networks.core_mut(self.network);
                let payee = unowned_address(self.network);
                let selected = select_packages(node, fees * UTXO_FEE_RATE);
                // It fails if one of the transactions was replaced in the meantime.
                if node.rpc("generateblock", json!([payee, selected])).is_err() {
                    node.mine_empty(1);
                }
                return Some(node.height());
            }
            NodeFamily::Evm => {
                networks.ethereum.mine(1);
                // Otherwise the nearly empty block would lower the next base fee.
                self.set_fees(networks, fees);
                return number(&networks.ethereum.must("eth_blockNumber", json!([])))
                    .try_into()
                    .ok();
            }
            NodeFamily::Solana => networks.mine(self.network, SOLANA_BLOCKS),
            NodeFamily::Tron
            | NodeFamily::Cardano
            | NodeFamily::Starknet
            | NodeFamily::Lightning => {
                networks.mine(self.network, 1);
            }
        }
        None
    }

    /// Drops pending transactions.
    pub(super) fn evict(self, networks: &mut Networks, fees: u64) {
        match self.family {
            // As in a full mempool, the cheapest go, and can't return while the minimum lasts.
            NodeFamily::Bitcoin => {
                let minimum = u32::try_from(fees * UTXO_FEE_RATE / 2).expect("a fee rate");
                networks.core_mut(self.network).set_min_relay_fee(minimum);
            }
            NodeFamily::Evm => drop(networks.ethereum.must("anvil_dropAllTransactions", json!([]))),
            NodeFamily::Solana => drop(networks.solana().must("evict", json!([]))),
            NodeFamily::Tron => drop(networks.tron().must("evict", json!([]))),
            NodeFamily::Cardano => drop(networks.cardano().must("evict", json!([]))),
            // Neither has a mempool.
            NodeFamily::Starknet | NodeFamily::Lightning => {}
        }
    }

    /// Restarts the node without its mempool. One that keeps its chain in memory only loses the
    /// mempool.
    pub(super) fn restart(self, networks: &mut Networks) {
        if self.family == NodeFamily::Bitcoin {
            networks.core_mut(self.network).restart_with_empty_mempool();
        } else if self.family == NodeFamily::Lightning {
            networks.lightning_mut().ours.restart();
        } else {
            self.evict(networks, 1);
        }
    }

    /// Replaces at most `depth` blocks with empty ones. Returns how many of the miner's earlier
    /// blocks have lost their deposits.
    pub(super) fn reorg(self, networks: &mut Networks, depth: u32) -> u32 {
        let replace_new_block = |replace: &dyn Fn()| {
            networks.mine(self.network, 1);
            replace();
            0
        };
        match self.family {
            NodeFamily::Bitcoin => {
                let node = networks.core_mut(self.network);
                node.take_back(depth);
                node.mine_empty(depth);
            }
            NodeFamily::Evm => networks.ethereum.reorg(depth),
            NodeFamily::Cardano => networks.cardano().replace(depth),
            // Earlier blocks are about to be finalized.
            NodeFamily::Solana => return replace_new_block(&|| networks.solana().replace(1)),
            NodeFamily::Tron => return replace_new_block(&|| networks.tron().replace(1)),
            NodeFamily::Starknet => return replace_new_block(&|| networks.starknet().replace(1)),
            NodeFamily::Lightning => return 0,
        }
        depth
    }

    /// Empties an owner's token balance ahead of the pending transactions. On Solana, that also
    /// closes the token account. Returns `false` if the node can't.
    pub(super) fn drain(self, networks: &Networks, token: &SoakToken, owner: &str) -> bool {
        let request = json!([token.contract, owner, token.sink]);
        match self.family {
            NodeFamily::Evm => networks.ethereum.destroy_balance(&token.contract, owner),
            NodeFamily::Solana => drop(networks.solana().must("sweepToken", request)),
            NodeFamily::Tron => drop(networks.tron().must("sweepToken", request)),
            NodeFamily::Bitcoin
            | NodeFamily::Cardano
            | NodeFamily::Starknet
            | NodeFamily::Lightning => {
                return false;
            }
        }
        true
    }
}

/// Returns the mempool's transactions that, together with their ancestors, pay `rate` sat/vB, and
/// those ancestors. Parents come first.
fn select_packages(node: &Core, rate: u64) -> Vec<String> {
    let mempool = node.must("getrawmempool", json!([true]));
    let pays = |entry: &Value| {
        let fee = bitcoin::Amount::from_btc(entry["fees"]["ancestor"].as_f64().expect("a fee"));
        fee.expect("a fee").to_sat() >= rate * entry["ancestorsize"].as_u64().expect("a size")
    };
    let entries = mempool.as_object().expect("a mempool").iter();
    let mut wanted: Vec<_> =
        entries.filter(|(_, entry)| pays(entry)).map(|(id, _)| id.as_str()).collect();
    let mut selected = BTreeSet::new();
    while let Some(id) = wanted.pop() {
        selected.insert((mempool[id]["ancestorcount"].as_u64(), id));
        let parents = mempool[id]["depends"].as_array().expect("a list");
        wanted.extend(parents.iter().filter_map(Value::as_str));
    }
    selected.into_iter().map(|(_, id)| id.to_owned()).collect()
}
