//! The screening results and other decisions that the compliance server records in the log.
//!
//! Compliance officers decide about a sample of payments in which no check has found anything. If they stop a payment
//! because of a case, it looks like one of those ([`CustodyClient::review`]).

use crate::{
    payment::is_open,
    reasons,
    reviews::{Reviews, first_open},
    travel::Ids,
};
use futures::future::BoxFuture;
use serde_json::json;
use std::{ops::Deref, path::Path, sync::Arc};
use strongroom_domain::{
    ClientId, Digest, ScreeningStatus, Timestamp, approval_message,
    clients::{self, ClientStatus, ClientStatusSet},
    lists::ListRead,
    newest_result,
    screening::{
        Party, ScreeningAuthor, ScreeningCheck, ScreeningResult, ScreeningSubject, ScreeningVerdict,
    },
    screening_status, subjects,
};
use strongroom_observer::CustodyConnection;
use strongroom_replay::LogFinding;
use strongroom_worker::{Log, StepError, Wake};

/// How long a result counts, in seconds. Jobs give it again before a transfer is signed later.
pub(crate) const RESULT_VALIDITY_S: u64 = 86_400;

/// A [`CustodyConnection`] that can also record compliance decisions. Clones share it.
#[derive(Clone)]
pub struct CustodyClient {
    connection: CustodyConnection,
    reviews: Arc<Reviews>,
}

impl CustodyClient {
    /// Opens the pending reviews in the data directory. Fails if their files can't be read or created.
    pub fn open(connection: CustodyConnection, data: &Path) -> Result<Self, LogFinding> {
        let ids = Ids::open(data).map_err(LogFinding::unreadable)?;
        Ok(Self { connection, reviews: Arc::new(Reviews::new(data, ids)) })
    }

    /// Returns the result that this server may give after a check: it waits for humans if the payment is in the sample
    /// for officers, or a case stops it.
    pub(crate) fn apply_reviews(
        &self,
        about: &ScreeningSubject,
        check: &ScreeningCheck,
        verdict: ScreeningVerdict,
    ) -> Result<ScreeningVerdict, StepError> {
        if verdict != ScreeningVerdict::Clear {
            return Ok(verdict);
        }
        let is_reviewed = self.reviews.is_added_or_sampled(&self.log(), about, check)?;
        Ok(if is_reviewed { ScreeningVerdict::Waiting(Party::Human) } else { verdict })
    }

    /// Lets compliance officers decide about a transfer or deposit, as if it was one of the sample.
    pub async fn review(&self, about: ScreeningSubject) -> Result<(), StepError> {
        if let ScreeningSubject::Transfer(id) = &about
            && !self.read(|state| state.transfers.get(id).is_some_and(is_open))
        {
            return Err(StepError::Failed(reasons::review_too_late()));
        }
        let Some(check) = self.read(|state| first_open(state, &about)) else {
            return Err(StepError::Failed(reasons::no_check_to_review()));
        };
        // From now on, `apply_reviews` lets the check wait for officers instead of clearing the payment.
        self.reviews.add(&about, &check)?;
        let now = self.now();
        let (is_clear, record) = self.read(|state| {
            let is_clear = match screening_status(state, &about, now) {
                Ok(ScreeningStatus::Clear) => true,
                Ok(ScreeningStatus::Waits(waits)) => !waits.contains_key(&check),
                Ok(ScreeningStatus::Refused(_)) | Err(_) => false,
            };
            let newest = newest_result(state, &about, &check);
            (is_clear, newest.and_then(|newest| newest.record))
        });
        if !is_clear {
            // The check itself will respond.
            return Ok(());
        }
        // It was cleared before, so this result replaces the old one. `apply_reviews` makes it wait for officers.
        self.record_verdict(
            about,
            check,
            ScreeningVerdict::Clear,
            record,
            now.plus_seconds(RESULT_VALIDITY_S),
        )
        .await
    }

    /// Signs a result to a check, and has it recorded. The result counts until `until`. `record` commits to the
    /// evidence.
    pub async fn record_verdict(
        &self,
        about: ScreeningSubject,
        check: ScreeningCheck,
        verdict: ScreeningVerdict,
        record: Option<Digest>,
        until: Timestamp,
    ) -> Result<(), StepError> {
        let verdict = self.apply_reviews(&about, &check, verdict)?;
        let author = ScreeningAuthor::Server { until, signed: self.unsigned()?.1 };
        self.record_result(ScreeningResult { about, check, verdict, record, proof: None, author })
            .await
    }

    /// Signs a result whose author lacks the signature, and has it recorded.
    pub(crate) async fn record_result(&self, mut result: ScreeningResult) -> Result<(), StepError> {
        let (log, _) = self.unsigned()?;
        let text = self.read(|state| approval_message::screening(state, log, &result));
        if let ScreeningAuthor::Server { signed, .. } = &mut result.author {
            *signed = self.sign(signed, &text);
        }
        self.record("/api/v1/screenings", &json!({ "result": result })).await
    }

    /// Signs what was read of a list, and has it recorded. `read` is without a signature.
    pub(crate) async fn read_list(&self, read: ListRead) -> Result<(), StepError> {
        let (log, _) = self.unsigned()?;
        let signed = self.sign(&read.signed, &approval_message::list_read(log, &read));
        self.record("/api/v1/lists", &json!({ "read": ListRead { signed, ..read } })).await
    }

    /// Signs what was done with personal data, and has it recorded. `done` is without a signature.
    pub(crate) async fn record_subject(&self, done: subjects::Command) -> Result<(), StepError> {
        let (log, _) = self.unsigned()?;
        let signed = self.sign(done.signed(), &approval_message::personal_data(log, &done));
        self.record("/api/v1/erasures", &json!({ "done": done.with(signed) })).await
    }

    /// Gives a new client the lowest class. The policy must let this server do so.
    pub(crate) async fn admit(
        &self,
        client: ClientId,
        status: ClientStatus,
    ) -> Result<(), StepError> {
        let (log, unsigned) = self.unsigned()?;
        let author = clients::ClientStatusAuthor::Server(unsigned.clone());
        let set = ClientStatusSet { client, status, record: None, author };
        let signed = self.sign(&unsigned, &approval_message::client_status(log, &set));
        let body = json!({ "client": client, "status": set.status, "signed": signed });
        self.record("/api/v1/client-statuses", &body).await
    }
}

impl Deref for CustodyClient {
    type Target = CustodyConnection;

    fn deref(&self) -> &CustodyConnection {
        &self.connection
    }
}

impl Log for CustodyClient {
    fn now(&self) -> Timestamp {
        self.connection.now()
    }

    fn durable(&self) -> BoxFuture<'_, ()> {
        self.connection.durable()
    }

    fn follow(&self, wake: Wake) -> BoxFuture<'static, String> {
        self.connection.follow(wake)
    }
}
