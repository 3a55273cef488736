//! Why the server couldn't complete a signature, a key ceremony or a key change.

use crate::{Reason, SignerId, TransferId, Label, reason::ReasonParam};
use std::time::Duration;

crate::define_reasons! {
    protocol_not_threshold(protocol: &str) =
        "a {protocol} key is not a threshold key";
    combining_panicked() =
        "the task that combines the partial signatures panicked, which is a bug";
    participant_sent_invalid_message(participant: u16) =
        "participant {participant} sent an invalid signing message";
    key_package_of_other_key() =
        "the public key package in the log belongs to a different key";
    signing_session_failed() =
        "the signing session failed";
    signatures_not_assemblable() =
        "the signatures don't produce a valid transaction";
    protocol_cannot_sign_transactions(protocol: &str) =
        "a {protocol} key can't sign transactions";
    signature_wrong_length() =
        "a signature isn't 64 bytes long";
    grant_call_ended() =
        "the contract call that needed this allowance has ended";
    call_allowance_ended(grant: TransferId) =
        "the call's allowance, granted by transfer {grant}, has failed or ended";
    too_few_signers_available(threshold: usize, participants: usize, unavailable: Vec<Reason>) =
        "{threshold} of the key's {participants} participants must sign, but too few are \
         available ({unavailable})";
    signer_responded_unexpectedly(signer: SignerId) =
        "signer {signer} sent an unexpected response";
    too_many_signers_refused(threshold: usize, participants: usize, refused: usize) =
        "{threshold} of the key's {participants} participants must sign, but {refused} refused";
    signer_accusation(accuser: SignerId, cause: &Reason) =
        "signer {accuser} reports: {cause}",
        next "Verify the report before you act on it, because a signer can lie";
    signing_aborted(accusations: Vec<Reason>) =
        "the signing protocol was aborted: {accusations}";
    partial_signature_rejected() =
        "the partial signature is invalid";
    multisig_incomplete(
        signed: usize,
        threshold: usize,
        signers: &[SignerId],
        cosigners: &[Label],
    ) =
        "{signed} of {threshold} cosigners have signed (remaining signers: {signers}; remaining \
         external cosigners: {cosigners})";
    multisig_approval_expired(cause: Reason) =
        "{cause}, and the approval has expired";
    awaiting_participants(signers: Vec<SignerId>) =
        "waiting for {signers} to respond";
    ceremony_blocked(obstacles: Vec<Reason>) =
        "{obstacles}";
    ceremony_culprit_identified(culprit: SignerId, cause: Reason) =
        "{cause} (signer {culprit} is at fault)";
    ceremony_no_longer_running() =
        "the key ceremony has ended";
    ceremony_awaits_witnesses(position: u64, missing: Vec<ReasonParam>) =
        "waiting for witnesses to cosign log entry {position} (missing: {missing})";
    ceremony_exceeded_rounds(limit: u16) =
        "the protocol didn't finish within {limit} rounds";
    key_change_timed_out(timeout: Duration, cause: Reason) =
        "the key change, which needs every participant, timed out after {timeout}: {cause}",
        next "Restore the missing signer and request the change again, or request a reshare \
         without it";
}
