//! Computes the *live columns* of a row, such as a transfer's state reason (why it is waiting). No
//! projection stores them, because they also depend on the server's activity, its configuration or
//! the time.

use std::{collections::BTreeSet, fmt::Display};

use strongroom_chains::{DecodedTx, Payment, WalletContext, family, hd::describe_path};
use strongroom_commands::{
    allowances::Allowances,
    ceremony::Ceremonies,
    internal_transfers::InternalTransfers,
    proof::Proofs,
    reasons::{awaiting_batch_transaction, node_tip_unknown},
    reserves::{Epochs, ITEM},
    screenings::Screenings,
    signers::Signers,
    transfer::{Cosigner, Transfers},
    worker::Job as _,
};
use strongroom_domain::{
    AddressPath, AssetAmounts, Bytes, Command, DepositId, Intent, Network, Reason, State,
    TransferId, WalletId, counted_voters, decide,
    deposit::{Deposit, DepositOrigin},
    freeze::FreezeScope,
    key::KeyScheme,
    missing_liquidity,
    reasons::{awaiting_liquidity, deposit_disputed},
    transfer::Transfer,
};
use strongroom_projections::{
    AddressRow, AttemptEffect, AttemptPayment, AttemptRow, CellError, Column, DepositOriginKind,
    DepositRow, DepositState, KeyBackupRow, KeyRow, PartialSignatureRow, Projection, ProposalRow,
    RenderedReason, ReservesRow, Row, SignerCondition, SignerRow, TransferRow, TypedRow,
    UnusableKey, VoteRow, WalletRow, WalletState, WalletStop,
};

use super::{Application, ReasonPresenter, keys::drill_due_at};

/// What live columns are computed from.
#[derive(Clone, Copy)]
pub(super) struct LiveContext<'a> {
    pub(super) application: &'a Application,
    pub(super) presenter: &'a ReasonPresenter,
    /// The row whose details are being read, if any.
    pub(super) parent: Option<&'a Row>,
}

/// Sets a row's live columns. Those that it leaves out are null.
type Compute = fn(LiveContext<'_>, &mut Row) -> Result<(), CellError>;

struct LiveColumns {
    projection: &'static Projection,
    columns: &'static [Column],
    compute: Compute,
}

const fn live<R: TypedRow>(compute: Compute) -> LiveColumns {
    LiveColumns { projection: R::PROJECTION, columns: R::LIVE_COLUMNS, compute }
}

static LIVE: &[LiveColumns] = &[
    live::<TransferRow>(transfer),
    live::<DepositRow>(deposit),
    live::<AttemptRow>(attempt),
    live::<PartialSignatureRow>(partial_signature),
    live::<WalletRow>(wallet),
    live::<AddressRow>(address),
    live::<KeyRow>(key),
    live::<KeyBackupRow>(key_backup),
    live::<SignerRow>(signer),
    live::<ReservesRow>(reserves),
    live::<ProposalRow>(|context, row| add_lapsed_voters(context.application, row)),
];

fn find(projection: &Projection) -> Option<&'static LiveColumns> {
    LIVE.iter().find(|live| live.projection.name == projection.name)
}

/// Returns the live columns of a projection.
pub(crate) fn live_columns(projection: &Projection) -> &'static [Column] {
    find(projection).map_or(&[], |live| live.columns)
}

impl LiveContext<'_> {
    /// Adds the live columns to a row of `projection`.
    pub(super) fn add_to(self, projection: &Projection, row: &mut Row) -> Result<(), CellError> {
        let Some(live) = find(projection) else { return Ok(()) };
        for column in live.columns {
            row.set(column.name, ());
        }
        (live.compute)(self, row)
    }

    fn state<T>(self, read: impl FnOnce(&State) -> T) -> T {
        self.application.bus().read(read)
    }

    /// Returns the reason why one of `jobs` is blocked on `item`.
    fn waiting(self, jobs: &[&'static str], item: impl Display) -> Option<RenderedReason> {
        let waiting = jobs.iter().find_map(|job| self.application.worker().waiting(job, &item))?;
        Some(self.presenter.view(&waiting.reason))
    }

    fn chain(self, wallet: WalletId) -> WalletChain {
        let network = self.state(|state| state.network_of(wallet));
        let tip =
            network.and_then(|network| self.application.custody().ok()?.nodes.last_tip(network));
        let required = self.state(|state| {
            state.governance.in_force().ok()?.policy.confirmations.get(&network?).copied()
        });
        WalletChain {
            network,
            height: tip.map(|tip| tip.height),
            required: required.map(u64::from),
        }
    }
}

