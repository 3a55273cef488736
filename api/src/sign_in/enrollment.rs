//! Enrollment: a user signs in with an invitation and registers their first passkey. The
//! invitation's hash was recorded by a quorum or by the initial approvers, and the invitation stays
//! valid until it has enrolled a passkey.

use std::net::IpAddr;

use axum::http::HeaderMap;
use strongroom_credentials::Invitation;
use strongroom_domain::{Digest, Timestamp, UserId};
use strongroom_service::state::StateError;
use strongroom_store::KeyValueChange;
use webauthn_rs::prelude::RegisterPublicKeyCredential;

use super::{
    CurrentSession, GovernanceView, NewPasskeyQuestion, SignIn,
    ceremony::{Ceremony, Invited},
    entry::normalized_name,
    recovery_code,
    sso::Admission,
};
use crate::access::{
    Account, AuthenticationEventKind as Kind, Credentials, Method, SignedIn, Users,
};
use crate::failure::ApiError;

/// The result of a completed enrollment.
pub struct Enrolled {
    /// The user's new session.
    pub signed_in: SignedIn,
    /// The user's recovery codes. They are shown only once, so the user must write them down.
    pub recovery_codes: Vec<String>,
}

/// Validates a user name. The character set is small, because names are typed, spoken and used in
/// links.
fn require_name(name: &str) -> Result<(), ApiError> {
    let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"._-@".contains(&b);
    if (2..=64).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(());
    }
    let reason = "choose a name of 2 to 64 characters: a-z, 0-9, `.`, `_`, `-` and `@`";
    Err(ApiError::Malformed(reason.to_owned()))
}

impl SignIn {
    /// Starts a session in which the invited user can only read data and register their passkey.
    pub async fn by_invitation(
        &self,
        text: &str,
        headers: &HeaderMap,
        from: IpAddr,
    ) -> Result<SignedIn, ApiError> {
        let admission = self.admission(headers, from).await?;
        let signed_in = self.redeem_invitation(text, admission, from).await;
        match &signed_in {
            Ok(signed_in) => self.record(Kind::InvitationUsed, Some(signed_in.session.user), from),
            Err(ApiError::InvitationRefused) => self.record(Kind::WrongInvitation, None, from),
            Err(_) => {}
        }
        signed_in
    }

    async fn redeem_invitation(
        &self,
        text: &str,
        admission: Admission,
        from: IpAddr,
    ) -> Result<SignedIn, ApiError> {
        let invitation = Invitation::read(text.trim()).ok_or(ApiError::InvitationRefused)?;
        let invitation = invitation.hash(self.service);
        let now = self.now();
        let user = self.invited(&invitation)?;
        let sso_at = admission.sso_at(user)?;
        let begin = |credentials: &mut Credentials| {
            require_unused(credentials, &invitation)?;
            let method = Method::Invitation;
            let invitation = Some(invitation);
            Ok::<_, ApiError>(
                credentials.begin_session(user, method, invitation, sso_at, from, now),
            )
        };
        let signed_in = self.users.change(user, now, begin).await?;
        tracing::info!(%user, session = %signed_in.session.id, %from, "signed in with an invitation");
        Ok(signed_in)
    }

    /// Begins the registration of an invited user's first passkey, under the user name `name`.
    pub async fn begin_enrollment(
        &self,
        current: &CurrentSession,
        name: &str,
    ) -> Result<NewPasskeyQuestion, ApiError> {
        let invitation = current.session.invitation.ok_or(ApiError::InvitationRefused)?;
        let user = self.invited(&invitation)?;
        let name = normalized_name(name);
        require_name(&name)?;
        // The name is claimed only together with the passkey, but the user should learn now if it
        // is taken.
        self.claim_name(user, &name).await?;
        let invited = Invited { invitation, user, name: name.clone() };
        self.begin_registration(user, &name, &[], |state| Ceremony::Enroll { invited, state })
    }

