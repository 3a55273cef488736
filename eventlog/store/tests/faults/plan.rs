//! Randomly chooses the faults for one *run* of the simulation, which lasts from a start of the
//! host to a power cut or kill.

use crate::disk::{End, Fault};
use strongroom_testkit::random::Random;

/// The faults, length and ending of one run.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) faults: Vec<Fault>,
    /// The number of random operations to perform on the log.
    pub(crate) steps: u64,
    /// How the run ends, unless a fault ends it earlier.
    pub(crate) end: End,
}

impl Plan {
    /// Draws a plan. `used` is the current disk usage in bytes, and `lies` allows syncs that
    /// falsely report success.
    pub(crate) fn draw(random: &mut Random, used: usize, lies: bool) -> Self {
        let mut faults = Vec::new();
        match random.below(if lies { 12 } else { 9 }) {
            0 => {}
            1 | 2 => faults
                .push(Fault::SyncFails { at: random.scaled(40), drops_dirty: random.once_in(2) }),
            3 => faults.push(Fault::Full {
                bytes: used + usize::try_from(random.scaled(400_000)).unwrap(),
            }),
            4 => faults.push(Fault::WriteFails { at: random.scaled(400) }),
            5 => faults.push(Fault::ReadFails { at: random.scaled(60) }),
            6 => faults.push(Fault::ReadShort { at: random.scaled(60) }),
            7 => faults.push(Fault::PowerCut { at: random.scaled(500) }),
            8 => faults.push(Fault::Kill { at: random.scaled(500) }),
            _ => {
                faults.push(Fault::SyncLies { from: random.scaled(20) });
                faults.push(Fault::PowerCut { at: 20 + random.scaled(500) });
            }
        }
        let end = if random.once_in(2) { End::PowerCut } else { End::Kill };
        Self { faults, steps: 4 + random.below(14), end }
    }
}
