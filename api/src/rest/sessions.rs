//! Signing in and out, sessions, passkeys and recovery codes. Only the cookie contains a session's
//! secret.

use axum::{
    Json,
    extract::{Path, State},
    http::{StatusCode, header::SET_COOKIE},
    response::{AppendHeaders, IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use strongroom_secrets::SecretText;
use utoipa::ToSchema;
use webauthn_rs::prelude::{
    CreationChallengeResponse, PublicKeyCredential, RegisterPublicKeyCredential,
    RequestChallengeResponse,
};

use super::{Entrance, Problem, Problems, bytes, json};
use crate::{
    access::{IDLE_S, MAX_S, Session, SignedIn},
    failure::Failure,
    sign_in::{CurrentSession, Peer, csrf_token},
};

/// A browser session.
#[derive(Serialize, ToSchema)]
pub(super) struct SessionView {
    /// The session's id. It isn't a secret.
    session: String,
    /// The person who signed in.
    person: String,
    /// How the person signed in: `passkey`, `recovery-code` or `invitation`.
    method: &'static str,
    /// Requests that change something send this text in the header `X-CSRF-Token`. Only the session that
    /// asks gets its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    csrf: Option<String>,
    /// The IP address from which the person last proved who they are.
    address: String,
    /// When the person signed in.
    began_at: String,
    /// When the session was last used.
    seen_at: String,
    /// When the session ends if nobody uses it.
    ends_at: String,
    /// When the person last proved who they are, from the address that they use now.
    stepped_up_at: Option<String>,
}

/// All sessions of a person.
#[derive(Serialize, ToSchema)]
pub(super) struct SessionList {
    /// The sessions, newest first.
    items: Vec<SessionView>,
}

/// What the browser needs to ask for a passkey.
#[derive(Serialize, ToSchema)]
pub(super) struct PasskeyQuestion {
    /// Send this back with the passkey, within five minutes.
    ceremony: String,
    /// The argument for the browser's function `navigator.credentials.get`.
    /// WebAuthn defines its fields.
    #[schema(value_type = Object)]
    passkey: RequestChallengeResponse,
}

/// What the browser needs to create a passkey.
#[derive(Serialize, ToSchema)]
pub(super) struct NewPasskeyQuestion {
    /// Send this back with the new passkey, within five minutes.
    pub(super) ceremony: String,
    /// The argument for the browser's function `navigator.credentials.create`.
    /// WebAuthn defines its fields.
    #[schema(value_type = Object)]
    pub(super) passkey: CreationChallengeResponse,
}

/// New recovery codes. Nobody can see them again.
#[derive(Serialize, ToSchema)]
pub(super) struct RecoveryCodes {
    /// The codes. Each works once.
    recovery_codes: Vec<String>,
}

/// Who signs in.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Named {
    /// The name with which the person signs in.
    pub(super) name: String,
}

/// The passkey of a person who signs in.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Shown {
    /// `ceremony` of the answer before.
    ceremony: String,
    /// What the browser's function `navigator.credentials.get` returned.
    /// WebAuthn defines its fields.
    #[schema(value_type = Object)]
    credential: PublicKeyCredential,
}

/// A new passkey.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewPasskey {
    /// `ceremony` of the answer before.
    pub(super) ceremony: String,
    /// What the browser's function `navigator.credentials.create` returned.
    /// WebAuthn defines its fields.
    #[schema(value_type = Object)]
    pub(super) credential: RegisterPublicKeyCredential,
}

/// An invited person.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ByInvitation {
    /// The secret text of the invitation.
    invitation: String,
}

/// The recovery code of a person who signs in.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ByRecoveryCode {
    /// The name with which the person signs in.
    name: String,
    /// One of the person's recovery codes.
    recovery_code: String,
}

impl SessionView {
    pub(super) fn of(session: &Session, csrf: Option<String>) -> Self {
        let idle = session.seen_at.plus_seconds(IDLE_S);
        Self {
            session: session.id.to_string(),
            person: session.person.to_string(),
            method: session.method.name(),
            csrf,
            address: session.address.to_string(),
            began_at: session.began_at.to_string(),
            seen_at: session.seen_at.to_string(),
            ends_at: idle.min(session.began_at.plus_seconds(MAX_S)).to_string(),
            stepped_up_at: session.stepped_up_at.map(|at| at.to_string()),
        }
    }

    pub(super) fn fresh(signed_in: &SignedIn) -> Self {
        Self::of(&signed_in.session, Some(csrf_token(&signed_in.secret)))
    }
}

impl Entrance {
    /// Returns an answer that sets the session's cookie.
    pub(super) fn with_cookie(&self, signed_in: &SignedIn, body: impl Serialize) -> Response {
        let cookie = self.sign_in.site().cookie(Some(signed_in));
        (AppendHeaders([(SET_COOKIE, cookie)]), Json(body)).into_response()
    }

