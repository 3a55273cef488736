//! Networks and their native coins, one row each. The address and transaction formats are in
//! `chains`, in the directory of the network's family.

use crate::{Amount, Asset};
use serde::{Deserialize, Serialize};
use std::{cmp::Ordering, fmt, hash, str::FromStr};

/// A network that a wallet can live on. It is compared and stored by name.
///
/// This is not an enum, so that no code can match on networks: their differences are columns of the
/// table below, or belong to the family.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
pub struct Network {
    row: &'static Row,
}

struct Row {
    name: &'static str,
    /// The chain's id in the standard CAIP-2, such as `eip155:1`.
    caip2: &'static str,
    funds: FundsModel,
    assets: Assets,
    signs: SignatureKind,
    costs: Costs,
    tested: Tested,
    /// How long the network usually takes for a block, in milliseconds. 0 if somebody makes blocks by hand.
    block_ms: u64,
    symbol: &'static str,
    decimals: u8,
    /// The name of the native coins' base unit.
    unit: &'static str,
    /// The network whose coins it moves, as Lightning moves Bitcoin's. `None` if it has its own coins.
    native_asset_of: Option<Network>,
    public_names: Option<PublicNames>,
}

/// How users know a mainnet. It is only shown, so it can be changed at any time.
#[derive(Clone, Copy, Debug)]
pub struct PublicNames {
    pub network: &'static str,
    pub asset: &'static str,
    /// What comes before a transaction's id in a link to a block explorer.
    pub explorer: &'static str,
}

/// Whether a transaction can limit what it costs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Costs {
    Capped,
    /// The chain also charges for what no field limits. Optimism does so for publishing the
    /// transaction on Ethereum.
    Uncapped,
}

/// The most real thing against which Strongroom's tests have paid on a network (docs/status.md).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Tested {
    /// A full node of this network, on a chain of its own.
    Node,
    /// A simulator, or the node of a similar network.
    Preview,
}

/// What a network's wallets can hold besides its native coins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Assets {
    NativeOnly,
    Tokens,
}

/// How a network keeps a wallet's funds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FundsModel {
    /// As transaction outputs (UTXOs). Each is spent once, as a whole.
    Utxo,
    /// As the balance of an account, whose transactions are numbered.
    AccountWithNonce,
    /// As the balance of an account, whose transactions have no numbers. On Solana, each attempt of a transfer
    /// creates the same receipt account. It can be created only once, so only one attempt can take effect.
    AccountWithMarker,
    /// Like `Plain`, but nothing except its expiry excludes a transaction. So a transfer has only one valid
    /// transaction at a time.
    AccountWithExpiry,
    /// As one balance for all of the wallet's addresses, with a node of ours. It makes each payment once, and
    /// takes nothing for one that fails.
    NodeBalance,
}

impl FundsModel {
    /// Whether a wallet's money is in UTXOs.
    pub const fn has_utxos(self) -> bool {
        matches!(self, Self::Utxo)
    }

    /// Whether each attempt of a transfer can cost its fee, because one that fails uses up nothing that the
    /// next ones need.
    pub const fn charges_each_attempt(self) -> bool {
        match self {
            Self::Utxo | Self::AccountWithNonce | Self::NodeBalance => false,
            Self::AccountWithMarker | Self::AccountWithExpiry => true,
        }
    }
}

/// The signatures that a network accepts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SignatureKind {
    /// BIP 340 for a taproot output's key, or several cosigners' signatures under a script.
    Taproot,
    /// One ECDSA signature on secp256k1.
    Ecdsa,
    /// One Ed25519 signature (RFC 8032) for each address that takes part.
    Ed25519,
}

macro_rules! native_asset_of {
    () => {
        None
    };
    ($network:ident) => {
        Some(Self::$network)
    };
}

macro_rules! public_names {
    () => {
        None
    };
    ($network:literal, $asset:literal, $explorer:literal) => {
        Some(PublicNames { network: $network, asset: $asset, explorer: $explorer })
    };
}

