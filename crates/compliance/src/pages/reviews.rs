//! `/reviews`: payments about which compliance officers decide, with the evidence. The log says which checks of a
//! payment wait for them, and has only the commitment of each piece of evidence. The compliance server has the evidence
//! itself, and notes who reads it.

use askama::Template;
use axum::{
    Json,
    extract::{Path, Query},
    http::header::{CONTENT_DISPOSITION, CONTENT_TYPE},
    response::IntoResponse,
};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_domain::{
    ClientId, DepositId, Digest, State, SubjectId, Timestamp, TransferId,
    clearance::{About, Check},
    subjects::Purpose,
};
use strongroom_pages::{
    escape::Markup,
    format::{full_amount, full_time, short_address, short_id},
    frame::Page,
};
use uuid::Uuid;

use super::{Officer, START};
use crate::{
    for_officers,
    journal::{Noted, note},
    open_payments, people,
    private::{Kind, Record},
    screening::topic_of,
};

const PAYMENTS_PER_PAGE: usize = 50;
/// The most payments that are examined for one page, because most of them don't wait for officers.
const MAX_EXAMINED: usize = 2_000;

#[derive(Template)]
#[template(path = "reviews.html")]
struct Reviews {
    lines: Vec<Line>,
    is_first: bool,
    /// The link to the next page.
    next: Option<String>,
}

struct Line {
    kind: &'static str,
    /// Where the custody server shows it.
    path: String,
    id: String,
    shown_id: String,
    client: ClientId,
    names: Vec<String>,
    amount: Markup,
    address: Markup,
    /// The checks that officers must decide, with the commitment of the evidence.
    checks: Vec<(Check, Option<Digest>)>,
}

/// A payment that waits for officers.
struct WaitingPayment {
    about: About,
    client: ClientId,
    amount: Markup,
    address: Markup,
    checks: Vec<(Check, Option<Digest>)>,
}

fn waiting_payment(state: &State, about: About, now: Timestamp) -> Option<WaitingPayment> {
    let checks = for_officers(state, &about, now);
    if checks.is_empty() {
        return None;
    }
    let tokens = state.tokens();
    let (client, amount, asset, destination) = match &about {
        About::Transfer(id) => {
            let request = state.transfers.get(id)?.request()?;
            let intent = &request.intent;
            (request.client?, intent.amount, intent.asset, intent.destination.clone())
        }
        About::Deposit(id) => {
            let seen = state.deposits.get(id)?.seen()?;
            let client = state.accounts.get(&seen.account)?.claim().ok()?.client;
            (client, seen.amount, seen.asset, seen.address.clone())
        }
        About::Address { .. } => return None,
    };
    let amount = full_amount(&tokens, amount, asset);
    let address = short_address(destination.as_str());
    Some(WaitingPayment { about, client, amount, address, checks })
}

/// The last payment of the page before.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct After {
    after_transfer: Option<TransferId>,
    after_deposit: Option<DepositId>,
}

/// Returns what one page shows. If there are more payments, also the last one that was looked at.
fn collect_page<T>(
    payments: impl Iterator<Item = About>,
    select: impl Fn(About) -> Option<T>,
) -> (Vec<T>, Option<About>) {
    let mut payments = payments.peekable();
    let mut shown = Vec::new();
    let mut last = None;
    for about in payments.by_ref().take(MAX_EXAMINED) {
        last = Some(about.clone());
        shown.extend(select(about));
        if shown.len() >= PAYMENTS_PER_PAGE {
            break;
        }
    }
    (shown, last.filter(|_| payments.peek().is_some()))
}

fn link(last: &About) -> Option<String> {
    match last {
        About::Transfer(id) => Some(format!("{START}?after_transfer={id}")),
        About::Deposit(id) => Some(format!("{START}?after_deposit={id}")),
        About::Address { .. } => None,
    }
}