    fn without_cookie(&self) -> Response {
        let cookie = self.sign_in.site().cookie(None);
        (StatusCode::NO_CONTENT, AppendHeaders([(SET_COOKIE, cookie)])).into_response()
    }

    /// Reads a request of somebody who isn't signed in. It can't come from another site, which could sign
    /// a person in as somebody else. It counts as a failure before anybody knows whether it is one, so that guessing is
    /// limited.
    pub(super) async fn stranger<T: serde::de::DeserializeOwned>(
        &self,
        from: Peer,
        request: axum::extract::Request,
    ) -> Result<T, Problem> {
        self.sign_in.site().require_not_foreign(request.headers())?;
        self.rates.failed(from.0)?;
        json(&bytes(request, &()).await?)
    }
}

/// Begins to sign in with a passkey.
///
/// The answer doesn't say whether anybody has this name.
#[utoipa::path(post, path = "/api/v1/sign-in/passkey", tag = "sign-in", security(()),
    request_body = Named,
    responses((status = 200, description = "What the browser needs.", body = PasskeyQuestion), Problems))]
pub(super) async fn begin_passkey(
    State(entrance): State<Entrance>,
    from: Peer,
    request: axum::extract::Request,
) -> Result<Json<PasskeyQuestion>, Problem> {
    let Named { name } = entrance.stranger(from, request).await?;
    let (ceremony, passkey) = entrance.sign_in.begin_passkey(&name).await?;
    Ok(Json(PasskeyQuestion { ceremony, passkey }))
}

/// Signs in with a passkey.
#[utoipa::path(post, path = "/api/v1/sign-in/passkey/finish", tag = "sign-in", security(()),
    request_body = Shown,
    responses((status = 200, description = "The new session.", body = SessionView), Problems))]
pub(super) async fn finish_passkey(
    State(entrance): State<Entrance>,
    from: Peer,
    request: axum::extract::Request,
) -> Result<Response, Problem> {
    let Shown { ceremony, credential } = entrance.stranger(from, request).await?;
    let signed_in = entrance.sign_in.finish_passkey(&ceremony, &credential, from.0).await?;
    Ok(entrance.with_cookie(&signed_in, SessionView::fresh(&signed_in)))
}

/// Signs in with an invitation.
///
/// It works until it has enrolled a passkey. Such a session can create that passkey, and otherwise only read.
#[utoipa::path(post, path = "/api/v1/sign-in/invitation", tag = "sign-in", security(()),
    request_body = ByInvitation,
    responses((status = 200, description = "The new session.", body = SessionView), Problems))]
pub(super) async fn sign_in_by_invitation(
    State(entrance): State<Entrance>,
    from: Peer,
    request: axum::extract::Request,
) -> Result<Response, Problem> {
    let ByInvitation { invitation } = entrance.stranger(from, request).await?;
    let invitation = SecretText::new(invitation);
    let signed_in = entrance.sign_in.by_invitation(invitation.expose(), from.0).await?;
    Ok(entrance.with_cookie(&signed_in, SessionView::fresh(&signed_in)))
}

/// Signs in with a recovery code.
///
/// Such a session can create a new passkey, and otherwise only read.
#[utoipa::path(post, path = "/api/v1/sign-in/recovery-code", tag = "sign-in", security(()),
    request_body = ByRecoveryCode,
    responses((status = 200, description = "The new session.", body = SessionView), Problems))]
pub(super) async fn sign_in_by_recovery_code(
    State(entrance): State<Entrance>,
    from: Peer,
    request: axum::extract::Request,
) -> Result<Response, Problem> {
    let ByRecoveryCode { name, recovery_code } = entrance.stranger(from, request).await?;
    let signed_in = entrance.sign_in.by_recovery_code(&name, &recovery_code, from.0).await?;
    Ok(entrance.with_cookie(&signed_in, SessionView::fresh(&signed_in)))
}

/// Returns the caller's session.
#[utoipa::path(get, path = "/api/v1/session", tag = "sign-in",
    responses((status = 200, description = "The session.", body = SessionView), Problems))]
pub(super) async fn session(current: CurrentSession) -> Json<SessionView> {
    Json(SessionView::of(&current.session, Some(csrf_token(&current.secret))))
}

/// Signs out.
#[utoipa::path(delete, path = "/api/v1/session", tag = "sign-in",
    responses((status = 204, description = "The session has ended."), Problems))]
pub(super) async fn sign_out(
    State(entrance): State<Entrance>,
    current: CurrentSession,
) -> Result<Response, Problem> {
    let Session { person, id, .. } = current.session;
    entrance.sign_in.end_sessions(person, |session| session.id == id).await?;
    Ok(entrance.without_cookie())
}

/// Begins to prove again who the caller is.
///
/// Important requests need this if the last proof is more than five minutes old.
#[utoipa::path(post, path = "/api/v1/session/step-up", tag = "sign-in",
    responses((status = 200, description = "What the browser needs.", body = PasskeyQuestion), Problems))]
