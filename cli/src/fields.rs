//! Reads the fields of the server's responses, for display and for further requests.

use anyhow::{Result, anyhow};
use serde::de::DeserializeOwned;
use serde_json::Value;
use strongroom_domain::{Amount, Asset, IdOrLabel};
use strongroom_terminal::sanitize;

/// Access to a response by dotted paths, such as `unverified.state_reason.message`.
///
/// The server isn't trusted, so every string that these methods return is safe to print. A missing
/// field is an empty string or list, which tables leave out.
pub(crate) trait Fields {
    /// Returns the value at `path`, or null.
    fn at(&self, path: &str) -> &Value;

    /// Deserializes a field that the command can't do without.
    fn parse<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let value = T::deserialize(self.at(path));
        value.map_err(|_| anyhow!("the server's response has no valid `{path}`"))
    }

    /// Returns a string or number, or a list of them separated by commas.
    fn text(&self, path: &str) -> String {
        match self.at(path) {
            Value::Null => String::new(),
            Value::String(text) => sanitize(text),
            Value::Array(items) => {
                items.iter().map(|item| item.text("")).collect::<Vec<_>>().join(", ")
            }
            other @ (Value::Bool(_) | Value::Number(_) | Value::Object(_)) => {
                sanitize(&other.to_string())
            }
        }
    }

    /// Returns an enum value such as `pending_approval` as words.
    fn words(&self, path: &str) -> String {
        self.text(path).replace('_', " ")
    }

    fn items(&self, path: &str) -> &[Value] {
        self.at(path).as_array().map_or(&[], Vec::as_slice)
    }

    fn is(&self, path: &str) -> bool {
        self.at(path) == true
    }

    /// Returns an abbreviated ID, such as `…dc78800d`.
    fn short_id(&self, path: &str) -> String {
        unless_empty(&self.text(path), |id| IdOrLabel::abbreviate(id))
    }

    /// Returns the end of an ID as a user would type it, for the commands that hints suggest.
    fn suffix(&self, path: &str) -> String {
        self.short_id(path).replace('…', "")
    }

    /// Returns an object's `label`, or else its abbreviated ID, which is at `id_path`.
    fn name(&self, id_path: &str) -> String {
        let label = self.text("label");
        if label.is_empty() { self.short_id(id_path) } else { label }
    }

    /// Returns a timestamp to the minute, such as `2026-01-31 12:00 UTC`.
    fn time(&self, path: &str) -> String {
        unless_empty(&self.text(path), |time| format!("{:.16} UTC", time.replace('T', " ")))
    }

    /// Returns the amount `{path}_decimal` with the symbol of the object's `asset`.
    fn amount(&self, path: &str) -> String {
        let symbol = self.parse::<Asset>("asset").map(|asset| match asset.item() {
            Some(item) => format!("{}#{item}", asset.symbol()),
            None => asset.symbol(),
        });
        let amount = self.text(&format!("{path}_decimal"));
        unless_empty(&amount, |amount| with_unit(amount, &symbol.unwrap_or_default()))
    }

    /// Returns an amount in base units of a network's native asset, in whole coins.
    fn native_amount(&self, path: &str, network: strongroom_domain::Network) -> String {
        let amount =
            self.parse::<Amount>(path).map(|units| units.with_decimals(network.decimals()));
        amount.map(|amount| with_unit(&amount, &network.symbol())).unwrap_or_default()
    }
}

impl Fields for Value {
    fn at(&self, path: &str) -> &Value {
        let names = path.split('.').filter(|name| !name.is_empty());
        names.fold(self, |value, name| value.get(name).unwrap_or(&Value::Null))
    }
}

/// Appends the unit to a decimal number, without the number's trailing zeros.
fn with_unit(decimal: &str, symbol: &str) -> String {
    let has_fraction = decimal.contains('.');
    let number =
        if has_fraction { decimal.trim_end_matches('0').trim_end_matches('.') } else { decimal };
    format!("{number} {symbol}")
}

/// Applies `format`, unless `text` is empty.
pub(crate) fn unless_empty(text: &str, format: impl FnOnce(&str) -> String) -> String {
    if text.is_empty() { String::new() } else { format(text) }
}
