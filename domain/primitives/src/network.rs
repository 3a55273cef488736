//! The table of supported networks and their native assets.
//!
//! It has only the properties that the domain's rules need. Address and transaction formats are in
//! the `chains` crate, in one directory per *family*: a group of networks that share those formats,
//! such as all EVM networks.
//!
//! An EVM network that isn't in the table is a *custom* network. Its name describes it completely,
//! so parsing needs no state (decision 0069).

use crate::{Amount, Asset};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// The length limit of a network's name, which leaves a custom network with an 11-digit chain ID
/// seven characters for its symbol.
const MAX_NAME_BYTES: usize = 23;

/// A network on which a wallet can exist. It is compared and serialized by name.
///
/// This is deliberately not an enum, so that no code can match on individual networks. Differences
/// between them belong in a column of the network table, or in the chain family.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(try_from = "String")]
pub struct Network {
    /// ASCII, padded with zero bytes. An array, so that a custom network is `Copy` too.
    name: [u8; MAX_NAME_BYTES],
    /// Determined by the name.
    row: RowId,
}

/// Whether a network's assets have value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NetworkClass {
    /// A built-in network with real funds.
    Mainnet,
    /// A built-in public testnet.
    Testnet,
    /// A private development chain, such as regtest.
    Local,
    /// An EVM network named `<fee model>-<chain ID>-<symbol>`. It may have real funds, and nothing
    /// verifies its symbol.
    Custom,
}

/// The static properties of a built-in network, or of all custom networks with one fee model.
struct Row {
    class: NetworkClass,
    /// The CAIP-2 chain ID, such as `eip155:1`.
    caip2: &'static str,
    funds: FundsModel,
    assets: Assets,
    signs: SignatureKind,
    costs: Costs,
    tested: Tested,
    /// The typical block interval in milliseconds. 0 if it is unknown, or blocks are mined on
    /// demand.
    block_ms: u64,
    /// See [`Network::default_confirmations`].
    confirmations: u32,
    symbol: &'static str,
    decimals: u8,
    /// The name of the native asset's base unit.
    unit: &'static str,
    /// The network whose native asset this one uses, as Lightning uses Bitcoin's. `None` if it has
    /// its own.
    native_asset_of: Option<Network>,
    public_names: Option<PublicNames>,
}

/// Custom networks on which gas is the only cost. The name supplies the chain ID and the symbol.
const CUSTOM_EVM: Row = Row {
    class: NetworkClass::Custom,
    caip2: "eip155:",
    funds: FundsModel::AccountWithNonce,
    assets: Assets::Tokens,
    signs: SignatureKind::Ecdsa,
    costs: Costs::Capped,
    tested: Tested::Preview,
    block_ms: 0,
    // Assumes a rollup with 2-second blocks.
    confirmations: 450,
    symbol: "",
    decimals: 18,
    unit: "wei",
    native_asset_of: None,
    public_names: None,
};

/// Custom networks on the OP Stack, which also charge an L1 data fee.
const CUSTOM_OP: Row = Row { costs: Costs::Uncapped, ..CUSTOM_EVM };

/// Display names for a mainnet. No rule depends on them, so they can change at any time.
#[derive(Clone, Copy, Debug)]
pub struct PublicNames {
    /// The network's common name, such as `Ethereum`.
    pub network: &'static str,
    /// The native asset's common name, such as `Ether`.
    pub asset: &'static str,
    /// A block explorer's base URL, with a trailing slash.
    pub explorer: &'static str,
    /// What the explorer's URLs have between the base and a [`Txid`](crate::Txid), including any
    /// `0x`, which the log omits.
    pub transaction_path: &'static str,
    /// What they have between the base and an address.
    pub address_path: &'static str,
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

/// How a network represents funds. This determines how only one of a transfer's attempts (the
/// alternative transactions built for it) can take effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FundsModel {
    /// Unspent transaction outputs, each spent once and in full.
    Utxo,
    /// An account balance, with a sequential nonce for each transaction.
    AccountWithNonce,
    /// An account balance without nonces. On Solana, every attempt of a transfer creates the same
    /// receipt account, the *marker*. It can be created only once, so only one attempt can take
    /// effect.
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

    /// Whether each transaction of an address takes its next nonce.
    pub const fn has_nonces(self) -> bool {
        matches!(self, Self::AccountWithNonce)
    }

