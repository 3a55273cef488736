//! Output descriptors of multisig wallets (BIP 380, 383, 386, 387, 389).
//!
//! Each multisig wallet has exactly one [`Descriptor`], which holds everything needed to watch it.
//! The server and the signers derive the wallet's addresses and scripts from it. A cosigner's
//! *key index* is the index of its key in the descriptor.

use super::{
    super::{BuildError, Chain, Destination, WeightUnits},
    KeyExpression, KeyExpressionError,
    script::{NUMS, Scripts, scripts},
};
use crate::{DevicePublicKey, frost};
use bitcoin::{NetworkKind, bip32::KeySource, secp256k1::PublicKey};
use miniscript::{DescriptorPublicKey, descriptor::checksum};
use std::{collections::BTreeSet, fmt, ops::RangeInclusive, str::FromStr};
use strongroom_domain::{Address, AddressPath};

/// The permitted number of cosigners.
const COSIGNERS: RangeInclusive<usize> = 3..=10;

/// The weight of an input's non-witness data: outpoint (36 bytes), empty script (1) and sequence
/// (4), at 4 weight units per byte (BIP 141).
const NON_WITNESS_WEIGHT: u64 = 4 * 41;
/// A length prefix, a low-*s* DER signature (at most 71 bytes) and the sighash type byte.
const ECDSA_SIGNATURE: u64 = 1 + 72;
/// A length prefix and a BIP 340 signature without a sighash type byte.
const SCHNORR_SIGNATURE: u64 = 1 + 64;
/// A length prefix and the control block of a single-leaf tree: version and internal key (BIP 341).
const CONTROL_BLOCK: u64 = 1 + 33;

/// The output script type of a multisig wallet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScriptType {
    /// `wsh(sortedmulti(m,…))`: ECDSA signatures and a witness script.
    P2wsh,
    /// `tr(NUMS,multi_a(m,…))`: BIP 340 signatures and a tapscript. `NUMS` ("nothing up my sleeve")
    /// is BIP 341's point H. Its private key is unknown, which disables key-path spending.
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

/// The descriptor of an *m*-of-*n* wallet, from 2-of-3 to 9-of-10.
///
/// *m* is always less than *n*, so losing a single key never loses funds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Descriptor {
    script_type: ScriptType,
    threshold: u8,
    /// Sorted by their string form.
    keys: Vec<KeyExpression>,
}

/// Why a descriptor is invalid or unsupported.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DescriptorError {
    /// The descriptor is malformed, or is not one of the two supported forms.
    #[error(
        "expected `wsh(sortedmulti(m,…))` or `tr({NUMS},multi_a(m,…))` with the cosigners' keys, \
         each extended key followed by `/<0;1>/*`: {reason}"
    )]
    Shape { reason: String },
    /// A key expression is invalid.
    #[error("key {place}: {reason}")]
    Key {
        /// The key's position in the descriptor, starting at 1.
        place: usize,
        reason: KeyExpressionError,
    },
    /// The threshold or the number of cosigners is out of range.
    #[error(
        "{threshold} of {cosigners}: expected 3 to 10 cosigners, of whom at least 2 but not all must sign"
    )]
    Count { threshold: usize, cosigners: usize },
    /// A key appears twice, so its cosigner would count twice toward the threshold.
    #[error("two cosigners have the same key")]
    SameKey,
    /// All keys are fixed, so the wallet would have only one address.
    #[error("no cosigner has an extended key: every address would be the same")]
    OneAddress,
    /// The BIP 380 checksum is missing or incorrect.
    #[error("the checksum is missing or wrong: expected `#` and 8 characters at the end (BIP 380)")]
    Checksum,
    /// Several descriptors were given, but they are not the receive and change descriptors of one
    /// wallet.
    #[error(
        "the descriptors belong to different wallets: expected one descriptor, or that of receiving \
         addresses (`/0/*`) and that of change (`/1/*`)"
    )]
    Pair,
    /// The keys of a `multi_a` descriptor are not sorted. Reordering them would change the
    /// addresses.
    #[error("the keys are not sorted as strings: with multi_a, the order determines the addresses")]
    Order,
}

