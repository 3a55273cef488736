//! `strongroom transaction`: lists and shows withdrawals and internal transfers, and acts on those
//! that are stuck.

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{
    Amount, IdOrLabel,
    key::{KeyScheme, Protocol},
};
use strongroom_terminal::{CliOutput, Table};

use crate::{
    cosigners::PsbtCommand,
    fields::{Fields as _, unless_empty},
    lookup::{ACCOUNT, CLIENT, SIGNER, TRANSACTION, WALLET},
    quantity::Quantity,
    session::{Filters, ListLimit, Session, next_step, report_list},
    withdrawal::CreateWithdrawal,
};

/// The states in which no signer has received a signing request.
const BEFORE_SIGNING: [&str; 3] = ["pending_screening", "pending_approval", "approved"];
/// The states in which a valid signature may exist, but the chain hasn't confirmed it.
const IN_FLIGHT: [&str; 3] = ["signing", "signed", "broadcast"];
/// Where a transaction that waits for a higher max fee has the one that the server suggests.
const SUFFICIENT_MAX_FEE: &str = "unverified.state_reason.params.sufficient_max_fee.amount";
/// Where a stuck batch has the member to which that max fee applies.
const MEMBER_TO_RAISE: &str = "unverified.state_reason.params.withdrawal";

#[derive(Subcommand)]
pub(crate) enum TransactionCommand {
    /// Request a withdrawal or a contract call.
    ///
    /// Repeating the command is safe: the same external ID returns the original transaction.
    #[command(after_help = "Example:\n  \
        strongroom transaction create \"0.01 BTC\" --to cold-desk --wallet \"Hot BTC\" \
        --client \"Aurora Capital\" --external-id payout-4711")]
    Create(CreateWithdrawal),
    /// List transactions, and what each open one is waiting for.
    #[command(after_help = "Examples:\n  \
        strongroom transaction list --open\n  \
        strongroom transaction list --client \"Aurora Capital\" --state confirmed")]
    List(ListTransactions),
    /// Show a transaction, and why it is delayed or has failed.
    #[command(after_help = "Example:\n  strongroom transaction show payout-4711")]
    Show(TransactionArgument),
    /// Bump the fee of an unconfirmed transaction (RBF or CPFP).
    #[command(after_help = "Examples:\n  \
        strongroom transaction speed-up dc78800d\n  \
        strongroom transaction speed-up dc78800d --max-fee \"0.002 BTC\"")]
    SpeedUp {
        #[command(flatten)]
        transaction: TransactionArgument,
        /// Also propose this higher max fee to the transaction's approvers.
        #[arg(long, value_name = "AMOUNT")]
        max_fee: Option<Quantity>,
    },
    /// Propose a higher max fee for a transaction.
    ///
    /// This also works before signing, when a transaction waits for fees to fall.
    #[command(after_help = "Examples:\n  \
        strongroom transaction raise-max-fee dc78800d\n  \
        strongroom transaction raise-max-fee dc78800d \"0.002 BTC\"")]
    RaiseMaxFee {
        #[command(flatten)]
        transaction: TransactionArgument,
        /// The new max fee. Default: the one that the transaction's alert suggests.
        #[arg(value_name = "AMOUNT")]
        max_fee: Option<Quantity>,
    },
    /// Cancel a transaction.
    ///
    /// Its initiator can cancel it until signing starts. After that, only a quorum can cancel it on
    /// chain, and the cancellation races the payment.
    #[command(after_help = "Examples:\n  \
        strongroom transaction cancel dc78800d\n  \
        strongroom transaction cancel dc78800d --on-chain")]
    Cancel(CancelTransaction),
    /// Stop any user's transaction before it is signed.
    ///
    /// Requires the security officer role.
    #[command(after_help = "Example:\n  \
        strongroom transaction stop dc78800d --reason \"The client didn't order it\"")]
    Stop {
        #[command(flatten)]
        transaction: TransactionArgument,
        /// The reason. Omit personal data: it can't be deleted from the log.
        #[arg(long)]
        reason: String,
    },
    /// Release a transaction that was created without auto-sign.
    #[command(after_help = "Example:\n  strongroom transaction sign dc78800d")]
    Sign(TransactionArgument),
    /// Exchange PSBTs with the cosigners of a multisig wallet.
    #[command(subcommand)]
    Psbt(PsbtCommand),
}

