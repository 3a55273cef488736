//! The authentication log: sign-ins, rejected credentials and the last use of each credential.
//!
//! These records have IP addresses, which are personal data, and any stranger can cause them. They
//! are therefore kept in the server's state instead of the event log, and they expire. Repeated
//! events are grouped by hour, so a flood costs a bounded amount of space and one write a second.

use std::{
    collections::BTreeMap,
    fmt,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
};

use serde::{Deserialize, Serialize};
use strongroom_domain::{Date, Timestamp, UserId};
use strongroom_service::state::{ServerState, StateError};
use tokio::sync::mpsc::UnboundedSender;
use utoipa::ToSchema;

/// For how many days authentication events are kept.
pub const AUTHENTICATION_RETENTION_DAYS: u64 = 90;

/// The name of the job that raises the alerts about failed authentications.
pub const AUTHENTICATION_JOB: &str = "authentication";

/// The prefix of the state's keys. Each continues with an hour, such as `2026-01-31T12`.
const HOUR_PREFIX: &str = "authentication/";
const STATUS_KEY: &str = "authentication-status";
/// The most IP addresses that an hour lists for one kind of event and one credential. Further events
/// are counted without their address.
const MAX_ADDRESSES: usize = 32;
/// From this many groups in an hour, further failures are counted without their address.
const MAX_FAILURE_GROUPS: usize = 128;
/// A credential's last use is stored at most this often, in seconds.
const LAST_USE_PRECISION_S: u64 = 60;
/// The failures of a [`Threat`] must reach its threshold within this many seconds.
const THREAT_WINDOW_S: u64 = 3_600;

/// What happened at an authentication, or to a credential.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AuthenticationEventKind {
    /// A user signed in with a passkey.
    SignedIn,
    /// A user signed in with a recovery code.
    RecoveryCodeUsed,
    /// A user signed in with an invitation.
    InvitationUsed,
    /// A user signed in with single sign-on.
    SsoUsed,
    /// A user registered a passkey for signing in.
    PasskeyAdded,
    /// A passkey assertion was rejected.
    WrongPasskey,
    /// A recovery code was rejected.
    WrongRecoveryCode,
    /// An invitation was rejected.
    WrongInvitation,
    /// A single sign-on was rejected: it is invalid, or its subject belongs to no active user.
    SsoRejected,
    /// An API token is malformed, unknown or revoked.
    InvalidToken,
    /// A request's signature is malformed, wrong or replayed.
    InvalidSignature,
    /// A genuine API token or service account key has expired, or its owner has lost access.
    LapsedCredential,
    /// A genuine API token or service account key was used from outside its IP allowlist.
    OutsideAllowlist,
    /// A user created an API token in the console.
    TokenCreated,
    /// A user revoked an API token through the console or the API.
    TokenRevoked,
    /// A user acknowledged an alert about failed authentications.
    AlertAcknowledged,
}

impl AuthenticationEventKind {
    /// Returns whether a credential was rejected.
    pub const fn is_failure(self) -> bool {
        matches!(
            self,
            Self::WrongPasskey
                | Self::WrongRecoveryCode
                | Self::WrongInvitation
                | Self::SsoRejected
                | Self::InvalidToken
                | Self::InvalidSignature
                | Self::LapsedCredential
                | Self::OutsideAllowlist
        )
    }
}

/// Equal authentication events within one hour.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct AuthenticationEvent {
    /// What happened.
    pub kind: AuthenticationEventKind,
    /// The user or service account that acted, or that a rejected caller claimed to be. Null if none
    /// is enrolled under that name or ID.
    #[schema(value_type = Option<uuid::Uuid>)]
    pub user: Option<UserId>,
    /// The ID of the API token, if it exists.
    #[schema(example = "11900205f89e86f4")]
    pub token: Option<String>,
    /// The caller's IP address. Null for a change to a credential, and beyond 32 addresses an hour.
    #[schema(value_type = Option<String>, example = "203.0.113.77")]
    pub address: Option<IpAddr>,
    /// How often it happened.
    pub count: u64,
    /// When it last happened.
    #[schema(value_type = String, format = DateTime)]
    pub time: Timestamp,
}

