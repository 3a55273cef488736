//! `strongroom approval auto`: the auto-approver. It approves a withdrawal or book transfer only
//! if the log entry that opened the proposal matches an order in the institution's accounting
//! system.
//!
//! The auto-approver needs no copy of the log. The approval message that it signs names the
//! proposal and the hash of that entry, and signers accept a signature only over the message that
//! they derive from their own log. If the server presents a different entry, the signature is
//! worthless. No other data from the server affects the decision.
//!
//! Proposals that appear together share their requests: their entries are read as one page, and
//! their approvals are signed in bulk. If either fails for a proposal, for whatever reason, it is
//! handled individually, so one bad proposal never blocks the others.

use std::{collections::BTreeMap, iter, path::PathBuf, pin::pin, rc::Rc, time::Duration};

use anyhow::{Context as _, Result, anyhow, ensure};
use backon::{BackoffBuilder as _, ExponentialBuilder};
use clap::Args;
use futures::{
    FutureExt as _, StreamExt as _,
    future::{AbortHandle, LocalBoxFuture, Shared, abortable},
    stream::FuturesUnordered,
};
use serde::{Deserialize as _, de::IgnoredAny};
use serde_json::Value;
use strongroom_api_types::{
    ApprovalState, CreateBookTransfer, LoggedWithdrawal, OrderMatch, RequestTransaction,
    field_name,
    objects::Approval,
    queries::{self, LogEntriesQuery},
    responses::{AUTO_APPROVER_AGENT, ListPage, LogEntryPage, Me},
};
use strongroom_domain::{
    Date, Event, Intent, MAX_BULK_APPROVALS, ProposalId, RecordedEntry, Stream, Timestamp, UserId,
    approval_message::Vote,
    policy::Label,
    proposal::{ProposalEvent, Subject},
    signed_order::MAX_ORDER_AGE_DAYS,
};
use strongroom_eventlog::{EntryRef, Head, Payload, export::RawEntry, leaf_hash};
use strongroom_http::{direct_client, read_body};
use strongroom_secrets::{SecretText, confidential_url, outlive_terminal, read_secret_text};
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    time::sleep,
};

use crate::{
    CheckedApprovalMessage, CheckedBulkApproval, OpenApprovalKey, ServerClient, UserConfigFile,
    connection::{cursor_after, next_cursor},
    session::{filter, with_query},
};

/// The delay between polls for new proposals.
const POLL_PAUSE: Duration = Duration::from_millis(250);
/// After this many polls without a proposal, the auto-approver waits for an event instead. Events
/// arrive later than a poll would show them if the log is busy.
const POLLS_UNTIL_IDLE: u32 = 20;
/// The longest wait for an event, in seconds.
const IDLE_WAIT_S: u32 = 15;
/// How long an approval waits for others to join it in a bulk approval.
const GATHER_PAUSE: Duration = Duration::from_millis(20);
/// The backoff between attempts to vote on a proposal.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_secs(1))
    .with_max_delay(Duration::from_mins(1))
    .without_max_times();
/// The timeout for a request to the accounting system.
const ORDER_TIMEOUT: Duration = Duration::from_secs(10);
/// Matches the server's body limit for a book transfer, the largest kind of order.
const MAX_ORDER_BYTES: usize = 256 * 1024;
/// The most proposals that the auto-approver tracks at once.
const MAX_WAITING: usize = 100_000;
const MAX_PARALLEL_ATTEMPTS: usize = 32;
/// The most entries in a page that several proposals share. It also has the entries between theirs.
const SHARED_PAGE_ENTRIES: u64 = 64;

/// The proposals that await a vote, each with the position at which the server says it was opened.
type WaitingProposals = BTreeMap<ProposalId, u64>;
/// A request for a page of entries, by position. The page is empty if the request fails.
type SharedPage<'a> = Shared<LocalBoxFuture<'a, Rc<BTreeMap<u64, RawEntry>>>>;

/// The arguments of `strongroom approval auto`.
#[derive(Args)]
pub struct AutoApproverArguments {
    /// The base URL at which your accounting system serves each order by its external ID. Must be
    /// https://, or http:// on this host.
    #[arg(long, value_name = "URL")]
    pub orders_url: String,
    /// A file with the bearer token that your accounting system requires for those requests. Only
    /// its owner may be able to read it.
    #[arg(long, value_name = "FILE")]
    pub orders_token_file: Option<PathBuf>,
}

