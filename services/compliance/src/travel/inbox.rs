//! Receives and responds to Travel Rule Protocol (TRP) messages from counterparty VASPs.
//!
//! A request's path names a *mailbox*, which stores the messages about one on-chain address. An
//! *inquiry* is the message in which a VASP asks for approval before it pays. The caller learns
//! nothing about our clients, because known and unknown paths get the same response.

use super::{
    Message, Received, StoredMessage, TASKS, Task, TravelRuleService,
    address::is_mailbox,
    ivms101::{self, Identities, Ivms101Error},
    transfers::{human_response, sent_messages},
    trp::{Inquiry, TrpMessage},
};
use crate::{names::rules, persons, reasons};
use std::collections::BTreeSet;
use strongroom_domain::{
    Address, ClientId, Digest, Network, SubjectId, data_subjects::Purpose, governance::Role,
    screening::ScreeningSubject,
};
use strongroom_sanctions::Name;
use strongroom_worker::{Next, StateReason, StepError};

/// The maximum length of a request ID, and of a URL's last path segment.
const MAX_ID_BYTES: usize = 100;

/// The HTTP response to a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TrpReply {
    /// An inquiry was accepted. The protocol requires its version as the immediate response, and
    /// the decision follows later as a message.
    Version,
    /// A message other than an inquiry was accepted.
    Taken,
    /// The request isn't a valid TRP message.
    Malformed,
    /// An inquiry was rejected, because its originator or beneficiary can't be fully parsed.
    Unreadable(Ivms101Error),
}

/// A stored inquiry from a counterparty VASP.
pub(super) struct ReceivedInquiry {
    /// The commitment of its record.
    pub record: Digest,
    /// The sender's TLS key.
    pub tls_key: Digest,
    /// The sender's request ID, which identifies the payment in all messages about it.
    pub request: String,
    pub inquiry: Inquiry,
    pub identities: Identities,
}

/// Parses a path of the form `/<mailbox>/<transfer or inquiry that the message responds to>`.
fn read_path(path: &str) -> Option<(SubjectId, Option<&str>)> {
    let path = path.strip_prefix('/')?;
    let (id, about) = path.split_once('/').map_or((path, None), |(id, about)| (id, Some(about)));
    let mailbox: SubjectId = id.parse().ok()?;
    let is_short = about.is_none_or(|about| about.len() <= MAX_ID_BYTES);
    (is_mailbox(mailbox) && is_short).then_some((mailbox, about))
}

impl TravelRuleService {
    /// Receives a message from the peer with this TLS key. `request` is the sender's request ID.
    ///
    /// Returns the HTTP reply, and the task that the job should run next, if any. A message to an
    /// unknown mailbox is dropped, but gets the same reply.
    pub async fn take(
        &self,
        tls_key: Digest,
        path: &str,
        request: &str,
        body: &[u8],
    ) -> Result<(TrpReply, Option<Task>), StepError> {
        let body = serde_json::from_slice(body).unwrap_or_default();
        let Some(trp_message) = TrpMessage::read(&body).filter(|_| request.len() <= MAX_ID_BYTES)
        else {
            return Ok((TrpReply::Malformed, None));
        };
        // Checked before the path, so that the response doesn't reveal whether the mailbox exists.
        if let TrpMessage::Inquiry(inquiry) = &trp_message
            && let Err(error) = ivms101::read(&inquiry.identities)
        {
            return Ok((TrpReply::Unreadable(error), None));
        }
        let is_inquiry = matches!(trp_message, TrpMessage::Inquiry(_));
        let response = if is_inquiry { TrpReply::Version } else { TrpReply::Taken };
        let Some((mailbox, about)) = read_path(path) else { return Ok((response, None)) };
        let about = about.filter(|_| !is_inquiry);
        let client = self.store.run(move |store| {
            // Nothing would erase a message that arrives after the mailbox was erased.
            let is_open = store.private.has(mailbox, Purpose::TravelRule)?;
            Ok(store.private.client_of(mailbox)?.filter(|_| is_open))
        });
        let Some(client) = client.await? else { return Ok((response, None)) };
        let request = request.to_owned();
        let transfer = about.and_then(|about| about.parse().ok());
        let transfer = transfer.map(|id| Task::About(ScreeningSubject::Transfer(id)));
        let about = about.map(str::to_owned);
        let _inquiry_guard = if is_inquiry { Some(self.inquiry_lock.lock().await) } else { None };
        if is_inquiry {
            let task = Task::Inquiries(mailbox);
            let number = self.store.ids.inquiry(&tls_key, &request);
            // Ignore a repeat of an inquiry that was already matched, because it must not clear
            // another deposit.
            let is_settled = self.store.run(move |store| {
                let is_settled =
                    !store.private.records_about(mailbox, Purpose::TravelRule, number)?.is_empty();
                if !is_settled {
                    store.queue(TASKS).put(task, mailbox)?;
                }
                Ok(is_settled)
            });
            if is_settled.await? {
                return Ok((response, None));
            }
        }
        let received = Message::Received(Received { tls_key, request, about, body });
        self.note(client, mailbox, received).await?;
        Ok((response, if is_inquiry { Some(Task::Inquiries(mailbox)) } else { transfer }))
    }

