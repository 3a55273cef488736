//! Converts between standard output scripts ([`Destination`]) and their addresses on Bitcoin,
//! Litecoin and Bitcoin Cash: bech32 (BIP 173), bech32m (BIP 350), base58check and cashaddr.

use super::{Chain, SECP, cash};
use crate::{AddressError, KeyError, burn::is_mostly_zero, cache::Cache};
use bitcoin::{
    NetworkKind, PubkeyHash, ScriptBuf, ScriptHash, TapNodeHash, WPubkeyHash, WScriptHash,
    XOnlyPublicKey, base58,
    bech32::{Bech32, Bech32m, Hrp, primitives::decode::UncheckedHrpstring, segwit},
    hashes::Hash,
    key::TapTweak,
    opcodes::all as op,
    script::Script,
    secp256k1::PublicKey,
};
use std::convert::Infallible;
use strongroom_domain::{Address, Network};

/// The bech32 prefixes (human-readable parts) of our networks, and of those that users confuse with
/// them.
const KNOWN_HRPS: [&str; 8] = ["bcrt", "bc", "tb", "rltc", "tltc", "ltc", "ltcmweb", "tmweb"];

/// Caches the Taproot output key of each internal key.
static OUTPUT_KEYS: Cache<[u8; 32], [u8; 32]> = Cache::new();

/// A standard output script, independent of the network.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Destination {
    /// Pay to public key hash.
    P2pkh([u8; 20]),
    /// Pay to script hash (BIP 16).
    P2sh([u8; 20]),
    /// Pay to a 32-byte script hash. Only on Bitcoin Cash (CHIP-2022-05).
    P2sh32([u8; 32]),
    /// Pay to witness public key hash (BIP 141).
    P2wpkh([u8; 20]),
    /// Pay to witness script hash (BIP 141).
    P2wsh([u8; 32]),
    /// Pay to Taproot, with the x-only output key (BIP 341). Always a point on the curve, because
    /// any other value is unspendable.
    P2tr([u8; 32]),
}

impl Destination {
    /// Returns the key-path-only Taproot output (BIP 86) for the compressed internal key `key`. The
    /// output key is its BIP 341 tweak.
    pub fn p2tr(key: &[u8; 33]) -> Result<Self, KeyError> {
        Ok(Self::p2tr_internal(internal_key(key)?))
    }

    pub(crate) fn p2tr_internal(key: XOnlyPublicKey) -> Self {
        let tweak = || {
            let (output_key, _parity) = key.tap_tweak(&SECP, None::<TapNodeHash>);
            Ok::<_, Infallible>(output_key.serialize())
        };
        let Ok(output_key) = OUTPUT_KEYS.get(key.serialize(), tweak);
        Self::P2tr(output_key)
    }

    /// Recognizes a standard script. Returns `None` for any other.
    pub fn from_script(script: &Script) -> Option<Self> {
        // The literals are the opcodes that `script` emits, and the push lengths.
        let destination = match script.as_bytes() {
            [0x76, 0xa9, 20, hash @ .., 0x88, 0xac] => Self::P2pkh(hash.try_into().ok()?),
            [0xa9, 20, hash @ .., 0x87] => Self::P2sh(hash.try_into().ok()?),
            [0xaa, 32, hash @ .., 0x87] => Self::P2sh32(hash.try_into().ok()?),
            [0x00, 20, program @ ..] => Self::P2wpkh(program.try_into().ok()?),
            [0x00, 32, program @ ..] => Self::P2wsh(program.try_into().ok()?),
            [0x51, 32, program @ ..] => Self::p2tr_output(program)?,
            _ => return None,
        };
        // The round trip guards against mistakes in the patterns above.
        (destination.script().as_script() == script).then_some(destination)
    }

    /// Returns the output script (`scriptPubKey`).
    pub fn script(&self) -> ScriptBuf {
        match *self {
            Self::P2pkh(hash) => ScriptBuf::new_p2pkh(&PubkeyHash::from_byte_array(hash)),
            Self::P2sh(hash) => ScriptBuf::new_p2sh(&ScriptHash::from_byte_array(hash)),
            Self::P2sh32(hash) => ScriptBuf::builder()
                .push_opcode(op::OP_HASH256)
                .push_slice(hash)
                .push_opcode(op::OP_EQUAL)
                .into_script(),
            Self::P2wpkh(hash) => ScriptBuf::new_p2wpkh(&WPubkeyHash::from_byte_array(hash)),
            Self::P2wsh(hash) => ScriptBuf::new_p2wsh(&WScriptHash::from_byte_array(hash)),
            Self::P2tr(key) => {
                ScriptBuf::builder().push_opcode(op::OP_PUSHNUM_1).push_slice(key).into_script()
            }
        }
    }

