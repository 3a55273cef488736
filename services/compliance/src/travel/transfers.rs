//! The Travel Rule for outgoing transfers. Before users approve one, the beneficiary's VASP must
//! approve it, or the client must prove that they own the address. The VASP is then notified of the
//! txid.
//!
//! The messages about one destination address are stored together in its *mailbox*, and each is
//! identified by its hash, or *commitment*.

use super::{
    Holder, Message, Payee, Received, StoredMessage, TASKS, Task, TravelAddress, TravelRuleService,
    ivms101::{self, PaymentParty},
    rules,
    store::open_transfer,
    transaction,
    trp::{Inquiry, TrpMessage, amount_json, asset_json},
    trp_client::TrpRefusal,
};
use crate::{
    payment::Payment,
    persons,
    private::{Disclosure, Kind, Person, Record},
    reasons,
};
use strongroom_chains::parse_address;
use strongroom_domain::{
    ClientId, Digest, Reason, State, SubjectId, Timestamp, TransferId,
    counterparties::Counterparty,
    data_subjects::Purpose,
    governance::Role,
    policy::Label,
    screening::{
        AddressOwnershipProof, Party, ScreeningAuthor, ScreeningCheck, ScreeningResult,
        ScreeningSubject, ScreeningVerdict,
    },
    transfer::{ClosedTransfer, Transfer},
};
use strongroom_worker::{Next, StateReason, StepError};

/// How many different explanations of a counterparty are stored for one transfer.
const MAX_REFUSALS: usize = 5;

/// Returns the messages from the VASP with this TLS key about a transfer or inquiry, each with its
/// commitment.
pub(super) fn messages_from<'a>(
    messages: &'a [StoredMessage],
    tls_key: Digest,
    about: &'a str,
) -> impl Iterator<Item = (Digest, TrpMessage)> + 'a {
    messages.iter().filter_map(move |(record, _, message)| {
        let Message::Received(received) = message else { return None };
        if received.tls_key != tls_key || received.about.as_deref() != Some(about) {
            return None;
        }
        Some((*record, TrpMessage::read(&received.body)?))
    })
}

/// Returns the messages that this institution sent about a transfer or inquiry, each with its time.
pub(super) fn sent_messages<'a>(
    messages: &'a [StoredMessage],
    about: &'a str,
) -> impl Iterator<Item = (Timestamp, TrpMessage)> + 'a {
    messages.iter().filter_map(move |(_, at, message)| {
        let Message::Sent { about: message_about, body, .. } = message else { return None };
        if message_about != about {
            return None;
        }
        Some((*at, TrpMessage::read(body)?))
    })
}

/// Returns the first human response about a transfer or inquiry: its commitment, and whether it
/// approves.
pub(super) fn human_response(messages: &[StoredMessage], about: &str) -> Option<(Digest, bool)> {
    messages.iter().find_map(|(record, _, message)| {
        let Message::Responded { about: message_about, approve, .. } = message else { return None };
        (message_about == about).then_some((*record, *approve))
    })
}

/// A transfer awaiting a check, with all messages about it and its address.
struct CheckedTransfer {
    id: TransferId,
    payment: Payment,
    /// The decimals of its asset.
    decimals: u8,
    mailbox: SubjectId,
    messages: Vec<StoredMessage>,
}

/// A payee at a VASP that compliance officers have admitted.
struct ReachablePayee {
    person: Person,
    /// The commitment of the record that names the payee.
    record: Digest,
    travel_address: TravelAddress,
    counterparty: Counterparty,
}

/// Returns whether a transfer pays out a held deposit.
fn is_held(state: &State, id: TransferId) -> Option<bool> {
    let account = state.transfers.get(&id)?.request()?.intent.account?;
    Some(state.accounts.get(&account)?.active().ok()?.only_to.is_some())
}

impl TravelRuleService {
    /// Performs the next Travel Rule step for a transfer.
    pub(super) async fn transfer(&self, id: TransferId) -> Result<Next, StepError> {
        let about = ScreeningSubject::Transfer(id);
        let checks = self.open_checks(&about);
        if checks.is_empty() {
            return Ok(Next::Done);
        }
        let Some((payment, decimals)) = self.custody.read(|state| open_transfer(state, id)) else {
            return Ok(Next::Done);
        };
        let is_held = self.custody.read(|state| is_held(state, id)) == Some(true);
        let mailbox = self.store.ids.payee(payment.client, payment.network, &payment.address);
        let messages = self.messages_about(mailbox, Some(id.to_string())).await?;
        let transfer = CheckedTransfer { id, payment, decimals, mailbox, messages };
        let mut next = Next::Done;
        for check in checks {
            next = if is_held {
                // This pays out a held deposit, and officers have already reviewed who confirmed
                // the address.
                self.record_verdict(about.clone(), check, ScreeningVerdict::Clear, None).await?
            } else if check == ScreeningCheck::Ownership {
                self.ownership(&transfer).await?
            } else {
                self.travel_rule(&transfer).await?
            };
            if next == Next::Continue {
                return Ok(next);
            }
        }
        Ok(next)
    }