macro_rules! networks {
    ($($(#[$doc:meta])* $constant:ident: $name:literal, $caip2:literal, $funds:ident, $assets:ident,
        $signs:ident, $costs:ident, $tested:ident, $block_ms:literal, $symbol:literal, $decimals:literal,
        $unit:literal $(of $native_asset_of:ident)? $(=> $($public_name:literal),*)?;)*) => {
        impl Network {
            $($(#[$doc])* pub const $constant: Self = Self { row: &Row {
                name: $name,
                caip2: $caip2,
                funds: FundsModel::$funds,
                assets: Assets::$assets,
                signs: SignatureKind::$signs,
                costs: Costs::$costs,
                tested: Tested::$tested,
                block_ms: $block_ms,
                symbol: $symbol,
                decimals: $decimals,
                unit: $unit,
                native_asset_of: native_asset_of!($($native_asset_of)?),
                public_names: public_names!($($($public_name),*)?),
            } };)*

            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$constant),*];
        }
    };
}

// A network of an existing family needs a row here, and for Bitcoin's or Cardano's family one in
// `network.rs` of its directory in `chains`. One that moves another network's coins names that at the end. Never
// change a name, CAIP-2 id, unit or number of decimals, because the log depends on them.
networks! {
    // name, CAIP-2 id, funds, assets, signs, costs, tested, milliseconds between blocks, symbol, decimals, unit
    // => for mainnets: what users call the network and its coin, and a block explorer
    BITCOIN: "bitcoin", "bip122:000000000019d6689c085ae165831e93", Utxo, NativeOnly, Taproot, Capped, Node, 600_000, "BTC", 8, "satoshi"
        => "Bitcoin", "Bitcoin", "https://mempool.space/tx/";
    BITCOIN_REGTEST: "bitcoin-regtest", "bip122:0f9188f13cb7b2c71f2a335e3a4fc328", Utxo, NativeOnly, Taproot, Capped, Node, 0, "BTC", 8, "satoshi";
    LITECOIN: "litecoin", "bip122:12a765e31ffd4059bada1e25190f6e98", Utxo, NativeOnly, Taproot, Capped, Node, 150_000, "LTC", 8, "litoshi"
        => "Litecoin", "Litecoin", "https://litecoinspace.org/tx/";
    LITECOIN_REGTEST: "litecoin-regtest", "bip122:530827f38f93b43ed12af0b3ad25a288", Utxo, NativeOnly, Taproot, Capped, Node, 0, "LTC", 8, "litoshi";
    /// The id names the first block that Bitcoin doesn't have.
    BITCOIN_CASH: "bitcoin-cash", "bip122:000000000000000000651ef99cb9fcbe", Utxo, NativeOnly, Ecdsa, Capped, Node, 600_000, "BCH", 8, "satoshi"
        => "Bitcoin Cash", "Bitcoin Cash", "https://blockchair.com/bitcoin-cash/transaction/";
    /// The id is the same as for Bitcoin's regtest, because both chains begin with the same block.
    BITCOIN_CASH_REGTEST: "bitcoin-cash-regtest", "bip122:0f9188f13cb7b2c71f2a335e3a4fc328", Utxo, NativeOnly, Ecdsa, Capped, Node, 0, "BCH", 8, "satoshi";
    ETHEREUM: "ethereum", "eip155:1", AccountWithNonce, Tokens, Ecdsa, Capped, Node, 12_000, "ETH", 18, "wei"
        => "Ethereum", "Ether", "https://etherscan.io/tx/";
    /// A development chain: anvil's and hardhat's default chain id.
    ETHEREUM_DEV: "ethereum-dev", "eip155:31337", AccountWithNonce, Tokens, Ecdsa, Capped, Node, 0, "ETH", 18, "wei";
    POLYGON: "polygon", "eip155:137", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 2_000, "POL", 18, "wei"
        => "Polygon", "Polygon", "https://polygonscan.com/tx/";
    BSC: "bsc", "eip155:56", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 750, "BNB", 18, "wei"
        => "BNB Chain", "BNB", "https://bscscan.com/tx/";
    ARBITRUM: "arbitrum", "eip155:42161", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 250, "ETH", 18, "wei"
        => "Arbitrum", "Ether", "https://arbiscan.io/tx/";
    OPTIMISM: "optimism", "eip155:10", AccountWithNonce, Tokens, Ecdsa, Uncapped, Preview, 2_000, "ETH", 18, "wei"
        => "Optimism", "Ether", "https://optimistic.etherscan.io/tx/";
    SOLANA: "solana", "solana:5eykt4UsFv8P8NJdTREpY1vzqKqZKvdp", AccountWithMarker, Tokens, Ed25519, Capped, Node, 400, "SOL", 9, "lamport"
        => "Solana", "Solana", "https://explorer.solana.com/tx/";
    /// The public testnet.
    SOLANA_DEVNET: "solana-devnet", "solana:EtWTRABZaYq6iMfeYKouRu166VU2xqa1", AccountWithMarker, Tokens, Ed25519, Capped, Node, 400, "SOL", 9, "lamport";
    TRON: "tron", "tron:728126428", AccountWithExpiry, Tokens, Ecdsa, Capped, Preview, 3_000, "TRX", 6, "sun"
        => "Tron", "Tron", "https://tronscan.org/#/transaction/";
    /// A public testnet.
    TRON_NILE: "tron-nile", "tron:3448148188", AccountWithExpiry, Tokens, Ecdsa, Capped, Preview, 3_000, "TRX", 6, "sun";
    CARDANO: "cardano", "cardano:1-764824073", Utxo, Tokens, Ed25519, Capped, Preview, 20_000, "ADA", 6, "lovelace"
        => "Cardano", "Cardano", "https://cardanoscan.io/transaction/";
    /// The public testnet that is upgraded with the main one.
    CARDANO_PREPROD: "cardano-preprod", "cardano:0-1", Utxo, Tokens, Ed25519, Capped, Preview, 20_000, "ADA", 6, "lovelace";
    STARKNET: "starknet", "starknet:SN_MAIN", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 4_000, "STRK", 18, "fri"
        => "Starknet", "Starknet", "https://voyager.online/tx/";
    /// The public testnet.
    STARKNET_SEPOLIA: "starknet-sepolia", "starknet:SN_SEPOLIA", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 4_000, "STRK", 18, "fri";
    /// A development chain: starknet-devnet with `--chain-id SN_DEV`. Its accounts are simpler.
    STARKNET_DEV: "starknet-dev", "starknet:SN_DEV", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 0, "STRK", 18, "fri";
    /// Its chain is the institution's own node, which numbers its payments like blocks. The id is that of the
    /// chain under its channels.
    LIGHTNING: "lightning", "bolt:000000000019d6689c085ae165831e93", NodeBalance, NativeOnly, Ed25519, Capped, Node, 0, "BTC", 8, "satoshi" of BITCOIN;
    LIGHTNING_REGTEST: "lightning-regtest", "bolt:0f9188f13cb7b2c71f2a335e3a4fc328", NodeBalance, NativeOnly, Ed25519, Capped, Node, 0, "BTC", 8, "satoshi" of BITCOIN_REGTEST;
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("no network is called `{0}`: expected one of {names}", names = Network::names())]
pub struct NetworkError(String);

