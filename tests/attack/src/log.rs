//! The attacker's logs. Each entry links to its predecessor and holds the state after it, so any
//! entry can start a new branch.

use std::sync::Arc;
use strongroom_domain::{
    Command, Event, Head, RecordedEntry, State, Stream, Timestamp, protocol::LogEntry,
};
use strongroom_eventlog::{
    Digest, EntryRef, Frontier, Payload, export::RawEntry, leaf_hash, node_hash,
};

/// A log, identified by its last entry.
pub(crate) type LogEnd = Arc<LinkedEntry>;

#[derive(Default)]
pub(crate) struct LinkedEntry {
    /// `None` in the empty log.
    pub(crate) before: Option<(LogEnd, LogEntry)>,
    /// The command of the last entry.
    pub(crate) command: Option<Command>,
    /// The events of the last entry.
    pub(crate) events: Vec<(Stream, Event)>,
    pub(crate) state: State,
    pub(crate) tree: Frontier,
}

impl LinkedEntry {
    /// Appends an entry without checking the rules. Returns `None` if it can't be encoded.
    pub(crate) fn followed_by(
        self: &LogEnd,
        command: Command,
        events: Vec<(Stream, Event)>,
        time: Timestamp,
    ) -> Option<LogEnd> {
        let payload = RecordedEntry::payload(&command, &events).ok()?;
        let payload_root = Payload::parse(&payload).ok()?.root();
        let Head { position, leaf: prev } = self.state.head;
        let position = position.next()?;
        let entry =
            EntryRef { position, time, actor: "worker", payload_root, prev }.encode().ok()?;
        let head = Head { position, leaf: leaf_hash(&entry) };
        let line = LogEntry {
            entry: String::from_utf8(entry).ok()?,
            payload: String::from_utf8(payload).ok()?,
        };
        Some(self.link(line, RecordedEntry { head, time, command, events }))
    }

    /// Appends a command if the rules allow it.
    pub(crate) fn admit(self: &LogEnd, command: &Command, time: Timestamp) -> Option<LogEnd> {
        let events = strongroom_chains::admit(&self.state, command, time).ok()?;
        self.followed_by(command.clone(), events, time)
    }

    /// Appends an entry that a signer has accepted.
    pub(crate) fn followed_by_line(self: &LogEnd, line: LogEntry) -> LogEnd {
        let (entry, payload) = (line.entry.as_bytes(), line.payload.as_bytes());
        let recorded =
            RecordedEntry::read(&EntryRef::parse(entry).unwrap(), leaf_hash(entry), payload);
        self.link(line, recorded.unwrap())
    }

    fn link(self: &LogEnd, line: LogEntry, recorded: RecordedEntry) -> LogEnd {
        let mut state = self.state.clone();
        // Impossible events are written too.
        let _ = state.evolve(&recorded);
        let mut tree = self.tree.clone();
        tree.push(recorded.head.leaf, |_, _, _| {});
        Arc::new(Self {
            before: Some((Arc::clone(self), line)),
            command: Some(recorded.command),
            events: recorded.events,
            state,
            tree,
        })
    }

    /// Returns the last entry, as the API serves it.
    pub(crate) fn raw_entry(&self) -> Option<RawEntry> {
        let (_, LogEntry { entry, payload }) = self.before.as_ref()?;
        Some(RawEntry { entry: entry.as_bytes().into(), payload: payload.as_bytes().into() })
    }

    /// Like [`Self::after`], as the API serves them.
    pub(crate) fn raw_entries_after(self: &LogEnd, head: Head) -> Vec<RawEntry> {
        let newer = self.history().take_while(|log| log.tree.size() > head.position.get());
        let mut entries: Vec<_> = newer.filter_map(|log| log.raw_entry()).collect();
        entries.reverse();
        entries
    }

    /// Returns this log and all its prefixes, longest first.
    pub(crate) fn history(self: &Arc<Self>) -> impl Iterator<Item = &LogEnd> {
        std::iter::successors(Some(self), |log| log.before.as_ref().map(|(before, _)| before))
    }

    pub(crate) fn contains(self: &LogEnd, head: Head) -> bool {
        self.history().any(|log| log.state.head == head)
    }

    /// Returns the entries after `head` with their timestamps, oldest first.
    pub(crate) fn after(self: &LogEnd, head: Head) -> Vec<(LogEntry, Timestamp)> {
        let newer = self.history().take_while(|log| log.state.head.position > head.position);
        let mut entries: Vec<_> = newer
            .filter_map(|log| Some((log.before.as_ref()?.1.clone(), log.state.time)))
            .collect();
        entries.reverse();
        entries
    }

    /// Returns a consistency proof from the log's first `old` entries.
    pub(crate) fn consistency(self: &LogEnd, old: u64) -> Vec<Digest> {
        let mut leaves: Vec<_> = self.history().map(|log| log.state.head.leaf).collect();
        leaves.pop();
        leaves.reverse();
        let old = usize::try_from(old).unwrap();
        if (1..leaves.len()).contains(&old) { subproof(old, &leaves, true) } else { Vec::new() }
    }
}

fn halves(leaves: &[Digest]) -> (&[Digest], &[Digest]) {
    leaves.split_at(leaves.len().next_power_of_two() / 2)
}

fn root(leaves: &[Digest]) -> Digest {
    if let [leaf] = leaves {
        return *leaf;
    }
    let (left, right) = halves(leaves);
    node_hash(root(left), root(right))
}

/// RFC 6962 §2.1.2.
fn subproof(old: usize, leaves: &[Digest], is_complete: bool) -> Vec<Digest> {
    if old == leaves.len() {
        return if is_complete { Vec::new() } else { vec![root(leaves)] };
    }
    let (left, right) = halves(leaves);
    if old <= left.len() {
        [subproof(old, left, is_complete), vec![root(right)]].concat()
    } else {
        [subproof(old - left.len(), right, false), vec![root(left)]].concat()
    }
}
