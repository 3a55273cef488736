//! The constants of each network in Bitcoin's family.

use crate::TransactionError;
use bitcoin::NetworkKind;
use strongroom_domain::Network;

/// The constants of a network.
#[derive(PartialEq, Eq, Debug)]
pub struct Chain {
    pub network: Network,
    /// Whether the network has the rules of Bitcoin Cash (`cash.rs`).
    pub cash: bool,
    /// The prefix of addresses: BIP 173's human-readable part, or cashaddr's prefix.
    pub hrp: &'static str,
    /// Version byte of P2PKH addresses (base58check).
    pub p2pkh: u8,
    /// Version byte of P2SH addresses (base58check).
    pub p2sh: u8,
    /// The old version byte of P2SH addresses. It is also Bitcoin's, so such an address is refused,
    /// with its new spelling in the error.
    pub p2sh_legacy: Option<u8>,
    /// An output is dust if spending it at this rate would cost more than its amount.
    pub dust_rate: SatPerKvb,
    /// The lowest fee rate that nodes relay, and by which a replacement must increase the fee (BIP
    /// 125, rule 4).
    pub relay_rate: SatPerKvb,
    /// The total supply in base units: Bitcoin Core's `MAX_MONEY`.
    pub max_money: u64,
    /// For derivation paths (SLIP-44). Testnets share 1.
    pub coin_type: u32,
    /// The form of extended keys that wallets import: `xpub` on mainnets, `tpub` on others.
    /// Litecoin Core uses Bitcoin's.
    pub key_kind: NetworkKind,
    /// The hash of block 0 as nodes print it, which shows whether a node belongs to this network.
    pub genesis: &'static str,
    /// Height and hash of a later block that other networks with the same block 0 don't have.
    pub split: Option<(u64, &'static str)>,
}

/// A fee rate in base units per 1000 virtual bytes (BIP 141), as nodes report it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SatPerKvb(pub u64);

const BITCOIN: Chain = Chain {
    network: Network::BITCOIN,
    cash: false,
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

/// Litecoin Core 0.21 has ten times Bitcoin's `dustrelayfee` and the same `minrelaytxfee`. Nodes
/// accept replacements (BIP 125) only with `-mempoolreplacement=1`, which is not the default.
const LITECOIN: Chain = Chain {
    network: Network::LITECOIN,
    cash: false,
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

/// Bitcoin Cash Node 28. The block is the first that eCash, the last network to split off, doesn't
/// have.
const BITCOIN_CASH: Chain = Chain {
    network: Network::BITCOIN_CASH,
    cash: true,
    hrp: "bitcoincash",
    coin_type: 145,
    split: Some((661_648, "0000000000000000029e471c41818d24b8b74c911071c4ef0b4a0509f9b5a8ce")),
    ..BITCOIN
};

const BITCOIN_CASH_REGTEST: Chain =
    Chain { network: Network::BITCOIN_CASH_REGTEST, cash: true, hrp: "bchreg", ..BITCOIN_REGTEST };

impl Chain {
    pub const ALL: [&'static Self; 6] = [
        &BITCOIN,
        &BITCOIN_REGTEST,
        &LITECOIN,
        &LITECOIN_REGTEST,
        &BITCOIN_CASH,
        &BITCOIN_CASH_REGTEST,
    ];

    /// The constants of `network`, if it belongs to Bitcoin's family.
    pub fn for_network(network: Network) -> Result<&'static Self, TransactionError> {
        let chain = Self::ALL.into_iter().find(|chain| chain.network == network);
        chain.ok_or_else(|| {
            TransactionError(format!("{network} does not belong to Bitcoin's family"))
        })
    }
}