impl AutoApproverArguments {
    /// Runs the auto-approver until the process ends. It is stateless: after a restart, it learns from
    /// the server which proposals still need its vote.
    ///
    /// A proposal that differs from its order is rejected. One whose order can't be fetched is retried
    /// with backoff.
    pub async fn run(&self, config: &UserConfigFile) -> Result<()> {
        outlive_terminal().context("can't ignore SIGHUP")?;
        let token = self.orders_token_file.as_deref().map(read_secret_text).transpose()?;
        let accounting = AccountingSystem::at(&self.orders_url, token)?;
        let config = config.read()?;
        let server = config.connect()?.into_service(AUTO_APPROVER_AGENT);
        let key = config.approval_key()?;
        let own_id = server.get::<Me>("/me").await?.user;
        let (ready, ready_approvals) = mpsc::channel(MAX_BULK_APPROVALS);
        let auto_approver = AutoApprover {
            ready,
            server,
            key,
            own_id,
            accounting,
            first_attempts: Semaphore::new(MAX_PARALLEL_ATTEMPTS),
            retries: Semaphore::new(MAX_PARALLEL_ATTEMPTS),
        };
        tokio::select! {
            ended = auto_approver.run() => ended,
            ended = auto_approver.sign_ready(ready_approvals) => ended,
        }
    }
}

/// A proposal that matches its order.
struct ReadyApproval {
    proposal: ProposalId,
    /// The entry that was compared with the order.
    opened_at: Head,
    /// Notified once the server has recorded the approval, and dropped otherwise.
    recorded: oneshot::Sender<()>,
}

struct AutoApprover {
    server: ServerClient,
    key: OpenApprovalKey,
    own_id: UserId,
    accounting: AccountingSystem,
    first_attempts: Semaphore,
    /// Retries have their own permits, so that proposals without an order don't delay new ones.
    retries: Semaphore,
    ready: mpsc::Sender<ReadyApproval>,
}

impl AutoApprover {
    async fn run(&self) -> Result<()> {
        // The proposals being voted on, plus those whose vote the projections don't show yet.
        let mut taken = BTreeMap::<ProposalId, AbortHandle>::new();
        let mut voting = FuturesUnordered::new();
        let mut empty_polls = 0_u32;
        let mut listing = pin!(self.next_waiting(false));
        let mut last_error = String::new();
        loop {
            let listed = tokio::select! {
                listed = &mut listing => listed,
                Some(_) = voting.next() => continue,
            };
            let is_empty = listed.as_ref().is_ok_and(WaitingProposals::is_empty);
            empty_polls = if is_empty { empty_polls.saturating_add(1) } else { 0 };
            listing.set(self.next_waiting(empty_polls >= POLLS_UNTIL_IDLE));
            let mut waiting = match listed {
                Ok(waiting) => waiting,
                Err(error) => {
                    if remember_error(&error, &mut last_error) {
                        tracing::warn!(%error, "can't read the open proposals");
                    }
                    continue;
                }
            };
            last_error.clear();
            taken.retain(|proposal, attempts| {
                let still_waits = waiting.remove(proposal).is_some();
                if !still_waits {
                    attempts.abort();
                }
                still_waits
            });
            for (proposal, position, page) in self.with_shared_pages(waiting) {
                let (attempts, handle) =
                    abortable(self.retry_until_voted(proposal, position, page));
                voting.push(attempts);
                taken.insert(proposal, handle);
            }
        }
    }

