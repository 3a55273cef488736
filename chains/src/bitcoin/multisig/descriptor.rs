//! The descriptor of a multisig wallet (BIP 380, 383, 386, 387, 389). It contains everything that
//! is needed to watch the wallet, and each wallet has exactly one.

use super::{
    super::{BuildError, Chain, Destination, WeightUnits},
    KeyExpression, KeyExpressionError,
    script::{NUMS, Scripts, scripts},
};
use crate::{DevicePublicKey, frost};
use bitcoin::{NetworkKind, bip32::KeySource, secp256k1::PublicKey};
use miniscript::{DescriptorPublicKey, descriptor::checksum::desc_checksum};
use std::{collections::BTreeSet, fmt, ops::RangeInclusive, str::FromStr};
use strongroom_domain::{Address, AddressPath};

/// How many cosigners a wallet may have.
const COSIGNERS: RangeInclusive<usize> = 3..=10;

/// Outpoint 36, empty script 1, sequence 4, each byte counting 4 (BIP 141).
const OUTSIDE_WITNESS: u64 = 4 * 41;
/// A DER signature with low *s* has at most 71 bytes, the sighash type 1, the length before them 1.
const ECDSA_SIGNATURE: u64 = 1 + 72;
/// BIP 340 without a sighash type, and the length before it.
const SCHNORR_SIGNATURE: u64 = 1 + 64;
/// The control block of a single leaf (BIP 341): version, internal key, and the length before them.
const CONTROL_BLOCK: u64 = 1 + 33;

/// The kind of output that a multisig wallet has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScriptType {
    /// `wsh(sortedmulti(m,…))`: ECDSA signatures and a witness script.
    P2wsh,
    /// `tr(NUMS,multi_a(m,…))`: BIP 340 signatures and a tapscript. `NUMS` ("nothing up my sleeve") is the point that
    /// BIP 341 calls H. Nobody has its private key, so nobody can spend by key path.
    P2tr,
}

impl ScriptType {
    /// Verifies a cosigner's signature of a digest: ECDSA with a low *s* (BIP 146), or BIP 340.
    pub(crate) fn verifies(self, key: &PublicKey, digest: &[u8; 32], signature: &[u8; 64]) -> bool {
        match self {
            Self::P2wsh => DevicePublicKey::Secp256k1(key.serialize()).verifies(digest, signature),
            Self::P2tr => frost::verify(&key.x_only_public_key().0, digest, signature).is_ok(),
        }
    }
}

/// A wallet that *m* of *n* cosigners control: from 2 of 3 to 9 of 10. *m* is below *n*, so that
/// the loss of one key loses no funds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Descriptor {
    script_type: ScriptType,
    threshold: u8,
    /// Sorted as text.
    keys: Vec<KeyExpression>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DescriptorError {
    #[error(
        "expected `wsh(sortedmulti(m,…))` or `tr({NUMS},multi_a(m,…))` with the cosigners' keys, \
         each extended key followed by `/<0;1>/*`: {reason}"
    )]
    Shape { reason: String },
    #[error("key {place}: {reason}")]
    Key {
        /// From 1.
        place: usize,
        reason: KeyExpressionError,
    },
    #[error(
        "{threshold} of {cosigners}: expected 3 to 10 cosigners, of whom at least 2 but not all must sign"
    )]
    Count { threshold: usize, cosigners: usize },
    /// The cosigner would count twice.
    #[error("two cosigners have the same key")]
    SameKey,
    #[error("no cosigner has an extended key: every address would be the same")]
    OneAddress,
    #[error("the checksum is missing or wrong: expected `#` and 8 characters at the end (BIP 380)")]
    Checksum,
    #[error(
        "the descriptors belong to different wallets: expected one descriptor, or that of receiving \
         addresses (`/0/*`) and that of change (`/1/*`)"
    )]
    Pair,
    /// Another order of keys makes another wallet.
    #[error("the keys are not sorted as text: with multi_a, another order makes another wallet")]
    Order,
}

