//! Compliance screening: blocks transfers and deposits until every check that the policy requires
//! is clear.
//!
//! Most checks are performed by the *compliance server*, a separate service that signs its results.
//! A quorum of compliance officers can clear a check manually. Sanctions lists are different: they
//! are stored in the log, so signers and auditors check them directly, and no approval can allow a
//! withdrawal to a listed address. In this file, *listed* means on such a list, not on the
//! allowlist.

use super::clients;
use crate::{
    aggregates::{
        approvals::proposal::ProposedScreening,
        compliance::{
            data_subjects,
            sanctions_lists::{self, ListRead},
            screening::{
                self, NewestResult, Party, ScreeningAuthor, ScreeningResult, ScreeningSubject,
                ScreeningVerdict,
            },
        },
        ledger::deposit::{Deposit, DepositSeen},
        policy::{ArrivedDeposit, Quorums},
        transfers::transfer::{self, Refused, Transfer, TransferOrder, TransferRequest},
    },
    rules::{
        DecisionResult, approval_message,
        approvals::proposal::{self, NewProposal},
        decide_on,
        ledger::{accounts, deposits, unsolicited},
        transfers::{execution, prices::check_time, request, signed_orders},
    },
    state::{State, Stream},
};
use std::collections::BTreeMap;
use strongroom_primitives::{
    AccountId, Address, DepositId, ErrorCode, ProposalId, Reason, Refusal, Role, ScreeningCheck,
    TimeSpan, Timestamp, TransferId, UserId, reasons,
};

/// The combined result of all required checks on a transfer or deposit.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ScreeningStatus {
    /// Every check that the policy requires is clear.
    Clear,
    /// These checks have no valid result yet. Each maps to the party that it is waiting for.
    Waits(BTreeMap<ScreeningCheck, Party>),
    /// A check or compliance rule forbids the transfer or deposit.
    Refused(Refusal),
}

impl ScreeningStatus {
    /// Describes the pending checks and who must respond to each, or returns `None` if none is
    /// pending.
    pub fn waiting(&self) -> Option<Reason> {
        let Self::Waits(waits) = self else { return None };
        Some(pending_reason(waits))
    }

    /// Adds a pending check, unless the status is already a refusal.
    fn with_pending(self, check: ScreeningCheck, party: Party) -> Self {
        match self {
            Self::Clear => Self::Waits([(check, party)].into()),
            Self::Waits(mut waits) => {
                waits.insert(check, party);
                Self::Waits(waits)
            }
            Self::Refused(_) => self,
        }
    }

    /// Refuses unless the status is [`Self::Clear`].
    fn check(self) -> Result<(), Refusal> {
        match self {
            Self::Clear => Ok(()),
            Self::Refused(refusal) => Err(refusal),
            Self::Waits(waits) => ErrorCode::ScreeningMissing.refuse(pending_reason(&waits)),
        }
    }
}

/// Lists the pending checks, each with the party that must respond.
fn pending_reason(waits: &BTreeMap<ScreeningCheck, Party>) -> Reason {
    let checks = waits.iter().map(|(check, party)| match party {
        Party::Service => reasons::check_awaits_service(check),
        Party::Counterparty => reasons::check_awaits_counterparty(check),
        Party::Client => reasons::check_awaits_client(check),
        Party::Human if *check == ScreeningCheck::Lists => reasons::sender_awaits_officers(),
        Party::Human => reasons::check_awaits_officers(check),
    });
    reasons::screening_pending(checks.collect())
}

/// Verifies and records a result that the compliance server signed.
pub(in crate::rules) fn record_result(
    state: &State,
    result: ScreeningResult,
    now: Timestamp,
) -> DecisionResult {
    let governance = state.governance.in_force()?;
    let ScreeningAuthor::Server { until, signed } = &result.author else {
        return ErrorCode::ScreeningInvalid.refuse(reasons::compliance_proposal_required());
    };
    if result.check == ScreeningCheck::Lists {
        return ErrorCode::ScreeningInvalid.refuse(reasons::screening_result_for_lists());
    }
    if *until <= signed.at {
        return ErrorCode::ScreeningInvalid.refuse(reasons::screening_result_never_valid());
    }
    check_time(signed.at, now, ErrorCode::ScreeningInvalid)?;
    governance
        .check_compliance(signed, &approval_message::screening(state, governance.log, &result))?;
    check_open(state, &result.about)?;
    check_proof(state, &result, signed.at)?;
    record(state, result)
}

