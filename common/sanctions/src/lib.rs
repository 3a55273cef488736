//! Reads sanctions lists as their publishers offer them, and compares names with them. A detail
//! that can't be read costs one entry its year of birth, never the list. A file that was cut, or
//! that has another format, is refused.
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
//! // Alike by 88 per cent, and born at about the same time.
//! let client = Name::new("Petrow, Ivan");
//! let similar = names.like(&client, Some(1967), false, 88);
//! assert_eq!(similar[0].id, "RUS0042");
//! assert!(names.like(&client, Some(1999), false, 88).is_empty());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Where to start
//!
//! - [`SOURCES`]: all lists. Each is one file here, and one line there.
//! - [`ListSource::read`]: reads a list's file.
//! - [`File`] and [`Entry`]: what it says.
//! - [`SanctionedNames::like`]: finds the entries that may match a name.

mod eu;
mod names;
mod ofac;
mod own;
mod table;
#[cfg(test)]
mod tests;
mod uk;
mod un;
mod xml;

pub use names::{Listed, Name, SanctionedNames};

use std::collections::BTreeSet;
use strongroom_chains::equivalent_addresses;
use strongroom_domain::{Address, Digest, Timestamp};

/// A list's name, the address of its newest file, and the function that reads it.
pub struct ListSource {
    /// The list's name in the policy and in the log.
    pub list: &'static str,
    /// The address of the newest file. `None` if the institution writes the file itself.
    pub url: Option<&'static str>,
    read: fn(&str) -> Result<File, InvalidFile>,
}

pub static SOURCES: [ListSource; 5] =
    [ofac::SOURCE, un::SOURCE, eu::SOURCE, uk::SOURCE, own::SOURCE];

/// The content of a list's file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct File {
    pub sha256: Digest,
    /// `None` if the institution wrote it, or if its date can't be parsed.
    pub published: Option<Timestamp>,
    pub entries: Vec<Entry>,
}

/// A person or entity that a list names.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Entry {
    /// The list's own id for it.
    pub id: String,
    /// In any script. The first is the usual one.
    pub names: Vec<String>,
    /// `None` if the list doesn't say it, or in an unknown word.
    pub is_person: Option<bool>,
    /// The possible years of birth. Empty if they are unknown.
    pub born: BTreeSet<u16>,
    /// Whether a detail can't be read. The years of birth then rule out no match.
    pub is_partial: bool,
    /// The addresses as the list spells them. Its labels are ignored, because many are wrong.
    pub addresses: Vec<String>,
    /// Why it is listed. Only the institution's own list says so.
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
    /// The source of a list with this name.
    pub fn for_list(list: &str) -> Option<&'static Self> {
        SOURCES.iter().find(|source| source.list == list)
    }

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

    /// The ids of entries with details that can't be parsed.
    pub fn partial(&self) -> Vec<&str> {
        let partial = self.entries.iter().filter(|entry| entry.is_partial);
        partial.map(|entry| entry.id.as_str()).collect()
    }

    /// The addresses that it names, in every form in which the same key can be paid. Those of networks
    /// that Strongroom doesn't serve are left out.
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

    /// Adds the years in a text such as `circa 1960`, `dd/mm/1953` or `1955 to 1960`, and all between them.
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

/// Whether a list's word for the kind of an entry means a person. `None` if the word is unknown.
fn is_person(kind: &str) -> Option<bool> {
    match kind.to_ascii_lowercase().as_str() {
        "individual" | "person" | "p" => Some(true),
        "entity" | "enterprise" | "e" | "vessel" | "ship" | "aircraft" => Some(false),
        _ => None,
    }
}

/// Whether so many parts are lost that the file was cut, or that its format has changed.
const fn are_too_many(lost: usize, total: usize) -> bool {
    lost > 1 && lost > total / 20
}

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// The beginning of a day. The month is a number or a word, of which the first three letters count.
fn day(year: &str, month: &str, day: &str) -> Option<Timestamp> {
    let word = month.to_ascii_lowercase();
    let named = MONTHS.iter().zip(1_u8..).find(|(name, _)| word.starts_with(*name));
    let number = named.map_or(word.clone(), |(_, number)| number.to_string());
    format!("{year:0>4}-{number:0>2}-{day:0>2}T00:00:00.000000Z").parse().ok()
}

/// Reads when a file was published, as year, month and day or the other way round. `None` if the
/// day can't be determined. A file without any date is refused. In an American date the month comes
/// before the day.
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
