//! The values of the policy editor's forms: how they are parsed, and the controls that show them.

use std::{collections::BTreeSet, fmt::Display, str::FromStr};

use askama::Template;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use strongroom_api::failure::ApiError;
use strongroom_domain::{
    Amount, Asset,
    policy::{CENTS, Policy, VelocityLimit, decimal_places, format_amount, parse_amount},
};

use crate::{
    escape::{Markup, markup},
    format::joined,
    list::Choice,
    policy::rule_summary::{TIME_UNITS, in_time_unit},
};

/// The unit of a quantity in the reference currency. An asset's unit is its ID.
pub(super) const VALUE: &str = "value";
/// The unit of a number of transfers.
pub(super) const TRANSFERS: &str = "transfers";

/// Returns the error for input that the user must correct.
pub(super) fn invalid(reason: impl Display) -> ApiError {
    ApiError::Malformed(reason.to_string())
}

/// Returns the string as which a value such as an asset or a wallet tier is serialized.
pub(super) fn serialized(value: &impl Serialize) -> String {
    json!(value).as_str().unwrap_or_default().to_owned()
}

/// A form's fields by name, in order. Checkboxes repeat their name, and a field `x` with a unit has
/// it in `x.unit`.
#[derive(Default, Debug)]
pub(super) struct FormValues(pub(super) Vec<(String, String)>);

impl FormValues {
    pub(super) fn all<'a>(&'a self, name: &str) -> Vec<&'a str> {
        self.0.iter().filter(|(own, _)| own == name).map(|(_, value)| value.trim()).collect()
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(own, _)| own == name)
    }

    /// Returns the first value with this name, or an empty string.
    pub(super) fn get(&self, name: &str) -> &str {
        self.all(name).first().copied().unwrap_or_default()
    }

    pub(super) fn push(&mut self, name: &str, value: impl Display) {
        self.0.push((name.to_owned(), value.to_string()));
    }

    pub(super) fn push_set<T: Serialize>(&mut self, name: &str, set: &BTreeSet<T>) {
        for item in set {
            self.push(name, serialized(item));
        }
    }

    pub(super) fn push_duration(&mut self, name: &str, seconds: u64) {
        let (count, unit) = in_time_unit(seconds);
        self.push(name, count);
        self.push(&format!("{name}.unit"), unit);
    }

    /// Adds a quantity, whose unit goes into the field `unit`.
    pub(super) fn push_quantity(
        &mut self,
        [name, unit]: [&str; 2],
        quantity: VelocityLimit,
        policy: &Policy,
    ) {
        let (number, unit_value) = match quantity {
            VelocityLimit::Amount { asset, units } => {
                let places = policy.tokens.decimals(asset).unwrap_or_default();
                (format_amount(units, places), asset.to_string())
            }
            VelocityLimit::Value { minor_units } => {
                (format_amount(minor_units, CENTS), VALUE.to_owned())
            }
            VelocityLimit::Count { transfers } => (transfers.to_string(), TRANSFERS.to_owned()),
        };
        self.push(name, number);
        self.push(unit, unit_value);
    }

    // In the following functions, `label` names the field in errors.

    pub(super) fn parse_set<T: DeserializeOwned + Ord>(
        &self,
        name: &str,
    ) -> Result<BTreeSet<T>, ApiError> {
        serde_json::from_value(json!(self.all(name))).map_err(invalid)
    }

    pub(super) fn parse_choice<T: DeserializeOwned>(
        &self,
        name: &str,
        label: &str,
    ) -> Result<T, ApiError> {
        let parsed = serde_json::from_value(json!(self.get(name)));
        parsed.map_err(|_| invalid(format!("choose an option for “{label}”")))
    }

    pub(super) fn parse_number<T: FromStr>(&self, name: &str, label: &str) -> Result<T, ApiError> {
        self.get(name).parse().map_err(|_| invalid(format!("enter a whole number for “{label}”")))
    }

    /// Returns seconds.
    pub(super) fn parse_duration(&self, name: &str, label: &str) -> Result<u64, ApiError> {
        let count: u64 = self.parse_number(name, label)?;
        let unit = self.get(&format!("{name}.unit"));
        let unit = TIME_UNITS.into_iter().find(|(own, _)| *own == unit);
        let seconds = unit.and_then(|(_, length)| count.checked_mul(length));
        seconds.ok_or_else(|| invalid(format!("enter a shorter duration for “{label}”")))
    }

    /// Returns base units. It never rounds, and rejects commas, whose meaning depends on the locale.
    pub(super) fn parse_amount(
        &self,
        name: &str,
        label: &str,
        places: u8,
    ) -> Result<Amount, ApiError> {
        parse_amount(self.get(name), places).map_err(|_| {
            invalid(format!(
                "enter a number for “{label}”, without commas and with at most {places} decimals"
            ))
        })
    }

    pub(super) fn parse_quantity(
        &self,
        [name, unit]: [&str; 2],
        label: &str,
        policy: &Policy,
    ) -> Result<VelocityLimit, ApiError> {
        Ok(match self.get(unit) {
            VALUE => VelocityLimit::Value { minor_units: self.parse_amount(name, label, CENTS)? },
            TRANSFERS => VelocityLimit::Count { transfers: self.parse_number(name, label)? },
            unit => {
                let asset = unit.parse::<Asset>();
                let asset = asset.map_err(|_| invalid(format!("choose a unit for “{label}”")))?;
                let places = decimal_places(&policy.tokens, asset).map_err(invalid)?;
                VelocityLimit::Amount { asset, units: self.parse_amount(name, label, places)? }
            }
        })
    }

    /// Renders a text field.
    pub(super) fn input(&self, name: &str, label: &str, placeholder: &str) -> Markup {
        markup(&TextInput { name, label, placeholder, value: self.get(name), suggestions: &[] })
    }

    /// Renders a `select`. It always offers the current value, so that saving can't change it
    /// unnoticed.
    pub(super) fn select(&self, name: &str, label: &str, mut choices: Vec<Choice>) -> Markup {
        let chosen = self.get(name);
        if !chosen.is_empty() && choices.iter().all(|choice| choice.value != chosen) {
            choices.push(Choice::new(chosen, chosen));
        }
        markup(&Select { name, label, chosen, choices })
    }

    /// Renders checkboxes. As with [`Self::select`], they include every current value.
    pub(super) fn checkboxes(&self, name: &str, mut choices: Vec<Choice>) -> Markup {
        let checked = self.all(name);
        for value in &checked {
            if choices.iter().all(|choice| choice.value != *value) {
                choices.push(Choice::new(value, value));
            }
        }
        let with_state = |choice: Choice| (checked.contains(&choice.value.as_str()), choice);
        markup(&Checkboxes { name, choices: choices.into_iter().map(with_state).collect() })
    }

    pub(super) fn text_field(&self, name: &str, label: &str, hint: &str) -> Markup {
        field(label, &[self.input(name, label, "")], hint)
    }

    /// Renders a text field with several lines.
    pub(super) fn lines_field(&self, name: &str, label: &str, hint: &str) -> Markup {
        // Browsers submit line breaks as CRLF, and the escaper replaces a carriage return.
        let value = &self.get(name).replace("\r\n", "\n");
        field(label, &[markup(&TextArea { name, label, value })], hint)
    }

    pub(super) fn select_field(&self, name: &str, label: &str, choices: Vec<Choice>) -> Markup {
        field(label, &[self.select(name, label, choices)], "")
    }

    /// Renders a number with a unit of time, which starts as `default_s`.
    pub(super) fn duration_field(&self, name: &str, label: &str, default_s: u64) -> Markup {
        let mut default = Self::default();
        default.push_duration(name, default_s);
        let values = if self.has(name) { self } else { &default };
        let units = TIME_UNITS.map(|(unit, _)| Choice::new(unit, &format!("{unit}s"))).into();
        let unit = values.select(&format!("{name}.unit"), &format!("{label}: unit"), units);
        field(label, &[values.input(name, label, ""), unit], "")
    }
}

