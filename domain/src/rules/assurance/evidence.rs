//! The evidence that each command needs for what it states about a chain.
//!
//! Signers can't see a chain, so they rely on *observers*: independent services that check the log
//! against nodes of their own, and sign attestations. An observer attests either a *fact* that the
//! ledger already records, such as a deposit, or a *claim*: a report from the server, such as a reorg,
//! that the ledger acts on only once it is attested.
//!
//! On Lightning, the signed events of the node's gate take the place of attestations (`gate.rs`).
//!
//! [`evidence_for`] names the attestation that must back a command. Its match has no wildcard: a new
//! command doesn't compile until its evidence is decided. Two rules govern it:
//!
//! 1. Retracting a fact needs the same observers as asserting it.
//! 2. An amount that only the server reports, such as a fee, can't exceed what a quorum approved.

use super::{gate, observers, scans};
use crate::{
    aggregates::{
        assurance::{
            attestation::{AttestedFact, ChainClaim, TransferOutcome},
            reconciliation::{ClaimRecorded, ClaimWithdrawn, ReconciliationEvent},
        },
        ledger::deposit::{self, BlockRef, DepositEvent},
        transfers::transfer::{AttemptAuthorized, Transfer},
    },
    rules::{DecisionResult, Events},
    state::{Command, Event, State, Stream},
};
use std::collections::BTreeSet;
use strongroom_primitives::{
    Amount, DepositId, ErrorCode, FundsModel, Network, Refusal, TransferId, named_enum, reasons,
};

/// What must back a command's statement about a chain, where the policy requires observers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChainEvidence {
    /// The command states nothing about a chain, or carries the signatures that back it.
    NotNeeded,
    /// Observers must have attested this fact, which the log already states.
    Attested(AttestedFact),
    /// The log must have exactly this claim, and observers must have attested it.
    AttestedClaim(ChainClaim),
    /// Observers must have attested this deposit and any tokens in its UTXO before it is credited.
    /// Until then, the command only queues it.
    AttestedDeposit(DepositId),
    /// Observers must have scanned these confirmed transfers' blocks at their final depth.
    Final(BTreeSet<TransferId>),
    /// Signers take the server's word.
    Unattested(UnattestedFact),
}

named_enum! {
    /// A statement about a chain that no observer has checked when it enters the log. The threat
    /// model lists each by its name, with what a false one can cost.
    pub enum UnattestedFact {
        /// Posts nothing to the ledger until it is attested.
        SeenDeposit = "a deposit is in a block",
        /// Posts nothing.
        Broadcast = "a transaction was broadcast",
        /// Locks funds, but posts nothing.
        OpenClaim = "a reorg or an outcome awaits observers",
        /// Locks funds, but posts nothing.
        IssuerFreeze = "an issuer has frozen an address",
        /// Delays deposits, but posts nothing.
        Shortfall = "a wallet has a shortfall",
        /// Counts only once observers attest the wallet.
        ReserveCount = "a wallet holds its reserves",
        /// Takes effect only if a quorum approves it, whose message says what to verify.
        ProposalGrounds = "the grounds for a proposal are true",
    }
}

