//! Explanations as data: why a command was refused, a rule passed, a transfer failed or a job waits.
//!
//! A [`Reason`] is a stable code with typed parameters. Only those are stored in the log, which
//! every signer and auditor compares byte for byte, so a message can be reworded without a new
//! protocol version. The [`ReasonRenderer`] produces the message at the edge, where token decimals
//! and names are known.
//!
//! ```
//! use strongroom_primitives::{Amount, Network, define_reasons, reason::AssetAmount};
//!
//! define_reasons! {
//!     fee_too_high(fee: AssetAmount) = "the network fee would be {fee}", next "Raise the max fee";
//! }
//!
//! let reason = fee_too_high(Network::LITECOIN.native_asset().amount(Amount::new(250_000)));
//! assert_eq!(reason.code(), "fee_too_high");
//! assert_eq!(reason.to_string(), "the network fee would be 0.0025 LTC. Raise the max fee");
//! ```

mod param;
mod render;
#[cfg(test)]
mod tests;
pub mod wire;

pub use param::{AssetAmount, FiatAmount, IntoReasonParam, ReasonParam, sanitize_text};
pub use render::{LabelLookup, ReasonRenderer, RenderContext};

use crate::{TextError, reasons};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeMap, fmt, sync::LazyLock};

/// The largest JSON encoding of a reason that a command may carry, in bytes.
const MAX_BYTES: usize = 2048;
/// The deepest nesting of reasons and lists that a command may carry. Without this limit, a
/// malicious signer could make an entry exceed the JSON parser's recursion limit.
const MAX_DEPTH: usize = 8;
/// The longest code or parameter name, in bytes.
const MAX_IDENTIFIER_BYTES: usize = 64;
/// The number of characters at which a diagnostic is truncated.
const MAX_DIAGNOSTIC_CHARS: usize = 1000;

/// A stable code with typed parameters. Create one with a function from [`reasons`], or from
/// another crate's [`define_reasons!`](crate::define_reasons) block.
///
/// It is stored as `{"code": "…", "params": {"name": {"type": value}}}`. The encoding is
/// self-describing, so a reader can store and display a code that only a newer build knows.
///
/// All of its text is [sanitized](sanitize_text) when it is created or parsed, so callers can pass
/// text from a chain, a node or a provider as they received it.
///
/// [`fmt::Display`] renders it without names or token decimals, which suits process logs. Use a
/// [`ReasonRenderer`] for anything that users read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Reason(Box<ReasonParts>);

#[derive(Clone, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ReasonParts {
    code: Identifier,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    params: BTreeMap<Identifier, ReasonParam>,
    /// `None` after deserialization. The template is then looked up in [`reasons`].
    #[serde(skip)]
    template: Option<&'static ReasonTemplate>,
    #[serde(skip)]
    diagnostic: Option<String>,
}

/// Compares only what is stored, so that a replayed event equals the original.
impl PartialEq for ReasonParts {
    fn eq(&self, other: &Self) -> bool {
        self.code == other.code && self.params == other.params
    }
}

/// A `snake_case` code or parameter name. It is validated, because unknown ones are displayed.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "String")]
struct Identifier(Cow<'static, str>);

impl TryFrom<String> for Identifier {
    type Error = TextError;

    fn try_from(text: String) -> Result<Self, TextError> {
        let is_valid =
            |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        if (1..=MAX_IDENTIFIER_BYTES).contains(&text.len()) && text.bytes().all(is_valid) {
            return Ok(Self(text.into()));
        }
        Err(TextError(
            "a reason's code and parameter names must be short and snake_case".to_owned(),
        ))
    }
}

/// The wording of one reason code. `{name}` stands for the parameter of that name.
#[derive(PartialEq, Eq, Debug)]
pub struct ReasonTemplate {
    /// The stable `snake_case` code.
    pub code: &'static str,
    /// The names of the parameters.
    pub params: &'static [&'static str],
    /// What happened: a lowercase clause without a period, so that other messages can embed it.
    pub summary: &'static str,
    /// What the reader should do: a capitalized imperative without a period.
    pub next_step: Option<&'static str>,
}

impl Reason {
    /// The implementation of [`define_reasons!`](crate::define_reasons).
    #[doc(hidden)]
    pub fn from_template(template: &'static ReasonTemplate, values: Vec<ReasonParam>) -> Self {
        let names = template.params.iter().map(|name| Identifier(Cow::Borrowed(name)));
        Self(Box::new(ReasonParts {
            code: Identifier(template.code.into()),
            params: names.zip(values.into_iter().map(ReasonParam::sanitized)).collect(),
            template: Some(template),
            diagnostic: None,
        }))
    }

    /// Returns the stable `snake_case` code.
    pub fn code(&self) -> &str {
        &self.0.code.0
    }

    /// Returns the parameters, sorted by name.
    pub fn params(&self) -> impl Iterator<Item = (&str, &ReasonParam)> {
        self.0.params.iter().map(|(name, value)| (&*name.0, value))
    }

    /// Returns the parameter with this name.
    pub fn param(&self, name: &str) -> Option<&ReasonParam> {
        self.params().find_map(|(candidate, value)| (candidate == name).then_some(value))
    }

    /// Returns the first reason among the parameters, which explains this one.
    pub fn cause(&self) -> Option<&Self> {
        self.params().find_map(|(_, value)| {
            if let ReasonParam::Reason(cause) = value { Some(cause) } else { None }
        })
    }

    /// Follows [`Self::cause`] to the innermost reason, which may be this one.
    pub fn root_cause(&self) -> &Self {
        self.cause().map_or(self, Self::root_cause)
    }

