//! Asks screening services about transfers and deposits that wait for them, and signs what follows by the policy.

mod adapter;
mod names;
mod oracle;

pub use adapter::Adapter;
pub use names::ListedNames;
pub use oracle::SanctionsOracle;

use crate::{
    Custody,
    custody::ANSWER_VALIDITY_S,
    people,
    private::{GENERAL, Kind, Person, Record, RecordHead, Store, StoreError},
};
use futures::future::BoxFuture;
use serde::Serialize;
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use strongroom_domain::{
    Address, ClearanceStatus, ClientId, Date, Digest, Network, State, Stream, SubjectId,
    charter::Role,
    clearance::{About, Check, Clearance, Party, Verdict},
    clearance_status,
    deposit::DepositSeen,
    policy::{Label, ScreeningOutcome},
    subjects::Purpose,
    transfer::Transfer,
};
use strongroom_job_worker::{Job, Log as _, Next, StepError, Wait, Wakeup};
use uuid::Uuid;

/// A service that knows something about addresses, deposits or people. Each is one file.
pub trait ScreeningService: Send + Sync {
    /// As in the check `service:<name>` and in the policy.
    fn name(&self) -> &str;
    /// Whether it can answer this question.
    fn knows(&self, query: &ScreeningQuery) -> bool;
    /// Safe to repeat with the same id.
    fn ask<'a>(&'a self, question: &'a Question) -> BoxFuture<'a, Result<Finding, Unavailable>>;
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Question {
    pub id: String,
    pub about: ScreeningQuery,
}

impl Question {
    /// A service can answer from memory if it knows the id. So each question has its own, and another one tomorrow.
    fn new(about: &About, query: ScreeningQuery, today: Date) -> Self {
        let query_hash = Digest::of(format!("{query:?}").as_bytes()).to_string();
        let query_id = query_hash.get(..16).unwrap_or_default();
        Self { id: format!("{}-{today}-{query_id}", about.id()), about: query }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScreeningQuery {
    /// Somebody else's address, which pays or is paid.
    Address { network: Network, address: Address },
    /// A payment to an address of ours. `place` begins with its transaction.
    Deposit { network: Network, place: String, to: Address },
    Name {
        person: Person,
        /// Entries of sanctions lists that are similar, but somebody else, as officers found. Services outside don't
        /// get them.
        #[serde(skip)]
        cleared_entries: BTreeSet<String>,
    },
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Finding {
    /// The policy says what follows from each level. People review levels that it doesn't name.
    pub level: String,
    /// Why, in the service's words.
    pub categories: Vec<String>,
    /// The answer exactly as received.
    pub raw: Vec<u8>,
}

/// The service doesn't answer, or not as agreed. It is asked again.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub String);

/// The job. Its items are the transfers and deposits that wait for a service.
pub struct Screening {
    pub custody: Custody,
    pub store: Arc<Store>,
    pub services: Vec<Box<dyn ScreeningService>>,
}

/// The client of a transfer or deposit, and what the services are asked about it.
struct ScreenedPayment {
    client: ClientId,
    queries: Vec<ScreeningQuery>,
}

impl ScreenedPayment {
    fn of(state: &State, about: &About) -> Option<Self> {
        match about {
            About::Transfer(id) => {
                let request = state.transfers.get(id)?.request()?;
                let network = request.intent.network();
                let address = request.intent.destination.clone();
                Some(Self {
                    client: request.client?,
                    queries: vec![ScreeningQuery::Address { network, address }],
                })
            }
            About::Deposit(id) => {
                let seen = state.deposits.get(id)?.seen()?;
                let client = state.accounts.get(&seen.account)?.claim().ok()?.client;
                Some(Self {
                    client,
                    queries: deposit_queries(state.network_of(seen.wallet)?, seen),
                })
            }
            About::Address { .. } => None,
        }
    }
}

fn deposit_queries(network: Network, seen: &DepositSeen) -> Vec<ScreeningQuery> {
    let deposit =
        ScreeningQuery::Deposit { network, place: seen.place.clone(), to: seen.address.clone() };
    let senders = seen.senders.iter().flatten();
    let senders =
        senders.map(|address| ScreeningQuery::Address { network, address: address.clone() });
    senders.chain([deposit]).collect()
}

/// The topic of the records about a payment.
pub const fn topic_of(about: &About) -> Uuid {
    match about {
        About::Transfer(id) => id.0,
        About::Deposit(id) => id.0,
        About::Address { .. } => GENERAL,
    }
}

/// Whether compliance can still be asked about the transfer.
pub(crate) const fn is_open(transfer: &Transfer) -> bool {
    match transfer {
        Transfer::Checking(_)
        | Transfer::AwaitingApproval(_)
        | Transfer::Approved(_)
        | Transfer::Signing(_) => true,
        Transfer::Unknown
        | Transfer::Signed(_)
        | Transfer::Broadcast(_)
        | Transfer::Confirmed(_)
        | Transfer::Closed(_) => false,
    }
}

impl Screening {
    /// The next service that must answer.
    fn next_service(&self, about: &About) -> Option<Label> {
        let now = self.custody.now();
        let clearing = self.custody.read(|state| clearance_status(state, about, now));
        let Ok(ClearanceStatus::Waits(waits)) = clearing else { return None };
        waits.into_iter().find_map(|(check, on)| match (check, on) {
            (Check::Service(name), Party::Service) => Some(name),
            (
                Check::Service(_)
                | Check::TravelRule
                | Check::Ownership
                | Check::Lists
                | Check::Observers(_),
                _,
            ) => None,
        })
    }

    fn service(&self, name: &Label) -> Option<&dyn ScreeningService> {
        let name = name.to_string();
        let service = self.services.iter().find(|service| service.name() == name);
        service.map(AsRef::as_ref)
    }

    /// Asks a service everything that it can answer, and returns its worst answer by the policy.
    async fn ask(
        &self,
        name: &Label,
        service: &dyn ScreeningService,
        about: &About,
        queries: Vec<ScreeningQuery>,
    ) -> Result<(ScreeningOutcome, Vec<Finding>), StepError> {
        let mut worst = ScreeningOutcome::Clear;
        let mut findings = Vec::new();
        let queries = queries.into_iter().filter(|query| service.knows(query));
        let today = Date::of(self.custody.now());
        for query in queries {
            let question = Question::new(about, query, today);
            let finding = service.ask(&question).await;
            let finding = finding.map_err(|error| StepError::Unavailable(error.to_string()))?;
            let outcome = self.custody.read(|state| {
                let rules = state.charter.in_force().ok()?.policy.compliance.as_ref()?;
                Some(rules.outcome(name, &finding.level))
            });
            worst = worst.max(outcome.unwrap_or(ScreeningOutcome::People));
            findings.push(finding);
        }
        // Without anything that the service can answer, people decide.
        Ok((if findings.is_empty() { ScreeningOutcome::People } else { worst }, findings))
    }

    /// Runs work that blocks, such as reading the private store, on a thread for that.
    async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StepError> {
        let store = Arc::clone(&self.store);
        let done = tokio::task::spawn_blocking(move || work(&store)).await;
        Ok(done.map_err(|error| StepError::Unavailable(error.to_string()))??)
    }
}

impl Job for Screening {
    const NAME: &'static str = "screening";
    const STEP_TIMEOUT: Duration = Duration::from_mins(2);
    type Item = About;
    type Memory = ();

    fn items(&self) -> Vec<About> {
        self.custody.read(|state| {
            let open = |id| state.transfers.get(id).is_some_and(is_open);
            let transfers = state.open_transfers.iter().filter(|id| open(*id));
            let deposits = state.checked_deposits.iter().copied().map(About::Deposit);
            transfers.copied().map(About::Transfer).chain(deposits).collect()
        })
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<About> {
        match wakeup {
            Wakeup::Entry(Stream::Transfer(id)) => vec![About::Transfer(id)],
            Wakeup::Entry(Stream::Deposit(id)) => vec![About::Deposit(id)],
            Wakeup::Entry(Stream::Clearance(id)) => {
                let about =
                    |state: &State| state.clearances.get(&id).and_then(Clearance::about).cloned();
                self.custody.read(about).into_iter().collect()
            }
            Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => Vec::new(),
        }
    }

    fn dependency(&self, about: &About) -> String {
        self.next_service(about)
            .map_or_else(|| "log".to_owned(), |name| format!("the service {name}"))
    }

    async fn step(&self, about: &About, (): &mut ()) -> Result<Next, StepError> {
        let Some(name) = self.next_service(about) else { return Ok(Next::Done) };
        let Some(service) = self.service(&name) else {
            let wait = Wait::new(format!("no service here is called {name}"));
            let action =
                "add it to the compliance server's configuration, or take it out of the policy";
            return Ok(Next::Wait(
                wait.alarm(Role::Administrator, action).shared(name.to_string()),
            ));
        };
        let Some(ScreenedPayment { client, mut queries }) =
            self.custody.read(|state| ScreenedPayment::of(state, about))
        else {
            return Ok(Next::Done);
        };
        let subject = SubjectId::from(client);
        let queries_before = queries.clone();
        let (known_as, cleared_entries) =
            self.run_blocking(move |store| people(store, subject)).await?;
        let names = known_as.into_iter();
        queries.extend(names.map(|person| ScreeningQuery::Name {
            person,
            cleared_entries: cleared_entries.clone(),
        }));
        let (outcome, findings) = self.ask(&name, service, about, queries).await?;
        let now = self.custody.now();
        let purpose = Purpose::TravelRule;
        let head = RecordHead {
            subject,
            purpose,
            kind: Kind::Finding,
            at: now,
            file: None,
            machine: None,
        };
        let content: Vec<_> = findings.into_iter().map(|finding| finding.raw).collect();
        let record = Record { head, content: content.join(&b'\n') };
        // Not under the general topic: that is read for each payment, and there will be many findings.
        let topic = topic_of(about);
        let record =
            self.run_blocking(move |store| store.add_about(topic, client, &record, now)).await?;
        // After a reorganisation, another payment can be in the deposit's place. The findings aren't about that one, so
        // the next step asks again.
        let after = self.custody.read(|state| ScreenedPayment::of(state, about));
        if after.is_none_or(|after| after.queries != queries_before) {
            return Ok(Next::Continue);
        }
        let answer = match outcome {
            ScreeningOutcome::Clear => Verdict::Clear,
            ScreeningOutcome::People => Verdict::Waiting(Party::People),
            ScreeningOutcome::Refuse => Verdict::Refuse,
        };
        let until = now.plus_seconds(ANSWER_VALIDITY_S);
        self.custody
            .answer(about.clone(), Check::Service(name), answer, Some(record), until)
            .await?;
        Ok(Next::Continue)
    }
}

#[cfg(test)]
mod tests {
    use super::{About, BTreeSet, Date, Person, Question, ScreeningQuery};
    use strongroom_domain::{Timestamp, TransferId};
    use uuid::Uuid;

    /// A service that remembers its answers would otherwise clear a person because of another one.
    #[test]
    fn each_question_has_its_own_id_every_day() {
        let today = Date::of(Timestamp::EPOCH);
        let id = |name: &str, day| {
            let person = Person { names: vec![name.to_owned()], ..Person::default() };
            let query = ScreeningQuery::Name { person, cleared_entries: BTreeSet::new() };
            Question::new(&About::Transfer(TransferId(Uuid::nil())), query, day).id
        };
        assert_eq!(id("Smith", today), id("Smith", today));
        assert_ne!(id("Smith", today), id("Jones", today));
        assert_ne!(id("Smith", today), id("Smith", today.plus(1)));
    }
}
