//! API operations that request and cancel transfers, and recover those that are stuck.
//!
//! An *order* is a caller's request for a withdrawal, identified by its external ID, and its
//! *intent* is the fully resolved payment that the log records. The log records every refused order
//! too, as *blocked*, so that a retry gets the same outcome (`orders.rs`). A malformed request,
//! such as one with an invalid address, leaves no entry.

pub(super) mod calls;
pub(super) mod cosigners;
pub(super) mod liquidity;
pub(super) mod orders;
pub(super) mod usage;

use serde_json::{Value, json};
use strongroom_api_types::{
    RequestTransaction,
    requests::{ProposeRecoveryAction, SignTransaction, SpeedUp},
};
use strongroom_commands::{
    CommandError, Request,
    transfer::{FeeEstimate, check_payment, check_speed_up, default_max_fee, pays_contract},
};
use strongroom_domain::{
    AccountId, Actor, AddressPath, Amount, Asset, Command, ErrorCode, Event, Intent, ProposalId,
    Reason, Refusal, ServiceFee, State, Stream, TransferId, UserId, decide, gas_station_account,
    governance::Role,
    proposal::RaiseMaxFee,
    reasons::{
        amount_below_relay_minimum, amount_differs_from_invoice, call_target_not_deployed,
        call_values_invalid, transfer_cancel_requires_initiator, wallet_not_found,
    },
    signed_order::SignedOrder,
    transfer::{Blocked, Refused, TransferEvent},
};
use strongroom_projections::{
    Row, TRANSFERS, TransferBasis, TransferRow, TransferState, cells, objects,
};

use super::{
    ApiError, Application, Call, Caller, IdempotentRequest, MAX_PSBT_BYTES, OnMirror, Operation,
    WriteKind,
    objects::Rendered,
    operation::{post, post_without_body},
    parse_response, views,
};
use crate::{
    application::transfers::orders::{
        OriginalWithdrawal, WithdrawalOrder, read_amount, refusal_in,
    },
    authorization::{LoadShedding, Permission},
    op::{Audience, Op},
    reasons,
};

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    [ordering_operations(), pending_operations(), recovery_operations()].concat()
}

/// Returns the operations that place or preview an order.
fn ordering_operations() -> Vec<Operation> {
    vec![
        post(
            Op::RequestTransfer,
            "/api/v1/transactions",
            Audience::Public,
            OnMirror::Forward(WriteKind::Creation, |mirror, write| {
                Box::pin(mirror.forward_withdrawal(write))
            }),
            Application::request_transfer,
        )
        .published_as("create_transaction")
        .describe(
            "Creates a withdrawal or a contract call.",
            "If a rule refuses it, it is recorded as `blocked`, which uses up its `external_id`, and \
             the error has `blocked: true`. If not, users can approve \
             the transfer. Signers sign it when enough users have done so. If the client has used \
             the `external_id`, an identical request returns the original, and a different one is \
             refused with the code `external_id_conflict`.",
        )
        .roles(&[Role::Initiator])
        .step_up()
        .for_one_client()
        .status(202),
        post(
            Op::PreviewTransfer,
            "/api/v1/transactions/preview",
            Audience::Public,
            OnMirror::ServerClaim,
            |application, call: Call<RequestTransaction>| async move {
                application.preview_transfer(&call.caller, call.request).await
            },
        )
        .published_as("preview_transaction")
        .describe(
            "Previews the policy's decision on a transaction, and its network fee.",
            "This records nothing, so it needs no `Idempotency-Key`. The response can change before \
             the transfer is requested, for example because a limit is used up.",
        )
        .permission(Permission::reading(&[Role::Initiator]).for_one_client())
        .without_key()
        .pages(&["/withdrawals/new"]),
    ]
}

