//! The table of supported networks and their native assets.
//!
//! It has only the properties that the domain's rules need. Address and transaction formats are in
//! the `chains` crate, in one directory per *family*: a group of networks that share those formats,
//! such as all EVM networks.

use crate::{Amount, Asset};
use serde::{Deserialize, Serialize};
use std::{cmp::Ordering, fmt, hash, str::FromStr};

/// A network on which a wallet can exist. It is compared and serialized by name.
///
/// This is deliberately not an enum, so that no code can match on individual networks. Differences
/// between them belong in a column of the network table, or in the chain family.
#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
pub struct Network {
    row: &'static Row,
}

/// The static properties of one network.
struct Row {
    name: &'static str,
    /// The CAIP-2 chain ID, such as `eip155:1`.
    caip2: &'static str,
    funds: FundsModel,
    assets: Assets,
    signs: SignatureKind,
    costs: Costs,
    tested: Tested,
    /// The typical block interval in milliseconds. 0 if there is none, as when blocks are mined on
    /// demand.
    block_ms: u64,
    symbol: &'static str,
    decimals: u8,
    /// The name of the native asset's base unit.
    unit: &'static str,
    /// The network whose native asset this one uses, as Lightning uses Bitcoin's. `None` if it has
    /// its own.
    native_asset_of: Option<Network>,
    public_names: Option<PublicNames>,
}

/// Display names for a mainnet. No rule depends on them, so they can change at any time.
#[derive(Clone, Copy, Debug)]
pub struct PublicNames {
    /// The network's common name, such as `Ethereum`.
    pub network: &'static str,
    /// The native asset's common name, such as `Ether`.
    pub asset: &'static str,
    /// A block explorer's URL prefix, to which a transaction ID is appended.
    pub explorer: &'static str,
}

/// Whether a transaction can cap its total fee.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Costs {
    Capped,
    /// The chain adds a charge that no transaction field limits, such as Optimism's L1 data fee.
    Uncapped,
}

/// The most realistic environment in which Strongroom's tests have made transfers on a network
/// (docs/status.md).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Tested {
    /// The network's own full node software, on a private chain.
    Node,
    /// A simulator, or the node of a similar network.
    Preview,
}

/// What a network's wallets can hold besides the native asset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Assets {
    NativeOnly,
    Tokens,
}

/// How a network represents funds, which determines how the attempts of a transfer exclude each
/// other.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FundsModel {
    /// Unspent transaction outputs, each spent once and in full.
    Utxo,
    /// An account balance, with a sequential nonce for each transaction.
    AccountWithNonce,
    /// An account balance without nonces. On Solana, every attempt of a transfer creates the same
    /// receipt account. It can be created only once, so only one attempt can take effect.
    AccountWithMarker,
    /// An account balance with neither nonces nor markers, as on Tron. Only expiry invalidates a
    /// transaction, so a transfer may have only one valid transaction at a time.
    AccountWithExpiry,
    /// One balance for all of the wallet's addresses, on the institution's own Lightning node. The
    /// node makes each payment at most once, and a failed payment costs nothing.
    NodeBalance,
}

impl FundsModel {
    /// Whether wallets hold their funds as UTXOs.
    pub const fn has_utxos(self) -> bool {
        matches!(self, Self::Utxo)
    }

    /// Whether every attempt of a transfer can incur its own fee, because a failed attempt consumes
    /// nothing that later ones need.
    pub const fn charges_each_attempt(self) -> bool {
        match self {
            Self::Utxo | Self::AccountWithNonce | Self::NodeBalance => false,
            Self::AccountWithMarker | Self::AccountWithExpiry => true,
        }
    }
}

/// The kind of signature that a network requires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SignatureKind {
    /// A BIP 340 Schnorr signature for a Taproot output key, or several cosigners' signatures under
    /// a script.
    Taproot,
    /// One ECDSA signature on secp256k1.
    Ecdsa,
    /// One Ed25519 signature (RFC 8032) for each address involved.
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

/// Declares a [`Network`] constant for each row of the table, and [`Network::ALL`].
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

            /// Every supported network, in table order.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$constant),*];
        }
    };
}

