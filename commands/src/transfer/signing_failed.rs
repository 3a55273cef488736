//! Decides what follows when signers don't sign: a retry, an attempt for different signers, or the
//! end of the transfer.
//!
//! An attempt names its signers, so different ones need a new attempt with the same transaction.
//! The log records refusals, and a signer that has refused a transaction doesn't get it again.
//! Other failures are kept in memory only.

use super::{Transfers, sign::Signing, wait_for_key};
use crate::{
    Request,
    lookup::{active_wallet, key_and_participants},
    reasons,
    signers::is_temporary,
    worker::{Next, StateReason, StepError},
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Actor, Command, ErrorCode, KeyId, Reason, Refusal, SignerId, TransferId,
    governance::Role,
    key::Quarantined,
    protocol::SignerResponse,
    transfer::{AttemptAuthorized, AttemptRefused, Attempts, ReturnAuthorized, ReturnPurpose},
};

/// Why a signer did not do its part.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "each variant documents its fields")]
pub enum SignerFailure {
    /// The same request may succeed shortly, for example because the signer is behind the log or
    /// lost its session.
    Retry(Reason),
    /// The signer didn't respond or can't use its key now, for example because its HSM is
    /// unresponsive.
    Unavailable(Reason),
    /// The partial signatures don't combine into a valid one, and the faulty signer can't be
    /// identified.
    Suspected(Reason),
    /// The signer's spending limits don't allow this transaction now.
    OverLimit(Reason),
    /// A rule forbids the signer to sign this transaction. The log records the refusal.
    Refused(Refusal),
    /// The signer accuses `culprit` of provable cheating, as `reason` describes, so the key is
    /// quarantined until a quorum decides.
    Cheated { reason: Reason, culprit: Option<SignerId> },
}

pub(super) type Failures = BTreeMap<SignerId, SignerFailure>;

/// Classifies an unexpected response to a signing request.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other response fits the request")]
pub fn signer_failure(signer: SignerId, response: SignerResponse) -> SignerFailure {
    match response {
        SignerResponse::Refused(refusal) if is_temporary(refusal.code) => {
            SignerFailure::Retry(refusal.reason)
        }
        SignerResponse::Refused(refusal) if is_about_the_log(refusal.code) => {
            SignerFailure::Unavailable(refusal.reason)
        }
        SignerResponse::Refused(Refusal { code: ErrorCode::SignerSpendingLimit, reason }) => {
            SignerFailure::OverLimit(reason)
        }
        SignerResponse::Refused(refusal) => SignerFailure::Refused(refusal),
        SignerResponse::Unavailable { reason } => SignerFailure::Unavailable(
            reasons::signer_reports_unavailable().with_diagnostic(reason),
        ),
        SignerResponse::Corrupt { reason, culprit: culprit @ Some(_) } => {
            SignerFailure::Cheated { reason, culprit }
        }
        // Its own disk or HSM is corrupt. The other signers can still use the key.
        SignerResponse::Corrupt { reason, culprit: None } => {
            SignerFailure::Unavailable(reasons::signer_reports_corruption(reason))
        }
        // This is a software bug, so it is no evidence against the key.
        _ => SignerFailure::Unavailable(reasons::signer_responded_unexpectedly(signer)),
    }
}

/// Returns the signers that refused because of their spending limits, and why.
fn over_limit(failures: &Failures) -> BTreeMap<SignerId, Reason> {
    let refusals = failures.iter().filter_map(|(signer, failure)| {
        let SignerFailure::OverLimit(cause) = failure else { return None };
        Some((*signer, cause.clone()))
    });
    refusals.collect()
}

/// Returns whether a refusal concerns the log, its governance configuration or its checkpoints,
/// rather than this transfer.
const fn is_about_the_log(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::LogUnlawful
            | ErrorCode::SignerLogFork
            | ErrorCode::SignerVersion
            | ErrorCode::SignerGenesis
            | ErrorCode::SignerCheckpoint
    )
}

/// The inputs of [`next_attempt`]: the situation after an attempt wasn't signed.
#[derive(Clone, Copy, Debug)]
pub struct FailedSigning<'a> {
    /// The key's participants that are not quarantined, in the key's order.
    pub participants: &'a [SignerId],
    /// The number of participants that must sign.
    pub threshold: usize,
    /// The signers of the current attempt.
    pub current: &'a [SignerId],
    /// The signers that refused the transfer.
    pub refused: &'a BTreeSet<SignerId>,
    /// The signers that can't be reached or can't use the key, and why.
    pub unable_signers: &'a BTreeMap<SignerId, Reason>,
    /// The signers to use next, chosen among those that haven't refused. `None` if there are too
    /// few.
    pub next: Option<&'a [SignerId]>,
    /// The number of consecutive failures to sign the current attempt.
    pub failures: u32,
    /// Whether the approval has expired, so that signers that come back would refuse.
    pub has_expired: bool,
}