#[derive(Args)]
pub(crate) struct TransactionArgument {
    /// The transaction's ID, external ID or txid.
    pub(crate) transaction: IdOrLabel,
}

#[derive(Args)]
pub(crate) struct ListTransactions {
    /// Only those that are still in progress, oldest first.
    #[arg(long, conflicts_with = "state")]
    open: bool,
    /// Only those in this state, such as broadcast, confirmed or blocked.
    #[arg(long)]
    state: Option<String>,
    /// Only those of this client.
    #[arg(long)]
    client: Option<IdOrLabel>,
    /// Only those from this wallet.
    #[arg(long)]
    wallet: Option<IdOrLabel>,
    /// Only those with this destination, txid, or part of an external ID.
    #[arg(long, value_name = "TEXT")]
    search: Option<String>,
    #[command(flatten)]
    limit: ListLimit,
}

#[derive(Args)]
pub(crate) struct CancelTransaction {
    #[command(flatten)]
    transaction: TransactionArgument,
    /// Propose to replace it on chain with a transaction that pays nothing.
    #[arg(long)]
    on_chain: bool,
    /// A foreign transaction that has already spent its UTXOs or nonce, so that nothing needs to be
    /// signed.
    #[arg(long, value_name = "TXID", requires = "on_chain")]
    excluded_by: Option<String>,
    /// A UTXO of this transaction that the foreign one has spent. Can be repeated.
    #[arg(long = "utxo", value_name = "TXID:VOUT", requires = "excluded_by")]
    utxos: Vec<String>,
    /// The lowest unused nonce, if foreign transactions have used further ones.
    #[arg(long, value_name = "NONCE", requires = "excluded_by")]
    next_nonce: Option<u64>,
}

impl TransactionCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Create(create) => create.run(session, stdout),
            Self::List(list) => list.run(session, stdout),
            Self::Show(named) => show(session, &named.transaction, stdout),
            Self::SpeedUp { transaction, max_fee } => {
                speed_up(session, &transaction.transaction, max_fee.as_ref(), stdout)
            }
            Self::RaiseMaxFee { transaction, max_fee } => {
                raise_max_fee(session, &transaction.transaction, max_fee.as_ref(), stdout)
            }
            Self::Cancel(cancel) => cancel.run(session, stdout),
            Self::Stop { transaction, reason } => {
                let (id, before) = session.fetch(&TRANSACTION, &transaction.transaction)?;
                let body = json!({ "reason": reason });
                let stopped = session.post(&format!("/transactions/{id}/stop"), body)?;
                stdout.report(&stopped, format_args!("Stopped {}.", describe(&before)))
            }
            Self::Sign(named) => {
                let (id, before) = session.fetch(&TRANSACTION, &named.transaction)?;
                if before.is("auto_sign") {
                    bail!(
                        "{} needs no release: signing starts once it is approved",
                        describe(&before)
                    );
                }
                let released = session.post(&format!("/transactions/{id}/sign"), json!({}))?;
                stdout.report(
                    &released,
                    format_args!("Released {} for signing.", describe(&released)),
                )
            }
            Self::Psbt(psbt) => psbt.run(session, stdout),
        }
    }
}

/// Returns a phrase such as `withdrawal …dc78800d (0.01 BTC)`.
pub(crate) fn describe(transaction: &Value) -> String {
    let (kind, id) = (transaction.words("type"), transaction.short_id("id"));
    format!("{kind} {id} ({})", transaction.amount("amount"))
}

