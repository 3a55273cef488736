//! API operations for the submissions of the compliance server and of observers, for reconciliation
//! discrepancies, and for audit controls.
//!
//! The compliance server is a separate service that holds personal data and screens transfers. An
//! *observer* is an independent service that checks the log against its own blockchain nodes, and
//! signs *attestations* of what it finds true.

pub mod personal_data;

use std::sync::Arc;

use strongroom_api_types::requests::{
    ReadList, RecordAttestation, RecordErasure, RecordScans, RecordScreening, ReportUnreadBlock,
    SetClientStatus, StatedReason,
};
use strongroom_commands::{deposits::Blocks, reconciliation::Coverage, worker::Job as _};
use strongroom_domain::{
    Command, DiscrepancyId, Network, State, Timestamp,
    attestation::MAX_FACTS,
    clients::{ClientStatusAuthor, ClientStatusSet},
    governance::{Role, ServiceAccount},
    reconciliation::DiscrepancyResolved,
};
use strongroom_eventlog::PAYLOAD_LIMIT;
use strongroom_projections::{
    DateRange,
    evidence::{EvidenceReport, PastExceptions},
};

use super::{
    ApiError, Application, Call, CustodyParts, OnMirror, Operation, ReasonPresenter,
    operation::{get, post},
    views,
};
use crate::op::{Audience, Op};

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    [from_compliance_server(), from_observers(), about_discrepancies()].concat()
}

/// Returns the operations that the compliance server calls. Compliance officers can also set a
/// client's status.
fn from_compliance_server() -> Vec<Operation> {
    vec![
        // It needs a step-up, because an officer can stop a client's transfers with it.
        post(
            Op::RecordScreening,
            "/api/v1/screenings",
            Audience::Internal,
            OnMirror::NotServed,
            Application::record_screening,
        )
        .describe(
            "Records a screening result of the compliance server.",
            "The compliance server must have signed it. A transfer or deposit goes on once \
             every check is clear that the policy requires.",
        )
        .roles(&[Role::Compliance])
        .step_up()
        .status(201),
        post(
            Op::RecordList,
            "/api/v1/lists",
            Audience::Internal,
            OnMirror::NotServed,
            Application::read_list,
        )
        .describe(
            "Records an update of a sanctions list.",
            "The compliance server must have signed it. From then on, withdrawals to the \
             listed addresses are refused.",
        )
        .roles(&[Role::Compliance])
        .step_up()
        // Half of a log entry, because the entry contains both the command and its events.
        .body_up_to(PAYLOAD_LIMIT / 2)
        .status(201),
        post(
            Op::SetClientStatus,
            "/api/v1/client-statuses",
            Audience::Internal,
            OnMirror::NotServed,
            Application::set_status,
        )
        .describe(
            "Sets a client's status without a quorum.",
            "A compliance officer can lower a client's class, or bring the review forward. The \
             compliance server can give a new client the lowest class, if the policy says so.",
        )
        .roles(&[Role::Compliance])
        .step_up()
        .status(201),
        post(
            Op::RecordErasure,
            "/api/v1/erasures",
            Audience::Internal,
            OnMirror::NotServed,
            Application::record_erasure,
        )
        .describe(
            "Records an erasure of personal data, or its deferral.",
            "The compliance server must have signed it. The log gets no personal data.",
        )
        .roles(&[Role::Compliance])
        .step_up()
        .status(201),
    ]
}

