//! `/security/keys`: who holds each key, whether it can be recovered, and what maintenance is due.

use std::cmp::Reverse;

use askama::Template;
use strongroom_api::{failure::ApiError, rest::Problem};
use strongroom_domain::{
    KeyId, Timestamp, WalletId,
    key::{Key, KeyScheme, Protocol},
    labels::LabelTarget,
};
use strongroom_projections::{Filter, KEYS, Page as RowRange, Row};

use crate::{
    escape::Markup,
    format::{self, Tone, joined, plain, seconds_between, short_id, state_as, time},
    frame::{Page, PageContext},
    list::{ListFilter, UntypedListing},
    security::{name_of_signer, signers},
};

/// After how many days without new shares the console suggests a refresh.
const REFRESH_AFTER_DAYS: u64 = 365;
/// The most keys of each MPC protocol that are checked for maintenance, starting with the oldest.
const MAX_CHECKED_KEYS: u32 = 200;
/// The most maintenance tasks that the list shows.
const MAX_TASKS: usize = 20;

#[derive(Template)]
#[template(path = "key-list.html")]
struct KeyList<'a> {
    context: &'a PageContext,
    listing: &'a UntypedListing,
    keys: Vec<KeySummary>,
    tasks: Vec<MaintenanceTask>,
    /// The number of tasks, including those that aren't shown.
    task_count: usize,
    /// Whether some keys weren't checked for maintenance.
    is_partial: bool,
    quorum: String,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.untyped_list(&KEYS, &[ListFilter::Column("state")]).await?;
    let signers = signers(&context).await?;
    let keys = listing.rows.iter().map(|row| KeySummary::new(&context, row, &signers));
    let keys = keys.collect::<Result<_, _>>()?;
    let (mut tasks, is_partial) = all_tasks(&context, &signers).await?;
    let task_count = tasks.len();
    tasks.truncate(MAX_TASKS);
    let quorum = key_quorum(&context);
    let page = KeyList {
        context: &context,
        listing: &listing,
        keys,
        tasks,
        task_count,
        is_partial,
        quorum,
    };
    context.page("Keys", &page)
}

/// Returns the maintenance tasks regardless of the list's filter, most urgent first, and whether
/// there were too many keys to check them all.
async fn all_tasks(
    context: &PageContext,
    signers: &[Row],
) -> Result<(Vec<MaintenanceTask>, bool), ApiError> {
    let mut tasks = Vec::new();
    let mut is_partial = false;
    for protocol in Protocol::ALL.into_iter().filter(|it| it.scheme() == KeyScheme::Threshold) {
        let filter = Filter::equals("protocol", protocol.name());
        let range = RowRange::oldest(MAX_CHECKED_KEYS);
        let (rows, next) = context.application.rows(&context.caller, &KEYS, filter, range).await?;
        is_partial |= next.is_some();
        for row in &rows {
            tasks.extend(maintenance(row, &key_name(context, row)?, signers, context.now)?);
        }
    }
    tasks.sort_by_key(|task| (task.kind, Reverse(task.days)));
    Ok((tasks, is_partial))
}

/// Describes the quorum that approves changes to keys: `2 of admins`.
pub(super) fn key_quorum(context: &PageContext) -> String {
    context.state(|state| {
        let quorums = state.governance.in_force().into_iter().flat_map(|it| &it.quorums.keys);
        quorums.map(ToString::to_string).collect::<Vec<_>>().join(" and ")
    })
}

/// Returns a wallet's label, or the end of its ID if it has none or the user may not read it.
pub(super) fn wallet_name(context: &PageContext, wallet: WalletId) -> String {
    let label = context.label(LabelTarget::Wallet(wallet)).filter(|_| context.may("read_wallets"));
    label.unwrap_or_else(|| format!("Wallet …{}", short_id(&wallet.to_string())))
}

/// Names a row of `KEYS` after its original wallet, because keys have no labels.
pub(super) fn key_name(context: &PageContext, row: &Row) -> Result<String, ApiError> {
    if let Some(wallet) = row.read::<Vec<WalletId>>("wallets")?.first() {
        return Ok(wallet_name(context, *wallet));
    }
    let id: KeyId = row.read("key")?;
    let planned = context.state(|state| state.planned_wallets.get(&id)?.label.clone());
    let planned = planned.filter(|_| context.may("read_wallets")).map(|label| label.to_string());
    Ok(planned.unwrap_or_else(|| format!("Unassigned key …{}", short_id(row.text("key")))))
}