/// Returns the operations on a transfer that isn't signed yet.
fn pending_operations() -> Vec<Operation> {
    vec![
        post(
            Op::SignTransfer,
            "/api/v1/transactions/{id}/sign",
            Audience::Public,
            OnMirror::Forward(WriteKind::Change, |mirror, write| {
                Box::pin(mirror.forward_signing(write))
            }),
            Application::sign_transfer,
        )
        .published_as("sign_transaction")
        .describe(
            "Releases a transaction for signing, or adds cosigners' signatures to it.",
            "With `{}`, it releases a transfer that was created with `auto_sign: false`. This may \
             precede the approval, because signers always wait for the quorum, and repeating it \
             changes nothing. With `psbt`, it records signatures of a multisig wallet's cosigners.",
        )
        .roles(&[Role::Initiator])
        .for_one_client()
        .body_up_to(MAX_PSBT_BYTES),
        post_without_body(
            Op::CancelTransfer,
            "/api/v1/transactions/{id}/cancel",
            Audience::Public,
            OnMirror::Forward(WriteKind::Change, |mirror, write| {
                Box::pin(mirror.forward_cancellation(write))
            }),
            Application::cancel_transfer,
        )
        .published_as("cancel_transaction")
        .describe(
            "Cancels a transaction that the caller created.",
            "This is possible until signers are asked to sign it: also after the approval, while it \
             waits for its time lock, for funds or for a higher max fee. After that, it takes a \
             quorum: see `recovery-actions`. Canceling it again changes nothing.",
        )
        .roles(&[Role::Initiator])
        .for_one_client()
        .under_load(LoadShedding::NeverRefused),
    ]
}

/// Returns the operations on a transfer that is stuck.
fn recovery_operations() -> Vec<Operation> {
    vec![
        post(
            Op::SpeedUpTransfer,
            "/api/v1/transactions/{id}/speed-up",
            Audience::Public,
            OnMirror::Forward(WriteKind::Change, |mirror, write| {
                Box::pin(mirror.forward_speed_up(write))
            }),
            Application::speed_up,
        )
        .published_as("speed_up_transaction")
        .describe(
            "Switches an unconfirmed transaction to high priority, and bumps its fee at once.",
            "The fee stays within the max fee, so this needs no approval. With a higher `max_fee`, it \
             also opens an approval request for that, the transaction's `recovery_approval_id`. The transfer must be `signing`, `signed` or \
             `broadcast`. To speed up a member of a batch, use the batch's ID. Without `max_fee`, it is \
             refused if the fee can't be bumped.",
        )
        .roles(&[Role::Initiator, Role::SecurityOfficer])
        .step_up()
        .status(202),
        post(
            Op::ProposeRecoveryAction,
            "/api/v1/transactions/{id}/recovery-actions",
            Audience::Public,
            OnMirror::Forward(WriteKind::Change, |mirror, write| {
                Box::pin(mirror.forward_recovery_action(write))
            }),
            Application::propose_recovery_action,
        )
        .describe(
            "Opens an approval request to raise a stuck transaction's max fee, or to cancel it on \
             chain.",
            "",
        )
        .roles(&[Role::Initiator, Role::SecurityOfficer])
        .step_up()
        .status(202),
    ]
}

/// A new order that is ready for the command bus.
struct PreparedOrder {
    command: Command,
    transfer: TransferId,
    max_fee: Amount,
    estimate: FeeEstimate,
}

impl Application {
    /// Builds the part of the intent that needs neither the policy nor a node, and returns it with
    /// the invoice's amount, if there is one. Fails only for an order that can't be blocked either.
    fn draft_intent(
        &self,
        order: &WithdrawalOrder,
        account: AccountId,
    ) -> Result<(Intent, Option<Amount>), ApiError> {
        let request = &order.request;
        let network = self.bus().read(|state| state.network_of(request.wallet_id));
        let network =
            network.ok_or_else(|| Refusal::new(ErrorCode::WalletState, wallet_not_found()))?;
        // Otherwise the destination would be blamed for being on the wrong network.
        if !network.holds(request.asset) {
            let problem = format!("this wallet is on {network}, so it can't pay {}", request.asset);
            return Err(ApiError::invalid_field("wallet_id", problem));
        }
        let payable = strongroom_chains::payable(network, &request.destination)
            .map_err(|error| ApiError::Address(format!("destination: {error}")))?;
        let (invoice, invoiced) = payable.requested_payment.unzip();
        let net_terms = request.net_terms(order.amount, order.service_fee);
        let (amount, subtract_fee) = net_terms.ok_or_else(|| {
            ApiError::invalid_field("service_fee", "with `subtract_fee`, it must be below `amount`")
        })?;
        let (service_fee, fee_account) = self.bus().read(|state| match order.service_fee {
            Some(fee) => {
                let gas_station = gas_station_account(state, request.wallet_id).ok();
                let payer = request.fee_account_id.or(gas_station).unwrap_or(account);
                (Some(Box::new(service_fee(state, request.asset, fee))), payer)
            }
            None => (None, fee_account(state, request, account)),
        });
        let transfer = TransferId::for_order(account, &request.external_id, order.date);
        let intent = Intent {
            transfer,
            account: Some(account),
            wallet: request.wallet_id,
            network,
            asset: request.asset,
            amount,
            subtract_fee,
            destination: payable.to,
            request: invoice,
            call: None,
            to_contract: false,
            priority: request.priority,
            external_id: Some(request.external_id.clone()),
            fee_account: Some(fee_account),
            max_fee: order.max_fee.unwrap_or_default(),
            service_fee,
        };
        Ok((intent, invoiced))
    }