/// Checks that a result has an ownership proof exactly if it clears an address's `ownership` check,
/// and that the proof is recent. `chains` verifies the proof's signature.
fn check_proof(state: &State, result: &ScreeningResult, now: Timestamp) -> Result<(), Refusal> {
    let is_address = matches!(result.about, ScreeningSubject::Address { .. });
    let needs_proof = is_address && result.verdict == ScreeningVerdict::Clear;
    let refuse = |reason| ErrorCode::ScreeningInvalid.refuse(reason);
    let proof = match &result.proof {
        Some(proof) if needs_proof && result.check == ScreeningCheck::Ownership => proof,
        Some(_) => {
            return refuse(reasons::ownership_proof_unexpected());
        }
        None if needs_proof && result.check == ScreeningCheck::Ownership => {
            return refuse(reasons::ownership_proof_required());
        }
        None => return Ok(()),
    };
    let rules = state.policy()?.compliance.as_ref().and_then(|rules| rules.travel_rule.as_ref());
    let days = rules.map_or(0, |rules| rules.proof_days);
    let validity = TimeSpan(u64::from(days).saturating_mul(86_400));
    let until = proof.at().plus_seconds(validity.0);
    if proof.at() <= now && now < until {
        return Ok(());
    }
    refuse(reasons::ownership_proof_not_current(proof.at(), validity))
}

/// Records the compliance server's signed update of a sanctions list. From this entry on, the
/// addresses on the list can't be paid.
pub(in crate::rules) fn read_list(state: &State, read: ListRead, now: Timestamp) -> DecisionResult {
    let governance = state.governance.in_force()?;
    check_time(read.signed.at, now, ErrorCode::ListInvalid)?;
    governance
        .check_compliance(&read.signed, &approval_message::list_read(governance.log, &read))?;
    decide_on(Stream::Lists, &state.lists, sanctions_lists::Command::ListRead(read))
}

/// Records the compliance server's signed report of an action on a data subject's personal data.
pub(in crate::rules) fn record_subject(
    state: &State,
    command: data_subjects::Command,
    now: Timestamp,
) -> DecisionResult {
    let governance = state.governance.in_force()?;
    let signed = command.signed();
    check_time(signed.at, now, ErrorCode::SubjectInvalid)?;
    governance
        .check_compliance(signed, &approval_message::personal_data(governance.log, &command))?;
    decide_on(Stream::Subjects, &state.subjects, command)
}

fn record(state: &State, result: ScreeningResult) -> DecisionResult {
    let id = result.about.id();
    let empty = screening::Screening::default();
    decide_on(Stream::Screening(id), state.screenings.get(&id).unwrap_or(&empty), result)
}

/// Refuses if the transfer or deposit is unknown, has ended, or is an internal transfer, which is
/// never screened.
fn check_open(state: &State, about: &ScreeningSubject) -> Result<(), Refusal> {
    let is_withdrawal = |id| state.request(id).is_ok_and(|request| !request.is_internal());
    let reason = match *about {
        ScreeningSubject::Transfer(id) if !is_withdrawal(id) => {
            reasons::transfer_not_screenable(id)
        }
        ScreeningSubject::Deposit(id) if !state.deposit(id).is_waiting() => {
            reasons::deposit_not_screenable(id)
        }
        ScreeningSubject::Transfer(_)
        | ScreeningSubject::Deposit(_)
        | ScreeningSubject::Address { .. } => return Ok(()),
    };
    ErrorCode::ScreeningInvalid.refuse(reason)
}

/// Returns the newest result of `check` for a transfer, deposit or address.
///
/// Returns `None` if that result came from a compliance server that is suspended or no longer
/// enrolled, because it may have been compromised.
pub fn newest_result<'a>(
    state: &'a State,
    about: &ScreeningSubject,
    check: &ScreeningCheck,
) -> Option<&'a NewestResult> {
    let newest = state.screenings.get(&about.id())?.newest(check)?;
    let governance = state.governance.in_force().ok()?;
    let counts = newest.service_account.is_none_or(|id| {
        // A suspension needs no quorum, so it must not remove a refusal.
        let is_void =
            governance.suspensions.get(id).is_some() && newest.verdict != ScreeningVerdict::Refuse;
        governance.compliance_server(id).is_some() && !is_void
    });
    counts.then_some(newest)
}

