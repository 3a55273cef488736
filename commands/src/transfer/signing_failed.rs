//! Decides what follows if signers did not sign: the same request again, an attempt for other signers, or the end of the
//! transfer. An attempt names its signers, so others need a new attempt, with the same transaction. The log keeps
//! refusals, and a signer that refused a transaction isn't asked for it again. Other failures are only in memory.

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
pub enum SignerFailure {
    /// The same request may succeed in a moment. The signer is behind the log, or lost its session.
    Retry(Reason),
    /// It did not respond, or can't use its key now, for example because its HSM doesn't respond.
    Unavailable(Reason),
    /// The signers' parts make no signature. Nothing shows whose part was wrong.
    Suspected(Reason),
    /// A rule forbids it to sign this transaction. The log keeps the refusal.
    Refused(Refusal),
    /// `culprit` is proven to have cheated, so the key is quarantined until a quorum decides.
    Cheated { reason: Reason, culprit: Option<SignerId> },
}

pub(super) type Failures = BTreeMap<SignerId, SignerFailure>;

/// Explains a response that is not the expected one.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other response fits the request")]
pub fn signer_failure(signer: SignerId, response: SignerResponse) -> SignerFailure {
    match response {
        SignerResponse::Refused(refusal) if is_temporary(refusal.code) => {
            SignerFailure::Retry(refusal.reason)
        }
        SignerResponse::Refused(refusal) if is_about_the_log(refusal.code) => {
            SignerFailure::Unavailable(refusal.reason)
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
        // This is a bug of a program, so it proves nothing against the key.
        _ => SignerFailure::Unavailable(reasons::signer_responded_unexpectedly(signer)),
    }
}

/// The refusal concerns the log, its governance configuration or its checkpoints, and not this transfer.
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

/// What is known after an attempt was not signed.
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
    /// The signers to ask next, chosen among those that are willing. `None` if these are too few.
    pub next: Option<&'a [SignerId]>,
    /// How often in a row the current attempt was not signed.
    pub failures: u32,
    /// The approval has expired, so signers that come back would refuse.
    pub has_expired: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NextAttempt {
    /// Ask the same signers again.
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

/// After this many failures of the same signers, others are asked. In a pool, where each member has the whole key,
/// others are asked after the first failure.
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

/// After so many failures a signer that always asks for a retry counts as unresponsive, and others can be asked.
const MAX_RETRIES: u32 = 6;

impl Transfers {
    /// Decides what follows, and does it. `failures` is empty if the signers were not asked, because one of them is
    /// quarantined, has refused or can't use the key.
    pub(super) async fn signing_failed(
        &self,
        id: TransferId,
        attempts: &Attempts,
        failures: Failures,
        signing: &mut Signing,
    ) -> Result<Next, StepError> {
        let were_asked = !failures.is_empty();
        let recorded = self.record_failures(id, attempts, failures, signing).await?;
        let Some((reason, suspects)) = recorded else { return Ok(Next::Continue) };
        if let Some(next) = self.dissolve_batch(id, attempts, signing).await? {
            return Ok(next);
        }
        // Other signers wouldn't help, because none is suspected. The same ones are asked again
        // soon, or at an offline session.
        if were_asked && suspects.is_empty() {
            return self.signers.missing(reason, &attempts.current.signers);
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
            // Each attempt is an entry in the log, so every change of signers takes twice as many failures as
            // the one before, up to 128.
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
                // On a network of our own node, the transfer ends once its last order is over.
                if attempts.request.intent.network().has_own_node() {
                    return self.replace(id, attempts, Some(ReturnPurpose::Cancellation)).await;
                }
                // Signers refuse a cancellation if the approval to cancel the transfer has expired.
                let (role, reason) = if attempts.is_cancellation_approved() {
                    (Role::Initiator, reasons::cancellation_unsignable(reason))
                } else {
                    (Role::Administrator, reasons::replacement_unsignable(reason))
                };
                Ok(Next::Wait(StateReason::new(reason).alert(role)))
            }
            NextAttempt::Fail(reason) => self.give_up(id, attempts, reason, signing).await,
        }
    }

    /// Returns why the attempt was not signed, and the suspects: signers that may be the reason, so that others are
    /// preferred to them. Returns `None` if there is a new entry in the log about it. The next step reads that.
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
                    // Only once for each attempt, because the signer may say that it can use the
                    // key and then fail again.
                    if signing.failures == 1 {
                        self.signers.mark_key_unusable(signer, *key, &why);
                    }
                    reason = reasons::signer_did_not_sign(signer, why);
                    suspects.insert(signer);
                }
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

    /// Returns whether the refusal was new.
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

    /// After a cryptographic failure the key stays quarantined until a quorum decides.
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
        tracing::info!(transfer = %id, attempt = number, "other signers are asked");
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
        let command = if let Some(returns) = returns {
            let returned = ReturnAuthorized { returns, attempt };
            Command::AuthorizeReturn { transfer: id, returned }
        } else {
            let wallet = attempts.request.intent.wallet;
            let spends = self.bus.read(|state| active_wallet(state, wallet)?.funds.spends(id))?;
            Command::AuthorizeAttempt { transfer: id, attempt, spends }
        };
        self.execute(command).await
    }

    /// Whether the time within which the transfer was approved is over, by the server's clock. Never, for an internal
    /// transfer that needs no approval. For a batch, that of every member must be over.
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
                let proposal = request.proposal.and_then(|id| state.proposals.get(&id));
                let votes = proposal.and_then(|proposal| proposal.votes());
                votes.is_none_or(|votes| now >= votes.opened.approval_ends_at())
            })
        })
    }
}

/// Combines what signers say about a cheat. A culprit is named only if all name the same, because a cheat can accuse
/// an honest signer, too.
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
