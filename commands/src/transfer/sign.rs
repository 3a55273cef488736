//! Obtains the signatures for a transfer's current *attempt*: an unsigned transaction in the log,
//! which names the signers that must sign it.
//!
//! A request names the attempt but doesn't contain the transaction. Each signer reads that from the
//! log and checks it, so a replayed request can't make it sign anything else. The server sees
//! neither keys nor key shares.

use super::{
    TransferScratch, Transfers,
    signing_failed::{Failures, SignerFailure, signer_failure},
    spending_limits::LimitRefusals,
    wait_for_key,
};
use crate::{
    lookup::key_and_participants,
    reasons,
    signers::session::{SessionError, SessionFailure, SigningSession},
    worker::{Next, StepError},
};
use strongroom_chains::{Sender, SignedTx, TransferContext, check, family};
use strongroom_domain::{
    Bytes, Command, Reason, SignerId, Timestamp, TransferId,
    key::{ActiveKey, KeyScheme, Protocol},
    protocol::{SessionPurpose, SignerRequest, SignerResponse},
    transfer::{AttemptSigned, Attempts},
};

/// A transfer's in-memory state while its attempts are signed.
#[derive(Default)]
pub(super) struct Signing {
    /// The attempt that `position` and `failures` are about.
    attempt: u32,
    /// A position at which the log contains the attempt.
    pub(super) position: u64,
    /// The number of consecutive failures to sign the attempt.
    pub(super) failures: u32,
    /// How many times the attempt was authorized for different signers since the last signature.
    pub(super) signer_changes: u32,
    /// When the server began to wait for a silent signer's abstention. The transfer can fail
    /// without a cancellation only if all signers abstain.
    pub(super) silent_since: Option<Timestamp>,
    /// Whether a signer will never abstain from this batch, so that it can't be dissolved.
    pub(super) may_be_signed: bool,
    /// The first attempt that this process found to fail the signers' check.
    pub(super) unsignable: Option<u32>,
    pub(super) limit_refusals: LimitRefusals,
    /// The signed transaction, until it is in the log.
    signed: Option<AttemptSigned>,
}

impl Signing {
    fn start(&mut self, attempt: u32, head: u64) {
        if self.attempt != attempt {
            *self =
                Self { attempt, position: head, failures: 0, signed: None, ..std::mem::take(self) };
        }
    }
}

/// Converts an attempt's signed transaction into the form that the log stores.
pub(super) fn signed_attempt(attempt: u32, signed: SignedTx) -> AttemptSigned {
    AttemptSigned { attempt, raw: signed.raw, transaction: signed.id }
}

/// Classifies an unexpected response. A lost or malformed response proves nothing, so the request
/// is retried.
fn failure(signer: SignerId, result: SessionFailure) -> SignerFailure {
    match result {
        Ok(response) => signer_failure(signer, response),
        Err(error) => SignerFailure::Unavailable(error.reason()),
    }
}

/// Why there is no signed transaction.
enum SignError {
    /// These signers did not do their part, or one of them did it wrong. `signing_failed` decides
    /// what follows.
    Signers(Failures),
    /// The signatures are invalid and a retry wouldn't help, so the key is quarantined until a
    /// quorum decides. `culprit` is the signer that is provably at fault, if there is one.
    Wrong { reason: Reason, culprit: Option<SignerId> },
    /// The log doesn't allow the server to request signatures, which is a bug or a
    /// misconfiguration.
    Failed(Reason),
}

impl Transfers {
    /// Has the current attempt signed, and records the signed transaction. After a crash, the
    /// requests are sent again.
    pub(super) async fn sign(
        &self,
        id: TransferId,
        attempts: &Attempts,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        // Earlier steps have waited until their entries were durable, so the head is not before the
        // attempt.
        let head = self.bus.log().head().position.get();
        scratch.signing.start(attempts.current.attempt, head);
        // An earlier step got the signatures, but couldn't write them to the log.
        if let Some(signed) = scratch.signing.signed.clone() {
            return self.record_signed(id, signed, scratch).await;
        }
        let (key, trusted) =
            match self.bus.read(|state| key_and_participants(state, attempts.current.key)) {
                Ok(loaded) => loaded,
                Err(refusal) => return Ok(wait_for_key(&refusal)),
            };
        if matches!(key.plan.protocol.scheme(), KeyScheme::Multisig) {
            return self.sign_multisig(id, attempts, scratch).await;
        }
        let unusable_keys = self.signers.unusable_keys();
        let can_sign = |id: &SignerId| {
            let is_unusable = unusable_keys.contains_key(&(*id, attempts.current.key));
            trusted.contains(id) && !attempts.refused.contains(id) && !is_unusable
        };
        // One of them certainly wouldn't sign, so don't contact any.
        if !attempts.current.signers.iter().all(can_sign) {
            return self.signing_failed(id, attempts, Failures::new(), &mut scratch.signing).await;
        }
        // Check the attempt as signers do, to avoid sending a request that they would refuse.
        let now = self.bus.now();
        let checked = self.bus.read(|state| {
            let context = TransferContext::from_state(state, id)?;
            check(&TransferContext { attempts, ..context }, now)
        })?;
        let signing = &mut scratch.signing;
        self.checkpoints.wait_for_witnesses(attempts.current.key, signing.position).await?;
        // A freeze may have been recorded meanwhile, and signers may not have its entry yet.
        if let Some(wait) = self.frozen_or_unfunded(&attempts.request, attempts.returns) {
            return Ok(Next::Wait(wait));
        }
        let session = SigningSession {
            work: SessionPurpose::Attempt { transfer: id, attempt: attempts.current.attempt },
            key: &key,
            signers: &attempts.current.signers,
            payloads: checked.sign,
            at_least: signing.position,
        };
        match self.signed_transaction(attempts, &session).await {
            Ok(signed) => {
                // Clear their earlier failures, which made other signers preferred.
                self.signers.signed(attempts.current.key, &attempts.current.signers);
                let signed = signed_attempt(attempts.current.attempt, signed);
                self.record_signed(id, signed, scratch).await
            }
            Err(SignError::Signers(failures)) => {
                self.signing_failed(id, attempts, failures, signing).await
            }
            Err(SignError::Wrong { reason, culprit }) => {
                self.quarantine_key(id, attempts.current.key, reason, culprit).await
            }
            Err(SignError::Failed(reason)) => Err(StepError::Failed(reason)),
        }
    }

