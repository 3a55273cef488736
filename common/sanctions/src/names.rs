//! Matches names against a sanctions list, where they are often spelled differently.
//!
//! Two names are similar if each word of the shorter one resembles a distinct word of the longer
//! one, in any order. A match is not a verdict: a human then reviews both names. The year of birth
//! and the entry's type rule out many candidates beforehand.
//!
//! Word boundaries vary between transliterations (`Abd al-Rahman`, `Abdul Rahman`, `Abdulrahman`),
//! so a [`WordRun`] of adjacent words can also match a run that is split differently. Last, the
//! [`KeyWord`]s of both names are compared, also by their sound.

use crate::{Entry, File, words};
use any_ascii::any_ascii_char;
use std::collections::{BTreeMap, BTreeSet};
use strsim::{jaro_winkler, levenshtein};
use unicode_normalization::{
    UnicodeNormalization as _,
    char::{is_combining_mark, is_public_assigned},
};

/// The tolerance for years of birth, because documents are often wrong and lists often estimate.
const MAX_YEARS_APART: u16 = 2;
/// Marks inside a word that are often omitted: apostrophes, the zero-width non-joiner used in
/// Persian, and the Arabic tatweel.
const INSIDE_WORDS: [char; 6] = ['\'', '`', '’', 'ʼ', '\u{200c}', 'ـ'];
/// The maximum number of adjacent words that are joined, as in `Abd al Rahman al`.
const MAX_RUN_WORDS: usize = 4;
/// The maximum number of matching run pairs that are combined for two names. Real names have two or
/// three; the limit bounds the work for a hostile one.
const MAX_RUN_PAIRS: usize = 8;
/// The similarity of two words that sound alike, or of a name and its nickname, in percent.
const SAME_NAME_PER_CENT: u8 = 90;

/// A name normalized for fuzzy matching: lowercased, transliterated and split into words.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Name {
    /// The ASCII transliteration.
    latin: NameWords,
    /// The name in its own script, without accents and vowel signs. `None` for the Latin script.
    original: Option<NameWords>,
    /// The words of `latin` that identify the party.
    key_words: Vec<KeyWord>,
    is_readable: bool,
}

/// A word that is neither a title nor a legal form.
#[derive(Clone, PartialEq, Eq, Debug)]
struct KeyWord {
    text: String,
    /// See [`words::identities`].
    identities: Vec<u64>,
}

impl KeyWord {
    fn is_initial(&self) -> bool {
        self.text.len() == 1 && self.text.bytes().all(|letter| letter.is_ascii_alphabetic())
    }

    fn is_like(&self, other: &Self, per_cent: u8) -> bool {
        let is_initial_of =
            |own: &Self, other: &Self| own.is_initial() && other.text.starts_with(&own.text);
        let is_same_name = || {
            self.identities.iter().any(|own| other.identities.contains(own))
                || is_initial_of(self, other)
                || is_initial_of(other, self)
        };
        (per_cent <= SAME_NAME_PER_CENT && is_same_name())
            || are_spelled_alike(&self.text, &other.text, per_cent)
    }
}

/// Returns whether two names match by their key words. One word is weak evidence, so it must be all
/// that both names have, and be spelled alike: `Gen. Ali` would match every Ali.
fn have_alike_key_words(own: &[KeyWord], other: &[KeyWord], per_cent: u8) -> bool {
    if let ([own], [other]) = (own, other) {
        return are_spelled_alike(&own.text, &other.text, per_cent);
    }
    let is_like = |own: &KeyWord, other: &KeyWord| own.is_like(other, per_cent);
    // Initials can contradict a match, but never make one.
    are_paired(own, other, &is_like) && {
        let [own, other] = [own, other]
            .map(|words| words.iter().filter(|word| !word.is_initial()).collect::<Vec<_>>());
        own.len().min(other.len()) > 1
            && are_paired(&own, &other, &|own, other| is_like(own, other))
    }
}

/// A name in one script, split into words.
#[derive(Clone, PartialEq, Eq, Debug)]
struct NameWords {
    list: Vec<String>,
    runs: Vec<WordRun>,
}

/// One or more adjacent words, joined without spaces. A run can wrap around from the last word to
/// the first, because `Rahman, Abdul` is `Abdul Rahman`.
#[derive(Clone, PartialEq, Eq, Debug)]
struct WordRun {
    /// The positions of its words in the name.
    positions: Vec<usize>,
    text: String,
    /// In characters.
    length: usize,
    /// The length of its shortest word, in characters.
    shortest_word: usize,
    /// The set of its characters, hashed to 64 bits. It rules out most runs without computing an
    /// edit distance.
    characters: u64,
}