/// Prepends the empty choice, so that the user must choose.
pub(super) fn unchosen(choices: impl IntoIterator<Item = Choice>) -> Vec<Choice> {
    [Choice::new("", "Choose …")].into_iter().chain(choices).collect()
}

/// Renders a row of the form: a label, its controls, and an optional hint.
pub(super) fn field(label: &str, controls: &[Markup], hint: &str) -> Markup {
    markup(&FieldRow { label, controls: joined(controls), hint })
}

/// Renders a paragraph among the fields.
pub(super) fn note(text: &str) -> Markup {
    markup(&Note { text })
}

/// Renders a button that shows the form again, with the parameter `name` and without saving.
pub(super) fn button(name: &str, text: &str) -> Markup {
    markup(&RefreshButton { name, text })
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="field" role="group" aria-label="{{ label }}"><span>{{ label }}</span><div class="inline">{{ controls }}</div>{% if !hint.is_empty() %}<small>{{ hint }}</small>{% endif %}</div>"#
)]
struct FieldRow<'a> {
    label: &'a str,
    controls: Markup,
    hint: &'a str,
}

#[derive(Template)]
#[template(ext = "html", source = r#"<p class="soft">{{ text }}</p>"#)]
struct Note<'a> {
    text: &'a str,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<span><button class="small" name="{{ name }}" formaction="/policy/edit#editor">{{ text }}</button></span>"#
)]
struct RefreshButton<'a> {
    name: &'a str,
    text: &'a str,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<textarea name="{{ name }}" aria-label="{{ label }}" rows="4" spellcheck="false">{{ value }}</textarea>"#
)]
struct TextArea<'a> {
    name: &'a str,
    label: &'a str,
    value: &'a str,
}

/// A text field, with optional suggestions.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<input name="{{ name }}" value="{{ value }}" aria-label="{{ label }}" placeholder="{{ placeholder }}" spellcheck="false"{% if suggestions.is_empty() %}>{% else %} list="list-{{ name }}"><datalist id="list-{{ name }}">{% for choice in suggestions %}<option value="{{ choice.words }}"></option>{% endfor %}</datalist>{% endif %}"#
)]
pub(super) struct TextInput<'a> {
    pub(super) name: &'a str,
    pub(super) label: &'a str,
    pub(super) placeholder: &'a str,
    pub(super) value: &'a str,
    pub(super) suggestions: &'a [Choice],
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<select name="{{ name }}" aria-label="{{ label }}">{% for choice in choices %}<option value="{{ choice.value }}"{% if choice.value == chosen %} selected{% endif %}>{{ choice.words }}</option>{% endfor %}</select>"#
)]
struct Select<'a> {
    name: &'a str,
    label: &'a str,
    chosen: &'a str,
    choices: Vec<Choice>,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="choices">{% for (is_checked, choice) in choices %}<label class="pick"><input type="checkbox" name="{{ name }}" value="{{ choice.value }}"{% if is_checked %} checked{% endif %}><span>{{ choice.words }}</span></label>{% endfor %}</div>"#
)]
struct Checkboxes<'a> {
    name: &'a str,
    choices: Vec<(bool, Choice)>,
}