    /// Performs the ownership check, which depends on who the client declared controls the address.
    async fn ownership(&self, transfer: &CheckedTransfer) -> Result<Next, StepError> {
        let CheckedTransfer { id, payment, messages, .. } = transfer;
        let about = ScreeningSubject::Transfer(*id);
        let check = ScreeningCheck::Ownership;
        match payee(messages) {
            Some((record, Payee { holder: Holder::Payee, .. })) => {
                self.record_verdict(
                    about,
                    check,
                    ScreeningVerdict::Waiting(Party::Human),
                    Some(record),
                )
                .await
            }
            Some((record, Payee { holder: Holder::Institution(_) | Holder::Contact(_), .. })) => {
                self.record_verdict(about, check, ScreeningVerdict::Clear, Some(record)).await
            }
            // A proof covers every payment to the address, unless this payment already has a
            // result. In that case it needs a new result of its own.
            Some((_, Payee { holder: Holder::Client, .. })) | None => {
                let network = payment.network;
                let address = payment.address.clone();
                let own_address =
                    ScreeningSubject::Address { network, address, client: payment.client };
                match (self.valid_proof(&own_address), self.newest(&about, &check)) {
                    (Some(proof), Some(_)) => {
                        self.record_verdict(about, check, ScreeningVerdict::Clear, proof.record)
                            .await
                    }
                    (_, _) => self.record_proof(own_address, messages).await,
                }
            }
        }
    }

    /// Submits the client's latest ownership proof to the log. Without a valid one, the check waits
    /// for the client.
    pub(super) async fn record_proof(
        &self,
        about: ScreeningSubject,
        messages: &[StoredMessage],
    ) -> Result<Next, StepError> {
        let days = self.custody.read(|state| rules(state).map_or(0, |rules| rules.proof_days));
        let valid_until = |proof: &AddressOwnershipProof| {
            proof.at().plus_seconds(u64::from(days).saturating_mul(86_400))
        };
        let proof = messages.iter().rev().find_map(|(record, _, message)| {
            if let Message::Proven(proof) = message { Some((*record, proof.clone())) } else { None }
        });
        let check = ScreeningCheck::Ownership;
        let Some((record, proof)) = proof.filter(|(_, proof)| self.now() < valid_until(proof))
        else {
            return self
                .record_verdict(about, check, ScreeningVerdict::Waiting(Party::Client), None)
                .await;
        };
        let author = ScreeningAuthor::Server {
            until: valid_until(&proof),
            signed: self.custody.unsigned()?.1,
        };
        let result = ScreeningResult {
            about,
            check,
            verdict: ScreeningVerdict::Clear,
            record: Some(record),
            proof: Some(proof),
            author,
        };
        self.custody.record_result(result).await?;
        Ok(Next::Continue)
    }

    /// Records the verdict of a transfer's `travel_rule` check.
    async fn record_transfer_verdict(
        &self,
        id: TransferId,
        verdict: ScreeningVerdict,
        record: Digest,
    ) -> Result<Next, StepError> {
        self.record_verdict(
            ScreeningSubject::Transfer(id),
            ScreeningCheck::TravelRule,
            verdict,
            Some(record),
        )
        .await
    }

