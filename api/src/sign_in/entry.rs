//! Sign-in with a passkey or a recovery code. Unknown names get the same responses as known ones,
//! which prevents user enumeration.

use std::net::IpAddr;

use axum::http::HeaderMap;
use strongroom_domain::UserId;
use webauthn_rs::prelude::PublicKeyCredential;

use super::{PasskeyQuestion, SignIn, recovery_code};
use crate::{
    access::{AuthenticationEventKind as Kind, Credentials, Method, SignedIn},
    failure::ApiError,
};

pub(super) fn normalized_name(typed: &str) -> String {
    typed.trim().to_lowercase()
}

impl SignIn {
    /// Begins a sign-in, and returns the challenge for the named user's passkeys.
    pub async fn begin_passkey(&self, name: &str) -> Result<PasskeyQuestion, ApiError> {
        self.require_optional_sso()?;
        let name = normalized_name(name);
        let user = self.user_named(&name).await?;
        let account = self.users.get(user).await?.account.filter(|account| account.name == name);
        // Decoys are generated for every name, so that timing doesn't reveal which names exist.
        let decoys = self.decoy_passkeys(&name)?;
        self.begin_authentication(user, &account.map_or(decoys, |account| account.passkeys()))
    }

    /// Verifies the response to [`Self::begin_passkey`], and starts a session.
    pub async fn finish_passkey(
        &self,
        ceremony: &str,
        credential: &PublicKeyCredential,
        from: IpAddr,
    ) -> Result<SignedIn, ApiError> {
        // Check again. A step-up (re-authentication) also issues a ceremony that is valid here,
        // without going through `begin_passkey`.
        self.require_optional_sso()?;
        let now = self.now();
        let begin = |user, credentials: &mut Credentials| {
            Ok(credentials.begin_session(user, Method::Passkey, None, None, from, now))
        };
        let signed_in = self.prove(ceremony, credential, from, begin).await?;
        let session = &signed_in.session;
        self.record(Kind::SignedIn, Some(session.user), from);
        tracing::info!(user = %session.user, session = %session.id, %from, "signed in");
        Ok(signed_in)
    }

    /// Consumes a recovery code, and starts a session that can only read data and register a
    /// passkey.
    ///
    /// There is no lockout after wrong codes: 80 random bits can't be guessed, and a lockout would
    /// let an attacker deny users access.
    pub async fn by_recovery_code(
        &self,
        name: &str,
        code: &str,
        headers: &HeaderMap,
        from: IpAddr,
    ) -> Result<SignedIn, ApiError> {
        let admission = self.admission(headers, from).await?;
        let name = normalized_name(name);
        let now = self.now();
        let user = self.user_named(&name).await?;
        let hash = recovery_code::hash(user, code);
        let begin = |credentials: &mut Credentials| {
            let account = credentials.account.as_mut().filter(|account| account.name == name);
            let is_right = account
                .zip(hash)
                .is_some_and(|(account, hash)| account.recovery_codes.remove(&hash));
            if !is_right || self.governance.roles(user).is_none() {
                return Err(ApiError::SignInRefused);
            }
            let sso_at = admission.sso_at(user)?;
            Ok(credentials.begin_session(user, Method::RecoveryCode, None, sso_at, from, now))
        };
        let signed_in = self.users.change(user, now, begin).await;
        if signed_in.is_ok() {
            tracing::warn!(%user, %from, "a user signed in with a recovery code");
            self.record(Kind::RecoveryCodeUsed, Some(user), from);
        } else {
            self.record(Kind::WrongRecoveryCode, Some(user), from);
            // Log only a pseudonym. Names are personal data, and users sometimes type a secret into
            // the wrong field.
            let name = hex::encode(self.pseudonym("log", &name)?.get(..8).unwrap_or_default());
            tracing::warn!(name, %from, "signing in failed");
        }
        signed_in
    }

    /// Returns the user with this name, or [`UNKNOWN_USER`].
    async fn user_named(&self, name: &str) -> Result<UserId, ApiError> {
        let owner = self.users.0.get::<UserId>(&self.name_key(name)?).await?;
        Ok(owner.map_or(UNKNOWN_USER, |owner| owner.value))
    }

    /// Returns the state key that maps a user name to its user. It is pseudonymized, so that an
    /// attacker who reads the database learns no names.
    pub(super) fn name_key(&self, name: &str) -> Result<String, ApiError> {
        Ok(format!("name/{}", hex::encode(self.pseudonym("name", name)?)))
    }
}

/// The decoy for names without an account. No real user has this ID. Unlike `None`, it takes the same
/// path as a real one, so that neither timing nor responses reveal which names exist.
const UNKNOWN_USER: UserId = UserId(uuid::Uuid::nil());