/// What is known about the chain of a row's wallet.
struct WalletChain {
    network: Option<Network>,
    /// The tip height, or `None` until a node has responded.
    height: Option<u64>,
    /// The confirmations that the current policy requires.
    required: Option<u64>,
}

impl WalletChain {
    /// Estimates the seconds until the missing confirmations arrive.
    fn seconds_left(&self, so_far: Option<u64>, needed: Option<u64>) -> Option<u64> {
        self.network?.seconds_for(needed?.checked_sub(so_far?).filter(|blocks| *blocks > 0)?)
    }
}

fn transfer(context: LiveContext<'_>, row: &mut Row) -> Result<(), CellError> {
    let id = row.cell(TransferRow::transaction)?;
    let batch = row.cell(TransferRow::batch)?.filter(|batch| *batch != id);
    let waiting = context.application.worker().waiting(Transfers::NAME, batch.unwrap_or(id));
    let reason = match batch {
        // The batch's own reason isn't repeated, because it can name another member's client.
        Some(batch) => {
            waiting.as_ref().map(|_| context.presenter.view(&awaiting_batch_transaction(batch)))
        }
        None if row.cell(TransferRow::awaiting_liquidity)? => {
            let wait = waiting.as_ref().map(|waiting| &waiting.reason);
            let reason = context.state(|state| liquidity_reason(state, id, wait));
            reason.map(|reason| context.presenter.view(&reason))
        }
        None => context.waiting(&[Transfers::NAME, Screenings::NAME], id),
    };
    row.put(TransferRow::state_reason, reason);
    row.put(TransferRow::allowance_state_reason, context.waiting(&[Allowances::NAME], id));
    let chain = context.chain(row.cell(TransferRow::wallet)?);
    // The job waits for the block at which the transaction is confirmed. The transaction's own
    // block is its first confirmation, so it is `required - 1` blocks below that one.
    let so_far = waiting.and_then(|waiting| {
        Some(chain.height?.saturating_add(chain.required?).saturating_sub(waiting.height?))
    });
    row.put(TransferRow::confirmations_so_far, so_far);
    row.put(TransferRow::confirmations_needed, chain.required);
    row.put(TransferRow::confirmed_in_s, chain.seconds_left(so_far, chain.required));
    Ok(())
}

/// Returns the state reason of a withdrawal that waits for a refill. It follows from the log, unless
/// the job reports another obstacle. The job's advice on the refill is only for its alert.
fn liquidity_reason(state: &State, id: TransferId, wait: Option<&Reason>) -> Option<Reason> {
    if let Some(wait) = wait {
        let cause =
            Some(wait.root_cause()).filter(|cause| cause.code() == awaiting_liquidity::CODE);
        return Some(cause.unwrap_or(wait).clone());
    }
    let request = state.transfers.get(&id)?.request()?;
    let Intent { wallet, asset, .. } = request.intent;
    // A token's wallet may lack only the gas.
    let missing = if asset.is_native() { None } else { missing_liquidity(state, request).ok()? };
    Some(awaiting_liquidity(wallet, missing.unwrap_or(asset)))
}

