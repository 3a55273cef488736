//! Addresses that must not be paid: those on sanctions lists, and on the institution's own. Every
//! reader of the log can derive them again from the lists' files.
//!
//! Compliance officers must accept a file that is older than the last one or much shorter, because it
//! may lack addresses that are still listed.

use crate::{
    Address, Aggregate, Corrupt, Digest, ErrorCode, ProposalId, Refusal, Timestamp,
    event::events,
    governance::ServiceAccountSignature,
    policy::{Label, ListRules},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

events! {
    ListEvent:

    /// The compliance server read a list. It does so at least daily, also if nothing changed.
    pub struct ListRead = "lists.read" {
        /// Such as `ofac-sdn`.
        pub list: Label,
        /// When the list was published, as its file says.
        pub published: Timestamp,
        /// The file's SHA-256.
        pub sha256: Digest,
        /// The people, companies and others in the file.
        pub entries: u64,
        /// New addresses on the list, in every form in which the same key can be paid.
        pub added: BTreeSet<Address>,
        pub removed: BTreeSet<Address>,
        /// How many changes of the same file follow in later entries, because each has at most
        /// [`MAX_CHANGES`].
        pub rest: u64,
        /// When the entry before this one about the same list was signed, so that the custody server can't leave one out.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub after: Option<Timestamp>,
        /// The compliance server's signature of [`crate::approval_message::list_read`].
        pub signed: ServiceAccountSignature,
    }

    /// Compliance officers accepted a file that is older than the last one, or lacks many of its entries.
    pub struct Accepted = "lists.accepted" {
        pub list: Label,
        /// The file's SHA-256.
        pub sha256: Digest,
        pub proposal: ProposalId,
    }
}

/// The most changes that one [`ListRead`] can have, so that it fits into an entry of the log.
pub const MAX_CHANGES: usize = 1_000;
/// Users must accept a file that lacks more than a twentieth of the last one's entries.
const MAX_LOSS_DIVISOR: u64 = 20;

/// Every list, as it was last read.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SanctionsLists {
    known: BTreeMap<Label, LastRead>,
    /// The lists that name each address.
    named_by: BTreeMap<Address, BTreeSet<Label>>,
    /// Files that officers have accepted, and that weren't read yet.
    accepted: BTreeMap<Label, Digest>,
}

/// The last file of a list that the compliance server read.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LastRead {
    pub published: Timestamp,
    pub sha256: Digest,
    pub entries: u64,
    /// When the last entry about it was signed.
    pub at: Timestamp,
    /// When all changes of a file were last in the log.
    pub complete_at: Option<Timestamp>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// The caller has verified the signature.
    ListRead(ListRead),
    /// Compliance officers approved.
    Accept(Accepted),
}

fn refuse<T>(reason: impl Into<String>) -> Result<T, Refusal> {
    ErrorCode::ListInvalid.refuse(reason)
}

impl SanctionsLists {
    pub fn known(&self) -> &BTreeMap<Label, LastRead> {
        &self.known
    }

    /// A list that names this address, of those that the rules need. Nobody reads the others any more.
    pub fn naming(&self, address: &Address, rules: &ListRules) -> Option<&Label> {
        self.named_by.get(address)?.iter().find(|list| rules.need.contains(*list))
    }

    /// The addresses that this list names.
    pub fn addresses<'a>(&'a self, list: &'a Label) -> impl Iterator<Item = &'a Address> {
        self.named_by.iter().filter(|(_, lists)| lists.contains(list)).map(|(address, _)| address)
    }

    /// Whether every list that the rules need was read recently enough at `now`.
    pub fn are_current(&self, rules: &ListRules, now: Timestamp) -> bool {
        rules.need.iter().all(|list| {
            let complete_at = self.known.get(list).and_then(|last_read| last_read.complete_at);
            complete_at.is_some_and(|at| now <= at.plus_seconds(rules.max_age_s))
        })
    }

    fn check(&self, read: &ListRead) -> Result<(), Refusal> {
        if !read.list.is_id() {
            return refuse("a list's name has 1 to 40 of a-z, 0-9 and -");
        }
        if read.added.len().saturating_add(read.removed.len()) > MAX_CHANGES {
            return refuse(format!("one entry has at most {MAX_CHANGES} changes"));
        }
        let names = |address: &Address| {
            self.named_by.get(address).is_some_and(|lists| lists.contains(&read.list))
        };
        if read.added.iter().any(names) || !read.removed.iter().all(names) {
            return refuse("it adds an address that the list has, or removes one that it lacks");
        }
        let last_read = self.known.get(&read.list);
        if read.after != last_read.map(|last_read| last_read.at) {
            return refuse("an entry about the list is missing before this one, or was added");
        }
        let Some(last_read) = last_read else { return Ok(()) };
        if read.signed.at <= last_read.at {
            return refuse(format!("the list was read later, at {}", last_read.at));
        }
        if self.accepted.get(&read.list) == Some(&read.sha256) {
            return Ok(());
        }
        if read.published < last_read.published {
            return refuse(format!(
                "a newer file, of {}, was read already: two compliance officers must accept this one",
                last_read.published
            ));
        }
        let min_entries = last_read.entries.saturating_sub(last_read.entries / MAX_LOSS_DIVISOR);
        if read.entries < min_entries {
            return refuse(format!(
                "the file has {} entries, and the last one had {}: two compliance officers must \
                 accept it",
                read.entries, last_read.entries
            ));
        }
        Ok(())
    }
}

impl Aggregate for SanctionsLists {
    const KIND: &'static str = "lists";
    type Command = Command;
    type Event = ListEvent;

    fn decide(&self, command: Command) -> Result<Vec<ListEvent>, Refusal> {
        match command {
            Command::ListRead(read) => {
                let last_read = self.known.get(&read.list);
                // The compliance server repeats an entry if it doesn't know whether it arrived.
                if last_read.is_some_and(|last_read| {
                    last_read.at == read.signed.at && last_read.sha256 == read.sha256
                }) {
                    return Ok(Vec::new());
                }
                self.check(&read)?;
                Ok(vec![read.into()])
            }
            Command::Accept(accepted) => Ok(vec![accepted.into()]),
        }
    }

    fn evolve(&mut self, event: &ListEvent, _: Timestamp) -> Result<(), Corrupt> {
        let read = match event {
            ListEvent::ListRead(read) => read,
            ListEvent::Accepted(accepted) => {
                self.accepted.insert(accepted.list.clone(), accepted.sha256);
                return Ok(());
            }
        };
        if self.check(read).is_err() {
            let aggregate = Self::KIND;
            let event = event.kind();
            return Err(Corrupt { aggregate, state: "in conflict with it", event });
        }
        for address in &read.added {
            self.named_by.entry(address.clone()).or_default().insert(read.list.clone());
        }
        for address in &read.removed {
            if let Some(lists) = self.named_by.get_mut(address) {
                lists.remove(&read.list);
                if lists.is_empty() {
                    self.named_by.remove(address);
                }
            }
        }
        let last_complete_at =
            self.known.get(&read.list).and_then(|last_read| last_read.complete_at);
        let new = LastRead {
            published: read.published,
            sha256: read.sha256,
            entries: read.entries,
            at: read.signed.at,
            complete_at: if read.rest == 0 { Some(read.signed.at) } else { last_complete_at },
        };
        self.known.insert(read.list.clone(), new);
        if read.rest == 0 {
            self.accepted.remove(&read.list);
        }
        Ok(())
    }
}