    /// Pairs each proposal with a page that has its entry. A page is requested when it is first awaited.
    fn with_shared_pages(
        &self,
        proposals: WaitingProposals,
    ) -> Vec<(ProposalId, u64, SharedPage<'_>)> {
        let mut proposals: Vec<_> = proposals.into_iter().collect();
        proposals.sort_by_key(|(_, position)| *position);
        let groups = proposals.chunk_by(|(_, left), (_, right)| {
            left / SHARED_PAGE_ENTRIES == right / SHARED_PAGE_ENTRIES
        });
        let mut paired = Vec::new();
        for group in groups {
            let (Some(&(_, first)), Some(&(_, last))) = (group.first(), group.last()) else {
                continue;
            };
            // On an error, each proposal requests its own entry, and reports if that fails too.
            let entries = self.entries(first, last).map(|page| Rc::new(page.unwrap_or_default()));
            let page = entries.boxed_local().shared();
            paired.extend(
                group.iter().map(|&(proposal, position)| (proposal, position, page.clone())),
            );
        }
        paired
    }

    /// Sleeps for the poll interval, and if `is_idle` until an approval request changes. Then returns
    /// the proposals that await this auto-approver's vote.
    async fn next_waiting(&self, is_idle: bool) -> Result<WaitingProposals> {
        sleep(POLL_PAUSE).await;
        if is_idle && let Err(error) = self.await_change().await {
            tracing::debug!(%error, "can't wait for events: polling instead");
        }
        self.list_waiting().await
    }

    /// Waits up to [`IDLE_WAIT_S`] for an approval request to change, unless one already awaits a vote.
    async fn await_change(&self) -> Result<()> {
        let events = "/events?type=approval.updated&limit=1";
        // Read the cursor before the list, so that a new proposal is either in the list or after
        // the cursor.
        let newest: ListPage<IgnoredAny> = self.server.get(&format!("{events}&order=desc")).await?;
        let cursor = cursor_after(&newest).filter(|_| !newest.data.is_empty());
        let cursor = cursor.context("the server has no events")?;
        if self.list_waiting().await?.is_empty() {
            let next = format!("{events}&wait={IDLE_WAIT_S}&cursor={cursor}");
            self.server.get::<IgnoredAny>(&next).await?;
        }
        Ok(())
    }

    /// Returns the transfers and book transfers awaiting this auto-approver's vote.
    async fn list_waiting(&self) -> Result<WaitingProposals> {
        let mut waiting = WaitingProposals::new();
        let pending = [
            filter(field_name!(Approval.state), ApprovalState::Pending),
            filter(queries::LIMIT, 500),
        ];
        let first = with_query("/approvals", &pending);
        let mut path = first.clone();
        loop {
            let page: ListPage<Value> = self.server.get(&path).await?;
            // A request that this version can't read, such as one of a newer kind, must not block
            // the others.
            let approvals = page.data.iter().filter_map(|row| {
                let skip = |error: &serde_json::Error| {
                    let error = strongroom_terminal::sanitize(&error.to_string());
                    tracing::warn!(%error, "can't read an approval request: upgrade this CLI");
                };
                Approval::deserialize(row).inspect_err(skip).ok()
            });
            let own = approvals.filter(|approval| self.awaits_own_vote(approval));
            waiting.extend(own.map(|approval| (approval.id, approval.leaf_position)));
            // A compromised server could list proposals forever. The remainder is picked up once
            // these have been voted on.
            match next_cursor(&page) {
                Some(cursor) if waiting.len() < MAX_WAITING => {
                    path = format!("{first}&{}={cursor}", queries::CURSOR);
                }
                Some(_) | None => return Ok(waiting),
            }
        }
    }

    fn awaits_own_vote(&self, approval: &Approval) -> bool {
        let key = self.key.public();
        let mut lapsed = approval.unverified.iter().flat_map(|live| &live.lapsed_voter_ids);
        // A suspension discards votes, so they are cast again after the reinstatement.
        let has_voted = approval.votes.iter().any(|vote| vote.key == *key.public())
            && !lapsed.any(|user| *user == self.own_id);
        let is_asked = approval.approver_ids.contains(&self.own_id);
        order_id(&approval.subject).is_some() && is_asked && !has_voted
    }

    /// Retries with backoff until the server has recorded a vote.
    async fn retry_until_voted(&self, proposal: ProposalId, position: u64, page: SharedPage<'_>) {
        let mut page = Some(page);
        let mut slots = &self.first_attempts;
        let mut last_error = String::new();
        for pause in BACKOFF.build() {
            let slot = slots.acquire().await;
            let Err(error) = self.vote(proposal, position, page.take()).await else { return };
            drop(slot);
            if remember_error(&error, &mut last_error) {
                tracing::warn!(%proposal, %error, "no vote cast: trying again later");
            }
            sleep(pause).await;
            slots = &self.retries;
        }
    }

