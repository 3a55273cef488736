//! Broadcasts Cardano transactions and classifies the node's rejections.
//!
//! An unrecognized response is reported as an unavailable node, and the caller retries. Dolos
//! gives no reason for a rejection, so the common ones are determined from the chain.

use super::CardanoNode;
use crate::{
    BroadcastOutcome, NodeError, RejectionReason,
    expiry::{after_expiry, before_expiry},
    verdict::Verdict,
};
use std::{
    collections::VecDeque,
    sync::{MutexGuard, PoisonError},
};
use strongroom_chains::{
    SignedTx,
    cardano::{Input, Transaction},
};
use strongroom_domain::{Spends, Txid};

const METHOD: &str = "tx/submit";
/// How many accepted transactions the client remembers.
const MAX_ACCEPTED: usize = 4_096;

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
        let response = self.broadcast(signed).await;
        // A replacement would spend the same inputs, so this takes precedence over expiry.
        if response
            .as_ref()
            .is_ok_and(|outcome| outcome.is_rejected_as(RejectionReason::Superseded))
        {
            return response;
        }
        if let Ok((Transaction { ttl: Some(ttl), .. }, _)) =
            Transaction::parse_signed(signed.raw.as_slice())
            && self.last_block().await.is_ok_and(|(_, slot)| slot >= ttl)
        {
            return Ok(after_expiry(&self.transaction_status(&signed.id).await?));
        }
        before_expiry(&self.rpc, response?)
    }

    async fn broadcast(&self, signed: &SignedTx) -> Result<BroadcastOutcome, NodeError> {
        let (status, body) =
            self.rpc.post(METHOD, "application/cbor", signed.raw.0.clone()).await?;
        let message = String::from_utf8_lossy(&body);
        if status == 200 {
            let outcome =
                self.rpc.accepted(METHOD, &message.trim().trim_matches('"').into(), signed)?;
            let mut accepted = self.accepted();
            accepted.push_front(signed.id.clone());
            accepted.truncate(MAX_ACCEPTED);
            return Ok(outcome);
        }
        if let Some(reason) = refusal(status, &message) {
            return Ok(Verdict::Rejected(reason).with_message(&message));
        }
        if status == 400
            && let Some(spender) = self.spender_of_inputs(signed).await
        {
            return Ok(Verdict::Rejected(RejectionReason::Superseded).with_message(&spender));
        }
        // A server without `/mempool` gets a pending transaction again at each poll, and rejects it as
        // a duplicate (409) or for spending its own inputs. If this guess is wrong, it will expire.
        if status == 409 || (status == 400 && self.accepted().contains(&signed.id)) {
            return Ok(BroadcastOutcome::AlreadyKnown);
        }
        // For example, HTTP 425 means that the node's mempool is full.
        Err(self.rpc.unavailable(format!("it responds to {METHOD} with HTTP {status}: {message}")))
    }

    /// Describes a mined transaction that spent one of the inputs. `None` also if the lookup fails.
    async fn spender_of_inputs(&self, signed: &SignedTx) -> Option<String> {
        let (transaction, _) = Transaction::parse_signed(signed.raw.as_slice()).ok()?;
        let spends = Spends::Utxos(transaction.inputs.iter().map(Input::outpoint).collect());
        self.find_spender(&spends, u64::MAX).await.ok()?
    }

    fn accepted(&self) -> MutexGuard<'_, VecDeque<Txid>> {
        self.accepted.lock().unwrap_or_else(PoisonError::into_inner)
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
