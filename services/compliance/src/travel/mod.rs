//! The travel rule: tells counterparty VASPs who pays and who is paid, takes their messages, and lets clients prove
//! that an address is their own.
//!
//! Start at [`TravelRuleService`], which has what all of this needs. As a job, it does one step at a time.
//!
//! All messages about an address are records in the private store, under a subject of their own: the address's
//! *mailbox*. Its id is [`Ids::payee`] for an address that a client pays, and [`Ids::payers`] for an address of ours.
//! It is in the URLs that counterparty VASPs get.

mod address;
mod deposits;
mod inbox;
mod ivms101;
mod job;
mod store;
mod transfers;
mod trp;
mod trp_client;

pub use address::{Ids, NoTravelAddress, TravelAddress};
pub use inbox::TrpReply;
pub use ivms101::{Institution, Ivms101Error};
pub use job::Task;
pub use store::{Paid, PayeeRequest, Question};
pub use trp::{Identifiers, VERSION};
pub use trp_client::{TlsIdentityError, TrpClient, key_of};

use crate::{
    ComplianceStore, CustodyClient, NameIndex,
    custody::RESULT_VALIDITY_S,
    names,
    private::{Dated, GENERAL, Kind, Person, Record, Store, StoreError},
    reasons,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{collections::BTreeSet, sync::Arc};
use strongroom_domain::{
    Address, Amount, Asset, ClientId, DepositId, Digest, Network, ScreeningStatus, State,
    SubjectId, Timestamp, Txid,
    counterparties::Counterparty,
    newest_result,
    policy::{ScreeningOutcome, TravelRules},
    screening::{
        AddressOwnershipProof, NewestResult, Party, ScreeningCheck, ScreeningSubject,
        ScreeningVerdict,
    },
    screening_status,
    subjects::Purpose,
    transfer::Transfer,
};
use strongroom_service::clock;
use strongroom_worker::{Log as _, Next, StateReason, StepError};
use tokio::sync::Mutex;
use uuid::Uuid;

/// What clients, counterparty VASPs and officers have said about payments. The content of a record.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Message {
    /// Who is behind an address that the client pays.
    Payee(Payee),
    /// This mailbox takes messages about this address of ours.
    OwnAddress {
        network: Network,
        address: Address,
    },
    /// A counterparty VASP sent this.
    Received(Received),
    /// This institution sent this.
    Sent {
        /// What it is about: a transfer, or the commitment of the inquiry that it responds to.
        about: String,
        body: Value,
    },
    /// An officer responded to an inquiry, or a contact without the protocol responded to ours.
    Responded {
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
    Proven(AddressOwnershipProof),
}

impl Message {
    /// The transfer or inquiry that the message is about. `None` if it counts for all payments to the address.
    fn about(&self) -> Option<String> {
        match self {
            Self::Received(Received { about, .. }) => about.clone(),
            Self::Sent { about, .. } | Self::Responded { about, .. } => Some(about.clone()),
            Self::Matched { inquiry, .. } => Some(inquiry.to_string()),
            Self::Payee(_)
            | Self::OwnAddress { .. }
            | Self::Challenge { .. }
            | Self::TestPayment { .. }
            | Self::Proven(_) => None,
        }
    }
}

/// What a counterparty VASP sent.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Received {
    /// Identifies the sender, if compliance officers have admitted an institution with this key.
    pub tls_key: Digest,
    /// The sender's number for it. A second message with the same number has no effect.
    pub request: String,
    /// The end of the URL: the transfer or inquiry that it responds to. `None` for an inquiry.
    pub about: Option<String>,
    pub body: Value,
}

/// A beneficiary whom a client pays.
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
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Holder {
    /// The client, who must prove it.
    Client,
    /// The payee, who is a third party.
    Payee,
    /// An institution that takes messages at this travel address.
    Institution(String),
    /// An institution that takes none. An officer sends a link to a contact there.
    Contact(String),
}