impl Network {
    /// The name in events, requests and statements.
    pub const fn name(self) -> &'static str {
        self.row.name
    }

    /// For example `eip155:137`.
    pub const fn caip2(self) -> &'static str {
        self.row.caip2
    }

    /// The first half of the CAIP-2 id, which names the family.
    pub fn namespace(self) -> &'static str {
        self.row.caip2.split_once(':').map_or("", |(namespace, _)| namespace)
    }

    /// The second half of the CAIP-2 id, for example an EVM chain id.
    pub fn reference(self) -> &'static str {
        self.row.caip2.split_once(':').map_or("", |(_, reference)| reference)
    }

    pub const fn funds(self) -> FundsModel {
        self.row.funds
    }

    /// Whether wallets can hold tokens.
    pub const fn has_tokens(self) -> bool {
        matches!(self.row.assets, Assets::Tokens)
    }

    /// Returns whether wallets can call functions of contracts.
    pub fn has_calls(self) -> bool {
        self.namespace() == "eip155"
    }

    pub const fn signs(self) -> SignatureKind {
        self.row.signs
    }

    /// Whether a transaction can limit what it costs.
    pub const fn caps_costs(self) -> bool {
        matches!(self.row.costs, Costs::Capped)
    }

    /// Returns a warning if no test has ever met a real node of this network.
    pub fn preview_warning(self) -> Option<String> {
        (self.row.tested == Tested::Preview).then(|| {
            format!("{self} is a preview: Strongroom was never tested with its real node, so try it with small amounts first")
        })
    }

    /// The most that the chain can take for transactions that were authorized to cost this much.
    pub(crate) const fn highest_cost(self, authorized: Amount) -> Amount {
        if self.caps_costs() { authorized } else { Amount::new(u128::MAX) }
    }

    /// About how many seconds this many further blocks take. `None` if the network has no usual speed.
    pub const fn seconds_for(self, blocks: u64) -> Option<u64> {
        match self.row.block_ms {
            0 => None,
            block_ms => Some(blocks.saturating_mul(block_ms).div_ceil(1_000)),
        }
    }

    /// The asset in which fees are paid. Its network is another one if this one moves that one's coins.
    pub const fn native_asset(self) -> Asset {
        Asset::native(match self.row.native_asset_of {
            Some(network) => network,
            None => self,
        })
    }

    /// Whether its wallets are with a node of the institution's own, which asks to be paid by invoices.
    pub const fn has_own_node(self) -> bool {
        matches!(self.row.funds, FundsModel::NodeBalance)
    }

    /// Whether wallets on this network can hold the asset, if the policy admits it.
    pub fn holds(self, asset: Asset) -> bool {
        asset.network() == self.native_asset().network()
    }

    /// `None` for testnets, and for those without a public chain.
    pub const fn public_names(self) -> Option<PublicNames> {
        self.row.public_names
    }

    /// The ticker of the native coins.
    pub const fn symbol(self) -> &'static str {
        self.row.symbol
    }

    /// The name of the native coins' base unit.
    pub const fn base_unit(self) -> &'static str {
        self.row.unit
    }

    /// Base units per native coin, as a power of ten.
    pub const fn decimals(self) -> u8 {
        self.row.decimals
    }

    fn names() -> String {
        Self::ALL.map(Self::name).join(", ")
    }
}

