//! The Travel Rule: exchanges originator and beneficiary data with counterparty VASPs, and lets
//! clients prove that they own an address.
//!
//! Start at [`TravelRuleService`], which holds the shared state and runs as a job, one step at a
//! time.
//!
//! Messages use the Travel Rule Protocol (TRP). All messages about an address are stored as records
//! of the private store, under a dedicated data subject: the address's *mailbox*. Its ID is
//! [`Ids::payee`] for an address that a client pays, and [`Ids::payers`] for one of the
//! institution's addresses. The ID appears in the URLs given to counterparty VASPs. A record is
//! identified by its hash, or *commitment*.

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
pub use store::{ClientAddressRef, Question};
pub use strongroom_api::application::personal_data::PayeeRequest;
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
    counterparties::{Counterparty, TrpAmountUnit},
    data_subjects::Purpose,
    newest_result,
    policy::{ScreeningOutcome, TravelRules},
    screening::{
        AddressOwnershipProof, NewestResult, Party, ScreeningCheck, ScreeningSubject,
        ScreeningVerdict,
    },
    screening_status,
    transfer::Transfer,
};
use strongroom_service::clock;
use strongroom_worker::{Log as _, Next, StateReason, StepError};
use tokio::sync::Mutex;
use uuid::Uuid;

/// An item in a mailbox: Travel Rule data from a client, a counterparty VASP, a compliance officer
/// or this server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Message {
    /// The beneficiary of an address that the client pays.
    Payee(Payee),
    /// Binds the mailbox to one of the institution's addresses.
    OwnAddress {
        /// The address's network.
        network: Network,
        /// The deposit address.
        address: Address,
    },
    /// A message received from a counterparty VASP.
    Received(Received),
    /// A message sent to a counterparty VASP.
    Sent {
        /// The ID of the transfer, or the commitment of the inquiry that it responds to.
        about: String,
        /// The TRP message.
        body: Value,
        /// The counterparty's unit at that time, if the message responds to its inquiry. A later
        /// change of the unit must not give that inquiry a second reading.
        amounts: Option<TrpAmountUnit>,
    },
    /// A counterparty VASP's server didn't accept our inquiry.
    NotAccepted {
        /// The ID of the transfer.
        about: String,
        /// The HTTP status and the server's own explanation, which may quote personal data.
        explanation: String,
    },
    /// A compliance officer responded to an inquiry, or a contact at a VASP without TRP responded
    /// to ours.
    Responded {
        /// The ID of the transfer, or the commitment of the inquiry.
        about: String,
        /// Whether they approved the payment.
        approve: bool,
        /// The officer's reason and user ID, or the contact's name.
        reason: String,
    },
    /// An inquiry was matched with a deposit, so repeating it has no effect.
    Matched {
        /// The inquiry's ID, derived from the sender's TLS key and request ID.
        inquiry: Uuid,
        /// The deposit that it was matched with.
        deposit: DepositId,
    },
    /// The client was challenged to sign a message with the address's key.
    Challenge {
        /// The random value in the message to sign.
        nonce: Uuid,
    },
    /// The client was asked to make a test payment from the address within an hour.
    TestPayment {
        /// The asset to pay in.
        asset: Asset,
        /// The exact amount, in base units.
        amount: Amount,
    },
    /// The client proved that they own the address.
    Proven(AddressOwnershipProof),
}

impl Message {
    /// Returns the transfer or inquiry that the message is about, or `None` if it applies to all
    /// payments of the address.
    fn about(&self) -> Option<String> {
        match self {
            Self::Received(Received { about, .. }) => about.clone(),
            Self::Sent { about, .. }
            | Self::NotAccepted { about, .. }
            | Self::Responded { about, .. } => Some(about.clone()),
            Self::Matched { inquiry, .. } => Some(inquiry.to_string()),
            Self::Payee(_)
            | Self::OwnAddress { .. }
            | Self::Challenge { .. }
            | Self::TestPayment { .. }
            | Self::Proven(_) => None,
        }
    }
}

/// A TRP message received from a counterparty VASP.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Received {
    /// The hash of the sender's TLS key. It identifies the sender if compliance officers have
    /// admitted a VASP with this key.
    pub tls_key: Digest,
    /// The sender's request ID. A second inquiry with the same ID has no effect.
    pub request: String,
    /// The URL's last segment: the transfer or inquiry that it responds to. `None` for an inquiry.
    pub about: Option<String>,
    /// The message, as received.
    pub body: Value,
}

/// A beneficiary whom a client pays.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Payee {
    /// The address's network.
    pub network: Network,
    /// The destination address, in canonical form.
    pub address: Address,
    /// The beneficiary's identity.
    pub person: Person,
    /// Who controls the address.
    pub holder: Holder,
}

/// Who controls a payee's address.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Holder {
    /// The client, who must prove ownership of this self-hosted wallet.
    Client,
    /// The payee, a third party with a self-hosted wallet.
    Payee,
    /// A VASP that accepts TRP messages at this travel address.
    Institution(String),
    /// A VASP without TRP support. A compliance officer sends a link to a contact there.
    Contact(String),
}

