//! Compliance must clear a transfer before people are asked to approve it, and a deposit before it is
//! credited.

use super::prelude::*;
use crate::{
    ClientId,
    clearance::Check,
    deposit::DepositSeen,
    policy::{
        Threshold,
        evaluate::{fits_some, refill_reason},
    },
    price::Prices,
};
use std::collections::BTreeMap;

/// The longest time for which an answer of compliance counts: a year.
pub const MAX_CLEARANCE_S: u64 = 366 * 86_400;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cleared {
    pub check: Check,
    /// Signers accept no answer that is older.
    pub max_age_s: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) struct ClearedText {
    check: Check,
    max_age: Span,
}

impl RuleKind for Cleared {
    fn evaluate(&self, transfer: &Evaluation<'_>, _: &Scope) -> Option<RuleAnswer> {
        // A refill pays nobody, so compliance has nobody to check.
        if let Some(wallet) = transfer.case.refills {
            return Some(RuleAnswer::pass(refill_reason(wallet)));
        }
        let reason = format!("it waits until compliance has cleared it ({})", self.check);
        Some(RuleAnswer { cleared: Some(self.clone()), ..RuleAnswer::pass(reason) })
    }

    fn text(&self, _: &Tokens) -> String {
        let Self { check, max_age_s } = self;
        let age = duration(*max_age_s);
        format!("compliance must clear it ({check}), and signers accept that for {age}")
    }

    fn check(&self, _: &Policy, _: &Scope) -> Result<(), Refusal> {
        if self.check == Check::Lists {
            return check::invalid(
                "lists apply to everything: name those that are needed in `compliance`",
            );
        }
        if !(60..=MAX_CLEARANCE_S).contains(&self.max_age_s) {
            return check::invalid("max_age_s must be between 60 and 31622400 (a year)");
        }
        Ok(())
    }
}

impl RuleParameters for Cleared {
    type InFile = ClearedText;

    fn read(text: ClearedText, _: &Policy) -> Result<Self, QuantityError> {
        Ok(Self { check: text.check, max_age_s: text.max_age.0 })
    }

    fn write(&self, _: &Policy) -> ClearedText {
        ClearedText { check: self.check.clone(), max_age: Span(self.max_age_s) }
    }

    fn tightens(&self, old: Option<&Self>) -> bool {
        old.is_none_or(|old| self.check == old.check && self.max_age_s <= old.max_age_s)
    }
}

impl Cleared {
    /// Adds what the rule demands. If several rules demand the same check, the lowest age counts.
    pub(in crate::policy) fn add_to(&self, checks: &mut BTreeMap<Check, u64>) {
        let lowest_age_s = checks.entry(self.check.clone()).or_insert(self.max_age_s);
        *lowest_age_s = (*lowest_age_s).min(self.max_age_s);
    }
}

/// A deposit, and what the scope of a rule can look at besides.
#[derive(Clone, Copy, Debug)]
pub struct ArrivedDeposit<'a> {
    pub seen: &'a DepositSeen,
    /// The wallet's network.
    pub network: Network,
    pub client: ClientId,
    pub class: Option<&'a Label>,
    pub wallet_tier: Tier,
    pub prices: &'a Prices,
}

impl Policy {
    /// Returns what compliance must clear before a deposit is credited, and the highest age of its
    /// answer in seconds. Rules for certain destinations or initiators don't concern deposits.
    pub fn checks_of(&self, arrival: &ArrivedDeposit<'_>) -> BTreeMap<Check, u64> {
        let mut checks = BTreeMap::new();
        for rule in self.rules.iter().filter(|rule| self.concerns(&rule.scope, arrival)) {
            if let Demand::Cleared(cleared) = &rule.demand {
                cleared.add_to(&mut checks);
            }
        }
        checks
    }

    fn concerns(&self, scope: &Scope, arrival: &ArrivedDeposit<'_>) -> bool {
        let ArrivedDeposit { seen, network, client, class, wallet_tier, prices } = arrival;
        let paid = seen.asset.without_item();
        let is_over = match scope.over {
            None => true,
            Some(Threshold::Amount { asset, units }) => asset == paid && seen.amount > units,
            // The newest price counts, however old it is. Without one the rule applies.
            Some(Threshold::Value { minor_units }) => {
                let quote = prices.of(seen.asset);
                let value =
                    quote.and_then(|quote| self.value(seen.asset, seen.amount, quote.minor_units));
                value.is_none_or(|value| value > minor_units)
            }
        };
        is_over
            && scope.destinations.is_empty()
            && scope.initiators.is_empty()
            && fits(&scope.assets, &paid)
            && fits(&scope.networks, network)
            && fits(&scope.wallets, &seen.wallet)
            && fits(&scope.wallet_tiers, wallet_tier)
            && fits(&scope.clients, client)
            && fits_some(&scope.classes, *class)
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        WalletId,
        clearance::Check,
        deposit::{BlockRef, DepositSeen, Origin},
        policy::{world::*, *},
        wallet::Tier,
    };

    #[test]
    fn cleared_demands_the_youngest_answer_that_a_rule_asks_for() {
        let mut policy = policy([rule("x-day", cleared(DAY)), rule("y-hour", cleared(3_600))]);
        let mut world = World::new();
        world.passes(&policy);
        assert_eq!(world.ask(&policy).checks, [(Check::TravelRule, 3_600)].into());
        // No service is asked about a transfer that another rule refuses.
        policy.rules.push(rule("z-never", Demand::Forbid));
        assert_eq!(world.ask(&policy).checks, [].into());
        world.intent.amount = Amount::new(1);
        policy.rules.clear();
        assert_eq!(world.ask(&policy).checks, [].into());
    }

    #[test]
    fn cleared_asks_nothing_about_a_refill_of_our_own_wallet() {
        let policy = policy([rule("x-hour", cleared(3_600))]);
        let mut world = World::new();
        world.refills = Some(WalletId(id(40)));
        world.passes(&policy);
        assert_eq!(world.ask(&policy).checks, [].into());
    }

    /// Rules for certain destinations or initiators can't be about deposits.
    #[test]
    fn cleared_applies_to_deposits_in_its_scope() {
        let world = World::new();
        let seen = DepositSeen {
            wallet: world.intent.wallet,
            address: address("rltc1qclient"),
            account: world.intent.account,
            asset: LTC,
            amount: Amount::new(100),
            origin: Origin::Payment,
            place: "place".to_owned(),
            block: BlockRef { height: 1, hash: "hash".to_owned() },
            senders: None,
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
            prices: &world.prices,
        };
        let is_checked = |scope: Scope| {
            let demand = Demand::Cleared(Cleared { check: Check::Ownership, max_age_s: DAY });
            !policy([scoped("x-own", scope, demand)]).checks_of(&arrival).is_empty()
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
            // Without a price the value could be above every threshold.
            (over(Threshold::Value { minor_units: Amount::new(1_000_000) }), true),
        ] {
            assert_eq!(is_checked(scope.clone()), expected, "{scope:?}");
        }
    }
}
