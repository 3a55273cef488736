//! Ceremonies of passkeys (WebAuthn) that wait for the browser's response. They have nothing to do with those in which
//! signers generate keys. The browser keeps them, encrypted, and sends them back. So no number of strangers can use up
//! the server's memory, or end other users' ceremonies.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};
use strongroom_domain::{Digest, Timestamp, UserId};
use strongroom_service::state::StateError;
use utoipa::ToSchema;
use uuid::Uuid;
use webauthn_rs::prelude::{
    CreationChallengeResponse, PasskeyAuthentication, PasskeyRegistration, RequestChallengeResponse,
};

use super::SignIn;
use crate::failure::ApiError;

/// How long a user has to use their passkey, in seconds.
const OPEN_S: u64 = 5 * 60;
/// Each ceremony is filled up to a multiple of this, because its length would show whether a user
/// has the name.
const BLOCK_BYTES: usize = 8192;
const CONTEXT: &str = "strongroom/sign-in/ceremony/v1";

/// What the browser needs to ask for a passkey.
#[derive(Serialize, ToSchema)]
pub struct PasskeyQuestion {
    /// Send this back with the passkey, within five minutes.
    pub ceremony: String,
    /// The argument for the browser's function `navigator.credentials.get`.
    /// WebAuthn defines its fields.
    #[schema(value_type = Object)]
    pub passkey: RequestChallengeResponse,
}

/// What the browser needs to create a passkey.
#[derive(Serialize, ToSchema)]
pub struct NewPasskeyQuestion {
    /// Send this back with the new passkey, within five minutes.
    pub ceremony: String,
    /// The argument for the browser's function `navigator.credentials.create`.
    /// WebAuthn defines its fields.
    #[schema(value_type = Object)]
    pub passkey: CreationChallengeResponse,
}

/// A user who creates their first passkey after an invitation.
#[derive(Serialize, Deserialize)]
pub(super) struct Invited {
    pub(super) invitation: Digest,
    pub(super) user: UserId,
    pub(super) name: String,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Ceremony {
    /// An invited user creates a passkey.
    Enroll { invited: Invited, state: PasskeyRegistration },
    /// A user proves who they are. For a name without a passkey the state is invented.
    Prove { user: UserId, state: PasskeyAuthentication },
    /// A user who is signed in adds a passkey.
    AddPasskey { user: UserId, state: PasskeyRegistration },
}

/// A ceremony that can be completed.
#[derive(Serialize, Deserialize)]
pub(super) struct OpenCeremony {
    pub(super) id: Uuid,
    pub(super) until: Timestamp,
    pub(super) ceremony: Ceremony,
}

impl SignIn {
    /// Returns the text that the browser sends back within five minutes.
    pub(super) fn begin_ceremony(&self, ceremony: Ceremony) -> Result<String, ApiError> {
        let until = self.now().plus_seconds(OPEN_S);
        let open = OpenCeremony { id: Uuid::new_v4(), until, ceremony };
        let mut json = serde_json::to_vec(&open).map_err(|error| {
            ApiError::Corrupt(format!("webauthn-rs can't write a ceremony: {error}"))
        })?;
        json.resize(json.len().next_multiple_of(BLOCK_BYTES), b' ');
        let sealed = self.sealer.seal(CONTEXT, &json).map_err(StateError::from)?;
        Ok(URL_SAFE_NO_PAD.encode(sealed))
    }

    /// `None`: no server with this data directory began it, or it is over.
    pub(super) fn open_ceremony(&self, text: &str) -> Option<OpenCeremony> {
        let sealed = URL_SAFE_NO_PAD.decode(text).ok()?;
        let json = self.sealer.open_sealed(CONTEXT, &sealed).ok()?;
        let open: OpenCeremony = serde_json::from_slice(json.expose()).ok()?;
        (open.until > self.now()).then_some(open)
    }
}
