//! What a user signs in with, and their sessions. Both are one value of the servers' state, so each change sees all
//! earlier ones, whichever server made them. Only the hash of a session's secret is stored.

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

/// How old the stored time of a session's last use can be, in seconds, because each write waits for a disk.
const MAX_SEEN_AT_DELAY_S: u64 = 60;

/// Everything that a user signs in with, and their sessions.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Credentials {
    /// `None`: the user has never created a passkey.
    pub account: Option<Account>,
    /// Hashes of invitations that have enrolled a passkey. None of them works again.
    pub used_invitations: BTreeSet<Digest>,
    /// By the hashes of their secrets.
    sessions: BTreeMap<Digest, Session>,
    /// The ids of proofs by passkey that were accepted, until they expire.
    proofs: BTreeMap<Uuid, Timestamp>,
}

/// How a user signs in. Accounts with money are something else, and belong to clients.
#[derive(Clone, Serialize, Deserialize)]
pub struct Account {
    /// The name with which the user signs in.
    pub name: String,
    pub passkeys: Vec<OwnPasskey>,
    /// Hashes of the codes that weren't used yet.
    pub recovery_codes: BTreeSet<Digest>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct OwnPasskey {
    pub passkey: Passkey,
    /// Whether its counter went back, which suggests that it was cloned.
    pub may_be_copied: bool,
}

impl Account {
    pub fn new(name: String, passkey: Passkey, recovery_codes: BTreeSet<Digest>) -> Self {
        let passkeys = vec![OwnPasskey { passkey, may_be_copied: false }];
        Self { name, passkeys, recovery_codes }
    }

    pub fn passkeys(&self) -> Vec<Passkey> {
        self.passkeys.iter().map(|own| own.passkey.clone()).collect()
    }
}

impl Credentials {
    pub fn begin_session(
        &mut self,
        user: UserId,
        method: Method,
        invitation: Option<Digest>,
        address: IpAddr,
        now: Timestamp,
    ) -> SignedIn {
        let session = Session {
            id: hex::encode(rand::random::<[u8; 8]>()),
            user,
            method,
            invitation,
            address,
            began_at: now,
            seen_at: now,
            stepped_up_at: (method == Method::Passkey).then_some(now),
        };
        self.add_session(session)
    }

    /// Continues the session with a new secret, after the user has shown a passkey. `None`: it has ended.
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

    /// `None`: the session has ended.
    pub fn session(&self, secret: &SecretId, now: Timestamp) -> Option<&Session> {
        self.sessions.get(&secret.hash()).filter(|session| !session.is_over(now))
    }

    /// Accepts a proof by passkey once. Its id is kept until the proof expires.
    pub fn accept_proof(&mut self, id: Uuid, until: Timestamp, now: Timestamp) -> bool {
        self.proofs.retain(|_, until| *until > now);
        self.proofs.insert(id, until).is_none()
    }

    /// Newest first.
    pub fn sessions(&self, now: Timestamp) -> Vec<Session> {
        let sessions = self.sessions.values().filter(|session| !session.is_over(now));
        let mut sessions: Vec<_> = sessions.cloned().collect();
        sessions.sort_by_key(|session| std::cmp::Reverse(session.began_at));
        sessions
    }

    /// Ends the sessions for which `should_end` is true, and returns how many there were.
    pub fn end_sessions(&mut self, should_end: impl Fn(&Session) -> bool) -> usize {
        let before = self.sessions.len();
        self.sessions.retain(|_, session| !should_end(session));
        before.saturating_sub(self.sessions.len())
    }
}

/// The credentials of all users. Clones share them.
#[derive(Clone)]
pub struct Users(pub ServerState);

impl Users {
    /// The key in the servers' state.
    pub fn key(user: UserId) -> String {
        format!("user/{user}")
    }

    /// A user who was never here has empty ones.
    pub async fn get(&self, user: UserId) -> Result<Credentials, StateError> {
        self.0.get_or_default(&Self::key(user)).await
    }

    /// Changes a user's credentials, unless `change` fails. It runs again if another request was faster.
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

    /// `None`: the session has ended. Otherwise this counts as a use.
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

/// An unused session ends after this time, in seconds. It can be up to a minute less, because the time of the last use
/// is stored at most once a minute.
pub const IDLE_S: u64 = 15 * 60;
/// Every session ends after this time, in seconds.
pub const MAX_S: u64 = 12 * 60 * 60;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Method {
    Passkey,
    /// Such a session can create a passkey, and otherwise only read.
    RecoveryCode,
    /// The same, for a user who has no passkey yet.
    Invitation,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Session {
    /// Not a secret: lists and logs show it.
    pub id: String,
    pub user: UserId,
    /// How the user last proved who they are.
    pub method: Method,
    /// The hash of the invitation that opened the session.
    pub invitation: Option<Digest>,
    /// The address from which the user last proved who they are.
    pub address: IpAddr,
    pub began_at: Timestamp,
    pub seen_at: Timestamp,
    pub stepped_up_at: Option<Timestamp>,
}

/// A session with its secret, which only the user's browser keeps.
pub struct SignedIn {
    pub secret: SecretId,
    pub session: Session,
}

impl Method {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Passkey => "passkey",
            Self::RecoveryCode => "recovery_code",
            Self::Invitation => "invitation",
        }
    }
}

impl Session {
    pub(super) fn is_over(&self, now: Timestamp) -> bool {
        now >= self.seen_at.plus_seconds(IDLE_S) || now >= self.began_at.plus_seconds(MAX_S)
    }
}
