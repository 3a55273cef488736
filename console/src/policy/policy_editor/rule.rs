//! Converts between a policy rule and the values of its form.
//!
//! Both directions name every field of every kind, so a new one doesn't compile until the form has
//! it.

use strongroom_api::failure::ApiError;
use strongroom_domain::{
    Amount, Asset,
    policy::{
        Allowlist, ApprovalTier, Approvals, BookVelocity, Cleared, Compromise, Delay, EffectKind,
        Hours, Label, MAX_TIERS, MaxBalance, MaxFee, Measure, Policy, PolicyRule, Requirement,
        RuleEffect, Scope, Threshold, Tiers, Velocity, VelocityLimit,
    },
};

use super::{
    form::{FormValues, invalid, serialized},
    names,
};
use crate::policy::rule_summary::{measured, time_of_day};

/// The fields of quantities: each number, and its unit.
pub(super) const OVER: [&str; 2] = [names::OVER, "over.unit"];
pub(super) const LIMIT: [&str; 2] = ["limit", "limit.unit"];
pub(super) const FEE: [&str; 2] = ["fee", "fee.unit"];
/// The units that several numbers share.
pub(super) const TIER_UNIT: &str = "tiers.unit";
pub(super) const BALANCE_UNIT: &str = "balance.unit";

/// Returns the values with which the form starts when the user edits `rule`.
pub(super) fn to_values(rule: &PolicyRule, policy: &Policy) -> FormValues {
    let PolicyRule { id, scope, effect } = rule;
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
    let mut values = FormValues::default();
    values.push(names::NAME, id);
    values.push(names::TYPE, effect.kind());
    values.push_set(names::ASSETS, assets);
    values.push_set(names::NETWORKS, networks);
    values.push_set(names::WALLETS, wallets);
    values.push_set(names::WALLET_TIERS, wallet_tiers);
    values.push_set(names::CLIENTS, clients);
    values.push_set(names::CLASSES, classes);
    values.push_set(names::DESTINATIONS, destinations);
    values.push_set(names::INITIATORS, initiators);
    if let Some(over) = over {
        values.push_quantity(OVER, (*over).into(), policy);
    }
    push_effect(&mut values, effect, policy);
    values
}

fn push_effect(values: &mut FormValues, effect: &RuleEffect, policy: &Policy) {
    match effect {
        RuleEffect::Permit
        | RuleEffect::Forbid
        | RuleEffect::MakerNotChecker
        | RuleEffect::OwnWallets => {}
        RuleEffect::Allowlist(Allowlist { cooling_off_s }) => {
            values.push_duration(names::COOLING_OFF, *cooling_off_s);
        }
        RuleEffect::Tiers(Tiers { measure, tiers }) => {
            for (index, ApprovalTier { up_to, require, delay_s }) in tiers.iter().enumerate() {
                let name = format!("tier{index}");
                values.push_quantity([&name, TIER_UNIT], measured(*measure, *up_to), policy);
                push_requirements(values, &format!("{name}.of."), require);
                values.push_duration(&format!("{name}.delay"), *delay_s);
            }
        }
        RuleEffect::Approvals(Approvals { require }) => push_requirements(values, "of.", require),
        RuleEffect::Velocity(Velocity { window_s, per, max })
        | RuleEffect::BookVelocity(BookVelocity(Velocity { window_s, per, max })) => {
            values.push_quantity(LIMIT, *max, policy);
            values.push(names::PER, serialized(per));
            values.push_duration(names::WINDOW, *window_s);
        }
        RuleEffect::Hours(Hours { days, from_minute, to_minute }) => {
            values.push_set(names::DAYS, days);
            values.push(names::FROM, time_of_day(*from_minute));
            values.push(names::TO, time_of_day(*to_minute));
        }
        RuleEffect::Delay(Delay { seconds }) => values.push_duration(names::DELAY, *seconds),
        RuleEffect::MaxFee(MaxFee { asset, max }) => {
            values.push_quantity(FEE, VelocityLimit::Amount { asset: *asset, units: *max }, policy);
        }
        RuleEffect::MaxBalance(MaxBalance { asset, max, keep, low, colder }) => {
            for (name, units) in [(names::MAX, max), (names::KEEP, keep), (names::LOW, low)] {
                let amount = VelocityLimit::Amount { asset: *asset, units: *units };
                values.push_quantity([name, BALANCE_UNIT], amount, policy);
            }
            values.push(names::COLDER, colder);
        }
        RuleEffect::Cleared(Cleared { check, max_age_s }) => {
            values.push(names::CHECK, check);
            values.push_duration(names::MAX_AGE, *max_age_s);
        }
        RuleEffect::Compromise(Compromise { response }) => {
            values.push(names::RESPONSE, serialized(response));
        }
    }
}

