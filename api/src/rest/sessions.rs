//! The routes for signing in and out, enrollment, sessions, passkeys and recovery codes. Only the
//! cookie contains a session's secret.
//!
//! *Enrollment* registers an invited user's first passkey. A *step-up* authenticates a signed-in
//! user again with a passkey, before a sensitive operation.

use std::collections::BTreeSet;

use axum::{
    Json,
    extract::{FromRef, Path, Request, State},
    http::{HeaderMap, StatusCode, header::SET_COOKIE},
    response::{AppendHeaders, IntoResponse as _, Response},
};
use serde::{Deserialize, Serialize};
use strongroom_secrets::SecretText;
use utoipa::ToSchema;
use utoipa_axum::{router::OpenApiRouter, routes};
use webauthn_rs::prelude::{PublicKeyCredential, RegisterPublicKeyCredential};

use super::{AccessLog, Problem, SignInState, json};
use crate::{
    access::{IDLE_S, MAX_S, Method, Session, SignedIn},
    caller::{Caller, Credential},
    failure::ApiError,
    sign_in::{
        CurrentSession, NewPasskeyQuestion, PasskeyQuestion, Peer, SsoRedirect, SsoResponse,
        csrf_token,
    },
};

/// Returns the routes for signing in and out, and for managing a user's own sessions and passkeys.
pub fn signing_in<S>() -> OpenApiRouter<S>
where
    S: Clone + Send + Sync + 'static,
    SignInState: FromRef<S>,
{
    OpenApiRouter::new()
        .routes(routes!(begin_enrollment))
        .routes(routes!(finish_enrollment))
        .routes(routes!(begin_passkey))
        .routes(routes!(finish_passkey))
        .routes(routes!(sign_in_by_invitation))
        .routes(routes!(sign_in_by_recovery_code))
        .routes(routes!(begin_sso))
        .routes(routes!(finish_sso))
        .routes(routes!(session, sign_out))
        .routes(routes!(begin_step_up))
        .routes(routes!(finish_step_up))
        .routes(routes!(sessions, sign_out_everywhere))
        .routes(routes!(end_session))
        .routes(routes!(begin_new_passkey))
        .routes(routes!(finish_new_passkey))
        .routes(routes!(new_recovery_codes))
}

/// A browser session.
#[derive(Serialize, ToSchema)]
struct SessionView {
    /// The session's ID. It isn't a secret.
    session: String,
    /// The user who signed in.
    user: String,
    /// How the user signed in: `passkey`, `recovery_code`, `invitation` or `sso`.
    method: &'static str,
    /// The CSRF token, which state-changing requests must send in the `X-CSRF-Token` header. It is
    /// present only for the caller's current session.
    #[serde(skip_serializing_if = "Option::is_none")]
    csrf: Option<String>,
    /// The IP address from which the user last authenticated.
    address: String,
    /// When the user signed in.
    began_at: String,
    /// When the session was last used.
    seen_at: String,
    /// When the session ends if it stays idle.
    ends_at: String,
    /// When the user last authenticated with a passkey from their current IP address.
    stepped_up_at: Option<String>,
}

/// All sessions of a user.
#[derive(Serialize, ToSchema)]
struct SessionList {
    /// The sessions, newest first.
    data: Vec<SessionView>,
}

/// New recovery codes. They are shown only once.
#[derive(Serialize, ToSchema)]
struct RecoveryCodes {
    /// The codes. Each works once.
    recovery_codes: Vec<String>,
}

/// The user who is signing in.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SignInName {
    /// The name with which the user signs in.
    name: String,
}

/// A passkey assertion.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasskeyResponse {
    /// `ceremony` of the previous response.
    ceremony: String,
    /// The WebAuthn credential that `navigator.credentials.get` returned.
    #[schema(value_type = Object)]
    credential: PublicKeyCredential,
}

/// A new passkey.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewPasskey {
    /// `ceremony` of the previous response.
    ceremony: String,
    /// The WebAuthn credential that `navigator.credentials.create` returned.
    #[schema(value_type = Object)]
    credential: RegisterPublicKeyCredential,
}

/// An invited user.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct InvitationSignIn {
    /// The invitation's secret.
    invitation: String,
}

/// The recovery code of a user who signs in.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RecoveryCodeSignIn {
    /// The name with which the user signs in.
    name: String,
    /// One of the user's recovery codes.
    recovery_code: String,
}

// The console's scripts and its sign-in forms name these fields.
strongroom_api_types::pin_fields! {
    EnrolledSession { recovery_codes }
    InvitationSignIn { invitation }
    NewPasskey { ceremony, credential }
    PasskeyResponse { ceremony, credential }
    RecoveryCodeSignIn { name, recovery_code }
    RecoveryCodes { recovery_codes }
    SessionView { csrf }
    SignInName { name }
}