pub(super) async fn begin_step_up(
    State(entrance): State<Entrance>,
    current: CurrentSession,
) -> Result<Json<PasskeyQuestion>, Problem> {
    let (ceremony, passkey) = entrance.sign_in.begin_step_up(&current).await?;
    Ok(Json(PasskeyQuestion { ceremony, passkey }))
}

/// Proves again who the caller is.
#[utoipa::path(post, path = "/api/v1/session/step-up/finish", tag = "sign-in",
    request_body = Shown,
    responses((status = 200, description = "The session, with a new cookie.", body = SessionView),
        Problems))]
pub(super) async fn finish_step_up(
    State(entrance): State<Entrance>,
    current: CurrentSession,
    from: Peer,
    request: axum::extract::Request,
) -> Result<Response, Problem> {
    let Shown { ceremony, credential } = json(&bytes(request, &()).await?)?;
    let sign_in = &entrance.sign_in;
    let signed_in = sign_in.finish_step_up(&current, &ceremony, &credential, from.0).await?;
    Ok(entrance.with_cookie(&signed_in, SessionView::fresh(&signed_in)))
}

/// Returns all sessions of the caller.
#[utoipa::path(get, path = "/api/v1/sessions", tag = "sign-in",
    responses((status = 200, description = "The sessions.", body = SessionList), Problems))]
pub(super) async fn sessions(
    State(entrance): State<Entrance>,
    current: CurrentSession,
) -> Result<Json<SessionList>, Problem> {
    let sessions = entrance.sign_in.sessions(current.session.person).await?;
    let items = sessions.iter().map(|session| SessionView::of(session, None)).collect();
    Ok(Json(SessionList { items }))
}

/// Ends all sessions of the caller.
#[utoipa::path(delete, path = "/api/v1/sessions", tag = "sign-in",
    responses((status = 204, description = "All sessions have ended."), Problems))]
pub(super) async fn sign_out_everywhere(
    State(entrance): State<Entrance>,
    current: CurrentSession,
) -> Result<Response, Problem> {
    let person = current.session.person;
    let ended = entrance.sign_in.end_sessions(person, |_| true).await?;
    tracing::info!(%person, ended, "signed out everywhere");
    Ok(entrance.without_cookie())
}

/// Ends one session of the caller.
#[utoipa::path(delete, path = "/api/v1/sessions/{id}", tag = "sign-in",
    params(("id" = String, Path, description = "The session's id.")),
    responses((status = 204, description = "The session has ended."), Problems))]
pub(super) async fn end_session(
    State(entrance): State<Entrance>,
    current: CurrentSession,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    let person = current.session.person;
    let ended = entrance.sign_in.end_sessions(person, |session| session.id.as_str() == id).await?;
    if ended > 0 {
        return Ok(StatusCode::NO_CONTENT);
    }
    Err(Problem(Failure::NotFound { what: "session", id }))
}

/// Begins to create another passkey for the caller.
#[utoipa::path(post, path = "/api/v1/passkeys", tag = "sign-in",
    responses((status = 200, description = "What the browser needs.", body = NewPasskeyQuestion),
        Problems))]
pub(super) async fn begin_new_passkey(
    State(entrance): State<Entrance>,
    current: CurrentSession,
) -> Result<Json<NewPasskeyQuestion>, Problem> {
    let (ceremony, passkey) = entrance.sign_in.begin_adding_passkey(&current).await?;
    Ok(Json(NewPasskeyQuestion { ceremony, passkey }))
}

/// Adds another passkey for the caller, who can sign in with it from now on.
#[utoipa::path(post, path = "/api/v1/passkeys/finish", tag = "sign-in", request_body = NewPasskey,
    responses((status = 200, description = "The session, with a new cookie.", body = SessionView),
        Problems))]
pub(super) async fn finish_new_passkey(
    State(entrance): State<Entrance>,
    current: CurrentSession,
    from: Peer,
    request: axum::extract::Request,
) -> Result<Response, Problem> {
    let NewPasskey { ceremony, credential } = json(&bytes(request, &()).await?)?;
    let sign_in = &entrance.sign_in;
    let signed_in = sign_in.finish_adding_passkey(&current, &ceremony, &credential, from.0).await?;
    Ok(entrance.with_cookie(&signed_in, SessionView::fresh(&signed_in)))
}

/// Creates ten recovery codes for the caller, and deletes the old ones.
#[utoipa::path(post, path = "/api/v1/recovery-codes", tag = "sign-in",
    responses((status = 200, description = "The codes.", body = RecoveryCodes), Problems))]
pub(super) async fn new_recovery_codes(
    State(entrance): State<Entrance>,
    current: CurrentSession,
) -> Result<Json<RecoveryCodes>, Problem> {
    let recovery_codes = entrance.sign_in.new_recovery_codes(&current).await?;
    Ok(Json(RecoveryCodes { recovery_codes }))
}