/// Adds one field for each group, whose name follows `prefix`.
fn push_requirements(values: &mut FormValues, prefix: &str, require: &[Requirement]) {
    for Requirement { approvals, group } in require {
        values.push(&format!("{prefix}{group}"), approvals);
    }
}

/// Returns the chosen kind of rule. A new rule starts as a velocity limit.
pub(super) fn kind(values: &FormValues) -> EffectKind {
    values.parse_choice(names::TYPE, "Type").unwrap_or(EffectKind::Velocity)
}

/// Returns how many approval tiers the form has, including empty ones.
pub(super) fn tier_count(values: &FormValues) -> usize {
    (0..MAX_TIERS).take_while(|index| values.has(&format!("tier{index}"))).count()
}

/// Parses the form. [`Policy::check`] validates the result.
pub(super) fn from_values(values: &FormValues, policy: &Policy) -> Result<PolicyRule, ApiError> {
    let words: Vec<_> = values.get(names::NAME).split_whitespace().map(str::to_lowercase).collect();
    let id = Label::try_from(words.join("-")).ok().filter(Label::is_id);
    let id = id.ok_or_else(|| invalid("enter a name of up to 40 letters, digits and hyphens"))?;
    let scope = Scope {
        assets: values.parse_set(names::ASSETS)?,
        networks: values.parse_set(names::NETWORKS)?,
        wallets: values.parse_set(names::WALLETS)?,
        wallet_tiers: values.parse_set(names::WALLET_TIERS)?,
        clients: values.parse_set(names::CLIENTS)?,
        classes: values.parse_set(names::CLASSES)?,
        destinations: values.parse_set(names::DESTINATIONS)?,
        initiators: values.parse_set(names::INITIATORS)?,
        over: match values.get(names::OVER) {
            "" => None,
            _ => Some(threshold(values, OVER, "Amount over", policy)?),
        },
    };
    Ok(PolicyRule { id, scope, effect: effect(values, policy)? })
}

fn effect(values: &FormValues, policy: &Policy) -> Result<RuleEffect, ApiError> {
    let velocity = || {
        Ok::<_, ApiError>(Velocity {
            max: values.parse_quantity(LIMIT, "At most", policy)?,
            per: values.parse_choice(names::PER, "Counted")?,
            window_s: values.parse_duration(names::WINDOW, "Rolling window")?,
        })
    };
    Ok(match kind(values) {
        EffectKind::Permit => RuleEffect::Permit,
        EffectKind::Forbid => RuleEffect::Forbid,
        EffectKind::MakerNotChecker => RuleEffect::MakerNotChecker,
        EffectKind::OwnWallets => RuleEffect::OwnWallets,
        EffectKind::Allowlist => {
            Allowlist { cooling_off_s: values.parse_duration(names::COOLING_OFF, "Wait")? }.into()
        }
        EffectKind::Tiers => tiers(values, policy)?.into(),
        EffectKind::Approvals => Approvals { require: requirements(values, "of.")? }.into(),
        EffectKind::Velocity => velocity()?.into(),
        EffectKind::BookVelocity => BookVelocity(velocity()?).into(),
        EffectKind::Hours => Hours {
            days: values.parse_set(names::DAYS)?,
            from_minute: minute_of_day(values.get(names::FROM))?,
            to_minute: minute_of_day(values.get(names::TO))?,
        }
        .into(),
        EffectKind::Delay => Delay { seconds: values.parse_duration(names::DELAY, "Wait")? }.into(),
        EffectKind::MaxFee => {
            let (asset, max) = asset_amount(values, FEE, "At most", policy)?;
            MaxFee { asset, max }.into()
        }
        EffectKind::MaxBalance => {
            let amount = |name, label| asset_amount(values, [name, BALANCE_UNIT], label, policy);
            let (asset, max) = amount(names::MAX, "Max")?;
            let keep = amount(names::KEEP, "Target")?.1;
            let low = if values.get(names::LOW).is_empty() {
                Amount::ZERO
            } else {
                amount(names::LOW, "Min")?.1
            };
            let colder = values.parse_choice(names::COLDER, "Colder wallet")?;
            MaxBalance { asset, max, keep, low, colder }.into()
        }
        EffectKind::Cleared => Cleared {
            check: values.parse_choice(names::CHECK, "Check")?,
            max_age_s: values.parse_duration(names::MAX_AGE, "Valid for")?,
        }
        .into(),
        EffectKind::Compromise => {
            Compromise { response: values.parse_choice(names::RESPONSE, "Require")? }.into()
        }
    })
}

