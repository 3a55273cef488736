//! `/clients`: a client's identity, status in the log, and records. The page never reveals whether
//! a case exists, because only its assignees may know that.

use std::collections::BTreeSet;

use askama::Template;
use axum::extract::{Path, Query};
use serde::Deserialize;
use strongroom_api::{failure::ApiError, rest::Problem};
use strongroom_api_types::ClientState;
use strongroom_console::{escape::Markup, fold_for_search, format, frame::Page};
use strongroom_domain::{
    ClientId, Digest, State, SubjectId, Timestamp, UserId, clients::ClientStatus,
    data_subjects::Purpose, labels::LabelTarget, policy::Label,
};
use uuid::Uuid;

use super::{
    Officer, Site,
    reviews::client_name,
    transactions::{TransactionLine, open_transactions, past_transactions},
};
use crate::private::{DOCUMENTS, GENERAL, Kind, Person, StoreError};

/// The maximum number of records, and of related parties, on a page.
const MAX_SHOWN: usize = 100;
/// The maximum number of clients in a search result.
const MAX_FOUND: usize = 25;

#[derive(Template)]
#[template(path = "clients.html")]
struct ClientList {
    query: String,
    clients: Vec<ClientLine>,
    has_more: bool,
}

struct ClientLine {
    id: ClientId,
    name: Markup,
    label: String,
    status: Markup,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FindQuery {
    #[serde(default)]
    q: String,
}

fn status_markup(status: Option<&ClientStatus>) -> Markup {
    format::state(match status {
        None => ClientState::Pending,
        Some(ClientStatus::Active { .. }) => ClientState::Active,
        Some(ClientStatus::Closed { .. }) => ClientState::Closed,
    })
}

/// Returns `true` if the log has a status, a label or an external ID for the client.
fn is_known(state: &State, client: ClientId) -> bool {
    state.clients.status(client).is_some()
        || state.clients.origin(client).is_some()
        || state.labels.get(LabelTarget::Client(client)).is_some()
}

/// Finds clients by ID, external ID or part of their label, and one more than a page shows.
///
/// This searches the local copy of the log, because the text could be a personal name, and would
/// reveal a suspicion to the custody server.
fn search(state: &State, text: &str) -> Vec<ClientId> {
    if let Ok(id) = text.parse() {
        return vec![id];
    }
    let external_id = Label::try_from(text.to_owned()).ok();
    let exact = external_id.map(|id| ClientId::derive(&id)).filter(|id| is_known(state, *id));
    let text = fold_for_search(text);
    let labeled = state.labels.all().filter_map(|(target, label)| {
        let LabelTarget::Client(id) = target else { return None };
        (Some(id) != exact && fold_for_search(label.as_str()).contains(&text)).then_some(id)
    });
    exact.into_iter().chain(labeled).take(MAX_FOUND + 1).collect()
}

pub(super) async fn find(
    officer: Officer,
    Query(FindQuery { q }): Query<FindQuery>,
) -> Result<Page, Problem> {
    let reader = officer.user;
    let list = officer.site.run(move |site| {
        let mut found = site.custody.read(|state| search(state, q.trim()));
        let has_more = found.len() > MAX_FOUND;
        found.truncate(MAX_FOUND);
        site.store.log_names_read(reader, &found.iter().map(|id| (*id).into()).collect())?;
        let line = |id| {
            let (label, status) = site.custody.read(|state| {
                let label = state.labels.get(LabelTarget::Client(id)).map(ToString::to_string);
                (label.unwrap_or_default(), status_markup(state.clients.status(id)))
            });
            Ok(ClientLine { id, name: client_name(site, id)?, label, status })
        };
        let clients = found.into_iter().map(line).collect::<Result<_, StoreError>>()?;
        Ok(ClientList { query: q, clients, has_more })
    });
    Ok(officer.page("Clients", &list.await?, "Clients"))
}

#[derive(Template)]
#[template(path = "client-data.html")]
struct ClientData {
    id: SubjectId,
    name: Markup,
    /// `false` for a related party, such as an owner or a payee.
    is_client: bool,
    status: Option<ClientStatus>,
    persons: Vec<Person>,
    /// Owners, payees and others whose data is kept as long as the client's.
    around: Vec<(SubjectId, Markup)>,
    /// The time, purpose, kind and commitment of each record.
    records: Vec<(Timestamp, Purpose, &'static str, Digest)>,
    /// How many records the page omits.
    left_out: usize,
    /// The open transactions, or the past ones up to `query.until`. `None` if the custody server
    /// didn't provide those.
    transactions: Option<Vec<TransactionLine>>,
    query: ClientQuery,
}

/// Names what a record is kept for.
pub(super) const fn purpose_name(purpose: Purpose) -> &'static str {
    match purpose {
        Purpose::Identity => "Due diligence",
        Purpose::TravelRule => "Screening and Travel Rule",
        Purpose::Contact => "Contact details",
        Purpose::Reserves => "Proofs of reserves",
        Purpose::Case => "Case",
    }
}

/// Names what a record contains.
pub(super) const fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Person => "Name",
        Kind::Document => "Document",
        Kind::Hold => "Legal hold",
        Kind::NotListed => "Not on a list",
        Kind::Finding => "Screening",
        Kind::Reason => "Reason",
        Kind::Disclosure => "Disclosure",
        Kind::Message => "Message",
        Kind::Case | Kind::AccessLog => "",
    }
}

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ClientQuery {
    /// A transfer or deposit whose records are also shown. A client can have thousands, so they
    /// aren't listed by default.
    payment: Option<Uuid>,
    /// The last day of the past transactions to list. They aren't listed by default, because the
    /// request shows the custody server which client an officer is looking at.
    until: Option<String>,
}