/// Returns the name of a protocol's scheme, and what distinguishes it from the scheme's others.
pub(super) const fn describe_protocol(protocol: Protocol) -> (&'static str, &'static str) {
    match protocol {
        Protocol::FrostSecp256k1Tr => ("MPC", "FROST, Taproot"),
        Protocol::FrostEd25519 => ("MPC", "FROST, Ed25519"),
        Protocol::Dkls23Secp256k1 => ("MPC", "DKLs23, ECDSA"),
        Protocol::Pkcs11Secp256k1 => ("HSM", "PKCS#11, ECDSA"),
        Protocol::Pkcs11P256 => ("HSM", "PKCS#11, P-256"),
        Protocol::Pkcs11Ed25519 => ("HSM", "PKCS#11, Ed25519"),
        Protocol::Pkcs11Rsa2048 => ("HSM", "PKCS#11, RSA"),
        Protocol::VaultEd25519 => ("KMS", "Vault, Ed25519"),
        Protocol::AwsKmsSecp256k1 => ("KMS", "AWS KMS, ECDSA"),
        Protocol::MultisigP2wsh => ("Multisig", "P2WSH"),
        Protocol::MultisigP2tr => ("Multisig", "P2TR"),
    }
}

/// Whether a signer can take part in signing with a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Availability {
    Online,
    AirGapped,
    SimulatedAirGap,
    Unreachable,
    Quarantined,
    /// The signer responds, but can't use this key.
    KeyUnusable,
}

impl Availability {
    /// `signer` is a row of `SIGNERS`.
    pub(super) fn new(signer: &Row, key: &str) -> Self {
        if !signer.get("quarantined_by").is_null() {
            Self::Quarantined
        } else if signer.get("simulated_air_gap") == true {
            Self::SimulatedAirGap
        } else if signer.get("offline") == true {
            Self::AirGapped
        } else if signer.get("behind").is_null() {
            Self::Unreachable
        } else if signer.rows("unusable").iter().any(|unusable| unusable.text("key") == key) {
            Self::KeyUnusable
        } else {
            Self::Online
        }
    }

    pub(super) const fn can_sign(self) -> bool {
        matches!(self, Self::Online | Self::AirGapped | Self::SimulatedAirGap)
    }

    pub(super) const fn words(self) -> &'static str {
        match self {
            Self::Online => "Online",
            Self::AirGapped => "Air-gapped",
            Self::SimulatedAirGap => "Simulated air gap",
            Self::Unreachable => "Unreachable",
            Self::Quarantined => "Quarantined",
            Self::KeyUnusable => "Can’t use the key",
        }
    }

    pub(super) fn state(self) -> Markup {
        state_as(if self.can_sign() { Tone::Paid } else { Tone::Held }, self.words())
    }
}

/// A signer that holds a key, or a share of it.
pub(super) struct Participant {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) availability: Availability,
    /// The row of `KEY_BACKUPS` for its current share, if there is one.
    pub(super) backup: Option<Row>,
}

/// What the list and the key's own page show of a key.
pub(super) struct KeySummary {
    pub(super) row: Row,
    pub(super) name: String,
    pub(super) protocol: Protocol,
    pub(super) threshold: usize,
    pub(super) participants: Vec<Participant>,
    /// The names of a multisig key's external cosigners.
    pub(super) cosigners: Vec<String>,
    pub(super) age: String,
    /// How long ago the last refresh or reshare was. `None` if there was none.
    pub(super) refreshed: Option<String>,
}

impl KeySummary {
    pub(super) fn new(context: &PageContext, row: &Row, signers: &[Row]) -> Result<Self, ApiError> {
        let id: KeyId = row.read("key")?;
        let backups = row.rows("backups");
        let participant = |signer: &str| {
            let known = signers.iter().find(|known| known.text("signer") == signer);
            let is_current = |it: &&Row| it.text("signer") == signer && it.get("in_use") == true;
            Participant {
                id: signer.to_owned(),
                name: name_of_signer(signer, signers),
                availability: known.map_or(Availability::Unreachable, |known| {
                    Availability::new(known, row.text("key"))
                }),
                backup: backups.iter().find(is_current).cloned(),
            }
        };
        let cosigners = context.state(|state| {
            let cosigners = match state.keys.get(&id)? {
                Key::Requested(request) => &request.cosigners,
                Key::Ceremony(ceremony) => &ceremony.cosigners,
                Key::Active(key) | Key::Quarantined(key) => &key.cosigners,
                Key::Unknown | Key::Failed => return None,
            };
            Some(cosigners.iter().map(|cosigner| cosigner.name.to_string()).collect())
        });
        let refreshed_at: Option<Timestamp> = row.read("refreshed_at")?;
        Ok(Self {
            name: key_name(context, row)?,
            protocol: row.read("protocol")?,
            threshold: row.read("threshold")?,
            participants: row.texts("participants").into_iter().map(participant).collect(),
            cosigners: cosigners.unwrap_or_default(),
            age: describe_days(days_between(row.read("requested_at")?, context.now)),
            refreshed: refreshed_at
                .map(|at| format!("{} ago", describe_days(days_between(at, context.now)))),
            row: row.clone(),
        })
    }

