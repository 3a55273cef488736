//! `/policy/edit`: collects changes to the policy in a draft, checks it, and submits it.
//!
//! Only one of the proposals based on a policy can come into force, so a draft can hold many
//! changes. The page stores nothing. Its parameters are:
//!
//! - `draft`: the changes so far (see [`Draft`]).
//! - `add=KIND` or `edit=PART`: the form to show. With `save`, its fields are applied to the draft.
//! - `seen`: the fingerprint of the edited part when its form was shown, to detect concurrent
//!   edits.
//! - `remove=PART` and `undo=PART`: the other two edits.
//! - `backtest`: runs the backtest.

mod backtest;
mod draft;
mod entries;
mod form;
mod gas_station;
mod max_float;
mod names;
mod review;
mod rule;
mod rule_fields;
mod service_fee;
#[cfg(test)]
pub(crate) mod tests;

use askama::Template;
use serde_json::{Value, json};
use strongroom_api::{
    failure::ApiError,
    op::Op,
    rest::{Problem, encoded},
};
use strongroom_domain::{
    Asset, Network,
    governance::ActiveGovernance,
    policy::{Destination, Policy},
    proposal::Subject,
};

use crate::{
    escape::Markup,
    format::{capitalized, joined},
    frame::{Page, PageContext},
    policy::{
        governance, is_based_on,
        policy_text::{differences, exposure_changes},
        rule_summary::time_span,
        undecided_changes,
    },
};
use draft::{Draft, PolicyPart, find_destination, find_rule};
use form::{FormValues, invalid};
use review::{ChangeLine, DraftWarning};
use rule_fields::RuleChoices;

/// Returns `true` if the user may submit a draft.
pub(crate) fn may_edit(context: &PageContext) -> bool {
    context.may(Op::ProposePolicyChange)
}

/// What a form adds or edits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FormKind {
    Rule,
    MaxFloat(Asset),
    Destination,
    Token,
    Network,
    GasStation(Network),
    ServiceFee(Asset),
}

impl FormKind {
    /// The kinds that `add` opens. A gas station belongs to a network and a service fee to an asset,
    /// so `edit` also adds those.
    const ADDABLE: [Self; 4] = [Self::Rule, Self::Destination, Self::Token, Self::Network];

    /// Returns the value of the parameter `add`.
    const fn id(self) -> &'static str {
        match self {
            Self::Rule => "rule",
            Self::MaxFloat(_) => "max_float",
            Self::Destination => "destination",
            Self::Token => "token",
            Self::Network => "network",
            Self::GasStation(_) => "gas_station",
            Self::ServiceFee(_) => "service_fee",
        }
    }

    const fn noun(self) -> &'static str {
        match self {
            Self::MaxFloat(_) => "float limit",
            Self::Destination => "address",
            Self::GasStation(_) => "gas station",
            Self::ServiceFee(_) => "service fee",
            Self::Rule | Self::Token | Self::Network => self.id(),
        }
    }

    const fn is_removable(self) -> bool {
        matches!(
            self,
            Self::Rule
                | Self::Token
                | Self::GasStation(_)
                | Self::ServiceFee(_)
                | Self::MaxFloat(_)
        )
    }
}

/// The form beside the draft.
struct EditorForm {
    kind: FormKind,
    /// `None` if the form adds a part.
    edited: Option<PolicyPart>,
    values: FormValues,
    error: Option<ApiError>,
}

impl EditorForm {
    fn blank(kind: FormKind) -> Self {
        let kind = if FormKind::ADDABLE.contains(&kind) { kind } else { FormKind::Rule };
        Self { kind, edited: None, values: FormValues::default(), error: None }
    }

