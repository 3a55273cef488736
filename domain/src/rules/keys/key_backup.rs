//! Records signers' signed reports of key share backups and recovery drills.
//!
//! In a *backup*, a signer splits its share into shards for security officers. In a *drill*, it
//! checks that their shards still reconstruct the share. Stale reports are refused, because they
//! prove nothing about the present.

use super::signers;
use crate::{
    aggregates::keys::key::{self, BackedUp, RecoveryDrilled},
    rules::{DecisionResult, approval_message, check_trusted},
    state::State,
};
use strongroom_primitives::{ErrorCode, KeyId, Refusal, SignerId, TimeSpan, Timestamp, reasons};

/// How far a signer's clock may be ahead of the log's, in seconds.
const MAX_AHEAD_S: u64 = 600;

/// The maximum age of a report when it is recorded, in seconds. Generous, because users carry
/// reports from the signer by hand.
const MAX_REPORT_AGE_S: u64 = 7 * 86_400;

/// Refuses a report that is dated in the future or is stale.
fn check_time(taken_at: Timestamp, now: Timestamp) -> Result<(), Refusal> {
    if taken_at > now.plus_seconds(MAX_AHEAD_S) {
        return ErrorCode::KeyBackup.refuse(reasons::signed_in_future(taken_at, now));
    }
    if taken_at.plus_seconds(MAX_REPORT_AGE_S) < now {
        return ErrorCode::KeyBackup
            .refuse(reasons::backup_report_expired(taken_at, TimeSpan(MAX_REPORT_AGE_S)));
    }
    Ok(())
}

/// Checks that the signer signed the report and is not quarantined.
fn check_report(
    state: &State,
    signer: SignerId,
    text: &str,
    signature: &strongroom_primitives::Bytes,
) -> Result<(), Refusal> {
    if !signers::has_signed(state, signer, text, signature)? {
        return ErrorCode::KeyBackup.refuse(reasons::backup_report_signature_invalid(signer));
    }
    check_trusted(state, [&signer])
}

/// Records a backup. Every shard holder must be a user in the governance configuration.
pub(in crate::rules) fn back_up(
    state: &State,
    id: KeyId,
    backed_up: BackedUp,
    now: Timestamp,
) -> DecisionResult {
    let governance = state.governance.in_force()?;
    let signer = backed_up.signer;
    let text = approval_message::backup(governance.log, id, &backed_up);
    check_report(state, signer, &text, &backed_up.signature)?;
    check_time(backed_up.taken_at, now)?;
    let unknown_user = backed_up.officers.iter().find(|id| !governance.users.contains_key(id));
    if let Some(unknown_user) = unknown_user {
        return ErrorCode::KeyBackup.refuse(reasons::shard_holder_not_enrolled(*unknown_user));
    }
    state.decide_key(id, key::Command::BackUp(backed_up))
}

/// Records a recovery drill.
pub(in crate::rules) fn drill(
    state: &State,
    id: KeyId,
    drilled: RecoveryDrilled,
    now: Timestamp,
) -> DecisionResult {
    let governance = state.governance.in_force()?;
    let signer = drilled.signer;
    let text = approval_message::drill(governance.log, id, &drilled);
    check_report(state, signer, &text, &drilled.signature)?;
    check_time(drilled.taken_at, now)?;
    state.decide_key(id, key::Command::Drill(drilled))
}
