//! The compliance settings of a policy: sanctions lists, screening services, client classes, the
//! Travel Rule and data retention.
//!
//! They configure how the compliance server and the screening decisions work. Which checks a given
//! transfer needs is determined by the policy's rules instead.

use super::{
    MAX_WAIT_S,
    check::{duration_in, invalid},
    tighten::refuse_loosening,
};
use crate::aggregates::compliance::{counterparties::is_country, data_subjects::Purpose};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{Label, Refusal, named_enum, reasons};

/// The compliance section of a policy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ComplianceRules {
    /// The required sanctions lists, and how fresh they must be.
    pub lists: ListRules,
    /// The retention periods for personal data.
    pub keep_years: KeepYears,
    /// For each screening service, the outcome of each risk level that it can return.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<Label, BTreeMap<Label, ScreeningOutcome>>,
    /// The rules for client eligibility. `None` if the institution manages that elsewhere, in which
    /// case no client is refused here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<ClientRules>,
    /// The Travel Rule settings. If `None`, the compliance server exchanges no messages with
    /// counterparty VASPs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub travel_rule: Option<TravelRules>,
    /// With `Some(n)`, compliance officers also review one in `n` of the transfers and deposits
    /// that have no finding, so that a review does not reveal a suspicion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sample: Option<u32>,
}

/// How Travel Rule messages are exchanged with counterparty VASPs. Policy rules with the
/// `travel_rule` and `ownership` checks determine which transfers need one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TravelRules {
    /// How many days a client's proof of address ownership stays valid, from 1 to 366.
    pub proof_days: u16,
    /// The two-letter codes, such as `AT`, of the countries whose VASPs have `near_days` to
    /// respond.
    pub near: BTreeSet<Label>,
    /// The response deadline for VASPs in the `near` countries, in business days.
    pub near_days: u8,
    /// The response deadline for all other VASPs, in business days.
    pub far_days: u8,
    /// The outcome if a VASP misses its deadline. Can't be [`ScreeningOutcome::Clear`].
    pub overdue: ScreeningOutcome,
}

/// How many years personal data is retained after a client has left, by purpose.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeepYears {
    /// For identity data. Also applies to cases about suspicious activity, because a different
    /// period would reveal that a case existed.
    pub identity: u8,
    /// For Travel Rule data.
    pub travel_rule: u8,
    /// For contact details.
    pub contact: u8,
    /// For data used in proofs of reserves.
    pub reserves: u8,
}

named_enum! {
    /// The action to take on a screening response, ordered from least to most strict.
    pub enum ScreeningOutcome {
        /// The check passes.
        Clear = "clear",
        /// Compliance officers must review it.
        Human = "human",
        /// The check fails.
        Refuse = "refuse",
    }
}

/// The client classes, and how clients become eligible for withdrawals.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientRules {
    /// The client classes, from lowest to highest. A policy rule can be scoped to some of them.
    pub classes: Vec<Label>,
    /// Lets the compliance server admit clients to the lowest class on its own, with their first
    /// review due within this many seconds. `None` if it can't admit any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_admits_for_s: Option<u64>,
}

/// The sanctions list settings of a policy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListRules {
    /// The required lists. No withdrawal or deposit is cleared unless the compliance server has
    /// read all of them.
    pub need: BTreeSet<Label>,
    /// The maximum time since each list was last read, in seconds.
    pub max_age_s: u64,
    /// The fuzzy-match threshold, from 50 to 100 percent. A name at least this similar to a listed
    /// one goes to manual review.
    pub names_at: u8,
}

impl ComplianceRules {
    /// Returns the outcome for a risk `level` from `service`. An unknown level goes to manual
    /// review, because vendors add new ones.
    pub fn outcome(&self, service: &Label, level: &str) -> ScreeningOutcome {
        let level = Label::try_from(level.to_owned()).ok();
        let levels = self.services.get(service).zip(level);
        let outcome = levels.and_then(|(levels, level)| levels.get(&level).copied());
        outcome.unwrap_or(ScreeningOutcome::Human)
    }

    pub(super) fn check(&self) -> Result<(), Refusal> {
        let ListRules { need, max_age_s, names_at } = &self.lists;
        if let Some(list) = need.iter().find(|list| !list.is_id()) {
            return invalid(reasons::sanctions_list_name_invalid(list));
        }
        duration_in("compliance.lists.max_age", *max_age_s, 3_600..=MAX_WAIT_S)?;
        if !(50..=100).contains(names_at) {
            return invalid(reasons::name_match_threshold_invalid());
        }
        if self.sample == Some(0) {
            return invalid(reasons::zero_review_sample());
        }
        if let Some(TravelRules { proof_days, near, overdue, .. }) = &self.travel_rule {
            if !(1..=366).contains(proof_days) {
                return invalid(reasons::proof_days_out_of_range());
            }
            if near.iter().any(|country| !is_country(&country.to_string())) {
                return invalid(reasons::near_country_invalid());
            }
            if *overdue == ScreeningOutcome::Clear {
                return invalid(reasons::overdue_outcome_is_clear());
            }
        }
        let Some(ClientRules { classes, .. }) = &self.clients else { return Ok(()) };
        let is_twice = |class: &Label| classes.iter().filter(|other| *other == class).count() > 1;
        if classes.is_empty() || classes.iter().any(|class| !class.is_id() || is_twice(class)) {
            return invalid(reasons::client_classes_invalid());
        }
        Ok(())
    }

    /// Checks that these settings are at least as strict as `old`, as required of a policy that one
    /// security officer enacts without a quorum.
    pub(super) fn tightens(&self, old: &Self) -> Result<(), Refusal> {
        if self.services != old.services {
            return refuse_loosening(reasons::compliance_setting_changed("services"));
        }
        if self.keep_years != old.keep_years {
            return refuse_loosening(reasons::compliance_setting_changed("keep_years"));
        }
        if self.travel_rule != old.travel_rule {
            return refuse_loosening(reasons::compliance_setting_changed("travel_rule"));
        }
        if old.sample.is_some() && self.sample != old.sample {
            return refuse_loosening(reasons::compliance_setting_changed("sample"));
        }
        if old.clients.is_some() && self.clients != old.clients {
            return refuse_loosening(reasons::compliance_setting_changed("clients"));
        }
        let new = &self.lists;
        let old = &old.lists;
        if !old.need.is_subset(&new.need) {
            return refuse_loosening(reasons::sanctions_list_dropped());
        }
        if new.max_age_s > old.max_age_s || new.names_at > old.names_at {
            return refuse_loosening(reasons::sanctions_screening_loosened());
        }
        Ok(())
    }
}

impl KeepYears {
    /// The periods that EU law requires (Regulation 2024/1624, article 77). Whether it applies is a
    /// question for legal counsel.
    pub const EU: Self = Self { identity: 5, travel_rule: 5, contact: 0, reserves: 0 };

    /// Returns the retention period in years for data held for `purpose`.
    pub const fn for_purpose(&self, purpose: Purpose) -> u8 {
        match purpose {
            Purpose::Identity | Purpose::Case => self.identity,
            Purpose::TravelRule => self.travel_rule,
            Purpose::Contact => self.contact,
            Purpose::Reserves => self.reserves,
        }
    }
}