impl AuthenticationEvent {
    /// Creates a single event that names no user, token or address.
    pub const fn new(kind: AuthenticationEventKind, time: Timestamp) -> Self {
        Self { kind, user: None, token: None, address: None, count: 1, time }
    }

    fn threats(&self) -> impl Iterator<Item = Threat> {
        use AuthenticationEventKind::{OutsideAllowlist, WrongPasskey, WrongRecoveryCode};
        let specific = match (self.kind, &self.token, self.user) {
            (OutsideAllowlist, Some(token), _) => Some(Threat::LeakedToken(token.clone())),
            (OutsideAllowlist, None, Some(user)) => Some(Threat::LeakedKey(user)),
            (WrongPasskey | WrongRecoveryCode, _, Some(user)) => Some(Threat::TargetedUser(user)),
            _ => None,
        };
        specific.into_iter().chain(self.kind.is_failure().then_some(Threat::Guessing))
    }
}

/// A pattern of failed authentications that raises an alert.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Threat {
    /// The API token with this ID was used from outside its IP allowlist.
    LeakedToken(String),
    /// A service account's key was used from outside its IP allowlist.
    LeakedKey(UserId),
    /// Someone keeps failing to sign in as this user.
    TargetedUser(UserId),
    /// Many credentials of any kind were rejected.
    Guessing,
}

impl Threat {
    /// What precedes the token's ID in the subject of a [`Self::LeakedToken`] alert.
    pub const TOKEN_PREFIX: &'static str = "token ";

    /// The number of failures at which the alert opens.
    const fn threshold(&self) -> u64 {
        match self {
            Self::LeakedToken(_) | Self::LeakedKey(_) => 1,
            Self::TargetedUser(_) => 5,
            Self::Guessing => 20,
        }
    }
}

/// Writes the subject of the threat's alert.
impl fmt::Display for Threat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LeakedToken(token) => write!(f, "{}{token}", Self::TOKEN_PREFIX),
            Self::LeakedKey(account) => write!(f, "service account {account}"),
            Self::TargetedUser(user) => write!(f, "user {user}"),
            Self::Guessing => f.write_str("all callers"),
        }
    }
}

/// When and from where a credential was last accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CredentialUse {
    /// The time, which can be a minute early.
    pub at: Timestamp,
    /// The caller's IP address.
    pub address: IpAddr,
}

/// The failures that count toward a threat.
#[derive(Clone, Serialize, Deserialize)]
struct Tally {
    threat: Threat,
    count: u64,
    since: Timestamp,
}

impl Tally {
    const fn is_open(&self) -> bool {
        self.count >= self.threat.threshold()
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Status {
    tallies: Vec<Tally>,
    /// By the ID of the API token or service account.
    last_uses: BTreeMap<String, CredentialUse>,
}

/// What the active server holds in memory. It is at least as new as the stored values, which it
/// overwrites, so storing it is idempotent.
#[derive(Default)]
struct Recent {
    /// The current hour, and earlier ones that aren't stored yet, by their keys.
    hours: BTreeMap<String, Vec<AuthenticationEvent>>,
    status: Status,
    /// The number of changes, and how many of them are stored.
    changes: u64,
    stored: u64,
}

/// The authentication log of one server. Clones share it. It records nothing until
/// [`Self::start`] is called, so a service without a security monitor keeps no IP addresses.
#[derive(Clone)]
pub struct AuthenticationLog(Arc<Parts>);

struct Parts {
    state: ServerState,
    recent: Mutex<Recent>,
    /// Requests a step of the job that stores the log and reports threats.
    wake: OnceLock<UnboundedSender<MonitorItem>>,
}

/// A work item of the *monitor*: the background job that stores an [`AuthenticationLog`] and raises
/// its alerts.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum MonitorItem {
    /// The changes that aren't stored yet, and the events that have expired.
    Storage,
    /// A threat, which has its own alert.
    Threat(Threat),
}

impl fmt::Display for MonitorItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Storage => f.write_str("storage"),
            Self::Threat(threat) => threat.fmt(f),
        }
    }
}

