//! The chain nodes of a deployment. There is always one for Litecoin and one for an EVM network,
//! and tests choose the others.

use std::fmt::Write as _;

use strongroom_domain::{FundsModel, Network};

use crate::journey::MIN_UTXO_LOVELACE;
use crate::regtest::{
    Anvil, BitcoinRegtest, Btcd, CashNode, Core, Devnet, Emulator, LightningNetwork, Tron,
    Validator, find,
};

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
    /// The Solana node (litesvm, or a real validator).
    pub solana: Option<Validator>,
    /// The Tron simulator.
    pub tron: Option<Tron>,
    /// The Cardano emulator (scalus).
    pub cardano: Option<Emulator>,
    /// The Starknet node (starknet-devnet).
    pub starknet: Option<Devnet>,
    /// The Lightning nodes (lnd). They follow the chain of `bitcoin`, which is then a btcd.
    pub lightning: Option<LightningNetwork>,
}

/// The kind of node that runs a network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeFamily {
    /// A [`BitcoinRegtest`], for Bitcoin, Litecoin or Bitcoin Cash.
    Bitcoin,
    /// An [`Anvil`].
    Evm,
    /// A [`Validator`].
    Solana,
    /// A [`Tron`] simulator.
    Tron,
    /// An [`Emulator`].
    Cardano,
    /// A [`Devnet`].
    Starknet,
    /// A [`LightningNetwork`].
    Lightning,
}

impl From<Network> for NodeFamily {
    fn from(network: Network) -> Self {
        match network.funds() {
            FundsModel::Utxo if network == Emulator::NETWORK => Self::Cardano,
            FundsModel::Utxo => Self::Bitcoin,
            FundsModel::AccountWithNonce if network == Devnet::NETWORK => Self::Starknet,
            FundsModel::AccountWithNonce => Self::Evm,
            FundsModel::AccountWithMarker => Self::Solana,
            FundsModel::AccountWithExpiry => Self::Tron,
            FundsModel::NodeBalance => Self::Lightning,
        }
    }
}

/// A node for Bitcoin or Bitcoin Cash.
pub enum BitcoinNode {
    /// Bitcoin Core.
    Core(Box<Core>),
    /// btcd, or its fork bchd for Bitcoin Cash.
    Btcd(Box<Btcd>),
    /// A Bitcoin Cash simulator on libauth's virtual machine.
    Cash(Box<CashNode>),
}

impl BitcoinNode {
    /// Returns the node through the interface that all implementations share.
    pub fn node(&self) -> &dyn BitcoinRegtest {
        match self {
            Self::Core(core) => core.as_ref(),
            Self::Btcd(btcd) => btcd.as_ref(),
            Self::Cash(cash) => cash.as_ref(),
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
            Self::Cash(cash) => cash.as_mut(),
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
            Self::Cash(cash) => format!(
                "\n[[nodes]]\nnetwork = \"bitcoin-cash-regtest\"\nurl = \"{}\"\n",
                cash.url()
            ),
        }
    }
}

impl Networks {
    /// Starts Bitcoin, Litecoin and Ethereum nodes.
    pub fn start() -> Self {
        Self { bitcoin: Some(BitcoinNode::start()), ..Self::without_bitcoin() }
    }

    /// Like [`Self::start`], but never falls back to btcd.
    pub fn with_bitcoin_core() -> Self {
        let bitcoin = Some(BitcoinNode::Core(Box::new(Core::bitcoind())));
        Self { bitcoin, ..Self::without_bitcoin() }
    }

    /// Starts only Litecoin and Ethereum nodes.
    pub fn without_bitcoin() -> Self {
        Self::with_evm(Network::ETHEREUM_DEV)
    }

    /// Starts Bitcoin Cash, Litecoin and Ethereum nodes.
    pub fn with_cash() -> Self {
        let cash = BitcoinNode::Cash(Box::new(CashNode::start()));
        Self { bitcoin: Some(cash), ..Self::without_bitcoin() }
    }

    /// Like [`Self::with_cash`], with a full node for Bitcoin Cash.
    pub fn with_bchd() -> Self {
        Self { bitcoin: Some(BitcoinNode::Btcd(Box::new(Btcd::bchd()))), ..Self::without_bitcoin() }
    }

