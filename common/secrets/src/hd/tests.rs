//! Checks the published vectors of BIP 39 and SLIP-10 (`tests/vectors/SOURCES.md`).

use super::{SeedPhrase, SeedPhraseError, check_words, ed25519_key};
use crate::{Secret, SecretText};
use std::fmt::Write;

fn bytes(hex: &str) -> Secret {
    Secret::new(hex::decode(hex).unwrap())
}

fn text(words: &str) -> SecretText {
    SecretText::new(words.to_owned())
}

/// Parses a path such as `m/0'/1'`.
fn numbers(path: &str) -> Vec<u32> {
    path.split('/').skip(1).map(|step| step.strip_suffix('\'').unwrap().parse().unwrap()).collect()
}

#[test]
fn check_words_say_how_a_hash_begins() {
    assert_eq!(check_words(&[0; 32]), "abandon abandon abandon abandon");
    assert_eq!(check_words(&[0xff; 32]), "zoo zoo zoo zoo");
    let mut other = [0; 32];
    other[1] = 0b0010_0000;
    assert_eq!(check_words(&other), "ability abandon abandon abandon");
}

#[test]
fn keys_derived_from_a_seed_match_slip_10() {
    let rows = include_str!("../../tests/vectors/slip10.txt");
    let mut count = 0;
    for row in rows.lines() {
        let [seed, path, private] = row.split(' ').collect::<Vec<_>>().try_into().unwrap();
        let key = ed25519_key(&bytes(seed), &numbers(path)).unwrap();
        assert_eq!(hex::encode(key.expose()), private, "{row}");
        count += 1;
    }
    assert_eq!(count, 11);
}

#[test]
fn words_and_seeds_match_bip_39() {
    let rows = include_str!("../../tests/vectors/bip39-english.txt");
    let mut count = 0;
    for row in rows.lines() {
        let [entropy, words, seed] = row.split('|').collect::<Vec<_>>().try_into().unwrap();
        let made = SeedPhrase::from_entropy(&bytes(entropy)).unwrap();
        assert_eq!(made.to_text().expose(), words);
        let read = SeedPhrase::parse(&text(words)).unwrap();
        assert_eq!(hex::encode(read.entropy().expose()), entropy);
        assert_eq!(hex::encode(read.seed(&text("TREZOR")).expose()), seed);
        count += 1;
    }
    assert_eq!(count, 24);
}

#[test]
fn words_are_read_in_any_case_and_spacing() {
    let mut shouted = String::new();
    for _ in 0..11 {
        write!(shouted, "\tAbandon \n ").unwrap();
    }
    shouted.push_str(" ABOUT ");
    assert_eq!(SeedPhrase::parse(&text(&shouted)).unwrap().entropy().expose(), [0; 16]);
}

#[test]
fn a_word_that_is_wrong_missing_or_unknown_is_refused() {
    let abandon = |count| vec!["abandon"; count].join(" ");
    assert_eq!(SeedPhrase::parse(&text(&abandon(12))).err(), Some(SeedPhraseError::Checksum));
    assert_eq!(SeedPhrase::parse(&text(&abandon(11))).err(), Some(SeedPhraseError::Count(11)));
    let unknown = format!("{} abundon {}", abandon(4), abandon(7));
    assert_eq!(SeedPhrase::parse(&text(&unknown)).err(), Some(SeedPhraseError::Unknown(5)));
    assert_eq!(
        SeedPhrase::from_entropy(&Secret::new(vec![0; 31])).err(),
        Some(SeedPhraseError::Entropy(31))
    );
}

#[test]
fn a_single_wrong_word_is_found() {
    let right = SeedPhrase::from_entropy(&Secret::new(vec![7; 32])).unwrap().to_text();
    let fits = |entropy: &Secret| entropy.expose() == [7; 32];
    for place in [0, 11, 23] {
        let mut words: Vec<&str> = right.expose().split(' ').collect();
        words[place] = if words[place] == "zoo" { "zone" } else { "zoo" };
        assert_eq!(SeedPhrase::wrong_word(&text(&words.join(" ")), fits), Some(place + 1));
        // An unknown word is found too, but two wrong words aren't.
        words[place] = "abundon";
        assert_eq!(SeedPhrase::wrong_word(&text(&words.join(" ")), fits), Some(place + 1));
        words[(place + 3) % 24] = "abundon";
        assert_eq!(SeedPhrase::wrong_word(&text(&words.join(" ")), fits), None);
    }
}

#[test]
fn a_wrong_word_is_found_in_words_of_every_length() {
    for bytes in [16, 20, 24, 28, 32] {
        let secret = vec![0xa7; bytes];
        let right = SeedPhrase::from_entropy(&Secret::new(secret.clone())).unwrap().to_text();
        let mut words: Vec<&str> = right.expose().split(' ').collect();
        words[5] = "abundon";
        let fits = |entropy: &Secret| entropy.expose() == secret;
        assert_eq!(SeedPhrase::wrong_word(&text(&words.join(" ")), fits), Some(6), "{bytes}");
    }
    assert_eq!(SeedPhrase::wrong_word(&text("abandon"), |_| true), None);
}
