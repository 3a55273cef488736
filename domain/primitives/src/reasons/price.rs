//! Refusals about price quotes.

use crate::Timestamp;

crate::define_reasons! {
    price_zero() =
        "the price must be greater than zero, or the asset would pass every limit";
    price_not_newer(quoted_at: Timestamp, latest: Timestamp) =
        "the price quoted at {quoted_at} is not newer than the current one, quoted at {latest}",
        next "Submit a more recent price";
}