fn has_state(transaction: &Value, states: &[&str]) -> bool {
    states.iter().any(|state| transaction.at("state") == state)
}

/// Returns up to `limit` of the oldest transactions in progress, and whether there are more.
pub(crate) fn open_transactions(
    session: &Session,
    filters: Filters<'_>,
    limit: usize,
) -> Result<(Vec<Value>, bool)> {
    let mut open: Vec<Value> = Vec::new();
    let mut has_more = false;
    // In the order in which a transaction passes them, so that one that advances isn't missed.
    for state in BEFORE_SIGNING.into_iter().chain(IN_FLIGHT) {
        let filters = [filters, &[("state", Some(state.to_owned()))]].concat();
        let (rows, is_cut) = session.rows("/transactions", &filters, limit)?;
        let ids: std::collections::BTreeSet<_> = rows.iter().map(|row| row.text("id")).collect();
        open.retain(|earlier| !ids.contains(&earlier.text("id")));
        open.extend(rows);
        has_more |= is_cut;
    }
    open.sort_by_cached_key(|transaction| transaction.text("created_at"));
    has_more |= open.len() > limit;
    open.truncate(limit);
    Ok((open, has_more))
}

/// Returns what a transaction waits for, or why it ended unpaid.
pub(crate) fn waiting_for(session: &Session, transaction: &Value) -> String {
    let reason =
        [transaction.text("failure.message"), transaction.text("unverified.state_reason.message")];
    if let Some(reason) = reason.into_iter().find(|reason| !reason.is_empty()) {
        return reason;
    }
    if transaction.at("state") == "pending_approval" {
        let id = transaction.parse::<uuid::Uuid>("approval_id").unwrap_or_default();
        let approval = session.get_for_display(&format!("/approvals/{id}"));
        let id = transaction.short_id("approval_id");
        return format!("approval {id}: {}", crate::approval::tally(&approval));
    }
    let required = transaction.text("unverified.required_confirmations");
    match transaction.text("unverified.confirmations").as_str() {
        "" if transaction.at("state") == "broadcast" => "a block that includes it".to_owned(),
        confirmations => {
            unless_empty(confirmations, |count| format!("{count} of {required} confirmations"))
        }
    }
}

impl ListTransactions {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let filters = [
            ("state", self.state.clone()),
            ("client_id", session.find_optional(&CLIENT, self.client.as_ref())?),
            ("wallet_id", session.find_optional(&WALLET, self.wallet.as_ref())?),
            ("q", self.search.clone()),
        ];
        let rows = if self.open {
            let (rows, has_more) = open_transactions(session, &filters, self.limit.limit as usize)?;
            if has_more {
                stdout.hint(format_args!("Only the oldest {} are shown: see --limit.", rows.len()));
            }
            rows
        } else {
            session.newest_rows("/transactions", &filters, &self.limit, stdout)?
        };
        let headings =
            ["ID", "CREATED", "TYPE", "AMOUNT", "CLIENT", "EXTERNAL ID", "STATE", "DETAIL"];
        report_list(stdout, &rows, "transactions", headings, |transaction| {
            [
                transaction.short_id("id"),
                transaction.time("created_at"),
                transaction.words("type"),
                transaction.amount("amount"),
                session.name_of(&CLIENT, transaction.at("client_id")),
                transaction.text("external_id"),
                transaction.words("state"),
                waiting_for(session, transaction),
            ]
        })
    }
}

