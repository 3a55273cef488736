//! Turns a [`Reason`] into the message that the API, the CLI and the console show.

use super::{AssetAmount, FiatAmount, Reason, ReasonParam};
use crate::{CENTS, Label, LabelTarget, Tokens, UserId, escape::untrusted, format_amount};
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, fmt};

static NO_TOKENS: Tokens = Tokens(BTreeMap::new());

/// The labels that a [`ReasonRenderer`] shows in place of IDs.
pub trait LabelLookup: fmt::Debug + Sync {
    /// Returns the entity's current label, if it has one.
    fn label(&self, entity: LabelTarget) -> Option<&Label>;
}

/// What a [`ReasonRenderer`] reads from the ledger's state.
pub trait RenderContext {
    /// Returns the tokens that the policy admits, or `None` before the log is initialized.
    fn admitted_tokens(&self) -> Option<&Tokens>;
    /// Returns the labels of all entities.
    fn labels(&self) -> &dyn LabelLookup;
}

/// Renders reasons in human units, and with names instead of IDs.
///
/// A message is always a single line without control characters, even if the reason came from a
/// malicious signer or a compromised server. The default renderer knows no names or tokens.
#[derive(Clone, Copy, Default, Debug)]
pub struct ReasonRenderer<'a> {
    tokens: Option<&'a Tokens>,
    labels: Option<&'a dyn LabelLookup>,
    user_names: Option<&'a BTreeMap<UserId, Label>>,
}

impl<'a> ReasonRenderer<'a> {
    /// Creates a renderer that uses the state's token decimals and labels.
    pub fn new(state: &'a impl RenderContext) -> Self {
        Self { tokens: state.admitted_tokens(), labels: Some(state.labels()), user_names: None }
    }

    /// Uses these token decimals, such as those of a draft policy.
    #[must_use]
    pub const fn with_tokens(self, tokens: &'a Tokens) -> Self {
        Self { tokens: Some(tokens), ..self }
    }

    /// Uses only these labels, such as those that a caller is authorized to read.
    #[must_use]
    pub const fn with_labels(self, labels: &'a dyn LabelLookup) -> Self {
        Self { labels: Some(labels), ..self }
    }

    /// Adds users' names, which are personal data and therefore not in the log.
    #[must_use]
    pub const fn with_user_names(self, names: &'a BTreeMap<UserId, Label>) -> Self {
        Self { user_names: Some(names), ..self }
    }

    /// Returns the [summary](Self::summary), followed by the [next step](Self::next_step).
    pub fn message(&self, reason: &Reason) -> String {
        let summary = self.summary(reason);
        match self.next_step(reason) {
            Some(next_step) => format!("{summary}. {next_step}"),
            None => summary,
        }
    }

    /// Returns what happened, as a lowercase clause without a period. An unknown code is rendered
    /// as `code (name: value)`.
    pub fn summary(&self, reason: &Reason) -> String {
        let summary = match reason.template() {
            Some(template) => self.interpolate(template.summary, reason),
            None => self.code_and_params(reason),
        };
        match &reason.0.diagnostic {
            Some(diagnostic) => format!("{summary}: {diagnostic}"),
            None => summary,
        }
    }

    /// Returns what the reader should do about the reason, or else about its cause.
    pub fn next_step(&self, reason: &Reason) -> Option<String> {
        match reason.template().and_then(|template| template.next_step) {
            Some(next_step) => Some(self.interpolate(next_step, reason)),
            None => self.next_step(reason.cause()?),
        }
    }

    /// Returns the parameters as the API shows them: plain JSON values without type tags.
    ///
    /// Durations are in seconds. An amount has `asset`, `amount` in base units, and
    /// `amount_decimal`, which is null for a token that the policy doesn't admit.
    pub fn json_params(&self, reason: &Reason) -> Map<String, Value> {
        reason.params().map(|(name, value)| (name.to_owned(), self.json_param(value))).collect()
    }

    /// Formats an amount in whole units without trailing zeros: `6.52 LTC`.
    pub fn amount(&self, AssetAmount { amount, asset }: AssetAmount) -> String {
        match self.tokens().decimals(asset).filter(|_| asset == asset.without_item()) {
            Some(decimals) => format!("{} {}", format_amount(amount, decimals), asset.symbol()),
            None => self.tokens().display_amount(amount, asset),
        }
    }

    fn tokens(&self) -> &Tokens {
        self.tokens.unwrap_or(&NO_TOKENS)
    }

    /// Replaces each `{name}` in one pass, so that a value can't introduce another placeholder.
    fn interpolate(&self, template: &str, reason: &Reason) -> String {
        let mut text = String::new();
        let mut rest = template;
        while let Some((before, after)) = rest.split_once('{')
            && let Some((name, after)) = after.split_once('}')
        {
            text.push_str(before);
            text.extend(reason.param(name).map(|value| self.param_in(reason, value)));
            rest = after;
        }
        text + rest
    }

