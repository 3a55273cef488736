//! Signs proofs of possession and proofs of reserves.
//!
//! A proof of possession shows that a key can sign, once per *epoch* (generation of its shares). In
//! a proof of reserves, a key shows that it controls its wallet. The signer builds the signed text
//! from its own copy of the log. Quarantined and retired keys sign no proofs, and a proof whose
//! signature is already in the log is never signed again.

use strongroom_chains::{
    Sender, TransactionError,
    proof_of_possession::{digest, payload, verify_proof},
};
use strongroom_domain::{
    AddressPath, ErrorCode, KeyId, Network, Refusal, State, WalletId, approval_message,
    key::{ActiveKey, Key, KeyScheme, PossessionStatus},
    protocol::{SessionPurpose, SignerResponse},
    reasons,
};

use super::{
    RoundMessages, Signer, SignerRequestError, invalid_signature, logged_key, not_a_participant,
    raw_signature, refuse, restoring::require_not_restoring,
};
use crate::required_positions::RequiredPositions;

impl Signer {
    /// Runs one round of a proof of possession, if the log shows that the shares of `epoch` need
    /// one.
    pub(super) fn prove_key(
        &self,
        key: KeyId,
        epoch: u32,
        messages: RoundMessages<'_>,
    ) -> Result<SignerResponse, SignerRequestError> {
        let refuse = |reason| Err(Refusal::new(ErrorCode::SignerKey, reason));
        let write_message = |state: &State, active: &ActiveKey| -> Result<String, Refusal> {
            if active.epoch != epoch {
                return refuse(reasons::key_epoch_not_current(active.epoch, epoch));
            }
            if matches!(active.proof, PossessionStatus::Given { epoch: proven } if proven == epoch)
            {
                return refuse(reasons::signer_epoch_already_proven(epoch));
            }
            let log = state.governance.in_force()?.log;
            Ok(approval_message::proof_of_possession(log, key, epoch, active.proof_identity()))
        };
        let position = |required_positions: &RequiredPositions| {
            required_positions.for_proof_of_possession(key)
        };
        let (active, text) = self.key_to_prove(key, position, write_message)?;
        match (active.plan.protocol.scheme(), messages.round) {
            (KeyScheme::Threshold, _) => {
                let payload = payload(active.plan.protocol, epoch, &text);
                self.prove_in_rounds(
                    &active,
                    SessionPurpose::Proof { key, epoch },
                    payload,
                    messages,
                )
            }
            (KeyScheme::SingleKey, 1) => {
                let signatures = vec![self.sign_in_device(&active, digest(&text).to_vec())?];
                verify_proof(&active, epoch, &text, &signatures).map_err(invalid_signature)?;
                Ok(SignerResponse::Signatures { signatures })
            }
            (KeyScheme::Multisig, 1) => self.prove_as_cosigner(&active, &text),
            (KeyScheme::SingleKey | KeyScheme::Multisig, round) => refuse_round(&active, round),
        }
    }

    /// Runs one round in which a wallet's key signs for the open proof of reserves.
    ///
    /// Here `epoch` is the number of that proof, not a share epoch. The key signs in its network's
    /// message-signing format, which can never be a transaction.
    pub(super) fn prove_wallet(
        &self,
        key: KeyId,
        wallet: WalletId,
        epoch: u32,
        messages: RoundMessages<'_>,
    ) -> Result<SignerResponse, SignerRequestError> {
        let write_message = |state: &State,
                             active: &ActiveKey|
         -> Result<(Network, String), Refusal> {
            let open_proof = state.reserves.current(epoch)?;
            let log = state.governance.in_force()?.log;
            let needed = active.wallets.get(&wallet).and_then(|&wallet| {
                let reserve =
                    open_proof.wallets.get(&wallet).filter(|reserve| !reserve.is_proven())?;
                Some((reserve.network, approval_message::reserve_proof(log, open_proof, wallet)?))
            });
            needed.ok_or_else(|| {
                Refusal::new(ErrorCode::SignerKey, reasons::signer_reserve_signature_unneeded())
            })
        };
        let (active, (network, text)) =
            self.key_to_prove(key, RequiredPositions::for_reserves, write_message)?;
        let sender = Sender { network, key: &active, from: AddressPath::OMNIBUS };
        let unsignable = |error: TransactionError| {
            let reason = reasons::signer_message_unsignable().with_diagnostic(error);
            Refusal::new(ErrorCode::SignerKey, reason)
        };
        let form = strongroom_chains::messages(network).map_err(unsignable)?;
        let payload = form.message(sender, &text).map_err(unsignable)?.sign;
        match (active.plan.protocol.scheme(), messages.round) {
            (KeyScheme::Threshold, _) => self.prove_in_rounds(
                &active,
                SessionPurpose::Reserves { key, wallet, epoch },
                payload,
                messages,
            ),
            (KeyScheme::SingleKey, 1) => {
                let signature = self.sign_in_device(&active, payload.message)?;
                form.assemble_message(sender, &text, &raw_signature(&signature)?)
                    .map_err(invalid_signature)?;
                Ok(SignerResponse::Signatures { signatures: vec![signature] })
            }
            (KeyScheme::Multisig, 1) => self.cosign_message(sender, &text),
            (KeyScheme::SingleKey | KeyScheme::Multisig, round) => refuse_round(&active, round),
        }
    }

    /// Returns an active key of this signer, and the message that `write_message` builds for it.
    ///
    /// `position` looks up the entry that the proof depends on, which witnesses must have cosigned
    /// recently.
    fn key_to_prove<T>(
        &self,
        key: KeyId,
        position: impl FnOnce(&RequiredPositions) -> u64,
        write_message: impl FnOnce(&State, &ActiveKey) -> Result<T, Refusal>,
    ) -> Result<(ActiveKey, T), SignerRequestError> {
        let mut follower = self.follower_mut();
        // Flush first, so that a crash can't lose the entries that this request relies on.
        follower.commit()?;
        let state = follower.verified()?.state();
        let logged = logged_key(state, key)?;
        let Key::Active(active) = logged else {
            return refuse(
                ErrorCode::SignerKey,
                reasons::signer_key_wrong_state(key, logged.name()),
            );
        };
        let message = write_message(state, active)?;
        let position = position(follower.required_positions());
        follower.require_recently_cosigned(
            position,
            state.required_witness_overlap(key),
            self.now(),
        )?;
        active.index_of(self.id).ok_or_else(not_a_participant)?;
        require_not_restoring(active, self.id)?;
        Ok((active.clone(), message))
    }
}

fn refuse_round(active: &ActiveKey, round: u16) -> Result<SignerResponse, SignerRequestError> {
    let protocol = active.plan.protocol.name();
    refuse(ErrorCode::SignerProtocol, reasons::signer_round_unknown(protocol, round))
}
