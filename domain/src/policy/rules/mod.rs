//! The kinds of rules. Each has a file here, and a row in `docs/operate/policy-rules.md`.
//! `docs/develop/add-a-policy-rule.md` says how to add one.

mod allowlist;
mod approvals;
mod book_velocity;
mod cleared;
mod delay;
mod forbid;
mod hours;
mod maker_not_checker;
mod max_balance;
mod max_fee;
mod on_compromise;
mod own_wallets;
mod permit;
mod tiers;
mod velocity;

pub(super) use approvals::{asks_more, check_requirements, is_quorum};
pub(crate) use book_velocity::BookDebit;
pub use cleared::{ArrivedDeposit, MAX_SCREENING_AGE_S};
pub use hours::Day;
pub use on_compromise::OnCompromise;
pub use tiers::{ApprovalTier, MAX_TIERS, Measure};
pub use velocity::{LimitPer, LimitUsed, MAX_WINDOW_S, VelocityLimit};

use super::Threshold;
use crate::{ClientId, ErrorCode, UserId};
use prelude::*;
use std::fmt;

/// What most kinds need.
mod prelude {
    pub(super) use super::{RuleEffect, RuleKind, RuleParameters, VelocityLimit};
    pub(super) use crate::{
        Amount, Asset, Network, Refusal, Tokens, WalletId,
        approval_message::{Phrase, duration, phrase},
        policy::{
            Evaluation, FindingKind, Label, Policy, PolicyRule, QuantityError, Requirement,
            RuleOutcome, Scope, TimeSpan, check, evaluate::fits, lint, quantity::read_asset_amount,
        },
        wallet::Tier,
    };
    pub(super) use serde::{Deserialize, Serialize};
    pub(super) use std::collections::BTreeSet;
}

/// An effect of a policy. Signers and auditors compute the same as the server.
pub(crate) trait RuleKind {
    /// Judges a transfer in the rule's scope. `None` if the rule isn't about it, for example because
    /// it limits another asset. If a fact is missing, it must refuse. The log stores the response, so
    /// its wording is part of the log's format.
    fn evaluate(&self, transfer: &Evaluation<'_>, scope: &Scope) -> Option<RuleOutcome>;

    /// Returns what approvers read before they sign the policy.
    ///
    /// It must name a limit's asset in full, because several networks have coins with the same symbol.
    fn text(&self, tokens: &Tokens) -> Phrase;

    /// Checks the parameters when somebody proposes the policy.
    fn check(&self, _policy: &Policy, _scope: &Scope) -> Result<(), Refusal> {
        Ok(())
    }

    /// Returns the approvals that it asks for, tier by tier.
    fn required(&self) -> Vec<&[Requirement]> {
        Vec::new()
    }

    /// Returns the asset to which it is limited, whatever the rule's scope says.
    fn only_asset(&self) -> Option<Asset> {
        None
    }

    /// Returns why it applies to none of these assets, which are those of the rule's scope.
    fn never_applies(&self, assets: &[Asset]) -> Option<String> {
        let asset = self.only_asset().filter(|asset| !assets.contains(asset))?;
        Some(format!("it limits {asset}, which isn't in its scope"))
    }

    /// Finds what users should know about such a rule before they vote on it.
    fn lint(&self, _policy: &Policy, _rule: &PolicyRule) -> Vec<(FindingKind, String)> {
        Vec::new()
    }
}

/// The parameters of an effect.
trait RuleParameters: Sized {
    /// Their form in a policy file, such as `"1h"` in `delay = "1h"`.
    type InFile;

    /// Takes tokens and the currency from the policy, which has no rules yet.
    fn read(text: Self::InFile, policy: &Policy) -> Result<Self, QuantityError>;

    /// [`Self::read`] returns the same parameters.
    fn write(&self, policy: &Policy) -> Self::InFile;

