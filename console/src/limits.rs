//! Shows the usage of the policy's velocity limits.

use std::{cmp::Reverse, collections::BTreeMap};

use askama::Template;
use strongroom_api::{application::views::LimitUsed, failure::ApiError};
use strongroom_domain::{Amount, Asset, ClientId, Tokens};

use crate::{
    escape::{Markup, markup},
    format::{
        Tone, count, duration, list_amount, plain, short_id, state_as, thousandths, value, words,
    },
    frame::PageContext,
};

#[derive(Template)]
#[template(path = "limits.html")]
struct Limits {
    lines: Vec<Line>,
    left_out: usize,
    /// Whether there are too many clients and destinations for the server to have checked them all.
    is_partial: bool,
}

struct Line {
    rule: String,
    /// The group whose transfers count toward the limit.
    whose: String,
    window: String,
    used: Markup,
    max: Markup,
    /// Whether the real usage is higher, because some transfers have no price.
    is_incomplete: bool,
    /// The used fraction of the limit, in thousandths.
    share: u128,
}

impl Limits {
    /// Sorts the limits that need attention first, because the page shows only some.
    fn new(mut lines: Vec<Line>) -> Self {
        lines.sort_by_key(|line| Reverse((line.is_near(), line.share)));
        let left_out = lines.len().saturating_sub(MAX_LINES);
        lines.truncate(MAX_LINES);
        Self { lines, left_out, is_partial: false }
    }
}

/// The most limits that a page shows.
const MAX_LINES: usize = 10;
/// The usage at which a limit needs attention, in thousandths.
pub(super) const NEARLY_FULL: u128 = 900;

impl Line {
    fn new(context: &PageContext, limit: &LimitUsed) -> Result<Self, ApiError> {
        let counted_id = limit.subject.as_deref().unwrap_or_default();
        let whose = match (limit.per.as_str(), &limit.label) {
            ("all", _) => "All withdrawals".to_owned(),
            ("initiator", _) => format!("Requested by {}", context.untyped_user(counted_id)),
            (_, Some(label)) => label.clone(),
            (per, None) => format!("{} …{}", words(per), short_id(counted_id)),
        };
        Self::read(&context.tokens, limit, whose)
    }

    fn read(tokens: &Tokens, limit: &LimitUsed, whose: String) -> Result<Self, ApiError> {
        let corrupt =
            |_| ApiError::Corrupt(format!("the use of the limit {} is corrupt", limit.rule));
        let used: Amount = limit.used.parse().map_err(corrupt)?;
        let max: Amount = limit.max.parse().map_err(corrupt)?;
        let shown = |amount| quantity(tokens, amount, &limit.unit);
        Ok(Self {
            rule: limit.rule.clone(),
            whose,
            window: duration(limit.window_s),
            used: shown(used),
            max: shown(max),
            is_incomplete: limit.is_incomplete,
            share: thousandths(used, max),
        })
    }

    fn percent(&self) -> u128 {
        self.share.div_euclid(10)
    }

    fn is_near(&self) -> bool {
        self.is_incomplete || self.share >= NEARLY_FULL
    }
}

/// Formats an amount whose `unit` is an asset, a currency or `transfers`.
pub(super) fn quantity(tokens: &Tokens, amount: Amount, unit: &str) -> Markup {
    if let Ok(asset) = unit.parse::<Asset>() {
        return list_amount(tokens, amount, asset);
    }
    if unit == "transfers" {
        return count(amount);
    }
    plain(&format!("{} {}", value(amount), unit.to_uppercase()))
}

/// Renders the limits that most need attention. Without a client, unused limits are omitted.
/// Returns `None` if there are none to show, or if the user may not read them.
pub(super) fn limits(
    context: &PageContext,
    client: Option<ClientId>,
) -> Result<Option<Markup>, ApiError> {
    if !context.may("read_limits") {
        return Ok(None);
    }
    let mut used_limits = context.application.limits_used(client)?;
    if let Some(client) = client.map(|client| client.to_string()) {
        used_limits.retain(|limit| limit.subject.as_ref() == Some(&client));
    } else {
        // Every wallet and client has a line for every limit, even in assets that it never holds.
        used_limits.retain(|limit| limit.used != "0" || limit.is_incomplete);
    }
    let lines = used_limits.iter().map(|limit| Line::new(context, limit));
    let lines = lines.collect::<Result<Vec<_>, _>>()?;
    let is_partial = client.is_none() && !context.state(|state| state.usage.lists_all_groups());
    Ok((!lines.is_empty()).then(|| markup(&Limits { is_partial, ..Limits::new(lines) })))
}

/// Renders how much of each velocity rule is used, by rule ID. If a rule keeps several sums, such as
/// one per client, the fullest counts. Empty if the user may not read limits.
pub(super) fn usage_by_rule(context: &PageContext) -> Result<BTreeMap<String, Markup>, ApiError> {
    if !context.may("read_limits") {
        return Ok(BTreeMap::new());
    }
    let is_partial = !context.state(|state| state.usage.lists_all_groups());
    let mut fullest = BTreeMap::<_, Line>::new();
    for limit in context.application.limits_used(None)? {
        let mut line = Line::read(&context.tokens, &limit, limit.per.clone())?;
        if let Some(other) = fullest.get(&limit.rule) {
            line.share = line.share.max(other.share);
            line.is_incomplete |= other.is_incomplete;
        }
        fullest.insert(limit.rule, line);
    }
    let usage = |line: &Line| {
        let may_be_higher = line.is_incomplete
            || (is_partial && ["client", "destination"].contains(&line.whose.as_str()));
        let bound = if may_be_higher { "at least " } else { "" };
        let whose = match line.whose.as_str() {
            "all" => String::new(),
            per => format!(" by the top {per}"),
        };
        let text = format!("{bound}{}% used{whose}", line.percent());
        if line.is_near() { state_as(Tone::Held, &text) } else { plain(&text) }
    };
    Ok(fullest.into_iter().map(|(rule, line)| (rule, usage(&line))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(unit: &str, used: &str, is_incomplete: bool) -> Line {
        let limit = LimitUsed {
            rule: "a-day".to_owned(),
            window_s: 86_400,
            per: "all".to_owned(),
            subject: None,
            label: None,
            used: used.to_owned(),
            max: "1000".to_owned(),
            unit: unit.to_owned(),
            is_incomplete,
        };
        Line::read(&Tokens::default(), &limit, "<b>".to_owned()).unwrap()
    }

    #[test]
    fn limits_that_may_be_full_are_shown_first() {
        let mut lines: Vec<_> = (0..MAX_LINES).map(|_| line("eur", "500", false)).collect();
        lines.push(line("eur", "0", true));
        let shown = Limits::new(lines);
        assert!(shown.lines[0].is_incomplete);
        assert_eq!((shown.lines.len(), shown.left_out), (MAX_LINES, 1));
    }

    /// A nearly exhausted limit also shows a warning.
    #[test]
    fn a_limit_says_how_much_of_it_is_used() {
        let shown = |unit: &str, used: &str, is_incomplete| {
            markup(&Limits::new(vec![line(unit, used, is_incomplete)])).0
        };
        let half = shown("transfers", "500", false);
        assert!(half.contains("width=\"50%\"") && !half.contains("near"), "{half}");
        assert!(half.contains("&lt;b&gt;") && half.contains("1 d"), "{half}");
        let nearly = shown("eur", "950", false);
        assert!(nearly.contains("near") && nearly.contains("9 EUR of 10 EUR"), "{nearly}");
        let unknown = shown("eur", "0", true);
        assert!(unknown.contains("at least"), "{unknown}");
    }
}
