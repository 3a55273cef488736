//! Deposits. Each needs a message from the institution that sent it, or must come from the client's own address.
//!
//! Such a message is an *inquiry*: the institution asks before it pays. So a deposit is matched with an earlier
//! inquiry, by its transaction or else by its amount. The inquiry is then filed under the deposit, and can't clear
//! another one.

use super::{
    Message, Received, StoredMessage, TravelRuleService,
    inbox::{ReceivedInquiry, inquiries},
    transfers::{messages_from, sent_messages},
    trp::{Identifiers, TrpMessage, is_amount, is_asset},
};
use crate::{payment::Payment, private::GENERAL};
use strongroom_domain::{
    DepositId, Digest, Timestamp,
    deposit::Deposit,
    screening::{AddressOwnershipProof, Party, ScreeningCheck, ScreeningSubject, ScreeningVerdict},
    subjects::Purpose,
};
use strongroom_worker::{Next, StepError};

/// How long a client has for a test payment, in seconds.
const TEST_PAYMENT_S: u64 = 3_600;
/// A client can't prove that a deposit from more addresses is their own, so humans decide.
const MAX_SOURCE_ADDRESSES: usize = 16;

/// Who sent a deposit, as far as inquiries and proofs say. Each digest is the commitment of the inquiry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Origin {
    /// An institution has said who sends it.
    Reported(Digest),
    /// An institution has said who sends it, but named another amount or asset.
    Mismatch(Digest),
    /// All sending addresses are the client's own.
    Own,
    Unknown,
}

impl TravelRuleService {
    /// Returns a deposit that isn't credited, and its asset's decimals.
    fn incoming(&self, id: DepositId) -> Option<(Payment, u8)> {
        self.custody.read(|state| {
            let (Deposit::Confirming(seen) | Deposit::PendingScreening { seen, .. }) =
                state.deposits.get(&id)?
            else {
                return None;
            };
            Payment::from_state(state, &ScreeningSubject::Deposit(id))
                .zip(state.tokens().decimals(seen.asset))
        })
    }

    /// Does the next step for a deposit that compliance checks.
    pub(super) async fn deposit(&self, id: DepositId) -> Result<Next, StepError> {
        let Some((payment, decimals)) = self.incoming(id) else { return Ok(Next::Done) };
        // Also if the policy requires no check of this deposit, because it can be the test payment that proves whose the
        // sender's address is.
        let (is_own, next) = self.check_source_addresses(id, &payment).await?;
        if next == Next::Continue {
            return Ok(next);
        }
        let about = ScreeningSubject::Deposit(id);
        let checks = self.open_checks(&about);
        if checks.is_empty() {
            return Ok(Next::Done);
        }
        let mailbox = self.store.ids.payers(payment.network, &payment.address);
        let messages = self.messages_about(mailbox, Some(id.to_string())).await?;
        let reported = origin(&messages, &payment, decimals, &self.identifiers);
        let origin = if reported == Origin::Unknown && is_own { Origin::Own } else { reported };
        let mut next = Next::Done;
        for check in checks {
            let (verdict, record) = match (origin, &check) {
                (Origin::Reported(inquiry), _) => {
                    if !self.match_with(id, &payment, inquiry).await? {
                        // The inquiry was matched with another deposit meanwhile.
                        return Ok(Next::Continue);
                    }
                    (ScreeningVerdict::Clear, Some(inquiry))
                }
                (Origin::Own, _) => (ScreeningVerdict::Clear, None),
                (Origin::Mismatch(inquiry), _) => {
                    (ScreeningVerdict::Waiting(Party::Human), Some(inquiry))
                }
                (Origin::Unknown, _) => (self.without_origin(&about, &check), None),
            };
            next = self.record_verdict(about.clone(), check, verdict, record).await?;
            if next == Next::Continue {
                return Ok(next);
            }
        }
        Ok(next)
    }

    /// The verdict if the deposit's originator is unknown: the client must declare it, and after
    /// some days humans decide.
    fn without_origin(&self, about: &ScreeningSubject, check: &ScreeningCheck) -> ScreeningVerdict {
        let newest = self.newest(about, check);
        let waits_for_human = ScreeningVerdict::Waiting(Party::Human);
        if newest.is_some_and(|newest| newest.verdict == waits_for_human) {
            return waits_for_human;
        }
        let asked_at = newest.and_then(|newest| newest.period).map(|(at, _)| at);
        let is_late = self.overdue_verdict(asked_at, None).is_some();
        if is_late { waits_for_human } else { ScreeningVerdict::Waiting(Party::Client) }
    }