fn deposit(context: LiveContext<'_>, row: &mut Row) -> Result<(), CellError> {
    let id = row.cell(DepositRow::deposit)?;
    let chain = context.chain(row.cell(DepositRow::wallet)?);
    let maturity = match row.cell(DepositRow::origin)? {
        DepositOriginKind::Coinbase => DepositOrigin::Coinbase.maturity(),
        DepositOriginKind::PegOut => DepositOrigin::PegOut.maturity(),
        DepositOriginKind::Payment | DepositOriginKind::Balance => 0,
    };
    let needed = chain.required.map(|required| required.max(maturity.into()));
    row.put(DepositRow::confirmations_needed, needed);
    if row.cell(DepositRow::disputed)? {
        row.put(DepositRow::state_reason, Some(context.presenter.view(&deposit_disputed())));
        return Ok(());
    }
    if row.cell(DepositRow::state)? != DepositState::Confirming {
        row.put(DepositRow::state_reason, context.waiting(&[Screenings::NAME], id));
        return Ok(());
    }
    let no_tip = chain.network.filter(|_| chain.height.is_none()).map(node_tip_unknown);
    let obstacle = context.state(|state| credit_obstacle(state, id)).or(no_tip);
    row.put(DepositRow::state_reason, obstacle.map(|reason| context.presenter.view(&reason)));
    // The deposit's own block is its first confirmation.
    let deposit_height = row.cell(DepositRow::block_height)?;
    let so_far = chain.height.and_then(|tip| tip.checked_add(1)?.checked_sub(deposit_height));
    row.put(DepositRow::confirmations_so_far, so_far);
    row.put(DepositRow::confirmed_in_s, chain.seconds_left(so_far, needed));
    Ok(())
}

/// Returns what would keep a confirming deposit from being credited even with enough confirmations.
fn credit_obstacle(state: &State, deposit: DepositId) -> Option<Reason> {
    // The projection can lag behind the state.
    state.deposits.get(&deposit).filter(|known| matches!(known, Deposit::Confirming(_)))?;
    let credit = Command::CreditDeposit { deposit, confirmations: u32::MAX };
    Some(decide(state, credit, state.time).err()?.reason)
}

fn attempt(context: LiveContext<'_>, row: &mut Row) -> Result<(), CellError> {
    let Some(parent) = context.parent else { return Ok(()) };
    let (transfer, unsigned) =
        (row.cell(AttemptRow::transaction)?, row.cell(AttemptRow::unsigned)?);
    let (wallet, call) = (parent.cell(TransferRow::wallet)?, call_intent(parent)?);
    let decoded =
        context.state(|state| decode_attempt(state, transfer, wallet, &unsigned, call.as_ref()));
    let payment = |Payment { asset, to, amount }| AttemptPayment { asset, to, amount };
    let effect = decoded.map(|DecodedTx { payments, cost, .. }| AttemptEffect {
        payments: payments.into_iter().map(payment).collect(),
        cost,
    });
    row.put(AttemptRow::effect, effect);
    Ok(())
}

/// Rebuilds the intent from a transfer's row, because calldata can't be decoded without it. Returns
/// `None` for a withdrawal.
fn call_intent(transfer: &Row) -> Result<Option<Intent>, CellError> {
    let Some(call) = transfer.cell(TransferRow::call)? else { return Ok(None) };
    Ok(Some(Intent {
        transfer: transfer.cell(TransferRow::transaction)?,
        external_id: transfer.cell(TransferRow::external_id)?,
        account: transfer.cell(TransferRow::account)?,
        wallet: transfer.cell(TransferRow::wallet)?,
        network: transfer.cell(TransferRow::network)?,
        asset: transfer.cell(TransferRow::asset)?,
        amount: transfer.cell(TransferRow::amount)?,
        subtract_fee: transfer.cell(TransferRow::subtract_fee)?,
        destination: transfer.cell(TransferRow::destination)?,
        request: None,
        call: Some(Box::new(call)),
        to_contract: transfer.cell(TransferRow::to_contract)?,
        priority: transfer.cell(TransferRow::priority)?,
        fee_account: transfer.cell(TransferRow::fee_account)?,
        max_fee: transfer.cell(TransferRow::max_fee)?,
        service_fee: None,
    }))
}