    /// Whether nodes can read a balance as of a past block, rather than only at their tip.
    pub const fn has_past_balances(self) -> bool {
        matches!(self, Self::AccountWithNonce)
    }

    /// Whether nodes report a balance without the block that it belongs to.
    pub const fn has_undated_balances(self) -> bool {
        matches!(self, Self::AccountWithExpiry)
    }

    /// Whether a transaction counts as pending until its block is finalized.
    pub const fn hides_recent_blocks(self) -> bool {
        matches!(self, Self::AccountWithMarker | Self::AccountWithExpiry)
    }

    /// Whether a transfer gets another attempt after one has failed in its block.
    pub const fn retries_after_failure(self) -> bool {
        matches!(self, Self::AccountWithMarker)
    }

    /// Whether every attempt of a transfer can incur its own fee, because a failed attempt consumes
    /// nothing that later ones need.
    pub const fn charges_each_attempt(self) -> bool {
        match self {
            Self::Utxo | Self::AccountWithNonce | Self::NodeBalance => false,
            Self::AccountWithMarker | Self::AccountWithExpiry => true,
        }
    }

    /// Whether an attempt constrains later ones, by its fee or its expiry, even if the log has no
    /// signature for it. With UTXOs or nonces, any later attempt invalidates it at no cost.
    pub const fn counts_unsigned_attempts(self) -> bool {
        match self {
            Self::Utxo | Self::AccountWithNonce => false,
            Self::AccountWithMarker | Self::AccountWithExpiry | Self::NodeBalance => true,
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
    ($network:literal, $asset:literal, $explorer:literal, $transaction:literal, $address:literal) => {
        Some(PublicNames {
            network: $network,
            asset: $asset,
            explorer: $explorer,
            transaction_path: $transaction,
            address_path: $address,
        })
    };
}

/// Declares a [`Network`] constant for each row of the table, and [`Network::ALL`].
macro_rules! networks {
    ($($(#[$doc:meta])* $constant:ident: $name:literal, $class:ident, $caip2:literal, $funds:ident,
        $assets:ident, $signs:ident, $costs:ident, $tested:ident, $block_ms:literal,
        $confirmations:literal, $symbol:literal, $decimals:literal,
        $unit:literal $(of $native_asset_of:ident)? $(=> $($public_name:literal),*)?;)*) => {
        /// Selects a [`Row`] in one byte.
        #[allow(non_camel_case_types, clippy::upper_case_acronyms, reason = "named after the constants")]
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        enum RowId {
            $($constant,)*
            CustomEvm,
            CustomOp,
        }

        impl Network {
            const fn row(self) -> &'static Row {
                match self.row {
                    $(RowId::$constant => &Row {
                        class: NetworkClass::$class,
                        caip2: $caip2,
                        funds: FundsModel::$funds,
                        assets: Assets::$assets,
                        signs: SignatureKind::$signs,
                        costs: Costs::$costs,
                        tested: Tested::$tested,
                        block_ms: $block_ms,
                        confirmations: $confirmations,
                        symbol: $symbol,
                        decimals: $decimals,
                        unit: $unit,
                        native_asset_of: native_asset_of!($($native_asset_of)?),
                        public_names: public_names!($($($public_name),*)?),
                    },)*
                    RowId::CustomEvm => &CUSTOM_EVM,
                    RowId::CustomOp => &CUSTOM_OP,
                }
            }

            $($(#[$doc])* pub const $constant: Self = Self { name: padded($name), row: RowId::$constant };)*

            /// Every built-in network, in table order. Custom networks are missing: the networks in
            /// use are the keys of `strongroom_domain::policy::Policy::confirmations`.
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$constant),*];
        }
    };
}

/// Pads a name with zero bytes. It must have at most [`MAX_NAME_BYTES`].
const fn padded(name: &str) -> [u8; MAX_NAME_BYTES] {
    let mut bytes = [0; MAX_NAME_BYTES];
    bytes.split_at_mut(name.len()).0.copy_from_slice(name.as_bytes());
    bytes
}

// To add a network of an existing family, add a row here. The Bitcoin and Cardano families also
// need one in their `network.rs` in `chains`. A network that uses another's native asset ends with
// `of OTHER`. Never change a name, class, CAIP-2 ID, unit or decimals: the log depends on them.
networks! {
    // name, class, CAIP-2 ID, funds, assets, signs, costs, tested, block interval (ms), default
    // confirmations, symbol, decimals, unit
    // => mainnets only: display names of the network and its native asset, and the explorer URL
    /// Bitcoin mainnet.
    BITCOIN: "bitcoin", Mainnet, "bip122:000000000019d6689c085ae165831e93", Utxo, NativeOnly, Taproot, Capped, Node, 600_000, 6, "BTC", 8, "satoshi"
        => "Bitcoin", "Bitcoin", "https://mempool.space/", "tx/", "address/";
    /// Bitcoin's default signet (BIP 325).
    BITCOIN_SIGNET: "bitcoin-signet", Testnet, "bip122:00000008819873e925422c1ff0f99f7c", Utxo, NativeOnly, Taproot, Capped, Node, 600_000, 6, "BTC", 8, "satoshi";
    /// Bitcoin's testnet4 (BIP 94).
    BITCOIN_TESTNET4: "bitcoin-testnet4", Testnet, "bip122:00000000da84f2bafbbc53dee25a72ae", Utxo, NativeOnly, Taproot, Capped, Node, 600_000, 6, "BTC", 8, "satoshi";
    /// A local Bitcoin regtest chain.
    BITCOIN_REGTEST: "bitcoin-regtest", Local, "bip122:0f9188f13cb7b2c71f2a335e3a4fc328", Utxo, NativeOnly, Taproot, Capped, Node, 0, 6, "BTC", 8, "satoshi";
    /// Litecoin mainnet.
    LITECOIN: "litecoin", Mainnet, "bip122:12a765e31ffd4059bada1e25190f6e98", Utxo, NativeOnly, Taproot, Capped, Node, 150_000, 12, "LTC", 8, "litoshi"
        => "Litecoin", "Litecoin", "https://litecoinspace.org/", "tx/", "address/";
    /// Litecoin's testnet.
    LITECOIN_TESTNET: "litecoin-testnet", Testnet, "bip122:4966625a4b2851d9fdee139e56211a0d", Utxo, NativeOnly, Taproot, Capped, Node, 150_000, 12, "LTC", 8, "litoshi";
    /// A local Litecoin regtest chain.
    LITECOIN_REGTEST: "litecoin-regtest", Local, "bip122:530827f38f93b43ed12af0b3ad25a288", Utxo, NativeOnly, Taproot, Capped, Node, 0, 6, "LTC", 8, "litoshi";
    /// Bitcoin Cash mainnet. Its CAIP-2 ID names the first block after the fork from Bitcoin.
    BITCOIN_CASH: "bitcoin-cash", Mainnet, "bip122:000000000000000000651ef99cb9fcbe", Utxo, NativeOnly, Ecdsa, Capped, Node, 600_000, 12, "BCH", 8, "satoshi"
        => "Bitcoin Cash", "Bitcoin Cash", "https://blockchair.com/bitcoin-cash/", "transaction/", "address/";
    /// A local Bitcoin Cash regtest chain. It shares its genesis block, and so its CAIP-2 ID, with
    /// Bitcoin's regtest.
    BITCOIN_CASH_REGTEST: "bitcoin-cash-regtest", Local, "bip122:0f9188f13cb7b2c71f2a335e3a4fc328", Utxo, NativeOnly, Ecdsa, Capped, Node, 0, 6, "BCH", 8, "satoshi";
    /// Ethereum mainnet.
    ETHEREUM: "ethereum", Mainnet, "eip155:1", AccountWithNonce, Tokens, Ecdsa, Capped, Node, 12_000, 64, "ETH", 18, "wei"
        => "Ethereum", "Ether", "https://etherscan.io/", "tx/0x", "address/";
    /// Ethereum's Sepolia testnet.
    ETHEREUM_SEPOLIA: "ethereum-sepolia", Testnet, "eip155:11155111", AccountWithNonce, Tokens, Ecdsa, Capped, Node, 12_000, 64, "ETH", 18, "wei";
    /// Ethereum's Hoodi testnet.
    ETHEREUM_HOODI: "ethereum-hoodi", Testnet, "eip155:560048", AccountWithNonce, Tokens, Ecdsa, Capped, Node, 12_000, 64, "ETH", 18, "wei";
    /// A local EVM development chain, with the default chain ID of Anvil and Hardhat.
    ETHEREUM_DEV: "ethereum-dev", Local, "eip155:31337", AccountWithNonce, Tokens, Ecdsa, Capped, Node, 0, 6, "ETH", 18, "wei";
    /// Polygon PoS mainnet.
    POLYGON: "polygon", Mainnet, "eip155:137", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 2_000, 32, "POL", 18, "wei"
        => "Polygon", "Polygon", "https://polygonscan.com/", "tx/0x", "address/";
    /// Polygon's Amoy testnet.
    POLYGON_AMOY: "polygon-amoy", Testnet, "eip155:80002", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 2_000, 32, "POL", 18, "wei";
    /// BNB Smart Chain mainnet.
    BSC: "bsc", Mainnet, "eip155:56", AccountWithNonce, Tokens, Ecdsa, Capped, Node, 750, 32, "BNB", 18, "wei"
        => "BNB Chain", "BNB", "https://bscscan.com/", "tx/0x", "address/";
    /// BNB Smart Chain's testnet.
    BSC_TESTNET: "bsc-testnet", Testnet, "eip155:97", AccountWithNonce, Tokens, Ecdsa, Capped, Node, 750, 32, "BNB", 18, "wei";
    /// Arbitrum One.
    ARBITRUM: "arbitrum", Mainnet, "eip155:42161", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 250, 3_600, "ETH", 18, "wei"
        => "Arbitrum", "Ether", "https://arbiscan.io/", "tx/0x", "address/";
    /// Arbitrum's Sepolia testnet.
    ARBITRUM_SEPOLIA: "arbitrum-sepolia", Testnet, "eip155:421614", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 250, 3_600, "ETH", 18, "wei";
    /// Optimism mainnet. A transaction can't cap its L1 data fee.
    OPTIMISM: "optimism", Mainnet, "eip155:10", AccountWithNonce, Tokens, Ecdsa, Uncapped, Node, 2_000, 450, "ETH", 18, "wei"
        => "Optimism", "Ether", "https://optimistic.etherscan.io/", "tx/0x", "address/";
    /// Optimism's Sepolia testnet.
    OPTIMISM_SEPOLIA: "optimism-sepolia", Testnet, "eip155:11155420", AccountWithNonce, Tokens, Ecdsa, Uncapped, Node, 2_000, 450, "ETH", 18, "wei";
    /// Base mainnet, which has Optimism's fee model. The block interval is that of the Denim upgrade.
    BASE: "base", Mainnet, "eip155:8453", AccountWithNonce, Tokens, Ecdsa, Uncapped, Preview, 200, 4_500, "ETH", 18, "wei"
        => "Base", "Ether", "https://basescan.org/", "tx/0x", "address/";
    /// Base's Sepolia testnet.
    BASE_SEPOLIA: "base-sepolia", Testnet, "eip155:84532", AccountWithNonce, Tokens, Ecdsa, Uncapped, Preview, 200, 4_500, "ETH", 18, "wei";
    /// Avalanche's C-Chain.
    AVALANCHE: "avalanche", Mainnet, "eip155:43114", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 1_700, 1, "AVAX", 18, "wei"
        => "Avalanche", "Avalanche", "https://snowtrace.io/", "tx/0x", "address/";
    /// The C-Chain of Avalanche's Fuji testnet.
    AVALANCHE_FUJI: "avalanche-fuji", Testnet, "eip155:43113", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 1_700, 1, "AVAX", 18, "wei";
    /// Solana mainnet.
    SOLANA: "solana", Mainnet, "solana:5eykt4UsFv8P8NJdTREpY1vzqKqZKvdp", AccountWithMarker, Tokens, Ed25519, Capped, Node, 400, 1, "SOL", 9, "lamport"
        => "Solana", "Solana", "https://explorer.solana.com/", "tx/", "address/";
    /// Solana's public devnet.
    SOLANA_DEVNET: "solana-devnet", Testnet, "solana:EtWTRABZaYq6iMfeYKouRu166VU2xqa1", AccountWithMarker, Tokens, Ed25519, Capped, Node, 400, 1, "SOL", 9, "lamport";
    /// Tron mainnet.
    TRON: "tron", Mainnet, "tron:728126428", AccountWithExpiry, Tokens, Ecdsa, Capped, Preview, 3_000, 1, "TRX", 6, "sun"
        => "Tron", "Tron", "https://tronscan.org/#/", "transaction/", "address/";
    /// Tron's public Nile testnet.
    TRON_NILE: "tron-nile", Testnet, "tron:3448148188", AccountWithExpiry, Tokens, Ecdsa, Capped, Preview, 3_000, 1, "TRX", 6, "sun";
    /// Cardano mainnet.
    CARDANO: "cardano", Mainnet, "cardano:1-764824073", Utxo, Tokens, Ed25519, Capped, Preview, 20_000, 15, "ADA", 6, "lovelace"
        => "Cardano", "Cardano", "https://cardanoscan.io/", "transaction/", "address/";
    /// Cardano's public pre-production testnet, which is upgraded along with mainnet.
    CARDANO_PREPROD: "cardano-preprod", Testnet, "cardano:0-1", Utxo, Tokens, Ed25519, Capped, Preview, 20_000, 15, "ADA", 6, "lovelace";
    /// Starknet mainnet.
    STARKNET: "starknet", Mainnet, "starknet:SN_MAIN", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 4_000, 225, "STRK", 18, "fri"
        => "Starknet", "Starknet", "https://voyager.online/", "tx/0x", "contract/";
    /// Starknet's public Sepolia testnet.
    STARKNET_SEPOLIA: "starknet-sepolia", Testnet, "starknet:SN_SEPOLIA", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 4_000, 225, "STRK", 18, "fri";
    /// A local development chain: starknet-devnet with `--chain-id SN_DEV`. Its accounts are
    /// simpler.
    STARKNET_DEV: "starknet-dev", Local, "starknet:SN_DEV", AccountWithNonce, Tokens, Ecdsa, Capped, Preview, 0, 6, "STRK", 18, "fri";
    /// Lightning on Bitcoin mainnet. The institution's own node stands in for the chain, and
    /// numbers its payments like blocks. The ID's reference is that of the underlying chain.
    LIGHTNING: "lightning", Mainnet, "bolt:000000000019d6689c085ae165831e93", NodeBalance, NativeOnly, Ed25519, Capped, Node, 0, 1, "BTC", 8, "satoshi" of BITCOIN;
    /// Lightning on a Bitcoin regtest chain.
    LIGHTNING_REGTEST: "lightning-regtest", Local, "bolt:0f9188f13cb7b2c71f2a335e3a4fc328", NodeBalance, NativeOnly, Ed25519, Capped, Node, 0, 1, "BTC", 8, "satoshi" of BITCOIN_REGTEST;
}

/// Why a string is not a network's name.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NetworkError {
    /// It is neither a built-in name nor a canonical custom one.
    #[error(
        "unknown network `{0}`: expected one of {names}, or `evm-<chain ID>-<symbol>` or \
         `op-<chain ID>-<symbol>` in lowercase and at most {MAX_NAME_BYTES} characters",
        names = Network::names()
    )]
    Unknown(String),
    /// It is a custom name with the chain ID of this built-in network. Such an alias could pass
    /// real funds off as worthless, or the reverse.
    #[error("this chain ID belongs to a built-in network: use the name `{0}`")]
    Alias(Network),
}

