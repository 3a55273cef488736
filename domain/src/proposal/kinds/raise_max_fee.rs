//! Lets a transfer under way cost more, because it doesn't confirm.

use super::{
    prelude::*,
    transfer::{min_arrival, payment_under_way, quorums_under_way},
};
use crate::{
    Amount, Intent, TransferId,
    decision::{holds, judge_again},
    transfer::{self, MaxFeeRaised},
    wallet::{self, ReservationRaised},
};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RaiseMaxFee {
    pub transfer: TransferId,
    /// For all attempts together, in base units of the native asset.
    pub max_fee: Amount,
}

impl RaiseMaxFee {
    fn command(&self, approved: &ApprovedProposal<'_>) -> transfer::Command {
        let raised = MaxFeeRaised { proposal: approved.id, max_fee: self.max_fee };
        transfer::Command::RaiseMaxFee(raised)
    }
}

impl ProposalAction for RaiseMaxFee {
    fn quorums(&self, state: &State, default_quorums: Quorums) -> Result<Quorums, Refusal> {
        quorums_under_way(state, self.transfer, default_quorums)
    }

    /// The max fee must be higher than before, and the policy must allow it.
    fn check(&self, state: &State, if_approved: &ApprovedProposal<'_>) -> Result<(), Refusal> {
        let request = state.request(self.transfer)?;
        state.decide_transfer(self.transfer, self.command(if_approved))?;
        let raised_intent = Intent { max_fee: self.max_fee, ..request.intent.clone() };
        judge_again(state, &raised_intent, request)?.allowed().map(drop)
    }

    /// Account and wallet reserve more, unless the fee comes out of the amount.
    fn execute(&self, state: &State, approved: &ApprovedProposal<'_>) -> DecisionResult {
        let id = self.transfer;
        let intent = &state.request(id)?.intent;
        let sums = Intent { max_fee: self.max_fee, ..intent.clone() }.set_aside()?;
        let events = state.decide_transfer(id, self.command(approved))?;
        if intent.subtract_fee {
            return Ok(events);
        }
        let events = events.and(holds::raise(state, intent, &sums)?);
        let wallet = state.active_wallet(intent.wallet)?;
        if wallet.network.funds().has_utxos() || !wallet.funds.is_reserved(id) {
            return Ok(events);
        }
        let raise = wallet::Command::RaiseNonce(ReservationRaised { transfer: id, sums });
        Ok(events.and(state.decide_wallet(intent.wallet, raise)?))
    }

    fn text(&self, state: &State, names: Names<'_>) -> Message {
        let Self { transfer, max_fee } = *self;
        let mut message = Message::default().line("RAISE THE MAX FEE of a payment under way");
        if let Some(request) = state.transfer(transfer).request() {
            let native = request.intent.network().native_asset();
            let raised = Intent { max_fee, ..request.intent.clone() };
            message = message
                .field(
                    "Fee at most:",
                    phrase!("{}, all attempts together", quantity(state, max_fee, native)),
                )
                .field("Until now:", quantity(state, request.intent.max_fee, native))
                .fields("Arrives:", min_arrival(state, &raised));
        }
        message.and(payment_under_way(state, names, transfer))
    }
}
