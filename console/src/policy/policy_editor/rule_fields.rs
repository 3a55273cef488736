//! The fields of the rule form, and the choices that they offer.

use std::collections::BTreeSet;

use askama::Template;
use strongroom_api::{failure::ApiError, op::Op};
use strongroom_domain::{
    Asset,
    governance::ActiveGovernance,
    policy::{Day, EffectKind, LimitPer, MAX_TIERS, OnCompromise, Policy},
    screening::ScreeningCheck,
    wallet::Tier,
};
use strongroom_projections::{ClientRow, Filter, WalletRow, fold_for_search};

use super::{
    form::{
        FormValues, TRANSFERS, TextInput, VALUE, button, field, invalid, note, serialized, unchosen,
    },
    names,
    rule::{self, BALANCE_UNIT, FEE, LIMIT, OVER, TIER_UNIT},
};
use crate::{
    escape::{Markup, markup},
    format::{asset_name, capitalized, check_name, joined, network_name},
    frame::PageContext,
    list::{Choice, Named},
    policy::rule_summary::{
        ALLOWLISTED, RuleSummary, admitted_assets, currency, day_name, entity_name, per_name,
        response_name,
    },
};

/// With more choices than this, a condition has a search field instead of a checkbox for each.
const MAX_CHECKBOXES: usize = 8;
const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 86_400;

pub(super) const fn kind_name(kind: EffectKind) -> &'static str {
    match kind {
        EffectKind::Permit => "Allow",
        EffectKind::Forbid => "Block",
        EffectKind::MakerNotChecker => "Maker-checker",
        EffectKind::OwnWallets => "Own wallets only",
        EffectKind::Allowlist => "Cooling-off for new addresses",
        EffectKind::Tiers => "Approval tiers by amount",
        EffectKind::Approvals => "Approvals",
        EffectKind::Velocity => "Velocity limit",
        EffectKind::BookVelocity => "Velocity limit for book transfers",
        EffectKind::Hours => "Business hours",
        EffectKind::Delay => "Delay after approval",
        EffectKind::MaxFee => "Max network fee",
        EffectKind::MaxBalance => "Wallet balance",
        EffectKind::Cleared => "Screening",
        EffectKind::Compromise => "Response to a compromised signer",
    }
}

/// One of the sets in a rule's scope.
struct Condition {
    name: &'static str,
    label: &'static str,
    choices: Vec<Choice>,
}

/// Returns the name of a condition's search field.
fn search_name(condition: &str) -> String {
    format!("{condition}.search")
}

impl Condition {
    fn new(
        name: &'static str,
        label: &'static str,
        choices: impl IntoIterator<Item = Choice>,
    ) -> Self {
        Self { name, label, choices: choices.into_iter().collect() }
    }

    /// Ticks the checkbox of the choice that the search field names. Fails unless exactly one
    /// matches.
    fn resolve_search(&self, values: &mut FormValues) -> Result<(), ApiError> {
        let search_name = search_name(self.name);
        let text = values.get(&search_name);
        if text.is_empty() {
            return Ok(());
        }
        let part = fold_for_search(text);
        let mut found: Vec<_> = self.choices.iter().filter(|own| own.words == text).collect();
        if found.is_empty() {
            found.extend(
                self.choices.iter().filter(|own| fold_for_search(&own.words).contains(&part)),
            );
        }
        let [choice] = found.as_slice() else {
            let count = if found.is_empty() { "no" } else { "more than one" };
            let label = self.label.to_lowercase();
            return Err(invalid(format!(
                "{count} {label} matches “{text}”: choose one from the list"
            )));
        };
        values.0.retain(|(name, _)| *name != search_name);
        values.push(self.name, &choice.value);
        Ok(())
    }

