//! Mutates any field of any JSON value, without knowing what it means. New values usually come from
//! the same field of earlier entries and requests, so that they are well-formed and name things
//! that exist.

use rand::{
    Rng as _,
    rngs::StdRng,
    seq::{IteratorRandom as _, SliceRandom as _},
};
use serde_json::Value;
use std::{collections::BTreeMap, sync::Arc};

use crate::injection::SeenMessages;

/// The number of values kept per field.
const MAX_VALUES: usize = 24;

/// The values that the attacker has seen, indexed by field name, and for strings also by length.
#[derive(Clone, Default)]
pub(crate) struct SeenValues {
    by_field: BTreeMap<String, Vec<Arc<Value>>>,
    by_length: BTreeMap<usize, Vec<Arc<Value>>>,
    pub(crate) messages: SeenMessages,
}

fn keep(values: &mut Vec<Arc<Value>>, value: &Value) {
    if !values.iter().any(|kept| **kept == *value) {
        values.insert(0, Arc::new(value.clone()));
        values.truncate(MAX_VALUES);
    }
}

impl SeenValues {
    pub(crate) fn gather(&mut self, field: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                fields.iter().for_each(|(name, inner)| self.gather(name, inner));
            }
            Value::Array(items) => return items.iter().for_each(|item| self.gather(field, item)),
            Value::String(text) => keep(self.by_length.entry(text.len()).or_default(), value),
            _ => {}
        }
        if !field.is_empty() {
            keep(self.by_field.entry(field.to_owned()).or_default(), value);
        }
    }

    /// Changes one field, or sometimes several. Returns their names.
    pub(crate) fn mutate(&self, value: &mut Value, random: &mut StdRng) -> String {
        let mut fields = self.descend("", value, random);
        while random.gen_ratio(1, 4) {
            fields = fields + ", " + &self.descend("", value, random);
        }
        fields
    }

    fn descend(&self, field: &str, value: &mut Value, random: &mut StdRng) -> String {
        let goes_on = field.is_empty() || random.gen_ratio(7, 8);
        match value {
            Value::Object(fields) if goes_on && !fields.is_empty() => {
                // A changed tag would only make the request unparsable.
                if let Some((name, inner)) = fields
                    .iter_mut()
                    .filter(|(name, inner)| *name != "request" || !inner.is_string())
                    .choose(random)
                {
                    return self.descend(name, inner, random);
                }
            }
            Value::Array(items) if !items.is_empty() && random.gen_ratio(1, 2) => {
                return self.descend(field, items.choose_mut(random).unwrap(), random);
            }
            _ => self.change(field, value, random),
        }
        field.to_owned()
    }

    fn change(&self, field: &str, value: &mut Value, random: &mut StdRng) {
        let seen = self
            .by_field
            .get(field)
            .and_then(|values| values.iter().filter(|seen| ***seen != *value).choose(random));
        let seen = seen.map(|seen| Value::clone(seen));
        let takes_seen = seen.is_some() && random.gen_ratio(3, 5);
        match value {
            Value::Array(items) => change_list(items, seen, random),
            Value::Bool(flag) => *flag = !*flag,
            _ if takes_seen => *value = seen.unwrap_or_default(),
            Value::Number(number) => {
                let changed = near(number.as_u64().unwrap_or_default().into(), random);
                *value = u64::try_from(changed).unwrap_or(u64::MAX).into();
            }
            Value::String(text) => *text = self.change_text(text, random),
            _ => *value = Value::Null,
        }
    }

    fn change_text(&self, text: &str, random: &mut StdRng) -> String {
        if let Ok(number) = text.parse() {
            return near(number, random).to_string();
        }
        if random.gen_ratio(1, 8) {
            return self.messages.hostile_text(text, random);
        }
        if text.contains('\n') && random.gen_ratio(3, 4) {
            let mut lines: Vec<_> = text.split_inclusive('\n').collect();
            change_list(&mut lines, None, random);
            return lines.concat();
        }
        let similar =
            self.by_length.get(&text.len()).and_then(|values| values.choose(random)?.as_str());
        if let Some(similar) = similar.filter(|similar| *similar != text && random.gen_ratio(1, 2))
        {
            return similar.to_owned();
        }
        if random.gen_ratio(1, 10) {
            return text.to_uppercase();
        }
        // Changing a digit keeps IDs, times and bytes well-formed.
        let mut changed = text.to_owned();
        if let Some((index, _)) =
            text.match_indices(|character: char| character.is_ascii_digit()).choose(random)
        {
            changed.replace_range(index..=index, &random.gen_range(0..10).to_string());
        }
        changed
    }
}

/// Drops, repeats, reorders or adds an item.
pub(crate) fn change_list<T: Clone>(items: &mut Vec<T>, other: Option<T>, random: &mut StdRng) {
    let Some(index) = (0..items.len()).choose(random) else { return items.extend(other) };
    match random.gen_range(0..5) {
        0 => drop(items.remove(index)),
        1 => items.push(items[index].clone()),
        2 => items.swap(0, index),
        3 => items.truncate(index),
        _ => items.extend(other),
    }
}

/// Returns a number that is off by one, far off, or at a bound.
pub(crate) fn near(number: u128, random: &mut StdRng) -> u128 {
    let up = number.saturating_add(1);
    let down = number.saturating_sub(1);
    let choices = [
        up,
        up,
        down,
        down,
        number / 2,
        number >> random.gen_range(2..12),
        number.saturating_mul(2),
        number.saturating_mul(10),
        0,
        u128::MAX,
    ];
    *choices.choose(random).unwrap()
}