    async fn travel_rule(&self, transfer: &CheckedTransfer) -> Result<Next, StepError> {
        let id = transfer.id;
        let Some((record, payee)) = payee(&transfer.messages) else {
            let verdict = ScreeningVerdict::Waiting(Party::Client);
            return self
                .record_verdict(
                    ScreeningSubject::Transfer(id),
                    ScreeningCheck::TravelRule,
                    verdict,
                    None,
                )
                .await;
        };
        let person = payee.person.clone();
        let names = self.names.clone();
        if payee.holder != Holder::Client
            && !self.store.run(move |_| names.matches(&person)).await?.is_empty()
        {
            return self
                .record_transfer_verdict(id, ScreeningVerdict::Waiting(Party::Human), record)
                .await;
        }
        match &payee.holder {
            // No counterparty VASP is involved, so no message is sent.
            Holder::Client | Holder::Payee => {
                self.record_transfer_verdict(id, ScreeningVerdict::Clear, record).await
            }
            Holder::Institution(address) => {
                let Some((travel_address, counterparty)) = self.institution_at(address, self.now())
                else {
                    // Officers must admit the VASP first.
                    return self
                        .record_transfer_verdict(
                            id,
                            ScreeningVerdict::Waiting(Party::Human),
                            record,
                        )
                        .await;
                };
                let payee =
                    ReachablePayee { person: payee.person, record, travel_address, counterparty };
                self.ask_institution(transfer, payee).await
            }
            Holder::Contact(_) => self.ask_contact(transfer, record).await,
        }
    }

    /// Parses a travel address, and finds the VASP that was admitted for its host at this time.
    fn institution_at(
        &self,
        address: &str,
        at: Timestamp,
    ) -> Option<(TravelAddress, Counterparty)> {
        let address: TravelAddress = address.parse().ok()?;
        let host = Label::try_from(address.host.clone()).ok()?;
        let counterparty =
            self.custody.read(|state| state.counterparties.at_host(&host, at).cloned())?;
        Some((address, counterparty))
    }

    /// Applies the counterparty VASP's response, or sends the inquiry if none has been sent.
    async fn ask_institution(
        &self,
        transfer: &CheckedTransfer,
        payee: ReachablePayee,
    ) -> Result<Next, StepError> {
        let &CheckedTransfer { id, ref payment, ref messages, .. } = transfer;
        let counterparty = &payee.counterparty;
        let about = id.to_string();
        let network = payment.network;
        for (response, trp_message) in messages_from(messages, counterparty.tls_key, &about) {
            let verdict = match trp_message {
                // The approval covers only the address that it names. Another one could belong to
                // anyone.
                TrpMessage::Approved { address, .. } => {
                    let is_right =
                        parse_address(network, &address).ok().as_ref() == Some(&payment.address);
                    if is_right { ScreeningVerdict::Clear } else { ScreeningVerdict::Refuse }
                }
                TrpMessage::Rejected(_) => ScreeningVerdict::Refuse,
                TrpMessage::Inquiry(_) | TrpMessage::Paid(_) | TrpMessage::Canceled(_) => continue,
            };
            return self.record_transfer_verdict(id, verdict, response).await;
        }
        let Some((asked_at, _)) = sent_messages(messages, &about).next() else {
            return self.inquire(transfer, payee).await;
        };
        let late = self.overdue_verdict(Some(asked_at), Some(&counterparty.country.to_string()));
        let verdict = late.unwrap_or(ScreeningVerdict::Waiting(Party::Counterparty));
        self.record_transfer_verdict(id, verdict, payee.record).await
    }

    /// Sends an inquiry with the originator and beneficiary. After a crash, it is resent with the
    /// same request ID.
    async fn inquire(
        &self,
        transfer: &CheckedTransfer,
        payee: ReachablePayee,
    ) -> Result<Next, StepError> {
        let &CheckedTransfer { id, ref payment, decimals, mailbox, .. } = transfer;
        let ReachablePayee { record, travel_address, counterparty, .. } = &payee;
        let client = payment.client;
        let (known_as, _) =
            self.store.run(move |store| persons(&store.private, client.into())).await?;
        let incomplete = |cause: Reason| {
            let reason = reasons::travel_data_incomplete(cause);
            Ok(Next::Wait(StateReason::new(reason).alert(Role::Compliance)))
        };
        let Some(person) = known_as.into_iter().next() else {
            return incomplete(reasons::client_identity_missing(client));
        };
        let originator = PaymentParty { person, client: Some(client.into()), account: None };
        let account = Some(payment.address.to_string());
        let beneficiary = PaymentParty { person: payee.person.clone(), client: None, account };
        let vasps = [&self.institution, &counterparty.into()];
        let identities = match ivms101::write(&originator, &beneficiary, vasps, counterparty.form) {
            Ok(identities) => identities,
            // The error names the violated constraint, but never quotes the data.
            Err(error) => {
                return incomplete(reasons::identity_data_invalid().with_diagnostic(error));
            }
        };
        let Some(asset) = asset_json(payment.asset, &self.identifiers) else {
            let reason = reasons::token_identifier_missing(payment.asset);
            return Ok(Next::Wait(StateReason::new(reason).alert(Role::Administrator)));
        };
        let inquiry = TrpMessage::Inquiry(Inquiry {
            asset,
            amount: amount_json(payment.amount, decimals, counterparty.amounts),
            callback: format!("https://{}/{mailbox}/{id}", self.host),
            identities,
        });
        // Queue this before sending, so that the VASP learns the outcome even after a crash.
        self.store.run(move |store| store.queue(TASKS).put(Task::Tell(id), mailbox)).await?;
        // Likewise, so that the client can learn who received their name even after a crash.
        self.note_recipient(id, client, counterparty, *record).await?;
        self.deliver(transfer, counterparty.tls_key, travel_address, &inquiry).await
    }

