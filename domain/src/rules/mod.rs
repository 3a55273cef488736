//! The write path of the domain: [`decide`] turns a command into events, or refuses it.
//!
//! One command can span several aggregates. A withdrawal request, for example, creates a transfer,
//! places a hold on an account and opens a proposal (a request for a quorum's approval). Each
//! submodule implements the rules of one topic: it runs a command on every aggregate involved and
//! returns the combined events, which are stored as one log entry.
//!
//! Signers and auditors re-run these functions for every entry, so a result must depend only on the
//! state, the command and the entry's timestamp.

pub mod approval_message;
pub(crate) mod approvals;
pub(crate) mod assurance;
pub(crate) mod compliance;
mod dispatch;
pub mod exposure;
pub(crate) mod keys;
pub(crate) mod ledger;
mod mainnet;
mod proposal_kinds;
pub(crate) mod transfers;

pub use approvals::bulk_approval::{
    MAX_BULK_APPROVALS, bulk_approval_message, can_bulk_approve, explain_skipped,
};
pub use approvals::proposal::{
    can_vote, check_still_approved, counted_voters, is_void as is_proposal_void, proposal_context,
};
pub use assurance::evidence::{ChainEvidence, UnattestedFact, bookable_fee, evidence_for};
pub use assurance::observers::{
    awaits_observer, check_deposit_observed, fact_content, is_from_unrecorded_payment,
    missing_observers,
};
pub use assurance::scans::{awaits_scan, check_transfer_scanned};
pub(crate) use compliance::screening::check_transfer as check_cleared;
pub use compliance::screening::{
    ScreeningStatus, checks_of, needs_sender_review, newest_result, permanent_refusal,
    screening_status,
};
pub(crate) use dispatch::{DecisionResult, Events, decide_on};
pub use keys::key_change::{planned_change, restoring_change};
pub use keys::rotation::check_rotation_complete;
pub use keys::signers::{check_builds, check_trusted};
pub(crate) use keys::tiers::check_air_gaps;
pub use ledger::accounts::{can_credit, credited_account};
pub use ledger::balance_deposits::creditable_surplus;
pub use ledger::labels::check as check_label;
pub use ledger::overdrafts::{can_cancel_unfunded, check_funded, check_proposal_funded};
pub(crate) use ledger::wallets::check_quorum_order;
pub use ledger::wallets::{default_participants, has_one_address, majority, next_path};
pub use mainnet::check_mainnet_rules;
pub use transfers::batch::{check_batchable, form_batch};
pub(crate) use transfers::execution::{check_attempt, check_released};
pub(crate) use transfers::freeze::check as check_frozen;
pub use transfers::freeze::check_request as check_request_frozen;
pub use transfers::internal_max_fee::MaxFeeHeadroom;
pub use transfers::internal_transfers::InternalTransferLimits;
pub(crate) use transfers::internal_transfers::{check_allowed, check_receiver};
pub use transfers::max_balance::{has_open_rebalance, is_being_refilled, max_balance_of};
pub use transfers::own_node::node_headroom;
pub use transfers::request::evaluate_policy;
pub(crate) use transfers::request::{reevaluate, reevaluate_by_own_clock};
pub use transfers::stuck::check_child_approved;
pub use transfers::subsidy::{SubsidyHeadroom, can_subsidize, needs_cancellation};

use crate::aggregates::assurance::reserves::Command as ReservesCommand;
use crate::{
    aggregates::{
        approvals::vote::{SignedVote, Vote},
        compliance::clients::ClientOrigin,
        governance,
        keys::{
            key::{self, KeyRequest},
            signer,
        },
        ledger::wallet::Created,
        transfers::{
            freeze::FreezeEvent,
            transfer::{self, InternalRequested, TransferRequest},
        },
    },
    state::{Command, Event, State, Stream},
};
use approvals::{
    bulk_approval,
    proposal::{self, NewProposal},
    veto_period,
};
use assurance::{evidence, gate, observers, reconciliation, reserves, scans};
use compliance::{clients, screening};
use keys::{ceremony, key_backup, key_change, rotation, signers};
use ledger::{accounts, capacity, deposits, issuer_freezes, labels, overdrafts, wallets};
use strongroom_primitives::{ErrorCode, Refusal, Timestamp, reasons};
use transfers::{
    batch, blocked_orders, execution, freeze, internal_max_fee, internal_transfers, liquidity,
    max_balance, order, prices, reorg, request, signed_orders, stuck, subsidy,
};

