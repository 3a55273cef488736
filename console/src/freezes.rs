//! The freezes and quarantines that `/security` shows, and how a quorum lifts them.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use strongroom_api::failure::ApiError;
use strongroom_domain::{
    FreezeId, UserId, freeze::FreezeScope, labels::LabelTarget, proposal::Unfreeze,
};
use strongroom_projections::{Filter, KEYS, Row};

use crate::{
    cells,
    escape::Markup,
    format::{link, plain, short_id, words},
    frame::PageContext,
    security::{readable_rows, signer_name},
};

/// Shown instead of an officer's reason for the freeze that a log rollback sets.
const ROLLBACK_WARNING: &str = "The log was rolled back, so withdrawals can be paid twice. \
    Compare each wallet with its chain before you resume them.";

/// Returns `true` if a log rollback set the freeze in this row, rather than an officer.
pub(super) fn is_from_rollback(freeze: &Row) -> bool {
    freeze.read::<UserId>("set_by").is_ok_and(|user| user == UserId::SERVER)
}

/// Explains the freeze in this row: its officer's reason in quotes, or [`ROLLBACK_WARNING`].
pub(super) fn explanation(freeze: &Row) -> String {
    if is_from_rollback(freeze) { ROLLBACK_WARNING.to_owned() } else { quote(freeze, "reason") }
}

fn quote(row: &Row, column: &str) -> String {
    format!("“{}”", cells::untyped_reason(row, column))
}

/// A freeze or quarantine, which only a quorum can lift.
pub(super) struct Stopped {
    pub(super) name: Markup,
    /// In quotes, unless it is [`ROLLBACK_WARNING`].
    pub(super) reason: String,
    /// The ID of the user who imposed it. Empty if the projection doesn't record that.
    pub(super) user: String,
    pub(super) since: Markup,
    /// The kind of proposal that lifts it. `question` is that proposal's subject, as the log stores
    /// it.
    pub(super) kind: &'static str,
    pub(super) question: Value,
}

impl Stopped {
    pub(super) fn can_propose(&self, context: &PageContext) -> bool {
        context.may(&format!("propose_{}", self.kind))
    }
}

/// Describes the freezes in force, and the signers and keys in quarantine.
pub(super) async fn stopped(
    context: &PageContext,
    freezes: &[Row],
    signers: &[Row],
) -> Result<Vec<Stopped>, ApiError> {
    let keys = readable_rows(context, &KEYS, Filter::equals("state", "quarantined")).await?;
    let mut stopped = Vec::new();
    for row in freezes {
        let name = frozen_name(context, row);
        stopped.push(Stopped {
            name: match row.read::<FreezeScope>("scope")? {
                FreezeScope::Client(id) => link(&format!("/clients/{id}"), &name),
                FreezeScope::Wallet(id) => link(&format!("/wallets/{id}"), &name),
                FreezeScope::Destination { .. } | FreezeScope::Everything => plain(&name),
            },
            reason: explanation(row),
            user: row.text("set_by").to_owned(),
            since: context.untyped_ago(row, "set_at")?,
            kind: "unfreeze",
            question: json!({ "freezes": [row.get("freeze")] }),
        });
    }
    for row in signers.iter().filter(|row| !row.get("quarantined_by").is_null()) {
        stopped.push(Stopped {
            name: plain(&format!("{}, in quarantine", signer_name(row, "label"))),
            reason: quote(row, "quarantined_reason"),
            user: row.text("quarantined_by").to_owned(),
            since: context.untyped_ago(row, "changed_at")?,
            kind: "release_signer",
            question: json!({ "signer": row.get("signer") }),
        });
    }
    for row in &keys {
        stopped.push(Stopped {
            name: plain(&format!("Key …{}, in quarantine", short_id(row.text("key")))),
            reason: quote(row, "reason"),
            user: String::new(),
            since: context.untyped_ago(row, "changed_at")?,
            kind: "release_key",
            question: json!({ "key": row.get("key") }),
        });
    }
    Ok(stopped)
}

/// Several freezes of one security officer, which a single proposal can lift.
pub(super) struct OfficerFreezes {
    /// The officer's ID.
    pub(super) user: String,
    pub(super) count: usize,
    /// The subject of the proposal that lifts them.
    pub(super) question: Value,
}

/// Groups the freezes by officer, omitting officers who have set only one.
pub(super) fn by_officer(freezes: &[Row]) -> Vec<OfficerFreezes> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for row in freezes {
        groups.entry(row.text("set_by")).or_default().push(row.text("freeze"));
    }
    let group = |(user, mut ids): (&str, Vec<&str>)| {
        ids.truncate(Unfreeze::MAX_FREEZES);
        let question = json!({ "freezes": ids });
        OfficerFreezes { user: user.to_owned(), count: ids.len(), question }
    };
    groups.into_iter().filter(|(_, ids)| ids.len() > 1).map(group).collect()
}