/// Exchanges messages about payments with counterparty VASPs. Clones share everything.
#[derive(Clone)]
pub struct TravelRuleService {
    pub custody: CustodyClient,
    pub store: ComplianceStore,
    pub names: NameIndex,
    pub institution: Institution,
    /// Where others reach this server: a host, and a port if it isn't 443.
    pub host: String,
    pub trp_client: Arc<TrpClient>,
    pub identifiers: Identifiers,
    /// Held while an inquiry is taken or matched with a deposit, so that no inquiry clears two deposits.
    pub inquiry_lock: Arc<Mutex<()>>,
}

/// The commitment of a message's record, when it was stored, and the message.
type StoredMessage = Dated<Message>;

/// The policy's rules for the travel rule, if it has some.
fn rules(state: &State) -> Option<&TravelRules> {
    names::rules(state)?.travel_rule.as_ref()
}

impl TravelRuleService {
    /// Returns the institution with this TLS key, if compliance officers have admitted it.
    pub(crate) fn counterparty(&self, tls_key: Digest) -> Option<Counterparty> {
        self.custody.read(|state| state.counterparties.by_tls_key(&tls_key, self.now()).cloned())
    }

    /// Returns the checks of the travel rule that a payment waits for.
    fn open_checks(&self, about: &ScreeningSubject) -> Vec<ScreeningCheck> {
        let status = self.custody.read(|state| screening_status(state, about, self.now()));
        let Ok(ScreeningStatus::Waits(waits)) = status else { return Vec::new() };
        [ScreeningCheck::TravelRule, ScreeningCheck::Ownership]
            .into_iter()
            .filter(|check| waits.contains_key(check))
            .collect()
    }

    /// Returns the client's proof that an address is their own. A proof of any age counts until it expires.
    fn valid_proof(&self, own_address: &ScreeningSubject) -> Option<NewestResult> {
        self.newest(own_address, &ScreeningCheck::Ownership)
            .filter(|proof| proof.clears(u64::MAX, self.now()))
    }

    fn now(&self) -> Timestamp {
        self.custody.now()
    }

    /// Sends a message to an admitted institution, at its own host. Otherwise it could have this
    /// server call any host.
    async fn send(
        &self,
        tls_key: Digest,
        url: &str,
        request: &str,
        body: &Value,
    ) -> Result<Value, StepError> {
        let Some(Counterparty { name, host, .. }) = self.counterparty(tls_key) else {
            return Err(StepError::Failed(reasons::counterparty_review_required()));
        };
        let called_host = url.strip_prefix("https://").and_then(|rest| rest.split('/').next());
        if called_host != Some(host.to_string().as_str()) {
            return Err(StepError::Failed(reasons::callback_host_mismatch(name, host)));
        }
        self.trp_client.send(tls_key, url, request, body).await
    }

    /// Calls [`ComplianceStore::messages_about`] on another thread.
    async fn messages_about(
        &self,
        mailbox: SubjectId,
        about: Option<String>,
    ) -> Result<Vec<StoredMessage>, StepError> {
        Ok(self.store.run(move |store| store.messages_about(mailbox, about.as_deref())).await?)
    }

    /// Adds a message to a mailbox. Returns the record's commitment.
    async fn note(
        &self,
        client: ClientId,
        mailbox: SubjectId,
        message: Message,
    ) -> Result<Digest, StepError> {
        Ok(self.store.run(move |store| store.add_message(client, mailbox, &message)).await?)
    }

    fn newest(&self, about: &ScreeningSubject, check: &ScreeningCheck) -> Option<NewestResult> {
        self.custody.read(|state| newest_result(state, about, check).copied())
    }

