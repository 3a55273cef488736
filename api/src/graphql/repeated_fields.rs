//! Finds a field that an object literal repeats. The GraphQL specification forbids that (section
//! 5.6.3), but the parser silently keeps the last value. A proxy that checks a request could read the
//! first.

use std::collections::BTreeSet;

/// Returns the first such field of `query`, which must be syntactically valid.
pub(super) fn find(query: &str) -> Option<&str> {
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let (mut rest, mut name, mut parentheses) = (query, "", 0_usize);
    let mut objects: Vec<BTreeSet<&str>> = Vec::new();
    loop {
        let mut letters = rest.chars();
        let letter = letters.next()?;
        let token = std::mem::replace(&mut rest, letters.as_str());
        match letter {
            '#' => rest = rest.trim_start_matches(|letter| !matches!(letter, '\n' | '\r')),
            // The parser reads a block string without an end as an empty string and another.
            '"' => rest = after_string(rest).or_else(|| rest.strip_prefix('"'))?,
            '(' => parentheses = parentheses.saturating_add(1),
            ')' => parentheses = parentheses.saturating_sub(1),
            // Outside parentheses, a brace opens a selection set.
            '{' if parentheses > 0 => objects.push(BTreeSet::new()),
            '}' => drop(objects.pop()),
            ':' if objects.last_mut().is_some_and(|fields| !fields.insert(name)) => {
                return Some(name);
            }
            _ if is_name(letter) => {
                rest = rest.trim_start_matches(is_name);
                name = token.strip_suffix(rest)?;
            }
            _ => {}
        }
    }
}

/// Skips the rest of a string or a block string, given what follows its first quote.
fn after_string(text: &str) -> Option<&str> {
    let (mut rest, end, escapes): (_, _, &[&str]) = match text.strip_prefix(r#""""#) {
        Some(block) => (block, r#"""""#, &[r#"\""""#]),
        None => (text, "\"", &[r"\\", r#"\""#]),
    };
    loop {
        if let Some(after) = rest.strip_prefix(end) {
            return Some(after);
        }
        let skipped = escapes.iter().find_map(|escape| rest.strip_prefix(escape));
        rest = skipped.or_else(|| rest.strip_prefix(|_: char| true))?;
    }
}

#[cfg(test)]
mod tests {
    use super::find;

    #[test]
    fn only_a_repetition_within_one_object_counts() {
        for (query, repeated) in [
            ("{ f(a: {x: 1, x: 2}) { id } }", Some("x")),
            ("{ f(a: [{y: {x: 1} y # comment\n : 2}]) { id } }", Some("y")),
            (r#"{ f(a: {x: "\\", y: "", z: """ " \""" """, x: 2}) }"#, Some("x")),
            (r#"{ f(a: ["""x"], b: {x: 1, x: 2}) }"#, Some("x")),
            ("query($a: T = {x: 1e3 x: 2}) { f }", Some("x")),
            ("{ f(a: [{x: 1}, {x: {x: 2}}], b: {x: 3}) { x: id x: id } }", None),
            (r#"{ f(a: {x: "\" x: 1", y: """ " x: 2 """}) } # ({x: 1, x: 2})"#, None),
        ] {
            assert_eq!(find(query), repeated, "{query}");
        }
    }
}