    /// Creates the account with its first passkey, and starts a new session. This consumes the
    /// invitation.
    pub async fn finish_enrollment(
        &self,
        current: &CurrentSession,
        ceremony: &str,
        credential: &RegisterPublicKeyCredential,
        from: IpAddr,
    ) -> Result<Enrolled, ApiError> {
        let open = self.open_ceremony(ceremony).ok_or(ApiError::InvitationRefused)?;
        let Ceremony::Enroll { invited, state } = open.ceremony else {
            return Err(ApiError::InvitationRefused);
        };
        // The governance configuration may have changed since `begin_enrollment`.
        let user = self.invited(&invited.invitation)?;
        if current.session.invitation != Some(invited.invitation) || user != invited.user {
            return Err(ApiError::InvitationRefused);
        }
        let passkey = self.finish_registration(credential, &state)?;
        let (recovery_codes, hashes) = recovery_code::generate_ten(user);
        let account = Account::new(invited.name.clone(), passkey, hashes);
        let signed_in = self.enroll(&invited, &account, current.session.sso_at, from).await?;
        self.record(Kind::PasskeyAdded, Some(user), from);
        tracing::info!(%user, %from, "an invited user created their passkey");
        Ok(Enrolled { signed_in, recovery_codes })
    }

    /// Returns the name that a user signs in with, or `None` if they have no passkey here. They chose
    /// it themselves, so it doesn't identify them to anyone else.
    pub async fn sign_in_name(&self, user: UserId) -> Result<Option<String>, ApiError> {
        Ok(self.users.get(user).await?.account.map(|account| account.name))
    }

    /// Replaces the user's account, and revokes the sessions and API tokens of the old one, because
    /// a new invitation is the way to replace lost or stolen passkeys.
    async fn enroll(
        &self,
        invited: &Invited,
        account: &Account,
        sso_at: Option<Timestamp>,
        from: IpAddr,
    ) -> Result<SignedIn, ApiError> {
        let user = invited.user;
        let now = self.now();
        loop {
            let loaded = self.users.0.get::<Credentials>(&Users::key(user)).await?;
            let mut credentials = loaded.as_ref().map_or_default(|loaded| loaded.value.clone());
            require_unused(&credentials, &invited.invitation)?;
            credentials.used_invitations.insert(invited.invitation);
            let mut changes = self.claim_name(user, &account.name).await?;
            // The first account replaces nothing, so the user's older tokens stay valid.
            if let Some(old) = credentials.account.replace(account.clone()) {
                changes.extend(self.tokens.revoke_all(user, now).await?);
                if old.name != account.name {
                    changes.extend(self.free_name(&old.name).await?);
                }
            }
            credentials.end_sessions(|_| true);
            let signed_in =
                credentials.begin_session(user, Method::Passkey, None, sso_at, from, now);
            changes.push(self.users.0.store(&Users::key(user), loaded.as_ref(), &credentials)?);
            // The write is atomic. If a concurrent request won the race, start over.
            if self.users.0.write(changes).await? {
                return Ok(signed_in);
            }
        }
    }

    /// Returns the change that assigns the name to the user. Fails if another user has it.
    async fn claim_name(&self, user: UserId, name: &str) -> Result<Vec<KeyValueChange>, ApiError> {
        let key = self.name_key(name)?;
        match self.users.0.get::<UserId>(&key).await? {
            Some(owner) if owner.value == user => Ok(vec![owner.keep()]),
            Some(_) => {
                let reason = "another user has this name: choose another one";
                Err(ApiError::Malformed(reason.to_owned()))
            }
            None => Ok(vec![self.users.0.create(&key, &user)?]),
        }
    }

    async fn free_name(&self, name: &str) -> Result<Option<KeyValueChange>, ApiError> {
        let owner = self.users.0.get::<UserId>(&self.name_key(name)?).await?;
        Ok(owner.map(|owner| owner.delete()))
    }

    fn invited(&self, invitation: &Digest) -> Result<UserId, ApiError> {
        self.governance.invited(invitation).ok_or(ApiError::InvitationRefused)
    }
}

/// Invalidates all invitations in the governance configuration, after the record of which ones were
/// used has been lost. Otherwise, an attacker with a user's old invitation could register a passkey
/// for that user.
pub(super) async fn end_invitations(
    users: &Users,
    governance: &GovernanceView,
    now: Timestamp,
) -> Result<(), StateError> {
    for (user, invitation) in governance.invitations() {
        let end = |credentials: &mut Credentials| {
            credentials.used_invitations.insert(invitation);
            Ok::<_, StateError>(())
        };
        users.change(user, now, end).await?;
    }
    tracing::error!(
        "the server's state is lost, with all passkeys and tokens, so no earlier invitation works any more: issue \
         tokens, and propose new invitations"
    );
    Ok(())
}

fn require_unused(credentials: &Credentials, invitation: &Digest) -> Result<(), ApiError> {
    if credentials.used_invitations.contains(invitation) {
        return Err(ApiError::InvitationRefused);
    }
    Ok(())
}