    /// Returns the canonical address on `chain`. Fails if the chain doesn't support this script
    /// type.
    pub fn address(&self, chain: &Chain) -> Result<Address, AddressError> {
        if chain.cash {
            return cash::address(chain, self);
        }
        let text = match self {
            Self::P2pkh(hash) => encode_base58(chain.p2pkh, hash),
            Self::P2sh(hash) => encode_base58(chain.p2sh, hash),
            Self::P2sh32(_) => return Err(AddressError::NotAnAddress { network: chain.network }),
            Self::P2wpkh(program) => encode_segwit(chain, false, program)?,
            Self::P2wsh(program) => encode_segwit(chain, false, program)?,
            Self::P2tr(program) => encode_segwit(chain, true, program)?,
        };
        Ok(text.parse()?)
    }

    /// Returns all output types that the same key or script can spend, including this one. A key
    /// hash is also a witness program, both native and nested in P2SH (BIP 141).
    pub(crate) fn same_key_outputs(self) -> Vec<Self> {
        let nested = |program: &Self| {
            Self::P2sh(ScriptHash::hash(program.script().as_bytes()).to_byte_array())
        };
        match self {
            Self::P2pkh(hash) | Self::P2wpkh(hash) => {
                let program = Self::P2wpkh(hash);
                vec![Self::P2pkh(hash), program, nested(&program)]
            }
            Self::P2wsh(_) => vec![self, nested(&self)],
            Self::P2sh(_) | Self::P2sh32(_) | Self::P2tr(_) => vec![self],
        }
    }

    /// Parses an address of `chain`. Also accepts all uppercase, which BIP 173 allows for QR codes.
    pub fn parse(chain: &Chain, text: &str) -> Result<Self, AddressError> {
        // Base58 decoding takes quadratic time, so reject long input first. Our addresses have at
        // most 73 characters.
        let is_allowed = |b: u8| b.is_ascii_alphanumeric() || (chain.cash && b == b':');
        if text.len() > 100 || !text.bytes().all(is_allowed) {
            return Err(AddressError::NotAnAddress { network: chain.network });
        }
        let lower = text.to_ascii_lowercase();
        let hrp = KNOWN_HRPS.into_iter().find(|hrp| has_prefix(&lower, hrp));
        match hrp {
            Some(hrp) if hrp == chain.hrp => Self::parse_segwit(text, &lower),
            Some(hrp) => Err(wrong_network(chain, format!("{hrp}1…"))),
            None if !chain.cash => Self::parse_base58(chain, text),
            None => match Self::parse_base58(chain, text) {
                // Some Bitcoin Cash wallets still use Bitcoin's base58 format, which leaves the
                // network ambiguous.
                Ok(legacy) => {
                    let right = legacy.address(chain)?;
                    Err(AddressError::LegacySpelling { network: chain.network, right })
                }
                Err(_) => cash::parse(chain, text),
            },
        }
    }

    fn parse_segwit(text: &str, lower: &str) -> Result<Self, AddressError> {
        if text != lower && text != text.to_ascii_uppercase() {
            return Err(AddressError::MixedCase);
        }
        let unchecked = UncheckedHrpstring::new(lower).map_err(|_| AddressError::Checksum)?;
        let is_bech32 = unchecked.has_valid_checksum::<Bech32>();
        if !is_bech32 && !unchecked.has_valid_checksum::<Bech32m>() {
            return Err(AddressError::Checksum);
        }
        let version = unchecked.witness_version().ok_or(AddressError::Program)?.to_u8();
        match (version, is_bech32) {
            (0, false) => return Err(AddressError::Bech32Expected),
            (1, true) => return Err(AddressError::Bech32mExpected),
            (0 | 1, _) => {}
            (version, _) => return Err(AddressError::WitnessVersion { version }),
        }
        // Also validates the padding and the program's length.
        let (_, _, program) = segwit::decode(lower).map_err(|_| AddressError::Program)?;
        match (version, program.len()) {
            (0, 20) => program.try_into().map(Self::P2wpkh).map_err(|_| AddressError::Program),
            (0, 32) => program.try_into().map(Self::P2wsh).map_err(|_| AddressError::Program),
            (1, 32) => Self::p2tr_output(&program).ok_or(AddressError::NotAPoint),
            _ => Err(AddressError::Program),
        }
    }