// To add a network of an existing family, add a row here. The Bitcoin and Cardano families also
// need one in their `network.rs` in `chains`. A network that uses another's native asset ends with
// `of OTHER`. Never change a name, CAIP-2 ID, unit or number of decimals: the log depends on them.
networks! {
    // name, CAIP-2 ID, funds, assets, signs, costs, tested, block interval (ms), symbol, decimals,
    // unit
    // => mainnets only: display names of the network and its native asset, and the explorer URL
    /// Bitcoin mainnet.
    BITCOIN: "bitcoin", "bip122:000000000019d6689c085ae165831e93", Utxo, NativeOnly, Taproot, Capped, Node, 600_000, "BTC", 8, "satoshi"
        => "Bitcoin", "Bitcoin", "https://mempool.space/tx/";
    /// A local Bitcoin regtest chain.
    BITCOIN_REGTEST: "bitcoin-regtest", "bip122:0f9188f13cb7b2c71f2a335e3a4fc328", Utxo, NativeOnly, Taproot, Capped, Node, 0, "BTC", 8, "satoshi";
    /// Litecoin mainnet.
    LITECOIN: "litecoin", "bip122:12a765e31ffd4059bada1e25190f6e98", Utxo, NativeOnly, Taproot, Capped, Node, 150_000, "LTC", 8, "litoshi"
        => "Litecoin", "Litecoin", "https://litecoinspace.org/tx/";
    /// A local Litecoin regtest chain.
    LITECOIN_REGTEST: "litecoin-regtest", "bip122:530827f38f93b43ed12af0b3ad25a288", Utxo, NativeOnly, Taproot, Capped, Node, 0, "LTC", 8, "litoshi";
    /// Bitcoin Cash mainnet. Its CAIP-2 ID names the first block after the fork from Bitcoin.
    BITCOIN_CASH: "bitcoin-cash", "bip122:000000000000000000651ef99cb9fcbe", Utxo, NativeOnly, Ecdsa, Capped, Node, 600_000, "BCH", 8, "satoshi"
        => "Bitcoin Cash", "Bitcoin Cash", "https://blockchair.com/bitcoin-cash/transaction/";
    /// A local Bitcoin Cash regtest chain. It shares its genesis block, and so its CAIP-2 ID, with
    /// Bitcoin's regtest.
    BITCOIN_CASH_REGTEST: "bitcoin-cash-regtest", "bip122:0f9188f13cb7b2c71f2a335e3a4fc328", Utxo, NativeOnly, Ecdsa, Capped, Node, 0, "BCH", 8, "satoshi";
    /// Ethereum mainnet.
    ETHEREUM: "ethereum", "eip155:1", AccountWithNonce, Tokens, Ecdsa, Capped, Node, 12_000, "ETH", 18, "wei"
        => "Ethereum", "Ether", "https://etherscan.io/tx/";
    /// A local EVM development chain, with the default chain ID of Anvil and Hardhat.
    ETHEREUM_DEV: "ethereum-dev", "eip155:31337", AccountWithNonce, Tokens, Ecdsa, Capped, Node, 0, "ETH", 18, "wei";
    /// Polygon PoS mainnet.
    POLYGON: "polygon", "eip155:137", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 2_000, "POL", 18, "wei"
        => "Polygon", "Polygon", "https://polygonscan.com/tx/";
    /// BNB Smart Chain mainnet.
    BSC: "bsc", "eip155:56", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 750, "BNB", 18, "wei"
        => "BNB Chain", "BNB", "https://bscscan.com/tx/";
    /// Arbitrum One.
    ARBITRUM: "arbitrum", "eip155:42161", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 250, "ETH", 18, "wei"
        => "Arbitrum", "Ether", "https://arbiscan.io/tx/";
    /// Optimism mainnet. A transaction can't cap its L1 data fee.
    OPTIMISM: "optimism", "eip155:10", AccountWithNonce, Tokens, Ecdsa, Uncapped, Preview, 2_000, "ETH", 18, "wei"
        => "Optimism", "Ether", "https://optimistic.etherscan.io/tx/";
    /// Solana mainnet.
    SOLANA: "solana", "solana:5eykt4UsFv8P8NJdTREpY1vzqKqZKvdp", AccountWithMarker, Tokens, Ed25519, Capped, Node, 400, "SOL", 9, "lamport"
        => "Solana", "Solana", "https://explorer.solana.com/tx/";
    /// Solana's public devnet.
    SOLANA_DEVNET: "solana-devnet", "solana:EtWTRABZaYq6iMfeYKouRu166VU2xqa1", AccountWithMarker, Tokens, Ed25519, Capped, Node, 400, "SOL", 9, "lamport";
    /// Tron mainnet.
    TRON: "tron", "tron:728126428", AccountWithExpiry, Tokens, Ecdsa, Capped, Preview, 3_000, "TRX", 6, "sun"
        => "Tron", "Tron", "https://tronscan.org/#/transaction/";
    /// Tron's public Nile testnet.
    TRON_NILE: "tron-nile", "tron:3448148188", AccountWithExpiry, Tokens, Ecdsa, Capped, Preview, 3_000, "TRX", 6, "sun";
    /// Cardano mainnet.
    CARDANO: "cardano", "cardano:1-764824073", Utxo, Tokens, Ed25519, Capped, Preview, 20_000, "ADA", 6, "lovelace"
        => "Cardano", "Cardano", "https://cardanoscan.io/transaction/";
    /// Cardano's public pre-production testnet, which is upgraded along with mainnet.
    CARDANO_PREPROD: "cardano-preprod", "cardano:0-1", Utxo, Tokens, Ed25519, Capped, Preview, 20_000, "ADA", 6, "lovelace";
    /// Starknet mainnet.
    STARKNET: "starknet", "starknet:SN_MAIN", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 4_000, "STRK", 18, "fri"
        => "Starknet", "Starknet", "https://voyager.online/tx/";
    /// Starknet's public Sepolia testnet.
    STARKNET_SEPOLIA: "starknet-sepolia", "starknet:SN_SEPOLIA", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 4_000, "STRK", 18, "fri";
    /// A local development chain: starknet-devnet with `--chain-id SN_DEV`. Its accounts are
    /// simpler.
    STARKNET_DEV: "starknet-dev", "starknet:SN_DEV", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 0, "STRK", 18, "fri";
    /// Lightning on Bitcoin mainnet. The institution's own node stands in for the chain, and
    /// numbers its payments like blocks. The ID's reference is that of the underlying chain.
    LIGHTNING: "lightning", "bolt:000000000019d6689c085ae165831e93", NodeBalance, NativeOnly, Ed25519, Capped, Node, 0, "BTC", 8, "satoshi" of BITCOIN;
    /// Lightning on a Bitcoin regtest chain.
    LIGHTNING_REGTEST: "lightning-regtest", "bolt:0f9188f13cb7b2c71f2a335e3a4fc328", NodeBalance, NativeOnly, Ed25519, Capped, Node, 0, "BTC", 8, "satoshi" of BITCOIN_REGTEST;
}

