//! Summarizes a policy rule in a few words, for the table of rules and the editor. Approvers sign the
//! longer sentences of `policy_text.rs`.

use std::collections::BTreeSet;

use strongroom_domain::{
    Amount, Asset,
    policy::{
        CENTS, Hours, LimitPer, MaxBalance, Measure, OnCompromise, Policy, PolicyRule, Requirement,
        RuleEffect, Scope, Threshold, Tiers, Velocity, VelocityLimit,
    },
    wallet::Tier,
};

use crate::{
    format::{
        amount_text, asset_name, capitalized, check_name, network_name, short_id, with_commas,
    },
    frame::PageContext,
    policy::policy_text::name_of,
};

/// The label that selects every destination with an allowlist entry of its own.
pub(crate) const ALLOWLISTED: &str = "allowlisted";
/// The units of durations and their lengths in seconds, longest first.
pub(crate) const TIME_UNITS: [(&str, u64); 4] =
    [("day", 86_400), ("hour", 3_600), ("minute", 60), ("second", 1)];

/// When a rule applies, and what it then requires.
pub(crate) struct RuleSummary {
    /// The conditions, which must all match. Empty if the rule applies to every transfer.
    pub(crate) conditions: Vec<String>,
    /// One line, or one for each approval tier.
    pub(crate) lines: Vec<SummaryLine>,
}

/// A requirement, split so that a page can emphasize its key figure.
#[derive(Default)]
pub(crate) struct SummaryLine {
    pub(crate) before: String,
    pub(crate) figure: String,
    pub(crate) after: String,
    /// Such as `2 of treasury + 1 of board`. Empty if the rule isn't about approvals.
    pub(crate) approvers: String,
}

impl SummaryLine {
    fn new(before: &str, figure: String, after: &str) -> Self {
        Self { before: before.to_owned(), figure, after: after.to_owned(), ..Self::default() }
    }

    fn text(text: &str) -> Self {
        Self::new(text, String::new(), "")
    }
}

impl RuleSummary {
    /// `policy` supplies the tokens and the currency.
    pub(crate) fn new(context: &PageContext, policy: &Policy, rule: &PolicyRule) -> Self {
        let mut conditions = conditions(context, policy, &rule.scope);
        // A symbol alone is ambiguous, because assets on different networks can share one.
        let fee_asset =
            if let RuleEffect::MaxFee(fee) = &rule.effect { Some(fee.asset) } else { None };
        let assets = [threshold_asset(&rule.scope), effect_asset(&rule.effect)];
        let assets: BTreeSet<_> = assets.into_iter().flatten().collect();
        let is_unnamed = |asset: &Asset| rule.scope.assets != [*asset].into();
        conditions.extend(assets.into_iter().filter(is_unnamed).map(asset_name));
        let fee_asset = fee_asset.filter(is_unnamed);
        conditions.extend(fee_asset.map(|asset| format!("Fees in {}", asset_name(asset))));
        Self { conditions, lines: lines(context, policy, &rule.effect) }
    }

    pub(crate) fn has_approvers(&self) -> bool {
        self.lines.iter().any(|line| !line.approvers.is_empty())
    }

    /// Joins everything into one line, such as `Hot wallets: 3 BTC per wallet in 24 hours`.
    pub(crate) fn sentence(&self) -> String {
        let lines = self.lines.iter().map(|SummaryLine { before, figure, after, approvers }| {
            let separator = if approvers.is_empty() { "" } else { ": " };
            format!("{before}{figure}{after}{separator}{approvers}")
        });
        let conditions = self.conditions.join(" · ");
        let conditions = if conditions.is_empty() { "Any transfer" } else { &conditions };
        format!("{conditions}: {}", lines.collect::<Vec<_>>().join("; "))
    }
}

/// Returns the native assets of the admitted networks, and the admitted tokens.
pub(crate) fn admitted_assets(policy: &Policy) -> BTreeSet<Asset> {
    let native = policy.confirmations.keys().map(|network| network.native_asset());
    native.chain(policy.tokens.0.keys().copied()).collect()
}

/// Returns the one asset to which an amount in the rule restricts it, whatever its scope's assets.
pub(crate) fn limited_asset(rule: &PolicyRule) -> Option<Asset> {
    effect_asset(&rule.effect).or(threshold_asset(&rule.scope))
}

fn threshold_asset(scope: &Scope) -> Option<Asset> {
    let Threshold::Amount { asset, .. } = scope.over? else { return None };
    Some(asset)
}