impl PartialEq for Network {
    fn eq(&self, other: &Self) -> bool {
        self.row.name == other.row.name
    }
}

impl Eq for Network {}

impl PartialOrd for Network {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Network {
    fn cmp(&self, other: &Self) -> Ordering {
        self.row.name.cmp(other.row.name)
    }
}

impl hash::Hash for Network {
    fn hash<H: hash::Hasher>(&self, state: &mut H) {
        self.row.name.hash(state);
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.row.name)
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.row.name)
    }
}

impl Serialize for Network {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.row.name)
    }
}

impl FromStr for Network {
    type Err = NetworkError;

    fn from_str(text: &str) -> Result<Self, NetworkError> {
        Self::ALL
            .into_iter()
            .find(|network| network.name() == text)
            .ok_or_else(|| NetworkError(text.to_owned()))
    }
}

impl TryFrom<String> for Network {
    type Error = NetworkError;

    fn try_from(text: String) -> Result<Self, NetworkError> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_networks_with_a_usual_speed_say_how_long_blocks_take() {
        assert_eq!(Network::BITCOIN.seconds_for(4), Some(2_400));
        assert_eq!(Network::SOLANA.seconds_for(1), Some(1), "rounded up");
        assert_eq!(Network::BITCOIN_REGTEST.seconds_for(4), None);
    }
}
