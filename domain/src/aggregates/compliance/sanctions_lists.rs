//! The aggregate of blocked addresses: those on sanctions lists and on the institution's own
//! blocklists.
//!
//! The compliance server reads each list's published file and records the address changes in the
//! log, where screening decisions look them up. Any reader of the log can re-derive the addresses
//! from the files.
//!
//! A file that is older or much shorter than the previous one may be missing addresses that are
//! still listed, so compliance officers must accept it first.

use crate::aggregates::{
    Aggregate, Corrupt, events, governance::ServiceAccountSignature, policy::ListRules,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Address, Digest, ErrorCode, Label, ProposalId, Reason, Refusal, Timestamp, reasons,
};

events! {
    ListEvent:

    /// The compliance server read a list. It does so at least daily, even if nothing changed.
    pub struct ListRead = "lists.read" {
        /// The list's name, such as `ofac-sdn`.
        pub list: Label,
        /// The publication time stated in the file.
        pub published: Timestamp,
        /// The file's SHA-256.
        pub sha256: Digest,
        /// The number of individuals, companies and other entities in the file.
        pub entries: u64,
        /// The newly listed addresses, in every format in which the same key can be paid.
        pub added: BTreeSet<Address>,
        /// The addresses that are no longer listed.
        pub removed: BTreeSet<Address>,
        /// How many more changes from this file follow in later events, since each holds at most
        /// [`MAX_CHANGES`]. 0 completes the file.
        pub rest: u64,
        /// The signing time of the previous event for this list, or `None` for the first. This
        /// chains the events, so that the custody server can't drop one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub after: Option<Timestamp>,
        /// The compliance server's signature of [`crate::approval_message::list_read`].
        pub signed: ServiceAccountSignature,
    }

    /// Compliance officers accepted a file that is older than the previous one, or has far fewer
    /// entries.
    pub struct Accepted = "lists.accepted" {
        /// The list's name.
        pub list: Label,
        /// The file's SHA-256.
        pub sha256: Digest,
        /// The proposal that the compliance officers approved.
        pub proposal: ProposalId,
    }
}

/// The maximum number of added and removed addresses in one [`ListRead`], so that it fits in a log
/// entry.
pub const MAX_CHANGES: usize = 1_000;
/// A file that shrinks by more than one twentieth of its entries needs compliance officers'
/// acceptance.
const MAX_LOSS_DIVISOR: u64 = 20;

/// The current contents of every list.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SanctionsLists {
    known: BTreeMap<Label, LastRead>,
    /// For each blocked address, the lists that contain it.
    named_by: BTreeMap<Address, BTreeSet<Label>>,
    /// For each list, the SHA-256 of a file that compliance officers accepted and that has not been
    /// fully read yet.
    accepted: BTreeMap<Label, Digest>,
}

/// Metadata about the most recently read file of a list.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LastRead {
    /// The publication time stated in the file.
    pub published: Timestamp,
    /// The file's SHA-256.
    pub sha256: Digest,
    /// The number of individuals, companies and other entities in the file.
    pub entries: u64,
    /// When the list's latest [`ListRead`] was signed.
    pub at: Timestamp,
    /// When a file was last recorded in full, which determines the list's freshness. `None` until
    /// the first file is complete.
    pub complete_at: Option<Timestamp>,
}

/// A command for the [`SanctionsLists`] aggregate.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Records an update to a list. The caller has verified the compliance server's signature.
    ListRead(ListRead),
    /// Accepts an older or shorter file, after compliance officers' approval.
    Accept(Accepted),
}

fn refuse<T>(reason: Reason) -> Result<T, Refusal> {
    ErrorCode::ListInvalid.refuse(reason)
}

impl SanctionsLists {
    /// Returns every list that has been read, with its latest file.
    pub fn known(&self) -> &BTreeMap<Label, LastRead> {
        &self.known
    }

    /// Returns a list that contains `address` or another with the same spender, among those that
    /// `rules` require. Other lists are ignored, because they are no longer updated.
    pub fn list_containing(&self, address: &Address, rules: &ListRules) -> Option<&Label> {
        let candidates = self.named_by.range(address.spender_range());
        let listed = candidates.filter(|(listed, _)| listed.has_same_spender(address));
        listed.flat_map(|(_, lists)| lists).find(|list| rules.need.contains(*list))
    }

    /// Returns the addresses on `list`.
    pub fn addresses<'a>(&'a self, list: &'a Label) -> impl Iterator<Item = &'a Address> {
        self.named_by.iter().filter(|(_, lists)| lists.contains(list)).map(|(address, _)| address)
    }

    /// Whether every required list was read in full within `rules.max_age_s` of `now`.
    pub fn are_current(&self, rules: &ListRules, now: Timestamp) -> bool {
        rules.need.iter().all(|list| {
            let complete_at = self.known.get(list).and_then(|last_read| last_read.complete_at);
            complete_at.is_some_and(|at| now <= at.plus_seconds(rules.max_age_s))
        })
    }

    /// Checks that `read` directly follows the list's previous update, is consistent with its
    /// contents, and is not from an older or much shorter file that officers have not accepted.
    fn check(&self, read: &ListRead) -> Result<(), Refusal> {
        if !read.list.is_id() {
            return refuse(reasons::sanctions_list_name_invalid(&read.list));
        }
        if read.added.len().saturating_add(read.removed.len()) > MAX_CHANGES {
            return refuse(reasons::sanctions_update_too_large(MAX_CHANGES));
        }
        let names = |address: &Address| {
            self.named_by.get(address).is_some_and(|lists| lists.contains(&read.list))
        };
        if read.added.iter().any(names) || !read.removed.iter().all(names) {
            return refuse(reasons::sanctions_update_inconsistent());
        }
        let last_read = self.known.get(&read.list);
        if read.after != last_read.map(|last_read| last_read.at) {
            return refuse(reasons::sanctions_update_out_of_sequence());
        }
        let Some(last_read) = last_read else { return Ok(()) };
        if read.signed.at <= last_read.at {
            return refuse(reasons::sanctions_update_not_newer(last_read.at));
        }
        if self.accepted.get(&read.list) == Some(&read.sha256) {
            return Ok(());
        }
        if read.published < last_read.published {
            return refuse(reasons::sanctions_file_outdated(last_read.published));
        }
        let min_entries = last_read.entries.saturating_sub(last_read.entries / MAX_LOSS_DIVISOR);
        if read.entries < min_entries {
            return refuse(reasons::sanctions_file_shrank(read.entries, last_read.entries));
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
                // Idempotent, because the compliance server retries if it can't tell whether an
                // update arrived.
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