    /// Sends an inquiry, and stores it with any immediate response.
    async fn deliver(
        &self,
        transfer: &CheckedTransfer,
        tls_key: Digest,
        to: &TravelAddress,
        inquiry: &TrpMessage,
    ) -> Result<Next, StepError> {
        let &CheckedTransfer { id, mailbox, payment: Payment { client, .. }, .. } = transfer;
        let about = id.to_string();
        let response = match self.try_send(tls_key, &to.url(), &about, inquiry).await? {
            Ok(response) => response,
            Err(TrpRefusal { reason, explanation }) => {
                return self.refer_refusal(transfer, format!("{reason}: {explanation}")).await;
            }
        };
        let sent = Message::Sent { about: about.clone(), body: inquiry.write(), amounts: None };
        self.note(client, mailbox, sent).await?;
        // Some VASPs respond synchronously.
        if TrpMessage::read(&response).is_some() {
            let request = about.clone();
            let received = Received { tls_key, request, about: Some(about), body: response };
            self.note(client, mailbox, Message::Received(received)).await?;
        }
        Ok(Next::Continue)
    }

    /// Shows compliance officers why a counterparty didn't accept an inquiry. The job keeps sending
    /// it, so the transfer continues once they have corrected how the counterparty is admitted.
    async fn refer_refusal(
        &self,
        transfer: &CheckedTransfer,
        explanation: String,
    ) -> Result<Next, StepError> {
        let CheckedTransfer { id, payment, mailbox, messages, .. } = transfer;
        let refusal = Message::NotAccepted { about: id.to_string(), explanation };
        let earlier =
            messages.iter().filter(|(.., message)| matches!(message, Message::NotAccepted { .. }));
        let waits = ScreeningVerdict::Waiting(Party::Human);
        if let Some((record, _, last)) = earlier.clone().next_back()
            && (*last == refusal || earlier.count() >= MAX_REFUSALS)
        {
            return self.record_transfer_verdict(*id, waits, *record).await;
        }
        // The verdict may be unchanged, but its evidence is new.
        let record = self.note(payment.client, *mailbox, refusal).await?;
        let (about, check) = (ScreeningSubject::Transfer(*id), ScreeningCheck::TravelRule);
        self.record_result(about, check, waits, Some(record)).await
    }

    /// Records in the client's own data which VASP receives their name. `record` is the commitment
    /// of the payee's record. Idempotent.
    async fn note_recipient(
        &self,
        id: TransferId,
        client: ClientId,
        counterparty: &Counterparty,
        record: Digest,
    ) -> Result<(), StepError> {
        let reason = format!("the law requires it for transfer {id}");
        let disclosure = Disclosure { to: counterparty.name.to_string(), reason, record };
        let now = self.now();
        let subject = client.into();
        let purpose = Purpose::TravelRule;
        let record = Record::json(subject, purpose, Kind::Disclosure, now, &disclosure)?;
        let noted = self.store.run(move |store| {
            let earlier =
                store.private.contents::<Disclosure>(subject, purpose, id.0, Kind::Disclosure)?;
            if earlier.iter().all(|(.., earlier)| *earlier != disclosure) {
                store.private.add_about(id.0, client, &record, now)?;
            }
            Ok(())
        });
        Ok(noted.await?)
    }

