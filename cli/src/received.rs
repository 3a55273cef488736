//! A typed response that remembers its JSON.

use std::ops::Deref;

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, Error as _},
};
use serde_json::Value;

/// A response, or an item of one. It dereferences to `T`, and serializes as the JSON that the
/// server sent, so that `--json` also prints the fields that `T` lacks.
pub struct Received<T> {
    value: T,
    json: Value,
}

impl<T> Deref for Received<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> Serialize for Received<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.json.serialize(serializer)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Received<T> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(input)?;
        Ok(Self { value: T::deserialize(&json).map_err(D::Error::custom)?, json })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use strongroom_api_types::responses::ReservesClosed;

    use super::Received;

    #[test]
    fn the_json_is_neither_completed_nor_trimmed() {
        let sent = json!({ "epoch": 3, "added_later": true });
        let received: Received<ReservesClosed> = serde_json::from_value(sent.clone()).unwrap();
        assert_eq!((received.epoch, json!(received)), (3, sent));
    }
}
