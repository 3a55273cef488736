//! Cursor pagination with `limit`, `cursor` and `order`.

use std::{fmt, str::FromStr};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;
use strongroom_projections::{EVENTS, PAGE_LIMIT, Page, RowPage, Sort};

use super::ApiError;

/// The value of `object` in every page of a list.
pub(crate) const LIST_OBJECT: &str = "list";

/// Declares a list that always fits on one page. It is built by collecting its items.
macro_rules! list_of {
    ($(#[$doc:meta])* $name:ident: $item:ty) => {
        $(#[$doc])*
        #[derive(serde::Serialize, utoipa::ToSchema)]
        struct $name {
            /// Always `list`.
            #[schema(example = "list")]
            object: &'static str,
            /// All items.
            data: Vec<$item>,
            /// Always false.
            #[schema(example = false)]
            has_more: bool,
            /// Always null, because this list takes no cursor.
            next_cursor: Option<String>,
        }

        impl FromIterator<$item> for $name {
            fn from_iter<I: IntoIterator<Item = $item>>(items: I) -> Self {
                let data = items.into_iter().collect();
                Self { object: $crate::application::LIST_OBJECT, data, has_more: false, next_cursor: None }
            }
        }
    };
}
pub(super) use list_of;

/// The page of a list that a caller requests.
#[derive(Clone, Debug, Default)]
pub struct Paging {
    /// The maximum number of rows: 1 to 500. `None` means 100.
    pub limit: Option<u32>,
    /// Where the page begins.
    pub cursor: ListCursor,
    /// The direction of the list.
    pub order: ListOrder,
}

impl Paging {
    /// Returns the rows to read. Fails if the limit is out of range.
    pub fn page(&self) -> Result<Page, ApiError> {
        let newest_first = self.order == ListOrder::Desc;
        Ok(Page { limit: page_limit(self.limit)?, after: self.cursor.row, newest_first })
    }
}

/// Checks the parameter `limit`, and applies its default.
pub(super) fn page_limit(limit: Option<u32>) -> Result<u32, ApiError> {
    let limit = limit.unwrap_or(100);
    if (1..=PAGE_LIMIT).contains(&limit) {
        return Ok(limit);
    }
    Err(ApiError::invalid_field("limit", format!("expected 1 to {PAGE_LIMIT}, but got {limit}")))
}

/// The direction of a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ListOrder {
    /// The oldest row or the lowest value first.
    #[default]
    Asc,
    /// The newest row or the highest value first.
    Desc,
}

/// A position in a list. The default is its beginning.
///
/// Callers see it as an opaque, URL-safe string. It isn't authenticated, because it grants nothing:
/// the caller's filters and restrictions apply to every page.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(try_from = "String")]
pub struct ListCursor {
    /// The number of the last row that the caller has seen.
    row: Option<u64>,
    /// That row's value in the sort column. Several rows can have the same, so both are needed.
    sort_value: Option<String>,
    /// The list whose rows it counts. In another list, it would silently skip rows.
    list: Option<String>,
}

/// The fields of a [`ListCursor`], as they are encoded.
#[derive(Deserialize)]
struct EncodedCursor(Option<u64>, Option<String>, #[serde(default)] Option<String>);

/// A string that the server never returned as a [`ListCursor`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("expected the `next_cursor` of an earlier response of this list, unchanged")]
pub struct InvalidCursor;

impl ListCursor {
    /// Returns the position after a page of an unsorted list. An empty page ends where it began.
    pub(super) fn after_row(page: Page, last: Option<u64>) -> Self {
        Self { row: last.or(page.after), ..Self::default() }
    }

    /// Ties the cursor to a list. Fails if it is from another.
    pub(crate) fn within(self, list: &str) -> Result<Self, InvalidCursor> {
        if self.list.as_ref().is_some_and(|own| own != list) {
            return Err(InvalidCursor);
        }
        Ok(Self { list: Some(list.to_owned()), ..self })
    }

    /// Returns the position after an event. It includes the event's ID, which exposes a cursor from
    /// a different history.
    pub(super) fn after_event(number: u64, id: &str) -> Self {
        Self {
            row: Some(number),
            sort_value: Some(id.to_owned()),
            list: Some(EVENTS.name.to_owned()),
        }
    }

    /// The inverse of [`Self::after_event`]. `None` at the beginning of the list.
    pub(super) fn event(&self) -> Option<(u64, &str)> {
        Some((self.row?, self.sort_value.as_deref().unwrap_or_default()))
    }

    /// Returns the position after a page that began at this cursor.
    #[must_use]
    pub fn advance(self, page: &RowPage, sort: Option<&Sort>) -> Self {
        let Some(last_row) = page.rows.last() else { return self };
        let sort_value = sort.map(|sort| {
            let value: &Value = last_row.get(sort.column);
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            if value.is_null() { String::new() } else { text }
        });
        Self { row: page.last, sort_value, ..self }
    }

    /// Returns the last row's value in the sort column, or `None` at the beginning of the list.
    /// Fails if the cursor is from a list that wasn't sorted.
    pub(crate) fn sort_value(&self) -> Result<Option<&str>, InvalidCursor> {
        self.row.map(|_| self.sort_value.as_deref().ok_or(InvalidCursor)).transpose()
    }
}

impl fmt::Display for ListCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let json = serde_json::to_vec(&(self.row, &self.sort_value, &self.list))
            .map_err(|_| fmt::Error)?;
        f.write_str(&URL_SAFE_NO_PAD.encode(json))
    }
}

impl Serialize for ListCursor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl FromStr for ListCursor {
    type Err = InvalidCursor;

    /// The empty string is the beginning, so that a loop needs no special first request.
    fn from_str(text: &str) -> Result<Self, InvalidCursor> {
        if text.is_empty() {
            return Ok(Self::default());
        }
        let json = URL_SAFE_NO_PAD.decode(text).map_err(|_| InvalidCursor)?;
        let EncodedCursor(row, sort_value, list) =
            serde_json::from_slice(&json).map_err(|_| InvalidCursor)?;
        Ok(Self { row, sort_value, list })
    }
}

impl TryFrom<String> for ListCursor {
    type Error = InvalidCursor;

    fn try_from(text: String) -> Result<Self, InvalidCursor> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::{InvalidCursor, ListCursor};

    #[test]
    fn a_cursor_survives_a_url_and_rejects_other_strings() {
        let sorted =
            ListCursor { row: Some(7), sort_value: Some("a&b=ü?".to_owned()), list: None };
        for cursor in [ListCursor::default(), sorted] {
            let text = cursor.to_string();
            assert!(text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)));
            assert_eq!(text.parse::<ListCursor>(), Ok(cursor));
        }
        let of_clients = ListCursor::default().within("clients").unwrap().to_string();
        assert_eq!(
            of_clients.parse::<ListCursor>().unwrap().within("deposits"),
            Err(InvalidCursor)
        );
        for text in ["7", "1200", "null", "a b"] {
            assert_eq!(text.parse::<ListCursor>(), Err(InvalidCursor), "{text}");
        }
    }
}
