//! Begins ceremonies, which generate keys. The server only names a key, and the signer takes part
//! if its own log shows that users approved the ceremony with it. `device.rs` creates keys that a
//! token or Vault holds as a whole. `ceremony_rounds.rs` generates MPC keys, and
//! `multisig.rs` those of multisig wallets.

use strongroom_domain::{
    Bytes, ErrorCode, KeyId, SignerId, approval_message,
    key::{Ceremony, Confirmed, Key},
    protocol::SignerResponse,
};

use super::{Signer, SignerRequestError, logged_key, not_a_participant, refuse};
use crate::{evidence::RequiredPositions, sealing::SealingPublic};

impl Signer {
    /// The ceremony of a key, with this signer's number. Fails unless the log shows it approved
    /// with this signer, and enough witnesses have cosigned the entry that the request relies on.
    /// `position` looks that entry up.
    pub(super) fn approved_ceremony(
        &self,
        key: KeyId,
        position: impl FnOnce(&RequiredPositions, KeyId) -> u64,
    ) -> Result<(Ceremony, u16), SignerRequestError> {
        let mut follower = self.follower_mut();
        // Written to disk first, so that the log can't differ after a crash.
        follower.commit()?;
        let state = follower.audited()?.state();
        let logged = logged_key(state, key)?;
        let Key::Ceremony(ceremony) = logged else {
            return refuse(ErrorCode::SignerKey, format!("the key is {}", logged.name()));
        };
        strongroom_domain::check_trusted(state, &ceremony.plan.participants)?;
        let position = position(follower.evidence(), key);
        follower.require_recently_cosigned(position, state.overlap(key), self.now())?;
        Ok((ceremony.clone(), ceremony.plan.index_of(self.id).ok_or_else(not_a_participant)?))
    }

    /// Confirms the key with this signer's signature.
    pub(super) fn confirm_key(
        &self,
        key: KeyId,
        public_key: Bytes,
        package: Bytes,
    ) -> Result<SignerResponse, SignerRequestError> {
        let log = self.follower().audited()?.state().governance.in_force()?.log;
        let text = approval_message::confirmation(log, key, self.id, &public_key, &package);
        let signature = self.identity.sign_text(&text);
        let confirmed =
            Confirmed { signer: self.id, public_key, public_package: package, signature };
        Ok(SignerResponse::Confirmed { confirmed })
    }

    /// The public key in the governance configuration for messages to a signer.
    pub(super) fn sealing_key(
        &self,
        signer: SignerId,
    ) -> Result<SealingPublic, SignerRequestError> {
        let follower = self.follower();
        let governance = follower.audited()?.state().governance.in_force()?;
        let Some(enrolled) = governance.signers.get(&signer) else {
            let reason = format!("signer {signer} is not in the governance configuration");
            return refuse(ErrorCode::SignerState, reason);
        };
        SealingPublic::from_bytes(enrolled.sealing_key.as_slice())
            .map_err(|error| SignerRequestError::Corrupt(error.to_string(), Some(signer)))
    }
}