/// How a transfer continues after its signers failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NextAttempt {
    /// Retry with the same signers.
    Repeat,
    /// Authorize the same transaction for these signers.
    Authorize(Vec<SignerId>),
    /// Wait until enough signers can be reached.
    Wait(Reason),
    /// Too many signers are quarantined or have refused, so only humans can help.
    Blocked(Reason),
    /// No signature exists, and too few signers will ever sign.
    Fail(Reason),
}

/// After this many failures of the same signers, others are chosen. In a pool, where each member
/// has the whole key, that happens after the first failure.
const FAILURES_BEFORE_OTHERS: u32 = 2;

/// Decides how to continue after signers failed.
pub fn next_attempt(signing: FailedSigning<'_>) -> NextAttempt {
    let FailedSigning { participants, threshold, current, refused, unable_signers, .. } = signing;
    let is_pool = threshold == 1 && participants.len() > 1;
    let max_failures = if is_pool { 0 } else { FAILURES_BEFORE_OTHERS };
    if participants.len() < threshold {
        return NextAttempt::Blocked(reasons::too_many_signers_quarantined(
            threshold,
            participants.len(),
        ));
    }
    let willing: Vec<_> = participants.iter().filter(|id| !refused.contains(id)).copied().collect();
    if willing.len() < threshold {
        return NextAttempt::Fail(reasons::too_many_signers_refused(
            threshold,
            participants.len(),
            refused.len(),
        ));
    }
    let are_willing = current.iter().all(|id| willing.contains(id));
    if are_willing && signing.failures < max_failures {
        let unavailable = describe_unable(current, unable_signers);
        return if unavailable.is_empty() {
            NextAttempt::Repeat
        } else {
            NextAttempt::Wait(reasons::awaiting_attempt_signers(unavailable))
        };
    }
    match signing.next {
        Some(signers) if signers == current => NextAttempt::Repeat,
        Some(signers) => NextAttempt::Authorize(signers.to_vec()),
        None => {
            let reason = reasons::too_few_signers_available(
                threshold,
                participants.len(),
                describe_unable(&willing, unable_signers),
            );
            if signing.has_expired { NextAttempt::Fail(reason) } else { NextAttempt::Wait(reason) }
        }
    }
}

/// Lists those of `signers` that can't sign, and why.
pub(super) fn describe_unable(
    signers: &[SignerId],
    unable_signers: &BTreeMap<SignerId, Reason>,
) -> Vec<Reason> {
    let describe =
        |id: &SignerId| Some(reasons::signer_problem(*id, unable_signers.get(id)?.clone()));
    signers.iter().filter_map(describe).collect()
}

/// Returns the alert for an attempt that signers refuse, while only the chain can end the transfer.
fn unsignable(attempts: &Attempts, cause: Reason) -> StateReason {
    // Signers refuse a cancellation if the approval to cancel the transfer has expired.
    let (role, reason) = if attempts.is_cancellation_approved() {
        (Role::Initiator, reasons::cancellation_unsignable(cause))
    } else if matches!(attempts.returns, Some(ReturnPurpose::Cpfp { .. })) {
        (Role::Initiator, reasons::cpfp_child_unsignable(cause))
    } else {
        (Role::Administrator, reasons::replacement_unsignable(cause))
    };
    StateReason::new(reason).alert(role)
}

/// After this many failures, a signer that keeps requesting a retry counts as unresponsive, and
/// others can be chosen.
const MAX_RETRIES: u32 = 6;

