//! The freezes and quarantines that `/security` shows, and how a quorum lifts them.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use strongroom_api::failure::Failure;
use strongroom_domain::{freeze::FreezeScope, labels::Labelled};
use strongroom_projections::{Filter, KEYS, Row};

use crate::{
    approvals::agreed,
    escape::Markup,
    format::{ago, link, plain, short_id, words},
    frame::PageContext,
    security::{readable_rows, signer_name},
};

/// Something that continues only if a quorum agrees.
pub(super) struct Stopped {
    pub(super) name: Markup,
    pub(super) reason: String,
    /// Who stopped it. Empty if the report doesn't say.
    pub(super) person: String,
    pub(super) since: Markup,
    pub(super) release: Release,
}

/// The proposal that ends a freeze or a quarantine.
pub(super) struct Release {
    pub(super) kind: &'static str,
    /// The proposal's content, in JSON.
    pub(super) question: String,
    /// A link to the open proposal, which says how many have agreed.
    pub(super) proposal: Option<Markup>,
    pub(super) can_propose: bool,
}

impl Release {
    /// `question` is what the log has for a proposal of this kind.
    fn new(context: &PageContext, kind: &'static str, question: &Value) -> Self {
        let mut proposals = context.proposals.iter();
        let open_row = proposals.find(|row| row.get("subject").get(kind) == Some(question));
        let proposal = open_row.map(|row| {
            let url = format!("/approvals/{}", row.text("proposal"));
            link(&url, &format!("Lift it: {}", agreed(row)))
        });
        let can_propose = context.may(&format!("propose-{kind}"));
        Self { kind, question: question.to_string(), proposal, can_propose }
    }
}

/// Describes the freezes in force, and the signers and keys in quarantine.
pub(super) async fn stopped(
    context: &PageContext,
    freezes: &[Row],
    signers: &[Row],
) -> Result<Vec<Stopped>, Failure> {
    let keys = readable_rows(context, &KEYS, Filter::equals("state", "quarantined")).await?;
    let quarantined = signers.iter().filter(|row| !row.get("quarantined_by").is_null());
    freezes
        .iter()
        .map(|row| freeze(context, row))
        .chain(quarantined.map(|row| signer(context, row)))
        .chain(keys.iter().map(|row| key(context, row)))
        .collect()
}

/// Reads what is frozen from memory, so that a report which lags can't hide it. Empty if the person may not read freezes.
pub(super) fn frozen_scopes(context: &PageContext) -> BTreeSet<FreezeScope> {
    if !context.may("read-freezes") {
        return BTreeSet::new();
    }
    let bus = context.application.bus();
    bus.read(|state| state.freezes.standing().map(|(_, frozen)| frozen.scope.clone()).collect())
}

/// The label of the client or wallet that a freeze covers, or the report's words.
pub(super) fn frozen_name(context: &PageContext, row: &Row) -> String {
    let labelled = match row.read::<FreezeScope>("scope") {
        Ok(FreezeScope::Client(id)) => Labelled::Client(id),
        Ok(FreezeScope::Wallet(id)) => Labelled::Wallet(id),
        Ok(FreezeScope::Everything) => return "All withdrawals".to_owned(),
        Ok(FreezeScope::Destination { .. }) | Err(_) => return row.text("covers").to_owned(),
    };
    let bus = context.application.bus();
    let label = bus.read(|state| state.labels.of(labelled).map(ToString::to_string));
    label.unwrap_or_else(|| format!("{} …{}", words(labelled.kind()), short_id(row.text("covers"))))
}

fn freeze(context: &PageContext, row: &Row) -> Result<Stopped, Failure> {
    let name = frozen_name(context, row);
    Ok(Stopped {
        name: match row.read::<FreezeScope>("scope")? {
            FreezeScope::Client(id) => link(&format!("/clients/{id}"), &name),
            FreezeScope::Wallet(id) => link(&format!("/wallets/{id}"), &name),
            FreezeScope::Destination { .. } | FreezeScope::Everything => plain(&name),
        },
        reason: row.text("reason").to_owned(),
        person: context.person(row.text("set_by")),
        since: ago(row.read("set_at")?, context.now),
        release: Release::new(context, "unfreeze", &json!({ "freeze": row.get("freeze") })),
    })
}

fn signer(context: &PageContext, row: &Row) -> Result<Stopped, Failure> {
    Ok(Stopped {
        name: plain(&format!("{}, in quarantine", signer_name(row, "label"))),
        reason: row.text("quarantined_reason").to_owned(),
        person: context.person(row.text("quarantined_by")),
        since: ago(row.read("changed_at")?, context.now),
        release: Release::new(context, "release-signer", &json!({ "signer": row.get("signer") })),
    })
}

fn key(context: &PageContext, row: &Row) -> Result<Stopped, Failure> {
    Ok(Stopped {
        name: plain(&format!("Key …{}, in quarantine", short_id(row.text("key")))),
        reason: row.text("reason").to_owned(),
        person: String::new(),
        since: ago(row.read("changed_at")?, context.now),
        release: Release::new(context, "release-key", &json!({ "key": row.get("key") })),
    })
}