impl Network {
    /// Returns the name used in events, API requests and approval messages, such as
    /// `bitcoin-regtest` or `evm-59144-eth`.
    pub fn name(&self) -> &str {
        let name = self.name.split(|byte| *byte == 0).next().unwrap_or_default();
        str::from_utf8(name).unwrap_or_default()
    }

    /// Returns whether this is a mainnet, a testnet, a development chain or a custom network.
    pub const fn class(self) -> NetworkClass {
        self.row().class
    }

    /// Whether third parties produce the network's blocks, so that observers can verify them.
    /// False for development chains and for Lightning.
    pub const fn has_public_chain(self) -> bool {
        !matches!(self.class(), NetworkClass::Local) && !self.has_own_node()
    }

    /// Whether the network's coins may have value: it is a mainnet or a custom network.
    pub const fn may_have_real_funds(self) -> bool {
        matches!(self.class(), NetworkClass::Mainnet | NetworkClass::Custom)
    }

    /// Returns the chain ID (EIP-155), or `None` if this is not an EVM network.
    pub fn chain_id(self) -> Option<u64> {
        self.reference().parse().ok().filter(|_| self.namespace() == "eip155")
    }

    /// Returns the confirmations that a new policy requires, which docs/operate/networks.md
    /// explains. No rule depends on them.
    pub const fn default_confirmations(self) -> u32 {
        self.row().confirmations
    }

