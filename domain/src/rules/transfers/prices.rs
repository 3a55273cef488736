//! Accepts price quotes signed by the price source that the policy names. Value-based policy rules
//! use these prices.
//!
//! [`check_time`] is also used for messages that the compliance server and observers sign.

use crate::{
    aggregates::transfers::price::{Quote, Quoted},
    rules::{DecisionResult, approval_message, decide_on},
    state::{State, Stream},
};
use strongroom_primitives::{ErrorCode, Refusal, Timestamp, reasons};

/// The tolerated clock skew: how far a signed timestamp may be ahead of the server's clock, in
/// seconds.
const MAX_AHEAD_S: u64 = 60;

/// Refuses, with `code`, a signed message that is dated in the future. It would otherwise count as
/// the newest one until that time.
pub(in crate::rules) fn check_time(
    at: Timestamp,
    now: Timestamp,
    code: ErrorCode,
) -> Result<(), Refusal> {
    if at > now.plus_seconds(MAX_AHEAD_S) {
        return Err(Refusal::new(code, reasons::signed_in_future(at, now)));
    }
    Ok(())
}

/// Records a price quote after checking its currency, timestamp and signature.
pub(in crate::rules) fn quote(state: &State, quoted: Quoted, now: Timestamp) -> DecisionResult {
    let governance = state.governance.in_force()?;
    let Some(source) = &governance.policy.prices else {
        return ErrorCode::PriceInvalid.refuse(reasons::no_price_source());
    };
    if quoted.currency != source.currency {
        return ErrorCode::PriceInvalid.refuse(reasons::price_currency_mismatch(&source.currency));
    }
    check_time(quoted.at, now, ErrorCode::PriceInvalid)?;
    let text = approval_message::price(&Quote::from(&quoted));
    if !approval_message::verify(&source.key, &text, &quoted.signature) {
        return ErrorCode::PriceInvalid.refuse(reasons::price_signature_invalid());
    }
    decide_on(Stream::Prices, &state.prices, quoted)
}
