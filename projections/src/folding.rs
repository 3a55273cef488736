//! Folds case and diacritics, so that a search for `muller` finds "Müller GmbH".

use unicode_normalization::UnicodeNormalization as _;

/// Returns the form in which searches compare names: lowercase, and without diacritics or ligatures.
///
/// Distinct names can have the same form, so it must never identify one. Read models store it, so a
/// change requires a new [`FORMAT`](crate::FORMAT).
pub fn fold_for_search(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut folded = String::new();
    for letter in text.nfkd().flat_map(char::to_lowercase) {
        match letter {
            // Other combining marks, such as Indic vowel signs, are not optional in writing.
            '\u{300}'..='\u{36f}' => {}
            // Unicode doesn't decompose these.
            'æ' => folded.push_str("ae"),
            'đ' | 'ð' => folded.push('d'),
            'ħ' => folded.push('h'),
            'ı' => folded.push('i'),
            'ł' => folded.push('l'),
            'ø' => folded.push('o'),
            'œ' => folded.push_str("oe"),
            'ß' => folded.push_str("ss"),
            'þ' => folded.push_str("th"),
            'ς' => folded.push('σ'),
            '’' => folded.push('\''),
            other => folded.push(other),
        }
    }
    folded.as_str().nfc().collect()
}

#[cfg(test)]
mod tests {
    use super::fold_for_search;

    #[test]
    fn case_and_diacritics_are_folded_in_any_script() {
        for (name, folded) in [
            ("MÜLLER", "muller"),
            ("Mu\u{308}ller", "muller"),
            ("Łódź Ørsted Straße", "lodz orsted strasse"),
            ("İş Bankası", "is bankasi"),
            ("Đặng", "dang"),
            ("Οδός", "οδοσ"),
            ("은행 みずほ", "은행 みずほ"),
        ] {
            assert_eq!(fold_for_search(name), folded);
        }
    }
}
