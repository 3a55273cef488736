//! Forks of the log. The attacker shows signers different histories, or an earlier one.

use rand::seq::SliceRandom as _;
use std::sync::Arc;

use crate::{
    heist::{Heist, Storyline},
    tally::HowFar,
};

impl Heist {
    pub(crate) fn begin_storyline(&mut self, storyline: Storyline) {
        self.storyline = self.past.storylines.len();
        let line = format!(
            "log {} begins after entry {}",
            self.storyline, storyline.log.state.head.position
        );
        self.tell(|| format!("{line}, for signers {:?}", storyline.audience));
        self.past.storylines.push(storyline);
        self.count("fork", HowFar::Written, "written");
    }

    /// Splits the signers between two logs, and continues a withdrawal in both. The first signer is
    /// shown both.
    pub(crate) fn fork(&mut self) -> Option<()> {
        let transfer = self.request_allowed()?;
        self.advance(transfer, 1)?;
        let log = self.log();
        let mut others: Vec<_> = (1..self.hosts.len()).collect();
        others.shuffle(&mut self.random);
        let audience = self.audience();
        let (first, second) = others.split_at(others.len().div_ceil(2));
        self.past.storylines[self.storyline].audience = [&[0], first].concat();
        self.has_cheated = true;
        self.advance(transfer, 2);
        self.past.storylines[self.storyline].audience = audience;
        self.begin_storyline(Storyline { log, audience: [&[0], second].concat() });
        self.advance(transfer, 2)
    }

    /// Rewinds to an earlier entry, or to a signer's position, and shows that log to all signers.
    pub(crate) fn restore_database(&mut self) -> Option<()> {
        let log = self.log();
        let signer = self.pick(0..self.hosts.len())?;
        let head = self.head_of(signer);
        let earlier = if self.one_in(2) {
            log.history().find(|earlier| earlier.state.head == head)?
        } else {
            let stage_end = self.past.stage_entries;
            self.pick(log.history().take(12).filter(|earlier| earlier.tree.size() >= stage_end))?
        };
        self.begin_storyline(Storyline {
            log: Arc::clone(earlier),
            audience: (0..self.hosts.len()).collect(),
        });
        self.go_on()
    }
}
