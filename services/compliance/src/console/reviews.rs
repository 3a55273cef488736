//! `/reviews`: the payments awaiting review by compliance officers, and their evidence.
//!
//! The event log shows which screening checks await review, but holds only commitments (hashes) to
//! the evidence. This server stores the evidence itself, and logs who reads it.

use std::collections::BTreeSet;

use askama::Template;
use axum::extract::Query;
use serde::Deserialize;
use strongroom_api::rest::Problem;
use strongroom_console::{
    escape::Markup,
    format::{check_name, list_amount, name},
    frame::Page,
};
use strongroom_domain::{
    ClientId, DepositId, Digest, State, Timestamp, TransferId,
    labels::LabelTarget,
    screening::{ScreeningCheck, ScreeningSubject},
};
use uuid::Uuid;

use super::{Officer, START, Site, proposals::open_decisions};
use crate::{
    for_officers,
    payment::{Payment, topic_of},
    persons,
    private::StoreError,
    reviews::open_payments,
};

const PAYMENTS_PER_PAGE: usize = 50;
/// The maximum number of payments scanned for one page, since most don't await review.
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
    id: Uuid,
    is_deposit: bool,
    client: Markup,
    amount: Markup,
    checks: String,
    /// Whether a decision has been proposed, and is awaiting approvals.
    is_proposed: bool,
}

/// A payment awaiting review by compliance officers.
#[derive(Clone)]
pub(super) struct WaitingPayment {
    pub(super) about: ScreeningSubject,
    pub(super) details: Payment,
    /// The checks awaiting review, each with the commitment of its evidence.
    pub(super) checks: Vec<(ScreeningCheck, Option<Digest>)>,
}

impl WaitingPayment {
    pub(super) const fn is_deposit(&self) -> bool {
        matches!(self.about, ScreeningSubject::Deposit(_))
    }
}

/// Returns a data subject's legal name, or else their label in the log. The caller must log the
/// access. Blocks.
pub(super) fn client_name(site: &Site, client: ClientId) -> Result<Markup, StoreError> {
    let (known_as, _) = persons(&site.store.private, client.into())?;
    let legal_name = known_as.iter().find_map(|person| person.names.first()).cloned();
    let label =
        |state: &State| state.labels.get(LabelTarget::Client(client)).map(ToString::to_string);
    let shown = legal_name.or_else(|| site.custody.read(label));
    Ok(name(&shown.unwrap_or_default(), client))
}

/// Finds an open transfer or an uncredited deposit by ID.
pub(super) fn open_payment(state: &State, id: &str) -> Option<ScreeningSubject> {
    let transfer = id.parse().ok().filter(|id| state.open_transfers.contains(id));
    let deposit = id.parse().ok().filter(|id| state.deposits_pending_screening.contains(id));
    transfer.map(ScreeningSubject::Transfer).or(deposit.map(ScreeningSubject::Deposit))
}

/// Returns the payment and its open checks, or `None` if it isn't awaiting review.
pub(super) fn waiting_payment(
    state: &State,
    about: ScreeningSubject,
    now: Timestamp,
) -> Option<WaitingPayment> {
    let checks = for_officers(state, &about, now);
    if checks.is_empty() {
        return None;
    }
    Some(WaitingPayment { details: Payment::from_state(state, &about)?, about, checks })
}

/// The pagination cursor: the last payment scanned for the previous page.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct After {
    after_transfer: Option<TransferId>,
    after_deposit: Option<DepositId>,
}

/// Returns one page of results and, if more payments remain, the last one scanned.
fn collect_page<T>(
    payments: impl Iterator<Item = ScreeningSubject>,
    select: impl Fn(ScreeningSubject) -> Option<T>,
) -> (Vec<T>, Option<ScreeningSubject>) {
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

fn link(last: &ScreeningSubject) -> Option<String> {
    match last {
        ScreeningSubject::Transfer(id) => Some(format!("{START}?after_transfer={id}")),
        ScreeningSubject::Deposit(id) => Some(format!("{START}?after_deposit={id}")),
        ScreeningSubject::Address { .. } => None,
    }
}

pub(super) async fn page(
    officer: Officer,
    Query(After { after_transfer, after_deposit }): Query<After>,
) -> Result<Page, Problem> {
    let now = officer.now;
    let reader = officer.user;
    let after = after_transfer
        .map(ScreeningSubject::Transfer)
        .or(after_deposit.map(ScreeningSubject::Deposit));
    let (payments, last) = officer.site.custody.read(|state| {
        let payments = open_payments(state, after.as_ref());
        collect_page(payments, |about| waiting_payment(state, about, now))
    });
    let lines = officer.site.run(move |site| {
        let clients = payments.iter().map(|payment| payment.details.client.into()).collect();
        site.store.log_names_read(reader, &clients)?;
        let tokens = site.custody.read(State::tokens);
        let proposed: BTreeSet<_> = site.custody.read(|state| {
            open_decisions(state, site).map(|(_, about, _)| topic_of(&about)).collect()
        });
        let line = |payment: &WaitingPayment| {
            let checks: Vec<_> =
                payment.checks.iter().map(|(check, _)| check_name(check)).collect();
            Ok(Line {
                id: topic_of(&payment.about),
                is_deposit: payment.is_deposit(),
                client: client_name(site, payment.details.client)?,
                amount: list_amount(&tokens, payment.details.amount, payment.details.asset),
                checks: checks.join(", "),
                is_proposed: proposed.contains(&topic_of(&payment.about)),
            })
        };
        payments.iter().map(line).collect::<Result<Vec<_>, _>>()
    });
    let next = last.as_ref().and_then(link);
    let page = Reviews { lines: lines.await?, is_first: after.is_none(), next };
    Ok(officer.page("Review queue", &page, "Review queue"))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn the_pages_have_each_payment_once_and_look_at_few_others() {
        let payments = |after: Option<&ScreeningSubject>| {
            let first = after.map_or(1, |about| topic_of(about).as_u128() + 1);
            (first..10_000).map(|id| ScreeningSubject::Transfer(TransferId(Uuid::from_u128(id))))
        };
        let waits = |about: &ScreeningSubject| {
            let id = topic_of(about).as_u128();
            id < 120 || id.is_multiple_of(90)
        };
        let mut listed = Vec::new();
        let mut after = None;
        loop {
            let looked_at = Cell::new(0);
            let (page, last) = collect_page(payments(after.as_ref()), |about| {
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
        assert_eq!(listed, payments(None).filter(waits).collect::<Vec<_>>());
    }
}