    /// Opens the form that the URL names, with the submitted values or else those of the edited part.
    fn open(query: FormValues, policy: &Policy) -> Result<Self, ApiError> {
        if query.get(names::EDIT).is_empty() {
            let kind =
                FormKind::ADDABLE.into_iter().find(|kind| kind.id() == query.get(names::ADD));
            return Ok(Self { values: query, ..Self::blank(kind.unwrap_or(FormKind::Rule)) });
        }
        let part: PolicyPart = query.get(names::EDIT).parse()?;
        let (kind, mut values) = match current_values(&part, policy) {
            Ok(current) => current,
            Err(error) => return Ok(Self { error: Some(error), ..Self::blank(FormKind::Rule) }),
        };
        let mut error = None;
        if query.get(names::SEEN) == part.fingerprint(policy) {
            values = query;
        } else if query.has(names::SEEN) {
            error =
                Some(invalid("another user has just changed this: review it, and edit it again"));
        }
        Ok(Self { kind, edited: Some(part), values, error })
    }

    const fn edited_token(&self) -> Option<Asset> {
        if let Some(PolicyPart::Token(asset)) = self.edited { Some(asset) } else { None }
    }

    const fn edited_network(&self) -> Option<Network> {
        if let Some(PolicyPart::Network(network)) = self.edited { Some(network) } else { None }
    }

    fn edited_destination<'a>(&self, policy: &'a Policy) -> Option<&'a Destination> {
        let Some(PolicyPart::Destination(network, address)) = &self.edited else { return None };
        find_destination(policy, *network, address)
    }

    /// Applies the form to the draft.
    fn save(&self, governance: &ActiveGovernance, draft: &mut Draft<'_>) -> Result<(), ApiError> {
        let mut next = draft.policy.clone();
        match self.kind {
            FormKind::Rule => {
                let rule = rule::from_values(&self.values, &next)?;
                let part = PolicyPart::Rule(rule.id.clone());
                if self.edited.as_ref() != Some(&part) && find_rule(&next, &rule.id).is_some() {
                    return Err(invalid(format!(
                        "a rule is already named {}: choose another name",
                        rule.id
                    )));
                }
                self.edited.as_ref().unwrap_or(&part).write(&mut next, json!(rule))?;
            }
            FormKind::MaxFloat(asset) => max_float::save(&self.values, &mut next, asset)?,
            FormKind::Destination => match self.edited_destination(&draft.policy) {
                Some(edited) => entries::save_functions(&self.values, &mut next, edited)?,
                None => entries::add_destination(&self.values, &mut next)?,
            },
            FormKind::GasStation(network) => gas_station::save(&self.values, &mut next, network)?,
            FormKind::ServiceFee(asset) => service_fee::save(&self.values, &mut next, asset)?,
            FormKind::Token => entries::save_token(&self.values, &mut next, self.edited_token())?,
            FormKind::Network => {
                entries::save_network(&self.values, &mut next, self.edited_network())?;
            }
        }
        // A new token can require a rule, which can't be written before the token exists. So a
        // token may leave the draft invalid, and an invalid draft accepts every edit.
        if self.kind != FormKind::Token && governance.check_next_policy(&draft.policy).is_ok() {
            governance.check_next_policy(&next)?;
        }
        draft.update(next)
    }
}

/// Returns the form that edits a part, with the part's values.
fn current_values(part: &PolicyPart, policy: &Policy) -> Result<(FormKind, FormValues), ApiError> {
    let current = match part {
        PolicyPart::Rule(id) => {
            let rule = find_rule(policy, id);
            let values = rule.map(|rule| rule::to_values(rule, policy));
            if values.as_ref().and_then(|own| rule::from_values(own, policy).ok()).as_ref() != rule
            {
                return Err(invalid(format!(
                    "the form can’t show all of the rule {id}: edit it in a policy file"
                )));
            }
            values.map(|values| (FormKind::Rule, values))
        }
        PolicyPart::MaxFloat(asset) => {
            Some((FormKind::MaxFloat(*asset), max_float::values(policy, *asset)?))
        }
        PolicyPart::Token(asset) => {
            policy.tokens.0.get(asset).map(|token| (FormKind::Token, entries::token_values(token)))
        }
        PolicyPart::Network(network) => {
            entries::network_values(policy, *network).map(|values| (FormKind::Network, values))
        }
        PolicyPart::GasStation(network) => {
            Some((FormKind::GasStation(*network), gas_station::values(policy, *network)?))
        }
        PolicyPart::ServiceFee(asset) => {
            Some((FormKind::ServiceFee(*asset), service_fee::values(policy, *asset)?))
        }
        PolicyPart::Destination(network, address) => find_destination(policy, *network, address)
            .map(|listed| (FormKind::Destination, entries::function_values(listed))),
    };
    current
        .ok_or_else(|| invalid(format!("the draft has no {} to edit", review::title(policy, part))))
}