    async fn vote(
        &self,
        proposal: ProposalId,
        position: u64,
        page: Option<SharedPage<'_>>,
    ) -> Result<()> {
        let verified = VerifiedProposal::new(proposal, &self.entry(position, page).await?)?;
        let external_id = verified.external_id().context("the proposal has no external ID")?;
        let order = self.accounting.order(external_id).await;
        let order = order.map_err(|error| anyhow!("the accounting system: {error}"))?;
        let difference = verified.first_difference(&order).map_err(|error| {
            anyhow!("the accounting system's response is not an order: {error}")
        })?;
        let vote = if let Some(field) = difference {
            tracing::error!(%proposal, %external_id, field, "the proposal differs from its order");
            Vote::Reject
        } else {
            let (recorded, was_recorded) = oneshot::channel();
            self.ready
                .send(ReadyApproval { proposal, opened_at: verified.opened_at, recorded })
                .await?;
            if was_recorded.await.is_ok() {
                return Ok(());
            }
            Vote::Approve
        };
        let message = CheckedApprovalMessage::read(&self.server, proposal, vote).await?;
        verified.check_message(&message)?;
        message.send_signed(&self.server, &self.key).await.map(drop)
    }

    /// Collects ready approvals and signs them in bulk, until the process ends.
    async fn sign_ready(&self, mut approvals: mpsc::Receiver<ReadyApproval>) -> Result<()> {
        let mut last_error = String::new();
        loop {
            let mut ready = vec![approvals.recv().await.context("the auto-approver has ended")?];
            sleep(GATHER_PAUSE).await;
            ready.extend(iter::from_fn(|| approvals.try_recv().ok()).take(MAX_BULK_APPROVALS - 1));
            if ready.len() > 1
                && let Err(error) = self.bulk_approve(ready).await
                && remember_error(&error, &mut last_error)
            {
                tracing::info!(%error, "bulk approval failed: approving individually");
            }
        }
    }

    async fn bulk_approve(&self, ready: Vec<ReadyApproval>) -> Result<()> {
        let proposals: Vec<_> = ready.iter().map(|approval| approval.proposal).collect();
        let approval_message = CheckedBulkApproval::read(&self.server, &proposals).await?;
        let was_compared = |listed: &(ProposalId, Head)| {
            ready.iter().any(|approval| (approval.proposal, approval.opened_at) == *listed)
        };
        ensure!(
            approval_message.listed().iter().all(was_compared),
            "the approval message names other entries than those that were compared"
        );
        let response = approval_message.send_signed(&self.server, &self.key).await?;
        for ReadyApproval { proposal, recorded, .. } in ready {
            if response.approved.contains(&proposal) {
                // The receiver is gone if the proposal is no longer listed as open.
                let _ = recorded.send(());
            }
        }
        Ok(())
    }

    /// Returns the entry at `position` without verifying it: from `page` if that has it, or else from
    /// the server.
    async fn entry(&self, position: u64, page: Option<SharedPage<'_>>) -> Result<RawEntry> {
        if let Some(page) = page
            && let Some(entry) = page.await.get(&position)
        {
            return Ok(entry.clone());
        }
        let entry = self.entries(position, position).await?.remove(&position);
        entry.context("the server doesn't have the entry that opened the proposal")
    }

    /// Fetches the entries from `first` to `last`, by position, without verifying them.
    async fn entries(&self, first: u64, last: u64) -> Result<BTreeMap<u64, RawEntry>> {
        let after = first.saturating_sub(1);
        let query = [
            filter(field_name!(LogEntriesQuery.limit), last.saturating_sub(after)),
            filter(field_name!(LogEntriesQuery.after), after),
        ];
        let page: LogEntryPage = self.server.get(&with_query("/log/entries", &query)).await?;
        let entries = page.items.into_iter().map(|item| {
            (item.position, RawEntry { entry: item.entry.into(), payload: item.payload.into() })
        });
        Ok(entries.collect())
    }
}

