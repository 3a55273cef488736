//! What differs between chain families in the tests of the offline recovery tool: the node, the MPC
//! protocol, tokens and balances.

use bitcoin::Amount;
use serde_json::{Value, json};
use strongroom_domain::{Network, key::Protocol};
use strongroom_harness::prelude::*;
use strongroom_harness::simulators::{Devnet, SPL};
use strongroom_sandbox::deployment::Networks;
use strongroom_sandbox::regtest::COIN;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    /// Bitcoin's family, with Taproot addresses.
    Litecoin,
    Cash,
    Evm,
    Tron,
    Solana,
    Cardano,
    Starknet,
}

impl Family {
    pub(super) fn network(self) -> Network {
        match self {
            Self::Litecoin => Network::LITECOIN_REGTEST,
            Self::Cash => Network::BITCOIN_CASH_REGTEST,
            Self::Evm => Network::ETHEREUM_DEV,
            Self::Tron => Network::TRON_NILE,
            Self::Solana => Network::SOLANA_DEVNET,
            Self::Cardano => Network::CARDANO_PREPROD,
            Self::Starknet => Network::STARKNET_DEV,
        }
    }

    pub(super) fn protocol(self) -> Protocol {
        match self {
            Self::Litecoin => Protocol::FrostSecp256k1Tr,
            Self::Cash | Self::Evm | Self::Tron | Self::Starknet => Protocol::Dkls23Secp256k1,
            Self::Solana | Self::Cardano => Protocol::FrostEd25519,
        }
    }

    /// Whether the tool signs transactions itself, instead of exporting keys.
    pub(super) fn is_swept(self) -> bool {
        self.protocol() == Protocol::FrostEd25519
    }

    pub(super) fn networks(self) -> Networks {
        if self == Self::Cash { Networks::with_cash() } else { Networks::with(self.network()) }
    }

    /// Returns a token's contract, mint or unit, if Strongroom supports tokens in this family.
    pub(super) fn create_token(self, networks: &Networks) -> Option<String> {
        match self {
            Self::Litecoin | Self::Cash => None,
            Self::Evm => Some(networks.ethereum.deploy(COIN)),
            Self::Tron => Some(networks.tron().create_token(COIN)),
            Self::Solana => Some(networks.solana().create_token(SPL)),
            Self::Cardano => Some(format!("{}{}", "ab".repeat(28), hex::encode("USDX"))),
            Self::Starknet => Some(Devnet::TOKEN.to_owned()),
        }
    }

    /// Returns the token's ID in the policy.
    pub(super) fn token_id(self, token: &str) -> String {
        let standard = match self {
            Self::Litecoin | Self::Cash => unreachable!("it has no tokens"),
            Self::Evm | Self::Starknet => "erc20",
            Self::Tron => "trc20",
            Self::Solana => "token",
            Self::Cardano => "native",
        };
        format!("{standard}:{token}")
    }

    /// Returns how much of the native asset the chain forces the whole wallet to keep.
    ///
    /// A Starknet account must hold its transaction's maximum fee, but is charged only the actual
    /// one. `starknet.mjs` offers just over 0.1 STRK, at each of the three funded addresses.
    pub(super) fn unavoidable_remainder(self) -> u128 {
        if self == Self::Starknet { 3 * 101_000_000_000_000_000 } else { 0 }
    }
}

/// The funds at some addresses, in base units.
#[derive(Debug)]
pub(super) struct Balance {
    pub(super) native: u128,
    pub(super) token: u128,
}

/// The chain that outlives the deployment.
pub(super) struct Chain {
    pub(super) family: Family,
    pub(super) networks: Networks,
    pub(super) token: Option<String>,
}

impl Chain {
    /// Returns the total at these addresses, according to the node.
    pub(super) fn balance(&self, addresses: &[String]) -> Balance {
        let (nodes, token) = (&self.networks, self.token.as_deref().unwrap_or_default());
        let sum = |at: &dyn Fn(&str) -> [u128; 2]| {
            let add = |sum: [u128; 2], more: [u128; 2]| [sum[0] + more[0], sum[1] + more[1]];
            addresses.iter().map(|address| at(address)).fold([0, 0], add)
        };
        let [native, token] = match self.family {
            Family::Litecoin | Family::Cash => {
                [self.utxos(addresses).iter().map(|utxo| u128::from(value(utxo).to_sat())).sum(), 0]
            }
            Family::Evm => {
                sum(&|at| [nodes.ethereum.balance(at), nodes.ethereum.token_balance(token, at)])
            }
            Family::Tron => {
                sum(&|at| [nodes.tron().balance(at), nodes.tron().token_balance(token, at)])
            }
            Family::Solana => {
                sum(&|at| [nodes.solana().balance(at), nodes.solana().token_balance(token, at)])
            }
            Family::Cardano => {
                sum(&|at| ["lovelace", token].map(|unit| nodes.cardano().balance(at, unit)))
            }
            Family::Starknet => {
                sum(&|at| [nodes.starknet().balance(at), nodes.starknet().token_balance(token, at)])
            }
        };
        Balance { native, token }
    }

    /// Returns the confirmed UTXOs at these addresses, as `scantxoutset` lists them.
    pub(super) fn utxos(&self, addresses: &[String]) -> Vec<Value> {
        let wanted: Vec<_> = addresses.iter().map(|address| format!("addr({address})")).collect();
        let node = self.networks.utxo(self.family.network());
        node.must("scantxoutset", json!(["start", wanted]))["unspents"].as_array().unwrap().clone()
    }
}

/// Returns the value of one of [`Chain::utxos`].
pub(super) fn value(utxo: &Value) -> Amount {
    Amount::from_btc(utxo["amount"].as_f64().unwrap()).unwrap()
}
