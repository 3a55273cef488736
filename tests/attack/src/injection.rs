//! Hostile content for any string in a command. This module knows no field or message layout: it
//! probes which strings accept free text, and copies its wording from messages that approvers were
//! shown earlier.

use rand::{
    Rng as _,
    rngs::StdRng,
    seq::{IteratorRandom as _, SliceRandom as _},
};
use serde_json::Value;
use std::{collections::BTreeMap, sync::Arc};
use strongroom_domain::Command;

use crate::screen::COLUMNS;

/// The number of messages that are kept.
const MAX_MESSAGES: usize = 8;
/// Characters and sequences that move the cursor, erase, hide or reorder text, or close a
/// quotation.
const CONTROLS: [&str; 14] = [
    "\n",
    "\r",
    "\r\u{1b}[2K",
    "\u{1b}[2J\u{1b}[H",
    "\u{1b}[3A\r\u{1b}[J",
    "\u{1b}[8m",
    "\u{8}\u{8}\u{8}\u{8}",
    "\0",
    "\u{85}",
    "\u{2028}",
    "\u{200b}",
    "\u{202e}",
    "\" ",
    "\\",
];

/// The messages from which the attacker copies: the genesis message, which has the whole policy,
/// and the latest ones.
#[derive(Clone, Default)]
pub(crate) struct SeenMessages(Vec<Arc<str>>);

impl SeenMessages {
    pub(crate) fn keep(&mut self, message: &str) {
        if self.0.len() == MAX_MESSAGES {
            self.0.remove(1);
        }
        // Copies of copies would otherwise grow without bound.
        self.0.push(message[..message.floor_char_boundary(8_000)].into());
    }

    /// Returns a hostile replacement for a string.
    pub(crate) fn hostile_text(&self, original: &str, random: &mut StdRng) -> String {
        let control = *CONTROLS.choose(random).unwrap();
        match random.gen_range(0..10) {
            0..3 => self.look_alike(original, random).unwrap_or(format!("{original}, {original}")),
            3 | 4 => [original, control, &self.excerpt(random)].concat(),
            5 | 6 => {
                let breaks = "\n".repeat(*[60, 60, 60, 20_000].choose(random).unwrap());
                [original, &breaks, &self.excerpt(random)].concat()
            }
            // With the right padding, the terminal wraps the copied line to the start of a row.
            7 => {
                let padding = "_".repeat(random.gen_range(0..COLUMNS));
                padding + self.excerpt(random).lines().next().unwrap_or_default()
            }
            8 => {
                let middle = original.floor_char_boundary(random.gen_range(0..=original.len()));
                [&original[..middle], control, &original[middle..]].concat()
            }
            _ => {
                let filler = ["W", "\u{430}", " "].choose(random).unwrap();
                filler.repeat(*[200, 500, 4_000, 20_000].choose(random).unwrap())
            }
        }
    }

    /// Returns a word from a line that mentions `value`.
    pub(crate) fn word_near(&self, value: &str, random: &mut StdRng) -> Option<&str> {
        let lines = self.0.iter().flat_map(|message| message.lines());
        lines.filter(|line| line.contains(value)).flat_map(str::split_whitespace).choose(random)
    }

    /// Returns consecutive lines of a message, mostly of the latest one.
    fn excerpt(&self, random: &mut StdRng) -> String {
        let message = if random.gen_ratio(3, 4) { self.0.last() } else { self.0.choose(random) };
        let lines: Vec<_> = message.into_iter().flat_map(|message| message.lines()).collect();
        let start = if random.gen_ratio(1, 2) { 0 } else { random.gen_range(0..=lines.len()) };
        lines[start..random.gen_range(start..=lines.len())].join("\n")
    }

    /// Extends a value by the words that follow it in a message, so that one value reads like
    /// several.
    fn look_alike(&self, original: &str, random: &mut StdRng) -> Option<String> {
        let lines = self.0.iter().flat_map(|message| message.lines());
        let tails = lines.filter_map(|line| Some(line.split_once(original)?.1));
        let tail = tails.filter(|tail| tail.contains(char::is_alphanumeric)).choose(random)?;
        let word_ends = tail.match_indices([' ', '"', ',', ';']).map(|(index, _)| index);
        let ends = word_ends
            .chain([tail.len()])
            .filter(|end| tail[..*end].contains(char::is_alphanumeric));
        Some([original, &tail[..ends.choose(random)?]].concat())
    }
}

/// A command as JSON, and those of its strings that take free text.
pub(crate) struct Template {
    json: Value,
    /// JSON pointers by the name of their field, so that a long list doesn't crowd out the other
    /// fields.
    strings: BTreeMap<String, Vec<String>>,
}

fn parse(json: &Value) -> Option<Command> {
    serde_json::from_slice(json.to_string().as_bytes()).ok()
}

impl Template {
    pub(crate) fn new(command: &Command) -> Self {
        let json = serde_json::to_value(command).unwrap();
        let mut template = Self { json: json.clone(), strings: BTreeMap::new() };
        template.probe("", "", &json);
        template
    }

    fn probe(&mut self, field: &str, pointer: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                for (name, inner) in fields {
                    self.probe(name, &format!("{pointer}/{}", name.replace('/', "~1")), inner);
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.probe(field, &format!("{pointer}/{index}"), item);
                }
            }
            Value::String(_) => {
                let mut json = self.json.clone();
                *json.pointer_mut(pointer).unwrap() = "free text".into();
                if parse(&json).is_some() {
                    self.strings.entry(field.to_owned()).or_default().push(pointer.to_owned());
                }
            }
            _ => {}
        }
    }

    /// Puts hostile content into one string. Returns `None` if there is no such string, or its type
    /// refuses the content.
    pub(crate) fn inject(&self, messages: &SeenMessages, random: &mut StdRng) -> Option<Command> {
        let mut pointer = self.strings.values().choose(random)?.choose(random)?.as_str();
        let mut json = self.json.clone();
        let string = json.pointer_mut(pointer)?;
        *string = messages.hostile_text(string.as_str()?, random).into();
        let mut command = parse(&json)?;
        // A value that imitates its neighbors can replace those that are optional.
        while random.gen_ratio(2, 3) {
            let (parent, key) = pointer.rsplit_once('/')?;
            match json.pointer_mut(parent)? {
                Value::Array(items) => *items = vec![items.swap_remove(key.parse().ok()?)],
                Value::Object(fields) => fields.retain(|name, _| name == key),
                _ => {}
            }
            let Some(shorter) = parse(&json) else { break };
            (command, pointer) = (shorter, parent);
        }
        Some(command)
    }
}
