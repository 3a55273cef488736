//! Requests and approves the withdrawals of a soak test. A request that gets no response is retried
//! until the time limit, with the same idempotency key so that no withdrawal is made twice. If
//! there are several servers, each retry goes to the next one.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use reqwest::RequestBuilder;
use serde_json::{Value, json};
use strongroom_api_types::objects::{Approval, Transaction};
use strongroom_api_types::responses::{ApprovalMessage, BulkApprovalMessage};
use strongroom_domain::ErrorCode;
use tokio::time::{Instant, sleep};

use super::setup::SoakWallet;
use crate::withdrawals::UserCredentials;
use strongroom_sandbox::deployment::{Staff, parse};
use strongroom_sandbox::journey::new_idempotency_key;

/// How long the client waits for a response before it retries.
const RESPONSE: Duration = Duration::from_secs(5);
/// The pause before a retry.
const PAUSE: Duration = Duration::from_millis(200);

/// Why a withdrawal could not be requested or approved.
#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error("{status}: {body}")]
    Status { status: u16, body: Value },
    #[error(transparent)]
    Transport(reqwest::Error),
    #[error("still failing at the time limit: {0}")]
    TimedOut(Box<Self>),
    #[error("no bulk approval included the proposal before the time limit")]
    NeverListed,
}

impl RequestError {
    fn has_code(&self, code: ErrorCode) -> bool {
        matches!(self, Self::Status { body, .. } if body["code"] == code.id())
    }
}

/// The client's view of a withdrawal.
#[derive(Clone, Debug)]
pub(super) struct SoakWithdrawal {
    /// The index of the wallet.
    pub(super) wallet: usize,
    pub(super) amount: u128,
    /// When it was first requested, in microseconds since 1970.
    pub(super) since: u64,
    /// The transfer's ID, once the server has acknowledged the request.
    pub(super) transfer: Option<String>,
    /// Whether the server acknowledged both approvals.
    pub(super) approved: bool,
    /// The server's refusal, or the last error if there was no response in time.
    pub(super) refused: Option<String>,
    /// How many times a request for this withdrawal was retried.
    pub(super) repeated: u32,
    /// The index of the server that gets its next request.
    server: usize,
}

/// A write that a server has acknowledged.
#[derive(Clone, Debug)]
pub(super) struct Acknowledgment {
    /// The request's idempotency key.
    pub(super) key: String,
    /// The index of the server.
    pub(super) server: usize,
    /// When the successful attempt began.
    pub(super) sent: Instant,
    pub(super) received: Instant,
    /// Whether no earlier attempt can have reached a server. If so, this server wrote the entry.
    pub(super) is_first_delivery: bool,
}

/// Sends the requests and approvals of all users.
pub(super) struct Payer {
    http: reqwest::Client,
    urls: Vec<String>,
    initiator: UserCredentials,
    approvers: Vec<UserCredentials>,
    wallets: Vec<SoakWallet>,
    /// The time after which requests are no longer retried.
    until: Instant,
    acknowledgments: Mutex<Vec<Acknowledgment>>,
}

pub(super) fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    u64::try_from(since.as_micros()).expect("before the year 500000")
}

/// Returns whether the server's view of a proposal has this user's approval.
fn has_approved(shown: &Value, approver: &UserCredentials) -> bool {
    parse::<Approval>(shown).votes.iter().any(|vote| vote.approver_id.to_string() == approver.id)
}

impl Payer {
    /// Must be called inside a Tokio runtime.
    pub(super) fn new(
        staff: &Staff,
        urls: Vec<String>,
        wallets: &[SoakWallet],
        timeout: Duration,
    ) -> Self {
        let callers = staff.institution.approvers.iter().take(2).map(UserCredentials::new);
        let http = reqwest::Client::builder().no_proxy().timeout(RESPONSE).build();
        Self {
            http: http.expect("a client"),
            urls,
            initiator: UserCredentials::new(&staff.institution.initiator),
            approvers: callers.collect(),
            wallets: wallets.to_vec(),
            until: Instant::now() + timeout,
            acknowledgments: Mutex::default(),
        }
    }

    /// Returns the writes that were acknowledged so far.
    pub(super) fn acknowledgments(&self) -> MutexGuard<'_, Vec<Acknowledgment>> {
        self.acknowledgments.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Requests a withdrawal and sends both approvals.
    pub(super) async fn pay(&self, wallet: usize, number: usize) -> SoakWithdrawal {
        let amount = SoakWallet::amount(number);
        let mut withdrawal = SoakWithdrawal {
            wallet,
            amount,
            since: now(),
            transfer: None,
            approved: false,
            refused: None,
            repeated: 0,
            server: number % self.urls.len(),
        };
        match self.request_and_approve(&mut withdrawal, number).await {
            Ok(()) => withdrawal.approved = true,
            Err(error) => withdrawal.refused = Some(error.to_string()),
        }
        withdrawal
    }

