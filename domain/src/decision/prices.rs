//! Prices, which the policy's price source signs. The check of their dates also serves for what the
//! compliance server signs.

use super::{DecisionResult, decide_on};
use crate::{
    ErrorCode, Refusal, State, Stream, Timestamp, approval_message,
    price::{Quote, Quoted},
};

/// How far a signed moment may lie ahead of the server's clock, in seconds. No two clocks agree exactly.
const MAX_AHEAD_S: u64 = 60;

/// Refuses a signed statement that is dated in the future, because it would count as the newest until
/// then.
pub(super) fn check_time(at: Timestamp, now: Timestamp, code: ErrorCode) -> Result<(), Refusal> {
    if at > now.plus_seconds(MAX_AHEAD_S) {
        return Err(Refusal::new(code, format!("it is dated {at}, but it is only {now}")));
    }
    Ok(())
}

pub(super) fn quote(state: &State, quoted: Quoted, now: Timestamp) -> DecisionResult {
    let governance = state.governance.in_force()?;
    let Some(source) = &governance.policy.prices else {
        return ErrorCode::PriceInvalid.refuse("the policy names no source of prices");
    };
    if quoted.currency != source.currency {
        let reason = format!("prices must be in {}, as the policy says", source.currency);
        return ErrorCode::PriceInvalid.refuse(reason);
    }
    check_time(quoted.at, now, ErrorCode::PriceInvalid)?;
    let text = approval_message::price(&Quote::from(&quoted));
    if !approval_message::verify(&source.key, &text, &quoted.signature) {
        return ErrorCode::PriceInvalid.refuse("the policy's price source did not sign this price");
    }
    decide_on(Stream::Prices, &state.prices, quoted)
}