fn show(session: &Session, reference: &IdOrLabel, stdout: &mut CliOutput<'_>) -> Result<()> {
    let (id, transaction) = session.fetch(&TRANSACTION, reference)?;
    let details = session.get_for_display(&format!("/transactions/{id}/details"));
    let network = transaction.parse("network")?;
    let known_as = unless_empty(&details.text("destination_label"), |label| format!(" ({label})"));
    let refusals = details.items("refusals").iter().map(|refusal| {
        ("Refused", format!("{}: {}", refusal.text("signer_label"), refusal.text("reason.message")))
    });
    let attempts = details.items("attempts").iter().map(|attempt| {
        let (number, purpose) = (attempt.text("attempt"), attempt.text("purpose"));
        let txid = unless_empty(&attempt.text("txid"), |txid| format!(", {txid}"));
        (
            "Attempt",
            format!(
                "{number}: {purpose}, fee up to {}{txid}",
                attempt.native_amount("fee", network)
            ),
        )
    });
    let fields = [
        ("ID", id.to_string()),
        ("Type", transaction.words("type")),
        ("State", transaction.words("state")),
        ("Detail", waiting_for(session, &transaction)),
        ("Amount", transaction.amount("amount")),
        ("To", transaction.text("destination") + &known_as),
        ("Network", transaction.text("network")),
        ("Wallet", session.name_of(&WALLET, transaction.at("wallet_id"))),
        ("Client", session.name_of(&CLIENT, transaction.at("client_id"))),
        ("Account", session.name_of(&ACCOUNT, transaction.at("account_id"))),
        ("External ID", transaction.text("external_id")),
        ("Initiator", session.user_name(transaction.at("initiator_id"))),
        ("Created", transaction.time("created_at")),
        ("Approval", transaction.short_id("approval_id")),
        ("Approved by", approved_by(session, &details)),
        ("Signed by", signed_by(session, &details)),
        ("Batch", transaction.short_id("batch_id")),
        ("Priority", transaction.text("priority")),
        ("Max fee", transaction.native_amount("max_fee", network)),
        ("Sufficient max fee", transaction.native_amount(SUFFICIENT_MAX_FEE, network)),
        ("Fee", transaction.native_amount("fee", network)),
        ("Txid", transaction.text("txid")),
        ("Block", transaction.text("block_height")),
    ];
    stdout
        .report(&transaction, Table::fields(fields.into_iter().chain(attempts).chain(refusals)))?;
    let is_mined = !transaction.at("block_height").is_null()
        || matches!(
            transaction.at("unverified.state_reason.code").as_str(),
            Some(
                "awaiting_observers"
                    | "awaiting_cpfp_child"
                    | "awaiting_losing_attempts"
                    | "failed_in_block"
                    | "internal_transfer_failed_in_block"
            )
        );
    let id = transaction.suffix("id");
    if !transaction.at(SUFFICIENT_MAX_FEE).is_null() {
        stdout.hint(format_args!(
            "\nTo propose the sufficient max fee, run: strongroom transaction raise-max-fee {id}"
        ));
    } else if transaction.at("state") == "broadcast" && !is_mined {
        stdout.hint(format_args!("\nTo bump its fee, run: strongroom transaction speed-up {id}"));
    }
    Ok(())
}

fn approved_by(session: &Session, details: &Value) -> String {
    let votes = details.items("approval.votes").iter().filter(|vote| vote.at("vote") == "approve");
    votes.map(|vote| session.user_name(vote.at("approver_id"))).collect::<Vec<_>>().join(", ")
}

/// Names the signers and cosigners that have signed the attempt with the transaction's txid, or
/// else its newest attempt.
fn signed_by(session: &Session, details: &Value) -> String {
    let txid = details.at("transaction.txid");
    let attempts = details.items("attempts");
    let Some(attempt) = attempts.iter().rfind(|attempt| attempt.at("txid") == txid) else {
        return String::new();
    };
    let Ok(key) = attempt.parse::<uuid::Uuid>("key") else { return String::new() };
    let protocol = session.get_for_display(&format!("/keys/{key}")).parse::<Protocol>("protocol");
    // Other keys need all the signers that were asked. A multisig key may need only some of them.
    if protocol.is_ok_and(|protocol| protocol.scheme() != KeyScheme::Multisig) && !txid.is_null() {
        return session.names_of(&SIGNER, attempt.items("signers"));
    }
    let partials = details.items("partial_signatures").iter();
    let partials = partials.filter(|partial| partial.at("attempt") == attempt.at("attempt"));
    let names = partials.map(|partial| match partial.text("name") {
        name if name.is_empty() => format!("cosigner {}", partial.text("place")),
        name => name,
    });
    names.collect::<Vec<_>>().join(", ")
}