/// Decides `command` against `state`, and returns the resulting events in the order to apply them.
///
/// The list is empty if the command changes nothing, such as an idempotent retry. `now` is the
/// timestamp of the log entry, which the server takes from its clock.
///
/// # Errors
///
/// Returns a [`Refusal`] if the command breaks a rule. No events result in that case.
pub fn decide(
    state: &State,
    command: Command,
    now: Timestamp,
) -> Result<Vec<(Stream, Event)>, Refusal> {
    signed_orders::check_unsigned(state, &command)?;
    decide_as_if_signed(state, command, now)
}

/// Like [`decide`], but doesn't require an order to be signed. Outside this crate it is only for
/// previews, which must never be signed: the server could place the order.
///
/// # Errors
///
/// Returns a [`Refusal`] if the command breaks any other rule.
pub fn decide_as_if_signed(
    state: &State,
    mut command: Command,
    now: Timestamp,
) -> Result<Vec<(Stream, Event)>, Refusal> {
    if command.reason_mut().is_some_and(|reason| !reason.fits_in_log()) {
        return ErrorCode::EntrySize.refuse(reasons::reason_too_large());
    }
    order::check_unused(state, &command)?;
    check_new_ids(state, &command, now)?;
    let evidence = evidence_for(state, &command);
    let has_nul = contains_nul(&command);
    let events = batch::with_members(state, events_of(state, command, now)?)?;
    // After the command's own rules, whose refusals name the field.
    if has_nul {
        return ErrorCode::LogUnlawful.refuse(reasons::text_contains_nul());
    }
    evidence.check(state, &events)?;
    let events = overdrafts::with_repayments(state, events)?.0;
    crate::state::recorded::check_protocol_version_is_known(&events)?;
    capacity::check_postings(state, &events)?;
    Ok(events)
}

/// Whether any string in the command contains U+0000. PostgreSQL can't store it as `text` or `jsonb`,
/// so one such entry would stall the log's consumers. Searching the encoding covers every field.
fn contains_nul(command: &Command) -> bool {
    const ESCAPE: &str = r"\u0000";
    // The text after an escaped backslash isn't an escape. The first search is only a fast path.
    serde_json::to_string(command).is_ok_and(|json| {
        json.contains(ESCAPE) && json.split(r"\\").any(|part| part.contains(ESCAPE))
    })
}

/// Validates the IDs that a command assigns to a new transfer or proposal: they must be newer than
/// the pruned ones, and match the order's external ID if there is one.
fn check_new_ids(state: &State, command: &Command, now: Timestamp) -> Result<(), Refusal> {
    use Command as C;
    if let C::RequestTransfer { intent, .. }
    | C::RequestRefill { intent, .. }
    | C::RequestInternalTransfer(InternalRequested { intent, .. }) = command
    {
        state.closed.check_transfer(intent.transfer, now)?;
        if matches!(command, C::RequestTransfer { .. }) {
            order::check_transfer_id(intent)?;
        } else if intent.external_id.is_some() {
            return ErrorCode::ExternalIdInvalid
                .refuse(reasons::internal_transfer_has_external_id());
        } else {
            transfers::service_fees::check_absent(intent)?;
            // A gas top-up's ID is derived too, and checked with it. No other may take an order's.
            let is_top_up = |it: &InternalRequested| TransferRequest::from(it).is_gas_top_up();
            if !matches!(command, C::RequestInternalTransfer(it) if is_top_up(it)) {
                order::check_transfer_id(intent)?;
            }
        }
    }
    if let C::RequestTransfer { proposal, .. }
    | C::RequestRefill { proposal, .. }
    | C::RequestKey { proposal, .. }
    | C::RequestWallet { proposal, .. }
    | C::RequestKeyChange { proposal, .. }
    | C::Propose { proposal, .. } = command
    {
        state.closed.check_proposal(*proposal, now)?;
        let expected =
            if let C::Propose { subject, .. } = command { subject.proposal_id() } else { None };
        order::check_proposal_id(*proposal, expected)?;
    }
    Ok(())
}