fn from_observers() -> Vec<Operation> {
    vec![
        post(
            Op::RecordAttestation,
            "/api/v1/attestations",
            Audience::Internal,
            OnMirror::NotServed,
            Application::record_attestation,
        )
        .describe(
            "Records an observer's attestation that its own nodes agree with the log.",
            "The observer must have signed it. Only the facts that are still awaited are recorded.",
        )
        .roles(&[Role::Observer])
        .body_up_to(MAX_ATTESTATION_BYTES)
        .status(201),
        post(
            Op::RecordScans,
            "/api/v1/scans",
            Audience::Internal,
            OnMirror::NotServed,
            Application::record_scans,
        )
        .describe(
            "Records how far an observer has compared each network's blocks with the log.",
            "The observer must have signed it. A network's scan is left out if it is older than \
             the observer's last, or ends above the tip of the server's node.",
        )
        .roles(&[Role::Observer])
        // Half of a log entry, because the entry contains both the command and its event.
        .body_up_to(PAYLOAD_LIMIT / 2)
        .status(201),
        post(
            Op::ReportUnreadBlock,
            "/api/v1/unread-blocks",
            Audience::Internal,
            OnMirror::NotServed,
            |application, call: Call<ReportUnreadBlock>| async move {
                application.read_block_again(&call)
            },
        )
        .describe(
            "Requests a rescan of a block with a deposit that is missing from the log.",
            "The log gets no entry about this request. Repeat it while the deposit is missing.",
        )
        .roles(&[Role::Observer])
        .without_key()
        .status(202),
    ]
}

fn about_discrepancies() -> Vec<Operation> {
    vec![
        get(
            Op::ReadReconciliation,
            "/api/v1/reconciliation",
            Audience::Admin,
            OnMirror::NotServed,
            |application, call| async move {
                application.reconciliation_status(&application.presenter(&call.caller).await)
            },
        )
        .describe(
            "Returns when the log was last reconciled with the chains and the projections.",
            "It also lists the observers and their scans, and blocks that the server can't read. \
             `GET /api/v1/discrepancies` returns what differed.",
        )
        .pages(&["/compliance/observers"]),
        post(
            Op::ResolveDiscrepancy,
            "/api/v1/discrepancies/{id}/resolve",
            Audience::Admin,
            OnMirror::NotServed,
            Application::resolve_discrepancy,
        )
        .describe("Explains a discrepancy.", "Its owner or a security officer can do this.")
        // The owner can have any of these roles, so `decide` checks the caller's identity.
        .roles(&[
            Role::Initiator,
            Role::Approver,
            Role::SecurityOfficer,
            Role::KeyCustodian,
            Role::Compliance,
        ])
        .step_up(),
    ]
}

impl Application {
    /// Records a result. The rules in `domain` check that the compliance server has signed it.
    async fn record_screening(
        self,
        call: Call<RecordScreening>,
    ) -> Result<views::ScreeningRecorded, ApiError> {
        let RecordScreening { result } = call.request;
        let response = views::ScreeningRecorded {
            about: result.about.to_string(),
            check: result.check.to_string(),
            verdict: result.verdict.name().to_owned(),
            position: None,
        };
        self.respond(&call.caller, call.idempotency, Command::RecordScreening(result), response)
            .await
    }

    /// Sets a client's status, if the policy requires no quorum for it. Otherwise it must be
    /// proposed.
    async fn set_status(
        self,
        call: Call<SetClientStatus>,
    ) -> Result<views::ClientStatusSet, ApiError> {
        let SetClientStatus { client, status, record, signed } = call.request;
        let author = signed
            .map_or(ClientStatusAuthor::Officer(call.caller.user), ClientStatusAuthor::Server);
        let response = views::ClientStatusSet {
            client: client.to_string(),
            status: status.name().to_owned(),
            position: None,
        };
        let status_set = ClientStatusSet { client, status, record, author };
        self.respond(&call.caller, call.idempotency, Command::SetClientStatus(status_set), response)
            .await
    }

    /// Records the changes of a sanctions list. The rules in `domain` check that the compliance
    /// server has signed them.
    async fn read_list(self, call: Call<ReadList>) -> Result<views::ListRecorded, ApiError> {
        let ReadList { read } = call.request;
        let response = views::ListRecorded {
            list: read.list.clone(),
            remaining_changes: read.rest,
            position: None,
        };
        self.respond(&call.caller, call.idempotency, Command::ReadList(read), response).await
    }

    /// Records that personal data were erased, or will be erased later. The rules in `domain` check
    /// that the compliance server has signed it.
    async fn record_erasure(
        self,
        call: Call<RecordErasure>,
    ) -> Result<views::ErasureRecorded, ApiError> {
        let RecordErasure { done } = call.request;
        let response = views::ErasureRecorded { done_at: done.signed().at, position: None };
        self.respond(&call.caller, call.idempotency, Command::RecordSubject(done), response).await
    }