impl Transfers {
    /// Decides what follows a failure to sign, and does it. `failures` is empty if no requests were
    /// sent, because a signer is quarantined, has refused or can't use the key.
    pub(super) async fn signing_failed(
        &self,
        id: TransferId,
        attempts: &Attempts,
        failures: Failures,
        signing: &mut Signing,
    ) -> Result<Next, StepError> {
        let were_asked = !failures.is_empty();
        let over_limit = over_limit(&failures);
        let recorded = self.record_failures(id, attempts, failures, signing).await?;
        let Some((reason, suspects)) = recorded else { return Ok(Next::Continue) };
        if let Some(next) = self.dissolve_batch(id, attempts, signing).await? {
            return Ok(next);
        }
        if let Some((signer, cause)) = over_limit.first_key_value() {
            let refusers = over_limit.keys().copied().collect();
            let example = (*signer, cause.clone());
            return self.limit_reached(id, attempts, &refusers, example, signing).await;
        }
        // No signer is suspected, so others wouldn't help. Retry the same ones soon, or at an
        // offline session.
        if were_asked && suspects.is_empty() {
            return self.await_signers(attempts, reason);
        }
        let current = &attempts.current;
        let (key, participants) =
            match self.bus.read(|state| key_and_participants(state, current.key)) {
                Ok(loaded) => loaded,
                Err(refusal) => return Ok(wait_for_key(&refusal)),
            };
        let threshold = usize::from(key.plan.threshold);
        let mut willing = participants.clone();
        willing.retain(|signer| !attempts.refused.contains(signer));
        let are_willing = current.signers.iter().all(|signer| willing.contains(signer));
        let next = next_attempt(FailedSigning {
            participants: &participants,
            threshold,
            current: &current.signers,
            refused: &attempts.refused,
            unable_signers: &self.signers.unable_signers(current.key),
            next: self.signers.choose(current.key, &willing, threshold).as_deref(),
            failures: signing.failures,
            // A cancellation needs no approval.
            has_expired: attempts.returns.is_none() && self.has_expired(attempts),
        });
        match next {
            NextAttempt::Repeat => Err(StepError::Unavailable(reason)),
            NextAttempt::Wait(reason) => Err(StepError::Unavailable(reason)),
            // Each attempt is an entry in the log, so every change of signers takes twice as many
            // failures as the one before, up to 128.
            NextAttempt::Authorize(_)
                if are_willing && signing.failures < (1 << signing.signer_changes.min(7)) =>
            {
                Err(StepError::Unavailable(reason))
            }
            NextAttempt::Authorize(signers) => {
                signing.signer_changes = signing.signer_changes.saturating_add(1);
                self.retry_with_other_signers(id, attempts, signers).await
            }
            NextAttempt::Blocked(reason) => {
                Ok(Next::Wait(StateReason::new(reason).alert(Role::Initiator)))
            }
            // An earlier attempt may be on the chain, which then decides.
            NextAttempt::Fail(reason)
                if !attempts.complete.is_empty() || attempts.returns.is_some() =>
            {
                // On our Lightning node, the transfer ends once its last order has finished.
                if attempts.request.intent.network().has_own_node() {
                    return self.replace(id, attempts, Some(ReturnPurpose::Cancellation)).await;
                }
                Ok(Next::Wait(unsignable(attempts, reason)))
            }
            NextAttempt::Fail(reason) => self.give_up(id, attempts, reason, signing).await,
        }
    }

    /// Returns why the attempt wasn't signed, and the suspects: signers that may be the cause, so
    /// that others are preferred. Returns `None` if it recorded a new entry, which the next step
    /// reads.
    async fn record_failures(
        &self,
        id: TransferId,
        attempts: &Attempts,
        failures: Failures,
        signing: &mut Signing,
    ) -> Result<Option<(Reason, BTreeSet<SignerId>)>, StepError> {
        let AttemptAuthorized { attempt, key, signers, .. } = &attempts.current;
        signing.failures = signing.failures.saturating_add(1);
        let mut reason = reasons::signature_not_returned();
        let mut has_recorded = false;
        let mut suspects = BTreeSet::<SignerId>::new();
        let mut accusations = Vec::new();
        for (signer, failure) in failures {
            tracing::warn!(transfer = %id, %signer, ?failure, "a signer did not sign");
            match failure {
                SignerFailure::Retry(why) => {
                    reason = reasons::signer_did_not_sign(signer, why);
                    if signing.failures >= MAX_RETRIES {
                        suspects.extend(signers);
                    }
                }
                // Other signers wouldn't respond sooner.
                SignerFailure::Unavailable(why) if self.signers.needs_offline_session(signer) => {
                    reason = why;
                }
                SignerFailure::Unavailable(why) => {
                    // Mark it only once per attempt, because the signer may report that the key is
                    // usable and then fail again.
                    if signing.failures == 1 {
                        self.signers.mark_key_unusable(signer, *key, &why);
                    }
                    reason = reasons::signer_did_not_sign(signer, why);
                    suspects.insert(signer);
                }
                SignerFailure::OverLimit(why) => reason = why,
                SignerFailure::Suspected(why) => {
                    reason = why;
                    suspects.insert(signer);
                }
                SignerFailure::Refused(refusal) => {
                    has_recorded |= self.record_refusal(id, *attempt, signer, refusal).await?;
                }
                SignerFailure::Cheated { reason, culprit } => {
                    accusations.push((signer, reason, culprit));
                }
            }
        }
        self.signers.failed(*key, signers, &suspects);
        if let Some(Quarantined { reason, culprit }) = combine_accusations(&accusations) {
            self.quarantine_key(id, *key, reason, culprit).await?;
            has_recorded = true;
        }
        Ok((!has_recorded).then_some((reason, suspects)))
    }