    /// Responds to a check, unless the log has this response already.
    async fn record_verdict(
        &self,
        about: ScreeningSubject,
        check: ScreeningCheck,
        verdict: ScreeningVerdict,
        record: Option<Digest>,
    ) -> Result<Next, StepError> {
        let verdict = self.custody.apply_reviews(&about, &check, verdict)?;
        if let (ScreeningVerdict::Waiting(party), Some(newest)) =
            (verdict, self.newest(&about, &check))
            && newest.verdict == verdict
        {
            let reason = match party {
                Party::Service => reasons::check_awaits_service(&check),
                Party::Counterparty => reasons::check_awaits_counterparty(&check),
                Party::Client => reasons::check_awaits_client(&check),
                Party::Human => reasons::check_awaits_officers(&check),
            };
            return Ok(Next::Wait(StateReason::new(reason)));
        }
        let until = self.now().plus_seconds(RESULT_VALIDITY_S);
        self.custody.record_verdict(about, check, verdict, record, until).await?;
        Ok(Next::Continue)
    }

    /// The policy's verdict if no response has arrived since `asked_at`. `None` until its number of
    /// working days is over.
    fn overdue_verdict(
        &self,
        asked_at: Option<Timestamp>,
        country: Option<&str>,
    ) -> Option<ScreeningVerdict> {
        let now = self.now();
        self.custody.read(|state| {
            let rules = rules(state)?;
            let is_near = rules.near.iter().any(|near| Some(near.to_string().as_str()) == country);
            let days = if is_near { rules.near_days } else { rules.far_days };
            let is_late = now >= ivms101::working_days_after(asked_at?, days);
            let is_refused = rules.overdue == ScreeningOutcome::Refuse;
            is_late.then_some(if is_refused {
                ScreeningVerdict::Refuse
            } else {
                ScreeningVerdict::Waiting(Party::Human)
            })
        })
    }
}

/// The topic of messages about a transfer, a deposit or an inquiry, so that a lookup needn't read
/// every message
/// about an address. An inquiry and what belongs to it are general until its deposit arrives.
fn topic(private_store: &Store, about: Option<&str>) -> Result<Uuid, StoreError> {
    let Some(about) = about else { return Ok(GENERAL) };
    if let Ok(id) = about.parse() {
        return Ok(id);
    }
    let inquiry = about.parse::<Digest>().ok();
    let inquiry_topic = inquiry.map(|inquiry| private_store.topic_of(inquiry)).transpose()?;
    Ok(inquiry_topic.flatten().unwrap_or(GENERAL))
}

impl ComplianceStore {
    /// Returns the messages in a mailbox about this transfer, deposit or inquiry, and those that count for all payments.
    /// The oldest is the first.
    fn messages_about(
        &self,
        mailbox: SubjectId,
        about: Option<&str>,
    ) -> Result<Vec<StoredMessage>, StoreError> {
        let mut messages: Vec<StoredMessage> = Vec::new();
        for topic in BTreeSet::from([GENERAL, topic(&self.private, about)?]) {
            messages.extend(self.private.contents(
                mailbox,
                Purpose::TravelRule,
                topic,
                Kind::Message,
            )?);
        }
        messages.sort_by_key(|(commitment, at, _)| (*at, *commitment));
        Ok(messages)
    }

    fn add_message(
        &self,
        client: ClientId,
        mailbox: SubjectId,
        message: &Message,
    ) -> Result<Digest, StoreError> {
        let now = clock::now();
        let record = Record::json(mailbox, Purpose::TravelRule, Kind::Message, now, message)?;
        self.private.add_about(
            topic(&self.private, message.about().as_deref())?,
            client,
            &record,
            now,
        )
    }
}

/// The directory with the job's tasks that don't follow from the log. Each file is named after a task, and has the id
/// of the mailbox with its messages.
const TASKS: &str = "travel-tasks";

/// The transaction that pays a transfer, if a node has it.
fn transaction(transfer: &Transfer) -> Option<Txid> {
    if let Transfer::Confirmed(payment) = transfer {
        return Some(payment.confirmed.transaction.clone());
    }
    let Transfer::Broadcast(attempts) = transfer else { return None };
    let signed = attempts.signed.as_ref().filter(|_| attempts.returns.is_none())?;
    Some(signed.transaction.clone())
}
