//! The interactive ceremony that creates or restores an air-gapped signer's BIP 39 mnemonic.
//!
//! The signer's custodians stamp a new mnemonic into a steel backup plate, and type it back from
//! there before the signer is created. The same mnemonic later recreates the same signer on another
//! host.

use std::io;

use sha2::{Digest, Sha256};
use strongroom_secrets::{
    Secret, SecretText,
    hd::{SeedPhrase, SeedPhraseError},
};
use thiserror::Error;
use zeroize::Zeroizing;

use super::screen::Screen;

/// The entropy of a 24-word mnemonic (BIP 39).
const ENTROPY_BYTES: usize = 32;
/// Each die roll has 2.58 bits of entropy, so 99 rolls have about 256.
const ROLLS: usize = 99;

/// Where an air-gapped signer's mnemonic comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SeedSource {
    /// The host's random number generator.
    Host,
    /// The host's random number generator mixed with die rolls. The mnemonic is unpredictable if
    /// either source is.
    Dice,
    /// An existing signer's mnemonic, which the custodians type in from its steel backup.
    Steel,
}

/// The reason why the mnemonic ceremony failed.
#[derive(Debug, Error)]
pub enum SeedError {
    /// The entropy could not be encoded as a mnemonic.
    #[error(transparent)]
    Mnemonic(#[from] SeedPhraseError),
    /// Terminal I/O failed, or the input ended.
    #[error("can't read from or write to the terminal: {0}")]
    Console(#[from] io::Error),
}

/// Obtains the mnemonic from `source`. A new one is returned only after the custodians have typed
/// it back correctly.
pub fn mnemonic(source: SeedSource, screen: &mut Screen<'_>) -> Result<SeedPhrase, SeedError> {
    let entropy = match source {
        SeedSource::Host => Secret::random(ENTROPY_BYTES),
        SeedSource::Dice => entropy_with_dice(screen)?,
        SeedSource::Steel => return prompt_mnemonic(screen),
    };
    let mnemonic = SeedPhrase::from_entropy(&entropy)?;
    loop {
        show_mnemonic(&mnemonic, screen)?;
        if prompt_mnemonic(screen)?.entropy() == entropy {
            return Ok(mnemonic);
        }
        screen.print_line("These are other words. Compare the steel with the screen.")?;
    }
}

/// Shows the host's random bytes in hex, prompts for die rolls, and returns the SHA-256 of the two
/// strings concatenated. Custodians can thus verify with `sha256sum` that the host used both. The
/// host reveals its part first, so that it can't choose it to fit the rolls.
fn entropy_with_dice(screen: &mut Screen<'_>) -> Result<Secret, SeedError> {
    let host_part = SecretText::new(hex::encode(Secret::random(ENTROPY_BYTES).expose()));
    screen.print_line(&format!("Write down the host's part first:\n{}", host_part.expose()))?;
    loop {
        let line =
            screen.prompt(&format!("Now roll a die {ROLLS} times, and type the numbers:"))?;
        // Allocate up front, because reallocating would leave a copy in memory.
        let mut both_parts = Zeroizing::new(String::with_capacity(2 * ENTROPY_BYTES + line.len()));
        both_parts.push_str(host_part.expose());
        line.split_whitespace().for_each(|rolls| both_parts.push_str(rolls));
        let rolls = both_parts.strip_prefix(host_part.expose()).unwrap_or_default();
        if rolls.len() == ROLLS && rolls.bytes().all(|roll| (b'1'..=b'6').contains(&roll)) {
            let entropy = Secret::new(Sha256::digest(both_parts.as_bytes()).to_vec());
            let sha256 = SecretText::new(hex::encode(entropy.expose()));
            screen.print_line(&format!(
                "SHA-256 of both, which the words stand for:\n{}",
                sha256.expose()
            ))?;
            return Ok(entropy);
        }
        screen.print_line(&format!("These are not {ROLLS} numbers from 1 to 6."))?;
    }
}

/// Shows the mnemonic, and clears the screen once it is stamped, so that the custodians must type
/// it back from the steel.
fn show_mnemonic(mnemonic: &SeedPhrase, screen: &mut Screen<'_>) -> Result<(), SeedError> {
    screen.print_line("\nStamp these words into steel, in this order:\n")?;
    for (number, word) in (1..).zip(mnemonic.to_text().expose().split(' ')) {
        screen.print_line(&format!("{number:>3}  {word}"))?;
    }
    screen.prompt("\nPress Enter when all of them are there.")?;
    screen.wipe()?;
    Ok(())
}

/// Prompts until the custodians type a mnemonic with a valid checksum.
fn prompt_mnemonic(screen: &mut Screen<'_>) -> Result<SeedPhrase, SeedError> {
    loop {
        let line = screen.prompt("Type all words from the steel, with spaces between them:")?;
        match SeedPhrase::parse(&SecretText::new(line.to_string())) {
            Ok(mnemonic) => return Ok(mnemonic),
            Err(error) => screen.print_line(&error.to_string())?,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the mnemonic and everything that was printed.
    fn mnemonic_from(source: SeedSource, typed: &str) -> (Result<SeedPhrase, SeedError>, String) {
        let mut input = typed.as_bytes();
        let mut out = Vec::new();
        let mnemonic = mnemonic(source, &mut Screen::new(&mut input, &mut out));
        (mnemonic, String::from_utf8(out).unwrap())
    }

    fn phrase(byte: u8) -> String {
        SeedPhrase::from_entropy(&Secret::new(vec![byte; ENTROPY_BYTES]))
            .unwrap()
            .to_text()
            .expose()
            .to_owned()
    }

    #[test]
    fn a_signer_is_not_created_before_its_words_were_typed_back() {
        let (mnemonic, screen) = mnemonic_from(SeedSource::Host, &format!("\n{}\n", phrase(1)));
        assert!(matches!(mnemonic, Err(SeedError::Console(_))));
        assert!(screen.contains("These are other words"), "{screen}");
    }

    #[test]
    fn wrong_words_can_be_typed_again() {
        let (mnemonic, screen) =
            mnemonic_from(SeedSource::Steel, &format!("zoo zoo\n{}\n", phrase(2)));
        assert!(mnemonic.unwrap().entropy() == Secret::new(vec![2; ENTROPY_BYTES]));
        assert!(screen.contains("there are 2 words"), "{screen}");
    }

    #[test]
    fn dice_and_host_are_hashed_together_as_text() {
        let rolls = "123456".repeat(17);
        let typed = format!("{}\n{}7\n{}\n", &rolls[..98], &rolls[..98], &rolls[..ROLLS]);
        let (_, screen) = mnemonic_from(SeedSource::Dice, &typed);
        assert_eq!(screen.matches("These are not 99 numbers").count(), 2, "{screen}");
        let hex_lines: Vec<_> =
            screen.lines().filter(|line| line.len() == 2 * ENTROPY_BYTES).collect();
        let [host_part, entropy] = hex_lines[..] else { panic!("{screen}") };
        let both_parts = format!("{host_part}{}", &rolls[..ROLLS]);
        assert_eq!(hex::encode(Sha256::digest(both_parts)), entropy);
    }
}
