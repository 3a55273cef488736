//! What amounts are worth, at the signed prices that the policy uses.

use askama::Template;
use strongroom_domain::{Amount, Asset};

use crate::{
    escape::{Markup, markup},
    format::value,
    frame::PageContext,
};

#[derive(Template)]
#[template(
    ext = "html",
    source = "{% if has_prices %}<small>{% if let Some(value) = value %}{{ value }} now{% else %}no current price{% endif %}</small>{% endif %}"
)]
struct Worth {
    /// Whether the policy names a source of prices.
    has_prices: bool,
    value: Option<Markup>,
}

impl PageContext {
    /// Returns nothing if the policy names no source of prices. Without a current price it says so.
    pub(super) fn worth(&self, amount: Amount, asset: Asset) -> Markup {
        let (has_prices, priced) = self.application.bus().read(|state| {
            let Ok(charter) = state.charter.in_force() else { return (false, None) };
            let policy = &charter.policy;
            (policy.prices.is_some(), policy.worth(asset, amount, &state.prices, self.now))
        });
        markup(&Worth { has_prices, value: priced.as_ref().map(value) })
    }
}