impl WordRun {
    fn new<'a>(words: impl Iterator<Item = (usize, &'a String)>) -> Self {
        let (positions, words): (Vec<usize>, Vec<&str>) =
            words.map(|(position, word)| (position, word.as_str())).unzip();
        let text = words.concat();
        Self {
            positions,
            length: text.chars().count(),
            shortest_word: words.iter().map(|word| word.chars().count()).min().unwrap_or(0),
            characters: text.chars().fold(0, |set, letter| set | 1_u64.rotate_left(letter.into())),
            text,
        }
    }

    /// Whether the edit distance leaves `per_cent` of the longer run unchanged. Jaro-Winkler is too
    /// lenient here: it rewards a common prefix, so `abdulrahman` would match `abdul` followed by
    /// almost any word.
    fn is_like(&self, other: &Self, per_cent: u8) -> bool {
        let tolerance = usize::from(100_u8.saturating_sub(per_cent));
        let max_edits = self.length.max(other.length).saturating_mul(tolerance) / 100;
        if self.length.abs_diff(other.length) > max_edits {
            return false;
        }
        // Edits must not swallow a whole word, such as an initial.
        let max_edits =
            max_edits.min(self.shortest_word.min(other.shortest_word).saturating_sub(1));
        // An edit removes at most one character from the set, and adds at most one.
        let min_edits = (self.characters ^ other.characters).count_ones().div_ceil(2);
        usize::try_from(min_edits).is_ok_and(|min_edits| min_edits <= max_edits)
            && levenshtein(&self.text, &other.text) <= max_edits
    }
}

impl NameWords {
    fn new(text: &str) -> Self {
        let joined = text.replace(INSIDE_WORDS, "").to_lowercase();
        let parts = joined.split(|letter: char| !letter.is_alphanumeric());
        let list: Vec<_> = parts.filter(|part| !part.is_empty()).map(str::to_owned).collect();
        let mut runs = Vec::new();
        for count in 1..=list.len().min(MAX_RUN_WORDS) {
            let from = |start| list.iter().enumerate().cycle().skip(start).take(count);
            runs.extend((0..list.len()).map(from).map(WordRun::new));
        }
        Self { list, runs }
    }

    /// Returns the first and last word of a run.
    fn ends(&self, run: &WordRun) -> [Option<&String>; 2] {
        [run.positions.first(), run.positions.last()].map(|position| self.list.get(*position?))
    }

    /// Returns the words that are in none of `runs`.
    fn without<'a>(&self, runs: impl Iterator<Item = &'a WordRun>) -> Vec<String> {
        let used: BTreeSet<_> = runs.flat_map(|run| &run.positions).collect();
        let rest = self.list.iter().enumerate().filter(|(position, _)| !used.contains(position));
        rest.map(|(_, word)| word.clone()).collect()
    }

    /// Returns the pairs of runs that have nearly the same letters but different word boundaries.
    fn run_pairs<'a>(&'a self, other: &'a Self, per_cent: u8) -> Vec<[&'a WordRun; 2]> {
        let mut pairs = Vec::new();
        for own in &self.runs {
            for theirs in other.runs.iter().filter(|theirs| own.is_like(theirs, per_cent)) {
                let is_joined = own.positions.len() > 1 || theirs.positions.len() > 1;
                // If both begin or end with the same word, a shorter pair covers the rest.
                let mut ends = self.ends(own).into_iter().zip(other.ends(theirs));
                if is_joined && ends.all(|(own, theirs)| own != theirs) {
                    pairs.push([own, theirs]);
                }
            }
        }
        pairs.truncate(MAX_RUN_PAIRS);
        pairs
    }

    /// Whether the names match word by word, or once some pairs of runs count as one word each.
    fn is_like(&self, other: &Self, per_cent: u8) -> bool {
        if are_alike(&self.list, &other.list, per_cent) {
            return true;
        }
        let overlap = |left: &[&WordRun; 2], right: &[&WordRun; 2]| {
            let mut sides = left.iter().zip(right);
            sides.any(|(left, right)| left.positions.iter().any(|at| right.positions.contains(at)))
        };
        // Every set of pairs in which no word is used twice.
        let mut choices: Vec<Vec<[&WordRun; 2]>> = Vec::new();
        for pair in self.run_pairs(other, per_cent) {
            let compatible =
                choices.iter().filter(|choice| !choice.iter().any(|used| overlap(used, &pair)));
            let extended: Vec<_> =
                compatible.map(|choice| [choice.as_slice(), &[pair]].concat()).collect();
            choices.extend(extended);
            choices.push(vec![pair]);
        }
        choices.iter().any(|choice| {
            let own = self.without(choice.iter().map(|[own, _]| *own));
            let theirs = other.without(choice.iter().map(|[_, theirs]| *theirs));
            own.is_empty() || theirs.is_empty() || are_alike(&own, &theirs, per_cent)
        })
    }
}