/// Exchanges Travel Rule messages with counterparty VASPs. Clones share all state.
#[derive(Clone)]
pub struct TravelRuleService {
    /// Provides pending payments and admitted VASPs, and receives the signed results.
    pub custody: CustodyClient,
    /// Holds the mailboxes and pending tasks.
    pub store: ComplianceStore,
    /// Screens originators and beneficiaries against sanctions lists.
    pub names: NameIndex,
    /// This institution's identity.
    pub institution: Institution,
    /// This server's public host name, followed by the port unless it is 443.
    pub host: String,
    /// Sends messages, and supplies the TLS identity for receiving them.
    pub trp_client: Arc<TrpClient>,
    /// The configured digital token identifiers.
    pub identifiers: Identifiers,
    /// Held while an inquiry is received or matched with a deposit, so that no inquiry clears two
    /// deposits.
    pub inquiry_lock: Arc<Mutex<()>>,
}

/// The commitment of a message's record, when it was stored, and the message.
type StoredMessage = Dated<Message>;

/// Returns the policy's Travel Rule settings, if any.
fn rules(state: &State) -> Option<&TravelRules> {
    names::rules(state)?.travel_rule.as_ref()
}

impl TravelRuleService {
    /// Returns the institution with this TLS key, if compliance officers have admitted it.
    pub(crate) fn counterparty(&self, tls_key: Digest) -> Option<Counterparty> {
        self.custody.read(|state| state.counterparties.by_tls_key(&tls_key, self.now()).cloned())
    }

    /// Returns the Travel Rule checks that a payment is waiting for.
    fn open_checks(&self, about: &ScreeningSubject) -> Vec<ScreeningCheck> {
        let status = self.custody.read(|state| screening_status(state, about, self.now()));
        let Ok(ScreeningStatus::Waits(waits)) = status else { return Vec::new() };
        [ScreeningCheck::TravelRule, ScreeningCheck::Ownership]
            .into_iter()
            .filter(|check| waits.contains_key(check))
            .collect()
    }

    /// Returns the client's ownership proof for an address. A proof is valid until it expires,
    /// regardless of its age.
    fn valid_proof(&self, own_address: &ScreeningSubject) -> Option<NewestResult> {
        self.newest(own_address, &ScreeningCheck::Ownership)
            .filter(|proof| proof.clears(u64::MAX, self.now()))
    }

    fn now(&self) -> Timestamp {
        self.custody.now()
    }

    /// Like [`Self::try_send`], but a refusal is an error, without its explanation.
    async fn send(
        &self,
        tls_key: Digest,
        url: &str,
        request: &str,
        message: &trp::TrpMessage,
    ) -> Result<Value, StepError> {
        let response = self.try_send(tls_key, url, request, message).await?;
        response.map_err(|refusal| StepError::Failed(refusal.reason))
    }

    /// Sends a message to an admitted VASP. The URL must be on its approved host, or the VASP could
    /// make this server call any host (SSRF).
    async fn try_send(
        &self,
        tls_key: Digest,
        url: &str,
        request: &str,
        message: &trp::TrpMessage,
    ) -> Result<Result<Value, trp_client::TrpRefusal>, StepError> {
        let Some(counterparty) = self.counterparty(tls_key) else {
            return Err(StepError::Failed(reasons::counterparty_review_required()));
        };
        let called_host = url.strip_prefix("https://").and_then(|rest| rest.split('/').next());
        if called_host != Some(counterparty.host.to_string().as_str()) {
            let Counterparty { name, host, .. } = counterparty;
            return Err(StepError::Failed(reasons::callback_host_mismatch(name, host)));
        }
        self.trp_client.send(&counterparty, url, request, message).await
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

    /// Records a check's verdict, unless the log already shows the check waiting for the same
    /// party.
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
        self.record_result(about, check, verdict, record).await
    }

    /// Records a check's verdict, even if the log already has the same one.
    async fn record_result(
        &self,
        about: ScreeningSubject,
        check: ScreeningCheck,
        verdict: ScreeningVerdict,
        record: Option<Digest>,
    ) -> Result<Next, StepError> {
        let until = self.now().plus_seconds(RESULT_VALIDITY_S);
        self.custody.record_verdict(about, check, verdict, record, until).await?;
        Ok(Next::Continue)
    }

    /// Returns the policy's verdict for a response that is overdue since `asked_at`, or `None`
    /// until the allowed business days have passed.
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

/// Returns the topic for messages about a transfer, deposit or inquiry, so that a lookup needn't
/// read the whole mailbox. An inquiry and its related messages stay in the general topic until its
/// deposit arrives.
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
    /// Returns a mailbox's messages about this transfer, deposit or inquiry, plus those that apply
    /// to all payments, oldest first.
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

/// The directory of tasks that can't be derived from the log. Each file is named after a task, and
/// contains the ID of its mailbox.
const TASKS: &str = "travel-tasks";

/// Returns the txid that pays a transfer, once it has been broadcast.
fn transaction(transfer: &Transfer) -> Option<Txid> {
    if let Transfer::Confirmed(payment) = transfer {
        return Some(payment.confirmed.transaction.clone());
    }
    let Transfer::Broadcast(attempts) = transfer else { return None };
    let signed = attempts.signed.as_ref().filter(|_| attempts.returns.is_none())?;
    Some(signed.transaction.clone())
}