/// Applies the parameters `remove` and `undo`. The result may be invalid, which the page then shows.
fn remove_or_undo(query: &FormValues, draft: &mut Draft<'_>) -> Result<(), ApiError> {
    for name in [names::REMOVE, names::UNDO].into_iter().filter(|name| query.has(name)) {
        let part: PolicyPart = query.get(name).parse()?;
        let content = if name == names::UNDO { part.read(draft.in_force) } else { Value::Null };
        let mut next = draft.policy.clone();
        part.write(&mut next, content)?;
        if matches!(part, PolicyPart::Destination(..)) {
            next.rules = next.without_unlisted_labels(&next.rules);
        }
        draft.update(next)?;
    }
    Ok(())
}

#[derive(Template)]
#[template(path = "policy-edit.html")]
struct EditorPage<'a> {
    context: &'a PageContext,
    draft: &'a Draft<'a>,
    /// The value of the parameter `draft`.
    encoded_draft: String,
    /// The start of a link to this page that keeps the draft. A parameter follows.
    link: String,
    changes: Vec<ChangeLine>,
    /// The names of the parts whose changes were dropped.
    conflicts: Vec<String>,
    /// `None` if nothing differs.
    submission: Option<Submission>,
    backtest: Option<Markup>,
    form: EditorForm,
    fields: Markup,
}

/// What happens if the draft is submitted.
struct Submission {
    /// Why the draft can't be submitted, if it can't.
    refusal: Option<String>,
    warnings: Vec<DraftWarning>,
    /// The warnings that the policy in force has too.
    known_warnings: Vec<DraftWarning>,
    /// The differences as approvers will read them.
    differences: Markup,
    /// The limits on an attacker that the draft changes, if any.
    exposure: Option<Markup>,
    /// The proposed policy.
    policy: Value,
    quorum: String,
    veto_period: Option<String>,
    /// The longest cooling-off period, if the draft adds a destination.
    cooling_off: Option<String>,
    only_tightens: bool,
    /// Whether another proposal based on the policy in force is pending.
    has_rival: bool,
}

impl Submission {
    async fn new(
        context: &PageContext,
        governance: &ActiveGovernance,
        draft: &Draft<'_>,
        changes: &[ChangeLine],
    ) -> Result<Self, ApiError> {
        let Draft { in_force, policy, .. } = draft;
        let mut refusal = proposal_refusal(context, governance, policy).await;
        let (mut warnings, known_warnings) = review::warnings(context, governance, draft, changes);
        let only_tightens = policy.tightens(in_force).is_ok();
        // A security officer can apply a draft that only tightens the policy without a proposal.
        // For that user, a reason to refuse the proposal is only a warning.
        if only_tightens
            && context.may(Op::TightenPolicy)
            && governance.check_next_policy(policy).is_ok()
            && let Some(text) = refusal.take()
        {
            let subject = "It can be applied now, but not submitted for approval".to_owned();
            warnings.push(DraftWarning { subject, text });
        }
        let wait = |seconds: u64| (seconds > 0).then(|| time_span(seconds));
        let adds_destination = changes.iter().any(|change| {
            matches!(change.part, PolicyPart::Destination(..)) && change.after.is_some()
        });
        Ok(Self {
            refusal,
            warnings,
            known_warnings,
            differences: differences(context, in_force, policy),
            exposure: exposure_changes(context, governance, policy),
            policy: json!(policy),
            quorum: context.quorum(&governance.quorums.policy),
            veto_period: wait(governance.quorums.policy_delay_s),
            cooling_off: wait(policy.cooling_off_s()).filter(|_| adds_destination),
            only_tightens,
            has_rival: undecided_changes(context)
                .await?
                .iter()
                .any(|row| is_based_on(row, in_force)),
        })
    }
}