impl Descriptor {
    /// Makes the descriptor of a wallet. The keys may come in any order.
    pub fn new(
        script_type: ScriptType,
        threshold: usize,
        mut keys: Vec<KeyExpression>,
    ) -> Result<Self, DescriptorError> {
        let cosigners = keys.len();
        let is_allowed = COSIGNERS.contains(&cosigners) && threshold >= 2 && threshold < cosigners;
        let valid_threshold = u8::try_from(threshold).ok().filter(|_| is_allowed);
        let threshold = valid_threshold.ok_or(DescriptorError::Count { threshold, cosigners })?;
        // BIP 340 ignores the sign, so keys that differ only in it are the same key.
        let distinct: BTreeSet<_> =
            keys.iter().map(|key| key.material().into_iter().skip(1).collect::<Vec<_>>()).collect();
        if distinct.len() != cosigners {
            return Err(DescriptorError::SameKey);
        }
        if !keys.iter().any(KeyExpression::derives) {
            return Err(DescriptorError::OneAddress);
        }
        keys.sort_by_cached_key(ToString::to_string);
        Ok(Self { script_type, threshold, keys })
    }

    /// Reads a descriptor with its checksum from a user or a file. Software without BIP 389
    /// writes two descriptors, for receiving addresses and for change, each on its own line.
    pub fn import(text: &str) -> Result<Self, DescriptorError> {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        match lines.map(without_checksum).collect::<Result<Vec<_>, _>>()?.as_slice() {
            [] => Err(DescriptorError::Checksum),
            [combined] => combined.parse(),
            [first, second] => {
                let is_change = first.contains("/1/*");
                let (receiving, change) = if is_change { (second, first) } else { (first, second) };
                let receiving: Self = receiving.replace("/0/*", "/<0;1>/*").parse()?;
                let change: Self = change.replace("/1/*", "/<0;1>/*").parse()?;
                if receiving == change { Ok(receiving) } else { Err(DescriptorError::Pair) }
            }
            [_, _, _, ..] => Err(DescriptorError::Pair),
        }
    }

    pub const fn script_type(&self) -> ScriptType {
        self.script_type
    }

    /// *m*, the number of cosigners that must sign.
    pub fn threshold(&self) -> usize {
        self.threshold.into()
    }

    /// The cosigners' keys, in the order of their places.
    pub fn keys(&self) -> &[KeyExpression] {
        &self.keys
    }

    /// The descriptor with its checksum, for wallets of this network. Covers both branches (BIP
    /// 389).
    pub fn export(&self, network: NetworkKind) -> String {
        with_checksum(&self.text(network, "<0;1>"))
    }

    /// The descriptors of receiving addresses and of change, for software without BIP 389.
    pub fn export_branches(&self, network: NetworkKind) -> [String; 2] {
        ["0", "1"].map(|branch| with_checksum(&self.text(network, branch)))
    }

    /// An address of the wallet. `None` from index 2^31 on.
    pub fn address(&self, chain: &Chain, path: AddressPath) -> Option<Address> {
        Destination::from_script(&self.scripts(path)?.output)?.address(chain).ok()
    }

    /// The maximum weight of an input with *m* signatures. An estimate that is too low would make the fee rate too low.
    #[expect(clippy::arithmetic_side_effects, reason = "there are at most ten cosigners")]
    pub(crate) fn input_weight(&self) -> WeightUnits {
        let threshold = u64::from(self.threshold);
        let cosigners = u64::try_from(self.keys.len()).unwrap_or_default();
        // Each key takes 34 bytes: on P2WSH its length and 33 bytes, on P2TR its length, 32 bytes and an opcode.
        let keys = 34 * cosigners;
        let (script, other_items) = match self.script_type {
            // The script also has m, n and the opcode. CHECKMULTISIG takes an extra, empty item.
            ScriptType::P2wsh => (keys + 3, threshold * ECDSA_SIGNATURE + 1),
            // The script also has m and the comparison. Each missing signature is an empty item.
            ScriptType::P2tr => {
                (keys + 2, threshold * SCHNORR_SIGNATURE + (cosigners - threshold) + CONTROL_BLOCK)
            }
        };
        let script_length = if script < 0xfd { 1 } else { 3 };
        // The number of items in the witness takes one byte.
        WeightUnits(OUTSIDE_WITNESS + 1 + other_items + script_length + script)
    }

    pub(super) fn scripts(&self, path: AddressPath) -> Option<Scripts> {
        let public_key = |key: &KeyExpression| key.at(path).map(|(public_key, _source)| public_key);
        let keys = self.keys.iter().map(public_key).collect::<Option<_>>()?;
        scripts(self.script_type, self.threshold, keys)
    }

    pub(super) fn scripts_at(&self, path: AddressPath) -> Result<Scripts, BuildError> {
        self.scripts(path).ok_or(BuildError::NoKey { path })
    }