    /// Files an inquiry under this deposit, with all messages about it. Returns `false` if it was about another
    /// deposit.
    async fn match_with(
        &self,
        deposit: DepositId,
        payment: &Payment,
        inquiry: Digest,
    ) -> Result<bool, StepError> {
        let _inquiry_guard = self.inquiry_lock.lock().await;
        let topic = self.store.run(move |store| store.private.topic_of(inquiry)).await?;
        if topic != Some(GENERAL) {
            return Ok(topic == Some(deposit.0));
        }
        let mailbox = self.store.ids.payers(payment.network, &payment.address);
        let messages = self.messages_about(mailbox, None).await?;
        let number = |message: &Message| {
            let Message::Received(Received { tls_key, request, .. }) = message else { return None };
            Some(self.store.ids.inquiry(tls_key, request))
        };
        let received = messages.iter().find(|(record, _, _)| *record == inquiry);
        let Some(inquiry_number) = received.and_then(|(_, _, message)| number(message)) else {
            return Ok(false);
        };
        let about = inquiry.to_string();
        // The counterparty VASP can have repeated the inquiry.
        let is_related = |message: &Message| {
            message.about().as_ref() == Some(&about) || number(message) == Some(inquiry_number)
        };
        let related = messages.iter().filter(|(_, _, message)| is_related(message));
        let related: Vec<_> = related.map(|(record, _, _)| *record).collect();
        // First, so that after a crash the counterparty VASP can't repeat the inquiry, and clear another deposit with
        // it.
        self.note(payment.client, mailbox, Message::Matched { inquiry: inquiry_number, deposit })
            .await?;
        let purpose = Purpose::TravelRule;
        self.store
            .run(move |store| store.private.file(mailbox, purpose, &related, deposit.0))
            .await?;
        Ok(true)
    }

    /// Whether the client has proven that all source addresses are their own addresses. Has new proofs recorded.
    async fn check_source_addresses(
        &self,
        id: DepositId,
        payment: &Payment,
    ) -> Result<(bool, Next), StepError> {
        let source_addresses = &payment.outside_addresses;
        if source_addresses.is_empty() || source_addresses.len() > MAX_SOURCE_ADDRESSES {
            return Ok((false, Next::Done));
        }
        let mut are_own = true;
        for sender in source_addresses {
            let client = payment.client;
            let network = payment.network;
            let about = ScreeningSubject::Address { network, address: sender.clone(), client };
            let now = self.now();
            if self.valid_proof(&about).is_some() {
                continue;
            }
            are_own = false;
            let mailbox = self.store.ids.payee(client, network, sender);
            let messages = self.messages_about(mailbox, None).await?;
            if source_addresses.len() == 1
                && is_test_payment(&messages, payment, now)
                && !has_proven(&messages, id)
            {
                let proof =
                    Message::Proven(AddressOwnershipProof::Payment { at: now, deposit: id });
                self.note(client, mailbox, proof).await?;
                return Ok((false, Next::Continue));
            }
            if messages.iter().any(|(_, _, message)| matches!(message, Message::Proven(_))) {
                let next = self.record_proof(about, &messages).await?;
                if next == Next::Continue {
                    return Ok((false, next));
                }
            }
        }
        Ok((are_own, Next::Done))
    }
}

/// Whether the client was asked within the last hour to pay exactly this from the address.
fn is_test_payment(messages: &[StoredMessage], payment: &Payment, now: Timestamp) -> bool {
    messages.iter().any(|(_, at, message)| {
        let Message::TestPayment { asset, amount } = message else { return false };
        (*asset, *amount) == (payment.asset, payment.amount)
            && now < at.plus_seconds(TEST_PAYMENT_S)
    })
}

/// Whether this deposit has proven something already.
fn has_proven(messages: &[StoredMessage], id: DepositId) -> bool {
    messages.iter().any(|(_, _, message)| {
        matches!(message, Message::Proven(AddressOwnershipProof::Payment { deposit, .. }) if *deposit == id)
    })
}

/// The id of the transaction in a deposit's locator, without `0x`, as counterparty VASPs may write it.
fn transaction_id(transaction: &str) -> &str {
    let end = transaction.find([':', '#']).unwrap_or(transaction.len());
    transaction.get(..end).unwrap_or_default().trim_start_matches("0x")
}

/// Finds the inquiry that a deposit belongs to: one that names its transaction, or else one of the same amount.
fn origin(
    messages: &[StoredMessage],
    payment: &Payment,
    decimals: u8,
    identifiers: &Identifiers,
) -> Origin {
    let deposit_transaction = transaction_id(payment.locator.as_deref().unwrap_or_default());
    let mut by_amount = Origin::Unknown;
    for ReceivedInquiry { record, tls_key, inquiry, .. } in inquiries(messages) {
        let about = record.to_string();
        let is_approved = sent_messages(messages, &about)
            .any(|(_, message)| matches!(message, TrpMessage::Approved { .. }));
        if !is_approved {
            continue;
        }
        let is_same = is_asset(&inquiry.asset, payment.asset, identifiers)
            && is_amount(&inquiry.amount, payment.amount, decimals);
        // A payment can be replaced, so the last transaction counts.
        let transactions = messages_from(messages, tls_key, &about).filter_map(|(_, message)| {
            if let TrpMessage::Paid(transaction) = message { Some(transaction) } else { None }
        });
        match transactions.last() {
            Some(transaction)
                if transaction_id(&transaction).eq_ignore_ascii_case(deposit_transaction) =>
            {
                return if is_same { Origin::Reported(record) } else { Origin::Mismatch(record) };
            }
            None if is_same && by_amount == Origin::Unknown => by_amount = Origin::Reported(record),
            // The inquiry is about another payment.
            Some(_) | None => {}
        }
    }
    by_amount
}