fn hour_key(time: Timestamp) -> String {
    format!("{HOUR_PREFIX}{:.13}", time.to_string())
}

impl AuthenticationLog {
    /// Loads the open threats, and the events of the hour of `now`.
    pub async fn open(state: ServerState, now: Timestamp) -> Result<Self, StateError> {
        let key = hour_key(now);
        let hours = BTreeMap::from([(key.clone(), state.get_or_default(&key).await?)]);
        let status = state.get_or_default(STATUS_KEY).await?;
        let recent = Mutex::new(Recent { hours, status, ..Recent::default() });
        Ok(Self(Arc::new(Parts { state, recent, wake: OnceLock::new() })))
    }

    /// Starts recording. `wake` requests a step of the job that calls [`Self::store`].
    pub fn start(&self, wake: UnboundedSender<MonitorItem>) {
        drop(self.0.wake.set(wake));
    }

    fn recent(&self) -> MutexGuard<'_, Recent> {
        self.0.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Requests a step of the monitor for this item.
    pub fn wake(&self, item: MonitorItem) {
        if let Some(wake) = self.0.wake.get() {
            drop(wake.send(item));
        }
    }

    fn changed(&self, recent: &mut Recent) {
        if recent.changes == recent.stored {
            self.wake(MonitorItem::Storage);
        }
        recent.changes = recent.changes.wrapping_add(1);
    }

    /// Records an event. It is stored within about a second, so a crash can lose the newest ones.
    pub fn record(&self, event: AuthenticationEvent) {
        if self.0.wake.get().is_none() {
            return;
        }
        let mut recent = self.recent();
        for threat in event.threats() {
            if recent.status.count(&threat, event.time) == threat.threshold() {
                self.wake(MonitorItem::Threat(threat));
            }
        }
        // If the clock went back, an earlier hour's stored events must not be overwritten.
        let newest = recent.hours.last_key_value().map(|(key, _)| key.clone());
        let key = hour_key(event.time).max(newest.unwrap_or_default());
        add_to_hour(recent.hours.entry(key).or_default(), event);
        self.changed(&mut recent);
    }

    /// Records that the API token or service account with this ID was accepted.
    pub fn record_use(&self, credential: String, used: CredentialUse) {
        if self.0.wake.get().is_none() {
            return;
        }
        let mut recent = self.recent();
        let last_uses = &mut recent.status.last_uses;
        // Several hosts can share a credential, so a new address alone is no reason to write.
        if last_uses
            .get(&credential)
            .is_none_or(|last| used.at >= last.at.plus_seconds(LAST_USE_PRECISION_S))
        {
            last_uses.insert(credential, used);
            self.changed(&mut recent);
        }
    }

    /// Returns the last use of the API token or service account with this ID.
    pub fn last_use(&self, credential: &str) -> Option<CredentialUse> {
        self.recent().status.last_uses.get(credential).copied()
    }

    /// Returns the threats that have reached their threshold, each with its number of failures.
    pub fn threats(&self) -> BTreeMap<Threat, u64> {
        let recent = self.recent();
        let open = recent.status.tallies.iter().filter(|tally| tally.is_open());
        open.map(|tally| (tally.threat.clone(), tally.count)).collect()
    }

    /// Closes a threat's alert. Further failures count from zero, so they can open it again.
    pub fn dismiss(&self, threat: &Threat) {
        let mut recent = self.recent();
        recent.status.tallies.retain(|tally| tally.threat != *threat);
        self.changed(&mut recent);
        self.wake(MonitorItem::Threat(threat.clone()));
    }