pub(super) async fn page(
    officer: Officer,
    Query(After { after_transfer, after_deposit }): Query<After>,
) -> Result<Page, Problem> {
    let now = officer.now;
    let reader = officer.person;
    let after = after_transfer.map(About::Transfer).or(after_deposit.map(About::Deposit));
    let (payments, last) = officer.site.custody.read(|state| {
        let payments = open_payments(state, after.as_ref());
        collect_page(payments, |about| waiting_payment(state, about, now))
    });
    let lines = officer.site.run(move |site| {
        let clients = payments.iter().map(|payment| payment.client.into()).collect();
        site.note_names(reader, &clients)?;
        let line = |payment: WaitingPayment| {
            let (kind, path, id) = match &payment.about {
                About::Transfer(id) => ("Withdrawal", format!("/withdrawals/{id}"), id.to_string()),
                About::Deposit(id) => ("Deposit", "/deposits".to_owned(), id.to_string()),
                About::Address { .. } => ("Address", "/".to_owned(), String::new()),
            };
            let (known_as, _) = people(&site.store, payment.client.into())?;
            Ok(Line {
                kind,
                path,
                shown_id: short_id(&id),
                id,
                client: payment.client,
                names: known_as.into_iter().flat_map(|person| person.names).take(1).collect(),
                amount: payment.amount,
                address: payment.address,
                checks: payment.checks,
            })
        };
        payments.into_iter().map(line).collect::<Result<Vec<_>, _>>()
    });
    let next = last.as_ref().and_then(link);
    let page = Reviews { lines: lines.await?, is_first: after.is_none(), next };
    Ok(officer.page("Reviews", &page, "Reviews"))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Reason {
    payment: String,
    reason: String,
}

/// Stores an officer's reason to clear a payment or not. The others read it before they sign.
pub(super) async fn explain(
    officer: Officer,
    Json(Reason { payment, reason }): Json<Reason>,
) -> Result<Json<Value>, Problem> {
    let about = super::cases::payment(&officer, &payment)?;
    let now = officer.now;
    if reason.trim().is_empty() {
        return Err(Failure::Malformed("write a reason".to_owned()).into());
    }
    let topic = topic_of(&about);
    let waiting = officer.site.custody.read(|state| waiting_payment(state, about, now));
    let client = waiting.map(|waiting| waiting.client);
    let decided = || Failure::NotFound { what: "payment that waits for officers", id: payment };
    let client = client.ok_or_else(decided)?;
    let reason = json!({ "reason": reason, "by": officer.person });
    let stored = officer.site.run(move |site| {
        let record = Record::json(client.into(), Purpose::TravelRule, Kind::Reason, now, &reason)?;
        site.store.add_about(topic, client, &record, now)
    });
    Ok(Json(json!({ "to": format!("/records/{}", stored.await?) })))
}

#[derive(Template)]
#[template(path = "record.html")]
struct Evidence {
    commitment: Digest,
    subject: SubjectId,
    purpose: Purpose,
    at: Markup,
    /// Empty if the record isn't text.
    content: String,
    /// The name under which it can be saved.
    file: Option<String>,
    /// Whether it says who a client is.
    is_of_client: bool,
    /// What waits because of it. Each has the payment's id first.
    decisions: Vec<(Uuid, About, Check)>,
}

/// A record's content as text, with its JSON indented. Empty for a picture.
fn readable(content: &[u8]) -> String {
    let lines = std::str::from_utf8(content).unwrap_or_default().split('\n').map(|line| {
        let value = serde_json::from_str::<Value>(line).ok();
        let pretty = value.and_then(|value| serde_json::to_string_pretty(&value).ok());
        pretty.unwrap_or_else(|| line.to_owned())
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Finds a record, and notes who reads it.
async fn read_and_note(officer: &Officer, id: &str) -> Result<(Digest, Record), Failure> {
    let unknown = || Failure::NotFound { what: "record", id: id.to_owned() };
    let commitment: Digest = id.parse().map_err(|_| unknown())?;
    let reader = officer.person;
    let now = officer.now;
    let record = officer.site.run(move |site| {
        // Cases have pages of their own, for the people who are assigned to them.
        let record = site.store.find(commitment)?;
        let record = record.filter(|record| record.head.purpose != Purpose::Case);
        if let Some(record) = &record {
            let what = format!("record {commitment} of {}", record.head.subject);
            let noted = Noted::Read { person: reader, what, purpose: record.head.purpose };
            note(&site.store, &site.ids, &noted, now)?;
        }
        Ok(record)
    });
    Ok((commitment, record.await?.ok_or_else(unknown)?))
}

/// Returns a record's content as a file, such as a passport's picture.
pub(super) async fn file(
    officer: Officer,
    Path(id): Path<String>,
) -> Result<impl IntoResponse, Problem> {
    let (_, record) = read_and_note(&officer, &id).await?;
    // The browser must not show it, because a client could have sent a page with scripts.
    let headers = [(CONTENT_TYPE, "application/octet-stream"), (CONTENT_DISPOSITION, "attachment")];
    Ok((headers, record.content))
}

pub(super) async fn record(officer: Officer, Path(id): Path<String>) -> Result<Page, Problem> {
    let (commitment, record) = read_and_note(&officer, &id).await?;
    let now = officer.now;
    let subject = record.head.subject;
    let topic_and_owner = officer.site.run(move |site| {
        // If the subject is a client, both have the same id.
        let client = site.store.client_of(subject)?;
        Ok((site.store.topic_of(commitment)?, client == Some(ClientId(subject.0))))
    });
    let (topic, is_client) = topic_and_owner.await?;
    // A reason counts for all checks of its payment.
    let explained_payment = topic.filter(|_| record.head.kind == Kind::Reason);
    let mut decisions = Vec::new();
    officer.site.custody.read(|state| {
        let payments =
            open_payments(state, None).filter_map(|about| waiting_payment(state, about, now));
        for WaitingPayment { about, checks, .. } in payments {
            let is_explained = explained_payment == Some(topic_of(&about));
            for (check, evidence) in checks {
                if is_explained || evidence == Some(commitment) {
                    decisions.push((topic_of(&about), about.clone(), check));
                }
            }
        }
    });
    let content = readable(&record.content);
    let is_file = record.head.kind == Kind::Document || content.is_empty();
    let page = Evidence {
        commitment,
        subject,
        purpose: record.head.purpose,
        at: full_time(record.head.at),
        content,
        file: is_file.then(|| record.head.file.unwrap_or_else(|| "record".to_owned())),
        is_of_client: is_client && record.head.purpose == Purpose::Identity,
        decisions,
    };
    Ok(officer.page("Record", &page, "Reviews"))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn the_pages_have_each_payment_once_and_look_at_few_others() {
        let mut state = State::default();
        state.open_transfers.extend((1..5_000).map(|id| TransferId(Uuid::from_u128(id))));
        state.checked_deposits.extend((1..5_000).map(|id| DepositId(Uuid::from_u128(id))));
        let waits = |about: &About| {
            let id = topic_of(about).as_u128();
            id < 120 || id.is_multiple_of(90)
        };
        let mut listed = Vec::new();
        let mut after = None;
        loop {
            let looked_at = Cell::new(0);
            let (page, last) = collect_page(open_payments(&state, after.as_ref()), |about| {
                looked_at.set(looked_at.get() + 1);
                waits(&about).then_some(about)
            });
            assert!(page.len() <= PAYMENTS_PER_PAGE && looked_at.get() <= MAX_EXAMINED);
            listed.extend(page);
            after = last;
            if after.is_none() {
                break;
            }
        }
        assert_eq!(listed, open_payments(&state, None).filter(waits).collect::<Vec<_>>());
    }
}
