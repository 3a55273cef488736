//! A cosigner's public key in a descriptor (BIP 380): an extended key with its origin, or a single
//! key of a device that can't derive any.

use super::{
    super::{Chain, SECP},
    ScriptType,
};
use bitcoin::{
    NetworkKind, base58,
    bip32::{ChildNumber, DerivationPath, Fingerprint, KeySource, Xpub},
    hashes::{Hash, hash160},
    secp256k1::PublicKey,
};
use std::{fmt, str::FromStr};
use strongroom_domain::{AddressPath, Branch};

/// A cosigner's public key, without the derivation steps after it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeyExpression {
    /// An extended key (BIP 32), with a child for each address. Always stored in the mainnet's
    /// form. [`KeyExpression::text`] converts it.
    Extended {
        /// Of the master key.
        fingerprint: Fingerprint,
        /// The path from the master key to `xpub`.
        origin: DerivationPath,
        xpub: Xpub,
    },
    /// One compressed key for all addresses.
    Fixed(PublicKey),
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum KeyExpressionError {
    #[error("this is a private key: use the public key, and delete the private one from this host")]
    Private,
    #[error(
        "expected `[<fingerprint>/<path>]<xpub or tpub>` or a compressed public key in hex: {reason}"
    )]
    Form { reason: &'static str },
    /// The device showed its key for other addresses.
    #[error("`{prefix}` keys are for {purpose}: expected {expected} on the wallet's network")]
    Purpose { prefix: &'static str, purpose: &'static str, expected: &'static str },
    #[error(
        "the origin has {steps} steps, but the extended key has depth {depth}: expected the origin of this key"
    )]
    Origin { steps: usize, depth: u8 },
}

/// A way to write extended public keys, which their first letters show.
struct Format {
    prefix: &'static str,
    version: [u8; 4],
    purpose: &'static str,
    /// The multisig wallets that can use the key.
    script_types: &'static [ScriptType],
    /// The coin types (SLIP-44) of the networks that can use the key. Any if empty.
    coin_types: &'static [u32],
}

impl Format {
    const fn new(
        prefix: &'static str,
        version: u32,
        purpose: &'static str,
        script_types: &'static [ScriptType],
        coin_types: &'static [u32],
    ) -> Self {
        Self { prefix, version: version.to_be_bytes(), purpose, script_types, coin_types }
    }
}

const MULTISIG: &[ScriptType] = &[ScriptType::P2wsh, ScriptType::P2tr];
const P2WSH: &[ScriptType] = &[ScriptType::P2wsh];

/// BIP 32, "Serialization format", and SLIP-132, "Registered HD version bytes". Testnets also take
/// the mainnets' formats, because our own programs print `xpub` everywhere.
static FORMATS: [Format; 13] = [
    Format::new("xpub", 0x0488_b21e, "any wallet", MULTISIG, &[]),
    Format::new("tpub", 0x0435_87cf, "testnets", MULTISIG, &[1]),
    Format::new("Ltub", 0x019d_a462, "Litecoin", MULTISIG, &[2, 1]),
    Format::new("ttub", 0x0436_f6e1, "Litecoin's testnet", MULTISIG, &[1]),
    Format::new("Zpub", 0x02aa_7ed3, "multisig with P2WSH", P2WSH, &[]),
    Format::new("Vpub", 0x0257_5483, "multisig with P2WSH on testnets", P2WSH, &[1]),
    Format::new("Ypub", 0x0295_b43f, "multisig with P2WSH in P2SH", &[], &[]),
    Format::new("Upub", 0x0242_89ef, "multisig with P2WSH in P2SH on testnets", &[], &[]),
    Format::new("zpub", 0x04b2_4746, "wallets with one key (P2WPKH)", &[], &[]),
    Format::new("vpub", 0x045f_1cf6, "test wallets with one key (P2WPKH)", &[], &[]),
    Format::new("ypub", 0x049d_7cb2, "wallets with one key (P2WPKH in P2SH)", &[], &[]),
    Format::new("upub", 0x044a_5262, "test wallets with one key (P2WPKH in P2SH)", &[], &[]),
    Format::new("Mtub", 0x01b2_6ef6, "Litecoin wallets with one key (P2WPKH in P2SH)", &[], &[]),
];