/// Unifies letter variants that Arabic, Persian and related orthographies use for the same name.
const fn simplify(letter: char) -> char {
    match letter {
        'ی' | 'ى' | 'ے' => 'ي',
        'ک' => 'ك',
        'ة' | 'ھ' | 'ہ' => 'ه',
        other => other,
    }
}

/// Transliterates a name to ASCII. Inserts spaces between Chinese and Korean syllables, each of
/// which is transliterated with an initial capital.
fn romanize(text: &str) -> String {
    let syllable = |letter: char| {
        let ascii = any_ascii_char(letter);
        let is_syllable = !letter.is_uppercase() && ascii.starts_with(char::is_uppercase);
        [if is_syllable { " " } else { "" }, ascii]
    };
    text.chars().flat_map(syllable).collect()
}

/// Assigns a word to one of its `partners`, the similar words of the other name, by searching for
/// an augmenting path (bipartite matching): a word that already holds the partner is reassigned if
/// possible. `taken` maps each assigned partner to the candidates of the word that holds it.
fn takes_one<'a>(
    partners: &'a [usize],
    taken: &mut BTreeMap<usize, &'a [usize]>,
    tried: &mut BTreeSet<usize>,
) -> bool {
    for partner in partners {
        if tried.insert(*partner)
            && taken.get(partner).copied().is_none_or(|other| takes_one(other, taken, tried))
        {
            taken.insert(*partner, partners);
            return true;
        }
    }
    false
}

/// Returns whether each word of the shorter name resembles a distinct word of the longer one.
fn are_alike(own: &[String], other: &[String], per_cent: u8) -> bool {
    are_paired(own, other, &|own, other| are_spelled_alike(own, other, per_cent))
}

#[expect(clippy::float_arithmetic, reason = "a likeness is a fraction")]
fn are_spelled_alike(word: &str, other: &str, per_cent: u8) -> bool {
    jaro_winkler(word, other) >= f64::from(per_cent) / 100.0
}

/// Returns whether each word of the shorter list is like a distinct word of the longer one.
fn are_paired<Word>(
    short: &[Word],
    long: &[Word],
    is_like: &impl Fn(&Word, &Word) -> bool,
) -> bool {
    if short.len() > long.len() {
        return are_paired(long, short, is_like);
    }
    let partners = |word: &Word| {
        let alike = long.iter().enumerate().filter(|(_, other)| is_like(word, other));
        let places = alike.map(|(place, _)| place);
        Some(places.collect::<Vec<_>>()).filter(|places| !places.is_empty())
    };
    // Nearly all comparisons end here, at the first word that has no candidate.
    let Some(words) = short.iter().map(partners).collect::<Option<Vec<_>>>() else { return false };
    let mut taken = BTreeMap::new();
    !words.is_empty()
        && words.iter().all(|partners| takes_one(partners, &mut taken, &mut BTreeSet::new()))
}

impl Name {
    /// Normalizes a name in any script. Check [`Self::is_comparable`] before relying on the absence
    /// of a match.
    pub fn new(text: &str) -> Self {
        let lower = text.to_lowercase();
        let letters = || lower.nfkd().filter(|letter| !is_combining_mark(*letter)).map(simplify);
        // All letters before the Greek ones are Latin.
        let is_latin = |letter: char| letter < '\u{370}' || !letter.is_alphabetic();
        let is_known = |letter| is_public_assigned(letter) && letter != char::REPLACEMENT_CHARACTER;
        let latin = NameWords::new(&romanize(text));
        let key_words = words::without_fillers(&latin.list).into_iter();
        Self {
            key_words: key_words
                .map(|text| KeyWord { identities: words::identities(&text), text })
                .collect(),
            latin,
            original: (!letters().all(is_latin))
                .then(|| NameWords::new(&letters().collect::<String>())),
            is_readable: text.chars().any(char::is_alphabetic) && text.chars().all(is_known),
        }
    }

