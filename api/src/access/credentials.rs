//! A user's credentials and sessions. They are stored as one value in the servers' shared state, so
//! each change sees all earlier ones, whichever server made them. Only the hash of a session's
//! secret is stored.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use serde::{Deserialize, Serialize};
use strongroom_credentials::SecretId;
use strongroom_domain::{Digest, Timestamp, UserId};
use strongroom_service::state::{ServerState, StateError};
use uuid::Uuid;
use webauthn_rs::prelude::Passkey;

/// How stale a session's stored time of last use may be, in seconds. This avoids a disk write on
/// every request.
const MAX_SEEN_AT_DELAY_S: u64 = 60;
/// How far in the future that time may be, in seconds, as after a failover to another host.
const MAX_CLOCK_SKEW_S: u64 = 60;

/// One user's credentials and sessions.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Credentials {
    /// The user's account, or `None` if they have never registered a passkey.
    pub account: Option<Account>,
    /// The hashes of the invitations that have enrolled a passkey, and so can't be used again.
    pub used_invitations: BTreeSet<Digest>,
    /// The sessions, by the hash of their secret.
    sessions: BTreeMap<Digest, Session>,
    /// The IDs of accepted passkey assertions, which are kept until they expire to prevent replays.
    proofs: BTreeMap<Uuid, Timestamp>,
}

/// A user's sign-in account. It is unrelated to the ledger accounts of clients.
#[derive(Clone, Serialize, Deserialize)]
pub struct Account {
    /// The name with which the user signs in.
    pub name: String,
    /// The passkeys that the user has registered.
    pub passkeys: Vec<OwnPasskey>,
    /// The hashes of the unused recovery codes.
    pub recovery_codes: BTreeSet<Digest>,
}

/// A passkey that is registered to an [`Account`].
#[derive(Clone, Serialize, Deserialize)]
pub struct OwnPasskey {
    /// The WebAuthn credential, with its public key and signature counter.
    pub passkey: Passkey,
    /// Whether its signature counter has gone backward, which suggests that it was cloned.
    pub may_be_copied: bool,
}

impl Account {
    /// Creates an account with its first passkey and the hashes of its recovery codes.
    pub fn new(name: String, passkey: Passkey, recovery_codes: BTreeSet<Digest>) -> Self {
        let passkeys = vec![OwnPasskey { passkey, may_be_copied: false }];
        Self { name, passkeys, recovery_codes }
    }

    /// Returns the WebAuthn credentials of all passkeys.
    pub fn passkeys(&self) -> Vec<Passkey> {
        self.passkeys.iter().map(|own| own.passkey.clone()).collect()
    }
}

impl Credentials {
    /// Starts a session with a new random secret. It counts as stepped up only if `method` is a
    /// passkey.
    pub fn begin_session(
        &mut self,
        user: UserId,
        method: Method,
        invitation: Option<Digest>,
        sso_at: Option<Timestamp>,
        address: IpAddr,
        now: Timestamp,
    ) -> SignedIn {
        let session = Session {
            id: hex::encode(rand::random::<[u8; 8]>()),
            user,
            method,
            invitation,
            sso_at,
            address,
            began_at: now,
            seen_at: now,
            stepped_up_at: (method == Method::Passkey).then_some(now),
        };
        self.add_session(session)
    }

    /// Records a step-up, and rotates the session's secret. Returns `None` if the session has
    /// ended.
    pub fn step_up(
        &mut self,
        secret: &SecretId,
        address: IpAddr,
        now: Timestamp,
    ) -> Option<SignedIn> {
        let session = self.sessions.remove(&secret.hash())?;
        Some(self.add_session(Session {
            method: Method::Passkey,
            stepped_up_at: Some(now),
            seen_at: now,
            address,
            ..session
        }))
    }

    fn add_session(&mut self, session: Session) -> SignedIn {
        let secret = SecretId::generate();
        self.sessions.insert(secret.hash(), session.clone());
        SignedIn { secret, session }
    }

    /// Returns the session with this secret, or `None` if it has ended.
    pub fn session(&self, secret: &SecretId, now: Timestamp) -> Option<&Session> {
        self.sessions.get(&secret.hash()).filter(|session| !session.is_over(now))
    }

    /// Marks a passkey assertion as used until it expires at `until`. Returns `false` if it was
    /// already used.
    pub fn accept_proof(&mut self, id: Uuid, until: Timestamp, now: Timestamp) -> bool {
        // Kept for longer, because setting the clock back makes an expired assertion valid again.
        self.proofs.retain(|_, until| until.plus_seconds(MAX_S) > now);
        self.proofs.insert(id, until).is_none()
    }