impl KeyExpression {
    /// Reads a key as its owner gets it from a device, for a wallet on one of these networks. Many devices
    /// write extended keys in the formats of SLIP-132, which say what the key is for.
    pub fn import(
        text: &str,
        script_type: ScriptType,
        networks: &[&Chain],
    ) -> Result<Self, KeyExpressionError> {
        let text = text.trim();
        let key = text.rsplit(']').next().unwrap_or(text);
        let mut bytes = decode(key).unwrap_or_default();
        let format = FORMATS.iter().find(|format| bytes.starts_with(&format.version));
        let (Some(format), Some(version)) = (format, bytes.first_chunk_mut()) else {
            return text.parse();
        };
        let has_coin_type = |chain: &&Chain| format.coin_types.contains(&chain.coin_type);
        let fits_network = format.coin_types.is_empty() || networks.iter().any(has_coin_type);
        if !fits_network || !format.script_types.contains(&script_type) {
            let Format { prefix, purpose, .. } = *format;
            let expected = match script_type {
                ScriptType::P2wsh => "`Zpub` or `xpub`, which devices show for multisig with P2WSH",
                ScriptType::P2tr => "`xpub`",
            };
            return Err(KeyExpressionError::Purpose { prefix, purpose, expected });
        }
        *version = FORMATS[0].version;
        text.replace(key, &base58::encode_check(&bytes)).parse()
    }

    /// The key in a descriptor for this kind of network: `xpub…` or `tpub…`.
    pub fn text(&self, kind: NetworkKind) -> String {
        match self {
            Self::Fixed(key) => key.to_string(),
            Self::Extended { fingerprint, origin, xpub } => {
                let xpub = Xpub { network: kind, ..*xpub };
                let steps: String = origin
                    .into_iter()
                    .flat_map(|step| ["/".to_owned(), format!("{step:#}")])
                    .collect();
                format!("[{fingerprint}{steps}]{xpub}")
            }
        }
    }

    /// Whether each address has its own key.
    pub const fn derives(&self) -> bool {
        matches!(self, Self::Extended { .. })
    }

    /// The key of an address, and its source (master key and path) for a PSBT. `None` from index 2^31 on.
    pub(super) fn at(&self, path: AddressPath) -> Option<(PublicKey, KeySource)> {
        match self {
            Self::Fixed(key) => {
                // A key's fingerprint is the start of its hash (BIP 32, "Key identifiers").
                let [a, b, c, d, ..] = hash160::Hash::hash(&key.serialize()).to_byte_array();
                let source = (Fingerprint::from([a, b, c, d]), DerivationPath::master());
                Some((*key, source))
            }
            Self::Extended { fingerprint, origin, xpub } => {
                let steps = steps(path)?;
                let child = xpub.derive_pub(&*SECP, &steps).ok()?;
                Some((child.public_key, (*fingerprint, origin.extend(steps))))
            }
        }
    }

    /// The path of the address that a key source leads to, if it is a child of this key.
    pub(super) fn path_of(&self, (from, path): &KeySource) -> Option<AddressPath> {
        let Self::Extended { fingerprint, origin, .. } = self else { return None };
        let own: &[ChildNumber] = origin.as_ref();
        let whole: &[ChildNumber] = path.as_ref();
        let [branch, ChildNumber::Normal { index }] = whole.strip_prefix(own)? else { return None };
        let branch = match branch {
            ChildNumber::Normal { index: 0 } => Branch::Deposit,
            ChildNumber::Normal { index: 1 } => Branch::Change,
            ChildNumber::Normal { .. } | ChildNumber::Hardened { .. } => return None,
        };
        (from == fingerprint).then_some(AddressPath { branch, index: *index })
    }

    /// The public key without its origin, to find duplicates.
    pub(super) fn material(&self) -> [u8; 33] {
        match self {
            Self::Fixed(key) => key.serialize(),
            Self::Extended { xpub, .. } => xpub.public_key.serialize(),
        }
    }