/// Combines the newest results of `checks`, each with its maximum age in seconds, as of `now`. For
/// each check, the first of `screened_subjects` that has a result decides.
fn status_of(
    state: &State,
    screened_subjects: &[ScreeningSubject],
    checks: &BTreeMap<ScreeningCheck, u64>,
    now: Timestamp,
) -> ScreeningStatus {
    let mut waits = BTreeMap::new();
    for (check, max_age_s) in checks {
        let party = match screened_subjects
            .iter()
            .find_map(|about| newest_result(state, about, check))
        {
            Some(newest) if newest.clears(*max_age_s, now) => continue,
            Some(newest) if newest.verdict == ScreeningVerdict::Refuse => {
                let reason = reasons::screening_check_failed(check);
                return ScreeningStatus::Refused(Refusal::new(ErrorCode::ScreeningRefused, reason));
            }
            // An expired result must be renewed by the compliance server.
            Some(newest) => newest.verdict.party().unwrap_or(Party::Service),
            None => Party::Service,
        };
        waits.insert(check.clone(), party);
    }
    if waits.is_empty() { ScreeningStatus::Clear } else { ScreeningStatus::Waits(waits) }
}

/// Returns a transfer's screening status under the current policy. Results must be valid at `now`.
fn transfer_status(
    state: &State,
    request: &TransferRequest,
    now: Timestamp,
) -> Result<ScreeningStatus, Refusal> {
    // An internal transfer pays no third party, even one that needs approval, such as a refill.
    let Some(&TransferOrder { client, .. }) = request.kind.payment() else {
        return Ok(ScreeningStatus::Clear);
    };
    let intent = &request.intent;
    let is_held = state.active_account(intent.require_account()?)?.only_to.is_some();
    let check_client = || if is_held { Ok(()) } else { clients::check_active(state, client) };
    // Recheck the account's restriction: compliance officers may have changed its permitted address
    // since the request.
    let result = check_not_sanctioned(state, &intent.destination)
        .and_then(|()| accounts::check_restricted(state, intent))
        .and_then(|()| check_client());
    if let Err(refusal) = result {
        return Ok(ScreeningStatus::Refused(refusal));
    }
    let checks = request::reevaluate(state, intent, request)?.checks;
    let network = intent.network();
    let address = intent.destination.clone();
    let screened_subjects = [
        ScreeningSubject::Transfer(intent.transfer),
        ScreeningSubject::Address { network, address, client },
    ];
    let status = status_of(state, &screened_subjects, &checks, now);
    Ok(if are_lists_current(state, now)? {
        status
    } else {
        status.with_pending(ScreeningCheck::Lists, Party::Service)
    })
}

/// Whether `address` is on a sanctions list that the policy requires.
fn is_listed(state: &State, address: &Address) -> Result<bool, Refusal> {
    let rules = state.policy()?.compliance.as_ref();
    Ok(rules.is_some_and(|rules| state.lists.list_containing(address, &rules.lists).is_some()))
}

/// Refuses an address that is on a required sanctions list. No approval can override this. The
/// reason enters the log and reaches the initiator, so it doesn't name the list.
pub(crate) fn check_not_sanctioned(state: &State, address: &Address) -> Result<(), Refusal> {
    if !is_listed(state, address)? {
        return Ok(());
    }
    ErrorCode::DestinationListed.refuse(reasons::address_sanctioned(address))
}

/// Whether every sanctions list that the policy requires is fresh enough at `now`.
fn are_lists_current(state: &State, now: Timestamp) -> Result<bool, Refusal> {
    let rules = state.policy()?.compliance.as_ref();
    Ok(rules.is_none_or(|rules| state.lists.are_current(&rules.lists, now)))
}

/// Refuses a transfer unless its [`transfer_status`] at `now` is clear.
pub(crate) fn check_transfer(
    state: &State,
    request: &TransferRequest,
    now: Timestamp,
) -> Result<(), Refusal> {
    transfer_status(state, request, now)?.check()
}

