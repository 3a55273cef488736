//! Shows calls of contracts, and the moves that grant and revoke their allowances.

use askama::Template;
use strongroom_domain::{Network, call::Call};
use strongroom_projections::Row;

use crate::{
    approval_message::short_value,
    escape::{Markup, markup},
    format::plain,
    frame::PageContext,
};

#[derive(Template)]
#[template(path = "call-facts.html")]
struct CallFacts<'a> {
    call: &'a Call,
    values: Vec<(&'a str, String)>,
}

/// The function and each chosen value, as items of a list of facts.
pub(super) fn facts(context: &PageContext, call: &Call, network: Network) -> Markup {
    markup(&CallFacts { call, values: call.readable_values(network, &context.tokens) })
}

/// The [`facts`] of a transfer's row. Empty for a withdrawal.
pub(super) fn transfer_facts(context: &PageContext, row: &Row) -> Markup {
    let call = row.read("call").ok().zip(row.read("network").ok());
    call.map_or_else(|| plain(""), |(call, network)| facts(context, &call, network))
}

/// The words before the name of a transfer's destination, such as `call mint of`. `None` for a withdrawal.
pub(super) fn action(row: &Row) -> Option<String> {
    let Call { function, .. } = row.read("call").ok()?;
    if row.get("allows").is_null() {
        return Some(format!("call {} of", function.name()));
    }
    let verb = if function.is_revocation() { "revoke" } else { "grant" };
    Some(format!("{verb} an allowance of token"))
}