    /// Returns the CAIP-2 namespace, such as `eip155`, which identifies the chain family.
    pub fn namespace(self) -> &'static str {
        self.row().caip2.split_once(':').map_or("", |(namespace, _)| namespace)
    }

    /// Returns the CAIP-2 reference, such as an EVM chain ID.
    pub fn reference(&self) -> &str {
        match self.custom_parts() {
            Some((chain_id, _)) => chain_id,
            None => self.row().caip2.split_once(':').map_or("", |(_, reference)| reference),
        }
    }

    /// Returns how the network represents funds.
    pub const fn funds(self) -> FundsModel {
        self.row().funds
    }

    /// Whether wallets can hold tokens.
    pub const fn has_tokens(self) -> bool {
        matches!(self.row().assets, Assets::Tokens)
    }

    /// Whether wallets can make contract calls, which only EVM networks support.
    pub fn has_calls(self) -> bool {
        self.namespace() == "eip155"
    }

    /// Whether a key can have sibling wallets on the family's other networks. This requires that it
    /// has the same addresses there, and that every transaction commits to its chain ID.
    pub fn has_siblings(self) -> bool {
        self.namespace() == "eip155"
    }

    /// Whether an address's first payment also pays for a separate transaction that deploys its account.
    pub fn deploys_accounts(self) -> bool {
        self.namespace() == "starknet"
    }

    /// Returns the kind of signature that the network requires.
    pub const fn signs(self) -> SignatureKind {
        self.row().signs
    }

    /// Whether a transaction can cap its total fee.
    pub const fn caps_costs(self) -> bool {
        matches!(self.row().costs, Costs::Capped)
    }

    /// Returns a warning for users if Strongroom has never been tested against this network's real
    /// node software.
    pub fn preview_warning(self) -> Option<String> {
        (self.row().tested == Tested::Preview).then(|| {
            format!("{self} is a preview: Strongroom was never tested with its real node, so try it with small amounts first")
        })
    }

    /// Returns the most that the chain can charge for transactions with an `authorized` max fee.
    /// Unbounded if the network has no max fee.
    pub const fn highest_cost(self, authorized: Amount) -> Amount {
        if self.caps_costs() { authorized } else { Amount::new(u128::MAX) }
    }

    /// Estimates how many seconds `blocks` more blocks take, rounded up. `None` if the network has
    /// no known, regular block interval.
    pub const fn seconds_for(self, blocks: u64) -> Option<u64> {
        match self.row().block_ms {
            0 => None,
            block_ms => Some(blocks.saturating_mul(block_ms).div_ceil(1_000)),
        }
    }

    /// Returns the asset in which fees are paid. For Lightning, it belongs to the underlying
    /// Bitcoin network.
    pub const fn native_asset(self) -> Asset {
        Asset::native(match self.row().native_asset_of {
            Some(network) => network,
            None => self,
        })
    }

    /// Whether wallets are held on the institution's own Lightning node, which is paid through
    /// invoices.
    pub const fn has_own_node(self) -> bool {
        matches!(self.row().funds, FundsModel::NodeBalance)
    }

    /// Whether the omnibus address pays the fee for token sweeps from deposit addresses, as on
    /// Solana. Elsewhere, those addresses need a gas top-up first.
    pub const fn omnibus_pays_for_tokens(self) -> bool {
        matches!(self.row().funds, FundsModel::AccountWithMarker)
    }

    /// Whether wallets on this network can hold the asset, if the policy admits it.
    pub fn holds(self, asset: Asset) -> bool {
        asset.network() == self.native_asset().network()
    }

    /// Returns the display names, or `None` unless this is a built-in mainnet with a public chain.
    pub const fn public_names(self) -> Option<PublicNames> {
        self.row().public_names
    }

    /// Returns the native asset's ticker symbol, such as `BTC`.
    pub fn symbol(self) -> String {
        self.custom_parts().map_or(self.row().symbol, |(_, symbol)| symbol).to_ascii_uppercase()
    }

    /// Returns the name of the native asset's base unit, such as `satoshi`.
    pub const fn base_unit(self) -> &'static str {
        self.row().unit
    }

    /// Returns a txid as block explorers write it. The log stores those of EVM networks without `0x`.
    pub fn explorer_txid(self, txid: &str) -> String {
        let has_prefix = self.chain_id().is_none() || txid.starts_with("0x");
        format!("{}{txid}", if has_prefix { "" } else { "0x" })
    }

    /// Returns the native asset's decimals: one whole unit is `10^decimals` base units.
    pub const fn decimals(self) -> u8 {
        self.row().decimals
    }

    fn names() -> String {
        Self::ALL.each_ref().map(Self::name).join(", ")
    }

    /// Returns the chain ID and the symbol in a custom network's name.
    fn custom_parts(&self) -> Option<(&str, &str)> {
        if self.class() != NetworkClass::Custom {
            return None;
        }
        self.name().split_once('-')?.1.split_once('-')
    }
}