/// Returns a deposit's screening status. `now` affects only the freshness of the sanctions lists.
fn deposit_status(
    state: &State,
    id: DepositId,
    seen: &DepositSeen,
    now: Timestamp,
) -> Result<ScreeningStatus, Refusal> {
    // A UTXO's tokens are spendable together with its native asset, so they must be clear too.
    for (token, seen) in deposits::uncredited_tokens(state, seen)? {
        let status = deposit_status(state, token, seen, now)?;
        if status != ScreeningStatus::Clear {
            return Ok(status);
        }
    }
    // A deposit that was once held may already have been returned. A compromised server could
    // report a reorg, and then report the deposit again to have the client credited.
    if state.accounts.contains_key(&AccountId::held(id)) {
        let reason = reasons::deposit_held_before_reorg();
        return Ok(ScreeningStatus::Refused(Refusal::new(ErrorCode::ScreeningRefused, reason)));
    }
    let about = ScreeningSubject::Deposit(id);
    let is_allowed = newest_result(state, &about, &ScreeningCheck::Lists).is_some();
    let needs_human = !is_allowed && needs_sender_review(state, seen)?;
    if needs_human && is_from_listed(state, seen)? == Some(true) {
        // Anyone can send dust from a listed address, so go straight to manual review and request
        // no other checks.
        return Ok(ScreeningStatus::Waits([(ScreeningCheck::Lists, Party::Human)].into()));
    }
    let checks = deposit_checks(state, seen)?;
    // A result applies to this one deposit and never goes stale. Evaluating at the Unix epoch
    // disables the age check.
    let status = status_of(state, std::slice::from_ref(&about), &checks, Timestamp::EPOCH);
    Ok(if needs_human {
        status.with_pending(ScreeningCheck::Lists, Party::Human)
    } else if are_lists_current(state, now)? {
        status
    } else {
        status.with_pending(ScreeningCheck::Lists, Party::Service)
    })
}

/// Returns the checks that the policy requires for a deposit.
fn deposit_checks(
    state: &State,
    seen: &DepositSeen,
) -> Result<BTreeMap<ScreeningCheck, u64>, Refusal> {
    // Dust needs no checks, or any third party could run up screening fees and page compliance
    // officers at will. Sanctions lists and observers still apply.
    if unsolicited::is_dust(state, seen) {
        return Ok(BTreeMap::new());
    }
    Ok(state.policy()?.checks_of(&arrived_deposit(state, seen)?))
}

/// Collects the attributes of a deposit that a policy rule's scope can match.
fn arrived_deposit<'a>(
    state: &'a State,
    seen: &'a DepositSeen,
) -> Result<ArrivedDeposit<'a>, Refusal> {
    let client = state.active_account(seen.account)?.client;
    let wallet = state.active_wallet(seen.wallet)?;
    let policy = state.policy()?;
    let wallet_tier = wallet.tier;
    let prices = &state.prices;
    let class = policy.class(&state.clients, client);
    let network = wallet.network;
    Ok(ArrivedDeposit { seen, network, client, class, wallet_tier, prices })
}

/// Returns the checks that the policy requires for a transfer or deposit, each with the maximum age
/// of its result in seconds. Empty for an address.
pub fn checks_of(
    state: &State,
    about: &ScreeningSubject,
) -> Result<BTreeMap<ScreeningCheck, u64>, Refusal> {
    match about {
        ScreeningSubject::Transfer(id) => {
            let request = state.request(*id)?;
            Ok(request::reevaluate(state, &request.intent, request)?.checks)
        }
        ScreeningSubject::Deposit(id) => {
            let seen = state.deposit(*id).seen();
            seen.map_or_else(|| Ok(BTreeMap::new()), |seen| deposit_checks(state, seen))
        }
        ScreeningSubject::Address { .. } => Ok(BTreeMap::new()),
    }
}

/// Whether any source address of the deposit is on a sanctions list. `None` if the source addresses
/// are unknown.
fn is_from_listed(state: &State, seen: &DepositSeen) -> Result<Option<bool>, Refusal> {
    let Some(source_addresses) = &seen.source_addresses else { return Ok(None) };
    for sender in source_addresses {
        if is_listed(state, sender)? {
            return Ok(Some(true));
        }
    }
    Ok(Some(false))
}

/// Whether `about` is a deposit with a source address that is on a sanctions list.
pub(crate) fn has_sanctioned_sender(state: &State, about: &ScreeningSubject) -> bool {
    let ScreeningSubject::Deposit(id) = about else { return false };
    state.deposit(*id).seen().is_some_and(|seen| is_from_listed(state, seen) == Ok(Some(true)))
}

