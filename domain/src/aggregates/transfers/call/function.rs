//! Parses the function templates with which the policy's allowlist admits contract calls, such as
//! `deposit(uint256 {amount in usdc}, address {wallet})`.
//!
//! Each Solidity ABI type is followed by a *slot* that determines the value to send: a literal, or
//! a placeholder in braces. `docs/integrate/contracts.md` describes the syntax.

use std::{collections::BTreeSet, fmt, str::FromStr};
use strongroom_primitives::{Bytes, NftId, Reason, TextError, as_text, reasons};

/// The maximum length of a template. This also bounds the nesting depth of tuples.
const MAX_CHARACTERS: usize = 500;
/// The maximum length of the name of a value that the initiator chooses.
const MAX_NAME_CHARACTERS: usize = 20;
/// How much of an invalid value an error quotes.
const MAX_EXCERPT_CHARACTERS: usize = 100;

/// A function template: a contract function's name, and the type and source of each argument.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Function {
    text: String,
    arguments: Vec<Argument>,
}

/// Why a string is not a valid [`Function`] template.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TemplateError {
    /// The template exceeds the length limit.
    #[error("it is longer than {MAX_CHARACTERS} characters")]
    TooLong,
    /// The template doesn't start with an identifier.
    #[error("it must start with the function's name")]
    MissingName,
    /// Something follows the argument list.
    #[error("unexpected text after the closing `)`")]
    TrailingText,
    /// Punctuation is missing.
    #[error("expected `{expected}` before `{}`", .rest.escape_debug())]
    Expected {
        /// The missing characters.
        expected: &'static str,
        /// The unparsed remainder of the template.
        rest: String,
    },
    /// The template ends before this closing bracket.
    #[error("missing closing `{0}`")]
    Unclosed(&'static str),
    /// This is not the canonical name of a supported ABI type.
    #[error("unknown type `{0}`: expected address, bool, uint<N>, int<N>, bytes<N> or bytes")]
    UnknownType(String),
    /// No slot follows this type, or it starts an unsupported kind of array.
    #[error(
        "expected a value after `{0}`, as in `uint24 500` or `address[] [{{wallet}}]` (`bytes[]` \
         and fixed-length arrays are not supported)"
    )]
    MissingValue(ValueType),
    /// A literal is not a value of its type.
    #[error("invalid {value_type} literal: {cause}")]
    Literal {
        /// The declared type.
        value_type: ValueType,
        /// The error from [`ValueType::read`].
        cause: Reason,
    },
    /// A placeholder has a `bytes` type.
    #[error("a bytes argument must be a literal, because it could encode another call")]
    BytesPlaceholder,
    /// A placeholder's name is empty, too long or not lowercase.
    #[error("a placeholder's name must be 1 to {MAX_NAME_CHARACTERS} characters of a-z, 0-9 and _")]
    PlaceholderName,
    /// A built-in placeholder has the wrong type.
    #[error("the placeholder `{name}` can't be of type {value_type}")]
    PlaceholderType {
        /// `wallet`, `token` or `amount`.
        name: String,
        /// The declared type.
        value_type: ValueType,
    },
    /// The amount or a chosen value appears twice.
    #[error("the placeholder `{0}` may appear only once")]
    DuplicatePlaceholder(String),
    /// This placeholder names an asset, but its type is not a `uint`.
    #[error("`{0}` is an amount, so it requires an unsigned integer type such as uint256")]
    AmountNotUnsigned(String),
    /// Neither a symbol nor `{token}` determines the asset of `{amount}`.
    #[error("the amount must specify its asset, as in `{{amount in usdc}}`")]
    AmountWithoutAsset,
    /// The template has `{token}` but no `{amount}`.
    #[error("`{{token}}` requires an `{{amount}}` placeholder")]
    TokenWithoutAmount,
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
    /// `{min in weth}`, `{whom}`: a value that the call's initiator chooses.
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
    fn check_placeholders(&self) -> Result<(), TemplateError> {
        let mut names = BTreeSet::new();
        for (_, slot) in self.slots() {
            let name = match slot {
                ValueSlot::Amount { symbol: None } if !self.has(&ValueSlot::Token) => {
                    return Err(TemplateError::AmountWithoutAsset);
                }
                ValueSlot::Amount { .. } => "amount",
                ValueSlot::Chosen { name, .. } => name,
                ValueSlot::Fixed(_) | ValueSlot::Wallet | ValueSlot::Token => continue,
            };
            if !names.insert(name) {
                return Err(TemplateError::DuplicatePlaceholder(name.to_owned()));
            }
        }
        if self.has(&ValueSlot::Token) && !names.contains("amount") {
            return Err(TemplateError::TokenWithoutAmount);
        }
        Ok(())
    }

    /// Parses a template. Unlike that of [`FromStr`], the error doesn't quote it.
    pub fn parse(text: &str) -> Result<Self, TemplateError> {
        if text.len() > MAX_CHARACTERS {
            return Err(TemplateError::TooLong);
        }
        let mut reader = FunctionReader { rest: text };
        if !reader.word().starts_with(|first: char| !first.is_ascii_digit()) {
            return Err(TemplateError::MissingName);
        }
        reader.require("(")?;
        let arguments = reader.items_until(")", FunctionReader::argument)?;
        if !reader.rest.is_empty() {
            return Err(TemplateError::TrailingText);
        }
        let function = Self { text: text.to_owned(), arguments };
        function.check_placeholders()?;
        Ok(function)
    }
}

