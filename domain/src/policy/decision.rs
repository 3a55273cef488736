//! What a policy decided about a transfer. This is stored in the log.

use super::{EffectKind, Label, Quorums};
use crate::{Amount, Refusal, Timestamp, screening::ScreeningCheck};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuleVerdict {
    /// The rule's id in the policy, or the kind's name for a built-in rule.
    pub rule: Label,
    pub kind: EffectKind,
    pub passed: bool,
    /// What the rule looked at.
    pub inputs: BTreeMap<Label, String>,
    pub reason: String,
}

/// What a transfer was worth when it was requested.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Valuation {
    pub currency: Label,
    /// The price of a whole unit of the asset, in minor units of the currency, such as cents.
    pub minor_units: Amount,
    /// When the price source signed the price.
    pub at: Timestamp,
    /// Minor units for the whole amount, rounded up.
    pub value: Amount,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PolicyDecision {
    pub policy_version: u32,
    /// The verdicts of all rules that applied, in the order of the rules' ids.
    pub verdicts: Vec<RuleVerdict>,
    /// Who must approve. Empty if a rule refuses the transfer.
    pub quorums: Quorums,
    /// How long the transfer waits after its approval.
    pub delay_s: u64,
    /// What compliance must clear before users are asked, and the highest age of its result in
    /// seconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checks: BTreeMap<ScreeningCheck, u64>,
    /// `None` if there was no current price.
    pub priced: Option<Valuation>,
}

impl PolicyDecision {
    /// Returns the quorums that must approve the transfer, or the first rule that refuses it.
    pub fn allowed(&self) -> Result<&Quorums, Refusal> {
        match self.verdicts.iter().find(|verdict| !verdict.passed) {
            None => Ok(&self.quorums),
            Some(RuleVerdict { rule, kind, reason, .. }) => {
                Err(Refusal::new(kind.refusal(), format!("{rule} ({kind}): {reason}")))
            }
        }
    }

    pub fn rules(&self) -> Vec<Label> {
        self.verdicts.iter().map(|verdict| verdict.rule.clone()).collect()
    }
}
