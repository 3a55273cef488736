//! Parses bodies and query strings. Each error names the field and the expected value.

use serde::de::{
    Deserialize, DeserializeOwned, Deserializer, Error as _, MapAccess, SeqAccess, Visitor,
};
use serde_path_to_error::Path;
use std::{collections::BTreeSet, fmt};

use super::ApiError;

/// Parses a JSON body.
pub(crate) fn read_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ApiError> {
    // Serde would assign an array's items to a struct's fields by position.
    if bytes.trim_ascii_start().starts_with(b"[") {
        return Err(ApiError::Malformed("the body is an array. Send one JSON object".to_owned()));
    }
    // A proxy or a backend's own check could read the other value of a repeated field.
    parse::<UniqueFields>(bytes)?;
    parse(bytes)
}

fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ApiError> {
    let mut deserializer = serde_json::Deserializer::from_slice(bytes);
    let value = serde_path_to_error::deserialize(&mut deserializer).map_err(|error| {
        if error.inner().is_data() {
            field_error(error.path(), &error.inner().to_string())
        } else {
            syntax_error(error.inner())
        }
    })?;
    deserializer.end().map_err(|error| syntax_error(&error))?;
    Ok(value)
}

/// Any JSON value in which no object repeats a field. Serde checks that only for plain structs.
struct UniqueFields;

impl<'de> Deserialize<'de> for UniqueFields {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

macro_rules! accept_scalars {
    ($($visit:ident($($value:ty)?)),*) => {
        $(fn $visit<E>(self $(, _: $value)?) -> Result<Self, E> {
            Ok(self)
        })*
    };
}

impl<'de> Visitor<'de> for UniqueFields {
    type Value = Self;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("JSON")
    }

    accept_scalars! {
        visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64), visit_str(&str)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Self, A::Error> {
        let mut names = BTreeSet::new();
        while let Some((name, Self)) = fields.next_entry::<String, Self>()? {
            if let Some(name) = names.replace(name) {
                return Err(A::Error::custom(format_args!("duplicate field `{name}`")));
            }
        }
        Ok(self)
    }
}

/// Parses a query string, without its `?`.
pub(crate) fn read_query_string<T: DeserializeOwned>(query: &[u8]) -> Result<T, ApiError> {
    let deserializer = serde_urlencoded::Deserializer::new(form_urlencoded::parse(query));
    serde_path_to_error::deserialize(deserializer)
        .map_err(|error| field_error(error.path(), &error.inner().to_string()))
}

/// Rejects every query parameter, so that a caller can't mistake an ignored filter for an applied
/// one.
pub(super) fn read_empty_query(query: &[u8]) -> Result<(), ApiError> {
    form_urlencoded::parse(query).next().map_or(Ok(()), |(name, _)| {
        Err(ApiError::invalid_field(&name, "this route has no query parameters, so remove it"))
    })
}

fn syntax_error(error: &serde_json::Error) -> ApiError {
    ApiError::Malformed(format!("the body isn't valid JSON: {error}. Send one JSON object"))
}

/// Converts serde's message about the value at `path`.
fn field_error(path: &Path, message: &str) -> ApiError {
    let message = message.rsplit_once(" at line ").map_or(message, |(problem, _)| problem);
    let parent = path.iter().next().map(|_| path.to_string());
    // Serde reports a missing field at the object that lacks it.
    let missing = message.strip_prefix("missing field `").and_then(|rest| rest.strip_suffix('`'));
    match (parent, missing) {
        (Some(parent), Some(name)) => required(&format!("{parent}.{name}")),
        (None, Some(name)) => required(name),
        (Some(field), None) => ApiError::invalid_field(&field, without_rust_types(message)),
        (None, None) => ApiError::Malformed(without_rust_types(message)),
    }
}

fn required(field: &str) -> ApiError {
    ApiError::invalid_field(field, "this field is required, so add it")
}

/// Replaces the expectations that serde words in terms of Rust.
fn without_rust_types(message: &str) -> String {
    if matches!(message, "invalid digit found in string" | "cannot parse integer from empty string")
    {
        return "expected a non-negative integer".to_owned();
    }
    let Some((found, rust_type)) = message.rsplit_once(", expected ") else {
        return message.to_owned();
    };
    let expected = match rust_type {
        "u8" => "an integer from 0 to 255",
        "u16" => "an integer from 0 to 65535",
        "u32" => "an integer from 0 to 4294967295",
        "u64" | "usize" => "a non-negative integer",
        "a sequence" => "an array",
        "a map" => "an object",
        other if other.starts_with("struct ") => "an object",
        other => other,
    };
    format!("{found}, expected {expected}")
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::{ApiError, read_empty_query, read_json, read_query_string};

    #[derive(PartialEq, Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Order {
        amount: u64,
        #[serde(default)]
        parts: Vec<Self>,
    }

    fn named_field(error: ApiError) -> Option<String> {
        let ApiError::InvalidField { field, .. } = error else { return None };
        Some(field)
    }

    #[test]
    fn an_error_in_a_body_names_the_field() {
        for (body, field) in [
            ("{}", Some("amount")),
            (r#"{"amount":"1"}"#, Some("amount")),
            (r#"{"amount":1,"color":1}"#, Some("color")),
            (r#"{"amount":1,"parts":[{}]}"#, Some("parts[0].amount")),
            (r#"{"amount":1,"parts":[{"amount":-1}]}"#, Some("parts[0].amount")),
            (r#"{"amount":1"#, None),
            (r#"{"amount":1} 2"#, None),
            ("7", None),
        ] {
            let error = read_json::<Order>(body.as_bytes()).unwrap_err();
            assert!(!error.to_string().contains("u64"), "{error}");
            assert_eq!(named_field(error).as_deref(), field, "{body}");
        }
    }

    #[test]
    fn a_repeated_field_is_refused_at_any_depth() {
        let read = |body: &str| read_json::<serde_json::Value>(body.as_bytes());
        read(r#"{"a":{"a":[null,true,-1,1,0.5,"\n"]}}"#).unwrap();
        for body in [r#"{"amount":1,"amount":9}"#, r#"{"a":[{"amount":1,"\u0061mount":9}]}"#] {
            assert!(read(body).unwrap_err().to_string().contains("duplicate field `amount`"));
        }
    }

    #[test]
    fn an_error_in_a_query_names_the_parameter() {
        assert_eq!(read_query_string::<Order>(b"amount=1"), Ok(Order { amount: 1, parts: vec![] }));
        for (query, field) in [("", "amount"), ("amount=x", "amount"), ("color=1", "color")] {
            let error = read_query_string::<Order>(query.as_bytes()).unwrap_err();
            assert_eq!(named_field(error).as_deref(), Some(field), "{query}");
        }
        assert_eq!(read_empty_query(b""), Ok(()));
        let error = read_empty_query(b"limit=1").unwrap_err();
        assert_eq!(named_field(error).as_deref(), Some("limit"));
    }
}
