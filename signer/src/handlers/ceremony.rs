//! Authorization and confirmation steps shared by all key generation ceremonies.
//!
//! The server's request only names a key. The signer takes part only if its own copy of the log
//! shows an approved ceremony that lists it as a participant. The key is generated elsewhere: in
//! `device.rs` for single keys in an HSM or Vault, `ceremony_rounds.rs` for MPC keys, and
//! `multisig.rs` for multisig wallets.

use strongroom_domain::{
    Bytes, ErrorCode, KeyId, approval_message,
    key::{Ceremony, Confirmed, Key, RoundPublished},
    protocol::SignerResponse,
    reasons,
};

use super::{Signer, SignerRequestError, logged_key, not_a_participant, refuse};
use crate::required_positions::RequiredPositions;

impl Signer {
    /// Returns a key's ceremony and this signer's participant number.
    ///
    /// Fails unless the log shows the ceremony as approved with this signer, all participants are
    /// trusted, and enough witnesses have recently cosigned the entry that `position` looks up.
    pub(super) fn approved_ceremony(
        &self,
        key: KeyId,
        position: impl FnOnce(&RequiredPositions, KeyId) -> u64,
    ) -> Result<(Ceremony, u16), SignerRequestError> {
        let mut follower = self.follower_mut();
        // Flush first, so that a crash can't lose the entries that this request relies on.
        follower.commit()?;
        let state = follower.verified()?.state();
        let logged = logged_key(state, key)?;
        let Key::Ceremony(ceremony) = logged else {
            return refuse(
                ErrorCode::SignerKey,
                reasons::signer_key_wrong_state(key, logged.name()),
            );
        };
        strongroom_domain::check_trusted(state, &ceremony.plan.participants)?;
        strongroom_domain::check_still_approved(state, ceremony.proposal)?;
        let position = position(follower.required_positions(), key);
        // The key's overlap is how many witnesses any two accepted checkpoints must share, and thus
        // how many must be malicious to fork the log. It determines the cosignatures required.
        follower.require_recently_cosigned(
            position,
            state.required_witness_overlap(key),
            self.now(),
        )?;
        Ok((ceremony.clone(), ceremony.plan.index_of(self.id).ok_or_else(not_a_participant)?))
    }

    /// Signs this signer's broadcast for one round, for the server to record.
    pub(super) fn sign_broadcast(
        &self,
        key: KeyId,
        epoch: u32,
        round: u16,
        package: Vec<u8>,
    ) -> Result<RoundPublished, SignerRequestError> {
        let log = self.follower().verified()?.state().governance.in_force()?.log;
        let package = Bytes(package);
        let unsigned =
            RoundPublished { signer: self.id, epoch, round, package, signature: Bytes::default() };
        let text = approval_message::ceremony_round(log, key, &unsigned);
        Ok(RoundPublished { signature: self.identity.sign_text(&text), ..unsigned })
    }

    /// Returns this signer's signed confirmation of the generated key, for the server to record.
    pub(super) fn confirm_key(
        &self,
        key: KeyId,
        epoch: u32,
        public_key: Bytes,
        package: Bytes,
    ) -> Result<SignerResponse, SignerRequestError> {
        let log = self.follower().verified()?.state().governance.in_force()?.log;
        let text = approval_message::confirmation(log, key, epoch, self.id, &public_key, &package);
        let signature = self.identity.sign_text(&text);
        let confirmed =
            Confirmed { signer: self.id, public_key, public_package: package, signature };
        Ok(SignerResponse::Confirmed { confirmed })
    }
}