    /// Returns the active sessions, newest first.
    pub fn sessions(&self, now: Timestamp) -> Vec<Session> {
        let sessions = self.sessions.values().filter(|session| !session.is_over(now));
        let mut sessions: Vec<_> = sessions.cloned().collect();
        sessions.sort_by_key(|session| std::cmp::Reverse(session.began_at));
        sessions
    }

    /// Ends the sessions that match `should_end`, and returns their number.
    pub fn end_sessions(&mut self, should_end: impl Fn(&Session) -> bool) -> usize {
        let before = self.sessions.len();
        self.sessions.retain(|_, session| !should_end(session));
        before.saturating_sub(self.sessions.len())
    }
}

/// The store of all users' [`Credentials`]. Clones share it.
#[derive(Clone)]
pub struct Users(pub ServerState);

impl Users {
    /// Returns the key of a user's credentials in the servers' state.
    pub fn key(user: UserId) -> String {
        format!("user/{user}")
    }

    /// Returns a user's credentials, which are empty if the user has never signed in.
    pub async fn get(&self, user: UserId) -> Result<Credentials, StateError> {
        self.0.get_or_default(&Self::key(user)).await
    }

    /// Atomically applies `change` to a user's credentials, unless it fails. It is called again if
    /// a concurrent request wrote first.
    pub async fn change<T, E: From<StateError>>(
        &self,
        user: UserId,
        now: Timestamp,
        mut change: impl FnMut(&mut Credentials) -> Result<T, E>,
    ) -> Result<T, E> {
        let change_current = |credentials: &mut Credentials| {
            credentials.end_sessions(|session| session.is_over(now));
            change(credentials)
        };
        self.0.change(&Self::key(user), change_current).await
    }

    /// Returns the session with this secret and resets its idle timeout, or returns `None` if it
    /// has ended.
    pub async fn session(
        &self,
        user: UserId,
        secret: &SecretId,
        now: Timestamp,
    ) -> Result<Option<Session>, StateError> {
        let credentials = self.get(user).await?;
        let Some(session) = credentials.session(secret, now) else { return Ok(None) };
        if now >= session.seen_at.plus_seconds(MAX_SEEN_AT_DELAY_S) {
            let record_use = |credentials: &mut Credentials| {
                if let Some(session) = credentials.sessions.get_mut(&secret.hash()) {
                    session.seen_at = now;
                }
                Ok::<_, StateError>(())
            };
            self.change(user, now, record_use).await?;
        }
        Ok(Some(Session { seen_at: now.max(session.seen_at), ..session.clone() }))
    }
}

/// The idle timeout of a session, in seconds. It can be up to a minute shorter in practice, because
/// the time of last use is stored at most once a minute.
pub const IDLE_S: u64 = 15 * 60;
/// The absolute lifetime of a session, in seconds.
pub const MAX_S: u64 = 12 * 60 * 60;

/// How a user authenticated a session.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Method {
    /// With a passkey, which grants all of the user's permissions.
    Passkey,
    /// With a recovery code. The session can only read data and register a passkey.
    RecoveryCode,
    /// With an invitation. The session can only read data and enroll the user's first passkey.
    Invitation,
    /// With single sign-on. The session can only read data.
    Sso,
}

/// A browser session, without its secret.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Session {
    /// A random identifier. It isn't secret, and appears in lists and logs.
    pub id: String,
    /// The user who signed in.
    pub user: UserId,
    /// How the user last authenticated.
    pub method: Method,
    /// The hash of the invitation that opened the session.
    pub invitation: Option<Digest>,
    /// When the identity provider authenticated the user, for this session or the one from which it
    /// was opened.
    pub sso_at: Option<Timestamp>,
    /// The IP address from which the user last authenticated.
    pub address: IpAddr,
    /// When the user signed in.
    pub began_at: Timestamp,
    /// When the session was last used. The stored value can lag by up to a minute.
    pub seen_at: Timestamp,
    /// When the user last authenticated with a passkey in this session, if ever.
    pub stepped_up_at: Option<Timestamp>,
}

/// A new or renewed session together with its secret.
pub struct SignedIn {
    /// The secret for the session cookie. Only the user's browser keeps it.
    pub secret: SecretId,
    /// The session as it is stored.
    pub session: Session,
}

impl Method {
    /// Returns the method's name in the API, such as `recovery_code`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Passkey => "passkey",
            Self::RecoveryCode => "recovery_code",
            Self::Invitation => "invitation",
            Self::Sso => "sso",
        }
    }
}

impl Session {
    pub(super) fn is_over(&self, now: Timestamp) -> bool {
        // Setting the clock back would otherwise extend the session and its step-up.
        let is_from_future = self.seen_at > now.plus_seconds(MAX_CLOCK_SKEW_S);
        is_from_future
            || now >= self.seen_at.plus_seconds(IDLE_S)
            || now >= self.began_at.plus_seconds(MAX_S)
    }
}