    /// Waits for a contact at a VASP without TRP. A compliance officer sends them the link.
    async fn ask_contact(
        &self,
        transfer: &CheckedTransfer,
        record: Digest,
    ) -> Result<Next, StepError> {
        let id = transfer.id;
        if let Some((response, approve)) = human_response(&transfer.messages, &id.to_string()) {
            let verdict = if approve { ScreeningVerdict::Clear } else { ScreeningVerdict::Refuse };
            return self.record_transfer_verdict(id, verdict, response).await;
        }
        let newest = self.newest(&ScreeningSubject::Transfer(id), &ScreeningCheck::TravelRule);
        let asked_at = newest.and_then(|newest| newest.period).map(|(at, _)| at);
        let late = self.overdue_verdict(asked_at, None);
        let next = self.record_transfer_verdict(
            id,
            late.unwrap_or(ScreeningVerdict::Waiting(Party::Counterparty)),
            record,
        );
        Ok(match next.await? {
            Next::Wait(wait) if late.is_none() => {
                let reason = reasons::awaiting_counterparty_contact(id);
                Next::Wait(StateReason { reason, ..wait }.alert(Role::Compliance))
            }
            next @ (Next::Wait(_) | Next::Continue | Next::Done) => next,
        })
    }

    /// Notifies the VASP that approved a transfer of its txid, or of its cancellation.
    pub(super) async fn tell(&self, id: TransferId) -> Result<Next, StepError> {
        let task = Task::Tell(id);
        let about = id.to_string();
        let mailbox = self.store.queue(TASKS).get(&task)?.and_then(|id| id.trim().parse().ok());
        let Some(mailbox) = mailbox else { return Ok(Next::Done) };
        let (transfer, has_ended) =
            self.custody.read(|state| (state.transfers.get(&id).cloned(), state.has_ended(id)));
        let messages = self.messages_about(mailbox, Some(about.clone())).await?;
        let trp_message = match (transfer.as_ref().and_then(transaction), &transfer) {
            (Some(paid), _) => TrpMessage::Paid(paid.to_string()),
            // The VASP has already been notified, unless this server was down for days.
            (None, Some(Transfer::Closed(ClosedTransfer::Confirmed))) => {
                return self.finish(task).await;
            }
            (None, Some(Transfer::Closed(_))) => {
                TrpMessage::Canceled("the transfer ended without a payment".to_owned())
            }
            // The transfer ended more than a week ago, so the log's state no longer has it.
            (None, None) if has_ended => return self.finish(task).await,
            (None, _) => {
                return Ok(Next::Wait(StateReason::new(reasons::awaiting_transfer_broadcast(id))));
            }
        };
        let is_told =
            sent_messages(&messages, &about).any(|(_, sent_message)| sent_message == trp_message);
        if !is_told && let Some((tls_key, callback)) = self.agreement(&messages, &about) {
            // After a crash here, the message is resent.
            self.send(tls_key, &callback, &about, &trp_message).await?;
            let body = trp_message.write();
            if let Some(client) =
                self.store.run(move |store| store.private.client_of(mailbox)).await?
            {
                self.note(client, mailbox, Message::Sent { about, body, amounts: None }).await?;
            }
        }
        if matches!(transfer, Some(Transfer::Confirmed(_) | Transfer::Closed(_))) {
            return self.finish(task).await;
        }
        Ok(Next::Wait(StateReason::new(reasons::awaiting_transfer_confirmation(id))))
    }

    /// Returns the TLS key and callback URL of the VASP that approved a transfer. Any caller that
    /// knows the mailbox can send an approval, so only one from the payee's VASP counts.
    fn agreement(&self, messages: &[StoredMessage], about: &str) -> Option<(Digest, String)> {
        messages.iter().enumerate().find_map(|(index, (_, at, message))| {
            let Message::Received(received) = message else { return None };
            let TrpMessage::Approved { callback, .. } = TrpMessage::read(&received.body)? else {
                return None;
            };
            // The client may have named another payee since, for a later transfer.
            let (_, payee) = payee(messages.get(..index)?)?;
            let Holder::Institution(address) = payee.holder else { return None };
            let (_, Counterparty { tls_key, .. }) = self.institution_at(&address, *at)?;
            (received.about.as_deref() == Some(about) && received.tls_key == tls_key)
                .then_some((tls_key, callback))
        })
    }

    async fn finish(&self, task: Task) -> Result<Next, StepError> {
        self.store.run(move |store| store.queue(TASKS).remove(task)).await?;
        Ok(Next::Done)
    }
}

/// Returns the most recently declared payee, with its record's commitment.
pub(super) fn payee(messages: &[StoredMessage]) -> Option<(Digest, Payee)> {
    messages.iter().rev().find_map(|(record, _, message)| {
        if let Message::Payee(payee) = message { Some((*record, payee.clone())) } else { None }
    })
}
