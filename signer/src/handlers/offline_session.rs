//! Runs an offline signing session on an air-gapped signer.
//!
//! With no server to send requests, the signer derives the pending ones from its own copy of the
//! log and handles them with the same checks as a connected signer. The *custodians*, the users who
//! unlocked the signer, review each transfer and may refuse it. After a refusal the signer
//! *abstains*: it promises never to sign that transfer, which lets the transfer end.

use std::{
    collections::{BTreeSet, VecDeque},
    io,
};
use strongroom_chains::ethereum::safe::SafeTx;

use strongroom_chains::TransferContext;
use strongroom_domain::{
    Bytes, ErrorCode, Reason, ReasonRenderer, Refusal, State, Timestamp, TransferId, UserId,
    WalletId, approval_message, check_trusted,
    governance::Role,
    granted_call,
    labels::LabelTarget,
    policy::Label,
    protocol::{SessionPurpose, SignerRequest, SignerResponse},
    reasons,
    signer::OfflineSessionCompleted,
    transfer::{Attempts, BatchWithdrawal, ReturnPurpose, Transfer, TransferRequest},
};
use strongroom_eventlog::TreeHead;
use thiserror::Error;

use super::{Signer, SignerRequestError, refuse};
use crate::{
    airgap::{
        changes::{ApprovalRules, changes},
        pending_requests::{pending_requests, round_request},
        screen::Screen,
    },
    signing_history::FinishedOfflineSession,
};

/// Who unlocked the signer for an offline session, and the seal that they reported.
pub struct SessionAttendees {
    /// The key custodians who are present.
    pub custodians: BTreeSet<UserId>,
    /// The serial number of the tamper-evident bag that holds the mnemonic.
    pub seal: Label,
}

/// Why an offline session couldn't be run.
#[derive(Debug, Error)]
pub enum OfflineSessionError {
    /// A precondition failed, such as a check of the custodians, the clock or the log.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A device or file is temporarily unavailable.
    #[error("{0}")]
    Unavailable(String),
    /// The signer's own data is corrupt, or it has stopped following the log.
    #[error(transparent)]
    Corrupt(Reason),
    /// Reading from or writing to the terminal failed.
    #[error("the console can't be used: {0}")]
    Console(#[from] io::Error),
}

impl From<SignerRequestError> for OfflineSessionError {
    fn from(error: SignerRequestError) -> Self {
        match error {
            SignerRequestError::Refused(refusal) => Self::Refused(refusal),
            SignerRequestError::Unavailable(diagnostic) => Self::Unavailable(diagnostic),
            SignerRequestError::Corrupt(reason, _) => Self::Corrupt(reason),
        }
    }
}

/// The outcome of presenting a transfer to the custodians.
enum Decision {
    /// The custodians confirmed the transfer.
    Sign,
    /// Respond with this refusal, without using the key.
    Respond(Refusal),
    /// Give no response, so that the next offline session presents the transfer again.
    Leave,
}

impl Signer {
    /// Returns the position of the last verified entry.
    pub fn position(&self) -> u64 {
        self.follower().head().position.get()
    }

    /// Returns the log's size and Merkle root, which custodians compare with a witness's.
    pub fn tree(&self) -> TreeHead {
        self.follower().roots().head()
    }

    /// Runs `read` on the verified state. Fails if the log follower has halted.
    pub fn read<T>(&self, read: impl FnOnce(&State) -> T) -> Result<T, OfflineSessionError> {
        Ok(read(self.follower().verified().map_err(SignerRequestError::from)?.state()))
    }

    /// Renders a reason for the custodians, with the names and token decimals in this signer's log.
    /// A signer that has stopped following the log doesn't use them.
    pub fn render(&self, reason: &Reason) -> String {
        self.read(|state| ReasonRenderer::new(state).message(reason))
            .unwrap_or_else(|_halted| reason.to_string())
    }

    /// Renders a refusal for the custodians, prefixed with its error code.
    pub fn render_refusal(&self, refusal: &Refusal) -> String {
        format!("{}: {}", refusal.code, self.render(&refusal.reason))
    }

    /// Describes what has changed since the last completed offline session, and what is frozen. An
    /// aborted session doesn't count, so the next one shows the same changes again.
    pub fn changes(&self) -> Result<Vec<String>, OfflineSessionError> {
        let last = self.signing_history.last_offline_session();
        let before = last.map_or_default(|offline_session| offline_session.rules);
        self.read(|state| changes(&before, state))
    }

