//! A signer as a witness of the log. It is asked over its pinned connection, once it has verified
//! the log up to the checkpoint.

use super::{
    link::LinkError,
    peer::{Needed, Peer, SignerConnection},
};
use crate::checkpoints::{Answer, Submission, Witness};
use std::sync::Arc;
use strongroom_domain::{
    Rule,
    protocol::{Order, Reply},
};
use strongroom_store::BoxFuture;

pub(super) struct SignerWitness {
    name: String,
    peer: Arc<Peer>,
}

impl SignerWitness {
    pub(super) const fn new(name: String, peer: Arc<Peer>) -> Self {
        Self { name, peer }
    }

    async fn ask(&self, submission: &Submission) -> Answer {
        let needed = Needed { read: submission.size, seen_checkpoint: 0 };
        let Some(link) = self.peer.ready(needed).await else {
            let connection = self.peer.connection.borrow();
            return match &*connection {
                SignerConnection::OtherLog { reason } => Answer::Fork(reason.clone()),
                not_ready @ (SignerConnection::Disconnected { .. }
                | SignerConnection::Connected { .. }) => {
                    Answer::Unavailable(not_ready.reason_not_ready(needed))
                }
            };
        };
        let order = Order::Cosign {
            old: submission.old,
            proof: submission.proof.clone(),
            checkpoint: submission.checkpoint.clone(),
        };
        match link.ask(&order).await {
            Ok(reply) => self.judge(reply),
            Err(error @ LinkError::Unsendable(_)) => Answer::Refused(error.to_string()),
            Err(error) => Answer::Unavailable(error.to_string()),
        }
    }

    fn judge(&self, reply: Reply) -> Answer {
        match reply {
            Reply::Cosigned { signature } => Answer::Cosigned(signature),
            Reply::WitnessConflict { size } => Answer::Conflict { size },
            Reply::Refused(refusal) if has_other_log(refusal.rule) => {
                let reason = refusal.to_string();
                self.peer.report_other_log(reason.clone());
                Answer::Fork(reason)
            }
            Reply::Refused(refusal) => Answer::Refused(refusal.to_string()),
            Reply::Unavailable { reason } => Answer::Unavailable(reason),
            Reply::Corrupt { reason, .. } => Answer::Refused(format!("corrupt: {reason}")),
            Reply::Status { .. }
            | Reply::Confirmed { .. }
            | Reply::Abstained { .. }
            | Reply::EpochConfirmed { .. }
            | Reply::Spoke { .. }
            | Reply::Signatures { .. }
            | Reply::Usable
            | Reply::Entries { .. }
            | Reply::Covered { .. } => {
                Answer::Refused("it sent a reply that doesn't fit the order".to_owned())
            }
        }
    }
}

/// Whether a refusal says that the signer has another log than the one that the server signed.
pub(super) const fn has_other_log(rule: Rule) -> bool {
    matches!(rule, Rule::SignerLogFork | Rule::SignerGenesis | Rule::LogUnlawful)
}

impl Witness for SignerWitness {
    fn name(&self) -> &str {
        &self.name
    }

    fn cosign<'a>(&'a self, submission: &'a Submission) -> BoxFuture<'a, Answer> {
        Box::pin(self.ask(submission))
    }
}
