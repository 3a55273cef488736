//! Submits the compliance server's screening results and other decisions to the custody server's
//! log.
//!
//! Compliance officers review a random sample of the payments that pass every check. A payment that
//! is stopped because of a case is indistinguishable from a sampled one
//! ([`CustodyClient::review`]).
//!
//! Each submission is built with an empty signature from `unsigned()`, rendered as text, and then
//! signed with the key of this server's service account.

use crate::{
    payment::is_open,
    reasons,
    reviews::{Reviews, first_open},
    travel::Ids,
};
use futures::future::BoxFuture;
use serde_json::json;
use std::{ops::Deref, path::Path, sync::Arc};
use strongroom_api_types::requests::{ReadList, RecordErasure, RecordScreening, SetClientStatus};
use strongroom_domain::{
    ClientId, Digest, ScreeningStatus, Timestamp, approval_message,
    clients::{self, ClientStatus, ClientStatusSet},
    data_subjects, newest_result,
    sanctions_lists::ListRead,
    screening::{
        Party, ScreeningAuthor, ScreeningCheck, ScreeningResult, ScreeningSubject, ScreeningVerdict,
    },
    screening_status,
};
use strongroom_observer::CustodyConnection;
use strongroom_replay::LogFinding;
use strongroom_worker::{Log, StepError, Wake};

/// How long a screening result is valid, in seconds. Jobs renew it if a transfer is signed later.
pub(crate) const RESULT_VALIDITY_S: u64 = 86_400;

/// A [`CustodyConnection`] that can also record compliance decisions. Clones share it.
#[derive(Clone)]
pub struct CustodyClient {
    connection: CustodyConnection,
    reviews: Arc<Reviews>,
}

impl CustodyClient {
    /// Wraps `connection`, and opens the pending reviews in the `data` directory. Fails if their
    /// files can't be read or created.
    pub fn open(connection: CustodyConnection, data: &Path) -> Result<Self, LogFinding> {
        let ids = Ids::open(data).map_err(LogFinding::unreadable)?;
        Ok(Self { connection, reviews: Arc::new(Reviews::new(data, ids)) })
    }

    /// Returns the verdict to record for a check. A clear verdict becomes a wait for human review
    /// if the payment is sampled or stopped by a case.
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

    /// Stops a transfer or deposit for review by compliance officers, as if it had been sampled.
    ///
    /// Fails if the transfer is already signed or closed, or if no check remains for officers to
    /// review.
    pub async fn review(&self, about: ScreeningSubject) -> Result<(), StepError> {
        if let ScreeningSubject::Transfer(id) = &about
            && !self.read(|state| state.transfers.get(id).is_some_and(is_open))
        {
            return Err(StepError::Failed(reasons::review_too_late()));
        }
        let Some(check) = self.read(|state| first_open(state, &about)) else {
            return Err(StepError::Failed(reasons::no_check_to_review()));
        };
        // From now on, `apply_reviews` sends this check to officers instead of clearing it.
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
            // The check's own job will record the result.
            return Ok(());
        }
        // Supersede the earlier clear result. `apply_reviews` turns this one into a wait for
        // officers.
        self.record_verdict(
            about,
            check,
            ScreeningVerdict::Clear,
            record,
            now.plus_seconds(RESULT_VALIDITY_S),
        )
        .await
    }

    /// Signs a check's result and submits it to the log. The result is valid until `until`, and
    /// `record` is the commitment to the evidence.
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

    /// Signs an unsigned result and submits it to the log.
    pub(crate) async fn record_result(&self, mut result: ScreeningResult) -> Result<(), StepError> {
        let (log, _) = self.unsigned()?;
        let text = self.read(|state| approval_message::screening(state, log, &result));
        if let ScreeningAuthor::Server { signed, .. } = &mut result.author {
            *signed = self.sign(signed, &text);
        }
        self.record("/api/v1/screenings", &json!(RecordScreening { result })).await
    }

    /// Signs an unsigned sanctions list update and submits it to the log.
    pub(crate) async fn read_list(&self, read: ListRead) -> Result<(), StepError> {
        let (log, _) = self.unsigned()?;
        let signed = self.sign(&read.signed, &approval_message::list_read(log, &read));
        let read = ListRead { signed, ..read };
        self.record("/api/v1/lists", &json!(ReadList { read })).await
    }

    /// Signs an unsigned personal data command, such as an erasure, and submits it to the log.
    pub(crate) async fn record_subject(
        &self,
        done: data_subjects::Command,
    ) -> Result<(), StepError> {
        let (log, _) = self.unsigned()?;
        let signed = self.sign(done.signed(), &approval_message::personal_data(log, &done));
        self.record("/api/v1/erasures", &json!(RecordErasure { done: done.with(signed) })).await
    }

    /// Admits a new client to the lowest class. The policy must allow this server to do so.
    pub(crate) async fn admit(
        &self,
        client: ClientId,
        status: ClientStatus,
    ) -> Result<(), StepError> {
        let (log, unsigned) = self.unsigned()?;
        let author = clients::ClientStatusAuthor::Server(unsigned.clone());
        let set = ClientStatusSet { client, status, record: None, author };
        let signed = self.sign(&unsigned, &approval_message::client_status(log, &set));
        let body = SetClientStatus {
            client,
            status: set.status,
            record: set.record,
            signed: Some(signed),
        };
        self.record("/api/v1/client-statuses", &json!(body)).await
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