    /// Writes the changes to the server's state. Returns whether there were any.
    pub async fn store(&self) -> Result<bool, StateError> {
        let (hours, status, changes) = {
            let recent = self.recent();
            if recent.changes == recent.stored {
                return Ok(false);
            }
            (recent.hours.clone(), recent.status.clone(), recent.changes)
        };
        for (key, events) in hours.iter().filter(|(_, events)| !events.is_empty()) {
            self.0.state.put(key, events).await?;
        }
        self.0.state.put(STATUS_KEY, &status).await?;
        let mut recent = self.recent();
        recent.stored = changes;
        // Only the newest of the stored hours can have changed meanwhile.
        if let Some((newest, _)) = hours.last_key_value() {
            recent.hours.retain(|key, _| key >= newest);
        }
        Ok(true)
    }

    /// Deletes the events and last uses that are older than [`AUTHENTICATION_RETENTION_DAYS`].
    pub async fn prune(&self, today: Date) -> Result<(), StateError> {
        let first_day = today.minus(AUTHENTICATION_RETENTION_DAYS);
        let first_key = format!("{HOUR_PREFIX}{first_day}");
        {
            let mut recent = self.recent();
            recent.hours.retain(|key, _| *key >= first_key);
            let last_uses = &mut recent.status.last_uses;
            let is_expired = |used: &CredentialUse| Date::from_timestamp(used.at) < first_day;
            if last_uses.extract_if(.., |_, used| is_expired(used)).count() > 0 {
                self.changed(&mut recent);
            }
        }
        let hours = self.0.state.list::<serde::de::IgnoredAny>(HOUR_PREFIX).await?;
        let expired = hours.iter().filter(|hour| hour.key() < first_key.as_str());
        let changes: Vec<_> = expired.map(strongroom_service::state::LoadedValue::delete).collect();
        if !changes.is_empty() {
            self.0.state.write(changes).await?;
        }
        Ok(())
    }

    /// Returns the events of the days from `since` to `until` (UTC, inclusive), newest first.
    pub async fn between(
        &self,
        since: Date,
        until: Date,
    ) -> Result<Vec<AuthenticationEvent>, StateError> {
        // Read first, because `store` drops an hour from memory only after it has written it.
        let recent = self.recent().hours.clone();
        let mut events = Vec::new();
        let mut day = since.max(until.minus(AUTHENTICATION_RETENTION_DAYS));
        while day <= until {
            let prefix = format!("{HOUR_PREFIX}{day}");
            let stored = self.0.state.list::<Vec<AuthenticationEvent>>(&prefix).await?;
            let stored = stored.into_iter().filter(|hour| !recent.contains_key(hour.key()));
            events.extend(stored.flat_map(|hour| hour.value));
            let newer = recent.iter().filter(|(key, _)| key.starts_with(&prefix));
            events.extend(newer.flat_map(|(_, events)| events).cloned());
            if day == until {
                break;
            }
            day = day.plus(1);
        }
        events.sort_by_key(|event| std::cmp::Reverse(event.time));
        Ok(events)
    }
}

impl Status {
    /// Counts a failure, and returns the threat's total.
    fn count(&mut self, threat: &Threat, now: Timestamp) -> u64 {
        self.tallies
            .retain(|tally| tally.is_open() || now < tally.since.plus_seconds(THREAT_WINDOW_S));
        if let Some(tally) = self.tallies.iter_mut().find(|tally| tally.threat == *threat) {
            tally.count = tally.count.saturating_add(1);
            return tally.count;
        }
        self.tallies.push(Tally { threat: threat.clone(), count: 1, since: now });
        1
    }
}