    /// Records a signer's refusal, and returns whether it was new.
    pub(super) async fn record_refusal(
        &self,
        transfer: TransferId,
        attempt: u32,
        signer: SignerId,
        refusal: Refusal,
    ) -> Result<bool, StepError> {
        let Refusal { code, reason } = refusal;
        let refused = AttemptRefused { attempt, signer, code, reason };
        let command = Command::RecordRefusal { transfer, refused };
        let request = Request::new(command, Actor::Signer(signer));
        Ok(!self.bus.execute(request).await?.events.is_empty())
    }

    /// Quarantines the key after a cryptographic failure, until a quorum decides.
    pub(super) async fn quarantine_key(
        &self,
        id: TransferId,
        key: KeyId,
        reason: Reason,
        culprit: Option<SignerId>,
    ) -> Result<Next, StepError> {
        tracing::error!(transfer = %id, %key, %reason, ?culprit, "a key is quarantined");
        let quarantined = Quarantined { reason, culprit };
        self.execute(Command::QuarantineKey { key, quarantined }).await
    }

    /// Authorizes the same transaction for other signers. It excludes every attempt before it.
    pub(super) async fn retry_with_other_signers(
        &self,
        id: TransferId,
        attempts: &Attempts,
        signers: Vec<SignerId>,
    ) -> Result<Next, StepError> {
        let number = attempts.current.attempt.saturating_add(1);
        let attempt = AttemptAuthorized { attempt: number, signers, ..attempts.current.clone() };
        tracing::info!(transfer = %id, attempt = number, "retrying with different signers");
        self.authorize(id, attempts, attempts.returns, attempt).await
    }

    /// Authorizes an attempt that excludes the earlier ones.
    pub(super) async fn authorize(
        &self,
        id: TransferId,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
        attempt: AttemptAuthorized,
    ) -> Result<Next, StepError> {
        if matches!(returns, Some(ReturnPurpose::Cpfp { .. }))
            && let Some(next) = self.wait_for_child_approval(attempts)
        {
            return Ok(next);
        }
        self.execute(self.authorization(id, attempts, returns, attempt)?).await
    }

    /// Returns the command that authorizes a transfer's next attempt.
    pub(super) fn authorization(
        &self,
        id: TransferId,
        attempts: &Attempts,
        returns: Option<ReturnPurpose>,
        attempt: AttemptAuthorized,
    ) -> Result<Command, StepError> {
        if let Some(returns) = returns {
            let returned = ReturnAuthorized { returns, attempt };
            return Ok(Command::AuthorizeReturn { transfer: id, returned });
        }
        let wallet = attempts.request.intent.wallet;
        let spends = self.bus.read(|state| active_wallet(state, wallet)?.funds.spends(id))?;
        Ok(Command::AuthorizeAttempt { transfer: id, attempt, spends })
    }

    /// Returns whether the transfer's approval has expired, by the server's clock. An internal
    /// transfer that needs no approval never expires, and a batch only once every member has.
    pub(super) fn has_expired(&self, attempts: &Attempts) -> bool {
        if attempts.request.is_automatic() {
            return false;
        }
        let now = self.bus.now();
        self.bus.read(|state| {
            let withdrawals = attempts.request.withdrawals().iter();
            let members = withdrawals
                .filter_map(|withdrawal| state.transfers.get(&withdrawal.transfer)?.request());
            members.chain([&attempts.request]).all(|request| {
                let votes = state.approval_of(request);
                votes.is_none_or(|votes| now >= votes.approval_ends_at())
            })
        })
    }
}

/// Combines the signers' accusations. Names a culprit only if all name the same one, because a
/// malicious signer can accuse an honest one too.
fn combine_accusations(
    accusations: &[(SignerId, Reason, Option<SignerId>)],
) -> Option<Quarantined> {
    let (_, _, culprit) = accusations.first()?;
    let agree = accusations.iter().all(|(_, _, other)| other == culprit);
    let statements =
        accusations.iter().map(|(accuser, reason, _)| reasons::signer_accusation(*accuser, reason));
    let reason = reasons::signing_aborted(statements.collect());
    Some(Quarantined { reason, culprit: culprit.filter(|_| agree) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    #[test]
    fn no_signer_is_blamed_if_a_cheat_accuses_an_honest_one() {
        let [honest, cheat, other] = [1, 2, 3].map(|n| SignerId(Uuid::from_u128(n)));
        let culprit = |accusations: &[(SignerId, SignerId)]| {
            let accusations = accusations.iter().map(|(accuser, suspect)| {
                (*accuser, reasons::partial_signature_rejected(), Some(*suspect))
            });
            combine_accusations(&accusations.collect::<Vec<_>>()).unwrap().culprit
        };
        assert_eq!(combine_accusations(&[]), None);
        assert_eq!(culprit(&[(honest, cheat)]), Some(cheat));
        assert_eq!(culprit(&[(honest, cheat), (other, cheat)]), Some(cheat));
        assert_eq!(culprit(&[(honest, cheat), (cheat, honest)]), None);
    }
}