impl SessionView {
    fn new(session: &Session, csrf: Option<String>) -> Self {
        let idle = session.seen_at.plus_seconds(IDLE_S);
        Self {
            session: session.id.clone(),
            user: session.user.to_string(),
            method: session.method.name(),
            csrf,
            address: session.address.to_string(),
            began_at: session.began_at.to_string(),
            seen_at: session.seen_at.to_string(),
            ends_at: idle.min(session.began_at.plus_seconds(MAX_S)).to_string(),
            stepped_up_at: session.stepped_up_at.map(|at| at.to_string()),
        }
    }

    fn fresh(signed_in: &SignedIn) -> Self {
        Self::new(&signed_in.session, Some(csrf_token(&signed_in.secret)))
    }
}

impl SignInState {
    /// Returns a response that sets the session's cookie.
    fn with_cookie(&self, signed_in: &SignedIn, body: impl Serialize) -> Response {
        let cookie = self.sign_in.site().cookie(Some(signed_in));
        (AppendHeaders([(SET_COOKIE, cookie)]), Json(body)).into_response()
    }

    /// Responds with the new session, and sets its cookie.
    fn session_response(&self, signed_in: &SignedIn) -> Response {
        self.with_cookie(signed_in, SessionView::fresh(signed_in))
    }

    fn without_cookie(&self) -> Response {
        let cookie = self.sign_in.site().cookie(None);
        (StatusCode::NO_CONTENT, AppendHeaders([(SET_COOKIE, cookie)])).into_response()
    }

    /// Rejects an unauthenticated request that is cross-site, which prevents login CSRF. The request
    /// counts as a failure before its outcome is known, so that parallel guesses are limited too.
    fn admit_unauthenticated(&self, from: Peer, headers: &HeaderMap) -> Result<(), ApiError> {
        self.sign_in.site().require_not_foreign(headers)?;
        self.rates.failed(from.0)
    }

    /// Admits an unauthenticated request, and parses its JSON body.
    async fn read_unauthenticated<T: serde::de::DeserializeOwned>(
        &self,
        from: Peer,
        request: Request,
    ) -> Result<T, Problem> {
        self.admit_unauthenticated(from, request.headers())?;
        json(request).await
    }
}

/// Begins a sign-in with a passkey.
///
/// The response doesn't reveal whether any user has this name.
#[utoipa::path(post, path = "/api/v1/sign-in/passkey", tag = "sign-in", security(()),
    request_body = SignInName,
    responses((status = 200, description = "The WebAuthn challenge.", body = PasskeyQuestion)))]
async fn begin_passkey(
    State(sign_in_state): State<SignInState>,
    from: Peer,
    request: Request,
) -> Result<Json<PasskeyQuestion>, Problem> {
    let SignInName { name } = sign_in_state.read_unauthenticated(from, request).await?;
    Ok(Json(sign_in_state.sign_in.begin_passkey(&name).await?))
}

/// Signs in with a passkey.
#[utoipa::path(post, path = "/api/v1/sign-in/passkey/finish", tag = "sign-in", security(()),
    request_body = PasskeyResponse,
    responses((status = 200, description = "The new session.", body = SessionView)))]
async fn finish_passkey(
    State(sign_in_state): State<SignInState>,
    from: Peer,
    request: Request,
) -> Result<Response, Problem> {
    let PasskeyResponse { ceremony, credential } =
        sign_in_state.read_unauthenticated(from, request).await?;
    Ok(sign_in_state.session_response(
        &sign_in_state.sign_in.finish_passkey(&ceremony, &credential, from.0).await?,
    ))
}

/// Signs in with an invitation.
///
/// It works until it has enrolled a passkey. Such a session can create that passkey, and otherwise
/// only read.
#[utoipa::path(post, path = "/api/v1/sign-in/invitation", tag = "sign-in", security(()),
    request_body = InvitationSignIn,
    responses((status = 200, description = "The new session.", body = SessionView)))]
async fn sign_in_by_invitation(
    State(sign_in_state): State<SignInState>,
    from: Peer,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, Problem> {
    let InvitationSignIn { invitation } = sign_in_state.read_unauthenticated(from, request).await?;
    let invitation = SecretText::new(invitation);
    let signed_in = sign_in_state.sign_in.by_invitation(invitation.expose(), &headers, from.0);
    Ok(sign_in_state.session_response(&signed_in.await?))
}

/// Signs in with a recovery code.
///
/// Such a session can create a new passkey, and otherwise only read.
#[utoipa::path(post, path = "/api/v1/sign-in/recovery-code", tag = "sign-in", security(()),
    request_body = RecoveryCodeSignIn,
    responses((status = 200, description = "The new session.", body = SessionView)))]
