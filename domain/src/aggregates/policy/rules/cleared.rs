//! The `cleared` rule: requires compliance screening before a transfer goes to approvers, and
//! before a deposit is credited.

use super::prelude::*;
use crate::aggregates::{
    ledger::deposit::DepositSeen,
    policy::{Threshold, evaluate::fits_optional},
    transfers::price::Prices,
};
use std::collections::BTreeMap;
use strongroom_primitives::{ClientId, ScreeningCheck};

/// The longest time that a rule may accept a screening result for: one year.
pub const MAX_SCREENING_AGE_S: u64 = 366 * 86_400;
/// The maximum age of a screening result if the policy file omits `max_age`: one day.
const DEFAULT_SCREENING_AGE_S: u64 = 86_400;

/// Requires a screening check to clear each transfer and deposit in the rule's scope.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cleared {
    /// The check that must clear.
    pub check: ScreeningCheck,
    /// The maximum age of a result that signers accept, in seconds.
    pub max_age_s: u64,
}

/// [`Cleared`] as written in a policy file.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(super) struct ClearedText {
    check: ScreeningCheck,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_age: Option<TimeSpan>,
}

impl RuleKind for Cleared {
    fn evaluate(&self, transfer: &Evaluation<'_>, _: &Scope) -> Option<RuleOutcome> {
        // A refill goes to another of our wallets, so there is no counterparty to screen.
        if let Some(wallet) = transfer.input.refills {
            return Some(RuleOutcome::pass(reasons::refills_own_wallet(wallet)));
        }
        let reason = reasons::requires_screening(&self.check);
        Some(RuleOutcome { cleared: Some(self.clone()), ..RuleOutcome::pass(reason) })
    }

    fn text(&self, _: &Policy) -> Phrase {
        let Self { check, max_age_s } = self;
        let age = duration(*max_age_s);
        phrase!("it must pass the {}, whose result is valid for {}", check, age)
    }

    fn check(&self, _: &Policy, _: &Scope) -> Result<(), Refusal> {
        // Sanctions lists are set in `compliance.lists` and apply to every transfer. A rule would
        // wrongly suggest that they apply only within its scope.
        if self.check == ScreeningCheck::Lists {
            return check::invalid(reasons::lists_check_in_rule());
        }
        check::duration_in("max_age", self.max_age_s, 60..=MAX_SCREENING_AGE_S)
    }
}

impl RuleParameters for Cleared {
    type FileRepr = ClearedText;

    fn read(text: ClearedText, _: &Policy) -> Result<Self, QuantityError> {
        let max_age_s = text.max_age.map_or(DEFAULT_SCREENING_AGE_S, |max_age| max_age.0);
        Ok(Self { check: text.check, max_age_s })
    }

    fn write(&self, _: &Policy) -> ClearedText {
        ClearedText { check: self.check.clone(), max_age: Some(TimeSpan(self.max_age_s)) }
    }

    fn tightens(&self, old: Option<&Self>) -> bool {
        old.is_none_or(|old| self.check == old.check && self.max_age_s <= old.max_age_s)
    }
}

impl Cleared {
    /// Adds the rule's check to `checks`. If several rules require the same check, the lowest
    /// maximum age applies.
    pub(in crate::aggregates::policy) fn add_to(&self, checks: &mut BTreeMap<ScreeningCheck, u64>) {
        let lowest_age_s = checks.entry(self.check.clone()).or_insert(self.max_age_s);
        *lowest_age_s = (*lowest_age_s).min(self.max_age_s);
    }
}

/// A deposit, with the context needed to match it against a rule's scope.
#[derive(Clone, Copy, Debug)]
pub struct ArrivedDeposit<'a> {
    /// The deposit as it was seen on chain.
    pub seen: &'a DepositSeen,
    /// The wallet's network.
    pub network: Network,
    /// The client who owns the receiving account.
    pub client: ClientId,
    /// The client's compliance class. `None` if the policy defines no classes.
    pub class: Option<&'a Label>,
    /// The tier of the receiving wallet.
    pub wallet_tier: Tier,
    /// The latest prices, for scopes with a threshold by value.
    pub prices: &'a Prices,
}

impl Policy {
    /// Returns the checks that must clear before a deposit is credited, each with the maximum age
    /// of its result in seconds.
    ///
    /// Rules scoped to destinations or initiators never apply to deposits.
    pub fn checks_of(&self, arrival: &ArrivedDeposit<'_>) -> BTreeMap<ScreeningCheck, u64> {
        let mut checks = BTreeMap::new();
        for rule in self.rules.iter().filter(|rule| self.matches_deposit(&rule.scope, arrival)) {
            if let RuleEffect::Cleared(cleared) = &rule.effect {
                cleared.add_to(&mut checks);
            }
        }
        checks
    }

