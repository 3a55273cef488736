//! Escapes untrusted strings before they are shown in the messages that approvers sign, or in error
//! messages. An escaped string can't add a line, imitate the surrounding text or reorder it.
//!
//! Any change to the output invalidates existing signatures.

use crate::Digest;

/// The number of characters, after escaping, at which a string is truncated. The longest valid
/// reason fits.
pub const MAX_SHOWN: usize = 512;

/// Renders an unvalidated string. A single plain word, such as a txid or a rule's ID, appears
/// as it is. Anything else is [quoted].
pub fn untrusted(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:/#".contains(&byte);
    if (1..=MAX_SHOWN).contains(&text.len()) && text.bytes().all(is_plain) {
        return text.to_owned();
    }
    quoted(text)
}

/// Renders a string in double quotes. Quotes, backslashes, repeated spaces and all characters
/// that could mislead are escaped as in Rust (`\n`, `\u{202e}`). A very long string is
/// truncated and identified by its hash, so that it can't push other lines off the screen.
pub fn quoted(text: &str) -> String {
    let has_latin = text.bytes().any(|byte| byte.is_ascii_alphabetic());
    let mut shown = Vec::new();
    for character in text.chars() {
        if shown.len() >= MAX_SHOWN {
            let start = String::from_iter(shown);
            return format!("\"{start}\"... (SHA-256 {})", Digest::sha256(text.as_bytes()));
        }
        match character {
            // Runs of spaces could imitate the columns of a message where a terminal wraps the line.
            ' ' if shown.last() == Some(&' ') => shown.extend(character.escape_unicode()),
            '\'' => shown.push(character),
            _ if is_legible_letter(character, has_latin) => shown.push(character),
            _ => shown.extend(character.escape_default()),
        }
    }
    format!("\"{}\"", String::from_iter(shown))
}

/// Returns whether a non-ASCII character is safe to show unescaped: a left-to-right letter that
/// occupies its own cell.
///
/// The ranges are fixed, because every signer must render the same bytes whatever its version of Unicode. Right-to-left
/// scripts are escaped because they reorder neighboring digits, and combining marks because they can draw over other lines.
const fn is_legible_letter(character: char, has_latin: bool) -> bool {
    match character {
        // Latin, without the click letters, which look like `|` and `!`.
        '\u{c0}'..='\u{1bf}' | '\u{1c4}'..='\u{24f}' | '\u{1e00}'..='\u{1eff}'
        // Hiragana, Katakana, CJK ideographs and Hangul syllables.
        | '\u{3041}'..='\u{3096}' | '\u{30a1}'..='\u{30fc}' | '\u{4e00}'..='\u{9fff}' | '\u{ac00}'..='\u{d7a3}' => true,
        // Greek and Cyrillic. Mixed with Latin they make homographs (UTS 39).
        '\u{386}'..='\u{3ce}' | '\u{400}'..='\u{481}' | '\u{48a}'..='\u{52f}' => !has_latin,
        _ => false,
    }
}