pub(super) async fn page(
    officer: Officer,
    Path(id): Path<String>,
    Query(query): Query<ClientQuery>,
) -> Result<Page, Problem> {
    let unknown = || ApiError::NotFound { what: "client", id: id.clone() };
    let subject: SubjectId = id.parse().map_err(|_| unknown())?;
    let reader = officer.user;
    let data = officer.site.run(move |site| client_data(site, subject, query, reader));
    let mut data = data.await?.ok_or_else(unknown)?;
    if let Some(until) = data.query.until.as_deref().filter(|_| data.is_client) {
        data.transactions = past_transactions(&officer.site, ClientId(subject.0), until).await;
    }
    Ok(officer.page("Client", &data, "Clients"))
}

/// Collects the page's data, or returns `None` if neither the log nor the private store knows the
/// subject. Blocks.
fn client_data(
    site: &Site,
    id: SubjectId,
    query: ClientQuery,
    reader: UserId,
) -> Result<Option<ClientData>, StoreError> {
    let private_store = &site.store.private;
    // A client's subject ID equals their client ID.
    let client = ClientId(id.0);
    let (is_in_log, status, open) = site.custody.read(|state| {
        let status = state.clients.status(client).cloned();
        (is_known(state, client), status, open_transactions(state, client))
    });
    let owner = private_store.client_of(id)?;
    if !is_in_log && open.is_empty() && owner.is_none() {
        return Ok(None);
    }
    let mut persons = Vec::new();
    let mut records = Vec::new();
    // Case records appear only on the case's page, to its assignees.
    for purpose in Purpose::ALL.into_iter().filter(|purpose| *purpose != Purpose::Case) {
        for topic in [GENERAL, DOCUMENTS].into_iter().chain(query.payment) {
            for (commitment, record) in private_store.records_about(id, purpose, topic)? {
                if record.head.kind == Kind::Person {
                    persons.push(record.read::<Person>()?);
                }
                records.push((record.head.at, purpose, kind_name(record.head.kind), commitment));
            }
        }
    }
    if !records.is_empty() {
        site.store.log_read(reader, format!("all data of {id}"), Purpose::Identity)?;
    }
    records.sort_by(|first, second| second.cmp(first));
    let left_out = records.len().saturating_sub(MAX_SHOWN);
    records.truncate(MAX_SHOWN);
    let others = private_store.subjects_of(client)?.into_iter().filter(|other| *other != id);
    let others: BTreeSet<_> = others.take(MAX_SHOWN).collect();
    site.store.log_names_read(reader, &others)?;
    let named = |other: SubjectId| Ok((other, client_name(site, ClientId(other.0))?));
    Ok(Some(ClientData {
        id,
        name: client_name(site, client)?,
        is_client: owner.is_none_or(|owner| owner == client),
        status,
        persons,
        around: others.into_iter().map(named).collect::<Result<_, StoreError>>()?,
        records,
        left_out,
        transactions: Some(open),
        query,
    }))
}
