//! The builder for every signed message, which prevents injection through untrusted strings.
//!
//! Approvers sign the text that they read, and a compromised server controls many of the strings in
//! it. So a [`Message`] never takes a string verbatim. It is built from literals and
//! [`MessageValue`]s: validated types appear as they are, and any other string is quoted and
//! escaped unless it is a single plain word. No value can add a line, imitate the surrounding text
//! or reorder it.

use crate::aggregates::{
    assurance::attestation::AttestedFact,
    compliance::screening::ScreeningSubject,
    governance::TlsPublicKey,
    policy::{EffectKind, Requirement},
    transfers::{call::Function, freeze::FreezeScope},
};
use std::fmt;
use strongroom_primitives::{
    AccountId, Address, Amount, Asset, BlockHash, Bytes, CENTS, ClientId, Date, DepositId, Digest,
    DiscrepancyId, FreezeId, Head, KeyId, Label, LogId, Network, OutPoint, Position, ProposalId,
    ScreeningCheck, SignerId, SubjectId, SuspensionId, Timestamp, TokenId, Tokens, TransferId,
    Txid, UserId, WalletId, escape, with_commas,
};
use uuid::Uuid;

/// A message to sign, as a list of lines. [`fmt::Display`] ends each with a line feed.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
#[must_use]
pub(crate) struct Message {
    facts: Vec<Phrase>,
    /// The lines that come last, because they bind the signature but tell a human little.
    identifiers: Vec<Phrase>,
}

/// Part of one line of a [`Message`]. It has no control characters, and all untrusted strings in it are escaped.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Phrase(String);

/// A value that can be part of a [`Message`].
///
/// Deliberately not implemented for `&str` unless it is `'static`: use [`Phrase::untrusted`].
pub(crate) trait MessageValue {
    /// Renders the value as the user who signs the message sees it.
    fn phrase(&self) -> Phrase;
}

/// Like `format!`, but returns a [`Phrase`] and accepts only [`MessageValue`]s.
///
/// `concat!` disables implicit captures such as `{id}`, which would bypass the trait.
macro_rules! phrase {
    ($format:literal $(, $value:expr)* $(,)?) => {
        $crate::aggregates::approvals::message::Phrase::from_format_args(format_args!(
            concat!($format) $(, $crate::aggregates::approvals::message::MessageValue::phrase(&$value))*
        ))
    };
}
pub(crate) use phrase;

impl Message {
    /// Starts a message with its title and a blank line. The title provides domain separation
    /// between kinds of message.
    pub(crate) fn titled(title: &'static str) -> Self {
        Self::default().line(title).line("")
    }

    /// Appends a line.
    pub(crate) fn line(mut self, line: impl MessageValue) -> Self {
        self.facts.push(line.phrase());
        self
    }

    /// Appends one line per item. Pass an `Option` for an optional line.
    pub(crate) fn lines(self, lines: impl IntoIterator<Item: MessageValue>) -> Self {
        lines.into_iter().fold(self, Self::line)
    }

    /// Appends a line with a name, padded to 13 characters, and a value.
    pub(crate) fn field(self, name: impl MessageValue, value: impl MessageValue) -> Self {
        self.line(Phrase(format!("{:<13} {}", name.phrase().0, value.phrase())))
    }

    /// Appends one [field](Self::field) per value. Pass an `Option` for an optional field.
    pub(crate) fn fields(
        self,
        name: &'static str,
        values: impl IntoIterator<Item: MessageValue>,
    ) -> Self {
        values.into_iter().fold(self, |message, value| message.field(name, value))
    }

    /// Appends all lines of another message.
    pub(crate) fn and(mut self, other: Self) -> Self {
        self.facts.extend(other.facts);
        self.identifiers.extend(other.identifiers);
        self
    }

    /// Appends another message to the identifiers, which follow all other lines.
    pub(crate) fn identified_by(mut self, other: Self) -> Self {
        self.identifiers.extend(other.facts.into_iter().chain(other.identifiers));
        self
    }

