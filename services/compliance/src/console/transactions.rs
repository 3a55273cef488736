//! Lists a client's deposits and withdrawals, so that officers choose one instead of typing its ID.

use strongroom_api::rest::encoded;
use strongroom_console::{
    escape::Markup,
    format::{full_amount, short_address},
};
use strongroom_domain::{Address, ClientId, State, Timestamp, Tokens, screening::ScreeningSubject};
use uuid::Uuid;

use super::{Site, reported::ReportedPayment};
use crate::{
    payment::{Payment, is_open, topic_of},
    reviews::open_payments,
};

/// The maximum number of open transactions that are listed.
const MAX_OPEN: usize = 200;
/// The maximum number of past deposits, and of past withdrawals, that are listed.
const MAX_PAST: usize = 50;

/// A deposit or withdrawal in a list.
pub(super) struct TransactionLine {
    pub(super) id: Uuid,
    pub(super) kind: &'static str,
    pub(super) amount: Markup,
    /// The destination or the first source address. Empty if it is unknown.
    pub(super) counterparty: Markup,
    /// `None` for an open transaction, whose time isn't in the state.
    pub(super) at: Option<Timestamp>,
}

impl TransactionLine {
    /// Returns `None` if the payment has been pruned from the state.
    pub(super) fn from_state(
        state: &State,
        tokens: &Tokens,
        about: &ScreeningSubject,
    ) -> Option<Self> {
        let payment = Payment::from_state(state, about)?;
        let is_deposit = matches!(about, ScreeningSubject::Deposit(_));
        let address = payment.outside_addresses.first().map_or("", Address::as_str);
        Some(Self {
            id: topic_of(about),
            kind: if is_deposit { "Deposit" } else { "Withdrawal" },
            amount: full_amount(tokens, payment.amount, payment.asset),
            counterparty: short_address(address),
            at: None,
        })
    }

    fn from_report(tokens: &Tokens, kind: &'static str, payment: &ReportedPayment) -> Self {
        let address = payment.outside_addresses.first().map_or("", Address::as_str);
        Self {
            id: payment.id,
            kind,
            amount: full_amount(tokens, payment.amount, payment.asset),
            counterparty: short_address(address),
            at: Some(payment.created_at),
        }
    }
}

/// Returns a client's uncredited deposits and unsigned withdrawals. They come from this server's
/// copy of the log, so the custody server doesn't learn which client an officer is looking at.
pub(super) fn open_transactions(state: &State, client: ClientId) -> Vec<TransactionLine> {
    let is_own = |about: &ScreeningSubject| {
        let ScreeningSubject::Transfer(id) = about else {
            return Payment::from_state(state, about)
                .is_some_and(|payment| payment.client == client);
        };
        let transfer = state.transfers.get(id).filter(|transfer| is_open(transfer));
        transfer
            .and_then(|transfer| transfer.request()?.kind.order())
            .is_some_and(|order| order.client == client)
    };
    let tokens = state.tokens();
    let own = open_payments(state, None).filter(is_own).take(MAX_OPEN);
    own.filter_map(|about| TransactionLine::from_state(state, &tokens, &about)).collect()
}

/// Fetches a client's newest transactions up to a day, newest first. Returns `None` if the custody
/// server doesn't provide them.
pub(super) async fn past_transactions(
    site: &Site,
    client: ClientId,
    until: &str,
) -> Option<Vec<TransactionLine>> {
    let query = format!("client_id={client}&until={}&order=desc&limit={MAX_PAST}", encoded(until));
    let tokens = site.custody.read(State::tokens);
    let mut lines = Vec::new();
    for (kind, payments) in [
        ("Deposit", site.reported_deposits(&query).await?),
        ("Withdrawal", site.reported_withdrawals(&query).await?),
    ] {
        lines.extend(
            payments.iter().map(|payment| TransactionLine::from_report(&tokens, kind, payment)),
        );
    }
    lines.sort_by_key(|line| std::cmp::Reverse(line.at));
    // Each list has only its newest `MAX_PAST` items, so further back the merged list could have
    // gaps.
    lines.truncate(MAX_PAST);
    Some(lines)
}
