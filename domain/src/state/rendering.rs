//! Supplies the labels and token decimals with which a `Reason` (the structured explanation of a
//! refusal or a delay) is rendered as text.

use super::State;
use strongroom_primitives::{
    Tokens,
    reason::{LabelLookup, RenderContext},
};

impl RenderContext for State {
    fn admitted_tokens(&self) -> Option<&Tokens> {
        self.policy().ok().map(|policy| &policy.tokens)
    }

    fn labels(&self) -> &dyn LabelLookup {
        &self.labels
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::aggregates::{Aggregate as _, ledger::labels::LabelChanged};
    use sample::value;
    use serde_json::json;
    use strongroom_primitives::{
        Amount, ClientId, Label, LabelTarget, ReasonRenderer, Token, UserId, WalletId,
        reason::IntoReasonParam,
    };
    use uuid::Uuid;

    #[allow(unreachable_pub, reason = "the macro defines public functions")]
    mod sample {
        use super::*;

        strongroom_primitives::define_reasons! {
            value(value: impl IntoReasonParam) = "{value}";
        }
    }

    fn label(text: &str) -> Label {
        text.to_owned().try_into().unwrap()
    }

    #[test]
    fn the_renderer_uses_labels_names_and_token_decimals() {
        let (wallet, user) = (WalletId(Uuid::from_u128(1)), UserId(Uuid::from_u128(2)));
        let time = "2026-11-22T12:00:00.000000Z".parse().unwrap();
        let mut state = State::default();
        let labeled = LabelTarget::Wallet(wallet);
        let changed = LabelChanged { labeled, label: label("Hot LTC"), proposal: None };
        state.labels.evolve(&changed.into(), time).unwrap();
        let usdc = "polygon/usdc".parse().unwrap();
        let id = "erc20:0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359".parse().unwrap();
        let token = Token { id, decimals: 6, min_sweep: Amount::ZERO, closed: false };
        let (tokens, names) = (Tokens([(usdc, token)].into()), [(user, label("alice"))].into());
        let renderer = ReasonRenderer::new(&state).with_tokens(&tokens).with_user_names(&names);

        let amount = usdc.amount(Amount::new(1_500_000)).into_param();
        let reason = value(vec![wallet.into_param(), user.into_param(), amount, time.into_param()]);
        assert_eq!(
            renderer.message(&reason),
            r#""Hot LTC", alice, 1.5 USDC, 2026-11-22 12:00:00 UTC"#
        );
        let amount = json!({ "asset": usdc, "amount": "1500000", "amount_decimal": "1.500000" });
        assert_eq!(renderer.json_params(&reason)["value"], json!([wallet, user, amount, time]));
    }

    #[test]
    fn clients_with_the_same_label_can_be_told_apart() {
        let mut state = State::default();
        let clients = [1, 2].map(|n| LabelTarget::Client(ClientId(Uuid::from_u128(n))));
        for labeled in clients {
            let changed = LabelChanged { labeled, label: label("Aurora"), proposal: None };
            state
                .labels
                .evolve(&changed.into(), "2026-11-22T12:00:00.000000Z".parse().unwrap())
                .unwrap();
        }
        let message = ReasonRenderer::new(&state).message(&value(clients.to_vec()));
        assert_eq!(message, "Aurora (…00000001), Aurora (…00000002)");
    }
}
