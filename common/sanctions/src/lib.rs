//! Parses sanctions lists in their publishers' formats, and screens names against them.
//!
//! An unparsable detail never invalidates a whole list: the affected entry is just matched without
//! its year of birth. A truncated file, or one in an unexpected format, is rejected.
//!
//! # Example
//!
//! ```
//! use strongroom_sanctions::{Name, SanctionedNames, ListSource};
//!
//! let csv = "Report Date: 13-Feb-2026\n\
//!     Unique ID,Name 6,Name 1,D.O.B\n\
//!     RUS0042,PETROV,Ivan,dd/mm/1966\n";
//! let source = ListSource::for_list("uk").ok_or("there is no such list")?;
//! let names = SanctionedNames::from_file(&source.read(csv.as_bytes())?);
//!
//! // At least 88% similar, and born at about the same time.
//! let client = Name::new("Petrow, Ivan");
//! let similar = names.like(&client, Some(1967), false, 88);
//! assert_eq!(similar[0].id, "RUS0042");
//! assert!(names.like(&client, Some(1999), false, 88).is_empty());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Where to start
//!
//! - [`SOURCES`]: all supported lists. To add one, add a module and an element there.
//! - [`ListSource::read`]: parses a list's file.
//! - [`File`] and [`Entry`]: the parsed content.
//! - [`SanctionedNames::like`]: finds the entries that may match a name.

mod eu;
mod internal;
mod names;
mod ofac;
mod table;
#[cfg(test)]
mod tests;
mod uk;
mod un;
mod words;
mod xml;

pub use names::{Listed, Name, SanctionedNames};

use std::collections::BTreeSet;
use strongroom_chains::equivalent_addresses;
use strongroom_domain::{Address, Digest, Timestamp};

/// A supported sanctions list: its name, its download URL and its parser.
pub struct ListSource {
    /// The list's name in the policy and in the log.
    pub list: &'static str,
    /// The URL of the latest file. `None` if the institution maintains the file itself.
    pub url: Option<&'static str>,
    read: fn(&str) -> Result<File, InvalidFile>,
}

/// The supported lists: `ofac-sdn`, `un`, `eu`, `uk`, and the institution's blocklist, `internal`.
pub static SOURCES: [ListSource; 5] =
    [ofac::SOURCE, un::SOURCE, eu::SOURCE, uk::SOURCE, internal::SOURCE];

/// The parsed content of a sanctions list.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct File {
    /// The SHA-256 of the raw file.
    pub sha256: Digest,
    /// The start of the publication day in UTC. `None` for the institution's own list, or if the
    /// date can't be parsed.
    pub published: Option<Timestamp>,
    /// The listed parties or, in the institution's own list, the blocked addresses.
    pub entries: Vec<Entry>,
}

/// A sanctioned person or entity.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Entry {
    /// The publisher's ID for the entry.
    pub id: String,
    /// The primary name, followed by any aliases, in any script.
    pub names: Vec<String>,
    /// Whether the party is a natural person. `None` if its type is missing or unrecognized.
    pub is_person: Option<bool>,
    /// The possible years of birth. Empty if they are unknown.
    pub born: BTreeSet<u16>,
    /// Whether some detail couldn't be parsed. If so, the years of birth never rule out a match.
    pub is_partial: bool,
    /// The blockchain addresses, as the list spells them. The list's currency labels are ignored,
    /// because many are wrong.
    pub addresses: Vec<String>,
    /// Why the entry is listed. Only the institution's own list provides this.
    pub reason: String,
}

/// Why a file can't be used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidFile(pub String);

fn wrong<T>(reason: impl Into<String>) -> Result<T, InvalidFile> {
    Err(InvalidFile(reason.into()))
}