    pub(super) fn id(&self) -> &str {
        self.row.text("key")
    }

    pub(super) fn is_generated(&self) -> bool {
        !self.row.get("public_key").is_null()
    }

    /// Returns `true` for a generated MPC key. Only those have refreshes, backups and drills.
    pub(super) fn has_shares(&self) -> bool {
        self.protocol.scheme() == KeyScheme::Threshold && self.is_generated()
    }

    fn holder_count(&self) -> usize {
        self.participants.len().saturating_add(self.cosigners.len())
    }

    /// Describes the scheme: `MPC, 2 of 3`.
    pub(super) fn scheme(&self) -> String {
        let (scheme, _) = describe_protocol(self.protocol);
        if self.protocol.scheme() == KeyScheme::SingleKey || self.row.text("state") == "failed" {
            return scheme.to_owned();
        }
        format!("{scheme}, {} of {}", self.threshold, self.holder_count())
    }

    pub(super) const fn algorithm(&self) -> &'static str {
        describe_protocol(self.protocol).1
    }

    pub(super) fn backup_state(&self) -> Markup {
        match self.protocol.scheme() {
            _ if !self.is_generated() => return plain("Not applicable"),
            KeyScheme::SingleKey => return plain("Vendor tools, not tracked here"),
            KeyScheme::Multisig => return plain("Mnemonics, not tracked here"),
            KeyScheme::Threshold => {}
        }
        let backups: Vec<_> = self.participants.iter().flat_map(|it| &it.backup).collect();
        let words = format!("{} of {} backed up", backups.len(), self.participants.len());
        if backups.len() < self.participants.len() {
            state_as(Tone::Stopped, &words)
        } else if backups.iter().any(|backup| backup.get("drill_overdue") == true) {
            state_as(Tone::Held, "Drill overdue")
        } else {
            state_as(Tone::Paid, &words)
        }
    }

    pub(super) fn status(&self) -> Markup {
        let state = self.row.text("state");
        if state != "active" {
            return format::untyped_state(state);
        }
        let missing = self.participants.iter().filter(|it| !it.availability.can_sign()).count();
        let available = self.holder_count().saturating_sub(missing);
        if missing == 0 {
            return state_as(Tone::Paid, "Active");
        }
        let tone = if available < self.threshold { Tone::Stopped } else { Tone::Held };
        state_as(tone, &format!("{available} of {} available", self.holder_count()))
    }
}

/// The kinds of maintenance, most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum TaskKind {
    Backup,
    Drill,
    Refresh,
}

impl TaskKind {
    /// Returns the ID of the dialog on the key's page that completes the task.
    pub(super) const fn dialog(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Drill => "drill",
            Self::Refresh => "refresh",
        }
    }

    pub(super) const fn button(self) -> &'static str {
        match self {
            Self::Backup => "Record backup…",
            Self::Drill => "Record drill…",
            Self::Refresh => "Refresh shares…",
        }
    }

    pub(super) const fn operation(self) -> &'static str {
        match self {
            Self::Backup => "record_backup",
            Self::Drill => "record_drill",
            Self::Refresh => "change_key",
        }
    }

    pub(super) const fn tone(self) -> Tone {
        match self {
            Self::Backup => Tone::Stopped,
            Self::Drill | Self::Refresh => Tone::Held,
        }
    }
}

/// A backup, drill or refresh that is due.
pub(super) struct MaintenanceTask {
    pub(super) kind: TaskKind,
    pub(super) key: String,
    pub(super) title: String,
    pub(super) detail: Markup,
    /// The age of the shares, or for a drill how long it has been overdue.
    days: u64,
}