    /// Builds the intent of a new order as far as the log determines it, which is what a mirror
    /// signs. Resolves the accounts, and the function of a call.
    pub(super) fn ordered_intent(&self, order: &WithdrawalOrder) -> Result<Intent, ApiError> {
        let (mut intent, invoiced) = self.draft_intent(order, self.paying_account(order)?)?;
        self.check_order_date(order.date)?;
        if let Some(invoiced) = invoiced.filter(|invoiced| *invoiced != intent.amount) {
            let asset = intent.network.native_asset();
            let reason =
                amount_differs_from_invoice(asset.amount(invoiced), asset.amount(intent.amount));
            return Err(Refusal::new(ErrorCode::PaymentRequest, reason).into());
        }
        let call = self.bus().read(|state| {
            calls::complete(state, order.request.call.as_ref(), intent.asset, &intent.destination)
        })?;
        intent.call = call.map(Box::new);
        Ok(intent)
    }

    /// Builds the intent of a new order. Queries the node for whether the destination is a contract,
    /// and chooses a max fee if the caller gave none.
    async fn intent(&self, caller: &Caller, order: &WithdrawalOrder) -> Result<Intent, ApiError> {
        let mut intent = self.ordered_intent(order)?;
        let nodes = &self.custody()?.nodes;
        if order.max_fee.is_none() {
            intent.max_fee = default_max_fee(self.bus(), nodes, &intent, caller.user).await;
        }
        check_relayed(&intent)?;
        intent.to_contract = pays_contract(nodes, &intent).await?;
        // Such a call would succeed, and its funds would be lost.
        if intent.call.is_some() && !intent.to_contract {
            let reason = call_target_not_deployed(&intent.destination);
            return Err(Refusal::new(ErrorCode::DestinationRejects, reason).into());
        }
        Ok(intent)
    }

    /// Decides like `request_transfer`, but records nothing and requests no approvals. For an order
    /// that was already placed, it returns what was decided then.
    pub async fn preview_transfer(
        &self,
        caller: &Caller,
        request: RequestTransaction,
    ) -> Result<views::TransferPreview, ApiError> {
        let order = self.withdrawal_order(caller, request)?;
        let (max_fee, estimate, events) = match self.original_withdrawal(&order).await? {
            Some(original) => {
                let estimate = FeeEstimate::Unknown(reasons::order_already_placed());
                (original.max_fee, estimate, original.events)
            }
            None => match self.dry_run(caller, &order).await {
                Err(ApiError::Refused(refusal)) => {
                    self.check_blockable(caller, &order, refusal.clone())?;
                    return Err(refusal.into());
                }
                decided => decided?,
            },
        };
        let presenter = self.presenter(caller).await;
        let (fee, fee_unknown_reason) = match estimate {
            FeeEstimate::Planned(fee) => (Some(fee), None),
            FeeEstimate::Unknown(reason) => (None, Some(presenter.view(&reason))),
        };
        let mut preview = views::TransferPreview {
            code: None,
            reason: None,
            decision: None,
            fee,
            fee_unknown_reason,
            max_fee,
        };
        for (_, event) in events {
            if let Event::Transfer(TransferEvent::Requested(requested)) = event {
                // Rendered like the column that the transfer would have.
                let mut row = Row::from(cells!(TransferRow {
                    decision: TransferBasis::Policy(requested.decision)
                }));
                presenter.render_row(&TRANSFERS, &mut row);
                preview.decision = row.0.remove(TransferRow::decision.name);
            } else if let Event::Transfer(
                TransferEvent::Refused(Refused { code, reason })
                | TransferEvent::Blocked(Blocked { code, reason, .. }),
            ) = event
            {
                preview.code = Some(code.id().to_owned());
                preview.reason = Some(presenter.view(&reason));
            }
        }
        Ok(preview)
    }