fn tiers(values: &FormValues, policy: &Policy) -> Result<Tiers, ApiError> {
    let mut rule = Tiers { measure: Measure::ReferenceValue, tiers: Vec::new() };
    for index in 0..tier_count(values) {
        let name = format!("tier{index}");
        let require = requirements(values, &format!("{name}.of."))?;
        if values.get(&name).is_empty() && require.is_empty() {
            continue;
        }
        let label = format!("Tier {}, up to", index + 1);
        let up_to;
        (rule.measure, up_to) = match threshold(values, [&name, TIER_UNIT], &label, policy)? {
            Threshold::Amount { asset, units } => (Measure::AssetAmount(asset), units),
            Threshold::Value { minor_units } => (Measure::ReferenceValue, minor_units),
        };
        let delay_s = values.parse_duration(&format!("{name}.delay"), "Delay")?;
        rule.tiers.push(ApprovalTier { up_to, require, delay_s });
    }
    Ok(rule)
}

/// Parses the fields that [`push_requirements`] adds. A group without a number isn't required.
fn requirements(values: &FormValues, prefix: &str) -> Result<Vec<Requirement>, ApiError> {
    let mut require = Vec::new();
    for (name, count) in &values.0 {
        let Some(group) = name.strip_prefix(prefix) else { continue };
        if !["", "0"].contains(&count.trim()) {
            let approvals = values.parse_number(name, &format!("Approvals of {group}"))?;
            let group = Label::try_from(group.to_owned()).map_err(invalid)?;
            require.push(Requirement { approvals, group });
        }
    }
    Ok(require)
}

fn threshold(
    values: &FormValues,
    names: [&str; 2],
    label: &str,
    policy: &Policy,
) -> Result<Threshold, ApiError> {
    match values.parse_quantity(names, label, policy)? {
        VelocityLimit::Amount { asset, units } => Ok(Threshold::Amount { asset, units }),
        VelocityLimit::Value { minor_units } => Ok(Threshold::Value { minor_units }),
        VelocityLimit::Count { .. } => Err(invalid(format!("choose another unit for “{label}”"))),
    }
}

fn asset_amount(
    values: &FormValues,
    names: [&str; 2],
    label: &str,
    policy: &Policy,
) -> Result<(Asset, Amount), ApiError> {
    match threshold(values, names, label, policy)? {
        Threshold::Amount { asset, units } => Ok((asset, units)),
        Threshold::Value { .. } => Err(invalid(format!("choose an asset for “{label}”"))),
    }
}

/// Parses `08:30` into minutes since midnight.
fn minute_of_day(text: &str) -> Result<u16, ApiError> {
    let minute = text.split_once(':').and_then(|(hour, minute)| {
        let (hour, minute) = (hour.parse::<u16>().ok()?, minute.parse::<u16>().ok()?);
        (hour <= 24 && minute < 60).then(|| hour * 60 + minute)
    });
    minute.ok_or_else(|| invalid("enter both hours like 08:30"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use super::*;
    use crate::policy::policy_editor::tests::policy;

    const ID: &str = "01900000-0000-7000-8000-000000000001";

    #[test]
    fn every_kind_of_rule_survives_the_form() {
        let examples = include_str!("../../../../domain/src/aggregates/policy/tests/examples.json");
        let scope = json!({
            "assets": ["bitcoin/btc"], "networks": ["bitcoin"], "wallets": [ID], "clients": [ID],
            "wallet_tiers": ["hot", "cold"], "classes": ["retail"], "initiators": [ID],
            "destinations": ["7 Seas", "allowlisted"], "over": { "value": { "minor_units": "1050" } },
        });
        let policy = policy(&json!([]));
        let mut kinds = BTreeSet::new();
        for effect in serde_json::from_str::<Vec<Value>>(examples).unwrap() {
            let rule = json!({ "id": "1-day", "scope": scope, "effect": effect });
            let rule: PolicyRule = serde_json::from_value(rule).unwrap();
            assert_eq!(from_values(&to_values(&rule, &policy), &policy).unwrap(), rule);
            kinds.insert(rule.effect.kind());
        }
        assert_eq!(kinds.len(), EffectKind::ALL.len());
    }

    #[test]
    fn an_amount_is_never_rounded_or_guessed() {
        let policy = policy(&json!([]));
        let parse = |amount, unit| {
            let mut values = FormValues::default();
            values.push(LIMIT[0], amount);
            values.push(LIMIT[1], unit);
            values.parse_quantity(LIMIT, "", &policy).ok().map(|limit| json!(limit))
        };
        let expected = json!({ "amount": { "asset": "bitcoin/btc", "units": "250000000" } });
        assert_eq!(parse("2.5", "bitcoin/btc"), Some(expected));
        for (amount, unit) in [("1,000", "value"), ("0.000000001", "bitcoin/btc"), ("1", "")] {
            assert_eq!(parse(amount, unit), None, "{amount}");
        }
    }
}
