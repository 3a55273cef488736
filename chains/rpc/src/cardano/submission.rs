//! Broadcasts Cardano transactions and classifies the node's rejections.
//!
//! An unrecognized response is reported as an unavailable node, and the caller retries.

use super::CardanoNode;
use crate::{BroadcastOutcome, NodeError, RejectionReason, verdict::Verdict};
use strongroom_chains::SignedTx;

const METHOD: &str = "tx/submit";

/// Cardano ledger errors and their meaning. A response can contain several, so the first match in
/// this order wins.
///
/// A transaction that is already in a block or in the mempool is rejected as having spent inputs,
/// so on `Superseded` the caller must look up the transaction itself.
const REJECTIONS: [(&str, RejectionReason); 5] = [
    ("BadInputsUTxO", RejectionReason::Superseded),
    ("All inputs are spent", RejectionReason::Superseded),
    ("OutsideValidityIntervalUTxO", RejectionReason::Expired),
    ("FeeTooSmallUTxO", RejectionReason::FeeTooLow),
    ("TxError", RejectionReason::Invalid),
];

fn refusal(status: u16, message: &str) -> Option<RejectionReason> {
    let refusal = REJECTIONS.into_iter().find(|(name, _)| message.contains(name));
    refusal.filter(|_| status == 400).map(|(_, reason)| reason)
}

impl CardanoNode {
    /// Implements [`ChainNode::submit`](crate::ChainNode::submit).
    pub(super) async fn send(&self, signed: &SignedTx) -> Result<BroadcastOutcome, NodeError> {
        let (status, body) =
            self.rpc.post(METHOD, "application/cbor", signed.raw.0.clone()).await?;
        let message = String::from_utf8_lossy(&body);
        if status == 200 {
            return self.rpc.accepted(METHOD, &message.trim().trim_matches('"').into(), signed);
        }
        // For example, HTTP 425 means that the node's mempool is full.
        let unknown = || format!("it responds with HTTP {status}: {message}");
        let reason = refusal(status, &message).ok_or_else(|| self.rpc.unavailable(unknown()))?;
        Ok(Verdict::Rejected(reason).with_message(&message))
    }
}

#[cfg(test)]
mod tests {
    use super::refusal;
    use crate::RejectionReason::{Expired, FeeTooLow, Invalid, Superseded};

    #[test]
    fn an_unknown_refusal_stays_an_error() {
        let response = |errors: &str| {
            format!("TxValidationErrorInCardanoMode (ApplyTxError ({errors} :| []))")
        };
        for (status, message, expected) in [
            (400, response("UtxoFailure (BadInputsUTxO), ValueNotConservedUTxO"), Some(Superseded)),
            (400, response("OutsideValidityIntervalUTxO, BadInputsUTxO"), Some(Superseded)),
            (400, response("ConwayMempoolFailure \"All inputs are spent.\""), Some(Superseded)),
            (400, response("OutsideValidityIntervalUTxO"), Some(Expired)),
            (400, response("FeeTooSmallUTxO"), Some(FeeTooLow)),
            (400, response("MissingVKeyWitnessesUTXOW"), Some(Invalid)),
            (400, "Project over limit".to_owned(), None),
            (425, response("FeeTooSmallUTxO"), None),
        ] {
            assert_eq!(refusal(status, &message), expected, "{message}");
        }
    }
}