    /// Returns the max fee, the estimated fee and the events that a new order would have.
    async fn dry_run(
        &self,
        caller: &Caller,
        order: &WithdrawalOrder,
    ) -> Result<(Amount, FeeEstimate, Vec<(Stream, Event)>), ApiError> {
        let PreparedOrder { command, max_fee, estimate, .. } =
            self.prepare_order(caller, order).await?;
        Ok((max_fee, estimate, self.bus().preview_order(&command)?))
    }

    /// Runs every check that precedes the command bus, for both a request and its preview.
    async fn prepare_order(
        &self,
        caller: &Caller,
        order: &WithdrawalOrder,
    ) -> Result<PreparedOrder, ApiError> {
        let intent = self.intent(caller, order).await?;
        let (transfer, max_fee) = (intent.transfer, intent.max_fee);
        let command = self.request_command(caller, order, intent);
        let estimate = check_payment(self.bus(), &self.custody()?.nodes, &command).await?;
        Ok(PreparedOrder { command, transfer, max_fee, estimate })
    }

    /// Fails if the log couldn't record the order as blocked. A request then gets that error
    /// instead of `refusal`, so its preview must too.
    pub(super) fn check_blockable(
        &self,
        caller: &Caller,
        order: &WithdrawalOrder,
        refusal: Refusal,
    ) -> Result<(), ApiError> {
        let blocked = self.blocked_withdrawal(caller, order, refusal)?;
        self.bus().dry_run(Command::BlockTransfer(blocked))?;
        Ok(())
    }

    /// Returns the command that places an order.
    fn request_command(&self, caller: &Caller, order: &WithdrawalOrder, intent: Intent) -> Command {
        let expires_at = self.transfer_expiry(&intent, order.request.expires_in_s);
        let proposal = ProposalId(self.bus().new_id());
        let initiator = caller.user;
        if let Some(signature) = order.request.signature.clone() {
            let order = order.signed_terms(intent);
            Command::PlaceSignedOrder(SignedOrder {
                order,
                initiator,
                signature,
                proposal,
                expires_at,
            })
        } else if order.is_deferred() {
            Command::RequestDeferredTransfer { intent, proposal, initiator, expires_at }
        } else {
            Command::RequestTransfer { intent, proposal, initiator, expires_at }
        }
    }

    /// Returns the event that records `refusal` of an order.
    pub(super) fn blocked_withdrawal(
        &self,
        caller: &Caller,
        order: &WithdrawalOrder,
        Refusal { code, reason }: Refusal,
    ) -> Result<Blocked, ApiError> {
        let (intent, _) = self.draft_intent(order, order.account())?;
        Ok(Blocked {
            intent: Intent { request: None, ..intent },
            is_call: order.request.call.is_some(),
            fingerprint: order.fingerprint(),
            initiator: caller.user,
            client: order.client,
            code,
            reason: without_callers_text(reason),
        })
    }

    /// Places a withdrawal order, or blocks it if it is refused.
    async fn request_transfer(
        self,
        call: Call<RequestTransaction>,
    ) -> Result<Rendered<objects::Transaction>, ApiError> {
        let Call { caller, request, idempotency, .. } = call;
        let order = self.withdrawal_order(&caller, request)?;
        let mut is_counted = false;
        let transfer = match self.place_order(&caller, idempotency, &order, &mut is_counted).await {
            Err(ApiError::Refused(refusal)) => {
                self.block_withdrawal(&caller, &order, refusal, is_counted).await?
            }
            placed => placed?,
        };
        self.written(&caller, transfer).await
    }

    /// Returns the outcome that the log has for an order, including entries that are decided but
    /// not yet durable.
    pub(super) async fn logged_withdrawal(
        &self,
        order: &WithdrawalOrder,
    ) -> Result<Option<TransferId>, ApiError> {
        self.catch_up_on_orders().await?;
        self.original_withdrawal(order).await?.map(OriginalWithdrawal::into_outcome).transpose()
    }

    /// Blocks a refused order, and fails with the refusal. If another request has decided the order
    /// in the meantime, returns its outcome instead.
    async fn block_withdrawal(
        &self,
        caller: &Caller,
        order: &WithdrawalOrder,
        refusal: Refusal,
        is_counted: bool,
    ) -> Result<TransferId, ApiError> {
        // A refusal that was stored under an idempotency key can be older than what `decide`
        // remembers.
        if let Some(transfer) = self.logged_withdrawal(order).await? {
            return Ok(transfer);
        }
        let blocked = self.blocked_withdrawal(caller, order, refusal.clone())?;
        let transfer = blocked.intent.transfer;
        match self.block(caller, Command::BlockTransfer(blocked), is_counted).await {
            Ok(()) => Err(ApiError::RefusedAndRecorded { refusal, transfer }),
            Err(failure @ ApiError::Refused(_)) => {
                self.logged_withdrawal(order).await?.ok_or(failure)
            }
            Err(failure) => Err(failure),
        }
    }