    /// Records the signed transaction, after which the transfer can only go forward. If the log is
    /// unavailable, the transaction stays in memory, so that it isn't signed again.
    pub(super) async fn record_signed(
        &self,
        id: TransferId,
        signed: AttemptSigned,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        scratch.signing.signed = Some(signed.clone());
        let next = self.execute(Command::RecordSigned { transfer: id, signed }).await?;
        scratch.signing.signed = None;
        scratch.signing.signer_changes = 0;
        Ok(next)
    }

    /// Signs with the whole key, or in a threshold session. If a session fails, the next step
    /// starts over with new nonces.
    async fn signed_transaction(
        &self,
        attempts: &Attempts,
        session: &SigningSession<'_>,
    ) -> Result<SignedTx, SignError> {
        let SigningSession { key, signers, at_least, .. } = *session;
        if let protocol @ (Protocol::Pkcs11P256 | Protocol::Pkcs11Rsa2048) = key.plan.protocol {
            let reason = reasons::protocol_cannot_sign_transactions(protocol.name());
            return Err(SignError::Failed(reason));
        }
        if key.plan.protocol.scheme() == KeyScheme::Threshold {
            let signatures = session.run(&self.signers).await;
            let signatures = signatures.map_err(|error| session_error(signers, error))?;
            return assemble(attempts, key, &signatures)
                .map_err(|reason| SignError::Wrong { reason, culprit: None });
        }
        let Some(signer) = signers.first().copied() else {
            return Err(SignError::Failed(reasons::no_signer_selected()));
        };
        let signatures = self.sign_alone(attempts, signer, at_least).await;
        let signatures =
            signatures.map_err(|failure| SignError::Signers([(signer, failure)].into()))?;
        let wrong = |reason: Reason| SignError::Wrong { reason, culprit: Some(signer) };
        let signatures = signatures.ok_or_else(|| wrong(reasons::signature_wrong_length()))?;
        assemble(attempts, key, &signatures).map_err(wrong)
    }

    /// Has one signer sign the current attempt, with a whole key or as a cosigner. Returns `None`
    /// if a signature has the wrong length.
    pub(super) async fn sign_alone(
        &self,
        attempts: &Attempts,
        signer: SignerId,
        position: u64,
    ) -> Result<Option<Vec<[u8; 64]>>, SignerFailure> {
        let transfer = attempts.request.intent.transfer;
        let request = SignerRequest::SignAlone { transfer, attempt: attempts.current.attempt };
        match self.signers.request(signer, &request, position).await {
            Ok(SignerResponse::Signatures { signatures }) => {
                Ok(signatures.iter().map(Bytes::array).collect())
            }
            other => Err(failure(signer, other)),
        }
    }
}

fn assemble(
    attempts: &Attempts,
    key: &ActiveKey,
    signatures: &[[u8; 64]],
) -> Result<SignedTx, Reason> {
    let network = attempts.request.intent.network();
    let sender = Sender { network, key, from: attempts.request.sender() };
    let assembled = family(network)
        .and_then(|family| family.assemble(sender, &attempts.current.unsigned, signatures));
    assembled.map_err(|error| reasons::signatures_not_assemblable().with_diagnostic(error))
}

fn session_error(signers: &[SignerId], error: SessionError) -> SignError {
    match error {
        SessionError::Interrupted(responses) => {
            let failures =
                responses.into_iter().map(|(signer, response)| (signer, failure(signer, response)));
            SignError::Signers(failures.collect())
        }
        // One of them sent an invalid partial signature, but can't be identified.
        SessionError::Invalid(reason) => {
            let failures = signers.iter().map(|id| (*id, SignerFailure::Suspected(reason.clone())));
            SignError::Signers(failures.collect())
        }
        SessionError::Wrong { reason, culprit } => SignError::Wrong { reason, culprit },
        SessionError::Unsignable(reason) => SignError::Failed(reason),
    }
}
