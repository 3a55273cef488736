//! Classifies the errors that EVM nodes return from `eth_sendRawTransaction`.
//!
//! An unrecognized error remains an error, and the caller retries.

use crate::{BroadcastRejection, RejectionReason, verdict::Verdict};

/// "Server error" (EIP-1474). geth and most other clients use it for every rejected transaction.
const SERVER_ERROR: i64 = -32000;
/// "Transaction rejected" (EIP-1474). reth and anvil use it.
const TRANSACTION_REJECTED: i64 = -32003;
/// "Invalid params" (JSON-RPC 2.0): the bytes are not a transaction.
const INVALID_PARAMS: i64 = -32602;

/// Classifies a broadcast error, or returns `None` if it is unrecognized. Matches the messages of
/// geth, reth, Nethermind, Besu and anvil, because the codes are too coarse.
pub(super) fn verdict(code: i64, message: &str) -> Option<Verdict> {
    if code == INVALID_PARAMS {
        return Some(Verdict::Rejected(RejectionReason::Invalid));
    }
    let message = message.to_lowercase();
    let mentions = |words: &[&str]| words.iter().any(|words| message.contains(words));
    if mentions(&["already known", "already imported", "alreadyknown", "known transaction"])
        && !message.contains("unknown transaction")
    {
        return Some(Verdict::Known);
    }
    if mentions(&["nonce too low", "oldnonce", "nonce is too low"]) {
        return Some(Verdict::Rejected(RejectionReason::Superseded));
    }
    if mentions(&[
        "underpriced",
        "max fee per gas less than block base fee",
        "fee cap less than block base fee",
        "feetoolow",
        "gas price too low",
        "gas price below",
        // Our transfers hit this only on rollups, where gas also covers the L1 data cost, after
        // that cost has risen.
        "intrinsic gas",
    ]) && !mentions(&["gas too high"])
    {
        return Some(Verdict::Rejected(RejectionReason::FeeTooLow));
    }
    if mentions(&["insufficient funds", "insufficientfunds", "upfront cost exceeds"]) {
        return Some(Verdict::Rejected(RejectionReason::InsufficientFunds));
    }
    // A sequencer without a mempool accepts only the next nonce. reth reports a full pool as soon as
    // one sender has 16 transactions in it.
    if mentions(&["nonce too high", "noncegap", "nonce is too distant", "txpool is full"]) {
        return Some(Verdict::Rejected(RejectionReason::Conflicting));
    }
    // Providers and reth reuse the codes of rejections for their own limits. The transport matches
    // only how a message begins, because that of another method can quote a contract.
    if mentions(&[
        "rate limit",
        "request limit",
        "too many requests",
        "timeout",
        "timed out",
        "try again",
        "temporar",
        "unavailable",
        "internal error",
    ]) {
        return None;
    }
    // geth also uses -32000 for internal errors, so match only messages about the transaction.
    let is_invalid_transaction = mentions(&[
        "invalid sender",
        "invalid chain",
        "invalid signature",
        "exceeds block gas limit",
        "gas too high",
        "gas limit too high",
        // geth's `--rpc.txfeecap`, which development nodes lack.
        "exceeds the configured cap",
        "oversized data",
        "rlp",
        "not supported",
    ]);
    match code {
        TRANSACTION_REJECTED => Some(Verdict::Rejected(RejectionReason::Invalid)),
        SERVER_ERROR if is_invalid_transaction => Some(Verdict::Rejected(RejectionReason::Invalid)),
        _ => None,
    }
}

impl BroadcastRejection {
    /// Returns the priority fee per gas that an EVM node's pool demands, in wei, if the message
    /// names it as geth and its forks do.
    pub fn min_priority_fee(&self) -> Option<u128> {
        let message = self.message.as_str();
        let (_, rest) = match message.split_once("gas tip cap ") {
            Some((_, details)) => details.split_once("minimum needed ")?,
            None => message.split_once("tip needed ")?,
        };
        rest.split(|character: char| !character.is_ascii_digit()).next()?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::{Verdict, verdict};
    use crate::RejectionReason::{FeeTooLow, InsufficientFunds, Invalid, Superseded};

    #[test]
    fn the_minimum_tip_is_read_from_a_rejection() {
        for (message, expected) in [
            ("transaction gas price below minimum: gas tip cap 1, minimum needed 25", Some(25)),
            ("transaction underpriced: tip needed 30, tip permitted 1", Some(30)),
            ("intrinsic gas too low: gas 21000, minimum needed 21512", None),
            ("transaction underpriced", None),
        ] {
            let rejection =
                crate::BroadcastRejection { reason: FeeTooLow, message: message.to_owned() };
            assert_eq!(rejection.min_priority_fee(), expected, "{message}");
        }
    }

    #[test]
    fn an_unknown_refusal_stays_an_error() {
        for (code, message, expected) in [
            (-32000, "already known", Some(Verdict::Known)),
            (-32003, "transaction already imported", Some(Verdict::Known)),
            (
                -32000,
                "nonce too low: next nonce 5, tx nonce 4",
                Some(Verdict::Rejected(Superseded)),
            ),
            (-32010, "OldNonce, Current nonce: 1", Some(Verdict::Rejected(Superseded))),
            (-32000, "replacement transaction underpriced", Some(Verdict::Rejected(FeeTooLow))),
            (
                -32000,
                "insufficient funds for gas * price + value",
                Some(Verdict::Rejected(InsufficientFunds)),
            ),
            (-32000, "intrinsic gas too low", Some(Verdict::Rejected(FeeTooLow))),
            (-32000, "intrinsic gas too high", Some(Verdict::Rejected(Invalid))),
            (
                -32000,
                "tx fee (1.20 ether) exceeds the configured cap (1.00 ether)",
                Some(Verdict::Rejected(Invalid)),
            ),
            (-32003, "whatever else", Some(Verdict::Rejected(Invalid))),
            (-32602, "Failed to decode transaction", Some(Verdict::Rejected(Invalid))),
            (-32000, "transaction underpriced, try again", Some(Verdict::Rejected(FeeTooLow))),
            (-32000, "unknown transaction type", None),
            (-32000, "header not found", None),
            (-32603, "internal error", None),
            (-32003, "daily request limit reached", None),
        ] {
            assert_eq!(verdict(code, message), expected, "{message}");
        }
    }
}