    /// Returns the status of reconciliation, including the time of each last comparison and the
    /// token contracts whose payments couldn't be credited to any client.
    pub fn reconciliation_status(
        &self,
        presenter: &ReasonPresenter,
    ) -> Result<views::ReconciliationStatus, ApiError> {
        let CustodyParts { nodes, last_comparison, .. } = self.custody()?;
        let times = last_comparison.times();
        let comparisons = times.into_iter().map(|(item, compared_at)| {
            let waiting = self.worker().waiting("reconciliation", item);
            views::Comparison {
                subject: item.to_string(),
                compared_at,
                fails: waiting.as_ref().is_some_and(|waiting| waiting.is_error),
                state_reason: waiting.map(|waiting| presenter.view(&waiting.reason)),
            }
        });
        let tokens = self.bus().read(State::tokens);
        let ignored = nodes.ignored().into_iter().flat_map(|(network, contracts)| {
            contracts.into_iter().map(move |contract| (network, contract))
        });
        // The nodes may have ignored a token before it was admitted.
        let still_ignored =
            ignored.filter(|(network, contract)| !tokens.credits_all(*network, contract));
        let ignored_tokens = still_ignored.map(|(network, contract)| views::IgnoredToken {
            network: network.to_string(),
            contract: contract.to_string(),
        });
        // The job raises an alert whenever blocks may have deposits that the log lacks.
        let unread_blocks = nodes.networks().into_iter().filter_map(|network| {
            let waiting = self.worker().waiting(Blocks::NAME, network);
            let reason = presenter.view(&waiting.filter(|waiting| waiting.alert.is_some())?.reason);
            Some(views::UnreadBlocks { network: network.to_string(), reason })
        });
        let surpluses = last_comparison.surpluses().into_iter().map(|surplus| views::Surplus {
            wallet: surplus.location.wallet.to_string(),
            asset: surplus.location.asset.to_string(),
            address: surplus.location.address.to_string(),
            utxo: surplus.location.utxo.as_ref().map(ToString::to_string),
            amount: surplus.amount.units().to_string(),
            reason: presenter.view(&surplus.reason),
        });
        Ok(views::ReconciliationStatus {
            surpluses: surpluses.collect(),
            comparisons: comparisons.collect(),
            ignored_tokens: ignored_tokens.collect(),
            observers: self.bus().read(observer_statuses),
            scans: self.bus().read(network_scans),
            unread_blocks: unread_blocks.collect(),
        })
    }

    /// Returns whether the on-chain balances covered the ledger at the last comparisons. A mirror makes
    /// none, so there every network is unverified.
    pub fn coverage(&self) -> Coverage {
        let last = self.custody().ok().map(|custody| &custody.last_comparison);
        let now = self.bus().now();
        self.bus().read(|state| Coverage::new(state, last, now))
    }

    /// Returns when a network's wallets were last reconciled, and at which block height. `None` if
    /// they haven't been since the server started.
    pub fn last_reconciled(&self, network: Network) -> Option<(Timestamp, u64)> {
        let compared = self.custody().ok()?.last_comparison.get(network)?;
        Some((compared.at, compared.block?.height))
    }

    async fn resolve_discrepancy(
        self,
        call: Call<StatedReason>,
    ) -> Result<views::DiscrepancyResolved, ApiError> {
        let discrepancy: DiscrepancyId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let resolved =
            DiscrepancyResolved { discrepancy, user: caller.user, reason: request.reason };
        let response =
            views::DiscrepancyResolved { discrepancy: discrepancy.to_string(), position: None };
        self.respond(&caller, idempotency, Command::ResolveDiscrepancy(resolved), response).await
    }

    /// Returns the height of a network's tip, and how many blocks the deposit scan is behind it.
    /// `None` until the node has responded.
    pub fn scan_progress(&self, network: Network) -> Option<(u64, u64)> {
        let nodes = &self.custody().ok()?.nodes;
        Some((nodes.last_tip(network)?.height, nodes.scan_status(network)?.blocks_behind))
    }