/// Returns whether a fixed key is also another key's child for the first deposit address. A proof of
/// possession spends from there, so one signature would count for both.
fn has_first_child_as_fixed_key(keys: &[KeyExpression]) -> bool {
    let first =
        |key: &KeyExpression| Some(key.at(AddressPath::deposit(0))?.0.x_only_public_key().0);
    let fixed: BTreeSet<_> = keys.iter().filter(|key| !key.derives()).filter_map(first).collect();
    let mut children = keys.iter().filter(|key| key.derives()).filter_map(first);
    !fixed.is_empty() && children.any(|child| fixed.contains(&child))
}

impl Descriptor {
    /// Creates a descriptor from keys in any order.
    ///
    /// # Errors
    ///
    /// Fails if the threshold or key count is out of range, a key is duplicated, or no key is an
    /// extended key.
    pub fn new(
        script_type: ScriptType,
        threshold: usize,
        mut keys: Vec<KeyExpression>,
    ) -> Result<Self, DescriptorError> {
        let cosigners = keys.len();
        let is_allowed = COSIGNERS.contains(&cosigners) && threshold >= 2 && threshold < cosigners;
        let valid_threshold = u8::try_from(threshold).ok().filter(|_| is_allowed);
        let threshold = valid_threshold.ok_or(DescriptorError::Count { threshold, cosigners })?;
        // BIP 340 keys are x-only, so keys that differ only in parity are duplicates.
        let distinct: BTreeSet<_> =
            keys.iter().map(|key| key.material().into_iter().skip(1).collect::<Vec<_>>()).collect();
        if distinct.len() != cosigners || has_first_child_as_fixed_key(&keys) {
            return Err(DescriptorError::SameKey);
        }
        if !keys.iter().any(KeyExpression::derives) {
            return Err(DescriptorError::OneAddress);
        }
        keys.sort_by_cached_key(ToString::to_string);
        Ok(Self { script_type, threshold, keys })
    }

    /// Parses a checksummed descriptor supplied by a user or read from a file.
    ///
    /// Also accepts separate receive and change descriptors, one per line, as exported by software
    /// without BIP 389 support.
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

    /// Returns the wallet's output script type.
    pub const fn script_type(&self) -> ScriptType {
        self.script_type
    }

    /// Returns *m*, the number of cosigners that must sign.
    pub fn threshold(&self) -> usize {
        self.threshold.into()
    }

    /// Returns the cosigners' keys, in descriptor order.
    pub fn keys(&self) -> &[KeyExpression] {
        &self.keys
    }

    /// Returns the checksummed multipath descriptor (BIP 389), for import into wallet software on
    /// `network`.
    pub fn export(&self, network: NetworkKind) -> String {
        with_checksum(&self.text(network, "<0;1>"))
    }

    /// Returns separate receive and change descriptors, for software without BIP 389 support.
    pub fn export_branches(&self, network: NetworkKind) -> [String; 2] {
        ["0", "1"].map(|branch| with_checksum(&self.text(network, branch)))
    }

    /// Derives the wallet's address at `path`. Returns `None` if the index is 2^31 or higher.
    pub fn address(&self, chain: &Chain, path: AddressPath) -> Option<Address> {
        Destination::from_script(&self.scripts(path)?.output)?.address(chain).ok()
    }

    /// Returns the maximum weight of an input with *m* signatures. It must be an upper bound, or
    /// transactions would fall short of their target fee rate.
    #[expect(clippy::arithmetic_side_effects, reason = "there are at most ten cosigners")]
    pub(crate) fn input_weight(&self) -> WeightUnits {
        let threshold = u64::from(self.threshold);
        let cosigners = u64::try_from(self.keys.len()).unwrap_or_default();
        // Each key takes 34 bytes: a push and 33 bytes on P2WSH; a push, 32 bytes and an opcode on
        // P2TR.
        let keys = 34 * cosigners;
        let (script, other_items) = match self.script_type {
            // The script adds m, n and CHECKMULTISIG, which also pops an empty dummy item.
            ScriptType::P2wsh => (keys + 3, threshold * ECDSA_SIGNATURE + 1),
            // The script adds m and NUMEQUAL. Each absent signature is an empty witness item.
            ScriptType::P2tr => {
                (keys + 2, threshold * SCHNORR_SIGNATURE + (cosigners - threshold) + CONTROL_BLOCK)
            }
        };
        let script_length = if script < 0xfd { 1 } else { 3 };
        // The witness item count takes one byte.
        WeightUnits(NON_WITNESS_WEIGHT + 1 + other_items + script_length + script)
    }

