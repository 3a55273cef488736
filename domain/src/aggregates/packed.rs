//! Compact deserialization of the large collections in a snapshot.

use serde::{Deserialize, Deserializer};

/// Deserializes a large B-tree map or set from a snapshot into densely packed nodes. Serde inserts
/// elements one at a time, which leaves nodes almost half empty, whereas `collect` fills them.
pub(crate) fn packed<'de, C, D>(deserializer: D) -> Result<C, D::Error>
where
    C: Deserialize<'de> + IntoIterator + FromIterator<C::Item>,
    D: Deserializer<'de>,
{
    Ok(C::deserialize(deserializer)?.into_iter().collect())
}