fn raise_max_fee(
    session: &Session,
    reference: &IdOrLabel,
    max_fee: Option<&Quantity>,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let (id, before) = session.fetch(&TRANSACTION, reference)?;
    let network = before.parse("network")?;
    let described = describe(&before);
    let max_fee: Amount = match max_fee {
        Some(max_fee) => max_fee.in_native_asset(network)?,
        None if before.at(SUFFICIENT_MAX_FEE).is_null() => bail!(
            "{described} isn't waiting for a higher max fee: give an amount, or name its batch if it has one"
        ),
        None => before.parse(SUFFICIENT_MAX_FEE)?,
    };
    let (id, described) = match before.parse::<uuid::Uuid>(MEMBER_TO_RAISE) {
        Ok(member) => {
            (member, format!("withdrawal {} in {described}", before.short_id(MEMBER_TO_RAISE)))
        }
        Err(_) => (id, described),
    };
    let action = json!({ "raise_max_fee": { "max_fee": max_fee } });
    let shown = action.native_amount("raise_max_fee.max_fee", network);
    let phrase = format!("raise the max fee of {described} to {shown}");
    propose_recovery(session, id, &action, &phrase, stdout)
}

fn speed_up(
    session: &Session,
    reference: &IdOrLabel,
    max_fee: Option<&Quantity>,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let (id, before) = session.fetch(&TRANSACTION, reference)?;
    let network = before.parse("network")?;
    let max_fee = max_fee.map(|fee| fee.in_native_asset(network)).transpose()?;
    let after =
        session.post(&format!("/transactions/{id}/speed-up"), json!({ "max_fee": max_fee }))?;
    let mut text = format!(
        "Switched {} to high priority, within its max fee of {}.",
        describe(&after),
        after.native_amount("max_fee", network)
    );
    if max_fee.is_some() && after.at("recovery_approval_id").is_string() {
        let next_step = session.next_step_of(&after, "recovery_approval_id");
        text = format!("{text}\nProposed to raise the max fee.\n{next_step}");
    }
    stdout.report(&after, text)
}

impl CancelTransaction {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (id, transaction) = session.fetch(&TRANSACTION, &self.transaction.transaction)?;
        let described = describe(&transaction);
        if !self.on_chain {
            if has_state(&transaction, &IN_FLIGHT) {
                bail!(
                    "{described} may already be signed, so only a quorum can cancel it: add --on-chain"
                );
            }
            let canceled = session.post(&format!("/transactions/{id}/cancel"), json!({}))?;
            return stdout.report(&canceled, format_args!("Canceled {described}."));
        }
        let excluded_by = self.excluded_by.as_ref().map(|txid| {
            json!({ "transaction": txid, "utxos": self.utxos, "next_nonce": self.next_nonce })
        });
        let action = json!({ "cancel_on_chain": { "excluded_by": excluded_by } });
        propose_recovery(session, id, &action, &format!("cancel {described} on chain"), stdout)
    }
}

/// Opens an approval request about a stuck transaction. `phrase` completes "Proposed to …".
fn propose_recovery(
    session: &Session,
    id: uuid::Uuid,
    action: &Value,
    phrase: &str,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let approval = session
        .post(&format!("/transactions/{id}/recovery-actions"), json!({ "action": action }))?;
    stdout.report(&approval, format_args!("Proposed to {phrase}.\n{}", next_step(&approval)))
}