    /// Renders nothing if there is nothing to choose or to show.
    fn render(&self, values: &FormValues) -> Option<Markup> {
        let checked = values.all(self.name);
        let is_searched = self.choices.len() > MAX_CHECKBOXES;
        let shown = self.choices.iter();
        let shown = shown.filter(|own| !is_searched || checked.contains(&own.value.as_str()));
        let shown = shown.map(|own| Choice::new(&own.value, &own.words)).collect();
        let mut controls = vec![values.checkboxes(self.name, shown)];
        if is_searched {
            let name = search_name(self.name);
            controls.push(markup(&TextInput {
                name: &name,
                label: self.label,
                placeholder: "Search by name",
                value: values.get(&name),
                suggestions: &self.choices,
            }));
            controls.push(button("refresh", "Add"));
        }
        (!self.choices.is_empty() || !checked.is_empty()).then(|| field(self.label, &controls, ""))
    }
}

/// What the rule form offers to one user.
pub(super) struct RuleChoices<'a> {
    policy: &'a Policy,
    /// The conditions that are always visible.
    common: [Condition; 3],
    /// The conditions under "More conditions".
    further: [Condition; 5],
    wallets: Vec<Named>,
    groups: BTreeSet<String>,
}

#[derive(Template)]
#[template(path = "policy-rule-form.html")]
struct RuleFields<'a> {
    name: &'a str,
    kind: EffectKind,
    kinds: Vec<Choice>,
    common: Markup,
    further: Markup,
    has_further: bool,
    effect: Markup,
    /// The rule in one line, once the form is complete.
    preview: Option<String>,
}

impl<'a> RuleChoices<'a> {
    pub(super) async fn read(
        context: &PageContext,
        governance: &ActiveGovernance,
        policy: &'a Policy,
        values: &FormValues,
    ) -> Result<Self, ApiError> {
        let wallets = context.named::<WalletRow>().await?;
        let mut clients = context.named::<ClientRow>().await?;
        // Only the newest clients are suggested.
        let search = values.get(&search_name(names::CLIENTS));
        if !search.is_empty() {
            let filter = Filter { search: vec![search.to_owned()], ..Filter::default() };
            clients.extend(context.named_where::<ClientRow>(filter).await?);
        }
        let mut initiators: Vec<_> = context.names.keys().map(ToString::to_string).collect();
        if context.may(Op::ReadUsers) {
            initiators.extend(governance.service_accounts.keys().map(ToString::to_string));
        }
        let entities = |name, label, ids: Vec<String>| {
            let checked = values.all(name).into_iter().map(str::to_owned);
            let ids: BTreeSet<_> = ids.into_iter().chain(checked).collect();
            let choices = ids.iter().map(|id| Choice::new(id, &entity_name(context, id)));
            let mut condition = Condition::new(name, label, choices);
            condition.choices.sort_by_cached_key(|choice| choice.words.to_lowercase());
            condition
        };
        let ids = |named: &[Named]| named.iter().map(|own| own.id.clone()).collect();
        let classes = policy.compliance.iter().flat_map(|rules| &rules.clients);
        let classes = classes.flat_map(|rules| &rules.classes);
        let classes = classes.map(|class| Choice::new(class.as_str(), class.as_str()));
        let tiers = Tier::ALL.map(|tier| Choice::new(tier.name(), &capitalized(tier.name())));
        let networks = policy.confirmations.keys();
        let networks = networks.map(|own| Choice::new(own.name(), &network_name(*own)));
        let labels: BTreeSet<_> =
            policy.destinations.iter().map(|own| own.label.as_str()).collect();
        let labels = labels.into_iter().map(|label| Choice::new(label, label));
        let destinations =
            [Choice::new(ALLOWLISTED, "Any named address")].into_iter().chain(labels);
        Ok(Self {
            policy,
            common: [
                Condition::new(names::CLASSES, "Client class", classes),
                Condition::new(names::WALLET_TIERS, "Wallet tier", tiers),
                Condition::new(
                    names::ASSETS,
                    "Asset",
                    admitted_assets(policy).into_iter().map(Choice::asset),
                ),
            ],
            further: [
                Condition::new(names::NETWORKS, "Network", networks),
                entities(names::WALLETS, "Wallet", ids(&wallets)),
                entities(names::CLIENTS, "Client", ids(&clients)),
                Condition::new(names::DESTINATIONS, "Destination", destinations),
                entities(names::INITIATORS, "Initiator", initiators),
            ],
            wallets,
            groups: governance.groups().keys().map(ToString::to_string).collect(),
        })
    }