/// The error for parsing an unknown network name.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("unknown network `{0}`: expected one of {names}", names = Network::names())]
pub struct NetworkError(String);

impl Network {
    /// Returns the name used in events, API requests and approval messages, such as
    /// `bitcoin-regtest`.
    pub const fn name(self) -> &'static str {
        self.row.name
    }

    /// Returns the CAIP-2 chain ID, such as `eip155:137`.
    pub const fn caip2(self) -> &'static str {
        self.row.caip2
    }

    /// Returns the CAIP-2 namespace, such as `eip155`, which identifies the chain family.
    pub fn namespace(self) -> &'static str {
        self.row.caip2.split_once(':').map_or("", |(namespace, _)| namespace)
    }

    /// Returns the CAIP-2 reference, such as an EVM chain ID.
    pub fn reference(self) -> &'static str {
        self.row.caip2.split_once(':').map_or("", |(_, reference)| reference)
    }

    /// Returns how the network represents funds.
    pub const fn funds(self) -> FundsModel {
        self.row.funds
    }

    /// Whether wallets can hold tokens.
    pub const fn has_tokens(self) -> bool {
        matches!(self.row.assets, Assets::Tokens)
    }

    /// Whether wallets can make contract calls, which only EVM networks support.
    pub fn has_calls(self) -> bool {
        self.namespace() == "eip155"
    }

    /// Returns the kind of signature that the network requires.
    pub const fn signs(self) -> SignatureKind {
        self.row.signs
    }

    /// Whether a transaction can cap its total fee.
    pub const fn caps_costs(self) -> bool {
        matches!(self.row.costs, Costs::Capped)
    }

    /// Returns a warning for users if Strongroom has never been tested against this network's real
    /// node software.
    pub fn preview_warning(self) -> Option<String> {
        (self.row.tested == Tested::Preview).then(|| {
            format!("{self} is a preview: Strongroom was never tested with its real node, so try it with small amounts first")
        })
    }

    /// Returns the most that the chain can charge for transactions with an `authorized` max fee.
    /// Unbounded if the network has no max fee.
    pub(crate) const fn highest_cost(self, authorized: Amount) -> Amount {
        if self.caps_costs() { authorized } else { Amount::new(u128::MAX) }
    }

    /// Estimates how many seconds `blocks` more blocks take, rounded up. `None` if the network has
    /// no regular block interval.
    pub const fn seconds_for(self, blocks: u64) -> Option<u64> {
        match self.row.block_ms {
            0 => None,
            block_ms => Some(blocks.saturating_mul(block_ms).div_ceil(1_000)),
        }
    }

    /// Returns the asset in which fees are paid. For Lightning, it belongs to the underlying
    /// Bitcoin network.
    pub const fn native_asset(self) -> Asset {
        Asset::native(match self.row.native_asset_of {
            Some(network) => network,
            None => self,
        })
    }

    /// Whether wallets are held on the institution's own Lightning node, which is paid through
    /// invoices.
    pub const fn has_own_node(self) -> bool {
        matches!(self.row.funds, FundsModel::NodeBalance)
    }

    /// Whether wallets on this network can hold the asset, if the policy admits it.
    pub fn holds(self, asset: Asset) -> bool {
        asset.network() == self.native_asset().network()
    }

    /// Returns the display names, or `None` for testnets and networks without a public chain.
    pub const fn public_names(self) -> Option<PublicNames> {
        self.row.public_names
    }

    /// Returns the native asset's ticker symbol, such as `BTC`.
    pub const fn symbol(self) -> &'static str {
        self.row.symbol
    }

    /// Returns the name of the native asset's base unit, such as `satoshi`.
    pub const fn base_unit(self) -> &'static str {
        self.row.unit
    }

    /// Returns the native asset's decimals: one whole unit is `10^decimals` base units.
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