    /// Attaches the message of an underlying error, such as a parser's or a node's. It is rendered,
    /// but neither serialized nor compared, so it can't reach the log. Must not contain a secret.
    #[must_use]
    pub fn with_diagnostic(mut self, error: impl fmt::Display) -> Self {
        let excerpt: String = error.to_string().chars().take(MAX_DIAGNOSTIC_CHARS).collect();
        self.0.diagnostic = Some(sanitize_text(&excerpt));
        self
    }

    /// Returns the [diagnostic](Self::with_diagnostic) of this reason, or else of its cause.
    pub fn diagnostic(&self) -> Option<&str> {
        self.0.diagnostic.as_deref().or_else(|| self.cause()?.diagnostic())
    }

    /// Returns the wording of the [next step](ReasonRenderer::next_step), without its parameters
    /// filled in. Reasons for which it is equal call for the same kind of action.
    pub fn next_step_template(&self) -> Option<&'static str> {
        let own = self.template().and_then(|template| template.next_step);
        own.or_else(|| self.cause()?.next_step_template())
    }

    /// Whether a command may carry this reason: at most 2 KiB, nested at most eight deep.
    pub fn fits_in_log(&self) -> bool {
        self.fits(MAX_BYTES, MAX_DEPTH)
    }

    /// Drops parameters until the reason [fits in the log](Self::fits_in_log), so that an oversized
    /// response from a signer or node can't prevent a failure from being recorded.
    #[must_use]
    pub fn truncated_for_log(mut self) -> Self {
        self.truncate(MAX_BYTES, MAX_DEPTH);
        self
    }

    fn fits(&self, max_bytes: usize, max_depth: usize) -> bool {
        self.depth() <= max_depth
            && serde_json::to_vec(self).is_ok_and(|json| json.len() <= max_bytes)
    }

    /// Truncates the causes first, each to an equal share. Otherwise a malicious signer's oversized
    /// accusation would also erase those of the honest signers.
    fn truncate(&mut self, max_bytes: usize, max_depth: usize) {
        if self.fits(max_bytes, max_depth) {
            return;
        }
        // A cause in a list is two levels down.
        if let Some(cause_depth) = max_depth.checked_sub(2) {
            let causes: Vec<_> =
                self.0.params.values_mut().flat_map(ReasonParam::reasons_mut).collect();
            let share = max_bytes.checked_div(causes.len().saturating_add(1)).unwrap_or_default();
            for cause in causes {
                cause.truncate(share, cause_depth);
            }
        }
        if !self.fits(max_bytes, max_depth) {
            self.0.params.clear();
        }
    }

    fn depth(&self) -> usize {
        self.params().map(|(_, value)| value.depth()).max().unwrap_or(0).saturating_add(1)
    }

    /// Returns the wording, unless this build doesn't know the code or a parameter is missing.
    fn template(&self) -> Option<&'static ReasonTemplate> {
        static BY_CODE: LazyLock<BTreeMap<&str, &ReasonTemplate>> =
            LazyLock::new(|| reasons::templates().map(|known| (known.code, known)).collect());
        let known = || BY_CODE.get(self.code()).copied();
        let template = self.0.template.or_else(known)?;
        template.params.iter().all(|name| self.param(name).is_some()).then_some(template)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&ReasonRenderer::default().message(self))
    }
}

impl std::error::Error for Reason {}

/// Defines reason codes, each as `code(param: Type, …) = "summary", next "Next step";`. The next
/// step is optional. See the [example](crate::reason).
///
/// Each code becomes a function that returns a [`Reason`], and `TEMPLATES` lists them all. The
/// compiler checks that the texts use exactly the declared parameters.
///
/// Each code also becomes a module of constants, `CODE` and one per parameter, for code that inspects
/// a reason. So a rename fails to compile there: `reason.param(reasons::denied_by_rule::rule)`.
///
/// A reason that is stored in the log or sent by a signer belongs in [`reasons`], because readers
/// look its wording up there. Any other can be defined in the crate that uses it.
#[macro_export]
macro_rules! define_reasons {
    (@optional) => { None };
    (@optional $text:literal) => { Some($text) };
    (@template $code:ident($($param:ident)*) $summary:literal $($next:literal)?) => {
        $crate::reason::ReasonTemplate {
            code: stringify!($code),
            params: &[$(stringify!($param)),*],
            summary: $summary,
            next_step: $crate::define_reasons!(@optional $($next)?),
        }
    };
    ($($code:ident($($param:ident: $type:ty),* $(,)?) = $summary:literal $(, next $next:literal)?;)*) => {
        $(
            #[doc = concat!("Renders as: `` ", $summary, $(". ", $next,)? " ``")]
            pub fn $code($($param: $type),*) -> $crate::Reason {
                const _: fn() = || {
                    let _ = format_args!(concat!($summary $(, $next)?) $(, $param = 0)*);
                };
                let values = vec![$($crate::reason::IntoReasonParam::into_param($param)),*];
                let template = &$crate::define_reasons!(@template $code($($param)*) $summary $($next)?);
                $crate::Reason::from_template(template, values)
            }

            #[doc(hidden)]
            #[allow(dead_code, non_upper_case_globals, unreachable_pub, reason = "few are inspected")]
            pub mod $code {
                pub const CODE: &str = stringify!($code);
                $(pub const $param: &str = stringify!($param);)*
            }
        )*

        /// The wording of every reason in this module.
        #[allow(dead_code, reason = "only reasons that get deserialized are looked up")]
        pub(crate) const TEMPLATES: &[$crate::reason::ReasonTemplate] =
            &[$($crate::define_reasons!(@template $code($($param)*) $summary $($next)?)),*];
    };
}