    /// Turns the names in all search fields into checked choices.
    pub(super) fn resolve_searches(&self, values: &mut FormValues) -> Result<(), ApiError> {
        self.common.iter().chain(&self.further).try_for_each(|own| own.resolve_search(values))
    }

    pub(super) fn render(&self, context: &PageContext, values: &FormValues) -> Markup {
        let render = |conditions: &[Condition]| -> Vec<_> {
            conditions.iter().filter_map(|condition| condition.render(values)).collect()
        };
        let mut common = render(&self.common);
        let unit = values.select(OVER[1], "Amount over: unit", self.units(&[VALUE]));
        common.push(field("Amount over", &[values.input(OVER[0], "Amount over", "Any"), unit], ""));
        let is_set = |own: &Condition| {
            values.has(own.name) || !values.get(&search_name(own.name)).is_empty()
        };
        let kinds = EffectKind::ALL.iter().map(|kind| Choice::new(kind.id(), kind_name(*kind)));
        let mut kinds: Vec<_> = kinds.collect();
        kinds.sort_by(|a, b| a.words.cmp(&b.words));
        let rule = rule::from_values(values, self.policy).ok();
        markup(&RuleFields {
            name: values.get(names::NAME),
            kind: rule::kind(values),
            kinds,
            common: joined(&common),
            further: joined(&render(&self.further)),
            has_further: self.further.iter().any(is_set),
            effect: joined(&self.effect_fields(values)),
            preview: rule.map(|rule| RuleSummary::new(context, self.policy, &rule).sentence()),
        })
    }

    /// Returns the admitted assets, and those of [`VALUE`] and [`TRANSFERS`] that are in `others`.
    fn units(&self, others: &[&str]) -> Vec<Choice> {
        let value = currency(self.policy).map(|currency| Choice::new(VALUE, &currency));
        let both = value.into_iter().chain([Choice::new(TRANSFERS, TRANSFERS)]);
        let others = both.filter(|choice| others.contains(&choice.value.as_str()));
        unchosen(others.chain(admitted_assets(self.policy).into_iter().map(asset_unit)))
    }

    fn effect_fields(&self, values: &FormValues) -> Vec<Markup> {
        match rule::kind(values) {
            EffectKind::Permit => vec![note("Allows matching transfers if all other rules pass.")],
            EffectKind::Forbid => {
                vec![note("Blocks matching transfers, even if another rule allows them.")]
            }
            EffectKind::MakerNotChecker => {
                vec![note("The initiator can’t approve. This is enforced even without a rule.")]
            }
            EffectKind::OwnWallets => {
                vec![note("Matching wallets can only refill our other wallets.")]
            }
            EffectKind::Allowlist => vec![values.duration_field(names::COOLING_OFF, "Wait", DAY_S)],
            EffectKind::Tiers => self.tier_fields(values),
            EffectKind::Approvals => vec![self.approvers_field(values, "of.", "Approvals")],
            EffectKind::Velocity => {
                let per = [LimitPer::Wallet, LimitPer::Destination];
                self.velocity_fields(values, &[VALUE, TRANSFERS], &per)
            }
            EffectKind::BookVelocity => self.velocity_fields(values, &[VALUE], &[]),
            EffectKind::Hours => {
                let days = Day::ALL.map(|day| Choice::new(day.name(), &day_name(day.name())));
                let hours = [
                    values.input(names::FROM, "From", "08:00"),
                    values.input(names::TO, "To", "18:00"),
                ];
                let days = field("Days", &[values.checkboxes(names::DAYS, days.into())], "");
                vec![days, field("From and to", &hours, "In UTC, at the time of the request.")]
            }
            EffectKind::Delay => vec![values.duration_field(names::DELAY, "Wait", HOUR_S)],
            EffectKind::MaxFee => {
                let native = admitted_assets(self.policy).into_iter().filter(|own| own.is_native());
                vec![quantity_field(values, FEE, unchosen(native.map(asset_unit)))]
            }
            EffectKind::MaxBalance => {
                let wallets = self.wallets.iter().map(|own| Choice::new(&own.id, &own.name));
                vec![
                    values.select_field(BALANCE_UNIT, "Unit", self.units(&[])),
                    values.text_field(
                        names::LOW,
                        "Min",
                        "Below it, a refill is requested. Optional.",
                    ),
                    values.text_field(names::KEEP, "Target", ""),
                    values.text_field(names::MAX, "Max", "The excess moves without approval."),
                    values.select_field(names::COLDER, "Colder wallet", unchosen(wallets)),
                ]
            }
            EffectKind::Cleared => {
                let services =
                    self.policy.compliance.iter().flat_map(|rules| rules.services.keys());
                let checks = [ScreeningCheck::TravelRule, ScreeningCheck::Ownership].into_iter();
                let checks = checks.chain(services.cloned().map(ScreeningCheck::Service));
                let checks =
                    checks.map(|check| Choice::new(&check.to_string(), &check_name(&check)));
                let check = values.select_field(names::CHECK, "Check", unchosen(checks));
                vec![check, values.duration_field(names::MAX_AGE, "Valid for", DAY_S)]
            }
            EffectKind::Compromise => {
                let responses = [OnCompromise::Rotate, OnCompromise::Refresh]
                    .map(|response| Choice::new(&serialized(&response), response_name(response)));
                vec![values.select_field(names::RESPONSE, "Require", responses.into())]
            }
        }
    }