impl MaintenanceTask {
    pub(super) fn age(&self) -> String {
        describe_days(self.days)
    }
}

/// Returns what is due for a row of `KEYS`. A retired key still signs for late deposits, so it
/// needs its backups, but no refresh.
pub(super) fn maintenance(
    key: &Row,
    name: &str,
    signers: &[Row],
    now: Timestamp,
) -> Result<Vec<MaintenanceTask>, ApiError> {
    let mut tasks = Vec::new();
    let mut add = |kind, title: String, detail, since| {
        let (key, days) = (key.text("key").to_owned(), days_between(since, now));
        tasks.push(MaintenanceTask { kind, key, title: format!("{name}: {title}"), detail, days });
    };
    let names = |ids: &[&str]| {
        ids.iter().map(|id| name_of_signer(id, signers)).collect::<Vec<_>>().join(", ")
    };
    let refreshed_at: Option<Timestamp> = key.read("refreshed_at")?;
    let shares_since = refreshed_at.unwrap_or(key.read("requested_at")?);

    let missing = key.texts("not_backed_up");
    if !missing.is_empty() {
        let detail = match refreshed_at {
            Some(at) => {
                joined(&[plain("Each refresh needs new backups. Last refresh: "), time(at, now)])
            }
            None => plain("A lost share can’t be restored without a backup."),
        };
        add(TaskKind::Backup, format!("no backup for {}", names(&missing)), detail, shares_since);
    }

    let mut overdue = key.rows("backups");
    overdue.retain(|backup| backup.get("drill_overdue") == true);
    let due = overdue.iter().map(|backup| backup.read::<Timestamp>("drill_due_at"));
    if let Some(due_at) = due.collect::<Result<Vec<_>, _>>()?.into_iter().min() {
        let ids: Vec<_> = overdue.iter().map(|backup| backup.text("signer")).collect();
        let title = format!("recovery drill is overdue for {}", names(&ids));
        let detail = joined(&[plain("A drill is due every 90 days. Due: "), time(due_at, now)]);
        add(TaskKind::Drill, title, detail, due_at);
    }

    let can_refresh = key.read::<Protocol>("protocol")?.scheme() == KeyScheme::Threshold
        && key.text("state") == "active"
        && key.get("change").is_null();
    if can_refresh && days_between(shares_since, now) >= REFRESH_AFTER_DAYS {
        let title = match refreshed_at {
            Some(_) => "shares haven’t been refreshed for a year",
            None => "shares have never been refreshed",
        };
        let detail = plain("Old shares don’t combine with new ones. Addresses don’t change.");
        add(TaskKind::Refresh, title.to_owned(), detail, shares_since);
    }
    Ok(tasks)
}

const fn days_between(from: Timestamp, until: Timestamp) -> u64 {
    seconds_between(from, until).div_euclid(86_400)
}

fn describe_days(days: u64) -> String {
    match days {
        0 => "< 1 day".to_owned(),
        1 => "1 day".to_owned(),
        days => format!("{days} days"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn maintenance_is_due_for_missing_backups_late_drills_and_old_shares() {
        let day = |number: u64| Timestamp::EPOCH.plus_seconds(number * 86_400);
        let due = |changes: Value| {
            let mut key = Row::from_json(&json!({
                "protocol": "frost-ed25519/1", "state": "active", "requested_at": day(0),
            }));
            key.0.extend(Row::from_json(&changes).0);
            let tasks = maintenance(&key, "Hot", &[], day(400)).unwrap();
            tasks.iter().map(|task| (task.kind, task.days)).collect::<Vec<_>>()
        };
        assert_eq!(due(json!({})), [(TaskKind::Refresh, 400)]);
        assert_eq!(due(json!({ "refreshed_at": day(35) })), [(TaskKind::Refresh, 365)]);
        assert_eq!(due(json!({ "refreshed_at": day(36) })), []);
        assert_eq!(due(json!({ "change": {} })), []);
        assert_eq!(due(json!({ "protocol": "pkcs11-ed25519/1" })), []);
        let missing = json!({ "refreshed_at": day(394), "not_backed_up": ["a"] });
        assert_eq!(due(missing), [(TaskKind::Backup, 6)]);
        let backups = json!([
            { "drill_overdue": true, "drill_due_at": day(387) },
            { "drill_overdue": false, "drill_due_at": day(10) },
        ]);
        assert_eq!(due(json!({ "state": "retired", "backups": backups })), [(TaskKind::Drill, 13)]);
    }
}