/// Returns the row for a custom network's name, or `None` unless the name is canonical. The symbol
/// starts with a letter, so that it can't be read as part of an amount.
fn custom_row(name: &str) -> Option<RowId> {
    let (fee_model, rest) = name.split_once('-')?;
    let (chain_id, symbol) = rest.split_once('-')?;
    let is_canonical = chain_id.starts_with(|first| matches!(first, '1'..='9'))
        && chain_id.parse::<u64>().is_ok()
        && symbol.starts_with(|first: char| first.is_ascii_lowercase())
        && symbol.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    match fee_model {
        "evm" if is_canonical => Some(RowId::CustomEvm),
        "op" if is_canonical => Some(RowId::CustomOp),
        _ => None,
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for Network {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl FromStr for Network {
    type Err = NetworkError;

    fn from_str(text: &str) -> Result<Self, NetworkError> {
        let unknown = || NetworkError::Unknown(text.to_owned());
        // A trailing zero byte would be mistaken for padding.
        if text.len() > MAX_NAME_BYTES || text.ends_with('\0') {
            return Err(unknown());
        }
        let name = padded(text);
        if let Some(built_in) = Self::ALL.iter().find(|network| network.name == name) {
            return Ok(*built_in);
        }
        let custom = Self { name, row: custom_row(text).ok_or_else(unknown)? };
        let chain_id = Some(custom.reference());
        let has_chain_id = |other: &&Self| other.row().caip2.strip_prefix("eip155:") == chain_id;
        match Self::ALL.iter().find(has_chain_id) {
            Some(built_in) => Err(NetworkError::Alias(*built_in)),
            None => Ok(custom),
        }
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
    fn a_custom_networks_name_describes_it() {
        for (name, chain_id, symbol, caps_costs) in [
            ("evm-59144-eth", 59_144, "ETH", true),
            ("op-130-eth", 130, "ETH", false),
            ("evm-11297108109-abcdef7", 11_297_108_109, "ABCDEF7", true),
        ] {
            let network: Network = name.parse().unwrap();
            assert_eq!((network.name(), network.chain_id()), (name, Some(chain_id)));
            assert_eq!((network.symbol().as_str(), network.caps_costs()), (symbol, caps_costs));
            assert!(network.has_public_chain() && network.has_tokens() && network.has_calls());
            let native = network.native_asset();
            assert_eq!(native.to_string().parse(), Ok(native));
            assert_ne!(native, Network::ETHEREUM.native_asset());
        }
    }

    #[test]
    fn a_network_has_one_spelling() {
        let misspelled = "|base\0|evm-777|evm-777-|evm--tst|evm-0-tst|evm-0777-tst|evm-+777-tst|\
            evm-7a-tst|evm-777-TST|EVM-777-tst|zk-777-tst|evm-777-t-t|evm-777-000|evm-777-t t|\
            evm-777-t\0t|evm-777-tst\0|evm-777-t\u{435}|evm-11297108109-abcdefgh";
        for name in misspelled.split('|') {
            assert_eq!(name.parse::<Network>(), Err(NetworkError::Unknown(name.to_owned())));
        }
        for network in Network::ALL {
            assert_eq!(network.name().parse(), Ok(network));
            let Some(id) = network.chain_id() else { continue };
            for alias in [format!("evm-{id}-tst"), format!("op-{id}-eth")] {
                assert_eq!(alias.parse::<Network>(), Err(NetworkError::Alias(network)));
            }
        }
    }

    #[test]
    fn only_networks_with_a_usual_speed_say_how_long_blocks_take() {
        assert_eq!(Network::BITCOIN.seconds_for(4), Some(2_400));
        assert_eq!(Network::SOLANA.seconds_for(1), Some(1), "rounded up");
        assert_eq!(Network::BITCOIN_REGTEST.seconds_for(4), None);
    }
}