async fn sign_in_by_recovery_code(
    State(sign_in_state): State<SignInState>,
    from: Peer,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, Problem> {
    let RecoveryCodeSignIn { name, recovery_code } =
        sign_in_state.read_unauthenticated(from, request).await?;
    Ok(sign_in_state.session_response(
        &sign_in_state.sign_in.by_recovery_code(&name, &recovery_code, &headers, from.0).await?,
    ))
}

/// Begins a single sign-on.
#[utoipa::path(post, path = "/api/v1/sign-in/sso", tag = "sign-in", security(()),
    responses((status = 200, description = "Where to send the browser.", body = SsoRedirect)))]
async fn begin_sso(
    State(sign_in_state): State<SignInState>,
    from: Peer,
    headers: HeaderMap,
) -> Result<Json<SsoRedirect>, Problem> {
    sign_in_state.admit_unauthenticated(from, &headers)?;
    Ok(Json(sign_in_state.sign_in.begin_sso().await?))
}

/// Signs in with the identity provider's response.
///
/// Such a session can only read until the user steps up with a passkey.
#[utoipa::path(post, path = "/api/v1/sign-in/sso/finish", tag = "sign-in", security(()),
    request_body = SsoResponse,
    responses((status = 200, description = "The new session.", body = SessionView)))]
async fn finish_sso(
    State(sign_in_state): State<SignInState>,
    from: Peer,
    request: Request,
) -> Result<Response, Problem> {
    let extensions = request.extensions().clone();
    let response = sign_in_state.read_unauthenticated(from, request).await?;
    let signed_in = sign_in_state.sign_in.finish_sso(response, from.0).await?;
    // A SIEM can then match this sign-in with the provider's own log.
    let caller = Caller {
        user: signed_in.session.user,
        roles: BTreeSet::new(),
        suspended_roles: None,
        clients: None,
        via: Credential::Guest,
        at: signed_in.session.began_at,
    };
    AccessLog::attribute(&extensions, &caller);
    Ok(sign_in_state.session_response(&signed_in))
}

/// Returns the caller's session.
#[utoipa::path(get, path = "/api/v1/session", tag = "sign-in",
    responses((status = 200, description = "The session.", body = SessionView)))]
async fn session(current: CurrentSession) -> Json<SessionView> {
    Json(SessionView::new(&current.session, Some(csrf_token(&current.secret))))
}

/// Signs out.
#[utoipa::path(delete, path = "/api/v1/session", tag = "sign-in",
    responses((status = 204, description = "The session has ended.")))]
async fn sign_out(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
) -> Result<Response, Problem> {
    let Session { user, id, .. } = current.session;
    sign_in_state.sign_in.end_sessions(user, |session| session.id == id).await?;
    Ok(sign_in_state.without_cookie())
}

/// Begins a step-up, which re-authenticates the caller.
///
/// Sensitive operations require this if the last authentication is more than five minutes old.
#[utoipa::path(post, path = "/api/v1/session/step-up", tag = "sign-in",
    responses((status = 200, description = "The WebAuthn challenge.", body = PasskeyQuestion)))]
async fn begin_step_up(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
) -> Result<Json<PasskeyQuestion>, Problem> {
    Ok(Json(sign_in_state.sign_in.begin_step_up(&current).await?))
}

/// Completes a step-up.
#[utoipa::path(post, path = "/api/v1/session/step-up/finish", tag = "sign-in",
    request_body = PasskeyResponse,
    responses((status = 200, description = "The session, with a new cookie.", body = SessionView)))]
async fn finish_step_up(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
    from: Peer,
    request: Request,
) -> Result<Response, Problem> {
    let PasskeyResponse { ceremony, credential } = json(request).await?;
    let sign_in = &sign_in_state.sign_in;
    Ok(sign_in_state
        .session_response(&sign_in.finish_step_up(&current, &ceremony, &credential, from.0).await?))
}

/// Returns all sessions of the caller.
#[utoipa::path(get, path = "/api/v1/sessions", tag = "sign-in",
    responses((status = 200, description = "The sessions.", body = SessionList)))]
async fn sessions(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
) -> Result<Json<SessionList>, Problem> {
    let sessions = sign_in_state.sign_in.sessions(current.session.user).await?;
    let data = sessions.iter().map(|session| SessionView::new(session, None)).collect();
    Ok(Json(SessionList { data }))
}

/// Fails if the session rests on single sign-on alone. Otherwise, a compromised identity provider
/// could sign users out, such as a security officer who is about to freeze withdrawals.
fn require_more_than_sso(current: &CurrentSession) -> Result<(), ApiError> {
    if current.session.method == Method::Sso { Err(ApiError::StepUpNeeded) } else { Ok(()) }
}