    /// Inserts the lines of `other` after the first one, which is the headline.
    pub(crate) fn below_headline(mut self, other: Self) -> Self {
        let rest = self.facts.split_off(self.facts.len().min(1));
        self.and(other).and(Self { facts: rest, identifiers: Vec::new() })
    }

    /// Separates the identifiers from the other lines.
    pub(crate) fn split(self) -> (Self, Self) {
        let part = |facts| Self { facts, identifiers: Vec::new() };
        (part(self.facts), part(self.identifiers))
    }

    pub(crate) fn as_lines(&self) -> impl Iterator<Item = &Phrase> {
        self.facts.iter().chain(&self.identifiers)
    }

    /// Renders the message without the last line feed, for texts that users paste into other wallet software.
    pub(crate) fn without_last_line_feed(&self) -> String {
        Phrase::join("\n", self.as_lines()).0
    }
}

impl FromIterator<Self> for Message {
    fn from_iter<I: IntoIterator<Item = Self>>(parts: I) -> Self {
        parts.into_iter().fold(Self::default(), Self::and)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_lines().try_for_each(|line| writeln!(f, "{line}"))
    }
}

impl Phrase {
    /// The implementation of [`phrase!`]. Don't call it directly.
    pub(crate) fn from_format_args(arguments: fmt::Arguments<'_>) -> Self {
        Self(fmt::format(arguments))
    }

    /// Renders an unvalidated string with [`escape::untrusted`].
    pub(crate) fn untrusted(text: &str) -> Self {
        Self(escape::untrusted(text))
    }

    /// Renders a string in double quotes with [`escape::quoted`].
    pub(crate) fn quoted(text: &str) -> Self {
        Self(escape::quoted(text))
    }

    /// Renders an exact amount with its unit: `0.5 LTC`.
    pub(crate) fn quantity(tokens: &Tokens, amount: Amount, asset: Asset) -> Self {
        Self::validated(&tokens.short_quantity(amount, asset))
    }

    /// Renders a value in a reference currency: `1,000.50 USD`.
    pub(crate) fn fiat_value(minor_units: Amount, currency: &Label) -> Self {
        let value = Self::validated(&with_commas(&minor_units.with_decimals(CENTS)));
        phrase!("{} {}", value, currency.as_str().to_ascii_uppercase())
    }

    /// Renders a time to the second: `2026-11-22 13:00:00 UTC`.
    pub(crate) fn time(time: Timestamp) -> Self {
        Self::validated(&format!("{:.19} UTC", time.to_string().replace('T', " ")))
    }

    /// Renders a token's name and contract.
    pub(crate) fn token(tokens: &Tokens, asset: Asset) -> Self {
        Self::validated(&tokens.identify(asset))
    }

    /// Joins values with a separator.
    pub(crate) fn join(
        separator: &'static str,
        values: impl IntoIterator<Item: MessageValue>,
    ) -> Self {
        let parts: Vec<_> = values.into_iter().map(|value| value.phrase().0).collect();
        Self(parts.join(separator))
    }

    /// Returns `fallback` if the phrase is empty.
    pub(crate) fn or(self, fallback: &'static str) -> Self {
        if self.is_empty() { fallback.phrase() } else { self }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn starts_with(&self, prefix: &str) -> bool {
        self.0.starts_with(prefix)
    }

    /// Renders a type whose parser accepts only printable ASCII. As defense in depth, a value with
    /// any other character is quoted.
    fn validated(value: &impl ToString) -> Self {
        let text = value.to_string();
        let is_printable = text.bytes().all(|byte| (b' '..=b'~').contains(&byte));
        if is_printable { Self(text) } else { Self::quoted(&text) }
    }
}

impl fmt::Display for Phrase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl MessageValue for Phrase {
    fn phrase(&self) -> Phrase {
        self.clone()
    }
}

/// A literal in our own source.
impl MessageValue for &'static str {
    fn phrase(&self) -> Phrase {
        Phrase((*self).to_owned())
    }
}