    /// The entry in the PSBT's global fields (BIP 174, `PSBT_GLOBAL_XPUB`), which some devices
    /// need.
    pub(super) fn global(&self, network: NetworkKind) -> Option<(Xpub, KeySource)> {
        let Self::Extended { fingerprint, origin, xpub } = self else { return None };
        Some((Xpub { network, ..*xpub }, (*fingerprint, origin.clone())))
    }
}

/// Recognizes private keys by their prefix: `xprv`, `tprv` and similar ones, and Litecoin's `Ltpv`. Looks at
/// nothing else, because the letters can occur anywhere in a public key.
fn is_private(text: &str) -> bool {
    let key = text.rsplit_once(']').map_or(text, |(_, key)| key);
    matches!(key.get(1..4), Some("prv" | "tpv"))
}

/// Decodes an extended key. Base58 takes quadratic time, and such a key has 111 characters.
fn decode(key: &str) -> Option<Vec<u8>> {
    base58::decode_check(Some(key).filter(|key| key.len() <= 112)?).ok()
}

/// The two derivation steps after an extended key.
pub(super) fn steps(path: AddressPath) -> Option<[ChildNumber; 2]> {
    let branch = path.branch.number();
    let index = ChildNumber::from_normal_idx(path.index).ok()?;
    Some([ChildNumber::Normal { index: branch }, index])
}

/// The form in the log, which is that of the mainnet.
impl fmt::Display for KeyExpression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(NetworkKind::Main))
    }
}

impl FromStr for KeyExpression {
    type Err = KeyExpressionError;

    /// Accepts `h`, `H` and `'` for hardened steps, and keys of main and testnets.
    fn from_str(text: &str) -> Result<Self, KeyExpressionError> {
        let refuse = |reason| KeyExpressionError::Form { reason };
        if is_private(text) {
            return Err(KeyExpressionError::Private);
        }
        let Some(rest) = text.strip_prefix('[') else {
            if text.starts_with("xpub") || text.starts_with("tpub") {
                return Err(refuse("an extended key needs its origin in brackets before it"));
            }
            let compressed = text.len() == 66 && !text.bytes().any(|b| b.is_ascii_uppercase());
            let key = PublicKey::from_str(text).ok().filter(|_| compressed);
            return key.map(Self::Fixed).ok_or_else(|| {
                refuse("it neither begins with `[` nor has 66 lower-case hex digits")
            });
        };
        let (source, key) =
            rest.split_once(']').ok_or_else(|| refuse("the bracket is not closed"))?;
        let (fingerprint, path) =
            source.split_once('/').map_or((source, None), |(f, p)| (f, Some(p)));
        let is_lower = !fingerprint.bytes().any(|byte| byte.is_ascii_uppercase());
        let fingerprint: Option<Fingerprint> = fingerprint.parse().ok().filter(|_| is_lower);
        let fingerprint = fingerprint.ok_or(refuse("a fingerprint is 8 lower-case hex digits"))?;
        let origin = match path {
            None => DerivationPath::master(),
            Some("") => return Err(refuse("the origin's path ends with `/`")),
            Some(path) => path
                .replace('H', "h")
                .parse::<DerivationPath>()
                .map_err(|_| refuse("the origin's path is invalid (BIP 32)"))?,
        };
        let xpub = decode(key).and_then(|bytes| Xpub::decode(&bytes).ok());
        let xpub = xpub.ok_or_else(|| refuse("no extended public key follows the origin"))?;
        // An extended key contains its depth and its last step, which reveal a wrong origin.
        let last = origin.into_iter().last().copied().unwrap_or(ChildNumber::Normal { index: 0 });
        if usize::from(xpub.depth) != origin.len() || last != xpub.child_number {
            return Err(KeyExpressionError::Origin { steps: origin.len(), depth: xpub.depth });
        }
        if origin.is_empty() && xpub.fingerprint() != fingerprint {
            return Err(refuse("the origin's fingerprint is not that of this master key"));
        }
        let xpub = Xpub { network: NetworkKind::Main, ..xpub };
        Ok(Self::Extended { fingerprint, origin, xpub })
    }
}