    /// Starts Litecoin, anvil, and Solana.
    pub fn with_solana() -> Self {
        Self { solana: Some(Validator::start()), ..Self::without_bitcoin() }
    }

    /// Starts Litecoin, anvil, and a real Solana validator.
    pub fn with_solana_validator() -> Self {
        Self { solana: Some(Validator::start_real()), ..Self::without_bitcoin() }
    }

    /// Starts Litecoin, anvil, and Tron.
    pub fn with_tron() -> Self {
        Self { tron: Some(Tron::start()), ..Self::without_bitcoin() }
    }

    /// Starts Litecoin, anvil, and Cardano.
    pub fn with_cardano() -> Self {
        Self { cardano: Some(Emulator::start()), ..Self::without_bitcoin() }
    }

    /// Starts Litecoin, anvil, and Starknet.
    pub fn with_starknet() -> Self {
        Self { starknet: Some(Devnet::start()), ..Self::without_bitcoin() }
    }

    /// Starts Bitcoin, Litecoin, anvil, and Lightning.
    pub fn with_lightning() -> Self {
        let btcd = Btcd::start();
        let lightning = Some(LightningNetwork::start(&btcd));
        let bitcoin = Some(BitcoinNode::Btcd(Box::new(btcd)));
        Self { bitcoin, lightning, ..Self::without_bitcoin() }
    }

    /// Starts the nodes that a test of this network needs.
    pub fn with(network: Network) -> Self {
        if network == Validator::NETWORK {
            Self::with_solana()
        } else if network == Tron::NETWORK {
            Self::with_tron()
        } else if network == Emulator::NETWORK {
            Self::with_cardano()
        } else if network == Devnet::NETWORK {
            Self::with_starknet()
        } else if network == LightningNetwork::NETWORK {
            Self::with_lightning()
        } else {
            Self::without_bitcoin()
        }
    }

    /// Starts Litecoin, and anvil as this EVM network.
    pub fn with_evm(network: Network) -> Self {
        Self::with_evm_node(Anvil::start_as(network))
    }

    /// Starts Litecoin next to a running EVM node.
    pub fn with_evm_node(ethereum: Anvil) -> Self {
        Self::with_litecoin_and_evm(&[NO_MWEB], ethereum)
    }

    /// Like [`Self::without_bitcoin`], but litecoind accepts replacements (RBF), so that it stands
    /// in for Bitcoin Core. Litecoin's own nodes reject them by default.
    pub fn with_rbf() -> Self {
        Self::with_litecoin_and_evm(&[NO_MWEB, "-mempoolreplacement=1"], Anvil::start())
    }