impl FromStr for Function {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        Self::parse(text).map_err(|error| {
            let text = text.escape_debug().to_string();
            TextError(format!("invalid function template `{text:.MAX_CHARACTERS$}`: {error}"))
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
    pub fn read(self, text: &str) -> Result<Vec<u8>, Reason> {
        let excerpt = || text.chars().take(MAX_EXCERPT_CHARACTERS).collect();
        let hex = || Some(text.strip_prefix("0x")?.to_ascii_lowercase().parse::<Bytes>().ok()?.0);
        let sized = |length: u16| {
            let bytes = hex().filter(|bytes| bytes.len() == usize::from(length));
            bytes.ok_or_else(|| reasons::abi_fixed_bytes_invalid(excerpt(), length))
        };
        let number = |bits: u16| {
            let number = NftId::read(text).filter(|number| number.bits() <= u32::from(bits));
            let invalid = || reasons::abi_integer_invalid(excerpt(), bits);
            number.map(|number| number.0.to_vec()).ok_or_else(invalid)
        };
        match self {
            Self::Address => sized(20),
            Self::Bool if ["true", "false"].contains(&text) => Ok(vec![u8::from(text == "true")]),
            Self::Bool => Err(reasons::abi_bool_invalid(excerpt())),
            Self::Uint { bits } => number(bits),
            Self::Int { bits } => number(bits.saturating_sub(1)),
            Self::FixedBytes { length } => sized(length),
            Self::Bytes => hex().ok_or_else(|| reasons::abi_bytes_invalid(excerpt())),
        }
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
    ) -> Result<Self, TemplateError> {
        if symbol.is_some() && !matches!(value_type, ValueType::Uint { .. }) {
            return Err(TemplateError::AmountNotUnsigned(name.to_owned()));
        }
        // Uppercase is rejected, so that `{Wallet}` can't be mistaken for `{wallet}`.
        let is_valid_name = (1..=MAX_NAME_CHARACTERS).contains(&name.len())
            && !name.contains(|letter: char| letter.is_ascii_uppercase());
        match (name, value_type) {
            (_, ValueType::Bytes | ValueType::FixedBytes { .. }) => {
                Err(TemplateError::BytesPlaceholder)
            }
            ("wallet", ValueType::Address) => Ok(Self::Wallet),
            ("token", ValueType::Address) => Ok(Self::Token),
            ("amount", ValueType::Uint { .. }) => Ok(Self::Amount { symbol }),
            ("wallet" | "token" | "amount", _) => {
                Err(TemplateError::PlaceholderType { name: name.to_owned(), value_type })
            }
            _ if is_valid_name => Ok(Self::Chosen { name: name.to_owned(), symbol }),
            _ => Err(TemplateError::PlaceholderName),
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

    fn require(&mut self, characters: &'static str) -> Result<(), TemplateError> {
        if self.skip(characters) {
            return Ok(());
        }
        Err(TemplateError::Expected { expected: characters, rest: self.rest.to_owned() })
    }

    /// Parses comma-separated items, up to and including `end`.
    fn items_until<T>(
        &mut self,
        end: &'static str,
        read_item: impl Fn(&mut Self) -> Result<T, TemplateError>,
    ) -> Result<Vec<T>, TemplateError> {
        let mut items = Vec::new();
        while !self.skip(end) {
            if self.rest.is_empty() {
                return Err(TemplateError::Unclosed(end));
            }
            if !items.is_empty() {
                self.require(", ")?;
            }
            items.push(read_item(self)?);
        }
        Ok(items)
    }

    fn argument(&mut self) -> Result<Argument, TemplateError> {
        if self.skip("(") {
            return self.items_until(")", Self::argument).map(Argument::Tuple);
        }
        let name = self.word();
        let value_type =
            ValueType::named(name).ok_or_else(|| TemplateError::UnknownType(name.to_owned()))?;
        if value_type != ValueType::Bytes && self.skip("[] [") {
            let slots = self.items_until("]", |reader| reader.slot(value_type))?;
            return Ok(Argument::List(value_type, slots));
        }
        if !self.skip(" ") {
            return Err(TemplateError::MissingValue(value_type));
        }
        Ok(Argument::Single(value_type, self.slot(value_type)?))
    }

    fn slot(&mut self, value_type: ValueType) -> Result<ValueSlot, TemplateError> {
        if !self.skip("{") {
            let value = self.word();
            value_type.read(value).map_err(|cause| TemplateError::Literal { value_type, cause })?;
            return Ok(ValueSlot::Fixed(value.to_owned()));
        }
        let name = self.word();
        let symbol = self.skip(" in ").then(|| self.word().to_owned());
        self.require("}")?;
        ValueSlot::placeholder(value_type, name, symbol)
    }
}