/// Decodes an attempt's transaction as signers do. Returns `None` if no signer would accept its
/// form, or if the state no longer has the UTXOs that it spends.
fn decode_attempt(
    state: &State,
    transfer: TransferId,
    wallet: WalletId,
    unsigned: &Bytes,
    call: Option<&Intent>,
) -> Option<DecodedTx> {
    let context = WalletContext::from_state(state, wallet).ok()?;
    // Once a transfer is confirmed or closed, the state has only its ID, and not what was
    // requested.
    let request = state.transfers.get(&transfer).and_then(Transfer::request);
    let context = request
        .map_or(WalletContext { transfer: Some(transfer), intent: call, ..context }, |request| {
            context.paying(request)
        });
    family(context.active_wallet.network).ok()?.decode(&context, unsigned).ok()
}

fn partial_signature(context: LiveContext<'_>, row: &mut Row) -> Result<(), CellError> {
    let Some(parent) = context.parent else { return Ok(()) };
    let (wallet, place) =
        (parent.cell(TransferRow::wallet)?, row.cell(PartialSignatureRow::place)?);
    row.put(PartialSignatureRow::name, cosigner_name(context.application, wallet, place.into()));
    Ok(())
}

fn cosigner_name(application: &Application, wallet: WalletId, place: usize) -> Option<String> {
    // Cloned, so that its descriptor is parsed outside the state lock.
    let key = application.bus().read(|state| {
        let id = state.wallets.get(&wallet)?.active().ok()?.key;
        state.keys.get(&id)?.existing().ok().cloned()
    })?;
    let Cosigner { name, signer, .. } = Cosigner::from_signed_place(&key, place)?;
    name.map(|name| name.to_string()).or_else(|| application.signer_label(signer?))
}

fn wallet(context: LiveContext<'_>, row: &mut Row) -> Result<(), CellError> {
    let id = row.cell(WalletRow::wallet)?;
    let reason = if row.cell(WalletRow::state)? == WalletState::Generating {
        context.waiting(&[Ceremonies::NAME, Proofs::NAME], row.cell(WalletRow::key)?)
    } else {
        context.waiting(&[InternalTransfers::NAME], id)
    };
    row.put(WalletRow::state_reason, reason);
    row.put(WalletRow::stopped, context.state(|state| wallet_stop(state, id)));
    let dust = context.state(|state| rotation_dust(state, id));
    row.put(WalletRow::left_behind, dust.filter(|amounts| !amounts.is_empty()));
    Ok(())
}

/// Returns the most severe cause that keeps an active wallet from paying.
fn wallet_stop(state: &State, id: WalletId) -> Option<WalletStop> {
    let key = state.keys.get(&state.wallets.get(&id)?.active().ok()?.key)?;
    let scopes = [FreezeScope::Everything, FreezeScope::Wallet(id)];
    if state.freezes.halts().next().is_some() {
        Some(WalletStop::Halted)
    } else if state.freezes.active().any(|(_, freeze)| scopes.contains(&freeze.scope)) {
        Some(WalletStop::Frozen)
    } else {
        key.active().is_err().then_some(WalletStop::KeyQuarantined)
    }
}

/// Returns the dust that remains in a wallet after its rotation, or `None` if the wallet has no
/// successor.
fn rotation_dust(state: &State, wallet: WalletId) -> Option<AssetAmounts> {
    let active_wallet = state.wallets.get(&wallet)?.active().ok()?;
    active_wallet.rotation.as_ref()?;
    let tokens = state.tokens();
    let native = active_wallet.network.native_asset();
    let assets = active_wallet.tokens().into_iter().chain([native]);
    let amounts =
        assets.filter_map(|asset| Some((asset, active_wallet.rotation_dust(asset, &tokens)?)));
    Some(amounts.filter(|(_, amount)| !amount.is_zero()).collect())
}

/// Invoices aren't in the log, so only the request that creates one sets their columns.
fn address(context: LiveContext<'_>, row: &mut Row) -> Result<(), CellError> {
    let path =
        AddressPath { branch: row.cell(AddressRow::branch)?, index: row.cell(AddressRow::number)? };
    let wallet = row.cell(AddressRow::wallet)?;
    let full_path = match context.state(|state| state.network_of(wallet)) {
        Some(network) => describe_path(
            row.cell(AddressRow::key)?,
            row.cell(AddressRow::protocol)?,
            network,
            path,
        ),
        None => path.to_string(),
    };
    row.put(AddressRow::full_path, full_path);
    Ok(())
}