    /// Derives the scripts of the address at `path`. Returns `None` if a key can't be derived
    /// there.
    pub(super) fn scripts(&self, path: AddressPath) -> Option<Scripts> {
        let public_key = |key: &KeyExpression| key.at(path).map(|(public_key, _source)| public_key);
        let keys = self.keys.iter().map(public_key).collect::<Option<_>>()?;
        scripts(self.script_type, self.threshold, keys)
    }

    pub(super) fn scripts_at(&self, path: AddressPath) -> Result<Scripts, BuildError> {
        self.scripts(path).ok_or(BuildError::NoKey { path })
    }

    /// Infers an address path from a PSBT's key origins. One recognized origin is enough, because
    /// all keys of an address share the path. Does not verify that the address really has these
    /// keys.
    pub(super) fn path_of<'a>(
        &self,
        mut sources: impl Iterator<Item = &'a KeySource>,
    ) -> Option<AddressPath> {
        sources.find_map(|source| self.keys.iter().find_map(|key| key.path_of(source)))
    }

    /// Formats the descriptor without a checksum, appending `/{branches}/*` to each extended key.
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
    let (body, given) = text.rsplit_once('#').ok_or(DescriptorError::Checksum)?;
    if checksum_of(body).is_some_and(|right| given == right) {
        Ok(body)
    } else {
        Err(DescriptorError::Checksum)
    }
}

/// Returns the BIP 380 checksum, or `None` if a character is outside its character set.
pub(super) fn checksum_of(body: &str) -> Option<String> {
    let mut engine = checksum::Engine::new();
    engine.input(body).ok()?;
    Some(engine.checksum())
}

fn with_checksum(text: &str) -> String {
    // Can't fail: we only emit characters from the checksum's character set.
    checksum_of(text).map_or_else(|| text.to_owned(), |sum| format!("{text}#{sum}"))
}

/// Formats the descriptor as the event log stores it: with mainnet keys and no checksum.
impl fmt::Display for Descriptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(NetworkKind::Main, "<0;1>"))
    }
}

impl FromStr for Descriptor {
    type Err = DescriptorError;

    /// Parses a descriptor that has no checksum. Accepts both mainnet and testnet keys.
    fn from_str(text: &str) -> Result<Self, DescriptorError> {
        let refuse = |reason: &str| DescriptorError::Shape { reason: reason.to_owned() };
        let (script_type, inner) = if let Some(inner) = text.strip_prefix("wsh(sortedmulti(") {
            (ScriptType::P2wsh, inner)
        } else if let Some(inner) = text.strip_prefix("tr(") {
            let inner = inner.strip_prefix(NUMS);
            let inner = inner.ok_or_else(|| {
                refuse("its internal key is not BIP 341's NUMS point H, so a key-path spend may be possible")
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
        // `sortedmulti` yields the same script for any key order, and other wallets export their
        // own order, so only `multi_a` is checked.
        if script_type == ScriptType::P2tr && keys != descriptor.keys {
            return Err(DescriptorError::Order);
        }
        // Cross-check with an independent parser.
        miniscript::Descriptor::<DescriptorPublicKey>::from_str(&descriptor.to_string())
            .and_then(|descriptor| descriptor.sanity_check())
            .map_err(|error| DescriptorError::Shape { reason: error.to_string() })?;
        Ok(descriptor)
    }
}

/// Parses one key of a descriptor, including its derivation suffix. `place` starts at 1, and is
/// used only in errors.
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
