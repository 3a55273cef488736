//! Records which *build* (the hash of its executable) each signer runs, and finds the signers whose
//! build the quorum hasn't *admitted*, that is, approved. Those get no new work.

use super::{Signers, peer::Peer};
use crate::{
    Bus, CommandError, reasons,
    worker::{Next, StateReason},
};
use std::collections::BTreeMap;
use strongroom_domain::{
    Command, Digest, Reason, SignerId, State, check_builds,
    governance::Role,
    signer::{BuildReport, Reachability},
};

/// A signer's last reported build, which the log may not have yet.
#[derive(Default)]
pub(super) struct HeardBuild {
    pub(super) build: Option<Digest>,
    /// The reason why the log lacks the signer's last report.
    pub(super) problem: Option<Reason>,
}

/// Records that the signer is connected and which build it runs, unless the log already has that.
/// If this fails, the signer stays connected, because it is still a witness, and its next report is
/// tried again.
pub(super) async fn record_report(peer: &Peer, bus: &Bus, report: Option<BuildReport>) {
    let signer = peer.signer;
    let problem = match report {
        None => Some(reasons::build_report_not_sent()),
        Some(report) if bus.read(|state| is_recorded(state, signer, &report)) => None,
        Some(report) => {
            let recorded = bus.record(Command::ReachSigner { signer, report }).await;
            recorded.err().map(|error| {
                if let CommandError::Refused(refusal) = error {
                    refusal.reason
                } else {
                    reasons::step_failed().with_diagnostic(error)
                }
            })
        }
    };
    peer.heard_build().problem = problem;
}

fn is_recorded(state: &State, id: SignerId, report: &BuildReport) -> bool {
    state.signers.get(&id).is_some_and(|signer| {
        signer.reach == Reachability::Active && signer.running.as_ref() == Some(&report.running)
    })
}

impl Signers {
    /// Returns the signers that get no new work because of their build, and why.
    pub(super) fn not_admitted(&self) -> BTreeMap<SignerId, Reason> {
        self.0.bus.read(|state| {
            let Ok(governance) = state.governance.in_force() else { return BTreeMap::new() };
            let reason = |id: &SignerId| {
                // A signer that is catching up, or whose clock is wrong, may run a different build
                // than the log shows.
                let heard = self.0.peers.get(id).and_then(|peer| peer.heard_build().build);
                match heard.filter(|build| !governance.admits(*build)) {
                    Some(build) => Some(reasons::signer_build_not_admitted(*id, build)),
                    None => check_builds(state, [id]).err().map(|refusal| refusal.reason),
                }
            };
            governance.signers.keys().filter_map(|id| Some((*id, reason(id)?))).collect()
        })
    }

    /// Returns those of `participants` whose build is admitted, in the same order.
    pub(crate) fn admitted(&self, participants: &[SignerId]) -> Vec<SignerId> {
        let not_admitted = self.not_admitted();
        participants.iter().copied().filter(|id| !not_admitted.contains_key(id)).collect()
    }

    /// Raises an alert if the log lacks the signer's report, or if its build is not admitted.
    pub(super) fn check_build(&self, signer: SignerId) -> Next {
        let problem = self.0.peers.get(&signer).and_then(|peer| peer.heard_build().problem.clone());
        if let Some(problem) = problem {
            let reason = reasons::build_report_missing(problem);
            return Next::Wait(StateReason::new(reason).alert(Role::Administrator));
        }
        match self.not_admitted().remove(&signer) {
            Some(reason) => Next::Wait(
                StateReason::new(reasons::admitted_build_needed(reason)).alert(Role::Administrator),
            ),
            None => Next::Done,
        }
    }
}
