//! Parses the function templates with which the policy's allowlist admits contract calls, such as
//! `deposit(uint256 {amount in usdc}, address {wallet})`.
//!
//! Each Solidity ABI type is followed by a *slot* that determines the value to send: a literal, or
//! a placeholder in braces. `docs/operate/calls.md` describes the syntax.

use crate::{Bytes, NftId, TextError, text::as_text};
use std::{collections::BTreeSet, fmt, str::FromStr};

/// The maximum length of a template. This also bounds the nesting depth of tuples.
const MAX_CHARACTERS: usize = 500;
/// The maximum length of the name of a value that the initiator chooses.
const MAX_NAME_CHARACTERS: usize = 20;

/// A function template: a contract function's name, and the type and source of each argument.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Function {
    text: String,
    arguments: Vec<Argument>,
}

/// One argument of a [`Function`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Argument {
    /// A single value, written as `uint24 500` or `address {wallet}`.
    Single(ValueType, ValueSlot),
    /// A dynamic array, written as `address[] [{token}, 0x…]`. Its element type is never
    /// [`ValueType::Bytes`].
    List(ValueType, Vec<ValueSlot>),
    /// A tuple (a Solidity struct), written as arguments in parentheses.
    Tuple(Vec<Self>),
}

/// The Solidity ABI types that templates support.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ValueType {
    /// `address`.
    Address,
    /// `bool`.
    Bool,
    /// `uint<N>`.
    Uint {
        /// The width: a multiple of 8, from 8 to 256.
        bits: u16,
    },
    /// `int<N>`. Only non-negative values can be sent.
    Int {
        /// The width: a multiple of 8, from 8 to 256.
        bits: u16,
    },
    /// `bytes<N>`.
    FixedBytes {
        /// The number of bytes, from 1 to 32.
        length: u16,
    },
    /// `bytes`, of dynamic length.
    Bytes,
}

/// Where one value of a call comes from.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ValueSlot {
    /// A literal that the template fixes.
    Fixed(String),
    /// `{wallet}`: the wallet's omnibus address.
    Wallet,
    /// `{token}`: the contract of the transfer's asset.
    Token,
    /// `{amount in usdc}`: the transfer's amount.
    Amount {
        /// The only asset that the transfer may use. May be omitted only if the template has
        /// `{token}`.
        symbol: Option<String>,
    },
    /// `{least in weth}`, `{whom}`: a value that the call's initiator chooses.
    Chosen {
        /// The name under which the initiator supplies the value.
        name: String,
        /// If set, the value is shown to users as an amount of this asset.
        symbol: Option<String>,
    },
}

impl Function {
    /// The template that stands for sending the native asset without calldata.
    pub const RECEIVE: &str = "receive()";

    /// Returns the whole template as written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the function's name, without its arguments.
    pub fn name(&self) -> &str {
        self.text.split('(').next().unwrap_or_default()
    }

    /// Returns the top-level arguments.
    pub fn arguments(&self) -> &[Argument] {
        &self.arguments
    }

    /// Returns all slots in the order of the template, including those in arrays and tuples.
    pub fn slots(&self) -> Vec<(ValueType, &ValueSlot)> {
        self.arguments.iter().flat_map(Argument::slots).collect()
    }

    pub(super) fn has(&self, placeholder: &ValueSlot) -> bool {
        self.slots().iter().any(|(_, slot)| *slot == placeholder)
    }

    /// Rejects placeholders that would let a contract take more than the transfer's amount, or a
    /// different asset.
    fn check_placeholders(&self) -> Result<(), String> {
        let mut names = BTreeSet::new();
        for (_, slot) in self.slots() {
            let name = match slot {
                ValueSlot::Amount { symbol: None } if !self.has(&ValueSlot::Token) => {
                    return Err("name the asset that it takes, as in `{amount in usdc}`".to_owned());
                }
                ValueSlot::Amount { .. } => "amount",
                ValueSlot::Chosen { name, .. } => name,
                ValueSlot::Fixed(_) | ValueSlot::Wallet | ValueSlot::Token => continue,
            };
            if !names.insert(name) {
                return Err(format!("`{{{name}}}` can stand in it only once"));
            }
        }
        if self.has(&ValueSlot::Token) && !names.contains("amount") {
            return Err("with `{token}` it also needs `{amount}`".to_owned());
        }
        Ok(())
    }

