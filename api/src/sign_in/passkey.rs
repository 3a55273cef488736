//! Passkeys (WebAuthn), always with user verification. Names without an account get decoy passkeys,
//! which prevents user enumeration.
//!
//! A passkey can have a signature counter. If the counter goes backward, an attacker may have
//! cloned the passkey.

use std::{net::IpAddr, sync::Arc};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use p256::ecdsa::SigningKey;
use rand::rngs::OsRng;
use serde_json::{Value, json};
use strongroom_commands::worker::{Job, Next, StateReason, StepError};
use strongroom_domain::{UserId, governance::Role};
use webauthn_rs::prelude::{
    Passkey, PasskeyRegistration, PublicKeyCredential, RegisterPublicKeyCredential, WebauthnError,
};

use super::{
    NewPasskeyQuestion, PasskeyQuestion, SignIn,
    ceremony::{Ceremony, OpenCeremony},
};
use crate::{
    access::{AuthenticationEventKind, Credentials, OwnPasskey},
    failure::ApiError,
    reasons,
};

/// The browser's timeout in milliseconds, which matches the lifetime of a ceremony.
const TIMEOUT_MS: u32 = 300_000;
/// The lengths in bytes of the credential IDs that phones, computers and security keys generate.
const ID_LENGTHS: [usize; 5] = [16, 20, 32, 48, 64];

impl SignIn {
    /// Begins the registration of a passkey. `ceremony` determines what the passkey is for.
    pub(super) fn begin_registration(
        &self,
        user: UserId,
        name: &str,
        existing: &[Passkey],
        ceremony: impl FnOnce(PasskeyRegistration) -> Ceremony,
    ) -> Result<NewPasskeyQuestion, ApiError> {
        let existing = existing.iter().map(|passkey| passkey.cred_id().clone()).collect();
        let begun =
            self.site.webauthn.start_passkey_registration(user.0, name, name, Some(existing));
        let (passkey, state) = begun.map_err(|error| unavailable(&error))?;
        Ok(NewPasskeyQuestion { ceremony: self.begin_ceremony(ceremony(state))?, passkey })
    }

    pub(super) fn finish_registration(
        &self,
        credential: &RegisterPublicKeyCredential,
        state: &PasskeyRegistration,
    ) -> Result<Passkey, ApiError> {
        self.site.webauthn.finish_passkey_registration(credential, state).map_err(|error| {
            tracing::info!(%error, "a passkey could not be created");
            ApiError::SignInRefused
        })
    }

    pub(super) fn begin_authentication(
        &self,
        user: UserId,
        passkeys: &[Passkey],
    ) -> Result<PasskeyQuestion, ApiError> {
        let begun = self.site.webauthn.start_passkey_authentication(passkeys);
        let (mut request, state) = begun.map_err(|error| unavailable(&error))?;
        request.public_key.timeout = Some(TIMEOUT_MS);
        for allowed in &mut request.public_key.allow_credentials {
            // Decoys have no transports, so real passkeys must not show any either.
            allowed.transports = None;
        }
        let ceremony = self.begin_ceremony(Ceremony::Prove { user, state })?;
        Ok(PasskeyQuestion { ceremony, passkey: request })
    }

    /// Returns the decoy passkeys for a name. They are deterministic and look like real ones: half
    /// of all names get one, and a quarter get two.
    pub(super) fn decoy_passkeys(&self, name: &str) -> Result<Vec<Passkey>, ApiError> {
        // The count and the lengths derive from a separate secret value, because any caller can see
        // the IDs.
        let hidden = self.pseudonym("passkeys", name)?;
        let count = hidden.first().map_or(0, |byte| byte.trailing_ones().min(2));
        let mut passkeys = Vec::new();
        for (number, byte) in (0..=count).zip(hidden.iter().skip(1)) {
            let mut id = self.pseudonym(&format!("passkey {number}"), name)?;
            id.extend(self.pseudonym(&format!("passkey {number}, the rest"), name)?);
            id.truncate(ID_LENGTHS.iter().cycle().nth(usize::from(*byte)).copied().unwrap_or(32));
            passkeys.push(decoy_passkey(&id, &self.decoy_public_key)?);
        }
        Ok(passkeys)
    }

    /// Verifies a passkey assertion, and applies `change` to its user's credentials. An assertion
    /// is accepted only once across all servers, so that an attacker who has captured it can't
    /// replay it.
    pub(super) async fn prove<T>(
        &self,
        ceremony: &str,
        credential: &PublicKeyCredential,
        from: IpAddr,
        mut change: impl FnMut(UserId, &mut Credentials) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let now = self.now();
        let refused = |user| {
            self.record(AuthenticationEventKind::WrongPasskey, user, from);
            ApiError::SignInRefused
        };
        let Some(OpenCeremony { id, until, ceremony: Ceremony::Prove { user, state } }) =
            self.open_ceremony(ceremony)
        else {
            return Err(refused(None));
        };
        let verified = self.site.webauthn.finish_passkey_authentication(credential, &state);
        let authentication = match verified {
            Ok(authentication) => authentication,
            Err(WebauthnError::CredentialPossibleCompromise) => {
                // The signature is valid, but the counter is stale.
                tracing::warn!(%user, "a passkey may have been cloned, because its counter went backward");
                let mark = |credentials: &mut Credentials| {
                    let own = own_passkey(credentials, &credential.raw_id);
                    own.map(|own| own.may_be_copied = true).ok_or(ApiError::SignInRefused)
                };
                self.users.change(user, now, mark).await?;
                return Err(refused(Some(user)));
            }
            Err(error) => {
                tracing::info!(%user, %error, "refused a passkey");
                return Err(refused(Some(user)));
            }
        };
        // A user who was removed from the governance configuration can still have passkeys.
        self.governance.roles(user).ok_or_else(|| refused(None))?;
        // This is one atomic change, so that an assertion never takes effect without being marked
        // as used.
        let accept = |credentials: &mut Credentials| {
            // A new invitation may have replaced the passkey meanwhile.
            let own = own_passkey(credentials, authentication.cred_id())
                .ok_or(ApiError::SignInRefused)?;
            own.passkey.update_credential(&authentication);
            if !credentials.accept_proof(id, until, now) {
                return Err(ApiError::SignInRefused);
            }
            change(user, credentials)
        };
        let accepted = self.users.change(user, now, accept).await;
        if matches!(accepted, Err(ApiError::SignInRefused)) {
            return Err(refused(Some(user)));
        }
        accepted
    }
}

