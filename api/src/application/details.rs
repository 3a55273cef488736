//! The data that the API adds to a projection's rows.
//!
//! Every row has *computed fields*, which are evaluated on each request, such as a transfer's state
//! reason. A row that is requested individually can also have *details*, such as a transfer's
//! attempts.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use strongroom_chains::{DecodedTx, Payment, WalletContext, family, hd::describe_path};
use strongroom_commands::{
    allowances::Allowances,
    ceremony::Ceremonies,
    internal_transfers::InternalTransfers,
    proof::Proofs,
    reasons::{awaiting_batch_transaction, node_tip_unknown},
    reserves::{Epochs, ITEM},
    screenings::Screenings,
    transfer::{Cosigner, Transfers},
    worker::Job as _,
};
use strongroom_domain::{
    AddressPath, AssetAmounts, Branch, Bytes, Command, DepositId, Intent, KeyId, Network,
    ProposalId, Reason, SignerId, State, Timestamp, TransferId, UserId, WalletId, counted_voters,
    decide,
    deposit::{Deposit, DepositOrigin},
    key::{KeyScheme, Protocol},
    reserves::Epoch,
    screening::ScreeningSubject,
    transfer::Transfer,
};
use strongroom_projections::{
    ADDRESSES, ATTEMPTS, Column, DEPOSITS, KEY_BACKUPS, KEYS, ObjectType, PARTIAL_SIGNATURES,
    PROPOSALS, Projection, QueryError, RESERVES, Row, SIGNERS, TRANSFERS, WALLETS,
};

use super::{Application, ReasonPresenter, keys::drill_due_at};