fn effect_asset(effect: &RuleEffect) -> Option<Asset> {
    let velocity =
        if let RuleEffect::BookVelocity(book) = effect { &book.0.into() } else { effect };
    if let RuleEffect::Velocity(Velocity { max: VelocityLimit::Amount { asset, .. }, .. })
    | RuleEffect::Tiers(Tiers { measure: Measure::AssetAmount(asset), .. })
    | RuleEffect::MaxBalance(MaxBalance { asset, .. }) = velocity
    {
        return Some(*asset);
    }
    None
}

/// Returns `Hot wallets`, for example.
pub(crate) fn tier_name(tier: Tier) -> String {
    format!("{} wallets", capitalized(tier.name()))
}

/// Names a wallet, client or user. The end of the ID follows, because names aren't unique.
pub(crate) fn entity_name(context: &PageContext, id: &str) -> String {
    let name = name_of(context, id).unwrap_or_default();
    format!("{name} …{}", short_id(id)).trim_start().to_owned()
}

fn conditions(context: &PageContext, policy: &Policy, scope: &Scope) -> Vec<String> {
    fn any_of<T>(prefix: &str, set: &BTreeSet<T>, name: impl Fn(&T) -> String) -> Option<String> {
        let names: Vec<_> = set.iter().map(name).collect();
        (!names.is_empty()).then(|| format!("{prefix}{}", names.join(" or ")))
    }
    let Scope {
        assets,
        networks,
        wallets,
        wallet_tiers,
        clients,
        classes,
        destinations,
        initiators,
        over,
    } = scope;
    let conditions = [
        any_of("", wallet_tiers, |tier| tier_name(*tier)),
        any_of("Wallet ", wallets, |id| entity_name(context, &id.to_string())),
        any_of("On ", networks, |network| network_name(*network)),
        any_of("", assets, |asset| asset_name(*asset)),
        any_of("Client class ", classes, ToString::to_string),
        any_of("Client ", clients, |id| entity_name(context, &id.to_string())),
        any_of("To ", destinations, |label| match label.as_str() {
            ALLOWLISTED => "any named address".to_owned(),
            label => format!("“{label}”"),
        }),
        any_of("Initiated by ", initiators, |id| entity_name(context, &id.to_string())),
        over.map(|over| format!("Over {}", quantity(policy, over.into()))),
    ];
    conditions.into_iter().flatten().collect()
}

fn lines(context: &PageContext, policy: &Policy, effect: &RuleEffect) -> Vec<SummaryLine> {
    let line = match effect {
        RuleEffect::Permit => SummaryLine::new("", "Allow".to_owned(), ""),
        RuleEffect::Forbid => SummaryLine::new("", "Block".to_owned(), ""),
        RuleEffect::MakerNotChecker => SummaryLine::text("The initiator can’t approve"),
        RuleEffect::OwnWallets => SummaryLine::text("Only refills of our own wallets"),
        RuleEffect::Allowlist(rule) if rule.cooling_off_s == 0 => {
            SummaryLine::text("No cooling-off for new addresses")
        }
        RuleEffect::Allowlist(rule) => {
            SummaryLine::new("New addresses wait ", time_span(rule.cooling_off_s), "")
        }
        RuleEffect::Tiers(tiers) => return tier_lines(context, policy, tiers),
        RuleEffect::Approvals(rule) => SummaryLine {
            approvers: approvers(context, &rule.require),
            ..SummaryLine::text("Any amount")
        },
        RuleEffect::Velocity(limit) => velocity_line("", policy, limit),
        RuleEffect::BookVelocity(limit) => velocity_line("Book transfers of ", policy, &limit.0),
        RuleEffect::Hours(Hours { days, from_minute, to_minute }) => {
            let days: Vec<_> = days.iter().map(|day| day_name(day.name())).collect();
            let hours = format!("{}–{} UTC", time_of_day(*from_minute), time_of_day(*to_minute));
            SummaryLine::new("Only ", hours, &format!(" on {}", days.join(", ")))
        }
        RuleEffect::Delay(delay) => {
            SummaryLine::new("Wait ", time_span(delay.seconds), " after approval")
        }
        RuleEffect::MaxFee(fee) => {
            SummaryLine::new("Fee up to ", amount_text(&policy.tokens, fee.max, fee.asset), "")
        }
        RuleEffect::MaxBalance(MaxBalance { asset, max, keep, low, colder }) => {
            let [max, keep, min] =
                [max, keep, low].map(|units| amount_text(&policy.tokens, *units, *asset));
            let colder = entity_name(context, &colder.to_string());
            let refill = if low.is_zero() { "no refills".to_owned() } else { format!("min {min}") };
            SummaryLine::new(
                "Max ",
                max,
                &format!(", target {keep}, {refill}; colder wallet {colder}"),
            )
        }
        RuleEffect::Cleared(rule) => {
            let validity = format!(", valid for {}", time_span(rule.max_age_s));
            SummaryLine::new("", check_name(&rule.check), &validity)
        }
        RuleEffect::Compromise(rule) => {
            SummaryLine::new("After a compromise: ", response_name(rule.response).to_owned(), "")
        }
    };
    vec![line]
}

