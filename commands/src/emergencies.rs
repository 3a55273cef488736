//! Records the emergency halts that signers report, and keeps an alert open for each halt and each
//! suspension until a quorum has lifted it.
//!
//! A *halt* is a security officer's signed order, sent straight to the signers, to use no key. The
//! server learns of it only from them. A *suspension* is an officer's block on one user.

use crate::{
    Bus, CommandError, reasons,
    signers::Signers,
    worker::{Job, Next, StateReason, StepError, Wakeup},
};
use std::fmt;
use strongroom_domain::{Command, FreezeId, Reason, SignerId, Stream, UserId, governance::Role};

/// The job that records emergency halts and alerts on them. Its items are [`Emergency`] values.
pub struct Emergencies {
    /// Records the halts.
    pub bus: Bus,
    /// Provides the halts that each signer last reported.
    pub signers: Signers,
}

/// Something that a security officer has stopped.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Emergency {
    /// A halt that the log has recorded.
    Halt(FreezeId),
    /// A signer that reports halts which the log lacks.
    HaltedSigner(SignerId),
    /// A suspended user or service account.
    Suspension(UserId),
}

impl fmt::Display for Emergency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Halt(id) => id.fmt(f),
            Self::HaltedSigner(id) => id.fmt(f),
            Self::Suspension(id) => id.fmt(f),
        }
    }
}

impl Job for Emergencies {
    const NAME: &'static str = "emergencies";
    type Item = Emergency;
    type Scratch = ();

    fn items(&self) -> Vec<Emergency> {
        let signers = self.signers.unrecorded_halts().into_keys().map(Emergency::HaltedSigner);
        self.bus.read(|state| {
            let governance = state.governance.in_force().into_iter();
            let suspended = governance.flat_map(|governance| governance.suspensions.iter());
            let suspensions = suspended.map(|(user, _)| Emergency::Suspension(user));
            state.freezes.halts().map(Emergency::Halt).chain(signers).chain(suspensions).collect()
        })
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<Emergency> {
        match wakeup {
            Wakeup::Signers | Wakeup::Entry(Stream::Freezes | Stream::Governance) => self.items(),
            Wakeup::Entry(_) | Wakeup::Block(_) => vec![],
        }
    }

    async fn step(&self, emergency: &Emergency, (): &mut ()) -> Result<Next, StepError> {
        let reason = match *emergency {
            Emergency::Halt(id) => self.bus.read(|state| {
                let halt = state.freezes.get(id)?;
                Some(reasons::signers_halted(halt.user, &halt.reason))
            }),
            Emergency::HaltedSigner(signer) => self.record_halts(signer).await?,
            Emergency::Suspension(user) => self.bus.read(|state| {
                let suspension = state.governance.in_force().ok()?.suspensions.get(user)?;
                Some(reasons::suspension_in_force(suspension.officer, user, &suspension.reason))
            }),
        };
        // No wakeup names an emergency that has ended, and its alert must close promptly.
        let soon = self.bus.now().plus_seconds(1);
        let alert =
            |reason| Next::Wait(StateReason::new(reason).alert(Role::SecurityOfficer).until(soon));
        Ok(reason.map_or(Next::Done, alert))
    }
}

impl Emergencies {
    /// Records the signer's halts. Returns the reason for an alert if the log refuses any.
    async fn record_halts(&self, signer: SignerId) -> Result<Option<Reason>, StepError> {
        let mut refused = Vec::new();
        for (id, signed) in self.signers.unrecorded_halts().remove(&signer).unwrap_or_default() {
            match self.bus.record(Command::RecordHalt(signed)).await {
                Ok(_) => {}
                Err(CommandError::Refused(_)) => refused.push(id),
                Err(error) => return Err(error.into()),
            }
        }
        Ok((!refused.is_empty()).then(|| reasons::signer_halts_unrecordable(signer, refused)))
    }
}