    fn with_litecoin_and_evm(settings: &[&str], ethereum: Anvil) -> Self {
        let litecoin = Core::litecoind_with(settings);
        let bitcoin = None;
        let (solana, tron, cardano, starknet, lightning) = (None, None, None, None, None);
        Self {
            bitcoin,
            litecoin,
            ethereum,
            other_evm: Vec::new(),
            solana,
            tron,
            cardano,
            starknet,
            lightning,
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
        let solana = self.solana.iter().map(|node| (Validator::NETWORK, node.url()));
        let tron = self.tron.iter().map(|node| (Tron::NETWORK, node.url()));
        let cardano = self.cardano.iter().map(|node| (Emulator::NETWORK, node.url()));
        let starknet = self.starknet.iter().map(|node| (Devnet::NETWORK, node.url()));
        let evm = self.other_evm.iter().map(|node| (node.network(), node.url()));
        solana.chain(tron).chain(cardano).chain(starknet).chain(evm).collect()
    }

    /// Returns the node of a Bitcoin-family network. Panics if none is running.
    pub fn utxo(&self, network: Network) -> &dyn BitcoinRegtest {
        match &self.bitcoin {
            Some(node) if network == node.network() => node.node(),
            _ if network == Network::LITECOIN_REGTEST => &self.litecoin,
            _ => panic!("no node of the Bitcoin family runs for {network}"),
        }
    }

    /// Returns bitcoind or litecoind, to restart it. Panics if neither runs the network.
    pub fn core_mut(&mut self, network: Network) -> &mut Core {
        match &mut self.bitcoin {
            Some(BitcoinNode::Core(core)) if network == Network::BITCOIN_REGTEST => core,
            _ if network == Network::LITECOIN_REGTEST => &mut self.litecoin,
            _ => panic!("neither bitcoind nor litecoind runs {network}"),
        }
    }

    /// Returns the node of an EVM network.
    pub fn evm(&self, network: Network) -> &Anvil {
        self.other_evm.iter().find(|node| node.network() == network).unwrap_or(&self.ethereum)
    }

    /// Returns the Solana node. Panics if none was started.
    pub fn solana(&self) -> &Validator {
        self.solana.as_ref().expect("start the networks with Solana")
    }

    /// Returns the Tron node. Panics if none was started.
    pub fn tron(&self) -> &Tron {
        self.tron.as_ref().expect("start the networks with Tron")
    }

    /// Returns the Cardano node. Panics if none was started.
    pub fn cardano(&self) -> &Emulator {
        self.cardano.as_ref().expect("start the networks with Cardano")
    }

    /// Returns the Starknet node. Panics if none was started.
    pub fn starknet(&self) -> &Devnet {
        self.starknet.as_ref().expect("start the networks with Starknet")
    }

    /// Returns the Lightning nodes. Panics if they weren't started.
    pub fn lightning(&self) -> &LightningNetwork {
        self.lightning.as_ref().expect("start the networks with Lightning")
    }

    /// Like [`Self::lightning`], but mutable, to stop or restart a node.
    pub fn lightning_mut(&mut self) -> &mut LightningNetwork {
        self.lightning.as_mut().expect("start the networks with Lightning")
    }

    /// Mines blocks on any network. Does nothing on Lightning.
    pub fn mine(&self, network: Network, blocks: u32) {
        match network.into() {
            NodeFamily::Bitcoin => drop(self.utxo(network).mine(blocks)),
            NodeFamily::Evm => self.evm(network).mine(blocks),
            NodeFamily::Solana => self.solana().mine(blocks),
            NodeFamily::Tron => self.tron().mine(blocks),
            NodeFamily::Cardano => self.cardano().mine(blocks),
            NodeFamily::Starknet => self.starknet().mine(blocks),
            // Lightning payments are final immediately.
            NodeFamily::Lightning => {}
        }
    }

    /// Sends base units of a token from a third party, in the next block.
    pub fn pay_token(&self, network: Network, contract: &str, to: &str, units: u128) {
        match network.into() {
            NodeFamily::Evm => drop(self.evm(network).pay_token(contract, to, units)),
            NodeFamily::Solana => self.solana().pay_token(contract, to, units),
            NodeFamily::Tron => self.tron().pay_token(contract, to, units),
            NodeFamily::Cardano => {
                self.cardano().fund(to, MIN_UTXO_LOVELACE, Some((contract, units)));
            }
            NodeFamily::Starknet => self.starknet().pay_token(contract, to, units),
            NodeFamily::Bitcoin | NodeFamily::Lightning => panic!("{network} has no tokens"),
        }
    }

    /// Returns an address's balance of a token, or else of the native asset, in base units.
    pub fn balance(&self, network: Network, contract: Option<&str>, owner: &str) -> u128 {
        match (network.into(), contract) {
            (NodeFamily::Evm, None) => self.evm(network).balance(owner),
            (NodeFamily::Evm, Some(token)) => self.evm(network).token_balance(token, owner),
            (NodeFamily::Solana, None) => self.solana().balance(owner),
            (NodeFamily::Solana, Some(token)) => self.solana().token_balance(token, owner),
            (NodeFamily::Tron, None) => self.tron().balance(owner),
            (NodeFamily::Tron, Some(token)) => self.tron().token_balance(token, owner),
            (NodeFamily::Cardano, unit) => {
                self.cardano().balance(owner, unit.unwrap_or("lovelace"))
            }
            (NodeFamily::Starknet, None) => self.starknet().balance(owner),
            (NodeFamily::Starknet, Some(token)) => self.starknet().token_balance(token, owner),
            (NodeFamily::Bitcoin | NodeFamily::Lightning, _) => panic!("{network} has no balances"),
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
        let mut text = self.bitcoin.as_ref().map(BitcoinNode::configuration).unwrap_or_default();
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
