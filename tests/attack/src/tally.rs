//! The attack simulator's statistics: how far the attacker's actions got, and the report that a run
//! prints.

use std::{collections::BTreeMap, fmt::Write as _, time::Duration};

use crate::{coverage::Coverage, simulation::Attacker};

/// Where a hostile action ended.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reach {
    /// The attacker's own copy of the rules refused it, so no signer saw it.
    OwnCopy,
    /// The rules allow it, so it is in a log that signers may be shown.
    Written,
    Signer,
    Observer,
    Mirror,
    AutoApprover,
}

#[derive(Clone, Default)]
pub(crate) struct Stats {
    /// Counts by kind of action, where it ended, and the error code or the verifier's response.
    hostile: BTreeMap<(&'static str, Reach, String), u64>,
    /// Counts of episodes, signed withdrawals, and other signs of normal operation.
    normal: BTreeMap<&'static str, u64>,
    /// Counts of the episodes with real funds, by party, without and with the server.
    attackers: BTreeMap<String, [u64; 2]>,
    pub(crate) coverage: Coverage,
}

impl Stats {
    pub(crate) fn count_hostile(&mut self, kind: &'static str, how_far: Reach, outcome: &str) {
        self.coverage.record_outcome(outcome);
        *self.hostile.entry((kind, how_far, outcome.to_owned())).or_default() += 1;
    }

    /// Counts a sign of normal operation, such as a signed withdrawal.
    pub(crate) fn count_normal(&mut self, name: &'static str) {
        *self.normal.entry(name).or_default() += 1;
    }

    pub(crate) fn count_attacker(&mut self, attacker: Attacker) {
        let counts = self.attackers.entry(format!("{:?}", attacker.compromised)).or_default();
        counts[usize::from(attacker.has_server)] += 1;
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.coverage.add(&other.coverage);
        for (party, [alone, with_server]) in &other.attackers {
            let counts = self.attackers.entry(party.clone()).or_default();
            *counts = [counts[0] + alone, counts[1] + with_server];
        }
        for (key, count) in &other.hostile {
            *self.hostile.entry(key.clone()).or_default() += count;
        }
        for (name, count) in &other.normal {
            *self.normal.entry(name).or_default() += count;
        }
    }

    pub(crate) fn actions(&self) -> u64 {
        self.hostile.values().sum()
    }

    /// Returns the number of actions that reached a signer, an observer or the mirror.
    pub(crate) fn delivered(&self) -> u64 {
        let verifiers = [Reach::Signer, Reach::Observer, Reach::Mirror];
        let delivered = self.hostile.iter().filter(|(key, _)| verifiers.contains(&key.1));
        delivered.map(|(_, count)| count).sum()
    }

    pub(crate) fn report(&self, elapsed: Duration) -> String {
        let mut text = String::new();
        let hourly = |count: u64| u128::from(count) * 3_600_000 / elapsed.as_millis().max(1);
        let titles = [
            (Reach::OwnCopy, "were refused by the attacker's own copy of the rules"),
            (Reach::Written, "were lawful, and were written into a log"),
            (Reach::Signer, "reached a signer"),
            (Reach::Observer, "reached an observer"),
            (Reach::Mirror, "reached the mirror"),
            (Reach::AutoApprover, "reached an auto-approver"),
        ];
        for (how_far, title) in titles {
            let mut kinds: BTreeMap<_, Vec<_>> = BTreeMap::new();
            for ((kind, _, outcome), count) in
                self.hostile.iter().filter(|(key, _)| key.1 == how_far)
            {
                kinds.entry(kind).or_default().push((*count, outcome));
            }
            let sum = kinds.values().flatten().map(|(count, _)| count).sum();
            let _ = writeln!(text, "{sum} actions {title} ({} an hour)", hourly(sum));
            for (kind, mut outcomes) in kinds {
                outcomes.sort_unstable_by(|first, second| second.cmp(first));
                let outcomes: Vec<_> =
                    outcomes.iter().map(|(count, outcome)| format!("{outcome} {count}")).collect();
                let _ = writeln!(text, "  {kind}: {}", outcomes.join(", "));
            }
        }
        for (party, [alone, with_server]) in &self.attackers {
            let _ = writeln!(
                text,
                "{alone} episodes of {party} alone, and {with_server} with the server"
            );
        }
        for (name, count) in &self.normal {
            let _ = writeln!(text, "{count} {name}");
        }
        text += &self.coverage.to_string();
        let _ = writeln!(
            text,
            "{} actions reached a signer, an observer or the mirror",
            self.delivered()
        );
        let actions = self.actions();
        text + &format!(
            "{actions} hostile actions in {} s ({} an hour)",
            elapsed.as_secs(),
            hourly(actions)
        )
    }
}