/// Returns the evidence that `command` needs in `state`.
#[expect(clippy::too_many_lines, reason = "names every command, and does nothing else")]
pub fn evidence_for(state: &State, command: &Command) -> ChainEvidence {
    use ChainEvidence::{Attested, AttestedClaim, AttestedDeposit, Final, NotNeeded, Unattested};
    use Command as C;
    let unpaid = |transfer: &TransferId, attempt, block: &BlockRef, fee| {
        let (transfer, block) = (*transfer, block.clone());
        AttestedClaim(ChainClaim::Outcome(TransferOutcome {
            transfer,
            attempt,
            block,
            is_paid: false,
            fee,
            executed_in: None,
        }))
    };
    let expired = |id| AttestedFact::unpaid(state.transfer(id)).map_or(NotNeeded, Attested);
    match command {
        C::SeeDeposit { .. } => Unattested(UnattestedFact::SeenDeposit),
        C::CreditDeposit { deposit, .. } => AttestedDeposit(*deposit),
        C::RevertDeposit { deposit } => AttestedClaim(ChainClaim::DepositOrphaned(*deposit)),

        C::RecordBroadcast { .. } | C::RecordFound { .. } => Unattested(UnattestedFact::Broadcast),
        C::ConfirmTransfer { transfer, confirmed, .. } => {
            AttestedClaim(ChainClaim::Outcome(TransferOutcome::paid(*transfer, confirmed)))
        }
        C::FinalizeTransfers(transfers) => Final(transfers.clone()),
        C::RevertTransfer { transfer } => AttestedClaim(ChainClaim::PaymentOrphaned(*transfer)),
        C::FailTransferOnChain { transfer, attempt, block, fee, .. } => {
            unpaid(transfer, *attempt, block, *fee)
        }
        C::ConfirmCancellation { transfer, canceled_on_chain: canceled, .. } => {
            unpaid(transfer, canceled.attempt, &canceled.block, canceled.fee)
        }
        C::ExpireAttempts { transfer, .. } => expired(*transfer),
        C::AuthorizeAttempt { transfer, attempt, .. }
            if relies_on_expiry(state.transfer(*transfer), attempt) =>
        {
            expired(*transfer)
        }

        C::DeriveAddress { wallet, .. } if state.is_safe(*wallet) => {
            Attested(AttestedFact::SafeDeployed(*wallet))
        }
        C::CountReserves(_) => Unattested(UnattestedFact::ReserveCount),
        C::ProveReserves(proven) => {
            Attested(AttestedFact::Reserve { epoch: proven.epoch, wallet: proven.wallet })
        }
        C::RecordClaims(_) | C::WithdrawClaim { .. } => Unattested(UnattestedFact::OpenClaim),
        C::FreezeBalance { .. } => Unattested(UnattestedFact::IssuerFreeze),
        C::FindDiscrepancy(_) | C::ResolveDiscrepancy(_) => Unattested(UnattestedFact::Shortfall),
        C::Propose { .. } => Unattested(UnattestedFact::ProposalGrounds),

        C::Initialize(_)
        | C::RollBackLog(_)
        | C::BlockBookTransfer(_)
        | C::CastVote { .. }
        | C::BulkApprove { .. }
        | C::CancelProposal { .. }
        | C::ExpireProposal { .. }
        | C::EnactProposal { .. }
        | C::VetoProposal { .. }
        | C::TightenPolicy { .. }
        | C::SuspendUser(_)
        | C::RequestKey { .. }
        | C::PublishRound { .. }
        | C::ConfirmKey { .. }
        | C::ProveCosigner { .. }
        | C::ProveKey { .. }
        | C::RetryCeremony { .. }
        | C::FailCeremony { .. }
        | C::RequestKeyChange { .. }
        | C::ConfirmEpoch { .. }
        | C::RetryKeyChange { .. }
        | C::FailKeyChange { .. }
        | C::BackUpKey { .. }
        | C::DrillKey { .. }
        | C::QuarantineKey { .. }
        | C::HaltKey { .. }
        | C::ReachSigner { .. }
        | C::LoseSigner { .. }
        | C::RecordOfflineSession(_)
        | C::QuarantineSigner { .. }
        | C::CreateClient { .. }
        | C::OpenAccount { .. }
        | C::RequestName { .. }
        | C::RequestWallet { .. }
        | C::CreateWallet { .. }
        | C::DeriveAddress { .. }
        | C::RetireKey { .. }
        | C::ArchiveWallet { .. }
        | C::ChangeLabel { .. }
        | C::RequestTransfer { .. }
        | C::RequestDeferredTransfer { .. }
        | C::PlaceSignedOrder(_)
        | C::BlockTransfer(_)
        | C::RequestSigning { .. }
        | C::RequestRefill { .. }
        | C::AwaitLiquidity { .. }
        | C::RequestInternalTransfer(_)
        | C::ClearTransfer { .. }
        | C::RefuseTransfer { .. }
        | C::ExpireTransfer { .. }
        | C::CancelTransfer { .. }
        | C::StopTransfer { .. }
        | C::AuthorizeAttempt { .. }
        | C::AuthorizeBatch { .. }
        | C::AuthorizeReturn { .. }
        | C::SubsidizeFee { .. }
        | C::RaiseInternalMaxFee { .. }
        | C::SpeedUpTransfer { .. }
        | C::RecordUnfunded { .. }
        | C::RecordRefusal { .. }
        | C::RecordPartial { .. }
        | C::RecordSigned { .. }
        | C::FailTransfer { .. }
        | C::Freeze(_)
        | C::RecordHalt(_)
        | C::QuotePrice(_)
        | C::RecordScreening(_)
        | C::ReadList(_)
        | C::SetClientStatus(_)
        | C::RecordSubject(_)
        | C::RecordGateEvent(_)
        | C::Observe(_)
        | C::RecordScans { .. }
        | C::OpenReserves
        | C::CommitReserves(_)
        | C::SealReserves { .. }
        | C::AbortReserves(_)
        | C::RemarkReserves(_) => NotNeeded,
    }
}

