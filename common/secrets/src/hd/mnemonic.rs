//! BIP 39 mnemonics, which encode secret bytes as English words with a checksum. Errors never
//! reveal which word would be correct.

use bip39::{Error, Language, Mnemonic};
use thiserror::Error as Failure;
use zeroize::Zeroizing;

use crate::{Secret, SecretText};

const MAX_WORDS: usize = 24;

/// Why a mnemonic is invalid. Contains positions, never words.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Failure)]
pub enum SeedPhraseError {
    /// The mnemonic has this number of words, which BIP 39 doesn't allow.
    #[error("there are {0} words: expected 12, 15, 18, 21 or 24")]
    Count(usize),
    /// The word at this 1-based position is not on the English wordlist.
    #[error("word {0} is not on BIP 39's English list")]
    Unknown(usize),
    /// All words are on the list, but at least one is wrong.
    #[error("the checksum is wrong: at least one word is not the one that was written down")]
    Checksum,
    /// The entropy has this length in bytes, which BIP 39 doesn't allow.
    #[error("{0} bytes can't be written as words: expected 16, 20, 24, 28 or 32 bytes")]
    Entropy(usize),
}

/// Encodes the first 44 bits of a hash as four BIP 39 words, so that users can compare it over the
/// phone.
pub fn check_words(hash: &[u8; 32]) -> String {
    let bits = hash.iter().take(6).fold(0_u64, |bits, byte| (bits << 8) | u64::from(*byte));
    let list = Language::English.word_list();
    let word = |shift: u32| {
        let number = usize::try_from((bits >> shift) & 0x7ff).unwrap_or_default();
        list.get(number).copied().unwrap_or_default()
    };
    // The first 44 of these 48 bits, in four groups of 11.
    [37, 26, 15, 4].map(word).join(" ")
}

/// An English BIP 39 mnemonic with a valid checksum.
pub struct SeedPhrase(Mnemonic);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    SeedPhrase: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl SeedPhrase {
    /// Encodes `entropy` as a mnemonic. Fails unless it is 16, 20, 24, 28 or 32 bytes long.
    pub fn from_entropy(entropy: &Secret) -> Result<Self, SeedPhraseError> {
        Mnemonic::from_entropy(entropy.expose())
            .map(Self)
            .map_err(|_size| SeedPhraseError::Entropy(entropy.len()))
    }

    /// Parses a mnemonic and verifies its checksum, ignoring case and extra whitespace.
    pub fn parse(text: &SecretText) -> Result<Self, SeedPhraseError> {
        let text = normalized(text);
        Mnemonic::parse_in_normalized(Language::English, &text).map(Self).map_err(explain)
    }

    /// Returns the entropy that the words encode, without the checksum.
    pub fn entropy(&self) -> Secret {
        Secret::new(self.0.to_entropy())
    }

    /// Derives the 64-byte BIP 39 seed: PBKDF2 with 2048 rounds of HMAC-SHA512 over the words and
    /// passphrase.
    pub fn seed(&self, passphrase: &SecretText) -> Secret {
        Secret::new(Zeroizing::new(self.0.to_seed(passphrase.expose())).to_vec())
    }

    /// Returns the words, separated by single spaces.
    pub fn to_text(&self) -> SecretText {
        // No word has more than 8 letters, so the string never grows and leaves no copy behind.
        let mut text = String::with_capacity(MAX_WORDS * 9);
        for word in self.0.words() {
            if !text.is_empty() {
                text.push(' ');
            }
            text.push_str(word);
        }
        SecretText::new(text)
    }

    /// Returns the 1-based position of a single wrong word: one whose replacement gives a valid
    /// checksum and entropy that `fits` accepts. Returns `None` if more than one word is wrong.
    pub fn wrong_word(text: &SecretText, fits: impl Fn(&Secret) -> bool) -> Option<usize> {
        let text = normalized(text);
        let words: Vec<&str> = text.split(' ').collect();
        let fits_with = |index: usize, replacement: &str| {
            let tried = words
                .iter()
                .enumerate()
                .map(|(at, word)| if at == index { replacement } else { *word });
            let tried = Zeroizing::new(tried.collect::<Vec<_>>().join(" "));
            let mnemonic = Mnemonic::parse_in_normalized(Language::English, &tried);
            mnemonic.is_ok_and(|mnemonic| fits(&Self(mnemonic).entropy()))
        };
        let list = Language::English.word_list();
        let index = (0..words.len().min(MAX_WORDS))
            .find(|index| list.iter().any(|word| fits_with(*index, word)))?;
        index.checked_add(1)
    }
}

fn normalized(text: &SecretText) -> Zeroizing<String> {
    let mut normalized = Zeroizing::new(String::with_capacity(text.expose().len()));
    for word in text.expose().split_whitespace() {
        if !normalized.is_empty() {
            normalized.push(' ');
        }
        normalized.extend(word.chars().map(|letter| letter.to_ascii_lowercase()));
    }
    normalized
}

fn explain(error: Error) -> SeedPhraseError {
    match error {
        Error::BadWordCount(count) => SeedPhraseError::Count(count),
        Error::UnknownWord(place) => SeedPhraseError::Unknown(place.saturating_add(1)),
        Error::InvalidChecksum | Error::AmbiguousLanguages(_) => SeedPhraseError::Checksum,
        Error::BadEntropyBitCount(bits) => SeedPhraseError::Entropy(bits / 8),
    }
}