    /// Handles every request that is pending for this signer, and returns the signed responses.
    ///
    /// The session is recorded in the journal before this returns, so that a stale copy of the disk
    /// can be detected later. If the responses are lost, the next session produces the same
    /// signatures again.
    pub fn run_offline_session(
        &self,
        attendees: SessionAttendees,
        screen: &mut Screen<'_>,
    ) -> Result<OfflineSessionCompleted, OfflineSessionError> {
        let number = self.next_offline_session(&attendees.custodians)?;
        let requests = self.read(|state| pending_requests(state, self.id, self.now()))?;
        let mut requests = VecDeque::from(requests);
        let mut responses = Vec::new();
        while let Some(request) = requests.pop_front() {
            let response = self.handle_with_custodians(&request, &attendees.custodians, screen)?;
            let Some(response) = response else { continue };
            if let (SignerRequest::SignAlone { transfer, .. }, SignerResponse::Refused(refusal)) =
                (&request, &response)
                && refusal.code == ErrorCode::CustodianRefused
            {
                // Abstain right away; otherwise ending the transfer would take another offline
                // session.
                requests.push_front(SignerRequest::Abstain { transfer: *transfer });
            }
            let proof = self.proof_after(&request, &response, screen)?;
            // The custodians have seen any diagnostic. It is neither signed nor logged.
            responses.push((request, response.for_log()));
            responses.extend(proof);
        }
        // The entries must be durable before the signed session refers to their head.
        let head = self.follower_mut().commit().map_err(SignerRequestError::from)?;
        let log =
            self.read(|state| state.governance.in_force().map(|governance| governance.log))??;
        let SessionAttendees { custodians, seal } = attendees;
        let signer = self.id;
        let at = self.now();
        let running = self.running();
        let signature = Bytes::default();
        let mut completed_session = OfflineSessionCompleted {
            signer,
            number,
            head,
            at,
            custodians,
            seal,
            running,
            responses,
            signature,
        };
        let text = approval_message::offline_session(log, &completed_session);
        completed_session.signature = self.identity.sign_text(&text);
        let signature = completed_session.signature.clone();
        let rules = self.read(ApprovalRules::from_state)?;
        let finished = FinishedOfflineSession { number, at, signature, rules };
        self.signing_history.finish_offline_session(finished).map_err(SignerRequestError::from)?;
        Ok(completed_session)
    }

    /// If `response` confirms a multisig key's descriptor, returns the request for its proof of
    /// possession, which the server makes next, and the proof.
    fn proof_after(
        &self,
        request: &SignerRequest,
        response: &SignerResponse,
        screen: &mut Screen<'_>,
    ) -> io::Result<Option<(SignerRequest, SignerResponse)>> {
        let (
            SignerRequest::Step { work: SessionPurpose::Ceremony { key }, .. },
            SignerResponse::Confirmed { .. },
        ) = (request, response)
        else {
            return Ok(None);
        };
        // After a failure the proof stays pending, and the next session reports why.
        let Ok((epoch, proof)) = self.prove_in_advance(*key) else { return Ok(None) };
        let request = round_request(SessionPurpose::Proof { key: *key, epoch }, 1);
        screen.print_line(&format!("{}: done", describe_request(&request)))?;
        Ok(Some((request, proof)))
    }

