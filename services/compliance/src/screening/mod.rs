//! Asks screening services about transfers and deposits that wait for them, and signs what follows by the policy.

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
    governance::Role,
    policy::{Label, ScreeningOutcome},
    screening::{Party, ScreeningCheck, ScreeningSubject, ScreeningVerdict},
    screening_status,
    subjects::Purpose,
};
use strongroom_worker::{Job, Log as _, Next, StateReason, StepError, Wakeup};

/// A service that knows something about addresses, deposits or names. Each is one file.
pub trait ScreeningService: Send + Sync {
    /// As in the check `service:<name>` and in the policy.
    fn name(&self) -> &str;
    /// Whether it supports this query.
    fn knows(&self, query: &ScreeningQuery) -> bool;
    /// Safe to repeat with the same id. A service that doesn't respond as agreed is unavailable, and is asked again.
    fn screen<'a>(
        &'a self,
        screening_request: &'a ScreeningRequest,
    ) -> BoxFuture<'a, Result<ScreeningFinding, StepError>>;
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ScreeningRequest {
    pub id: String,
    pub about: ScreeningQuery,
}

impl ScreeningRequest {
    /// A service can respond from memory if it knows the id. So each question has its own, and another one tomorrow.
    fn new(about: &ScreeningSubject, query: ScreeningQuery, today: Date) -> Self {
        let query_hash = Digest::sha256(format!("{query:?}").as_bytes()).to_string();
        let query_id = query_hash.get(..16).unwrap_or_default();
        Self { id: format!("{}-{today}-{query_id}", about.id()), about: query }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ScreeningQuery {
    /// An external address, which pays or is paid.
    Address { network: Network, address: Address },
    /// A payment to an address of ours. `locator` begins with its transaction.
    Deposit { network: Network, locator: String, to: Address },
    Name {
        person: Person,
        /// Entries of sanctions lists that are similar, but false positives, as officers found.
        /// Services outside don't
        /// get them.
        #[serde(skip)]
        cleared_entries: BTreeSet<String>,
    },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ScreeningFinding {
    /// The policy says what follows from each level. Humans review levels that it doesn't name.
    pub level: String,
    /// Why, in the service's words.
    pub categories: Vec<String>,
    /// The response exactly as received.
    pub raw: Vec<u8>,
}

/// The job. Its items are the transfers and deposits that wait for a service.
pub struct Screening {
    pub custody: CustodyClient,
    pub store: ComplianceStore,
    pub services: Vec<Box<dyn ScreeningService>>,
}

/// The client of a transfer or deposit, and what the services are asked about it.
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
    /// The next service that must respond.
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

    /// Asks a service everything that it can screen, and returns its worst response by the policy.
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
        // Without anything that the service can screen, humans decide.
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
            let deposits = state.checked_deposits.iter().copied().map(ScreeningSubject::Deposit);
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
        // Not under the general topic: that is read for each payment, and there will be many findings.
        let topic = topic_of(about);
        let record = self
            .store
            .run(move |store| store.private.add_about(topic, client, &record, now))
            .await?;
        // After a reorg, another payment can be in the deposit's place. The findings aren't about that one, so
        // the next step asks again.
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

    /// A service that remembers its responses would otherwise clear a person because of another one.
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
