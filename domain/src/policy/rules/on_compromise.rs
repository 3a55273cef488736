//! Decides what follows if a participant of a wallet's key can't be trusted any more. No payment is judged by
//! this.

use super::prelude::*;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Compromise {
    pub answer: OnCompromise,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnCompromise {
    /// The others may make new shares without it. The address stays.
    Refresh,
    /// Everything goes to another key, because a stolen share may reveal the key.
    Rotate,
}

impl RuleKind for Compromise {
    fn evaluate(&self, _: &Evaluation<'_>, _: &Scope) -> Option<RuleAnswer> {
        None
    }

    fn text(&self, _: &Tokens) -> Phrase {
        let consequence = match self.answer {
            OnCompromise::Refresh => "the others may go on with new shares",
            OnCompromise::Rotate => "everything goes to another key",
        };
        phrase!("once a participant of its wallet's key is not trusted, {}", consequence)
    }

    fn check(&self, _: &Policy, scope: &Scope) -> Result<(), Refusal> {
        if scope.assets.is_empty() && scope.is_about_wallets() {
            return Ok(());
        }
        check::invalid("it can only be limited to wallets, their tiers and networks")
    }
}

impl RuleParameters for Compromise {
    type InFile = OnCompromise;

    fn read(answer: OnCompromise, _: &Policy) -> Result<Self, QuantityError> {
        Ok(Self { answer })
    }

    fn write(&self, _: &Policy) -> OnCompromise {
        self.answer
    }

    fn tightens(&self, old: Option<&Self>) -> bool {
        old.is_none_or(|old| self == old || self.answer == OnCompromise::Rotate)
    }
}

impl Policy {
    /// Returns what follows if a participant of a wallet's key can't be trusted any more, and the rule
    /// that says so. If several rules apply, a rotation wins. Without a rule, users can choose.
    pub fn on_compromise(
        &self,
        wallet: WalletId,
        tier: Tier,
        network: Network,
    ) -> Option<(&Label, OnCompromise)> {
        let applies = |rule: &&PolicyRule| {
            fits(&rule.scope.wallets, &wallet)
                && fits(&rule.scope.wallet_tiers, &tier)
                && fits(&rule.scope.networks, &network)
        };
        let answers = self.rules.iter().filter(applies).filter_map(|rule| {
            let RuleEffect::Compromise(Compromise { answer }) = rule.demand else { return None };
            Some((&rule.id, answer))
        });
        answers.max_by_key(|(_, answer)| *answer == OnCompromise::Rotate)
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        WalletId,
        policy::{tests::inputs::*, *},
        wallet::Tier,
    };

    #[test]
    fn compromise_concerns_no_payment_and_rotation_beats_a_refresh() {
        let input = TestTransfer::new();
        let on = |answer| RuleEffect::Compromise(Compromise { answer });
        let both = policy([
            rule("x-refresh", on(OnCompromise::Refresh)),
            scoped(
                "y-rotate",
                Scope { wallets: BTreeSet::from([WalletId(id(3))]), ..Scope::default() },
                on(OnCompromise::Rotate),
            ),
        ]);
        input.passes(&both);
        let verdicts = input.ask(&both).verdicts;
        assert!(verdicts.iter().all(|verdict| verdict.kind != EffectKind::Compromise));
        let network = input.intent.network();
        let answer = |wallet| both.on_compromise(WalletId(id(wallet)), Tier::Hot, network);
        assert_eq!(answer(3), Some((&label("y-rotate"), OnCompromise::Rotate)));
        assert_eq!(answer(4), Some((&label("x-refresh"), OnCompromise::Refresh)));
        assert_eq!(policy([]).on_compromise(WalletId(id(3)), Tier::Hot, network), None);
    }
}
