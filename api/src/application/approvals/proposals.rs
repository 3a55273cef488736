//! Opens proposals for a quorum to decide. Each kind has its own permission, such as
//! `propose_unfreeze`.

use strongroom_api_types::requests::OpenProposal;
use strongroom_chains::{canonicalize, parse_address};
use strongroom_commands::{
    admission::{check_exclusion, check_new_tokens},
    internal_transfers::suggested_total,
};
use strongroom_domain::{
    AccountId, Command, DepositId, Digest, ErrorCode, Network, ProposalId, Refusal, State,
    deposit::Deposit,
    fact_content,
    governance::UserChange,
    proposal::{ProposalKind, ReleaseFrozenBalance, Subject, WriteOffBalance},
};
use strongroom_eventlog::PAYLOAD_LIMIT;
use strongroom_projections::objects;

use crate::{
    application::{
        ApiError, Application, Call, Caller, IdempotentRequest, OnMirror, Operation,
        objects::Rendered, operation::post, read_json,
    },
    op::{Audience, Op},
    reasons,
};

/// The maximum size of a policy: half of a log entry, because the entry contains both the command
/// and its events.
pub(in crate::application) const MAX_POLICY_BYTES: usize = PAYLOAD_LIMIT / 2;
/// The maximum body size for any other proposal. Signers keep open proposals in memory, and a user
/// can have a thousand.
const MAX_OTHER_BYTES: usize = 64 * 1024;

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        post(
            Op::Propose,
            "/api/v1/approvals",
            Audience::Admin,
            OnMirror::NotServed,
            Application::open_proposal,
        )
        .published_as("create_approval")
        .describe(
            "Opens an approval request.",
            "Each kind needs a permission of its own. Transactions, book transfers, keys and recovery \
             actions have routes of their own.",
        )
        .permission_by_kind(operation_of_kind)
        .body_up_to(MAX_POLICY_BYTES)
        .status(202),
    ]
}

/// Returns the kinds of proposals that `POST /api/v1/approvals` opens, each with its operation. The
/// others have routes of their own, because the server adds something to the request.
pub fn proposal_kinds() -> impl Iterator<Item = (&'static ProposalKind, Op)> {
    Subject::KINDS.iter().filter_map(|kind| Some((kind, Op::for_proposal_kind(kind.name)?)))
}

/// Returns the operation for the kind of proposal that a request opens.
fn operation_of_kind(body: &[u8]) -> Result<Op, ApiError> {
    let OpenProposal { subject, .. } = read_json(body)?;
    if body.len() > MAX_OTHER_BYTES && !matches!(subject, Subject::PolicyChange(_)) {
        return Err(ApiError::TooLarge);
    }
    let name = subject.name();
    Op::for_proposal_kind(name).ok_or_else(|| {
        ApiError::Malformed(format!("a proposal of the kind `{name}` has a route of its own"))
    })
}

/// Refuses a change after which passkeys for this server's `origin` could move real funds.
///
/// The exposure counts an approval origin as a party of its own. The log doesn't say which origin is
/// the server's, so only the server can check this. That suffices, because it is the configuration
/// before a breach that matters, and a compromised server needs the `users` quorum to change it.
fn check_own_origin(state: &State, origin: &str, subject: &Subject) -> Result<(), Refusal> {
    let governance = state.governance.in_force()?;
    let lists_origin = |subject: &Subject| {
        matches!(subject, Subject::Users(UserChange::ChangeApprovalOrigins { approval_origins, .. })
            if approval_origins.contains(origin))
    };
    let admits_real_funds = |subject: &Subject| matches!(subject, Subject::PolicyChange(policy) if policy.admits_real_funds());
    // An open proposal can take effect before or after this one.
    let open = state.open_proposals.iter().filter_map(|(_, id)| state.proposals.get(id)?.votes());
    let mut open = open.map(|votes| &votes.opened.subject);
    let has_real_funds = governance.policy.admits_real_funds();
    let is_unsafe = if lists_origin(subject) {
        has_real_funds || open.any(admits_real_funds)
    } else {
        admits_real_funds(subject)
            && !has_real_funds
            && (governance.approval_origins.contains(origin) || open.any(lists_origin))
    };
    if is_unsafe {
        return ErrorCode::MainnetRule.refuse(reasons::server_is_approval_origin(origin));
    }
    Ok(())
}

impl Application {
    async fn open_proposal(
        self,
        call: Call<OpenProposal>,
    ) -> Result<Rendered<objects::Approval>, ApiError> {
        let OpenProposal { subject, expires_in_s } = call.request;
        let subject = self.complete(subject).await?;
        let proposal = self.propose(&call.caller, call.idempotency, subject, expires_in_s).await?;
        self.written(&call.caller, proposal).await
    }