    /// Checks the custodians, the clock, the freshness of the log, and that the disk isn't a stale
    /// copy. Returns the new session's number.
    fn next_offline_session(
        &self,
        custodians: &BTreeSet<UserId>,
    ) -> Result<u32, SignerRequestError> {
        let now = self.now();
        let before = self.signing_history.last_offline_session();
        // Compare only with the last session: other times in the journal may stem from a mistyped
        // date. No session can complete with such a date, because the cosignatures wouldn't be
        // recent.
        if let Some(before) = before.as_ref().filter(|before| now < before.at) {
            let reason = reasons::signer_clock_before_last_session(now, before.at);
            return refuse(ErrorCode::SignerClock, reason);
        }
        let follower = self.follower();
        let state = follower.verified()?.state();
        let governance = state.governance.in_force()?;
        if !governance.is_offline(self.id) {
            let reason = reasons::signer_not_listed_as_air_gapped();
            return refuse(ErrorCode::OfflineSessionInvalid, reason);
        }
        // An enrollment file can be edited on its way to the log, but the sealed identity can't.
        if governance.has_simulated_air_gap(self.id) != self.identity.has_simulated_air_gap() {
            return refuse(ErrorCode::OfflineSessionInvalid, reasons::signer_air_gap_misstated());
        }
        for custodian in custodians {
            governance.may(*custodian, &[Role::KeyCustodian])?;
        }
        check_trusted(state, [&self.id])?;
        let signer = state.signers.get(&self.id);
        let recorded = signer.and_then(|signer| signer.offline_session.as_ref());
        let is_released = signer.is_some_and(|signer| signer.is_released);
        if let Some(offline_session) = recorded.filter(|_| !is_released)
            && !self.signing_history.has_offline_session(&offline_session.signature)
        {
            let reason =
                reasons::signer_disk_rolled_back(offline_session.number, offline_session.at);
            return refuse(ErrorCode::OfflineSessionRollback, reason);
        }
        // The arguments are a log position and an overlap. Every checkpoint covers entry 1, and an
        // overlap of 1 is the lowest. So this only requires that enough witnesses
        // recently cosigned some checkpoint.
        follower.require_recently_cosigned(1, 1, now)?;
        let recorded_number = recorded.map(|offline_session| offline_session.number);
        let own_number = before.map(|offline_session| offline_session.number);
        Ok(recorded_number.max(own_number).unwrap_or_default().saturating_add(1))
    }

    /// Returns whether the journal covers everything that this signer may have signed since
    /// `since`. An air-gapped signer that was restored from its mnemonic or a stale disk lacks some
    /// offline sessions.
    pub(super) fn has_history_since(&self, state: &State, since: Option<Timestamp>) -> bool {
        let last = state.signers.get(&self.id).and_then(|signer| signer.offline_session.as_ref());
        last.is_none_or(|offline_session| {
            self.signing_history.has_offline_session(&offline_session.signature)
        }) && self
            .signing_history
            .complete_since()
            .is_none_or(|from| since.is_some_and(|at| at >= from))
    }

    /// Handles one request, prompting the custodians first if it is a transfer. Returns `None` if
    /// the request is deferred to a later session.
    fn handle_with_custodians(
        &self,
        request: &SignerRequest,
        custodians: &BTreeSet<UserId>,
        screen: &mut Screen<'_>,
    ) -> Result<Option<SignerResponse>, OfflineSessionError> {
        if let SignerRequest::SignAlone { transfer, attempt } = *request {
            match self.prompt_custodians(transfer, attempt, custodians, screen)? {
                Decision::Sign => {}
                Decision::Respond(refusal) => return Ok(Some(SignerResponse::Refused(refusal))),
                Decision::Leave => return Ok(None),
            }
        }
        let response = self.handle_request(request.clone());
        screen.print_line(&format!(
            "{}: {}",
            describe_request(request),
            describe_response(self, &response)
        ))?;
        // Omit transient failures, so that the request can be retried in another session the same
        // day, for example once the HSM is connected.
        Ok(Some(response)
            .filter(|response| !matches!(response, SignerResponse::Unavailable { .. })))
    }