    /// `groupings` are offered besides those that every velocity limit supports.
    fn velocity_fields(
        &self,
        values: &FormValues,
        units: &[&str],
        groupings: &[LimitPer],
    ) -> Vec<Markup> {
        let per = [&[LimitPer::Client], groupings, &[LimitPer::Initiator, LimitPer::All]].concat();
        let per = per.iter().map(|per| Choice::new(&serialized(per), &capitalized(per_name(*per))));
        vec![
            quantity_field(values, LIMIT, self.units(units)),
            values.select_field(names::PER, "Counted", per.collect()),
            values.duration_field(names::WINDOW, "Rolling window", DAY_S),
        ]
    }

    fn tier_fields(&self, values: &FormValues) -> Vec<Markup> {
        let count = rule::tier_count(values) + usize::from(values.has(names::ADD_TIER));
        let mut fields = vec![values.select_field(TIER_UNIT, "Unit", self.units(&[VALUE]))];
        for index in 0..count.clamp(1, MAX_TIERS) {
            let (name, title) = (format!("tier{index}"), format!("Tier {}", index + 1));
            fields.extend([
                values.text_field(&name, &format!("{title}, up to"), ""),
                self.approvers_field(values, &format!("{name}.of."), &format!("{title} approvals")),
                values.duration_field(&format!("{name}.delay"), &format!("{title} delay"), 0),
            ]);
        }
        fields.push(button(names::ADD_TIER, "Add tier"));
        fields.push(note(
            "Amounts above the last tier are blocked. To remove a tier, clear its amount and approvals.",
        ));
        fields
    }

    /// Renders a field for the number of approvals from each group. The groups in `values` come
    /// first, so that a rule keeps their order, and keeps a group that has no members.
    fn approvers_field(&self, values: &FormValues, prefix: &str, label: &str) -> Markup {
        let mut groups: Vec<_> =
            values.0.iter().filter_map(|(name, _)| name.strip_prefix(prefix)).collect();
        let others = self.groups.iter().filter(|group| !values.has(&format!("{prefix}{group}")));
        groups.extend(others.map(String::as_str));
        let count = |group: &str| {
            let input =
                values.input(&format!("{prefix}{group}"), &format!("{label} of {group}"), "0");
            markup(&GroupCount { input, group })
        };
        field(label, &groups.into_iter().map(count).collect::<Vec<_>>(), "")
    }
}

#[derive(Template)]
#[template(ext = "html", source = "<label>{{ input }} of {{ group }}</label>")]
struct GroupCount<'a> {
    input: Markup,
    group: &'a str,
}

fn quantity_field(values: &FormValues, [name, unit]: [&str; 2], units: Vec<Choice>) -> Markup {
    let controls = [values.input(name, "At most", ""), values.select(unit, "At most: unit", units)];
    field("At most", &controls, "")
}

fn asset_unit(asset: Asset) -> Choice {
    Choice::new(&asset.to_string(), &asset_name(asset))
}
