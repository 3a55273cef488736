//! Queries screening services about pending transfers and deposits, and signs the verdict that the
//! policy assigns to their findings.

mod adapter;
mod names;
mod oracle;

pub use adapter::Adapter;
pub use names::ListedNames;
pub use oracle::{OracleConfig, SanctionsOracle};

use crate::{
    ComplianceStore, CustodyClient,
    custody::RESULT_VALIDITY_S,
    names::rules,
    payment::{Payment, changed_by, is_open, topic_of},
    persons,
    private::{Kind, Person, Record},
    reasons,
};
use futures::future::BoxFuture;
use serde::Serialize;
use std::{collections::BTreeSet, time::Duration};
use strongroom_domain::{
    Address, ClientId, Date, Digest, Network, ScreeningStatus, State, SubjectId,
    data_subjects::Purpose,
    governance::Role,
    policy::{Label, ScreeningOutcome},
    screening::{Party, ScreeningCheck, ScreeningSubject, ScreeningVerdict},
    screening_status,
};
use strongroom_worker::{Job, Log as _, Next, StateReason, StepError, Wakeup};

/// A service that screens addresses, deposits or names. Each implementation has its own file.
pub trait ScreeningService: Send + Sync {
    /// Returns the name used in the policy and in the check `service:<name>`.
    fn name(&self) -> &str;
    /// Returns `true` if the service supports this query.
    fn knows(&self, query: &ScreeningQuery) -> bool;
    /// Screens one request. It is safe to repeat with the same ID.
    ///
    /// A malformed response counts as the service being unavailable, so the request is retried.
    fn screen<'a>(
        &'a self,
        screening_request: &'a ScreeningRequest,
    ) -> BoxFuture<'a, Result<ScreeningFinding, StepError>>;
}

/// One request to a [`ScreeningService`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ScreeningRequest {
    /// An idempotency key, which is unique to the payment, the query and the day.
    pub id: String,
    /// What to screen.
    pub about: ScreeningQuery,
}

impl ScreeningRequest {
    /// Creates a request. Services may cache responses by ID, so each query gets its own ID, which
    /// changes daily.
    fn new(about: &ScreeningSubject, query: ScreeningQuery, today: Date) -> Self {
        let query_hash = Digest::sha256(format!("{query:?}").as_bytes()).to_string();
        let query_id = query_hash.get(..16).unwrap_or_default();
        Self { id: format!("{}-{today}-{query_id}", about.id()), about: query }
    }
}

/// An address, deposit or name to screen.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ScreeningQuery {
    /// An external source or destination address.
    Address {
        /// The address's network.
        network: Network,
        /// The address to screen.
        address: Address,
    },
    /// A deposit to one of the institution's addresses.
    Deposit {
        /// The deposit's network.
        network: Network,
        /// The deposit's on-chain locator, which starts with its txid.
        locator: String,
        /// The receiving address.
        to: Address,
    },
    /// The identity of the payment's client.
    Name {
        /// The person or company to screen.
        person: Person,
        /// The list entries that officers have dismissed as false positives. They are never sent to
        /// external services.
        #[serde(skip)]
        cleared_entries: BTreeSet<String>,
    },
}

/// A screening service's response to one request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScreeningFinding {
    /// The risk level, which the policy maps to an outcome. An unmapped level requires human
    /// review.
    pub level: String,
    /// The reasons for the level, in the service's own terms.
    pub categories: Vec<String>,
    /// The response exactly as received.
    pub raw: Vec<u8>,
}

/// The screening job. Its items are the transfers and deposits that await a service's result.
pub struct Screening {
    /// Provides the pending payments, and receives the signed results.
    pub custody: CustodyClient,
    /// Holds the clients' names, and stores the findings as evidence.
    pub store: ComplianceStore,
    /// The available services, which the policy selects by name.
    pub services: Vec<Box<dyn ScreeningService>>,
}

/// A payment's client, and the queries to screen it with.
struct ScreenedPayment {
    client: ClientId,
    queries: Vec<ScreeningQuery>,
}

impl ScreenedPayment {
    fn from_state(state: &State, about: &ScreeningSubject) -> Option<Self> {
        let payment = Payment::from_state(state, about)?;
        let network = payment.network;
        let addresses = payment.outside_addresses.into_iter();
        let mut queries: Vec<_> =
            addresses.map(|address| ScreeningQuery::Address { network, address }).collect();
        if let Some(locator) = payment.locator {
            queries.push(ScreeningQuery::Deposit { network, locator, to: payment.address });
        }
        Some(Self { client: payment.client, queries })
    }
}

impl Screening {
    /// Returns the next service whose result the payment awaits.
    fn next_service(&self, about: &ScreeningSubject) -> Option<Label> {
        let now = self.custody.now();
        let clearing = self.custody.read(|state| screening_status(state, about, now));
        let Ok(ScreeningStatus::Waits(waits)) = clearing else { return None };
        waits.into_iter().find_map(|wait| {
            let (ScreeningCheck::Service(name), Party::Service) = wait else { return None };
            Some(name)
        })
    }

    fn service(&self, name: &Label) -> Option<&dyn ScreeningService> {
        let name = name.to_string();
        let service = self.services.iter().find(|service| service.name() == name);
        service.map(AsRef::as_ref)
    }