/// Whether compliance officers must review the deposit's source addresses: one is listed, or they
/// are unknown and the policy has compliance rules.
///
/// A balance deposit (a surplus found at an address, with no known sender) also needs review if the
/// policy requires any check for it, because the server could use one to conceal a payment that the
/// check refuses. The same goes if it may be a held deposit that a reorg reverted.
///
/// # Errors
///
/// Refuses if the log has no policy, or not the deposit's wallet.
pub fn needs_sender_review(state: &State, seen: &DepositSeen) -> Result<bool, Refusal> {
    let has_rules = state.policy()?.compliance.is_some()
        || (seen.origin.is_balance() && !deposit_checks(state, seen)?.is_empty())
        || state.reverted_holds(seen).next().is_some();
    Ok(is_from_listed(state, seen)?.unwrap_or(has_rules))
}

/// Whether screening allows a deposit with enough confirmations to be credited.
///
/// The server's job checks the freshness of the sanctions lists beforehand. Signers and auditors
/// don't know exactly when it did, so this evaluates at the Unix epoch, which accepts lists of any
/// age.
pub(in crate::rules) fn clears_deposit(state: &State, id: DepositId) -> Result<bool, Refusal> {
    let seen = deposits::seen(state, id)?;
    let needs_lists = state.policy()?.compliance.is_some();
    // With sanctions lists, a deposit must first be queued for screening, so that the job checks
    // them.
    let were_lists_checked =
        !needs_lists || matches!(state.deposit(id), Deposit::PendingScreening { .. });
    Ok(were_lists_checked
        && deposit_status(state, id, seen, Timestamp::EPOCH)? == ScreeningStatus::Clear)
}

/// Returns the screening status of an open transfer or an uncredited deposit at `now`.
///
/// # Errors
///
/// [`ErrorCode::ScreeningInvalid`] if the transfer or deposit is unknown, has ended, or is not
/// subject to screening.
pub fn screening_status(
    state: &State,
    about: &ScreeningSubject,
    now: Timestamp,
) -> Result<ScreeningStatus, Refusal> {
    check_open(state, about)?;
    match about {
        ScreeningSubject::Transfer(id) => transfer_status(state, state.request(*id)?, now),
        ScreeningSubject::Deposit(id) => {
            let seen = state.deposit(*id).seen();
            seen.map_or(Ok(ScreeningStatus::Clear), |seen| deposit_status(state, *id, seen, now))
        }
        ScreeningSubject::Address { .. } => Ok(ScreeningStatus::Clear),
    }
}

/// Marks a transfer whose checks are all clear as screened, and opens its proposal.
pub(in crate::rules) fn clear(state: &State, id: TransferId, now: Timestamp) -> DecisionResult {
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    let (
        Transfer::PendingScreening(_),
        Some(&TransferOrder { at, initiator, is_signed, proposal: Some(proposal), .. }),
        Some(expires_at),
    ) = (transfer, request.kind.order(), request.cleared_until)
    else {
        return transfer.wrong_state();
    };
    // The server's job has checked the age of the results, and signers check it by their own
    // clocks. Here they only need to be valid as of the request time.
    check_transfer(state, request, at)?;
    let decided = request::reevaluate(state, &request.intent, request)?;
    let quorums = decided.allowed()?.clone();
    let subject = request::transfer_subject(state, request, &decided, at)?;
    let events = state.decide_transfer(id, transfer::Command::Clear)?;
    let new_proposal = NewProposal { id: proposal, initiator, expires_at };
    let events = events.and(proposal::open(state, new_proposal, subject.into(), quorums, now)?);
    Ok(if is_signed { signed_orders::mark(events) } else { events })
}

/// Returns the reason why a transfer without an attempt can never be paid, or `None` if it still
/// can. A check that is merely pending is not such a reason.
pub fn permanent_refusal(state: &State, id: TransferId) -> Result<Option<Refusal>, Refusal> {
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    let Some(&TransferOrder { at, .. }) = request.kind.order() else { return Ok(None) };
    if let ScreeningStatus::Refused(refusal) = transfer_status(state, request, at)? {
        return Ok(Some(refusal));
    }
    if !matches!(transfer, Transfer::PendingScreening(_)) {
        return Ok(None);
    }
    let refusal = clear(state, id, at).err();
    Ok(refusal.filter(|refusal| refusal.code != ErrorCode::ScreeningMissing))
}

/// Ends a transfer that has a [`permanent_refusal`], and releases its holds.
pub(in crate::rules) fn refuse(state: &State, id: TransferId) -> DecisionResult {
    let Some(Refusal { code, reason }) = permanent_refusal(state, id)? else {
        return ErrorCode::TransferState.refuse(reasons::transfer_has_no_refusal());
    };
    let refused = Refused { code, reason: reason.clone() };
    execution::end(state, id, transfer::Command::Refuse(refused), &reason)
}