    fn parse_base58(chain: &Chain, text: &str) -> Result<Self, AddressError> {
        let refuse = || AddressError::NotAnAddress { network: chain.network };
        let bytes = match base58::decode_check(text) {
            Ok(bytes) => bytes,
            Err(base58::Error::IncorrectChecksum(_)) => return Err(AddressError::Checksum),
            Err(_) => return Err(refuse()),
        };
        let (version, hash) = bytes.split_first().ok_or_else(refuse)?;
        let hash: [u8; 20] = hash.try_into().map_err(|_| refuse())?;
        if *version == chain.p2pkh {
            Ok(Self::P2pkh(hash))
        } else if *version == chain.p2sh {
            Ok(Self::P2sh(hash))
        } else if Some(*version) == chain.p2sh_legacy {
            let right = Self::P2sh(hash).address(chain)?;
            Err(AddressError::LegacySpelling { network: chain.network, right })
        } else {
            let mut others = Chain::ALL.into_iter();
            let other = others.find(|other| [other.p2pkh, other.p2sh].contains(version));
            let network_name = match other {
                Some(Chain { key_kind: NetworkKind::Test, .. }) => "a testnet".to_owned(),
                Some(Chain { network, .. }) => network.to_string(),
                None => format!("version byte {version:#04x}"),
            };
            Err(wrong_network(chain, network_name))
        }
    }

    fn p2tr_output(program: &[u8]) -> Option<Self> {
        XOnlyPublicKey::from_slice(program).ok().map(|key| Self::P2tr(key.serialize()))
    }

    /// Returns the key against which a Taproot signature is verified. `None` for other outputs.
    pub(crate) fn output_key(&self) -> Option<XOnlyPublicKey> {
        let Self::P2tr(key) = self else { return None };
        XOnlyPublicKey::from_slice(key).ok()
    }
}

/// Returns the address that an output script pays, or `None` if the script is nonstandard.
pub fn address_of_script(chain: &Chain, script: &[u8]) -> Option<Address> {
    Destination::from_output_script(script)?.address(chain).ok()
}

/// Returns whether the address has a made-up hash. Parsing already rejects unknown witness versions
/// and invalid Taproot keys.
pub(super) fn is_burn_address(network: Network, address: &Address) -> bool {
    const WELL_KNOWN: [&str; 2] =
        ["1BitcoinEaterAddressDontSendf59kuE", "1CounterpartyXXXXXXXXXXXXXXXUWLpVr"];
    let Ok(chain) = Chain::for_network(network) else { return false };
    match Destination::parse(chain, address.as_str()) {
        Ok(Destination::P2pkh(hash) | Destination::P2sh(hash) | Destination::P2wpkh(hash)) => {
            is_mostly_zero(&hash) || WELL_KNOWN.contains(&address.as_str())
        }
        Ok(Destination::P2sh32(bytes) | Destination::P2wsh(bytes) | Destination::P2tr(bytes)) => {
            is_mostly_zero(&bytes)
        }
        Err(_) => false,
    }
}

/// Converts a compressed public key to its x-only form (BIP 340).
pub(crate) fn internal_key(key: &[u8; 33]) -> Result<XOnlyPublicKey, KeyError> {
    let key = PublicKey::from_slice(key).map_err(|_| KeyError)?;
    let (x_only_key, _parity) = key.x_only_public_key();
    Ok(x_only_key)
}

fn has_prefix(lower: &str, hrp: &str) -> bool {
    lower.strip_prefix(hrp).is_some_and(|rest| rest.starts_with('1'))
}

pub(super) fn wrong_network(chain: &Chain, actual: String) -> AddressError {
    let separator = if chain.cash { ':' } else { '1' };
    let expected = format!("{}{separator}…", chain.hrp);
    AddressError::WrongNetwork { actual, network: chain.network, expected }
}

fn encode_base58(version: u8, hash: &[u8; 20]) -> String {
    base58::encode_check(&[[version].as_slice(), hash].concat())
}

fn encode_segwit(chain: &Chain, taproot: bool, program: &[u8]) -> Result<String, AddressError> {
    let hrp = Hrp::parse(chain.hrp).map_err(|_| AddressError::Program)?;
    let encode = if taproot { segwit::encode_v1 } else { segwit::encode_v0 };
    encode(hrp, program).map_err(|_| AddressError::Program)
}