    /// Renders one of `reason`'s parameters. A signer chooses the cause in a report about itself,
    /// so that cause is quoted if part of it could pass for the report of another signer.
    fn param_in(&self, reason: &Reason, param: &ReasonParam) -> String {
        let text = self.param(param);
        let is_ambiguous = |cause| text.contains(';') || contains_signer_report(cause);
        if let ReasonParam::Reason(cause) = param
            && is_signer_report(reason)
            && is_ambiguous(cause)
        {
            return format!("{text:?}");
        }
        text
    }

    fn code_and_params(&self, reason: &Reason) -> String {
        let params: Vec<_> =
            reason.params().map(|(name, value)| format!("{name}: {}", self.param(value))).collect();
        if params.is_empty() {
            return reason.code().to_owned();
        }
        format!("{} ({})", reason.code(), params.join(", "))
    }

    fn param(&self, param: &ReasonParam) -> String {
        match param {
            ReasonParam::Number(number) => number.to_string(),
            ReasonParam::Amount(amount) => self.amount(*amount),
            ReasonParam::Fiat(FiatAmount { minor_units, currency }) => {
                let currency = untrusted(&currency.as_str().to_ascii_uppercase());
                format!("{} {currency}", minor_units.with_decimals(CENTS))
            }
            ReasonParam::Seconds(seconds) => duration(*seconds),
            ReasonParam::Time(time) => {
                let time = time.to_string().replace('T', " ");
                format!("{} UTC", time.split(['.', 'Z']).next().unwrap_or_default())
            }
            ReasonParam::Entity(entity) => self.entity(*entity),
            ReasonParam::User(user) => match self.user_names.and_then(|names| names.get(user)) {
                Some(name) => untrusted(name.as_str()),
                None => user.to_string(),
            },
            ReasonParam::Check(check) => check.description(),
            ReasonParam::Text(text) => untrusted(text),
            ReasonParam::Reason(cause) => self.summary(cause),
            ReasonParam::List(items) => {
                let separator = match items.first() {
                    None => return "none".to_owned(),
                    Some(ReasonParam::Reason(_)) => "; ",
                    Some(_) => ", ",
                };
                items.iter().map(|item| self.param(item)).collect::<Vec<_>>().join(separator)
            }
        }
    }

    /// The labels of clients and accounts aren't unique, and change without a quorum, so the end of
    /// the ID follows them.
    fn entity(&self, entity: LabelTarget) -> String {
        let id = entity.id();
        let Some(label) = self.labels.and_then(|labels| labels.label(entity)) else { return id };
        let label = untrusted(label.as_str());
        if entity.needs_quorum_to_edit() {
            return label;
        }
        format!("{label} (…{})", id.get(id.len().saturating_sub(8)..).unwrap_or_default())
    }

    fn json_param(&self, param: &ReasonParam) -> Value {
        match param {
            ReasonParam::Number(number) | ReasonParam::Seconds(number) => json!(number),
            ReasonParam::Amount(AssetAmount { amount, asset }) => {
                let decimal = self.tokens().decimals(*asset).map(|n| amount.with_decimals(n));
                json!({ "asset": asset, "amount": amount, "amount_decimal": decimal })
            }
            ReasonParam::Fiat(value) => json!(value),
            ReasonParam::Time(time) => json!(time),
            ReasonParam::Entity(entity) => json!(entity.id()),
            ReasonParam::User(user) => json!(user),
            ReasonParam::Check(check) => json!(check),
            ReasonParam::Text(text) => json!(text),
            ReasonParam::Reason(cause) => {
                json!({ "code": cause.code(), "params": self.json_params(cause) })
            }
            ReasonParam::List(items) => items.iter().map(|item| self.json_param(item)).collect(),
        }
    }
}

/// Whether the reason attributes its cause to a signer, like [`crate::reasons::signer_problem`].
fn is_signer_report(reason: &Reason) -> bool {
    use crate::reasons::signer_problem::{cause, signer};
    reason.param(signer).is_some() && reason.param(cause).is_some()
}

fn contains_signer_report(reason: &Reason) -> bool {
    is_signer_report(reason)
        || reason.params().any(|(_, param)| param.any_reason(contains_signer_report))
}

/// Formats a duration exactly, such as `7 days` or `1 hour 30 minutes`. Less than two days are
/// given in hours, because limits are known as "24 hours".
fn duration(seconds: u64) -> String {
    let hours = seconds / 3600;
    let (days, hours) = if hours < 48 { (0, hours) } else { (hours / 24, hours % 24) };
    let parts =
        [(days, "day"), (hours, "hour"), (seconds / 60 % 60, "minute"), (seconds % 60, "second")];
    let parts: Vec<_> = parts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, unit)| format!("{count} {unit}{}", if *count == 1 { "" } else { "s" }))
        .collect();
    if parts.is_empty() { "0 seconds".to_owned() } else { parts.join(" ") }
}
