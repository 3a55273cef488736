//! The travel rule: tells other institutions who pays and who is paid, takes their messages, and lets clients prove
//! that an address is their own.
//!
//! Start at [`TravelRuleService`], which has what all of this needs. The job [`TravelRule`] does one step at a time.
//!
//! All messages about an address are records in the private store, under a subject of their own: the address's
//! *mailbox*. Its id is [`Ids::payee`] for an address that a client pays, and [`Ids::payers`] for an address of ours.
//! It is in the URLs that other institutions get.

mod address;
mod deposits;
mod desk;
mod inbox;
mod ivms101;
mod job;
mod post;
mod transfers;
mod trp;

pub use address::{Ids, NoTravelAddress, TravelAddress};
pub use desk::{Desk, Paid, PayeeRequest, Question};
pub use inbox::Answer;
pub use ivms101::{Institution, Ivms101Error};
pub use job::{Task, TravelRule};
pub use post::{Post, PostError, key_of};
pub use trp::{Identifiers, VERSION};

use crate::{
    Custody, NameIndex,
    custody::ANSWER_VALIDITY_S,
    private::{GENERAL, Kind, Person, Record, Store, StoreError},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};
use strongroom_domain::{
    Address, Amount, Asset, ClientId, DepositId, Digest, Network, State, SubjectId, Timestamp,
    TransferId,
    clearance::{About, Check, NewestAnswer, Party, Proof, Verdict},
    counterparties::Counterparty,
    newest_answer,
    policy::{ScreeningOutcome, TravelRules},
    subjects::Purpose,
    transfer::Transfer,
};
use strongroom_job_worker::{Log as _, Next, StepError, Wait};
use strongroom_secrets::{Existing, write_durably};
use tokio::sync::Mutex;
use uuid::Uuid;

/// What clients, other institutions and officers have said about payments. The content of a record.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Message {
    /// Who is behind an address that the client pays.
    Payee(Payee),
    /// This mailbox takes messages about this address of ours.
    Place {
        network: Network,
        address: Address,
    },
    /// Another institution sent this.
    Received(Received),
    /// This institution sent this.
    Sent {
        /// What it is about: a transfer, or the commitment of the inquiry that it answers.
        about: String,
        body: Value,
    },
    /// An officer answered an inquiry, or a contact without the protocol answered ours.
    Answered {
        /// A transfer, or the commitment of the inquiry.
        about: String,
        approve: bool,
        reason: String,
    },
    /// An inquiry was about this deposit, so repeating it has no effect.
    Matched {
        /// Follows from the sender's TLS key and the sender's number for the inquiry.
        inquiry: Uuid,
        deposit: DepositId,
    },
    /// The client should sign a text with this number, by the address's key.
    Challenge {
        nonce: Uuid,
    },
    /// The client should pay this from the address within an hour.
    TestPayment {
        asset: Asset,
        amount: Amount,
    },
    Proven(Proof),
}

impl Message {
    /// The transfer or inquiry that the message is about. Empty if it counts for all payments to the address.
    fn about(&self) -> String {
        match self {
            Self::Received(Received { about, .. })
            | Self::Sent { about, .. }
            | Self::Answered { about, .. } => about.clone(),
            Self::Matched { inquiry, .. } => inquiry.to_string(),
            Self::Payee(_)
            | Self::Place { .. }
            | Self::Challenge { .. }
            | Self::TestPayment { .. }
            | Self::Proven(_) => String::new(),
        }
    }
}

/// What another institution sent.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Received {
    /// Identifies the sender, if compliance officers have admitted an institution with this key.
    pub tls_key: Digest,
    /// The sender's number for it. A second message with the same number has no effect.
    pub request: String,
    /// The end of the URL: the transfer or inquiry that it answers.
    pub about: String,
    pub body: Value,
}

/// Somebody whom a client pays.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Payee {
    pub network: Network,
    pub address: Address,
    pub person: Person,
    pub holder: Holder,
}

/// Who has the key of a payee's address.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Holder {
    /// The client, who must prove it.
    Client,
    /// The payee, who is somebody else.
    Payee,
    /// An institution that takes messages at this travel address.
    Institution(String),
    /// An institution that takes none. An officer sends a link to a contact there.
    Contact(String),
}

/// Exchanges messages about payments with other institutions. Clones share everything.
#[derive(Clone)]
pub struct TravelRuleService {
    parts: Arc<TravelRuleParts>,
    /// Held while an inquiry is taken or matched with a deposit, so that no inquiry clears two deposits.
    inquiry_lock: Arc<Mutex<()>>,
}

