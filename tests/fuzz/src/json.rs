//! A structure-aware mutator for JSON and JSON Lines. Most changes of random bytes only produce a
//! syntax error, whereas these reach the code behind the parser.
//!
//! It edits the text in place, because parsing it would change the order of keys and the spelling
//! of numbers.

use std::ops::Range;

use rand::{Rng as _, SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};

/// Empty values, and numbers at the limits of their types, separated by spaces.
const BOUNDARIES: &str = r#"null true false [] {} "" 0 1 -1 255 4294967295 9223372036854775807
    -9223372036854775808 18446744073709551615 1e-9 1e308 184467440737.09551615 "0" "0x" "0x0" "0x1"
    "18446744073709551615" "340282366920938463463374607431768211455" "0xffffffffffffffff"
    "0xffffffffffffffffffffffffffffffff" "0x100000000000000000000000000000000""#;

/// Characters that mislead a reader or break the slicing of strings, as JSON escapes.
const HOSTILE: &str = r#"\n \r \t \u0000 \u001b \u007f \u0085 \u00e9 \u0301 \u0430 \u05d0 \u061c
    \u200b \u200f \u2028 \u202e \u2066 \ufeff \ud83d\ude00 \u0020\u0020 \" \\"#;

/// Changes one value, as chosen by `random`. Returns `None` if `json` doesn't start like JSON.
pub(crate) fn mutate(json: &[u8], random: u32) -> Option<Vec<u8>> {
    if !matches!(json.first(), Some(b'{' | b'[')) {
        return None;
    }
    let mut rng = StdRng::seed_from_u64(random.into());
    let values = values(json);
    let mut span = values.choose(&mut rng)?.clone();
    let value = &json[span.clone()];
    let is_element = matches!(json[..span.start].last(), Some(b'[' | b','));
    let is_string = value[0] == b'"' && value.len() > 2;
    let new = match rng.gen_range(0..8) {
        0 => json[values.choose(&mut rng)?.clone()].to_vec(),
        1 if is_element => [value, b",", value].concat(),
        2 if is_element => {
            span.end += usize::from(json.get(span.end) == Some(&b','));
            Vec::new()
        }
        3 | 4 if is_string => {
            let at = rng.gen_range(span.start + 1..span.end);
            span = at..at;
            pick(HOSTILE, &mut rng).repeat(*[1, 1, 1, 300].choose(&mut rng)?)
        }
        5 | 6 if is_string => {
            let start = rng.gen_range(span.start + 1..span.end - 1);
            span = start..(start + [1, 2, 16, 64].choose(&mut rng)?).min(span.end - 1);
            vec![*b"0123456789abcdef00ff".choose(&mut rng)?; span.len()]
        }
        _ => pick(BOUNDARIES, &mut rng).to_vec(),
    };
    Some([&json[..span.start], &new, &json[span.end..]].concat())
}

fn pick(words: &'static str, rng: &mut StdRng) -> &'static [u8] {
    let words: Vec<_> = words.split_whitespace().collect();
    words[rng.gen_range(0..words.len())].as_bytes()
}

/// Returns the position of every value at any depth, and tolerates syntax errors.
fn values(json: &[u8]) -> Vec<Range<usize>> {
    let is_literal = |byte: &u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
    let mut values = Vec::new();
    let mut open = Vec::new();
    let mut end = 0;
    while let Some(first) = json.get(end) {
        let start = end;
        end += 1;
        match first {
            b'{' | b'[' => open.push(start),
            b'}' | b']' => values.extend(open.pop().map(|start| start..end)),
            b'"' => {
                while let Some(byte) = json.get(end).filter(|byte| **byte != b'"') {
                    end += if *byte == b'\\' { 2 } else { 1 };
                }
                end = (end + 1).min(json.len());
                let is_key = json.get(end) == Some(&b':');
                values.extend((!is_key).then_some(start..end));
            }
            _ if is_literal(first) => {
                end += json[end..].iter().take_while(|byte| is_literal(byte)).count();
                values.push(start..end);
            }
            _ => {}
        }
    }
    values
}
