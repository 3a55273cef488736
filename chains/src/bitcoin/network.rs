//! Network parameters for Bitcoin, Litecoin, Bitcoin Cash and their testnets.
//!
//! These networks share all code in the `bitcoin` module, which takes a [`Chain`] wherever they
//! differ.

use crate::{TransactionError, family::bad};
use bitcoin::NetworkKind;
use strongroom_domain::Network;

/// The address, relay and consensus parameters of a Bitcoin-family network.
#[derive(PartialEq, Eq, Debug)]
pub struct Chain {
    /// The network that these parameters describe.
    pub network: Network,
    /// Whether the network follows Bitcoin Cash rules (see `cash.rs`).
    pub cash: bool,
    /// Whether nodes relay replacements (BIP 125) by default.
    pub rbf: bool,
    /// The address prefix: the BIP 173 human-readable part, or the cashaddr prefix.
    pub hrp: &'static str,
    /// Version byte of P2PKH addresses (base58check).
    pub p2pkh: u8,
    /// Version byte of P2SH addresses (base58check).
    pub p2sh: u8,
    /// The deprecated P2SH version byte. It collides with Bitcoin's, so such addresses are rejected
    /// with an error that gives the modern encoding.
    pub p2sh_legacy: Option<u8>,
    /// An output is dust if spending it at this rate would cost more than its amount.
    pub dust_rate: SatPerKvb,
    /// The minimum relay fee rate. A replacement must also raise the fee by this rate (BIP 125,
    /// rule 4).
    pub relay_rate: SatPerKvb,
    /// The total supply in base units: Bitcoin Core's `MAX_MONEY`.
    pub max_money: u64,
    /// The SLIP-44 coin type for derivation paths. All testnets use 1.
    pub coin_type: u32,
    /// The extended key format that wallets import: `xpub` on mainnets, `tpub` elsewhere. Litecoin
    /// Core uses Bitcoin's formats.
    pub key_kind: NetworkKind,
    /// The genesis block's hash as nodes print it, used to verify that a node is on this network.
    pub genesis: &'static str,
    /// The height and hash of a block that distinguishes this network from forks with the same
    /// genesis block.
    pub split: Option<(u64, &'static str)>,
}

/// A fee rate in base units per 1000 virtual bytes (BIP 141), as nodes report it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SatPerKvb(pub u64);

const BITCOIN: Chain = Chain {
    network: Network::BITCOIN,
    cash: false,
    rbf: true,
    hrp: "bc",
    p2pkh: 0x00,
    p2sh: 0x05,
    p2sh_legacy: None,
    dust_rate: SatPerKvb(3_000),
    relay_rate: SatPerKvb(1_000),
    max_money: 2_100_000_000_000_000,
    coin_type: 0,
    key_kind: NetworkKind::Main,
    genesis: "000000000019d6689c085ae165831e934ff763ae46a2a6c172b3f1b60a8ce26f",
    split: Some((478_559, "00000000000000000019f112ec0a9982926f1258cdcc558dd7c3b7e5dc7fa148")),
};

const BITCOIN_REGTEST: Chain = Chain {
    network: Network::BITCOIN_REGTEST,
    hrp: "bcrt",
    p2pkh: 0x6f,
    p2sh: 0xc4,
    coin_type: 1,
    key_kind: NetworkKind::Test,
    genesis: "0f9188f13cb7b2c71f2a335e3a4fc328bf5beb436012afca590b1a11466e2206",
    split: None,
    ..BITCOIN
};

/// All signets share a genesis block, so `split` is block 1 of the default signet.
const BITCOIN_SIGNET: Chain = Chain {
    network: Network::BITCOIN_SIGNET,
    hrp: "tb",
    genesis: "00000008819873e925422c1ff0f99f7cc9bbb232af63a077a480a3633bee1ef6",
    split: Some((1, "00000086d6b2636cb2a392d45edc4ec544a10024d30141c9adf4bfd9de533b53")),
    ..BITCOIN_REGTEST
};

const BITCOIN_TESTNET4: Chain = Chain {
    network: Network::BITCOIN_TESTNET4,
    hrp: "tb",
    genesis: "00000000da84f2bafbbc53dee25a72ae507ff4914b867c565be350b0da8bf043",
    ..BITCOIN_REGTEST
};

/// Litecoin Core 0.21 has ten times Bitcoin's `dustrelayfee` and the same `minrelaytxfee`. Nodes
/// accept replacements (BIP 125) only with `-mempoolreplacement=1`, which is not the default.
const LITECOIN: Chain = Chain {
    network: Network::LITECOIN,
    cash: false,
    rbf: false,
    hrp: "ltc",
    p2pkh: 0x30,
    p2sh: 0x32,
    p2sh_legacy: Some(0x05),
    dust_rate: SatPerKvb(30_000),
    relay_rate: SatPerKvb(1_000),
    max_money: 8_400_000_000_000_000,
    coin_type: 2,
    key_kind: NetworkKind::Main,
    genesis: "12a765e31ffd4059bada1e25190f6e98c99d9714d334efa41a195a7e7e04bfe2",
    split: None,
};

const LITECOIN_REGTEST: Chain = Chain {
    network: Network::LITECOIN_REGTEST,
    hrp: "rltc",
    p2pkh: 0x6f,
    p2sh: 0x3a,
    p2sh_legacy: Some(0xc4),
    coin_type: 1,
    key_kind: NetworkKind::Test,
    genesis: "530827f38f93b43ed12af0b3ad25a288dc02ed74d6d7857862df51fc56c416f9",
    ..LITECOIN
};

const LITECOIN_TESTNET: Chain = Chain {
    network: Network::LITECOIN_TESTNET,
    hrp: "tltc",
    genesis: "4966625a4b2851d9fdee139e56211a0d88575f59ed816ff5e6a63deb4e3e29a0",
    ..LITECOIN_REGTEST
};

/// Parameters of Bitcoin Cash Node 28. `split` is the first block not shared with eCash, the most
/// recent fork.
const BITCOIN_CASH: Chain = Chain {
    network: Network::BITCOIN_CASH,
    cash: true,
    rbf: false,
    hrp: "bitcoincash",
    coin_type: 145,
    split: Some((661_648, "0000000000000000029e471c41818d24b8b74c911071c4ef0b4a0509f9b5a8ce")),
    ..BITCOIN
};

const BITCOIN_CASH_REGTEST: Chain = Chain {
    network: Network::BITCOIN_CASH_REGTEST,
    cash: true,
    rbf: false,
    hrp: "bchreg",
    ..BITCOIN_REGTEST
};

impl Chain {
    /// Every supported network in the Bitcoin family.
    pub const ALL: [&'static Self; 9] = [
        &BITCOIN,
        &BITCOIN_SIGNET,
        &BITCOIN_TESTNET4,
        &BITCOIN_REGTEST,
        &LITECOIN,
        &LITECOIN_TESTNET,
        &LITECOIN_REGTEST,
        &BITCOIN_CASH,
        &BITCOIN_CASH_REGTEST,
    ];

    /// Returns the parameters of `network`, or an error if it is not in the Bitcoin family.
    pub fn for_network(network: Network) -> Result<&'static Self, TransactionError> {
        let chain = Self::ALL.into_iter().find(|chain| chain.network == network);
        chain.ok_or_else(|| bad(format!("{network} does not belong to Bitcoin's family")))
    }
}