/// A proposal's subject, taken from a log entry that opens it. This is all that an auto-approver
/// decides on.
///
/// The server may have forged the entry. The auto-approver therefore signs only a message that names
/// this entry's hash, which signers compare with their own log.
pub struct VerifiedProposal {
    proposal: ProposalId,
    opened_at: Head,
    subject: Subject,
    /// Whether it is for an unsigned order whose date had expired when the proposal was opened.
    is_late: bool,
}

impl VerifiedProposal {
    /// Reads `proposal` from the entry that opens it.
    ///
    /// # Errors
    ///
    /// Fails if `raw` is malformed, or doesn't open that proposal.
    pub fn new(proposal: ProposalId, raw: &RawEntry) -> Result<Self> {
        let entry = EntryRef::parse(&raw.entry)?;
        let head = Head { position: entry.position, leaf: leaf_hash(&raw.entry) };
        let payload_root = Payload::parse(&raw.payload)?.root();
        ensure!(payload_root == entry.payload_root, "the payload doesn't match its log entry");
        let RecordedEntry { events, time, .. } =
            RecordedEntry::read(&entry, head.leaf, &raw.payload)?;
        // An entry can open several proposals, but the signature counts only for the one that the
        // message names.
        let opened = events.into_iter().find_map(|(stream, event)| {
            let Event::Proposal(ProposalEvent::Opened(opened)) = event else { return None };
            (stream == Stream::Proposal(proposal)).then_some(opened)
        });
        let opened =
            opened.context("the entry that the server returned doesn't open this proposal")?;
        let is_late = !opened.is_signed && has_expired(&opened.subject, time);
        Ok(Self { proposal, opened_at: head, subject: opened.subject, is_late })
    }

    /// Checks that a signature over `message` can count only for what was read from the entry.
    ///
    /// # Errors
    ///
    /// Fails if `message` names another proposal or another entry.
    pub fn check_message(&self, message: &CheckedApprovalMessage) -> Result<()> {
        ensure!(
            (message.proposal(), message.opened_at()?) == (self.proposal, self.opened_at),
            "the approval message names another entry than the one that was compared"
        );
        Ok(())
    }

    /// Returns the external ID under which the accounting system has the order, if there is one.
    pub fn external_id(&self) -> Option<&Label> {
        order_id(&self.subject)
    }

    /// Returns the name of the first field in which the proposal differs from `order`, the JSON body
    /// with which the accounting system requested it. `None` means that it may be approved.
    ///
    /// # Errors
    ///
    /// Fails if `order` isn't an order of the proposal's kind.
    pub fn first_difference(&self, order: &[u8]) -> serde_json::Result<Option<&'static str>> {
        Ok(first_difference(&self.subject, order)?.or(self.is_late.then_some("order_date")))
    }
}

/// Returns whether the subject's order date is too old at `log_time`.
///
/// The accounting system refunds an order that hasn't reached the log by then. Signers refuse a
/// signed order that late, but the server could forge an unsigned copy, collect approvals while the
/// order is still served, and withhold that entry until after the refund.
fn has_expired(subject: &Subject, log_time: Timestamp) -> bool {
    let oldest = Date::from_timestamp(log_time).minus(MAX_ORDER_AGE_DAYS);
    if let Subject::Transfer(transfer) = subject {
        return transfer.intent.order_date().is_some_and(|date| date < oldest);
    }
    matches!(subject, Subject::BookTransfer(order) if order.order_date < oldest)
}

/// Returns the external ID of a proposal's order. Other proposals, such as a transfer between our
/// wallets, get no vote: a rejection could sink one that humans would approve.
fn order_id(subject: &Subject) -> Option<&Label> {
    if let Subject::BookTransfer(book_transfer) = subject {
        return Some(&book_transfer.external_id);
    }
    let Subject::Transfer(transfer) = subject else { return None };
    transfer.intent.external_id.as_ref()
}

/// Records `error`, and returns `true` if it differs from the previous one, so that a persistent
/// error is logged only once.
fn remember_error(error: &anyhow::Error, last_error: &mut String) -> bool {
    let previous = std::mem::replace(last_error, error.to_string());
    previous != *last_error
}

