//! The Travel Rule for deposits. Each deposit needs a message from the originating VASP, or must
//! come from the client's own address.
//!
//! That message is an *inquiry*, which the VASP sends before it pays. A deposit is matched with an
//! earlier inquiry by txid, or else by amount. The inquiry is then filed under the deposit, and
//! can't clear another one.
//!
//! The messages about one address are stored together in its *mailbox*, and each is identified by
//! its hash, or *commitment*.

use super::{
    Message, Received, StoredMessage, TravelRuleService,
    inbox::{ReceivedInquiry, inquiries},
    transfers::{messages_from, sent_messages},
    trp::{TrpMessage, is_amount, is_asset},
};
use crate::{payment::Payment, private::GENERAL};
use strongroom_domain::{
    DepositId, Digest, Timestamp,
    counterparties::TrpAmountUnit,
    data_subjects::Purpose,
    deposit::Deposit,
    screening::{AddressOwnershipProof, Party, ScreeningCheck, ScreeningSubject, ScreeningVerdict},
};
use strongroom_worker::{Next, StepError};

/// How long a client has to make a test payment, in seconds.
const TEST_PAYMENT_S: u64 = 3_600;
/// A deposit from more addresses than this can't be proven to be the client's own, and needs human
/// review.
const MAX_SOURCE_ADDRESSES: usize = 16;

/// A deposit's originator, according to inquiries and ownership proofs. Each digest is an inquiry's
/// commitment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Origin {
    /// A VASP has reported the originator.
    Reported(Digest),
    /// A VASP has reported the originator, but with a different amount or asset.
    Mismatch(Digest),
    /// All source addresses are the client's own.
    Own,
    Unknown,
}

impl TravelRuleService {
    /// Returns an uncredited deposit and its asset's decimals.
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

    /// Performs the next Travel Rule step for a deposit.
    pub(super) async fn deposit(&self, id: DepositId) -> Result<Next, StepError> {
        let Some((payment, decimals)) = self.incoming(id) else { return Ok(Next::Done) };
        // Do this even if the policy requires no check of this deposit, because it may be the test
        // payment that proves ownership of its source address.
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
        let reported =
            origin(&messages, &payment, |ReceivedInquiry { record, inquiry, .. }| {
                amount_unit(&messages, record).is_some_and(|unit| {
                    is_asset(&inquiry.asset, payment.asset, &self.identifiers)
                        && is_amount(&inquiry.amount, payment.amount, decimals, unit)
                })
            });
        let origin = if reported == Origin::Unknown && is_own { Origin::Own } else { reported };
        let mut next = Next::Done;
        for check in checks {
            let (verdict, record) = match (origin, &check) {
                (Origin::Reported(inquiry), _) => {
                    if !self.match_with(id, &payment, inquiry).await? {
                        // The inquiry was matched with another deposit in the meantime.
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

    /// Returns the verdict for an unknown originator: wait for the client to declare it and, once
    /// that is overdue, for human review.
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

    /// Files an inquiry and all related messages under this deposit. Returns `false` if it already
    /// belongs to another deposit.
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
        // The counterparty VASP may have repeated the inquiry.
        let is_related = |message: &Message| {
            message.about().as_ref() == Some(&about) || number(message) == Some(inquiry_number)
        };
        let related = messages.iter().filter(|(_, _, message)| is_related(message));
        let related: Vec<_> = related.map(|(record, _, _)| *record).collect();
        // Record the match first, so that after a crash the counterparty VASP can't repeat the
        // inquiry to clear another deposit.
        self.note(payment.client, mailbox, Message::Matched { inquiry: inquiry_number, deposit })
            .await?;
        let purpose = Purpose::TravelRule;
        self.store
            .run(move |store| store.private.file(mailbox, purpose, &related, deposit.0))
            .await?;
        Ok(true)
    }

    /// Returns whether the client has proven ownership of all source addresses, and submits any new
    /// proofs to the log.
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

/// Returns `true` if the payment matches a test payment that was requested within the last hour.
fn is_test_payment(messages: &[StoredMessage], payment: &Payment, now: Timestamp) -> bool {
    messages.iter().any(|(_, at, message)| {
        let Message::TestPayment { asset, amount } = message else { return false };
        (*asset, *amount) == (payment.asset, payment.amount)
            && now < at.plus_seconds(TEST_PAYMENT_S)
    })
}

/// Returns `true` if this deposit has already been used as an ownership proof.
fn has_proven(messages: &[StoredMessage], id: DepositId) -> bool {
    messages.iter().any(|(_, _, message)| {
        matches!(message, Message::Proven(AddressOwnershipProof::Payment { deposit, .. }) if *deposit == id)
    })
}

/// Extracts the txid from a locator. Strips `0x`, which counterparty VASPs may or may not include.
fn transaction_id(transaction: &str) -> &str {
    let end = transaction.find([':', '#']).unwrap_or(transaction.len());
    transaction.get(..end).unwrap_or_default().trim_start_matches("0x")
}

/// Returns the unit in which an inquiry was read when we responded to it.
fn amount_unit(messages: &[StoredMessage], inquiry: &Digest) -> Option<TrpAmountUnit> {
    messages.iter().find_map(|(_, _, message)| {
        let Message::Sent { about, amounts, .. } = message else { return None };
        amounts.filter(|_| *about == inquiry.to_string())
    })
}

/// Finds the deposit's inquiry: one that names its txid, or else one with the same amount.
fn origin(
    messages: &[StoredMessage],
    payment: &Payment,
    has_same_amount: impl Fn(&ReceivedInquiry) -> bool,
) -> Origin {
    let deposit_transaction = transaction_id(payment.locator.as_deref().unwrap_or_default());
    let mut by_amount = Origin::Unknown;
    for inquiry in inquiries(messages) {
        let ReceivedInquiry { record, tls_key, .. } = inquiry;
        let about = record.to_string();
        let is_approved = sent_messages(messages, &about)
            .any(|(_, message)| matches!(message, TrpMessage::Approved { .. }));
        if !is_approved {
            continue;
        }
        let is_same = has_same_amount(&inquiry);
        // A transaction can be replaced, so the last reported txid counts.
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