    /// Opens a proposal for the quorum that decides about `subject`.
    pub(in crate::application) async fn propose(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        subject: Subject,
        expires_in_s: Option<u64>,
    ) -> Result<ProposalId, ApiError> {
        let (proposal, command) = self.propose_command(caller, subject, expires_in_s);
        self.create(caller, idempotency, command, proposal).await
    }

    /// Fails as `POST /api/v1/approvals` would for `subject`, and records nothing. This performs no
    /// authorization check.
    pub async fn preview_proposal(
        &self,
        caller: &Caller,
        subject: Subject,
    ) -> Result<(), ApiError> {
        let subject = self.complete(subject).await?;
        let (_, command) = self.propose_command(caller, subject, None);
        self.require_node_for(&command).await?;
        self.bus().dry_run(command)?;
        Ok(())
    }

    fn propose_command(
        &self,
        caller: &Caller,
        subject: Subject,
        expires_in_s: Option<u64>,
    ) -> (ProposalId, Command) {
        let proposal = subject.proposal_id().unwrap_or_else(|| ProposalId(self.bus().new_id()));
        let expires_at = self.expiry(expires_in_s);
        (proposal, Command::Propose { proposal, subject, initiator: caller.user, expires_at })
    }

    /// Converts addresses to the form that the log uses, and fills in what callers can leave to the
    /// server. Also checks what `decide` can't, because it depends on the nodes, the signers or
    /// this server's origin.
    pub(in crate::application) async fn complete(
        &self,
        mut subject: Subject,
    ) -> Result<Subject, ApiError> {
        self.bus().read(|state| check_own_origin(state, &self.0.parts.origin, &subject))?;
        if let Subject::PolicyChange(policy) = &mut subject {
            canonicalize(policy)?;
            let admitted = self.bus().read(State::tokens);
            check_new_tokens(&self.custody()?.nodes, &admitted, &policy.tokens).await?;
        }
        if let Subject::CancelOnChain(cancel) = &subject
            && cancel.excluded_by.is_some()
        {
            check_exclusion(self.bus(), &self.custody()?.nodes, cancel.transfer).await?;
        }
        if let Subject::Users(UserChange::ChangeProtocolVersion { protocol_version }) = subject {
            self.custody()?.signers.check_protocol_version(protocol_version)?;
        }
        if let Subject::HoldDeposit(hold_deposit) = &mut subject {
            let address =
                parse_address(self.network_of(hold_deposit.deposit)?, hold_deposit.to.as_str());
            hold_deposit.to = address.map_err(|error| ApiError::Address(format!("to: {error}")))?;
        }
        if let Subject::ReleaseFrozenBalance(ReleaseFrozenBalance { address, asset, .. })
        | Subject::WriteOffBalance(WriteOffBalance { address, asset, .. }) = &mut subject
        {
            let canonical = parse_address(asset.network(), address.as_str());
            *address = canonical.map_err(|error| ApiError::Address(format!("address: {error}")))?;
        }
        if let Subject::ConfirmOnChain(confirmation) = &mut subject
            && confirmation.content == Digest::ZERO
        {
            // `decide` refuses a fact that isn't in the log.
            let content = self.bus().read(|state| fact_content(state, confirmation.fact));
            confirmation.content = content.unwrap_or_default();
        }
        if let Subject::Rotate(rotation) = &mut subject
            && rotation.fee_total.is_zero()
        {
            rotation.fee_total =
                self.bus().read(|state| suggested_total(state, rotation.wallet, rotation.max_fee));
        }
        Ok(subject)
    }

    fn network_of(&self, deposit: DepositId) -> Result<Network, ApiError> {
        let network = self.bus().read(|state| {
            let seen = state.deposits.get(&deposit).and_then(Deposit::seen);
            // For a finalized deposit, the asset comes from the account that holds its funds.
            let account = || state.accounts.get(&AccountId::held(deposit))?.active().ok();
            let asset =
                seen.map(|seen| seen.asset).or_else(|| account().map(|account| account.asset))?;
            Some(asset.network())
        });
        network.ok_or_else(|| ApiError::NotFound { what: "deposit", id: deposit.to_string() })
    }
}

#[cfg(test)]
mod tests {
    use super::{Op, Subject};

    #[test]
    fn only_kinds_with_routes_of_their_own_have_no_operation() {
        let mut kinds = Subject::NAMES.to_vec();
        kinds.retain(|kind| Op::for_proposal_kind(kind).is_none());
        let with_own_routes = [
            "transfer",
            "book_transfer",
            "key_ceremony",
            "raise_max_fee",
            "cancel_on_chain",
            "change_key",
        ];
        assert_eq!(kinds, with_own_routes, "add `propose_<kind>` to `Op`");
    }
}
