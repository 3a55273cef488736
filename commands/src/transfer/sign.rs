//! Has the signers of the current attempt sign its transaction. A request names the attempt, and doesn't contain the
//! transaction. Each signer reads that in the log and checks it, so a repeated request can't make it sign anything else.
//! The server sees neither keys nor key shares.

use super::{
    TransferScratch, Transfers,
    signing_failed::{Failures, SignerFailure, signer_failure},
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

/// A transfer's state in memory while its attempts are signed.
#[derive(Default)]
pub(super) struct Signing {
    /// The attempt that `position` and `failures` are about.
    attempt: u32,
    /// A position at which the log contains the attempt.
    pub(super) position: u64,
    /// How often in a row the attempt was not signed.
    pub(super) failures: u32,
    /// How often the attempt was authorized for other signers since the last signature.
    pub(super) signer_changes: u32,
    /// Since when the server has waited for the abstention of a signer that is silent. Only abstentions of all signers
    /// let the transfer fail without a transaction that cancels it.
    pub(super) silent_since: Option<Timestamp>,
    /// A signer will never abstain from this batch, so it can't be dissolved.
    pub(super) may_be_signed: bool,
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

/// An attempt's signed transaction, as the log stores it.
pub(super) fn signed_attempt(attempt: u32, signed: SignedTx) -> AttemptSigned {
    AttemptSigned { attempt, raw: signed.raw, transaction: signed.id }
}

/// Explains a response that is not the expected one. A lost or unreadable response proves nothing, so the signer is asked
/// again.
fn failure(signer: SignerId, result: SessionFailure) -> SignerFailure {
    match result {
        Ok(response) => signer_failure(signer, response),
        Err(error) => SignerFailure::Unavailable(error.reason()),
    }
}

/// Why there is no signed transaction.
enum SignError {
    /// These signers did not do their part, or one of them did it wrong. `signing_failed` decides what follows.
    Signers(Failures),
    /// The signatures are wrong, and asking again wouldn't help. So the key is quarantined until a
    /// quorum decides. `culprit` is the signer that is proven at fault, if there is one.
    Wrong { reason: Reason, culprit: Option<SignerId> },
    /// The log doesn't allow the server to ask for signatures, which is a bug or a wrong configuration.
    Failed(Reason),
}

impl Transfers {
    /// Has the current attempt signed, and records the signed transaction. After a crash the signers are asked again.
    pub(super) async fn sign(
        &self,
        id: TransferId,
        attempts: &Attempts,
        scratch: &mut TransferScratch,
    ) -> Result<Next, StepError> {
        // Earlier steps have waited until their entries were durable, so the head is not before the attempt.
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
        // One of them surely wouldn't sign, so none is asked.
        if !attempts.current.signers.iter().all(can_sign) {
            return self.signing_failed(id, attempts, Failures::new(), &mut scratch.signing).await;
        }
        // Checks the attempt as signers do, so that they aren't asked for something that they would refuse.
        let now = self.bus.now();
        let checked = self.bus.read(|state| {
            let context = TransferContext::from_state(state, id)?;
            check(&TransferContext { attempts, ..context }, now)
        })?;
        let signing = &mut scratch.signing;
        self.checkpoints.wait_for_witnesses(attempts.current.key, signing.position).await?;
        // A freeze may have come meanwhile, and signers may not have its entry yet.
        if let Some(wait) = self.frozen(&attempts.request, attempts.returns) {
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
                // Forgets their earlier failures, because of which others were preferred.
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

    /// Records the signed transaction. From now on the transfer can only go forward. If the log is unavailable,
    /// the transaction stays in memory, so that signers aren't asked again.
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

    /// Signs with the whole key, or with shares of it in several rounds. If these fail, the next step starts again with new
    /// nonces.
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

    /// Asks one signer to sign the current attempt, with a whole key or as a cosigner. Returns `None` if a signature has a
    /// wrong length.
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
        // One of them sent a wrong partial signature, and nothing shows which.
        SessionError::Invalid(reason) => {
            let failures = signers.iter().map(|id| (*id, SignerFailure::Suspected(reason.clone())));
            SignError::Signers(failures.collect())
        }
        SessionError::Wrong { reason, culprit } => SignError::Wrong { reason, culprit },
        SessionError::Unsignable(reason) => SignError::Failed(reason),
    }
}
