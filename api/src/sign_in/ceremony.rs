//! WebAuthn ceremonies and single sign-ons that await the browser's response. They are unrelated to
//! the key ceremonies of signers.
//!
//! The state of a ceremony is encrypted and handed to the browser, which sends it back.
//! Unauthenticated callers therefore can't exhaust the server's memory or evict other users'
//! ceremonies.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};
use strongroom_domain::{Digest, Timestamp, UserId};
use strongroom_service::state::StateError;
use utoipa::ToSchema;
use uuid::Uuid;
use webauthn_rs::prelude::{
    CreationChallengeResponse, PasskeyAuthentication, PasskeyRegistration, RequestChallengeResponse,
};

use super::{SignIn, provider::AuthorizationRequest};
use crate::failure::ApiError;

/// How long a user has to complete a ceremony, in seconds.
const LIFETIME_S: u64 = 5 * 60;
/// A ceremony is padded to a multiple of this size, because its length would otherwise reveal
/// whether the user name exists.
const BLOCK_BYTES: usize = 8192;
const CONTEXT: &str = "strongroom/sign-in/ceremony/v1";

/// The challenge with which the browser requests a passkey.
#[derive(Serialize, ToSchema)]
pub struct PasskeyQuestion {
    /// The opaque state of the ceremony. Send it back with the passkey's response within five
    /// minutes.
    pub ceremony: String,
    /// The WebAuthn options to pass to `navigator.credentials.get`.
    #[schema(value_type = Object)]
    pub passkey: RequestChallengeResponse,
}

/// The challenge with which the browser creates a passkey.
#[derive(Serialize, ToSchema)]
pub struct NewPasskeyQuestion {
    /// The opaque state of the ceremony. Send it back with the new passkey within five minutes.
    pub ceremony: String,
    /// The WebAuthn options to pass to `navigator.credentials.create`.
    #[schema(value_type = Object)]
    pub passkey: CreationChallengeResponse,
}

/// An invited user who is registering their first passkey.
#[derive(Serialize, Deserialize)]
pub(super) struct Invited {
    pub(super) invitation: Digest,
    pub(super) user: UserId,
    pub(super) name: String,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Ceremony {
    /// An invited user registers their first passkey.
    Enroll { invited: Invited, state: PasskeyRegistration },
    /// A user authenticates with a passkey. For a name without one, the state is based on decoy
    /// passkeys, so that the response doesn't reveal which names exist.
    Prove { user: UserId, state: PasskeyAuthentication },
    /// A signed-in user registers an additional passkey.
    AddPasskey { user: UserId, state: PasskeyRegistration },
    /// A user authenticates at the identity provider.
    Sso(AuthorizationRequest),
}

/// A ceremony that is in progress.
#[derive(Serialize, Deserialize)]
pub(super) struct OpenCeremony {
    pub(super) id: Uuid,
    pub(super) until: Timestamp,
    pub(super) ceremony: Ceremony,
}

impl SignIn {
    /// Encrypts a ceremony into the string that the browser must send back within five minutes.
    pub(super) fn begin_ceremony(&self, ceremony: Ceremony) -> Result<String, ApiError> {
        let until = self.now().plus_seconds(LIFETIME_S);
        let open = OpenCeremony { id: Uuid::new_v4(), until, ceremony };
        let mut json = serde_json::to_vec(&open).map_err(|error| {
            ApiError::Corrupt(format!("failed to serialize a ceremony: {error}"))
        })?;
        json.resize(json.len().next_multiple_of(BLOCK_BYTES), b' ');
        let sealed = self.sealer.seal(CONTEXT, &json).map_err(StateError::from)?;
        Ok(URL_SAFE_NO_PAD.encode(sealed))
    }

    /// Decrypts a ceremony. Returns `None` if it has expired, or wasn't begun by a server with this
    /// data directory.
    pub(super) fn open_ceremony(&self, text: &str) -> Option<OpenCeremony> {
        let sealed = URL_SAFE_NO_PAD.decode(text).ok()?;
        let json = self.sealer.open_sealed(CONTEXT, &sealed).ok()?;
        let open: OpenCeremony = serde_json::from_slice(json.expose()).ok()?;
        (open.until > self.now()).then_some(open)
    }
}