    /// Returns the controls' exceptions in the last month or the last quarter, once they have been
    /// evaluated.
    pub fn past_exceptions(&self, range: DateRange) -> Option<Arc<PastExceptions>> {
        self.custody().ok()?.controls.as_ref()?.past(range)
    }

    /// Returns the latest results of the audit controls for the current quarter.
    pub fn controls(&self) -> Result<Arc<EvidenceReport>, ApiError> {
        let controls = self.custody()?.controls.as_ref().ok_or_else(|| {
            let reason = "this server checks no controls: name their directory in [controls] of strongroom.toml";
            ApiError::Unavailable(reason.to_owned())
        })?;
        controls.newest().ok_or_else(|| {
            let reason = "the controls are being checked for the first time: try again soon";
            ApiError::Unavailable(reason.to_owned())
        })
    }
}

/// The maximum size of an attestation. A fact takes at most 100 bytes, which leaves room for the
/// signature.
const MAX_ATTESTATION_BYTES: usize = MAX_FACTS * 128;

impl Application {
    /// Records an attestation. The rules in `domain` check that an observer has signed it.
    async fn record_attestation(
        self,
        call: Call<RecordAttestation>,
    ) -> Result<views::AttestationRecorded, ApiError> {
        let RecordAttestation { attestation } = call.request;
        let response =
            views::AttestationRecorded { signed_at: attestation.signed.at, position: None };
        self.respond(&call.caller, call.idempotency, Command::Observe(attestation), response).await
    }

    /// Records the scans that end at or below the tip of this server's node. The rules in `domain`
    /// check that an observer has signed them.
    async fn record_scans(self, call: Call<RecordScans>) -> Result<views::ScansRecorded, ApiError> {
        let RecordScans { scans } = call.request;
        let signed_at = scans.signed.at;
        let response = views::ScansRecorded { signed_at, position: None };
        let skipped = self.custody()?.nodes.scans_above_tip(&scans);
        let command = Command::RecordScans { scans, skipped: skipped.clone() };
        let response = self.respond(&call.caller, call.idempotency, command, response).await?;
        self.custody()?.nodes.note_skipped_scans(&skipped, signed_at);
        Ok(response)
    }

    fn read_block_again(
        &self,
        call: &Call<ReportUnreadBlock>,
    ) -> Result<views::BlockQueued, ApiError> {
        let ReportUnreadBlock { network, height } = call.request;
        let nodes = &self.custody()?.nodes;
        if nodes.node(network).is_none() {
            let id = network.to_string();
            return Err(ApiError::NotFound { what: "node for the network", id });
        }
        nodes.read_again(network, height, call.caller.user);
        Ok(views::BlockQueued { network: network.to_string(), height })
    }
}

/// Lists the observers of the governance configuration.
fn observer_statuses(state: &State) -> Vec<views::ObserverStatus> {
    let Ok(governance) = state.governance.in_force() else { return Vec::new() };
    let attestations = &state.reconciliation.attestations;
    let status = |observer: &ServiceAccount| views::ObserverStatus {
        service_account: observer.id.to_string(),
        last_entry_at: attestations.last_entry(observer.id),
    };
    governance.observers().map(status).collect()
}

/// Lists the scan cursor of each network that requires observers.
fn network_scans(state: &State) -> Vec<views::NetworkScan> {
    let view = |network: Network| {
        let cursor = state.reconciliation.scans.cursor(network);
        let gaps = cursor.into_iter().flat_map(|cursor| cursor.gaps.ranges());
        let gaps = gaps.map(|gap| views::BlockRange { first: *gap.start(), last: *gap.end() });
        views::NetworkScan {
            network: network.to_string(),
            required_observers: state.required_scans(network).into(),
            scanned_at: state.scanned_at(network),
            blocks: cursor
                .map(|cursor| views::BlockRange { first: cursor.first, last: cursor.height }),
            gaps: gaps.collect(),
        }
    };
    state.scanned_networks().map(view).collect()
}