fn tier_lines(
    context: &PageContext,
    policy: &Policy,
    Tiers { measure, tiers }: &Tiers,
) -> Vec<SummaryLine> {
    let lines = tiers.iter().map(|tier| {
        let delay = (tier.delay_s > 0).then(|| format!(", delay of {}", time_span(tier.delay_s)));
        let up_to = quantity(policy, measured(*measure, tier.up_to));
        let line = SummaryLine::new("Up to ", up_to, &delay.unwrap_or_default());
        SummaryLine { approvers: approvers(context, &tier.require), ..line }
    });
    let above = SummaryLine { approvers: "Blocked".to_owned(), ..SummaryLine::text("Above") };
    lines.chain([above]).collect()
}

/// Pairs the limit of an approval tier with its unit.
pub(crate) const fn measured(measure: Measure, units: Amount) -> VelocityLimit {
    match measure {
        Measure::AssetAmount(asset) => VelocityLimit::Amount { asset, units },
        Measure::ReferenceValue => VelocityLimit::Value { minor_units: units },
    }
}

fn velocity_line(before: &str, policy: &Policy, limit: &Velocity) -> SummaryLine {
    let after = format!(" {} in {}", per_name(limit.per), time_span(limit.window_s));
    SummaryLine::new(before, quantity(policy, limit.max), &after)
}

pub(crate) const fn per_name(per: LimitPer) -> &'static str {
    match per {
        LimitPer::Wallet => "per wallet",
        LimitPer::Client => "per client",
        LimitPer::Destination => "per destination",
        LimitPer::Initiator => "per initiator",
        LimitPer::All => "in total",
    }
}

pub(crate) const fn response_name(response: OnCompromise) -> &'static str {
    match response {
        OnCompromise::Refresh => "Share refresh or key rotation",
        OnCompromise::Rotate => "Key rotation",
    }
}

fn approvers(context: &PageContext, require: &[Requirement]) -> String {
    if require.is_empty() {
        return "No additional approvers".to_owned();
    }
    context.quorum(require)
}

/// Formats an exact amount, value or number of transfers.
fn quantity(policy: &Policy, limit: VelocityLimit) -> String {
    match limit {
        VelocityLimit::Amount { asset, units } => amount_text(&policy.tokens, units, asset),
        VelocityLimit::Value { minor_units } => {
            let number = with_commas(minor_units.with_decimals(CENTS).trim_end_matches(".00"));
            format!("{number} {}", currency(policy).unwrap_or_default())
        }
        VelocityLimit::Count { transfers: 1 } => "1 transfer".to_owned(),
        VelocityLimit::Count { transfers } => format!("{transfers} transfers"),
    }
}

/// Returns the reference currency, such as `USD`, if the policy has a price source.
pub(crate) fn currency(policy: &Policy) -> Option<String> {
    Some(policy.prices.as_ref()?.currency.as_str().to_uppercase())
}

/// Shortens `monday` to `Mon`.
pub(crate) fn day_name(day: &str) -> String {
    capitalized(&format!("{day:.3}"))
}

/// Formats minutes since midnight as `08:30`.
pub(crate) fn time_of_day(minute: u16) -> String {
    format!("{:02}:{:02}", minute / 60, minute % 60)
}

/// Expresses a duration exactly, in the longest unit that divides it. One day is 24 hours, as
/// limits are usually quoted.
pub(crate) fn in_time_unit(seconds: u64) -> (u64, &'static str) {
    let mut units = TIME_UNITS.into_iter().skip(usize::from(seconds <= 86_400));
    let unit = units.find(|(_, length)| seconds.is_multiple_of(*length));
    unit.map_or((seconds, "second"), |(name, length)| (seconds / length, name))
}

/// Formats an exact duration, such as `36 hours`.
pub(crate) fn time_span(seconds: u64) -> String {
    let (count, unit) = in_time_unit(seconds);
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::time_span;

    #[test]
    fn a_duration_is_never_rounded() {
        let spans = [3_600, 86_400, 129_600, 604_800, 5_400, 86_401].map(time_span);
        let expected = ["1 hour", "24 hours", "36 hours", "7 days", "90 minutes", "86401 seconds"];
        assert_eq!(spans, expected);
    }
}