pub struct TravelRuleParts {
    pub custody: Custody,
    pub store: Arc<Store>,
    pub names: NameIndex,
    pub institution: Institution,
    /// Where others reach this server: a host, and a port if it isn't 443.
    pub host: String,
    pub post: Post,
    pub ids: Ids,
    pub identifiers: Identifiers,
    /// This server's folder.
    pub folder: PathBuf,
}

/// A payment, as the log has it.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Payment {
    client: ClientId,
    network: Network,
    /// The address that gets it.
    address: Address,
    asset: Asset,
    amount: Amount,
    decimals: u8,
}

/// The commitment of a message's record, when it was stored, and the message.
type StoredMessage = (Digest, Timestamp, Message);

/// The policy's rules for the travel rule, if it has some.
fn rules(state: &State) -> Option<&TravelRules> {
    state.charter.in_force().ok()?.policy.compliance.as_ref()?.travel_rule.as_ref()
}

impl TravelRuleService {
    pub fn new(parts: TravelRuleParts) -> Self {
        Self { parts: Arc::new(parts), inquiry_lock: Arc::default() }
    }

    pub fn post(&self) -> &Post {
        &self.parts.post
    }

    pub fn institution(&self) -> &Institution {
        &self.parts.institution
    }

    /// Whether compliance officers have admitted whoever has this TLS key.
    pub fn knows(&self, tls_key: &Digest) -> bool {
        let now = self.now();
        self.parts.custody.read(|state| state.counterparties.of_key(tls_key, now).is_some())
    }

    fn now(&self) -> Timestamp {
        self.parts.custody.now()
    }

    /// Sends a message to an admitted institution, at its own host. Otherwise it could have this server call anybody.
    async fn send(
        &self,
        tls_key: Digest,
        url: &str,
        request: &str,
        body: &Value,
    ) -> Result<Value, StepError> {
        let now = self.now();
        let counterparty =
            self.parts.custody.read(|state| state.counterparties.of_key(&tls_key, now).cloned());
        let Some(Counterparty { name, host, .. }) = counterparty else {
            let reason = "an institution must be reviewed before it gets more messages";
            return Err(StepError::Failed(reason.to_owned()));
        };
        let called_host = url.strip_prefix("https://").and_then(|rest| rest.split('/').next());
        if called_host != Some(host.to_string().as_str()) {
            let reason = format!("{name} wants its answer at another host than {host}");
            return Err(StepError::Failed(reason));
        }
        Ok(self.parts.post.send(tls_key, url, request, body).await?)
    }

    /// Runs work that blocks, such as reading the private store, on a thread for that.
    async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&TravelRuleParts) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StepError> {
        let parts = Arc::clone(&self.parts);
        let done = tokio::task::spawn_blocking(move || work(&parts)).await;
        Ok(done.map_err(|error| StepError::Unavailable(error.to_string()))??)
    }

    /// Calls [`messages_about`] on another thread.
    async fn messages_about(
        &self,
        mailbox: SubjectId,
        about: String,
    ) -> Result<Vec<StoredMessage>, StepError> {
        self.run_blocking(move |parts| messages_about(&parts.store, mailbox, &about)).await
    }

    /// Adds a message to a mailbox. Returns the record's commitment.
    async fn note(
        &self,
        client: ClientId,
        mailbox: SubjectId,
        message: Message,
    ) -> Result<Digest, StepError> {
        let now = self.now();
        self.run_blocking(move |parts| note(&parts.store, client, mailbox, &message, now)).await
    }

    fn newest(&self, about: &About, check: &Check) -> Option<NewestAnswer> {
        self.parts.custody.read(|state| newest_answer(state, about, check).copied())
    }

    /// Answers a check, unless the log has this answer already.
    async fn answer(
        &self,
        about: About,
        check: Check,
        answer: Verdict,
        record: Option<Digest>,
    ) -> Result<Next, StepError> {
        let answer = self.parts.custody.apply_reviews(&about, &check, answer)?;
        if let (Verdict::Waiting(party), Some(newest)) = (answer, self.newest(&about, &check))
            && newest.answer == answer
        {
            let reason = format!("{about}: {check} waits for {}", party.described());
            return Ok(Next::Wait(Wait::new(reason)));
        }
        let until = self.now().plus_seconds(ANSWER_VALIDITY_S);
        self.parts.custody.answer(about, check, answer, record, until).await?;
        Ok(Next::Continue)
    }

    /// The policy's verdict if nobody has answered since `asked_at`. `None` until its number of working days is over.
    fn unanswered(&self, asked_at: Option<Timestamp>, country: Option<&str>) -> Option<Verdict> {
        let now = self.now();
        self.parts.custody.read(|state| {
            let rules = rules(state)?;
            let is_near = rules.near.iter().any(|near| Some(near.to_string().as_str()) == country);
            let days = if is_near { rules.near_days } else { rules.far_days };
            let is_late = now >= ivms101::working_days_after(asked_at?, days);
            is_late.then_some(match rules.unanswered {
                ScreeningOutcome::Refuse => Verdict::Refuse,
                ScreeningOutcome::People | ScreeningOutcome::Clear => {
                    Verdict::Waiting(Party::People)
                }
            })
        })
    }
}