/// Finds an open proposal of this kind with this subject. One that also lifts other freezes counts.
pub(super) fn open_proposal<'a>(
    context: &'a PageContext,
    kind: &str,
    question: &Value,
) -> Option<&'a Row> {
    let covers = |proposed: &Value| match (freeze_ids(proposed), freeze_ids(question)) {
        (Some(lifted), Some(wanted)) => wanted.iter().all(|id| lifted.contains(id)),
        (_, _) => proposed == question,
    };
    context.proposals.iter().find(|row| row.get("subject").get(kind).is_some_and(covers))
}

fn freeze_ids(question: &Value) -> Option<&Vec<Value>> {
    question.get("freezes")?.as_array()
}

/// A freeze in force.
pub(super) struct FreezeNotice {
    pub(super) id: FreezeId,
    pub(super) scope: FreezeScope,
    /// The name of the officer who set it. `None` if a log rollback did.
    pub(super) officer: Option<String>,
    /// The officer's reason in quotes, or [`ROLLBACK_WARNING`].
    pub(super) reason: String,
}

impl FreezeNotice {
    pub(super) const fn lead(&self) -> &'static str {
        match self.scope {
            FreezeScope::Client(_) => "The client is frozen.",
            FreezeScope::Wallet(_) => "The wallet is frozen.",
            FreezeScope::Destination { .. } => "The destination is frozen.",
            FreezeScope::Everything if self.id.is_halt() => "All signers are halted.",
            FreezeScope::Everything => "Everything is frozen.",
        }
    }

    pub(super) fn covers_everything(&self) -> bool {
        self.scope == FreezeScope::Everything
    }

    /// Returns the open proposal to lift this freeze, if any.
    pub(super) fn proposal<'a>(&self, context: &'a PageContext) -> Option<&'a Row> {
        open_proposal(context, "unfreeze", &json!({ "freezes": [self.id] }))
    }
}

impl PageContext {
    /// Returns the freezes with these scopes. They are read from memory, so that a lagging
    /// projection can't hide one. Empty if the user may not read freezes.
    pub(super) fn freezes(&self, scopes: &[FreezeScope]) -> Vec<FreezeNotice> {
        if !self.may("read_freezes") {
            return Vec::new();
        }
        let is_wanted = |frozen: &FreezeScope| {
            scopes.iter().any(|scope| match (scope, frozen) {
                (
                    FreezeScope::Destination { network, address },
                    FreezeScope::Destination { network: frozen_network, address: frozen },
                ) => network == frozen_network && frozen.has_same_spender(address),
                _ => scope == frozen,
            })
        };
        self.state(|state| {
            let covering = state.freezes.active().filter(|(_, frozen)| is_wanted(&frozen.scope));
            let notices = covering.map(|(id, frozen)| {
                let (officer, reason) = if frozen.is_from_rollback() {
                    (None, ROLLBACK_WARNING.to_owned())
                } else {
                    (Some(self.user(frozen.user)), format!("“{}”", frozen.reason))
                };
                FreezeNotice { id, scope: frozen.scope.clone(), officer, reason }
            });
            notices.collect()
        })
    }

    /// Returns `true` if the row's client has a freeze of its own.
    pub(super) fn is_client_frozen(&self, row: &Row) -> bool {
        row.read("client").is_ok_and(|id| !self.freezes(&[FreezeScope::Client(id)]).is_empty())
    }

    /// Returns `true` if the row's wallet has a freeze of its own.
    pub(super) fn is_wallet_frozen(&self, row: &Row) -> bool {
        row.read("wallet").is_ok_and(|id| !self.freezes(&[FreezeScope::Wallet(id)]).is_empty())
    }
}

/// Names what a freeze covers: the label of its client or wallet, or else a description.
pub(super) fn frozen_name(context: &PageContext, row: &Row) -> String {
    let labeled = match row.read::<FreezeScope>("scope") {
        Ok(FreezeScope::Client(id)) => LabelTarget::Client(id),
        Ok(FreezeScope::Wallet(id)) => LabelTarget::Wallet(id),
        Ok(FreezeScope::Everything) if row.get("emergency_halt") == true => {
            return "All signers, by an emergency halt".to_owned();
        }
        Ok(FreezeScope::Everything) => return "All withdrawals".to_owned(),
        Ok(FreezeScope::Destination { .. }) | Err(_) => return row.text("covers").to_owned(),
    };
    let label = context.label(labeled);
    label.unwrap_or_else(|| format!("{} …{}", words(labeled.kind()), short_id(row.text("covers"))))
}
