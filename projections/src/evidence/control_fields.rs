//! The fields that the SQL of the controls in `packaging/controls/` names.
//!
//! If this module fails to compile, rename the field in the controls too. When a control starts to
//! use another field, add it here.

use strongroom_api_types::{
    AccountRow, AddressRow, AttemptRow, ClientRow, CounterpartyRow, DepositRow, DiscrepancyRow,
    EntryRow, ErasureRow, GovernanceRow, KeyBackupHistoryRow, KeyBackupRow, KeyRow, NameRequestRow,
    OfflineSessionRow, PolicyRow, ProposalRow, RefusalRow, ReservesRow, SanctionsListRow,
    ScreeningRow, SecurityEventRow, SignerRow, TransferRow, VoteRow, pin_fields,
};
use strongroom_domain::{
    governance::UserChange,
    policy::{PolicyDecision, RuleVerdict},
    reserves::Total,
};

// Columns of the projections.
pin_fields! {
    AccountRow { account, asset, overdraft }
    AddressRow { wallet, derived_at, address, branch, account }
    AttemptRow { transaction, attempt, authorized_at }
    ClientRow { client, status, review_by }
    CounterpartyRow { lei, institution, review_by }
    DepositRow { deposit, seen_at, origin, state, changed_at }
    DiscrepancyRow { discrepancy, found_at, about, owner, resolved_at, reason }
    EntryRow { number, time, stream, kind }
    ErasureRow { done_at, kind, subject, ends_at }
    GovernanceRow { builds }
    KeyBackupHistoryRow { key, signer, epoch, officers }
    KeyBackupRow { key, signer, epoch, drilled_at }
    KeyRow {
        key, requested_at, protocol, threshold, participants, waivers, state, epoch, refreshed_at,
        reason, changed_at
    }
    NameRequestRow { account, requested_at, reason }
    OfflineSessionRow { signer, number, recorded_at, seal, seal_before }
    PolicyRow { version, in_force_since, proposal, officer }
    ProposalRow {
        proposal, opened_at, kind, subject, initiator, approvals_needed, group, state, changed_at
    }
    RefusalRow { transaction, refused_at, attempt, code, reason }
    ReservesRow { epoch, opened_at, state, closed_at, reason, totals }
    SanctionsListRow { read_at, list }
    ScreeningRow {
        recorded_at, transaction, deposit, address, client, checked, verdict, waits_for, proposal
    }
    SecurityEventRow { time, kind, stream, user }
    SignerRow { signer, offline, quarantined_by, retired, build, hsm, sealing_waivers }
    TransferRow {
        transaction, requested_at, client, destination, initiator, proposal, decision, approved_at,
        state, txid
    }
    VoteRow { proposal, voted_at, vote, approver }
}

// Keys of JSON columns. A wrong key would yield null, and so hide exceptions.
pin_fields! {
    PolicyDecision { verdicts }
    RuleVerdict { rule, passed }
    Total { owed, held }
    UserChange::ChangeRights {}
    UserChange::Remove {}
}
const _: () = assert!(matches!(UserChange::PROPOSAL_KIND.as_bytes(), b"users"));