/// The topic of messages about a transfer, a deposit or an inquiry, so that nobody has to read all that was ever said
/// about an address. An inquiry and what belongs to it are general until its deposit arrives.
fn topic(store: &Store, about: &str) -> Result<Uuid, StoreError> {
    if let Ok(id) = about.parse() {
        return Ok(id);
    }
    let inquiry = about.parse::<Digest>().ok();
    let inquiry_topic = inquiry.map(|inquiry| store.topic_of(inquiry)).transpose()?;
    Ok(inquiry_topic.flatten().unwrap_or(GENERAL))
}

/// The messages in a mailbox about this transfer, deposit or inquiry, and those that count for all payments. The oldest
/// is the first.
fn messages_about(
    store: &Store,
    mailbox: SubjectId,
    about: &str,
) -> Result<Vec<StoredMessage>, StoreError> {
    let mut messages = Vec::new();
    for topic in BTreeSet::from([GENERAL, topic(store, about)?]) {
        for (commitment, record) in store.records_about(mailbox, Purpose::TravelRule, topic)? {
            if record.head.kind == Kind::Message {
                messages.push((commitment, record.head.at, record.read::<Message>()?));
            }
        }
    }
    messages.sort_by_key(|(commitment, at, _)| (*at, *commitment));
    Ok(messages)
}

fn note(
    store: &Store,
    client: ClientId,
    mailbox: SubjectId,
    message: &Message,
    now: Timestamp,
) -> Result<Digest, StoreError> {
    let record = Record::json(mailbox, Purpose::TravelRule, Kind::Message, now, message)?;
    store.add_about(topic(store, &message.about())?, client, &record, now)
}

/// The folder with the job's tasks that don't follow from the log. Each file is named after a task.
const TASKS: &str = "travel-tasks";

/// Stores a task for the job, also for after a restart. The messages about it are in `mailbox`.
fn remember(folder: &Path, task: &Task, mailbox: SubjectId) -> Result<(), StoreError> {
    let folder = folder.join(TASKS);
    let failed = |error: &dyn ToString| StoreError::Unavailable(error.to_string());
    fs::create_dir_all(&folder).map_err(|error| failed(&error))?;
    let mailbox = mailbox.to_string();
    write_durably(&folder.join(task.to_string()), mailbox.as_bytes(), Existing::Replace)
        .map_err(|error| failed(&error))
}

/// The mailbox with the messages about a task. `None` if the task is done.
fn remembered(folder: &Path, task: &Task) -> Option<SubjectId> {
    fs::read_to_string(folder.join(TASKS).join(task.to_string())).ok()?.trim().parse().ok()
}

/// Deletes a task that is done.
fn forget(folder: &Path, task: &Task) -> Result<(), StoreError> {
    let path = folder.join(TASKS).join(task.to_string());
    if !path.exists() {
        return Ok(());
    }
    fs::remove_file(path).map_err(|error| StoreError::Unavailable(error.to_string()))
}

/// The transaction that pays a transfer, if a node has it.
fn transaction(state: &State, id: TransferId) -> Option<String> {
    match state.transfers.get(&id)? {
        Transfer::Broadcast(attempts) if attempts.returns.is_none() => {
            Some(attempts.signed.as_ref()?.transaction.clone())
        }
        Transfer::Confirmed(payment) => Some(payment.confirmed.transaction.clone()),
        Transfer::Broadcast(_)
        | Transfer::Unknown
        | Transfer::Checking(_)
        | Transfer::AwaitingApproval(_)
        | Transfer::Approved(_)
        | Transfer::Signing(_)
        | Transfer::Signed(_)
        | Transfer::Closed(_) => None,
    }
}