impl ListSource {
    /// Returns the source named `list`, if there is one.
    pub fn for_list(list: &str) -> Option<&'static Self> {
        SOURCES.iter().find(|source| source.list == list)
    }

    /// Parses a file in this list's format. Invalid UTF-8 is replaced, and marks the affected
    /// entries of a published list as [partial](Entry::is_partial).
    ///
    /// # Errors
    ///
    /// Fails if the file is truncated or in an unexpected format, or if too many entries of a
    /// published list have no name.
    pub fn read(&self, bytes: &[u8]) -> Result<File, InvalidFile> {
        let text = String::from_utf8_lossy(bytes);
        let mut file = (self.read)(text.strip_prefix('\u{feff}').unwrap_or(&text))?;
        file.sha256 = Digest::sha256(bytes);
        // The institution's own list has addresses without names.
        if self.url.is_none() {
            return Ok(file);
        }
        let total = file.entries.len();
        let nameless = file.entries.iter().filter(|entry| entry.names.is_empty()).count();
        if nameless == total {
            return wrong("it contains no names");
        }
        if are_too_many(nameless, total) {
            return wrong(format!("{nameless} of its {total} entries have no name"));
        }
        for entry in &mut file.entries {
            let is_corrupt = |text: &String| text.contains(char::REPLACEMENT_CHARACTER);
            let mut texts = entry.names.iter().chain(&entry.addresses);
            entry.is_partial |= entry.names.is_empty() || texts.any(is_corrupt);
        }
        Ok(file)
    }
}

impl File {
    fn new(published: Option<Timestamp>, entries: Vec<Entry>) -> Self {
        Self { sha256: Digest::ZERO, published, entries }
    }

    /// Returns the IDs of the entries with details that couldn't be parsed.
    pub fn partial(&self) -> Vec<&str> {
        let partial = self.entries.iter().filter(|entry| entry.is_partial);
        partial.map(|entry| entry.id.as_str()).collect()
    }

    /// Returns the listed addresses, in every encoding that pays the same key. Addresses on
    /// unsupported networks are omitted.
    pub fn addresses(&self) -> BTreeSet<Address> {
        let listed = self.entries.iter().flat_map(|entry| &entry.addresses);
        listed.flat_map(|text| equivalent_addresses(text)).collect()
    }
}

impl Entry {
    fn add_name(&mut self, name: &str) {
        if !name.is_empty() && !self.names.iter().any(|other| other == name) {
            self.names.push(name.to_owned());
        }
    }

    /// Adds the range of years found in a string such as `circa 1960`, `dd/mm/1953` or
    /// `1955 to 1960`.
    fn add_birth(&mut self, text: &str) {
        let words = text.split(|character: char| !character.is_ascii_digit());
        let numbers = words.filter_map(|word| word.parse().ok());
        let years: BTreeSet<u16> = numbers.filter(|year| (1800..2200).contains(year)).collect();
        match (years.first(), years.last()) {
            (Some(first), Some(last)) => self.born.extend(*first..=*last),
            _ => self.is_partial |= !text.trim().is_empty(),
        }
    }
}

/// Returns whether an entry type denotes a natural person, or `None` if it is unrecognized.
fn is_person(kind: &str) -> Option<bool> {
    match kind.to_ascii_lowercase().as_str() {
        "individual" | "person" | "p" => Some(true),
        "entity" | "enterprise" | "e" | "vessel" | "ship" | "aircraft" => Some(false),
        _ => None,
    }
}

/// Returns whether so many records are unusable that the file must be truncated or in a new format.
const fn are_too_many(lost: usize, total: usize) -> bool {
    lost > 1 && lost > total / 20
}

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// Returns the start of a day in UTC. The month is a number, or an English name of which only the
/// first three letters count.
fn day(year: &str, month: &str, day: &str) -> Option<Timestamp> {
    let word = month.to_ascii_lowercase();
    let named = MONTHS.iter().zip(1_u8..).find(|(name, _)| word.starts_with(*name));
    let number = named.map_or(word.clone(), |(_, number)| number.to_string());
    format!("{year:0>4}-{number:0>2}-{day:0>2}T00:00:00.000000Z").parse().ok()
}

/// Parses a publication date in year-month-day or day-month-year order, or month-day-year if
/// `is_american`. Returns `None` if the date is unparsable, and an error if it is missing.
fn published(text: &str, is_american: bool) -> Result<Option<Timestamp>, InvalidFile> {
    let parts = text.split(|letter: char| !letter.is_alphanumeric());
    Ok(match parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().as_slice() {
        [] => return wrong("it has no date"),
        [year, month, of_month] if year.len() == 4 => day(year, month, of_month),
        [month, of_month, year] if is_american => day(year, month, of_month),
        [of_month, month, year] => day(year, month, of_month),
        _ => None,
    })
}