    /// Returns whether a scope matches a deposit.
    fn matches_deposit(&self, scope: &Scope, arrival: &ArrivedDeposit<'_>) -> bool {
        let ArrivedDeposit { seen, network, client, class, wallet_tier, prices } = arrival;
        let paid = seen.asset.without_item();
        let is_over = match scope.over {
            None => true,
            // A balance deposit credits an unexplained surplus at an address instead of a
            // transaction, so the server could split it into parts below any threshold.
            Some(Threshold::Value { .. }) if seen.origin.is_balance() => true,
            Some(Threshold::Amount { asset, units }) => {
                asset == paid && (seen.amount > units || seen.origin.is_balance())
            }
            // Uses the latest price, however old. Without a price, the rule applies (fail closed).
            Some(Threshold::Value { minor_units }) => {
                let quote = prices.get(seen.asset);
                let value =
                    quote.and_then(|quote| self.value(seen.asset, seen.amount, quote.minor_units));
                value.is_none_or(|value| value > minor_units)
            }
        };
        is_over
            && scope.destinations.is_empty()
            && scope.initiators.is_empty()
            && scope.fits_wallet(seen.wallet, *network, *wallet_tier, paid)
            && fits(&scope.clients, client)
            && fits_optional(&scope.classes, *class)
    }
}

#[cfg(test)]
mod tests {
    use crate::aggregates::{
        ledger::{
            deposit::{BlockRef, DepositOrigin, DepositSeen},
            wallet::Tier,
        },
        policy::{tests::inputs::*, *},
    };
    use strongroom_primitives::{ScreeningCheck, WalletId};

    #[test]
    fn cleared_requires_the_youngest_result_that_a_rule_asks_for() {
        let mut policy = policy([rule("x-day", cleared(DAY)), rule("y-hour", cleared(3_600))]);
        let mut input = TestTransfer::new();
        input.passes(&policy);
        assert_eq!(input.evaluate(&policy).checks, [(ScreeningCheck::TravelRule, 3_600)].into());
        // A transfer that another rule refuses isn't screened.
        policy.rules.push(rule("z-never", RuleEffect::Forbid));
        assert_eq!(input.evaluate(&policy).checks, [].into());
        input.intent.amount = Amount::new(1);
        policy.rules.clear();
        assert_eq!(input.evaluate(&policy).checks, [].into());
    }

    #[test]
    fn cleared_asks_nothing_about_a_refill_of_our_own_wallet() {
        let policy = policy([rule("x-hour", cleared(3_600))]);
        let mut input = TestTransfer::new();
        input.refills = Some(WalletId(id(40)));
        input.passes(&policy);
        assert_eq!(input.evaluate(&policy).checks, [].into());
    }

    /// Rules scoped to destinations or initiators never apply to deposits.
    #[test]
    fn cleared_applies_to_deposits_in_its_scope() {
        let input = TestTransfer::new();
        let seen = DepositSeen {
            wallet: input.intent.wallet,
            address: address("rltc1qclient"),
            account: input.intent.account.unwrap(),
            asset: LTC,
            amount: Amount::new(100),
            origin: DepositOrigin::Payment,
            locator: "locator".to_owned(),
            block: BlockRef { height: 1, hash: "hash".into() },
            source_addresses: None,
        };
        let client = ClientId(id(5));
        let basic = label("basic");
        let wallet_tier = Tier::Hot;
        let class = Some(&basic);
        let arrival = ArrivedDeposit {
            seen: &seen,
            network: seen.asset.network(),
            client,
            class,
            wallet_tier,
            prices: &input.prices,
        };
        let is_checked = |scope: Scope| {
            let effect =
                RuleEffect::Cleared(Cleared { check: ScreeningCheck::Ownership, max_age_s: DAY });
            !policy([scoped("x-own", scope, effect)]).checks_of(&arrival).is_empty()
        };
        let over = |over| Scope { over: Some(over), ..Scope::default() };
        let above = |units| over(Threshold::Amount { asset: LTC, units: Amount::new(units) });
        let destinations = [label("exchange")].into();
        for (scope, expected) in [
            (Scope::default(), true),
            (Scope { clients: [client].into(), ..Scope::default() }, true),
            (Scope { clients: [ClientId(id(6))].into(), ..Scope::default() }, false),
            (Scope { classes: [basic.clone()].into(), ..Scope::default() }, true),
            (Scope { classes: [label("professional")].into(), ..Scope::default() }, false),
            (Scope { assets: [ETH].into(), ..Scope::default() }, false),
            (Scope { networks: [ETH.network()].into(), ..Scope::default() }, false),
            (Scope { destinations, ..Scope::default() }, false),
            (above(99), true),
            (above(100), false),
            // Without a price, the value could exceed any threshold.
            (over(Threshold::Value { minor_units: Amount::new(1_000_000) }), true),
        ] {
            assert_eq!(is_checked(scope.clone()), expected, "{scope:?}");
        }
    }
}