struct AccountingSystem {
    client: reqwest::Client,
    url: reqwest::Url,
    token: Option<SecretText>,
}

impl AccountingSystem {
    fn at(url_text: &str, token: Option<SecretText>) -> Result<Self> {
        let url: reqwest::Url = confidential_url(url_text).context(
            "the accounting system: its URL must begin with https://, or with http:// on this \
             host, and have no user and password",
        )?;
        Ok(Self { client: direct_client(ORDER_TIMEOUT)?, url, token })
    }

    /// Fetches an order: the body with which the accounting system requested the withdrawal or book
    /// transfer. Errors omit the URL, which may be secret.
    async fn order(&self, external_id: &Label) -> Result<Vec<u8>> {
        let mut url = self.url.clone();
        // The external ID comes from the server. `push` percent-encodes it, which prevents path
        // traversal.
        url.path_segments_mut()
            .map_err(|()| anyhow!("its URL has no path"))?
            .pop_if_empty()
            .push(&external_id.to_string());
        let mut request = self.client.get(url);
        if let Some(token) = &self.token {
            request = request.bearer_auth(token.expose());
        }
        let response = request.send().await.map_err(reqwest::Error::without_url)?;
        let status = response.status();
        ensure!(status == reqwest::StatusCode::OK, "it returned {status} for \"{external_id}\"");
        let order = read_body(response, MAX_ORDER_BYTES).await?;
        order.ok_or_else(|| anyhow!("its response exceeds {MAX_ORDER_BYTES} bytes"))
    }
}

/// Returns the name of the first field in which the proposal differs from the order.
fn first_difference(subject: &Subject, order: &[u8]) -> serde_json::Result<Option<&'static str>> {
    if let Subject::Transfer(transfer) = subject {
        return Ok(withdrawal_difference(&transfer.intent, &serde_json::from_slice(order)?));
    }
    let order: CreateBookTransfer = serde_json::from_slice(order)?;
    let Subject::BookTransfer(book_transfer) = subject else { return Ok(Some("subject")) };
    Ok(differing_field(order.compare(book_transfer)))
}

/// Returns the name of the first field in which a withdrawal differs from its order.
///
/// The auto-approver has no copy of the log, so it knows neither an account's owner nor the policy.
/// If the order of a contract call had only the function's name, the server could pick another
/// function with that name, so the order must have the function's full text.
fn withdrawal_difference(intent: &Intent, order: &RequestTransaction) -> Option<&'static str> {
    let logged = LoggedWithdrawal { intent, client: None, is_blocked: false };
    let has_only_name = order.call.as_ref().is_some_and(|call| !call.function.contains('('));
    differing_field(order.compare(logged)).or(has_only_name.then_some("call"))
}