/// Related data that is returned with an individually requested row.
pub enum Detail {
    /// The rows of this projection that reference the row's key, such as a wallet's addresses. The
    /// column has the same name in both projections.
    Rows(&'static Projection),
    /// The row of this projection that the row references, such as a transfer's proposal. The
    /// column has the same name in both projections.
    Row(&'static Projection),
    /// The log's entries in the streams that the function returns.
    Entries(fn(&Row) -> Vec<String>),
    /// A computed field that is returned alongside the row instead of inside it.
    Added(&'static ComputedField),
}

/// A field that no projection stores, because it doesn't follow from the log alone. It also depends
/// on the server's current activity, its configuration or the time.
pub struct ComputedField {
    /// The field's name, type and description.
    pub column: Column,
    /// Computes the field's value for a row.
    pub read: fn(&Application, &ReasonPresenter, &Row) -> Result<Value, QueryError>,
}

/// The column under which a detail row holds its parent row while its fields are computed.
pub(super) const PARENT: &str = "parent";

/// Returns the column that identifies a single row.
pub fn key_column(projection: &Projection) -> &'static str {
    let key = || projection.key.first().copied().unwrap_or("position");
    ObjectType::for_projection(projection).map_or_else(key, ObjectType::id_column)
}

/// Returns the API's name for a row of the projection.
pub(crate) fn public_name(projection: &Projection) -> &'static str {
    ObjectType::for_projection(projection).map_or(projection.row, |object| object.name)
}

/// The computed fields of each projection.
static ADDED: &[(&Projection, &[ComputedField])] = &[
    (
        &TRANSFERS,
        &[
            TRANSFER_STATE_REASON,
            ALLOWANCE_STATE_REASON,
            TRANSFER_CONFIRMATIONS,
            CONFIRMATIONS_NEEDED,
            CONFIRMED_IN,
        ],
    ),
    (&DEPOSITS, &[DEPOSIT_STATE_REASON, DEPOSIT_CONFIRMATIONS, CONFIRMATIONS_NEEDED, CONFIRMED_IN]),
    (&ATTEMPTS, &[EFFECT]),
    (&PARTIAL_SIGNATURES, &[COSIGNER_NAME]),
    (&WALLETS, &[WALLET_STATE_REASON, LEFT_BEHIND]),
    (&ADDRESSES, &[FULL_PATH, INVOICE, INVOICE_EXPIRES_AT]),
    (&KEYS, &[KEY_STATE_REASON, NOT_BACKED_UP]),
    (&KEY_BACKUPS, &[DRILL_DUE_AT, DRILL_OVERDUE]),
    (&SIGNERS, &[UNUSABLE_KEYS, ENTRIES_BEHIND, HALTED]),
    (&RESERVES, &[RESERVES_STATE_REASON, UNPROVEN_WALLETS]),
    (&PROPOSALS, &[LAPSED_VOTERS]),
];

const LAPSED_VOTERS: ComputedField = ComputedField {
    column: Column::ids(
        "lapsed_voters",
        "The users whose votes no longer count, because they were suspended, or lost their role or \
         key. Empty once the proposal is closed.",
    ),
    read: |application, _, row| lapsed_voters(application, row),
};

pub(super) fn lapsed_voters(application: &Application, row: &Row) -> Result<Value, QueryError> {
    let proposal: ProposalId = row.read("proposal")?;
    let counted = application.bus().read(|state| counted_voters(state, proposal));
    let voters = row.rows("votes").into_iter().map(|vote| vote.read::<UserId>("approver"));
    let mut voters = voters.collect::<Result<BTreeSet<_>, _>>()?;
    voters.retain(|voter| counted.as_ref().is_some_and(|counted| !counted.contains(voter)));
    Ok(json!(voters))
}

/// Invoices aren't in the log, so only the request that creates one sets this field and the next.
const INVOICE: ComputedField = ComputedField {
    column: Column::text(
        "invoice",
        "lnbc500m1p5k…",
        "On a payment channel network: the invoice for the requested amount. Only the response to that request has it.",
    )
    .optional(),
    read: |_, _, _| Ok(Value::Null),
};

const INVOICE_EXPIRES_AT: ComputedField = ComputedField {
    column: Column::time("invoice_expires_at", "When `invoice` expires.").optional(),
    read: |_, _, _| Ok(Value::Null),
};

const WALLET_STATE_REASON: ComputedField = ComputedField {
    column: Column::reason(
        "state_reason",
        "What the generation of the wallet's key waits for, or a transfer to its omnibus address or successor.",
    )
    .optional(),
    read: |application, presenter, row| {
        if row.text("state") == "generating" {
            return waiting(application, presenter, &[Ceremonies::NAME, Proofs::NAME], row, "key");
        }
        waiting(application, presenter, &[InternalTransfers::NAME], row, "wallet")
    },
};

const LEFT_BEHIND: ComputedField = ComputedField {
    column: Column::json(
        "left_behind",
        r#"{"litecoin-regtest/ltc":"1200"}"#,
        "If the wallet was emptied: what stays in it of each asset, in its smallest unit, because \
         it is too little. A transfer can still move it.",
    )
    .optional(),
    read: |application, _, row| {
        let wallet: WalletId = row.read("wallet")?;
        let amounts = application.bus().read(|state| rotation_dust(state, wallet));
        Ok(json!(amounts.filter(|amounts| !amounts.is_empty())))
    },
};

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

const FULL_PATH: ComputedField = ComputedField {
    column: Column::text(
        "full_path",
        "m/0/7 of key 0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f",
        "How the address is derived, with the key from which it is derived.",
    ),
    read: |application, _, row| {
        let key: KeyId = row.read("key")?;
        let branch: Branch = row.read("branch")?;
        let path = AddressPath { branch, index: row.read("number")? };
        let network = network(application, row)?;
        let full_path = protocol(row.text("protocol"))
            .zip(network)
            .map(|(protocol, network)| describe_path(key, protocol, network, path));
        Ok(full_path.unwrap_or_else(|| path.to_string()).into())
    },
};

const KEY_STATE_REASON: ComputedField = ComputedField {
    column: Column::reason(
        "state_reason",
        "What the signers wait for while they generate the key or change its participants.",
    )
    .optional(),
    read: |application, presenter, row| {
        waiting(application, presenter, &[Ceremonies::NAME, Proofs::NAME], row, "key")
    },
};

const NOT_BACKED_UP: ComputedField = ComputedField {
    column: Column::ids("not_backed_up", "The signers whose share of the key has no backup."),
    read: |_, _, row| Ok(not_backed_up(row)),
};

const DRILL_DUE_AT: ComputedField = ComputedField {
    column: Column::time("drill_due_at", "When the next recovery drill is due."),
    read: |_, _, row| Ok(json!(drill_due_at(last_drill(row)?))),
};

const DRILL_OVERDUE: ComputedField = ComputedField {
    column: Column::boolean("drill_overdue", "Whether the recovery drill is overdue."),
    read: |application, _, row| {
        let is_late = drill_due_at(last_drill(row)?) < application.bus().now();
        Ok((is_late && row.get("in_use") == true).into())
    },
};

const UNUSABLE_KEYS: ComputedField = ComputedField {
    column: Column::objects(
        "unusable",
        UNUSABLE_KEY_COLUMNS,
        "Keys that the signer can't use at the moment, although it responds.",
    ),
    read: |application, presenter, row| {
        let unusable_keys =
            application.custody().into_iter().flat_map(|custody| custody.signers.unusable_keys());
        let keys_of_signer =
            unusable_keys.filter(|((signer, _), _)| row.text("signer") == signer.to_string());
        let keys = keys_of_signer
            .map(|((_, key), reason)| json!({ "key": key, "reason": presenter.view(&reason) }));
        Ok(keys.collect())
    },
};

const ENTRIES_BEHIND: ComputedField = ComputedField {
    column: Column::integer(
        "behind",
        "How many entries of the log the signer hasn't verified yet. Null if it isn't connected.",
    )
    .optional(),
    read: |application, _, row| {
        let signer: SignerId = row.read("signer")?;
        let verified = application
            .custody()
            .ok()
            .and_then(|custody| custody.signers.positions().get(&signer).copied());
        let head = application.bus().log().head().position.get();
        Ok(json!(verified.map(|position| head.saturating_sub(position))))
    },
};

const HALTED: ComputedField = ComputedField {
    column: Column::boolean(
        "halted",
        "Whether the log has an emergency halt in force, or the signer reports one. A signer that \
         the server doesn't reach may not have received it.",
    ),
    read: |application, _, row| {
        let signer: SignerId = row.read("signer")?;
        let is_recorded = application.bus().read(|state| state.freezes.halts().next().is_some());
        let is_reported = application
            .custody()
            .is_ok_and(|custody| custody.signers.unrecorded_halts().contains_key(&signer));
        Ok((is_recorded || is_reported).into())
    },
};

const RESERVES_STATE_REASON: ComputedField = ComputedField {
    column: Column::reason("state_reason", "What the proof waits for.").optional(),
    read: |application, presenter, row| {
        // The job has one item for all proofs, so its reason is about the open one.
        let is_open = read_open_epoch(application, row, |_| ()).is_some();
        let waiting = application.worker().waiting(Epochs::NAME, ITEM).filter(|_| is_open);
        Ok(json!(waiting.map(|waiting| presenter.view(&waiting.reason))))
    },
};

const UNPROVEN_WALLETS: ComputedField = ComputedField {
    column: Column::integer(
        "unproven",
        "While the proof isn't sealed: how many wallets have keys that haven't signed.",
    )
    .optional(),
    read: |application, _, row| Ok(json!(read_open_epoch(application, row, Epoch::unproven))),
};

/// Applies `read` to the row's proof of reserves. Returns `None` if it is already sealed, because
/// the state holds only the open one.
fn read_open_epoch<T>(application: &Application, row: &Row, read: fn(&Epoch) -> T) -> Option<T> {
    application.bus().read(|state| {
        let epoch = state.reserves.open()?;
        (row.get("epoch") == epoch.number).then(|| read(epoch))
    })
}

const TRANSFER_CONFIRMATIONS: ComputedField = ComputedField {
    column: Column::integer(
        "confirmations_so_far",
        "While the transaction is in a block, but not confirmed: how many confirmations it has.",
    )
    .optional(),
    read: |application, _, row| {
        // The job waits for the block at which the transaction is confirmed. The transaction's own
        // block is its first confirmation, so it is `needed - 1` blocks below that one.
        let item = row.get("batch").as_str().unwrap_or_else(|| row.text("transaction"));
        let waiting = application.worker().waiting(Transfers::NAME, item);
        let confirmed_height = waiting.and_then(|waiting| waiting.height);
        let heights = last_height(application, row)?.zip(confirmed_height);
        let (Some((last, confirmed_height)), Some(needed)) =
            (heights, confirmations_needed(application, row)?)
        else {
            return Ok(Value::Null);
        };
        Ok(last.saturating_add(needed).saturating_sub(confirmed_height).into())
    },
};

const DEPOSIT_STATE_REASON: ComputedField = ComputedField {
    column: Column::reason("state_reason", "What the deposit waits for, other than confirmations.")
        .optional(),
    read: |application, presenter, row| {
        if row.text("state") != "confirming" {
            return waiting(application, presenter, &[Screenings::NAME], row, "deposit");
        }
        Ok(json!(credit_obstacle(application, row)?.map(|reason| presenter.view(&reason))))
    },
};

/// Returns what would keep a confirming deposit from being credited even with enough confirmations.
fn credit_obstacle(application: &Application, row: &Row) -> Result<Option<Reason>, QueryError> {
    let deposit: DepositId = row.read("deposit")?;
    let refusal = application.bus().read(|state| {
        // The projection can lag behind the state.
        state.deposits.get(&deposit).filter(|known| matches!(known, Deposit::Confirming(_)))?;
        decide(state, Command::CreditDeposit { deposit, confirmations: u32::MAX }, state.time).err()
    });
    let is_unscanned = last_height(application, row)?.is_none();
    let no_tip = network(application, row)?.filter(|_| is_unscanned).map(node_tip_unknown);
    Ok(refusal.map(|refusal| refusal.reason).or(no_tip))
}

const DEPOSIT_CONFIRMATIONS: ComputedField = ComputedField {
    column: Column::integer(
        "confirmations_so_far",
        "While the deposit waits for more blocks: how many have confirmed it. Null if no node responds.",
    )
    .optional(),
    read: |application, _, row| {
        let is_waiting = row.text("state") == "confirming";
        let last_height = last_height(application, row)?;
        let deposit_height: u64 = row.read("block_height")?;
        // The deposit's own block is its first confirmation.
        let so_far = last_height.and_then(|last| last.checked_add(1)?.checked_sub(deposit_height));
        Ok(json!(so_far.filter(|_| is_waiting)))
    },
};

const CONFIRMATIONS_NEEDED: ComputedField = ComputedField {
    column: Column::integer(
        "confirmations_needed",
        "How many blocks must confirm it: the policy's number, or more for a block reward.",
    )
    .optional(),
    read: |application, _, row| {
        // Only a deposit's row has an origin, and it has only the origin's name.
        let maturing = [DepositOrigin::Coinbase, DepositOrigin::PegOut];
        let origin = maturing.into_iter().find(|origin| origin.name() == row.text("origin"));
        let maturity = u64::from(origin.map_or(0, DepositOrigin::maturity));
        Ok(json!(confirmations_needed(application, row)?.map(|needed| needed.max(maturity))))
    },
};

/// Computed from `confirmations_so_far` and `confirmations_needed`, so a projection must have it
/// after them.
const CONFIRMED_IN: ComputedField = ComputedField {
    column: Column::integer(
        "confirmed_in_s",
        "While it waits for more blocks: about how many seconds until there are enough, at the network's usual \
         speed.",
    )
    .optional(),
    read: |application, _, row| {
        let network = network(application, row)?;
        let so_far: Option<u64> = row.read("confirmations_so_far")?;
        let needed: Option<u64> = row.read("confirmations_needed")?;
        let missing_blocks = so_far.and_then(|so_far| needed?.checked_sub(so_far)).filter(|blocks| *blocks > 0);
        Ok(json!(missing_blocks.and_then(|blocks| network?.seconds_for(blocks))))
    },
};

const EFFECT: ComputedField = ComputedField {
    column: Column::object(
        "effect",
        EFFECT_COLUMNS,
        "What the unsigned transaction does, as signers read it. Null if it can't be decoded.",
    )
    .optional(),
    read: |application, _, row| {
        let transfer = row.read("transaction")?;
        let parent = Row::from_json(row.get(PARENT));
        let wallet = parent.read("wallet")?;
        let unsigned = row.read("unsigned")?;
        let call = call_intent(&parent)?;
        let effect = application
            .bus()
            .read(|state| decode_attempt(state, transfer, wallet, &unsigned, call.as_ref()));
        let Some(DecodedTx { payments, cost, .. }) = effect else { return Ok(Value::Null) };
        let payments = payments.iter().map(|Payment { asset, to, amount, .. }| json!({ "asset": asset, "to": to, "amount": amount }));
        Ok(json!({ "payments": payments.collect::<Value>(), "cost": cost }))
    },
};

const EFFECT_COLUMNS: &[Column] = &[
    Column::objects(
        "payments",
        PAYMENT_COLUMNS,
        "What it pays to others, or what its call may take.",
    ),
    Column::amount("cost", "The maximum network fee."),
];

const PAYMENT_COLUMNS: &[Column] = &[
    Column::text("asset", "litecoin-regtest/ltc", "What is paid."),
    Column::text("to", "rltc1q9v5wf6zwnqv9f2w5mqkzl0n4d8qztc7y2kmqhs", "The address that is paid."),
    Column::amount("amount", "How much is paid."),
];

/// Rebuilds the intent from a transfer's row, because calldata can't be decoded without it. Returns
/// `None` for a withdrawal.
fn call_intent(transfer: &Row) -> Result<Option<Intent>, QueryError> {
    let Some(call) = transfer.read("call")? else { return Ok(None) };
    Ok(Some(Intent {
        transfer: transfer.read("transaction")?,
        external_id: transfer.read("external_id")?,
        account: transfer.read("account")?,
        wallet: transfer.read("wallet")?,
        network: transfer.read("network")?,
        asset: transfer.read("asset")?,
        amount: transfer.read("amount")?,
        subtract_fee: transfer.read("subtract_fee")?,
        destination: transfer.read("destination")?,
        request: None,
        call: Some(call),
        to_contract: transfer.read("to_contract")?,
        priority: transfer.read("priority")?,
        fee_account: transfer.read("fee_account")?,
        max_fee: transfer.read("max_fee")?,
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

/// Returns the network of the row's wallet.
fn network(application: &Application, row: &Row) -> Result<Option<Network>, QueryError> {
    let wallet: WalletId = row.read("wallet")?;
    Ok(application.bus().read(|state| state.network_of(wallet)))
}

/// Returns the tip height on the network of the row's wallet, or `None` until a node has responded.
fn last_height(application: &Application, row: &Row) -> Result<Option<u64>, QueryError> {
    let network = network(application, row)?;
    Ok(network
        .and_then(|network| application.0.parts.nodes.last_tip(network))
        .map(|tip| tip.height))
}

/// Returns the confirmations that the current policy requires on the network of the row's wallet.
fn confirmations_needed(application: &Application, row: &Row) -> Result<Option<u64>, QueryError> {
    let network = network(application, row)?;
    Ok(application.bus().read(|state| {
        let policy = &state.governance.in_force().ok()?.policy;
        policy.confirmations.get(&network?).map(|blocks| u64::from(*blocks))
    }))
}

const TRANSFER_STATE_REASON: ComputedField = ComputedField {
    column: Column::reason(
        "state_reason",
        "What the transfer is waiting for, if that is relevant to users.",
    )
    .optional(),
    read: |application, presenter, row| {
        let batch: Option<TransferId> = row.read("batch")?;
        let Some(batch) = batch.filter(|_| row.get("batch") != row.get("transaction")) else {
            return waiting(
                application,
                presenter,
                &[Transfers::NAME, Screenings::NAME],
                row,
                "transaction",
            );
        };
        // The batch's own reason isn't repeated, because it can name another member's client.
        let batch_wait = application.worker().waiting(Transfers::NAME, batch);
        Ok(json!(batch_wait.map(|_| presenter.view(&awaiting_batch_transaction(batch)))))
    },
};

const ALLOWANCE_STATE_REASON: ComputedField = ComputedField {
    column: Column::reason(
        "allowance_state_reason",
        "While the contract of this call may have an allowance: what its removal is waiting for.",
    )
    .optional(),
    read: |application, presenter, row| {
        waiting(application, presenter, &[Allowances::NAME], row, "transaction")
    },
};

/// The cosigners of a transfer from a multisig wallet, and whether each has signed its latest
/// attempt.
pub const COSIGNERS: ComputedField = ComputedField {
    column: Column::objects(
        "cosigners",
        COSIGNER_COLUMNS,
        "For a multisig wallet: who can sign the newest attempt, and \
         who has.",
    ),
    read: |application, _, row| {
        let transfer: TransferId = row.read("transaction")?;
        Ok(json!(application.cosigners(transfer)))
    },
};

const COSIGNER_NAME: ComputedField = ComputedField {
    column: Column::text(
        "name",
        "vault-zurich",
        "The name of the external cosigner, or the label of the signer, that signed.",
    )
    .optional(),
    read: |application, _, row| {
        let wallet: WalletId = Row::from_json(row.get(PARENT)).read("wallet")?;
        Ok(json!(cosigner_name(application, wallet, row.read("place")?)))
    },
};

fn cosigner_name(application: &Application, wallet: WalletId, place: usize) -> Option<String> {
    // Cloned, so that its descriptor is parsed outside the state lock.
    let key = application.bus().read(|state| {
        let id = state.wallets.get(&wallet)?.active().ok()?.key;
        state.keys.get(&id)?.existing().ok().cloned()
    })?;
    let Cosigner { name, signer, .. } = Cosigner::from_signed_place(&key, place)?;
    name.map(|name| name.to_string()).or_else(|| application.signer_label(signer?))
}

const COSIGNER_COLUMNS: &[Column] = &[
    Column::integer("place", "The cosigner's 1-based position in the wallet's descriptor."),
    Column::text("name", "vault-zurich", "The cosigner's name, if it isn't a signer.").optional(),
    Column::id("signer", "The signer that holds the cosigner's key, if one does.").optional(),
    Column::boolean("signed", "Whether the cosigner has signed the newest attempt."),
];

const UNUSABLE_KEY_COLUMNS: &[Column] = &[
    Column::id("key", "The key's ID."),
    Column::reason("reason", "Why the signer can't use the key."),
];

pub(super) fn added_to(projection: &Projection) -> &'static [ComputedField] {
    ADDED
        .iter()
        .find(|(extended, _)| extended.name == projection.name)
        .map_or(&[], |(_, added)| added)
}

/// Returns all columns that callers see: the projection's own, followed by its computed fields.
pub fn columns(projection: &Projection) -> impl Iterator<Item = &'static Column> + use<> {
    projection.columns.iter().chain(added_to(projection).iter().map(|added| &added.column))
}

/// Returns the reason why one of `jobs` is blocked on the row's item, or null. `id_column` holds
/// the item's ID.
#[expect(clippy::unnecessary_wraps, reason = "as the other functions of the table")]
fn waiting(
    application: &Application,
    presenter: &ReasonPresenter,
    jobs: &[&'static str],
    row: &Row,
    id_column: &str,
) -> Result<Value, QueryError> {
    let mut waiting_items =
        jobs.iter().filter_map(|job| application.worker().waiting(job, row.text(id_column)));
    Ok(json!(waiting_items.next().map(|item| presenter.view(&item.reason))))
}

/// Returns the log streams of a transfer, its proposal and its screening.
pub fn transfer_streams(row: &Row) -> Vec<String> {
    let proposal = row.get("proposal").as_str().map(|id| format!("proposal-{id}"));
    let transfer: Option<TransferId> = row.text("transaction").parse().ok();
    let screening = transfer.map(|id| format!("screening-{}", ScreeningSubject::Transfer(id).id()));
    let own = format!("transfer-{}", row.text("transaction"));
    [own].into_iter().chain(proposal).chain(screening).collect()
}

fn protocol(name: &str) -> Option<Protocol> {
    Protocol::ALL.into_iter().find(|protocol| protocol.name() == name)
}

/// Returns the time of the backup's last recovery drill, or else that of its creation.
fn last_drill(backup: &Row) -> Result<Timestamp, QueryError> {
    let drilled: Option<Timestamp> = backup.read("drilled_at")?;
    drilled.map_or_else(|| Ok(backup.read("taken_at")?), Ok)
}

/// Returns the participants of an MPC key whose current share has no backup.
fn not_backed_up(key: &Row) -> Value {
    let in_shares =
        protocol(key.text("protocol")).map(Protocol::scheme) == Some(KeyScheme::Threshold);
    if !in_shares || key.get("public_key").is_null() {
        return json!([]);
    }
    let ids = |column: &str| key.get(column).as_array().cloned().unwrap_or_default();
    let backups = ids("backups");
    let has_backup = |signer: &Value| {
        let mut backups_of_signer =
            backups.iter().filter(|backup| backup.get("signer") == Some(signer));
        backups_of_signer.any(|backup| backup.get("in_use") == Some(&Value::Bool(true)))
    };
    ids("participants").into_iter().filter(|signer| !has_backup(signer)).collect()
}
