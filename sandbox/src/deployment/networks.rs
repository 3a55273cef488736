//! The chain nodes of a deployment. There is always one for Litecoin and one for an EVM network,
//! and tests choose the others.

use std::any::Any;
use std::fmt::Write as _;

use strongroom_domain::{FundsModel, Network};

use crate::regtest::{Anvil, BitcoinRegtest, Btcd, Core, LightningNetwork, find};

/// Disables MWEB. Otherwise, from height 432 on, litecoind mines no block until there is a peg-in.
const NO_MWEB: &str = "-vbparams=mweb:-2:0";

/// The running chain nodes of a deployment. The accessor of an optional node panics if it is
/// absent.
pub struct Networks {
    /// The Bitcoin or Bitcoin Cash node.
    pub bitcoin: Option<BitcoinNode>,
    /// The Litecoin node (litecoind).
    pub litecoin: Core,
    /// The main EVM node, which is on `ethereum-dev` by default.
    pub ethereum: Anvil,
    /// Nodes of further EVM networks.
    pub other_evm: Vec<Anvil>,
    /// Nodes of other chain families, which the caller has started.
    pub extra: Vec<Box<dyn ExtraNode>>,
    /// The Lightning nodes (lnd). They follow the chain of `bitcoin`, which is then a btcd.
    pub lightning: Option<LightningNetwork>,
}

/// A node of a chain family that the sandbox can't start itself. [`Any`] lets its provider get the
/// concrete type back.
pub trait ExtraNode: Any + Send + Sync {
    /// Returns the network that the node runs.
    fn network(&self) -> Network;

    /// Returns the URL for the server's configuration.
    fn rpc_url(&self) -> String;

    /// Mines blocks with the pending transactions.
    fn mine_blocks(&self, blocks: u32);

    /// Sends base units of the native asset from a third party, in the next block.
    fn pay(&self, address: &str, amount: u128);
}

/// A node for Bitcoin or Bitcoin Cash.
pub enum BitcoinNode {
    /// Bitcoin Core.
    Core(Box<Core>),
    /// btcd, or one of its forks.
    Btcd(Box<Btcd>),
    /// A node that the caller has started, and that requires no credentials.
    Other {
        /// The node itself.
        node: Box<dyn BitcoinRegtest + Sync>,
        /// Its JSON-RPC URL.
        url: String,
    },
}

impl BitcoinNode {
    /// Returns the node through the interface that all implementations share.
    pub fn node(&self) -> &dyn BitcoinRegtest {
        match self {
            Self::Core(core) => core.as_ref(),
            Self::Btcd(btcd) => btcd.as_ref(),
            Self::Other { node, .. } => node.as_ref(),
        }
    }

    fn network(&self) -> Network {
        self.node().network().chain().network
    }

    /// Like [`Self::node`], but mutable, to stop or restart the node.
    pub fn node_mut(&mut self) -> &mut dyn BitcoinRegtest {
        match self {
            Self::Core(core) => core.as_mut(),
            Self::Btcd(btcd) => btcd.as_mut(),
            Self::Other { node, .. } => node.as_mut(),
        }
    }

    fn start() -> Self {
        if find("bitcoind").is_some() {
            Self::Core(Box::new(Core::bitcoind()))
        } else {
            Self::Btcd(Box::new(Btcd::start()))
        }
    }

    /// Returns this node's table for the server's configuration.
    pub(super) fn configuration(&self) -> String {
        match self {
            Self::Core(core) => format!(
                "\n[[nodes]]\nnetwork = \"bitcoin-regtest\"\nurl = \"{}\"\ncookie_file = {:?}\n",
                core.url(),
                core.cookie_file()
            ),
            Self::Btcd(btcd) => format!(
                "\n[[nodes]]\nnetwork = \"{}\"\nurl = \"{}\"\nuser = \"{}\"\npassword_file = {:?}\n",
                self.network(),
                btcd.url(),
                btcd.user(),
                btcd.password_file()
            ),
            Self::Other { url, .. } => {
                format!("\n[[nodes]]\nnetwork = \"{}\"\nurl = \"{url}\"\n", self.network())
            }
        }
    }
}

impl Networks {
    /// Starts Bitcoin, Litecoin and Ethereum nodes.
    pub fn start() -> Self {
        Self { bitcoin: Some(BitcoinNode::start()), ..Self::without_bitcoin() }
    }

    /// Starts only Litecoin and Ethereum nodes.
    pub fn without_bitcoin() -> Self {
        Self::with_litecoin_and_evm(&[], Anvil::start_as(Network::ETHEREUM_DEV))
    }

