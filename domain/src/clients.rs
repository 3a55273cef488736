//! Clients' status: who may be paid out, and which limits of the policy apply. The reasons are records of the
//! compliance server.

use crate::{
    Aggregate, ClientId, Corrupt, Digest, ProposalId, Refusal, Timestamp, UserId, event::events,
    governance::ServiceAccountSignature, policy::Label,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

events! {
    ClientEvent:

    /// A client has another status.
    pub struct ClientStatusSet = "client.status-set" {
        pub client: ClientId,
        pub status: ClientStatus,
        /// Commitment to the evidence, which only the compliance server has.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub record: Option<Digest>,
        pub author: ClientStatusAuthor,
    }
}

/// The most clients that one proposal is about. Each gets an event of its own, and all of them are in one entry.
pub const MAX_CLIENTS: usize = 1_000;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClientStatus {
    /// Due diligence is done.
    Active {
        /// One of the policy's classes.
        class: Label,
        /// From then on new transfers are refused.
        review_by: Timestamp,
    },
    /// The relationship has ended.
    Closed {
        /// Personal data is kept for some years from then on.
        since: Timestamp,
    },
}

/// Who set a status.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClientStatusAuthor {
    /// The quorum for compliance.
    Officers { proposal: ProposalId },
    /// One compliance officer, who can only make it stricter.
    Officer(UserId),
    /// The compliance server, if the policy lets it assign the lowest class.
    Server(ServiceAccountSignature),
}

/// Every client with a status. All others have only applied.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Clients {
    known: BTreeMap<ClientId, ClientStatus>,
    /// The active clients by the date of their next review, so that nobody has to search for them.
    reviews: BTreeMap<Timestamp, BTreeSet<ClientId>>,
    /// The others by the date of their end.
    closed: BTreeMap<Timestamp, BTreeSet<ClientId>>,
}

impl ClientStatus {
    pub const fn class(&self) -> Option<&Label> {
        match self {
            Self::Active { class, .. } => Some(class),
            Self::Closed { .. } => None,
        }
    }

    pub const fn name(&self) -> &'static str {
        match self {
            Self::Active { .. } => "active",
            Self::Closed { .. } => "closed",
        }
    }
}

impl Clients {
    /// Returns `None` if the client has only applied.
    pub fn status(&self, client: ClientId) -> Option<&ClientStatus> {
        self.known.get(&client)
    }

    pub fn class(&self, client: ClientId) -> Option<&Label> {
        self.status(client)?.class()
    }

    /// How many active clients must be reviewed by then.
    pub fn reviews_by(&self, time: Timestamp) -> usize {
        self.reviews.range(..=time).map(|(_, clients)| clients.len()).sum()
    }

    /// The clients who left until then, the first ones first. Continues after the client `last`, if any.
    pub fn closed_by(
        &self,
        time: Timestamp,
        last: Option<(ClientId, Timestamp)>,
    ) -> impl Iterator<Item = (ClientId, Timestamp)> {
        let last = last.map(|(client, since)| (since, client));
        let from = last.map_or(Timestamp::EPOCH, |(since, _)| since.min(time));
        let closed = self.closed.range(from..=time);
        let clients =
            closed.flat_map(|(since, clients)| clients.iter().map(move |client| (*client, *since)));
        clients.filter(move |(client, since)| Some((*since, *client)) > last)
    }

    /// Returns the index of clients with such a status, and this status's date in it.
    fn index_and_date(
        &mut self,
        status: &ClientStatus,
    ) -> (&mut BTreeMap<Timestamp, BTreeSet<ClientId>>, Timestamp) {
        match status {
            ClientStatus::Active { review_by, .. } => (&mut self.reviews, *review_by),
            ClientStatus::Closed { since } => (&mut self.closed, *since),
        }
    }

    fn set(&mut self, client: ClientId, status: &ClientStatus) {
        if let Some(before) = self.known.insert(client, status.clone()) {
            let (index, date) = self.index_and_date(&before);
            if let Some(clients) = index.get_mut(&date) {
                clients.remove(&client);
                if clients.is_empty() {
                    index.remove(&date);
                }
            }
        }
        let (index, date) = self.index_and_date(status);
        index.entry(date).or_default().insert(client);
    }
}

impl Aggregate for Clients {
    const KIND: &'static str = "clients";
    /// Records a status. The caller has checked who set it.
    type Command = ClientStatusSet;
    type Event = ClientEvent;

    fn decide(&self, set: ClientStatusSet) -> Result<Vec<ClientEvent>, Refusal> {
        // The compliance server repeats what it doesn't know to be in the log.
        let is_known = self.status(set.client) == Some(&set.status);
        Ok(if is_known { Vec::new() } else { vec![set.into()] })
    }

    fn evolve(
        &mut self,
        ClientEvent::ClientStatusSet(set): &ClientEvent,
        _: Timestamp,
    ) -> Result<(), Corrupt> {
        self.set(set.client, &set.status);
        Ok(())
    }
}