    /// Sends a service every query that it supports. Returns the worst outcome under the policy,
    /// and all findings.
    async fn screen(
        &self,
        name: &Label,
        service: &dyn ScreeningService,
        about: &ScreeningSubject,
        queries: Vec<ScreeningQuery>,
    ) -> Result<(ScreeningOutcome, Vec<ScreeningFinding>), StepError> {
        let mut worst = ScreeningOutcome::Clear;
        let mut findings = Vec::new();
        let queries = queries.into_iter().filter(|query| service.knows(query));
        let today = Date::from_timestamp(self.custody.now());
        for query in queries {
            let screening_request = ScreeningRequest::new(about, query, today);
            let finding = service.screen(&screening_request).await?;
            let outcome =
                self.custody.read(|state| Some(rules(state)?.outcome(name, &finding.level)));
            worst = worst.max(outcome.unwrap_or(ScreeningOutcome::Human));
            findings.push(finding);
        }
        // If the service supports none of the queries, the payment needs human review.
        Ok((if findings.is_empty() { ScreeningOutcome::Human } else { worst }, findings))
    }
}

impl Job for Screening {
    const NAME: &'static str = "screening";
    const STEP_TIMEOUT: Duration = Duration::from_mins(2);
    type Item = ScreeningSubject;
    type Scratch = ();

    fn items(&self) -> Vec<ScreeningSubject> {
        self.custody.read(|state| {
            let open = |id| state.transfers.get(id).is_some_and(is_open);
            let transfers = state.open_transfers.iter().filter(|id| open(*id));
            let deposits =
                state.deposits_pending_screening.iter().copied().map(ScreeningSubject::Deposit);
            transfers.copied().map(ScreeningSubject::Transfer).chain(deposits).collect()
        })
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<ScreeningSubject> {
        self.custody.read(|state| changed_by(state, wakeup)).into_iter().collect()
    }

    fn dependency(&self, about: &ScreeningSubject) -> String {
        self.next_service(about)
            .map_or_else(|| "log".to_owned(), |name| format!("the service {name}"))
    }

    async fn step(&self, about: &ScreeningSubject, (): &mut ()) -> Result<Next, StepError> {
        let Some(name) = self.next_service(about) else { return Ok(Next::Done) };
        let Some(service) = self.service(&name) else {
            let reason = reasons::screening_service_not_configured(&name);
            let wait = StateReason::new(reason).alert(Role::Administrator);
            return Ok(Next::Wait(wait.shared(name.to_string())));
        };
        let Some(ScreenedPayment { client, mut queries }) =
            self.custody.read(|state| ScreenedPayment::from_state(state, about))
        else {
            return Ok(Next::Done);
        };
        let subject = SubjectId::from(client);
        let queries_before = queries.clone();
        let (known_as, cleared_entries) =
            self.store.run(move |store| persons(&store.private, subject)).await?;
        let names = known_as.into_iter();
        queries.extend(names.map(|person| ScreeningQuery::Name {
            person,
            cleared_entries: cleared_entries.clone(),
        }));
        let (outcome, findings) = self.screen(&name, service, about, queries).await?;
        let now = self.custody.now();
        let content: Vec<_> = findings.into_iter().map(|finding| finding.raw).collect();
        let record =
            Record::new(subject, Purpose::TravelRule, Kind::Finding, now, content.join(&b'\n'));
        // Keep findings out of the general topic, which is read for every payment.
        let topic = topic_of(about);
        let record = self
            .store
            .run(move |store| store.private.add_about(topic, client, &record, now))
            .await?;
        // After a reorg, a different payment may have taken the deposit's place. The findings don't
        // apply to it, so the next step screens again.
        let after = self.custody.read(|state| ScreenedPayment::from_state(state, about));
        if after.is_none_or(|after| after.queries != queries_before) {
            return Ok(Next::Continue);
        }
        let verdict = match outcome {
            ScreeningOutcome::Clear => ScreeningVerdict::Clear,
            ScreeningOutcome::Human => ScreeningVerdict::Waiting(Party::Human),
            ScreeningOutcome::Refuse => ScreeningVerdict::Refuse,
        };
        let until = now.plus_seconds(RESULT_VALIDITY_S);
        self.custody
            .record_verdict(
                about.clone(),
                ScreeningCheck::Service(name),
                verdict,
                Some(record),
                until,
            )
            .await?;
        Ok(Next::Continue)
    }
}

#[cfg(test)]
mod tests {
    use super::{BTreeSet, Date, Person, ScreeningQuery, ScreeningRequest, ScreeningSubject};
    use strongroom_domain::{Timestamp, TransferId};
    use uuid::Uuid;

    /// Otherwise a service that caches responses could clear one person with another's result.
    #[test]
    fn each_question_has_its_own_id_every_day() {
        let today = Date::from_timestamp(Timestamp::EPOCH);
        let id = |name: &str, day| {
            let person = Person { names: vec![name.to_owned()], ..Person::default() };
            let query = ScreeningQuery::Name { person, cleared_entries: BTreeSet::new() };
            ScreeningRequest::new(&ScreeningSubject::Transfer(TransferId(Uuid::nil())), query, day)
                .id
        };
        assert_eq!(id("Smith", today), id("Smith", today));
        assert_ne!(id("Smith", today), id("Jones", today));
        assert_ne!(id("Smith", today), id("Smith", today.plus(1)));
    }
}