    /// The path of the address that these key sources belong to. One known source is enough,
    /// because all keys of an address have the same path. Doesn't check that the address has these
    /// keys.
    pub(super) fn path_of<'a>(
        &self,
        mut sources: impl Iterator<Item = &'a KeySource>,
    ) -> Option<AddressPath> {
        sources.find_map(|source| self.keys.iter().find_map(|key| key.path_of(source)))
    }

    fn text(&self, network: NetworkKind, branches: &str) -> String {
        let key = |key: &KeyExpression| match key {
            KeyExpression::Extended { .. } => format!(",{}/{branches}/*", key.text(network)),
            KeyExpression::Fixed(_) => format!(",{}", key.text(network)),
        };
        let keys: String = self.keys.iter().map(key).collect();
        match self.script_type {
            ScriptType::P2wsh => format!("wsh(sortedmulti({}{keys}))", self.threshold),
            ScriptType::P2tr => format!("tr({NUMS},multi_a({}{keys}))", self.threshold),
        }
    }
}

/// Verifies and removes the checksum.
fn without_checksum(text: &str) -> Result<&str, DescriptorError> {
    let (body, checksum) = text.rsplit_once('#').ok_or(DescriptorError::Checksum)?;
    let right = desc_checksum(body).map_err(|_| DescriptorError::Checksum)?;
    if checksum == right { Ok(body) } else { Err(DescriptorError::Checksum) }
}

fn with_checksum(text: &str) -> String {
    // Never fails, because the character set has all characters that we write.
    desc_checksum(text).map_or_else(|_| text.to_owned(), |sum| format!("{text}#{sum}"))
}

/// The form in the log: for the mainnet, without a checksum.
impl fmt::Display for Descriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(NetworkKind::Main, "<0;1>"))
    }
}

impl FromStr for Descriptor {
    type Err = DescriptorError;

    /// Reads a descriptor without a checksum, for any network.
    fn from_str(text: &str) -> Result<Self, DescriptorError> {
        let refuse = |reason: &str| DescriptorError::Shape { reason: reason.to_owned() };
        let (script_type, inner) = if let Some(inner) = text.strip_prefix("wsh(sortedmulti(") {
            (ScriptType::P2wsh, inner)
        } else if let Some(inner) = text.strip_prefix("tr(") {
            let inner = inner.strip_prefix(NUMS);
            let inner = inner.ok_or_else(|| {
                refuse("its internal key is not BIP 341's NUMS point H, so somebody may be able to spend by key path")
            })?;
            let inner = inner.strip_prefix(",multi_a(");
            (ScriptType::P2tr, inner.ok_or_else(|| refuse("its script is not multi_a"))?)
        } else {
            return Err(refuse("it is another kind of descriptor"));
        };
        let inner = inner
            .strip_suffix("))")
            .ok_or_else(|| refuse("the text doesn't end after the keys"))?;
        let mut parts = inner.split(',');
        let threshold = parts.next().unwrap_or_default();
        let number = threshold.parse::<u8>().ok().filter(|n| n.to_string() == threshold);
        let threshold = number.ok_or_else(|| refuse("the threshold is not a number"))?;
        let keys = (1..).zip(parts).map(|(place, part)| parse_key(place, part));
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        let descriptor = Self::new(script_type, threshold.into(), keys.clone())?;
        // The script of sortedmulti is the same for every order, and other wallets write their own.
        if script_type == ScriptType::P2tr && keys != descriptor.keys {
            return Err(DescriptorError::Order);
        }
        // An independent parser must also accept the descriptor.
        miniscript::Descriptor::<DescriptorPublicKey>::from_str(&descriptor.to_string())
            .and_then(|descriptor| descriptor.sanity_check())
            .map_err(|error| DescriptorError::Shape { reason: error.to_string() })?;
        Ok(descriptor)
    }
}

fn parse_key(place: usize, part: &str) -> Result<KeyExpression, DescriptorError> {
    let refuse = |what: &str| Err(DescriptorError::Shape { reason: format!("key {place} {what}") });
    if part.ends_with("/0/*") || part.ends_with("/1/*") {
        return refuse("has only one branch: add the descriptor of the other one on the next line");
    }
    let extended = part.strip_suffix("/<0;1>/*");
    if extended.is_none() && part.contains('/') {
        return refuse("is neither a plain public key nor followed by `/<0;1>/*`");
    }
    let key = extended.unwrap_or(part).parse::<KeyExpression>();
    let key = key.map_err(|reason| DescriptorError::Key { place, reason })?;
    match (key.derives(), extended) {
        (false, Some(_)) => refuse("is a plain public key, but derivation steps follow it"),
        (true, None) => refuse("lacks `/<0;1>/*`"),
        _ => Ok(key),
    }
}