/// Dispatches a command to the module or aggregate that decides it.
#[expect(clippy::too_many_lines, reason = "one arm for each command, and nothing else")]
fn events_of(state: &State, command: Command, now: Timestamp) -> DecisionResult {
    use Command as C;
    match command {
        C::Initialize(initialized) => initialize_log(state, initialized),
        C::RollBackLog(certificate) => roll_back_log(state, certificate),
        C::Propose { proposal, subject, initiator, expires_at } => {
            let new_proposal = NewProposal { id: proposal, initiator, expires_at };
            proposal::propose(state, new_proposal, subject, now)
        }
        C::EnactProposal { proposal } => veto_period::enact(state, proposal, now),
        C::VetoProposal { proposal, user } => veto_period::veto(state, proposal, user),
        C::TightenPolicy { policy, user } => {
            state.decide_governance(governance::Command::Tighten(governance::PolicyTightened {
                user,
                policy,
            }))
        }
        C::SuspendUser(suspended) => {
            state.decide_governance(governance::Command::Suspend(suspended))
        }
        C::RequestKey { proposal, plan, cosigners, initiator, expires_at } => {
            let request = KeyRequest { plan, cosigners, proposal };
            ceremony::request(state, request, None, initiator, expires_at, now)
        }
        C::RequestWallet { proposal, plan, wallet, initiator, expires_at } => {
            wallets::check_request(state, &plan, &wallet, initiator)?;
            let request = KeyRequest { plan, cosigners: Vec::new(), proposal };
            ceremony::request(state, request, Some(wallet), initiator, expires_at, now)
        }
        C::PublishRound { key, published } => ceremony::publish_round(state, key, published),
        C::ProveKey { key, proven } => {
            let proof = state.decide_key(key, key::Command::Prove(proven))?;
            Ok(proof.and(wallets::create_planned(state, key)?))
        }
        C::ProveCosigner { key, proven } => {
            state.decide_key(key, key::Command::ProveCosigner(proven))
        }
        C::BackUpKey { key, backed_up } => key_backup::back_up(state, key, backed_up, now),
        C::DrillKey { key, drilled } => key_backup::drill(state, key, drilled, now),
        C::CreateClient { external_id, kind, pool, label, user } => {
            clients::create(state, external_id, ClientOrigin { kind, pool, label }, user)
        }
        C::OpenAccount { account, client, asset, kind, user } => {
            accounts::open_account(state, account, client, asset, kind, user)
        }
        C::RequestName { account, requested } => accounts::request_name(state, account, requested),
        C::ArchiveWallet { wallet, archived, user } => {
            wallets::archive(state, wallet, archived, user)
        }
        C::ChangeLabel { labeled, label, user } => labels::change(state, labeled, label, user),
        C::CreateWallet { wallet, network, key, tier, pool, user } => {
            wallets::create_wallet(state, wallet, Created { network, key, tier, pool }, user)
        }
        C::DeriveAddress { wallet, derived } => wallets::derive_address(state, wallet, derived),
        C::RequestTransfer { intent, proposal, initiator, expires_at } => {
            let new_proposal = NewProposal { id: proposal, initiator, expires_at };
            request::request(state, &intent, new_proposal, now)
        }
        C::RequestDeferredTransfer { intent, proposal, initiator, expires_at } => {
            let transfer = intent.transfer;
            let command = C::RequestTransfer { intent, proposal, initiator, expires_at };
            Ok(request::defer_signing(transfer, decide_as_if_signed(state, command, now)?))
        }
        C::PlaceSignedOrder(signed) => signed_orders::place(state, signed, now),
        C::BlockTransfer(blocked) => blocked_orders::block_transfer(state, blocked, now),
        C::BlockBookTransfer(blocked) => blocked_orders::block_book_transfer(state, blocked, now),
        C::RequestSigning { transfer, user } => request::request_signing(state, transfer, user),
        C::AwaitLiquidity { transfer } => liquidity::wait(state, transfer, now),
        C::RequestRefill { intent, to, proposal, initiator, expires_at } => {
            let new_proposal = NewProposal { id: proposal, initiator, expires_at };
            max_balance::refill(state, &intent, to, new_proposal, now)
        }
        C::CastVote { proposal, vote, approver, key, evidence } => {
            let signed = SignedVote { vote, approver, key, evidence };
            proposal::vote(state, proposal, &signed, now)
        }
        C::BulkApprove { proposals, approver, key, evidence } => {
            let signed = SignedVote { vote: Vote::Approve, approver, key, evidence };
            bulk_approval::approve(state, &proposals, &signed, now)
        }
        C::CancelProposal { proposal, user } => proposal::cancel(state, proposal, user),
        C::ExpireProposal { proposal } => proposal::expire(state, proposal, now),
        C::ConfirmKey { key, confirmed } => ceremony::confirm(state, key, confirmed),
        C::RetryCeremony { key, reason } => state.decide_key(key, key::Command::Retry { reason }),
        C::FailCeremony { key, reason } => ceremony::fail(state, key, &reason),
        C::QuarantineKey { key, quarantined } => {
            state.decide_key(key, key::Command::Quarantine(quarantined))
        }
        C::RequestKeyChange { proposal, change, initiator, expires_at } => key_change::request(
            state,
            NewProposal { id: proposal, initiator, expires_at },
            change,
            now,
        ),
        C::ConfirmEpoch { key, confirmed } => key_change::confirm(state, key, confirmed),
        C::RetryKeyChange { key, helpers, reason } => {
            key_change::retry(state, key, helpers, reason)
        }
        C::FailKeyChange { key, reason } => key_change::fail(state, key, &reason),
        C::QuarantineSigner { signer, quarantined } => {
            signers::quarantine(state, signer, quarantined)
        }
        C::RecordOfflineSession(completed_session) => {
            signers::offline_session(state, completed_session)
        }
        C::HaltKey { key, halted } => ceremony::halt(state, key, halted),
        C::Freeze(set) => freeze::set(state, set),
        C::RecordHalt(signed) => freeze::record_halt(state, signed),
        C::StopTransfer { transfer, stopped } => execution::stop(state, transfer, stopped),
        C::QuotePrice(quoted) => prices::quote(state, quoted, now),
        C::RecordScreening(result) => screening::record_result(state, result, now),
        C::ReadList(read) => screening::read_list(state, read, now),
        C::SetClientStatus(set) => clients::set(state, set, now),
        C::RecordSubject(done) => screening::record_subject(state, done, now),
        C::ClearTransfer { transfer } => screening::clear(state, transfer, now),
        C::RefuseTransfer { transfer } => screening::refuse(state, transfer),
        C::ExpireTransfer { transfer } => screening::expire(state, transfer, now),
        C::CancelTransfer { transfer, user } => screening::cancel(state, transfer, user),
        C::FindDiscrepancy(discrepancy) => reconciliation::find(state, discrepancy),
        C::ResolveDiscrepancy(resolved) => reconciliation::resolve(state, resolved),
        C::Observe(attestation) => observers::observe(state, &attestation, now),
        C::RecordScans { scans, skipped } => scans::record(state, scans, &skipped, now),
        C::RecordClaims(claims) => evidence::record_claims(state, claims),
        C::WithdrawClaim { fact } => evidence::withdraw_claim(state, fact),
        C::RecordGateEvent(signed) => gate::record_event(state, signed),
        C::OpenReserves => reserves::open_by_schedule(state, now),
        C::CommitReserves(committed) => reserves::record(state, ReservesCommand::Commit(committed)),
        C::CountReserves(counted) => reserves::record(state, ReservesCommand::Count(counted)),
        C::ProveReserves(proven) => reserves::prove(state, proven),
        C::SealReserves { epoch, unproven, hidden, user } => {
            let seal = ReservesCommand::Seal { epoch, unproven, hidden, user };
            reserves::close(state, user, seal)
        }
        C::AbortReserves(aborted) => {
            reserves::close(state, aborted.user, ReservesCommand::Abort(aborted))
        }
        C::RemarkReserves(remarked) => reserves::remark(state, remarked),
        C::ReachSigner { signer, report } => signers::reach(state, signer, report, now),
        C::LoseSigner { signer, reason } => {
            state.decide_signer(signer, signer::Command::Lose { reason })
        }
        C::SeeDeposit { deposit, seen } => deposits::record_seen(state, deposit, seen),
        C::CreditDeposit { deposit, confirmations } => {
            deposits::credit(state, deposit, confirmations)
        }
        C::RevertDeposit { deposit } => deposits::revert(state, deposit),
        C::AuthorizeAttempt { transfer, attempt, spends } => {
            execution::authorize(state, transfer, attempt, spends, now)
        }
        C::AuthorizeBatch { batch, members, attempt, utxos } => {
            batch::authorize(state, &form_batch(state, batch, &members)?, attempt, utxos, now)
        }
        C::RecordRefusal { transfer, refused } => {
            state.decide_transfer(transfer, transfer::Command::RecordRefusal(refused))
        }
        C::RecordPartial { transfer, partial } => {
            execution::record_partial(state, transfer, partial)
        }
        C::RecordSigned { transfer, signed } => {
            state.decide_transfer(transfer, transfer::Command::RecordSigned(signed))
        }
        C::RecordFound { transfer, attempt } => {
            state.decide_transfer(transfer, transfer::Command::RecordFound(attempt))
        }
        C::RecordBroadcast { transfer, attempt } => {
            state.decide_transfer(transfer, transfer::Command::RecordBroadcast { attempt })
        }
        C::ConfirmTransfer { transfer, confirmed, change } => {
            execution::confirm(state, transfer, confirmed, change)
        }
        C::AuthorizeReturn { transfer, returned } => {
            stuck::authorize_return(state, transfer, returned, now)
        }
        C::SubsidizeFee { transfer, total } => subsidy::subsidize(state, transfer, total, now),
        C::SpeedUpTransfer { transfer, user } => stuck::speed_up(state, transfer, user),
        C::RecordUnfunded { transfer } => overdrafts::record_unfunded(state, transfer),
        C::ConfirmCancellation { transfer, canceled_on_chain, change } => {
            stuck::confirm_cancellation(state, transfer, canceled_on_chain, change)
        }
        C::ExpireAttempts { transfer, expired } => stuck::expire_attempts(state, transfer, expired),
        C::RequestInternalTransfer(requested) => {
            internal_transfers::request(state, &requested, now)
        }
        C::RaiseInternalMaxFee { transfer, max_fee } => {
            internal_max_fee::raise(state, transfer, max_fee, now)
        }
        C::FreezeBalance { wallet, address, asset } => {
            issuer_freezes::freeze(state, wallet, &address, asset)
        }
        C::RetireKey { wallet } => rotation::retire(state, wallet),
        C::RevertTransfer { transfer } => reorg::undo(state, transfer),
        C::FinalizeTransfers(transfers) => reorg::finalize(state, &transfers),
        C::FailTransfer { transfer, reason, abstentions } => {
            stuck::check_nonce_gap(state, transfer)?;
            execution::fail(state, transfer, &reason, abstentions)
        }
        C::FailTransferOnChain { transfer, attempt, block, fee, reason } => {
            execution::fail_on_chain(state, transfer, attempt, block, fee, &reason)
        }
    }
}

/// Decides the genesis entry: installs the governance configuration and enrolls its signers.
fn initialize_log(state: &State, initialized: governance::Initialized) -> DecisionResult {
    let signers = initialized.governance.signers.clone();
    let first = governance::ActiveGovernance::from(initialized.governance.as_ref());
    let governance_events =
        state.decide_governance(governance::Command::Initialize(initialized))?;
    mainnet::check(state, &first)?;
    let enrolled = signers.iter().map(|signer| signers::enroll(state, signer, None));
    Ok(governance_events.and(enrolled.collect::<DecisionResult>()?))
}

/// Continues the log from its current head, with all transfers frozen.
fn roll_back_log(state: &State, certificate: governance::LogRolledBack) -> DecisionResult {
    let frozen = Events::one(Stream::Freezes, FreezeEvent::from(certificate.to_freeze()));
    let command = governance::Command::RollBack { certificate, head: state.head };
    Ok(state.decide_governance(command)?.and(frozen).and(veto_period::void_after_rollback(state)?))
}