    /// Requests the order's transfer. Sets `is_counted` once that counts against the caller's quota.
    async fn place_order(
        &self,
        caller: &Caller,
        idempotency: IdempotentRequest,
        order: &WithdrawalOrder,
        is_counted: &mut bool,
    ) -> Result<TransferId, ApiError> {
        // A repeated request gets its first outcome, so neither the index nor the node is queried.
        let stored = self.bus().stored_outcome(&idempotency.clone().into_key(caller)).await?;
        let outcome = if let Some(outcome) = stored {
            outcome
        } else if let Some(original) = self.original_withdrawal(order).await? {
            return original.into_outcome();
        } else {
            let PreparedOrder { command, transfer, .. } = self.prepare_order(caller, order).await?;
            *is_counted = true;
            self.execute(caller, idempotency, command, json!(transfer)).await?
        };
        if outcome.has(Refused::KIND)
            && let Some(failure) = refusal_in(self.entry_at(outcome.position).await?.events)
        {
            self.metrics().command(failure.refusal().map(|refusal| refusal.code.id()));
            return Err(failure);
        }
        parse_response(outcome)
    }

    /// Cancels a transfer, which is possible only before its first attempt.
    async fn cancel_transfer(self, call: Call) -> Result<Rendered<objects::Transaction>, ApiError> {
        let id: TransferId = call.id()?;
        let Call { caller, idempotency, .. } = call;
        let row = self.transfer(&caller, id).await?;
        let initiator: Option<UserId> = self.stop_if_corrupt(row.cell(TransferRow::initiator))?;
        let initiator = initiator.ok_or_else(|| {
            Refusal::new(ErrorCode::NotTheInitiator, reasons::cancel_of_internal_transfer())
        })?;
        if caller.user != initiator {
            return Err(Refusal::new(
                ErrorCode::NotTheInitiator,
                transfer_cancel_requires_initiator(),
            )
            .into());
        }
        let state = self.stop_if_corrupt(row.cell(TransferRow::state))?;
        let proposal = self.stop_if_corrupt(row.cell(TransferRow::proposal))?;
        let proposal = proposal.ok_or_else(|| {
            Refusal::new(ErrorCode::TransferState, reasons::cancel_in_wrong_state(state.name()))
        })?;
        let user = caller.user;
        let command = if state == TransferState::PendingApproval {
            Command::CancelProposal { proposal, user }
        } else {
            Command::CancelTransfer { transfer: id, user }
        };
        if let Err(error) = self.execute(&caller, idempotency, command, Value::Null).await {
            // An earlier or a concurrent request may have canceled it.
            let is_canceled = error.refusal().is_some()
                && self.transfer(&caller, id).await?.cell(TransferRow::state)?
                    == TransferState::Canceled;
            if !is_canceled {
                return Err(error);
            }
        }
        self.written(&caller, id).await
    }

    /// Releases a transfer for signing, or imports a PSBT. This is refused if the transfer will
    /// never be signed.
    async fn sign_transfer(
        self,
        call: Call<SignTransaction>,
    ) -> Result<Rendered<objects::Transaction>, ApiError> {
        let id: TransferId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        self.transfer(&caller, id).await?;
        if let Some(psbt) = request.psbt {
            self.import_psbt(&caller, &idempotency, id, &psbt).await?;
        } else {
            let command = Command::RequestSigning { transfer: id, user: caller.user };
            self.execute(&caller, idempotency, command, Value::Null).await?;
        }
        self.written(&caller, id).await
    }
}

