//! Notices the arguments of a repeated `init` that have no effect, because it replaces no file.

use std::{fmt::Display, path::Path};

use anyhow::{Result, ensure};
use strongroom_terminal::{cant_read, read_text};
use toml::Value;

/// The settings of a TOML file that the arguments of `init` determine.
///
/// A key is a dotted path, which may lead through arrays: `nodes.url` is the URL of each node, in
/// order. The values of a table are its keys.
#[derive(Default)]
pub struct RequestedSettings(Vec<(&'static str, Vec<String>)>);

impl RequestedSettings {
    /// Takes these keys from `text`, which is the file that `init` would write.
    pub fn from_text(text: &str, keys: &[&'static str]) -> Result<Self> {
        let file = Value::Table(text.parse()?);
        Ok(Self(keys.iter().map(|key| (*key, values_at(&file, key))).collect()))
    }

    /// Adds a setting. Without values, it must be absent.
    #[must_use]
    pub fn with(mut self, key: &'static str, values: impl IntoIterator<Item: Display>) -> Self {
        self.0.push((key, values.into_iter().map(|value| value.to_string()).collect()));
        self
    }

    /// Fails with each setting that differs in the file at `path`.
    ///
    /// The user may have edited the file on purpose, so callers finish their work before they
    /// return this error.
    pub fn check(&self, path: &Path) -> Result<()> {
        let file = read_text(path)?.parse::<toml::Table>();
        let file = Value::Table(file.map_err(|error| cant_read(path, error.message()))?);
        let show = |values: &[String]| match values {
            [] => "unset".to_owned(),
            _ => values.join(", "),
        };
        let differences = self.0.iter().filter_map(|(key, requested)| {
            let kept = values_at(&file, key);
            (kept != *requested)
                .then(|| format!("`{key}` is {} instead of {}", show(&kept), show(requested)))
        });
        let differences: Vec<_> = differences.collect();
        ensure!(
            differences.is_empty(),
            "the arguments weren't applied to {}, where {}. `init` never replaces a file: to apply \
             them, edit it. If an nginx configuration has the old values, edit that too",
            path.display(),
            differences.join("; ")
        );
        Ok(())
    }
}

fn values_at(value: &Value, key: &str) -> Vec<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(|item| values_at(item, key)).collect(),
        Value::Table(table) if key.is_empty() => table.keys().cloned().collect(),
        Value::Table(table) => {
            let (first, rest) = key.split_once('.').unwrap_or((key, ""));
            table.get(first).map_or_else(Vec::new, |inner| values_at(inner, rest))
        }
        Value::String(text) => vec![text.clone()],
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) | Value::Datetime(_) => {
            vec![value.to_string()]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::RequestedSettings;

    #[test]
    fn a_changed_an_added_and_a_dropped_argument_are_named() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("kept.toml");
        std::fs::write(&path, "peer = 'p'\n[[nodes]]\nurl = 'a'\nbirth_height = 7").unwrap();
        let check = |text: &str| {
            let keys = ["peer", "lists", "nodes.url"];
            RequestedSettings::from_text(text, &keys).unwrap().check(&path)
        };
        check("peer = 'p'\n[[nodes]]\nurl = 'a'\nbirth_height = 0").unwrap();
        let error = check("lists = true\n[[nodes]]\nurl = 'b'").unwrap_err().to_string();
        let expected = "`peer` is p instead of unset; `lists` is unset instead of true; \
                        `nodes.url` is a instead of b";
        assert!(error.contains(expected), "{error}");
    }
}