/// Returns why the API would refuse the user's proposal of `policy`. For a user who may not propose
/// one, it only validates the policy, so that readers cause no requests to the nodes.
async fn proposal_refusal(
    context: &PageContext,
    governance: &ActiveGovernance,
    policy: &Policy,
) -> Option<String> {
    let error = if may_edit(context) {
        let subject = Subject::PolicyChange(policy.clone());
        context.application.preview_proposal(&context.caller, subject).await.err()?
    } else {
        ApiError::from(governance.check_next_policy(policy).err()?)
    };
    Some(match error.refusal() {
        Some(refusal) => review::explain(context, &refusal.reason),
        None => error.to_string(),
    })
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let governance = governance(&context)?;
    let query = FormValues(context.query()?);
    let runs_backtest = query.has(names::BACKTEST) && backtest::is_available(&context);
    let mut draft = Draft::decode(&governance.policy, query.get(names::DRAFT))?;
    let removal = remove_or_undo(&query, &mut draft);
    let mut form = EditorForm::open(query, &draft.policy)?;
    form.error = form.error.or(removal.err());
    if form.kind == FormKind::Rule && form.values.has(names::SEEN) {
        let choices = RuleChoices::read(&context, &governance, &draft.policy, &form.values).await?;
        form.error = form.error.or(choices.resolve_searches(&mut form.values).err());
    }
    if form.values.has(names::SAVE) && form.error.is_none() {
        match form.save(&governance, &mut draft) {
            Ok(()) => form = EditorForm::blank(form.kind),
            Err(error) => form.error = Some(error),
        }
    }
    let parts = draft.changed_parts().into_iter();
    let changes: Vec<_> = parts.map(|part| ChangeLine::new(&context, &draft, part)).collect();
    let (mut submission, mut backtest) = (None, None);
    if !changes.is_empty() {
        let reviewed = Submission::new(&context, &governance, &draft, &changes).await?;
        if runs_backtest && reviewed.refusal.is_none() {
            backtest = Some(backtest::run(&context, &governance, &draft.policy).await?);
        }
        submission = Some(reviewed);
    }
    let fields = fields(&context, &governance, &draft.policy, &form).await?;
    let encoded_draft = draft.encode();
    let page = EditorPage {
        context: &context,
        draft: &draft,
        link: format!("/policy/edit?draft={}&", encoded(&encoded_draft)),
        encoded_draft,
        changes,
        conflicts: draft.conflicts.iter().map(|part| review::title(draft.in_force, part)).collect(),
        submission,
        backtest,
        form,
        fields,
    };
    context.page("Edit policy", &page)
}

async fn fields(
    context: &PageContext,
    governance: &ActiveGovernance,
    policy: &Policy,
    form: &EditorForm,
) -> Result<Markup, ApiError> {
    let values = &form.values;
    Ok(match form.kind {
        FormKind::Rule => {
            RuleChoices::read(context, governance, policy, values).await?.render(context, values)
        }
        FormKind::MaxFloat(asset) => joined(&max_float::fields(values, asset)),
        FormKind::Destination => joined(&match form.edited_destination(policy) {
            Some(edited) => entries::function_fields(values, edited),
            None => entries::destination_fields(values, policy),
        }),
        FormKind::GasStation(network) => {
            joined(&gas_station::fields(context, values, network).await?)
        }
        FormKind::ServiceFee(asset) => joined(&service_fee::fields(context, values, asset).await?),
        FormKind::Token => joined(&entries::token_fields(values, policy, form.edited_token())),
        FormKind::Network => {
            joined(&entries::network_fields(values, policy, form.edited_network()))
        }
    })
}