const fn differing_field(result: OrderMatch) -> Option<&'static str> {
    match result {
        OrderMatch::Same => None,
        OrderMatch::Unrelated(field) | OrderMatch::Conflict(field) => Some(field),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use strongroom_chains::payable;
    use strongroom_domain::{Amount, Network, TransferId, proposal::ProposedTransfer};
    use strongroom_domain_testkit::builders::withdrawal_intent;

    use super::*;

    const ID: &str = "0193a5b0-0000-7000-8000-000000000001";
    const OTHER_ID: &str = "0193a5b0-0000-7000-8000-000000000002";
    /// Two test vectors from EIP-55.
    const ADDRESS: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";
    const OTHER_ADDRESS: &str = "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359";
    /// A test vector from BOLT 11.
    const INVOICE: &str = "lnbc2500u1pvjluezsp5zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3zygspp5qqqsyqcy\
        q5rqwzqfqqqsyqcyq5rqwzqfqqqsyqcyq5rqwzqfqypqdq5xysxxatsyp3k7enxv4jsxqzpu9qrsgquk0rl77nj30yxdy8j9vdx85fkpmdla208\
        7ne0xh8nhedh8w27kyke0lp53ut353s06fv3qfegext0eh0ymjpf39tuven09sam30g4vgpfna3rh";

    /// Returns an order for 3 wei, with one field added or replaced.
    fn order_with(field: &str, value: Value) -> RequestTransaction {
        let mut order = json!({
            "external_id": "withdrawal-1", "order_date": "2026-12-21", "account_id": ID, "wallet_id": ID,
            "asset": "ethereum/eth", "amount": "3", "destination": ADDRESS,
        });
        order[field] = value;
        serde_json::from_value(order).unwrap()
    }

    /// Returns the intent that an honest server derives from `order`.
    fn honest(order: &RequestTransaction, network: Network) -> Intent {
        let payee = payable(network, &order.destination).unwrap();
        let external_id = order.external_id.clone();
        let account = order.account_id.unwrap();
        let plain = withdrawal_intent(
            TransferId::for_order(account, &external_id, order.order_date.unwrap()),
            account,
            order.wallet_id,
            order.asset,
            payee.to,
            order.amount.unwrap().units(),
            100,
        );
        Intent {
            request: payee.requested_payment.map(|(invoice, _)| invoice),
            external_id: Some(external_id),
            network,
            ..plain
        }
    }

    #[test]
    fn each_field_of_a_withdrawal_is_compared() {
        let order = order_with("expires_in_s", json!(60));
        let intent = honest(&order, order.asset.network());
        for (field, same, other) in [
            ("external_id", json!("withdrawal-1"), json!("Withdrawal-1")),
            ("order_date", json!("2026-12-21"), json!("2026-12-20")),
            ("order_date", json!("2026-12-21"), Value::Null),
            ("account_id", json!(ID), json!(OTHER_ID)),
            ("account_id", json!(ID), Value::Null),
            ("amount", json!("3"), Value::Null),
            ("amount_decimal", Value::Null, json!("3")),
            ("max_fee_decimal", Value::Null, json!("1")),
            ("wallet_id", json!(ID), json!(OTHER_ID)),
            ("asset", json!("ethereum/eth"), json!("ethereum/usdc")),
            ("amount", json!("3"), json!("3000000000000000000")),
            ("service_fee", Value::Null, json!("0")),
            ("service_fee_decimal", Value::Null, json!("0")),
            ("subtract_fee", json!(false), json!(true)),
            ("priority", json!("medium"), json!("high")),
            ("destination", json!(ADDRESS.to_lowercase()), json!(OTHER_ADDRESS)),
            ("destination", json!(ADDRESS), json!("not an address")),
            ("max_fee", json!("100"), json!("101")),
            ("fee_account_id", json!(ID), json!(OTHER_ID)),
        ] {
            assert_eq!(withdrawal_difference(&intent, &order_with(field, same)), None, "{field}");
            assert_eq!(withdrawal_difference(&intent, &order_with(field, other)), Some(field));
        }
    }

    #[test]
    fn a_transfer_between_wallets_gets_no_vote() {
        let order = order_with("amount", json!("3"));
        let proposed = |intent| ProposedTransfer {
            intent,
            known_as: Label::own_wallet(order.wallet_id),
            delay_s: 0,
            waits_until: None,
            unusual: Vec::new(),
        };
        let ordered = honest(&order, order.asset.network());
        let refill = Intent { external_id: None, ..ordered.clone() };
        assert_eq!(order_id(&proposed(ordered).into()), Some(&order.external_id));
        assert_eq!(order_id(&proposed(refill).into()), None);
    }

    fn call_difference(proposed: &Value, ordered: &Value) -> Option<&'static str> {
        let order = order_with("call", ordered.clone());
        let call = serde_json::from_value(proposed.clone()).unwrap();
        withdrawal_difference(&Intent { call, ..honest(&order, order.asset.network()) }, &order)
    }

    #[test]
    fn a_call_needs_the_orders_whole_text_and_values() {
        let mint = "mint(address {to}, uint8 1)";
        let call = |function: &str, values| json!({ "function": function, "values": values });
        let proposed = call(mint, json!({ "to": ADDRESS }));
        let same = call(mint, json!({ "to": ADDRESS.to_lowercase() }));
        assert_eq!(call_difference(&proposed, &same), None);
        for ordered in [
            call("mint", json!({ "to": ADDRESS })),
            call("mint(address {to}, uint8 2)", json!({ "to": ADDRESS })),
            call(mint, json!({ "to": OTHER_ADDRESS })),
            call(mint, json!({ "whom": ADDRESS })),
            call(mint, json!({ "to": ADDRESS, "zone": "1" })),
            call(mint, json!({})),
        ] {
            assert_eq!(call_difference(&proposed, &ordered), Some("call"), "{ordered}");
        }
        assert_eq!(call_difference(&Value::Null, &same), Some("call"));
    }

    #[test]
    fn an_order_without_a_call_matches_only_receive() {
        let difference = |function| call_difference(&json!({ "function": function }), &Value::Null);
        assert_eq!(difference("receive()"), None);
        assert_eq!(difference("deposit()"), Some("call"));
        assert_eq!(difference("receive(uint8 1)"), Some("call"));
    }

    #[test]
    fn three_ether_are_not_three_wei() {
        let order = order_with("amount", json!("3"));
        let mut intent = honest(&order, order.asset.network());
        intent.amount = Amount::new(3_000_000_000_000_000_000);
        assert_eq!(withdrawal_difference(&intent, &order), Some("amount"));
    }

    #[test]
    fn another_invoice_of_the_same_node_is_another_destination() {
        let order = order_with("destination", json!(INVOICE));
        let mut intent = honest(&order, Network::LIGHTNING);
        assert_eq!(withdrawal_difference(&intent, &order), None);
        intent.request.as_mut().unwrap().id = "07".repeat(32);
        assert_eq!(withdrawal_difference(&intent, &order), Some("destination"));
        // Without an invoice, this would open a channel to the node.
        intent.request = None;
        assert_eq!(withdrawal_difference(&intent, &order), Some("destination"));
    }

    fn leg(account: &str, amount: &str) -> Value {
        json!({ "account_id": account, "amount": amount })
    }

    fn book_transfer_order() -> Value {
        json!({
            "external_id": "trades", "order_date": "2026-12-21",
            "from": [leg(ID, "5")], "to": [leg(OTHER_ID, "5")],
        })
    }

    /// Compares `order` with the proposal that an honest server derives from
    /// [`book_transfer_order`].
    fn book_transfer_difference(order: &Value) -> Option<&'static str> {
        let subject = json!({ "book_transfer": {
            "external_id": "trades", "order_date": "2026-12-21", "from": { ID: "5" }, "to": { OTHER_ID: "5" },
        }});
        let subject: Subject = serde_json::from_value(subject).unwrap();
        first_difference(&subject, order.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn each_field_of_a_book_transfer_is_compared() {
        assert_eq!(book_transfer_difference(&book_transfer_order()), None);
        for (field, other) in [
            ("external_id", json!("fees")),
            ("order_date", json!("2026-12-20")),
            ("from", json!([leg(ID, "6")])),
            ("from", json!([])),
            ("to", json!([leg(ID, "5")])),
            ("to", json!([leg(OTHER_ID, "5"), leg(ID, "5")])),
        ] {
            let mut order = book_transfer_order();
            order[field] = other;
            assert_eq!(book_transfer_difference(&order), Some(field), "{order}");
        }
    }

    #[test]
    fn a_book_transfer_order_needs_base_units_and_each_account_once() {
        for legs in [
            json!([{ "account_id": ID }]),
            json!([{ "account_id": ID, "amount_decimal": "5" }]),
            json!([{ "account_id": ID, "amount": "5", "amount_decimal": "5" }]),
            json!([leg(ID, "5"), leg(ID, "5")]),
            json!([leg(ID, "2"), leg(ID, "3")]),
        ] {
            let mut order = book_transfer_order();
            order["from"] = legs;
            assert_eq!(book_transfer_difference(&order), Some("from"), "{order}");
        }
    }

    #[test]
    fn a_book_transfer_order_needs_its_date() {
        let mut order = book_transfer_order();
        order.as_object_mut().unwrap().remove("order_date").unwrap();
        assert_eq!(book_transfer_difference(&order), Some("order_date"));
    }

    #[test]
    fn a_book_transfer_order_matches_no_other_subject() {
        let subject: Subject = serde_json::from_value(json!({ "prove_reserves": {} })).unwrap();
        let order = book_transfer_order().to_string();
        assert_eq!(first_difference(&subject, order.as_bytes()).unwrap(), Some("subject"));
    }
}
