//! Shows the usage of the policy's velocity limits.

use std::{cmp::Reverse, collections::BTreeMap};

use askama::Template;
use strongroom_api::{
    application::views::COUNT_UNIT, application::views::LimitUsed, failure::ApiError, op::Op,
};
use strongroom_domain::{Amount, Asset, ClientId, Tokens, UserId, policy::LimitPer};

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
pub(crate) const NEARLY_FULL: u128 = 900;

impl Line {
    fn new(context: &PageContext, limit: &LimitUsed) -> Result<Self, ApiError> {
        let corrupt =
            || ApiError::Corrupt(format!("the use of the limit {} is corrupt", limit.rule));
        let subject = limit.subject.as_deref().ok_or_else(corrupt);
        let whose = match limit.per {
            LimitPer::All => "All withdrawals".to_owned(),
            LimitPer::Initiator => {
                let user: UserId = subject?.parse().map_err(|_| corrupt())?;
                format!("Requested by {}", context.user(user))
            }
            LimitPer::Wallet | LimitPer::Client | LimitPer::Destination => match &limit.label {
                Some(label) => label.clone(),
                None => format!("{} …{}", words(noun(limit.per)), short_id(subject?)),
            },
        };
        Ok(Self::read(&context.tokens, limit, whose))
    }

    fn read(tokens: &Tokens, limit: &LimitUsed, whose: String) -> Self {
        let shown = |amount| quantity(tokens, amount, &limit.unit);
        Self {
            rule: limit.rule.clone(),
            whose,
            window: duration(limit.window_s),
            used: shown(limit.used),
            max: shown(limit.max),
            is_incomplete: limit.is_incomplete,
            share: thousandths(limit.used, limit.max),
        }
    }

    fn percent(&self) -> u128 {
        self.share.div_euclid(10)
    }

    fn is_near(&self) -> bool {
        self.is_incomplete || self.share >= NEARLY_FULL
    }
}

/// Names what a limit keeps one sum for.
const fn noun(per: LimitPer) -> &'static str {
    match per {
        LimitPer::Wallet => "wallet",
        LimitPer::Client => "client",
        LimitPer::Destination => "destination",
        LimitPer::Initiator => "initiator",
        LimitPer::All => "institution",
    }
}

/// Formats an amount whose `unit` is an asset, a currency or `transfers`.
pub(crate) fn quantity(tokens: &Tokens, amount: Amount, unit: &str) -> Markup {
    if let Ok(asset) = unit.parse::<Asset>() {
        return list_amount(tokens, amount, asset);
    }
    if unit == COUNT_UNIT {
        return count(amount);
    }
    plain(&format!("{} {}", value(amount), unit.to_uppercase()))
}

/// Renders the limits that most need attention. Without a client, unused limits are omitted.
/// Returns `None` if there are none to show, or if the user may not read them.
pub(crate) fn limits(
    context: &PageContext,
    client: Option<ClientId>,
) -> Result<Option<Markup>, ApiError> {
    if !context.may(Op::ReadLimits) {
        return Ok(None);
    }
    let mut used_limits = context.application.limits_used(client)?;
    if let Some(client) = client.map(|client| client.to_string()) {
        used_limits.retain(|limit| limit.subject.as_ref() == Some(&client));
    } else {
        // Every wallet and client has a line for every limit, even in assets that it never holds.
        used_limits.retain(|limit| !limit.used.is_zero() || limit.is_incomplete);
    }
    let lines = used_limits.iter().map(|limit| Line::new(context, limit));
    let lines = lines.collect::<Result<Vec<_>, _>>()?;
    let is_partial = client.is_none() && !context.state(|state| state.usage.lists_all_groups());
    Ok((!lines.is_empty()).then(|| markup(&Limits { is_partial, ..Limits::new(lines) })))
}

/// Renders how much of each velocity rule is used, by rule ID. If a rule keeps several sums, such as
/// one per client, the fullest counts. Empty if the user may not read limits.
pub(crate) fn usage_by_rule(context: &PageContext) -> Result<BTreeMap<String, Markup>, ApiError> {
    if !context.may(Op::ReadLimits) {
        return Ok(BTreeMap::new());
    }
    let is_partial = !context.state(|state| state.usage.lists_all_groups());
    let mut fullest = BTreeMap::<_, (LimitPer, Line)>::new();
    for limit in context.application.limits_used(None)? {
        let mut line = Line::read(&context.tokens, &limit, noun(limit.per).to_owned());
        if let Some((_, other)) = fullest.get(&limit.rule) {
            line.share = line.share.max(other.share);
            line.is_incomplete |= other.is_incomplete;
        }
        fullest.insert(limit.rule, (limit.per, line));
    }
    let usage = |per: LimitPer, line: &Line| {
        let may_be_higher = line.is_incomplete
            || (is_partial && matches!(per, LimitPer::Client | LimitPer::Destination));
        let bound = if may_be_higher { "at least " } else { "" };
        let whose = if per == LimitPer::All {
            String::new()
        } else {
            format!(" by the top {}", line.whose)
        };
        let text = format!("{bound}{}% used{whose}", line.percent());
        if line.is_near() { state_as(Tone::Warning, &text) } else { plain(&text) }
    };
    Ok(fullest.into_iter().map(|(rule, (per, line))| (rule, usage(per, &line))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(unit: &str, used: &str, is_incomplete: bool) -> Line {
        let limit = LimitUsed {
            rule: "a-day".to_owned(),
            window_s: 86_400,
            per: LimitPer::All,
            subject: None,
            label: None,
            used: used.parse().unwrap(),
            max: Amount::new(1000),
            unit: unit.to_owned(),
            is_incomplete,
        };
        Line::read(&Tokens::default(), &limit, "<b>".to_owned())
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