/// Ends all sessions of the caller.
#[utoipa::path(delete, path = "/api/v1/sessions", tag = "sign-in",
    responses((status = 204, description = "All sessions have ended.")))]
async fn sign_out_everywhere(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
) -> Result<Response, Problem> {
    require_more_than_sso(&current)?;
    let user = current.session.user;
    let ended = sign_in_state.sign_in.end_sessions(user, |_| true).await?;
    tracing::info!(%user, ended, "signed out everywhere");
    Ok(sign_in_state.without_cookie())
}

/// Ends one session of the caller.
#[utoipa::path(delete, path = "/api/v1/sessions/{id}", tag = "sign-in",
    params(("id" = String, Path, description = "The session's ID.")),
    responses((status = 204, description = "The session has ended.")))]
async fn end_session(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
    Path(id): Path<String>,
) -> Result<StatusCode, Problem> {
    require_more_than_sso(&current)?;
    let user = current.session.user;
    let ended = sign_in_state.sign_in.end_sessions(user, |session| session.id == id).await?;
    if ended > 0 {
        return Ok(StatusCode::NO_CONTENT);
    }
    Err(Problem(ApiError::NotFound { what: "session", id }))
}

/// Begins the registration of an additional passkey for the caller.
#[utoipa::path(post, path = "/api/v1/passkeys", tag = "sign-in",
    responses((status = 200, description = "The WebAuthn challenge.", body = NewPasskeyQuestion)))]
async fn begin_new_passkey(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
) -> Result<Json<NewPasskeyQuestion>, Problem> {
    Ok(Json(sign_in_state.sign_in.begin_adding_passkey(&current).await?))
}

/// Adds another passkey for the caller, who can sign in with it from now on.
#[utoipa::path(post, path = "/api/v1/passkeys/finish", tag = "sign-in", request_body = NewPasskey,
    responses((status = 200, description = "The session, with a new cookie.", body = SessionView)))]
async fn finish_new_passkey(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
    from: Peer,
    request: Request,
) -> Result<Response, Problem> {
    let NewPasskey { ceremony, credential } = json(request).await?;
    let sign_in = &sign_in_state.sign_in;
    Ok(sign_in_state.session_response(
        &sign_in.finish_adding_passkey(&current, &ceremony, &credential, from.0).await?,
    ))
}

/// Creates ten recovery codes for the caller, and deletes the old ones.
#[utoipa::path(post, path = "/api/v1/recovery-codes", tag = "sign-in",
    responses((status = 200, description = "The codes.", body = RecoveryCodes)))]
async fn new_recovery_codes(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
) -> Result<Json<RecoveryCodes>, Problem> {
    let recovery_codes = sign_in_state.sign_in.new_recovery_codes(&current).await?;
    Ok(Json(RecoveryCodes { recovery_codes }))
}

/// The new session, and the user's recovery codes.
#[derive(Serialize, ToSchema)]
struct EnrolledSession {
    #[serde(flatten)]
    session: SessionView,
    /// With these codes, the user can sign in if they lose their passkey. Each works once.
    recovery_codes: Vec<String>,
}

/// Begins the registration of the first passkey of a user who signed in with an invitation.
#[utoipa::path(post, path = "/api/v1/enrollment", tag = "sign-in", request_body = SignInName,
    responses((status = 200, description = "The WebAuthn challenge.", body = NewPasskeyQuestion)))]
async fn begin_enrollment(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
    request: Request,
) -> Result<Json<NewPasskeyQuestion>, Problem> {
    let SignInName { name } = json(request).await?;
    Ok(Json(sign_in_state.sign_in.begin_enrollment(&current, &name).await?))
}

/// Saves the first passkey of an invited user.
///
/// The invitation never works again. The user's old sessions, API tokens and passkeys stop working.
#[utoipa::path(post, path = "/api/v1/enrollment/finish", tag = "sign-in", request_body = NewPasskey,
    responses((status = 200, description = "The new session.", body = EnrolledSession)))]
async fn finish_enrollment(
    State(sign_in_state): State<SignInState>,
    current: CurrentSession,
    from: Peer,
    request: Request,
) -> Result<Response, Problem> {
    let NewPasskey { ceremony, credential } = json(request).await?;
    let sign_in = &sign_in_state.sign_in;
    let enrolled = sign_in.finish_enrollment(&current, &ceremony, &credential, from.0).await?;
    let session = SessionView::fresh(&enrolled.signed_in);
    let enrolled_session = EnrolledSession { session, recovery_codes: enrolled.recovery_codes };
    Ok(sign_in_state.with_cookie(&enrolled.signed_in, enrolled_session))
}
