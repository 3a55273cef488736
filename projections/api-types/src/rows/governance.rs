//! The tables of the projections of governance, policies, proposals, votes and freezes.
//!
//! The doc comments on columns are their API documentation. Columns in a `live` block aren't
//! stored: the server computes them on each read.

use crate::{
    CLIENTS, Lookup, Projection, RenderedReason, TypedRow as _, WALLETS,
    typed::{child_rows, nested, one_of, row},
};
use std::collections::BTreeMap;
use strongroom_domain::{
    Address, Amount, Asset, AssetAmounts, Bytes, ClientId, Digest, FreezeId, Network, ProposalId,
    Timestamp, TransferId, UserId, WalletId,
    approval_message::Vote,
    freeze::FreezeScope,
    governance::GovernanceConfig,
    policy::{Label, Policy, Quorums},
    proposal::{BookTransfer, Subject},
};
use uuid::Uuid;

/// Freezes and emergency halts, both in force and lifted.
pub static FREEZES: Projection = Projection {
    name: "freezes",
    row: "freeze",
    description: "Freezes. An officer can stop transfers at once by a freeze. Only a quorum can \
                  lift it.",
    key: &[FreezeRow::freeze.name],
    owner: None,
    columns: FreezeRow::COLUMNS,
};

row! {
    /// A row of [`FREEZES`].
    pub struct FreezeRow in FREEZES {
        /// The freeze's id.
        freeze: FreezeId [found_by(Lookup::ShortId)],
        /// When the freeze was set.
        set_at: Timestamp,
        /// Whether the freeze still stops transfers.
        state: FreezeState [filterable],
        /// What is frozen, in words.
        covers: String [example("every transfer")],
        /// What is frozen, as it was requested.
        scope: FreezeScope [example(r#""everything""#)],
        /// Whether it is an emergency halt, which also stops key ceremonies and proofs.
        emergency_halt: bool,
        /// The officer who set the freeze. After a log rollback, the max UUID.
        set_by: UserId,
        /// Why the officer set the freeze, or `log_rolled_back`.
        reason: String [example("A client reported a theft.")],
        /// When the freeze was lifted.
        lifted_at: Option<Timestamp>,
        /// The proposal by which a quorum lifted the freeze.
        proposal: Option<ProposalId>,
    }
}

one_of! {
    /// Whether a freeze still stops transfers.
    pub enum FreezeState {
        InForce = "in_force",
        Lifted = "lifted",
    }
}

/// Freezes, emergency halts and suspensions, as integrators see them. It omits the officer's reason,
/// because webhooks carry these rows to other systems.
pub static RESTRICTIONS: Projection = Projection {
    name: "restrictions",
    row: "restriction",
    description: "Restrictions: freezes, emergency halts and suspensions, in force or lifted.",
    key: &[RestrictionRow::restriction.name],
    // Telling a client of its own freeze could tip off a suspect.
    owner: None,
    columns: RestrictionRow::COLUMNS,
};

row! {
    /// A row of [`RESTRICTIONS`].
    pub struct RestrictionRow in RESTRICTIONS {
        /// The restriction's ID.
        restriction: Uuid,
        /// `freeze`: stops the transfers in its scope. `emergency_halt`: stops all transfers and key
        /// ceremonies. `suspension`: disables a user or service account.
        kind: RestrictionKind [filterable],
        /// `in_force`: it applies. `lifted`: a quorum has lifted it, or removed the suspended user.
        state: FreezeState [filterable],
        /// What it covers.
        scope: RestrictionScope,
        /// The frozen wallet.
        wallet: Option<WalletId>,
        /// The frozen client.
        client: Option<ClientId> [filterable],
        /// The network of the frozen destination.
        network: Option<Network>,
        /// The frozen destination.
        destination: Option<Address>,
        /// The suspended user or service account.
        user: Option<UserId> [filterable],
        /// The ID of the freeze or emergency halt in the admin API.
        freeze: Option<FreezeId> [filterable],
        /// When it came into force.
        created_at: Timestamp,
        /// When the object last changed.
        updated_at: Timestamp,
        /// The position of the last log entry that changed the object.
        log_position: u64,
    }
}

one_of! {
    /// What a security officer has done to restrict transfers.
    pub enum RestrictionKind {
        Freeze = "freeze",
        EmergencyHalt = "emergency_halt",
        Suspension = "suspension",
    }
}

one_of! {
    /// What a restriction covers.
    pub enum RestrictionScope {
        Everything = "everything",
        Wallet = "wallet",
        Client = "client",
        Destination = "destination",
        User = "user",
    }
}

/// The changes of the policy since genesis, without the policy, which is too large for a webhook.
pub static POLICY_CHANGES: Projection = Projection {
    name: "policy_changes",
    row: "policy_change",
    description: "Policy changes. Each puts the next version of the policy into force.",
    key: &[PolicyChangeRow::policy_change.name],
    owner: None,
    columns: PolicyChangeRow::COLUMNS,
};

row! {
    /// A row of [`POLICY_CHANGES`].
    pub struct PolicyChangeRow in POLICY_CHANGES {
        /// The change's ID.
        policy_change: Uuid,
        /// The version of the policy that came into force.
        version: u32,
        /// The approval request of the change. Null if a security officer tightened the policy.
        proposal: Option<ProposalId>,
        /// When the policy came into force.
        created_at: Timestamp,
        /// When the object last changed.
        updated_at: Timestamp,
        /// The position of the last log entry that changed the object.
        log_position: u64,
    }
}

/// The log's genesis hash and governance configuration, in a single row.
pub static GOVERNANCE: Projection = Projection {
    name: "governance",
    row: "governance",
    description: "The governance configuration with which the institution initialized this log. It is the log's first \
                  entry.",
    key: &[GovernanceRow::genesis.name],
    owner: None,
    columns: GovernanceRow::COLUMNS,
};

row! {
    /// A row of [`GOVERNANCE`].
    pub struct GovernanceRow in GOVERNANCE {
        /// The hash of the log's first entry. Every signer is configured with it, and accepts no
        /// other log.
        genesis: Digest,
        /// When the log was initialized.
        initialized_at: Timestamp,
        /// Users with their roles and public keys, signers, quorums, and the first policy.
        governance: GovernanceConfig [example(r#"{"name":"example-bank"}"#)],
        /// The SHA-256 and name of each build that signers may run now. While there is none, they
        /// may run any.
        builds: BTreeMap<Digest, Label> [
            example(r#"{"9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08":"1.0.0"}"#)
        ],
        /// The protocol version that is in force now.
        protocol_version: u32,
    }
}

/// Every version of the policy. The newest is in force.
pub static POLICIES: Projection = Projection {
    name: "policies",
    row: "policy",
    description: "Policies that are or were in force. A policy says which transfers are allowed, \
                  and who must approve them. The newest one is in force.",
    key: &[PolicyRow::version.name],
    owner: None,
    columns: PolicyRow::COLUMNS,
};

row! {
    /// A row of [`POLICIES`].
    pub struct PolicyRow in POLICIES {
        /// The policy's number. Each new policy has the next one.
        version: u32,
        /// When the policy came into force.
        in_force_since: Timestamp,
        /// The whole policy.
        policy: Policy [example(r#"{"version":1}"#)],
        /// The proposal by which a quorum approved the policy.
        proposal: Option<ProposalId>,
        /// The officer who tightened the policy, which needs no quorum.
        officer: Option<UserId>,
    }
}

/// Proposals with their subject, quorums and state.
pub static PROPOSALS: Projection = Projection {
    name: "proposals",
    row: "proposal",
    description: "Proposals. A proposal asks several users to approve something, for example a \
                  transfer.",
    key: &[ProposalRow::proposal.name],
    owner: None,
    columns: ProposalRow::COLUMNS,
};

row! {
    /// A row of [`PROPOSALS`].
    pub struct ProposalRow in PROPOSALS {
        /// The approval request's ID.
        proposal: ProposalId [found_by(Lookup::ShortId)],
        /// The hash of the log entry that opened the request. The approval message contains it.
        leaf: Digest,
        /// The position of that entry in the log.
        leaf_position: u64,
        /// When the request was opened.
        opened_at: Timestamp [found_by(Lookup::Days)],
        /// What the request is about.
        kind: String [among(Subject::NAMES), filterable],
        /// What exactly users are asked to approve. If a book transfer has more than 10 accounts,
        /// its `from` and `to` are empty here: the entry of the log has them.
        subject: Subject [
            example(r#"{"unfreeze":{"freezes":["0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"]}}"#)
        ],
        /// The size of a book transfer.
        book_transfer: Option<BookTransferSize>,
        /// The transaction, if `kind` is `transfer`.
        transaction: Option<TransferId> [found_by(Lookup::ShortId)],
        /// The client whose funds the request is about: a transfer, a deposit under review, or a book
        /// transfer that debits one account.
        client: Option<ClientId> [found_by(Lookup::Through(&CLIENTS)), filterable],
        /// What users call the client.
        client_label: Option<Label> [
            example("Example Ltd"),
            computed("SELECT label FROM clients WHERE clients.client = proposals.client")
        ],
        /// The wallet that pays the transfer.
        wallet: Option<WalletId> [found_by(Lookup::Through(&WALLETS)), filterable],
        /// The asset of those funds.
        asset: Option<Asset> [filterable],
        /// The amount of those funds.
        amount: Option<Amount>,
        /// What `amount` was worth at creation, in hundredths of `currency`, rounded up. Null if
        /// there was no current price, which sorts below all values.
        value: Option<Amount> [sortable_within(Self::asset.name)],
        /// The currency of `value`.
        currency: Option<Label> [example("usd")],
        /// The address that the transfer pays.
        destination: Option<Address> [found_by(Lookup::Whole), filterable],
        /// The external ID of the transaction or book transfer.
        external_id: Option<Label> [example("withdrawal-4711"), found_by(Lookup::Part), filterable],
        /// The user who opened the request, and who therefore can't approve it.
        initiator: UserId,
        /// The policy that says who must approve.
        policy_version: u32,
        /// How many users must approve.
        approvals_needed: u64,
        /// The users who can vote.
        group: Vec<UserId>,
        /// How many users of which groups must approve. Each user counts for one group.
        quorums: Quorums [
            example(r#"[{"approvals":2,"group":["0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f"]}]"#)
        ],
        /// How many seconds pass between the approval and its effect.
        delay_s: u64,
        /// Until when users can vote.
        expires_at: Timestamp [sortable],
        /// `pending`: approvers can vote. `approved`: the quorum is reached. `completed`: it has
        /// taken effect. `rejected`: approvers rejected it. `expired`: its deadline passed.
        /// `canceled`: it was withdrawn. `failed`: it was approved, but couldn't take effect.
        /// `vetoed`: a security officer stopped it after the approval.
        state: ApprovalState [filterable],
        /// Why it was vetoed or failed.
        reason: Option<RenderedReason>,
        /// When the state last changed.
        changed_at: Timestamp,
        /// The number of votes so far, for and against.
        vote_count: u64,
        /// All votes so far, oldest first.
        votes: Vec<VoteRow>,
        /// When the object last changed.
        updated_at: Timestamp,
        /// The position of the last log entry that changed the object.
        log_position: u64,
    }
    live {
        /// The users whose votes no longer count, because they were suspended, or lost their role
        /// or key. Empty once the proposal is closed.
        lapsed_voters: Vec<UserId>,
    }
}

nested! {
    /// The number of accounts and the totals of a book transfer.
    pub struct BookTransferSize {
        /// The number of accounts on both sides.
        accounts: usize,
        /// How much of each asset the book transfer moves.
        sums: AssetAmounts [example(r#"{"litecoin-regtest/ltc":"1000000"}"#)],
    }
}

one_of! {
    /// How far an approval request has come.
    pub enum ApprovalState {
        Pending = "pending",
        Approved = "approved",
        Rejected = "rejected",
        Expired = "expired",
        Canceled = "canceled",
        Completed = "completed",
        Failed = "failed",
        Vetoed = "vetoed",
    }
}

child_rows!(VoteRow in VOTES);

/// The signed votes on proposals.
pub static VOTES: Projection = Projection {
    name: "votes",
    row: "proposal_vote",
    description: "Votes on proposals. Each is signed with the user's own key.",
    key: &[VoteRow::position.name],
    owner: None,
    columns: VoteRow::COLUMNS,
};

row! {
    /// A row of [`VOTES`].
    pub struct VoteRow in VOTES {
        /// The proposal's ID.
        proposal: ProposalId [filterable],
        /// When the vote was recorded.
        voted_at: Timestamp,
        /// What the user voted.
        vote: Vote [filterable],
        /// The user who voted.
        approver: UserId,
        /// Whether the approver is an auto-approver, not a human being.
        auto_approver: bool,
        /// The public key with which the user signed, in hex.
        key: Bytes,
        /// The user's signature, in hex.
        signature: Bytes [
            example("e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e065224901555fb8821590a33bac")
        ],
        /// How many proposals the signed text lists, if the user approved several together.
        bulk_size: Option<usize>,
        /// The position of the log entry that records the vote.
        log_position: u64 [computed("votes.position")],
    }
}

const _: () =
    assert!(BookTransfer::MAX_LISTED == 10, "the description of `subject` contains this number");
