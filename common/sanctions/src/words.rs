//! What the name matcher knows about single words in Latin letters: which spellings sound alike,
//! which nicknames stand for which names, and which words say nothing about who is meant.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

/// How transliterations spell each sound, longest first, with its possible readings. `a` is any
/// vowel, `S` is /ʃ/ or /tʃ/, `J` is /ʒ/ or /dʒ/, and `C` is /ts/.
const SPELLINGS: &[(&str, &[&str])] = &[
    ("shch", &["S"]),
    ("tsch", &["S"]),
    ("sch", &["S"]),
    ("tch", &["S"]),
    ("dzh", &["J"]),
    ("sh", &["S"]),
    ("ch", &["S", "h"]),
    ("kh", &["h"]),
    ("zh", &["J"]),
    ("dj", &["J"]),
    ("gh", &["k", "g"]),
    ("ph", &["f"]),
    ("ff", &["f", "v"]),
    ("th", &["t", "s"]),
    ("ts", &["C"]),
    ("tz", &["C"]),
    ("gg", &["g", "J"]),
    ("jj", &["J"]),
    ("c", &["k", "C"]),
    ("g", &["g", "J", "h"]),
    ("j", &["J", "a"]),
    ("q", &["k"]),
    ("w", &["v"]),
    ("x", &["ks"]),
];
/// Bounds the work for a word with many ambiguous letters.
const MAX_READINGS: usize = 12;
/// A shorter word would sound like too many others.
const MIN_LETTERS: usize = 4;

/// English and Russian given names, each with the nicknames that don't resemble it.
const NICKNAMES: &[&str] = &[
    "aleksandr alexander alexandra sasha sandy",
    "andrew andy drew",
    "anthony antonio tony",
    "charles charlie chuck",
    "christopher chris kit",
    "dmitriy dmitry dmitri dima",
    "edward ed eddie ted ned",
    "elizabeth liz beth betty",
    "henry hank harry",
    "james jim jimmy",
    "john jack johnny",
    "joseph joe joey",
    "katherine catherine ekaterina kate kathy katya",
    "margaret maggie meg peggy",
    "michael mikhail mike mick misha",
    "nicholas nikolai nick kolya",
    "richard dick rick",
    "robert bob bobby rob",
    "thomas tom tommy",
    "vladimir vova volodya",
    "william bill billy will",
];

/// Titles, articles, conjunctions and legal forms, as the words that [`Name`](crate::Name) splits
/// them into. A phrase precedes any word that it begins with.
const FILLERS: &str = "mr,mrs,ms,miss,dr,prof,sir,gen,col,capt,lt,maj,haji,hajji,the,and,\
    limited liability company,l l c,llc,llp,ooo,ltd,limited,plc,\
    open joint stock company,closed joint stock company,public joint stock company,\
    joint stock company,jsc,ojsc,cjsc,pjsc,ao,oao,zao,pao,\
    gesellschaft mit beschrankter haftung,gmbh,aktiengesellschaft,ag,kg,\
    sociedad anonima,societe anonyme,s a,sa,sarl,srl,b v,bv,nv,\
    inc,incorporated,corp,corporation,co,company,\
    free zone establishment,free zone company,fze,fzc,fzco,pte,pvt,sdn bhd";

/// Returns hashes of the ways to pronounce a word, and of the name whose nickname it is. Two words
/// that share one are spellings of the same name.
pub(crate) fn identities(word: &str) -> Vec<u64> {
    let names = NICKNAMES.iter().filter(|names| names.split(' ').any(|name| name == word));
    let readings = if has_distinct_sound(word) { readings(word) } else { vec![] };
    let hash = |text: &str| {
        let mut hasher = DefaultHasher::new();
        text.hash(&mut hasher);
        hasher.finish()
    };
    readings.iter().map(String::as_str).chain(names.copied()).map(hash).collect()
}

/// Returns `false` for short words and for Chinese syllables such as `Zhang` and `Jiang`, which mostly
/// differ in their vowels.
fn has_distinct_sound(word: &str) -> bool {
    let is_vowel = |letter| "aeiouy".contains(letter);
    let after_onset = word.trim_start_matches(|letter| !is_vowel(letter));
    let coda = after_onset.trim_start_matches(is_vowel);
    word.len() >= MIN_LETTERS && word.is_ascii() && !["", "n", "ng"].contains(&coda)
}

/// Spells out a word's sounds, without doubled ones.
fn readings(word: &str) -> Vec<String> {
    // French adds these vowels, and English one to `Aleksandr`.
    let word = word.strip_suffix("che").map_or(word.to_owned(), |stem| format!("{stem}ch"));
    let word = word.strip_suffix("der").map_or(word.clone(), |stem| format!("{stem}dr"));
    let (mut rest, mut readings) = (word.as_str(), vec![String::new()]);
    while let Some((letter, after)) = rest.split_at_checked(1) {
        let plain = [if "aeiouy".contains(letter) { "a" } else { letter }];
        let spelled =
            SPELLINGS.iter().find_map(|(text, sounds)| Some((rest.strip_prefix(text)?, *sounds)));
        let sounds;
        (rest, sounds) = spelled.unwrap_or((after, &plain));
        let extend = |reading: &String, sound: &str| {
            if reading.ends_with(sound) { reading.clone() } else { format!("{reading}{sound}") }
        };
        let longer =
            readings.iter().flat_map(|reading| sounds.iter().map(|sound| extend(reading, sound)));
        readings = longer.take(MAX_READINGS).collect();
    }
    readings
}

/// Returns a name's words without its titles, articles, conjunctions and legal forms.
pub(crate) fn without_fillers(mut words: &[String]) -> Vec<String> {
    let mut rest = Vec::new();
    while let Some((word, after)) = words.split_first() {
        // At the start, `S.A.` stands for a name.
        let may_be_filler = word.len() > 1 || !rest.is_empty();
        let after_filler = FILLERS.split(',').filter(|_| may_be_filler).find_map(|filler| {
            filler.split(' ').try_fold(words, |words, part| {
                words.split_first().filter(|(word, _)| *word == part).map(|(_, after)| after)
            })
        });
        rest.extend(after_filler.is_none().then(|| word.clone()));
        words = after_filler.unwrap_or(after);
    }
    rest
}