    async fn request_and_approve(
        &self,
        withdrawal: &mut SoakWithdrawal,
        number: usize,
    ) -> Result<(), RequestError> {
        let body = self.wallets[withdrawal.wallet].request(withdrawal.amount);
        let response = self.post("/transactions", &body, &self.initiator, withdrawal).await?;
        let Transaction { id, approval_id, auto_sign, .. } = parse(&response);
        withdrawal.transfer = Some(id.to_string());
        let proposal = approval_id.expect("an approval request").to_string();
        let path = format!("/approvals/{proposal}");
        for (place, approver) in self.approvers.iter().enumerate() {
            // The first approver uses a bulk approval for every second withdrawal, and the other
            // one for every third.
            if number.is_multiple_of(place + 2) {
                self.approve_waiting(&proposal, approver, withdrawal).await?;
                continue;
            }
            let key = approver.key.as_ref().expect("an approver");
            let shown = self.get(&format!("{path}/message"), approver, withdrawal).await?;
            // Another withdrawal's bulk approval may have included this proposal, which may even be
            // paid by now. The votes are read after the message, so that they include the one that
            // closed it.
            if has_approved(&self.get(&path, approver, withdrawal).await?, approver) {
                continue;
            }
            let body = json!({
                "vote": "approve",
                "key": key.public_key().to_string(),
                "signature": key.sign(&parse::<ApprovalMessage>(&shown).message.expect("an open request")).to_string(),
            });
            if let Err(refusal) = self.post(&path, &body, approver, withdrawal).await
                && !has_approved(&self.get(&path, approver, withdrawal).await?, approver)
            {
                return Err(refusal);
            }
        }
        if !auto_sign {
            let path = format!("/transactions/{id}/sign");
            self.post(&path, &json!({}), &self.initiator, withdrawal).await?;
        }
        Ok(())
    }

    /// Bulk-approves everything that awaits this approver, until that has included `proposal`.
    async fn approve_waiting(
        &self,
        proposal: &str,
        approver: &UserCredentials,
        withdrawal: &mut SoakWithdrawal,
    ) -> Result<(), RequestError> {
        let path = "/approvals/bulk";
        let key = approver.key.as_ref().expect("an approver");
        let own = format!("/approvals/{proposal}");
        while !has_approved(&self.get(&own, approver, withdrawal).await?, approver) {
            if Instant::now() >= self.until {
                return Err(RequestError::NeverListed);
            }
            let shown: BulkApprovalMessage = parse(&self.get(path, approver, withdrawal).await?);
            let Some(approval_message) = &shown.approval_message else {
                sleep(PAUSE).await;
                continue;
            };
            let body = json!({
                "proposals": shown.proposals,
                "key": key.public_key().to_string(),
                "signature": key.sign(approval_message).to_string(),
            });
            // If one of the proposals was paid meanwhile, the bulk approval is refused, and the
            // next one omits it.
            if let Err(refusal) = self.post(path, &body, approver, withdrawal).await
                && !refusal.has_code(ErrorCode::ProposalNotOpen)
            {
                return Err(refusal);
            }
        }
        Ok(())
    }

    async fn get(
        &self,
        path: &str,
        caller: &UserCredentials,
        withdrawal: &mut SoakWithdrawal,
    ) -> Result<Value, RequestError> {
        self.send_with_retries(path, None, caller, withdrawal).await
    }

    async fn post(
        &self,
        path: &str,
        body: &Value,
        caller: &UserCredentials,
        withdrawal: &mut SoakWithdrawal,
    ) -> Result<Value, RequestError> {
        self.send_with_retries(path, Some((&new_idempotency_key(), body)), caller, withdrawal).await
    }

    /// Retries a request until the response is final. Returns the server's refusal as an error.
    /// `write` has the idempotency key and the body of a POST request.
    async fn send_with_retries(
        &self,
        path: &str,
        write: Option<(&str, &Value)>,
        caller: &UserCredentials,
        withdrawal: &mut SoakWithdrawal,
    ) -> Result<Value, RequestError> {
        let mut is_first_delivery = true;
        loop {
            let (server, sent) = (withdrawal.server, Instant::now());
            let url = format!("{}/api/v1{path}", self.urls[server]);
            let request = match write {
                Some((key, body)) => self.http.post(url).header("Idempotency-Key", key).json(body),
                None => self.http.get(url),
            };
            let last_error = match self.once(request, caller).await {
                Ok((200..300, body)) => {
                    self.acknowledgments().extend(write.map(|(key, _)| Acknowledgment {
                        key: key.to_owned(),
                        server,
                        sent,
                        received: Instant::now(),
                        is_first_delivery,
                    }));
                    return Ok(body);
                }
                // Retryable: the server is unavailable, or its projections don't have the transfer
                // yet.
                Ok((status @ (404 | 409 | 429 | 500..), body)) => {
                    RequestError::Status { status, body }
                }
                Ok((status, body)) => return Err(RequestError::Status { status, body }),
                Err(error) => RequestError::Transport(error),
            };
            if Instant::now() >= self.until {
                return Err(RequestError::TimedOut(Box::new(last_error)));
            }
            is_first_delivery &=
                matches!(&last_error, RequestError::Transport(error) if error.is_connect());
            withdrawal.server = (server + 1) % self.urls.len();
            withdrawal.repeated += 1;
            sleep(PAUSE).await;
        }
    }

    async fn once(
        &self,
        request: RequestBuilder,
        caller: &UserCredentials,
    ) -> Result<(u16, Value), reqwest::Error> {
        let response = request.bearer_auth(&caller.token).send().await?;
        let status = response.status().as_u16();
        // A server that exits can cut a response short, which must count as no response.
        Ok((status, serde_json::from_slice(&response.bytes().await?).unwrap_or(Value::Null)))
    }
}