    fn read(text: &str) -> Result<Self, String> {
        let mut reader = FunctionReader { rest: text };
        if !reader.word().starts_with(|first: char| !first.is_ascii_digit()) {
            return Err("begin with its name".to_owned());
        }
        reader.require("(")?;
        let arguments = reader.items_until(")", FunctionReader::argument)?;
        if !reader.rest.is_empty() {
            return Err("nothing can follow its last `)`".to_owned());
        }
        let function = Self { text: text.to_owned(), arguments };
        function.check_placeholders()?;
        Ok(function)
    }
}

impl FromStr for Function {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        if text.len() > MAX_CHARACTERS {
            return Err(TextError(format!("a function has at most {MAX_CHARACTERS} characters")));
        }
        Self::read(text).map_err(|reason| {
            TextError(format!("the function `{}`: {reason}", text.escape_debug()))
        })
    }
}

impl fmt::Display for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

as_text!(Function);

impl Argument {
    fn slots(&self) -> Vec<(ValueType, &ValueSlot)> {
        match self {
            Self::Single(value_type, slot) => vec![(*value_type, slot)],
            Self::List(value_type, slots) => slots.iter().map(|slot| (*value_type, slot)).collect(),
            Self::Tuple(arguments) => arguments.iter().flat_map(Self::slots).collect(),
        }
    }
}

impl ValueType {
    /// Parses a type name. Accepts only canonical names, because the function selector is a hash of
    /// them.
    fn named(name: &str) -> Option<Self> {
        let (kind, size) = name.split_at(name.find(char::is_numeric).unwrap_or(name.len()));
        let value_type = match (kind, size.parse::<u16>()) {
            ("address", _) => Self::Address,
            ("bool", _) => Self::Bool,
            ("uint", Ok(bits @ 8..=256)) if bits.is_multiple_of(8) => Self::Uint { bits },
            ("int", Ok(bits @ 8..=256)) if bits.is_multiple_of(8) => Self::Int { bits },
            ("bytes", Ok(length @ 1..=32)) => Self::FixedBytes { length },
            ("bytes", _) => Self::Bytes,
            _ => return None,
        };
        (value_type.to_string() == name).then_some(value_type)
    }

    /// Parses a value of this type into big-endian bytes. The error describes the expected format.
    pub fn read(self, text: &str) -> Result<Vec<u8>, String> {
        let hex = || Some(text.strip_prefix("0x")?.to_ascii_lowercase().parse::<Bytes>().ok()?.0);
        let sized = |length: u16| {
            let bytes = hex().filter(|bytes| bytes.len() == usize::from(length));
            bytes.ok_or_else(|| format!("write 0x and {length} bytes in hexadecimal"))
        };
        let number = |bits: u16| {
            let number = NftId::read(text).filter(|number| number.bits() <= u32::from(bits));
            let advice = || format!("write a whole number below 2^{bits}, without leading zeros");
            number.map(|number| number.0.to_vec()).ok_or_else(advice)
        };
        let bytes = match self {
            Self::Address => sized(20),
            Self::Bool if ["true", "false"].contains(&text) => Ok(vec![u8::from(text == "true")]),
            Self::Bool => Err("write true or false".to_owned()),
            Self::Uint { bits } => number(bits),
            Self::Int { bits } => number(bits.saturating_sub(1)),
            Self::FixedBytes { length } => sized(length),
            Self::Bytes => hex().ok_or_else(|| "write 0x and bytes in hexadecimal".to_owned()),
        };
        bytes.map_err(|advice| {
            format!(
                "`{:.100}` doesn't fit the type {self}: {advice}",
                text.escape_debug().to_string()
            )
        })
    }
}

impl fmt::Display for ValueType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address => f.write_str("address"),
            Self::Bool => f.write_str("bool"),
            Self::Uint { bits } => write!(f, "uint{bits}"),
            Self::Int { bits } => write!(f, "int{bits}"),
            Self::FixedBytes { length } => write!(f, "bytes{length}"),
            Self::Bytes => f.write_str("bytes"),
        }
    }
}

