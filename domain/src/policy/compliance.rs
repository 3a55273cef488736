//! What a policy says about compliance, besides its rules.

use super::{Label, MAX_WAIT_S, check::invalid, tighten::looser};
use crate::{Refusal, counterparties::is_country, subjects::Purpose, text::named_enum};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ComplianceRules {
    pub lists: ListRules,
    pub keep_years: KeepYears,
    /// What follows from each level of risk that a screening service names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<Label, BTreeMap<Label, ScreeningOutcome>>,
    /// `None` if the institution decides elsewhere whom it serves. Then nobody is refused here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<ClientRules>,
    /// `None`: the compliance server exchanges no messages with counterparty VASPs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub travel_rule: Option<TravelRules>,
    /// With 50, compliance officers also decide about one in 50 of the transfers and deposits that raise no doubt. So
    /// nobody can guess why they look at one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sample: Option<u32>,
}

/// How messages about transfers are exchanged with counterparty VASPs. Rules with the checks `travel-rule` and
/// `ownership` say which transfers need one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TravelRules {
    /// How long a client's proof counts that an address is their own.
    pub proof_days: u16,
    /// The countries whose institutions have `near_days` to respond, such as AT.
    pub near: BTreeSet<Label>,
    /// In working days.
    pub near_days: u8,
    /// In working days. For institutions elsewhere.
    pub far_days: u8,
    /// What follows if an institution doesn't respond in time.
    pub overdue: ScreeningOutcome,
}

/// For how many years personal data is kept after a client has left.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeepYears {
    /// This also applies to cases about suspicions, because another time would show that there was a case.
    pub identity: u8,
    pub travel_rule: u8,
    pub contact: u8,
    pub reserves: u8,
}

named_enum! {
    /// What follows from the response of a screening service. The strictest is the last.
    pub enum ScreeningOutcome {
        Clear = "clear",
        /// Compliance officers decide.
        Human = "human",
        Refuse = "refuse",
    }
}

/// Which clients can be paid out.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientRules {
    /// The classes of clients, the lowest one first. Rules can apply to some of them.
    pub classes: Vec<Label>,
    /// The longest time until the first review of clients that the compliance server admits by itself, to
    /// the lowest class. `None` if it can't admit any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_admits_for_s: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListRules {
    /// Nothing is paid or credited unless the compliance server has read each of these lists.
    pub need: BTreeSet<Label>,
    /// How long ago the server may have read them.
    pub max_age_s: u64,
    /// Users compare a name with a listed one if the two are at least this alike, in per cent.
    pub names_at: u8,
}

impl ComplianceRules {
    /// What follows from a response. Humans review a level that the policy doesn't name, because vendors add some.
    pub fn outcome(&self, service: &Label, level: &str) -> ScreeningOutcome {
        let level = Label::try_from(level.to_owned()).ok();
        let levels = self.services.get(service).zip(level);
        let outcome = levels.and_then(|(levels, level)| levels.get(&level).copied());
        outcome.unwrap_or(ScreeningOutcome::Human)
    }

    pub(super) fn check(&self) -> Result<(), Refusal> {
        let ListRules { need, max_age_s, names_at } = &self.lists;
        if let Some(list) = need.iter().find(|list| !list.is_id()) {
            return invalid(format!("the list `{list}` must have 1 to 40 of a-z, 0-9 and -"));
        }
        if !(3_600..=MAX_WAIT_S).contains(max_age_s) {
            return invalid(
                "lists: max_age_s must be between 3600 (an hour) and 2592000 (30 days)",
            );
        }
        if !(50..=100).contains(names_at) {
            return invalid("lists: names_at must be between 50 and 100 per cent");
        }
        if self.sample == Some(0) {
            return invalid("sample: one in 0 can't be reviewed");
        }
        if let Some(TravelRules { proof_days, near, overdue, .. }) = &self.travel_rule {
            if !(1..=366).contains(proof_days) {
                return invalid("travel rule: proof_days must be between 1 and 366");
            }
            if near.iter().any(|country| !is_country(&country.to_string())) {
                return invalid("travel rule: countries have two capital letters, such as AT");
            }
            if *overdue == ScreeningOutcome::Clear {
                return invalid("travel rule: what nobody has responded to can't be clear");
            }
        }
        let Some(ClientRules { classes, .. }) = &self.clients else { return Ok(()) };
        let is_twice = |class: &Label| classes.iter().filter(|other| *other == class).count() > 1;
        if classes.is_empty() || classes.iter().any(|class| !class.is_id() || is_twice(class)) {
            return invalid("clients: name each class once, with 1 to 40 of a-z, 0-9 and -");
        }
        Ok(())
    }

    pub(super) fn tightens(&self, old: &Self) -> Result<(), Refusal> {
        if self.services != old.services {
            return looser("other things follow from the responses of screening services");
        }
        if self.keep_years != old.keep_years {
            return looser("personal data is kept for another time");
        }
        if self.travel_rule != old.travel_rule {
            return looser("messages are exchanged with counterparty VASPs by other rules");
        }
        if old.sample.is_some() && self.sample != old.sample {
            return looser("humans review another share of the transfers without a doubt");
        }
        if old.clients.is_some() && self.clients != old.clients {
            return looser("there are other classes of clients");
        }
        let new = &self.lists;
        let old = &old.lists;
        if !old.need.is_subset(&new.need) {
            return looser("a sanctions list is not needed any more");
        }
        if new.max_age_s > old.max_age_s || new.names_at > old.names_at {
            return looser("sanctions lists may be older, or fewer names are compared by humans");
        }
        Ok(())
    }
}

impl KeepYears {
    /// What EU law requires (Regulation 2024/1624, article 77). Lawyers decide whether it applies.
    pub const EU: Self = Self { identity: 5, travel_rule: 5, contact: 0, reserves: 0 };

    pub const fn for_purpose(&self, purpose: Purpose) -> u8 {
        match purpose {
            Purpose::Identity | Purpose::Case => self.identity,
            Purpose::TravelRule => self.travel_rule,
            Purpose::Contact => self.contact,
            Purpose::Reserves => self.reserves,
        }
    }
}
