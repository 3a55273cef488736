//! Step-up authentication, and the management of a user's passkeys, recovery codes and sessions.
//!
//! In a *step-up*, a signed-in user authenticates again with a passkey. It rotates the session's
//! secret, which makes a stolen copy of the old one useless. A *ceremony* here is a WebAuthn
//! exchange in progress: the browser holds it as an encrypted string, and sends it back to finish
//! it.

use std::net::IpAddr;

use strongroom_domain::{ErrorCode, Refusal, UserId};
use webauthn_rs::prelude::{PublicKeyCredential, RegisterPublicKeyCredential};

use super::{
    CurrentSession, NewPasskeyQuestion, PasskeyQuestion, SignIn, ceremony::Ceremony, recovery_code,
};
use crate::{
    access::{
        Account, AuthenticationEventKind, Credentials, Method, OwnPasskey, Session, SignedIn,
    },
    caller::STEP_UP_S,
    failure::ApiError,
    reasons,
};

impl SignIn {
    /// Begins a step-up, and returns the challenge for the user's passkeys.
    pub async fn begin_step_up(
        &self,
        current: &CurrentSession,
    ) -> Result<PasskeyQuestion, ApiError> {
        let account = self.account(current).await?;
        self.begin_authentication(current.session.user, &account.passkeys())
    }

    /// Verifies the response to [`Self::begin_step_up`], and returns the session with a new secret.
    pub async fn finish_step_up(
        &self,
        current: &CurrentSession,
        ceremony: &str,
        credential: &PublicKeyCredential,
        from: IpAddr,
    ) -> Result<SignedIn, ApiError> {
        let now = self.now();
        // Another user's assertion fails here, because only that user's sessions are searched.
        let step_up = |_, credentials: &mut Credentials| {
            credentials.step_up(&current.secret, from, now).ok_or(ApiError::SignInRefused)
        };
        let signed_in = self.prove(ceremony, credential, from, step_up).await?;
        let session = &signed_in.session;
        tracing::info!(user = %session.user, session = %session.id, %from, "stepped up");
        Ok(signed_in)
    }

    /// Begins the registration of an additional passkey. This requires a recent step-up, or a
    /// recent sign-in with a recovery code.
    pub async fn begin_adding_passkey(
        &self,
        current: &CurrentSession,
    ) -> Result<NewPasskeyQuestion, ApiError> {
        self.require_recent_proof(current)?;
        let user = current.session.user;
        let account = self.account(current).await?;
        let ceremony = |state| Ceremony::AddPasskey { user, state };
        self.begin_registration(user, &account.name, &account.passkeys(), ceremony)
    }

    /// Stores the new passkey, and returns the session with a new secret. The session counts as
    /// stepped up, because the user could now sign in with that passkey anyway.
    pub async fn finish_adding_passkey(
        &self,
        current: &CurrentSession,
        ceremony: &str,
        credential: &RegisterPublicKeyCredential,
        from: IpAddr,
    ) -> Result<SignedIn, ApiError> {
        self.require_recent_proof(current)?;
        let user = current.session.user;
        let now = self.now();
        let open = self.open_ceremony(ceremony).ok_or(ApiError::SignInRefused)?;
        let Ceremony::AddPasskey { user: owner, state } = open.ceremony else {
            return Err(ApiError::SignInRefused);
        };
        if owner != user {
            return Err(ApiError::SignInRefused);
        }
        let passkey = self.finish_registration(credential, &state)?;
        let add = |credentials: &mut Credentials| {
            let signed_in = credentials.step_up(&current.secret, from, now);
            let signed_in = signed_in.ok_or(ApiError::Unauthenticated)?;
            let account = credentials.account.as_mut().ok_or(ApiError::Unauthenticated)?;
            if account.passkeys.iter().any(|own| own.passkey.cred_id() == passkey.cred_id()) {
                let reason = "this passkey is already registered: create another one";
                return Err(ApiError::Malformed(reason.to_owned()));
            }
            account.passkeys.push(OwnPasskey { passkey: passkey.clone(), may_be_copied: false });
            Ok(signed_in)
        };
        let signed_in = self.users.change(user, now, add).await?;
        self.record(AuthenticationEventKind::PasskeyAdded, Some(user), from);
        tracing::info!(%user, session = %signed_in.session.id, "added a passkey");
        Ok(signed_in)
    }

    /// Replaces all of the user's recovery codes, and returns the new ones. This requires a recent
    /// step-up.
    pub async fn new_recovery_codes(
        &self,
        current: &CurrentSession,
    ) -> Result<Vec<String>, ApiError> {
        let user = current.session.user;
        let now = self.now();
        self.governance.check_not_suspended(user)?;
        if !current.stepped_up(now) {
            return Err(ApiError::StepUpNeeded);
        }
        let (codes, hashes) = recovery_code::generate_ten(user);
        let replace = |credentials: &mut Credentials| {
            credentials.session(&current.secret, now).ok_or(ApiError::Unauthenticated)?;
            let account = credentials.account.as_mut().ok_or(ApiError::Unauthenticated)?;
            account.recovery_codes.clone_from(&hashes);
            Ok::<_, ApiError>(())
        };
        self.users.change(user, now, replace).await?;
        tracing::info!(%user, session = %current.session.id, "created recovery codes");
        Ok(codes)
    }

    /// Returns the user's sessions, newest first.
    pub async fn sessions(&self, user: UserId) -> Result<Vec<Session>, ApiError> {
        Ok(self.users.get(user).await?.sessions(self.now()))
    }

    /// Ends the user's sessions that match `should_end`, and returns their number.
    pub async fn end_sessions(
        &self,
        user: UserId,
        should_end: impl Fn(&Session) -> bool,
    ) -> Result<usize, ApiError> {
        let end = |credentials: &mut Credentials| Ok(credentials.end_sessions(&should_end));
        self.users.change(user, self.now(), end).await
    }

    /// Requires a recent step-up. A recent sign-in with a recovery code also suffices, because such
    /// a user needs a new passkey.
    fn require_recent_proof(&self, current: &CurrentSession) -> Result<(), ApiError> {
        let session = &current.session;
        self.governance.check_not_suspended(session.user)?;
        let recovering = session.method == Method::RecoveryCode
            && self.now() < session.began_at.plus_seconds(STEP_UP_S);
        if recovering || current.stepped_up(self.now()) {
            Ok(())
        } else {
            Err(ApiError::StepUpNeeded)
        }
    }

    /// Returns the user's account. A session from an invitation has none, because any existing
    /// account belongs to whoever holds its passkeys.
    async fn account(&self, current: &CurrentSession) -> Result<Account, ApiError> {
        if current.session.invitation.is_some() {
            return Err(Refusal::new(ErrorCode::RoleMissing, reasons::session_read_only()).into());
        }
        let credentials = self.users.get(current.session.user).await?;
        // Single sign-on needs no account.
        let missing = || Refusal::new(ErrorCode::RoleMissing, reasons::passkey_missing()).into();
        credentials.account.ok_or_else(missing)
    }
}
