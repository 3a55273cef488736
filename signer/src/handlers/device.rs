//! Keys that a device, which is a token or Vault, holds as a whole. One signer creates the key. The others find it in
//! Vault, or find copies of it in their own tokens, which their operators made with the vendor's tools. A device only
//! signs what this signer computed from its own log, and only with keys that can't be exported.

use strongroom_chains::DevicePublicKey;
use strongroom_domain::{
    Bytes, ErrorCode, KeyId, Refusal,
    key::{ActiveKey, KeyScheme, Protocol},
    protocol::SignerResponse,
};
use strongroom_keystore::pkcs11::{HsmError, HsmKey, KeyKind, TimedHsm, possession_digest};
use strongroom_vault::{Vault, VaultError};

use super::{
    Signer, SignerRequestError, corrupt, logged_key, not_a_participant, refuse,
    restoring::require_not_restoring, unavailable,
};
use crate::evidence::RequiredPositions;

impl Signer {
    pub(super) fn hsm(&self) -> Result<&TimedHsm, SignerRequestError> {
        let reason = "this signer has no token: add [hsm] to signer.toml";
        self.hsm.as_ref().ok_or_else(|| unavailable(reason))
    }

    fn vault(&self) -> Result<&Vault, SignerRequestError> {
        let reason = "this signer has no Vault: add [vault] to signer.toml";
        self.vault.as_deref().ok_or_else(|| unavailable(reason))
    }

    /// Creates the key if this signer is the first participant, or finds the one that the first created. Each signer
    /// tries the key before confirming it.
    pub(super) fn begin_ceremony(&self, key: KeyId) -> Result<SignerResponse, SignerRequestError> {
        let (ceremony, _) = self.approved_ceremony(key, RequiredPositions::for_ceremony_start)?;
        let protocol = ceremony.plan.protocol;
        if protocol.scheme() != KeyScheme::SingleKey {
            let reason = format!("{} keys are generated in rounds", protocol.name());
            return refuse(ErrorCode::SignerProtocol, reason);
        }
        let Some(creator) = ceremony.plan.participants.first() else {
            return refuse(ErrorCode::SignerProtocol, "the ceremony has no participants");
        };
        let is_creator = *creator == self.id;
        let created = ceremony.confirmed.get(creator).map(|confirmed| &confirmed.public_key);
        if !is_creator && created.is_none() {
            let reason = format!("signer {creator} must create the key and confirm it first");
            return refuse(ErrorCode::SignerLogBehind, reason);
        }
        let public_key = match KeyKind::for_protocol(protocol) {
            Some(kind) if is_creator => self.generate_in_hsm(key, kind)?.public.to_bytes(),
            Some(kind) => self.find_in_hsm(key, kind)?.public.to_bytes(),
            None => self.create_or_find_in_vault(key, is_creator)?,
        };
        if created.is_some_and(|created| *created != public_key) {
            return Err(unavailable(format!(
                "the key {key} here has another public key than the one of signer {creator}: \
                 remove it and copy that key here, or use that signer's Vault"
            )));
        }
        self.confirm_key(key, public_key, Bytes::default())
    }

    pub(super) fn generate_in_hsm(
        &self,
        key: KeyId,
        kind: KeyKind,
    ) -> Result<HsmKey, SignerRequestError> {
        let label = key_name(key);
        Ok(self.hsm()?.run(move |hsm| match hsm.generate(kind, key.0, &label) {
            // An earlier call created the key, but its response was lost.
            Err(HsmError::KeyExists { id }) => hsm.public_key(kind, id),
            other => other,
        })?)
    }

    fn find_in_hsm(&self, key: KeyId, kind: KeyKind) -> Result<HsmKey, SignerRequestError> {
        match self.hsm()?.run(move |hsm| hsm.public_key(kind, key.0)) {
            Err(HsmError::KeyMissing { id }) => Err(unavailable(format!(
                "the token has no private key with the id {id} yet: copy it from the token that \
                 created it, with the HSM vendor's tools"
            ))),
            other => Ok(other?),
        }
    }

