//! Raises an alert for each kind of *finding*: a problem that the audit checks detect while this
//! service verifies its copy of the log.
//!
//! A finding stays in the log for good, so its alert closes a day after this process first saw it.
//! The entry's own time isn't used, because the custody server chooses it.

use std::time::Duration;

use strongroom_domain::governance::Role;
use strongroom_follower::VerifiedLog;
use strongroom_replay::FindingKind;
use strongroom_service::clock;
use strongroom_worker::{Job, Next, StateReason, StepError, after};
use tokio::time::Instant;

use crate::reasons;

const ALERT_FOR: Duration = Duration::from_hours(24);
const INTERVAL: Duration = Duration::from_secs(20);

/// The job that reports findings. Its items are their kinds.
pub(crate) struct Findings(pub(crate) VerifiedLog);

impl Job for Findings {
    const NAME: &'static str = "findings";
    type Item = FindingKind;
    /// The position of the latest finding, and when this job first saw it.
    type Scratch = Option<(u64, Instant)>;

    fn items(&self) -> Vec<FindingKind> {
        FindingKind::ALL.into()
    }

    async fn step(&self, kind: &FindingKind, seen: &mut Self::Scratch) -> Result<Next, StepError> {
        let recent = self.0.latest_finding(*kind).filter(|finding| {
            seen.take_if(|(position, _)| *position != finding.position);
            let (_, since) = seen.get_or_insert_with(|| (finding.position, Instant::now()));
            since.elapsed() < ALERT_FOR
        });
        let wait = match recent {
            Some(finding) => {
                let reason =
                    reasons::audit_finding(finding.position).with_diagnostic(finding.message);
                StateReason::new(reason).alert(Role::SecurityOfficer)
            }
            None => StateReason::new(reasons::no_recent_finding()),
        };
        Ok(Next::Wait(wait.until(after(clock::now(), INTERVAL))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{copy::LogCopy, read_copy};
    use std::io::Cursor;
    use strongroom_chains_testkit::{Steps as _, ids::ETH, scenario};
    use strongroom_follower::{Follower, FollowerSnapshots};
    use strongroom_replay::LogSource;
    use strongroom_secrets::Secret;
    use strongroom_store_testkit::export_bytes;

    #[test]
    fn a_start_resumes_from_a_snapshot_only_if_the_copy_has_its_last_entry() {
        let mut ledger = scenario::sample_with_invalid_attempt();
        let (data, genesis) = (tempfile::tempdir().unwrap(), ledger.history[0].head.leaf);
        let passphrase = Secret::new(format!("random-key:{}", "07".repeat(32)).into_bytes());
        let open = |copy: &std::path::Path, pinned| {
            let snapshots = FollowerSnapshots::open(&data.path().join("s"), &passphrase, genesis);
            Follower::open_with(LogCopy::open(copy).unwrap(), pinned, Some(snapshots.unwrap()))
        };
        let export =
            |entries: &[_]| LogSource::reader(Box::new(Cursor::new(export_bytes(entries))));
        let mut first = open(data.path(), genesis).unwrap();
        first.read(export(&ledger.entries), None).unwrap();
        first.write_snapshot().unwrap();
        ledger.receive(ETH, 9, 5_000);
        first.read(export(&ledger.entries), None).unwrap();
        drop(first);

        // A replay from the first entry would reject this pin.
        let resumed = open(data.path(), strongroom_domain::Digest::ZERO).unwrap().verified_log();
        assert_eq!(resumed.read(|state| state.digest().unwrap()), ledger.state.digest().unwrap());
        for kind in FindingKind::ALL {
            let is_found = resumed.latest_finding(kind).is_some();
            assert_eq!(is_found, kind == FindingKind::InvalidAttempt, "{kind}");
        }
        let restored = tempfile::tempdir().unwrap();
        assert_eq!(open(restored.path(), genesis).unwrap().size(), 0);
    }

    #[tokio::test]
    async fn an_observer_alerts_on_an_invalid_attempt_and_keeps_following() {
        let mut ledger = scenario::sample_with_invalid_attempt();
        ledger.see_deposit(ETH, 9, 5_000).unwrap();
        let (data, genesis) = (tempfile::tempdir().unwrap(), ledger.history[0].head.leaf);
        let export = LogSource::reader(Box::new(Cursor::new(export_bytes(&ledger.entries))));
        let copy = LogCopy::open(data.path()).unwrap();
        let mut follower = Follower::open(copy, genesis).unwrap();
        follower.read(export, None).unwrap();

        // The follower still has the copy open, as a running service would.
        let restarted = read_copy(data.path(), genesis).unwrap();
        assert!(restarted.read(|state| state.has_deposit_in_block(ETH.deposit(9))));
        let job = Findings(restarted);
        for kind in job.items() {
            let Ok(Next::Wait(wait)) = job.step(&kind, &mut None).await else { unreachable!() };
            assert_eq!(wait.alert.is_some(), kind == FindingKind::InvalidAttempt, "{kind}");
        }
    }
}
