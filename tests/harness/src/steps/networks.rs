//! A deployment's chain nodes, including the [simulators](crate::simulators).

use std::any::Any;

use strongroom_domain::{FundsModel, Network};
use strongroom_sandbox::deployment::{BitcoinNode, ExtraNode, Networks};
use strongroom_sandbox::regtest::{Anvil, Btcd, Core, LightningNetwork};

use super::anvil::AnvilSteps as _;
use super::bitcoin::BtcdSteps as _;
use super::coins::ContractSteps as _;
use super::lightning::Turn;
use crate::simulators::{CashNode, Devnet, Emulator, MIN_UTXO_LOVELACE, Tron, Validator};

/// The kind of node that runs a network.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeFamily {
    /// A [`BitcoinRegtest`](strongroom_sandbox::regtest::BitcoinRegtest), for Bitcoin, Litecoin
    /// or Bitcoin Cash.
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

/// Starts the combinations of nodes that only tests need.
pub trait NetworkSetups {
    /// Starts the nodes that a test of this network needs. Tests take turns to run Lightning.
    fn with(network: Network) -> Self;

    /// Like [`Networks::start`], but never falls back to btcd.
    fn with_bitcoin_core() -> Self;

    /// Starts Bitcoin Cash, Litecoin and Ethereum nodes.
    fn with_cash() -> Self;

    /// Like [`Self::with_cash`], with a full node for Bitcoin Cash.
    fn with_bchd() -> Self;

    /// Starts Litecoin, anvil, and Solana.
    fn with_solana() -> Self;

    /// Starts Litecoin, anvil, and a real Solana validator.
    fn with_solana_validator() -> Self;

    /// Starts Litecoin, anvil, and Tron.
    fn with_tron() -> Self;

    /// Starts Litecoin, anvil, and Cardano.
    fn with_cardano() -> Self;

    /// Starts Litecoin, anvil, and Starknet.
    fn with_starknet() -> Self;

    /// Starts Litecoin, and anvil as this EVM network.
    fn with_evm(network: Network) -> Self;

    /// Starts Litecoin next to a running EVM node.
    fn with_evm_node(ethereum: Anvil) -> Self;

    /// Like [`Networks::without_bitcoin`], but litecoind accepts replacements (RBF), so that it
    /// stands in for Bitcoin Core. Litecoin's own nodes reject them by default.
    fn with_rbf() -> Self;
}

impl NetworkSetups for Networks {
    fn with(network: Network) -> Self {
        if network == Validator::NETWORK {
            Self::with_solana()
        } else if network == Tron::NETWORK {
            Self::with_tron()
        } else if network == Emulator::NETWORK {
            Self::with_cardano()
        } else if network == Devnet::NETWORK {
            Self::with_starknet()
        } else if network == LightningNetwork::NETWORK {
            let turn = Turn::take();
            let mut networks = Self::with_lightning();
            networks.lightning_mut().guard = Some(Box::new(turn));
            networks
        } else {
            Self::without_bitcoin()
        }
    }

    fn with_bitcoin_core() -> Self {
        let bitcoin = Some(BitcoinNode::Core(Box::new(Core::bitcoind())));
        Self { bitcoin, ..Self::without_bitcoin() }
    }

    fn with_cash() -> Self {
        let node = CashNode::start();
        let cash = BitcoinNode::Other { url: node.url(), node: Box::new(node) };
        Self { bitcoin: Some(cash), ..Self::without_bitcoin() }
    }

    fn with_bchd() -> Self {
        Self { bitcoin: Some(BitcoinNode::Btcd(Box::new(Btcd::bchd()))), ..Self::without_bitcoin() }
    }

    fn with_solana() -> Self {
        with_extra(Validator::start())
    }

    fn with_solana_validator() -> Self {
        with_extra(Validator::start_real())
    }

    fn with_tron() -> Self {
        with_extra(Tron::start())
    }

    fn with_cardano() -> Self {
        with_extra(Emulator::start())
    }

    fn with_starknet() -> Self {
        with_extra(Devnet::start())
    }

    fn with_evm(network: Network) -> Self {
        Self::with_evm_node(Anvil::start_as(network))
    }

    fn with_evm_node(ethereum: Anvil) -> Self {
        Self::with_litecoin_and_evm(&[], ethereum)
    }

    fn with_rbf() -> Self {
        Self::with_litecoin_and_evm(&["-mempoolreplacement=1"], Anvil::start())
    }
}

fn with_extra(node: impl ExtraNode) -> Networks {
    let node: Box<dyn ExtraNode> = Box::new(node);
    Networks { extra: vec![node], ..Networks::without_bitcoin() }
}

/// Accesses particular nodes, and the funds on any chain.
pub trait NetworkSteps {
    /// Returns bitcoind or litecoind, to restart it. Panics if neither runs the network.
    fn core_mut(&mut self, network: Network) -> &mut Core;

    /// Returns the Solana node. Panics if none was started.
    fn solana(&self) -> &Validator;

    /// Returns the Tron node. Panics if none was started.
    fn tron(&self) -> &Tron;

    /// Returns the Cardano node. Panics if none was started.
    fn cardano(&self) -> &Emulator;

    /// Returns the Starknet node. Panics if none was started.
    fn starknet(&self) -> &Devnet;

    /// Like [`Networks::lightning`], but mutable, to stop or restart a node.
    fn lightning_mut(&mut self) -> &mut LightningNetwork;

    /// Sends base units of a token from a third party, in the next block.
    fn pay_token(&self, network: Network, contract: &str, to: &str, units: u128);

    /// Returns an address's balance of a token, or else of the native asset, in base units.
    fn balance(&self, network: Network, contract: Option<&str>, owner: &str) -> u128;
}

impl NetworkSteps for Networks {
    fn core_mut(&mut self, network: Network) -> &mut Core {
        match &mut self.bitcoin {
            Some(BitcoinNode::Core(core)) if network == Network::BITCOIN_REGTEST => core,
            _ if network == Network::LITECOIN_REGTEST => &mut self.litecoin,
            _ => panic!("neither bitcoind nor litecoind runs {network}"),
        }
    }

    fn solana(&self) -> &Validator {
        downcast(self, Validator::NETWORK).expect("start the networks with Solana")
    }

    fn tron(&self) -> &Tron {
        downcast(self, Tron::NETWORK).expect("start the networks with Tron")
    }

    fn cardano(&self) -> &Emulator {
        downcast(self, Emulator::NETWORK).expect("start the networks with Cardano")
    }

    fn starknet(&self) -> &Devnet {
        downcast(self, Devnet::NETWORK).expect("start the networks with Starknet")
    }

    fn lightning_mut(&mut self) -> &mut LightningNetwork {
        self.lightning.as_mut().expect("start the networks with Lightning")
    }

    fn pay_token(&self, network: Network, contract: &str, to: &str, units: u128) {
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

    fn balance(&self, network: Network, contract: Option<&str>, owner: &str) -> u128 {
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
}

/// Returns the extra node of this network, if one of this type runs it.
fn downcast<T: ExtraNode>(networks: &Networks, network: Network) -> Option<&T> {
    let node = networks.extra_node(network)?;
    (node as &dyn Any).downcast_ref()
}