/// Adds an event to its group. The limit on addresses applies per kind and credential, so a flood of
/// guesses can't hide where a successful sign-in came from.
fn add_to_hour(hour: &mut Vec<AuthenticationEvent>, mut event: AuthenticationEvent) {
    let (kind, user, token) = (event.kind, event.user, event.token.clone());
    let is_alike = |other: &AuthenticationEvent| {
        other.kind == kind && other.user == user && other.token == token
    };
    let addresses: Vec<_> =
        hour.iter().filter(|other| is_alike(other)).map(|other| other.address).collect();
    let is_flood = kind.is_failure() && hour.len() >= MAX_FAILURE_GROUPS;
    if (is_flood || addresses.len() >= MAX_ADDRESSES) && !addresses.contains(&event.address) {
        event.address = None;
    }
    match hour.iter_mut().find(|other| is_alike(other) && other.address == event.address) {
        Some(group) => (group.count, group.time) = (group.count.saturating_add(1), event.time),
        None => hour.push(event),
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;

    use tokio::sync::mpsc;
    use uuid::Uuid;

    use super::{AuthenticationEventKind::*, *};

    const NOW: Timestamp = Timestamp::from_micros(1_795_367_880_000_000);
    const USER: UserId = UserId(Uuid::from_u128(1));

    async fn started(state: &ServerState, now: Timestamp) -> AuthenticationLog {
        let log = AuthenticationLog::open(state.clone(), now).await.unwrap();
        log.start(mpsc::unbounded_channel().0);
        log
    }

    fn event(kind: AuthenticationEventKind, address: u128, time: Timestamp) -> AuthenticationEvent {
        let address = Some(Ipv6Addr::from(address).into());
        AuthenticationEvent { user: Some(USER), address, ..AuthenticationEvent::new(kind, time) }
    }

    async fn all(log: &AuthenticationLog) -> Vec<AuthenticationEvent> {
        let day = Date::from_timestamp(NOW);
        log.between(day, day.plus(1)).await.unwrap()
    }

    #[tokio::test]
    async fn a_flood_is_counted_in_bounded_space_and_hides_no_sign_in() {
        let directory = tempfile::tempdir().unwrap();
        let log = started(&crate::test_state(directory.path()).await.0, NOW).await;
        (0..1_000).for_each(|address| log.record(event(WrongRecoveryCode, address, NOW)));
        let sign_in = event(RecoveryCodeUsed, 5_000, NOW.plus_seconds(1));
        log.record(sign_in.clone());
        let events = all(&log).await;
        assert_eq!((events.len(), &events[0]), (MAX_ADDRESSES + 2, &sign_in));
        assert_eq!(events.iter().map(|event| event.count).sum::<u64>(), 1_001);
    }

    #[tokio::test]
    async fn events_and_threats_survive_a_restart_until_they_expire() {
        let directory = tempfile::tempdir().unwrap();
        let (state, _) = crate::test_state(directory.path()).await;
        let log = started(&state, NOW).await;
        let next_hour = NOW.plus_seconds(3_600);
        (0..5).for_each(|_| log.record(event(WrongPasskey, 1, NOW)));
        log.record(event(SignedIn, 2, next_hour));
        assert!(log.store().await.unwrap() && !log.store().await.unwrap());

        let log = started(&state, next_hour).await;
        log.record(event(SignedIn, 2, next_hour));
        // The clock goes back, which must not replace the stored hour.
        log.record(event(PasskeyAdded, 2, NOW));
        log.store().await.unwrap();
        let mut counts: Vec<_> = all(&log).await.iter().map(|event| event.count).collect();
        counts.sort_unstable();
        assert_eq!(counts, [1, 2, 5]);
        assert_eq!(log.threats(), [(Threat::TargetedUser(USER), 5)].into());

        log.prune(Date::from_timestamp(NOW).plus(AUTHENTICATION_RETENTION_DAYS + 2)).await.unwrap();
        assert_eq!(all(&log).await, []);
    }

    #[tokio::test]
    async fn only_failures_within_an_hour_open_an_alert() {
        let directory = tempfile::tempdir().unwrap();
        let log = started(&crate::test_state(directory.path()).await.0, NOW).await;
        let fail =
            |minutes: u64| log.record(event(WrongPasskey, 1, NOW.plus_seconds(minutes * 60)));
        (0..10).for_each(|number| fail(number * 20));
        assert!(log.threats().is_empty());
        (0..5).for_each(|_| fail(300));
        log.dismiss(&Threat::TargetedUser(USER));
        (0..4).for_each(|_| fail(300));
        assert!(log.threats().is_empty());
        fail(300);
        assert_eq!(log.threats().len(), 1);
    }
}