fn key(context: LiveContext<'_>, row: &mut Row) -> Result<(), CellError> {
    let id = row.cell(KeyRow::key)?;
    row.put(KeyRow::state_reason, context.waiting(&[Ceremonies::NAME, Proofs::NAME], id));
    let has_shares = row.cell(KeyRow::protocol)?.scheme() == KeyScheme::Threshold
        && row.cell(KeyRow::public_key)?.is_some();
    let mut not_backed_up = if has_shares { row.cell(KeyRow::participants)? } else { Vec::new() };
    for backup in row.cell(KeyRow::backups)? {
        if backup.cell(KeyBackupRow::in_use)? {
            let backed_up = backup.cell(KeyBackupRow::signer)?;
            not_backed_up.retain(|signer| *signer != backed_up);
        }
    }
    row.put(KeyRow::not_backed_up, not_backed_up);
    Ok(())
}

fn key_backup(context: LiveContext<'_>, row: &mut Row) -> Result<(), CellError> {
    let taken_at = row.cell(KeyBackupRow::taken_at)?;
    let due_at = drill_due_at(row.cell(KeyBackupRow::drilled_at)?.unwrap_or(taken_at));
    let is_overdue = due_at < context.application.bus().now() && row.cell(KeyBackupRow::in_use)?;
    row.put(KeyBackupRow::drill_due_at, due_at);
    row.put(KeyBackupRow::drill_overdue, is_overdue);
    Ok(())
}

fn signer(context: LiveContext<'_>, row: &mut Row) -> Result<(), CellError> {
    let id = row.cell(SignerRow::signer)?;
    let signers = context.application.custody().ok().map(|custody| &custody.signers);
    let unusable = signers
        .into_iter()
        .flat_map(Signers::unusable_keys)
        .filter(|((signer, _), _)| *signer == id);
    let unusable = unusable
        .map(|((_, key), reason)| UnusableKey { key, reason: context.presenter.view(&reason) });
    row.put(SignerRow::unusable, unusable.collect());
    let verified = signers.and_then(|signers| signers.positions().get(&id).copied());
    let head = context.application.bus().log().head().position.get();
    row.put(SignerRow::connected, signers.map(|_| verified.is_some()));
    row.put(SignerRow::behind, verified.map(|position| head.saturating_sub(position)));
    let is_halted = context.state(|state| state.freezes.halts().next().is_some())
        || signers.is_some_and(|signers| signers.unrecorded_halts().contains_key(&id));
    row.put(SignerRow::halted, is_halted);
    // The row must be complete before it can be parsed.
    row.put(SignerRow::status, SignerCondition::Active);
    row.put(SignerRow::status, row.clone().parse::<SignerRow>()?.condition(None));
    Ok(())
}

fn reserves(context: LiveContext<'_>, row: &mut Row) -> Result<(), CellError> {
    let number = row.cell(ReservesRow::epoch)?;
    // The state has only the open proof, and the job's one item is about that.
    let unproven = context.state(|state| {
        Some(state.reserves.open().filter(|epoch| epoch.number == number)?.unproven())
    });
    row.put(
        ReservesRow::state_reason,
        unproven.and_then(|_| context.waiting(&[Epochs::NAME], ITEM)),
    );
    row.put(ReservesRow::unproven, unproven);
    Ok(())
}

/// Sets a proposal's `lapsed_voters`: the users whose votes no longer count, for example because
/// they were suspended.
pub(super) fn add_lapsed_voters(application: &Application, row: &mut Row) -> Result<(), CellError> {
    let proposal = row.cell(ProposalRow::proposal)?;
    let counted = application.bus().read(|state| counted_voters(state, proposal));
    let voters = row.cell(ProposalRow::votes)?.into_iter().map(|vote| vote.cell(VoteRow::approver));
    let mut voters = voters.collect::<Result<BTreeSet<_>, _>>()?;
    voters.retain(|voter| counted.as_ref().is_some_and(|counted| !counted.contains(voter)));
    row.put(ProposalRow::lapsed_voters, voters.into_iter().collect());
    Ok(())
}