    fn create_or_find_in_vault(
        &self,
        key: KeyId,
        is_creator: bool,
    ) -> Result<Bytes, SignerRequestError> {
        let vault = self.vault()?;
        let name = key_name(key);
        let public = if is_creator { vault.make_ed25519(&name)? } else { vault.ed25519(&name)? };
        vault.sign_ed25519(&name, &public, &challenge(key))?;
        Ok(Bytes(public.to_vec()))
    }

    /// Checks that this signer can use a key now. A device signs a challenge, and a file is decrypted.
    pub(super) fn probe(&self, key: KeyId) -> Result<SignerResponse, SignerRequestError> {
        let active = logged_key(self.follower().audited()?.state(), key)?.active()?.clone();
        active.index_of(self.id).ok_or_else(not_a_participant)?;
        // A signer that can't write its journal can't sign, whatever its keys can do.
        self.signing_history.check_writable()?;
        match active.plan.protocol.scheme() {
            KeyScheme::SingleKey => drop(self.sign_in_device(&active, challenge(key))?),
            KeyScheme::Multisig => self.probe_cosigner(&active)?,
            KeyScheme::Threshold => {
                require_not_restoring(&active, self.id)?;
                self.share(&active)?;
            }
        }
        Ok(SignerResponse::Usable)
    }

    /// Signs a message, which is a digest for ECDSA, and verifies the signature.
    pub(super) fn sign_in_device(
        &self,
        active: &ActiveKey,
        message: Vec<u8>,
    ) -> Result<Bytes, SignerRequestError> {
        let key = active.plan.key;
        if active.plan.protocol != Protocol::VaultEd25519 {
            let public = DevicePublicKey::parse(active.plan.protocol, &active.public_key);
            let public =
                public.map_err(|error| Refusal::new(ErrorCode::SignerKey, error.to_string()))?;
            return self.sign_in_hsm(HsmKey { id: key.0, public }, message);
        }
        let vault = self.vault()?;
        let name = key_name(key);
        // Checked each time, because somebody may have changed the key's settings.
        let public = vault.ed25519(&name)?;
        if active.public_key.as_slice() != public {
            return Err(corrupt(format!("Vault's key {name} differs from the one in the log")));
        }
        Ok(Bytes(vault.sign_ed25519(&name, &public, &message)?.to_vec()))
    }

    pub(super) fn sign_in_hsm(
        &self,
        key: HsmKey,
        message: Vec<u8>,
    ) -> Result<Bytes, SignerRequestError> {
        Ok(Bytes(self.hsm()?.run(move |hsm| hsm.sign(&key, &message))?))
    }
}

/// The key's label in a token, or its name in Vault.
fn key_name(key: KeyId) -> String {
    format!("strongroom-{key}")
}

/// A random message, which can't be the digest of a transaction. Its signature isn't sent to anybody.
pub(super) fn challenge(key: KeyId) -> Vec<u8> {
    possession_digest(key.0, &rand::random()).to_vec()
}

impl From<HsmError> for SignerRequestError {
    fn from(error: HsmError) -> Self {
        let is_corrupt = matches!(
            error,
            HsmError::KeyMissing { .. }
                | HsmError::SeveralKeys { .. }
                | HsmError::KeyUnfit { .. }
                | HsmError::WrongSignature { .. }
        );
        if is_corrupt { corrupt(error) } else { unavailable(error) }
    }
}

impl From<VaultError> for SignerRequestError {
    fn from(error: VaultError) -> Self {
        use VaultError::{Refused, Unsuitable, WrongSignature};
        // A missing key doesn't count, because it may be in another Vault than the one that responds now.
        let is_corrupt =
            matches!(error, Unsuitable { .. } | WrongSignature { .. } | Refused { .. });
        if is_corrupt { corrupt(error) } else { unavailable(error) }
    }
}