    /// Starts Bitcoin, Litecoin, anvil, and Lightning.
    pub fn with_lightning() -> Self {
        let btcd = Btcd::start();
        let lightning = Some(LightningNetwork::start(&btcd));
        let bitcoin = Some(BitcoinNode::Btcd(Box::new(btcd)));
        Self { bitcoin, lightning, ..Self::without_bitcoin() }
    }

    /// Starts litecoind with these additional arguments, next to a running EVM node.
    pub fn with_litecoin_and_evm(settings: &[&str], ethereum: Anvil) -> Self {
        let litecoin = Core::litecoind_with(&[&[NO_MWEB], settings].concat());
        Self {
            bitcoin: None,
            litecoin,
            ethereum,
            other_evm: Vec::new(),
            extra: Vec::new(),
            lightning: None,
        }
    }

    /// Returns the networks that have a node.
    pub fn all(&self) -> Vec<Network> {
        let bitcoin = self.bitcoin.iter().map(BitcoinNode::network);
        let always = [Network::LITECOIN_REGTEST, self.ethereum.network()];
        let others = self.others().into_iter().map(|(network, _)| network);
        let lightning = self.lightning.iter().map(|_| LightningNetwork::NETWORK);
        bitcoin.chain(always).chain(others).chain(lightning).collect()
    }

    /// Returns the networks that only a few tests need, with the URLs of their nodes.
    fn others(&self) -> Vec<(Network, String)> {
        let extra = self.extra.iter().map(|node| (node.network(), node.rpc_url()));
        let evm = self.other_evm.iter().map(|node| (node.network(), node.url()));
        extra.chain(evm).collect()
    }

    /// Returns the node of a Bitcoin-family network. Panics if none is running.
    pub fn utxo(&self, network: Network) -> &dyn BitcoinRegtest {
        match &self.bitcoin {
            Some(node) if network == node.network() => node.node(),
            _ if network == Network::LITECOIN_REGTEST => &self.litecoin,
            _ => panic!("no node of the Bitcoin family runs for {network}"),
        }
    }

    /// Returns the node of an EVM network.
    pub fn evm(&self, network: Network) -> &Anvil {
        self.other_evm.iter().find(|node| node.network() == network).unwrap_or(&self.ethereum)
    }

    /// Returns the node in [`Self::extra`] that runs this network.
    pub fn extra_node(&self, network: Network) -> Option<&dyn ExtraNode> {
        let node = self.extra.iter().find(|node| node.network() == network)?;
        Some(node.as_ref())
    }

    /// Returns the Lightning nodes. Panics if they weren't started.
    pub fn lightning(&self) -> &LightningNetwork {
        self.lightning.as_ref().expect("start the networks with Lightning")
    }

    /// Mines blocks on any network. Does nothing on Lightning.
    pub fn mine(&self, network: Network, blocks: u32) {
        if let Some(node) = self.extra_node(network) {
            return node.mine_blocks(blocks);
        }
        match network.funds() {
            FundsModel::Utxo => drop(self.utxo(network).mine(blocks)),
            FundsModel::AccountWithNonce => self.evm(network).mine(blocks),
            // Lightning payments are final immediately.
            FundsModel::NodeBalance => {}
            FundsModel::AccountWithMarker | FundsModel::AccountWithExpiry => {
                panic!("no node runs {network}")
            }
        }
    }

    /// Stops the Bitcoin, Litecoin and main EVM nodes gracefully. The others are killed on drop.
    pub(super) fn stop(&mut self) {
        if let Some(bitcoin) = &mut self.bitcoin {
            bitcoin.node_mut().stop();
        }
        self.litecoin.stop();
        self.ethereum.stop();
    }

    /// Returns the tables of all nodes for the server's configuration. Stall alerts are off,
    /// because these nodes mine on demand even if they pose as a public network.
    pub(super) fn configuration(&self) -> String {
        let mut text = self.bitcoin.as_ref().map_or_default(BitcoinNode::configuration);
        let _ = write!(
            text,
            "\n[[nodes]]\nnetwork = \"litecoin-regtest\"\nurl = \"{}\"\ncookie_file = {:?}\n\
             \n[[nodes]]\nnetwork = \"{}\"\nurl = \"{}\"\nstall_after_s = 0\n",
            self.litecoin.url(),
            self.litecoin.cookie_file(),
            self.ethereum.network(),
            self.ethereum.url()
        );
        for (network, url) in self.others() {
            let _ = write!(
                text,
                "\n[[nodes]]\nnetwork = \"{network}\"\nurl = \"{url}\"\nstall_after_s = 0\n"
            );
        }
        text
    }
}
