//! `/security/drills`: the backups of key shares, and when officers last tested them.

use askama::Template;
use serde_json::Value;
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_domain::Timestamp;
use strongroom_projections::{KEYS, Row};

use crate::{
    escape::Markup,
    format::{Tone, copyable_id, state_as, time},
    frame::{Page, PageContext},
    security::{name_of_signer, signers},
};

#[derive(Template)]
#[template(path = "drills.html")]
struct Drills {
    overdue: usize,
    missing: usize,
    filter: Markup,
    shares: Vec<Share>,
    next: Option<String>,
}

/// A signer's share of a key.
struct Share {
    key: Markup,
    signer: String,
    state: Markup,
    /// `None`: there is no backup.
    backup: Option<Backup>,
}

struct Backup {
    tested: Markup,
    due: Markup,
    officers: usize,
    threshold: u64,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&KEYS, &[]).await?;
    let signers = signers(&context).await?;
    let mut shares = Vec::new();
    for key in &listing.rows {
        shares.extend(backed_up(&context, key, &signers)?);
        shares.extend(not_backed_up(key, &signers));
    }
    let (overdue, missing) = context.application.backup_counts();
    let page = Drills { overdue, missing, filter: listing.filter, shares, next: listing.next };
    Ok(context.page("Recovery drills", &page))
}

fn share(key: &Row, signer: &str, signers: &[Row], state: Markup) -> Share {
    Share {
        key: copyable_id(key.text("key")),
        signer: name_of_signer(signer, signers),
        state,
        backup: None,
    }
}

fn backed_up(context: &PageContext, key: &Row, signers: &[Row]) -> Result<Vec<Share>, Failure> {
    let backups = key.get("backups").as_array().into_iter().flatten();
    let backups = backups.filter_map(|backup| backup.as_object().cloned().map(Row));
    let in_use = backups.filter(|backup| backup.get("in_use") == true);
    let shares = in_use.map(|backup| {
        let last_drill: Option<Timestamp> = backup.read("drilled_at")?;
        let tested_at = last_drill.map_or_else(|| backup.read("taken_at"), Ok)?;
        let state = if backup.get("drill_overdue") == true {
            state_as(Tone::Held, "Test overdue")
        } else {
            state_as(Tone::Paid, "Tested")
        };
        let backup_line = Backup {
            tested: time(tested_at, context.now),
            due: time(backup.read("drill_due_at")?, context.now),
            officers: backup.get("officers").as_array().map_or(0, Vec::len),
            threshold: backup.read("threshold")?,
        };
        let share = share(key, backup.text("signer"), signers, state);
        Ok::<_, Failure>(Share { backup: Some(backup_line), ..share })
    });
    shares.collect()
}

fn not_backed_up(key: &Row, signers: &[Row]) -> Vec<Share> {
    let missing = key.get("not_backed_up").as_array().into_iter().flatten();
    let missing = missing.filter_map(Value::as_str);
    missing.map(|signer| share(key, signer, signers, state_as(Tone::Held, "No backup"))).collect()
}