    /// Responds to the next open inquiry in a mailbox.
    pub(super) async fn inquiries(&self, mailbox: SubjectId) -> Result<Next, StepError> {
        let messages = self.messages_about(mailbox, None).await?;
        let client = self.store.run(move |store| store.private.client_of(mailbox)).await?;
        let Some((client, (network, address))) = client.zip(about_address(&messages)) else {
            return self.forget_inquiries(mailbox, &messages).await;
        };
        let mut is_open = false;
        for received in inquiries(&messages) {
            let ReceivedInquiry { record, tls_key, request, inquiry, identities } = received;
            let about = record.to_string();
            if sent_messages(&messages, &about).next().is_some() {
                continue;
            }
            let counterparty = self.counterparty(tls_key);
            let approve = match human_response(&messages, &about) {
                Some((_, approve)) => Some(approve),
                None if counterparty.is_none() => None,
                None => self.pays_our_client(client, identities).await?.then_some(true),
            };
            let Some((approve, counterparty)) = approve.zip(counterparty) else {
                is_open = true;
                continue;
            };
            let trp_message = if approve {
                let callback = format!("https://{}/{mailbox}/{record}", self.host);
                TrpMessage::Approved { address: address.to_string(), callback }
            } else {
                TrpMessage::Rejected("the payment can't be taken".to_owned())
            };
            // After a crash here, the response is resent.
            self.send(counterparty.tls_key, &inquiry.callback, &request, &trp_message).await?;
            let (body, amounts) = (trp_message.write(), Some(counterparty.amounts));
            self.note(client, mailbox, Message::Sent { about, body, amounts }).await?;
            return Ok(Next::Continue);
        }
        if !is_open {
            return self.forget_inquiries(mailbox, &messages).await;
        }
        let reason = reasons::inquiry_pending(&address, network);
        Ok(Next::Wait(StateReason::new(reason).alert(Role::Compliance)))
    }

    /// Removes the mailbox's inquiry task, unless a message has arrived since `earlier_messages`
    /// was read. Otherwise a new inquiry would go unprocessed until the next one arrives.
    async fn forget_inquiries(
        &self,
        mailbox: SubjectId,
        earlier_messages: &[StoredMessage],
    ) -> Result<Next, StepError> {
        let records: BTreeSet<Digest> =
            earlier_messages.iter().map(|(record, _, _)| *record).collect();
        let _inquiry_guard = self.inquiry_lock.lock().await;
        // Comparing counts isn't enough, because messages about a matched deposit move to its
        // topic.
        let messages = self.messages_about(mailbox, None).await?;
        if messages.iter().any(|(record, _, _)| !records.contains(record)) {
            return Ok(Next::Continue);
        }
        self.store.run(move |store| store.queue(TASKS).remove(Task::Inquiries(mailbox))).await?;
        Ok(Next::Done)
    }

    /// Returns `true` if an inquiry names our client as a beneficiary, and no originator matches a
    /// sanctions list.
    async fn pays_our_client(
        &self,
        client: ClientId,
        identities: Identities,
    ) -> Result<bool, StepError> {
        let names_at = self.custody.read(|state| Some(rules(state)?.lists.names_at));
        let Some(names_at) = names_at else { return Ok(false) };
        let names = self.names.clone();
        let comparison = self.store.run(move |store| {
            let (known_as, _) = persons(&store.private, client.into())?;
            let own = known_as.iter().flat_map(|person| &person.names);
            let own: Vec<_> = own.map(|name| Name::new(name)).collect();
            let is_own =
                |name: &String| own.iter().any(|own| own.is_like(&Name::new(name), names_at));
            let is_client =
                identities.beneficiaries.iter().any(|person| person.names.iter().any(is_own));
            for payer in &identities.originators {
                if !names.matches(payer)?.is_empty() {
                    return Ok(false);
                }
            }
            Ok(is_client)
        });
        Ok(comparison.await?)
    }
}

/// Returns the institution's address that a mailbox belongs to.
pub(super) fn about_address(messages: &[StoredMessage]) -> Option<(Network, Address)> {
    messages.iter().find_map(|(_, _, message)| {
        let Message::OwnAddress { network, address } = message else { return None };
        Some((*network, address.clone()))
    })
}

/// Returns all inquiries, deduplicated by sender and request ID.
pub(super) fn inquiries(messages: &[StoredMessage]) -> Vec<ReceivedInquiry> {
    let mut seen = BTreeSet::new();
    let mut inquiries = Vec::new();
    for (record, _, message) in messages {
        let Message::Received(Received { tls_key, request, body, .. }) = message else { continue };
        let Some(TrpMessage::Inquiry(inquiry)) = TrpMessage::read(body) else { continue };
        // `take` stores no unreadable inquiry. If one is here anyway, it must never be approved or
        // clear a deposit.
        let Ok(identities) = ivms101::read(&inquiry.identities) else { continue };
        if seen.insert((*tls_key, request)) {
            inquiries.push(ReceivedInquiry {
                record: *record,
                tls_key: *tls_key,
                request: request.clone(),
                inquiry,
                identities,
            });
        }
    }
    inquiries
}