/// Returns the account that pays the network fee. `decide` refuses one that may not.
fn fee_account(state: &State, request: &RequestTransaction, account: AccountId) -> AccountId {
    let RequestTransaction { wallet_id, asset, fee_account_id, .. } = request;
    let gas_station = gas_station_account(state, *wallet_id).ok();
    if asset.is_native() || fee_account_id.is_some() {
        let payer = state.accounts.get(&account).and_then(|account| account.active().ok());
        let is_held = payer.is_some_and(|payer| payer.only_to.is_some());
        let for_held = gas_station.filter(|_| is_held && !request.subtract_fee);
        return fee_account_id.or(for_held).unwrap_or(account);
    }
    let active_wallet = state.wallets.get(wallet_id).and_then(|wallet| wallet.active().ok());
    let owner = active_wallet.and_then(|active_wallet| {
        let (_, owner) = active_wallet.address_at(AddressPath::OMNIBUS)?;
        owner
    });
    // Only that owner can call contracts, and it pays for its own calls.
    gas_station.filter(|_| request.call.is_none()).or(owner).unwrap_or(account)
}

/// Returns a service fee that goes to the policy's revenue account. `decide` refuses it if the policy
/// has none for the asset.
fn service_fee(state: &State, asset: Asset, amount: Amount) -> ServiceFee {
    let governance = state.governance.in_force().ok();
    let rules = governance.and_then(|governance| governance.policy.service_fees.get(&asset));
    let account = rules.map_or_else(|| AccountId::default_revenue(asset), |rules| rules.account);
    ServiceFee { amount, account }
}

/// Replaces a reason that quotes a call's names or values, which the log could never erase.
fn without_callers_text(reason: Reason) -> Reason {
    let quotes_caller = matches!(reason.code(), "call_value_unknown" | "call_value_invalid");
    if quotes_caller { call_values_invalid() } else { reason }
}

/// Refuses payments that nodes don't relay, because they would wait forever.
fn check_relayed(intent: &Intent) -> Result<(), ApiError> {
    let min = strongroom_chains::min_payment(intent.network, intent.asset, &intent.destination)
        .map_err(|error| ApiError::Address(format!("destination: {error}")))?;
    let arrives = intent.amount_after_fee(intent.max_fee)?;
    // An amount of zero passes here, because the command refuses it with a better reason.
    if arrives < min && !arrives.is_zero() {
        let reason =
            amount_below_relay_minimum(intent.asset.amount(arrives), intent.asset.amount(min));
        return Err(Refusal::new(ErrorCode::AmountDust, reason).into());
    }
    Ok(())
}

impl Application {
    async fn speed_up(
        self,
        call: Call<SpeedUp>,
    ) -> Result<Rendered<objects::Transaction>, ApiError> {
        let transfer: TransferId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let asset: Asset = self.transfer(&caller, transfer).await?.cell(TransferRow::asset)?;
        let native = asset.network().native_asset();
        let max_fee = (request.max_fee, request.max_fee_decimal.as_deref());
        let max_fee = self.bus().read(|state| read_amount(state, "max_fee", native, max_fee))?;
        let command = Command::SpeedUpTransfer { transfer, user: caller.user };
        let key = idempotency.clone().into_key(&caller);
        let is_new = self.bus().stored_outcome(&key).await?.is_none();
        if is_new {
            let now = self.bus().now();
            self.bus().read(|state| decide(state, command.clone(), now))?;
        }
        let Some(max_fee) = max_fee else {
            if is_new {
                check_speed_up(self.bus(), &self.custody()?.nodes, self.worker(), transfer).await?;
            }
            self.execute(&caller, idempotency, command, Value::Null).await?;
            return self.written(&caller, transfer).await;
        };
        // This takes two entries. The proposal comes first and carries the idempotency key, so that
        // a refused or repeated request bumps no fee.
        let subject = RaiseMaxFee { transfer, max_fee }.into();
        self.propose(&caller, idempotency, subject, None).await?;
        if is_new {
            let request = Request::new(command, Actor::User(caller.user));
            let result = self.bus().execute(request).await;
            // The transfer may have confirmed between the entries. The proposal exists either way.
            if !matches!(result, Err(CommandError::Refused(_))) {
                self.stop_if_corrupt(result)?;
            }
        }
        self.written(&caller, transfer).await
    }

    /// Proposes a recovery action to the transfer's own approvers.
    async fn propose_recovery_action(
        self,
        call: Call<ProposeRecoveryAction>,
    ) -> Result<Rendered<objects::Approval>, ApiError> {
        let transfer: TransferId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        self.transfer(&caller, transfer).await?;
        let expires_in_s = request.expires_in_s;
        let subject = self.complete(request.subject(transfer)).await?;
        let proposal = self.propose(&caller, idempotency, subject, expires_in_s).await?;
        self.written(&caller, proposal).await
    }
}
