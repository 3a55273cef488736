//! The tables of the compliance projections: screening results, sanctions lists, counterparty
//! VASPs, and the erasure and disclosure of personal data.
//!
//! The doc comments on columns are their API documentation.

use crate::{
    Projection, TypedRow as _,
    typed::{one_of, row},
};
use strongroom_domain::{
    AccountId, Address, ClientId, DepositId, Digest, ProposalId, SubjectId, Timestamp, TransferId,
    UserId,
    data_subjects::ErasureReason,
    policy::Label,
    screening::{Party, ScreeningCheck},
};

/// Admissions of counterparty VASPs, with one row for each admission or review.
pub static COUNTERPARTIES: Projection = Projection {
    name: "counterparties",
    row: "counterparty",
    description: "Counterparty VASPs, as compliance officers admitted them. Each gets the names of clients who \
                  pay its clients.",
    key: &[CounterpartyRow::position.name],
    owner: None,
    columns: CounterpartyRow::COLUMNS,
};

row! {
    /// A row of [`COUNTERPARTIES`].
    pub struct CounterpartyRow in COUNTERPARTIES {
        /// When compliance officers admitted or reviewed it.
        admitted_at: Timestamp,
        /// Its Legal Entity Identifier.
        lei: Label [example("529900T8BM49AURSDO55"), filterable],
        /// Its name in the commercial register.
        institution: Label [example("Example Bank AG")],
        /// Where it is registered.
        country: Label [example("AT")],
        /// Where it takes messages.
        host: Label [example("travel.bank.example")],
        /// From then on, no messages are exchanged.
        review_by: Timestamp,
        /// The proposal by which compliance officers admitted it.
        proposal: ProposalId,
    }
}

/// Erasures of personal data, deferrals, destroyed backup keys, and seals of the access log.
pub static ERASURES: Projection = Projection {
    name: "erasures",
    row: "erasure",
    description: "Personal data that the compliance server erased, or had to keep, and when its backups \
                  became unreadable.",
    key: &[ErasureRow::position.name],
    owner: None,
    columns: ErasureRow::COLUMNS,
};

row! {
    /// A row of [`ERASURES`].
    pub struct ErasureRow in ERASURES {
        /// When the compliance server did it, by its own clock.
        done_at: Timestamp,
        /// `erased`: the data is gone. `deferred`: a law requires retaining it. `key_destroyed`:
        /// older backups can no longer be decrypted. `sealed`: who read personal data on a day
        /// can't be changed unnoticed any more.
        kind: ErasureKind [filterable],
        /// The person or company. A client's is the client's id.
        subject: Option<SubjectId> [filterable],
        /// Why the data was kept.
        purposes: Option<String> [example("identity, contact")],
        /// `expired`: the time to keep it was over. `requested`: its subject wanted it.
        reason: Option<ErasureReason>,
        /// The law that demands to keep the data.
        law: Option<Label> [example("AMLR 77")],
        /// When no backup has the data any more, until when the law requires it, the time before
        /// which all backups are unreadable, or the end of the sealed day.
        ends_at: Option<Timestamp>,
    }
}

one_of! {
    /// A step in the erasure of personal data.
    pub enum ErasureKind {
        Erased = "erased",
        Deferred = "deferred",
        KeyDestroyed = "key_destroyed",
        Sealed = "sealed",
    }
}

/// Imports of sanctions lists, with one row per log entry.
pub static LISTS: Projection = Projection {
    name: "lists",
    row: "list_read",
    description: "Sanctions lists, as the compliance server read them. No transfer can pay an address that \
                  one of them names.",
    key: &[SanctionsListRow::position.name],
    owner: None,
    columns: SanctionsListRow::COLUMNS,
};

row! {
    /// A row of [`LISTS`].
    pub struct SanctionsListRow in LISTS {
        /// When the compliance server read it, by its own clock.
        read_at: Timestamp,
        /// The list.
        list: Label [example("ofac-sdn"), filterable],
        /// When the file was published, as it says.
        published: Timestamp,
        /// The individuals, companies and other entities in the file.
        entries: u64,
        /// Addresses that the list names from now on.
        added: usize,
        /// Addresses that it names no more.
        removed: usize,
        /// Changes of the same file that later entries have.
        remaining_changes: u64,
        /// The file's SHA-256.
        sha256: Digest,
    }
}

/// The addresses that each list currently contains.
pub static LISTED_ADDRESSES: Projection = Projection {
    name: "listed_addresses",
    row: "listed_address",
    description: "The addresses that are currently on a sanctions list or on the institution's own blocklist.",
    key: &[ListedAddressRow::address.name, ListedAddressRow::list.name],
    owner: None,
    columns: ListedAddressRow::COLUMNS,
};

row! {
    /// A row of [`LISTED_ADDRESSES`].
    pub struct ListedAddressRow in LISTED_ADDRESSES {
        /// The listed address.
        address: Address,
        /// The list.
        list: Label [example("ofac-sdn")],
    }
}

/// Requests to disclose the name of an account's client.
pub static NAME_REQUESTS: Projection = Projection {
    name: "name_requests",
    row: "name_request",
    description: "Requests by a regulator or auditor for a client's name. The log has no names, so \
                  the institution responds outside of it.",
    key: &[NameRequestRow::position.name],
    owner: None,
    columns: NameRequestRow::COLUMNS,
};

row! {
    /// A row of [`NAME_REQUESTS`].
    pub struct NameRequestRow in NAME_REQUESTS {
        /// The account whose client they asked for.
        account: AccountId,
        /// When they asked.
        requested_at: Timestamp,
        /// The user or service account that asked.
        requested_by: UserId,
        /// Why they asked.
        reason: String [example("case 2026/117")],
    }
}

/// Screening results from the compliance server and from compliance officers.
pub static SCREENINGS: Projection = Projection {
    name: "screenings",
    row: "screening",
    description: "Screening results: whether transfers and deposits may go on, as the compliance server or \
                  compliance officers decided.",
    key: &[ScreeningRow::position.name],
    owner: None,
    columns: ScreeningRow::COLUMNS,
};

row! {
    /// A row of [`SCREENINGS`].
    pub struct ScreeningRow in SCREENINGS {
        /// When the result was recorded.
        recorded_at: Timestamp,
        /// The transfer that the result is about.
        transaction: Option<TransferId> [filterable],
        /// The deposit that the result is about.
        deposit: Option<DepositId> [filterable],
        /// The address, if the result is about all of one client's transfers with it.
        address: Option<Address> [filterable],
        /// That client.
        client: Option<ClientId>,
        /// What was checked: `service:` and the name of a screening service, `travel_rule` or
        /// `ownership`.
        checked: ScreeningCheck [example("travel_rule"), filterable],
        /// `clear`: it may go on. `refuse`: it may not. `waiting`: further action is needed first.
        verdict: ScreeningVerdictKind [filterable],
        /// Who must act: a screening service or the compliance server, the counterparty VASP, the
        /// client, or compliance officers.
        waits_for: Option<Party> [filterable],
        /// The result doesn't count from then on. Empty if compliance officers gave it.
        valid_until: Option<Timestamp>,
        /// A commitment to the evidence, which only the compliance server has.
        record: Option<Digest>,
        /// The proposal by which compliance officers gave the result.
        proposal: Option<ProposalId>,
    }
}

one_of! {
    /// A screening verdict, without the party that it waits for.
    pub enum ScreeningVerdictKind {
        Clear = "clear",
        Refuse = "refuse",
        Waiting = "waiting",
    }
}