    /// Whether one officer alone can put them in force, because they allow nothing more than the
    /// `old` ones, or than a policy without the rule. If in doubt, it must say no.
    fn tightens(&self, old: Option<&Self>) -> bool;
}

/// Makes the types that have a case for each kind: `RuleEffect` and `EffectKind` for the log, and `RuleText` for policy files. A
/// kind without parameters is a switch there, such as `permit = true`.
macro_rules! rules {
    (
        scope { $($set:ident: $Item:ident,)* }
        without_parameters { $($switch_id:literal = $switch:ident::$Switch:ident, $switch_refusal:ident;)* }
        with_parameters { $($id:literal = $field:ident::$Rule:ident, $refusal:ident;)* }
    ) => {
        $(use $switch::$Switch;)*
        $(pub use $field::$Rule;)*

        /// What a rule requires.
        #[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
        pub enum RuleEffect {
            $(#[serde(rename = $switch_id)] $Switch,)*
            $(#[serde(rename = $id)] $Rule($Rule),)*
        }

        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
        pub enum EffectKind {
            $(#[serde(rename = $switch_id)] $Switch,)*
            $(#[serde(rename = $id)] $Rule,)*
        }

        impl EffectKind {
            pub const ALL: &'static [Self] = &[$(Self::$Switch,)* $(Self::$Rule,)*];

            /// The name in policies, decisions and `docs/operate/policy-rules.md`.
            pub const fn id(self) -> &'static str {
                match self { $(Self::$Switch => $switch_id,)* $(Self::$Rule => $id,)* }
            }

            /// Returns the id under which rules of this kind refuse a transfer.
            pub const fn refusal(self) -> ErrorCode {
                match self {
                    $(Self::$Switch => ErrorCode::$switch_refusal,)*
                    $(Self::$Rule => ErrorCode::$refusal,)*
                }
            }
        }

        /// The file of each kind.
        #[cfg(test)]
        pub(super) const SOURCES: &[(EffectKind, &str)] = &[
            $((EffectKind::$Switch, include_str!(concat!(stringify!($switch), ".rs"))),)*
            $((EffectKind::$Rule, include_str!(concat!(stringify!($field), ".rs"))),)*
        ];

        impl RuleEffect {
            pub const fn kind(&self) -> EffectKind {
                match self { $(Self::$Switch => EffectKind::$Switch,)* $(Self::$Rule(_) => EffectKind::$Rule,)* }
            }

            pub(crate) fn inner(&self) -> &dyn RuleKind {
                match self { $(Self::$Switch => &$Switch,)* $(Self::$Rule(rule) => rule,)* }
            }

            pub(super) fn tightens(&self, old: Option<&Self>) -> bool {
                match (self, old) {
                    $((Self::$Rule(new), None) => new.tightens(None),)*
                    $((Self::$Rule(new), Some(Self::$Rule(old))) => new.tightens(Some(old)),)*
                    (_, _) => false,
                }
            }
        }

        $(impl From<$Rule> for RuleEffect {
            fn from(rule: $Rule) -> Self {
                Self::$Rule(rule)
            }
        })*

        /// A rule as a policy file has it (`[[rule]]`).
        #[derive(Default, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case", deny_unknown_fields)]
        pub struct RuleText {
            id: Option<Label>,
            $(#[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
            $set: BTreeSet<$Item>,)*
            over: Option<String>,
            $($switch: Option<bool>,)*
            $($field: Option<<$Rule as RuleParameters>::InFile>,)*
        }

        impl RuleText {
            /// Returns all effects, although a rule must have exactly one.
            fn effects(&mut self, policy: &Policy) -> Result<Vec<RuleEffect>, QuantityError> {
                let mut effects = Vec::new();
                $(match self.$switch {
                    Some(true) => effects.push(RuleEffect::$Switch),
                    Some(false) => return Err(QuantityError::Off($switch_id)),
                    None => {}
                })*
                $(if let Some(text) = self.$field.take() {
                    effects.push($Rule::read(text, policy)?.into());
                })*
                Ok(effects)
            }

            fn scope(self, over: Option<Threshold>) -> Scope {
                Scope { $($set: self.$set,)* over }
            }

            /// [`Self::read`] returns the same rule.
            pub fn write(rule: &PolicyRule, policy: &Policy) -> Self {
                let scope = rule.scope.clone();
                let over = scope.over.map(|over| VelocityLimit::from(over).write(policy));
                let id = Some(rule.id.clone());
                let mut text = Self { id, $($set: scope.$set,)* over, ..Self::default() };
                match &rule.effect {
                    $(RuleEffect::$Switch => text.$switch = Some(true),)*
                    $(RuleEffect::$Rule(rule) => text.$field = Some(rule.write(policy)),)*
                }
                text
            }
        }
    };
}

rules! {
    scope {
        assets: Asset,
        networks: Network,
        wallets: WalletId,
        wallet_tiers: Tier,
        clients: ClientId,
        classes: Label,
        destinations: Label,
        initiators: UserId,
    }
    // The name in the log, the file with its type, and the `ErrorCode` that a refusal names. A policy file
    // has the effect under the name of its file here.
    without_parameters {
        "permit" = permit::Permit, Policy;
        "forbid" = forbid::Forbid, Policy;
        "maker-not-checker" = maker_not_checker::MakerNotChecker, MakerChecker;
        "own-wallets" = own_wallets::OwnWallets, Policy;
    }
    with_parameters {
        "allowlist" = allowlist::Allowlist, DestinationAllowlist;
        "tiers" = tiers::Tiers, AmountTier;
        "approvals" = approvals::Approvals, Policy;
        "velocity" = velocity::Velocity, Policy;
        "book-velocity" = book_velocity::BookVelocity, Policy;
        "hours" = hours::Hours, Policy;
        "delay" = delay::Delay, Policy;
        "max-fee" = max_fee::MaxFee, MaxFee;
        "max-balance" = max_balance::MaxBalance, Policy;
        "cleared" = cleared::Cleared, Policy;
        "compromise" = on_compromise::Compromise, Policy;
    }
}

impl fmt::Display for EffectKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.id())
    }
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RuleTextError {
    #[error("a rule has no `id`: add one, because refusals and approval messages name it")]
    Nameless,
    #[error(
        "rule `{0}` must have exactly one effect, such as `permit = true` or `velocity = {{ … }}`"
    )]
    Effects(Label),
    #[error("rule `{rule}`: {reason}")]
    Quantity { rule: Label, reason: QuantityError },
}

impl RuleText {
    /// Takes only tokens and the currency from the policy.
    pub fn read(mut self, policy: &Policy) -> Result<PolicyRule, RuleTextError> {
        let Some(id) = self.id.take() else { return Err(RuleTextError::Nameless) };
        let wrong = |reason| RuleTextError::Quantity { rule: id.clone(), reason };
        let over = self.over.as_deref().map(|text| Threshold::read(text, policy)).transpose();
        let over = over.map_err(wrong)?;
        let mut effects = self.effects(policy).map_err(wrong)?;
        let (Some(effect), true) = (effects.pop(), effects.is_empty()) else {
            return Err(RuleTextError::Effects(id));
        };
        let scope = self.scope(over);
        Ok(PolicyRule { id, scope, effect })
    }
}