impl ValueSlot {
    /// Resolves the placeholder `{name}` or `{name in symbol}`, and checks that it suits
    /// `value_type`.
    fn placeholder(
        value_type: ValueType,
        name: &str,
        symbol: Option<String>,
    ) -> Result<Self, String> {
        if symbol.is_some() && !matches!(value_type, ValueType::Uint { .. }) {
            return Err(format!("`{name}` is an amount, so its type must be one like uint256"));
        }
        // Uppercase is rejected, so that `{Wallet}` can't be mistaken for `{wallet}`.
        let is_valid_name = (1..=MAX_NAME_CHARACTERS).contains(&name.len())
            && !name.contains(|letter: char| letter.is_ascii_uppercase());
        match (name, value_type) {
            (_, ValueType::Bytes | ValueType::FixedBytes { .. }) => {
                Err("bytes must be fixed, because they could hide another call".to_owned())
            }
            ("wallet", ValueType::Address) => Ok(Self::Wallet),
            ("token", ValueType::Address) => Ok(Self::Token),
            ("amount", ValueType::Uint { .. }) => Ok(Self::Amount { symbol }),
            ("wallet" | "token" | "amount", _) => {
                Err(format!("`{{{name}}}` can't have the type {value_type}"))
            }
            _ if is_valid_name => Ok(Self::Chosen { name: name.to_owned(), symbol }),
            _ => Err(format!("a value's name has 1 to {MAX_NAME_CHARACTERS} of a-z, 0-9 and _")),
        }
    }
}

/// A recursive descent parser for templates. It rejects extra spaces and invisible characters.
struct FunctionReader<'a> {
    rest: &'a str,
}

impl<'a> FunctionReader<'a> {
    /// Consumes a possibly empty run of letters, digits and underscores.
    fn word(&mut self) -> &'a str {
        let end = self.rest.find(|next: char| !next.is_ascii_alphanumeric() && next != '_');
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        word
    }

    /// Consumes `characters` if they come next, and returns whether they did.
    fn skip(&mut self, characters: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(characters) else { return false };
        self.rest = rest;
        true
    }

    fn require(&mut self, characters: &str) -> Result<(), String> {
        if self.skip(characters) {
            return Ok(());
        }
        Err(format!("expected `{characters}` before `{}`", self.rest.escape_debug()))
    }

    /// Parses comma-separated items, up to and including `end`.
    fn items_until<T>(
        &mut self,
        end: &str,
        read_item: impl Fn(&mut Self) -> Result<T, String>,
    ) -> Result<Vec<T>, String> {
        let mut items = Vec::new();
        while !self.skip(end) {
            if self.rest.is_empty() {
                return Err(format!("a `{end}` is missing"));
            }
            if !items.is_empty() {
                self.require(", ")?;
            }
            items.push(read_item(self)?);
        }
        Ok(items)
    }

    fn argument(&mut self) -> Result<Argument, String> {
        if self.skip("(") {
            return self.items_until(")", Self::argument).map(Argument::Tuple);
        }
        let name = self.word();
        let value_type = ValueType::named(name).ok_or_else(|| {
            format!("`{name}` is not a type like address, bool, uint256, int128, bytes32 or bytes")
        })?;
        if value_type != ValueType::Bytes && self.skip("[] [") {
            let slots = self.items_until("]", |reader| reader.slot(value_type))?;
            return Ok(Argument::List(value_type, slots));
        }
        if !self.skip(" ") {
            return Err(format!(
                "write after `{name}` what is sent, as in `uint24 500` or `address[] [{{wallet}}]`. \
                 Lists can't have bytes or a fixed length"
            ));
        }
        Ok(Argument::Single(value_type, self.slot(value_type)?))
    }

    fn slot(&mut self, value_type: ValueType) -> Result<ValueSlot, String> {
        if !self.skip("{") {
            let value = self.word();
            value_type.read(value)?;
            return Ok(ValueSlot::Fixed(value.to_owned()));
        }
        let name = self.word();
        let symbol = self.skip(" in ").then(|| self.word().to_owned());
        self.require("}")?;
        ValueSlot::placeholder(value_type, name, symbol)
    }
}