impl MessageValue for String {
    fn phrase(&self) -> Phrase {
        Phrase::untrusted(self)
    }
}

/// Not validated, so a compromised server can put any string here.
impl MessageValue for Txid {
    fn phrase(&self) -> Phrase {
        Phrase::untrusted(self.as_str())
    }
}

/// Not validated, like [`Txid`].
impl MessageValue for BlockHash {
    fn phrase(&self) -> Phrase {
        Phrase::untrusted(self.as_str())
    }
}

/// A label has no hidden characters, but its wording is arbitrary.
impl MessageValue for Label {
    fn phrase(&self) -> Phrase {
        Phrase::untrusted(self.as_str())
    }
}

impl MessageValue for Requirement {
    fn phrase(&self) -> Phrase {
        phrase!("{} of {}", self.approvals, self.group)
    }
}

impl MessageValue for ScreeningCheck {
    fn phrase(&self) -> Phrase {
        // The description quotes a service's name unless it is a plain word.
        Phrase::validated(&self.description())
    }
}

impl<T: MessageValue> MessageValue for &T {
    fn phrase(&self) -> Phrase {
        T::phrase(self)
    }
}

/// An optional part of a line. `None` renders as nothing.
impl<T: MessageValue> MessageValue for Option<T> {
    fn phrase(&self) -> Phrase {
        self.as_ref().map_or_default(T::phrase)
    }
}

/// Implements [`MessageValue`] for types whose `Display` output contains no free text.
macro_rules! validated {
    ($($name:ty),* $(,)?) => {
        $(impl MessageValue for $name {
            fn phrase(&self) -> Phrase {
                Phrase::validated(self)
            }
        })*
    };
}

validated! {
    u8, u16, u32, u64, usize, Amount, Timestamp, Date, Position, Head, Digest, Bytes, Uuid,
    AccountId, ClientId, DepositId, DiscrepancyId, FreezeId, KeyId, LogId, UserId, ProposalId, SignerId, SubjectId,
    SuspensionId, TlsPublicKey,
    TransferId, WalletId, Address, Asset, Network, TokenId, OutPoint, Function, EffectKind, ScreeningSubject, AttestedFact, FreezeScope,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_word_is_shown_without_quotes() {
        for (text, shown) in [
            ("exchange-1", "exchange-1"),
            ("ab12:0", "ab12:0"),
            ("", r#""""#),
            ("a, b", r#""a, b""#),
            ("O'Neil & Müller", r#""O'Neil & Müller""#),
            ("株式会社", r#""株式会社""#),
            ("Банк", r#""Банк""#),
        ] {
            assert_eq!(Phrase::untrusted(text).to_string(), shown);
        }
    }

    #[test]
    fn characters_that_could_mislead_are_escaped() {
        for (text, shown) in [
            ("a\nTo: b", r#""a\nTo: b""#),
            ("a\"; only \\", r#""a\"; only \\""#),
            ("\u{1b}[2K\r", r#""\u{1b}[2K\r""#),
            ("a\u{202e}b\u{2028}", r#""a\u{202e}b\u{2028}""#),
            ("To:   b", r#""To: \u{20} b""#),
            ("\u{5d0} 12", r#""\u{5d0} 12""#),
            ("e\u{301}\u{201d}", r#""e\u{301}\u{201d}""#),
            ("\u{441}lients", r#""\u{441}lients""#),
        ] {
            assert_eq!(Phrase::untrusted(text).to_string(), shown);
        }
    }

    #[test]
    fn a_long_string_is_cut_and_identified_by_its_hash() {
        let long = |last: &str| Phrase::untrusted(&("a".repeat(20_000) + last)).to_string();
        assert!(long("b").len() < escape::MAX_SHOWN + 100);
        assert_ne!(long("b"), long("c"));
    }
}
