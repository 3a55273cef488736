//! Classifies the errors that Bitcoin-family nodes return from `sendrawtransaction`.
//!
//! The codes are too coarse, so classification also matches on the message. An unrecognized code
//! remains an error, and the caller retries.

use crate::{RejectionReason, verdict::Verdict};

/// From Bitcoin Core's `rpc/protocol.h`. btcd uses the same codes.
const DESERIALIZATION: i64 = -22;
const VERIFY_ERROR: i64 = -25;
const VERIFY_REJECTED: i64 = -26;
const ALREADY_IN_CHAIN: i64 = -27;

/// Classifies a broadcast error. Returns `None` if the code doesn't concern the transaction.
pub(super) fn verdict(code: i64, message: &str) -> Option<Verdict> {
    const KNOWN: [&str; 4] = [
        "txn-already-in-mempool",
        "txn-already-known",
        // The same txid with a different witness, which has the same effect.
        "txn-same-nonwitness-data-in-mempool",
        // From btcd.
        "already have transaction",
    ];
    const SUPERSEDED: [&str; 4] = [
        "missingorspent",
        "missing-inputs",
        "Missing inputs",
        // From btcd.
        "orphan transaction",
    ];
    const CONFLICTING: [&str; 7] = [
        "txn-mempool-conflict",
        "too many potential replacements",
        // The limits on related transactions, before and since the cluster mempool.
        "too-long-mempool-chain",
        "too-large-cluster",
        // From btcd.
        "already spent in mempool",
        "evicts more transactions than permitted",
        // From bchd.
        "already spent by transaction",
    ];
    const LOW_FEE_ERRORS: [&str; 8] = [
        "min relay fee not met",
        "mempool min fee not met",
        // Also matches the "insufficient feerate" of the cluster mempool.
        "insufficient fee",
        "mempool full",
        // The remaining messages are btcd's.
        "under the required",
        "insufficient priority",
        "insufficient absolute fee",
        "rate limiter due to low fees",
    ];
    if ![DESERIALIZATION, VERIFY_ERROR, VERIFY_REJECTED, ALREADY_IN_CHAIN].contains(&code) {
        return None;
    }
    let mentions = |words: &[&str]| words.iter().any(|words| message.contains(words));
    // btcd also uses -27 for transactions in the mempool.
    if code == ALREADY_IN_CHAIN || mentions(&KNOWN) {
        return Some(Verdict::Known);
    }
    Some(Verdict::Rejected(match code {
        DESERIALIZATION => RejectionReason::Invalid,
        _ if mentions(&SUPERSEDED) => RejectionReason::Superseded,
        _ if mentions(&CONFLICTING) => RejectionReason::Conflicting,
        _ if mentions(&LOW_FEE_ERRORS) => RejectionReason::FeeTooLow,
        _ => RejectionReason::Invalid,
    }))
}

#[cfg(test)]
mod tests {
    use super::{RejectionReason, Verdict, verdict};

    #[test]
    fn pinning_is_not_mistaken_for_an_invalid_transaction() {
        use RejectionReason::{Conflicting, FeeTooLow};
        let diagram = "replacement-failed, insufficient feerate: does not improve feerate diagram";
        for (message, expected) in [
            ("insufficient fee, rejecting replacement 31cb", FeeTooLow),
            (diagram, FeeTooLow),
            ("31cb: replacement transaction has an insufficient fee rate", FeeTooLow),
            ("too many potential replacements", Conflicting),
            ("too-long-mempool-chain", Conflicting),
            ("too-large-cluster", Conflicting),
            ("31cb: replacement transaction evicts more transactions than permitted", Conflicting),
        ] {
            assert_eq!(verdict(-26, message), Some(Verdict::Rejected(expected)), "{message}");
        }
    }

    #[test]
    fn bchds_conflict_is_not_taken_for_an_invalid_transaction() {
        let message =
            "TX rejected: output e6b0:0 already spent by transaction 31cb in the memory pool";
        assert!(matches!(
            verdict(-26, message),
            Some(Verdict::Rejected(RejectionReason::Conflicting))
        ));
    }
}