/// Returns whether only the expiry of the earlier attempts prevents a double payment with `next`.
/// Signers can't tell whether one of them entered a block before it expired.
fn relies_on_expiry(transfer: &Transfer, next: &AttemptAuthorized) -> bool {
    transfer.attempts().is_some_and(|attempts| {
        attempts.request.intent.network().funds() == FundsModel::AccountWithExpiry
            && attempts.current.unsigned != next.unsigned
    })
}

impl ChainEvidence {
    /// Refuses a command's `events` unless the log has this evidence.
    pub(in crate::rules) fn check(&self, state: &State, events: &Events) -> Result<(), Refusal> {
        let is_credit = |event: &Event| matches!(event, Event::Deposit(DepositEvent::Credited(_)));
        // A repeated command produces no events. It needs no evidence, and its first execution has
        // already consumed the attestations.
        if events.0.is_empty() {
            return Ok(());
        }
        gate::check_evidence(state, self)?;
        match self {
            Self::Attested(fact) => observers::check(state, *fact),
            Self::AttestedClaim(claim) => check_claim(state, claim),
            Self::Final(ids) => {
                ids.iter().try_for_each(|id| scans::check_transfer_scanned(state, *id))
            }
            Self::AttestedDeposit(id) if events.any(is_credit) => {
                observers::check_deposit_observed(state, *id)
            }
            Self::AttestedDeposit(_) | Self::NotNeeded | Self::Unattested(_) => Ok(()),
        }
    }
}

fn is_open(state: &State, claim: &ChainClaim) -> bool {
    state.reconciliation.attestations.claim(claim.fact()).is_some_and(|open| open.claim == *claim)
}

/// Checks that an outcome's fee is within what the ledger can debit and, if the policy requires
/// observers, that the log has exactly this claim and enough of them have attested it.
fn check_claim(state: &State, claim: &ChainClaim) -> Result<(), Refusal> {
    if let ChainClaim::Outcome(TransferOutcome { transfer, fee, .. }) = *claim {
        let (limit, network) =
            (bookable_fee(state, transfer, fee), state.request(transfer)?.intent.network());
        if fee > limit {
            let [fee, limit] = [fee, limit].map(|fee| network.native_asset().amount(fee));
            return ErrorCode::MaxFee.refuse(reasons::max_fee_exceeded(fee, limit));
        }
    }
    let fact = claim.fact();
    match observers::required(state, fact) {
        None | Some(0) => Ok(()),
        Some(_) if is_open(state, claim) => observers::check(state, fact),
        Some(all) => {
            ErrorCode::ObserversMissing.refuse(reasons::attestations_missing(fact, all.into()))
        }
    }
}