/// Returns the user's passkey that has the credential ID `id`.
fn own_passkey<'a>(credentials: &'a mut Credentials, id: &[u8]) -> Option<&'a mut OwnPasskey> {
    let passkeys = &mut credentials.account.as_mut()?.passkeys;
    passkeys.iter_mut().find(|own| own.passkey.cred_id().as_slice() == id)
}

/// Generates a public key whose private key is discarded, in the JSON format of `webauthn-rs`.
pub(super) fn decoy_public_key() -> Value {
    let point = SigningKey::random(&mut OsRng).verifying_key().to_encoded_point(false);
    let text = |part: Option<&p256::FieldBytes>| part.map(|bytes| URL_SAFE_NO_PAD.encode(bytes));
    let key = json!({ "curve": "SECP256R1", "x": text(point.x()), "y": text(point.y()) });
    json!({ "type_": "ES256", "key": { "EC_EC2": key } })
}

/// Builds a decoy passkey from JSON, because `webauthn-rs` has no other way to construct one.
fn decoy_passkey(id: &[u8], key: &Value) -> Result<Passkey, ApiError> {
    let credential = json!({
        "cred_id": URL_SAFE_NO_PAD.encode(id),
        "cred": key,
        "counter": 0,
        "transports": null,
        "user_verified": true,
        "backup_eligible": false,
        "backup_state": false,
        "registration_policy": "required",
        "extensions": {},
        "attestation": { "data": "None", "metadata": "None" },
        "attestation_format": "none",
    });
    serde_json::from_value(json!({ "cred": credential }))
        .map_err(|error| ApiError::Corrupt(format!("failed to build a decoy passkey: {error}")))
}

fn unavailable(error: &WebauthnError) -> ApiError {
    ApiError::Unavailable(format!("passkeys can't be used now: {error}"))
}

/// The job that raises an alert for each user whose passkey may have been cloned (WebAuthn Level 3,
/// section 6.1.1). The alert closes when a new invitation replaces the passkeys, or when the user
/// is removed.
pub struct CopiedPasskeys(pub Arc<SignIn>);

impl Job for CopiedPasskeys {
    const NAME: &'static str = "copied_passkeys";
    type Item = UserId;
    type Scratch = ();

    fn items(&self) -> Vec<UserId> {
        self.0.governance.users()
    }

    async fn step(&self, user: &UserId, (): &mut ()) -> Result<Next, StepError> {
        if self.0.governance.roles(*user).is_none() {
            return Ok(Next::Done);
        }
        let credentials = self.0.users.get(*user).await?;
        let mut passkeys = credentials.account.iter().flat_map(|account| &account.passkeys);
        if !passkeys.any(|own| own.may_be_copied) {
            return Ok(Next::Done);
        }
        let reason = reasons::passkey_possibly_cloned(*user);
        Ok(Next::Wait(StateReason::new(reason).alert(Role::Administrator)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use strongroom_domain::{State, Timestamp};
    use uuid::Uuid;

    use super::*;
    use crate::access::Account;
    use crate::{
        config::SignInConfig,
        sign_in::{GovernanceView, SignInParts},
    };
    use strongroom_credentials::ServiceKind;
    use strongroom_service::state::StateError;

    #[tokio::test]
    async fn a_former_users_passkey_raises_no_alert() {
        let directory = tempfile::tempdir().unwrap();
        let (state, sealer) = crate::test_state(directory.path()).await;
        let parts = SignInParts {
            service: ServiceKind::Custody,
            sealer,
            state,
            governance: GovernanceView::new(|see| see(&State::default())),
            clock: crate::sign_in::Clock::simulated(|| {
                Timestamp::from_micros(1_795_367_880_000_000)
            }),
            has_served: false,
        };
        let listens = "127.0.0.1:3008".parse().unwrap();
        let sign_in = SignIn::open(&SignInConfig::default(), listens, parts).await.unwrap();
        let user = UserId(Uuid::from_u128(1));
        let passkey = decoy_passkey(&[1; 32], &sign_in.decoy_public_key).unwrap();
        let enroll = |credentials: &mut Credentials| {
            let mut account = Account::new("ada".to_owned(), passkey.clone(), BTreeSet::new());
            account.passkeys[0].may_be_copied = true;
            credentials.account = Some(account);
            Ok::<_, StateError>(())
        };
        sign_in.users.change(user, sign_in.now(), enroll).await.unwrap();
        let job = CopiedPasskeys(Arc::new(sign_in));
        assert_eq!(job.step(&user, &mut ()).await, Ok(Next::Done));
    }
}