    /// Displays a transfer and, if it passes all checks, prompts the custodians for a decision.
    fn prompt_custodians(
        &self,
        transfer: TransferId,
        attempt: u32,
        custodians: &BTreeSet<UserId>,
        screen: &mut Screen<'_>,
    ) -> Result<Decision, OfflineSessionError> {
        let follower = self.follower();
        let state = follower.verified().map_err(SignerRequestError::from)?.state();
        let attempts = state.transfers.get(&transfer).and_then(Transfer::attempts);
        let Some(attempts) = attempts else { return Ok(Decision::Leave) };
        let (description, confirmation) = describe_transfer(state, attempts);
        screen.print_line(&format!("\n{description}"))?;
        if let Some(decoded) = describe_decoded(state, transfer) {
            screen.print_line(&decoded)?;
        }
        let refusal = match self.check_attempt(&follower, transfer, attempt) {
            Ok(_) => refuse_if_custodian_approved(state, attempts, custodians),
            Err(SignerRequestError::Refused(refusal)) => Some(refusal),
            Err(error) => return Err(error.into()),
        };
        if let Some(refusal) = refusal {
            let message = ReasonRenderer::new(state).message(&refusal.reason);
            screen.print_line(&format!("NOT SIGNED: {}: {message}", refusal.code))?;
            return Ok(Decision::Respond(refusal));
        }
        loop {
            let response = screen.prompt(&format!(
                "Type `{confirmation}` to sign, `no` and a reason to refuse, or only Enter to \
                 leave it for another offline session:"
            ))?;
            let reason = response.strip_prefix("no ").map(str::trim);
            match (response.as_str(), reason) {
                ("", _) => return Ok(Decision::Leave),
                (text, _) if text == confirmation => return Ok(Decision::Sign),
                (_, Some(reason)) if (1..=MAX_REASON_BYTES).contains(&reason.len()) => {
                    let reason = reasons::custodians_declined(reason);
                    let refusal = Refusal::new(ErrorCode::CustodianRefused, reason);
                    return Ok(Decision::Respond(refusal));
                }
                _ => screen.print_line("This is none of the three. Nothing was signed.")?,
            }
        }
    }
}

/// The maximum length of a custodian's refusal reason, which is stored in the log.
const MAX_REASON_BYTES: usize = 200;

/// Lists a batch's withdrawals, one per line.
fn describe_batch(state: &State, batch: &TransferRequest) -> String {
    let line = |withdrawal: &BatchWithdrawal| {
        let amount = state.tokens().quantity(withdrawal.amount, batch.intent.asset);
        format!(
            "PAY           {amount} to {}, transfer {}\n",
            withdrawal.destination, withdrawal.transfer
        )
    };
    batch.withdrawals().iter().map(line).collect()
}

/// Returns the request that users approved. For an allowance grant, that is the contract call that
/// needs the allowance.
fn approved_request<'a>(state: &'a State, attempts: &'a Attempts) -> &'a TransferRequest {
    let call = granted_call(state, &attempts.request)
        .and_then(|call| state.transfers.get(&call)?.request());
    call.unwrap_or(&attempts.request)
}

/// Describes the grant or revocation of an allowance. Returns `None` for other transfers.
fn describe_allowance(request: &TransferRequest) -> Option<String> {
    let intent = &request.intent;
    Some(format!(
        "SET ALLOWANCE of the call {}\n\
         Of wallet:    {}\n\
         At token:     {}\n\
         With:         {}\n",
        request.allows()?,
        intent.wallet,
        intent.destination,
        intent.call.as_ref()?.function
    ))
}

/// Returns a wallet's ID and label. The ID stays, because a first label needs no quorum.
fn describe_wallet(state: &State, wallet: WalletId) -> String {
    match state.labels.get(LabelTarget::Wallet(wallet)) {
        Some(label) => format!("{wallet}, known as \"{label}\""),
        None => wallet.to_string(),
    }
}

/// Returns a transfer's description, in the wording that its approvers saw, and the confirmation
/// that custodians must type to sign it: the amount that leaves the wallet.
fn describe_transfer(state: &State, attempts: &Attempts) -> (String, String) {
    let request = approved_request(state, attempts);
    let intent = &request.intent;
    let allowance = describe_allowance(&attempts.request);
    let tokens = state.tokens();
    let native = intent.network().native_asset();
    let fee = attempts.current.fee;
    let votes = state.approval_of(request);
    let (about, approvers) = votes.map_or_else(
        || {
            // A key can gain an air-gapped participant while one of its batches is in flight.
            if request.is_batch() {
                return (describe_batch(state, request), "the quorum of each".to_owned());
            }
            if allowance.is_some() {
                return (String::new(), "no approver: a policy rule sets it".to_owned());
            }
            let amount = tokens.quantity(intent.amount, intent.asset);
            let about = format!(
                "MOVE          {amount} between our own wallets\n\
                 From wallet:  {}\n\
                 To:           {}\n",
                describe_wallet(state, intent.wallet),
                intent.destination
            );
            (about, "no approver: a policy rule moves it".to_owned())
        },
        |votes| {
            let approvers: Vec<_> = votes.approvals.keys().map(ToString::to_string).collect();
            (approval_message::describe_action(state, votes), approvers.join(", "))
        },
    );
    let fee_text = tokens.quantity(fee, native);
    let allowance = allowance.unwrap_or_default();
    // A refill's approval message already names its receiver.
    let receiver = request.kind.automatic().map(|internal| internal.to);
    let to_wallet = receiver
        .filter(|to| *to != intent.wallet)
        .map_or_else(String::new, |to| format!("To wallet:    {}\n", describe_wallet(state, to)));
    let text =
        format!("{allowance}{about}{to_wallet}Fee:          {fee_text}\nApproved by:  {approvers}");
    let only_fee = attempts.returns.map(|returns| match returns {
        ReturnPurpose::Cancellation => "CANCEL",
        ReturnPurpose::Cpfp { .. } => "RAISE THE FEE of",
    });
    if let Some(action) = only_fee {
        let text = format!("{action} this payment. Only the fee is paid:\n{text}");
        return (text, format!("fee {}", tokens.display_amount(fee, native)));
    }
    let spent = intent.amount_after_fee(fee).and_then(|paid| intent.outflows(paid, fee)).ok();
    let spent = spent.and_then(|sums| sums.get(&intent.asset).copied());
    (text, tokens.display_amount(spent.unwrap_or(intent.amount), intent.asset))
}

/// Describes the transfer's transaction as decoded from its bytes, if it has a deadline or is a Safe's.
fn describe_decoded(state: &State, transfer: TransferId) -> Option<String> {
    let context = TransferContext::from_state(state, transfer).ok()?;
    let decoded = context.decode(&context.attempts.current).ok()?;
    let last = match SafeTx::parse(&context.attempts.current.unsigned) {
        Ok(safe_tx) => format!(
            "Safe:         {}, nonce {}, chain ID {}\nsafeTxHash:   0x{}",
            safe_tx.safe,
            safe_tx.nonce,
            safe_tx.chain_id,
            safe_tx.id()
        ),
        Err(_) => format!("Valid until:  {}. Import the responses before then", decoded.expires?),
    };
    let payments = decoded.payments.iter().map(|payment| {
        let amount = state.tokens().display_amount(payment.amount, payment.asset);
        format!("Transaction:  pays {amount} to {}\n", payment.to)
    });
    Some(payments.chain([last]).collect())
}

/// Enforces separation of duties: returns a refusal if any of the custodians approved the transfer.
fn refuse_if_custodian_approved(
    state: &State,
    attempts: &Attempts,
    custodians: &BTreeSet<UserId>,
) -> Option<Refusal> {
    let request = approved_request(state, attempts);
    let approvals = &state.approval_of(request)?.approvals;
    let custodian = custodians.iter().find(|custodian| approvals.contains_key(custodian))?;
    let reason = reasons::custodian_approved_transfer(*custodian);
    Some(Refusal::new(ErrorCode::CustodianApproved, reason))
}

fn describe_request(request: &SignerRequest) -> String {
    match request {
        SignerRequest::BeginCeremony { key } => format!("create key {key}"),
        SignerRequest::Probe { key } => format!("test key {key}"),
        SignerRequest::SignAlone { transfer, .. } => format!("sign transfer {transfer}"),
        SignerRequest::Abstain { transfer } => format!("promise not to sign transfer {transfer}"),
        SignerRequest::Step { work, round, .. } => match work {
            SessionPurpose::Ceremony { key } => format!("create key {key}, round {round}"),
            SessionPurpose::Proof { key, .. } => format!("show that key {key} can sign"),
            SessionPurpose::Reserves { wallet, .. } => {
                format!("sign for the reserves of wallet {wallet}")
            }
            SessionPurpose::Change { key, .. } => format!("change the shares of key {key}"),
            SessionPurpose::Attempt { transfer, .. } => format!("sign transfer {transfer}"),
        },
        SignerRequest::Status
        | SignerRequest::Extend { .. }
        | SignerRequest::Read { .. }
        | SignerRequest::KeyStoreAccess
        | SignerRequest::Cosign { .. }
        | SignerRequest::Checkpoint { .. } => "read the log".to_owned(),
    }
}

fn describe_response(signer: &Signer, response: &SignerResponse) -> String {
    if let SignerResponse::Refused(refusal) = response {
        format!("refused, {}", signer.render_refusal(refusal))
    } else if let SignerResponse::Unavailable { reason } = response {
        format!("not possible now, {reason}")
    } else if let SignerResponse::Corrupt { reason, .. } = response {
        format!("FAILED, {}", signer.render(reason))
    } else {
        "done".to_owned()
    }
}
