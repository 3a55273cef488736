//! Paths into JSON columns, for queries that can't afford to parse a whole policy.

/// Returns the SQLite path of a nested field, and fails to compile unless each field exists.
///
/// `json_path!(Policy.prices, PriceSource.max_age_s)` is `"$.prices.max_age_s"`.
macro_rules! json_path {
    ($($owner:ident.$field:ident),+) => {{
        $(const _: usize = std::mem::offset_of!($owner, $field);)+
        concat!("$", $(".", stringify!($field)),+)
    }};
}

pub(crate) use json_path;