/// Expires a transfer that screening did not clear by its deadline.
pub(in crate::rules) fn expire(state: &State, id: TransferId, now: Timestamp) -> DecisionResult {
    let request = state.request(id)?;
    let transfer = state.transfer(id);
    let (Transfer::PendingScreening(_), Some(until)) = (transfer, request.cleared_until) else {
        return transfer.wrong_state();
    };
    if now < until {
        return ErrorCode::TransferState.refuse(reasons::screening_deadline_not_reached(until));
    }
    execution::end(state, id, transfer::Command::Expire, &reasons::not_screened_in_time())
}

/// Cancels a transfer that is pending screening, or is approved but has no transaction yet, for
/// example because its max fee is too low. While it awaits approval, the initiator cancels the
/// proposal instead.
pub(in crate::rules) fn cancel(state: &State, id: TransferId, user: UserId) -> DecisionResult {
    let transfer = state.transfer(id);
    if !matches!(transfer, Transfer::PendingScreening(_) | Transfer::Approved(_)) {
        return transfer.wrong_state();
    }
    execution::end(state, id, transfer::Command::Cancel { user }, &reasons::canceled_by_initiator())
}

/// Checks that compliance officers may clear `check` manually for this subject.
pub(crate) fn check_proposed(
    state: &State,
    about: &ScreeningSubject,
    check: &ScreeningCheck,
) -> Result<(), Refusal> {
    check_open(state, about)?;
    let reason = match (about, check) {
        (ScreeningSubject::Address { .. }, _) => reasons::manual_screening_of_address(),
        (ScreeningSubject::Transfer(_), ScreeningCheck::Lists) => {
            reasons::sanctions_not_overridable()
        }
        // Otherwise the result would also cover source addresses that are listed later.
        (ScreeningSubject::Deposit(id), ScreeningCheck::Lists)
            if !needs_sender_review(state, deposits::seen(state, *id)?)? =>
        {
            reasons::deposit_sources_not_sanctioned()
        }
        (ScreeningSubject::Transfer(_) | ScreeningSubject::Deposit(_), _) => return Ok(()),
    };
    ErrorCode::ScreeningInvalid.refuse(reason)
}

/// Adjusts the compliance `quorums` for a manual decision about `about`.
///
/// A transfer's initiator is excluded. A deposit from a listed sender requires a license or an
/// official order, so it goes to the release quorum, which also lifts freezes. With compliance rules,
/// the evidence is on the compliance server, so only compliance officers vote.
pub(crate) fn quorums(
    state: &State,
    about: &ScreeningSubject,
    mut quorums: Quorums,
) -> Result<Quorums, Refusal> {
    let governance = state.governance.in_force()?;
    if let ScreeningSubject::Deposit(id) = about {
        // A finalized deposit's source addresses have been pruned, so fail closed and treat them as
        // listed.
        let seen = state.deposit(*id).seen();
        if seen.map_or(Ok(Some(true)), |seen| is_from_listed(state, seen))? == Some(true) {
            quorums = governance.quorums(&governance.quorums.release);
        }
    }
    if let ScreeningSubject::Transfer(id) = about
        && let Some(request) = state.transfer(*id).request()
        && let Some(&TransferOrder { initiator, .. }) = request.kind.order()
    {
        for part in &mut quorums.0 {
            part.group.remove(&initiator);
        }
    }
    if governance.policy.compliance.is_some() && !quorums.0.is_empty() {
        for part in &mut quorums.0 {
            part.group.retain(|user| governance.may(*user, &[Role::Compliance]).is_ok());
        }
        if quorums.check().is_err() {
            let reason = reasons::too_few_reviewers(quorums.approvals(), quorums.users().len());
            return ErrorCode::ScreeningInvalid.refuse(reason);
        }
    }
    Ok(quorums)
}

/// Records a check as cleared by the compliance officers who approved `proposal`.
pub(crate) fn approve(
    state: &State,
    proposal: ProposalId,
    cleared: &ProposedScreening,
) -> DecisionResult {
    let ProposedScreening { about, check, record } = cleared.clone();
    check_open(state, &about)?;
    let verdict = ScreeningVerdict::Clear;
    let author = ScreeningAuthor::Officers { proposal };
    let result =
        ScreeningResult { about, check, verdict, record: Some(record), proof: None, author };
    self::record(state, result)
}