/// Returns how much of a transaction's `fee` the ledger can debit, in base units.
///
/// On OP Stack networks, the L1 data fee can take it above the transfer's limit. If the policy
/// requires no observer who could attest that, the excess is left to reconciliation.
pub fn bookable_fee(state: &State, transfer: TransferId, fee: Amount) -> Amount {
    let facts = [AttestedFact::Outcome(transfer), AttestedFact::PaymentOrphaned(transfer)];
    let required = facts.into_iter().find_map(|fact| observers::required(state, fact));
    match (required, state.transfer(transfer).unfinalized_attempts()) {
        (None | Some(0), Some(attempts)) => fee.min(attempts.request.fee_limit()),
        _ => fee,
    }
}

/// Opens claims for observers to attest. Repeating an open one changes nothing.
pub(in crate::rules) fn record_claims(state: &State, claims: Vec<ChainClaim>) -> DecisionResult {
    // All are decided against the same state, so none may replace another.
    let facts: BTreeSet<_> = claims.iter().map(ChainClaim::fact).collect();
    if facts.len() < claims.len() {
        return ErrorCode::AttestationInvalid.refuse(reasons::claims_overlap());
    }
    claims.into_iter().map(|claim| record_claim(state, claim)).collect()
}

fn record_claim(state: &State, claim: ChainClaim) -> DecisionResult {
    if observers::required(state, claim.fact()).is_none_or(|observers| observers == 0) {
        return ErrorCode::AttestationInvalid.refuse(reasons::attestation_not_required());
    }
    if let ChainClaim::Outcome(outcome) = &claim {
        let transfer = state.transfer(outcome.transfer);
        let Some(attempts) = transfer.attempts() else { return transfer.wrong_state() };
        attempts.signed_attempt(outcome.attempt)?;
        deposit::check_name(outcome.block.hash.as_str())?;
    }
    if is_open(state, &claim) {
        return Ok(Events::default());
    }
    let recorded = ClaimRecorded { claim, after: state.head.position };
    Ok(Events::one(Stream::Reconciliation, ReconciliationEvent::from(recorded)))
}

/// Withdraws a claim, if it is open. That needs no evidence, because opening it needed none. But
/// once a reorg is attested, the ledger must follow it.
pub(in crate::rules) fn withdraw_claim(state: &State, fact: AttestedFact) -> DecisionResult {
    let Some(open) = state.reconciliation.attestations.claim(fact) else {
        return Ok(Events::default());
    };
    if open.claim.is_attested_reorg(state) {
        return ErrorCode::AttestationInvalid.refuse(reasons::reorg_already_attested());
    }
    Ok(Events::one(Stream::Reconciliation, ReconciliationEvent::from(ClaimWithdrawn { fact })))
}

impl ChainClaim {
    /// Returns whether this is the claim of a reorg, and all required observers have attested it.
    pub fn is_attested_reorg(&self, state: &State) -> bool {
        !matches!(self, Self::Outcome(_))
            && !state.reconciliation.attestations.authors(self.fact()).is_empty()
            && observers::missing_observers(state, self.fact()) == 0
    }

    /// Returns the block that a reorg is claimed to have removed, with its network. `None` for an
    /// outcome.
    pub fn orphaned_block<'a>(&self, state: &'a State) -> Option<(Network, &'a BlockRef)> {
        match *self {
            Self::Outcome(_) => None,
            Self::DepositOrphaned(id) => {
                let seen = state.deposit(id).seen()?;
                Some((state.network_of(seen.wallet)?, &seen.block))
            }
            Self::PaymentOrphaned(id) => {
                let Transfer::Confirmed(payment) = state.transfer(id) else { return None };
                Some((payment.attempts.request.intent.network(), &payment.confirmed.block))
            }
        }
    }
}

impl State {
    /// Returns the open claims of a reorg on `network`, each with the block that it concerns.
    pub fn reorg_claims(&self, network: Network) -> impl Iterator<Item = (&ChainClaim, &BlockRef)> {
        self.reconciliation.attestations.claims().filter_map(move |claim| {
            let (on, block) = claim.orphaned_block(self)?;
            (on == network).then_some((claim, block))
        })
    }
}
