//! How a human refers to a wallet, client or other entity on a command line.

use crate::{TextError, is_hidden};
use std::{fmt, str::FromStr};

/// The number of trailing characters by which an ID is abbreviated. The start of a UUIDv7 is a
/// timestamp, so only its end is distinctive.
const SUFFIX_LENGTH: usize = 8;
/// The most candidates that [`LookupError::Ambiguous`] lists.
const MAX_LISTED: usize = 5;

/// An entity's ID, at least the last eight characters of that ID, or the entity's label.
///
/// A reference that fits several entities is an error, and no kind of match takes precedence.
/// Otherwise anyone who may set a label could capture the commands meant for another entity.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IdOrLabel(String);

/// Why an [`IdOrLabel`] doesn't identify exactly one entity.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum LookupError {
    /// No entity matches.
    #[error("no {kind} matches \"{reference}\"")]
    NotFound {
        /// The kind of entity, such as `wallet`.
        kind: &'static str,
        /// What the user typed.
        reference: IdOrLabel,
    },
    /// Several entities match.
    #[error("\"{reference}\" matches more than one {kind}. Use an ID: {}", ids.join(", "))]
    Ambiguous {
        /// The kind of entity, such as `wallet`.
        kind: &'static str,
        /// What the user typed.
        reference: IdOrLabel,
        /// The IDs of the first matches.
        ids: Vec<String>,
    },
}

impl IdOrLabel {
    /// Abbreviates an ID to an ellipsis and its last eight characters, such as `…dc78800d`.
    pub fn abbreviate(id: impl fmt::Display) -> String {
        let id: Vec<char> = id.to_string().chars().collect();
        let suffix = id.iter().skip(id.len().saturating_sub(SUFFIX_LENGTH));
        std::iter::once(&'…').chain(suffix).collect()
    }

    /// Returns the reference as it was typed.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the ID if the reference is a complete one, which needs no lookup.
    pub fn as_id<I: FromStr>(&self) -> Option<I> {
        self.0.parse().ok()
    }

    /// Returns the reference without a leading ellipsis, if it can be the end of an ID.
    pub fn as_suffix(&self) -> Option<&str> {
        let suffix = self.0.trim_start_matches(['…', '.']);
        let is_hex = suffix.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        (is_hex && suffix.len() >= SUFFIX_LENGTH).then_some(suffix)
    }

    /// Returns the ID of the one candidate that the reference matches, ignoring case. A candidate
    /// is an ID with a label, and may occur once for each of its labels. `kind` is for errors.
    ///
    /// A complete ID is returned as it is, whether or not it is among the candidates.
    pub fn resolve<I, L>(
        &self,
        kind: &'static str,
        candidates: impl IntoIterator<Item = (I, Option<L>)>,
    ) -> Result<I, LookupError>
    where
        I: FromStr + fmt::Display + Ord,
        L: fmt::Display,
    {
        if let Some(id) = self.as_id() {
            return Ok(id);
        }
        let label = self.0.to_lowercase();
        let suffix = self.as_suffix().map(str::to_ascii_lowercase);
        let matching = candidates.into_iter().filter(|(id, known_as)| {
            suffix.as_ref().is_some_and(|suffix| id.to_string().ends_with(suffix))
                || known_as.as_ref().is_some_and(|name| name.to_string().to_lowercase() == label)
        });
        let mut ids: std::collections::BTreeSet<I> = matching.map(|(id, _)| id).collect();
        if ids.len() > 1 {
            let ids = ids.iter().take(MAX_LISTED).map(ToString::to_string).collect();
            return Err(LookupError::Ambiguous { kind, reference: self.clone(), ids });
        }
        ids.pop_first().ok_or_else(|| LookupError::NotFound { kind, reference: self.clone() })
    }
}

impl FromStr for IdOrLabel {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        if text.trim().is_empty() || text.chars().any(is_hidden) {
            return Err(TextError("expected a label, an ID or its last 8 characters".to_owned()));
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for IdOrLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

crate::as_text!(IdOrLabel);

#[cfg(test)]
mod tests {
    use super::{IdOrLabel, LookupError};
    use crate::WalletId;

    const HOT: &str = "0193a5b0-0000-7000-8000-0000dc78800d";
    const COLD: &str = "0193a5b0-0000-7000-8000-0000c341d03f";

    fn resolve(reference: &str, cold_label: &str) -> Result<String, LookupError> {
        let wallets = [(HOT, "Hot BTC"), (HOT, "hot btc"), (COLD, cold_label)];
        let wallets = wallets.map(|(id, label)| (id.parse::<WalletId>().unwrap(), Some(label)));
        let id = reference.parse::<IdOrLabel>().unwrap().resolve("wallet", wallets)?;
        Ok(id.to_string())
    }

    #[test]
    fn a_label_a_suffix_and_an_id_name_the_same_entity() {
        let abbreviated = IdOrLabel::abbreviate(HOT);
        for reference in ["Hot BTC", "HOT btc", "dc78800d", "DC78800D", &abbreviated, HOT] {
            assert_eq!(resolve(reference, "Cold").as_deref(), Ok(HOT), "{reference}");
        }
        for reference in ["Hot", "c78800d", "0193a5b0"] {
            assert!(matches!(resolve(reference, "Cold"), Err(LookupError::NotFound { .. })));
        }
    }

    #[test]
    fn a_label_cannot_capture_a_reference_to_another_entity() {
        for reference in ["hot btc", "dc78800d"] {
            assert!(matches!(resolve(reference, reference), Err(LookupError::Ambiguous { .. })));
        }
        assert_eq!(resolve(HOT, HOT).as_deref(), Ok(HOT));
    }
}