    /// Returns whether the name contains letters, and no unassigned or replacement characters.
    pub fn is_readable(&self) -> bool {
        self.is_readable
    }

    /// Returns whether the name is readable and entirely in the Latin script. Lists give every name
    /// in Latin script, but only some in other scripts too.
    pub fn is_latin(&self) -> bool {
        self.is_readable && self.original.is_none()
    }

    /// Returns whether the name can be screened against every entry. It must be in the Latin
    /// script, and must not be just one word plus initials.
    pub fn is_comparable(&self) -> bool {
        let whole_words = self.latin.list.iter().filter(|word| word.len() > 1).count();
        self.is_latin() && whole_words >= self.latin.list.len().clamp(1, 2)
    }

    /// Returns whether each word of the shorter name is at least `per_cent` similar to a word of
    /// the other. If neither name is in the Latin script, they are compared in their own, because
    /// transliterated Arabic and Hebrew lack most vowels.
    pub fn is_like(&self, other: &Self, per_cent: u8) -> bool {
        match (&self.original, &other.original) {
            (Some(own), Some(other)) => own.is_like(other, per_cent),
            _ => {
                self.latin.is_like(&other.latin, per_cent)
                    || have_alike_key_words(&self.key_words, &other.key_words, per_cent)
            }
        }
    }
}

/// All names and aliases on a sanctions list, normalized for screening.
#[derive(Clone, Default, Debug)]
pub struct SanctionedNames(Vec<Listed>);

/// One name of an entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Listed {
    /// The publisher's ID for the entry.
    pub id: String,
    /// The name as the list spells it.
    pub text: String,
    name: Name,
    is_alias: bool,
    is_person: Option<bool>,
    born: BTreeSet<u16>,
}

impl Listed {
    /// Returns whether the entry could refer to this party, judging by everything except the
    /// spelling of the names.
    fn can_be(&self, name: &Name, born: Option<u16>, is_company: bool) -> bool {
        let words = &name.latin.list;
        // A single listed word is weak evidence for a longer name, unless it is that whole name
        // without spaces.
        let is_one_word = matches!(self.name.latin.list.as_slice(), [word] if words.len() > 1 && *word != words.concat());
        let is_near =
            |year: u16| self.born.iter().any(|possible| possible.abs_diff(year) <= MAX_YEARS_APART);
        match self.is_person {
            is_person if is_company => is_person != Some(true),
            // A party without a year of birth may be a company that isn't marked as one.
            Some(false) => born.is_none() && !is_one_word,
            // An alias such as `Nico` resembles thousands of names, so it only counts with the
            // exact year of birth.
            _ if self.is_alias && is_one_word => born.is_some_and(|year| self.born.contains(&year)),
            _ => self.born.is_empty() || born.is_none_or(is_near),
        }
    }
}

impl SanctionedNames {
    /// Normalizes the names in `file`. Partial entries lose their years of birth, so that they
    /// match by name alone.
    pub fn from_file(file: &File) -> Self {
        let listed = |entry: &Entry| {
            let born = if entry.is_partial { BTreeSet::new() } else { entry.born.clone() };
            let name = |(place, text): (usize, &String)| Listed {
                id: entry.id.clone(),
                text: text.clone(),
                name: Name::new(text),
                is_alias: place > 0,
                is_person: entry.is_person,
                born: born.clone(),
            };
            entry.names.iter().enumerate().map(name).collect::<Vec<_>>()
        };
        Self(file.entries.iter().flat_map(listed).collect())
    }

    /// Returns the potential matches for `name`, which a human must review.
    ///
    /// `min_per_cent` is the policy's similarity threshold. Years of birth are only compared if
    /// both sides have one.
    pub fn like(
        &self,
        name: &Name,
        born: Option<u16>,
        is_company: bool,
        min_per_cent: u8,
    ) -> Vec<&Listed> {
        let can_be = |listed: &&Listed| listed.can_be(name, born, is_company);
        let is_like = |listed: &&Listed| listed.name.is_like(name, min_per_cent);
        self.0.iter().filter(can_be).filter(is_like).collect()
    }
}
